// [slow]
import { protocol } from '@troupe/core'
import { slowTest } from '@troupe/test-tools/slow-suite'
import { World } from '@troupe/testkit'
import test from 'ava'
import { virtualNodes } from '../../testing/virtual-nodes.ts'
import { cache, distributedCache, Grace, Loaded, MemoryStore, StaleWhileRevalidate, WriteBehind } from '../index.ts'
import { slotOf } from './slots.ts'

const KEYS = Array.from({ length: 12 }, (_, i) => `order ${i}`)
const OWNERS = ['red', 'green', 'blue']
const all = (value) => KEYS.map(() => value)

/** Three owners on nodes of their own, in front of one table. Readers list the first two, unless their `names` change. */
async function stage(ownerOptions = {}, ofRed = {}) {
  const { runtime, network, done, boot } = virtualNodes()
  const source = { rows: new Map(KEYS.map((key) => [key, 1])), loads: 0, saveMs: { red: 1, green: 1, blue: 1 } }
  const load = async (key) => {
    source.loads++
    return new Loaded(source.rows.get(key), { tags: ['orders', key] })
  }
  const systems = {}
  for (const name of OWNERS) {
    const save = async (key, value) => {
      await new Promise((resolve) => runtime.scheduler.after(source.saveMs[name], resolve))
      if (value === 'invalid') throw new Error('a check has failed')
      source.rows.set(key, value)
    }
    systems[name] = await boot(name)
    systems[name].register(
      protocol(name),
      systems[name].spawn(cache(new MemoryStore(), { load, save, ...ownerOptions, ...(name === 'red' && ofRed) })),
    )
  }
  const reader = async (name, options = {}, names = ['red', 'green']) => {
    const system = await boot(name, OWNERS)
    await runtime.advance(500)
    const caches = () => Object.fromEntries(names.map((each) => [each, system.findAll(protocol(each))[0]]))
    const ref = system.spawn(distributedCache({ caches, ...options }))
    const each = (ask) => done(Promise.all(KEYS.map((key) => ask(key).catch((error) => error.outcome))))
    const read = () => each((key) => ref.ask('get', key))
    const write = (value) => each((key) => ref.ask('set', { key, value }).then(() => 'ok'))
    await read()
    return { system, ref, names, each, read, write }
  }
  const cut = (one, ...others) => {
    for (const other of others) {
      network.cut(one, other)
      network.cut(other, one)
    }
  }
  const rows = () => [...source.rows.values()]
  const update = (value) => {
    for (const key of KEYS) source.rows.set(key, value)
  }
  return { runtime, network, done, source, systems, load, reader, cut, rows, update }
}

const behind = { writes: new WriteBehind({ delayMs: 60_000 }) }

for (const [name, options] of [
  ['write-through', {}],
  ['write-behind', behind],
]) {
  test(`${name}: a write that is stuck in a link does not overtake the next one (C1)`, async (t) => {
    const { runtime, network, reader, rows } = await stage(options)
    const front = await reader('front')
    network.hold('front', 'red')
    runtime.scheduler.after(1_000, () => network.release('front', 'red'))
    t.deepEqual([await front.write(2), await front.write(3)], [all('ok'), all('ok')])
    await runtime.advance(61_000)
    t.deepEqual(rows(), all(3))
  })

  test(`${name}: a write that has timed out does not replace the later write of another reader (C1)`, async (t) => {
    const { runtime, network, reader, rows } = await stage(options)
    const [second, first] = [await reader('second'), await reader('first')]
    network.hold('first', 'red')
    const outcomes = await first.each((key) => first.ref.ask('set', { key, value: 2 }, { timeoutMs: 800 }))
    t.true(outcomes.includes('unknown'))
    t.deepEqual(await second.write(3), all('ok'))
    network.release('first', 'red')
    await runtime.advance(61_000)
    t.deepEqual(rows(), all(3))
  })

  test(`${name}: the next owner takes the writes of one that has stopped`, async (t) => {
    const { runtime, done, systems, reader, rows, load } = await stage(options)
    const front = await reader('front', { load })
    await front.write(2)
    await done(systems.red.stop())
    t.deepEqual([await front.write(3), await front.read()], [all('ok'), all(3)])
    await runtime.advance(61_000)
    t.deepEqual(rows(), all(3))
  })

  slowTest(`${name}: writes that nobody awaits keep their order through a change of owners (C1)`, async (t) => {
    const { runtime, done, reader, rows, source } = await stage(options)
    const front = await reader('front')
    source.saveMs.red = 200
    for (let value = 2; value <= 30; value++) {
      for (const key of KEYS) front.ref.tell('set', { key, value })
      if (value === 10) front.names[0] = 'blue'
      await runtime.advance(10)
    }
    await done(front.ref.ask('flush'))
    t.deepEqual(rows(), all(30))
  })
}

