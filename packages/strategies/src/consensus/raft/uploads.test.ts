import { DataCodec } from '@troupe/core/internal/network'
import { slowTest } from '@troupe/test-tools/slow-suite'
import { World } from '@troupe/testkit'
import test from 'ava'
import { raftClient } from './client-actor.ts'
import { raftGroup } from './group.ts'
import { raft } from './raft.ts'
import { OPEN, SessionMachine } from './sessions.ts'
import { piecesOf, readState } from './state-pieces.ts'
import { diskRaftStorage } from './storage/disk.ts'

const MIB = 1024 * 1024
const PATIENT = { timeoutMs: 120_000 }
const Group = raftGroup('uploads')
const codec = new DataCodec()
const pause = async () => {}

/** Lists the length and the last byte of each operation. */
function list() {
  let applied = []
  return {
    apply: (bytes) => applied.push([bytes.length, bytes.at(-1)]),
    query: () => applied,
    snapshot: () => applied,
    restore: (saved) => {
      applied = saved
    },
    sizeBytes: () => 10 * applied.length,
  }
}

/** Three members on links of 100 Mbit/s, and a client on a fourth node. */
async function start() {
  const world = new World({ seed: 1, mode: 'fifo', turnLimitMs: 60_000, network: { bytesPerSecond: 12.5e6 } })
  const refs = {}
  const members = ['a', 'b', 'c']
  for (const id of [...members, 'client'])
    world.add(id, async (node) => {
      const system = await node.createSystem({
        seeds: node.others,
        log: false,
        disconnectGraceMs: 600_000,
        messages: 'by-reference',
      })
      refs[id] = system.spawn(
        id === 'client'
          ? raftClient(Group, { inParts: (bytes) => bytes.length > MIB })
          : raft(Group, list, { id, members, storage: diskRaftStorage(node.disk, id) }),
      )
    })
  await world.start()
  const during = (work) => world.during(work, 300_000)
  const write = (length) => refs.client.ask('write', new Uint8Array(length).fill(7, -1), PATIENT)
  await during(write(1))
  return { world, refs, during, write, status: (id = 'a') => during(refs[id].ask('status')) }
}

slowTest('an operation in parts delays neither other operations nor heartbeats', async (t) => {
  const { world, during, write, status } = await start()
  const { term } = await status()
  let isDone = false
  const large = write(6 * MIB).finally(() => (isDone = true))
  const waitsMs = []
  while (!isDone) {
    const sinceMs = world.nowMs
    await during(write(1))
    waitsMs.push(world.nowMs - sinceMs)
  }
  t.true(waitsMs.length > 4 && Math.max(...waitsMs) < 150, String(waitsMs))
  t.true((await large) > 4)
  t.is((await status()).term, term)
})

slowTest('an operation in parts is applied once, although all members crash in between', async (t) => {
  const { world, refs, during, write } = await start()
  const large = write(5 * MIB)
  await world.advance(250)
  for (const id of 'abc') world.crash(id)
  await during(Promise.all([...'abc'].map((id) => world.boot(id))))
  t.is(await during(large), 2)
  t.deepEqual((await during(refs.client.ask('read', null))).slice(1), [[5 * MIB, 7]])
})

slowTest('the members drop the parts of a silent client, which starts again when it returns', async (t) => {
  const { world, refs, during, write } = await start()
  const storedBytes = () => [...world.files('a').values()].reduce((sum, { length }) => sum + length, 0)
  const large = write(5 * MIB)
  await world.advance(300)
  world.pause('client')
  t.true(storedBytes() > MIB)
  await world.advance(45_000)
  t.true((await during(refs.a.ask('status'))).snapshot.bytes < 1_000)
  world.resume('client')
  t.is(await during(large), 2)
})

slowTest('a client rejects an operation above 64 MiB', async (t) => {
  const { during, write } = await start()
  await t.throwsAsync(during(write(64 * MIB)), { message: /64 MiB in parts/ })
})

test('a snapshot has the parts so far, and a late or repeated part changes nothing', async (t) => {
  const bytes = codec.encode(Uint8Array.of(1, 2, 3)).slice()
  let sequence = 0
  const command = (upload, index) => {
    const part = { upload, index, bytes: bytes.subarray(index, index + 1), isLast: index === 3 }
    return { session: 1, sequence: ++sequence, answered: 0, part }
  }
  const before = new SessionMachine(list)
  before.apply([OPEN], 1)
  for (const [upload, index] of [
    [1, 0],
    [2, 1],
    [1, 2],
    [2, 0],
  ])
    before.apply(command(upload, index), 2)
  const after = new SessionMachine(list)
  const install = await readState(after, codec, piecesOf(before, codec, pause), pause)
  install()
  after.apply(command(2, 2), 3)
  const last = command(2, 3)
  t.deepEqual([after.apply(last, 4), after.apply(last, 5)], Array(2).fill({ result: { result: 1 } }))
  t.deepEqual([after.query(null), after.uploads.isEmpty], [[[3, 3]], true])
  t.deepEqual(after.apply(command(3, 3), 6), { result: null }, 'an incomplete upload is not applied')
})

test('a snapshot encodes large rows one by one', async (t) => {
  let taken = 0
  function* rows() {
    for (; taken < 64; taken++) yield ['key', new Uint8Array(MIB / 4)]
  }
  const machine = new SessionMachine(() => ({ ...list(), rows, restoreRows: pause }))
  for await (const _ of piecesOf(machine, codec, pause)) break
  t.is(taken, 0)
})
