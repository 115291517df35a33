import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { parseEnv } from 'node:util'
import test from 'ava'
import { lostVariables } from './environment.ts'

/** The warnings about a file that Node has loaded. */
function warningsFor(t, content, flagsOf = (file) => [`--env-file=${file}`]) {
  const folder = mkdtempSync(join(tmpdir(), 'troupe-env-'))
  t.teardown(() => rmSync(folder, { recursive: true }))
  const file = join(folder, 'node.env')
  writeFileSync(file, content)
  const env = parseEnv(content.toString())
  return { env, warnings: lostVariables(env, ['DATA_FOLDER', 'PORT'], flagsOf(file)) }
}

test('a setting of a .env file takes effect without a warning, in each form that Node reads', (t) => {
  for (const before of ['', 'export ', 'A=1\n  \n', 'A=1\r\n  # a comment\r\n', 'A=1\n\t', '# PORT=1\n', '\uFEFFA=1\n'])
    for (const value of ['private', '"private"', "'private' # a comment\r"]) {
      const { env, warnings } = warningsFor(t, `${before}DATA_FOLDER=${value}\n`)
      t.deepEqual([env.DATA_FOLDER, warnings], ['private', []], JSON.stringify(before + value))
    }
})

test('one warning names a setting that Node loses, and the cause, but not the value', (t) => {
  const causes = {
    '\uFEFF': /byte-order mark/,
    '\uFEFFexport ': /byte-order mark/,
    'set ': /beside its name/,
    '$env:': /beside its name/,
    'export\t': /beside its name/,
    '\u00A0': /beside its name/,
    'ZONE= \n': /only spaces/,
    'ZONE= \r\n': /only spaces/,
    'ZONE=a\r': /LF or CRLF/,
    '# a comment\r': /LF or CRLF/,
  }
  for (const flagsOf of [undefined, (file) => ['--env-file-if-exists', file]])
    for (const [before, cause] of Object.entries(causes)) {
      const { warnings } = warningsFor(t, `${before}DATA_FOLDER=hidden\n`, flagsOf)
      t.is(warnings.length, 1, JSON.stringify(before))
      t.regex(warnings[0], cause)
      t.regex(warnings[0], /^DATA_FOLDER (?!.*hidden)/)
    }
})

test('a warning names a setting whose line Node skips', (t) => {
  for (const content of ['PORT: 80\n', 'PORT 80\nA=1\n', 'A="x\nPORT=80\nB="y"\n'])
    t.regex(warningsFor(t, content).warnings.join(), /^PORT in \S+ has no effect, because its line has no "="/)
  t.deepEqual(warningsFor(t, '# PORT: 80\nPORTS: 1\n').warnings, [])
})

test('a warning names a .env file that is no text in UTF-8', (t) => {
  const text = 'DATA_FOLDER=données\n'
  const files = [Buffer.from(`\uFEFF${text}`, 'utf16le'), Buffer.from('PORT=1\n', 'utf16le'), `\0${text}`]
  for (const content of files)
    t.regex(warningsFor(t, content).warnings.join(), /^Node misreads \S+node\.env, .*save the file as UTF-8/)
})

test('a byte of Latin-1 is reported in the value of a setting, and nowhere else', (t) => {
  const inLatin1 = (text) => warningsFor(t, Buffer.from(text, 'latin1')).warnings

  t.regex(inLatin1('DATA_FOLDER=données\n').join(), /^DATA_FOLDER .*save the file as UTF-8/)
  t.deepEqual(inLatin1('# Größe\nDATA_FOLDER=data\n'), [])
})
