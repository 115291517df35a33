import test from 'ava'
import { EntityCluster } from '../testing/entity-cluster.ts'
import { ASK, simulated } from '../testing/simulated.ts'

const HOUR = 3_600_000
const ABC = ['a', 'b', 'c']
const syncsOf = (ms: number) => ({ minSyncMs: ms, meanSyncMs: ms })

// Clocks

for (const names of [ABC, ['a', 'b']])
  for (const stepMs of [2 * HOUR, -2 * HOUR])
    test(`a time to live holds when the clock of any one of ${names.length} nodes jumps by ${stepMs} ms`, async (t) => {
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
        names.map((name) => `${name}: the wall clock of this node is 7200 s ${way} the others`),
      )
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

test('rows expire without a warning when all clocks are set forward together', async (t) => {
  const { world, on, during, log } = await simulated<string>(ABC, () => ({}))
  await during(on('a').put('lock', 'first', { ttlMs: HOUR }))
  for (const name of ABC) world.setClock(name, { stepMs: 2 * HOUR })
  await world.advance(5_000)

  t.is(await during(on('b').get('lock')), undefined)
  t.deepEqual(log, [])
})

test('a single node logs a jump of its clock', async (t) => {
  const { world, on, during, log } = await simulated<string>(['a'], () => ({}))
  await during(on('a').put('key', 'value'))
  world.setClock('a', { stepMs: HOUR })
  await world.advance(5_000)
  t.regex(log.join('\n'), /^a: the wall clock has jumped by 3600 s[^\n]*$/)
})

test('an entity on a node whose clock is ahead gets no alarm early, and keeps the ids of requests', async (t) => {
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

// Overload

test('writes that a slow disk cannot commit in time fail early as not-sent, and the others succeed in order', async (t) => {
  const { world, on, during } = await simulated<Uint8Array>(['a'], () => ({}))
  await during(on('a').put('first', new Uint8Array(0)))
  world.setDisk('a', syncsOf(400))
  const startMs = world.nowMs
  const put = (i: number) =>
    on('a')
      .put(`k${i}`, new Uint8Array(500_000))
      .then(
        (revision) => ({ revision, outcome: 'done', ms: world.nowMs - startMs }),
        ({ outcome }) => ({ revision: 0, outcome, ms: world.nowMs - startMs }),
      )
  const results = await during(Promise.all(Array.from({ length: 200 }, (_, i) => put(i))))

  const done = results.filter(({ outcome }) => outcome === 'done')
  t.deepEqual(new Set(results.map(({ outcome }) => outcome)), new Set(['done', 'not-sent']))
  t.true(done.length >= 30, `${done.length} done`)
  t.true(done.every(({ revision }, i) => revision === i + 2))
  t.true(results.at(-1)!.ms < 1_000)
  t.is(await during(on('a').put('last', new Uint8Array(0))), done.length + 2)
})
