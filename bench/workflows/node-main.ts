/** A node with workflows and a queue: `node-main.js FOLDER [PORT SEED...]`, or `node-main.js POSTGRES_URL`. */
import { basename } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { createSystem, protocol } from '@troupe/core'
import { nodeDisk } from '@troupe/core/node-disk'
import { store } from '@troupe/data'
import { postgres } from '@troupe/data/postgres'
import { webSocketTransport } from '@troupe/transport-ws'
import { queue, type Workflows, workflow, workflows } from '@troupe/workflows'
import pg from 'pg'
import { countdown, IN_FLIGHT, inFlight, jobsOf, MAIL, serve, workflowsOf } from './work.ts'

const MONTH_MS = 30 * 86_400_000
const FILL_IN_FLIGHT = 1_000
/** A long run leaves the memory within this time. */
const UNLOADED_MS = 1_000

const [place, port, ...seeds] = process.argv.slice(2) as [string, ...string[]]
const system = await createSystem({
  name: basename(place),
  log: false,
  ...(port !== undefined && {
    transport: webSocketTransport({ port: Number(port) }),
    seeds,
    membership: { minMembers: 3 },
  }),
})
let queries = 0
const data = store(
  system,
  place.startsWith('postgres') ? { engine: postgres(countingPool()) } : { disk: nodeDisk(place) },
)

function countingPool(): pg.Pool {
  return new pg.Pool({ connectionString: place }).on('connect', (client) => {
    const query = client.query.bind(client) as (...all: unknown[]) => never
    client.query = (...all: unknown[]) => {
      queries++
      return query(...all)
    }
  })
}

/** The sleeping runs have the type of the measured ones, and so share their shards. */
const steps = workflow(protocol<{ run: (input: number | null) => number }>('steps'), async (ctx, input) => {
  if (input === null) await ctx.sleep('month', MONTH_MS)
  const first = await ctx.step('first', () => (input ?? 0) + 1)
  const second = await ctx.step('second', () => first + 1)
  return ctx.step('third', () => second + 1)
})
const runs = workflows(system, steps)
const mails = queue<typeof MAIL>(system, 'mails')

interface Long {
  run: (steps: number) => void
  wake: () => void
}
const long = workflow(protocol<Long>('long'), async (ctx, count) => {
  for (let i = 0; i < count; i++) await ctx.step(`step ${i}`, () => i)
  for (let i = 0; ; i++) await ctx.waitFor('wake', { name: `wait ${i}` })
})
let longRuns: Workflows<Long> | undefined

const { loneJobs } = jobsOf({
  add: () => mails.add(MAIL),
  async work(onCompleted) {
    const worker = mails.work(() => {}, { concurrency: IN_FLIGHT, onCompleted })
    return () => worker.stop()
  },
})

serve({
  ...workflowsOf((id, input) => runs.run(id, input)),
  loneJobs,
  queries: async () => queries,
  async wake(count) {
    longRuns ??= workflows(system, long, { idleMs: 100 })
    const run = longRuns.get(String(count))
    await longRuns.start(String(count), count)
    while ((await run.status())!.steps < count) await sleep(200)
    await sleep(UNLOADED_MS)
    const startMs = performance.now()
    await run.signal('wake')
    return performance.now() - startMs
  },
  async block(count) {
    const code = (): Promise<void> => Promise.reject(new TypeError('a bug'))
    const buggy = workflows(system, workflow(protocol<{ run: () => void }>('buggy'), code))
    await inFlight(count, (i) => buggy.start(`blocked-${i}`), FILL_IN_FLIGHT)
    const { blocked } = await buggy.counts()
    if (blocked !== count) throw new Error(`${blocked} of ${count} runs are blocked`)
  },
  async jobs(count) {
    const before = (await mails.status()).counts
    const { add, reached } = countdown(count)
    const startMs = performance.now()
    const worker = mails.work(add, { concurrency: IN_FLIGHT })
    // The stop saves the last outcomes. Behind a backlog it also keeps the worker from running ahead.
    await Promise.all([inFlight(count, () => mails.add(MAIL)), reached.then(() => worker.stop())])
    const tookMs = performance.now() - startMs
    const { completed, waiting } = (await mails.status()).counts
    if (completed < before.completed + count || completed + waiting !== before.completed + before.waiting + count)
      throw new Error(`${completed - before.completed} of ${count} jobs are completed, and ${waiting} wait`)
    return tookMs
  },
  sleep: async (count) => void (await inFlight(count, (i) => runs.start(`sleeper-${i}`, null), FILL_IN_FLIGHT)),
  fill: async (count) => void (await inFlight(count, () => mails.add(MAIL), FILL_IN_FLIGHT)),
  async settle(nodes) {
    await system.ready({ members: nodes, timeoutMs: 60_000 })
    await runs.run('first', 0)
    for (const endMs = performance.now() + 120_000; ; await sleep(200)) {
      const { keyspaces } = await data.status()
      if (Object.values(keyspaces).every(({ missing, moving }) => missing + moving === 0)) return
      if (performance.now() > endMs) throw new Error('the replicas have not settled in two minutes')
    }
  },
  async idle(forMs) {
    const before = process.cpuUsage()
    await sleep(forMs)
    const { user, system } = process.cpuUsage(before)
    return { cpuMs: (user + system) / forMs, rssBytes: process.memoryUsage().rss }
  },
})
