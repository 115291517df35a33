import { createSystem, type Ref, ReplyError } from '@troupe/core'
import { DataCodec } from '@troupe/core/internal/network'
import { slowTest, times } from '@troupe/test-tools/slow-suite'
import { type Action, type HistoryEvent, type Model, manualRuntime } from '@troupe/testkit'
import { checkLinearizable } from '@troupe/testkit/internal'
import test, { type ExecutionContext } from 'ava'
import {
  ByColumn,
  ColumnGroups,
  type Keyspace,
  keyspace,
  type ListOptions,
  type Partition,
  RevisionConflictError,
} from '../../index.ts'
import { KeyspaceLimitError } from '../../rows/errors.ts'
import type { KeyspaceMessages, PutRequest, Versioned } from '../../rows/keyspace-messages.ts'
import { RowsMachine } from '../../rows/machine/machine.ts'
import type { BatchResult, Found, Listing, Page, Span } from '../../rows/operations.ts'
import { ColumnClient } from './by-column.ts'

interface Guest {
  readonly city?: string | number | null
  readonly name: string
}

async function guests(
  t: ExecutionContext,
  partition: Partition = new ByColumn({ column: 'city' }),
): Promise<Keyspace<Guest>> {
  const system = await createSystem({ name: 'guests', askTimeoutMs: 120_000, log: false })
  t.teardown(() => system.stop())
  return keyspace<Guest>(system, 'guests', { inMemory: true, partition, shards: 4 })
}

async function keys(rows: Keyspace<Guest>, options: ListOptions): Promise<string[]> {
  const found: string[] = []
  for await (const { key } of rows.list({ timeoutMs: 60_000, ...options })) found.push(key)
  return found
}

test.serial('rows are found by key, and listed by the value of their column [real time]', async (t) => {
  const rows = await guests(t)
  const revision = await rows.put('ada', { city: 'London', name: 'Ada' }, { revision: 0 })
  t.deepEqual(await rows.get('ada'), { value: { city: 'London', name: 'Ada' }, revision })
  await rows.put('alan', { city: 'London', name: 'Alan' })
  await rows.put('emmy', { city: 'Erlangen', name: 'Emmy' })
  t.deepEqual(await keys(rows, { column: 'London' }), ['ada', 'alan'])

  const moved = await rows.put('ada', { city: 'Turin', name: 'Ada' }, { revision })
  t.true(moved > revision)
  t.deepEqual(await keys(rows, { column: 'London' }), ['alan'])
  t.deepEqual(await keys(rows, { column: 'Turin' }), ['ada'])
  t.deepEqual(await keys(rows, { start: 'al' }), ['alan', 'emmy'])
  await t.throwsAsync(rows.put('ada', { city: 'Paris', name: 'Ada' }, { revision }), {
    instanceOf: RevisionConflictError,
    message: `revision conflict: "ada" has revision ${moved}; read it again, or use update(), which retries automatically`,
  })

  t.true(await rows.delete('ada'))
  t.false(await rows.delete('ada'))
  t.is(await rows.get('ada'), undefined)
  t.deepEqual(await keys(rows, {}), ['alan', 'emmy'])
  t.true((await rows.put('ada', { city: 'London', name: 'Ada' }, { revision: 0 })) > moved)
})

slowTest('long listings go on from page to page, in both directions [real time]', async (t) => {
  const rows = await guests(t)
  const all = Array.from({ length: 1_200 }, (_, i) => `guest/${String(i).padStart(4, '0')}`)
  await Promise.all(
    all.map((key, i) => rows.put(key, { city: i % 6 === 0 ? 'Rome' : 'Oslo', name: key }, { timeoutMs: 60_000 })),
  )
  const inOslo = all.filter((_, i) => i % 6 !== 0)
  t.deepEqual(await keys(rows, {}), all)
  t.deepEqual(await keys(rows, { column: 'Oslo' }), inOslo)
  t.deepEqual(await keys(rows, { column: 'Oslo', reverse: true, limit: 998 }), inOslo.toReversed().slice(0, 998))
  t.deepEqual(await keys(rows, { column: 'Rome', start: 'guest/0006', end: 'guest/0018' }), [
    'guest/0006',
    'guest/0012',
  ])
  t.deepEqual(await keys(rows, { reverse: true, end: 'guest/0003' }), all.slice(0, 3).toReversed())
})

