// [slow]
import { buffer } from 'node:stream/consumers'
import { protocol } from '@troupe/core'
import { World } from '@troupe/testkit'
import test from 'ava'
import { checkBackup, entities, entity, memoryEngine, store } from '../index.ts'

const diary = entity(protocol('diary'), (ctx) => {
  const pages = ctx.rows('pages')
  return {
    write([text, count]) {
      for (let i = 0; i < count; i++) pages.append(text)
    },
    erase: () => ctx.forget(),
  }
})

for (const hasEngine of [false, true])
  test(`a backup has no rows that forget has deleted, and all others${hasEngine ? ', on an engine' : ''}`, async (t) => {
    const world = new World({ seed: 1 })
    let data = null
    let diaries = null
    world.add('a', async (node) => {
      const engine = hasEngine ? node.outside(memoryEngine) : null
      const system = await node.createSystem({ membership: engine?.membership ?? true })
      data = store(system, engine ? { engine } : { disk: node.disk })
      diaries = entities(system, diary, { shards: 1 })
    })
    await world.start()
    const ask = (key, name, payload) => world.during(diaries.get(key).ask(name, payload))
    await ask('bob', 'write', ['of-another-entity', 5])
    for (const key of ['ada', 'cy']) for (let i = 0; i < 3; i++) await ask(key, 'write', ['to-be-erased', 1_000])
    await ask('ada', 'erase')
    await ask('ada', 'write', ['written-afterwards', 3])
    await ask('cy', 'erase')

    const backup = await world.during(buffer(data.backup()))

    const count = (text) => backup.toString('latin1').split(text).length - 1
    t.deepEqual(['to-be-erased', 'written-afterwards', 'of-another-entity'].map(count), [0, 3, 5])
    await t.notThrowsAsync(checkBackup([backup]))
  })

test('a backup has no forgotten events whose deletion takes several writes, and all others', async (t) => {
  const ledger = entity(protocol('ledger'), (ctx) => {
    const events = ctx.events({}, () => {}, { keep: 10_000 })
    return {
      write([text, count]) {
        for (let i = 0; i < count; i++) events.add(text)
      },
      erase: () => ctx.forget(),
    }
  })
  const world = new World({ seed: 1 })
  let data = null
  let ledgers = null
  world.add('a', async (node) => {
    const system = await node.createSystem({ membership: true })
    data = store(system, { disk: node.disk })
    ledgers = entities(system, ledger, { shards: 1 })
  })
  await world.start()
  // With the longest key, a write has room for about 2,600 deletions.
  const ada = ledgers.get('a'.repeat(512))
  await world.during(ledgers.get('bob').ask('write', ['of-another-entity', 5]))
  await world.during(ada.ask('write', ['to-be-erased', 10_000]))
  const erased = Promise.all([ada.ask('erase'), ada.ask('write', ['written-afterwards', 3])])

  const backup = await world.during(erased.then(() => buffer(data.backup())))

  const count = (text) => backup.toString('latin1').split(text).length - 1
  t.deepEqual(['to-be-erased', 'written-afterwards', 'of-another-entity'].map(count), [0, 3, 5])
  await t.notThrowsAsync(checkBackup([backup]))
})
