// A run of all tests loads most files of a package in one thread. A thread of its own costs a file about a second of CPU
// time: it resolves, compiles and optimizes the packages anew.
import { readdirSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'

const root = fileURLToPath(new URL('../..', import.meta.url))

/** Each is a package or the examples, and has a file `SUITE.test.mjs` in this folder. */
export const suites = ['core', 'data', 'examples', 'strategies', 'testkit', 'transport-memory']

/**
 * Files with a thread of their own: they wait before they declare their first test, change what a thread has only once, or
 * need an idle thread.
 */
const ALONE = new Set([
  'packages/core/src/client/client.test.ts',
  'packages/core/src/node-cluster/node-cluster.test.ts',
  'packages/strategies/src/caching/stores/stores.test.ts',
  'packages/transport-memory/src/tracing.test.ts',
])

/** @returns paths from the root */
export function filesOf(suite) {
  return filesBelow(suite === 'examples' ? suite : `packages/${suite}/src`)
    .filter((file) => /(?<!\.types)\.test\.ts$/.test(file) && !ALONE.has(file))
    .sort()
}

function filesBelow(folder) {
  return readdirSync(join(root, folder), { withFileTypes: true }).flatMap((entry) => {
    const path = `${folder}/${entry.name}`
    return entry.isDirectory() && entry.name !== 'node_modules' ? filesBelow(path) : [path]
  })
}

/** Declares the tests of all files of a suite. */
export async function declare(suite) {
  // One import of them all, because AVA starts soon after the first test is declared.
  const imports = filesOf(suite).map(
    (file) => `import ${JSON.stringify(new URL(`../../${file}`, import.meta.url).href)}`,
  )
  await import(`data:text/javascript,${encodeURIComponent(imports.join('\n'))}`)
}
