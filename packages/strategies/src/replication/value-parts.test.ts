import { isDeepStrictEqual } from 'node:util'
import { DataCodec } from '@troupe/core'
import { anyText } from '@troupe/test-tools/any-character'
import { anyValue } from '@troupe/test-tools/any-value'
import { slowTest } from '@troupe/test-tools/slow-suite'
import test from 'ava'
import * as fc from 'fast-check'
import { Joiner, PART_BYTES, split } from './value-parts.ts'

const codec = new DataCodec()
const long = 'x'.repeat(3 * PART_BYTES)

function join(parts) {
  const joiner = new Joiner()
  for (const part of parts) joiner.add(part)
  return joiner.value
}

const large = {
  'a string that is cut inside surrogate pairs': () => `a${'😀'.repeat(PART_BYTES)}`,
  'a Buffer': () => Buffer.from(long),
  'an ArrayBuffer': () => new TextEncoder().encode(long).buffer,
  'a typed array': () => Float64Array.from({ length: 100_000 }, (_, i) => i / 3).subarray(1),
  'a Map with a large key': () => new Map().set(long, new Date(5)).set({ a: 1 }, new Set([long, 2n])),
  'an object with the key __proto__': () => JSON.parse(`{"__proto__":{"a":1},"b":"${long}"}`),
  'an instance of a class': () => Object.assign(new (class Row {})(), { long }),
  'an object with toJSON': () => ({ toJSON: () => ({ long, toJSON: () => 1 }) }),
  'an iterator': () => ({ rows: [1, long, undefined].values() }),
}
for (const [name, make] of Object.entries(large)) {
  test(`split and Joiner deliver ${name} as one message would`, (t) => {
    const parts = [...split(make(), 'data')]

    t.true(parts.length > 1)
    t.true(parts.every(({ bytes }) => bytes.length <= PART_BYTES))
    t.true(isDeepStrictEqual(join(parts), codec.decode(codec.encode(make()))))
  })
}

slowTest('split and Joiner deliver any values around a large one as one message would', async (t) => {
  const property = fc.property(anyValue(anyText), anyValue(anyText), (a, b) => {
    const value = [a, { b, long, a }, new Map().set('k', [long, b])]
    t.true(isDeepStrictEqual(join(split(value, 'data')), codec.decode(codec.encode(value))))
  })
  await fc.assert(property, { numRuns: 30 })
})

slowTest('split and Joiner deliver more objects than one message may have', (t) => {
  const rows = Array.from({ length: 1_100_000 }, () => [])
  t.is(join(split(rows, 'data')).length, rows.length)
})

test('split rejects a value that has no CBOR form', (t) => {
  const circle = { long, others: [] }
  circle.others.push(circle, circle)
  for (const value of [circle, [long, () => {}], { long, pattern: /a/ }])
    t.throws(() => [...split(value, 'data')], { code: 'NOT_SERIALIZABLE' })
})