test('no reader fails over a key that an isolated owner is still saving (C1)', async (t) => {
  const { runtime, reader, cut, rows, source } = await stage()
  const [first, second] = [await reader('first'), await reader('second')]
  source.saveMs.red = 3_000
  runtime.scheduler.after(100, () => cut('red', 'first', 'second', 'green'))
  await first.each((key) => first.ref.ask('set', { key, value: 2 }, { timeoutMs: 700 }))
  const outcomes = await second.each((key) => second.ref.ask('set', { key, value: 3 }, { timeoutMs: 2_000 }))
  await runtime.advance(5_000)
  t.true(outcomes.includes('not-sent'))
  t.deepEqual(
    rows(),
    outcomes.map((outcome) => (outcome === undefined ? 3 : 2)),
  )
})

test('write-through fails over while an owner is isolated', async (t) => {
  const { runtime, network, reader, cut } = await stage()
  const [front, other] = [await reader('front'), await reader('other')]
  cut('red', 'front', 'other', 'green')
  t.deepEqual([await front.write(2), await front.read()], [all('ok'), all(2)])
  network.heal()
  await runtime.advance(2_000)
  t.deepEqual(await other.read(), all(2))
})

slowTest(
  'write-behind refuses the keys of an isolated owner, also after its node is marked as down (C1)',
  async (t) => {
    const { runtime, reader, cut, rows, load } = await stage(behind)
    const front = await reader('front', { load })
    await front.write(2)
    cut('red', 'front', 'green')
    t.deepEqual(new Set(await front.read()), new Set([2, 'not-sent']))
    await runtime.advance(40_000)
    const outcomes = await front.write(3)
    t.deepEqual(new Set(outcomes), new Set(['ok', 'not-sent']))
    await runtime.advance(61_000)
    t.deepEqual(
      rows(),
      outcomes.map((outcome) => (outcome === 'ok' ? 3 : 2)),
    )
    front.names.shift()
    t.deepEqual(await front.write(4), all('ok'))
  },
)

for (const [what, names] of [
  ['joins', OWNERS],
  ['leaves', ['green']],
  ['is replaced', ['green', 'blue']],
])
  slowTest(`readers with different lists see each other's unsaved writes when an owner ${what} (C1)`, async (t) => {
    const { runtime, reader, rows } = await stage(behind)
    const before = await reader('before')
    await before.write(2)
    const after = await reader('after', {}, names)
    t.deepEqual(await after.read(), all(2))
    t.deepEqual([await after.write(3), await before.read()], [all('ok'), all(3)])
    t.deepEqual([await before.write(4), await after.read()], [all('ok'), all(4)])
    await runtime.advance(61_000)
    t.deepEqual(rows(), all(4))
  })

slowTest('owners that cannot reach each other hand keys over through a reader (C1)', async (t) => {
  const { runtime, reader, cut } = await stage(behind)
  cut('red', 'green')
  const front = await reader('front')
  await runtime.advance(30_000)
  t.deepEqual(await front.write(2), all('ok'))
  front.names.shift()
  t.deepEqual(await front.read(), all(2))
})

