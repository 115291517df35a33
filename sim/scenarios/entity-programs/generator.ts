import type { Random } from '@troupe/core'
import { ADDED, FAILURES, has, type Op, type Part, type Program, partsOf, ROUNDABOUT, SPLIT_BYTES } from './program.ts'
import { RESHAPES } from './twin.ts'

/** An operation, the percentage of programs that use it, and the values of its `n`. */
type Feature = readonly [op: Op, percent: number, values?: readonly number[]]

const DELAYS = [0, 5, 60, 400]
/** More failures than a message of `ctx.tell` is tried. */
const ALWAYS = 99
const OUTAGES = [50, 400, 1_500]

const SETTINGS: readonly Feature[] = [
  ['idleMs', 50, [1, 1, 100]],
  ['maxActive', 10, [1]],
  ['shards', 40, [2]],
  ['keep', 30, [1, 3]],
  ['schedules', 12],
  ['onFollow', 40],
  ['constant initial', 15],
  ['random initial', 20],
  ['reuse payloads', 15],
  ['rich payloads', 30],
]

const CALLS: readonly Feature[] = [
  ['ask', 100],
  ['hasty ask', 15, [20, 300]],
  ['ask with id', 30, [1, 2]],
  ['burst', 12, [8, 8, 70]],
  ['stream', 50, [8, 20]],
  ['tell', 40],
  ['tell and stop', 15],
  ['follow', 25],
  ['follow presence', 30],
  ['stream rows', 45, [0, 0, 30]],
  ['unsubscribe', 25],
  ['query', 30],
  ['list', 40, [0, 1, 2]],
]

const FAULTS: readonly Feature[] = [
  ['lose answers', 45, [60, 200]],
  ['crash', 25, OUTAGES],
  ['crash all', 8, OUTAGES],
  ['stop node', 15, OUTAGES],
  ['pause', 20, [400, 1_500]],
  ['isolate', 20, [400, 1_500]],
  ['cut page', 20, [5, 60, 3_000]],
  ['drain', 20],
  ['update', 15, [50]],
  ['break set-up', 8, [600]],
]

/** The longest ones outlast a lease. */
const ENGINE_FAULTS: readonly Feature[] = [
  ['database outage', 35, [60, 61, 1_501, 6_500, 6_501]],
  ['database lost-answers', 45, [20, 21, 300, 301, 6_500]],
  ['database delay', 35, [20, 21, 1_200, 1_201]],
  ['pause', 15, [6_500]],
]

const STEPS: readonly Feature[] = [
  ['write', 100],
  ['reshape', 50, RESHAPES],
  ['read rich row', 25],
  ['silent event', 30],
  ['delete field', 15],
  ['read events', 40],
  ['append row', 50],
  ['put row', 40, [1, 2, 3]],
  ['delete row', 35, [1, 2, 3]],
  ['read rows', 60, [1, 2, 3]],
  ['forget', 25],
  ['stop', 15],
  ['become', 15],
  ['sleep', 40, [1, 30, 200]],
  ['settle', 30],
  ['unstash', 20],
  ['ctx.tell', 60],
  ['ctx.ask', 25],
  ['tell plain', 20],
  ['alarm', 35, DELAYS],
  ['new alarm', 30, [60, 1_500]],
  ['alarm with id', 30, DELAYS],
  ['job', 45, DELAYS],
  ['list alarms', 30],
  ['cron', 8],
  ['delete alarms', 15],
  ['task', 20, DELAYS],
  ['self', 15],
  ['after', 15, DELAYS],
  ['timer', 10, DELAYS],
  ['every', 10, [5, 60]],
  ['pipe', 15, DELAYS],
  ['child', 15, DELAYS],
  ['stop children', 12],
  ['watch child', 12, DELAYS],
  ['watch', 20],
  ['unwatch', 15],
  ['link', 8, [7, 73]],
  ['unlink', 15],
  ['give self', 10, DELAYS],
  ['register', 8, DELAYS],
  ['subscribe', 8, DELAYS],
  ['find', 8],
  ['onStop', 10],
  ['self in answer', 10, DELAYS],
  ['ref in answer', 15],
  ['pad answer', 20, [10_000, 20_000]],
  ['pad', 3, [5_000, 400_000, 1_040_000, 2_200_000]],
]

const ENDINGS: readonly Feature[] = [
  ['refuse', 35],
  ['forward', 25],
  ['forward to stopped', 8],
  ['reply by timer', 25, DELAYS],
  ['reply by task', 20, DELAYS],
  ['stash', 20, DELAYS],
  ['throw', 40, [1, 1, 1, 1, 2, 2, ALWAYS]],
  ...FAILURES.slice(1).map((op): Feature => [op, op.startsWith('huge') ? 2 : 5, [1]]),
]

