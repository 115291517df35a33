// A page and its Web Worker, connected by the port transport, as docs/guides/threads.md shows them.
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import test from 'ava'
import { build } from 'esbuild'
import { chromium } from 'playwright-core'

const COMMON = `
  import { actor, createSystem, protocol } from '@troupe/core'
  import { portTransport } from '@troupe/transport-memory/port'
  const Adder = protocol('adder')`

const SOURCES: Readonly<Record<string, string>> = {
  '/worker.js': `${COMMON}
    // The page dials before this side listens.
    await new Promise((resolve) => setTimeout(resolve, 200))
    const system = await createSystem({ name: 'worker', transport: portTransport('port://worker', [self]), heartbeatMs: 100 })
    const add = ([a, b]) => {
      for (const endMs = Date.now() + 1_000; Date.now() < endMs; );
      return (a + b) + ' in a ' + self.constructor.name
    }
    system.register(Adder, system.spawn(actor(Adder, () => ({ add }))))`,
  '/page.js': `${COMMON}
    const transport = portTransport('port://page')
    const remove = transport.add(new Worker('/worker.js', { type: 'module' }))
    const system = await createSystem({ name: 'page', transport, seeds: ['port://worker'], heartbeatMs: 100, askTimeoutMs: 60_000 })
    const adder = await system.find(Adder)
    const sum = await adder.ask('add', [2, 3])
    const last = adder.ask('add', [0, 0]).catch((error) => error.reason)
    setTimeout(remove, 100)
    document.title = sum + ', then ' + (await last)`,
}

test('a page asks an actor in its Web Worker, which blocks for longer than the heartbeats allow', async (t) => {
  const scripts = new Map<string, string>()
  for (const [path, contents] of Object.entries(SOURCES)) {
    const stdin = { contents, resolveDir: import.meta.dirname }
    const { outputFiles } = await build({
      stdin,
      bundle: true,
      format: 'esm',
      conditions: ['@troupe/source'],
      write: false,
    })
    scripts.set(path, outputFiles[0]!.text)
  }
  const server = createServer(({ url = '' }, response) => {
    response.setHeader('content-type', scripts.has(url) ? 'text/javascript' : 'text/html')
    response.end(scripts.get(url) ?? '<script type="module" src="/page.js"></script>')
  })
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve))
  t.teardown(() => server.close())
  const browser = await chromium.launch({ executablePath: process.env.CHROMIUM!, args: ['--no-sandbox'] })
  t.teardown(() => browser.close())
  const page = await browser.newPage()
  page.on('pageerror', (error) => t.log(error))

  await page.goto(`http://127.0.0.1:${(server.address() as AddressInfo).port}`)
  await page.waitForFunction('document.title !== ""', null, { timeout: 120_000 })

  t.is(await page.title(), '5 in a DedicatedWorkerGlobalScope, then link-lost')
})
