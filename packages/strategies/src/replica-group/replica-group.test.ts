// [slow]
import { DiskFailedError } from '@troupe/core'
import { readinessOf } from '@troupe/core/internal/operations'
import { World } from '@troupe/testkit'
import test from 'ava'
import { Asynchronous, Majority, PrimaryBackup, replicaGroup, Synchronous } from '../replication/index.ts'

const STRATEGIES = [new Majority(), new PrimaryBackup(), new Synchronous(), new Asynchronous()]
const bothBackups = { name: 'both', guarantee: new Synchronous().guarantee, acknowledgements: () => 2 }

// Starting

for (const [where, system, copies] of [
  ['without a transport', { transport: undefined, seeds: undefined, membership: undefined }],
  ['with copies: 1', { seeds: [] }, 1],
])
  test(`a replica group works on one node ${where}, and keeps its state on a disk`, async (t) => {
    const site = await started('a', {
      system,
      hasDisk: true,
      strategy: new PrimaryBackup(),
      optionsOf: () => ({ copies }),
    })
    await site.write('a', 'x')
    await site.restart('a')

    t.deepEqual(await site.read('a'), ['x'])
    await site.world.advance(200)
    t.like(await site.status('a'), { primary: 'a', copies: 1, problem: null })
  })

test('a group of one replica says that it lacks nodes after copies has grown, and continues with a second', async (t) => {
  let copies = 1
  const site = newSite('ab', { hasDisk: true, system: { membership: undefined }, optionsOf: () => ({ copies }) })
  await site.boot('a')
  await site.write('a', 'x')
  await site.world.advance(5_000)

  copies = 3
  await site.restart('a')
  await site.world.advance(10_000)
  t.regex((await site.status('a')).problem, /needs 2 connected nodes.*start more nodes .*, or set copies: 1/)

  await site.boot('b')
  await site.world.advance(5_000)
  t.deepEqual(await site.read('b'), ['x'])
})

test('a replica group starts with a majority, and says what it waits for until then', async (t) => {
  const site = newSite('abc', { system: { membership: undefined } })
  await site.boot('a')
  await t.throwsAsync(site.write('a', 'early'), { message: /timeout|timed out|no reply/i })
  t.regex(site.logs.join(), /needs 2 connected nodes/)
  t.false(await site.isReady('a'))

  await site.boot('b')
  t.is(await site.write('a', 'x'), 1)
})

async function formingSite() {
  const site = newSite('abc', { hasDisk: true, system: { membership: undefined } })
  for (const from of 'abc') for (const to of 'abc'.replace(from, '')) site.world.shapeLink(from, to, { delayMs: 30 })
  await site.boot(...'abc')
  return site
}

test('a first replica that is paused while the group forms takes no write beside its successor', async (t) => {
  const rehearsal = await formingSite()
  while ((await rehearsal.current('a')).length < 2) await rehearsal.world.advance(10)
  const formedMs = rehearsal.world.nowMs
  const [first] = await rehearsal.roles()
  const others = [...'abc'.replace(first, '')]

  for (const earlierMs of [40, 70, 100, 130]) {
    const site = await formingSite()
    const { world } = site
    await world.advance(formedMs - earlierMs - world.nowMs)
    site.groups[first].tell('write', 'early')
    world.pause(first)
    await world.advance(60)
    await site.restart(...others)
    await world.advance(3_000)
    await site.write(others[0], 'late')
    world.resume(first)
    await world.advance(3_000)

    t.deepEqual(await site.read(first), ['late', 'early'], `${earlierMs} ms before the group has formed`)
  }
})

test('a group forms although its first replica restarts from an older copy of its folder', async (t) => {
  for (let laterMs = 100; laterMs <= 700; laterMs += 50) {
    const site = await formingSite()
    const { world } = site
    const hasLog = (name) => [...world.files(name).keys()].some((file) => file.includes('.log.'))
    while (![...'abc'].some(hasLog)) await world.advance(10)
    const first = [...'abc'].find(hasLog)
    await world.advance(20)
    const olderFolder = world.files(first)
    await world.advance(laterMs)
    world.crash(first)
    world.setFiles(first, olderFolder)
    await site.boot(first)
    await world.advance(15_000)

    t.deepEqual(await site.current(first), [...'abc'], `${laterMs} ms after the copy`)
    t.is(await site.write(first, 'x'), 1)
  }
})

