// [slow]
import { isDeepStrictEqual } from 'node:util'
import { protocol } from '@troupe/core'
import { slowTest } from '@troupe/test-tools/slow-suite'
import { World } from '@troupe/testkit'
import test from 'ava'
import {
  Asynchronous,
  appoint,
  PrimaryBackup,
  QuorumRegister,
  RegisterReplica,
  registerReplica,
  replica,
  Synchronous,
} from './index.ts'

const REFUSED = { code: 'NOT_APPOINTED' }
const kilobytes = (count) => new Uint8Array(count * 1_000).fill(count)

// Queries

test('query answers on the primary and on a backup without a snapshot', async (t) => {
  const group = await started()
  await group.write('a', 'x', 'y')

  for (const name of 'ab') t.is(await group.ask(name, 'query', 1), 'y')
  t.is(group.snapshots, 0)
})

test('query is rejected if the state machine has no such method', async (t) => {
  const group = await started({ machine: { query: undefined } })
  await t.throwsAsync(group.ask('a', 'query', 0), { message: /a method of the state machine/ })
})

test('a refused appointment leaves the old primary serving', async (t) => {
  const group = await started()

  await t.throwsAsync(group.appoint('abc', { size: 2 }), REFUSED)
  await t.throwsAsync(group.appoint('ab', { minimum: 3 }), REFUSED)

  await group.write('a', 'x')
  t.is(await group.ask('a', 'query', 0), 'x')
})

// A replica without the data never outvotes one with it

for (const strategy of [new PrimaryBackup(), new Synchronous(), new Asynchronous()]) {
  test(`${strategy.name}: restarted replicas are not appointed while the one with the data is silent`, async (t) => {
    const group = await started({ strategy })
    await group.write('a', 'x')
    await group.restart('b', 'c')

    group.network.hold('a', 'control')
    await t.throwsAsync(group.appoint('bca', { minimum: 2 }), REFUSED)
    await t.throwsAsync(group.appoint('bca'), REFUSED, 'a fence does not make them count')
    await t.throwsAsync(group.appoint('bc', { size: 3 }), REFUSED)
    group.network.heal()

    t.is(await group.appoint('bca', { minimum: 3 }), 'a')
    t.deepEqual(group.items.c, ['x'])
  })
}

test('a restarted primary and a stale backup do not outvote an unlisted backup, unless size gives it up', async (t) => {
  const group = await started()
  group.network.cut('a', 'c')
  await group.write('a', 'x')
  await group.restart('a')

  await t.throwsAsync(group.appoint('ac', { minimum: 2 }), { ...REFUSED, message: /size: 2/ })
  t.is(await group.appoint('ac', { minimum: 2, size: 2 }), 'c')
})

test('appoint refuses more replicas than size, and an epoch that no other can follow', async (t) => {
  const group = await started()
  await t.throwsAsync(group.appoint('abc', { size: 2 }), { ...REFUSED, message: /raise size and minimum/ })
  for (const epoch of [NaN, Infinity, undefined]) await t.throwsAsync(appoint([], epoch), { code: 'INVALID_OPTION' })
})

test('a backup that has not caught up counts only beside a replica with the data', async (t) => {
  const group = await started()
  await group.write('a', 'x')
  await group.restart('c')
  group.network.cut('a', 'c')
  await group.appoint('abc')
  group.world.crash('a')

  await t.throwsAsync(group.appoint('c'), REFUSED)
  t.is(await group.appoint('acb', { minimum: 2 }), 'b')
})

test('a backup that has rejoined without the writes of its absence is not appointed alone', async (t) => {
  const group = await started({ strategy: new Synchronous() })
  await group.write('a', 'x')
  await group.appoint('ab')
  await group.write('a', 'y')
  group.network.cut('a', 'c')
  await group.appoint('abc')

  await t.throwsAsync(group.appoint('c'), REFUSED)
})

test('a new group starts without one of its replicas in epoch 1, but not after unknown epochs', async (t) => {
  const [first, later] = [await start(), await start()]
  for (const { network } of [first, later]) network.hold('c', 'control')

  t.is(await first.appoint('abc', { minimum: 2 }, 1), 'a')
  await t.throwsAsync(later.appoint('abc', { minimum: 2 }), REFUSED)
  later.network.heal()
  t.is(await later.appoint('abc', { minimum: 2 }), 'a')
})

