// [slow] [own thread] It replaces functions of `fs.promises`.
import { execFileSync } from 'node:child_process'
import fs, { closeSync, mkdtempSync, openSync, readdirSync, readFileSync, rmSync, writeSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { isDeepStrictEqual } from 'node:util'
import { type Random, SeededRandom } from '@troupe/core'
import { slowTest, times } from '@troupe/test-tools/slow-suite'
import test from 'ava'
import { CorruptFileError } from '../corrupt-file.ts'
import { FileRows } from './file-rows.ts'
import { LmdbFolder, loadEngine } from './lmdb-folder.ts'
import { MemoryBudget } from './memory-budget.ts'
import { PAGE_BYTES } from './pages/page.ts'
import type { Change, RowFile } from './row-file.ts'

const root = mkdtempSync(join(tmpdir(), 'troupe-lmdb-'))
test.after.always(() => rmSync(root, { recursive: true, force: true }))

const NOTE = new Uint8Array([1])

/** A file, and a map with what it must contain. */
class Subject {
  readonly path = mkdtempSync(join(root, 'node-'))
  readonly model = new Map<string, Uint8Array>()
  file!: RowFile

  /** Long keys give a few hundred rows three levels. Some values have pages of their own. */
  static async filled(random: Random, engine = loadEngine): Promise<Subject> {
    const subject = new Subject()
    subject.file = await new LmdbFolder(subject.path, engine).create('k/a')
    for (const count of [200, 60]) await subject.change(random, count)
    return subject
  }

  async change(random: Random, count: number, deletedShare = 0.2): Promise<void> {
    const changes = new Map<string, Uint8Array | null>()
    for (let i = 0; i < count; i++) {
      const value = new Uint8Array(random.below(20) === 0 ? 9_000 : random.below(200)).fill(random.below(256))
      changes.set(keyOf(random.below(KEYS)), random.below(100) < 100 * deletedShare ? null : value)
    }
    await this.file.write(sorted(changes) as Change[], false)
    for (const [key, value] of changes) value === null ? this.model.delete(key) : this.model.set(key, value)
  }

  /** As after a restart, when nothing of the file is in memory. @returns false if the file was not accepted */
  async reopen(between: () => void = () => {}): Promise<boolean> {
    await this.file.seal(NOTE)
    await this.file.close(false)
    const time = `${this.path}.time`
    execFileSync('touch', ['-r', this.file.name, time])
    between()
    execFileSync('touch', ['-r', time, this.file.name])
    const found = await new LmdbFolder(this.path).reopen('k/a', () => true)
    if (found === null || 'doubt' in found) return false
    this.file = found
    return true
  }

  overwrite(at: number, bytes: Uint8Array): void {
    const descriptor = openSync(this.file.name, 'r+')
    writeSync(descriptor, bytes, 0, bytes.length, at)
    closeSync(descriptor)
  }

  /** Most flips hit the head of a page, the pointers after it, or the head of its last node, which LMDB follows blindly. */
  flip(random: Random, pages?: readonly number[]): void {
    const bytes = readFileSync(this.file.name)
    const page = PAGE_BYTES * (pages?.[random.below(pages.length)] ?? random.below(bytes.length / PAGE_BYTES))
    const node = 24 + bytes.readUInt16LE(page + 24 + 2 * random.below(3))
    const offsets = [
      random.below(40),
      random.below(170),
      (node + random.below(16)) % PAGE_BYTES,
      random.below(PAGE_BYTES),
    ]
    const at = page + offsets[random.below(offsets.length)]!
    this.overwrite(at, Uint8Array.of(bytes[at]! ^ (1 << random.below(8))))
  }

  /** @returns a description of each read that has neither the right answer nor found the file corrupt */
  wrongReads(): string[] {
    const all = sorted(this.model)
    const reads = Array.from(
      { length: KEYS },
      (_, i): Read => [`get ${i}`, () => this.file.get(keyOf(i)), this.model.get(keyOf(i))],
    )
    reads.push(['entries', () => [...this.file.entries('')], all])
    reads.push(['reversed', () => [...this.file.reversed('z')], all.toReversed()])
    reads.push(['verify', () => this.file.verify('', Infinity), null])
    reads.push(['keyAfter', () => this.file.keyAfter('', 70), all[70]?.[0]])
    return reads.filter(([, read, expected]) => !this.#isRight(read, expected)).map(([what]) => what)
  }

  isFoundCorrupt = false

  #isRight(read: () => unknown, expected: unknown): boolean {
    try {
      return isDeepStrictEqual(read(), expected)
    } catch (error) {
      return this.expectCorrupt(error)
    }
  }

  expectCorrupt(error: unknown): true {
    if (!(error instanceof CorruptFileError)) throw error
    this.isFoundCorrupt = true
    return true
  }
}

type Read = [what: string, read: () => unknown, expected: unknown]

const KEYS = 300
const keyOf = (i: number): string => `r${String(i).padStart(3, '0')}`.padEnd(900, '.')

function sorted<V>(map: ReadonlyMap<string, V>): [string, V][] {
  return [...map].sort(([a], [b]) => (a < b ? -1 : 1))
}

test('the installed lmdb is at least 3.5.9, and writes the page layout that reads depend on', async (t) => {
  const { version } = JSON.parse(
    readFileSync(new URL('../../../node_modules/lmdb/package.json', import.meta.url), 'utf8'),
  )
  t.regex(version, /^3\.5\.(9|\d\d+)$/, `check pages/page.ts against mdb.c of lmdb ${version}`)
  const random = new SeededRandom(1)
  const subject = await Subject.filled(random)
  for (const deletedShare of [0.2, 1, 1, 1, 0, 0.5]) {
    const view = subject.file.view()
    const before = sorted(subject.model)
    for (let i = 0; i < 3; i++) await subject.change(random, 150, deletedShare)
    t.true(isDeepStrictEqual([...view.entries('')], before))
    view.release()
    t.deepEqual(subject.wrongReads(), [])
  }
  t.true(await subject.reopen())
  t.deepEqual(subject.wrongReads(), [])
  t.false(subject.isFoundCorrupt)
  await subject.file.close(true)
})

slowTest(
  'a flipped bit in any page changes no read and crashes no write, in an open file and in a closed one',
  async (t) => {
    let found = 0
    const rounds = times(20, 60)
    for (let seed = 0; seed < rounds; seed++) {
      const random = new SeededRandom(seed)
      const subject = await Subject.filled(random)
      if (seed % 2 === 0) subject.flip(random)
      else if (!(await subject.reopen(() => subject.flip(random)))) continue
      if (seed % 4 < 2) t.deepEqual(subject.wrongReads(), [], `seed ${seed}`)
      const isWritten = await subject.change(random, 300).then(
        () => true,
        (error) => !subject.expectCorrupt(error),
      )
      if (isWritten) t.deepEqual(subject.wrongReads(), [], `seed ${seed}`)
      found += Number(subject.isFoundCorrupt)
      await subject.file.close(true)
    }
    t.true(found > rounds / 5, `${found} flips were found`)
  },
)

slowTest('a page, or half of one, whose last write was lost gives no old row', async (t) => {
  for (let seed = 0; seed < times(6, 20); seed++) {
    const random = new SeededRandom(seed)
    const subject = await Subject.filled(random)
    for (let i = 0; i < 3; i++) await subject.change(random, 300)
    const old = readFileSync(subject.file.name)
    await subject.change(random, 600, 0)
    const now = readFileSync(subject.file.name)
    const length = seed % 2 === 0 ? PAGE_BYTES : PAGE_BYTES / 2
    const starts = Array.from({ length: old.length / length }, (_, i) => i * length).filter(
      (at) => at >= 2 * PAGE_BYTES && !old.subarray(at, at + length).equals(now.subarray(at, at + length)),
    )
    const lose = (): void => {
      for (const at of starts) if (random.below(8) === 0) subject.overwrite(at, old.subarray(at, at + length))
    }
    t.true(await subject.reopen(lose))

    t.deepEqual(subject.wrongReads(), [], `seed ${seed}`)
    t.true(subject.isFoundCorrupt)
    await subject.file.close(true)
  }
})

slowTest('a bit that flips between a commit and the reading of its pages gets no valid checksum', async (t) => {
  const lmdb = await loadEngine()
  for (let seed = 0; seed < times(20, 60); seed++) {
    const random = new SeededRandom(seed)
    let afterCommit = (): void => {}
    const open = (options) => {
      const database = lmdb.open(options)
      const { transactionSync } = database
      return Object.assign(database, {
        transactionSync: (work) => {
          transactionSync.call(database, work)
          afterCommit()
        },
      })
    }
    const subject = await Subject.filled(random, async () => ({ ...lmdb, open }))
    const old = readFileSync(subject.file.name)
    afterCommit = () => {
      afterCommit = () => {}
      const now = readFileSync(subject.file.name)
      const pageOf = (bytes: Buffer, i: number) => bytes.subarray(i * PAGE_BYTES, (i + 1) * PAGE_BYTES)
      const written = [...Array(now.length / PAGE_BYTES).keys()].filter((i) => !pageOf(now, i).equals(pageOf(old, i)))
      subject.flip(random, written)
    }

    const isWritten = await subject.change(random, 6).then(
      () => true,
      (error) => !subject.expectCorrupt(error),
    )

    t.deepEqual(isWritten ? subject.wrongReads() : [], [], `seed ${seed}`)
    await subject.file.close(true)
  }
})

test.serial(
  'a folder that cannot be listed because of EMFILE keeps its row files, and the error names that cause',
  async (t) => {
    const subject = await Subject.filled(new SeededRandom(1))
    await subject.file.seal(NOTE)
    await subject.file.close(false)
    const { readdir } = fs.promises
    fs.promises.readdir = (path, ...rest) =>
      path === subject.path
        ? Promise.reject(Object.assign(new Error('EMFILE: scandir'), { code: 'EMFILE' }))
        : readdir(path, ...rest)
    const reopened = new LmdbFolder(subject.path)
      .reopen('k/a', () => true)
      .finally(() => (fs.promises.readdir = readdir))

    await t.throwsAsync(reopened, { code: 'DISK_FAILED', message: /EMFILE/ })

    const found = await new LmdbFolder(subject.path).reopen('k/a', () => true)
    t.is([...found.entries('')].length, subject.model.size)
    await found.close(true)
  },
)

for (const code of ['EMFILE', 'ENFILE', 'ENOMEM', 'EACCES'])
  test.serial(
    `a row file that cannot be opened because of ${code} is kept, and the error names that cause`,
    async (t) => {
      const subject = await Subject.filled(new SeededRandom(1))
      await subject.file.seal(NOTE)
      await subject.file.close(false)
      const names = readdirSync(subject.path)
      const { readFile } = fs.promises
      fs.promises.readFile = (path, ...rest) =>
        String(path).startsWith(subject.path)
          ? Promise.reject(Object.assign(new Error(`${code}: open`), { code }))
          : readFile(path, ...rest)
      const reopened = new LmdbFolder(subject.path)
        .reopen('k/a', () => true)
        .finally(() => (fs.promises.readFile = readFile))

      const { message } = await t.throwsAsync(reopened, { code: 'DISK_FAILED', message: new RegExp(code) })

      t.notRegex(message, /corrupt/)
      t.deepEqual(readdirSync(subject.path), names)
      const found = await new LmdbFolder(subject.path).reopen('k/a', () => true)
      t.is([...found.entries('')].length, subject.model.size)
      await found.close(true)
    },
  )

test.serial("a row file is synced by its descriptor under Yarn's Plug'n'Play", async (t) => {
  const path = mkdtempSync(join(root, 'node-'))
  const log = { info: () => {}, warn: () => {} }
  const tables = new FileRows({ folder: new LmdbFolder(path), budget: new MemoryBudget(2 ** 30), log }).tables('k/a')
  const failures: Error[] = []
  tables.onFailure = (error) => failures.push(error)
  const { fsync } = fs
  process.versions.pnp = '3'
  t.teardown(() => {
    delete process.versions.pnp
    fs.fsync = fsync
  })
  t.true(await tables.checkpoint(NOTE, false))
  tables.rows.set('a', { value: NOTE, revision: 1 })
  // The seal is empty when it is synced.
  fs.fsync = (fd, done) => done(fs.fstatSync(fd).size === 0 ? null : new Error('EIO: i/o error, fsync'))

  t.false(await tables.checkpoint(NOTE, false))

  t.regex(failures.join(), /EIO/)
  await tables.close(false)
})

test.serial('a row file whose sync has failed is discarded, although the next sync would succeed', async (t) => {
  const path = mkdtempSync(join(root, 'node-'))
  const log = { info: () => {}, warn: () => {} }
  const tables = new FileRows({ folder: new LmdbFolder(path), budget: new MemoryBudget(2 ** 30), log }).tables('k/a')
  const failures: Error[] = []
  tables.onFailure = (error) => failures.push(error)
  t.true(await tables.checkpoint(NOTE, false))
  tables.rows.set('a', { value: NOTE, revision: 1 })
  const { open } = fs.promises
  fs.promises.open = async (name, flags) => {
    const file = await open(name, flags)
    if (String(name).endsWith('.mdb')) file.sync = () => Promise.reject(new Error('EIO: i/o error, fsync'))
    return file
  }

  t.false(await tables.checkpoint(NOTE, false).finally(() => (fs.promises.open = open)))

  t.regex(failures.join(), /a sync has failed: EIO.* rebuilt/)
  t.false(await tables.checkpoint(NOTE, false))
  await tables.close(false)
  t.deepEqual(readdirSync(path), [])
})
