import { setTimeout as sleep } from 'node:timers/promises'
import pg from 'pg'
import { createSystem } from 'troupe'
import { serveConsole } from 'troupe/console'
import { entities, entitiesOf, store } from 'troupe/data'
import { nodeDisk } from 'troupe/node-disk'
import { postgres } from 'troupe/postgres'
import { natsTransport } from 'troupe/transport-nats'
import { webSocketTransport } from 'troupe/transport-ws'
import { Account, account } from './account.ts'

/** Runs one server of `startProcesses`. Resolves when all replicas of the accounts have caught up. */
export async function serve(): Promise<void> {
  const { NAME: name = '', PORT, NODE_PORT, SEEDS = '', DATA_FOLDER = '' } = process.env
  const { BANK_DATABASE_URL: connectionString, BANK_NATS_URL: servers } = process.env
  const engine = connectionString === undefined ? null : postgres(new pg.Pool({ connectionString }), { schema: 'bank' })
  const seeds = SEEDS.split(',')
  const system = await createSystem({
    name,
    transport:
      servers === undefined ? webSocketTransport({ port: Number(NODE_PORT) }) : natsTransport({ servers, name }),
    ...(engine === null ? { seeds, membership: true } : { membership: engine.membership }),
    expose: [entitiesOf(Account, { messages: ['transfer', 'statement'] })],
    stopOnSignals: true,
    log: false,
  })
  store(system, engine === null ? { disk: nodeDisk(DATA_FOLDER) } : { engine })
  const accounts = entities(system, account)
  // For `troupe backup` and `troupe restore`.
  await serveConsole(system, { port: Number(PORT), allowActions: true })
  for (; ; await sleep(100)) {
    // The status is unavailable until the cluster has formed.
    const status = await accounts.status().catch(() => null)
    if (status?.isReady && status.missing === 0) return
  }
}
