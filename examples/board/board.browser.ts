import test, { type ExecutionContext } from 'ava'
import { type Browser, chromium, type Page } from 'playwright-core'
import { type Servers, startServers } from './servers.ts'

const GRACE_MS = 3_000
/** How long a page may take over anything, on a machine that does much else. */
const PATIENCE = { timeout: 50_000 }

const CONNECTED = '#status:not([data-server=""])'

/** A tab, and what went wrong in it. */
interface Tab {
  readonly page: Page
  readonly errors: string[]
}

/** Three server processes, and a browser whose tabs are nodes. */
class Stage {
  readonly servers: Servers
  readonly browser: Browser

  private constructor(servers: Servers, browser: Browser) {
    this.servers = servers
    this.browser = browser
  }

  static async start(t: ExecutionContext, graceMs = GRACE_MS): Promise<Stage> {
    const { CHROMIUM } = process.env
    if (CHROMIUM === undefined) throw new Error('npm run test:browser looks for a browser, and says where it is')
    // Containers run as root, and have little shared memory.
    const args = ['--no-sandbox', '--disable-dev-shm-usage']
    // Playwright takes from a browser what others have: pages that are kept for whoever goes back to them.
    const ignoreDefaultArgs = ['--disable-back-forward-cache']
    const browser = await chromium.launch({ executablePath: CHROMIUM, args, ignoreDefaultArgs, ...PATIENCE })
    t.teardown(() => browser.close())
    const servers = await startServers({ port: 0, graceMs })
    t.teardown(() => servers.stop())
    return new Stage(servers, browser)
  }

  async open(name: string, server: number): Promise<Tab> {
    const context = await this.browser.newContext()
    const page = await context.newPage()
    const errors: string[] = []
    page.on('pageerror', (error) => errors.push(error.message))
    await page.goto(`${this.servers.url}/?name=${name}&server=${server}`, PATIENCE)
    // A tab whose server answers late, as on a busy machine, goes on through another one.
    while ((await page.locator(CONNECTED).getAttribute('data-server', PATIENCE)) !== 'abc'[server])
      await page.reload(PATIENCE)
    return { page, errors }
  }
}

async function write({ page }: Tab, text: string): Promise<void> {
  await page.fill('#text', text)
  await page.press('#text', 'Enter')
}

/** Waits until a tab shows a note that the board has. */
async function showsNote({ page }: Tab, by: string, text: string): Promise<void> {
  await shows(page, `#notes li[data-by="${by}"][data-saved="true"] p:text-is("${text}")`)
}

/** Waits until a tab shows these guests and no others. */
async function showsGuests({ page }: Tab, ...names: readonly string[]): Promise<void> {
  const each = names.map((name, i) => `:has(li:nth-child(${i + 1}) :text-is("${name}"))`).join('')
  await shows(page, `#guests${each}:not(:has(li:nth-child(${names.length + 1})))`)
}

async function shows(page: Page, selector: string): Promise<void> {
  await page
    .locator(selector)
    .waitFor(PATIENCE)
    .catch(async () => {
      throw new Error(`there is no ${selector} in time, the page shows:\n${await page.innerText('body')}`)
    })
}

test.serial('two tabs share a board; when the server of one is killed it goes on through another', async (t) => {
  const stage = await Stage.start(t)
  const ada = await stage.open('Ada', 0)
  const grace = await stage.open('Grace', 1)
  for (const tab of [ada, grace]) await showsGuests(tab, 'Ada', 'Grace')

  await write(ada, 'first')
  await write(grace, 'second')
  for (const tab of [ada, grace]) {
    await showsNote(tab, 'Ada', 'first')
    await showsNote(tab, 'Grace', 'second')
  }

  await stage.servers.kill('a')
  await write(ada, 'third')
  for (const tab of [ada, grace]) {
    await showsNote(tab, 'Ada', 'third')
    await showsNote(tab, 'Ada', 'first')
    await showsGuests(tab, 'Ada', 'Grace')
  }
  await shows(ada.page, '#status:not([data-server="a"]):not([data-server=""])')
  t.deepEqual([ada.errors, grace.errors], [[], []])
})

