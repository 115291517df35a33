import { statusParts } from '@troupe/core/internal/operations'
import { slowTest } from '@troupe/test-tools/slow-suite'
import test from 'ava'
import { job } from '../../index.ts'
import { EntityCluster } from '../../testing/entity-cluster.ts'

const THREE = ['a', 'b', 'c']

const partOf = (cluster, node, type) =>
  [...cluster.systems.get(node).extension(statusParts)].find(({ kind, name }) => kind === 'entities' && name === type)

/** A cluster that was rolled back while each key had a message "added", an alarm "remind" and a job "export" to handle. */
async function rolledBack({ keys = ['x'], nodes = ['a'], ...options } = {}) {
  const releases = new Map(nodes.map((node) => [node, 'broken']))
  const counts = { setUps: 0, failures: 0 }
  const program = (node) => {
    const release = releases.get(node)
    const list = (ctx) => {
      counts.setUps++
      if (release === 'fixed' && counts.failures-- > 0) throw new Error('not ready')
      const state = ctx.state({ items: [] })
      const push = (item) => void state.items.push(item)
      const added = {
        broken: {
          added: () => new Promise(() => {}),
          export: job(() => new Promise(() => {})),
        },
        fixed: { added: push, remind: () => push('remind'), export: job(async () => () => push('export')) },
      }
      return {
        push,
        slow: () => new Promise((resolve) => cluster.systems.get(node).after(900, resolve)),
        read: () => state.items,
        later: (afterMs) => ctx.alarm('push', { afterMs }, 'later'),
        plan: () => {
          ctx.alarm('remind', { afterMs: 5_000 })
          ctx.job('export')
        },
        unplan: () => {
          ctx.cancel('remind')
          ctx.cancel('export')
        },
        ...added[release],
      }
    }
    const till = (ctx) => ({
      send: (messages) => {
        for (const [key, name, payload] of messages) ctx.tell(ctx.entity({ id: 'list' }, key), name, payload)
      },
    })
    return { list, till }
  }
  const cluster = await EntityCluster.start(program, { nodes, ...options })
  const send = (messages) => cluster.ask('till/one', 'send', messages)
  const deploy = (release, to = nodes) => {
    for (const node of to) releases.set(node, release)
    return cluster.restart(to)
  }
  await cluster.during(Promise.all(keys.map((key) => cluster.send(key, 'plan'))))
  await send(
    keys.flatMap((key) => [
      [key, 'added', 1],
      [key, 'push', 2],
      [key, 'added', 3],
    ]),
  )
  await deploy('old')
  const partOn = (node) => partOf(cluster, node, 'list')
  const views = () => nodes.flatMap((node) => partOn(node).read().waiting)
  const waiting = () =>
    views()
      .map(({ kind, message, count, behind }) => `${count} ${kind} ${message}, ${behind} behind`)
      .sort()
  const active = () => nodes.reduce((sum, node) => sum + partOn(node).read().active, 0)
  return { cluster, counts, send, deploy, partOn, views, waiting, active }
}

const ALL = ['1 alarm remind, 0 behind', '1 job export, 0 behind', '2 message added, 1 behind']
const numbersIn = (items) => items.filter((item) => typeof item === 'number')

for (const idleMs of [1, 60_000])
  test(`work without a handler is reported, also without its entity in memory, until a deploy (E10), idleMs: ${idleMs}`, async (t) => {
    const { cluster, send, deploy, views, waiting, active } = await rolledBack({ idleMs })
    await cluster.world.advance(5_000)
    t.deepEqual(waiting(), [])
    await cluster.world.advance(15_000)
    t.deepEqual(waiting(), ALL)
    await cluster.world.advance(80_000)
    t.deepEqual([waiting(), active()], [ALL, 0])
    t.true(views().every(({ ageMs, key }) => ageMs > 90_000 && ageMs < 110_000 && key === 'x'))
    await send([['x', 'push', 4]])
    t.deepEqual(await cluster.ask('x', 'read'), [])
    t.deepEqual(waiting(), [ALL[0], ALL[1], '2 message added, 2 behind'])
    await deploy('fixed')
    await cluster.world.advance(3_000)
    const items = await cluster.ask('x', 'read')
    t.deepEqual([numbersIn(items), items.length], [[1, 2, 3, 4], 6])
    await cluster.world.advance(20_000)
    t.deepEqual([waiting(), cluster.deadLetters], [[], []])
  })

