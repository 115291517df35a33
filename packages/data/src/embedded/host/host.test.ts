// [slow]
import { isDeepStrictEqual } from 'node:util'
import { actor, createSystem, type Disk, InvalidOptionError, type LogSink, protocol } from '@troupe/core'
import { raftGroup } from '@troupe/strategies/consensus'
import { Asynchronous, Majority, PrimaryBackup, Synchronous } from '@troupe/strategies/replication'
import { slowTest, times } from '@troupe/test-tools/slow-suite'
import { World } from '@troupe/testkit'
import test from 'ava'
import {
  ByRange,
  counters,
  type Keyspace,
  type KeyspaceOptions,
  keyspace,
  type MergeConflict,
  type MergeRule,
  MultiWriter,
  type NodeStatus,
  type Replication,
  sets,
  Voting,
} from '../../index.ts'
import { joinKeyspace } from '../../keyspace/join-keyspace.ts'
import { replicationOf } from '../../keyspace/strategies.ts'
import { KeyspaceOptionsError, KeyspaceUnavailableError, WriteRejectedError } from '../../rows/errors.ts'
import { rangeAt, type ShardMap } from '../../shards/shard-map.ts'
import { ASK, type SimulatedKeyspace, simulated } from '../../testing/simulated.ts'
import { Consensus } from '../replication/consensus.ts'

slowTest(
  'a count stays exact while a node joins and each of the first ones stops in order, without a disk',
  async (t) => {
    const first = ['a', 'b', 'c']
    const { world, on, during, add } = await simulated<number>(first, () => ({ shards: 4 }), false)
    await during(on('a').put('n', 0, ASK))
    await add('d')
    const counts = on('d')
    let added = 0
    const stopping = async (): Promise<void> => {
      let isOver = false
      const adding = (async () => {
        for (; !isOver; added++) {
          await counts.update('n', (n) => n! + 1, ASK)
          await world.sleep(20)
        }
      })()
      for (const name of first) await world.nodes.get(name)!.system.stop()
      isOver = true
      await adding
      // The last change of the shard map may still be on its way to this node.
      while ((await counts.status()).moving > 0) await world.sleep(20)
    }
    await during(stopping())
    const { nodes } = await during(counts.status())
    t.like(
      nodes.find(({ name }) => name === 'd'),
      { copies: 4, isDraining: false },
    )
    t.true(added > 10)
    t.is((await during(counts.get('n', ASK)))?.value, added)
  },
)

slowTest('one node soon leads all shards of a small keyspace, and another one after its end', async (t) => {
  const leaders = new Map<string, string | null>()
  const plain = new Consensus()
  const copy: Replication['copy'] = (options) => {
    const onLeader = (leader: string | null): void => {
      leaders.set(options.group, leader)
      options.onLeader?.(leader)
    }
    return plain.copy({ ...options, onLeader })
  }
  const replicate = Object.assign(new Consensus(), { copy })
  const { world, on, during } = await simulated<number>(['a', 'b', 'c'], () => ({ shards: 4, replicate }))
  const leading = (): string[] => [...new Set([...leaders.values()].map((id) => String(id).split('.')[0]!))]
  await during(on('a').put('n', 0, ASK))
  await world.advance(6_000)
  t.is(leaders.size, 4)
  const [first, ...others] = leading()
  t.deepEqual(others, [])

  const { nodes } = await during(on('a').status())
  const { name } = nodes.find(({ id }) => id === first)!
  world.crash(name!)
  await during(on(name === 'a' ? 'b' : 'a').put('n', 1, ASK))
  await world.advance(6_000)
  t.is(leading().length, 1)
  t.not(leading()[0], first)
})

for (const partition of [undefined, new ByRange()]) {
  slowTest(
    `shards by ${partition?.name ?? 'hash'} split as they grow, merge as they shrink, and lose nothing`,
    async (t) => {
      const options = { maxShardBytes: 5_000, ...(partition && { partition }) }
      const { world, on, during } = await simulated<string>(['n1'], () => options, false)
      const rows = on('n1')
      const keys = Array.from({ length: 200 }, (_, i) => `row/${String(i).padStart(4, '0')}`)
      const value = 'v'.repeat(100)
      const until = async (isTrue: (shards: number) => boolean): Promise<void> => {
        for (let i = 0; !isTrue((await rows.status()).shards); i++) {
          await rows.put(keys[i % 10]!, value)
          await world.sleep(100)
        }
      }
      const listed = async (): Promise<string[]> => {
        const found: string[] = []
        for await (const { key } of rows.list()) found.push(key)
        return found
      }
      const grow = async (): Promise<string[]> => {
        await Promise.all(keys.map((key) => rows.put(key, value)))
        await until((shards) => shards >= 4)
        return listed()
      }
      t.deepEqual(await during(grow()), keys)

      const shrink = async (): Promise<string[]> => {
        await Promise.all(keys.slice(10).map((key) => rows.delete(key)))
        await until((shards) => shards === 1)
        return listed()
      }
      t.deepEqual(await during(shrink()), keys.slice(0, 10))
      t.is((await during(rows.get('row/0005')))?.value, value)
    },
  )
}

