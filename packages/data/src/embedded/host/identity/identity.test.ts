// [slow]
import { AskError, createSystem, type Disk, protocol, type Ref } from '@troupe/core'
import { internalsOf } from '@troupe/core/internal/operations'
import type { RaftGroup } from '@troupe/strategies/consensus'
import { Majority, PrimaryBackup } from '@troupe/strategies/replication'
import { slowTest } from '@troupe/test-tools/slow-suite'
import { SimulatedDisk } from '@troupe/testkit'
import test from 'ava'
import { ByRange, entities, entity, keyspace, readFolders } from '../../../index.ts'
import { KeyspaceFolderError, KeyspaceOptionsError } from '../../../rows/errors.ts'
import { type Program, StoreCluster } from '../../../testing/store-cluster.ts'

const ALONE: Program = { minMembers: 1, seeds: [] }
type Files = ReadonlyMap<string, Uint8Array>

async function filesOf(disk: Disk): Promise<Files> {
  const files = new Map<string, Uint8Array>()
  for (const name of await disk.list()) {
    const file = await disk.open(name)
    files.set(name, await file.read(0, file.sizeBytes))
    await file.close()
  }
  return files
}

/** Stops a node, and lets `change` replace its files. @returns the files before that */
async function changeFiles(
  cluster: StoreCluster,
  node: string,
  change: (files: Files) => Files = (same) => same,
): Promise<Files> {
  const disk = cluster.disk(node)
  const replace = async (): Promise<Files> => {
    await cluster.system(node).stop()
    const files = await filesOf(disk)
    for (const name of files.keys()) await disk.remove(name)
    for (const [name, bytes] of change(files)) {
      const file = await disk.open(name)
      await file.append(bytes)
      await file.sync()
      await file.close()
    }
    await disk.sync()
    return files
  }
  const files = await cluster.during(replace())
  cluster.world.crash(node)
  return files
}

const without =
  (pattern: RegExp) =>
  (files: Files): Files =>
    new Map([...files].filter(([name]) => !pattern.test(name)))

/** A disk that answers no call for a time. */
const hanging =
  (cluster: StoreCluster, node: string, ms: number) =>
  (disk: Disk): Disk => {
    const isThere = new Promise<void>((resolve) => void cluster.system(node).after(ms, resolve))
    return new Proxy(disk, {
      get:
        (_, call: 'list') =>
        (...all: []) =>
          isThere.then(() => disk[call](...all)),
    })
  }

/** The folder of a cluster of one node, with 7 rows. */
async function staging(): Promise<Files> {
  const cluster = new StoreCluster(2)
  await cluster.start('s', ALONE)
  await cluster.fill('s', 7)
  return changeFiles(cluster, 's')
}

for (const [what, change, message] of [
  ['the record of the node', without(/\.node$/), /but the matching file keyspace-rows\.node/],
  [
    'all files of the keyspace',
    without(/^keyspace-rows\./),
    /but the matching file keyspace-rows\.node.* delete store-has\.rows too/,
  ],
  ['its log files', without(/\.groups\./), /is missing the file store-log\.groups\.1/],
  ['the list of its log files', without(/\.files$/), /is missing the file store-log\.files/],
  ['its log and that list', without(/^store-log\./), /has no log store-log\.groups\.N/],
  [
    'the end of its log',
    (files: Files) =>
      new Map([...files].map(([name, bytes]) => [name, /\.groups\./.test(name) ? bytes.slice(0, -1_000) : bytes])),
    /contains a truncated file store-log\.groups\.1 \(\d+ bytes, expected at least \d+\)/,
  ],
  [
    'the end of its record',
    (files: Files) =>
      new Map([...files].map(([name, bytes]) => [name, name.endsWith('.node') ? bytes.slice(0, -1) : bytes])),
    /keyspace-rows\.node is corrupt/,
  ],
] as const)
  test(`a folder without ${what} does not serve, stays as it is, and serves when that is back`, async (t) => {
    const cluster = await StoreCluster.start('a')
    await cluster.fill('a', 30)
    const whole = await changeFiles(cluster, 'a', change)
    await cluster.start('a', ALONE)
    await t.throwsAsync(cluster.count('a'), { instanceOf: KeyspaceFolderError, message })
    await cluster.world.advance(30_000)
    const { isReady, problem } = await cluster.health('a')
    t.false(isReady)
    t.regex(problem ?? '', /troupe remove/)
    t.is(cluster.log.length, 1)
    t.deepEqual(await changeFiles(cluster, 'a', () => whole), change(whole))
    await cluster.start('a', ALONE)
    t.is(await cluster.count('a'), 30)
  })

