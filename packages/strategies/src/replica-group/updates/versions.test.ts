// [slow]
import { protocol, SeededRandom } from '@troupe/core'
import { times } from '@troupe/test-tools/slow-suite'
import test from 'ava'
import { Majority, query, replicaGroup, replicated, Synchronous } from '../../replication/index.ts'
import { GroupSite } from '../../testing/group-site.ts'

// Release 1 charges 5, and stores euros. Release 2 charges 9, and stores cents under another name.
const toCents = ({ euros }) => ({ cents: new Map([...euros].map(([id, amount]) => [id, 100 * amount])) })
const toEuros = ({ cents }) => ({ euros: new Map([...cents].map(([id, amount]) => [id, amount / 100])) })

function charge(state, id, version) {
  if (version === 1) return state.euros.set(id, 5).get(id)
  return state.cents.set(id, 900).get(id) / 100
}

const report = (state, version) => ({ version, euros: (version === 1 ? state : toEuros(state)).euros })
const initialOf = (release) => (release === 1 ? { euros: new Map() } : { cents: new Map() })

/** Each joins the group with the code of a release. */
const KINDS = {
  'an actor': (system, release, versions, options) => {
    const fees = replicated(protocol('fees'), (ctx) => {
      const state = ctx.state(initialOf(release), versions)
      const version = Math.min(release, ctx.version)
      return { write: (id) => charge(state, id, version), query: query(() => report(state, version)) }
    })
    return replicaGroup(system, fees, options)
  },
  'a state machine': (system, release, versions, options) => {
    const fees = (state = initialOf(release)) => ({
      apply: (id, version = 1) => charge(state, id, version),
      query: (_, version = 1) => report(state, version),
      snapshot: () => state,
      restore: (saved) => {
        state = saved
      },
    })
    return replicaGroup(system, 'fees', fees, { ...versions, ...options })
  },
}

/** @param second the versioning options of release 2 */
function feeSite(kind, { names = 'abc', second = {}, hasDisks = true, seed, ...options } = {}) {
  const join = ({ system, version, disk }) => {
    const versions = version === '1' ? {} : { version: 2, migrate: toCents, ...second }
    return KINDS[kind](system, Number(version), versions, { ...options, ...(hasDisks && { disk }) })
  }
  return new GroupSite(names, join, seed).start()
}

const eurosOf = (...amounts) => new Map(amounts.entries())

// Without a version

for (const hasDisks of [true, false])
  test(`a graceful update and its rollback ${hasDisks ? 'on disks' : 'in memory'} replay no write with other code (R11)`, async (t) => {
    const join = ({ system, version, disk }) => {
      const fees = replicated(protocol('fees'), (ctx) => {
        const { amounts } = ctx.state({ amounts: [] })
        return { charge: () => amounts.push(Number(version)), all: query(() => amounts) }
      })
      return replicaGroup(system, fees, hasDisks ? { disk } : {})
    }
    const site = await new GroupSite('abc', join).start()
    for (const version of ['2', '1']) {
      await site.ask('a', 'charge')
      await site.deploy(version)
    }

    t.deepEqual(await site.ask('a', 'all'), [1, 2])
    t.deepEqual(site.logs, [])
  })

test('a stop of all nodes just after a write replays it on none of them (R11)', async (t) => {
  const join = ({ system, version, disk }) => {
    const last = replicated(protocol('last'), (ctx) => {
      const state = ctx.state({ version: null })
      return { set: () => Object.assign(state, { version }), get: query(() => state.version) }
    })
    return replicaGroup(system, last, { disk })
  }
  const site = await new GroupSite('abc', join).start()
  const [, ...backups] = await site.roles()
  await site.ask('a', 'set')
  await site.world.during(Promise.all([...'abc'].map((name) => site.world.stop(name))))
  await site.world.during(Promise.all(backups.map((name) => site.world.boot(name, '2'))))

  t.is(await site.ask(backups[0], 'get'), '1')
})

// With a version

for (const kind of Object.keys(KINDS)) {
  test(`the version of ${kind} rises only when all nodes have the code, also after crashes (R10)`, async (t) => {
    const site = await feeSite(kind, { names: 'abcd' })
    for (const [id, name] of [...'abcd'].entries()) {
      t.is(await site.ask(name, 'write', id), 5)
      site.world.crash(name)
      await site.world.during(site.world.boot(name, '2'))
      await site.world.advance(3_000)
    }

    t.is(await site.ask('a', 'write', 4), 9)
    t.deepEqual(await site.ask('b', 'query'), { version: 2, euros: eurosOf(5, 5, 5, 5, 9) })
  })

  test(`older code of ${kind} is refused, and changes nothing (R10)`, async (t) => {
    const site = await feeSite(kind)
    await site.ask('a', 'write', 0)
    await site.deploy('2')
    await site.ask('a', 'write', 1)

    for (const name of 'abc') {
      await site.deploy('1', name)
      const message = /has version 2, but this node's code has version 1; start it with version 2/
      await t.throwsAsync(site.ask(name, 'write', 2), { message })
      t.regex((await site.status(name)).whyNotReady, message)
    }
    await site.deploy('2')
    t.deepEqual(await site.ask('a', 'query'), { version: 2, euros: eurosOf(5, 9) })
  })

  test(`${kind} with downgrade returns to the version of older code (R10)`, async (t) => {
    const site = await feeSite(kind, { second: { downgrade: toEuros } })
    for (const [id, version] of ['2', '1', '2'].entries()) {
      await site.deploy(version)
      await site.ask('a', 'write', id)
    }

    t.deepEqual(await site.ask('a', 'query'), { version: 2, euros: eurosOf(9, 5, 9) })
  })

  test(`${kind} whose migrate fails keeps its version and its state, and says so once`, async (t) => {
    const migrate = ({ euros }) => euros.clear() ?? JSON.parse('{')
    const site = await feeSite(kind, { second: { migrate } })
    await site.ask('a', 'write', 0)
    await site.deploy('2')
    await site.world.advance(5_000)

    t.deepEqual(await site.ask('a', 'query'), { version: 1, euros: eurosOf(5) })
    t.is(site.logs.filter((line) => /stays at version 1, because migrate has failed: .*JSON/.test(line)).length, 1)
  })

  test(`a new group of ${kind} has the version of its code`, async (t) => {
    const join = ({ system }) => KINDS[kind](system, 2, { version: 2, migrate: () => t.fail() })
    const site = await new GroupSite('abc', join).start()

    t.is(await site.ask('a', 'write', 0), 9)
  })

  test(`updates and rollbacks of ${kind} change no acknowledged write, under traffic and faults (R11)`, async (t) => {
    for (let seed = 1; seed <= times(4, 60); seed++) await updateAtRandom(t, kind, seed)
  })
}

