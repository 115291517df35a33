import { isDeepStrictEqual } from 'node:util'
import {
  actor,
  createSystem,
  type Disk,
  DiskFailedError,
  DiskFullError,
  hash32,
  InvalidOptionError,
  oneForOne,
  SeededRandom,
  UnknownOptionError,
} from '@troupe/core'
import { consumer, type DeliveryLog, DeliveryLogDamagedError, diskDeliveryLog, producer } from '@troupe/core/cluster'
import { diskContract, type ManualRuntime, manualRuntime } from '@troupe/core/testing'
import { anyText } from '@troupe/test-tools/any-character'
import { anyValue } from '@troupe/test-tools/any-value'
import { slowTest, times } from '@troupe/test-tools/slow-suite'
import test from 'ava'
import * as fc from 'fast-check'
import { within } from '../../within.ts'
import { DiskAtlas } from './disk-atlas.ts'
import type { DiskEvent } from './disk-event.ts'
import type { DiskModel } from './disk-model.ts'
import { SimulatedDisk } from './simulated-disk.ts'
import { PAGE_BYTES, SECTOR_BYTES, StoredFile } from './stored-file.ts'

diskContract(test, 'simulated', () => {
  const runtime = manualRuntime()
  const disk = new SimulatedDisk({ random: runtime.random })
  const restart = (): Disk => {
    disk.crash()
    return disk.mount(runtime.scheduler)
  }
  return { disk: disk.mount(runtime.scheduler), restart, run: (work) => within(runtime, work(), 60_000) }
})

const ALWAYS = 1_000_000
const DROP_ALL = { kept: 0, dropped: 1, torn: 0 }

// Durability

test('a crash loses data after a lying sync, unless an honest one follows', async (t) => {
  const { disk, write, content, restart } = stage({ lyingSyncPerMillion: ALWAYS, crash: DROP_ALL })
  await write('lost', 5_000)
  await write('saved', 5_000)
  disk.setModel({ lyingSyncPerMillion: 0 })
  await write('saved', 10)
  t.is((await content('lost')).byteLength, 5_000)

  restart()
  t.true((await content('lost')).every((byte) => byte === 0))
  t.is((await content('saved')).byteLength, 5_010)
})

test('a crash may undo renames after a lying sync of names, unless an honest one follows', async (t) => {
  let lost = 0
  for (let seed = 1; seed <= 10; seed++) {
    const { disk, run, mounted, restart } = stage({ lyingNameSyncPerMillion: ALWAYS }, seed)
    await run((await run(mounted().open('a'))).close())
    await run(mounted().sync())
    if (seed % 2 === 0) {
      disk.setModel({ lyingNameSyncPerMillion: 0 })
      await run(mounted().sync())
    }

    restart()
    const left = await run(mounted().list())
    if (seed % 2 === 0) t.deepEqual(left, ['a'])
    else lost += 1 - left.length
  }
  t.true(lost > 0 && lost < 5, `${lost}`)
})

test('with an atlas syncs of names lie on a minority of disks only', async (t) => {
  const lying = { lyingNameSyncPerMillion: ALWAYS }
  const stages = (atlas: DiskAtlas): ReturnType<typeof stage>[] =>
    ['a', 'b', 'c'].map((node, i) => stage(lying, 5 + i, { atlas, node }))
  const damaged = async (atlas: DiskAtlas, on: readonly ReturnType<typeof stage>[]): Promise<string> => {
    for (const { run, mounted } of on) {
      await run(mounted().open('log'))
      await run(mounted().sync())
    }
    return atlas.damagedOn('log', -1).join()
  }
  for (const unit of ['node', 'file'] as const) {
    const atlas = new DiskAtlas({ nodes: ['a', 'b', 'c'], unit })
    const on = stages(atlas)
    t.is(await damaged(atlas, on), 'a')
    on[0]!.disk.setModel({ lyingNameSyncPerMillion: 0 })
    await on[0]!.run(on[0]!.mounted().sync())
    t.is(atlas.damagedOn('log', -1).join(), '')
  }
  const byPage = new DiskAtlas({ nodes: ['a', 'b', 'c'], unit: 'page' })
  t.is(await damaged(byPage, stages(byPage)), '')
})

test('after a failed sync a file can be read but not written, and its unsynced data is lost', async (t) => {
  const { disk, run, mounted, restart, content } = stage({ failedSyncPerMillion: ALWAYS, crash: DROP_ALL })
  const file = await run(mounted().open('log'))
  await run(file.append(new Uint8Array(PAGE_BYTES)))
  await t.throwsAsync(run(file.sync()), { instanceOf: DiskFailedError, message: /sync "log"/ })
  disk.setModel({ failedSyncPerMillion: 0 })

  for (const call of [file.append(new Uint8Array(1)), file.truncate(0), file.sync()])
    await t.throwsAsync(run(call), { instanceOf: DiskFailedError, message: /earlier sync/ })
  t.is((await run(file.read(0, 9_999))).byteLength, PAGE_BYTES)

  await run(file.close())
  const again = await run(mounted().open('log'))
  await run(again.append(Uint8Array.of(1)))
  await run(Promise.all([again.sync(), mounted().sync()]))
  restart()
  const left = await content('log')
  t.deepEqual([left.byteLength, left.at(-1)], [PAGE_BYTES + 1, 1])
})

test('a crash undoes the latest changes of names, and none before the last sync of names', async (t) => {
  const seen = new Set<string>()
  for (let seed = 1; seed <= 40; seed++) {
    const { run, mounted, restart } = stage({}, seed)
    await run((await run(mounted().open('a'))).close())
    await run(mounted().sync())
    const states = ['a']
    const change = async (work: Promise<unknown>): Promise<void> => {
      await run(work)
      states.push((await run(mounted().list())).join())
    }
    await change(mounted().open('b'))
    await change(mounted().rename('b', 'a'))
    await change(mounted().open('c'))
    await change(
      mounted()
        .remove('a')
        .catch(() => mounted().rename('c', 'd')),
    )

    restart()
    const left = (await run(mounted().list())).join()
    t.true(states.includes(left), left)
    seen.add(left)
  }
  t.deepEqual([...seen].sort(), ['a', 'a,b', 'a,c', 'a,d'])
})

