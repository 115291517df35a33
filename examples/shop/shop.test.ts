// [slow] [real time]
import { execFile } from 'node:child_process'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import { type ActorSystem, createSystem, memorySeeds } from '@troupe/core'
import { store } from '@troupe/data'
import { bundlePrograms } from '@troupe/test-tools/bundle-programs'
import { noPostgres, PostgresServer } from '@troupe/test-tools/postgres-server'
import { slowTest } from '@troupe/test-tools/slow-suite'
import { memoryNetwork } from '@troupe/transport-memory'
import test from 'ava'
import { openShop, type Shop } from './shop.ts'

/** Long enough for a request on a busy machine. */
const options = { timeoutMs: 60_000 }

test('an order that is sent twice takes one tea, also while a server leaves', async (t) => {
  const seeds = memorySeeds()
  const network = memoryNetwork()
  const start = async (name: string): Promise<{ system: ActorSystem; shop: Shop }> => {
    const membership = { minMembers: 2, foundAfterMs: 100 }
    const system = await createSystem({ name, transport: network.transport(), seeds, membership, log: false })
    t.teardown(() => system.stop())
    seeds.add(system.address)
    store(system, { inMemory: true })
    return { system, shop: openShop(system) }
  }
  const [a, b, c, d] = await Promise.all(['a', 'b', 'c', 'd'].map(start))
  await a!.shop.stock.put('sencha', { left: 8, buyers: [] }, options)
  // An order whose server ended before it packed it.
  await b!.shop.orders.put('left open', { tea: 'sencha', state: 'open' }, options)

  const orderTwice = (id: string): Promise<unknown> =>
    Promise.all([a!, b!].map(({ shop }) => patiently(() => shop.order(id, 'sencha'))))
  const ordering = Promise.all(['1', '2', '3', '4'].map(orderTwice))
  await d!.system.stop()
  await ordering
  await patiently(() => c!.shop.packAll())

  const tea = await a!.shop.stock.get('sencha', options)
  t.is(tea?.value.left, 3)
  t.deepEqual([...tea!.value.buyers].sort(), ['1', '2', '3', '4', 'left open'])
  const packed: string[] = []
  for await (const { key } of c!.shop.orders.list({ column: 'packed', ...options })) packed.push(key)
  t.deepEqual(packed, ['1', '2', '3', '4', 'left open'])
  t.is(await patiently(() => c!.shop.order('5', 'out of stock')), 'sold out')
})

/** Repeats a request up to ten times, like a customer. */
async function patiently<T>(work: () => Promise<T>): Promise<T> {
  for (let attempt = 1; ; attempt++) {
    try {
      return await work()
    } catch (error) {
      if (attempt === 10) throw error
    }
  }
}

slowTest(
  'no order is lost while one of five processes is killed, one is added and one is drained [release]',
  async (t) => {
    const main = fileURLToPath(new URL('main.ts', import.meta.url))
    const programs = await bundlePrograms([main])
    t.teardown(() => programs.remove())
    const { stdout } = await promisify(execFile)(process.execPath, [programs.path(main)], { timeout: 170_000 })
    t.regex(stdout, /\nnothing is lost\n$/)
  },
)

/** The full demonstration has 500. */
const CHECKOUTS = process.env.CHECKOUTS ?? '60'

if (noPostgres !== null) test.skip(`the checkouts also run on PostgreSQL [${noPostgres}]`, () => {})

slowTest(
  'on disks and on PostgreSQL, cards and stock agree with all checkouts after two kills and a rolling update [release]',
  async (t) => {
    t.timeout(180_000)
    const main = fileURLToPath(new URL('main.ts', import.meta.url))
    const programs = await bundlePrograms([main])
    t.teardown(() => programs.remove())
    async function checkOut(storage: string, database?: PostgresServer): Promise<void> {
      t.teardown(() => database?.stop())
      const options = { env: { ...process.env, SHOP_DATABASE_URL: database?.url }, timeout: 170_000 }
      const running = promisify(execFile)(process.execPath, [programs.path(main), 'checkout', CHECKOUTS], options)
      const stdout = await running.then(
        ({ stdout }) => stdout,
        (error) => `${error.stdout}${error.message}`,
      )

      t.regex(stdout, /\nthe cards, the mails and the stock agree with every run\n$/, storage)
      t.deepEqual([stdout.match(/kill -9/g)?.length, stdout.match(/update of/g)?.length], [2, 3], storage)
      t.regex(stdout, /\n[1-9]\d* completed, [1-9]\d* failed, [1-9]\d* cancelled\n/, storage)
    }
    // Both clusters mostly wait for restarts and leases, so they run concurrently.
    const onPostgres =
      noPostgres === null && PostgresServer.start().then((database) => checkOut('PostgreSQL', database))
    await Promise.all([checkOut('disks'), onPostgres])
  },
)
