// [slow] [own thread] Asynchronous hooks slow down each promise of their thread.
import { createSystem, protocol } from '@troupe/core'
import { internalsOf } from '@troupe/core/internal/operations'
import { entities, entity, job } from '@troupe/data'
import { CARRIERS } from '@troupe/test-tools/context-carriers'
import test from 'ava'
import { queue, workflow, workflows } from './index.ts'

const PATIENT = { timeoutMs: 60_000 }
const PLACES = ['setup', 'handler', 'job', 'alarm', 'step', 'parallel step', 'worker', 'hook']
const NAMES = Array.from({ length: 20 }, (_, i) => `tenant ${i}`)

const CASES = Object.entries(CARRIERS).flatMap((carrier) => [
  [...carrier, false],
  [...carrier, true],
])

for (const [how, createCarrier, inheritContext] of CASES) {
  const expected = inheritContext ? 'starter' : undefined
  test(`handlers, jobs, steps and hooks see ${expected ?? 'no'} context with ${how} [real time]`, async (t) => {
    const { within, current, leaveBehind } = await createCarrier()
    const system = await within('starter', () => createSystem({ name: 'a', log: false, inheritContext }))
    t.teardown(() => system.stop())
    const seen = []
    let allSeen = () => {}
    const done = new Promise((resolve) => (allSeen = resolve))
    const look = (place) => () => {
      if (seen.push(`${place}: ${current()}`) === NAMES.length * PLACES.length) allSeen()
      leaveBehind(place)
    }
    const desk = entity(protocol('desk'), (ctx) => {
      look('setup')()
      return {
        start() {
          look('handler')()
          ctx.job('work')
          ctx.alarm('ring', { afterMs: 1 })
        },
        work: job(look('job')),
        ring: look('alarm'),
      }
    })
    const flow = workflow(protocol('flow'), (ctx) =>
      Promise.all([ctx.step('one', look('step')), ctx.step('two', look('parallel step'))]),
    )
    const [desks, runs, jobs] = await within('joiner', () => {
      const jobs = queue(system, 'jobs', { inMemory: true, shards: 1, attempts: 1 })
      jobs.work(look('worker'), { concurrency: NAMES.length, onCompleted: look('hook') })
      return [
        entities(system, desk, { inMemory: true, shards: 1 }),
        workflows(system, flow, { inMemory: true, shards: 1 }),
        jobs,
      ]
    })
    const request = (name) =>
      Promise.all([desks.get(name).ask('start', undefined, PATIENT), runs.run(name, 0, PATIENT), jobs.add(0)])

    await Promise.all(NAMES.map((name) => within(name, () => request(name))))
    await done

    t.deepEqual([...new Set(seen)].sort(), PLACES.map((place) => `${place}: ${expected}`).sort())
  })
}

test('each attempt of a step and of a job has a span [real time]', async (t) => {
  const system = await createSystem({ name: 'a', log: false })
  t.teardown(() => system.stop())
  const spans = []
  internalsOf(system).trace({
    key: 9,
    sent: () => null,
    outside: (task) => task(),
    bound: (task) => task,
    span: (span, work) => spans.push(span) && work(),
  })
  await workflows(
    system,
    workflow(protocol('flow'), (ctx) => ctx.step('pay', () => {})),
    { inMemory: true, shards: 1 },
  ).run('r', 0, PATIENT)
  const jobs = queue(system, 'mails', { inMemory: true, shards: 1 })
  await new Promise((resolve) => jobs.work(resolve) && jobs.add(0, { id: 'one' }))

  t.like(spans, [
    { name: 'step flow', attributes: { 'troupe.run': 'r', 'troupe.step': 'pay' } },
    { name: 'process mails', attributes: { 'messaging.message.id': 'one' } },
  ])
})
