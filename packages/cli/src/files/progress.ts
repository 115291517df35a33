import { formatBytes } from '@troupe/files/internal'
import type { Terminal } from '../terminal.ts'

/** A terminal gets a bar, and anything else a line now and then. */
type Output = Pick<Terminal, 'err' | 'progress'>

/** A bar is drawn this often at most, in ms, a line that often. */
const BAR_MS = 80
const LINE_MS = 2_000
const BAR_CELLS = 24

/** How far some work on files has come. */
export class Progress {
  readonly #out: Output
  readonly #label: string
  readonly #totalBytes: number
  readonly #totalFiles: number
  readonly #startedMs: number = performance.now()
  #doneBytes = 0
  #doneFiles = 0
  #shownMs = 0

  constructor(label: string, files: readonly { readonly sizeBytes: number }[], out: Output) {
    this.#label = label
    this.#totalBytes = files.reduce((sum, { sizeBytes }) => sum + sizeBytes, 0)
    this.#totalFiles = files.length
    this.#out = out
    this.#shownMs = this.#startedMs - (out.progress ? BAR_MS : 0)
  }

  add(bytes: number): void {
    this.#doneBytes += bytes
    this.#show()
  }

  fileDone(): void {
    this.#doneFiles++
    this.#show()
  }

  /** Clears the bar: what comes next begins on an empty line. */
  end(): void {
    this.#out.progress?.('\r\x1b[K')
  }

  #show(): void {
    const nowMs = performance.now()
    if (nowMs - this.#shownMs < (this.#out.progress ? BAR_MS : LINE_MS)) return
    this.#shownMs = nowMs
    if (this.#out.progress) this.#out.progress(`\r${this.#bar()}\x1b[K`)
    else this.#out.err(this.#line())
  }

  #bar(): string {
    const share = this.#share
    const filled = Math.round(share * BAR_CELLS)
    const bar = `${'#'.repeat(filled)}${'-'.repeat(BAR_CELLS - filled)}`
    return `${this.#label} [${bar}] ${this.#figures()}`.slice(0, (process.stderr.columns || 80) - 1)
  }

  #line(): string {
    return `${this.#label}: ${this.#figures()}`
  }

  #figures(): string {
    const seconds = Math.max(0.001, (performance.now() - this.#startedMs) / 1_000)
    const percent = Math.floor(this.#share * 100)
    const total = formatBytes(this.#totalBytes)
    // Many small files are few bytes and much work: by bytes alone it would seem to stand still.
    const files = this.#totalFiles > 1 ? `, ${this.#doneFiles} of ${this.#totalFiles} files` : ''
    return `${percent} % of ${total}${files}, ${formatBytes(Math.round(this.#doneBytes / seconds))}/s`
  }

  get #share(): number {
    return this.#totalBytes === 0 ? 1 : Math.min(1, this.#doneBytes / this.#totalBytes)
  }
}
