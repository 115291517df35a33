import { existsSync } from 'node:fs'
import {
  type FileHandle,
  mkdir,
  mkdtemp,
  open,
  readdir,
  readFile,
  readlink,
  rm,
  symlink,
  writeFile,
} from 'node:fs/promises'
import { hostname, tmpdir } from 'node:os'
import { basename, join } from 'node:path'
import { isDeepStrictEqual } from 'node:util'
import test from 'ava'
import * as fc from 'fast-check'
import { diskContract } from '../testing/disk-contract.ts'
import { DiskFailedError, DiskFullError, FileInUseError, FileNotFoundError } from './disk.ts'
import { InvalidOptionError } from './errors.ts'
import { MessageTurns, pageRuntime, realRuntime } from './host.ts'
import { nanoidFrom } from './ids.ts'
import { manualRuntime } from './manual.ts'
import { nodeDisk } from './node-disk.ts'
import { drawBelow, hash32, SeededRandom } from './random.ts'
import { Deadline, type LazyTimeout, TimerQueue } from './timer-queue.ts'

// Chance

test('SeededRandom draws the same known numbers for a seed in every version', (t) => {
  const draws = (seed: number): number[] => {
    const random = new SeededRandom(seed)
    return [random.next(), random.next(), random.next(), random.below(1000)]
  }

  t.deepEqual(draws(1), KNOWN.seed1)
  t.deepEqual(draws(2), KNOWN.seed2)
  t.deepEqual(draws(1 + 2 ** 32), KNOWN.seed1)
  const stream = new SeededRandom(1).stream('network')
  t.deepEqual([stream.next(), stream.next()], KNOWN.stream)
  t.is(nanoidFrom(new SeededRandom(1)).next(), KNOWN.id)
  t.deepEqual([hash32(''), hash32('a'), hash32('actor'), hash32('actor', 7)], KNOWN.hashes)
})

test('below draws every value about equally often, also for bounds that do not divide 2^32', (t) => {
  const random = new SeededRandom(3)
  for (const bound of [2, 3, 7, 10, 100]) {
    const draws = 2_000 * bound
    const hits = new Array<number>(bound).fill(0)
    for (let i = 0; i < draws; i++) hits[random.below(bound)]!++
    // Six standard deviations of a binomial: one honest run in a hundred million fails, and the seed is fixed.
    const slack = 6 * Math.sqrt(2_000)
    t.true(
      hits.every((count) => Math.abs(count - 2_000) < slack),
      `${bound}: ${hits}`,
    )
  }
})

test('below rejects draws from the incomplete run at the top, and throws for bounds outside 1 to 2^32', (t) => {
  const draws = [2 ** 32 - 1, 2 ** 32 - 2, 5]
  const source = { next: () => draws.shift() ?? t.fail('drew too often') }

  // 2^32 mod 6 is 4: the four highest draws would favour 0 to 3.
  t.is(drawBelow(6, source as { next(): number }), 5)
  t.is(drawBelow(2 ** 32, { next: () => 2 ** 32 - 1 }), 2 ** 32 - 1)
  t.is(drawBelow(1, { next: () => 77 }), 0)
  for (const bound of [0, -1, Number.NaN, 2 ** 32 + 1])
    t.throws(() => new SeededRandom(1).below(bound), { instanceOf: RangeError })
})

test('streams are independent of each other and of draws from their parent', (t) => {
  const quiet = new SeededRandom(5)
  const busy = new SeededRandom(5)
  for (let i = 0; i < 100; i++) busy.next()
  const first = quiet.stream('a')
  const draws = (random: { next(): number }): number[] => Array.from({ length: 50 }, () => random.next())

  const a = draws(first)
  t.deepEqual(draws(busy.stream('a')), a)
  const b = draws(quiet.stream('b'))
  t.is(new Set([...a, ...b, ...draws(quiet)]).size, 150)
})

test('seeds that differ by one bit give streams in which half of all bits differ', (t) => {
  let differing = 0
  for (let seed = 0; seed < 500; seed++) {
    let bits = new SeededRandom(seed).next() ^ new SeededRandom(seed ^ 1).next()
    for (; bits !== 0; bits &= bits - 1) differing++
  }

  t.true(Math.abs(differing / 500 - 16) < 1, `${differing / 500} of 32 bits`)
})

