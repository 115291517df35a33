import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { actor, createSystem, DiskFullError, type LogSink, protocol } from '@troupe/core'
import { DataCodec } from '@troupe/core/internal/network'
import { nodeDisk } from '@troupe/core/node-disk'
import { slowTest, times } from '@troupe/test-tools/slow-suite'
import { manualRuntime } from '@troupe/testkit'
import test from 'ava'
import { Map as ImmutableMap } from 'immutable'
import { within } from '../../testing/within.ts'
import type { RaftMachine } from '../index.ts'
import { raftClient } from './client-actor.ts'
import type { Entry } from './core/raft-log.ts'
import type { RaftEvent } from './events.ts'
import { raftGroup } from './group.ts'
import { raft } from './raft.ts'
import { SessionMachine } from './sessions.ts'
import { SnapshotSchedule } from './snapshot-schedule.ts'
import { piecesOf, readState } from './state-pieces.ts'
import { diskRaftStorage } from './storage/disk.ts'
import { memoryRaftStorage } from './storage/memory.ts'
import type { RaftStorage, StateChunks } from './storage.ts'

type Row = readonly [key: string, value: unknown]
type Table = RaftMachine<readonly Row[], number, string, unknown>

/** Keeps its state in one value. */
function plain(): Table {
  let rows = new Map<string, unknown>()
  return {
    apply(added) {
      for (const [key, value] of added) rows.set(key, value)
      return rows.size
    },
    query: (key) => (key === 'size' ? rows.size : rows.get(key)),
    snapshot: () => [...rows],
    restore: (snapshot) => {
      rows = new Map(snapshot as Row[])
    },
  }
}

/** Keeps its state in rows. */
function table(): Table {
  let rows = ImmutableMap<string, unknown>()
  return {
    apply(added) {
      rows = rows.withMutations((all) => {
        for (const [key, value] of added) all.set(key, value)
      })
      return rows.size
    },
    query: (key) => (key === 'size' ? rows.size : rows.get(key)),
    snapshot: () => [...rows],
    restore: (snapshot) => {
      rows = ImmutableMap(snapshot as Row[])
    },
    rows: () => rows,
    async restoreRows(all) {
      const restored = rows.asMutable()
      for await (const [key, value] of all as AsyncIterable<Row>) restored.set(key, value)
      rows = restored.asImmutable()
    },
  }
}

const codec = new DataCodec()
const pause = (): Promise<void> => new Promise((resolve) => setImmediate(resolve))
const machineOf = (make: () => Table): SessionMachine => new SessionMachine(make as never, ['a', 'b'])

async function saved(machine: SessionMachine, change: () => void = () => {}): Promise<Uint8Array[]> {
  const state = piecesOf(machine, codec, pause)
  change()
  const pieces: Uint8Array[] = []
  for await (const piece of state) pieces.push(piece)
  return pieces
}

slowTest('a state of rows is saved as it was when the snapshot began, and restored with its sessions', async (t) => {
  const machine = machineOf(table)
  const rows = Array.from({ length: 5_000 }, (_, i): Row => [`key ${i}`, { text: 'ü'.repeat(i % 150) }])
  machine.apply([0, rows], 1)
  machine.apply([1], 2)
  machine.apply([2, 2, 1, 0, [['large', new Uint8Array(1_000_000)]]], 3)

  const pieces = await saved(machine, () => machine.apply([0, [['key 4999', 'changed meanwhile']]], 4))
  // In other pieces than they were written in: a storage may do that.
  const bytes = Buffer.concat(pieces)
  const others = Array.from({ length: Math.ceil(bytes.length / 30_001) }, (_, i) =>
    Uint8Array.from(bytes.subarray(i * 30_001, (i + 1) * 30_001)),
  )
  for (const state of [pieces, others]) {
    const restored = machineOf(table)
    const install = await readState(restored, codec, state, pause)
    t.is(restored.query('size'), 0)
    install()
    t.is(restored.query('size'), 5_001)
    t.deepEqual(restored.query('key 4999'), rows[4_999]![1])
    // `deepEqual` takes a second for as many bytes.
    t.is(Buffer.compare(restored.query('large') as Uint8Array, new Uint8Array(1_000_000)), 0)
    t.deepEqual(restored.founders, ['a', 'b'])
    t.deepEqual(restored.apply([2, 2, 1, 0, []], 5), { result: 5_001 }, 'done once')
  }
  t.true(Math.max(...pieces.map(({ length }) => length)) <= 256 * 1024)
})

