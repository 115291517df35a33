import { actor, OfferError, protocol, type Ref } from '@troupe/core'
import { type Checker, type HistoryEvent, type SimulatedNode, scenario } from '@troupe/testkit'
import { askAll, isLinked, noteLinks, notes, runOf, systemsOf } from '../shared/checks/link-notes.ts'

const KIB = 1024
/** Size of an item, in bytes: large enough that the limit in bytes applies before the one in messages. */
const ITEM_BYTES = 100 * KIB
/** Most items of one node that wait at an actor of another: 4 MiB, and the message that exceeds it. */
const MOST_AHEAD = 41
/** Most bytes that wait for one peer at the sender: 8 MiB, and the message that exceeds it. */
const MOST_QUEUED_BYTES = 8_192 * KIB + ITEM_BYTES + 100
/** `MOST_AHEAD`, and the markers between the items. */
const MOST_WAITING = MOST_AHEAD + 10
const WORK_MS = 40
/** Each worker handles at least ten items within this time after all faults, in ms. */
const PROGRESS_MS = 4_000

interface Item {
  readonly from: string
  readonly to: string
  readonly n: number
  readonly bytes: Uint8Array
}

interface Worker {
  item: (item: Item) => Promise<void>
  echo: (n: number) => number
}
const Worker = protocol<Worker>('sim.worker')

interface Feeder {
  known: (refs: readonly Ref<Worker>[]) => void
  feed: () => void
  look: () => void
  rest: () => void
}
const Feeder = protocol<Feeder>('sim.feeder')

/** History note: an item was queued, or handled. */
interface Sent {
  readonly from: string
  readonly to: string
  readonly n: number
}

/** History note: what waits at a node, to be sent and to be handled. */
interface Look {
  readonly queuedBytes: number
  readonly waiting: number
}

/** Works on each item for `WORK_MS`. */
const worker = actor(Worker, (_context, node: SimulatedNode) => ({
  item: async ({ from, to, n }) => {
    await new Promise<void>((resolve) => void node.runtime.scheduler.after(WORK_MS, resolve))
    node.note('handled', { from, to, n } satisfies Sent)
  },
  echo: (n) => n,
}))

/** Offers items to every worker of another node, the next one as soon as the last is accepted. */
const feeder = actor(Feeder, (context, node: SimulatedNode) => {
  const me = runOf(context.self)
  const sent = new Map<string, number>()
  const feeding = new Set<string>()
  let others: readonly Ref<Worker>[] = []
  let isResting = false
  const item = (ref: Ref<Worker>): Item => {
    const n = (sent.get(ref.id) ?? 0) + 1
    sent.set(ref.id, n)
    return { from: me, to: ref.id, n, bytes: new Uint8Array(ITEM_BYTES) }
  }
  const offer = async (ref: Ref<Worker>): Promise<void> => {
    while (!isResting && others.includes(ref)) {
      const next = item(ref)
      try {
        await ref.offer('item', next, { timeoutMs: 60_000 })
        node.note('offered', { from: me, to: ref.id, n: next.n } satisfies Sent)
      } catch (error) {
        if (!(error instanceof OfferError) || error.reason !== 'unreachable') return
        await new Promise<void>((resolve) => void node.runtime.scheduler.after(100, resolve))
      }
    }
  }
  context.subscribe(Worker, 'known')
  context.every(200, 'look')
  return {
    known: (refs) => {
      // Keeps the ref of a known worker, so that it has one loop of offers.
      const before = new Map(others.map((ref) => [ref.id, ref]))
      others = refs.filter((ref) => runOf(ref) !== me).map((ref) => before.get(ref.id) ?? ref)
      context.self.tell('feed')
    },
    feed: () => {
      for (const ref of others) {
        if (feeding.has(ref.id)) continue
        feeding.add(ref.id)
        context.task(() => offer(ref).finally(() => feeding.delete(ref.id)))
      }
    },
    look: () => {
      const { system } = node
      const queuedBytes = system.stats().remote?.queuedBytes ?? 0
      const waiting = system.inspect({ below: '/user/worker' }).actors[0]?.queued ?? 0
      node.note('look', { queuedBytes, waiting } satisfies Look)
      context.self.tell('feed')
    },
    rest: () => {
      isResting = true
    },
  }
})

