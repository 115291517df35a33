/*
 * The values that a replicated actor has published, as one replica has applied them.
 *
 * All replicas number the values of an output alike, so a subscriber continues at the next primary. A snapshot has only the values for a replay.
 */
import type { Failure } from '../../consensus/raft/failure.ts'

export type End = 'complete' | Failure

/** A value in its encoding, or the end of an output. */
export type Publication = readonly [output: string, value: Uint8Array | End]

/** A place in an output: the number of values before it, and the term and the time of the last one. The term reveals a write that a failover has lost. */
export type Cursor = readonly [count: number, term: number, wallMs: number]

export type SavedFeed = readonly [output: string, first: Cursor, values: readonly Value[], end: End | null]

export interface FeedBatch {
  /** The number of values that are missing before these; null if it is unknown. */
  readonly lost: number | null
  readonly values: readonly Uint8Array[]
  readonly cursor: Cursor
  readonly end: End | null
}

interface Value {
  readonly term: number
  readonly wallMs: number
  readonly bytes: Uint8Array
}

/** The latest values of each output that a replica keeps. */
const KEPT_BYTES = 8 * 1024 * 1024
/** The memory of a value beside its bytes. */
const VALUE_BYTES = 200
const BATCH_BYTES = 128 * 1024

export class Feeds {
  /** Called after each change. */
  readonly listeners: Set<() => void> = new Set()
  /** The time of the actor. */
  readonly now: () => number
  #feeds = new Map<string, Feed>()

  constructor(now: () => number) {
    this.now = now
  }

  of(output: string): Feed {
    return this.#feeds.getOrInsertComputed(output, () => new Feed([0, 0, 0]))
  }

  /** @param term that of the write; null if it was a call, whose values are only counted, because each replica makes its own */
  add(publications: readonly Publication[], term: number | null, wallMs: number): void {
    if (publications.length === 0) return
    for (const [output, value] of publications) this.of(output).add(value, term, wallMs)
    for (const listener of this.listeners) listener()
  }

  /** @param replays the option `replay` of each output */
  saved(replays: ReadonlyMap<string, number>): readonly SavedFeed[] {
    const used = [...this.#feeds].filter(([, { last, end }]) => last[0] > 0 || end !== null)
    return used.map(([output, feed]) => {
      const first = feed.start(replays.get(output) ?? 0)
      return [output, first, feed.valuesAfter(first), feed.end]
    })
  }

  restore(saved: readonly SavedFeed[] = []): void {
    this.#feeds = new Map()
    for (const [output, first, values, end] of saved) {
      const feed = new Feed(first)
      for (const { bytes, term, wallMs } of values) feed.add(bytes, term, wallMs)
      feed.end = end
      this.#feeds.set(output, feed)
    }
  }
}

class Feed {
  last: Cursor
  end: End | null = null
  /** The place before the values that are kept. */
  #first: Cursor
  /** By their numbers, from 1. */
  readonly #values = new Map<number, Value>()
  #bytes = 0

  constructor(first: Cursor) {
    this.last = first
    this.#first = first
  }

  add(value: Publication[1], term: number | null, wallMs: number): void {
    if (this.end !== null) return
    if (!(value instanceof Uint8Array)) {
      this.end = value
      return
    }
    this.last = [this.last[0] + 1, term ?? 0, wallMs]
    if (term === null) {
      this.#first = this.last
      return
    }
    // A view would keep the whole entry in memory.
    this.#values.set(this.last[0], { term, wallMs, bytes: new Uint8Array(value) })
    this.#bytes += value.length + VALUE_BYTES
    while (this.#bytes > KEPT_BYTES) this.#dropFirst()
  }

  #dropFirst(): void {
    this.#first = this.#cursorAt(this.#first[0] + 1)
    this.#bytes -= this.#values.get(this.#first[0])!.bytes.length + VALUE_BYTES
    this.#values.delete(this.#first[0])
  }

  /** The place before the values for a replay. */
  start(replay: number): Cursor {
    return this.end === null ? this.#cursorAt(Math.max(this.#first[0], this.last[0] - replay)) : this.last
  }

  /** The first batch of a subscriber. @param sinceMs when it has subscribed, which may be long before it has reached a primary */
  begin(replay: number, sinceMs: number): FeedBatch {
    let cursor = this.start(replay)
    while (cursor[0] > this.#first[0] && cursor[2] > sinceMs) cursor = this.#cursorAt(cursor[0] - 1)
    return { lost: cursor[2] > sinceMs ? null : 0, values: [], cursor, end: null }
  }

  valuesAfter([count]: Cursor): readonly Value[] {
    return Array.from({ length: this.last[0] - count }, (_, i) => this.#values.get(count + 1 + i)!)
  }

  /** @param term that of this primary, which has all values of earlier terms that were not lost */
  read(cursor: Cursor, term: number): FeedBatch {
    const [count, termOfLast] = cursor
    const [first] = this.#first
    const isAhead = count > this.last[0]
    // This primary was replaced, and has not noticed that yet.
    if (isAhead && term <= termOfLast) return { lost: 0, values: [], cursor, end: null }
    if (isAhead || (count >= first && this.#cursorAt(count)[1] !== termOfLast))
      return { lost: null, values: [], cursor: this.last, end: this.end }
    const values: Uint8Array[] = []
    let next = Math.max(count, first)
    for (let bytes = 0; next < this.last[0] && bytes < BATCH_BYTES; bytes += values.at(-1)!.length + 8)
      values.push(this.#values.get(++next)!.bytes)
    const end = next === this.last[0] ? this.end : null
    return { lost: Math.max(0, first - count), values, cursor: this.#cursorAt(next), end }
  }

  #cursorAt(count: number): Cursor {
    if (count === this.#first[0]) return this.#first
    const { term, wallMs } = this.#values.get(count)!
    return [count, term, wallMs]
  }
}
