// [slow]
import { store } from '@troupe/data'
import { World } from '@troupe/testkit'
import test from 'ava'
import { queue } from '../index.ts'

const JOBS = 400
const COST_MS = 20

/** Runs a backlog on three nodes, each with a default worker. @param after runs at the end of each job */
async function backlog(after = (_node, _starts) => undefined) {
  const world = new World({ seed: 1, mode: 'fifo', trap: false, turnLimitMs: 600_000 })
  const seen = { starts: [], overlaps: 0 }
  let jobs = null
  for (const name of 'abc')
    world.add(name, async (node) => {
      const system = await node.createSystem({ seeds: node.others, membership: { minMembers: 3 }, log: false })
      store(system, { disk: node.disk })
      jobs = queue(system, 'jobs')
      let running = 0
      jobs.work(async (job) => {
        if (running++ > 0) seen.overlaps++
        node.compute(COST_MS)
        await after(node, seen.starts.push(job))
        running--
      })
    })
  await world.start()
  await world.advance(10_000)
  await world.during(Promise.all(Array.from({ length: JOBS }, (_, i) => jobs.add(i, { id: `job-${i}` }))))
  return { world, seen, jobs }
}

test('workers with short computing jobs keep their nodes busy, within their concurrency (Q6, P1)', async (t) => {
  const { world, seen } = await backlog()
  await world.advance(1_500)
  const before = seen.starts.length
  await world.advance(1_000)
  t.true((seen.starts.length - before) * COST_MS >= 0.8 * 3_000)
  t.is(seen.overlaps, 0)
})

test('prefetched jobs go to other workers if a long job takes their slot (Q1)', async (t) => {
  const { world, seen } = await backlog((_, starts) => (starts === 200 ? new Promise(() => {}) : undefined))
  await world.advance(8_000)
  t.deepEqual([seen.starts.length, new Set(seen.starts).size, seen.overlaps], [JOBS, JOBS, 0])
})

test('a pause returns the prefetched jobs, which run after it', async (t) => {
  const { world, seen, jobs } = await backlog()
  await world.until('half of the jobs have not started', () => seen.starts.length >= JOBS / 2)
  await world.during(jobs.pause())
  const before = seen.starts.length
  await world.advance(3_000)
  // A job may have been on its way to the slot of each worker.
  t.true(seen.starts.length - before <= 3, `${seen.starts.length - before}`)
  await world.during(jobs.resume())
  await world.advance(8_000)
  t.deepEqual([seen.starts.length, new Set(seen.starts).size], [JOBS, JOBS])
})

test('a stopping node returns its prefetched jobs (Q7)', async (t) => {
  const { world, seen } = await backlog((node, starts) => void (starts === 200 && node.system.stop()))
  await world.advance(10_000)
  t.deepEqual([seen.starts.length, new Set(seen.starts).size], [JOBS, JOBS])
})
