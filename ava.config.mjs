import { availableParallelism } from 'node:os'
import { fileURLToPath } from 'node:url'
import { setFlagsFromString } from 'node:v8'
import { selectsFiles } from './scripts/test/arguments.mjs'
import { filesOf, suites } from './scripts/test/suites/suites.mjs'
import { isInScope, testFilesIn } from './scripts/test/suites/test-files.mjs'

/**
 * The order of the files. Files on real time wait much, so they run early, beside long files that only compute. The short
 * files come last, so that no core is idle at the end.
 */
const ORDER = [
  /\/sim\/tests\/scenarios\./,
  /\/(suites\/(data|workflows)|sim\/tests\/(keyspaces|laws))\./,
  /\/(bench\/bench|cli\/src\/cli|bank\/bank)\./,
  /\/(postgres\/[^/]+|transport-(ws|nats)\/src\/[^/]+)\.test\.ts$/,
  /\/(simulate\/sim|suites\/strategies|manual\/(docs|guides))\./,
  /\/(examples|files|cli|server|console|socket\.io|bench)\//,
  /\/suites\//,
]
const rankOf = (file) => [...ORDER, /./].findIndex((pattern) => pattern.test(file))

const isSlow = process.env.TROUPE_TEST_SLOW === '1'
const isGate = process.env.TROUPE_TEST_GATE === '1'

// V8 optimizes the functions of each thread again, which takes a third of the CPU time with its defaults. Here it starts later, most of
// all in the short threads of the quick suite, and inlines less. It also collects less often. Threads accept no V8 options of their own.
setFlagsFromString(`--invocation-count-for-turbofan=${isSlow ? 6_000 : 30_000}`)
setFlagsFromString('--max-inlined-bytecode-size-cumulative=120')
setFlagsFromString('--heap-growing-percent=200')

const argv = process.argv.slice(2)
const scope = {
  folder: process.env.TROUPE_TEST_FOLDER ?? '',
  isQuick: !isSlow && !selectsFiles(argv) && !argv.some((one) => /^(--match|-m)/.test(one)),
  isGate,
  // Set by `.ci/run`, whose stage `quick` has the same rounds.
  isAfterQuick: isGate && process.env.TROUPE_TEST_AFTER_QUICK === '1',
}
const outOfScope = ['packages', 'examples', 'bench', 'sim', 'scripts']
  .flatMap(testFilesIn)
  .filter((file) => !isInScope(file, scope))

const pathOf = (suite) => `scripts/test/suites/${suite}.test.mjs`
/** AVA finds the files to rerun by their static imports, and a suite has none. */
const isWatching = argv.includes('--watch') || argv.includes('-w')
/** Their files run with them, and not alone. A run that selects files uses only the suites that it names. */
const usedSuites = suites
  .filter((suite) => (selectsFiles(argv) ? argv.includes(pathOf(suite)) : !isWatching))
  .filter((suite) => filesOf(suite).some((file) => isInScope(file, scope)))

export default {
  files: [
    'packages/*/src/**/*.test.ts',
    '{examples,bench,sim}/**/*.test.ts',
    '{scripts/*,packages/test-tools}/*.test.ts',
    // Tests of types, which `npm run typecheck` runs.
    '!**/*.types.test.ts',
    ...usedSuites.map(pathOf),
    ...[...usedSuites.flatMap(filesOf), ...outOfScope].map((file) => `!${file}`),
  ],
  ...(isGate && { match: ['!*[release]*'] }),
  extensions: ['ts', 'mjs'],
  sortTestFiles: (a, b) => rankOf(a) - rankOf(b) || a.localeCompare(b),
  // More than cores, because files on real time wait much.
  concurrency: availableParallelism() + 2,
  // Packages resolve to their sources, so tests need no build.
  nodeArguments: ['--conditions=@troupe/source'],
  // Read by scripts/test/suites/suites.mjs.
  environmentVariables: { TROUPE_TEST_SCOPE: JSON.stringify(scope) },
  require: ['scripts/test/setup.mjs', ...(process.env.TROUPE_TEST_COSTS ? ['packages/test-tools/costs.ts'] : [])].map(
    (file) => fileURLToPath(new URL(file, import.meta.url)),
  ),
  // AVA_PROCESSES=1: for a test that needs process.chdir or signals, which worker threads lack.
  workerThreads: process.env.AVA_PROCESSES !== '1',
  // Time without any test ending, in all files; generous, because CI machines stall.
  timeout: '3m',
  // CI services that set node-index variables would otherwise run a part of the files only.
  utilizeParallelBuilds: false,
}
