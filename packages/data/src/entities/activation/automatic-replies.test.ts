// [slow]
import { protocol } from '@troupe/core'
import { World } from '@troupe/testkit'
import test from 'ava'
import { entities, entity, memoryEngine, store } from '../../index.ts'
import { AUTOMATIC_PREFIX } from '../format/request-ids.ts'

const note = entity(protocol('note'), (ctx) => {
  const state = ctx.state({ text: '' })
  return {
    set(text) {
      state.text = text
      return text
    },
    get: () => state.text,
    clear: () => ctx.forget(),
  }
})

/** An engine whose commits take 100 ms, and whose listings pass through `onList`. */
function slowEngine(clock, onList) {
  const engine = memoryEngine(clock)
  const connect = engine.connect.bind(engine)
  engine.connect = (system) => {
    const database = connect(system)
    const late = (value) => new Promise((resolve) => system.after(100, () => resolve(value)))
    return {
      ...database,
      commit: (...values) => database.commit(...values).then(late),
      commitAll: (...values) => database.commitAll(...values).then(late),
      list: (...values) => database.list(...values).then(onList),
    }
  }
  return engine
}

async function start(onList) {
  const world = new World({ seed: 1, mode: 'fifo', turnLimitMs: 60_000 })
  let engine = null
  let ref = null
  world.add('a', async (node) => {
    const system = await node.createSystem({ membership: { foundAfterMs: 10 }, log: false })
    engine ??= slowEngine(system.clock, onList)
    store(system, { engine })
    ref = entities(system, note, { shards: 1 }).get('ada')
  })
  await world.start()
  const ask = (name, text, id) => ref.ask(name, text, { timeoutMs: 60_000, ...(id && { id: AUTOMATIC_PREFIX + id }) })
  return { world, ask, during: (work) => world.during(work, 120_000) }
}

test('a slow erasure of replies overwrites no later state', async (t) => {
  let listing = Promise.resolve()
  let endListing = null
  const { world, ask, during } = await start((pages) => listing.then(() => pages))
  await during(ask('set', 'private', 'first'))
  listing = new Promise((resolve) => {
    endListing = resolve
  })
  const cleared = ask('clear')
  await world.advance(1_500)
  const older = ask('set', 'older')
  await world.advance(20)
  endListing()
  await world.advance(20)
  await during(Promise.all([cleared, older, ask('set', 'newer')]))
  world.crash('a')
  await during(world.boot('a'))
  t.is(await during(ask('get')), 'newer')
})

test('repeated calls of ctx.forget erase each reply, and list it at most once', async (t) => {
  let listed = 0
  const { ask, during } = await start((pages) => {
    for (const { rows } of pages) listed += rows.length
    return pages
  })
  const ids = [...'abcdefghij']
  for (const id of ids) await during(Promise.all([ask('set', 'private', id), ask('clear')]))
  t.true(listed <= ids.length, `${listed} rows were listed`)
  for (const id of ids) t.is((await t.throwsAsync(during(ask('set', 'private', id)))).outcome, 'unknown')
})
