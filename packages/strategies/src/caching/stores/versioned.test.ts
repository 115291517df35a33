// [slow] [real time]
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { createSystem } from '@troupe/core'
import { hasRedis, startRedis } from '@troupe/test-tools/redis-server'
import test from 'ava'
import { Redis } from 'ioredis'
import { previousRelease } from '../../testing/virtual-nodes.ts'
import { cache, Grace, Loaded, MemoryStore, StaleWhileRevalidate, tiered } from '../index.ts'
import { LmdbStore } from './lmdb.ts'
import { RedisStore } from './redis.ts'

const folder = mkdtempSync(join(tmpdir(), 'troupe-versions-'))
const closings = []
test.after.always(async () => {
  for (const close of closings.reverse()) await close()
  rmSync(folder, { recursive: true })
})

async function disk() {
  const store = await LmdbStore.open({ path: mkdtempSync(join(folder, 'disk-')), maxSizeBytes: 2 ** 24 })
  closings.push(() => store.close())
  return store
}

let connection = null
let namespaces = 0
async function redis() {
  connection ??= startRedis().then((server) => {
    const client = new Redis(server.port)
    closings.push(
      () => server.stop(),
      () => client.disconnect(),
    )
    return client
  })
  return new RedisStore({ client: await connection, namespace: `${++namespaces}`, timeoutMs: 50_000 })
}

const STORES = {
  memory: () => new MemoryStore({ maxSizeBytes: 1_000, sizeOf: ({ value }) => value.length }),
  LMDB: disk,
  'memory over LMDB': async () => tiered({ maxEntries: 10 }, await disk()),
  ...(hasRedis && {
    Redis: redis,
    'memory over Redis': async () => tiered({ maxEntries: 10 }, await redis(), { writeThrough: true }),
  }),
}

/** Each program loads the row in a shape of its own, and accepts expired values. */
async function programs(t, store, previous = null) {
  const source = { row: 1, loads: 0 }
  const open = async (name, version, troupe = { createSystem, cache, Loaded }) => {
    const system = await troupe.createSystem({ name, askTimeoutMs: 60_000, log: false })
    t.teardown(() => system.stop())
    const load = () => {
      source.loads++
      return new troupe.Loaded(`${name} ${source.row}`, { tags: ['rows'] })
    }
    const reads = [new StaleWhileRevalidate({ staleMs: 1e15 }), new Grace({ graceMs: 1e9 })]
    return { name, ref: system.spawn(troupe.cache(store, { load, reads, ...(version && { version }) })) }
  }
  return {
    source,
    open,
    all: [await open('none', undefined, previous ?? undefined), await open('one', 1), await open('two', '2')],
  }
}

async function checkPairs(t, { source, all }) {
  for (const holder of all)
    for (const other of all.filter((each) => each !== holder)) {
      const key = `${holder.name}/${other.name}`
      const read = async ({ name, ref }) => t.is(await ref.ask('get', key), `${name} ${source.row}`, key)
      for (const program of [holder, other, holder, holder]) await read(program)
      const { loads } = source
      t.deepEqual(await holder.ref.ask('getMany', [key, key]), Array(2).fill(`${holder.name} ${source.row}`))
      t.is(source.loads, loads, 'its own entry is a hit')
      for (const change of [['delete', key], ['clear'], ['set', { key, value: 'foreign' }]]) {
        await read(holder)
        await read(holder)
        source.row++
        await other.ref.ask(...change)
        await read(holder)
      }
    }
}

for (const [name, storeOf] of Object.entries(STORES)) {
  test(`in ${name}, an entry of another version is a miss, and a change reaches all versions (C8)`, async (t) => {
    await checkPairs(t, await programs(t, await storeOf()))
  })

  test(`in ${name}, a cache of the previous release takes no versioned entry for its own, and changes it (C8) [release]`, async (t) => {
    await checkPairs(t, await programs(t, await storeOf(), await previousRelease()))
  })

  test(`in ${name}, a new cache finds the entries of its version, as a number or a string`, async (t) => {
    const { open, all } = await programs(t, await storeOf())
    await all[2].ref.ask('set', { key: 'k', value: 'kept' })
    t.is(await (await open('next', 2)).ref.ask('get', 'k'), 'kept')
  })
}

test('a version must be a number or a string that is not empty', (t) => {
  for (const version of ['', Number.NaN, {}, true])
    t.throws(() => cache(new MemoryStore(), { version }), { code: 'INVALID_OPTION' })
})
