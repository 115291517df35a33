import type { Random } from '@troupe/core'
import type { SimulatedCluster } from '@troupe/testkit'

/** Two sides of a network that cannot reach each other. A node may move to the other one while it is restarted. */
export class Sides {
  readonly #cluster: SimulatedCluster
  readonly #names: readonly string[]
  /** The nodes of one side; null while the network is whole. */
  #side: Set<string> | null = null

  constructor(cluster: SimulatedCluster, names: readonly string[]) {
    this.#cluster = cluster
    this.#names = names
  }

  partition(random: Random): void {
    const names = shuffled(random, this.#names)
    const size = 1 + random.below(names.length - 1)
    this.heal()
    this.#side = new Set(names.slice(0, size))
    this.#cluster.network.partition([names.slice(0, size), names.slice(size)])
  }

  get isWhole(): boolean {
    return this.#side === null
  }

  /** Whether the two cannot reach each other. */
  areApart(a: string, b: string): boolean {
    return this.#side !== null && this.#side.has(a) !== this.#side.has(b)
  }

  heal(): void {
    this.#side = null
    this.#cluster.network.heal()
  }

  move(name: string): void {
    const side = this.#side
    const { network } = this.#cluster
    if (side === null) return
    if (!side.delete(name)) side.add(name)
    for (const other of this.#names) {
      if (other === name) continue
      const isReached = side.has(name) === side.has(other)
      for (const [from, to] of [
        [name, other],
        [other, name],
      ] as const) {
        if (isReached) network.restore(from, to)
        else network.cut(from, to)
      }
    }
  }
}

export function shuffled(random: Random, names: readonly string[]): string[] {
  const keys = new Map(names.map((name) => [name, random.below(2 ** 30)]))
  return [...names].sort((a, b) => keys.get(a)! - keys.get(b)!)
}
