import { createContext, Script } from 'node:vm'
import { actor, protocol, SeededRandom } from '@troupe/core'
import { slowTest } from '@troupe/test-tools/slow-suite'
import test from 'ava'
import * as fc from 'fast-check'
import type { HistoryEvent } from '../checkers/history.ts'
import { linearizable } from '../checkers/linearizability.ts'
import { registerModel } from '../checkers/models/register.ts'
import { sessions } from '../checkers/sessions.ts'
import { FAULT_KINDS } from '../nemesis/fault-options.ts'
import type { NemesisOperation } from '../nemesis/nemesis.ts'
import { drawNemesis } from '../nemesis/swarm.ts'
import { type Coverage, NO_COVERAGE } from '../simulation/coverage.ts'
import type { Run, SimulateOptions } from '../simulation/run.ts'
import { type Scenario, scenario } from '../simulation/scenario.ts'
import { simulate } from '../simulation/simulate.ts'
import { RunLimitError } from '../simulation/simulation-error.ts'
import type { TraceEvent } from '../simulation/trace.ts'
import type { Violation } from '../simulation/violation.ts'
import { ddmin } from './ddmin.ts'
import { firstDifference } from './determinism.ts'
import type { Diagram } from './diagram.ts'
import { assertNoViolations, type ExploreOptions, explore, NothingTestedError } from './explore.ts'
import { formatRepro, parseRepro, type Repro, ReproFormatError, replay, simulateOptions } from './repro.ts'
import { parseSeed, seedAt } from './seeds.ts'
import { type ShrinkProgress, shrink } from './shrinker.ts'
import { spaceTime } from './space-time.ts'
import { SPACE_TIME_SCRIPT } from './space-time-script.ts'
import { troubles } from './story.ts'
import { Sweep } from './sweep.ts'
import { timeline } from './timeline.ts'

interface Register {
  write: (value: number) => void
  read: () => number | null
}
const Register = protocol<Register>('register')

/** A deliberate bug: acknowledged writes are kept in memory only, and lost in a crash. */
const behavior = actor(Register, () => {
  let value: number | null = null
  return {
    write: (next) => {
      value = next
    },
    read: () => value,
  }
})

const forgetful = scenario({
  name: 'forgetful',
  nodes: 1,
  clients: 1,
  durationMs: 20_000,
  faults: { kinds: ['crash', 'clock'], maxDown: 1, meanGapMs: 2_000 },
  async start(node) {
    const system = await node.createSystem()
    system.register(Register, system.spawn(behavior))
  },
  async client(client) {
    const find = () => client.system.find(Register, { timeoutMs: 500 })
    const options = { timeoutMs: 1_000 }
    if (client.random.below(2) === 0) {
      await client.operation('read', { read: true }, async () => (await find()).ask('read', undefined, options))
    } else {
      const value = client.unique()
      await client.operation('write', { value }, async () => (await find()).ask('write', value, options))
    }
  },
  checkers: [linearizable(registerModel())],
})

slowTest('a failure that explore finds is reported, reduced, saved and replayed to the same hash', async (t) => {
  const exploration = await explore(forgetful, { seeds: 50 })

  const error = t.throws(() => assertNoViolations(exploration), { code: 'VIOLATIONS_FOUND' })
  t.regex(error.message, /replay: await simulate\(\{ scenario: forgetful, seed: \d+ \}\)\n +ms {2}n1\n/)

  const { run, violation } = exploration.failures[0]!
  // No limit, as a busy machine may delay a run.
  const unhurried: typeof simulate = (options) =>
    simulate({ ...options, turnLimitMs: 600_000, runLimitMs: Number.POSITIVE_INFINITY })
  const small = await shrink(run, forgetful, { violation, simulate: unhurried, budgetMs: Number.POSITIVE_INFINITY })
  t.deepEqual(
    small.nemesis.map(({ op }) => op),
    ['crash', 'start'],
  )
  t.true(small.operations <= 20, `${small.operations} operations`)

  const repro = parseRepro(formatRepro(small))
  const again = await replay(repro, forgetful)
  t.is(again.hash, repro.hash)
  t.is(JSON.stringify(again.violations[0]), JSON.stringify(repro.violation))
  t.regex(timeline(again), /! c1\S* write \d+ \.\. ok/)
  t.regex(spaceTime(again), /"ask write #\d+"/)
})

slowTest('a run has the same hash if its faults come from a list, and if its events are recorded', async (t) => {
  for (const seed of [1, 'd6ea1e4+0']) {
    for (const mode of ['explore', 'fifo'] as const) {
      const run = await simulate({ scenario: forgetful, seed, mode })
      const options = simulateOptions(forgetful, run.seed, { ...run.draws, ...run, mode, nodes: 1 })

      t.is((await simulate({ ...options, record: true })).hash, run.hash)
    }
  }
})

test('explore reports a scenario that keeps state between runs, with the first event that differs', async (t) => {
  let runs = 0
  const leaky = scenario({
    name: 'leaky',
    nodes: 1,
    clients: 1,
    durationMs: 1_000,
    faults: false,
    start: (node) => node.createSystem(),
    async client(client) {
      // Like a cache at the top level of a module.
      await client.operation(runs > 1 ? 'warm' : 'cold', {}, async () => runs++)
    },
  })

  const { failures } = await explore(leaky, { seeds: 1 })

  t.is(failures[0]!.violation.kind, 'nondeterminism')
  t.regex(failures[0]!.violation.message, /^two runs of the same seed differ; events 0 to 1024 differ/)
})

const toy: Scenario = { name: 'toy', nodes: 1, faults: false, start: () => {} }
const violation = (kind: Violation['kind'], name: string): Violation => ({ kind, name, message: 'oh', atMs: 5 })

/** Creates runs that violate what `faults` says for their seed, and nothing else. */
function fakeSimulate(
  faults: Record<number, Violation[]> = {},
  runs: (number | string)[] = [],
): ExploreOptions['simulate'] {
  return async ({ seed }: SimulateOptions) => {
    runs.push(seed)
    return outcome(String(seed), faults[Number(seed)] ?? [])
  }
}