test('a node logs that it cannot record the size of its log at its stop, and serves after the next start', async (t) => {
  let isFull = false
  const disk = (own: Disk): Disk =>
    new Proxy(own, {
      get: (_, call: 'rename') =>
        isFull && call === 'rename' ? () => Promise.reject(new Error('full')) : own[call]?.bind(own),
    })
  const cluster = await StoreCluster.start('a', { disk })
  await cluster.fill('a', 3)
  isFull = true
  await cluster.restart('a', ALONE)
  t.regex(cluster.log.join('\n'), /^a: store-log\.files cannot be written during shutdown[^\n]*$/)
  t.is(await cluster.count('a'), 3)
})

test('a keyspace starts empty when its marker is deleted with its files', async (t) => {
  const cluster = await StoreCluster.start('a')
  await cluster.fill('a', 3)
  await changeFiles(cluster, 'a', without(/^keyspace-rows\.|^store-has\.rows$/))
  await cluster.start('a', ALONE)
  t.is(await cluster.count('a'), 0)
})

test('the record of another cluster beside the logs deletes none of them', async (t) => {
  const record = without(/^store-log\./)(await staging())
  const cluster = await StoreCluster.start('a')
  await cluster.fill('a', 30)
  const whole = await changeFiles(cluster, 'a', (files) => new Map([...files, ...record]))
  await cluster.start('a', ALONE)
  await t.throwsAsync(cluster.count('a'), {
    instanceOf: KeyspaceFolderError,
    message: /has no log .* that belongs to keyspace-rows\.node/,
  })
  await changeFiles(cluster, 'a', (files) => new Map([...files, ...without(/^store-log\./)(whole)]))
  await cluster.start('a', ALONE)
  t.is(await cluster.count('a'), 30)
})

slowTest(
  'a node with the folder of another cluster refuses, whether it joins later or starts first [release]',
  async (t) => {
    const foreign = await staging()
    const cluster = await StoreCluster.start('abcd')
    await cluster.fill('a', 30)
    await changeFiles(cluster, 'd', () => foreign)
    for (const isFirst of [false, true]) {
      if (isFirst) await cluster.stop('abcd')
      await cluster.start('d')
      if (isFirst) await cluster.start('abc')
      await t.throwsAsync(cluster.count('d'), {
        instanceOf: KeyspaceFolderError,
        message: /belongs to a different cluster/,
      })
      t.false((await cluster.health('d')).isReady)
      t.is(await cluster.count('a'), 30)
    }
    // Nothing tells which of the two has the real data.
    await t.throwsAsync(cluster.during(cluster.store('a').backup().next()), {
      message: /d has "rows" from a different/,
    })
  },
)

slowTest('a node with a foreign folder refuses it, although the others stop right after it has met them', async (t) => {
  const foreign = await staging()
  const cluster = await StoreCluster.start('abc')
  await changeFiles(cluster, 'c', () => foreign)
  await cluster.start('c')
  await cluster.world.advance(500)
  await cluster.stop('ab')
  await cluster.world.advance(20_000)
  t.false((await cluster.health('c')).isReady)
})

slowTest(
  'a node with a foreign folder does not take over when the only conflicting node stops before either has served',
  async (t) => {
    const foreign = await staging()
    const cluster = await StoreCluster.start('abc')
    await cluster.fill('a', 5)
    await changeFiles(cluster, 'c', () => foreign)
    await cluster.stop('ab')
    await cluster.start('ac')
    await cluster.world.advance(2_000)
    await cluster.stop('a')
    await cluster.world.advance(2_000)
    await cluster.start('ab')
    await cluster.world.advance(5_000)

    t.is(await cluster.count('a'), 5)
    t.false((await cluster.health('c')).isReady)
  },
)

test('an empty node creates no keyspace when the node with the data stops before it has read its disk', async (t) => {
  const cluster = await StoreCluster.start('a')
  await cluster.fill('a', 5)
  await cluster.stop('a')
  await cluster.start('a', { lateMs: 1, disk: hanging(cluster, 'a', 3_000) })
  await cluster.start('b')
  await cluster.world.advance(1_000)
  await cluster.stop('a')
  await cluster.world.advance(3_000)
  await cluster.start('a')
  t.is(await cluster.count('b'), 5)
})