for (const [name, change] of [
  ['delete', (ref, key) => ref.ask('delete', key)],
  ['invalidate', (ref, key) => ref.ask('invalidate', [key])],
])
  test(`${name} reaches an isolated owner within 2 s of the healing, although its writer has stopped (C2)`, async (t) => {
    const { runtime, network, done, reader, cut, source, update } = await stage({ lendMs: 200 })
    const [writer, other] = [await reader('writer'), await reader('other')]
    cut('red', 'writer', 'other', 'green')
    update(2)
    await done(Promise.all(KEYS.slice(6).map((key) => change(writer.ref, key))))
    await done(writer.system.stop(writer.ref))
    network.heal()
    await runtime.advance(2_000)
    t.deepEqual(
      await other.read(),
      KEYS.map((_, i) => (i < 6 ? 1 : 2)),
    )
    t.is(source.loads, KEYS.length + 6)
  })

test('ttlMs ends a value if all nodes that knew of its delete are lost', async (t) => {
  const { runtime, reader, cut, update } = await stage({ ttlMs: 10_000 })
  const [writer, other] = [await reader('writer'), await reader('other')]
  cut('red', 'writer', 'green')
  cut('other', 'writer', 'green')
  update(2)
  t.deepEqual(await writer.each((key) => writer.ref.ask('delete', key)), all(undefined))
  await runtime.advance(10_000)
  t.deepEqual(await other.read(), all(2))
})

test('Grace serves the keys of the other owners after one is lost (C6)', async (t) => {
  let isDown = false
  const loaderOf = (name) => () => (isDown ? Promise.reject(new Error('down')) : name)
  const options = { load: loaderOf('green'), ttlMs: 1_000, reads: new Grace({ graceMs: 600_000 }) }
  const { runtime, reader, cut } = await stage(options, { load: loaderOf('red') })
  const front = await reader('front')
  const expected = (await front.read()).map((owner) => (owner === 'red' ? 'failed' : owner))
  isDown = true
  cut('red', 'front', 'green')
  await runtime.advance(60_000)
  t.deepEqual(await front.read(), expected)
})

test('an invalidation costs an owner that its reader has not found yet only the tagged values (C2, C6)', async (t) => {
  const { runtime, done, reader, update } = await stage()
  const front = await reader('front')
  const [blue] = front.system.findAll(protocol('blue'))
  const early = front.system.spawn(distributedCache({ caches: () => ({ red: undefined, green: undefined, blue }) }))
  update(2)
  await done(early.ask('invalidate', [KEYS[0]]))
  front.names.push('blue')
  await done(front.ref.ask('stats'))
  await runtime.advance(1_000)
  front.names.pop()
  t.deepEqual(await front.read(), [2, ...all(1).slice(1)])
})

test('a second failover does not return the values of the first (C2)', async (t) => {
  const { runtime, network, reader, cut } = await stage()
  const [front, writer] = [await reader('front'), await reader('writer')]
  for (const value of [2, 3]) {
    await writer.write(value)
    cut('front', 'red')
    t.deepEqual(await front.read(), all(value))
    network.heal()
    await runtime.advance(3_000)
  }
})

for (const failover of [true, false])
  test(`a read fails if no owner of its key answers, with failover ${failover} (C2)`, async (t) => {
    const { reader, cut } = await stage()
    const front = await reader('front', { failover })
    cut('front', 'red', 'green')
    t.deepEqual(await front.read(), all('not-sent'))
  })

test('a read during a stall destroys no value of a cache without a source', async (t) => {
  const { runtime, network, reader, cut } = await stage({ load: undefined, save: undefined })
  const front = await reader('front')
  await front.write(2)
  cut('front', 'red')
  t.deepEqual(new Set(await front.read()), new Set([2, undefined]))
  network.heal()
  await runtime.advance(3_000)
  t.deepEqual(await front.read(), all(2))
  front.names.push('blue')
  await front.write(3)
  t.deepEqual(await front.read(), all(3))
})