function outcome(seed: string, violations: Violation[], trace: TraceEvent[] = [], hash = seed.padStart(16, '0')): Run {
  const draws = { nodes: 1, clients: 0, durationMs: 100, operations: 0 }
  const parts = {
    coverage: NO_COVERAGE,
    history: [],
    checkpoints: [],
    nemesis: [],
    messageFaults: [],
    nodes: ['n1'],
    draws,
  }
  return { scenario: 'toy', seed, violations, hash, events: 10, simulatedMs: 100, trace, ...parts }
}

test('explore runs each seed, one in twenty of them twice, and adds up events and times', async (t) => {
  const runs: (number | string)[] = []
  const progress: number[] = []
  let nowMs = 0
  const clock = { now: () => nowMs++, wall: () => 0 }

  const result = await explore(toy, {
    seeds: 40,
    from: 5,
    clock,
    simulate: fakeSimulate({}, runs)!,
    onProgress: ({ seeds }) => progress.push(seeds),
  })

  t.like(result, { scenario: 'toy', seeds: 40, events: 400, simulatedMs: 4_000, failures: [], wallMs: 1 })
  t.is(runs.length, 42)
  t.is(new Set(runs).size, 40)
  t.deepEqual(
    progress,
    Array.from({ length: 40 }, (_, i) => i + 1),
  )
  t.notThrows(() => assertNoViolations(result))
})

test('explore runs as many seeds again after a failure, and returns one failure of each class', async (t) => {
  const faults = {
    4: [violation('safety', 'a')],
    6: [violation('safety', 'a')],
    8: [violation('safety', 'a'), violation('safety', 'b')],
    17: [violation('crash', 'a')],
    90: [violation('safety', 'z')],
  }
  const all = await explore(toy, { seeds: 100, stopAt: 'never', simulate: fakeSimulate(faults)! })
  const some = await explore(toy, { seeds: 100, simulate: fakeSimulate(faults)! })

  t.deepEqual(
    some.failures.map(({ seed, violation }) => `${seed} ${violation.kind} ${violation.name}`),
    ['4 safety a', '8 safety b', '17 crash a'],
  )
  t.is(some.seeds, 36)
  t.is(all.failures.length, 5)
  t.is(all.seeds, 100)
})

test('explore returns the same result in whatever order the seeds end', (t) => {
  const orders = [
    [0, 1, 2, 3, 4, 5, 6, 7, 8, 9],
    [9, 8, 7, 6, 5, 4, 3, 2, 1, 0],
    [3, 2, 8, 1, 9, 0, 4, 7, 6, 5],
  ]
  const results = orders.map((order) => {
    const sweep = new Sweep(10, 'x', 'first-of-each-kind')
    for (const index of order) sweep.add(index, outcome(`x+${index}`, index >= 3 ? [violation('safety', 'a')] : []))
    return { ...sweep.progress, failures: sweep.failures, isDone: sweep.isDone, next: sweep.next()?.seed }
  })

  t.like(results[0], { seeds: 8, of: 8, violations: 5, isDone: true, next: 'x+0' })
  t.deepEqual(results[1], results[0])
  t.deepEqual(results[2], results[0])
})

test('assertNoViolations throws with the seed, the violation, and the line that replays it', async (t) => {
  const faults = { 3: [{ ...violation('safety', 'lost-write'), node: 'n2' }] }
  const number = await explore(toy, { seeds: 9, simulate: fakeSimulate(faults)!, mode: 'fifo' })
  const text = await explore(toy, {
    seeds: 1,
    from: 'abc',
    simulate: async () => outcome('abc+0', [violation('crash', 'thrown')]),
  })

  t.throws(() => assertNoViolations(number), {
    code: 'VIOLATIONS_FOUND',
    message:
      /seed 3: safety violation lost-write at 5 ms on n2: oh\nreplay: await simulate\(\{ scenario: toy, seed: 3, mode: 'fifo' \}\)/,
  })
  t.throws(() => assertNoViolations(text), { message: /simulate\(\{ scenario: toy, seed: "abc\+0" \}\)/ })
})

test('a run that differs for the same seed is a violation that names the first event that differs', async (t) => {
  let runs = 0
  const simulate = async ({ record }: SimulateOptions): Promise<Run> => {
    runs++
    const events = [0, 1, 2].map((i): TraceEvent => {
      const kind = 'sent'
      return { atMs: i, node: 'n1', kind, peer: 'n2', n: i, text: i === 1 ? `put ${runs % 2}` : 'put' }
    })
    return outcome('0', [], record === true ? events : [], (runs % 2).toString(16).padStart(16, '0'))
  }

  const { failures } = await explore(toy, { seeds: 1, simulate })

  t.like(failures[0]!.violation, { kind: 'nondeterminism', name: 'trace', atMs: 1, node: 'n1' })
  t.regex(
    failures[0]!.violation.message,
    /"1 ms n1 sent n2 frame 1 put 1" where the second recorded "1 ms n1 sent n2 frame 1 put 0"/,
  )
  t.deepEqual((await explore(toy, { seeds: 1, simulate, recheckOneIn: 0 })).failures, [])
})

test('firstDifference finds the first checkpoint that differs by bisection', (t) => {
  for (let length = 0; length < 20; length++) {
    const same = Array.from({ length }, (_, i) => `${i}`)
    t.is(firstDifference(same, same), length)
    for (let at = 0; at < length; at++) {
      t.is(
        firstDifference(
          same,
          same.map((hash, i) => (i < at ? hash : `x${hash}`)),
        ),
        at,
      )
      t.is(firstDifference(same, same.slice(0, at)), at)
    }
  }
})

