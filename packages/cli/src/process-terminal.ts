import { FAILED, type Terminal } from './terminal.ts'

/** The standard streams of this process as a {@link Terminal}. */
export class ProcessTerminal {
  readonly terminal: Terminal
  readonly #closed = new AbortController()
  /** The first error of standard output, unless its reader has only closed the pipe, as `head` does. */
  #failure: Error | null = null

  constructor() {
    const { stdout, stderr } = process
    stdout.on('error', (error) => this.#close(error))
    // Nothing is left on which an error of standard error could be reported.
    stderr.on('error', () => {})
    this.terminal = {
      out: (text) => void stdout.write(`${text}\n`),
      err: (text) => void stderr.write(`${text}\n`),
      ...(stderr.isTTY && { progress: (text: string) => void stderr.write(text) }),
      closed: this.#closed.signal,
      isTerminal: stdout.isTTY === true,
      env: process.env,
      folder: process.cwd(),
    }
  }

  /** Exits once both streams are flushed: `process.exit` drops the output that a slow pipe has not accepted yet. */
  async exit(status: number): Promise<never> {
    await flushed(process.stdout)
    if (this.#failure !== null) this.terminal.err(`The output is incomplete: ${this.#failure.message}`)
    await flushed(process.stderr)
    return process.exit(status || (this.#failure === null ? status : FAILED))
  }

  #close(error: NodeJS.ErrnoException): void {
    if (!this.#closed.signal.aborted && error.code !== 'EPIPE') this.#failure = error
    this.#closed.abort()
  }
}

/** Resolves after earlier writes have ended, and their errors have been emitted. */
export function flushed(stream: NodeJS.WriteStream): Promise<void> {
  return new Promise((resolve) => {
    const done = (): void => void setImmediate(resolve)
    // Even an empty write fails on a full disk, so it is made only as a marker behind pending ones.
    if (stream.writableLength === 0) done()
    else stream.write('', done)
  })
}
