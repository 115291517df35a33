/**
 * The code of the replicated list, as a state machine and as an actor, in two releases. Each id gets an amount. The second release adds
 * a fee, and stores tenths, so a wrong replay, `migrate` or `downgrade` changes a sum that a caller has seen.
 */
import { type ActorSystem, forClients, protocol, type Ref } from '@troupe/core'
import { type Output, observe, output } from '@troupe/core/rx'
import {
  query,
  type ReplicaGroupOptions,
  type ReplicaGroupStatus,
  type Replicated,
  replicaGroup,
  replicated,
  type VersionedMachine,
  type VersionOptions,
} from '@troupe/strategies/replication'
import type { AnyMachine } from '../../../packages/strategies/src/consensus/raft/sessions.ts'
import { actorProgram } from '../../../packages/strategies/src/replica-group/programs/actor-machine.ts'
import { machineProgram } from '../../../packages/strategies/src/replica-group/programs/state-machine.ts'
import { describeState, initialState, write } from '../../../packages/strategies/src/testing/generated-writes.ts'
import { MESSAGE_BYTES, type Terms } from './terms.ts'

/** The state that a request has seen. The first id tells a list from one that has started empty later. */
export interface Seen {
  readonly first: number | null
  readonly last: number | null
  /** The time of the last entry. */
  readonly lastMs: number
  readonly length: number
  /** The sum of all amounts. */
  readonly sum: number
  readonly version: number
  /** Only in the answer to `all`. */
  readonly entries?: readonly Entry[]
  /** The same for the generated values of an actor. */
  readonly values?: string
  /** The same for the alarms that have fired. */
  readonly rung?: readonly (readonly [id: number, lateMs: number])[]
  /** All that a generated write has read. */
  readonly answer?: string
}

export interface Entry {
  readonly id: number
  readonly amount: number
  /** The time that an actor got with the write; 0 for a state machine. */
  readonly wallMs: number
}

interface State {
  entries: Entry[]
  ballast: readonly Uint8Array[]
}

type Part = 'end' | 'all'

interface List {
  write: (id: number) => Seen
  query: (part: Part) => Seen
}

interface ActorList extends List {
  /** Makes changes, and then throws. */
  fail: (id: number) => void
  $ring: (alarm: { readonly id: number; readonly atMs: number }) => void
  /** The answer of each write. */
  written: Output<Seen>
}

/** The list as one process runs it. A planted bug replaces a part of it. */
export interface ListCode {
  readonly kind: Terms['groupCode']
  readonly isLarge: boolean
  readonly options: ReplicaGroupOptions
  readonly versions: VersionOptions<State>
  /** The fee under a version of the group. */
  readonly feeAt: (version: number) => number
  /** Called for each write that this process runs: for an actor, only on the primary. */
  readonly onApply: (entry: Entry, version: number) => void
}

export interface ListRef {
  readonly ref: Ref<List>
  /** Sends a write that throws. A state machine has none, because it could not undo its changes. */
  fail?(id: number): Promise<void>
  /** Sends a write with a request id. */
  writeOnce?(id: number): Promise<Seen>
  /** Subscribes to the answers of all writes. @param onValue gets null for a gap */
  watch?(onValue: (seen: Seen | null) => void): void
  status(): Promise<ReplicaGroupStatus>
}

export const MAX_ALARM_MS = 2_000
const FEE = 1_000
const TENTHS = 10
const BALLAST = Array.from({ length: 5 }, () => new Uint8Array(MESSAGE_BYTES / 4))

/** @param release the version of the node's program */
export function releaseOf({ groupUpdate }: Terms, release: string): Pick<ListCode, 'versions' | 'feeAt'> {
  if (groupUpdate === 'none' || release === '1') return { versions: {}, feeAt: () => 0 }
  const migrate = (saved: unknown): State => ({
    ...(saved as State),
    entries: scaled((saved as State).entries, TENTHS, 1),
  })
  const downgrade = (state: State): State => ({ ...state, entries: scaled(state.entries, 1, TENTHS) })
  return {
    versions: { version: 2, migrate, ...(groupUpdate === 'reversible' && { downgrade }) },
    feeAt: (version) => (version < 2 ? 0 : FEE),
  }
}

export function joinList(system: ActorSystem, code: ListCode): ListRef {
  if (code.kind === 'actor') {
    const ref = replicaGroup(system, listActor(code), code.options)
    return {
      ref,
      fail: (id) => ref.ask('fail', id),
      writeOnce: (id) => ref.ask('write', id, { id: `${id}` }),
      watch: (onValue) => void observe(system, ref, 'written', { onLost: () => onValue(null) }).subscribe(onValue),
      status: () => ref.ask('$status'),
    }
  }
  const ref = replicaGroup(system, 'list', () => listMachine(code), { ...code.options, ...machineVersionsOf(code) })
  return { ref, status: () => ref.ask('status') }
}

