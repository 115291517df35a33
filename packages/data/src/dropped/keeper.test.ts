// [slow]
import { protocol } from '@troupe/core'
import { readinessOf, statusParts } from '@troupe/core/internal/operations'
import { Majority, PrimaryBackup } from '@troupe/strategies/replication'
import { World } from '@troupe/testkit'
import test from 'ava'
import { entities, entity, keyspace, store } from '../index.ts'

const PATIENT = { timeoutMs: 30_000 }
const LOST = /no running node serves the data of (keyspace|entity type) "coupon".*type-lost/
const counter = entity(protocol('coupon'), (ctx) => {
  const state = ctx.state({ n: 0 })
  return { add: (n) => (state.n += n) }
})

/** Programs of a node. Each also opens the keyspace `rows`, except for `bare`. */
const plain = () => null
const coupons = (options) => (system) => {
  const opened = entities(system, counter, options)
  return (n, options) => opened.get('x').ask('add', n, options)
}
const bare = Object.assign(() => null, { rows: null })
const worker = Object.assign(() => null, { rows: { holdsCopies: false } })
/** The store cannot run the replicas of this type. */
const OWN_PARTITION = { name: 'own', isOrdered: true, positionOf: () => '', starts: () => [''] }
const custom = (system, options = { replicate: new PrimaryBackup() }) => {
  const rows = keyspace(system, 'coupon', { shards: 1, ...options })
  return async (n, options) => {
    const sum = ((await rows.get('x', options))?.value ?? 0) + n
    await rows.put('x', sum, options)
    return sum
  }
}

class Site {
  world = new World({ seed: 1 })
  on = {}
  programs = {}

  static async start(programs) {
    const site = new Site()
    await site.boot(programs)
    await site.world.advance(15_000)
    return site
  }

  done(work) {
    return this.world.during(work, 120_000)
  }

  async boot(programs) {
    Object.assign(this.programs, programs)
    for (const name of Object.keys(programs).filter((name) => !this.world.has(name)))
      this.world.add(name, async (node) => {
        const system = await node.createSystem({
          seeds: node.others,
          membership: { minMembers: 2 },
          log: false,
        })
        const data = store(system, { disk: node.disk })
        const program = this.programs[name]
        if (program.rows !== null) keyspace(system, 'rows', { shards: 1, ...program.rows })
        this.on[name] = { system, data, disk: node.disk, add: program(system) }
      })
    await this.done(Promise.all(Object.keys(programs).map((name) => this.world.boot(name))))
  }

  /** Starts a node, and waits as a platform does. */
  async deploy(name, program) {
    await this.boot({ [name]: program })
    for (let s = 0; s < 120; s++) {
      await this.world.advance(1_000)
      if (await this.isReady(name)) return
    }
    throw new Error(`${name} is not ready`)
  }

  async restart(name, program) {
    await this.done(this.world.stop(name))
    await this.deploy(name, program)
  }

  async retire(name) {
    await this.done(this.world.stop(name))
    this.world.retire(name)
  }

  async isReady(name) {
    return (await this.done(readinessOf(this.on[name].system, {}))).every(({ isReady }) => isReady)
  }

  add(name, n, options = PATIENT) {
    return this.done(this.on[name].add(n, options))
  }

  status(name) {
    return this.done(this.on[name].data.status())
  }

  /** The names of the nodes with replicas of the coupons. */
  async holders(name) {
    const { nodes } = (await this.status(name)).keyspaces.coupon
    return nodes
      .flatMap(({ lastName, copies }) => (copies > 0 ? lastName : []))
      .sort()
      .join('')
  }

  async loss(name) {
    const part = [...this.on[name].system.extension(statusParts)].find(
      (part) => part.name === 'coupon' && part.kind === 'keyspace',
    )
    return (await this.done(part.read())).loss
  }

  deleteType(name) {
    return this.done(this.on[name].data.deleteType('coupon'))
  }
}

const all = (names, program) => Object.fromEntries([...names].map((name) => [name, program]))

for (const [isSurge, copies] of [
  [false, 3],
  [true, 3],
  [true, 1],
])
  test(`a type with ${copies} copies outlasts new machines that do not open it, ${isSurge ? 'new' : 'old'} one first (law 1)`, async (t) => {
    const site = await Site.start(all('abc', coupons({ copies })))
    let sum = await site.add('a', 1)
    for (const [old, next] of ['ad', 'be', 'cf']) {
      sum = await site.add(old, 1)
      if (isSurge) await site.deploy(next, plain)
      await site.retire(old)
      if (!isSurge) await site.deploy(next, plain)
    }
    await site.world.advance(100_000)
    t.like(await site.status('d'), { withoutMajority: 0, dropped: [{ name: 'coupon', risk: null }] })

    await site.deploy('g', coupons({ copies }))
    t.is(await site.add('g', 1), sum + 1)
  })

