// A thread costs about a second of CPU time: it resolves, compiles and optimizes the packages again. So in a run of all tests, the
// test files below the folders of a suite share one thread, which halves their CPU time. AVA starts that thread for the file
// `SUITE.test.mjs` in this folder. Any other test file gets a thread of its own, and `npm test -- FILE` always runs a file alone.
//
// A file leaves its suite by its first line:
//
//   // [real time]            it waits for real processes, sockets or timers, and would starve beside tests that compute
//   // [own thread] REASON    any other reason: it changes a global, or its top-level `await` would let AVA start too early
//
// The titles in a suite must be unique. Keep related tests in one file, up to about 1,000 lines.
import { readdirSync, readFileSync } from 'node:fs'

const ROOT = new URL('../../', import.meta.url)

/** The folders of each suite, from `packages/`. A file belongs to the first suite that has one of its folders. */
const FOLDERS = {
  remoting: ['core/src/remoting', 'core/src/cluster', 'transport-memory/src'],
  core: ['core/src'],
  strategies: ['strategies/src'],
  testkit: ['testkit/src', 'cli/src/histories'],
  data: ['data/src', 'console/src/health'],
  workflows: ['workflows/src'],
}
const RUNS_ALONE = /^\/\/ \[(real time|own thread)\]/

export const suites = Object.keys(FOLDERS)

/** @returns paths from the root, sorted */
export function filesOf(suite) {
  return FOLDERS[suite]
    .flatMap((folder) => testFilesIn(`packages/${folder}`))
    .filter((file) => suiteOf(file) === suite && !RUNS_ALONE.test(readFileSync(new URL(file, ROOT), 'utf8')))
    .sort()
}

/** Imports all files as one module, because AVA starts the tests after the first import, and accepts no later ones. */
export async function importSuite(suite) {
  const imports = filesOf(suite).map((file) => `import ${JSON.stringify(new URL(file, ROOT))}`)
  await import(`data:text/javascript,${encodeURIComponent(imports.join('\n'))}`)
}

function suiteOf(file) {
  return suites.find((suite) => FOLDERS[suite].some((folder) => file.startsWith(`packages/${folder}/`)))
}

function testFilesIn(folder) {
  return readdirSync(new URL(folder, ROOT), { recursive: true })
    .filter((file) => /(?<!\.types)\.test\.ts$/.test(file))
    .map((file) => `${folder}/${file.replaceAll('\\', '/')}`)
}
