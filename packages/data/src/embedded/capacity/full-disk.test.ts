// [slow] [real time]
import { execFile } from 'node:child_process'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { isSlow, slowTest } from '@troupe/test-tools/slow-suite'
import { hasSmallDisks, withSmallDisk } from '@troupe/test-tools/small-disk'
import test from 'ava'

const TITLE = 'a real process with a small disk refuses data, starts again, and accepts data after deletes'

if (isSlow && !hasSmallDisks()) test.skip(`${TITLE} [needs unshare]`, () => {})
else
  slowTest(TITLE, async (t) => {
    t.timeout(240_000)
    const folder = mkdtempSync(join(tmpdir(), 'troupe-full-disk-'))
    t.teardown(() => rmSync(folder, { recursive: true }))
    const program = [process.execPath, 'scripts/run.mjs', 'packages/data/src/testing/filling-disk.ts', folder]
    const { stdout } = await promisify(execFile)('unshare', withSmallDisk(folder, 64, program))
    const { stored, refusal, backupBytes, deleted, log } = JSON.parse(stdout)
    t.regex(refusal, /refuses writes that add data, because node "a" is out of disk space/)
    t.true(stored > 100, `${stored} rows`)
    t.true(backupBytes > 50_000 * stored)
    t.is(deleted, stored)
    t.deepEqual(
      log.filter((line) => !/is (low on|out of) disk space|disk is slow/.test(line)),
      [],
    )
  })
