import test from 'ava'
import { Deduplication } from './deduplication.ts'

test('a read that must run again is not overtaken by the retry of a later read (E4)', (t) => {
  const records = new Deduplication()
  const session = records.open('sender')
  const outcomes = [new Uint8Array(10), new Uint8Array(20_000), new Uint8Array(10)]
  for (const [i, outcome] of outcomes.entries()) records.settle(session, session.add(i + 1, Infinity), outcome, false)

  t.deepEqual(
    [1, 2, 3].map((number) => records.outcomeOf('sender', number)),
    [outcomes[0], undefined, undefined],
  )
})
