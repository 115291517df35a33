import type { ActorSystem, AskOptions, Context, Ref } from '@troupe/core'
import { networkOf } from '@troupe/core/internal/network'
import { logRetry } from '@troupe/core/internal/operations'
import type { GroupView, ViewStore } from '@troupe/strategies/consensus'
import type { GroupClient } from '../../shards/group-client.ts'
import type { MapOperation, MapResult, ShardMap, ViewOperation } from '../../shards/shard-map.ts'
import { Consensus } from '../replication/consensus.ts'
import type { HostView } from './hosts.ts'

/** A client of the control group, which stores the shard map and the views of other groups. See `MapMachine` for its answers. */
export type ControlClient = Ref<
  GroupClient<MapOperation | ViewOperation, MapResult | GroupView | null, null | number, ShardMap | GroupView | null>
>

/** The cluster as this node sees it now. */
export interface ClusterView {
  readonly map: ShardMap
  /** This node first. */
  readonly hosts: readonly HostView[]
  /** Null unless this node leads the control group. */
  readonly control: ControlClient | null
}

/** Returns the same map to leave it unchanged. */
type MapChange = (map: ShardMap) => ShardMap

interface Batch {
  readonly changes: MapChange[]
  readonly saved: Promise<void>
  hasStarted: boolean
}

const latestBatches = new WeakMap<ControlClient, Batch>()

/**
 * Updates the shard map by compare-and-swap. The changes that a client gets during one swap share the next. Otherwise n concurrent
 * transfers would take n rounds and n² / 2 writes, while the requests for their spans wait.
 */
export function changeMap(control: ControlClient, change: MapChange): Promise<void> {
  const latest = latestBatches.get(control)
  if (latest?.hasStarted === false) {
    latest.changes.push(change)
    return latest.saved
  }
  const start = (): Promise<void> => {
    batch.hasStarted = true
    return swap(control, batch.changes)
  }
  const previous = latest?.saved ?? Promise.resolve()
  const batch: Batch = { changes: [change], saved: previous.then(start, start), hasStarted: false }
  latestBatches.set(control, batch)
  return batch.saved
}

async function swap(control: ControlClient, changes: readonly MapChange[]): Promise<void> {
  for (let isDone = false; !isDone;) {
    const current = (await control.ask('read', null)) as ShardMap
    let next = current
    for (const change of changes) {
      const changed = change(next)
      // A later change may compare the epoch with the one for which it was planned.
      if (changed !== next) next = { ...changed, epoch: current.epoch + 1 }
    }
    isDone = next === current || ((await control.ask('write', { epoch: current.epoch, map: next })) as MapResult).isDone
  }
}

/** Most entries are a whole map, so a snapshot costs about as much as one entry, and a long log would slow down each start. */
const SNAPSHOT_EVERY = 32

/** The control group is replicated like any shard with `Majority`. */
export const CONTROL: Consensus = /* @__PURE__ */ new Consensus(3, 'index', SNAPSHOT_EVERY)

/** Changes the shard map from any node, through a client of the control group. */
export class MapEditor {
  readonly #ctx: Context<object>
  #group = ''
  #client: ControlClient | null = null
  /** The purposes of the proposals in progress. */
  readonly #proposed = new Set<string>()

  constructor(ctx: Context<object>) {
    this.#ctx = ctx
  }

  /** Null until this node knows the control group. */
  get client(): ControlClient | null {
    return this.#client
  }

  /** @param group the name of the control group */
  connect(group: string): void {
    if (group === this.#group) return
    if (this.#client !== null) this.#ctx.stop(this.#client)
    this.#group = group
    this.#client = this.#ctx.spawn(CONTROL.client(group))
  }

  /** Starts a change unless one with that purpose is in progress. The caller retries until the map shows the change. */
  propose(purpose: string, change: MapChange): void {
    if (this.#client === null || this.#proposed.has(purpose)) return
    this.#proposed.add(purpose)
    changeMap(this.#client, change)
      .catch((error) =>
        logRetry(this.#ctx, error, { what: `cannot change the shard map (${purpose})`, isExpected: true }),
      )
      .finally(() => this.#proposed.delete(purpose))
  }
}

/** Longer than the control group takes to elect a new leader on fast links. */
const TIMEOUT_MS = 1_500

/** The view of one group, stored in the control group. */
export class ControlledViews implements ViewStore {
  readonly #system: ActorSystem
  readonly #group: number
  readonly #client: () => ControlClient | null

  /** @param client null until this node knows the control group */
  constructor(system: ActorSystem, group: number, client: () => ControlClient | null) {
    this.#system = system
    this.#group = group
    this.#client = client
  }

  async read(): Promise<GroupView | null> {
    return (await this.#control.ask('read', this.#group, this.#options)) as GroupView | null
  }

  async replace(view: GroupView): Promise<GroupView> {
    const valid = await this.#control.ask('write', { group: this.#group, view }, this.#options)
    if (valid === null) throw new Error(`group ${this.#group} has stopped`)
    return valid as GroupView
  }

  /** A request takes a round trip to the leader, and one from there to a quorum. */
  get #options(): AskOptions {
    return { timeoutMs: TIMEOUT_MS + 2 * networkOf(this.#system).lagMs }
  }

  get #control(): ControlClient {
    const client = this.#client()
    if (client === null) throw new Error('the control group is not known yet')
    return client
  }
}
