import { anyValue } from '@troupe/test-tools/any-value'
import test from 'ava'
import * as fc from 'fast-check'
import { codec, copyOf } from './copies.ts'

const passed = (value: unknown): unknown => codec.decode(codec.encode(value).slice())

test('the copy of a result equals the one that the codec makes', async (t) => {
  const plain = fc.oneof(fc.constantFrom(undefined, null, true, -0, 2 ** 53, -(2 ** 31) - 1), fc.double(), fc.string())
  const values = fc.oneof(anyValue(plain), anyValue(fc.oneof(plain, fc.bigInt(), fc.date({ noInvalidDate: true }))))
  await fc.assert(fc.property(values, (value) => void t.deepEqual(copyOf([value]), passed([value]))))

  const unusual = [
    { zero: -0, holes: new Array(2), [Symbol('hidden')]: 1 },
    JSON.parse('{"__proto__":{"a":1}}'),
    Object.defineProperty({ a: 1 }, 'toJSON', { value: () => 2 }),
    { toJSON: () => 'text' },
    Object.assign(Object.create(null), { a: 1 }),
    new URL('https://example.com/'),
    Array.from({ length: 2_000 }, (_, n) => ({ n })),
  ]
  for (const value of unusual) t.deepEqual(copyOf(value), passed(value))
})

test('the copy of a result shares no object with it', (t) => {
  const result = { lines: [{ quantity: 1 }] }
  const copy = copyOf(result)
  result.lines[0]!.quantity++

  t.deepEqual(copy, { lines: [{ quantity: 1 }] })
})

test('a result that the codec rejects is not copied', (t) => {
  const circular: unknown[] = []
  circular.push(circular)

  for (const value of [circular, { run() {} }, [Symbol('a')], { pattern: /a/ }])
    t.throws(() => copyOf(value), { name: 'NotSerializableError' })
})
