// [slow] [release]
// The laws of messages: E3 to E7 of docs/entities.md, and updates of the program.
import { actor, protocol } from '@troupe/core'
import { statusParts } from '@troupe/core/internal/operations'
import { slowTest, times } from '@troupe/test-tools/slow-suite'
import test from 'ava'
import { EntityCluster } from '../../testing/entity-cluster.ts'

const THREE = { nodes: ['a', 'b', 'c'] }
const List = protocol('list')

/** A list of items. `more` returns further handlers. */
function list(more = () => ({})) {
  return (ctx, node) => {
    const state = ctx.state({ items: [] })
    return {
      where: () => node,
      read: () => state.items,
      push: (item) => state.items.push(item),
      clear: () => void state.items.splice(0),
      send: ([key, ...items]) => {
        for (const item of items) ctx.tell(ctx.entity(List, key), 'push', item)
      },
      forget: () => ctx.forget(),
      ...more(ctx, state, node),
    }
  }
}

const range = (length) => Array.from({ length }, (_, i) => i)

for (const isKilled of [false, true]) {
  const fault = isKilled ? 'a kill' : 'a lost connection'

  slowTest(
    `a repeated request gets its first outcome after ${fault}, in the order of its sender (E3, E4)`,
    async (t) => {
      const cluster = await EntityCluster.start(
        {
          list: list((ctx, state) => ({
            refuse: () => {
              state.items.push('refused')
              return ctx.replyError(Object.assign(new RangeError('too low'), { code: 'LOW' }))
            },
            failIfEmpty: () => {
              if (state.items.length === 0) throw new Error('empty')
              state.items.push('late')
            },
            friend: () => ({ length: state.items.push('friend'), ref: ctx.entity(List, 'y') }),
            large: () => 'x'.repeat(20_000 + state.items.push('large')),
          })),
        },
        { ...THREE, idleMs: 1 },
      )
      const names = ['clear', 'failIfEmpty', 'read', 'refuse', 'friend', 'large']
      const send = async () => {
        const outcomes = []
        for (const name of names) {
          outcomes.push(cluster.send('x', name))
          // The entity leaves memory in between.
          await cluster.world.sleep(30)
        }
        return Promise.all(outcomes)
      }
      const outcomes = await cluster.loseAnswers(await cluster.ask('x', 'where'), send, isKilled)
      t.like(outcomes, [
        undefined,
        { outcome: 'failed', cause: { message: 'empty' } },
        { length: 0 },
        {
          outcome: 'failed',
          reason: 'refused',
          cause: { message: 'too low', causeName: 'RangeError', causeCode: 'LOW' },
        },
        { length: 2, ref: { key: 'y' } },
        { outcome: 'unknown' },
      ])
      t.deepEqual(await cluster.ask('x', 'read'), ['refused', 'friend', 'large'])
    },
  )

  slowTest(`a sender waits while its records are full, and each request counts once after ${fault} (E3)`, async (t) => {
    const pad = 'x'.repeat(12_000)
    const cluster = await EntityCluster.start(
      { list: list((_, state) => ({ edit: (i) => [state.items.push(i), pad] })) },
      THREE,
    )
    const send = () => Promise.all(range(80).map((i) => cluster.send('x', 'edit', i)))
    const answers = await cluster.loseAnswers(await cluster.ask('x', 'where'), send, isKilled)
    t.deepEqual(
      answers.map(([length]) => length - 1),
      range(80),
    )
  })
}

slowTest('after a move a deferred reply is unknown if its turn was saved, and runs again if not (E3)', async (t) => {
  const waiting = (ctx, state) => {
    const replies = []
    return {
      wait: (item) => {
        if (item !== undefined) state.items.push(item)
        return replies[replies.push(ctx.reply()) - 1]
      },
      wake: () => replies.splice(0).map((reply) => reply.resolve('awake')).length,
    }
  }
  const cluster = await EntityCluster.start({ list: list(waiting) }, THREE)
  const node = await cluster.ask('x', 'where')
  const waits = Promise.all([cluster.send('x', 'wait', 'saved'), cluster.send('x', 'wait')])
  await cluster.world.advance(100)
  cluster.world.crash(node)
  t.is(await cluster.ask('x', 'wake'), 1)
  t.like(await cluster.during(waits), [{ outcome: 'unknown' }, 'awake'])
  t.regex((await waits)[0].message, /its outcome is no longer stored/)
  t.deepEqual(await cluster.ask('x', 'read'), ['saved'])
})