test('ids are 21 unique characters that are valid in addresses and file names', (t) => {
  const { ids } = realRuntime()
  const made = Array.from({ length: 1_000 }, () => ids.next())

  t.is(new Set(made).size, 1_000)
  t.true(made.every((id) => /^[A-Za-z0-9_-]{21}$/.test(id)))
})

// Time

test('deadlines expire in order of their instants and then of insertion, and cancelled ones never do', async (t) => {
  const step = fc.oneof(
    { weight: 4, arbitrary: fc.record({ add: fc.oneof(fc.nat(50), fc.nat(3), fc.nat(5_000), fc.nat(20_000_000)) }) },
    { weight: 2, arbitrary: fc.record({ cancel: fc.nat(100) }) },
    { weight: 2, arbitrary: fc.record({ advance: fc.oneof(fc.nat(30), fc.nat(5_000), fc.nat(9_000_000)) }) },
  )
  await fc.assert(
    fc.property(fc.array(step, { maxLength: 60 }), async (steps) => {
      const runtime = manualRuntime()
      const queue = new TimerQueue(runtime.clock, runtime.scheduler)
      const fired: string[] = []
      const deadlines: Deadline[] = []
      // The twin: a list, sorted anew whenever something is looked up.
      let twin: { id: number; dueMs: number }[] = []
      const expected: string[] = []
      for (const todo of steps) {
        if ('add' in todo) {
          const id = deadlines.length
          deadlines.push(queue.after(todo.add, () => fired.push(`${id} at ${runtime.clock.now()}`)))
          twin.push({ id, dueMs: runtime.clock.now() + todo.add })
        } else if ('cancel' in todo) {
          deadlines[todo.cancel % (deadlines.length || 1)]?.cancel()
          twin = twin.filter(({ id }) => id !== todo.cancel % (deadlines.length || 1))
        } else {
          await runtime.advance(todo.advance)
          const due = twin.filter(({ dueMs }) => dueMs <= runtime.clock.now())
          for (const { id, dueMs } of due.toSorted((a, b) => a.dueMs - b.dueMs)) expected.push(`${id} at ${dueMs}`)
          twin = twin.filter(({ dueMs }) => dueMs > runtime.clock.now())
        }
        if ('advance' in todo && queue.size !== twin.length) return false
      }
      return isDeepStrictEqual(fired, expected)
    }),
    { numRuns: 200 },
  )
  t.pass()
})

test('one timer of the host serves all deadlines, and none remains after the last one', async (t) => {
  const runtime = manualRuntime()
  let armed = 0
  const scheduler = {
    ...runtime.scheduler,
    after: (delayMs: number, task: () => void) => {
      armed++
      const timer = runtime.scheduler.after(delayMs, () => {
        armed--
        task()
      })
      return {
        cancel: () => {
          armed--
          timer.cancel()
        },
      }
    },
  }
  const queue = new TimerQueue(runtime.clock, scheduler)

  const deadlines = [50, 10, 90, 20].map((delayMs) => queue.after(delayMs, () => {}))
  t.is(armed, 1)
  await runtime.advance(15)
  t.is(armed, 1)
  t.is(queue.size, 3)
  for (const deadline of deadlines) deadline.cancel()
  t.is(armed, 0)
  t.is(queue.size, 0)
  queue.after(Number.POSITIVE_INFINITY, () => t.fail('Infinity is never'))
  await runtime.advance(10 ** 9)
  queue.clear()

  t.is(armed, 0)
})

