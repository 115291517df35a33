// [slow]
import test from 'ava'
import { replicaGroups } from '../../replication/index.ts'
import { GroupCluster } from '../../testing/group-cluster.ts'

const withClient = ({ name }) => ({ holdsCopies: name !== 'w' })

for (const hasDisks of [false, true]) {
  const where = hasDisks ? 'on disks' : 'in memory'

  test(`a drain ${where} moves a replica without a failed write, and lasts through restarts until it is reverted (O5)`, async (t) => {
    const cluster = await GroupCluster.started('abcdw', { hasDisks, optionsOf: withClient })
    const [drained, backup] = await cluster.holders('w')
    const request = () => cluster.ref('w').ask('write', 1)
    const writing = cluster.world.offer({ perSecond: 20, forMs: 3_000, request })
    const draining = replicaGroups(cluster.system('w')).drain(drained)
    const { offered, answered } = await writing
    await cluster.during(draining)
    t.is(answered, offered)
    t.deepEqual((await cluster.holders('w')).toSorted(), [...'abcd'.replace(drained, '')])

    for (const name of [drained, (await cluster.holders('w'))[0]]) {
      await cluster.during(cluster.world.stop(name))
      await cluster.boot(name)
      await cluster.world.advance(3_000)
    }
    cluster.world.crash(backup)
    await cluster.world.advance(10_000)
    t.false((await cluster.holders('w')).includes(drained))
    t.like(await cluster.status(drained), { drained: [drained], whyNotReady: null })

    await cluster.operate('w', (groups) => groups.undrain(drained))
    await cluster.world.advance(3_000)
    t.true((await cluster.holders('w')).includes(drained))
  })

  test(`a removal ${where} waits for the move, and a later node of that name can get a replica (O5)`, async (t) => {
    const cluster = await GroupCluster.started('abcd', { hasDisks, groups: ['list', 'other'] })
    const [removed, backup] = await cluster.holders('a')
    await cluster.write('a', 'x')
    await cluster.operate(backup, (groups) => groups.remove(removed))
    for (const group of ['list', 'other'])
      t.deepEqual((await cluster.holders(backup, group)).toSorted(), [...'abcd'.replace(removed, '')])

    await cluster.during(cluster.world.stop(removed))
    await cluster.world.advance(2_000)
    await cluster.boot(removed)
    await cluster.during(cluster.world.stop(backup))
    await cluster.world.advance(10_000)
    t.true((await cluster.holders(removed)).includes(removed))
    t.deepEqual(await cluster.read(removed), ['x'])
  })

  test(`a group ${where} waits for a lost majority until force gives up each of its nodes (O6)`, async (t) => {
    for (const [seed, hasMembership] of [1, 2, 3, 4].map((seed) => [seed, seed < 4])) {
      const cluster = await GroupCluster.started('abcde', { seed, hasDisks, hasMembership })
      await cluster.write('a', 'x')
      const holders = await cluster.holders('a')
      const lost = holders.toSpliced(seed % 3, 1)
      const [one, other] = [...'abcde'].filter((name) => !lost.includes(name))
      await cluster.world.advance(500)
      for (const name of lost) cluster.world.crash(name)
      await cluster.world.advance(120_000)
      t.regex((await cluster.status(one)).problem, /troupe remove NODE --force/)
      await t.throwsAsync(
        cluster.operate(one, (groups) => groups.remove(lost[0])),
        { code: 'GROUP_UNAVAILABLE', message: /"force"/ },
      )

      await cluster.operate(one, (groups) => groups.remove(lost[0], { force: true }))
      await t.throwsAsync(cluster.read(one))
      await cluster.operate(other, (groups) => groups.remove(lost[1], { force: true }))

      t.is(await cluster.write(one, 'y'), 2)
      t.deepEqual(await cluster.read(other), ['x', 'y'])
    }
  })
}

test('the last removal fails promptly if too few nodes are left, and one new node then recovers the group (O6)', async (t) => {
  const cluster = await GroupCluster.started('abc', { hasDisks: true })
  await cluster.write('a', 'x')
  await cluster.world.advance(500)
  for (const name of 'bc') cluster.world.crash(name)
  await cluster.world.advance(15_000)
  const remove = (name) => cluster.operate('a', (groups) => groups.remove(name, { force: true }))
  await remove('b')
  const startedMs = cluster.world.nowMs
  const { message } = await t.throwsAsync(remove('c'), { code: 'GROUP_UNAVAILABLE' })

  t.true(cluster.world.nowMs - startedMs < 15_000)
  t.regex(message, /has given up c, but cannot recover yet.*start more nodes/)
  t.like(await cluster.status('a'), { primary: null, givenUp: ['b', 'c'] })
  cluster.add('d')
  await cluster.boot('d')
  await cluster.world.advance(20_000)
  t.deepEqual(await cluster.read('d'), ['x'])
  t.is((await cluster.status('a')).givenUp, undefined)
})