test.serial('values of different types are different places, and a missing column is null [real time]', async (t) => {
  const rows = await guests(t)
  await rows.put('text', { city: '1', name: '' })
  await rows.put('number', { city: 1, name: '' })
  await rows.put('none', { name: '' })
  await rows.put('null', { city: null, name: '' })
  t.deepEqual(await keys(rows, { column: '1' }), ['text'])
  t.deepEqual(await keys(rows, { column: 1 }), ['number'])
  t.deepEqual(await keys(rows, { column: null }), ['none', 'null'])
})

slowTest('large rows are listed in pages that fit into a message [real time]', async (t) => {
  const rows = await guests(t)
  const name = 'n'.repeat(1_000_000)
  for (let i = 0; i < 20; i++) await rows.put(`${i + 10}`, { city: 'Rome', name })
  t.is((await keys(rows, {})).length, 20)
  t.is((await keys(rows, { column: 'Rome' })).length, 20)
})

test.serial('a batch changes rows that keep their column, and refuses others [real time]', async (t) => {
  const rows = await guests(t)
  for (const key of ['a', 'b', 'c']) await rows.put(key, { city: 'Rome', name: '' })
  const revision = await rows.batch([
    { key: 'a', value: { city: 'Rome', name: 'A' } },
    { key: 'b', value: { city: 'Rome', name: 'B' } },
    { key: 'c' },
  ])
  t.deepEqual(await rows.get('b'), { value: { city: 'Rome', name: 'B' }, revision })
  t.is(await rows.get('c'), undefined)
  for (const change of [
    { key: 'd', value: { city: 'Rome', name: '' } },
    { key: 'b', value: { city: 'Oslo', name: '' } },
  ])
    await t.throwsAsync(rows.batch([{ key: 'a', value: { city: 'Rome', name: 'not written' } }, change]), {
      instanceOf: KeyspaceLimitError,
    })
  t.is((await rows.get('a'))?.value.name, 'A')
})

slowTest('a row without a usable column, or that is too large, is refused with a way out [real time]', async (t) => {
  const rows = await guests(t)
  await t.throwsAsync(rows.put('a', { city: {} as never, name: '' }), {
    message: 'the value of "a" must be an object whose column "city" is a string, a number, a boolean or null',
  })
  await t.throwsAsync(rows.put('a', 1 as never), { instanceOf: KeyspaceLimitError })
  await t.throwsAsync(rows.put('k'.repeat(1_025), { name: '' }), { instanceOf: KeyspaceLimitError })
  await t.throwsAsync(rows.put('a', { name: 'n'.repeat(15 * 1024 * 1024) }), {
    message: /^the value of "a" is too large/,
  })
  await rows.put('k'.repeat(1_024), { name: '', photo: new Uint8Array(15 * 1024 * 1024 - 18) } as never)
  t.throws(() => new ByColumn({ column: '' }), { code: 'INVALID_OPTION' })
})

interface User {
  readonly name?: string
  readonly bio?: string
  readonly visits?: number
  readonly note?: string
}

const groups = new ColumnGroups({ groups: { profile: ['name', 'bio'], counters: ['visits'] } })

async function users(t: ExecutionContext): Promise<Keyspace<User>> {
  const system = await createSystem({ name: 'users', log: false })
  t.teardown(() => system.stop())
  return keyspace<User>(system, 'users', { inMemory: true, partition: groups, shards: 6 })
}