for (const [hangsMs, changes] of [
  [5_000, 0],
  [15_000, 30],
])
  slowTest(
    `a watch ends with the refusal of a foreign folder that hangs for ${hangsMs} ms, after ${changes} changes`,
    async (t) => {
      const foreign = await staging()
      const cluster = await StoreCluster.start('abc')
      await cluster.fill('a', 30)
      await changeFiles(cluster, 'c', () => foreign)
      await cluster.start('c', { lateMs: 1, disk: hanging(cluster, 'c', hangsMs) })
      await cluster.world.advance(10)
      const seen: string[] = []
      const watch = (options = {}) => cluster.on('c').watch({ initial: true, ...options }, () => seen.push('change'))
      const onError = ({ code }) => seen.push(code)
      watch({ onError })
      await cluster.world.advance(hangsMs + 3_000)
      watch({ onError })
      watch({ onError })()
      watch()
      await cluster.fill('a', 30)
      await cluster.world.advance(3_000)
      t.deepEqual(seen, [...Array(changes).fill('change'), 'KEYSPACE_FOLDER', 'KEYSPACE_FOLDER'])
      t.is(cluster.log.filter((line) => line.startsWith('c: a watch has terminated')).length, 1)
    },
  )

slowTest('a watch that begins while its node reads its own folder gets the changes since its call', async (t) => {
  const cluster = await StoreCluster.start('abc')
  await cluster.restart('c', { lateMs: 1, disk: hanging(cluster, 'c', 5_000) })
  await cluster.world.advance(10)
  const keys: string[] = []
  cluster.on('c').watch('', ({ key }) => keys.push(key))
  await cluster.fill('a', 2)
  await cluster.world.advance(10_000)
  t.deepEqual(keys, ['k0', 'k1'])
})

test('an entity on a node with an incomplete folder fails with the cause', async (t) => {
  const cluster = await StoreCluster.start('a', { keyspaces: {} })
  const counter = entity(protocol<{ add: () => number }>('counter'), (ctx) => {
    const state = ctx.state({ count: 0 })
    return { add: () => ++state.count }
  })
  const add = () =>
    cluster.during(entities(cluster.system('a'), counter).get('k').ask('add', undefined, { timeoutMs: 30_000 }))
  t.is(await add(), 1)
  await changeFiles(cluster, 'a', without(/\.node$/))
  await cluster.start('a', { ...ALONE, keyspaces: {} })
  const error = await t.throwsAsync(add(), { instanceOf: AskError })
  t.is(error.outcome, 'not-sent')
  t.regex(error.message, /entity type "counter" contains .* but the matching file keyspace-counter\.node/)
})

test('the errors of an entity type name it and entities(...), not its keyspace', async (t) => {
  const cluster = await StoreCluster.start('abc', { keyspaces: {} })
  const counter = entity(protocol<{ get: () => number }>('counter'), () => ({ get: () => 0 }))
  const counters = entities(cluster.system('a'), counter, { inMemory: true })
  await cluster.world.advance(20_000)

  await t.throwsAsync(cluster.during(counters.drain('b')), {
    message: 'entity type "counter" is not initialized: call entities(...) on a majority of the nodes',
  })
  t.regex(cluster.log.join(), /entity type "counter" is not initialized: also call entities\(\.\.\.\) on b, c/)
  t.throws(() => entities(cluster.system('a'), counter), { message: /^entity type "counter" already exists/ })
})

slowTest('a node that is restarted with another partition runs no replica, and is not ready', async (t) => {
  const cluster = await StoreCluster.start('abc')
  await cluster.restart('c', { keyspaces: { rows: { partition: new ByRange() } } })
  await cluster.fill('a', 30)
  await t.throwsAsync(cluster.count('c'), { instanceOf: KeyspaceOptionsError })
  t.false((await cluster.health('c')).isReady)
  t.deepEqual(
    cluster
      .system('c')
      .inspect({ below: '/user/keyspace-host-rows' })
      .actors.filter(({ path }) => path.includes('/copy-')),
    [],
  )
  await cluster.world.advance(2_000)
  t.true((await cluster.during(cluster.store('a').status())).missing > 0)
})

for (const what of ['reads its disk', 'joins the keyspace'])
  slowTest(`two new nodes do not bootstrap while the node with the data ${what}`, async (t) => {
    const cluster = await StoreCluster.start('a')
    await cluster.fill('a', 30)
    await cluster.stop('a')
    await cluster.start(
      'a',
      what === 'reads its disk' ? { lateMs: 1, disk: hanging(cluster, 'a', 40_000) } : { lateMs: 10_000 },
    )
    await cluster.start('bc')
    t.is(await cluster.count('b'), 30)
  })

