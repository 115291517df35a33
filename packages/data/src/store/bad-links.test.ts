// [slow]
import { isDeepStrictEqual } from 'node:util'
import { slowTest, times } from '@troupe/test-tools/slow-suite'
import test from 'ava'
import { LinkedCluster, link, STRATEGIES } from '../testing/linked-cluster.ts'

const PATIENT = { timeoutMs: 300_000 }
const harmOf = ({ elections, losses, warnings }, failures = []) => [...failures, ...elections, ...losses, ...warnings]
const viasOf = ({ nodes }, name) => nodes[name].system.peers.flatMap(({ name, via }) => (via ? `${name} ${via}` : []))

// Slow links

test('sixteen values of 1 MB cross links of 50 Mbit/s in at most 1.2 times the bytes of fast links [release]', async (t) => {
  const cluster = await new LinkedCluster().start(5_000)
  const bytesAt = async (megabits) => {
    cluster.setLinks(link(10, megabits))
    cluster.forget()
    const put = (_, i) => cluster.nodes.b.rows.put(`photo${i}`, new Uint8Array(1e6), PATIENT)
    await cluster.during(Promise.all(Array.from({ length: 16 }, put)))
    await cluster.world.advance(3_000)
    return cluster.sentBytes
  }
  const fastBytes = await bytesAt(1_000)

  const slowBytes = await bytesAt(50)

  t.log(`${fastBytes} bytes on fast links, ${slowBytes} at 50 Mbit/s`)
  t.true(fastBytes >= 32e6 && fastBytes < 50e6)
  t.true(slowBytes <= 1.2 * fastBytes)
  t.deepEqual(harmOf(cluster), [])
})

// CI runs the first ones, and `npm run test:slow` all.
for (const name of ['consensus', 'primaryBackup', 'multiWriter'].slice(0, times(1, 3)))
  slowTest(
    `${name}: a write of 15 MB at 10 Mbit/s causes no election, and no other request fails [release]`,
    async (t) => {
      const cluster = await new LinkedCluster({ replicate: STRATEGIES[name], shards: 1 }).start(5_000)
      cluster.setLinks(link(10, 10))
      const sinceMs = cluster.world.nowMs

      const written = cluster.nodes.c.rows.put('film', new Uint8Array(15e6), PATIENT)
      const failures = await cluster.load(name === 'multiWriter' ? 15 : written, 1_000)

      await t.notThrowsAsync(written)
      t.log(`${cluster.sentBytes} bytes in ${Math.round(cluster.world.nowMs - sinceMs)} ms`)
      t.deepEqual(harmOf(cluster, failures), [])
      t.true(cluster.sentBytes < (name === 'multiWriter' ? 64e6 : 50e6))
    },
  )

slowTest('a large request to an entity holds up only later requests to that entity [release]', async (t) => {
  const cluster = await new LinkedCluster({ shards: 1 }).start(5_000)
  cluster.setLinks(link(10, 5))
  const keep = async (name) => {
    const photo = Uint8Array.from({ length: 4_500_000 }, (_, i) => i % 251)
    const cell = cluster.nodes[name].cells.get(`album ${name}`)
    const [, shown] = await Promise.all([cell.ask('keep', photo, PATIENT), cell.ask('photo', undefined, PATIENT)])
    return isDeepStrictEqual(new Uint8Array(shown), photo)
  }

  // At least one of the two nodes is not the owner.
  const kept = keep('a').then(async (isKept) => [isKept, await keep('b')])
  const failures = await cluster.load(kept, 2_000)

  t.deepEqual(await kept, [true, true])
  t.deepEqual(harmOf(cluster, failures), [])
})

