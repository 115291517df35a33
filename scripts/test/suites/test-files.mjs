// Finds the test files. The first line of a file may be a comment with marks, such as `// [slow] [real time]`:
//
//   [slow]                 the quick suite leaves it out, because most of its tests are expensive
//   [release]              the gate leaves it out, and `.ci/run all` runs it; the title of a single test can have this mark too
//   [real time]            it waits for real processes, sockets or timers, and would starve beside tests that compute
//   [own thread] REASON    it changes a global, or its top-level `await` would let AVA start too early
import { readdirSync, readFileSync } from 'node:fs'

export const ROOT = new URL('../../../', import.meta.url)

/** Templates have tests too, which run in the projects that are made from them. */
const IGNORED = /^(\.|(node_modules|dist|templates)$)/

/** @returns paths from the root, sorted. Omits the tests of types, which `npm run typecheck` runs */
export function testFilesIn(folder) {
  return readdirSync(new URL(folder, ROOT), { withFileTypes: true })
    .flatMap((entry) => {
      const path = `${folder}/${entry.name}`
      if (entry.isDirectory()) return IGNORED.test(entry.name) ? [] : testFilesIn(path)
      return /(?<!\.types)\.test\.ts$/.test(path) ? [path] : []
    })
    .sort()
}

export function hasMark(file, mark) {
  const [marks = ''] = /^\/\/( \[[^\]]+\])+/.exec(readFileSync(new URL(file, ROOT), 'utf8')) ?? []
  return marks.includes(`[${mark}]`)
}

/** @param scope `folder` ends with a slash, or is empty for the whole repository */
export function isInScope(file, { folder, isQuick, isGate, isAfterQuick }) {
  if (isAfterQuick && isQuickOnly(file)) return false
  if (isGate && hasMark(file, 'release')) return false
  return file.startsWith(folder) && !(isQuick && hasMark(file, 'slow'))
}

/** Whether `npm test` runs all tests of a file. */
function isQuickOnly(file) {
  return !hasMark(file, 'slow') && !/slow-suite|scenario-test/.test(readFileSync(new URL(file, ROOT), 'utf8'))
}
