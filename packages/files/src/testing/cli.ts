import { Writable } from 'node:stream'
import { run, type Terminal } from '@troupe/cli'
import type { Captured } from './test-cluster.ts'

/** Runs `troupe files` in this process. @returns the exit status */
export function cli(
  args: readonly string[],
  out: Captured,
  err: Captured,
  env: Terminal['env'] = {},
  user: Pick<Terminal, 'input' | 'progress'> = {},
): Promise<number> {
  const output = new Writable({
    write(chunk: Uint8Array, _, done) {
      out.write(chunk)
      done()
    },
  })
  return run(['files', ...args], {
    out: (text) => void out.write(`${text}\n`),
    err: (text) => void err.write(`${text}\n`),
    output,
    ...user,
    isTerminal: false,
    env,
    folder: process.cwd(),
  })
}
