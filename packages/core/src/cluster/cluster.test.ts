import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import test from 'ava'
import * as fc from 'fast-check'
import { Cbor } from '../codec/cbor.ts'
import { manualRuntime } from '../host/manual.ts'
import { nodeDisk } from '../host/node-disk.ts'
import { TimerQueue } from '../host/timer-queue.ts'
import { mixed, seal } from '../network/wire/seal.ts'
import type { Member } from '../system/members.ts'
import { leaseContract } from '../testing/lease-contract.ts'
import { FairSpace, retainedBytes } from './delivery/consumer-memory.ts'
import { diskDeliveryLog } from './delivery/disk-log.ts'
import { Founding, type FoundingView, SeedFinder } from './discovery/seed-search.ts'
import { fenceOf, isTenure, nextTenure } from './singleton/election.ts'
import { Tenure } from './singleton/hand-over.ts'
import { type ClusterLease, memoryLease } from './split-brain/lease.ts'
import { LeaseKeeper } from './split-brain/lease-keeper.ts'
import {
  downAll,
  keepLeaseHolder,
  keepMajority,
  keepOldest,
  type SplitBrainStrategy,
  staticQuorum,
} from './split-brain/split-brain.ts'

test('a delivery log of a newer format is rejected with NEWER_FORMAT, even if the rest looks damaged', async (t) => {
  const folder = mkdtempSync(join(tmpdir(), 'troupe-log-'))
  t.teardown(() => rmSync(folder, { recursive: true }))
  const begun = seal(new Cbor(), ['begun', 0, 'a session', 2], 'log')
  const bytes = Buffer.alloc(16 + 4 + begun.length)
  const mark = 0xf1d3a96b
  const durableBytes = 0
  const sizeBytes = 4 + begun.length + 9
  const check = mixed(mixed(mixed(mark, 0), durableBytes), sizeBytes) >>> 0
  for (const [i, word] of [mark, durableBytes, sizeBytes, check, begun.length].entries())
    bytes.writeUInt32BE(word, 4 * i)
  bytes.set(begun, 20)
  writeFileSync(join(folder, 'till'), bytes)

  const log = diskDeliveryLog(nodeDisk(folder), 'till')
  await t.throwsAsync(async () => log.load(), {
    code: 'NEWER_FORMAT',
    message: /"till" was written by a newer version/,
  })
  t.deepEqual(readFileSync(join(folder, 'till')), bytes)
})

const terms = { foundAfterMs: 1_000, cacheMs: 0, aloneAfterMs: 2_000, blindMs: 1_500 }

/** The view of the node at `own`, with connections to those in `answering`. */
function view(own: string, ...answering: readonly string[]): FoundingView {
  return { isSelf: (address) => address === own, isAnswering: (address) => answering.includes(address) }
}

/** Finds the same addresses every 100 ms. */
function lookUp(founding: Founding, addresses: readonly string[], fromMs: number, untilMs: number): void {
  for (let nowMs = fromMs; nowMs <= untilMs; nowMs += 100) founding.found(addresses, nowMs)
}

test('only the node with the lowest address begins a cluster, after foundAfterMs with the same addresses', (t) => {
  const founding = new Founding(terms)
  lookUp(founding, ['b', 'a'], 0, 900)

  t.regex(founding.obstacle(view('a', 'b'), 900)!, /may still change \(a, b\)/)
  lookUp(founding, ['a', 'b'], 1_000, 1_000)
  t.is(founding.obstacle(view('a', 'b'), 1_000), null)
  t.regex(founding.obstacle(view('b', 'a'), 1_000)!, /lowest address to bootstrap the cluster: a/)
})

test('foundAfterMs starts again after each change and each failed lookup', (t) => {
  const founding = new Founding(terms)
  lookUp(founding, ['a', 'b'], 0, 500)
  lookUp(founding, ['a', 'b', 'c'], 600, 1_500)
  t.regex(founding.obstacle(view('a', 'b', 'c'), 1_500)!, /may still change/)
  founding.found(null, 1_600)
  t.regex(founding.obstacle(view('a', 'b', 'c'), 1_600)!, /address lookup failed/)
  lookUp(founding, ['a', 'b', 'c'], 1_700, 2_600)
  t.regex(founding.obstacle(view('a', 'b', 'c'), 2_600)!, /may still change/)
  lookUp(founding, ['a', 'b', 'c'], 2_700, 2_700)

  t.is(founding.obstacle(view('a', 'b', 'c'), 2_700), null)
})

