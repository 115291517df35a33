import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type AskError, protocol, type ReplyError } from 'troupe'
import { createSystem } from 'troupe/client'
import { entities } from 'troupe/data/client'
import { webSocketTransport } from 'troupe/transport-ws'
import { Room } from '../shared/protocol.ts'
import { noBrowser, startApp } from './browser.ts'
import { cookieOf, linesOf, meet, say, signUp } from './steps.ts'

const ROOM = 'ada/tea'
const ROUNDS = 12
/** Every message of the two entity types, with a valid payload. */
const MESSAGES = {
  room: {
    say: { id: '1', text: 'intrusion' },
    lines: 0,
    history: undefined,
    people: undefined,
    invite: 'eve',
    setMember: { name: 'eve', isIn: true },
  },
  user: {
    salt: undefined,
    signIn: {},
    create: 'tea',
    invited: ROOM,
    leave: ROOM,
    isIn: ROOM,
    rooms: undefined,
  },
}

test('three processes serve one address', { skip: noBrowser }, async (t) => {
  const app = await startApp(t, { nodes: 3 })
  const [ada, bob, eve] = await Promise.all([
    signUp(t, app.url, 'ada'),
    signUp(t, app.url, 'bob'),
    signUp(t, app.url, 'eve'),
  ])
  await meet(ada, 'tea', bob, 'bob')

  await t.test("no line is lost or doubled when the room's node is killed", async () => {
    const node = await app.nodeOf('room', ROOM)
    const textsOf = (name: string) => Array.from({ length: ROUNDS }, (_, i) => `${name} ${i}`)
    await Promise.all(
      Object.entries({ ada, bob }).map(async ([name, page]) => {
        for (const text of textsOf(name)) {
          await say(page, text)
          if (text === `ada ${ROUNDS / 2}`) await node.kill()
        }
      }),
    )
    const lines = await linesOf(ada, 2 * ROUNDS)
    for (const name of ['ada', 'bob']) {
      const own = lines.filter((text) => text.startsWith(name))
      assert.deepEqual(own, textsOf(name))
    }
    assert.deepEqual(await linesOf(bob, 2 * ROUNDS), lines)
    assert.notEqual(await app.nodeOf('room', ROOM), node)
    await bob.reload()
    assert.deepEqual(await linesOf(bob, 2 * ROUNDS), lines)
  })

  await t.test('a third user cannot read the room by any message', async (t) => {
    await eve.goto(ada.url())
    await eve.getByText('This room is private').waitFor()

    const seeds = [`${app.url.replace('http', 'ws')}/troupe`]
    const system = await createSystem({
      name: 'eve',
      transport: webSocketTransport(),
      seeds,
      token: await cookieOf(eve),
    })
    t.after(() => system.stop())
    const refOf = (type: string, key: string) =>
      entities(system, protocol<Record<string, (payload: unknown) => unknown>>(type)).get(key)
    const isDenied = ({ cause, retryable }: AskError) =>
      (cause as ReplyError).causeCode === 'ACCESS_DENIED' && !retryable
    const patience = { timeoutMs: 60_000 }

    // Her own room of that title is another room.
    await refOf('user', 'eve').ask('create', 'tea', patience)
    await assert.rejects(refOf('user', 'eve').ask('invited', ROOM, patience), isDenied)
    for (const [type, key] of [
      ['room', ROOM],
      ['user', 'ada'],
    ] as const)
      for (const [name, payload] of Object.entries(MESSAGES[type])) {
        const ref = refOf(type, key)
        await assert.rejects(ref.ask(name, payload, patience), isDenied)
        await assert.rejects(ref.follow(name, payload)[Symbol.asyncIterator]().next(), isDenied)
      }
    const stream = entities(system, Room).get(ROOM).stream('lines')
    await assert.rejects(stream[Symbol.asyncIterator]().next(), isDenied)
    assert.deepEqual(await refOf('user', 'eve').ask('rooms', undefined), ['eve/tea'])
  })
})
