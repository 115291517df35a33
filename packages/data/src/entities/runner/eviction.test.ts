// [slow]
// The law E10 of docs/entities.md: a program behaves the same with `idleMs: 1` as with an hour.
import { actor, protocol } from '@troupe/core'
import { internalsOf } from '@troupe/core/internal/operations'
import { slowTest } from '@troupe/test-tools/slow-suite'
import test from 'ava'
import { EntityCluster, FRONT } from '../../testing/entity-cluster.ts'

/** Runs a test with both values of `idleMs`. Its `ask` leaves time for an eviction after each request. */
function withAnyIdleMs(title, run) {
  for (const idleMs of [1, 3_600_000])
    test(`${title}, with an idleMs of ${idleMs} (E10)`, async (t) => {
      await run(t, async (program, options = {}) => {
        const cluster = await EntityCluster.start(program, { idleMs, ...options })
        const ask = async (...request) => {
          const answer = await cluster.ask(...request)
          await cluster.world.advance(20)
          return answer
        }
        return { cluster, ask }
      })
    })
}

/** Keeps the refs that it is given by their ids, until they leave or end. */
const topic = actor(protocol('topic'), (ctx) => {
  const members = new Map()
  ctx.register(protocol('topic'))
  return {
    join: (ref) => {
      members.set(ref.id, ref)
      ctx.watch(ref, 'ended')
    },
    leave: (ref) => void members.delete(ref.id),
    ended: ({ ref }) => void members.delete(ref.id),
    publish: async (n) => {
      for (const ref of members.values()) ref.tell('add', n)
      for (const ref of members.values()) await ref.offer('add', n + 1)
      return Promise.all([...members.values()].map((ref) => ref.ask('add', n + 2)))
    },
  }
})

for (const where of ['a', FRONT])
  withAnyIdleMs(
    `an actor on the node ${where} reaches and watches ctx.self until the entity is forgotten`,
    async (t, start) => {
      const cell = (ctx) => {
        const state = ctx.state({ all: [] })
        const send = (name) => async () => ctx.ask(await ctx.find(protocol('topic')), name, ctx.self)
        return {
          join: send('join'),
          leave: send('leave'),
          add: (n) => state.all.push(n) && state.all,
          forget: ctx.forget,
        }
      }
      // The front has not joined the type of `x`.
      const { cluster } = await start((node) => (node === FRONT ? {} : { cell }), { nodes: ['a', 'b'], copies: 1 })
      const ask = async (ref, ...message) => {
        const answer = await cluster.during(ref.ask(...message))
        await cluster.world.advance(20)
        return answer
      }
      const [x, news] = [cluster.ref('x', 'a'), cluster.systems.get(where).spawn(topic)]
      await ask(x, 'join')
      t.deepEqual(await ask(news, 'publish', 1), [[1, 2, 3]])
      await ask(x, 'leave')
      t.deepEqual(await ask(news, 'publish', 4), [])
      await ask(x, 'join')
      await ask(x, 'forget')
      t.deepEqual([await ask(news, 'publish', 7), cluster.deadLetters], [[], []])
    },
  )

withAnyIdleMs('a callback reaches ctx.self, and a clean-up does not start its entity again', async (t, start) => {
  let [callback, starts] = [null, 0]
  const { cluster, ask } = await start({
    cell: (ctx) => {
      const state = ctx.state({ n: 0 })
      starts++
      ctx.onStop(() => void ctx.self.tell('add'))
      const listen = () => {
        callback = () => ctx.self.tell('add')
      }
      return { listen, add: () => ++state.n, read: () => state.n, forget: ctx.forget }
    },
  })
  await ask('x', 'listen')
  callback()
  await cluster.world.advance(1_000)
  t.true(starts <= 2)
  t.is(await ask('x', 'read'), 1)
  await ask('x', 'listen')
  await ask('x', 'forget')
  callback()
  await cluster.world.advance(100)
  t.is(await ask('x', 'read'), 0)
})

withAnyIdleMs('a random default keeps its value until it is saved, and a read creates no row', async (t, start) => {
  let version = 1
  const { cluster, ask } = await start({
    cell: (ctx) => {
      const initial = { n: 0, id: ctx.random.next(), ...(version > 1 && { seenMs: ctx.clock.wall() }) }
      const migrate = (saved) => ({ ...saved, id: ctx.random.next() })
      const state = ctx.state(initial, { version: Math.max(1, version - 1), migrate })
      return { read: () => state, add: () => ++state.n, forget: ctx.forget }
    },
  })
  const first = await ask('x', 'read')
  t.is(typeof first.id, 'number')
  t.deepEqual([await ask('x', 'read'), await ask('x', 'read'), await cluster.rows()], [first, first, 0])
  await ask('x', 'add')
  t.deepEqual(await ask('x', 'read'), { ...first, n: 1 })
  // A new field, and then a migration.
  for (version of [2, 3]) {
    await cluster.restart()
    t.deepEqual(await ask('x', 'read'), await ask('x', 'read'))
  }
  await ask('x', 'forget')
  t.not((await ask('x', 'read')).id, first.id)
})

