import { setTimeout as sleep } from 'node:timers/promises'
import { type ActorSystem, createSystem, protocol } from '@troupe/core'
import { type Entities, entities, entity, store } from '@troupe/data'
import { outbox, type PostgresOptions, postgres } from '@troupe/data/postgres'
import { noPgBouncer, PostgresServer } from '@troupe/test-tools/postgres-server'
import { type Queue, queue } from '@troupe/workflows'
import pg from 'pg'
import {
  type Bench,
  chosen,
  interleave,
  listOf,
  median,
  type Report,
  type RunOptions,
  ratiosOf,
  samplesReport,
} from '../bench.ts'

interface Order {
  place: (total: number) => void
}

interface Cart {
  touch: (status: string) => void
}

type Figures = readonly (readonly [name: string, samples: readonly number[]])[]

const PARTS = ['outbox', 'views', 'report'] as const
/** The limits of the time from a commit until its job starts. */
const LIMITS_MS = { direct: 100, PgBouncer: 1_000 } as const
/** A report on a materialized type may take this many times as long as one on a table of `jsonb`. */
const MAX_REPORT_RATIO = 5
const IN_FLIGHT = 64

/** The state has about 200 bytes as JSON. */
const order = entity(protocol<Order>('order'), (ctx) => {
  const lines = [
    { sku: 'tea-500', count: 2, cents: 1_250 },
    { sku: 'milk-1000', count: 1, cents: 139 },
  ]
  const state = ctx.state({ total: 0, status: 'open', customer: 'ada@example.com', placedMs: 1.8e12, lines })
  return {
    place(total) {
      state.total += total
    },
  }
})

/** The state has about 1 kB as JSON, in 150 keys and values. */
const cart = entity(protocol<Cart>('cart'), (ctx) => {
  const items = Array.from({ length: 16 }, (_, i) => ({
    sku: `sku-${i}`,
    name: `Green tea ${i}`,
    count: 2,
    cents: 1_250 + i,
  }))
  const state = ctx.state({ status: 'new', customer: 'ada@example.com', saves: 0, items })
  return {
    touch(status) {
      state.status = status
      state.saves++
    },
  }
})

/** Measures the outbox and the views of the PostgreSQL engine. */
export const postgresBench: Bench = {
  name: 'postgres',
  about: 'the time from a commit to its job, and the cost of the views; [--only=outbox,views,report]',
  rounds: 5,
  extra: { only: listOf(PARTS) },
  async run({ rounds, quick, extra }: RunOptions): Promise<Report> {
    const parts = chosen(PARTS, extra.only)
    const server = await PostgresServer.start()
    const figures: Figures[number][] = []
    const missed: string[] = []
    try {
      if (parts.includes('outbox')) {
        const ways = noPgBouncer === null ? (['direct', 'PgBouncer'] as const) : (['direct'] as const)
        for (const way of ways) {
          const url = way === 'direct' ? server.url : await server.pgBouncer()
          const { delaysMs, perSecond } = await measureOutbox(url, way, quick)
          const p99Ms = delaysMs[Math.ceil(0.99 * delaysMs.length) - 1]!
          figures.push(
            [`${way}: ms from a commit to its job, median`, [median(delaysMs)]],
            [`${way}: the same, p99`, [p99Ms]],
            [`${way}: the same, most`, [delaysMs.at(-1)!]],
            [`${way}: jobs a second from a backlog`, [perSecond]],
          )
          if (p99Ms > LIMITS_MS[way]) missed.push(`${way}: the p99 exceeds ${LIMITS_MS[way]} ms`)
        }
      }
      if (parts.includes('views')) figures.push(...(await measureViews(server.url, rounds, quick)))
      if (parts.includes('report')) {
        const report = await measureReport(server.url, rounds, quick)
        figures.push(...report.figures)
        if (report.ratio > MAX_REPORT_RATIO)
          missed.push(`the report takes over ${MAX_REPORT_RATIO} times as long as on jsonb`)
      }
    } finally {
      await server.stop()
    }
    return {
      ...samplesReport(Object.fromEntries(figures)),
      ...(!quick && missed.length > 0 && { failed: missed.join('; ') }),
    }
  },
}

