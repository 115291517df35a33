import type { World } from '@troupe/testkit'
import type { TestFn } from 'ava'
import { alarmRow, eventRow, positionOf, stateRow } from '../entities/format/row-keys.ts'
import type { Change, Listing, StoredRow } from '../rows/operations.ts'
import { isIn } from '../rows/ownership.ts'
import { type Range, rangeAt } from './shard-map.ts'
import { bytesOfChange, MAX_WRITE_BYTES, type ShardListener, type Shards, type WriteResult } from './shards.ts'

/** Records the notifications of a node. */
export class Notices implements ShardListener {
  storage = ''
  shards: readonly number[] = []
  ranges: readonly Range[] = []
  readonly own: Set<number> = new Set()

  layout(storage: string, shards: readonly number[], ranges: readonly Range[]): void {
    this.storage = storage
    this.shards = shards
    this.ranges = ranges
  }

  assigned(shard: number, isAssigned: boolean): void {
    if (isAssigned) this.own.add(shard)
    else this.own.delete(shard)
  }

  fenced(): void {}

  refused(error: Error): void {
    throw error
  }

  shardOf(key: string): number {
    return this.ranges[rangeAt(this, positionOf(key))]!.shard
  }
}

/** The machines `a`, `b` and `c`, each with an implementation that has been started. */
export interface ShardsUnderTest {
  readonly world: World
  /** The implementation on a machine, since its last start. */
  on(name: string): { readonly shards: Shards; readonly notices: Notices }
}

const NODES = ['a', 'b', 'c'] as const
const bytes = (...values: number[]): Uint8Array => Uint8Array.of(...values)

/**
 * Tests what entities need of their storage.
 *
 * @param start starts the machines with two shards. With `splitBytes` a shard above that size is split, if the storage splits
 */
export function shardsContract(
  test: TestFn,
  name: string,
  start: (splitBytes?: number) => Promise<ShardsUnderTest>,
): void {
  const started = async (splitBytes?: number): Promise<Writer> => {
    const cluster = await start(splitBytes)
    await cluster.world.until('a node has no shards', () =>
      NODES.every((node) => cluster.on(node).notices.shards.length > 0),
    )
    return new Writer(cluster)
  }

  test(`${name}: each shard is assigned to one node, also after the loss of that node`, async (t) => {
    const { world, on } = (await started()).cluster
    const ownersOf = (shard: number): readonly string[] =>
      [...world.nodes.keys()].filter((node) => on(node).notices.own.has(shard))
    const isAssigned = (): boolean => on('a').notices.shards.every((shard) => ownersOf(shard).length === 1)
    await world.until('a shard has no single owner', isAssigned)
    t.is(on('a').notices.ranges[0]?.from, '')
    t.deepEqual(on('b').notices.ranges, on('a').notices.ranges)
    world.crash(ownersOf(on('a').notices.shards[0]!)[0]!)
    await world.until('a shard has no new owner', isAssigned, 10_000)
  })

  test(`${name}: a claim fences all earlier writers, and sees what they have written`, async (t) => {
    const writer = await started()
    const row = stateRow('x')
    const first = await writer.claim('a')
    const revision = revisionOf(await writer.write('a', first, [{ key: row, value: bytes(1) }]))
    const second = await writer.claim('b')
    t.true(second > first && second > revision)
    t.deepEqual(await writer.write('a', first, [{ key: row, value: bytes(2) }]), { elsewhere: true })
    t.is(await writer.call('a', (shards, shard) => shards.fence(shard)), second)
    for (const node of NODES) t.deepEqual(await writer.get(node, row, second), { value: bytes(1), revision })
  })

  test(`${name}: of a write and a claim that race, the claim sees the write exactly if it is acknowledged`, async (t) => {
    const writer = await started()
    const { world, on } = writer.cluster
    const row = stateRow('x')
    const shard = on('a').notices.shardOf('x')
    for (let round = 1; round <= 12; round++) {
      const fence = await writer.claim('a')
      const write = world
        .sleep((round % 4) / 2)
        .then(() => on('a').shards.write(shard, fence, [[{ key: row, value: bytes(round) }]]))
      const seen = await writer.get('b', row, await writer.claim('b'))
      const [result] = await world.during(write)
      t.is(seen?.value[0] === round, 'revision' in result!)
    }
  })

  test(`${name}: a batch is applied whole if its revisions match, and is durable`, async (t) => {
    const writer = await started()
    const row = stateRow('x')
    const event = eventRow('x', 1)
    const fence = await writer.claim('a')
    const both = (value: number, revision: number): readonly Change[] => [
      { key: row, value: bytes(value), revision },
      { key: event, value: bytes(value) },
    ]
    const revision = revisionOf(await writer.write('a', fence, both(1, 0)))
    t.deepEqual(await writer.write('a', fence, both(2, 0)), { conflict: { key: row, revision } })
    const { storage } = writer.cluster.on('a').notices
    await writer.restartAll()
    t.is(writer.cluster.on('c').notices.storage, storage)
    const next = await writer.claim('c')
    t.deepEqual(
      [(await writer.get('c', row, next))?.value, (await writer.get('c', event, next))?.value],
      [bytes(1), bytes(1)],
    )
    const deleted = revisionOf(await writer.write('c', next, [{ key: row, value: null, revision }]))
    t.true(deleted > revision)
    for (const node of NODES) t.is(await writer.get(node, row, deleted), null)
  })

  test(`${name}: a row counts as absent once it has expired, and is deleted`, async (t) => {
    const writer = await started()
    const { world } = writer.cluster
    const row = stateRow('x')
    const fence = await writer.claim('a')
    const change = (): Change => ({
      key: row,
      value: bytes(1),
      revision: 0,
      expiresAtMs: Math.ceil(writer.wallMs) + 1_000,
    })
    revisionOf(await writer.write('a', fence, [change()]))
    await world.advance(1_001)
    revisionOf(await writer.write('a', fence, [change()]))
    await world.advance(5_000)
    t.deepEqual(await writer.list('a'), [])
  })

  test(`${name}: a write of the largest size is accepted, and listed by UTF-16 code units in pages`, async (t) => {
    const writer = await started()
    const keys = [
      alarmRow(0, 'x'),
      alarmRow(2 ** 53 - 1, 'x'),
      stateRow('x'),
      ...[1, 2, 2 ** 20].map((n) => eventRow('x', n)),
    ]
    const value = new Uint8Array(Math.floor(MAX_WRITE_BYTES / keys.length) - bytesOfChange(keys.at(-1)!, 0))
    const changes = keys.map((key) => ({ key, value })).reverse()
    const revision = revisionOf(await writer.write('a', await writer.claim('a'), changes))
    t.deepEqual(await writer.list('b'), keys)
    const listing: Listing = { start: '', end: keys.at(-1)!, reverse: true, limit: 1 }
    for (const node of NODES) {
      const page = await writer.call(node, (shards, shard) => shards.list(shard, listing, revision))
      t.deepEqual([page.rows[0]?.[0], page.revision >= revision], [keys.at(-2), true])
    }
    const found = await writer.call('b', (shards, shard) => shards.get(shard, keys, revision))
    t.true('rows' in found && found.rows.length > 0 && found.rows.every((row) => row?.value.length === value.length))
  })

  test(`${name}: a fence grows for each key, and ends with a change of its shard's positions`, async (t) => {
    const writer = await started(20_000)
    const { world, on } = writer.cluster
    const { shards, notices } = on('a')
    const shard = notices.shardOf('x')
    const keys = Array.from({ length: 60 }, (_, i) => `${i}`).filter((key) => notices.shardOf(key) === shard)
    const fence = await writer.claim('a')
    await writer.write(
      'a',
      fence,
      keys.map((key) => ({ key: stateRow(key), value: new Uint8Array(1_000) })),
    )
    await world.advance(10_000)
    const isSplit = keys.some((key) => notices.shardOf(key) !== shard)
    t.is((await world.during(shards.fence(shard))) === fence, !isSplit)
    for (const key of keys) {
      const owner = notices.shardOf(key)
      const next = await world.during(shards.claim(owner))
      const page = await world.during(shards.list(owner, { start: stateRow(key), end: null, reverse: false, limit: 1 }))
      t.true(
        next > fence && page.rows[0]?.[0] === stateRow(key) && page.spans.some((span) => isIn(span, positionOf(key))),
      )
    }
  })
}

