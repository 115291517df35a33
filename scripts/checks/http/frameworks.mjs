// `npm run check:frameworks`: runs the HTTP handler behind the body parser and a middleware of real frameworks, and under
// OpenTelemetry. The packages are installed only for this check, in a folder that Git ignores.
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:http'
import { createRequire } from 'node:module'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { freePort } from '@troupe/test-tools/free-port'
import { createSystem } from '../../../packages/core/src/index.ts'
import { store } from '../../../packages/data/src/index.ts'
import { httpClient } from '../../../packages/server/src/http-client/client.ts'
import { httpHandler, startServer } from '../../../packages/server/src/index.ts'
import { Board, Refund, Shop } from '../../../packages/server/src/testing/shop.ts'

const FOLDER = fileURLToPath(new URL('dist/frameworks/', import.meta.url))
const require = createRequire(FOLDER)
const USER = { id: 'ada' }

const CHECKS = {
  Express: { packages: { express: '5.3.0' }, run: () => behind(inExpress) },
  Fastify: { packages: { fastify: '5.12.10' }, run: () => behind(inFastify) },
  NestJS: {
    packages: {
      '@nestjs/common': '11.2.14',
      '@nestjs/core': '11.2.14',
      '@nestjs/platform-express': '11.2.14',
      'reflect-metadata': '0.2.2',
      rxjs: '7.8.2',
    },
    run: () => behind(inNest),
  },
  Hono: { packages: { hono: '4.13.28', '@hono/node-server': '1.19.20' }, run: () => behind(inHono) },
  OpenTelemetry: {
    packages: {
      '@opentelemetry/api': '1.9.1',
      '@opentelemetry/instrumentation-http': '0.223.3',
      '@opentelemetry/sdk-trace-node': '2.12.2',
    },
    run: traced,
  },
}

let hasFailed = false
for (const [name, { packages, run }] of Object.entries(CHECKS)) {
  try {
    const isInstalled = install(packages)
    if (isInstalled) await run()
    console.log(`${name}: ${isInstalled ? 'holds' : 'SKIPPED, its packages cannot be installed here'}`)
  } catch (error) {
    hasFailed = true
    console.log(`${name}: FAILS`, error)
  }
}
process.exit(hasFailed ? 1 : 0)

function install(versions) {
  const wanted = Object.entries(versions).flatMap(([name, version]) => {
    const file = join(FOLDER, 'node_modules', name, 'package.json')
    return existsSync(file) && JSON.parse(readFileSync(file, 'utf8')).version === version ? [] : `${name}@${version}`
  })
  if (wanted.length === 0) return true
  mkdirSync(FOLDER, { recursive: true })
  if (!existsSync(join(FOLDER, 'package.json'))) writeFileSync(join(FOLDER, 'package.json'), '{"private":true}')
  const flags = ['--prefix', FOLDER, '--ignore-scripts', '--no-audit', '--no-fund', '--save-exact']
  return spawnSync('npm', ['install', ...flags, ...wanted], { stdio: ['ignore', 'ignore', 'inherit'] }).status === 0
}

