import {
  type Actor,
  type ActorSystem,
  type AnyRef,
  AskError,
  actor,
  type Deferred,
  oneForOne,
  protocol,
  type Ref,
  ReplyError,
} from '@troupe/core'
import {
  type BalancerControl,
  type BalancingStrategy,
  balancer,
  HashBalancing,
  node as hosted,
  LeastConnections,
  LeastLoaded,
  RoundRobin,
  type Target,
} from '@troupe/strategies/balancing'
import {
  type Checker,
  type SimulatedClient,
  type SimulatedCluster,
  type SimulatedNode,
  scenario,
} from '@troupe/testkit'
import { isLinked } from '../shared/checks/link-notes.ts'

interface Order {
  readonly op: number
  readonly workMs: number
}

interface Desk {
  /** Not idempotent. */
  once: (order: Order) => number
  /** Idempotent: the balancer may repeat it. */
  again: (order: Order) => number
}
const Desk = protocol<Desk>('sim.desk')
type Front = Desk & BalancerControl<Desk>
const Front = protocol<Front>('sim.front')

/** Code of the error of a desk that fails for a while. */
const BROKEN_DESK = 'EILL'

/**
 * Handles orders. Notes each one in the history when it begins, so that the note survives a crash. In one run of three
 * it fails all orders for 1.5 s.
 */
function deskOf(node: SimulatedNode): Actor<Desk> {
  const { random } = node
  const { clock, scheduler } = node.runtime
  const brokenFromMs = random.below(3) === 0 ? clock.now() + random.below(3_000) : Number.POSITIVE_INFINITY
  return actor(Desk, (ctx) => {
    const work = ({ op, workMs }: Order): Deferred<number> => {
      const nowMs = clock.now()
      if (nowMs >= brokenFromMs && nowMs < brokenFromMs + 1_500)
        throw Object.assign(new Error('ill'), { code: BROKEN_DESK })
      node.note('begun', op)
      node.note('begun-at', [op, node.name])
      const reply = ctx.reply<number>()
      scheduler.after(workMs, () => reply.resolve(op))
      return reply
    }
    return { once: work, again: work }
  })
}

/** This node has a balancer and no desk. When it is cut off, the balancer has no target. */
const DESKLESS = 'n1'

function hasDesk({ name, others }: SimulatedNode): boolean {
  return name !== DESKLESS || others.length === 0
}

/** Notes each change of the live desks, the only cause for which a key may move. */
class NotedHashing extends HashBalancing {
  readonly #node: SimulatedNode
  #ids: string | null = null

  constructor(node: SimulatedNode) {
    super()
    this.#node = node
  }

