import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { inspect } from 'node:util'
import { releasedProgram } from '@troupe/test-tools/released-program'
import { slowTest } from '@troupe/test-tools/slow-suite'
import test from 'ava'
import { MalformedFrameError } from '../host/errors.ts'
import { pack, snapshot, unpack } from '../threads/payloads.ts'
import { Cbor } from './cbor.ts'
import { lostClassIn } from './lost-class.ts'
import * as page from './small-cbor.ts'

const cbor = new Cbor()
const noRef = () => {
  throw new Error('no ref expected')
}

const encoders = {
  fast: (value, maxBytes?) => cbor.encode(value, 'm', maxBytes).slice(),
  slow: (value, maxBytes?) => cbor.encodeAny(value, 'm', maxBytes).slice(),
  page: (value, maxBytes?) => page.encode(value, 'm', undefined, maxBytes),
}
const decoders = {
  fast: (bytes) => cbor.decode(bytes, noRef),
  slow: (bytes) => cbor.decodeAny(bytes, noRef),
  page: (bytes) => page.decode(bytes, noRef),
}
const toThread = (value) => unpack(structuredClone(pack(value, noRef)), noRef)

/** Each way that a value can take. */
const ways = [
  ...Object.entries(encoders).flatMap(([from, encode]) =>
    Object.entries(decoders).map(([to, decode]) => [`${from} to ${to}`, (value) => decode(encode(value))]),
  ),
  ['thread', toThread],
  ['pool of threads', (value) => toThread(snapshot(value))],
]

const hebrew = Temporal.PlainDate.from('2027-03-01[u-ca=hebrew]')
const times = [
  Temporal.Instant.from('2027-03-01T12:00:00.123456789Z'),
  Temporal.ZonedDateTime.from('2027-10-31T02:30+01:00[Europe/Berlin]'),
  Temporal.ZonedDateTime.from('1970-01-01T00:00[Africa/Monrovia][u-ca=japanese]'),
  Temporal.PlainDateTime.from('-000100-03-01T00:00'),
  Temporal.PlainDate.from('2027-03-01'),
  Temporal.PlainTime.from('23:59:59.5'),
  Temporal.PlainYearMonth.from('+010000-03'),
  Temporal.PlainMonthDay.from('02-29'),
  Temporal.Duration.from('-P1Y2WT90M0.5S'),
  Temporal.Duration.from({ seconds: -1, milliseconds: -3e9 }),
  hebrew,
  hebrew.toPlainYearMonth(),
  hebrew.toPlainMonthDay(),
]
const values = [
  ...times,
  Buffer.from('tea'),
  Buffer.alloc(0),
  Buffer.alloc(70_000, 1),
  Uint8Array.of(1, 2),
  Uint8Array.of(1, 2).buffer,
  new DataView(Uint8Array.of(1, 2).buffer),
  Float16Array.of(0.5, -0, Number.NaN, 65_504, 6e-8),
  new Float16Array(0),
  Object.assign(new Error('gone'), { name: 'FileError', code: 'ENOENT' }),
  Object.assign(new Error('exit'), { code: 0 }),
  '2027-03-01',
  [0.5],
]

/** Tells apart all that a program can. `t.deepEqual` takes any two values of `Temporal` for equal. */
function facts(value) {
  if (value instanceof Error) return [value.name, value.message, value.code]
  const isTime = Object.prototype.toString.call(value).includes('Temporal')
  if (isTime) return [value.constructor, String(value), value.milliseconds, value.epochNanoseconds]
  return [value.constructor, inspect(ArrayBuffer.isView(value) && !value.length ? value.byteLength : value)]
}

test('a value arrives with its class, alone and nested, at a node, a page and a thread (law 31)', (t) => {
  for (const [way, send] of ways)
    for (const value of values) {
      const [inMap, inSet] = send({ list: [new Map([[1n, value]]), new Set([value])] }).list
      for (const arrived of [send(value), inMap.get(1n), [...inSet][0]]) t.deepEqual(facts(arrived), facts(value), way)
      t.is(lostClassIn({ value }), null)
    }
})

test('a zoned time keeps its instant if the rules of its zone have changed', (t) => {
  const bytes = Buffer.from(encoders.fast(Temporal.ZonedDateTime.from('2027-01-01T12:00[Europe/Berlin]')))
  bytes.write('+05', bytes.indexOf('+01'))
  t.is(String(decoders.fast(bytes).toInstant()), '2027-01-01T07:00:00Z')
})

test('a text with a long head stays a text, unless it has the form of a time', (t) => {
  for (const decode of Object.values(decoders)) t.is(decode(Uint8Array.fromHex('7a0000000141')), 'A')
})

test('decode rejects a marked item without a meaning', (t) => {
  for (const hex of [
    '7a0000000539393a3939',
    'd84001',
    'd9004001',
    '9b00000000000000011b0000000000000001',
    'bb0000000000000000',
  ])
    for (const decode of Object.values(decoders))
      t.throws(() => decode(Uint8Array.fromHex(hex)), { instanceOf: MalformedFrameError }, hex)
})

