// [slow] [release] [real time]
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { slowTest } from '@troupe/test-tools/slow-suite'

slowTest('a real process with a small heap refuses data, starts again, and accepts data after deletes', async (t) => {
  t.timeout(240_000)
  const folder = mkdtempSync(join(tmpdir(), 'troupe-full-heap-'))
  t.teardown(() => rmSync(folder, { recursive: true }))
  const run = async (step) => {
    const program = ['scripts/run.mjs', 'packages/data/src/testing/full-heap.ts', folder, step]
    const env = { ...process.env, NODE_OPTIONS: '--max-old-space-size=96' }
    const child = spawn(process.execPath, program, { env, stdio: ['ignore', 'pipe', 'pipe'] })
    const [out, err] = await Promise.all([text(child.stdout), text(child.stderr), once(child, 'close')])
    t.not(out, '', err)
    return JSON.parse(out)
  }
  const filled = await run('fill')
  t.regex(filled.refusal, /entity type "site" refuses writes that add data, .* its heap uses \d+ of 96 MiB/)
  t.true(filled.rows > 50_000, `${filled.rows} rows`)
  t.true(filled.backupBytes > 100 * filled.rows)
  t.deepEqual(await run('empty'), { rows: filled.rows, isAccepted: true })
})