test('a type stays on its own nodes if they can hold it, and other nodes stand in while they cannot (law 1)', async (t) => {
  const site = await Site.start({ ...all('abcd', coupons()), ...all('efg', plain) })
  await site.add('a', 1)
  t.is(await site.holders('a'), 'abcd')
  t.like(await site.status('g'), { missing: 0, dropped: [{ name: 'coupon', risk: null }] })

  await site.restart('d', plain)
  await site.restart('c', coupons())
  await site.world.advance(15_000)
  t.is(await site.holders('a'), 'abc')

  await site.restart('c', plain)
  await site.restart('b', plain)
  await site.world.advance(15_000)
  t.is(await site.holders('a'), 'abc')
  t.is(await site.add('a', 1), 2)

  for (const name of 'fg') await site.restart(name, coupons())
  await site.world.advance(30_000)
  t.is(await site.holders('a'), 'afg')
  t.like(await site.status('e'), { missing: 0, moving: 0 })
})

test('a drained node and a node without copies list a type, and take none of its replicas (law 1)', async (t) => {
  const site = await Site.start({ ...all('abcd', plain), w: worker, z: bare })
  for (const name of 'cd') await site.done(site.on.a.data.drain(name))
  await site.world.advance(5_000)
  await site.restart('z', bare)

  await site.restart('a', coupons())
  await site.add('a', 1)
  await site.world.advance(15_000)

  t.is(await site.holders('a'), 'abz')
  for (const name of 'dw') t.deepEqual((await site.status(name)).dropped, [{ name: 'coupon', risk: null }])
  t.true((await site.status('a')).nodes.find(({ name }) => name === 'd').isDraining)
})

for (const isKilled of [false, true])
  test(`the type of a canary that is ${isKilled ? 'killed' : 'stopped'} keeps its data, and no old node turns unready (law 1)`, async (t) => {
    const site = await Site.start(all('abc', plain))
    for (const name of 'abc') t.true(await site.isReady(name))
    await site.boot({ k: coupons() })
    for (let step = 0; step < 150; step++) {
      await site.world.advance(100)
      for (const name of 'abc') if (!(await site.isReady(name))) return t.fail(`${name} is not ready`)
    }
    await site.add('k', 5)
    if (isKilled) site.world.crash('k')
    else await site.retire('k')
    await site.world.advance(30_000)

    await site.restart('c', coupons())
    t.is(await site.add('c', 1), 6)
  })

test('the only node that opens a type runs its entities again after a pause', async (t) => {
  const site = await Site.start({ a: coupons(), ...all('bc', plain) })
  await site.add('a', 1)
  for (const pauseMs of [1_000, 2_000, 3_000]) {
    await site.world.advance(30_000)
    site.world.pause('a')
    await site.world.advance(pauseMs)
    site.world.resume('a')
    await site.world.advance(30_000)
    await site.add('a', 1, { timeoutMs: 3_000 })
  }
  t.is(await site.add('a', 0), 4)
})

test('the program changes the number of replicas although other nodes keep the type', async (t) => {
  const site = await Site.start({ a: coupons(), ...all('bc', plain) })
  await site.add('a', 1)
  await site.restart('a', coupons({ copies: 1 }))
  await site.world.advance(20_000)
  t.is(await site.holders('a'), 'a')
  t.like(await site.status('b'), { missing: 0, moving: 0 })
})

for (const [kind, program] of [
  ['entities', coupons({ copies: 1 })],
  [
    'a keyspace that the store cannot run',
    (system) => custom(system, { partition: OWN_PARTITION, replicate: new Majority({ copies: 1 }) }),
  ],
])
  test(`${kind} whose data is gone: requests fail until deleteType, which needs no stop (law 2)`, async (t) => {
    const site = await Site.start(all('abc', plain))
    await site.deploy('k', program)
    await site.add('k', 5)
    await site.world.advance(5_000)
    await t.throwsAsync(site.deleteType('a'), { message: /is open on k/ })
    site.world.crash('k')
    await site.world.advance(30_000)
    t.not((await site.status('a')).dropped[0].risk, null)

    for (const name of 'abc') await site.restart(name, program)
    await site.world.advance(20_000)
    await t.throwsAsync(site.add('a', 1, { timeoutMs: 3_000 }), { message: LOST })
    t.truthy(await site.loss('a'))

    await site.deleteType('b')
    t.is(await site.add('a', 1), 1)
    t.is(await site.loss('a'), null)

    await site.deploy('k', program)
    t.is(await site.add('k', 1), 2)
  })