test('an entity with waiting work still gets its other alarms, and can cancel that work (E7)', async (t) => {
  const { cluster, waiting, active } = await rolledBack({ idleMs: 1_000 })
  await cluster.ask('x', 'later', 100_000)
  await cluster.world.advance(99_000)
  t.is(active(), 0)
  await cluster.world.advance(1_500)
  t.is(active(), 1)
  t.deepEqual(await cluster.ask('x', 'read'), ['later'])
  await cluster.ask('x', 'unplan')
  await cluster.world.advance(15_000)
  t.deepEqual([waiting(), active()], [[ALL[2]], 0])
})

const discard = (cluster, part, filter) =>
  cluster.during(part.act({ action: 'discard', ...filter }, { signal: new AbortController().signal, onProgress() {} }))

for (const [where, waitMs] of [
  ['in memory', 20_000],
  ['evicted', 90_000],
])
  test(`an operator moves waiting work to the dead letters, and the messages behind it flow (E5, E8), entity: ${where}`, async (t) => {
    const { cluster, deploy, partOn, waiting } = await rolledBack()
    await cluster.world.advance(waitMs)
    t.deepEqual(await discard(cluster, partOn('a'), { message: 'push' }), { moved: 0, missed: [] })
    t.like(await discard(cluster, partOn('a'), { message: 'added' }), { moved: 2 })
    t.deepEqual([waiting(), await cluster.ask('x', 'read')], [ALL.slice(0, 2), [2]])
    t.like(await discard(cluster, partOn('a')), { moved: 2 })
    t.deepEqual(waiting(), [])
    t.deepEqual(
      cluster.deadLetters.toSorted(),
      ['added', 'added', 'export', 'remind'].map((name) => `unhandled ${name} /entities/list/x`),
    )
    await deploy('fixed')
    await cluster.world.advance(15_000)
    t.deepEqual(await cluster.ask('x', 'read'), [2])
  })

test('an owner that is cut off moves nothing to the dead letters, because it could not save that (E5)', async (t) => {
  const { cluster, partOn, waiting } = await rolledBack({ nodes: THREE })
  await cluster.world.advance(20_000)
  const owner = THREE.find((node) => partOn(node).read().waiting.length > 0)
  cluster.world.network.partition([[owner], THREE.filter((node) => node !== owner)])
  const moving = discard(cluster, partOn(owner))
  cluster.systems.get(owner).after(4_000, () => cluster.world.network.heal())
  const reports = []
  cluster.systems.get(owner).after(3_900, () => reports.push(...cluster.deadLetters))
  await moving
  t.deepEqual(reports, [])

  await cluster.world.advance(30_000)
  await discard(cluster, partOn(owner))
  t.deepEqual([waiting(), cluster.deadLetters.length], [[], 4])
})

slowTest('an operator also moves the messages beyond the window of their sender', async (t) => {
  const { cluster, send, deploy, partOn, waiting } = await rolledBack({ nodes: THREE })
  const numbers = Array.from({ length: 600 }, (_, i) => 10 + i)
  await send(numbers.map((i) => ['x', i % 2 === 0 ? 'added' : 'push', i]))
  await deploy('old')
  await cluster.world.advance(30_000)
  t.like(await discard(cluster, partOn('front'), { message: 'added' }), { moved: 302 })
  t.deepEqual(await cluster.ask('x', 'read'), [2, ...numbers.filter((i) => i % 2 === 1)])
  t.deepEqual([waiting(), cluster.deadLetters.length], [ALL.slice(0, 2), 302])
})

