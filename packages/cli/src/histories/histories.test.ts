import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { gzipSync } from 'node:zlib'
import { slowTest } from '@troupe/test-tools/slow-suite'
import { HistoryError } from '@troupe/testkit/internal'
import test, { type ExecutionContext } from 'ava'
import * as fc from 'fast-check'
import { type Called, called, emptyFolder } from '../testing/called.ts'
import { decodeText, TextFileError } from '../text-file.ts'
import { readEdn } from './edn.ts'
import { FORMATS, type Format, parseHistory, recognize } from './history-file.ts'

/** An event whose value is written alike in JSON and EDN, except for null. */
type Event = readonly [process: number, type: string, f: string, value: string]

const LINES: Readonly<Record<Format, (event: Event) => string>> = {
  jsonl: ([process, type, f, value]) => `{"process":${process},"type":"${type}","f":"${f}","value":${value}}`,
  edn: ([process, type, f, value]) => `{:process ${process}, :type :${type}, :f :${f}, :value ${value}}`,
  'jepsen-log': ([process, type, f, value]) => `INFO  jepsen.util - ${process}\t:${type}\t:${f}\t${value}`,
}

function textOf(format: Format, events: readonly Event[]): string {
  const text = events.map((event) => `${LINES[format](event)}\n`).join('')
  return format === 'jsonl' ? text : text.replaceAll('null', 'nil')
}

function done(f: string, input: string, output: string = input): Event[] {
  return [
    [0, 'invoke', f, input],
    [0, 'ok', f, output],
  ]
}

/** Writes two values, and then reads one. */
function writes(first: string, second: string, read: string): Event[] {
  return [...done('write', first), ...done('write', second), ...done('read', 'null', read)]
}

function checked(t: ExecutionContext, content: string | Uint8Array, ...args: string[]): Promise<Called> {
  const folder = emptyFolder(t)
  writeFileSync(join(folder, 'history'), content)
  return called(['check', 'history', ...(args.length > 0 ? args : ['--model', 'register'])], { folder })
}

const valuesOf = (text: string): unknown[] => Array.from(readEdn(text), ({ value }) => value)

const SAVED: Readonly<Record<string, (text: string) => string | Uint8Array>> = {
  'UTF-8 with a mark': (text) => `\uFEFF${text}`,
  CRLF: (text) => text.replaceAll('\n', '\r\n'),
  CR: (text) => text.replaceAll('\n', '\r'),
  'no last line end': (text) => text.trimEnd(),
  'blank lines': (text) => `\n \n${text.replaceAll('\n', ' \n\n')}`,
}

for (const format of FORMATS) {
  test(`check gives the same result for ${format} with a byte-order mark and any line ends`, async (t) => {
    for (const [read, status] of [
      ['"è"', 0],
      ['"é"', 1],
    ] as const) {
      const text = textOf(format, writes('"é"', '"è"', read))
      const clean = await checked(t, text)
      t.is(clean.status, status, clean.err)
      for (const [name, saved] of Object.entries(SAVED)) t.deepEqual(await checked(t, saved(text)), clean, name)
    }
  })

  test(`check tells 64-bit integers apart in ${format}`, async (t) => {
    const a = '9223372036854775806'
    const b = '9223372036854775807'
    t.is((await checked(t, textOf(format, writes(a, b, b)))).out, 'ok')
    const stale = await checked(t, textOf(format, writes(a, b, a)), '--model', 'register', '--json')
    t.is(stale.status, 1)
    t.true(stale.out.includes(`"value":${a}`))
  })

  test(`check escapes control characters of values in ${format}`, async (t) => {
    const { status, out } = await checked(t, textOf(format, writes('1', '2', '"\\u009b2J\u202E\u2028"')))
    t.is(status, 1)
    t.true(out.includes('"\\u009b2J\\u202e\\u2028"'), out)
  })
}

