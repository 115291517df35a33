/** One server of a shared editor: `npm run example -- editor`. It reads `PASSWORD`, and the settings of `startServer`. */
import { randomUUID } from 'node:crypto'
import { readFileSync } from 'node:fs'
import { createServer, type IncomingMessage, type ServerResponse } from 'node:http'
import { fileURLToPath } from 'node:url'
import { build } from 'esbuild'
import { entities } from 'troupe/data'
import { startServer } from 'troupe/server'
import { document } from './document.ts'
import { SignIn } from './sign-in.ts'
import { serveDocuments } from './sockets.ts'

const password = process.env.PASSWORD || randomUUID()
const signIn = new SignIn(password)

const pathOf = (name: string): string => fileURLToPath(new URL(`page/${name}`, import.meta.url))
const { outputFiles } = await build({ entryPoints: [pathOf('page.ts')], bundle: true, format: 'esm', write: false })
const files = new Map([
  ['/', { type: 'text/html', text: readFileSync(pathOf('index.html'), 'utf8') }],
  ['/page.js', { type: 'text/javascript', text: outputFiles[0]!.text }],
])

function respond(request: IncomingMessage, response: ServerResponse): void {
  const [path = ''] = (request.url ?? '').split('?')
  if (request.method === 'POST' && path === '/sign-in') {
    const token = signIn.tokenFor(Buffer.from(String(request.headers['x-password']), 'base64').toString())
    response.writeHead(token === null ? 401 : 200, { 'content-type': 'text/plain' }).end(token ?? 'wrong password')
    return
  }
  const file = files.get(path)
  response.writeHead(file === undefined ? 404 : 200, { 'content-type': `${file?.type ?? 'text/plain'}; charset=utf-8` })
  response.end(file?.text ?? 'not found')
}

const server = createServer(respond)
// The pages speak the protocol of y-websocket, so Troupe itself admits no client.
const system = await startServer({ server, admit: () => null })
serveDocuments(server, system, entities(system, document), signIn)
console.log(process.env.PASSWORD ? 'sign in with PASSWORD' : `sign in with the password ${password}`)
