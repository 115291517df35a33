import {
  type Disk,
  type DiskFile,
  type DiskLock,
  FileClosedError,
  FileInUseError,
  FileNotFoundError,
} from '../host/disk.ts'
import { InvalidOptionError, UnknownOptionError } from '../host/errors.ts'
import { SeededRandom } from '../host/random.ts'
import { type Assertions, type TestRunner, withAssertions } from './assertions.ts'

/** An empty disk, and the node that has it. */
export interface DiskWorld {
  readonly disk: Disk
  /**
   * Restarts the node after the worst possible crash: all that was not durable may be lost.
   *
   * @returns the disk after the restart, without open files
   */
  restart(): Disk | Promise<Disk>
  /** Runs a test while virtual time advances for the disk. Default: real time. */
  run?(work: () => Promise<void>): Promise<void>
  /** Called once, after the test. */
  close?(): Promise<void>
}

/**
 * Tests the promises of `Disk` and `DiskFile`, for every implementation.
 *
 * ```ts
 * diskContract(test, 'node', async () => {
 *   const folder = await mkdtemp(join(tmpdir(), 'disk-'))
 *   return { disk: nodeDisk(folder), restart: () => nodeDisk(folder), close: () => rm(folder, { recursive: true }) }
 * })
 * ```
 * @param name put before each title
 * @param makeDisk called once per test; tests may run at the same time
 */
export function diskContract(runner: TestRunner, name: string, makeDisk: () => DiskWorld | Promise<DiskWorld>): void {
  const test = withAssertions(runner)
  for (const [title, keep] of Object.entries(promises)) {
    test(`${name}: ${title}`, async (t) => {
      const world = await makeDisk()
      const stage = new DiskStage(world)
      const work = (): Promise<void> => keep(t, stage).finally(() => stage.closeFiles())
      try {
        await (world.run === undefined ? work() : world.run(work))
      } finally {
        await world.close?.()
      }
    })
  }
}

