import type { Store } from './contestant.ts'

/** A load: `inFlight` requests at a time for `forMs`. */
export interface Load {
  /** `updates` increment one counter, and `increments` all of them in turn. */
  readonly kind: 'writes' | 'reads' | 'updates' | 'increments'
  readonly inFlight: number
  readonly forMs: number
}

export interface Sample {
  readonly perSecond: number
  readonly p50Ms: number
  readonly p99Ms: number
  /** CPU time of the client's process, as a share of one core. */
  readonly clientCores: number
}

export const COUNTERS = 1_000
const KEYS = 10_000
const VALUE_BYTES = 100

/** Sends requests to one store, and checks the values that it reads. */
export class Loader {
  readonly #store: Store
  #writes = 0
  #reads = 0
  #updates = 0
  #increments = 0
  #highest = 0

  constructor(store: Store) {
    this.#store = store
  }

  async run({ kind, inFlight, forMs }: Load): Promise<Sample> {
    const request = {
      writes: () => this.#write(),
      reads: () => this.#read(),
      updates: () => this.#update(),
      increments: () => this.#store.increment!(String(this.#increments++ % COUNTERS)),
    }[kind]
    const timesMs: number[] = []
    const cpuBefore = process.cpuUsage()
    const startMs = performance.now()
    const work = async (): Promise<void> => {
      for (let fromMs = startMs; fromMs < startMs + forMs;) {
        await request()
        const nowMs = performance.now()
        timesMs.push(nowMs - fromMs)
        fromMs = nowMs
      }
    }
    await Promise.all(Array.from({ length: inFlight }, work))
    const tookMs = performance.now() - startMs
    if (this.#highest !== this.#updates) throw new Error(`${this.#updates} updates have counted to ${this.#highest}`)
    const { user, system } = process.cpuUsage(cpuBefore)
    timesMs.sort((a, b) => a - b)
    return {
      perSecond: (timesMs.length * 1_000) / tookMs,
      p50Ms: timesMs[Math.floor(0.5 * timesMs.length)]!,
      p99Ms: timesMs[Math.floor(0.99 * timesMs.length)]!,
      clientCores: (user + system) / 1_000 / tookMs,
    }
  }

  async #write(): Promise<void> {
    const key = `key-${this.#writes++ % KEYS}`
    await this.#store.put(key, valueFor(key))
  }

  async #update(): Promise<void> {
    const count = await this.#store.increment!('0')
    this.#updates++
    this.#highest = Math.max(this.#highest, count)
  }

  async #read(): Promise<void> {
    const key = `key-${this.#reads++ % Math.min(this.#writes, KEYS)}`
    const value = await this.#store.get(key)
    if (value !== valueFor(key)) throw new Error(`${key} is ${value}`)
  }
}

function valueFor(key: string): string {
  return key.padEnd(VALUE_BYTES, '.')
}
