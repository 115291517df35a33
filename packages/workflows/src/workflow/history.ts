import type { EntityRows } from '@troupe/data'
import { codec, encodeData, MAX_VALUE_BYTES } from '../codec.ts'
import { type RunError, runError, WorkflowError } from './errors.ts'

const MAX_ENTRIES = 10_000
/** A run holds all its values in memory while it is active. */
const MAX_HISTORY_BYTES = 64 * 1024 * 1024
/** A node of 9d0ad4c3 cannot continue a run beyond these sizes. */
const OLD_VALUE_BYTES = 512 * 1024
const OLD_HISTORY_BYTES = 8 * 1024 * 1024
const UNTIL_UPDATED = 'until all nodes run this version of Troupe, so finish the update and try again'
/** The values in one page of a timeline, unless it has one entry. A history of 9d0ad4c3 fits in one page. */
const TIMELINE_BYTES = OLD_HISTORY_BYTES
const MAX_SIGNALS = 1_000
const PAGE_ROWS = 500

/** One item in the timeline of a run. */
export interface HistoryEntry {
  readonly kind: 'input' | 'step' | 'sleep' | 'wait' | 'child' | 'signal' | 'undo'
  readonly name: string
  /** The signal of a wait, or the workflow of a child. */
  readonly target: string | null
  /** The `id` of a step or a signal, or the id of a child's run. */
  readonly id: string | null
  readonly status: 'running' | 'completed' | 'failed' | 'timed-out' | 'cancelled'
  readonly startedMs: number
  readonly endedMs: number | null
  /** The number of failed attempts; `error` is that of the last one. */
  readonly failures: number
  readonly error: RunError | null
  /** The result, the input, or the payload of a signal. */
  readonly value: unknown
}

/** A page of a run's entries. The last one is an array, which is all that a node of 9d0ad4c3 sends or expects. */
export type Timeline = HistoryEntry[] | { readonly entries: HistoryEntry[]; readonly next: number }

/** An entry with the fields that only the run needs. */
export type Entry = { -readonly [K in Exclude<keyof HistoryEntry, 'value'>]: HistoryEntry[K] } & {
  /** The key of its row. */
  number: number
  value: Uint8Array | null
  /** Numbers the entries in the order of their end. 0 while the entry is open. */
  order: number
  /** The highest `order` that the code had seen when it made the call. */
  after: number
  hasUndo: boolean
  /** Whether newer code added the call in front of saved calls. After a rollback, the code need not make this call. */
  isLate: boolean
  /** The number of the signal that a wait took. */
  signal: number | null
  /** `parked`: a step has no job, because the code has not called it. `stopping`: the code does not get the result. */
  phase: 'parked' | 'stopping' | null
}

/** The effect of the latest retry on the history. It is part of the run's state, because one turn cannot change all rows. */
export interface Rewind {
  /** The highest number of an entry at that time. The entries up to this number are no longer `stopping`. */
  readonly lastNumber: number
  /** The numbers of the rows that are no longer part of the history, until they are deleted. */
  readonly obsolete: number[]
}

/** A row is an array of these fields, because their names would double its size. Add new fields only at the end, after an unused one that older rows have. */
const FIELDS = [
  'number',
  'kind',
  'name',
  'target',
  'id',
  'status',
  'startedMs',
  'endedMs',
  'failures',
  'error',
  'value',
  'order',
  'after',
  'hasUndo',
  'isLate',
  'signal',
  'phase',
] satisfies (keyof Entry)[]

/** @throws {NotSerializableError | WorkflowError} */
export function encode(what: string, value: unknown): Uint8Array {
  const bytes = encodeData(what, value)
  if (bytes.length <= MAX_VALUE_BYTES) return new Uint8Array(bytes)
  throw limit(`${what} has ${bytes.length} bytes; at most 15 MiB is allowed, so store it elsewhere and pass its key`)
}

