import type { Context, Member, Ref } from '@troupe/core'
import { withLag } from '@troupe/core/internal/network'
import type { Digest } from '../../rows/operations.ts'
import type { ShardMap } from '../../shards/shard-map.ts'
import { isOutdatedHost } from '../../shards/versions.ts'
import type { Measurement } from '../control/controller.ts'
import type { HostFacts, HostView, MapVersion } from '../control/hosts.ts'
import type { Reservation, Usage, UsageRequest } from '../control/node-usage.ts'
import type { ShardLoad } from '../placement/snapshot.ts'
import type { FeedMessages } from '../replicas/feeds.ts'

/** Requests between hosts. They are retried, because messages may be lost, and nodes may start at any time. */
export interface HostMessages extends FeedMessages {
  /** @param known the map that the caller has; null without one */
  $introduce: (known: MapVersion | null) => Introduction
  $map: (map: ShardMap) => void
  /** The load of the shards that the receiver leads. */
  $loads: () => readonly ShardLoad[]
  /** The same, with the usage of its node. */
  $usage: (request: UsageRequest) => Pick<HostFacts, 'cpu'> & Pick<Measurement, 'loads'> & { readonly usage: Usage }
  $reserve: (reservation: Reservation) => boolean
  /** The sender has work or a problem: see `Quiescence`. */
  $wake: () => void
  /** See `ReadDigest`. */
  $digest: (request: { readonly shard: number; readonly round: string }) => Digest | null
}

export interface Introduction extends HostFacts {
  /** Its newest map, if the caller has a different one. */
  readonly map: ShardMap | null
}

export interface KnownHost extends HostFacts {
  readonly ref: Ref<HostMessages>
}

export interface Met extends Introduction {
  readonly ref: Ref<HostMessages>
}

/** The hosts of a keyspace on other nodes, as far as this node knows them. */
export class Peers {
  readonly #ctx: Context<{ $met: (host: Met) => void }>
  #refs: readonly Ref<HostMessages>[] = []
  /** By ref id. */
  readonly #known = new Map<string, KnownHost>()
  /** The ids of the refs whose nodes are connected to this node. */
  #connected: ReadonlySet<string> = new Set()
  readonly #asked = new Set<string>()
  /** A busy host reads all views several times a second, and few of them change. */
  readonly #views = new WeakMap<HostFacts, HostView>()
  #next = 0

  constructor(ctx: Context<{ $met: (host: Met) => void }>) {
    this.#ctx = ctx
  }

