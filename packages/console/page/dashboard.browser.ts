import { once } from 'node:events'
import { createServer, request } from 'node:http'
import type { AddressInfo } from 'node:net'
import { type ActorSystem, actor, alwaysRestart, createSystem, protocol } from '@troupe/core'
import { entities, entity, keyspace, memoryEngine, store } from '@troupe/data'
import { memoryNetwork, memoryTransport } from '@troupe/transport-memory'
import { FinalError, queue, workflow, workflows } from '@troupe/workflows'
import test, { type ExecutionContext } from 'ava'
import { chromium, type Page } from 'playwright-core'
import { appearInConsole, serveConsole } from '../src/index.ts'
import { findUserToken } from '../src/user-token.ts'

/** How long a page may take over anything, on a machine that does much else. */
const PATIENCE = { timeout: 50_000 }
const PATIENCE_OF_ASKS = { timeoutMs: PATIENCE.timeout }

const Reports = protocol<{ make: (ms: number) => void }>('reports')
const reports = actor(Reports, () => ({
  make: (ms) => {
    const endMs = performance.now() + ms
    while (performance.now() < endMs);
  },
}))

interface Stage {
  readonly url: string
  readonly a: ActorSystem
  readonly systems: readonly ActorSystem[]
}

/** Three nodes with a keyspace. On `b` an actor keeps the process busy. */
async function stage(t: ExecutionContext): Promise<Stage> {
  const network = memoryNetwork()
  const start = async (name: string, seeds: readonly string[]): Promise<ActorSystem> => {
    const transport = memoryTransport({ network, address: `memory://${name}` })
    const membership = { minMembers: 2 }
    const system = await createSystem({
      name,
      transport,
      seeds: [...seeds],
      membership,
      log: false,
      supervise: alwaysRestart,
    })
    t.teardown(() => system.stop())
    appearInConsole(system)
    return system
  }
  const a = await start('a', [])
  const b = await start('b', [a.address])
  // As Kubernetes names nodes. Such a name must not widen a page.
  const c = await start('shop-5d8f9c7b6-x2x4z.nodes.default.svc.cluster.local', [a.address])
  for (const system of [a, b, c]) keyspace(system, 'seats', { inMemory: true })
  const slow = b.spawn(reports, { name: 'monthly' })
  b.register(Reports, slow)
  await a.find(Reports)
  const work = (): void => {
    slow.tell('make', 20)
    b.after(50, work)
  }
  work()
  const { url } = await serveConsole(a)
  return { url, a, systems: [a, b, c] }
}

/** The link that a node prints, with the fragment of the address. */
function linkTo(url: string): string {
  const link = new URL(url)
  if (link.pathname === '/') link.searchParams.set('token', findUserToken(Number(link.port))!)
  return link.href
}

async function open(t: ExecutionContext, url: string, width: number): Promise<Page> {
  const { CHROMIUM } = process.env
  if (CHROMIUM === undefined) throw new Error('npm run test:browser looks for a browser, and says where it is')
  const args = ['--no-sandbox', '--disable-dev-shm-usage']
  const browser = await chromium.launch({ executablePath: CHROMIUM, args, ...PATIENCE })
  t.teardown(() => browser.close())
  const page = await browser.newPage({ viewport: { width, height: 800 } })
  page.on('pageerror', (error) => t.fail(error.message))
  // A file that the policy of the page refuses is such a message.
  page.on('console', (message) => message.type() === 'error' && t.fail(message.text()))
  await page.goto(linkTo(url), PATIENCE)
  return page
}

test.serial('three clicks lead from a slow node to the actor that keeps it busy', async (t) => {
  const { url } = await stage(t)
  const page = await open(t, url, 1_280)

  await page.getByRole('row', { name: /^b / }).getByRole('link').click(PATIENCE)
  await page.getByRole('link', { name: 'Busiest' }).click(PATIENCE)
  const first = page.locator('tbody tr').first()
  await first.filter({ hasText: '/user/monthly' }).waitFor(PATIENCE)
  await first.getByRole('link').click(PATIENCE)
  await page.locator('.detail dd', { hasText: 'reports' }).waitFor(PATIENCE)
  t.pass()
})

