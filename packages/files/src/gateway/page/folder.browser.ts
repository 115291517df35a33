import test, { type ExecutionContext } from 'ava'
import { chromium, type Page } from 'playwright-core'
import { read, type TestCluster, testCluster } from '../../testing/test-cluster.ts'
import { startGateway } from '../gateway.ts'

/** How long a page may take over anything, on a machine that does much else. */
const PATIENCE = { timeout: 50_000 }

interface Stage extends TestCluster {
  readonly page: Page
}

/** A browser that shows a folder with these files in it. */
async function stage(t: ExecutionContext, names: readonly string[], width: number): Promise<Stage> {
  const { CHROMIUM } = process.env
  if (CHROMIUM === undefined) throw new Error('npm run test:browser looks for a browser, and says where it is')
  const started = await testCluster(t)
  for (const name of names) await started.client.put(`docs/${name}`, [Buffer.from(name)], null)
  const args = [
    '--no-sandbox',
    '--no-proxy-server',
    '--disable-dev-shm-usage',
    '--host-resolver-rules=MAP other.example 127.0.0.1',
  ]
  const browser = await chromium.launch({ executablePath: CHROMIUM, args, ...PATIENCE })
  t.teardown(() => browser.close())
  const page = await browser.newPage({ viewport: { width, height: 800 } })
  page.on('pageerror', (error) => t.fail(error.message))
  await page.goto(`${started.cluster.url}/docs/`, PATIENCE)
  return { ...started, page }
}

/** Drops a new file on the page. */
async function drop(page: Page, name: string, content: string): Promise<void> {
  const dataTransfer = await page.evaluateHandle(`(() => {
    const data = new DataTransfer()
    data.items.add(new File([${JSON.stringify(content)}], ${JSON.stringify(name)}, { lastModified: 1500 }))
    return data
  })()`)
  await page.dispatchEvent('body', 'drop', { dataTransfer })
}

test.serial('a dropped file is stored, and replaces another one only if somebody says so', async (t) => {
  const { page, client } = await stage(t, ['old.txt'], 1_000)

  await drop(page, 'new & <b>.txt', 'new')
  await page.locator('td a:text-is("new & <b>.txt")').waitFor(PATIENCE)
  t.is((await read(client, 'docs/new & <b>.txt')).toString(), 'new')

  await drop(page, 'old.txt', 'replaced')
  const replace = page.locator('button:text-is("Replace")')
  await replace.waitFor(PATIENCE)
  t.is((await read(client, 'docs/old.txt')).toString(), 'old.txt')
  await Promise.all([page.waitForEvent('load', PATIENCE), replace.click(PATIENCE)])
  t.is((await read(client, 'docs/old.txt')).toString(), 'replaced')
})

test.serial('the page creates a folder, and a file that is dropped there keeps its time', async (t) => {
  const { page, client } = await stage(t, ['taken'], 360)
  const odd = '<b> #?%'
  await page.click('#create')
  for (const [name, refusal] of [
    ['taken', 'already exists'],
    ['..', 'cannot be'],
    ['a/b', 'That failed'],
  ]) {
    await page.fill('#name', name)
    await page.click('#confirm')
    await page.locator(`#refusal:text("${refusal}")`).waitFor(PATIENCE)
  }
  await page.fill('#name', odd)
  await Promise.all([page.waitForEvent('load', PATIENCE), page.click('#confirm')])
  await Promise.all([page.waitForEvent('load', PATIENCE), page.click('td.folder a')])
  await drop(page, 'a', 'a')
  await page.locator('td a').waitFor(PATIENCE)

  t.is((await client.head(`docs/${odd}/a`))['x-oc-mtime'], '1.5')
})

test.serial('a dropped folder is stored without its unreadable file, which the page names', async (t) => {
  const { page, client } = await stage(t, ['old.txt'], 1_000)
  await page.evaluate(`{
    const entries = [
      { isFile: true, fullPath: '/d/bad', file: (_, reject) => reject(new Error('no access')) },
      { isFile: true, fullPath: '/d/good', file: (resolve) => resolve(new File(['good'], 'good')) },
    ]
    const createReader = () => ({ readEntries: (resolve) => resolve(entries.splice(0)) })
    void (DataTransferItem.prototype.webkitGetAsEntry = () => ({ fullPath: '/d', createReader }))
  }`)

  await drop(page, 'd', '')

  await page.getByText('d/bad was not stored: no access').waitFor(PATIENCE)
  await page.getByText('1 of 1 file stored').waitFor(PATIENCE)
  t.is((await read(client, 'docs/d/good')).toString(), 'good')
})

