// `npm run check:context`: checks the asynchronous context of handlers with real libraries that depend on it. They are installed
// only for this check, in a folder that Git ignores.
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { mkdirSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:http'
import { createRequire } from 'node:module'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { noPostgres, PostgresServer } from '@troupe/test-tools/postgres-server'
import { actor, createSystem } from '../../../packages/core/src/index.ts'

const FOLDER = fileURLToPath(new URL('dist/', import.meta.url))
const require = createRequire(FOLDER)
const PACKAGES = { 'cls-hooked': '4.2.2', msw: '2.15.0', pg: '8.23.1', sequelize: '6.37.8', vitest: '4.1.12' }
const CHECKS = { Vitest: reportsNoLeak, msw: usesMocks, Sequelize: keepsInserts }

install()
let hasFailed = false
for (const [name, check] of Object.entries(CHECKS)) {
  try {
    await check()
    console.log(`${name} on Node ${process.versions.node}: holds`)
  } catch (error) {
    hasFailed = true
    console.log(`${name} on Node ${process.versions.node}: FAILS`, error)
  }
}
process.exit(hasFailed ? 1 : 0)

function install() {
  mkdirSync(FOLDER, { recursive: true })
  writeFileSync(join(FOLDER, 'package.json'), JSON.stringify({ private: true, dependencies: PACKAGES }))
  const flags = ['--prefix', FOLDER, '--ignore-scripts', '--no-audit', '--no-fund', '--prefer-offline']
  const { status } = spawnSync('npm', ['install', ...flags], { stdio: ['ignore', 'ignore', 'inherit'] })
  assert.equal(status, 0, 'cannot install the packages')
}

/** One request rolls its transaction back. The inserts that an actor has acknowledged to the others must stay. */
async function keepsInserts() {
  assert.equal(noPostgres, null)
  const { Sequelize, DataTypes } = require('sequelize')
  Sequelize.useCLS(require('cls-hooked').createNamespace('requests'))
  const server = await PostgresServer.start()
  const database = new Sequelize(server.url, { logging: false })
  const Note = database.define('note', { text: DataTypes.TEXT })
  await database.sync()
  const insert = async (text) => (await Note.create({ text })).text
  const writer = actor('writer', () => ({ insert }))

  for (const isLazy of [false, true]) {
    const start = () => createSystem({ name: 'a', log: false })
    let system = isLazy ? null : await start()
    const acknowledged = []
    const rolledBack = database.transaction(async () => {
      system ??= await start()
      const ref = system.spawn(writer)
      const byTimer = (text) => new Promise((resolve) => system.after(5, () => resolve(insert(text))))
      // This request wakes the dispatcher and arms the timer. The other one sends in the same turn.
      const own = [ref.ask('insert', 'own message'), byTimer('own timer')]
      const others = outside(() => [ref.ask('insert', 'message'), byTimer('timer')])
      acknowledged.push(...(await Promise.all(others)))
      await Promise.all(own)
      await insert('rolled back')
      throw new Error('rollback')
    })
    await assert.rejects(rolledBack, /rollback/)

    const stored = (await Note.findAll()).map(({ text }) => text)
    assert.deepEqual(stored.sort(), [...acknowledged, 'own message', 'own timer'].sort())
    await Note.truncate()
    await system.stop()
  }
  await database.close()
  await server.stop()

  function outside(request) {
    const namespace = process.namespaces.requests
    return namespace.runAndReturn(() => {
      namespace.set('transaction', null)
      return request()
    })
  }
}

/** Concurrent tests have a boundary and a system each. Without the option, a handler reaches the real server. */
async function usesMocks() {
  const { http, HttpResponse } = require('msw')
  const real = createServer((_request, response) => response.end('real'))
  await once(real.listen(0, '127.0.0.1'), 'listening')
  const url = `http://127.0.0.1:${real.address().port}/`
  const mocks = require('msw/node').setupServer()
  mocks.listen({ onUnhandledRequest: 'bypass' })
  const client = actor('client', () => ({ get: async () => (await fetch(url)).text() }))
  const test = mocks.boundary(async (mock, inheritContext) => {
    mocks.use(http.get(url, () => HttpResponse.text(mock)))
    const system = await createSystem({ name: 'a', log: false, inheritContext })
    return system
      .spawn(client)
      .ask('get')
      .finally(() => system.stop())
  })

  const answers = await Promise.all([test('first', true), test('second', true), test('third', false)])
  mocks.close()
  real.close()
  assert.deepEqual(answers, ['first', 'second', 'real'])
}

/** A file with a real leak shows that the flag works. */
function reportsNoLeak() {
  const sources = (name) => `../../../../packages/${name}/src/index.ts`
  const imports = ['core', 'data', 'workflows', 'strategies', 'server', 'testkit'].map(
    (name) => `await import('${sources(name)}')`,
  )
  const bodies = {
    leak: 'new Promise(() => {})',
    imports: imports.join('\n'),
    systems: `const { actor, createSystem } = await import('${sources('core')}')
      for (const inheritContext of [false, true]) {
        const system = await createSystem({ name: 'a', inheritContext })
        await system.spawn(actor('echo', () => ({ echo: async (text) => text }))).ask('echo', 'a')
        await system.stop()
      }
      await new Promise((resolve) => setTimeout(resolve, 10))`,
  }
  // Vitest reports a promise of Node's own for any first import of `node:http`.
  writeFileSync(join(FOLDER, 'setup.mjs'), "import 'node:http'")
  const test = { testTimeout: 600_000, setupFiles: ['setup.mjs'] }
  const config = { ssr: { resolve: { conditions: ['@troupe/source', 'node'] } }, test }
  writeFileSync(join(FOLDER, 'vitest.config.mjs'), `export default ${JSON.stringify(config)}`)
  for (const [name, body] of Object.entries(bodies)) {
    const file = `${name}.spec.mjs`
    writeFileSync(join(FOLDER, file), `import { test } from 'vitest'\ntest('${name}', async () => {\n${body}\n})\n`)
    const command = [join('node_modules', 'vitest', 'vitest.mjs'), 'run', file, '--detect-async-leaks']
    const { status, stdout, stderr } = spawnSync(process.execPath, command, { cwd: FOLDER, encoding: 'utf8' })
    assert.equal(status, 0, stdout + stderr)
    assert.equal(/ leaking in /.test(stdout + stderr), name === 'leak', stdout + stderr)
  }
}
