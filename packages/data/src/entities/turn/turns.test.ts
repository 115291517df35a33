// The laws of one turn: E1, E2, E8, E9, E11 and E12 of docs/entities.md.
import { actor, createSystem, oneForOne, protocol, stopOnFailure } from '@troupe/core'
import { slowTest } from '@troupe/test-tools/slow-suite'
import test from 'ava'
import { entities, entity } from '../../index.ts'
import { EntityCluster } from '../../testing/entity-cluster.ts'

const MIB = 1024 * 1024

/** An entity whose message `run` calls one of the test's functions with its context and state. */
function running(functions, initial = { n: 0 }) {
  return {
    cell: (ctx) => {
      const state = ctx.state(initial)
      const handlers = Object.entries(functions).map(([name, run]) => [name, (payload) => run(ctx, state, payload)])
      return { read: () => state, add: () => ++state.n, ...Object.fromEntries(handlers) }
    },
  }
}

test('keys share nothing of an initial state that is a constant (E1)', async (t) => {
  const initial = { list: [], nested: { map: new Map([['a', []]]), set: new Set(), bytes: new Uint8Array(1) } }
  const fill = (_, { list, nested }) => {
    list.push(1)
    nested.map.get('a').push(1)
    nested.set.add(1)
    nested.bytes[0] = 1
  }
  const before = structuredClone(initial)
  const cluster = await EntityCluster.start(running({ fill }, initial))
  await cluster.ask('x', 'fill')
  t.deepEqual(await cluster.ask('y', 'read'), before)
  t.deepEqual(initial, before)
})

test('an initial state may be an instance of a class only if that loses no method (E8)', async (t) => {
  class Basket {
    items = []
    add(item) {
      return this.items.push(item)
    }
  }
  class Fields {
    items = []
  }
  const cell = (ctx) => {
    const state = ctx.state({ fields: new Fields(), root: new Basket(), nested: { basket: new Basket() } }[ctx.key])
    return { put: () => state.items.push(1) }
  }
  const cluster = await EntityCluster.start({ cell })
  t.is(await cluster.ask('fields', 'put'), 1)
  for (const key of ['root', 'nested']) t.regex((await cluster.ask(key, 'put')).message, /an instance of Basket/)
})

test('payloads and answers are copies, also with refs and bytes in them (E1)', async (t) => {
  const keep = (ctx, state, value) => {
    state.kept = { value, friend: ctx.entity(protocol('cell'), 'y') }
    return state.kept
  }
  const cluster = await EntityCluster.start(running({ keep }))
  const payload = { list: [1], bytes: new Uint8Array(64) }
  const kept = cluster.send('x', 'keep', payload)
  payload.list.push(2)
  const answer = await cluster.during(kept)
  answer.value.list.push(3)
  answer.value.bytes.fill(7)
  t.is(answer.friend.path, '/entities/cell/y')
  t.deepEqual((await cluster.ask('x', 'read')).kept.value, { list: [1], bytes: new Uint8Array(64) })
})

test('bytes that a handler changes in place are saved, or dropped with its turn (E2)', async (t) => {
  const paint = (_, state, [colour, isFailing]) => {
    state.pixels.fill(colour)
    if (isFailing) throw new Error('out of paint')
  }
  const cluster = await EntityCluster.start(running({ paint }, { pixels: new Uint8Array(4_096) }))
  await cluster.ask('x', 'paint', [1, false])
  await cluster.restart()
  await cluster.ask('x', 'paint', [2, false])
  await cluster.restart()
  await cluster.ask('x', 'paint', [3, true])
  t.is((await cluster.ask('x', 'read')).pixels[9], 2)
})

for (const [end, isCommitted] of [
  ['throw', false],
  ['replyError', true],
])
  test(`${end} ${isCommitted ? 'commits' : 'drops'} the state, events, alarms and messages of a turn (E2)`, async (t) => {
    const heard = []
    const cluster = await EntityCluster.start({
      cell: (ctx) => {
        const { state, add, read } = ctx.events({ n: 0 }, (state) => void state.n++)
        return {
          all: (ear) => {
            add('event')
            ctx.alarm('hear', { afterMs: 10 }, 'alarm')
            ctx.tell(ctx.entity(protocol('cell'), 'y'), 'hear', 'entity')
            ctx.tell(ear, 'hear', 'actor')
            if (end === 'throw') throw new Error('no')
            return ctx.replyError(new Error('no'))
          },
          hear: (from) => void heard.push(from),
          read: async () => [state.n, (await read()).length],
        }
      },
    })
    const ear = cluster.system.spawn(actor('ear', () => ({ hear: (from) => void heard.push(from) })))
    t.like(await cluster.ask('x', 'all', ear), { outcome: 'failed' })
    await cluster.world.advance(2_000)
    t.deepEqual(heard.sort(), isCommitted ? ['actor', 'alarm', 'entity'] : [])
    await cluster.restart()
    t.deepEqual(await cluster.ask('x', 'read'), isCommitted ? [1, 1] : [0, 0])
  })