test('a machine with rows reads a snapshot of one value', async (t) => {
  const before = machineOf(plain)
  before.apply([0, [['a', 1]]], 1)
  const after = machineOf(table)

  const install = await readState(after, codec, await saved(before), pause)
  install()

  t.is(after.query('a'), 1)
})

test('a machine without rows and an older version refuse a snapshot with the reason', async (t) => {
  const pieces = await saved(machineOf(table))
  await t.throwsAsync(readState(machineOf(plain), codec, pieces, pause), { message: /restoreRows/ })
  await t.throwsAsync(readState(machineOf(table), codec, [pieces[0]!.subarray(0, -1)], pause), {
    message: /ends in the middle of a row/,
  })

  const newer = codec.encode({ version: 2 })
  const state = [Uint8Array.of(0, 0, 0, newer.length, ...newer)]
  await t.throwsAsync(readState(machineOf(table), codec, state, pause), { message: /newer version of Troupe/ })
  t.throws(() => machineOf(() => ({ ...plain(), rows: () => [] })), {
    message: /implements restoreRows, because it implements rows/,
  })
})

slowTest('other work goes on after each 10,000 rows of a large state', async (t) => {
  const machine = machineOf(table)
  machine.apply([0, Array.from({ length: 100_000 }, (_, i): Row => [`key ${i}`, i])], 1)
  let seen = 0
  let most = 0
  const counting = (rows: AsyncIterable<unknown> | Iterable<unknown>) =>
    (async function* () {
      for await (const row of rows) {
        seen++
        yield row
      }
    })()
  const counted = async (): Promise<void> => {
    most = Math.max(most, seen)
    seen = 0
    await pause()
  }
  const counter = (): Table => {
    const made = table()
    return { ...made, restoreRows: (rows) => made.restoreRows!(counting(rows)) }
  }

  const pieces: Uint8Array[] = []
  let pauses = 0
  for await (const piece of piecesOf(machine, codec, async () => void pauses++)) pieces.push(piece)
  await readState(machineOf(counter), codec, pieces, counted)

  t.true(pauses >= 10, `${pauses} pauses`)
  t.true(most > 0 && most <= 10_000, `${most} rows without a pause`)
})

test.serial('a member goes on when a row cannot be encoded [real time]', async (t) => {
  const Rows = raftGroup<readonly Row[], number, string, unknown>('rows')
  const logged: string[] = []
  const log: LogSink = (_level, _path, message) => void logged.push(message)
  // A busy machine takes its time.
  const system = await createSystem({ name: 'a', askTimeoutMs: 60_000, log })
  t.teardown(() => system.stop())
  const broken = (): Table => {
    const made = table()
    return { ...made, rows: () => (made.query('size') === 0 ? [] : [() => {}]) }
  }
  const member = system.spawn(raft(Rows, broken, { id: 'a', members: ['a'], inMemory: true, snapshotEvery: 2 }))

  for (let i = 1; i < 10; i++) t.is(await member.ask('write', [[`${i}`, i]], { timeoutMs: 60_000 }), i)

  t.regex(logged.join(), /cannot encode a snapshot/)
})

test.serial(
  'a member whose machine finds no room on its disk starts again, and applies the operation [real time]',
  async (t) => {
    const Rows = raftGroup<readonly Row[], number, string, unknown>('rows')
    const system = await createSystem({ name: 'a', askTimeoutMs: 60_000, log: false })
    t.teardown(() => system.stop())
    let failures = 0
    const full = (): Table => {
      const made = table()
      const apply = (rows: readonly Row[]): number => {
        if (rows[0]![0] === 'b' && failures++ < 2) throw new DiskFullError('rows', 'change')
        return made.apply(rows)
      }
      return { ...made, apply }
    }
    system.spawn(raft(Rows, full, { id: 'a', members: ['a'], inMemory: true }))
    const client = system.spawn(raftClient(Rows))

    t.is(await client.ask('write', [['a', 1]]), 1)
    t.is(await client.ask('write', [['b', 2]]), 2)
    t.is(failures, 3)
  },
)