/** Decodes a copy, because decoded byte strings are views into the input. */
export function decode(bytes: Uint8Array | null): unknown {
  return bytes === null ? undefined : codec.decode(new Uint8Array(bytes))
}

function limit(message: string): WorkflowError {
  return new WorkflowError(runError('limit', message))
}

/** The entries of one run in memory. Every change also goes into the rows, and so into the current turn. */
export class History {
  /** All entries by number, in the order of their start. The input has number 1. */
  readonly entries: Map<number, Entry> = new Map()
  /** The entries of the code's calls, by name. */
  readonly calls: Map<string, Entry> = new Map()
  readonly open: Set<Entry> = new Set()
  /** The undos that have started, by the name of their step. */
  readonly undos: Map<string, Entry> = new Map()
  /** The signals that no wait has taken, oldest first. */
  readonly signals: Set<Entry> = new Set()
  readonly #signalKeys = new Set<string>()
  readonly #rows: EntityRows<readonly unknown[], number>
  readonly #allowsLargeValues: () => boolean
  #lastNumber = 0
  #lastOrder = 0
  #bytes = 0

  private constructor(rows: EntityRows<readonly unknown[], number>, allowsLargeValues: () => boolean) {
    this.#rows = rows
    this.#allowsLargeValues = allowsLargeValues
  }

  static async load(
    rows: EntityRows<readonly unknown[], number>,
    rewind: Rewind | null,
    allowsLargeValues: () => boolean,
  ): Promise<History> {
    const history = new History(rows, allowsLargeValues)
    const obsolete = new Set(rewind?.obsolete)
    const rewound = rewind?.lastNumber ?? 0
    for (let start: number | null = 1; start !== null; ) {
      const page = await rows.list({ start, limit: PAGE_ROWS })
      for (const { key, value } of page) {
        if (obsolete.has(key)) continue
        const entry = Object.fromEntries(FIELDS.map((field, i) => [field, value[i]])) as Entry
        if (key <= rewound) entry.phase = null
        history.#index(entry)
      }
      start = page.length < PAGE_ROWS ? null : page.at(-1)!.key + 1
    }
    history.#lastNumber = Math.max(history.#lastNumber, rewound)
    for (const { signal } of history.calls.values())
      if (signal !== null) history.signals.delete(history.entries.get(signal)!)
    return history
  }

