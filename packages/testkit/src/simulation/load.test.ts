import { actor, protocol } from '@troupe/core'
import test from 'ava'
import { World } from './world.ts'

const Work = protocol<{ run: (ms: number) => void }>('work')

/** Starts workers, and a node `front` that has a reference to each. */
async function startWorkers(count: number, seed = 1) {
  const world = new World({ seed, network: { minLatencyMs: 1, meanLatencyMs: 1 } })
  for (let i = 0; i < count; i++)
    world.add(`w${i}`, async (node) => {
      const system = await node.createSystem()
      system.register(Work, system.spawn(actor(Work, () => ({ run: (ms) => node.compute(ms) }))))
    })
  world.add('front', (node) => node.createSystem({ seeds: node.others }))
  await world.start()
  await world.advance(2_000)
  const workers = world.nodes.get('front')!.system.findAll(Work)
  return { world, workers, request: (i: number) => workers[i % count]!.ask('run', 20) }
}

test.serial(
  'compute advances the clock and the busy time of its node, and delays only the tasks of that node',
  async (t) => {
    const world = new World({ mode: 'fifo' })
    const seen: Record<string, number> = {}
    world.add('busy', (node) => {
      const { clock, scheduler } = node.runtime
      scheduler.yield(() => node.compute(50))
      scheduler.after(10, () => {
        seen.late = world.nowMs
        node.compute(30)
        seen.busy = clock.busyMs!()
        scheduler.after(5, () => (seen.timer = world.nowMs))
        seen.clock = Math.floor(clock.now())
      })
    })
    world.add('idle', (node) => node.runtime.scheduler.after(10, () => (seen.idle = world.nowMs)))

    await world.start()
    await world.advance(100)

    t.deepEqual(seen, { idle: 10, late: 50, busy: 80, clock: 80, timer: 85 })
  },
)

test.serial('a reply leaves when its handler has computed', async (t) => {
  const { world, request } = await startWorkers(1)

  const report = await world.offer({ perSecond: 10, forMs: 1_000, request })

  t.like(report, { offered: 10, answered: 10, perSecond: 10 })
  t.deepEqual([Math.floor(report.p50Ms), Math.floor(report.p99Ms), report.failures], [22, 22, {}])
})

test.serial('each node adds one core, and a backlog does not count as throughput', async (t) => {
  for (const count of [1, 3]) {
    const { world, request } = await startWorkers(count)

    const report = await world.offer({ perSecond: 100 * count, warmUpMs: 500, forMs: 1_000, request })

    t.like(report, { offered: 100 * count, answered: 100 * count })
    t.true(Math.abs(report.perSecond - 50 * count) <= count, `${report.perSecond}`)
    t.true(report.p99Ms > 1_400)
  }
})

test.serial('a run with computations is determined by its seed', async (t) => {
  const reports = []
  for (const seed of [7, 7]) {
    const { world, request } = await startWorkers(2, seed)
    reports.push([await world.offer({ perSecond: 150, forMs: 500, request }), world.trace.hash])
  }

  t.deepEqual(reports[0], reports[1])
})

test.serial('offer counts failures by their cause, and requests that never end', async (t) => {
  const { world, workers } = await startWorkers(1)
  const requests = [
    () => workers[0]!.ask('run', 100, { timeoutMs: 50 }),
    () => new Promise(() => {}),
    () => JSON.parse('{'),
  ]

  const report = await world.offer({ perSecond: 3, forMs: 1_000, request: (i) => requests[i]!() })

  t.deepEqual(report.failures, { timeout: 1, pending: 1, SyntaxError: 1 })
  t.like(report, { offered: 3, answered: 0, p99Ms: Number.NaN })
})

test.serial('offer and compute reject missing and impossible numbers', async (t) => {
  const { world, request } = await startWorkers(1)

  for (const wrong of [undefined, -1, Number.NaN, Number.POSITIVE_INFINITY] as number[]) {
    await t.throwsAsync(world.offer({ perSecond: wrong, forMs: 1, request }), { message: /perSecond/ })
    t.throws(() => world.nodes.get('w0')!.compute(wrong), { message: /compute/ })
  }
})
