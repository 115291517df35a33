import { isDeepStrictEqual } from 'node:util'
import {
  type Actor,
  actor,
  createSystem,
  InvalidOptionError,
  type Random,
  type Ref,
  UnknownOptionError,
} from '@troupe/core'
import { DataCodec } from '@troupe/core/internal/network'
import { anyKey, anyText } from '@troupe/test-tools/any-character'
import { anyValue } from '@troupe/test-tools/any-value'
import { slowTest, times } from '@troupe/test-tools/slow-suite'
import {
  type DiskModel,
  type HistoryEvent,
  type ManualRuntime,
  manualRuntime,
  registerModel,
  SimulatedDisk,
  World,
  within,
} from '@troupe/testkit'
import { checkLinearizable } from '@troupe/testkit/internal'
import test from 'ava'
import * as fc from 'fast-check'
import { recordOf } from '../consensus/raft/storage/file-record.ts'
import { diskEntries, quorumRegister, type RegisterEntry, RegisterReplica, registerReplica } from './index.ts'
import { QuorumRegister } from './quorum-register.ts'
import { NoMajorityError } from './replica-set.ts'

// Entries on disk

slowTest('diskEntries: after any crash and failed sync each key has its last saved value or a later one', async (t) => {
  for (let seed = 1; seed <= times(20, 1_000); seed++) {
    const { runtime, disk, start, settle } = stage(seed, { failedSyncPerMillion: seed % 2 === 0 ? 0 : 100_000 })
    const { random } = runtime
    const saved = new Map<string, number>()
    for (let life = 0, n = 0; life < 4; life++) {
      const entries = start()
      const loaded = await settle(Promise.resolve(entries.load())).then(
        (all) => new Map(all),
        () => null,
      )
      for (const [key, least] of saved) t.true(loaded === null || loaded.get(key)! >= least, `seed ${seed}: ${key}`)
      for (let i = random.below(30); i > 0 && loaded !== null; i--) {
        const key = `k${random.below(5)}`
        const value = ++n
        Promise.resolve(entries.save(key, value)).then(
          () => saved.set(key, Math.max(value, saved.get(key) ?? 0)),
          () => {},
        )
        await runtime.advance(random.below(3))
      }
      disk.crash()
    }
  }
})

slowTest('diskEntries: any key and value are the same after a restart', async (t) => {
  const entries = fc.uniqueArray(fc.tuple(anyKey, anyValue(anyText)), { selector: ([key]) => key, maxLength: 10 })
  await fc.assert(
    fc.property(entries, async (saved) => {
      const { start, settle } = stage(1)
      const before = start()
      await settle(Promise.resolve(before.load()))
      await settle(Promise.all(saved.map(([key, value]) => before.save(key, value as number))))
      t.true(isDeepStrictEqual(await settle(Promise.resolve(start().load())), new Map(saved)))
    }),
    { numRuns: times(20, 200) },
  )
})

test('diskEntries: load fails with ENTRIES_DAMAGED when a durable entry is damaged', async (t) => {
  let damaged = 0
  for (let seed = 1; seed <= 20; seed++) {
    const { disk, start, settle } = stage(seed)
    const entries = start()
    await settle(Promise.resolve(entries.load()))
    for (let i = 0; i < 10; i++) await settle(Promise.resolve(entries.save(`k${i}`, 1)))
    disk.crash()
    await settle(Promise.resolve(start().load()))
    disk.crash()
    disk.setModel({ corruptedReadPerMillion: 1_000_000 })
    const loaded = await settle(Promise.resolve(start().load())).catch((error) => error)
    if (loaded.code === 'ENTRIES_DAMAGED') damaged++
    else t.is(loaded.size, 10)
  }
  t.true(damaged > 15)
})

test('diskEntries: a file without a format is of preview 1 and opens; one of a newer format is NEWER_FORMAT', async (t) => {
  const codec = new DataCodec()
  for (const [head, isNewer] of [[[0, 1], false] as const, [[0, 1, 2], true] as const]) {
    const { runtime, disk, start, settle } = stage(1)
    const file = await settle(disk.mount(runtime.scheduler).open('entries'))
    const first = recordOf(codec, 0, head, [])
    await settle(file.append(first))
    await settle(file.append(recordOf(codec, first.length, [first.length, 'k', 7], [])))
    const loading = settle(Promise.resolve(start().load()))
    if (isNewer) await t.throwsAsync(loading, { code: 'NEWER_FORMAT' })
    else t.deepEqual(await loading, new Map([['k', 7]]))
  }
})

function stage(seed: number, model: Partial<DiskModel> = {}) {
  const runtime = manualRuntime(seed)
  const disk = new SimulatedDisk({ random: runtime.random.stream('disk'), model })
  const start = () => diskEntries<number>(disk.mount(runtime.scheduler), 'entries')
  return { runtime, disk, start, settle: <T>(answer: Promise<T>) => within(runtime, answer) }
}

