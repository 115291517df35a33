import { actor, type Deferred, type Protocol, protocol, type Ref, relayed } from '@troupe/core'
import { ByColumn, type Keyspace, keyspace, RevisionConflictError } from '@troupe/data'
import {
  type Action,
  type Checker,
  linearizable,
  type Model,
  registerModel,
  type SimulatedClient,
  type SimulatedCluster,
  type SimulatedNode,
} from '@troupe/testkit'
import { join } from '../checks/members.ts'

/** The value of a row. Its column is the remainder by three, so that most changes move the row. */
interface Cell {
  readonly column: number
  readonly value: number
}

/** Gives clients of the simulation access to the keyspace of each node. */
interface ColumnDesk {
  get: (key: string) => number | null
  put: (row: { readonly key: string; readonly value: number }) => void
  /** Returns whether the key had the value `from`. */
  cas: (change: { readonly key: string; readonly from: number | null; readonly to: number }) => boolean
  delete: (key: string) => void
  /** Returns the rows with one value of the column, or all of them. */
  list: (column: number | null) => readonly (readonly [key: string, value: number])[]
}

const ColumnDesk: Protocol<ColumnDesk> = protocol<ColumnDesk>('column-desk')

const KEYS = ['x', 'y'] as const
const COLUMNS = 3
const TIMEOUT_MS = 3_000

/** Starts a node that takes part in a keyspace whose rows move when they change. */
export async function startColumnDesk(node: SimulatedNode): Promise<void> {
  const system = await join(node)
  const rows = keyspace<Cell>(system, 'cells', {
    partition: new ByColumn({ column: 'column' }),
    shards: 3,
    disk: node.disk,
  })
  system.register(ColumnDesk, system.spawn(columnDesk(rows), { name: 'desk' }))
}

function columnDesk(rows: Keyspace<Cell>) {
  return actor(ColumnDesk, (ctx) => {
    const answer = <T>(work: (ask: { readonly timeoutMs: number }) => Promise<T>): Deferred<T> => {
      const timeoutMs = ctx.remainingMs ?? TIMEOUT_MS
      const reply = ctx.reply<T>()
      work({ timeoutMs }).then(reply.resolve, (error) => reply.reject(relayed(error)))
      return reply
    }
    return {
      get: (key) => answer(async (ask) => (await rows.get(key, ask))?.value.value ?? null),
      put: ({ key, value }) => answer(async (ask) => void (await rows.put(key, cellOf(value), ask))),
      cas: ({ key, from, to }) =>
        answer(async (ask) => {
          const row = await rows.get(key, ask)
          if ((row?.value.value ?? null) !== from) return false
          try {
            await rows.put(key, cellOf(to), { revision: row?.revision ?? 0, ...ask })
            return true
          } catch (error) {
            if (error instanceof RevisionConflictError) return false
            throw error
          }
        }),
      delete: (key) => answer(async (ask) => void (await rows.delete(key, ask))),
      list: (column) =>
        answer(async (ask) => {
          const found: [string, number][] = []
          const options = column === null ? ask : { column, ...ask }
          for await (const { key, value } of rows.list(options)) found.push([key, value.value])
          return found
        }),
    }
  })
}

function cellOf(value: number): Cell {
  return { column: value % COLUMNS, value }
}

/** Runs one operation of a client, on any node. */
export async function useColumns(client: SimulatedClient): Promise<void> {
  const below = (bound: number): number => client.random.below(bound)
  const desks = client.system.findAll(ColumnDesk)
  if (desks.length === 0) return
  const desk = desks[below(desks.length)]!
  const key = KEYS[below(KEYS.length)]!
  const value = client.unique()
  const ask = { timeoutMs: TIMEOUT_MS }
  const read = (): Promise<number | null | undefined> =>
    client.operation('read', { key, read: true }, () => desk.ask('get', key, ask))
  const one = below(12)
  if (one < 3) await read()
  else if (one < 6) await client.operation('write', { key, value }, () => desk.ask('put', { key, value }, ask))
  else if (one === 6) await client.operation('write', { key, value: null }, () => desk.ask('delete', key, ask))
  else if (one < 9) {
    const from = await read()
    if (from === undefined) return
    await client.operation('cas', { key, value: [from, value] }, () => desk.ask('cas', { key, from, to: value }, ask))
  } else await list(client, desk, one === 9 ? null : below(COLUMNS))
}

/** Records a listing as a read of each key: its row is in the listing, or not. */
async function list(client: SimulatedClient, desk: Ref<ColumnDesk>, column: number | null): Promise<void> {
  const listing = desk.ask('list', column, { timeoutMs: TIMEOUT_MS })
  const listed = (key: string) => async (): Promise<number | null> => {
    const found = (await listing).filter((row) => row[0] === key)
    if (found.length > 1) client.note(TWICE, key)
    return found[0]?.[1] ?? null
  }
  const f = column === null ? 'read' : `list ${column}`
  await Promise.all(KEYS.map((key) => client.operation(f, { key, read: true }, listed(key))))
}

const TWICE = 'there twice'

/** Reads all rows on each node, after all faults. */
export async function readColumns(cluster: SimulatedCluster): Promise<void> {
  for (const { system } of cluster.nodes.values()) {
    const desk = system.findAll(ColumnDesk).find(({ id }) => id.startsWith(system.uid))!
    for (const key of KEYS) {
      for (const column of [null, 0, 1, 2]) {
        const f = column === null ? 'read' : `list ${column}`
        const read = async (): Promise<number | null> =>
          (await desk.ask('list', column, { timeoutMs: TIMEOUT_MS })).find((row) => row[0] === key)?.[1] ?? null
        while ((await cluster.operation(f, { key, read: true }, read)) === undefined) await cluster.sleep(100)
      }
    }
  }
}

/** Whether each node can list all rows. */
export async function columnsAnswer(cluster: SimulatedCluster): Promise<boolean> {
  const asks = [...cluster.nodes.values()].map(({ system }) => {
    const own = system.findAll(ColumnDesk).find(({ id }) => id.startsWith(system.uid))
    return own?.ask('list', null, { timeoutMs: 500 }) ?? Promise.reject(new Error('no desk'))
  })
  const all = Promise.allSettled(asks).then((ends) => ends.every(({ status }) => status === 'fulfilled'))
  // Asks from a node that crashes never settle.
  return Promise.race([all, cluster.sleep(1_000).then(() => false)])
}

const register = registerModel()

/** A register that listings read too: `list 1` answers its value if the remainder of that is 1, else null. */
const model: Model<unknown> = {
  ...register,
  name: 'row with a column',
  isRead: (f) => f === 'read' || f.startsWith('list '),
  step(state: unknown, action: Action) {
    if (!action.f.startsWith('list ')) return register.step(state, action)
    const isListed = typeof state === 'number' && state % COLUMNS === Number(action.f.slice('list '.length))
    return (action.output ?? null) === (isListed ? state : null) ? { state } : null
  },
}

export const COLUMN_CHECKERS: readonly Checker[] = [
  linearizable(model),
  {
    name: 'listings',
    check(history) {
      const wrong = history.find(({ f }) => f === TWICE)
      if (wrong === undefined) return { verdict: 'ok' }
      return { verdict: 'illegal', message: `${wrong.value} is in a listing twice`, conflict: [wrong] }
    },
  },
]
