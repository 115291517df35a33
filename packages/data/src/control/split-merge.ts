import type { ActorSystem, Ref } from '@troupe/core'
import type { Replication, RowsClient } from '../replication/replication.ts'
import { type ControlClient, changeMap } from './control-group.ts'
import {
  mergeBegun,
  type ResizeLimits,
  type ShardLoad,
  spanMoved,
  splitBegun,
  toMerge,
  toSplit,
  transferEnded,
} from './resize.ts'
import { groupName, type ShardMap, type SpanTransfer } from './shard-map.ts'
import { cancelTransfer, type ShardClient, transferSpan } from './span-transfer.ts'

export interface SplitMergeOptions extends ResizeLimits {
  readonly name: string
  readonly replicate: Replication
}

type ShardRef = Ref<RowsClient>

/** A merged shard ends after this time, in which watchers read its last changes. */
const LAST_CHANGES_MS = 2_000

/**
 * Splits shards that are large or busy, and merges small ones, one at a time. It runs on the leader of the control group.
 * A transfer that ends half done is completed by the next leader.
 */
export class SplitMerge {
  readonly #system: ActorSystem
  readonly #options: SplitMergeOptions

  constructor(system: ActorSystem, options: SplitMergeOptions) {
    this.#system = system
    this.#options = options
  }

  /** Does the next step. Call it again and again. */
  async step(control: ControlClient, map: ShardMap, loads: readonly ShardLoad[]): Promise<void> {
    if (this.#options.replicate.hasFixedShards === true) return
    const [transfer] = map.transfers
    if (transfer !== undefined) return this.#complete(control, map, transfer)
    // Copies on the move would be copied twice.
    const isCalm = map.shards.every(({ copies }) => copies.every(({ isLeaving }) => isLeaving !== true))
    const known = loads.filter(({ shard }) => map.shards.some(({ number }) => number === shard))
    if (!isCalm) return
    const large = toSplit(known, this.#options)
    if (large !== null) return this.#split(control, map, large)
    const merge = toMerge(map, known, this.#options)
    if (merge !== null) await changeMap(control, (latest) => mergeBegun(latest, ...merge))
  }

  async #split(control: ControlClient, map: ShardMap, shard: number): Promise<void> {
    const middle = await this.#with(map, [shard], ([client]) => client!.read({ kind: 'middle' }))
    if (typeof middle === 'string') await changeMap(control, (latest) => splitBegun(latest, shard, middle))
  }

  async #complete(control: ControlClient, map: ShardMap, transfer: SpanTransfer): Promise<void> {
    const onOwned = (): Promise<void> => changeMap(control, (latest) => spanMoved(latest, transfer))
    const isMoved = await this.#with(map, [transfer.source, transfer.target], async ([source, target]) => {
      if (await transferSpan(transfer, source!, target!, { onOwned })) return true
      return !(await cancelTransfer(transfer, source!, target!))
    })
    const isEmptied = isMoved && !spanMoved(map, transfer).ranges.some(({ shard }) => shard === transfer.source)
    if (isEmptied) await new Promise<void>((resolve) => void this.#system.after(LAST_CHANGES_MS, resolve))
    await changeMap(control, (latest) => transferEnded(latest, transfer, isMoved))
  }

  /** Runs work with clients of some shards, which end with it. */
  async #with<T>(
    map: ShardMap,
    shards: readonly number[],
    work: (clients: readonly ShardClient[]) => Promise<T>,
  ): Promise<T> {
    const { name, replicate } = this.#options
    const refs = shards.map((shard): ShardRef => this.#system.spawn(replicate.client(groupName(name, map, shard))))
    try {
      return await work(
        refs.map((ref) => ({
          write: (operation) => ref.ask('write', operation),
          read: (question) => ref.ask('read', question),
        })),
      )
    } finally {
      await Promise.all(refs.map((ref) => this.#system.stop(ref)))
    }
  }
}