test('a handler that its deadline interrupts leaves no half of its change (E2)', async (t) => {
  const half = async (ctx, state, slow) => {
    state.n = 100
    await ctx.ask(slow, 'never')
  }
  const cluster = await EntityCluster.start(running({ half }))
  const slow = cluster.system.spawn(actor('slow', (ctx) => ({ never: () => ctx.reply() })))
  t.like(await cluster.ask('x', 'half', slow, { timeoutMs: 200 }), { reason: 'timeout' })
  t.is(await cluster.ask('x', 'add'), 1)
})

test('an impatient asker of a handler that has changed nothing restarts no entity (E12)', async (t) => {
  const cluster = await EntityCluster.start(
    running({ plan: (ctx) => ctx.after(1_000, 'add'), look: (ctx, _, slow) => ctx.ask(slow, 'never') }),
  )
  const slow = cluster.system.spawn(actor('slow', (ctx) => ({ never: () => ctx.reply() })))
  t.is(await cluster.ask('x', 'plan'), undefined)
  t.like(await cluster.ask('x', 'look', slow, { timeoutMs: 100 }), { reason: 'timeout' })
  await cluster.world.advance(1_000)
  t.deepEqual(await cluster.ask('x', 'read'), { n: 1 })
})

test('an error whose cause is an ask with an unknown outcome is unknown too (E12)', async (t) => {
  const pay = (ctx, _, slow) =>
    ctx
      .ask(slow, 'never', undefined, { timeoutMs: 100 })
      .catch((cause) => Promise.reject(new Error('payment', { cause })))
  const cluster = await EntityCluster.start(running({ pay }))
  const slow = cluster.system.spawn(actor('slow', (ctx) => ({ never: () => ctx.reply() })))
  t.like(await cluster.ask('x', 'pay', slow), { outcome: 'unknown', reason: 'timeout' })
})

test('a change in a clean-up, and one of a task that a stop ends, are warnings (E8)', async (t) => {
  const cluster = await EntityCluster.start(
    running({
      clean: (ctx, state) => ctx.onStop(() => void state.n++),
      task: (ctx, state) => ctx.task(() => ctx.sleep(1).then(() => ++state.n && ctx.sleep(60_000))),
    }),
  )
  await cluster.ask('x', 'clean')
  await cluster.ask('y', 'task')
  await cluster.world.advance(5)
  await cluster.during(cluster.system.stop())
  t.regex(cluster.log.join(), /changes to the state of \/entities\/cell\/x in ctx.onStop/)
  t.regex(cluster.log.join(), /\/entities\/cell\/y stopped or moved before/)
})

test('an alarm that is too deep for its row fails its own turn (E9)', async (t) => {
  const nested = (depth) => (depth === 0 ? 1 : [nested(depth - 1)])
  const cluster = await EntityCluster.start(running({ plan: (ctx) => ctx.alarm('add', { afterMs: 1 }, nested(63)) }))
  t.like(await cluster.during(Promise.all([cluster.send('x', 'plan'), cluster.send('y', 'add')])), [
    { outcome: 'failed' },
    1,
  ])
})

test('a reply that is settled during a handler commits neither that handler, nor its events twice (E2)', async (t) => {
  const cluster = await EntityCluster.start({
    cell: (ctx) => {
      const { state, add, read } = ctx.events({ n: 0 }, (state) => void state.n++)
      const waiting = []
      return {
        wait: () => waiting[waiting.push(ctx.reply()) - 1],
        wake: async (isFailing) => {
          add('woken')
          for (const reply of waiting.splice(0)) reply.resolve(state.n)
          await ctx.sleep(10)
          if (isFailing) throw new Error('asleep')
        },
        read: async () => [state.n, (await read()).length],
      }
    },
  })
  const first = [cluster.send('x', 'wait'), cluster.send('x', 'wait'), cluster.send('x', 'wake', false)]
  t.deepEqual(await cluster.during(Promise.all(first)), [1, 1, undefined])
  const second = await cluster.during(Promise.all([cluster.send('x', 'wait'), cluster.send('x', 'wake', true)]))
  t.like(second, [{ outcome: 'unknown' }, { outcome: 'failed' }])
  t.deepEqual(await cluster.ask('x', 'read'), [1, 1])
})

