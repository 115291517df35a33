import { slowTest } from '@troupe/test-tools/slow-suite'
import test from 'ava'
import { MemoryBudget } from '../../rows/files/memory-budget.ts'
import { bytesOfListed } from '../../rows/row.ts'
import { ALL_POSITIONS, MergedListing } from './merged-listing.ts'

const MIB = 2 ** 20
const ALL = { start: '', end: null, reverse: false, limit: 1_000 }
const keyOf = (i) => `k${String(i).padStart(6, '0')}`
const hashOf = (i) => Math.imul(i ^ (i >>> 3), 0x9e3779b1) >>> 0
const positionOf = (hash) => (hash === 0 ? '' : hash.toString(16).padStart(8, '0'))

/** Shards that answer as replicas do, and count what they return. */
function shardsOf(count, rows, { sizeOf = () => 10, hash = hashOf } = {}) {
  const width = 2 ** 32 / count
  const ranges = Array.from({ length: count }, (_, shard) => ({ shard, from: positionOf(shard * width) }))
  const values = new Map()
  const held = ranges.map(() => [])
  for (let i = 0; i < rows; i++) {
    const size = sizeOf(i)
    if (!values.has(size)) values.set(size, new Uint8Array(size))
    held[Math.floor(hash(i) / width)].push([keyOf(i), { value: values.get(size), revision: 1 }])
  }
  const spans = ranges.map(({ from }, i) => [{ from, to: ranges[i + 1]?.from ?? null }])
  const sent = { requests: 0, rows: 0, bytes: 0 }
  const read = async (shard, { start, end, reverse, limit, maxBytes = Infinity }) => {
    const within = held[shard].filter(([key]) => key >= start && (end === null || key < end))
    if (reverse) within.reverse()
    let count = 0
    let bytes = 0
    for (; count < Math.min(limit, within.length) && bytes < MIB; count++) {
      if (bytes + bytesOfListed(...within[count]) > maxBytes) break
      bytes += bytesOfListed(...within[count])
    }
    sent.requests++
    sent.rows += count
    sent.bytes += bytes
    const following = within[count]?.[0]
    const next = following === undefined ? null : reverse ? `${following}\0` : following
    return { rows: within.slice(0, count), next, spans: spans[shard], revision: 1 }
  }
  return { ranges, span: ALL_POSITIONS, read, sent, spans, held }
}

/** @param afterPage gets the keys so far */
async function listed(shards, listing = ALL, merged = new MergedListing(), afterPage = () => {}) {
  const keys = []
  for (let next = listing; next !== null;) {
    const page = await merged.page(next, shards)
    if (page === null) continue
    keys.push(...page.rows.map(([key]) => key))
    next = page.next
    await afterPage(keys)
  }
  return keys
}

const keysUpTo = (count) => Array.from({ length: count }, (_, i) => keyOf(i))

for (const [kind, rows, options] of [
  ['small', 20_000, {}],
  ['large', 600, { sizeOf: () => 300_000 }],
  ['small and huge', 3_000, { sizeOf: (i) => (i % 200 === 0 ? 15 * MIB : 10) }],
  ['skewed', 5_000, { hash: (i) => (i % 50 === 0 ? hashOf(i) : 0) }],
])
  slowTest(`a listing of ${kind} rows reads each once and in order, whatever the number of shards`, async (t) => {
    for (const count of [1, 4, 128])
      for (const reverse of [false, true]) {
        const shards = shardsOf(count, rows, options)
        const keys = await listed(shards, { ...ALL, reverse })
        t.is(String(reverse ? keys.reverse() : keys), String(keysUpTo(rows)))
        t.is(shards.sent.rows, rows)
        const allowed = kind === 'large' ? rows + count : 6 * count + rows / 20
        t.true(shards.sent.requests <= allowed, `${shards.sent.requests} requests to ${count} shards`)
      }
  })

slowTest('a listing holds at most 8 MiB and one row beyond what it has returned', async (t) => {
  for (const size of [1_000, 20_000, 100_000, 5 * MIB]) {
    // The first rows are no guide to the size of the others.
    const sizeOf = (i) => (i < 2 ? 40_000 : size)
    const shards = shardsOf(128, size > 20_000 ? 300 : 10_000, { sizeOf })
    const bytesOf = (i) => bytesOfListed(keyOf(i), { value: { length: sizeOf(i) } })
    let [returned, returnedBytes, most] = [0, 0, 0]
    await listed(shards, ALL, new MergedListing(), ({ length }) => {
      most = Math.max(most, shards.sent.bytes - returnedBytes)
      while (returned < length) returnedBytes += bytesOf(returned++)
    })
    t.true(most <= 8 * MIB + bytesOf(2), `${most} bytes with rows of ${size}`)
  }
})

test('a listing starts again at its position when rows have moved to another shard', async (t) => {
  const shards = shardsOf(2, 6_000)
  const keys = await listed(shards, ALL, new MergedListing(), ({ length }) => {
    if (length !== 1_000) return
    shards.held[0] = [...shards.held[0], ...shards.held[1].splice(0)].sort(([a], [b]) => (a < b ? -1 : 1))
    shards.spans.splice(0, 2, [ALL_POSITIONS], [])
  })
  t.is(String(keys), String(keysUpTo(6_000)))
})

test('the memory budget drops the rows that a listing has read ahead, and the listing reads them again', async (t) => {
  const shards = shardsOf(16, 5_000, { sizeOf: () => 500 })
  const budget = new MemoryBudget(10_000)
  const keys = await listed(shards, ALL, new MergedListing(budget), () => budget.room())
  t.is(String(keys), String(keysUpTo(5_000)))
  t.true(shards.sent.rows > 5_000)
  t.is(budget.room(), null)
})

test('a replica makes room for a listing, which keeps the rows that it has read ahead', async (t) => {
  const shards = shardsOf(16, 5_000, { sizeOf: () => 500 })
  const budget = new MemoryBudget(64 * MIB)
  const replicas = Array.from({ length: 512 }, () => ({
    async release() {
      this.isReleased = true
      budget.charge(this, 0)
    },
  }))
  for (const replica of replicas) budget.charge(replica, MIB / 16)

  await listed(shards, ALL, new MergedListing(budget))

  t.is(shards.sent.rows, 5_000)
  t.true(replicas.some(({ isReleased }) => isReleased))
})

test('a page without rows tells where the listing continues', async (t) => {
  t.like(await new MergedListing().page({ ...ALL, limit: 0 }, shardsOf(4, 10)), { rows: [], next: { start: keyOf(0) } })
})
