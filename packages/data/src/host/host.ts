import {
  type Actor,
  type ActorSystem,
  actor,
  alwaysResume,
  type Context,
  type Deferred,
  type Forwarded,
  InvalidOptionError,
  type Member,
  type Protocol,
  protocol,
  type Ref,
  relayed,
} from '@troupe/core'
import { type Candidate, foundersOf, isMajority, replaces } from '../control/bootstrap.ts'
import { type ControlClient, ControlledViews, changeMap } from '../control/control-group.ts'
import { Conductor, type ConductorOptions, type Nodes } from '../control/controller.ts'
import { type Holder, type LeaderOptions, LeaderPlacement } from '../control/leader-placement.ts'
import type { LedShard } from '../control/leads.ts'
import type { ShardLoad } from '../control/resize.ts'
import { Rollout } from '../control/rollout.ts'
import {
  areSame,
  firstMap,
  type Group,
  groupName,
  groupsOf,
  leaving,
  type ShardMap,
  type Terms,
  termsOf,
} from '../control/shard-map.ts'
import { Resizer, type ResizerOptions } from '../control/split-merge.ts'
import { type KeyspaceStatus, type PresentNode, statusOf } from '../control/status.ts'
import { notBegun } from '../errors.ts'
import { Consensus } from '../replication/consensus.ts'
import { Feeds } from './feeds.ts'
import { NodeRecordFile } from './node-record.ts'
import { type HostMessages, type Introduction, type KnownHost, type MapVersion, type Met, Others } from './peers.ts'
import { Copies, type CopiesOptions, type EndedCopy } from './replicas.ts'

/** The messages of the actor that holds the copies of one node. */
export interface Host extends HostMessages {
  /** Records whether the copies of a node are to move to others. */
  drain: (request: DrainRequest) => void
  /** Moves the copies of this node to others, before it stops. */
  leave: () => void
  status: () => KeyspaceStatus
  /** How this node itself is doing. */
  health: () => HostHealth
}

export interface HostHealth {
  /** Whether this node has read its copies from its disk, and the first shards exist or wait for a rolling update. */
  readonly isReady: boolean
  /** See `NodeStatus`. */
  readonly problem: string | null
}

export interface DrainRequest {
  readonly node: string
  readonly isDraining: boolean
}

interface Inner extends Host {
  $load: () => void
  $hosts: (refs: readonly Ref<Host>[]) => void
  $connected: (refs: readonly Ref<Host>[]) => void
  $met: (host: Met) => void
  $saved: (map: ShardMap) => void
  $notSaved: (error: Error) => void
  $ended: (copy: EndedCopy) => void
  $tick: () => void
  $look: () => void
}

export interface HostOptions extends ConductorOptions, CopiesOptions, LeaderOptions, ResizerOptions {
  readonly holdsCopies: boolean
  /** How long a node with a disk may be away before its copies are made anew. */
  readonly replaceAfterMs: number
}

const TICK_MS = 200
/** How often expired rows are deleted, and shards are measured. */
const LOOK_MS = 1_000
/** How often a disk that failed is tried again, and how often another host is asked for its map. */
const RETRY_MS = 1_000
/** A failure counts as over after this time. Retries come sooner. */
const WELL_AFTER_MS = 5_000
/** How long the first node waits for others that have not started their part of the keyspace. */
const FOUND_AFTER_MS = 2_000
/** After this time without some of the members the log says which ones. */
const LATE_MS = 10_000
/** The control group keeps its copies like any shard with `consensus`. */
const CONTROL: Consensus = /* @__PURE__ */ new Consensus()

export function hostProtocol(name: string): Protocol<Host> {
  return protocol<Host>(`keyspace-host/${name}`)
}

/**
 * Starts and ends the copies of a node as the shard map says. On the leader of the control group it also changes that map.
 *
 * @param follow called on this node with each new map
 */
