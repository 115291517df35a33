import { InvalidOptionError, SeededRandom } from '@troupe/core'
import { isSlow, slowTest } from '@troupe/test-tools/slow-suite'
import test from 'ava'
import * as fc from 'fast-check'
import { balancingContract } from '../../testing.ts'
import {
  Aperture,
  type BalancingStrategy,
  BoundedRingHash,
  HashBalancing,
  JumpHash,
  LeastConnections,
  LeastLoaded,
  LeastRequest,
  Maglev,
  PeakEwma,
  Prequal,
  RandomChoice,
  RingHash,
  RoundRobin,
  type Target,
  TwoChoices,
  Weighted,
  Zones,
} from '../index.ts'
import { ServiceMeter } from '../node.ts'
import { withRandom } from '../strategy.ts'
import { jump } from './jump-hash.ts'
import { tableOf } from './maglev.ts'
import { zoneShares } from './zones.ts'

balancingContract(test, 'round robin', () => new RoundRobin())
balancingContract(test, 'round robin from anywhere', () => new RoundRobin({ randomStart: true }))
balancingContract(test, 'weighted', () => new Weighted())
balancingContract(test, 'weighted from anywhere', () => new Weighted({ randomStart: true }))
balancingContract(test, 'random', () => new RandomChoice())
balancingContract(test, 'weighted random', () => new RandomChoice({ weighted: true }))
balancingContract(test, 'least connections', () => new LeastConnections())
balancingContract(test, 'two choices', () => new TwoChoices())
balancingContract(test, 'least request', () => new LeastRequest())
balancingContract(test, 'peak ewma', () => new PeakEwma())
balancingContract(test, 'prequal', () => new Prequal())
balancingContract(test, 'least loaded', () => new LeastLoaded())

test('round robin: no target is ever two requests ahead of another', async (t) => {
  await fc.assert(
    fc.property(fc.integer({ min: 1, max: 20 }), fc.nat(200), (size, requests) => {
      const hits = deal(new RoundRobin(), equal(size), requests)
      return Math.max(...hits) - Math.min(...hits) <= 1
    }),
  )
  t.pass()
})

test('round robin: the cursor survives a change of the targets', (t) => {
  const strategy = new RoundRobin()
  const [a, b, c, d] = equal(4)

  t.deepEqual(
    [
      [a, b, c],
      [a, b, c],
      [a, b, c, d],
      [a, b, c, d],
      [a, b],
    ].map((given) => strategy.pick(given as Target[])),
    [a, b, c, d, a],
  )
})

for (const [weights, order] of [
  [[5, 1, 1], 'aabacaa'],
  [[4, 2, 1], 'abacaba'],
  [[3, 2, 1], 'abacba'],
  [[10, 1], 'aaaaabaaaaa'],
] as const) {
  test(`weighted: ${weights.join(', ')} gives ${order}, again and again`, (t) => {
    const strategy = new Weighted()
    const targets = weights.map((weight, i) => ({ id: 'abc'[i]!, weight, inFlight: 0 }))

    const picked = Array.from({ length: order.length * 3 }, () => strategy.pick(targets)!.id).join('')

    t.is(picked, order.repeat(3))
  })
}

test('weighted: each target gets exactly its weight in every round of all weights', async (t) => {
  await fc.assert(
    fc.property(fc.array(fc.integer({ min: 1, max: 9 }), { minLength: 1, maxLength: 8 }), (weights) => {
      const total = weights.reduce((sum, weight) => sum + weight)
      const strategy = new Weighted()
      const targets = weights.map((weight, i) => ({ id: `${i}`, weight, inFlight: 0 }))
      return [1, 2].every(() => deal(strategy, targets, total).every((hits, i) => hits === weights[i]))
    }),
  )
  t.pass()
})

test('random: 100,000 picks fit the weights by chi-square, below the 99.9 % point', (t) => {
  const targets = [1, 2, 3, 4, 10].map((weight, i) => ({ id: `${i}`, weight, inFlight: 0 }))
  const uniform = deal(withRandom(new RandomChoice(), new SeededRandom(7)), targets, 100_000)
  const weighted = deal(withRandom(new RandomChoice({ weighted: true }), new SeededRandom(7)), targets, 100_000)

  t.true(chiSquare(uniform, [1, 1, 1, 1, 1]) < 18.47)
  t.true(chiSquare(weighted, [1, 2, 3, 4, 10]) < 18.47)
  t.true(chiSquare(uniform, [1, 2, 3, 4, 10]) > 1_000)
})

