// [slow]
import { protocol, type Scheduler } from '@troupe/core'
import { World } from '@troupe/testkit'
import test from 'ava'
import { type Entities, entities, entity } from '../../index.ts'

interface Counter {
  add: () => number
  get: () => number
}

const counter = entity(protocol<Counter>('counter'), (ctx) => {
  const state = ctx.state({ n: 0 })
  return { add: () => ++state.n, get: () => state.n }
})

const REQUESTS = 100
const NONE = { turns: 0, frames: 0, timers: 0, appends: 0, syncs: 0 }

test('a lone request takes two frames, one turn for each input and no timer, and a write takes one sync', async (t) => {
  const counts = { ...NONE }
  const world = new World({
    seed: 1,
    mode: 'fifo',
    network: { minLatencyMs: 1, meanLatencyMs: 1 },
    observe: ({ kind }) => {
      if (kind === 'sent') counts.frames++
    },
  })
  let counters: Entities<Counter> | undefined
  for (const name of ['server', 'client'])
    world.add(name, async (node) => {
      const { disk, runtime } = node
      const scheduler: Scheduler = {
        defer: (task) => runtime.scheduler.defer(task),
        yield: (task) => {
          counts.turns++
          runtime.scheduler.yield(task)
        },
        after: (...timer) => {
          counts.timers++
          return runtime.scheduler.after(...timer)
        },
      }
      const open = disk.open.bind(disk)
      disk.open = async (...opening) => {
        const file = await open(...opening)
        const append = file.append.bind(file)
        const sync = file.sync.bind(file)
        file.append = (...appended) => append(...appended).finally(() => counts.appends++)
        file.sync = () => sync().finally(() => counts.syncs++)
        return file
      }
      const membership = { minMembers: 2, foundAfterMs: 100 }
      const system = await node.createSystem({
        seeds: node.others,
        membership,
        runtime: { ...runtime, scheduler },
        log: false,
      })
      if (name === 'server') entities(system, counter, { disk, shards: 1 })
      else counters = entities(system, counter, { runsEntities: false, shards: 1 })
    })
  await world.start()
  const ref = counters!.get('a')
  await world.during(ref.ask('add'))
  await world.advance(500)

  /** Rounds down, because heartbeats and polls add a little. */
  const costOf = async (message: keyof Counter): Promise<Record<string, number>> => {
    Object.assign(counts, NONE)
    for (let i = 0; i < REQUESTS; i++) await world.during(ref.ask(message))
    // The simulated network takes a timer for the latency of each frame.
    counts.timers -= counts.frames
    return Object.fromEntries(Object.entries(counts).map(([name, n]) => [name, Math.floor(n / REQUESTS)]))
  }
  // A turn follows each input: the request, the end of the sync, and the reply.
  t.deepEqual(await costOf('add'), { turns: 3, frames: 2, timers: 0, appends: 1, syncs: 1 })
  t.deepEqual(await costOf('get'), { turns: 2, frames: 2, timers: 0, appends: 0, syncs: 0 })
})