test('calls during a crash never settle, and calls of an earlier start have no effect', async (t) => {
  const { runtime, run, mounted, content, restart } = stage({ crash: DROP_ALL })
  const file = await run(mounted().open('log'))
  await run(Promise.all([file.append(new Uint8Array(10).fill(1)), file.sync(), mounted().sync()]))
  let settled = 0
  const count = (): number => settled++
  const calls: Promise<unknown>[] = [file.append(new Uint8Array(50).fill(1)), file.sync(), mounted().open('other')]
  for (const call of calls) call.then(count, count)
  await runtime.settle()

  restart()
  file.append(Uint8Array.of(1)).then(count, count)
  await runtime.advance(1_000)
  t.is(settled, 0)
  t.is((await content('log')).filter((byte) => byte === 1).length, 10)
})

test('a normal stop loses nothing, and closes all files', async (t) => {
  const { run, mounted, remount } = stage({ crash: DROP_ALL })
  await run((await run(mounted().open('log'))).append(new Uint8Array(10)))
  remount()
  t.is((await run(mounted().open('log'))).sizeBytes, 10)
})

test('a wiped disk is empty', async (t) => {
  const { disk, run, mounted, write, remount } = stage()
  await write('log', 10)
  disk.wipe()
  remount()
  t.deepEqual(await run(mounted().list()), [])
  t.is(disk.usedBytes, 0)
})

// Faults

test('a full disk rejects appends with DISK_FULL, and allows everything else', async (t) => {
  const { disk, run, mounted } = stage({ capacityBytes: 100 })
  const file = await run(mounted().open('log'))
  await run(file.append(new Uint8Array(60)))
  const error = await t.throwsAsync(run(file.append(new Uint8Array(41))), { instanceOf: DiskFullError })
  t.like(error, { file: 'log', retryable: true })
  t.is(file.sizeBytes, 60)
  await run(file.append(new Uint8Array(40)))
  await run(file.truncate(10))
  await run(file.append(new Uint8Array(90)))
  disk.setModel({ capacityBytes: 1_000 })
  await run(file.append(new Uint8Array(900)))
  await run(file.sync())
})

test('failed reads and writes reject with DISK_FAILED, have no effect, and can be repeated', async (t) => {
  const { disk, run, mounted } = stage()
  const file = await run(mounted().open('log'))
  await run(file.append(new Uint8Array(10)))
  disk.setModel({ failedReadPerMillion: ALWAYS, failedWritePerMillion: ALWAYS })
  const calls: Promise<unknown>[] = [
    file.append(new Uint8Array(1)),
    file.read(0, 1),
    file.truncate(0),
    mounted().open('other'),
    mounted().rename('log', 'other'),
    mounted().remove('log'),
  ]
  for (const call of calls) await t.throwsAsync(run(call), { instanceOf: DiskFailedError })
  t.deepEqual(await run(mounted().list()), ['log'])
  disk.setModel({ failedReadPerMillion: 0, failedWritePerMillion: 0 })
  t.deepEqual(await run(file.read(0, 20)), new Uint8Array(10))
})

test('a corrupted page differs by one bit, in all later reads and after a crash', async (t) => {
  const { disk, run, mounted, write, content, restart } = stage()
  await write('log', 10_000)
  disk.setModel({ corruptedReadPerMillion: ALWAYS })
  const file = await run(mounted().open('log'))
  const read = await run(file.read(5_000, 10))
  disk.setModel({ corruptedReadPerMillion: 0 })
  restart()
  const left = await content('log')
  t.is(left.filter((byte) => byte !== 1).length, 1)
  t.not(
    left.subarray(4_096, 8_192).findIndex((byte) => byte !== 1),
    -1,
  )
  t.deepEqual(read, left.slice(5_000, 5_010))
})

test('a misdirected write overwrites another page', async (t) => {
  const { disk, run, mounted, write, content } = stage()
  await write('log', 2 * PAGE_BYTES)
  disk.setModel({ misdirectedWritePerMillion: ALWAYS })
  const file = await run(mounted().open('log'))
  await run(file.append(new Uint8Array(100).fill(2)))
  await run(file.close())
  const left = await content('log')
  t.is(left.filter((byte) => byte === 2).length, 100)
  t.deepEqual(left.slice(2 * PAGE_BYTES), new Uint8Array(100))
})

// Time

test('calls take between the minimum and twice the mean, and longer for more bytes and delayed syncs', async (t) => {
  const { runtime, disk, mounted, run } = stage({ minLatencyMs: 1, meanLatencyMs: 3, bytesPerMs: 100 })
  const file = await run(mounted().open('log'))
  const took = async (call: () => Promise<unknown>): Promise<number> => {
    const start = runtime.clock.now()
    let end = 0
    const done = call().then(() => {
      end = runtime.clock.now()
    })
    await run(done)
    return end - start
  }
  const reads = []
  for (let i = 0; i < 100; i++) reads.push(await took(() => file.read(0, 0)))
  t.true(reads.every((ms) => ms >= 1 && ms <= 5))
  t.true(Math.min(...reads) < 1.2 && Math.max(...reads) > 4.8)
  const append = await took(() => file.append(new Uint8Array(1_000)))
  t.true(append >= 11 && append <= 15)
  t.true((await took(() => file.sync())) <= 4)
  disk.setModel({ delayedSync: { oneIn: 1, maxMs: 5_000 } })
  t.true((await took(() => file.sync())) > 10)
})