test('least connections: picks a target no other one is less loaded than, for its weight', async (t) => {
  const target = fc.record({ weight: fc.integer({ min: 1, max: 9 }), inFlight: fc.nat(9) })
  await fc.assert(
    fc.property(fc.array(target, { minLength: 1, maxLength: 8 }), fc.nat(20), (given, picks) => {
      const targets = given.map((each, i) => ({ ...each, id: `${i}` }))
      const strategy = new LeastConnections()
      for (let i = 0; i < picks; i++) strategy.pick(targets)
      const picked = strategy.pick(targets)!
      return targets.every(({ inFlight, weight }) => picked.inFlight / picked.weight <= inFlight / weight + 1e-12)
    }),
  )
  t.deepEqual(deal(new LeastConnections(), equal(3), 9), [3, 3, 3], 'equal ones come in turn')
})

test('least connections: equally busy targets are picked in turn by weight', async (t) => {
  const weight = fc.integer({ min: 1, max: 9 })
  await fc.assert(
    fc.property(fc.array(weight, { minLength: 1, maxLength: 8 }), fc.nat(40), (weights, picks) => {
      const targets = weights.map((weight, i) => ({ id: `${i}`, weight, inFlight: 0 }))
      const one = new LeastConnections()
      const other = new Weighted()
      return Array.from({ length: picks }, () => one.pick(targets) === other.pick(targets)).every(Boolean)
    }),
  )
  t.pass()
})

test('weighted: a target that failed comes back step by step, not at once', (t) => {
  const strategy = new Weighted()
  const [a, b] = ['a', 'b'].map((id) => ({ id, weight: 4, inFlight: 0 })) as [Target, Target]
  const picks = (count: number): string => Array.from({ length: count }, () => strategy.pick([a, b])!.id).join('')
  const before = picks(4)
  strategy.ended(a, 0, 1, true)

  // Weights of a: 0, 1, 2, 3, and from then on 4.
  t.deepEqual([before, picks(4), picks(4)], ['abab', 'bbab', 'abab'])

  strategy.ended(a, 0, 1, false)
  t.is(picks(4), 'abab', 'an answer takes nothing from it')
})

test('weighted: a target whose weight is a size in bytes comes back after a failure too', (t) => {
  const strategy = new Weighted()
  const targets = ['a', 'b'].map((id) => ({ id, weight: 2 ** 34, inFlight: 0 }))
  strategy.ended(targets[0]!, 0, 1, true)
  const picked = Array.from({ length: 200 }, () => strategy.pick(targets)!.id)
  t.is(picked.slice(100).filter((id) => id === 'a').length, 50)
})

test('balancers that start together do not pick the same targets in step', (t) => {
  const targets = equal(10)
  const firsts = (make: (seed: number) => BalancingStrategy) =>
    new Set(Array.from({ length: 100 }, (_, seed) => make(seed).pick(targets, undefined, 0))).size

  t.is(
    firsts((seed) => withRandom(new RoundRobin({ randomStart: true }), new SeededRandom(seed))),
    10,
  )
  t.is(
    firsts((seed) => withRandom(new Weighted({ randomStart: true }), new SeededRandom(seed))),
    10,
  )
  t.is(
    firsts(() => new RoundRobin()),
    1,
  )
})

test('a strategy draws the random numbers of its actor, and rejects them as an argument', (t) => {
  const targets = [...'abcdefgh'].map((id) => ({ id, weight: 1, inFlight: 0 }))
  const picksOf = (choice, seed) => {
    const strategy = withRandom(choice, new SeededRandom(seed))
    return Array.from({ length: 20 }, () => strategy.pick(targets, undefined, 0).id).join('')
  }
  const options = new Map([
    [RoundRobin, { randomStart: true }],
    [Weighted, { randomStart: true }],
  ])
  for (const Strategy of [RandomChoice, TwoChoices, LeastRequest, PeakEwma, Prequal, LeastLoaded, ...options.keys()]) {
    const make = () => new Strategy(options.get(Strategy))
    const inZones = () => new Zones({ zones: ['far'], within: make() })
    const picks = [2, 3, 4].map((seed) => picksOf(make(), seed))
    t.true(new Set(picks).size > 1, Strategy.name)
    t.deepEqual(
      [2, 3, 4].map((seed) => picksOf(inZones(), seed)),
      picks,
      Strategy.name,
    )
    t.throws(() => new Strategy(new SeededRandom(1)), { code: 'INVALID_OPTION', message: /useRandom/ })
    t.throws(() => new Strategy({ unknown: 1 }), { code: 'UNKNOWN_OPTION' })
  }
})

