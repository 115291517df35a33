// [slow]
import { clusterClockOf } from '@troupe/strategies/internal'
import { slowTest } from '@troupe/test-tools/slow-suite'
import { World } from '@troupe/testkit'
import test from 'ava'
import { EntityCluster } from '../testing/entity-cluster.ts'
import { ASK, simulated } from '../testing/simulated.ts'
import { StoreCluster } from '../testing/store-cluster.ts'

const HOUR = 3_600_000
const ABC = ['a', 'b', 'c']

/** Call it while the clock of `a` is right. @returns a function that tells by how many seconds the time of a node is ahead */
function gaugeOf(world) {
  const startMs = world.nodes.get('a').system.clock.wall() - world.nowMs
  return (name) => Math.trunc((clusterClockOf(world.nodes.get(name).system).wall() - startMs - world.nowMs) / 1_000) + 0
}

for (const names of [ABC, ['a', 'b']])
  for (const stepMs of [2 * HOUR, -2 * HOUR])
    slowTest(
      `a time to live holds when the clock of any one of ${names.length} nodes jumps by ${stepMs} ms`,
      async (t) => {
        const { world, on, during, log } = await simulated<string>(names, () => ({}))
        await during(on('a').put('lock', 'first', { ttlMs: HOUR }))
        for (const wrong of names) {
          world.setClock(wrong, { stepMs })
          const taken = on(wrong).put('lock', wrong, { revision: 0 })
          await t.throwsAsync(during(taken), { code: 'REVISION_CONFLICT' })
          await during(on(wrong).put('brief', wrong, { ttlMs: 6_000 }))
          await world.advance(5_000)
          for (const name of names) t.is((await during(on(name).get('brief')))?.value, wrong)
          await world.advance(1_500)
          for (const name of names) t.is(await during(on(name).get('brief')), undefined)
          t.is((await during(on(wrong).get('lock')))?.value, 'first')
          world.setClock(wrong, { stepMs: -stepMs })
          await world.advance(2_500)
        }
        const way = stepMs > 0 ? 'ahead of' : 'behind'
        t.deepEqual(
          log.map((line) => line.split(';')[0]),
          names.map((name) => `${name}: the wall clock of this node is 7200 s ${way} the other nodes`),
        )
      },
    )

for (const stepMs of [2 * HOUR, -2 * HOUR])
  test(`a slow answer of its only peer does not move the time of a node whose clock has jumped by ${stepMs} ms`, async (t) => {
    const { world } = await simulated<string>(['a', 'b'], () => ({}))
    await world.advance(5_000)
    const clock = clusterClockOf(world.nodes.get('a')!.system)
    const right = world.nodes.get('b')!.system.clock
    world.setClock('a', { stepMs })
    let errorMs = 0

    for (let round = 0; round < 20; round++) {
      world.pause('b')
      await world.advance(1_800)
      world.resume('b')
      await world.advance(50)
      errorMs = Math.max(errorMs, ...[clock.wall(), clock.latestWall()].map((ms) => Math.abs(ms - right.wall())))
    }

    t.true(errorMs < 100, `${errorMs} ms`)
  })

for (const names of [ABC, ['a', 'b']])
  test(`a clock of ${names.length} nodes that was corrected does not confirm the same jump of another one`, async (t) => {
    const { world, on, during } = await simulated<string>(names, () => ({}))
    await during(on('a').put('lock', 'first', { ttlMs: HOUR }))
    world.setClock('b', { stepMs: 2 * HOUR })
    await world.advance(5_000)

    world.setClock('b', { stepMs: -2 * HOUR })
    world.setClock('a', { stepMs: 2 * HOUR })

    await t.throwsAsync(during(on('a').put('lock', 'a', { revision: 0, ...ASK })), { code: 'REVISION_CONFLICT' })
  })

for (const names of [ABC, ['a', 'b']])
  test(`one of ${names.length} nodes that starts with a wrong clock takes no lock with its first request`, async (t) => {
    const { world, on, during } = await simulated<string>(names, () => ({}))
    await during(on('a').put('lock', 'first', { ttlMs: HOUR }))
    world.crash('b')
    const booted = world.boot('b')
    world.setClock('b', { stepMs: 2 * HOUR })
    await during(booted)

    await t.throwsAsync(during(on('b').put('lock', 'b', { revision: 0, ...ASK })), { code: 'REVISION_CONFLICT' })
  })