test('an operator moves all messages, although those between them take longer than a round', async (t) => {
  const { cluster, send, partOn, waiting } = await rolledBack()
  await send(Array.from({ length: 60 }, (_, i) => ['x', i % 2 === 0 ? 'slow' : 'added']))
  await cluster.world.advance(20_000)
  t.like(await discard(cluster, partOn('a'), { message: 'added' }), { moved: 32 })
  await cluster.world.advance(20_000)
  t.deepEqual(waiting(), ALL.slice(0, 2))
})

test('an operator ends a cron alarm that the program no longer has, and a later deploy declares it again', async (t) => {
  let hasCron = true
  let ticks = 0
  const clock = (ctx) => {
    if (hasCron) ctx.alarm('tick', { cron: '* * * * *' })
    return { start() {}, ...(hasCron && { tick: () => void ticks++ }) }
  }
  const cluster = await EntityCluster.start({ clock })
  await cluster.ask('x', 'start')
  hasCron = false
  await cluster.restart()
  await cluster.world.advance(80_000)
  t.like(await discard(cluster, partOf(cluster, 'a', 'clock')), { moved: 1 })
  await cluster.world.advance(130_000)
  t.deepEqual([partOf(cluster, 'a', 'clock').read().waiting, ticks], [[], 0])
  hasCron = true
  await cluster.restart()
  await cluster.ask('x', 'start')
  await cluster.world.advance(60_000)
  t.is(ticks, 1)
})

test('messages to a type that no node has any more are reported, and can be moved (E5)', async (t) => {
  let hasAudit = true
  const noted = []
  const till = (ctx) => ({
    pay: () => {
      for (const name of ['note', 'count', 'note']) ctx.tell(ctx.entity({ id: 'audit' }, 'x'), name)
    },
  })
  let audit = () => ({ note: () => new Promise(() => {}) })
  const cluster = await EntityCluster.start(() => (hasAudit ? { till, audit } : { till }))
  await cluster.ask('one', 'pay')
  hasAudit = false
  await cluster.restart()
  await cluster.world.advance(15_000)
  const part = partOf(cluster, 'a', 'till')
  t.like(part.read().waiting, [
    { type: 'audit', message: 'note', count: 2 },
    { type: 'audit', message: 'count', count: 1 },
  ])
  t.like(await discard(cluster, part, { type: 'audit', message: 'note' }), { moved: 2 })
  t.like(part.read(), { undelivered: 1, waiting: [{ message: 'count' }] })
  t.deepEqual(cluster.deadLetters, Array(2).fill('unhandled note /entities/audit/x'))
  await cluster.world.advance(1_000)
  hasAudit = true
  audit = () => ({ note: () => void noted.push('note'), count: () => void noted.push('count') })
  await cluster.restart()
  await cluster.world.advance(15_000)
  t.deepEqual([noted, partOf(cluster, 'a', 'till').read().waiting], [['count'], []])
})

test('an owner that is cut off moves no message of its outbox to the dead letters (E5)', async (t) => {
  const till = (ctx) => ({ pay: () => ctx.tell(ctx.entity({ id: 'audit' }, 'x'), 'note') })
  let program = { till, audit: () => ({ note: () => new Promise(() => {}) }) }
  const cluster = await EntityCluster.start(() => program, { nodes: THREE })
  await cluster.ask('one', 'pay')
  program = { till }
  await cluster.restart(THREE)
  await cluster.world.advance(20_000)
  const owner = THREE.find((node) => partOf(cluster, node, 'till').read().waiting.length > 0)
  const part = partOf(cluster, owner, 'till')
  cluster.world.network.partition([[owner], THREE.filter((node) => node !== owner)])
  const moving = part.act(
    { action: 'discard', type: 'audit' },
    { signal: new AbortController().signal, onProgress() {} },
  )
  await cluster.world.advance(4_000)
  t.deepEqual(cluster.deadLetters, [])

  cluster.world.network.heal()
  await cluster.during(moving)
  await cluster.world.advance(30_000)
  await discard(cluster, part, { type: 'audit' })
  t.deepEqual(cluster.deadLetters, ['unhandled note /entities/audit/x'])
})

