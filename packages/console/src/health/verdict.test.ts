// [slow]
import { protocol } from '@troupe/core'
import { internalsOf, statusParts } from '@troupe/core/internal/operations'
import { entities, entity, keyspace, MultiWriter, store } from '@troupe/data'
import { replicaGroup } from '@troupe/strategies/replication'
import { World } from '@troupe/testkit'
import { queue, workflow, workflows } from '@troupe/workflows'
import test from 'ava'
import { faultsOf } from '../cluster-view.ts'
import { appearInConsole } from '../console.ts'
import { dataMetrics } from '../data-metrics.ts'
import { explained } from './fault.ts'
import { isHealthy } from './verdict.ts'

/** @param open opens the data of a node, and returns its handles */
async function start(names, open, { hasDisks = true, hidden = null } = {}) {
  const world = new World({ seed: 1 })
  const on = {}
  for (const name of names)
    world.add(name, async (node) => {
      const membership = { minMembers: Math.min(2, names.length), foundAfterMs: 100 }
      const system = await node.createSystem({ seeds: node.others, membership })
      if (name !== hidden) appearInConsole(system)
      if (hasDisks) store(system, { disk: node.disk })
      on[name] = open(system, name)
    })
  await world.start()
  await world.advance(8_000)
  const faults = (name) => world.during(faultsOf(world.nodes.get(name).system))
  /** Repeats a request each second, whatever becomes of it. */
  const keepAsking = async (seconds, request) => {
    for (let i = 0; i < seconds; i++) {
      request().catch(() => {})
      await world.advance(1_000)
    }
  }
  return { world, on, faults, keepAsking }
}

const rows = (system) => keyspace(system, 'rows', { shards: 1 })
const bell = entity(protocol('bell'), (ctx) => ({ wait: () => ctx.reply(), ping: () => 'pong' }))
const bells = (system) => entities(system, bell, { shards: 1 })
const kindsOf = (faults) => faults.map(({ severity, kind }) => `${severity} ${kind}`)

test('a whole cluster has no fault, and a lost node is named until it is back', async (t) => {
  const { world, faults } = await start([...'abc'], rows)
  t.deepEqual(await faults('a'), [])
  world.crash('c')
  await world.advance(500)
  t.regex((await faults('a')).find(({ kind }) => kind === 'replicas-missing').cause, /: c is (not available|offline)$/)
  await world.advance(30_000)
  t.like(await faults('a'), [{ kind: 'replicas-missing', cause: 'keyspace rows is missing 2 replicas: c is offline' }])
  await world.during(world.boot('c'))
  await world.advance(10_000)
  t.deepEqual(await faults('a'), [])
})

test('a replica group is a warning without one replica, and critical without two', async (t) => {
  const open = (system) => replicaGroup(system, 'board', () => ({ apply() {}, snapshot: () => null, restore() {} }))
  const { world, faults } = await start([...'abc'], open, { hasDisks: false })
  const ofGroup = async () => kindsOf((await faults('a')).filter(({ subject }) => subject === 'board'))
  t.deepEqual(await faults('a'), [])
  world.crash('c')
  await world.advance(10_000)
  t.deepEqual(await ofGroup(), ['warning replicas-missing'])
  world.crash('b')
  await world.advance(4_000)
  t.deepEqual(await ofGroup(), ['critical no-quorum'])
})

test('a loss of acknowledged writes is a critical fault until it is cleared', async (t) => {
  const { world, on, faults } = await start([...'abc'], rows)
  const image = world.files('b')
  world.crash('c')
  for (let i = 0; i < 5; i++) await world.during(on.a.put('lost', i))
  await world.advance(2_000)
  world.crash('a')
  world.setFiles('b', image)
  await world.during(Promise.all([world.boot('b'), world.boot('c')]))
  await world.during(on.c.put('later', 0, { timeoutMs: 60_000 }))
  await world.during(world.boot('a'))
  await world.advance(30_000)
  t.like(await faults('c'), [{ severity: 'critical', kind: 'data-lost', subject: 'a' }])
  await world.during(store(world.nodes.get('c').system).clearLoss('a'))
  t.deepEqual(await faults('c'), [])
})

