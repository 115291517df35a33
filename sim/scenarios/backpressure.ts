import { type ActorSystem, AskError, actor, bounded, OfferError, protocol, type Ref } from '@troupe/core'
import { type Output, observe, output, ValuesLostError } from '@troupe/core/rx'
import { type Checker, type SimulatedNode, scenario } from '@troupe/testkit'
import { isLinked, noteLinks, notes, runOf, systemsOf } from '../shared/checks/link-notes.ts'

const CAPACITY = 3
const ITEMS = 30
const WORK_MS = 20

/** Publishes each item that it is offered. One producer uses it for one round. */
interface Stage {
  item: (n: number) => Promise<void>
  items: Output<number>
  ping: () => void
  close: () => void
}
const Stage = protocol<Stage>('sim.stage')

interface Host {
  open: (round: string) => Ref<Stage>
  ping: () => void
  rest: () => void
}
const Host = protocol<Host>('sim.stages')

/** History note of a round. */
interface Step {
  readonly round: string
  readonly what: 'began' | 'accepted' | 'handled' | 'observed' | 'completed' | 'lost' | 'gap' | 'failed' | 'returned'
  /** The item. For `lost` it is the sum of all reported gaps, for `gap` the first one, and for `returned` a round trip in ms. */
  readonly n: number | null
}

const stage = actor(Stage, (context, { node, round }: { node: SimulatedNode; round: string }) => {
  const items = output(context, 'items')
  let idle = context.after(3_000, 'close')
  return {
    async item(n) {
      node.note('step', { round, what: 'handled', n } satisfies Step)
      if (items.observers > 0) node.note('published', round)
      items.next(n)
      idle.cancel()
      idle = context.after(n === ITEMS - 1 ? 0 : 3_000, 'close')
      await context.sleep(WORK_MS)
    },
    items: items.handler,
    ping() {},
    close() {
      if (context.random.next() < 0.5) items.complete()
      else context.stop()
    },
  }
})

/** Observes a new stage of another node, and offers it all items. */
async function play(node: SimulatedNode, system: ActorSystem, host: Ref<Host>, round: string): Promise<void> {
  const note = (what: Step['what'], n: number | null = null): void =>
    node.note('step', { round, what, n } satisfies Step)
  const ref = await host.ask('open', round, { timeoutMs: 1_000 })
  note('began')
  let lost: number | null = 0
  const onLost = ({ count }: ValuesLostError): void => {
    lost = lost === null || count === null ? null : lost + count
  }
  observe(system, ref, 'items', node.random.below(2) === 0 ? { onLost } : {}).subscribe({
    next: (n) => note('observed', n),
    complete() {
      if (system.stopped) note('failed')
      else note(lost === 0 ? 'completed' : 'lost', lost)
    },
    error: (error) => (error instanceof ValuesLostError ? note('gap', error.count) : note('failed')),
  })
  const timeRoundTrip = (): void => {
    const fromMs = system.clock.now()
    const returned = (): void => note('returned', system.clock.now() - fromMs)
    host.ask('ping').then(returned, returned)
  }
  timeRoundTrip()
  // The bound holds once the capacity is known. Its report comes no later than this reply.
  await Promise.all([ref.offer('ping'), ref.ask('ping', undefined, { timeoutMs: 1_000 })])
  for (let n = 0; n < ITEMS; n++) {
    // Without a timeout, a window that never opens again keeps this round from ending.
    await ref.offer('item', n, { timeoutMs: Number.POSITIVE_INFINITY })
    note('accepted', n)
    timeRoundTrip()
  }
}

