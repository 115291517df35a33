import { statusParts } from '@troupe/core/internal/operations'
import test from 'ava'
import { job } from '../../index.ts'
import { EntityCluster } from '../../testing/entity-cluster.ts'

const HOUR = 3_600_000

/** Accounts whose `credit`, alarm and job throw while `outage.isOn`. */
async function bank(options = {}) {
  const outage = { isOn: true, refuses: false }
  const account = (ctx) => {
    const state = ctx.state({ credits: [] })
    const credit = (payload) => {
      if (outage.refuses) return ctx.replyError(new Error('closed'))
      if (outage.isOn) throw new Error('the check is down')
      state.credits.push(payload)
    }
    return {
      send: ({ to = 'payee', name = 'credit', payloads }) => {
        for (const payload of payloads) ctx.tell(ctx.entity({ id: 'account' }, to), name, payload)
      },
      credit,
      ring: (payload) => ctx.alarm('credit', { afterMs: 1 }, payload),
      start: (payload) => ctx.job('charge', payload, { attempts: 2 }),
      charge: job(async (payload, { commit }) => {
        if (outage.isOn) throw new Error('the card service is down')
        await commit(() => state.credits.push(payload))
      }),
      toSelf: () => ctx.tell(ctx.self, 'credit', () => {}),
      credits: () => state.credits,
    }
  }
  const cluster = await EntityCluster.start({ account }, options)
  const partOf = (system) => [...system.extension(statusParts)].find(({ kind }) => kind === 'entities')
  const status = () => partOf(cluster.systems.get('a')).read()
  const signal = new AbortController().signal
  const act = (request) => cluster.during(partOf(cluster.system).act(request, { signal, onProgress() {} }))
  const letters = () => cluster.during(Array.fromAsync(cluster.entitiesOf().deadLetters()))
  const shown = async () => (await letters()).map(({ key, name, payload, reason }) => [key, name, payload, reason])
  return { cluster, outage, status, act, letters, shown }
}

test('a durable message outlasts a long outage and a restart, and is reported meanwhile (E5)', async (t) => {
  const { cluster, outage, status, shown } = await bank()
  await cluster.ask('payer', 'send', { payloads: [1, 2, 3] })
  await cluster.world.advance(300_000)
  t.like(status().waiting, [{ kind: 'message', message: 'credit', count: 3, key: 'payee', error: 'the check is down' }])
  t.true(status().waiting[0].ageMs > 290_000)
  await cluster.restart()
  await cluster.world.advance(60_000)
  outage.isOn = false
  await cluster.world.advance(11_000)
  t.deepEqual(await cluster.ask('payee', 'credits'), [1, 2, 3])
  t.deepEqual([status().waiting, await shown(), cluster.deadLetters], [[], [], []])
})

test('a failing message is retried while the other entities are evicted (E5)', async (t) => {
  const { cluster, outage } = await bank({ idleMs: 100 })
  await cluster.ask('payer', 'send', { payloads: [1] })
  await cluster.world.advance(120_000)
  outage.isOn = false
  await cluster.world.advance(11_000)
  t.is(await cluster.during(cluster.entitiesOf().count({ prefix: 'payee' })), 1)
})

test('work that an operator gives up keeps its payload through a restart, and returns once and in order', async (t) => {
  const { cluster, outage, act, letters, shown } = await bank({ nodes: ['a', 'b', 'c'] })
  await cluster.ask('payer', 'send', { payloads: [1, new Date(2), 3n] })
  await cluster.ask('other', 'ring', 4)
  await cluster.world.advance(15_000)
  t.deepEqual(await act({ action: 'discard', message: 'credit' }), { moved: 4, missed: [] })
  await cluster.restart(['a', 'b', 'c'])
  t.deepEqual(await shown(), [
    ['other', 'credit', 4, 'discarded'],
    ...[1, new Date(2), 3n].map((payload) => ['payee', 'credit', payload, 'discarded']),
  ])
  outage.isOn = false
  const all = await letters()
  const retried = await cluster.during(Promise.all([...all, ...all].map((letter) => letter.retry())))
  t.deepEqual(retried, [true, true, true, true, false, false, false, false])
  await cluster.world.advance(2_000)
  t.deepEqual(await cluster.ask('payee', 'credits'), [1, new Date(2), 3n])
  t.deepEqual([await cluster.ask('other', 'credits'), await shown()], [[4], []])
})

test('a job without attempts left is a reported dead letter until it is retried or removed', async (t) => {
  const { cluster, outage, status, act, shown } = await bank()
  for (const key of ['one', 'two']) await cluster.ask(key, 'start', key)
  await cluster.world.advance(10_000)
  t.like(status().deadLetters, [{ count: 2, message: 'charge', error: 'the card service is down' }])
  await cluster.restart()
  await cluster.world.advance(10_000)
  t.like(status().deadLetters, [{ count: 2 }])
  outage.isOn = false
  t.deepEqual(await act({ action: 'remove', key: 'two' }), { changed: 1 })
  t.deepEqual(await act({ action: 'retry' }), { changed: 1 })
  await cluster.world.advance(2_000)
  t.deepEqual([await cluster.ask('one', 'credits'), await cluster.ask('two', 'credits')], [['one'], []])
  t.deepEqual([status().deadLetters, await shown()], [[], []])
})

test('a refused message is no fault, can be sent again, and is deleted after 14 days', async (t) => {
  const { cluster, outage, status, act, shown } = await bank()
  outage.refuses = true
  await cluster.ask('payer', 'send', { payloads: [1] })
  await cluster.world.advance(15_000)
  t.deepEqual([status().waiting, status().deadLetters], [[], []])
  t.deepEqual(await act({ action: 'retry' }), { changed: 1 })
  await cluster.world.advance(1_000)
  await cluster.restart(['a'], 13 * 24 * HOUR)
  t.deepEqual(await shown(), [['payee', 'credit', 1, 'refused']])
  await cluster.restart(['a'], 25 * HOUR)
  await cluster.world.advance(60_000)
  t.deepEqual(await shown(), [])
})

test('a message that names a job is kept, and holds up no later one', async (t) => {
  const { cluster, outage, shown } = await bank()
  outage.isOn = false
  await cluster.ask('payer', 'send', { name: 'charge', payloads: [1] })
  await cluster.ask('payer', 'send', { payloads: [2] })
  await cluster.world.advance(1_000)
  t.deepEqual([await shown(), await cluster.ask('payee', 'credits')], [[['payee', 'charge', 1, 'failed']], [2]])
})

test('a ctx.tell to ctx.self that cannot be saved fails its turn', async (t) => {
  const { cluster } = await bank()
  t.like(await cluster.ask('one', 'toSelf'), { outcome: 'failed', cause: { causeCode: 'NOT_SERIALIZABLE' } })
})