test('assertNoViolations throws if nothing was tested, with the reason and a way out', async (t) => {
  const exploring = async (coverage: Partial<Coverage>, parts: Partial<Scenario>): Promise<unknown> => {
    const simulate = async (): Promise<Run> => ({ ...outcome('1', []), coverage: { ...NO_COVERAGE, ...coverage } })
    const exploration = await explore({ ...toy, ...parts }, { seeds: 2, recheckOneIn: 0, simulate })
    try {
      assertNoViolations(exploration)
    } catch (error) {
      if (error instanceof NothingTestedError) return error.message
      throw error
    }
    return exploration.caveats.map(({ name }) => name)
  }
  const checkers = [sessions()]
  const invariant = (): null => null

  t.is(
    await exploring({ info: 3, error: 'x is no function' }, { clients: 1, invariant }),
    'toy, 2 seeds: none of the 6 client operations was answered, so nothing was tested; the first ended with: x is no function',
  )
  t.regex(String(await exploring({ info: 1 }, { clients: 1, invariant })), /they never completed/)
  t.regex(String(await exploring({}, { clients: 1, checkers })), /clients recorded no operation: check that "client"/)
  t.regex(String(await exploring({}, { checkers })), /no history to check: set "clients"/)
  t.deepEqual(await exploring({ ok: 1, isLinked: true }, { clients: 1, checkers, nodes: 2 }), [])
  t.deepEqual(await exploring({ ok: 1 }, { clients: 1, checkers, nodes: { min: 1, max: 2 } }), ['unlinked'])
  t.deepEqual(await exploring({ ok: 1 }, { clients: 1, checkers, nodes: ['a'] }), [])
  t.deepEqual(await exploring({ ok: 1 }, { clients: 1 }), ['unjudged'])
  t.deepEqual(await exploring({}, { clients: 1, invariant }), ['unrecorded'])
  t.deepEqual(await exploring({ ok: 1, undecided: 'too long' }, { clients: 1, checkers }), ['undecided'])
  const crashing = async (parts: Partial<Scenario>): Promise<unknown> =>
    await exploring({ ok: 1, isLinked: true }, { checkers, clients: 1, ...parts })
  t.deepEqual(await crashing({ nodes: 2, faults: { kinds: ['crash'] } }), ['uncrashed'])
  t.deepEqual(await crashing({ nodes: 1, faults: {} }), ['uncrashed'])
  t.deepEqual(await crashing({ nodes: 2, faults: { kinds: ['pause'] } }), [])
  t.deepEqual(await crashing({ nodes: 2, faults: { maxDown: 1 } }), [])
  t.deepEqual(await crashing({ nodes: 3, faults: {} }), [])
})

test('explore returns what it has when its signal aborts, and rejects unknown options', async (t) => {
  const controller = new AbortController()
  const onProgress = ({ seeds }: { seeds: number }): void => (seeds === 3 ? controller.abort() : undefined)

  const result = await explore(toy, { seeds: 9, simulate: fakeSimulate()!, signal: controller.signal, onProgress })

  t.is(result.seeds, 3)
  await t.throwsAsync(explore(toy, { seed: 3 } as object), { message: /did you mean "seeds"/ })
})

const repro: Repro = {
  format: 1,
  scenario: 'counter',
  seed: 'abc123+4',
  nodes: 3,
  clients: 2,
  operations: 9,
  durationMs: 1_500,
  mode: 'explore',
  nemesis: [
    { atMs: 100, op: 'crash', node: 'n1' },
    { atMs: 200, op: 'heal' },
  ],
  messageFaults: [],
  violation: { kind: 'safety', name: 'counter', message: 'lost "3"', atMs: 1_400 },
  hash: '0123456789abcdef',
}

test('parseRepro reads what formatRepro writes, with one line for each fault', (t) => {
  const text = formatRepro(repro)

  t.deepEqual(parseRepro(text), repro)
  t.true(text.includes('\n    {"atMs":100,"op":"crash","node":"n1"},\n'))
})

test('parseRepro rejects an invalid file with the reason', (t) => {
  const refused = (change: object, message: RegExp): void => {
    t.throws(() => parseRepro(JSON.stringify({ ...repro, ...change })), { instanceOf: ReproFormatError, message })
  }
  refused({ format: 2 }, /written by a newer version of Troupe \(format 2\)/)
  refused({ seed: 3 }, /seed must be a string, got 3/)
  refused({ nemesis: {} }, /nemesis must be a list/)
  refused({ nodes: undefined }, /nodes must be a number from 1 to 1,000, got nothing/)
  refused({ nemesis: [{ op: 'crash', node: 'n1' }] }, /nemesis: atMs must be a time/)
  for (const operation of [
    { op: 'toString', node: 'n1' },
    { op: 'advance', node: 'n1' },
    { op: '__proto__', node: 'n1' },
    { op: 'partition' },
    { op: 'partition', groups: ['n1'] },
    { op: 'cut', from: 'n1' },
    { op: 'clock', node: 'n1', driftPpm: -1_000_000 },
    { op: 'slow', node: 'n1', turnMs: '3' },
    { op: 'heal', atMs: -1 },
    { op: 'partition', groups: [['n1', 'n2'], ['n1']] },
    { op: 'disk', node: 'n1', changes: { latencyMs: 5 } },
    { op: 'disk', node: 'n1', changes: { meanLatencyMs: 'long' } },
  ])
    refused({ nemesis: [{ atMs: 1, ...operation }] }, /nemesis: /)
  refused({ messageFaults: [{ link: 'n1>n2', n: 1, fault: 'constructor' }] }, /messageFaults must be a list/)
  for (const network of [{ latencyMs: 5 }, { minLatencyMs: 'x' }, { minLatencyMs: 5, meanLatencyMs: 1 }])
    refused({ network }, /network must be a link model/)
  refused({ nodes: 1e15 }, /nodes must be a number from 1 to 1,000/)
  refused({ nodes: 0 }, /nodes must be a number from 1/)
  refused({ durationMs: 0.5 }, /durationMs must be a positive integer/)
  refused({ messageFaults: {} }, /messageFaults must be a list/)
  refused({ hash: 'x' }, /hash must be 16/)
  t.throws(() => parseRepro('[1]'), { message: /must be an object/ })
  t.throws(() => parseRepro('{'), { code: 'REPRO_FORMAT', message: /not a valid repro.json: / })
})

