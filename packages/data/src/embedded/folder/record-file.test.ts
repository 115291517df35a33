// [slow]
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { NewerFormatError } from '@troupe/core/internal/kernel'
import { nodeDisk } from '@troupe/core/node-disk'
import test from 'ava'
import { CorruptFolderError } from '../../rows/errors.ts'
import { RecordFile } from './record-file.ts'

function diskOf(t) {
  const folder = mkdtempSync(join(tmpdir(), 'troupe-'))
  t.teardown(() => rmSync(folder, { recursive: true }))
  return nodeDisk(folder)
}

test('each flipped bit makes a record file corrupt, and never one of a newer format', async (t) => {
  const disk = diskOf(t)
  const record = new RecordFile(disk, 'record', 1)
  await record.write({ first: 1, last: 2 })
  const replace = async (change) => {
    const file = await disk.open('record')
    const bytes = Uint8Array.from(await file.read(0, file.sizeBytes))
    change(bytes)
    await file.truncate(0)
    await file.append(bytes)
    await file.close()
    return bytes.length
  }

  for (let bit = 0, bits = 8 * (await replace(() => {})); bit < bits; bit++) {
    const flip = (bytes) => {
      bytes[bit >> 3] ^= 1 << (bit & 7)
    }
    await replace(flip)
    await t.throwsAsync(record.read(), { instanceOf: CorruptFolderError }, `bit ${bit}`)
    await replace(flip)
  }

  t.deepEqual(await record.read(), { first: 1, last: 2 })
})

test('a record file of a newer format is refused as such', async (t) => {
  const disk = diskOf(t)
  await new RecordFile(disk, 'record', 2).write('new')

  await t.throwsAsync(new RecordFile(disk, 'record', 1).read(), { instanceOf: NewerFormatError })
})
