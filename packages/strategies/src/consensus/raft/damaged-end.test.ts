import { slowTest } from '@troupe/test-tools/slow-suite'
import { World } from '@troupe/testkit'
import test from 'ava'
import { Cluster, ELECTION_MS } from '../../testing/raft/cluster.ts'
import { List, listMachine } from '../../testing/raft/list.ts'
import { entryOf } from '../../testing/raft/storage-stage.ts'
import { beginning } from './core/ready.ts'
import { raft } from './raft.ts'
import { diskRaftStorage } from './storage/disk.ts'

const LOG = 'list.log.1'
const LAST = 'the last write'.padEnd(2_000, '.')

/** Members with disks, which a crash leaves with exactly what they have synced. */
async function group(names) {
  const world = new World({ seed: 1 })
  const refs = {}
  const restarts = {}
  const log = []
  for (const id of names)
    world.add(id, async (node) => {
      const sink = (level, _path, text, error) => /warn|error/.test(level) && log.push(`${id}: ${text} ${error?.code}`)
      const system = await node.createSystem({ seeds: node.others, log: sink })
      const member = raft(List, listMachine, { id, members: [...names], storage: diskRaftStorage(node.disk, 'list') })
      refs[id] = system.spawn(member)
      restarts[id] = async () => {
        await system.stop(refs[id])
        refs[id] = system.spawn(member)
      }
    })
  await world.start()
  const ask = (id, name, payload) => world.during(refs[id].ask(name, payload, { timeoutMs: 5_000 }))
  const boot = (some) => world.during(Promise.all([...some].map((id) => world.boot(id))))
  const crash = (some) => {
    for (const id of some) {
      world.setDisk(id, { crash: { kept: 0, dropped: 1, torn: 0 } })
      world.crash(id)
    }
  }
  const damage = (id, change) => {
    const files = world.files(id)
    const bytes = change(files.get(LOG), Buffer.from(files.get(LOG)).lastIndexOf(LAST))
    if (bytes === null) files.delete(LOG)
    else files.set(LOG, bytes)
    world.setFiles(id, files)
  }
  await ask('a', 'write', 'first')
  return { world, log, ask, boot, crash, damage, restart: (id) => world.during(restarts[id]()) }
}

const DAMAGE = {
  flipped: (bytes, at) => bytes.with(at, bytes[at] ^ 1),
  zeroed: (bytes, at) => bytes.fill(0, at),
  truncated: (bytes, at) => bytes.slice(0, at),
  emptied: (bytes) => bytes.fill(0),
  deleted: () => null,
}

for (const [how, change] of Object.entries(DAMAGE))
  test(`a member stops if its log is ${how} after a graceful stop, or after a crash two seconds past the write`, async (t) => {
    for (const isGraceful of [true, false]) {
      const { world, log, ask, boot, crash, damage } = await group('a')
      await ask('a', 'write', LAST)
      await (isGraceful ? world.during(world.stop('a')) : world.advance(2_000).then(() => crash('a')))
      damage('a', change)
      await boot('a')
      await t.throwsAsync(ask('a', 'read', null))
      t.regex(log.join(), /RAFT_STORAGE_DAMAGED/)
    }
  })

test('a lost vote is corruption, even if the crash follows immediately', async (t) => {
  const { world, log, ask, boot, crash, damage } = await group('a')
  crash('a')
  // The vote is the first place with the member's id, as a CBOR string.
  damage('a', (bytes) => bytes.fill(0, Buffer.from(bytes).indexOf('aa')))
  await boot('a')
  await world.advance(100)
  await t.throwsAsync(ask('a', 'read', null))
  t.regex(log.join(), /RAFT_STORAGE_DAMAGED/)
})

