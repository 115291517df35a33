// [slow] [release]
import { actor, keepMajority, protocol, staticSeeds } from '@troupe/core'
import { consumer, producer, singleton, topic, topics } from '@troupe/core/cluster'
import { Asynchronous } from '@troupe/strategies/replication'
import { slowTest } from '@troupe/test-tools/slow-suite'
import { World } from '@troupe/testkit'
import test from 'ava'
import { entities, entity, keyspace, MultiWriter, memoryEngine, query, store, Voting } from '../index.ts'

const PATIENT = { timeoutMs: 90_000 }
const Echo = protocol('echo')
const counter = entity(protocol('counter'), (ctx) => {
  const state = ctx.state({ count: 0 })
  return { add: () => ++state.count, count: query(() => state.count) }
})

/** The letters `a` to `g` are nodes with data, `p` to `s` have no store, and `w` to `z` are workers. */
async function start(names, { storage = 'disks', options = {}, membership = {}, more = () => {} } = {}) {
  const world = new World({ seed: 1, restartMs: 1_000 })
  const cluster = { world, counters: {}, log: [], starts: [], system: (name) => world.nodes.get(name).system }
  for (const name of names)
    world.add(name, async (node) => {
      const engine = storage.startsWith('engine') ? node.outside(memoryEngine) : null
      const system = await node.createSystem({
        ...(storage === 'engine'
          ? { membership: engine.membership }
          : { seeds: node.others, membership: { minMembers: 2, foundAfterMs: 100, ...membership } }),
        log: (level, _, line) => void (/warn|error/.test(level) && cluster.log.push(`${name}: ${line}`)),
        ...(typeof options === 'function' ? options(node) : options),
      })
      cluster.starts.push(name)
      if (!/[p-s]/.test(name)) {
        store(system, engine !== null ? { engine } : storage === 'disks' && name < 'p' ? { disk: node.disk } : {})
        cluster.counters[name] = entities(system, counter, { shards: 2, runsEntities: name < 'p' })
      }
      more(system, name, node)
    })
  // A majority of the members must have joined an entity type before it is created.
  await world.during(Promise.all([...names.replace(/[q-s]/g, '')].map((name) => world.boot(name))))
  await world.during(cluster.counters.a.get('first').ask('add', undefined, PATIENT))
  await world.start()
  await whole(cluster, names)
  await world.advance(1_000)
  return cluster
}

function whole({ world, system }, names) {
  const sees = (name) =>
    system(name)
      .members.filter(({ state, reachable }) => state === 'up' && reachable)
      .map(({ uid }) => uid)
  const isWhole = () => {
    if (![...names].every((name) => world.nodes.has(name))) return false
    const uids = [...names].map((name) => system(name).uid).sort()
    return [...names].every((name) => sees(name).sort().join() === uids.join())
  }
  return world.until('the nodes do not form one cluster', isWhole)
}

async function block({ world }, name, ms = 20_000) {
  world.pause(name)
  await world.advance(ms)
  world.resume(name)
}

async function split({ world }, sides, ms = 20_000) {
  world.network.partition(sides.map((side) => [...side]))
  await world.advance(ms)
  world.network.heal()
}

/** Increments many counters from each node, so that every shard is used. @returns their sum */
async function addFromAll({ world, counters }, names = 'abc') {
  const keys = Array.from({ length: 8 }, (_, i) => `k${i}`)
  const adds = [...names].flatMap((name) => keys.map((key) => counters[name].get(key).ask('add', undefined, PATIENT)))
  await world.during(Promise.all(adds), 100_000)
  const counts = await world.during(Promise.all(keys.map((key) => counters[names[0]].get(key).ask('count'))))
  return counts.reduce((sum, count) => sum + count, 0)
}

