import { InvalidOptionError } from '../../host/errors.ts'

/**
 * Finds the addresses of the nodes of a cluster. The option `seeds` of {@link createSystem} takes one instead of a list.
 * It is asked repeatedly, so that it finds nodes that start later. It should cache nothing.
 */
export interface Discovery {
  /** For the log: `dns nodes.example.org`. */
  readonly name: string
  /**
   * How long an answer may be cached on its way, in ms. Default 0. A node waits that much longer before it begins a cluster,
   * unless `membership` has `minMembers` or `foundAfterMs`.
   */
  readonly cacheMs?: number
  /**
   * The addresses of all nodes that may be there, including the asking one, in any order. An empty list means that there are
   * none yet.
   *
   * @param signal aborted when the answer is not needed any more: after 20 s, or when the node stops
   * @returns rejects when the lookup fails; then the addresses found before stay in use
   */
  lookup(signal: AbortSignal): Promise<readonly string[]>
}

/**
 * Always finds these addresses. Name all nodes of the cluster, including this one: the node with the lowest address begins the
 * cluster. With a plain list of `seeds` that is the node with the lowest uid.
 *
 * @throws {InvalidOptionError}
 */
export function staticSeeds(addresses: readonly string[]): Discovery {
  if (!Array.isArray(addresses) || !addresses.every((address) => typeof address === 'string' && address !== ''))
    throw new InvalidOptionError('staticSeeds', 'addresses', 'an array of non-empty addresses', addresses)
  const found = [...addresses]
  return { name: 'static seeds', lookup: () => Promise.resolve(found) }
}

/** Finds the addresses that you add. All nodes of one process share it: for tests and simulations. */
export class MemorySeeds implements Discovery {
  readonly name = 'memory seeds'
  readonly #addresses = new Set<string>()

  add(address: string): void {
    this.#addresses.add(address)
  }

  delete(address: string): void {
    this.#addresses.delete(address)
  }

  lookup(): Promise<readonly string[]> {
    return Promise.resolve([...this.#addresses])
  }
}

/** Makes {@link MemorySeeds} that have these addresses. */
export function memorySeeds(...addresses: readonly string[]): MemorySeeds {
  const seeds = new MemorySeeds()
  for (const address of addresses) seeds.add(address)
  return seeds
}