slowTest('a request whose task has saved a change does not run again after a move (E3)', async (t) => {
  const later = (ctx, state) => ({
    later: () => {
      const reply = ctx.reply()
      ctx.task(async () => {
        await ctx.sleep(10)
        state.items.push('once')
        await ctx.sleep(10_000)
        reply.resolve()
      })
      return reply
    },
  })
  const cluster = await EntityCluster.start({ list: list(later) }, THREE)
  const node = await cluster.ask('x', 'where')
  const outcome = cluster.send('x', 'later')
  await cluster.world.advance(2_000)
  cluster.world.crash(node)
  t.like(await cluster.during(outcome), { outcome: 'unknown' })
  t.deepEqual(await cluster.ask('x', 'read'), ['once'])
})

slowTest(
  'thousands of deferred replies neither hold up later requests of their sender, nor make writes large (E3)',
  async (t) => {
    const waiting = (ctx, state) => {
      const replies = []
      return {
        wait: () => {
          state.count = replies.push(ctx.reply())
          return replies.at(-1)
        },
        wake: () => replies.map((reply) => reply.resolve(1)).length,
      }
    }
    const cluster = await EntityCluster.start({ list: list(waiting) })
    const waits = range(4_000).map(() => cluster.send('x', 'wait'))
    await cluster.ask('x', 'push', 1)
    t.true((await cluster.bytes()) < 500)
    t.is(await cluster.ask('x', 'wake'), 4_000)
    t.true((await cluster.during(Promise.all(waits))).every((answer) => answer === 1))
  },
)

slowTest('the row of an entity does not grow while an older request of the same sender waits (E3)', async (t) => {
  const cluster = await EntityCluster.start({
    list: list((ctx, state) => ({ wait: () => ctx.reply(), set: (n) => Object.assign(state, { n }).n })),
  })
  void cluster.send('x', 'wait')
  for (const n of range(300)) await cluster.ask('x', 'set', n)
  t.true((await cluster.bytes()) < 1_000)
})

slowTest(
  'a request with an id gets the first outcome from any node, after restarts and forget, for 24 hours (E3)',
  async (t) => {
    let failures = 1
    const more = (ctx, state) => ({
      take: () => state.items.pop() ?? ctx.replyError(new Error('empty')),
      flaky: () => {
        if (failures-- > 0) throw new Error('try again')
        return state.items.push('flaky')
      },
    })
    const cluster = await EntityCluster.start({ list: list(more) }, THREE)
    const ask = (node, name, payload, id) =>
      cluster
        .ref('x', node)
        .ask(name, payload, { id, timeoutMs: 60_000 })
        .catch((error) => error)
    t.like(await cluster.during(ask('a', 'take', undefined, 'take')), { outcome: 'failed' })
    const pushes = ['a', 'b', 'c', 'front'].map((node) => ask(node, 'push', 'tea', 'push'))
    t.deepEqual(await cluster.during(Promise.all(pushes)), [1, 1, 1, 1])
    t.like(await cluster.during(ask('b', 'take', undefined, 'take')), {
      outcome: 'failed',
      cause: { message: 'empty' },
    })
    t.like(await cluster.during(ask('a', 'flaky', undefined, 'flaky')), { outcome: 'failed' })
    t.is(await cluster.during(ask('b', 'flaky', undefined, 'flaky')), 2)
    t.regex((await cluster.during(ask('c', 'clear', undefined, 'push'))).message, /already used for a "push" request/)
    t.like(await cluster.during(ask('c', 'clear', undefined, '')), { outcome: 'not-sent' })
    await cluster.ask('x', 'forget')
    await cluster.restart(['a', 'b', 'c', 'front'], 23 * 3_600_000)
    t.is(await cluster.during(ask('c', 'flaky', undefined, 'flaky')), 2)
    t.deepEqual(await cluster.ask('x', 'read'), [])
    await cluster.restart(['a', 'b', 'c', 'front'], 2 * 3_600_000)
    t.is(await cluster.during(ask('c', 'flaky', undefined, 'flaky')), 1)
  },
)