test('lazy timeouts start at startLazy, or at tell if one is short or 4,096 wait', (t) => {
  const runtime = manualRuntime()
  const queue = new TimerQueue(runtime.clock, runtime.scheduler)
  const begun: number[] = []
  const task: LazyTimeout = { settled: false, startTimeout: (_queue, nowMs) => void begun.push(nowMs) }

  t.true(queue.addLazy(task, 50))
  t.false(queue.addLazy(task, 5_000))
  queue.tell(1)
  t.deepEqual([begun, queue.toldMs], [[], 1])
  queue.startLazy(2)
  t.deepEqual([begun, queue.toldMs], [[2, 2], 2])

  t.true(queue.addLazy(task, 5_000))
  queue.addLazy(task, 49)
  queue.tell(3)
  t.deepEqual(begun.splice(0), [2, 2, 3, 3])

  for (let i = 0; i < 4_096; i++) queue.addLazy(task, 5_000)
  queue.tell(4)
  t.deepEqual(begun, [])
  queue.addLazy(task, 5_000)
  queue.tell(5)
  t.is(begun.length, 4_097)
  t.is(queue.size, 0)
})

test('tell removes settled tasks from more than 4,096 lazy ones, and the rest keeps waiting if few remain', (t) => {
  const runtime = manualRuntime()
  const queue = new TimerQueue(runtime.clock, runtime.scheduler)
  let begun = 0
  const over: LazyTimeout = { settled: true, startTimeout: () => t.fail('started') }
  const open: LazyTimeout = { settled: false, startTimeout: () => void begun++ }

  for (let i = 0; i < 6_000; i++) queue.addLazy(i % 3 === 0 ? open : over, 5_000)
  queue.tell(1)
  t.is(begun, 0)

  queue.startLazy(2)
  t.is(begun, 2_000)
})

test('a deadline of 0 ms that renews itself does not block others or the host, and NaN is rejected', async (t) => {
  const runtime = manualRuntime()
  const queue = new TimerQueue(runtime.clock, runtime.scheduler)
  class Renewing extends Deadline {
    times = 0
    expire(): void {
      if (++this.times < 100) queue.add(this, 0)
    }
  }
  const renewing = new Renewing()
  queue.add(renewing, 0)
  const times: number[] = []
  queue.after(0, () => times.push(renewing.times))
  runtime.scheduler.after(0, () => times.push(renewing.times))

  await runtime.settle()

  t.deepEqual(times, [1, 1])
  t.is(renewing.times, 100)
  for (const delayMs of [Number.NaN, undefined as never])
    t.throws(() => queue.add(new Renewing(), delayMs), { instanceOf: RangeError, message: /got (NaN|undefined)/ })
  t.is(queue.size, 0)
})

test('a timer reads the arrived input first after a stall of the process, but not when it is merely busy', (t) => {
  let nowMs = 0
  const tasks: (() => void)[] = []
  const queueTask = (task: () => void): void => void tasks.push(task)
  const scheduler = {
    defer: queueTask,
    yield: queueTask,
    after: (_: number, task: () => void) => {
      queueTask(task)
      return { cancel: () => {} }
    },
  }
  const queue = new TimerQueue({ now: () => nowMs, wall: () => nowMs }, scheduler)
  for (const [lateMs, turns] of [
    [5, 1],
    [500, 3],
  ] as const) {
    let isOver = false
    queue.after(20, () => {
      isOver = true
    })
    nowMs += 20 + lateMs
    let taken = 0
    for (; !isOver; taken++, nowMs += 5) tasks.shift()!()
    t.is(taken, turns, `${lateMs} ms late`)
  }
})

test('a deadline of any length expires at its own instant, and an infinite one never', async (t) => {
  const runtime = manualRuntime()
  const queue = new TimerQueue(runtime.clock, runtime.scheduler)
  const log: string[] = []
  const delays = [2 ** 31 + 5, 2 ** 36 - 1, 2 ** 36, 2 ** 36 + 7, 3 * 2 ** 36 + 1, Number.POSITIVE_INFINITY]
  await runtime.advance(2 ** 33 + 3)
  const startMs = runtime.clock.now()
  for (const delayMs of delays)
    queue.after(delayMs, () => log.push(`${delayMs} after ${runtime.clock.now() - startMs}`))

  await runtime.advance(2 ** 39)

  t.deepEqual(
    log,
    delays.slice(0, -1).map((delayMs) => `${delayMs} after ${delayMs}`),
  )
  t.is(queue.size, 1)
})