const promises: Record<string, (t: Assertions, stage: DiskStage) => Promise<void>> = {
  'an empty disk has no files, and an opened file exists and is empty': async (t, { disk }) => {
    t.deepEqual(await disk.list(), [])
    const file = await disk.open('log')
    t.is(file.sizeBytes, 0)
    t.deepEqual(await disk.list(), ['log'])
    t.deepEqual(await file.read(0, 10), new Uint8Array(0))
  },

  'appended bytes are read from any offset, and fewer at the end of the file': async (t, { disk }) => {
    const file = await disk.open('log')
    await file.append(bytesOf(10, 0))
    await file.append(bytesOf(5, 10))

    t.is(file.sizeBytes, 15)
    t.deepEqual(await file.read(0, 15), bytesOf(15, 0))
    t.deepEqual(await file.read(8, 4), bytesOf(4, 8))
    t.deepEqual(await file.read(12, 100), bytesOf(3, 12))
    t.deepEqual(await file.read(15, 1), new Uint8Array(0))
    t.deepEqual(await file.read(99, 1), new Uint8Array(0))
    t.deepEqual(await file.read(3, 0), new Uint8Array(0))
  },

  'an empty append changes nothing, and one of many pages is read back equal': async (t, { disk }) => {
    const file = await disk.open('log')
    await file.append(new Uint8Array(0))
    t.is(file.sizeBytes, 0)
    await file.append(bytesOf(50_001, 7))
    t.is(file.sizeBytes, 50_001)
    t.deepEqual(await file.read(0, 60_000), bytesOf(50_001, 7))
    t.deepEqual(await file.read(4_090, 20), bytesOf(20, 7 + 4_090))
  },

  'read returns a new array that the caller may change': async (t, { disk }) => {
    const file = await disk.open('log')
    const given = bytesOf(4, 0)
    await file.append(given)
    given.fill(9)
    const read = await file.read(0, 4)
    read.fill(7)
    t.deepEqual(await file.read(0, 4), bytesOf(4, 0))
  },

  'concurrent calls of a file run in order': async (t, { disk }) => {
    const file = await disk.open('log')
    const first = file.append(bytesOf(9_000, 0))
    const before = file.read(0, 20_000)
    const cut = file.truncate(100)
    const last = file.append(bytesOf(5, 100))
    const after = file.read(0, 20_000)
    await Promise.all([first, cut, last, file.sync()])

    t.deepEqual(await before, bytesOf(9_000, 0))
    t.deepEqual(await after, bytesOf(105, 0))
  },

  'concurrent calls for names run in order': async (t, { disk }) => {
    const opened = disk.open('a')
    const renamed = disk.rename('a', 'b')
    const between = disk.list()
    const again = disk.open('a')
    const both = disk.list()
    await Promise.all([opened, renamed, again, disk.sync()])

    t.deepEqual(await between, ['b'])
    t.deepEqual(await both, ['a', 'b'])
  },

  'concurrent opens keep their order for one name, and among other calls': async (t, { disk }) => {
    const outcomes = await Promise.allSettled([
      disk.open('a'),
      disk.open('missing', { create: false }),
      disk.open('a'),
      disk.list(),
      disk.open('b'),
      disk.rename('b', 'c'),
      disk.open('b', { create: false }),
    ])

    const statuses = outcomes.map(({ status }) => status)
    t.deepEqual(statuses, ['fulfilled', 'rejected', 'rejected', 'fulfilled', 'fulfilled', 'fulfilled', 'rejected'])
    t.deepEqual(outcomes[3], { status: 'fulfilled', value: ['a'] })
  },

  'truncate removes the end of a file, and appends continue from there': async (t, { disk }) => {
    const file = await disk.open('log')
    await file.append(bytesOf(10_000, 0))
    await file.truncate(4_100)
    t.is(file.sizeBytes, 4_100)
    await file.append(bytesOf(10, 4_100))
    t.deepEqual(await file.read(0, 20_000), bytesOf(4_110, 0))
    await file.truncate(0)
    await file.append(bytesOf(3, 50))
    t.deepEqual(await file.read(0, 10), bytesOf(3, 50))
  },

  'a closed file can be opened again with its contents': async (t, { disk }) => {
    const file = await disk.open('log')
    void file.append(bytesOf(10, 0))
    await file.close()
    await file.close()

    const again = await disk.open('log')
    t.is(again.sizeBytes, 10)
    t.deepEqual(await again.read(0, 10), bytesOf(10, 0))
  },

  'a closed file rejects calls with FILE_CLOSED': async (t, { disk }) => {
    const file = await disk.open('log')
    await file.close()
    for (const call of [file.append(bytesOf(1, 0)), file.read(0, 1), file.truncate(0), file.sync()])
      t.true((await rejection(call)) instanceof FileClosedError)
  },

  'an open file cannot be opened, removed or replaced: FILE_IN_USE': async (t, { disk }) => {
    const file = await disk.open('a')
    await (await disk.open('b')).close()
    for (const call of [disk.open('a'), disk.remove('a'), disk.rename('b', 'a')])
      t.true((await rejection(call)) instanceof FileInUseError)
    await file.close()
    await disk.rename('b', 'a')
    await disk.remove('a')
    t.deepEqual(await disk.list(), [])
  },

  'a missing file cannot be renamed, removed or, without create, opened: FILE_NOT_FOUND': async (t, { disk }) => {
    const opened = await disk.open('b')
    for (const call of [
      disk.rename('a', 'b'),
      disk.rename('a', 'a'),
      disk.remove('a'),
      disk.open('a', { create: false }),
    ])
      t.true((await rejection(call)) instanceof FileNotFoundError)
    await opened.close()
    t.is((await disk.open('b', { create: false })).sizeBytes, 0)
    t.deepEqual(await disk.list(), ['b'])
  },

  'rename keeps the contents, replaces the file with the new name, and leaves an open file open': async (
    t,
    { disk },
  ) => {
    await write(disk, 'old', bytesOf(10, 0))
    const file = await disk.open('new')
    await file.append(bytesOf(20, 3))
    await disk.rename('new', 'old')
    await file.append(bytesOf(5, 23))
    t.deepEqual(await disk.list(), ['old'])
    t.true((await rejection(disk.open('old'))) instanceof FileInUseError)
    await file.close()
    await disk.rename('old', 'old')
    t.deepEqual(await content(disk, 'old'), bytesOf(25, 3))
  },

  'list returns names in order, and a new file with the name of a removed one is empty': async (t, { disk }) => {
    for (const name of ['b', '10', 'a.log', '9', 'A', '~x_-']) await write(disk, name, bytesOf(3, 0))
    t.deepEqual(await disk.list(), ['10', '9', 'A', 'a.log', 'b', '~x_-'])
    await disk.remove('b')
    t.is((await disk.open('b')).sizeBytes, 0)
  },

  'a locked name has one owner until its release or a restart, and is no file: FILE_IN_USE': async (t, stage) => {
    // A disk without locks has one user only.
    if (stage.disk.lock === undefined) return t.is(stage.disk.lock, undefined)
    const lock = await stage.disk.lock('log')
    const error = await rejection(stage.disk.lock('log'))
    t.true(error instanceof FileInUseError && error.owner !== null)
    await (await stage.disk.lock('other')).release()
    t.deepEqual(await stage.disk.list(), [])
    await (await stage.disk.open('log')).close()

    await lock.release()
    const next = await stage.disk.lock('log')
    await lock.release()
    t.true((await rejection(stage.disk.lock('log'))) instanceof FileInUseError)
    await next.release()
    const first: DiskLock = await stage.disk.lock('log', () => first.release())
    const second = await stage.disk.lock('log')
    t.true((await rejection(stage.disk.lock('log'))) instanceof FileInUseError)
    await second.release()
    t.true((await rejection(stage.disk.lock('../log'))) instanceof InvalidOptionError)
  },

  'invalid names, offsets and options are rejected: INVALID_OPTION, UNKNOWN_OPTION': async (t, { disk }) => {
    const file = await disk.open('a'.repeat(128))
    await file.append(bytesOf(3, 0))
    const calls = [
      ...['', '.', '..', '.a', 'a/b', 'a\\b', 'ä', 'a b', 'a'.repeat(129)].map((name) => disk.open(name)),
      disk.rename('a', '../b'),
      disk.rename('/a', 'b'),
      disk.remove('..'),
      ...[-1, 0.5, Number.NaN, Number.POSITIVE_INFINITY].flatMap((wrong) => [
        file.read(wrong, 1),
        file.read(0, wrong),
        file.truncate(wrong),
      ]),
      file.truncate(4),
    ]
    for (const call of calls) t.true((await rejection(call)) instanceof InvalidOptionError)
    t.true((await rejection(disk.open('b', { creat: true } as object))) instanceof UnknownOptionError)
    t.deepEqual(await file.read(0, 9), bytesOf(3, 0))
  },

  'a call succeeds after one that has failed': async (t, { disk }) => {
    const file = await disk.open('log')
    const wrong = rejection(file.truncate(1))
    const right = file.append(bytesOf(3, 0))
    await right
    t.true((await wrong) instanceof InvalidOptionError)
    t.deepEqual(await file.read(0, 9), bytesOf(3, 0))
  },

  'synced files and names keep their contents over a restart': async (t, stage) => {
    const file = await stage.disk.open('log')
    await file.append(bytesOf(9_000, 0))
    await file.sync()
    await stage.disk.sync()
    await file.truncate(5_000)
    await file.append(bytesOf(3, 5_000))
    await file.sync()

    const disk = await stage.restart()
    t.deepEqual(await disk.list(), ['log'])
    t.deepEqual(await content(disk, 'log'), bytesOf(5_003, 0))
  },

  'a file is replaced in one step: a restart finds the old one or the new one': async (t, stage) => {
    await write(stage.disk, 'state', bytesOf(5_000, 0))
    await stage.disk.sync()
    await write(stage.disk, 'state.next', bytesOf(6_000, 9))
    await stage.disk.rename('state.next', 'state')

    const disk = await stage.restart()
    const found = await content(disk, 'state')
    t.deepEqual(found, found.byteLength === 5_000 ? bytesOf(5_000, 0) : bytesOf(6_000, 9))
    await write(disk, 'state.next', bytesOf(7, 1))
    await disk.rename('state.next', 'state')
    await disk.sync()
    t.deepEqual(await content(await stage.restart(), 'state'), bytesOf(7, 1))
  },

  'synced data survives any number of restarts': async (t, stage) => {
    const random = new SeededRandom(1)
    let { disk } = stage
    let durable = new Uint8Array(0)
    await disk.open('log')
    await disk.sync()
    disk = await stage.restart()
    for (let round = 0; round < 8; round++) {
      const file = await disk.open('log')
      t.true(file.sizeBytes >= durable.byteLength)
      t.deepEqual(await file.read(0, durable.byteLength), durable, `round ${round}`)
      // Like a log, which removes everything after the last complete record.
      await file.truncate(durable.byteLength)
      await file.append(bytesOf(random.below(6_000), round))
      await file.sync()
      durable = Uint8Array.from(await file.read(0, file.sizeBytes))
      await file.append(bytesOf(random.below(20_000), round))
      disk = await stage.restart()
    }
  },
}

