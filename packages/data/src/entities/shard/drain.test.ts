// "A planned stop or move repeats no job" of docs/operate/stop.md, on virtual time.
import { protocol } from '@troupe/core'
import { slowTest } from '@troupe/test-tools/slow-suite'
import { World } from '@troupe/testkit'
import { drainingProtocol, drainShards } from '../../embedded/control/drains.ts'
import { entities, entity, job, memoryEngine, store } from '../../index.ts'

/** Nodes whose entities run one job after another. `starts` has the name of each job that has started. */
async function start(names, { hasEngine = false, copies, newer, ...options }) {
  const world = new World({ seed: 1, mode: 'fifo', turnLimitMs: 60_000 })
  const site = {
    world,
    starts: [],
    calls: [],
    hosts: [],
    log: [],
    all: null,
    during: (work) => world.during(work, 300_000),
  }
  site.add = (name) =>
    world.add(name, async (node) => {
      const engine = hasEngine ? node.outside(memoryEngine) : null
      const system = await node.createSystem({
        ...(hasEngine
          ? { membership: engine.membership }
          : { seeds: node.others, membership: { minMembers: names.length, foundAfterMs: 100 } }),
        log: (level, _, line) => void (level === 'warn' && site.log.push(line)),
      })
      store(system, hasEngine ? { engine } : { disk: node.disk, ...(copies && { copies }) })
      const importer = entity(protocol('importer'), (ctx) => {
        const state = ctx.state({ padding: '' })
        return {
          start: (ms) => ctx.job('work', { number: 0, ms }),
          compute(ms) {
            node.compute(ms)
            return name
          },
          async call({ id, ms, next, computeMs = 0 }) {
            site.calls.push(id)
            node.compute(computeMs)
            await new Promise((resolve) => system.after(ms, resolve))
            if (next !== undefined) await all.get(next).ask('compute', 0)
            return name
          },
          ...(name === newer && { added: () => name }),
          pad(bytes) {
            state.padding = 'x'.repeat(bytes)
          },
          work: job(async ({ number, ms }) => {
            site.starts.push(`${ctx.key} ${number}`)
            site.hosts.push(name)
            await new Promise((resolve) => system.after(ms, resolve))
            return () => ctx.job('work', { number: number + 1, ms })
          }),
        }
      })
      const all = entities(system, importer, options)
      site.all ??= all
    })
  for (const name of names) site.add(name)
  await world.start()
  await world.advance(8_000)
  site.askAll = (message, payloadOf) =>
    site.during(Promise.all(KEYS.map((key, i) => site.all.get(key).ask(message, payloadOf(i)))))
  /** Calls each entity again and again. @returns the nodes that have answered */
  site.keepCalling = async (forMs, payloadOf) => {
    const untilMs = world.nowMs + forMs
    const hosts = new Set()
    const callers = KEYS.map(async (key, i) => {
      for (let n = 0; world.nowMs < untilMs; n++)
        hosts.add(await site.all.get(key).ask('call', { id: `${key} ${n}`, ...payloadOf(i, key) }))
    })
    await Promise.all(callers)
    return hosts
  }
  site.drain = async (name) => {
    const { nodes } = await site.during(site.all.status())
    await site.during(site.all.drain(nodes.find((node) => node.name === name).id))
  }
  return site
}

const KEYS = [...'abcdefghijkl']
const lengthOf = (i) => 2_000 + 170 * i
const repeated = ({ starts }) => starts.filter((name, i) => starts.indexOf(name) !== i)
const latestHosts = ({ hosts }) => [...new Set(hosts.slice(-2 * KEYS.length))].sort()

