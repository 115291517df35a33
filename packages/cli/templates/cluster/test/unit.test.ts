import assert from 'node:assert/strict'
import { test } from 'node:test'
import { createSystem } from 'troupe'
import { store } from 'troupe/data'
import { deskOf, seatsOf } from '../src/seats.ts'

test('a seat is given to the first guest only', async () => {
  const system = await createSystem({ name: 'test' })
  store(system, { inMemory: true })
  const desk = system.spawn(deskOf(seatsOf(system)))
  assert.equal(await desk.ask('reserve', { seat: 'row1/a', guest: 'ada' }), true)
  assert.equal(await desk.ask('reserve', { seat: 'row1/a', guest: 'bob' }), false)
  await system.stop()
})
