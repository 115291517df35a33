import { firstUidOf } from '@troupe/core/internal/network'
import type { HistoryEvent } from '@troupe/testkit'
import { type DialNote, firstIdOf, type LinkNote, runOf, type StallNote } from './link-notes.ts'

/** Time after all faults within which lost connections are back, except on the slowest networks. In ms. */
const RECONNECT_MS = 2_500
/** Number of dials in a row that may all time out on the slowest networks. */
const UNLUCKY_DIALS = 2

/** Options of the nodes, in ms. */
export interface Terms {
  readonly graceMs: number
  readonly heartbeatMs: number
  /** Time at which all faults have ended. */
  readonly healedMs: number
}

/** History note of a run about a subject. */
export interface Seen {
  /** Uid of the observing run. */
  readonly run: string
  readonly subject: string
}

/** History note: the notice of a subject's end. */
export interface Notice extends Seen {
  readonly reason: string
}

/** State of one watch. */
export interface Watch extends Seen {
  reason: string | null
  unwatched: boolean
  /** Whether the subject's node was down before the watch began. The reason is then always `node-down`. */
  readonly isLate: boolean
}

/** Checks all watches of a history, event by event. */
export class Watches {
  readonly all = new Map<string, Watch>()
  readonly #nodeOf = new Map<string, string>()
  readonly #latest = new Map<string, string>()
  readonly #ended = new Map<string, string>()
  /** Time at which a run lost the connection to another one, in ms. */
  readonly #lostMs = new Map<string, number>()
  /** Number of dials since the connection was lost, by name of the node and address. */
  readonly #dials = new Map<string, number>()
  readonly #down = new Map<string, string>()
  /** Runs that each run was connected to. */
  readonly #met = new Map<string, Set<string>>()
  readonly #stalls: readonly { readonly run: string; readonly fromMs: number; readonly toMs: number }[]
  /** The notes in which a run drops its peers to rejoin, or learns that a peer has rejoined. */
  readonly #ofRejoins: ReadonlySet<unknown>
  readonly #terms: Terms

  constructor(history: readonly HistoryEvent[], terms: Terms) {
    this.#terms = terms
    this.#ofRejoins = downsOfRejoins(history)
    this.#stalls = history
      .filter(({ f }) => f === 'stalled')
      .map(({ value, at = 0 }) => ({ ...(value as StallNote), toMs: at }))
      .map(({ run, ms, toMs }) => ({ run, fromMs: toMs - ms, toMs }))
  }

  /** @returns what is wrong with the event, or null */
  add({ f, value, at = 0 }: HistoryEvent): string | null {
    switch (f) {
      case 'run': {
        const { run, node } = value as { readonly run: string; readonly node: string }
        this.#nodeOf.set(run, node)
        this.#latest.set(node, run)
        return null
      }
      case 'ended': {
        const { subject, how } = value as { readonly subject: string; readonly how: string }
        this.#ended.set(subject, how)
        return null
      }
      case 'watched': {
        const seen = value as Seen
        const isLate = this.isDown(seen.run, runOf({ id: seen.subject }))
        this.all.set(keyOf(seen), { ...seen, reason: null, unwatched: false, isLate })
        return null
      }
      case 'unwatched':
        this.all.get(keyOf(value as Seen))!.unwatched = true
        return null
      case 'message':
        return this.#message(value as Seen)
      case 'notice':
        return this.#notice(value as Notice)
      case 'up':
        return this.#up(value as LinkNote)
      case 'dial': {
        const { node, address } = value as DialNote
        this.#dials.set(`${node} ${address}`, this.#dialsOf(node, address) + 1)
        return null
      }
      case 'lost':
        return this.#isLost(value as LinkNote, at)
      case 'down':
        return this.#isDown(value as LinkNote, at)
      default:
        return null
    }
  }

  isCurrent(run: string): boolean {
    return this.#latest.get(this.#nodeOf.get(run) ?? '') === run
  }

  isDown(run: string, peer: string): boolean {
    return this.#down.has(`${run} ${peer}`)
  }