for (const storage of ['disks', 'memory', 'engine', 'engine with gossip']) {
  const declare = storage === 'disks' || storage === 'engine' ? test : slowTest
  declare(`a blocked node rejoins as a new member, and its handles and followers work (${storage})`, async (t) => {
    const cluster = await start('abc', { storage })
    const { world, system, counters } = cluster
    const { uid } = system('a')
    const seen = []
    counters.a
      .get('k0')
      .follow('count')
      .subscribe((count) => void seen.push(count))
    t.is(await addFromAll(cluster), 24)

    await block(cluster, 'a')
    await whole(cluster, 'abc')

    t.not(system('a').uid, uid)
    t.is(await addFromAll(cluster), 48)
    await world.advance(10_000)
    t.is(seen.at(-1), 6)
    t.is(cluster.starts.length, 3)
    t.like(await world.during(store(system('b')).status()), { isReady: true, missing: 0, moving: 0 })
    t.true(cluster.log.includes('a: this node has rejoined its cluster'))
  })

  slowTest(`a request in flight has one effect when its node rejoins (${storage})`, async (t) => {
    const cluster = await start('abc', { storage })
    const { world, counters } = cluster
    const keys = Array.from({ length: 20 }, (_, i) => `flight ${i}`)
    // The requests arrive, and their replies are lost.
    for (const other of 'bc') world.network.cut(other, 'a')
    const adds = Promise.all(keys.map((key) => counters.a.get(key).ask('add', undefined, PATIENT)))
    await world.advance(100)
    await block(cluster, 'a')
    world.network.heal()

    t.deepEqual(new Set(await world.during(adds)), new Set([1]))
  })
}

for (const storage of ['disks', 'memory', 'engine with gossip'])
  slowTest(`nodes that were all alone create their cluster again (${storage})`, async (t) => {
    const cluster = await start('abc', { storage, membership: { minMembers: 1 } })
    await addFromAll(cluster)

    cluster.world.network.partition([['a'], ['b'], ['c']])
    await cluster.world.advance(100_000)
    const states = [...'abc'].flatMap((name) => cluster.system(name).members.map(({ state }) => state))
    cluster.world.network.heal()
    await whole(cluster, 'abc')

    t.deepEqual(states, ['joining', 'joining', 'joining'], 'no node creates a cluster alone')
    t.is(await addFromAll(cluster), 48)
    t.is(cluster.starts.length, 3)
    t.regex(cluster.log.join('\n'), /a: waiting to rejoin/)
  })

slowTest(
  'the survivors of a lost majority create their cluster again, also if they rejoin one after the other',
  async (t) => {
    const cluster = await start('abcdefg', { storage: 'engine with gossip' })

    for (const name of 'defg') cluster.world.crash(name)
    await cluster.world.advance(4_000)
    await block(cluster, 'a', 8_000)
    const sinceMs = cluster.world.nowMs
    await whole(cluster, 'abc')

    t.true(cluster.world.nowMs - sinceMs < 25_000)
    t.is(await addFromAll(cluster), 24)
  },
)

slowTest('nodes with a discovery source create their cluster again', async (t) => {
  const cluster = await start('abc', { options: (node) => ({ seeds: staticSeeds([node.address, ...node.others]) }) })

  await split(cluster, ['a', 'b', 'c'])
  await whole(cluster, 'abc')

  t.is(await addFromAll(cluster), 24)
})

slowTest('a node rejoins through former members when its only seed is gone', async (t) => {
  const options = (node) => ({ seeds: node.name === 'p' ? [] : [node.others.at(-1)] })
  const cluster = await start('abcp', { options })
  await cluster.world.during(cluster.world.stop('p'))
  await cluster.world.advance(10_000)

  await block(cluster, 'a')
  await whole(cluster, 'abc')

  t.is(await addFromAll(cluster), 24)
})

