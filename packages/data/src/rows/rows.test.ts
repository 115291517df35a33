import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'
import { SeededRandom } from '@troupe/core'
import { DataCodec } from '@troupe/core/internal/network'
import { anyCharacter } from '@troupe/test-tools/any-character'
import { anyOf } from '@troupe/test-tools/any-of'
import { slowTest, times } from '@troupe/test-tools/slow-suite'
import test from 'ava'
import * as fc from 'fast-check'
import { cancelTransfer, type ShardClient, transferSpan } from '../embedded/control/span-transfer.ts'
import { MultiWriterRows } from '../embedded/replication/multi-writer/machine.ts'
import { lastWriter } from '../embedded/replication/multi-writer/merge.ts'
import { lmdbRows } from './files/lmdb.ts'
import { RowsMachine } from './machine/machine.ts'
import type {
  Batch,
  BatchResult,
  ChangeRecord,
  Changes,
  Found,
  Listing,
  Page,
  RowOperation,
  Span,
  StoredRow,
} from './operations.ts'
import { byHash, byRange, type Partition } from './partition.ts'
import { memoryTables, numberAt, ordered, type RowStore } from './table.ts'

const all: readonly Span[] = [{ from: '', to: null }]
const anyBytes = fc.uint8Array({ maxLength: 5 })
/** Few keys, so that they meet; halves of surrogate pairs among them, which sort after other characters in UTF-8 only. */
const key = fc.oneof(
  fc.constantFrom('', 'a', 'a\0', 'b', 'ba', '\ud83d', '\ue000', '\uffff', '😀', '__proto__'),
  fc.string({ unit: anyCharacter, maxLength: 3 }),
)
const change = fc.record(
  { key, value: fc.option(anyBytes), revision: fc.nat(3), expiresAtMs: fc.integer({ min: 1, max: 20 }) },
  { requiredKeys: ['key', 'value'] },
)
const operation = fc.oneof(
  { weight: 4, arbitrary: fc.array(change, { minLength: 1, maxLength: 4 }) },
  { weight: 1, arbitrary: fc.nat(20) },
)
const spans = fc.constantFrom<readonly Span[]>(
  all,
  [],
  [{ from: '4', to: 'c' }],
  [
    { from: '', to: '8' },
    { from: 'b', to: null },
  ],
)
const listing = fc.record({
  start: key,
  end: fc.option(key),
  reverse: fc.boolean(),
  limit: fc.integer({ min: 1, max: 5 }),
})

/** A plain map, with the rules of {@link RowsMachine} in their slowest form. */
class Model {
  readonly rows = new Map<string, StoredRow>()
  readonly #partition: Partition
  readonly #spans: readonly Span[]
  #revision = 0

  constructor(partition: Partition, spans: readonly Span[]) {
    this.#partition = partition
    this.#spans = spans
  }

  owns(key: string): boolean {
    const at = this.#partition.positionOf(key)
    return this.#spans.some(({ from, to }) => at >= from && at < (to ?? '\uffff'.repeat(9)))
  }

