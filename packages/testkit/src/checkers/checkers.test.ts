import { slowTest, times } from '@troupe/test-tools/slow-suite'
import test from 'ava'
import * as fc from 'fast-check'
import { canonical } from './canonical.ts'
import { convergence } from './convergence.ts'
import { counterInterval } from './counters.ts'
import { type Action, type HistoryEvent, type Operation, operations } from './history.ts'
import { historyDiagram } from './history-diagram.ts'
import { HistoryError } from './history-error.ts'
import { readHistory, writeHistory } from './history-lines.ts'
import { checkLinearizable, linearizable } from './linearizability.ts'
import type { Model } from './model.ts'
import { counterModel } from './models/counter.ts'
import { keyValueModel } from './models/key-value.ts'
import { lockModel } from './models/lock.ts'
import { queueModel } from './models/queue.ts'
import { registerModel } from './models/register.ts'
import { setModel } from './models/set.ts'
import type { SessionGuarantee } from './session-guarantee.ts'
import { sessions } from './sessions.ts'
import { elementFates, setFull } from './set-full.ts'
import { versionedSessions } from './versioned-sessions.ts'

const judge = (...history: readonly HistoryEvent[]) => convergence().check(history)

test('convergence: replicas with different contents are a violation that names the keys', (t) => {
  const result = judge(...write('a', 1), ...contents('n1', { a: 1 }), ...contents('n2', {}))

  t.like(result, { verdict: 'illegal', message: 'n1 and n2 got different contents: at a' })
  t.is(judge(...contents('n1', 'f00d'), ...contents('n2', 'f00e')).verdict, 'illegal')
  t.is(judge(...contents('n1', 'f00d'), ...contents('n2', 'f00d')).verdict, 'ok')
})

test('convergence: Map, object and list of the same contents are equal', (t) => {
  const forms = [
    { a: 1, b: 2 },
    new Map([
      ['b', 2],
      ['a', 1],
    ]),
    [
      ['a', 1],
      ['b', 2],
    ],
  ]

  t.is(judge(...write('a', 1), ...write('b', 2), ...forms.flatMap((form) => contents('n', form))).verdict, 'ok')
})

test('convergence: a missing or overwritten acknowledged write is a violation', (t) => {
  t.like(judge(...write('a', 1), ...write('a', 2), ...contents('n1', { a: 1 })), {
    message: '"a" holds 1: an acknowledged write of 2 is lost',
  })
  const history = [...write('a', 1), ...contents('n1', {})]
  t.deepEqual(judge(...history), {
    verdict: 'illegal',
    message: '"a" is absent: an acknowledged write of 1 is lost',
    key: 'a',
    conflict: history,
  })
})

test('convergence: any of several concurrent writes may win, and one of unknown outcome may take effect later', (t) => {
  const overlap: HistoryEvent[] = [event('x', 'invoke', 'write', 1), ...write('a', 2), event('x', 'ok', 'write')]
  const unknown: HistoryEvent[] = [event('x', 'invoke', 'write', 1), event('x', 'info', 'write'), ...write('a', 2)]

  for (const value of [1, 2]) {
    t.is(judge(...overlap, ...contents('n', { a: value })).verdict, 'ok')
    t.is(judge(...unknown, ...contents('n', { a: value })).verdict, 'ok')
  }
  t.is(judge(...overlap, ...contents('n', {})).verdict, 'illegal')
})

test('convergence: a deleted key that returns is a violation', (t) => {
  const deleted = [...write('a', 1), ...remove('a')]

  t.is(judge(...deleted, ...contents('n', {})).verdict, 'ok')
  t.like(judge(...deleted, ...contents('n', { a: 1 })), { message: '"a" holds 1 again, although it was deleted' })
  t.is(judge(...deleted, ...write('a', 2), ...contents('n', { a: 2 })).verdict, 'ok')
  t.is(judge(...deleted, ...write('a', 2), ...contents('n', {})).verdict, 'illegal')
})

test('convergence: a value that was never written is a violation', (t) => {
  t.like(judge(...contents('n', { b: 5 })), { message: '"b" holds 5, which was never written' })
})

test('convergence: a strategy that may lose writes may still not return a value that was never written', (t) => {
  const checker = convergence({ mayLose: ({ input }) => input === 2 })

  t.is(checker.check([...write('a', 1), ...write('a', 2), ...contents('n', { a: 1 })]).verdict, 'ok')
  t.is(checker.check([...write('a', 1), ...write('a', 2), ...contents('n', { a: 3 })]).verdict, 'illegal')
})

test('convergence: contents that were read during writes are ignored', (t) => {
  t.deepEqual(judge(...contents('n', {}), ...write('a', 1)), {
    verdict: 'unknown',
    message: 'the history has no "contents" operation after the last write',
  })
  t.is(judge(...contents('n', {}), ...write('a', 1), ...contents('n', { a: 1 })).verdict, 'ok')
})

test('convergence rejects other operations and invalid contents', (t) => {
  t.throws(() => judge(...contents('n', 3)), { code: 'HISTORY_INVALID' })
  t.throws(() => judge(...contents('n', [3])), { code: 'HISTORY_INVALID' })
  t.throws(() => judge(event('n', 'invoke', 'pop'), event('n', 'ok', 'pop')), { code: 'HISTORY_INVALID' })
})

function write(key: string, value: number): HistoryEvent[] {
  return [event('w', 'invoke', 'write', value, key), event('w', 'ok', 'write', undefined, key)]
}

function remove(key: string): HistoryEvent[] {
  return [event('w', 'invoke', 'delete', undefined, key), event('w', 'ok', 'delete', undefined, key)]
}

function contents(process: string, value: unknown): HistoryEvent[] {
  return [
    { process, type: 'invoke', f: 'contents' },
    { process, type: 'ok', f: 'contents', value },
  ]
}

function event(process: string, type: HistoryEvent['type'], f: string, value?: unknown, key = 'a'): HistoryEvent {
  return { process, type, f, value, key }
}

test('counterInterval: a read includes completed adds, and may include concurrent ones and those of unknown outcome', (t) => {
  const lost: HistoryEvent[] = [invokeAdd('x', 'add', 10), { process: 'x', type: 'info', f: 'add' }]
  const judge = (answer: number): string =>
    counterInterval().check([...completedOperation('a', 'add', 1), ...lost, ...readCounter(answer)]).verdict

  t.deepEqual([0, 1, 5, 11, 12].map(judge), ['illegal', 'ok', 'ok', 'ok', 'illegal'])
})

test('counterInterval: a failed add never counts, and allowed losses lower the minimum', (t) => {
  const failed: HistoryEvent[] = [invokeAdd('x', 'add', 5), { process: 'x', type: 'fail', f: 'add' }]
  const open = invokeAdd('y', 'add', -3)

  const result = counterInterval({ initial: 7 }).check([...failed, open, ...readCounter(3)])
  t.like(result, { verdict: 'illegal', message: 'a read returned 3; expected 4 to 7' })
  t.is(counterInterval({ initial: 7 }).check([...failed, open, ...readCounter(4)]).verdict, 'ok')
})

test('counterInterval: only the last reads are checked if the counter is eventually consistent', (t) => {
  const history = [
    ...completedOperation('a', 'add', 1),
    ...readCounter(0),
    ...completedOperation('a', 'add', 1),
    ...readCounter(2),
  ]

  t.like(counterInterval().check(history), { message: 'a read returned 0; expected 1' })
  t.is(counterInterval({ reads: 'last' }).check(history).verdict, 'ok')
  t.is(counterInterval({ reads: 'last' }).check([...history, ...readCounter(1)]).verdict, 'illegal')
})

