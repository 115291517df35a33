import test, { type ExecutionContext } from 'ava'
import { chromium, type Page } from 'playwright-core'
import { read, type TestCluster, testCluster } from '../nodes/test-cluster.ts'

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
  const args = ['--no-sandbox', '--disable-dev-shm-usage']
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
    data.items.add(new File([${JSON.stringify(content)}], ${JSON.stringify(name)}))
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
})
