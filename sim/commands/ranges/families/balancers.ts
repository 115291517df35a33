/** One target of a balancer is sick, or all are overloaded. The score is the answers, as a share of those that the healthy targets can give. */
import { actor, type Ref } from '@troupe/core'
import { balancer, HashBalancing, LeastConnections, node, RoundRobin } from '@troupe/strategies/balancing'
import { type Arrivals, answersIn, type Family, FOREVER_MS, type Layout, type Site, type Work } from '../site.ts'

const TIMEOUT_MS = 3_000
const RUN_MS = 70_000
/** The time of a healthy handler. */
const HANDLER_MS = 120

const STRATEGIES = {
  RoundRobin: () => new RoundRobin(),
  LeastConnections: () => new LeastConnections(),
  HashBalancing: () => new HashBalancing(),
} as const

interface Balanced extends Layout, Pick<Arrivals, 'spacing'> {
  readonly strategy: keyof typeof STRATEGIES
  readonly target: 'actor' | 'actor before an entity' | 'node' | 'interleaved node'
  readonly targets: number
  /** The share of the first target's requests that are slow; 0 if no target is sick. */
  readonly sickShare: number
  /** The longest slow request, as a multiple of the timeout. */
  readonly slowness: number
  /** As a multiple of the capacity of the healthy targets. */
  readonly load: number
}

export const balancers: Family<Balanced> = {
  draw(draw) {
    const sickShare = draw.oneOf(0, draw.between(0.2, 1), 1)
    const serial = draw.oneOf('actor', 'actor before an entity', 'node')
    const target = sickShare === 0 ? serial : draw.oneOf(serial, 'interleaved node')
    return {
      strategy: draw.oneOf('RoundRobin', 'RoundRobin', 'LeastConnections', 'HashBalancing'),
      target,
      hasEntities: target === 'actor before an entity',
      latencyMs: draw.oneOf(0, 0, 2, 40),
      targets: draw.oneOf(2, 3, 4),
      sickShare,
      slowness: draw.oneOf(draw.between(0.1, 1), draw.between(1, 3), draw.between(3, 20)),
      load: sickShare === 0 ? draw.between(0.9, 2.5) : draw.between(0.2, 0.8),
      spacing: draw.oneOf('even', 'random'),
    }
  },

  async score(site, { strategy, target, targets: count, sickShare, slowness, load, spacing }) {
    const healthy = (ms: number): Promise<void> => site.sleep(ms, site.server)
    const sick = (ms: number): Promise<void> =>
      healthy(ms > 0 && site.chance.happens(sickShare) ? slowness * TIMEOUT_MS * site.chance.between(0.2, 1) : ms)
    const targets: Ref<Work>[] = []
    for (let i = 0; i < count; i++) targets.push(await startTarget(site, target, i === 0 ? sick : healthy))
    const front = site.caller.system.spawn(
      balancer({ targets, strategy: STRATEGIES[strategy](), key: (_, ms) => `${ms}` }),
    )

    const paceMs = HANDLER_MS / (sickShare === 0 ? count : count - 1)
    const request = (): Promise<void> =>
      front.ask('work', HANDLER_MS * site.chance.between(0.5, 1.5), { timeoutMs: TIMEOUT_MS })
    const offered = site.offer({ gapMs: paceMs / load, spacing, forMs: RUN_MS }, request)
    const outcomes = await site.world.during(offered, FOREVER_MS)
    return answersIn(outcomes) / Math.min(outcomes.length, (RUN_MS + TIMEOUT_MS) / paceMs)
  },
}

async function startTarget(
  site: Site,
  target: Balanced['target'],
  work: (ms: number) => Promise<void>,
): Promise<Ref<Work>> {
  if (target === 'actor before an entity') {
    const stored = await site.entity(work)
    return site.caller.system.spawn(actor<Work>('worker', (ctx) => ({ work: () => ctx.forward(stored) })))
  }
  const service = actor<Work>('worker', () => ({ work }), target === 'interleaved node' ? { interleave: ['work'] } : {})
  const [ref] = await site.reach([site.server.system.spawn(target === 'actor' ? service : node(service))])
  return ref!
}