// The host's timers are replaced: no other test of this file may run meanwhile.
test.serial('startTimer takes any delay, though a timer of the host takes at most 2^31 - 1 ms', (t) => {
  const host = { setTimeout: globalThis.setTimeout, clearTimeout: globalThis.clearTimeout }
  t.teardown(() => Object.assign(globalThis, host))
  const timers = new Map<number, { readonly delayMs: number; readonly task: () => void }>()
  let last = 0
  Object.assign(globalThis, {
    setTimeout: (task: () => void, delayMs: number) => {
      timers.set(++last, { delayMs, task })
      return last
    },
    clearTimeout: (timer: number) => timers.delete(timer),
  })
  /** Lets the only timer go off. @returns how long it was */
  const fire = (): number => {
    const [[timer, { delayMs, task }]] = [...timers] as [[number, { delayMs: number; task: () => void }]]
    timers.delete(timer)
    task()
    return delayMs
  }

  for (const { scheduler } of [realRuntime(), pageRuntime()]) {
    for (const delayMs of [0, 2 ** 31 - 1, 2 ** 31, 25 * 86_400_000, 1e12]) {
      let isOver = false
      scheduler.after(delayMs, () => {
        isOver = true
      })
      let elapsedMs = 0
      while (!isOver) {
        const stepMs = fire()
        t.true(stepMs <= 2 ** 31 - 1)
        elapsedMs += stepMs
      }
      t.is(elapsedMs, delayMs)
    }
    const cancelled = scheduler.after(1e12, () => t.fail())
    for (let i = 0; i < 3; i++) fire()
    cancelled.cancel()
    t.is(timers.size, 0)
  }
})

test('manualRuntime advances time only on request, and runs each task at its own instant', async (t) => {
  const { clock, scheduler, advance, settle } = manualRuntime()
  const log: string[] = []
  scheduler.after(20, () => log.push(`b ${clock.now()}`))
  scheduler.after(10, () => {
    log.push(`a ${clock.now()}`)
    scheduler.after(5, () => log.push(`nested ${clock.now()}`))
  })
  const cancelled = scheduler.after(10, () => log.push('never'))
  cancelled.cancel()
  scheduler.yield(() => log.push(`yielded ${clock.now()}`))
  scheduler.defer(() => log.push(`deferred ${clock.now()}`))
  const wall = clock.wall()

  await settle()
  t.deepEqual(log.splice(0), ['deferred 0', 'yielded 0'])
  await advance(30)

  t.deepEqual(log, ['a 10', 'nested 15', 'b 20'])
  t.is(clock.now(), 30)
  t.is(clock.wall() - wall, 30)
})

const KNOWN = {
  seed1: [3739678614, 2725338478, 3923878172, 553],
  seed2: [2239449716, 3742238823, 3861731959, 548],
  stream: [1251048266, 2571316912],
  id: 'WA8bdaKrsOIIVNfEQRSqp',
  hashes: [2872998923, 444641715, 2945316672, 4283491584],
}

test('MessageTurns runs tasks in order, each in a macrotask of its own', async (t) => {
  const channel = new MessageChannel()
  const turns = new MessageTurns(channel)
  const seen: string[] = []
  const note = (what: string) => (): void => {
    seen.push(what)
    void Promise.resolve().then(() => seen.push(`after ${what}`))
  }

  turns.add(note('first'))
  turns.add(() => {
    note('second')()
    turns.add(note('third'))
  })
  await new Promise<void>((resolve) => turns.add(() => turns.add(resolve)))
  channel.port1.close()

  t.deepEqual(seen, ['first', 'after first', 'second', 'after second', 'third', 'after third'])
})

const newFolder = (): Promise<string> => mkdtemp(join(tmpdir(), 'troupe-disk-'))

diskContract(test, 'node', async () => {
  const folder = await newFolder()
  return { disk: nodeDisk(folder), restart: () => nodeDisk(folder), close: () => rm(folder, { recursive: true }) }
})

