import assert from 'node:assert/strict'
import { test } from 'node:test'
import { behave } from 'troupe/testkit'
import { stock } from '../src/stock.ts'

test('nothing is taken that is not there', async () => {
  const alone = await behave(stock)
  assert.equal((await alone.handle('add', { name: 'tea', count: 2 })).reply, 2)
  assert.equal((await alone.handle('take', { name: 'tea', count: 3 })).reply, false)
  assert.equal((await alone.handle('take', { name: 'tea', count: 2 })).reply, true)
})