test('a new group starts without one of its replicas after failed attempts, but only once', async (t) => {
  const group = await start()
  const options = { minimum: 2, size: 3 }
  for (const epoch of [1, 2]) await t.throwsAsync(group.appoint('a', options, epoch), REFUSED)
  t.is(await group.appoint('ba', options, 3), 'b')
  await group.write('b', 'x')

  await group.restart('a')
  await t.throwsAsync(group.appoint('a', options, 4), REFUSED)
  await t.throwsAsync(group.appoint('ac', options, 5), REFUSED)
})

test('the witness of a failed first attempt does not outvote a group that has started without it', async (t) => {
  const group = await start()
  const options = { minimum: 2, size: 3 }
  await t.throwsAsync(group.appoint('a', options, 1), REFUSED)
  await group.write(await group.appoint('bc', {}, 2), 'x')
  await group.restart('b')

  await t.throwsAsync(group.appoint('ab', options, 3), REFUSED)
})

test('a restarted replica does not start a second group with epoch 1', async (t) => {
  const group = await started()
  await group.restart('c')
  await t.throwsAsync(group.appoint('abc', {}, 1), REFUSED)
})

test('the primary of the previous epoch takes a restarted backup while the other one is gone', async (t) => {
  const group = await start()
  await group.appoint('abc', {}, 1)
  await group.write('a', 'x')
  await group.restart('b')
  group.world.crash('c')

  t.is(await group.appoint('bac', { minimum: 2 }, 2), 'a')
})

test('a group grows from one replica, and starts empty after the loss of all', async (t) => {
  const group = await start({ strategy: new Synchronous() })
  await group.appoint('c')
  await group.write('c', 'x')
  t.is(await group.appoint('abc', { minimum: 2 }), 'c')
  t.deepEqual(group.items.a, ['x'])

  await group.restart('a', 'b', 'c')
  t.is(await group.appoint('abc', { minimum: 2 }), 'a')
})

test('a group that was started again by mistake does not erase the first one', async (t) => {
  const group = await started()
  await group.write('a', 'x')
  await group.restart('b', 'c')
  await group.write(await group.appoint('bc'), 'y')

  await t.throwsAsync(group.appoint('abc'), { ...REFUSED, message: /unrelated histories/ })
  await group.restart('b', 'c')
  await group.appoint('abc')
  t.deepEqual(group.items.b, ['x'])
})

test('a quorum register waits for the slow replica with a key that a restarted one has lost', async (t) => {
  const world = new World({ mode: 'fifo' })
  for (const id of ['a', 'b', 'c']) {
    world.add(id, async (node) => {
      const system = await node.createSystem({ seeds: node.others, log: false })
      system.register(RegisterReplica, system.spawn(registerReplica({ id })))
    })
  }
  await world.start()
  await world.advance(500)
  const { system } = world.nodes.get('c')
  let replicas = system.findAll(RegisterReplica).filter(({ address }) => address !== system.address)
  const register = new QuorumRegister({ replicas: () => replicas, size: 3, writer: 'w' })
  await world.during(register.write('k', 'v'))
  world.crash('b')
  await world.during(world.boot('b'))
  await world.advance(2_000)
  replicas = system.findAll(RegisterReplica)
  world.network.setModel({ minLatencyMs: 200 }, 'a', 'c')

  t.is(replicas.length, 3)
  t.deepEqual(await world.during(register.keys()), ['k'])
  t.is(await world.during(register.read('k')), 'v')
})

// A state of any size reaches a backup

slowTest('large operations and a state above the limit of a message reach the backups, with their refs', async (t) => {
  const group = await started({ strategy: new Synchronous(), logLimit: 1 })
  await group.write('a', kilobytes(15_000), group.local.a, kilobytes(3_000), 1, 2, 3)
  await group.restart('b', 'c')
  await group.appoint('abc')
  await group.write('a', 4)

  t.true(isDeepStrictEqual(group.items.c[0], kilobytes(15_000)))
  t.is((await group.world.during(group.items.c[1].ask('$status'))).role, 'primary')
  t.deepEqual(group.items.b.slice(3), [1, 2, 3, 4])
})

