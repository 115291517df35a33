// `npm run check:deployment`: behind nginx with its default settings, three nodes restart in turn, while a script adds 2,000 jobs and
// ten tabs of Chromium each follow twenty entities. The second node is killed, and the others stop gracefully. Both clients have
// default options.
import assert from 'node:assert/strict'
import { spawn, spawnSync } from 'node:child_process'
import { chmodSync, existsSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import { bundlePrograms } from '@troupe/test-tools/bundle-programs'
import { freePort } from '@troupe/test-tools/free-port'
import { build } from 'esbuild'
import { httpClient } from '../../../packages/server/src/http-client/client.ts'
import { startProcesses } from '../../../packages/server/src/index.ts'

const JOBS = 2_000
const TABS = 10
const COUNTERS = 20
const PRODUCERS = 8
const PATIENCE_MS = 90_000

const PAGE = `
  import { httpClient } from './http-client/client.ts'
  const counters = httpClient('/troupe').entities('counter')
  Object.assign(window, { counters, counts: [], errors: [] })
  for (let i = 0; i < ${COUNTERS}; i++) follow(i).catch((error) => errors.push(String(error)))
  async function follow(i) {
    for await (const count of counters.get(String(i)).follow('count')) counts[i] = count
  }`

const executablePath = process.env.CHROMIUM ?? '/usr/bin/chromium'
if (spawnSync('nginx', ['-v']).status !== 0 || !existsSync(executablePath)) {
  console.log('deployment: SKIPPED, it needs nginx on the path, and Chromium at /usr/bin/chromium or in CHROMIUM')
  process.exit(0)
}

const sources = fileURLToPath(new URL('../../../packages/server/src', import.meta.url))
const folder = mkdtempSync(join(tmpdir(), 'troupe-deployment-'))
const cleanups = [() => rmSync(folder, { recursive: true, force: true, maxRetries: 5 })]
try {
  const cluster = await startNodes()
  const url = await startNginx(cluster)
  const tabs = await openTabs(url)
  await deploy(cluster, url, tabs)
} finally {
  for (const cleanup of cleanups.reverse()) await cleanup()
}

async function deploy(cluster, url, tabs) {
  const startMs = performance.now()
  const troupe = httpClient(`${url}/troupe`)
  const errors = []
  let next = 0
  let slowestMs = 0
  /** Each restart has its share of the jobs, so that none happens without load. */
  let limit = 0
  const produce = async () => {
    while (next < JOBS) {
      await sleep(next < limit ? 100 : 500)
      if (next >= JOBS) return
      const sinceMs = performance.now()
      await troupe
        .queue('work')
        .add(next++)
        .catch((error) => errors.push(String(error)))
      slowestMs = Math.max(slowestMs, performance.now() - sinceMs)
    }
  }
  const producing = Promise.all(Array.from({ length: PRODUCERS }, produce))
  for (const [index, node] of cluster.processes.entries()) {
    limit = 400 * (index + 1)
    await until('the jobs before a restart', () => next >= limit - 200)
    const signal = index === 1 ? 'SIGKILL' : 'SIGTERM'
    const from = next
    await node.kill(signal)
    await node.restart()
    await node.waitFor(/serving/)
    console.log(`${node.name} has restarted after ${signal}, during the jobs ${from} to ${next}`)
    assert.ok(from < JOBS, 'the jobs have ended before this restart')
    // The other tabs have used the connection of the oldest one. It now follows that of another one.
    if (index === 0) await tabs[0].reload()
  }
  limit = JOBS
  await producing
  assert.deepEqual(errors, [])

  const isCurrent = (tab) =>
    tab.evaluate(() => counts.reduce((sum, count) => sum + count, 0)).then((sum) => sum >= JOBS)
  for (const tab of tabs) await until('a tab with all counts', () => isCurrent(tab))
  for (const tab of tabs) {
    const seen = await tab.evaluate(async () => ({ counts, errors, asked: await counters.get('0').ask('count') }))
    assert.deepEqual(seen, { counts: Array(COUNTERS).fill(JOBS / COUNTERS), errors: [], asked: JOBS / COUNTERS })
  }
  const counters = troupe.entities('counter')
  const done = await Promise.all(Array.from({ length: COUNTERS }, (_, i) => counters.get(String(i)).ask('jobs')))
  assert.deepEqual(
    done.flat().sort((a, b) => a - b),
    Array.from({ length: JOBS }, (_, job) => job),
  )
  assert.deepEqual(cluster.crashes, [])
  await until('one connection for all tabs', () => tabs.reduce((sum, { streams }) => sum + streams.size, 0) === 1)
  const seconds = (ms) => (ms / 1_000).toFixed(1)
  console.log(`deployment: holds. No error, ${JOBS} jobs once each, ${TABS} tabs up to date over 1 connection`)
  console.log(`${seconds(performance.now() - startMs)} s in all; the slowest add took ${seconds(slowestMs)} s`)
}

async function startNodes() {
  const { outputFiles } = await build({ stdin: { contents: PAGE, resolveDir: sources }, bundle: true, write: false })
  writeFileSync(join(folder, 'page.html'), `<title>counters</title><script>${outputFiles[0].text}</script>`)
  const programs = await bundlePrograms([join(sources, 'testing/deployment-main.ts')])
  cleanups.push(() => programs.remove())
  const env = { PAGE: join(folder, 'page.html'), COUNTERS: String(COUNTERS), ROW_MEMORY_MIB: 'all', NODE_OPTIONS: '' }
  const cluster = await startProcesses(programs.path('deployment-main.ts'), ['a', 'b', 'c'], {
    env,
    execArgv: [],
    log: false,
  })
  cleanups.push(() => cluster.stop())
  for (const node of cluster.processes) await node.waitFor(/serving/)
  return cluster
}

/** The configuration has only paths and addresses. So nginx buffers, speaks HTTP/1.0 to the nodes, and balances each request. */
async function startNginx(cluster) {
  const port = await freePort()
  const temporary = ['client_body', 'proxy', 'fastcgi', 'uwsgi', 'scgi'].map((name) => `${name}_temp_path ${name};`)
  const upstreams = cluster.processes.map(({ url }) => `server ${new URL(url).host};`)
  const server = `server { listen 127.0.0.1:${port}; location / { proxy_pass http://nodes; } }`
  const http = `http { access_log off; ${temporary.join(' ')} upstream nodes { ${upstreams.join(' ')} } ${server} }`
  writeFileSync(join(folder, 'nginx.conf'), `daemon off; pid nginx.pid; error_log error.log; events {} ${http}`)
  // Its workers may run as another user.
  chmodSync(folder, 0o755)
  const nginx = spawn('nginx', ['-p', folder, '-c', 'nginx.conf', '-e', 'error.log'], { stdio: 'inherit' })
  cleanups.push(() => nginx.kill())
  const url = `http://127.0.0.1:${port}`
  await until('nginx', () =>
    fetch(url).then(
      ({ ok }) => ok,
      () => false,
    ),
  )
  return url
}

async function openTabs(url) {
  const { chromium } = createRequire(new URL('../../../examples/', import.meta.url))('playwright-core')
  const browser = await chromium.launch({ executablePath, args: ['--no-sandbox'] })
  cleanups.push(() => browser.close())
  const context = await browser.newContext()
  context.setDefaultTimeout(PATIENCE_MS)
  const tabs = []
  while (tabs.length < TABS) {
    const streams = new Set()
    const tab = Object.assign(await context.newPage(), { streams })
    tab.on('request', (request) => request.url().includes('/troupe/') && streams.add(request))
    for (const event of ['requestfinished', 'requestfailed']) tab.on(event, (request) => streams.delete(request))
    tab.on('framenavigated', () => streams.clear())
    await tab.goto(url)
    await until('the first values of a tab', () => tab.evaluate((all) => Object.keys(counts).length === all, COUNTERS))
    tabs.push(tab)
  }
  return tabs
}

async function until(what, holds) {
  for (const endMs = performance.now() + PATIENCE_MS; !(await holds()); await sleep(100))
    assert.ok(performance.now() < endMs, `waited in vain for ${what}`)
}
