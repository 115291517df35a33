// [slow]
import { protocol } from '@troupe/core'
import { slowTest } from '@troupe/test-tools/slow-suite'
import { World } from '@troupe/testkit'
import test from 'ava'
import { checkBackup, entities, entity, exportBackup, keyspace, memoryEngine, store } from '../index.ts'

const ASK = { timeoutMs: 60_000 }
const KEYS = Array.from({ length: 8 }, (_, i) => `${i}`)

const Account = protocol('account')
const account = entity(Account, (ctx) => {
  const log = ctx.events({ cents: 100, rung: 0 }, (state, { cents = 0, rung = 0 }) => {
    state.cents += cents
    state.rung += rung
  })
  return {
    transfer: (to) => {
      log.add({ cents: -1 })
      ctx.tell(ctx.entity(Account, to), 'deposit', 1)
      return log.state.cents
    },
    deposit: (cents) => log.add({ cents }),
    events: async () => (await log.read()).map(({ event }) => event),
    wake: (afterMs) => void ctx.alarm('ring', { afterMs }),
    ring: () => void ctx.tell(ctx.entity(Account, 'witness'), 'rang'),
    rang: () => log.add({ rung: 1 }),
    get: () => ({ ...log.state, fence: ctx.fence }),
  }
})

/** Two nodes with accounts and a keyspace, on virtual time. */
async function cluster(kind: 'engine' | 'embedded store', shards, seed = 1) {
  const world = new World({ seed, turnLimitMs: 60_000 })
  const nodes = {}
  for (const name of 'ab')
    world.add(name, async (node) => {
      const engine = kind === 'engine' ? node.outside(memoryEngine) : null
      const gossip = { seeds: node.others, membership: { minMembers: 2, foundAfterMs: 100 } }
      const system = await node.createSystem({ ...(engine ? { membership: engine.membership } : gossip), log: false })
      const data = store(system, engine ? { engine } : { disk: node.disk })
      const [accounts, rows] = [entities(system, account, { shards }), keyspace(system, 'rows', { shards })]
      nodes[name] = { system, engine, data, accounts, rows }
    })
  await world.start()
  await world.advance(2_000)
  const during = (work) => world.during(work, 300_000)
  return {
    ...{ world, nodes, during },
    ask: (key, message, payload, options) =>
      during(nodes.b.accounts.get(key).ask(message, payload, { ...ASK, ...options })),
    backup: (options) => during(all(nodes.a.data.backup(options))),
    restore: (read, node = 'a') => during(nodes[node].data.restore(read, { timeoutMs: 3_000 })),
  }
}

async function all(items) {
  const list = []
  for await (const item of items) list.push(item)
  return list
}

const exported = async (chunks) => (await all(exportBackup(chunks))).map((line) => JSON.parse(line))

for (const [from, to] of [
  ['embedded store', 'engine'],
  ['engine', 'embedded store'],
  ['engine', 'engine'],
])
  slowTest(`a backup of the ${from} under load restores everything into other shards of the ${to}`, async (t) => {
    const old = await cluster(from, 3)
    const { accounts, rows } = old.nodes.b
    await old.during(rows.put('kept', 1))
    await old.during(rows.put('brief', 2, { ttlMs: 20_000 }))
    const listed = await old.during(all(rows.list()))
    const once = await old.ask('x', 'transfer', 'x', { id: 'once' })
    await old.ask('sleeper', 'wake', 10_000)
    let isOver = false
    const tellers = KEYS.map(async (key, i) => {
      for (let n = 1; !isOver; n++) await accounts.get(key).ask('transfer', `${(i + n) % KEYS.length}`, ASK)
    })
    await old.world.advance(50)
    const chunks = await old.backup()
    isOver = true
    await old.during(Promise.all(tellers))
    const saved = (await exported(chunks)).filter(({ entity, key }) => entity && KEYS.includes(key))
    t.true(saved.reduce((sum, { state }) => sum + state.cents, 0) < 800, 'no deposit is under way')

    const { world, nodes, during, ask, restore } = await cluster(to, 5, 2)
    const seen = []
    nodes.b.rows.watch({ onLost() {} }, ({ key }) => seen.push(key))
    await world.advance(100)
    t.deepEqual(await restore(() => chunks), await checkBackup(chunks))
    t.deepEqual(await during(all(nodes.b.rows.list())), listed)
    await world.advance(3_000)
    if (to === 'engine') t.deepEqual(seen.toSorted(), ['brief', 'kept'])
    await world.advance(20_000)
    const states = []
    for (const key of KEYS) states.push(await ask(key, 'get'))
    t.is(
      states.reduce((sum, { cents }) => sum + cents, 0),
      800,
    )
    t.true(states[0].fence > (await old.ask('0', 'get')).fence)
    t.is((await ask('witness', 'get')).rung, 1)
    t.is(await ask('x', 'transfer', 'x', { id: 'once' }), once)
    t.deepEqual(await ask('x', 'events'), [{ cents: -1 }, { cents: 1 }])
    t.is(await during(nodes.a.rows.get('brief')), undefined)
    const { revision } = listed[1]
    t.true((await during(nodes.a.rows.put('kept', 3, { revision }))) > revision)
    t.true((await during(nodes.b.data.status())).isReady)
  })

