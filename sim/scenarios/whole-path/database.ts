/** A model of the user's database. The value of a row is the id of the write that made it, and 0 at first. */
import { Loaded } from '@troupe/strategies/caching'
import type { SimulatedNode } from '@troupe/testkit'
import type { Ledger } from './ledger.ts'

/** The ways to change a row: through the cache, or in the database and then with `delete` or `invalidate`. */
const WAYS = ['set', 'delete', 'invalidate'] as const
export type Way = (typeof WAYS)[number]

/** Each row is changed in one way, because a cache cannot order its saves with writes that it does not see. */
export const KEYS: readonly string[] = [0, 1, 2, 3, 4, 5].flatMap((i) => WAYS.map((way) => `${way}:${i}`))

export function wayOf(key: string): Way {
  return key.split(':')[0] as Way
}

/** Two rows share each tag. */
export function tagOf(key: string): string {
  return `${wayOf(key)}-tag:${Number(key.split(':')[1]) >> 1}`
}

export class Database {
  readonly rows: Map<string, number> = new Map()
  /** With `dropping`, a request takes effect and then fails. */
  state: 'up' | 'slow' | 'refusing' | 'dropping' = 'up'
  /** The rows whose saves violate a constraint. */
  refused: readonly string[] = []
  loads = 0
  readonly #ledger: Ledger

  constructor(ledger: Ledger) {
    this.#ledger = ledger
  }

  load(node: SimulatedNode, key: string): Promise<Loaded<number>> {
    this.loads++
    return this.#request(node, () => new Loaded(this.rows.get(key) ?? 0, { tags: [tagOf(key)] }))
  }

  /** An aborted save has no effect, as the manual requires of `save`. */
  save(node: SimulatedNode, key: string, id: number, signal: AbortSignal): Promise<void> {
    return this.#request(node, () => {
      signal.throwIfAborted()
      if (this.refused.includes(key)) throw Object.assign(new Error('violates a check constraint'), { code: '23514' })
      this.commit(node, key, id)
    })
  }

  commit(node: SimulatedNode, key: string, id: number): void {
    node.note('commit', { key, id })
    this.#ledger.landed(key, id)
    this.rows.set(key, id)
  }

  async #request<T>(node: SimulatedNode, run: () => T): Promise<T> {
    await this.#travel(node)
    if (this.state === 'refusing') throw Object.assign(new Error('too many connections'), { code: '53300' })
    const result = run()
    await this.#travel(node)
    if (this.state === 'dropping') throw Object.assign(new Error('read ECONNRESET'), { code: 'ECONNRESET' })
    return result
  }

  #travel({ random, runtime }: SimulatedNode): Promise<void> {
    const usualMs = random.below(random.below(5) === 0 ? 80 : 8)
    const ms = this.state === 'slow' ? 100 + random.below(600) : usualMs
    return new Promise((resolve) => void runtime.scheduler.after(ms, resolve))
  }
}