for (const hasEngine of [false, true]) {
  const spread = hasEngine ? { hasEngine, shards: 4 } : { spread: true }

  slowTest(`shards that move to a new node repeat no job, engine: ${hasEngine}`, async (t) => {
    const site = await start(['a', 'b'], spread)
    await site.askAll('start', lengthOf)
    site.add('c')
    await site.during(site.world.boot('c'))
    await site.world.advance(25_000)
    t.deepEqual([repeated(site), latestHosts(site)], [[], ['a', 'b', 'c']])
  })

  slowTest(`a new node neither aborts long jobs nor holds up short ones (P6), engine: ${hasEngine}`, async (t) => {
    const site = await start(['a', 'b'], { ...spread, copies: 2 })
    await site.askAll('start', (i) => (i % 2 === 0 ? 1e9 : 1_000))
    site.add('c')
    await site.during(site.world.boot('c'))
    await site.world.advance(13_000)
    const before = site.starts.length
    await site.world.advance(10_000)
    t.deepEqual(repeated(site), [])
    t.true(site.starts.length - before >= 8 * (KEYS.length / 2))
  })

  slowTest(`long jobs do not keep an overloaded type on one node (P6), engine: ${hasEngine}`, async (t) => {
    const site = await start(['a', 'b', 'c'], { hasEngine, shards: 1, stopTimeoutMs: 2_000 })
    await site.during(site.all.get('job').ask('start', 1e9))
    await site.world.advance(11_000)
    const ask = (i) => site.all.get(`key-${i % 97}`).ask('compute', 100, { timeoutMs: 2_000 })
    const failedOf = async (forMs) => {
      let failed = 0
      await site.world.offer({ perSecond: 14, forMs, request: (i) => ask(i).catch(() => failed++) })
      return failed
    }
    t.true((await failedOf(20_000)) > 0)
    t.is(await failedOf(10_000), 0)
  })

  for (const ms of [400, 3_000])
    slowTest(`a new node repeats no handler that awaits ${ms} ms (P6), engine: ${hasEngine}`, async (t) => {
      const site = await start(['a', 'b'], spread)
      const calling = site.keepCalling(15_000, (i, key) => ({ ms: ms + 17 * i, next: `next-${key}` }))
      await site.world.advance(1_000)
      site.add('c')
      const [hosts] = await site.during(Promise.all([calling, site.world.boot('c')]))
      t.deepEqual(repeated({ starts: site.calls }), [])
      if (ms < 1_000) t.true(hosts.has('c'))
      await site.world.advance(8_000)
      t.true((await site.askAll('compute', () => 0)).includes('c'))
    })

  slowTest(`neither a new node nor a drain repeats a quick handler, engine: ${hasEngine} [release]`, async (t) => {
    const site = await start(['a', 'b'], { ...spread, copies: 2 })
    const calling = site.keepCalling(12_000, (i) => ({ ms: 70 + i }))
    await site.world.advance(500)
    site.add('c')
    await site.during(site.world.boot('c'))
    await site.world.advance(4_000)
    await site.drain('b')
    t.true((await site.during(calling)).has('c'))
    t.deepEqual(repeated({ starts: site.calls }), [])
    t.false((await site.askAll('compute', () => 0)).includes('b'))
  })

  slowTest(`a shard that is lent to a newer program repeats no handler, engine: ${hasEngine}`, async (t) => {
    const site = await start(['a', 'b'], { ...spread, newer: 'b' })
    const calling = site.keepCalling(1_000, (i) => ({ ms: 600 + 17 * i }))
    await site.world.advance(100)
    const asks = [...'mnopqrst'].map((key) => site.all.get(key).ask('added'))
    const [hosts, added] = await site.during(Promise.all([calling, ...asks]))
    t.deepEqual([hosts.has('a'), added, repeated({ starts: site.calls })], [true, 'b', []])
  })

  slowTest(`the drain of a node repeats no job, engine: ${hasEngine}`, async (t) => {
    const site = await start(['a', 'b', 'c'], { ...spread, copies: 2 })
    await site.askAll('start', lengthOf)
    await site.drain('b')
    await site.world.advance(25_000)
    t.deepEqual([repeated(site), latestHosts(site)], [[], ['a', 'c']])
  })

  slowTest(`a move waits for an endless job only for stopTimeoutMs, engine: ${hasEngine}`, async (t) => {
    const site = await start(['a', 'b'], { ...spread, copies: 1, stopTimeoutMs: 4_000 })
    await site.askAll('start', () => 1e9)
    await site.drain('b')
    await site.world.advance(3_000)
    t.deepEqual(repeated(site), [])
    await site.world.advance(10_000)
    t.is(site.hosts.filter((name) => name === 'a').length, KEYS.length)
    t.regex(site.log.join(), /moves with \d+ running jobs?, .*4000 ms \(stopTimeoutMs\)/)
  })
}

