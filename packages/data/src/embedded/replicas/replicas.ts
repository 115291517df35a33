import type { ActorSystem, ChildFailed, Context, Disk, Ref } from '@troupe/core'
import { logRetry } from '@troupe/core/internal/operations'
import { memoryRaftStorage, type RaftStorage, type ViewStore } from '@troupe/strategies/consensus'
import { type ClusterClock, DivergedError, HistoryLostError, ResultsDifferError } from '@troupe/strategies/internal'
import { assert, type Named, titleOf } from '../../rows/errors.ts'
import { FileRows } from '../../rows/files/file-rows.ts'
import { RowsMachine } from '../../rows/machine/machine.ts'
import type { Digest, FrozenRows, Load } from '../../rows/operations.ts'
import type { Partition } from '../../rows/partition.ts'
import type { RowStore } from '../../rows/table.ts'
import type { RowsClient } from '../../shards/group-client.ts'
import type { DiskMeter } from '../../shards/meters.ts'
import { type Group, groupName, groupsOf, MapMachine, type Replica, type ShardMap } from '../../shards/shard-map.ts'
import type { DiskNeed } from '../capacity/disk-space.ts'
import { type Footprint, footprintOf, sumOf } from '../capacity/footprint.ts'
import { CONTROL } from '../control/control-group.ts'
import type { LaggingReplica } from '../control/hosts.ts'
import type { HeldReplica } from '../control/node-usage.ts'
import type { Reason } from '../folder/aside.ts'
import { sourceOf } from '../folder/repairs.ts'
import type { Section } from '../folder/section.ts'
import type { ShardLoad } from '../placement/snapshot.ts'
import { saveState } from '../replication/consensus.ts'
import type { Replication, RowsCopyOptions } from '../replication/replication.ts'
import { LagWatch } from './lag-watch.ts'
import { LoadMeter } from './load-meter.ts'
import { fileOf, filesOf, ReplicaFiles, replicaIn } from './replica-files.ts'
import type { Revisions } from './revisions.ts'

export interface ReplicasOptions extends Named {
  readonly partition: Partition
  readonly replicate: Replication
  readonly clock: ClusterClock
  /** Null to keep all replicas in memory. */
  readonly disk: Disk | null
  /** Times every call to `disk`; null without a disk. */
  readonly diskMeter: DiskMeter | null
  readonly revisions: Revisions
  /** Null to keep rows in memory. */
  readonly rows: RowStore | null
  /** Called when this node gains or loses the leadership of a shard. */
  readonly lead: (shard: number, isLeading: boolean) => void
  /** Receives the rows that a replica has frozen for a backup. */
  readonly frozen: (shard: number, rows: FrozenRows) => void
}

/** A replica that was started on this node, until it has stopped and is no longer in the map. */
interface Running extends EndedReplica {
  /** The map at its start. */
  readonly map: ShardMap
  readonly id: string
  readonly ref: Ref<unknown>
  /** Whether it has restarted, and may not have caught up yet. */
  isBehind: boolean
  /** Its rows, from the start of their loading; null for the control group. */
  machine: RowsMachine | null
  /** The id of the replica that leads its group; null without one. */
  leader: string | null
  /** When `leader` has last changed or the replicas were loaded, in ms of the clock. */
  leaderSinceMs: number
  /** The id of a replica whose results differ from those of this leader, while no majority decides; null otherwise. */
  differsFrom: string | null
  /** Null unless the replica leads its shard. */
  meter: LoadMeter | null
  /** Null unless the replica leads other replicas. */
  lag: LagWatch | null
  /** Tells the replica that the map counts it. */
  readonly joined: () => void
  /** `ending`: it was told to stop. `broken`: it stopped itself, for example because its storage is corrupt. */
  state: 'running' | 'ending' | 'broken'
}

/** The messages that the replicas send to the host actor. */
export interface ReplicaMessages {
  $map: (map: ShardMap) => void
  $ended: (replica: EndedReplica) => void
  /** This node may lead the control group now, or have caught up. */
  $tick: () => void
}

export interface LocalShard {
  /** The id of the replica. */
  readonly id: string
  readonly raftGroup: string
  /** Whether it is an initial member of its group, and so has not got its rows from another replica. */
  readonly isFounder: boolean
  readonly machine: RowsMachine | null
}