test('an invalidation recalls only the copies that have its tag (C2)', async (t) => {
  const { done, reader, update } = await stage({ lendMs: 400 })
  const [writer, front] = [await reader('writer'), await reader('front', { nearAfter: 1 })]
  update(2)
  await done(writer.ref.ask('invalidate', [KEYS[0]]))
  await done(front.ref.ask('invalidate', [KEYS[1]]))
  t.deepEqual(
    await front.read(),
    KEYS.map((_, i) => (i < 2 ? 2 : 1)),
  )
  t.like(await done(front.ref.ask('stats')), { hits: KEYS.length - 2 })
})

test('a stopping owner leaves no save behind that could overwrite the next owner (C1)', async (t) => {
  const { runtime, done, systems, reader, rows, source } = await stage(behind)
  const front = await reader('front')
  await front.write(2)
  source.saveMs.red = 1_500
  await done(systems.red.stop())
  await front.write(3)
  await done(systems.green.findAll(protocol('green'))[0].ask('flush'))
  await runtime.advance(5_000)
  t.deepEqual(rows(), all(3))
})

test('a graceful stop of a reader answers the gets that wait for a handover', async (t) => {
  const { runtime, done, reader, source } = await stage(behind)
  const front = await reader('front', {}, ['red'])
  await front.write(2)
  source.saveMs.red = 1_000
  front.names.push('green')
  const gets = Promise.all(KEYS.map((key) => front.ref.ask('get', key).catch((error) => error.message)))
  await runtime.advance(200)
  await done(front.system.stop())
  t.deepEqual(await gets, all(2))
})

test('an owner keeps serving keys that it cannot save after a failover has claimed them', async (t) => {
  const { runtime, network, reader } = await stage(behind)
  const front = await reader('front')
  await front.write('invalid')
  network.hold('front', 'red')
  await front.read()
  network.release('front', 'red')
  await runtime.advance(3_000)
  t.deepEqual([await front.read(), await front.write(2)], [all('invalid'), all('ok')])
})

for (const what of ['a read', 'a stop'])
  test(`${what} waits for the reader's told writes during a handover`, async (t) => {
    const { runtime, done, reader, rows, source } = await stage(behind)
    const front = await reader('front')
    await front.write(2)
    source.saveMs.red = 300
    front.names.shift()
    for (const key of KEYS) front.ref.tell('set', { key, value: 3 })
    await runtime.advance(15)
    if (what === 'a read') t.deepEqual(await front.read(), all(3))
    else await done(front.system.stop())
    await runtime.advance(61_000)
    t.deepEqual(rows(), all(3))
  })

for (const order of [
  [0, 1],
  [1, 0],
])
  test(`a reader does not go back if a discarded load has the newer value, and load ${order[0]} ends first (C2)`, async (t) => {
    const loads = []
    const load = (key) => (key === 'k' && loads.length < 2 ? new Promise((resolve) => loads.push(resolve)) : 3)
    const { runtime, done, reader } = await stage({ load })
    const { ref } = await reader('front')
    const first = ref.ask('get', 'k')
    await runtime.advance(20)
    await done(ref.ask('delete', 'k'))
    ref.tell('get', 'k')
    const later = first.then(() => ref.ask('get', 'k'))
    for (const i of order) {
      await runtime.advance(20)
      loads[i]([3, 2][i])
    }
    t.deepEqual([await done(first), await done(later)], [3, 3])
  })

test('a write-through owner does not replace an isolated one that writes behind (C1)', async (t) => {
  const { runtime, reader, cut, rows } = await stage({}, behind)
  const front = await reader('front')
  await front.write(2)
  cut('red', 'front', 'green')
  const outcomes = await front.write(3)
  await runtime.advance(61_000)
  t.deepEqual(
    rows(),
    outcomes.map((outcome) => (outcome === 'ok' ? 3 : 2)),
  )
})

