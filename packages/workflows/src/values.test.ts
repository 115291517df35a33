import { isDeepStrictEqual } from 'node:util'
import { createSystem, protocol } from '@troupe/core'
import { entities, entity, keyspace, memoryEngine, store } from '@troupe/data'
import { manualRuntime, within } from '@troupe/testkit'
import test from 'ava'
import { queue, workflow, workflows } from './index.ts'

const Box = protocol('box')
const box = entity(Box, (ctx) => {
  const state = ctx.state({ value: null })
  return {
    put(value) {
      state.value = value
    },
    take: () => state.value,
  }
})
const Echo = protocol('echo')
const echo = workflow(Echo, (ctx, input) => ctx.step('echo', () => input))

/** Starts a node, and returns a writer and a reader for each kind of stored data. */
async function start(runtime, engine) {
  const log = []
  const system = await createSystem({ name: 'a', runtime, log: (level, _, line) => level === 'warn' && log.push(line) })
  store(system, { engine })
  const opening = [entities(system, box), keyspace(system, 'rows'), workflows(system, echo), queue(system, 'jobs')]
  const [boxes, rows, runs, jobs] = await within(runtime, Promise.all(opening), 60_000)
  const places = {
    entity: [(value) => boxes.get('k').ask('put', value), () => boxes.get('k').ask('take')],
    keyspace: [(value) => rows.put('k', value), async () => (await rows.get('k')).value],
    workflow: [(value) => runs.run('k', value), () => runs.get('k').result()],
    queue: [(value) => jobs.add(value, { id: 'k' }), async () => (await jobs.get('k')).payload],
  }
  return { system, log, places: Object.entries(places) }
}

test('a stored value has its classes after a restart, and one with hidden state is refused before (law 31)', async (t) => {
  class Price {
    currency = 'EUR'
    #cents = 450
    get cents() {
      return this.#cents
    }
  }
  const value = {
    bytes: Buffer.from('tea'),
    vector: Float16Array.of(0.5),
    days: [Temporal.PlainDate.from('2027-03-01')],
    error: Object.assign(new Error('gone'), { code: 'ENOENT' }),
  }
  const facts = ({ bytes, vector, days, error }) => [bytes, vector, days[0].year, error.code]
  const runtime = manualRuntime()
  const engine = memoryEngine(runtime.clock)
  const before = await start(runtime, engine)
  for (const [name, [write]] of before.places) {
    const refused = (async () => write({ price: new Price() }))()
    await t.throwsAsync(within(runtime, refused, 60_000), { message: /an instance of Price/ }, name)
    await within(runtime, write(value), 60_000)
  }
  t.deepEqual(before.log, [])
  await within(runtime, before.system.stop(), 60_000)

  for (const [name, [, read]] of (await start(runtime, engine)).places)
    t.true(isDeepStrictEqual(facts(await within(runtime, read(), 60_000)), facts(value)), name)
})