withAnyIdleMs('a deleted field stays deleted, and a new field of the initial state is added', async (t, start) => {
  let initial = { a: 1, b: 2, c: 3 }
  const { cluster, ask } = await start({
    cell: (ctx) => {
      const state = ctx.state(initial)
      const set = (name) => {
        state[name] = 0
      }
      return { fields: () => Object.keys(state).join(''), drop: (name) => delete state[name], set, forget: ctx.forget }
    },
  })
  await ask('x', 'drop', 'a')
  await ask('x', 'drop', 'b')
  t.is(await ask('x', 'fields'), 'c')
  await ask('x', 'set', 'a')
  t.is(await ask('x', 'fields'), 'ca')
  initial = { ...initial, d: 4 }
  await cluster.restart()
  t.is(await ask('x', 'fields'), 'acd')
  await ask('x', 'forget')
  t.is(await ask('x', 'fields'), 'abcd')
})

withAnyIdleMs('an alarm of the set-up comes once to an entity without a state', async (t, start) => {
  let rings = 0
  const { ask } = await start({
    cell: (ctx) => {
      ctx.alarm('ring', { afterMs: 5 })
      return { read: () => rings, ring: () => void rings++ }
    },
  })
  t.deepEqual([await ask('x', 'read'), await ask('x', 'read'), await ask('x', 'read')], [0, 1, 1])
})

withAnyIdleMs('an entity that a handler has registered can be found', async (t, start) => {
  const { cluster, ask } = await start({ cell: (ctx) => ({ offer: () => ctx.register(protocol('service')) }) })
  await ask('x', 'offer')
  t.is(cluster.system.findAll(protocol('service')).length, 1)
})

withAnyIdleMs('a subscription of a handler brings later notices', async (t, start) => {
  const counts = []
  const { cluster, ask } = await start({
    cell: (ctx) => ({
      listen: () => ctx.subscribe(protocol('topic'), 'listed'),
      listed: (all) => void counts.push(all.length),
    }),
  })
  await ask('x', 'listen')
  cluster.system.spawn(topic)
  await cluster.world.advance(20)
  t.is(counts.at(-1), 1)
})

slowTest('a shard drops the oldest defaults beyond 8 MiB, and keeps the address of their entity', async (t) => {
  const cell = (ctx) => {
    const state = ctx.state({ id: ctx.random.next(), text: 'x'.repeat(900_000) })
    return { id: () => state.id, self: () => ctx.self }
  }
  const cluster = await EntityCluster.start({ cell }, { idleMs: 1 })
  const self = await cluster.ask('0', 'self')
  const ids = []
  for (let key = 0; key < 10; key++) {
    ids.push(await cluster.ask(`${key}`, 'id'))
    await cluster.world.advance(20)
  }
  t.is(await cluster.ask('9', 'id'), ids[9])
  t.not(await cluster.during(self.ask('id')), ids[0])
})

test('a busy child of the set-up keeps its entity in memory (E10)', async (t) => {
  const setUp = (ctx) => {
    const { self } = ctx
    const child = ctx.spawn(actor('child', (own) => ({ work: () => own.sleep(500).then(() => self.tell('add')) })))
    const state = ctx.state({ n: 0 })
    return { work: () => ctx.tell(child, 'work'), add: () => ++state.n, read: () => state }
  }
  const cluster = await EntityCluster.start({ cell: setUp }, { idleMs: 10 })
  await cluster.ask('x', 'work')
  await cluster.world.advance(1_000)
  t.deepEqual(await cluster.ask('x', 'read'), { n: 1 })
})

for (const idleMs of [1, 3_600_000])
  test(`work that an entity has begun ends the same with an idleMs of ${idleMs} (E10)`, async (t) => {
    const cluster = await EntityCluster.start(
      {
        cell: (ctx) => {
          const state = ctx.state({ done: [] })
          ctx.alarm('done', { afterMs: 20 }, 'alarm')
          const done = (what) => void state.done.push(what)
          const handlers = {
            done,
            pipe: () =>
              ctx.pipe(
                ctx.sleep(50).then(() => 'pipe'),
                'done',
              ),
            task: () => ctx.task(() => ctx.sleep(50).then(() => done('task'))),
            timer: () => void ctx.after(50, 'done', 'timer'),
            ticks: () => ctx.timer('ticks').every(50, 'tick'),
            tick: () => done('tick') ?? ctx.timer('ticks').cancel(),
            self: (left = 100) => void (left === 0 ? done('self') : ctx.self.tell('self', left - 1)),
            become: () => ctx.become({ ...handlers, read: () => [...state.done, 'become'] }),
            read: () => state.done,
          }
          return handlers
        },
      },
      { idleMs },
    )
    for (const name of ['read', 'pipe', 'task', 'timer', 'ticks', 'self', 'become']) {
      await cluster.ask('x', name)
      await cluster.world.advance(100)
    }
    t.deepEqual(await cluster.ask('x', 'read'), ['alarm', 'pipe', 'task', 'timer', 'tick', 'self', 'become'])
  })