test('nodeDisk makes its folder and the parents when first needed, and its files are files of the host', async (t) => {
  const above = await newFolder()
  t.teardown(() => rm(above, { recursive: true }))
  const disk = nodeDisk(join(above, 'a', 'b'))
  t.deepEqual(await readdir(above), [])

  const file = await disk.open('log')
  await file.append(Uint8Array.of(104, 105))
  await Promise.all([file.sync(), disk.sync(), file.close()])

  t.is(await readFile(join(above, 'a', 'b', 'log'), 'utf8'), 'hi')
})

test('prepared space is zeros after the end of a file, which later appends fill, and truncate and close remove', async (t) => {
  const folder = await newFolder()
  t.teardown(() => rm(folder, { recursive: true }))
  const stored = () => readFile(join(folder, 'log'), 'latin1')
  const file = await nodeDisk(folder).open('log')
  const write = (text) => Promise.all([file.append(Buffer.from(text), true), file.sync()])
  file.prepareSpace()

  await write('ab')
  const { length } = await stored()
  await write('cd')

  t.true(length > 4 && (await stored()) === 'abcd'.padEnd(length, '\0'))
  t.is(file.sizeBytes, 4)
  await file.truncate(3)
  t.is((await stored()).length, 3)
  await write('e')
  await file.close()
  t.true((await stored()) === 'abce')
})

const withProc = existsSync('/proc') ? test : test.skip
withProc('a folder that the host never makes is DISK_FAILED, not waited for', async (t) => {
  for (const folder of ['/proc/troupe', '/proc/troupe/below'])
    await t.throwsAsync(nodeDisk(folder).list(), { instanceOf: DiskFailedError, message: /make the folder: .*\/proc/ })
})

test('list leaves out folders and files with invalid names', async (t) => {
  const folder = await newFolder()
  t.teardown(() => rm(folder, { recursive: true }))
  await mkdir(join(folder, 'below'))
  await writeFile(join(folder, '.hidden'), '')
  await writeFile(join(folder, 'mine'), '')

  t.deepEqual(await nodeDisk(folder).list(), ['mine'])
})

test('a host error becomes DISK_FAILED with the error as its cause, and the next call works', async (t) => {
  const folder = await newFolder()
  t.teardown(() => rm(folder, { recursive: true }))
  await mkdir(join(folder, 'below'))
  await writeFile(join(folder, 'file'), '')
  const disk = nodeDisk(folder)

  const error = await t.throwsAsync(disk.open('below'), { instanceOf: DiskFailedError, message: /open "below"/ })
  t.like(error, { code: 'DISK_FAILED', file: 'below', cause: { code: 'EISDIR' } })
  await t.throwsAsync(nodeDisk(join(folder, 'file', 'x')).list(), { instanceOf: DiskFailedError, message: /folder/ })
  await t.throwsAsync(disk.remove('gone'), { instanceOf: FileNotFoundError })
  const file = await disk.open('file')
  t.is(file.sizeBytes, 0)
  await file.close()
})

const onLinux = existsSync('/dev/full') ? test : test.skip
onLinux('a host without room is DISK_FULL, and where the file cannot be cut back it takes nothing more', async (t) => {
  const folder = await newFolder()
  t.teardown(() => rm(folder, { recursive: true }))
  await symlink('/dev/full', join(folder, 'full'))
  const file = await nodeDisk(folder).open('full')

  await t.throwsAsync(file.append(Uint8Array.of(1)), { instanceOf: DiskFullError, message: /append to "full"/ })
  t.is(file.sizeBytes, 0)
  t.regex(new DiskFullError(null, 'make').message, /not enough disk space to make the folder;/)
  for (const call of [file.append(Uint8Array.of(1)), file.sync(), file.truncate(0)])
    await t.throwsAsync(call, { instanceOf: DiskFailedError, message: /an earlier operation on the file failed/ })
  t.deepEqual(await file.read(0, 9), new Uint8Array(0))
  await file.close()
})

