// Runs AVA, shows what it prints except for passed and skipped tests, and sums up why tests were skipped. It ends with
// `N passed, N failed[, N skipped]`, alone on the last line. Failures, crashes, hangs, `process.exit` and files without tests fail
// the run. A test that passes only on a retry is reported as `flaky`. `npx ava` runs the same tests with AVA's full output.
//
//   npm test                                 the quick suite; in the folder of a package, its part of it
//   npm test -- packages/core                a folder, a file (`x.test.ts:12` for the test at line 12) or a glob
//   npm test -- mailbox                      every test file with the word in its path
//   npm test -- --match '*dead letter*'      tests by title
//   npm test -- --verbose                    print each title
//   npm test -- --timings                    one file at a time, and in the end the tests that took longest
//   npm test -- --retry                      failed tests that suites/repeats.mjs lists once more, each alone
//   npm test -- --costs                      in the end the files that took the most CPU time, on Linux
//
//   npm run test:slow -- ...                 the same, with the seeds, runs and programs that take minutes
//   npm run test:slow -- --gate              without the tests marked `[release]`, and with the seeds and rounds of `.ci/run`
//
// Other options go to AVA: --serial, --fail-fast, --timeout=2m, --update-snapshots.
import '../bootstrap.mjs'
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, readFileSync } from 'node:fs'
import { delimiter, dirname, join } from 'node:path'
import { createInterface } from 'node:readline'
import { fileURLToPath } from 'node:url'
import { stripVTControlCharacters } from 'node:util'
import { readArguments } from './arguments.mjs'
import { costliestFiles, createCostLog } from './costs.mjs'
import { REPEATS } from './suites/repeats.mjs'

// How AVA begins its lines; the second character stands where a terminal has no Unicode. Its TAP output has no place for
// a test that hangs or calls process.exit: AVA 7.0.0 crashes there.
const PASSED = /^ {2}[✔√] (?!\[expected fail\])/
const FAILED = /^ {2}[✘×] /
/** A test, and not a file or a crash. AVA adds the message of the error. */
const FAILED_TEST = /^ {2}[✘×] \[fail\]: (.*)$/
const CRASHED = /^ {2}(Uncaught exception|Unhandled rejection) in /
const PENDING = /^ {2}(◌|\( \)) /
const TIMED_OUT = /^ {2}[✘×] Timed out/
const SKIPPED = /^ {2}- \[(skip|todo)\] /
const LOG = /^ {4}/
const SUMMARY = /^ {2}\d+ tests? (passed|failed|skipped|todo)$/
/** After it come the failures in full. */
const END_OF_TESTS = /^ {2}─$/
/** Ends the title of a test that `npm test` leaves to the slow suite: see packages/test-tools/slow-suite.ts. */
const SLOW = /\[npm run test:slow\]$/
/** The reason in the title of a skipped test that lacks something, such as `[needs redis-server 7]` or `[needs IPv6]`. */
const NEEDS = /\[needs (([^ :\]]+)[^\]]*)\]/
const UNSET = /\[(\w+) is not set\]/
/** The Debian package of each program that tests use. */
const PACKAGES = new Map([
  ['cadaver', 'cadaver'],
  ['litmus', 'litmus'],
  ['memcached', 'memcached'],
  ['nats-server', 'nats-server'],
  ['nginx', 'nginx'],
  ['openssl', 'openssl'],
  ['PgBouncer', 'pgbouncer'],
  ['PostgreSQL', 'postgresql'],
  ['promtool', 'prometheus'],
  ['rclone', 'rclone'],
  ['redis-cli', 'redis-tools'],
  ['redis-server', 'redis-server'],
])

const LONGEST_LISTED = 30

const { root, folder, verbose, slow, gate, timings, costs, retry, patterns, avaFlags, problem } = readArguments(
  process.argv.slice(2),
)
if (problem !== null) {
  console.error(problem)
  process.exit(2)
}
if (retry) rejectStaleRepeats()