slowTest(
  'the copies of a node that has restarted count as missing until it has read them from its disk [release]',
  async (t) => {
    const { world, on, during } = await simulated<number>(['a', 'b', 'c'], () => ({}))
    await during(on('a').put('key', 1, ASK))
    const missing = async (): Promise<number> => (await during(on('a').status())).missing
    while ((await missing()) > 0) await world.advance(100)

    world.crash('c')
    world.setDisk('c', { minLatencyMs: 2_000, meanLatencyMs: 2_000 })
    await during(world.boot('c'))
    const isBack = async (): Promise<boolean> =>
      (await during(on('a').status())).nodes.every(({ name }) => name !== null)
    await world.advance(100)
    while (!(await isBack())) await world.advance(100)
    t.is(await missing(), 2) // of the shard, and of the map

    for (let i = 0; i < 150 && (await missing()) > 0; i++) await world.advance(1_000)
    t.is(await missing(), 0)
  },
)

slowTest('the copies of a node count as missing as soon as its connection is lost', async (t) => {
  const { world, on, during } = await simulated<number>(['a', 'b', 'c'], () => ({}))
  await during(on('a').put('key', 1, ASK))
  while ((await during(on('a').status())).missing > 0) await world.advance(100)

  world.crash('c')
  await world.advance(100)

  t.like(await during(on('a').status()), { missing: 2, withoutMajority: 0 })
})

for (const replicate of [new Synchronous(), new Majority()])
  slowTest(
    `a restarted copy with ${replicate.name} counts as missing until another one can be spared [release]`,
    async (t) => {
      const { world, on, during } = await simulated<string>(['a', 'b', 'c'], () => ({ replicate }))
      await during(on('a').put('key', 'first', ASK))
      const status = (name: string) => during(on(name).status())
      while ((await status('a')).missing > 0) await world.advance(100)
      const [first, second] = (await status('a')).nodes.flatMap(({ copies, name }) => (copies > 0 ? [name!] : []))
      t.like(await status('a'), { atRisk: 0 })

      world.crash(first!)
      for (let i = 0; i < 10; i++) await during(on(second!).put(`key ${i}`, 'missed', ASK))
      t.like(await status(second!), { withoutMajority: 0 })
      // It can read its disk, but hears of nothing that it has missed.
      world.network.partition([[first!], ['a', 'b', 'c'].filter((name) => name !== first)])
      await during(world.boot(first!))
      await world.advance(500)
      world.network.heal()
      while ((await status(first!)).missing > 0) await world.advance(1)
      world.crash(second!)

      t.is((await during(on(first!).get('key 9', { timeoutMs: 3_000 })))?.value, 'missed')
    },
  )

slowTest('a small shard is split while it gets more than 5,000 writes a second [release]', async (t) => {
  const { world, on, during } = await simulated<number>(['n1'], () => ({}), false)
  const rows = on('n1')
  await during(rows.put('0', 0, ASK))
  const shardsAfter = async (perSecond: number, seconds: number): Promise<number> => {
    for (let tenth = 0; tenth < 10 * seconds; tenth++) {
      const writes = Array.from({ length: perSecond / 10 }, (_, i) => rows.put(`${i}`, i))
      await during(Promise.all([...writes, world.sleep(100)]))
    }
    return (await during(rows.status())).shards
  }
  t.is(await shardsAfter(2_000, 3), 1)
  t.is(await shardsAfter(10_000, 9), 2)
})

/** One node, and all maps that it has seen. */
async function withMaps(options: KeyspaceOptions) {
  const world = new World({ seed: 1 })
  const maps: ShardMap[] = []
  let rows!: Keyspace<string>
  world.add('n1', async (node) => {
    const membership = { minMembers: 1, foundAfterMs: 100 }
    const listener = {
      follow: (map: ShardMap) => void maps.push(map),
      lead: () => {},
      leaders: 'together',
      priority: 0,
    } as const
    rows = joinKeyspace(await node.createSystem({ membership, log: false }), 'rows', options, listener)
  })
  await world.start()
  const untilShards = async (shards: number): Promise<void> => {
    while (maps.at(-1)!.shards.length !== shards || maps.at(-1)!.transfers.length > 0) await world.sleep(100)
  }
  return { world, rows, maps, untilShards }
}

