import { protocol } from '@troupe/core'
import { PrimaryBackup } from '@troupe/strategies/replication'
import { slowTest } from '@troupe/test-tools/slow-suite'
import { World } from '@troupe/testkit'
import test from 'ava'
import { MAX_STAGED_BYTES, StagedPayloads } from '../entities/region/staged-payloads.ts'
import { ByRange, entities, entity, keyspace, MultiWriter, memoryEngine, store, Voting } from '../index.ts'

const MIB = 1024 * 1024
/** The largest byte string: its length takes 5 bytes. */
const LARGEST = 15 * MIB - 5
const ASK = { timeoutMs: 60_000 }

const bytesOf = (length, mark = 1) => new Uint8Array(length).fill(mark, -1)
const markOf = (bytes) => bytes && [bytes.length, bytes.at(-1)]

const cell = entity(protocol('cell'), (ctx) => {
  const state = ctx.state({ photo: null, turns: 0 })
  const rows = ctx.rows('rows')
  return {
    put: ([key, value]) => rows.put(key, value),
    get: (key) => rows.get(key),
    list: async () => (await rows.list()).map(({ value }) => markOf(value)),
    keep: (photo) => void Object.assign(state, { photo }),
    pass: (key) => ctx.tell(ctx.entity(protocol('cell'), key), 'keep', state.photo),
    count: () => [++state.turns, markOf(state.photo)],
  }
})

/** Nodes on links of 1 Gbit/s, with the keyspace `rows` and the entities `cells`. */
async function start({ names = 'abc', hasEngine = false, rows = {}, seed = 1 } = {}) {
  const world = new World({ seed, mode: 'fifo', turnLimitMs: 60_000, network: { bytesPerSecond: 125e6 } })
  const nodes = {}
  const log = []
  const elections = []
  const run = async (node) => {
    const system = await node.createSystem({
      seeds: node.others,
      messages: 'by-reference',
      membership: { minMembers: Math.min(2, names.length), foundAfterMs: 100 },
      log: (level, _, line) => {
        if (['warn', 'error'].includes(level)) log.push(line)
        if (/ in term \d+, leader/.test(line)) elections.push(line)
      },
    })
    const data = store(system, hasEngine ? { engine: node.outside(memoryEngine) } : { disk: node.disk })
    const cells = entities(system, cell, { shards: 1 })
    nodes[node.name] = { system, data, cells, rows: keyspace(system, 'rows', { shards: 1, ...rows }) }
  }
  for (const name of names) world.add(name, run)
  await world.start()
  await world.advance(4_000)
  const during = (work) => world.during(work, 300_000)
  const ask = (node, key, message, payload) => during(nodes[node].cells.get(key).ask(message, payload, ASK))
  const get = async (node, key) => markOf((await during(nodes[node].rows.get(key, ASK)))?.value)
  return { world, nodes, log, elections, during, ask, get, run }
}

async function all(items) {
  const list = []
  for await (const item of items) list.push(item)
  return list
}

slowTest('a value of 15 MiB is written while other keys are served, and its own key stays in order', async (t) => {
  const { world, nodes, log, elections, during, get } = await start()
  const { rows } = nodes.b
  const seen = []
  const watch = nodes.c.rows.watch(
    { prefix: 'large', onLost: () => t.fail() },
    ({ value }) => void seen.push(markOf(value)),
  )
  t.teardown(watch)
  await world.advance(100)
  elections.length = 0
  const order = []
  const put = (key, value) => rows.put(key, value, ASK).then(() => order.push(markOf(value)[1]))
  const writes = [put('large', bytesOf(1, 1)), put('large', bytesOf(LARGEST, 2)), put('large', bytesOf(1, 3))]
  await world.advance(30)
  const sinceMs = world.nowMs
  await during(put('other', bytesOf(1, 4)))
  t.true(world.nowMs - sinceMs < 50, `${world.nowMs - sinceMs} ms`)
  await during(Promise.all(writes))
  await world.advance(1_000)
  t.deepEqual(order, [1, 4, 2, 3])
  t.deepEqual(seen, [
    [1, 1],
    [LARGEST, 2],
    [1, 3],
  ])
  t.deepEqual([await get('a', 'large'), log, elections], [[1, 3], [], []])
})