for (const how of ['flipped', 'zeroed', 'truncated']) {
  test(`a lone member says what it has dropped if the write just before a crash is ${how}`, async (t) => {
    const { log, ask, boot, crash, damage } = await group('a')
    await ask('a', 'write', LAST)
    crash('a')
    damage('a', DAMAGE[how])
    await boot('a')
    t.deepEqual(await ask('a', 'read', null), ['first'])
    t.regex(log.join(), /dropped the last \d+ bytes of the log "list.log.1"/)
  })

  slowTest(
    `a member whose last write is ${how} elects no leader with a lagging one, also after a second restart`,
    async (t) => {
      const { world, log, ask, boot, crash, damage } = await group('abc')
      crash('c')
      await world.advance(5_000)
      await ask('a', 'write', LAST)
      crash('ab')
      damage('b', DAMAGE[how])
      await boot('bc')
      await world.advance(3_000)
      crash('b')
      await boot('b')
      await world.advance(how === 'flipped' ? 40_000 : 10_000)
      await t.throwsAsync(ask('c', 'read', null))

      await boot('a')
      await world.advance(5_000)
      crash('abc')
      await boot('bc')
      t.deepEqual(await ask('b', 'read', null), ['first', LAST])
      t.is(log.filter((line) => /dropped the last/.test(line)).length, 1)
    },
  )
}

test('the wait of a torn log for an absent voter continues across a restart of the member actor', async (t) => {
  const { world, ask, boot, crash, damage, restart } = await group('abc')
  crash('c')
  await world.advance(5_000)
  await ask('a', 'write', LAST)
  crash('ab')
  damage('b', DAMAGE.truncated)
  await boot('bc')
  await world.advance(20_000)
  await restart('b')
  await t.throwsAsync(ask('c', 'read', null))
  await world.advance(10_000)
  t.deepEqual(await ask('c', 'read', null), ['first'])
})

const VOTERS = ['a', 'b', 'c']

function inDoubt(looksTorn, entries = []) {
  return { ...beginning(VOTERS), entries, hard: { term: 2, vote: null, commit: 1, doubt: { term: 2, looksTorn } } }
}

test('members that are all in doubt elect the one with the longest log', (t) => {
  const cluster = new Cluster(VOTERS, { preVote: true })
  for (const id of VOTERS) cluster.start(id, inDoubt(false, id === 'c' ? [entryOf(2, 2, 'x')] : []))
  t.not(cluster.elect('a').role, 'leader')
  t.is(cluster.elect('c').role, 'leader')
})

test('a majority with torn logs waits 30 s for an absent voter', (t) => {
  const cluster = new Cluster(VOTERS, { preVote: true })
  for (const id of VOTERS) cluster.start(id, inDoubt(true))
  cluster.cutOff.add('c')
  t.not(cluster.elect('a').role, 'leader')
  cluster.nowMs += 29_000
  t.not(cluster.elect('a').role, 'leader')
  cluster.nowMs += 1_000
  t.is(cluster.elect('a').role, 'leader')
})

test('the leader of the doubted term needs no absent voter to be elected again', (t) => {
  const cluster = new Cluster(VOTERS, { preVote: true })
  cluster.start('a', { ...beginning(VOTERS), hard: { term: 1, vote: null, commit: 1 } })
  const leader = cluster.elect('a')
  cluster.cutOff.add('b').add('c')
  cluster.pass(3 * ELECTION_MS)
  t.not(leader.role, 'leader')
  cluster.start('b', inDoubt(false))
  cluster.cutOff.delete('b')
  t.is(cluster.elect('a').role, 'leader')
})

test('an idle leader settles the doubt of a follower', (t) => {
  const cluster = new Cluster(VOTERS, { preVote: true, checkQuorum: false })
  cluster.start('a', { ...beginning(VOTERS), hard: { term: 1, vote: null, commit: 1 } })
  cluster.start('b', inDoubt(false, cluster.elect('a').log.from(2, Infinity)))
  cluster.pass(ELECTION_MS / 2)
  cluster.cutOff.add('a')
  t.is(cluster.elect('b').role, 'leader')
})