slowTest(
  'messages of ctx.tell arrive once and in order through kills, splits, merges and restarts of all (E5)',
  async (t) => {
    const more = (ctx, state) => ({
      next: (to) => {
        state.sent = (state.sent ?? 0) + 1
        ctx.tell(ctx.entity(List, to), 'push', [ctx.key, state.sent])
      },
      sent: () => state.sent,
      fill: (bytes) => Object.assign(state, { ballast: new Uint8Array(bytes) }) && undefined,
    })
    const cluster = await EntityCluster.start({ list: list(more) }, { ...THREE, maxShardBytes: 200_000 })
    const senders = range(12).map((i) => `sender ${i}`)
    const shards = new Set()
    let isOver = false
    const load = senders.map(async (key) => {
      while (!isOver)
        await Promise.all([cluster.ref(key).ask('next', 'sink', { timeoutMs: 60_000 }), cluster.world.sleep(150)])
    })
    for (const round of range(times(4, 12))) {
      for (const key of senders) await cluster.ask(key, 'fill', round % 4 < 2 ? 50_000 : 0)
      await cluster.world.advance(3_000 + 7 * round)
      await cluster.restart(round % 4 === 3 ? THREE.nodes : [THREE.nodes[round % 3]], 500)
      await cluster.world.advance(3_000)
      shards.add((await cluster.during(cluster.entitiesOf().status())).shards)
    }
    isOver = true
    await cluster.during(Promise.all(load))
    await cluster.world.advance(5_000)
    const items = await cluster.ask('sink', 'read')
    for (const key of senders)
      t.deepEqual(
        items.filter(([from]) => from === key).map(([, n]) => n - 1),
        range(await cluster.ask(key, 'sent')),
      )
    t.true(shards.size > 1, `${[...shards]}`)
  },
)

test('a message of ctx.tell is handled once, though its acknowledgement is lost for a month (E5)', async (t) => {
  const handled = []
  const cluster = await EntityCluster.start({
    from: (ctx) => ({ send: () => ctx.tell(ctx.entity(protocol('to'), 'y'), 'hear') }),
    to: (ctx) => ({
      hear: () => {
        handled.push(cluster.world.nowMs)
        ctx.forget()
      },
    }),
  })
  await cluster.ask('from/x', 'send')
  await cluster.world.until('the message has not come', () => handled.length > 0)
  // The receiver has saved its turn, and the sender has not deleted the message.
  await cluster.world.advance(10)
  t.is(await cluster.rows('from'), 2)
  await cluster.restart(['a'], 30 * 86_400_000)
  await cluster.world.advance(70_000)
  t.is(handled.length, 1)
  t.is(await cluster.rows('from'), 0)
})

slowTest('the records of delivery do not grow with the senders, and go with a forgotten receiver (E5)', async (t) => {
  const count = (_, state) => ({
    push: () => Object.assign(state, { count: (state.count ?? 0) + 1 }).count,
    count: () => state.count,
  })
  const cluster = await EntityCluster.start({
    from: (ctx) => ({ send: () => ctx.tell(ctx.entity(List, 'sink'), 'push') }),
    list: list(count),
  })
  await cluster.during(Promise.all(range(500).map((i) => cluster.send(`from/${i}`, 'send'))))
  await cluster.world.advance(1_000)
  t.is(await cluster.ask('list/sink', 'count'), 500)
  t.true((await cluster.bytes('list')) < 200)
  await cluster.ask('list/sink', 'forget')
  await cluster.world.advance(65_000)
  await cluster.restart(['a'], 16 * 60_000)
  await cluster.world.advance(3_000)
  t.deepEqual([await cluster.rows('from'), await cluster.rows('list')], [0, 0])
})

