import type { Context, Ref } from '@troupe/core'
import { backoffMs, nodeOf } from '@troupe/core/internal/kernel'
import { patiently, withLag } from '@troupe/core/internal/network'
import { type HostMessages, type KnownHost, type Met, Peers } from '../../embedded/host/peers.ts'
import type { FeedRequest } from '../../embedded/replicas/feeds.ts'
import { type Marks, revisionsBefore } from '../../embedded/replicas/revisions.ts'
import type { Changes, Listing, Page } from '../../rows/operations.ts'
import type { ShardMap } from '../../shards/shard-map.ts'

const RETRY_MS = 10
/** The retry delay doubles up to this while no host answers. */
const MAX_RETRY_MS = 500
const BRIEF_MS = 1_000
/** The rates of two nodes' monotonic clocks differ by less than this factor. */
const DRIFT = 1.002

/** Longer than a host waits for a change. */
const ANSWER_MS = 15_000

/** The part of `Sources` that a watcher uses. An engine has its own. */
export type WatchSources = Pick<Sources, keyof Sources>

/** The hosts from which a watcher reads the changes of shards. */
export class Sources {
  /** The map of this node. */
  map: ShardMap | null = null
  readonly #ctx: Context<{ $met: (host: Met) => void }>
  readonly #peers: Peers
  /** The ids of the refs whose nodes are reachable. */
  #reachable: ReadonlySet<string> = new Set()
  /** The requests in progress. Each ends when its host becomes unreachable. */
  readonly #asks = new Set<{ readonly host: string; readonly end: (answer: null) => void }>()
  /** The id of the ref that was asked last, and the number of consecutive failures, by shard. */
  readonly #chosen = new Map<number, { readonly host: string; readonly failures: number }>()

  constructor(ctx: Context<{ $met: (host: Met) => void }>) {
    this.#ctx = ctx
    this.#peers = new Peers(ctx)
  }

  /** @param refs all hosts; null if they are the same as before */
  update(refs: readonly Ref<HostMessages>[] | null): void {
    if (refs !== null) this.#peers.update(refs)
    this.#peers.ask(this.map && { id: this.map.id, epoch: this.map.epoch })
  }

  meet(host: Met): void {
    this.#peers.meet(host)
  }

  setReachable(refs: readonly Ref<HostMessages>[]): void {
    this.#reachable = new Set(refs.map(({ id }) => id))
    for (const { host, end } of this.#asks) if (!this.#reachable.has(host)) end(null)
  }

  /** Whether a shard was merged into another one. A saved position may name a shard that is newer than the map. */
  hasEnded(shard: number): boolean {
    return this.map !== null && shard <= this.map.lastNumber && this.map.shards.every(({ number }) => number !== shard)
  }

  /** Whether this node has a complete replica of a shard. */
  isHere(shard: number): boolean {
    return this.#hostsOf(shard).some((host) => this.#isOwn(host))
  }

  /** @returns null, after a delay, if there is no answer now */
  changes(request: FeedRequest): Promise<Changes | null> {
    return this.#ask(request.shard, (host) =>
      patiently(host, ANSWER_MS, (options) => this.#ctx.ask(host, '$changes', request, options)),
    )
  }

  /** @returns null, after a delay, if there is no answer now */
  rows(shard: number, listing: Listing): Promise<Page | null> {
    return this.#ask(shard, (host) => this.#ctx.ask(host, '$rows', { shard, ...listing }))
  }

  /**
   * Asks a host with a replica of a shard: the one that answered last, or initially the local one.
   *
   * @returns null, after a delay, if it has no answer. The next call asks another host
   */
  async #ask<A>(shard: number, ask: (host: Ref<HostMessages>) => Promise<A | null>): Promise<A | null> {
    const hosts = this.#hostsOf(shard)
    const { host: last, failures = 0 } = this.#chosen.get(shard) ?? {}
    const at = hosts.findIndex(({ ref }) => ref.id === last)
    const host = hosts[at === -1 ? 0 : (at + Math.sign(failures)) % hosts.length]
    const answer = host === undefined ? null : await this.#answerOf(host, ask)
    this.#chosen.set(shard, { host: host?.ref.id ?? '', failures: answer === null ? failures + 1 : 0 })
    const rounds = Math.floor((failures + 1) / Math.max(1, hosts.length))
    if (answer === null) await this.#ctx.sleep(backoffMs(1, MAX_RETRY_MS, rounds))
    return answer
  }

