/** One node of the bench `values`: `node-main.js [DATABASE_URL]`, under `startProcesses`. */
import { randomFillSync } from 'node:crypto'
import { setTimeout as sleep } from 'node:timers/promises'
import { createSystem, type LogSink, protocol } from '@troupe/core'
import { nodeDisk } from '@troupe/core/node-disk'
import { entities, entity, keyspace, store } from '@troupe/data'
import { postgres } from '@troupe/data/postgres'
import { serveCommands } from '@troupe/test-tools/commands'
import { webSocketTransport } from '@troupe/transport-ws'
import pg from 'pg'

export type Kind = 'keyspace' | 'entities'

export interface Commands {
  /** Starts to write and read small values of other keys, one request at a time. */
  probe(kind: Kind): Promise<null>
  /** Ends that. @returns the latencies in ms, and the elections that replicas on this node have won meanwhile */
  report(): Promise<{ readonly latenciesMs: readonly number[]; readonly elections: number }>
  /** Writes values of 15 MiB, one at a time, and checks the last one. @returns the duration of each write, in ms */
  write(kind: Kind, count: number): Promise<readonly number[]>
}

const { NAME, NODE_PORT, SEEDS, DATA_FOLDER } = process.env
const [connectionString] = process.argv.slice(2)
const PATIENT = { timeoutMs: 60_000 }
/** The length of a byte string takes 5 bytes. */
const LARGE_BYTES = 15 * 1024 * 1024 - 5
const SMALL_KEYS = 64
const PAUSE_MS = 5

let elections = 0
const log: LogSink = (level, path, text) => {
  if (text.startsWith('leader in term ')) elections++
  if (level === 'error') console.error(path, text)
}
const engine = connectionString === undefined ? null : postgres(new pg.Pool({ connectionString }))
const system = await createSystem({
  name: NAME!,
  transport: webSocketTransport({ port: Number(NODE_PORT) }),
  seeds: engine === null ? SEEDS!.split(',') : [],
  membership: engine?.membership ?? { minMembers: 3, foundAfterMs: 100 },
  log,
})
store(system, engine === null ? { disk: nodeDisk(DATA_FOLDER!) } : { engine })
// With one shard, all keys share a Raft log. That is the worst case.
const options = engine === null ? { shards: 1 } : {}
const rows = keyspace<Uint8Array>(system, 'rows', options)
const Cell = protocol<{ put(value: Uint8Array): void; get(): Uint8Array | undefined }>('cell')
const cell = entity(Cell, (ctx) => {
  const values = ctx.rows<Uint8Array>('values')
  return { put: (value) => values.put(0, value), get: () => values.get(0) }
})
const cells = entities(system, cell, options)

const stores = {
  keyspace: {
    put: (key: string, value: Uint8Array) => rows.put(key, value, PATIENT),
    get: async (key: string) => (await rows.get(key, PATIENT))?.value,
  },
  entities: {
    put: (key: string, value: Uint8Array) => cells.get(key).ask('put', value, PATIENT),
    get: (key: string) => cells.get(key).ask('get', undefined, PATIENT),
  },
}

let isProbing = false
let probed: Promise<number[]> = Promise.resolve([])

async function probe(kind: Kind): Promise<number[]> {
  const latenciesMs: number[] = []
  for (let i = 0; isProbing; i++) {
    const key = `small ${NAME} ${(i >> 1) % SMALL_KEYS}`
    const startMs = performance.now()
    await (i % 2 === 0 ? stores[kind].put(key, new Uint8Array(100)) : stores[kind].get(key))
    latenciesMs.push(performance.now() - startMs)
    await sleep(PAUSE_MS)
  }
  return latenciesMs
}

const commands: Commands = {
  async probe(kind) {
    await stores[kind].put('first', new Uint8Array(1))
    elections = 0
    isProbing = true
    probed = probe(kind)
    return null
  },
  async report() {
    isProbing = false
    return { latenciesMs: await probed, elections }
  },
  async write(kind, count) {
    const value = randomFillSync(new Uint8Array(LARGE_BYTES))
    const durationsMs: number[] = []
    for (let i = 0; i < count; i++) {
      value[0] = i
      const startMs = performance.now()
      await stores[kind].put('large', value)
      durationsMs.push(performance.now() - startMs)
    }
    if (Buffer.compare((await stores[kind].get('large'))!, value) !== 0) throw new Error('the value has changed')
    return durationsMs
  },
}
await serveCommands(commands)
await system.ready({ members: 3 })
