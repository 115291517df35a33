import { createSystem } from '@troupe/core'
import { slowTest } from '@troupe/test-tools/slow-suite'
import { manualRuntime } from '@troupe/testkit'
import test from 'ava'
import { keyspace, Voting } from '../../index.ts'
import { KeyspaceLimitError } from '../../rows/errors.ts'
import { StoreCluster } from '../../testing/store-cluster.ts'

/** A keyspace of one node on virtual time. `settled` lets time pass, and returns the values or errors. */
async function alone() {
  const runtime = manualRuntime()
  const system = await createSystem({ name: 'a', runtime, log: false })
  const rows = keyspace(system, 'rows')
  const settled = async (promises) => {
    const results = Promise.all(promises.map((promise) => promise.catch((error) => error)))
    await runtime.advance(2_000)
    return results
  }
  await runtime.advance(2_000)
  return { rows, settled }
}

test('queued updates of a key share one write, and each returns its own value', async (t) => {
  const { rows, settled } = await alone()
  const [before] = await settled([rows.put('list', [])])
  const push = (n) => rows.update('list', (list) => list.push(n) && list, { signal: new AbortController().signal })
  t.deepEqual(await settled([1, 2, 3].map(push)), [[1], [1, 2], [1, 2, 3]])
  t.deepEqual(await settled([rows.get('list')]), [{ value: [1, 2, 3], revision: before + 1 }])
})

test('an update that throws, or whose value cannot be stored, fails alone and leaves no trace', async (t) => {
  const { rows, settled } = await alone()
  const add = ({ n } = { n: 0 }) => ({ n: n + 1 })
  const spoil = (value) => {
    if (value !== undefined) value.n = 100
    throw new Error('no')
  }
  const [large, odd] = [() => new Uint8Array(15 * 2 ** 20), () => () => {}]
  const changes = [spoil, large, add, spoil, large, odd, add, () => undefined, add, spoil]
  const results = await settled(changes.map((change) => rows.update('n', change)))
  t.deepEqual(
    results.map((result) => (result instanceof Error ? result.name : result?.n)),
    ['Error', 'KeyspaceLimitError', 1, 'Error', 'KeyspaceLimitError', 'NotSerializableError', 2, undefined, 1, 'Error'],
  )
  t.true(results[4] instanceof KeyspaceLimitError)
  t.like((await settled([rows.get('n')]))[0], { value: { n: 1 } })
})

test('after a conflict all functions of a round run again, also one that has thrown', async (t) => {
  const { rows, settled } = await alone()
  const take = (n) => {
    if (n === 0) throw new Error('sold out')
    return n - 1
  }
  await settled([rows.put('stock', 1)])
  const takeAndRestock = (n) => {
    if (n === 1) void rows.put('stock', 10)
    return take(n)
  }
  t.deepEqual(await settled([rows.update('stock', takeAndRestock), rows.update('stock', take)]), [9, 8])
})

test('a round that changes nothing is repeated if the key has changed since its read', async (t) => {
  const { rows, settled } = await alone()
  const seen = []
  const look = (value) => void seen.push(value)
  const first = (value) => void (value === undefined && rows.put('late', 1))
  await settled([rows.update('late', (value) => first(value) ?? value), rows.update('late', look)])
  t.is(seen.at(-1), 1)
})

test('an abort during a shared write ends its own update as unknown, and no other', async (t) => {
  const { rows, settled } = await alone()
  const abort = new AbortController()
  const aborting = (n) => {
    abort.abort()
    return n + 1
  }
  const [aborted, other] = await settled([
    rows.update('n', () => 1, { signal: abort.signal }),
    rows.update('n', aborting),
  ])
  t.like(aborted, { outcome: 'unknown', reason: 'aborted' })
  t.is(other, 2)
})

slowTest('voting validates the value of each queued update', async (t) => {
  const replicate = new Voting({ validate: ({ value }) => value >= 0 })
  const cluster = await StoreCluster.start('abc', { keyspaces: { rows: { replicate } } })
  const rows = cluster.on('a')
  await cluster.during(rows.put('k', 10))
  const add = (amount) => rows.update('k', (count) => count + amount).catch(({ code }) => code)
  t.deepEqual(await cluster.during(Promise.all([-50, 100, -500].map(add))), ['WRITE_REJECTED', 110, 'WRITE_REJECTED'])
})

test('an update that meets a conflict runs again before later ones', async (t) => {
  const cluster = await StoreCluster.start('a')
  const rows = cluster.on('a')
  let second = null
  const first = rows.update('k', (list = []) => {
    if (second === null) void rows.put('k', ['other'])
    second ??= rows.update('k', (later) => [...later, 2])
    return [...list, 1]
  })
  await cluster.during(first)
  t.deepEqual(await cluster.during(second), ['other', 1, 2])
})