const costLog = costs && process.platform === 'linux' ? createCostLog() : ''
/** Saves each thread and process of the tests up to a second, in which it would strip and compile the sources. It blurs coverage. */
const compileCache = process.env.NODE_V8_COVERAGE ? {} : { NODE_COMPILE_CACHE: join(root, 'node_modules/.cache/node') }
const isTerminal = process.stdout.isTTY === true
const counts = { passed: 0, failed: 0, slow: 0, pending: 0, timedOut: 0, repeated: 0, flaky: 0 }
const skippedTitles = []
const durations = [] // { ms, title }
const failedTests = [] // `folder › file › title`, perhaps with a message behind it
const failedTitles = new Set() // The same as AVA repeats them above the failures, without a message
let hasCrashed = false
let areTestsOver = false
let hiddenLine = ''

const cli = join(dirname(fileURLToPath(import.meta.resolve('ava'))), 'cli.js')
const ava = start([...avaFlags, ...patterns], 'pipe')
// Ctrl-C reaches AVA too, which says what it was doing.
process.on('SIGINT', () => {})
process.on('SIGTERM', () => ava.kill())
createInterface({ input: ava.stdout }).on('line', report)
const [status] = await once(ava, 'close')
if (retry) await retryFailed()
conclude(status)

function start(args, stdout) {
  return spawn(process.execPath, [cli, isTerminal ? '--color' : '--no-color', ...args], {
    cwd: root,
    stdio: ['inherit', stdout, 'inherit'],
    // Read by ava.config.mjs, scripts/test/setup.mjs, and slow-suite.ts and costs.ts in packages/test-tools.
    env: {
      ...compileCache,
      ...process.env,
      TROUPE_TEST_FOLDER: folder,
      TROUPE_TEST_COSTS: costLog,
      ...(slow && { TROUPE_TEST_SLOW: '1', TROUPE_TEST_GATE: gate ? '1' : '' }),
    },
  })
}

/** Counts and shows one line of AVA's output. */
function report(line) {
  const text = stripVTControlCharacters(line)
  hasCrashed ||= CRASHED.test(text)
  areTestsOver ||= END_OF_TESTS.test(text)
  if (areTestsOver) {
    const title = text.trim()
    if (failedTests.some((test) => test === title || test.startsWith(`${title} `))) failedTitles.add(title)
    if (!SUMMARY.test(text) && !END_OF_TESTS.test(text)) show(line)
    return
  }
  if (PASSED.test(text)) {
    counts.passed++
    if (timings) addDuration(text)
    if (verbose) show(line)
    else {
      hiddenLine = line
      if (isTerminal) process.stdout.write(`\r\x1b[K${counts.passed} passed, ${counts.failed} failed`)
    }
    return
  }
  // The log of a test is shown below its title.
  if (hiddenLine !== '' && LOG.test(text)) show(hiddenLine)
  hiddenLine = ''
  if (SKIPPED.test(text)) {
    if (SLOW.test(text)) counts.slow++
    else skippedTitles.push(text)
    if (!verbose) return
  } else if (TIMED_OUT.test(text)) counts.timedOut++
  else if (PENDING.test(text)) counts.pending++
  else if (FAILED.test(text)) {
    counts.failed++
    const test = FAILED_TEST.exec(text)?.[1]
    if (test !== undefined) failedTests.push(test)
  }
  show(line)
}

function show(line) {
  process.stdout.write(`${isTerminal ? '\r\x1b[K' : ''}${line}\n`)
}

function rejectStaleRepeats() {
  for (const { file, title } of REPEATS) {
    const path = join(root, file)
    if (existsSync(path) && readFileSync(path, 'utf8').includes(`'${title}'`)) continue
    console.error(`${file} has no test "${title}": correct or remove its entry in scripts/test/suites/repeats.mjs`)
    process.exit(2)
  }
}

