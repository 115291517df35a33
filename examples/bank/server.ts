import { serveConsole } from '@troupe/console'
import { createSystem } from '@troupe/core'
import { nodeDisk } from '@troupe/core/node-disk'
import { entities, entitiesOf, store } from '@troupe/data'
import { postgres } from '@troupe/data/postgres'
import { natsTransport } from '@troupe/transport-nats'
import { webSocketTransport } from '@troupe/transport-ws'
import pg from 'pg'
import { Account, account } from './account.ts'

export interface ServerOptions {
  readonly name: string
  /** 0 for any free port. */
  readonly port: number
  readonly seeds: readonly string[]
  readonly folder: string
}

/** Runs one server. It sends its parent its addresses, and then `ready` when all replicas of the accounts have caught up. */
export async function serve({ name, port, seeds, folder }: ServerOptions): Promise<void> {
  process.on('disconnect', () => process.exit())
  const { BANK_DATABASE_URL: connectionString, BANK_NATS_URL: servers } = process.env
  const engine = connectionString === undefined ? null : postgres(new pg.Pool({ connectionString }), { schema: 'bank' })
  const system = await createSystem({
    name,
    transport: servers === undefined ? webSocketTransport({ port }) : natsTransport({ servers, name }),
    ...(engine === null ? { seeds, membership: { minMembers: 2 } } : { membership: engine.membership }),
    expose: [entitiesOf(Account, { messages: ['transfer', 'statement'] })],
    stopOnSignals: true,
    log: false,
  })
  store(system, engine === null ? { disk: nodeDisk(folder) } : { engine })
  const accounts = entities(system, account)
  // For `troupe backup` and `troupe restore`.
  const { url } = await serveConsole(system, { allowActions: true })
  process.send?.({ address: system.address, url })
  const polling = setInterval(async () => {
    const status = await accounts.status().catch(() => null)
    if (!status?.isReady || status.missing > 0) return
    clearInterval(polling)
    process.send?.('ready')
  }, 100)
}
