import { statusParts } from '@troupe/core/internal'
import { slowTest } from '@troupe/test-tools/slow-suite'
import test from 'ava'
import { job } from '../../index.ts'
import { EntityCluster } from '../../testing/entity-cluster.ts'

const THREE = ['a', 'b', 'c']

/** A cluster that was rolled back while each key had a message "added", an alarm "remind" and a job "export" to handle. */
async function rolledBack({ keys = ['x'], nodes = ['a'], ...options } = {}) {
  const releases = new Map(nodes.map((node) => [node, 'broken']))
  const counts = { setUps: 0 }
  const program = (node) => {
    const release = releases.get(node)
    const list = (ctx) => {
      counts.setUps++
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
  const partOn = (node) =>
    [...cluster.systems.get(node).extension(statusParts)].find(
      ({ kind, name }) => kind === 'entities' && name === 'list',
    )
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