test('a large request to an entity takes effect once and in order if its connection breaks', async (t) => {
  const cluster = await new LinkedCluster({ storage: 'table', shards: 1 }).start(3_000)
  cluster.setLinks(link(10, 10))
  const cells = [...'ab'].map((name) => cluster.nodes[name].cells.get(name))
  const asks = cells.map((cell) =>
    Promise.all([cell.ask('keep', new Uint8Array(2e6), PATIENT), cell.ask('size', undefined, PATIENT)]),
  )
  await cluster.world.advance(700)

  for (const [from, to] of ['ab', 'ac', 'bc']) cluster.world.network.reset(from, to)

  t.deepEqual(await cluster.during(Promise.all(asks)), [
    [1, 2e6],
    [1, 2e6],
  ])
})

/** Narrows all links to 400 kbit/s, and writes 200 kB on each node. @returns whether all rows can be read afterwards */
async function burst(cluster, isMeasured) {
  cluster.setLinks({ ...link(2, 0.4), capacityBytes: 4_096 })
  const put = (node, i) => cluster.nodes[node].rows.put(`${node}${i}`, new Uint8Array(20_000), PATIENT)
  if (isMeasured) {
    for (const node of 'abc') await cluster.during(put(node, 'first'))
    await cluster.world.advance(5_000)
    cluster.forget()
  }
  const writeOn = async (node) => {
    for (let i = 0; i < 10; i++)
      await put(node, i).catch((error) => {
        // An asynchronous primary that is deposed may take the start of a session with it.
        if (isMeasured || error.code !== 'SESSION_EXPIRED') throw error
        return put(node, i)
      })
  }
  await cluster.during(Promise.all([...'abc'].map(writeOn)))
  await cluster.world.advance(20_000)
  const found = Array.from({ length: 30 }, (_, i) => cluster.nodes.a.rows.get(`${'abc'[i % 3]}${i % 10}`, PATIENT))
  return !(await cluster.during(Promise.all(found))).includes(undefined)
}

for (const name of ['asynchronous', 'multiWriter']) {
  const start = (seed) => new LinkedCluster({ seed, replicate: STRATEGIES[name] }).start(5_000)
  const electionsOf = ({ elections }) => elections.filter((line) => line.includes('host-rows'))

  slowTest(
    `${name}: a burst of ordinary writes on links of 400 kbit/s deposes no primary, and loses nothing [release]`,
    async (t) => {
      for (let seed = 1; seed <= times(2, 10); seed++) {
        const cluster = await start(seed)
        t.true(await burst(cluster, true), `seed ${seed}`)
        t.deepEqual([...electionsOf(cluster), ...cluster.losses], [], `seed ${seed}`)
      }
    },
  )

  // The first frame takes longer than an election time, before any node can have measured the link.
  slowTest(
    `${name}: a burst on links that have just narrowed causes at most one election in a group [release]`,
    async (t) => {
      for (const seed of [1, 2, 3]) {
        const cluster = await start(seed)
        const isWhole = await burst(cluster, false)
        const groups = electionsOf(cluster).flatMap((line) => /(copy-\d+): leader/.exec(line)?.[1] ?? [])
        t.deepEqual(groups, [...new Set(groups)])
        t.false(cluster.losses.some((line) => line.includes('member-down')))
        // Group 0 has the shard map. Only the failover of an asynchronous shard may lose writes.
        const hasFailedOver = name === 'asynchronous' && groups.some((group) => group !== 'copy-0')
        t.true(isWhole || hasFailedOver, `seed ${seed}`)
      }
    },
  )
}

for (const [name, distant] of [
  ['consensus', 'c'],
  ['consensus', undefined],
  ['primaryBackup', undefined],
])
  slowTest(
    `${name}: with ${distant ? 'one node' : 'all nodes'} at 600 ms, the cluster survives a loss [release]`,
    async (t) => {
      const cluster = new LinkedCluster({ replicate: STRATEGIES[name], shards: 1 })
      cluster.setLinks(link(600), distant)
      await cluster.start(30_000)
      t.deepEqual(harmOf(cluster, await cluster.load(3, 1_000)), [])
      t.like(await cluster.during(cluster.nodes.b.rows.status()), { missing: 0, moving: 0 })

      cluster.world.crash('a')
      await cluster.world.advance(12_000)

      t.deepEqual(await cluster.load(3, 1_000), [])
    },
  )

