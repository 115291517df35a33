import assert from 'node:assert/strict'
import { test } from 'node:test'
import { createSystem } from 'troupe/client'
import { entities } from 'troupe/data/client'
import { webSocketTransport } from 'troupe/transport-ws'
import { Room } from '../shared/protocol.ts'
import { noBrowser, startApp } from './browser.ts'
import { cookieOf, linesOf, meet, PASSWORD, say, signUp, submitCredentials } from './steps.ts'

test('two users chat in a browser', { skip: noBrowser }, async (t) => {
  const app = await startApp(t)
  const phone = { viewport: { width: 360, height: 700 } }
  const [ada, bob] = await Promise.all([signUp(t, app.url, 'ada'), signUp(t, app.url, 'bob', phone)])
  await meet(ada, '<b>tea</b>', bob, 'bob')

  await t.test('they see each other, and their text stays text', async () => {
    await ada.getByText('Here now: ada, bob').waitFor()
    const text = `<img src=x onerror="alert(1)"> ${'w'.repeat(200)}`
    await say(ada, text)
    assert.deepEqual(await linesOf(bob, 1), [text])
    assert.equal(await bob.getByRole('heading', { level: 2 }).textContent(), '<b>tea</b>')
    assert.ok(await bob.evaluate(() => document.documentElement.scrollWidth <= innerWidth))
    await bob.getByRole('link', { name: 'All rooms' }).click()
    await ada.getByText('Here now: ada', { exact: true }).waitFor()
    await bob.goBack()
  })

  await t.test('lines that are written offline survive a closed page, and arrive once', async () => {
    const address = bob.url()
    await app.nodes[0]!.kill()
    await bob.getByText('You are offline').waitFor()
    for (const text of ['one', 'two']) await say(bob, text)
    assert.equal(await bob.locator('.pending').count(), 2)
    await bob.goto('about:blank')
    await app.nodes[0]!.start()
    await bob.goto(address)
    for (const page of [ada, bob]) assert.deepEqual((await linesOf(page, 3)).slice(1), ['one', 'two'])
  })

  await t.test('the history loads in pages', async (t) => {
    const seeds = [`${app.url.replace('http', 'ws')}/troupe`]
    const bot = await createSystem({ name: 'bot', transport: webSocketTransport(), seeds, token: await cookieOf(ada) })
    t.after(() => bot.stop())
    const tea = entities(bot, Room).get('ada/<b>tea</b>')
    const texts = Array.from({ length: 70 }, (_, i) => `line ${i}`)
    for (const text of texts) await tea.ask('say', { id: text, text }, { id: text, timeoutMs: 60_000 })
    await bob.reload()
    assert.deepEqual(await linesOf(bob, 50), texts.slice(-50))
    await bob.getByRole('button', { name: 'Show earlier messages' }).click()
    assert.deepEqual(await linesOf(bob, 73), await linesOf(ada, 73))
  })

  await t.test('signing out ends the session in all its tabs, and only the password starts a new one', async () => {
    const cookie = await cookieOf(ada)
    const otherTab = await ada.context().newPage()
    await otherTab.goto(ada.url())
    await linesOf(otherTab, 50)
    await ada.getByRole('button', { name: 'Sign out' }).click()
    await otherTab.getByRole('button', { name: 'Sign in' }).waitFor()
    assert.equal(await (await fetch(`${app.url}/session`, { headers: { cookie } })).json(), null)

    await submitCredentials(otherTab, 'bob', 'not the password')
    await otherTab.getByText('The name or the password is wrong.').waitFor()
    await submitCredentials(otherTab, 'ada', PASSWORD)
    await linesOf(otherTab, 50)
  })
})
