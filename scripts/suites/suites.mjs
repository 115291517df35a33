// A thread costs about a second of CPU time: it resolves, compiles and optimizes the packages anew. So each `SUITE.test.mjs` in
// this folder imports test files, which share its thread in a run of all tests. Any other file gets a thread of its own.
//
// Sharing halves the CPU time of the files. They need unique titles, and must not change globals. A file cannot join a suite if it
// uses top-level `await`, or if its `// [real time]` mark differs from the suite's. `npm test -- FILE` always runs a file alone.
// Keep related tests in one file, up to about 1,000 lines.
import { readdirSync, readFileSync } from 'node:fs'

export const suites = readdirSync(new URL('.', import.meta.url)).flatMap(
  (name) => /^(.+)\.test\.mjs$/.exec(name)?.[1] ?? [],
)

/** @returns paths from the root */
export function filesOf(suite) {
  const text = readFileSync(new URL(`${suite}.test.mjs`, import.meta.url), 'utf8')
  return [...text.matchAll(/^import '\.\.\/\.\.\/(.+)'/gm)].map(([, file]) => file)
}
