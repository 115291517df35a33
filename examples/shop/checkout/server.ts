import { createServer, type IncomingMessage } from 'node:http'
import { json } from 'node:stream/consumers'
import { setTimeout as sleep } from 'node:timers/promises'
import pg from 'pg'
import { createSystem } from 'troupe'
import { serveConsole } from 'troupe/console'
import { store } from 'troupe/data'
import { nodeDisk } from 'troupe/node-disk'
import { postgres } from 'troupe/postgres'
import { webSocketTransport } from 'troupe/transport-ws'
import { WorkflowError } from 'troupe/workflows'
import { Cards } from './cards.ts'
import { type Checkouts, type Order, openCheckouts } from './saga.ts'

/** Runs one server. Resolves when all replicas have caught up. */
export async function serveCheckouts(): Promise<void> {
  const { NAME: name = '', PORT, NODE_PORT, SEEDS = '', DATA_FOLDER = '' } = process.env
  const { SHOP_DATABASE_URL: connectionString, SHOP_CARDS_URL = '', SHOP_TEAS, SHOP_RELEASE } = process.env
  const engine = connectionString === undefined ? null : postgres(new pg.Pool({ connectionString }), { schema: 'shop' })
  const system = await createSystem({
    name,
    transport: webSocketTransport({ port: Number(NODE_PORT) }),
    ...(engine === null ? { seeds: SEEDS.split(','), membership: true } : { membership: engine.membership }),
    stopOnSignals: true,
    log: false,
  })
  const storage = store(system, engine === null ? { disk: nodeDisk(DATA_FOLDER) } : { engine })
  const checkouts = openCheckouts(system, new Cards(SHOP_CARDS_URL), Number(SHOP_TEAS), Number(SHOP_RELEASE))
  const dashboard = await serveConsole(system)
  const http = createServer((request, response) => {
    const answering = request.url === '/dashboard' ? Promise.resolve(dashboard.link) : answer(checkouts, request)
    answering.then(
      (body) => response.end(JSON.stringify(body ?? null)),
      (error: Error) => response.writeHead(error instanceof WorkflowError ? 409 : 503).end(error.message),
    )
  })
  system.onStop('before-stop', 'http', () => http.close().closeAllConnections())
  await new Promise<void>((listening) => http.listen(Number(PORT), '127.0.0.1', listening))
  for (; ; await sleep(100)) {
    // The status is unavailable until the cluster has formed.
    const status = await storage.status().catch(() => null)
    if (status?.isReady && status.missing === 0) return
  }
}

async function answer({ stock, mails, runs }: Checkouts, request: IncomingMessage): Promise<unknown> {
  const [, what, id = '', decision] = (request.url ?? '').split('/').map(decodeURIComponent)
  if (what === 'stock') return stock.get(id).ask('left')
  if (what === 'mails') return (await mails.status()).counts
  const run = runs.get(id)
  if (request.method === 'PUT') return runs.start(id, (await json(request)) as Order)
  if (request.method === 'DELETE') return run.cancel()
  if (request.method === 'POST') return run.signal('decide', decision === 'approve', { id: 'decision' })
  const info = await run.status()
  return { ...info, charge: info?.status === 'completed' ? await run.result() : null }
}
