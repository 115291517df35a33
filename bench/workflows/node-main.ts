/** A node with a disk, workflows and a queue: `node-main.js FOLDER [PORT SEED...]`. */
import { basename } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { createSystem, protocol } from '@troupe/core'
import { nodeDisk } from '@troupe/core/node-disk'
import { store } from '@troupe/data'
import { webSocketTransport } from '@troupe/transport-ws'
import { queue, workflow, workflows } from '@troupe/workflows'
import { countdown, IN_FLIGHT, inFlight, MAIL, serve, workflowsOf } from './work.ts'

const MONTH_MS = 30 * 86_400_000
const FILL_IN_FLIGHT = 1_000

const [folder, port, ...seeds] = process.argv.slice(2) as [string, ...string[]]
const system = await createSystem({
  name: basename(folder),
  log: false,
  ...(port !== undefined && {
    transport: webSocketTransport({ port: Number(port) }),
    seeds,
    membership: { minMembers: 3 },
  }),
})
const data = store(system, { disk: nodeDisk(folder) })

/** The sleeping runs have the type of the measured ones, and so share their shards. */
const steps = workflow(protocol<{ run: (input: number | null) => number }>('steps'), async (ctx, input) => {
  if (input === null) await ctx.sleep('month', MONTH_MS)
  const first = await ctx.step('first', () => (input ?? 0) + 1)
  const second = await ctx.step('second', () => first + 1)
  return ctx.step('third', () => second + 1)
})
const runs = workflows(system, steps)
const mails = queue<typeof MAIL>(system, 'mails')

serve({
  workflows: workflowsOf((id, input) => runs.run(id, input)),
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
