import { execFileSync } from 'node:child_process'
import { mkdtempSync, readdirSync, readFileSync, rmSync, statSync, truncateSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { checksum, DataCodec } from '@troupe/core/internal/network'
import { anyCharacter } from '@troupe/test-tools/any-character'
import { slowTest, times } from '@troupe/test-tools/slow-suite'
import test from 'ava'
import * as fc from 'fast-check'
import { RowsMachine } from '../machine/machine.ts'
import type { Changes, Found, StoredRow } from '../operations.ts'
import { byRange } from '../partition.ts'
import { FileRows } from './file-rows.ts'
import { LmdbFolder, loadEngine } from './lmdb-folder.ts'
import { MemoryBudget } from './memory-budget.ts'

const root = mkdtempSync(join(tmpdir(), 'troupe-files-'))
test.after.always(() => rmSync(root, { recursive: true, force: true }))

const MARK = new Uint8Array([7])
const MIB = 1024 * 1024

/** The rows of one node, as a new process sees them. */
function node(path = mkdtempSync(join(root, 'node-')), budgetBytes = 1024 * MIB, engine = loadEngine) {
  const lines: string[] = []
  const log = { info: (line: string) => void lines.push(line), warn: (line: string) => void lines.push(line) }
  const rows = new FileRows({ folder: new LmdbFolder(path, engine), budget: new MemoryBudget(budgetBytes), log })
  const machine = () => new RowsMachine(byRange(), [{ from: '', to: null }], undefined, rows.tables('k/a'))
  const file = () => join(path, readdirSync(path).find((name) => name.endsWith('.mdb'))!)
  return { path, lines, rows, machine, file }
}

function write(machine: RowsMachine, from: number, to: number, value: Uint8Array | null) {
  const batches = Array.from({ length: to - from }, (_, i) => [{ key: `key-${from + i}`, value }])
  machine.apply({ kind: 'write', nowMs: 0, batches })
}

const VALUE = new Uint8Array(200).fill(42)

/** A stopped node with a sealed file. */
async function stopped(count = 500) {
  const first = node()
  const machine = first.machine()
  write(machine, 0, count, VALUE)
  await machine.files!.checkpoint(MARK, false)
  const state = [...machine.rows()]
  await machine.files!.close(false)
  return { ...first, state }
}

const key = fc.oneof(
  fc.constantFrom('', 'a', 'a\0', 'b', '\ud83d', '\ue000', '\uffff', '😀', '\uffff'.repeat(1_300)),
  fc.nat(60).map((i) => `job-${String(i).padStart(2, '0')}`),
  fc.string({ unit: anyCharacter, maxLength: 2 }),
)
const bound = fc.oneof(key, fc.constantFrom('\uffff'.repeat(2_000), 'a'.repeat(5_000)))
const row = fc.record(
  { value: fc.uint8Array({ maxLength: 9 }), revision: fc.maxSafeNat(), expiresAtMs: fc.maxSafeNat() },
  { requiredKeys: ['value', 'revision'], noNullPrototype: true },
)
const step = fc.oneof(
  { weight: 4, arbitrary: fc.record({ set: fc.array(key, { maxLength: 40, size: 'max' }), row }) },
  { weight: 3, arbitrary: fc.record({ deleteFirst: fc.nat(25) }) },
  { weight: 2, arbitrary: fc.record({ delete: key }) },
  { weight: 6, arbitrary: fc.constantFrom('begin a flush', 'await the flushes', 'freeze') },
)

slowTest('a table in a file has the entries of a map, before, during and after its flushes', async (t) => {
  const store = node().rows
  const property = fc.property(fc.array(fc.tuple(step, bound), { maxLength: 25, size: 'max' }), async (steps) => {
    const tables = store.tables('k/a')
    const { rows } = tables
    const model = new Map<string, StoredRow>()
    const sorted = () => [...model].sort(([a], [b]) => (a < b ? -1 : 1))
    const remove = (key: string) => {
      for (const map of [rows, model]) map.delete(key)
    }
    const flushes: Promise<boolean>[] = []
    const views: [Iterable<unknown>, unknown][] = []
    for (const [step, at] of steps) {
      if (step === 'begin a flush') flushes.push(tables.checkpoint(MARK, true))
      else if (step === 'await the flushes') t.false((await Promise.all(flushes)).includes(false))
      else if (step === 'freeze') views.push([rows.frozen(model.size), sorted()])
      else if ('delete' in step) remove(step.delete)
      else if ('deleteFirst' in step) for (const [key] of sorted().slice(0, step.deleteFirst)) remove(key)
      else for (const key of step.set) for (const map of [rows, model]) map.set(key, step.row)
      await new Promise(setImmediate)
      t.deepEqual([...rows.entries('')], sorted())
      t.deepEqual(rows.get(at), model.get(at))
      t.deepEqual(
        [...rows.entries(at)],
        sorted().filter(([key]) => key >= at),
      )
      t.deepEqual(
        [...rows.reversed(at)],
        sorted()
          .reverse()
          .filter(([key]) => key < at),
      )
    }
    t.deepEqual([...rows.reversed(null)], sorted().reverse())
    for (const [view, expected] of views) t.deepEqual([...view], expected)
    await tables.close(true)
  })
  await fc.assert(property, { numRuns: times(15, 300) })
})

slowTest('a sealed file is reopened with the rows, the revision and the history of its checkpoint', async (t) => {
  const { path, state } = await stopped()
  for (const _ of [1, 2]) {
    const machine = node(path).machine()
    t.true(await machine.files!.reopen((mark) => mark[0] === MARK[0]))
    t.deepEqual([...machine.rows()], state)
    const page = machine.query({ kind: 'changes', after: 497, start: '', end: null, limit: 10 }) as Changes
    t.like(page, { changes: [{ key: 'key-497' }, { key: 'key-498' }, { key: 'key-499' }], next: 500 })
    await machine.files!.close(false)
  }
})

/** Changes a file, and keeps its time, as a failing disk does. */
function silently(file: string, change: () => void) {
  writeFileSync(`${file}.time`, '')
  execFileSync('touch', ['-r', file, `${file}.time`])
  change()
  execFileSync('touch', ['-r', `${file}.time`, file])
  rmSync(`${file}.time`)
}

const DOUBTS: Record<string, [harm: (file: string) => unknown, reason: RegExp]> = {
  'is cut': [(file) => silently(file, () => truncateSync(file, 20_000)), /was changed/],
  'is overwritten': [(file) => writeFileSync(file, Buffer.alloc(statSync(file).size, 0xab)), /was changed/],
  'is missing': [(file) => rmSync(file), /was changed/],
  'has no seal': [(file) => truncateSync(`${file}-seal`), /was being written/],
  'has a torn seal': [(file) => truncateSync(`${file}-seal`, 40), /seal of its file is corrupt/],
  'is from another node': [
    async (file) => {
      const other = readFileSync((await stopped(501)).file())
      silently(file, () => writeFileSync(file, other))
    },
    /does not belong to its seal/,
  ],
}

for (const [what, [harm, reason]] of Object.entries(DOUBTS))
  slowTest(`a row file that ${what} is not used, and is gone after the rebuild`, async (t) => {
    const { path, file } = await stopped()
    await harm(file())
    const next = node(path)
    const machine = next.machine()
    t.false(await machine.files!.reopen(() => true))
    t.is(machine.size.rows, 0)
    t.regex(next.lines[0]!, reason)
    machine.files!.attach({ logBytes: 0 })
    while (readdirSync(path).length > 0) await new Promise(setImmediate)
  })

slowTest('a row file of 0.1.0 is kept until its replica has loaded the snapshot', async (t) => {
  const { path, file } = await stopped()
  const codec = new DataCodec()
  const { checksums, freeSum, ...old } = codec.decode(readFileSync(`${file()}-seal`).subarray(6))
  const seal = Buffer.concat([Buffer.alloc(6), codec.encode(old)])
  seal.writeUint32BE(checksum(seal))
  writeFileSync(`${file()}-seal`, seal)
  const names = readdirSync(path)
  const { machine } = node(path)

  t.false(await machine().files!.reopen(() => true))
  t.deepEqual(readdirSync(path), names)

  // A snapshot is loaded into a new machine.
  machine().files!.attach({ logBytes: 0 })
  while (readdirSync(path).length > 0) await new Promise(setImmediate)
})

slowTest(
  'a row file is not used if a crash has interrupted a checkpoint, but a corrupt lock is harmless',
  async (t) => {
    const { path, file } = await stopped()
    writeFileSync(`${file()}-lock`, Buffer.alloc(100, 0xff))
    const machine = node(path).machine()
    t.true(await machine.files!.reopen(() => true))
    write(machine, 0, 3_000, VALUE)
    const { mtimeMs } = statSync(file())
    const written = machine.files!.checkpoint(MARK, false)
    while (statSync(file()).mtimeMs === mtimeMs) await new Promise(setImmediate)
    t.is(statSync(`${file()}-seal`).size, 0)
    t.true(await written)
    await machine.files!.close(false)
  },
)

slowTest('a row that has changed on the disk is never returned, and its file is discarded', async (t) => {
  const { path, file } = await stopped()
  const bytes = readFileSync(file())
  for (let at = bytes.indexOf(VALUE); at !== -1; at = bytes.indexOf(VALUE, at + 200)) bytes[at + 100] = 43
  silently(file(), () => writeFileSync(file(), bytes))
  const machine = node(path).machine()
  t.true(await machine.files!.reopen(() => true))
  const failures: Error[] = []
  machine.onFailure((error) => failures.push(error))

  t.throws(() => machine.query({ kind: 'get', keys: ['key-7'] }), { code: 'DISK_FAILED', message: /corrupt/ })

  t.is(failures.length, 1)
  await machine.files!.close(false)
  t.deepEqual(readdirSync(path), [])
})

slowTest('deleted rows give their space back, and an open view neither changes nor inflates the file', async (t) => {
  const { path, machine: make } = node()
  const machine = make()
  machine.history.omitRows()
  const size = () =>
    readdirSync(path).reduce((sum, name) => sum + (statSync(join(path, name), { throwIfNoEntry: false })?.size ?? 0), 0)
  const large = (fill: number) => new Uint8Array(30_000).fill(fill)
  write(machine, 0, 100, large(0))
  await machine.files!.checkpoint(MARK, false)
  const first = size()
  const view = machine.files!.rows.frozen()
  for (let round = 1; round <= 15; round++) {
    write(machine, 0, 100, large(round))
    await machine.files!.checkpoint(MARK, false)
  }
  t.true(size() < 8 * first, `${first} bytes became ${size()}`)
  t.is([...view].filter(([, { value }]) => value[0] === 0).length, 100)

  write(machine, 1, 100, null)
  await machine.files!.checkpoint(MARK, true)
  while (readdirSync(path).length > 3) await new Promise(setImmediate)
  t.true(size() < first / 10, `${size()} bytes are left`)
  t.is((machine.query({ kind: 'get', keys: ['key-0'] }) as Extract<Found, { rows: unknown }>).rows[0]?.value[0], 15)
  await machine.files!.close(true)
})

slowTest('the view of a discarded file does not delete the next file of that name', async (t) => {
  const { machine: make } = node()
  const [first, second] = [make(), make()]
  write(first, 0, 10, VALUE)
  await first.files!.checkpoint(MARK, false)
  const view = first.files!.rows.frozen()
  await first.files!.close(true)
  await second.files!.reopen(() => true)
  write(second, 0, 20, VALUE)
  await second.files!.checkpoint(MARK, false)

  t.is([...view].length, 10)
  for (const _ of [1, 2]) t.true(await second.files!.checkpoint(MARK, false))
  t.is([...second.entries()].length, 20)
  await second.files!.close(true)
})

slowTest('a row file that is deleted under a running node is written again with all its rows', async (t) => {
  const { machine: make, file } = node()
  const machine = make()
  write(machine, 0, 10, VALUE)
  await machine.files!.checkpoint(MARK, false)
  write(machine, 10, 20, VALUE)
  rmSync(file())

  t.is([...machine.entries()].length, 20)
  t.true(await machine.files!.checkpoint(MARK, false))
  t.deepEqual([[...machine.entries()].length, machine.files!.displaced], [20, null])
})

for (const [fate, change] of Object.entries({
  'overwritten with an older copy': (file: string, old: Buffer) =>
    writeFileSync(file, Buffer.concat([old], statSync(file).size)),
  cut: (file: string) => truncateSync(file, 0),
}))
  slowTest(`a row file that is ${fate} under a running node gives no row`, async (t) => {
    const { machine: make, file } = node()
    const machine = make()
    write(machine, 0, 100, VALUE)
    await machine.files!.checkpoint(MARK, false)
    const old = readFileSync(file())
    write(machine, 0, 100, new Uint8Array(200))
    await machine.files!.checkpoint(MARK, false)
    change(file(), old)

    t.throws(() => [...machine.entries()], { code: 'DISK_FAILED' })
  })

test('a replica that is slow to free its memory does not keep the others from it', async (t) => {
  const budget = new MemoryBudget(100)
  const quick = { release: async () => budget.charge(quick, 0) }
  budget.charge({ release: () => new Promise(() => {}) }, 60)
  budget.charge(quick, 55)
  t.not(budget.room(), null)
  await budget.room()
  t.is(budget.room(), null)
})

slowTest('rows beyond the budget move to the file, and writers wait until they have', async (t) => {
  const { machine: make, file } = node(undefined, 200_000)
  const machine = make()
  write(machine, 0, 10, VALUE)
  t.is(machine.files!.room(), null)
  write(machine, 10, 1_000, VALUE)
  const room = machine.files!.room()
  t.not(room, null)
  await room
  t.is(machine.files!.rows.bytes + machine.history.memoryBytes, 0)
  t.true(statSync(file()).size > 200_000)
  t.is([...machine.entries()].length, 1_000)
  await machine.files!.close(true)
})

test('without the engine the rows stay in memory, where the guard counts them, and no writer waits for ever', async (t) => {
  const folder = new LmdbFolder(join(root, 'unused'), async () => new Error('no such package'))
  const rows = new FileRows({ folder, budget: new MemoryBudget(10_000), log: { info: () => {}, warn: () => {} } })
  const machine = new RowsMachine(byRange(), [{ from: '', to: null }], undefined, rows.tables('k/a'))
  write(machine, 0, 100, VALUE)
  await machine.files!.room()
  t.true(machine.files!.stuckBytes > 100 * VALUE.length)
  t.is([...machine.entries()].length, 100)
})

test('LMDB is open only during a write, and first frees the list of free pages that lmdb-js would leak', async (t) => {
  const lmdb = await loadEngine()
  const counts = { opens: 0, closes: 0, leakedLists: 0 }
  const open = (options) => {
    const database = lmdb.open(options)
    const { close, transactionSync } = database
    let hasList = false
    counts.opens++
    return Object.assign(database, {
      transactionSync: (work) => {
        hasList = transactionSync.call(database, work) !== lmdb.ABORT
      },
      close: () => {
        counts.closes++
        if (hasList) counts.leakedLists++
        return close.call(database)
      },
    })
  }
  const file = await new LmdbFolder(mkdtempSync(join(root, 'node-')), async () => ({ ...lmdb, open })).create('k/a')

  for (let i = 0; i < 10; i++) {
    await file.write([['row', VALUE]], false)
    t.is([...file.entries('r')].length, 1)
  }

  t.deepEqual(counts, { opens: 10, closes: 10, leakedLists: 0 })
  await file.close(false)
})

for (const [code, isKept] of [
  [28, true], // ENOSPC
  [-30_781, false], // MDB_BAD_VALSIZE
] as const)
  test(`a row file is ${isKept ? 'kept' : 'discarded'} after a write has failed with the code ${code}`, async (t) => {
    const lmdb = await loadEngine()
    const putSync = () => {
      throw Object.assign(new Error('the write has failed'), { code })
    }
    const engine = { ...lmdb, open: (options) => Object.assign(lmdb.open(options), { putSync }) }
    const machine = node((await stopped()).path, undefined, async () => engine).machine()
    t.true(await machine.files!.reopen(() => true))
    write(machine, 0, 10, VALUE)

    t.false(await machine.files!.checkpoint(MARK, false))

    const read = () => machine.query({ kind: 'get', keys: ['key-77'] })
    if (isKept) t.notThrows(read)
    else t.throws(read, { code: 'DISK_FAILED', message: /the write has failed.*rebuilt from the snapshot/ })
    await machine.files!.close(false)
  })