test.serial('the data page names an engine and its outage, and shows no replicas', async (t) => {
  const system = await createSystem({ name: 'a', log: false })
  t.teardown(() => system.stop())
  const engine = memoryEngine(system.clock)
  store(system, { engine })
  entities(
    system,
    entity(protocol<object>('cart'), () => ({})),
    { inMemory: true },
  )
  const page = await open(t, `${(await serveConsole(system)).url}/#data`, 1_280)

  await page.getByText('stored in the engine in memory').waitFor(PATIENCE)
  await page.getByRole('row', { name: 'a 16' }).waitFor(PATIENCE)
  t.notRegex((await page.locator('main').textContent()) ?? '', /replica|leader/i)
  engine.inject('outage')
  await page.getByText('no node can use the engine in memory').waitFor(PATIENCE)
  await page.getByText('a: the engine in memory has the injected fault').waitFor(PATIENCE)
})

test.serial('the workflows page leads from a status to the timeline of a run, which stays current', async (t) => {
  const system = await createSystem({ name: 'a', log: false })
  t.teardown(() => system.stop())
  const checkout = workflow(protocol<{ run: () => void; decide: () => void }>('checkout'), async (ctx) => {
    await ctx.step('reserve', () => '<b>tea</b>', { undo: () => {} })
    await ctx.waitFor('decide')
    const charge = ({ attempt }: { attempt: number }) =>
      Promise.reject(new (attempt === 1 ? Error : FinalError)('declined'))
    await ctx.step('charge', charge, { attempts: 2, backoff: { minMs: 500 } })
  })
  const checkouts = workflows(system, checkout, { inMemory: true })
  await checkouts.start('order-1', undefined, PATIENCE_OF_ASKS)
  const page = await open(t, (await serveConsole(system)).url, 1_280)

  for (const name of ['Workflows', 'running', 'order-1']) await page.getByRole('link', { name }).click(PATIENCE)
  await page.getByRole('row', { name: /^reserve completed .*"<b>tea<\/b>"/ }).waitFor(PATIENCE)
  await page.getByRole('row', { name: /^decide wait running/ }).waitFor(PATIENCE)
  await checkouts.get('order-1').signal('decide')
  await page.getByRole('row', { name: /^reserve undo completed/ }).waitFor(PATIENCE)
  await page.getByRole('row', { name: /^charge failed .*declined/ }).waitFor(PATIENCE)
  t.is(await page.locator('.timeline rect').count(), 6)
})

test.serial('the queues page shows the counts, the oldest job and the failures', async (t) => {
  const system = await createSystem({ name: 'a', log: false })
  t.teardown(() => system.stop())
  const mails = queue<string>(system, 'mails', { inMemory: true, attempts: 1 })
  await mails.add('ada', { id: 'welcome' })
  const page = await open(t, (await serveConsole(system)).url, 1_280)

  await page.getByRole('link', { name: 'Queues' }).click(PATIENCE)
  await page.getByText(/^welcome, waiting for/).waitFor(PATIENCE)
  mails.work((to) => Promise.reject(new Error(`<b>${to}</b> has no mailbox`)))
  for (const name of ['Latest failures', 'Causes of dead letters'])
    await page.locator('section', { hasText: name }).getByText('<b>ada</b> has no mailbox').waitFor(PATIENCE)
  await page.getByRole('row', { name: /^a 1 0 1 / }).waitFor(PATIENCE)
  t.is(await page.locator('dt:text("Dead letters") + dd').textContent(), '1')
})

test.serial(
  'the first page warns of jobs without a worker, and the queues page says what each job waits for',
  async (t) => {
    const system = await createSystem({ name: 'a', log: false })
    t.teardown(() => system.stop())
    const mails = queue<string>(system, 'mails', { inMemory: true, shards: 1, rateLimit: { max: 1, perMs: 3_600_000 } })
    await mails.add('', { id: '<b>first</b>', group: 'ada', priority: -1 })
    await mails.add('', { id: 'second', group: 'ada' })
    await mails.add('', { id: 'plain' })
    await mails.add('', { id: 'later', delayMs: 3_600_000 })
    const page = await open(t, (await serveConsole(system)).url, 1_280)
    const row = (name: RegExp): Promise<void> => page.getByRole('row', { name }).waitFor(PATIENCE)

    await page.getByText('queue mails has 3 waiting jobs and no worker').waitFor(PATIENCE)
    await page.getByRole('link', { name: 'Queues' }).click(PATIENCE)
    await row(/^plain .* a worker: none is running/)
    mails.work(() => new Promise(() => {}), { stopTimeoutMs: 0 })
    await row(/^second ada \d.* its group, behind <b>first<\/b> \(active\)/)
    await row(/^plain .* a slot of a worker, behind 1 active/)
    mails.work(() => {})
    await row(/^plain .* the rate limit of 1 in/)
    await mails.pause({ forMs: 3_600_000 })
    await row(/^plain .* the end of the pause/)
    await page.getByRole('link', { name: 'delayed' }).click(PATIENCE)
    await page.getByRole('link', { name: 'later' }).click(PATIENCE)
    await page.getByText(/^The job waits for its due time, since \d/).waitFor(PATIENCE)
    t.is(await page.getByText(/^The pause began at \d/).count(), 1)
  },
)