export interface EndedReplica {
  /** The number of its group. */
  readonly number: number
  /** The name of its data on the disk, which no other replica ever uses. */
  readonly file: string
}

/**
 * Runs the replicas on one node.
 *
 * Invariants: a group has at most one replica here, so a successor starts only after its predecessor has ended. The data of a replica
 * is deleted or set aside only after a map has removed the replica, and the replica and its handover have stopped.
 */
export class Replicas {
  /** Whether replicas are still loading their rows from the disk. Meanwhile they vote late, and answer no requests. */
  isStarting = false
  /** Null to keep all replicas in memory. */
  readonly files: ReplicaFiles | null
  readonly #ctx: Context<ReplicaMessages>
  readonly #options: ReplicasOptions
  readonly #section: Section | null
  readonly #viewsOf: (group: number) => ViewStore
  readonly #changed: (shard: number) => void
  /** By group number. */
  readonly #running = new Map<number, Running>()
  /** The files of removed replicas, from the start of their handover until they are deleted. */
  readonly #handing = new Set<string>()
  /** The logs of replicas without a disk, by file. Each outlasts its replica until the end of the handover. */
  readonly #memoryLogs = new Map<string, RaftStorage>()
  /** Why a removed replica may have the only copy of a write, by file, until it is set aside. */
  readonly #doubts = new Map<string, Reason>()
  /** The replicas of shards that the latest map has on this node, without the leaving ones. */
  #staying: Omit<HeldReplica, 'bytes'>[] = []
  #handOvers = 0
  /** Whether rows or leaders have changed since the last call of `hasWork`. */
  #hasChanged = false
  #isChecking = false