test('equal seeds give equal runs on every JavaScript engine', async (t) => {
  const first = await runFaultyDisk(7)
  t.deepEqual(await runFaultyDisk(7), first)
  t.notDeepEqual((await runFaultyDisk(8)).events, first.events)
  t.is(hash32(JSON.stringify(first)), KNOWN_HASH)
})

test('a disabled fault does not change the others', async (t) => {
  const of = ({ events }: { events: readonly DiskEvent[] }, fault: string): number[] =>
    events.flatMap((event, at) => (event.fault === fault ? [at] : []))
  const all = await runFaultyDisk(3)
  const fewer = await runFaultyDisk(3, { failedReadPerMillion: 0, delayedSync: null })

  t.true(of(all, 'lied').length > 0 && of(all, 'delayed').length > 0)
  t.deepEqual(of(fewer, 'lied'), of(all, 'lied'))
  t.deepEqual(of(fewer, 'delayed'), [])
})

// The disks of a cluster

test('with an atlas a majority keeps acknowledged data although syncs lie, pages rot and writes go astray on all disks', async (t) => {
  let lost = 0
  for (let seed = 1; seed <= 15; seed++) {
    const runtime = manualRuntime(seed)
    const atlas = new DiskAtlas({ nodes: ['a', 'b', 'c'] })
    const disks = ['a', 'b', 'c'].map((node) => {
      const model = {
        lyingSyncPerMillion: 300_000,
        corruptedReadPerMillion: 200_000,
        misdirectedWritePerMillion: 200_000,
      }
      return new SimulatedDisk({ node, atlas, model, random: runtime.random.stream(node) })
    })
    const run = <T>(work: Promise<T>): Promise<T> => within(runtime, work)
    const stages = disks.map((disk) => disk.mount(runtime.scheduler))
    const files = []
    for (const disk of stages) files.push(await run(disk.open('log')))
    await run(Promise.all(stages.map((disk) => disk.sync())))
    for (let i = 0; i < 8; i++) {
      for (const file of files) {
        await run(file.append(new Uint8Array(1_000).fill(i + 1)))
        await run(file.sync())
        await run(file.read(0, file.sizeBytes))
      }
    }
    for (const disk of disks) disk.crash()
    const expected = Uint8Array.from({ length: 8_000 }, (_, at) => 1 + Math.floor(at / 1_000))
    let good = 0
    for (const disk of disks) {
      disk.setModel({ corruptedReadPerMillion: 0 })
      const left = await run(
        disk
          .mount(runtime.scheduler)
          .open('log')
          .then((file) => file.read(0, 9_999)),
      )
      if (left.byteLength === 8_000 && left.every((byte, at) => byte === expected[at])) good++
    }
    t.true(good >= 2, `seed ${seed}`)
    lost += 3 - good
  }
  t.true(lost > 5, `${lost} disks damaged`)
})

test('damage ends when the page is truncated or rewritten, or the file removed', async (t) => {
  const atlas = new DiskAtlas({ nodes: ['a', 'b', 'c'], unit: 'page' })
  const { disk, run, mounted, restart } = stage({}, 1, { atlas, node: 'a' })
  const bad = (page: number): boolean => atlas.damagedOn('log', page).length > 0
  let file = await run(mounted().open('log'))
  await run(mounted().sync())
  disk.setModel({ lyingSyncPerMillion: ALWAYS })
  await run(file.append(new Uint8Array(2 * PAGE_BYTES)))
  await run(file.sync())
  t.true(bad(0) && bad(1))
  disk.setModel({ lyingSyncPerMillion: 0 })
  await run(file.sync())
  t.false(bad(0) || bad(1))

  disk.setModel({ corruptedReadPerMillion: ALWAYS })
  await run(file.read(PAGE_BYTES, 10))
  t.true(bad(1))
  await run(file.sync())
  t.true(bad(1))
  await run(file.truncate(PAGE_BYTES))
  await run(file.sync())
  t.false(bad(1))

  disk.setModel({ lyingSyncPerMillion: ALWAYS })
  const other = await run(mounted().open('other'))
  await run(Promise.all([other.append(new Uint8Array(10)), other.sync(), mounted().sync()]))
  disk.setModel({ lyingSyncPerMillion: 0 })
  restart()
  // A later sync cannot repair it.
  const again = await run(mounted().open('other'))
  await run(Promise.all([again.append(new Uint8Array(PAGE_BYTES)), again.sync()]))
  t.deepEqual(atlas.damagedOn('other', 0), ['a'])
  await run(again.close())
  await run(Promise.all([mounted().remove('other'), mounted().sync()]))
  t.deepEqual(atlas.damagedOn('other', 0), [])
  file = await run(mounted().open('log'))

  await run(file.read(0, 10))
  t.true(bad(0))
  restart()
  t.true(bad(0))
  await run(mounted().remove('log'))
  t.true(bad(0))
  await run(mounted().sync())
  t.false(bad(0))

  disk.wipe()
  t.true(bad(0))
})

test('the simulated disk rejects invalid options and changes', (t) => {
  const random = new SeededRandom(1)
  t.throws(() => new SimulatedDisk({} as never), { instanceOf: InvalidOptionError })
  t.throws(() => new SimulatedDisk({ random, modell: {} } as never), { instanceOf: UnknownOptionError })
  const disk = new SimulatedDisk({ random })
  const before = disk.model
  const wrong: [Partial<DiskModel>, RegExp][] = [
    [{ minSyncMs: 3 }, /meanSyncMs/],
    [{ meanLatencyMs: 0.01 }, /meanLatencyMs/],
    [{ crash: { kept: 0, dropped: 0, torn: 0 } }, /crash/],
    [{ crash: { kept: 0.5, dropped: 0, torn: 0 } }, /kept/],
    [{ delayedSync: { oneIn: 0, maxMs: 1 } }, /oneIn/],
    [{ delayedSync: { oneIn: 2 } as never }, /maxMs/],
    [{ crash: { kept: 1 } as never }, /dropped/],
    [{ lyingSyncPerMillion: 1_000_001 }, /lyingSyncPerMillion/],
  ]
  for (const [changes, message] of wrong)
    t.throws(() => disk.setModel(changes), { instanceOf: InvalidOptionError, message })
  t.throws(() => disk.setModel({ lyingSyncPerMilion: 1 } as never), { message: /did you mean "lyingSyncPerMillion"/ })
  t.is(disk.model, before)
})