slowTest('a node that watches another one during a long partition does not mark it as down', async (t) => {
  const echo = actor(Echo, (ctx) => ({ watch: (ref) => ctx.watch(ref, 'ended'), ended: () => {} }))
  const refs = {}
  const more = (system, name) => {
    refs[name] = system.spawn(echo)
    system.register(Echo, refs[name])
  }
  const cluster = await start('abc', { more })
  const { world, system } = cluster
  const others = system('a').findAll(Echo).slice(1)
  const uids = () => [system('b').uid, system('c').uid]
  const before = uids()

  world.network.partition([['a'], ['b', 'c']])
  await world.advance(20_000)
  for (const other of others) refs.a.tell('watch', other)
  await world.advance(100_000)
  world.network.heal()
  await whole(cluster, 'abc')

  t.deepEqual(uids(), before)
})

for (const storage of ['disks', 'engine']) {
  slowTest(`actors, registrations, topics and singletons outlive a rejoin (${storage})`, async (t) => {
    const News = topic('news')
    const [refs, hosts, heard, running] = [{}, {}, [], new Set()]
    const more = (system, name) => {
      refs[name] = system.spawn(actor(Echo, () => ({ name: () => name, hear: () => void heard.push(name) })))
      system.register(Echo, refs[name])
      topics(system).subscribe(News, refs[name], 'hear')
      const service = () =>
        actor('host', (ctx) => {
          running.add(name)
          ctx.onStop(() => void running.delete(name))
          return { name: () => name }
        })
      hosts[name] = singleton(system, { name: 'host', service })
    }
    const cluster = await start('abc', { storage, more })
    const { world, system } = cluster
    const first = await world.during(hosts.a.ask('name'))
    const other = first === 'a' ? 'b' : 'a'
    const { id } = refs[first]
    const namesAt = async (name) =>
      (
        await world.during(
          Promise.all(
            system(name)
              .findAll(Echo)
              .map((ref) => ref.ask('name')),
          ),
        )
      )
        .sort()
        .join('')

    await block(cluster, first)
    await whole(cluster, 'abc')
    await world.advance(3_000)
    for (const name of [first, other]) topics(system(name)).publish(News, 1)
    await world.advance(1_000)

    t.is(refs[first].id, id)
    t.deepEqual([await namesAt(first), await namesAt(other)], ['abc', 'abc'])
    t.is(heard.sort().join(''), 'aabbcc')
    t.deepEqual([...running], [await world.during(hosts[first].ask('name'))])
    t.false(running.has(first))
    await world.during(system(first).stop(refs[first]))
    await world.advance(3_000)
    t.is(await namesAt(other), 'abc'.replace(first, ''))
  })

  slowTest(
    `a node that rejoins reaches the singleton that has kept running on another node (${storage})`,
    async (t) => {
      const hosts = {}
      const more = (system, name) => {
        hosts[name] = singleton(system, { name: 'host', service: () => actor('host', () => ({ name: () => name })) })
      }
      const cluster = await start('abc', { storage, more })
      const host = await cluster.world.during(hosts.a.ask('name'))
      const other = host === 'a' ? 'b' : 'a'

      await block(cluster, other)
      await whole(cluster, 'abc')

      t.is(await cluster.world.during(hosts[other].ask('name')), host)
    },
  )

  slowTest(`a singleton passes over a node that has given it up before it rejoined (${storage})`, async (t) => {
    const hosts = {}
    const more = (system, name) => {
      const service = () => actor('host', (ctx) => ({ name: () => name, quit: () => ctx.stop() }))
      hosts[name] = singleton(system, { name: 'host', service })
    }
    const cluster = await start('abc', { storage, more })
    const { world, system } = cluster
    const names = system('a').members.map(({ name }) => name)
    hosts.a.tell('quit')
    await world.advance(3_000)

    // Afterwards the first host is the oldest member again.
    for (const name of names) {
      await block(cluster, name)
      await whole(cluster, 'abc')
    }

    t.is(await world.during(hosts[names[2]].ask('name')), names[1])
  })

  slowTest(`reliable delivery continues after either node has rejoined (${storage})`, async (t) => {
    const Orders = protocol('orders')
    const [producers, handled] = [{}, []]
    const more = (system, name) => {
      producers[name] = system.spawn(producer({ id: name, consumer: Orders }))
      if (name !== 'b') return
      const target = system.spawn(actor('shop', () => ({ order: (order) => void handled.push(order) })))
      system.register(Orders, system.spawn(consumer({ target, message: 'order' })))
    }
    const cluster = await start('abc', { storage, more })

    for (const name of 'ab') {
      await block(cluster, name)
      await whole(cluster, 'abc')
      for (const from of 'ab')
        await cluster.world.during(producers[from].ask('send', from + name, { timeoutMs: 20_000 }))
    }

    t.deepEqual(handled, ['aa', 'ba', 'ab', 'bb'])
  })

  slowTest(`a revocation on a node that is cut off resolves only after it has rejoined (${storage})`, async (t) => {
    const cluster = await start('abc', { storage, options: { admit: () => null } })
    const { world, system } = cluster
    const { uid } = system('a')
    const resolved = []
    const revoke = (id) =>
      system('a')
        .revoke({ id })
        .then(() => resolved.push(id))

    world.network.partition([['a'], ['b', 'c']])
    const before = revoke('before')
    await block(cluster, 'a')
    await world.until('a is not rejoining', () => system('a').uid !== uid)
    const during = revoke('during')
    await world.advance(20_000)
    t.deepEqual(resolved, [])
    world.network.heal()

    await world.during(Promise.all([before, during]))
  })

  slowTest(`a blocked node exits with exitWhenDown, and one without a store rejoins (${storage})`, async (t) => {
    const cluster = await start('abcp', { storage, options: ({ name }) => ({ exitWhenDown: name === 'a' }) })

    await block(cluster, 'a', 10_000)
    await cluster.world.until('a has not restarted', () => cluster.starts.length === 5, 10_000)
    await whole(cluster, 'abcp')
    const { uid } = cluster.system('p')
    await block(cluster, 'p', 10_000)
    await whole(cluster, 'abcp')

    t.not(cluster.system('p').uid, uid)
    t.is(cluster.starts.at(-1), 'a')
  })
}

