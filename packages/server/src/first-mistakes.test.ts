// [slow]
// Default settings, and the first mistakes of a program. They concern all packages below this one.
import { getEventListeners } from 'node:events'
import { runInNewContext } from 'node:vm'
import { appearInConsole, serveConsole } from '@troupe/console'
import { actor, createSystem, protocol, sharedSystem, stopOnFailure, traceWith } from '@troupe/core'
import { reachableServices, singleton, topics, watchServices } from '@troupe/core/cluster'
import { nodeDisk } from '@troupe/core/node-disk'
import { events, observe, peers, systemScheduler, untilStopped } from '@troupe/core/rx'
import { entities, entity, keyspace, memoryEngine, store } from '@troupe/data'
import * as dataClient from '@troupe/data/client'
import { behave, manualRuntime, probe, World, within } from '@troupe/testkit'
import { queue, workflow, workflows } from '@troupe/workflows'
import * as workClient from '@troupe/workflows/client'
import test from 'ava'
import { httpClient } from './http-client/client.ts'
import { httpHandler, startNode } from './index.ts'

const Parser = protocol('parser')
const parser = actor(Parser, () => ({ parse: (text) => JSON.parse(text) }))
const cart = entity(protocol('cart'), () => ({}))
const logTo = (warnings) => (level, _path, line) => level === 'warn' && warnings.push(line)

async function started(options = {}, isVirtual = true) {
  const runtime = Object.assign(manualRuntime(), { isVirtual })
  const warnings = []
  return { runtime, warnings, system: await createSystem({ name: 'a', runtime, log: logTo(warnings), ...options }) }
}

test('a failed actor continues, unless supervise is explicit', async (t) => {
  const survives = async (options) => {
    const alone = await behave(parser, options)
    await alone.handle('parse', '{')
    return alone.handle('parse', '7').then(
      ({ reply }) => reply === 7,
      () => false,
    )
  }
  t.true(await survives({}))
  t.false(await survives({ supervise: stopOnFailure }))
})

test('a thrown error is hidden from a client, unless clientErrors is explicit', async (t) => {
  const isShown = async (options) => {
    const world = new World()
    let failure: Error | undefined
    world.add('a', async (node) => {
      const system = await node.createSystem({ expose: [Parser], ...options })
      system.register(Parser, system.spawn(parser))
    })
    world.add('page', async (node) => {
      const page = await node.createClient({ seeds: node.others })
      failure = await (await page.find(Parser)).ask('parse', '{').catch((error) => error)
    })
    await world.start()
    return /JSON/.test(`${failure.message} ${failure.cause?.message}`)
  }
  t.false(await isShown({}))
  t.true(await isShown({ clientErrors: 'all' }))
})

test('a bug blocks a run', async (t) => {
  const deploy = async () => {
    const { system, runtime, warnings } = await started()
    const orders = workflows(
      system,
      workflow(protocol('order'), async (_, order) => order.address.street),
      { shards: 1 },
    )
    await within(runtime, orders.start('1', {}))
    await runtime.advance(100)
    return `${(await within(runtime, orders.get('1').status())).status} ${warnings}`
  }
  t.regex(await deploy(), /^blocked/)
})

function clusterOf(optionsOf) {
  const world = new World()
  const warnings = []
  for (const name of 'abc')
    world.add(name, (node) =>
      node.createSystem({
        seeds: [node.address, ...node.others],
        membership: true,
        log: logTo(warnings),
        ...optionsOf(node),
      }),
    )
  const up = (name) => world.nodes.get(name).system.members.filter(({ state }) => state === 'up').length
  return { world, warnings, up }
}

test('a cluster starts only with a majority of its seeds', async (t) => {
  const { world, up } = clusterOf(() => ({}))
  await world.during(world.boot('a'))
  await world.advance(20_000)
  t.is(up('a'), 0)
  await world.during(world.boot('b'))
  await world.until('two members', () => up('a') === 2)
})