for (const pauseMs of [500, 1_000, 2_500])
  test(`an older folder and a lagging replica elect no primary while the third replica pauses for ${pauseMs} ms`, async (t) => {
    const site = await started('abc', { hasDisk: true })
    const { world } = site
    const [primary, restored, lagging] = await site.roles()
    const olderFolder = world.files(restored)
    world.network.hold(primary, lagging)
    await site.write(primary, 'x')
    world.pause(primary)
    world.crash(restored)
    world.setFiles(restored, olderFolder)
    void world.boot(restored)
    await world.advance(pauseMs)
    world.resume(primary)
    await world.advance(200)
    world.network.release(primary, lagging)
    await world.advance(15_000)

    t.deepEqual(await site.read(lagging), ['x'])
  })

test('a restarted replica waits for no voter that was unreachable before', async (t) => {
  const site = await started('abc', { hasDisk: true })
  site.world.crash('c')
  await site.write('a', 'early')
  await site.world.advance(2_000)
  await site.restart('a')
  const startedMs = site.world.nowMs
  await site.write('b', 'x')

  t.true(site.world.nowMs - startedMs < 1_500, `${site.world.nowMs - startedMs} ms`)
})

test('the only replica of a group with writes names its older folder, and continues with the right one', async (t) => {
  const site = newSite('ab', { hasDisk: true, system: { membership: undefined }, optionsOf: () => ({ copies: 1 }) })
  const { world } = site
  await site.boot(...'ab')
  await world.advance(3_000)
  const [only] = await site.roles()
  const olderFolder = world.files(only)
  await site.write(only, 'x')
  await world.advance(1_000)
  const restartWith = async (files) => {
    world.crash(only)
    world.setFiles(only, files)
    await site.boot(only)
    await world.advance(5_000)
  }
  const rightFolder = world.files(only)
  await restartWith(olderFolder)
  t.regex(site.logs.join(), /its folder is an older copy/)

  await restartWith(rightFolder)
  t.deepEqual(await site.read(only), ['x'])
})

test('a replica without writes gives way to a new group, although a read of its log fails at its start', async (t) => {
  let failures = 0
  const optionsOf = (_name, { disk }) => {
    const open = async (file, ...rest) => {
      if (file.includes('.log.') && failures-- > 0) throw new DiskFailedError(file, 'open', 'EIO')
      return disk.open(file, ...rest)
    }
    return {
      disk: new Proxy(disk, { get: (_, key) => (key === 'open' ? open : (disk[key]?.bind?.(disk) ?? disk[key])) }),
    }
  }
  const site = await started('abc', { optionsOf, system: { membership: undefined } })
  site.world.crash('c')
  for (const name of 'ab') site.world.wipe(name)
  await site.boot('a', 'b')
  await site.write('a', 'x')

  failures = 1
  await site.boot('c')
  await site.world.advance(5_000)

  t.deepEqual(await site.read('c'), ['x'])
  t.deepEqual(await site.current('c'), [...'abc'])
})

test('a rolling update that waits for readiness can add a group', async (t) => {
  const withoutGroup = new Set('abc')
  const site = await started('abc', { withoutGroup, hasDisk: true })

  for (const name of 'abc') {
    withoutGroup.delete(name)
    await site.world.during(site.world.stop(name))
    await site.boot(name)
    await site.world.advance(6_000)
    t.true(await site.isReady(name), name)
  }

  t.is(await site.write('a', 'x'), 1)
  t.deepEqual(await site.current('a'), [...'abc'])
})

test('a rolling update that waits for readiness can bring a group back after a rollback', async (t) => {
  const withoutGroup = new Set()
  const site = await started('abc', { withoutGroup, hasDisk: true })
  await site.write('a', 'x')
  for (const name of 'abc') {
    withoutGroup.add(name)
    site.world.crash(name)
    await site.boot(name)
  }

  for (const name of 'abc') {
    withoutGroup.delete(name)
    await site.world.during(site.world.stop(name))
    await site.boot(name)
    await site.world.advance(6_000)
    t.true(await site.isReady(name), name)
  }

  t.is(await site.write('a', 'y'), 2)
})

test('a node without a replica writes and queries, and is never given one', async (t) => {
  const site = await started('abd', {
    optionsOf: (name) => (name === 'd' ? { holdsCopies: false, strategy: undefined } : {}),
    strategy: new Synchronous(),
  })

  t.is(await site.write('d', 'x'), 1)
  t.deepEqual(await site.read('d'), ['x'])
  t.deepEqual(await site.current('d'), ['a', 'b'])
})

