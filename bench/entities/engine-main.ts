/**
 * Prints the rates of saved increments of entities on PostgreSQL, and of one prepared `UPDATE` for each increment: `engine-main.js
 * [quick]`. Both run in this process, on one server with its default settings, and take turns.
 */
import { createSystem, protocol } from '@troupe/core'
import { entities, entity, store } from '@troupe/data'
import { postgres } from '@troupe/data/postgres'
import pg from 'pg'
import { PostgresServer } from '../../scripts/testing/postgres-server.ts'
import { rotated } from '../bench.ts'

const KEYS = 1_000
const IN_FLIGHT = [1, 64, 256]
const ROUNDS = 5

const counter = entity(protocol<{ add: () => number }>('counter'), (ctx) => {
  const state = ctx.state({ n: 0 })
  return { add: () => ++state.n }
})

console.log(JSON.stringify(await measure(process.argv[2] === 'quick')))

async function measure(quick: boolean): Promise<Readonly<Record<string, readonly number[]>>> {
  const server = await PostgresServer.start()
  const newPool = (): pg.Pool => new pg.Pool({ connectionString: server.url, idleTimeoutMillis: 0 })
  const [plain, own] = [newPool(), newPool()]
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