slowTest('one snapshot is enough on a narrow link that breaks, while writes continue', async (t) => {
  const group = await started({ logLimit: 1 })
  await group.write('a', kilobytes(3_000), 1, 2, 3)
  await group.restart('c')
  group.network.setModel({ bytesPerSecond: 100_000 }, 'a', 'c')
  await group.appoint('abc')
  t.deepEqual(await group.states('a'), ['following', 'catching-up'])

  for (let second = 1; second <= 55; second++) {
    await group.write('a', second)
    if (second % 20 === 0) group.network.reset('a', 'c')
    await group.world.advance(1_000)
  }

  t.true(isDeepStrictEqual(group.items.c, group.items.a))
  t.is(group.snapshots, 1)
})

const failures = {
  'cannot be encoded': [{ snapshot: () => [() => {}] }, /a function/],
  'cannot be taken': [{ snapshot: () => JSON.parse('{') }, /JSON/],
  'cannot be restored': [{ restore: () => JSON.parse('{') }, /JSON/],
}
for (const [what, [machine, reason]] of Object.entries(failures)) {
  test(`a snapshot that ${what} is logged once, and tried ever more rarely`, async (t) => {
    const group = await start({ machine, logLimit: 1 })
    await group.appoint('ab')
    await group.write('a', 1, 2, 3, 4)
    await group.appoint('abc')
    await group.world.advance(5_000)

    t.is(group.warnings.length, 1)
    t.regex(group.warnings[0], reason)
    t.true(group.snapshots <= 5)
    t.deepEqual(await group.states('a'), ['following', 'lost'])
  })
}

test('an operation that cannot be sent is rejected, and does not block later writes', async (t) => {
  const group = await started({ messages: 'by-reference' })
  await t.throwsAsync(group.write('a', { run: () => {} }), { message: /a function/ })
  await group.write('a', 'x')
  t.deepEqual(group.items.b, ['x'])
})

for (const strategy of [new Synchronous(), new Asynchronous()]) {
  test(`${strategy.name}: replicas on several nodes all get the items of an iterator`, async (t) => {
    const group = await started({ strategy, messages: 'by-reference' })
    await group.write('a', { rows: [1, 2].values() })
    await group.world.advance(100)
    for (const name of 'abc') t.deepEqual(group.items[name], [{ rows: [1, 2] }])
  })

  test(`${strategy.name}: replicas on one node get operations without an encoding untouched`, async (t) => {
    const { world } = await start({ messages: 'by-reference' })
    const lists = [[], [], []]
    const machine = (list) => () => ({ apply: (item) => list.push(item), snapshot: () => t.fail(), restore() {} })
    const refs = lists.map((list) => world.nodes.get('a').system.spawn(replica(strategy, machine(list))))
    const { primary } = await world.during(appoint(refs, 1))
    const rows = [1, 2].values()
    class Cursor {
      [Symbol.iterator] = () => rows
    }
    const operations = [() => {}, /a/, { rows }, new Cursor(), { toJSON: () => JSON.parse('{') }]
    await world.during(Promise.all(operations.map((operation) => primary.ask('write', operation))))
    await world.advance(100)

    for (const list of lists) t.true(operations.every((operation, index) => list[index] === operation))
    t.deepEqual([...rows], [1, 2])
  })
}

// A lost backup costs next to nothing, and is reported

test('a partitioned backup is reported once, and gets one snapshot when it returns', async (t) => {
  const group = await started({ logLimit: 1 })
  group.network.partition([['a', 'b', 'control'], ['c']])
  for (let i = 0; i < 12; i++) {
    await group.write('a', i)
    await group.world.advance(500)
  }
  t.deepEqual(await group.states('a'), ['following', 'lost'])
  t.is(group.snapshots, 0)

  group.network.heal()
  await group.world.until('c has caught up', () => group.items.c.length === 12)
  await group.world.advance(100)
  t.deepEqual(await group.states('a'), ['following', 'following'])
  t.is(group.warnings.length, 1)
  t.true(group.snapshots <= 1)
})

test('an idle primary reports a backup that has stopped', async (t) => {
  const group = await started()
  await group.world.during(group.world.stop('c'))
  await group.world.advance(3_000)

  t.deepEqual(await group.states('a'), ['following', 'lost'])
  t.is(group.warnings.length, 1)
})

