// A thread costs about a second of CPU time: it resolves, compiles and optimizes the packages again. So in a run of all tests, the
// test files below the folders of a suite share one thread, which halves their CPU time. AVA starts that thread for the file
// `SUITE.test.mjs` in this folder. Any other test file gets a thread of its own, and `npm test -- FILE` always runs a file alone.
//
// A file leaves its suite by the mark `[real time]` or `[own thread]`: see test-files.mjs.
// The titles in a suite must be unique. Keep related tests in one file, up to about 1,000 lines.
import { hasMark, isInScope, ROOT, testFilesIn } from './test-files.mjs'

/** The folders of each suite, from `packages/`. A file belongs to the first suite that has one of its folders. */
const FOLDERS = {
  remoting: ['core/src/network', 'core/src/cluster', 'transport-memory/src'],
  core: ['core/src'],
  strategies: ['strategies/src'],
  testkit: ['testkit/src', 'cli/src/histories'],
  data: ['data/src', 'console/src/health'],
  workflows: ['workflows/src'],
}

export const suites = Object.keys(FOLDERS)

/** @returns paths from the root, sorted */
export function filesOf(suite) {
  return FOLDERS[suite]
    .flatMap((folder) => testFilesIn(`packages/${folder}`))
    .filter((file) => suiteOf(file) === suite && !hasMark(file, 'real time') && !hasMark(file, 'own thread'))
    .sort()
}

/** Imports all files as one module, because AVA starts the tests after the first import, and accepts no later ones. */
export async function importSuite(suite) {
  const scope = JSON.parse(process.env.TROUPE_TEST_SCOPE)
  const imports = filesOf(suite)
    .filter((file) => isInScope(file, scope))
    .map((file) => `import ${JSON.stringify(new URL(file, ROOT))}`)
  await import(`data:text/javascript,${encodeURIComponent(imports.join('\n'))}`)
}

function suiteOf(file) {
  return suites.find((suite) => FOLDERS[suite].some((folder) => file.startsWith(`packages/${folder}/`)))
}