const KNOWN_HASH = 3_581_063_644

/** Runs a disk on which each fault occurs now and then. Returns its events and its final content. */
async function runFaultyDisk(
  seed: number,
  changes: Partial<DiskModel> = {},
): Promise<{ events: DiskEvent[]; left: (string | number)[]; nowMs: number }> {
  const events: DiskEvent[] = []
  const model: Partial<DiskModel> = {
    delayedSync: { oneIn: 5, maxMs: 20 },
    failedReadPerMillion: 100_000,
    lyingSyncPerMillion: 200_000,
    corruptedReadPerMillion: 100_000,
    misdirectedWritePerMillion: 100_000,
    capacityBytes: 100_000,
    ...changes,
  }
  const { runtime, disk, run, mounted, restart } = stage(model, seed, {
    // The bytes are compared in the content that is read later.
    observe: ({ bytes: _, ...event }) => void events.push(event),
  })
  const random = new SeededRandom(seed)
  const left: (string | number)[] = []
  for (let start = 0; start < 3; start++) {
    const file = await run(mounted().open('log'))
    for (let i = 0; i < 15; i++) {
      const append = file.append(new Uint8Array(random.below(6_000)).fill(i + 1))
      const calls = [
        append,
        file.sync(),
        file.read(0, file.sizeBytes),
        mounted().open(`${start}-${i}`),
        mounted().sync(),
      ]
      await run(Promise.allSettled(calls))
    }
    restart()
    disk.setModel({ ...model, failedReadPerMillion: 0 })
    const log = await run(mounted().open('log'))
    left.push(...(await run(mounted().list())), hash32((await run(log.read(0, log.sizeBytes))).join()))
    await run(log.close())
    disk.setModel(model)
  }
  return { events, left, nowMs: Math.round(runtime.clock.now() * 1_000) }
}

interface Stage {
  readonly runtime: ManualRuntime
  readonly disk: SimulatedDisk
  run<T>(work: Promise<T>): Promise<T>
  /** The disk as mounted by the current incarnation. */
  mounted(): Disk
  remount(): void
  /** Crashes the node, and starts it again. */
  restart(): void
  /** Appends ones and syncs the file and its name. */
  write(name: string, sizeBytes: number): Promise<void>
  content(name: string): Promise<Uint8Array>
}

function stage(
  model: Partial<DiskModel> = {},
  seed = 1,
  rest: { atlas?: DiskAtlas; node?: string; observe?: (event: DiskEvent) => void } = {},
): Stage {
  const runtime = manualRuntime(seed)
  const disk = new SimulatedDisk({ random: runtime.random.stream('disk'), model, ...rest })
  let present = disk.mount(runtime.scheduler)
  const run = <T>(work: Promise<T>): Promise<T> => within(runtime, work)
  const remount = (): void => {
    present = disk.mount(runtime.scheduler)
  }
  return {
    runtime,
    disk,
    run,
    remount,
    mounted: () => present,
    restart: () => {
      disk.crash()
      remount()
    },
    write: async (name, sizeBytes) => {
      const file = await run(present.open(name))
      await run(
        Promise.all([file.append(new Uint8Array(sizeBytes).fill(1)), file.sync(), present.sync(), file.close()]),
      )
    },
    content: async (name) => {
      const file = await run(present.open(name))
      const bytes = await run(file.read(0, file.sizeBytes))
      await run(file.close())
      return bytes
    },
  }
}

const EQUAL_WEIGHTS = { kept: 1, dropped: 1, torn: 1 }

const step = fc.oneof(
  { weight: 4, arbitrary: fc.record({ append: fc.oneof(fc.nat(300), fc.nat(5_000)) }) },
  { weight: 2, arbitrary: fc.record({ truncate: fc.nat(1_000) }) },
  { weight: 2, arbitrary: fc.constant('sync' as const) },
  { weight: 2, arbitrary: fc.constant('crash' as const) },
)
// Without the bias of fast-check towards short lists and small numbers, as these bugs need many pages and operations.
const steps = fc.noBias(fc.array(step, { minLength: 10, maxLength: 30 }))
const weights = fc.constantFrom(EQUAL_WEIGHTS, { kept: 1, dropped: 1, torn: 0 }, { kept: 0, dropped: 1, torn: 0 })

/** Reference model: the content, the content at the last sync, and the minimum size since then. */
interface Reference {
  present: Uint8Array
  durable: Uint8Array
  lowest: number
}

test('synced data survives any crash; each other page is kept, lost or torn', async (t) => {
  await fc.assert(
    fc.property(fc.nat(), weights, steps, (seed, fates, steps) => {
      const random = new SeededRandom(seed)
      const file = new StoredFile('log')
      const reference: Reference = { present: new Uint8Array(0), durable: new Uint8Array(0), lowest: 0 }
      let written = 0
      for (const todo of steps) {
        if (todo === 'sync') {
          file.sync()
          settle(reference, reference.present)
        } else if (todo === 'crash') {
          file.crash(random, fates)
          const left = contentOf(file)
          if (!isAllowed(reference, left, fates.torn > 0)) return false
          settle(reference, left)
        } else if ('append' in todo) {
          const bytes = Uint8Array.from({ length: todo.append }, () => 1 + (written++ % 255))
          file.append(bytes)
          reference.present = Uint8Array.from(Buffer.concat([reference.present, bytes]))
        } else {
          const size = Math.floor((reference.present.byteLength * todo.truncate) / 1_000)
          file.truncate(size)
          reference.present = reference.present.slice(0, size)
          reference.lowest = Math.min(reference.lowest, size)
        }
        if (!equal(contentOf(file), reference.present)) return false
      }
      return true
    }),
    { numRuns: times(40, 150) },
  )
  t.pass()
})

