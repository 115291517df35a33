// [slow]
import test from 'ava'
import { Asynchronous, Majority, PrimaryBackup, Synchronous } from '../replication/index.ts'
import { GroupCluster } from '../testing/group-cluster.ts'

const SEEDS = [1, 2, 3, 4]

async function slowThirdNode(seed, delayMs) {
  const cluster = new GroupCluster('abc', { seed, hasDisks: true })
  for (const [from, to] of ['ac', 'ca', 'bc', 'cb']) cluster.world.shapeLink(from, to, { delayMs })
  await cluster.world.start()
  return cluster
}

function writePatiently(cluster, name) {
  return cluster.during(cluster.ref(name).ask('write', 'x', { timeoutMs: 30_000 }))
}

async function untilReady(cluster, name, stepMs = 1) {
  const untilMs = cluster.world.nowMs + 60_000
  while ((await cluster.status(name)).whyNotReady !== null && cluster.world.nowMs < untilMs)
    await cluster.world.advance(stepMs)
  return (await cluster.status(name)).whyNotReady
}

for (const [moment, reach] of [
  ['its first write (O1)', (cluster) => writePatiently(cluster, 'a')],
  ['one node is ready (O1) [release]', (cluster) => untilReady(cluster, 'a')],
])
  test(`a new group survives a crash right after ${moment}`, async (t) => {
    for (const seed of SEEDS)
      for (const delayMs of [0, 25, 70, 300]) {
        const cluster = await slowThirdNode(seed, delayMs)
        await reach(cluster)
        const [victim, survivor] = (await cluster.holders('a')).slice(seed % 2)
        cluster.world.crash(victim)

        await t.notThrowsAsync(writePatiently(cluster, survivor), `seed ${seed}, ${delayMs} ms`)
      }
  })

test('a group starts although one of its first two voters is lost while it forms (R1)', async (t) => {
  for (const seed of SEEDS) {
    const cluster = await slowThirdNode(seed, 70)
    const current = async () => (await cluster.status('a')).replicas.filter(({ state }) => state === 'current')
    while ((await current()).length < 2) await cluster.world.advance(5)
    const { primary } = await cluster.status('a')
    cluster.world.crash((await current()).find(({ node }) => node !== primary).node)
    await cluster.world.advance(15_000)

    t.is(await cluster.write(primary, 'x'), 1)
  }
})

test('a group starts with a majority if its third replica cannot be created (R1)', async (t) => {
  const cluster = new GroupCluster('abc', { hasDisks: true })
  await cluster.world.start()
  while ((await cluster.status('a')).replicas.length === 0) await cluster.world.advance(1)
  const [first] = await cluster.holders('a')
  cluster.world.setDisk(first === 'c' ? 'b' : 'c', { isStalled: true })

  t.is(await cluster.write(first, 'x'), 1)
})

for (const strategy of [new Majority(), new PrimaryBackup(), new Synchronous(), new Asynchronous()])
  test(`${strategy.name}: a rolling update that waits for readiness changes copies from 1 and back (O2)`, async (t) => {
    for (const [seed, names, copies] of [
      [1, 'abc', 3],
      [2, 'cab', 3],
      [3, 'edcba', 5],
    ]) {
      const optionsOf = ({ version }) => ({ strategy, copies: version === '2' ? copies : 1 })
      const cluster = await GroupCluster.started(names, { seed, hasDisks: seed !== 2, optionsOf })
      let writes = 0
      for (const version of ['2', '1']) {
        for (const name of names) {
          await cluster.during(cluster.world.stop(name))
          await cluster.during(cluster.world.boot(name, version))
          t.is(await untilReady(cluster, name, 250), null, `seed ${seed}: ${name} on version ${version}`)
          t.is(await cluster.write(name, 'x'), ++writes)
        }
        await cluster.world.advance(5_000)
        t.is((await cluster.holders('a')).length, version === '2' ? copies : 1)
      }
    }
  })

test('a query that blocks its primary costs the writes no more than its own time (O3)', async (t) => {
  for (const blockMs of [2_000, 7_000, 12_000, 20_000]) {
    const optionsOf = ({ name }) => ({ holdsCopies: name !== 'w' })
    const cluster = await GroupCluster.started('abcw', { hasDisks: true, optionsOf })
    const group = cluster.ref('w')
    const query = group.ask('query', blockMs, { timeoutMs: 90_000 }).catch(({ reason }) => reason)
    const request = () => group.ask('write', 1)
    const { offered, answered } = await cluster.world.offer({ perSecond: 2, forMs: 90_000, request })
    t.deepEqual(await cluster.during(query), blockMs > 5_000 ? 'timeout' : [])

    const outcome = `${offered - answered} writes failed; a query of ${blockMs} ms ran at ${cluster.blockedAtMs}`
    t.true(offered - answered <= (2 * blockMs) / 1_000, outcome)
    if (blockMs > 5_000) t.regex(cluster.logs.join(), /lost two primaries during one query/)
  }
})

test('synchronous: a survivor that was cut off lacks writes, as the guarantee says', async (t) => {
  const strategy = new Synchronous()
  const cluster = await GroupCluster.started('abc', { hasMembership: false, optionsOf: () => ({ strategy }) })
  const [primary, backup, survivor] = await cluster.holders('a')
  await cluster.write(primary, 'on three')
  cluster.partition(survivor)
  await cluster.write(primary, 'on two')
  for (const name of [primary, backup]) cluster.world.crash(name)
  cluster.world.network.heal()
  await cluster.boot(primary, backup)
  await cluster.world.advance(20_000)

  t.deepEqual(await cluster.read(survivor), ['on three'])
  t.regex(strategy.guarantee.losesWhen, /survivor that was cut off may lack it/)
})

test('a strategy gets a warning only if it needs every replica for each write', async (t) => {
  for (const [strategy, copies, isWarned] of [
    [new PrimaryBackup({ acks: 2 }), 3, true],
    [new PrimaryBackup({ acks: 4 }), 5, true],
    [new Majority(), 2, true],
    [new PrimaryBackup({ acks: 2 }), 4, false],
    [new Synchronous(), 3, false],
    [new Majority(), 3, false],
    [new Majority(), 1, false],
  ]) {
    const cluster = new GroupCluster('a', { optionsOf: () => ({ strategy, copies }) })
    await cluster.boot('a')

    t.is(/fail during a rolling restart/.test(cluster.logs.join()), isWarned, `${strategy.name} of ${copies}`)
  }
})
