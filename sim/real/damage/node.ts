/** A node with a keyspace and entities under a small memory budget. It runs the requests of its parent process, and ends with it. */
import { createSystem, protocol } from '@troupe/core'
import { nodeDisk } from '@troupe/core/node-disk'
import { entities, entity, keyspace, query, store } from '@troupe/data'
import { webSocketTransport } from '@troupe/transport-ws'
// The release that writes the folders for `--migration` lacks the class `ByRange`.
import { byRange } from '../../../packages/data/src/rows/partition.ts'

export interface NodeOptions {
  readonly name: string
  readonly folder: string
  readonly port: number
  readonly seeds: readonly string[]
}

interface Account {
  deposit: () => number
  balance: () => number
}

const ASK = { timeoutMs: 20_000 } as const
const { name, folder, port, seeds }: NodeOptions = JSON.parse(process.argv[2]!)
process.on('disconnect', () => process.exit())

const system = await createSystem({
  name,
  transport: webSocketTransport({ host: '127.0.0.1', port }),
  seeds,
  membership: { minMembers: Math.floor(seeds.length / 2) + 1, foundAfterMs: 500 },
  log: (level, _path, line, error) => {
    if (level === 'warn' || level === 'error') process.send!({ log: error === undefined ? line : `${line}: ${error}` })
  },
})
const data = store(system, { disk: nodeDisk(folder), memoryBytes: 1024 * 1024 })
const rows = keyspace<string>(system, 'rows', { partition: byRange(), shards: 1 })
const account = entity(protocol<Account>('account'), (ctx) => {
  const state = ctx.state({ cents: 0, note: 'n'.repeat(1_500) })
  return { deposit: () => ++state.cents, balance: query(() => state.cents) }
})
// An entity that is used again loads its row again.
const accounts = entities(system, account, { shards: 1, idleMs: 300 })

const requests = {
  get: async (key: string) => (await rows.get(key, ASK)) ?? null,
  put: (key: string, value: string, revision: number) => rows.put(key, value, { revision, ...ASK }),
  async list(start: string, end: string) {
    const found: (readonly [key: string, value: string])[] = []
    for await (const { key, value } of rows.list({ start, end, ...ASK })) found.push([key, value])
    return found
  },
  deposit: (key: string) => accounts.get(key).ask('deposit', undefined, ASK),
  balance: (key: string) => accounts.get(key).ask('balance', undefined, ASK),
  /** The reasons why the cluster is not whole, as this node sees it. */
  async defects() {
    const { isReady, missing, moving, nodes } = await data.status()
    const found = nodes.flatMap(({ name, problem }) => (problem === null ? [] : [`${name}: ${problem}`]))
    if (!isReady) found.push('not ready')
    if (moving > 0) found.push(`${moving} replicas are moving`)
    if (missing > 0 && seeds.length > 1) found.push(`${missing} replicas are missing`)
    return found
  },
}

export type Requests = typeof requests

process.on('message', ({ id, kind, args }: { id: number; kind: 'get'; args: [string] }) =>
  requests[kind](...args).then(
    (value) => process.send!({ id, value }),
    (error) => process.send!({ id, error: String(error) }),
  ),
)
process.send!({ id: 0 })
