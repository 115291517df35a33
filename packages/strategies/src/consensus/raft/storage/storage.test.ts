import { execFile, spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, rmSync } from 'node:fs'
import { hostname, tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import type { Disk } from '@troupe/core'
import { DataCodec } from '@troupe/core/internal/network'
import { nodeDisk } from '@troupe/core/node-disk'
import { manualRuntime } from '@troupe/core/testing'
import { bundlePrograms } from '@troupe/test-tools/bundle-programs'
import { slowTest, times } from '@troupe/test-tools/slow-suite'
import { type DiskEvent, type DiskModel, SimulatedDisk, within } from '@troupe/testkit'
import test from 'ava'
import { persist, type RaftStorageStage, snapshotAt } from '../../../testing/raft/storage-stage.ts'
import { RaftStorageDamagedError } from '../errors.ts'
import type { RaftStorage, StateChunks } from '../storage.ts'
import { diskRaftStorage, type SharedRaftLog, sharedRaftLog } from './disk.ts'
import { DiskLog } from './disk-log.ts'
import { DiskStorage } from './disk-storage.ts'
import { recordAt, recordOf } from './file-record.ts'
import { memoryRaftStorage } from './memory.ts'
import { entriesOf, raftStorageContract } from './storage.contract.ts'

raftStorageContract(
  test,
  'memory',
  () => {
    const storage = memoryRaftStorage()
    return { start: () => storage, crash: () => {}, settle: (answer) => answer, pass: () => Promise.resolve() }
  },
  times(50, 2_000),
)

interface StageOptions {
  readonly model?: Partial<DiskModel>
  readonly observe?: (event: DiskEvent) => void
  readonly segmentBytes?: number
}

/** A disk that can crash; files of the log are short, so that there are many. */
function stage(seed: number, { segmentBytes = 4_000, ...options }: StageOptions = {}) {
  const runtime = manualRuntime(seed)
  const disk = new SimulatedDisk({ random: runtime.random.stream('disk'), ...options })
  const mount = (): Disk => disk.mount(runtime.scheduler)
  return {
    disk,
    mount,
    start: () => diskRaftStorage(mount(), 'member', { segmentBytes }),
    crash: () => disk.crash(),
    settle: <T>(answer: Promise<T>) => within(runtime, answer),
    pass: () => runtime.advance(runtime.random.below(2)),
  }
}

raftStorageContract(test, 'disk', (seed) => stage(seed), times(10, 250))
raftStorageContract(
  test,
  'disk that fails',
  (seed) => stage(seed, { model: { failedSyncPerMillion: seed === 1 ? 0 : 50_000 } }),
  times(10, 250),
)

/** A member that was closed with so many entries of any length, each acknowledged before the next. */
async function written(seed: number, count: number, model: Partial<DiskModel> = {}, segmentBytes = 20_000) {
  const staged = stage(seed, { segmentBytes })
  const { disk, start, settle } = staged
  const storage = start()
  await settle(storage.load())
  await settle(storage.writeSnapshot(snapshotAt(0, 0), []))
  disk.setModel(model)
  for (let index = 1; index <= count; index++)
    await settle(storage.write(persist({ entries: entriesOf(1, index, '.'.repeat((index * (seed + 100)) % 700)) })))
  await settle(storage.close())
  return staged
}

/** @returns whether it was found damaged; if not, all is there */
async function isFoundDamaged({ start, settle }: RaftStorageStage, count: number): Promise<boolean> {
  try {
    const stored = await settle(start().load())
    if (stored?.entries.length !== count) throw new Error(`${stored?.entries.length} of ${count} entries`)
    return false
  } catch (error) {
    if (error instanceof RaftStorageDamagedError) return true
    throw error
  }
}

slowTest('a flipped bit or a misplaced write never removes an entry without an error', async (t) => {
  let turned = 0
  let misplaced = 0
  const seeds = times(20, 300)
  for (let seed = 1; seed <= seeds; seed++) {
    const count = 1 + (seed % 20)
    const one = await written(seed, count)
    one.disk.setModel({ corruptedReadPerMillion: 1_000_000 })
    if (await isFoundDamaged(one, count)) turned++
    const other = await written(seed, 20, { misdirectedWritePerMillion: 200_000 })
    if (await isFoundDamaged(other, 20)) misplaced++
  }
  t.true(turned > 0.9 * seeds, `${turned} of ${seeds}`)
  t.true(misplaced > 0.5 * seeds, `${misplaced} of ${seeds}`)
})

test('load throws when a file is missing', async (t) => {
  const { start, settle, disk, mount } = await written(9, 150)
  for (const file of ['member.log.2', 'member.log.1', 'member.snapshot.1']) {
    await settle(mount().remove(file))
    await t.throwsAsync(settle(start().load()), { code: 'RAFT_STORAGE_DAMAGED' }, file)
  }
  t.true(disk.usedBytes > 0)
})

test('a file of a newer format is rejected with NEWER_FORMAT, and not changed', async (t) => {
  const codec = new DataCodec()
  const hard = [1, null, 0]
  for (const [name, value] of [
    ['member.snapshot.1', { format: 2 }],
    ['member.log.1', [0, hard, [0, 0], false, [], [], 2]],
  ] as const) {
    const { start, settle, mount } = await written(1, 1)
    const disk = mount()
    await settle(disk.remove(name))
    const file = await settle(disk.open(name))
    await settle(file.append(recordOf(codec, 0, value, [])))
    await t.throwsAsync(settle(start().load()), { code: 'NEWER_FORMAT', message: new RegExp(`"${name}".* format 2`) })
    t.deepEqual(recordAt(codec, await settle(readAll(mount(), name)), 0)?.value, value)
  }
})

async function readAll(disk: Disk, name: string): Promise<Uint8Array> {
  const file = await disk.open(name)
  return file.read(0, file.sizeBytes)
}

test('a storage rejects all writes after a failed sync, until it is loaded again', async (t) => {
  const { disk, start, settle, crash } = await written(1, 3)
  const storage = start()
  await settle(storage.load())
  disk.setModel({ failedSyncPerMillion: 1_000_000 })
  const writes = [4, 5].map((index) => storage.write(persist({ entries: entriesOf(1, index, 'x') })))
  for (const write of writes) await t.throwsAsync(settle(write), { code: 'DISK_FAILED' })
  disk.setModel({ failedSyncPerMillion: 0 })
  await t.throwsAsync(settle(storage.write(persist({ sync: false }))), { code: 'DISK_FAILED' })

  const { length } = (await settle(storage.load()))!.entries
  await settle(storage.write(persist({ entries: entriesOf(1, length + 1, 'y') })))
  crash()
  t.is((await settle(start().load()))!.entries.length, length + 1)
})

test('writes that arrive during a sync share the next one', async (t) => {
  let syncs = 0
  const observe = ({ kind }: DiskEvent): void => {
    if (kind === 'sync') syncs++
  }
  const { start, settle } = stage(1, { observe })
  const storage = start()
  await settle(storage.load())
  await settle(storage.writeSnapshot(snapshotAt(0, 0), []))
  await settle(storage.write(persist({})))
  syncs = 0
  const first = storage.write(persist({ entries: entriesOf(1, 1, 'one') }))
  await Promise.resolve().then(() => {})
  const others = Array.from({ length: 50 }, (_, i) => storage.write(persist({ entries: entriesOf(1, i + 2, 'more') })))
  await settle(Promise.all([first, ...others]))
  t.is(syncs, 2)
  await settle(storage.write(persist({ hard: { term: 1, vote: null, commit: 51 }, sync: false })))
  t.is(syncs, 2)
})

test('a file of the log is removed when all its entries are compacted', async (t) => {
  const { start, settle, mount } = await written(3, 10, {}, 1)
  const storage = start()
  await settle(storage.load())
  await settle(storage.writeSnapshot(snapshotAt(1, 6), []))
  await settle(storage.compact(4))

  const files = await settle(mount().list())
  t.deepEqual(files.filter((file) => /^member\.log\.\d/.test(file)).length, 6)
  t.is((await settle(start().load()))!.entries.length, 4)
})

test('a snapshot that does not fit on the disk leaves the log its space', async (t) => {
  const { disk, start, settle } = await written(1, 10)
  const storage = start()
  await settle(storage.load())
  const before = disk.usedBytes
  disk.setModel({ capacityBytes: before + 50_000 })
  const state = Array.from({ length: 100 }, () => new Uint8Array(1_000))
  await t.throwsAsync(settle(storage.writeSnapshot(snapshotAt(1, 9), state)), { code: 'DISK_FULL' })

  t.is(disk.usedBytes, before)
  await settle(storage.write(persist({ entries: entriesOf(1, 11, '.'.repeat(40_000)) })))
})

slowTest(
  'a second process is rejected by the storage while the first runs, and not after it was killed [real time]',
  async (t) => {
    const programs = await bundlePrograms([
      fileURLToPath(new URL('../../../testing/raft/disk-writer.ts', import.meta.url)),
    ])
    const folder = mkdtempSync(join(tmpdir(), 'troupe-raft-'))
    const writer = spawn(process.execPath, [programs.path('disk-writer.ts'), folder], {
      stdio: ['ignore', 'pipe', 'inherit'],
    })
    t.teardown(() => {
      writer.kill('SIGKILL')
      programs.remove()
      rmSync(folder, { recursive: true })
    })
    await once(writer.stdout, 'data')
    const storage = diskRaftStorage(nodeDisk(folder), 'member')
    const owner = `process ${writer.pid} on ${hostname()}`
    const error = await t.throwsAsync(storage.load(), { code: 'FILE_IN_USE' })
    t.true(error!.message.includes(folder) && error!.message.includes(owner))
    // The name of another member is free.
    const other = diskRaftStorage(nodeDisk(folder), 'other')
    t.is(await other.load(), null)
    await other.close()

    let said = ''
    writer.stdout.on('data', (text) => (said += text))
    await once(writer.stdout, 'data')
    writer.kill('SIGKILL')
    await once(writer, 'close')
    const { snapshot, entries } = (await storage.load())!
    t.true((entries.at(-1)?.index ?? snapshot.index) >= Number(said.split('\n').at(-2)))
    await storage.close()
  },
)

const posixTest = process.platform === 'win32' ? test.skip : test
posixTest('a file that has reached the limit of its size counts as a full disk [real time]', async (t) => {
  const programs = await bundlePrograms([
    fileURLToPath(new URL('../../../testing/raft/disk-writer.ts', import.meta.url)),
  ])
  const folder = mkdtempSync(join(tmpdir(), 'troupe-raft-'))
  t.teardown(() => {
    programs.remove()
    rmSync(folder, { recursive: true })
  })
  const program = [process.execPath, programs.path('disk-writer.ts'), folder]
  const ended = promisify(execFile)('sh', ['-c', 'ulimit -f 100; exec "$@"', 'sh', ...program])
  const { stderr } = (await t.throwsAsync(ended)) as Error & { readonly stderr: string }
  t.regex(stderr, /code: 'DISK_FULL'/)
})

slowTest('a member that is killed during a write keeps all durable writes as a whole [real time]', async (t) => {
  const programs = await bundlePrograms([
    fileURLToPath(new URL('../../../testing/raft/disk-writer.ts', import.meta.url)),
  ])
  const folder = mkdtempSync(join(tmpdir(), 'troupe-raft-'))
  t.teardown(() => {
    programs.remove()
    rmSync(folder, { recursive: true })
  })
  let last = 0
  for (let life = 1; life <= 10; life++) {
    const durable = await lastSaid(programs.path('disk-writer.ts'), folder, 200 * life)
    t.true(durable > last)

    const storage = diskRaftStorage(nodeDisk(folder), 'member')
    const { snapshot, entries } = (await storage.load())!
    last = entries.at(-1)?.index ?? snapshot.index
    t.true(last >= durable, `${last} of ${durable} in life ${life}`)
    for (const [i, { index, data }] of entries.entries())
      t.true(index === snapshot.index + i + 1 && new TextDecoder().decode(data) === `${index},`.repeat(index % 300))
    const state = await textOf((await storage.readSnapshot())!.state)
    t.is(state, snapshot.index === 0 ? '' : `${snapshot.index},`.repeat(10_000))
    await storage.close()
  }
})

/** Runs the program until it has said so much. */
async function lastSaid(program: string, folder: string, sizeBytes: number): Promise<number> {
  const writer = spawn(process.execPath, [program, folder], { stdio: ['ignore', 'pipe', 'inherit'] })
  let said = ''
  writer.stdout.on('data', (text) => {
    said += text
    if (said.length > sizeBytes) writer.kill('SIGKILL')
  })
  await once(writer, 'close')
  return Number(said.split('\n').at(-2))
}

async function textOf(state: StateChunks): Promise<string> {
  let text = ''
  for await (const chunk of state) text += new TextDecoder().decode(chunk)
  return text
}

// A log of many groups

/** A group that uses the same log as the one under test, whatever happens to that. */
class Neighbour {
  readonly #isBusy: boolean
  /** The last entry that was acknowledged. */
  #last = 0
  problem: unknown = null

  constructor(isBusy: boolean) {
    this.#isBusy = isBusy
  }

  async live(storage: RaftStorage): Promise<void> {
    for (;;) {
      try {
        await this.#write(storage, await this.#begin(storage))
        return
      } catch (error) {
        if ((error as { code?: string }).code === 'DISK_FAILED') continue
        this.problem = error
        return
      }
    }
  }

  /** @returns the last entry */
  async #begin(storage: RaftStorage): Promise<number> {
    const stored = await storage.load()
    if (stored === null) await storage.writeSnapshot(snapshotAt(0, 0), [])
    const { snapshot, entries } = stored ?? { snapshot: snapshotAt(0, 0), entries: [] }
    const last = entries.at(-1)?.index ?? snapshot.index
    if (last < this.#last) throw new Error(`a neighbour has ${last} of ${this.#last} entries`)
    for (const { index, data } of entries)
      if (new TextDecoder().decode(data) !== textAt(index)) throw new Error(`entry ${index} is another one`)
    return last
  }

  async #write(storage: RaftStorage, last: number): Promise<void> {
    for (let index = last + 1; this.#isBusy || index < 10; index++) {
      await storage.write(persist({ entries: entriesOf(1, index, textAt(index)) }))
      this.#last = index
      if (index % 10 > 0) continue
      await storage.writeSnapshot(snapshotAt(1, index), [])
      await storage.compact(index - 3)
    }
  }
}

