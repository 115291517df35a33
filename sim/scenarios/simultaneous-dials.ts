import type { ActorSystem } from '@troupe/core'
import { type Checker, type HistoryEvent, type SimulatedNode, scenario } from '@troupe/testkit'
import { askAll, isLinked, noteLinks, notes } from '../shared/checks/link-notes.ts'
import { type OpenedNote, systemTap } from '../shared/checks/system-wire.ts'
import { lingering, tapped } from '../shared/checks/wire-tap.ts'
import { inOrder, Talker, talker } from './pair-order.ts'

/** Delay between the end of a link at this side and the end of its socket, in ms. */
const LINGER_MS = 500
/** Dials at the same time to each address. */
const DIALS = 3

/** A node accepts no link with a lower epoch than an earlier one. */
const epochs: Checker = {
  name: 'link epochs',
  check(history) {
    const last = new Map<string, OpenedNote>()
    for (const event of history) {
      if (event.f !== 'opened') continue
      const note = event.value as OpenedNote
      const key = `${note.run} ${note.peer}`
      const before = last.get(key)
      if (before !== undefined && note.dialler !== note.run && note.epoch <= before.epoch && !isTie(before, note)) {
        const message = `${note.run} accepts link ${note.epoch} to ${note.peer} after link ${before.epoch}`
        return { verdict: 'illegal', message, conflict: [event] }
      }
      if (before === undefined || takesPlaceOf(before, note)) last.set(key, note)
    }
    return { verdict: 'ok' }
  },
}

/** Two links have the same epoch when both sides dialled: the one of the lower uid is kept. */
function isTie(before: OpenedNote, { epoch, dialler }: OpenedNote): boolean {
  return epoch === before.epoch && dialler < before.dialler
}

/** A late welcome may belong to an older link, which is then ignored. */
function takesPlaceOf(before: OpenedNote, note: OpenedNote): boolean {
  return note.epoch > before.epoch || isTie(before, note)
}

/** Whether both ends of each connection use the same link. */
function agreed(history: readonly HistoryEvent[], systems: readonly ActorSystem[]): boolean {
  const last = new Map<string, OpenedNote>()
  for (const note of notes<OpenedNote>(history, 'opened')) {
    const key = `${note.run} ${note.peer}`
    const before = last.get(key)
    if (before === undefined || takesPlaceOf(before, note)) last.set(key, note)
  }
  return systems.every(({ uid, peers }) =>
    peers.every((peer) => {
      const ours = last.get(`${uid} ${peer.uid}`)
      const theirs = last.get(`${peer.uid} ${uid}`)
      return ours?.epoch === theirs?.epoch && ours?.dialler === theirs?.dialler
    }),
  )
}

/** Dials each lost peer, and all addresses every 250 ms, as all other nodes do at the same moment. */
function dialAll(node: SimulatedNode, system: ActorSystem): void {
  const dial = (address: string): void => {
    for (let n = 0; n < DIALS; n++) void system.connect(address, { timeoutMs: 500 }).catch(() => {})
  }
  system.events.subscribe((event) => {
    if (event.type === 'peer-lost') dial(event.peer.address)
  })
  const again = (): void => {
    for (const address of node.others) dial(address)
    node.runtime.scheduler.after(250, again)
  }
  again()
}

/**
 * Nodes that dial each other at the same time: pauses, partitions and sockets that close late. Each pair keeps one
 * link, the same at both ends.
 */
export const simultaneousDials = scenario({
  name: 'simultaneous-dials',
  nodes: { min: 2, max: 4 },
  durationMs: 8_000,
  convergeMs: 15_000,
  network: { minLatencyMs: 1, meanLatencyMs: 30, longTail: { oneIn: 20, maxMs: 400 }, reconnectMs: 50, detectMs: 150 },
  faults: { kinds: ['pause', 'partition', 'clog', 'reset', 'slow'], meanGapMs: 400 },
  async start(node) {
    const transport = tapped(lingering(node.transport, node.runtime.scheduler, LINGER_MS), systemTap(node))
    const system = await node.createSystem({ transport, disconnectGraceMs: 60_000, heartbeatMs: 250 })
    noteLinks(node, system)
    system.register(Talker, system.spawn(talker, { args: node, name: 'talker' }))
    dialAll(node, system)
  },
  converged: (cluster) =>
    isLinked(cluster) &&
    agreed(
      cluster.history,
      [...cluster.nodes.values()].map(({ system }) => system),
    ),
  settle: (cluster) => askAll(cluster, Talker, (ref) => ref.ask('echo', 1, { timeoutMs: 1_000 })),
  checkers: [inOrder, epochs],
})
