// [slow] [release] [real time]
// Offers and streams between this version and a released one. TROUPE_RELEASES lists other commits to test, separated by commas.
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath, pathToFileURL } from 'node:url'
import { RELEASE, releasedProgram } from '@troupe/test-tools/released-program'
import test from 'ava'
import WebSocket from 'ws'
import * as current from './api.ts'

const PATIENT = { log: false, askTimeoutMs: 60_000, heartbeatMs: 60_000 }
const NUMBERS = Array.from({ length: 100 }, (_, n) => n)

/** Publishes each number that it gets, and stops after the last. */
function spawnRelay({ actor, bounded, output }, system) {
  const relay = actor({ id: 'relay' }, (ctx) => {
    const numbers = output(ctx, 'numbers')
    const put = (n) => {
      numbers.next(n)
      if (n === NUMBERS.at(-1)) ctx.stop()
    }
    return { numbers: numbers.handler, put, ping() {} }
  })
  return system.spawn(relay, { mailbox: bounded({ capacity: 4 }) })
}

async function throughRelay({ observe }, system, relay) {
  const seen = []
  const ended = new Promise((complete, error) =>
    observe(system, relay, 'numbers').subscribe({ next: (n) => seen.push(n), complete, error }),
  )
  await relay.ask('ping')
  for (const n of NUMBERS) await relay.offer('put', n)
  await ended
  return seen
}

async function exchange(t, ofServer, ofDialler, isPage) {
  const Desk = ofServer.protocol('desk')
  const server = await ofServer.createSystem({
    ...PATIENT,
    name: 'server',
    transport: ofServer.webSocketTransport({ port: 0 }),
    expose: [Desk],
  })
  const dialler = await (isPage
    ? ofDialler.createPage({
        ...PATIENT,
        name: 'page',
        transport: ofDialler.browserTransport({ webSocket: WebSocket }),
      })
    : ofDialler.createSystem({ ...PATIENT, name: 'node', transport: ofDialler.webSocketTransport() }))
  t.teardown(() => Promise.all([dialler.stop(), server.stop()]))
  const handlers = {
    open: () => spawnRelay(ofServer, server),
    feed: (relay) => throughRelay(ofServer, server, relay),
    echo: (value) => value,
  }
  server.register(Desk, server.spawn(ofServer.actor(Desk, () => handlers)))
  await dialler.connect(server.address)
  const desk = await dialler.find(ofDialler.protocol('desk'), { timeoutMs: 60_000 })
  t.deepEqual(await throughRelay(ofDialler, dialler, await desk.ask('open')), NUMBERS)
  t.deepEqual(await desk.ask('feed', spawnRelay(ofDialler, dialler)), NUMBERS)
  const sent = [Buffer.of(1), Float16Array.of(0.5), Temporal.PlainDate.from('2027-03-01')]
  t.deepEqual(await desk.ask('echo', sent), [Uint8Array.of(1), [0.5], '2027-03-01'])
}

/** The released node does not know the new one, so it must accept its dial. */
async function joinReleased(t, released, minMembers) {
  const start = ({ createSystem, webSocketTransport }, options) =>
    createSystem({ ...PATIENT, name: 'member', transport: webSocketTransport({ port: 0 }), ...options })
  const membership = { aloneAfterMs: 600_000, stableAfterMs: 600_000 }
  const old = await start(released, { membership: { ...membership, minMembers } })
  const updated = await start(current, { seeds: [old.address], membership })
  t.teardown(() => Promise.all([updated.stop(), old.stop()]))
  await updated.ready({ timeoutMs: 60_000 })
  t.is(updated.members.length, 2)
}

/** Replaces the members of a singleton one by one, with a burst to it in each step. */
async function updateSingleton(t, from, to) {
  const members = []
  const got = []
  let running = 0
  const start = async ({ actor, createSystem, singleton, webSocketTransport }) => {
    const seeds = members.map(({ system }) => system.address)
    const membership = { minMembers: 1, stableAfterMs: 600_000 }
    const transport = webSocketTransport({ port: 0 })
    const system = await createSystem({ ...PATIENT, name: 'member', transport, seeds, membership })
    t.teardown(() => system.stop())
    const desk = actor('desk', (ctx) => {
      t.is(++running, 1)
      ctx.onStop(() => void running--)
      return { put: (n) => got.push(n), count: () => got.length }
    })
    const ref = singleton(system, { name: 'desk', service: () => desk })
    members.push({ system, ref })
    await system.ready({ members: members.length, timeoutMs: 60_000 })
    await ref.ask('count')
    return ref
  }
  await start(from)
  await start(from)
  for (let step = 1; step <= 2; step++) {
    const ref = await start(to)
    const stopped = members.shift().system.stop()
    for (const n of NUMBERS) ref.tell('put', n)
    await stopped
    t.is(await ref.ask('count'), step * NUMBERS.length)
  }
}

for (const commit of process.env.TROUPE_RELEASES?.split(',') ?? [RELEASE])
  test.serial(
    `nodes and pages of ${commit} exchange offers and streams with this version, in both directions, accept a new member, and hand over a singleton`,
    async (t) => {
      const folder = mkdtempSync(join(tmpdir(), 'troupe-release-'))
      t.teardown(() => rmSync(folder, { recursive: true }))
      const bundle = await releasedProgram(fileURLToPath(new URL('api.ts', import.meta.url)), folder, commit)
      const api = await import(pathToFileURL(bundle).href)
      const released = { ...api, createSystem: (options) => api.createSystem({ ...options, defaults: '0.5' }) }
      for (const minMembers of [1, 2]) await joinReleased(t, released, minMembers)
      await updateSingleton(t, released, current)
      await updateSingleton(t, current, released)
      for (const isPage of [false, true]) {
        await exchange(t, released, current, isPage)
        await exchange(t, current, released, isPage)
      }
    },
  )