test('a forwarded request is answered once, after its entity is forgotten and also if its target has stopped (E2)', async (t) => {
  const pass = (ctx, _, to) => {
    ctx.forget()
    return ctx.forward(to, 'count')
  }
  const cluster = await EntityCluster.start(running({ pass }))
  let calls = 0
  const counter = cluster.system.spawn(actor('counter', () => ({ count: () => ++calls })))
  t.is(await cluster.ask('x', 'pass', counter), 1)
  await cluster.during(cluster.system.stop(counter))
  // Not `not-sent`: the entity has changed.
  t.like(await cluster.ask('x', 'pass', counter), { outcome: 'unknown' })
  t.is(calls, 1)
})

test('what a task or a continuation does is saved without a further message (E8)', async (t) => {
  const cluster = await EntityCluster.start(
    running({
      task: (ctx, state) =>
        ctx.task(async () => {
          await ctx.sleep(100)
          state.n += 1
          ctx.alarm('add', { afterMs: 100 })
          ctx.tell(ctx.entity(protocol('cell'), 'y'), 'add')
        }),
      loose: (ctx, state) => void ctx.sleep(100).then(() => state.n++),
    }),
  )
  await cluster.ask('x', 'task')
  await cluster.ask('z', 'loose')
  await cluster.world.advance(3_000)
  await cluster.restart()
  for (const [key, n] of Object.entries({ x: 2, y: 1, z: 1 })) t.deepEqual(await cluster.ask(key, 'read'), { n })
})

test('an effect after the end of an incarnation is a warning with the key (E8)', async (t) => {
  let late = () => {}
  const leak = (ctx) => {
    late = () => ctx.alarm('add', { afterMs: 1 })
    ctx.stop()
  }
  const cluster = await EntityCluster.start(running({ leak }))
  await cluster.ask('x', 'leak')
  late()
  t.regex(cluster.log.join(), /ctx.alarm of \/entities\/cell\/x has no effect.*ctx.task/)
})

slowTest('a handler that a failover interrupts gets no warning for its effects, because it runs again', async (t) => {
  const ended: string[] = []
  let owner = ''
  const cell = (ctx, node) => ({
    add: () => {},
    slow: async () => {
      owner ||= node
      if (node === owner) await cluster.world.sleep(9_000)
      ctx.alarm('add', { afterMs: 1 })
      ended.push(node)
    },
  })
  const cluster = await EntityCluster.start({ cell }, { nodes: ['a', 'b', 'c'] })
  const asked = cluster.send('x', 'slow')
  await cluster.world.advance(500)
  cluster.world.pause(owner)
  await cluster.world.advance(6_000)
  cluster.world.resume(owner)
  await cluster.world.advance(3_000)
  t.is(await cluster.during(asked), undefined)
  t.is(ended.length, 2)
  t.notRegex(cluster.log.join(), /has no effect/)
})

test('a second ctx.state is a warning (E8)', async (t) => {
  const cluster = await EntityCluster.start({
    twice: (ctx) => {
      const [first, second] = [ctx.state({ a: 0 }), ctx.state({ b: 0 })]
      return { add: () => [++first.a, ++second.b] }
    },
  })
  await cluster.ask('twice/x', 'add')
  await cluster.restart()
  t.deepEqual(await cluster.ask('twice/x', 'add'), [2, 2])
  t.regex(cluster.log.join(), /\/entities\/twice\/x calls ctx.state or ctx.events twice/)
})