for (const nodes of [['a'], ['a', 'b', 'c']])
  slowTest(
    `the records of delivery go when the senders have deleted their messages, on ${nodes.length} nodes (E5)`,
    async (t) => {
      const sink = (ctx) => {
        const state = ctx.state({ count: 0 })
        return { push: () => ++state.count }
      }
      const from = (ctx) => ({ send: () => ctx.tell(ctx.entity(protocol('sink'), 'x'), 'push') })
      const cluster = await EntityCluster.start({ from, sink }, { nodes, shards: 8 })
      const sendAll = () => cluster.during(Promise.all(range(40).map((i) => cluster.send(`from/${i}`, 'send'))))
      await sendAll()
      await cluster.world.advance(1_000)
      t.true((await cluster.bytes('sink')) > 400)

      await cluster.world.advance(65_000)
      await cluster.restart(nodes, 16 * 60_000)

      t.is(await cluster.ask('sink/x', 'push'), 41)
      await cluster.world.advance(1_000)
      t.true((await cluster.bytes('sink')) < 200)
      await sendAll()
      await cluster.world.advance(1_000)
      t.is(await cluster.ask('sink/x', 'push'), 82)
    },
  )

test('a node that resumes after a long pause confirms its claim before it repeats a message (E5)', async (t) => {
  const from = (ctx) => ({ send: () => ctx.tell(ctx.entity(protocol('to'), 'y'), 'hear') })
  const cluster = await EntityCluster.start({ from, to: () => ({ hear: () => {} }) })
  const { types, shards } = cluster.regionOf().type
  const { router } = types.joined.get('to')
  const { region } = router.claimAt('')
  const steps = []
  const { deliver } = region
  let lost = null
  region.deliver = (name, request, transmission) => {
    if (name !== '$request') return deliver.call(region, name, request, transmission)
    steps.push('send')
    if (lost === null) lost = transmission
    else deliver.call(region, name, request, transmission)
  }
  await cluster.ask('from/x', 'send')
  const fence = shards.fence.bind(shards)
  shards.fence = (shard) => steps.push('confirm') && fence(shard)

  cluster.world.setClockError('a', 11 * 60_000)
  router.failed(lost, { outcome: 'unknown', reason: 'unreachable' })
  await cluster.world.advance(2_000)

  t.deepEqual(steps, ['send', 'confirm', 'send'])
})

test('an idle entity is not woken again and again for the records of a type that is gone', async (t) => {
  let hasSenders = true
  const sink = (ctx) => {
    const state = ctx.state({ count: 0 })
    return { push: () => ++state.count }
  }
  const from = (ctx) => ({ send: () => ctx.tell(ctx.entity(protocol('sink'), 'x'), 'push') })
  const cluster = await EntityCluster.start(() => (hasSenders ? { sink, from } : { sink }), { shards: 8 })
  await cluster.during(Promise.all(range(40).map((i) => cluster.send(`from/${i}`, 'send'))))
  await cluster.world.advance(1_000)
  t.is(await cluster.rows('sink'), 2)

  hasSenders = false
  await cluster.restart(['a'], 60_000)
  await cluster.world.advance(5_000)

  t.is(await cluster.rows('sink'), 1)
  t.true((await cluster.bytes('sink')) > 400)
})

test('a refused message is a dead letter, and later ones wait behind a failing one (E5)', async (t) => {
  let failures = 3
  const picky = (ctx, state) => ({
    push: (item) => {
      if (item === 'refused') return ctx.replyError(new Error('not that'))
      if (item === 'poison' || (item === 'flaky' && failures-- > 0)) throw new Error(`no ${item}`)
      return state.items.push(item)
    },
  })
  const cluster = await EntityCluster.start({ list: list(picky) })
  await cluster.ask('x', 'send', ['y', 'first', 'flaky', 'refused', 'poison', 'last'])
  await cluster.world.advance(5_000)
  t.deepEqual(await cluster.ask('y', 'read'), ['first', 'flaky'])
  await cluster.world.advance(60_000)
  t.deepEqual(await cluster.ask('y', 'read'), ['first', 'flaky'])
  t.deepEqual(cluster.deadLetters, ['rejected push /entities/list/y'])
  t.regex(cluster.log.join(), /"push" from \/entities\/list\/x to \/entities\/list\/y is a dead letter: not that/)
})

slowTest('a durable message without a handler waits for a deploy, also if its sender still runs (E5)', async (t) => {
  let isNew = false
  const more = (ctx, state) => ({
    relay: (name) => ctx.tell(ctx.entity(List, 'y'), name, name),
    ...(isNew && { added: (item) => ctx.sleep(1_000).then(() => state.items.push(item)) }),
  })
  const cluster = await EntityCluster.start({ list: list(more) })
  for (const name of ['push', 'added']) await cluster.ask('x', 'relay', name)
  await cluster.world.advance(100_000)
  await cluster.restart()
  await cluster.world.advance(100_000)
  t.regex(cluster.log.join(), /the message "added" of \/entities\/list\/y is waiting/)
  isNew = true
  await cluster.restart()
  await cluster.world.advance(3_000)
  t.deepEqual(await cluster.ask('y', 'read'), ['push', 'added'])
  t.deepEqual(cluster.deadLetters, [])
})