  /**
   * Finds a recent revision of a shard that is older than every change since `callMs`. The age of a mark counts from the arrival of
   * the answer, so a slow answer only makes the watch start earlier.
   *
   * @returns null, after a delay, if no host can tell now
   */
  async revisionAt(shard: number, callMs: number): Promise<number | null> {
    const { clock } = this.#ctx
    const hosts = this.#hostsOf(shard)
    const ask = async (host: KnownHost) => {
      const request = { shard, ageMs: clock.now() - callMs }
      const marks: Marks | null = await this.#answerOf(host, (ref) =>
        this.#ctx.ask(ref, '$marks', request, { timeoutMs: withLag(ref, BRIEF_MS) }),
      )
      if (marks === null) return { host, isAnswered: false, applied: null, loaded: null }
      return { host, isAnswered: true, ...revisionsBefore(marks, DRIFT * (clock.now() - callMs), this.#isOwn(host)) }
    }
    const answers = await Promise.all(hosts.map(ask))
    const [latest] = answers.filter(({ applied }) => applied !== null).sort((a, b) => b.applied! - a.applied!)
    // One replica may have applied newer entries together with the end of its own log, but not all replicas can have.
    const [earliest] = answers.filter(({ loaded }) => loaded !== null).sort((a, b) => a.loaded! - b.loaded!)
    const best = latest ?? earliest
    if (best !== undefined) {
      this.#chosen.set(shard, { host: best.host.ref.id, failures: 0 })
      return best.applied ?? best.loaded
    }
    const isOwnLoading = answers.some(({ host, isAnswered }) => this.#isOwn(host) && !isAnswered)
    // No replica had a change before the call, or none ran then.
    if (!isOwnLoading && answers.some(({ isAnswered }) => isAnswered)) return 0
    await this.#ctx.sleep(RETRY_MS)
    return null
  }

  /** The source of a transfer, and the revision at which it gave up its span; null if no host reports it. */
  async sourceOf(transfer: number): Promise<{ readonly shard: number; readonly revision: number } | null> {
    const ask = (host: KnownHost) =>
      this.#answerOf(host, (ref) => this.#ctx.ask(ref, '$sourceOf', transfer, { timeoutMs: withLag(ref, BRIEF_MS) }))
    return (await Promise.all(this.#hosts.map(ask))).find((source) => source !== null) ?? null
  }

  /** The reachable hosts that have the same keyspace as this node, the local one first. */
  get #hosts(): readonly KnownHost[] {
    const hosts = this.#peers.known.filter(
      ({ ref, version }) => this.#reachable.has(ref.id) && version?.id === this.map?.id,
    )
    return hosts.sort((a, b) => Number(this.#isOwn(b)) - Number(this.#isOwn(a)))
  }

  /** Any host may have the last changes of a merged shard. */
  #hostsOf(shard: number): readonly KnownHost[] {
    const copies = this.map?.shards.find(({ number }) => number === shard)?.copies
    return this.#hosts.filter(({ node }) => copies?.some((copy) => copy.node === node && !copy.isJoining) ?? true)
  }

  #isOwn({ uid }: KnownHost): boolean {
    return nodeOf(this.#ctx.self) === uid
  }

  async #answerOf<A>({ ref }: KnownHost, ask: (host: Ref<HostMessages>) => Promise<A | null>): Promise<A | null> {
    const { promise: answer, resolve: end } = Promise.withResolvers<A | null>()
    const request = { host: ref.id, end }
    this.#asks.add(request)
    // The watcher asks again, or asks another host.
    ask(ref).then(end, () => end(null))
    return answer.finally(() => this.#asks.delete(request))
  }
}
