import { randomBytes } from 'node:crypto'
import { readFile } from 'node:fs/promises'
import { createServer } from 'node:http'
import { hostname } from 'node:os'
import { alwaysRestart, createSystem } from 'troupe'
import { serveConsole } from 'troupe/console'
import { entities, entitiesOf } from 'troupe/data'
import { nodeDisk } from 'troupe/node-disk'
import { webSocketTransport } from 'troupe/transport-ws'
import { board } from './board.ts'
import { Board, CLIENT_SECRET } from './messages.ts'

// README.md lists these settings.
const { HOST = '127.0.0.1', PORT = '7001', PAGE_PORT = '8080', CONSOLE_PORT = '0', CONSOLE_TOKEN } = process.env
const { NAME = `${hostname()}-${PORT}`, ORIGIN = `http://localhost:${PAGE_PORT}`, DATA_FOLDER = 'data' } = process.env
const page = new URL(ORIGIN)
const { ADVERTISE = HOST === '127.0.0.1' ? undefined : `ws://${page.hostname}:${PORT}` } = process.env
const advertised = ADVERTISE ? { advertise: ADVERTISE } : {}
const origins = [page.origin, `http://127.0.0.1:${PAGE_PORT}`]
const system = await createSystem({
  name: NAME,
  transport: webSocketTransport({ port: Number(PORT), host: HOST, origins, ...advertised }),
  secret: randomBytes(32), // this server is the only node, so nobody else may join as one
  clientSecret: CLIENT_SECRET,
  membership: true,
  expose: [entitiesOf(Board)],
  supervise: alwaysRestart,
  stopOnSignals: true,
})
entities(system, board, { disk: nodeDisk(DATA_FOLDER) })

const FILES = new Map([
  ['/', { type: 'text/html; charset=utf-8', name: 'index.html' }],
  ['/page.js', { type: 'text/javascript; charset=utf-8', name: 'page.js' }],
])
const web = createServer(async (request, response) => {
  const [path = '/'] = request.url?.split('?') ?? []
  // The page dials this address.
  if (path === '/server') return void response.end(system.address)
  const file = FILES.get(path)
  if (file === undefined) return void response.writeHead(404).end()
  try {
    const content = await readFile(new URL(`../page/${file.name}`, import.meta.url))
    const policy = "default-src 'self'; connect-src 'self' ws: wss:"
    response.writeHead(200, { 'content-type': file.type, 'content-security-policy': policy }).end(content)
  } catch (error) {
    system.log.error(`cannot read page/${file.name}; run "npm run build"`, error)
    response.writeHead(500).end()
  }
})
web.listen(Number(PAGE_PORT), HOST, () => console.log(`page: ${page.origin}`))

const { url } = await serveConsole(system, {
  port: Number(CONSOLE_PORT),
  ...(CONSOLE_TOKEN && { host: '0.0.0.0', token: CONSOLE_TOKEN }),
})
console.log(`dashboard: ${url}`)
