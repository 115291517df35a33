import type { AskError, Ref } from '@troupe/core'
import { internalsOf, statusParts } from '@troupe/core/internal/operations'
import type { RaftGroup } from '@troupe/strategies/consensus'
import { Majority, PrimaryBackup } from '@troupe/strategies/replication'
import { slowTest } from '@troupe/test-tools/slow-suite'
import type { World } from '@troupe/testkit'
import test from 'ava'
import { backupNode } from '../../local/backup-agent.ts'
import type { KeyspaceView } from '../../shards/views.ts'
import { EntityCluster, FRONT } from '../../testing/entity-cluster.ts'
import { ASK, simulated } from '../../testing/simulated.ts'
import { type Program, StoreCluster } from '../../testing/store-cluster.ts'

const ABC = ['a', 'b', 'c']
const syncsOf = (ms: number) => ({ minSyncMs: ms, meanSyncMs: ms })

// Overload

slowTest(
  'writes that a slow disk cannot commit in time fail early as not-sent, and the others succeed in order [release]',
  async (t) => {
    const { world, on, during } = await simulated<Uint8Array>(['a'], () => ({}))
    await during(on('a').put('first', new Uint8Array(0)))
    world.setDisk('a', syncsOf(400))
    const startMs = world.nowMs
    const put = (i: number) =>
      on('a')
        .put(`k${i}`, new Uint8Array(500_000))
        .then(
          (revision) => ({ revision, outcome: 'done', ms: world.nowMs - startMs }),
          ({ outcome }) => ({ revision: 0, outcome, ms: world.nowMs - startMs }),
        )
    const results = await during(Promise.all(Array.from({ length: 200 }, (_, i) => put(i))))

    const done = results.filter(({ outcome }) => outcome === 'done')
    t.deepEqual(new Set(results.map(({ outcome }) => outcome)), new Set(['done', 'not-sent']))
    t.true(done.length >= 30, `${done.length} done`)
    t.true(done.every(({ revision }, i) => revision === i + 2))
    t.true(results.at(-1)!.ms < 1_000)
    t.is(await during(on('a').put('last', new Uint8Array(0))), done.length + 2)
  },
)

slowTest('asks that a slow disk cannot commit in time fail as not-sent before their turn [release]', async (t) => {
  const handled = new Set<unknown>()
  const cluster = await EntityCluster.start({
    blob: (ctx) => {
      const state = ctx.state({ text: '' })
      return {
        fill: (i) => {
          handled.add(i)
          state.text = 'x'.repeat(200_000)
        },
      }
    },
  })
  // The disk takes 2 MB a second, and is offered 8.
  cluster.world.setDisk('a', { bytesPerMs: 2_000 })
  const ask = (i: number) =>
    cluster.world.sleep(25 * i).then(() => cluster.send(`k${i}`, 'fill', i, { timeoutMs: 5_000 }))
  const results = (await cluster.during(Promise.all(Array.from({ length: 300 }, (_, i) => ask(i))))) as (
    | AskError
    | undefined
  )[]

  const count = (outcome?: string): number => results.filter((result) => result?.outcome === outcome).length
  t.true(count() >= 80 && count('unknown') === 0)
  t.true(results.every((result, i) => handled.has(i) === (result?.outcome !== 'not-sent')))
})

// Disks

slowTest(
  'entities answer when all syncs take longer than the default timeout, and when the disk of their node hangs',
  async (t) => {
    const cluster = await EntityCluster.start(
      {
        counter: (ctx, node) => {
          const state = ctx.state({ count: 0 })
          return { add: () => [++state.count, node] }
        },
      },
      { nodes: ABC },
    )
    const add = async () => (await cluster.ask('k', 'add')) as [number, string]
    const [, home] = await add()
    for (const name of ABC) cluster.world.setDisk(name, syncsOf(6_000))
    t.deepEqual(await add(), [2, home])
    for (const name of ABC) cluster.world.setDisk(name, syncsOf(1))
    await cluster.world.advance(20_000)

    cluster.world.setDisk(home, syncsOf(1_000_000))
    const sinceMs = cluster.world.nowMs
    const [count] = await add()
    // The old owner may answer until the new leader has claimed the shard.
    await cluster.world.advance(500)
    const [next, node] = await add()
    t.deepEqual([count, next, node === home], [3, 4, false])
    t.true(cluster.world.nowMs - sinceMs < 3_000)
  },
)

