// [real time]
import { fileURLToPath } from 'node:url'
import { slowTest } from '../../../../scripts/testing/slow-suite.ts'
import { Worker, WorkerLostError } from './worker-process.ts'

const pathOf = (file) => fileURLToPath(new URL(file, import.meta.url))

slowTest('a run may exceed the time limit of its worker while it makes progress', async (t) => {
  const worker = new Worker({
    file: pathOf('run-scenario.ts'),
    args: [pathOf('../testing/slow-run.ts')],
    nodeOptions: ['--import=tsx', '--conditions=@troupe/source'],
    remove() {},
  })
  t.teardown(() => worker.close())
  await worker.ready()
  const task = { task: 'seed', index: 1, seed: 1, mode: 'fifo' }

  t.like(await worker.perform(task, () => {}, 3_000), { report: 'seed', outcome: { violations: [] } })
  // A worker never answers `stop`, so it is idle, like one that waits for a promise that never settles.
  const error = await t.throwsAsync(
    worker.perform({ task: 'stop' }, () => {}, 1_000),
    { instanceOf: WorkerLostError },
  )
  t.regex(error.message, /made no progress for 1 s/)
})
