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

test('the small answer of a read is kept between large answers and a write (E3)', (t) => {
  const records = new Deduplication()
  const session = records.open('sender')
  for (let number = 1; number <= 8; number++)
    records.settle(session, session.add(number, Infinity), new Uint8Array(10_000), true)
  const answer = new Uint8Array(20)
  records.settle(session, session.add(9, Infinity), answer, false)
  session.persist()

  t.is(records.outcomeOf('sender', 9), answer)
})
