import { actor, createSystem, stopOnFailure } from '@troupe/core'
import { manualRuntime } from '@troupe/core/testing'
import { threaded } from '@troupe/core/threads'
import test from 'ava'
import { balancer, LeastConnections, node, pool, RoundRobin } from '../index.ts'

/** The worker's setup fails until `readyAtMs`. With `exits`, that ends its thread, as the error of a module does. */
async function stage(readyAtMs, { exits = false } = {}) {
  const runtime = manualRuntime()
  const system = await createSystem({ name: 'a', runtime, log: false })
  const handled = []
  const setUp = () => {
    if (runtime.clock.now() < readyAtMs) throw new Error('no model')
    return { work: (n) => handled.push(n) && n }
  }
  const worker = threaded(import.meta.url, actor('worker', setUp, exits ? { supervise: stopOnFailure } : {}))
  return { runtime, system, worker, handled }
}

const ending = (ask) => ask.catch(({ outcome, cause }) => `${outcome} ${cause?.message.split(': ').at(-1)}`)

const HOSTS = {
  'a thread': (worker) => worker,
  'a node': (worker) => node(worker),
  'a pool': (worker) => pool(worker, { size: 2, strategy: new RoundRobin() }),
  'a shared queue': (worker) => pool(worker, { size: 2, strategy: new LeastConnections() }),
}

for (const [host, hosting] of Object.entries(HOSTS)) {
  for (const exits of [false, true])
    test(`asks to ${host} wait for the restart after a failed ${exits ? 'thread' : 'setup'}`, async (t) => {
      const { runtime, system, worker } = await stage(exits ? 500 : 3_000, { exits })
      const ref = system.spawn(hosting(worker))
      const asks = []
      for (let n = 0; n < 4; n++) {
        asks.push(ending(ref.ask('work', n)))
        await runtime.advance(70)
      }
      await runtime.advance(5_000)
      t.deepEqual(await Promise.all(asks), [0, 1, 2, 3])
    })

  test(`asks to ${host} get the cause if the setup fails until their deadline, and never run`, async (t) => {
    const { runtime, system, worker, handled } = await stage(6_000)
    const ref = system.spawn(hosting(worker))
    const asks = []
    for (const timeoutMs of [5_000, 300, 9_000]) {
      asks.push(ending(ref.ask('work', timeoutMs, { timeoutMs })))
      await runtime.advance(1_000)
    }
    await runtime.advance(9_000)
    t.deepEqual(await Promise.all(asks), ['not-sent no model', 'not-sent no model', 9_000])
    t.deepEqual(handled, [9_000])
  })

  test(`asks to ${host} wait for an async setup, which is retried and can be aborted`, async (t) => {
    const { runtime, system } = await stage(0)
    const log = []
    let loadMs = 100
    const setUp = async (ctx) => {
      ctx.signal.onabort = () => log.push('aborted')
      await ctx.sleep(loadMs)
      if (runtime.clock.now() < 500) throw new Error('no model')
      return { work: (n) => n }
    }
    const loading = hosting(threaded(import.meta.url, actor('worker', setUp)))
    const ask = ending(system.spawn(loading).ask('work', 1))
    await runtime.advance(3_000)
    t.is(await ask, 1)
    log.length = 0
    const aborted = system.spawn(loading)
    loadMs = Number.POSITIVE_INFINITY
    await runtime.advance(50)
    void system.stop(aborted).then(() => log.push('stopped'))
    await runtime.advance(200)
    t.deepEqual([...new Set(log)], ['aborted', 'stopped'])
  })

  test(`asks to ${host} get the cause early if each thread exits at its start`, async (t) => {
    const { runtime, system, worker } = await stage(Infinity, { exits: true })
    const ask = ending(system.spawn(hosting(worker)).ask('work', 1, { timeoutMs: 60_000 }))
    await runtime.advance(3_000)
    t.is(await Promise.race([ask, 'waiting']), 'not-sent no model')
  })
}

test('asks get the cause if no thread will start before their deadline', async (t) => {
  const { runtime, system, worker } = await stage(Infinity, { exits: true })
  const asks = [ending(system.spawn(worker, { supervise: stopOnFailure }).ask('work'))]
  const ref = system.spawn(worker)
  for (let i = 0; i < 20; i++) {
    asks.push(ending(ref.ask('work', i, { timeoutMs: 250 })))
    await runtime.advance(130)
  }
  await runtime.advance(250)
  t.deepEqual(await Promise.all(asks), Array(21).fill('not-sent no model'))
})

test('a balancer avoids a thread that cannot start, also behind a node', async (t) => {
  const { runtime, system, worker } = await stage(Infinity)
  const targets = [worker, node(worker), actor('worker', () => ({ work: (n) => n }))].map((one) => system.spawn(one))
  const front = system.spawn(balancer({ targets, strategy: new RoundRobin() }))
  await runtime.advance(10)
  const answers = Promise.all([1, 2, 3].map((n) => ending(front.ask('work', n))))
  await runtime.advance(10)
  t.deepEqual(await Promise.race([answers, 'waiting']), [1, 2, 3])
})