const KEYS = [['cell/a'], ['log/a'], ['cell/a', 'cell/b'], ['log/a', 'log/b', 'log/c'], ['cell/a', 'cell/b', 'log/a']]
const ADDRESSED: readonly Op[] = ['ctx.tell', 'ctx.ask', 'forward', 'watch', 'break set-up']
const WITH_BODY: readonly Op[] = [
  ...(['ctx.tell', 'ctx.ask', 'forward', 'alarm', 'new alarm', 'alarm with id', 'job'] as const),
  ...(['self', 'after', 'timer', 'every', 'pipe', 'self in answer'] as const),
  ...ROUNDABOUT,
]
const IN_TASKS: readonly Op[] = ['write', 'reshape', 'silent event', 'append row', 'ctx.tell', 'alarm', 'job']
const IN_BURSTS: readonly Op[] = ['write', 'reshape', 'append row', 'read rows', 'pad answer', 'ctx.tell']
const MAX_DEPTH = 2
const MAX_FAULTS = 3

/**
 * Draws a program. Each program uses its own subset of the features, so that one frequent bug does not hide the others.
 *
 * @see Groce et al. 2012, "Swarm Testing"
 */
export function drawProgram(random: Random, nodes: number, hasEngine = false): Program {
  const pick = <T>(items: readonly T[]): T => items[random.below(items.length)]!
  const chance = (percent: number): boolean => random.below(100) < percent
  const some = (features: readonly Feature[]): Feature[] => features.filter(([, percent]) => chance(percent))
  const only = (ops: readonly Op[]): Feature[] => steps.filter(([op]) => ops.includes(op))
  // Independent of `nodes`, so that a failure can shrink to fewer nodes.
  const anyNode = (): number => random.below(12)
  const keys = [...pick(KEYS)]
  const calls = some(CALLS)
  const steps = some(STEPS)
  const endings = some(ENDINGS)
  const hasPage = chance(20)
  const hasHang = chance(8)
  const hasWritingQueries = chance(20)
  const addsType = chance(10)
  // A drained node needs a successor. It could also be the only updated node.
  const drawn = some(hasEngine ? [...FAULTS, ...ENGINE_FAULTS] : FAULTS).filter(
    ([op]) => (op !== 'drain' || (nodes > 3 && !addsType)) && (op !== 'cut page' || hasPage),
  )
  const faults = drawn.filter(([op]) => op !== 'update' || !drawn.some(([other]) => other === 'drain'))

  const partOf = ([op, , values]: Feature, depth: number, mayAlwaysFail = false): Part => ({
    op,
    ...(values !== undefined && { n: pick(values) }),
    ...(ADDRESSED.includes(op) && { to: pick(keys) }),
    ...(WITH_BODY.includes(op) && { body: handler(depth + 1, mayAlwaysFail && !op.endsWith('alarm')) }),
    ...(op === 'task' && { body: stepsOf(only(IN_TASKS), depth + 1) }),
  })

  const stepsOf = (features: readonly Feature[], depth: number, mayAlwaysFail = false): Part[] => {
    const count = depth > MAX_DEPTH ? 0 : random.below(4 - depth)
    const first: Part[] = chance(70) ? [{ op: 'write' }] : []
    const tells = features.filter(([op]) => op === 'ctx.tell')
    const reshapes = features.filter(([op]) => op === 'reshape' && chance(50))
    first.push(...reshapes.map((feature) => partOf(feature, depth)))
    const step = (): Part => partOf(pick(tells.length > 0 && chance(25) ? tells : features), depth, mayAlwaysFail)
    return [...first, ...Array.from({ length: count }, step)]
  }

  /** @param mayAlwaysFail false for an alarm without options, which is never given up, and for a series, which would take minutes */
  const handler = (depth: number, mayAlwaysFail: boolean): Part[] => {
    const body = stepsOf(steps, depth, mayAlwaysFail)
    if (endings.length === 0 || depth > MAX_DEPTH || !chance(35)) return body
    const ending = partOf(pick(endings), depth, mayAlwaysFail)
    return [...body, !mayAlwaysFail && ending.n === ALWAYS ? { ...ending, n: 1 } : ending]
  }

  const caller = (): number | 'page' => (hasPage && chance(60) ? 'page' : anyNode())
  const call = (node: number | 'page'): Part => {
    const part = { ...partOf(pick(chance(40) ? CALLS.slice(0, 1) : calls), 0), node, to: pick(keys) }
    if (has([part], 'follow', 'follow presence', 'stream rows', 'unsubscribe', 'list')) return part
    if (hasWritingQueries && chance(15)) return { ...part, op: 'query', body: [{ op: 'query write' }] }
    if (part.op === 'query') return { ...part, body: chance(70) ? [{ op: 'read rows', n: pick([1, 2, 3]) }] : [] }
    if (hasHang && chance(15)) return { ...part, op: 'hasty ask', n: 300, body: [...stepsOf(steps, 1), { op: 'hang' }] }
    return { ...part, body: has([part], 'burst', 'stream') ? stepsOf(only(IN_BURSTS), 1) : handler(0, true) }
  }

  const program = some(SETTINGS).map((feature) => partOf(feature, 0))
  let faultsLeft = faults.length === 0 ? 0 : MAX_FAULTS
  for (let rounds = 2 + random.below(6); rounds > 0; rounds--) {
    if (addsType && !keys.includes(ADDED) && chance(60)) {
      program.push({ op: 'update', node: anyNode(), n: 50 }, { op: 'wait', n: pick([600, 3_000]) })
      // Otherwise the only updated node has to answer for the new type.
      if (chance(30)) program.unshift({ op: 'complete update' })
      keys.push(ADDED, ADDED)
    }
    const node = caller()
    const round = Array.from({ length: 1 + random.below(4) }, () => call(chance(75) ? node : caller()))
    if (chance(50) && faultsLeft-- > 0) {
      const fault = partOf(pick(faults), 0)
      const aimed = { ...fault, ...(chance(60) ? { to: pick(round).to! } : { node: anyNode() }) }
      // A fault does most harm while requests are in flight.
      if (fault.op === 'lose answers' && chance(60)) round.unshift({ ...fault, node })
      else if (chance(30)) round.unshift(aimed)
      else round.push({ op: 'wait', n: pick([1, 4, 8, 15, 40]) }, aimed)
    }
    program.push(...round, { op: 'wait', n: chance(3) && nodes === 1 ? 20_000 : pick([2, 20, 100, 100, 600]) })
  }
  if (chance(15)) {
    // An owner that is replaced without notice still has turns to save.
    const to = pick(keys)
    const streams = [0, 1].map((node): Part => ({ op: 'stream', n: 20, node, to, body: [{ op: 'write' }] }))
    program.push(...streams, { op: 'wait', n: 40 }, { op: pick(['pause', 'isolate'] as const), n: 1_500, to })
  }
  if (chance(15)) {
    // Rows keep coming while a fault hits their streams.
    const to = pick(keys)
    const readers = [caller(), caller()].map((node): Part => ({ op: 'stream rows', n: pick([0, 30]), node, to }))
    const writer: Part = {
      op: 'stream',
      n: 12,
      node: anyNode(),
      to,
      body: [{ op: 'append row' }, { op: 'append row' }],
    }
    const fault = faults.length === 0 ? [] : [{ ...partOf(pick(faults), 0), to }]
    program.push(...readers, { op: 'follow presence', node: caller(), to }, writer, { op: 'wait', n: 60 }, ...fault)
    if (chance(40)) program.push({ op: 'ask', node: caller(), to, body: [{ op: 'forget' }] })
    if (chance(50)) program.push({ op: 'wait', n: 600 }, { op: 'unsubscribe', to })
  }
  if (chance(10)) {
    const alarm: Part = { op: 'alarm', n: pick([1_000, 8_000]), body: [{ op: pick(['write', 'forget'] as const) }] }
    const body: Part[] = [{ op: 'pad', n: SPLIT_BYTES / 8 }, ...stepsOf(only(IN_BURSTS), 1), alarm]
    // The next lines run at about the time of the split.
    const pause: Part = { op: 'wait', n: 200 * random.below(15) }
    program.splice(random.below(program.length), 0, { op: 'split', to: pick(keys), body }, pause)
  }
  if (chance(10)) {
    const surge: Part = { op: 'surge', to: pick(keys), n: hasEngine ? 130 : 60, body: [{ op: 'write' }] }
    // The next lines run at about the time of a split by load. The nodes of an engine decide every 6 s.
    const splitMs = hasEngine ? pick([12_000, 18_000]) : 7_000
    program.splice(random.below(program.length), 0, surge, { op: 'wait', n: splitMs + 100 * random.below(20) })
  }
  if (chance(10) && !has(program, 'drain')) {
    // The other nodes are updated at the end, and each updated node queries the indexes meanwhile.
    program.unshift(
      { op: 'new indexes' },
      ...(has(program, 'complete update') ? [] : [{ op: 'complete update' } as const]),
    )
    program.splice(random.below(program.length), 0, { op: 'update', node: anyNode(), n: 50 })
  }
  if (chance(10)) {
    // Cron alarms would make minutes slow.
    const isQuiet = !has(partsOf(program), 'schedules', 'cron')
    const to = pick(keys)
    const tell = (...ending: Part[]): Part => ({ op: 'ctx.tell', to, body: [{ op: 'write' }, ...ending] })
    const outage: Part = { op: 'outage', n: isQuiet ? pick([20_000, 150_000]) : 20_000 }
    const sender = { op: 'ask', node: anyNode(), to: pick(keys) } as const
    program.push({ ...sender, body: [tell(), tell(outage), tell()] }, { ...sender, body: [tell()] })
    if (faults.length > 0) program.push({ op: 'wait', n: pick([100, 14_000]) }, { ...partOf(pick(faults), 0), to })
  }
  return program
}