test('counterInterval: each key is a counter of its own, and other operations and values are rejected', (t) => {
  const keyed = completedOperation('a', 'add', 1).map((event) => ({ ...event, key: 'k' }))

  t.is(counterInterval().check([...keyed, ...readCounter(0)]).verdict, 'ok')
  t.throws(() => counterInterval().check(completedOperation('a', 'pop')), { instanceOf: HistoryError })
  t.throws(() => counterInterval().check(completedOperation('a', 'add', 1.5)), { instanceOf: HistoryError })
  t.throws(() => counterInterval({ reads: 'final' } as object), { code: 'INVALID_OPTION' })
})

test('counterInterval: the verdict equals that of a simple sum for each read', async (t) => {
  const seen = { ok: 0, illegal: 0 }
  await fc.assert(
    fc.property(fc.array(fc.nat(1 << 16), { minLength: 10, maxLength: 40 }), (draws) => {
      const history = random(draws)
      const expected = history.every(
        (event, at) => event.f !== 'read' || event.type !== 'ok' || isPossible(history, at),
      )
        ? 'ok'
        : 'illegal'
      seen[expected]++
      return counterInterval().check(history).verdict === expected
    }),
    { numRuns: 500 },
  )
  t.true(seen.ok > 50 && seen.illegal > 50, JSON.stringify(seen))
})

/** Reference implementation: slow and simple. */
function isPossible(history: readonly HistoryEvent[], end: number): boolean {
  const { process, value } = history[end]!
  const begin = history.findLastIndex((event, at) => at < end && event.process === process)
  let low = 0
  let high = 0
  history.slice(0, end).forEach((event, at) => {
    if (event.type !== 'invoke' || event.f !== 'add') return
    const ended = history.findIndex((other, later) => later > at && other.process === event.process)
    const type = ended === -1 ? 'info' : history[ended]!.type
    const delta = Number(event.value)
    const certain = type === 'ok' && ended < begin
    if (type === 'fail') return
    low += certain ? delta : Math.min(0, delta)
    high += certain ? delta : Math.max(0, delta)
  })
  return Number(value) >= low && Number(value) <= high
}

function random(draws: readonly number[]): HistoryEvent[] {
  const busy = new Map<number, string>()
  let sum = 0
  return draws.map((draw): HistoryEvent => {
    const process = draw % 3
    const f = busy.get(process)
    if (f !== undefined) {
      busy.delete(process)
      if (f === 'read') return { process, type: 'ok', f, value: sum + ((((draw >> 3) % 5) - 2) >> 1) }
      return { process, type: (['ok', 'ok', 'info', 'fail'] as const)[(draw >> 3) % 4]!, f }
    }
    const next = (draw >> 3) % 3 === 0 ? 'read' : 'add'
    busy.set(process, next)
    const delta = ((draw >> 5) % 4) - 1
    if (next === 'add') sum += delta
    return invokeAdd(process, next, next === 'add' ? delta : undefined)
  })
}

function completedOperation(process: string, f: string, value?: unknown): HistoryEvent[] {
  return [invokeAdd(process, f, value), { process, type: 'ok', f }]
}

function readCounter(value: number): HistoryEvent[] {
  return [invokeAdd('r', 'read'), { process: 'r', type: 'ok', f: 'read', value }]
}

function invokeAdd(process: string | number, f: string, value?: unknown): HistoryEvent {
  return { process, type: 'invoke', f, value }
}

test('setFull: an element missing from later reads is lost, and the conflict is its add and the first of those reads', (t) => {
  const history = timed([...addElement(1), ...readSet([1]), ...addElement(2), ...readSet([2]), ...readSet([2])])

  const result = setFull().check(history)

  t.is(result.verdict, 'illegal')
  if (result.verdict !== 'illegal') return
  t.is(result.message, '1 is lost: a read that started after the element was confirmed does not contain it')
  t.deepEqual(result.conflict, [...history.slice(0, 2), ...history.slice(6, 8)])
})

test('setFull: an element that appears late is allowed unless the set must be linearizable', (t) => {
  const history = timed([...addElement(1), ...readSet([]), ...readSet([1])])

  t.is(setFull().check(history).verdict, 'ok')
  t.like(setFull({ linearizable: true }).check(history), {
    verdict: 'illegal',
    message: '1 was missing for a while: a read that started after the element was confirmed does not contain it',
  })
  t.deepEqual(elementFates(history), [
    { element: 1, fate: 'stable', knownAtMs: 10, stableAfterMs: 10, lostAfterMs: null },
  ])
})

test('setFull: an add of unknown outcome counts from the first read that returns it', (t) => {
  const unknown: HistoryEvent[] = [invokeOnSet('add', 1), { process: 1, type: 'info', f: 'add' }]
  const judge = (...reads: readonly HistoryEvent[]): string => setFull().check([...unknown, ...reads]).verdict

  t.is(judge(...readSet([]), ...readSet([1])), 'ok')
  t.is(judge(...readSet([1]), ...readSet([])), 'illegal')
  t.is(judge(...addElement(2), ...readSet([2])), 'ok')
})

test('setFull: a read concurrent with an add may lack the element', (t) => {
  const overlapping: HistoryEvent[] = [
    { process: 2, type: 'invoke', f: 'read' },
    ...addElement(1),
    { process: 2, type: 'ok', f: 'read', value: [] },
  ]

  t.is(setFull({ linearizable: true }).check([...overlapping, ...readSet([1])]).verdict, 'ok')
  t.deepEqual(elementFates(timed([...overlapping])), [
    { element: 1, fate: 'never-read', knownAtMs: 20, stableAfterMs: null, lostAfterMs: null },
  ])
})

test('setFull: an element that is read before any attempt to add it is a violation', (t) => {
  t.like(setFull().check([...addElement(1), ...readSet([1, 7])]), {
    message: '7 was read, but never added',
  })
  t.is(setFull().check([...readSet([1]), ...addElement(1)]).verdict, 'illegal')
  const failed: HistoryEvent[] = [invokeOnSet('add', 1), { process: 1, type: 'fail', f: 'add' }]
  t.is(setFull().check([...failed, ...readSet([1])]).verdict, 'illegal')
})

test('setFull: the verdict is unknown without reads, and ok without operations', (t) => {
  t.deepEqual(setFull().check(addElement(1)), {
    verdict: 'unknown',
    message: 'none of the 0 reads returned an element',
  })
  t.is(setFull().check([]).verdict, 'ok')
})

test('setFull: the result tells the outcome of each element, with times', (t) => {
  const history = timed([...addElement(1), ...addElement(2), ...readSet([1, 2]), ...readSet([2]), ...readSet([2])])

  t.deepEqual(elementFates(history), [
    { element: 1, fate: 'lost', knownAtMs: 10, stableAfterMs: null, lostAfterMs: 50 },
    { element: 2, fate: 'stable', knownAtMs: 30, stableAfterMs: 0, lostAfterMs: null },
  ])
})

test('setFull: other operations, and reads that return no list, are rejected', (t) => {
  t.throws(() => setFull().check([invokeOnSet('pop'), { process: 1, type: 'ok', f: 'pop' }]), {
    code: 'HISTORY_INVALID',
  })
  t.throws(() => setFull().check([invokeOnSet('read'), { process: 1, type: 'ok', f: 'read', value: 1 }]), {
    message: 'a read of a set must return a list',
  })
})

/** One event every 10 ms, starting at 0. */
function timed(history: readonly HistoryEvent[]): HistoryEvent[] {
  return history.map((event, i) => ({ ...event, at: 10 * i }))
}

function addElement(value: number): HistoryEvent[] {
  return [invokeOnSet('add', value), { process: 1, type: 'ok', f: 'add' }]
}

function readSet(value: readonly number[]): HistoryEvent[] {
  return [invokeOnSet('read'), { process: 1, type: 'ok', f: 'read', value }]
}