test('parseRepro rejects an unknown fault, which would replay without a violation', (t) => {
  const refused = (item: unknown, message: RegExp): void => {
    t.throws(() => parseRepro(JSON.stringify({ ...repro, nemesis: [item] })), { code: 'REPRO_FORMAT', message })
  }
  refused({ op: 'crash' }, /nemesis: atMs must be a time in ms, got \{"op":"crash"\}/)
  refused({ atMs: 1, op: 'partitoin', groups: [] }, /nemesis: op must be one of crash, .*partition.*, got \{/)
  refused(
    { atMs: 1, op: 'partition', group: [['n1']] },
    /nemesis: partition has no field "group" \(its fields: groups, oneWay\),/,
  )
  refused({ atMs: 1, op: 'partition', groups: 'n1' }, /nemesis: partition needs a valid "groups"/)
  refused({ atMs: 1, op: 'crash' }, /nemesis: crash needs a valid "node"/)
  refused({ atMs: 1, op: 'heal', node: 'n1' }, /nemesis: heal has no field "node"/)
  refused(null, /nemesis: each fault must be/)
})

slowTest('parseRepro reads every fault that a seed can draw', (t) => {
  const targets = { nodes: ['n1', 'n2', 'n3'], clients: ['c1'], durationMs: 30_000, hasLeader: true, procedures: ['a'] }
  const ops = new Set<string>()
  for (let seed = 0; seed < 60; seed++) {
    const options = { kinds: FAULT_KINDS, versions: ['2'], meanGapMs: 300 }
    const nemesis = drawNemesis(new SeededRandom(seed), targets, options)
    t.deepEqual(parseRepro(formatRepro({ ...repro, nemesis })).nemesis, nemesis)
    for (const { op } of nemesis) ops.add(op)
  }
  t.true(ops.size > 12, [...ops].join(' '))
})

test('seedAt adds to numbers, appends a number to texts, and parseSeed reads both', (t) => {
  t.deepEqual([seedAt(7, 0), seedAt(7, 3)], [7, 10])
  t.deepEqual([seedAt('abc123', 0), seedAt('abc123', 3)], ['abc123+0', 'abc123+3'])
  t.deepEqual([seedAt('a+b+7', 0), seedAt('a+b+7', 3)], ['a+b+7', 'a+b+10'])
  for (const seed of [0, 12, 'abc123+0', '007', '1234567890123456', '-1']) t.is(parseSeed(String(seed)), seed)
})

const toyScenario: Scenario = { name: 'toy', nodes: 5, clients: 4, start: () => {} }
const lost: Violation = { kind: 'safety', name: 'lost-write', message: 'lost', atMs: 2_345.6 }

const nemesis: readonly NemesisOperation[] = Array.from({ length: 40 }, (_, i) => {
  const atMs = 101.5 + i * 97
  if (i % 4 === 0) return { atMs, op: 'crash', node: i % 8 === 0 ? 'n1' : `n${(i % 5) + 1}` }
  if (i % 4 === 1) return { atMs, op: 'partition', groups: [['n1', 'n5'], ['n2', 'n3'], ['c4']] }
  return i % 4 === 2 ? { atMs, op: 'cut', from: 'n1', to: 'c3' } : { atMs, op: 'heal' }
})
const messageFaults = Array.from({ length: 30 }, (_, n) => ({
  link: n % 3 === 0 ? 'n4>n1' : 'n1>n2',
  n,
  fault: 'delay' as const,
  delayMs: 123.4,
}))

/** A run that loses a write when n1 crashes after 300 ms, frame 7 is late, and the operations 2 and 5 are done. */
function simulateToy(options: SimulateOptions): Run {
  const draws = {
    nodes: options.nodes ?? 5,
    clients: options.clients ?? 4,
    durationMs: options.durationMs ?? 30_000,
    operations: options.operations ?? 200,
  }
  const plan = { nemesis: options.nemesis ?? nemesis, messageFaults: options.messageFaults ?? messageFaults }
  const crashes = plan.nemesis.some((each) => each.op === 'crash' && each.node === 'n1' && each.atMs > 300)
  const isLate = plan.messageFaults.some(({ link, n }) => link === 'n1>n2' && n === 7)
  const isDone = (n: number): boolean => n <= draws.operations && options.leftOut?.includes(n) !== true
  const fails = crashes && isLate && draws.nodes >= 2 && draws.clients >= 1 && [2, 5].every(isDone)
  // A plan that is too small causes another violation, as with real clusters.
  const other: Violation = { kind: 'liveness', name: 'lost-write', message: 'stuck', atMs: 1 }
  return {
    scenario: 'toy',
    seed: String(options.seed),
    violations: fails && draws.durationMs > 900 ? [other, lost] : [other],
    history: [],
    hash: JSON.stringify({ draws, plan }).length.toString(16).padStart(16, '0'),
    checkpoints: [],
    events: 1,
    simulatedMs: draws.durationMs,
    nodes: ['n1', 'n2', 'n3', 'n4', 'n5'],
    trace: [],
    coverage: NO_COVERAGE,
    draws,
    ...plan,
  }
}
const simulateSoon = async (options: SimulateOptions): Promise<Run> => simulateToy(options)
const run = simulateToy({ scenario: toyScenario, seed: 7 })

test('shrink keeps only what the same violation needs, with rounded times', async (t) => {
  const repro = await shrink(run, toyScenario, { simulate: simulateSoon, violation: lost })

  t.like(repro, {
    format: 1,
    scenario: 'toy',
    seed: '7',
    nodes: 2,
    clients: 1,
    operations: 5,
    leftOut: [1, 3, 4],
    mode: 'fifo',
  })
  t.deepEqual(repro.network, { kind: 'ordered', minLatencyMs: 1, meanLatencyMs: 1 })
  t.true(repro.durationMs > 900 && repro.durationMs < 1_000, `${repro.durationMs}`)
  t.deepEqual(repro.violation, lost)
  t.is(repro.nemesis.length, 1)
  t.like(repro.nemesis[0], { op: 'crash', node: 'n1' })
  t.is(repro.nemesis[0]!.atMs % 100, 0)
  t.deepEqual(repro.messageFaults, [{ link: 'n1>n2', n: 7, fault: 'delay', delayMs: 1_000 }])
  t.is(repro.hash, simulateToy(simulateOptions(toyScenario, '7', repro)).hash)
})

test('shrink removes the faults of a node together with the node', async (t) => {
  const plans: ShrinkProgress['plan'][] = []
  await shrink(run, toyScenario, {
    simulate: simulateSoon,
    violation: lost,
    onProgress: ({ plan }) => plans.push(plan),
  })

  for (const plan of plans) {
    const text = JSON.stringify([plan.nemesis, plan.messageFaults])
    for (let node = plan.nodes + 1; node <= 5; node++) t.false(text.includes(`n${node}`), text)
    for (let client = plan.clients + 1; client <= 4; client++) t.false(text.includes(`c${client}`), text)
  }
})

slowTest('shrink leaves out the parts of a generated input that the violation does not need', async (t) => {
  const generated = scenario({
    name: 'generated',
    faults: false,
    durationMs: 1,
    start: () => {},
    async settle(cluster) {
      const letters = cluster.shrinkable([...'abcdefgh']).join('')
      if (/c.*f/.test(letters)) throw new Error(`fails with "${letters}"`)
    },
  })
  const run = await simulate({ scenario: generated, seed: 1 })

  const repro = await shrink(run, generated)

  t.regex(run.violations[0]!.message, /fails with "abcdefgh"/)
  t.regex(repro.violation.message, /fails with "cf"/)
  t.is((await replay(repro, generated)).hash, repro.hash)
})

test('shrink returns its best result when its budget of real time is spent or its signal aborts', async (t) => {
  for (const limit of [0, 3, 40]) {
    let nowMs = 0
    let runs = 0
    const timed = async (options: SimulateOptions): Promise<Run> => {
      nowMs += 1_000
      runs++
      return simulateToy(options)
    }
    const clock = { now: () => nowMs, wall: () => 0 }

    const repro = await shrink(run, toyScenario, { simulate: timed, violation: lost, budgetMs: limit * 1_000, clock })

    t.is(runs, limit)
    t.true(simulateToy(simulateOptions(toyScenario, '7', repro)).violations.includes(lost))
  }
  const aborted = await shrink(run, toyScenario, {
    simulate: simulateSoon,
    violation: lost,
    signal: AbortSignal.abort(),
  })
  t.deepEqual(aborted.nemesis, nemesis)
})

test('shrink gives up a candidate that takes several times as long as the present result', async (t) => {
  let nowMs = 0
  const limits: (number | undefined)[] = []
  const timed = async (options: SimulateOptions): Promise<Run> => {
    limits.push(options.runLimitMs)
    // With constant latencies this cluster takes far longer.
    const takesMs = options.scenario.network === undefined ? 2_000 : 1_000_000
    nowMs += Math.min(takesMs, options.runLimitMs ?? Number.POSITIVE_INFINITY)
    if (options.runLimitMs !== undefined && takesMs > options.runLimitMs) throw new RunLimitError(options.runLimitMs)
    return simulateToy(options)
  }
  const clock = { now: () => nowMs, wall: () => 0 }

  const repro = await shrink(run, toyScenario, { simulate: timed, violation: lost, budgetMs: 1_000_000, clock })

  t.is(repro.network, undefined)
  t.is(repro.nemesis.length, 1)
  t.deepEqual([limits[0], limits[1]], [1_000_000, 4_000])
  t.true(nowMs < 1_000_000, `${nowMs} ms`)
})

test('shrink reports each step, and its results never grow', async (t) => {
  const seen: ShrinkProgress[] = []

  await shrink(run, toyScenario, {
    simulate: simulateSoon,
    violation: lost,
    onProgress: (progress) => seen.push(progress),
  })

  t.deepEqual(
    [...new Set(seen.map(({ step }) => step))],
    ['again', 'horizon', 'nodes', 'clients', 'operations', 'nemesis', 'message faults', 'delays'],
  )
  for (const [i, { tried, kept, plan }] of seen.entries()) {
    t.is(tried, i + 1)
    if (i > 0) t.true(plan.nemesis.length <= seen[i - 1]!.plan.nemesis.length && kept >= seen[i - 1]!.kept)
  }
})

slowTest('shrink reduces a livelock like any other failure [real time] [release]', async (t) => {
  const Circle = protocol<{ go: () => void }>('circle')
  const circling: Scenario = {
    name: 'circling',
    clients: 2,
    durationMs: 5_000,
    async start(node) {
      const system = await node.createSystem({ seeds: node.others })
      const circle = actor(Circle, (context) => ({ go: () => context.self.tell('go') }))
      const ref = system.spawn(circle, { name: 'one' })
      if (node.incarnation > 1) node.runtime.scheduler.after(10, () => ref.tell('go'))
    },
    client: async (client) => void (await client.operation('rest', {}, async () => {})),
  }
  const nemesis = [100, 900, 1_700].flatMap((atMs): NemesisOperation[] => [
    { atMs, op: 'pause', node: 'n2' },
    { atMs: atMs + 50, op: 'crash', node: 'n1' },
    { atMs: atMs + 300, op: 'start', node: 'n1' },
    { atMs: atMs + 400, op: 'resume', node: 'n2' },
  ])

  // On a busy machine, the default budget ends before the repro is minimal.
  const repro = await shrink(await simulate({ scenario: circling, seed: 1, nemesis }), circling, { budgetMs: 600_000 })
  const again = await replay(repro, circling)

  t.like(repro.violation, { kind: 'crash', name: 'livelock', node: 'n1' })
  t.regex(repro.violation.message, /\/user\/one with "go"/)
  t.true(repro.nemesis.length <= 2 && repro.nodes === 1 && repro.operations === 0, JSON.stringify(repro))
  t.is(again.hash, repro.hash)
  t.true(timeline(again).includes('VIOLATION crash livelock on n1'))
})

slowTest(
  'a replay does not take a long turn that ends for the livelock of its repro [real time] [release]',
  async (t) => {
    const { cpuUsage } = process
    const slow: Scenario = {
      name: 'slow',
      nodes: 1,
      durationMs: 100,
      faults: false,
      start() {
        for (const start = cpuUsage(); cpuUsage(start).user < 800_000;);
      },
    }
    const run = await simulate({ scenario: slow, seed: 1 })
    const violation = { kind: 'crash', name: 'livelock', message: 'found on a busy machine', atMs: 0 } as const

    const repro = await shrink(run, slow, { violation, budgetMs: 3_000 })

    t.deepEqual(repro.violation, violation)
    t.deepEqual((await replay(repro, slow)).violations, [])
  },
)

test('shrink rejects a run without violations, and unknown options', async (t) => {
  await t.throwsAsync(shrink({ ...run, violations: [] }, toyScenario), { instanceOf: RangeError, message: /seed 7/ })
  const options = { budgetMS: 1 }
  await t.throwsAsync(shrink(run, toyScenario, options as object), { message: /budgetMs/ })
})

test('ddmin keeps exactly the items that fail together, in order', async (t) => {
  await fc.assert(
    fc.property(fc.integer({ min: 1, max: 60 }), fc.array(fc.nat(59), { maxLength: 6 }), async (size, picks) => {
      const items = numbers(size)
      const culprits = [...new Set(picks.map((pick) => pick % size))].sort((a, b) => a - b)

      const rest = await ddmin(items, (part) => culprits.every((culprit) => part.includes(culprit)))

      t.deepEqual(rest, culprits)
    }),
  )
})

test('ddmin returns a failing part of the list, in order, that needs each of its items', async (t) => {
  await fc.assert(
    fc.property(fc.integer({ min: 1, max: 24 }), fc.integer(), async (size, salt) => {
      const items = numbers(size)
      // Not monotonic, like a real test that fails for more than one reason.
      const fails = (part: readonly number[]): boolean =>
        part.length === size || part.reduce((sum, item) => Math.imul(sum ^ item, 0x9e3779b1), salt) % 5 === 0

      const rest = await ddmin(items, fails)

      t.true(fails(rest))
      t.deepEqual(
        rest,
        items.filter((item) => rest.includes(item)),
      )
      for (const left of rest) t.false(fails(rest.filter((item) => item !== left)))
    }),
  )
})

test('ddmin takes at most n² + 3n tests, 25 for one item of 1,000, and one if the empty list fails', async (t) => {
  const count = async (size: number, fails: (part: readonly number[]) => boolean): Promise<number> => {
    let asked = 0
    await ddmin(numbers(size), (part) => {
      asked++
      return fails(part)
    })
    return asked
  }

  t.is(await count(500, () => true), 1)
  t.true((await count(1_000, (part) => part.includes(700))) <= 25)
  for (const size of [1, 2, 7, 30])
    t.true((await count(size, (part) => part.length === size)) <= size * size + 3 * size, `${size}`)
})

test('ddmin returns its best result if all further tests pass', async (t) => {
  let asked = 0

  const rest = await ddmin(numbers(64), (part) => ++asked <= 4 && part.includes(5))

  t.true(rest.length < 64 && rest.includes(5))
})

function numbers(size: number): number[] {
  return Array.from({ length: size }, (_, i) => i)
}

// Diagrams and timelines

const HOSTILE = '</script><img src=x onerror=alert(1)>&amp;"\'<!--'

const frame = { link: 1, sizeBytes: 9 }
const trace: readonly TraceEvent[] = [
  { atMs: 0, node: 'n1', kind: 'started' },
  { atMs: 10, node: 'n1', kind: 'sent', peer: 'n2', n: 1, text: HOSTILE, ...frame },
  { atMs: 11, node: 'c1', kind: 'invoke', process: 'c1.2', text: 'read' },
  { atMs: 12, node: 'n1', kind: 'sent', peer: 'n2', n: 2, text: 'put', ...frame },
  { atMs: 12, node: 'n1', kind: 'duplicated', peer: 'n2', n: 2, ...frame },
  { atMs: 15, node: 'n2', kind: 'received', peer: 'n1', n: 1, ...frame },
  { atMs: 16, node: 'n2', kind: 'received', peer: 'n1', n: 2, ...frame },
  { atMs: 17, node: 'n2', kind: 'dropped', peer: 'n1', n: 2, text: 'loss', ...frame },
  { atMs: 18, node: 'n2', kind: 'sent', peer: 'n1', n: 1, text: 'late', ...frame },
  { atMs: 20, node: 'n2', kind: 'paused' },
  { atMs: 25, node: 'n2', kind: 'crashed' },
  { atMs: 40, node: 'n2', kind: 'started' },
  { atMs: 42, node: 'c10', kind: 'linked', peer: 'c2' },
]
const conflict = [{ process: 'c1.2', type: 'invoke', f: 'read', at: 11 } as const]
const hostile: Run = {
  scenario: HOSTILE,
  seed: HOSTILE,
  violations: [{ kind: 'safety', name: 'lost', message: HOSTILE, atMs: 50, conflict }],
  history: [
    { process: 'c1.2', type: 'invoke', f: 'read', at: 11 },
    { process: 'c2', type: 'invoke', f: 'write', key: 'k', value: HOSTILE, at: 12 },
    { process: 'c1.2', type: 'ok', f: 'read', value: 3, at: 30 },
  ],
  hash: '0123456789abcdef',
  checkpoints: [],
  events: 99,
  simulatedMs: 60,
  nemesis: [
    { atMs: 5, op: 'partition', groups: [['n1'], ['n2', HOSTILE]] },
    { atMs: 25, op: 'crash', node: 'n2' },
    { atMs: 30, op: 'cut', from: 'n1', to: 'n2' },
    { atMs: 35, op: 'heal' },
  ],
  messageFaults: [],
  nodes: ['n1', 'n2'],
  trace,
  coverage: NO_COVERAGE,
  draws: { nodes: 2, clients: 2, durationMs: 50, operations: 2 },
}

test('spaceTime draws the messages, gaps, bands, operations and faults of a run', (t) => {
  const diagram = read(spaceTime(hostile))

  t.deepEqual(diagram.lanes, ['n1', 'n2', 'c1', 'c2', 'c10'])
  t.deepEqual(
    diagram.messages.map(([from, to, fromMs, toMs, fate, note, words]) => [from, to, fromMs, toMs, fate, note, words]),
    [
      [0, 1, 10, 15, 'received', 'frame 1, 9 bytes', HOSTILE],
      [0, 1, 12, 16, 'received', 'frame 2, 9 bytes, duplicated', 'put'],
      [0, 1, 12, 17, 'dropped', 'frame 2, 9 bytes, duplicated, dropped loss at 17.0 ms', 'put'],
      [1, 0, 18, 60, 'open', 'frame 1, 9 bytes, still in flight', 'late'],
    ],
  )
  t.deepEqual(diagram.absences, [
    [1, 20, 25, 'paused'],
    [1, 25, 40, 'down'],
  ])
  t.deepEqual(
    diagram.troubles.map(([fromMs, toMs]) => [fromMs, toMs]),
    [
      [5, 35],
      [30, 35],
    ],
  )
  t.deepEqual(diagram.operations, [
    [2, 11, 30, 'ok', 'read -> 3', 1, ''],
    [3, 12, 60, 'info', `write k ${HOSTILE}`, 0, ''],
  ])
  t.deepEqual(
    diagram.nemesis.map(([, words]) => words),
    [`partition n1 | n2 ${HOSTILE}`, 'crash n2', 'cut n1 n2', 'heal'],
  )
  t.is(diagram.marks.length, 5)
})

test('spaceTime returns one page that loads nothing, and escapes all texts of the run', (t) => {
  const page = spaceTime(hostile)

  t.regex(page, /default-src 'none'/)
  t.notRegex(page.replace(/<script id="data".*?<\/script>/s, ''), /https?:|<link|@import|url\(/)
  t.is(page.match(/<script/g)!.length, 2)
  t.is(page.match(/<\/script>/g)!.length, 2)
  t.false(page.includes('<img'))
})

test('the script of the page draws, searches, jumps and shows details, and inserts text only', (t) => {
  const browser = new Browser(spaceTime(hostile))
  new Script(SPACE_TIME_SCRIPT).runInContext(browser.context)
  browser.settle()

  for (const text of ['n1', 'c10', 'late', 'read -> 3', 'crash n2', 'crashed']) t.true(browser.drawn.has(text), text)
  t.is(browser.element('nemesis').children.length, 4)
  t.is(browser.element('conflict').children.length, 1)

  browser.element('search').value = 'put'
  browser.element('search').oninput!({})
  t.is(browser.element('count').textContent, '2 found')
  browser.document.onkeydown!({ target: browser.element('search'), key: 'Enter' })
  browser.settle()
  t.regex(browser.element('details').textContent, /^n1 → n2: put\nframe 2/)

  browser.element('nemesis').children[1]!.children[0]!.onclick!({})
  browser.settle()
  t.regex(browser.element('details').textContent, /^nemesis: crash n2\n25.0 ms/)
  for (const key of ['+', '-', '0', 'v', 'ArrowDown', 'End', 'n'])
    browser.document.onkeydown!({ target: browser.element('canvas'), key, preventDefault: () => {} })
  for (let y = 30; y < 800; y += 7) {
    for (let x = 85; x < 990; x += 45) browser.element('canvas').onpointermove!({ clientX: x, clientY: y })
  }
  browser.settle()
  t.not(browser.element('tip').textContent, '')
})

function read(page: string): Diagram {
  return JSON.parse(/<script id="data" type="application\/json">(.*?)<\/script>/s.exec(page)![1]!) as Diagram
}

type Listener = (event: object) => void

/** The members of an element that the script uses. It has none that would set HTML. */
class Element {
  textContent = ''
  value = ''
  className = ''
  tagName = 'DIV'
  children: Element[] = []
  offsetWidth = 50
  offsetHeight = 20
  width = 0
  height = 0
  onclick: Listener | null = null
  oninput: Listener | null = null
  onpointermove: Listener | null = null
  readonly style: Record<string, string> = {}
  readonly dataset: Record<string, string> = {}
  readonly classList = { add: () => {}, remove: () => {} }
  readonly #context: object
  readonly #parent: Element | null

  constructor(context: object, parent: Element | null = null) {
    this.#context = context
    this.#parent = parent
  }

  get parentElement(): Element | null {
    return this.#parent
  }

  getContext(): object {
    return this.#context
  }

  getBoundingClientRect(): object {
    return { left: 0, top: 0, width: 1_000, height: 800 }
  }

  append(...nodes: readonly (Element | string)[]): void {
    for (const node of nodes) {
      if (typeof node === 'string') this.textContent += node
      else this.children.push(node)
    }
  }

  replaceChildren(...nodes: readonly Element[]): void {
    this.children = [...nodes]
  }

  set innerHTML(html: string) {
    throw new Error(`HTML: ${html}`)
  }

  focus(): void {}
  setPointerCapture(): void {}
}

/** The parts of a browser that the script uses. */
class Browser {
  readonly drawn = new Set<string>()
  readonly context: object
  readonly document: { onkeydown: Listener | null; [name: string]: unknown }
  readonly #elements = new Map<string, Element>()
  readonly #frames: (() => void)[] = []
  readonly #canvas: object

  constructor(page: string) {
    const draw = (text: string): void => void this.drawn.add(text)
    const known = new Map<string, unknown>([
      ['fillText', draw],
      ['globalAlpha', 1],
    ])
    this.#canvas = new Proxy({}, { get: (_, name) => known.get(String(name)) ?? (() => {}), set: () => true })
    const media = { matches: false, onchange: null }
    const create = (): Element => new Element(this.#canvas)
    this.document = {
      onkeydown: null,
      documentElement: create(),
      getElementById: (id: string) => this.element(id),
      createElement: create,
    }
    this.element('data').textContent = /<script id="data" type="application\/json">(.*?)<\/script>/s.exec(page)![1]!
    this.context = createContext({
      document: this.document,
      window: { devicePixelRatio: 2 },
      matchMedia: () => media,
      getComputedStyle: () => ({ getPropertyValue: () => ' #123456' }),
      requestAnimationFrame: (frame: () => void) => this.#frames.push(frame),
      ResizeObserver: class {
        observe(): void {}
      },
    })
  }

  element(id: string): Element {
    return this.#elements.getOrInsertComputed(
      id,
      () => new Element(this.#canvas, id === 'canvas' ? new Element(this.#canvas) : null),
    )
  }

  /** Runs pending animation frames. */
  settle(): void {
    for (let frame = this.#frames.shift(); frame !== undefined; frame = this.#frames.shift()) frame()
  }
}

function troublesOf(...nemesis: readonly NemesisOperation[]): [fromMs: number, toMs: number, words: string][] {
  const draws = { nodes: 2, clients: 0, durationMs: 50, operations: 0 }
  const run = { nemesis, draws } as Pick<Run, 'nemesis' | 'draws'> as Run
  return troubles(run).map(({ fromMs, toMs, words }) => [fromMs, toMs, words])
}

test('a heal ends the bands of network faults, and not those of slow nodes', (t) => {
  t.deepEqual(
    troublesOf(
      { atMs: 1, op: 'clog', from: 'n1', to: 'n2' },
      { atMs: 2, op: 'hold', from: 'n2', to: 'n1' },
      { atMs: 3, op: 'slow', node: 'n1', turnMs: 5 },
      { atMs: 10, op: 'heal' },
      { atMs: 20, op: 'unclog', from: 'n1', to: 'n2' },
    ),
    [
      [1, 10, 'clog n1 n2'],
      [2, 10, 'hold n2 n1'],
      [3, 50, 'slow n1 5 ms a turn'],
    ],
  )
})

test('two partitions both last until the network is healed', (t) => {
  t.deepEqual(
    troublesOf(
      { atMs: 1, op: 'partition', groups: [['n1'], ['n2', 'n3']] },
      { atMs: 5, op: 'partition', groups: [['n2'], ['n3']] },
      { atMs: 9, op: 'heal' },
    ),
    [
      [1, 9, 'partition n1 | n2 n3'],
      [5, 9, 'partition n2 | n3'],
    ],
  )
})

const recorded: Run = {
  scenario: 'toy',
  seed: '1',
  violations: [
    {
      kind: 'safety',
      name: 'lost-write',
      message: 'the write is gone\nsee above',
      atMs: 12_000,
      conflict: [{ process: 'c1', type: 'invoke', f: 'write', key: 'k', value: 4, at: 1_250.5 }],
    },
  ],
  history: [
    { process: 'c1', type: 'invoke', f: 'write', key: 'k', value: 4, at: 1_250.5 },
    { process: 'c1', type: 'ok', f: 'write', key: 'k', at: 1_260.1 },
    { process: 'c1', type: 'invoke', f: 'read', key: 'k', at: 1_300 },
    { process: 'c1', type: 'info', f: 'read', key: 'k', error: 'time is up', at: 2_300 },
    { process: 'c2', type: 'invoke', f: 'read', key: 'k', at: 9_000 },
  ],
  hash: '0123456789abcdef',
  checkpoints: [],
  events: 9,
  simulatedMs: 12_000,
  nemesis: [
    { atMs: 1_203, op: 'crash', node: 'n10' },
    { atMs: 1_900, op: 'pause', node: 'n2' },
    { atMs: 3_000, op: 'start', node: 'n10' },
    { atMs: 4_000, op: 'clock', node: 'n2', stepMs: -500 },
  ],
  messageFaults: [],
  nodes: ['n1', 'n2', 'n10'],
  trace: [],
  coverage: NO_COVERAGE,
  draws: { nodes: 3, clients: 2, durationMs: 12_000, operations: 3 },
}

test('timeline has a line for each event, and a column for each node with its state', (t) => {
  t.deepEqual(timeline(recorded).split('\n'), [
    '         ms  n1 n2 n10',
    '    1,203.0   |  |   x  crash n10',
    '    1,250.5   |  |   x  ! c1 write k 4 .. ok 1,260.1',
    '    1,300.0   |  |   x  c1 read k .. info 2,300.0 (time is up)',
    '    1,900.0   |  =   x  pause n2',
    '    3,000.0   |  =   |  start n10',
    '    4,000.0   |  =   |  clock n2 -500 ms',
    '    9,000.0   |  =   |  c2 read k .. info 12,000.0',
    '   12,000.0   |  =   |  VIOLATION safety lost-write: the write is gone',
  ])
})

test('a run whose values JSON cannot encode is printed, drawn and saved', (t) => {
  const circular: unknown[] = []
  circular.push(circular)
  const write = { process: 'c1', type: 'invoke', f: 'write', value: 4n, at: 1 } as const
  const history: HistoryEvent[] = [write, { process: 'c2', type: 'invoke', f: 'write', value: circular, at: 2 }]
  const violation = { ...recorded.violations[0]!, conflict: [write] }
  const run = { ...recorded, history, violations: [violation] }

  t.regex(timeline(run), /! c1 write 4n \.\. info/)
  t.regex(spaceTime(run), /"write 4n"/)
  t.is(parseRepro(formatRepro({ ...repro, violation })).violation.conflict![0]!.value, '4n')
})

test('timeline escapes line breaks and control characters of values and errors', (t) => {
  const history: HistoryEvent[] = [
    { process: 'c1', type: 'invoke', f: 'write', value: 'a\nb', at: 1 },
    { process: 'c1', type: 'fail', f: 'write', error: '\u001b[31mno', at: 2 },
  ]
  const lines = timeline({ ...recorded, history, nemesis: [], violations: [] }).split('\n')

  t.is(lines.length, 2)
  t.regex(lines[1]!, /c1 write a\\nb \.\. fail 2\.0 \(\\x1b\[31mno\)$/)
})

test('timeline omits the earliest operations first, then faults, and never the conflict', (t) => {
  t.deepEqual(timeline(recorded, { maxLines: 5, width: 40 }).split('\n'), [
    '         ms  n1 n2 n10',
    '        ...             1 more',
    '    1,250.5   |  |   x  ! c1 write k ...',
    '        ...             1 more',
    '    1,900.0   |  =   x  pause n2',
    '    3,000.0   |  =   |  start n10',
    '    4,000.0   |  =   |  clock n2 -500 ms',
    '        ...             1 more',
    '   12,000.0   |  =   |  VIOLATION saf...',
  ])
})

test('timeline rejects invalid options', (t) => {
  t.throws(() => timeline(recorded, { maxLines: 0 }), { code: 'INVALID_OPTION', message: /maxLines/ })
  t.throws(() => timeline(recorded, { lines: 5 } as object), { code: 'UNKNOWN_OPTION' })
})