// Registers with quorums

test('every client reads the last write or delete, and keys lists the keys that have a value', async (t) => {
  const { runtime, replicas, client } = await cluster(3)
  const a = client('a')
  const b = client('b')

  await within(runtime, a.write('/x/1', 'one'))
  await within(runtime, b.write('/x/2', { size: 2 }))
  await within(runtime, b.write('/y', 3))
  await within(runtime, a.delete('/y'))

  t.is(await within(runtime, b.read('/x/1')), 'one')
  t.deepEqual(await within(runtime, a.read('/x/2')), { size: 2 })
  t.is(await within(runtime, b.read('/y')), undefined)
  t.deepEqual(await within(runtime, a.keys()), ['/x/1', '/x/2'])
  t.deepEqual(await within(runtime, a.keys('/y')), [])
  t.is(replicas.length, 3)
})

test('a write acknowledged by a majority survives the crash of any minority', async (t) => {
  for (const lost of [0, 1, 2]) {
    const { runtime, system, replicas, client } = await cluster(3)
    await within(runtime, client('a').write('k', 1))

    await within(runtime, system.stop(replicas[lost]!))

    t.is(await within(runtime, client('b').read('k')), 1)
    await within(runtime, client('b').write('k', 2))
    t.is(await within(runtime, client('c').read('k')), 2)
  }
})

test('every operation fails with NO_MAJORITY and its outcome while a majority is missing', async (t) => {
  const { runtime, system, replicas, client } = await cluster(3)
  await within(runtime, system.stop(replicas[0]!))
  await within(runtime, system.stop(replicas[1]!))

  const error = await t.throwsAsync(within(runtime, client('a').write('k', 1)), { instanceOf: NoMajorityError })

  t.like(error, { code: 'NO_MAJORITY', outcome: 'not-sent', unavailable: 2, needed: 2 })
  await t.throwsAsync(within(runtime, client('a').read('k')), { instanceOf: NoMajorityError })
  await t.throwsAsync(within(runtime, client('a').keys()), { instanceOf: NoMajorityError })
})

test('a replica acknowledges an entry once it is saved, rejects it if that fails, and loads it after a restart', async (t) => {
  const runtime = manualRuntime()
  const system = await createSystem({ name: 'test', runtime, log: false })
  const disk = new Map<string, RegisterEntry>()
  let full = false
  const storage = {
    load: () => Promise.resolve([...disk]),
    save: (key: string, entry: RegisterEntry) =>
      full ? Promise.reject(new Error('disk full')) : Promise.resolve().then(() => void disk.set(key, entry)),
  }
  const first = system.spawn(registerReplica({ id: 'a', storage }))
  const register = (ref: Ref<RegisterReplica>): QuorumRegister => new QuorumRegister({ replicas: [ref], writer: 'w' })

  await within(runtime, register(first).write('k', 1))
  t.like(disk.get('k'), { value: 1, deleted: false })
  full = true
  const refused = await t.throwsAsync(within(runtime, register(first).write('k', 2)), { instanceOf: NoMajorityError })
  await within(runtime, system.stop(first))
  const second = system.spawn(registerReplica({ id: 'a', storage }))

  t.is(refused?.outcome, 'unknown')
  t.is(await within(runtime, register(second).read('k')), 1)
})

test('a storage of entries is closed when its replica stops, or when the node makes another one for the file', async (t) => {
  const { runtime, disk, settle } = stage(1)
  const system = await createSystem({ name: 'test', runtime, log: false })
  const mounted = disk.mount(runtime.scheduler)
  const [first, second] = [1, 2].map(() => diskEntries<RegisterEntry>(mounted, 'entries'))
  const start = (storage = first) => system.spawn(registerReplica({ id: 'a', storage: storage! }))
  const write = (ref: Ref<RegisterReplica>, value: number) =>
    settle(new QuorumRegister({ replicas: [ref], writer: 'w' }).write('k', value))
  const stopped = start()
  await write(stopped, 1)
  await settle(system.stop(stopped))
  const entry = { counter: 9, writer: 'w', deleted: false, value: 'late' }
  await t.throwsAsync(settle(Promise.resolve(first!.save('k', entry))), { code: 'FILE_CLOSED' })

  const earlier = start()
  await write(earlier, 2)
  const later = start(second)
  await write(later, 3)
  await t.throwsAsync(write(earlier, 4), { code: 'NO_MAJORITY' })
  await settle(system.stop())
  t.like(new Map(await settle(Promise.resolve(first!.load()))).get('k'), { value: 3 })
})

