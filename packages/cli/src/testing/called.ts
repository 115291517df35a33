import { mkdirSync, mkdtempSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import type { ExecutionContext } from 'ava'
import { run, type Terminal } from '../index.ts'

/** Here the package `troupe` is found, as in a project that has it. */
export const home: string = fileURLToPath(new URL('../../node_modules/.cache/', import.meta.url))

export interface Called {
  readonly status: number
  readonly out: string
  readonly err: string
}

/** Runs the command, as a program would that reads its output. */
export async function called(
  args: readonly string[],
  { env = {}, folder = home, isTerminal = false, ...streams }: Partial<Omit<Terminal, 'out' | 'err'>> = {},
): Promise<Called> {
  const out: string[] = []
  const err: string[] = []
  const terminal = {
    out: (text: string) => void out.push(text),
    err: (text: string) => void err.push(text),
    isTerminal,
    env,
    folder,
    ...streams,
  }
  return { status: await run(args, terminal), out: out.join('\n'), err: err.join('\n') }
}

/** A folder for one test, in which `troupe` can be imported. */
export function emptyFolder(t: ExecutionContext): string {
  mkdirSync(home, { recursive: true })
  const folder = mkdtempSync(join(home, 'project-'))
  t.teardown(() => rmSync(folder, { recursive: true, force: true }))
  return folder
}
