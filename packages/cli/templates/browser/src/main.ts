import { readFile } from 'node:fs/promises'
import { createServer, type IncomingMessage, type ServerResponse } from 'node:http'
import { entities } from 'troupe/data'
import { startServer } from 'troupe/server'
import { callerOf, expose, newCookie } from './access.ts'
import { board } from './board.ts'

interface PageFile {
  readonly name: string
  readonly type: string
}

const FILES = new Map<string, PageFile>([
  ['/', { name: 'index.html', type: 'text/html; charset=utf-8' }],
  ['/page.js', { name: 'page.js', type: 'text/javascript; charset=utf-8' }],
])

// This reads the settings that README.md lists. Pages open their WebSocket on the same port, at /troupe.
const system = await startServer({
  server: createServer(route),
  admit: ({ headers }) => callerOf(headers.cookie),
  expose,
})
entities(system, board)

async function route(request: IncomingMessage, response: ServerResponse): Promise<void> {
  const path = request.url?.split('?')[0] ?? '/'
  const file = FILES.get(path)
  if (path === '/me') sendKey(request, response)
  else if (file !== undefined) await sendFile(file, response)
  else response.writeHead(404).end()
}

/** Tells the page the key of its board. A new visitor gets a cookie. */
function sendKey(request: IncomingMessage, response: ServerResponse): void {
  let caller = callerOf(request.headers.cookie)
  if (caller === null) {
    const cookie = newCookie()
    const secure = process.env.ORIGIN?.startsWith('https:') ? '; Secure' : ''
    response.setHeader('set-cookie', `${cookie}; Max-Age=31536000; HttpOnly; SameSite=Lax${secure}`)
    caller = callerOf(cookie)
  }
  response.setHeader('cache-control', 'no-store')
  response.end(caller?.id)
}

async function sendFile(file: PageFile, response: ServerResponse): Promise<void> {
  try {
    const content = await readFile(new URL(`../page/${file.name}`, import.meta.url))
    response.setHeader('content-type', file.type)
    response.setHeader('content-security-policy', "default-src 'self'")
    response.end(content)
  } catch (error) {
    system.log.error(`cannot read page/${file.name}; run "npm run build"`, error)
    response.writeHead(500).end()
  }
}