  /**
   * @param section null to keep all replicas in memory
   * @param viewsOf the views of a group, stored with the shard map
   * @param changed called after changes of a shard
   */
  constructor(
    ctx: Context<ReplicaMessages>,
    options: ReplicasOptions,
    section: Section | null,
    viewsOf: (group: number) => ViewStore,
    changed: (shard: number) => void,
  ) {
    this.#changed = (shard) => {
      this.#hasChanged = true
      this.#running.get(shard)?.lag?.changed()
      changed(shard)
    }
    this.#ctx = ctx
    this.#options = options
    this.#viewsOf = viewsOf
    this.#section = section
    this.files = section === null ? null : new ReplicaFiles(section)
    if (options.rows instanceof FileRows) section?.folder.asides.rowFolders.add(options.rows.node.folder)
  }

  get footprint(): Footprint {
    const machines = [...this.#running.values()].flatMap(({ machine }) => machine ?? [])
    return sumOf(machines.map((machine) => footprintOf(machine, this.#options)))
  }

  get held(): readonly HeldReplica[] {
    const bytesOf = (shard: number): number => this.#running.get(shard)?.machine?.size.bytes ?? 0
    return this.#staying.map(({ shard, isJoining }) => ({ shard, isJoining, bytes: bytesOf(shard) }))
  }

  get diskNeed(): DiskNeed {
    const machines = [...this.#running.values()].flatMap(({ machine }) => machine ?? [])
    const replicaBytes = machines.map((machine) => machine.sizeBytes() + machine.size.bytes)
    return { replicaBytes, logBytes: this.#section?.lastFileBytes ?? 0 }
  }

  /** The number of replicas that run, or still hand over their writes. */
  get size(): number {
    return this.#running.size + this.#handing.size
  }

  /** Whether the data of a removed replica has yet to be handed over or set aside. */
  get hasLeftovers(): boolean {
    return this.#handing.size + this.#doubts.size > 0
  }

  /** The number of local replicas that a map no longer has, and that may still have to hand over their writes. */
  leftBy(map: ShardMap | null): number {
    if (map === null || this.#options.replicate.handOver === undefined) return 0
    const kept = filesOf(map)
    return this.#handing.size + [...this.#running.values()].filter(({ file }) => !kept.has(file)).length
  }

  /** Whether the local replica of a group is its leader. */
  leads(number: number): boolean {
    const running = this.#running.get(number)
    return running !== undefined && isLeader(running)
  }

  /** The id of the leader known to a group's local replica; null without one, or until the replica has caught up. */
  leaderOf(number: number): string | null {
    const running = this.#running.get(number)
    return running?.state === 'running' && !running.isBehind ? running.leader : null
  }

  /** The numbers of the groups whose replica is their leader. */
  get leading(): readonly number[] {
    return [...this.#running.values()].filter(isLeader).map(({ number }) => number)
  }

  /** The numbers of the groups whose replica has known no leader for longer than an election. */
  get leaderless(): readonly number[] {
    if (this.isStarting) return []
    const overdueMs = this.#ctx.clock.now() - LEADERLESS_MS
    const isOverdue = ({ leader, leaderSinceMs }: Running): boolean => leader === null && leaderSinceMs <= overdueMs
    return [...this.#running.values()].filter(isOverdue).map(({ number }) => number)
  }

  /** The numbers of the groups whose replica has stopped itself. */
  get broken(): readonly number[] {
    return [...this.#running.values()].filter(({ state }) => state === 'broken').map(({ number }) => number)
  }

  /** The shards whose leader is on this node, and has other results than a replica that a map still has. */
  disputedIn(map: ShardMap): readonly { readonly shard: number; readonly node: string }[] {
    return map.shards.flatMap(({ number, copies }) => {
      const other = copies.find(({ id }) => id === this.#running.get(number)?.differsFrom)
      return other === undefined ? [] : [{ shard: number, node: other.node }]
    })
  }

  /** Starts the replicas that a map assigns to a node, and stops all others. Without a map it stops all. */
  follow(map: ShardMap | null, node: string): void {
    const groups = map === null ? [] : groupsOf(map)
    const wanted = new Set<string>()
    this.#staying = []
    for (const group of groups) {
      const replica = group.copies.find((one) => one.node === node)
      if (replica === undefined || map === null) continue
      wanted.add(fileOf(map, group.number, replica.id))
      if (!this.#running.has(group.number)) this.#start(map, group, replica)
      const running = this.#running.get(group.number)!
      if (running.id === replica.id && replica.isJoining !== true) running.joined()
      if (group.number === 0) running.lag?.changed()
      else if (!replica.isLeaving) this.#staying.push({ shard: group.number, isJoining: replica.isJoining === true })
    }
    for (const running of this.#running.values()) {
      if (running.state === 'ending' || wanted.has(running.file)) continue
      const { state, number, file } = running
      this.#noteDoubt(running)
      running.state = 'ending'
      if (state === 'broken') this.#ctx.self.tell('$ended', { number, file })
      else this.#ctx.stop(running.ref)
    }
  }

  /** Only a replica that has worked until its removal knows that its group has all of its writes. */
  #noteDoubt({ number, file, state, isBehind }: Running): void {
    // With a handover, a replica acknowledges writes before another one has them.
    const writesAlone = this.#options.replicate.handOver !== undefined
    if (number === 0 || (state !== 'broken' && (!isBehind || writesAlone))) return
    const what = state === 'broken' ? 'has stopped with an error' : 'was replaced before it had caught up'
    const risk = writesAlone ? ', and may have writes that no other replica has' : ''
    this.#doubts.set(file, { cause: `${this.#titleOf(number)} ${what}${risk}`, isLoss: writesAlone })
  }

  #titleOf(number: number): string {
    return `the replica of ${number === 0 ? 'the shard map' : `shard ${number}`} of ${titleOf(this.#options)}`
  }

  #start(map: ShardMap, { number, founders }: Group, { id }: Replica): void {
    const file = fileOf(map, number, id)
    if (number !== 0) this.#options.revisions.started(number)
    const { promise: hasJoined, resolve: joined } = Promise.withResolvers<void>()
    const common = {
      ...this.#common(map, number, id),
      joined: hasJoined,
      founders: founders.includes(id) ? founders : [],
      onLeader: (leader: string | null): void => {
        const running = this.#running.get(number)
        if (running === undefined) return
        this.#setLeader(running, leader)
        if (leader === id && (number === 0 || (running.isBehind && !this.isStarting))) this.#ctx.self.tell('$tick')
      },
      onDifference: (other: string): void => {
        const running = this.#running.get(number)
        if (running !== undefined) running.differsFrom = other
        this.#hasChanged = true
      },
    }
    const options = { name: `copy-${number}` }
    // The first operation applies to the first epoch, and replaces the whole map.
    const machine = (): MapMachine => new MapMachine({ ...map, epoch: 1 }, (next) => this.#ctx.self.tell('$map', next))
    const ref =
      number === 0
        ? this.#ctx.spawn(CONTROL.copy({ ...common, machine }), options)
        : this.#ctx.spawn(this.#options.replicate.copy(common), options)
    this.#ctx.watch(ref, '$ended', { number, file })
    this.#running.set(number, {
      number,
      file,
      map,
      id,
      ref,
      isBehind: false,
      machine: null,
      leader: null,
      leaderSinceMs: this.#ctx.clock.now(),
      differsFrom: null,
      meter: null,
      lag: null,
      joined,
      state: 'running',
    })
    if (this.#section?.isOutdated(id) !== true) return
    // Its vote could elect a leader that lacks acknowledged writes. It stops before it has loaded its log, and so counts as broken.
    this.#ctx.log.error(`the replica of group ${number} stays stopped`, new HistoryLostError(id, {}))
    this.#ctx.stop(ref)
  }

  #setLeader(running: Running, leader: string | null): void {
    this.#hasChanged = true
    if (running.leader !== leader) running.leaderSinceMs = this.#ctx.clock.now()
    running.leader = leader
    running.differsFrom = null
    if (running.number !== 0) this.#options.lead(running.number, isLeader(running))
  }

  /**
   * Called when the actor at `path` restarts. A replica reports no leader until it has loaded its log again, which a full disk prevents.
   * Meanwhile this node would keep taking the shard's entities from the new leader.
   */
  restarts(path: string): void {
    // A voting replica has its Raft member as a child.
    for (const running of this.#running.values())
      if (path === running.ref.path || path === `${running.ref.path}/member`) this.#setLeader(running, null)
  }

  /** Called when a child of the host has failed permanently. Records a replica that has lost its history, so that it stays stopped. */
  failed({ ref, error }: ChildFailed): void {
    const section = this.#section
    const running = [...this.#running.values()].find((one) => one.ref.id === ref.id)
    if (section === null || running === undefined || !(error instanceof HistoryLostError)) return
    const { number, id, file } = running
    // Until it has caught up, a replica has its results from its own files. Two histories may share their terms, but not their results.
    const hasOtherHistory =
      error.cause instanceof DivergedError || (error.cause instanceof ResultsDifferError && running.isBehind)
    // A strategy that has to step down before a stop loses its latest writes in each failover, as its guarantee says.
    const isLoss = hasOtherHistory && (number === 0 || this.#options.replicate.stepDown === undefined)
    const record = async (): Promise<void> => {
      if (isLoss)
        await section.noteLoss(
          file,
          `${this.#titleOf(number)} had acknowledged writes that the other replicas have lost`,
        )
      await section.markOutdated(id)
    }
    const advice = isLoss ? 'copy the data folder' : 'empty the data folder'
    const warning = `cannot record that the replica of group ${number} is outdated; ${advice} before a restart`
    this.#ctx.task(() => record().catch((cause) => this.#ctx.log.warn(warning, cause)))
  }

  /** See `Tenant`. */
  async rewrite(system: ActorSystem, lost: readonly string[]): Promise<readonly string[]> {
    const rewritten: string[] = []
    for (const running of [...this.#running.values()]) {
      if (running.state !== 'running') continue
      const files = running.machine?.files
      const names = lost.filter((name) => name.startsWith(`${sourceOf(this.#section!, running.file)}.snapshot.`))
      const rowFile = files?.displaced ?? null
      if (rowFile !== null) names.push(rowFile)
      if (names.length === 0) continue
      const save = (): Promise<boolean> => saveState(system, this.#raftGroupOf(running))
      const isSaved = await (rowFile === null ? save() : files!.compact(save))
      if (!isSaved) throw new Error(`${this.#titleOf(running.number)} cannot replace ${names.join(', ')}`)
      rewritten.push(...names)
    }
    return rewritten
  }

  #raftGroupOf({ map, number, id }: Running): string {
    const { name, replicate } = this.#options
    const group = groupName(name, map, number)
    return (number === 0 ? undefined : replicate.logOf?.(group, id)) ?? group
  }

  /** The options of a shard's replica, whether it is a member of its group or was removed. */
  #common(map: ShardMap, number: number, id: string): RowsCopyOptions {
    const { name, partition, rows, frozen, revisions } = this.#options
    const file = fileOf(map, number, id)
    const first = map.shards.find((shard) => shard.number === number)?.first ?? null
    const spans = first === null ? [] : [first]
    return {
      group: groupName(name, map, number),
      id,
      founders: [],
      storage: this.files?.storage(file) ?? this.#memoryLog(file),
      views: this.#viewsOf(number),
      machine: () => {
        const changed = (): void => {
          if (this.#running.get(number)?.id === id)
            revisions.changed(number, machine, this.#revisionOf(id, machine.revision))
          this.#changed(number)
        }
        const machine = new RowsMachine(partition, spans, changed, rows?.tables(`${name}/${file}`), (view) =>
          frozen(number, view),
        )
        // Entities have no watches. Their history would only fill the memory and the snapshots.
        if (this.#options.kind === 'entities') machine.history.omitRows()
        const running = this.#running.get(number)
        if (running?.id === id) running.machine = machine
        return machine
      },
    }
  }

  #memoryLog(file: string): RaftStorage | null {
    if (this.#options.replicate.handOver === undefined) return null
    if (!this.#memoryLogs.has(file)) this.#memoryLogs.set(file, memoryRaftStorage())
    return this.#memoryLogs.get(file)!
  }

  #revisionOf(id: string, revision: number): number {
    return this.#options.replicate.revisionOf?.(id, revision) ?? revision
  }

  /** Called when a replica or its handover has stopped. Deletes its data if it has moved to another node. */
  async ended(replica: EndedReplica): Promise<void> {
    const { number, file } = replica
    const running = this.#running.get(number)
    if (running?.file === file) {
      this.#setLeader(running, null)
      if (running.state !== 'ending') {
        running.state = 'broken'
        return
      }
      this.#running.delete(number)
      this.#options.revisions.ended(number)
      if (this.#handOver(running.map, file)) return
    }
    assert(this.#running.get(number)?.file !== file, 'the data of a running replica is never deleted')
    try {
      await this.#section?.dropReplica(file, this.#doubts.get(file) ?? null)
      this.#doubts.delete(file)
      this.#options.rows?.drop(`${this.#options.name}/${file}`)
      this.#memoryLogs.delete(file)
      this.#handing.delete(file)
    } catch (error) {
      logRetry(this.#ctx, error, {
        what: 'cannot delete or set aside the data of a replica that has moved to another node',
      })
      this.#ctx.after(RETRY_MS, '$ended', replica)
    }
  }

  /** Hands over and deletes the replicas that the map has removed. @param removed see `Inventory` */
  async sweep(map: ShardMap, removed: readonly string[]): Promise<void> {
    assert(this.#running.size === 0, 'a node sweeps its folder before it starts replicas')
    for (const file of removed) {
      const { number } = replicaIn(file)
      // The crash has lost the reason for the removal.
      const doubt = { cause: `${this.#titleOf(number)} was being removed when the node ended`, isLoss: false }
      if (!this.#handOver(map, file)) await this.#section?.dropReplica(file, number === 0 ? null : doubt)
    }
    await this.#removeRows([...filesOf(map), ...this.#handing])
  }

  /** Deletes the row files of this keyspace, except those of some replicas. */
  async #removeRows(except: readonly string[]): Promise<void> {
    const { name, rows } = this.#options
    const kept = new Set(except.map((file) => `${name}/${file}`))
    if (rows instanceof FileRows) await rows.remove((replica) => replica.startsWith(`${name}/`) && !kept.has(replica))
  }

  /** Stops all replicas, and keeps their data. */
  halt(): void {
    for (const { number, ref, state } of this.#running.values()) {
      if (state === 'running') this.#ctx.stop(ref)
      if (number !== 0) this.#options.lead(number, false)
    }
  }

  /** Starts the strategy's `handOver` for a removed replica. @returns whether `$ended` follows */
  #handOver(map: ShardMap, file: string): boolean {
    const { replicate } = this.#options
    if (replicate.handOver === undefined) return false
    if (this.#handing.has(file)) return true
    const { number, id } = replicaIn(file)
    if (!map.shards.some((shard) => shard.number === number)) return false
    this.#handing.add(file)
    const options = { name: `copy-${number}-removed-${++this.#handOvers}` }
    const ref = this.#ctx.spawn(replicate.handOver(this.#common(map, number, id)), options)
    this.#ctx.watch(ref, '$ended', { number, file })
    return true
  }

  /** The running replicas were loaded from the disk: they must replay their logs, and may have missed writes. */
  restarted(): void {
    for (const running of this.#running.values()) running.isBehind = true
    this.isStarting = true
    const shards = [...this.#running.values()].filter(({ number }) => number !== 0)
    const load = async ({ ref, number, id }: Running): Promise<void> => {
      const { revision } = (await (ref as ShardRef).ask('staleRead', { kind: 'load' }, { timeoutMs: LOAD_MS })) as Load
      this.#options.revisions.loaded(number, this.#revisionOf(id, revision))
    }
    // A replica that stops meanwhile counts as broken.
    void Promise.allSettled(shards.map(load)).then(() => {
      this.isStarting = false
      for (const running of this.#running.values()) running.leaderSinceMs = this.#ctx.clock.now()
      if (!this.#ctx.signal.aborted) this.#ctx.self.tell('$tick')
    })
  }

  /** The numbers of the groups whose replica has not caught up since the restart. */
  get behind(): readonly number[] {
    return [...this.#running.values()].filter(({ isBehind }) => isBehind).map(({ number }) => number)
  }

  isBehind(number: number): boolean {
    return this.#running.get(number)?.isBehind === true
  }

  /** Asks the groups of the lagging replicas whether they have caught up. */
  async checkBehind(system: ActorSystem): Promise<void> {
    if (this.#isChecking) return
    this.#isChecking = true
    const check = async (running: Running): Promise<void> => {
      const { map, number, id } = running
      const strategy = number === 0 ? CONTROL : this.#options.replicate
      const group = groupName(this.#options.name, map, number)
      if ((await strategy.hasCaughtUp?.(system, group, id)) ?? true) running.isBehind = false
    }
    await Promise.allSettled([...this.#running.values()].filter(({ isBehind }) => isBehind).map(check))
    this.#isChecking = false
  }

  /** The replicas that lack the writes of a leader on this node. */
  get lagging(): readonly LaggingReplica[] {
    return [...this.#running.values()]
      .filter(isLeader)
      .flatMap(({ number, lag }) => lag?.lagging.map((id) => [number, id] as const) ?? [])
  }

  /** Compares the replicas of the groups that this node leads with their leaders. @param present the nodes that are online */
  async checkLag(system: ActorSystem, map: ShardMap, present: ReadonlySet<string>): Promise<void> {
    const check = async ({ number, copies }: Group): Promise<void> => {
      const running = this.#running.get(number)
      if (running === undefined) return
      const followers = copies.filter(({ id, isJoining }) => id !== running.id && !isJoining)
      const strategy = number === 0 ? CONTROL : this.#options.replicate
      const isWatched = isLeader(running) && followers.length > 0 && strategy.progress !== undefined
      const lag = isWatched ? (running.lag ?? new LagWatch()) : null
      running.lag = lag
      lag?.update(followers, present)
      if (lag === null || lag.isLevel) return
      const progress = await strategy.progress!(system, groupName(this.#options.name, map, number))
      if (progress !== null) lag.observe(progress, system.clock.now())
    }
    // A leader that does not answer keeps its last result.
    const failed = (error: unknown): void => logRetry(this.#ctx, error, { what: 'cannot measure the lag of replicas' })
    await Promise.all(groupsOf(map).map((group) => check(group).catch(failed)))
  }

  /**
   * Before a stop, moves the leadership of the shards that need it. Call it repeatedly.
   *
   * @param staying the nodes that can take over
   * @param isLate whether the stop may wait only for the safety of data
   * @returns whether no such shard is left
   */
  stepDown(system: ActorSystem, map: ShardMap, staying: readonly string[], isLate: boolean): boolean {
    let isDone = true
    for (const { number, copies } of map.shards) {
      const heirs = copies.filter(({ node, isJoining }) => staying.includes(node) && !isJoining)
      if (!this.leads(number) || heirs.length === 0) continue
      const transfer = this.#passLead(system, groupName(this.#options.name, map, number), heirs, isLate)
      transfer?.catch((error) =>
        logRetry(this.#ctx, error, { what: `cannot transfer the leadership of shard ${number}` }),
      )
      isDone &&= transfer === undefined
    }
    return isDone
  }

  /** @returns undefined if the group may choose its next leader by itself */
  #passLead(system: ActorSystem, group: string, heirs: readonly Replica[], isLate: boolean): Promise<void> | undefined {
    const { replicate } = this.#options
    const ids = heirs.map(({ id }) => id)
    if (replicate.stepDown !== undefined) return replicate.stepDown(system, group, ids)
    // A leaving replica that is elected must give up the lead again, which aborts the jobs that have started there.
    const lasting = heirs.find(({ isLeaving }) => !isLeaving)
    if (isLate || lasting === undefined || !heirs.some(({ isLeaving }) => isLeaving)) return undefined
    return replicate.lead?.(system, group, lasting.id)
  }

  /** Transfers leadership to replicas on other nodes. A group does that automatically only when it has a write. */
  async resign(system: ActorSystem, map: ShardMap, nodes: readonly string[]): Promise<void> {
    const transfers = groupsOf(map).map(async ({ number, copies }) => {
      const fit = copies.filter(({ node, isJoining, isLeaving }) => nodes.includes(node) && !isJoining && !isLeaving)
      if (!this.leads(number) || fit.length === 0) return
      const strategy = number === 0 ? CONTROL : this.#options.replicate
      await strategy.lead?.(system, groupName(this.#options.name, map, number), fit[number % fit.length]!.id)
    })
    await Promise.all(transfers)
  }

  /** The local replica of a shard. */
  get(shard: number): ShardRef | undefined {
    const running = this.#running.get(shard)
    return running?.state === 'running' ? (running.ref as ShardRef) : undefined
  }

  /** The replicas of shards. Those that are loading or have stopped have no machine. */
  get shards(): readonly LocalShard[] {
    const shardOf = (running: Running): LocalShard => {
      const { map, number, id, state, machine } = running
      const raftGroup = this.#raftGroupOf(running)
      const isFounder = map.shards.some((shard) => shard.number === number && shard.founders.includes(id))
      return { id, raftGroup, isFounder, machine: state === 'running' ? machine : null }
    }
    return [...this.#running.values()].filter(({ number }) => number !== 0).map(shardOf)
  }

  /** The replicas that lead their shards. */
  get leaders(): readonly (readonly [shard: number, replica: ShardRef])[] {
    const leaders = [...this.#running.values()].filter((one) => isLeader(one) && one.number !== 0)
    return leaders.map(({ number, ref }) => [number, ref as ShardRef])
  }

  async digest(shard: number, round: string): Promise<Digest | null> {
    return ((await this.get(shard)?.ask('staleRead', { kind: 'digest', round })) ?? null) as Digest | null
  }

  /** Whether a replica is in use, is unhealthy, or has rows that expire within a time. */
  hasWork(withinMs: number): boolean {
    const hasChanged = this.#hasChanged
    this.#hasChanged = false
    if (hasChanged || this.#handing.size > 0) return true
    for (const { state, isBehind, leader, meter, lag } of this.#running.values()) {
      if (state !== 'running' || isBehind || leader === null) return true
      if (meter?.isRead === true || lag?.isLevel === false) return true
      if (meter?.nextExpiryMs != null && meter.nextExpiryMs - this.#options.clock.wall() < withinMs) return true
    }
    return false
  }

  /** The load of the shards that this node leads. */
  get loads(): readonly ShardLoad[] {
    return [...this.#running.values()].filter(isLeader).flatMap(({ meter }) => meter?.load ?? [])
  }

  /** Deletes the expired rows of the shards that this node leads, and measures those shards. */
  poll(): void {
    for (const running of this.#running.values()) {
      if (isLeader(running) && running.number !== 0)
        this.#ctx.task(() =>
          this.#pollShard(running).catch((error) =>
            logRetry(this.#ctx, error, { what: `cannot measure shard ${running.number}`, isExpected: true }),
          ),
        )
      else running.meter = null
    }
  }

  /** A shard that does not answer now is measured later. */
  async #pollShard(running: Running): Promise<void> {
    const shard = running.ref as ShardRef
    const { clock } = this.#options
    const load = (await shard.ask('staleRead', { kind: 'load' })) as Load
    running.meter ??= new LoadMeter(running.number)
    running.meter.add(load, clock.now())
    if (!clock.isCompared) return
    for (let nextMs = load.nextExpiryMs; nextMs !== null && nextMs <= clock.wall();)
      nextMs = (await shard.ask('write', { kind: 'expire', nowMs: clock.wall() })) as number | null
  }
}

function isLeader({ id, leader }: Running): boolean {
  return leader === id
}

/** Longer than the largest replicas take to start. */
const LOAD_MS = 3_600_000
/** Longer than a failover takes. */
const LEADERLESS_MS = 10_000
/** The interval for retrying a failed disk. */
const RETRY_MS = 1_000

type ShardRef = Ref<RowsClient>
