import { SeededRandom } from '@troupe/core'
import { slowTest } from '@troupe/test-tools/slow-suite'
import test from 'ava'
import * as fc from 'fast-check'
import { World } from '../simulation/world.ts'
import { applyNemesis, namedLeader } from './apply.ts'
import { FAULT_KINDS, type FaultKind, type FaultOptions } from './fault-options.ts'
import type { NemesisAction, NemesisOperation } from './nemesis.ts'
import { drawPartition, FOLLOWERS, LEADER } from './partitions.ts'
import { drawNemesis, type Targets } from './swarm.ts'

const five: Targets = {
  nodes: ['n1', 'n2', 'n3', 'n4', 'n5'],
  clients: ['c1', 'c2'],
  durationMs: 60_000,
  hasLeader: true,
}
const seeds = fc.integer({ min: 0, max: 2 ** 32 - 1 })

function draw(seed: number, options?: FaultOptions, targets: Targets = five): NemesisOperation[] {
  return drawNemesis(new SeededRandom(seed), targets, options)
}

/** The operations that end a lasting fault. */
const ENDS: Partial<Record<NemesisOperation['op'], NemesisOperation['op']>> = {
  crash: 'start',
  wipe: 'start',
  pause: 'resume',
  partition: 'heal',
  cut: 'heal',
  clog: 'unclog',
  hold: 'release',
  stop: 'start',
  mistake: 'undo',
}

slowTest('drawNemesis returns one list for a seed, ordered by time, and another for another seed', async (t) => {
  const lists = Array.from({ length: 50 }, (_, seed) => JSON.stringify(draw(seed)))

  t.deepEqual(
    Array.from({ length: 50 }, (_, seed) => JSON.stringify(draw(seed))),
    lists,
  )
  t.true(new Set(lists).size > 45)
  await fc.assert(
    fc.property(seeds, (seed) => {
      const times = draw(seed).map(({ atMs }) => atMs)
      return times.every((atMs, i) => atMs >= (times[i - 1] ?? 0) && atMs < five.durationMs)
    }),
  )
})

slowTest('each lasting fault ends, unless the run ends first', async (t) => {
  await fc.assert(
    fc.property(seeds, (seed) => {
      const list = draw(seed, { kinds: FAULT_KINDS, versions: ['2'] })
      return list.every((operation, i) => {
        const end = ENDS[operation.op]
        if (end === undefined) return true
        const ends = operation.op === 'cut' ? [end, 'restore'] : [end]
        const ended = list.slice(i + 1).some((later) => ends.includes(later.op) && isOf(later, operation))
        // A broken link lasts up to 40 s, and other faults 25 s. A clog of several machines lasts up to 11 s longer, as they are
        // clogged and released one by one.
        return ended || operation.atMs > five.durationMs - 40_000
      })
    }),
  )
  t.pass()
})

slowTest('each run has at least one kind of faults, and every kind occurs in some run', (t) => {
  const seen = new Map<string, number>()
  for (let seed = 0; seed < 200; seed++) {
    for (const op of new Set(draw(seed, { meanGapMs: 300 }).map(({ op }) => op))) seen.set(op, (seen.get(op) ?? 0) + 1)
  }

  for (const op of ['crash', 'pause', 'partition', 'clog', 'hold', 'reset', 'clock', 'slow', 'disk'] as const) {
    const runs = seen.get(op) ?? 0
    t.true(runs > 20 && runs < 180, `${op} in ${runs} of 200 runs`)
  }
  for (const op of ['wipe', 'stop', 'mistake', 'procedure']) t.false(seen.has(op), op)
  t.false(seen.has('upgrade'), 'there is no other version')
})

test('only the allowed kinds of faults are drawn', (t) => {
  const operations: Record<FaultKind, readonly NemesisOperation['op'][]> = {
    crash: ['crash', 'start'],
    wipe: ['wipe', 'start'],
    pause: ['pause', 'resume'],
    partition: ['partition', 'cut', 'heal'],
    clog: ['clog', 'unclog', 'hold', 'release'],
    reset: ['reset'],
    clock: ['clock'],
    slow: ['slow'],
    'slow-disk': ['disk'],
    'disk-errors': ['disk'],
    'disk-lies': ['disk'],
    upgrade: ['upgrade'],
    fuzz: ['fuzz'],
    'stalled-disk': ['disk'],
    stop: ['stop', 'start'],
    'lost-files': ['mistake', 'undo'],
    'old-folder': ['copy-folder', 'mistake', 'undo'],
    'foreign-folder': ['mistake', 'undo'],
    'wrong-options': ['mistake', 'undo'],
    'wrong-clock': ['mistake', 'undo'],
    procedure: ['procedure'],
    'narrow-link': ['shape'],
    distant: ['shape'],
    'broken-link': ['cut', 'restore'],
  }
  for (const kind of FAULT_KINDS) {
    const list = draw(7, { kinds: [kind], versions: ['2', '3'], meanGapMs: 500 }, { ...five, procedures: ['backup'] })

    t.true(list.length > 0, kind)
    t.true(
      list.every(({ op }) => operations[kind].includes(op)),
      kind,
    )
  }
  t.deepEqual(draw(7, { kinds: [] }), [])
})