test.serial('the queues page lists, searches and shows jobs, and cancels an active one', async (t) => {
  const system = await createSystem({ name: 'a', log: false })
  t.teardown(() => system.stop())
  const mails = queue<{ to: string }>(system, 'mails', { inMemory: true, attempts: 1, keepMs: 600_000, shards: 1 })
  let signal: AbortSignal | undefined
  mails.work(({ to }, context) => {
    if (context.id !== 'slow') throw Object.assign(new Error(`no mailbox for ${to}`), { status: 550 })
    signal = context.signal
    return new Promise(() => {})
  })
  const fail = async (id: string, to: string) => mails.result(await mails.add({ to }, { id })).catch(() => {})
  await fail('first', '<i>ada</i>')
  await Promise.all(Array.from({ length: 50 }, (_, i) => fail(`later-${i}`, 'bob')))
  await mails.add({ to: 'cy' }, { id: 'slow' })
  const page = await open(t, (await serveConsole(system, { allowActions: true })).url, 1_280)
  page.on('dialog', (dialog) => void dialog.accept())

  await page.getByRole('link', { name: 'Queues' }).click(PATIENCE)
  await page.getByRole('link', { name: 'Next page' }).click(PATIENCE)
  await page.getByRole('link', { name: 'Previous page' }).click(PATIENCE)
  await page.getByLabel('Error contains').fill('ada', PATIENCE)
  await page.keyboard.press('Enter')
  await page.getByRole('link', { name: 'first', exact: true }).click(PATIENCE)
  await page.locator('.detail').getByText('"to": "<i>ada</i>"').waitFor(PATIENCE)
  t.regex((await page.locator('.detail .stack').first().textContent())!, /at .*dashboard\.browser/)
  t.is(await page.getByRole('link', { name: /^later-/ }).count(), 0)

  await page.getByRole('link', { name: 'active', exact: true }).click(PATIENCE)
  await page.getByRole('button', { name: 'Cancel' }).click(PATIENCE)
  await page.locator('dt:text("Active") + dd:text("0")').waitFor(PATIENCE)
  t.true(signal?.aborted)
})

test.serial('the workflows page says why a run waits, and leads to the holder of its slot', async (t) => {
  const system = await createSystem({ name: 'a', log: false })
  t.teardown(() => system.stop())
  const code = workflow(protocol<{ run: () => void }>('import'), (ctx) => ctx.sleep('processing', 7_200_000))
  const imports = workflows(system, code, { inMemory: true, runConcurrency: 1, deadlineMs: 86_400_000 })
  const group = { group: '<b>ada</b>' }
  for (const [id, plan] of Object.entries({ first: group, second: group, later: { delayMs: 10_800_000 } }))
    await imports.start(id, undefined, { ...plan, ...PATIENCE_OF_ASKS })
  await imports.schedule('leap', undefined, { cron: '0 12 29 2 *' })
  const page = await open(t, `${(await serveConsole(system)).url}/#workflows`, 1_280)

  for (const name of [
    /^later .* its delay, which ends in 3 h/,
    /^second .* of the group "<b>ada<\/b>"/,
    /^leap .* active .*20\d\d/,
  ])
    await page.getByRole('row', { name }).waitFor(PATIENCE)
  await page.getByRole('link', { name: 'second' }).click(PATIENCE)
  await page.locator('.detail').getByRole('link', { name: 'first' }).click(PATIENCE)
  await page.getByText('The sleep "processing" ends in 2 h').waitFor(PATIENCE)
  t.is(await page.getByText('Its deadline cancels it in 24 h').count(), 1)
})

