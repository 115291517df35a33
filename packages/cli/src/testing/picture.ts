// `npm run picture -- FILE`: the dashboard a moment after a storage node was killed, as docs/dashboard.png shows it.
// That file ships with the package, so reduce a new one to a palette of 256 colours.
import { randomBytes } from 'node:crypto'
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { serveConsole } from '@troupe/console'
import { GatewayClient } from '@troupe/files/internal'
import { chromium } from 'playwright-core'
import { startProcessCluster } from '../demo/process-cluster.ts'

const { CHROMIUM = '/usr/bin/chromium' } = process.env
const [file = 'docs/dashboard.png'] = process.argv.slice(2)
const folder = await mkdtemp(join(tmpdir(), 'troupe-picture-'))
const cluster = await startProcessCluster({ folder, size: 5, port: 0, log: false })
const browser = await chromium.launch({ executablePath: CHROMIUM, args: ['--no-sandbox', '--disable-dev-shm-usage'] })
try {
  const { link } = await serveConsole(cluster.observer)
  const page = await browser.newPage({ viewport: { width: 1_100, height: 695 }, deviceScaleFactor: 1.5 })
  await page.goto(link)
  const client = new GatewayClient(cluster.url)
  let isOver = false
  const storing = (async () => {
    for (let i = 0; !isOver; i++) await client.put(`picture/${i}`, [randomBytes(1_000_000)], 1_000_000).catch(() => {})
  })()
  await page.waitForTimeout(15_000)
  await cluster.kill('s3')
  await page.locator('.node.unreachable').waitFor()
  await page.screenshot({ path: file })
  isOver = true
  await storing
  client.close()
} finally {
  await browser.close()
  await cluster.stop()
  await rm(folder, { recursive: true, force: true, maxRetries: 5 })
}
console.log(`drew ${file}`)
