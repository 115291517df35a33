import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { type ActorSystem, createSystem } from 'troupe'
import { createSystem as createPage } from 'troupe/client'
import { entities, store } from 'troupe/data'
import { entities as clientEntities } from 'troupe/data/client'
import { memoryNetwork, memoryTransport } from 'troupe/transport-memory'
import { Outbox } from '../page/outbox.ts'
import { Room, User } from '../shared/protocol.ts'
import { rules } from '../src/access.ts'
import { room } from '../src/room.ts'
import { user } from '../src/user.ts'

const password = (byte: number) => ({ salt: new Uint8Array(16), hash: new Uint8Array(32).fill(byte) })

/** A server whose pages send their user's name as a token. Ada has created the room `ada/tea`. */
async function setUp(t: TestContext) {
  const network = memoryNetwork()
  const server: ActorSystem = await createSystem({
    name: 'server',
    transport: memoryTransport({ network }),
    membership: true,
    admit: ({ token }) => (token ? { id: token } : null),
    expose: rules((caller, key): Promise<boolean> => users.get(caller.id).ask('isIn', key)),
  })
  t.after(() => server.stop())
  store(server, { inMemory: true })
  const users = entities(server, user)
  entities(server, room)
  const [ada, bob] = await Promise.all(
    ['ada', 'bob'].map(async (name) => {
      await users.get(name).ask('signIn', { password: password(1), isNew: true })
      const system = await createPage({
        name,
        transport: memoryTransport({ network }),
        seeds: [server.address],
        token: name,
      })
      t.after(() => system.stop())
      const rooms = clientEntities(system, Room)
      return { system, rooms, user: clientEntities(system, User).get(name), tea: rooms.get('ada/tea') }
    }),
  )
  await ada!.user.ask('create', 'tea')
  return { users, ada: ada!, bob: bob! }
}

test('a user can read a room between an invitation and leaving it', async (t) => {
  const { ada, bob } = await setUp(t)
  await ada.tea.ask('say', { id: '1', text: 'hello' })
  await assert.rejects(bob.tea.ask('history'), /not allowed/)
  await assert.rejects(bob.rooms.get('x'.repeat(512)).ask('history'), /not allowed/)
  assert.equal(await ada.tea.ask('invite', 'nobody'), false)
  assert.equal(await ada.tea.ask('invite', 'bob'), true)
  assert.equal((await bob.tea.ask('history'))[0]?.value.by, 'ada')
  await bob.user.ask('leave', 'ada/tea')
  await assert.rejects(bob.tea.ask('history'), /not allowed/)
})

test("a user can neither read another user's rooms, nor join one uninvited", async (t) => {
  const { ada, bob } = await setUp(t)
  assert.deepEqual(await ada.user.ask('rooms'), ['ada/tea'])
  await assert.rejects(clientEntities(bob.system, User).get('ada').ask('rooms'), /not allowed/)
  await assert.rejects(bob.tea.ask('invite', 'bob'), /not allowed/)
  await assert.rejects(bob.user.ask('invited', 'ada/tea'), /not listed/)
})

test('the server rejects a payload that fails its schema, and stores nothing', async (t) => {
  const { ada } = await setUp(t)
  for (const text of [' ', 'x'.repeat(2_001), { length: 1 }])
    await assert.rejects(ada.tea.ask('say', { id: '1', text: text as string }), /invalid payload/)
  assert.deepEqual(await ada.tea.ask('history'), [])
})

test('a wrong password delays the next attempt', async (t) => {
  const { users } = await setUp(t)
  const signIn = (name: string, byte: number, isNew: boolean) =>
    users.get(name).ask('signIn', { password: password(byte), isNew })
  assert.equal(await signIn('ada', 2, true), 'taken')
  assert.equal(await signIn('cy', 1, false), 'wrong')
  const attempts = await Promise.all([signIn('ada', 1, false), signIn('ada', 2, false), signIn('ada', 1, false)])
  assert.deepEqual(attempts, ['ok', 'wrong', 'wait'])
})

test('two tabs that find the same unsaved lines send them once and in order, except a line of yesterday', async (t) => {
  const { ada } = await setUp(t)
  const stored = (id: string, ageMs: number) =>
    JSON.stringify({ id, room: 'ada/tea', text: id, atMs: Date.now() - ageMs })
  const items = { 'outbox/ada/b': stored('b', 1), 'outbox/ada/a': stored('a', 9), 'outbox/ada/old': stored('old', 9e7) }
  const tabs = [1, 2].map(() => new Outbox(ada.system, ada.rooms, 'ada', storageWith(items)))
  await Promise.all(
    tabs.map((tab) => new Promise((done) => tab.subscribe(() => tab.lines().length === 1 && done(null)))),
  )

  const texts = (await ada.tea.ask('lines', 0)).map(({ value }) => value.text)
  assert.deepEqual(texts, ['a', 'b'])
  assert.match(tabs[0]!.lines()[0]!.problem!, /a day old/)
})

function storageWith(items: Record<string, string>): Storage {
  const methods = { getItem: (key: string) => storage[key], removeItem: (key: string) => delete storage[key] }
  const storage: Storage = Object.assign(Object.create(methods), items)
  return storage
}