function invokeOnSet(f: string, value?: unknown): HistoryEvent {
  return { process: 1, type: 'invoke', f, value }
}

const GUARANTEES = ['monotonic reads', 'read your writes', 'monotonic writes', 'writes follow reads'] as const

/** Each history violates only its own guarantee. */
const broken: Record<SessionGuarantee, readonly HistoryEvent[]> = {
  'monotonic reads': [...add('a', 1), ...read('b', [1]), ...read('b', [])],
  'read your writes': [...add('a', 1), ...read('a', [])],
  'monotonic writes': [...add('a', 1), ...add('a', 2), ...read('b', [2])],
  'writes follow reads': [...add('a', 1), ...read('b', [1]), ...add('b', 2), ...read('c', [2])],
}

for (const guarantee of GUARANTEES) {
  test(`sessions: a history that violates ${guarantee} alone is reported as that`, (t) => {
    const history = broken[guarantee]

    const result = sessions().check(history)
    t.is(result.verdict, 'illegal')
    if (result.verdict !== 'illegal') return
    t.true(result.message.startsWith(`${guarantee}: process `), result.message)
    t.deepEqual(result.conflict, history)
    t.is(sessions({ guarantees: [guarantee] }).check(history).verdict, 'illegal')
    t.is(sessions({ guarantees: GUARANTEES.filter((other) => other !== guarantee) }).check(history).verdict, 'ok')
  })
}

test('sessions: reads of other sessions, other keys and unacknowledged writes are not compared', (t) => {
  const judge = (...history: readonly HistoryEvent[]): string => sessions().check(history).verdict

  t.is(judge(...add('a', 1), ...read('b', []), ...read('a', [1]), ...read('b', [])), 'ok')
  t.is(judge(...add('a', 1, 'x'), ...read('a', [], 'y')), 'ok')
  t.is(judge(invoke('a', 'add', 1), end('a', 'info', 'add'), ...read('a', []), ...read('a', [1])), 'ok')
  t.is(judge(...read('b', []), invoke('b', 'read'), ...add('a', 1), end('b', 'ok', 'read', [1])), 'ok')
})

test('sessions: repeated values, reads that return no list and other operations are rejected', (t) => {
  const refused = (...history: readonly HistoryEvent[]): string =>
    t.throws(() => sessions().check(history), { instanceOf: HistoryError }).message

  t.is(refused(...add('a', 1), ...add('b', 1)), '1 is written twice; each write needs a unique value')
  t.is(
    refused(invoke('a', 'read'), end('a', 'ok', 'read', 3)),
    'a read must return the list of all written values, but process a got 3',
  )
  t.is(refused(invoke('a', 'pop'), end('a', 'ok', 'pop')), 'the sessions checker supports add, write and read, not pop')
  t.throws(() => sessions({ guarantees: ['monotonic'] } as object), { code: 'INVALID_OPTION' })
})

slowTest('sessions: the verdict equals that of the literal definitions on random histories', async (t) => {
  const seen = { ok: 0, illegal: 0 }
  await fc.assert(
    fc.property(fc.array(fc.nat(1 << 16), { minLength: 12, maxLength: 40, size: 'max' }), (draws) => {
      const history = randomVersions(draws)
      for (const guarantee of GUARANTEES) {
        const expected = holds[guarantee](history) ? 'ok' : 'illegal'
        seen[expected]++
        if (sessions({ guarantees: [guarantee] }).check(history).verdict !== expected) return false
      }
      return true
    }),
    { numRuns: 500 },
  )
  t.true(seen.ok > 100 && seen.illegal > 100, JSON.stringify(seen))
})

// Reference implementation for histories whose operations do not overlap, as pairs of invoke and end.

interface Done {
  readonly process: unknown
  readonly write: number | null
  readonly read: readonly number[]
  readonly ok: boolean
}

const pairs = (history: readonly HistoryEvent[]): Done[] =>
  history.flatMap((event, at): Done[] => {
    if (event.type !== 'invoke') return []
    const ended = history[at + 1]!
    const { process, f, value } = event
    const read = f === 'read' && ended.type === 'ok' ? (ended.value as number[]) : []
    return [{ process, write: f === 'add' ? (value as number) : null, read, ok: ended.type === 'ok' }]
  })

const inSession = (all: readonly Done[], test: (earlier: Done, later: Done) => boolean): boolean =>
  all.every((later, at) =>
    all.slice(0, at).every((earlier) => earlier.process !== later.process || test(earlier, later)),
  )
const isRead = ({ write, ok }: Done): boolean => write === null && ok
const within = (some: readonly number[], all: readonly number[]): boolean => some.every((one) => all.includes(one))

const holds: Record<SessionGuarantee, (history: readonly HistoryEvent[]) => boolean> = {
  'monotonic reads': (history) =>
    inSession(pairs(history), (earlier, later) => !isRead(later) || within(earlier.read, later.read)),
  'read your writes': (history) =>
    inSession(
      pairs(history),
      ({ write, ok }, later) => !isRead(later) || write === null || !ok || later.read.includes(write),
    ),
  'monotonic writes': (history) =>
    inSession(pairs(history), (first, second) => {
      if (first.write === null || !first.ok || second.write === null) return true
      return pairs(history).every(({ read }) => !read.includes(second.write!) || read.includes(first.write!))
    }),
  'writes follow reads': (history) =>
    inSession(pairs(history), ({ read: basis }, { write }) => {
      if (write === null) return true
      return pairs(history).every(({ read }) => !read.includes(write) || within(basis, read))
    }),
}

/** Reads return nearly all values added so far. */
function randomVersions(draws: readonly number[]): HistoryEvent[] {
  const added: number[] = []
  return draws.slice(0, 12).flatMap((draw, at) => {
    const process = 'abc'[draw % 3]!
    if ((draw >> 2) % 2 === 0) {
      added.push(at)
      return [invoke(process, 'add', at), end(process, (draw >> 4) % 5 === 0 ? 'info' : 'ok', 'add')]
    }
    const read = added.filter((value) => ((draws[value] ?? 0) + (draw >> 4)) % 6 !== 0)
    return [invoke(process, 'read'), end(process, 'ok', 'read', read)]
  })
}

function add(process: string, value: number, key?: string): HistoryEvent[] {
  return [invoke(process, 'add', value, key), end(process, 'ok', 'add', undefined, key)]
}

function read(process: string, values: readonly number[], key?: string): HistoryEvent[] {
  return [invoke(process, 'read', undefined, key), end(process, 'ok', 'read', values, key)]
}

function invoke(process: string, f: string, value?: unknown, key?: string): HistoryEvent {
  return { process, type: 'invoke', f, value, ...(key === undefined ? {} : { key }) }
}

function end(process: string, type: 'ok' | 'info', f: string, value?: unknown, key?: string): HistoryEvent {
  return { process, type, f, value, ...(key === undefined ? {} : { key }) }
}

const cases = [
  ['monotonic reads', [...versioned('b', 'read', 2), ...versioned('b', 'read', 1)]],
  ['read your writes', [...versioned('a', 'write', 2), ...versioned('a', 'read', 1)]],
  ['monotonic writes', [...versioned('a', 'write', 2), ...versioned('a', 'write', 1)]],
  ['writes follow reads', [...versioned('b', 'read', 2), ...versioned('b', 'write', 1)]],
] as const

for (const [guarantee, history] of cases) {
  test(`versionedSessions: a history that violates ${guarantee} alone is reported as that`, (t) => {
    const result = versionedSessions().check(history)

    t.is(result.verdict, 'illegal')
    if (result.verdict !== 'illegal') return
    t.regex(
      result.message,
      new RegExp(`^${guarantee}: process . has (read|written) version 2, and later .* version 1$`),
    )
    t.deepEqual(result.conflict, history)
    const others = cases.map(([name]) => name).filter((name) => name !== guarantee)
    t.is(versionedSessions({ guarantees: others }).check(history).verdict, 'ok')
  })
}

