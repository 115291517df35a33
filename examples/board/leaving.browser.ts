import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { fileURLToPath } from 'node:url'
import { actor, createSystem, protocol } from '@troupe/core'
import { webSocketTransport } from '@troupe/transport-ws'
import test from 'ava'
import { build } from 'esbuild'
import { chromium } from 'playwright-core'

const Diary = protocol<{ note: (text: string) => void }>('diary')

test('a message arrives when a tab sends it in a listener of pagehide, also after its goodbye', async (t) => {
  const { outputFiles } = await build({
    entryPoints: [fileURLToPath(new URL('page/leaving.ts', import.meta.url))],
    bundle: true,
    format: 'esm',
    target: 'es2022',
    conditions: ['@troupe/source'],
    write: false,
  })
  const web = createServer((_, response) => {
    response.writeHead(200, { 'content-type': 'text/html' })
    response.end(`<script type="module">${outputFiles[0]!.text}</script>`)
  }).listen(0, '127.0.0.1')
  await once(web, 'listening')
  const origin = `http://127.0.0.1:${(web.address() as AddressInfo).port}`
  const transport = webSocketTransport({ port: 0, origins: [origin], insecure: true })
  const server = await createSystem({ name: 'server', transport, expose: [Diary] })
  const browser = await chromium.launch({ executablePath: process.env.CHROMIUM!, args: ['--no-sandbox'] })
  t.teardown(async () => {
    await browser.close()
    web.close()
    await server.stop()
  })

  for (const leave of ['close', 'navigate'] as const) {
    const notes: string[] = []
    const diary = server.spawn(actor(Diary, () => ({ note: (text) => void notes.push(text) })))
    server.register(Diary, diary)
    const page = await browser.newPage()
    await page.goto(`${origin}/?server=${server.address}`)
    await page.waitForFunction('document.title === "ready"')
    const isDown = new Promise<void>((resolve) => {
      const end = server.events.subscribe(({ type }) => {
        if (type !== 'peer-down') return
        end()
        resolve()
      })
    })

    await (leave === 'close' ? page.close() : page.goto('about:blank'))
    await isDown
    while (notes.length < 2) await new Promise((resolve) => setTimeout(resolve, 10))

    t.deepEqual(notes, ['before', 'after'], leave)
    await server.stop(diary)
  }
})