test('a crash can keep, lose or tear a page, or extend the file by an empty one, and the seed decides', (t) => {
  const seen = new Set<string>()
  for (let seed = 0; seed < 60; seed++) {
    const left = [0, 1].map(() => {
      const file = new StoredFile('log')
      file.append(new Uint8Array(3 * PAGE_BYTES).fill(1))
      file.crash(new SeededRandom(seed), EQUAL_WEIGHTS)
      return contentOf(file)
    })
    t.true(equal(left[0]!, left[1]!))
    const sizeBytes = left[0]!.byteLength
    if (sizeBytes % PAGE_BYTES !== 0) seen.add('ends within a page')
    if (sizeBytes > 0 && left[0]![sizeBytes - 1] === 0) seen.add('ends with zeros')
    for (let page = 0; page * PAGE_BYTES < sizeBytes; page++) {
      const ones = left[0]!.subarray(page * PAGE_BYTES, (page + 1) * PAGE_BYTES).reduce((sum, byte) => sum + byte, 0)
      seen.add(ones === 0 ? 'dropped' : ones === PAGE_BYTES ? 'kept' : 'torn')
      t.is(ones % SECTOR_BYTES, 0)
    }
  }
  t.deepEqual([...seen].sort(), ['dropped', 'ends with zeros', 'ends within a page', 'kept', 'torn'])
})

test('a crash keeps or undoes an unsynced truncation, and may mix old data with later writes', (t) => {
  const seen = new Set<string>()
  for (let seed = 0; seed < 60; seed++) {
    const file = new StoredFile('log')
    file.append(new Uint8Array(4 * PAGE_BYTES).fill(1))
    file.sync()
    file.truncate(PAGE_BYTES)
    file.append(new Uint8Array(PAGE_BYTES).fill(2))
    file.crash(new SeededRandom(seed), EQUAL_WEIGHTS)

    const left = contentOf(file)
    t.true(left.subarray(0, PAGE_BYTES).every((byte) => byte === 1))
    const written = new Set(left.subarray(PAGE_BYTES, 2 * PAGE_BYTES))
    if (left.byteLength === 4 * PAGE_BYTES) {
      t.true(left.subarray(2 * PAGE_BYTES).every((byte) => byte === 1))
      t.false(written.has(0))
      seen.add(written.size === 2 ? 'undone, mixed' : 'undone')
    } else {
      t.true(left.byteLength <= 2 * PAGE_BYTES)
      t.false(written.has(1))
      seen.add(written.has(2) ? 'cut, written' : 'cut')
    }
  }
  t.deepEqual([...seen].sort(), ['cut', 'cut, written', 'undone', 'undone, mixed'])
})

test('after a failed sync a page is kept or lost, and later syncs skip it until it is written again', (t) => {
  const outcomes = new Set<string>()
  for (let seed = 0; seed < 40; seed++) {
    const file = new StoredFile('log')
    file.append(new Uint8Array(2 * PAGE_BYTES).fill(1))
    file.failSync()
    file.truncate(PAGE_BYTES)
    file.append(new Uint8Array(PAGE_BYTES).fill(2))
    t.deepEqual(file.unsynced, [1])
    file.sync()
    file.crash(new SeededRandom(seed), EQUAL_WEIGHTS)

    const left = contentOf(file)
    t.is(left.byteLength, 2 * PAGE_BYTES)
    t.true(left.subarray(PAGE_BYTES).every((byte) => byte === 2))
    outcomes.add(left.subarray(0, PAGE_BYTES).every((byte) => byte === 1) ? 'kept' : left[0] === 0 ? 'lost' : 'torn')
  }
  t.true(outcomes.has('kept') && outcomes.has('lost'))
})

test('a corrupted page differs by one bit, and a misdirected write leaves a hole', (t) => {
  const file = new StoredFile('log')
  file.append(new Uint8Array(PAGE_BYTES + 100).fill(1))
  file.corrupt(1, new SeededRandom(1))
  const differing = [...contentOf(file)].filter((byte) => byte !== 1)
  t.is(differing.length, 1)
  t.true([0, 3, 5, 9, 17, 33, 65, 129].includes(differing[0]!))

  const other = new StoredFile('log')
  other.append(new Uint8Array(PAGE_BYTES + 100).fill(1))
  other.append(new Uint8Array(50).fill(2))
  other.misdirect(1, 0, PAGE_BYTES + 100)
  t.deepEqual(other.read(99, 52), Uint8Array.from([1, ...new Array<number>(50).fill(2), 1]))
  t.deepEqual(other.read(PAGE_BYTES + 99, 99), Uint8Array.from([1, ...new Array<number>(50).fill(0)]))
})

/** Whether every remaining page is allowed by the reference model, with the truncation undone or not. */
function isAllowed({ present, durable, lowest }: Reference, left: Uint8Array, torn: boolean): boolean {
  const unit = torn ? SECTOR_BYTES : PAGE_BYTES
  return [durable, durable.slice(0, lowest)].some((old) => {
    const longest = Math.max(present.byteLength, old.byteLength)
    if (left.byteLength > longest || left.byteLength < old.byteLength) return false
    for (let from = 0; from < longest; from += unit) {
      const found = padded(left, from, unit)
      const isOld = equal(found, padded(old, from, unit))
      if (!isOld && !(from < present.byteLength && isNew(found, old, present, from, unit))) return false
    }
    return true
  })
}

