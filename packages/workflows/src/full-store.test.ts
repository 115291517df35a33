import { slowTest } from '../../../scripts/testing/slow-suite.ts'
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
