// [slow] [release] [real time]
import { type ActorSystem, createSystem } from '@troupe/core'
import { type ClientSystem, createSystem as createClient } from '@troupe/core/client'
import { type Entities, entities, entitiesOf, type FollowedRef, type Live } from '@troupe/data'
import { entities as clientEntities } from '@troupe/data/client'
import { slowTest } from '@troupe/test-tools/slow-suite'
import { memoryNetwork } from '@troupe/transport-memory'
import test from 'ava'
import { Board, board, MAX_NOTES, MAX_TEXT, type Note } from './board.ts'
import { Lobby, lobby } from './lobby.ts'
import { type Change, Outbox, withChanges } from './page/outbox.ts'
import { visitor } from './visitor.ts'

const ASK = { timeoutMs: 60_000 } as const

/** The first answer for which a condition holds. */
async function until<T>(live: Live<T>, isThere: (value: T) => boolean): Promise<T> {
  for await (const value of live) if (isThere(value)) return value
  throw new Error('the system has stopped')
}

test('pages of three servers share notes and guests, and go on when a server stops', async (t) => {
  const network = memoryNetwork()
  const addresses: string[] = []
  const start = async (name: string): Promise<readonly [ActorSystem, Entities<Board>]> => {
    const system = await createSystem({
      name,
      log: false,
      transport: network.transport(),
      seeds: [...addresses],
      expose: [entitiesOf(Board), Lobby],
      membership: { minMembers: 2, foundAfterMs: 100 },
    })
    t.teardown(() => system.stop())
    addresses.push(system.address)
    const boards = entities(system, board, { shards: 1, inMemory: true })
    system.spawn(lobby, { args: { server: name, boards } })
    return [system, boards]
  }
  const nodes = [await start('a'), await start('b'), await start('c')]
  const open = async (name: string, server: number): Promise<readonly [ClientSystem, FollowedRef<Board>]> => {
    const page = await createClient({ name, log: false, transport: network.transport() })
    t.teardown(() => page.stop())
    await page.connect(addresses[server]!)
    await new Promise((entered) => page.spawn(visitor, { args: { board: 'main', name, entered } }))
    for (const address of addresses) await page.connect(address)
    return [page, clientEntities(page, Board).get('main')]
  }
  const [, ada] = await open('Ada', 0)
  const [gracesPage, grace] = await open('Grace', 1)
  const names = (guests: readonly { readonly name: string }[]): string => guests.map(({ name }) => name).join()

  await ada.ask('write', { id: '1', text: 'first', by: 'Ada' }, ASK)
  await grace.ask('write', { id: '2', text: 'second', by: 'Grace' }, ASK)
  for (const page of [ada, grace]) {
    const notes = await until(page.follow('notes'), ({ length }) => length === 2)
    t.deepEqual(
      notes.map(({ id, by, text }) => `${id} ${by}: ${text}`),
      ['1 Ada: first', '2 Grace: second'],
    )
    await until(page.follow('guests'), (guests) => names(guests) === 'Ada,Grace')
  }

  await nodes[0]![0].stop()
  await ada.ask('write', { id: '1', text: 'changed', by: 'Ada' }, ASK)
  await until(grace.follow('notes'), ([first]) => first?.text === 'changed')
  await gracesPage.stop()
  t.is(names(await until(ada.follow('guests'), ({ length }) => length === 1)), 'Ada')
})

slowTest('a board refuses what is too long or too much, and keeps what it has', async (t) => {
  const system = await createSystem({ name: 'alone', log: false })
  t.teardown(() => system.stop())
  const main = entities(system, board, { inMemory: true }).get('main')
  const write = (text: string, id = text): Promise<void> => main.ask('write', { id, text, by: 'Ada' }, ASK)
  await t.throwsAsync(write(''), { message: /1 to 1000 characters/ })
  await t.throwsAsync(write('x'.repeat(MAX_TEXT + 1)), { message: /1 to 1000 characters/ })
  await Promise.all(
    Array.from({ length: MAX_NOTES }, (_, i) => write(`${i}${'\u{4e2d}'.repeat(MAX_TEXT - 3)}`, `${i}`)),
  )
  await t.throwsAsync(write('one more'), { message: /The board is full/ })
  await write('changed', '7')
  t.is((await main.ask('notes')).length, MAX_NOTES)
  await main.ask('remove', '7')
  await write('one more')
})

test('an outbox sends changes until the board has them, and keeps them over a reload', async (t) => {
  const stored = new Map<string, string>()
  const store = {
    getItem: (key: string) => stored.get(key) ?? null,
    setItem: (key: string, value: string) => void stored.set(key, value),
  }
  let isOnline = false
  const sent: string[] = []
  const refused: string[] = []
  const retries: (() => void)[] = []
  const open = (): Outbox =>
    new Outbox({
      store,
      key: 'main',
      now: () => 0,
      isFinal: (error) => String(error).includes('full'),
      send: async ({ note }: Change) => {
        if (!isOnline) throw new Error('offline')
        if (note.text === 'too much') throw new Error('full')
        sent.push(note.text)
      },
      refused: ({ note }) => void refused.push(note.text),
      after: (_, task) => retries.push(task),
    })
  const settle = async (): Promise<void> => {
    for (let turn = 0; turn < 50; turn++) await undefined
  }
  const note = (id: string, text: string): Note => ({ id, text, by: 'Ada', atMs: 0 })

  open().add({ note: note('1', 'first'), isRemoval: false })
  const outbox = open()
  outbox.add({ note: note('2', 'too much'), isRemoval: false })
  outbox.add({ note: note('1', 'changed'), isRemoval: false })
  await settle()
  t.deepEqual(
    withChanges([note('0', 'there'), note('1', 'first')], outbox.snapshot()).map(({ text, isSaved }) => [
      text,
      isSaved,
    ]),
    [
      ['there', true],
      ['changed', false],
      ['too much', false],
    ],
  )
  isOnline = true
  retries.at(-1)!()
  await settle()
  t.deepEqual([sent, refused], [['changed'], ['too much']])
  outbox.shown([note('1', 'first')])
  t.is(outbox.snapshot().length, 1)
  outbox.shown([note('1', 'changed')])
  t.deepEqual(outbox.snapshot(), [])
  t.is(stored.get('main'), '[]')
})
