/**
 * Prints the rates of saved increments of entities on PostgreSQL, and of one prepared `UPDATE` for each increment: `engine-main.js
 * [quick]`. Both run in this process, on one server with its default settings, and take turns. It also prints the effects of a graceful
 * stop and of a kill on a cluster of three.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import { type ActorSystem, createSystem, protocol } from '@troupe/core'
import { type Entities, entities, entity, store } from '@troupe/data'
import { postgres } from '@troupe/data/postgres'
import { startProcesses } from '@troupe/server'
import { PostgresServer } from '@troupe/test-tools/postgres-server'
import { webSocketTransport } from '@troupe/transport-ws'
import pg from 'pg'
import { rotated } from '../bench.ts'

const KEYS = 1_000
const IN_FLIGHT = [1, 64, 256]
const ROUNDS = 5
const FAILOVER_ROUNDS = 20
/** The default of `postgres`. */
const LEASE_MS = 5_000

interface Counter {
  add: () => number
}

const counter = entity(protocol<Counter>('counter'), (ctx) => {
  const state = ctx.state({ n: 0 })
  return { add: () => ++state.n }
})

const [mode, url, lease] = process.argv.slice(2)
if (mode === 'node') await member(url!, Number(lease))
else console.log(JSON.stringify(await measure(mode === 'quick')))

async function measure(quick: boolean): Promise<Readonly<Record<string, readonly number[]>>> {
  const server = await PostgresServer.start()
  const newPool = (): pg.Pool => new pg.Pool({ connectionString: server.url, idleTimeoutMillis: 0 })
  const plain = newPool()
  const own = newPool()
  const system = await createSystem({ name: 'a', askTimeoutMs: 60_000, log: false })
  try {
    store(system, { engine: postgres(own) })
    const counters = entities(system, counter)
    await plain.query(`CREATE TABLE counts (key text PRIMARY KEY, value integer);
      INSERT INTO counts SELECT i::text, 0 FROM generate_series(0, ${KEYS - 1}) i`)
    const text = 'UPDATE counts SET value = value + 1 WHERE key = $1 RETURNING value'
    const contestants = [
      ['engine', (key: string) => counters.get(key).ask('add')],
      ['update', (key: string) => plain.query({ name: 'add', text, values: [key] })],
    ] as const
    const samples: Record<string, number[]> = {}
    // Round -1 warms up.
    for (let round = -1; round < (quick ? 1 : ROUNDS); round++)
      for (const inFlight of IN_FLIGHT) {
        const rates = { engine: 0, update: 0 }
        for (const [name, add] of rotated(contestants, round + 1))
          rates[name] = await perSecond(add, inFlight, quick ? 50 : 1_000)
        const figures = {
          [`engine${inFlight}PerSecond`]: rates.engine,
          [`update${inFlight}PerSecond`]: rates.update,
          [`engine${inFlight}VsUpdate`]: rates.engine / rates.update,
        }
        if (round >= 0)
          for (const [name, value] of Object.entries(figures)) samples[name] = [...(samples[name] ?? []), value]
      }
    for (let round = 0; round < (quick ? 1 : FAILOVER_ROUNDS); round++)
      for (const [name, value] of Object.entries(await failovers(server.url, quick ? 1_000 : LEASE_MS)))
        samples[name] = [...(samples[name] ?? []), value]
    return samples
  } finally {
    await system.stop()
    // The pools resolve before their connections have closed.
    await Promise.all([plain, own].map((pool) => pool.on('error', () => {}).end()))
    await server.stop()
  }
}

/** Each caller has keys of its own, so that no two increments share a row, or a save. */
async function perSecond(add: (key: string) => Promise<unknown>, inFlight: number, forMs: number): Promise<number> {
  const startMs = performance.now()
  let done = 0
  const caller = async (first: number): Promise<void> => {
    for (let key = first; performance.now() - startMs < forMs; done++) {
      await add(`${key}`)
      key = key + inFlight < KEYS ? key + inFlight : first
    }
  }
  await Promise.all(Array.from({ length: inFlight }, (_, i) => caller(i)))
  return (1_000 * done) / (performance.now() - startMs)
}

async function member(connectionString: string, leaseMs: number): Promise<readonly [ActorSystem, Entities<Counter>]> {
  const pool = new pg.Pool({ connectionString })
  const engine = postgres(pool, { schema: 'failover', leaseMs })
  const system = await createSystem({
    name: `${process.pid}`,
    transport: webSocketTransport({ port: 0 }),
    membership: engine.membership,
    stopOnSignals: mode === 'node',
    askTimeoutMs: 60_000,
    log: false,
  })
  system.onStop('connections-closed', 'pool', () => pool.end())
  store(system, { engine })
  return [system, entities(system, counter)]
}

/** This process and two others run the entities. One of those stops gracefully and one is killed, each with 64 requests in flight. */
async function failovers(connectionString: string, leaseMs: number): Promise<Readonly<Record<string, number>>> {
  const [system, counters] = await member(connectionString, leaseMs)
  const others = await startProcesses(process.argv[1]!, 2, { args: ['node', connectionString, `${leaseMs}`] })
  const through = async (signal: NodeJS.Signals, nodes: number): Promise<{ failed: number; longestMs: number }> => {
    for (const endMs = performance.now() + 60_000; ; await sleep(20)) {
      const status = await counters.status()
      if (status.moving === 0 && status.nodes.filter(({ copies }) => copies > 0).length === nodes) break
      if (performance.now() > endMs) throw new Error(`the shards were not spread over ${nodes} nodes`)
    }
    const result = { failed: 0, longestMs: 0 }
    let isOver = false
    const caller = async (key: string): Promise<void> => {
      for (let isLast = false; !isLast;) {
        isLast = isOver
        const startMs = performance.now()
        await counters
          .get(key)
          .ask('add')
          .catch(() => result.failed++)
        result.longestMs = Math.max(result.longestMs, performance.now() - startMs)
      }
    }
    const callers = Array.from({ length: 64 }, (_, i) => caller(`${i}`))
    await sleep(leaseMs / 5)
    result.longestMs = 0
    await others.processes[nodes - 2]!.kill(signal)
    isOver = true
    await Promise.all(callers)
    return result
  }
  try {
    const stopped = await through('SIGTERM', 3)
    const killed = await through('SIGKILL', 2)
    return {
      engineStopFailed: stopped.failed,
      engineStopWaitMs: stopped.longestMs,
      engineKillFailed: killed.failed,
      engineKillWaitMs: killed.longestMs,
      engineLeaseMs: leaseMs,
    }
  } finally {
    await others.stop()
    await system.stop()
  }
}