/** Sectors of a kept page after the end of the file were never written. */
function isNew(found: Uint8Array, old: Uint8Array, present: Uint8Array, from: number, unit: number): boolean {
  for (let at = 0; at < unit; at += SECTOR_BYTES) {
    const source = from + at < present.byteLength ? present : old
    if (!equal(found.subarray(at, at + SECTOR_BYTES), padded(source, from + at, SECTOR_BYTES))) return false
  }
  return true
}

function settle(reference: Reference, content: Uint8Array): void {
  reference.present = content
  reference.durable = content
  reference.lowest = content.byteLength
}

/** Zeros after the end of the file. */
function padded(bytes: Uint8Array, from: number, length: number): Uint8Array {
  const out = new Uint8Array(length)
  out.set(bytes.subarray(from, from + length))
  return out
}

function contentOf(file: StoredFile): Uint8Array {
  return file.read(0, file.sizeBytes)
}

function equal(a: Uint8Array, b: Uint8Array): boolean {
  return Buffer.compare(a, b) === 0
}

const NODES = ['a', 'b', 'c', 'd', 'e']

test('the atlas keeps each page intact on a majority of the nodes', async (t) => {
  const step = fc.record({
    node: fc.constantFrom(...NODES),
    file: fc.constantFrom('x', 'y'),
    pages: fc.uniqueArray(fc.nat(2), { minLength: 1 }),
    does: fc.constantFrom('claim' as const, 'claim' as const, 'release' as const),
  })
  await fc.assert(
    fc.property(fc.constantFrom('node', 'file', 'page'), fc.array(step, { maxLength: 60 }), (unit, steps) => {
      const atlas = new DiskAtlas({ nodes: NODES, unit: unit as 'page' })
      // Reference model: a list of damaged pages, compared by the unit of the atlas.
      let damaged: { node: string; file: string; page: number }[] = []
      const same = (a: { file: string; page: number }, b: { file: string; page: number }): boolean =>
        unit === 'node' || (a.file === b.file && (unit === 'file' || a.page === b.page))
      const nodesOf = (file: string, page: number): string[] =>
        NODES.filter((node) => damaged.some((other) => other.node === node && same(other, { file, page })))
      for (const { node, file, pages, does } of steps) {
        const rest = damaged.filter((d) => !(d.node === node && d.file === file && pages.includes(d.page)))
        if (does === 'release') {
          for (const page of pages) atlas.release(node, file, page)
          damaged = rest
        } else {
          const allowed = pages.every((page) => new Set([...nodesOf(file, page), node]).size <= 2)
          if (atlas.claim(node, file, pages) !== allowed) return false
          if (allowed) damaged = [...rest, ...pages.map((page) => ({ node, file, page }))]
        }
        for (const f of ['x', 'y'])
          for (const page of [0, 1, 2]) {
            const on = atlas.damagedOn(f, page)
            if (on.length > 2 || on.join() !== nodesOf(f, page).join()) return false
          }
      }
      return true
    }),
    { numRuns: times(30, 100) },
  )
  t.pass()
})

test('the atlas counts all pages of a lost node as damaged until it is restored', (t) => {
  const atlas = new DiskAtlas({ nodes: ['a', 'b', 'c'], unit: 'page' })
  t.true(atlas.claim('a', 'x', [1]))
  t.deepEqual(
    ['a', 'b', 'c'].map((node) => atlas.mayLose(node)),
    [true, false, false],
  )

  atlas.lose('a')
  t.false(atlas.claim('b', 'y', [7]))
  t.deepEqual(atlas.damagedOn('y', 7), ['a'])
  t.false(atlas.mayLose('b'))
  atlas.restored('a')
  t.true(atlas.claim('b', 'y', [7]))
  t.deepEqual(atlas.damagedOn('x', 1), ['a'])
})

test('the atlas keeps keepGood copies intact, and damages nothing if that is all of them', (t) => {
  const all = new DiskAtlas({ nodes: NODES, keepGood: 5 })
  t.false(all.claim('a', 'x', [0]))
  t.false(all.mayLose('a'))
  const one = new DiskAtlas({ nodes: NODES, keepGood: 1 })
  t.deepEqual(
    NODES.map((node) => one.claim(node, 'x', [0])),
    [true, true, true, true, false],
  )
})

test('the atlas rejects invalid options and unknown nodes', (t) => {
  t.throws(() => new DiskAtlas({ nodes: [] }), { instanceOf: InvalidOptionError })
  t.throws(() => new DiskAtlas({ nodes: ['a'], keepGood: 2 }), { instanceOf: InvalidOptionError })
  t.throws(() => new DiskAtlas({ nodes: ['a'], keepgood: 1 } as never), { instanceOf: UnknownOptionError })
  t.throws(() => new DiskAtlas({ nodes: ['a'] }).claim('b', 'x', [0]), { instanceOf: InvalidOptionError })
})

/** A log on a disk that can crash. */
function logStage(seed: number) {
  const runtime = manualRuntime(seed)
  const disk = new SimulatedDisk({ random: runtime.random.stream('disk') })
  const open = <T>(): DeliveryLog<T> => diskDeliveryLog<T>(disk.mount(runtime.scheduler), 'outbox')
  return { runtime, disk, open, run: <T>(work: T | Promise<T>) => within(runtime, Promise.resolve(work)) }
}

