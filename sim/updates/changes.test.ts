// [slow] [release] Each row of "Change your program" in docs/operate/update.md: three nodes with disks go to version 2, and back.
import { readFileSync } from 'node:fs'
import { actor, protocol } from '@troupe/core'
import { entities, entity, job, query, store } from '@troupe/data'
import {
  balancer,
  cache,
  LeastConnections,
  MemoryStore,
  RoundRobin,
  replicaGroup,
  replicated,
} from '@troupe/strategies'
import { World } from '@troupe/testkit'
import { workflow, workflows } from '@troupe/workflows'
import test from 'ava'

const NAMES = ['a', 'b', 'c']
const Thing = protocol('thing')

/** @param program gets the system, whether the node runs the new release, and the node */
async function start(program) {
  const world = new World({ seed: 1, mode: 'fifo', trap: false, turnLimitMs: 60_000 })
  const apps = {}
  for (const name of NAMES)
    world.add(name, async (node) => {
      const options = { seeds: node.others, membership: { minMembers: 2 }, log: false }
      const system = await node.createSystem(options)
      store(system, { disk: node.disk })
      apps[name] = program(system, node.version === '2', node)
    })
  await world.start()
  await world.advance(5_000)
  const done = (work) => world.during(work, 200_000)
  const deploy = async (version, names = NAMES) => {
    for (const name of names) {
      await done(world.stop(name))
      await done(world.boot(name, version))
      await world.advance(5_000)
    }
  }
  return { world, deploy, call: (action) => done(action(apps.a)) }
}

/** The app is a function that asks one entity. */
const thing = (setup, optionsOf) => (system, isNew) => {
  const all = entities(
    system,
    entity(Thing, (ctx) => setup(ctx, isNew), optionsOf?.(isNew)),
  )
  return Object.assign((name, payload) => all.get('one').ask(name, payload), { all })
}

/** Starts a run on each release, and ends all of them on the old one. @returns their results, and the effects of their steps */
async function rollBackRuns(codeOf, optionsOf, end = (run) => run.signal('go').then(() => run.result())) {
  const effects = []
  const { world, deploy, call } = await start((system, isNew) => {
    const code = async (ctx) => {
      const effect = (name) => () => effects.push(`${ctx.key} ${name}`) && name
      return [await codeOf(ctx, isNew, effect), await ctx.waitFor('go')][0]
    }
    return workflows(system, workflow(Thing, code, optionsOf?.(isNew)))
  })
  for (const [id, version] of [
    ['old', '2'],
    ['new', '1'],
  ]) {
    await call((runs) => runs.start(id))
    await world.advance(1_000)
    await deploy(version)
  }
  await world.advance(30_000)
  const results = []
  for (const id of ['old', 'new']) results.push(await call((runs) => end(runs.get(id))))
  return { results, effects }
}

/** Both releases handle all three kinds of work, and `isSender` tells which one sends it. */
async function rollBackWork(t, isSender) {
  const { world, deploy, call } = await start(
    thing((ctx, isNew) => {
      const state = ctx.state({ done: [] })
      const send = () => {
        if (!isSender(isNew)) return
        ctx.tell(ctx.entity(Thing, 'one'), 'note', 'message')
        ctx.alarm('note', { afterMs: 120_000 }, 'alarm')
        ctx.alarm('$work', { afterMs: 130_000 })
      }
      const note = (kind) => void state.done.push(kind)
      return { send, note, $work: job(async () => () => note('job')), read: query(() => state.done) }
    }),
  )
  for (const version of ['2', '1']) {
    await call((ask) => ask('send'))
    await deploy(version)
  }
  await world.advance(140_000)
  t.deepEqual(await call((ask) => ask('read')), ['message', 'alarm', 'job'])
}

