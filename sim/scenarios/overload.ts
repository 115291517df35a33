import { type Actor, actor, bounded, type Overflow, protocol, type Ref, type Terminated } from '@troupe/core'
import {
  type Checker,
  type HistoryEvent,
  type Scenario,
  type SimulatedCluster,
  type SimulatedNode,
  scenario,
} from '@troupe/testkit'
import { allHaveEnded, firstViolation, Harness } from '../shared/checks/harness.ts'
import { SITE } from '../shared/faults/network.ts'

interface Item {
  readonly id: string
  readonly bulk: Uint8Array | null
}

interface Sink {
  put: (item: Item) => void
  gone: (notice: Terminated) => void
}
const Sink = protocol<Sink>('sink')

interface Mortal {
  live: () => void
}
const Mortal = protocol<Mortal>('mortal')

interface Watcher {
  gone: (notice: Terminated) => void
}
const Watcher = protocol<Watcher>('watcher')

const SINK_NODE = 'n1'
/** Duration of the sink's handler, in ms, and how many messages each node sends in that time. */
const TAKES_MS = 2
const TIMES_TOO_FAST = 10
/** Time that each node sends for, in ms. */
const FLOOD_MS = 100
/** The other node knows of a watch after this time, in ms. */
const WATCH_MS = 200
/** Number of actors that the sink watches, and that end while it is overloaded. */
const MORTALS = 5
/** Markers for credit among the messages of the other node: one per 512 messages, or one a second. */
const MARKERS = 2
/** The budget for one node, in bytes. */
const BUDGET_BYTES = 256 * 1024 * 1024
const BULKS = 300
/** The sizes of a burst's messages. The larger ones exceed the budget, and cost much CPU time. */
const BULK_BYTES = 32 * 1024
const EXCESSIVE_BYTES = 1024 * 1024
/** Longest time for a notice from another node, in ms: beside a flood, and behind a full send queue. */
const NOTICE_MS = 500
const NOTICE_BEHIND_BULK_MS = 3_000

const mortal = actor(Mortal, () => ({ live: () => {} }))

/** History note: a watched actor was stopped. Its notice must arrive within `mostMs`. */
interface Stopped {
  readonly id: string
  readonly mostMs: number
}

const plays = new WeakMap<SimulatedNode, Workload>()

/** Sends ten times as many messages as one sink can handle. The sink is on the first node. */
class Workload {
  readonly #harness: Harness
  readonly #node: SimulatedNode
  /** Messages sent by this node, and those of them that `tell` rejected. */
  sent = 0
  refused = 0
  /** Outcomes of messages on this node, from any sender. */
  readonly outcomes = new Map<string, string>()
  /** Called after each burst. */
  #meanwhile = (): void => {}

  constructor(harness: Harness, node: SimulatedNode) {
    this.#harness = harness
    this.#node = node
    harness.system.events.subscribe((event) => {
      if (event.type === 'dead-letter' && event.message === 'put') this.#end((event.payload as Item).id, event.reason)
    })
    if (node.name === SINK_NODE) this.#openSink()
    const own = harness.system.spawn(mortal)
    harness.system.register(Mortal, own)
    harness.began('begin')
    void this.#begin(own)
  }