  #index(entry: Entry): void {
    this.entries.set(entry.number, entry)
    if (entry.kind === 'undo') this.undos.set(entry.name, entry)
    else if (entry.kind === 'signal') this.signals.add(entry)
    else if (entry.kind !== 'input') this.calls.set(entry.name, entry)
    if (entry.kind === 'signal' && entry.id !== null) this.#signalKeys.add(JSON.stringify([entry.name, entry.id]))
    if (entry.status === 'running') this.open.add(entry)
    this.#lastNumber = entry.number
    this.#lastOrder = Math.max(this.#lastOrder, entry.order)
    this.#bytes += entry.value?.length ?? 0
  }

  hasSignal(name: string, id: string | null): boolean {
    return this.#signalKeys.has(JSON.stringify([name, id]))
  }

  /** @returns null if another call or signal fits */
  refusalOfEntry(kind: Entry['kind']): WorkflowError | null {
    if (kind === 'signal' && this.signals.size >= MAX_SIGNALS)
      return limit(`it has ${MAX_SIGNALS} signals that no wait has taken; send this one later`)
    if (this.entries.size <= MAX_ENTRIES) return null
    return limit(`a run has at most ${MAX_ENTRIES} steps and signals; split the work into child workflows`)
  }

  /** @returns null if the value fits */
  refusalOf(value: Uint8Array): WorkflowError | null {
    const bytes = this.#bytes + value.length
    if (bytes > MAX_HISTORY_BYTES)
      return limit('the results and signals of a run have at most 64 MiB; store them elsewhere and pass their keys')
    if ((value.length <= OLD_VALUE_BYTES && bytes <= OLD_HISTORY_BYTES) || this.#allowsLargeValues()) return null
    return limit(`a value has at most 512 KiB, and all values of a run have at most 8 MiB, ${UNTIL_UPDATED}`)
  }

  /** Encodes a value that the run passes on: its result, or the input of a child. @throws {NotSerializableError | WorkflowError} */
  encodeOutput(what: string, value: unknown): Uint8Array {
    const bytes = encode(what, value)
    if (bytes.length <= OLD_VALUE_BYTES || this.#allowsLargeValues()) return bytes
    throw limit(`${what} has ${bytes.length} bytes; at most 512 KiB is allowed ${UNTIL_UPDATED}`)
  }

  add(kind: Entry['kind'], name: string, startedMs: number, fields?: Partial<Entry>): Entry {
    const entry: Entry = {
      number: this.#lastNumber + 1,
      kind,
      name,
      target: null,
      id: null,
      status: 'running',
      startedMs,
      endedMs: null,
      failures: 0,
      error: null,
      value: null,
      order: 0,
      after: 0,
      hasUndo: false,
      isLate: false,
      signal: null,
      phase: null,
    }
    this.#index(Object.assign(entry, fields))
    this.#save(entry)
    return entry
  }

  update(entry: Entry, changes: Partial<Entry>): void {
    this.#save(Object.assign(entry, changes))
  }

  #save(entry: Entry): void {
    this.#rows.put(
      entry.number,
      FIELDS.map((field) => entry[field]),
    )
  }

  end(entry: Entry, status: Entry['status'], endedMs: number, changes?: Partial<Entry>): void {
    this.open.delete(entry)
    this.#bytes += changes?.value?.length ?? 0
    this.update(Object.assign(entry, changes), { status, endedMs, order: ++this.#lastOrder })
  }

  /** Deletes a call that has ended without taking a signal. */
  delete({ number, name }: Entry): void {
    this.entries.delete(number)
    this.calls.delete(name)
    this.#rows.delete(number)
  }

  valueIn(entry: Entry): unknown {
    return decode((entry.signal === null ? entry : this.entries.get(entry.signal)!).value)
  }

  /**
   * Selects the entries that a retry discards: the undos, the calls that were undone or interrupted, the failures and timeouts after
   * which the code made no call, and all calls that may depend on one of these. Load the history again with the result.
   *
   * @param error the error that ended the run
   */
  rewind(error: RunError, previous: Rewind | null): Rewind {
    const calls = [...this.calls.values()]
    const continued = new Set(calls.map(({ after }) => after))
    const seen = calls.filter(({ phase }) => phase !== 'stopping').map(({ order }) => order)
    // If the code threw after a sleep while other calls were open, that sleep was a timeout in a race.
    const raced = error.reason === 'failed' && error.step === null && seen.length < calls.length ? Math.max(...seen) : 0
    const isRepeated = ({ kind, name, status, order }: Entry): boolean =>
      this.undos.has(name) ||
      status === 'cancelled' ||
      (kind === 'sleep' && order === raced) ||
      (status !== 'completed' && (name === error.step || !continued.has(order)))
    const first = Math.min(...calls.filter(isRepeated).map(({ order }) => order))
    const discarded = [...calls.filter((entry) => isRepeated(entry) || entry.after >= first), ...this.undos.values()]
    const numbers = discarded.flatMap(({ number, signal }) => (signal === null ? [number] : [number, signal]))
    return { lastNumber: this.#lastNumber, obsolete: numbers.concat(previous?.obsolete ?? []) }
  }

  /** The entries from a number on, as far as they fit in a reply. */
  timeline(start = 0): Timeline {
    const entries: HistoryEntry[] = []
    let bytes = 0
    for (const { number, order, after, hasUndo, isLate, signal, phase, value, ...shown } of this.entries.values()) {
      if (number < start) continue
      bytes += value?.length ?? 0
      if (bytes > TIMELINE_BYTES && entries.length > 0) return { entries, next: number }
      entries.push({ ...shown, value: decode(value) })
    }
    return entries
  }
}