test('the map names the new owner of a span before the transfer ends, in a split and in a merge', async (t) => {
  const { world, rows, maps, untilShards } = await withMaps({
    partition: new ByRange(),
    shards: 1,
    maxShardBytes: 1_000,
  })
  const growAndShrink = async (): Promise<void> => {
    for (const key of ['a', 'b']) await rows.put(key, 'x'.repeat(600))
    await untilShards(2)
    for (const key of ['a', 'b']) await rows.put(key, '')
    await untilShards(1)
  }
  await world.during(growAndShrink(), 60_000)

  const owners = maps.flatMap((map) =>
    map.transfers.map(({ span, target }) =>
      map.ranges[rangeAt(map, span.from)]!.shard === target ? 'target' : 'source',
    ),
  )
  t.deepEqual(owners, ['source', 'target', 'source', 'target'])
})

test('shards that a bulk load has made far too large split at the same time, and keep all rows', async (t) => {
  const { world, rows, maps, untilShards } = await withMaps({ shards: 4, maxShardBytes: 4_500 })
  const keys = Array.from({ length: 240 }, (_, i) => `key ${i}`)
  const load = async (): Promise<readonly (string | undefined)[]> => {
    await Promise.all(keys.map((key) => rows.put(key, key.padEnd(100))))
    await untilShards(8)
    return Promise.all(keys.map(async (key) => (await rows.get(key))?.value.trim()))
  }

  t.deepEqual(await world.during(load(), 60_000), keys)
  t.true(maps.some(({ transfers }) => transfers.length > 1))
})

test('a split that ends during a merge leaves the merge its source', async (t) => {
  const { world, rows, maps, untilShards } = await withMaps({
    partition: new ByRange(),
    shards: 1,
    maxShardBytes: 1_000,
  })
  const fill = (keys: string, length: number) => Promise.all([...keys].map((key) => rows.put(key, 'x'.repeat(length))))
  const mergeBesideSplit = async (): Promise<void> => {
    await fill('abcd', 600)
    await untilShards(4)
    await fill('ab', 0)
    await world.sleep(1_000)
    await fill('e', 900)
    await world.sleep(10_000)
  }
  await world.during(mergeBesideSplit(), 60_000)

  t.true(maps.some(({ transfers }) => transfers.length > 1))
  for (const { transfers, shards } of maps)
    for (const { source } of transfers) t.true(shards.some(({ number }) => number === source))
  t.deepEqual(maps.at(-1)!.transfers, [])
})

slowTest('watch gives all changes of a key in order while shards split', async (t) => {
  const options = { partition: new ByRange(), maxShardBytes: 2_000 }
  const { world, on, during } = await simulated<number>(['n1'], () => options, false)
  const rows = on('n1')
  const keys = Array.from({ length: 40 }, (_, i) => `key ${i}`.padEnd(100, '.'))
  const write = (value: number): Promise<unknown> => Promise.all(keys.map((key) => rows.put(key, value)))
  const seen = new Map(keys.map((key) => [key, [] as number[]]))
  const splitting = async (): Promise<number> => {
    await write(0)
    const unwatch = rows.watch('key ', ({ key, value }) => void seen.get(key)!.push(value!))
    let last = 0
    do {
      await write(++last)
      await world.sleep(50)
    } while ((await rows.status()).shards < 3)
    await write(-1)
    while (![...seen.values()].every((values) => values.at(-1) === -1)) await world.sleep(50)
    unwatch()
    return last
  }
  const last = await during(splitting())
  for (const values of seen.values()) {
    const first = values[0] === -1 ? last + 1 : values[0]!
    t.deepEqual(values, [...Array.from({ length: last + 1 - first }, (_, i) => first + i), -1])
  }
})

slowTest(
  'a watcher that was out of reach during a merge gets the last changes of the merged shard [release]',
  async (t) => {
    const options = { partition: new ByRange(), maxShardBytes: 1_000 }
    const names = ['n1', 'n2', 'n3', 'far']
    const optionsOf = (name: string): KeyspaceOptions => ({ ...options, holdsCopies: name !== 'far' })
    const { world, on, during } = await simulated<string>(names, optionsOf, true, { stableAfterMs: 60_000 })
    const rows = on('n1')
    const untilShards = async (shards: number): Promise<void> => {
      while ((await rows.status()).shards !== shards) await world.sleep(100)
      await world.sleep(3_000)
    }
    for (const key of ['a', 'b', 'c']) await during(rows.put(key, 'x'.repeat(600), ASK))
    await during(untilShards(3))
    const seen = new Map<string, string | undefined>()
    let losses = 0
    const onLost = (): void => {
      losses++
      seen.clear()
    }
    on('far').watch({ initial: true, onLost }, ({ key, value }) => void seen.set(key, value?.slice(0, 3)))
    await world.advance(2_000)

    world.network.partition([['far'], names.slice(0, 3)])
    await during(Promise.all([rows.put('b', 'new', ASK), rows.delete('c', ASK)]))
    await during(untilShards(2))
    world.network.heal()
    await world.advance(25_000)

    t.is(losses, 0)
    t.deepEqual([...seen].sort(), [
      ['a', 'xxx'],
      ['b', 'new'],
      ['c', undefined],
    ])
  },
)