test('a node first waits until no cached answer hides it from others, whatever it finds meanwhile', (t) => {
  const founding = new Founding({ ...terms, cacheMs: 3_000 })
  lookUp(founding, ['a'], 0, 2_500)
  t.regex(founding.obstacle(view('a'), 2_500)!, /may still change/)
  founding.found(null, 2_600)
  lookUp(founding, ['a', 'b'], 2_700, 3_900)
  t.regex(founding.obstacle(view('a', 'b'), 3_900)!, /may still change/)
  lookUp(founding, ['a', 'b'], 4_000, 4_000)

  t.is(founding.obstacle(view('a', 'b'), 4_000), null)
})

test('foundAfterMs starts again after a time without lookups', (t) => {
  const founding = new Founding(terms)
  lookUp(founding, ['a'], 0, 900)
  founding.found(['a'], 3_000)

  t.regex(founding.obstacle(view('a'), 3_000)!, /may still change/)
})

test('a node begins no cluster if its own address is not found', (t) => {
  const founding = new Founding(terms)
  lookUp(founding, [], 0, 2_000)
  t.regex(founding.obstacle(view('a'), 2_000)!, /address is not among the discovered addresses \(none\)/)
  lookUp(founding, ['b'], 2_100, 5_000)

  t.regex(founding.obstacle(view('a', 'b'), 5_000)!, /address is not among the discovered addresses \(b\)/)
})

test('a silent address delays the cluster for aloneAfterMs, then the lowest of the others begins it', (t) => {
  const founding = new Founding(terms)
  for (let nowMs = 0; nowMs < 2_000; nowMs += 100) {
    founding.found(['a', 'b', 'c'], nowMs)
    t.not(founding.obstacle(view('b', 'c'), nowMs), null)
  }
  founding.found(['a', 'b', 'c'], 2_000)

  t.is(founding.obstacle(view('b', 'c'), 2_000), null)
  t.regex(founding.obstacle(view('c', 'b'), 2_000)!, /cluster: b/)
})

test('an address that has answered before is waited for at least foundAfterMs', (t) => {
  const founding = new Founding({ ...terms, aloneAfterMs: 0 })
  lookUp(founding, ['a', 'b'], 0, 5_000)
  founding.obstacle(view('b', 'a'), 5_000)
  lookUp(founding, ['a', 'b'], 5_100, 5_900)

  t.regex(founding.obstacle(view('b'), 5_900)!, /no answer yet from a/)
  founding.found(['a', 'b'], 6_000)
  t.is(founding.obstacle(view('b'), 6_000), null)
})

test('exactly one of the nodes that find the same addresses begins a cluster', async (t) => {
  await fc.assert(
    fc.property(fc.uniqueArray(fc.string({ minLength: 1, maxLength: 3 }), { minLength: 1, maxLength: 8 }), (all) => {
      const beginners = all.filter((own) => {
        const founding = new Founding(terms)
        lookUp(founding, all, 0, 1_000)
        return founding.obstacle(view(own, ...all), 1_000) === null
      })
      return beginners.length === 1
    }),
  )
  t.pass()
})

/** The results of a SeedFinder whose lookups end in these ways, one after the other. */
async function found(...looks: readonly (() => unknown)[]): Promise<unknown[]> {
  const time = manualRuntime()
  const seen: unknown[] = []
  let look = 0
  const discovery = { name: 'odd', lookup: () => looks[look++ % looks.length]!() as Promise<string[]> }
  const finder = new SeedFinder(discovery, new TimerQueue(time.clock, time.scheduler), {
    periodMs: 1_000,
    random: time.random.stream('seeds'),
    isSearching: () => true,
    found: (addresses, failure) => void seen.push(addresses ?? String(failure)),
  })
  finder.start()
  await time.advance(1_200 * looks.length)
  finder.stop()
  return seen
}

test('a lookup that returns no list of addresses counts as failed, and the next one follows', async (t) => {
  const odd = [undefined, null, 'memory://a', 7, [1], [''], [undefined], { length: 3 }, new Set(['memory://a'])]
  const seen = await found(...odd.map((answer) => () => Promise.resolve(answer)), () => ['memory://a'])

  t.deepEqual(seen.slice(odd.length, odd.length + 1), [['memory://a']])
  for (const failure of seen.slice(0, odd.length)) t.regex(String(failure), /an array of non-empty addresses/)
})

test('a lookup may find 4,096 addresses; with more it counts as failed', async (t) => {
  const many = Array.from({ length: 4_097 }, (_, n) => `memory://${n}`)
  const [most, tooMany] = await found(
    () => Promise.resolve(many.slice(1)),
    () => Promise.resolve(many),
  )

  t.is((most as string[]).length, 4_096)
  t.regex(String(tooMany).slice(0, 80), /4097 addresses, more than 4096/)
})

