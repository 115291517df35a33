import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { type ActorSystem, createSystem, protocol } from '@troupe/core'
import { nodeDisk } from '@troupe/core/node-disk'
import { type Entities, entities, entity, store } from '@troupe/data'
import { postgres } from '@troupe/data/postgres'
import { noPostgres, PostgresServer } from '@troupe/test-tools/postgres-server'
import pg from 'pg'
import { type Bench, interleave, median, type Report, type RunOptions, type Variant } from '../bench.ts'

interface Order {
  place: (total: number) => void
}

interface State {
  total: number
  note: string
}

export interface Figures {
  readonly store: string
  readonly entities: number
  readonly pageMs: number
  /** `pageMs` over that of the smallest type in the same store. */
  readonly ratio: number
  readonly countMs: number
  /** The time from a start with the new index until it is filled. */
  readonly fillMs: number
}

const PAGE = 50
const MAX_RATIO = 2
const IN_FLIGHT = 500
/** A prime, so that its multiples visit each total once, in an order that differs from that of the keys. */
const STRIDE = 7_919
const PATIENT = { timeoutMs: 600_000 } as const

/** Compares a sorted page of many entities with one of few. */
export const lists: Bench = {
  name: 'lists',
  about: 'a sorted page of 50 from 1,000 and from 100,000 entities; [--store=embedded|postgres]',
  rounds: 9,
  extra: { store: /^(embedded|postgres)$/ },
  async run({ rounds, quick, extra }: RunOptions): Promise<Report> {
    const stores =
      extra.store === undefined ? ['embedded', ...(noPostgres === null ? ['postgres'] : [])] : [extra.store]
    const figures: Figures[] = []
    for (const name of stores) figures.push(...(await measure(name, rounds, quick)))
    const lines = [['', 'entities', 'page ms', 'ratio', 'count ms', 'fill ms'], ...figures.map(cellsOf)]
    const isMissed = !quick && figures.some(({ ratio }) => ratio > MAX_RATIO)
    return {
      json: { figures },
      text: lines.map((cells) => cells.map((cell) => cell.padStart(10)).join('')).join('\n'),
      ...(isMissed && { failed: `a page of many entities costs more than ${MAX_RATIO} times one of few` }),
    }
  },
}

function cellsOf({ store, entities, pageMs, ratio, countMs, fillMs }: Figures): readonly string[] {
  return [store, String(entities), pageMs.toFixed(2), ratio.toFixed(2), countMs.toFixed(1), fillMs.toFixed(0)]
}

async function measure(name: string, rounds: number, quick: boolean): Promise<Figures[]> {
  const sizes = quick ? [100, 300] : [1_000, 100_000]
  const folder = mkdtempSync(join(tmpdir(), 'troupe-lists-'))
  const server = name === 'postgres' ? await PostgresServer.start() : null
  const pool = server && new pg.Pool({ connectionString: server.url })
  const onNode = async <T>(work: (system: ActorSystem) => Promise<T>): Promise<T> => {
    const system = await createSystem({ name: 'a', log: false })
    store(system, pool === null ? { disk: nodeDisk(folder) } : { engine: postgres(pool) })
    return work(system).finally(() => system.stop())
  }
  try {
    await onNode(async (system) => {
      for (const size of sizes) await placeOrders(ordersOf(system, size, false), size)
    })
    return await onNode(async (system) => {
      const types: { orders: Entities<Order>; size: number; fillMs: number; countMs: number }[] = []
      for (const size of sizes) {
        const orders = ordersOf(system, size, true)
        const fillMs = await timeOf(() => orders.indexed(PATIENT))
        const countMs = await timeOf(async () => check(await orders.count({ where: { total: {} } }), size))
        types.push({ orders, size, fillMs, countMs })
      }
      const variants = types.map(({ orders, size }) => pagesOf(orders, size, quick ? 2 : 100))
      const pagesMs = (await interleave(variants, rounds)).map(median)
      return types.map(({ size, fillMs, countMs }, i) => {
        const pageMs = pagesMs[i]!
        return { store: name, entities: size, pageMs, ratio: pageMs / pagesMs[0]!, countMs, fillMs }
      })
    })
  } finally {
    await pool?.end()
    await server?.stop()
    rmSync(folder, { recursive: true })
  }
}

function ordersOf(system: ActorSystem, size: number, isIndexed: boolean): Entities<Order> {
  const order = entity(
    protocol<Order>(`orders-${size}`),
    (ctx) => {
      const state = ctx.state<State>({ total: 0, note: 'x'.repeat(100) })
      return { place: (total) => void Object.assign(state, { total }) }
    },
    isIndexed ? { index: { total: { sortBy: (state: State) => state.total } } } : {},
  )
  return entities(system, order, { idleMs: 1_000 })
}

/** The totals are 1 to `size`. */
async function placeOrders(orders: Entities<Order>, size: number): Promise<void> {
  let next = 0
  const place = async (): Promise<void> => {
    for (let i = next++; i < size; i = next++)
      await orders.get(`order-${i}`).ask('place', 1 + ((i * STRIDE) % size), PATIENT)
  }
  await Promise.all(Array.from({ length: IN_FLIGHT }, place))
}

/** Each page starts at another total, so that no cache has its rows. */
function pagesOf(orders: Entities<Order>, size: number, count: number): Variant {
  let pages = 0
  const run = async (): Promise<void> => {
    for (let i = 0; i < count; i++) {
      const highest = PAGE + ((pages++ * STRIDE) % (size - PAGE))
      const { items } = await orders.page<State>({ where: { total: { lte: highest } }, reverse: true, limit: PAGE })
      check(items.length, PAGE)
      for (const [place, { state }] of items.entries()) check(state.total, highest - place)
    }
  }
  return { name: String(size), count, run }
}

async function timeOf(work: () => Promise<void>): Promise<number> {
  const startMs = performance.now()
  await work()
  return performance.now() - startMs
}

function check(actual: number, expected: number): void {
  if (actual !== expected) throw new Error(`a listing has ${actual} instead of ${expected}`)
}