const textAt = (index: number): string => `${index},`.repeat((index * 7) % 100)

/** A stage whose log has a busy and a quiet group as well. */
function shared(seed: number, options: StageOptions = {}): RaftStorageStage {
  const staged = stage(seed, options)
  const neighbours = [new Neighbour(true), new Neighbour(false)]
  return {
    ...staged,
    start: () => {
      const disk = staged.mount()
      const names = { log: 'node', snapshotsOf: (group: string) => `${group}.snapshot` }
      const log = new DiskLog(disk, names, 1_500)
      // Some states lie in the log, and others have files of their own.
      const storage = (group: string): RaftStorage => new DiskStorage(disk, log, names, group, 2_000)
      for (const [i, neighbour] of neighbours.entries()) void neighbour.live(storage(`neighbour-${i}`))
      return storage('member')
    },
    settle: async (answer) => {
      const result = await staged.settle(answer)
      for (const { problem } of neighbours) if (problem !== null) throw problem
      return result
    },
  }
}

raftStorageContract(test, 'shared log', (seed) => shared(seed), times(10, 250))
raftStorageContract(
  test,
  'shared log on a disk that fails',
  (seed) => shared(seed, { model: { failedSyncPerMillion: seed === 1 ? 0 : 30_000 } }),
  times(10, 250),
)