test('events stay without keep, and a stream that resumes before a deleted one fails', async (t) => {
  const cell = (ctx) => {
    const { add, read } = ctx.events({}, () => {}, ctx.key === 'all' ? {} : { keep: 2 })
    const log = async (after) => (await read(after)).map(({ number, event }) => ({ key: number, value: event }))
    return { add: (count) => Array.from({ length: count }, () => add(0)).length, log }
  }
  const cluster = await EntityCluster.start({ cell })
  await cluster.ask('all', 'add', 1_100)
  await cluster.ask('some', 'add', 5)
  await cluster.restart()
  t.is((await cluster.ask('all', 'log', 0))[0].key, 1)
  t.is((await cluster.ask('some', 'log'))[0].key, 4)
  const error = await t.throwsAsync(cluster.during(Array.fromAsync(cluster.ref('some').stream('log', 1))))
  t.regex(error.message, /the events 2 to 3 of .* are deleted/)
})

test('a program that does not take the state leaves it as it is (E8)', async (t) => {
  let hasState = true
  const cluster = await EntityCluster.start({
    cell: (ctx) => {
      const state = hasState ? ctx.state({ n: 0 }) : { n: 0 }
      return { add: () => ++state.n, remind: () => ctx.alarm('add', { afterMs: 3_600_000 }) }
    },
  })
  await cluster.ask('x', 'add')
  hasState = false
  await cluster.restart()
  await cluster.ask('x', 'remind')
  hasState = true
  await cluster.restart()
  t.is(await cluster.ask('x', 'add'), 2)
})

slowTest(
  'a value that is too large or has no encoding fails its own turn, with the key and the limit (E9)',
  async (t) => {
    const cluster = await EntityCluster.start(
      {
        cell: (ctx) => {
          const { state, add } = ctx.events({ n: 0, value: null }, () => {})
          const uses = {
            state: (value) => Object.assign(state, { value }) && null,
            event: add,
            alarm: (value) => ctx.alarm('add', { afterMs: 1 }, value),
            message: (value) => ctx.tell(ctx.entity(protocol('cell'), 'other'), 'add', value),
            answer: (value) => value,
          }
          return {
            add: () => ++state.n,
            use: ([where, bytes]) => {
              state.n = 1_000
              return uses[where](bytes === null ? { deep: [() => {}] } : new Uint8Array(bytes))
            },
          }
        },
      },
      { nodes: ['a', 'b'] },
    )
    let n = 0
    for (const where of ['state', 'event', 'alarm', 'message', 'answer'])
      for (const bytes of [15.5 * MIB, null]) {
        const [error, other] = await cluster.during(
          Promise.all([cluster.send('bad', 'use', [where, bytes]), cluster.send('other', 'add')]),
        )
        t.is(error.outcome, 'failed', where)
        t.regex(error.cause.message, /\/entities\/cell\/bad/)
        t.regex(error.cause.message, bytes === null ? /deep\[0\] is a function/ : /at most 15 MiB/)
        t.deepEqual([other, await cluster.ask('bad', 'add')], [++n, n])
      }
  },
)

slowTest('turns that fit one by one are saved, also if they do not fit one write together (E9)', async (t) => {
  const cluster = await EntityCluster.start({
    cell: (ctx) => {
      const { add, read } = ctx.events({}, () => {})
      return {
        add: (bytes) => add(new Uint8Array(bytes)),
        sizes: async () => (await read()).map(({ event }) => event.length),
      }
    },
  })
  const sizes = [1, 2 * MIB, 2 * MIB + 1, 2, 2.9 * MIB].map(Math.round)
  await cluster.during(Promise.all(sizes.map((bytes) => cluster.send('x', 'add', bytes))))
  t.deepEqual(await cluster.ask('x', 'sizes'), sizes)
})

slowTest('forget deletes 10,000 events of the longest key, and the next event has the number 1 (E9)', async (t) => {
  const cluster = await EntityCluster.start({
    cell: (ctx) => {
      const { add, read } = ctx.events({}, () => {}, { keep: 10_000 })
      return { add: (count) => Array.from({ length: count }, () => add(count)).length, read, forget: ctx.forget }
    },
  })
  const key = '€'.repeat(512)
  for (let i = 0; i < 10; i++) t.is(await cluster.ask(key, 'add', 1_000), 1_000)
  t.is((await cluster.ask(key, 'read', 8_500)).length, 1_000)
  await cluster.during(Promise.all([cluster.send(key, 'forget'), cluster.send(key, 'add', 1)]))
  t.deepEqual(await cluster.ask(key, 'read'), [{ number: 1, event: 1 }])
  await cluster.restart()
  await cluster.world.advance(70_000)
  t.is(await cluster.rows(), 2)
})

