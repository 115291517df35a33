import {
  type Actor,
  actor,
  alwaysResume,
  type Context,
  DataCodec,
  type Protocol,
  protocol,
  type Ref,
} from '@troupe/core'
import type { ShardMap } from '../control/shard-map.ts'
import { type Host, hostProtocol } from '../host/host.ts'
import { type HostMessages, type Met, Peers } from '../host/peers.ts'
import type { ChangeRecord, Listing, Page, StoredRow } from '../rows/operations.ts'

/** A change of a key. */
export interface KeyChange<V> {
  readonly key: string
  /** Undefined if the key was deleted, or has expired. */
  readonly value: V | undefined
  readonly revision: number
}

export interface WatchRequest<V> {
  /** The first key. */
  readonly start: string
  /** The first key that is not included; null for none. */
  readonly end: string | null
  /** Whether the present rows come first. */
  readonly initial: boolean
  readonly onChange: (change: KeyChange<V>) => void
  /** Changes were lost. The present rows follow. */
  readonly onLost: () => void
}

interface Watcher {
  $hosts: (refs: readonly Ref<HostMessages>[]) => void
  $met: (host: Met) => void
  $tick: () => void
}

const TICK_MS = 1_000
const RETRY_MS = 50
/** Longer than a host waits for a change. */
const ANSWER_MS = 15_000
const LIMIT = 1_000

/** Follows a range of keys of a keyspace until it is stopped. */
export function watcher<V>(name: string, request: WatchRequest<V>): Actor<Watcher> {
  const token: Protocol<Watcher> = protocol<Watcher>(`keyspace-watch/${name}`)
  return actor(
    token,
    (ctx) => {
      const watch = new Watch(ctx, request as WatchRequest<unknown>)
      ctx.subscribe<Host>(hostProtocol(name), '$hosts')
      ctx.every(TICK_MS, '$tick')
      return {
        $hosts: (refs) => watch.update(refs),
        $met: (host) => watch.meet(host),
        $tick: () => watch.update(null),
      }
    },
    { supervise: alwaysResume },
  )
}

/** A part of a listing: later changes of its keys are those behind its revision. */
interface ListedPage {
  /** Where the next page begins; null for the last one. */
  readonly next: string | null
  readonly revision: number
}

/** The state of a watch since its start, or since changes were lost. */
interface Run {
  /** Whether the present rows come first. */
  readonly initial: boolean
  /** The shards that are followed. */
  readonly followed: Set<number>
  /** Transfers whose source has no more changes. */
  readonly given: Set<number>
}

function newRun(initial: boolean): Run {
  return { initial, followed: new Set(), given: new Set() }
}

class Watch {
  readonly #ctx: Context<Watcher>
  readonly #request: WatchRequest<unknown>
  readonly #others: Peers
  readonly #codec = new DataCodec()
  #map: ShardMap | null = null
  #run: Run

  constructor(ctx: Context<Watcher>, request: WatchRequest<unknown>) {
    this.#ctx = ctx
    this.#request = request
    this.#others = new Peers(ctx)
    this.#run = newRun(request.initial)
  }

  update(refs: readonly Ref<HostMessages>[] | null): void {
    if (refs !== null) this.#others.update(refs)
    this.#others.ask(this.#map)
  }

