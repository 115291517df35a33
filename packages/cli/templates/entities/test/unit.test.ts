import assert from 'node:assert/strict'
import { test } from 'node:test'
import { createSystem } from 'troupe'
import { entities } from 'troupe/data'
import { account, OPENING_CENTS } from '../src/account.ts'

test('a transfer moves money, unless the balance is too low', async (t) => {
  const system = await createSystem({ name: 'test' })
  t.after(() => system.stop())
  const accounts = entities(system, account, { inMemory: true })
  const ada = accounts.get('ada')
  assert.equal(await ada.ask('transfer', { to: 'bob', cents: 250 }), true)
  assert.equal(await ada.ask('transfer', { to: 'bob', cents: OPENING_CENTS }), false)
  assert.equal(await ada.ask('balance'), OPENING_CENTS - 250)
  // The credit arrives after the answer.
  for await (const cents of accounts.get('bob').follow('balance')) {
    if (cents === OPENING_CENTS) continue
    assert.equal(cents, OPENING_CENTS + 250)
    break
  }
})
