/** Work waits for at most this long, in ms, so that a flood of connections cannot starve it. */
const MAX_WAIT_MS = 10

interface Loop {
  now(): number
  /** Runs a task at the end of an iteration of the event loop. */
  immediate(task: () => void): void
}

/**
 * Holds work back while the process accepts connections. Since libuv 1.45, a server accepts only one in each iteration of the event
 * loop. If each iteration also ran a costly handler, requests would queue in the kernel, where none is refused and no quiet type overtakes.
 */
export class AcceptGate {
  readonly #loop: Loop
  #hasAccepted = false
  /** Null while the gate is open. A reaction keeps the asynchronous context of its task. */
  #opened: Promise<void> | null = null

  constructor(loop: Loop) {
    this.#loop = loop
  }

  accepted(): void {
    this.#hasAccepted = true
  }

  /** Runs `task` now, or after an iteration that has accepted nothing. */
  pass(task: () => void): void {
    if (this.#hasAccepted) this.#opened ??= this.#untilAccepted()
    if (this.#opened === null) task()
    else void this.#opened.then(() => this.#loop.immediate(task))
  }

  async #untilAccepted(): Promise<void> {
    const endMs = this.#loop.now() + MAX_WAIT_MS
    do {
      this.#hasAccepted = false
      await new Promise<void>((resolve) => this.#loop.immediate(resolve))
    } while (this.#hasAccepted && this.#loop.now() < endMs)
    this.#opened = null
  }
}