/** A log of many groups on a simulated disk. */
function groupsOn(seed: number, options: StageOptions = {}) {
  const staged = stage(seed, options)
  const open = (): SharedRaftLog =>
    sharedRaftLog(staged.mount(), { name: 'node', segmentBytes: options.segmentBytes ?? 4_000 })
  const begin = async (log: SharedRaftLog, group: string): Promise<RaftStorage> => {
    const storage = log.storage(group)
    await storage.load()
    await storage.writeSnapshot(snapshotAt(0, 0), [])
    return storage
  }
  return { ...staged, open, begin }
}

const oneEntry = (index: number, text = 'x') => persist({ entries: entriesOf(1, index, text) })

test('the writes of a hundred groups that arrive during a sync share the next one', async (t) => {
  let syncs = 0
  const observe = ({ kind }: DiskEvent): void => {
    if (kind === 'sync') syncs++
  }
  const { open, begin, settle } = groupsOn(1, { observe, segmentBytes: 100_000 })
  const log = open()
  const names = Array.from({ length: 100 }, (_, i) => `group-${i}`)
  const storages = await settle(Promise.all(names.map((name) => begin(log, name))))
  syncs = 0
  const first = storages[0]!.write(oneEntry(1))
  await Promise.resolve().then(() => {})
  await settle(Promise.all([first, ...storages.slice(1).map((storage) => storage.write(oneEntry(1)))]))

  t.is(syncs, 2)
  t.deepEqual(await settle(log.groups()), names.sort())
})

