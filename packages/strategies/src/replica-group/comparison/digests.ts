import type { Clock } from '@troupe/core'
import type { EntryId } from '../../consensus/raft/core/raft-log.ts'
import type { Outcome, SessionMachine } from '../../consensus/raft/sessions.ts'
import type { Program } from '../programs/program.ts'
import { ValueHash } from './value-hash.ts'

/** The hashes of the parts of a state after a write. */
export interface StateDigest extends EntryId {
  readonly parts: ReadonlyMap<string, number>
}

/** The term and the hash of the result of each entry from `first` on, and the states among them that were hashed. */
export interface DigestBatch {
  readonly first: number
  readonly terms: readonly number[]
  readonly results: readonly number[]
  readonly states: readonly StateDigest[]
}

/** At least this many results are kept, which is more than a group applies between two ticks of its host. */
const KEPT_RESULTS = 8_192
const KEPT_STATES = 64
/** The budget for hashing states, which is about 0.1 % of a core. */
const STATE_BYTES_PER_MS = 64
/** The least that the hash of a state costs. */
const MIN_STATE_BYTES = 256
/** A larger state would block its node for more than a few milliseconds. Only its results are compared. */
const MAX_STATE_BYTES = 1024 * 1024
/** Errors are compared without their messages, which a release may reword. */
const THROWN = 0x7468726f

/** Hashes the result of each write on one member, and its state as often as a budget allows. */
export class Digests {
  readonly #machine: SessionMachine
  readonly #program: Program
  readonly #clock: Clock
  readonly #hash = new ValueHash(Number.POSITIVE_INFINITY)
  #first = 0
  #terms: number[] = []
  #results: number[] = []
  #states: StateDigest[] = []
  /** The last write, while the state is still its result, and has not been hashed. */
  #unhashed: (EntryId & { readonly version: number; hasRested: boolean }) | null = null
  /** The state is hashed at multiples of this power of two, so that replicas with different strides still share some entries. */
  #stride = 1
  /** When the budget allows the next hash of the state; Infinity for never. */
  #dueMs = 0

  constructor(machine: SessionMachine, program: Program, clock: Clock) {
    this.#machine = machine
    this.#program = program
    this.#clock = clock
  }

  /** The last applied entry. */
  get last(): number {
    return this.#first + this.#results.length - 1
  }

  /** The hash of the result of the last entry; 0 if that is no write. */
  get lastResult(): number {
    return this.#results.at(-1)!
  }

  get lastState(): StateDigest | null {
    return this.#states.at(-1) ?? null
  }

  /** Whether the present state has other hashes. */
  differsFrom({ parts }: StateDigest): boolean {
    const own = this.#hashParts(new ValueHash(Number.POSITIVE_INFINITY)) ?? []
    return own.some(([part, hash]) => parts.get(part) !== hash)
  }

  /** @param outcome null for an entry that is no write @param stateBytes the size of the last snapshot */
  applied({ index, term }: EntryId, outcome: Outcome | null, stateBytes: number): void {
    if (index !== this.last + 1) this.#startAt(index)
    else if (this.#results.length === 2 * KEPT_RESULTS) this.#trim()
    this.#terms.push(term)
    if (outcome === null) return void this.#results.push(0)
    this.#results.push('result' in outcome ? this.#hash.of(outcome.result) : THROWN)
    if (stateBytes > MAX_STATE_BYTES) this.#dueMs = Number.POSITIVE_INFINITY
    if (this.#dueMs === Number.POSITIVE_INFINITY) return
    this.#unhashed = { index, term, version: this.#machine.version, hasRested: false }
    if (index % this.#stride !== 0) return
    if (this.#clock.now() < this.#dueMs) this.#stride *= 2
    else this.#hashState()
  }

  /** Hashes the state in a pause of the writes, when all replicas have the same one. @param applied the member's last entry */
  tick(applied: number): void {
    const write = this.#unhashed
    if (write === null) return
    if (applied !== this.last || write.version !== this.#machine.version) this.#unhashed = null
    else if (!write.hasRested) write.hasRested = true
    else if (this.#clock.now() >= this.#dueMs) {
      this.#stride = 1
      this.#hashState()
    }
  }

  /** The results after one entry, and the states after another. */
  after(result: number, state: number): DigestBatch {
    const skipped = Math.max(0, result + 1 - this.#first)
    return {
      first: this.#first + skipped,
      terms: this.#terms.slice(skipped),
      results: this.#results.slice(skipped),
      states: this.#states.filter(({ index }) => index > state),
    }
  }

  /** The first entry for which a batch has another result; null if there is none. Entries of different terms are different writes. */
  differingResult({ first, terms, results }: DigestBatch): number | null {
    const offset = first - this.#first
    const at = results.findIndex(
      (hash, i) => terms[i] === this.#terms[offset + i] && hash !== this.#results[offset + i],
    )
    return at === -1 ? null : first + at
  }

  /** A part of the state that has another hash here; null if there is none, or this member has not hashed that state. */
  differingPart({ index, term, parts }: StateDigest): string | null {
    const own = this.#states.find((one) => one.index === index && one.term === term)
    // Another release may add or remove a field.
    for (const [part, hash] of own?.parts ?? []) if ((parts.get(part) ?? hash) !== hash) return part
    return null
  }

  #hashState(): void {
    const { index, term } = this.#unhashed!
    this.#unhashed = null
    const hash = new ValueHash(MAX_STATE_BYTES)
    const parts = this.#hashParts(hash)
    if (parts === undefined || !hash.isComplete) {
      this.#dueMs = Number.POSITIVE_INFINITY
      return
    }
    if (this.#states.push({ index, term, parts: new Map(parts) }) > KEPT_STATES) this.#states.shift()
    const nowMs = this.#clock.now()
    const pauseMs = (hash.size + MIN_STATE_BYTES) / STATE_BYTES_PER_MS
    if (nowMs - this.#dueMs > 2 * pauseMs) this.#stride = Math.ceil(this.#stride / 2)
    this.#dueMs = nowMs + pauseMs
  }

  /** @returns undefined if the state cannot be hashed */
  #hashParts(hash: ValueHash): readonly (readonly [string, number])[] | undefined {
    try {
      return this.#program.partsOf(this.#machine.userMachine)?.map(([part, value]) => [part, hash.of(value)] as const)
    } catch {
      // The member logs this error when it saves a snapshot.
      return undefined
    }
  }

  /** A snapshot has replaced the entries before this one. */
  #startAt(index: number): void {
    this.#first = index
    this.#terms = []
    this.#results = []
    this.#unhashed = null
  }

  #trim(): void {
    this.#first += KEPT_RESULTS
    this.#terms = this.#terms.slice(KEPT_RESULTS)
    this.#results = this.#results.slice(KEPT_RESULTS)
  }
}
