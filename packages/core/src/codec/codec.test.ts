import { inspect, isDeepStrictEqual } from 'node:util'
import { runInNewContext } from 'node:vm'
import { anyCharacter, anyKey, anyText } from '@troupe/test-tools/any-character'
import { anyValue } from '@troupe/test-tools/any-value'
import { isSlow, slowTest, times } from '@troupe/test-tools/slow-suite'
import test from 'ava'
import { Encoder } from 'cbor-x'
import * as fc from 'fast-check'
import { MalformedFrameError, NotSerializableError } from '../host/errors.ts'
import { ActorRef } from '../kernel/actor/ref.ts'
import { GoneTarget, LocalRef } from '../kernel/cell/local-ref.ts'
import { equalInConstantTime } from '../network/handshake/proofs.ts'
import { LocalSystem } from '../system/local-system.ts'
import { checkSystemOptions } from '../system-options.ts'
import { Cbor, DataCodec, type RefParts } from './cbor.ts'
import type { Encoded } from './encoded.ts'
import { decodedObjects, fastDecode, NOT_DECODED } from './fast-decode.ts'
import { fastEncode } from './fast-encode.ts'
import { knownKey } from './known-texts.ts'
import { decode, encode } from './small-cbor.ts'
import { checkWellFormed } from './well-formed.ts'

const cbor = new Cbor()

const noRef = (): never => {
  throw new MalformedFrameError('no ref expected')
}

function there(value: unknown): unknown {
  return cbor.decode(cbor.encode(value, 'm'), noRef)
}

/** The bytes of a hex string; spaces allowed. */
function hex(text: string): Uint8Array {
  return Uint8Array.from(Buffer.from(text.replaceAll(' ', ''), 'hex'))
}

const leaf = fc.oneof(
  fc.constantFrom(undefined, null, true, false, '', 0, 2 ** 31, 2 ** 32, -(2 ** 31) - 1, 2 ** 53, Infinity, NaN),
  fc.integer(),
  fc.double().map((value) => (Object.is(value, -0) ? 0 : value)),
  fc.bigInt(),
  fc.bigInt({ min: -(2n ** 80n), max: 2n ** 80n }),
  anyText,
  fc.date({ noInvalidDate: true }),
  fc.uint8Array({ maxLength: 300 }),
  fc.float64Array({ maxLength: 5 }),
)
const value = anyValue(leaf)

slowTest('another implementation of CBOR reads the same values, and writes readable ones', async (t) => {
  const other = new Encoder({ useRecords: false, mapsAsObjects: true, tagUint8Array: false })
  const everything = { depth: Number.POSITIVE_INFINITY, maxArrayLength: null, maxStringLength: null }
  // It cannot encode halves of surrogate pairs and `__proto__`, and cuts off parts of milliseconds.
  const known = anyValue(fc.oneof(fc.integer(), fc.double({ min: 0.1 }), fc.bigInt(), anyText, fc.uint8Array())).filter(
    (sent) => !/\\u[dD][89a-fA-F]|__proto__/.test(inspect(sent, everything)),
  )
  await fc.assert(
    fc.property(known, (sent) => {
      const theirs = Uint8Array.from(other.encode(sent))
      return (
        isDeepStrictEqual(other.decode(Uint8Array.from(cbor.encode(sent, 'm'))), sent) &&
        isDeepStrictEqual(cbor.decode(theirs, noRef), sent)
      )
    }),
  )
  t.pass()
})

test('texts and keys that cbor-x would change arrive equal, beside values that it encodes', (t) => {
  for (const text of [
    'cut \ud83d',
    `${'long '.repeat(50)}\ude00`,
    `\ufeff${'marked '.repeat(50)}`,
    '\uffff',
    '__proto__',
  ]) {
    const sent = [new Date(5), new Map([[text, { text }]]), Object.fromEntries([[text, new Set([text])]])]
    t.true(isDeepStrictEqual(there(sent), sent), text)
  }
})

test('checkWellFormed accepts each encoded value', async (t) => {
  await fc.assert(fc.property(value, (sent) => checkWellFormed(cbor.encode(sent, 'm'))))
  t.pass()
})

test('encoding a value gives the same bytes whatever was encoded, decoded or rejected before', async (t) => {
  await fc.assert(
    fc.property(value, value, (sent, other) => {
      const alone = Uint8Array.from(cbor.encode(sent, 'm'))
      there(other)
      try {
        cbor.encode([other, () => {}], 'm')
      } catch {
        // A function has no CBOR form.
      }
      return isDeepStrictEqual(Uint8Array.from(cbor.encode(sent, 'm')), alone)
    }),
  )
  t.pass()
})

slowTest('byte strings of all lengths are encoded as by the library, and keep no larger frame in memory', (t) => {
  for (const length of [0, 1, 23, 24, 255, 256, 32_768, 32_769, 65_536]) {
    const sent = { before: 'a', bytes: [new Uint8Array(length).fill(7), Buffer.alloc(length, 8)], after: 'b' }
    const encoded = Uint8Array.from(cbor.encode(sent, 'm'))
    t.deepEqual(encoded, Uint8Array.from(cbor.encodeAny(sent, 'm')))
    const frame = new Uint8Array(3 * encoded.length)
    frame.set(encoded, 5)
    const received = cbor.decode(frame.subarray(5, 5 + encoded.length), noRef) as typeof sent
    t.deepEqual(received, sent)
    t.true(received.bytes.every(({ buffer }) => buffer.byteLength === encoded.length))
  }
  t.throws(() => cbor.decode(hex('82 41 01 42 01'), noRef), { instanceOf: MalformedFrameError })
})

test('byte strings arrive as Uint8Array and as views of the frame, also in a Buffer', (t) => {
  const frame = Buffer.from(Uint8Array.from(cbor.encode({ bytes: new Uint8Array([1, 2, 3]) }, 'm')).buffer)
  const { bytes } = cbor.decode(frame, noRef) as { bytes: Uint8Array }

  t.is(bytes.constructor, Uint8Array)
  t.is(bytes.buffer, frame.buffer)
})