/** Uses each kind of route. The caller is the user that the framework's middleware has found. */
async function behind(serverOf) {
  const shop = new Shop()
  const admit = ({ request, context }) => context ?? request.user
  const system = await createSystem({ name: 'a', log: false, admit, expose: shop.expose })
  store(system, { inMemory: true })
  shop.join(system)
  const server = await serverOf(httpHandler(system))
  await once(server.listen(0, '127.0.0.1'), 'listening')
  const url = `http://127.0.0.1:${server.address().port}/troupe`
  const troupe = httpClient(url)
  const board = troupe.entities(Board).get('ada')
  assert.equal(await board.ask('whoami'), 'ada')
  for (const value of [{ at: new Date(5), text: 'ü' }, [1], '"5"', 5, null, undefined])
    assert.deepEqual(await board.ask('echo', value), value)
  const counts = board.follow('count')
  assert.equal((await counts.next()).value, 0)
  await board.ask('write', 'tea')
  assert.equal((await counts.next()).value, 1)
  await counts.return()
  const refunds = troupe.workflows(Refund)
  await refunds.start('ada-1', { cents: 5 })
  await refunds.get('ada-1').signal('approve', true)
  assert.equal(await refunds.get('ada-1').result(), 'refunded 5')
  await troupe.queue('mails').add({ to: 'a' }, { id: 'k' })
  await assert.rejects(troupe.queue('mails').add({ to: 'b' }, { id: 'k' }), { status: 422 })
  const rounded = { method: 'POST', headers: { 'content-type': 'application/json' }, body: '[9007199254740993]' }
  assert.equal((await fetch(`${url}/entities/board/ada/echo`, rounded)).status, 400)
  assert.equal((await fetch(`${url}/workflows/refund/ada-1`, { method: 'HEAD' })).status, 200)
  await system.stop()
  server.close().closeAllConnections()
}

function signIn(request, _response, next) {
  request.user = USER
  next()
}

function inExpress(handler) {
  const express = require('express')
  return createServer(express().set('env', 'test').use(express.json(), express.urlencoded(), signIn, handler.node))
}

async function inFastify(handler) {
  const app = require('fastify')().decorateRequest('user', null).addHook('preHandler', signIn)
  app.all('/troupe/*', handler.node)
  await app.ready()
  return app.server
}

async function inNest(handler) {
  require('reflect-metadata')
  class AppModule {
    configure(consumer) {
      consumer.apply(signIn, handler.node).forRoutes('troupe')
    }
  }
  require('@nestjs/common').Module({})(AppModule)
  const app = await require('@nestjs/core').NestFactory.create(AppModule, { logger: false })
  await app.init()
  return app.getHttpServer()
}

function inHono(handler) {
  const app = new (require('hono').Hono)()
  app.use(async (c, next) => {
    if (c.req.header('content-type') !== undefined) await c.req.json()
    c.set('user', USER)
    await next()
  })
  app.all('/troupe/*', (c) => handler.fetch(c.req, { context: c.get('user') }))
  return require('@hono/node-server').createAdaptorServer({ fetch: app.fetch, overrideGlobalObjects: false })
}

/** The instrumentation starts after the server, which is the harder order. */
async function traced() {
  const { trace } = require('@opentelemetry/api')
  const { InMemorySpanExporter, NodeTracerProvider, SimpleSpanProcessor } = require('@opentelemetry/sdk-trace-node')
  const shop = new Shop()
  const folder = mkdtempSync(join(tmpdir(), 'troupe-frameworks-'))
  process.on('exit', () => rmSync(folder, { recursive: true, force: true, maxRetries: 5 }))
  const port = await freePort()
  const seenByApp = []
  let admittedIn = null
  const system = await startServer({
    server: createServer((request, response) => response.end(String(seenByApp.push(request.url)))),
    admit: () => {
      admittedIn = trace.getActiveSpan()?.spanContext().spanId
      return USER
    },
    ...{ expose: shop.expose, log: false, env: { PORT: String(port), DATA_FOLDER: folder } },
  })
  shop.join(system)
  const exporter = new InMemorySpanExporter()
  new NodeTracerProvider({ spanProcessors: [new SimpleSpanProcessor(exporter)] }).register()
  ;new (require('@opentelemetry/instrumentation-http').HttpInstrumentation)().enable()
  require('node:http')
  await httpClient(`http://127.0.0.1:${port}/troupe`).queue('mails').add({ to: 'a' }, { timeoutMs: 60_000 })
  await (await fetch(`http://127.0.0.1:${port}/home`)).text()
  await system.stop()
  const spanOf = (path) =>
    exporter.getFinishedSpans().findLast(({ attributes }) => Object.values(attributes).includes(path))
  assert.equal(spanOf('/troupe/queues/mails').spanContext().spanId, admittedIn)
  assert.ok(spanOf('/home'))
  assert.deepEqual(seenByApp, ['/home'])
}