const member = (upNumber: number, role: string): Member => ({
  uid: `u${upNumber}`,
  name: '',
  address: '',
  roles: [role],
  appVersion: '',
  state: 'up',
  upNumber,
  reachable: true,
  suspected: false,
})

/** Whether each of two sides continues. */
function sides(strategy: SplitBrainStrategy, here: readonly Member[], there: readonly Member[]): boolean[] {
  return [
    strategy.decide({ self: here[0]!, reachable: here, unreachable: there }),
    strategy.decide({ self: there[0]!, reachable: there, unreachable: here }),
  ].map((decision) => decision === 'down-unreachable')
}

/** Up to nine members, on both sides. */
const split = fc
  .array(fc.tuple(fc.boolean(), fc.boolean()), { minLength: 2, maxLength: 9 })
  .map((draws) => {
    const all = draws.map(([, isDb], i) => member(i + 1, isDb ? 'db' : 'web'))
    return { here: all.filter((_, i) => draws[i]![0]), there: all.filter((_, i) => !draws[i]![0]) }
  })
  .filter(({ here, there }) => here.length > 0 && there.length > 0)

test('keepMajority and keepOldest let exactly one of two sides continue (law 14)', async (t) => {
  await fc.assert(
    fc.property(split, ({ here, there }) => {
      const exactlyOne = (strategy: SplitBrainStrategy): boolean =>
        sides(strategy, here, there).filter(Boolean).length === 1
      return [keepMajority(), keepOldest(), keepMajority({ role: 'db' })].every(exactlyOne)
    }),
  )
  t.pass()
})

test('staticQuorum lets at most one of two sides continue, also with more members than expected (law 14)', async (t) => {
  await fc.assert(
    fc.property(split, fc.integer({ min: 1, max: 9 }), ({ here, there }, size) =>
      [staticQuorum({ size }), staticQuorum({ size, role: 'db' }), downAll()].every(
        (strategy) => sides(strategy, here, there).filter(Boolean).length <= 1,
      ),
    ),
  )
  const five = [1, 2, 3, 4, 5].map((n) => member(n, 'db'))
  t.deepEqual(sides(staticQuorum({ size: 3 }), five.slice(0, 2), five.slice(2)), [false, true])
})

test('staticQuorum does not count members that have ended', (t) => {
  const first = member(1, 'a')
  const second = member(2, 'a')
  const third = member(3, 'a')
  const ended = { ...member(4, 'a'), state: 'down', reachable: false } as const

  const view = { self: first, reachable: [first, second], unreachable: [third, ended] }
  t.is(staticQuorum({ size: 2 }).decide(view), 'down-unreachable')
})

test('staticQuorum rejects a size of 0', (t) => {
  t.throws(() => staticQuorum({ size: 0 }), { code: 'INVALID_OPTION' })
})

test('keepOldest stops the oldest member if it is alone against several', (t) => {
  const first = member(1, 'a')
  const second = member(2, 'a')
  const third = member(3, 'a')

  t.deepEqual(sides(keepOldest(), [first], [second, third]), [false, true])
  t.deepEqual(sides(keepOldest(), [first], [second]), [true, false])
})

test('keepMajority lets the half with the oldest member continue', (t) => {
  const first = member(1, 'a')
  const second = member(2, 'a')

  t.is(keepMajority().decide({ self: first, reachable: [first], unreachable: [second] }), 'down-unreachable')
  t.is(keepMajority().decide({ self: second, reachable: [second], unreachable: [first] }), 'down-reachable')
})

leaseContract(test, 'memory', () => {
  let nowMs = 0
  const lease = memoryLease({ now: () => nowMs, wall: () => nowMs })
  return {
    here: lease,
    there: lease,
    pass: (ms) => {
      nowMs += ms
    },
  }
})

test('keepLeaseHolder rejects a missing lease and unknown options', (t) => {
  t.throws(() => keepLeaseHolder({} as never), { code: 'INVALID_OPTION', message: /lease/ })
  t.throws(() => keepLeaseHolder({ lease: {} } as never), { code: 'INVALID_OPTION', message: /lease/ })
  const lease = memoryLease({ now: () => 0, wall: () => 0 })
  t.throws(() => keepLeaseHolder({ lease, ttl: 5 } as never), { message: /ttlMs/ })
  t.is(keepLeaseHolder({ lease }).lease?.ttlMs, 15_000)
})