// Failures

for (const strategy of STRATEGIES) {
  test(`${strategy.name}: requests wait through a failover, each write is applied once, and a spare takes over`, async (t) => {
    const site = await started('abcd', { strategy })
    const [primary, backup] = await site.roles()
    const writing = site.writeSteadily(backup)
    await site.world.advance(501)
    site.world.crash(primary)
    await site.world.advance(2_000)
    const { sent, longestMs } = await writing.end()
    await site.world.advance(6_000)

    const items = await site.read(backup)
    t.true(longestMs < 1_000, `${longestMs} ms`)
    t.is(new Set(items).size, items.length)
    t.true(items.length >= sent - (strategy.name === 'asynchronous' ? 1 : 0))
    t.deepEqual(await site.current(backup), [...'abcd'.replace(primary, '')])
  })

  for (const hasDisk of [false, true])
    test(`${strategy.name}: a rolling restart ${hasDisk ? 'on disks' : 'in memory'} that does not wait for a slow copy fails no write`, async (t) => {
      const site = await started('abcd', { strategy, hasDisk, optionsOf: (name) => ({ holdsCopies: name !== 'd' }) })
      for (let i = 0; i < 10; i++) await site.write('d', new Uint8Array(100_000))
      for (const from of 'abc')
        for (const to of 'abc') if (from !== to) site.world.shapeLink(from, to, { bytesPerSecond: 300_000 })
      const writing = site.writeSteadily('d', 100)
      for (const name of 'abc') {
        await site.world.during(site.world.stop(name))
        await site.boot(name)
        await site.world.advance(1_000)
      }
      const { sent } = await writing.end()

      t.is((await site.read('d')).length, 10 + sent)
    })

  test(`${strategy.name}: with disks, the state survives a crash of all nodes, also if the spares start first`, async (t) => {
    const site = await started('abcde', { strategy, hasDisk: true, system: { membership: undefined } })
    await site.write('a', 'x')
    await site.world.advance(500)
    const holders = await site.roles()
    for (const name of 'abcde') site.world.crash(name)
    const spares = [...'abcde'].filter((name) => !holders.includes(name))
    await site.boot(...spares)
    await t.throwsAsync(site.read(spares[0]))
    await site.boot(...holders.slice(1))

    t.deepEqual(await site.read(spares[0]), ['x'])
  })
}

for (const [strategy, silent, isAcknowledged] of [
  [new Asynchronous(), 2, true],
  [new PrimaryBackup(), 2, false],
  [new PrimaryBackup(), 1, true],
  [new Synchronous(), 1, false],
  [bothBackups, 1, false],
])
  test(`${strategy.name}: a write that ${silent} of 2 backups lack is ${isAcknowledged ? '' : 'not '}acknowledged`, async (t) => {
    const site = await started('abc', { strategy })
    const [primary, ...backups] = await site.roles()
    await site.write(primary, 'first')
    for (const name of backups.slice(0, silent)) site.world.network.hold(primary, name)
    let isAnswered = false
    const writing = site.groups[primary].ask('write', 'x').finally(() => (isAnswered = true))
    await site.world.advance(strategy === bothBackups ? 1_500 : 150)

    t.is(isAnswered, isAcknowledged)
    site.world.network.heal()
    t.is(await site.world.during(writing), 2)
  })

test('an asynchronous primary that was cut off gives up its last writes, and gets a new replica', async (t) => {
  const site = await started('abc', { strategy: new Asynchronous(), system: { membership: undefined } })
  const [primary, backup] = await site.roles()
  await site.write(primary, 'x')
  await site.world.advance(100)
  site.isolate(primary)
  await site.write(primary, 'lost')
  await site.write(backup, 'y')
  site.world.network.heal()
  await site.world.advance(8_000)

  t.deepEqual(await site.read(primary), ['x', 'y'])
  t.deepEqual(await site.current(primary), [...'abc'])
})