onLinux('an append replaces the sync after it only if the rest of the file is durable', async (t) => {
  const folder = await newFolder()
  t.teardown(() => rm(folder, { recursive: true }))
  const disk = nodeDisk(folder)
  const file = await disk.open('log')
  const probe = await open(folder)
  const handles = Object.getPrototypeOf(probe) as FileHandle
  await probe.close()
  const { datasync } = handles
  let syncs = 0
  handles.datasync = async function (this: FileHandle) {
    if ((await readlink(`/proc/self/fd/${this.fd}`)).includes(basename(folder))) syncs++
    return datasync.call(this)
  }
  t.teardown(() => {
    handles.datasync = datasync
  })
  const syncsAfterAppend = async (byte: number): Promise<number> => {
    await file.append(Uint8Array.of(byte), true)
    await file.sync()
    return syncs
  }

  t.is(await syncsAfterAppend(1), 1)
  await disk.rename('log', 'renamed')
  t.is(await syncsAfterAppend(2), 1)
  await file.append(Uint8Array.of(3))
  t.is(await syncsAfterAppend(4), 2)
  await file.truncate(3)
  t.is(await syncsAfterAppend(5), 3)
  t.is(await syncsAfterAppend(6), 3)
  await file.close()
  t.deepEqual([...(await readFile(join(folder, 'renamed')))], [1, 2, 3, 5, 6])
})

onLinux('waiting syncs and listings of a folder share one call, unless a name changes between them', async (t) => {
  const folder = await newFolder()
  t.teardown(() => rm(folder, { recursive: true }))
  const disk = nodeDisk(folder)
  await (await disk.open('a')).close()
  const before = [disk.list(), disk.list()]
  const first = disk.sync()
  t.is(disk.sync(), first)
  const renamed = disk.rename('a', 'b')
  const second = disk.sync()
  t.not(second, first)
  const after = disk.list()
  await Promise.all([first, renamed, second])
  t.deepEqual(await Promise.all([...before, after]), [['a'], ['a'], ['b']])
  t.not(await before[0], await before[1])
  const third = disk.sync()
  t.not(third, second)
  await third
})

onLinux('after a failed sync a file is still read and takes nothing more', async (t) => {
  const folder = await newFolder()
  t.teardown(() => rm(folder, { recursive: true }))
  await symlink('/dev/full', join(folder, 'full'))
  const file = await nodeDisk(folder).open('full')

  await t.throwsAsync(file.sync(), { instanceOf: DiskFailedError, message: /sync "full"/ })
  await t.throwsAsync(file.append(new Uint8Array(0)), { instanceOf: DiskFailedError, message: /earlier/ })
  t.deepEqual(await file.read(0, 9), new Uint8Array(0))
  await file.close()
})

test('a lock is free although its file names a process that runs: a crashed one may have had the same id', async (t) => {
  const folder = await newFolder()
  t.teardown(() => rm(folder, { recursive: true }))
  await writeFile(join(folder, '.log.lock'), `process ${process.pid} on ${hostname()}, which is gone`)

  const lock = await nodeDisk(folder).lock!('log')
  t.is(await readFile(join(folder, '.log.lock'), 'utf8'), `process ${process.pid} on ${hostname()}`)
  const error = await t.throwsAsync(nodeDisk(folder).lock!('log'), { instanceOf: FileInUseError })
  t.is(error!.owner, `process ${process.pid} on ${hostname()}`)
  await lock.release()
})

test('nodeDisk rejects an empty path', (t) => {
  t.throws(() => nodeDisk(''), { instanceOf: InvalidOptionError })
})

test('skip of a manual runtime runs a periodic task once, late', async (t) => {
  const { clock, scheduler, skip, advance } = manualRuntime()
  const times: number[] = []
  const tick = (): void => void scheduler.after(1_000, () => times.push(clock.now()) && tick())
  tick()

  await skip(1e9)
  await advance(1_000)

  t.deepEqual(times, [1e9, 1e9 + 1_000])
})

test('a manual runtime does not wait for the promise of an async timer', async (t) => {
  const runtime = manualRuntime()
  const times = []
  // biome-ignore lint/nursery/noMisusedPromises: the returned promise is the subject of the test
  runtime.scheduler.after(10, async () => {
    await new Promise((resolve) => runtime.scheduler.after(10, resolve))
    times.push(runtime.clock.now())
  })
  await runtime.advance(30)
  t.deepEqual(times, [20])
})
