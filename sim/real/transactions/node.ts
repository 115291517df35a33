/** A node of `npm run transactions`. It also runs on the previous release. */
import { createSystem, protocol } from '@troupe/core'
import { entities, entity, store } from '@troupe/data'
import { postgres } from '@troupe/data/postgres'
import { serveCommands } from '@troupe/test-tools/commands'
import { webSocketTransport } from '@troupe/transport-ws'
import { type QueueStatus, queue } from '@troupe/workflows'
import pg from 'pg'

export interface Customer {
  ordered: (order: number) => void
}

export interface Commands {
  counts(): Promise<QueueStatus['counts']>
}

const { NAME, DATABASE_URL, IS_RELEASED } = process.env
const pool = new pg.Pool({ connectionString: DATABASE_URL, max: 5 })
// A restart of the database fails the next query, and with it the attempt of a job.
const own = new pg.Pool({ connectionString: DATABASE_URL, max: 2 }).on('error', () => {})
const engine = postgres(pool, { leaseMs: 1_500, outbox: true, views: true })
const system = await createSystem({
  name: NAME!,
  transport: webSocketTransport({ port: 0 }),
  membership: engine.membership,
  ...(IS_RELEASED === 'yes' && { defaults: '0.5' }),
})
store(system, { engine })

const customer = entity(protocol<Customer>('customer'), (ctx) => {
  const state = ctx.state({ orders: [] as number[] })
  return { ordered: (order) => void state.orders.push(order) }
})
entities(system, customer, { shards: 6 })

const mails = queue<number>(system, 'mails', { attempts: 1_000, maxStalls: 1_000, backoff: { minMs: 50, maxMs: 500 } })
// A job may run again after a kill, so its effect is idempotent. The count of completed jobs shows whether one was added twice.
mails.work((order) => own.query('INSERT INTO mails VALUES ($1) ON CONFLICT DO NOTHING', [order]), {
  concurrency: 8,
  leaseMs: 1_500,
})

await serveCommands<Commands>({ counts: async () => (await mails.status()).counts })
await mails.status({ timeoutMs: 600_000 })
