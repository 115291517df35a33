// [slow] [release] [real time]
import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { slowTest } from '@troupe/test-tools/slow-suite'
import test from 'ava'
import { createSystem } from 'troupe'
import { entities } from 'troupe/data'
import { WebSocket } from 'ws'
import { WebsocketProvider } from 'y-websocket'
import * as Y from 'yjs'
import { document } from './document.ts'
import { PASSWORD, startServers } from './server-process.ts'

const signIn = ({ url }, password) =>
  fetch(`${url}/sign-in`, { method: 'POST', headers: { 'x-password': Buffer.from(password).toString('base64') } })

/** The stock client. Without `disableBc`, the clients of one process would also talk to each other directly. */
function open(t, { url }, token, name) {
  const doc = new Y.Doc()
  const options = { params: { token }, WebSocketPolyfill: WebSocket, disableBc: true }
  const provider = new WebsocketProvider(`${url.replace('http', 'ws')}/documents`, 'notes', doc, options)
  provider.awareness.setLocalState({ name })
  t.teardown(() => {
    provider.destroy()
    doc.destroy()
  })
  const until = (emitter, event, isThere) =>
    new Promise((resolve) => {
      const check = () => isThere() && resolve()
      emitter.on(event, check)
      check()
    })
  const names = () => [...provider.awareness.getStates().values()].map((state) => state.name)
  return {
    provider,
    text: doc.getText(),
    has: (text) => until(doc, 'update', () => doc.getText().toString() === text),
    sees: (...expected) => until(provider.awareness, 'change', () => `${names().sort()}` === `${expected}`),
  }
}

test('a document merges its updates, and a stream that has begun misses none', async (t) => {
  const system = await createSystem({ name: 'a', askTimeoutMs: 60_000 })
  t.teardown(() => system.stop())
  const notes = entities(system, document, { inMemory: true }).get('notes')
  const [writer, reader] = [new Y.Doc(), new Y.Doc()]
  const updates = []
  writer.on('update', (update) => updates.push(update))
  for (let i = 0; i < 205; i++) writer.getText().insert(i, String(i % 10))

  await Promise.all(updates.slice(0, 50).map((update) => notes.ask('edit', update)))
  const early = await notes.ask('updates', 0)
  await Promise.all(updates.slice(50).map((update) => notes.ask('edit', update)))
  const late = await notes.ask('updates', early.at(-1).key)
  for (const { value } of [...early, ...late]) Y.applyUpdate(reader, value)

  t.is(late.length, 7)
  t.is(reader.getText().toString(), writer.getText().toString())
})

slowTest('stock clients of three servers share 10 MB and their names, and lose nothing in crashes', async (t) => {
  t.timeout(240_000)
  const [a, b, c] = await startServers(t, 3)
  t.is((await signIn(a, 'coffee')).status, 401)
  const token = await (await signIn(a, PASSWORD)).text()
  const stranger = open(t, b, `${token}0`, 'Stranger')
  t.like(await new Promise((resolve) => stranger.provider.on('closed', resolve)), { code: 4401 })

  const [ada, grace] = [open(t, a, token, 'Ada'), open(t, b, token, 'Grace')]
  const book = randomBytes(5_000_000).toString('hex')
  ada.text.insert(0, book)
  await grace.has(book)
  await Promise.all([ada.sees('Ada', 'Grace'), grace.sees('Ada', 'Grace')])

  const garbled = new WebSocket(`${c.url.replace('http', 'ws')}/documents/notes?token=${token}`)
  await once(garbled, 'open')
  garbled.send(Uint8Array.of(0, 2, 3, 255, 255, 255))
  t.is((await once(garbled, 'close'))[0], 4400)

  await a.kill()
  ada.text.insert(0, 'offline ')
  grace.text.insert(book.length, ' online')
  await a.restart()
  const edited = `offline ${book} online`
  await Promise.all([ada.has(edited), grace.has(edited), ada.sees('Ada', 'Grace')])
  grace.provider.destroy()
  await ada.sees('Ada')
  ada.provider.destroy()

  await Promise.all([a, b, c].map((server) => server.kill()))
  await Promise.all([a, b, c].map((server) => server.restart()))
  await open(t, c, token, 'Edsger').has(edited)
})