/** Makes the machine on which a backup is replayed, with the latest code. `end` reads the last one that it has made. */
export function replayerOf(
  terms: Terms,
  { clock, log }: ActorSystem,
): { readonly machine: () => AnyMachine; readonly end: () => Seen } {
  const code: ListCode = {
    ...releaseOf(terms, '2'),
    kind: terms.groupCode,
    isLarge: terms.isLarge,
    options: {},
    onApply() {},
  }
  const program =
    code.kind === 'actor'
      ? actorProgram(listActor(code), 'list', clock, log)
      : machineProgram(() => listMachine(code), 'list', machineVersionsOf(code))
  let last: AnyMachine
  return {
    machine() {
      last = program.machine()
      return last
    },
    end: () => last.query(program.facade.wrap('query', 'end')) as Seen,
  }
}

function listActor(code: ListCode): Replicated<ActorList> {
  return replicated(protocol<ActorList>('list'), (ctx) => {
    const state = ctx.state(
      { ...emptyState(code), values: initialState(), rung: [] as [number, number][] },
      code.versions as object,
    )
    const written = output(ctx, 'written')
    return {
      written: written.handler,
      write(id) {
        const wallMs = ctx.clock.wall()
        const answer = describeState(write(state.values, Math.abs(id), wallMs))
        const seen = { ...append(code, state, { id, amount: ctx.random.below(100), wallMs }, ctx.version), answer }
        const atMs = wallMs + ((id * id) % MAX_ALARM_MS)
        if (hasAlarm(id)) ctx.alarm('$ring', { at: atMs, id: `${id}` }, { id, atMs })
        written.next(seen)
        return seen
      },
      $ring: ({ id, atMs }) => void state.rung.push([id, ctx.clock.wall() - atMs]),
      fail(id) {
        write(state.values, id)
        ctx.alarm('$ring', { afterMs: 0 }, { id, atMs: 0 })
        written.next(seenIn(state, 'end', ctx.version))
        // Such an error is not logged.
        throw forClients(new Error('failed on purpose'))
      },
      query: query((part) => ({
        ...seenIn(state, part, ctx.version),
        ...(part === 'all' && { values: describeState(state.values), rung: state.rung }),
      })),
    }
  })
}

export function hasAlarm(id: number): boolean {
  return id % 2 === 1
}

/** The answers and the generated values of a plain object that has had these writes. */
export function plainRunOf(entries: readonly Entry[]): {
  readonly answers: readonly string[]
  readonly values: string
} {
  const values = initialState()
  const answers = entries.map(({ id, wallMs }) => describeState(write(values, Math.abs(id), wallMs)))
  return { answers, values: describeState(values) }
}

function listMachine(code: ListCode): VersionedMachine<number, Seen, Part, Seen> {
  let state = emptyState(code)
  return {
    apply: (id, version) => append(code, state, { id, amount: id % 100, wallMs: 0 }, version),
    query: (part, version) => seenIn(state, part, version),
    snapshot: () => ({ ...state, entries: [...state.entries] }),
    restore(snapshot) {
      state = snapshot as State
    },
  }
}

function emptyState({ isLarge }: ListCode): State {
  return { entries: [], ballast: isLarge ? BALLAST : [] }
}

function machineVersionsOf({ versions }: ListCode): VersionOptions<unknown> & { readonly version: number } {
  return { version: 1, ...(versions as VersionOptions<unknown>) }
}

function append(code: ListCode, state: State, entry: Entry, version: number): Seen {
  state.entries.push({ ...entry, amount: (entry.amount + code.feeAt(version)) * unitOf(version) })
  code.onApply(entry, version)
  return seenIn(state, 'end', version)
}

function seenIn(state: State, part: Part, version: number): Seen {
  const entries = scaled(state.entries, 1, unitOf(version))
  const ends = { first: entries[0]?.id ?? null, last: entries.at(-1)?.id ?? null, lastMs: entries.at(-1)?.wallMs ?? 0 }
  return { ...ends, length: entries.length, sum: sumOf(entries), version, ...(part === 'all' && { entries }) }
}

export function sumOf(entries: readonly Entry[]): number {
  return entries.reduce((sum, { amount }) => sum + amount, 0)
}

function unitOf(version: number): number {
  return version < 2 ? 1 : TENTHS
}

function scaled(entries: readonly Entry[], times: number, over: number): Entry[] {
  return entries.map((entry) => ({ ...entry, amount: (entry.amount * times) / over }))
}
