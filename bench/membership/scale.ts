import type { Member, MembershipOptions } from '@troupe/core'
import { GossipLoop, type LoopNode } from '../../packages/core/src/testing/gossip-loop.ts'

/** Costs and times of a cluster of one size. Per node; times in virtual ms. */
export interface Scale {
  readonly members: number
  /** Time from the start of all nodes until each sees all others as up. */
  readonly joinMs: number
  /** Rate while they join. */
  readonly joinRecordsPerSecond: number
  /** Rate without changes. */
  readonly messagesPerSecond: number
  readonly bytesPerSecond: number
  /** Time from a crash until the first node finds the member unreachable, and until all nodes do. */
  readonly detectedMs: number
  readonly knownMs: number
  /** Time until all nodes see it as down. */
  readonly downMs: number
  /** CPU time of the whole measurement on this machine, in s. */
  readonly cpuSeconds: number
}

const LOSS_PER_MILLE = 10
const QUIET_MS = 20_000
const MOST_MS = 600_000

/**
 * Runs the state machines of the membership on an event queue, with 1 % loss and delays of 1 to 20 ms. All start within
 * a second and know one other member. Then nothing changes for a while, and then one crashes.
 */
export function measureScale(members: number, seed: number, membership: MembershipOptions = {}): Scale {
  const startCpu = process.cpuUsage()
  const loop = new GossipLoop({ seed, membership })
  const views = new Views(loop)
  for (let i = 0; i < members; i++) {
    loop.add(`n${i}`, i === 0 ? null : `n${i >> 1}`)
    if (i % Math.max(1, Math.floor(members / 1_000)) === 0) loop.run(Math.floor(1_000 / members))
  }
  // Loss begins here, because a real connection would not lose the first message.
  loop.lossPerMille = LOSS_PER_MILLE
  const joinMs = waited(loop, () => views.up === members * members, 'all are up')
  const joinRecordsPerSecond = (loop.records * 1_000) / members / loop.nowMs
  waited(loop, () => settledFor(loop, 100) < 20, 'the news of the start are over')
  loop.weigh = true
  loop.messages = loop.bytes = 0
  loop.run(QUIET_MS)
  loop.weigh = false
  const perSecond = (total: number): number => (total * 1_000) / QUIET_MS / members
  const quiet = { messagesPerSecond: perSecond(loop.messages), bytesPerSecond: perSecond(loop.bytes) }
  const victim = loop.node(`n${members - 1}`)
  victim.crashed = true
  views.victim = victim.uid
  const startMs = loop.nowMs
  waited(loop, () => views.unreachable.size > 0, 'the crash is seen')
  const detectedMs = loop.nowMs - startMs
  waited(loop, () => views.unreachable.size === members - 1, 'all know')
  const knownMs = loop.nowMs - startMs
  waited(loop, () => views.down.size === members - 1, 'it is down for all')
  const { user, system } = process.cpuUsage(startCpu)
  const times = { detectedMs, knownMs, downMs: loop.nowMs - startMs }
  return { members, joinMs, joinRecordsPerSecond, ...quiet, ...times, cpuSeconds: (user + system) / 1e6 }
}

/** Returns the records per message in the next `ms`, in hundredths. */
function settledFor(loop: GossipLoop, ms: number): number {
  const messages = loop.messages
  const records = loop.records
  loop.run(ms)
  return ((loop.records - records) * 100) / Math.max(1, loop.messages - messages)
}

function waited(loop: GossipLoop, isSo: () => boolean, what: string): number {
  const ms = loop.until(isSo, MOST_MS)
  if (ms === null) throw new Error(`not within ${MOST_MS} ms: ${what}`)
  return loop.nowMs
}

/** Counts the views of all nodes. */
class Views {
  up = 0
  victim = ''
  readonly unreachable = new Set<string>()
  readonly down = new Set<string>()

  constructor(loop: GossipLoop) {
    loop.onEvent = ({ uid }: LoopNode, { type, member }: { readonly type: string; readonly member: Member }) => {
      if (type === 'member-up') this.up++
      if (member.uid !== this.victim) return
      if (type === 'member-unreachable') this.unreachable.add(uid)
      if (type === 'member-down') this.down.add(uid)
    }
  }
}