/** The disk of one test. It closes the files that the test leaves open, because Node warns about those. */
class DiskStage {
  readonly #world: DiskWorld
  #files: DiskFile[] = []
  disk: Disk

  constructor(world: DiskWorld) {
    this.#world = world
    this.disk = this.#watched(world.disk)
  }

  async restart(): Promise<Disk> {
    await this.closeFiles()
    this.disk = this.#watched(await this.#world.restart())
    return this.disk
  }

  async closeFiles(): Promise<void> {
    for (const file of this.#files.splice(0)) await file.close()
  }

  #watched(disk: Disk): Disk {
    return {
      open: async (name, options) => {
        const file = await disk.open(name, options)
        this.#files.push(file)
        return file
      },
      list: () => disk.list(),
      rename: (from, to) => disk.rename(from, to),
      remove: (name) => disk.remove(name),
      sync: () => disk.sync(),
      ...(disk.lock === undefined ? {} : { lock: (name, handOver) => disk.lock!(name, handOver) }),
    }
  }
}

async function write(disk: Disk, name: string, bytes: Uint8Array): Promise<void> {
  const file = await disk.open(name)
  await file.append(bytes)
  await file.sync()
  await file.close()
}

async function content(disk: Disk, name: string): Promise<Uint8Array> {
  const file: DiskFile = await disk.open(name)
  const bytes = await file.read(0, file.sizeBytes)
  await file.close()
  return bytes
}

/** Resolves with the error of `call`. */
function rejection(call: Promise<unknown>): Promise<unknown> {
  return call.then(
    () => null,
    (error: unknown) => error,
  )
}

/** Makes bytes that are never 0, so that a hole shows. The sequence continues from one `start` to a later one. */
function bytesOf(length: number, start: number): Uint8Array {
  return Uint8Array.from({ length }, (_, i) => 1 + ((start + i) % 251))
}