  get known(): readonly KnownHost[] {
    return [...this.#known.values()]
  }

  /** All hosts, `own` first. @param members the members of the cluster; none if this node is standalone */
  views(own: HostFacts, members: readonly Member[]): readonly HostView[] {
    const byUid = new Map(members.map((member) => [member.uid, member]))
    const viewOf = (host: HostFacts, isConnected: boolean): HostView => {
      const member = byUid.get(host.uid)
      const isStaying = host === own || member?.state === 'joining' || member?.state === 'up'
      const isAvailable = host.holdsCopies && host.isStopping !== true && isStaying
      const isReachable = host === own || member?.reachable === true
      const last = this.#views.get(host)
      if (last?.isConnected === isConnected && last.isReachable === isReachable && last.isAvailable === isAvailable)
        return last
      const view = { isConnected, isReachable, isAvailable, ...host }
      if (host !== own) this.#views.set(host, view)
      return view
    }
    return [viewOf(own, true), ...this.known.map((host) => viewOf(host, this.#connected.has(host.ref.id)))]
  }

  setConnected(refs: readonly Ref<HostMessages>[]): void {
    this.#connected = new Set(refs.map(({ id }) => id))
  }

  update(refs: readonly Ref<HostMessages>[]): void {
    this.#refs = refs.filter(({ id }) => id !== this.#ctx.self.id)
    const present = new Set(this.#refs.map(({ id }) => id))
    for (const id of this.#known.keys()) if (!present.has(id)) this.#known.delete(id)
  }

  /**
   * Polls the hosts that have not answered yet, are starting or catching up, or have a problem or an older map, plus one in
   * rotation.
   */
  ask(known: MapVersion | null): void {
    const next = this.#refs[this.#next++ % Math.max(1, this.#refs.length)]
    for (const ref of this.#refs) {
      if (this.#asked.has(ref.id) || (this.isCurrent(ref, known) && ref !== next)) continue
      this.#asked.add(ref.id)
      this.#ctx
        .ask(ref, '$introduce', known, { timeoutMs: withLag(ref, ANSWER_MS) })
        .then(
          (host) => this.#ctx.self.tell('$met', { ...host, ref }),
          () => {},
        )
        .finally(() => this.#asked.delete(ref.id))
    }
  }

  /** Whether a host has reported that it is steady, with that map or a newer one. */
  isCurrent({ id }: Ref<HostMessages>, known: MapVersion | null): boolean {
    const host = this.#known.get(id)
    if (host === undefined) return false
    const { version, isStarting, behind, lagging, problem, moves, replaces, leaderless } = host
    const hasWork = [behind, lagging, moves, replaces, leaderless].some(({ length }) => length > 0)
    const isSteady = !isStarting && !hasWork && problem === null
    return isSteady && version !== null && version.id === known?.id && version.epoch >= known.epoch
  }

  /** Asks all hosts now. A host that does not answer keeps its last facts. @returns the nodes that have answered */
  async refresh(known: MapVersion | null): Promise<ReadonlySet<string>> {
    const answered = new Set<string>()
    const ask = async (ref: Ref<HostMessages>): Promise<void> => {
      const host = await ref.ask('$introduce', known, { timeoutMs: withLag(ref, ANSWER_MS) })
      this.meet({ ...host, ref })
      answered.add(host.node)
    }
    await Promise.allSettled(this.#refs.filter(({ id }) => this.#connected.has(id)).map(ask))
    return answered
  }

  /** Polls the other nodes for the controller. Unresponsive hosts are omitted. */
  async measure(request: UsageRequest): Promise<readonly Measurement[]> {
    const ask = async ({ node, ref, holdsCopies }: KnownHost): Promise<Measurement> => {
      if (!holdsCopies) return { node, loads: await ref.ask('$loads'), usage: null }
      const { loads, usage, cpu } = await ref.ask('$usage', request)
      // The rotation of `ask` takes a second for each node.
      const host = this.#known.get(ref.id)
      if (host !== undefined && host.cpu?.busy !== cpu?.busy) this.#known.set(ref.id, { ...host, cpu })
      return { node, loads, usage }
    }
    return (await Promise.all(this.known.map((host) => ask(host).catch(() => [])))).flat()
  }

  async reserve(node: string, reservation: Reservation): Promise<boolean> {
    const host = this.known.find((one) => one.node === node && this.#connected.has(one.ref.id))
    return (await host?.ref.ask('$reserve', reservation).catch(() => false)) ?? false
  }

  async digest(node: string, shard: number, round: string): Promise<Digest | null> {
    return (await this.known.find((host) => host.node === node)?.ref.ask('$digest', { shard, round })) ?? null
  }

  /** Whether each connected host has answered at least once. On a slow link that takes a while. */
  get hasMetAll(): boolean {
    return this.#refs.every(({ id }) => this.#known.has(id) || !this.#connected.has(id))
  }

  /** Whether a host is about to decide on its folder, which changes its facts. */
  get isAnyDeciding(): boolean {
    return this.known.some(
      ({ standing, problem }) => (standing === 'loading' || standing === 'waiting') && problem === null,
    )
  }

  meet({ map, ...host }: Met): void {
    if (isOutdatedHost(host) || this.#refs.every(({ id }) => id !== host.ref.id)) return
    this.#known.set(host.ref.id, { ...host, holdsCopies: host.standsBy ?? host.holdsCopies })
  }

  /** Whether the facts of a host may change without a `$wake`: it has yet to report that it is current. */
  needPolling(known: MapVersion | null): boolean {
    return this.#refs.some((ref) => this.#connected.has(ref.id) && !this.isCurrent(ref, known))
  }

  wake(): void {
    for (const { ref } of this.#known.values()) if (this.#connected.has(ref.id)) ref.tell('$wake')
  }

  tell(map: ShardMap): void {
    for (const ref of this.#refs) ref.tell('$map', map)
  }
}

const ANSWER_MS = 1_000
