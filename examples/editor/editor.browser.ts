import test from 'ava'
import { chromium, type Page } from 'playwright-core'
import { PASSWORD, startServers } from './server-process.ts'

test('two people sign in, see each other, and edit one text', async (t) => {
  const args = ['--no-sandbox', '--disable-dev-shm-usage']
  const browser = await chromium.launch({ executablePath: process.env.CHROMIUM!, args })
  t.teardown(() => browser.close())
  const [server] = await startServers(t, 1)
  const visit = async (name: string, password: string): Promise<Page> => {
    const page = await browser.newPage()
    await page.goto(server!.url)
    await page.fill('#name', name)
    await page.fill('#password', password)
    await page.press('#password', 'Enter')
    return page
  }
  const shows = (page: Page, text: string): Promise<unknown> =>
    page.waitForFunction(`document.getElementById('text').value === ${JSON.stringify(text)}`)

  await (await visit('Stranger', 'coffee')).getByText('wrong password').waitFor()
  const ada = await visit('Ada', PASSWORD)
  const grace = await visit('<Grace>', PASSWORD)
  await ada.fill('#text', 'tea 🍵')
  await shows(grace, 'tea 🍵')
  await grace.fill('#text', 'green\ntea 🍶')
  await grace.press('#text', 'End')
  await shows(ada, 'green\ntea 🍶')
  await ada.getByText('(line 2)').waitFor()

  t.is(await ada.textContent('#people'), 'Here: <Grace> (line 2), Ada (line 1)')
})