test.serial('a member stores the pieces of a snapshot as they arrive [real time]', async (t) => {
  const Rows = raftGroup<readonly Row[], number, string, unknown>('rows')
  const system = await createSystem({ name: 'a', askTimeoutMs: 60_000, log: false })
  t.teardown(() => system.stop())
  let sent = 0
  let sentBefore = 0
  const counted = async function* (state: StateChunks): AsyncGenerator<Uint8Array> {
    for await (const piece of state) {
      sent++
      yield piece
    }
  }
  const slow = async function* (state: StateChunks): AsyncGenerator<Uint8Array> {
    for await (const piece of state) {
      yield piece
      if (sentBefore > 0) continue
      for (let turns = 0; turns < 200; turns++) await pause()
      sentBefore = sent
    }
  }
  const storage = (write: typeof slow, read: typeof slow): RaftStorage => {
    const inner = memoryRaftStorage()
    return {
      load: () => inner.load(),
      write: (persist) => inner.write(persist),
      writeSnapshot: (id, state) => inner.writeSnapshot(id, id.index < 20 ? state : write(state)),
      readSnapshot: async () => {
        const stored = await inner.readSnapshot()
        return stored && { ...stored, state: read(stored.state) }
      },
      compact: (index) => inner.compact(index),
      close: () => inner.close(),
    }
  }
  const plainly = async function* (state: StateChunks) {
    yield* state
  }
  const options = { snapshotEvery: 10 }
  const first = system.spawn(
    raft(Rows, table, { id: 'a', members: ['a'], storage: storage(plainly, counted), ...options }),
  )
  for (let i = 0; i < 40; i++) await first.ask('write', [[`${i}`, new Uint8Array(100_000)]])
  // A snapshot that is due while another one is being saved is skipped.
  while ((await first.ask('status')).snapshot.index < 40) await first.ask('write', []).then(pause)
  const second = system.spawn(raft(Rows, table, { id: 'b', storage: storage(slow, plainly), ...options }))
  await first.ask('change', { steps: [{ to: 'learner', id: 'b' }], transition: 'auto' })

  while ((await second.ask('staleRead', 'size')) !== 40) await pause()
  t.true(sent >= 10, `${sent} pieces`)
  t.true(sentBefore > 0 && sentBefore <= 3, `${sentBefore} pieces were sent before the first one was stored`)
})

slowTest('a member saves its rows on disk, and starts again with them [real time]', async (t) => {
  const Rows = raftGroup<readonly Row[], number, string, unknown>('rows')
  const folder = await mkdtemp(join(tmpdir(), 'troupe-rows-'))
  const system = await createSystem({ name: 'a', askTimeoutMs: 60_000, log: false })
  t.teardown(() => system.stop().then(() => rm(folder, { recursive: true })))
  let applied = 0
  const counted = (): Table => {
    const made = table()
    return {
      ...made,
      apply: (rows) => {
        applied++
        return made.apply(rows)
      },
    }
  }
  let taken = (): void => {}
  const isTaken = new Promise<void>((resolve) => (taken = resolve))
  const onEvent = ({ type }: RaftEvent): void => {
    if (type === 'snapshot-taken') taken()
  }
  const start = () => {
    const storage = diskRaftStorage(nodeDisk(folder), 'rows')
    return system.spawn(raft(Rows, counted, { id: 'a', members: ['a'], storage, snapshotEvery: 100, onEvent }))
  }

  const first = start()
  const size = times(100, 5_000)
  for (let i = 0; i < 150; i++) {
    await first.ask(
      'write',
      Array.from({ length: size }, (_, j): Row => [`${i}/${j}`, i + j]),
      { timeoutMs: 60_000 },
    )
  }
  await isTaken
  await system.stop(first)
  applied = 0
  const second = start()

  t.is(await second.ask('read', 'size', { timeoutMs: 60_000 }), 150 * size)
  t.is(await second.ask('read', '149/1'), 150)
  t.true(applied <= 100, `${applied} operations were applied again`)
})

