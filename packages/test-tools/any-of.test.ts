import test from 'ava'
import { anyOf } from './any-of.ts'

test('anyOf passes at the first measurement below the limit, and fails after five', async (t) => {
  const measurements = [9, 9, 1, 9]
  await anyOf(t, 5, () => measurements.shift())
  const attempt = await t.try((t) => anyOf(t, 5, () => 5))
  attempt.discard()

  t.deepEqual(measurements, [9])
  t.is(attempt.errors[0].message, 'no measurement is below 5: 5, 5, 5, 5, 5')
})
