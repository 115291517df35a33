/**
 * Records CPU time for `npm test -- --costs`, in the thread of each test file. scripts/test/costs.mjs sums up the records.
 * The figures come from Linux's /proc, because Node does not report those of child processes.
 */

import type { ChildProcess } from 'node:child_process'
import { subscribe } from 'node:diagnostics_channel'
import { appendFileSync, readFileSync } from 'node:fs'
import test, { type ExecutionContext } from 'ava'

type Run = (t: ExecutionContext) => void | Promise<void>

const LOG = process.env.TROUPE_TEST_COSTS
/** Fields of proc_pid_stat(5) with the time in user mode. The next field has the time in the kernel. */
const UTIME = 14
const CUTIME = 16
const TICKS_PER_SECOND = 100

/** The URL of the file that is charged now. */
let file = test.meta.file
let chargedSeconds = 0

if (LOG) {
  process.on('exit', () => switchTo(file))
  subscribe('child_process', (message) => {
    const parent = file
    const child = (message as { process: ChildProcess }).process
    child.once('exit', () => record({ file: parent, pid: process.pid, children: secondsOf('self', CUTIME) }))
  })
}

/** Charges a serial test to the file that declares it, instead of the suite in whose thread it runs. */
export function chargedToCaller(run: Run): Run {
  const caller = LOG && /file:\S+\.test\.ts/.exec(new Error().stack ?? '')?.[0]
  if (!caller) return run
  return (t) => {
    switchTo(caller)
    t.teardown(() => switchTo(test.meta.file))
    return run(t)
  }
}

function switchTo(next: string): void {
  const seconds = secondsOf('thread-self', UTIME)
  record({ file, own: seconds - chargedSeconds })
  chargedSeconds = seconds
  file = next
}

function record(cost: object): void {
  appendFileSync(LOG!, `${JSON.stringify(cost)}\n`)
}

function secondsOf(task: string, field: number): number {
  // The second field is a name in brackets, which may contain spaces.
  const fields = readFileSync(`/proc/${task}/stat`, 'utf8')
    .replace(/\(.*\)/s, 'name')
    .split(' ')
  return (Number(fields[field - 1]) + Number(fields[field])) / TICKS_PER_SECOND
}