slowTest('a delivery log on disk has all durable messages after each crash, in order and without a gap', async (t) => {
  for (let seed = 1; seed <= 100; seed++) {
    const { runtime, disk, open, run } = logStage(seed)
    const { random } = runtime
    let tried = 0
    let durable = 0
    let confirming = 0
    let confirmed = 0
    for (let life = 0; life < 6; life++) {
      const log = open<string>()
      const { session, last, unconfirmed } = await run(log.load())
      const first = last - unconfirmed.length + 1
      const where = `seed ${seed}, life ${life}`
      t.true(last >= durable && last <= tried, `${where}: ${last} is the last of ${durable} to ${tried}`)
      t.true(first > confirmed && first <= confirming + 1, `${where}: ${first} is the first behind ${confirmed}`)
      t.deepEqual(
        unconfirmed,
        unconfirmed.map((_, i) => `message ${first + i}`),
      )
      if (session === null) await run(log.begin('a session'))
      else t.is(session, 'a session')
      tried = last
      durable = last
      confirming = first - 1
      confirmed = first - 1

      for (let step = random.below(20); step > 0; step--) {
        if (random.below(3) > 0) {
          const seq = ++tried
          void Promise.resolve(log.append(seq, `message ${seq}`)).then(() => (durable = seq))
        } else if (durable > confirming) {
          const seq = confirming + 1 + random.below(durable - confirming)
          confirming = seq
          void Promise.resolve(log.confirmed(seq)).then(() => (confirmed = seq))
        }
        await runtime.advance(random.below(3))
      }
      disk.crash()
    }
  }
})

slowTest('a delivery log restores any payload after a crash', async (t) => {
  await fc.assert(
    fc.property(fc.array(anyValue(anyText), { maxLength: 5 }), async (payloads) => {
      const { disk, open, run } = logStage(1)
      const log = open<unknown>()
      await run(log.load())
      await run(log.begin('a session'))
      for (const [i, payload] of payloads.entries()) await run(log.append(i + 1, payload))
      disk.crash()
      const { unconfirmed } = await run(open<unknown>().load())
      t.true(isDeepStrictEqual(unconfirmed, payloads))
    }),
    { numRuns: times(20, 200) },
  )
})

test('the file of a delivery log does not grow with confirmed messages', async (t) => {
  const { runtime, disk, open, run } = logStage(1)
  const log = open<Uint8Array>()
  await run(log.load())
  await run(log.begin('a session'))
  for (let seq = 1; seq <= 100; seq++) {
    await run(log.append(seq, new Uint8Array(50_000).fill(seq)))
    if (seq > 2) await run(log.confirmed(seq - 2))
  }
  disk.crash()

  const { last, unconfirmed } = await run(open<Uint8Array>().load())
  t.deepEqual([last, ...unconfirmed.map(([byte]) => byte)], [100, 99, 100])
  const file = await run(disk.mount(runtime.scheduler).open('outbox'))
  t.true(file.sizeBytes < 1_200_000, `${file.sizeBytes} bytes of 5,000,000`)
})

/** Creates a delivery log with the given number of messages of any length, each acknowledged before the next. */
async function writeDeliveryLog(seed: number, messages: number, model: Partial<DiskModel> = {}) {
  const staged = logStage(seed)
  const { disk, open, run, runtime } = staged
  const log = open<string>()
  await run(log.load())
  await run(log.begin('a session'))
  disk.setModel(model)
  for (let seq = 1; seq <= messages; seq++)
    await run(log.append(seq, `${seq} ${'.'.repeat(runtime.random.below(1_000))}`))
  await run(log.close?.())
  return staged
}

const upTo = (last: number): number[] => Array.from({ length: last }, (_, i) => i + 1)
const numbersOf = (messages: readonly unknown[]): number[] => messages.map((text) => Number.parseInt(String(text), 10))

slowTest('a flipped bit in a delivery log costs at most one message, and is reported', async (t) => {
  let damaged = 0
  for (let seed = 1; seed <= 200; seed++) {
    const messages = 1 + (seed % 20)
    const { disk, open, run } = await writeDeliveryLog(seed, messages)
    disk.setModel({ corruptedReadPerMillion: 1_000_000 })
    try {
      t.deepEqual(numbersOf((await run(open().load())).unconfirmed), upTo(messages), `seed ${seed}`)
    } catch (error) {
      if (!(error instanceof DeliveryLogDamagedError)) throw error
      damaged++
      const left = numbersOf(error.unconfirmed)
      const isOneLess =
        left.length >= messages - 1 &&
        upTo(messages)
          .filter((n) => left.includes(n))
          .join() === left.join()
      t.true(isOneLess, `seed ${seed}: ${left} of ${messages}`)
    }
  }
  t.true(damaged > 150, `${damaged} of 200`)
})

slowTest('a misdirected write in a delivery log loses nothing without a report', async (t) => {
  let damaged = 0
  for (let seed = 1; seed <= 50; seed++) {
    const { open, run } = await writeDeliveryLog(seed, 60, { misdirectedWritePerMillion: 30_000 })
    try {
      t.deepEqual(numbersOf((await run(open().load())).unconfirmed), upTo(60), `seed ${seed}`)
    } catch (error) {
      if (!(error instanceof DeliveryLogDamagedError)) throw error
      damaged++
    }
  }
  t.true(damaged > 10, `${damaged} of 50`)
})

test('a damaged delivery log stays unchanged, rejects appends, and names the way out', async (t) => {
  const { runtime, disk, open, run } = await writeDeliveryLog(1, 100)
  const sizeOf = async (): Promise<number> => {
    const file = await run(disk.mount(runtime.scheduler).open('outbox'))
    await run(file.close())
    return file.sizeBytes
  }
  const before = await sizeOf()
  disk.setModel({ corruptedReadPerMillion: 1_000_000 })
  const log = open<string>()
  const error = await t.throwsAsync(run(log.load()), {
    instanceOf: DeliveryLogDamagedError,
    message: /"outbox" is corrupt at byte \d+; .* 99 readable messages/,
  })
  disk.setModel({ corruptedReadPerMillion: 0 })

  await t.throwsAsync(run(log.append(101, 'more')), { is: error })
  await t.throwsAsync(run(log.load()), { code: 'DELIVERY_LOG_DAMAGED' })
  await run(log.close?.())
  t.is(await sizeOf(), before)

  await run(disk.mount(runtime.scheduler).rename('outbox', 'outbox.damaged'))
  t.deepEqual(await run(open().load()), { session: null, last: 0, unconfirmed: [] })
})