test('a new write-behind owner waits until its reader has found the other owners (C2)', async (t) => {
  const { runtime, done, reader } = await stage(behind)
  const { system, write } = await reader('front', {}, ['red'])
  await write(2)
  let caches = { red: undefined, green: system.findAll(protocol('green'))[0] }
  const reading = system.spawn(distributedCache({ caches: () => caches })).ask('getMany', KEYS)
  await runtime.advance(300)
  caches = { ...caches, red: system.findAll(protocol('red'))[0] }
  t.deepEqual(await done(reading), all(2))
})

test('a new owner learns from its peers that a listed owner has stopped', async (t) => {
  const { done, reader, systems } = await stage(behind)
  await reader('first')
  await done(systems.red.stop())
  t.deepEqual(await (await reader('second', {}, OWNERS)).write(2), all('ok'))
})

slowTest('write-behind refuses only the keys of a listed owner that is unknown, and names it (C1, C6)', async (t) => {
  const { done, reader } = await stage(behind)
  const { ref, write, names } = await reader('front', {}, ['red', 'misspelled'])
  t.deepEqual(new Set(await write(2)), new Set(['not-sent', 'ok']))
  const error = await t.throwsAsync(done(Promise.all(KEYS.map((key) => ref.ask('set', { key, value: 2 })))))
  t.regex(error.message, /"misspelled" may own this key/)
  names.pop()
  t.deepEqual(await write(2), all('ok'))
})

test('a handover does not wait for the delay after a failed save', async (t) => {
  let isDown = true
  const save = () => (isDown ? Promise.reject(new Error('down')) : null)
  const { runtime, reader } = await stage({ save, writes: new WriteBehind({ delayMs: 0, retryMs: 60_000 }) })
  const front = await reader('front')
  await front.write(2)
  await runtime.advance(100)
  isDown = false
  front.names.shift()
  t.deepEqual(await front.write(3), all('ok'))
})

test('without failover, no other owner takes the changes of one that has no ref yet (C2)', async (t) => {
  const { done, reader } = await stage()
  const { ref, each } = await reader('front', { failover: false }, ['red', 'unknown'])
  const outcomes = await each((key) => ref.ask('delete', key))
  t.true(outcomes.includes(undefined) && outcomes.includes('unknown'))
  await t.throwsAsync(done(ref.ask('invalidate', ['orders'])))
})

test('an invalidation reaches the successor of an owner, which the writer does not know yet (C2)', async (t) => {
  const { runtime, network, done, reader, systems, cut, update, load } = await stage()
  const writer = await reader('writer')
  cut('red', 'writer', 'green')
  await done(systems.red.stop(systems.red.findAll(protocol('red'))[0]))
  const red = systems.red.spawn(cache(new MemoryStore(), { load }))
  systems.red.register(protocol('red'), red)
  const local = systems.red.spawn(distributedCache({ caches: () => ({ red, green: undefined }) }))
  await done(local.ask('getMany', KEYS))
  update(2)
  await done(writer.ref.ask('invalidate', ['orders']))
  network.heal()
  await runtime.advance(3_000)
  await writer.read()
  await runtime.advance(100)
  t.deepEqual(await done(local.ask('getMany', KEYS)), all(2))
})

test('a majority of the owners keeps writing behind while one is absent (C6)', async (t) => {
  const { reader, rows } = await stage(behind)
  const { write } = await reader('front', {}, ['red', 'green', 'absent'])
  t.true((await write(2)).includes('ok'))
  t.deepEqual(rows(), all(1))
})