test('the short deadline of a writer does not make a distant backup count as lost', async (t) => {
  const group = await started({ strategy: new Asynchronous(), tripMs: 80 })
  await group.ask('a', 'write', 'x', { timeoutMs: 10 })
  await group.world.advance(500)

  t.deepEqual(group.items.b, ['x'])
  t.deepEqual(group.warnings, [])
})

// Distance limits latency, not throughput

for (const [tripMs, size] of [
  [80, 0],
  [300, 4],
  [1_200, 0],
]) {
  slowTest(`each of 1,500 writes a second of ${size} kB takes one round trip of ${tripMs} ms`, async (t) => {
    const { world, local } = await started({ tripMs })
    const writes = []
    for (let tick = 0; tick < 100; tick++) {
      const sinceMs = world.nowMs
      for (let i = 0; i < 15; i++) writes.push(local.a.ask('write', kilobytes(size)).then(() => world.nowMs - sinceMs))
      await world.advance(10)
    }
    const slowestMs = Math.max(...(await world.during(Promise.all(writes))))
    t.true(slowestMs < 1.2 * tripMs, `${slowestMs} ms`)
  })
}

slowTest('large writes to distant backups do not wait for each other', async (t) => {
  const { world, local, items } = await started({ strategy: new Synchronous(), tripMs: 200 })
  await world.during(Promise.all(Array.from({ length: 20 }, () => local.a.ask('write', kilobytes(300)))))
  t.is(items.c.length, 20)
})

/** A group whose primary is a. */
async function started(options) {
  const group = await start(options)
  await group.appoint('abc')
  return group
}

/** Replicas of a list on the nodes a, b and c. The node control appoints, with epochs that are not consecutive. */
async function start({ strategy = new PrimaryBackup(), machine = {}, tripMs = 2, messages, ...options } = {}) {
  const network = { minLatencyMs: tripMs / 2, meanLatencyMs: tripMs / 2 + 0.1, capacityBytes: 8_000_000 }
  const world = new World({ mode: 'fifo', trap: false, turnLimitMs: 60_000, network })
  const [items, local, remote, warnings] = [{}, {}, {}, []]
  const log = (level, _path, message) => level === 'warn' && /backup/.test(message) && warnings.push(message)
  const list = (name) => ({
    apply: (item) => items[name].push(item),
    query: (index) => items[name][index],
    restore: (snapshot) => (items[name] = snapshot),
    ...machine,
    // The live state: a transfer must not include later writes.
    snapshot: () => {
      group.snapshots++
      return machine.snapshot?.() ?? items[name]
    },
  })
  for (const name of ['a', 'b', 'c', 'control']) {
    world.add(name, async (node) => {
      const system = await node.createSystem({
        seeds: node.others,
        log,
        ...(messages && { messages }),
        disconnectGraceMs: 600_000,
      })
      if (name === 'control') return
      items[name] = []
      local[name] = system.spawn(replica(strategy, () => list(name), options))
      system.register(protocol('list'), local[name])
    })
  }
  const find = (name) =>
    world.until(`${name} is found`, () => {
      const refs = world.nodes.get('control').system.findAll(protocol('list'))
      remote[name] = refs.find(({ id }) => id === local[name].id)
      return remote[name] !== undefined
    })
  let epochs = 0
  const group = {
    ...{ world, network: world.network, items, local, warnings, snapshots: 0 },
    ask: (name, ...message) => world.during(local[name].ask(...message)),
    states: async (name) => (await group.ask(name, '$status')).backups.map(({ state }) => state),
    async write(name, ...operations) {
      for (const operation of operations) {
        await group.ask(name, 'write', operation)
        await world.advance(tripMs)
      }
    },
    async appoint(names, options, epoch = 10 * ++epochs) {
      const { primary } = await world.during(
        appoint(
          [...names].map((name) => remote[name]),
          epoch,
          options,
        ),
      )
      await world.advance(100 + 2 * tripMs)
      return [...names].find((name) => remote[name] === primary)
    },
    async restart(...names) {
      for (const name of names) {
        world.crash(name)
        await world.during(world.boot(name))
        await find(name)
      }
      await world.advance(500)
    },
  }
  await world.start()
  for (const name of 'abc') await find(name)
  await world.advance(5 * tripMs)
  return group
}
