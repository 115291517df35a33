/** A web server with a store, or a worker without data. Its settings are those of `startServer`, and `DATABASE_URL` and `RUNS_FILE`. */
import { appendFileSync } from 'node:fs'
import { createServer } from 'node:http'
import { protocol } from '@troupe/core'
import { entities, entity, query } from '@troupe/data'
import { postgres } from '@troupe/data/postgres'
import { queue } from '@troupe/workflows'
import pg from 'pg'
import { startServer } from '../../../packages/server/src/server.ts'

interface Account {
  add: (cents: number) => void
  block: (ms: number) => void
  sum: () => number
  lines: () => number
}

interface Payment {
  readonly key: string
  readonly cents: number
  readonly blocksMs: number
}

const BURST = 800
const { DATABASE_URL, RUNS_FILE = '', NAME = '' } = process.env
const runsEntities = !NAME.startsWith('worker')

function block(ms: number): void {
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ms)
}

/** Set by a request for the next handler. A handler that is repeated on another node would otherwise block each node in turn. */
let mayBlock = false

const account = entity(protocol<Account>('account'), (ctx) => {
  const state = ctx.state({ sum: 0 })
  const lines = ctx.rows<number, number>('lines')
  return {
    add(cents) {
      lines.append(cents)
      state.sum += cents
    },
    block(ms) {
      if (mayBlock) block(ms)
      mayBlock = false
    },
    sum: query(() => state.sum),
    lines: query(async () => (await lines.list({ limit: 20 })).length),
  }
})

const server = createServer()
const pool = DATABASE_URL ? new pg.Pool({ connectionString: DATABASE_URL, connectionTimeoutMillis: 5_000 }) : null
const system = await startServer({
  server,
  admit: () => null,
  engine: pool === null ? undefined : postgres(pool),
  log: (level, _, line) => void ((level === 'warn' || level === 'error') && console.error(`${NAME} ${level}: ${line}`)),
})
const accounts = entities(system, account, { runsEntities })
const payments = queue<Payment>(system, 'payments', { runsEntities, attempts: 20 })
payments.work(
  async ({ key, cents, blocksMs }, { id }) => {
    if (blocksMs > 0) {
      appendFileSync(RUNS_FILE, `${id} ${NAME}\n`)
      block(blocksMs)
    }
    await accounts.get(key).ask('add', cents, { id, timeoutMs: 60_000 })
  },
  { concurrency: 4 },
)

async function answer({ pathname, searchParams }: URL): Promise<unknown> {
  const id = searchParams.get('id')!
  const key = searchParams.get('key')!
  const cents = Number(searchParams.get('cents'))
  const ms = Number(searchParams.get('ms'))
  switch (pathname) {
    case '/add':
      return accounts.get(key).ask('add', cents, { id })
    case '/pay':
      return payments.add({ key, cents, blocksMs: ms }, { id })
    case '/block':
      mayBlock = true
      // One of these entities runs on this node.
      for (let i = 0; i < 32 && mayBlock; i++) await accounts.get(`idle ${i}`).ask('block', ms, { timeoutMs: 60_000 })
      return null
    case '/burst':
      return Promise.allSettled(Array.from({ length: BURST }, (_, i) => accounts.get(`burst ${i}`).ask('lines')))
    case '/sum':
      return accounts.get(key).ask('sum')
    case '/jobs':
      return (await payments.status()).counts
    default:
      return system.uid
  }
}

server.on('request', (request, response) =>
  answer(new URL(request.url!, 'http://localhost')).then(
    (value) => response.end(JSON.stringify(value ?? null)),
    (error) => response.writeHead(503).end(String(error)),
  ),
)
