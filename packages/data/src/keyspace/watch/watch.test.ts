import { slowTest } from '@troupe/test-tools/slow-suite'
import test from 'ava'
import { ByRange, type Keyspace, type KeyspaceOptions, keyspace, MultiWriter, type WatchOptions } from '../../index.ts'
import { ASK, type SimulatedKeyspace, simulated } from '../../testing/simulated.ts'

const ABC = ['a', 'b', 'c']
const withApp = (options: KeyspaceOptions = {}) =>
  simulated<string>([...ABC, 'app'], (name) => ({ ...options, holdsCopies: name !== 'app' }), true, {
    stableAfterMs: 60_000,
  })

/** Records changes as `key=value`, and the position at each. */
function record(rows: Keyspace<string>, options: WatchOptions = {}) {
  const seen: string[] = []
  const positions: string[] = []
  const stop = rows.watch({ onLost: () => seen.push('lost'), ...options }, ({ key, value }) => {
    seen.push(`${key}=${value?.slice(0, 3)}`)
    positions.push(stop.position())
  })
  return { seen, positions, stop }
}

async function untilShards({ on, during, world }: SimulatedKeyspace<string>, shards: number): Promise<void> {
  while ((await during(on('a').status())).shards !== shards) await world.advance(200)
  await world.advance(3_000)
}

for (const replicate of [undefined, new MultiWriter()])
  slowTest(
    `a watch of ${replicate?.name ?? 'consensus'} gets the put that follows its call, on any node, and no older one`,
    async (t) => {
      const { world, on, during } = await withApp({ shards: 2, ...(replicate && { replicate }) })
      for (const name of [...ABC, 'app']) {
        await during(on('a').put(`${name}/`, 'old', ASK))
        await world.advance(1_000)
        const { seen } = record(on(name), { prefix: `${name}/` })
        await during(on('b').put(`${name}/`, 'new'))
        await world.advance(1_000)
        t.deepEqual(seen, [`${name}/=new`])
      }
    },
  )

slowTest('a watch that is called in a partition gets the changes since its call [release]', async (t) => {
  const { world, on, during } = await withApp()
  await during(on('app').put('k', 'old', ASK))
  await world.advance(3_000)
  world.network.partition([['app'], ABC])
  const { seen } = record(on('app'))
  for (let i = 0; i < 300; i++) await during(on('a').put('k', `${i}`))
  await world.advance(5_000)
  world.network.heal()
  await world.advance(10_000)

  t.deepEqual(
    seen,
    Array.from({ length: 300 }, (_, i) => `k=${i}`),
  )
})

for (const names of [['a'], ABC])
  slowTest(
    `a watch that is called while ${names.length} nodes read their disks gets the next put, and not the whole log`,
    async (t) => {
      const { world, on, during } = await simulated<string>(names, () => ({}))
      for (const value of ['old', 'end']) await during(on('a').put('k', value, ASK))
      await world.advance(1_000)
      for (const name of names) world.crash(name)
      await world.start()
      const { seen } = record(on('a'))
      await during(on('a').put('k', 'new', ASK))
      await world.advance(2_000)
      // A crash may lose the record that the last entry was committed.
      t.regex(seen.join(), /^(k=end,)?k=new$/)
    },
  )

slowTest('a watch resumes after each of its changes, within a batch too, after all nodes have restarted', async (t) => {
  const { world, on, during } = await simulated<string>(ABC, () => ({}))
  const first = record(on('a'))
  await during(on('a').batch(['x', 'y', 'z'].map((key) => ({ key, value: '1' }))))
  await during(on('a').delete('x'))
  await world.advance(1_000)
  for (const name of ABC) world.crash(name)
  await world.start()
  await during(on('c').put('y', '2', ASK))

  const resumed = first.positions.map((after) => record(on('b'), { after }))
  await world.advance(3_000)
  const all = ['x=1', 'y=1', 'z=1', 'x=undefined', 'y=2']
  t.deepEqual(
    resumed.map(({ seen }) => seen),
    [1, 2, 3, 4].map((i) => all.slice(i)),
  )
})