slowTest('new nodes do not bootstrap a keyspace whose files a member has without using them', async (t) => {
  const program = { keyspaces: { rows: { replicate: new PrimaryBackup() } } }
  const cluster = await StoreCluster.start('a', program)
  await cluster.fill('a', 30)
  await cluster.restart('a', { keyspaces: {} })
  await cluster.start('bc', program)
  await cluster.world.advance(90_000)
  t.regex((await cluster.health('b')).problem ?? '', /because a has the file store-has\.rows/)
  await cluster.restart('a', program)
  t.is(await cluster.count('b'), 30)
})

slowTest(
  'a keyspace that one updated node has bootstrapped is not bootstrapped again while that node is away',
  async (t) => {
    const cluster = await StoreCluster.start('abc', { keyspaces: {} })
    // No other node can stand in for a keyspace with this partition.
    const partition = { name: 'own', isOrdered: true, positionOf: () => '', starts: () => [''] }
    const program = { keyspaces: { rows: { partition, replicate: new Majority({ copies: 1 }) } } }
    await cluster.restart('a', program)
    await cluster.fill('a', 30)
    await cluster.stop('a')
    for (const node of 'bc') await cluster.restart(node, program)
    await t.throwsAsync(cluster.count('b'), { message: /no running node serves the data/ })
    t.regex((await cluster.health('b')).problem ?? '', /was created on nodes that are offline/)
    await cluster.start('a', program)
    t.is(await cluster.count('b'), 30)
  },
)

slowTest('a rolling update changes the number of replicas once all nodes ask for it', async (t) => {
  const cluster = await StoreCluster.start('abc')
  await cluster.fill('a', 30)
  const replicas: number[] = []
  for (const copies of [2, 3])
    for (const node of 'abc') {
      await cluster.restart(node, { copies })
      await cluster.settle()
      t.is(await cluster.count(node), 30)
      await cluster.settle()
      const { nodes } = await cluster.during(cluster.store('a').status())
      replicas.push(nodes.reduce((sum, { copies }) => sum + copies, 0))
    }
  t.deepEqual(replicas, [3, 3, 2, 2, 2, 3])
})

slowTest('a node with a copy of the folder of a running node refuses', async (t) => {
  const cluster = await StoreCluster.start('abc')
  await cluster.fill('a', 30)
  const copy = await changeFiles(cluster, 'a')
  await cluster.start('a')
  await cluster.settle()
  await changeFiles(cluster, 'c', () => copy)
  await cluster.start('c')
  await cluster.world.advance(3_000)
  await t.throwsAsync(cluster.count('c'), { instanceOf: KeyspaceFolderError, message: /is a copy of the folder of a/ })
  t.is(await cluster.count('a'), 30)

  for (const node of 'abc') {
    const { nodes } = await cluster.during(cluster.on(node).status())
    const [original, copy] = ['a', 'c'].map((name) => nodes.find((one) => one.name === name)!)
    t.regex(copy!.problem!, /is a copy of the folder of a/)
    t.deepEqual([original!.problem, copy!.copies, copy!.id === original!.id], [null, 0, false])
  }
})

slowTest(
  'a new keyspace that was rolled back is kept by remove, and deployed again in another order [release]',
  async (t) => {
    const before = { keyspaces: { old: {} }, copies: 2 }
    const after = { keyspaces: { old: {}, rows: { replicate: new PrimaryBackup() } }, copies: 2 }
    const cluster = await StoreCluster.start('abc', before)
    await cluster.restart('a', after)
    await cluster.fill('a', 30)
    await cluster.restart('a', before)
    await cluster.settle()
    await t.throwsAsync(cluster.during(cluster.store('b').remove('a')), { message: /contains replicas of "rows"/ })
    for (const node of 'bca') {
      await cluster.restart(node, after)
      await cluster.world.advance(8_000)
      t.true((await cluster.health(node)).isReady, node)
    }
    t.is(await cluster.count('b'), 30)
  },
)

function replicaOn(cluster: StoreCluster, node: string) {
  const { actors } = cluster.system(node).inspect({ below: '/user/keyspace-host-rows', depth: 1 })
  const { path } = actors.find(({ path }) => /copy-[1-9]/.test(path))!
  return internalsOf(cluster.system(node)).actorAt(path) as Ref<RaftGroup<0, 0, 0, 0>>
}

