import { AskError, type Caller, InvalidOptionError, ReplyError } from '@troupe/core'
import { SharedPayload } from '@troupe/core/internal'
import { StreamError } from '../../rows/errors.ts'
import { PERSONAL, type Seen, type Shown } from '../activation/followers.ts'
import { identityOf } from '../format/callers.ts'
import { pathOf } from '../format/region-protocol.ts'
import { digestOf, sizeOf } from '../format/values.ts'
import type { Router } from '../routing/router.ts'

/** The point that a subscription has reached. */
export interface Position {
  readonly key: string
  readonly name: string
  /** The cursor of a stream. */
  readonly payload: unknown
  readonly isStream: boolean
  /** Null before the first answer. */
  readonly seen: Seen | null
  /** Equal for equal positions. */
  readonly id: string
}

/** A changed answer. */
export interface Update {
  /** The position after it. */
  readonly position: Position
  /** Null if only the position has changed. All waiters get the same object. */
  readonly shown: SharedPayload<Shown> | null
  readonly bytes: number
}

/** Waits for one update. */
export interface Waiter {
  readonly caller: Caller | null
  /** The waiters that it is among. Only `Feeds` sets it. */
  feed: Set<Waiter> | null
  /** @param share the fraction of the poll that this waiter has caused */
  updated(update: Update, share: number): void
  failed(error: unknown): void
}

/** The digest of the reply of a stream that has caught up: an empty array in CBOR. */
const CAUGHT_UP = /* @__PURE__ */ digestOf(Uint8Array.of(0x80))

/**
 * The followers and streams of one entity type on one node. The waiters at one position form a feed, and share one long poll.
 * Nothing is buffered: a waiter that falls behind continues in a feed at its own position, until it reaches the others.
 *
 * A poll carries the caller of one waiter. If the handler reads that caller or fails, only equal callers get the outcome. The
 * others continue at a personal position, which only equal callers share.
 *
 * A streamed row, or a followed answer, reaches a page in these steps:
 * 1. The page keeps one ask to its server open (clients/client.ts). The server reports the subscription to the entity (rosters.ts),
 *    which lists it in `ctx.followers` (region/presence.ts).
 * 2. The subscription's feed sends a long poll to the entity (long-polls.ts).
 * 3. A commit makes the entity evaluate the query again (region/followers.ts). The output gate holds the reply.
 * 4. The server calls `allow` for each page, and pushes the rows, which are encoded once (clients/subscriptions.ts).
 */
export class Feeds {
  readonly #router: Router
  readonly #feeds = new Map<string, Set<Waiter>>()

  constructor(router: Router) {
    this.#router = router
  }

  /** @throws {InvalidOptionError | NotSerializableError} */
  positionOf({ key, name, payload, isStream, seen }: Omit<Position, 'id'>): Position {
    if (isStream && !(Number.isSafeInteger(payload) && Number(payload) >= 0))
      throw new InvalidOptionError('stream', 'after', 'the last key that the consumer received, or 0', payload)
    const digest = digestOf(this.#router.types.carrier.encode(payload, name))
    return { key, name, payload, isStream, seen, id: JSON.stringify([key, name, digest, isStream, seen]) }
  }

  /** Calls the waiter once, when the answer differs from that at the position. */
  wait(position: Position, waiter: Waiter): void {
    const id = this.#idOf(position, waiter.caller)
    const running = this.#feeds.get(id)
    waiter.feed = (running ?? new Set()).add(waiter)
    if (running !== undefined) return
    // A new follower needs the current answer, but a poll in progress may return an earlier one.
    if (position.seen !== null) this.#feeds.set(id, waiter.feed)
    void this.#run(id, position, waiter.feed)
  }

  #idOf({ id, seen }: Position, caller: Caller | null): string {
    if (seen?.[3] === PERSONAL) return id + identityOf(caller, this.#router.types)
    // A node of the first release answers polls without a caller, and does not report whether its handler has read one.
    return caller === null ? `${id}.` : id
  }

  async #run(id: string, position: Position, feed: Set<Waiter>): Promise<void> {
    const { key, name, payload, seen } = position
    let caller: Caller | null = null
    let outcome: Update | { readonly error: unknown } | null = null
    while (outcome === null && feed.size > 0) {
      caller = feed.values().next().value!.caller
      try {
        const shown = await this.#router.polls.next(key, name, payload, seen, caller)
        if (shown !== null) outcome = position.isStream ? this.#rows(position, shown) : this.#value(position, shown)
      } catch (error) {
        outcome = { error }
      }
    }
    this.#feeds.delete(id)
    if (outcome !== null) this.#publish(position, feed, caller, outcome)
  }

  #publish(from: Position, feed: Set<Waiter>, caller: Caller | null, outcome: Update | { error: unknown }): void {
    const { types } = this.#router
    const isShared = 'position' in outcome && outcome.position.seen![3] !== PERSONAL
    const [, digest = null, generation = null] = from.seen ?? []
    const personal = isShared ? null : this.positionOf({ ...from, seen: ['', digest, generation, PERSONAL] })
    const share = 1 / feed.size
    for (const waiter of feed) {
      waiter.feed = null
      if (personal !== null && identityOf(waiter.caller, types) !== identityOf(caller, types))
        this.wait(personal, waiter)
      else if ('position' in outcome) waiter.updated(outcome, share)
      else waiter.failed(outcome.error)
    }
  }

  #value(from: Position, shown: Shown): Update {
    const [seen] = shown
    const isSame = seen[1] === from.seen?.[1]
    const position = this.positionOf({ ...from, seen })
    return { position, shown: isSame ? null : new SharedPayload(shown), bytes: sizeOf(seen[1]) }
  }

  /** @throws {AskError} */
  #rows(from: Position, [[, digest, generation = null, personal = null], rows]: Shown): Update {
    let cursor = from.payload as number
    const known = from.seen?.[2] ?? null
    if (cursor > 0 && known !== null && known !== generation)
      throw this.#refusal(
        from,
        'STREAM_RESET',
        'the entity was deleted, so its row keys were reset; restart the stream from 0',
      )
    const invalid = (what: string): AskError =>
      this.#refusal(from, 'INVALID_STREAM', `${what}; reply with rows.list({ start: after + 1, limit })`)
    if (!Array.isArray(rows)) throw invalid('the reply is not an array')
    for (const row of rows as readonly ({ readonly key?: unknown } | null | undefined)[]) {
      const key = row?.key
      if (typeof key !== 'number' || !Number.isSafeInteger(key) || !('value' in row!))
        throw invalid('each item of the reply must be a { key, value } object with an integer key')
      if (key <= cursor) throw invalid(`the keys of the reply must be in ascending order, but ${key} follows ${cursor}`)
      cursor = key
    }
    // No version matches this one, so the next poll is evaluated, and then waits for a reply that is not empty.
    const seen: Seen = ['', CAUGHT_UP, generation, personal]
    const position = this.positionOf({ ...from, payload: cursor, seen })
    return { position, shown: new SharedPayload([seen, rows]), bytes: sizeOf(digest) }
  }

  #refusal({ key, name }: Position, code: StreamError['code'], why: string): AskError {
    const error = new StreamError(code, why)
    const cause = new ReplyError(why, error.name, code, error)
    return new AskError(pathOf(this.#router.type, key), name, 'failed', 'refused', why, { cause })
  }
}