slowTest('waiting work causes few setups, and runs as soon as one node has its handlers', async (t) => {
  const keys = Array.from({ length: 30 }, (_, i) => `k${i}`)
  const { cluster, counts, deploy, waiting, active } = await rolledBack({ keys, nodes: THREE })
  await cluster.world.advance(90_000)
  counts.setUps = 0
  await cluster.world.advance(60_000)
  t.true(counts.setUps <= 9, `${counts.setUps} setups`)
  t.is(active(), 0)
  t.deepEqual(waiting(), ['30 alarm remind, 0 behind', '30 job export, 0 behind', '60 message added, 30 behind'])
  const owners = THREE.filter((node) => cluster.regionOf(node).claims.claimed.size > 0)
  await deploy('fixed', [THREE.find((node) => !owners.includes(node))])
  await cluster.world.advance(8_000)
  t.deepEqual(waiting(), [])
  for (const key of keys) {
    const items = await cluster.ask(key, 'read')
    t.deepEqual([numbersIn(items), items.length], [[1, 2, 3], 5])
  }
})

for (const [failures, withinMs] of [
  [3, 3_000],
  [9, 10_000],
])
  slowTest(`waiting work runs soon after ${failures / 3} failed searches for its handlers`, async (t) => {
    const { cluster, counts, deploy, waiting } = await rolledBack({ nodes: THREE })
    await cluster.world.advance(70_000)
    counts.failures = failures
    await deploy('fixed', [THREE.find((node) => cluster.regionOf(node).claims.claimed.size === 0)])
    await cluster.world.advance(withinMs)
    t.deepEqual([waiting(), numbersIn(await cluster.ask('x', 'read'))], [[], [1, 2, 3]])
  })

slowTest('a setup that keeps failing on a new node is repeated for few keys, and ever less often', async (t) => {
  const keys = Array.from({ length: 30 }, (_, i) => `k${i}`)
  const { cluster, counts, deploy } = await rolledBack({ keys, nodes: THREE })
  await cluster.world.advance(90_000)
  counts.failures = Number.POSITIVE_INFINITY
  await deploy('fixed', [THREE.find((node) => cluster.regionOf(node).claims.claimed.size === 0)])
  // The first search asks for each of the 90 keys and names. Six samples follow in that minute, and then one a minute.
  for (const limit of [250, 36]) {
    counts.setUps = 0
    await cluster.world.advance(65_000)
    t.true(counts.setUps <= limit, `${counts.setUps} setups`)
  }
})

for (const nodes of [['a'], THREE])
  slowTest(
    `an ask to a newer state says that it waits for newer code, and causes few setups, nodes: ${nodes}`,
    async (t) => {
      let version = 2
      let setUps = 0
      const cell = (ctx) => {
        setUps++
        const state = ctx.state({ n: 0 }, { version })
        return { add: () => ++state.n }
      }
      const cluster = await EntityCluster.start({ cell }, { nodes })
      await cluster.ask('x', 'add')
      version = 1
      await cluster.restart(nodes)
      await cluster.ask('other', 'add')
      for (const options of [{ timeoutMs: 500 }, { timeoutMs: 5_000, id: 'once' }]) {
        const error = await cluster.ask('x', 'add', undefined, options)
        t.like(error, { outcome: 'unknown', reason: 'timeout', cause: { causeCode: 'NEWER_FORMAT' } })
        t.regex(error.message, /waits for newer code: .* has version 2.*redeploy the newer program/)
        t.notRegex(error.message, /timeoutMs/)
      }
      setUps = 0
      const waiting = cluster.send('x', 'add', undefined, { timeoutMs: 120_000 })
      await cluster.world.advance(50_000)
      t.true(setUps <= 4, `${setUps} setups`)
      if (nodes.length === 1) return
      version = 2
      await cluster.restart([nodes.find((node) => cluster.regionOf(node).claims.claimed.size === 0)])
      t.is(await cluster.world.during(waiting, 10_000), 2)
    },
  )
