/** One node with a disk behind an HTTP server: `http-main.js PORT FOLDER`. It has the routes of `worker.js`, two for one room, and `httpHandler`. */
import { createServer, type IncomingMessage } from 'node:http'
import { getRequestListener } from '@hono/node-server'
import { createSystem, protocol } from '@troupe/core'
import { nodeDisk } from '@troupe/core/node-disk'
import { entities, entitiesOf, entity, query } from '@troupe/data'
import { httpHandler } from '@troupe/server'

const TEXT = 'x'.repeat(100)
const PATIENT = { timeoutMs: 60_000 } as const

type Document = Record<'add' | 'fill' | 'change' | 'read' | 'append' | 'page', (n: number) => unknown>

const Document = protocol<Document>('document')
const document = entity(Document, (ctx) => {
  const state = ctx.state({ n: 0 })
  const rows = ctx.rows<string, number>('rows')
  return {
    add: () => ++state.n,
    fill: (count) => {
      for (let i = 0; i < count; i++) rows.append(TEXT)
      return count
    },
    change: (n) => {
      rows.put(n, String(++state.n).padEnd(TEXT.length, 'y'))
      return n
    },
    read: query((n) => rows.get(n)),
    append: () => rows.append(TEXT),
    page: query(async (end) => (await rows.list({ end, reverse: true, limit: 50 })).length),
  }
})

const [port, folder] = process.argv.slice(2)
process.on('disconnect', () => process.exit(1))
const system = await createSystem({
  name: 'a',
  log: false,
  admit: ({ token }) => (token === undefined ? null : { id: token }),
  expose: [entitiesOf(Document, { messages: ['add'], allow: ({ id }) => id === 'bench' })],
  // The limit is counted, and never reached.
  clientRate: { perSecond: 1e6, burst: 1e6 },
})
const documents = entities(system, document, { disk: nodeDisk(folder!) })
const { node } = httpHandler(system)
const { fetch } = httpHandler(system, { path: '/fetch' })
const throughFetch = getRequestListener((request) => fetch(request))

createServer(async (request, response) => {
  if (request.url!.startsWith('/troupe/')) return node(request, response)
  if (request.url!.startsWith('/fetch/')) return throughFetch(request, response)
  const [, message, key, last] = request.url!.split('/')
  const n = request.method === 'POST' ? JSON.parse(await bodyOf(request)) : last
  response.end(String(await documents.get(key!).ask(message as keyof Document, Number(n), PATIENT)))
}).listen(Number(port), '127.0.0.1', () => process.send!('ready'))

function bodyOf(request: IncomingMessage): Promise<string> {
  let text = ''
  return new Promise((resolve) => request.on('data', (chunk) => (text += chunk)).on('end', () => resolve(text)))
}