slowTest(
  'a watcher that was out of reach for too many changes is told so, and gets the present rows [release]',
  async (t) => {
    const names = ['n1', 'n2', 'n3', 'far']
    const { world, on, during } = await simulated<string>(names, (name) => ({ holdsCopies: name !== 'far' }))
    await during(on('n1').put('k', 'first', ASK))
    // A watch may begin with the changes of the last moments.
    await world.advance(2_000)
    const seen: string[] = []
    on('far').watch(
      { onLost: () => seen.push('lost') },
      ({ key, value }) => void seen.push(`${key} ${value!.slice(0, 6)}`),
    )
    await world.advance(2_000)
    await during(on('n1').put('k', 'second', ASK))
    await world.advance(2_000)
    world.network.partition([['far'], names.slice(0, 3)])
    // A shard keeps changes of 8 MiB.
    for (let i = 0; i < 10; i++) await during(on('n1').put('large', `${i}`.padEnd(1_000_000, '.'), ASK))
    world.network.heal()
    await world.advance(20_000)
    t.deepEqual(seen, ['k second', 'lost', 'k second', 'large 9.....'])
  },
)

test('a node with other options is rejected with an error that names both, and the keyspace goes on', async (t) => {
  const others: Record<string, KeyspaceOptions> = {
    'by-range': { partition: new ByRange() },
    leases: { replicate: new Majority({ reads: 'lease' }) },
  }
  const { on, during, add } = await simulated<number>(['a', 'b'], (name) => others[name] ?? {}, false)
  await during(on('a').put('k', 1, ASK))
  for (const name of Object.keys(others)) {
    await add(name)
    const error = await t.throwsAsync(during(on(name).get('k')), { instanceOf: KeyspaceOptionsError })
    t.regex(error?.message ?? '', /start all nodes with the same options/)
    await t.throwsAsync(during(on(name).list().next()), { instanceOf: KeyspaceOptionsError })
  }
  t.is((await during(on('a').get('k')))?.value, 1)
})

test('requests are rejected with the reason before a keyspace has begun, and after most of its nodes are gone', async (t) => {
  const world = new World({ seed: 1 })
  const rows = new Map<string, Keyspace<number>>()
  const names = ['n1', 'n2', 'n3']
  for (const name of names)
    world.add(name, async (node) => {
      const system = await node.createSystem({ seeds: node.others, membership: { minMembers: 3 } })
      rows.set(name, keyspace<number>(system, 'rows', { shards: 1 }))
    })
  const unavailable = (request: Promise<unknown>): Promise<KeyspaceUnavailableError | undefined> =>
    t.throwsAsync(world.during(request, 2_000), { instanceOf: KeyspaceUnavailableError })
  await world.during(world.boot('n1'))
  const own = rows.get('n1')!
  t.regex((await unavailable(own.get('k', { timeoutMs: 1_000 })))?.message ?? '', /is not initialized/)
  await world.start()
  await world.during(own.put('k', 1))
  for (const name of ['n2', 'n3']) world.crash(name)
  const error = await unavailable(own.put('k', 2, { timeoutMs: 1_000 }))
  t.is(error?.outcome, 'unknown')
  t.regex(error?.message ?? '', /may have no quorum/)
  await unavailable(own.list({ timeoutMs: 1_000 }).next())
})

slowTest('a node whose keyspace no other one has joined says so in its log', async (t) => {
  const world = new World({ seed: 1 })
  const errors: string[] = []
  for (const name of ['n1', 'n2', 'n3'])
    world.add(name, async (node) => {
      const log: LogSink = (level, _path, message) => void (level === 'error' && errors.push(message))
      const system = await node.createSystem({ seeds: node.others, membership: { minMembers: 2 }, log })
      keyspace<number>(system, name === 'n2' ? 'seats' : 'seat')
    })
  await world.start()
  await world.advance(30_000)
  t.deepEqual(errors, ['keyspace "seats" is not initialized: also call keyspace(...) on n1, n3'])
})

for (const write of [1, 2]) {
  slowTest(
    `a keyspace begins although a node crashes during write ${write} of its record, before there are shards`,
    async (t) => {
      const world = new World({ seed: 1 })
      const spaces = new Map<string, Keyspace<number>>()
      let writes = 0
      /** Stops the first run of `b` in the middle of that write. */
      const interrupted = (disk: Disk): Disk => ({
        open: (name, options) => disk.open(name, options),
        remove: (name) => disk.remove(name),
        list: () => disk.list(),
        sync: () => disk.sync(),
        rename: (from, to) => {
          if (!to.endsWith('.node') || ++writes !== write) return disk.rename(from, to)
          return new Promise(() => {})
        },
      })
      const names = ['a', 'b']
      for (const name of names)
        world.add(name, async (node) => {
          const system = await node.createSystem({ seeds: node.others, membership: { minMembers: 2 }, log: false })
          const disk = name === 'b' ? interrupted(node.disk) : node.disk
          spaces.set(name, keyspace<number>(system, 'rows', { shards: 1, disk }))
        })
      await world.start()
      while (writes < write) await world.advance(1)
      world.crash('b')
      await world.during(world.boot('b'), 60_000)
      for (const name of names) await world.during(spaces.get(name)!.put(name, 1, ASK), 60_000)
      t.is((await world.during(spaces.get('a')!.get('b', ASK), 60_000))?.value, 1)
    },
  )
}