slowTest('the nodes and pages of 0.5.0 read each value as they read it from each other', async (t) => {
  const folder = mkdtempSync(join(tmpdir(), 'marks-'))
  t.teardown(() => rmSync(folder, { recursive: true }))
  const entry = join(folder, 'entry.ts')
  const from = (file) => `export * from './packages/core/src/codec/${file}.ts'\n`
  writeFileSync(entry, from('cbor') + from('small-cbor'))
  const old = await import(pathToFileURL(await releasedProgram(entry, folder)).href)
  const oldNode = new old.Cbor()
  const readers = [
    (bytes) => oldNode.decode(bytes, noRef),
    (bytes) => oldNode.decodeAny(bytes, noRef),
    (bytes) => old.decode(bytes, noRef),
  ]
  for (const read of readers)
    for (const value of values) {
      // A long text after a mark is read by the addon of cbor-x.
      const sent = ['é'.repeat(300), value, 'é'.repeat(300)]
      const [, before] = read(oldNode.encode(sent, 'm').slice())
      const [, now, text] = read(encoders.fast(sent))
      t.is(text, sent[2])
      if (times.includes(value)) t.is(String(value.constructor.from(now)), before)
      else t.deepEqual(value instanceof Float16Array ? now.map((float) => float + 0) : now, before)
    }
})

test('an instance with hidden state is refused on each way, also beside public fields (law 31)', (t) => {
  const secrets = new WeakMap()
  const key = Symbol('key')
  class Private {
    name = 'a'
    #count = 1
    count() {
      return this.#count
    }
  }
  class Derived extends Private {}
  class Mapped {
    name = secrets.set(this, 1) && 'a'
    get count() {
      return secrets.get(this)
    }
  }
  class Keyed {
    name = 'a';
    [key] = 1
    get count() {
      return this[key]
    }
  }
  const hidden = [new Private(), new Derived(), new Mapped(), new Keyed(), new Headers(), new AbortController().signal]
  for (const [way, send] of ways)
    for (const value of hidden) t.throws(() => send({ list: [value] }), { message: /hidden state|clone/ }, way)
})

test('a declared private field is refused however it is read, also in a subclass of a built-in class (law 31)', (t) => {
  class Price {
    currency = "it's"
    #cents = 5
    static centsOf(price) {
      return price.#cents
    }
  }
  class HttpError extends Error {
    #status = 404
    get status() {
      return this.#status
    }
  }
  class Page extends Array {
    #total = 1
    get total() {
      return this.#total
    }
  }
  const minified = new Function('return new class{a=1;static#b;#c(){}#d}')()
  for (const [way, send] of ways)
    for (const value of [new Price(), new HttpError(), Page.of(1), minified])
      t.throws(() => send({ list: [value] }), { message: /hidden state/ }, way)
})

test('private methods, static private fields and a # in a string or a comment are no hidden state', (t) => {
  const value = new Function(`return new class {
    static #next = 1
    n = 1
    /*
    #old = 1
    */
    #log() {}
    get #style() { return 'a;#fff;' }
    static make() { return this.#next++ }
    run() { return [this.#style].map(this.#log) }
  }`)()
  for (const [way, send] of ways) t.deepEqual(send([value]), [{ n: 1 }], way)
})

test('a URL arrives as its string on each way', (t) => {
  for (const [way, send] of ways) t.deepEqual(send({ url: new URL('http://a/b') }), { url: 'http://a/b' }, way)
})

test('an instance with toJSON or with only public fields converts on each way', (t) => {
  class Money {
    #cents = 5
    toJSON() {
      return { cents: this.#cents }
    }
  }
  class Line {
    count = 2
    get twice() {
      return this.#times(2)
    }
    #times(factor) {
      return factor * this.count
    }
  }
  for (const [way, send] of ways) t.deepEqual(send([new Money(), new Line()]), [{ cents: 5 }, { count: 2 }], way)
})

test('each encoder stops reading a value that has passed its limit (law 31)', (t) => {
  const limit = 200_000
  for (const [name, encode] of Object.entries(encoders))
    for (const part of ['x'.repeat(1_000), new Uint8Array(1_000), new Float16Array(500), Array(111).fill(0.5)]) {
      let reads = 0
      const row = { toJSON: () => ++reads && part }
      function* endless() {
        for (;;) yield row
      }
      for (const value of [Array(100_000).fill(row), endless()]) {
        reads = 0
        t.throws(() => encode(value, limit), { code: 'FRAME_TOO_LARGE' }, name)
        t.true(reads <= 210, `${name} has read ${reads} rows`)
      }
    }
  t.is(decoders.fast(encoders.fast('x'.repeat(limit - 5), limit)).length, limit - 5)
})