test('a replica whose file was cut short stops with one error, at any length that a crash does not explain', async (t) => {
  const { runtime, disk, start, settle } = stage(1)
  const entries = start()
  await settle(Promise.resolve(entries.load()))
  for (const key of 'abc') await settle(Promise.resolve(entries.save(key, 1)))
  await settle(Promise.resolve(start().load()))
  const file = await settle(disk.mount(runtime.scheduler).open('entries'))
  const whole = await settle(file.read(0, file.sizeBytes))
  for (let length = 1; length < whole.length; length += 7) {
    const mounted = disk.mount(runtime.scheduler)
    const cut = await settle(mounted.open('entries'))
    await settle(cut.truncate(0))
    await settle(cut.append(whole.subarray(0, length)))
    await settle(cut.close())
    const errors: string[] = []
    const log = (level: string, _path: string, message: string): void =>
      void (level === 'error' && errors.push(message))
    const system = await createSystem({ name: 'test', runtime, log })
    const ref = system.spawn(registerReplica({ id: 'a', storage: diskEntries(mounted, 'entries') }))
    await runtime.advance(60_000)

    t.is(errors.length, 1, `${length} of ${whole.length}`)
    await t.throwsAsync(settle(ref.ask('read', 'a')), { message: /the actor (has )?stopped/ })
    await settle(system.stop())
  }
})

test('a replica saves keys concurrently and the entries of one key in order, and stops when all are saved', async (t) => {
  const runtime = manualRuntime()
  const system = await createSystem({ name: 'test', runtime, log: false })
  const started: string[] = []
  const saves: (() => void)[] = []
  const storage = {
    load: () => [],
    save: (key: string, { value }: RegisterEntry) => {
      started.push(`${key}${value}`)
      return new Promise<void>((resolve) => void saves.push(resolve))
    },
  }
  const ref = system.spawn(registerReplica({ id: 'a', storage }))
  const write = (key: string, counter: number) =>
    ref.ask('write', { key, entry: { counter, writer: 'w', deleted: false, value: counter } })

  const writes = [write('x', 1), write('x', 2), write('y', 1), write('x', 1)]
  await runtime.advance(1)
  t.deepEqual(started, ['x1', 'y1'])
  // Not saved, so not known: a reader is told of it by whoever has it.
  t.is((await within(runtime, ref.ask('read', 'x'))).entry.counter, 0)

  saves.shift()?.()
  await runtime.advance(1)
  t.deepEqual(started, ['x1', 'y1', 'x2'])
  let isOver = false
  const stopping = system.stop(ref).then(() => {
    isOver = true
  })
  await runtime.advance(1)
  t.false(isOver)
  for (const save of saves) save()
  await within(runtime, stopping)

  t.is((await Promise.all(writes)).length, 4)
})

test('a replica counts once for a majority, and a size below the number of replicas is rejected', async (t) => {
  const { runtime, replicas } = await cluster(3)
  const twice = new QuorumRegister({ replicas: () => [replicas[0]!, replicas[0]!], size: 3, writer: 'w' })
  let next = 0
  const small = new QuorumRegister({ replicas: () => [replicas[next++]!], size: 1, writer: 'w' })

  await t.throwsAsync(within(runtime, twice.write('k', 1)), { instanceOf: NoMajorityError })
  await within(runtime, small.read('k'))
  await t.throwsAsync(within(runtime, small.read('k')), { instanceOf: InvalidOptionError, message: /"size"/ })
})

test('quorumRegister runs operations concurrently, and rejects with the code of the failure', async (t) => {
  const { runtime, system, replicas } = await cluster(3)
  const ref = system.spawn(quorumRegister<number>({ replicas }))

  await within(
    runtime,
    Promise.all([ref.ask('write', { key: 'k', value: 1 }), ref.ask('write', { key: 'l', value: 2 })]),
  )
  t.is(await within(runtime, ref.ask('read', 'k')), 1)
  t.deepEqual(await within(runtime, ref.ask('keys')), ['k', 'l'])
  for (const replica of replicas) await within(runtime, system.stop(replica))

  const error = await t.throwsAsync(within(runtime, ref.ask('read', 'k')))
  t.like(error, { code: 'ASK_FAILED', reason: 'refused', cause: { causeCode: 'NO_MAJORITY' } })
})

test('QuorumRegister rejects invalid options', (t) => {
  const misspelt = { replicas: [], writer: 'w', timeout: 1 }

  t.throws(() => new QuorumRegister(misspelt), { instanceOf: UnknownOptionError, message: /did you mean "timeoutMs"/ })
  t.throws(() => new QuorumRegister({ replicas: () => [], writer: 'w' }), { message: /"size"/ })
  t.throws(() => new QuorumRegister({ replicas: [], writer: '' }), { message: /"writer"/ })
})

