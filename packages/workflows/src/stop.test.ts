// [slow]
// The section "Graceful stop" of docs/operate/stop.md, and the leases of docs/queues.md, on virtual time.
import { createSystem, protocol } from '@troupe/core'
import { internalsOf } from '@troupe/core/internal/operations'
import { slowTest } from '@troupe/test-tools/slow-suite'
import { manualRuntime, within } from '@troupe/testkit'
import test from 'ava'
import { workflow, workflows } from './index.ts'
import { Site } from './testing/site.ts'

const THREE = ['a', 'b', 'c']
const KINDS = ['job', 'queue job', 'step']
const stopAll = (site, names) => site.during(Promise.all(names.map((name) => site.world.stop(name))))

for (const hasEngine of [false, true]) {
  for (const names of [['a'], [...THREE, 'worker']])
    slowTest(`${names.length} nodes that stop finish and save their work, engine: ${hasEngine}`, async (t) => {
      const site = await Site.start({ names, hasEngine, workers: names.slice(-1), fronts: ['worker'] })
      for (const kind of KINDS) await site.add(kind, { name: kind, ms: kind === 'queue job' ? 7_000 : 9_000 })
      await site.world.advance(200)
      await stopAll(site, names)
      t.deepEqual(site.finished.sort(), KINDS)
      await site.world.start()
      await site.world.advance(30_000)
      t.is(site.starts.length, 3)
      t.is((await site.during(site.node.tasks.status())).counts.completed, 1)
    })

  slowTest(`a request can run a workflow while all nodes stop, engine: ${hasEngine}`, async (t) => {
    const names = [...THREE, 'web']
    const site = await Site.start({ names, hasEngine, workers: THREE, fronts: ['web'] })
    const { system, flows, tasks } = site.nodes.get('web')
    const request = async () => {
      await new Promise((resolve) => system.after(3_000, resolve))
      await tasks.add({ name: 'mail', ms: 5_000 })
      await flows.run('x', { name: 'payment', ms: 500 })
    }
    internalsOf(system).stopPhases.addOwn('requests', 'HTTP server', request, 15_000)
    await stopAll(site, names)
    t.deepEqual(site.finished, ['payment', 'mail'])
  })

  slowTest(`a node that stops alone finishes its steps before its shards move, engine: ${hasEngine}`, async (t) => {
    const site = await Site.start({ names: THREE, hasEngine })
    await site.world.advance(5_000)
    await site.add('step', { name: 'step', ms: 5_000 })
    await site.world.advance(200)
    await stopAll(site, [site.starts[0].node])
    t.is(await site.during(site.node.flows.get('step').result()), 'step')
    t.is(site.starts.length, 1)
  })

  slowTest(`a node that stops alone does not wait for the work of others, engine: ${hasEngine}`, async (t) => {
    const site = await Site.start({ names: THREE, hasEngine, workers: ['a'] })
    await site.add('queue job', { name: 'long', ms: 1e9 })
    const sinceMs = site.world.nowMs
    await stopAll(site, ['b'])
    t.true(site.world.nowMs - sinceMs < 2_000)
  })

  slowTest(
    `a job whose process pauses for less than leaseMs is completed once, engine: ${hasEngine} [release]`,
    async (t) => {
      const site = await Site.start({ names: THREE, hasEngine, leaseMs: 30_000 })
      // Each pause begins at another point between two renewals.
      for (const [i, afterMs] of [100, 2_900, 9_900].entries()) {
        await site.add('queue job', { name: `${i}`, ms: 12_000 })
        await site.until(() => site.starts.length > i, 10_000)
        const { node } = site.starts.at(-1)
        await site.world.advance(afterMs)
        site.world.pause(node)
        await site.world.advance(29_000)
        site.world.resume(node)
        await site.world.advance(20_000)
      }
      t.deepEqual([site.starts.length, (await site.during(site.node.tasks.status())).counts.completed], [3, 3])
    },
  )
}

slowTest('a stop starts no step that waits for a slot', async (t) => {
  const site = await Site.start({ concurrency: 2 })
  await site.add('step', ...Array.from({ length: 12 }, (_, i) => ({ name: `${i}`, ms: 3_000 })))
  await site.world.advance(500)
  const sinceMs = site.world.nowMs
  await stopAll(site, ['a'])
  t.deepEqual([site.starts.length, site.finished.length, site.log], [2, 2, []])
  t.true(site.world.nowMs - sinceMs < 3_000)
  await site.world.start()
  await site.world.advance(20_000)
  t.deepEqual([site.starts.length, site.finished.length], [12, 12])
})

