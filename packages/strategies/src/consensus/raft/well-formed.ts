import type { ConfigurationChange } from './core/configuration.ts'
import type { RaftMessage } from './core/message.ts'
import type { EntryRange, Introduction, RecentRead, SessionRead, SessionWrite, SnapshotPiece } from './group.ts'
import type { VersionChange } from './state-version.ts'
import type { Part } from './uploads.ts'
import type { GroupView } from './views.ts'

/** Checks a received value. A handler that throws would stop its member. */
type Check = (value: unknown) => boolean

const isText: Check = (value) => typeof value === 'string' && value !== ''
const isCount: Check = (value) => Number.isSafeInteger(value) && Number(value) >= 0
const isFlag: Check = (value) => typeof value === 'boolean'
const isFlagIfAny: Check = (value) => value === undefined || isFlag(value)
const isCountIfAny: Check = (value) => value === undefined || isCount(value)
const isBytes: Check = (value) => value instanceof Uint8Array

function shaped(checks: Readonly<Record<string, Check>>): Check {
  const fields = Object.entries(checks).map(([name, check]) => ({ name, check }))
  return (value) => {
    if (typeof value !== 'object' || value === null) return false
    for (const { name, check } of fields) if (!check((value as Readonly<Record<string, unknown>>)[name])) return false
    return true
  }
}

function listOf(check: Check): Check {
  return (value) => Array.isArray(value) && value.every(check)
}

function oneOf(...values: readonly unknown[]): Check {
  return (value) => values.includes(value)
}

function orNull(check: Check): Check {
  return (value) => value === null || check(value)
}

const isEntryId = shaped({ term: isCount, index: isCount })
const isStep = shaped({ id: isText, to: oneOf('voter', 'learner', 'removed') })
const isAnyChange = shaped({ steps: listOf(isStep), transition: oneOf('auto', 'joint', 'manual') })
const isEntry = shaped({ term: isCount, index: isCount, data: isBytes, change: orNull(isAnyChange) })
const names = listOf(isText)
const isConfiguration = shaped({
  voters: names,
  outgoing: names,
  learners: names,
  nextLearners: names,
  leavesItself: isFlag,
})
const isTermStart: Check = (value) =>
  Array.isArray(value) && value.slice(0, 3).every(isCount) && listOf(Number.isInteger)(value[3])
const isTermStartsIfAny: Check = (value) => value === undefined || listOf(isTermStart)(value)
const isSnapshot = shaped({
  term: isCount,
  index: isCount,
  configuration: isConfiguration,
  termStarts: isTermStartsIfAny,
})
const isLetter = shaped({ from: isText, to: isText, term: isCount, stored: isCountIfAny })

/** By kind. `install` is missing, because it arrives with its state in pieces. */
const CONTENTS: ReadonlyMap<unknown, Check> = new Map(
  Object.entries({
    append: shaped({ previous: isEntryId, entries: listOf(isEntry), commit: isCount, termStarts: isTermStartsIfAny }),
    'append-reply': shaped({ index: isCount, hint: orNull(isEntryId) }),
    heartbeat: shaped({ commit: isCount, round: isCount, mayRest: isFlagIfAny }),
    'heartbeat-reply': shaped({ round: isCount, rests: isFlagIfAny, doubts: isFlagIfAny }),
    vote: shaped({ isPre: isFlag, last: isEntryId, isTransfer: isFlag }),
    'vote-reply': shaped({
      isPre: isFlag,
      last: isEntryId,
      committed: isEntryId,
      isGranted: isFlag,
      doubtedTerm: isCountIfAny,
    }),
    'timeout-now': () => true,
  } satisfies Record<Exclude<RaftMessage['kind'], 'install'>, Check>),
)

/** Whether a value is a message to the member `id`. */
export function isMessageTo(id: string, value: RaftMessage): boolean {
  return isLetter(value) && value.to === id && value.from !== id && (CONTENTS.get(value.kind)?.(value) ?? false)
}

export const isPiece: (value: SnapshotPiece) => boolean = shaped({
  from: isText,
  term: isCount,
  snapshot: isSnapshot,
  termStarts: isTermStartsIfAny,
  place: isCount,
  bytes: isBytes,
  isLast: isFlag,
})

export const isSessionWrite: (value: SessionWrite<unknown>) => boolean = shaped({
  session: isCount,
  sequence: isCount,
  answered: isCount,
  after: isCountIfAny,
})

export const isSessionRead: (value: SessionRead<unknown>) => boolean = shaped({ session: isCount, after: isCount })

const isWriteIfAny: Check = (value) =>
  value === null || (Array.isArray(value) && value.length === 2 && value.every(isCount))

export const isRecentRead: (value: RecentRead<unknown>) => boolean = shaped({
  index: isCount,
  written: isWriteIfAny,
  after: isWriteIfAny,
})

export const isVersionChange: (value: VersionChange) => boolean = shaped({ from: isCount, to: isCount })

export const isPartWrite: (value: SessionWrite<Part>) => boolean = shaped({
  session: isCount,
  sequence: isCount,
  answered: isCount,
  operation: shaped({ upload: isCount, index: isCount, bytes: isBytes, isLast: isFlag }),
})

export const isRange: (value: EntryRange) => boolean = shaped({ from: isCount, to: isCount })

export const isView: (value: GroupView) => boolean = shaped({ term: isCount, voters: names })

export const isMemberList: (value: readonly string[]) => boolean = names

export const isChange: (value: ConfigurationChange) => boolean = isAnyChange

export const isIntroduction: (value: unknown) => value is Introduction = shaped({
  id: isText,
  founders: names,
  isNew: isFlag,
  storage: (value) => value === undefined || isText(value),
  term: (value) => value === undefined || Number.isSafeInteger(value),
  lastIndex: (value) => value === undefined || Number.isSafeInteger(value),
}) as (value: unknown) => value is Introduction