test.serial('a stored page or image runs no script, and has no access to the gateway', async (t) => {
  const { page, client, cluster } = await stage(t, [], 1_000)
  const script = '<script>document.documentElement.id = "ran"</script>'
  const files = { 'a.html': script, 'a.svg': `<svg xmlns="http://www.w3.org/2000/svg">${script}</svg>` }
  for (const [name, content] of Object.entries(files)) {
    await client.put(name, [Buffer.from(content)], null)
    await page.goto(`${cluster.url}/${name}`, PATIENCE)
    t.deepEqual(await page.evaluate('[document.documentElement.id, origin]'), ['', 'null'], name)
  }
})

test.serial('on a phone the page is as wide as the screen, shows the state of the replicas, and sorts', async (t) => {
  const { page } = await stage(t, ['a', 'b', `${'long'.repeat(50)}.txt`], 360)

  await page.locator('#health:text("replicas"):text("on 5 storage nodes")').waitFor(PATIENCE)
  t.is(await page.evaluate('document.documentElement.scrollWidth'), 360)
  await page.locator('th a:text-is("Size")').click(PATIENCE)
  await page.locator('th[aria-sort="ascending"] a:text-is("Size")').waitFor(PATIENCE)
  await page.locator('th a:text-is("Size")').click(PATIENCE)
  await page.locator('th[aria-sort="descending"]').waitFor(PATIENCE)
  t.true((await page.locator('td a').first().textContent())!.startsWith('long'))

  await page.route(/\?cluster$/, (route) => route.fulfill({ json: { nodes: [{}], lost: { count: 2 } } }))
  await page.reload(PATIENCE)
  await page.locator('#health.damaged:text("Lost files: 2")').waitFor(PATIENCE)
})

test.serial('the page renames and deletes behind a password, replaces nothing, and shows names as text', async (t) => {
  const odd = '<img src=x> "#?%.txt'
  const { page, client, cluster } = await stage(t, ['a', 'sub/b'], 1_000)
  const gateway = await startGateway(cluster.files, { port: 0, password: 'secret' })
  t.teardown(() => gateway.close())
  await page.goto(`${gateway.url.replace('//', '//me:secret@')}/docs/`, PATIENCE)
  const choose = (row: number, action: string) => page.locator(`td button:text-is("${action}")`).nth(row).click()
  const confirm = () => Promise.all([page.waitForEvent('load', PATIENCE), page.click('#confirm')])
  const names = () => page.locator('td a').allTextContents()

  await choose(1, 'Rename')
  await page.fill('#name', 'sub')
  await page.click('#confirm')
  await page.locator('#refusal:text("already exists")').waitFor(PATIENCE)
  await page.fill('#name', odd)
  await confirm()
  await choose(0, 'Rename')
  await page.fill('#name', 'other')
  await confirm()
  t.deepEqual(await names(), ['other/', odd])

  await choose(1, 'Delete')
  t.is(await page.textContent('#question'), `Delete “${odd}”?`)
  await page.click('#cancel')
  await choose(0, 'Delete')
  await confirm()
  t.deepEqual(await names(), [odd])
  await choose(0, 'Delete')
  await confirm()
  t.is(new URL(page.url()).pathname, '/')

  await client.put('a.html', [Buffer.from('<script>fetch("/a.html", { method: "DELETE" })</script>')], null)
  await page.goto(`${gateway.url}/a.html`, PATIENCE)
  t.deepEqual(await page.evaluate('[document.scripts.length, origin]'), [1, 'null'])
  await t.notThrowsAsync(client.head('a.html'))
})

test.serial('a page whose own name points to this machine reads and deletes nothing', async (t) => {
  const { page, client, cluster } = await stage(t, ['a'], 1_000)
  const site = cluster.url.replace('127.0.0.1', 'other.example')
  // The refusal has the origin of that site, as its own page had before the change of its address.
  t.is((await page.goto(`${site}/docs/`, PATIENCE)).status(), 403)
  const statusOf = (method) => page.evaluate(`fetch('/docs/a', { method: '${method}' }).then(({ status }) => status)`)

  t.deepEqual([await statusOf('GET'), await statusOf('DELETE')], [403, 403])
  await t.notThrowsAsync(client.head('docs/a'))
})
