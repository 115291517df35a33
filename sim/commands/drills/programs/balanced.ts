import { type ActorSystem, actor, protocol, type Ref } from '@troupe/core'
import { balancer, LeastLoaded, node as serviceNode } from '@troupe/strategies/balancing'
import type { DrillOptions, SimulatedNode } from '@troupe/testkit'
import { joinCluster } from '../program.ts'

const RENDER_MS = 100

type Thumbnails = { render: () => void }
const Thumbnails = protocol<Thumbnails>('thumbnails')
const thumbnails = actor(Thumbnails, (ctx) => ({ render: () => ctx.sleep(RENDER_MS) }))

/** The guide on load balancing, with a `node` and a `balancer` on each machine, at 60 % of their capacity. */
export function balanced(
  join: (node: SimulatedNode) => Promise<ActorSystem> = joinCluster,
): DrillOptions<Ref<Thumbnails>> {
  const capacity = (3 * 1_000) / RENDER_MS
  return {
    async start(node) {
      const system = await join(node)
      system.register(Thumbnails, system.spawn(serviceNode(thumbnails), { name: 'thumbnails' }))
      return system.spawn(balancer({ follow: Thumbnails, strategy: new LeastLoaded(), idempotent: ['render'] }))
    },
    request: (service) => service.ask('render'),
    perSecond: 0.6 * capacity,
    capacity,
    batch: { size: 600, inFlight: 20, request: (service) => service.ask('render') },
  }
}

/** The same under a light load, with the membership that `startNode` derives from a `SEEDS` that lists all nodes. */
export function balancedBySettings(): DrillOptions<Ref<Thumbnails>> {
  const program = balanced((node) => {
    const seeds = [node.address, ...node.others]
    return joinCluster(node, { seeds, membership: true })
  })
  return { ...program, perSecond: 2 }
}
