// [slow] [release]
// The rules of docs/poison.md, on virtual time.

import { slowTest } from '@troupe/test-tools/slow-suite'
import test from 'ava'
import { Site } from './testing/site.ts'

const MINUTE = 60_000
const POISON = { name: 'poison', ms: 100, isPoison: true }
const THREE = ['a', 'b', 'c']
const NAMES = {
  job: 'job "work" of /entities/desk/poison',
  alarm: 'alarm "handle" of /entities/desk/poison',
  message: `message "handle" of /entities/desk/poison's inbox`,
  step: 'step "perform" of /entities/flow/poison',
  'queue job': 'job "poison" of queue "tasks"',
}
const deadLetters = async (site) => (await site.during(site.node.tasks.status())).counts.dead

for (const kind of Object.keys(NAMES))
  slowTest(`a poison ${kind} is held back with a growing delay, and named in the status`, async (t) => {
    const site = await Site.start({ restarts: true, queue: () => ({ maxStalls: 100 }) })
    await site.add(kind, POISON)
    await site.until(() => site.crashes === 7, 10 * MINUTE)
    await site.world.advance(20_000)
    const times = site.startsOf('poison').map(({ atMs }) => atMs)
    t.true(times[6] - times[5] > times[5] - times[4] + 7_000, times.join())
    // The first run of an alarm or a message leaves no trace.
    const crashes = ['alarm', 'message'].includes(kind) ? 6 : 7
    t.deepEqual(await site.suspects(), [{ name: NAMES[kind], crashes, isRunning: false }])
  })

for (const hasEngine of [false, true])
  for (const kind of ['job', 'step', 'queue job'])
    slowTest(`a poison ${kind} is given up, and the work beside it is not, engine: ${hasEngine}`, async (t) => {
      const site = await Site.start({ names: hasEngine ? THREE : ['a'], hasEngine, restarts: true })
      const innocents = ['job', 'step', 'queue job'].map((other) => [other, { name: other, ms: 40_000, attempts: 1 }])
      for (const [other, task] of innocents) await site.add(other, task)
      await site.add(kind, { ...POISON, attempts: 3 })
      await site.until(() => false, 5 * MINUTE)
      t.deepEqual([...new Set(site.finished)].sort(), ['job', 'queue job', 'step'])
      // A restarted node takes shards back. These jobs outlast the wait for them, and ignore their signal.
      const moves = site.log.filter((line) => line.includes('running job, which will run again'))
      t.true(site.finished.length <= 3 + moves.length, site.finished.join())
      t.deepEqual([...site.givenUp.keys()], kind === 'queue job' ? [] : ['poison'])
      t.deepEqual([await deadLetters(site), site.crashes, await site.suspects()], [+(kind === 'queue job'), 4, []])
    })

slowTest('a poison alarm gets onGiveUp after its attempts, and a poison message becomes a dead letter', async (t) => {
  const site = await Site.start({ restarts: true })
  await site.add('alarm', { ...POISON, attempts: 5 })
  await site.until(() => site.givenUp.size > 0, 5 * MINUTE)
  t.is(site.givenUp.get('poison'), 'its process crashed 5 times in a row while it ran')
  await site.add('message', POISON, { name: 'poison', ms: 1 })
  await site.until(() => site.finished.length > 0, 10 * MINUTE)
  t.regex(site.log.join('\n'), /"handle" from .* is a dead letter after 8 attempts: its process crashed 8 times/)
  t.deepEqual(site.finished, ['poison'])
})

slowTest('poison that crashes late is given up, and its endless neighbours are not', async (t) => {
  const site = await Site.start({ restarts: true })
  await site.add('job', { ...POISON, ms: 50_000, attempts: 1 })
  await site.add('job', ...['x', 'y'].map((name) => ({ name, ms: 1e9, attempts: 1 })))
  await site.until(() => site.givenUp.size > 0, 30 * MINUTE)
  t.deepEqual([...site.givenUp.keys()], ['poison'])
})

