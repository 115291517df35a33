import { protocol } from '@troupe/core'
import { statusParts } from '@troupe/core/internal/operations'
import { slowTest } from '@troupe/test-tools/slow-suite'
import { World } from '@troupe/testkit'
import test from 'ava'
import * as fc from 'fast-check'
import { entities, entity, memoryEngine, store } from '../index.ts'
import { evenStarts } from '../rows/partition.ts'
import { partsForCount, partsForCut, spanOf } from './splits.ts'

const KEYS = Array.from({ length: 60 }, (_, i) => `${i}`)

/** Counters whose `work` takes 100 ms. A node reads `settings` at its start. */
function clusterOf(settings = {}) {
  const world = new World({ seed: 1 })
  const [nodes, log] = [[], []]
  const program = (index) => async (node) => {
    const { types = 1, storeOptions, options } = settings
    const engine = node.outside(memoryEngine)
    const system = await node.createSystem({
      membership: engine.membership,
      log: (level, _, line) => void (['warn', 'error'].includes(level) && log.push(line)),
    })
    const data = store(system, { engine, ...storeOptions })
    const setup = (ctx) => {
      const state = ctx.state({ n: 0 })
      return {
        add: () => ++state.n,
        later: (afterMs) => ctx.alarm('add', { afterMs }),
        work: () => node.compute(100) ?? ++state.n,
        fence: () => ctx.fence,
      }
    }
    const definition = (i) => entity(protocol(`type-${i}`), setup, { index: { n: ({ n }) => n } })
    const all = Array.from({ length: types }, (_, i) => entities(system, definition(i), options))
    nodes[index] = { system, engine, data, all, counters: all[0] }
  }
  const ask = (key, ...message) => nodes[0].counters.get(key).ask(...message)
  return {
    ...{ world, nodes, log, settings },
    async growTo(size) {
      for (let i = nodes.length; i < size; i++) world.add(`n${i}`, program(i))
      await world.start()
    },
    async restart() {
      await world.during(Promise.all(nodes.map((_, i) => world.stop(`n${i}`))))
      await world.start()
      await world.advance(3_000)
    },
    askAll: (...message) => world.during(Promise.all(KEYS.map((key) => ask(key, ...message)))),
    offer: (perSecond, forMs, keyOf = (i) => `${i % 200}`) =>
      world.offer({ perSecond, forMs, request: (i) => ask(keyOf(i), 'work') }),
    status: () => world.during(nodes[0].counters.status()),
  }
}

test('the shards for a raised count have that count, and own each position once', async (t) => {
  await fc.assert(
    fc.property(fc.integer({ min: 1, max: 20 }), fc.nat(100), (roots, added) => {
      const parts = evenStarts(roots).map((_, i) => partsForCount(i + 1, roots, roots + added))
      const spans = parts.flat().map((shard) => spanOf(shard, roots))
      t.is(spans.length, roots + added)
      t.is(String(['', ...spans.map(({ to }) => to)]), String([...spans.map(({ from }) => from), null]))
      t.is(String(parts.map(([first]) => spanOf(first, roots).from)), String(evenStarts(roots)))
    }),
  )
})

test('a split separates two busy keys that are close together', (t) => {
  const cuts = Object.entries({ a1000000: 0, a9000000: 0.5 })
  const parts = partsForCut(1, 1, cuts, { side: 'from', at: 'a9000000' })
  t.is(spanOf(parts.find(({ moves }) => moves).shard, 1).from, 'a8000000')
})

slowTest('a raised `shards` waits for the release, and keeps all states, alarms and indexes (P5)', async (t) => {
  const { world, nodes, settings, growTo, restart, askAll, status, log } = clusterOf({
    options: { shards: 3 },
    storeOptions: { keepRelease: '0.2' },
  })
  await growTo(2)
  await askAll('add')
  await askAll('later', 15_000)
  settings.options = { shards: 14 }
  await restart()
  t.is((await status()).shards, 3)
  t.regex(log.join(), /gets its 14 shards once the cluster has raised its release/)
  settings.storeOptions = {}
  await restart()
  await world.advance(15_000)
  t.like(await status(), { shards: 14, moving: 0, nodes: [{ copies: 7 }, { copies: 7 }] })
  t.is((await world.during(nodes[1].counters.page({ where: { n: 2 }, limit: 100 }))).items.length, KEYS.length)
})

slowTest('a lowered `shards` keeps the shards, and logs a warning (P5)', async (t) => {
  const { settings, growTo, restart, askAll, status, log } = clusterOf({ options: { shards: 12 } })
  await growTo(1)
  await askAll('add')
  settings.options = { shards: 2 }
  await restart()
  t.is((await status()).shards, 12)
  t.regex(log.join(), /keeps at least 12 shards/)
})

slowTest('entities continue from the stored states after a rewind to before a split', async (t) => {
  const { world, nodes, growTo, askAll, offer, status } = clusterOf({ options: { shards: 1 } })
  await growTo(2)
  await askAll('add')
  const rewind = nodes[0].engine.snapshot()
  await offer(8, 20_000)
  t.true((await status()).shards > 1)
  rewind()
  await world.advance(2_000)
  t.deepEqual(new Set(await askAll('add')), new Set([2]))
})

slowTest('a busy type on an engine uses added nodes without a failure, and stays in place (P1, P2)', async (t) => {
  const { growTo, offer, askAll, status } = clusterOf({ options: { shards: 2 } })
  await growTo(2)
  await offer(16, 12_000)
  await growTo(4)
  for (const [perSecond, forMs] of [
    [16, 20_000],
    [30, 40_000],
  ]) {
    const { offered, answered } = await offer(perSecond, forMs)
    t.is(answered, offered)
  }
  t.true((await status()).nodes.every(({ copies }) => copies > 0))
  const fences = await askAll('fence')
  await offer(30, 40_000)
  t.deepEqual(await askAll('fence'), fences)
})

slowTest('a costly type on an engine gets two shards for each node at a low load (P8) [release]', async (t) => {
  const { world, growTo, offer, status } = clusterOf()
  await growTo(9)
  await world.advance(3_000)
  t.is((await status()).shards, 16)
  await offer(2, 30_000)
  t.like(await status(), { shards: 32, moving: 0 })
})

slowTest('neither light load nor a hot key splits a type on an engine, and the key is named (P4)', async (t) => {
  const { nodes, growTo, offer, status } = clusterOf({ options: { shards: 1 } })
  await growTo(2)
  await offer(9, 20_000, () => 'hot')
  const parts = nodes.flatMap(({ system }) => [...system.extension(statusParts)])
  t.like(
    parts.flatMap((part) => part.read().hotKeys ?? []),
    [{ key: 'hot' }],
  )
  await offer(1, 20_000, () => 'hot')
  await offer(2, 20_000)
  t.is((await status()).shards, 1)
})

slowTest('added nodes get their share of many small types on an engine', async (t) => {
  const { world, nodes, growTo } = clusterOf({ types: 15, options: { shards: 2 } })
  await growTo(2)
  await world.advance(3_000)
  await growTo(6)
  await world.advance(40_000)
  const counts = (await world.during(nodes[0].data.status())).nodes.map(({ copies }) => copies)
  t.true(Math.max(...counts) <= 1.3 * 5, String(counts))
})