export function host(system: ActorSystem, options: HostOptions, follow: (map: ShardMap) => void): Actor<Host> {
  const token: Protocol<Inner> = { id: hostProtocol(options.name).id }
  return actor(
    token,
    (ctx) => {
      const node = new HostNode(ctx, system, options, follow)
      ctx.subscribe<Host>(token, '$hosts')
      ctx.subscribe<Host>(token, '$connected', { reachable: true })
      ctx.every(TICK_MS, '$tick')
      ctx.every(LOOK_MS, '$look')
      ctx.self.tell('$load')
      ctx.onStop(() => node.close())
      return {
        $load: async () => {
          if (!(await node.load())) return void ctx.after(RETRY_MS, '$load')
          ctx.register(token)
          node.tick()
        },
        drain: (request) => node.drain(request),
        leave: () => node.leave(),
        status: () => node.status(),
        health: () => node.health,
        $introduce: (known) => node.introduce(known),
        $map: (map) => node.adopt(map),
        $hosts: (refs) => node.update(refs),
        $connected: (refs) => node.setConnected(refs),
        $met: (host) => node.meet(host),
        $saved: (map) => node.saved(map),
        $notSaved: (error) => node.notSaved(error),
        $ended: (copy) => node.ended(copy),
        $tick: () => node.tick(),
        $look: () => node.look(),
        $loads: () => node.loads,
        $changes: (request) => node.feeds.changes(request),
        $rows: (request) => node.feeds.rows(request),
      }
    },
    // A restart would end the copies in memory.
    { supervise: alwaysResume },
  )
}

class HostNode {
  /** The newest map. Clients on this node follow it at once. */
  map: ShardMap | null = null
  readonly #others: Others
  /** The map that the copies here follow: it is on the disk. */
  #saved: ShardMap | null = null
  /** Names this node: for good with a disk, otherwise for this run, because a restart loses its copies. */
  #id: string
  readonly #ctx: Context<Inner>
  readonly #system: ActorSystem
  readonly #options: HostOptions
  readonly #terms: Terms
  readonly #follow: (map: ShardMap) => void
  readonly #file: NodeRecordFile | null
  readonly #conductor: Conductor
  readonly #resizer: Resizer
  readonly #leaders: LeaderPlacement
  readonly #rollout: Rollout
  readonly #startedMs: number
  /** When all members took part in the keyspace last. */
  #completeMs: number
  /** When nodes of the map were missed first, by name. */
  readonly #missedMs = new Map<string, number>()
  /** The names of the systems of nodes, by their names in the map. */
  readonly #names = new Map<string, string>()
  readonly #copies: Copies
  readonly feeds: Feeds
  #control: { readonly group: string; readonly ref: ControlClient } | null = null
  #leaving: Deferred<void> | null = null
  #isLoaded = false
  /** Whether copies are still reading their rows from the disk. They vote late meanwhile, and answer nothing. */
  #isStarting = false
  #isSaving = false
  #isBusy = false
  #isResizing = false
  #isDraining = false
  #isGivingAway = false
  /** When a disk that failed is tried again, and when the next host is asked. */
  #retryAtMs = 0
  /** The last trouble that was logged. */
  #trouble = ''
  #failure = { what: '', atMs: -Infinity }

  constructor(ctx: Context<Inner>, system: ActorSystem, options: HostOptions, follow: (map: ShardMap) => void) {
    this.#ctx = ctx
    this.#system = system
    this.#options = options
    this.#follow = follow
    this.#terms = termsOf(options.partition, options.replicate)
    this.#id = system.uid
    this.#startedMs = ctx.clock.now()
    this.#completeMs = this.#startedMs
    this.#file = options.disk === null ? null : new NodeRecordFile(options.disk, `keyspace-${options.name}.node`)
    this.#others = new Others(ctx)
    this.#copies = new Copies(
      ctx,
      CONTROL,
      options,
      (group) => new ControlledViews(group, () => this.#control?.ref ?? null),
      (shard) => this.feeds.changed(shard),
    )
    this.feeds = new Feeds(ctx, (shard) => this.#copies.get(shard))
    this.#resizer = new Resizer(system, options)
    this.#leaders = new LeaderPlacement(system, options)
    this.#conductor = new Conductor(system, CONTROL, this.#leaders, options)
    this.#rollout = new Rollout(system)
    const copies = `${ctx.self.path}/copy-`
    const unsubscribe = system.events.subscribe((event) => {
      if (event.type === 'actor-failed' && event.path.startsWith(copies)) this.#failed(event.error.message)
    })
    ctx.onStop(unsubscribe)
  }

  /** @returns false if the disk cannot be read now */
  async load(): Promise<boolean> {
    try {
      const record = (await this.#file?.open()) ?? null
      const map = record?.map ?? null
      if (map !== null) await this.#copies.sweep(map)
      if (record !== null) this.#id = record.node
      // Before others learn its name: if they put copies on it and it came back as another node, these would be lost.
      else await this.#file?.write({ node: this.#id, map })
      if (map !== null) {
        this.#carryOut(map)
        this.adopt(map)
        this.#isStarting = true
        this.#copies.restarted()
        void this.#copies.loaded().then(() => {
          this.#isStarting = false
        })
      }
      this.#isLoaded = true
      this.#save()
      return true
    } catch (error) {
      this.#log('this node holds no copies of the keyspace, and tries its disk again every second', error)
      return false
    }
  }