test.serial('a blocked run is announced, and its timeline fits on a phone with the longest texts', async (t) => {
  const system = await createSystem({ name: 'a', log: false })
  t.teardown(() => system.stop())
  const undo = () => Promise.reject(new Error('e'.repeat(5_000)))
  const checkout = workflow(protocol<{ run: () => void }>('checkout'), async (ctx) => {
    await ctx.step('s'.repeat(80), () => 'v'.repeat(5_000), { undo, attempts: 1 })
    throw new FinalError('declined')
  })
  await workflows(system, checkout, { inMemory: true }).start('i'.repeat(512), undefined, PATIENCE_OF_ASKS)
  const { url } = await serveConsole(system)
  const page = await open(t, `${url}/#workflows`, 360)
  const overflowOf = (selector: string) => page.locator(selector).evaluate((one) => one.scrollWidth - one.clientWidth)

  for (const name of ['1 blocked', 'iii']) await page.getByRole('link', { name }).click(PATIENCE)
  await page.getByRole('row', { name: /undo running/ }).waitFor(PATIENCE)
  t.deepEqual([await overflowOf('html'), await overflowOf('.scroll:has(.timeline)')], [0, 0])
  t.true((await page.locator('.timeline').boundingBox())!.height < 800)

  await page.setViewportSize({ width: 1_000, height: 800 })
  await page.goto(`${url}/#entities?name=checkout&key=other`)
  page.removeAllListeners('console') // No entity has that key.
  await page.getByRole('row', { name: /^iii/ }).waitFor(PATIENCE)
  t.is(await overflowOf('.scroll:has(.keys)'), 0)
})

test.serial('the map keeps the nodes of a large cluster apart', async (t) => {
  const network = memoryNetwork()
  const systems: ActorSystem[] = []
  for (let i = 0; i < 30; i++) {
    const transport = memoryTransport({ network, address: `memory://${i}` })
    const system = await createSystem({ name: `shop-${i}`, transport, seeds: ['memory://0'], log: false })
    t.teardown(() => system.stop())
    if (i > 0) appearInConsole(system)
    systems.push(system)
  }
  const page = await open(t, (await serveConsole(systems[0]!)).url, 1_280)
  const nodes = page.locator('.map .node')
  await nodes.nth(29).waitFor(PATIENCE)
  const boxes = await nodes.locator('circle:not(.load)').evaluateAll((circles) =>
    circles.map((circle) => {
      const { x, y, width } = circle.getBoundingClientRect()
      return { x, y, width }
    }),
  )
  for (const [i, { x, y, width }] of boxes.entries()) {
    const next = boxes[(i + 1) % boxes.length]!
    t.true(Math.hypot(next.x - x, next.y - y) >= width, `node ${i}`)
  }
})

test.serial('the dashboard shows where the replicas of a keyspace are', async (t) => {
  const { url } = await stage(t)
  const page = await open(t, `${url}/#data`, 1_280)
  await page.getByText('Replicas: complete').waitFor(PATIENCE)
  t.is(await page.getByRole('img', { name: 'current' }).count(), 15) // four shards and their map
  t.is(await page.locator('table.signals tbody tr').count(), 3)
})

test.serial('the first page shows the faults of the verdict, with their text as text', async (t) => {
  const { url, a } = await stage(t)
  const page = await open(t, url, 390)
  const health = page.getByRole('region', { name: 'Health' })
  await health.getByText('Healthy').waitFor(PATIENCE)
  const refuse = () => Promise.reject(new Error('the key <b>of the bucket</b> has expired'))
  const calls = ['listObjects', 'getObjectResponse', 'getMultipartUploadId', 'uploadPart', 'completeMultipartUpload']
  const to = Object.fromEntries([...calls, 'abortMultipartUpload', 'deleteObject'].map((name) => [name, refuse]))
  await store(a).scheduleBackups({ to: to as never, cron: '* * * * * *', keep: 2 })
  await health.getByText('the key <b>of the bucket</b> has expired').waitFor(PATIENCE)
  t.is(await health.locator('li.warning').count(), 1)
  t.true(await page.evaluate(() => document.documentElement.scrollWidth <= innerWidth))
})

test.serial('the first page says what the loss of one more node would do', async (t) => {
  const { url, systems } = await stage(t)
  const page = await open(t, url, 1_280)
  const replicas = page.locator('.figure', { hasText: 'Replicas' })
  await replicas.getByText('tolerates one more failed node').waitFor(PATIENCE)
  await systems[2]!.stop()
  await replicas.getByText('one more failed node stops 4 shards').waitFor(PATIENCE)
  t.pass()
})