/** The report of a node about its keyspace, as consoles read it. */
async function viewOf({ world }: { readonly world: World }, name: string): Promise<KeyspaceView> {
  const [part] = world.nodes.get(name)!.system.extension(statusParts)
  return (await world.during(Promise.resolve(part!.read()))) as KeyspaceView
}

/** The leader of each group with its term, the control group first. */
async function leadersOf({ world }: { readonly world: World }): Promise<readonly string[]> {
  const leaders: string[] = []
  for (const [name, { system }] of world.nodes)
    for (const { path } of system.inspect({ below: '/user/keyspace-host-rows', depth: 1 }).actors) {
      if (!path.includes('/copy-')) continue
      const { role, term } = await world.during(
        (internalsOf(system).actorAt(path) as Ref<RaftGroup<0, 0, 0, 0>>).ask('status'),
      )
      if (role === 'leader') leaders.push(`${path.split('/').at(-1)} ${name} ${term}`)
    }
  return leaders.sort()
}

slowTest('a node whose disk hangs gives up all its groups, shows in every status, and logs that once', async (t) => {
  const cluster = await simulated<number>(ABC, () => ({ shards: 3 }))
  const { world, on, during, log } = cluster
  await during(on('a').put('k', 0))
  await world.advance(5_000)
  const hanging = (await leadersOf(cluster))[0]!.split(' ')[1]!
  const other = ABC.find((name) => name !== hanging)!
  world.setDisk(hanging, syncsOf(30_000))

  await world.during(on(other).put('k', 1), 2_000)
  await world.advance(8_000)
  const leaders = await leadersOf(cluster)
  t.deepEqual([leaders.length, leaders.filter((leader) => leader.includes(` ${hanging} `))], [4, []])
  for (const name of ABC) {
    const { missing, atRisk, nodes, isReady, lag } = await viewOf(cluster, name)
    t.deepEqual([missing, atRisk, isReady, lag], [4, 3, true, name === hanging ? 1 : 0])
    t.regex(nodes!.find((node) => node.name === hanging)!.problem!, /^this node's disk is not responding/)
  }

  world.setDisk(hanging, syncsOf(1))
  await world.advance(35_000)
  const { missing, nodes } = await during(on(other).status())
  t.deepEqual([missing, ...nodes.map(({ problem }) => problem)], [0, null, null, null])
  t.is(log.filter((line) => line.includes('disk')).length, 1)
})

slowTest(
  'a disk that hangs at any moment of the first start shows in the status of another node [release]',
  async (t) => {
    const unnoticed: number[] = []
    for (let atMs = 0, isWhole = false; !isWhole; atMs += 25) {
      const { world, on, during } = await simulated<number>(ABC, () => ({}))
      world.setDisk('c', syncsOf(20))
      await world.advance(atMs)
      isWhole = (await viewOf({ world }, 'c')).isReady
      world.setDisk('c', syncsOf(1_000_000))
      // The keyspace is not created while a member has not read its folder.
      await during(Promise.allSettled([on('a').put('k', 0), world.sleep(12_000)]))
      const { nodes } = await during(on('a').status())
      if (!nodes.find(({ name }) => name === 'c')?.problem) unnoticed.push(atMs)
    }
    t.deepEqual(unnoticed, [])
  },
)

for (const syncMs of [1_200, 6_000])
  slowTest(`the leaders stay, and writes are acknowledged, when all syncs take ${syncMs} ms [release]`, async (t) => {
    const cluster = await simulated<number>(ABC, () => ({ shards: 2 }))
    const { world, on, during, log } = cluster
    await during(on('a').put('k', 0))
    await world.advance(5_000)
    const before = await leadersOf(cluster)
    for (const name of ABC) world.setDisk(name, syncsOf(syncMs))

    const put = (i: number) => world.sleep(700 * i).then(() => on(ABC[i % 3]!).put(`k${i}`, i, ASK))
    await during(Promise.all(Array.from({ length: 30 }, (_, i) => put(i))))
    t.deepEqual(await leadersOf(cluster), before)
    t.is(log.filter((line) => line.includes('disk')).length, 3)
  })

test('a pause of the process is not blamed on its disk', async (t) => {
  const { world, on, during, log } = await simulated<number>(['a'], () => ({}))
  await during(on('a').put('k', 0))
  world.setDisk('a', syncsOf(50))
  const put = on('a').put('k', 1, ASK)
  await world.advance(20)
  world.pause('a')
  await world.advance(8_000)
  world.resume('a')
  await during(put)
  t.deepEqual(log, [])
})

slowTest(
  'deleted rows free their room on every node without further writes, and the others survive a restart [release]',
  async (t) => {
    const { world, on, during } = await simulated<Uint8Array>(['a', 'b'], () => ({}))
    const bytesOf = async (name: string): Promise<number> => {
      const { disk } = world.nodes.get(name)!
      let bytes = 0
      for (const name of await disk.list()) {
        const file = await disk.open(name)
        bytes += file.sizeBytes
        await file.close()
      }
      return bytes
    }
    const keys = Array.from({ length: 40 }, (_, i) => `k${i}`)
    for (const key of keys) await during(on('a').put(key, new Uint8Array(1_000_000), ASK))
    await during(Promise.all(keys.slice(1).map((key) => on('a').delete(key))))
    await world.advance(15_000)

    for (const name of ['a', 'b']) await during(world.nodes.get(name)!.system.stop())
    // The last changes stay, for watchers.
    for (const name of ['a', 'b']) t.true((await during(bytesOf(name))) < 11_000_000)
    for (const name of ['a', 'b']) world.crash(name)
    await world.start()
    t.is((await during(on('b').get('k0', ASK)))?.value.length, 1_000_000)
  },
)

// Readiness and status

for (const [hasDisk, awayMs] of [
  [true, 0],
  [false, 0],
  [true, 20_000],
] as const)
  slowTest(
    `a node ${hasDisk ? 'with' : 'without'} a disk that restarts after ${awayMs} ms is ready only when no replica is missing`,
    async (t) => {
      const cluster = await simulated<Uint8Array>(ABC, () => ({ shards: 2 }), hasDisk)
      const { world, on, during } = cluster
      await during(on('a').put('k', new Uint8Array(0)))
      await world.advance(5_000)
      await during(world.nodes.get('c')!.system.stop())
      world.crash('c')
      for (let i = 0; i < 5; i++) {
        await during(on('a').put(`k${i}`, new Uint8Array(100_000), ASK))
        await world.advance(awayMs / 5)
      }
      for (const name of ['a', 'b']) t.true((await viewOf(cluster, name)).isReady)
      world.setDisk('c', { bytesPerMs: 400 })
      await during(world.boot('c'))

      const reasons = new Set<unknown>()
      let view = await viewOf(cluster, 'c')
      for (; !view.isReady; view = await viewOf(cluster, 'c')) {
        reasons.add(view.waiting)
        await world.advance(20)
      }
      t.deepEqual([view.missing, view.atRisk], [0, 0])
      t.regex([...reasons].join(), /replicas on this node are catching up/)
    },
  )

slowTest(
  'a node of a cluster that restarts one node after the other is ready before its groups have a majority',
  async (t) => {
    const cluster = await simulated<number>(ABC, () => ({}), true, { minMembers: 1 })
    const { world, on, during } = cluster
    await during(on('a').put('k', 1, ASK))
    await world.advance(10_000)
    for (const name of ABC) world.crash(name)
    for (const name of ABC) {
      await during(world.boot(name))
      await world.advance(12_000)
      t.like(await viewOf(cluster, name), { isReady: true, waiting: null })
    }
    t.is((await during(on('c').get('k')))?.value, 1)
  },
)

/** Starts a node with an empty disk, and waits until it is ready. */
async function replaceDisk(cluster: StoreCluster, node: string, program: Program): Promise<void> {
  cluster.world.wipe(node)
  await cluster.start(node, program)
  for (const untilMs = cluster.world.nowMs + 30_000; !(await cluster.health(node)).isReady;) {
    if (cluster.world.nowMs > untilMs) throw new Error(`${node} is not ready`)
    await cluster.world.advance(200)
  }
}

for (const [names, Strategy] of [
  ['abc', Majority],
  ['abcd', Majority],
  ['abc', PrimaryBackup],
] as const)
  slowTest(
    `${names.length} nodes with ${Strategy.name} lose no row when each gets an empty disk as soon as the last one is ready [release]`,
    async (t) => {
      const program = { keyspaces: { rows: { shards: 2, replicate: new Strategy() } } }
      const cluster = await StoreCluster.start(names, program)
      await cluster.fill('a', 20)
      for (const node of 'abc') {
        await replaceDisk(cluster, node, program)
        t.like(await cluster.during(cluster.store(node).status()), { missing: 0, atRisk: 0 })
      }
      t.is(await cluster.count('a'), 20)
    },
  )

slowTest('an emptied node gets no second replica of a shard, so that it can be emptied again [release]', async (t) => {
  for (const leave of ['stop', 'drain'])
    for (const emptied of 'abcd') {
      const cluster = await StoreCluster.start('abcd', { keyspaces: { rows: { shards: 4 } } })
      const { world } = cluster
      await cluster.fill('a', 30)
      await cluster.settle()
      const [first, second, third] = [...'abcd'].filter((node) => node !== emptied)
      world.wipe(emptied)
      await cluster.start(emptied)
      await world.advance(1_000)
      if (leave === 'stop') await cluster.stop(first + second)
      else await cluster.during(cluster.store(third).drain(first))
      await world.advance(1_500)

      world.wipe(emptied)
      await cluster.start(leave === 'stop' ? emptied + first + second : emptied)
      t.is(await cluster.count(third), 30, `${leave}, with ${emptied} emptied`)
    }
})

for (const [names, emptied] of [
  ['ab', 'b'],
  ['abc', 'bc'],
])
  slowTest(
    `${emptied.length} of ${names.length} nodes with empty disks count once as missing, and hold up no start`,
    async (t) => {
      const cluster = await StoreCluster.start(names)
      for (const node of emptied) cluster.world.wipe(node)
      await cluster.start(emptied)
      await cluster.world.advance(20_000)
      // One replica of the shard and one of the shard map for each.
      for (const node of names) t.is((await cluster.during(cluster.store(node).status())).missing, 2 * emptied.length)
      for (const node of names) t.true((await cluster.health(node)).isReady)
    },
  )

slowTest('a node that is offline keeps its replicas, although another node has the same name', async (t) => {
  const cluster = new StoreCluster()
  await cluster.start('ab', { systemName: 'one' })
  await cluster.start('cd', { systemName: 'two' })
  await cluster.settle()
  const { nodes } = await cluster.during(cluster.on('a').status())
  const { id, uid } = nodes.find(({ uid, copies }) => uid !== cluster.system('a').uid && copies > 0)!
  await cluster.stop([...'bcd'].find((node) => cluster.system(node).uid === uid)!)
  await cluster.world.advance(60_000)
  t.is((await cluster.during(cluster.on('a').status())).nodes.find((node) => node.id === id)?.copies, 1)
})

for (const names of [['a'], ['a', 'b']])
  test(`a cluster of ${names.length} nodes has no replica missing`, async (t) => {
    const { world, on, during } = await simulated<number>(names, () => ({}))
    await world.advance(5_000)
    t.like(await during(on('a').status()), { isReady: true, missing: 0, atRisk: 1 })
  })

slowTest('a lost node that no other one can replace stays missing until it is drained', async (t) => {
  const { world, on, during } = await simulated<number>(ABC, () => ({ replaceAfterMs: 2_000 }))
  await world.advance(5_000)
  world.crash('c')
  await world.advance(30_000)
  const { missing, nodes } = await during(on('a').status())
  const lost = nodes.find(({ name }) => name === null)!
  t.deepEqual([missing, lost.copies], [2, 1])

  await during(on('a').drain(lost.id))
  await world.advance(5_000)
  const after = await during(on('a').status())
  t.deepEqual([after.missing, after.nodes.length], [0, 2])
})

for (const names of [ABC, ['a', 'b']])
  slowTest(
    `one of ${names.length} nodes without disks that has stopped is missing until another one joins`,
    async (t) => {
      const { world, on, during, add } = await simulated<number>(names, () => ({}), false)
      await world.advance(5_000)
      await during(world.nodes.get('b')!.system.stop())
      for (const waitMs of [0, 20_000]) {
        await world.advance(waitMs)
        t.is((await during(on('a').status())).missing, 2)
      }

      await add('d')
      await world.advance(10_000)
      const { missing, nodes } = await during(on('a').status())
      t.deepEqual([missing, nodes.length], [0, names.length])
    },
  )

slowTest('shards have no majority in the status while two of three nodes are paused', async (t) => {
  const { world, on, during } = await simulated<number>(ABC, () => ({}), true, { stableAfterMs: 60_000 })
  await world.advance(5_000)
  for (const name of ['b', 'c']) world.pause(name)
  await world.advance(15_000)
  t.like(await during(on('a').status()), { withoutMajority: 1, missing: 4 })
})

slowTest(
  'a request that overload has refused does not run after a later one when the refusal is lost (E4)',
  async (t) => {
    const cell = (ctx) => {
      const state = ctx.state({ all: [] })
      return { add: (text) => state.all.push(text), read: () => state.all }
    }
    const cluster = await EntityCluster.start({ cell }, { nodes: ['a', 'b'], copies: 1 })
    const { world } = cluster
    // A pause of the writes stands for a slow disk.
    let resume = () => {}
    const ended = new Promise((resolve) => {
      resume = resolve
    })
    const pauses = [...'ab'].map((node) => cluster.systems.get(node).extension(backupNode).pause)
    for (const pause of pauses) pause.ended = ended
    for (let i = 0; i < 6; i++) void cluster.send(`large ${i}`, 'add', 'x'.repeat(900_000))
    await world.advance(4_000)
    for (const node of 'ab') world.network.hold(node, FRONT)
    const first = cluster.send('x', 'add', 'first', { timeoutMs: 5_000 })
    await world.advance(20)
    for (const pause of pauses) pause.ended = null
    resume()
    await world.advance(200)
    const second = cluster.send('x', 'add', 'second', { timeoutMs: 5_000 })
    await world.advance(100)
    for (const node of 'ab') {
      world.network.reset(node, FRONT)
      world.network.release(node, FRONT)
    }
    t.like(await cluster.during(Promise.all([first, second])), [{ outcome: 'not-sent', reason: 'mailbox-full' }, 1])
    t.deepEqual(await cluster.ask('x', 'read'), ['second'])
  },
)

slowTest('a shard without a leader lacks a quorum in the status, although all its nodes are online', async (t) => {
  const { world, on, during } = await simulated<number>(ABC, () => ({}))
  const withoutMajority = (): Promise<number[]> =>
    during(Promise.all(ABC.map(async (name) => (await on(name).status()).withoutMajority)))
  await during(on('a').put('n', 0, ASK))
  for (const name of ['b', 'c']) world.setDisk(name, { capacityBytes: 0 })
  const put = on('a').put('n', 1, ASK)
  await world.advance(20_000)
  t.deepEqual(await withoutMajority(), [1, 1, 1])

  for (const name of ['b', 'c']) world.setDisk(name, { capacityBytes: 2 ** 30 })
  await during(put)
  await world.advance(3_000)
  t.deepEqual(await withoutMajority(), [0, 0, 0])
})