test('a quiet group does not keep the old files of a busy one, and keeps its entries', async (t) => {
  const { open, begin, settle, mount, crash } = groupsOn(2)
  const log = open()
  const quiet = await settle(begin(log, 'quiet'))
  const busy = await settle(begin(log, 'busy'))
  const text = '.'.repeat(700)
  for (let index = 1; index <= 9; index++) await settle(quiet.write(oneEntry(index, text)))
  for (let index = 1; index <= 300; index++) {
    await settle(busy.write(oneEntry(index, text)))
    if (index % 10 > 0) continue
    await settle(busy.writeSnapshot(snapshotAt(1, index), []))
    await settle(busy.compact(index))
  }
  crash()

  const files = (await settle(mount().list())).filter((file) => /^node\.groups\.\d/.test(file))
  t.true(files.length <= 12, `${files.length} files`)
  const next = open()
  t.deepEqual((await settle(next.storage('quiet').load()))!.entries, entriesOf(1, 1, ...Array<string>(9).fill(text)))
  t.is((await settle(next.storage('busy').load()))!.snapshot.index, 300)
})

test('a member loads its log again while others write', async (t) => {
  const { open, begin, settle } = groupsOn(3)
  const log = open()
  const one = await settle(begin(log, 'one'))
  const other = await settle(begin(log, 'other'))
  const writes = [1, 2, 3].map((index) => other.write(oneEntry(index)))
  void one.write(oneEntry(1, 'last words'))
  const stored = one.load()
  writes.push(other.write(oneEntry(4)))

  t.deepEqual((await settle(stored))!.entries, entriesOf(1, 1, 'last words'))
  await settle(Promise.all(writes))
  await settle(one.write(oneEntry(2)))
})

