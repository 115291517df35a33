/** Prints the network hops of the first write to a key and of a later one, counted on virtual time. */
import { protocol } from '@troupe/core'
import { type Entities, entities, entity } from '@troupe/data'
import { World } from '@troupe/testkit'
import { median } from '../bench.ts'

/** Long beside the time of a disk, and short beside a heartbeat. */
const HOP_MS = 5

interface Counter {
  add: () => number
}
const counter = entity(protocol<Counter>('counter'), (ctx) => {
  const state = ctx.state({ n: 0 })
  return { add: () => ++state.n }
})

const world = new World({ seed: 1, network: { minLatencyMs: HOP_MS, meanLatencyMs: HOP_MS } })
let counters: Entities<Counter> | undefined
for (const name of ['a', 'b', 'c', 'client'])
  world.add(name, async (node) => {
    const system = await node.createSystem({ seeds: node.others, membership: { minMembers: 3 }, log: false })
    const joined = entities(system, counter, { runsEntities: name !== 'client' })
    if (name === 'client') counters = joined
  })
await world.start()
await world.advance(15_000)

const first: number[] = []
const later: number[] = []
for (let i = 0; i < 21; i++)
  for (const hops of [first, later]) {
    const startMs = world.nowMs
    await world.during(counters!.get(`${i}`).ask('add'))
    hops.push(Math.round((world.nowMs - startMs) / HOP_MS))
  }
console.log(JSON.stringify({ firstWriteHops: median(first), laterWriteHops: median(later) }))