for (const supervise of [undefined, stopOnFailure, oneForOne({ decide: () => 'escalate' })])
  slowTest(
    `a set-up that throws reaches the asker, with backoff, under ${supervise?.name ?? 'the default'} (E9)`,
    async (t) => {
      let starts = 0
      let isBroken = true
      const setUp = (ctx) => {
        if (ctx.key === 'bad' && isBroken) throw new Error(`no tenant, attempt ${++starts}`)
        return running({}).cell(ctx)
      }
      const cluster = await EntityCluster.start({ cell: setUp }, { actor: supervise && { supervise } })
      cluster.ref('bad').tell('add')
      for (let i = 0; i < 20; i++) {
        t.regex((await cluster.ask('bad', 'add')).message, /no tenant/)
        t.is(await cluster.ask('good', 'add'), i + 1)
        await cluster.world.advance(100)
      }
      t.true(starts > 2 && starts < 8, `${starts}`)
      isBroken = false
      await cluster.world.advance(3_000)
      t.is(await cluster.ask('bad', 'add'), 2)
    },
  )

slowTest(
  'a set-up whose effects are too large fails like one that throws, and one that forgets handles a message first (E9)',
  async (t) => {
    const setUp = (ctx) => {
      const handlers = running({}).cell(ctx)
      if (ctx.key === 'large') ctx.alarm('add', { afterMs: 1 }, new Uint8Array(16 * MIB))
      else ctx.forget()
      return handlers
    }
    const cluster = await EntityCluster.start({ cell: setUp })
    t.regex((await cluster.ask('large', 'add')).message, /at most 15 MiB/)
    t.deepEqual([await cluster.ask('x', 'add'), await cluster.ask('x', 'add')], [1, 1])
  },
)

slowTest('a follower sees a change of events as soon as its asker, however long it has waited (E11)', async (t) => {
  const cluster = await EntityCluster.start({
    cell: (ctx) => {
      const { add, read } = ctx.events({}, () => {})
      ctx.alarm('add', { cron: '0 0 1 1 *' })
      return { add, count: async () => (await read()).length }
    },
  })
  let seen = 0
  cluster
    .ref('x')
    .follow('count')
    .subscribe((count) => {
      seen = count
    })
  for (let count = 1; count <= 8; count++) {
    await cluster.world.advance(9_500 + 200 * count)
    await cluster.ask('x', 'add')
    await cluster.world.advance(20)
    t.is(seen, count)
  }
})

slowTest('equal followers on several nodes share one evaluation, and each gets a copy (E11)', async (t) => {
  let evaluations = 0
  const view = (_, state, { times }) => {
    evaluations++
    return [state.n * times]
  }
  const cluster = await EntityCluster.start(running({ view }), { nodes: ['a', 'b'], copies: 2 })
  const seen = []
  for (let i = 0; i < 30; i++)
    cluster
      .ref('x', ['a', 'b', 'front'][i % 3])
      .follow('view', { times: 1 + (i % 2) })
      .subscribe((answer) => {
        seen[i] = answer.pop()
      })
  await cluster.world.advance(500)
  evaluations = 0
  await cluster.ask('x', 'add')
  await cluster.world.advance(100)
  t.deepEqual(
    seen,
    Array.from({ length: 30 }, (_, i) => 1 + (i % 2)),
  )
  t.is(evaluations, 2)
})

test('deadlines shrink from an actor over entities to an actor (E12)', async (t) => {
  const hop = async (ctx, _, [left, last]) => {
    await ctx.sleep(100)
    return left === 0
      ? ctx.ask(last, 'left')
      : ctx.ask(ctx.entity(protocol('cell'), `${left}`), 'hop', [left - 1, last])
  }
  const cluster = await EntityCluster.start(running({ hop }))
  const last = cluster.system.spawn(actor('last', (ctx) => ({ left: () => ctx.remainingMs })))
  const first = cluster.system.spawn(actor('first', () => ({ go: () => cluster.ref('x').ask('hop', [2, last]) })))
  const leftMs = await cluster.during(first.ask('go', undefined, { timeoutMs: 1_000 }))
  t.true(leftMs > 500 && leftMs <= 701, `${leftMs}`)
})

