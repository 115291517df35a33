import type { ActorSystem, Ref } from '@troupe/core'
import { neverRefused } from '@troupe/core/internal/kernel'
import type { RowsClient } from '../../shards/group-client.ts'
import { groupName, type ShardMap, type SpanTransfer } from '../../shards/shard-map.ts'
import type { Clearance } from '../../shards/shards.ts'
import { sleep } from '../../time/sleep.ts'
import { spanMoved, transferEnded } from '../placement/spans.ts'
import type { Replication } from '../replication/replication.ts'
import { type ControlClient, changeMap } from './control-group.ts'
import { drainShards } from './drains.ts'
import { cancelTransfer, type ShardClient, transferSpan } from './span-transfer.ts'

interface TransferOptions {
  readonly name: string
  readonly replicate: Replication
}

type ShardRef = Ref<RowsClient>

/** A merged shard is removed after this time, in which watchers read its last changes. */
const LAST_CHANGES_MS = 2_000
/** The pause of a transfer that waits for running jobs. */
const DRAIN_POLL_MS = 200

/** Completes the span transfers that the shard map lists. It runs on the controller, and the next one completes interrupted transfers. */
export class Transfers {
  readonly #system: ActorSystem
  readonly #options: TransferOptions
  /** The numbers of the transfers that this node is working on. */
  readonly #running = new Set<number>()
  readonly #failed: (source: number, error: unknown) => void
  /** The shards whose split is no longer optional. */
  #oversized: ReadonlySet<number> = new Set()

  /** @param failed called when a transfer was interrupted. The next step resumes it */
  constructor(system: ActorSystem, options: TransferOptions, failed: (source: number, error: unknown) => void) {
    this.#system = system
    this.#options = options
    this.#failed = failed
  }

  /** Call it repeatedly. @param oversized the shards whose split does not wait for long jobs */
  step(control: ControlClient, map: ShardMap, oversized: ReadonlySet<number>): void {
    this.#oversized = oversized
    for (const transfer of map.transfers) this.#resume(control, map, transfer)
  }

  /** The position that divides the rows of a shard in half; null if most of them share one position. */
  middleOf(map: ShardMap, shard: number): Promise<unknown> {
    return this.#with(map, [shard], ([client]) => client!.read({ kind: 'middle' }))
  }

  #resume(control: ControlClient, map: ShardMap, transfer: SpanTransfer): void {
    if (this.#running.has(transfer.transfer)) return
    this.#running.add(transfer.transfer)
    this.#complete(control, map, transfer)
      .catch((error) => this.#failed(transfer.source, error))
      .finally(() => this.#running.delete(transfer.transfer))
  }

  async #complete(control: ControlClient, map: ShardMap, transfer: SpanTransfer): Promise<void> {
    const onOwned = (): Promise<void> => changeMap(control, (latest) => spanMoved(latest, transfer))
    const clearance = async (): Promise<Clearance> => {
      // The claims of both shards end.
      const shards = [transfer.source, transfer.target]
      const answer = await drainShards(this.#system, this.#options.name, shards, !this.#oversized.has(transfer.source))
      if (answer === 'draining') await sleep(this.#system, DRAIN_POLL_MS)
      return answer
    }
    const isMoved = await this.#with(map, [transfer.source, transfer.target], async ([source, target]) => {
      if (await transferSpan(transfer, source!, target!, { onOwned, clearance, clock: this.#system.clock })) return true
      return !(await cancelTransfer(transfer, source!, target!))
    })
    const isEmptied = isMoved && !spanMoved(map, transfer).ranges.some(({ shard }) => shard === transfer.source)
    if (isEmptied) await sleep(this.#system, LAST_CHANGES_MS)
    await changeMap(control, (latest) => transferEnded(latest, transfer, isMoved))
  }

  /** Runs work with temporary clients of some shards. */
  async #with<T>(
    map: ShardMap,
    shards: readonly number[],
    work: (clients: readonly ShardClient[]) => Promise<T>,
  ): Promise<T> {
    const { name, replicate } = this.#options
    const refs = shards.map(
      (shard): ShardRef => this.#system.spawn(neverRefused(replicate.client(groupName(name, map, shard)))),
    )
    try {
      return await work(
        refs.map((ref) => ({
          write: (operation) => ref.ask('write', operation),
          read: (query) => ref.ask('read', query),
        })),
      )
    } finally {
      await Promise.all(refs.map((ref) => this.#system.stop(ref)))
    }
  }
}
