import { actor, protocol } from '@troupe/core'
import { topic, topics as topicsOf } from '@troupe/core/cluster'
import { firstUidOf } from '@troupe/core/internal/network'
import { type Checker, type SimulatedCluster, scenario } from '@troupe/testkit'
import { isLinked, noteLinks, systemsOf } from '../shared/checks/link-notes.ts'

interface Bulletin {
  readonly from: string
  readonly n: number
}
const News = topic<Bulletin>('sim.news')

interface Reader {
  read: (bulletin: Bulletin) => void
  write: () => void
  move: () => void
}
const Reader = protocol<Reader>('sim.reader')

/** History note: a reader has received a bulletin. */
interface Read extends Bulletin {
  readonly reader: string
}

/** Each reader gets the bulletins of one node in order, and each at most once. */
const once: Checker = {
  name: 'once and in order',
  check(history) {
    const last = new Map<string, number>()
    for (const event of history) {
      if (event.f !== 'read') continue
      const { reader, from, n } = event.value as Read
      const before = last.get(`${reader} ${from}`) ?? 0
      if (n <= before)
        return { verdict: 'illegal', message: `${reader} read ${n} of ${from} after ${before}`, conflict: [event] }
      last.set(`${reader} ${from}`, n)
    }
    return { verdict: 'ok' }
  },
}

/**
 * Topic with readers and writers on each node: crashes, pauses and partitions. Each reader gets each message at most
 * once and in order, and all get new ones after healing.
 */
export const topics = scenario({
  name: 'topics',
  nodes: { min: 2, max: 4 },
  durationMs: 10_000,
  convergeMs: 20_000,
  faults: { kinds: ['crash', 'pause', 'partition', 'clog', 'reset'], meanGapMs: 700 },
  async start(node) {
    const system = await node.createSystem({ seeds: node.others, disconnectGraceMs: 3_000, heartbeatMs: 250 })
    noteLinks(node, system)
    const news = topicsOf(system)
    let n = 0
    const reader = actor(Reader, (context) => {
      const me = context.self
      let leave: (() => void) | null = news.subscribe(News, me, 'read')
      context.after(context.random.below(200), 'write')
      context.after(context.random.below(1_000), 'move')
      return {
        read: (bulletin) => node.note('read', { ...bulletin, reader: me.id } satisfies Read),
        write: () => {
          news.publish(News, { from: system.uid, n: ++n })
          context.after(20 + context.random.below(200), 'write')
        },
        move: () => {
          leave?.()
          leave = leave === null ? news.subscribe(News, me, 'read') : null
          context.after(context.random.below(1_000), 'move')
        },
      }
    })
    for (let i = 0; i < 2; i++) system.spawn(reader)
  },
  converged: isLinked,
  async settle(cluster) {
    const { length } = cluster.history
    // Messages that were sent over a clogged link may take seconds, and new ones wait behind them.
    for (let left = 15; ; left--) {
      await cluster.sleep(1_000)
      const silent = silentPair(cluster, length)
      if (silent === null) return
      if (left === 0) throw new Error(silent)
    }
  },
  checkers: [once],
})

/** Returns a pair of nodes of which one has read nothing of the other since that place in the history, or null. */
function silentPair(cluster: SimulatedCluster, since: number): string | null {
  const pairs = new Set<string>()
  for (const { f, value } of cluster.history.slice(since)) {
    if (f !== 'read') continue
    const { reader, from } = value as Read
    pairs.add(`${reader.slice(0, reader.lastIndexOf('/'))} ${from}`)
  }
  for (const { uid, peers } of systemsOf(cluster)) {
    const silent = [uid, ...peers.map((peer) => peer.uid)].find((from) => !pairs.has(`${firstUidOf(uid)} ${from}`))
    if (silent !== undefined) return `${uid} reads no bulletin of ${silent}`
  }
  return null
}
