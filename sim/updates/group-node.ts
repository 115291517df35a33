/** A node of the tests of replica groups on real processes. It runs on this version and on the previous release. */
import { protocol, type Ref } from '@troupe/core'
import { nodeDisk } from '@troupe/core/node-disk'
import { startNode } from '@troupe/server'
import {
  query,
  type ReplicaGroup,
  type ReplicaGroupStatus,
  replicaGroup,
  replicated,
} from '@troupe/strategies/replication'
import { serveCommands } from '@troupe/test-tools/commands'
import { releaseOptions } from './release-options.ts'

export interface Commands {
  /** Stores `count` rows of this size under the keys from `key` on. It may be repeated. */
  write(key: number, count: number, bytes: number): Promise<void>
  /** The number of rows, and the sum of their sizes. */
  read(): Promise<Totals>
  status(): Promise<ReplicaGroupStatus>
}

type Totals = { readonly rows: number; readonly bytes: number }
type Rows = Map<number, Uint8Array>

function table() {
  let rows: Rows = new Map()
  return {
    apply(written: Rows): void {
      for (const [key, value] of written) rows.set(key, value)
    },
    query: (): Totals => totalsOf(rows),
    snapshot: (): unknown => new Map(rows),
    restore(saved: unknown): void {
      rows = saved as Rows
    },
  }
}

const tableActor = replicated(protocol<{ write: (written: Rows) => void; query: () => Totals }>('table'), (ctx) => {
  const { rows } = ctx.state({ rows: new Map() as Rows })
  return {
    write(written) {
      for (const [key, value] of written) rows.set(key, value)
    },
    query: query(() => totalsOf(rows)),
  }
})

function totalsOf(rows: Rows): Totals {
  return { rows: rows.size, bytes: [...rows.values()].reduce((sum, { length }) => sum + length, 0) }
}

const system = await startNode(releaseOptions)
const options = { disk: nodeDisk(`${process.env.DATA_FOLDER}-group`) }
const actor = process.env.GROUP_CODE === 'actor' ? replicaGroup(system, tableActor, options) : null
const machine = actor === null ? replicaGroup(system, 'table', table, options) : null
const group: Ref<Pick<ReplicaGroup<Rows, void, void, Totals>, 'write' | 'query'>> = actor ?? machine!
await serveCommands<Commands>({
  write(key, count, bytes) {
    const rows = Array.from({ length: count }, (_, i) => [key + i, new Uint8Array(bytes).fill(i)] as const)
    return group.ask('write', new Map(rows), { timeoutMs: 60_000 })
  },
  read: () => group.ask('query', undefined, { timeoutMs: 60_000 }),
  status: () => actor?.ask('$status') ?? machine!.ask('status'),
})
