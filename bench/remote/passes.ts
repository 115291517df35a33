import type { Client } from './runtime.ts'
import { BURST, IN_FLIGHT, type Note, notes, TEXT_LENGTH, WINDOW, type WorkloadName } from './workloads.ts'

/** A sample fails if nothing arrives over its connection for this long, in ms. */
const MOST_STILL_MS = 10_000

/** The client side of a sample: sends messages, counts them, and checks the results. */
export class Passes {
  readonly #client: Client
  /** Numbers of sent and confirmed notes, and the sums of their values. */
  #told = 0
  #had = 0
  #toldSum = 0
  #hadSum = 0
  #answers = 0
  #wake: () => void = () => {}

  constructor(client: Client) {
    this.#client = client
    client.onHad((count, sum) => {
      this.#had = count
      this.#hadSum = sum
      this.#wake()
    })
  }

  /**
   * Runs about `count` operations.
   *
   * @param latenciesMs receives the latency of each ask
   * @returns the number of operations
   * @throws {Error} if nothing has arrived for ten seconds
   */
  async run(name: WorkloadName, count: number, latenciesMs: number[]): Promise<number> {
    let last = -1
    let watch: NodeJS.Timeout | undefined
    const still = new Promise<never>((_, reject) => {
      watch = setInterval(() => {
        const now = this.#had + this.#answers
        if (now === last)
          reject(new Error(`${name}: nothing has arrived for ${MOST_STILL_MS / 1_000} s; ${this.#progress}`))
        last = now
      }, MOST_STILL_MS)
    })
    try {
      return await Promise.race([this.#pass(name, count, latenciesMs), still])
    } finally {
      clearInterval(watch)
    }
  }

  get #progress(): string {
    return `${this.#told} told, ${this.#had} of them confirmed, ${this.#answers} answers`
  }

  #pass(name: WorkloadName, count: number, latenciesMs: number[]): Promise<number> {
    if (name === 'ask') return this.#asks(count, 1, latenciesMs)
    if (name === 'asks') return this.#asks(count, IN_FLIGHT, latenciesMs)
    if (name === 'asks256') return this.#asks(count, 256, latenciesMs)
    return this.#tells(count, notes(TEXT_LENGTH[name]))
  }

  async #asks(count: number, inFlight: number, latenciesMs: number[]): Promise<number> {
    let asked = 0
    const asker = async (): Promise<void> => {
      while (asked < count) {
        const value = asked++
        const startMs = performance.now()
        const answer = await this.#client.ask(value)
        this.#answers++
        latenciesMs.push(performance.now() - startMs)
        if (answer !== value + 1) throw new Error(`${value} was answered by ${answer}`)
      }
    }
    await Promise.all(Array.from({ length: inFlight }, asker))
    return count
  }

  async #tells(count: number, list: readonly Note[]): Promise<number> {
    // Whole windows, because the last note must be one that is confirmed.
    const rounded = Math.ceil(count / WINDOW) * WINDOW
    const end = this.#told + rounded
    while (this.#had < end) {
      if (this.#told < end && this.#told - this.#had <= WINDOW - BURST) {
        for (let i = 0; i < BURST; i++) this.#tell(list[i]!)
        await new Promise<void>((resolve) => setImmediate(resolve))
      } else {
        const { promise, resolve } = Promise.withResolvers<void>()
        this.#wake = resolve
        await promise
      }
    }
    if (this.#hadSum !== this.#toldSum) throw new Error(`${this.#toldSum} was told, and ${this.#hadSum} arrived`)
    return rounded
  }

  #tell(note: Note): void {
    this.#told++
    this.#toldSum += note.value
    this.#client.tell(note)
  }
}
