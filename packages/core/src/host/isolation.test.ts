// [own thread] Asynchronous hooks slow down each promise of their thread.
import { AsyncLocalStorage } from 'node:async_hooks'
import { execFile } from 'node:child_process'
import { promisify } from 'node:util'
import { CARRIERS } from '@troupe/test-tools/context-carriers'
import { nodeOptions } from '@troupe/test-tools/node-options'
import { slowTest } from '@troupe/test-tools/slow-suite'
import test from 'ava'
import { actor, createSystem } from '../index.ts'
import { realRuntime } from './host.ts'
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

for (const [how, createCarrier] of Object.entries(CARRIERS))
  for (const [time, createRuntime] of Object.entries({ 'virtual time': manualRuntime, '[real time]': realRuntime }))
    test(`each system keeps its own context from requests with ${how}, in ${time}`, async (t) => {
      const { within, current, leaveBehind } = await createCarrier()
      const runtime = createRuntime()

      async function seenIn(starter, inheritContext) {
        const system = await within(starter, () => createSystem({ name: 'a', runtime, log: false, inheritContext }))
        const seen = new Set()
        const look = (place) => {
          seen.add(`${place}: ${current()}`)
          leaveBehind(place)
        }
        const looker = actor('looker', (ctx) => {
          look('setup')
          ctx.onStop(() => look('stop'))
          return {
            look: () => look('handler'),
            async wait() {
              await ctx.sleep(1)
              look('continuation')
            },
          }
        })
        const ring = () => new Promise((resolve) => system.after(2, () => resolve(look('timer'))))
        async function request() {
          const ref = system.spawn(looker)
          await Promise.all([ring(), ref.ask('look'), ref.ask('wait'), ref.ask('look')])
          await system.stop(ref)
          return current()
        }
        t.deepEqual(await Promise.all(['ada', 'bob'].map((name) => within(name, request))), ['ada', 'bob'])
        await system.stop()
        return [...seen].sort()
      }
      const seen = Promise.all([seenIn('first', true), seenIn('second', true), seenIn('request', false)])
      await within('advancer', async () => runtime.advance?.(100))

      const all = (name) => ['continuation', 'handler', 'setup', 'stop', 'timer'].map((place) => `${place}: ${name}`)
      t.deepEqual(await seen, [all('first'), all('second'), all(undefined)])
    })

for (const [how, createCarrier] of Object.entries(CARRIERS))
  test(`a transport listens outside of the request that starts its node, with ${how}`, async (t) => {
    const { within, current } = await createCarrier()
    const listen = async () => Promise.reject(new Error(`listens in ${current()}`))
    const transport = { name: 'fake', listen, dial() {}, async close() {} }

    const started = within('request', () =>
      createSystem({ name: 'a', runtime: manualRuntime(), transport, log: false }),
    )

    await t.throwsAsync(started, { message: /listens in undefined/ })
  })

for (const how of Object.keys(CARRIERS))
  slowTest(`the first context of a process reaches no task, with ${how} [real time]`, async (t) => {
    const program = `
      const { deferIsolated, TaskContext } = await import('${new URL('isolation.ts', import.meta.url)}')
      const { CARRIERS } = await import('${import.meta.resolve('@troupe/test-tools/context-carriers')}')
      const look = (carrier) => new Promise((resolve) => deferIsolated(() => resolve(carrier?.current() ?? 'none')))
      new TaskContext({}, false)
      await look()
      const carrier = await CARRIERS['${how}']()
      deferIsolated(() => carrier.leaveBehind('task'))
      const seen = [await look(carrier), await carrier.within('request', () => look(carrier))]
      console.log(seen.join())`
    const args = [...nodeOptions, '--input-type=module', '--eval', program]

    t.is((await promisify(execFile)(process.execPath, args)).stdout, 'none,none\n')
  })

/** Loads another copy of the module, for which `changeHooks` may replace parts of `node:async_hooks`. */
async function copyWith(name, changeHooks) {
  const { getBuiltinModule } = process
  const hooks = changeHooks(getBuiltinModule('node:async_hooks'))
  process.getBuiltinModule = (id) => (id === 'node:async_hooks' ? hooks : getBuiltinModule(id))
  return import(`./isolation.ts?${name}`).finally(() => Object.assign(process, { getBuiltinModule }))
}

/** Keeps the values of a resource where Troupe cannot erase them. */
function hiddenValues() {
  let value: unknown
  function enter(next, task) {
    const outer = value
    value = next
    try {
      return task()
    } finally {
      value = outer
    }
  }
  class Storage {
    run = enter
    getStore = () => value
    enterWith() {}
    disable() {}
  }
  class Resource {
    #value = value
    runInAsyncScope = (task) => enter(this.#value, task)
  }
  return { AsyncLocalStorage: Storage, AsyncResource: Resource }
}

test.serial('a system warns if Node hides the values, and still keeps out those of later requests', async (t) => {
  const hooks = hiddenValues()
  const { TaskContext } = await copyWith('hidden', () => hooks)
  const storage = new hooks.AsyncLocalStorage()
  const context = new TaskContext(manualRuntime().scheduler, false)

  t.regex(context.warning, /cannot clear AsyncLocalStorage on Node \d+/)
  t.is(
    storage.run('request', () => context.run(storage.getStore)),
    undefined,
  )
})

test('a system does not warn on this version of Node', async (t) => {
  const lines = []
  await createSystem({ name: 'a', runtime: manualRuntime(), log: (_level, _path, line) => lines.push(line) })

  t.deepEqual(lines, [])
})

test.serial('the import leaves enterWith unchanged, and a frozen one isolates each handler', async (t) => {
  const hooks = hiddenValues()
  const { prototype } = hooks.AsyncLocalStorage
  const { enterWith } = prototype
  const { TaskContext, asyncContext } = await copyWith('frozen', () => hooks)
  t.is(prototype.enterWith, enterWith)

  Object.freeze(prototype)
  t.true(new TaskContext(manualRuntime().scheduler, false).run(() => asyncContext.isChanged))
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
