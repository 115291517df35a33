import { createServer, type IncomingMessage } from 'node:http'
import { createSystem } from 'troupe'
import { store } from 'troupe/data'
import { webSocketTransport } from 'troupe/transport-ws'
import { openShop, type Shop } from './shop.ts'

const PACK_EVERY_MS = 500

/** Runs one server of the shop. At SIGTERM it gives its copies to the others and ends. */
export async function serve(): Promise<void> {
  const { NAME: name = '', PORT, NODE_PORT, SEEDS = '' } = process.env
  const transport = webSocketTransport({ port: Number(NODE_PORT) })
  const cluster = { seeds: SEEDS.split(','), membership: { minMembers: 3 } }
  const system = await createSystem({ name, transport, ...cluster, stopOnSignals: true, log: false })
  store(system, { inMemory: true })
  const shop = openShop(system)
  const http = createServer((request, response) => {
    answer(shop, request).then(
      (body) => response.end(JSON.stringify(body)),
      (error: Error) => response.writeHead(503).end(error.message),
    )
  })
  const packing = setInterval(() => shop.packAll().catch(() => {}), PACK_EVERY_MS)
  system.onStop('before-stop', 'http', () => {
    clearInterval(packing)
    http.close()
  })
  await new Promise<void>((listening) => http.listen(Number(PORT), '127.0.0.1', listening))
}

async function answer(shop: Shop, { method, url = '' }: IncomingMessage): Promise<unknown> {
  const [, what, id = '', tea = ''] = url.split('/').map(decodeURIComponent)
  if (method === 'PUT' && what === 'orders') return shop.order(id, tea)
  if (method === 'PUT' && what === 'stock') return shop.stock.put(id, { left: Number(tea), buyers: [] })
  if (method === 'POST' && what === 'drain') return Promise.all([shop.orders.drain(id), shop.stock.drain(id)])
  if (what === 'stock') return rowsOf(shop.stock.list())
  if (what === 'orders') return rowsOf(shop.orders.list())
  return Promise.all([shop.orders.status(), shop.stock.status()])
}

async function rowsOf<R>(list: AsyncIterable<R>): Promise<R[]> {
  const rows: R[] = []
  for await (const row of list) rows.push(row)
  return rows
}