test('a failed sync stops all groups of a log, until they load again', async (t) => {
  const { open, begin, settle, disk } = groupsOn(4)
  const log = open()
  const groups = await settle(Promise.all(['a', 'b', 'c'].map((name) => begin(log, name))))
  await settle(Promise.all(groups.map((storage) => storage.write(oneEntry(1)))))
  disk.setModel({ failedSyncPerMillion: 1_000_000 })
  await t.throwsAsync(settle(groups[0]!.write(oneEntry(2))), { code: 'DISK_FAILED' })
  await t.throwsAsync(settle(groups[0]!.load()), { code: 'DISK_FAILED' })
  disk.setModel({ failedSyncPerMillion: 0 })

  // The entry of the failed write may be there or not.
  t.true((await settle(groups[0]!.load()))!.entries.length >= 1)
  for (const storage of groups.slice(1)) {
    await t.throwsAsync(settle(storage.write(oneEntry(2))), { code: 'DISK_FAILED' })
    t.deepEqual((await settle(storage.load()))!.entries, entriesOf(1, 1, 'x'))
  }
  await settle(Promise.all(groups.map((storage) => storage.write(oneEntry(2)))))
})

test('drop removes all data of a group, also if a crash interrupts it', async (t) => {
  for (let seed = 1; seed <= times(10, 200); seed++) {
    const { open, begin, settle, mount, crash, pass } = groupsOn(seed)
    const log = open()
    const gone = await settle(begin(log, 'gone'))
    const stays = await settle(begin(log, 'stays'))
    await settle(Promise.all([gone.write(oneEntry(1)), stays.write(oneEntry(1))]))
    await t.throwsAsync(settle(log.drop('gone')), { code: 'FILE_IN_USE' })
    await settle(gone.close())
    let isDropped = false
    void log.drop('gone').then(() => (isDropped = true))
    for (let passes = seed % 20; passes > 0; passes--) await pass()
    crash()

    const next = open()
    t.is((await settle(next.storage('stays').load()))!.entries.length, 1)
    const isThere = (await settle(next.groups())).includes('gone')
    t.false(isThere && isDropped)
    const stored = await settle(next.storage('gone').load())
    t.is(stored?.entries.length, isThere ? 1 : undefined)
    if (!isThere) t.false((await settle(mount().list())).some((file) => file.startsWith('node.gone')))
  }
})