test('a lone node is healthy, with the notice that it has the only replica', async (t) => {
  const { faults } = await start(['a'], rows)
  t.deepEqual(kindsOf(await faults('a')), ['notice single-replica'])
  t.true(isHealthy(await faults('a')))
})

test('the verdict says when acknowledged writes are on one node only, and names the node that lags', async (t) => {
  const open = (system) => keyspace(system, 'rows', { shards: 1, replicate: new MultiWriter({ copies: 2 }) })
  const { world, on, faults } = await start([...'abc'], open)
  const { nodes } = await world.during(on.a.status())
  const [observer, backup] = nodes.filter(({ copies }) => copies > 0).map(({ name }) => name)
  world.network.setModel({ bytesPerSecond: 50_000, capacityBytes: 4_096 }, observer, backup)
  for (let i = 0; i < 60; i++) await world.during(on[observer].put(`k${i}`, new Uint8Array(20_000)))
  await world.advance(12_000)
  const found = await faults(observer)
  t.true(kindsOf(found).includes('warning single-replica'))
  t.regex(found.find(({ kind }) => kind === 'replicas-missing').cause, new RegExp(`: ${backup} lags`))
  await world.advance(60_000)
  t.deepEqual(await faults(observer), [])
})

test('a broken link is a warning that names both of its ends, on every node', async (t) => {
  const { world, faults } = await start([...'abc'], rows)
  world.network.cut('a', 'c')
  await world.advance(15_000)
  for (const name of 'abc')
    t.like(await faults(name), [{ cause: 'the link between a and c is broken, and its messages go through b' }])
  world.network.heal()
  await world.advance(60_000)
  t.deepEqual(await faults('a'), [])
})

test('requests that keep failing are a critical fault, until they succeed again', async (t) => {
  const { world, on, faults, keepAsking } = await start([...'abc'], rows)
  for (const name of 'bc') world.crash(name)
  await keepAsking(15, () => on.a.put('k', 1))
  const failing = (await faults('a')).find(({ kind }) => kind === 'requests-failing')
  t.like(failing, { severity: 'critical', subject: 'a' })
  t.regex(failing.cause, /^all requests on a to keyspace rows have failed for 1\d s: .+/)
  for (const name of 'bc') await world.during(world.boot(name))
  await keepAsking(30, () => on.a.put('k', 1))
  t.deepEqual(await faults('a'), [])
})

test('a lost node is not blamed for asks that a handler lets time out', async (t) => {
  const { world, on, faults, keepAsking } = await start([...'abc'], bells)
  world.crash('c')
  await world.advance(4_000)
  const messages = []
  const keys = [...'klmnopqr']
  const wait = (name, key) => on[name].get(key).ask('wait', undefined, { timeoutMs: 900 })
  const waitAll = (name) => keys.map((key) => wait(name, key).catch(({ message }) => messages.push(message)))
  await keepAsking(3, () => Promise.all([...waitAll('a'), ...waitAll('b')]))

  t.true(messages.length > 0)
  t.deepEqual(
    messages.filter((message) => message.includes('link')),
    [],
  )
  t.false((await faults('a')).some(({ kind, severity }) => kind === 'requests-failing' && severity !== 'notice'))
})

test('asks that a program lets time out are a notice, and aborted ones are nothing', async (t) => {
  const { world, on, faults, keepAsking } = await start([...'abc'], bells)
  await keepAsking(15, () => {
    const controller = new AbortController()
    world.at(world.nowMs + 500, () => controller.abort())
    return on.a.get('door').ask('wait', undefined, { signal: controller.signal })
  })
  t.deepEqual(await faults('b'), [])
  await keepAsking(15, () => Promise.all([on.a.get('door').ask('wait'), on.a.get('gate').ask('ping')]))
  t.deepEqual(kindsOf(await faults('b')), ['notice requests-failing'])
})

