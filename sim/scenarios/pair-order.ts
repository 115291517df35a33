import { type Actor, actor, type Protocol, protocol, type Ref } from '@troupe/core'
import { firstUidOf } from '@troupe/core/internal/network'
import { type Checker, type CheckResult, type HistoryEvent, type SimulatedNode, scenario } from '@troupe/testkit'
import { askAll, isLinked, type LinkNote, noteLinks, runOf } from '../shared/checks/link-notes.ts'

/** An actor that receives numbered messages. */
export interface Talker {
  known: (refs: readonly Ref<Talker>[]) => void
  talk: () => void
  /** Some messages have a date: plain data takes another path through the runtime. */
  hear: (message: Message & { readonly on: Date | null }) => void
  echo: (n: number) => number
}
export const Talker: Protocol<Talker> = protocol<Talker>('sim.talker')

const MOST_FORMER = 2

/** History note: a message was sent from one run to another, or received. */
interface Message {
  readonly from: string
  readonly to: string
  readonly n: number
}

/**
 * Sends growing numbers to the talkers of all other nodes, up to three at a time, and notes what it sends and receives.
 */
export const talker: Actor<Talker, SimulatedNode> = actor(Talker, (context, node: SimulatedNode) => {
  const me = runOf(context.self)
  const told = new Map<string, number>()
  let others: readonly Ref<Talker>[] = []
  /** Talkers that are gone: messages to them must not reach any other actor. */
  let former: readonly Ref<Talker>[] = []
  context.subscribe(Talker, 'known')
  context.after(context.random.below(100), 'talk')
  return {
    known: (refs) => {
      const gone = others.filter((ref) => !refs.some(({ id }) => id === ref.id))
      former = [...former, ...gone].slice(-MOST_FORMER)
      others = refs.filter((ref) => runOf(ref) !== me)
    },
    talk: () => {
      for (const ref of [...others, ...former]) {
        const to = runOf(ref)
        for (let burst = context.random.below(4); burst > 0; burst--) {
          const n = (told.get(to) ?? 0) + 1
          told.set(to, n)
          node.note('told', { from: me, to, n } satisfies Message)
          ref.tell('hear', { from: me, to, n, on: n % 3 === 0 ? new Date(n) : null })
        }
      }
      context.after(context.random.below(160), 'talk')
    },
    hear: ({ from, to, n }) => {
      // Each run of this node has its own numbers.
      node.note('heard', { from, to: firstUidOf(to) === me ? to : me, n } satisfies Message)
    },
    echo: (n) => n,
  }
})

/** Messages from one run to another, as places in the history. */
class Pair {
  /** Place where the n-th message was sent; the first has number 1. */
  readonly told: number[] = [-1]
  /** Number of the last message received. */
  heard = 0
  /** Place where the sender last lost its connection to the receiver. */
  lostAt = -1
}

/** Each pair keeps its order and repeats nothing. A missing message was sent before a connection was lost. */
export const inOrder: Checker = {
  name: 'pair-order',
  check(history) {
    const pairs = new Map<string, Pair>()
    const lastNotes = new Map<string, string>()
    const pairOf = (from: string, to: string): Pair => {
      const key = `${from} ${to}`
      return pairs.getOrInsertComputed(key, () => new Pair())
    }
    for (const [at, event] of history.entries()) {
      if (event.f === 'told') {
        const { from, to } = event.value as Message
        pairOf(from, to).told.push(at)
      } else if (event.f === 'heard') {
        const message = event.value as Message
        const wrong = hear(pairOf(message.from, message.to), message.n)
        if (wrong !== null) return illegal(message, wrong, event)
      } else if (event.f === 'lost' || event.f === 'down' || event.f === 'up') {
        const { run, peer } = event.value as LinkNote
        const key = `${run} ${peer}`
        // A new connection may replace one whose loss was not noticed. Until a rejoin, messages to a node that is down are dead letters.
        if (event.f !== 'up' || (lastNotes.get(key) ?? 'lost') !== 'lost') pairOf(run, peer).lostAt = at
        lastNotes.set(key, event.f)
      }
    }
    return { verdict: 'ok' }
  },
}

function hear(pair: Pair, n: number): string | null {
  const last = pair.heard
  if (n <= last) return `was received after ${last}`
  if (n >= pair.told.length) return 'was never sent'
  pair.heard = n
  // Messages are sent in order: a loss after the last missing one explains all others.
  if (n > last + 1 && pair.told[n - 1]! > pair.lostAt) return `was received after ${last}, and no connection was lost`
  return null
}

function illegal({ from, to, n }: Message, wrong: string, event: HistoryEvent): CheckResult {
  return { verdict: 'illegal', message: `message ${n} from ${from} to ${to} ${wrong}`, conflict: [event] }
}

/**
 * Messages between nodes: crashes, pauses, partitions and broken links. They arrive in order and at most once, and only
 * a lost connection loses any (law 1).
 */
export const pairOrder = scenario({
  name: 'pair-order',
  nodes: { min: 2, max: 3 },
  durationMs: 12_000,
  convergeMs: 15_000,
  network: {
    minLatencyMs: 1,
    meanLatencyMs: 30,
    longTail: { oneIn: 50, maxMs: 300 },
    resetPerMillion: 6_000,
    corruptPerMillion: 3_000,
    capacityBytes: 400,
    reconnectMs: 50,
    detectMs: 150,
  },
  faults: { kinds: ['crash', 'pause', 'partition', 'clog', 'reset', 'slow'], meanGapMs: 700 },
  async start(node) {
    const system = await node.createSystem({ seeds: node.others, disconnectGraceMs: 4_000, heartbeatMs: 250 })
    noteLinks(node, system)
    system.register(Talker, system.spawn(talker, { args: node, name: 'talker' }))
  },
  converged: isLinked,
  settle: (cluster) => askAll(cluster, Talker, (ref) => ref.ask('echo', 1, { timeoutMs: 1_000 })),
  checkers: [inOrder],
})
