// [own thread] `AsyncLocalStorage` slows down each promise of its thread.
import { AsyncLocalStorage } from 'node:async_hooks'
import test from 'ava'
import { actor, createSystem } from '../index.ts'
import { manualRuntime } from './manual.ts'

/** `look` records the value that its caller sees, and leaves another one behind. */
function probe() {
  const storage = new AsyncLocalStorage()
  const seen = []
  function look() {
    seen.push(storage.getStore())
    storage.enterWith('left behind')
  }
  return { storage, seen, look }
}

const nothing = (length) => Array.from({ length }, () => undefined)

for (const [kind, options] of [
  ['a plain actor', {}],
  ['an actor with maxInFlight', { maxInFlight: 2 }],
  ['an actor with interleave', { interleave: ['look'] }],
]) {
  test(`enterWith in a setup or a handler of ${kind} reaches no other one`, async (t) => {
    const runtime = manualRuntime()
    const system = await createSystem({ name: 'a', runtime, log: false })
    const { seen, look } = probe()
    const looker = actor('looker', (ctx) => look() ?? { look, wait: () => ctx.sleep(1) }, options)
    const refs = [system.spawn(looker), system.spawn(looker)]

    // More than the ring takes of one actor.
    for (const name of ['look', 'wait', ...Array(300).fill('look')]) for (const ref of refs) ref.tell(name)
    await runtime.advance(10)

    t.deepEqual(seen, nothing(604))
  })
}

test('timers see neither the values of their starter nor those of each other', async (t) => {
  const runtime = manualRuntime()
  const { storage, seen, look } = probe()
  await storage.run('starter', async () => {
    const system = await createSystem({ name: 'a', runtime, log: false })
    system.after(5, look)
    system.after(5, look)
    system.spawn(actor('ticker', (ctx) => ctx.after(5, 'look') && { look }))
    await runtime.advance(10)
  })

  t.deepEqual(seen, nothing(3))
})

test('a handler keeps its own values after an await, and its caller too', async (t) => {
  const system = await createSystem({ name: 'a', runtime: manualRuntime(), log: false })
  const storage = new AsyncLocalStorage()
  const echo = actor('echo', () => ({
    async echo(name) {
      storage.enterWith(name)
      await null
      return storage.getStore()
    },
  }))
  const ask = (name) =>
    storage.run('caller', async () => [await system.spawn(echo).ask('echo', name), storage.getStore()])

  t.deepEqual(await Promise.all([ask('ada'), ask('bob')]), [
    ['ada', 'caller'],
    ['bob', 'caller'],
  ])
})

test('runIsolated has no values if a request has imported it', async (t) => {
  const storage = new AsyncLocalStorage()
  const { runIsolated } = await storage.run('importer', () => import(`./isolation.ts?${'again'}`))

  t.is(
    runIsolated(() => storage.getStore()),
    undefined,
  )
})

test.serial('runIsolated works on a host whose getBuiltinModule throws', async (t) => {
  const { getBuiltinModule } = process
  process.getBuiltinModule = () => {
    throw new Error('not supported')
  }
  t.teardown(() => Object.assign(process, { getBuiltinModule }))
  const { runIsolated } = await import(`./isolation.ts?${'edge'}`)

  t.is(
    runIsolated(() => 7),
    7,
  )
})