test('DataCodec returns the same data, and rejects refs', (t) => {
  const data = new DataCodec()
  const value = { list: [1, 'two', null], at: new Date(0), bytes: Uint8Array.of(1) }
  const system = new LocalSystem(checkSystemOptions({ name: 'a', log: false }))
  const ref = new LocalRef<never>(new GoneTarget(system, 7, '/user/x'))

  t.deepEqual(data.decode(data.encode(value)), value)
  t.throws(() => data.encode({ ref }), { instanceOf: NotSerializableError, message: /a ref/ })
  t.throws(() => data.decode(cbor.encode({ ref }, 'm')), { instanceOf: MalformedFrameError })
})

test('-0 arrives as 0', (t) => {
  t.true(Object.is(there(-0), 0))
  t.deepEqual(there([-0]), [0])
})

test('an object of a class arrives as a plain object with its own fields', (t) => {
  class Point {
    readonly x = 1
    get twice(): number {
      return this.x * 2
    }
  }

  t.deepEqual(there(new Point()), { x: 1 })
})

test('an iterable object arrives as an array, and one of a subclass of Map or Set as a Map or Set', (t) => {
  class Bag {
    *[Symbol.iterator](): Generator<number> {
      yield* [1, 2]
    }
  }
  class Index extends Map<string, number> {}
  class Names extends Set<string> {}

  t.deepEqual(there(new Bag()), [1, 2])
  t.deepEqual(there({ inside: new Index([['a', 1]]) }), { inside: new Map([['a', 1]]) })
  t.deepEqual(there(new Names(['a'])), new Set(['a']))
})

