import { AskError, type Caller, InvalidOptionError, ReplyError } from '@troupe/core'
import { markReplied } from '@troupe/core/internal/kernel'
import { SharedPayload } from '@troupe/core/internal/network'
import { StreamError } from '../../rows/errors.ts'
import { identityOf } from '../format/callers.ts'
import type { EntityCodec } from '../format/codec.ts'
import { type Cursor, type PackedShown, packCursor, packShown, type Shown } from '../format/following.ts'
import { pathOf } from '../format/region-protocol.ts'
import { digestOf, sizeOf } from '../format/values.ts'
import type { LongPolls } from './long-polls.ts'
import type { Rosters } from './rosters.ts'

/** The point that a subscription has reached. */
export interface Position {
  readonly key: string
  readonly name: string
  /** For a stream, the last key that it has received. */
  readonly payload: unknown
  readonly isStream: boolean
  /** Null before the first answer. */
  readonly cursor: Cursor | null
  /** Equal for equal positions. */
  readonly id: string
}

/** A changed answer. */
export interface Update {
  /** The position after it. */
  readonly position: Position
  /** The message for clients; null if only the position has changed. All waiters get the same object. */
  readonly shown: SharedPayload<PackedShown> | null
  readonly answer: unknown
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
/** No entity has this version, so a poll with it is always evaluated. */
const NO_VERSION = ''

/**
 * The followers and streams of one entity type on one node. The waiters at one position form a feed, and share one long poll.
 * Nothing is buffered: a waiter that falls behind continues in a feed at its own position, until it reaches the others.
 *
 * A poll carries the caller of one waiter. If the handler reads that caller or fails, only equal callers get the outcome. The
 * others continue at a personal position, which only equal callers share.
 *
 * A streamed row, or a followed answer, reaches a page in these steps:
 * 1. The page keeps one ask to its server open (clients/client.ts). The server reports the subscription to the entity (rosters.ts),
 *    which lists it in `ctx.followers` (activation/presence.ts).
 * 2. The subscription's feed sends a long poll to the entity (long-polls.ts).
 * 3. A change makes the entity evaluate the query again (activation/followers.ts). The output gate holds the reply.
 * 4. The server calls `allow` for each page, and pushes the rows, which are encoded once (clients/subscriptions.ts).
 */
export class Feeds {
  readonly rosters: Rosters
  readonly #type: string
  readonly #codec: EntityCodec
  readonly #polls: LongPolls
  readonly #feeds = new Map<string, Set<Waiter>>()

  constructor(type: string, codec: EntityCodec, polls: LongPolls, rosters: Rosters) {
    this.#type = type
    this.#codec = codec
    this.#polls = polls
    this.rosters = rosters
  }

  /** @throws {InvalidOptionError | NotSerializableError} */
  positionOf({ key, name, payload, isStream, cursor }: Omit<Position, 'id'>): Position {
    if (isStream && !(Number.isSafeInteger(payload) && Number(payload) >= 0))
      throw new InvalidOptionError('stream', 'after', 'the last key that the consumer received, or 0', payload)
    const digest = digestOf(this.#codec.view(payload, name))
    const id = JSON.stringify([key, name, digest, isStream, cursor && packCursor(cursor)])
    return { key, name, payload, isStream, cursor, id }
  }

  /** Calls the waiter once, when the answer differs from that at the position. */
  wait(position: Position, waiter: Waiter): void {
    const id = this.#idOf(position, waiter.caller)
    const running = this.#feeds.get(id)
    waiter.feed = (running ?? new Set()).add(waiter)
    if (running !== undefined) return
    // A new follower needs the current answer, but a poll in progress may return an earlier one.
    if (position.cursor !== null) this.#feeds.set(id, waiter.feed)
    void this.#run(id, position, waiter.feed)
  }

  #idOf({ id, cursor }: Position, caller: Caller | null): string {
    if (cursor?.isPersonal === true) return id + identityOf(caller, this.#codec)
    // Followers without a caller share no poll with those that have one.
    return caller === null ? `${id}.` : id
  }

  async #run(id: string, position: Position, feed: Set<Waiter>): Promise<void> {
    const { key, name, payload, cursor } = position
    let caller: Caller | null = null
    let outcome: Update | { readonly error: unknown } | null = null
    while (outcome === null && feed.size > 0) {
      caller = feed.values().next().value!.caller
      try {
        const shown = await this.#polls.next({ key, name, payload, cursor, caller })
        if (shown !== null) outcome = position.isStream ? this.#rows(position, shown) : this.#value(position, shown)
      } catch (error) {
        outcome = { error }
      }
    }
    this.#feeds.delete(id)
    if (outcome !== null) this.#publish(position, feed, caller, outcome)
  }

  #publish(from: Position, feed: Set<Waiter>, caller: Caller | null, outcome: Update | { error: unknown }): void {
    const isShared = 'position' in outcome && outcome.position.cursor?.isPersonal === false
    const { digest = null, generation = null } = from.cursor ?? {}
    const cursor: Cursor = { version: NO_VERSION, digest, generation, isPersonal: true }
    const personal = isShared ? null : this.positionOf({ ...from, cursor })
    const share = 1 / feed.size
    for (const waiter of feed) {
      waiter.feed = null
      if (personal !== null && identityOf(waiter.caller, this.#codec) !== identityOf(caller, this.#codec))
        this.wait(personal, waiter)
      else if ('position' in outcome) waiter.updated(outcome, share)
      else waiter.failed(outcome.error)
    }
  }

  #value(from: Position, shown: Shown): Update {
    const { cursor, answer } = shown
    const isSame = cursor.digest === from.cursor?.digest
    const position = this.positionOf({ ...from, cursor })
    return {
      position,
      shown: isSame ? null : new SharedPayload(packShown(shown)),
      answer,
      bytes: sizeOf(cursor.digest),
    }
  }

  /** @throws {AskError} */
  #rows(from: Position, { cursor: { digest, generation, isPersonal }, answer: rows }: Shown): Update {
    let lastKey = from.payload as number
    const known = from.cursor?.generation ?? null
    if (lastKey > 0 && known !== null && known !== generation)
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
      if (key <= lastKey)
        throw invalid(`the keys of the reply must be in ascending order, but ${key} follows ${lastKey}`)
      lastKey = key
    }
    // The next poll is evaluated, and then waits for a reply that is not empty.
    const cursor: Cursor = { version: NO_VERSION, digest: CAUGHT_UP, generation, isPersonal }
    const position = this.positionOf({ ...from, payload: lastKey, cursor })
    const shown = new SharedPayload(packShown({ cursor, answer: rows }))
    return { position, shown, answer: rows, bytes: sizeOf(digest) }
  }

  #refusal({ key, name }: Position, code: StreamError['code'], why: string): AskError {
    const error = new StreamError(code, why)
    const cause = markReplied(new ReplyError(why, error.name, code, error))
    return new AskError(pathOf(this.#type, key), name, 'failed', 'refused', why, { cause })
  }
}
