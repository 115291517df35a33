import { type EvictionPolicy, FIRST_SLOT } from '../caching/eviction/policy.ts'

/** An action on a cache: `use` reads a key and stores it if it is missing, `drop` deletes it. */
export type CacheStep = { readonly use: number } | { readonly drop: number }

/** A cache of numbers that follows its policy. */
export class PolicyStage {
  readonly policy: EvictionPolicy
  readonly held: Map<number, number> = new Map()
  readonly #maxEntries: number
  readonly #free: number[]

  constructor(policy: EvictionPolicy, maxEntries: number) {
    this.policy = policy
    this.#maxEntries = maxEntries
    this.#free = Array.from({ length: maxEntries }, (_, i) => FIRST_SLOT + i)
    policy.reserve(FIRST_SLOT + maxEntries)
    policy.resize(maxEntries)
  }

  /** @returns the evicted key, or undefined */
  take(step: CacheStep): number | undefined {
    if ('drop' in step) {
      const slot = this.held.get(step.drop)
      if (slot !== undefined) this.policy.remove(slot)
      return this.#release(step.drop)
    }
    const known = this.held.get(step.use)
    if (known !== undefined) {
      this.policy.touch(known)
      return undefined
    }
    // Spread over all 32 bits, like the hashes of a store.
    const hash = Math.imul(step.use + 1, 0x9e3779b1) ^ (step.use << 7)
    this.policy.expect(hash)
    const evicted = this.held.size < this.#maxEntries ? undefined : this.#keyOf(this.policy.evict())
    if (evicted !== undefined) this.#release(evicted)
    const slot = this.#free.pop()!
    this.held.set(step.use, slot)
    this.policy.insert(slot, hash)
    return evicted
  }

  #keyOf(slot: number): number | undefined {
    for (const [key, held] of this.held) if (held === slot) return key
    return undefined
  }

  #release(key: number): undefined {
    const slot = this.held.get(key)
    if (slot === undefined) return
    this.held.delete(key)
    this.#free.push(slot)
  }
}