for (const minMembers of [1, 3])
  test(`a rolling update replaces minMembers ${minMembers} by the default, and back, in one cluster`, async (t) => {
    const { world, warnings, up } = clusterOf(({ version }) =>
      version === 'new' ? {} : { membership: { minMembers } },
    )
    const whole = () => world.until('three members', () => [...'abc'].every((name) => up(name) === 3))
    await world.start()
    await whole()
    for (const version of ['new', 'old'])
      for (const name of 'abc') {
        await world.during(world.stop(name))
        await world.during(world.boot(name, version))
        await whole()
      }
    t.notRegex(warnings.join(), /refused \(membership/)
  })

test('real time refuses each kind of type without a disk, until memory is chosen', async (t) => {
  const { system } = await started({}, false)
  const joins = [
    (options) => keyspace(system, 'seats', options),
    (options) => entities(system, cart, options),
    (options) => queue(system, 'mails', options),
    (options) =>
      workflows(
        system,
        workflow(protocol('order'), async () => 1),
        options,
      ),
  ]
  for (const join of joins) {
    t.throws(() => join({}), { code: 'INVALID_OPTION', message: /would lose its data.*inMemory: true/ })
    join({ inMemory: true })
  }
  keyspace(system, 'of-others', { holdsCopies: false })
  const chosen = (await started({}, false)).system
  store(chosen, { inMemory: true })
  keyspace(chosen, 'seats')
})

test('store names a disk in place of its options, a second call and a late call', async (t) => {
  const { system } = await started()
  t.throws(() => store(system, nodeDisk('unused')), { message: /store\(system, \{ disk \}\)/ })
  store(system, {})
  t.throws(() => store(system, {}), { message: /only once; startNode and startServer set them/ })
  const late = (await started()).system
  queue(late, 'mails')
  t.throws(() => store(late, {}), { message: /before the first .* queue/ })
})

test('a logger gets an error of another realm as an error, as under Jest', async (t) => {
  const errors = []
  const { system } = await started({ log: { debug() {}, info() {}, warn() {}, error: ({ err }) => errors.push(err) } })
  const error = runInNewContext('new Error("foreign")')
  system.log.error('failed', error)
  t.is(errors[0], error)
})

/** Writes a row of each keyspace that `join` returns. */
async function storageAfter(join) {
  const world = new World()
  const warnings = []
  const storage = {}
  world.add('a', async (node) => {
    const system = await node.createSystem({ membership: true, log: logTo(warnings) })
    for (const rows of join(system, node)) await rows.put('key', 1)
    for (const [name, status] of Object.entries((await store(system).status()).keyspaces))
      storage[name] = status.storage
  })
  await world.start()
  return { storage, warned: warnings }
}

test('a type has the storage of its store, unless it chooses memory', async (t) => {
  const onDisk = await storageAfter((system, { disk }) => {
    t.throws(() => store(system, { disk, inMemory: true }), { code: 'INVALID_OPTION' })
    store(system, { disk })
    return [keyspace(system, 'saved', { shards: 1 }), keyspace(system, 'chosen', { shards: 1, inMemory: true })]
  })
  t.deepEqual(onDisk, { storage: { saved: 'disk', chosen: 'memory' }, warned: [] })
  const inEngine = await storageAfter((system, node) => {
    store(system, { engine: node.outside(memoryEngine) })
    return [keyspace(system, 'saved')]
  })
  t.deepEqual(inEngine.storage, { saved: 'engine' })
})

test('a mailbox that keeps growing is logged, and a burst is not', async (t) => {
  const { system, runtime, warnings } = await started()
  const ref = system.spawn(actor('slow', (ctx) => ({ wait: (ms) => ctx.sleep(ms), work() {} })))
  const flood = async (busyMs) => {
    ref.tell('wait', busyMs)
    await runtime.advance(1)
    for (let i = 0; i < 5_000; i++) ref.tell('work')
    await runtime.advance(2_000)
  }
  await flood(100)
  t.deepEqual(warnings, [])
  await flood(10_000)
  t.deepEqual(warnings, [])
  await flood(10_000)
  t.regex(warnings.join(), /^its mailbox has grown to 8000 messages/)
})

test('each function that takes a system names a missing await', async (t) => {
  const starting = createSystem({ name: 'a', runtime: manualRuntime() })
  const ofCore = [
    traceWith,
    reachableServices,
    singleton,
    topics,
    watchServices,
    events,
    observe,
    peers,
    systemScheduler,
    untilStopped,
  ]
  const ofData = [
    store,
    keyspace,
    entities,
    queue,
    workflows,
    dataClient.entities,
    workClient.queue,
    workClient.workflows,
  ]
  for (const call of [...ofCore, ...ofData, httpHandler, serveConsole, appearInConsole, probe])
    for (const system of [starting, undefined, cart])
      await t.throwsAsync(async () => call(system), {
        code: 'INVALID_OPTION',
        message: new RegExp(`^${call.name}: .*await createSystem`),
      })
  t.throws(() => starting.spawn(parser), { message: /await createSystem/ })
  t.throws(() => sharedSystem('unawaited', () => starting).find(Parser), { message: /await sharedSystem/ })
})

test('calls of the HTTP client share one listener of a signal, which aborts them all', async (t) => {
  const fetch = (_url, { signal }) =>
    new Promise((_, reject) => {
      signal.throwIfAborted()
      signal.onabort = reject
    })
  const carts = httpClient('http://localhost/troupe', { fetch }).entities(protocol('cart'))
  const abort = new AbortController()
  const calls = Array.from({ length: 20 }, (_, i) =>
    carts.get(`${i}`).ask('count', undefined, { signal: abort.signal }),
  )
  t.is(getEventListeners(abort.signal, 'abort').length, 1)
  abort.abort('enough')
  t.deepEqual(new Set((await Promise.allSettled(calls)).map(({ reason }) => reason)), new Set(['enough']))
  t.is(getEventListeners(abort.signal, 'abort').length, 0)
})

test('a start that fails names the setting that was lost', async (t) => {
  const env = { '\uFEFFTROUPE_TLS_KEY': 'key.pem', TROUPE_TLS_CERT: 'cert.pem' }
  await t.throwsAsync(startNode({ env }), {
    code: 'INVALID_OPTION',
    message: /TROUPE_TLS_KEY in the .env file .* byte-order mark/,
  })
})