interface Node {
  readonly system: ActorSystem
  /** The connections of the application. */
  readonly pool: pg.Pool
  readonly orders: Entities<Order>
  readonly mails: Queue<number>
}

async function startNode(connectionString: string, options: PostgresOptions): Promise<Node> {
  // The pools resolve before their connections have closed.
  const newPool = (): pg.Pool => new pg.Pool({ connectionString }).on('error', () => {})
  const [own, pool] = [newPool(), newPool()]
  const system = await createSystem({ name: 'a', askTimeoutMs: 60_000, log: false })
  for (const one of [own, pool]) system.onStop('connections-closed', 'pool', () => one.end())
  store(system, { engine: postgres(own, options) })
  const node = { system, pool, orders: entities(system, order), mails: queue<number>(system, 'mails') }
  await node.mails.status()
  return node
}

/** @returns the sorted delays of single jobs on an idle node, each from the moment before its COMMIT is sent */
async function measureOutbox(
  url: string,
  schema: string,
  quick: boolean,
): Promise<{ delaysMs: number[]; perSecond: number }> {
  const { system, pool, mails } = await startNode(url, { schema, outbox: true })
  const client = await pool.connect()
  let onJob = (): void => {}
  mails.work(() => onJob(), { concurrency: IN_FLIGHT })
  /** Commits, and waits until that many jobs have started. */
  const commit = async (jobs: number): Promise<number> => {
    let left = jobs
    const started = new Promise<number>((resolve) => {
      onJob = () => void (--left === 0 && resolve(performance.now()))
    })
    const startMs = performance.now()
    await client.query('COMMIT')
    return (await started) - startMs
  }
  try {
    const delaysMs: number[] = []
    for (let i = 0; i < (quick ? 3 : 200); i++) {
      // The pauses spread the commits over the interval of the polls.
      await sleep(50 + ((i * 17) % 40))
      await client.query('BEGIN')
      await outbox(client, { schema }).add('mails', i)
      delaysMs.push(await commit(1))
    }
    const jobs = quick ? 300 : 10_000
    await client.query(
      `BEGIN; SELECT "${schema}".troupe_add_job('mails', to_jsonb(n)) FROM generate_series(1, ${jobs}) n`,
    )
    return { delaysMs: delaysMs.sort((a, b) => a - b), perSecond: (1_000 * jobs) / (await commit(jobs)) }
  } finally {
    client.release()
    await system.stop()
  }
}

async function measureViews(url: string, rounds: number, quick: boolean): Promise<Figures> {
  const count = quick ? 200 : 10_000
  const schemas = ['plain', 'viewed', 'indexed']
  const nodes: Node[] = []
  try {
    for (const schema of schemas) nodes.push(await startNode(url, { schema, views: schema !== 'plain' }))
    const { pool } = nodes[0]!
    await pool.query(
      "CREATE INDEX ON indexed.troupe_rows (indexed.troupe_key(key)) WHERE key >= '\\x0065' AND key < '\\x0066'",
    )
    const saveAll = ({ orders }: Node): Promise<void> =>
      forEachKey(count, IN_FLIGHT, (key) => orders.get(`order-${key}`).ask('place', key + 1))
    const saves = nodes.map((node, i) => ({ name: schemas[i]!, count, run: () => saveAll(node) }))
    const [plainMs, viewedMs, indexedMs] = (await interleave(saves, rounds)) as [number[], number[], number[]]

    await pool.query('VACUUM ANALYZE')
    const select = (text: string, expected: number) => ({
      name: text,
      count: 1,
      async run(): Promise<void> {
        const [{ n }] = (await pool.query(text)).rows
        if (Number(n) !== expected) throw new Error(`${text} has returned ${n}, and not ${expected}`)
      },
    })
    const lookUp = (schema: string) =>
      select(
        `SELECT state -> 'total' AS n FROM ${schema}.troupe_entities WHERE type = 'order' AND key = 'order-6'`,
        7 * (rounds + 1),
      )
    const scan = select("SELECT count(*) AS n FROM viewed.troupe_entities WHERE state ->> 'status' = 'open'", count)
    const [scanMs, keyMs, indexedKeyMs] = await interleave([scan, lookUp('viewed'), lookUp('indexed')], rounds)
    return [
      ['saves a second without views', ratesOf(plainMs)],
      ['with views, as a ratio', ratiosOf(plainMs, viewedMs)],
      ['with views and an index of the keys, as a ratio', ratiosOf(plainMs, indexedMs)],
      [`ms to filter ${count} states of 200 bytes`, scanMs!],
      ['ms to find one of them by its key', keyMs!],
      ['ms to find it with the index', indexedKeyMs!],
    ]
  } finally {
    await Promise.all(nodes.map(({ system }) => system.stop()))
  }
}

