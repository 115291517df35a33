import type { EntityRows } from '@troupe/data'
import { codec, encodeData, MAX_VALUE_BYTES } from '../codec.ts'
import { type RunError, runError, WorkflowError } from './errors.ts'

const MAX_ENTRIES = 10_000
/** A run holds all its values in memory while it is active. */
const MAX_HISTORY_BYTES = 64 * 1024 * 1024
const MAX_SIGNALS = 1_000
const PAGE_ROWS = 500

/** One item in the timeline of a run. */
export interface HistoryEntry {
  readonly kind: 'input' | 'step' | 'sleep' | 'wait' | 'child' | 'signal' | 'undo'
  readonly name: string
  /** The signal of a wait, its signals joined by " or ", or the workflow of a child. */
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
  /** Present if a `retry` has replaced the entry. It then keeps a `value` of at most 4 KiB. */
  readonly isRetried?: true
}

/** An entry with the fields that only the run needs. */
export type Entry = { -readonly [K in Exclude<keyof HistoryEntry, 'value' | 'isRetried'>]: HistoryEntry[K] } & {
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
  /** Whether the code has marked the call as added. After a rollback, the code need not make it either. */
  isAdded: boolean
  /** The option `formerly` of the call. After a rollback, the code makes the call under that name. */
  formerName: string | null
  /** The number of the signal that a wait took. */
  signal: number | null
  /**
   * - `parked`: a step has no job of its own. It shares one, the code has not called it, or its `error` blocks the run.
   * - `stopping`: the code does not get the result.
   */
  phase: 'parked' | 'stopping' | null
  /** The end of a sleep or wait that has no alarm of its own, by the cluster's clock. */
  dueMs: number | null
  /** The signals of an open wait that was given a list of them. */
  choices: readonly string[] | null
}

export type EntryRows = EntityRows<EntryRow, number>

/** The effect of the latest retry on the history. It is part of the run's state, because one turn cannot change all rows. */
export interface Rewind {
  /** The highest number of an entry at that time. The entries up to this number are no longer `stopping`. */
  readonly lastNumber: number
  /** The numbers of the rows that are no longer part of the history, until they are moved out of it. */
  readonly obsolete: number[]
  /** The highest `order` at that time. This field and the next two are absent if a node of preview 3 made the retry. */
  readonly lastOrder?: number
  /** The kept calls that followed a repeated one. The code need not reach them, because the new result may lead elsewhere. */
  readonly optional?: readonly number[]
  /** The calls that `retry({ from })` has named, with the round that gives each a new id. */
  readonly renewed?: readonly (readonly [name: string, round: number])[]
}

/** The stored form of an entry. The names of its fields would double the size of a row. */
export type EntryRow = readonly [
  number: Entry['number'],
  kind: Entry['kind'],
  name: Entry['name'],
  target: Entry['target'],
  id: Entry['id'],
  status: Entry['status'],
  startedMs: Entry['startedMs'],
  endedMs: Entry['endedMs'],
  failures: Entry['failures'],
  error: Entry['error'],
  value: Entry['value'],
  order: Entry['order'],
  after: Entry['after'],
  hasUndo: Entry['hasUndo'],
  isLate: Entry['isLate'],
  signal: Entry['signal'],
  phase: Entry['phase'],
  unused?: null,
  dueMs?: Entry['dueMs'],
  choices?: Entry['choices'],
  isAdded?: Entry['isAdded'],
  formerName?: Entry['formerName'],
]

export function entryOf(row: EntryRow): Entry {
  const [number, kind, name, target, id, status, startedMs, endedMs, failures, error, value, ...rest] = row
  const [order, after, hasUndo, isLate, signal, phase, _unused, ...optional] = rest
  const [dueMs = null, choices = null, isAdded = false, formerName = null] = optional
  return {
    number,
    kind,
    name,
    target,
    id,
    status,
    startedMs,
    endedMs,
    failures,
    error,
    value,
    order,
    after,
    hasUndo,
    isLate,
    isAdded,
    formerName,
    signal,
    phase,
    dueMs,
    choices,
  }
}

export function rowOf(entry: Entry): EntryRow {
  const { number, kind, name, target, id, status, startedMs, endedMs, failures, error, value } = entry
  const { order, after, hasUndo, isLate, signal, phase, dueMs, choices, isAdded, formerName } = entry
  const row = [
    number,
    kind,
    name,
    target,
    id,
    status,
    startedMs,
    endedMs,
    failures,
    error,
    value,
    order,
    after,
    hasUndo,
    isLate,
    signal,
    phase,
  ] as const
  if (formerName !== null) return [...row, null, dueMs, choices, isAdded, formerName]
  if (isAdded) return [...row, null, dueMs, choices, isAdded]
  if (choices !== null) return [...row, null, dueMs, choices]
  return dueMs === null ? row : [...row, null, dueMs]
}