async function leaderOf(cluster: StoreCluster) {
  const statuses = await cluster.during(Promise.all([...'abc'].map((node) => replicaOn(cluster, node).ask('status'))))
  return 'abc'[statuses.findIndex(({ role }) => role === 'leader')]!
}

/** A copy of the folder of a stopped node, on a running one. */
function mounted({ world }: StoreCluster, stopped: string, running: string) {
  const disk = new SimulatedDisk({ random: world.random.stream('copy') })
  disk.setFiles(world.files(stopped))
  return disk.mount(world.nodes.get(running)!.runtime.scheduler)
}

/** `a` and `b` acknowledge three rows that `c` misses, and crash. Then `a` gets a copy of its folder from before it led. */
async function withOldFolder(miss: (cluster: StoreCluster) => void): Promise<StoreCluster> {
  const cluster = await StoreCluster.start('abc')
  const { world } = cluster
  const old = world.files('a')
  for (const next of 'ba') {
    const leader = await leaderOf(cluster)
    const { id } = await cluster.during(replicaOn(cluster, next).ask('status'))
    if (leader !== next) await cluster.during(replicaOn(cluster, leader).ask('transfer', id))
    await world.advance(200)
  }
  miss(cluster)
  await cluster.fill('a', 3)
  await world.advance(200)
  for (const node of 'ab') world.crash(node)
  world.network.heal()
  world.setFiles('a', old)
  return cluster
}

test('an old folder forms no quorum with a lagging node that remembers a later term of it', async (t) => {
  const cluster = await withOldFolder(({ world }) => world.network.partition([['a', 'b'], ['c']]))
  await cluster.start('a')
  await cluster.world.advance(3_000)
  await cluster.start('b')
  t.is(await cluster.count('c'), 3)
})

test('a replica that was found outdated forms no quorum with a lagging node after another restart', async (t) => {
  const cluster = await StoreCluster.start('abc')
  const { world } = cluster
  await cluster.fill('a', 1)
  const leader = await leaderOf(cluster)
  const [outdated, lagging] = [...'abc'].filter((node) => node !== leader)
  world.network.partition([[leader], [lagging]])
  const old = world.files(outdated)
  await cluster.fill(leader, 3)
  world.crash(outdated)
  world.setFiles(outdated, old)
  await cluster.start(outdated)
  await world.advance(1_000)
  t.regex((await cluster.health(outdated)).problem, /is missing entries that it had acknowledged/)

  for (const node of [leader, outdated]) world.crash(node)
  world.network.heal()
  const { warnings } = await cluster.during(readFolders({ outdated: mounted(cluster, outdated, lagging) }))
  t.regex(warnings.join(), /outdated has replicas of "rows" that may lack acknowledged writes/)
  await cluster.start(outdated)
  await world.advance(3_000)
  await cluster.start(leader)
  t.is(await cluster.count(lagging), 3)
  await cluster.settle(60_000)
  t.is((await cluster.during(cluster.store(outdated).status())).missing, 0)
})

slowTest(
  'a replica with writes that a quorum around an old folder has lost reports that, and is rebuilt',
  async (t) => {
    const cluster = await withOldFolder(({ world }) => world.crash('c'))
    await cluster.start('ac')
    for (let i = 0; i < 6; i++) await cluster.during(cluster.on('a').put('later', i))
    await cluster.start('b')
    const errors: string[] = []
    cluster.system('b').events.subscribe((event) => event.type === 'actor-failed' && errors.push(event.error.message))
    await cluster.settle(60_000)
    t.is((await cluster.during(cluster.store('a').status())).missing, 0)
    t.regex(errors.join(), /has committed entries that its leader lacks/)
  },
)

test('a node without a membership warns if its folder belongs to a cluster of several nodes', async (t) => {
  for (const [names, warnings] of [
    ['a', []],
    ['ab', [true]],
  ] as const) {
    const cluster = new StoreCluster(1)
    await cluster.start(names, { minMembers: names.length })
    await cluster.fill('a', 1)
    const { runtime } = cluster.world.nodes.get('a')!
    await cluster.during(cluster.system('a').stop())
    const log: string[] = []
    const system = await createSystem({
      name: 'a',
      runtime,
      log: (level, _, line) => void (level === 'warn' && log.push(line)),
    })
    keyspace(system, 'rows', { disk: cluster.disk('a') })
    await cluster.world.advance(1_000)
    t.deepEqual(
      log.map((line) => /replicas on b\b.*"seeds"/.test(line)),
      [...warnings],
    )
  }
})