test('Zones gives each zone its own copy of a strategy, and shares one that cannot be copied', (t) => {
  const targets = ['near', 'near', 'near', 'far', 'far'].map((zone, i) => ({
    id: `${i}`,
    weight: 1,
    inFlight: 0,
    zone,
  }))
  const picksOf = (within) => {
    const zones = new Zones({ zones: ['near'], within })
    zones.members(targets)
    return Array.from({ length: 40 }, (_, i) => zones.pick(targets.slice(1, 2).concat(targets.slice(3)), `${i}`, 0).id)
  }
  for (const Strategy of [RoundRobin, LeastConnections, RingHash, Maglev, JumpHash]) {
    const copying = Object.assign(new Strategy(), { forZone: () => new Strategy() })
    t.deepEqual(picksOf(new Strategy()), picksOf(copying), Strategy.name)
  }
  t.throws(() => picksOf(() => new RoundRobin()), { code: 'INVALID_OPTION', message: /such as new RoundRobin/ })
  class Last extends RoundRobin {
    pick(some) {
      return some.at(-1)
    }
  }
  t.deepEqual([...new Set(picksOf(new Last()))].sort(), ['1', '4'])
})

test('two choices: of 100,000 requests that stay, no target of 1,000 has more than 3 above the average', (t) => {
  const strategy = withRandom(new TwoChoices(), new SeededRandom(3))
  const targets = Array.from({ length: 1_000 }, (_, i) => ({ id: `${i}`, weight: 1, inFlight: 0 }))
  for (let i = 0; i < 100_000; i++) strategy.pick(targets)!.inFlight++

  const most = Math.max(...targets.map(({ inFlight }) => inFlight))
  t.true(most - 100 <= 3, `${most}`)
})

test('least request: a weight of 2 with 4 requests in flight counts as 0.4, or as 2 with a bias of 0', (t) => {
  const picks = (bias: number, targets: readonly Target[]) => {
    const strategy = withRandom(new LeastRequest({ bias }), new SeededRandom(1))
    return Array.from({ length: 7 }, () => strategy.pick(targets)!.id).join('')
  }
  const busy = { id: 'a', weight: 2, inFlight: 4 }

  t.is(picks(1, [busy, { id: 'b', weight: 0.4, inFlight: 0 }]), 'abababa')
  t.is(picks(0, [busy, { id: 'b', weight: 2, inFlight: 0 }, { id: 'c', weight: 3, inFlight: 9 }]), 'cabcabc')
  const weights = [5, 1, 1].map((weight, i) => ({ id: 'abc'[i]!, weight, inFlight: 3 }))
  t.is(picks(0, weights), 'aabacaa')
  t.throws(() => withRandom(new LeastRequest({ bias: -1 }), new SeededRandom(1)), { instanceOf: InvalidOptionError })
})

test('peak ewma: one slow answer diverts traffic at once, and it comes back slowly', (t) => {
  const strategy = withRandom(new PeakEwma({ decayMs: 1_000 }), new SeededRandom(1))
  const [a, b] = equal(2) as [Target, Target]
  const share = (nowMs: number) => Array.from({ length: 10 }, () => strategy.pick([a, b], undefined, nowMs)).indexOf(a)
  for (const target of [a, b]) strategy.ended(target, 0, 10, false)
  strategy.ended(a, 0, 500, false)

  t.is(strategy.cost(a, 0), 500)
  t.is(share(0), -1)
  strategy.ended(a, 100, 10, false)
  t.true(strategy.cost(a, 100) > 400, 'a fast answer mends little')
  strategy.ended(b, 5_000, 10, false)
  t.not(share(5_000), -1, 'nobody is away for ever')
})

test('peak ewma: targets that come and go are forgotten', (t) => {
  const strategy = new PeakEwma()
  const [first, ...others] = equal(100)
  for (const target of [first!, ...others]) strategy.ended(target, 0, 50, false)
  t.is(strategy.cost(first!, 0), 50)

  strategy.members(others.slice(0, 2))
  t.is(strategy.cost(first!, 0), 0)
})