test('a shape slows down one direction of a link, until an empty one restores it', (t) => {
  const world = new World({ network: { minLatencyMs: 1, meanLatencyMs: 2 } })
  for (const name of ['a', 'b']) world.add(name, () => {})
  const conditionsOf = (from: string, to: string) => world.network.route(from, to).conditions

  applyNemesis(world, { op: 'shape', from: 'a', to: 'b', delayMs: 300, bytesPerSecond: 1_000 })

  t.like(conditionsOf('a', 'b'), { minUs: 301_000, spreadUs: 1_000, bytesPerSecond: 1_000 })
  t.like(conditionsOf('b', 'a'), { minUs: 1_000, bytesPerSecond: 0 })
  applyNemesis(world, { op: 'shape', from: 'a', to: 'b' })
  t.deepEqual(conditionsOf('a', 'b'), conditionsOf('b', 'a'))
})

test('at most maxDown nodes are down at a time, by default a minority; a node that is upgraded counts', async (t) => {
  await fc.assert(
    fc.property(seeds, fc.constantFrom(undefined, 0, 1, 4), (seed, maxDown) => {
      const kinds: FaultKind[] = ['crash', 'wipe', 'upgrade']
      const limit = maxDown === undefined ? {} : { maxDown }
      const down = new Set<string>()
      for (const operation of draw(seed, { kinds, versions: ['2'], meanGapMs: 200, ...limit })) {
        if (operation.op === 'crash' || operation.op === 'wipe') down.add(operation.node)
        if (operation.op === 'start') down.delete(operation.node)
        if (down.size + Number(operation.op === 'upgrade') > (maxDown ?? 2)) return false
      }
      return true
    }),
  )
  t.pass()
})

test('a longer run begins with the faults of a shorter one', (t) => {
  const all = draw(11, { kinds: ['crash'], meanGapMs: 400 })
  const longer = draw(11, { kinds: ['crash'], meanGapMs: 400 }, { ...five, durationMs: 120_000 })

  t.deepEqual(longer.filter(({ atMs }) => atMs < five.durationMs).slice(0, all.length), all)
})

test('partitions are halves, one node, the leader, a bridge, a ring of majorities, or one-way', (t) => {
  const forms = new Set<string>()
  for (let seed = 0; seed < 200; seed++) {
    const actions = drawPartition(new SeededRandom(seed), five)
    const [first] = actions
    if (first?.op !== 'partition') {
      forms.add('ring')
      t.is(actions.length, 5 * 2, 'of five, each misses two')
      continue
    }
    const nodes = first.groups.flat().filter((name) => !five.clients.includes(name))
    t.is(new Set(first.groups.flat()).size, first.groups.flat().length)
    if (nodes.includes(LEADER)) forms.add('leader')
    else if (nodes.length === 4) forms.add('bridge')
    else if (first.groups.some((group) => group.filter((name) => nodes.includes(name)).length === 1)) forms.add('alone')
    else forms.add('halves')
    if (first.oneWay === true) forms.add('one way')
    if (nodes.includes(LEADER)) t.true(nodes.includes(FOLLOWERS))
  }

  t.deepEqual([...forms].toSorted(), ['alone', 'bridge', 'halves', 'leader', 'one way', 'ring'])
})

test('a cluster of one node has no crashes and no partitions', async (t) => {
  const one: Targets = { nodes: ['n1'], clients: [], durationMs: 60_000, hasLeader: false }
  await fc.assert(
    fc.property(seeds, (seed) =>
      draw(seed, {}, one).every(({ op }) => ['pause', 'resume', 'slow', 'clock', 'disk'].includes(op)),
    ),
  )
  t.pass()
})

function isOf(end: NemesisOperation, begin: NemesisOperation): boolean {
  if ('node' in begin) return 'node' in end && end.node === begin.node
  if ('from' in begin && 'from' in end) return end.from === begin.from && end.to === begin.to
  return true
}

async function two(): Promise<World> {
  const world = new World()
  for (const name of ['a', 'b']) {
    world.add(name, (node) => node.createSystem({ seeds: node.others, disconnectGraceMs: 600_000 }))
  }
  await world.start()
  return world
}

/** Whether both nodes see each other as connected. */
function connected(world: World): boolean {
  return world.nodes.size === 2 && [...world.nodes.values()].every(({ system }) => system.peers.length === 1)
}

