// `npm run check:next` copies this test into the folder `test` of its project, because it edits the project's sources.
import assert from 'node:assert/strict'
import { readFileSync, writeFileSync } from 'node:fs'
import { test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { noBrowser, startApp } from './browser.ts'
import { paymentRequest } from './provider.ts'
import { addTask, mailTo, NEXT, presence, signIn } from './steps.ts'

const ADA = 'ada@example.org'
const LIMIT_MS = 2_000
const TENANT = 'src/tenant.ts'

function edit(file, from, to) {
  const text = readFileSync(file, 'utf8')
  assert.ok(text.includes(from), `${file} lacks ${from}`)
  writeFileSync(file, text.replace(from, to))
}

test('next dev serves saved handlers with the same data, and open pages continue', { skip: noBrowser }, async (t) => {
  const app = await startApp(t, { args: [NEXT, 'dev', '--hostname', '127.0.0.1'] })
  const [server] = app.nodes
  try {
    const page = await signIn(t, app, 'acme', ADA)
    await presence(page, ADA)
    await addTask(page, 'tea')
    await page.getByText('1 of 3').waitFor()
    await page.getByLabel('New task').fill('a draft')
    const titled = (title) => `tasks: tasks.map((task) => ({ ...task, title: task.title + '${title}' })), online }`

    await t.test('an open page shows the new handler within two seconds, and keeps its draft', async (t) => {
      const timesMs = []
      for (let i = 1; i <= 5; i++) {
        const startedMs = Date.now()
        edit(TENANT, i === 1 ? 'tasks, online }' : titled(` ${i - 1}`), titled(` ${i}`))
        await page.waitForFunction((title) => document.body.textContent.includes(title), `tea ${i}`, { polling: 20 })
        timesMs.push(Date.now() - startedMs)
        await sleep(1_000)
      }
      t.diagnostic(`from the save to the page: ${timesMs.join(', ')} ms`)
      assert.ok(timesMs.toSorted((a, b) => a - b)[2] < LIMIT_MS, 'the median is too high')
      assert.equal(await page.getByLabel('New task').inputValue(), 'a draft')
    })

    await t.test('a newly exposed message needs no restart, and neither does its withdrawal', async () => {
      const answers = async (status) => {
        const post = () =>
          page.request.post(`${app.url}/troupe/entities/tenant/acme/enter`, {
            data: JSON.stringify(ADA),
            headers: { 'content-type': 'application/json' },
          })
        for (const untilMs = Date.now() + 60_000; (await post()).status() !== status; await sleep(100))
          assert.ok(Date.now() < untilMs, `the status is not ${status}`)
      }
      await answers(404)
      edit('src/access.ts', 'board: true,', 'board: true, enter: true,')
      await answers(200)
      edit('src/access.ts', 'board: true, enter: true,', 'board: true,')
      await answers(404)
    })

    await t.test('a webhook gets the new workflow without an open page', async () => {
      await page.goto('about:blank')
      edit('src/subscription.ts', "'Your receipt'", "'Thank you'")
      await sleep(LIMIT_MS)
      await fetch(paymentRequest(app.url, { id: 'first', team: 'acme' }, 'only-for-development'))
      await mailTo(app, ADA, 'Thank you')
    })

    await t.test('the node outlives a syntax error', async () => {
      edit(TENANT, 'board: query(', 'board: query((')
      await sleep(LIMIT_MS)
      assert.equal((await page.request.get(app.url)).status(), 500)
      edit(TENANT, 'board: query((', 'board: query(')
      await sleep(LIMIT_MS)
      await page.goto(app.url)
      await presence(page, ADA)
      await addTask(page, 'milk')
      await page.getByText('2 of 500').waitFor()
      assert.equal(server.output.match(/^dashboard: /gm).length, 1, server.output)
    })

    await t.test('a restart keeps the data', async () => {
      await page.goto('about:blank')
      await server.kill('SIGTERM')
      await server.start()
      await page.goto(app.url)
      await page.getByText('milk 5').waitFor()
    })
  } finally {
    // SIGKILL would leave the child process of `next dev` running.
    await server.kill('SIGTERM')
  }
})
