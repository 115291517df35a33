/** One node of `npm run check:deployment`: counters that pages follow, and a queue whose worker counts each run of a job. */
import { readFileSync } from 'node:fs'
import { createServer } from 'node:http'
import { protocol } from '@troupe/core'
import { entities, entitiesOf, entity, query } from '@troupe/data'
import { queue, queueOf } from '@troupe/workflows'
import { startServer } from '../index.ts'

const Counter = protocol<{ add: (job: number) => void; count: () => number; jobs: () => number[] }>('counter')
const counter = entity(Counter, (ctx) => {
  const state = ctx.state({ jobs: [] as number[] })
  return {
    add: (job) => void state.jobs.push(job),
    count: query(() => state.jobs.length),
    jobs: query(() => state.jobs),
  }
})

const page = readFileSync(process.env.PAGE!)
const system = await startServer({
  server: createServer((_, response) => response.setHeader('content-type', 'text/html').end(page)),
  admit: () => ({ id: 'ada' }),
  expose: [
    entitiesOf(Counter, { messages: ['count', 'jobs'], allow: () => true }),
    queueOf('work', { add: true, allow: () => true }),
  ],
})
const counters = entities(system, counter, { shards: 2 })
// An attempt may be repeated after a kill. The id of the job hides that, but not a job that was added twice.
queue<number>(system, 'work', { shards: 2, attempts: 100 }).work(
  (job, { id }) => counters.get(String(job % Number(process.env.COUNTERS))).ask('add', job, { id, timeoutMs: 60_000 }),
  { concurrency: 16 },
)
await counters.get('0').ask('count', undefined, { timeoutMs: 120_000 })
console.log('serving')