slowTest('operations are linearizable with five clients, random delays and a lost replica', async (t) => {
  for (let seed = 1; seed <= times(8, 150); seed++) {
    const result = checkLinearizable(await contend(seed, 'linearizable'), registerModel())
    t.is(result.verdict, 'ok', `seed ${seed}: ${JSON.stringify(result)}`)
  }
})

test("with reads: 'regular' a read may return an older value than the one before it", async (t) => {
  let verdict = ''
  for (let seed = 1; seed <= 150 && verdict !== 'illegal'; seed++) {
    verdict = checkLinearizable(await contend(seed, 'regular'), registerModel()).verdict
  }

  // About one history in ten is; that the checker sees one is enough.
  t.is(verdict, 'illegal')
})

async function cluster(size: number) {
  const runtime = manualRuntime()
  const system = await createSystem({ name: 'test', runtime, log: false })
  const replicas = Array.from({ length: size }, (_, i) => system.spawn(registerReplica(), { name: `replica-${i}` }))
  const client = (writer: string): QuorumRegister => new QuorumRegister({ replicas, writer })
  return { runtime, system, replicas, client }
}

/** A link with random delays in both directions, some long: what it carries may overtake. */
function slowLink(target: Ref<RegisterReplica>, random: Random): Actor<RegisterReplica> {
  type Late = RegisterReplica & { late: (run: () => void) => void }
  const link = actor<Late>({ id: 'link' }, (ctx) => {
    const later = (run: () => void): void =>
      void ctx.after(random.below(3) === 0 ? random.below(150) : random.below(5), 'late', run)
    const relay = <T>(ask: () => Promise<T>) => {
      const reply = ctx.reply<T>()
      later(() => {
        ask().then(
          (value) => later(() => reply.resolve(value)),
          (error) => reply.reject(error),
        )
      })
      return reply
    }
    return {
      read: (key) => relay(() => target.ask('read', key)),
      write: (request) => relay(() => target.ask('write', request)),
      list: (prefix) => relay(() => target.ask('list', prefix)),
      late: (run) => run(),
    }
  })
  return link
}

/** Two clients that write and three that read, mostly; eight operations each; one of three replicas stops midway. */
async function contend(seed: number, reads: 'linearizable' | 'regular'): Promise<HistoryEvent[]> {
  const runtime: ManualRuntime = manualRuntime(seed)
  const random = runtime.random.stream('test')
  const system = await createSystem({ name: 'test', runtime, log: false })
  const copies = [0, 1, 2].map(() => system.spawn(registerReplica()))
  const links = (): Ref<RegisterReplica>[] => copies.map((copy) => system.spawn(slowLink(copy, random)))
  const history: HistoryEvent[] = []
  let written = 0

  const client = async (process: number): Promise<void> => {
    const register = new QuorumRegister<number>({ replicas: links(), writer: `w${process}`, timeoutMs: 600, reads })
    for (let i = 0; i < 8; i++) {
      const f = process <= 2 === random.below(8) > 0 ? 'write' : 'read'
      const key = random.below(4) === 0 ? 'rare' : 'hot'
      const value = f === 'write' ? ++written : undefined
      history.push({ process, type: 'invoke', f, key, value })
      try {
        const read = f === 'write' ? await register.write(key, value!) : ((await register.read(key)) ?? null)
        history.push({ process, type: 'ok', f, key, value: f === 'write' ? value : read })
      } catch {
        history.push({ process, type: 'info', f, key })
        return // a process ends at its first info
      }
    }
  }
  const clients = Promise.all([1, 2, 3, 4, 5].map(client))
  await runtime.advance(random.below(600))
  await within(runtime, system.stop(copies[random.below(3)]!))
  await runtime.advance(10_000)
  await clients
  await within(runtime, system.stop())
  return history
}

test('a quorum register waits for the slow replica with a key that a restarted one has lost', async (t) => {
  const world = new World({ mode: 'fifo' })
  for (const id of ['a', 'b', 'c']) {
    world.add(id, async (node) => {
      const system = await node.createSystem({ seeds: node.others, log: false })
      system.register(RegisterReplica, system.spawn(registerReplica({ id })))
    })
  }
  await world.start()
  await world.advance(500)
  const { system } = world.nodes.get('c')
  let replicas = system.findAll(RegisterReplica).filter(({ address }) => address !== system.address)
  const register = new QuorumRegister({ replicas: () => replicas, size: 3, writer: 'w' })
  await world.during(register.write('k', 'v'))
  world.crash('b')
  await world.during(world.boot('b'))
  await world.advance(2_000)
  replicas = system.findAll(RegisterReplica)
  world.network.setModel({ minLatencyMs: 200 }, 'a', 'c')

  t.is(replicas.length, 3)
  t.deepEqual(await world.during(register.keys()), ['k'])
  t.is(await world.during(register.read('k')), 'v')
})