test('keepOpen holds the lock of a shared log from its next use until the release', async (t) => {
  const { mount, settle } = stage(1)
  const disk = mount()
  const [log, rival] = [sharedRaftLog(disk, { name: 'node' }), sharedRaftLog(disk, { name: 'node' })]
  const release = log.keepOpen()
  t.deepEqual(await settle(rival.groups()), [])

  await settle(log.groups())
  await t.throwsAsync(settle(rival.groups()), { code: 'FILE_IN_USE' })

  await settle(release())
  t.deepEqual(await settle(rival.groups()), [])
})

test('sharedRaftLog rejects names that no file can have', (t) => {
  const { mount } = stage(1)
  t.throws(() => sharedRaftLog(mount(), { name: '' }), { code: 'INVALID_OPTION' })
  const log = sharedRaftLog(mount(), { name: 'node' })
  for (const group of ['', 'a/b', 'x'.repeat(51)])
    t.throws(() => log.storage(group), { code: 'INVALID_OPTION', message: /1 to 50/ })
  t.is(log.storage('a'), log.storage('a'))
})

test('reclaim frees the room of compacted entries without further writes, and keeps the others through a crash', async (t) => {
  const { open, begin, settle, mount, crash } = groupsOn(2, { segmentBytes: 2_000_000 })
  const log = open()
  const quiet = await settle(begin(log, 'quiet'))
  const busy = await settle(begin(log, 'busy'))
  await settle(quiet.write(oneEntry(1)))
  for (let index = 1; index <= 7; index++) await settle(busy.write(oneEntry(index, '.'.repeat(500_000))))
  await settle(busy.writeSnapshot(snapshotAt(1, 7), []))
  await settle(busy.compact(7))

  await settle(busy.reclaim!())
  const files = (await settle(mount().list())).filter((file) => /^node\.groups\.\d/.test(file))
  t.deepEqual(files, ['node.groups.3'])
  crash()
  const next = open()
  t.deepEqual((await settle(next.storage('quiet').load()))!.entries, entriesOf(1, 1, 'x'))
  t.is((await settle(next.storage('busy').load()))!.snapshot.index, 7)
})

test('corruption in the copies that have replaced a file is an error, although no write has followed them', async (t) => {
  const { open, begin, settle, mount, crash } = groupsOn(2, { segmentBytes: 2_000_000 })
  const log = open()
  const quiet = await settle(begin(log, 'quiet'))
  const busy = await settle(begin(log, 'busy'))
  await settle(quiet.write(oneEntry(1, 'the only copy')))
  for (let index = 1; index <= 7; index++) await settle(busy.write(oneEntry(index, '.'.repeat(500_000))))
  await settle(busy.writeSnapshot(snapshotAt(1, 7), []))
  await settle(busy.compact(7))
  await settle(busy.reclaim!())
  crash()

  const file = await settle(mount().open('node.groups.3'))
  const bytes = Buffer.from(await settle(file.read(0, file.sizeBytes)))
  bytes[bytes.indexOf('the only copy')] ^= 1
  await settle(file.truncate(0))
  await settle(file.append(bytes))
  await settle(file.close())

  await t.throwsAsync(settle(open().storage('quiet').load()), { instanceOf: RaftStorageDamagedError })
})

test('load rejects an archive beside another snapshot than the one that it continues', async (t) => {
  const withSnapshotAt = async (index) => {
    const staged = stage(1)
    const storage = staged.start()
    await staged.settle(storage.load())
    await staged.settle(storage.writeSnapshot(snapshotAt(0, 0), []))
    await staged.settle(storage.write(persist({ entries: entriesOf(1, 1, 'a', 'b', 'c', 'd') })))
    await staged.settle(storage.writeSnapshot(snapshotAt(1, index), []))
    return { ...staged, storage }
  }
  const [earlier, later] = [await withSnapshotAt(1), await withSnapshotAt(3)]
  t.true(await earlier.settle(earlier.storage.archive!.add(snapshotAt(1, 2))))
  await later.settle(later.storage.close())
  const name = (await earlier.settle(earlier.mount().list())).find((file) => file.endsWith('snapshot.3'))!
  const [from, to] = [await earlier.settle(earlier.mount().open(name)), await later.settle(later.mount().open(name))]
  await later.settle(to.append(await earlier.settle(from.read(0, from.sizeBytes))))
  await later.settle(to.close())

  await t.throwsAsync(later.settle(later.start().load()), { message: /continues another snapshot/ })
})