test('an owner that restarts in a partition and its stand-in do not save over each other (C1)', async (t) => {
  const { runtime, done, reader, systems, cut, source, rows, load } = await stage(behind)
  const front = await reader('front')
  await done(systems.red.stop(systems.red.findAll(protocol('red'))[0]))
  await runtime.advance(100)
  cut('red', 'front', 'green')
  const save = (key, value) => void source.rows.set(key, value)
  const red = systems.red.spawn(cache(new MemoryStore(), { load, save, ...behind }))
  const local = systems.red.spawn(distributedCache({ caches: () => ({ red, green: undefined }) }))
  const writeLocally = (value) => front.each((key) => local.ask('set', { key, value }).then(() => value))
  await front.write(2)
  const expected = (await writeLocally(3)).map((outcome) => (outcome === 3 ? 3 : 2))
  await done(systems.green.findAll(protocol('green'))[0].ask('flush'))
  t.true(expected.includes(3))
  t.deepEqual(rows(), expected)
  await front.write(4)
  await done(systems.green.findAll(protocol('green'))[0].ask('flush'))
  await done(red.ask('flush'))
  t.deepEqual(rows(), all(4))
})

test('an owner that knows no majority acknowledges no write that it cannot save (C1)', async (t) => {
  const { done, reader, rows } = await stage(behind)
  const { ref, write } = await reader('front', {}, ['red', 'absent', 'away'])
  const outcomes = await write(2)
  const key = KEYS[outcomes.indexOf('ok')]

  for (let i = 0; i < 2; i++) {
    const error = await t.throwsAsync(done(ref.ask('set', { key, value: 'invalid' })), { message: /majority/ })
    t.is(error.outcome, 'unknown')
  }
  await done(ref.ask('set', { key, value: 3 }))
  t.true(rows().includes(3))
})

/** Another key in the same slot. */
function neighbourOf(key) {
  for (let i = 0; ; i++) if (slotOf(`${i}`) === slotOf(key)) return `${i}`
}

for (const [what, names] of [
  ['joins', OWNERS],
  ['leaves', ['green']],
])
  test(`a refused row stays readable and correctable, and its slot moves, when an owner ${what} (C6)`, async (t) => {
    const { runtime, done, reader, rows, source } = await stage({ writes: new WriteBehind(), lendMs: 100 })
    const neighbours = KEYS.map(neighbourOf)
    await (await reader('before')).write('invalid')
    const { ref, read, write } = await reader('after', {}, names)
    await done(Promise.all(neighbours.map((key) => ref.ask('set', { key, value: 2 }))))
    await runtime.advance(2_000)
    const { loads } = source
    for (let i = 0; i < 3; i++)
      t.deepEqual(await done(ref.ask('getMany', [...KEYS, ...neighbours])), [...all('invalid'), ...all(2)])
    t.is(source.loads, loads)
    t.deepEqual([await write(3), await read()], [all('ok'), all(3)])
    await done(ref.ask('flush'))
    t.deepEqual(rows(), [...all(3), ...all(2)])
  })

test('a delete reaches the owner that has kept a refused row (C2)', async (t) => {
  const { done, reader, update } = await stage(behind)
  const { ref, names, each, read, write } = await reader('front')
  await write('invalid')
  names.shift()
  t.deepEqual(await write(2), all('ok'))
  await done(ref.ask('flush'))
  update(3)
  await each((key) => ref.ask('delete', key))
  t.deepEqual(await read(), all(3))
})

