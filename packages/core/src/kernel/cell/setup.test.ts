import test from 'ava'
import { nodeTest, refusal, timePasses, watchEnds, world } from '../../testing/world.ts'
import { actor } from '../actor/actor.ts'
import { protocol } from '../actor/protocol.ts'
import { alwaysRestart, alwaysResume } from '../supervision/strategies.ts'

const never = () => new Promise(() => {})

test('messages wait in order until an async setup ends, also interleaved ones and ticks (law 23)', async (t) => {
  const { runtime, system } = await world()
  const log = []
  const setup = async (ctx) => {
    ctx.after(5, 'write', 'tick')
    ctx.become({ read: () => log.push('too early') })
    await ctx.sleep(100)
    log.push('open')
    return { write: (text) => log.push(text), read: (text) => log.push(text) }
  }
  const ref = system.spawn(actor('db', setup, { interleave: ['read'] }))
  ref.tell('write', 'a')
  ref.tell('read', 'b')
  await runtime.advance(99)
  const answer = ref.ask('read', 'c')
  await runtime.settle()
  t.deepEqual(log, [])
  await runtime.advance(1)
  t.is(await answer, 5)
  t.deepEqual(log, ['open', 'a', 'b', 'tick', 'c'])
})

test('a rejected setup runs its cleanups, and is retried with backoff while messages wait (law 7)', async (t) => {
  for (const supervise of [alwaysRestart, alwaysResume]) {
    const { runtime, system, events } = await world()
    const log = []
    const db = actor('db', async (ctx) => {
      await ctx.sleep(1)
      const attempt = log.push('open')
      ctx.onStop(() => void log.push('close'))
      if (attempt < 4) throw new Error('refused')
      return { get: () => attempt }
    })
    const answer = system.spawn(db, { supervise }).ask('get')
    await runtime.advance(100)
    t.deepEqual(log, ['open', 'close'])
    await runtime.advance(1_000)
    t.is(await answer, 5)
    t.like(events[0], { type: 'actor-failed', directive: 'restart', inSetup: true })
  }
})

test('a stop aborts a setup that sleeps, asks or finds, and reports no failure (law 9)', async (t) => {
  const waits = {
    sleep: (ctx) => ctx.sleep(60_000),
    ask: (ctx, silent) => ctx.ask(silent, 'get'),
    find: (ctx) => ctx.find(protocol('missing')),
  }
  for (const [name, wait] of Object.entries(waits)) {
    const { runtime, system, lines } = await world()
    const silent = system.spawn(actor('silent', (ctx) => ({ get: () => ctx.reply() })))
    const { log, watch } = watchEnds(system)
    const db = actor('db', async (ctx) => {
      ctx.onStop(() => void log.push('close'))
      await wait(ctx, silent)
      return { get: () => log.push('handled') }
    })
    const ref = system.spawn(db, { name })
    await watch(ref)
    const asked = refusal(t, ref.ask('get'))
    void system.stop(ref)
    await runtime.advance(1)
    t.deepEqual(log, ['close', `/user/${name} stopped`])
    t.like(await asked, { outcome: 'not-sent', reason: 'stopped' })
    t.deepEqual(
      lines.filter((line) => line.startsWith('error')),
      [],
    )
  }
})

test('a stop waits for a setup that ignores the abort, and closes what it has opened', async (t) => {
  const { runtime, system } = await world()
  const log = []
  const db = actor('db', async (ctx) => {
    await timePasses(runtime, 100)
    ctx.onStop(() => void log.push('close'))
    return { get: () => log.push('handled') }
  })
  const ref = system.spawn(db)
  ref.tell('get')
  await runtime.settle()
  void system.stop(ref).then(() => log.push('stopped'))
  await runtime.advance(100)
  t.deepEqual(log, ['close', 'stopped'])
})

test('a stop with drain lets a setup end only if a message waits for it', async (t) => {
  const { runtime, system } = await world()
  const log = []
  const db = actor('db', (ctx) => ctx.sleep(100).then(() => ({ get: () => log.push('handled') })))
  const refs = { asked: system.spawn(db), idle: system.spawn(db) }
  refs.asked.tell('get')
  await runtime.settle()
  for (const [name, ref] of Object.entries(refs)) void system.stop(ref, { drain: true }).then(() => log.push(name))
  await runtime.advance(1)
  t.deepEqual(log, ['idle'])
  await runtime.advance(100)
  t.deepEqual(log, ['idle', 'handled', 'asked'])
})

test('a setup that never ends is killed after the stop timeout, also if it has stopped itself (law 9)', async (t) => {
  for (const stopsItself of [false, true]) {
    const { runtime, system, events } = await world()
    const db = actor('db', async (ctx) => {
      if (stopsItself) ctx.stop()
      await never()
    })
    const ref = system.spawn(db, { stopTimeoutMs: 50 })
    await runtime.settle()
    if (!stopsItself) void system.stop(ref)
    await runtime.advance(60)
    t.like(events.at(-1), { type: 'actor-killed', why: 'the setup did not finish within 50 ms' })
  }
})

test('the handlers of an abandoned setup do not replace those of the next incarnation (law 6)', async (t) => {
  const { runtime, system, events } = await world()
  let starts = 0
  const db = actor('db', async (ctx) => {
    const start = ++starts
    if (start === 1) ctx.task(() => Promise.reject(new Error('lost')))
    await timePasses(runtime, start === 1 ? 1_000 : 1)
    return { get: () => start }
  })
  const ref = system.spawn(db, { supervise: alwaysRestart, stopTimeoutMs: 50 })
  await runtime.advance(2_000)
  t.is(await ref.ask('get'), 2)
  t.is(events.at(-1).type, 'stale-result')
})

test('a timeout names a setup that fails or is pending, until the actor is up (law 24)', async (t) => {
  const { runtime, system } = await world()
  let connect = () => Promise.reject(new Error('DATABASE_URL is not set'))
  const db = actor('db', (ctx) => connect().then(() => ({ get: () => ctx.reply() })))
  const timeoutOf = async (ref) => {
    const asked = refusal(t, ref.ask('get'))
    await runtime.advance(5_100)
    return (await asked).message
  }
  const failing = system.spawn(db, { supervise: alwaysRestart })
  t.regex(await timeoutOf(failing), /setup.* has failed.*DATABASE_URL/)
  connect = async () => {}
  t.notRegex(await timeoutOf(failing), /setup/)
  connect = never
  t.regex(await timeoutOf(system.spawn(db)), /setup.* pending/)
})

nodeTest('an actor is starting while its setup is pending, and a long setup is reported', async (t) => {
  const { runtime, system, lines } = await world()
  system.spawn(actor('db', never), { name: 'db' })
  await runtime.advance(30_000)
  t.regex(JSON.stringify(system.inspect()), /"kind":"db","status":"starting"/)
  t.regex(lines.join(), /\(setup\).* has been pending/)
})
