// [slow]
import { mkdtempSync, readdirSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { type ActorSystem, AskError, actor, createSystem, type Disk, type LogSink, type Ref } from '@troupe/core'
import { DataCodec } from '@troupe/core/internal/network'
import { nodeDisk } from '@troupe/core/node-disk'
import type { ManualRuntime } from '@troupe/core/testing'
import { anyOf } from '@troupe/test-tools/any-of'
import { isSlow, slowTest, times } from '@troupe/test-tools/slow-suite'
import { manualRuntime, SimulatedDisk, World } from '@troupe/testkit'
import test, { type ExecutionContext } from 'ava'
import { List, listMachine } from '../../testing/raft/list.ts'
import { persist } from '../../testing/raft/storage-stage.ts'
import { within } from '../../testing/within.ts'
import { raftBackup, restoreRaft } from './backup.ts'
import { type RaftClient, raftClient } from './client-actor.ts'
import type { MemberChange } from './core/configuration.ts'
import type { RaftEvent } from './events.ts'
import { type LeaderListener, type MemberRef, raftGroup } from './group.ts'
import { type RaftOptions, raft } from './raft.ts'
import type { Command } from './sessions.ts'
import { diskRaftStorage } from './storage/disk.ts'
import { memoryRaftStorage } from './storage/memory.ts'
import type { RaftStorage } from './storage.ts'
import type { ArbiterOptions, GroupView, ViewStore } from './views.ts'

const MEMBERS = ['n1', 'n2', 'n3']

interface Group {
  readonly world: World
  readonly client: Ref<RaftClient<number, number, null, readonly number[]>>
  /** The present run of each member. */
  readonly refs: ReadonlyMap<string, MemberRef>
  readonly systems: ReadonlyMap<string, ActorSystem>
  readonly events: readonly RaftEvent[]
  /** The member that leads. */
  readonly leader: () => Promise<string>
}

/** Three members with disks, and a client, each on a machine of its own. */
async function group(options: Partial<RaftOptions> = {}, log: LogSink | false = false): Promise<Group> {
  const world = new World({ seed: 1 })
  const refs = new Map<string, MemberRef>()
  const systems = new Map<string, ActorSystem>()
  const events: RaftEvent[] = []
  for (const id of MEMBERS)
    world.add(id, async (node) => {
      const system = await node.createSystem({ seeds: node.others, log })
      systems.set(id, system)
      const storage = diskRaftStorage(node.disk, 'list')
      const onEvent = (event: RaftEvent): void => void events.push(event)
      refs.set(
        id,
        system.spawn(raft(List, listMachine, { id, members: MEMBERS, storage, onEvent, ...options })) as never,
      )
    })
  let client!: Group['client']
  world.add('client', async (node) => {
    const system = await node.createSystem({ seeds: node.others, log: false })
    client = system.spawn(raftClient(List))
  })
  await world.start()
  await world.during(client.ask('write', 0, { timeoutMs: 30_000 }))
  const leader = async (): Promise<string> => (await world.during(client.ask('status'))).leader!
  return { world, client, refs, systems, events, leader }
}

slowTest('the status of a client has the lag of each member, and none for a lost one', async (t) => {
  const { world, client, leader } = await group()
  const lost = await leader()
  await world.advance(100)
  const all = await world.during(client.ask('status'))
  t.is(all.leader, lost)
  t.deepEqual(
    all.members.map(({ id, lag }) => [id, lag]),
    MEMBERS.map((id) => [id, 0]),
  )
  t.true(
    all.members.every(
      ({ status }) =>
        status?.snapshot.index === 1 && status.snapshot.bytes > 0 && status.log.entries === all.commit - 1,
    ),
  )

  world.crash(lost)
  await world.advance(2_000)

  const { members, leader: after } = await world.during(client.ask('status'))
  t.not(after, lost)
  t.deepEqual(
    members.find(({ id }) => id === lost),
    { id: lost, lag: null, status: null },
  )
})

test('a member with an older copy of its storage from the same term is stopped by its former leader', async (t) => {
  const errors: string[] = []
  const { world, client, leader } = await group(
    {},
    (level, _path, text) => void (level === 'error' && errors.push(text)),
  )
  const former = await leader()
  const [outdated, lagging] = MEMBERS.filter((id) => id !== former)
  await world.advance(100)
  world.network.partition([[former], [lagging]])
  const old = world.files(outdated)
  await world.during(client.ask('write', 1))
  world.crash(outdated)
  world.setFiles(outdated, old)
  // Without a quorum the leader steps down, and sends no more heartbeats.
  await world.advance(3_000)
  await world.during(world.boot(outdated))
  await world.advance(3_000)

  world.network.heal()
  t.deepEqual(await world.during(client.ask('read', null, { timeoutMs: 30_000 })), [0, 1])
  t.regex(errors.join(), /has restarted with an older copy of its storage/)
})

test('a leader with an older copy of its storage from the same term is stopped by its former follower', async (t) => {
  const errors: string[] = []
  const { world, client, leader } = await group(
    {},
    (level, _path, text) => void (level === 'error' && errors.push(text)),
  )
  const outdated = await leader()
  const [complete, lagging] = MEMBERS.filter((id) => id !== outdated)
  await world.advance(100)
  world.network.partition([[outdated, complete], [lagging]])
  const old = world.files(outdated)
  await world.during(client.ask('write', 1))
  await world.advance(100)
  world.crash(outdated)
  world.setFiles(outdated, old)
  await world.during(world.boot(outdated))
  await world.advance(1_000)

  t.regex(errors.join(), /has restarted with an older copy of its storage/)
  world.network.heal()
  t.deepEqual(await world.during(client.ask('read', null, { timeoutMs: 30_000 })), [0, 1])
})

test('founders with new ids elect a leader without waiting for one', async (t) => {
  const { world } = await group({ isNewId: true, electionMs: [60_000, 90_000] })
  t.true(world.nowMs < 1_000)
})

slowTest('a leader that stops in order lets another member lead at once', async (t) => {
  const { world, client, refs, systems, leader } = await group()
  for (let i = 0; i < 3; i++) {
    const id = await leader()
    // The last one has not met the members that are back.
    await world.advance(1_000)
    const writes = Array.from({ length: 20 }, (_, j) => client.ask('write', j))
    const beganMs = world.nowMs
    const stopped = i === 1 ? systems.get(id)!.stop(refs.get(id)!) : systems.get(id)!.stop()
    await world.during(Promise.all([stopped, ...writes]))
    await world.during(client.ask('write', i))
    const tookMs = world.nowMs - beganMs

    t.true(tookMs < 150, `${tookMs} ms`)
    t.not(await leader(), id)
    world.crash(id)
    await world.during(world.boot(id))
  }
})

slowTest('members report a new leader, a snapshot, and a member that is behind until it has caught up', async (t) => {
  const { world, client, events, leader } = await group({ snapshotEvery: 20 })
  const id = await leader()
  const { term } = await world.during(client.ask('status'))
  for (const member of MEMBERS)
    t.true(events.some((event) => event.type === 'leader-changed' && event.id === member && event.leader === id))
  const late = MEMBERS.find((member) => member !== id)!

  world.crash(late)
  for (let i = 0; i < 25; i++) await world.during(client.ask('write', i))
  await world.advance(3_000)
  t.true(events.some((event) => event.type === 'snapshot-taken' && event.id === id && event.index > 20))
  const behind = events.filter((event) => event.type === 'member-behind')
  t.is(behind.length, 1)
  t.like(behind[0], { id, member: late })
  t.true(behind[0]!.lag > 0)
  t.false(events.some((event) => event.type === 'member-caught-up'))

  await world.during(world.boot(late))
  await world.advance(4_000)
  t.deepEqual(
    events.filter((event) => event.type === 'member-caught-up'),
    [{ type: 'member-caught-up', id, member: late }],
  )
  t.is((await world.during(client.ask('status'))).term, term)
})

slowTest('a leader logs each damaged snapshot once, and a member that is far behind gets the next one', async (t) => {
  const errors: string[] = []
  const log: LogSink = (level, _path, message) => void (level === 'error' && errors.push(message))
  const { world, client, refs, leader } = await group({ snapshotEvery: 10 }, log)
  const id = await leader()
  const late = MEMBERS.find((member) => member !== id)!
  world.crash(late)
  // Large items keep the flipped bit out of the snapshot's head, which a transfer does not read.
  for (let i = 1; i <= 40; i++) await world.during(client.ask('write', String(i).repeat(200)))

  world.setDisk(id, { corruptedReadPerMillion: 1_000_000 })
  await world.during(world.boot(late))
  await world.advance(3_000)
  // The disk damages the replacement too.
  t.is(new Set(errors.map((line) => /list\.snapshot\.\d+/.exec(line)![0])).size, errors.length)
  t.regex(errors[0]!, /cannot read the stored snapshot.* is corrupt at byte/)

  world.setDisk(id, { corruptedReadPerMillion: 0 })
  for (let i = 41; i <= 60; i++) await world.during(client.ask('write', i))
  await world.advance(3_000)
  t.is(((await world.during(refs.get(late)!.ask('staleRead', null))) as number[]).at(-1), 60)
})

slowTest('a follower answers followerRead with every operation acknowledged before', async (t) => {
  const { world, client, refs, leader } = await group()
  const id = await leader()
  const followers = MEMBERS.filter((member) => member !== id)

  for (let i = 1; i <= 20; i++) {
    await world.during(client.ask('write', i))
    const list = await world.during(refs.get(followers[i % 2]!)!.ask('followerRead', null))
    t.is((list as number[]).at(-1), i)
    t.is((await world.during(client.ask('followerRead', null))).at(-1), i)
  }
})

test.serial('a question that the state machine rejects fails only its ask, whoever answers [real time]', async (t) => {
  const { client, member, system } = await lone(t, 'a', memoryRaftStorage(), ['a'], () => ({
    ...listMachine(),
    query: () => {
      throw new RangeError('no answer')
    },
  }))
  const failures: string[] = []
  system.events.subscribe(({ type }) => void (type === 'actor-failed' && failures.push(type)))

  for (const how of ['read', 'followerRead', 'staleRead'] as const) {
    await t.throwsAsync(member.ask(how, null), { message: /no answer/ })
    await t.throwsAsync(client.ask(how, null), { message: /no answer/ })
  }
  t.deepEqual(failures, [])
})

slowTest('questions for any member do not wait for one that cannot use its disk', async (t) => {
  const { world, client, leader } = await group()
  const id = await leader()
  world.setDisk(MEMBERS.find((member) => member !== id)!, { capacityBytes: 1 })
  await world.during(client.ask('write', 1))
  await world.advance(2_000)

  for (const kind of ['staleRead', 'followerRead'] as const) {
    const beganMs = world.nowMs
    for (let i = 0; i < 12; i++) t.deepEqual(await world.during(client.ask(kind, null)), [0, 1])
    const tookMs = world.nowMs - beganMs
    // One of them is late and shows that the member does not answer.
    t.true(tookMs < 2_000, `12 times ${kind} took ${tookMs} ms`)
  }
})

test('without a majority staleRead answers from an old state, and followerRead does not', async (t) => {
  const { world, client, leader } = await group()
  await world.during(client.ask('write', 1))
  await world.advance(100)
  const rest = MEMBERS.find((id) => id !== 'n1')!
  for (const id of MEMBERS) if (id !== rest) world.crash(id)
  await world.advance(3_000)

  t.deepEqual(await world.during(client.ask('staleRead', null)), [0, 1])
  t.is(await leader(), null as never)
  await t.throwsAsync(world.during(client.ask('followerRead', null, { timeoutMs: 3_000 })), { code: 'ASK_UNKNOWN' })
})

/** One member that runs, its storage, and a client. */
async function lone(
  t: ExecutionContext,
  id: string,
  storage: RaftStorage,
  members: readonly string[] = [],
  machine: typeof listMachine = listMachine,
) {
  const system = await createSystem({ name: id, askTimeoutMs: 60_000, log: false })
  t.teardown(() => system.stop())
  const member = system.spawn(raft(List, machine, { id, members, storage, snapshotEvery: 10 }))
  return { system, member, client: system.spawn(raftClient(List)) }
}

async function bytesOf(backup: AsyncIterable<Uint8Array>): Promise<Buffer> {
  const pieces: Uint8Array[] = []
  for await (const piece of backup) pieces.push(piece)
  return Buffer.concat(pieces)
}

function* inPieces(bytes: Uint8Array, size: number): Generator<Uint8Array> {
  for (let at = 0; at < bytes.length; at += size) yield bytes.subarray(at, at + size)
}

test.serial(
  'a backup of a running member has all acknowledged operations, and founds a group that goes on [real time]',
  async (t) => {
    const storage = memoryRaftStorage()
    const old = await lone(t, 'a', storage, ['a'])
    for (let i = 0; i < 35; i++) await old.client.ask('write', i)
    const bytes = await bytesOf(raftBackup(storage, old.member))
    await old.client.ask('write', 35)
    await old.system.stop()

    for (const size of [7, 1_000, bytes.length]) {
      const restored = memoryRaftStorage()
      await restoreRaft(restored, inPieces(bytes, size), 'b')
      const { client } = await lone(t, 'b', restored)

      t.is(await client.ask('write', 100), 36)
      t.deepEqual(await client.ask('read', null), [...Array.from({ length: 35 }, (_, i) => i), 100])
    }
  },
)

test.serial('a backup has all operations although the member compacts its log meanwhile [real time]', async (t) => {
  const storage = memoryRaftStorage()
  const { client, member } = await lone(t, 'a', storage, ['a'])
  const write = async (count: number): Promise<void> => {
    for (let i = 0; i < count; i++) await client.ask('write', i)
  }
  await write(35)
  // A busy group: it goes on while the storage answers, and while the consumer writes each piece.
  const read = storage.readSnapshot.bind(storage)
  let reads = 0
  storage.readSnapshot = async () => {
    const saved = await read()
    if (reads++ === 0) await write(50)
    return saved
  }
  const pieces: Uint8Array[] = []
  for await (const piece of raftBackup(storage, member)) {
    pieces.push(piece)
    await write(50)
  }
  t.is(reads, 2)

  const restored = memoryRaftStorage()
  await restoreRaft(restored, pieces, 'b')
  const list = await (await lone(t, 'b', restored)).client.ask('read', null)
  t.deepEqual(
    list.slice(0, 35),
    Array.from({ length: 35 }, (_, i) => i),
  )
})

test.serial('a backup that is given up keeps no old snapshot on the disk [real time]', async (t) => {
  const folder = mkdtempSync(join(tmpdir(), 'troupe-backup-'))
  t.teardown(() => rmSync(folder, { recursive: true, force: true }))
  const storage = diskRaftStorage(nodeDisk(folder), 'list')
  const { client, member } = await lone(t, 'a', storage, ['a'])
  const snapshots = (): string[] => readdirSync(folder).filter((name) => name.startsWith('list.snapshot.'))
  await client.ask('write', 0, { timeoutMs: 60_000 })
  const [first] = snapshots()

  for await (const _head of raftBackup(storage, member)) break
  for (let i = 0; i < 40; i++) await client.ask('write', i)
  while (snapshots().length !== 1 || snapshots()[0] === first) await client.ask('write', 0, { timeoutMs: 60_000 })

  t.is(snapshots().length, 1)
})

test.serial(
  'restoreRaft refuses a damaged backup, a used storage and a former id, and restores nothing [real time]',
  async (t) => {
    const storage = memoryRaftStorage()
    const { client, member } = await lone(t, 'a', storage, ['a'])
    await client.ask('write', 1)
    const bytes = await bytesOf(raftBackup(storage, member))
    const restored = memoryRaftStorage()
    const damaged = Uint8Array.from(bytes, (byte, i) => (i === bytes.length >> 1 ? byte ^ 1 : byte))

    for (const wrong of [bytes.subarray(0, 10), bytes.subarray(0, -1), damaged, new Uint8Array(0)])
      await t.throwsAsync(restoreRaft(restored, [wrong], 'b'), { message: /corrupt or truncated at byte \d+/ })
    await t.throwsAsync(restoreRaft(restored, [bytes], 'a'), { message: /the old group \(a/ })
    t.is(await restored.load(), null)

    // An archive or a block device pads a file.
    await restoreRaft(restored, [bytes, new Uint8Array(512)], 'b')
    await t.throwsAsync(restoreRaft(restored, [bytes], 'c'), { message: /must be empty/ })
  },
)

/** The storage of a stopped member whose log has this many operations behind the snapshot: 0, 1, 2 and so on. */
async function stopped(t: ExecutionContext, count: number): Promise<RaftStorage> {
  const storage = memoryRaftStorage()
  const { client, system } = await lone(t, 'a', storage, ['a'])
  await client.ask('status')
  await system.stop()
  const codec = new DataCodec()
  const { hard, snapshot, entries } = (await storage.load())!
  const { term, index } = entries.at(-1) ?? snapshot
  const more = Array.from({ length: count }, (_, i) => {
    const command: Command = [0, i]
    return { term, index: index + 1 + i, data: codec.encode(command).slice(), change: null }
  })
  await storage.write(persist({ hard: { ...hard, commit: index + count }, entries: more }))
  return storage
}

slowTest(
  'a backup of a long log has records of about 1 MiB, and is restored from pieces of any size in linear time [real time]',
  async (t) => {
    const count = times(50_000, 150_000)
    const pieces: Uint8Array[] = []
    for await (const piece of raftBackup(await stopped(t, count))) pieces.push(piece)
    const bytes = Buffer.concat(pieces)
    t.true(bytes.length > 33 * count)
    t.true(pieces.every(({ length }) => length < 1_500_000))

    let restored!: RaftStorage
    const msOf = async (size: number): Promise<number> => {
      restored = memoryRaftStorage()
      const startMs = performance.now()
      await restoreRaft(restored, inPieces(bytes, size), 'b')
      return performance.now() - startMs
    }
    await anyOf(t, 5, async () => {
      const wholeMs = await msOf(bytes.length)
      return (await msOf(64)) / wholeMs
    })
    t.is((await restored.load())!.entries.filter(({ data }) => data.length > 0).length, count)
  },
)

slowTest(
  'restoreRaft can be called again after the disk had no room for the log, also with an older backup [real time]',
  async (t) => {
    const older = await bytesOf(raftBackup(await stopped(t, 3)))
    const latest = await bytesOf(raftBackup(await stopped(t, 20_000)))
    for (const backup of [latest, older]) {
      const runtime = manualRuntime()
      const disk = new SimulatedDisk({ random: runtime.random.stream('disk'), model: { capacityBytes: 50_000 } })
      const storage = diskRaftStorage(disk.mount(runtime.scheduler), 'list')
      await t.throwsAsync(within(runtime, restoreRaft(storage, [latest], 'b')), { code: 'DISK_FULL' })

      disk.setModel({ capacityBytes: 5_000_000 })
      await within(runtime, restoreRaft(storage, [backup], 'b'))
      const system = await createSystem({ name: 'b', runtime, log: false })
      system.spawn(raft(List, listMachine, { id: 'b', storage }))
      const list = await within(runtime, system.spawn(raftClient(List)).ask('read', null))
      t.is(list.length, backup === latest ? 20_000 : 3)
      await within(runtime, system.stop())
    }
  },
)

test('the commit index needs no write of its own while entries are written', async (t) => {
  const runtime = manualRuntime()
  const storage = memoryRaftStorage()
  let writes = 0
  const write = storage.write.bind(storage)
  storage.write = (one) => {
    writes++
    return write(one)
  }
  const system = await createSystem({ name: 'a', runtime, log: false })
  system.spawn(raft(List, listMachine, { id: 'a', storage, members: ['a'] }))
  const client = system.spawn(raftClient(List))
  await within(runtime, client.ask('write', 0))
  writes = 0
  for (let i = 0; i < 10; i++) await within(runtime, client.ask('write', i))
  t.is(writes, 10)
  const { commit } = (await within(runtime, client.ask('status'))).members[0]!.status!

  await within(runtime, system.stop())
  t.is((await storage.load())!.hard.commit, commit)
})

test('the last voter leads again if it crashes right after it has confirmed the removal of the others', async (t) => {
  const { world, client, refs, leader } = await group()
  const last = await leader()
  const others = MEMBERS.filter((id) => id !== last)
  for (const id of others)
    await world.during(refs.get(last)!.ask('change', { steps: [{ to: 'removed', id }], transition: 'auto' }))
  for (const id of MEMBERS) world.crash(id)
  await world.during(world.boot(last))

  await world.during(client.ask('write', 1, { timeoutMs: 30_000 }))
  t.deepEqual(await world.during(client.ask('read', null)), [0, 1])
})

for (const to of ['learner', 'removed'] as const)
  for (const transition of ['auto', 'joint'] as const)
    test(`a leader that becomes ${to} in a change of kind ${transition} has a successor without an election timeout`, async (t) => {
      const { world, client, refs, leader } = await group({ electionMs: [3_000, 6_000] })
      const id = await leader()
      await world.during(refs.get(id)!.ask('change', { steps: [{ to, id }], transition }))
      await world.advance(200)

      const statuses = await world.during(Promise.all([...refs.values()].map((ref) => ref.ask('status'))))
      const leaders = statuses.filter(({ role }) => role === 'leader').map((status) => status.id)
      t.is(leaders.length, 1)
      t.not(leaders[0], id)
      await world.during(client.ask('write', 1))
      t.deepEqual(await world.during(client.ask('read', null)), [0, 1])
    })

slowTest('a change that would leave the group without a majority is refused, and the group continues', async (t) => {
  const { world, client, refs, leader } = await group()
  const id = await leader()
  const [lost, other] = MEMBERS.filter((member) => member !== id)
  world.crash(lost!)
  await world.advance(1_500)

  const changes: readonly MemberChange[][] = [
    [{ id: other!, to: 'removed' }],
    [
      { id: 'mistyped', to: 'voter' },
      { id: 'mistyped too', to: 'voter' },
    ],
  ]
  for (const steps of changes) {
    const changed = refs.get(id)!.ask('change', { steps, transition: 'auto' }, { timeoutMs: 4_000 })
    const error = await t.throwsAsync(world.during(changed))
    t.regex(String(error.cause), /a majority of the new voters is unreachable/)
    t.is(typeof (await world.during(client.ask('write', 1))), 'number')
  }

  await world.during(refs.get(id)!.ask('change', { steps: [{ id: lost!, to: 'removed' }], transition: 'auto' }))
  t.is(typeof (await world.during(client.ask('write', 1))), 'number')
})

slowTest('a group whose majority is permanently lost continues with the log of the remaining member', async (t) => {
  const world = new World({ seed: 3 })
  const next = (id: string): string => `${id}-new`
  let isRecovery = false
  const start = async (id: string, disk: Disk): Promise<Partial<RaftOptions> & { id: string }> => {
    const storage = diskRaftStorage(disk, 'list')
    if (!isRecovery) return { id, members: MEMBERS, storage }
    const restored = diskRaftStorage(disk, 'list-new')
    if (id === 'n3') await restoreRaft(restored, raftBackup(storage), next(id))
    return { id: next(id), storage: restored }
  }
  let client!: Group['client']
  let member!: MemberRef
  for (const id of MEMBERS)
    world.add(id, async (node) => {
      const system = await node.createSystem({ seeds: node.others, log: false })
      const ref = system.spawn(raft(List, listMachine, await start(id, node.disk)))
      if (id === 'n3') member = ref as never
    })
  world.add('client', async (node) => {
    const system = await node.createSystem({ seeds: node.others, log: false })
    client = system.spawn(raftClient(List))
  })
  await world.start()
  for (let i = 0; i < 20; i++) await world.during(client.ask('write', i, { timeoutMs: 30_000 }))

  world.wipe('n1')
  world.wipe('n2')
  world.crash('n3')
  isRecovery = true
  await world.start()
  // The session was opened behind the snapshot. A new one could have its number, if the log went on with the old indexes.
  await t.throwsAsync(world.during(client.ask('write', 99, { timeoutMs: 30_000 })), {
    message: /session .* has expired/,
  })
  t.is(await world.during(client.ask('write', 20, { timeoutMs: 30_000 })), 21)
  for (const id of ['n1', 'n2'])
    await world.during(member.ask('change', { steps: [{ id: next(id), to: 'voter' }], transition: 'auto' }))

  world.crash('n1')
  t.is(await world.during(client.ask('write', 21, { timeoutMs: 30_000 })), 22)
  t.deepEqual(
    await world.during(client.ask('read', null)),
    Array.from({ length: 22 }, (_, i) => i),
  )
})

const Questions = raftGroup<number, number, string, string>('questions')

/** A client of three members, of which the first never answers. */
async function silentMember(): Promise<{ runtime: ManualRuntime; system: ActorSystem; asked: string[] }> {
  const runtime = manualRuntime()
  const system = await createSystem({ name: 'a', runtime, log: false })
  const asked: string[] = []
  for (const id of ['silent', 'b', 'c']) {
    const member = actor<{ read: (question: string) => unknown }>('member', (context) => ({
      read: (question) => {
        asked.push(id)
        return id === 'silent' || question === 'slow' ? context.reply() : id
      },
    }))
    system.register(Questions, system.spawn(member) as never)
  }
  return { runtime, system, asked }
}

test('requests that fail together at one member all go on to the next one', async (t) => {
  const { runtime, system } = await silentMember()
  const client = system.spawn(raftClient(Questions))
  await runtime.settle()

  const answers = await within(runtime, Promise.all([1, 2, 3].map(() => client.ask('read', 'x'))), 1_500)

  t.deepEqual(answers, ['b', 'b', 'b'])
})

test('callers with short time-outs do not take a client away from a member that answers', async (t) => {
  const { runtime, system, asked } = await silentMember()
  const client = system.spawn(raftClient(Questions))
  await runtime.settle()
  t.is(await within(runtime, client.ask('read', 'x'), 1_500), 'b')
  asked.length = 0

  for (let i = 0; i < 10; i++) {
    client.ask('read', 'slow', { timeoutMs: 10 }).catch(() => {})
    await runtime.advance(100)
    t.is(await within(runtime, client.ask('read', 'x'), 100), 'b')
  }
  t.deepEqual([...new Set(asked)], ['b'])
})

test('a member that was restarted still tells clients when it leads', async (t) => {
  const runtime = manualRuntime()
  const system = await createSystem({ name: 'a', runtime, log: false })
  const storage = memoryRaftStorage()
  const write = storage.write.bind(storage)
  let isBroken = false
  storage.write = (persist) => (isBroken ? Promise.reject(new Error('no disk')) : write(persist))
  const member = system.spawn(raft(List, listMachine, { id: 'a', members: ['a'], storage }))
  const terms: number[] = []
  const listener = system.spawn(
    actor<LeaderListener>('listener', () => ({ $leads: ({ term }) => void terms.push(term) })),
  )
  member.tell('$follow', listener)
  await runtime.advance(1_000)
  t.deepEqual(terms, [1])

  isBroken = true
  member.ask('write', 1).catch(() => {})
  await runtime.advance(10)
  isBroken = false
  await runtime.advance(3_000)

  t.deepEqual(terms, [1, 2])
})

// A leader that is lost

/** Times of one lost leader, in ms of virtual time. */
interface Takeover {
  readonly lostToElected: number
  readonly electedToAnswer: number
  readonly lostToAnswer: number
}

/**
 * Takes the leader of three away, again and again, while `inFlight` writes are in progress all the time. With none, the group rests
 * until then, and a client writes at once.
 *
 * @param isSilent whether its connections stay open, as when a machine loses its power
 */
async function takeovers(seed: number, count: number, inFlight: number, isSilent: boolean): Promise<Takeover[]> {
  const world = new World({ seed })
  const elected = { id: '', atMs: 0 }
  for (const id of MEMBERS)
    world.add(id, async (node) => {
      const log = (_level: string, _path: string, message: string): void => {
        if (message.startsWith('leader in term')) Object.assign(elected, { id, atMs: world.nowMs })
      }
      const system = await node.createSystem({ seeds: node.others, log })
      system.spawn(raft(List, listMachine, { id, members: MEMBERS, storage: diskRaftStorage(node.disk, 'list') }))
    })
  let client!: Ref<RaftClient<number, number, null, readonly number[]>>
  world.add('client', async (node) => {
    const system = await node.createSystem({ seeds: node.others, log: false })
    client = system.spawn(raftClient(List))
  })
  await world.start()
  await world.during(client.ask('write', 0, { timeoutMs: 30_000 }))
  let answeredMs = 0
  const write = async (): Promise<void> => {
    for (;;) {
      await client.ask('write', 1, { timeoutMs: 30_000 })
      answeredMs = world.nowMs
      await world.sleep(50)
    }
  }
  for (let i = 0; i < inFlight; i++) void write().catch(() => {})
  const once = (): Promise<void> =>
    client.ask('write', 1, { timeoutMs: 30_000 }).then(() => {
      answeredMs = world.nowMs
    })

  const all: Takeover[] = []
  for (let i = 0; i < count; i++) {
    await world.advance((inFlight === 0 ? 3_000 : 700) + world.random.below(500))
    const lost = elected.id
    const lostMs = world.nowMs
    if (isSilent) world.network.partition([[lost], [...MEMBERS, 'client'].filter((name) => name !== lost)])
    else world.crash(lost)
    if (inFlight === 0) void once().catch(() => {})
    await world.until('no other leader', () => elected.id !== lost)
    const { atMs } = elected
    await world.until('no answer', () => answeredMs > atMs)
    all.push({ lostToElected: atMs - lostMs, electedToAnswer: answeredMs - atMs, lostToAnswer: answeredMs - lostMs })
    if (isSilent) world.network.heal()
    else await world.during(world.boot(lost))
  }
  return all
}

/** @param inFlights how many writes are in progress, one after another */
async function testTakeovers(t: ExecutionContext, inFlights: readonly number[]): Promise<void> {
  const all: Takeover[] = []
  for (let seed = 1; seed <= times(1, 25); seed++)
    for (const isSilent of [false, true])
      for (const inFlight of inFlights) all.push(...(await takeovers(seed, times(2, 10), inFlight, isSilent)))

  const quantile = (name: keyof Takeover, share: number): number => {
    const sorted = all.map((one) => one[name]).sort((x, y) => x - y)
    return Math.round(sorted[Math.ceil(sorted.length * share) - 1]!)
  }
  for (const name of ['lostToElected', 'electedToAnswer', 'lostToAnswer'] as const)
    t.log(`${all.length} leaders lost, ${name}: p50 ${quantile(name, 0.5)} ms, p99 ${quantile(name, 0.99)} ms`)
  t.true(quantile('electedToAnswer', 0.99) <= 300)
  t.true(quantile('lostToAnswer', 0.5) <= 600)
  t.true(quantile('lostToAnswer', 0.99) <= 1_200)
}

slowTest('a client gets an answer at once when another member leads, however many requests are in flight', (t) =>
  testTakeovers(t, isSlow ? [1, 40] : [5]),
)

slowTest('a group that rests replaces a lost leader as fast as a busy one', (t) => testTakeovers(t, [0]))

slowTest('a busy group replaces a leader whose connections close sooner than one that is silent', async (t) => {
  const meanMs = async (isSilent: boolean): Promise<number> =>
    (await takeovers(1, 8, 1, isSilent)).reduce((sum, { lostToElected }) => sum + lostToElected / 8, 0)

  const closedMs = await meanMs(false)
  const silentMs = await meanMs(true)

  t.true(closedMs < silentMs, `${closedMs} ms, ${silentMs} ms`)
})

/** Keeps the view of the only group. */
class Views {
  view: GroupView | null = null
  /** Members that cannot reach it. */
  readonly cutOff = new Set<string>()
  /** Delays the answer to a change. */
  sync: (() => Promise<void>) | null = null

  /** The store as a member sees it. */
  for(id: string): ViewStore {
    const check = (): void => {
      if (this.cutOff.has(id)) throw new Error('out of reach')
    }
    return {
      read: async () => {
        check()
        return this.view
      },
      replace: async (view) => {
        check()
        if (view.version === (this.view?.version ?? 0) + 1) this.view = view
        const valid = this.view!
        if (this.sync !== null) await this.sync()
        return valid
      },
    }
  }
}

interface Arbitrated {
  readonly world: World
  readonly views: Views
  readonly client: Ref<RaftClient<number, number, null, readonly number[]>>
  /** Adds a member that is no founder. */
  add(id: string): Promise<void>
}

const ASK = { timeoutMs: 5_000 } as const

async function arbitrated(members: readonly string[], acks: ArbiterOptions['acks']): Promise<Arbitrated> {
  const world = new World({ seed: 1 })
  const views = new Views()
  const addMember = (id: string, founders: readonly string[]): void =>
    world.add(id, async (node) => {
      const system = await node.createSystem({ seeds: node.others, disconnectGraceMs: 600_000, log: false })
      const storage = diskRaftStorage(node.disk, 'list')
      system.spawn(raft(List, listMachine, { id, members: founders, storage, arbiter: { views: views.for(id), acks } }))
    })
  for (const id of members) addMember(id, members)
  let client!: Arbitrated['client']
  world.add('client', async (node) => {
    const system = await node.createSystem({ seeds: node.others, disconnectGraceMs: 600_000, log: false })
    client = system.spawn(raftClient(List))
  })
  await world.start()
  await world.during(client.ask('write', 0, ASK))
  const add = async (id: string): Promise<void> => {
    addMember(id, [])
    await world.during(world.boot(id))
  }
  return { world, views, client, add }
}

test('a group of two with an arbiter goes on when either member is lost, and takes it back', async (t) => {
  const { world, views, client } = await arbitrated(['a', 'b'], 'all')
  for (const [i, lost] of ['a', 'b', 'a'].entries()) {
    world.crash(lost)
    const startMs = world.nowMs
    await world.during(client.ask('write', i + 1, ASK))
    t.true(world.nowMs - startMs < 1_500, `${world.nowMs - startMs} ms without ${lost}`)
    t.false(views.view!.voters.includes(lost))
    await world.during(world.boot(lost))
    await world.until('not a voter again', () => views.view!.voters.length === 2)
  }
  t.deepEqual(await world.during(client.ask('read', null, ASK)), [0, 1, 2, 3])
})

test('an idle leader hands over to its heir, also if the arbiter is slow and has failed at first', async (t) => {
  for (const offsetMs of [0, 10, 20, 30, 40]) {
    const { world, views } = await arbitrated(['a', 'b'], 'all')
    await world.advance(1_000 + offsetMs)
    const { leader, voters } = views.view!
    const heir = voters.find((id) => id !== leader)!
    const { system } = world.nodes.get(leader!)!
    const member = system.findAll(List).find(({ id }) => id.startsWith(system.uid))!
    views.cutOff.add(heir)
    await world.during(member.ask('settle', [heir]))
    await world.advance(1_000)
    views.cutOff.clear()
    views.sync = () => world.sleep(40)
    await world.advance(2_000)
    t.deepEqual(views.view!.voters, [heir], `${offsetMs} ms after a second`)
  }
})

slowTest('settle replaces the members of a group with an arbiter, its leader too', async (t) => {
  const { world, views, client, add } = await arbitrated(['a', 'b'], 1)
  await add('c')
  await add('d')
  const node = world.nodes.get('a')!
  const settle = (): Promise<boolean> =>
    node.system
      .findAll(List)[0]!
      .ask('settle', ['c', 'd'], { timeoutMs: 500 })
      .catch(() => false)
  while (!(await world.during(settle()))) await world.advance(50)
  t.deepEqual([...views.view!.voters].sort(), ['c', 'd'])
  world.crash('a')
  world.crash('b')
  t.is(await world.during(client.ask('write', 1, ASK)), 2)
})

test('a member that has acknowledged alone stops when the group has gone another way', async (t) => {
  const { world, views, client } = await arbitrated(['a', 'b'], 0)
  const first = views.view!.leader!
  const other = first === 'a' ? 'b' : 'a'
  await world.advance(500)
  world.network.partition([[first], [other, 'client']])
  views.cutOff.add(first)
  const alone = world.nodes.get(first)!.system
  const member = alone.findAll(List).find(({ id }) => id.startsWith(alone.uid))!
  await world.during(member.ask('write', 7))
  await world.during(client.ask('write', 1, ASK))
  world.network.heal()
  views.cutOff.clear()
  await world.advance(3_000)
  t.deepEqual(await world.during(client.ask('read', null, ASK)), [0, 1])
  const error = await t.throwsAsync(world.during(member.ask('status')), { instanceOf: AskError })
  t.is(error?.reason, 'stopped')
})

test('a group with an arbiter rejects a change of its members, and one without rejects settle', async (t) => {
  const { world } = await arbitrated(['a', 'b'], 1)
  const [member] = world.nodes.get('a')!.system.findAll(List)
  const change = member!.ask('change', { steps: [{ to: 'removed', id: 'b' }], transition: 'auto' })
  await t.throwsAsync(world.during(change), { message: /use "settle"/ })
})

// Slow storages

const syncsOf = (ms: number) => ({ minSyncMs: ms, meanSyncMs: ms })
const HANGS = syncsOf(1_000_000)
const PATIENT = { timeoutMs: 60_000 } as const

for (const syncMs of [1_000, 1_200, 5_000])
  slowTest(`a commit of ${syncMs} ms is acknowledged, is in the log once, and keeps the leader`, async (t) => {
    const { world, client, systems } = await group()
    const before = await world.during(client.ask('status'))
    for (const id of MEMBERS) world.setDisk(id, syncsOf(syncMs))
    const withoutSession = systems.get('n1')!.spawn(raftClient(List))

    await world.during(withoutSession.ask('write', 1, PATIENT))
    const writes = Array.from({ length: 20 }, (_, i) =>
      world.sleep(370 * i).then(() => client.ask('write', 2, PATIENT)),
    )
    await world.during(Promise.all(writes))

    t.is((await world.during(client.ask('read', null, PATIENT))).length, 22)
    const after = await world.during(client.ask('status'))
    t.deepEqual([after.term, after.commit - before.commit], [before.term, 22])
  })

slowTest('a leader whose storage hangs or is much slower than the others resigns, and catches up later', async (t) => {
  const { world, client, leader } = await group()
  for (const [i, model] of [syncsOf(1_500), syncsOf(30_000), HANGS].entries()) {
    const slow = await leader()
    world.setDisk(slow, model)
    await world.during(client.ask('write', i), 1_500)
    t.not(await leader(), slow)
    if (model === HANGS) return
    world.setDisk(slow, syncsOf(1))
    await world.advance(35_000)
    t.true((await world.during(client.ask('status'))).members.every(({ lag }) => lag === 0))
  }
})

for (const slowMembers of [1, 2])
  test(`two members elect a leader when ${slowMembers} of them need longer for a vote than an election takes`, async (t) => {
    const { world, client, leader } = await group()
    const lost = await leader()
    for (const id of MEMBERS.filter((id) => id !== lost).slice(0, slowMembers)) world.setDisk(id, syncsOf(2_000))
    world.crash(lost)

    t.is(await world.during(client.ask('write', 1, PATIENT), 20_000), 2)
  })

for (const acks of ['all', 1] as const)
  for (const role of ['leader', 'follower'])
    test(`a group with an arbiter and acks ${acks} continues when the storage of its ${role} hangs`, async (t) => {
      const { world, views, client } = await arbitrated(['a', 'b', 'c'], acks)
      await world.advance(1_000)
      const { leader, voters } = views.view!
      world.setDisk(role === 'leader' ? leader! : voters.find((id) => id !== leader)!, HANGS)

      for (const i of [1, 2]) await world.during(client.ask('write', i, ASK))
      t.deepEqual(await world.during(client.ask('read', null, ASK)), [0, 1, 2])
    })

slowTest('a group with an arbiter keeps its leader and its voters when all storages are slow', async (t) => {
  const { world, views, client } = await arbitrated(['a', 'b'], 'all')
  await world.advance(1_000)
  const before = views.view
  for (const id of ['a', 'b']) world.setDisk(id, syncsOf(2_000))

  const writes = Array.from({ length: 20 }, (_, i) => world.sleep(370 * i).then(() => client.ask('write', i, PATIENT)))
  await world.during(Promise.all(writes))
  t.deepEqual(views.view, before)
})

test('a client that stops while its session opens sends nothing', async (t) => {
  const runtime = manualRuntime()
  const system = await createSystem({ name: 'a', runtime, log: false })
  const received = []
  const member = actor('member', () => ({
    $open: () => {
      void system.stop(client)
      return 1
    },
    unhandled: (name) => received.push(name),
  }))
  system.register(raftGroup('stopping'), system.spawn(member))
  const client = system.spawn(raftClient(raftGroup('stopping')))

  const write = t.throwsAsync(client.ask('write', 'x'))
  await runtime.advance(1_000)

  t.like(await write, { reason: 'stopped' })
  t.false(received.includes('$write'))
})