slowTest('a member compacts its log by size, when large operations replace a small state [real time]', async (t) => {
  const MIB = 1024 * 1024
  const Rows = raftGroup<readonly Row[], number, string, unknown>('rows')
  const system = await createSystem({ name: 'a', askTimeoutMs: 60_000, log: false })
  t.teardown(() => system.stop())
  const member = system.spawn(raft(Rows, table, { id: 'a', members: ['a'], inMemory: true }))
  // Many small entries first: their average size says nothing about the next ones.
  await Promise.all(Array.from({ length: 1_000 }, (_, i) => member.ask('write', [['small', i]])))
  const value = new Uint8Array(MIB)
  const sizes: number[] = []
  for (let i = 0; i < 100; i++) {
    await member.ask('write', [['large', value]])
    // Lets a snapshot go on, as a disk or a connection would.
    await pause()
    sizes.push(Math.round((await member.ask('status')).log.bytes / MIB))
  }
  t.true(Math.max(...sizes) < 70, `the log had ${sizes.join()} MiB`)
  t.true(
    Math.min(...sizes.slice(20)) >= 1,
    'entries of the size of the state stay for members that are slightly behind',
  )
})

slowTest(
  'members save a large state one after the other, each when the log has a quarter to a half of its size',
  (t) => {
    const members = ['a', 'b', 'c']
    const configuration = { voters: members, outgoing: [], learners: [], nextLearners: [], leavesItself: false }
    const stateBytes = 100_000_000
    const due: { id: string; index: number }[] = []
    const schedules = members.map((id) => [id, new SnapshotSchedule(id, 1_000, 0)] as const)
    for (let index = 100; index <= 3_000_000; index += 100) {
      // A burst of small operations does not bring the members out of step.
      const data = new Uint8Array(index % 500_000 < 3_000 ? 10 : 100)
      const entries = Array.from({ length: 100 }, (_, i): Entry => ({ term: 1, index: index - i, data, change: null }))
      for (const [id, schedule] of schedules)
        if (schedule.isDue(entries, index, configuration, stateBytes)) due.push({ id, index })
    }
    const order = due.map(({ id }) => id).join('')
    t.true('abcabc'.repeat(order.length).includes(order) && order.length > 25, order)
    for (const [i, { id, index }] of due.entries()) {
      // With its number and its term an entry takes 120 bytes.
      if (i >= 1) t.true((index - due[i - 1]!.index) * 120 > stateBytes / 4 / 3.1, `${id} at ${index}`)
      if (i >= 3) t.true((index - due[i - 3]!.index) * 120 < stateBytes / 2, `${id} at ${index}`)
    }
  },
)

test('other work goes on while a member that starts applies a long log, and its reads wait', async (t) => {
  const runtime = manualRuntime()
  let usedMs = 0
  const clock = { ...runtime.clock, now: () => runtime.clock.now() + usedMs }
  const system = await createSystem({ name: 'a', runtime: { ...runtime, clock }, log: false })
  let applied = 0
  /** The number of operations between two turns of another actor. */
  const portions: number[] = []
  const other = system.spawn(
    actor(protocol<{ look: (seen: number) => void }>('other'), (ctx) => ({
      look: (seen) => {
        portions.push(applied - seen)
        if (applied < 300) ctx.self.tell('look', applied)
      },
    })),
  )
  const slow = (): Table => {
    const made = plain()
    const apply = (rows: readonly Row[]): number => {
      usedMs++
      if (++applied === 1) other.tell('look', 0)
      return made.apply(rows)
    }
    return { ...made, apply }
  }
  const Rows = raftGroup<readonly Row[], number, string, unknown>('rows')
  const storage = memoryRaftStorage()
  const start = () => system.spawn(raft(Rows, slow, { id: 'a', members: ['a'], storage }))
  const first = start()
  const writes = Array.from({ length: 300 }, (_, i) => first.ask('write', [[`${i}`, 'x'.repeat(1_000)]]))
  await within(runtime, Promise.all(writes))
  // The commit index is saved at the latest when the member stops.
  await within(runtime, system.stop(first))

  applied = 0
  portions.length = 0
  const second = start()
  const stale = second.ask('staleRead', 'size')
  t.is(await within(runtime, second.ask('read', 'size')), 300)

  t.is(await stale, 300)
  t.is(applied, 300)
  t.true(Math.max(...portions) <= 50, `${portions}`)
  await within(runtime, system.stop())
})