test('a stashed message of ctx.tell outlives a restart (E5)', async (t) => {
  const gated = (ctx, state) => ({
    push: (item) => (state.isOpen ? state.items.push(item) : ctx.stash()),
    open: () => {
      state.isOpen = true
      ctx.unstash()
    },
  })
  const cluster = await EntityCluster.start({ list: list(gated) })
  await cluster.ask('x', 'send', ['y', 1, 2, 3])
  await cluster.world.advance(1_000)
  await cluster.restart()
  await cluster.ask('y', 'open')
  await cluster.restart()
  await cluster.ask('y', 'open')
  t.deepEqual(await cluster.ask('y', 'read'), [1, 2, 3])
})

test('a stashed message of ctx.tell is handled again after a restart, though nobody sends anything (E5)', async (t) => {
  let isBusy = true
  const handled = []
  const cluster = await EntityCluster.start({
    list: list((ctx) => ({ push: (item) => (isBusy ? ctx.stash() : handled.push(item)) })),
  })
  await cluster.ask('x', 'send', ['y', 1, 2])
  await cluster.world.advance(1_000)
  isBusy = false
  await cluster.restart()
  await cluster.world.advance(3_000)
  t.deepEqual(handled, [1, 2])
})

test('unstashed messages of ctx.tell keep their order if one of them fails (E5)', async (t) => {
  let failures = 2
  const gated = (ctx, state) => ({
    push: (item) => {
      if (!state.isOpen) return ctx.stash()
      if (item === 1 && failures-- > 0) throw new Error('not yet')
      return state.items.push(item)
    },
    open: () => Object.assign(state, { isOpen: true }) && ctx.unstash(),
  })
  const cluster = await EntityCluster.start({ list: list(gated) })
  await cluster.ask('x', 'send', ['y', 1, 2, 3])
  await cluster.ask('y', 'open')
  await cluster.world.advance(1_000)
  t.deepEqual(await cluster.ask('y', 'read'), [1, 2, 3])
})

test('an ask of an entity does not overtake its earlier messages to the same receiver (E4, E5)', async (t) => {
  const cluster = await EntityCluster.start({
    list: list((ctx) => ({ check: () => ctx.ask(ctx.entity(List, 'y'), 'read') })),
  })
  const [, items] = await cluster.during(
    Promise.all([cluster.send('x', 'send', ['y', ...range(600)]), cluster.send('x', 'check')]),
  )
  t.deepEqual(items, range(600))
})

test('tells, forwards and asks of one entity to another keep their order (E4, E5)', async (t) => {
  const cluster = await EntityCluster.start({
    list: list((ctx) => ({
      pass: (item) => ctx.forward(ctx.entity(List, 'y'), 'push', item),
      pipe: (item) => ctx.pipe(ctx.ask(ctx.entity(List, 'y'), 'push', item), 'where'),
    })),
  })
  const names = ['pass', 'send', 'pass', 'send', 'pipe', 'send', 'send', 'pipe', 'pass', 'send']
  await cluster.during(Promise.all(names.map((name, i) => cluster.send('x', name, name === 'send' ? ['y', i] : i))))
  await cluster.world.advance(1_000)
  t.deepEqual(await cluster.ask('y', 'read'), range(names.length))
})

slowTest('entities without a disk reach one with a disk after each restart (E5)', async (t) => {
  const cluster = await EntityCluster.start(
    { list: list(), memory: (ctx) => ({ send: (item) => ctx.tell(ctx.entity(List, 'y'), 'push', item) }) },
    { inMemory: ['memory'] },
  )
  for (const item of range(6)) {
    await cluster.ask('memory/x', 'send', item)
    await cluster.world.advance(100)
    if (item === 3) await cluster.restart()
  }
  t.deepEqual(await cluster.ask('list/y', 'read'), range(6))
})

