import test from 'ava'
import { toJson } from '../http-client/tagged-json.ts'
import { fingerprintOf, payloadOf } from './input.ts'

test('a fingerprint is that of 0.5.0, with which it is stored and compared', (t) => {
  const payload = { b: [{ z: 1, a: new Date(5) }], 10: 'é', 9: new Map([[{ y: 1, x: 2 }, 5n]]), B: { $date: 1 } }

  t.is(fingerprintOf(payload), 'dZIk5w_3g-0uureVtBwUmA')
})

test('tags and __proto__ are found in names with escapes', (t) => {
  t.is(payloadOf('{"\\u0024bigint":"5"}'), 5n)
  t.throws(() => payloadOf('[{"_\\u005fproto__":1}]'), { message: /__proto__/ })
})

test('a string ends at its first quote that is not escaped', (t) => {
  t.deepEqual(payloadOf('["\\" 9007199254740993"]'), ['" 9007199254740993'])
  t.throws(() => payloadOf('["\\\\",9007199254740993]'), { message: /too large to be exact/ })
})

test('an object that looks like a tag without its undefined fields arrives as an object', (t) => {
  t.deepEqual(payloadOf(toJson({ $bigint: '5', other: undefined })), { $bigint: '5' })
})