/** The queues of both sides are bounded, each pair keeps its order, and no link breaks. */
export const bounds: Checker = {
  name: 'slow-receiver',
  check(history) {
    const peers = new Set(notes<{ readonly run: string }>(history, 'run').map(({ run }) => run)).size - 1
    const handled = new Map<string, number>()
    for (const event of history) {
      const wrong = wrongWith(event, peers, handled)
      if (wrong !== null) return { verdict: 'illegal', message: wrong, conflict: [event] }
    }
    return { verdict: 'ok' }
  },
}

function wrongWith({ f, value }: HistoryEvent, peers: number, handled: Map<string, number>): string | null {
  if (f === 'broken') return `a link is broken: ${value}`
  if (f === 'look') {
    const { queuedBytes, waiting } = value as Look
    if (queuedBytes > peers * MOST_QUEUED_BYTES) return `${queuedBytes} bytes wait to be sent`
    if (waiting > peers * MOST_WAITING) return `${waiting} messages wait to be handled`
  } else if (f === 'handled') {
    const { from, to, n } = value as Sent
    const last = handled.get(`${from} ${to}`) ?? 0
    handled.set(`${from} ${to}`, n)
    if (n <= last) return `item ${n} from ${from} to ${to} was handled after ${last}`
  }
  return null
}

/** Number of items that each worker has handled from each node. */
function handledSoFar(history: readonly HistoryEvent[]): Map<string, number> {
  const counts = new Map<string, number>()
  for (const { from, to } of notes<Sent>(history, 'handled')) {
    counts.set(`${from} ${to}`, (counts.get(`${from} ${to}`) ?? 0) + 1)
  }
  return counts
}

/**
 * Slow receiver: a sender is much too fast, while nodes pause and links break. The queues of both sides stay bounded,
 * and items stay in order (law 19).
 */
export const slowReceiver = scenario({
  name: 'slow-receiver',
  nodes: 2,
  durationMs: 6_000,
  convergeMs: 20_000,
  network: {
    minLatencyMs: 1,
    meanLatencyMs: 5,
    capacityBytes: 512 * KIB,
    bytesPerSecond: 64_000 * KIB,
    reconnectMs: 50,
    detectMs: 150,
  },
  // No crashes: a restarted node gets new credit, while the items of its last run still wait.
  faults: { kinds: ['pause', 'partition', 'clog', 'reset', 'slow'], meanGapMs: 800 },
  async start(node) {
    const system = await node.createSystem({ seeds: node.others, disconnectGraceMs: 60_000, heartbeatMs: 250 })
    noteLinks(node, system)
    system.events.subscribe((event) => {
      if (event.type === 'link-broken' && event.message.startsWith('malformed')) node.note('broken', event.message)
    })
    system.register(Worker, system.spawn(worker, { args: node, name: 'worker' }))
    system.register(Feeder, system.spawn(feeder, { args: node, name: 'feeder' }))
  },
  converged: isLinked,
  async settle(cluster) {
    const before = handledSoFar(cluster.history)
    await cluster.sleep(PROGRESS_MS)
    const after = handledSoFar(cluster.history)
    const pairs = systemsOf(cluster).length * (systemsOf(cluster).length - 1)
    if (after.size < pairs) throw new Error(`${after.size} of ${pairs} pairs have handled an item`)
    for (const [pair, count] of after) {
      if (count - (before.get(pair) ?? 0) < 10) throw new Error(`${pair} has stopped at ${count} items`)
    }
    for (const system of systemsOf(cluster)) for (const ref of system.findAll(Feeder)) ref.tell('rest')
    await cluster.sleep(3_000)
    await askAll(cluster, Worker, (ref) => ref.ask('echo', 1, { timeoutMs: 5_000 }))
  },
  checkers: [bounds],
})
