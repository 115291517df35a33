// The costs of leases, and their way through restarts and moves.
import { store } from '@troupe/data'
import { slowTest } from '@troupe/test-tools/slow-suite'
import { World } from '@troupe/testkit'
import { queue } from '../index.ts'

const range = (count) => Array.from({ length: count }, (_, i) => i)
const NONE = { waiting: 0, delayed: 0, active: 0, dead: 0, completed: 0 }

/** Nodes with the queue `jobs`, whose syncs and written bytes are counted. `boot` runs at each start of a node. */
async function start(boot = () => {}, names = ['a'], options = {}) {
  const world = new World({ seed: 1, mode: 'fifo', turnLimitMs: 60_000 })
  const costs = { syncs: 0, bytes: 0 }
  const counted = (target) =>
    new Proxy(target, {
      get(_, name) {
        if (typeof target[name] !== 'function') return target[name]
        return (...args) => {
          if (name === 'sync') costs.syncs++
          for (const arg of name === 'read' ? [] : args.flat())
            if (arg instanceof Uint8Array && arg.some(Boolean)) costs.bytes += arg.length
          const result = target[name](...args)
          return name === 'open' ? result.then(counted) : result
        }
      },
    })
  const queues = {}
  for (const name of names)
    world.add(name, async (node) => {
      const membership = { minMembers: Math.min(2, names.length), foundAfterMs: 100 }
      const system = await node.createSystem({ seeds: node.others, membership, log: false })
      store(system, { disk: counted(node.disk) })
      queues[name] = queue(system, 'jobs', { shards: 1, ...options })
      boot(queues[name], (ms) => new Promise((resolve) => system.after(ms, resolve)), name)
    })
  await world.start()
  await world.advance(4_000)
  const during = (work) => world.during(work, 300_000)
  const costOf = async (work) => {
    const { syncs, bytes } = costs
    await work()
    return { syncs: costs.syncs - syncs, bytes: costs.bytes - bytes }
  }
  const restart = async (name) => {
    await during(world.stop(name))
    await during(world.boot(name))
    await world.advance(4_000)
  }
  const counts = async () => (await during(queues[names.at(-1)].status())).counts
  return { world, queues, during, costOf, restart, counts }
}

slowTest('a job for an idle worker of its process takes two commits', async (t) => {
  let onCompleted = () => {}
  const { queues, during, costOf } = await start((jobs) => jobs.work(() => {}, { onCompleted: () => onCompleted() }))
  const send = async () => {
    for (const i of range(20)) await during(Promise.all([new Promise((done) => (onCompleted = done)), queues.a.add(i)]))
  }
  await send()

  t.is((await costOf(send)).syncs, 40)
})

slowTest('the write of an add does not grow with the number of running jobs', async (t) => {
  const bytesBeside = async (running) => {
    const boot = (jobs, sleep) => jobs.work(() => sleep(1e6), { concurrency: running })
    const { world, queues, during, costOf } = await start(boot, ['a'], { groupConcurrency: 1_000 })
    const add = () => queues.a.add(0, { group: 'one partition' })
    await during(Promise.all(range(running).map(add)))
    await world.advance(500)
    const addSome = async () => {
      for (const _ of range(10)) await during(add())
    }
    return (await costOf(addSome)).bytes
  }

  t.true((await bytesBeside(300)) < 1.2 * (await bytesBeside(1)))
})

slowTest('parked leases outlast moves and their own delay, and end like others (Q1, Q3)', async (t) => {
  const started = []
  let finish = () => {}
  const finished = new Promise((resolve) => (finish = resolve))
  const handle = (i) => started.push(i) && finished.then(() => i === 0 && Promise.reject(new Error('no luck')))
  const options = { concurrency: 200, timeoutMs: 1e9, leaseMs: 3_600_000 }
  const boot = (jobs, _, name) => name === 'c' && jobs.work(handle, options)
  const queueOptions = { groupConcurrency: 200, attempts: 1 }
  const { world, queues, during, restart, counts } = await start(boot, ['a', 'b', 'c'], queueOptions)
  const added = await during(Promise.all(range(150).map((i) => queues.c.add(i, { group: 'g' }))))
  await world.advance(500)
  for (const name of ['a', 'b']) await restart(name)
  t.deepEqual(await counts(), { ...NONE, active: 150 })
  t.like(await during(queues.a.get(added[5])), { status: 'active' })
  t.deepEqual([await during(queues.a.remove(added[5])), await during(queues.a.cancel(added[5]))], [false, true])
  await world.advance(500)
  finish()
  await world.advance(500)

  t.deepEqual([started, await counts()], [range(150), { ...NONE, dead: 1, completed: 148 }])
})