/** By the first column of the table, without its links. */
const ROWS = {
  async "the body of an entity's handler, or of a step"(t) {
    const { deploy, call } = await start(
      thing((ctx, isNew) => {
        const state = ctx.state({ total: 0 })
        return { add: () => (state.total += isNew ? 10 : 1) }
      }),
    )
    await deploy('2')
    t.is(await call((ask) => ask('add')), 10)
    await deploy('1')
    t.is(await call((ask) => ask('add')), 11)
    const { results } = await rollBackRuns((ctx, isNew, effect) => ctx.step('ship', effect(isNew ? 'air' : 'sea')))
    t.deepEqual(results, ['sea', 'air'])
  },

  async 'a new message that is only asked'(t) {
    const Service = protocol('service')
    const { deploy, call } = await start((system, isNew) => {
      const handlers = () => ({ price: () => 1, ...(isNew && { quote: () => 2 }) })
      system.register(Service, system.spawn(actor(Service, handlers)))
      const front = system.spawn(balancer({ follow: Service, strategy: new RoundRobin() }))
      const ask = thing(handlers)(system)
      return (name) => Promise.all([ask(name), ...NAMES.map(() => front.ask(name))])
    })
    await deploy('2', ['a'])
    t.deepEqual(await call((ask) => ask('quote')), [2, 2, 2, 2])
    await deploy('1', ['a'])
    t.deepEqual(await call((ask) => ask('price')), [1, 1, 1, 1])
  },

  'a new durable message, job or alarm': (t) => rollBackWork(t, (isNew) => isNew),
  'a removed or renamed durable message, job or alarm': (t) => rollBackWork(t, (isNew) => !isNew),

  async 'a new or removed top-level field of a state'(t) {
    const { deploy, call } = await start(
      thing((ctx, isNew) => {
        const field = isNew ? 'added' : 'removed'
        const state = ctx.state({ [field]: 0 })
        return { count: () => ++state[field] }
      }),
    )
    const counts = []
    for (const version of ['2', '1', '2']) {
      counts.push(await call((ask) => ask('count')))
      await deploy(version)
    }
    t.deepEqual([...counts, await call((ask) => ask('count'))], [1, 1, 2, 2])
  },

  async 'a renamed field, or another shape of a state'(t) {
    const { deploy, call } = await start(
      thing((ctx, isNew) => {
        const migration = { version: 2, migrate: ({ sum }) => ({ total: sum }) }
        const state = isNew ? ctx.state({ total: 0 }, migration) : ctx.state({ sum: 0 })
        return { add: () => ++state[isNew ? 'total' : 'sum'] }
      }),
    )
    await call((ask) => ask('add'))
    await deploy('2')
    t.is(await call((ask) => ask('add')), 2)
    await deploy('1')
    await t.throwsAsync(call((ask) => ask('add')))
    await deploy('2')
    t.is(await call((ask) => ask('add')), 3)
  },

  async 'a new, changed or removed index'(t) {
    const { deploy, call } = await start(
      thing(
        (ctx) => {
          const state = ctx.state({ count: 0 })
          return { add: () => ++state.count }
        },
        (isNew) => ({ index: { [isNew ? 'new' : 'old']: (state) => state.count } }),
      ),
    )
    for (const [version, index] of [
      ['2', 'new'],
      ['1', 'old'],
    ]) {
      const count = await call((ask) => ask('add'))
      await deploy(version)
      t.is(await call(({ all }) => all.indexed().then(() => all.count({ where: { [index]: count } }))), 1)
    }
  },

  async 'a new or dropped type'(t) {
    const { deploy, call } = await start((system, isNew) => {
      const counter = entity(protocol(isNew ? 'new' : 'dropped'), (ctx) => {
        const state = ctx.state({ count: 0 })
        return { add: () => ++state.count }
      })
      const all = entities(system, counter)
      return () => all.get('one').ask('add', undefined, { timeoutMs: 100_000 })
    })
    const counts = []
    for (const version of ['2', '1', '2']) {
      counts.push(await call((add) => add()))
      await deploy(version)
    }
    t.deepEqual([...counts, await call((add) => add())], [1, 1, 2, 2])
  },

  async 'a new sleep, wait, or step without `undo` of a workflow'(t) {
    const { results, effects } = await rollBackRuns(async (ctx, isNew, effect) => {
      if (isNew) await ctx.step('check', effect('check'), { added: true })
      if (isNew) await ctx.waitFor('approved', { added: true })
      return ctx.step('ship', effect('ship'))
    })
    t.deepEqual(results, ['ship', 'ship'])
    t.deepEqual(effects, ['old ship', 'new check', 'new ship'])
  },

  async 'a new step or child with `undo`'(t) {
    const code = async (ctx, _, effect) => {
      if (ctx.version >= 2) await ctx.step('reserve', effect('reserve'), { undo: effect('release') })
    }
    const optionsOf = (isNew) => ({ version: 2, ...(!isNew && { startVersion: 1 }) })
    const cancel = (run) => run.cancel().then(() => t.throwsAsync(run.result()))
    const { effects } = await rollBackRuns(code, optionsOf, cancel)
    t.deepEqual(effects, ['new reserve', 'new release'])
  },

  async 'a renamed step or child'(t) {
    const { effects } = await rollBackRuns((ctx, isNew, effect) =>
      isNew ? ctx.step('pay', effect('charge'), { formerly: 'charge' }) : ctx.step('charge', effect('charge')),
    )
    t.deepEqual(effects, ['old charge', 'new charge'])
  },

  async 'a removed call, or a result with a new meaning'(t) {
    const code = (ctx, _, effect) =>
      ctx.version < 2 ? ctx.step('fax', effect('fax')) : ctx.step('mail', effect('mail'))
    const first = await rollBackRuns(code, (isNew) => (isNew ? { version: 2, startVersion: 1 } : {}))
    t.deepEqual(first.effects, ['old fax', 'new fax'])
    const second = await rollBackRuns(code, (isNew) => ({ version: 2, ...(!isNew && { startVersion: 1 }) }))
    t.deepEqual(second, { results: ['fax', 'mail'], effects: ['old fax', 'new mail'] })
  },

  async 'the shape of cached values'(t) {
    const kept = Object.fromEntries(NAMES.map((name) => [name, new MemoryStore()]))
    const { deploy, call } = await start((system, isNew, { name }) =>
      system.spawn(cache(kept[name], isNew ? { version: 2, load: () => ['Ann', 'Lee'] } : { load: () => 'Ann Lee' })),
    )
    const values = []
    for (const version of ['2', '1']) {
      values.push(await call((names) => names.ask('get', 'ann')))
      await deploy(version)
    }
    t.deepEqual([...values, await call((names) => names.ask('get', 'ann'))], ['Ann Lee', ['Ann', 'Lee'], 'Ann Lee'])
  },

  async 'the strategy of a balancer'(t) {
    const { deploy, call } = await start((system, isNew) => {
      system.register(Thing, system.spawn(actor(Thing, () => ({ ping: () => 'pong' }))))
      return system.spawn(balancer({ follow: Thing, strategy: isNew ? new LeastConnections() : new RoundRobin() }))
    })
    for (const version of ['2', '1'])
      for (const name of NAMES) {
        await deploy(version, [name])
        t.is(await call((front) => front.ask('ping')), 'pong')
      }
  },

  async 'a new message or operation of a replica group'(t) {
    const FEES = { charge: 5, chargeMore: 9 }
    const { deploy, call } = await start((system, isNew, { disk }) => {
      const machine = () => {
        const state = { total: 0 }
        const restore = (saved) => void Object.assign(state, saved)
        return { apply: (operation) => (state.total += FEES[operation]), snapshot: () => ({ ...state }), restore }
      }
      const fees = replicaGroup(system, 'fees', machine, { disk })
      return () => fees.ask('write', isNew ? 'chargeMore' : 'charge')
    })
    for (const version of ['2', '1']) {
      await call((charge) => charge())
      await deploy(version)
    }
    t.is(await call((charge) => charge()), 5 + 9 + 5)
  },

  async 'a rule or the state of a replica group'(t) {
    const { deploy, call } = await start((system, isNew, { disk }) => {
      const fees = replicated(Thing, (ctx) => {
        const state = ctx.state({ total: 0 }, isNew ? { version: 2, downgrade: (state) => state } : {})
        return { charge: () => (state.total += isNew && ctx.version === 2 ? 9 : 5) }
      })
      return replicaGroup(system, fees, { disk })
    })
    const totals = []
    for (const version of ['2', '1'])
      for (const name of NAMES) {
        await deploy(version, [name])
        totals.push(await call((fees) => fees.ask('charge')))
      }
    t.deepEqual(totals, [5, 10, 19, 24, 29, 34])
  },
}

for (const [change, check] of Object.entries(ROWS)) test.serial(`an update and its rollback: ${change}`, check)

test('each row of the table of changes has a test', (t) => {
  const page = readFileSync(new URL('../../docs/operate/update.md', import.meta.url), 'utf8')
  const section = page.split('\n## ').find((text) => text.startsWith('Change your program'))
  const changes = [...section.matchAll(/^\| (.+?) \|/gm)].map(([, cell]) => cell.replace(/\[(.+?)\]\(.+?\)/g, '$1'))
  t.deepEqual(changes.slice(2), Object.keys(ROWS))
})