  members(targets: readonly Target[]): void {
    const ids = targets.map(({ id }) => id).join()
    if (ids !== this.#ids) this.#node.note('desks', this.#node.name)
    this.#ids = ids
  }
}

const KEYS = 10

/** Starts a balancer and, except on `DESKLESS`, a desk. The seed chooses the options of the balancer. */
async function start(node: SimulatedNode): Promise<void> {
  const { random } = node
  const system = await node.createSystem({ seeds: node.others, disconnectGraceMs: 600_000, heartbeatMs: 250 })
  const choose = <T>(...choices: readonly T[]): T => choices[random.below(choices.length)]!
  const strategy = choose<BalancingStrategy>(
    new RoundRobin(),
    new LeastConnections(),
    new NotedHashing(node),
    new LeastLoaded(),
  )
  if (hasDesk(node)) {
    const limits = { maxInFlight: 4, maxQueued: 4, supervise: oneForOne({ decide: () => 'resume' }) }
    system.register(Desk, system.spawn(hosted(deskOf(node), limits), { name: 'desk' }))
  }
  const maxInFlight = choose(3, 100)
  const inFlight = choose(5, 100)
  const hedge = choose<object | false>(false, { minDelayMs: 5 })
  const affinity = choose<object | false>(false, { maxKeys: 5 })
  const keyOf = ({ op }: Order): number => {
    if (strategy instanceof NotedHashing && affinity === false) node.note('routed', [op, node.name])
    return op % KEYS
  }
  const front = balancer<Desk>({
    strategy,
    follow: Desk,
    idempotent: ['again'],
    priority: (_, order) => (order as Order).op % 2,
    key: (_, order) => keyOf(order as Order),
    maxInFlight,
    limits: { inFlight },
    queue: { timeoutMs: 1_000 },
    awayTimeoutMs: 100,
    eject: { failures: 3, baseMs: 300, maxMs: 1_000, maxShare: 0.5 },
    slowStart: { windowMs: 2_000 },
    hedge,
    affinity,
  })
  system.register(Front, system.spawn(front, { name: 'front' }))
}

/** Outcome of an order, as far as its client knows. */
type Outcome = 'done' | 'not-done' | 'unknown'

interface Given extends Order {
  readonly name: keyof Desk
  readonly timeoutMs: number
}

async function give(front: Ref<Front>, { name, timeoutMs, op, workMs }: Given): Promise<Outcome> {
  try {
    return (await front.ask(name, { op, workMs }, { timeoutMs })) === op ? 'done' : 'unknown'
  } catch (error) {
    if (!(error instanceof AskError)) throw error
    const code = error.cause instanceof ReplyError ? error.cause.causeCode : null
    if (error.outcome === 'not-sent' || NOT_DONE.has(code)) return 'not-done'
    // An idempotent order may have been done by another desk before this one failed.
    return code === BROKEN_DESK && name === 'once' ? 'not-done' : 'unknown'
  }
}

/** Error codes of orders that the balancer sent to no desk. */
const NOT_DONE: ReadonlySet<string | null> = new Set(['QUEUE_FULL', 'QUEUE_TIMEOUT', 'QUEUE_CLOSED', 'ASK_NOT_SENT'])

/** Sends up to twelve orders at once to one of the balancers. */
async function client(client: SimulatedClient): Promise<void> {
  const { system, random } = client
  const fronts = system.findAll(Front)
  if (fronts.length === 0) return
  const front = fronts[random.below(fronts.length)]!
  const orders = Array.from({ length: 1 + random.below(12) }, () => {
    const name = random.below(2) === 0 ? 'once' : 'again'
    const workMs = random.below(4) === 0 ? random.below(200) : random.below(10)
    const given: Given = { name, op: client.unique(), workMs, timeoutMs: 50 + random.below(2_500) }
    return client.operation(name, { value: given }, () => give(front, given))
  })
  await Promise.all(orders)
}

/** The outcome of each order matches what the desks did, and an order that is not idempotent is done at most once. */
export const orders: Checker = {
  name: 'orders',
  check(history) {
    const begun = new Map<number, number>()
    for (const { f, value } of history) if (f === 'begun') begun.set(Number(value), (begun.get(Number(value)) ?? 0) + 1)
    const given = new Map<string | number, Given>()
    for (const event of history) {
      if (event.f !== 'once' && event.f !== 'again') continue
      if (event.type === 'invoke') given.set(event.process, event.value as Given)
      const order = given.get(event.process)!
      const wrong = event.type === 'ok' ? judge(order, event.value as Outcome, begun.get(order.op) ?? 0) : null
      if (wrong !== null) return { verdict: 'illegal', message: wrong, conflict: [event] }
    }
    return { verdict: 'ok' }
  },
}

function judge({ name, op }: Given, outcome: Outcome, times: number): string | null {
  if (name === 'once' && times > 1) return `order ${op} must be done once, and was begun ${times} times`
  if (outcome === 'done' && times === 0) return `order ${op} was acknowledged, and never done`
  return outcome === 'not-done' && times > 0 ? `order ${op} counts as not done, and was begun` : null
}

/** A balancer sends the orders of a key to one desk, for as long as its live desks are the same (law 25). */
export const keys: Checker = {
  name: 'keys',
  check(history) {
    /** By the node of a balancer: the orders that it has got since its desks last changed, and the desk of each key. */
    const periods = new Map<string, { readonly ops: Set<number>; readonly desks: Map<number, string> }>()
    for (const event of history) {
      if (event.f === 'desks') periods.set(event.value as string, { ops: new Set(), desks: new Map() })
      if (event.f !== 'routed' && event.f !== 'begun-at') continue
      const [op, node] = event.value as [number, string]
      if (event.f === 'routed') periods.get(node)?.ops.add(op)
      else {
        const period = periods.values().find(({ ops }) => ops.has(op))
        const desk = period?.desks.getOrInsert(op % KEYS, node) ?? node
        const message = `order ${op} went to ${node}, although its key is on ${desk}`
        if (desk !== node) return { verdict: 'illegal', message, conflict: [event] }
      }
    }
    return { verdict: 'ok' }
  },
}

/** Whether all balancers know all desks, and no request is queued. */
async function settled(cluster: SimulatedCluster): Promise<boolean> {
  if (!isLinked(cluster)) return false
  const nodes = [...cluster.nodes.values()]
  const desks = nodes.filter(hasDesk).length
  const fronts = nodes.map(({ system }) => system.findAll(Front).find(isHere(system)))
  const reports = await Promise.all(fronts.map((front) => front?.ask('$report').catch(() => null)))
  return reports.every((report) => report?.targets.length === desks && report.queued === 0)
}

function isHere({ uid }: { readonly uid: string }): (ref: AnyRef) => boolean {
  return ({ id }) => id.startsWith(`${uid}/`)
}

/**
 * Sends each balancer more orders at once than all desks have room for, until all are done and no desk is ejected.
 * Repeats that, because links may still break by themselves.
 */
async function settle(cluster: SimulatedCluster): Promise<void> {
  for (let left = 20; ; left--) {
    const problems = await Promise.all([...cluster.nodes.values()].map(({ system }) => rush(cluster, system)))
    const problem = problems.find((each) => each !== null)
    if (problem === undefined) return
    if (left === 0) throw new Error(problem)
    await cluster.sleep(200)
  }
}

async function rush(cluster: SimulatedCluster, system: ActorSystem): Promise<string | null> {
  const front = system.findAll(Front).find(isHere(system))!
  const outcomes = await Promise.all(
    Array.from({ length: 30 }, () => {
      const given: Given = { name: 'once', op: cluster.unique(), workMs: 5, timeoutMs: 3_000 }
      return cluster.operation('once', { value: given }, () => give(front, given))
    }),
  )
  const undone = outcomes.filter((outcome) => outcome !== 'done').length
  if (undone > 0) return `${undone} of 30 orders were not done although there are no faults`
  const { targets, priorities, queued, homes } = await front.ask('$report')
  // While keys have other homes (`homes` > 0), an ejected desk may wait long for its trial request.
  const isTried = homes === 0
  const out = targets.find(
    ({ standing }) => standing !== 'up' && standing !== 'full' && (isTried || standing !== 'on-trial'),
  )
  if (out !== undefined) return `a desk is ${out.standing} although there are no faults`
  const busy = priorities.some(({ inFlight, pending, retries }) => inFlight + pending + retries > 0)
  return queued > 0 || busy ? 'a balancer has requests although all were answered' : null
}

/**
 * Balancers: targets crash, pause, fail and return. Each acknowledged request was handled, and only idempotent ones are
 * repeated. A key stays with its desk.
 */
export const balancers = scenario({
  name: 'balancers',
  nodes: 3,
  clients: 2,
  thinkMs: 40,
  durationMs: 6_000,
  convergeMs: 20_000,
  faults: { kinds: ['crash', 'pause', 'partition', 'clog', 'reset', 'slow'], maxDown: 2, meanGapMs: 400 },
  // Fast enough for 30 orders a second, three at a time.
  network: { meanLatencyMs: 3, longTail: { oneIn: 100, maxMs: 60 }, reconnectMs: 20, detectMs: 50, clogMs: 60 },
  start,
  client,
  converged: settled,
  settle,
  checkers: [orders, keys],
})
