import type { Clock } from '@troupe/core'
import { KeyspaceLimitError, type Named, titleOf } from '../../rows/errors.ts'
import type { Group, ShardMap } from '../../shards/shard-map.ts'
import { MEASURE_MS } from '../capacity/capacity.ts'
import type { HostView } from '../control/hosts.ts'

/** Returns the shard map and the hosts of a keyspace, as this node knows them. */
type View = () => { readonly map: ShardMap | null; readonly hosts: readonly HostView[] }

/** Decides whether a keyspace may get more data. Writes ask it before they are sent: a replica never refuses a committed entry. */
export class Growth {
  /** Null until the host has started. */
  view: View | null = null
  readonly #keyspace: Named
  readonly #clock: Clock
  #full: HostView | null = null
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
      this.#full = fullHostOf(map?.shards ?? [], hosts)
    }
    if (this.#full === null) return null
    const { name, shortage } = this.#full
    const what = `${titleOf(this.#keyspace)} refuses writes that add data, because node "${name}" ${shortage!.text}`
    return new KeyspaceLimitError('full', what)
  }
}

/** Each replica applies every write, so one full node is enough to stop the growth. */
function fullHostOf(shards: readonly Group[], hosts: readonly HostView[]): HostView | null {
  const hasReplica = ({ node }: HostView): boolean =>
    shards.some(({ copies }) => copies.some((copy) => copy.node === node))
  return hosts.find((host) => host.isConnected && host.shortage?.isFull === true && hasReplica(host)) ?? null
}