test('a repeated id gets a deferred answer that came after its first asker had given up (E3)', async (t) => {
  const slow = (ctx, state) => ({
    slow: () => {
      const reply = ctx.reply()
      ctx.task(() => ctx.sleep(4_000).then(() => reply.resolve(state.items.push('done'))))
      return reply
    },
  })
  const cluster = await EntityCluster.start({ list: list(slow) })
  t.like(await cluster.ask('x', 'slow', undefined, { id: 'a', timeoutMs: 500 }), { reason: 'timeout' })
  await cluster.world.advance(2_000)
  for (const _ of range(2)) t.is(await cluster.ask('x', 'slow', undefined, { id: 'a' }), 1)
})

test('a durable message whose turn is beyond a limit waits, and its entity answers asks (E9)', async (t) => {
  const cluster = await EntityCluster.start({
    list: list((_, state) => ({ push: (bytes) => state.items.push('x'.repeat(bytes)) })),
  })
  await cluster.ask('x', 'send', ['y', 16_000_000, 1])
  await cluster.world.advance(50)
  t.deepEqual([await cluster.ask('y', 'read'), cluster.deadLetters], [[], []])
})

slowTest(
  'an alarm that fails comes again each second, however often other alarms of its shard come (E7)',
  async (t) => {
    let runs = 0
    const alarms = (ctx) => ({
      tick: () => ctx.alarm('tick', { afterMs: 50 }),
      plan: () => ctx.alarm('fail', { afterMs: 0 }),
      fail: () => {
        throw new Error(`run ${++runs}`)
      },
    })
    const cluster = await EntityCluster.start({ list: list(alarms) })
    await cluster.during(Promise.all([cluster.send('x', 'tick'), cluster.send('y', 'plan')]))
    await cluster.world.advance(2_500)
    t.is(runs, 3)
  },
)

test('an update changes the time and the payload of alarms in the set-up (E7)', async (t) => {
  let version = 1
  const rung = []
  const setUp = (ctx) => {
    ctx.alarm('once', { at: version === 1 ? 8e15 : 1 }, `once ${version}`)
    ctx.alarm('often', { cron: '*/10 * * * * *' }, `often ${version}`)
    return { start: () => {}, once: (text) => rung.push(text), often: (text) => rung.push(text) }
  }
  const cluster = await EntityCluster.start({ list: setUp })
  await cluster.ask('x', 'start')
  version = 2
  await cluster.restart()
  await cluster.world.advance(11_000)
  t.deepEqual([...new Set(rung)].sort(), ['often 2', 'once 2'])
})

test('tells outlive their sender and its deadline, and wait in a queue for hours (E6)', async (t) => {
  const slow = (ctx, state) => ({ slow: (item) => ctx.sleep(400_000).then(() => state.items.push(item)) })
  const cluster = await EntityCluster.start({ list: list(slow) })
  const job = actor('job', (ctx) => ({
    run: (item) => {
      cluster.ref('x').tell('slow', item)
      ctx.stop()
    },
  }))
  for (const item of range(times(2, 20)))
    await cluster.during(cluster.system.spawn(job).ask('run', item, { timeoutMs: 5 }))
  await cluster.world.advance(times(2, 20) * 400_000)
  t.deepEqual(await cluster.ask('x', 'read'), range(times(2, 20)))
})

slowTest('a graceful stop delivers the tells of a node, also those of clean-ups (E6)', async (t) => {
  const cluster = await EntityCluster.start({ list: list() })
  const ref = cluster.ref('x')
  cluster.system.spawn(actor('last', (ctx) => ctx.onStop(() => void ref.tell('push', 'last')) ?? {}))
  for (const item of range(5_000)) ref.tell('push', item)
  await cluster.during(cluster.system.stop())
  await cluster.restart()
  t.deepEqual(await cluster.ask('x', 'read'), [...range(5_000), 'last'])
})

slowTest('tells beyond 64 MiB, and those without a handler, are dead letters (E6)', async (t) => {
  const cluster = await EntityCluster.start({
    list: list((_, state) => ({ size: ({ length }) => state.items.push(length) })),
  })
  for (const _ of range(8)) cluster.ref('x').tell('size', new Uint8Array(10_000_000))
  cluster.ref('x').tell('nothing')
  t.is((await cluster.ask('x', 'read')).length, 6)
  t.deepEqual(
    cluster.deadLetters.map((letter) => letter.split(' ')[0]),
    ['outbound-full', 'outbound-full', 'unhandled'],
  )
})

