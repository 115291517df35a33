/** The CPU time and the syncs of other processes, as Linux counts them. */
import { spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, readFileSync } from 'node:fs'
import { text } from 'node:stream/consumers'

/** The kernel passes this tracepoint for `fsync`, `fdatasync`, `msync`, and each write with `O_DSYNC`. */
const COUNT_SYNCS = ['stat', '-x,', '-e', 'ext4:ext4_sync_file_enter']

/** The CPU time of these processes so far. NaN on other systems. */
export function cpuMsOf(pids: readonly number[]): number {
  let ticks = 0
  for (const pid of pids) {
    const path = `/proc/${pid}/stat`
    if (!existsSync(path)) return Number.NaN
    // Fields 14 and 15 of proc(5), counted behind the name in brackets.
    const fields = readFileSync(path, 'utf8').split(') ')[1]!.split(' ')
    ticks += Number(fields[11]) + Number(fields[12])
  }
  return 10 * ticks
}

/** The syncs of these processes on ext4 during some work. NaN without `perf`, or the right to use it. */
export async function syncsDuring(pids: readonly number[], work: () => Promise<void>): Promise<number> {
  if (spawnSync('perf', [...COUNT_SYNCS, 'true']).status !== 0) return Number.NaN
  // perf counts while `cat` runs, whose echo shows that it has begun.
  const perf = spawn('perf', [...COUNT_SYNCS, '-p', pids.join(), '--', 'cat'])
  perf.stdin.write('\n')
  await once(perf.stdout, 'readable')
  await work().finally(() => perf.stdin.end())
  return Number.parseInt(await text(perf.stderr), 10)
}