test('a timer of the set-up does not keep an entity in memory, and one of a handler does, also above maxActive (E10)', async (t) => {
  const stopped = []
  const setUp = (ctx) => {
    ctx.every(100, 'tick')
    ctx.onStop(() => void stopped.push(ctx.key))
    return { tick: () => {}, hold: () => void ctx.every(100, 'tick') }
  }
  const cluster = await EntityCluster.start({ cell: setUp }, { idleMs: 500, maxActive: 1 })
  await cluster.ask('idle', 'tick')
  await cluster.world.advance(1_000)
  await cluster.ask('first', 'hold')
  await cluster.world.advance(2_000)
  t.deepEqual(stopped, ['idle'])
  await cluster.ask('second', 'hold')
  await cluster.world.advance(2_000)
  t.deepEqual(stopped, ['idle'])
  t.regex(cluster.log.join(), /2 idle entities such as \/entities\/cell\/first keep this node above maxActive/)
})

withAnyIdleMs('an alarm of the set-up comes although its time is computed from the clock (E7)', async (t, start) => {
  let rung = 0
  const { cluster, ask } = await start({
    cell: (ctx) => {
      ctx.alarm('ring', { at: ctx.clock.wall() + 1_500 })
      return { ping: () => {}, ring: () => void rung++ }
    },
  })
  await ask('x', 'ping')
  await cluster.world.advance(10_000)
  t.is(rung, 1)
})

test('entities that crowd a filling heap are evicted early, and others stay', async (t) => {
  const setUps = { large: 0, small: 0 }
  const typeOf = (name) => (ctx) => {
    setUps[name]++
    const state = ctx.state({ text: '' })
    const set = (length) => {
      state.text = 'x'.repeat(length)
    }
    return { set, length: () => state.text.length }
  }
  const cluster = await EntityCluster.start({ large: typeOf('large'), small: typeOf('small') })
  const heap = { usedBytes: 400_000, limitBytes: 1_000_000 }
  internalsOf(cluster.system).runtime.memory = () => ({ heap, resident: { usedBytes: 0, limitBytes: 1e9 } })
  const readLater = async () => {
    await cluster.world.advance(3_000)
    t.deepEqual([await cluster.ask('large/a', 'length'), await cluster.ask('small/a', 'length')], [10_000, 10])
  }
  await cluster.ask('large/a', 'set', 10_000)
  await cluster.ask('small/a', 'set', 10)
  await readLater()
  t.deepEqual(setUps, { large: 1, small: 1 })
  heap.usedBytes = 550_000
  await readLater()
  t.deepEqual(setUps, { large: 2, small: 1 })
})

const counter = (ctx) => {
  const state = ctx.state({ n: 0 })
  return { add: () => ++state.n }
}

test('a sweep does not visit idle entities until they are evicted', async (t) => {
  const cluster = await EntityCluster.start({ counter }, { idleMs: 20_000 })
  const keys = Array.from({ length: 100 }, (_, i) => `${i}`)
  await cluster.during(Promise.all(keys.map((key) => cluster.send(key, 'add'))))
  // This request confirms that the earlier answers have arrived.
  await cluster.ask('last', 'add')
  await cluster.world.advance(3_000)
  const { residents } = cluster.regionOf()
  const visited = new Set()
  for (const key of keys) {
    const runner = residents.runnerOf(key)
    const { activation } = runner
    const get = () => visited.add(key) && activation
    Object.defineProperty(runner, 'activation', { get })
  }

  await cluster.world.advance(10_000)

  t.is(visited.size, 1)
  t.like(residents.counts(), { active: 101 })
  await cluster.world.advance(10_000)
  t.like(residents.counts(), { active: 0 })
})

test('above maxActive the least recently used entities of all shards are evicted', async (t) => {
  const cluster = await EntityCluster.start({ counter }, { shards: 4, maxActive: 5 })
  const keys = [...'abcdefgh']
  for (const key of [...keys, 'a', 'c']) await cluster.ask(key, 'add')
  await cluster.world.advance(2_000)
  t.is(keys.filter((key) => cluster.regionOf().residents.runnerOf(key) !== undefined).join(''), 'acfgh')
})
