import { availableParallelism } from 'node:os'
import { fileURLToPath } from 'node:url'
import { setFlagsFromString } from 'node:v8'
import { fillCache } from './packages/test-tools/strip-types.mjs'
import { filesOf, suites } from './scripts/suites/suites.mjs'
import { selectsFiles } from './scripts/test-arguments.mjs'

// Node 22.18 and later strip types by themselves, and warn about it.
const stripsTypes = Boolean(process.features.typescript)

/**
 * The order of the files. Files on real time wait much, so they run early, beside long files that only compute. The short
 * files come last, so that no core is idle at the end.
 */
const ORDER = [
  /\/(suites\/(data|workflows)|sim\/(keyspaces|laws|scenarios))\./,
  /\/(bench\/bench|cli\/src\/cli|bank\/bank)\./,
  /\/(postgres\/[^/]+|transport-(ws|nats)\/src\/[^/]+)\.test\.ts$/,
  /\/(sim\/sim|suites\/strategies|scripts\/(docs|guides))\./,
  /\/(examples|demo|cli|server|console|socket\.io|bench)\//,
  /\/suites\//,
]
const rankOf = (file) => [...ORDER, /./].findIndex((pattern) => pattern.test(file))

// Each file runs in a new thread, whose functions V8 optimizes anew, and most end soon after. V8 waits ten times longer here,
// which saves 20 % of the CPU time of `time npx ava packages/core/src/client`. Threads accept no V8 options of their own.
// The slow suite runs long enough to gain from earlier optimization: 10 % for simulated keyspaces.
setFlagsFromString(`--interrupt-budget=${process.env.TROUPE_TEST_SLOW === '1' ? 130_000 : 700_000}`)

const argv = process.argv.slice(2)
const pathOf = (suite) => `scripts/suites/${suite}.test.mjs`
/** AVA finds the files to rerun by their static imports, and a suite has none. */
const isWatching = argv.includes('--watch') || argv.includes('-w')
/** Their files run with them, and not alone. A run of all tests uses all suites; `.ci/run` and `--retry` name them. */
const usedSuites = suites.filter((suite) => (selectsFiles(argv) ? argv.includes(pathOf(suite)) : !isWatching))

/** `npm test` leaves these to the slow suite, unless they are selected. */
const SLOW_ONLY = [
  'examples/**',
  'packages/demo/**',
  'bench/**',
  'sim/**',
  'scripts/{docs,guides,test-runner}.test.ts',
  // Nearly all their tests are slow ones, and start processes or servers.
  'packages/cli/src/{backup,postgres}.test.ts',
  'packages/data/src/engine/postgres/*.test.ts',
  'packages/transport-ws/src/processes.test.ts',
  // It starts NATS servers.
  'packages/transport-nats/src/nats-transport.test.ts',
]
const isQuickRun =
  process.env.TROUPE_TEST_SLOW !== '1' && !selectsFiles(argv) && !argv.some((one) => /^(--match|-m)/.test(one))

const runsMostFiles = isQuickRun || usedSuites.length === suites.length
if (runsMostFiles && !stripsTypes) await fillCache(import.meta.dirname)

export default {
  files: [
    'packages/*/src/**/*.test.ts',
    'examples/**/*.test.ts',
    'bench/**/*.test.ts',
    'sim/**/*.test.ts',
    'scripts/*.test.ts',
    // Tests of types, which `npm run typecheck` runs.
    '!**/*.types.test.ts',
    ...usedSuites.map(pathOf),
    ...usedSuites.flatMap(filesOf).map((file) => `!${file}`),
    ...(isQuickRun ? SLOW_ONLY.map((pattern) => `!${pattern}`) : []),
  ],
  extensions: { ts: 'module', mjs: true },
  sortTestFiles: (a, b) => rankOf(a) - rankOf(b) || a.localeCompare(b),
  // More than cores, because files on real time wait much.
  concurrency: availableParallelism() + 2,
  // Packages resolve to their sources, so tests need no build.
  nodeArguments: ['--conditions=@troupe/source', ...(stripsTypes ? ['--disable-warning=ExperimentalWarning'] : [])],
  // Read by packages/test-tools/node-options.mjs.
  environmentVariables: { TROUPE_STRIP_TYPES: '1' },
  // The set-up first: what it loads is plain JavaScript, which costs more once module hooks are registered.
  require: ['scripts/test-setup.mjs', ...(stripsTypes ? [] : ['packages/test-tools/register-strip-types.mjs'])].map(
    (file) => fileURLToPath(new URL(file, import.meta.url)),
  ),
  // AVA_PROCESSES=1: for a test that needs process.chdir or signals, which worker threads lack.
  workerThreads: process.env.AVA_PROCESSES !== '1',
  // Time without any test ending, in all files; generous, because CI machines stall.
  timeout: '3m',
  // CI services that set node-index variables would otherwise run a part of the files only.
  utilizeParallelBuilds: false,
}