test('status names a full disk; nothing acknowledged is lost, and writes go on when there is room', async (t) => {
  const { world, on, during } = await simulated<string>(['n1'], () => ({}))
  const rows = on('n1')
  await during(rows.put('first', 'v', ASK))
  world.setDisk('n1', { capacityBytes: 1 })
  const error = await t.throwsAsync(during(rows.put('second', 'v')), { instanceOf: KeyspaceUnavailableError })
  t.regex(error?.message ?? '', /status\(\) shows which nodes are missing or have a problem/)
  t.regex((await during(rows.status())).nodes[0]?.problem ?? '', /not enough disk space/)
  world.setDisk('n1', { capacityBytes: 1e9 })
  await during(rows.put('third', 'v', ASK))
  await world.advance(6_000)
  t.is((await during(rows.status())).nodes[0]?.problem, null)
  t.truthy(await during(rows.get('first')))
})

slowTest('drain empties a node, and undrain gives it its share again', async (t) => {
  const { world, on, during } = await simulated<number>(['n1', 'n2', 'n3', 'n4'], () => ({ shards: 4 }))
  const rows = on('n1')
  await during(rows.put('k', 1, ASK))
  const last = async (): Promise<NodeStatus> => (await during(rows.status())).nodes.find(({ name }) => name === 'n4')!
  const { id } = await last()
  await during(rows.drain(id))
  await world.advance(10_000)
  t.like(await last(), { copies: 0, isDraining: true })
  await during(rows.undrain(id))
  await world.advance(10_000)
  t.like(await last(), { copies: 3, isDraining: false })
})

slowTest('nodes with disks can be drained, and stop in order, while another one is away', async (t) => {
  const names = ['n1', 'n2', 'n3', 'n4', 'n5']
  const { world, on, during } = await simulated<number>(names, () => ({ shards: 8 }))
  await during(on('n5').put('k', 1, ASK))
  world.crash('n1')
  await world.advance(10_000)
  const copiesOf = async (node: string): Promise<number | undefined> =>
    (await during(on('n5').status())).nodes.find(({ name }) => name === node)?.copies
  const { nodes } = await during(on('n5').status())
  await during(on('n5').drain(nodes.find(({ name }) => name === 'n2')!.id))
  await world.advance(10_000)
  t.is(await copiesOf('n2'), 0)
  for (const name of ['n2', 'n3']) {
    await during(world.nodes.get(name)!.system.stop())
    world.crash(name)
  }
  const writes = Array.from({ length: 50 }, (_, i) => on('n5').put(`k${i}`, 1))
  await t.notThrowsAsync(during(Promise.all(writes)))
})

for (const replicate of [new Majority(), new PrimaryBackup()])
  slowTest(
    `shards with ${replicate.name} go on when a node stops in order soon after another one was killed [release]`,
    async (t) => {
      const { world, on, during } = await simulated<number>(['n1', 'n2', 'n3', 'n4', 'n5'], () => ({
        shards: 4,
        replicate,
      }))
      await during(on('n5').put('k', 1, ASK))
      await world.advance(3_000)
      world.crash('n1')
      await world.advance(4_000)
      await during(world.nodes.get('n3')!.system.stop())
      world.crash('n3')
      const writes = Array.from({ length: 30 }, (_, i) => on('n5').put(`k${i}`, 1))
      await t.notThrowsAsync(during(Promise.all(writes)))
    },
  )

slowTest('a node is drained only when the others have a majority without it', async (t) => {
  const { world, on, during } = await simulated<number>(['n1', 'n2', 'n3'], () => ({}))
  await during(on('n3').put('k', 1, ASK))
  world.crash('n1')
  await world.advance(10_000)
  const drained = (await during(on('n3').status())).nodes.find(({ name }) => name === 'n2')!
  await during(on('n3').drain(drained.id))
  await world.advance(10_000)
  await during(on('n3').put('k', 2))
  await during(world.boot('n1'))
  await world.advance(10_000)
  t.is((await during(on('n3').status())).nodes.find(({ name }) => name === 'n2')?.copies, 0)
  t.is((await during(on('n1').get('k', ASK)))?.value, 2)
})

