/**
 * Uses entities, workflows and queues under timers that never fire, and prints each result. `node:test` replaces the timers and
 * `Date`. With the argument `frozen`, `performance` is replaced too, as in Vitest and Jest.
 */
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { mock } from 'node:test'
import { createSystem, protocol } from '@troupe/core'
import { nodeDisk } from '@troupe/core/node-disk'
import { entities, entity, job, store } from '@troupe/data'
import { queue, workflow, workflows } from '../index.ts'

interface Counter {
  add: () => number
  get: () => number
  pass: (key: string) => void
  start: () => void
  work: () => void
  remind: () => void
  subscribe: () => void
  listen: () => void
}
const Counter = protocol<Counter>('counter')
const counter = entity(
  Counter,
  (ctx) => {
    const state = ctx.state({ n: 0 })
    return {
      add: () => ++state.n,
      get: () => state.n,
      pass: (key) => ctx.tell(ctx.entity(Counter, key), 'add'),
      start: () => ctx.job('work'),
      work: job(async () => () => ++state.n),
      subscribe: () => ctx.job('listen'),
      listen: job((_, { signal }) => new Promise<void>((resolve) => signal.addEventListener('abort', () => resolve()))),
      remind: () => ctx.alarm('add', { afterMs: 1_000 }),
    }
  },
  { index: { n: { sortBy: (state: { n: number }) => state.n } } },
)

interface Checkout {
  run: (cents: number) => number
  tip: (cents: number) => void
}
const checkout = workflow(protocol<Checkout>('checkout'), async (ctx, cents) => {
  const doubled = await ctx.step('double', () => 2 * cents)
  const tip = await ctx.waitFor('tip')
  return ctx.step('sum', () => doubled + tip)
})

async function use(folder: string | null): Promise<void> {
  const system = await createSystem({ name: 'test', log: false })
  store(system, folder === null ? { inMemory: true } : { disk: nodeDisk(folder) })
  const counters = entities(system, counter)
  console.log('count', await counters.count())
  console.log('ask', await counters.get('a').ask('add'))
  await counters.get('a').ask('remind')
  // The stop has to abort this job.
  await counters.get('a').ask('subscribe')
  await counters.get('a').ask('pass', 'b')
  await counters.get('b').ask('start')
  for await (const n of counters.get('b').follow('get')) if (n === 2) break
  const { items } = await counters.page<{ n: number }>({ where: { n: {} } })
  console.log('page', items.map(({ key, state }) => key + state.n).join())

  const checkouts = workflows(system, checkout)
  await checkouts.start('one', 10)
  await checkouts.get('one').signal('tip', 1)
  console.log('run', await checkouts.get('one').result())

  const mails = queue<string>(system, 'mails')
  await mails.add('ada')
  console.log('job', await new Promise((resolve) => mails.work(async (to) => resolve(to))))
  await system.stop()
  console.log('stopped')
}

mock.timers.enable()
if (process.argv[2] === 'frozen') Object.assign(performance, { now: () => 0, eventLoopUtilization: () => {} })
const folder = mkdtempSync(join(tmpdir(), 'troupe-fake-timers-'))
process.on('exit', () => rmSync(folder, { recursive: true, force: true }))
await use(null)
await use(folder)
