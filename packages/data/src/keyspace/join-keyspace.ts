import { type ActorSystem, InvalidOptionError, type Ref } from '@troupe/core'
import { checkOptions, is, NameTakenError, neverRefused } from '@troupe/core/internal/kernel'
import { networkOf } from '@troupe/core/internal/network'
import { internalsOf, privateData, statusParts } from '@troupe/core/internal/operations'
import { chooseDisk, clusterClockOf } from '@troupe/strategies/internal'
import type { LeaderOptions } from '../embedded/control/leader-placement.ts'
import { nodeWitness } from '../embedded/folder/witness.ts'
import { Growth } from '../embedded/host/growth.ts'
import { host } from '../embedded/host/host.ts'
import type { Refusal } from '../embedded/host/identity/identity.ts'
import type { Host, HostListener, HostOptions } from '../embedded/host/protocol.ts'
import { handoverMsAfter } from '../embedded/host/shutdown.ts'
import type { ShardLoad } from '../embedded/placement/snapshot.ts'
import { Revisions } from '../embedded/replicas/revisions.ts'
import { isRowsOption, rowStores } from '../embedded/replicas/row-stores.ts'
import { termsOf } from '../embedded/replication/replication.ts'
import { connections } from '../engine/breakers.ts'
import { checkNoReplicaOptions, type EngineNode } from '../engine/node/engine-node.ts'
import { backupNode } from '../local/backup-agent.ts'
import { type JoinedKeyspace, localData } from '../local/local-data.ts'
import { nodeReadiness } from '../local/node-readiness.ts'
import { describeLoss, KeyspaceOptionsError, mapChanged, titleOf } from '../rows/errors.ts'
import type { KeyspaceMessages } from '../rows/keyspace-messages.ts'
import type { FrozenRows } from '../rows/operations.ts'
import { byHash, type Partition } from '../rows/partition.ts'
import { clusterRelease } from '../shards/cluster-release.ts'
import { diskMeterOf, RequestMeter } from '../shards/meters.ts'
import { firstMap, type ShardMap } from '../shards/shard-map.ts'
import type { Operations } from '../shards/status.ts'
import { stopWithCluster } from '../shards/stop-barrier.ts'
import { type KeyspaceView, whyNotReady } from '../shards/views.ts'
import { WritePause } from '../shards/write-pause.ts'
import { keyspaceClient } from './client/client.ts'
import { EngineKeyspace } from './engine/engine-keyspace.ts'
import { Keyspace, type KeyspaceOptions, type Parts } from './keyspace.ts'
import { isReplication, replicationOf } from './strategies.ts'
import { type Watch, Watches } from './watch/watch.ts'
import type { WatchRequest } from './watch/watcher.ts'

/** Notifies local actors of this node's role in a keyspace, and says where they need the leaders. */
export interface KeyspaceListener
  extends LeaderOptions,
    Pick<HostListener, 'follow' | 'refuse'>,
    Partial<Pick<HostOptions, 'work'>> {
  readonly kind: JoinedKeyspace['kind']
  /** See `JoinedKeyspace`. Default false. */
  readonly isKept?: boolean
  /** Called when the keyspace was deleted. The next map belongs to another incarnation. */
  readonly reset?: () => void
  /** Whether the keyspace has only one shard until it needs its `shards`. */
  readonly startsWithOneShard: boolean
  /** Called when this node gains or loses the leadership of a shard. */
  readonly lead: (shard: number, isLeading: boolean) => void
}

/** A shard with more writes per second is split, so that several nodes share the load. */
const MAX_SHARD_WRITES = 5_000

const noop = (): void => {}

/** The listener of a keyspace on which nothing else is built. */
const PLAIN: KeyspaceListener = {
  kind: 'keyspace',
  startsWithOneShard: false,
  follow: noop,
  refuse: noop,
  lead: noop,
  leaders: 'together',
  priority: 0,
}

/** Runs the replicas of a type that the program does not open. Its priority leaves the leadership to nodes that run its entities. */
export function keepKeyspace(
  system: ActorSystem,
  name: string,
  type: Pick<KeyspaceListener, 'kind' | 'startsWithOneShard'>,
  options: KeyspaceOptions & { readonly partition: Partition },
): void {
  // It gets no requests.
  const { front, ...partition } = options.partition
  joinKeyspace(system, name, { ...options, partition }, { ...PLAIN, ...type, isKept: true, priority: -1 })
}

