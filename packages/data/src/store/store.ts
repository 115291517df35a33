import { type ActorSystem, type AskOptions, type Clock, InvalidOptionError } from '@troupe/core'
import { checkOptions, is } from '@troupe/core/internal/kernel'
import { networkOf } from '@troupe/core/internal/network'
import { checkSystem, statusParts, storeActions } from '@troupe/core/internal/operations'
import { clusterClockOf, groupStore, isZone, setDefaultDisk, storeZone } from '@troupe/strategies/internal'
import type { ReplicaGroupStatus } from '@troupe/strategies/replication'
import { type BackupOptions, backup } from '../backup/backup.ts'
import { type EntityName, type RestoredEntity, restoreEntity } from '../backup/entity-restore.ts'
import { type BackupChunks, type BackupSummary, groupIn } from '../backup/format.ts'
import { restore } from '../backup/restore.ts'
import { type BackupScheduleOptions, scheduleBackups, scheduledBackupAt } from '../backup/schedule/schedule.ts'
import type { DeletionReport } from '../dropped/dropped-types.ts'
import { droppedTypesOf } from '../dropped/node.ts'
import { nodeWitness } from '../embedded/folder/witness.ts'
import { type CompactionReport, clearLossOn, compactNodes } from '../embedded/host/compaction/compactor.ts'
import { isRowsOption, rowStores } from '../embedded/replicas/row-stores.ts'
import { connections } from '../engine/breakers.ts'
import type { Engine } from '../engine/engine.ts'
import { checkNoReplicaOptions, EngineNode } from '../engine/node/engine-node.ts'
import { backlogOf } from '../engine/node/outbox-monitor.ts'
import { droppedGroupsOf, groupList } from '../groups/group-list.ts'
import { backupNode } from '../local/backup-agent.ts'
import { localData, type StoreOptions } from '../local/local-data.ts'
import { nodeReadiness } from '../local/node-readiness.ts'
import { mapChanged } from '../rows/errors.ts'
import { clusterRelease } from '../shards/cluster-release.ts'
import {
  type KeyspaceStatus,
  type NodeStatus,
  type ReleaseStatus,
  releaseBeside,
  type ZoneStatus,
} from '../shards/status.ts'
import { CURRENT, isRelease, releaseNamed } from '../shards/versions.ts'
import type { DroppedType, OutboxBacklog } from '../shards/views.ts'
import { sleep } from '../time/sleep.ts'
import { departedFrom, type RemoveOptions, removeEngineNode, removeNode, withGroups } from './removal.ts'

/** All keyspaces and entity types of a node together. The counts are sums, and a node is listed once. */
export interface StoreStatus extends KeyspaceStatus {
  /** Each keyspace and entity type, by name. */
  readonly keyspaces: Readonly<Record<string, KeyspaceStatus>>
  /** The stored types that the program of this node does not open, and as `group:NAME` the replica groups that no node runs. Absent if there is none. */
  readonly dropped?: readonly DroppedType[]
  /** The release of the cluster, and whether a rollback is possible. Absent until this node has read it. */
  readonly release?: ReleaseStatus
  /** The calls in the outbox, by type. Absent unless the engine has an outbox, and while the database does not answer. */
  readonly outbox?: readonly OutboxBacklog[]
}

/**
 * Configures where this node stores its data. The keyspaces and entity types that it joins afterwards use these options, and so do
 * replica groups for `disk`, `inMemory` and `zone`.
 *
 * Call it right after `createSystem`. A keyspace is created only after all members with a store have reported that they have no files
 * for it. A seed counts as a member without a store if it has not called `store`, `keyspace` or `entities` after 12 s, and any other
 * member after 3 s. If a member with a store stops before it has reported, the other nodes wait 12 s for it to return.
 *
 * ```ts
 * const data = store(system, { disk: nodeDisk('/var/lib/shop') })
 * const carts = entities(system, cart)
 * console.log(await data.status())
 * ```
 * @param options pass them once, before the first keyspace or entity type. Without them it returns the existing store
 * @throws {InvalidOptionError | UnknownOptionError}
 */
