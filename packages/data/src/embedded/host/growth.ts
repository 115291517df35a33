import type { Clock } from '@troupe/core'
import { KeyspaceLimitError, type Named, titleOf } from '../../rows/errors.ts'
import type { Group, ShardMap } from '../../shards/shard-map.ts'
import { MEASURE_MS, type Shortage } from '../capacity/capacity.ts'
import type { HostView } from '../control/hosts.ts'
import { hasTooFew } from '../control/status.ts'

/** Returns the shard map and the hosts of a keyspace, as this node knows them. */
type View = () => { readonly map: ShardMap | null; readonly hosts: readonly HostView[] }

interface FullHost {
  readonly name: string
  readonly shortage: Shortage
}

/** Decides whether a keyspace may get more data. Writes ask it before they are sent: a replica never refuses a committed entry. */
export class Growth {
  /** Null until the host has started. */
  view: View | null = null
  readonly #keyspace: Named
  readonly #clock: Clock
  #full: FullHost | null = null
  #checkedMs = Number.NEGATIVE_INFINITY

  constructor(keyspace: Named, clock: Clock) {
    this.#keyspace = keyspace
    this.#clock = clock
  }

  /** The error for a write that adds data; null while the nodes have room. */
  refusal(): KeyspaceLimitError | null {
    const nowMs = this.#clock.now()
    if (nowMs - this.#checkedMs >= MEASURE_MS && this.view !== null) {
      this.#checkedMs = nowMs
      const { map, hosts } = this.view()
      this.#full = fullMemoryOf(map?.shards ?? [], hosts) ?? fullDiskOf(map?.shards ?? [], hosts)
    }
    if (this.#full === null) return null
    const { name, shortage } = this.#full
    const what = `${titleOf(this.#keyspace)} refuses writes that add data, because node "${name}" ${shortage.text}`
    return new KeyspaceLimitError('full', what)
  }
}

/** Each replica applies every write, so one full node is enough to stop the growth. */
function fullMemoryOf(shards: readonly Group[], hosts: readonly HostView[]): FullHost | null {
  const hasReplica = ({ node }: HostView): boolean =>
    shards.some(({ copies }) => copies.some((copy) => copy.node === node))
  const full = hosts.find((host) => host.isConnected && host.shortage?.isFull === true && hasReplica(host))
  return full === undefined ? null : { name: full.name, shortage: full.shortage! }
}

/**
 * A node with a full disk only lags, so its shards continue while a quorum has room. A node with a warning does not count for that
 * quorum: its report may be a second old, and disks of one size fill up together.
 */
function fullDiskOf(shards: readonly Group[], hosts: readonly HostView[]): FullHost | null {
  const short = hosts.filter(({ isConnected, diskShortage }) => isConnected && diskShortage != null)
  const hasRoom = (node: string): boolean => short.every((host) => host.node !== node)
  const stops = ({ node }: HostView, shard: Group): boolean =>
    shard.copies.some((copy) => copy.node === node) && hasTooFew(shard, undefined, hasRoom)
  const full = short.find((host) => host.diskShortage!.isFull && shards.some((shard) => stops(host, shard)))
  return full === undefined ? null : { name: full.name, shortage: full.diskShortage! }
}