test('drain rejects an unknown id, and says why it cannot be done now', async (t) => {
  const { world, on, during } = await simulated<number>(['n1', 'n2', 'n3'], () => ({}))
  const rows = on('n1')
  const early = await t.throwsAsync(during(rows.drain('n2')), { instanceOf: KeyspaceUnavailableError })
  t.regex(early?.message ?? '', /is not initialized/)
  await during(rows.put('k', 1, ASK))
  const { nodes } = await during(rows.status())
  const error = await t.throwsAsync(during(rows.drain('n2')), { instanceOf: InvalidOptionError })
  t.true(nodes.every(({ id }) => error?.message.includes(id)))
  for (const name of ['n2', 'n3']) world.crash(name)
  await t.throwsAsync(during(rows.drain(nodes[0]!.id)), { instanceOf: KeyspaceUnavailableError })
})

const NAMES = ['n1', 'n2', 'n3']

/** All strategies, with three copies. */
const ALL: readonly Replication[] = [
  new Majority(),
  new PrimaryBackup(),
  new Synchronous({ copies: 3 }),
  new Asynchronous({ copies: 3 }),
  new MultiWriter(),
  new Voting({ validate: () => true }),
]

test.serial(
  'a group with a primary is settled although its first member has left it, and does not answer [real time]',
  async (t) => {
    const system = await createSystem({ name: 'a', log: false })
    t.teardown(() => system.stop())
    const group = raftGroup('shard')
    const Member = protocol<{ settle: (members: readonly string[]) => boolean }>(group.id)
    system.register(
      Member,
      system.spawn(
        actor(Member, (ctx) => ({ settle: () => ctx.stash() })),
        { name: 'a' },
      ),
    )
    system.register(
      Member,
      system.spawn(
        actor(Member, () => ({ settle: () => true })),
        { name: 'b' },
      ),
    )
    while (system.findAll(group).length < 2) await new Promise((resolve) => setImmediate(resolve))

    t.true(await replicationOf(new Synchronous()).settle(system, 'shard', ['b']))
  },
)

const options = (replicate: Replication) => (): KeyspaceOptions => ({ replicate })

/** Waits until each node has its copy. */
async function settled<V>({ world, on, during }: SimulatedKeyspace<V>, name = 'n1'): Promise<void> {
  const isSettled = async (): Promise<boolean> => {
    const { isReady, moving, nodes } = await during(on(name).status(ASK))
    return isReady && moving === 0 && nodes.length === world.nodes.size && nodes.every(({ copies }) => copies === 1)
  }
  for (let i = 0; !(await isSettled()); i++) {
    if (i === 100) throw new Error(`not settled: ${JSON.stringify(await during(on(name).status(ASK)))}`)
    await world.advance(200)
  }
  await world.advance(1_000)
}

for (const replicate of ALL) {
  test(`${replicate.name}: writes go on when a node has crashed, and it has them all afterwards`, async (t) => {
    const cluster = await simulated<number>(NAMES, options(replicate))
    const { world, on, during } = cluster
    await settled(cluster)
    const written = new Map<string, number>()
    const write = async (name: string): Promise<number> => {
      const startMs = world.nowMs
      for (const key of ['a', 'b', 'c']) {
        written.set(key, written.size + startMs)
        await during(on(name).put(key, written.get(key)!, ASK))
      }
      return world.nowMs - startMs
    }
    await write('n1')
    // Without the slow tests, one node: the primary, or the one that may be.
    for (const [i, name] of NAMES.slice(0, times(1, 3)).entries()) {
      await world.advance(1_000)
      world.crash(name)
      const tookMs = await write(NAMES[(i + 1) % 3]!)
      t.true(tookMs < 2_000, `${tookMs} ms without ${name}`)
      await during(world.boot(name))
      await world.advance(1_500)
    }
    for (const name of NAMES)
      for (const [key, value] of written)
        t.is((await during(on(name).get(key, ASK)))?.value, value, `${key} on ${name}`)
  })

  slowTest(
    `${replicate.name}: a node that joins gets a large state, and holds it alone when the others leave [release]`,
    async (t) => {
      const cluster = await simulated<Uint8Array>(['n1', 'n2'], options(replicate), false)
      const { world, on, during, add } = cluster
      await settled(cluster)
      const values = Array.from({ length: 24 }, (_, i) => new Uint8Array(1_000_000).fill(i))
      for (const [i, value] of values.entries()) await during(on('n1').put(`${i}`, value, ASK))
      await add('n3')
      await settled(cluster, 'n3')
      const stop = (name: string): Promise<void> => world.nodes.get(name)!.system.stop()
      await during(stop('n1'))
      await during(stop('n2'))
      // `t.deepEqual` needs over a second for each megabyte.
      for (const [i, value] of values.entries())
        t.true(isDeepStrictEqual((await during(on('n3').get(`${i}`, ASK)))?.value, value), `value ${i}`)
    },
  )
}