test('peak ewma: a new target gets one request until it answers; a fast failure does not count as fast', (t) => {
  const strategy = withRandom(new PeakEwma(), new SeededRandom(1))
  const known = { id: 'known', weight: 1, inFlight: 5 }
  const fresh = { id: 'fresh', weight: 1, inFlight: 0 }
  strategy.ended(known, 0, 10, false)

  t.is(strategy.pick([known, fresh], undefined, 0), fresh)
  fresh.inFlight = 1
  t.is(strategy.pick([known, fresh], undefined, 0), known)
  strategy.ended(known, 0, 1, true)
  t.is(strategy.cost(known, 0), 60)
})

test('prequal: picks the fastest cold target, else the hot one with the fewest requests, and uses each report once', (t) => {
  const strategy = withRandom(new Prequal({ probesPerRequest: 2, coldQuantile: 0.5 }), new SeededRandom(1))
  const [a, b, c, d] = equal(4) as [Target, Target, Target, Target]
  strategy.reported(a, { requests: 1, serviceMs: 30 }, 0)
  strategy.reported(b, { requests: 2, serviceMs: 10 }, 0)
  strategy.reported(c, { requests: 9, serviceMs: 1 }, 0)
  strategy.reported(d, { requests: 8, serviceMs: 5 }, 0)

  const picked = Array.from({ length: 4 }, () => strategy.pick([a, b, c, d], undefined, 0))
  t.deepEqual(picked, [b, a, d, c])

  const probed = Array.from({ length: 9 }, () => strategy.probe([a, b, c, d]))
  t.is(probed.indexOf(undefined), 8, 'two for each request')
})

test('least loaded: picks the target that reports the least load, whichever balancer its requests are from', (t) => {
  const strategy = withRandom(new LeastLoaded(), new SeededRandom(1))
  const [a, b, c] = equal(3) as [Target, Target, Target]
  strategy.reported(a, { requests: 5, serviceMs: 10 }, 1)
  strategy.reported(b, { requests: 1, serviceMs: 10 }, 1)
  strategy.reported(c, { requests: 3, serviceMs: 10 }, 1)

  t.is(strategy.pick([a, b, c], undefined, 1), b)
  t.is(strategy.atMost(), 3, 'as much as the next best has, rounded up: less is not worth another way')
  strategy.reported(b, { requests: 7, serviceMs: 10 }, 2)
  t.is(strategy.pick([a, b, c], undefined, 2), c, 'it was wrong about b')
  for (let i = 0; i < 6; i++) {
    strategy.reported(a, { requests: 1, serviceMs: 60 }, 3)
    strategy.reported(b, { requests: 7, serviceMs: 10 }, 3)
    strategy.reported(c, { requests: 3, serviceMs: 10 }, 3)
  }
  t.is(strategy.pick([a, b, c], undefined, 3), c, 'few requests of one that is slow take longer')
})

test('least loaded: a target that was slow at first is tried again when the others are busy', (t) => {
  const strategy = withRandom(new LeastLoaded(), new SeededRandom(1))
  const targets = [0, 3, 3].map((inFlight, i) => ({ id: `${i}`, weight: 1, inFlight }))
  const report = (at: number, serviceMs: number, nowMs: number): void =>
    strategy.reported(targets[at]!, { requests: targets[at]!.inFlight, serviceMs }, nowMs)
  for (let i = 0; i < 40; i++) for (const at of [1, 2]) report(at, 10, 0)
  for (let i = 0; i < 6; i++) report(0, 100, 0)

  const picked = [10, 1_000, 120_000].map((nowMs) => {
    for (const at of [1, 2]) report(at, 10, nowMs)
    return strategy.pick(targets, undefined, nowMs)!.id
  })

  t.not(picked[0], '0')
  t.not(picked[1], '0')
  t.is(picked[2], '0')
})

