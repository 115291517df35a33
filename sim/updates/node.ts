/** A node of the test of updates. It runs on this version and on earlier releases. */
import { protocol } from '@troupe/core'
import { entities, entity, keyspace, type StoreStatus, store } from '@troupe/data'
import { postgres } from '@troupe/data/postgres'
import { startNode } from '@troupe/server'
import { serveCommands } from '@troupe/test-tools/commands'
import { queue } from '@troupe/workflows'
import pg from 'pg'
import { releaseOptions } from './release-options.ts'

interface List {
  add: (n: number) => void
  read: () => readonly number[]
}

export interface Commands {
  /** Stores a number in an entity and in a row, and adds a job for it. It may be repeated. */
  write(n: number): Promise<void>
  read(): Promise<Record<'asked' | 'rows' | 'worked', readonly number[]>>
  status(): Promise<StoreStatus>
}

const { DATABASE_URL } = process.env
const pool = DATABASE_URL ? new pg.Pool({ connectionString: DATABASE_URL, max: 5 }) : null

const list = entity(protocol<List>('list'), (ctx) => {
  const state = ctx.state({ numbers: [] as number[] })
  return { add: (n) => void state.numbers.push(n), read: () => [...state.numbers] }
})

const system = await startNode({ ...releaseOptions, ...(pool !== null && { engine: postgres(pool) }) })
const lists = entities(system, list, { shards: 3 })
const rows = keyspace<number>(system, 'rows', { shards: 1 })
const jobs = queue<number>(system, 'jobs', {
  attempts: 1_000,
  maxStalls: 1_000,
  backoff: { minMs: 50, maxMs: 500 },
})
const add = (key: string, n: number): Promise<void> => lists.get(key).ask('add', n, { id: `n${n}` })
jobs.work((n) => add('worked', n), { concurrency: 4, leaseMs: 3_000 })
await serveCommands<Commands>({
  write: async (n) => void (await Promise.all([add('asked', n), rows.put(String(n), n), jobs.add(n)])),
  async read() {
    const values: number[] = []
    for await (const { value } of rows.list()) values.push(value)
    return {
      asked: await lists.get('asked').ask('read'),
      rows: values,
      worked: await lists.get('worked').ask('read'),
    }
  },
  status: () => store(system).status(),
})