for (const hasEngine of [false, true])
  slowTest(`poison of all kinds together spares its neighbours, engine: ${hasEngine} [release]`, async (t) => {
    const site = await Site.start({ names: THREE, hasEngine, restarts: true })
    const kinds = ['job', 'queue job', 'step']
    for (const kind of kinds) await site.add(kind, { name: kind, ms: 45_000, attempts: 1 })
    for (const [i, kind] of ['job', 'step', 'queue job'].entries())
      await site.add(kind, { ...POISON, name: `poison ${kind}`, ms: 1_000 + i * 3_000, attempts: 3 })
    await site.until(() => new Set(site.finished).size === 3 && site.givenUp.size === 2, 10 * MINUTE)
    t.deepEqual([...new Set(site.finished)].sort(), kinds)
    t.deepEqual([...site.givenUp.keys()].sort(), ['poison job', 'poison step'])
  })

slowTest('many suspects run in groups, so that none waits for all the others', async (t) => {
  const site = await Site.start({ restarts: true })
  await site.add('job', ...Array.from({ length: 100 }, (_, i) => ({ name: `${i}`, ms: 10_000, attempts: 1 })))
  await site.add('job', { ...POISON, attempts: 1 })
  await site.until(() => site.finished.length === 100 && site.givenUp.size > 0, 4 * MINUTE)
  t.deepEqual([site.finished.length, [...site.givenUp.keys()]], [100, ['poison']])
  t.true(site.crashes <= 6, `${site.crashes} crashes`)
})

for (const hasEngine of [false, true])
  slowTest(`moves of a shard are no crashes, engine: ${hasEngine}`, async (t) => {
    const site = await Site.start({ names: THREE, hasEngine })
    await site.add('job', { name: 'long', ms: 1e9, attempts: 1 })
    for (let move = 0; move < 6; move++) {
      await site.world.advance(4_000)
      const { node } = site.starts.at(-1)
      if (hasEngine) {
        const { desks } = site.node
        const { id } = (await site.during(desks.status())).nodes.find(({ name }) => name === node)
        await site.during(desks.drain(id))
        await site.until(() => site.starts.at(-1).node !== node, 15_000)
        await site.during(desks.undrain(id))
      } else {
        site.world.network.partition([[node], THREE.filter((other) => other !== node)])
        await site.until(() => site.starts.at(-1).node !== node, 10_000)
        site.world.network.heal()
      }
    }
    t.true(site.starts.length > 5)
    t.deepEqual([site.log.filter((line) => line.includes('held back')), site.givenUp.size], [[], 0])
  })

slowTest('a job whose process is always blocked is held back, but never given up [release]', async (t) => {
  const site = await Site.start({ names: THREE })
  await site.add('job', { name: 'blocking', ms: 1e9, attempts: 1 })
  for (let starts = 1; starts <= 6; starts++) {
    await site.until(() => site.starts.length >= starts, MINUTE)
    const { node } = site.starts.at(-1)
    site.world.pause(node)
    await site.world.advance(2_500)
    site.world.resume(node)
    await site.world.advance(4_000)
  }
  t.regex(site.log.join('\n'), /job "work" of .* is held back for \d+ ms: its process was blocked \d times/)
  t.regex(site.log.join('\n'), /was blocked \d times; move blocking code to a queue/)
  t.notRegex(site.log.join('\n'), /its process crashed \d/)
  t.deepEqual([site.givenUp.size, await site.suspects()], [0, []])
})

for (const hasEngine of [false, true])
  for (const ms of [2_000, 8_000, 20_000])
    slowTest(`a step that always blocks for ${ms} ms is saved (${hasEngine ? 'engine' : 'disks'})`, async (t) => {
      const site = await Site.start({ names: THREE, hasEngine })
      await site.add('step', { name: 'blocking', ms, blocks: true })
      await site.world.advance(3 * ms + 10_000)
      t.like(await site.during(site.node.flows.get('blocking').status()), { status: 'completed' })
      t.true(site.starts.length <= 3, `${site.starts.length} starts`)
    })

test('a job restarts without a delay after one crash', async (t) => {
  const site = await Site.start({ restarts: true })
  await site.add('job', { name: 'x', ms: 5_000, attempts: 1 })
  site.world.crash('a')
  await site.during(site.world.boot('a'))
  await site.world.advance(1_000)
  t.is(site.starts.length, 2)
})