test.serial('problems of one kind are one, with the advice of the manual', async (t) => {
  const { url, systems } = await stage(t)
  for (const system of systems) system.spawn(reports, { name: 'yearly' }).tell('mkae' as 'make', 1)
  const page = await open(t, `${url}/#problems`, 1_280)
  const problem = page.getByRole('listitem').filter({ hasText: '"mkae" was not handled' })
  await problem.getByText('What to do').click(PATIENCE)
  await problem.getByText('no handler with that name').waitFor(PATIENCE)
  t.is(await problem.getByRole('link', { name: '/user/yearly' }).count(), 3)
})

test.serial('an entity is found by its key, and shown with its state', async (t) => {
  const { url, systems } = await stage(t)
  const Cart = protocol<{ add: (tea: string) => number; count: () => number }>('carts')
  const cart = entity(Cart, (ctx) => {
    const state = ctx.state({ teas: [] as string[] })
    return { add: (tea) => state.teas.push(tea), count: () => state.teas.length }
  })
  const [carts] = systems.map((system) => entities(system, cart, { inMemory: true }))
  for (const name of ['ada', 'bob']) await carts!.get(name).ask('add', `tea of ${name}`, PATIENCE_OF_ASKS)

  const page = await open(t, `${url}/#data`, 360)
  await page.getByRole('link', { name: 'Entities of carts' }).click(PATIENCE)
  // The page lists entities in memory, and a new cluster may still move their shards.
  const using = setInterval(() => carts!.get('bob').tell('count'), 500)
  await page
    .getByRole('row', { name: /^bob / })
    .waitFor(PATIENCE)
    .finally(() => clearInterval(using))
  await page.getByRole('searchbox').fill('ad', PATIENCE)
  await page.getByRole('row', { name: /^bob / }).waitFor({ ...PATIENCE, state: 'detached' })
  await page.locator('.saved').getByRole('link', { name: 'ada' }).click(PATIENCE)
  await page.locator('.detail pre', { hasText: 'tea of ada' }).waitFor(PATIENCE)

  await page.getByRole('link', { name: 'Follow the next request' }).click(PATIENCE)
  await page.getByText('Waiting for the next message').waitFor(PATIENCE)
  await carts!.get('ada').ask('add', 'more', PATIENCE_OF_ASKS)
  await page.getByText('1 message. The trace is complete.').waitFor(PATIENCE)
  t.is(await page.evaluate(() => document.documentElement.scrollWidth), 360)
})

test.serial('saved entities are found by an index, and shown with their rows and alarms', async (t) => {
  const { url, systems } = await stage(t)
  const order = entity(
    protocol<{ set: (status: string) => void }>('orders'),
    (ctx) => {
      const state = ctx.state({ status: '' })
      return {
        set: (status) => {
          state.status = status
          ctx.rows('history').append({ status, by: '<b>ada</b>' })
          ctx.alarm('set', { afterMs: 7_200_000, id: 'expiry' }, 'expired')
        },
      }
    },
    { index: { status: (state: { status: string }) => state.status } },
  )
  const [orders] = systems.map((system) => entities(system, order, { inMemory: true, idleMs: 1 }))
  for (const status of ['open', 'paid']) await orders!.get(`${status} order`).ask('set', status, PATIENCE_OF_ASKS)

  const page = await open(t, `${url}/#entities?name=orders`, 360)
  const saved = (name: string) => page.locator('.saved').getByRole('link', { name })
  await saved('open order').waitFor(PATIENCE)
  await page.getByLabel('Index').selectOption('status', PATIENCE)
  await page.getByLabel('equals').fill('paid', PATIENCE)
  await saved('open order').waitFor({ ...PATIENCE, state: 'detached' })
  await saved('paid order').click(PATIENCE)
  await page.getByRole('row', { name: /set expiry in 2 h 0 "expired"/ }).waitFor(PATIENCE)
  await page.getByRole('cell', { name: '{"status":"paid","by":"<b>ada</b>"}' }).waitFor(PATIENCE)
  t.is(await page.evaluate(() => document.documentElement.scrollWidth), 360)
})