for (const reports of [true, false])
  test(`least loaded: idle targets share requests evenly after a slow first one${reports ? '' : ', without reports'}`, (t) => {
    for (let seed = 1; seed <= 50; seed++) {
      const strategy = withRandom(new LeastLoaded(), new SeededRandom(seed))
      const targets = equal(3)
      const meters = targets.map(() => new ServiceMeter())
      const hits = [0, 0, 0]
      let nowMs = 0
      for (let i = 0; i < 70; i++) {
        const target = strategy.pick(targets, undefined, nowMs)!
        const at = targets.indexOf(target)
        meters[at]!.began(nowMs)
        const tookMs = i === 0 ? 500 : 1 + (i % 3)
        nowMs += tookMs
        meters[at]!.answered(nowMs)
        if (reports) strategy.reported(target, { requests: 0, serviceMs: meters[at]!.meanMs }, nowMs)
        strategy.ended(target, nowMs, tookMs, false)
        if (i >= 10) hits[at]!++
      }
      t.true(Math.min(...hits) >= 8, `seed ${seed}: ${hits} of 60`)
    }
  })

test('least loaded: a target whose process paused during its second request still gets its share from one caller', (t) => {
  for (let seed = 1; seed <= 20; seed++) {
    const strategy = withRandom(new LeastLoaded(), new SeededRandom(seed))
    const targets = equal(5)
    const meters = targets.map(() => new ServiceMeter())
    const hits = targets.map(() => 0)
    let nowMs = 0
    for (let i = 0; i < 300; i++) {
      const target = strategy.pick(targets, undefined, nowMs)!
      const at = targets.indexOf(target)
      meters[at]!.began(nowMs)
      const tookMs = at === 2 && hits[at]! === 1 ? 4 : 0.2
      hits[at]!++
      nowMs += tookMs
      meters[at]!.answered(nowMs)
      strategy.reported(target, { requests: 0, serviceMs: meters[at]!.meanMs }, nowMs)
      strategy.ended(target, nowMs, tookMs, false)
    }
    t.true(Math.min(...hits) > 30, `seed ${seed}: ${hits}`)
  }
})

test('least loaded: judges targets without reports by its own requests and their latency', (t) => {
  const strategy = withRandom(new LeastLoaded(), new SeededRandom(1))
  const targets = equal(3)
  for (let i = 0; i < 40; i++)
    for (const [at, target] of targets.entries()) strategy.ended(target, i, at === 0 ? 100 : 10, false)
  const hits = deal(strategy, targets, 300, 40)

  t.true(hits[0]! < 40 && hits[1]! > 120 && hits[2]! > 120, `${hits}`)
})

for (const [name, make] of [
  ['least loaded', () => new LeastLoaded()],
  ['prequal', () => new Prequal()],
] as const) {
  test(`${name}: requests of one caller spread over targets that all take less than 1 ms`, (t) => {
    const strategy: BalancingStrategy = make()
    const random = new SeededRandom(2)
    const targets = equal(4)
    const hits = targets.map(() => 0)
    for (let nowMs = 0; nowMs < 100; nowMs += 0.1) {
      const target = strategy.pick(targets, undefined, nowMs)!
      const at = targets.indexOf(target)
      hits[at]!++
      // Measured times vary, and the first one is the longest.
      strategy.reported?.(target, { requests: 0, serviceMs: 0.02 + (0.9 * random.next()) / 2 ** 32 / hits[at]! }, nowMs)
      for (
        let probed = strategy.probe?.(targets, nowMs);
        probed !== undefined;
        probed = strategy.probe?.(targets, nowMs)
      )
        strategy.reported?.(probed, { requests: 0, serviceMs: 0.1 * (1 + targets.indexOf(probed)) }, nowMs)
      strategy.ended?.(target, nowMs, 0.1, false)
    }

    t.true(Math.min(...hits) > 150, `${hits}`)
  })
}

test('least loaded: tells are spread although they have no outcome', (t) => {
  const hits = deal(withRandom(new LeastLoaded(), new SeededRandom(1)), equal(5), 1_000)
  t.true(Math.max(...hits) - Math.min(...hits) <= 1, `${hits}`)
})

/** Hits per target. */
function deal(strategy: BalancingStrategy, targets: readonly Target[], requests: number, nowMs = 0): number[] {
  const hits = targets.map(() => 0)
  for (let i = 0; i < requests; i++) hits[targets.indexOf(strategy.pick(targets, undefined, nowMs)!)]!++
  return hits
}

function chiSquare(hits: readonly number[], weights: readonly number[]): number {
  const all = hits.reduce((sum, hit) => sum + hit)
  const total = weights.reduce((sum, weight) => sum + weight)
  return hits.reduce((sum, hit, i) => {
    const expected = (all * weights[i]!) / total
    return sum + (hit - expected) ** 2 / expected
  }, 0)
}

