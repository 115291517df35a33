import { nodeOf } from '@troupe/core/internal/kernel'
import { type Checker, type HistoryEvent, type SimulatedCluster, scenario } from '@troupe/testkit'
import { isLinked, type LinkNote, systemsOf } from '../shared/checks/link-notes.ts'
import { SystemWire, systemTap } from '../shared/checks/system-wire.ts'
import { lingering, tapped } from '../shared/checks/wire-tap.ts'
import { Observer, remoteWatch, startWatching, watching } from './remote-watch.ts'

/** Delay between the end of a link at this side and the end of its socket, in ms. */
const LINGER_MS = 400
const QUIET_MS = 2_000
/**
 * Longest time until the last message is acknowledged, in ms, even if a link breaks. Listings are compared again after
 * that.
 */
const ACKNOWLEDGED_MS = 3_000

const sequence: Checker = {
  name: 'sequence',
  check(history) {
    const wire = new SystemWire()
    for (const event of history) {
      const wrong = wire.add(event)
      if (wrong !== null) return { verdict: 'illegal', message: `system message ${wrong}`, conflict: [event] }
    }
    return { verdict: 'ok' }
  },
}

function watchAgain(cluster: SimulatedCluster): void {
  for (const system of systemsOf(cluster)) {
    for (const ref of system.findAll(Observer)) if (nodeOf(ref) === system.uid) ref.tell('again')
  }
}

/** Returns a message without an acknowledgement, or null. Runs that were declared down do not count. */
function unacknowledged(history: readonly HistoryEvent[], runs: readonly string[]): string | null {
  const down = new Set<string>()
  const wire = new SystemWire()
  for (const event of history) {
    wire.add(event)
    if (event.f !== 'down') continue
    const { uid, peer } = event.value as LinkNote
    down.add(uid).add(peer)
  }
  return wire.unacknowledged((run) => runs.includes(run) && !down.has(run))
}

/**
 * Watches and notices on the wire: pauses, partitions and broken links. They are numbered without a gap, and repeated
 * only until they are acknowledged.
 */
export const systemMessages = scenario({
  ...remoteWatch,
  name: 'system-messages',
  faults: { kinds: ['pause', 'partition', 'clog', 'reset', 'slow'], meanGapMs: 500 },
  network: { minLatencyMs: 1, meanLatencyMs: 20, capacityBytes: 600, resetPerMillion: 6_000, detectMs: 150 },
  async start(node) {
    const transport = lingering(node.transport, node.runtime.scheduler, LINGER_MS)
    await startWatching(node, undefined, tapped(transport, systemTap(node)))
  },
  converged: isLinked,
  async settle(cluster) {
    await remoteWatch.settle?.(cluster)
    // By then credit for all messages has been sent, so only watches and notices follow.
    await cluster.sleep(QUIET_MS)
    watchAgain(cluster)
    await cluster.sleep(100)
    await remoteWatch.settle?.(cluster)
    for (let left = ACKNOWLEDGED_MS / 100; ; left--) {
      const runs = systemsOf(cluster).map(({ uid }) => uid)
      const missing = unacknowledged(cluster.history, runs)
      if (missing === null) return
      if (left === 0) throw new Error(`system message ${missing} is not acknowledged`)
      await cluster.sleep(100)
    }
  },
  checkers: [watching, sequence],
})