/** Starts the parts of a keyspace on this node. @param listener of a feature that is built on the keyspace, such as entities */
export function joinKeyspace<V>(
  system: ActorSystem,
  name: string,
  options: KeyspaceOptions,
  listener: KeyspaceListener = PLAIN,
): Keyspace<V> {
  const { kind, isKept = false } = listener
  if (!/^[\w-]{1,32}$/.test(name))
    throw new InvalidOptionError(kind, 'name', '1 to 32 characters of A-Z, a-z, 0-9, _ and -', name)
  checkOptions('keyspace', options, {
    partition: is.object,
    replicate: isReplication,
    disk: is.object,
    inMemory: is.boolean,
    rows: isRowsOption,
    holdsCopies: is.boolean,
    shards: is.integer(1, 4_096),
    maxShardBytes: is.integer(1),
    replaceAfterMs: is.number(0),
  })
  if (system.members.length === 0 && system.address !== '')
    throw new InvalidOptionError(
      kind,
      'system',
      'a system with the "membership" option if it listens for connections',
      system.name,
    )
  const { defaults, keyspaces, engine, holds, closing, deleted } = system.extension(localData)
  if (engine !== null) return joinEngine(engine, name, options)
  // The first shards of the embedded store are created by a majority of the members, which a member table does not ensure.
  if (system.extension(connections).size > 0) {
    const expected =
      'configured with store(system, { engine }), because the embedded store does not work with engine.membership'
    throw new InvalidOptionError(kind, 'system', expected, system.name)
  }
  const owner = keyspaces.get(name)
  if (owner?.isKept === false) throw new NameTakenError(titleOf({ name, kind: owner.kind }))
  const disk = chooseDisk(system, kind, name, options)
  if (typeof options.rows === 'object' && disk === null)
    throw new InvalidOptionError(kind, 'rows', 'used together with "disk", which stores the snapshots', options.rows)
  if (owner !== undefined) closing.set(name, owner.stop())
  deleted.delete(name)
  // A node of 0.5.0 recognizes a kept host by this prefix.
  const prefix = isKept ? 'troupe-kept' : 'keyspace'
  const partition = options.partition ?? byHash()
  const replicate = replicationOf(options.replicate, defaults?.copies)
  const common = { name, kind, partition, replicate, clock: clusterClockOf(system) }
  const { pause, views } = system.extension(backupNode)
  const requests = { read: new RequestMeter(system.clock), write: new RequestMeter(system.clock) }
  const growth = new Growth(common, system.clock)
  let refusal: Refusal | null = null
  const isHeld = (): boolean => holds.size > 0
  const linkTrouble = (): string | null => networkOf(system).linkTrouble()
  let loss: string | null = null
  const whyLost = (): string | null => (loss === null ? null : describeLoss(common, loss))
  const parts = { pause, requests, growth, isHeld, linkTrouble, whyUnavailable: whyLost, refusal: () => refusal }
  const client = system.spawn(neverRefused(keyspaceClient({ ...common, ...parts })), { name: `${prefix}-${name}` })
  const settings = {
    ...common,
    disk,
    diskMeter: disk === null ? null : diskMeterOf(system, disk),
    revisions: new Revisions(system.clock),
    rows: system.extension(rowStores).of(options.rows ?? defaults?.rows, disk),
    holdsCopies: options.holdsCopies ?? true,
    isKept,
    startsDrained: isKept && keyspaces.size > 0 && [...keyspaces.values()].every((other) => other.isDraining()),
    zone: defaults?.zone ?? null,
    growth,
    predecessor: closing.get(name) ?? null,
    shards: options.shards ?? 4,
    startsWithOneShard: listener.startsWithOneShard,
    asksForShards: options.shards !== undefined && !listener.startsWithOneShard && !isKept,
    earlierReplicas: [...keyspaces.values()].reduce(
      (sum, { options }) => sum + options.shards * options.replicate.copies,
      0,
    ),
    work: listener.work ?? (() => []),
    bytes: options.maxShardBytes ?? 64 * 1024 * 1024,
    writesPerSecond: MAX_SHARD_WRITES,
    replaceAfterMs: options.replaceAfterMs ?? defaults?.replaceAfterMs ?? 90_000,
    lead: listener.lead,
    frozen: (shard: number, rows: FrozenRows) => views.add(name, shard, rows),
    leaders: listener.leaders,
    priority: listener.priority,
  }
  const watches = new Watches(system, name, settings.revisions)
  let isReady = false
  let latest: ShardMap | null = null
  const follow = (map: ShardMap): void => {
    latest = map
    isReady ||= map.shards.length > 0
    client.tell('$map', map)
    watches.apply(map)
    listener.follow(map)
  }
  const refuse = (error: Refusal): void => {
    latest = null
    refusal = error
    watches.refuse(error)
    listener.refuse(error)
  }
  system.extension(nodeWitness).add(disk, name)
  if (!settings.holdsCopies) system.extension(nodeWitness).declareWorker()
  const release = system.extension(clusterRelease)
  release.report(name, { stored: null, waitingFor: [], isLoading: true })
  let node: string | null = null
  const admit = (id: string): void => {
    node = id
    watches.open()
  }
  const noteLoss = (cause: string | null): void => {
    loss = cause
  }
  const spawnHost = (options: HostOptions, suffix: string): Ref<Host> =>
    system.spawn(neverRefused(host(system, options, { follow, admit, refuse, noteLoss })), {
      name: `${prefix}-host-${name}${suffix}`,
    })
  let ref = spawnHost(settings, '')
  let restarts = 0
  const restart: JoinedKeyspace['restart'] = ({ erases }) => {
    const witness = system.extension(nodeWitness)
    const stopped = system.stop(ref)
    const ended = erases ? witness.erase(name, stopped) : stopped
    witness.add(disk, name)
    refusal = null
    loss = null
    isReady = false
    latest = null
    client.tell('$map', firstMap('', termsOf(partition, replicate), []))
    watches.reset()
    listener.reset?.()
    const fresh = { ...settings, predecessor: Promise.allSettled([ended]) }
    ref = spawnHost(fresh, `:${++restarts}`)
    keyspaces.set(name, { ...joined, host: ref })
    return ended
  }
  const internals = internalsOf(system)
  // A node without a disk may find the type on the disks of others, so it waits for its first replica.
  networkOf(system).declareStore(settings.holdsCopies && disk !== null)
  stopWithCluster(system)
  if (networkOf(system).isOutsider && disk === null) system.extension(privateData).add(name)
  if (networkOf(system).isOutsider)
    system.log.warn(
      `${titleOf({ name, kind })} is private to this process, because its system is not a member of a cluster; to share the data, ` +
        `create a node with "membership", or use the entities of a server through troupe/data/client`,
    )
  const readiness = system.extension(nodeReadiness)
  readiness.answerOthers()
  const { isInService } = readiness
  const part = {
    kind: 'keyspace',
    name,
    whyNotReady: (view: KeyspaceView) => (isInService && view.problem === null ? null : whyNotReady(view)),
    read: async (): Promise<KeyspaceView> => ({
      ...(await ref.ask('status', undefined)),
      // The status describes the cluster, the health this node: a node that cannot read its disk is not ready.
      ...(await ref.ask('health', undefined)),
      shards: latest?.shards.map(({ number, copies }) => ({ number, copies })) ?? [],
      release: release.status,
      ...(isKept && { isKept }),
      mapCopies: latest?.control.copies ?? [],
      transfers: latest?.transfers.map(({ source, target }) => ({ source, target })) ?? [],
      ...reportOf(await ref.ask('$loads')),
      requests: { read: requests.read.view, write: requests.write.view },
      disk: (await settings.diskMeter?.view()) ?? null,
    }),
  }
  system.extension(statusParts).add(part)
  const handOver = async (): Promise<void> => {
    const timeoutMs = handoverMsAfter(system.clock.now() - internals.stopPhases.startedMs)
    if (await ref.ask('leave', undefined, { timeoutMs }).catch(() => false)) return
    system.log.warn(
      `this node is stopping before other nodes have taken over its replicas of "${name}"; check "troupe status"`,
    )
  }
  const cancelLeave = internals.stopPhases.addOwn('shards', `keyspace ${name}`, handOver, Number.POSITIVE_INFINITY)
  const stop = async (): Promise<void> => {
    keyspaces.delete(name)
    system.extension(statusParts).delete(part)
    cancelLeave()
    await system.stop(ref)
    await system.stop(client)
    if (!keyspaces.has(name)) release.forget(name)
  }
  const isDraining = (): boolean => node !== null && latest?.draining.includes(node) === true
  const joined: JoinedKeyspace = {
    kind,
    options: settings,
    host: ref,
    map: () => latest,
    isKept,
    isDraining,
    whyLost,
    isRefused: () => refusal !== null,
    stop,
    restart,
  }
  keyspaces.set(name, joined)
  const operations: Operations = {
    status: (options) => ref.ask('status', undefined, options),
    drain: (node, options) => mapChanged(ref.ask('drain', { node, isDraining: true }, options)),
    undrain: (node, options) => mapChanged(ref.ask('drain', { node, isDraining: false }, options)),
  }
  const sharesUpdates = replicate.validatesWrites !== true
  return assembled(name, partition, client, watches, { system, operations, isReady: () => isReady, sharesUpdates })
}

