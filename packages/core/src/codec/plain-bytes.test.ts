import { isDeepStrictEqual } from 'node:util'
import { anyText } from '@troupe/test-tools/any-character'
import { anyValue } from '@troupe/test-tools/any-value'
import { times } from '@troupe/test-tools/slow-suite'
import test from 'ava'
import * as fc from 'fast-check'
import { Cbor } from './cbor.ts'
import { plainBytesOf } from './plain-bytes.ts'

const cbor = new Cbor()
const PADDING = 'x'.repeat(64)
const plainOf = (bytes) => plainBytesOf({ bytes: Uint8Array.of(1, ...bytes, 1), start: 1, end: 1 + bytes.length })
const nested = (value, depth) => (depth === 0 ? value : [nested(value, depth - 1)])

test('bytes that may be passed on are decoded as any others, also after a change', async (t) => {
  const rare = fc.constantFrom(null, 5n, 2n ** 70n, new Date(5), Buffer.of(1), Int16Array.of(1), new Error('e'), [], {})
  const value = anyValue(fc.oneof(fc.integer(), fc.double(), anyText, fc.uint8Array(), rare))
  await fc.assert(
    fc.property(value, fc.array(fc.tuple(fc.nat(), fc.nat(255)), { minLength: 8 }), (sent, changes) => {
      const whole = cbor.encode([PADDING, sent], 'm')
      const changed = changes.map(([place, byte]) => whole.with(67 + (place % (whole.length - 67)), byte))
      return [whole, ...changed].every((bytes) => {
        const plain = plainOf(bytes)
        if (plain === null) return true
        return isDeepStrictEqual(plain.compacted().decode(), cbor.decode(bytes, null)) && plain.objects === cbor.objects
      })
    }),
    { numRuns: times(40, 1_000) },
  )
  t.pass()
})

test('undecoded bytes are encoded as their value, alone and in an array, by both encoders', (t) => {
  const sent = { PADDING, at: new Date(5), tags: new Set([1]), byName: new Map([['a', Buffer.of(1)]]), toJSON: 1 }
  const plain = plainOf(cbor.encode(sent, 'm'))

  for (const encode of [cbor.encode, cbor.encodeAny]) {
    t.deepEqual(cbor.decode(encode.call(cbor, plain, 'm'), null), sent)
    t.deepEqual(cbor.decode(encode.call(cbor, [1, plain], 'm'), null), [1, sent])
  }
})

test('undecoded bytes keep the limits of depth and size', (t) => {
  const deepest = plainOf(cbor.encode(nested(PADDING, 64), 'm'))

  t.is(plainOf([0x81, ...cbor.encode(deepest, 'm')]), null)
  t.throws(() => cbor.encode([deepest], 'm'), { message: /nested deeper than 64/ })
  t.throws(() => cbor.encode(deepest, 'm', 100), { code: 'FRAME_TOO_LARGE' })
})