test.serial('a note written without a connection is saved later, and the tab returns without a reload', async (t) => {
  const stage = await Stage.start(t)
  const ada = await stage.open('Ada', 0)
  const grace = await stage.open('Grace', 1)
  await write(ada, 'before')
  await showsNote(grace, 'Ada', 'before')

  let loads = 0
  ada.page.on('load', () => loads++)
  await ada.page.context().setOffline(true)
  await shows(ada.page, '#status.offline')
  await write(ada, 'in a tunnel')
  await shows(ada.page, '#notes li[data-saved="false"] p:text-is("in a tunnel")')
  // Longer than the servers wait: they mark this page as down.
  await showsGuests(grace, 'Grace')
  await ada.page.context().setOffline(false)

  await showsNote(grace, 'Ada', 'in a tunnel')
  await showsNote(ada, 'Ada', 'in a tunnel')
  await showsGuests(grace, 'Ada', 'Grace')
  t.deepEqual([ada.errors, loads], [[], 0])
})

test.serial('a guest edits a note, removes it, and takes that back; long words wrap on a phone', async (t) => {
  const stage = await Stage.start(t)
  const ada = await stage.open('Ada', 0)
  const grace = await stage.open('Grace', 1)
  await grace.page.setViewportSize({ width: 360, height: 740 })
  await write(ada, 'tea')
  await showsNote(grace, 'Ada', 'tea')
  await ada.page.hover('.note')
  await ada.page.click('.note button[aria-label^=Edit]')
  const long = 'x'.repeat(300)
  await ada.page.fill('.note textarea', long)
  await ada.page.press('.note textarea', 'Enter')
  await showsNote(grace, 'Ada', long)
  t.is(await grace.page.evaluate('document.documentElement.scrollWidth'), 360)

  await ada.page.click('.note button[aria-label^=Remove]')
  await shows(grace.page, '.empty strong')
  await ada.page.click('.message button')
  await showsNote(grace, 'Ada', long)
  t.deepEqual([ada.errors, grace.errors], [[], []])
})

test.serial('a guest who goes back to the board can write on it', async (t) => {
  const stage = await Stage.start(t)
  const ada = await stage.open('Ada', 0)
  const { page, errors } = ada
  // It is to be loaded anew, and not to look as if nothing had happened.
  await page.evaluate('document.body.dataset.left = "yes"')
  await page.goto(`${stage.servers.url}/settings.json`)

  await page.evaluate('history.back()')
  await page.locator(`body:not([data-left]) ${CONNECTED}`).waitFor(PATIENCE)
  await showsGuests(ada, 'Ada')
  await write(ada, 'back again')

  await showsNote(ada, 'Ada', 'back again')
  t.deepEqual(errors, [])
})

test.serial('a tab that is closed says goodbye: the others hear of it before the grace', async (t) => {
  const stage = await Stage.start(t, 3_600_000)
  const ada = await stage.open('Ada', 0)

  // A busy browser may end a tab before its goodbye has left: that is what the grace is for.
  let hasLeft = false
  // The page shows only the first five names, so these count down.
  for (let tabs = 8; tabs > 0 && !hasLeft; tabs--) {
    const { page } = await stage.open(`Guest${tabs}`, 1)
    const guest = ada.page.locator(`#guests :text-is("Guest${tabs}")`)
    await guest.waitFor(PATIENCE)
    await page.close()
    hasLeft = await guest.waitFor({ state: 'detached', timeout: 8_000 }).then(
      () => true,
      () => false,
    )
  }

  t.true(hasLeft)
  t.deepEqual(ada.errors, [])
})

test.serial('the others hear of a tab that has crashed only after the grace', async (t) => {
  const stage = await Stage.start(t)
  const ada = await stage.open('Ada', 0)
  const linus = await stage.open('Linus', 1)
  await showsGuests(ada, 'Ada', 'Linus')
  const session = await linus.page.context().newCDPSession(linus.page)

  const crashedMs = performance.now()
  // The page is gone before it could answer.
  void session.send('Page.crash').catch(() => {})
  await showsGuests(ada, 'Ada')

  const silenceMs = performance.now() - crashedMs
  t.true(silenceMs > GRACE_MS - 500, `${silenceMs} ms`)
  t.deepEqual(ada.errors, [])
})