test('a restarted node is ready only when it has copied the state', async (t) => {
  const site = await started('abc')
  const [primary, backup] = await site.roles()
  for (let i = 0; i < 10; i++) await site.write('a', new Uint8Array(100_000))
  site.world.shapeLink(primary, backup, { bytesPerSecond: 100_000 })
  await site.restart(backup)
  await site.world.advance(8_000)
  t.deepEqual([await site.isReady(backup), await site.isReady(primary)], [false, true])

  await site.world.advance(8_000)
  t.true(await site.isReady(backup))
})

test('a spare is ready, and stops without a wait, while the group is complete', async (t) => {
  const site = await started('abcd')
  const holders = await site.roles()
  const spare = [...'abcd'].find((name) => !holders.includes(name))

  t.true(await site.isReady(spare))
  await site.world.during(site.world.stop(spare), 1_000)
})

test('a graceful stop waits a minute for a replacement that is slower, and then continues', async (t) => {
  const site = newSite('abcd', { system: { membership: undefined } })
  await site.boot(...'abc')
  for (let i = 0; i < 20; i++) await site.write('a', new Uint8Array(50_000))
  const [primary, backup] = await site.roles()
  site.world.shapeLink(primary, 'd', { bytesPerSecond: 10_000 })
  await site.boot('d')
  await site.world.advance(1_000)
  const startMs = site.world.nowMs
  await site.world.during(site.world.stop(backup))

  const waitedMs = site.world.nowMs - startMs
  t.true(waitedMs > 50_000 && waitedMs <= 60_000, `${waitedMs} ms`)
})

test('the node of a new replica gets its answers while the copy fills a narrow link', async (t) => {
  const site = await started('abc')
  const [primary, backup] = await site.roles()
  for (let i = 0; i < 15; i++) await site.write(primary, new Uint8Array(1_000_000))
  await site.world.during(site.world.stop(backup))
  site.world.shapeLink(primary, backup, { bytesPerSecond: 125_000 })
  await site.boot(backup)
  const writing = site.writeSteadily(backup, 200)
  await site.world.advance(5_000)

  t.true((await writing.end()).longestMs < 2_000)
})

test('a spare replaces a replica whose disk has stalled', async (t) => {
  const site = await started('abcd', { hasDisk: true, strategy: new Synchronous() })
  const [primary, backup] = await site.roles()
  site.world.setDisk(backup, { isStalled: true })
  await site.write(primary, 'x')
  await site.world.advance(20_000)

  t.deepEqual(await site.current(primary), [...'abcd'.replace(backup, '')])
})

test('a group on disks keeps its quorum when a node stops during the replacement of another', async (t) => {
  const site = newSite('abcd', { hasDisk: true })
  await site.boot(...'abc')
  await site.write('a', 'x')
  await site.world.advance(4_000)
  site.world.crash('a')
  await site.boot('d')
  await site.world.advance(1_000)
  await site.world.during(site.world.stop('b'))

  t.is(await site.write('d', 'y'), 2)
})

test('synchronous: any two of three disks start the group again', async (t) => {
  const site = await started('abc', { hasDisk: true, strategy: new Synchronous() })
  await site.world.during(site.world.stop('a'))
  await site.write('b', 'x')
  for (const name of 'bc') site.world.crash(name)
  await site.boot('a', 'b')
  await site.world.advance(8_000)

  t.deepEqual(await site.read('a'), ['x'])
})

test('asynchronous: a stop of all nodes waits for the disks of the backups', async (t) => {
  const site = await started('abc', { hasDisk: true, strategy: new Asynchronous(), system: { membership: undefined } })
  const [primary, ...backups] = await site.roles()
  for (const name of backups) site.world.shapeLink(primary, name, { bytesPerSecond: 300_000 })
  for (let i = 0; i < 10; i++) await site.write(primary, new Uint8Array(200_000))
  await site.world.during(Promise.all([...'abc'].map((name) => site.world.stop(name))))
  await site.boot(...backups)

  t.is((await site.read(backups[0])).length, 10)
})

// An empty replica never erases one with data

for (const hasDisk of [false, true])
  test(`a group ${hasDisk ? 'on disks' : 'in memory'} continues from its last replica when the others return empty`, async (t) => {
    const site = await started('abc', { strategy: new Synchronous(), hasDisk })
    const [primary, backup, survivor] = await site.roles()
    await site.write('a', 'x')
    for (const name of [primary, backup]) site.world.wipe(name)
    const waiting = site.groups[survivor].ask('query', undefined, { timeoutMs: 30_000 })
    await site.boot(primary, backup)
    t.deepEqual(await site.world.during(waiting), ['x'])
    await site.world.advance(15_000)

    t.is(await site.write(primary, 'y'), 2)
    t.deepEqual(await site.read(survivor), ['x', 'y'])
    t.regex(site.logs.join(), /has lost its quorum/)
    t.notRegex(site.logs.join(), /cannot use/)
  })