function revisionOf(result: WriteResult): number {
  if ('revision' in result) return result.revision
  throw new Error(`a write was not applied: ${JSON.stringify(result)}`)
}

/** Uses the shard of the key `x`. */
class Writer {
  readonly cluster: ShardsUnderTest

  constructor(cluster: ShardsUnderTest) {
    this.cluster = cluster
  }

  get wallMs(): number {
    return this.cluster.world.nodes.get('a')!.system.clock.wall()
  }

  call<T>(node: string, work: (shards: Shards, shard: number) => Promise<T>): Promise<T> {
    const { shards, notices } = this.cluster.on(node)
    return this.cluster.world.during(work(shards, notices.shardOf('x')))
  }

  claim(node: string): Promise<number> {
    return this.call(node, (shards, shard) => shards.claim(shard))
  }

  async write(node: string, fence: number, changes: readonly Change[]): Promise<WriteResult> {
    return (await this.call(node, (shards, shard) => shards.write(shard, fence, [changes])))[0]!
  }

  async get(node: string, row: string, revision: number): Promise<StoredRow | null> {
    const found = await this.call(node, (shards, shard) => shards.get(shard, [row], revision))
    if ('rows' in found) return found.rows[0]!
    throw new Error(`the shard does not own ${row}`)
  }

  /** The keys of all rows. */
  async list(node: string): Promise<readonly string[]> {
    const keys: string[] = []
    for (let start: string | null = ''; start !== null;) {
      const listing: Listing = { start, end: null, reverse: false, limit: 4 }
      const page = await this.call(node, (shards, shard) => shards.list(shard, listing))
      keys.push(...page.rows.map(([key]) => key))
      start = page.next
    }
    return keys
  }

  async restartAll(): Promise<void> {
    const { world, on } = this.cluster
    for (const node of NODES) world.crash(node)
    await world.start()
    await world.until('a node has no shards', () => NODES.every((node) => on(node).notices.shards.length > 0))
  }
}