test('check orders 64-bit times, fencing tokens and versions exactly', async (t) => {
  const timed = writes('1', '2', '1').map((event, i) =>
    LINES.jsonl(event).replace('{"process":0', `{"t":179825980414000000${i},"process":${i >> 1}`),
  )
  t.is((await checked(t, timed.toReversed().join('\n'))).status, 1)

  const low = '1798259804140000100'
  const high = '1798259804140000101'
  for (const [first, second, status] of [
    [low, high, 0],
    [high, low, 1],
    ['1798259804140000099', low, 0],
    ['1798259804140000200', '1798259804140000201', 0],
  ] as const) {
    const locks = [...done('acquire', 'null', first), ...done('release', 'null'), ...done('acquire', 'null', second)]
    t.is((await checked(t, textOf('jsonl', locks), '--model', 'fenced-lock')).status, status)
    const reads = [first, second].flatMap((version) => done('read', 'null', `{"version":${version}}`))
    t.is((await checked(t, textOf('jsonl', reads), '--checker', 'versioned-sessions')).status, status)
  }
})

test('check names the cause if a file is not a text in UTF-8', async (t) => {
  const text = textOf('jsonl', done('write', '"é"'))
  for (const [content, cause] of [
    [gzipSync(text), /is compressed/],
    [`${text}\0\0\0`, /line 3 contains a NUL character/],
    [Buffer.from(text, 'latin1'), /is not UTF-8.*Save it as UTF-8/],
    [Buffer.from(`\uFEFF${text}`, 'utf16le'), /is not UTF-8, but perhaps UTF-16/],
    [Buffer.from(text.replaceAll('é', 'e'), 'utf16le'), /line 1 contains a NUL character.*UTF-16/],
    [`[${text.trim().replace('\n', ',')}]`, /line 1: expected an object, but got an array; `jq/],
  ] as const) {
    const { status, err } = await checked(t, content)
    t.is(status, 2)
    t.regex(err, cause)
  }
})

test('an EDN history may be a vector or a list, with comments, and with maps on any lines', (t) => {
  const text = textOf('edn', writes('1', '2', '1'))
  const expected = parseHistory(text, 'edn')
  t.is(expected.length, 6)
  for (const form of [
    `; a comment\n[${text}] ; another`,
    `(; {:process 1}\n${text}\n)`,
    text.replaceAll('\n', ''),
    text.replaceAll(', ', ';c\n'),
    text.replaceAll('{', '#jepsen.history.Op{'),
    `#_[${text}] [#_{:process 1} ${text}]`,
    `[${text.replace('\n', '][')}]`,
    `{:process :nemesis, :type :info, :value {:n1 #{:n2}}} {:process 7, :type :info, :f :log} ${text}`,
  ]) {
    t.is(recognize(form), 'edn', form)
    t.deepEqual(parseHistory(form, 'edn'), expected, form)
  }
})

test('in EDN a :fail did not take place, and in JSON lines and logs a cas without an error did not match', async (t) => {
  const events: Event[] = [...done('write', '1'), [0, 'invoke', 'cas', '[1,2]'], [0, 'fail', 'cas', '[1,2]']]
  const statusOf = async (text: string): Promise<number> => (await checked(t, text)).status
  t.is(await statusOf(textOf('edn', events)), 0)
  t.is(await statusOf(textOf('edn', [...events, ...done('read', 'null', '2')])), 1)
  t.is(await statusOf(textOf('jsonl', events)), 1)
  t.is(await statusOf(textOf('jepsen-log', events)), 1)
  t.is(await statusOf(`${textOf('jepsen-log', events).trim()}\tno leader (503`), 0)
})

test('the EDN reader converts values to those of JavaScript', (t) => {
  t.deepEqual(valuesOf('{:f :read, "a" nil, [1] 2} [1 -2.5 3N] (true false) "x \\"y\\";\\\\" word \\( \\a ##Inf'), [
    { f: 'read', a: null, '[1]': 2 },
    [1, -2.5, 3],
    [true, false],
    'x "y";\\',
    'word',
    '(',
    'a',
    '##Inf',
  ])
  t.deepEqual(valuesOf('#{2 1} #inst "2026" #x.Op{:a #{}} [1;c\n2 #_ #_ 3 4] , '), [[1, 2], '2026', { a: [] }, [1, 2]])
})

test('an error names the line of the file and the problem', (t) => {
  const edn = textOf('edn', done('write', '1'))
  const log = textOf('jepsen-log', done('write', '1'))
  for (const [format, text, message] of [
    ['edn', `${edn}${edn.split('\n')[1]}`, /^line 3: process 0 completes an operation that it has not invoked/],
    ['edn', `\n[${edn}`, /^line 2: invalid EDN: \[ is not closed/],
    ['edn', `${edn}{:a "b`, /^line 3: invalid EDN: a string is not closed/],
    ['edn', `${edn}]`, /^line 3: invalid EDN: unexpected ]/],
    ['edn', `${edn}{:a\n1]`, /^line 4: invalid EDN: ] does not match the { of line 3/],
    ['edn', `${edn}{:a 1 :b}`, /^line 3: invalid EDN: a map has a key without a value/],
    ['edn', `${edn}{:a 1 :a 2}`, /^line 3: invalid EDN: a map contains the key a twice/],
    ['edn', `${edn}nil`, /^line 3: an operation must be a map, not null/],
    ['jepsen-log', log.replace(':ok', ':invoke'), /^line 2: process 0 invokes/],
    ['jepsen-log', log.slice(0, -2), /^line 2: the value is missing/],
    ['jepsen-log', log.replace('\n', ' '), /^line 1: a log must have one operation per line/],
    ['jepsen-log', `${log}worker 3 :invoke :read nil`, /^line 3: an operation must have the form/],
  ] as const)
    t.throws(() => parseHistory(text, format), { instanceOf: HistoryError, message })
})

test('a log of Jepsen is read in its old and new forms, without its other lines', (t) => {
  const log = `${'Running a test\n'.repeat(30)}INFO  jepsen.util - 0    :invoke   :cas    [3 4]
2026-01-02 10:00:00,000{GMT}\tINFO\t[jepsen worker 1] jepsen.util: 1\t:invoke\t:write\t:a
\u001B[32mINFO\u001B[0m jepsen.util - :nemesis\t:info\t:start\t"Cut off
INFO  jepsen.core - Process crashed on {:process 0 :type :invoke :f :cas}
INFO  jepsen.util - 0\t:info\t:cas\t:timed-out
1\t:ok\t:write\t:a
`
  t.is(recognize(log), 'jepsen-log')
  t.deepEqual(parseHistory(log, 'jepsen-log'), [
    { process: '0', type: 'invoke', f: 'cas', value: [3, 4] },
    { process: '1', type: 'invoke', f: 'write', value: 'a' },
    { process: '0', type: 'info', f: 'cas', error: 'timed-out' },
    { process: '1', type: 'ok', f: 'write', value: 'a' },
  ])
  t.deepEqual(['\n{"process": 1}', '', 'process,type'].map(recognize), ['jsonl', 'jsonl', null])
})

test('a log is rejected at a line that only begins like an operation, or has one in EDN', async (t) => {
  const log = textOf('jepsen-log', [...done('write', '1'), [1, 'invoke', 'read', 'null']])
  const ends = ['', '1', '1\t:o', '1\t:ok', '1\t:ok\n:read\t2', '1\t:OK\t:read\t2', '1\tok\t:read\t2', 'c1\t:ok']
  const maps = ['{:process 1 :type :ok :f :read :value 2}', ' #jepsen.history.Op{:index 3, :type :ok, :process 1}']
  for (const last of [...ends.map((end) => `INFO  jepsen.util - ${end}`), '1\t:ok', ...maps])
    t.throws(() => parseHistory(log + last, 'jepsen-log'), { instanceOf: HistoryError, message: /^line 4: / }, last)
  t.throws(() => parseHistory('1\t:invoke\t:read\tnil\n1', 'jepsen-log'), { message: /^line 2: / })
  t.like(await checked(t, log + maps[0]), { status: 2, out: '' })

  const others = `INFO  jepsen.util - 5 nodes are up\n0\nINFO  jepsen.core - {:valid? true,\n :op\n ${maps[0]}}\n`
  t.deepEqual(parseHistory(log + others, 'jepsen-log'), parseHistory(log, 'jepsen-log'))
})

test('check says so if no operation has completed', async (t) => {
  const text = textOf('jsonl', [[0, 'invoke', 'write', '1']])
  t.regex((await checked(t, text)).out, /^ok, but no operation has completed/)
  t.regex(JSON.parse((await checked(t, text, '--model', 'register', '--json')).out).warning, /^no operation/)
})

const SEEDED = { seed: 29, numRuns: 500 }

function ednOf(value: unknown, gap: string): string {
  if (typeof value !== 'object') return typeof value === 'string' ? JSON.stringify(value) : String(value)
  if (value === null) return 'nil'
  const items = (Array.isArray(value) ? value : Object.entries(value).flat()).map((item) => ednOf(item, gap)).join(gap)
  return Array.isArray(value) ? `[${items}]` : `{${items}}`
}

const FRAGMENTS = [...'[](){}"\\;#_: ,\n\r1Né\u2028', '#{', '#_', '#a', '\\u', ':ok ', ' :invoke :read ', 'nil']
const noise = fc.array(fc.constantFrom(...FRAGMENTS), { maxLength: 8 }).map((parts) => parts.join(''))

slowTest('fuzz: the EDN reader returns what was written, and rejects each truncation of it', async (t) => {
  const large = fc.bigInt(2n ** 53n, 2n ** 62n).map((n) => 10n * n + 1n)
  const { value } = fc.letrec((tie) => ({
    value: fc.oneof(
      { maxDepth: 3 },
      fc.oneof(fc.constantFrom(null, true), fc.integer(), large, noise),
      fc.array(tie('value'), { maxLength: 4 }),
      fc.dictionary(noise, tie('value'), { maxKeys: 4, noNullPrototype: true }),
    ),
  }))
  const gap = fc.constantFrom(' ', ',', '\n', ';"]\n', ' #_[1] ', ' #tag ')
  const property = fc.property(value, gap, fc.nat(), (value, gap, cut) => {
    const text = ednOf([value], gap)
    t.deepEqual(valuesOf(text), [[value]])
    t.throws(() => valuesOf(text.slice(0, 1 + (cut % (text.length - 1)))), { instanceOf: HistoryError })
  })
  await fc.assert(property, SEEDED)
})

slowTest('fuzz: a corrupt history is read, or rejected with its line', async (t) => {
  const property = fc.property(fc.constantFrom(...FORMATS), fc.nat(), fc.nat(9), noise, (format, place, cut, noise) => {
    const text = textOf(format, writes('1', '"a"', '[1,2]'))
    const at = place % text.length
    const corrupt = text.slice(0, at) + noise + text.slice(at + cut)
    try {
      t.true(parseHistory(corrupt, recognize(corrupt) ?? format).length <= 7)
    } catch (error) {
      if (!(error instanceof HistoryError)) throw error
      t.regex(error.message, /^line \d+: /)
    }
  })
  await fc.assert(property, { ...SEEDED, numRuns: 2_000 })
})

test('fuzz: any bytes are decoded, or rejected with a cause', async (t) => {
  const byte = fc.constantFrom(0, 0x0d, 0x41, 0x80, 0xa9, 0xbb, 0xbf, 0xc3, 0xd8, 0xe9, 0xef, 0xfe, 0xff)
  const property = fc.property(fc.array(byte), (bytes) => {
    try {
      t.false(/[\0\r\uFFFD]/.test(decodeText(Uint8Array.from(bytes), 'file')))
    } catch (error) {
      if (!(error instanceof TextFileError)) throw error
    }
  })
  await fc.assert(property, SEEDED)
})

// With quadratic time one of these would take minutes, and the runner would report a test that hangs.
slowTest('the readers end on long repetitions of any fragment', (t) => {
  const keys = Array.from({ length: 50_000 }, (_, i) => `:k${i} 1`).join(' ')
  t.is(Object.keys(valuesOf(`{${keys}}`)[0]!).length, 50_000)
  t.throws(() => valuesOf(`${'{'.repeat(99)}"a" 1${'} 1'.repeat(98)}}`), { message: /as a map key is longer than/ })
  for (const fragment of FRAGMENTS)
    for (const start of ['', '{:a ', 'jepsen.util - 0 :ok :read ']) {
      const text = `${start}${fragment.repeat(100_000 / fragment.length)} :ok :read 1`
      t.throws(() => parseHistory(text, recognize(text) ?? 'edn'), { instanceOf: HistoryError }, fragment)
    }
})