slowTest(
  'a member catches up although its storage kept the first piece of a snapshot waiting for a long time',
  async (t) => {
    const runtime = manualRuntime()
    const system = await createSystem({ name: 'a', runtime, log: false })
    const Rows = raftGroup<readonly Row[], number, string, unknown>('rows')
    const inner = memoryRaftStorage()
    let isBusy = true
    const storage: RaftStorage = {
      load: () => inner.load(),
      write: (persist) => inner.write(persist),
      async writeSnapshot(id, state) {
        while (isBusy && id.index > 0) await new Promise<void>((resolve) => system.after(1_000, resolve))
        return inner.writeSnapshot(id, state)
      },
      readSnapshot: () => inner.readSnapshot(),
      compact: (index) => inner.compact(index),
      close: () => inner.close(),
    }
    const first = system.spawn(
      raft(Rows, table, { id: 'a', members: ['a'], storage: memoryRaftStorage(), snapshotEvery: 10 }),
    )
    for (let i = 0; i < 40; i++) await within(runtime, first.ask('write', [[`${i}`, new Uint8Array(100_000)]]))
    await runtime.advance(100)
    const second = system.spawn(raft(Rows, table, { id: 'b', storage }))
    await within(runtime, first.ask('change', { steps: [{ to: 'learner', id: 'b' }], transition: 'auto' }))
    await runtime.advance(45_000)
    isBusy = false
    await runtime.advance(25_000)

    t.is(await within(runtime, second.ask('staleRead', 'size')), 40)
  },
)

slowTest('a member gets its snapshot although the leader loses and regains its role during the transfer', async (t) => {
  const runtime = manualRuntime()
  const system = await createSystem({ name: 'a', runtime, log: false })
  const Rows = raftGroup<readonly Row[], number, string, unknown>('rows')
  const inner = memoryRaftStorage()
  async function* slowly(state: StateChunks): AsyncGenerator<Uint8Array> {
    for await (const piece of state) {
      await new Promise<void>((resolve) => system.after(500, resolve))
      yield piece
    }
  }
  const storage: RaftStorage = {
    load: () => inner.load(),
    write: (persist) => inner.write(persist),
    writeSnapshot: (id, state) => inner.writeSnapshot(id, id.index > 0 ? slowly(state) : state),
    readSnapshot: () => inner.readSnapshot(),
    compact: (index) => inner.compact(index),
    close: () => inner.close(),
  }
  const [a, b] = ['a', 'b'].map((id) =>
    system.spawn(raft(Rows, table, { id, members: ['a', 'b'], storage: memoryRaftStorage(), snapshotEvery: 10 })),
  )
  for (let i = 0; i < 40; i++) await within(runtime, a.ask('write', [[`${i}`, new Uint8Array(100_000)]]))
  await within(runtime, a.ask('transfer', 'a'))
  await runtime.advance(100)
  const late = system.spawn(raft(Rows, table, { id: 'c', storage }))
  await within(runtime, a.ask('change', { steps: [{ to: 'learner', id: 'c' }], transition: 'auto' }))
  await runtime.advance(1_200)
  for (const to of ['b', 'a']) {
    await within(runtime, b.ask('transfer', to))
    await runtime.advance(20)
  }
  await runtime.advance(30_000)

  t.is(await within(runtime, late.ask('staleRead', 'size')), 40)
})
