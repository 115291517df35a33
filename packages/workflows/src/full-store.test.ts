import { protocol } from '@troupe/core'
import { entities, entity } from '@troupe/data'
import { slowTest } from '@troupe/test-tools/slow-suite'
import { Site } from './testing/site.ts'

const KINDS = ['job', 'step', 'queue job', 'alarm', 'message'] as const

/** A node whose heap is full after `fill()`. */
async function start() {
  const heap = { usedBytes: 0, limitBytes: 1e9 }
  const site = await Site.start({
    queue: () => ({ rateLimit: { max: 100, perMs: 1_000 } }),
    memory: () => ({ heap: { ...heap }, resident: { usedBytes: 0, limitBytes: 1e9 } }),
  })
  const limitTo = async (limitBytes) => {
    heap.limitBytes = limitBytes
    await site.world.advance(100)
  }
  return { site, fill: () => limitTo(1), free: () => limitTo(1e9) }
}

slowTest('a full store finishes each kind of work that it has accepted, once, and refuses new work', async (t) => {
  const { site, fill, free } = await start()
  for (const kind of KINDS) await site.add(kind, { name: kind, ms: 25_000 })
  await site.add('queue job', ...Array.from({ length: 150 }, (_, i) => ({ name: `waiting ${i}`, ms: 25_000 })))
  await fill()
  for (const kind of KINDS)
    await t.throwsAsync(site.add(kind, { name: `late ${kind}`, ms: 1 }), { message: /refuses writes that add data/ })

  await site.until(() => site.finished.length === 155, 120_000)
  t.is(site.finished.length, 155)
  t.is(await site.during(site.node.flows.get('step').result()), 'step')
  for (const kind of KINDS) t.is(site.startsOf(kind).length, 1, kind)
  t.is(site.starts.length, 155)

  t.deepEqual(
    site.log.filter((line) => !/out of memory for data|has been pending/.test(line)),
    [],
  )

  await free()
  await site.add('queue job', { name: 'later', ms: 1 })
})

slowTest('a run can be cancelled while the store is full', async (t) => {
  const { site, fill } = await start()
  await site.add('step', { name: 'long', ms: 20_000 })
  await fill()
  await site.during(site.node.flows.get('long').cancel())
  await t.throwsAsync(site.during(site.node.flows.get('long').result()), { message: /cancel/ })
})

slowTest('an alarm that keeps adding data waits in a full store, and one that deletes runs', async (t) => {
  const { site, fill, free } = await start()
  const calls = { grow: 0, prune: 0 }
  const log = entity(protocol('log'), (ctx) => ({
    start: () => {
      ctx.alarm('grow', { afterMs: 1_000 })
      ctx.alarm('prune', { cron: '*/5 * * * * *' })
    },
    grow: () => {
      calls.grow++
      ctx.rows('lines').append('line')
      ctx.alarm('grow', { afterMs: 1_000 })
    },
    prune: () => ctx.rows('lines').delete(++calls.prune),
  }))
  await site.during(entities(site.node.system, log, { shards: 1 }).get('a').ask('start'))
  await site.world.advance(3_500)
  await fill()
  await site.world.advance(30_000)
  t.is(calls.grow, 4)
  t.true(calls.prune >= 6)
  await free()
  await site.world.advance(5_000)
  t.true(calls.grow >= 8)
})