const TTL_MS = 900

/** A LeaseKeeper with its time and lease, and the results that it reports. */
function keeper(change: (lease: ClusterLease) => ClusterLease = (lease) => lease) {
  const time = manualRuntime()
  const lease = memoryLease(time.clock)
  const answers: string[] = []
  const warnings: string[] = []
  const silent = { debug: () => {}, info: () => {}, error: () => {}, warn: (text: string) => void warnings.push(text) }
  const it = new LeaseKeeper(
    { lease: change(lease), ttlMs: TTL_MS },
    {
      uid: 'a',
      timers: new TimerQueue(time.clock, time.scheduler),
      log: silent,
      claimed: (isGranted) => void answers.push(isGranted ? 'taken' : 'refused'),
      lost: (wasStalled) => void answers.push(wasStalled ? 'lost in a stall' : 'lost'),
    },
  )
  return { it, time, lease, answers, warnings }
}

test('LeaseKeeper takes a free lease, and keeps it until the node stops', async (t) => {
  const { it, time, lease, answers } = keeper()
  it.claim()
  await time.advance(10 * TTL_MS)

  t.deepEqual(answers, ['taken'])
  t.is(lease.owner, 'a')
  it.close()
  await time.advance(1)
  t.is(lease.owner, null)
})

test('a claim is refused after one and a half lives of a lease that another node keeps', async (t) => {
  const { it, time, lease, answers } = keeper()
  await lease.acquire('b', 100 * TTL_MS)
  it.claim()
  await time.advance(1.4 * TTL_MS)
  t.deepEqual(answers, [])
  await time.advance(0.3 * TTL_MS)

  t.deepEqual(answers, ['refused'])
})

test('a claim is granted when the lease of a silent owner has expired', async (t) => {
  const { it, time, lease, answers } = keeper()
  await lease.acquire('b', TTL_MS)
  it.claim()
  await time.advance(0.9 * TTL_MS)
  t.deepEqual(answers, [])
  await time.advance(0.3 * TTL_MS)

  t.deepEqual(answers, ['taken'])
})

test('a lease that another node took during a stall is reported lost once', async (t) => {
  const { it, time, lease, answers } = keeper()
  it.claim()
  await time.advance(1)
  await lease.release('a')
  await lease.acquire('b', 100 * TTL_MS)
  await time.advance(5 * TTL_MS)

  t.deepEqual(answers, ['taken', 'lost in a stall'])
})

test('a lease that cannot be renewed is lost before it expires, and kept once no other side wants it', async (t) => {
  for (const isContested of [true, false]) {
    let isAway = false
    const { it, time, answers } = keeper((lease) => ({
      ...bound(lease),
      renew: (owner, ttlMs) => (isAway ? new Promise<never>(() => {}) : lease.renew(owner, ttlMs)),
    }))
    it.claim()
    await time.advance(isContested ? 1 : 4 * TTL_MS)
    isAway = true
    await time.advance(TTL_MS)

    t.deepEqual(answers, isContested ? ['taken', 'lost'] : ['taken'])
  }
})

test('a claim is refused if the lease cannot be reached or never answers', async (t) => {
  for (const acquire of [() => Promise.reject(new Error('no route')), () => new Promise<never>(() => {})]) {
    const { it, time, answers, warnings } = keeper((lease) => ({ ...bound(lease), acquire }))
    it.claim()
    await time.advance(2.5 * TTL_MS)

    t.deepEqual(answers, ['refused'])
    t.true(warnings.every((text) => text.includes('no route')))
  }
})

test('a grant is ignored if it took as long as the lease lives', async (t) => {
  let asked = 0
  let jumpedMs = 0
  const { it, time, answers } = keeper((lease) => ({
    ...bound(lease),
    acquire: (owner, ttlMs) => {
      // The node is stalled during the first question.
      if (++asked === 1) jumpedMs = 5 * TTL_MS
      return lease.acquire(owner, ttlMs)
    },
  }))
  const now = time.clock.now.bind(time.clock)
  Object.assign(time.clock, { now: () => now() + jumpedMs })
  it.claim()
  await time.advance(1)

  t.deepEqual(answers, ['refused'])
  t.is(asked, 1)
})

test('a claim that was given up has no result, and its lease expires', async (t) => {
  const { it, time, lease, answers } = keeper()
  it.claim()
  it.giveUp()
  await time.advance(2 * TTL_MS)
  t.is(lease.owner, null)
  it.claim()
  await time.advance(1)
  it.giveUp()
  await time.advance(5 * TTL_MS)

  t.deepEqual(answers, ['taken'])
  t.is(lease.owner, 'a')
})

