import { execFile } from 'node:child_process'
import { isDeepStrictEqual, promisify } from 'node:util'
import { anyKey, anyText } from '@troupe/test-tools/any-character'
import { slowTest, times } from '@troupe/test-tools/slow-suite'
import test from 'ava'
import * as fc from 'fast-check'
import { Cbor } from './cbor.ts'
import { decodedObjects, fastDecode, NOT_DECODED, shapes } from './fast-decode.ts'
import { MAX_COMPILED_SIZE } from './shapes.ts'
import { textAt } from './short-text.ts'
import { encode } from './small-cbor.ts'
import { bytesOf, textOf } from './text.ts'

const cbor = new Cbor()
const encoded = (value) => Uint8Array.from(cbor.encode(value, 'm'))

/** Compiles the shapes of all objects in a value. */
function learn(value) {
  if (typeof value !== 'object' || value === null) return
  if (Object.getPrototypeOf(value) === Object.prototype) shapes.learn(Object.keys(value))
  Object.values(value).forEach(learn)
}

/** Decodes a value between other bytes, as in a frame. @returns it with its bytes, which show the order of keys */
function outcomeOf(bytes, behind = []) {
  const value = fastDecode(Uint8Array.of(1, ...bytes, ...behind), 1, 1 + bytes.length)
  return value === NOT_DECODED ? null : { value, objects: decodedObjects(), again: encoded(value) }
}

const leaf = fc.oneof(
  fc.constantFrom(undefined, null, true, false, 23, 24, 255, 256, 65_535, 65_536, -1, 0.5, 5n, new Date(5)),
  fc.string({ maxLength: 300, size: 'max' }),
  anyText,
)
/** Few keys, so that shapes often begin alike. */
const key = fc.oneof({ weight: 8, arbitrary: fc.constantFrom('a', 'b', 'ab', 'ключ', '7') }, anyKey)
const object = fc.letrec((tie) => ({
  object: fc.dictionary(key, tie('any'), { noNullPrototype: true, maxKeys: 4 }),
  any: fc.oneof({ maxDepth: 3 }, leaf, tie('object'), fc.array(tie('object'), { maxLength: 3 })),
})).object

test('an object arrives equal with compiled readers for its shapes, for other shapes, and without any', async (t) => {
  await fc.assert(
    fc.property(object, fc.array(object), (sent, others) => {
      const bytes = encoded(sent)
      shapes.clear()
      const plain = outcomeOf(bytes)
      learn(others)
      const besideOthers = outcomeOf(bytes)
      learn(sent)
      return isDeepStrictEqual(plain.value, sent) && isDeepStrictEqual([besideOthers, outcomeOf(bytes)], [plain, plain])
    }),
    { numRuns: times(40, 1_000) },
  )
  t.pass()
})

test('a compiled reader accepts and rejects the same changed and cut bytes as the plain one (law 18)', async (t) => {
  const change = fc.tuple(fc.nat(), fc.nat(255))
  await fc.assert(
    fc.property(object, fc.array(change, { minLength: 8 }), (sent, changes) => {
      const bytes = encoded(sent)
      const outcomes = () =>
        changes.flatMap(([place, byte]) => {
          const at = place % bytes.length
          return [outcomeOf(bytes.with(at, byte)), outcomeOf(bytes.slice(0, at), bytes.slice(at))]
        })
      shapes.clear()
      const plain = outcomes()
      learn(sent)
      return isDeepStrictEqual(outcomes(), plain)
    }),
    { numRuns: times(30, 1_000) },
  )
  t.pass()
})

test('a compiled reader keeps the limit of depth', (t) => {
  shapes.learn(['a'])
  const nested = (depth) => Uint8Array.from([...Array(depth).fill([0xa1, 0x61, 0x61]).flat(), 0])

  t.not(outcomeOf(nested(64)), null)
  t.is(outcomeOf(nested(65)), null)
})

test('a frequent shape is compiled, unless only strangers send it', (t) => {
  const bytes = encoded(Array.from({ length: 2_000 }, (_, id) => ({ id, name: 'x' })))
  shapes.clear()

  fastDecode(bytes, 0, bytes.length, null, true)
  t.is(shapes.compiledSize, 0)
  fastDecode(bytes, 0, bytes.length)
  t.truthy(shapes.readerAt(encoded('id'), 0, 2))
})

test('the source of a reader has none of its keys', (t) => {
  const sent = { 'secret"]); throw 1 //': 1, secret: 2 }
  shapes.clear()
  learn(sent)

  t.notRegex(String(shapes.readerAt(encoded(sent), 1, 2)), /secret|null/)
  t.deepEqual(outcomeOf(encoded(sent)).value, sent)
})

slowTest('compiled shapes are bounded, and make room for others after a while [release]', (t) => {
  const shapeOf = (n) =>
    Array.from({ length: 10 + (n % 20) }, (_, i) => `${String.fromCharCode(65 + (n % 50))}${n} ${i}`)
  shapes.clear()
  for (let n = 0; n < 400; n++) shapes.learn(shapeOf(n))
  t.true(shapes.compiledSize > MAX_COMPILED_SIZE / 2 && shapes.compiledSize <= MAX_COMPILED_SIZE)

  const late = shapeOf(419)
  for (let i = 0; i < 200_000 && shapes.compiledSize > MAX_COMPILED_SIZE / 2; i++) shapes.learn(late)
  t.true(shapes.compiledSize < MAX_COMPILED_SIZE / 2)
})

test('short texts are decoded as by the host, also from invalid bytes', async (t) => {
  const edge = fc.constantFrom(
    0,
    0x41,
    0x7f,
    0x80,
    0x8f,
    0x90,
    0x9f,
    0xa0,
    0xbf,
    0xc1,
    0xc2,
    0xe0,
    0xed,
    0xf0,
    0xf4,
    0xf8,
  )
  const anyBytes = fc.oneof(
    fc.array(edge, { maxLength: 5 }),
    fc.string({ maxLength: 40, size: 'max' }).map(bytesOf),
    anyText.map(bytesOf),
  )
  await fc.assert(
    fc.property(anyBytes, (bytes) => {
      const frame = Uint8Array.of(0xe0, ...bytes, 0x80, 0x80, 0x80)
      return textAt(frame, 1, bytes.length) === textOf(Uint8Array.from(bytes))
    }),
    { numRuns: times(500, 50_000) },
  )
  t.pass()
})

test('short texts of any script are encoded as by pages', async (t) => {
  await fc.assert(
    fc.property(anyText, (text) => isDeepStrictEqual(encoded([text, 1]), Uint8Array.from(encode([text, 1], 'm')))),
    { numRuns: times(200, 10_000) },
  )
  t.pass()
})

slowTest('values are decoded where code from strings is forbidden [real time]', async (t) => {
  const program = `
    import { deepStrictEqual } from 'node:assert'
    import { DataCodec } from ${JSON.stringify(import.meta.resolve('./cbor.ts'))}
    const codec = new DataCodec()
    const sent = Array.from({ length: 3000 }, (_, id) => ({ id, name: 'x'.repeat(id % 40), city: 'Köln 😀' }))
    deepStrictEqual(codec.decode(codec.encode(sent)), sent)`
  const flags = ['--disallow-code-generation-from-strings', '--input-type=module']

  await t.notThrowsAsync(promisify(execFile)(process.execPath, [...flags, '--eval', program]))
})
