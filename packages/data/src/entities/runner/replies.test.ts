// Laws 27 and 30 of sim/README.md, and aborts, for entities. On virtual time.
import { actor, protocol, relayed } from '@troupe/core'
import { World } from '@troupe/testkit'
import test from 'ava'
import { entities, entity, memoryEngine, query, store } from '../../index.ts'

const Shop = protocol('shop')
const LONG = { timeoutMs: 60_000 }
const outcomeOf = (ask) => ask.catch(({ outcome }) => outcome)

/** The nodes `hosts` run a shop, and `front` only asks it. `charges` has each order whose effect outside of the entity has begun. */
async function start(hosts, { hasEngine = false, ...options } = {}) {
  const world = new World({ seed: 1, mode: 'fifo', turnLimitMs: 60_000 })
  const site = { world, charges: [], seen: [], during: (work) => world.during(work, 300_000) }
  for (const name of [...hosts, 'front'])
    world.add(name, async (node) => {
      const engine = hasEngine ? node.outside(memoryEngine) : null
      const cluster = { seeds: node.others, membership: { minMembers: hosts.length, foundAfterMs: 100 } }
      const system = await node.createSystem({
        ...(hasEngine ? { membership: engine.membership } : cluster),
        log: false,
      })
      store(system, hasEngine ? { engine } : { disk: node.disk })
      const sleep = (ms) => new Promise((resolve) => system.after(ms, resolve))
      const charge = ({ order, ms }) => {
        site.charges.push(order)
        return sleep(ms).then(() => order)
      }
      const bank = system.spawn(actor('bank', () => ({ charge, note: (order) => void site.seen.push(order) })))
      const gone = system.spawn(actor('gone', () => ({})))
      await system.stop(gone)
      const shop = entity(Shop, (ctx) => {
        const state = ctx.state({ begun: 0, sold: 0 })
        return {
          where: query(() => name),
          read: query(() => state),
          deferred(sale) {
            const reply = ctx.reply()
            void charge(sale).then(reply.resolve)
            return reply
          },
          awaited: (sale) => charge(sale),
          nested(sale) {
            const reply = ctx.reply()
            ctx.ask(ctx.entity(Shop, `${ctx.key} till`), 'awaited', sale).then(reply.resolve, reply.reject)
            return reply
          },
          forwarded: (sale) => ctx.forward(ctx.entity(Shop, `${ctx.key} till`), 'awaited', sale),
          poll: query((old) => (name === old ? ctx.reply() : name)),
          busy: () => void bank.tell('charge', { order: 'busy', ms: 1_000 }),
          note: (order) => void site.seen.push(order),
          asks: (order) => ctx.ask(bank, 'note', order),
          forwards: (order) => ctx.forward(bank, 'note', order),
          async sells(order) {
            state.begun++
            await ctx.ask(bank, 'note', order)
            await ctx.ask(bank, 'note', order)
            state.sold++
          },
          toGone: () => ctx.forward(gone),
          relays: () => ctx.ask(gone, 'any').catch((error) => ctx.replyError(relayed(error))),
          throws: () => ctx.ask(gone, 'any').catch((error) => Promise.reject(relayed(error))),
        }
      })
      const all = entities(system, shop, { shards: 1, runsEntities: name !== 'front', ...options })
      if (name === 'front') Object.assign(site, { all, system })
    })
  await world.start()
  site.host = await site.during(site.all.get('x').ask('where', undefined, LONG))
  return site
}

for (const hasEngine of [false, true])
  for (const move of ['stop', 'drain'])
    test(`a ${move} under load fails and repeats no request, engine: ${hasEngine}`, async (t) => {
      const site = await start(['a', 'b', 'c'], { hasEngine })
      const { world, all, during } = site
      let isOver = false
      const sold = []
      const buyers = ['deferred', 'awaited', 'nested', 'forwarded'].flatMap((name) =>
        [300, 470].map(async (ms) => {
          for (let n = 0; !isOver; n++)
            sold.push(await outcomeOf(all.get(`${name} ${ms}`).ask(name, { order: `${name} ${ms} ${n}`, ms })))
        }),
      )
      await world.advance(1_000)
      const sinceMs = world.nowMs
      if (move === 'stop') await during(world.stop(site.host))
      else await during(all.drain((await during(all.status())).nodes.find(({ name }) => name === site.host).id))
      while ((await during(all.get('x').ask('where'))) === site.host) await world.advance(200)
      t.true(world.nowMs - sinceMs < 8_000)
      isOver = true
      await during(Promise.all(buyers))
      t.deepEqual(site.charges.toSorted(), sold.toSorted())
    })

test('a deferred reply that outlasts stopTimeoutMs is unknown, and only that of a query runs again', async (t) => {
  const { world, all, during, host, charges } = await start(['a', 'b', 'c'], { stopTimeoutMs: 1_000 })
  const sale = outcomeOf(all.get('x').ask('deferred', { order: 1, ms: 30_000 }, LONG))
  const poll = all.get('y').ask('poll', host, LONG)
  await world.advance(200)
  await during(world.stop(host))
  t.deepEqual([await during(sale), charges], ['unknown', [1]])
  t.not(await during(poll), host)
})

test('an abort follows an ask into an entity, and undoes no change', async (t) => {
  const { world, all, during, seen, system } = await start(['a'])
  const front = system.spawn(actor('front', (ctx) => ({ pass: () => ctx.forward(all.get('z'), 'asks', 'passed') })))
  await during(all.get('x').ask('busy'))
  const controller = new AbortController()
  const { signal } = controller
  const asks = [
    all.get('queue').ask('awaited', { order: 1, ms: 1_000 }),
    ...[['queue', 'note'], ...['asks', 'forwards', 'sells'].map((name) => [name, name])].map(([key, name]) =>
      all.get(key).ask(name, name, { signal }),
    ),
    front.ask('pass', undefined, { signal }),
  ].map(outcomeOf)
  await world.advance(300)
  controller.abort()
  await during(Promise.all(asks))
  await world.advance(2_000)
  t.deepEqual(seen, ['sells', 'sells'])
  t.deepEqual(await during(all.get('sells').ask('read')), { begun: 1, sold: 1 })
})

test('an ask whose handler has run is never not-sent', async (t) => {
  const { all, during } = await start(['a'])
  const asks = ['toGone', 'relays', 'throws', 'missing'].map((name) => outcomeOf(all.get(name).ask(name)))
  t.deepEqual(await during(Promise.all(asks)), ['unknown', 'unknown', 'unknown', 'not-sent'])
})