const validated = () => new Voting({ validate: () => true })
for (const [name, replicate] of Object.entries({
  asynchronous: () => new Asynchronous(),
  multiWriter: () => new MultiWriter(),
  voting: validated,
}))
  slowTest(
    `a keyspace with ${name} replicas and its watches work after each node has rejoined [release]`,
    async (t) => {
      const [spaces, seen] = [{}, []]
      const more = (system, node) => {
        spaces[node] = keyspace(system, 'rows', { shards: 1, replicate: replicate() })
      }
      const cluster = await start('abc', { more })
      const { world } = cluster
      await world.during(spaces.a.put('k', 0, PATIENT))
      if (name === 'asynchronous') spaces.a.watch({}, ({ value }) => void seen.push(value))

      for (const [i, node] of [...'abc'].entries()) {
        await block(cluster, node)
        await whole(cluster, 'abc')
        await world.advance(5_000)
        await world.during(spaces[node].put('k', i + 1, PATIENT))
      }
      await world.advance(5_000)

      for (const node of 'abc') t.is((await world.during(spaces[node].get('k', PATIENT))).value, 3)
      if (name === 'asynchronous') t.is(seen.at(-1), 3)
      t.like(await world.during(store(cluster.system('a')).status()), { isReady: true, missing: 0, moving: 0 })
    },
  )

// Votes

for (const storage of ['disks', 'engine with gossip'])
  (storage === 'disks' ? test : slowTest)(`workers may vanish together with a node (${storage})`, async (t) => {
    const cluster = await start('abcwxyz', { storage, options: { exitWhenDown: true } })
    const uids = () => [cluster.system('a').uid, cluster.system('b').uid]
    const before = uids()

    for (const name of 'cwxyz') cluster.world.crash(name)
    await whole(cluster, 'ab')

    t.deepEqual(uids(), before)
    t.is(await addFromAll(cluster, 'ab'), 16)
  })