const FAULTS: Record<string, readonly [begin: NemesisAction, end: NemesisAction | null]> = {
  crash: [
    { op: 'crash', node: 'a' },
    { op: 'start', node: 'a' },
  ],
  wipe: [
    { op: 'wipe', node: 'a' },
    { op: 'start', node: 'a' },
  ],
  pause: [
    { op: 'pause', node: 'a' },
    { op: 'resume', node: 'a' },
  ],
  partition: [{ op: 'partition', groups: [['a'], ['b']] }, { op: 'heal' }],
  'one way': [{ op: 'partition', groups: [['a'], ['b']], oneWay: true }, { op: 'heal' }],
  cut: [
    { op: 'cut', from: 'a', to: 'b' },
    { op: 'restore', from: 'a', to: 'b' },
  ],
  hold: [
    { op: 'hold', from: 'a', to: 'b' },
    { op: 'release', from: 'a', to: 'b' },
  ],
  reset: [{ op: 'reset', from: 'a', to: 'b' }, null],
}

slowTest('each network fault disconnects two nodes, and its end reconnects them', async (t) => {
  for (const [name, [begin, end]] of Object.entries(FAULTS)) {
    const world = await two()
    await world.until('no connection', () => connected(world))

    applyNemesis(world, begin)
    await world.until(`no effect of ${name}`, () => !connected(world))
    if (end !== null) applyNemesis(world, end)

    await t.notThrowsAsync(world.until(`no end of ${name}`, () => connected(world)))
  }
})

test('faults change clocks, turns, disks and versions', async (t) => {
  const world = await two()
  const clockOf = (name: string) => world.nodes.get(name)!.runtime.clock
  const before = clockOf('a').wall() - clockOf('b').wall()

  applyNemesis(world, { op: 'clock', node: 'a', stepMs: 5_000 })
  applyNemesis(world, { op: 'slow', node: 'a', turnMs: 1 })
  applyNemesis(world, { op: 'clog', from: 'a', to: 'b' })
  applyNemesis(world, { op: 'unclog', from: 'a', to: 'b' })
  applyNemesis(world, { op: 'disk', node: 'a', changes: { failedWritePerMillion: 1_000_000 } })
  await t.throwsAsync(
    world.during(
      world.nodes
        .get('a')!
        .disk.open('log')
        .then((file) => file.append(new Uint8Array(1))),
    ),
  )
  applyNemesis(world, { op: 'upgrade', node: 'b', version: '2' })
  await world.advance(1_000)

  t.is(clockOf('a').wall() - clockOf('b').wall() - before, 5_000)
  t.is(world.nodes.get('b')?.version, '2')
  t.is(world.nodes.get('b')?.incarnation, 2)
})

test('a fault that does not apply at present has no effect', async (t) => {
  const world = await two()
  const nonsense: NemesisAction[] = [
    { op: 'crash', node: 'x' },
    { op: 'start', node: 'a' },
    { op: 'resume', node: 'a' },
    { op: 'cut', from: 'a', to: 'x' },
    { op: 'partition', groups: [['x'], ['y']] },
    { op: 'crash', node: 'b' },
    { op: 'crash', node: 'b' },
    { op: 'pause', node: 'b' },
    { op: 'slow', node: 'b', turnMs: 5 },
    { op: 'clock', node: 'b', driftPpm: 5 },
    { op: 'start', node: 'b' },
  ]

  for (const action of nonsense) applyNemesis(world, action)

  await t.notThrowsAsync(world.until('no connection', () => connected(world)))
})

test('a partition of the leader isolates the node that leads at that time, and none without a leader', (t) => {
  const operation = { atMs: 1, op: 'partition', groups: [[LEADER, 'c1'], [FOLLOWERS]] } as const
  const other = { atMs: 1, op: 'heal' } as const

  t.deepEqual(
    namedLeader(operation, ['a', 'b', 'c'], () => 'b'),
    {
      ...operation,
      groups: [
        ['b', 'c1'],
        ['a', 'c'],
      ],
    },
  )
  t.is(
    namedLeader(operation, ['a', 'b', 'c'], () => null),
    null,
  )
  t.is(
    namedLeader(other, ['a', 'b', 'c'], () => null),
    other,
  )
})

test('no fault comes before afterMs', (t) => {
  const targets = { nodes: ['a', 'b', 'c'], clients: [], durationMs: 10_000, hasLeader: false }
  const times = [1, 2, 3].flatMap((seed) =>
    drawNemesis(new SeededRandom(seed), targets, { afterMs: 4_000, meanGapMs: 100 }).map(({ atMs }) => atMs),
  )

  t.is(Math.floor(Math.min(...times) / 1_000), 4)
})
