// [slow] [own thread] It changes the global registry of shared systems.
// The section "Modules that run again" of docs/getting-started.md.
import { createSystem, protocol, sharedSystem } from '@troupe/core'
import { entities, entity, job, keyspace } from '@troupe/data'
import { World } from '@troupe/testkit'
import test from 'ava'
import { queue, workflow, workflows } from './index.ts'

/** `load` stands for one run of a module that has `sharedSystem` at its top. */
async function developmentServer(t) {
  const world = new World({ seed: 1, mode: 'fifo' })
  const log = []
  let machine = null
  world.add('a', (node) => {
    machine = node
  })
  await world.start()
  const during = (work) => world.during(work, 120_000)
  const start = () =>
    machine.createSystem({
      membership: true,
      log: (level, _, line) => void (['warn', 'error'].includes(level) && log.push(line)),
    })
  return { world, log, during, start, load: () => during(sharedSystem(t.title, start)) }
}

const counterWith = (step, options) =>
  entity(
    protocol('counter'),
    (ctx) => {
      const state = ctx.state({ n: 0 })
      return { add: () => (state.n += step), show: () => `${state.n} by ${step}` }
    },
    options,
  )

test('sharedSystem starts one node for concurrent runs, and another after a failure or a stop', async (t) => {
  const start = () => createSystem({ name: 'a', log: false })
  await t.throwsAsync(
    sharedSystem(t.title, () => Promise.reject(new Error('no port'))),
    { message: 'no port' },
  )
  await t.throwsAsync(
    sharedSystem(t.title, async () => {}),
    { message: /returns the system/ },
  )
  const [first, second] = await Promise.all([sharedSystem(t.title, start), sharedSystem(t.title, t.fail)])
  t.true(first === second)
  await first.stop()
  const third = await sharedSystem(t.title, start)
  t.false(third.stopped)
  await third.stop()
})

test('sharedSystem names the remedy if another copy of Troupe has started the node', async (t) => {
  await (await developmentServer(t)).load()
  globalThis[Symbol.for('troupe.sharedSystems')].set(t.title, Promise.resolve({ stopped: false }))
  await t.throwsAsync(sharedSystem(t.title, t.fail), { code: 'INVALID_OPTION', message: /serverExternalPackages/ })
})

test('a reload gives entities the new handlers and indexes, and keeps their state and followers', async (t) => {
  const { world, during, load, log } = await developmentServer(t)
  const old = entities(await load(), counterWith(1))
  const rows = keyspace(await load(), 'rows')
  const seen = []
  old
    .get('a')
    .follow('show')
    .subscribe((shown) => seen.push(shown))
  await during(old.get('a').ask('add'))
  await world.advance(1_000)

  const system = await load()
  const current = entities(system, counterWith(10, { index: { n: { sortBy: ({ n }) => n } } }))
  t.true(current === old && keyspace(system, 'rows') === rows)
  await world.advance(1_000)
  t.is(seen.at(-1), '1 by 10')
  t.is(await during(old.count({ where: { n: 1 } })), 1)
  t.is(await during(old.get('a').ask('add')), 11)
  t.deepEqual(log, [])
  t.throws(
    () =>
      workflows(
        system,
        workflow(protocol('counter'), async () => {}),
      ),
    { code: 'NAME_TAKEN' },
  )
})

test('requests during reloads take effect once, and a running job is not blamed for them', async (t) => {
  const { world, during, load, log } = await developmentServer(t)
  const system = await load()
  const definitionOf = (work) =>
    entity(protocol('counter'), (ctx) => {
      const state = ctx.state({ n: 0 })
      return { add: () => ++state.n, start: () => ctx.job('work'), work: job(() => work(state)) }
    })
  const endless = definitionOf(() => new Promise(() => {}))
  const counter = entities(system, endless).get('a')
  await during(counter.ask('start'))
  for (let n = 1; n <= 10; n++) {
    const answer = counter.ask('add')
    await world.advance(n % 3)
    entities(system, endless)
    t.is(await during(answer), n)
    await world.advance(500)
  }
  entities(
    system,
    definitionOf((state) => () => (state.n = 100)),
  )
  await world.advance(1_000)
  t.is(await during(counter.ask('add')), 101)
  t.deepEqual(log, [])
})

test('a reload lets a running handler finish, and does not repeat it', async (t) => {
  const { world, during, load } = await developmentServer(t)
  const system = await load()
  const runs = []
  const payingWith = (code) =>
    entity(protocol('order'), (ctx) => ({
      async pay() {
        runs.push(code)
        await ctx.sleep(300)
        return code
      },
    }))
  const order = entities(system, payingWith('old')).get('a')
  await during(order.ask('pay'))
  const running = order.ask('pay')
  await world.advance(100)
  entities(system, payingWith('new'))
  t.deepEqual(await during(Promise.all([running, order.ask('pay')])), ['old', 'new'])
  t.deepEqual(runs, ['old', 'old', 'new'])
})

test('a reload continues a run with the new code, and replaces the worker of a queue', async (t) => {
  const { world, during, load } = await developmentServer(t)
  const worked = []
  const run = async (version) => {
    const system = await load()
    const order = workflow(protocol('order'), async (ctx) => {
      const first = await ctx.step('first', () => version)
      await ctx.waitFor('go')
      return [first, await ctx.step('second', () => version)]
    })
    const mails = queue(system, 'mails')
    mails.work(() => void worked.push(version))
    return { orders: workflows(system, order), mails }
  }
  const { orders, mails } = await run('old')
  await during(orders.start('one'))
  await world.advance(1_000)
  await run('new')
  await during(orders.get('one').signal('go'))
  t.deepEqual(await during(orders.get('one').result()), ['old', 'new'])
  for (let i = 0; i < 8; i++) await during(mails.add(i))
  await world.advance(5_000)
  t.deepEqual(worked, Array(8).fill('new'))
})

test('with reload: false, a repeated run of the module does not restart a running step', async (t) => {
  const { world, during, start } = await developmentServer(t)
  let attempts = 0
  const load = async () => {
    const system = await during(sharedSystem(t.title, start, { reload: false }))
    const slow = workflow(protocol('slow'), (ctx) => ctx.step('work', () => new Promise(() => attempts++)))
    return workflows(system, slow)
  }
  const first = await load()
  await during(first.start('one'))
  await world.advance(1_000)
  t.true((await load()) === first)
  await world.advance(5_000)
  t.is(attempts, 1)
})

test('a keyspace that start has joined, as for admit, is returned to each run of the module', async (t) => {
  const { during, start } = await developmentServer(t)
  let sessions = null
  const startWithSessions = async () => {
    const system = await start()
    sessions = keyspace(system, 'sessions')
    return system
  }
  const system = await during(sharedSystem(t.title, startWithSessions))
  t.true(keyspace(system, 'sessions') === sessions)
})

test('a node that is not shared still refuses a second entity type of the same name', async (t) => {
  const { during, start } = await developmentServer(t)
  const system = await during(start())
  entities(system, counterWith(1))
  t.throws(() => entities(system, counterWith(2)), { code: 'NAME_TAKEN' })
})