slowTest('the parked leases of a crashed worker expire, and those of a live one outlast their delay', async (t) => {
  let starts = 0
  const boot = (jobs, sleep) => jobs.work(() => ++starts && sleep(650_000), { concurrency: 130, timeoutMs: 1e9 })
  const { world, queues, during, counts } = await start(boot, ['a'], { groupConcurrency: 130 })
  await during(Promise.all(range(130).map((i) => queues.a.add(i, { group: 'g' }))))
  await world.advance(500)
  world.crash('a')
  await during(world.boot('a'))
  await world.advance(700_000)

  t.deepEqual([starts, await counts()], [260, { ...NONE, completed: 130 }])
})

slowTest('a graceful restart of each node repeats no job (Q7)', async (t) => {
  const started = []
  const boot = (jobs, sleep) => jobs.work((i) => started.push(i) && sleep(2_000), { concurrency: 3 })
  const { world, queues, during, restart, counts } = await start(boot, ['a', 'b', 'c'], { shards: 3 })
  await during(Promise.all(range(90).map((i) => queues.a.add(i, { id: `${i}` }))))
  for (const name of ['a', 'b', 'c']) await restart(name)
  await world.advance(15_000)

  t.deepEqual([started.length, await counts()], [90, { ...NONE, completed: 90 }])
})

slowTest('a job that is postponed between crashes is no suspect, and counts all its starts', async (t) => {
  const seen = []
  const boot = (jobs, sleep) =>
    jobs.work((_, { starts, postpone }) => seen.push(starts) && sleep(1_000).then(() => postpone(0)), {
      leaseMs: 1_000,
    })
  const { world, queues, during, counts } = await start(boot, ['a'], { maxStalls: 1 })
  await during(queues.a.add(0))
  for (const _ of range(3)) {
    await world.advance(5_500)
    world.crash('a')
    await during(world.boot('a'))
  }
  await world.advance(5_500)

  t.is((await counts()).dead, 0)
  t.deepEqual(
    seen,
    seen.map((_, i) => i + 1),
  )
})

slowTest('a job that runs for an hour between crashes is not given up [release]', async (t) => {
  const options = { timeoutMs: Number.POSITIVE_INFINITY, leaseMs: 600_000 }
  const { world, queues, during, counts } = await start((jobs) => jobs.work(() => new Promise(() => {}), options))
  await during(queues.a.add('endless'))
  for (const _ of range(4)) {
    await world.advance(80 * 60_000)
    world.crash('a')
    await during(world.boot('a'))
  }
  await world.advance(15 * 60_000)

  t.deepEqual(await counts(), { ...NONE, active: 1 })
})

slowTest('new jobs do not wait for a suspect that its next crash cannot give up', async (t) => {
  const handler = (isEndless, { starts }) => (isEndless || starts < 3) && new Promise(() => {})
  const boot = (jobs) => jobs.work((job, own) => job !== null && handler(job, own), { concurrency: 3, leaseMs: 5_000 })
  const { world, queues, during, counts } = await start(boot, ['a'], { groupConcurrency: 2 })
  // The second suspect runs beside the endless one, which therefore has not crashed alone.
  await during(Promise.all([true, false].map((isEndless) => queues.a.add(isEndless, { group: 'g' }))))
  for (const waitMs of [1_000, 20_000, 60_000]) {
    await world.advance(waitMs)
    world.crash('a')
    await during(world.boot('a'))
  }
  await world.advance(20_000)
  await during(queues.a.add(null))
  await world.advance(1_000)

  t.deepEqual(await counts(), { ...NONE, active: 1, completed: 2 })
})
