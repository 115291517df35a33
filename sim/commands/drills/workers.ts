import { fork } from 'node:child_process'
import { fileURLToPath } from 'node:url'
import { bundlePrograms } from '@troupe/test-tools/bundle-programs'
import type { Outcome, Task } from './worker.ts'

/** Each core has a process, so threads that collect garbage would only compete with them. */
const V8_OPTIONS = ['--single-threaded-gc', '--min-semi-space-size=16', '--heap-growing-percent=200']

/** Runs tasks in at most `jobs` processes. @returns the outcomes in the order of the tasks */
export async function runTasks(tasks: readonly Task[], jobs: number, onDone: () => void): Promise<readonly Outcome[]> {
  const programs = await bundlePrograms([fileURLToPath(new URL('worker.ts', import.meta.url))])
  const outcomes: Outcome[] = []
  // The costly programs are the last ones. They begin, so that no core is idle for long at the end.
  const waiting = [...tasks.entries()].reverse().values()
  const work = async (): Promise<void> => {
    const child = fork(programs.path('worker.ts'), { execArgv: V8_OPTIONS, serialization: 'advanced' })
    const ended = new Promise<Outcome>((resolve) =>
      child.once('exit', (status, signal) => resolve({ error: `its process has ended with ${signal ?? status}` })),
    )
    for (const [index, task] of waiting) {
      const answered = new Promise<Outcome>((resolve) => child.once('message', resolve))
      child.send(task)
      outcomes[index] = await Promise.race([answered, ended])
      onDone()
      if (child.exitCode !== null || child.signalCode !== null) return work()
    }
    child.disconnect()
  }
  try {
    await Promise.all(Array.from({ length: Math.min(jobs, tasks.length) }, work))
    return outcomes
  } finally {
    programs.remove()
  }
}