slowTest('alarms of the set-up come, and are not set again at each start (E7)', async (t) => {
  const alarms = (ctx) => {
    ctx.alarm('once', { afterMs: 5_000 }, 'once')
    ctx.alarm('often', { cron: '*/10 * * * * *' }, 'often')
    ctx.alarm('rarely', { cron: '*/20 * * * * *' }, 'rarely')
    return { stop: () => ctx.alarm('often', null) }
  }
  const setUp = (ctx, node) => {
    const handlers = list(alarms)(ctx, node)
    return { ...handlers, once: handlers.push, often: handlers.push, rarely: handlers.push }
  }
  const cluster = await EntityCluster.start({ list: setUp }, { idleMs: 100 })
  const counts = async () => {
    const items = await cluster.ask('x', 'read')
    return ['once', 'often', 'rarely'].map((name) => items.filter((item) => item === name).length)
  }
  await counts()
  await cluster.world.advance(40_000)
  t.deepEqual(await counts(), [1, 4, 2])
  await cluster.ask('x', 'stop')
  await cluster.world.advance(40_000)
  t.deepEqual(await counts(), [1, 4, 4])
})

slowTest('alarms come after a split and after a merge, while nobody sends anything (E7)', async (t) => {
  const rung = []
  const setUp = (ctx) => {
    const state = ctx.state({ ballast: null })
    return {
      fill: () => {
        state.ballast = new Uint8Array(10_000)
        ctx.alarm('empty', { afterMs: 20_000 })
        ctx.alarm('ring', { afterMs: 60_000 })
      },
      empty: () => Object.assign(state, { ballast: null }) && rung.push('empty'),
      ring: () => rung.push('ring'),
    }
  }
  const cluster = await EntityCluster.start({ file: setUp }, { maxShardBytes: 100_000 })
  const shards = async () => (await cluster.during(cluster.entitiesOf().status())).shards
  await cluster.during(Promise.all(range(16).map((i) => cluster.send(`${i}`, 'fill'))))
  await cluster.world.advance(19_000)
  t.true((await shards()) > 1)
  await cluster.world.advance(40_000)
  t.deepEqual([rung.length, await shards()], [16, 1])
  await cluster.world.advance(2_000)
  t.is(rung.length, 32)
})

slowTest('an alarm without a handler waits for a program that has one (E7)', async (t) => {
  let isNew = true
  const program = () => ({
    list: list((ctx, state) => ({
      plan: () => ctx.alarm('remind', { afterMs: 1_000 }),
      ...(isNew && { remind: () => state.items.push('reminded') }),
    })),
  })
  const cluster = await EntityCluster.start(program)
  await cluster.ask('x', 'plan')
  isNew = false
  await cluster.restart()
  await cluster.world.advance(10_000)
  t.is(await cluster.ask('x', 'push', 'works'), 1)
  t.regex(cluster.log.join(), /the alarm "remind" of \/entities\/list\/x is waiting/)
  isNew = true
  await cluster.restart()
  await cluster.world.advance(3_000)
  t.deepEqual(await cluster.ask('x', 'read'), ['works', 'reminded'])
})

for (const [what, use, expected] of [
  ['message', (cluster) => cluster.ask('x', 'added', 'message'), ['message']],
  ['alarm', (cluster) => cluster.ask('x', 'plan'), ['alarm']],
  ['durable message', (cluster) => cluster.ask('y', 'relay'), ['durable message']],
])
  slowTest(
    `a node that lacks the handler of a new ${what} lends its shard to an updated node, and takes it back`,
    async (t) => {
      const updated = new Set()
      const program = (node) => {
        const isNew = updated.has(node)
        return {
          list: list((ctx, state) => ({
            plan: () => ctx.alarm('added', { afterMs: 100 }, 'alarm'),
            relay: () => ctx.tell(ctx.entity(List, 'x'), 'added', 'durable message'),
            ...(isNew && { added: (item) => state.items.push(item) }),
          })),
        }
      }
      const cluster = await EntityCluster.start(program, { ...THREE, spread: false })
      const first = await cluster.ask('x', 'where')
      t.like(await cluster.ask('x', 'added'), { outcome: 'not-sent', reason: 'unhandled' })
      const other = THREE.nodes.find((node) => node !== first)
      updated.add(other)
      await cluster.restart([other], 1_000)
      await cluster.world.advance(3_000)
      await use(cluster)
      await cluster.world.advance(3_000)
      t.deepEqual([await cluster.ask('x', 'read'), await cluster.ask('x', 'where')], [expected, other])
      cluster.world.crash(other)
      t.deepEqual(await cluster.ask('x', 'read', undefined, { timeoutMs: 3_000 }), expected)
    },
  )