test.serial('a failure is shown with its stack, its message and the key of its entity', async (t) => {
  const system = await createSystem({ name: 'a', log: false })
  t.teardown(() => system.stop())
  const { url } = await serveConsole(system)
  const cart = entity(protocol<{ pay: () => void }>('carts'), () => ({
    pay: function chargeCard() {
      throw new Error('declined')
    },
  }))
  const carts = entities(system, cart, { inMemory: true, shards: 1 })
  for (const key of ['ada\u202e', 'bob']) await t.throwsAsync(carts.get(key).ask('pay', undefined, PATIENCE_OF_ASKS))

  const page = await open(t, `${url}/#problems`, 360)
  const problem = page.getByRole('listitem').filter({ hasText: 'while handling “pay”' })
  await problem.getByRole('link', { name: /^ada\Wu202e$/ }).click(PATIENCE)
  await page.getByRole('heading', { name: /^Failures of ada\Wu202e$/ }).waitFor(PATIENCE)
  await problem.getByText('Stack', { exact: true }).click(PATIENCE)
  t.regex(String(await problem.locator('pre').textContent()), /^Error: declined\n +at .*chargeCard/)
  t.is(await page.evaluate(() => document.documentElement.scrollWidth), 360)
})

test.serial(
  'below the prefix of a proxy the dashboard opens from a link, and reconnects after a 502 and a restart',
  async (t) => {
    const start = async (name: string, token: string): Promise<string> => {
      const system = await createSystem({ name, log: false })
      t.teardown(() => system.stop())
      return (await serveConsole(system, { token })).url
    }
    let target: string | null = await start('first', 'secret')
    const proxy = createServer(({ url = '', headers }, response) => {
      const link = `<a href="http://127.0.0.1:${port}/ops/?token=secret">console</a>`
      if (!url.startsWith('/ops')) response.writeHead(200, { 'content-type': 'text/html' }).end(link)
      else if (target === null) response.writeHead(502).end()
      else
        request(target + url.slice('/ops'.length), { headers }, (answer) => {
          answer.pipe(response.writeHead(answer.statusCode!, answer.headers))
        })
          .on('error', () => response.destroy())
          .end()
    }).listen(0, '127.0.0.1')
    await once(proxy, 'listening')
    const { port } = proxy.address() as AddressInfo
    t.teardown(() => proxy.close().closeAllConnections())
    const switchTo = (url: string | null): void => {
      target = url
      proxy.closeAllConnections()
    }

    // For the browser `localhost` is another site.
    const page = await open(t, `http://localhost:${port}/wiki`, 1_280)
    await page.getByRole('link').click(PATIENCE)
    await page.getByRole('row', { name: /^first up \d+ m?s source Node \d+/ }).waitFor(PATIENCE)
    await page.getByRole('img', { name: /^CPU over the last \d+ s, on a scale from 0 to \d+ %$/ }).waitFor(PATIENCE)
    page.removeAllListeners('console') // The browser reports each failed request.
    await page.goto(`http://127.0.0.1:${port}/ops#actors`, { ...PATIENCE, waitUntil: 'commit' })
    await page.getByRole('option', { name: 'first' }).waitFor({ ...PATIENCE, state: 'attached' })

    const refused = page.waitForResponse((response) => response.status() === 502, PATIENCE)
    switchTo(null)
    await refused
    await page.getByRole('alert').waitFor(PATIENCE)
    switchTo(await start('second', 'secret'))
    await page.getByRole('option', { name: 'second' }).waitFor({ ...PATIENCE, state: 'attached' })
    t.is(await page.getByRole('alert').count(), 0)

    switchTo(await start('third', 'changed'))
    await page.getByLabel('Console token').fill('changed', PATIENCE)
    await page.keyboard.press('Enter')
    await page.locator('nav').waitFor(PATIENCE)
    t.is(new URL(page.url()).pathname, '/ops/')
  },
)

test.serial('a request is followed from one node to another, by keyboard', async (t) => {
  const { url, a } = await stage(t)
  const Desk = protocol<{ order: () => Promise<void> }>('desk')
  const monthly = a.findAll(Reports)[0]!
  const desk = a.spawn(
    actor(Desk, () => ({ order: () => monthly.ask('make', 1) })),
    { name: 'desk' },
  )
  const page = await open(t, `${url}/#actors?${new URLSearchParams({ at: a.uid, path: '/user/desk' })}`, 360)
  await page.getByRole('link', { name: 'Follow the next request' }).focus(PATIENCE)
  await page.keyboard.press('Enter')
  await page.getByText('Waiting for the next message').waitFor(PATIENCE)
  await desk.ask('order')

  await page.getByText('2 messages. The trace is complete.').waitFor(PATIENCE)
  await page.getByRole('row', { name: /make .* \/user\/desk on a \/user\/monthly on b/ }).waitFor(PATIENCE)
  t.is(await page.locator('.sequence .bar').count(), 2)
  t.is(await page.evaluate(() => document.documentElement.scrollWidth), 360)
})