let sampled = null
/** A backup of 30 rows that takes three steps to load. */
const sample = () =>
  (sampled ??= cluster('engine', 2).then(async ({ nodes, during, backup, ask }) => {
    await during(Promise.all(Array.from({ length: 30 }, (_, i) => nodes.a.rows.put(`${i}`, new Uint8Array(100_000)))))
    await ask('x', 'deposit', 5)
    return backup()
  }))

/** Opens a backup, and calls `interrupt` near the end of its second reading. */
function interrupted(chunks, interrupt) {
  let readings = 0
  return async function* () {
    yield* chunks.slice(0, -2)
    if (++readings === 2) await interrupt()
    yield* chunks.slice(-2)
  }
}

test('a cut or damaged backup changes nothing in an engine, and an engine with rows refuses a restore', async (t) => {
  const chunks = await sample()
  const { nodes, during, restore, ask, backup } = await cluster('engine', 2)
  for (const bad of [chunks.slice(0, -1), chunks.with(5, chunks[5].with(99, 1))])
    t.like(await t.throwsAsync(restore(() => bad)), { reason: 'corrupt' })
  await during(nodes.b.rows.put('own', 1))
  t.like(await t.throwsAsync(restore(() => chunks)), { reason: 'has-data' })
  t.is((await ask('x', 'get')).cents, 100)
  const partial = await backup({ omit: ['account'] })
  t.deepEqual((await checkBackup(partial)).keyspaces, [{ name: 'rows', rows: 1 }])
  t.false(Buffer.concat(partial).includes('cents'))
  const fresh = await cluster('engine', 1)
  await fresh.restore(() => partial)
  t.is((await fresh.during(fresh.nodes.a.rows.get('own'))).value, 1)
})

slowTest('an engine serves nothing of a restore whose node has died, until another restore is complete', async (t) => {
  const chunks = await sample()
  const { world, nodes, during, restore, ask } = await cluster('engine', 3)
  await ask('x', 'get')
  let isHalfway = false
  const halt = () => new Promise(() => (isHalfway = true))
  void nodes.a.data.restore(interrupted(chunks, halt))
  await world.until('the restore has not started', () => isHalfway)
  world.crash('a')
  const { rows, data } = nodes.b
  const message = /is being restored into the engine in memory; if the restore was interrupted, run it again/
  await t.throwsAsync(during(rows.get('0')), { message })
  await t.throwsAsync(during(rows.put('0', 1, { revision: 1 })), { message })
  await t.throwsAsync(during(all(rows.list())), { message })
  await t.throwsAsync(ask('x', 'get', undefined, { timeoutMs: 2_000 }), { message })
  await t.throwsAsync(during(all(data.backup())), { message: /is being restored/ })
  t.false((await during(data.status())).isReady)

  // The second backup is another one, so no row of the first may stay.
  const other = await cluster('engine', 1)
  await other.ask('y', 'deposit', 7)
  const second = await other.backup({ omit: ['rows'] })
  const waiting = nodes.b.accounts.get('y').ask('get', undefined, ASK)
  await restore(() => second, 'b')
  t.like([await during(waiting), await ask('x', 'get')], [{ cents: 107 }, { cents: 100 }])
  t.deepEqual(await during(all(rows.list())), [])
})

for (const fault of ['outage', 'lost-answers', 'delay', 'rewind'])
  slowTest(`a restore into an engine is whole or says that it is not, after the fault "${fault}"`, async (t) => {
    const chunks = await sample()
    const { world, nodes, during, restore } = await cluster('engine', 3)
    const { engine, rows } = nodes.a
    let readings = 0
    let rewind = null
    async function* read() {
      readings++
      for (const [i, chunk] of chunks.entries()) {
        if (readings === 2 && i === 1 && fault === 'rewind') rewind = engine.snapshot()
        if (readings === 2 && i === chunks.length - 2) rewind?.()
        if (readings === 2 && i % 8 === 2 && rewind === null) world.at(world.nowMs + 300, engine.inject(fault))
        yield chunk
      }
    }
    if (fault === 'rewind') await t.throwsAsync(restore(read), { message: /is incomplete.*has lost writes/ })
    await restore(read)
    await world.advance(2_000)
    t.is((await during(all(rows.list()))).length, 30)
  })
