// The programs that we show do what the manual advises: they run the newest `defaults`.
// `troupe files serve` does not, because they would change working set-ups.
import { readdirSync, readFileSync } from 'node:fs'
import { join, resolve } from 'node:path'
import test from 'ava'
import { defaultsReleases } from '../../packages/core/src/system/defaults.ts'
import { scan } from './source-scan.ts'

const root = resolve(import.meta.dirname, '../..')
const NEWEST = `defaults: '${defaultsReleases().at(-1)}'`
const FOLDERS = ['examples', 'packages/cli/templates', 'packages/cli/src/demo', 'packages/files/src/nodes']
const START = /\b(?:createSystem|startNode|startServer|(?:cluster|processes)\.connect)\(/g

function filesIn(folder: string): string[] {
  return readdirSync(join(root, folder), { withFileTypes: true }).flatMap((entry) => {
    if (entry.name.startsWith('.') || entry.name === 'node_modules') return []
    return entry.isDirectory() ? filesIn(`${folder}/${entry.name}`) : `${folder}/${entry.name}`
  })
}

/** The calls that start a system, with their arguments. */
function startsIn(path: string, text: string): string[] {
  const { code } = scan(path, text)
  return Array.from(code.matchAll(START), ({ 0: head, index }) => {
    let end = index + head.length
    for (let depth = 1; depth > 0 && end < code.length; end++) depth += { '(': 1, ')': -1 }[code[end]] ?? 0
    return text.slice(index, end)
  })
}

const files = FOLDERS.flatMap(filesIn)
  .filter((path) => /\.(?:tsx?|md)$/.test(path) && !/\.(?:test|browser)\.ts$/.test(path))
  .map((path) => ({ path, text: readFileSync(join(root, path), 'utf8') }))

test('each system of an example, a template or the demo has the newest defaults', (t) => {
  const shared = files.flatMap(({ text }) =>
    Array.from(text.matchAll(/^export const ([A-Z]+) = \{([^}]*)/gm), ([, name, options]) =>
      options.includes(NEWEST) ? name : [],
    ).flat(),
  )
  // The system of a page rejects the option.
  const programs = files.filter(({ path, text }) => !path.endsWith('.md') && !text.includes("'troupe/client'"))
  const starts = programs.flatMap(({ path, text }) => startsIn(path, text).map((call) => ({ path, call })))
  const lacking = starts.filter(({ call }) => ![NEWEST, ...shared].some((option) => call.includes(option)))
  t.true(starts.length > 40)
  t.deepEqual(lacking, [])
})

test('none of these programs, and none of their pages, names older defaults', (t) => {
  const older = files.filter(({ text }) => /defaults: '/.test(text.replaceAll(NEWEST, '')))
  t.deepEqual(
    older.map(({ path }) => path),
    [],
  )
})