slowTest('workers that are cut off yield to the nodes with data, and rejoin [release]', async (t) => {
  const cluster = await start('abcwxyz')
  const { uid } = cluster.system('a')

  cluster.world.network.partition([[...'ab'], [...'cwxyz']])
  await cluster.world.advance(40_000)
  const states = new Set(cluster.system('w').members.map(({ state }) => state))
  cluster.world.network.heal()
  await whole(cluster, 'abcwxyz')

  t.deepEqual(states, new Set(['joining']))
  t.is(cluster.system('a').uid, uid)
  t.is(await addFromAll(cluster, 'awc'), 24)
})

slowTest('the only node with data stays ready while all workers are cut off (engine)', async (t) => {
  const cluster = await start('awxyz', { storage: 'engine' })
  await addFromAll(cluster, 'wxyz')

  cluster.world.network.partition([['a'], [...'wxyz']])
  await cluster.world.advance(30_000)

  t.is(await cluster.world.during(cluster.counters.a.get('k0').ask('add')), 5)
  const { isReady, nodes } = await cluster.world.during(store(cluster.system('a')).status())
  t.like({ isReady, ...nodes.find(({ name }) => name === 'a') }, { isReady: true, holdsCopies: true, problem: null })
})

slowTest('workers that open an entity type as a partition begins do not let both sides win', async (t) => {
  const cluster = await start('abcwx', { storage: 'engine with gossip' })
  const { world, system } = cluster
  const { uid } = system('c')

  world.network.partition([[...'ab'], [...'cwx']])
  for (const name of 'wx') entities(system(name), counter, { name: 'late', shards: 1 })
  await world.advance(20_000)
  t.not(system('c').uid, uid)
  world.network.heal()

  await whole(cluster, 'abcwx')
})

slowTest('workers that have opened an entity type have votes', async (t) => {
  const cluster = await start('abcwx', { storage: 'engine with gossip' })
  const { world, system } = cluster
  const { uid } = system('c')

  for (const name of 'wx') entities(system(name), counter, { name: 'late', shards: 1 })
  await world.advance(200)
  for (const name of 'ab') world.crash(name)
  await whole(cluster, 'cwx')

  t.is(system('c').uid, uid)
})

slowTest('a worker breaks a tie between two nodes with data', async (t) => {
  const cluster = await start('abw', { storage: 'engine with gossip' })
  const [oldest, other] = cluster.system('a').members.flatMap(({ name }) => (name === 'w' ? [] : [name]))
  const { uid } = cluster.system(other)

  cluster.world.crash(oldest)
  await whole(cluster, `${other}w`)

  t.is(cluster.system(other).uid, uid)
})

slowTest('nodes with data do not exit when scripts without a store vanish together', async (t) => {
  const cluster = await start('abcpqrs', { options: { exitWhenDown: true } })

  for (const name of 'pqrs') cluster.world.crash(name)
  await cluster.world.advance(20_000)
  await whole(cluster, 'abc')

  t.is(cluster.starts.length, 7)
  t.is(await addFromAll(cluster), 24)
})

slowTest('nodes without a store outlive the only node with data', async (t) => {
  const cluster = await start('apq', { storage: 'engine with gossip' })

  cluster.world.crash('a')
  await cluster.world.advance(20_000)

  t.false(cluster.system('p').stopped || cluster.system('q').stopped)
  await whole(cluster, 'pq')
})

test('keepMajority counts workers when it is given a role', (t) => {
  const member = (uid, upNumber) => ({ uid, upNumber, roles: ['app'] })
  const [a, w, x] = [member('a', 1), member('w', 2), member('x', 3)]
  const view = { self: a, reachable: [a], unreachable: [w, x], workers: new Set(['w', 'x']) }

  t.is(keepMajority().decide(view), 'down-unreachable')
  t.is(keepMajority({ role: 'app' }).decide(view), 'down-reachable')
})
