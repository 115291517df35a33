// [slow] [real time]
import { execFile } from 'node:child_process'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import { bundlePrograms } from '@troupe/test-tools/bundle-programs'
import { slowTest } from '@troupe/test-tools/slow-suite'

slowTest('entities, workflows and queues answer under fake timers, in memory and on a disk', async (t) => {
  const programs = await bundlePrograms([fileURLToPath(new URL('testing/fake-timers.ts', import.meta.url))])
  t.teardown(() => programs.remove())
  const expected = 'count 0\nask 1\npage a1,b2\nrun 21\njob ada\nstopped\n'
  for (const clock of ['running', 'frozen']) {
    const { stdout } = await promisify(execFile)('node', [programs.path('fake-timers.ts'), clock], { timeout: 60_000 })
    t.is(stdout, expected.repeat(2), clock)
  }
})
