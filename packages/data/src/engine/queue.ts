/** Runs one query at a time. The requests that arrive meanwhile share the next query. */
export class Queue<T extends { reject(error: unknown): void }> {
  readonly #query: (requests: readonly T[]) => Promise<readonly T[]>
  #waiting: T[] = []
  #isRunning = false

  /** @param query answers at least a part of the first request, and returns the requests that need another query */
  constructor(query: (requests: readonly T[]) => Promise<readonly T[]>) {
    this.#query = query
  }

  add(request: T): void {
    this.#waiting.push(request)
    if (!this.#isRunning) void this.#run()
  }

  async #run(): Promise<void> {
    this.#isRunning = true
    // Other requests of the same time slice follow.
    await undefined
    while (this.#waiting.length > 0) {
      const requests = this.#waiting.splice(0)
      try {
        const unanswered = await this.#query(requests)
        this.#waiting = [...unanswered, ...this.#waiting]
      } catch (error) {
        for (const request of requests) request.reject(error)
      }
    }
    this.#isRunning = false
  }
}