test('a version in the wrong place, and a migration of rows, are rejected with a way out', async (t) => {
  const { system } = (await feeSite('an actor', { names: 'a' })).world.nodes.get('a')
  const empty = replicated(protocol('empty'), () => ({}))
  const large = () => ({ apply() {}, snapshot() {}, restore() {}, rows: () => [], async restoreRows() {} })

  t.throws(() => replicaGroup(system, empty, { version: 2 }), { message: /passed to ctx.state/ })
  t.throws(() => replicaGroup(system, 'x', large, { version: 2, migrate: toCents }), { message: /with rows/ })
  t.throws(() => KINDS['an actor'](system, 1, { version: 0 }), { message: /"version"/ })
})

/** Restarts nodes with either release, in any order, while all of them write. Then each replica in turn must have all answers. */
async function updateAtRandom(t, kind, seed) {
  const random = new SeededRandom(seed)
  const names = seed % 3 === 0 ? 'abcd' : 'abc'
  const second = seed % 4 === 0 ? {} : { downgrade: toEuros }
  const site = await feeSite(kind, {
    names,
    second,
    seed,
    strategy: seed % 5 === 0 ? new Synchronous() : new Majority(),
  })
  const { world } = site
  const answers = new Map()
  let nextId = 0
  const write = async (ms) => {
    for (const untilMs = world.nowMs + ms; world.nowMs < untilMs; await world.advance(random.below(100))) {
      const id = nextId++
      const name = names[random.below(names.length)]
      if (world.nodes.has(name)) site.refs[name].ask('write', id).then((amount) => answers.set(id, amount), Boolean)
    }
  }
  for (let round = 0; round < 14; round++) {
    const name = names[round % names.length]
    if (random.below(4) === 0) site.isolate(names[random.below(names.length)])
    if (random.below(2) === 0) world.crash(name)
    else await world.during(world.stop(name), 120_000)
    await write(random.below(500))
    await world.during(world.boot(name, random.below(4) === 0 ? '1' : '2'))
    await write(random.below(1_500))
    world.network.heal()
    await write(random.below(1_500))
  }
  await site.deploy('2')
  await world.advance(10_000)

  for (let failover = 0; failover < 3; failover++) {
    const [primary, other] = await site.roles()
    const { version, euros } = await site.ask(other, 'query')
    const changed = [...answers].filter(([id, amount]) => euros.get(id) !== amount)
    t.deepEqual({ version, changed }, { version: 2, changed: [] }, `seed ${seed}`)
    await site.deploy('2', primary)
  }
  t.notRegex(site.logs.join('\n'), /differ|other results|lost its quorum/, `seed ${seed}`)
}

test('the version does not begin to rise while the group has too few backups, so a rollback remains possible (R10)', async (t) => {
  const strategy = { name: 'two-backups', guarantee: new Synchronous().guarantee, acknowledgements: () => 2 }
  const site = await feeSite('an actor', { strategy, hasDisks: false, second: { downgrade: toEuros } })
  await site.ask('a', 'write', 0)
  await site.world.during(site.world.stop('c'))
  await site.deploy('2', 'ab')

  await site.deploy('1', 'ab')
  await site.world.during(site.world.boot('c', '1'))
  await site.world.advance(5_000)

  t.is(await site.ask('c', 'write', 1), 5)
  t.deepEqual(await site.ask('c', 'query'), { version: 1, euros: eurosOf(5, 5) })
})

for (const kind of Object.keys(KINDS))
  for (const end of ['stop', 'crash'])
    test(`a fix of the migrate of ${kind} changes no acknowledged write, if each node gets it after a ${end} (R11)`, async (t) => {
      const migrations = { 2: () => JSON.parse('{'), fixed: toCents }
      const join = ({ system, version, disk }) =>
        version === '1'
          ? KINDS[kind](system, 1, {}, { disk })
          : KINDS[kind](system, 2, { version: 2, migrate: migrations[version] }, { disk })
      const site = await new GroupSite('abc', join).start()
      const answers = []
      const write = async () => answers.push(await site.ask('a', 'write', answers.length))
      await site.deploy('2')
      await write()

      const [primary, first, last] = await site.roles()
      for (const name of [first, primary, last]) {
        await site.world.during(Promise.resolve(site.world[end](name)))
        await site.world.during(site.world.boot(name, 'fixed'))
        await site.world.advance(3_000)
        await write()
      }

      for (const name of 'abc') {
        await site.deploy('fixed', name)
        t.deepEqual(await site.ask(name, 'query'), { version: 2, euros: eurosOf(...answers) })
      }
      t.notRegex(site.logs.join('\n'), /different results|other results/)
    })
