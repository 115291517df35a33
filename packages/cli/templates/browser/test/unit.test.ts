import assert from 'node:assert/strict'
import { test } from 'node:test'
import { createSystem } from 'troupe'
import { createSystem as createPage } from 'troupe/client'
import { entities } from 'troupe/data'
import { entities as entitiesFrom } from 'troupe/data/client'
import { webSocketTransport } from 'troupe/transport-ws'
import { callerOf, expose, newCookie } from '../src/access.ts'
import { board } from '../src/board.ts'
import { Board } from '../src/messages.ts'

test('a tab sees what another one writes, once, and another visitor does not', async () => {
  const transport = webSocketTransport({ port: 0 })
  // Node sends no cookies, so these pages send theirs as a token.
  const server = await createSystem({
    name: 'server',
    transport,
    secret: crypto.randomUUID(),
    membership: true,
    admit: ({ token }) => callerOf(token),
    expose,
  })
  entities(server, board, { inMemory: true })
  const open = (token: string) =>
    createPage({ name: 'page', transport: webSocketTransport(), seeds: [server.address], token })
  const cookie = newCookie()
  const pages = await Promise.all([cookie, cookie, newCookie()].map(open))
  const [first, second, stranger] = pages.map((page) => entitiesFrom(page, Board).get(callerOf(cookie)!.id))

  const note = { id: '1', text: 'hello' }
  await first!.ask('write', note, { timeoutMs: 60_000 })
  await first!.ask('write', note, { timeoutMs: 60_000 })
  for await (const notes of second!.follow('notes')) {
    assert.deepEqual(notes, [note])
    break
  }
  await assert.rejects(stranger!.ask('notes', undefined, { timeoutMs: 60_000 }), /not allowed/)
  await assert.rejects(stranger!.ask('write', note, { timeoutMs: 60_000 }), /not allowed/)
  await assert.rejects(stranger!.follow('notes')[Symbol.asyncIterator]().next(), /not allowed/)
  for (const system of [...pages, server]) await system.stop()
})