for (const [kind, poisonKind] of [
  ['job', 'job'],
  ['step', 'step'],
  ['queue job', 'queue job'],
  ['step', 'queue job'],
  ['queue job', 'job'],
])
  slowTest(
    `a healthy ${kind} is not given up while one poison ${poisonKind} after another arrives [release]`,
    async (t) => {
      const site = await Site.start({ restarts: true, leaseMs: 5_000 })
      await site.add(kind, { name: 'healthy', ms: 30_000, attempts: 1 })
      for (let i = 0; i < 8; i++) {
        await site.addSurely(poisonKind, { ...POISON, name: `poison ${i}`, attempts: 1 })
        await site.world.advance(20_000)
      }
      await site.until(() => site.finished.length > 0, 20 * MINUTE)
      t.deepEqual([site.finished, site.givenUp.has('healthy')], [['healthy'], false])
    },
  )

for (const kind of ['job', 'step', 'queue job'])
  slowTest(`a poison ${kind} is given up although healthy work never stops arriving`, async (t) => {
    const site = await Site.start({ restarts: true, leaseMs: 5_000, concurrency: 2 })
    await site.add(kind, { ...POISON, attempts: 1 })
    for (let i = 0; i < 60; i++) {
      await site.addSurely(kind, { name: `${i}`, ms: 3_000, attempts: 1 })
      await site.world.advance(1_000)
    }
    await site.until(() => new Set(site.finished).size === 60, 5 * MINUTE)
    t.deepEqual([new Set(site.finished).size, site.givenUp.size + (await deadLetters(site))], [60, 1])
    t.true(site.crashes <= 6, `${site.crashes} crashes`)
  })

slowTest('new work does not wait for a suspect that the next crash would not give up', async (t) => {
  const site = await Site.start({ restarts: true })
  await site.add('job', { name: 'suspect', ms: 1e9, attempts: 1 })
  for (let starts = 2; starts <= 3; starts++) {
    site.world.crash('a')
    await site.during(site.world.boot('a'))
    await site.until(() => site.starts.length === starts, MINUTE)
  }
  for (const kind of ['job', 'step', 'queue job']) await site.add(kind, { name: kind, ms: 1 })
  await site.world.advance(500)
  t.is(site.finished.length, 3)
})

for (const hasEngine of [false, true])
  for (const kind of ['job', 'step'])
    for (const [moment, cutAtMs] of [
      ['during', 1_000],
      ['at the end of', 19_900],
    ])
      slowTest(
        `a ${kind} whose shard moves ${moment} its last run is not given up, engine: ${hasEngine} [release]`,
        async (t) => {
          const site = await Site.start({ names: THREE, hasEngine, workers: [], restarts: true })
          const { world } = site
          await site.add(kind, { name: 'healthy', ms: 20_000, attempts: 1 })
          for (let starts = 2; starts <= 4; starts++) {
            await world.advance(3_000)
            const { node } = site.starts.at(-1)
            world.crash(node)
            await site.until(() => site.starts.length === starts, MINUTE)
            await site.during(world.boot(node))
          }
          const { node, atMs } = site.starts.at(-1)
          site.nodes.get(node).tasks.work(() => world.nodes.get(node).exit('out of memory'))
          await site.add('queue job', POISON)
          await world.advance(atMs + cutAtMs - world.nowMs)
          if (hasEngine) world.pause(node)
          else world.network.partition([[node], THREE.filter((other) => other !== node)])
          await world.advance(5_000)
          if (hasEngine) world.resume(node)
          else world.network.heal()
          await world.advance(2 * MINUTE)
          t.deepEqual([[...site.givenUp], site.finished[0]], [[], 'healthy'])
        },
      )

test('a long job is aborted on its old node if its shard has moved during a short partition', async (t) => {
  const site = await Site.start({ names: THREE })
  await site.add('job', { name: 'long', ms: 1e9 })
  await site.world.advance(3_000)
  const [{ node }] = site.starts
  site.world.network.partition([[node], THREE.filter((other) => other !== node)])
  await site.world.advance(5_000)
  site.world.network.heal()
  await site.world.advance(5_000)
  t.deepEqual([site.starts.length, site.aborts], [2, [node]])
})
