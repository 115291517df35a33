import type { Readable } from 'node:stream'

const MAX_LENGTH = 1_000_000

/** The standard output and error of one run of a process, joined line by line. */
export class Output {
  readonly #onLine: (line: string) => void
  readonly #onChange: () => void
  #lines = ''
  /** The text after the last line end of each stream. */
  readonly #unfinished = new Map<Readable, string>()
  #isChangeDue = false

  /** @param onChange called at most once in a turn of the event loop, because it may search the whole text */
  constructor(onLine: (line: string) => void, onChange: () => void) {
    this.#onLine = onLine
    this.#onChange = onChange
  }

  get text(): string {
    return this.#lines + [...this.#unfinished.values()].join('')
  }

  read(stream: Readable): void {
    stream.setEncoding('utf8')
    stream.on('data', (chunk: string) => this.#add(stream, chunk))
    stream.once('end', () => {
      if (this.#unfinished.get(stream)) this.#add(stream, '\n')
    })
  }

  #add(stream: Readable, chunk: string): void {
    const lines = ((this.#unfinished.get(stream) ?? '') + chunk).split(/\r?\n/)
    const isTooLong = lines.at(-1)!.length > MAX_LENGTH
    this.#unfinished.set(stream, isTooLong ? '' : lines.pop()!)
    for (const line of lines) {
      this.#lines += `${line}\n`
      this.#onLine(line)
    }
    // Cut at twice the limit, so that a line costs no copy of the whole output.
    if (this.#lines.length > 2 * MAX_LENGTH) this.#lines = this.#lines.slice(-MAX_LENGTH)
    if (this.#isChangeDue) return
    this.#isChangeDue = true
    setImmediate(() => {
      this.#isChangeDue = false
      this.#onChange()
    })
  }
}
