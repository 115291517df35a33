import { hostname } from 'node:os'
import { setTimeout as sleep } from 'node:timers/promises'
import pg from 'pg'
import { alwaysRestart, createSystem } from 'troupe'
import { serveConsole } from 'troupe/console'
import { entities, store } from 'troupe/data'
import { postgres } from 'troupe/postgres'
import { webSocketTransport } from 'troupe/transport-ws'
import { account } from './account.ts'

// README.md lists these settings.
const { PORT = '7001', HOST = '127.0.0.1', ADVERTISE, TROUPE_SECRET } = process.env
const { CONSOLE_PORT = '0', CONSOLE_TOKEN, ALLOW_ACTIONS } = process.env
const { NAME = `${hostname()}-${PORT}`, DATABASE_URL = 'postgres://bank:bank@127.0.0.1:5432/bank' } = process.env
const pool = new pg.Pool({ connectionString: DATABASE_URL, connectionTimeoutMillis: 5_000 })
const engine = postgres(pool)
const system = await createSystem({
  name: NAME,
  transport: webSocketTransport({ port: Number(PORT), host: HOST, ...(ADVERTISE && { advertise: ADVERTISE }) }),
  membership: engine.membership, // the database lists the nodes, so there are no seeds
  ...(TROUPE_SECRET && { secret: TROUPE_SECRET.split(',') }), // the node uses the first one, and accepts all
  supervise: alwaysRestart,
  stopOnSignals: true,
})
system.onStop('connections-closed', 'pool', () => pool.end())
store(system, { engine })
const ada = entities(system, account).get('ada')

const { url } = await serveConsole(system, {
  port: Number(CONSOLE_PORT),
  ...(CONSOLE_TOKEN && { host: '0.0.0.0', token: CONSOLE_TOKEN }),
  allowActions: ALLOW_ACTIONS === 'yes',
})
console.log(`dashboard: ${url}`)

// A first request. It fails while the database is down. With its id it is safe to repeat: ada pays once.
while (!system.stopped) {
  try {
    await ada.ask('transfer', { to: 'bob', cents: 250 }, { id: `start-${system.uid}`, timeoutMs: 30_000 })
    console.log(`ada has paid bob 250 cents, and has ${await ada.ask('balance')} left`)
    break
  } catch (error) {
    if (system.stopped) break
    console.log(`waiting for the database: ${error}`)
    await sleep(1_000)
  }
}