test('versionedSessions: an equal version may be read again, but not written again', (t) => {
  const judge = (...history: readonly HistoryEvent[]): string => versionedSessions().check(history).verdict

  t.is(judge(...versioned('a', 'read', 2), ...versioned('b', 'read', 1), ...versioned('b', 'write', 3)), 'ok')
  t.is(judge(...versioned('a', 'read', 2, 'x'), ...versioned('a', 'read', 1, 'y')), 'ok')
  t.is(judge(...versioned('a', 'write', 2), ...versioned('a', 'read', 2), ...versioned('a', 'read', 2)), 'ok')
  t.is(judge(...versioned('a', 'write', 2), ...versioned('a', 'write', 2)), 'illegal')
})

test('versionedSessions: an option says where the version is, and answers without one are ignored', (t) => {
  const pair = versionedSessions({ version: (output) => (Array.isArray(output) ? Number(output[1]) : null) })
  const read = (value: unknown): HistoryEvent[] => [
    { process: 1, type: 'invoke', f: 'read' },
    { process: 1, type: 'ok', f: 'read', value },
  ]

  t.is(pair.check([...read(['x', 2]), ...read(null), ...read(['x', 1])]).verdict, 'illegal')
  t.is(versionedSessions().check([...read(['x', 2]), ...read(['x', 1])]).verdict, 'ok')
  t.throws(() => pair.check(read(['x', 'y'])), { message: /^a version must be a number or null, not NaN$/ })
  const field = versionedSessions({ version: (output) => (output as { rev: number }).rev })
  t.throws(() => field.check([...read({ rev: 1 }), ...read({})]), { message: /or null, not undefined$/ })
})

function versioned(process: string, f: string, version: number, key?: string): HistoryEvent[] {
  const at = key === undefined ? {} : { key }
  return [
    { process, type: 'invoke', f, ...at },
    { process, type: 'ok', f, value: { version }, ...at },
  ]
}

test('canonical: equal values have equal texts, whatever the order of their keys', (t) => {
  t.is(canonical({ a: 1, b: [2, { c: null, d: undefined }] }), canonical({ b: [2, { c: null }], a: 1 }))
  t.is(
    canonical(
      new Map([
        ['b', 1],
        ['a', 2],
      ]),
    ),
    canonical(
      new Map([
        ['a', 2],
        ['b', 1],
      ]),
    ),
  )
  t.is(canonical(new Set([2, 1])), canonical(new Set([1, 2])))
  t.is(canonical(-0), canonical(0))
})

test('canonical: different values have different texts', (t) => {
  const values = [
    ...[undefined, null, true, 0, 1, 1n, Number.NaN, '', '1', 'null', 'undefined', '[]', [], {}, [[]], [null], ['']],
    ...[new Map(), new Set(), new Uint8Array(), new Uint8Array([1]), [1], { a: 1 }, { a: '1' }, { 'a:1': '' }, ['a:1']],
    ...[new Date(0), new Date(1), new Error('a'), new Error('b'), new TypeError('a')],
    ...[new Map([['a', 1]]), new Set(['a']), [['a', 1]], 'a,b', ['a', 'b'], ['a,b']],
  ]

  t.is(new Set(values.map(canonical)).size, values.length)
})

test('canonical: values that are circular or nested too deep are rejected with the reason', (t) => {
  const self: unknown[] = []
  self.push(self)
  const deep = JSON.parse('['.repeat(20_000) + ']'.repeat(20_000))

  for (const value of [self, deep]) {
    t.throws(() => canonical(value), { instanceOf: HistoryError, message: /circular, or nested deeper than 500/ })
  }
})

test('history lines: each line holds one event in the format of Jepsen', (t) => {
  const text = `\ufeff{"i": 0, "t": 1.5, "process": 3, "type": "invoke", "f": "write", "key": 7, "value": [1, 2], "extra": true}

{"i": 5, "t": 2, "process": 3, "type": "info", "f": "write", "key": 7, "value": [1, 2], "error": "timeout"}
`
  t.deepEqual(readHistory(text), [
    { process: 3, type: 'invoke', f: 'write', key: '7', value: [1, 2], at: 1.5 },
    { process: 3, type: 'info', f: 'write', key: '7', value: [1, 2], error: 'timeout', at: 2 },
  ])
})

