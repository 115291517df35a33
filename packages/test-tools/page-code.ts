// The code of a teaching page. A block whose first line is a file name, as in `// cart.ts`, is a file that later blocks can import.
// A later block of the same name replaces it. Any other `ts` block is a program, and so is each `try.ts`.
import { mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import type { ExecutionContext } from 'ava'

const root = fileURLToPath(new URL('../../', import.meta.url))

/** Guides whose blocks are excerpts, each with the folder of the tested project that it quotes. All paths start at the root. */
export const QUOTING_PAGES: ReadonlyMap<string, string> = new Map([
  ['docs/chat.md', 'packages/cli/templates/chat'],
  ['docs/guides/in-a-page.md', 'examples/in-a-page'],
  ['docs/guides/next.md', 'packages/cli/templates/next'],
])

/** Pages whose blocks are whole files and programs. */
export const TEACHING_PAGES: readonly string[] = [
  'docs/tutorial.md',
  'docs/tutorial-entities.md',
  ...readdirSync(join(root, 'docs', 'guides')).map((name) => `docs/guides/${name}`),
].filter((page) => !QUOTING_PAGES.has(page) && !readFileSync(join(root, page), 'utf8').startsWith('# Moved'))

/** This guide imports Sentry, which has 86 MB. Only its own test installs that package, and checks its types. */
export const SENTRY_GUIDE = 'docs/guides/logs.md'

/** Source texts by file name. */
export type Files = Readonly<Record<string, string>>

export interface PageCode {
  readonly text: string
  /** Each program as `program.ts`, with the files that precede it. */
  readonly programs: readonly Files[]
  /** The files at the end of the page. */
  readonly files: Files
}

/** @param page its path from the root */
export function codeOf(page: string): PageCode {
  const text = readFileSync(join(root, page), 'utf8')
  const programs: Files[] = []
  const files: Record<string, string> = {}
  for (const [, code = ''] of text.matchAll(/^```(?:tsx?|js)\n(.*?)^```$/gms)) {
    const name = /^\/\/ ([\w.-]+\.(?:tsx?|js))\n/.exec(code)?.[1]
    if (name === undefined || name === 'try.ts') programs.push({ ...files, 'program.ts': code })
    else files[name] = code
  }
  return { text, programs, files }
}

/**
 * Writes files into a new project, which is deleted after the test. It lies below examples/, where packages resolve as they do for a
 * user.
 *
 * @returns its folder
 */
export function projectOf(t: ExecutionContext, files: Files): string {
  const folder = mkdtempSync(join(root, 'examples', '.readme-'))
  t.teardown(() => rmSync(folder, { recursive: true, force: true, maxRetries: 5 }))
  for (const [name, code] of Object.entries({ 'package.json': '{ "type": "module" }', ...files })) {
    mkdirSync(join(folder, name, '..'), { recursive: true })
    // A thread cannot change its working directory.
    const data = JSON.stringify(join(folder, 'data'))
    writeFileSync(join(folder, name), code.replaceAll("nodeDisk('data')", `nodeDisk(${data})`))
  }
  return folder
}
