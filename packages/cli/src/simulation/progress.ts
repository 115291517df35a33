import type { Printer } from './printer.ts'

const WIDTH = 24
/** On a terminal, at most so often. */
const LIVE_MS = 100
/** Elsewhere every line stays. */
const PLAIN_MS = 5_000

/** A progress line. It is redrawn in place on a TTY, and printed periodically elsewhere. */
export class Progress {
  readonly #printer: Printer
  #saidMs: number
  #isOpen = false

  constructor(printer: Printer) {
    this.#printer = printer
    this.#saidMs = printer.isTerminal ? 0 : performance.now()
  }

  /** @param done 0 to 1, and a little more past a limit; null if unknown */
  show(done: number | null, words: string): void {
    const { isTerminal } = this.#printer
    const nowMs = performance.now()
    if (nowMs - this.#saidMs < (isTerminal ? LIVE_MS : PLAIN_MS)) return
    this.#saidMs = nowMs
    if (!isTerminal) {
      this.#printer.err(`${words}\n`)
      return
    }
    const full = Math.round(Math.min(1, done ?? 0) * WIDTH)
    const bar = done === null ? '' : `${'█'.repeat(full)}${'░'.repeat(WIDTH - full)} `
    this.#printer.err(`\r\u001b[K${bar}${words}`)
    this.#isOpen = true
  }

  /** Clears the line: something else is to be printed. */
  clear(): void {
    if (this.#isOpen) this.#printer.err('\r\u001b[K')
    this.#isOpen = false
  }
}
