// [slow] [real time]
import { fileURLToPath } from 'node:url'
import { slowTest } from '@troupe/test-tools/slow-suite'
import { Worker, WorkerLostError } from './worker-process.ts'

const pathOf = (file) => fileURLToPath(new URL(file, import.meta.url))
const SEED = { task: 'seed', index: 1, seed: 1, mode: 'fifo' }

async function perform(t, task, limitMs) {
  const worker = new Worker({
    file: pathOf('run-scenario.ts'),
    args: [pathOf('../testing/slow-run.ts')],
    nodeOptions: ['--import=tsx', '--conditions=@troupe/source'],
    remove() {},
  })
  t.teardown(() => worker.close())
  await worker.ready()
  return worker.perform(task, () => {}, limitMs)
}

slowTest('a run on a busy machine may take longer than its limit, which counts CPU time', async (t) => {
  t.like(await perform(t, SEED, 4_000), { report: 'seed', outcome: { violations: [] } })
})

slowTest('a worker that neither works nor answers is killed', async (t) => {
  // A worker never answers `stop`, so it is idle, like one that waits for a promise that never settles.
  await t.throwsAsync(perform(t, { task: 'stop' }, 2_000), { instanceOf: WorkerLostError, message: /made no progress/ })
})