test.serial('groups of columns are written and read apart [real time]', async (t) => {
  const rows = await users(t)
  await rows.put('ada', { name: 'Ada', bio: 'Countess', visits: 1, note: 'first' })
  const revision = await rows.put('ada', { visits: 2 })
  t.deepEqual(await rows.get('ada', { columns: ['visits'] }), { value: { visits: 2 }, revision })
  t.deepEqual((await rows.get('ada'))?.value, { name: 'Ada', bio: 'Countess', visits: 2, note: 'first' })
  await rows.put('ada', { name: 'Ada L.' }) // replaces its group, so there is no bio
  t.deepEqual((await rows.get('ada', { columns: ['name', 'bio'] }))?.value, { name: 'Ada L.' })
  t.deepEqual((await rows.get('ada', { columns: ['bio', 'visits'] }))?.value, { visits: 2 })
  t.true(await rows.delete('ada'))
  t.false(await rows.delete('ada'))
  t.is(await rows.get('ada'), undefined)
})

test.serial('updates of one group count exactly, and need no other [real time]', async (t) => {
  const rows = await users(t)
  const options = { columns: ['visits'], timeoutMs: 30_000 }
  await rows.put('ada', { name: 'Ada' })
  const visit = (): Promise<unknown> => rows.update('ada', (row) => ({ visits: (row?.visits ?? 0) + 1 }), options)
  await Promise.all(Array.from({ length: 20 }, visit))
  t.deepEqual((await rows.get('ada'))?.value, { name: 'Ada', visits: 20 })
})

test.serial('a change of several groups takes no revision, because each has its own [real time]', async (t) => {
  const rows = await users(t)
  const revision = await rows.put('ada', { name: 'Ada' }, { revision: 0 })
  const error = await t.throwsAsync(rows.put('ada', { name: 'Eve' }, { revision: revision + 1 }), {
    instanceOf: RevisionConflictError,
  })
  t.is(error?.key, 'ada')
  await t.throwsAsync(rows.put('ada', { name: 'Eve', visits: 1 }, { revision }), { instanceOf: KeyspaceLimitError })
  await t.throwsAsync(
    rows.update('ada', () => ({ visits: 1 })),
    { message: /each column group; read and write one group at a time with get\(key, { columns }\)$/ },
  )
  t.deepEqual((await rows.get('ada'))?.value, { name: 'Ada' })
})

slowTest('a listing joins the groups, or asks for some of them [real time]', async (t) => {
  const rows = await users(t)
  const keys = Array.from({ length: 1_100 }, (_, i) => `user/${String(i).padStart(4, '0')}`)
  const userAt = (i: number): User => ({ ...(i % 3 > 0 && { name: `${i}` }), ...(i % 3 < 2 && { visits: i }) })
  await Promise.all(keys.map((key, i) => rows.put(key, userAt(i), { timeoutMs: 60_000 })))
  for (const reverse of [false, true]) {
    const ordered = reverse ? keys.toReversed() : keys
    const found: [string, User][] = []
    for await (const { key, value } of rows.list({ timeoutMs: 60_000, reverse })) found.push([key, value])
    t.deepEqual(
      found,
      ordered.map((key) => [key, userAt(keys.indexOf(key))]),
    )
    const visited: string[] = []
    for await (const { key } of rows.list({ timeoutMs: 60_000, reverse, columns: ['visits'], limit: 700 }))
      visited.push(key)
    t.deepEqual(visited, ordered.filter((key) => keys.indexOf(key) % 3 < 2).slice(0, 700))
  }
})

test('shards belong to one group each', (t) => {
  const starts = groups.starts(6)
  const listing = { start: 'counters/', end: 'counters0', reverse: false, limit: 1 }
  t.deepEqual(groups.spanOf?.(listing), { from: 'counters/', to: 'counters0' })
  t.is(starts[0], '')
  t.is(starts.filter((start) => start.startsWith('counters/')).length, 2)
  t.true(groups.positionOf('counters/ada') > 'counters/')
  t.throws(() => new ColumnGroups({ groups: { a: ['x'], b: ['x'] } }), { message: /"x" is also in "a"/ })
  t.throws(() => new ColumnGroups({ groups: { 'a/b': ['x'] } }), { code: 'INVALID_OPTION' })
})