export function store(system: ActorSystem, options?: StoreOptions): Store {
  checkSystem('store', system)
  if (options === undefined) return new Store(system)
  checkOptions('store', options, {
    disk: is.object,
    inMemory: is.boolean,
    copies: is.integer(1, 9),
    zone: isZone,
    rows: isRowsOption,
    memoryBytes: is.integer(64 * 1024),
    replaceAfterMs: is.number(0),
    rehearsal: is.boolean,
    keepRelease: isRelease,
    engine: (value) =>
      typeof (value as Partial<Engine> | null)?.leaseMs === 'number' ? null : 'an engine, such as postgres(pool)',
  })
  const { engine, rehearsal, keepRelease, ...replicaOptions } = options
  if (engine !== undefined) checkNoReplicaOptions('store', replicaOptions)
  if (typeof options.rows === 'object' && options.disk === undefined)
    throw new InvalidOptionError('store', 'rows', 'used together with "disk", which stores the snapshots', options.rows)
  const data = system.extension(localData)
  const [joined] = data.keyspaces.keys()
  if (data.defaults !== null || joined !== undefined) {
    const before =
      joined === undefined
        ? ''
        : `, before the first keyspace, entity type, workflow or queue ("${joined}" is already joined)`
    const setBy = data.defaults === null ? '' : '; startNode and startServer set them, with the disk in DATA_FOLDER'
    throw new InvalidOptionError('store', 'options', `set only once${before}${setBy}`, options)
  }
  // The methods of a disk are not enumerable, so it passes as empty options.
  if ('open' in options && 'sync' in options)
    throw new InvalidOptionError(
      'store',
      'options',
      'an object that has the disk, as in store(system, { disk })',
      'a disk',
    )
  const listing = system.extension(connections)
  if (engine !== undefined && listing.size > 0 && !listing.has(engine))
    throw new InvalidOptionError(
      'store',
      'engine',
      'the same engine whose "membership" was passed to createSystem',
      engine.name,
    )
  setDefaultDisk(system, { ...options })
  data.defaults = { ...options }
  system.extension(storeZone).name = options.zone ?? null
  system.extension(clusterRelease).kept = releaseNamed(keepRelease) ?? CURRENT
  if (rehearsal === true)
    system.log.warn(
      'this node is in a rehearsal, and runs no alarms, jobs or workflow steps; restart it without that option to end it',
    )
  networkOf(system).declareStore(false)
  if (engine !== undefined) {
    data.engine = new EngineNode(system, engine)
    offerStore(system)
    return new Store(system)
  }
  system.extension(rowStores).memoryBytes ??= options.memoryBytes
  system.extension(nodeWitness).add(options.disk ?? null)
  if (options.disk === undefined && options.inMemory !== true) system.extension(nodeWitness).declareWorker()
  else system.extension(nodeReadiness).awaitTypes()
  // A backup also asks about the folders of a node that joins no keyspace.
  system.extension(backupNode)
  if (options.disk !== undefined) offerStore(system)
  return new Store(system)
}

/** Lets the console drain and remove nodes, and make and restore backups, through this node. Call it after each join. */
export function offerStore(system: ActorSystem): void {
  system.extension(storeActions).store ??= new Store(system)
  droppedTypesOf(system).programChanged()
  system.extension(groupList)
  system.extension(groupStore).extract = groupIn
}

/** How long `compact` waits for a node that has just started. */
const READY_MS = 30_000
/** How long a drain waits for a replica group: the default timeout of an ask. */
const DRAIN_MS = 5_000

/** All keyspaces and entity types of a node. */
export class Store {
  readonly #system: ActorSystem

  constructor(system: ActorSystem) {
    this.#system = system
  }

  /** Whether the store has a disk or an engine. */
  get isDurable(): boolean {
    const { defaults } = this.#system.extension(localData)
    return (defaults?.disk ?? defaults?.engine) !== undefined
  }