test('entities whose replicas are lost under a running node start again after deleteType (law 2)', async (t) => {
  const site = await Site.start({
    ...all('abcd', plain),
    k: coupons({ copies: 1 }),
    w: coupons({ runsEntities: false }),
  })
  for (let i = 0; i < 3; i++) await site.restart('k', coupons({ copies: 1 }))
  await site.add('w', 5)
  await site.world.advance(30_000)
  site.world.crash('k')
  site.world.wipe('k')
  await site.deploy('k', coupons({ copies: 1 }))
  await site.world.advance(20_000)
  t.is(await site.loss('w'), 'it was on k')
  for (const name of 'kw') await t.throwsAsync(site.add(name, 1, { timeoutMs: 3_000 }), { message: LOST })

  await site.deleteType('a')
  t.is(await site.add('w', 1), 1)
})

test('the list of types survives a stop of all nodes, and reaches new machines (law 2)', async (t) => {
  const site = await Site.start(all('abc', custom))
  await site.add('a', 1)
  for (const [old, next] of ['ad', 'be', 'cf']) {
    await site.deploy(next, plain)
    await site.retire(old)
  }
  await site.done(Promise.all([...'def'].map((name) => site.world.stop(name))))
  await site.boot(all('def', custom))
  await site.world.advance(30_000)

  await t.throwsAsync(site.add('d', 1, { timeoutMs: 3_000 }), { message: LOST })
  t.truthy(await site.loss('d'))
})

test('a node that was offline during deleteType erases its files when it returns, and brings no data back', async (t) => {
  for (const program of [plain, coupons()]) {
    const site = await Site.start(all('abc', coupons()))
    await site.add('a', 7)
    for (const name of 'abc') await site.restart(name, plain)
    await site.done(site.world.stop('c'))
    await site.world.advance(3_000)
    t.deepEqual(await site.deleteType('a'), { missed: ['c'] })
    await site.restart('a', coupons())
    t.is(await site.add('a', 1), 1)

    await site.deploy('c', program)
    await site.world.advance(15_000)

    t.is(await site.holders('a'), 'abc')
    t.like(await site.status('c'), { missing: 0 })
    t.is(await site.add(program === plain ? 'a' : 'c', 1), 2)
  }
})

/** The only holder `k` is offline while its type is deleted, and then created again with the sum 100. */
async function siteWithOutdatedHolder(program) {
  const site = await Site.start({ ...all('abc', plain), k: program })
  await site.add('k', 5)
  await site.world.advance(30_000)
  site.world.crash('k')
  await site.world.advance(60_000)
  await site.restart('a', program)
  await site.world.advance(20_000)
  await site.deleteType('a')
  await site.add('a', 100)
  return site
}

test('the only holder of a deleted type joins its successor, also if the new map arrives before its folder is read', async (t) => {
  const program = coupons({ copies: 1 })
  const site = await siteWithOutdatedHolder(program)
  site.world.network.setModel({ minLatencyMs: 0, meanLatencyMs: 0 })

  await site.deploy('k', program)

  t.is(await site.add('k', 1), 101)
  t.like(await site.status('k'), { missing: 0 })
})

test('the only holder of a deleted type does not displace its successor by starting first', async (t) => {
  const program = coupons({ copies: 1 })
  const site = await siteWithOutdatedHolder(program)
  await site.done(Promise.all([...'abc'].map((name) => site.world.stop(name))))

  await site.boot({ k: program })
  await site.world.advance(20_000)
  await site.boot({ ...all('bc', plain), a: program })
  await site.world.advance(30_000)

  for (const name of 'ka') t.is(await site.add(name, 0), 100)
})

test('a name can be deleted and used again several times, and leaves no files', async (t) => {
  const site = await Site.start(all('abc', plain))
  for (let round = 0; round < 2; round++) {
    await site.restart('a', coupons())
    t.is(await site.add('a', 1), 1)
    await site.restart('a', plain)
    await site.deleteType('b')
  }
  await site.world.advance(40_000)

  for (const name of 'abc') {
    t.is((await site.status(name)).dropped, undefined)
    t.notRegex((await site.done(site.on[name].disk.list())).join(), /coupon/)
  }
})

test('two canaries that start together create one type (law 1)', async (t) => {
  const site = await Site.start(all('abc', plain))
  await site.boot(all('km', coupons()))
  const sums = await site.done(Promise.all([...'km'].map((name) => site.on[name].add(1, PATIENT))))
  t.deepEqual(sums.sort(), [1, 2])
})

test('a new cluster creates a type that only one of its nodes opens, and the others hold its replicas (law 1)', async (t) => {
  for (const opener of 'abc') {
    const site = await Site.start({ ...all('abc', plain), [opener]: coupons() })
    t.is(await site.add(opener, 1, { timeoutMs: 3_000 }), 1)
    await site.world.advance(5_000)
    t.is(await site.holders(opener), 'abc')
  }
})

test('a canary that stops right after its first write hands its new type over (law 1)', async (t) => {
  const site = await Site.start(all('abc', plain))
  await site.boot({ k: coupons() })
  await site.add('k', 5)
  await site.retire('k')

  await site.restart('a', coupons())
  t.is(await site.add('a', 1), 6)
})