/** Joins a keyspace whose rows are in the database of an engine. */
function joinEngine<V>(engine: EngineNode, name: string, options: KeyspaceOptions): Keyspace<V> {
  const { partition = byHash(), shards = 16, holdsCopies, ...replicaOptions } = options
  checkNoReplicaOptions('keyspace', replicaOptions)
  const { system, clock } = engine.lease
  const space = engine.joinKeyspace({ name, partition, shards, minShards: options.shards })
  const rows = new EngineKeyspace(space)
  const { holds } = system.extension(localData)
  let refusal: Error | null = null
  const definition = keyspaceClient({
    name,
    kind: 'keyspace',
    partition,
    clock,
    replicate: rows,
    pause: new WritePause(system),
    requests: { read: new RequestMeter(system.clock), write: new RequestMeter(system.clock) },
    refusal: () => refusal,
    isHeld: () => holds.size > 0,
    whyUnavailable: () => space.problem ?? `${engine.lease.engine.name} did not answer in time; check its load`,
  })
  const client = system.spawn(neverRefused(definition), { name: `keyspace-${name}` })
  const watches = new Watches(system, name, new Revisions(system.clock), (ctx) => rows.sourcesOf(ctx))
  watches.open()
  const follow = (map: ShardMap): void => {
    client.tell('$map', map)
    watches.apply(map)
  }
  rows.start(follow, (error) => {
    refusal = error
    if (error instanceof KeyspaceOptionsError) watches.refuse(error)
  })
  const isReady = (): boolean => space.isOpen
  return assembled(name, partition, client, watches, {
    system,
    operations: engine.operationsOf(space),
    isReady,
    sharesUpdates: true,
  })
}