const host = actor(Host, (context, { node, system }: { node: SimulatedNode; system: ActorSystem }) => {
  const me = runOf(context.self)
  let isResting = false
  context.task(async () => {
    for (let count = 0; !isResting; count++) {
      await context.sleep(50)
      const others = system.findAll(Host).filter((ref) => runOf(ref) !== me)
      if (others.length === 0) continue
      await play(node, system, others[count % others.length]!, `${me} ${count}`).catch((error) => {
        if (!(error instanceof AskError || error instanceof OfferError)) throw error
      })
    }
    node.note('rested', me)
  })
  return {
    open: (round) => context.spawn(stage, { args: { node, round }, mailbox: bounded({ capacity: CAPACITY }) }),
    ping() {},
    rest() {
      isResting = true
    },
  }
})

const flow: Checker = {
  name: 'backpressure',
  check(history) {
    const steps = notes<Step>(history, 'step')
    const published = notes<string>(history, 'published')
    for (const round of new Set(steps.map((step) => step.round))) {
      const wrong = wrongWith(
        steps.filter((step) => step.round === round),
        published.filter((each) => each === round).length,
      )
      if (wrong !== null) return { verdict: 'illegal', message: `round ${round}: ${wrong}`, conflict: [] }
    }
    return { verdict: 'ok' }
  },
}

function wrongWith(steps: readonly Step[], published: number): string | null {
  const all = (what: Step['what']): number[] => steps.filter((step) => step.what === what).map(({ n }) => n!)
  const handled = all('handled')
  const observed = all('observed')
  for (const items of [handled, observed])
    if (items.some((n, i) => i > 0 && n <= items[i - 1]!)) return `the items ${items} are out of order`
  const missing = published - observed.length
  const perRoundTrip = Math.floor(Math.max(0, ...all('returned')) / WORK_MS) + 1
  const maxAhead = CAPACITY + Math.max(2 * CAPACITY, 6 * perRoundTrip)
  let ahead = 0
  for (const { what, n } of steps) {
    // Items that a broken link has lost wait nowhere.
    if (what === 'accepted' && handled.includes(n!)) ahead++
    if (what === 'handled') ahead--
    if (ahead > maxAhead) return `the producer is ${ahead} items ahead`
    if (what === 'completed' && missing > 0) return `the stream has completed without ${missing} values`
    if (what === 'lost' && n !== null && n !== missing) return `the stream lacks ${missing} values, and reports ${n}`
    if (what === 'gap' && n !== null && n > missing) return `the stream lacks ${missing} values, and reports ${n}`
  }
  return null
}

/**
 * Backpressure: nodes offer items to small mailboxes of each other, and observe them again as streams. A producer stays within three
 * times the capacity, or six round trips of work beyond it. No stream completes with values missing, and
 * all offers and streams end (law 19).
 */
export const backpressure = scenario({
  name: 'backpressure',
  nodes: 3,
  durationMs: 6_000,
  convergeMs: 20_000,
  network: { minLatencyMs: 1, meanLatencyMs: 10, reconnectMs: 50, detectMs: 150 },
  faults: { meanGapMs: 400 },
  async start(node) {
    const system = await node.createSystem({ seeds: node.others, disconnectGraceMs: 60_000, heartbeatMs: 250 })
    noteLinks(node, system)
    system.register(Host, system.spawn(host, { args: { node, system } }))
  },
  converged: isLinked,
  async settle(cluster) {
    const hosts = systemsOf(cluster).flatMap((system) =>
      system.findAll(Host).filter((ref) => ref.address === system.address),
    )
    for (const ref of hosts) ref.tell('rest')
    await cluster.sleep(8_000)
    const steps = notes<Step>(cluster.history, 'step')
    for (const run of hosts.map(runOf)) {
      if (!notes<string>(cluster.history, 'rested').includes(run)) throw new Error(`an offer of ${run} still waits`)
      const open = new Set<string>()
      for (const { round, what } of steps) {
        if (what === 'began' && round.startsWith(`${run} `)) open.add(round)
        if (what === 'completed' || what === 'lost' || what === 'gap' || what === 'failed') open.delete(round)
      }
      if (open.size > 0) throw new Error(`the streams of the rounds ${[...open]} have not ended`)
    }
  },
  checkers: [flow],
})
