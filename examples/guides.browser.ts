// docs/guides/react.md, as its reader runs it.

import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { freePort } from '@troupe/test-tools/free-port'
import { nodeOptions } from '@troupe/test-tools/node-options'
import { codeOf, projectOf } from '@troupe/test-tools/page-code'
import test from 'ava'
import { build } from 'esbuild'
import { chromium } from 'playwright-core'

test('a vote in one tab of the React guide appears in another tab', async (t) => {
  const cwd = projectOf(t, codeOf('docs/guides/react.md').files)
  await build({
    absWorkingDir: cwd,
    entryPoints: ['page.tsx'],
    outfile: 'page.js',
    bundle: true,
    format: 'esm',
    jsx: 'automatic',
    conditions: ['@troupe/source'],
  })
  const port = await freePort()
  const env = { ...process.env, PORT: String(port) }
  const server = spawn(process.execPath, [...nodeOptions, 'main.ts'], {
    cwd,
    env,
    stdio: ['ignore', 'pipe', 'inherit'],
  })
  const ended = once(server, 'close')
  t.teardown(async () => {
    server.kill('SIGKILL')
    await ended
  })
  await once(server.stdout, 'data')
  const browser = await chromium.launch({ executablePath: process.env.CHROMIUM!, args: ['--no-sandbox'] })
  t.teardown(() => browser.close())

  const [voter, watcher] = [await browser.newPage(), await browser.newPage()]
  for (const tab of [voter, watcher]) {
    tab.setDefaultTimeout(120_000)
    await tab.goto(`http://127.0.0.1:${port}`)
  }
  await watcher.getByText('You are online.').waitFor()
  await voter.getByText('Tea: 0').click()

  await watcher.getByText('Tea: 1').waitFor()
  t.is(await watcher.getByRole('listitem').textContent(), 'tea')
})
