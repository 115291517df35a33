// [slow] [release] [real time]
import { setTimeout as sleep } from 'node:timers/promises'
import { appearInConsole, serveConsole } from '@troupe/console'
import type { ClusterView } from '@troupe/console/internal'
import { createSystem, realRuntime } from '@troupe/core'
import { singleton } from '@troupe/core/cluster'
import { entities, memoryEngine, store } from '@troupe/data'
import { postgres } from '@troupe/data/postgres'
import { hasNatsServer, NatsServer } from '@troupe/test-tools/nats-server'
import { noPostgres, PostgresServer } from '@troupe/test-tools/postgres-server'
import { slowTest } from '@troupe/test-tools/slow-suite'
import { memoryNetwork } from '@troupe/transport-memory'
import { natsTransport } from '@troupe/transport-nats'
import test from 'ava'
import pg from 'pg'
import { main } from '../command.ts'
import { counterOn, desk, KEYS } from './work.ts'

slowTest('the idle messages, queries and rows of a node at 60 nodes are at most twice those at 10', async (t) => {
  t.timeout(300_000)
  const lines: string[] = []
  const print = (line: string): void => void lines.push(line)

  t.is(await main(['nodes', '--quick', '--json'], { log: print, error: print }), 0, lines.join('\n'))

  t.like(JSON.parse(lines[0]!).simulated, [{ links: 4 }, { nodes: 60, links: 4 }])
})

slowTest('the first status of a console has all of 55 members, though most have no link to it', async (t) => {
  t.timeout(120_000)
  const network = memoryNetwork()
  // The clock of the database stands still, so no lease expires on a busy machine.
  const wallMs = realRuntime().clock.wall()
  const { membership } = memoryEngine({ now: () => 0, wall: () => wallMs })
  const systems = await Promise.all(
    Array.from({ length: 55 }, (_, i) =>
      createSystem({ name: `n${i}`, transport: network.transport(), membership, log: false }),
    ),
  )
  t.teardown(() => Promise.all(systems.map((system) => system.stop())))
  for (const system of systems) appearInConsole(system)
  await systems[0]!.ready({ members: 55 })
  const { url } = await serveConsole(systems[0]!)
  // Many short waits: the other tests block this thread for seconds, in which no member can answer.
  for (let i = 0; i < 75; i++) await sleep(20)

  const { nodes, silent } = (await (await fetch(`${url}/statusz`)).json()) as ClusterView

  t.is(nodes.length + silent!.length, 55)
  // The dashboard draws a broken link between nodes that do not list each other.
  t.is(nodes.find(({ name }) => name === 'n0')!.peers.length, 54)
})

const missing = noPostgres ?? (hasNatsServer ? null : 'needs nats-server')
const serverTest: typeof slowTest =
  missing === null ? slowTest : (title, run) => test.skip(`${title} [${missing}]`, run)

serverTest(
  'an outage of NATS for several leases stops no member of PostgreSQL, and work resumes by itself',
  async (t) => {
    t.timeout(120_000)
    const leaseMs = 2_000
    const patient = { timeoutMs: 60_000 }
    const [database, broker] = await Promise.all([PostgresServer.start(), NatsServer.start()])
    const pool = new pg.Pool({ connectionString: database.url }).on('error', () => {})
    t.teardown(() => Promise.all([broker.kill(), pool.end().then(() => database.stop())]))
    const engine = postgres(pool, { leaseMs, ...patient })
    const nodes = await Promise.all(
      ['a', 'b', 'c'].map(async (name) => {
        const transport = natsTransport({ servers: broker.url })
        const system = await createSystem({ name, transport, membership: engine.membership, log: false })
        t.teardown(() => system.stop())
        store(system, { engine })
        const counters = entities(system, counterOn(name))
        const ask = async (message: 'add' | 'where'): Promise<readonly unknown[]> =>
          [...new Set(await Promise.all(KEYS.map((key) => counters.get(key).ask(message, undefined, patient))))].sort()
        return { system, ask, ref: singleton(system, { name: 'desk', service: () => desk }) }
      }),
    )
    const untilSpread = async (): Promise<void> => {
      while ((await nodes[0]!.ask('where')).length < nodes.length) await sleep(50)
    }
    await untilSpread()
    t.deepEqual(await nodes[0]!.ask('add'), [1])

    await broker.kill()
    const waiting = nodes[1]!.ask('add')
    await sleep(3 * leaseMs)
    for (const { system } of nodes) t.is(system.members.filter(({ reachable }) => reachable).length, 1)
    await broker.restart()

    t.deepEqual([await waiting, await nodes[2]!.ask('add')], [[2], [3]])
    await untilSpread()
    for (const { system, ref } of nodes) {
      await system.ready({ members: 3 })
      await ref.ask('ping', undefined, patient)
      t.deepEqual([system.stopped, ...system.members.map(({ state }) => state)], [false, 'up', 'up', 'up'])
    }
  },
)
