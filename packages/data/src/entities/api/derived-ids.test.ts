import { statusParts } from '@troupe/core/internal/operations'
import test from 'ava'
import { EntityCluster } from '../../testing/entity-cluster.ts'

const NODES = ['a', 'b', 'c']
const Payee = { id: 'payee' }

/** `pay` asks the payee twice, and then waits or throws as `hooks.after` does. */
async function bank({ way = 'ctx.ask', nodes = NODES } = {}) {
  const hooks = { after: async (_node) => {}, cents: () => 30 }
  const payer = (ctx, node) => {
    const state = ctx.state({ paid: 0, isOpen: false })
    const deposit = (cents) => {
      if (way === 'ctx.ask') return ctx.ask(ctx.entity(Payee, 'shop'), 'deposit', cents)
      const shop = way === 'ctx.entity' ? ctx.entity(Payee, 'shop') : cluster.entitiesOf('payee', node).get('shop')
      return shop.ask('deposit', cents)
    }
    const pay = async () => {
      const balances = [await deposit(hooks.cents()), await deposit(30)]
      await hooks.after(node)
      state.paid += 60
      return balances
    }
    return {
      pay,
      message: () => ctx.tell(ctx.self, 'pay'),
      alarm: () => ctx.alarm('pay', { at: 0 }),
      stashed: () => ctx.tell(ctx.self, 'payWhenOpen'),
      payWhenOpen: () => (state.isOpen ? pay() : ctx.stash()),
      open() {
        state.isOpen = true
        ctx.unstash()
      },
      read: () => ctx.ask(ctx.entity(Payee, 'shop'), 'balance'),
      payLater() {
        const reply = ctx.reply()
        ctx.task(async () => reply.resolve(await pay()))
        return reply
      },
      paid: () => state.paid,
    }
  }
  const payee = (ctx) => {
    const state = ctx.state({ cents: 0 })
    return { deposit: (cents) => (state.cents += cents), balance: () => state.cents }
  }
  const cluster = await EntityCluster.start({ payer, payee }, { nodes })
  const totals = async () => [await cluster.ask('ada', 'paid'), await cluster.ask('payee/shop', 'balance')]
  /** Kills the node of the next `pay` after its asks. */
  const crashOnce = () => {
    hooks.after = (node) => {
      hooks.after = async () => {}
      cluster.system.after(0, () => cluster.world.crash(node))
      return new Promise(() => {})
    }
  }
  return { cluster, hooks, totals, crashOnce }
}

for (const way of ['ctx.ask', 'ctx.entity', 'get'])
  test(`a request that a failover repeats makes each ask by ${way} once, and gets its first answer (E3)`, async (t) => {
    const { cluster, totals, crashOnce } = await bank({ way })
    crashOnce()
    t.deepEqual(await cluster.ask('ada', 'pay'), [30, 60])
    t.deepEqual(await cluster.ask('ada', 'pay'), [90, 120])
    t.deepEqual(await totals(), [120, 120])
  })

for (const start of ['message', 'alarm', 'stashed'])
  test(`the asks of a ${start} take effect once through a failover, and again for the next one (E3)`, async (t) => {
    const { cluster, totals, crashOnce } = await bank()
    crashOnce()
    for (const paid of [60, 120, 180]) {
      await cluster.ask('ada', start)
      await cluster.world.advance(1_000)
      await cluster.ask('ada', 'open')
      await cluster.world.advance(30_000)
      t.deepEqual(await totals(), [paid, paid])
    }
  })

test('a durable message that fails for days makes its asks once (E3)', async (t) => {
  const { cluster, hooks, totals } = await bank({ nodes: ['a'] })
  hooks.after = () => Promise.reject(new Error('the printer is down'))
  await cluster.ask('ada', 'message')
  for (let i = 0; i < 3; i++) {
    await cluster.world.advance(20_000)
    await cluster.restart(['a'], 20 * 3_600_000)
  }
  hooks.after = async () => {}
  await cluster.world.advance(30_000)
  t.deepEqual(await totals(), [60, 60])
})

test('the task of a deferred reply makes its asks once through a failover (E3)', async (t) => {
  const { cluster, totals, crashOnce } = await bank({ way: 'get' })
  crashOnce()
  t.deepEqual(
    [await cluster.ask('ada', 'payLater'), await totals()],
    [
      [30, 60],
      [60, 60],
    ],
  )
})

/** A payer whose `pay` makes asks, and then throws while `outage.isOn`. */
async function outageAfter(asks) {
  const outage = { isOn: true }
  let calls = 0
  const payer = (ctx) => {
    const state = ctx.state({ paid: 0 })
    return {
      message: () => ctx.tell(ctx.self, 'pay'),
      cron: () => ctx.alarm('pay', { cron: '*/5 * * * *', backoff: { maxMs: 5_000 } }),
      async pay() {
        await asks(ctx.entity(Payee, 'shop'), outage)
        if (outage.isOn) throw new Error('the printer is down')
        state.paid += 30
      },
      paid: () => state.paid,
    }
  }
  const payee = (ctx) => {
    const state = ctx.state({ cents: 0 })
    return {
      deposit: () => (state.cents += 30),
      flaky() {
        if (++calls === 1) throw new Error('once')
        state.cents += 30
      },
      deferred() {
        const reply = ctx.reply()
        state.cents += 30
        ctx.task(() => ctx.sleep(10).then(() => reply.resolve('done')))
        return reply
      },
      forwarded: () => ctx.forward(ctx.entity(Payee, 'other'), 'balance'),
      withdraw: () => (state.cents -= 30),
      close() {
        ctx.forget()
        return 'receipt'
      },
      balance: () => state.cents,
    }
  }
  const cluster = await EntityCluster.start({ payer, payee })
  const totals = async () => [await cluster.ask('ada', 'paid'), await cluster.ask('payee/shop', 'balance')]
  return { cluster, outage, totals }
}

