import {
  type ActorSystem,
  actor,
  protocol,
  type Ref,
  stopOnFailure,
  type Terminated,
  type Transport,
} from '@troupe/core'
import { nodeOf, remoteIdOf } from '@troupe/core/internal/kernel'
import type { Dialect } from '@troupe/core/testing'
import { type Checker, type HistoryEvent, type SimulatedCluster, type SimulatedNode, scenario } from '@troupe/testkit'
import { isLinked, noteLinks, noteStalls, notingDials } from '../shared/checks/link-notes.ts'
import { type Notice, type Seen, type Terms, Watches } from '../shared/checks/watches.ts'

const TERMS: Terms = { graceMs: 4_000, heartbeatMs: 250, healedMs: 12_000 }
/** Largest number of subjects of a node at one time. */
const MOST_SUBJECTS = 3

interface Subject {
  known: (refs: readonly Ref<Observer>[]) => void
  live: () => void
  end: () => void
}
const Subject = protocol<Subject>('sim.subject')

export interface Observer {
  known: (refs: readonly Ref<Subject>[]) => void
  message: (message: { readonly subject: string; readonly n: number }) => void
  gone: (notice: Terminated) => void
  /** Watches all known subjects again. */
  again: () => void
}
export const Observer = protocol<Observer>('sim.observer')

interface Keeper {
  breed: () => void
  rest: () => void
}
const Keeper = protocol<Keeper>('sim.keeper')

/** Sends numbers to every observer until it stops or fails. The last messages leave in the same turn. */
const subject = actor(Subject, (context, node: SimulatedNode) => {
  let observers: readonly Ref<Observer>[] = []
  let n = 0
  const me = context.self.id
  context.register(Subject)
  context.subscribe(Observer, 'known')
  context.after(context.random.below(200), 'live')
  const say = (): void => {
    n++
    for (const ref of observers) ref.tell('message', { subject: remoteIdOf(context.self), n })
  }
  const end = (how: 'stopped' | 'failed'): void => {
    for (let last = 0; last < 3; last++) say()
    node.note('ended', { subject: me, how })
    if (how === 'failed') throw new RangeError('a planned failure')
    context.stop()
  }
  return {
    known: (refs) => {
      observers = refs
    },
    live: () => {
      if (context.random.below(8) === 0) return end(context.random.below(3) === 0 ? 'failed' : 'stopped')
      say()
      context.after(context.random.below(400), 'live')
    },
    end: () => end('stopped'),
  }
})

/** Watches every subject once in each run of its own node, and cancels some of the watches. */
const observer = actor(Observer, (context, node: SimulatedNode) => {
  const watched = new Map<string, { readonly ref: Ref<Subject>; readonly run: string }>()
  const watch = (ref: Ref<Subject>): void => {
    const run = nodeOf(context.self)
    watched.set(ref.id, { ref, run })
    node.note('watched', { run, subject: ref.id } satisfies Seen)
    context.watch(ref, 'gone')
  }
  context.register(Observer)
  context.subscribe(Subject, 'known')
  return {
    known: (refs) => {
      for (const ref of refs) {
        const last = watched.get(ref.id)
        if (last?.run !== nodeOf(context.self) && last?.ref !== ref) watch(ref)
      }
    },
    message: ({ subject, n }) => {
      node.note('message', { run: nodeOf(context.self), subject })
      const last = watched.get(subject)
      if (n !== 4 || last === undefined || context.random.below(4) > 0) return
      context.unwatch(last.ref)
      node.note('unwatched', { run: last.run, subject } satisfies Seen)
    },
    gone: ({ ref, reason }) => {
      node.note('notice', { run: watched.get(ref.id)!.run, subject: ref.id, reason } satisfies Notice)
    },
    again: () => {
      for (const { ref, run } of watched.values()) if (run === nodeOf(context.self)) watch(ref)
    },
  }
})

const keeper = actor(Keeper, (context, node: SimulatedNode) => {
  const breeding = context.every(300, 'breed')
  return {
    breed: () => {
      if (context.children.length < MOST_SUBJECTS) context.spawn(subject, { args: node, supervise: stopOnFailure })
    },
    rest: () => {
      breeding.cancel()
      for (const child of context.children) (child as Ref<Subject>).tell('end')
    },
  }
})

/** Each watch brings one notice with the right reason, and no message of the subject follows it. */
export const watching: Checker = {
  name: 'watches',
  check(history) {
    const watches = new Watches(history, TERMS)
    for (const event of history) {
      const wrong = watches.add(event)
      if (wrong !== null) return { verdict: 'illegal', message: wrong, conflict: [event] }
    }
    return { verdict: 'ok' }
  },
}

/** Returns a watch without its notice, once all subjects have ended; null when there is none. */
function missing(history: readonly HistoryEvent[]): string | null {
  const watches = new Watches(history, TERMS)
  for (const event of history) watches.add(event)
  for (const { run, subject, reason, unwatched } of watches.all.values()) {
    if (reason !== null || unwatched || !watches.isCurrent(run)) continue
    return `${run} got no notice of the end of ${subject}`
  }
  return null
}

/**
 * Starts a node with an observer and subjects.
 *
 * @param dialect protocol versions and features. Default: those of this version
 */
export async function startWatching(
  node: SimulatedNode,
  dialect?: Dialect,
  transport: Transport = node.transport,
): Promise<void> {
  const options = {
    transport: notingDials(node, transport),
    seeds: node.others,
    disconnectGraceMs: TERMS.graceMs,
    heartbeatMs: TERMS.heartbeatMs,
    // Shorter than the grace period, so that dials fail within it. But long enough for slow networks: with 700 ms, all
    // dials within a grace period of 3 s failed in one run of 1,000.
    handshakeTimeoutMs: 1_200,
  }
  const system: ActorSystem = await node.createSystem(options, dialect)
  noteLinks(node, system)
  noteStalls(node, system)
  system.spawn(observer, { args: node, name: 'observer' })
  system.register(Keeper, system.spawn(keeper, { args: node, name: 'keeper' }))
}

/**
 * Watches between nodes: crashes, pauses, partitions and wrong clocks. Each brings one notice, with the right reason,
 * after the last message of its target (laws 10 and 11).
 */
export const remoteWatch = scenario({
  name: 'remote-watch',
  nodes: { min: 2, max: 3 },
  durationMs: TERMS.healedMs,
  convergeMs: 15_000,
  faults: { kinds: ['crash', 'pause', 'partition', 'clog', 'reset', 'slow', 'clock'], meanGapMs: 700 },
  start: (node) => startWatching(node),
  converged: isLinked,
  async settle(cluster) {
    rest(cluster)
    for (let left = 100; missing(cluster.history) !== null; left--) {
      if (left === 0) throw new Error(missing(cluster.history) ?? '')
      await cluster.sleep(100)
    }
  },
  checkers: [watching],
})

function rest({ nodes }: SimulatedCluster): void {
  for (const { system } of nodes.values()) {
    for (const ref of system.findAll(Keeper)) if (nodeOf(ref) === system.uid) ref.tell('rest')
  }
}