slowTest(
  'a newer state, a ref to a new type and a message to it pass through nodes with the older program',
  async (t) => {
    const updated = new Set(['a', 'b', 'c', 'front'])
    const program = (node) => {
      const isNew = updated.has(node)
      const setUp = (ctx) => {
        const state = ctx.state({ n: 0 }, { version: isNew && ctx.key === 'newer' ? 2 : 1 })
        return {
          where: () => node,
          add: () => ++state.n,
          befriend: () => Object.assign(state, { friend: ctx.entity(List, 'x') }).n,
          greet: () => ctx.tell(state.friend, 'push', 'hello'),
        }
      }
      return isNew ? { cell: setUp, list: list() } : { cell: setUp }
    }
    const cluster = await EntityCluster.start(program, THREE)
    await cluster.ask('newer', 'add')
    await cluster.ask('other', 'befriend')
    const [kept, ...others] = THREE.nodes
    for (const node of others) updated.delete(node)
    await cluster.restart(THREE.nodes)
    cluster.world.crash(kept)
    t.true(others.includes(await cluster.ask('other', 'where')))
    await cluster.ask('other', 'greet')
    t.like(await cluster.ask('newer', 'add', undefined, { timeoutMs: 2_000 }), { reason: 'timeout' })
    t.regex(cluster.log.join(), /\/entities\/cell\/newer has version 2.*redeploy the newer program/)
    await cluster.restart([kept])
    t.is(await cluster.ask('newer', 'add'), 2)
    updated.add(others[0])
    await cluster.restart([others[0]])
    await cluster.world.advance(10_000)
    t.deepEqual(await cluster.ask('list/x', 'read'), ['hello'])
  },
)

test('the status counts active and failing entities, overdue alarms and undelivered messages', async (t) => {
  let isBroken = true
  const cluster = await EntityCluster.start({
    cell: (ctx) => {
      if (ctx.key === 'broken' && isBroken) throw new Error('no start')
      return {
        send: () => {
          ctx.tell(ctx.entity({ id: 'cell' }, 'broken'), 'ring')
          ctx.tell(ctx.entity({ id: 'cell' }, 'broken'), 'ring')
          ctx.alarm('ring', { afterMs: 0 })
        },
        ring: () => {
          if (isBroken) throw new Error('not now')
        },
      }
    },
  })
  const counts = () => [...cluster.system.extension(statusParts)].find(({ kind }) => kind === 'entities').read()
  await cluster.ask('x', 'send')
  await cluster.world.advance(6_000)
  t.like(counts(), { active: 2, overdueAlarms: 1, undelivered: 2, failing: 1 })
  isBroken = false
  await cluster.world.advance(6_000)
  t.like(counts(), { active: 2, overdueAlarms: 0, undelivered: 0, failing: 0 })
})

slowTest('a tell reaches the node with its handler although the connection to that node is reset (E6)', async (t) => {
  const handled = []
  let owner = ''
  const cell = (_, node) => ({
    where: () => node,
    ...(owner !== '' && node !== owner && { added: () => void handled.push(node) }),
  })
  const cluster = await EntityCluster.start({ cell }, { nodes: ['a', 'b'] })
  owner = await cluster.ask('x', 'where')
  const other = owner === 'a' ? 'b' : 'a'
  const { network } = cluster.world
  network.hold(other, owner)
  cluster.ref('x').tell('added')
  await cluster.world.advance(200)
  network.reset(other, owner)
  network.release(other, owner)
  await cluster.world.advance(10_000)
  t.deepEqual([handled, cluster.deadLetters], [[other], []])
})
