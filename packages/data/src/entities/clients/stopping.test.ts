// Tests of the requests of clients whose server stops, on virtual time.
import { protocol } from '@troupe/core'
import test from 'ava'
import { EntityCluster, FRONT } from '../../testing/entity-cluster.ts'
import { entitiesOf } from '../api/exposure.ts'
import { entities } from './client.ts'

const TYPES = ['notes', 'tags']

async function setUp() {
  const slow = (ctx) => ({ wait: (ms) => ctx.sleep(ms).then(() => 'done') })
  const expose = TYPES.map((type) => entitiesOf(protocol(type), { messages: ['wait'], allow: () => true }))
  const system = { admit: () => ({ id: 'ada' }), expose }
  const cluster = await EntityCluster.start({ notes: slow, tags: slow }, { nodes: ['a', 'b'], system })
  const page = await cluster.page('page', { token: 'ada' })
  const ask = (type, ms) =>
    entities(page, protocol(type))
      .get('ada')
      .ask('wait', ms, { timeoutMs: 30_000 })
      .catch((error) => error.outcome)
  await cluster.during(Promise.all(TYPES.map((type) => ask(type, 0))))
  return { cluster, server: cluster.systems.get(FRONT), ask }
}

test('a stopping server answers the requests that it has passed on, and rejects later ones as not-sent', async (t) => {
  const { cluster, server, ask } = await setUp()
  const accepted = TYPES.map((type) => ask(type, 1_000))
  await cluster.world.advance(100)
  const stopped = server.stop()
  await cluster.world.advance(300)
  const late = ask('tags', 0)
  await cluster.during(stopped)

  t.deepEqual(await cluster.during(Promise.all([...accepted, late])), ['done', 'done', 'not-sent'])
})

test('the requests of all types delay the stop of a server by one stop timeout at most', async (t) => {
  const { cluster, server, ask } = await setUp()
  const accepted = TYPES.map((type) => ask(type, 20_000))
  await cluster.world.advance(100)
  const stopped = server.stop()
  await cluster.world.advance(5_000)

  t.true(server.stopped)
  t.deepEqual(await cluster.during(Promise.all(accepted)), ['unknown', 'unknown'])
  t.false(cluster.log.some((line) => /killed|took longer/.test(line)))
  await stopped
})
