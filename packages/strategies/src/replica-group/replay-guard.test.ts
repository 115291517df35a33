// [slow]
import test from 'ava'
import { replicaGroup } from '../replication/index.ts'
import { GroupSite } from '../testing/group-site.ts'

/** @param amountOf gets the operation and the node */
const siteOf = (amountOf, resultOf = (sum) => sum) =>
  new GroupSite('abc', (node) => {
    if (node.version === 'accepted') node.disk.remove('replicas-sums.replay')
    const machine = (state = { sum: 0 }) => ({
      apply(operation) {
        state.sum += amountOf(operation, node)
        return resultOf(state.sum)
      },
      query: () => state.sum,
      snapshot: () => state.sum,
      restore: (sum) => Object.assign(state, { sum }),
    })
    return replicaGroup(node.system, 'sums', () => machine(), { disk: node.disk })
  }).start()

const doubledLater = (amount, { version }) => (version === '1' ? amount : 2 * amount)

async function restartAll({ world }, version) {
  for (const name of 'abc') if (world.nodes.has(name)) world.crash(name)
  await world.during(Promise.all([...'abc'].map((name) => world.boot(name, version))))
  await world.advance(5_000)
}

for (const [kind, resultOf] of Object.entries({ results: (sum) => sum, states: () => undefined }))
  test(`a replay with other ${kind} is held back until the earlier code runs (R11)`, async (t) => {
    const site = await siteOf(doubledLater, resultOf)
    for (let i = 0; i < 5; i++) await site.ask('a', 'write', 1)
    await site.world.advance(1_500)
    await restartAll(site, '2')

    await t.throwsAsync(site.ask('a', 'query'))
    t.regex((await site.status('a')).problem, /holds this node's replica back.*other results/)
    await restartAll(site, '1')
    t.is(await site.ask('a', 'query'), 5)
  })

test('deleting the record of the results accepts a replay that differs', async (t) => {
  const site = await siteOf(doubledLater)
  await site.ask('a', 'write', 1)
  await site.world.advance(1_500)
  await restartAll(site, '2')
  await restartAll(site, 'accepted')
  t.is(await site.ask('a', 'query'), 2)
})

test('a write that ends its process is held back, and runs once the code is fixed (R11)', async (t) => {
  let crashes = 0
  const site = await siteOf((amount, node) => {
    if (amount > 100 && node.version === '1' && site.world.nodes.get(node.name) === node) {
      crashes++
      node.exit('out of memory')
    }
    return amount
  })
  await site.ask('a', 'write', 1)
  site.refs.a.tell('write', 1_000)
  for (let round = 0; round < 20; round++) {
    await site.world.advance(2_000)
    for (const name of 'abc') if (!site.world.nodes.has(name)) await site.world.during(site.world.boot(name))
  }

  t.true(crashes <= 12)
  const problems = [(await site.status('a')).problem, (await site.status('b')).problem]
  t.regex(problems.join(), /has ended 3 times in a row/)
  await restartAll(site, '2')
  t.is(await site.ask('a', 'query'), 1_001)
})

test('a process that ends right after its first write is not held back', async (t) => {
  const site = await siteOf((amount) => amount)
  for (let sum = 1; sum <= 5; sum++) {
    t.is(await site.ask('a', 'write', 1), sum)
    for (const name of 'abc') site.world.crash(name)
    await site.world.during(Promise.all([...'abc'].map((name) => site.world.boot(name))))
  }
})

test('a group with full disks answers queries, refuses writes with the cause, and continues with room (R18)', async (t) => {
  const site = await siteOf((text) => text.length)
  const { world } = site
  await site.ask('a', 'write', 'x')
  await world.advance(2_000)
  for (const name of 'abc') world.setDisk(name, { capacityBytes: 0 })
  await t.throwsAsync(site.ask('a', 'write', 'xx'), { message: /the disk of a, b, c is full/ })

  for (const name of 'abc') {
    const refused = await t.throwsAsync(site.ask(name, 'write', 'xxxx'))
    t.is(refused.cause.causeCode, 'DISK_FULL')
    t.is(await site.ask(name, 'query'), 1)
    await world.advance(20_000)
  }
  for (const name of 'abc') world.setDisk(name, { capacityBytes: 1e9 })
  await world.advance(3_000)
  t.is(await site.ask('b', 'write', 'x'.repeat(8)), 11)
  t.is((await site.status('b')).problem, null)
})
