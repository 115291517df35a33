// The programs that check.mjs runs besides those of the manual.

/** An entity that outlives its system. */
export const DISK = `
import { createSystem, protocol } from 'troupe'
import { entities, entity, store } from 'troupe/data'
import { nodeDisk } from 'troupe/node-disk'

const Cart = protocol<{ add: (tea: string) => number }>('cart')
const cart = entity(Cart, (ctx) => {
  const state = ctx.state({ teas: [] as string[] })
  return { add: (tea) => state.teas.push(tea) }
})
async function addAndStop(): Promise<number> {
  const system = await createSystem({ name: 'shop', askTimeoutMs: 60_000 })
  store(system, { disk: nodeDisk('data') })
  const count = await entities(system, cart).get('ada').ask('add', 'oolong')
  await system.stop()
  return count
}
console.log(await addAndStop()) // → 1
console.log(await addAndStop()) // → 2
`

/** The commands that write files: a backup, its restore, and a round trip through the file system. */
export const COMMANDS = `
import { execFile } from 'node:child_process'
import { readFileSync, writeFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import { dirname, join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { promisify } from 'node:util'
import { createSystem, protocol } from 'troupe'
import { serveConsole } from 'troupe/console'
import { entities, entity, store } from 'troupe/data'
import { nodeDisk } from 'troupe/node-disk'

const command = join(dirname(createRequire(import.meta.url).resolve('troupe/cli')), 'command.js')
// The package does not export the gateway, which only its command starts.
const { joinFileSystem, startGateway } = await import(pathToFileURL(join(command, '../../files/internal.js')))
const troupe = (...args) => promisify(execFile)(process.execPath, [command, ...args])
const counter = entity(protocol('counter'), (ctx) => {
  const state = ctx.state({ count: 0 })
  return { add: () => ++state.count }
})
async function start(name) {
  const system = await createSystem({ name, log: false, askTimeoutMs: 60_000 })
  store(system, { disk: nodeDisk(name) })
  const ref = entities(system, counter).get('a')
  return { system, ref, url: (await serveConsole(system, { allowActions: true })).url }
}

const first = await start('first')
await first.ref.ask('add')
await troupe('backup', 'shop.backup', '--url', first.url)
await first.system.stop()
const second = await start('second')
await troupe('restore', 'shop.backup', '--url', second.url)
console.log(await second.ref.ask('add')) // → 2

const gateway = await startGateway(await joinFileSystem(second.system, { folder: 'blocks', minCopies: 1 }), { port: 0 })
const text = 'tea'.repeat(100_000)
writeFileSync('sent', text)
await troupe('files', 'put', 'sent', '--gateway', gateway.url)
await troupe('files', 'get', 'sent', 'fetched', '--gateway', gateway.url)
console.log(readFileSync('fetched', 'utf8') === text) // → true
await gateway.close()
await second.system.stop()
`

/** A page and its Web Worker, as docs/guides/threads.md shows them. */
export const PAGE = {
  'index.html': '<script type="module" src="/page.ts"></script>',
  'adder.ts': `
    import { protocol } from 'troupe'
    export const Adder = protocol<{ add: (terms: [number, number]) => string }>('adder')`,
  'worker.ts': `
    import { actor, createSystem } from 'troupe'
    import { portTransport } from 'troupe/transport-memory/port'
    import { Adder } from './adder.ts'
    const system = await createSystem({ name: 'worker', transport: portTransport('port://worker', [self]) })
    system.register(Adder, system.spawn(actor(Adder, () => ({ add: ([a, b]) => a + b + ' in a ' + self.constructor.name }))))`,
  'page.ts': `
    import { createSystem } from 'troupe'
    import { portTransport } from 'troupe/transport-memory/port'
    import { Adder } from './adder.ts'
    const worker = new Worker(new URL('./worker.ts', import.meta.url), { type: 'module' })
    const transport = portTransport('port://page', [worker])
    const system = await createSystem({ name: 'page', transport, seeds: ['port://worker'], askTimeoutMs: 60_000 })
    document.title = await (await system.find(Adder)).ask('add', [2, 3])`,
}

/** Is only compiled. */
export const FRAMEWORKS = `
import { createServer } from 'node:http'
import { serve } from '@hono/node-server'
import Fastify from 'fastify'
import { Hono } from 'hono'
import { mount } from 'hono/mount'
import type { HttpHandler } from 'troupe/server'

declare const handler: HttpHandler
const fetchLogged = (...all: Parameters<HttpHandler['fetch']>) => handler.fetch(...all)
const nodeLogged = (...all: Parameters<HttpHandler['node']>) => handler.node(...all)
const guarded: HttpHandler['fetch'] = (given) => {
  const request = 'raw' in given ? given.raw : given
  return handler.fetch(request.headers.has('a') ? request : new Request(request))
}
const unwrapped: HttpHandler['fetch'] = (request) => handler.fetch(request instanceof Request ? request : request.raw)

const app = new Hono<{ Variables: { user: string } }>()
app.all('/a/*', (c) => handler.fetch(c.req, { context: c.get('user') }))
app.all('/b/*', (c) => handler.fetch(c.req.raw))
app.all('/c/*', (c) => fetchLogged(c.req.raw))
app.all('/d/*', (c) => guarded(c.req))
app.all('/e/*', (c) => unwrapped(c.req))
// @ts-expect-error: a context is no request
app.all('/f/*', (c) => handler.fetch(c))
app.all('/troupe/*', mount(handler.fetch, { replaceRequest: false }))
serve({ fetch: handler.fetch })

Fastify().all('/a/*', handler.node)
Fastify().all('/b/*', (request, reply) => nodeLogged(request.raw, reply.raw))
createServer(handler.node)
`