// Each guarantee, and in the slow suite a run that shows that the next stronger one does not hold.

/** Shorter than it takes to find that a node is cut off. */
const SOON = { timeoutMs: 250 } as const

function cutOff<V>({ world }: SimulatedKeyspace<V>, names: readonly string[], name: string): void {
  world.network.partition([[name], names.filter((other) => other !== name)])
}

/** Loses two of the three copies at once, in memory. @returns what the last one has */
async function twoLost(replicate: Replication): Promise<string | undefined> {
  const names = ['n1', 'n2', 'n3', 'n4', 'n5']
  const cluster = await simulated<string>(names, options(replicate), false)
  const { world, on, during } = cluster
  await world.advance(6_000)
  await during(on('n1').put('k', 'written', ASK))
  const { nodes } = await during(on('n1').status(ASK))
  const holders = nodes.flatMap(({ name, copies }) => (copies === 1 ? [name!] : []))
  for (const name of holders.slice(1)) world.crash(name)
  const left = names.find((name) => world.nodes.has(name) && !holders.includes(name))!
  const row = await during(
    on(left)
      .get('k', { timeoutMs: 8_000 })
      .catch(() => undefined),
  )
  return row?.value
}

slowTest('synchronous copies keep a write when all but one are lost at once', async (t) => {
  t.is(await twoLost(new Synchronous({ copies: 3 })), 'written')
})

slowTest('copies with consensus give no answer when all but one are lost at once', async (t) => {
  t.is(await twoLost(new Majority()), undefined)
})

/**
 * Cuts off one node after the other, and writes there, until one of them answers. That one is lost with its memory.
 *
 * @returns whether the others have that write; null if no node has answered alone
 */
async function isKept(replicate: Replication): Promise<boolean | null> {
  const cluster = await simulated<string>(NAMES, options(replicate), false)
  const { world, on, during } = cluster
  await during(on('n1').put('k', 'first', ASK))
  await world.advance(2_000)
  for (const [i, name] of NAMES.entries()) {
    cutOff(cluster, NAMES, name)
    const put = on(name).put('k', name, SOON)
    const isAnswered = await during(
      put.then(
        () => true,
        () => false,
      ),
    )
    if (isAnswered) world.crash(name)
    world.network.heal()
    await world.advance(2_000)
    if (isAnswered) return (await during(on(NAMES[(i + 1) % 3]!).get('k', ASK)))!.value === name
  }
  return null
}

slowTest('a node with primary-backup acknowledges no write while it is cut off', async (t) => {
  t.is(await isKept(new PrimaryBackup()), null)
})

slowTest(
  'a node that is cut off acknowledges writes if copies are asynchronous or all take writes, and they are lost with it',
  async (t) => {
    t.false(await isKept(new Asynchronous({ copies: 3 })))
    t.false(await isKept(new MultiWriter()))
  },
)

/** The answers of each node while it is cut off and others write: at once, and after 3 s. */
async function readAlone(replicate: Replication): Promise<readonly (readonly (number | null)[])[]> {
  const cluster = await simulated<number>(NAMES, options(replicate))
  const { world, on, during } = cluster
  await during(on('n1').put('k', 0, ASK))
  await world.advance(2_000)
  const answers: (readonly (number | null)[])[] = []
  for (const [i, name] of NAMES.entries()) {
    cutOff(cluster, NAMES, name)
    const read = (): Promise<number | null> =>
      during(
        on(name)
          .get('k', SOON)
          .then((row) => row!.value)
          .catch(() => null),
      )
    const writing = on(NAMES[(i + 1) % 3]!).put('k', i + 1, ASK)
    const soon = await read()
    await during(writing)
    await world.advance(3_000)
    answers.push([soon, await read()])
    world.network.heal()
    await world.advance(2_000)
  }
  return answers
}

slowTest('primary-backup gives no old answer with reads from the primary', async (t) => {
  t.deepEqual(await readAlone(new PrimaryBackup()), Array(3).fill([null, null]))
})

slowTest('primary-backup gives old answers for less than 5 s with reads from any copy', async (t) => {
  t.deepEqual(await readAlone(new PrimaryBackup({ reads: 'any' })), [
    [0, null],
    [1, null],
    [2, null],
  ])
})

