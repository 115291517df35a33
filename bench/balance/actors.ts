import { actor, type Protocol, protocol, type Random } from '@troupe/core'
import { type BalancingStrategy, balancer, node } from '@troupe/strategies/balancing'
import { type SimulatedNode, World } from '@troupe/testkit'
import { exponential, type Farm, LOAD, SERVICE_MS } from './farm.ts'

interface Work {
  work: () => void
}
const Work: Protocol<Work> = protocol<Work>('work')

/**
 * Runs the farm with real actors. Each node is a system with a `node` whose service handles one request at a time. Each
 * caller is a system with a `balancer` that follows them. Messages are encoded and sent over links, on virtual time.
 *
 * @param strategyOf creates the strategy of one caller
 * @returns latencies from ask to answer, in ms, sorted
 */
export async function runActors(
  farm: Farm & { readonly nodes: number },
  strategyOf: (random: Random) => BalancingStrategy,
): Promise<Float64Array> {
  const { callers, nodes, slowNodes, requests, seed, linkMs } = farm
  const world = new World({ seed, mode: 'fifo', network: { minLatencyMs: linkMs, meanLatencyMs: linkMs } })
  const meansMs = Array.from({ length: nodes }, (_, i) => (i < slowNodes ? 3 * SERVICE_MS : SERVICE_MS))
  const everyMs = callers / (LOAD * meansMs.reduce((perMs, meanMs) => perMs + 1 / meanMs, 0))
  const latenciesMs: number[] = []
  let sent = 0
  for (const [i, meanMs] of meansMs.entries()) world.add(`node-${i}`, (machine) => serve(machine, meanMs))
  for (let i = 0; i < callers; i++) {
    world.add(`caller-${i}`, async (machine) => {
      const { others, random, runtime } = machine
      const system = await machine.createSystem({ seeds: others })
      const front = system.spawn(balancer<Work>({ strategy: strategyOf(random), follow: Work }))
      const arrive = async (): Promise<void> => {
        if (sent++ >= requests) return
        runtime.scheduler.after(exponential(everyMs, random), arrive)
        const sentMs = runtime.clock.now()
        await front.ask('work')
        latenciesMs.push(runtime.clock.now() - sentMs)
      }
      // All nodes are connected by then.
      runtime.scheduler.after(1_000, arrive)
    })
  }
  await world.start()
  await world.until('all are answered', () => latenciesMs.length === requests, 3_600_000)
  return Float64Array.from(latenciesMs).sort()
}

async function serve(machine: SimulatedNode, meanMs: number): Promise<void> {
  const system = await machine.createSystem({ seeds: machine.others })
  const { scheduler } = machine.runtime
  const random = machine.random.stream('service')
  // The promise is pending for the service time, so the next request waits.
  const worker = actor(Work, () => ({
    work: () => new Promise<void>((done) => void scheduler.after(exponential(meanMs, random), done)),
  }))
  system.register(Work, system.spawn(node(worker)))
}