  async close(): Promise<void> {
    await this.#file?.close()
  }

  status(): KeyspaceStatus {
    const { holdsCopies, replicate } = this.#options
    const present = new Map<string, PresentNode>(
      this.#others.known.map((host) => [host.node, { ...host, isDisconnected: !this.#others.isConnected(host) }]),
    )
    const { name } = this.#system
    const own = { name, isStarting: this.#isStarting, behind: this.#copies.behind, problem: this.#problem }
    present.set(this.#id, { ...own, holdsCopies: holdsCopies && this.#isLoaded })
    const { pending, isDeferred } = this.#rollout
    const status = statusOf(this.map, replicate, present, this.#names, this.#isFounded || isDeferred ? pending : [])
    return { ...status, moving: status.moving + this.#copies.leftBy(this.map) }
  }

  get health(): HostHealth {
    const isReady = this.#isLoaded && !this.#isStarting && (this.#isFounded || this.#rollout.isDeferred)
    return { isReady, problem: this.#problem }
  }

  /** Logs something once, as long as it stays the same. */
  #log(what: string, error?: unknown): void {
    const trouble = error instanceof Error ? `${what}: ${error.message}` : what
    if (trouble !== this.#trouble) this.#ctx.log.error(what, error)
    this.#trouble = trouble
    this.#failed(trouble)
  }

  #failed(what: string): void {
    this.#failure = { what, atMs: this.#ctx.clock.now() }
  }

  /** The failure that is being retried; null when all works. */
  get #problem(): string | null {
    return this.#ctx.clock.now() - this.#failure.atMs < WELL_AFTER_MS ? this.#failure.what : null
  }

  // Maps

  update(refs: readonly Ref<Host>[]): void {
    this.#others.update(refs)
    const listed = new Set(this.status().nodes.map(({ id }) => id))
    for (const node of this.#names.keys()) if (!listed.has(node)) this.#names.delete(node)
    this.#others.ask(versionOf(this.map))
  }

  setConnected(refs: readonly Ref<Host>[]): void {
    this.#others.setConnected(refs)
  }

  introduce(known: MapVersion | null): Introduction {
    const { map } = this
    const isKnown = map === null || (known?.id === map.id && known.epoch >= map.epoch)
    const { uid, name } = this.#system
    const { holdsCopies, priority } = this.#options
    return {
      node: this.#id,
      uid,
      name,
      holdsCopies,
      priority,
      isStarting: this.#isStarting,
      behind: this.#copies.behind,
      problem: this.#problem,
      version: versionOf(this.#saved),
      map: isKnown ? null : map,
    }
  }

  meet(host: Met): void {
    this.#others.meet(host)
    this.#names.set(host.node, host.name)
    if (host.map !== null) this.adopt(host.map)
  }

  /** Takes over a newer map, and tells the other hosts if this one leads. */
  adopt(map: ShardMap): void {
    const old = this.map
    if (!replaces(map, old)) {
      if (map.id !== old?.id && map.shards.length > 0)
        this.#log(
          `two keyspaces "${this.#options.name}" were founded apart, as when most nodes start with empty folders: stop the nodes that did, and start them with their real folders, or with empty ones after the others are up`,
        )
      return
    }
    if (old === null) this.#rollout.firstMap(map)
    this.map = map
    this.#follow(map)
    this.#save()
    if (this.#leads) this.#others.tell(map)
  }

  /** Writes the map to the disk before the copies follow it: a copy whose data is deleted must not start again. */
  #save(): void {
    const { map } = this
    if (map === null || map === this.#saved || !this.#isLoaded || this.#isSaving) return
    if (!areSame(map.terms, this.#terms)) return
    if (this.#file === null) return void this.#carryOut(map)
    this.#isSaving = true
    const written = this.#file.write({ node: this.#id, map }).then(() => map)
    this.#ctx.pipe(written, '$saved', '$notSaved')
  }

  saved(map: ShardMap): void {
    this.#isSaving = false
    this.#trouble = ''
    this.#carryOut(map)
    this.#save()
  }

  /** The next attempt follows a while later. */
  notSaved(error: Error): void {
    this.#isSaving = false
    this.#log('this node cannot follow changes of the keyspace: its disk cannot be written', error)
  }

  #carryOut(map: ShardMap): void {
    this.#saved = map
    this.#copies.follow(map, this.#id)
    const group = groupName(this.#options.name, map, 0)
    if (this.#control?.group === group) return
    if (this.#control !== null) this.#ctx.stop(this.#control.ref)
    this.#control = { group, ref: this.#ctx.spawn(CONTROL.client(group)) }
  }

  async ended(copy: EndedCopy): Promise<void> {
    await this.#copies.ended(copy)
    // A newer map may have brought another copy of it here.
    if (this.#saved !== null) this.#carryOut(this.#saved)
  }

  look(): void {
    this.#copies.look()
    this.feeds.look()
    if (!this.#isStarting) void this.#copies.checkBehind(this.#system)
    if (this.map === null) return
    this.#leaders.observe(this.map, this.#id, this.#holders)
    this.#leaders
      .takeOver(this.map, (shard) => this.#copies.leaderOf(shard))
      .catch((error) => this.#ctx.log.debug('a transfer of leadership is tried again', error))
    if (!this.#leads || this.#isResizing || this.#control === null) return
    this.#isResizing = true
    this.#resize(this.#control.ref, this.map)
      .catch((error) => this.#ctx.log.debug('a split or merge of shards is tried again', error))
      .finally(() => {
        this.#isResizing = false
      })
  }

  get loads(): readonly ShardLoad[] {
    return this.#copies.loads
  }

  async #resize(control: ControlClient, map: ShardMap): Promise<void> {
    const ledBy = (leader: string, loads: readonly ShardLoad[]): readonly LedShard[] =>
      loads.map((load) => ({ ...load, leader }))
    const others = this.#others.known.map(async ({ node, ref }) => ledBy(node, await ref.ask('$loads').catch(() => [])))
    const loads = [...ledBy(this.#id, this.loads), ...(await Promise.all(others)).flat()]
    await this.#resizer.step(control, map, loads)
    await this.#leaders.rebalance(map, loads)
  }

  /** The nodes that hold copies, with this one. */
  get #holders(): readonly Holder[] {
    const { members } = this.#system
    const own = this.introduce(versionOf(this.map))
    const isAvailable = ({ uid }: Pick<Introduction, 'uid'>): boolean =>
      members.some((member) => member.uid === uid && isStaying(member) && member.reachable)
    const holder = (host: Omit<Introduction, 'map'>, isPresent: boolean): Holder => {
      const { node, name, priority = 0, isStarting, behind = [], problem } = host
      const isHealthy = isPresent && isAvailable(host) && !isStarting && behind.length === 0 && problem === null
      return { node, name, priority, isHealthy }
    }
    const others = this.#others.known.filter(({ holdsCopies }) => holdsCopies)
    return [
      ...(own.holdsCopies ? [holder(own, this.#leaving === null)] : []),
      ...others.map((host) => holder(host, this.#others.isConnected(host))),
    ]
  }

  // Control

  get #leads(): boolean {
    return this.#copies.leads(0)
  }

  tick(): void {
    this.#endLeaving()
    const nowMs = this.#ctx.clock.now()
    const isFounded = this.#isFounded
    if (!isFounded || nowMs >= this.#retryAtMs) {
      this.#retryAtMs = nowMs + RETRY_MS
      this.#others.ask(versionOf(this.map))
      this.#save()
      this.#replaceBroken()
    }
    this.#observeRollout()
    if (!isFounded && !this.#rollout.isDeferred) this.#tellWhoIsMissing(nowMs)
    if (!this.#isLoaded) return
    if (this.map !== null && this.#isAbandoned(this.map)) this.#forgetMap()
    if (this.map === null) return void this.#found()
    if (!this.#leads || this.#isBusy || this.#control === null) return
    this.#isBusy = true
    this.#leaders.observe(this.map, this.#id, this.#holders)
    this.#conductor
      .step(this.#control.ref, this.map, this.#nodes(this.map))
      // The next tick tries again.
      .catch((error) => this.#ctx.log.debug('a step of the keyspace failed', error))
      .finally(() => {
        this.#isBusy = false
      })
  }

  /** Whether the first shards exist. */
  get #isFounded(): boolean {
    return this.map !== null && this.map.shards.length > 0
  }

  get #hasWaited(): boolean {
    return this.#ctx.clock.now() - this.#startedMs > FOUND_AFTER_MS
  }

  #found(): void {
    const { uid, members } = this.#system
    const nodes = foundersOf(uid, members, this.#hosts, this.#hasWaited)
    if (nodes !== null) this.adopt(firstMap(uid, this.#terms, nodes))
  }

  /** The nodes that have the keyspace, with this one. */
  get #hosts(): readonly Candidate[] {
    return [{ uid: this.#system.uid, node: this.#id, holdsCopies: this.#options.holdsCopies }, ...this.#others.known]
  }

  #observeRollout(): void {
    const rollout = this.#rollout
    const wasDeferred = rollout.isDeferred
    rollout.observe(this.#hosts, this.#isFounded)
    if (rollout.isDeferred === wasDeferred) return
    const what = `keyspace "${this.#options.name}" is new, and its requests wait until a majority of the nodes has it`
    this.#ctx.log.info(`${what}: continue the rolling update with ${rollout.pending.join(', ')}`)
  }

  /** Nodes that have not joined the cluster yet are missing there, and not here. */
  #tellWhoIsMissing(nowMs: number): void {
    const { members, uid: own } = this.#system
    const uids = [own, ...this.#others.known.map(({ uid }) => uid)]
    const missing = members.filter(({ state, uid }) => state === 'up' && !uids.includes(uid)).map(({ name }) => name)
    if (missing.length === 0) this.#completeMs = nowMs
    if (nowMs - this.#completeMs <= LATE_MS) return
    const { name } = this.#options
    this.#log(
      `the keyspace "${name}" has not begun: call keyspace(system, "${name}") on ${missing.sort().join(', ')} too`,
    )
  }

  /** Whether most of the nodes that were to found the keyspace have ended before they did so. */
  #isAbandoned({ shards, control }: ShardMap): boolean {
    if (shards.length > 0 || this.#options.disk !== null) return false
    return 2 * control.copies.filter(({ node }) => this.#isOver(node)).length >= control.copies.length
  }

  #forgetMap(): void {
    this.map = null
    this.#saved = null
    this.#copies.follow(null, this.#id)
  }

  #nodes(map: ShardMap): Nodes {
    const nowMs = this.#ctx.clock.now()
    const following = this.#others.known.filter(({ version }) => version?.id === map.id)
    const staying = this.#staying.filter(({ version }) => version?.id === map.id)
    const present = staying.map(({ node }) => node)
    if (this.#options.holdsCopies && this.#leaving === null) present.push(this.#id)
    const named = new Set([...map.draining, ...groupsOf(map).flatMap(({ copies }) => copies.map(({ node }) => node))])
    for (const node of this.#missedMs.keys()) if (present.includes(node)) this.#missedMs.delete(node)
    for (const node of named) if (!present.includes(node) && !this.#missedMs.has(node)) this.#missedMs.set(node, nowMs)
    const isLost = (node: string): boolean =>
      this.#options.disk === null
        ? this.#isOver(node)
        : nowMs - (this.#missedMs.get(node) ?? nowMs) > this.#options.replaceAfterMs
    const { members } = this.#system
    const areAll = following.length + 1 >= members.filter(({ state }) => state !== 'down' && state !== 'removed').length
    const areReady = areAll || (this.#hasWaited && isMajority(following.length + 1, members))
    return { present, lost: new Set([...named].filter(isLost)), areReady }
  }

  /** Whether a node without a disk has ended: its name is that of its run. */
  #isOver(node: string): boolean {
    const { members, uid } = this.#system
    return (
      node !== uid &&
      !members.some((member) => member.uid === node && member.state !== 'down' && member.state !== 'removed')
    )
  }

  drain(request: DrainRequest): Deferred<void> | Forwarded {
    if (this.#control === null) return this.#ctx.replyError(notBegun(this.#options.name))
    const ids = this.status().nodes.map(({ id }) => id)
    if (!ids.includes(request.node)) {
      const expected = `an id of status(): ${ids.join(', ')}`
      return this.#ctx.replyError(new InvalidOptionError('drain', 'node', expected, request.node))
    }
    const reply = this.#ctx.reply<void>()
    this.#drain(request).then(reply.resolve, (error) => reply.reject(relayed(error)))
    return reply
  }

  #drain({ node, isDraining }: DrainRequest): Promise<void> {
    return this.#change((map) => {
      const others = map.draining.filter((one) => one !== node)
      return { ...map, draining: isDraining ? [...others, node] : others }
    })
  }

  /** Changes the map through the control group, from any node. */
  async #change(change: (map: ShardMap) => ShardMap): Promise<void> {
    const control = this.#control?.ref
    if (control !== undefined) await changeMap(control, change)
  }

  /** Has copies replaced that cannot go on: their storage is damaged, say. */
  #replaceBroken(): void {
    this.#giveAway(({ number }) => this.#copies.broken.includes(number))
  }

  /** Moves the copies of some groups from this node to others. */
  #giveAway(isMeant: (group: Group) => boolean): void {
    const isGiven = (group: Group): boolean =>
      isMeant(group) && group.copies.some(({ node, isLeaving }) => node === this.#id && !isLeaving)
    if (this.#isGivingAway || this.#saved === null || !groupsOf(this.#saved).some(isGiven)) return
    this.#isGivingAway = true
    const without = <G extends Group>(group: G): G =>
      isGiven(group)
        ? { ...group, copies: group.copies.map((copy) => (copy.node === this.#id ? leaving(copy) : copy)) }
        : group
    this.#change((map) => ({ ...map, control: without(map.control), shards: map.shards.map(without) }))
      .catch(() => {})
      .finally(() => {
        this.#isGivingAway = false
      })
  }

  /**
   * Answers when this node can stop. Others first get its copies: in memory all, and with a disk those without which a group
   * would lack a majority until this node is back.
   */
  leave(): Deferred<void> {
    this.#leaving = this.#ctx.reply<void>()
    this.#endLeaving()
    return this.#leaving
  }

  #endLeaving(): void {
    if (this.#leaving === null) return
    const { map } = this
    const silent = new Set(this.#system.members.filter(({ reachable }) => !reachable).map(({ uid }) => uid))
    const others = this.#staying
      .filter(({ node, uid }) => map?.draining.includes(node) === false && !silent.has(uid))
      .map(({ node }) => node)
    if (map === null || this.#copies.size === 0 || others.length === 0) return void this.#leaving.resolve()
    if (this.#options.disk !== null) {
      const isNeeded = (group: Group): boolean => isMissed(group, this.#id, others)
      if (groupsOf(map).some(isNeeded)) this.#giveAway(isNeeded)
      else this.#leaving.resolve()
    } else if (!this.#isDraining && !map.draining.includes(this.#id)) {
      this.#isDraining = true
      this.#drain({ node: this.#id, isDraining: true })
        .catch(() => {})
        .finally(() => {
          this.#isDraining = false
        })
    }
  }

  /** The other nodes that may get copies: one that is about to stop may not. */
  get #staying(): readonly KnownHost[] {
    const { members } = this.#system
    const staying = members.filter(isStaying).map(({ uid }) => uid)
    return this.#others.known.filter(({ holdsCopies, uid }) => holdsCopies && staying.includes(uid))
  }
}

function isStaying({ state }: Member): boolean {
  return state === 'joining' || state === 'up'
}

/** Whether a group would lack a majority without a node, though one of the others could take its copy. */
function isMissed({ copies }: Group, node: string, others: readonly string[]): boolean {
  const voting = copies.filter(({ isJoining }) => !isJoining)
  const left = voting.filter((copy) => others.includes(copy.node)).length
  const isSpare = others.some((other) => voting.every((copy) => copy.node !== other))
  return isSpare && 2 * left <= voting.length && voting.some((copy) => copy.node === node)
}

function versionOf(map: ShardMap | null): MapVersion | null {
  return map === null ? null : { id: map.id, epoch: map.epoch }
}
