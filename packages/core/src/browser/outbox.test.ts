import test from 'ava'
import { mailOf } from './outbox.ts'

test('a page forgets timed-out asks beyond 65,536, also behind one that still waits', (t) => {
  const mail = mailOf({}, () => {})
  const ask = (leftMs) => {
    const queued = { message: 'get', payload: 0, origin: { remainingMs: () => leftMs } }
    const outgoing = mail.outgoing(1, null, queued, 0, 1_000)
    outgoing.envelope(outgoing.payload)
  }
  ask(60_000)
  for (let i = 0; i < 65_540; i++) ask(0)

  const known = []
  for (const id of [1, 2]) mail.answered(id, () => known.push(id))
  t.deepEqual(known, [1])
})