test('an entity that awaits itself gets an error, and one that pipes its own answer gets the answer (E12)', async (t) => {
  const own = (ctx) => ctx.entity(protocol('cell'), ctx.key)
  const cluster = await EntityCluster.start(
    running({
      wait: (ctx) => ctx.ask(own(ctx), 'add').catch(({ outcome, reason }) => [outcome, reason]),
      pipe: (ctx) => ctx.pipe(own(ctx).ask('add'), 'add'),
    }),
  )
  t.deepEqual(await cluster.ask('x', 'wait', undefined, { timeoutMs: 50 }), ['not-sent', 'self-ask'])
  await cluster.ask('x', 'pipe')
  await cluster.world.advance(100)
  t.deepEqual(await cluster.ask('x', 'read'), { n: 2 })
})

slowTest(
  'entities on several nodes that wait for one another are reported as a cycle, and work on (E12)',
  async (t) => {
    const visit = async (ctx, _, key) => {
      await ctx.sleep(50)
      return ctx.ask(ctx.entity(protocol('cell'), key), 'add')
    }
    const cluster = await EntityCluster.start(running({ visit }), { nodes: ['a', 'b', 'c'], shards: 3 })
    const visits = ['xy', 'yz', 'zx'].map(([from, to]) => cluster.send(from, 'visit', to, { timeoutMs: 1_000 }))
    t.like(await cluster.during(Promise.all(visits)), [
      { reason: 'timeout' },
      { reason: 'timeout' },
      { reason: 'timeout' },
    ])
    const cycle = cluster.events.find(({ type }) => type === 'ask-cycle')
    t.deepEqual([...cycle.paths].sort(), ['/entities/cell/x', '/entities/cell/y', '/entities/cell/z'])
    t.is(typeof (await cluster.ask('x', 'add')), 'number')
  },
)

test('overdueHandlerMs restarts an entity, and the log and the events name its type and key (E12)', async (t) => {
  const hang = (ctx, state) => {
    ctx.log.warn('hangs')
    state.n = 100
    return new Promise(() => {})
  }
  const cluster = await EntityCluster.start(running({ hang }), { actor: { overdueHandlerMs: 100 } })
  t.like(await cluster.ask('a b', 'hang', undefined, { timeoutMs: 100 }), { reason: 'timeout' })
  t.is(await cluster.ask('a b', 'add'), 1)
  t.true(cluster.log.includes('/entities/cell/a b hangs'))
  const { path, error } = cluster.events.find(({ type }) => type === 'actor-failed')
  t.is(path, '/entities/cell/a b')
  t.regex(error.message, /"hang"/)
  t.like(cluster.system.inspect({ below: path }).actors, [{ path, kind: 'cell', restarts: 1 }])
})

test.serial('asks end when the system stops, and later ones are not sent (E12) [real time]', async (t) => {
  const system = await createSystem({ name: 'a', log: false })
  const ref = entities(
    system,
    entity(protocol('slow'), (ctx) => ({ ping: () => {}, work: () => ctx.sleep(60_000) })),
    { inMemory: true },
  ).get('x')
  const ask = (name) =>
    ref.ask(name, undefined, { timeoutMs: 600_000 }).catch(({ outcome, reason }) => `${outcome} ${reason}`)
  await ask('ping')
  const asks = [ask('work'), ask('work')]
  await system.stop()
  t.deepEqual(await Promise.all([...asks, ask('ping')]), ['unknown stopped', 'unknown stopped', 'not-sent stopped'])
})

slowTest(
  'a follower does not bring back a forgotten entity whose set-up has a schedule, and the next message does',
  async (t) => {
    const cluster = await EntityCluster.start({
      cell: (ctx) => {
        ctx.alarm('add', { cron: '* * * * *' })
        return running({ forget: ctx.forget }).cell(ctx)
      },
    })
    const seen = []
    cluster
      .ref('x')
      .follow('read')
      .subscribe(({ n }) => seen.push(n))
    await cluster.world.advance(60_000)
    await cluster.ask('x', 'forget')
    await cluster.world.advance(130_000)
    t.deepEqual(seen, [0, 1, 0])
    await cluster.ask('x', 'read')
    await cluster.world.advance(60_000)
    t.deepEqual(seen, [0, 1, 0, 1])
  },
)

slowTest('a clean-up that fails after a trial of the set-up is logged', async (t) => {
  const cell = (ctx) => {
    ctx.onStop(() => Promise.reject(new Error('still open')))
    return {}
  }
  const cluster = await EntityCluster.start({ cell }, { nodes: ['a', 'b'] })
  t.like(await cluster.ask('x', 'unknown'), { reason: 'unhandled' })
  t.regex(cluster.log.join(), /a cleanup of entity "x" failed/)
})
