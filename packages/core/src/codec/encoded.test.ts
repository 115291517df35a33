import test from 'ava'
import { ReplyError } from '../host/errors.ts'
import { Cbor } from './cbor.ts'
import { SharedPayload } from './encoded.ts'

test('a shared payload that waits for a slow client keeps its form for clients', (t) => {
  const cbor = new Cbor()
  const shared = new SharedPayload([new ReplyError('hunter2', 'Error', null)])
  const ofClient = Object.assign(() => {}, { noteError: () => 'hidden' })
  const messageOf = (encoded) => cbor.decodePart(encoded, null)[0].message
  t.is(messageOf(shared.encoded(cbor, 'next', ofClient)), 'hidden')
  t.is(messageOf(shared.compacted()), 'hidden')
  t.is(messageOf(shared.encoded(cbor, 'next', null)), 'hunter2')
})
