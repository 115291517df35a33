// [slow] [real time]
import { execFile } from 'node:child_process'
import {
  copyFileSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  realpathSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { slowTest } from '@troupe/test-tools/slow-suite'
import test from 'ava'
import { isInScope, ROOT, testFilesIn } from './suites/test-files.mjs'

/** A test that fails in its first run only. */
const flaky = (title) => `
  import { existsSync, writeFileSync } from 'node:fs'
  import test from 'ava'
  test('${title}', (t) => {
    const isRepeat = existsSync(import.meta.filename + '.ran')
    writeFileSync(import.meta.filename + '.ran', '')
    t.true(isRepeat)
  })`
const failing = (title) => `import test from 'ava'\ntest('${title}', (t) => t.fail())`

slowTest('--retry repeats tests that are marked in their title or their file, and counts them', async (t) => {
  const { status, lines } = await run(t, { a: flaky('one [real time]'), b: `// [real time]\n${flaky('two')}` })

  t.is(status, 0)
  t.deepEqual(lines.filter((line) => line.startsWith('flaky: ')).sort(), [
    'flaky: a › one [real time]',
    'flaky: b › two',
  ])
  t.deepEqual(lines.slice(-2), ['real-time tests repeated: 2, of which 2 passed', '2 passed, 0 failed'])
})

slowTest('--retry fails the run for an unmarked test that would pass at a repeat', async (t) => {
  const { status, lines } = await run(t, { a: flaky('one [real time]'), b: flaky('two') })

  t.is(status, 1)
  t.true(lines.includes('not repeated, because it is not marked [real time]: b › two'))
  t.deepEqual(lines.slice(-2), ['real-time tests repeated: 1, of which 1 passed', '1 passed, 1 failed'])
})

slowTest('--retry fails the run for a marked test that fails again', async (t) => {
  const { status, lines } = await run(t, { a: flaky('one [real time]'), b: failing('two [real time]') })

  t.is(status, 1)
  t.deepEqual(lines.slice(-2), ['real-time tests repeated: 2, of which 1 passed', '1 passed, 1 failed'])
})

test('skipped tests are summed up by reason, with the command that installs the missing programs', async (t) => {
  const reasons = ['needs promtool', 'needs redis-server 7', 'needs redis-server', 'needs IPv6', 'TRACES is not set']
  const databases = ['needs PostgreSQL: apt-get install postgresql', 'needs PgBouncer: apt-get install pgbouncer']
  const skips = [...reasons, ...databases, 'has no clock', 'npm run test:slow'].map(
    (reason) => `test.skip('a [${reason}]', () => {})`,
  )
  const file = ["import test from 'ava'", "test('one', (t) => t.pass())", ...skips].join('\n')
  const { status, lines } = await run(t, { a: file }, { ...process.env, PATH: '' })

  t.is(status, 0)
  t.deepEqual(lines.filter(Boolean), [
    '5 skipped, programs not installed: PgBouncer, PostgreSQL, promtool, redis-server',
    '  on Debian or Ubuntu: sudo apt-get install --no-install-recommends pgbouncer postgresql prometheus redis-server',
    '1 skipped, not available here: IPv6',
    '1 skipped, variables not set: TRACES',
    '1 skipped for other reasons, which --verbose lists',
    'for the slow tests and more seeds: npm run test:slow',
    'real-time tests repeated: 0, of which 0 passed',
    '1 passed, 0 failed, 8 skipped',
  ])
})

test('each member of the workspace that has tests runs them with its script, and has quick ones', (t) => {
  const files = ['packages', 'examples', 'bench', 'sim', 'scripts'].flatMap(testFilesIn)

  for (const folder of new Set(files.map((file) => /^(packages\/)?[^/]+\//.exec(file)![0]))) {
    const home = new URL(folder, ROOT)
    const { scripts } = JSON.parse(readFileSync(new URL('package.json', home), 'utf8'))
    t.is(new URL(scripts.test.replace('node ', ''), home).href, new URL('test.mjs', import.meta.url).href)
    t.true(
      files.some((file) => isInScope(file, { folder, isQuick: true })),
      folder,
    )
  }
})

test('in the folder of a package, the runner runs only its tests, and takes paths from there', async (t) => {
  const cwd = new URL('packages/test-tools', ROOT)

  for (const args of [[], ['--', './any-of.test.ts']]) {
    const { status, lines } = await outcomeOf(['../../scripts/test.mjs', ...args], { cwd })
    t.deepEqual([status, lines.at(-1)], [0, '1 passed, 0 failed'])
  }
})

test('the runner runs all other files if its patterns only exclude', async (t) => {
  const cwd = new URL('packages/test-tools', ROOT)
  const { status, lines } = await outcomeOf(['../../scripts/test.mjs', '!bench/values/*'], { cwd })

  t.deepEqual([status, lines.at(-1)], [0, '1 passed, 0 failed'])
})

test('task.mjs installs, builds, and runs a program as the main module, with its arguments and status', async (t) => {
  const { root, status, lines } = await runTask(t, "console.log('built')", ['--build', 'main.mjs', 'a b', '--build'])

  t.deepEqual(lines, ['installed', 'built', JSON.stringify([join(root, 'main.mjs'), 'a b', '--build'])])
  t.is(status, 3)
})

test('task.mjs does not start the program after a failed build', async (t) => {
  const { status, lines } = await runTask(t, 'process.exit(4)', ['--build', 'main.mjs'])

  t.deepEqual(lines, ['installed'])
  t.is(status, 4)
})

/** Runs a copy of task.mjs, in a project whose install only prints a line. */
async function runTask(t, build, args) {
  const root = realpathSync(mkdtempSync(join(tmpdir(), 'troupe-task-')))
  t.teardown(() => rmSync(root, { recursive: true }))
  copyFileSync(new URL('task.mjs', import.meta.url), join(root, 'task.mjs'))
  writeFileSync(join(root, 'bootstrap.mjs'), "console.log('installed')")
  writeFileSync(join(root, 'build-package.mjs'), build)
  writeFileSync(join(root, 'main.mjs'), 'console.log(JSON.stringify(process.argv.slice(1)))\nprocess.exitCode = 3')
  return { root, ...(await outcomeOf(['task.mjs', ...args], { cwd: root })) }
}

/** Runs a copy of the runner with `--retry`, in a project that has these test files. */
async function run(t, files, env = process.env) {
  const root = mkdtempSync(join(tmpdir(), 'troupe-runner-'))
  t.teardown(() => rmSync(root, { recursive: true }))
  mkdirSync(join(root, 'scripts/suites'), { recursive: true })
  writeFileSync(join(root, 'scripts/bootstrap.mjs'), '')
  for (const file of ['test.mjs', 'test-arguments.mjs', 'suites/test-files.mjs'])
    copyFileSync(new URL(file, import.meta.url), join(root, 'scripts', file))
  symlinkSync(new URL('node_modules', import.meta.url), join(root, 'node_modules'), 'junction')
  writeFileSync(join(root, 'package.json'), JSON.stringify({ ava: { files: ['*.test.mjs'] } }))
  for (const [name, text] of Object.entries(files)) writeFileSync(join(root, `${name}.test.mjs`), text)

  return outcomeOf([join(root, 'scripts/test.mjs'), '--retry'], { env })
}

function outcomeOf(args, options) {
  return new Promise((resolve) => {
    execFile(process.execPath, args, options, (error, out) =>
      resolve({ status: error?.code ?? 0, lines: out.trimEnd().split('\n') }),
    )
  })
}