  meet(host: Met): void {
    this.#others.meet(host)
    const { map } = host
    if (map === null || map.epoch <= (this.#map?.epoch ?? 0)) return
    const isFirst = this.#map === null || this.#map.shards.length === 0
    this.#map = map
    // A shard that came later has received its rows from others: all of its own changes are new.
    this.#followAll(map, isFirst ? null : 0)
  }

  /** @param from the revision behind which changes are new; null for the present one */
  #followAll({ shards }: ShardMap, from: number | null): void {
    const run = this.#run
    for (const { number } of shards) {
      if (run.followed.has(number)) continue
      run.followed.add(number)
      this.#ctx.task(() => this.#follow(run, number, from))
    }
  }

  /** Changes are lost. Begins anew with the rows of all shards: the caller forgets those that do not come again. */
  #restart(run: Run): void {
    if (run !== this.#run) return
    this.#run = newRun(true)
    this.#followAll(this.#map!, null)
    this.#request.onLost()
  }

  async #follow(run: Run, shard: number, from: number | null): Promise<void> {
    const { start, end } = this.#request
    let after = from
    let listed: readonly ListedPage[] = []
    while (run === this.#run && this.#map!.shards.some(({ number }) => number === shard)) {
      if (after === null) {
        const pages = await this.#list(run, shard)
        if (pages === null) continue
        listed = pages
        after = pages[0]!.revision
      }
      const request = { shard, after, start, end, limit: LIMIT }
      const answer = await this.#ask(shard, (host) =>
        this.#ctx.ask(host, '$changes', request, { timeoutMs: ANSWER_MS }),
      )
      if (answer === null) continue
      if ('tooOld' in answer) return this.#restart(run)
      for (const record of answer.changes) if (run === this.#run) await this.#take(run, record, listed)
      after = answer.next
    }
    run.followed.delete(shard)
  }

  async #take(run: Run, record: ChangeRecord, listed: readonly ListedPage[]): Promise<void> {
    if ('transfer' in record) {
      if (!record.isOwner) run.given.add(record.transfer)
      else await this.#untilGiven(run, record.transfer)
      return
    }
    const { key, row, revision } = record
    const page = listed.find(({ next }) => next === null || key < next)
    if (page === undefined || revision > page.revision) this.#tell(key, row, revision)
  }

  /** Changes of the new owner come after those of the old one. These are lost if that shard has ended before they were read. */
  async #untilGiven(run: Run, transfer: number): Promise<void> {
    const isOpen = (): boolean => this.#map!.transfers.some((one) => one.transfer === transfer)
    for (let left = GIVEN_TRIES; run === this.#run && !run.given.has(transfer) && (left > 0 || isOpen()); left--)
      await this.#ctx.sleep(RETRY_MS)
    if (!run.given.delete(transfer)) this.#restart(run)
  }

  #tell(key: string, row: StoredRow | null, revision: number): void {
    this.#request.onChange({ key, value: row === null ? undefined : this.#codec.decode(row.value), revision })
  }

  /** Tells the rows if the run begins with them; otherwise only finds the revision. @returns null if no host answers now */
  async #list(run: Run, shard: number): Promise<readonly ListedPage[] | null> {
    const isTold = run.initial
    const pages: ListedPage[] = []
    const { end } = this.#request
    for (let start: string | null = this.#request.start; start !== null; ) {
      const listing: Listing = { start, end, reverse: false, limit: isTold ? LIMIT : 1 }
      const page: Page | null = await this.#ask(shard, (host) => this.#ctx.ask(host, '$rows', { shard, ...listing }))
      if (page === null || run !== this.#run) return null
      if (isTold) for (const [key, row] of page.rows) this.#tell(key, row, row.revision)
      start = isTold ? page.next : null
      pages.push({ next: start, revision: page.revision })
    }
    return pages
  }

  /** Asks a host with a copy of the shard, after a pause if it has not answered. */
  async #ask<A>(shard: number, ask: (host: Ref<HostMessages>) => Promise<A | null>): Promise<A | null> {
    const copies = this.#map?.shards.find(({ number }) => number === shard)?.copies ?? []
    const hosts = this.#others.known.filter(({ node }) => copies.some((copy) => copy.node === node))
    const host = hosts[this.#ctx.random.below(Math.max(1, hosts.length))]
    const answer = host === undefined ? null : await ask(host.ref).catch(() => null)
    if (answer === null) await this.#ctx.sleep(RETRY_MS)
    return answer
  }
}

/** The changes of a source count as lost after 5 s. */
const GIVEN_TRIES = 100
