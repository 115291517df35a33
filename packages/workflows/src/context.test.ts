// [slow] [own thread] `AsyncLocalStorage` slows down each promise of its thread.
import { AsyncLocalStorage } from 'node:async_hooks'
import { createSystem, protocol } from '@troupe/core'
import { internalsOf } from '@troupe/core/internal'
import { entities, entity, job } from '@troupe/data'
import test from 'ava'
import { queue, workflow, workflows } from './index.ts'

const PATIENT = { timeoutMs: 60_000 }

test('no handler, job, step or worker sees the AsyncLocalStorage value of a request [real time]', async (t) => {
  const tenant = new AsyncLocalStorage()
  const system = await createSystem({ name: 'a', log: false })
  t.teardown(() => system.stop())
  const seen = []
  let allSeen = () => {}
  const done = new Promise((resolve) => (allSeen = resolve))
  const look = () => void (seen.push(tenant.getStore()) === 16 && allSeen())
  const desk = entity(protocol('desk'), (ctx) => ({ start: () => look() ?? ctx.job('work'), work: job(look) }))
  const desks = entities(system, desk, { shards: 1 })
  const runs = workflows(
    system,
    workflow(protocol('flow'), (ctx) => ctx.step('look', look)),
    { shards: 1 },
  )
  const jobs = queue(system, 'jobs', { shards: 1, attempts: 1 })
  tenant.run('starter', () => jobs.work(look))
  const request = (name) =>
    Promise.all([desks.get(name).ask('start', undefined, PATIENT), runs.run(name, 0, PATIENT), jobs.add(0)])
  await Promise.all(['ada', 'bob', 'cy', 'di'].map((name) => tenant.run(name, () => request(name))))
  await done

  t.deepEqual(new Set(seen), new Set([undefined]))
})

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
    { shards: 1 },
  ).run('r', 0, PATIENT)
  const jobs = queue(system, 'mails', { shards: 1 })
  await new Promise((resolve) => jobs.work(resolve) && jobs.add(0, { id: 'one' }))

  t.like(spans, [
    { name: 'step flow', attributes: { 'troupe.run': 'r', 'troupe.step': 'pay' } },
    { name: 'process mails', attributes: { 'messaging.message.id': 'one' } },
  ])
})
