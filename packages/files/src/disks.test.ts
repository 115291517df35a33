// [slow] [release] [real time]
import { spawn } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { existsSync } from 'node:fs'
import { readdir, readFile, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import { bundlePrograms, type Programs } from '@troupe/test-tools/bundle-programs'
import { isSlow, slowTest } from '@troupe/test-tools/slow-suite'
import { hasSmallDisks, withSmallDisk } from '@troupe/test-tools/small-disk'
import test from 'ava'
import * as fc from 'fast-check'
import { BlockDisk } from './blocks/block-disk.ts'
import { BLOCK_BYTES, blockIdOf } from './model/block.ts'
import { PackedSet, unpackIds } from './model/packed-ids.ts'
import { openDataFolder } from './nodes/data-folder.ts'
import { startMemoryCluster } from './nodes/memory-cluster.ts'
import { scratch, until } from './testing/test-cluster.ts'

const here = (file: string): string => fileURLToPath(new URL(file, import.meta.url))
let programs: Programs
test.before(async () => {
  programs = await bundlePrograms([here('testing/full-disk-program.ts')])
})
test.after.always(() => programs.remove())

const hasDisks = isSlow && hasSmallDisks()
const reason = isSlow ? 'needs Linux with user namespaces' : 'npm run test:slow'
const onSmallDisk = hasDisks ? test.serial : test.skip
onSmallDisk(`a full disk is emptied by DELETE${hasDisks ? '' : ` [${reason}]`}`, async (t) => {
  const disk = await scratch(t)
  const program = [process.execPath, programs.path('full-disk-program.ts'), disk]
  const child = spawn('unshare', withSmallDisk(disk, 64, program), {
    stdio: ['ignore', 'pipe', 'inherit'],
  })
  t.teardown(async () => {
    child.kill('SIGKILL')
    if (child.exitCode === null) await once(child, 'exit')
  })
  const [line] = await once(child.stdout, 'data')
  const url = String(line).trim()
  const put = (name: string, body = randomBytes(4 * BLOCK_BYTES)): Promise<Response> =>
    fetch(`${url}/${name}`, { method: 'PUT', body })

  const stored: string[] = []
  let refused = await put('0')
  while (refused.status === 201) {
    stored.push(String(stored.length))
    refused = await put(String(stored.length))
  }

  t.is(refused.status, 507)
  t.true(stored.length > 1, `${stored.length} files`)
  for (const name of stored) t.is((await fetch(`${url}/${name}`, { method: 'DELETE' })).status, 204)
  const later = randomBytes(4 * BLOCK_BYTES)
  await until('there is room again', async () => {
    // Each attempt keeps the disks busy.
    await sleep(1_000)
    return (await put('later', later)).status === 201
  })
})

test('a data folder in use is rejected with the process id until that process releases it', async (t) => {
  const folder = await scratch(t)
  const { release } = await openDataFolder(folder, 5)

  await t.throwsAsync(openDataFolder(folder, 5), { message: new RegExp(`in use by process ${process.pid} .*--data`) })
  await release()
  await (await openDataFolder(folder, 5)).release()
})

test('a PUT that replaces a file is answered with 200, also on a folder of an earlier release', async (t) => {
  const fresh = await scratch(t)
  const earlier = await scratch(t)
  await writeFile(join(earlier, 'cluster.json'), '{"format":3,"size":3}')
  for (const folder of [fresh, earlier]) {
    await (await openDataFolder(folder, 3)).release()
    const { release } = await openDataFolder(folder, 3)
    const { url, stop } = await startMemoryCluster({ folder, size: 3, port: 0, log: false })
    const put = async () => (await fetch(`${url}/a`, { method: 'PUT', body: 'a' })).status
    t.deepEqual([await put(), await put()], [201, 200])
    await stop()
    await release()
    t.is(await readFile(join(folder, 'cluster.json'), 'utf8'), '{"format":5,"size":3}\n')
  }
})

test('a data folder of another cluster or version, or with a damaged file, is rejected with the way out', async (t) => {
  for (const text of ['{"format":1,"size":3}', '{"format":6,"size":5}', '{', '']) {
    const folder = await scratch(t)
    await writeFile(join(folder, 'cluster.json'), text)

    const error = await t.throwsAsync(openDataFolder(folder, 5), { name: 'DataFolderError' })
    t.regex(error!.message, /another folder with --data/)
    t.is(error!.message.includes('written by a newer version'), text.includes('"format":6'))
    t.is(await readFile(join(folder, 'cluster.json'), 'utf8'), text)
  }
})

const withProc = existsSync('/proc') ? test : test.skip
withProc('a folder that cannot be made or written is refused at once, with the way out', async (t) => {
  const file = join(await scratch(t), 'file')
  await writeFile(file, '')

  for (const folder of ['/proc/troupe', '/proc', file, join(file, 'below')])
    await t.throwsAsync(openDataFolder(folder, 5), {
      name: 'DataFolderError',
      message: /^cannot use .*; choose a folder to write in with --data FOLDER$/,
    })
})

const BYTES = Buffer.from('some content')
const ID = blockIdOf(BYTES)

test('a written block is there after a restart, and writing it again does nothing', async (t) => {
  const folder = await scratch(t)
  const disk = await BlockDisk.open(folder)

  t.deepEqual(await Promise.all([disk.write(ID, BYTES), disk.write(ID, BYTES)]), [true, false])

  const again = await BlockDisk.open(folder)
  t.deepEqual(unpackIds(again.ids.packed()), [ID])
  t.deepEqual(await again.read(ID), new Uint8Array(BYTES))
  t.deepEqual(await readdir(join(folder, ID.slice(0, 2))), [ID])
})

test('a damaged block is set aside when it is read, and a new write replaces it', async (t) => {
  const folder = await scratch(t)
  const path = join(folder, ID.slice(0, 2), ID)
  const disk = await BlockDisk.open(folder)
  await disk.write(ID, BYTES)

  await writeFile(path, 'something else')
  t.is(await disk.read(ID), undefined)
  t.is(disk.ids.size, 0)
  t.is(await readFile(`${path}.corrupt`, 'utf8'), 'something else')
  t.deepEqual([...(await BlockDisk.open(folder)).setAside], [ID])

  await disk.write(ID, BYTES)
  t.false(existsSync(`${path}.corrupt`))
  await writeFile(path, 'something else')
  t.true(await disk.write(ID, BYTES))
  t.deepEqual(await disk.read(ID), new Uint8Array(BYTES))
})

slowTest('the list of blocks matches the disk however reads, writes and removals overlap', async (t) => {
  const folder = await scratch(t)
  const disk = await BlockDisk.open(folder)
  for (let round = 0; round < 20; round++) {
    await disk.write(ID, BYTES)
    await writeFile(join(folder, ID.slice(0, 2), ID), 'damaged')
    const reads = [disk.read(ID), disk.read(ID)].map((read) => read.catch(() => {}))
    const changes = round % 2 === 0 ? [disk.remove(ID), disk.write(ID, BYTES)] : [disk.write(ID, BYTES)]

    await Promise.all([...reads, ...changes])

    t.true(disk.ids.has(ID))
    t.deepEqual(await disk.read(ID), new Uint8Array(BYTES))
  }
})

test('a replica is discarded unless it was uploaded since, and a rebuilt one has the age of its source', async (t) => {
  const [source, rebuilt, uploaded] = await Promise.all([1, 2, 3].map(async () => BlockDisk.open(await scratch(t))))
  for (const disk of [source, uploaded]) await disk.write(ID, BYTES, { idleMs: 100_000 })
  await uploaded.write(ID, BYTES)
  for (const disk of [rebuilt, uploaded]) await disk.write(ID, BYTES, await source.ageOf(ID))

  const areGone = await Promise.all([source, rebuilt, uploaded].map((disk) => disk.discard(ID, Date.now() - 60_000)))
  t.deepEqual(areGone, [true, true, false])
  t.deepEqual([source.ids.size, await source.read(ID)], [0, undefined])
})

test('a packed set of ids behaves like a set', async (t) => {
  const id = fc.constantFrom(
    ...Array.from({ length: 12 }, (_, i) => `${i < 9 ? '00' : 'ff'}${'0'.repeat(i)}`.padEnd(64, '1')),
  )
  await fc.assert(
    fc.property(fc.array(fc.tuple(fc.boolean(), id), { maxLength: 60 }), (steps) => {
      const packed = new PackedSet()
      const set = new Set<string>()
      for (const [isAdded, id] of steps) {
        for (const ids of [packed, set]) {
          if (isAdded) ids.add(id)
          else ids.delete(id)
        }
        if (packed.has(id) !== isAdded || packed.size !== set.size) return false
      }
      return unpackIds(packed.packed()).sort().join() === [...set].sort().join()
    }),
  )
  t.pass()
})
