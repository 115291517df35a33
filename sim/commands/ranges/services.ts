/** The kinds of queue in which an ask can wait. */
import { type Actor, actor, type Ref } from '@troupe/core'
import { balancer, LeastConnections, node, pool, RoundRobin } from '@troupe/strategies/balancing'
import type { Draw } from './draw.ts'
import type { Layout, Site, Work } from './site.ts'

/** The number of requests that each service handles at a time. */
export const WORKERS = {
  actor: 1,
  entity: 1,
  pool: 3,
  'balanced nodes': 2,
  'balancer with maxInFlight': 2,
  'actors with maxInFlight': 3,
  'computing actors': 1,
  machines: 3,
} as const

export type Service = keyof typeof WORKERS
const SERVICES = Object.keys(WORKERS) as readonly Service[]

/** More actors than requests wait at a time, so that the requests wait for a slot and not in a mailbox. */
const MANY_ACTORS = 1_500

export interface ServiceLayout extends Layout {
  readonly service: Service
}

export function drawService(draw: Draw): ServiceLayout {
  const service = draw.oneOf(...SERVICES)
  const isRemote = service === 'computing actors' || service === 'machines'
  return {
    service,
    hasEntities: service === 'entity',
    latencyMs: isRemote ? draw.oneOf(2, 40) : draw.oneOf(0, 0, 2, 40),
    servers: service === 'machines' ? WORKERS.machines : 1,
  }
}

/** @returns a function that gives the caller's ref for the next request */
export async function startService(site: Site, service: Service): Promise<() => Ref<Work>> {
  const refs = await refsOf(site, service)
  let next = 0
  return () => refs[next++ % refs.length]!
}

async function refsOf(site: Site, service: Service): Promise<readonly Ref<Work>[]> {
  const work = (ms: number): Promise<void> => site.sleep(ms, site.server)
  const worker = actor<Work>('worker', () => ({ work }))
  const size = WORKERS[service]
  const spawn = (definition: Actor<Work>, length = 1): Promise<readonly Ref<Work>[]> =>
    site.reach(Array.from({ length }, () => site.server.system.spawn(definition)))
  const strategy = new LeastConnections()
  switch (service) {
    case 'actor':
      return spawn(worker)
    case 'entity':
      return [await site.entity(work)]
    case 'pool':
      return spawn(pool(worker, { size, strategy }))
    case 'balanced nodes': {
      // As on separate machines, their services share no definition.
      const nodes = ['first', 'second'].map((id) => site.server.system.spawn(node(actor<Work>(id, () => ({ work })))))
      return [site.caller.system.spawn(balancer({ targets: await site.reach(nodes), strategy }))]
    }
    case 'balancer with maxInFlight':
      return spawn(balancer({ targets: [1, 2].map(() => site.server.system.spawn(worker)), strategy, maxInFlight: 2 }))
    case 'actors with maxInFlight':
      return spawn(
        actor<Work>('worker', () => ({ work }), { maxInFlight: size }),
        MANY_ACTORS,
      )
    case 'computing actors':
      return spawn(
        actor<Work>('worker', () => ({ work: (ms) => site.server.compute(ms) })),
        MANY_ACTORS,
      )
    case 'machines': {
      const targets: Ref<Work>[] = []
      for (const server of site.servers) {
        const service = actor<Work>('worker', () => ({ work: (ms) => site.sleep(ms, server) }))
        targets.push(...(await site.reach([server.system.spawn(node(service))], server)))
      }
      const spreading = site.chance.oneOf(strategy, new RoundRobin())
      return [site.caller.system.spawn(balancer({ targets, strategy: spreading }))]
    }
  }
}
