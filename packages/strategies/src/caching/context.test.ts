// [own thread] Asynchronous hooks slow down each promise of their thread.
import { createSystem } from '@troupe/core'
import { manualRuntime } from '@troupe/core/testing'
import { CARRIERS } from '@troupe/test-tools/context-carriers'
import test from 'ava'
import { cache, MemoryStore, WriteThrough } from './index.ts'

for (const [how, createCarrier] of Object.entries(CARRIERS))
  for (const expected of [undefined, 'starter'])
    test(`loads and saves see ${expected ?? 'no'} context with ${how}`, async (t) => {
      const { within, current, leaveBehind } = await createCarrier()
      const options = { name: 'a', runtime: manualRuntime(), log: false, inheritContext: expected !== undefined }
      const system = await within('starter', () => createSystem(options))
      const seen = []
      async function look(key) {
        seen.push(current())
        leaveBehind(key)
        return 1
      }
      const source = { load: look, save: look, writes: new WriteThrough() }
      const prices = system.spawn(cache(new MemoryStore({ maxEntries: 10 }), source))
      async function request(key) {
        await prices.ask('get', key)
        await prices.ask('set', { key, value: 2 })
      }

      await Promise.all(['ada', 'bob'].map((name) => within(name, () => request(name))))

      t.deepEqual(seen, [expected, expected, expected, expected])
    })
