import { setTimeout as sleep } from 'node:timers/promises'
import pg from 'pg'
import { entities } from 'troupe/data'
import { postgres } from 'troupe/postgres'
import { startNode } from 'troupe/server'
import { account } from './account.ts'

const pool = new pg.Pool({
  connectionString: process.env.DATABASE_URL ?? 'postgres://bank:bank@127.0.0.1:5432/bank',
  connectionTimeoutMillis: 5_000,
})

// This reads the other settings that README.md lists. The database holds the data and lists the nodes, so there are no seeds.
const system = await startNode({ engine: postgres(pool) })
// A stopping node still writes, so the pool closes last.
system.onStop('connections-closed', 'pool', () => pool.end())

// A ref reaches its entity on any node. The first message creates the entity.
const accounts = entities(system, account)
const ada = accounts.get('ada')

// A first request. It fails while the database is down. With its id it is safe to repeat: ada pays once.
const id = `start-${system.uid}`
while (!system.stopped) {
  try {
    await ada.ask('transfer', { to: 'bob', cents: 250 }, { id, timeoutMs: 30_000 })
    const balance = await ada.ask('balance')
    console.log(`ada has paid bob 250 cents, and has ${balance} left`)
    break
  } catch (error) {
    if (system.stopped) break
    console.log(`waiting for the database: ${error}`)
    await sleep(1_000)
  }
}