/** Runs the query of the manual, which selects one cart in a hundred, and compares it with a table of `jsonb`. */
async function measureReport(
  url: string,
  rounds: number,
  quick: boolean,
): Promise<{ figures: Figures; ratio: number }> {
  const count = quick ? 200 : 10_000
  const schemas = ['decoded', 'materialized']
  const nodes: Node[] = []
  try {
    for (const schema of schemas) nodes.push(await startNode(url, { schema, views: true }))
    const { pool } = nodes[0]!
    const types = nodes.map(({ system }) => entities(system, cart))
    for (const carts of types) await carts.get('cart-0').ask('touch', 'open')
    await pool.query("SELECT materialized.troupe_materialize('cart')")
    const saveMs = async (keys: number, callers: number): Promise<[number[], number[]]> => {
      const saves = types.map((carts, i) => ({
        name: schemas[i]!,
        count: keys,
        run: () =>
          forEachKey(keys, callers, (key) => carts.get(`cart-${key}`).ask('touch', key % 100 ? 'paid' : 'open')),
      }))
      return (await interleave(saves, rounds)) as [number[], number[]]
    }
    const [busyMs, busyMaterializedMs] = await saveMs(count, IN_FLIGHT)
    const [singleMs, singleMaterializedMs] = await saveMs(count / 50, 1)

    await pool.query('CREATE TABLE public.carts AS SELECT * FROM materialized.troupe_entities')
    await pool.query('VACUUM ANALYZE')
    const report = (table: string) => ({
      name: table,
      count: 1,
      async run(): Promise<void> {
        const text = `SELECT key, state -> 'items' FROM ${table} WHERE type = 'cart' AND state @> '{"status": "open"}'`
        const { rowCount } = await pool.query(text)
        if (rowCount !== count / 100) throw new Error(`${text} has returned ${rowCount} rows`)
      },
    })
    const [decodedMs] = await interleave([report('decoded.troupe_entities')], rounds)
    const reports = [report('materialized.troupe_entities'), report('public.carts')]
    const [materializedMs, jsonbMs] = (await interleave(reports, 5 * rounds)) as [number[], number[]]
    const ratios = ratiosOf(materializedMs, jsonbMs)
    const figures: Figures = [
      [`ms for a report on ${count} states of 1 kB`, decodedMs!],
      ['ms if their type is materialized', materializedMs],
      ['ms on a table of jsonb', jsonbMs],
      ['materialized against jsonb, as a ratio', ratios],
      ['ms for one save of 1 kB', singleMs],
      ['ms for one save if materialized', singleMaterializedMs],
      [`saves a second by ${IN_FLIGHT} callers`, ratesOf(busyMs)],
      ['saves a second if materialized', ratesOf(busyMaterializedMs)],
    ]
    return { figures, ratio: median(ratios) }
  } finally {
    await Promise.all(nodes.map(({ system }) => system.stop()))
  }
}

function ratesOf(timesMs: readonly number[]): number[] {
  return timesMs.map((ms) => 1_000 / ms)
}

async function forEachKey(count: number, callers: number, call: (key: number) => Promise<void>): Promise<void> {
  const caller = async (first: number): Promise<void> => {
    for (let key = first; key < count; key += callers) await call(key)
  }
  await Promise.all(Array.from({ length: callers }, (_, i) => caller(i)))
}