  /** Whether this node has the option `rehearsal`. Check it before other work that must not reach the outside world. */
  get isRehearsal(): boolean {
    return this.#system.extension(localData).defaults?.rehearsal === true
  }

  /** Whether the requests of this node wait, because `scheduleBackups` may have to restore a backup first. */
  get isHeld(): boolean {
    return this.#system.extension(localData).holds.size > 0
  }

  /** The clock of TTLs and alarms. Its `wall` follows the other nodes if that of this node is wrong. */
  get clock(): Clock {
    return clusterClockOf(this.#system)
  }

  /** The nodes, and how many replicas are missing or rebalancing, as seen by this node. */
  async status(options: AskOptions = {}): Promise<StoreStatus> {
    const keyspaces = await this.#statuses(options)
    const { engine } = this.#system.extension(localData)
    const outbox = engine === null ? null : await backlogOf(engine.lease)
    const release = this.#system.extension(clusterRelease).status
    const groups = [...this.#system.extension(statusParts)].filter(({ kind }) => kind === 'replicas')
    const groupStatuses = (await Promise.all(groups.map((group) => group.read()))) as readonly ReplicaGroupStatus[]
    const dropped = [...(await droppedTypesOf(this.#system).list()), ...droppedGroupsOf(this.#system)]
    const all = [...keyspaces.values()]
    const sum = (count: (status: KeyspaceStatus) => number): number => all.reduce((sum, one) => sum + count(one), 0)
    return {
      isReady: all.every(({ isReady }) => isReady),
      shards: sum(({ shards }) => shards),
      missing: sum(({ missing }) => missing),
      waitingFor: [...new Set(all.flatMap(({ waitingFor }) => waitingFor))].sort(),
      moving: sum(({ moving }) => moving),
      moves: all.flatMap(({ moves }) => moves),
      withoutMajority: sum(({ withoutMajority }) => withoutMajority),
      atRisk: sum(({ atRisk }) => atRisk),
      unreplicated: sum(({ unreplicated }) => unreplicated),
      zones: zonesIn(all),
      nodes: nodesIn(keyspaces).map(summaryOf),
      keyspaces: Object.fromEntries(keyspaces),
      ...(dropped.length > 0 && { dropped }),
      ...(release !== null && { release: releaseBeside(release, groupStatuses) }),
      ...(outbox !== null && { outbox }),
    }
  }

  /**
   * Moves all replicas of a node to other nodes, also those of replica groups. Resolves when the decision is committed; `status` shows the progress.
   *
   * @param node the node's name, or its `id` in `status`
   * @returns rejects with {@link InvalidOptionError} for an unknown node, and with {@link KeyspaceUnavailableError}
   */
  drain(node: string, options: AskOptions = {}): Promise<void> {
    return this.#setDraining('drain', node, options)
  }

  /** Reverts `drain`: the node gets its share of the replicas again. */
  undrain(node: string, options: AskOptions = {}): Promise<void> {
    return this.#setDraining('undrain', node, options)
  }

  /**
   * Removes a running or lost node from the cluster permanently. It moves the node's replicas to other nodes, and resolves when the
   * node has none. Stop the node then. Nothing changes if too few nodes would be left, or if a shard has no quorum. It also
   * removes the node from this node's replica groups, and rejects if one of those refuses.
   *
   * @param node the node's name, or its `id` in `status`
   * @returns rejects with {@link InvalidOptionError} or {@link KeyspaceUnavailableError}
   */
  async remove(node: string, options: RemoveOptions = {}): Promise<void> {
    checkOptions('remove', options, { force: is.boolean, timeoutMs: is.number(1), signal: is.object })
    await withGroups(this.#system, {
      node,
      nameInStore: () => this.#nameOf(node),
      inStore: () => this.#remove(node, options),
      inGroups: (groups, name) => groups.remove(name, options),
      areGroupsFirst: options.force === true,
      needsGroups: true,
    })
  }

  async #remove(node: string, options: RemoveOptions): Promise<void> {
    const { keyspaces, engine } = this.#system.extension(localData)
    const statuses = await this.#statuses({})
    if (engine !== null)
      return removeEngineNode(engine, node, summaryOf(find('remove', node, nodesIn(statuses))).id, options)
    const departed = departedFrom(keyspaces, statuses).filter(({ id, name }) => id === node || name === node)
    for (const { keyspace, id } of departed)
      await mapChanged(keyspace.host.ask('drain', { node: id, isDraining: false }))
    const listed = [...statuses.values()].flatMap(({ nodes }) => nodes)
    if (departed.length > 0 && listed.every(({ id, lastName }) => id !== node && lastName !== node)) return
    const removals = [...find('remove', node, nodesIn(statuses))].map(([name, { id }]) => ({
      keyspace: keyspaces.get(name)!,
      status: statuses.get(name)!,
      node: id,
    }))
    await removeNode(this.#system, node, removals, options)
  }

  /**
   * Permanently deletes a keyspace, entity type, workflow or queue that no running program opens. Existing backups keep their copies.
   * It also ends the fault `type-lost`: the programs that open such a type continue with an empty one.
   *
   * @param name as in `dropped` of `status`
   * @returns rejects with {@link InvalidOptionError} if a node opens the type and its data is not lost, or if none stores it
   */
  deleteType(name: string, options: AskOptions = {}): Promise<DeletionReport> {
    return droppedTypesOf(this.#system).delete(name, options)
  }

  /**
   * Rewrites the files of all nodes without the data that was deleted, forgotten or replaced before this call. Each node also does
   * that by itself, so that such data is gone after two days. The nodes serve meanwhile. With an engine it does nothing.
   *
   * @param options the default timeout is 10 minutes
   * @returns the nodes that have finished, and those that have not
   */
  async compact(options: AskOptions = {}): Promise<CompactionReport> {
    if (this.#system.extension(localData).engine !== null) return { compacted: [], missed: [] }
    const { name, clock } = this.#system
    const untilMs = clock.now() + Math.min(options.timeoutMs ?? READY_MS, READY_MS)
    let statuses = await this.#statuses({})
    const isReady = (): boolean => [...statuses.values()].every((status) => status.isReady)
    while (!isReady() && clock.now() < untilMs) {
      await sleep(this.#system, 200)
      statuses = await this.#statuses({})
    }
    if (statuses.size === 0 || !isReady()) {
      const why = statuses.size === 0 ? 'has opened no keyspace or entity type' : 'is not ready'
      const reason = `it ${why}, so it does not know the nodes; compact from a ready node that stores data`
      return { compacted: [], missed: [{ node: name, reason }] }
    }
    const nodes = nodesIn(statuses).map(summaryOf)
    const named = nodes.map(({ id, uid, lastName }) => ({ name: lastName ?? id, uid }))
    for (const { name } of departedFrom(this.#system.extension(localData).keyspaces, statuses))
      if (!named.some((node) => node.name === name && node.uid === null)) named.push({ name, uid: null })
    return compactNodes(this.#system, named, options)
  }

  /**
   * Ends the fault `data-lost` of a node, and permanently deletes all files that its repairs have set aside. Read them with
   * `readFolders` or `troupe recover` first.
   *
   * @param node the node's name, or its `id` in `status`
   * @returns rejects with {@link InvalidOptionError} unless that node is online
   */
  async clearLoss(node: string, options: AskOptions = {}): Promise<void> {
    const { uid } = summaryOf(find('clearLoss', node, nodesIn(await this.#statuses(options))))
    if (this.#system.extension(localData).engine === null) await clearLossOn(this.#system, node, uid, options)
  }

  /**
   * Yields the bytes of a backup: a consistent snapshot of all keyspaces and entity types of the cluster, and then its replica groups. Without an engine, writes
   * pause for up to 0.3 s at the start, and again if a failover or shard split forces a retry. Rows are read from snapshots as the
   * caller consumes the chunks. The backup fails if a node that holds a snapshot stops, or if no chunk is read for 10 minutes.
   *
   * ```ts
   * await pipeline(data.backup(), createWriteStream('shop.backup'))
   * ```
   * @throws {BackupError} if it would lack data that `omit` does not name. It may throw after the first chunks, which then lack the
   * end marker
   */
  async *backup(options: BackupOptions = {}): AsyncGenerator<Uint8Array, void, undefined> {
    yield* backup(this.#system, options)
  }

  /**
   * Verifies a whole backup, and then loads it into this cluster, which must have no data. Requests wait meanwhile. If the restore
   * is interrupted, they fail until a second call has completed it.
   *
   * ```ts
   * await data.restore(() => createReadStream('shop.backup'))
   * ```
   * @param read opens the backup. It is called twice
   * @returns rejects with {@link BackupError} or {@link NewerFormatError}
   */
  async restore(read: () => BackupChunks, options: Pick<BackupOptions, 'timeoutMs'> = {}): Promise<BackupSummary> {
    return restore(this.#system, read, options)
  }

  /**
   * Replaces the state, rows, events, alarms and index entries of one entity with those in a backup, in one turn. The entity serves
   * meanwhile, and then restarts. No other entity changes, and no request or message is handled again.
   *
   * ```ts
   * await data.restoreEntity(carts.get('ada'), () => createReadStream('shop.backup'))
   * await data.restoreEntity(carts.get('ada'), new Date('2027-01-31T09:00Z'))
   * ```
   * @param from opens a backup, and is called several times. A date stands for the newest scheduled backup up to that time
   * @returns rejects with {@link BackupError}, {@link NewerFormatError} or {@link InvalidOptionError}
   */
  async restoreEntity(
    entity: EntityName,
    from: (() => BackupChunks) | Date,
    options: Pick<BackupOptions, 'timeoutMs'> = {},
  ): Promise<RestoredEntity> {
    const isTime = from instanceof Date && !Number.isNaN(from.getTime())
    const read = isTime ? await scheduledBackupAt(this.#system, from.getTime()) : (from as () => BackupChunks)
    return restoreEntity(this.#system, entity, read, options)
  }

  /**
   * Writes backups to a folder or a bucket on a schedule, verifies them, and deletes old ones. Call it on every node, before the
   * first request. With `restore`, the requests of this node wait until the cluster has its data.
   *
   * ```ts
   * await data.scheduleBackups({ to: nodeDisk('/mnt/backups'), cron: '0 * * * *', keep: 48, restore: true })
   * ```
   * @returns the backup that this node has restored, or null. Rejects with {@link InvalidOptionError}, and like `restore`. It stays
   *   pending if the system stops first
   */
  scheduleBackups(options: BackupScheduleOptions): Promise<BackupSummary | null> {
    return scheduleBackups(this.#system, options)
  }

  #setDraining(call: 'drain' | 'undrain', node: string, options: AskOptions): Promise<void> {
    return withGroups(this.#system, {
      node,
      nameInStore: () => this.#nameOf(node),
      inStore: () => this.#drainKeyspaces(call, node, options),
      inGroups: (groups, name) => groups[call](name, { timeoutMs: options.timeoutMs ?? DRAIN_MS }),
    })
  }

  /** @param node a name or an id @returns null if no keyspace knows it */
  async #nameOf(node: string): Promise<string | null> {
    const statuses = await this.#statuses({})
    const listed = [...statuses.values()].flatMap(({ nodes }) =>
      nodes.map(({ id, lastName }) => ({ id, name: lastName ?? id })),
    )
    const departed = departedFrom(this.#system.extension(localData).keyspaces, statuses)
    return [...listed, ...departed].find(({ id, name }) => id === node || name === node)?.name ?? null
  }

  async #drainKeyspaces(call: 'drain' | 'undrain', name: string, options: AskOptions): Promise<void> {
    const { keyspaces, engine } = this.#system.extension(localData)
    const node = find(call, name, nodesIn(await this.#statuses(options)))
    const isDraining = call === 'drain'
    const drain = (keyspace: string, id: string): Promise<void> =>
      engine === null
        ? mapChanged(keyspaces.get(keyspace)!.host.ask('drain', { node: id, isDraining }, options))
        : engine.drain(engine.spaces.get(keyspace)!, id, isDraining)
    await Promise.all([...node].map(([keyspace, { id }]) => drain(keyspace, id)))
  }

  async #statuses(options: AskOptions): Promise<ReadonlyMap<string, KeyspaceStatus>> {
    const { engine } = this.#system.extension(localData)
    if (engine !== null) return new Map([...engine.spaces].map(([name, space]) => [name, space.status()]))
    const keyspaces = [...this.#system.extension(localData).keyspaces]
    const ask = keyspaces.map(async ([name, { host }]) => [name, await host.ask('status', undefined, options)] as const)
    return new Map(await Promise.all(ask))
  }
}

function zonesIn(keyspaces: readonly KeyspaceStatus[]): readonly ZoneStatus[] {
  const sums = new Map<string, number>()
  for (const { name, atRisk } of keyspaces.flatMap(({ zones }) => zones)) sums.set(name, (sums.get(name) ?? 0) + atRisk)
  return [...sums.keys()].sort().map((name) => ({ name, atRisk: sums.get(name)! }))
}

/** One node, by keyspace. Its `id` differs between keyspaces that it has joined in different runs. */
type StoreNode = ReadonlyMap<string, NodeStatus>

/** Matches the nodes of the keyspaces by id or uid, and offline nodes by their last known name. */
function nodesIn(keyspaces: ReadonlyMap<string, KeyspaceStatus>): readonly StoreNode[] {
  const found: Map<string, NodeStatus>[] = []
  for (const [keyspace, { nodes }] of keyspaces) {
    const add = (node: NodeStatus, isSame: (other: NodeStatus) => boolean): boolean =>
      found.find((known) => !known.has(keyspace) && [...known.values()].some(isSame))?.set(keyspace, node) !== undefined
    const unmatched = nodes.filter(
      (node) => !add(node, ({ id, uid }) => id === node.id || (uid !== null && uid === node.uid)),
    )
    for (const node of unmatched) {
      const isAway = node.uid === null && node.lastName !== null
      if (!isAway || !add(node, ({ uid, lastName }) => uid === null && lastName === node.lastName))
        found.push(new Map([[keyspace, node]]))
    }
  }
  return found
}

function summaryOf(node: StoreNode): NodeStatus {
  const all = [...node.values()]
  const problems = [...node].flatMap(([keyspace, { problem }]) => (problem === null ? [] : `${keyspace}: ${problem}`))
  const asides = all.flatMap(({ setAside }) => setAside ?? [])
  const setAside = asides.find(({ isLoss }) => isLoss) ?? asides[0]
  return {
    ...(all.find(({ uid }) => uid !== null) ?? all[0]!),
    copies: all.reduce((sum, { copies }) => sum + copies, 0),
    lagging: all.reduce((sum, { lagging }) => sum + lagging, 0),
    isDraining: all.every(({ isDraining }) => isDraining),
    problem: problems[0] ?? null,
    ...(setAside && { setAside }),
  }
}

/** @throws {InvalidOptionError} unless exactly one node has that id or name */
function find(call: string, name: string, nodes: readonly StoreNode[]): StoreNode {
  const having = (field: 'id' | 'lastName'): readonly StoreNode[] =>
    nodes.filter((node) => [...node.values()].some((one) => one[field] === name))
  const [node, second] = having('id').length > 0 ? having('id') : having('lastName')
  if (node !== undefined && second === undefined) return node
  const listed = (node === undefined ? nodes : having('lastName')).map(summaryOf)
  const choices = listed.map(
    ({ id, name, lastName }) => `${id} (${lastName ?? 'no name'}${name === null ? ', offline' : ''})`,
  )
  const expected =
    node === undefined
      ? 'the name or id of a node that is online or still has replicas'
      : 'a node id, because several nodes have that name'
  throw new InvalidOptionError(call, 'node', `${expected}: ${choices.join(', ')}`, name)
}