/** Whether an entry or a call is a wait for a signal. */
export function awaits(
  { kind, target, choices }: Pick<Entry, 'kind' | 'target'> & { readonly choices?: Entry['choices'] | undefined },
  signal: string,
): boolean {
  return kind === 'wait' && (choices?.includes(signal) ?? target === signal)
}

/** @throws {NotSerializableError | WorkflowError} */
export function encode(what: string, value: unknown): Uint8Array {
  return encodeData(what, value, MAX_VALUE_BYTES, tooLarge).slice()
}

function tooLarge(excess: string): Error {
  return limit(`${excess}; at most 15 MiB is allowed, so store it elsewhere and pass its key`)
}

/** Decodes a copy, because decoded byte strings are views into the input. */
export function decode(bytes: Uint8Array | null): unknown {
  return bytes === null ? undefined : codec.decode(new Uint8Array(bytes))
}

export function limit(message: string): WorkflowError {
  return new WorkflowError(runError('limit', message))
}

/** The entries of one run in memory. Every change also goes into the rows, and so into the current turn. */
export class History {
  /** All entries by number, in the order of their start. The input has number 1. */
  readonly entries: Map<number, Entry> = new Map()
  /** The entries of the code's calls, by name. */
  readonly calls: Map<string, Entry> = new Map()
  /** The entries of renamed calls, by their former name. */
  readonly renamed: Map<string, Entry> = new Map()
  readonly open: Set<Entry> = new Set()
  /** The undos that have started, by the name of their step. */
  readonly undos: Map<string, Entry> = new Map()
  /** The signals that no wait has taken, oldest first. */
  readonly signals: Set<Entry> = new Set()
  /** The open entries with a `dueMs`. */
  readonly timers: Set<Entry> = new Set()
  /** False if a recovery from damaged files has lost the input, or a signal that a wait has taken. */
  canReplay = true
  readonly #signalsByKey = new Map<string, Entry>()
  readonly #optional: ReadonlySet<number>
  readonly #rows: EntryRows
  #lastNumber = 0
  #lastOrder = 0
  #bytes = 0

  private constructor(rows: EntryRows, rewind: Rewind | null) {
    this.#rows = rows
    this.#optional = new Set(rewind?.optional)
    this.#lastOrder = rewind?.lastOrder ?? 0
  }

  static async load(rows: EntryRows, rewind: Rewind | null): Promise<History> {
    const history = new History(rows, rewind)
    const obsolete = new Set(rewind?.obsolete)
    const rewound = rewind?.lastNumber ?? 0
    for (let start: number | null = 1; start !== null;) {
      const page = await rows.list({ start, limit: PAGE_ROWS })
      for (const { key, value } of page) {
        if (obsolete.has(key)) continue
        const entry = entryOf(value)
        if (key <= rewound && entry.phase === 'stopping' && entry.status !== 'running') entry.phase = null
        history.#index(entry)
      }
      start = page.length < PAGE_ROWS ? null : page.at(-1)!.key + 1
    }
    history.#lastNumber = Math.max(history.#lastNumber, rewound)
    // A run that is about to start has no entries.
    history.canReplay = history.entries.size === 0 || history.entries.has(1)
    for (const { signal } of history.calls.values()) {
      if (signal === null) continue
      const taken = history.entries.get(signal)
      if (taken === undefined) history.canReplay = false
      else history.signals.delete(taken)
    }
    return history
  }