  write(batch: Batch): BatchResult {
    for (const { key, revision } of batch) {
      if (!this.owns(key)) return { elsewhere: true }
      const present = this.rows.get(key)?.revision ?? 0
      if (revision !== undefined && revision !== present) return { conflict: { key, revision: present } }
    }
    this.#revision++
    let deleted = 0
    for (const { key, value, expiresAtMs } of batch) {
      if (this.rows.delete(key) && value === null) deleted++
      const expiry = expiresAtMs === undefined ? {} : { expiresAtMs }
      if (value !== null) this.rows.set(key, { value, revision: this.#revision, ...expiry })
    }
    return { revision: this.#revision, deleted }
  }

  expire(nowMs: number): number | null {
    const over = [...this.rows].filter(([, { expiresAtMs }]) => expiresAtMs !== undefined && expiresAtMs <= nowMs)
    if (over.length > 0) this.#revision++
    for (const [key] of over) this.rows.delete(key)
    const times = [...this.rows.values()].flatMap(({ expiresAtMs }) => expiresAtMs ?? [])
    return times.length === 0 ? null : Math.min(...times)
  }

  list({ start, end, reverse }: Listing): [string, StoredRow][] {
    const found = [...this.rows].filter(([key]) => key >= start && (end === null || key < end))
    found.sort(([a], [b]) => (a < b ? -1 : 1))
    return reverse ? found.reverse() : found
  }
}

function listed(machine: RowsMachine, listing: Listing): (readonly [string, StoredRow])[] {
  const rows: (readonly [string, StoredRow])[] = []
  for (let { start, end } = listing; ;) {
    const page = machine.query({ kind: 'list', ...listing, start, end }) as Page
    rows.push(...page.rows)
    if (page.next === null) return rows
    if (listing.reverse) end = page.next
    else start = page.next
  }
}

const everything: Listing = { start: '', end: null, reverse: false, limit: 7 }

async function* later(rows: Iterable<unknown>): AsyncGenerator<unknown> {
  yield* rows
}

slowTest('a machine answers like a plain map, and its snapshots stay as they were', async (t) => {
  const property = fc.property(
    fc.constantFrom(byHash(), byRange()),
    spans,
    fc.array(operation, { maxLength: 40 }),
    listing,
    fc.nat(40),
    async (partition, spans, operations, listing, savedAt) => {
      const machine = new RowsMachine(partition, spans)
      const model = new Model(partition, spans)
      let saved = machine.rows()
      let savedRows = model.list(everything)
      for (const [i, operation] of operations.entries()) {
        if (typeof operation === 'number')
          t.is(machine.apply({ kind: 'expire', nowMs: operation }), model.expire(operation))
        else t.deepEqual(machine.apply({ kind: 'write', nowMs: 0, batches: [operation] }), [model.write(operation)])
        if (i !== savedAt) continue
        saved = machine.rows()
        savedRows = model.list(everything)
      }
      t.deepEqual(listed(machine, listing), model.list(listing))
      t.is(machine.size.rows, model.rows.size)
      const bytes = [...model.rows].reduce((sum, [key, { value }]) => sum + key.length + value.length, 0)
      t.is(machine.size.bytes, bytes)
      for (const key of ['a', 'ba', '__proto__']) {
        const found = machine.query({ kind: 'get', keys: [key] })
        t.deepEqual(found, model.owns(key) ? { rows: [model.rows.get(key) ?? null] } : { elsewhere: true })
      }
      const restored = new RowsMachine(partition, all)
      await restored.restoreRows(later(saved))
      t.deepEqual(listed(restored, everything), savedRows)
      const copy = new RowsMachine(partition, all)
      copy.restore(machine.snapshot())
      t.deepEqual([...copy.rows()], [...machine.rows()])
    },
  )
  await fc.assert(property, { numRuns: times(100, 1_500) })
})

const put = (key: string, value: Uint8Array = new Uint8Array(1)): Batch => [{ key, value }]

test('a batch changes nothing if one of its keys has another revision', (t) => {
  const machine = new RowsMachine(byRange(), [{ from: '', to: 'm' }])
  machine.apply({ kind: 'write', nowMs: 0, batches: [put('a'), put('b')] })
  const results = machine.apply({
    kind: 'write',
    nowMs: 0,
    batches: [
      [...put('c'), { key: 'b', value: null, revision: 1 }],
      [...put('c'), { key: 'z', value: null }],
      [...put('c'), { key: 'b', value: null, revision: 2 }],
    ],
  })
  t.deepEqual(results, [{ conflict: { key: 'b', revision: 2 } }, { elsewhere: true }, { revision: 3, deleted: 1 }])
  t.deepEqual(
    listed(machine, everything).map(([key]) => key),
    ['a', 'c'],
  )
})

test('a row keeps neither its operation nor many other rows in memory', (t) => {
  const machine = new RowsMachine(byHash(), all)
  const sizes = [0, 1, 100, 256, 257, 5_000]
  const received = new Uint8Array(1024 * 1024)
  for (let i = 0; i < 60; i++) {
    const value = received.subarray(i, i + sizes[i % sizes.length]!).fill(i)
    machine.apply({ kind: 'write', batches: [[{ key: String(i), value }]], nowMs: 0 })
    received.fill(255)
  }
  const { rows } = machine.query({ kind: 'get', keys: Array.from({ length: 60 }, (_, i) => String(i)) }) as {
    readonly rows: readonly StoredRow[]
  }
  for (const [i, { value }] of rows.entries()) {
    t.deepEqual(value, new Uint8Array(sizes[i % sizes.length]!).fill(i))
    t.true(value.buffer.byteLength <= Math.max(1024, value.length))
  }
})

test('a page of large rows ends early', (t) => {
  const machine = new RowsMachine(byHash(), all)
  const keys = Array.from({ length: 30 }, (_, i) => String(i).padStart(2, '0'))
  machine.apply({ kind: 'write', nowMs: 0, batches: keys.map((key) => put(key, new Uint8Array(300_000))) })
  const page = machine.query({ kind: 'list', ...everything, limit: 1_000 }) as Page
  t.is(page.rows.length, 4)
  t.is(page.next, '04')
  t.is(listed(machine, { ...everything, reverse: true }).length, 30)
})

slowTest('many expired rows are deleted in several operations', (t) => {
  const machine = new RowsMachine(byHash(), all)
  const batch = Array.from({ length: 25_000 }, (_, i) => ({ key: `${i}`, value: new Uint8Array(1), expiresAtMs: i }))
  machine.apply({ kind: 'write', nowMs: 0, batches: [batch] })
  const next = [1, 2, 3].map(() => machine.apply({ kind: 'expire', nowMs: 24_000 }))
  t.deepEqual(next, [10_000, 20_000, 24_001])
  t.is((machine.query({ kind: 'get', keys: ['24001'] }) as Extract<Found, { rows: unknown }>).rows.length, 1)
})

test('changes are kept up to a limit, and their followers told when some are missing', (t) => {
  let told = 0
  const machine = new RowsMachine(byRange(), all, () => void told++)
  const follow = (after: number, limit: number): unknown =>
    machine.query({ kind: 'changes', after, start: 'b', end: 'c', limit })
  machine.apply({ kind: 'write', nowMs: 0, batches: [put('b'), put('a'), [...put('b1'), ...put('b2')], put('b')] })
  t.is(told, 1)
  const row = (revision: number): StoredRow => ({ value: new Uint8Array(1), revision })
  const pair = [
    { revision: 3, key: 'b1', row: row(3) },
    { revision: 3, key: 'b2', row: row(3) },
  ]
  t.deepEqual(follow(1, 1), { changes: pair, next: 3, isLast: false })
  t.deepEqual(follow(3, 1), { changes: [{ revision: 4, key: 'b', row: row(4) }], next: 4, isLast: true })
  t.deepEqual(follow(4, 1), { changes: [], next: 4, isLast: true })
  machine.apply({ kind: 'write', nowMs: 0, batches: [[{ key: 'c', value: null }]] })
  t.deepEqual(follow(4, 1), { changes: [], next: 5, isLast: true })

  for (let i = 0; i < 10; i++)
    machine.apply({ kind: 'write', nowMs: 0, batches: Array.from({ length: 1_000 }, () => put('b')) })
  t.deepEqual(follow(3, 1), { tooOld: true })
  t.like(follow(4, 1), { next: 6 })
  for (let i = 0; i < 9; i++)
    machine.apply({ kind: 'write', nowMs: 0, batches: [put('b', new Uint8Array(1024 * 1024))] })
  const { revision } = machine.query({ kind: 'list', ...everything }) as Page
  t.deepEqual(follow(revision - 9, 1), { tooOld: true })
  t.like(follow(revision - 6, 9), { next: revision - 5, isLast: false })
})

test('a history without rows stays empty, also after a snapshot with rows, and reports the gap', (t) => {
  const watched = new RowsMachine(byRange(), all)
  watched.apply({ kind: 'write', nowMs: 0, batches: [put('a'), put('b')] })
  const machine = new RowsMachine(byRange(), all)
  machine.history.omitRows()
  machine.restore(watched.snapshot())
  machine.apply({ kind: 'write', nowMs: 0, batches: [put('c')] })
  t.is(machine.size.rows, 3)
  t.deepEqual(machine.history.records, [])
  t.deepEqual(machine.query({ kind: 'changes', after: 2, start: '', end: null, limit: 1 }), { tooOld: true })
})

slowTest('a write takes as long with many rows as with few [real time]', async (t) => {
  const machine = new RowsMachine(byHash(), all)
  const many = times(100_000, 200_000)
  const value = new Uint8Array(100)
  const write = (count: number): void => {
    for (let i = 0; i < count; i += 64)
      machine.apply({
        kind: 'write',
        nowMs: 0,
        batches: Array.from({ length: 64 }, (_, j) => put(`key ${((i + j) * 7_919) % many}`, value)),
      })
  }
  write(many)
  // 100 µs each, 20 times what they take on two idle cores. Visiting 200,000 rows takes 1 ms.
  await anyOf(t, 500, () => {
    const startMs = performance.now()
    write(5_000)
    return performance.now() - startMs
  })
})

/** Does what was asked of it in a random order. */
class Network {
  readonly random: SeededRandom
  readonly #waiting: (() => void)[] = []

  constructor(seed: number) {
    this.random = new SeededRandom(seed)
  }

  below(limit: number): number {
    return this.random.below(limit)
  }

  /** Resolves after a random number of other steps. */
  step(): Promise<void> {
    return new Promise((resolve) => this.#waiting.push(resolve))
  }

  async run(): Promise<void> {
    for (; this.#waiting.length > 0; await new Promise(setImmediate))
      this.#waiting.splice(this.below(this.#waiting.length), 1)[0]!()
  }
}

const codec = new DataCodec()

/** A shard whose requests are late, lost, or repeated long after their answers. It restarts from its snapshot now and then. */
class Shard implements ShardClient {
  readonly #network: Network
  readonly #partition: Partition
  machine: RowsMachine

  constructor(network: Network, partition: Partition, spans: readonly Span[]) {
    this.#network = network
    this.#partition = partition
    this.machine = new RowsMachine(partition, spans)
  }

  async write(operation: RowOperation): Promise<unknown> {
    const result = await this.#ask(() => this.machine.apply(copied(operation)))
    if (this.#network.below(5) === 0) void this.#repeat(operation)
    return result
  }

  async #repeat(operation: RowOperation): Promise<void> {
    for (let steps = this.#network.below(30); steps >= 0; steps--) await this.#network.step()
    this.machine.apply(copied(operation))
  }

  read(question: Parameters<RowsMachine['query']>[0]): Promise<unknown> {
    return this.#ask(() => copied(this.machine.query(question)))
  }

  async #ask(answer: () => unknown): Promise<unknown> {
    await this.#network.step()
    if (this.#network.below(20) === 0) throw new Error('the request was lost')
    if (this.#network.below(50) === 0) this.#restart()
    const answered = answer()
    await this.#network.step()
    if (this.#network.below(20) === 0) throw new Error('the answer was lost')
    return answered
  }

  #restart(): void {
    const rows = copied(this.machine.snapshot())
    this.machine = new RowsMachine(this.#partition, [])
    this.machine.restore(rows)
  }
}

/** As it arrives on another node. */
function copied<T>(value: T): T {
  return codec.decode(codec.encode(value).slice()) as T
}

const whole: Span = { from: '', to: null }
const keys = Array.from({ length: 24 }, (_, i) => String.fromCharCode(97 + i))
const fromStart = { start: '', end: null, reverse: false, limit: 5 }

/** Two shards, their clients, and what the shards have to contain. */
class World {
  readonly network: Network
  readonly #partition: Partition
  readonly shards: readonly [Shard, Shard]
  readonly #rows = new Map<string, StoredRow>()
  readonly #changes: string[] = []
  readonly #problems: string[] = []
  #nowMs = 0

  constructor(seed: number) {
    this.network = new Network(seed)
    const partition = seed % 2 === 0 ? byHash() : byRange()
    this.#partition = partition
    this.shards = [new Shard(this.network, partition, [whole]), new Shard(this.network, partition, [])]
  }

  #expect(isRight: boolean, problem: string): void {
    if (!isRight) this.#problems.push(problem)
  }

  /** Writes to whichever shard owns the key, and compares the answers with what was written before. */
  async client(writes: number): Promise<void> {
    const { network } = this
    for (let i = 0; i < writes; i++) {
      await network.step()
      const key = keys[network.below(keys.length)]!
      const row = this.#rows.get(key)
      const value = network.below(4) === 0 ? null : new Uint8Array([network.below(256), i])
      const revision = network.below(3) === 0 ? { revision: network.below(2) * (row?.revision ?? 0) } : {}
      const expiry = network.below(4) === 0 ? { expiresAtMs: 1 + network.below(200) } : {}
      const results = this.shards.map(({ machine }) => {
        const [result] = machine.apply({
          kind: 'write',
          nowMs: 0,
          batches: [[{ key, value, ...revision, ...expiry }]],
        }) as [BatchResult]
        return result
      })
      const [result, ...others] = results.filter((result) => !('elsewhere' in result))
      this.#expect(others.length === 0, `two owners of ${key}`)
      if (result === undefined) continue
      if ('conflict' in result)
        this.#expect(result.conflict.revision === (row?.revision ?? 0), `old revision of ${key}`)
      else if ('revision' in result) {
        this.#expect(result.revision > (row?.revision ?? 0), `the revision of ${key} goes back`)
        if (value !== null) this.#rows.set(key, { value, revision: result.revision, ...expiry })
        else if (!this.#rows.delete(key)) continue
        this.#changes.push(`${result.revision} ${key} ${value}`)
      }
    }
  }

  /** Deletes what has expired. */
  async clock(): Promise<void> {
    for (; this.#nowMs < 100; this.#nowMs += 10) {
      await this.network.step()
      for (const { machine } of this.shards) {
        const before = machine.query({ kind: 'list', ...fromStart, limit: 100 }) as Page
        machine.apply({ kind: 'expire', nowMs: this.#nowMs })
        const after = machine.query({ kind: 'list', ...fromStart, limit: 100 }) as Page
        const left = new Set(after.rows.map(([key]) => key))
        for (const [key, { expiresAtMs }] of before.rows) {
          const isOver = expiresAtMs !== undefined && expiresAtMs <= this.#nowMs
          this.#expect(isOver !== left.has(key), `the expiry of ${key}`)
          if (!isOver) continue
          this.#rows.delete(key)
          this.#changes.push(`${after.revision} ${key} null`)
        }
      }
    }
  }

  /** Repeats a task until it succeeds, as nodes do that fail and start again. */
  async again<T>(task: () => Promise<T>): Promise<T> {
    for (;;) {
      try {
        return await task()
      } catch {
        await this.network.step()
      }
    }
  }

  /** The shards that own each key. */
  owners(): number[][] {
    const isOwner = (machine: RowsMachine, key: string): boolean =>
      'rows' in (machine.query({ kind: 'get', keys: [key] }) as object)
    return keys.map((key) => this.shards.flatMap(({ machine }, i) => (isOwner(machine, key) ? i : [])))
  }

  positionOf(key: string): string {
    return this.#partition.positionOf(key)
  }

  /** The faults that remain. */
  problems(): readonly string[] {
    const listed = this.shards.flatMap(({ machine }) => {
      const rows: Page['rows'][number][] = []
      for (let start: string | null = ''; start !== null;) {
        const page = machine.query({ kind: 'list', ...fromStart, start }) as Page
        rows.push(...page.rows)
        start = page.next
      }
      return rows
    })
    const text = (rows: Iterable<readonly [string, StoredRow]>): string =>
      [...rows]
        .map(([key, { value, revision, expiresAtMs }]) => `${key} ${value} ${revision} ${expiresAtMs}`)
        .sort()
        .join('\n')
    this.#expect(text(listed) === text(this.#rows), `rows:\n${text(listed)}\nexpected:\n${text(this.#rows)}`)
    this.#expect(
      this.owners().every(({ length }) => length === 1),
      'a key has no owner',
    )
    const changes = this.shards
      .flatMap(({ machine }) => changesOf(machine))
      .flatMap((record) => ('key' in record ? `${record.revision} ${record.key} ${record.row?.value ?? null}` : []))
    this.#expect(changes.sort().join('\n') === this.#changes.sort().join('\n'), 'the history has other changes')
    return this.#problems
  }
}

function changesOf(machine: RowsMachine): ChangeRecord[] {
  const records: ChangeRecord[] = []
  for (let after = 0; ;) {
    const page = machine.query({ kind: 'changes', after, start: '', end: null, limit: 3 }) as Exclude<
      Changes,
      { tooOld: true }
    >
    records.push(...page.changes)
    if (page.isLast) return records
    after = page.next
  }
}

slowTest(
  'spans move while their keys are written, requests are lost and repeated, and several nodes carry it out',
  async (t) => {
    for (let seed = 0; seed < times(30, 600); seed++) {
      const world = new World(seed)
      const { network, shards } = world
      const ends = ['', '3', '8', 'c', 'k', 'u']
      const control = async (): Promise<void> => {
        for (let transfer = 1; transfer <= 4; transfer++) {
          const from = network.below(2)
          const [source, target] = [shards[from]!, shards[1 - from]!]
          const at = network.below(ends.length)
          const span = { from: ends[at]!, to: ends[at + 1 + network.below(ends.length)] ?? null }
          const move = (): Promise<boolean> =>
            transferSpan({ transfer, span }, source, target, { pageRows: 1 + network.below(4) })
          const isInside = (key: string): boolean =>
            world.positionOf(key) >= span.from && (span.to === null || world.positionOf(key) < span.to)
          const before = world.owners()
          const isCancelled =
            network.below(4) === 0 ? world.again(() => cancelTransfer({ transfer, span }, source, target)) : false
          // One of the nodes may be done long before the other.
          const late = network.below(2) === 0 ? world.again(move) : null
          const isMoved = await world.again(move)
          if (await isCancelled) t.false(isMoved, `seed ${seed}`)
          const after = world.owners()
          for (const [i, key] of keys.entries())
            t.deepEqual(after[i], isMoved && isInside(key) ? [1 - from] : before[i], `seed ${seed}, ${key}`)
          if (network.below(2) === 0) await late
        }
      }
      const done = [control(), world.client(60), world.client(60), world.clock()]
      await network.run()
      await Promise.all(done)
      t.deepEqual(world.problems(), [], `seed ${seed}`)
    }
  },
)

slowTest('a shard frees overwritten values that its history no longer has', async (t) => {
  setFlagsFromString('--expose-gc')
  const machine = new RowsMachine(byRange(), [whole])
  const put = (): void =>
    void machine.apply({ kind: 'write', nowMs: 0, batches: [[{ key: 'k', value: new Uint8Array(1_000_000) }]] })
  put()
  const first = new WeakRef((machine.query({ kind: 'get', keys: ['k'] }) as { rows: readonly object[] }).rows[0]!)
  for (let i = 0; i < 10; i++) put()
  // A weak reference holds its target until the turn is over.
  await new Promise((resolve) => setImmediate(resolve))
  runInNewContext('gc()')

  t.true(first.deref() === undefined)
  t.is(machine.size.rows, 1)
})

test('a transfer announces the new owner once, before the source deletes its rows', async (t) => {
  const source = new RowsMachine(byRange(), [whole])
  const target = new RowsMachine(byRange(), [])
  const changes = Array.from({ length: 5_000 }, (_, i) => ({ key: `${i}`, value: new Uint8Array(1) }))
  source.apply({ kind: 'write', nowMs: 0, batches: [changes] })
  const seen: unknown[] = []
  const onOwned = async (): Promise<void> =>
    void seen.push([source.size.rows, 'rows' in (target.query({ kind: 'get', keys: ['7'] }) as object)])

  t.true(await transferSpan({ transfer: 1, span: whole }, direct(source), direct(target), { onOwned }))
  t.deepEqual(seen, [[5_000, true]])
  t.is(source.size.rows, 0)
})

test('a transfer overtakes a bulk load on shards that answer at once', async (t) => {
  const source = new RowsMachine(byRange(), [whole])
  const target = new RowsMachine(byRange(), [])
  let count = 0
  const load = (): void => {
    if (count >= 30_000) return
    const batch = Array.from({ length: 1_000 }, () => ({ key: `${1e6 + count++}`, value: new Uint8Array(1) }))
    source.apply({ kind: 'write', nowMs: 0, batches: [batch] })
  }
  load()

  t.true(await transferSpan({ transfer: 1, span: whole }, direct(source), direct(target, load)))
  t.true(target.size.rows < 10_000, `${target.size.rows} rows have moved`)
})

function direct(machine: RowsMachine, onWrite: () => void = () => {}): ShardClient {
  return {
    write: async (operation) => {
      onWrite()
      return machine.apply(operation)
    },
    read: async (question) => machine.query(question),
  }
}

slowTest(
  'a shard with many rows gives a part of them away in short steps, and takes back what was cancelled',
  async (t) => {
    const source = new RowsMachine(byHash(), [whole])
    const target = new RowsMachine(byHash(), [])
    const rows = 30_000
    for (let i = 0; i < rows; i += 1_000)
      source.apply({
        kind: 'write',
        nowMs: 0,
        batches: [Array.from({ length: 1_000 }, (_, j) => ({ key: `${i + j}`, value: new Uint8Array(10) }))],
      })
    let steps = 0
    const counted = (machine: RowsMachine): ShardClient => direct(machine, () => steps++)
    const stopping: ShardClient = {
      ...direct(target),
      write: async (operation) => {
        if (operation.kind === 'import' && target.size.rows > 5_000) throw new Error('the node has failed')
        return target.apply(operation)
      },
    }
    const span = { from: '8', to: null }
    await t.throwsAsync(transferSpan({ transfer: 1, span }, direct(source), stopping))
    t.true(await cancelTransfer({ transfer: 1, span }, direct(source), direct(target)))
    t.deepEqual(target.size, { rows: 0, bytes: 0 })
    t.false(await transferSpan({ transfer: 1, span }, direct(source), direct(target)))

    t.true(await transferSpan({ transfer: 2, span }, counted(source), counted(target)))
    t.is(source.size.rows + target.size.rows, rows)
    t.true(Math.abs(target.size.rows - rows / 2) < rows / 50)
    t.true(steps > 30)
    // The rows went, and their deletion is no change for those that follow the source.
    const { changes } = source.query({ kind: 'changes', after: 30, start: '', end: null, limit: 10 }) as Extract<
      Changes,
      { changes: unknown }
    >
    t.deepEqual(changes, [{ revision: 31, transfer: 2, span, isOwner: false }])
  },
)

const path = mkdtempSync(join(tmpdir(), 'troupe-rows-'))
test.after.always(() => rmSync(path, { recursive: true, force: true }))

const stores: Record<string, () => Promise<RowStore>> = {
  memory: async () => ({ tables: memoryTables, drop: () => {} }),
  lmdb: () => lmdbRows({ path }),
}
const storedKey = fc.oneof(
  fc.constantFrom('', 'a', 'a\0', 'b', '\ud83d', '\ue000', '\uffff', '😀', 'x'.repeat(512), '\uffff'.repeat(520)),
  fc.string({ unit: anyCharacter, maxLength: 3 }),
)
const row = fc.record(
  { value: fc.uint8Array({ maxLength: 9 }), revision: fc.maxSafeNat(), expiresAtMs: fc.maxSafeNat() },
  { requiredKeys: ['value', 'revision'], noNullPrototype: true },
)

for (const [name, open] of Object.entries(stores)) {
  test.serial(`tables of ${name} have the entries of a map, in the order of UTF-16 units`, async (t) => {
    const store = await open()
    const property = fc.property(
      fc.array(fc.tuple(storedKey, fc.option(row)), { maxLength: 30 }),
      storedKey,
      fc.nat(30),
      (changes, at, frozenAt) => {
        const tables = store.tables('a')
        const { rows } = tables
        const model = new Map<string, StoredRow>()
        const sorted = (): [string, StoredRow][] => [...model].sort(([a], [b]) => (a < b ? -1 : 1))
        let frozen = rows.frozen()
        let expected = sorted()
        for (const [i, [key, row]] of changes.entries()) {
          tables.change(() => {
            if (row === null) rows.delete(key)
            else rows.set(key, row)
            if (row === null) model.delete(key)
            else model.set(key, row)
            t.deepEqual(rows.get(key), row ?? undefined)
          })
          if (i !== frozenAt) continue
          t.deepEqual([...frozen], [])
          frozen = rows.frozen()
          expected = sorted()
        }
        t.deepEqual(
          [...rows.entries(at)],
          sorted().filter(([key]) => key >= at),
        )
        t.deepEqual(
          [...rows.reversed(at)],
          sorted()
            .reverse()
            .filter(([key]) => key < at),
        )
        t.deepEqual([...rows.reversed(null)], sorted().reverse())
        t.deepEqual([...frozen], expected)
        tables.change(() => rows.clear())
        t.deepEqual([...rows.entries('')], [])
      },
    )
    await fc.assert(property, { numRuns: times(20, 300) })
    store.drop('a')
  })
}

test('ordered numbers sort as text, and are read again', (t) => {
  const numbers = [0, 1, 2 ** 14 - 1, 2 ** 14, 2 ** 32, 1_800_000_000_000, Number.MAX_SAFE_INTEGER]
  const texts = numbers.map(ordered)
  t.deepEqual([...texts].sort(), texts)
  t.deepEqual(
    texts.map((text) => numberAt(`xy${text}`, 2)),
    numbers,
  )
})

test('a copy with several writers offers no changes while its snapshot is being restored', async (t) => {
  const make = () =>
    new MultiWriterRows(new RowsMachine(byHash(), [{ from: '', to: null }]), 'a', lastWriter(), () => {})
  const [saved, restored] = [make(), make()]
  saved.apply({ kind: 'write', nowMs: 0, batches: [[{ key: 'k', value: new DataCodec().encode(1).slice() }]] })
  const offered: unknown[] = []
  async function* observed(): AsyncGenerator<unknown> {
    for (const row of saved.rows()) {
      offered.push(...restored.changesFor('b', 0).entries)
      yield row
    }
  }

  await restored.restoreRows(observed())

  t.deepEqual(offered, [])
  t.deepEqual(restored.changesFor('b', 0), saved.changesFor('b', 0))
})