/** Repeats the failed tests that are listed, one at a time. A test that passes then counts as passed. Any other failure stands. */
async function retryFailed() {
  if (hasCrashed || counts.pending + counts.timedOut > 0) return
  if (failedTitles.size !== counts.failed) return
  for (const name of failedTitles) {
    // AVA omits the file from the name if it runs only one.
    const entry = REPEATS.find(({ title }) => title === name.split(/ [›>] /).at(-1))
    if (entry === undefined) {
      show(`\nnot repeated, because scripts/test/suites/repeats.mjs does not list it: ${name}`)
      continue
    }
    const { file, title, reason } = entry
    show(`\nonce more, alone: ${name} (${reason})`)
    counts.repeated++
    const [status] = await once(start([...avaFlags, file, '--match', title], 'inherit'), 'close')
    if (status !== 0) continue
    counts.failed--
    counts.passed++
    counts.flaky++
    show(`flaky: ${name}`)
  }
}

/** `status` is AVA's own verdict: a failure without a line of its own counts too. */
function conclude(status) {
  // All tests passed, but something keeps a file running: that is a timeout without a pending test.
  let failed = counts.failed + Math.max(counts.pending, counts.timedOut)
  if (failed === 0 && status !== 0 && counts.flaky === 0) failed = 1
  if (timings) showDurations()
  if (costLog !== '') show(['costliest files:', ...costliestFiles(costLog)].join('\n'))
  showSkipped()
  if (counts.slow > 0) show('for the slow tests and more seeds: npm run test:slow')
  if (retry) show(`tests repeated: ${counts.repeated}, of which ${counts.flaky} passed`)
  const skipped = skippedTitles.length > 0 ? `, ${skippedTitles.length} skipped` : ''
  show(`${counts.passed} passed, ${failed} failed${skipped}`)
  process.exitCode = failed === 0 && counts.passed > 0 ? 0 : 1
}

/** Prints a line for each kind of reason, and the command that installs the missing programs. */
function showSkipped() {
  const programs = []
  const variables = []
  const needs = []
  const others = []
  for (const title of skippedTitles) {
    const [, need, program] = NEEDS.exec(title) ?? []
    const variable = UNSET.exec(title)?.[1]
    if (PACKAGES.has(program) && !isInstalled(program)) programs.push(program)
    else if (need !== undefined) needs.push(need)
    else if (variable !== undefined) variables.push(variable)
    else others.push(title)
  }
  const unique = (names) => [...new Set(names)].sort()
  if (programs.length > 0) {
    show(`${programs.length} skipped, programs not installed: ${unique(programs).join(', ')}`)
    const packages = unique(programs.map((program) => PACKAGES.get(program)))
    show(`  on Debian or Ubuntu: sudo apt-get install --no-install-recommends ${packages.join(' ')}`)
  }
  if (needs.length > 0) show(`${needs.length} skipped, not available here: ${unique(needs).join(', ')}`)
  if (variables.length > 0) show(`${variables.length} skipped, variables not set: ${unique(variables).join(', ')}`)
  if (others.length > 0) show(`${others.length} skipped for other reasons, which --verbose lists`)
}

function isInstalled(program) {
  return (process.env.PATH ?? '').split(delimiter).some((folder) => existsSync(join(folder, program)))
}

/** AVA writes `(1m 2.5s)` or `(120ms)` behind a title, from 100 ms on. */
function addDuration(text) {
  const [, title, minutes, amount, unit] = /^ {2}\S (.*) \((?:(\d+)m ?)?(?:([\d.]+)(m?s))?\)$/.exec(text) ?? []
  if (title === undefined) return
  durations.push({ title, ms: Number(minutes ?? 0) * 60_000 + Number(amount ?? 0) * (unit === 's' ? 1000 : 1) })
}

function showDurations() {
  show('\nlongest tests:')
  for (const { ms, title } of durations.sort((a, b) => b.ms - a.ms).slice(0, LONGEST_LISTED))
    show(`${(ms / 1000).toFixed(1).padStart(7)} s  ${title}`)
}