  #index(entry: Entry): void {
    this.entries.set(entry.number, entry)
    if (entry.kind === 'undo') this.undos.set(entry.name, entry)
    else if (entry.kind === 'signal') this.signals.add(entry)
    else if (entry.kind !== 'input') this.calls.set(entry.name, entry)
    if (entry.formerName !== null && !this.renamed.has(entry.formerName)) this.renamed.set(entry.formerName, entry)
    if (entry.kind === 'signal' && entry.id !== null) this.#signalsByKey.set(signalKey(entry.name, entry.id), entry)
    if (entry.status === 'running') this.open.add(entry)
    if (entry.status === 'running' && entry.dueMs !== null) this.timers.add(entry)
    this.#lastNumber = entry.number
    this.#lastOrder = Math.max(this.#lastOrder, entry.order)
    this.#bytes += entry.value?.length ?? 0
  }

  get lastNumber(): number {
    return this.#lastNumber
  }

  get lastOrder(): number {
    return this.#lastOrder
  }

  /** Whether the code need not make the call of an entry: a rollback may have removed it, or a retry may have led past it. */
  isOptional({ isLate, isAdded, number }: Entry): boolean {
    return isLate || isAdded || this.#optional.has(number)
  }

  /** Whether the code has made a call after a result that the history lacks. */
  lacksResultBefore({ after }: Entry): boolean {
    return after > 0 && ![...this.entries.values()].some(({ order }) => order === after)
  }

  /** Whether an entry has an undo that has not completed. */
  needsUndo({ hasUndo, name }: Entry): boolean {
    return hasUndo && this.undos.get(name)?.status !== 'completed'
  }

  openChild(id: string): Entry | undefined {
    return [...this.open].find((one) => one.kind === 'child' && one.id === id)
  }

  signalWith(key: string): Entry | undefined {
    return this.#signalsByKey.get(key)
  }

  /** @returns null if another call or signal fits */
  refusalOfEntry(kind: Entry['kind']): WorkflowError | null {
    if (kind === 'signal' && this.signals.size >= MAX_SIGNALS)
      return limit(`it has ${MAX_SIGNALS} signals that no wait has taken; send this one later`)
    if (this.entries.size <= MAX_ENTRIES) return null
    return limit(`a run has at most ${MAX_ENTRIES} steps and signals; use ctx.continueAsNew or child workflows`)
  }

  /** @returns null if the value fits */
  refusalOf(value: Uint8Array): WorkflowError | null {
    if (this.#bytes + value.length <= MAX_HISTORY_BYTES) return null
    return limit('the results and signals of a run have at most 64 MiB; store them elsewhere and pass their keys')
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
      isAdded: false,
      formerName: null,
      signal: null,
      phase: null,
      dueMs: null,
      choices: null,
    }
    this.#index(Object.assign(entry, fields))
    this.#save(entry)
    return entry
  }

  update(entry: Entry, changes: Partial<Entry>): void {
    this.#save(Object.assign(entry, changes))
  }

  #save(entry: Entry): void {
    this.#rows.put(entry.number, rowOf(entry))
  }

  end(entry: Entry, status: Entry['status'], endedMs: number, changes?: Partial<Entry>): void {
    this.open.delete(entry)
    this.timers.delete(entry)
    this.#bytes += changes?.value?.length ?? 0
    this.update(Object.assign(entry, changes), { status, endedMs, order: ++this.#lastOrder })
  }

  /** Gives an open sleep or wait the time of its end. */
  setTimer(entry: Entry, dueMs: number): void {
    this.timers.add(entry)
    this.update(entry, { dueMs })
  }

  /** Takes the signal back from a wait, and opens that wait again. */
  takeBack(wait: Entry): void {
    const untaken = [...this.signals, this.entries.get(wait.signal!)!].sort((a, b) => a.number - b.number)
    this.signals.clear()
    for (const signal of untaken) this.signals.add(signal)
    wait.signal = wait.dueMs = null
    this.reopen(wait)
  }

  /** Lets a failed step run again. */
  reopen(entry: Entry): void {
    this.open.add(entry)
    this.update(entry, { status: 'running', endedMs: null, failures: 0, order: 0 })
  }

  /** Replaces the input, and deletes all other entries. Load the history again afterwards. @param kept by default the signals that no wait has taken */
  restart(input: Uint8Array, nowMs: number, kept: ReadonlySet<Entry> = this.signals): void {
    for (const entry of this.entries.values())
      if (entry.kind === 'input') this.update(entry, { value: input, startedMs: nowMs, endedMs: nowMs })
      else if (!kept.has(entry)) this.#rows.delete(entry.number)
  }

  /** Deletes a call that has ended without taking a signal. */
  delete({ number, name, formerName }: Entry): void {
    if (formerName !== null && this.renamed.get(formerName)?.number === number) this.renamed.delete(formerName)
    this.entries.delete(number)
    this.calls.delete(name)
    this.#rows.delete(number)
  }

  /** The value that the code gets for an entry that has not failed. @param isList whether the code waits for a list of signals */
  resultOf(entry: Entry, isList = false): unknown {
    if (entry.kind !== 'wait') return decode(entry.value)
    if (entry.signal === null) return null
    const { name, value } = this.entries.get(entry.signal)!
    const payload = decode(value)
    if (isList) return { signal: name, payload }
    return payload === undefined ? true : payload
  }
}

export function signalKey(name: string, id: string | null): string {
  return JSON.stringify([name, id])
}
