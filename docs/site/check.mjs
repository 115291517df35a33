// Tries the built site in Chromium, as a reader does. `npm run docs -- --check` builds the site first; `node docs/site/check.mjs` uses the
// last build. Set CHROMIUM if the browser is not /usr/bin/chromium.
import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { chromium } from 'playwright-core'
import { preview } from 'vite'

const DESKTOP = { width: 1280, height: 800 }
const PHONE = { width: 390, height: 844 }
/** Each search, with the page that must be its first result. */
const SEARCHES = {
  'worker thread': '/guides/threads.html',
  'custom eviction policy': '/guides/eviction.html',
  'active-active': '/guides/replication.html',
  'delete user data': '/guides/erasure.html',
  'spawn child actor': '/guides/children.html',
  deploy: '/operate/deploy.html',
  Prisma: '/guides/transactions.html',
  PeakEwmaOptions: '/api/troupe/strategies/balancing.html',
}

const site = fileURLToPath(new URL('.', import.meta.url))
const dist = join(site, 'dist')
const server = await preview({ root: site, preview: { host: '127.0.0.1', port: 0 } })
const baseURL = `http://127.0.0.1:${server.httpServer.address().port}`
const executablePath = process.env.CHROMIUM ?? '/usr/bin/chromium'
const browser = await chromium.launch({ executablePath, args: ['--no-sandbox'] })
try {
  await check('the home page fits one screen', { viewport: DESKTOP }, homeFaults)
  await check('searches lead first to their pages', { viewport: DESKTOP }, searchFaults)
  // The pages are complete without scripts, which would take most of the time.
  await check('no page scrolls sideways on a phone', { viewport: PHONE, javaScriptEnabled: false }, widthFaults)
} finally {
  await browser.close()
  await server.close()
}

async function check(title, options, faultsIn) {
  const tab = await browser.newPage({ baseURL, ...options })
  tab.setDefaultTimeout(60_000)
  const faults = []
  tab.on('pageerror', (error) => faults.push(`${tab.url()} throws ${error.message}`))
  for await (const fault of faultsIn(tab)) faults.push(fault)
  await tab.close()
  console.log([`${faults.length === 0 ? 'ok' : 'FAILED'}: ${title}`, ...faults].join('\n  '))
  if (faults.length > 0) process.exitCode = 1
}

async function* homeFaults(tab) {
  await tab.goto('/', { waitUntil: 'networkidle' })
  for (const part of ['h1', '.program pre', 'figure img', '.way >> nth=0', '.way >> nth=1']) {
    const { y, height } = await tab.locator(`.home ${part}`).boundingBox()
    if (y + height > DESKTOP.height) yield `${part} ends at ${y + height} px`
  }
}

async function* searchFaults(tab) {
  await tab.goto('/', { waitUntil: 'networkidle' })
  await tab.getByRole('button', { name: 'Search' }).click()
  const first = tab.locator('.VPLocalSearchBox a.result').first()
  for (const [words, expected] of Object.entries(SEARCHES)) {
    await tab.locator('.search-input').fill('')
    await first.waitFor({ state: 'detached' })
    await tab.locator('.search-input').fill(words)
    const found = await first.getAttribute('href')
    if (found.split('#')[0] !== expected) yield `"${words}" leads to ${found}, not to ${expected}`
  }
}

async function* widthFaults(tab) {
  const pages = readdirSync(dist, { recursive: true })
    .filter((file) => file.endsWith('.html'))
    .filter((file) => !readFileSync(join(dist, file), 'utf8').includes('<meta http-equiv="refresh"'))
  for (const page of pages) {
    await tab.goto(`/${page}`)
    const width = await tab.evaluate(() => document.documentElement.scrollWidth)
    if (width > PHONE.width) yield `${page} is ${width} px wide`
  }
  console.log(`measured ${pages.length} pages`)
}
