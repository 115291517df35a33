import { InvalidOptionError } from '@troupe/core'
import type { EvictionPolicy } from './policy.ts'

/** Decides which key leaves a full cache. The store reports each change, and asks for a victim when it needs room. */
export interface KeyPolicy {
  readonly name: string
  /** A key has entered the store. */
  added(key: string): void
  /** A key in the store was read or overwritten. */
  used?(key: string): void
  /** A key has left the store: it was evicted or deleted, or has expired. */
  removed(key: string): void
  /** Returns the key to evict, which must be in the store. It is called only while there is one, and `removed` follows. */
  victim(): string | undefined
}

/** Presents a `KeyPolicy` to a store, which knows its entries by slot. */
export class KeySlots implements EvictionPolicy {
  readonly name: string
  readonly #policy: KeyPolicy
  readonly #keyOf: (slot: number) => string
  /** In the order in which the keys were added. */
  readonly #slots = new Map<string | undefined, number>()

  constructor(policy: KeyPolicy, keyOf: (slot: number) => string) {
    this.name = policy.name
    this.#policy = policy
    this.#keyOf = keyOf
  }

  reserve(): void {}

  resize(): void {}

  expect(): void {}

  evict(): number {
    const key = this.#policy.victim()
    const slot = this.#slots.get(key)
    if (slot === undefined) throw invalidVictimError(this.name, key)
    this.remove(slot)
    return slot
  }

  insert(slot: number): void {
    const key = this.#keyOf(slot)
    this.#slots.set(key, slot)
    this.#policy.added(key)
  }

  touch(slot: number): void {
    this.#policy.used?.(this.#keyOf(slot))
  }

  remove(slot: number): void {
    const key = this.#keyOf(slot)
    this.#slots.delete(key)
    this.#policy.removed(key)
  }

  slots(): Iterable<number> {
    return [...this.#slots.values()].reverse()
  }
}

/** The error for a policy that has selected a key or slot without an entry. */
export function invalidVictimError(name: string, victim: unknown): InvalidOptionError {
  const expected = `a policy that evicts only entries of the store; check that "${name}" learns each new entry, and forgets each removed one`
  return new InvalidOptionError('MemoryStore', 'policy', expected, victim)
}