test('one long ask that times out among answered ones is a notice', async (t) => {
  const { world, on, faults, keepAsking } = await start([...'abc'], bells)
  const waited = t.throwsAsync(on.a.get('door').ask('wait', undefined, { timeoutMs: 20_500 }))
  await keepAsking(20, () => on.a.get('gate').ask('ping'))
  await world.during(waited)
  t.deepEqual(kindsOf(await faults('b')), ['notice requests-failing'])
})

test('one long ask that times out on an idle entity type is a notice', async (t) => {
  const { world, on, faults } = await start([...'abc'], bells)
  await world.during(t.throwsAsync(on.a.get('door').ask('wait', undefined, { timeoutMs: 20_000 })))
  t.deepEqual(kindsOf(await faults('b')), ['notice requests-failing'])
})

test('failures of some asks become critical once no ask is answered', async (t) => {
  const { on, faults, keepAsking } = await start([...'abc'], bells)
  await keepAsking(15, () => Promise.all([on.a.get('door').ask('wait'), on.a.get('gate').ask('ping')]))
  await keepAsking(15, () => on.a.get('door').ask('wait'))
  t.like(await faults('b'), [{ severity: 'critical', kind: 'requests-failing' }])
})

test('blocked runs are a fault, also on a node that has not opened their workflow', async (t) => {
  const buggy = workflow(protocol('order'), () => undefined.total)
  const open = (system, name) => (name === 'c' ? null : workflows(system, buggy, { shards: 1 }))
  const { world, on, faults } = await start([...'abc'], open)
  await world.advance(60_000)
  for (const id of ['1', '2']) await world.during(on.a.start(id))
  await world.advance(2_000)
  for (const name of 'ac')
    t.regex(
      (await faults(name)).find(({ kind }) => kind === 'runs-blocked').cause,
      /^workflow order has 2 blocked runs, such as "1": TypeError/,
    )
})

const mails = (options) => (system) => queue(system, 'mails', { shards: 1, ...options })
const ofMails = (faults) => kindsOf(faults.filter(({ subject }) => subject === 'mails'))

test('jobs without a worker are a warning, unless a pause holds them, which shows in the metric', async (t) => {
  const { world, on, faults } = await start(['a'], mails())
  await world.during(on.a.add('ada'))
  t.deepEqual(ofMails(await faults('a')), [])
  await world.advance(6_000)
  t.deepEqual(ofMails(await faults('a')), ['warning no-worker'])
  await world.during(on.a.pause({ forMs: 60_000 }))
  t.deepEqual(ofMails(await faults('a')), [])
  t.regex(await world.during(dataMetrics(world.nodes.get('a').system)), /^troupe_queue_paused\S+ 1$/m)
})

test('a node without a queue reports its missing worker, but not one that has no console and awaits its rate limit', async (t) => {
  const open = (system, name) => (name === 'c' ? null : mails({ rateLimit: { max: 1, perMs: 15_000 } })(system))
  const { world, on, faults } = await start([...'abc'], open, { hidden: 'b' })
  await world.during(Promise.all([1, 2, 3].map((i) => on.a.add(i))))
  const worker = on.b.work(() => {})
  await world.advance(10_000)
  t.deepEqual(ofMails(await faults('c')), [])
  await world.during(worker.stop())
  await world.advance(12_000)
  t.deepEqual(ofMails(await faults('c')), ['warning no-worker'])
})

test('a dead letter is a warning for an hour, and then a notice until it is removed', async (t) => {
  const { world, on, faults } = await start(['a'], mails({ attempts: 1 }))
  on.a.work(() => Promise.reject(new Error('no mailbox')))
  const job = await world.during(on.a.add('ada', { id: 'welcome' }))
  await world.advance(1_000)
  t.like((await faults('a'))[0], {
    severity: 'warning',
    cause: 'queue mails has 1 dead letter, most recently "welcome": no mailbox',
  })
  world.setClock('a', { stepMs: 3_600_000 })
  await world.advance(70_000)
  t.deepEqual(ofMails(await faults('a')), ['notice dead-letters'])
  await world.during(on.a.remove(job))
  t.deepEqual(ofMails(await faults('a')), [])
})

