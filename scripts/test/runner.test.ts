// [slow] [release] [real time]
import { execFile } from 'node:child_process'
import {
  copyFileSync,
  cpSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  realpathSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { slowTest } from '@troupe/test-tools/slow-suite'
import test from 'ava'
import { costliestFiles, createCostLog } from './costs.mjs'
import { REPEATS } from './suites/repeats.mjs'
import { hasMark, isInScope, ROOT, testFilesIn } from './suites/test-files.mjs'

const TEST_FILES = ['packages', 'examples', 'bench', 'sim', 'scripts'].flatMap(testFilesIn)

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
const listed = (name, title) => ({ file: `${name}.test.mjs`, title, reason: 'measures time' })

slowTest('--retry repeats a listed test, and reports it as flaky', async (t) => {
  const { status, lines } = await run(t, { a: flaky('one') }, [listed('a', 'one')])

  t.is(status, 0)
  t.deepEqual(lines.slice(-3), ['flaky: one', 'tests repeated: 1, of which 1 passed', '1 passed, 0 failed'])
})

slowTest('--retry fails the run for an unlisted test on real time that would pass at a repeat', async (t) => {
  const files = { a: flaky('one'), b: `// [real time]\n${flaky('two [real time]')}` }
  const { status, lines } = await run(t, files, [listed('a', 'one')])

  t.is(status, 1)
  t.true(lines.includes('not repeated, because scripts/test/suites/repeats.mjs does not list it: b › two [real time]'))
  t.deepEqual(lines.slice(-2), ['tests repeated: 1, of which 1 passed', '1 passed, 1 failed'])
})

slowTest('--retry fails the run for a listed test that fails again', async (t) => {
  const { status, lines } = await run(t, { a: flaky('one'), b: failing('two') }, [
    listed('a', 'one'),
    listed('b', 'two'),
  ])

  t.is(status, 1)
  t.deepEqual(lines.slice(-2), ['tests repeated: 2, of which 1 passed', '1 passed, 1 failed'])
})

test('--retry rejects an entry whose file or title does not exist', async (t) => {
  for (const entry of [listed('b', 'one'), listed('a', 'on')]) {
    const { status, errors } = await run(t, { a: flaky('one') }, [entry])
    t.is(status, 2)
    t.regex(errors, /has no test "one?": correct or remove its entry/)
  }
})

test('each test that gets a repeat has a reason, and a title that no other file has', (t) => {
  for (const { file, title, reason } of REPEATS) {
    t.truthy(reason)
    t.deepEqual(
      TEST_FILES.filter((other) => readFileSync(new URL(other, ROOT), 'utf8').includes(`'${title}'`)),
      [file],
    )
  }
})

test('only the gate leaves out the files that are marked for a release', (t) => {
  const leftOut = (isGate) => TEST_FILES.filter((file) => !isInScope(file, { folder: '', isQuick: false, isGate }))

  t.deepEqual(leftOut(false), [])
  t.deepEqual(
    leftOut(true),
    TEST_FILES.filter((file) => hasMark(file, 'release')),
  )
})

const SLOW_TESTS = `
  import { slowTest, times } from '@troupe/test-tools/slow-suite'
  slowTest('rounds: ' + times(1, 21), (t) => t.pass())
  slowTest('costly [release]', (t) => t.pass())`

slowTest('--gate runs slow tests on few rounds, except those whose title is marked for a release', async (t) => {
  const titlesOf = async (flag) => {
    const { lines } = await runConfigured(t, SLOW_TESTS, [flag, '--verbose'])
    return lines.join('\n').match(/rounds: \d+|costly/g)
  }

  t.deepEqual(await titlesOf('--gate'), ['rounds: 1'])
  t.deepEqual(await titlesOf('--slow'), ['rounds: 2', 'costly'])
})

const BUSY_CHILD = `
  import { spawn } from 'node:child_process'
  import { once } from 'node:events'
  import { slowTest } from '@troupe/test-tools/slow-suite'
  slowTest('computes', async (t) => {
    await once(spawn(process.execPath, ['-e', 'while (process.cpuUsage().user + process.cpuUsage().system < 6e5);']), 'exit')
    t.pass()
  })`

if (process.platform === 'linux')
  slowTest('--costs charges a slow test and its child process to its own file in a suite', async (t) => {
    const { lines } = await runConfigured(t, BUSY_CHILD, ['--slow', '--costs'])
    const costOf = (file) => Number.parseFloat(lines.find((line) => line.endsWith(` CPU s  ${file}`)))

    t.true(costOf('packages/core/src/a.test.ts') >= 0.5, lines.join('\n'))
    t.true(costOf('scripts/test/suites/core.test.mjs') >= 0)
  })

test('the report of costs charges the time of each child once, and sorts the files', (t) => {
  const log = createCostLog()
  const records = [
    { file: 'a', own: 1 },
    { file: 'a', pid: 1, children: 2 },
    { file: 'b', pid: 1, children: 7 },
    { file: 'a', pid: 1, children: 6 },
    { file: 'b', pid: 2, children: 1 },
  ]
  writeFileSync(log, records.map((record) => JSON.stringify(record)).join('\n'))

  t.deepEqual(costliestFiles(log), ['    6.0 CPU s  b', '    3.0 CPU s  a'])
})

test('skipped tests are summed up by reason, with the command that installs the missing programs', async (t) => {
  const reasons = ['needs promtool', 'needs redis-server 7', 'needs redis-server', 'needs IPv6', 'TRACES is not set']
  const databases = ['needs PostgreSQL: apt-get install postgresql', 'needs PgBouncer: apt-get install pgbouncer']
  const skips = [...reasons, ...databases, 'has no clock', 'npm run test:slow'].map(
    (reason) => `test.skip('a [${reason}]', () => {})`,
  )
  const file = ["import test from 'ava'", "test('one', (t) => t.pass())", ...skips].join('\n')
  const { status, lines } = await run(t, { a: file }, [], { ...process.env, PATH: '' })

  t.is(status, 0)
  t.deepEqual(lines.filter(Boolean), [
    '5 skipped, programs not installed: PgBouncer, PostgreSQL, promtool, redis-server',
    '  on Debian or Ubuntu: sudo apt-get install --no-install-recommends pgbouncer postgresql prometheus redis-server',
    '1 skipped, not available here: IPv6',
    '1 skipped, variables not set: TRACES',
    '1 skipped for other reasons, which --verbose lists',
    'for the slow tests and more seeds: npm run test:slow',
    'tests repeated: 0, of which 0 passed',
    '1 passed, 0 failed, 8 skipped',
  ])
})

test('each member of the workspace that has tests runs them with its script, and has quick ones', (t) => {
  for (const folder of new Set(TEST_FILES.map((file) => /^(packages\/)?[^/]+\//.exec(file)![0]))) {
    const home = new URL(folder, ROOT)
    const { scripts } = JSON.parse(readFileSync(new URL('package.json', home), 'utf8'))
    t.is(new URL(scripts.test.replace('node ', ''), home).href, new URL('main.mjs', import.meta.url).href)
    t.true(
      TEST_FILES.some((file) => isInScope(file, { folder, isQuick: true })),
      folder,
    )
  }
})

test('in the folder of a package, the runner runs only its tests, and takes paths from there', async (t) => {
  const cwd = new URL('packages/test-tools', ROOT)

  for (const args of [[], ['--', './any-of.test.ts']]) {
    const { status, lines } = await outcomeOf(['../../scripts/test/main.mjs', ...args], { cwd })
    t.deepEqual([status, lines.at(-1)], [0, '1 passed, 0 failed'])
  }
})

test('the runner runs all other files if its patterns only exclude', async (t) => {
  const cwd = new URL('packages/test-tools', ROOT)
  const { status, lines } = await outcomeOf(['../../scripts/test/main.mjs', '!bench/values/*'], { cwd })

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
  copyFileSync(new URL('../task.mjs', import.meta.url), join(root, 'task.mjs'))
  writeFileSync(join(root, 'bootstrap.mjs'), "console.log('installed')")
  mkdirSync(join(root, 'build'))
  writeFileSync(join(root, 'build/build-package.mjs'), build)
  writeFileSync(join(root, 'main.mjs'), 'console.log(JSON.stringify(process.argv.slice(1)))\nprocess.exitCode = 3')
  return { root, ...(await outcomeOf(['task.mjs', ...args], { cwd: root })) }
}

/** Runs a copy of the runner with `--retry`, in a project that has these test files. */
async function run(t, files, repeats, env = process.env) {
  const root = projectWithRunner(t)
  writeFileSync(join(root, 'scripts/test/suites/repeats.mjs'), `export const REPEATS = ${JSON.stringify(repeats)}`)
  writeFileSync(join(root, 'package.json'), JSON.stringify({ ava: { files: ['*.test.mjs'] } }))
  for (const [name, text] of Object.entries(files)) writeFileSync(join(root, `${name}.test.mjs`), text)

  return outcomeOf([join(root, 'scripts/test/main.mjs'), '--retry'], { env })
}

/** Runs a copy of the runner with this repository's configuration of AVA. The only test file is in the suite `core`. */
function runConfigured(t, text, args) {
  const root = projectWithRunner(t)
  for (const file of TEST_FILES) mkdirSync(join(root, dirname(file)), { recursive: true })
  symlinkSync(new URL('packages/test-tools/costs.ts', ROOT), join(root, 'packages/test-tools/costs.ts'))
  copyFileSync(new URL('ava.config.mjs', ROOT), join(root, 'ava.config.mjs'))
  writeFileSync(join(root, 'package.json'), '{ "type": "module" }')
  writeFileSync(join(root, 'packages/core/src/a.test.ts'), text)

  return outcomeOf([join(root, 'scripts/test/main.mjs'), ...args], { env: { ...process.env, CI: 'true' } })
}

function projectWithRunner(t) {
  const root = realpathSync(mkdtempSync(join(tmpdir(), 'troupe-runner-')))
  t.teardown(() => rmSync(root, { recursive: true }))
  for (const file of ['suites', 'main.mjs', 'arguments.mjs', 'costs.mjs', 'setup.mjs'])
    cpSync(new URL(file, import.meta.url), join(root, 'scripts/test', file), { recursive: true })
  writeFileSync(join(root, 'scripts/bootstrap.mjs'), '')
  symlinkSync(new URL('../node_modules', import.meta.url), join(root, 'node_modules'), 'junction')
  return root
}

function outcomeOf(args, options) {
  return new Promise((resolve) => {
    execFile(process.execPath, args, options, (error, out, errors) =>
      resolve({ status: error?.code ?? 0, lines: out.trimEnd().split('\n'), errors }),
    )
  })
}