for (const names of [OWNERS, ['red', 'blue']])
  for (const fate of ['exits', 'rejoins'])
    test.serial(
      `an acknowledged delete outlasts the losing side of a partition, which ${fate}, with ${names.length} owners (C2)`,
      async (t) => {
        const world = new World({ seed: 1 })
        const readers = {}
        let version = 1
        for (const name of OWNERS)
          world.add(name, async (node) => {
            const system = await node.createSystem({
              seeds: node.others,
              membership: { minMembers: 3 },
              exitWhenDown: fate === 'exits',
              log: false,
            })
            system.register(protocol(name), system.spawn(cache(new MemoryStore(), { load: () => version })))
            const caches = () => Object.fromEntries(names.map((each) => [each, system.findAll(protocol(each))[0]]))
            readers[name] = system.spawn(distributedCache({ caches }))
          })
        await world.start()
        await world.advance(5_000)
        for (const name of OWNERS) await world.during(readers[name].ask('getMany', KEYS))
        for (const other of ['red', 'green']) {
          world.network.cut('blue', other)
          world.network.cut(other, 'blue')
        }
        version = 2
        const deleted = []
        for (const key of KEYS)
          void Promise.allSettled([
            readers.blue.ask('delete', key, { timeoutMs: 40_000 }).then(() => deleted.push(key)),
          ])
        await world.during(readers.red.ask('invalidate', ['others']))
        await world.advance(40_000)
        if (fate === 'rejoins') {
          await world.during(readers.red.ask('getMany', KEYS))
          version = 3
          await world.during(Promise.all(KEYS.map((key) => readers.blue.ask('delete', key))))
          for (const other of ['red', 'green']) {
            world.network.restore('blue', other)
            world.network.restore(other, 'blue')
          }
          await world.until('the connection', () => world.nodes.get('red').system.findAll(protocol('blue')).length > 0)
          await world.advance(2_000)
          for (const name of OWNERS)
            t.deepEqual(new Set(await world.during(readers[name].ask('getMany', KEYS))), new Set([3]), name)
          return
        }
        t.deepEqual(new Set(await world.during(readers.red.ask('getMany', deleted))), new Set([2]))
      },
    )

for (const crashed of [['red', 'green'], ['green']])
  test.serial(
    `an owner behind stalled links drops its entries only if half of the owners crash: ${crashed} (C2, C6)`,
    async (t) => {
      const world = new World({ seed: 1 })
      const readers = {}
      const untouched = KEYS.map((key) => `another ${key}`)
      let version = 1
      for (const name of OWNERS)
        world.add(name, async (node) => {
          const system = await node.createSystem({ seeds: node.others, log: false })
          system.register(protocol(name), system.spawn(cache(new MemoryStore(), { load: () => `${name} ${version}` })))
          const caches = () => Object.fromEntries(OWNERS.map((each) => [each, system.findAll(protocol(each))[0]]))
          readers[name] = system.spawn(distributedCache({ caches }))
        })
      await world.start()
      await world.advance(2_000)
      for (const name of OWNERS) await world.during(readers[name].ask('getMany', [...KEYS, ...untouched]))
      for (const name of ['red', 'green']) world.network.hold(name, 'blue')
      version = 2
      await world.during(Promise.all(KEYS.map((key) => readers.red.ask('delete', key))))
      for (const name of crashed) world.crash(name)
      for (const name of crashed) await world.during(world.boot(name))
      world.network.heal()
      await world.advance(3_000)

      const hasOld = async (keys) => (await world.during(readers.blue.ask('getMany', keys))).includes('blue 1')
      t.deepEqual([await hasOld(KEYS), await hasOld(untouched)], [false, crashed.length === 1])
    },
  )

test('a third owner passes a delete on if neither the writer nor the stand-in reaches the first (C2)', async (t) => {
  const { runtime, reader, cut, update } = await stage()
  const writer = await reader('writer', {}, OWNERS)
  const other = await reader('other', {}, OWNERS)
  cut('red', 'writer', 'green')
  cut('other', 'green')
  update(2)
  await writer.each((key) => writer.ref.ask('delete', key))
  await runtime.advance(2_000)
  t.deepEqual(await other.read(), all(2))
})

for (const [name, reads] of [
  ['Grace', new Grace({ graceMs: 60_000 })],
  ['StaleWhileRevalidate', new StaleWhileRevalidate({ staleMs: 60_000 })],
])
  test(`${name} of an owner applies to the loader of a reader`, async (t) => {
    const { runtime, reader } = await stage({ load: undefined, ttlMs: 1_000, reads })
    let version = 1
    const { read } = await reader('front', { load: () => version ?? Promise.reject(new Error('down')) })
    version = null
    await runtime.advance(2_000)
    t.deepEqual(await read(), all(1))
    version = 2
    await runtime.advance(11_000)
    await read()
    await runtime.advance(200)
    t.deepEqual(await read(), all(2))
  })