const invokeLine = '{"process": 1, "type": "invoke", "f": "read"}'
const okLine = '{"process": 1, "type": "ok", "f": "read", "value": 1}'
const info = '{"process": 1, "type": "info", "f": "read"}'
const wrong: readonly (readonly [lines: readonly string[], message: RegExp])[] = [
  [[invokeLine, 'oops'], /^line 2: invalid JSON: /],
  [['[1]'], /^line 1: expected an object, but got an array; `jq/],
  [['{"type": "ok", "f": "read"}'], /^line 1: "process" is missing$/],
  [['{"process": {}, "type": "ok", "f": "read"}'], /^line 1: "process" is \{\}, which is not a number or a string$/],
  [['{"process": 1, "type": "done", "f": "read"}'], /^line 1: "type" is "done", which is not invoke, ok, fail, info$/],
  [['{"process": 1, "type": "ok", "f": 3}'], /^line 1: "f" is 3, which is not a string$/],
  [['{"i": 1.5, "process": 1, "type": "invoke", "f": "r"}'], /^line 1: "i" is 1.5, which is not an integer$/],
  [['{"t": "1", "process": 1, "type": "invoke", "f": "r"}'], /^line 1: "t" is "1", which is not a number of ms$/],
  [[invokeLine, '', invokeLine], /^line 3: process 1 invokes an operation while the one from line 1 is pending$/],
  [[okLine], /^line 1: process 1 completes an operation that it has not invoked$/],
  [[invokeLine, okLine, okLine], /^line 3: process 1 completes an operation that it has not invoked$/],
  [
    [invokeLine, okLine.replace('read', 'write')],
    /^line 2: process 1 completes write, but its pending operation is read in line 1$/,
  ],
  [[invokeLine, info, invokeLine], /^line 3: process 1 cannot continue after its info result in line 2$/],
  [[invokeLine.replace('{', '{"i": 4, '), okLine], /^line 2: either all lines must have "i", or none$/],
  [
    [invokeLine.replace('{', '{"i": 4, '), okLine.replace('{', '{"i": 4, ')],
    /^line 2: "i" must increase, but 4 follows 4$/,
  ],
]
for (const [lines, message] of wrong) {
  test(`history lines: an error names the line: ${message.source}`, (t) => {
    t.throws(() => readHistory(lines.join('\n')), { instanceOf: HistoryError, code: 'HISTORY_INVALID', message })
  })
}

test('history lines: lines of the nemesis are no operations', (t) => {
  const nemesis = '{"process": "nemesis", "type": "info", "f": "partition"}'

  t.is(readHistory([invokeLine, nemesis, nemesis, okLine].join('\n')).length, 2)
})

test('history lines: notes of nodes are written and read unchanged, and are no operations', (t) => {
  const note = { process: 'n1:notes', type: 'info', f: 'seen', value: 1, at: 2 } as const
  const history: HistoryEvent[] = [
    note,
    { process: 'c1', type: 'invoke', f: 'read', at: 3 },
    note,
    { process: 'c1', type: 'ok', f: 'read', value: 1, at: 4 },
  ]

  t.deepEqual(readHistory(writeHistory(history)), history)
  t.is(operations(history).length, 1)
})

test('history lines: a newer format is rejected with a hint to use a newer version', (t) => {
  const written = writeHistory([{ process: 'c1', type: 'invoke', f: 'read' }])
  t.is(readHistory(written.replace('{', '{"format":1,')).length, 1)
  t.throws(() => readHistory(written.replace('{', '{"format":2,')), {
    code: 'HISTORY_INVALID',
    message: /^line 1: the history was written by a newer version of Troupe \(format 2\)/,
  })
})

test('history lines: lines without an index are ordered by time, and concurrent at equal times', (t) => {
  const line = (t: number, process: string, type: string): string =>
    JSON.stringify({ t, process, type, f: 'read', value: 1 })
  const text = [line(2, 'b', 'invoke'), line(3, 'b', 'ok'), line(1, 'a', 'invoke'), line(2, 'a', 'ok')]

  const order = readHistory(text.join('\n')).map(({ process, type }) => `${process} ${type}`)

  t.deepEqual(order, ['a invoke', 'b invoke', 'a ok', 'b ok'])
})

test('history lines: at equal times a process completes an operation before it invokes the next', (t) => {
  const line = (process: string, type: string): string => JSON.stringify({ t: 1, process, type, f: 'read' })
  const text = [line('a', 'invoke'), line('a', 'ok'), line('b', 'invoke'), line('b', 'ok'), line('a', 'invoke')]

  const order = readHistory(text.join('\n')).map(({ process, type }) => `${process} ${type}`)

  t.deepEqual(order, ['a invoke', 'b invoke', 'a ok', 'a invoke', 'b ok'])
})

// With quadratic time this would take minutes.
slowTest('history lines: 100,000 events of one process at the same time keep their order', (t) => {
  const types = Array.from({ length: 100_000 }, (_, i) => (i % 2 === 0 ? 'invoke' : 'ok'))

  const history = readHistory(types.map((type, i) => [i + 1, { t: 1, process: 1, type, f: 'read', value: i }] as const))

  t.true(history.length === types.length && history.every(({ value }, i) => value === i))
})

test('history lines: a written history is equal after it is read', async (t) => {
  const value = fc.oneof(fc.jsonValue(), fc.string()).filter((json) => json !== null && !Object.is(json, -0))
  await fc.assert(
    fc.property(fc.array(fc.tuple(fc.nat(3), value, fc.constantFrom('ok', 'fail'))), (draws) => {
      const history = draws.flatMap(([process, value, type], at): HistoryEvent[] => [
        { process, type: 'invoke', f: 'write', key: `k${at}`, value, at },
        { process, type: type as 'ok', f: 'write', ...(type === 'fail' ? { error: 'no' } : {}), at },
      ])
      // Compare their JSON, as a nested -0 or a member called __proto__ is read back as a different value with the same
      // JSON.
      return JSON.stringify(readHistory(writeHistory(history))) === JSON.stringify(history)
    }),
  )
  t.pass()
})

test('history lines: a process that continues after an info is written as a new one, and sets and maps as lists', (t) => {
  const call = (type: 'invoke' | 'info' | 'ok'): HistoryEvent => ({ process: 'c1', type, f: 'read' })
  const value = new Map([['a', new Set([1])]])

  const written = writeHistory([call('invoke'), call('info'), call('invoke'), { ...call('ok'), value }])

  t.deepEqual(
    readHistory(written).map(({ process, type }) => `${process} ${type}`),
    ['c1 invoke', 'c1 info', 'c1/2 invoke', 'c1/2 ok'],
  )
  t.deepEqual(readHistory(written)[3]!.value, [['a', [1]]])
})

test('history lines: a big integer is written as a text, and a value that contains itself is rejected', (t) => {
  const circular: unknown[] = []
  circular.push(circular)
  const invoke: HistoryEvent = { process: 'c1', type: 'invoke', f: 'write' }

  t.is(readHistory(writeHistory([{ ...invoke, value: 2n ** 64n }]))[0]!.value, '18446744073709551616n')
  t.throws(() => writeHistory([{ ...invoke, value: circular }]), {
    message: 'event 0: its value cannot be written as JSON',
  })
})

test('history lines: an integer that a number would round is read exactly, at any depth', (t) => {
  const line = (value) => `{"process":1,"type":"invoke","f":"write","value":${value}}`
  const text =
    '[9007199254740993, {"a": -9007199254740993}, 9007199254740992, 0.12345678901234567, 1e21, "9007199254740993"]'
  t.deepEqual(readHistory(line(text))[0]!.value, [
    9007199254740993n,
    { a: -9007199254740993n },
    2 ** 53,
    Number('0.12345678901234567'),
    1e21,
    '9007199254740993',
  ])
})

test('history lines: a byte-order mark and CRLF change nothing, and UTF-16 or a stray NUL is named', (t) => {
  const text = '{"process":1,"type":"invoke","f":"read"}\n{"process":1,"type":"ok","f":"read","value":1}\n'
  t.deepEqual(readHistory(`\uFEFF${text.replaceAll('\n', '\r\n')}`), readHistory(text))
  t.throws(() => readHistory(Buffer.from(`\uFEFF${text}`, 'utf16le').toString()), { message: /^line 1: .*UTF-16/ })
  t.throws(() => readHistory(`${text}\0`), { message: /^line 3: .*NUL/ })
})

test('historyDiagram: operations are drawn one per line on an axis of time', (t) => {
  const history: HistoryEvent[] = [
    { process: 1, type: 'invoke', f: 'write', value: 1 },
    { process: 1, type: 'ok', f: 'write', value: 1 },
    { process: 'c2', type: 'invoke', f: 'read' },
    { process: 3, type: 'invoke', f: 'write', value: 2 },
    { process: 'c2', type: 'ok', f: 'read', value: 1 },
    { process: 4, type: 'invoke', f: 'cas', value: [1, 2] },
    { process: 4, type: 'fail', f: 'cas', error: 'late' },
  ]

  t.is(
    historyDiagram(history),
    [
      'p1  write 1                 |--|',
      'c2  read -> 1                     |-----|',
      'p3  write 2 ?                        |----------...',
      'p4  cas [1,2] failed: late                 |--x',
      '',
    ].join('\n'),
  )
})

test('historyDiagram: long histories and values are cut to the width', (t) => {
  const history = Array.from({ length: 200 }, (_, i): HistoryEvent[] => [
    { process: i, type: 'invoke', f: 'append', value: `${'x'.repeat(500)}${i}` },
    { process: i, type: 'ok', f: 'append' },
  ]).flat()

  const lines = historyDiagram(history, { width: 100 }).trimEnd().split('\n')

  t.is(lines.length, 200)
  t.true(lines.every(({ length }) => length <= 100))
  t.regex(lines[199]!, /199"/)
})

test('historyDiagram: an empty history is an empty text', (t) => {
  t.is(historyDiagram([]), '')
})

const verdictOf = (history: readonly HistoryEvent[]): string => checkLinearizable(history, registerModel()).verdict

test('a read concurrent with a write may return the old or the new value', (t) => {
  for (const answer of [null, 1]) {
    t.is(verdictOf([...call(1, 'write', 1), ...call(2, 'read'), ok(2, 'read', answer), ok(1, 'write')]), 'ok')
  }
})

test('a read of the old value after one of the new value is illegal, and the conflict is these two and the write', (t) => {
  const history = [
    ...call(4, 'write', 0),
    ok(4, 'write'),
    ...call(1, 'write', 1),
    ...call(2, 'read'),
    ok(2, 'read', 1),
    ...call(3, 'read'),
    ok(3, 'read', 0),
    ok(1, 'write'),
    ...call(5, 'read'),
    ok(5, 'read', 1),
  ].map((event) => ({ ...event, key: 'k' }))

  const result = checkLinearizable(history, registerModel())

  t.like(result, { verdict: 'illegal', key: 'k' })
  if (result.verdict !== 'illegal') return
  t.is(result.message, 'not a linearizable register: no order explains 4 of the 5 operations on key "k"')
  t.deepEqual(result.conflict, history.slice(0, 7))
})

test('a read after an acknowledged write must return its value', (t) => {
  const wrote = [...call(1, 'write', 1), ok(1, 'write')]

  t.is(verdictOf([...wrote, ...call(2, 'read'), ok(2, 'read', 1)]), 'ok')
  t.is(verdictOf([...wrote, ...call(2, 'read'), ok(2, 'read', null)]), 'illegal')
})

test('a write of unknown outcome may take effect at any later time, or never', (t) => {
  const unknown: HistoryEvent[] = [...call(1, 'write', 1), { process: 1, type: 'info', f: 'write' }]
  const read = (answer: unknown): HistoryEvent[] => [...call(2, 'read'), ok(2, 'read', answer)]

  t.is(verdictOf([...unknown, ...read(null), ...read(1)]), 'ok')
  t.is(verdictOf([...unknown, ...read(null)]), 'ok')
  t.is(verdictOf([...unknown, ...read(1), ...read(null)]), 'illegal')
})

test('a failed write has no effect, and a failed read is ignored', (t) => {
  const failed: HistoryEvent[] = [...call(1, 'write', 1), { process: 1, type: 'fail', f: 'write' }]

  t.is(verdictOf([...failed, ...call(2, 'read'), ok(2, 'read', 1)]), 'illegal')
  t.is(verdictOf([...failed, ...call(2, 'read'), { process: 2, type: 'fail', f: 'read' }]), 'ok')
})

test('only one of two cas with the same expected value can succeed', (t) => {
  const history = [...call(1, 'cas', [null, 1]), ...call(2, 'cas', [null, 2]), ok(1, 'cas'), ok(2, 'cas')]

  t.is(verdictOf(history), 'illegal')
})

test('a cas that fails without an error proves another value, and one with an error proves nothing', (t) => {
  const failed = (error?: string): HistoryEvent[] => [
    ...call(1, 'cas', [null, 1]),
    { process: 1, type: 'fail', f: 'cas', ...(error === undefined ? {} : { error }) },
  ]

  t.is(verdictOf(failed()), 'illegal')
  t.is(verdictOf(failed('not-sent')), 'ok')
  t.is(verdictOf([...call(2, 'write', 2), ...failed(), ok(2, 'write')]), 'ok')
})

test('keys are checked separately and in turns, so a hard key does not hide the conflict of another', (t) => {
  const easy = [...call(21, 'read'), ok(21, 'read', 'none')].map((event) => ({ ...event, key: 'easy' }))

  t.like(checkLinearizable([...hardHistory(), ...easy], registerModel(), { maxSteps: 4_000 }), { key: 'easy' })
})

slowTest('a search over its limit of time or memory returns unknown with the keys', (t) => {
  const history = hardHistory().map((event) => ({ ...event, key: 'crowd' }))

  t.deepEqual(checkLinearizable(history, registerModel(), { maxSteps: 2_000 }), {
    verdict: 'unknown',
    message: 'the check was not decided after 2000 steps: key "crowd"',
  })
  t.deepEqual(checkLinearizable(history, registerModel(), { maxBytes: 4_096 }), {
    verdict: 'unknown',
    message: 'the check was not decided within 4096 bytes of memory: key "crowd"',
  })
  t.is(checkLinearizable(history, registerModel()).verdict, 'illegal')
})

test('a hundred writes of unknown outcome are checked within the limits', (t) => {
  const lost = Array.from({ length: 100 }, (_, i): HistoryEvent[] => call(i, 'write', i)).flat()
  const read = (value: number): HistoryEvent[] => [...call('r', 'read'), ok('r', 'read', value)]

  t.is(
    checkLinearizable([...lost, ...read(7), ...read(8), ...read(7)], registerModel(), { maxSteps: 100_000 }).verdict,
    'illegal',
  )
  t.is(
    checkLinearizable([...lost, ...read(7), ...read(8), ...read(9)], registerModel(), { maxSteps: 100_000 }).verdict,
    'ok',
  )
})

test('an invalid history, or an operation unknown to the model, is an error with its position', (t) => {
  const thrown = (history: readonly HistoryEvent[]): string =>
    t.throws(() => verdictOf(history), { instanceOf: HistoryError, code: 'HISTORY_INVALID' }).message

  t.is(
    thrown([...call(1, 'read'), ...call(1, 'read')]),
    'event 1: process 1 invokes an operation while the one from event 0 is pending',
  )
  t.is(thrown([ok(1, 'read')]), 'event 0: process 1 completes an operation that it has not invoked')
  t.is(
    thrown([...call(1, 'read'), ok(1, 'write')]),
    'event 1: process 1 completes write, but its pending operation is read',
  )
  t.is(thrown([...call(1, 'pop'), ok(1, 'pop')]), 'a register supports read, write and cas, not pop')
  t.throws(() => checkLinearizable([], registerModel(), { maxStep: 1 } as object), {
    message: /did you mean "maxSteps"/,
  })
})

test('a user can define a model', (t) => {
  const flag: Model<boolean> = {
    name: 'flag',
    initial: false,
    step: (state, { f, output }) => (f === 'raise' ? { state: true } : output === state ? { state } : null),
    identify: String,
    isRead: (f) => f === 'look',
  }
  const look = (answer: boolean): HistoryEvent[] => [...call(2, 'look'), ok(2, 'look', answer)]
  const raised = [...call(1, 'raise'), ok(1, 'raise')]

  t.is(checkLinearizable([...look(false), ...raised, ...look(true)], flag).verdict, 'ok')
  t.is(checkLinearizable([...raised, ...look(false)], flag).verdict, 'illegal')
})

test('linearizable throws without a model', (t) => {
  for (const wrong of [registerModel, 'register', undefined])
    t.throws(() => linearizable(wrong as never), { code: 'INVALID_OPTION', message: /such as registerModel\(\)/ })
})

test('a checker has the name of its model', (t) => {
  const checker = linearizable(keyValueModel())

  t.is(checker.name, 'linearizable kv')
  t.is(checker.check([...call(1, 'get'), ok(1, 'get', '')]).verdict, 'ok')
})

/** Twelve concurrent writes and a read of another value: all orders of all subsets must be tried. */
function hardHistory(): HistoryEvent[] {
  const crowd = Array.from({ length: 12 }, (_, i) => call(i, 'write', i)).flat()
  return [...crowd, ...call(20, 'read'), ok(20, 'read', 'none'), ...crowd.map((event) => ok(event.process, 'write'))]
}

function call(process: number | string, f: string, value?: unknown): HistoryEvent[] {
  return [{ process, type: 'invoke', f, value }]
}

function ok(process: number | string, f: string, value?: unknown): HistoryEvent {
  return { process, type: 'ok', f, value }
}

test('a register can have an initial value, and compares by content', (t) => {
  t.is(verdictBy(registerModel({ a: 1, b: 2 }), ['r', 'read', null, { b: 2, a: 1 }]), 'ok')
  t.is(verdictBy(registerModel(), ['r', 'read', null, undefined]), 'ok')
})

test('a cas that returns false did not match', (t) => {
  t.is(verdictBy(registerModel(1), ['c', 'cas', [2, 3], false], ['r', 'read', null, 1]), 'ok')
  t.is(verdictBy(registerModel(1), ['c', 'cas', [1, 3], false]), 'illegal')
})

test('a missing key is read as the empty text', (t) => {
  for (const answer of ['', null, undefined]) t.is(verdictBy(keyValueModel(), ['g', 'get', null, answer]), 'ok')
  t.is(
    verdictBy(keyValueModel(), ['p', 'append', 'a', null], ['p', 'append', 'b', null], ['g', 'get', null, 'ab']),
    'ok',
  )
})

test('a queue returns the oldest item first, and null if it is empty', (t) => {
  const both = [
    ['p', 'enqueue', 1, null],
    ['p', 'enqueue', 2, null],
  ] as const

  t.is(
    verdictBy(
      queueModel(),
      ...both,
      ['c', 'dequeue', null, 1],
      ['c', 'dequeue', null, 2],
      ['c', 'dequeue', null, null],
    ),
    'ok',
  )
  t.is(verdictBy(queueModel(), ...both, ['c', 'dequeue', null, 2]), 'illegal')
  t.is(verdictBy(queueModel(), ...both, ['c', 'dequeue', null, null]), 'illegal')
})

test('a lock has one owner, named by the value or by the process', (t) => {
  t.is(verdictBy(lockModel(), ['a', 'acquire', null, null], ['b', 'acquire', null, null]), 'illegal')
  t.is(
    verdictBy(lockModel(), ['a', 'acquire', null, null], ['b', 'acquire', null, false], ['a', 'release', null, null]),
    'ok',
  )
  t.is(verdictBy(lockModel(), ['a', 'acquire', null, null], ['b', 'release', null, null]), 'illegal')
  t.is(verdictBy(lockModel(), ['a', 'acquire', 'x', null], ['b', 'release', 'x', null]), 'ok')
})

test('a lock with fencing returns a larger token for each acquire', (t) => {
  const twice = (first: number, second: number) =>
    [
      ['a', 'acquire', null, first],
      ['a', 'release', null, null],
      ['b', 'acquire', null, second],
    ] as const

  t.is(verdictBy(lockModel({ fencing: true }), ...twice(1, 2)), 'ok')
  t.is(verdictBy(lockModel({ fencing: true }), ...twice(2, 2)), 'illegal')
  t.is(verdictBy(lockModel(), ...twice(2, 1)), 'ok')
  t.throws(() => verdictBy(lockModel({ fencing: true }), ['a', 'acquire', null, null]), { instanceOf: HistoryError })
})

test('a counter adds 1 by default, and a set holds each element once', (t) => {
  t.is(verdictBy(counterModel(5), ['a', 'add', null, null], ['a', 'add', -3, null], ['r', 'read', null, 3]), 'ok')
  t.is(verdictBy(setModel(), ['a', 'add', 1, null], ['a', 'add', 1, null], ['r', 'read', null, [1]]), 'ok')
  t.is(verdictBy(setModel(), ['a', 'add', 1, null], ['a', 'remove', 1, null], ['r', 'contains', 1, true]), 'illegal')
})

test('an operation unknown to a model is an error that lists the known ones', (t) => {
  for (const model of [registerModel(), keyValueModel(), queueModel(), lockModel(), counterModel(), setModel()]) {
    t.throws(() => verdictBy(model as Model<unknown>, ['p', 'jump', null, null]), {
      instanceOf: HistoryError,
      message: /supports .* and .*, not jump$/,
    })
  }
  t.throws(() => verdictBy(registerModel(), ['p', 'cas', 3, null]), {
    message: 'the value of a cas must be [from, to]',
  })
  t.throws(() => verdictBy(keyValueModel(), ['p', 'put', 3, null]), {
    message: 'the value of a put or append must be a string, not number',
  })
  t.throws(() => verdictBy(counterModel(), ['p', 'add', 0.5, null]), { message: 'the value of add must be an integer' })
  t.throws(() => verdictBy(setModel(), ['p', 'read', null, 3]), { message: 'a read of a set must return a list' })
})

/** Sequential operations: process, f, input, output. */
function verdictBy<S>(model: Model<S>, ...all: readonly (readonly [string, string, unknown, unknown])[]): string {
  const history = all.flatMap(([process, f, input, output]): HistoryEvent[] => [
    { process, type: 'invoke', f, ...(input === null ? {} : { value: input }) },
    { process, type: 'ok', f, value: output },
  ])
  return checkLinearizable(history, model).verdict
}

/** A sequential object. The models are compared with it. */
interface Reference {
  readonly model: Model<never>
  readonly initial: unknown
  /** Draws an operation. `draw(n)` returns an integer below n. */
  ask(draw: (bound: number) => number): { readonly f: string; readonly value?: unknown }
  /** @returns the next state and the answer; `REFUSED` for a `fail` without an error */
  run(state: unknown, asked: { f: string; value: unknown; process: number | string }): readonly [unknown, unknown]
  /** Returns another answer, which may be wrong. */
  alter(f: string, draw: (bound: number) => number): unknown
}

const REFUSED = Symbol('refused')

const register: Reference = {
  model: registerModel() as Model<never>,
  initial: null,
  ask: (draw) => [{ f: 'read' }, { f: 'write', value: draw(3) }, { f: 'cas', value: [draw(3), draw(3)] }][draw(3)]!,
  run(state, { f, value }) {
    if (f === 'read') return [state, state]
    if (f === 'write') return [value, undefined]
    const [from, to] = value as [number, number]
    return from === state ? [to, undefined] : [state, REFUSED]
  },
  alter: (f, draw) =>
    f === 'read' ? [null, 0, 1, 2][draw(4)] : f === 'cas' ? [REFUSED, undefined][draw(2)] : undefined,
}

const keyValue: Reference = {
  model: keyValueModel() as Model<never>,
  initial: '',
  ask: (draw) => [{ f: 'get' }, { f: 'put', value: 'ab'[draw(2)] }, { f: 'append', value: 'xy'[draw(2)] }][draw(3)]!,
  run(state, { f, value }) {
    if (f === 'get') return [state, state]
    return [f === 'put' ? value : `${state}${value}`, undefined]
  },
  alter: (f, draw) => (f === 'get' ? ['', 'a', 'b', 'x', 'ax', 'by', 'xy'][draw(7)] : undefined),
}

const queue: Reference = {
  model: queueModel() as Model<never>,
  initial: [],
  ask: (draw) => (draw(2) === 0 ? { f: 'enqueue', value: draw(3) } : { f: 'dequeue' }),
  run(state, { f, value }) {
    const items = state as unknown[]
    return f === 'enqueue' ? [[...items, value], undefined] : [items.slice(1), items[0] ?? null]
  },
  alter: (f, draw) => (f === 'dequeue' ? [null, 0, 1, 2][draw(4)] : undefined),
}

const lock: Reference = {
  model: lockModel() as Model<never>,
  initial: null,
  ask: (draw) => ({ f: draw(2) === 0 ? 'acquire' : 'release' }),
  run(state, { f, process }) {
    if (f === 'acquire') return state === null ? [process, undefined] : [state, REFUSED]
    return state === process ? [null, undefined] : [state, REFUSED]
  },
  alter: (_f, draw) => [REFUSED, undefined][draw(2)],
}

const counter: Reference = {
  model: counterModel() as Model<never>,
  initial: 0,
  ask: (draw) => (draw(2) === 0 ? { f: 'read' } : { f: 'add', value: draw(4) - 1 }),
  run: (state, { f, value }) => (f === 'read' ? [state, state] : [Number(state) + Number(value), undefined]),
  alter: (f, draw) => (f === 'read' ? draw(6) - 1 : undefined),
}

const set: Reference = {
  model: setModel() as Model<never>,
  initial: [],
  ask: (draw) => {
    const f = ['read', 'contains', 'add', 'add', 'remove'][draw(5)]!
    return f === 'read' ? { f } : { f, value: draw(3) }
  },
  run(state, { f, value }) {
    const items = state as unknown[]
    if (f === 'read') return [state, items]
    if (f === 'contains') return [state, items.includes(value)]
    const others = items.filter((item) => item !== value)
    return [f === 'add' ? [value, ...others] : others, undefined]
  },
  alter: (f, draw) =>
    f === 'read' ? [0, 1, 2].filter(() => draw(2) === 0) : f === 'contains' ? draw(2) === 0 : undefined,
}

const references = { register, keyValue, queue, lock, counter, set }

for (const [name, reference] of Object.entries(references)) {
  test(`the verdict equals that of trying every order: ${name}, as recorded and with one answer changed`, async (t) => {
    const seen = { ok: 0, illegal: 0 }
    await fc.assert(
      fc.property(randomDraws(), (draws) => {
        const history = recorded(reference, draws)
        const all = operations(history)
        const expected = everyOrder(reference, all) ? 'ok' : 'illegal'
        const result = checkLinearizable(history, reference.model)
        seen[expected]++
        const wrong =
          result.verdict !== expected
            ? `${expected} is said to be ${result.verdict}`
            : result.verdict === 'illegal'
              ? problemOfConflict(reference, history, result.conflict)
              : null
        if (wrong !== null) throw new Error([wrong, result, ...history].map((line) => JSON.stringify(line)).join('\n'))
      }),
      { numRuns: times(60, 400) },
    )
    t.true(Math.min(seen.ok, seen.illegal) >= times(1, 40), JSON.stringify(seen))
  })
}

// Without the queue: it remembers the order of its items, so it has unlimited states.
for (const [name, reference] of Object.entries({ register, keyValue, lock, counter, set })) {
  slowTest(`the verdict on longer histories equals that of a simple search with memory: ${name}`, async (t) => {
    const seen = { ok: 0, illegal: 0 }
    await fc.assert(
      fc.property(fc.array(fc.nat(1 << 20), { minLength: 350, maxLength: 400, size: 'max' }), (draws) => {
        const history = recorded(reference, draws, { steps: 330, events: 220, unknown: 3 })
        const expected = someOrder(reference, operations(history)) ? 'ok' : 'illegal'
        seen[expected]++
        return checkLinearizable(history, reference.model, { shrinkSteps: 20_000 }).verdict === expected
      }),
      { numRuns: times(6, 20) },
    )
    t.true(seen.ok >= times(0, 2), JSON.stringify(seen))
  })
}

/**
 * Explains what is wrong with a conflict, or returns null. Its events must be in the history and allow no order, even
 * if every other operation that was not refused took effect at any time after its call, or never.
 */
function problemOfConflict(
  reference: Reference,
  history: readonly HistoryEvent[],
  conflict: readonly HistoryEvent[],
): string | null {
  const places = conflict.map((event) => history.indexOf(event))
  if (places.some((at, i) => at <= (places[i - 1] ?? -1))) return 'the conflict is no part of the history'
  const shown = operations(conflict)
  if (everyOrder(reference, shown)) return 'the conflict allows an order'
  const ended = new Set(shown.filter(({ outcome }) => outcome !== 'unknown').map(({ calledAt }) => places[calledAt]!))
  const all = operations(history).flatMap((operation): Operation[] => {
    if (ended.has(operation.calledAt)) return [operation]
    if (operation.outcome === 'refused') return []
    return [{ ...operation, outcome: 'unknown', output: undefined, returnedAt: Number.POSITIVE_INFINITY }]
  })
  return everyOrder(reference, all) ? 'what was left out explains it' : null
}

function randomDraws(): fc.Arbitrary<number[]> {
  return fc.array(fc.nat(1 << 20), { minLength: 30, maxLength: 60, size: 'max' })
}

/** A valid history of one object with three clients, in which one answer may then be changed. */
function recorded(
  reference: Reference,
  draws: readonly number[],
  most = { steps: 24, events: 13, unknown: 13 },
): HistoryEvent[] {
  let next = 0
  const draw = (bound: number): number => draws[next++ % draws.length]! % bound
  const history: HistoryEvent[] = []
  const ends: number[] = []
  const clients = [0, 1, 2].map((process) => ({
    process,
    f: '',
    value: undefined as unknown,
    answer: undefined as unknown,
    phase: 0,
  }))
  let state = reference.initial
  let unknown = 0
  const end = (client: (typeof clients)[number], done: boolean): void => {
    const { process, f, answer } = client
    client.phase = 0
    if (!done || (unknown < most.unknown && draw(8) === 0)) {
      unknown++
      history.push({ process, type: 'info', f })
    } else {
      ends.push(history.length)
      history.push(completed(process, f, answer))
    }
  }
  for (let i = 0; i < most.steps; i++) {
    const client = clients[draw(3)]!
    if (client.phase === 0 && history.length < most.events) {
      const { f, value } = reference.ask(draw)
      Object.assign(client, { f, value, phase: 1 })
      history.push({ process: client.process, type: 'invoke', f, value })
    } else if (client.phase === 1) {
      if (unknown < most.unknown && draw(10) === 0) end(client, false)
      else {
        const [after, answer] = reference.run(state, client)
        state = after
        Object.assign(client, { answer, phase: 2 })
      }
    } else if (client.phase === 2) end(client, true)
  }
  if (ends.length > 0 && draw(4) > 0) {
    const at = ends[draw(ends.length)]!
    const { process, f } = history[at]!
    history[at] = completed(process, f, reference.alter(f, draw))
  }
  return history
}

function completed(process: number | string, f: string, answer: unknown): HistoryEvent {
  return answer === REFUSED ? { process, type: 'fail', f } : { process, type: 'ok', f, value: answer }
}

/** Reference implementation of the search: tries every order of every subset of the operations of unknown outcome. */
function everyOrder(reference: Reference, left: readonly Operation[], state: unknown = reference.initial): boolean {
  if (left.every(({ outcome }) => outcome === 'unknown')) return true
  return left.some((operation) => {
    const others = left.filter((other) => other !== operation)
    if (others.some(({ returnedAt }) => returnedAt < operation.calledAt)) return false
    const { f, input: value, process } = operation
    const [after, answer] = reference.run(state, { f, value, process })
    return fits(operation, answer) && everyOrder(reference, others, after)
  })
}

/**
 * A faster reference implementation for longer histories. It remembers visited configurations by their text, and skips
 * nothing.
 */
function someOrder(reference: Reference, all: readonly Operation[]): boolean {
  const tried = new Set<string>()
  const from = (taken: ReadonlySet<number>, first: number, state: unknown): boolean => {
    let next = first
    while (next < all.length && (taken.has(next) || all[next]!.outcome === 'unknown')) next++
    if (next === all.length) return true
    const here = `${[...taken].filter((index) => index >= first || all[index]!.outcome === 'unknown').sort()} ${next} ${JSON.stringify(state)}`
    if (tried.has(here)) return false
    tried.add(here)
    let end = Number.POSITIVE_INFINITY
    for (const [index, { returnedAt }] of all.entries()) if (!taken.has(index)) end = Math.min(end, returnedAt)
    return all.some((operation, index) => {
      if (taken.has(index) || operation.calledAt > end) return false
      const { f, input: value, process } = operation
      const [after, answer] = reference.run(state, { f, value, process })
      return fits(operation, answer) && from(new Set([...taken, index]), next, after)
    })
  }
  return from(new Set(), 0, reference.initial)
}

function fits({ outcome, output }: Action, answer: unknown): boolean {
  if (outcome === 'unknown') return true
  if (outcome === 'refused' || answer === REFUSED) return outcome === 'refused' && answer === REFUSED
  const comparable = (value: unknown): string =>
    JSON.stringify(Array.isArray(value) ? [...value].sort() : value) ?? 'nothing'
  return comparable(output) === comparable(answer)
}