function bound(lease: ClusterLease): ClusterLease {
  return {
    acquire: (owner, ttlMs) => lease.acquire(owner, ttlMs),
    renew: (owner, ttlMs) => lease.renew(owner, ttlMs),
    release: (owner) => lease.release(owner),
  }
}

test('LeaseKeeper accepts leases that throw or answer synchronously', async (t) => {
  const thrown = keeper((lease) => ({
    acquire: () => {
      throw new Error('no disk')
    },
    renew: (owner, ttlMs) => lease.renew(owner, ttlMs),
    release: (owner) => lease.release(owner),
  }))
  thrown.it.claim()
  await thrown.time.advance(2 * TTL_MS)
  t.deepEqual(thrown.answers, ['refused'])
  t.regex(thrown.warnings[0]!, /no disk/)

  const plain = keeper(() => ({ acquire: () => true, renew: () => true, release: () => {} }) as never)
  plain.it.claim()
  await plain.time.advance(2 * TTL_MS)
  t.deepEqual(plain.answers, ['taken'])
  t.notThrows(() => plain.it.close())
})

const clock = (wallMs: number) => ({ now: () => 0, wall: () => wallMs })

test('each fencing token is above all earlier ones, after restarts, moves and clocks that go back (law 16)', async (t) => {
  const step = fc.oneof(fc.constant('restart'), fc.record({ wallMs: fc.integer({ min: 0, max: 2 ** 41 }) }))
  await fc.assert(
    fc.property(fc.array(step, { maxLength: 50 }), (steps) => {
      let tenure = new Tenure(nextTenure(0, clock(1)))
      const fences = [tenure.nextFence()]
      for (const each of steps) {
        if (typeof each !== 'string') tenure = new Tenure(nextTenure(tenure.number, clock(each.wallMs)))
        fences.push(tenure.nextFence())
      }
      return fences.every((fence, i) => Number.isSafeInteger(fence) && (i === 0 || fence > fences[i - 1]!))
    }),
  )
  t.pass()
})

test('fencing tokens grow after a restart of the whole cluster', (t) => {
  const startedMs = 1_700_000_000_000
  const before = fenceOf(startedMs, 1023)

  t.true(fenceOf(nextTenure(0, clock(startedMs + 1)), 0) > before)
})

test('isTenure rejects numbers that cannot be a tenure', (t) => {
  t.true([0, 1, 1_700_000_000_000].every(isTenure))
  t.false([-1, 1.5, Number.MAX_SAFE_INTEGER, Number.NaN, '1', null].some(isTenure))
})

test('FairSpace leaves as much free as each greedy owner has', async (t) => {
  await fc.assert(
    fc.property(fc.integer({ min: 1, max: 8 }), fc.integer({ min: 1, max: 16 }), (owners, bytes) => {
      const room = new FairSpace(16_384)
      const taken = Array.from({ length: owners }, () => 0)
      for (const owner of taken.keys()) {
        while (room.has(`${owner}`, bytes)) {
          room.take(`${owner}`, bytes)
          taken[owner]! += bytes
        }
      }
      const free = 16_384 - taken.reduce((sum, one) => sum + one, 0)
      return free > taken.at(-1)! - bytes && free >= 0
    }),
  )
  t.pass()
})

test('FairSpace accepts a message larger than any share only when it is empty', (t) => {
  const room = new FairSpace(100)
  t.true(room.has('a', 1_000))
  room.take('b', 1)
  t.false(room.has('a', 1_000))
  room.take('b', -1)
  t.true(room.has('a', 1_000))
})

test('retainedBytes counts data anywhere in a message', (t) => {
  const text = 'x'.repeat(10_000)
  const many = Array.from({ length: 5_000 }, () => 0)
  const places: readonly unknown[] = [
    text,
    [text, ...many],
    [...many, text],
    { [text]: 1 },
    new Map([[text, 1]]),
    new Map([[1, text]]),
    new Set([text]),
    { deep: [{ er: text }] },
    new Uint8Array(20_000).subarray(5, 6),
    new ArrayBuffer(20_000),
    2n ** 80_000n,
  ]
  for (const place of places) t.true(retainedBytes(place, 1e9) >= 20_000)
  t.true(retainedBytes({ n: 1, text: 'tea' }, 1e9) < 200)
})

test('retainedBytes ends for a circular message', (t) => {
  const circle: unknown[] = []
  circle.push(circle)
  t.true(retainedBytes(circle, 1_000) > 1_000)
})