// Broken links

const BROKEN = [
  ['the embedded store', {}, ['ab', 'ba']],
  ['synchronous', { replicate: STRATEGIES.synchronous }, ['ab']],
  ['multiWriter', { replicate: STRATEGIES.multiWriter }, ['ba']],
  ['an engine', { storage: 'engine', shards: 3 }, ['ab']],
  ['an engine that lists the members', { storage: 'table', shards: 3 }, ['ab', 'ba']],
]
for (const [name, options, cuts] of BROKEN.slice(0, times(2, BROKEN.length)))
  slowTest(
    `${name}: all nodes serve while the link ${cuts.join(' and ')} is broken, and after it [release]`,
    async (t) => {
      const cluster = await new LinkedCluster(options).start(5_000)
      const { world, nodes } = cluster
      const counts = []
      nodes.a.cells
        .get('b0')
        .follow('count')
        .subscribe((count) => counts.push(count))
      for (const [from, to] of cuts) world.network.cut(from, to)
      await cluster.load(6, 1_000)
      const before = counts.at(-1)

      t.deepEqual(await cluster.load(8, 250), [])

      await world.advance(100)
      t.is(counts.at(-1), before + 1)
      t.deepEqual(
        [...'abc'].map((one) => viasOf(cluster, one)),
        [['b c'], ['a c'], []],
      )
      t.regex(cluster.warnings.join(), /the link between "a" and "b" is broken, so their messages go through "c"/)
      world.network.heal()
      t.deepEqual(await cluster.load(7, 1_000), [])
      t.deepEqual(
        [...'abc'].flatMap((one) => viasOf(cluster, one)),
        [],
      )
      t.deepEqual(
        cluster.losses.filter((loss) => loss.includes('down')),
        [],
      )
    },
  )

test('a cluster forms with a broken link, and a large value crosses the third node', async (t) => {
  const cluster = new LinkedCluster({ storage: 'table', shards: 3 })
  for (const [from, to] of ['ab', 'ba']) cluster.world.network.cut(from, to)
  await cluster.start(5_000)

  const keep = (key) => cluster.nodes.a.cells.get(key).ask('keep', new Uint8Array(1_500_000))
  const turns = await cluster.during(Promise.all([...'uvwxyz'].map(keep)))

  t.deepEqual(turns, [1, 1, 1, 1, 1, 1])
  t.deepEqual(viasOf(cluster, 'a'), ['b c'])
})

test('a partition that heals causes no tunnel', async (t) => {
  const cluster = await new LinkedCluster({ storage: 'table' }).start(3_000)
  cluster.world.network.partition([['a'], ['b', 'c']])
  await cluster.world.advance(6_500)

  cluster.world.network.heal()

  for (let i = 0; i < 40; i++) {
    await cluster.world.advance(100)
    t.deepEqual(
      [...'abc'].flatMap((one) => viasOf(cluster, one)),
      [],
    )
  }
  t.is(cluster.nodes.a.system.peers.length, 2)
})

test('without a third node, an error names the broken link, and no node is ready', async (t) => {
  const cluster = await new LinkedCluster({ names: 'ab', storage: 'table', shards: 4 }).start(3_000)
  for (const [from, to] of ['ab', 'ba']) cluster.world.network.cut(from, to)

  const failures = await cluster.load(2)

  t.true(failures.length > 0)
  for (const failure of failures) t.regex(failure, /the link between "[ab]" and "[ab]" is broken/)
  await cluster.world.advance(10_000)
  for (const name of 'ab') t.like(await cluster.during(cluster.nodes[name].cells.status()), { isReady: false })
})