  #end(id: string, outcome: string): void {
    const before = this.outcomes.get(id)
    this.#harness.expect(before === undefined, `message ${id} is ${outcome}, and was ${before}`)
    this.outcomes.set(id, outcome)
  }

  #openSink(): void {
    const harness = this.#harness
    const capacity = 1 + harness.random.below(20)
    const mailbox = bounded({ capacity, overflow: harness.pick<Overflow>('drop-newest', 'drop-oldest', 'reject') })
    const mortals = Array.from({ length: MORTALS }, () => harness.system.spawn(mortal))
    harness.system.register(Sink, harness.system.spawn(this.#sink(mortals), { name: 'sink', mailbox }))
    // A notice waits for the messages before it, and for other notices.
    const noticeMs = (capacity + MORTALS + 2) * TAKES_MS
    this.#meanwhile = () => {
      const queued = harness.system.inspect({ below: '/user/sink' }).actors[0]?.queued ?? 0
      harness.expect(queued <= capacity + MORTALS + MARKERS, `${queued} messages wait in a mailbox of ${capacity}`)
      const doomed = harness.oneIn(FLOOD_MS / MORTALS) ? mortals.pop() : undefined
      if (doomed !== undefined) this.#stop(doomed, noticeMs)
    }
  }

  #sink(mortals: readonly Ref<Mortal>[]): Actor<Sink> {
    return actor(Sink, (ctx) => {
      for (const each of mortals) ctx.watch(each, 'gone')
      return {
        put: async ({ id }) => {
          this.#end(id, 'handled')
          await this.#harness.sleep(TAKES_MS)
        },
        gone: ({ ref }) => this.#node.note('heard', ref.id),
      }
    })
  }

  #stop(ref: Ref<Mortal>, mostMs: number): void {
    this.#node.note('stopped', { id: ref.id, mostMs } satisfies Stopped)
    void this.#harness.system.stop(ref)
  }

  /** Watches the actor of the other node, then sends. */
  async #begin(own: Ref<Mortal>): Promise<void> {
    const harness = this.#harness
    const sink = await harness.system.find(Sink)
    await this.#watchOther(own)
    const sendsBulk = this.#node.name !== SINK_NODE && harness.oneIn(2)
    if (sendsBulk) this.#sendBulk(sink)
    harness.after(FLOOD_MS / 2, () => this.#stop(own, sendsBulk ? NOTICE_BEHIND_BULK_MS : NOTICE_MS))
    harness.drive(FLOOD_MS, 2, () => {
      for (let left = TIMES_TOO_FAST / TAKES_MS; left > 0; left--) this.#send(sink, null)
      this.#meanwhile()
    })
    harness.ended('begin')
  }

  async #watchOther(own: Ref<Mortal>): Promise<void> {
    const harness = this.#harness
    let other: Ref<Mortal> | undefined
    while (other === undefined) {
      await harness.sleep(10)
      other = harness.system.findAll(Mortal).find(({ id }) => id !== own.id)
    }
    const watched = other
    harness.system.spawn(
      actor(Watcher, (ctx) => {
        ctx.watch(watched, 'gone')
        return { gone: ({ ref }) => this.#node.note('heard', ref.id) }
      }),
    )
    // The other node must know of the watch before it stops the actor.
    await harness.sleep(WATCH_MS)
  }

  #send(sink: Ref<Sink>, bulk: Uint8Array | null): void {
    const id = `${this.#node.name}-${++this.sent}`
    // A tell beyond the budget is a dead letter too.
    if (!sink.tell('put', { id, bulk }) && !this.outcomes.has(id)) this.refused++
  }

  /** Sends a burst, which may exceed the budget. */
  #sendBulk(sink: Ref<Sink>): void {
    const bulk = new Uint8Array(this.#harness.oneIn(8) ? EXCESSIVE_BYTES : BULK_BYTES)
    for (let left = BULKS; left > 0; left--) this.#send(sink, bulk)
    const kept = this.sent - this.outcomes.size
    const isRight = bulk.length === BULK_BYTES ? kept === BULKS : kept * bulk.length <= BUDGET_BYTES
    this.#harness.expect(isRight, `${kept} of ${BULKS} messages of ${bulk.length} bytes wait for a node`)
  }
}

/** Each end of a watched actor brings one notice, in time. */
const noticesInTime: Checker = {
  name: 'notices-in-time',
  check(history) {
    const heard = new Map<unknown, HistoryEvent[]>()
    for (const event of history) if (event.f === 'heard') heard.getOrInsert(event.value, []).push(event)
    for (const event of history) {
      if (event.f !== 'stopped') continue
      const { id, mostMs } = event.value as Stopped
      const notices = heard.get(id) ?? []
      const tookMs = (notices[0]?.at ?? Number.POSITIVE_INFINITY) - event.at!
      if (notices.length === 1 && tookMs <= mostMs) continue
      const message = `${notices.length} notices of the end of ${id}, after ${tookMs} ms, where ${mostMs} may pass`
      return { verdict: 'illegal', message, conflict: [event, ...notices] }
    }
    return { verdict: 'ok' }
  },
}

/** Each message is handled, rejected or a dead letter, at its sender or at its receiver. */
async function countsAddUp(cluster: SimulatedCluster): Promise<void> {
  const isSending = ({ system }: SimulatedNode): boolean => system.stats().remote!.queued > 0
  while ([...cluster.nodes.values()].some(isSending)) await cluster.sleep(100)
  await cluster.sleep(NOTICE_BEHIND_BULK_MS)
  const all = [...cluster.nodes.values()].map((node) => plays.get(node)!)
  const sent = all.reduce((sum, play) => sum + play.sent, 0)
  const refused = all.reduce((sum, play) => sum + play.refused, 0)
  const outcomes = all.flatMap((play) => [...play.outcomes.keys()])
  const known = new Set(outcomes).size
  if (known === outcomes.length && known + refused === sent) return
  throw new Error(
    `${sent} sent, ${refused} refused, ${outcomes.length} handled or dead letters, ${known} of them different`,
  )
}

/**
 * Overloaded actor: two nodes send it ten times as much as it handles. Mailboxes and send queues stay bounded, notices
 * arrive in time, and the counts add up (law 19).
 */
export const overload: Scenario = scenario({
  name: 'overload',
  nodes: 2,
  durationMs: 600,
  convergeMs: 90_000,
  faults: false,
  network: { ...SITE, capacityBytes: 64 * 1024 },
  async start(node) {
    const harness = await Harness.open(node)
    plays.set(node, new Workload(harness, node))
  },
  invariant: firstViolation,
  converged: allHaveEnded,
  settle: countsAddUp,
  checkers: [noticesInTime],
})