slowTest('large values survive a split, a replaced node and a restart of all nodes [release]', async (t) => {
  const { world, nodes, during, get, run } = await start({ rows: { partition: new ByRange(), maxShardBytes: 4 * MIB } })
  const sizes = { a: 900_000, b: 900_000, c: 1, d: 4.5 * MIB }
  for (const [key, size] of Object.entries(sizes)) await during(nodes.a.rows.put(key, bytesOf(size), ASK))
  await world.advance(5_000)
  world.add('d', run)
  await during(world.boot('d'))
  await world.advance(3_000)
  const { nodes: hosts } = await during(nodes.a.rows.status())
  await during(nodes.a.rows.drain(hosts.find(({ name }) => name === 'a').id))
  await world.advance(5_000)
  t.like(await during(nodes.a.rows.status()), { moving: 0, missing: 0 })
  for (const name of 'abcd') world.crash(name)
  await during(Promise.all([...'cd'].map((name) => world.boot(name))))
  await during(world.boot('a'))
  for (const [key, size] of Object.entries(sizes)) t.deepEqual(await get('d', key), [size, 1])
  // The map remembers that the offline node is updated.
  await during(nodes.d.rows.put('e', bytesOf(2.1 * MIB), ASK))
})

const STRATEGIES = {
  primaryBackup: new PrimaryBackup(),
  voting: new Voting({ validate: () => true }),
  multiWriter: new MultiWriter(),
}
for (const [name, replicate] of Object.entries(STRATEGIES))
  slowTest(`${name} replicates a value above the size of a Raft operation`, async (t) => {
    const { world, nodes, during, get } = await start({ rows: { replicate } })
    await during(nodes.a.rows.put('k', bytesOf(4.5 * MIB), ASK))
    await world.advance(1_000)
    t.deepEqual(await get('c', 'k'), [4.5 * MIB, 1])
  })

for (const hasEngine of [false, true])
  slowTest(
    `the largest rows and keys go through a backup ${hasEngine ? 'from' : 'into'} an engine [release]`,
    async (t) => {
      const source = await start({ names: 'a', hasEngine })
      const long = 'k'.repeat(1_024)
      await source.during(
        source.nodes.a.rows.batch([
          { key: 'a', value: bytesOf(100_000) },
          { key: long, value: bytesOf(LARGEST) },
        ]),
      )
      await source.ask('a', 'x', 'put', [long, bytesOf(LARGEST)])
      const chunks = await source.during(all(source.nodes.a.data.backup()))
      const { nodes, during, ask } = await start({ names: 'a', hasEngine: !hasEngine, seed: 2 })
      await during(nodes.a.data.restore(() => chunks))
      const listed = await during(all(nodes.a.rows.list(ASK)))
      t.deepEqual(
        listed.map(({ key, value }) => [key, value.length]),
        [
          ['a', 100_000],
          [long, LARGEST],
        ],
      )
      t.deepEqual(
        [markOf(await ask('a', 'x', 'get', long)), await ask('a', 'x', 'list')],
        [[LARGEST, 1], [[LARGEST, 1]]],
      )
    },
  )

slowTest('concurrent turns with a large state share a write, and a message carries that state [release]', async (t) => {
  const { world, nodes, log, during, ask } = await start()
  await ask('c', 'x', 'keep', bytesOf(4.5 * MIB))
  const sinceMs = world.nowMs
  const counts = await during(Promise.all(Array.from({ length: 20 }, () => nodes.b.cells.get('x').ask('count'))))
  t.deepEqual(counts.at(-1), [20, [4.5 * MIB, 1]])
  t.true(world.nowMs - sinceMs < 300, `${world.nowMs - sinceMs} ms`)
  await ask('c', 'x', 'pass', 'y')
  await world.advance(1_000)
  t.deepEqual([await ask('c', 'y', 'count'), log], [[1, [4.5 * MIB, 1]], []])
})

slowTest('large requests that overflow the send queue reach their entities once, and in order', async (t) => {
  const { world, nodes, log, during } = await start({ names: 'ab', hasEngine: true })
  world.network.setModel({ bytesPerSecond: 25e6 })
  const sinceMs = world.nowMs
  const asks = Object.values(nodes).map(({ cells }) =>
    Promise.all([1, 2, 3, 4, 5].map(() => cells.get('x').ask('count', bytesOf(4.5 * MIB)))),
  )
  const turns = (await during(Promise.all(asks))).map((counts) => counts.map(([turn]) => turn))
  t.deepEqual([turns.toSorted().flat(), log], [[1, 2, 3, 4, 5, 6, 7, 8, 9, 10], []])
  t.true(world.nowMs - sinceMs < 1_300, `${world.nowMs - sinceMs} ms`)
})

test('a node drops the oldest slices of abandoned requests, and keeps those of a transfer that continues', (t) => {
  const staged = new StagedPayloads({ after: () => ({ cancel() {} }) })
  const bytes = new Uint8Array(MAX_STAGED_BYTES / 8)
  const add = (number, slice = 0) => staged.add({ client: 'a', number, offset: slice * bytes.length, bytes })
  for (let number = 0; number < 8; number++) add(number)

  t.true(add(0, 1))

  t.false(add(1, 1))
  t.true(staged.has('a', 2, bytes.length))
  t.is(staged.take('a', 0).length, 2 * bytes.length)
  t.true(add(8) && add(9) && staged.has('a', 2, bytes.length))
})