  #message(seen: Seen): string | null {
    const reason = this.all.get(keyOf(seen))?.reason ?? null
    return reason === null ? null : `a message comes from ${seen.subject} after the notice ${reason} of its end`
  }

  #notice(notice: Notice): string | null {
    const { run, subject, reason } = notice
    const watch = this.all.get(keyOf(notice))!
    if (watch.unwatched) return `a notice of ${subject} comes after the end of the watch`
    if (watch.reason !== null) return `a second notice of ${subject} comes: ${reason}, after ${watch.reason}`
    watch.reason = reason
    const ended = this.#ended.get(firstIdOf(subject))
    if (reason === 'node-down' || reason === 'node-restarted') {
      const down = this.#down.get(`${run} ${runOf({ id: subject })}`)
      if (down === undefined) return `the notice ${reason} of ${subject} comes, whose node is not down`
      const isRestart = down === 'node-restarted' && !watch.isLate
      return (reason === 'node-restarted') === isRestart ? null : `${reason} is told for ${down}`
    }
    if (ended === undefined) return `the notice ${reason} of ${subject} comes, which has not ended`
    return reason === ended || reason === 'not-found'
      ? null
      : `the notice ${reason} of ${subject} comes, which ${ended}`
  }

  #up(note: LinkNote): string | null {
    const { uid: run, peer } = note
    this.#lostMs.delete(linkOf(note))
    if (this.isDown(run, peer)) return 'a run is connected again after it was declared down'
    const met = this.#met.getOrInsertComputed(run, () => new Set())
    for (const other of met) {
      if (
        other !== peer &&
        this.#nodeOf.get(firstUidOf(other)) === this.#nodeOf.get(firstUidOf(peer)) &&
        !this.isDown(run, other)
      )
        return 'a new run is connected, and the one before it is not down'
    }
    met.add(peer)
    return null
  }

  #dialsOf(node: string, address: string): number {
    return this.#dials.get(`${node} ${address}`) ?? 0
  }

  /** Returns the name of the run's node, and the address of its peer's. */
  #endsOf({ run, peer }: LinkNote): [string, string] {
    return [this.#nodeOf.get(run) ?? '', `sim://${this.#nodeOf.get(firstUidOf(peer)) ?? ''}`]
  }

  #isLost(note: LinkNote, at: number): string | null {
    const { heartbeatMs } = this.#terms
    this.#dials.delete(this.#endsOf(note).join(' '))
    this.#lostMs.set(linkOf(note), at)
    const silentMs = Number(/^the peer was silent for (\d+) ms/.exec(note.why)?.[1] ?? Number.NaN)
    const stalledMs = this.#stalledMs(note.run, at - silentMs, at, 2.5 * heartbeatMs)
    // Clocks may be 0.1 % too fast.
    if (!(silentMs - stalledMs < 3.9 * heartbeatMs)) return null
    return `a run that was stalled for ${stalledMs} ms accuses another one of ${silentMs} ms of silence`
  }

  /** Returns how long a run was stalled between two times. Only stalls of at least `leastMs` count. */
  #stalledMs(run: string, fromMs: number, toMs: number, leastMs: number): number {
    const parts = this.#stalls
      .filter((stall) => firstUidOf(stall.run) === firstUidOf(run) && stall.toMs - stall.fromMs >= leastMs)
      .map((stall) => Math.min(toMs, stall.toMs) - Math.max(fromMs, stall.fromMs))
    return parts.reduce((sum, ms) => sum + Math.max(0, ms), 0)
  }

  #isDown(note: LinkNote, at: number): string | null {
    const { uid: run, peer, why } = note
    const link = `${run} ${peer}`
    if (this.isDown(run, peer)) return 'a run is down twice'
    this.#down.set(link, why)
    if (this.#ofRejoins.has(note)) return null
    if (why === 'node-restarted') return this.isCurrent(peer) ? 'a run is declared restarted while it continues' : null
    // The other side may have declared this run down first.
    if (this.isDown(peer, run)) return null
    const { graceMs, healedMs } = this.#terms
    const sinceMs = this.#lostMs.get(link) ?? at
    // Shorter stalls are not subtracted: one that falls into two intervals of the grace period counts towards it.
    const lostMs = at - sinceMs - this.#stalledMs(run, sinceMs, at, 2_000)
    if (lostMs < 0.99 * graceMs) return `a run is declared down after ${lostMs} ms without a connection`
    // On a slow network two dials in a row may time out; a whole grace period has time for more. Clocks may be 0.1 %
    // too slow.
    const isUnlucky = at < healedMs + 1.01 * graceMs && this.#dialsOf(...this.#endsOf(note)) >= UNLUCKY_DIALS
    return at < healedMs + RECONNECT_MS || isUnlucky ? null : 'a run is declared down long after all faults'
  }
}

function keyOf({ run, subject }: Seen): string {
  return `${run} ${subject}`
}

function linkOf({ uid, peer }: LinkNote): string {
  return `${uid} ${peer}`
}

/** The `down` notes that are followed, at the same instant, by a new uid of their writer or of its peer. */
function downsOfRejoins(history: readonly HistoryEvent[]): ReadonlySet<unknown> {
  const found = new Set<unknown>()
  let downs: readonly HistoryEvent[] = []
  for (const event of history) {
    if (event.f === 'down') downs = [...downs.filter(({ at }) => at === event.at), event]
    if (event.f !== 'run' && event.f !== 'up') continue
    const next = event.value as LinkNote
    for (const { value, at } of downs) {
      const { run, uid, peer } = value as LinkNote
      const isOwn = event.f === 'run' && firstUidOf(next.run) === run
      const isOfPeer = event.f === 'up' && next.uid === uid && firstUidOf(next.peer) === firstUidOf(peer)
      if (at === event.at && (isOwn || isOfPeer)) found.add(value)
    }
  }
  return found
}