slowTest('the moves of an overloaded type repeat no handler [release]', async (t) => {
  // Without an engine, this load also delays the heartbeats of a leader, and so causes a failover.
  const site = await start(['a', 'b', 'c'], { hasEngine: true, shards: 1, stopTimeoutMs: 2_000 })
  // The job allows no optional move.
  await site.during(site.all.get('job').ask('start', 1e9))
  await site.world.advance(11_000)
  let count = 0
  const ask = (i) =>
    site.all.get(`key-${i % 97}`).ask('call', { id: count++, ms: 300, computeMs: 40 }, { timeoutMs: 2_000 })
  const failedOf = async (forMs) => {
    let failed = 0
    await site.world.offer({ perSecond: 35, forMs, request: (i) => ask(i).catch(() => failed++) })
    return failed
  }
  t.true((await failedOf(20_000)) > 0)
  t.is(await failedOf(10_000), 0)
  t.deepEqual(repeated({ starts: site.calls }), [])
})

slowTest('splits and merges of shards repeat no job', async (t) => {
  const site = await start(['a'], { shards: 1, maxShardBytes: 40_000 })
  const shards = async () => (await site.during(site.all.status())).shards
  await site.askAll('start', lengthOf)
  await site.askAll('pad', () => 8_000)
  await site.world.advance(30_000)
  const most = await shards()
  await site.askAll('pad', () => 0)
  await site.world.advance(30_000)
  t.true(most > 2 && (await shards()) < most)
  t.deepEqual(repeated(site), [])
})

slowTest('a split that meets a long job is given up, until its shard has twice the maximum size (P6)', async (t) => {
  const site = await start(['a'], { shards: 1, maxShardBytes: 40_000 })
  const status = () => site.during(site.all.status())
  await site.askAll('start', () => 1e9)
  await site.askAll('pad', () => 4_000)
  await site.world.advance(20_000)
  t.like(await status(), { shards: 1, moving: 0 })
  t.deepEqual(repeated(site), [])
  await site.askAll('pad', () => 8_000)
  await site.world.advance(20_000)
  t.true((await status()).shards > 1)
})

slowTest('a replica that long jobs keep from moving blocks no needed split (P6)', async (t) => {
  const site = await start(['a'], { shards: 2, spread: true, copies: 1, maxShardBytes: 40_000 })
  const status = () => site.during(site.all.status())
  await site.askAll('start', () => 1e9)
  site.add('b')
  await site.during(site.world.boot('b'))
  await site.world.advance(20_000)
  t.like(await status(), { shards: 2, moving: 1 })
  await site.askAll('pad', () => 30_000)
  await site.world.advance(25_000)
  t.true((await status()).shards > 2)
})

slowTest('a shard whose move does not happen starts its jobs again', async (t) => {
  const site = await start(['a', 'b'], { hasEngine: true, shards: 2 })
  await site.askAll('start', (i) => (i % 2 === 0 ? 1e9 : 500))
  await site.drain('b')
  await site.world.advance(2_000)
  const { nodes } = await site.during(site.all.status())
  await site.during(site.all.undrain(nodes.find(({ name }) => name === 'b').id))
  await site.world.advance(8_000)
  t.deepEqual([repeated(site), latestHosts(site)], [[], ['a', 'b']])
})

slowTest('a shard that moves on while its new leader still claims it repeats no job [release]', async (t) => {
  // The stop ends at different moments between two rounds of rebalancing.
  for (let extraMs = 0; extraMs < 1_000; extraMs += 125) {
    const site = await start(['a', 'b', 'c'], { shards: 6, spread: true })
    await site.askAll('start', (i) => lengthOf(i) + extraMs)
    for (const name of ['a', 'b', 'c']) site.world.setDisk(name, { minSyncMs: 40, meanSyncMs: 50 })
    await site.world.advance(1_000)
    await site.during(site.world.stop('c'))
    await site.world.advance(6_000)
    t.deepEqual(repeated(site), [])
  }
})

slowTest('nodes that have run no job yet also hear of planned moves', async (t) => {
  const site = await start(['a', 'b', 'c'], {})
  const listening = () => site.world.nodes.get('a').system.findAll(drainingProtocol('importer')).length
  t.is(listening(), 0)
  await site.during(site.all.get('one').ask('start', 1e9))
  await site.world.advance(1_000)
  t.is(listening(), 3)
})

slowTest('only a required move does not wait for a silent node, and is logged', async (t) => {
  const { world, askAll, during, log } = await start(['a', 'b', 'c'], { spread: true })
  await askAll('start', () => 1e9)
  await world.advance(1_000)
  world.pause('b')
  const drain = (isOptional) => drainShards(world.nodes.get('a').system, 'importer', [99], isOptional)
  t.deepEqual(await during(Promise.all([drain(true), drain(false)])), ['draining', 'granted'])
  t.regex(log.join(), /shard 99 of "importer" moves without waiting for node "b"/)
})