test.serial(
  'rows of actors keep their places while the keyboard is on one, and Escape closes the detail',
  async (t) => {
    const { url, a } = await stage(t)
    const page = await open(t, `${url}/#actors`, 1_280)
    await page.locator('tbody tr').first().filter({ hasText: '/user/monthly' }).waitFor(PATIENCE)
    await page.getByRole('link', { name: 'Most restarts' }).focus()
    await page.keyboard.press('Tab')
    const busier = a.spawn(reports, { name: 'daily' })
    const work = (): void => {
      busier.tell('make', 60)
      a.after(50, work)
    }
    work()
    const other = await page.context().browser()!.newPage()
    await other.goto(linkTo(`${url}/#actors`), PATIENCE)
    await other.locator('tbody tr').first().filter({ hasText: '/user/daily' }).waitFor(PATIENCE)

    await page.keyboard.press('Enter')
    await page.locator('.detail h2').waitFor(PATIENCE)
    t.is(await page.locator('.detail h2').textContent(), '/user/monthly')
    await page.keyboard.press('Escape')
    await page.locator('.detail').waitFor({ ...PATIENCE, state: 'detached' })
  },
)

test.serial('the pages fit on a phone, and say when the node is gone', async (t) => {
  const { url, a } = await stage(t)
  const page = await open(t, url, 360)
  for (const name of ['Cluster', 'Data', 'Entities', 'Actors', 'Problems']) {
    await page
      .getByRole('link', { name, exact: true })
      .or(page.getByRole('link', { name: new RegExp(`^${name} \\d`) }))
      .click(PATIENCE)
    await page.locator('main section').first().waitFor(PATIENCE)
    t.is(await page.evaluate(() => document.documentElement.scrollWidth), 360, name)
  }
  page.removeAllListeners('console') // The browser reports each failed attempt to connect.
  await a.stop()
  await page.getByText('No connection to this node').waitFor(PATIENCE)
})

test.serial('buttons retry a blocked run and dead letters, and ask before they purge', async (t) => {
  const system = await createSystem({ name: 'a', log: false })
  t.teardown(() => system.stop())
  let text = '{'
  const checkout = workflow(protocol<{ run: () => unknown }>('checkout'), async () => JSON.parse(text))
  const runs = workflows(system, checkout, { inMemory: true, shards: 1 })
  const mails = queue<string>(system, 'mails', { inMemory: true, attempts: 1, shards: 1 })
  mails.work(() => Promise.reject(new Error('down')))
  await Promise.all([runs.start('order-1', undefined, PATIENCE_OF_ASKS), mails.add('ada')])
  const page = await open(t, `${(await serveConsole(system, { allowActions: true })).url}/#workflows`, 1_280)
  const answers = [true, true, false, true]
  page.on('dialog', (dialog) => (answers.shift() ? dialog.accept() : dialog.dismiss()))
  const press = async (name: string, result: RegExp) => {
    await page.getByRole('button', { name }).click(PATIENCE)
    await page.getByRole('status').filter({ hasText: result }).waitFor(PATIENCE)
  }

  await page.getByRole('link', { name: '1 blocked' }).click(PATIENCE)
  await page.getByRole('row', { name: /^order-1 blocked/ }).waitFor(PATIENCE)
  text = '42'
  await press('Retry all', /Retry all: 1 changed/)
  t.is(await runs.get('order-1').result(), 42)

  await page.getByRole('link', { name: 'Queues' }).click(PATIENCE)
  await press('Pause', /Pause: 1 changed/)
  await press('Retry dead letters', /Retry dead letters: 1 changed/)
  await page.getByRole('button', { name: 'Purge' }).click(PATIENCE)
  t.is((await mails.status()).counts.waiting, 1)
  await press('Purge', /Purge: 1 changed/)
  t.is((await mails.status()).counts.waiting, 0)
})