test('a partition that the cluster resolves against the quorum of a group starts no second history (O6)', async (t) => {
  const cluster = await GroupCluster.started('abcde')
  const [primary, backup, outside] = await cluster.holders('a')
  await cluster.write(primary, 'before')
  cluster.partition(primary, backup)
  await cluster.write(primary, 'during')
  await cluster.world.advance(120_000)
  await t.throwsAsync(cluster.write(outside, 'other side'))
  cluster.world.network.heal()
  await cluster.world.advance(60_000)

  t.deepEqual(await cluster.read(outside), ['before', 'during'])
})

test('nodes that were given up by mistake report a conflict when they return, and keep their writes (O6)', async (t) => {
  const cluster = await GroupCluster.started('abcde', { hasDisks: true })
  const [primary, backup, outside] = await cluster.holders('a')
  await cluster.write(primary, 'before')
  await cluster.world.advance(500)
  cluster.partition(primary, backup)
  await cluster.write(primary, 'during')
  await cluster.world.advance(30_000)
  for (const name of [primary, backup]) await cluster.operate(outside, (groups) => groups.remove(name, { force: true }))
  await cluster.write(outside, 'other side')
  cluster.world.network.heal()
  await cluster.world.advance(60_000)

  await t.throwsAsync(cluster.read(outside), { message: /started twice/ })
})

test('a node that was given up counts again once it has returned (O6)', async (t) => {
  const cluster = await GroupCluster.started('abcde', { hasDisks: true })
  const [survivor, first, second] = await cluster.holders('a')
  for (const name of [first, second]) cluster.world.crash(name)
  await cluster.world.advance(15_000)
  await cluster.operate(survivor, (groups) => groups.remove(first, { force: true }))
  await cluster.boot(first, second)
  await cluster.write(survivor, 'x')
  await cluster.world.advance(15_000)
  for (const name of [first, second]) cluster.world.crash(name)
  await cluster.world.advance(15_000)
  await cluster.operate(survivor, (groups) => groups.remove(second, { force: true }))
  await cluster.world.advance(15_000)

  t.notRegex(cluster.logs.join(), /has lost its quorum/)
})

test('without a spare, a drain keeps the replica, and a removal needs force (O5)', async (t) => {
  const cluster = await GroupCluster.started('abc', { hasDisks: true })
  await t.throwsAsync(
    cluster.operate('a', (groups) => groups.remove('c')),
    { message: /needs 3 replicas and only 2.*set "force"/ },
  )
  t.is((await cluster.status('a')).drained, undefined)
  await cluster.operate('a', (groups) => groups.drain('c'))
  await cluster.world.advance(10_000)
  t.is((await cluster.holders('a')).length, 3)

  await cluster.operate('a', (groups) => groups.remove('c', { force: true }))
  t.deepEqual((await cluster.holders('a')).toSorted(), ['a', 'b'])
  t.is(await cluster.write('c', 'x'), 1)
})

test('a primary in memory that stops hands over to a drained replica', async (t) => {
  const cluster = await GroupCluster.started('abc')
  const [primary, ...backups] = await cluster.holders('a')
  await cluster.write('a', 'x')
  for (const name of backups) await cluster.operate('a', (groups) => groups.drain(name))
  await cluster.world.during(cluster.world.stop(primary), 10_000)

  t.deepEqual(await cluster.read(backups[0]), ['x'])
})

test('the operations of groups reject unknown names and options with the choices', async (t) => {
  const cluster = await GroupCluster.started('abc')

  await t.throwsAsync(
    cluster.operate('a', (groups) => groups.drain('z')),
    { code: 'INVALID_OPTION', message: /a, b, c/ },
  )
  await t.throwsAsync(
    cluster.operate('a', (groups) => groups.delete('lists')),
    { code: 'INVALID_OPTION', message: /joined: list/ },
  )
  await t.throwsAsync(
    cluster.operate('a', (groups) => groups.remove('b', { forced: true })),
    { code: 'UNKNOWN_OPTION' },
  )
  await t.throwsAsync(
    cluster.operate('a', (groups) => groups.restore('list', [])),
    { message: /a function that opens/ },
  )
})
