import { type Actor, type ActorSystem, actor, type CreateSystemOptions, protocol, type Ref } from '@troupe/core'
import type { ClientSystem } from '@troupe/core/client'
import { singleton } from '@troupe/core/cluster'
import { balancer, HashBalancing, LeastConnections, node, pool, RoundRobin } from '@troupe/strategies/balancing'
import type { World } from '@troupe/testkit'
import { type Service, serviceOf } from './service.ts'

/** The location of the service, relative to its caller. */
export type Place = (typeof PLACES)[number]
export const PLACES = ['local', 'thread', 'other-node', 'server-of-a-page', 'page'] as const

/** The router between the caller and the service. A page has no routers. */
export type Front = (typeof FRONTS)[number]
export const FRONTS = ['none', 'pool', 'node', 'balancer', 'keyed-balancer', 'singleton'] as const

/** A service that runs, and the way to it. */
export interface Deployment {
  readonly ref: Ref<Service>
  /** The system of the service. */
  readonly host: ActorSystem | ClientSystem
  readonly caller: ActorSystem | ClientSystem
  /** The actors that host the service. None for a singleton, which stops only with its system. */
  readonly hosted: readonly Ref<Service>[]
}

const Desk = protocol<{ get: () => Ref<Service> }>('desk')
const CLUSTER = { membership: { minMembers: 1, foundAfterMs: 10 } } as const

/** Starts new machines for a place, with default limits. */
export async function deploy(world: World, place: Place, front: Front, interleaves: boolean): Promise<Deployment> {
  const service = serviceOf(interleaves, place === 'thread')
  if (place === 'page') {
    const page = await startPage(world, place)
    const ref = page.spawn(service)
    return { ref, host: page, caller: page, hosted: [ref] }
  }
  const host = await startNode(world, `${place}-host`, { expose: [Desk], ...(front === 'singleton' && CLUSTER) })
  const hosted = hostedBehind(front, service).map((each) => host.spawn(each))
  if (place === 'other-node') {
    const options = { seeds: [host.address], ...(front === 'singleton' && CLUSTER) }
    const own = front === 'singleton' ? frontOf(host, front, service, hosted) : null
    await own?.ask('release')
    const caller = await startNode(world, `${place}-caller`, options)
    const targets = await Promise.all(hosted.map(lender(host, caller)))
    return { ref: frontOf(caller, front, service, targets), host, caller, hosted }
  }
  const ref = frontOf(host, front, service, hosted)
  if (place !== 'server-of-a-page') return { ref, host, caller: host, hosted }
  const caller = await startPage(world, place)
  await caller.connect(host.address)
  return { ref: await lender(host, caller)(ref), host, caller, hosted }
}

function hostedBehind(front: Front, service: Actor<Service>): readonly Actor<Service>[] {
  if (front === 'singleton') return []
  if (front === 'none') return [service]
  if (front === 'pool') return [pool(service, { size: 2, strategy: new LeastConnections() })]
  return front === 'node' ? [node(service)] : [node(service), node(service)]
}

function frontOf(
  system: ActorSystem,
  front: Front,
  service: Actor<Service>,
  targets: readonly Ref<Service>[],
): Ref<Service> {
  if (front === 'singleton') return singleton(system, { name: 'service', service: () => service })
  if (front === 'balancer') return system.spawn(balancer({ strategy: new RoundRobin(), targets }))
  if (front === 'keyed-balancer') return system.spawn(balancer({ strategy: new HashBalancing(), targets }))
  return targets[0]!
}

/** @returns a function that sends a ref of the host to the caller */
function lender(host: ActorSystem, caller: ActorSystem | ClientSystem): (ref: Ref<Service>) => Promise<Ref<Service>> {
  const lent: Ref<Service>[] = []
  host.register(Desk, host.spawn(actor(Desk, () => ({ get: () => lent.shift()! }))))
  return async (ref) => {
    lent.push(ref)
    return (await caller.find(Desk)).ask('get')
  }
}

async function startNode(world: World, name: string, options: Partial<CreateSystemOptions>): Promise<ActorSystem> {
  // The service passes its deferred replies in local messages, which therefore cannot be encoded.
  world.add(name, (machine) => machine.createSystem({ messages: 'by-reference', clientErrors: 'all', ...options }))
  return (await world.boot(name)).system
}

async function startPage(world: World, name: string): Promise<ClientSystem> {
  const { promise, resolve } = Promise.withResolvers<ClientSystem>()
  world.add(name, (machine) => machine.createClient().then(resolve), true)
  await world.boot(name)
  return promise
}