test('an object with a toJSON arrives as its result', (t) => {
  class Money {
    readonly #cents = 250
    toJSON(): unknown {
      return { cents: this.#cents }
    }
  }
  class Version {
    readonly major = 1
    toJSON(): this {
      return this
    }
  }
  const literal = { kept: 1, toJSON: () => new Date(5) }
  const sent = { at: new URL('https://host/path'), price: [new Money()], version: new Version(), literal }

  const expected = { at: 'https://host/path', price: [{ cents: 250 }], version: { major: 1 }, literal: new Date(5) }
  t.deepEqual(there(sent), expected)
  t.deepEqual(there(new Map([['m', new Money()]])), new Map([['m', { cents: 250 }]]))
  t.deepEqual(there(Buffer.from([1])), Buffer.of(1))
})

test('encode rejects an object without properties, with its path, if it is of the platform or its class has accessors', (t) => {
  class Hidden {
    readonly #value = 1
    get value(): number {
      return this.#value
    }
  }
  class Ping {
    describe(): string {
      return 'ping'
    }
  }
  const revoked = Proxy.revocable({}, {})
  revoked.revoke()
  const states = new WeakMap<object, number>()
  class Held {
    constructor() {
      states.set(this, 1)
    }
    get value(): number | undefined {
      return states.get(this)
    }
  }
  const odd = [
    new Hidden(),
    new Held(),
    new WeakRef({}),
    new AbortController().signal,
    new Request('http://host'),
    new Intl.NumberFormat(),
    new SharedArrayBuffer(1),
    Object(1),
    new Proxy({}, { get: () => 1 }),
    new Proxy(new Map(), {}),
    revoked.proxy,
    new URLSearchParams('a=1'),
  ]
  for (const value of odd) {
    const error = t.throws(() => cbor.encode({ list: [0, value] }, 'm'), { instanceOf: NotSerializableError })
    t.is(error.path, 'payload.list[1]')
  }
  t.deepEqual(there([new Ping(), Object.create(null)]), [{}, {}])
  t.deepEqual(there([new Proxy({ a: { b: 1 } }, {}), new Proxy({}, {})]), [{ a: { b: 1 } }, {}])
})

test('objects of another realm arrive like those of this one', (t) => {
  const foreign: unknown = runInNewContext(
    '({ date: new Date(5), map: new Map([[1, {}]]), set: new Set([1]), bytes: new Uint16Array([1]), error: new RangeError("no") })',
  )
  const { error, ...rest } = there(foreign) as { readonly error: Error }

  t.deepEqual(rest, { date: new Date(5), map: new Map([[1, {}]]), set: new Set([1]), bytes: Uint16Array.of(1) })
  t.true(error instanceof Error && error.name === 'RangeError' && error.message === 'no')
})

test('an error of a getter or a toJSON is reported with its path', (t) => {
  const broken = (): never => {
    throw new Error('broken')
  }
  for (const value of [Object.defineProperty({}, 'x', { get: broken, enumerable: true }), { toJSON: broken }]) {
    const error = t.throws(() => cbor.encode({ list: [value] }, 'm'), { instanceOf: NotSerializableError })
    t.regex(error.message, /payload\.list\[0\](\.x)? is unreadable: broken/)
  }
})

test('an error arrives with its name and message, and no stack', (t) => {
  const sent = new RangeError('too much')
  const arrived = there({ error: sent }) as { error: Error }

  t.true(arrived.error instanceof Error)
  t.is(arrived.error.name, 'RangeError')
  t.is(arrived.error.message, 'too much')
  t.false(arrived.error.stack?.includes(sent.stack?.split('\n')[1] ?? '?') ?? false)
})

test('decode rejects an error whose message is no text, and later errors keep their stacks (law 18)', (t) => {
  const limit = Error.stackTraceLimit
  const message = { toString: 1, valueOf: 1 }
  const bytes = Uint8Array.of(0xd9, 0x54, 0x71, ...cbor.encode(['Error', message], 'm'))

  t.throws(() => cbor.decode(bytes, noRef), { instanceOf: MalformedFrameError })
  t.is(Error.stackTraceLimit, limit)
})

test('a key named __proto__ arrives as a property and changes no prototype (law 18)', (t) => {
  const arrived = cbor.decode(hex('a1 69 5f5f70726f746f5f5f a1 68 706f6c6c75746564 f5'), noRef) as object

  t.deepEqual(Object.entries(arrived), [['__proto__', { polluted: true }]])
  t.is(Object.getPrototypeOf(arrived), Object.prototype)
  t.false('polluted' in arrived)
  t.false('polluted' in {})
  const nested = there({ constructor: { prototype: { polluted: true } } })
  t.deepEqual(nested, { constructor: { prototype: { polluted: true } } })
  t.false('polluted' in {})
})

test('encode throws NotSerializableError for a value without a CBOR form, with its path', (t) => {
  const cycle: { list: unknown[] } = { list: [1] }
  cycle.list.push(cycle)
  let deep: unknown = 'bottom'
  for (let i = 0; i < 65; i++) deep = [deep]
  let abyss: unknown = 'bottom'
  for (let i = 0; i < 100_000; i++) abyss = { abyss }
  const cases: readonly (readonly [payload: unknown, message: RegExp])[] = [
    [() => 1, /message "m" cannot be encoded: payload is a function/],
    [{ items: [0, { onClick: () => 1 }] }, /payload\.items\[1\]\.onClick is a function/],
    [new Map([['k', Symbol('s')]]), /payload\.get\(k\) is a symbol/],
    [new Set([() => 1]), /payload\.values\(\) is a function/],
    [{ a: { pattern: /x/ } }, /payload\.a\.pattern is a RegExp/],
    [{ rows: Promise.resolve(1) }, /payload\.rows is a promise \(await it first\)/],
    [[new WeakMap()], /payload\[0\] is a WeakMap/],
    [{ cycle }, /payload\.cycle\.list\[1\] is a circular reference/],
    [deep, /payload(\[0\]){65} is nested deeper than 64|payload is .*nested deeper than 64/],
    [abyss, /nested deeper than 64/],
    [{ n: 1n << 9000n }, /payload\.n is over 1024 bytes long/],
  ]

  for (const [payload, message] of cases) {
    const error = t.throws(() => cbor.encode(payload, 'm'), { instanceOf: NotSerializableError, message })
    t.is(error.code, 'NOT_SERIALIZABLE')
    t.true(error.path.startsWith('payload'))
  }
  t.deepEqual(there({ after: 'all that' }), { after: 'all that' })
})

test('values nested 60 deep and big integers of 1,000 bytes arrive equal', (t) => {
  let deep: unknown = 'bottom'
  for (let i = 0; i < 60; i++) deep = [deep]
  const large = -(1n << 7990n)

  t.deepEqual(there(deep), deep)
  t.is(there(large), large)
})

test('the receiver makes a ref of its address, node, path and uid', (t) => {
  const system = new LocalSystem(checkSystemOptions({ name: 'a', log: false }))
  const ref = new LocalRef<never>(new GoneTarget(system, 7, '/user/x'))
  const resolved: RefParts[] = []

  const arrived = cbor.decode(cbor.encode({ deep: [new Map([['ref', ref]])] }, 'm'), (parts) => {
    resolved.push(parts)
    return ref
  }) as { deep: [Map<string, unknown>] }

  t.deepEqual(resolved, [{ address: '', nodeUid: system.uid, path: '/user/x', uid: 7 }])
  t.true(arrived.deep[0].get('ref') instanceof ActorRef)
})

test('a ref among plain values arrives equal, whichever encoder and decoder is used', (t) => {
  const system = new LocalSystem(checkSystemOptions({ name: 'a', log: false }))
  const ref = new LocalRef<never>(new GoneTarget(system, 7, '/user/x'))
  const sent = { ref, list: [1, ref, 'text'] }
  const resolved: RefParts[] = []
  const resolve = (parts: RefParts): LocalRef<never> => {
    resolved.push(parts)
    return ref
  }

  for (const bytes of [cbor.encode(sent, 'm'), cbor.encodeAny(sent, 'm')]) {
    t.deepEqual(cbor.decode(bytes, resolve), sent)
    const { objects } = cbor
    t.deepEqual(cbor.decodeAny(bytes, resolve), sent)
    t.is(cbor.objects, objects)
  }

  const parts = { address: '', nodeUid: system.uid, path: '/user/x', uid: 7 }
  t.deepEqual(resolved, new Array(8).fill(parts))
})

test('the codecs of two nodes share no state, also if one encodes inside a getter for the other', (t) => {
  const [a, b] = ['a', 'b'].map((name) => new LocalSystem(checkSystemOptions({ name, log: false })))
  const refs = [a!, b!].map((system, i) => new LocalRef<never>(new GoneTarget(system, 7 + i, '/user/x')))
  let inner: Encoded | null = null
  const value = {
    get first() {
      inner ??= b!.cbor.encodePart(new Map([['ref', refs[1]]]), 'inner')
      return 'first'
    },
    ref: refs[0],
    last: new Set([1]),
  }
  const left: RefParts[] = []
  const arrived: RefParts[] = []
  const resolve = (parts: RefParts): LocalRef<never> => {
    arrived.push(parts)
    return refs[0]!
  }

  const outer = a!.cbor.encodePartNoting(value, 'outer', (parts) => left.push(parts))

  t.not(a!.cbor, b!.cbor)
  t.deepEqual([...new Set(left.map(({ nodeUid }) => nodeUid))], [a!.uid])
  t.deepEqual(b!.cbor.decodePart(outer, resolve), { first: 'first', ref: refs[0], last: new Set([1]) })
  t.deepEqual(a!.cbor.decodePart(inner!, resolve), new Map([['ref', refs[0]]]))
  t.deepEqual([...new Set(arrived.map(({ nodeUid }) => nodeUid))], [a!.uid, b!.uid])
})

test('a message sent by a getter of a payload arrives or fails, and does not damage the payload', (t) => {
  const a = new Cbor()
  for (const sent of [{ plain: 1 }, new Map([['not', 'plain']])]) {
    const seen: unknown[] = []
    const value = {
      get nosy() {
        try {
          seen.push(there(sent))
        } catch (error) {
          seen.push(error)
        }
        return seen.length
      },
      rest: new Set([1, 2]),
    }

    const arrived = a.decode(a.encode(value, 'outer'), noRef) as { nosy: number }

    t.deepEqual(arrived, { nosy: seen.length, rest: new Set([1, 2]) })
    for (const each of seen) if (!(each instanceof NotSerializableError)) t.deepEqual(each, sent)
    t.true(seen.length > 0)
  }
})

test('decode rejects a ref with wrong parts, and one where none is allowed', (t) => {
  for (const bytes of ['d95470 01', 'd95470 80', 'd95470 84 01 02 03 04', 'd95470 83 60 60 60'])
    t.throws(() => cbor.decode(hex(bytes), noRef), {
      instanceOf: MalformedFrameError,
      message: /invalid ref|not allowed here/,
    })
})

test('decode rejects malformed items with the reason, before cbor-x gets them', (t) => {
  const cases: readonly (readonly [what: string, bytes: string, why: RegExp])[] = [
    ['nothing at all', '', /truncated/],
    ['a head without its length', '19 01', /truncated/],
    ['a string longer than the frame', '7a ffffffff 61', /exceeds the frame/],
    ['bytes of 2^64 - 1', '5b ffffffffffffffff', /exceeds the frame/],
    ['an array of 4 billion', '9a ffffffff', /exceeds the frame/],
    ['a map of 2^63', 'bb 8000000000000000', /exceeds the frame/],
    ['a map whose last value is missing', 'a2 01 02 03', /exceeds the frame|truncated/],
    ['an endless array without its end', '9f 01', /truncated/],
    ['a string in pieces', '7f 61 61 ff', /indefinite length/],
    ['a break with nothing to break', 'ff', /indefinite length/],
    ['a reserved length', '1c', /reserved/],
    ['a second item', '01 02', /1 trailing bytes/],
    ['tag 27, any class by its name', 'd81b 83 66 526567457870 61 78 61 67', /tag 27 is not allowed/],
    ['tag 6, a packed reference', 'c6 00', /tag 6 is not allowed/],
    ['a record definition', 'd9dfff 83 01 02 03', /tag 57343 is not allowed/],
    ['a shared reference', 'd81d 00', /tag 29 is not allowed/],
    ['a tag of 8 bytes', 'db 0000000100000002 00', /tag 4294967298 is not allowed/],
    ['arrays 100 deep', `${'81'.repeat(100)}00`, /nested deeper than 64/],
    ['a million arrays deep', '81'.repeat(1_000_000), /nested deeper than 64/],
    ['endless arrays 100 deep', '9f'.repeat(100), /nested deeper than 64/],
    ['allowed tags 100 deep', `${'c1'.repeat(100)}00`, /nested deeper than 64/],
  ]

  for (const [what, bytes, message] of cases)
    t.throws(() => cbor.decode(hex(bytes), noRef), { instanceOf: MalformedFrameError, message }, what)
})

test('decode accepts the largest big integers that encode accepts', (t) => {
  for (const value of [2n ** 8192n - 1n, -(2n ** 8192n)]) t.is(there(value), value)
  t.throws(() => there(2n ** 8192n), { instanceOf: NotSerializableError })
})

test('decode rejects a big integer of more than 1,024 bytes, as 256 KiB of one take many seconds', (t) => {
  const bytes = new Uint8Array(256 * 1024 + 6).fill(255)
  bytes.set([0xc2, 0x5a, 0, 4, 0, 0])

  t.throws(() => cbor.decode(bytes, noRef), { instanceOf: MalformedFrameError, message: /1024 bytes/ })
})

slowTest(
  'decode rejects more than 4,096 numbers in sets and as keys of maps of a client, as 1 MiB of chosen ones take minutes (law 18)',
  (t) => {
    const numbers = (count: number, of: (i: number) => unknown = (i) => i + 2 ** 24) =>
      Array.from({ length: count }, (_, i) => of(i))
    const some = numbers(4_096)
    const many = numbers(4_097)
    const strange = (value: unknown) => cbor.decode(cbor.encode(value, 'm'), noRef, true)

    t.is((strange([new Set(some), many, new Map([['a', many]])]) as unknown[]).length, 3)
    t.is((strange(new Set(numbers(5_000, (i) => i - 2_500))) as Set<number>).size, 5_000)
    t.is((strange(new Set(many.map(String))) as Set<string>).size, 4_097)
    const hashed = [
      new Set(many),
      new Set(numbers(4_097, (i) => i + 0.5)),
      new Set(numbers(4_097, (i) => 2n ** 64n * BigInt(i + 1))),
      new Map(many.map((i) => [i, 1])),
      [new Set(some), new Set([0.5])],
    ]
    for (const value of hashed) {
      t.throws(() => strange(value), { instanceOf: MalformedFrameError, message: /more than 4,096 numbers/ })
      t.notThrows(() => cbor.decode(cbor.encode(value, 'm'), noRef))
    }
    // A decoder may make a set of anything iterable, also of numbers in four bytes each.
    t.throws(() => cbor.decode(hex('d90102 d846 44 01000000'), noRef), { message: /invalid content/ })
    // With an array behind its tag, the first map in it would get keys of any kind.
    t.throws(() => cbor.decode(hex('d90103 81 a1 1b0000000100000000 01'), noRef), { message: /invalid content/ })
    // 2^64 and more, with a tag of two bytes or five.
    for (const tag of ['d802', 'da00000002']) {
      const items = many.map((i) => `${tag} 4c ${Number(i).toString(16).padStart(8, '0')} 0000000000000000`)
      t.throws(() => cbor.decode(hex(`d90102 99 1001 ${items.join('')}`), noRef, true), { message: /more than 4,096/ })
    }
    t.throws(() => strange([new Set(many.slice(1)), new Set([0.5])]), { message: /more than 4,096/ })
  },
)

test('random bytes are decoded or rejected as malformed', async (t) => {
  await fc.assert(fc.property(fc.uint8Array({ maxLength: 64 }), survives), { numRuns: times(300, 3_000) })
  t.deepEqual(there({ still: 'works' }), { still: 'works' })
})

slowTest('mutated and truncated messages are decoded or rejected as malformed', async (t) => {
  const mutation = fc.record({ at: fc.nat(), byte: fc.nat(255), cut: fc.boolean() })
  await fc.assert(
    fc.property(value, fc.array(mutation, { minLength: 1, maxLength: 4 }), (sent, mutations) => {
      let bytes = Uint8Array.from(cbor.encode(sent, 'm'))
      for (const { at, byte, cut } of mutations) {
        if (cut) bytes = bytes.slice(0, at % (bytes.length + 1))
        else if (bytes.length > 0) bytes[at % bytes.length] = byte
      }
      survives(bytes)
    }),
    { numRuns: times(200, 2_000) },
  )
  t.deepEqual(there({ still: 'works' }), { still: 'works' })
})

function survives(bytes: Uint8Array): void {
  try {
    cbor.decode(bytes, noRef)
  } catch (error) {
    if (!(error instanceof MalformedFrameError)) throw error
  }
}

test('decode rejects each proper prefix of a message', (t) => {
  const bytes = cbor.encode(
    { list: [1, 'two', new Map([[3, new Set([4n])]]), new Date(0)], bytes: new Uint8Array(30) },
    'm',
  )

  for (let length = 0; length < bytes.length; length++)
    t.throws(() => cbor.decode(bytes.subarray(0, length), noRef), { instanceOf: MalformedFrameError })
})

slowTest('both sides reject a message of more than 1,048,576 arrays, maps, byte strings and tags', (t) => {
  const cbor = new Cbor()
  const decode = (bytes: Uint8Array): unknown => cbor.decode(bytes, () => t.fail() as never)
  const most = 1_048_576
  // An array of so many empty items.
  const many = (count: number, item: number): Uint8Array => {
    const bytes = new Uint8Array(5 + count).fill(item)
    bytes[0] = 0x9a
    new DataView(bytes.buffer).setUint32(1, count)
    return bytes
  }
  for (const [what, item] of Object.entries({ arrays: 0x80, maps: 0xa0, strings: 0x40 })) {
    // They count alike, and each takes time.
    if (!isSlow && what !== 'strings') continue
    t.is((decode(many(most - 1, item)) as unknown[]).length, most - 1, what)
    t.is(cbor.objects, most, what)
    t.throws(() => decode(many(most, item)), { code: 'MALFORMED_FRAME', message: /more than 1,048,576 objects/ }, what)
  }
  t.is((decode(many(2 * most, 0x00)) as unknown[]).length, 2 * most)

  const pairs = new Array<readonly unknown[]>(most - 1).fill([])
  t.is(cbor.encode(pairs, 'm').length, most + 4)
  t.throws(() => cbor.encode([...pairs, {}], 'm'), {
    code: 'NOT_SERIALIZABLE',
    message: /more than 1,048,576 objects/,
  })
})

test('decode resolves no refs after the end of its call, also if it threw', (t) => {
  const resolve = () => t.fail() as never
  t.throws(() => cbor.decode(hex('d95470 84 01 01 01 01'), resolve), { message: /invalid ref/ })
  t.throws(() => cbor.refOf(['memory://a', 'uid', '/user/one', 1]), { message: /a ref is not allowed here/ })
})

test('4,096 keys are remembered, and unused ones make room for others after a while', (t) => {
  let known = 0
  for (let i = 0; i < 10_000; i++) if (knownKey(`strange ${i}`) !== null) known++
  t.true(known <= 4_096)
  t.is(knownKey('used again and again'), null)

  let uses = 0
  while (knownKey('used again and again') === null) uses++
  t.true(uses <= 4 * 4_096)
  t.is(knownKey('used again and again'), knownKey('used again and again'))
})

const ascii = (text: string): Uint8Array => new TextEncoder().encode(text)
const filled = (byte: number, count: number): Uint8Array => new Uint8Array(count).fill(byte)
const hexOf = (bytes: Uint8Array): string => Buffer.from(bytes).toString('hex')

test('equalInConstantTime compares all bytes and the lengths', (t) => {
  t.true(equalInConstantTime(ascii('abc'), ascii('abc')))
  t.false(equalInConstantTime(ascii('abc'), ascii('abd')))
  t.false(equalInConstantTime(ascii('abc'), ascii('bbc')))
  t.false(equalInConstantTime(ascii('abc'), ascii('ab')))
})

/** The codec of pages, and the one of nodes. */
const small = { encode, decode }
const fast = new Cbor()

const commonLeaf = fc.oneof(
  fc.constantFrom(undefined, null, true, false, '', 0, 23, 24, 255, 256, 2 ** 16, 2 ** 31, 2 ** 32, 2 ** 53),
  fc.constantFrom(-24, -25, -256, -257, -(2 ** 16) - 1, -(2 ** 31) - 1, -(2 ** 32), Infinity, -Infinity, NaN),
  fc.integer(),
  fc.double().map((value) => (Object.is(value, -0) ? 0 : value)),
  fc.bigInt(),
  fc.bigInt({ min: -(2n ** 80n), max: 2n ** 80n }),
  fc.constantFrom(2n ** 64n - 1n, 2n ** 64n, -(2n ** 64n), -(2n ** 64n) - 1n),
  anyText,
  fc.date({ noInvalidDate: true }),
  fc.uint8Array({ maxLength: 300 }),
  fc.uint8ClampedArray({ maxLength: 5 }),
  fc.uint16Array({ maxLength: 5 }),
  fc.int32Array({ maxLength: 5 }),
  fc.bigInt64Array({ maxLength: 5 }),
  fc.float32Array({ maxLength: 5 }),
  fc.float64Array({ maxLength: 5 }),
)
const commonValue = anyValue(commonLeaf)

slowTest('a value of any kind arrives equal between any two of pages and nodes', async (t) => {
  await fc.assert(
    fc.property(commonValue, (sent) => {
      const bytes = Uint8Array.from(small.encode(sent, 'm'))
      return (
        isDeepStrictEqual(small.decode(bytes, noRef), sent) &&
        isDeepStrictEqual(fast.decode(bytes, noRef), sent) &&
        isDeepStrictEqual(fast.decode(fast.encode(sent, 'm'), noRef), sent) &&
        isDeepStrictEqual(small.decode(Uint8Array.from(fast.encode(sent, 'm')), noRef), sent)
      )
    }),
    { numRuns: times(60, 500) },
  )
  t.pass()
})

test('objects of classes, iterables, errors and views arrive alike from pages and nodes', (t) => {
  class Point {
    readonly x = 1
    get twice(): number {
      return this.x * 2
    }
  }
  const inherited = Object.create({ above: 1 }, { own: { value: 2, enumerable: true } })
  class Iterable {
    *[Symbol.iterator](): Generator<unknown> {
      yield 1
      yield 'two'
    }
  }
  for (const sent of [
    new Point(),
    inherited,
    Object.create(null),
    new Iterable(),
    { kept: 1, *[Symbol.iterator]() {} },
    -0,
    new Date(1_700_000_000_123),
    new Date(-1),
    new DataView(new ArrayBuffer(3)),
    new ArrayBuffer(2),
    new Map([[{ a: 1 }, [1]]]),
    [undefined, new RangeError('too much')],
    Buffer.from('bytes'),
    new URL('https://host/path'),
    { list: [{ kept: 1, toJSON: () => 'said' }] },
  ]) {
    const arrived = small.decode(small.encode(sent, 'm'), noRef)

    t.deepEqual(arrived, fast.decode(Uint8Array.from(fast.encode(sent, 'm')), noRef))
  }
})

test('pages and nodes reject a value without a CBOR form with the same message', (t) => {
  const cycle: { list: unknown[] } = { list: [1] }
  cycle.list.push(cycle)
  let deep: unknown = 'bottom'
  for (let i = 0; i < 65; i++) deep = [deep]
  let abyss: unknown = 'bottom'
  for (let i = 0; i < 100_000; i++) abyss = { abyss }
  for (const sent of [
    () => 1,
    { items: [0, { onClick: () => 1 }] },
    new Map([['k', Symbol('s')]]),
    { a: { pattern: /x/ } },
    [Promise.resolve(1)],
    [new WeakMap()],
    { file: new Blob([]) },
    { cycle },
    { n: 1n << 9000n },
    { signal: new AbortController().signal },
  ]) {
    const error = t.throws(() => small.encode(sent, 'm'), { instanceOf: NotSerializableError })
    t.is(error.message, t.throws(() => fast.encode(sent, 'm'))?.message)
  }
  for (const sent of [deep, abyss]) {
    t.throws(() => small.encode(sent, 'm'), { instanceOf: NotSerializableError, message: /is nested deeper than 64/ })
  }
})

test('a key named __proto__ arrives in a page as a property and changes no prototype (law 18)', (t) => {
  const bytes = Uint8Array.from([0xa1, 0x69, ...Buffer.from('__proto__'), 0xa1, 0x61, 0x78, 0xf5])
  const arrived = small.decode(bytes, noRef) as object

  t.deepEqual(Object.entries(arrived), [['__proto__', { x: true }]])
  t.is(Object.getPrototypeOf(arrived), Object.prototype)
  t.false('x' in {})
})

test('pages and nodes decode numbers of each length, and arrays and maps without a length', (t) => {
  const cases: readonly (readonly [bytes: string, value: unknown])[] = [
    ['fa47c35000', 100_000],
    ['1800', 0],
    ['1b0000000000000001', 1n],
    ['9a0000000101', [1]],
    ['9f0102ff', [1, 2]],
    ['bf616101ff', { a: 1 }],
    ['a10102', { 1: 2 }],
  ]

  for (const [hex, expected] of cases) {
    const bytes = Uint8Array.from(Buffer.from(hex, 'hex'))
    t.deepEqual(small.decode(bytes, noRef), expected, hex)
    t.deepEqual(fast.decode(bytes, noRef), expected, hex)
  }
})

test('mutated, cut and random frames are decoded by a page or rejected as malformed (law 18)', async (t) => {
  const survives = (bytes: Uint8Array): void => {
    try {
      small.decode(bytes, noRef)
    } catch (error) {
      if (!(error instanceof MalformedFrameError)) throw error
    }
  }
  const mutation = fc.record({ at: fc.nat(), byte: fc.nat(255), cut: fc.boolean() })
  await fc.assert(fc.property(fc.uint8Array({ maxLength: 64 }), survives), { numRuns: times(300, 2_000) })
  await fc.assert(
    fc.property(commonValue, fc.array(mutation, { minLength: 1, maxLength: 4 }), (sent, mutations) => {
      let bytes = Uint8Array.from(small.encode(sent, 'm'))
      for (const { at, byte, cut } of mutations) {
        if (cut) bytes = bytes.slice(0, at % (bytes.length + 1))
        else if (bytes.length > 0) bytes[at % bytes.length] = byte
      }
      survives(bytes)
    }),
    { numRuns: times(60, 500) },
  )
  t.deepEqual(small.decode(small.encode({ still: 'works' }, 'm'), noRef), { still: 'works' })
})

test('a page rejects a string without a length', (t) => {
  for (const string of ['5f', '7f'])
    for (const around of ['', '82', 'a1', 'bbffffffffffffffff', '9f', 'd90102'])
      t.throws(() => small.decode(Uint8Array.from(Buffer.from(around + string, 'hex')), noRef), {
        instanceOf: MalformedFrameError,
        message: /truncated/,
      })
})

test('a ref arrives equal between pages and nodes', (t) => {
  const system = new LocalSystem(checkSystemOptions({ name: 'a', log: false }))
  const ref = new LocalRef<never>(new GoneTarget(system, 7, '/user/x'))
  const sent = { deep: [new Map([['ref', ref]])] }
  const arrived: unknown[] = []

  fast.decode(Uint8Array.from(encode(sent, 'm')), (parts) => {
    arrived.push(Object.values(parts))
    return ref
  })
  decode(Uint8Array.from(fast.encode(sent, 'm')), (pieces) => {
    arrived.push(pieces)
    return ref
  })

  const pieces = ['', system.uid, '/user/x', 7]
  t.deepEqual(arrived, [pieces, pieces])
})

/** The encoder and decoder for values of any kind. */
const slow = {
  encode: (value: unknown) => fast.encodeAny(value, 'm'),
  decode: (bytes: Uint8Array) => fast.decodeAny(bytes, noRef),
}

const plain = fc.letrec((tie) => ({
  any: fc.oneof(
    { maxDepth: 5 },
    fc.constantFrom(
      undefined,
      null,
      true,
      false,
      2 ** 31,
      2 ** 32 - 1,
      2 ** 32,
      -(2 ** 31) - 1,
      2 ** 53,
      NaN,
      -Infinity,
    ),
    fc.integer(),
    fc.double().map((number) => (Object.is(number, -0) ? 0 : number)),
    anyText,
    fc.array(tie('any'), { maxLength: 80 }),
    fc.dictionary(anyKey, tie('any'), { noNullPrototype: true }),
  ),
})).any

test('a value arrives equal, whichever of the fast and the slow encoder and decoder is used', async (t) => {
  await fc.assert(
    fc.property(plain, (sent) => {
      const { bytes, start, end } = fastEncode(sent)!
      const own = bytes.slice(start, end)
      const theirs = Uint8Array.from(slow.encode(sent))
      t.true(isDeepStrictEqual(slow.decode(own), sent))
      t.true(isDeepStrictEqual(fastDecode(bytes, start, end), sent))
      t.true(isDeepStrictEqual(fastDecode(theirs, 0, theirs.length), sent))
    }),
    { numRuns: times(30, 200) },
  )
})

class Line {
  sku = 'tea'
  cents = -3e9
}

/** Values that are not plain data. */
const unusual = [
  new Date(1_700_000_000_123),
  new Date(-3e12),
  new Set([1, 'a']),
  new Map([[{ toString: 1 }, new Map([[new Date(1), 2]])]]),
  5n,
  -(2n ** 64n),
  new RangeError('no'),
  new Line(),
  Object.assign(Object.create(null), { a: 1 }),
  new URL('https://host/path'),
  { toJSON: () => ({ a: 1, toJSON: () => 2 }) },
  Float32Array.of(1.5),
  runInNewContext('({ at: new Date(5), tags: new Set([1]) })'),
]

test('one unusual value leaves a message to the fast encoder and decoder', (t) => {
  for (const odd of unusual) {
    const sent = { before: -3e9, odd, after: -3e9 }
    const { bytes, start, end } = fastEncode(sent)!
    t.is(hexOf(bytes.subarray(start, end)), hexOf(slow.encode(sent)))
    t.deepEqual(fastDecode(bytes, start, end), slow.decode(slow.encode(sent)))
  }
})

test('a value that is not plain has the same bytes, copy and number of objects in both codecs', async (t) => {
  const hidden = Object.defineProperty({ secret: 1 }, 'toJSON', { value: () => 'hidden' })
  const odd = fc.constantFrom(...unusual)
  await fc.assert(
    fc.property(anyValue(fc.oneof(commonLeaf, odd, fc.constant(hidden))), odd, (first, last) => {
      const bytes = Uint8Array.from(slow.encode([first, last]))
      t.is(hexOf(fast.encode([first, last], 'm')), hexOf(bytes))
      t.true(isDeepStrictEqual(fastDecode(bytes, 0, bytes.length), slow.decode(bytes)))
      t.is(decodedObjects(), fast.objects)
    }),
    { numRuns: times(60, 1_000) },
  )
})

test('an integer below -2^31 keeps its stored bytes: a float in a plain value, and an integer beside a date', (t) => {
  t.is(hexOf(fast.encode([-3e9], 'm')), '81fbc1e65a0bc0000000')
  t.is(hexOf(fast.encode([-3e9, new Date(0)], 'm')), '823ab2d05dffc100')
})

test('both codecs have the same limit of depth for each tag', (t) => {
  const outcome = (run) => {
    try {
      return run()
    } catch (error) {
      return error.message
    }
  }
  for (const odd of [...unusual, new Set(), new Map()]) {
    for (let depth = 60; depth <= 65; depth++) {
      const sent = Array.from({ length: depth }).reduce((inner) => [inner], odd)
      const bytes = Uint8Array.of(...filled(0x81, depth), ...slow.encode(odd))
      t.is(
        outcome(() => hexOf(fast.encode(sent, 'm'))),
        outcome(() => hexOf(slow.encode(sent))),
      )
      t.true(
        isDeepStrictEqual(
          outcome(() => fast.decode(bytes, noRef)),
          outcome(() => slow.decode(bytes)),
        ),
      )
    }
  }
})

test('a generator arrives whole in a value that is encoded twice', (t) => {
  t.deepEqual(there([-3e9, [1, 2].values(), new Date(0)]), [-3e9, [1, 2], new Date(0)])
})

slowTest('texts longer than a block arrive equal from the fast encoder', async (t) => {
  const long = fc
    .tuple(fc.string({ unit: anyCharacter, minLength: 1, maxLength: 5 }), fc.integer({ min: 4_000, max: 70_000 }))
    .map(([text, times]) => text.repeat(times))
  await fc.assert(
    fc.property(long, plain, (text, other) => {
      const sent = [other, text, { text }]
      const { bytes, start, end } = fastEncode(sent)!
      const own = bytes.slice(start, end)
      t.true(isDeepStrictEqual(slow.decode(own), sent))
      t.true(isDeepStrictEqual(fastDecode(bytes, start, end), sent))
    }),
    { numRuns: times(5, 30) },
  )
})

test('bytes that the fast decoder accepts are well-formed, and the slow one decodes the same value', async (t) => {
  const damaged = fc
    .tuple(fc.oneof(plain, commonValue), fc.nat(), fc.nat(255))
    .map(([sent, place, byte]) => {
      const bytes = Uint8Array.from(slow.encode(sent))
      bytes[place % bytes.length] = byte
      return bytes
    })
    .filter(({ length }) => length < 2_000)
  const runs = times(200, 1_000)
  let taken = 0
  await fc.assert(
    fc.property(fc.oneof(damaged, fc.uint8Array({ maxLength: 20 })), (bytes) => {
      const decoded = fastDecode(bytes, 0, bytes.length)
      if (decoded === NOT_DECODED) return
      taken++
      checkWellFormed(bytes)
      // Compared as bytes, because two invalid dates are not equal.
      t.is(hexOf(slow.encode(decoded)), hexOf(slow.encode(slow.decode(bytes))))
      t.is(decodedObjects(), fast.objects)
    }),
    { numRuns: runs },
  )
  t.true(taken > runs / 50, `${taken} of ${runs}`)
})

test('the fast encoder returns null for a value without a CBOR form, also inside another one', (t) => {
  for (const odd of [() => {}, Symbol('s'), /x/, Promise.resolve(), new WeakMap(), 1n << 9_000n]) {
    t.is(fastEncode(odd), null)
    t.is(fastEncode({ list: [1, 'text', odd] }), null)
  }
})

test('a getter that encodes another value, or throws, does not damage the next value', (t) => {
  const nosy = {
    get inner() {
      return fastEncode('inner') === null ? 'left to others' : 'encoded'
    },
  }
  const angry = {
    get inner(): never {
      throw new Error('no')
    },
  }

  const { bytes, start, end } = fastEncode([nosy])!
  t.deepEqual(fastDecode(bytes, start, end), [{ inner: 'left to others' }])
  t.is(fastEncode([angry]), null)
  const after = fastEncode('after')!
  t.is(fastDecode(after.bytes, after.start, after.end), 'after')
})

test('nested arrays that claim millions of items take no memory', (t) => {
  const bytes = new Uint8Array(1_000_000)
  for (let i = 0; i < 60; i++) bytes.set([0x9a, 0, 0x0e, 0, 0], 5 * i)
  const before = process.memoryUsage().heapUsed

  t.is(fastDecode(bytes, 0, bytes.length), NOT_DECODED)

  t.true(process.memoryUsage().heapUsed - before < 50_000_000)
})

slowTest('objects with any number and kind of keys arrive equal from the fast encoder', (t) => {
  for (const count of [0, 1, 23, 24, 255, 256, 5_000]) {
    for (const key of ['k', 'a key of more than 23 letters ', 'ü', '漢字']) {
      const sent = [Object.fromEntries(Array.from({ length: count }, (_, i) => [`${key}${i}`, i])), { after: key }]
      const { bytes, start, end } = fastEncode(sent)!
      t.true(isDeepStrictEqual(slow.decode(bytes.slice(start, end)), sent))
      t.true(isDeepStrictEqual(fastDecode(bytes, start, end), sent))
    }
  }
})

test('texts of each short length arrive equal, wherever a letter beyond ASCII stands', (t) => {
  for (let length = 0; length <= 45; length++) {
    for (let odd = -1; odd < length; odd++) {
      const sent = { text: Array.from({ length }, (_, i) => (i === odd ? 'ß' : String.fromCharCode(97 + i))).join('') }
      const { bytes, start, end } = fastEncode(sent)!
      if (!isDeepStrictEqual(fastDecode(bytes, start, end), sent)) t.fail(`${length} letters, ${odd} is odd`)
      // Alone, so at the end of all bytes.
      const alone = Buffer.from(bytes.slice(start, end))
      if (!isDeepStrictEqual(fastDecode(alone, 0, alone.length), sent)) t.fail(`${length} letters, ${odd} is odd`)
    }
  }
  t.pass()
})

test('decoding a text with half of a surrogate pair does not change its frame', (t) => {
  const sent = ['party \ud83d', `${'x'.repeat(100)}\ude00`, '\ue000\ud83d\ue000']
  const { bytes, start, end } = fastEncode(sent)!
  const frame = Buffer.from(bytes.slice(start, end))
  const before = frame.toString('hex')

  t.deepEqual(fastDecode(frame, 0, frame.length), sent)
  t.is(frame.toString('hex'), before)
})

test.serial('an enumerable property of Object.prototype is not sent', (t) => {
  Object.defineProperty(Object.prototype, 'everywhere', { value: 1, enumerable: true, configurable: true })
  try {
    t.deepEqual(Object.keys(fast.decode(fast.encode({ own: 1 }, 'm'), noRef) as object), ['own'])
  } finally {
    Reflect.deleteProperty(Object.prototype, 'everywhere')
  }
})