/** Writes on both sides of a partition, and returns what all nodes have after it. */
async function parted<V>(merge: MergeRule | ((a: V, b: V) => V) | undefined, first: V, left: V, right: V) {
  const conflicts: MergeConflict[] = []
  const onConflict = (conflict: MergeConflict): void => void conflicts.push(conflict)
  const { world, on, during } = await simulated<V>(NAMES, () => ({
    replicate: new MultiWriter<V>({ ...(merge && { merge }), onConflict }),
  }))
  await during(on('n1').put('k', first, ASK))
  await world.advance(5_000)
  world.network.partition([['n1'], ['n2', 'n3']])
  await world.advance(1_000)
  const took = async (work: Promise<unknown>): Promise<number> => {
    const startMs = world.nowMs
    await during(work)
    return world.nowMs - startMs
  }
  const leftMs = await took(on('n1').put('k', left, ASK))
  // Either of two writes in one millisecond may count as the later one.
  await world.advance(10)
  const tookMs = leftMs + (await took(on('n3').put('k', right, ASK)))
  const during1 = (await during(on('n1').get('k', ASK)))?.value
  world.network.heal()
  await world.advance(5_000)
  const values = await during(Promise.all(NAMES.map((name) => on(name).get('k', ASK))))
  return { values: values.map((row) => row?.value), during1, tookMs, conflicts }
}

slowTest('both sides of a partition take writes, and converge to the later one', async (t) => {
  const { values, during1, tookMs, conflicts } = await parted(undefined, 'first', 'left', 'right')
  t.is(during1, 'left')
  t.deepEqual(values, ['right', 'right', 'right'])
  t.true(tookMs < 1_000, `${tookMs} ms`)
  t.like(conflicts[0], { key: 'k', earlier: 'left', later: 'right', merged: 'right' })
})

slowTest(
  'a copy that was replaced while its node was away gives its writes to the others when the node returns',
  async (t) => {
    const names = [...NAMES, 'n4']
    const cluster = await simulated<string>(names, () => ({ replicate: new MultiWriter(), replaceAfterMs: 1_000 }))
    const { world, on, during } = cluster
    await during(on('n1').put('k', 'first', ASK))
    await world.advance(2_000)
    const holders = async (asked: string): Promise<readonly (string | null)[]> =>
      (await during(on(asked).status())).nodes.filter(({ copies }) => copies > 0).map(({ lastName }) => lastName)
    const away = (await holders('n1'))[0]!
    const other = names.find((name) => name !== away)!

    cutOff(cluster, names, away)
    await during(on(away).put('k', 'alone', ASK))
    world.crash(away)
    world.network.heal()
    while ((await holders(other)).includes(away)) await world.advance(1_000)
    t.is((await during(on(other).get('k', ASK)))?.value, 'first')
    await during(world.boot(away))
    await world.advance(5_000)

    t.is((await during(on(away).status())).moving, 0)
    t.is((await during(on(other).get('k', ASK)))?.value, 'alone')
  },
)

test('counters add up what both sides have counted', async (t) => {
  t.deepEqual((await parted(counters(), 10, 13, 8)).values, [11, 11, 11])
})

slowTest('sets have what one side has added, and lack what one side has removed', async (t) => {
  const { values } = await parted(sets(), ['a', 'b', 'c'], ['a', 'b', 'd'], ['b', 'c', 'e'])
  t.deepEqual(values, [
    ['b', 'd', 'e'],
    ['b', 'd', 'e'],
    ['b', 'd', 'e'],
  ])
})

slowTest('a function of the application joins two values', async (t) => {
  const longer = (a: string, b: string): string => (a.length > b.length ? a : b)
  t.deepEqual((await parted(longer, '', 'the longer one', 'short')).values, Array(3).fill('the longer one'))
})

slowTest('a write counts when enough copies agree, whose validators know the present value', async (t) => {
  const { on, during, world } = await simulated<number>(NAMES, (name) => ({
    // The first node is against all changes, and all are against a decrease.
    replicate: new Voting<number>({ validate: ({ value = 0, present = 0 }) => name !== 'n1' && value >= present }),
  }))
  await during(on('n2').put('k', 2, ASK))
  await during(on('n3').put('k', 3, ASK))
  const error = await t.throwsAsync(during(on('n1').put('k', 1, ASK)), { instanceOf: WriteRejectedError })
  t.is(error?.key, 'k')
  t.is((await during(on('n1').get('k', ASK)))?.value, 3)

  // Each write is judged by the value that it replaces, also among others.
  const puts = Array.from({ length: 20 }, (_, i) =>
    on(NAMES[i % 3]!)
      .put('k', 100 - i, ASK)
      .catch(() => null),
  )
  const revisions = await during(Promise.all(puts))
  const made = revisions.flatMap((revision, i) => (revision === null ? [] : [{ revision, value: 100 - i }]))
  made.sort((a, b) => a.revision - b.revision)
  t.true(made.every(({ value }, i) => i === 0 || value > made[i - 1]!.value))
  t.is((await during(on('n1').get('k', ASK)))?.value, 100)

  world.crash('n3')
  await t.throwsAsync(during(on('n2').put('k', 200, { timeoutMs: 3_000 })), { code: 'KEYSPACE_UNAVAILABLE' })
  await during(world.boot('n3'))
  await during(on('n2').put('k', 300, ASK))
})