for (const [name, asks, cents] of [
  ['a deferred reply', (shop) => shop.ask('deferred'), 30],
  ['a forward', (shop) => shop.ask('forwarded'), 0],
  ['a retry of its own', (shop) => shop.ask('flaky').catch(() => shop.ask('flaky')), 30],
  ['an erased entity', (shop) => shop.ask('close'), 0],
  ['a read before it', (shop) => shop.ask('balance').then(() => shop.ask('deposit')), 30],
])
  test(`a failing message ends, and has its effect once, after an ask with ${name} (E3, E5)`, async (t) => {
    const { cluster, outage, totals } = await outageAfter(asks)
    await cluster.ask('ada', 'message')
    await cluster.world.advance(5_000)
    outage.isOn = false
    await cluster.world.advance(11_000)
    t.deepEqual(await totals(), [30, cents])
  })

for (const start of ['message', 'id'])
  test(`a handler that takes its ask back and throws makes it again after a restart: ${start} (E3)`, async (t) => {
    const { cluster, outage, totals } = await outageAfter(async (shop, { isOn }) => {
      await shop.ask('deposit')
      if (isOn) await shop.ask('withdraw')
    })
    const pay = () => cluster.ask('ada', 'pay', undefined, { id: 'order-1' })
    await (start === 'id' ? pay() : cluster.ask('ada', 'message'))
    await cluster.world.advance(5_000)
    outage.isOn = false
    await cluster.restart()
    await (start === 'id' ? pay() : cluster.world.advance(15_000))
    t.deepEqual(await totals(), [30, 30])
  })

test('the attempts of a cron alarm make its ask once, and its next time makes it again (E3)', async (t) => {
  const { cluster, outage, totals } = await outageAfter((shop) => shop.ask('deposit'))
  await cluster.ask('ada', 'cron')
  await cluster.world.advance(320_000)
  outage.isOn = false
  await cluster.world.advance(6_000)
  t.deepEqual(await totals(), [30, 30])
  await cluster.world.advance(300_000)
  t.deepEqual(await totals(), [60, 60])
})

test('a message that is given up and sent again does not repeat its ask (E3)', async (t) => {
  const { cluster, outage, totals } = await outageAfter((shop) => shop.ask('deposit'))
  await cluster.ask('ada', 'message')
  await cluster.world.advance(15_000)
  const { act } = [...cluster.system.extension(statusParts)].find(
    ({ kind, name }) => kind === 'entities' && name === 'payer',
  )
  const options = { signal: new AbortController().signal, onProgress() {} }
  t.like(await cluster.during(act({ action: 'discard' }, options)), { moved: 1 })
  t.like(await cluster.during(act({ action: 'retry' }, options)), { changed: 1 })
  await cluster.restart()
  outage.isOn = false
  await cluster.world.advance(15_000)
  t.deepEqual(await totals(), [30, 30])
})

test('a repeated handler whose ask has another payload fails, and changes nothing more', async (t) => {
  const { cluster, hooks, totals, crashOnce } = await bank()
  let cents = 30
  hooks.cents = () => cents++
  crashOnce()
  t.regex((await cluster.ask('ada', 'pay')).message, /earlier run of the asking handler .* or pass an id/)
  t.deepEqual(await totals(), [0, 60])
})

test('an ask of a handler that only reads stores nothing', async (t) => {
  const { cluster } = await bank({ nodes: ['a'] })
  t.is(await cluster.ask('ada', 'read'), 0)
  t.is(await cluster.rows('payee'), 0)
})

test('an id with another payload is refused, and one with an equal payload from another node is a retry (E3)', async (t) => {
  const shelf = (ctx) => {
    const state = ctx.state({ count: 0 })
    return { put: () => ++state.count }
  }
  const cluster = await EntityCluster.start({ shelf }, { nodes: NODES })
  const put = (node, payload) =>
    cluster.during(
      cluster
        .ref('one', node)
        .ask('put', payload, { id: 'first', timeoutMs: 60_000 })
        .catch((error) => error.cause.causeCode),
    )
  const price = { toJSON: () => ({ cents: 5 }) }
  for (const node of NODES) {
    const self = cluster.ref('one', node)
    t.is(await put(node, { at: new Date(1), price, tags: new Set(['a']), self }), 1)
    t.is(await put(node, { self, tags: new Set(['a']), price: { cents: 5 }, at: new Date(1) }), 1)
    t.is(await put(node, { at: new Date(2), price, tags: new Set(['a']), self }), 'IDEMPOTENCY_KEY_REUSED')
  }
})
