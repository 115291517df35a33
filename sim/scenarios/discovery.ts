import { type Discovery, hash32 } from '@troupe/core'
import { type Checker, type HistoryEvent, type SimulatedNode, scenario } from '@troupe/testkit'
import { agree, join, type MemberNote, wrongMembers } from '../shared/checks/members.ts'

/** All nodes are announced within this time, in ms. */
const ANNOUNCED_MS = 3_000
/** Largest difference between the times at which nodes find an address, in ms. */
const LAG_MS = 30_000

/** Time at which an address is announced, in ms. It is the same for all nodes, and depends on their number. */
function announcedMs(address: string, nodes: number): number {
  return hash32(`${address} of ${nodes}`) % ANNOUNCED_MS
}

/** A name service behind caches: each node finds an address up to `LAG_MS` after it was announced. */
class LaggingSeeds implements Discovery {
  readonly name = 'lagging seeds'
  readonly cacheMs = 30_000
  readonly #node: SimulatedNode
  readonly #bornMs: number
  /** Time from which this node finds each address, in ms. */
  readonly #fromMs = new Map<string, number>()

  /** Construct it when the process begins: all processes begin at the same instant, and their clocks differ. */
  constructor(node: SimulatedNode) {
    this.#node = node
    this.#bornMs = node.runtime.clock.now()
    const random = node.random.stream('lag')
    const all = [node.address, ...node.others]
    for (const address of all) this.#fromMs.set(address, announcedMs(address, all.length) + random.below(LAG_MS))
  }

  lookup(): Promise<readonly string[]> {
    const nowMs = this.#node.runtime.clock.now() - this.#bornMs
    const found = [...this.#fromMs].filter(([, fromMs]) => fromMs <= nowMs).map(([address]) => address)
    // Takes up to 50 ms, and fails once in ten lookups.
    const { scheduler, random } = this.#node.runtime
    return new Promise((resolve, reject) => {
      const isLost = random.below(10) === 0
      scheduler.after(random.below(50), () => (isLost ? reject(new Error('no answer')) : resolve(found)))
    })
  }
}

/** Exactly one node of a run founds a cluster, or none does. */
const oneFounder: Checker = {
  name: 'one founder',
  check(history) {
    const founders = history.filter((event) => event.f === 'founded')
    if (founders.length <= 1) return { verdict: 'ok' }
    const conflict: HistoryEvent[] = founders.slice(0, 2)
    return { verdict: 'illegal', message: `${founders.length} nodes have begun a cluster`, conflict }
  },
}

async function start(node: SimulatedNode): Promise<void> {
  const { runtime, random, address, others } = node
  const seeds = new LaggingSeeds(node)
  const waitMs = announcedMs(address, others.length + 1) + random.stream('start').below(500)
  await new Promise<void>((resolve) => void runtime.scheduler.after(waitMs, resolve))
  const terms = { minMembers: 1 }
  const system = await join(node, terms, { seeds })
  system.events.subscribe((event) => {
    if (event.type !== 'member-up' || event.member.uid !== system.uid || event.member.upNumber !== 1) return
    node.note('founded', { run: system.uid, member: system.uid } satisfies MemberNote)
  })
}

/**
 * Discovery with a delay: nodes start one after the other, and find each other at different times. They form one
 * cluster.
 */
export const discovery = scenario({
  name: 'discovery',
  nodes: { min: 2, max: 6 },
  durationMs: 80_000,
  convergeMs: 60_000,
  network: { minLatencyMs: 1, meanLatencyMs: 10 },
  faults: { kinds: ['reset', 'slow'] },
  start,
  invariant: wrongMembers,
  converged: agree,
  checkers: [oneFounder],
})