slowTest('a watch resumes through splits and merges, with the changes of each key once and in order', async (t) => {
  const cluster = await withApp({ partition: new ByRange(), maxShardBytes: 1_000 })
  const { world, on, during } = cluster
  const write = (value: string) => during(Promise.all(['p', 'q', 'r'].map((key) => on('a').put(key, value, ASK))))
  await write('0')
  await world.advance(1_000)
  const first = record(on('app'))
  await world.advance(1_000)
  const before = first.stop.position()
  await write('big'.padEnd(600))
  await untilShards(cluster, 3)
  const between = first.stop.position()
  await write('1')
  await untilShards(cluster, 1)
  await write('2')

  const [early, late] = [before, between].map((after) => record(on('app'), { after }))
  await world.advance(15_000)
  for (const [{ seen }, values] of [
    [first, ['big', 1, 2]],
    [early!, ['big', 1, 2]],
    [late!, [1, 2]],
  ] as const) {
    t.is(seen.length, 3 * values.length)
    for (const key of 'pqr')
      t.deepEqual(
        seen.filter((change) => change.startsWith(key)),
        values.map((value) => `${key}=${value}`),
      )
  }

  // The changes of merged shards are in memory only.
  for (const name of ABC) world.crash(name)
  await world.start()
  const tooLate = record(on('a'), { after: between })
  await world.advance(25_000)
  t.deepEqual(tooLate.seen.slice(tooLate.seen.indexOf('lost')), ['lost', 'p=2', 'q=2', 'r=2'])
})

test('a position that cannot be resumed is rejected, or told as lost', async (t) => {
  const { world, on, during, log } = await simulated<string>(['a'], () => ({}))
  const first = record(on('a'))
  await during(on('a').put('k', '1'))
  await world.advance(100)
  const after = first.stop.position()
  first.stop()
  const other = keyspace<string>(world.nodes.get('a')!.system, 'other')
  t.throws(() => record(other, { after }), { code: 'INVALID_OPTION', message: /in the keyspace "other"/ })
  t.throws(() => record(on('a'), { after, prefix: 'k' }), { message: /the same keys/ })
  for (const after of ['x', '{}', '[1]']) t.throws(() => record(on('a'), { after }), { message: /position\(\)/ })

  const ahead = record(on('a'), { after: after.replace(',1,0]]', ',99,0]]') })
  await world.advance(1_000)
  t.deepEqual(ahead.seen, ['lost', 'k=1'])

  world.wipe('a')
  await world.start()
  await during(on('a').put('new', '1'))
  const keys: string[] = []
  on('a').watch({ after }, ({ key }) => void keys.push(key))
  await world.advance(1_000)
  t.deepEqual(keys, ['new'])
  t.regex(log.join('\n'), /a watch missed changes of keyspace "\w+"/)
})

test('a watch continues after its listener has thrown', async (t) => {
  const { world, on, during, log } = await simulated<string>(['a'], () => ({}))
  const keys: string[] = []
  on('a').watch('', ({ key }) => {
    if (keys.push(key) === 1) throw new Error('once')
  })
  for (const key of ['x', 'y']) await during(on('a').put(key, ''))
  await world.advance(100)
  t.deepEqual(keys, ['x', 'y'])
  t.is(log.length, 1)
})

slowTest(
  'watchers get changes within seconds while the disk of any one node hangs, on that node too [release]',
  async (t) => {
    const { world, on, during } = await withApp()
    const watchers = [...ABC, 'app'].map((name) => record(on(name)))
    await during(on('app').put('k', 'old', ASK))
    for (const name of ABC) {
      await world.advance(15_000)
      world.setDisk(name, { minSyncMs: 8_000, meanSyncMs: 8_000 })
      await during(on('app').put('k', name))
      await world.advance(3_000)
      t.deepEqual(
        watchers.map(({ seen }) => seen.at(-1)),
        Array(4).fill(`k=${name}`),
      )
      world.setDisk(name, { minSyncMs: 1, meanSyncMs: 1 })
    }
    for (const { seen } of watchers) t.deepEqual(seen, ['k=old', 'k=a', 'k=b', 'k=c'])
  },
)

test('using ends a watch', async (t) => {
  const { world, on, during } = await withApp({ shards: 1 })
  await during(on('a').put('first', 'x', ASK))
  await world.advance(1_000)
  const { seen, stop } = record(on('a'))
  const put = (key: string) => during(on('b').put(key, 'x')).then(() => world.advance(1_000))
  {
    using _ = stop
    await put('inside')
  }
  await put('after')
  t.deepEqual(seen, ['inside=x'])
})