// Strategies by key, zone and slice

const byKey: Record<string, () => BalancingStrategy> = {
  hash: () => new HashBalancing(),
  'ring hash': () => new RingHash({ points: 8 }),
  'bounded ring hash': () => new BoundedRingHash({ points: 8 }),
  maglev: () => new Maglev({ tableSize: 101 }),
  'jump hash': () => new JumpHash(),
}
for (const [name, make] of Object.entries(byKey)) {
  balancingContract(test, name, make)

  test(`${name}: equal keys go to the same target for every caller, whatever the order of its list`, async (t) => {
    await fc.assert(
      fc.property(fc.integer({ min: 1, max: 9 }), fc.array(fc.string(), { maxLength: 60 }), (size, keys) => {
        const one = make()
        const other = make()
        const targets = equal(size)
        const reversed = targets.toReversed()
        return keys.every((key) => one.pick(targets, key, 0) === other.pick(reversed, key, 0))
      }),
    )
    t.pass()
  })

  test(`${name}: a target that is unavailable for a moment moves its own keys only, and gets them back`, (t) => {
    const strategy = make()
    const all = equal(7)
    const others = all.slice(1)
    strategy.members?.(all)
    const keys = Array.from({ length: 500 }, (_, i) => `key ${i}`)
    const placed = (targets: readonly Target[]) => keys.map((key) => strategy.pick(targets, key, 0))

    const before = placed(all)
    const without = placed(others)

    t.true(without.every((target, i) => target !== all[0] && (before[i] === all[0] || target === before[i])))
    t.deepEqual(placed(all), before)
    // Not all to one: that one would be the next to fail.
    t.true(new Set(without.filter((_, i) => before[i] === all[0])).size > 3)
  })
}

test('hash, ring hash: a target that leaves for good moves its own keys only', (t) => {
  for (const make of [byKey.hash!, byKey['ring hash']!]) {
    const all = equal(7)
    const others = equal(7).slice(1)
    const before = make()
    const after = make()
    for (let i = 0; i < 500; i++) {
      const was = before.pick(all, `key ${i}`, 0)!.id
      if (was !== all[0]!.id) t.is(after.pick(others, `key ${i}`, 0)!.id, was)
    }
  }
})

slowTest('strategies by key share keys evenly, and by weight', (t) => {
  // The least and the greatest load of 10 equal targets, relative to the average.
  const bounds: [BalancingStrategy, least: number, most: number][] = [
    [new HashBalancing(), 0.97, 1.03],
    [new RingHash(), 0.8, 1.25],
    [new Maglev(), 0.97, 1.03],
    [new JumpHash(), 0.97, 1.03],
  ]
  for (const [strategy, least, most] of bounds) {
    const hits = dealKeys(strategy, equal(10), 100_000).map((count) => count / 10_000)
    t.true(Math.min(...hits) > least && Math.max(...hits) < most, `${strategy.name}: ${hits}`)
  }
  for (const strategy of [new HashBalancing(), new RingHash({ points: 1_000 }), new Maglev()]) {
    const [one, two, five] = dealKeys(strategy, weighted(1, 2, 5), 80_000).map((count) => count / 10_000)
    t.true(Math.abs(one! - 1) < 0.1 && Math.abs(two! - 2) < 0.2 && Math.abs(five! - 5) < 0.3, strategy.name)
  }
})

test('ring hash: weights may be sizes in bytes, or small parts of 1', (t) => {
  const units: [unit: number, bound: number][] = [[0.001, 0.15]]
  // A ring of a million points, which takes 0.5 s.
  if (isSlow) units.push([8 * 2 ** 30, 0.05])
  for (const [unit, bound] of units) {
    const hits = dealKeys(new RingHash(), weighted(unit, 2 * unit), 30_000)
    const [one, two] = hits.map((count) => count / 10_000)
    t.true(Math.abs(one! - 1) < bound && Math.abs(two! - 2) < bound, `${one} ${two}`)
  }
})