/** Puts the front of the partition, if it has one, before the client. */
function assembled<V>(
  name: string,
  partition: Partition,
  client: Ref<KeyspaceMessages<unknown>>,
  watches: Watches,
  parts: Omit<Parts<V>, 'watch'>,
): Keyspace<V> {
  const { system } = parts
  const front =
    partition.front === undefined
      ? client
      : system.spawn(neverRefused(partition.front(client, clusterClockOf(system))), { name: `keyspace-rows-${name}` })
  const watch = (request: WatchRequest<V>): Watch => {
    if (partition.front !== undefined)
      throw new InvalidOptionError('watch', 'partition', 'a ByHash or a ByRange', partition.name)
    return watches.start(request)
  }
  const rows = front as unknown as Ref<KeyspaceMessages<V>>
  return new Keyspace<V>(name, rows, { ...parts, watch, sharesUpdates: parts.sharesUpdates && front === client })
}

/** @param loads the loads of the shards that this node leads */
function reportOf(loads: readonly ShardLoad[]): { readonly loads: readonly ShardLoad[]; readonly problem?: string } {
  if (!loads.some(({ isRestoring }) => isRestoring)) return { loads }
  return {
    loads,
    problem: 'requests are waiting for a restore to finish; if it was interrupted, run `troupe restore` again',
  }
}