slowTest('rows expire without a warning when all clocks are set forward together', async (t) => {
  const { world, on, during, log } = await simulated<string>(ABC, () => ({}))
  await during(on('a').put('lock', 'first', { ttlMs: HOUR }))
  for (const name of ABC) world.setClock(name, { stepMs: 2 * HOUR })
  await world.advance(5_000)

  t.is(await during(on('b').get('lock')), undefined)
  t.deepEqual(log, [])
})

slowTest('a row does not expire early when one clock jumps right after another one was corrected', async (t) => {
  const { world, on, during } = await simulated<string>(ABC, () => ({}))
  await during(on('a').put('lock', 'first', { ttlMs: HOUR }))
  world.setClock('a', { stepMs: 2 * HOUR })
  await world.advance(5_000)
  world.setClock('a', { stepMs: -2 * HOUR })
  world.setClock('b', { stepMs: 48 * HOUR })
  t.is((await during(on('b').get('lock')))?.value, 'first')
})

test('a single node logs a jump of its clock', async (t) => {
  const { world, on, during, log } = await simulated<string>(['a'], () => ({}))
  await during(on('a').put('key', 'value'))
  world.setClock('a', { stepMs: HOUR })
  await world.advance(5_000)
  t.regex(log.join('\n'), /^a: the wall clock jumped by 3600 s[^\n]*$/)
})

slowTest('an entity on a node whose clock is ahead gets no alarm early, and keeps the ids of requests', async (t) => {
  let rings = 0
  const cluster = await EntityCluster.start(
    {
      timer: (ctx, node) => {
        const state = ctx.state({ count: 0 })
        return {
          set: () => {
            ctx.alarm('ring', { afterMs: 70_000 })
            return [node, ++state.count]
          },
          ring: () => void rings++,
        }
      },
    },
    { nodes: ABC, idleMs: 1_000 },
  )
  const first = (await cluster.ask('k', 'set', undefined, { id: 'once' })) as [string, number]
  cluster.world.setClock(first[0], { stepMs: 48 * HOUR })
  await cluster.world.advance(65_000)

  t.is(rings, 0)
  t.deepEqual(await cluster.ask('k', 'set', undefined, { id: 'once' }), first)
  await cluster.world.advance(6_000)
  t.is(rings, 1)
})

slowTest('a wrong clock expires nothing while the only other node restarts', async (t) => {
  const cluster = await StoreCluster.start('ab')
  await cluster.during(cluster.on('a').put('lock', 1, { ttlMs: 3_600_000 }))
  cluster.world.setClock('b', { stepMs: 7_200_000 })
  await cluster.world.advance(10_000)
  await cluster.stop('a')
  await cluster.world.advance(2_000)
  await cluster.start('a')
  await cluster.world.advance(15_000)
  t.is(await cluster.count('a'), 1)
})

slowTest('a clock that jumps while all other nodes restart expires nothing', async (t) => {
  const cluster = await StoreCluster.start('abc')
  await cluster.during(cluster.on('a').put('lock', 1, { ttlMs: HOUR }))
  await cluster.world.advance(3_000)
  await cluster.stop('ac')
  await cluster.world.advance(3_000)
  cluster.world.setClock('b', { stepMs: 2 * HOUR })
  await cluster.world.advance(3_000)
  const clock = clusterClockOf(cluster.system('b'))

  t.true(Math.abs(cluster.system('b').clock.wall() - 2 * HOUR - clock.wall()) < 1_000)
  await cluster.start('ac')
  t.is(await cluster.count('a'), 1)
})

for (const names of [['a', 'b'], ABC, [...'abcde']])
  slowTest(
    `${names.length} nodes keep the right time while the same error moves from one clock to another [release]`,
    async (t) => {
      const { world } = await simulated<string>(names, () => ({}))
      await world.advance(5_000)
      const secondsAhead = gaugeOf(world)
      const errors = new Set()
      let wrong = 'a'
      world.setClock(wrong, { stepMs: 2 * HOUR })

      for (let round = 1; round <= 20; round++) {
        // The pause hides the correction from the others.
        const corrected = wrong
        const isPaused = round % 2 === 0
        wrong = names[round % names.length]
        world.setClock(corrected, { stepMs: -2 * HOUR })
        if (isPaused) world.pause(corrected)
        world.setClock(wrong, { stepMs: 2 * HOUR })
        for (let step = 0; step < 50 + round; step++) {
          await world.advance(100)
          if (isPaused && step === 25) world.resume(corrected)
          for (const name of names) errors.add(secondsAhead(name))
        }
      }

      t.deepEqual([...errors], [0])
    },
  )

