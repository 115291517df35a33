import type { ClusterLease } from '../cluster/split-brain/lease.ts'
import { type Assertions, type TestRunner, withAssertions } from './assertions.ts'

/** A lease under test, as seen by two nodes. */
export interface LeaseWorld {
  readonly here: ClusterLease
  readonly there: ClusterLease
  /** Advances time by so many ms. */
  pass(ms: number): void | Promise<void>
  close?(): void | Promise<void>
}

const TTL_MS = 1_000

/**
 * Tests the promises of a lease, for those of Troupe and your own.
 *
 * @param name put before each title
 * @param makeWorld called once per test
 */
export function leaseContract(
  runner: TestRunner,
  name: string,
  makeWorld: () => LeaseWorld | Promise<LeaseWorld>,
): void {
  const test = withAssertions(runner)
  for (const [title, keep] of Object.entries(promises)) {
    test(`${name}: ${title}`, async (t) => {
      const world = await makeWorld()
      try {
        await keep(t, world)
      } finally {
        await world.close?.()
      }
    })
  }
}

const promises: Record<string, (t: Assertions, world: LeaseWorld) => Promise<void>> = {
  'acquire gives a lease to one owner, which may acquire it again': async (t, { here, there }) => {
    t.true(await here.acquire('a', TTL_MS))
    t.is(await there.acquire('b', TTL_MS), false)
    t.true(await here.acquire('a', TTL_MS))
    t.is(await there.acquire('b', TTL_MS), false)
  },

  'renew keeps a lease from all others': async (t, { here, there, pass }) => {
    t.true(await here.acquire('a', TTL_MS))
    for (let i = 0; i < 5; i++) {
      t.is(await there.acquire('b', TTL_MS), false)
      await pass(0.8 * TTL_MS)
      t.true(await here.renew('a', TTL_MS))
    }
    t.is(await there.acquire('b', TTL_MS), false)
  },

  'a lease expires without renewal, and its old owner cannot renew it': async (t, world) => {
    const { here, there, pass } = world
    t.true(await here.acquire('a', TTL_MS))
    t.is(await there.acquire('b', TTL_MS), false)
    await pass(0.9 * TTL_MS)
    t.is(await there.acquire('b', TTL_MS), false)
    await pass(0.2 * TTL_MS)
    t.true(await there.acquire('b', TTL_MS))
    t.is(await here.renew('a', TTL_MS), false)
    t.is(await here.acquire('a', TTL_MS), false)
    t.true(await there.renew('b', TTL_MS))
  },

  'release frees a lease at once, and works for its owner only': async (t, { here, there }) => {
    t.true(await here.acquire('a', TTL_MS))
    await there.release('b')
    t.is(await there.acquire('b', TTL_MS), false)
    await here.release('a')
    t.true(await there.acquire('b', TTL_MS))
    await here.release('a')
    t.true(await there.renew('b', TTL_MS))
  },

  'renew returns false for a node without the lease': async (t, { here, there }) => {
    t.is(await here.renew('a', TTL_MS), false)
    t.true(await here.acquire('a', TTL_MS))
    t.is(await there.renew('b', TTL_MS), false)
  },

  'acquire gives a lease to one of two concurrent callers': async (t, { here, there }) => {
    for (let i = 0; i < 20; i++) {
      const got = await Promise.all([here.acquire('a', TTL_MS), there.acquire('b', TTL_MS)])
      t.is(got.filter(Boolean).length, 1)
      await (got[0] ? here.release('a') : there.release('b'))
    }
  },
}
