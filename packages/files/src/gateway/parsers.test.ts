// [real time]

import { anyOf } from '@troupe/test-tools/any-of'
import { slowTest, times } from '@troupe/test-tools/slow-suite'
import test from 'ava'
import * as fc from 'fast-check'
import { FileSystemError } from '../model/file-system-error.ts'
import { mediaTypeOf } from '../model/media-type.ts'
import { pathOfName } from '../names/file-name.ts'
import { checkLocks, covers, locksIn } from '../names/locks.ts'
import { nameOfUrl } from './exchange.ts'
import { parseRange } from './file-requests.ts'
import { judgeConditions } from './preconditions.ts'
import { parseIf } from './webdav/if-header.ts'
import { activeLock, describe, updateOf, wantedOf } from './webdav/properties.ts'
import { parseXml } from './webdav/xml.ts'

const RUNS = { numRuns: times(300, 5_000) }
const FOLDER = { name: 'a/', modifiedMs: 1, properties: {} }
const LOCK = { name: 'a', token: 't', isExclusive: false, isDeep: true, owner: '', timeoutMs: 600_000 }

const textOf = (tokens: readonly string[]) =>
  fc.array(fc.constantFrom(...tokens), { maxLength: 12 }).map((all) => all.join(''))
const xml = (text: string) => parseXml(Buffer.from(text))
const answerOf = (response: string) => xml(`<D:multistatus xmlns:D="DAV:">${response}</D:multistatus>`)
const repeated = (count: number, text: (i: number) => string) =>
  Array.from({ length: count }, (_, i) => text(i)).join('')
const propfind = (attributes: string, names: string) =>
  `<propfind xmlns="DAV:" ${attributes}><prop>${names}</prop></propfind>`
const proppatch = (properties: string) =>
  `<propertyupdate xmlns="DAV:" xmlns:p="urn:p"><set><prop xml:lang="de">${properties}</prop></set></propertyupdate>`

/** The result, or null for a 400. Any other error fails the test. */
async function orRefused<T>(parse: () => T | Promise<T>): Promise<T | null> {
  try {
    return await parse()
  } catch (error) {
    if (error instanceof FileSystemError && error.status === 400) return null
    throw error
  }
}

const HEADERS = {
  Range: { tokens: ['bytes=', '0', '7', '99999999999999999999', '-', ',', ' '], parse: (text) => parseRange(text, 10) },
  If: { tokens: ['(', ')', '<', '>', '[', ']', '(<t>)', '</a>', 'Not', ' ', '"'], parse: parseIf },
  'If-Match': {
    tokens: ['W/', '"', 'a', ',', ' ', '*'],
    parse: (text) =>
      judgeConditions({ 'if-match': text, 'if-modified-since': text }, true, { etag: '"a"', modifiedMs: 1 }),
  },
  Destination: {
    tokens: ['http://', '/', '.', 'a', '%', '%2f', '%C3%BC', '%00', '?', '\xc3', '\xbc', ' '],
    parse: (text) => mediaTypeOf(nameOfUrl(text)),
  },
}

for (const [name, { tokens, parse }] of Object.entries(HEADERS)) {
  test(`any ${name} header is parsed or refused`, async (t) => {
    const property = fc.property(textOf(tokens), async (text) => void (await orRefused(() => parse(text))))
    await t.notThrowsAsync(fc.assert(property, RUNS))
  })

  slowTest(`the header ${name} with repeated tokens is parsed in linear time`, async (t) => {
    // Four times Node's limit for headers: quadratic work takes seconds.
    for (const first of tokens)
      for (const token of tokens) {
        const text = `${first}${token.repeat(65_536 / token.length)}!`
        const measure = async () => {
          const startMs = performance.now()
          await orRefused(() => parse(text))
          return performance.now() - startMs
        }
        await anyOf(t, 1_000, measure)
      }
  })
}

test('a parsed range lies within the file', async (t) => {
  const property = fc.property(textOf(HEADERS.Range.tokens), fc.nat(10), (text, size) => {
    const range = parseRange(`bytes=${text}`, size)
    return (
      range === null || range === 'unsatisfiable' || (0 <= range.start && range.start < range.end && range.end <= size)
    )
  })
  await t.notThrowsAsync(fc.assert(property, RUNS))
})

test('an accepted name is the same after a round trip through its URL', async (t) => {
  const property = fc.property(textOf(HEADERS.Destination.tokens), async (text) => {
    const name = await orRefused(() => nameOfUrl(`/${text}`))
    return name === null || nameOfUrl(pathOfName(name)) === name
  })
  await t.notThrowsAsync(fc.assert(property, RUNS))
})