test('a step that keeps failing is a fault with its error, until it succeeds', async (t) => {
  let isDown = true
  const send = () => (isDown ? Promise.reject(new Error('the carrier is down')) : 'sent')
  const order = workflow(protocol('order'), (ctx) => ctx.step('ship', send, { attempts: Infinity }))
  const { world, on, faults } = await start(['a'], (system) => workflows(system, order, { shards: 1 }))
  await world.during(on.a.start('1'))
  await world.advance(5_000)
  t.regex((await faults('a')).find(({ kind }) => kind === 'runs-failing').cause, /1 failing run.*the carrier is down/)
  isDown = false
  await world.advance(10_000)
  t.false((await faults('a')).some(({ kind }) => kind === 'runs-failing'))
})

test('a certificate is a notice near its end, and a warning with its date afterwards', async (t) => {
  const { world, faults } = await start(['a'], () => null)
  const status = { fromMs: 0, untilMs: 86_400_000, nowMs: 0 }
  world.nodes
    .get('a')
    .system.extension(statusParts)
    .add({ kind: 'certificate', name: 'tls', read: () => status })
  t.deepEqual(await faults('a'), [])
  status.nowMs = 80_000_000
  t.deepEqual(kindsOf(await faults('a')), ['notice certificate-expiry'])
  status.nowMs = 86_400_001
  t.like(await faults('a'), [{ severity: 'warning' }])
  t.regex((await faults('a'))[0].cause, /^the certificate of a expired on 1970-01-02T/)
})

test('a node whose log is corrupt counts for no quorum, also while no request arrives', async (t) => {
  const { world, on, faults } = await start([...'abc'], rows)
  await world.during(on.a.put('k', 1))
  await world.during(world.stop('c'))
  world.crash('b')
  const files = new Map(world.files('b'))
  for (const [name, bytes] of files) if (name.includes('.groups.')) files.set(name, bytes.slice().fill(7, 100, 400))
  world.setFiles('b', files)
  await world.during(world.boot('b'))
  await world.advance(20_000)
  t.true(kindsOf(await faults('a')).includes('critical no-quorum'))
})

test('the way out of a problem becomes the remedy', (t) => {
  t.deepEqual(explained('the disk is slow; check its load', 'see the log'), {
    cause: 'the disk is slow',
    remedy: 'check its load',
  })
  t.deepEqual(explained('cannot load; retrying', 'see the log'), {
    cause: 'cannot load; retrying',
    remedy: 'see the log',
  })
})

test('a type in memory counts as dropped when a node has run without it for a minute', async (t) => {
  let isOld = true
  const open = (system) => rows(system) && isOld && keyspace(system, 'old', { shards: 1 })
  const { world, on, faults, keepAsking } = await start([...'abc'], open, { hasDisks: false })
  const kinds = async (name) => [...new Set((await faults(name)).map(({ kind }) => kind))]
  isOld = false
  for (const name of 'ab') {
    await world.during(world.stop(name))
    await world.during(world.boot(name))
    await world.advance(30_000)
    t.true((await kinds('c')).includes('replicas-missing'))
    await keepAsking(31, () => on.c.put('k', 1))
    for (const asked of 'ac') t.deepEqual(await kinds(asked), ['type-dropped'])
  }
})

test('a rolling update that drops types has no fault of the store, and the verdict then names each type', async (t) => {
  let isOld = true
  const { world, faults } = await start([...'abc'], (system) => {
    keyspace(system, 'rows', { shards: 1 })
    if (isOld) keyspace(system, 'kept', { shards: 1 })
    if (isOld) keyspace(system, 'merged', { shards: 1, replicate: new MultiWriter() })
  })
  await world.advance(10_000)
  isOld = false
  for (const name of 'abc') {
    await world.during(world.stop(name))
    await world.during(world.boot(name))
    await world.advance(10_000)
    for (const { kind, cause } of await faults('c')) t.is(kind, 'type-dropped', cause)
  }
  const verdict = (await faults('a')).map(({ severity, subject }) => `${severity} ${subject}`)
  t.deepEqual(verdict, ['warning merged', 'notice kept'])
})