test('the first replica does not elect itself after the loss of its log', async (t) => {
  const site = await started('abc', { hasDisk: true })
  const [first, backup] = await site.roles()
  await site.write(first, 'x')
  site.world.crash(first)
  site.world.setFiles(first, new Map([...site.world.files(first)].filter(([name]) => !name.includes('.log.'))))
  await site.boot(first)
  await site.world.advance(15_000)

  t.deepEqual(await site.read(backup), ['x'])
  t.deepEqual(await site.current(backup), [...'abc'])
})

test('a backup that has lost its log elects no replica that lacks a write', async (t) => {
  const site = await started('abc', { hasDisk: true, system: { membership: undefined } })
  const [primary, backup, lagging] = await site.roles()
  site.world.crash(lagging)
  await site.write(primary, 'x')
  site.world.crash(primary)
  site.world.crash(backup)
  site.world.setFiles(backup, new Map([...site.world.files(backup)].filter(([name]) => !name.includes('.log.'))))
  await site.boot(backup, lagging)
  await site.world.advance(5_000)
  await site.boot(primary)
  await site.world.advance(15_000)

  t.deepEqual(await site.read(lagging), ['x'])
})

test('a backup that has found its folder outdated does not vote after a restart', async (t) => {
  const site = await started('abc', { hasDisk: true, system: { membership: undefined } })
  const { world } = site
  const [primary, backup, lagging] = await site.roles()
  const olderFolder = world.files(backup)
  world.crash(lagging)
  await site.write(primary, 'x')
  world.crash(backup)
  world.setFiles(backup, olderFolder)
  await site.boot(backup)
  await world.advance(2_000)
  t.regex(site.logs.join(), /cannot use this node's replica/)

  world.crash(primary)
  world.crash(backup)
  await site.boot(backup, lagging)
  await world.advance(5_000)
  await site.boot(primary)
  await world.advance(15_000)

  t.deepEqual(await site.read(lagging), ['x'])
  t.deepEqual(await site.current(lagging), [...'abc'])
})

test('a restarted seed node does not start a group of its own', async (t) => {
  const site = await started('abc', { system: { seeds: ['sim://a'] } })
  await site.write('b', 'x')
  await site.world.during(site.world.stop('a'))
  await site.boot('a')

  t.deepEqual(await site.read('a'), ['x'])
})

test('a rolling update to another strategy keeps a state in memory, even if it ignores readiness', async (t) => {
  let strategy = new Majority()
  const site = await started('abc', { optionsOf: () => ({ strategy }) })
  await site.write('a', 'x')
  strategy = new Synchronous()
  for (const name of 'abc') {
    await site.world.during(site.world.stop(name))
    await site.boot(name)
    await site.world.advance(2_000)
  }

  t.deepEqual(await site.read('c'), ['x'])
})

test('a group waits for a silent replica that may have the latest write', async (t) => {
  const site = await started('abc', { system: { membership: undefined, disconnectGraceMs: 60_000 } })
  const [primary, backup, lagging] = await site.roles()
  site.isolate(lagging)
  await site.write(primary, 'x')
  site.world.pause(primary)
  site.world.crash(backup)
  site.world.network.heal()
  await site.boot(backup)
  await site.world.advance(12_000)
  await t.throwsAsync(site.read(lagging))
  t.regex((await site.status(lagging)).problem, /cannot reach .* connect to each/)

  site.world.resume(primary)
  await site.world.advance(5_000)
  t.deepEqual(await site.read(lagging), ['x'])
})

async function startedTwice() {
  const site = await started('abc', { strategy: new Synchronous(), system: { membership: undefined } })
  await site.write('a', 'x')
  site.isolate('a')
  await site.restart('b', 'c')
  await site.world.advance(5_000)
  return site
}

test('an empty group gives way to a replica with writes that was cut off', async (t) => {
  const site = await startedTwice()
  site.world.network.heal()
  await site.world.advance(15_000)

  t.deepEqual(await site.read('b'), ['x'])
})

test('two groups with writes both refuse requests, until one is given up', async (t) => {
  const site = await startedTwice()
  await site.write('b', 'y')
  site.world.network.heal()
  await site.world.advance(15_000)
  for (const name of 'abc') await t.throwsAsync(site.read(name), { message: /started twice.*replicas-list\.\*/ })

  await site.restart('b', 'c')
  await site.world.advance(10_000)
  t.deepEqual(await site.read('b'), ['x'])
})

test('after a stop of all replicas in memory, new nodes start an empty group, and log the loss', async (t) => {
  const site = newSite('abdef', {
    system: { membership: undefined },
    optionsOf: (name) => ({ holdsCopies: name !== 'd' }),
  })
  await site.boot(...'abd')
  await site.write('d', 'x')
  await site.world.during(Promise.all([site.world.stop('a'), site.world.stop('b')]), 2_000)
  await site.boot('e', 'f')

  t.deepEqual(await site.read('d'), [])
  t.regex(site.logs.join(), /has lost all its replicas/)
})

// Mistakes

test('the caller gets the error of apply or of a value without a CBOR form, and the group continues', async (t) => {
  const site = await started('abc', { system: { messages: 'by-reference' } })
  for (const name of 'abc') {
    await t.throwsAsync(site.write(name, 'bad'), { message: /this item is bad/ })
    await t.throwsAsync(site.write(name, { f() {} }), { message: /function/ })
  }

  t.is(await site.write('a', 'x'), 1)
  t.deepEqual(await site.current('a'), [...'abc'])
})

test('a result or an answer that is a part of the state does not change with it', async (t) => {
  const counter = () => {
    const state = { count: 0 }
    return {
      apply: () => Object.assign(state, { count: state.count + 1 }),
      query: () => state,
      snapshot: () => state.count,
      restore: (count) => Object.assign(state, { count }),
    }
  }
  const site = await started('abc', { system: { messages: 'by-reference' } })
  const groups = [...site.world.nodes.values()].map(({ system }) => replicaGroup(system, 'counter', counter))
  const writes = groups.flatMap((group) => [group.ask('write', 1), group.ask('write', 1)])
  const results = await site.world.during(Promise.all(writes))
  const answers = await site.world.during(Promise.all(groups.map((group) => group.ask('query'))))
  await site.world.during(groups[0].ask('write', 1))

  t.deepEqual(results.map(({ count }) => count).sort(), [1, 2, 3, 4, 5, 6])
  t.deepEqual(answers, [{ count: 6 }, { count: 6 }, { count: 6 }])
})

test('a replica on which apply alone throws is reported and rebuilt', async (t) => {
  const site = await started('abc')
  const [, backup] = await site.roles()
  site.rejectsX.add(backup)
  await site.write('a', 'x')
  const writes = site.writeSteadily('a', 100)
  await site.world.advance(8_000)
  await writes.end()
  await site.world.advance(1_000)

  t.is(site.logs.filter((line) => /other results than a majority.*the group rebuilds it/.test(line)).length, 1)
  t.deepEqual(site.machines[backup].query(), await site.read('a'))
})

test('a failed snapshot for the successor of such a replica is a warning', async (t) => {
  const site = await started('abc')
  const [primary, backup] = await site.roles()
  site.machines[primary].snapshot = () => JSON.parse('{')
  site.rejectsX.add(backup)
  await site.write('a', 'x')
  await site.world.advance(8_000)

  t.regex(site.logs.join(), /cannot save a snapshot, so a new replica may replay the log/)
})

test('a write that all backups reject is reported without a further request', async (t) => {
  const site = await started('abc')
  for (const backup of (await site.roles()).slice(1)) site.rejectsX.add(backup)
  await site.write('a', 'x')
  await site.world.advance(3_000)

  t.regex(site.logs.join(), /other results than a majority/)
})

test('a group whose restore throws names the logs, and asks for no more nodes', async (t) => {
  const site = await started('abc')
  const broken = () => ({ ...list(), restore: () => JSON.parse('{') })
  const [group] = [...site.world.nodes.values()].map(({ system }) => replicaGroup(system, 'broken', broken))
  await site.world.advance(5_000)

  t.notRegex((await site.world.during(group.ask('status'))).problem, /start more nodes/)
})

test('a node with another strategy refuses requests with both names, and the others serve', async (t) => {
  const site = await started('abc', { optionsOf: (name) => (name === 'c' ? { strategy: new Asynchronous() } : {}) })

  await t.throwsAsync(site.write('c', 'x'), { message: /"asynchronous".* on c, but "majority"/ })
  t.false(await site.isReady('c'))
  t.is(await site.write('a', 'x'), 1)
})

test('a group on disks takes a new strategy at a restart of all nodes', async (t) => {
  let strategy = new Majority()
  const site = await started('abc', { hasDisk: true, optionsOf: () => ({ strategy }) })
  await site.write('a', 'x')
  strategy = new Synchronous()
  await site.restart(...'abc')
  await site.world.advance(3_000)

  t.deepEqual(await site.read('a'), ['x'])
  t.like(await site.status('a'), { strategy: 'synchronous' })
})

test('replicaGroup rejects wrong arguments with a way out', async (t) => {
  const { system } = (await started('a')).world.nodes.get('a')
  const ofKeyspaces = { name: 'synchronous', copies: 2 }
  const rejects = (machine, options, message) =>
    t.throws(() => replicaGroup(system, 'x', machine, options), { message })

  rejects(list, { strategy: ofKeyspaces }, /new Synchronous\(\)/)
  rejects(list, new PrimaryBackup(), /strategy: new PrimaryBackup/)
  rejects(list, { strategy: new PrimaryBackup({ acks: 3 }) }, /less than copies/)
  rejects(list(), {}, /a function that returns/)
  rejects(() => ({ ...list(), apply: async () => {} }), {}, /synchronous/)
  rejects(() => ({ ...list(), snapshot: () => ({ f() {} }) }), {}, /function/)
})

function list(mustFail = () => false) {
  let items = []
  return {
    apply(item) {
      if (item === 'bad' || mustFail(item)) throw new Error('this item is bad')
      return items.push(item)
    },
    query: () => [...items],
    snapshot: () => [...items],
    restore: (saved) => {
      items = saved
    },
  }
}

async function started(names, options) {
  const site = newSite(names, options)
  await site.boot(...names)
  await site.world.advance(4_000)
  return site
}

function newSite(names, { strategy, hasDisk, system, optionsOf, withoutGroup = new Set() } = {}) {
  const world = new World({ seed: 1 })
  const site = {
    world,
    groups: {},
    machines: {},
    logs: [],
    rejectsX: new Set(),
    boot: (...some) => world.during(Promise.all(some.map((name) => world.boot(name)))),
    restart(...some) {
      for (const name of some) world.crash(name)
      return site.boot(...some)
    },
    isolate(name) {
      for (const other of names.replace(name, '')) {
        world.network.cut(name, other)
        world.network.cut(other, name)
      }
    },
    write: (name, item) => world.during(site.groups[name].ask('write', item)),
    read: (name) => world.during(site.groups[name].ask('query')),
    status: (name) => world.during(site.groups[name].ask('status')),
    current: async (name) =>
      (await site.status(name)).replicas.filter(({ state }) => state === 'current').map(({ node }) => node),
    isReady: async (name) =>
      (await world.during(readinessOf(world.nodes.get(name).system, {}))).every(({ isReady }) => isReady),
    /** The primary, and then the backups. */
    async roles() {
      return [...new Set([(await site.status('a')).primary, ...(await site.current('a'))])]
    },
    writeSteadily(name, gapMs = 20) {
      const waits = []
      let isOver = false
      const send = () => {
        if (isOver) return
        const sinceMs = world.nowMs
        waits.push(site.groups[name].ask('write', waits.length).then(() => world.nowMs - sinceMs))
        waits.at(-1).catch(() => {})
        world.at(sinceMs + gapMs, send)
      }
      send()
      return {
        async end() {
          isOver = true
          return { sent: waits.length, longestMs: Math.max(...(await world.during(Promise.all(waits)))) }
        },
      }
    },
  }
  for (const name of names)
    world.add(name, async (node) => {
      const log = (level, _path, line) => (level === 'warn' || level === 'error') && site.logs.push(line)
      await node.createSystem({ seeds: node.others, membership: true, log, ...system })
      const machine = () => (site.machines[name] = list((item) => item === 'x' && site.rejectsX.has(name)))
      const options = { strategy, disk: hasDisk ? node.disk : undefined, ...optionsOf?.(name, node) }
      if (!withoutGroup.has(name)) site.groups[name] = replicaGroup(node.system, 'list', machine, options)
    })
  return site
}
