/** Counts the costly reads that a simulated group answers, by the number of its replicas. The counts are the same on every machine. */
import { protocol, type Ref } from '@troupe/core'
import { query, type ReplicaGroupOptions, replicaGroup, replicated } from '@troupe/strategies/replication'
import { World } from '@troupe/testkit'
import type { Samples } from '../bench.ts'

interface Search {
  search: () => void
}
const Search = protocol<Search>('search')

const READ_MS = 2
const IN_FLIGHT = 24
const FORMING_MS = 5_000

export async function costlyReads(quick: boolean): Promise<Samples> {
  const forMs = quick ? 200 : 5_000
  const gainOf = async (options: ReplicaGroupOptions): Promise<number> => {
    const one = await readsPerSecond(1, options, forMs)
    return (await readsPerSecond(3, options, forMs)) / one
  }
  return {
    'costly: rate of three replicas, of one': [await gainOf({})],
    'costly: rate of three replicas with reads from backups, of one': [await gainOf({ reads: 'any' })],
  }
}

/** The reads come from a node without a replica. */
async function readsPerSecond(copies: number, options: ReplicaGroupOptions, forMs: number): Promise<number> {
  const world = new World({ seed: 1 })
  const refs = new Map<string, Ref<Search>>()
  for (const name of [...'abc'.slice(0, copies), 'caller'])
    world.add(name, async (node) => {
      const system = await node.createSystem({ seeds: node.others, log: false })
      const index = replicated(Search, () => ({ search: query(() => node.compute(READ_MS)) }))
      refs.set(
        name,
        replicaGroup(system, index, { ...options, copies, inMemory: true, holdsCopies: name !== 'caller' }),
      )
    })
  await world.start()
  await world.advance(FORMING_MS)

  const startMs = world.nowMs
  let answered = 0
  const readRepeatedly = async (): Promise<void> => {
    for (; world.nowMs < startMs + forMs; answered++) await refs.get('caller')!.ask('search')
  }
  await world.during(Promise.all(Array.from({ length: IN_FLIGHT }, readRepeatedly)))
  return (1_000 * answered) / (world.nowMs - startMs)
}
