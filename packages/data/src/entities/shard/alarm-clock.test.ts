import test from 'ava'
import { alarmRow } from '../format/row-keys.ts'
import { AlarmClock } from './alarm-clock.ts'
import { Listings } from './listings.ts'

test('an alarm wakes no entity after the claim has ended, at whichever moment of the listing', async (t) => {
  const rows = [...'abc'].map((key) => [alarmRow(500, key), { value: new Uint8Array() }])
  const type = { clock: { now: () => 0, wall: () => 1_000 }, retry: async () => ({ rows, next: null }) }
  const counts = new Set()
  for (let endsAt = 0; endsAt < 20; endsAt++) {
    const timers = []
    const woken = []
    const shard = { type, isOver: false, after: (_, task) => void timers.push(task) }
    shard.listings = new Listings(shard)
    new AlarmClock(shard, () => void woken.push(shard.isOver)).set(500)
    timers[0]()
    for (let microtask = 0; microtask < 30; microtask++) {
      shard.isOver = microtask >= endsAt
      await Promise.resolve()
    }
    t.false(woken.includes(true))
    counts.add(woken.length)
  }
  t.deepEqual([...counts], [0, 1, 2, 3])
})