type Below = (bound: number) => number

const clock = { now: () => 0, wall: () => 0 }
const byCity = new ByColumn({ column: 'city' })
const cities = ['Berlin', 'Paris', 'Rome'] as const

interface Row {
  readonly city: string
  readonly id: number
}

/**
 * Shards whose requests take effect, and are answered, in an order that a seed draws. The rows are those of the product; the
 * way to them is replaced, because real links hardly ever reorder these few steps.
 */
class Shards {
  readonly #codec = new DataCodec()
  readonly #below: Below
  readonly #machines: readonly (readonly [Span, RowsMachine])[]
  readonly #steps: (() => void)[] = []

  constructor(below: Below) {
    this.#below = below
    const starts = byCity.starts(3)
    this.#machines = starts.map((from, i) => {
      const span = { from, to: starts[i + 1] ?? null }
      return [span, new RowsMachine(byCity, [span])]
    })
  }

  /** The way of a client, which may crash: its requests are then answered to nobody, and the later ones are never sent. */
  link(): { readonly ref: Ref<KeyspaceMessages<unknown>>; readonly crash: () => void } {
    let isUp = true
    const ask = (name: string, payload: unknown): Promise<unknown> =>
      new Promise((resolve, reject) => {
        if (!isUp) return
        this.#steps.push(() => {
          const isLost = !isUp && this.#below(2) === 0
          if (isLost) return
          const answer = this.#answer(name, payload)
          this.#steps.push(() => {
            if (!isUp) return
            if (answer instanceof Error) reject(answer)
            else resolve(answer)
          })
        })
      })
    return {
      ref: { ask } as unknown as Ref<KeyspaceMessages<unknown>>,
      crash: () => {
        isUp = false
      },
    }
  }

  /** Does one step, if there is any. */
  step(): boolean {
    const [step] = this.#steps.splice(this.#below(Math.max(1, this.#steps.length)), 1)
    step?.()
    return step !== undefined
  }

  #answer(name: string, payload: unknown): unknown {
    if (name === 'page') return this.#page(payload as Listing)
    if (name === 'get') {
      const [row] = (this.#machineOf(payload as string).query({ kind: 'get', keys: [payload as string] }) as FoundRows)
        .rows
      return row ? { value: this.#codec.decode(row.value), revision: row.revision } : undefined
    }
    const { value, ...change } = payload as PutRequest<unknown>
    const batch = [{ ...change, value: name === 'put' ? this.#codec.encode(value).slice() : null }]
    const [result] = this.#machineOf(change.key).apply({
      kind: 'write',
      nowMs: 0,
      batches: [batch],
    }) as readonly BatchResult[]
    if ('conflict' in result!) return new RevisionConflictError(change.key, result.conflict.revision)
    if (!('revision' in result!)) return new ReplyError('elsewhere', 'Error', null)
    return name === 'put' ? result.revision : true
  }

  #machineOf(key: string): RowsMachine {
    const position = byCity.positionOf(key)
    return this.#machines.find(([{ from, to }]) => from <= position && (to === null || position < to))![1]
  }

  #page(listing: Listing): unknown {
    const pages = this.#machines.map(([, machine]) => machine.query({ kind: 'list', ...listing }) as Page)
    const rows = pages.flatMap((page) => page.rows)
    return {
      rows: rows.map(([key, row]) => ({ key, value: this.#codec.decode(row.value), revision: row.revision })),
      next: null,
    }
  }
}

type FoundRows = Extract<Found, { readonly rows: unknown }>

/** A row, or null, as all readers have to see it. */
const model: Model<Row | null> = {
  name: 'row',
  initial: null,
  identify: (row) => JSON.stringify(row),
  isRead: (f) => f === 'get' || cities.some((city) => f === city),
  canRefuse: (f) => f === 'swap',
  step(row, { f, input, output, outcome }: Action) {
    const isSame = (one: unknown): boolean => JSON.stringify(one ?? null) === JSON.stringify(row)
    if (f === 'put') return { state: input as Row }
    if (f === 'delete') return outcome === 'unknown' || output === (row !== null) ? { state: null } : null
    if (f === 'get') return isSame(output) ? { state: row } : null
    if (f === 'swap') {
      const [from, to] = input as [Row | null, Row]
      if (outcome === 'refused') return isSame(from) ? null : { state: row }
      return isSame(from) ? { state: to } : null
    }
    // A listing of a city.
    return JSON.stringify(output ?? null) === JSON.stringify(row?.city === f ? row : null) ? { state: row } : null
  },
}

/** The histories of three clients that use one row, and sometimes crash. */
async function run(seed: number): Promise<HistoryEvent[]> {
  const { random } = manualRuntime(seed)
  const below: Below = (bound) => random.below(bound)
  const shards = new Shards(below)
  const history: HistoryEvent[] = []
  /** The number of steps after which clients crash. */
  const crashes = new Map<number, () => void>()
  const problems: unknown[] = []
  let id = 0
  let highest = 0
  const use = async (process: string): Promise<void> => {
    const { ref, crash } = shards.link()
    if (below(3) === 0) crashes.set(below(100), crash)
    const rows = new ColumnClient(clock, 'city', ref)
    const operation = async (f: string, value: unknown, work: () => Promise<unknown>): Promise<void> => {
      history.push({ process, type: 'invoke', f, value })
      try {
        history.push({ process, type: 'ok', f, value: await work() })
      } catch (error) {
        if (!(error instanceof RevisionConflictError)) throw error
        history.push({ process, type: 'fail', f })
      }
    }
    const put = async (value: Row, revision?: number): Promise<number> => {
      const before = highest
      const now = await rows.put({ key: 'k', value, ...(revision !== undefined && { revision }) }, 0)
      if (now <= before) throw new Error(`revision ${now} follows ${before}`)
      highest = Math.max(highest, now)
      return now
    }
    const listed = async (column?: string): Promise<unknown> => {
      const listing = { start: '', end: null, reverse: below(2) === 0, limit: 9, ...(column && { column }) }
      const { rows: found } = await rows.page(listing, 0)
      if (found.length > 1) throw new Error(`the row is there ${found.length} times`)
      return found[0]?.value ?? null
    }
    for (let i = 0; i < 5; i++) {
      const row = { city: cities[below(cities.length)]!, id: ++id }
      const one = below(8)
      if (one < 2) await operation('put', row, () => put(row))
      else if (one === 2) await operation('delete', null, () => rows.delete({ key: 'k' }, 0))
      else if (one === 3) {
        let known: Versioned<unknown> | undefined
        await operation('get', null, async () => {
          known = await rows.get({ key: 'k' }, 0)
          return known?.value ?? null
        })
        const { value: from = null, revision = 0 } = known ?? {}
        await operation('swap', [from, row], () => put(row, revision))
      } else if (one === 4) await operation('get', null, () => listed())
      else await operation(row.city, null, () => listed(row.city))
    }
  }
  let used = 0
  for (const process of ['a', 'b', 'c'])
    use(process).then(
      () => void used++,
      (error) => problems.push(error),
    )
  for (let steps = 0, idle = 0; idle < 3; steps++) {
    // All continuations of the last step.
    await new Promise(setImmediate)
    crashes.get(steps)?.()
    idle = shards.step() ? 0 : idle + 1
  }
  if (problems.length > 0) throw problems[0]
  if (used + crashes.size < 3) throw new Error('a client got stuck')
  return history
}

slowTest('a row that changes its column is there exactly once for every reader, also when clients crash', async (t) => {
  for (let seed = 0; seed < times(100, 2_000); seed++) {
    const history = await run(seed)
    const { verdict, ...rest } = checkLinearizable(history, model)
    t.is(verdict, 'ok', `seed ${seed}: ${JSON.stringify(rest, null, 1)}`)
  }
})
