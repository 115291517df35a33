// [slow] [release] [real time]
import { freePort } from '@troupe/test-tools/free-port'
import test from 'ava'
import { Progress } from './files/progress.ts'
import { run } from './index.ts'
import { called } from './testing/called.ts'

test('files and demo end with status 2 and their usage if they are called wrongly', async (t) => {
  const files = ['', ' lss', ' ls --jsn', ' ls a b', ' put', ' stat', ' rm'].map((rest) => `files${rest}`)
  const demo = ['--in-proces', '--generate-mib x', 'more', 'serve --port 70000', 'serve --folder data'].map(
    (rest) => `demo ${rest}`,
  )
  for (const line of [...files, ...demo]) {
    const { status, err } = await called(line.split(' '))
    t.is(status, 2, line)
    t.regex(err, /Usage: troupe (files|demo)/)
  }
  t.like(await called(['files', 'ls', '--gateway', 'ftp://x']), { status: 2 })
})

test('the help of demo has the options of serve, and that of files its commands', async (t) => {
  t.regex((await called(['demo', '--help'])).out, /--generate-mib N .*default 64.*--nodes N .*default 5/s)
  t.regex((await called(['files', '--help'])).out, /\n {2}put SOURCE \[NAME\] /)
})

test('a command without a gateway says how to start one', async (t) => {
  const { status, err } = await called(['files', 'ls', '--gateway', `http://127.0.0.1:${await freePort()}`])
  t.is(status, 1)
  t.regex(err, /troupe files serve/)
})

test('a program may add its own commands files and demo', async (t) => {
  const terminal = { out() {}, err() {}, isTerminal: false, env: {}, folder: '.' }
  const extras = ['files', 'demo'].map((name) => ({ name, about: '', run: async () => 7 }))
  t.deepEqual([await run(['files'], terminal, extras), await run(['--help'], terminal, extras)], [7, 0])
})

test('progress is a bar on a terminal, and a line every two seconds elsewhere', (t) => {
  const [drawn, lines] = [[], []]
  const err = (line) => lines.push(line)
  for (const out of [{ err, progress: (text) => drawn.push(text) }, { err }]) {
    const progress = new Progress('storing', [{ sizeBytes: 1024 }, { sizeBytes: 1024 }], out)
    progress.add(1024)
    progress.end()
  }

  t.regex(drawn[0], /^\rstoring \[############------------\] 50 % of 2\.0 KiB, 0 of 2 files/)
  t.is(drawn.at(-1), '\r\x1b[K')
  t.deepEqual(lines, [])
})