test('the last answer of a crashed node does not confirm the same jump of another one to a third', async (t) => {
  const { world, on, during } = await simulated<string>(ABC, () => ({}))
  await during(on('c').put('lock', 'first', { ttlMs: HOUR }))
  world.setClock('b', { stepMs: 2 * HOUR })
  await world.advance(5_000)

  world.crash('b')
  world.setClock('a', { stepMs: 2 * HOUR })
  await world.advance(4_000)

  t.is((await during(on('c').get('lock', ASK)))?.value, 'first')
})

test('two nodes whose clocks have never agreed take no lock when the error moves to the other one', async (t) => {
  const { world, on, during } = await simulated<string>(['a', 'b'], () => ({}))
  await during(on('a').put('lock', 'first', { ttlMs: HOUR }))
  const secondsAhead = gaugeOf(world)
  world.crash('a')
  world.crash('b')
  const booted = Promise.all([world.boot('a'), world.boot('b')])
  world.setClock('b', { stepMs: 2 * HOUR })
  await during(booted)
  await world.advance(8_000)

  world.setClock('b', { stepMs: -2 * HOUR })
  world.setClock('a', { stepMs: 2 * HOUR })

  t.is(secondsAhead('a'), 0)
  await world.advance(10_000)
  await t.throwsAsync(during(on('a').put('lock', 'a', { revision: 0, ...ASK })), { code: 'REVISION_CONFLICT' })
})

test('a node that is alone accepts the correction of its clock after a minute, if its last peer had that time', async (t) => {
  const { world } = await simulated<string>(['a', 'b'], () => ({}))
  const secondsAhead = gaugeOf(world)
  for (const name of 'ab') world.setClock(name, { stepMs: 2 * HOUR })
  await world.advance(8_000)
  world.setClock('b', { stepMs: -2 * HOUR })
  await world.advance(5_000)
  await world.during(world.nodes.get('b').system.stop())
  await world.advance(3_000)

  world.setClock('a', { stepMs: -2 * HOUR })
  await world.advance(65_000)

  t.is(secondsAhead('a'), 0)
})

test('a node takes no lock if its clock is corrected while it waits for its first answer', async (t) => {
  const { world, on, during } = await simulated<string>(['a', 'b'], () => ({}))
  await during(on('a').put('lock', 'first', { ttlMs: HOUR }))
  for (let afterMs = 0; afterMs <= 24; afterMs += 4) {
    await during(world.nodes.get('b').system.stop())
    world.crash('b')
    const booted = world.boot('b')
    world.setClock('b', { stepMs: 2 * HOUR })
    await world.advance(afterMs)

    world.setClock('b', { stepMs: -2 * HOUR })
    await during(booted)
    await world.advance(30)

    await t.throwsAsync(during(on('b').put('lock', 'b', { revision: 0, ...ASK })), { code: 'REVISION_CONFLICT' })
  }
})

test('a node logs no warning about a clock that has just been corrected', async (t) => {
  const { world, during, log } = await simulated<string>(['a', 'b'], () => ({}))
  for (const name of 'ab') world.crash(name)
  const booted = Promise.all([world.boot('a'), world.boot('b')])
  world.setClock('b', { stepMs: -2 * HOUR })
  await during(booted)
  await world.advance(2_500)

  world.setClock('b', { stepMs: 2 * HOUR })
  await world.advance(6_000)

  t.notRegex(log.join('\n'), /^b: the wall clock/m)
})

slowTest('one of 17 nodes follows a jump of all other clocks within two rounds [release]', async (t) => {
  const world = new World({ seed: 1 })
  const [first, ...others] = Array.from({ length: 17 }, (_, i) => `n${i}`)
  for (const name of [first, ...others])
    world.add(name, async (node) => {
      const membership = { minMembers: 2, foundAfterMs: 100 }
      clusterClockOf(await node.createSystem({ seeds: node.others, membership, log: false }))
    })
  await world.start()
  await world.advance(6_000)

  for (const name of others) world.setClock(name, { stepMs: 2 * HOUR })
  await world.advance(4_200)

  const errorMs = clusterClockOf(world.nodes.get(first).system).wall() - world.nodes.get('n1').system.clock.wall()
  t.true(Math.abs(errorMs) < 1_000, `${errorMs} ms`)
})