test('a lost quorum of an open type is not called dropped when a stand-in returns with an empty folder', async (t) => {
  const { world, faults } = await start([...'ab'], (system, name) =>
    name === 'a' ? rows(system) : keyspace(system, 'other', { shards: 1 }),
  )
  await world.advance(30_000)
  world.wipe('b')
  await world.during(world.boot('b'))
  await world.advance(30_000)
  const kinds = kindsOf(await faults('a'))
  t.true(kinds.includes('critical no-quorum'), kinds.join())
  t.notRegex(kinds.join(), /type-dropped/)
})

test('a reachable member that misses its report is not called unreachable', async (t) => {
  const { world, faults } = await start([...'ab'], () => {})
  const { system } = world.nodes.get('b')
  system.suspend(internalsOf(system).actorAt('/user/troupe-console'))
  const found = await faults('a')
  t.deepEqual(kindsOf(found), ['warning node-unreachable'])
  t.is(found[0].cause, 'b did not report in time, and may be overloaded')
})

test('a timeout behind a long round trip names overload as a possible cause', async (t) => {
  const { world, on } = await start([...'ab'], bells)
  world.network.setModel({ minLatencyMs: 200 })
  await world.advance(20_000)
  const asks = [on.a, on.b].map((all) =>
    all
      .get('door')
      .ask('wait')
      .catch(({ message }) => message),
  )
  t.regex(
    (await world.during(Promise.all(asks))).join(),
    /round trip of \d+ ms; check whether one of them is overloaded/,
  )
})

test('a replica group is type-dropped while no program opens it, and type-lost without its files (O9)', async (t) => {
  let isOpen = true
  const machine = () => ({ apply() {}, snapshot: () => null, restore() {} })
  const { world, on, faults } = await start(
    ['a'],
    (system) => isOpen && replicaGroup(system, 'board', machine, { copies: 1 }),
  )
  await world.during(on.a.ask('write'))
  const afterRestart = async () => {
    await world.advance(2_000)
    world.crash('a')
    world.setFiles('a', new Map([...world.files('a')].filter(([name]) => !name.startsWith('replicas-'))))
    await world.during(world.boot('a'))
    await world.advance(8_000)
    return (await faults('a')).map(({ severity, kind, remedy }) => [severity, kind, /delete-group board/.test(remedy)])
  }

  isOpen = false
  t.deepEqual(await afterRestart(), [['warning', 'type-dropped', true]])
  isOpen = true
  t.deepEqual(await afterRestart(), [['critical', 'type-lost', true]])
})

test('a queue whose only replica is gone is the fault type-lost, whose command ends it while the nodes run (law 2)', async (t) => {
  const done = []
  const { world, on, faults } = await start([...'abc'], (system, name) => {
    rows(system)
    if (name === 'b') return null
    const jobs = queue(system, 'mail', name === 'a' ? { copies: 1 } : { copies: 1, runsEntities: false })
    if (name === 'c') jobs.work((n) => void done.push(n))
    return jobs
  })
  await world.during(on.c.add(1))
  await world.advance(5_000)
  t.true(isHealthy(await faults('b')))
  world.crash('a')
  world.wipe('a')
  await world.during(world.boot('a'))
  await world.advance(30_000)

  const lost = (await faults('b')).find(({ kind }) => kind === 'type-lost')
  t.like(lost, { severity: 'critical', cause: 'no running node serves the data of queue-mail: it was on a' })
  const [, name] = /troupe delete-type (\S+) --yes/.exec(lost.remedy)
  await world.during(store(world.nodes.get('b').system).deleteType(name))
  await world.advance(20_000)
  await world.during(on.c.add(2))
  await world.advance(20_000)

  t.deepEqual(done, [1, 2])
  t.true(isHealthy(await faults('b')))
})
