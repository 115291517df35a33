// Tests of the requests and subscriptions of clients that lose their server, on virtual time.
import { createSystem, protocol } from '@troupe/core'
import { createSystem as createPage } from '@troupe/core/client'
import { slowTest } from '@troupe/test-tools/slow-suite'
import { manualRuntime, within } from '@troupe/testkit'
import { memoryNetwork } from '@troupe/transport-memory'
import { entities } from '../../join.ts'
import { entity } from '../api/entity.ts'
import { entitiesOf } from '../api/exposure.ts'
import { query } from '../api/handlers.ts'
import { entities as clientEntities } from './client.ts'

const Room = protocol('room')
const room = entity(Room, (ctx) => {
  const lines = ctx.rows('lines')
  ctx.onFollow(() => {})
  return {
    say: (text) => lines.append(`${ctx.caller?.id ?? 'node'}: ${text}`),
    lines: query((after) => lines.list({ start: after + 1, limit: 100 })),
    online: query(() => ctx.followers.map(({ caller }) => caller.id)),
  }
})
const SERVER = 'memory://server'

async function setUp(t, create, token = 'ada') {
  const [runtime, network] = [manualRuntime(), memoryNetwork()]
  const common = (name) => ({ name, runtime, transport: network.transport(`memory://${name}`), log: false })
  const done = (work) => within(runtime, work, 120_000)
  let server = null
  const deploy = async (options = {}) => {
    if (server !== null) await done(server.stop())
    const admit = ({ token }) => (token ? { id: token } : null)
    const expose = [entitiesOf(Room, { messages: ['say', 'lines', 'online'], allow: () => true })]
    server = await createSystem({ ...common('server'), membership: true, admit, expose, ...options })
    return entities(server, room, { shards: 1 }).get('tea')
  }
  const onServer = await deploy()
  const login = { token }
  const client = await create({ ...common('client'), role: 'client', seeds: [SERVER], token: () => login.token })
  t.teardown(() => done(Promise.all([client.stop(), server.stop()])))
  const tea = clientEntities(client, Room).get('tea')
  const ask = (...message) => done(tea.ask(...message).catch((error) => error))
  const cut = () => network.cut('memory://client', SERVER)
  const restore = () => network.restore('memory://client', SERVER)
  return { runtime, done, deploy, onServer, login, tea, ask, cut, restore }
}

function collect(live) {
  const seen = { values: [], error: null }
  live.subscribe({ next: (value) => void seen.values.push(value), error: (error) => (seen.error = error) })
  return seen
}

for (const [kind, create] of Object.entries({ page: createPage, client: createSystem })) {
  slowTest(`${kind}: a stream, a follower and presence resume after ten minutes offline (E13, E15)`, async (t) => {
    const { runtime, done, onServer, tea, ask, cut, restore } = await setUp(t, create)
    const [lines, online] = [collect(tea.stream('lines')), collect(tea.follow('online'))]
    await done(onServer.ask('say', 'before'))
    await runtime.advance(2_000)
    cut()
    await done(onServer.ask('say', 'meanwhile'))
    await runtime.advance(600_000)
    t.deepEqual(await done(onServer.ask('online')), [])
    restore()
    await runtime.advance(3_000)
    t.is(await ask('say', 'after'), 3)
    await runtime.advance(1_000)

    t.deepEqual(
      lines.values.map(({ value }) => value),
      ['node: before', 'node: meanwhile', 'ada: after'],
    )
    t.deepEqual([online.values.at(-1), lines.error, online.error], [['ada', 'ada'], null, null])
  })

  slowTest(`${kind}: the first request and subscription after a sign-in succeed, also as another caller`, async (t) => {
    const { runtime, login, tea, ask, cut, restore } = await setUp(t, create, '')
    for (const user of ['ada', 'bob']) {
      await runtime.advance(50_000)
      t.is((await ask('say', 'signed out')).cause.causeCode, 'ACCESS_DENIED')
      login.token = user
      const lines = collect(tea.stream('lines'))
      t.is(typeof (await ask('say', 'hello')), 'number')
      await runtime.advance(1_000)
      t.is(lines.values.at(-1).value, `${user}: hello`)
      login.token = ''
      cut()
      restore()
    }
  })

  slowTest(`${kind}: a waiting request of one caller is not sent for the next one`, async (t) => {
    for (const awayMs of [1_000, 70_000]) {
      const { runtime, done, login, tea, ask, cut, restore } = await setUp(t, create)
      await ask('say', 'first')
      cut()
      await runtime.advance(awayMs)
      const asked = tea.ask('say', 'private', { timeoutMs: 60_000 }).catch((error) => error)
      login.token = 'eve'
      restore()
      const error = await done(asked)
      t.is(error.outcome, 'not-sent')
      t.regex(error.message, /another caller/)
      t.is(await ask('say', 'second'), 2)
    }
  })

  for (const [change, options, cause] of [
    ['another cluster name', { cluster: 'other' }, /belongs to cluster "other"/],
    ['no such entity type', { expose: [] }, /no reachable server exposes this entity type/],
  ])
    slowTest(`${kind}: after a deploy with ${change}, errors name the cause, and a rollback heals`, async (t) => {
      const { runtime, deploy, tea, ask } = await setUp(t, create)
      const lines = collect(tea.stream('lines'))
      await ask('say', 'first')
      await deploy(options)
      await runtime.advance(40_000)
      t.is(lines.error, null)
      t.regex((await ask('say', 'second')).message, cause)
      await runtime.advance(60_000)
      t.regex(lines.error.message, cause)

      await deploy()
      await runtime.advance(15_000)
      t.is(await ask('say', 'third'), 1)
    })
}