test('a producer with a damaged delivery log does not start, and rejects messages', async (t) => {
  const { runtime, disk, open, run } = await writeDeliveryLog(1, 100)
  disk.setModel({ corruptedReadPerMillion: 1_000_000 })
  const system = await createSystem({ name: 'a', runtime, log: false })
  const failed: unknown[] = []
  system.events.subscribe((event) => event.type === 'actor-failed' && failed.push(event.error))
  const target = system.spawn(consumer({ target: system.spawn(actor('a', () => ({ b: () => {} }))), message: 'b' }))
  const out = system.spawn(producer<string>({ id: 'a', consumer: target, log: open() }))

  await t.throwsAsync(run(out.ask('send', 'more')), { code: 'ASK_NOT_SENT' })
  t.true(failed[0] instanceof DeliveryLogDamagedError)
  await run(system.stop())
})

test('a delivery log on disk rejects refs', async (t) => {
  const { runtime, open, run } = logStage(1)
  const system = await createSystem({ name: 'a', runtime })
  const log = open<unknown>()
  await run(log.load())
  t.throws(() => log.append(1, { from: system.spawn(actor('one', () => ({ a: () => {} }))) }), {
    instanceOf: InvalidOptionError,
    message: /must be free of refs, which do not survive a restart/,
  })
  await run(system.stop())
})

test('messages read after a failed sync are synced before they are sent, and the log accepts more', async (t) => {
  const { runtime, disk, open, run } = logStage(1)
  const log = open<string>()
  await run(log.load())
  await run(log.begin('a session'))
  disk.setModel({ failedSyncPerMillion: 1_000_000, crash: { kept: 0, dropped: 1, torn: 0 } })
  await t.throwsAsync(run(log.append(1, 'one')), { message: /sync/ })
  await t.throwsAsync(run(log.load()), { message: /sync/ })
  disk.setModel({ failedSyncPerMillion: 0 })

  t.deepEqual(await run(log.load()), { session: 'a session', last: 1, unconfirmed: ['one'] })
  disk.crash()
  const next = diskDeliveryLog<string>(disk.mount(runtime.scheduler), 'outbox')
  t.deepEqual(await run(next.load()), { session: 'a session', last: 1, unconfirmed: ['one'] })
  await run(next.append(2, 'two'))
})

test('a producer whose log was replaced by an older copy loses no new message', async (t) => {
  for (const sentBefore of [1, 3]) {
    const { runtime, disk, run } = logStage(1)
    const system = await createSystem({ name: 'a', runtime, log: false })
    const mounted = disk.mount(runtime.scheduler)
    const handled: string[] = []
    const target = system.spawn(actor('shop', () => ({ order: (tea: string) => void handled.push(tea) })))
    const orders = system.spawn(consumer({ target, message: 'order' }))
    const start = () =>
      system.spawn(producer<string>({ id: 'till', consumer: orders, log: diskDeliveryLog(mounted, 'outbox') }))
    const till = start()
    for (const tea of ['oolong', 'sencha']) await run(till.ask('send', tea))
    await run(system.stop(till))
    const file = await run(mounted.open('outbox'))
    const copy = await run(file.read(0, file.sizeBytes))
    await run(file.close())
    const later = start()
    for (const tea of ['assam', 'darjeeling', 'ceylon']) await run(later.ask('send', tea))
    await run(system.stop(later))
    const old = await run(mounted.open('outbox'))
    await run(old.truncate(0))
    await run(old.append(copy))
    await run(old.close())

    const again = start()
    const fresh = Array.from({ length: sentBefore }, (_, i) => `new ${i}`)
    await run(Promise.all(fresh.map((tea) => again.ask('send', tea))))
    t.deepEqual(handled, ['oolong', 'sencha', 'assam', 'darjeeling', 'ceylon', ...fresh])
    await run(system.stop(again))
    await run(start().ask('send', 'last'))
    t.is(handled.at(-1), 'last')
    await run(system.stop())
  }
})

test('an actor that restarts, or is spawned again, reopens the delivery log of its producer', async (t) => {
  const { runtime, disk, run } = logStage(1)
  const system = await createSystem({ name: 'a', runtime, log: false })
  const mounted = disk.mount(runtime.scheduler)
  const handled: string[] = []
  const target = system.spawn(actor('shop', () => ({ order: (tea: string) => void handled.push(tea) })))
  const orders = system.spawn(consumer({ target, message: 'order' }))
  const buyer = actor('buyer', (context) => {
    const log = diskDeliveryLog<string>(mounted, 'outbox')
    const out = context.spawn(producer<string>({ id: 'buyer', consumer: orders, log }))
    return {
      buy: (tea: string) => out.ask('send', tea),
      fail: () => {
        throw new Error('as it happens')
      },
    }
  })
  const supervise = oneForOne({ backoff: { minMs: 1 } })

  const first = system.spawn(buyer, { supervise })
  t.is(await run(first.ask('buy', 'oolong')), 1)
  first.tell('fail')
  t.is(await run(first.ask('buy', 'sencha')), 2)
  await run(system.stop(first))
  t.is(await run(system.spawn(buyer, { supervise }).ask('buy', 'assam')), 3)
  t.deepEqual(handled, ['oolong', 'sencha', 'assam'])
  await run(system.stop())
})
