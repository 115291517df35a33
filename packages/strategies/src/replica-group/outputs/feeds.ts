/*
 * The values that a replicated actor has published, as one replica has applied them.
 *
 * All replicas number the values of an output alike, so a subscriber continues at the next primary. Only the numbers are in a snapshot.
 */
import type { Failure } from '../../consensus/raft/failure.ts'

export type End = 'complete' | Failure

/** A value in its encoding, or the end of an output. */
export type Publication = readonly [output: string, value: Uint8Array | End]

/** A place in an output: the number of values before it, and the term of the last one. The term reveals a write that a failover has lost. */
export type Cursor = readonly [count: number, term: number]

export type SavedFeed = readonly [output: string, cursor: Cursor, end: End | null]

export interface FeedBatch {
  /** The number of values that are missing before these; null if it is unknown. */
  readonly lost: number | null
  readonly values: readonly Uint8Array[]
  readonly cursor: Cursor
  readonly end: End | null
}

interface Value {
  readonly term: number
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
  #feeds = new Map<string, Feed>()

  of(output: string): Feed {
    return this.#feeds.getOrInsertComputed(output, () => new Feed([0, 0], null))
  }

  /** @param term that of the write; null if it was a call, whose values are only counted, because each replica makes its own */
  add(publications: readonly Publication[], term: number | null): void {
    if (publications.length === 0) return
    for (const [output, value] of publications) this.of(output).add(value, term)
    for (const listener of this.listeners) listener()
  }

  get saved(): readonly SavedFeed[] {
    const all = [...this.#feeds].map(([output, { last, end }]): SavedFeed => [output, last, end])
    return all.filter(([, [count], end]) => count > 0 || end !== null)
  }

  restore(saved: readonly SavedFeed[] = []): void {
    this.#feeds = new Map(saved.map(([output, cursor, end]) => [output, new Feed(cursor, end)]))
  }
}

class Feed {
  last: Cursor
  end: End | null
  /** The place before the values that are kept. */
  #first: Cursor
  /** By their numbers, from 1. */
  readonly #values = new Map<number, Value>()
  #bytes = 0

  constructor(last: Cursor, end: End | null) {
    this.last = last
    this.#first = last
    this.end = end
  }

  add(value: Publication[1], term: number | null): void {
    if (this.end !== null) return
    if (!(value instanceof Uint8Array)) {
      this.end = value
      return
    }
    this.last = [this.last[0] + 1, term ?? 0]
    if (term === null) {
      this.#first = this.last
      return
    }
    // A view would keep the whole entry in memory.
    this.#values.set(this.last[0], { term, bytes: new Uint8Array(value) })
    this.#bytes += value.length + VALUE_BYTES
    while (this.#bytes > KEPT_BYTES) this.#dropFirst()
  }

  #dropFirst(): void {
    this.#first = this.#cursorAt(this.#first[0] + 1)
    this.#bytes -= this.#values.get(this.#first[0])!.bytes.length + VALUE_BYTES
    this.#values.delete(this.#first[0])
  }

  /** The place of a new subscriber. */
  start(replay: number): Cursor {
    return this.end === null ? this.#cursorAt(Math.max(this.#first[0], this.last[0] - replay)) : this.last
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
    return count === this.#first[0] ? this.#first : [count, this.#values.get(count)!.term]
  }
}