test('maglev: weights 1 and 2 have 21,846 and 43,691 of 65,537 entries; equal ones differ by one at most (§3.4)', (t) => {
  const entries = (targets: readonly Target[]) => {
    const counts = targets.map(() => 0)
    for (const seat of tableOf(targets, 65_537)) counts[seat]!++
    return counts
  }
  t.deepEqual(entries(weighted(1, 2)), [21_846, 43_691])
  for (const size of [3, 10, 100]) {
    const counts = entries(equal(size))
    t.is(Math.max(...counts) - Math.min(...counts), 1)
  }
  t.throws(() => new Maglev({ tableSize: 65_536 }), { instanceOf: InvalidOptionError, message: /prime/ })
})

test('maglev: when one of ten leaves, less than 1 % of the others keys move', (t) => {
  const all = equal(10)
  const before = tableOf(all, 65_537)
  const after = tableOf(all.slice(0, 9), 65_537)
  const moved = before.filter((seat, entry) => seat !== 9 && after[entry] !== seat).length
  t.true(moved / 65_537 < 0.01, `${moved}`)
})

test('jump hash: the buckets of the reference implementation', (t) => {
  const buckets = (high: number, low: number, sizes: readonly number[]) => sizes.map((size) => jump(high, low, size))
  const upTo19 = Array.from({ length: 19 }, (_, i) => i + 1)

  t.deepEqual(buckets(0, 1, upTo19), [0, 0, 0, 0, 0, 0, 6, 6, 6, 6, 6, 6, 6, 6, 6, 6, 6, 17, 17])
  t.deepEqual(buckets(0, 0xdeadbeef, upTo19), [0, 1, 2, 3, 3, 5, 5, 5, 5, 5, 5, 5, 5, 5, 5, 5, 16, 16, 16])
  t.deepEqual(buckets(0x0ddc0ffe, 0xebadf00d, upTo19), [0, 1, 2, 2, 2, 2, 2, 2, 2, 2, 2, 2, 2, 2, 2, 15, 15, 15, 15])
})

test('jump hash: a place added at the end of a pool takes its share, and nothing else moves', (t) => {
  const pool = (size: number) => Array.from({ length: size }, (_, i) => ({ id: `${i + 1}`, weight: 1, inFlight: 0 }))
  const nine = new JumpHash()
  const ten = new JumpHash()
  const before = pool(9)
  const after = pool(10)
  let moved = 0
  for (let i = 0; i < 10_000; i++) {
    const was = nine.pick(before, `${i}`)!.id
    const is = ten.pick(after, `${i}`)!.id
    if (was === is) continue
    t.is(is, '10')
    moved++
  }
  t.true(Math.abs(moved - 1_000) < 100, `${moved}`)
})

slowTest('bounded ring hash: no target ever has more than its share, and few keys move', (t) => {
  for (const [maxShare, most] of [
    [1.1, 110],
    [1.25, 125],
    [2, 200],
  ] as const) {
    const targets = equal(100)
    const strategy = new BoundedRingHash({ points: 1, maxShare })
    for (let i = 1; i <= 10_000; i++) {
      const target = strategy.pick(targets, `key ${i}`)!
      target.inFlight++
      if (target.inFlight > Math.ceil((maxShare * i) / 100)) t.fail(`${target.inFlight} of ${i}`)
    }
    t.is(Math.max(...targets.map(({ inFlight }) => inFlight)), most)
  }
})

test('bounded ring hash: a hot key overflows to the same neighbours each time', (t) => {
  const overflow = (): readonly string[] => {
    const targets = equal(10)
    const strategy = new BoundedRingHash()
    for (let i = 0; i < 20; i++) strategy.pick(targets, 'hot')!.inFlight++
    return targets.map(({ id, inFlight }) => `${id}: ${inFlight}`)
  }
  t.deepEqual(overflow(), overflow())
})

interface Counted extends Target {
  inFlight: number
}

function weighted(...weights: readonly number[]): Counted[] {
  return weights.map((weight, i) => ({ id: `node-${i}`, weight, inFlight: 0 }))
}

function equal(size: number): Counted[] {
  return weighted(...new Array<number>(size).fill(1))
}

function dealKeys(strategy: BalancingStrategy, targets: readonly Target[], keys: number): number[] {
  const random = new SeededRandom(1)
  const hits = new Map(targets.map((target) => [target, 0]))
  for (let i = 0; i < keys; i++) {
    const target = strategy.pick(targets, `user:${random.next()}`, 0)!
    hits.set(target, hits.get(target)! + 1)
  }
  return [...hits.values()]
}