slowTest('a stop aborts a job after stopTimeoutMs, and no number of stops makes it a suspect', async (t) => {
  const site = await Site.start()
  for (const kind of ['job', 'step']) await site.add(kind, { name: kind, ms: 1e9, attempts: 1 })
  for (let stops = 1; stops <= 5; stops++) {
    const sinceMs = site.world.nowMs
    await stopAll(site, ['a'])
    t.is(Math.round((site.world.nowMs - sinceMs) / 1_000), 10)
    await site.world.start()
    await site.world.advance(1_500)
    t.is(site.starts.length, 2 + 2 * stops)
  }
  t.regex(site.log[0], /is aborted, and will run again: .*stopTimeoutMs/)
})

slowTest('a rehearsal accepts each kind of work and runs none, until the node starts without it', async (t) => {
  const kinds = ['job', 'step', 'queue job', 'alarm', 'message']
  let isRehearsal = false
  const site = await Site.start({ isRehearsal: () => isRehearsal })
  const restart = async () => {
    site.world.crash('a')
    await site.during(site.world.boot('a'))
  }
  for (const kind of kinds) await site.add(kind, { name: `running ${kind}`, ms: 5_000 })
  await site.world.advance(1_000)
  t.is(site.starts.length, 5)

  isRehearsal = true
  await restart()
  for (const kind of kinds) await site.add(kind, { name: `new ${kind}`, ms: 1 })
  t.is((await site.during(site.node.flows.get('running step').status())).status, 'running')
  await site.world.advance(60_000)
  t.is(site.starts.length, 5)
  t.regex(site.log.join(), /this node is in a rehearsal/)

  isRehearsal = false
  await restart()
  await site.until(() => site.finished.length === 10, 120_000)
  t.is(new Set(site.finished).size, 10)
})

test('within does not count the time for which a stop waits for a step', async (t) => {
  const runtime = manualRuntime()
  const system = await createSystem({ name: 'a', runtime, log: false })
  const ended = []
  const waiting = workflow(protocol('waiting'), (ctx, ms) =>
    ctx.step('wait', async ({ signal }) => {
      await new Promise((resolve) =>
        ms === null ? signal.addEventListener('abort', resolve) : system.after(ms, resolve),
      )
      ended.push([ms, signal.aborted])
    }),
  )
  const runs = workflows(system, waiting, { shards: 1 })
  await within(runtime, Promise.all([runs.start('short', 3_000), runs.start('endless', null)]))
  await runtime.advance(100)
  await within(runtime, system.stop(), 1_000)
  t.deepEqual(ended, [
    [3_000, false],
    [null, true],
  ])
})

test.serial('a stop on a manual runtime that nobody advances aborts a waiting step [real time]', async (t) => {
  const runtime = manualRuntime()
  const system = await createSystem({ name: 'a', runtime, log: false })
  const signals = []
  const code = (ctx) => ctx.step('wait', ({ signal }) => new Promise(() => signals.push(signal)))
  await within(runtime, workflows(system, workflow(protocol('waiting'), code)).start('r'))
  await runtime.advance(100)
  await system.stop()
  t.true(signals[0].aborted)
})

for (const [hasEngine, names] of [
  [false, ['a']],
  [true, THREE],
])
  test(`a stop of ${names.length} nodes finishes a step that awaits the results of jobs`, async (t) => {
    const site = await Site.start({ names, hasEngine, queue: () => ({ keepMs: 60_000 }) })
    const [runs] = [...site.nodes.values()].map(({ system, tasks }) => {
      const work = async () => {
        for (const id of 'xyz') {
          await tasks.add({ name: id, ms: 1_000 }, { id })
          await tasks.result({ id })
        }
        site.finished.push('step')
      }
      return workflows(
        system,
        workflow(protocol('awaiting'), (ctx) => ctx.step('await', work)),
        { shards: 1 },
      )
    })
    await site.world.advance(3_000)
    await site.during(runs.start('r'))
    await site.world.advance(500)
    await stopAll(site, names)
    t.deepEqual([site.finished, site.starts.length, site.log], [['x', 'y', 'z', 'step'], 3, []])
  })
