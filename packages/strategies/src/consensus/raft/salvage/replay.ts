import { DataCodec } from '@troupe/core/internal/network'
import type { Entry } from '../core/raft-log.ts'
import type { RaftMachine } from '../raft.ts'
import { type Command, ONCE, OPEN, SessionMachine } from '../sessions.ts'
import { readState } from '../state-pieces.ts'
import type { SalvagedMember, SalvagedSnapshot, SalvagedState } from './salvaged-member.ts'

/** All that is left of the history of a group. */
export interface SalvagedHistory {
  /** Null if no snapshot is left. The entries then follow the state of a new group. */
  readonly state: SalvagedState | null
  /** The last entry that the state includes. */
  readonly index: number
  /** The later entries, in order. */
  readonly entries: readonly Entry[]
  /** The number of later entries that no member has. */
  readonly missing: number
}

/** The entry of the state that the initial members of a group begin with. */
const FIRST_INDEX = 1

/** @param members of one group. The log of the first one counts, and the others fill its gaps */
export async function historyOf(members: readonly SalvagedMember[]): Promise<SalvagedHistory> {
  const { last } = members[0]!
  const all = entriesOf(members)
  const after = (index: number): Omit<SalvagedHistory, 'state'> => {
    const entries = all.filter((entry) => entry.index > index)
    return { index, entries, missing: Math.max(0, last.index - index - entries.length) }
  }
  // The empty state of a member that has joined later is not part of the history.
  const isUsable = ({ id }: SalvagedSnapshot): boolean => id.index >= FIRST_INDEX && id.index <= last.index
  const starts = members
    .flatMap(({ snapshots }) => snapshots.filter(isUsable))
    .map((snapshot) => ({ snapshot, missing: after(snapshot.id.index).missing }))
    .sort((a, b) => a.missing - b.missing)
  let partial: SalvagedHistory | null = null
  for (const { snapshot, missing } of starts) {
    // A part of a large state has more rows than an outdated one that fits into the log.
    if (partial !== null && missing > partial.missing && !snapshot.isInFile) continue
    const state = await snapshot.read()
    if (state?.isWhole === true) return { state, ...after(snapshot.id.index) }
    if (state !== null) partial ??= { state, ...after(snapshot.id.index) }
  }
  return partial ?? { state: null, ...after(FIRST_INDEX) }
}

/** Follows the log of the first member from its end. Entries with the same index and term are the same on all members. */
function entriesOf(members: readonly SalvagedMember[]): readonly Entry[] {
  const indexes = [...new Set(members.flatMap(({ entries }) => [...entries.keys()]))].sort((a, b) => b - a)
  const found: Entry[] = []
  let wanted = members[0]!.last
  for (const index of indexes) {
    if (index > wanted.index) continue
    const fits = ({ term }: Entry): boolean =>
      wanted.term === 0 || (index === wanted.index ? term === wanted.term : term <= wanted.term)
    const entry = members.flatMap(({ entries }) => entries.get(index) ?? []).find(fits)
    if (entry === undefined) continue
    found.push(entry)
    wanted = { term: entry.previousTerm, index: index - 1 }
  }
  return found.reverse()
}

/**
 * Builds a state from a history.
 *
 * @param machine called once or twice. The last one gets the state
 * @param continues called before the first entry that follows lost data. The replay ends there unless it returns true
 */
export async function replayHistory<O, R, Q, A>(
  { state, index: start, entries }: SalvagedHistory,
  machine: () => RaftMachine<O, R, Q, A>,
  continues: () => boolean,
): Promise<void> {
  const codec = new DataCodec()
  const sessions = new SessionMachine(machine as () => RaftMachine<unknown, unknown, unknown, unknown>)
  if (state !== null) {
    const install = await readState(sessions, codec, state.pieces, async () => {})
    install()
  }
  const gap = state?.isWhole === false ? 0 : entries.findIndex(({ index }, i) => index !== start + i + 1)
  const known = new Set(gap === -1 ? [] : entries.map(({ index }) => index))
  for (const [i, { change, data, index }] of entries.entries()) {
    if (i === gap && !continues()) return
    if (change !== null || data.length === 0) continue
    const command = codec.decode(data) as Command
    const session = sessionOf(command)
    // The number of a session is the index of the entry that has opened it, which may be lost.
    if (gap !== -1 && session > start && !known.has(session)) {
      known.add(session)
      sessions.apply([OPEN], session)
    }
    sessions.apply(command, index)
  }
}

/** @returns 0 for a command without a session */
function sessionOf(command: Command): number {
  if ('part' in command) return command.session
  return !('to' in command) && command[0] === ONCE ? command[1] : 0
}
