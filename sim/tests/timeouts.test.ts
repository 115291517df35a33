// [slow]
// A timeout names the cause that a node knows, wherever the actor runs (law 24).
import { actor, protocol } from '@troupe/core'
import { singleton } from '@troupe/core/cluster'
import { balancer, LeastConnections, node, pool, RoundRobin } from '@troupe/strategies/balancing'
import { cache, MemoryStore } from '@troupe/strategies/caching'
import { raftClient } from '@troupe/strategies/consensus'
import { replicaGroup } from '@troupe/strategies/replication'
import { World } from '@troupe/testkit'
import test from 'ava'

const Service = protocol('service')

async function cluster(names, start = () => {}, log = false) {
  const world = new World({ seed: 1 })
  const started = {}
  for (const name of names)
    world.add(name, async (machine) => {
      const system = await machine.createSystem({
        seeds: machine.others,
        membership: true,
        log,
      })
      started[name] = start(system, name)
    })
  await world.start()
  await world.advance(8_000)
  const timeoutOf = async (ask) => {
    const { reason, message } = await world.during(ask).catch((error) => error)
    return `${reason}: ${message}`
  }
  return { world, started, timeoutOf, systemOf: (name) => world.nodes.get(name).system }
}

const SETUPS = {
  'DATABASE_URL is not set': () => {
    throw new Error('DATABASE_URL is not set')
  },
  'has been pending': () => new Promise(() => {}),
}

const HOSTS = {
  'a plain actor': (system, service) => system.spawn(service),
  'a node': (system, service) => system.spawn(node(service)),
  'a pool that forwards': (system, service) => system.spawn(pool(service, { size: 2, strategy: new RoundRobin() })),
  'a pool that counts': (system, service) => system.spawn(pool(service, { size: 2, strategy: new LeastConnections() })),
  'a balancer': (system, service) =>
    system.spawn(balancer({ targets: [system.spawn(node(service))], strategy: new RoundRobin() })),
  'a cache': (system, service) => cacheOf(system, system.spawn(service)),
  'a cache of a balancer': (system, service) => cacheOf(system, HOSTS['a balancer'](system, service)),
}

function cacheOf(system, source) {
  return system.spawn(cache(new MemoryStore(), { load: (key) => source.ask('get', key) }))
}

for (const [host, start] of Object.entries(HOSTS))
  test(`the timeout of an ask to ${host} names its setup, also on another node`, async (t) => {
    for (const [cause, setup] of Object.entries(SETUPS)) {
      const { world, systemOf, timeoutOf } = await cluster('ab')
      systemOf('a').register(Service, start(systemOf('a'), actor(Service, setup)))
      for (const asker of 'ab') {
        const ref = await world.during(systemOf(asker).find(Service))
        t.regex(await timeoutOf(ref.ask('get', 'key')), new RegExp(`^timeout: .*the setup of /user/.*${cause}`))
      }
    }
  })

const failsLater = async () => {
  await null
  throw new Error('DATABASE_URL is not set')
}

test('each get that shares a load names the setup that holds it up', async (t) => {
  const { world, systemOf, timeoutOf } = await cluster('a')
  const cached = HOSTS['a cache of a balancer'](systemOf('a'), actor(Service, failsLater))
  const first = cached.ask('get', 'key').catch((error) => error)
  await world.advance(500)
  t.regex(await timeoutOf(cached.ask('getMany', ['key'], { timeoutMs: 500 })), /^timeout: .*DATABASE_URL/)
  t.like(await world.during(first), { outcome: 'unknown', reason: 'timeout' })
  t.regex((await first).message, /DATABASE_URL/)
})

test('a cache logs the cause that another node names after the get has timed out', async (t) => {
  const warnings = []
  const { world, systemOf, timeoutOf } = await cluster('ab', undefined, (_level, _path, text, error) => {
    warnings.push(`${text}: ${error?.message}`)
  })
  systemOf('a').register(Service, systemOf('a').spawn(node(actor(Service, failsLater))))
  const cached = cacheOf(systemOf('b'), await world.during(systemOf('b').find(Service)))
  t.regex(await timeoutOf(cached.ask('get', 'key', { timeoutMs: 1_000 })), /^timeout: /)
  await world.advance(5_000)
  t.regex(warnings.join('\n'), /the ask of a load has timed out.*DATABASE_URL/)
})

test('a timeout names a pending handler, a suspension and a broken link', async (t) => {
  const { world, systemOf, timeoutOf } = await cluster('abc')
  const service = actor(Service, () => ({ hang: () => new Promise(() => {}), get: () => 1 }))
  const [busy, suspended] = [1, 2].map(() => systemOf('a').spawn(service))
  busy.tell('hang')
  t.regex(await timeoutOf(busy.ask('get')), /handler of "hang" has been pending for \d+ ms/)
  systemOf('a').suspend(suspended)
  t.regex(await timeoutOf(suspended.ask('get')), /is suspended/)
  systemOf('a').register(Service, busy)
  const remote = await world.during(systemOf('b').find(Service))
  world.pause('a')
  t.regex(await timeoutOf(remote.ask('get', undefined, { timeoutMs: 3_500 })), /link between "b" and "a"|not connected/)
})

test('a timeout names a singleton without a host', async (t) => {
  const service = () => actor(Service, () => ({ get: () => 1 }))
  const { started, timeoutOf } = await cluster(
    'ab',
    (system, name) => name === 'b' && singleton(system, { name: 'one', service, role: 'none' }),
  )
  t.regex(await timeoutOf(started.b.ask('get')), /^timeout: .*singleton "one" has no host/)
})

test('a timeout names a replica group without a majority', async (t) => {
  const machine = () => ({ apply: () => 1, query: () => 1, snapshot: () => null, restore: () => {} })
  const { world, started, timeoutOf } = await cluster('abc', (system) => replicaGroup(system, 'sum', machine))
  await world.during(started.a.ask('write', 1))
  for (const name of 'bc') world.crash(name)
  for (const message of ['write', 'query'])
    t.regex(
      await timeoutOf(started.a.ask(message, 1)),
      /^timeout: .*replica group "sum" has no (primary|leader).*majority/,
    )
})

test('a timeout names a Raft group without members', async (t) => {
  const { systemOf, timeoutOf } = await cluster('a')
  t.regex(await timeoutOf(systemOf('a').spawn(raftClient(Service)).ask('write', 1)), /^timeout: .*knows no member/)
})
