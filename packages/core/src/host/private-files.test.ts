// [own thread] sets a variable of the environment
import { chmodSync, mkdirSync, mkdtempSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import ava from 'ava'
import { nodeDisk } from './node-disk.ts'

const test = process.platform === 'win32' ? ava.serial.skip : ava.serial
const modeOf = (...parts) => (statSync(join(...parts)).mode & 0o7777).toString(8)

/** A folder as an earlier release has left it. */
function openFolder(t, mode = 0o755) {
  const root = mkdtempSync(join(tmpdir(), 'troupe-private-'))
  t.teardown(() => rmSync(root, { recursive: true }))
  const folder = join(root, 'data')
  mkdirSync(folder)
  chmodSync(folder, mode)
  for (const name of ['old', 'other']) {
    writeFileSync(join(folder, name), '')
    chmodSync(join(folder, name), 0o644)
  }
  return folder
}

async function touch(folder, name) {
  await (await nodeDisk(folder).open(name)).close()
}

test('a disk creates its folder and its files for its user alone', async (t) => {
  const folder = join(openFolder(t), 'new')
  await touch(folder, 'log')
  t.deepEqual([modeOf(folder), modeOf(folder, 'log')], ['700', '600'])
})

test('a disk makes an existing folder private, with the files that it never opens', async (t) => {
  const folder = openFolder(t)
  await nodeDisk(folder).sync()
  t.is(modeOf(folder), '755')
  await nodeDisk(folder).list()
  t.deepEqual([modeOf(folder), modeOf(folder, 'old')], ['700', '600'])
})

test('a disk in a folder such as /tmp changes only the files that it opens', async (t) => {
  const folder = openFolder(t, 0o1777)
  await touch(folder, 'old')
  t.deepEqual([modeOf(folder), modeOf(folder, 'old'), modeOf(folder, 'other')], ['1777', '600', '644'])
})

test('TROUPE_GROUP_READS lets the group read, and nobody else', async (t) => {
  process.env.TROUPE_GROUP_READS = 'yes'
  t.teardown(() => delete process.env.TROUPE_GROUP_READS)
  const folder = openFolder(t, 0o2775)
  await touch(folder, 'log')
  t.deepEqual([modeOf(folder), modeOf(folder, 'old')], ['2750', '640'])
  t.is(modeOf(folder, 'log'), (0o640 & ~process.umask()).toString(8))
})
