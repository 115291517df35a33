// [slow] [real time]
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { createSystem, protocol } from '@troupe/core'
import { nodeDisk } from '@troupe/core/node-disk'
import { postgres } from '@troupe/data/postgres'
import { noPostgres, PostgresServer } from '@troupe/test-tools/postgres-server'
import { slowTest } from '@troupe/test-tools/slow-suite'
import test from 'ava'
import pg from 'pg'
import { entities, entity, store } from '../../index.ts'

const ORDERS = 300
/** A prime, so that its multiples visit each total once, in an order that differs from that of the keys. */
const STRIDE = 7_919
const PATIENT = { timeoutMs: 120_000 }
const TITLE = 'a new sorted index fills itself, and gives the right pages and counts'

slowTest(`${TITLE}: embedded`, async (t) => {
  const folder = mkdtempSync(join(tmpdir(), 'troupe-sorted-'))
  t.teardown(() => rmSync(folder, { recursive: true }))
  await fillsAfterRestart(t, () => ({ disk: nodeDisk(folder) }))
})

if (noPostgres !== null) test.skip(`${TITLE}: postgres [${noPostgres}]`, () => {})
else
  slowTest(`${TITLE}: postgres`, async (t) => {
    const server = await PostgresServer.start()
    const pool = new pg.Pool({ connectionString: server.url })
    t.teardown(() => pool.end().finally(() => server.stop()))
    await fillsAfterRestart(t, () => ({ engine: postgres(pool) }))
  })

async function fillsAfterRestart(t, storage) {
  await withOrders(storage(), {}, (orders) => {
    const place = (_, i) => orders.get(`order-${i}`).ask('place', 1 + ((i * STRIDE) % ORDERS), PATIENT)
    return Promise.all(Array.from({ length: ORDERS }, place))
  })
  await withOrders(storage(), { index: { total: { sortBy: (state) => state.total } } }, async (orders) => {
    await orders.indexed(PATIENT)
    t.is(await orders.count({ where: { total: {} } }), ORDERS)
    for (const highest of [50, 219, ORDERS]) {
      const { items } = await orders.page({ where: { total: { lte: highest } }, reverse: true, limit: 50 })
      t.deepEqual(
        items.map(({ state }) => state.total),
        Array.from({ length: 50 }, (_, i) => highest - i),
      )
    }
  })
}

async function withOrders(storage, options, work) {
  const system = await createSystem({ name: 'a', log: false })
  store(system, storage)
  const setup = (ctx) => {
    const state = ctx.state({ total: 0 })
    return { place: (total) => void Object.assign(state, { total }) }
  }
  await work(entities(system, entity(protocol('orders'), setup, options))).finally(() => system.stop())
}
