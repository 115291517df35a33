// [slow]
// One failing request does not take others along, wherever its actor runs.
import { actor, alwaysRestart, createSystem, protocol } from '@troupe/core'
import { singleton } from '@troupe/core/cluster'
import { threaded } from '@troupe/core/threads'
import { entities, entity } from '@troupe/data'
import { balancer, node, pool, RoundRobin } from '@troupe/strategies/balancing'
import { manualRuntime, within } from '@troupe/testkit'
import { memoryNetwork } from '@troupe/transport-memory'
import test from 'ava'

async function stage() {
  const runtime = manualRuntime()
  const transport = memoryNetwork().transport()
  const system = await createSystem({ name: 'a', runtime, transport, membership: true, log: false })
  const sleep = (ms) => new Promise((resolve) => runtime.scheduler.after(ms, resolve))
  return { runtime, system, sleep }
}

const ending = (ask) => ask.catch(({ outcome, reason }) => `${outcome} ${reason}`)

function deadlock() {
  throw Object.assign(new Error('deadlock detected'), { code: '40P01' })
}

const HOSTS = {
  'a plain actor': (system, service) => system.spawn(service),
  'a node': (system, service) => system.spawn(node(service)),
  'a pool': (system, service) => system.spawn(pool(service, { size: 2, strategy: new RoundRobin() })),
  'a thread': (system, service) => system.spawn(threaded(import.meta.url, service)),
  'a singleton': (system, service) => singleton(system, { name: 'one', service: () => service }),
  'a balancer': (system, service) =>
    system.spawn(balancer({ targets: [1, 2].map(() => system.spawn(node(service))), strategy: new RoundRobin() })),
}

for (const [host, start] of Object.entries(HOSTS)) {
  test(`failing writes delay no interleaved read of ${host}`, async (t) => {
    const { runtime, system, sleep } = await stage()
    const handlers = () => ({ read: () => 'value', write: (ms) => sleep(ms).then(deadlock) })
    const ref = start(system, actor('stock', handlers, { interleave: ['read', 'write'] }))
    await within(runtime, ref.ask('read'))
    // Enough failures in a row for an ejection.
    const writes = [3_000, 3_000, ...Array(12).fill(10)].map((ms) => ending(ref.ask('write', ms)))
    ref.tell('write', 10)
    await runtime.advance(50)
    const reads = []
    for (let i = 0; i < 4; i++) void ending(ref.ask('read')).then((read) => reads.push(read))
    await runtime.advance(10)
    t.deepEqual(reads, Array(4).fill('value'))
    await runtime.advance(3_000)
    t.deepEqual(await Promise.all(writes), Array(14).fill('failed handler'))
  })

  test(`an error that ${host} passes on ends no deferred or forwarded request`, async (t) => {
    const { runtime, system, sleep } = await stage()
    const later = (ctx) => {
      const reply = ctx.reply()
      void sleep(500).then(() => reply.resolve('value'))
      return reply
    }
    const service = actor('stock', (ctx) => {
      const table = ctx.spawn(actor('table', (own) => ({ forward: () => later(own), write: deadlock })))
      return { defer: () => later(ctx), forward: () => ctx.forward(table), write: () => table.ask('write') }
    })
    const ref = start(system, service)
    const asks = ['defer', 'forward', 'write', 'write'].map((name) => ending(ref.ask(name)))
    t.deepEqual(await within(runtime, Promise.all(asks)), ['value', 'value', 'failed handler', 'failed handler'])
  })

  test(`no failed timer, pipe or task restarts ${host}, and each fails its deferred reply`, async (t) => {
    const { runtime, system, sleep } = await stage()
    let starts = 0
    const service = actor('stock', (ctx) => {
      starts++
      const deferring = (work) => () => {
        work()
        return ctx.reply()
      }
      return {
        write: deadlock,
        timer: () => void ctx.after(1, 'write'),
        rejectedPipe: deferring(() => ctx.pipe(sleep(1).then(deadlock), 'timer')),
        result: deferring(() => ctx.pipe(sleep(1), 'write')),
        onError: deferring(() => ctx.pipe(sleep(1).then(deadlock), 'timer', 'write')),
        chain: deferring(() => ctx.pipe(sleep(1), 'rejectedPipe')),
        task: deferring(() => ctx.task(deadlock)),
      }
    })
    const ref = start(system, service)
    await within(runtime, ref.ask('timer'))
    const started = starts
    for (const name of ['rejectedPipe', 'result', 'onError', 'chain', 'task'])
      t.is(await within(runtime, ending(ref.ask(name))), 'failed handler', name)
    await runtime.advance(2_000)
    t.is(starts, started)
  })
}

test('a failed request or timer restarts its actor only with alwaysRestart', async (t) => {
  const startsAfter = async (name, options) => {
    const { runtime, system } = await stage()
    let starts = 0
    const service = actor('stock', (ctx) => {
      starts++
      return { write: deadlock, writeLater: () => void ctx.after(1, 'write') }
    })
    for (const ref of [system.spawn(service, options), system.spawn(node(service, options))]) ref.tell(name)
    await runtime.advance(1_000)
    return starts
  }
  t.is(await startsAfter('write'), 2)
  t.is(await startsAfter('write', { supervise: alwaysRestart }), 4)
  t.is(await startsAfter('writeLater'), 2)
  t.is(await startsAfter('writeLater', { supervise: alwaysRestart }), 4)
})

test('a handler that throws after ctx.reply() fails that reply', async (t) => {
  const { runtime, system } = await stage()
  const handlers = (ctx) => ({ now: () => deadlock(ctx.reply()), later: async () => deadlock(await ctx.reply()) })
  const ref = system.spawn(actor('stock', handlers))
  for (const name of ['now', 'later']) t.is(await within(runtime, ending(ref.ask(name))), 'failed handler')
})

test('an interleaved read does not inherit the deadline of a write that hangs', async (t) => {
  const { runtime, system, sleep } = await stage()
  const table = system.spawn(actor('table', () => ({ read: () => 'value' })))
  const handlers = (ctx) => ({ write: () => sleep(9_000), read: () => sleep(1).then(() => ctx.ask(table, 'read')) })
  const ref = system.spawn(actor('stock', handlers, { interleave: ['read'] }))
  t.is(await within(runtime, ending(ref.ask('write'))), 'unknown timeout')
  t.is(await within(runtime, ending(ref.ask('read'))), 'value')
})

test('failing writes of an entity are undone, and delay no queued read', async (t) => {
  const { runtime, system } = await stage()
  const stock = entity(protocol('stock'), (ctx) => {
    const state = ctx.state({ count: 0 })
    return { read: () => state.count, write: async () => deadlock(state.count++) }
  })
  const ref = entities(system, stock, { shards: 1 }).get('tea')
  await within(runtime, ref.ask('read'))
  const reads = []
  for (let i = 0; i < 20; i++) {
    void ending(ref.ask('write'))
    if (i % 2 === 0) await runtime.advance(1)
    void ending(ref.ask('read')).then((read) => reads.push(read))
  }
  await runtime.advance(10)
  t.deepEqual(reads, Array(20).fill(0))
})