slowTest('any accepted PROPPATCH leaves the answers of PROPFIND well-formed', async (t) => {
  const texts = ['a', '\r\n', '&lt;', '&#1;', '\u2028', '😀', '<!--</a>-->', '<![CDATA[</a>]]>', '<?a b?>', '<', '&']
  const attributes = [
    '',
    ' a="&#10;&quot;"',
    ' p:a=">"',
    ' xmlns=""',
    ' xmlns:D="u}v"',
    ' xmlns:p="&amp;"',
    ' xml:lang="en"',
  ]
  const { element } = fc.letrec((tie) => ({
    element: fc
      .tuple(
        fc.constantFrom('a', 'p:a', 'D:a', '__proto__'),
        fc.constantFrom(...attributes),
        fc.array(tie('content'), { maxLength: 3 }),
      )
      .map(([name, attribute, content]) => `<${name}${attribute}>${content.join('')}</${name} >`),
    content: fc.oneof({ maxDepth: 3 }, fc.constantFrom(...texts), tie('element')),
  }))
  let accepted = 0
  const property = fc.property(fc.constantFrom('', '<?xml version="1.1"?>'), element, async (start, text) => {
    const update = await orRefused(async () => updateOf(await xml(start + proppatch(text))))
    if (update === null) return
    accepted++
    await answerOf(update.answer('a'))
    for (const wanted of ['names', wantedOf(undefined)])
      await answerOf(describe({ ...FOLDER, properties: update.change }, wanted, []))
  })
  await fc.assert(property, RUNS)
  t.true(accepted > 30)
})

test('XML is read in the encoding of its byte-order mark or declaration', async (t) => {
  const declared = (encoding: string) => `<?xml version="1.0" encoding="${encoding}"?><ü/>`
  const documents = [
    Buffer.from('\ufeff<ü/>'),
    Buffer.from(`\ufeff${declared('UTF-16')}`, 'utf16le'),
    Buffer.from(declared('ISO-8859-1'), 'latin1'),
    Buffer.from(declared('utf-16')),
  ]
  for (const bytes of documents) t.is((await parseXml(bytes)).name, 'ü')
  await t.throwsAsync(parseXml(Buffer.from('<ü/>', 'latin1')), { message: /not valid.*utf-8/ })
})

slowTest('XML whose answer would be quadratic in its size is refused', async (t) => {
  const many = '<p:a/>'.repeat(20_000)
  const namespaces = (count: number) => repeated(count, (i) => ` xmlns:n${i}="u"`)
  const refused = (work: () => Promise<unknown>, message: RegExp) => t.throwsAsync(work, { message })

  await refused(() => xml(propfind(namespaces(2_000), many)), /more than 64 namespaces/)
  await refused(() => xml(`<a${namespaces(40)}><a${namespaces(40)}/></a>`), /more than 64 namespaces/)
  await refused(() => xml(propfind(`xmlns:p="${'u'.repeat(100_000)}"`, many)), /more than 512 characters/)
  await refused(() => xml(propfind(`xml:lang="${'u'.repeat(100_000)}"`, many)), /more than 512 characters/)
  await refused(async () => wantedOf(await xml(propfind('xmlns:p="u"', many))), /too many properties/)
  await refused(async () => updateOf(await xml(proppatch(many))), /too many properties/)
})

test('a property that is named many times is answered once', async (t) => {
  const wanted = wantedOf(await xml(propfind('', '<supportedlock/>'.repeat(200))))
  t.is(describe(FOLDER, wanted, []).split('<D:supportedlock>').length, 2)
})

slowTest('XML at all its limits is parsed in linear time', async (t) => {
  const scope = repeated(63, (i) => ` xmlns:n${i}="${'u'.repeat(500)}${i}"`)
  const documents = [
    `<a${scope}>${'<b/>'.repeat(50_000)}</a>`,
    `<a${scope}>${'<b xmlns="u"/>'.repeat(15_000)}</a>`,
    `<a${scope}${repeated(15_000, (i) => ` n0:a${i}=""`)}/>`,
    `${'<a>'.repeat(31)}${'<b>x</b>'.repeat(30_000)}${'</a>'.repeat(31)}`,
  ]
  for (const text of documents) {
    const measure = async () => {
      const startMs = performance.now()
      await xml(text)
      return performance.now() - startMs
    }
    await anyOf(t, 2_000, measure)
  }
})

test('one token of many shared locks on a name is enough, and each locked name needs one', (t) => {
  const locks = Array.from({ length: 4_000 }, (_, i) => ({ ...LOCK, token: `t${i}` }))
  const touched = [{ name: 'a', isTree: true }]
  t.notThrows(() => checkLocks(locks, ['t3999'], touched))
  t.throws(() => checkLocks([...locks, { ...LOCK, name: 'a/b' }], ['t3999'], touched), { code: 'LOCKED' })
})

test('the entries of a folder get exactly the locks that cover them', (t) => {
  const names = ['', 'a', 'a/b', 'a/b/c', 'a/bc', 'b']
  const locks = names.flatMap((name) => [true, false].map((isDeep) => ({ ...LOCK, name, isDeep })))
  for (const [folder, entry] of [
    ['', 'a/'],
    ['', 'c'],
    ['a/', 'a/b'],
    ['a/', 'a/b/'],
    ['a/b/', 'a/b/c'],
  ])
    t.deepEqual(
      locksIn(folder, locks)(entry),
      locks.filter((lock) => covers(lock, entry)),
      entry,
    )
})

test('a lock reports the time that is left (RFC 4918, section 14.29)', (t) => {
  const seconds = Number(/Second-(\d+)/.exec(activeLock({ ...LOCK, expiresAtMs: Date.now() + 100_000 }))[1])
  t.true(seconds > 90 && seconds <= 100, `${seconds} s`)
})