const zones = (within: BalancingStrategy = new RoundRobin()): Zones => new Zones({ zones: ['near'], within })
balancingContract(test, 'zones', () => zones())
balancingContract(test, 'zones of least loaded', () => zones(new LeastLoaded()))
balancingContract(test, 'aperture', () => new Aperture({ caller: 1, callers: 3, within: new Weighted() }))

test('zones: the nearest zone gets at most 1.4 times the share of its targets that are available, the next one the rest', (t) => {
  const shares = (...percent: readonly number[]) =>
    zoneShares(percent.map((available) => ({ available, all: 100 }))).map((share) => Math.round(100 * share))

  t.deepEqual(shares(100, 100), [100, 0])
  t.deepEqual(shares(72, 100), [100, 0])
  t.deepEqual(shares(71, 100), [99, 1])
  t.deepEqual(shares(50, 100), [70, 30])
  t.deepEqual(shares(25, 100), [35, 65])
  t.deepEqual(shares(25, 25), [50, 50])
  t.deepEqual(shares(5, 65), [7, 93])
  t.deepEqual(shares(0, 0, 10), [0, 0, 100])
})

test('zones: requests stay in the nearest zone while enough targets are available there, and then spill evenly', (t) => {
  const near = targets(10, 'near')
  const far = targets(10, 'far')
  const strategy = zones()
  strategy.members([...near, ...far])
  const where = (available: readonly Target[], picks: number): string =>
    Array.from({ length: picks }, () => strategy.pick(available, undefined, 0)!.zone![0]).join('')

  t.is(where([...near.slice(2), ...far], 100), 'n'.repeat(100))
  const half = where([...near.slice(5), ...far], 1_000)
  t.true(Math.abs(half.split('f').length - 1 - 300) <= 3)
  t.notRegex(half, /fff|n{7}/)
  t.is(where(far, 10), 'f'.repeat(10))
})

test('zones: a key stays in its zone when the strategy within the zones hashes keys', (t) => {
  const near = targets(10, 'near')
  const far = targets(10, 'far')
  const strategy = zones(new HashBalancing())
  strategy.members([...near, ...far])
  const available = [...near.slice(5), ...far]
  const placed = () => Array.from({ length: 100 }, (_, i) => strategy.pick(available, `key ${i}`, 0))

  t.deepEqual(placed(), placed())
  t.is(new Set(placed().map((target) => target!.zone)).size, 2)
  t.throws(() => new Zones({ zones: [], within: new RoundRobin() }), { instanceOf: InvalidOptionError })
})

slowTest('aperture: every target belongs to as many callers as every other, and every caller has 12 or more', (t) => {
  for (const [size, callers] of [
    [40, 10],
    [100, 7],
    [13, 50],
    [5, 4],
  ] as const) {
    const all = targets(size, 'here')
    const hits = new Map(all.map((target) => [target, 0]))
    for (let caller = 0; caller < callers; caller++) {
      const strategy = new Aperture({ caller, callers, within: new Weighted() })
      strategy.members(all)
      const own = new Set<Target>()
      for (let i = 0; i < 2_000; i++) {
        const target = strategy.pick(all, undefined, 0)!
        own.add(target)
        hits.set(target, hits.get(target)! + 1)
      }
      t.true(own.size >= Math.min(size, 12), `${own.size} of ${size}`)
      t.true(own.size <= Math.min(size, 12 + Math.ceil(size / callers) + 1), `${own.size} of ${size}`)
    }
    const average = (2_000 * callers) / size
    for (const count of hits.values()) t.true(Math.abs(count / average - 1) < 0.02, `${count} of ${average}`)
  }
})

test('aperture: a caller uses the other targets when none of its slice is available', (t) => {
  const all = targets(40, 'here')
  const strategy = new Aperture({ caller: 0, callers: 10, within: new Weighted() })
  strategy.members(all)
  const own = new Set(Array.from({ length: 1_000 }, () => strategy.pick(all, undefined, 0)))
  const others = all.filter((target) => !own.has(target))

  t.true(others.length > 20)
  t.true(others.includes(strategy.pick(others, undefined, 0)!))
  t.throws(() => new Aperture({ caller: 10, callers: 10, within: new Weighted() }), { instanceOf: InvalidOptionError })
})

function targets(size: number, zone: string): Target[] {
  return Array.from({ length: size }, (_, i) => ({ id: `${zone}-${i}`, weight: 1, inFlight: 0, zone }))
}
