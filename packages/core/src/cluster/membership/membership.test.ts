import { slowTest, times } from '@troupe/test-tools/slow-suite'
import test from 'ava'
import * as fc from 'fast-check'
import { Cbor } from '../../codec/cbor.ts'
import { createSystem } from '../../create-system.ts'
import type { MemberEventType } from '../../system/members.ts'
import { type GossipLoop, type LoopNode, settled } from '../../testing/gossip-loop.ts'
import { keepLeaseHolder, keepMajority, keepOldest } from '../split-brain/split-brain.ts'
import { fromWire, type Gossip, isGossip, PAGE_RECORDS, toWire, type WireRecord } from './gossip.ts'
import { ALIVE, DOWN, isSameRecord, type MemberRecord, memberOf, merge, UNREACHABLE, UP } from './member.ts'
import { PartDigests } from './member-list.ts'
import type { Membership } from './membership.ts'
import { checkMembershipOptions, type MembershipOptions } from './options.ts'

const QUICK = {
  probePeriodMs: 200,
  suspicionPeriods: 4,
  stableAfterMs: 1_000,
  removeAfterMs: 2_000,
  syncPeriodMs: 2_000,
}

function saw(node: LoopNode, type: MemberEventType, uid: string): boolean {
  return node.events.some(({ event }) => event.type === type && event.member.uid === uid)
}

function anyoneDown(loop: GossipLoop): boolean {
  return loop.living.some(({ events }) => events.some(({ event }) => event.type === 'member-down'))
}

function allSee(loop: GossipLoop, uids: readonly string[]): boolean {
  const expected = [...uids].sort().join()
  return loop.living.every(({ machine }) => {
    const up = machine.members.filter(({ state, reachable, suspected }) => state === 'up' && reachable && !suspected)
    return (
      up
        .map(({ uid }) => uid)
        .sort()
        .join() === expected
    )
  })
}

test('all members see a crashed one as unreachable, down and removed, in this order', (t) => {
  const loop = settled(5, { seed: 1, membership: QUICK })
  const victim = loop.node('n3')
  victim.crashed = true

  const order: readonly MemberEventType[] = ['member-unreachable', 'member-down', 'member-removed']
  t.not(
    loop.until(() => loop.living.every((node) => saw(node, 'member-removed', 'n3')), 20_000),
    null,
  )
  for (const node of loop.living) {
    const types = node.events.filter(({ event }) => event.member.uid === 'n3').map(({ event }) => event.type)
    t.deepEqual(types.slice(-3), order)
  }
  t.true(allSee(loop, ['n0', 'n1', 'n2', 'n4']))
})

slowTest('no healthy member is down while 20 % of the messages are lost', (t) => {
  for (let seed = 1; seed <= times(1, 10); seed++) {
    const loop = settled(6, { seed, membership: QUICK })
    loop.lossPerMille = 200
    loop.run(60_000)
    t.false(anyoneDown(loop))
  }
})

test('no member is down because one node missed its answer to a suspicion', (t) => {
  for (const seed of [1, 2, 3, 4, 5]) {
    const loop = settled(5, { seed })
    const { uid, name, address, roles, appVersion, upNumber } = loop.node('n1').machine.self
    const accusation: WireRecord = [uid, UP, UNREACHABLE, 100, upNumber, name, address, roles, appVersion]
    const news = { kind: 'news', from: 'n2', number: 0, about: '', records: [accusation] } as const
    const untilMs = loop.nowMs + 4_500
    loop.passes = (_, to, { records }) =>
      to !== 'n3' || loop.nowMs > untilMs || records.every(([about, , opinion]) => about !== uid || opinion !== ALIVE)
    loop.input(loop.node('n3'), (machine) => machine.receive(news, loop.nowMs))
    t.true(saw(loop.node('n3'), 'member-unreachable', uid))
    loop.run(10_000)
    t.false(anyoneDown(loop))
  }
})

test('a node that was stalled suspects no other (law 15)', (t) => {
  const loop = settled(4, { seed: 2, membership: { ...QUICK, stableAfterMs: 20_000 } })
  const stalled = loop.node('n2')
  stalled.pausedUntilMs = loop.nowMs + 4_000
  loop.run(4_000)
  const before = stalled.events.length
  loop.run(8_000)

  const since = stalled.events.slice(before)
  t.deepEqual(
    since.filter(({ event }) => event.type === 'member-suspected' && event.member.uid !== 'n2'),
    [],
  )
  t.true(allSee(loop, ['n0', 'n1', 'n2', 'n3']))
})

test('no member is down if only the link between two fails, because others probe for them', (t) => {
  const loop = settled(4, { seed: 3, membership: QUICK })
  loop.passes = (from, to) => !(from === 'n1' && to === 'n2') && !(from === 'n2' && to === 'n1')
  loop.run(30_000)

  t.false(anyoneDown(loop))
})

test('no member is down after a partition shorter than stableAfterMs', (t) => {
  const loop = settled(5, { seed: 4, membership: { ...QUICK, stableAfterMs: 10_000 } })
  const side = (uid: string): boolean => uid === 'n0' || uid === 'n1'
  loop.passes = (from, to) => side(from) === side(to)
  t.not(
    loop.until(() => loop.living.every((node) => saw(node, 'member-unreachable', side(node.uid) ? 'n4' : 'n0')), 9_000),
    null,
  )
  loop.passes = () => true

  t.not(
    loop.until(() => allSee(loop, ['n0', 'n1', 'n2', 'n3', 'n4']), 10_000),
    null,
  )
  t.false(anyoneDown(loop))
})

slowTest('only the side with the majority continues, and the other one stops (law 14)', async (t) => {
  await fc.assert(
    fc.property(fc.integer({ min: 1, max: 1_000 }), fc.integer({ min: 1, max: 30 }), (seed, mask) => {
      const loop = settled(5, { seed, membership: QUICK })
      const side = (uid: string): boolean => ((mask >> Number(uid.slice(1))) & 1) === 1
      const here = loop.living.filter(({ uid }) => side(uid))
      const winners = loop.living.filter(({ uid }) => side(uid) === here.length > 2)
      loop.passes = (from, to) => side(from) === side(to)
      loop.run(30_000)
      return loop.living.every(({ machine, uid }) => machine.isOver !== winners.some((winner) => winner.uid === uid))
    }),
    { numRuns: times(4, 12) },
  )
  t.pass()
})

slowTest('at most one of three members is down after one was cut off, whenever it is heard again', (t) => {
  const lost: string[] = []
  // It takes a rare order of probes to lose two: the first seeds have it.
  const seeds = [15, 39, 45, 55, 67, 76, ...Array.from({ length: times(0, 150) }, (_, i) => 100 + i)]
  for (const seed of seeds) {
    for (let cutMs = 3_000; cutMs <= 4_500; cutMs += 150) {
      const loop = settled(3, { seed, membership: { stableAfterMs: 500 } })
      loop.passes = (from, to) => from !== 'n1' && to !== 'n1'
      loop.run(cutMs)
      loop.passes = () => true
      loop.run(8_000)
      const over = loop.living.filter(({ machine }) => machine.isOver).map(({ uid }) => uid)
      if (over.length > 1) lost.push(`seed ${seed}, cut off for ${cutMs} ms: ${over}`)
    }
  }
  t.deepEqual(lost, [])
})

slowTest('a majority continues also if one of it has just joined', (t) => {
  const stopped: string[] = []
  for (let seed = 1; seed <= times(50, 300); seed++) {
    const loop = settled(6, { seed, membership: QUICK })
    const newcomer = loop.add('n6', 'n0')
    loop.until(() => newcomer.machine.self.state === 'up', 10_000)
    for (const uid of ['n0', 'n1', 'n2']) loop.node(uid).crashed = true
    loop.run(15_000)
    const over = loop.living.filter(({ machine }) => machine.isOver).map(({ uid }) => uid)
    if (over.length > 0) stopped.push(`seed ${seed}: ${over}`)
  }
  t.deepEqual(stopped, [])
})

slowTest('all members of a side stop as soon as the first of them has decided so', (t) => {
  for (let seed = 1; seed <= 10; seed++) {
    const loop = settled(7, { seed })
    const side = (uid: string): boolean => uid < 'n3'
    loop.passes = (from, to) => side(from) === side(to)
    const losing = loop.living.filter(({ uid }) => side(uid))
    loop.until(() => losing.some(({ machine }) => machine.isOver), 60_000)
    loop.run(100)

    t.deepEqual(
      losing.map(({ machine }) => machine.downReason),
      ['partition', 'partition', 'partition'],
      `seed ${seed}`,
    )
  }
})

test('at most one side continues if a partition begins while a node joins (law 14)', (t) => {
  const both: string[] = []
  for (let seed = 1; seed <= times(8, 25); seed++) {
    const loop = settled(3, { seed, membership: QUICK })
    loop.add('a', 'n0')
    loop.run(seed * 25)
    const side = (uid: string): boolean => uid === 'a' || uid === 'n0'
    loop.passes = (from, to) => side(from) === side(to)
    loop.run(8_000)
    const goOn = loop.living.filter(({ machine }) => !machine.isOver && machine.self.state === 'up')
    if (new Set(goOn.map(({ uid }) => side(uid))).size > 1) both.push(`seed ${seed}: ${goOn.map(({ uid }) => uid)}`)
  }
  t.deepEqual(both, [])
})

slowTest('at most one side continues if a partition begins while a member leaves slowly (law 14)', (t) => {
  const both: string[] = []
  for (const strategy of [keepMajority, keepOldest]) {
    for (let seed = 1; seed <= times(6, 30); seed++) {
      const size = 3 + (seed % 3)
      const loop = settled(size, { seed, membership: { ...QUICK, splitBrain: strategy() } })
      const order = loop.node('n0').machine.members.map(({ uid }) => uid)
      const leaver = loop.node(order[seed % size]!)
      loop.input(leaver, (machine) => machine.leave(loop.nowMs))
      loop.run((seed % 5) * 100)
      const side = (uid: string): boolean => ((seed * 7 + 3) >> order.indexOf(uid)) % 2 === 0
      loop.passes = (from, to) => side(from) === side(to)
      if (seed % 2 === 0) {
        // It stops in order, and says goodbye to its own side.
        loop.run((seed % 7) * 500)
        for (const node of loop.living.filter(({ uid }) => uid !== leaver.uid && side(uid) === side(leaver.uid)))
          loop.input(node, (machine) => machine.ended(leaver.uid, loop.nowMs, true))
        leaver.crashed = true
      }
      loop.run(30_000)
      const goOn = loop.living.filter(({ machine }) => !machine.isOver)
      if (new Set(goOn.map(({ uid }) => side(uid))).size > 1)
        both.push(
          `${strategy().name}, seed ${seed}: ${goOn.map(({ uid }) => `${uid}${side(uid) ? '+' : '-'}`)} of ${order}, ${leaver.uid} left`,
        )
    }
  }
  t.deepEqual(both, [])
})

test('a node that leaves before it was up counts for no side of a partition (law 14)', (t) => {
  for (const seed of [1, 2, 3]) {
    const loop = settled(4, { seed, membership: QUICK })
    const upNumbers = loop.node('n0').machine.members.map(({ uid }) => uid)
    const winners = upNumbers.slice(0, 2)
    const side = (uid: string): boolean => winners.includes(uid)
    loop.passes = (from, to) => side(from) === side(to)
    const newcomer = loop.add('n4', upNumbers[3]!)
    loop.run(100)
    loop.input(newcomer, (machine) => machine.leave(loop.nowMs))
    loop.run(30_000)

    const goesOn = loop.living.filter(({ machine }) => !machine.isOver).map(({ uid }) => uid)
    t.deepEqual(goesOn.sort(), [...winners].sort())
  }
})

test('only a node that has given up an up member stops itself (law 14)', (t) => {
  const loop = settled(4, { seed: 7, membership: QUICK })
  const late = loop.node('n3')
  loop.input(late, (machine) => machine.givenUp('n1', loop.nowMs))
  loop.run(5_000)

  t.is(late.machine.downReason, 'gave-up-member')
  t.false(loop.living.some((node) => saw(node, 'member-down', 'n1')))
})

test('a node that stops itself has a reason', (t) => {
  const reasonAfter = (input: (machine: Membership, nowMs: number) => unknown): string | null => {
    const loop = settled(3, { seed: 7, membership: QUICK })
    const { machine } = loop.node('n0')
    input(machine, loop.nowMs)
    return machine.downReason
  }
  const alone = settled(3, { seed: 7, membership: QUICK })
  alone.passes = (from, to) => (from === 'n0') === (to === 'n0')
  alone.run(10_000)

  t.is(alone.node('n0').machine.downReason, 'partition')
  t.is(alone.node('n1').machine.downReason, null)
  t.is(
    reasonAfter((machine, nowMs) => machine.refusedBy('n1', nowMs)),
    'refused',
  )
  t.is(
    reasonAfter((machine, nowMs) => machine.lostLease(true, nowMs)),
    'lease-lost',
  )
  t.is(
    reasonAfter((machine, nowMs) => {
      const { uid, upNumber } = machine.self
      const record: WireRecord = [uid, DOWN, ALIVE, 0, upNumber, '', '', [], '']
      machine.receive({ kind: 'news', from: 'n1', number: 0, about: '', records: [record] }, nowMs)
    }),
    'declared-down',
  )
})

test('a joining node stops itself if a member gave it up before it was known', (t) => {
  const loop = settled(3, { seed: 7, membership: QUICK })
  const newcomer = loop.add('n3', 'n0')
  const giving = loop.node('n0')
  t.not(
    loop.until(() => saw(giving, 'member-joined', 'n3'), 1_000),
    null,
  )
  loop.input(giving, (machine) => machine.givenUp('n3', loop.nowMs))
  loop.run(5_000)

  t.true(newcomer.machine.isOver)
  t.false(giving.machine.isOver)
})

test('a leaving member that crashes is down like any other', (t) => {
  const loop = settled(4, { seed: 5, membership: QUICK })
  const leaver = loop.node('n1')
  loop.input(leaver, (machine) => machine.leave(loop.nowMs))
  loop.run(500)
  t.true(loop.living.every((node) => saw(node, 'member-leaving', 'n1')))
  leaver.crashed = true

  t.not(
    loop.until(() => loop.living.every((node) => saw(node, 'member-down', 'n1')), 10_000),
    null,
  )
})

test('old gossip does not bring back a removed member', (t) => {
  const loop = settled(3, { seed: 6, membership: QUICK })
  const old = { kind: 'news', from: 'n1', number: 0, about: '', records: [] } as const
  const record = ['n2', 1, 0, 99, 3, 'n2', '', [], ''] as const
  loop.node('n2').crashed = true
  loop.until(() => loop.living.every((node) => saw(node, 'member-removed', 'n2')), 20_000)
  loop.input(loop.node('n0'), (machine) => machine.receive({ ...old, records: [record] }, loop.nowMs))
  loop.run(5_000)

  t.true(allSee(loop, ['n0', 'n1']))
  t.is(loop.node('n0').events.at(-1)?.event.type, 'member-removed')
})

test('no member is up before minMembers nodes are there', (t) => {
  const loop = settled(3, { seed: 7, membership: { ...QUICK, minMembers: 3 } })
  const ups = loop.living.flatMap(({ events }) => events.filter(({ event }) => event.type === 'member-up'))

  t.true(ups.length >= 9)
  t.true(loop.living.every(({ machine }) => machine.members.every(({ upNumber }) => upNumber >= 1)))
})

test('a message carries at most 8 records along, and a page has 64', (t) => {
  const loop = settled(3, { seed: 8, membership: QUICK })
  let most = 0
  const machine = loop.node('n0').machine
  for (let i = 0; i < 200; i++) {
    const records = [[`x${i}`, 1, 0, 0, i + 9, 'x', '', [], ''] as const]
    const effects = machine.receive({ kind: 'ping', from: 'n1', number: i, about: '', records }, loop.nowMs)
    for (const effect of effects) if (effect.type === 'send') most = Math.max(most, effect.message.records.length)
  }
  t.is(most, 8)
  const pages = machine.receive({ kind: 'compare', from: 'n1', number: 1, about: '', records: [] }, loop.nowMs)
  const sizes = pages.flatMap((effect) =>
    effect.type === 'send' && effect.message.kind === 'page' ? [effect.message.records.length] : [],
  )
  t.deepEqual(sizes, [64, 64, 64, 11])
})

test('the oldest member of each side claims the lease for it (law 14)', (t) => {
  const lease = { acquire: () => Promise.resolve(false), renew: () => Promise.resolve(false), release: async () => {} }
  const loop = settled(5, { seed: 3, membership: { ...QUICK, splitBrain: keepLeaseHolder({ lease }) } })
  const here = new Set(['n0', 'n4'])
  const claimants: string[] = []
  const oldestThere = loop.node('n1').machine.members.find(({ uid }) => !here.has(uid))!.uid
  loop.passes = (from, to) => here.has(from) === here.has(to)
  loop.grants = (uid) => {
    claimants.push(uid)
    return !here.has(uid)
  }
  loop.run(20_000)

  t.deepEqual(claimants.sort(), ['n0', oldestThere].sort())
  for (const node of loop.nodes.values()) t.is(node.machine.isOver, here.has(node.uid), node.uid)
  t.is(loop.node('n0').machine.downReason, 'lease-refused')
})

test('a member that says goodbye is leaving first, then down', (t) => {
  const loop = settled(3, { seed: 1, membership: QUICK })
  const [n0] = loop.living
  loop.input(n0!, (machine) => machine.ended('n2', loop.nowMs, true))
  const types = n0!.events.filter(({ event }) => event.member.uid === 'n2').map(({ event }) => event.type)

  t.deepEqual(types.slice(-2), ['member-leaving', 'member-down'])
})

test('the defaults find a crash in a cluster of five within 5 s', (t) => {
  const late: number[] = []
  for (let seed = 1; seed <= times(4, 12); seed++) {
    const loop = settled(5, { seed })
    loop.run(2_000 + seed * 100)
    loop.node('n3').crashed = true
    const isFound = (): boolean => loop.living.some(({ machine }) => machine.member('n3')?.reachable === false)
    const ms = loop.until(isFound, 20_000)
    if (ms === null || ms > 5_000) late.push(seed)
  }
  t.deepEqual(late, [])
})

slowTest('no healthy member is down with 5 % loss and stalls of 200 ms', (t) => {
  const loop = settled(5, { seed: 9 })
  loop.lossPerMille = 50
  for (let s = 0; s < 600; s++) {
    loop.node(`n${s % 5}`).pausedUntilMs = loop.nowMs + 200
    loop.run(1_000)
  }
  t.false(anyoneDown(loop))
})

slowTest('the 8 oldest members of a side decide for it', (t) => {
  const loop = settled(13, { seed: 10, membership: QUICK })
  const side = (uid: string): boolean => Number(uid.slice(1)) >= 9
  const decided = (): string[] => {
    const deciders = loop.living.filter(({ machine }) => machine.members.some(({ state }) => state === 'down'))
    return deciders.map(({ uid }) => uid)
  }
  loop.passes = (from, to) => side(from) === side(to)
  loop.until(() => decided().length > 0, 20_000)
  const eldest = loop.node('n0').machine.members.filter(({ uid }) => !side(uid))
  const first = decided().filter((uid) => !side(uid))
  loop.run(10_000)

  t.true(first.every((uid) => eldest.slice(0, 8).some((member) => member.uid === uid)))
  t.deepEqual(
    loop.living.map(({ machine, uid }) => machine.isOver === side(uid)),
    Array(13).fill(true),
  )
})

test('checkMembershipOptions names the option that is wrong', (t) => {
  const wrong: readonly [options: object, message: RegExp][] = [
    [{ probePeriod: 5 }, /probePeriodMs/],
    [{ probePeriodMs: 1 }, /probePeriodMs/],
    [{ probePeriodMs: 100, probeTimeoutMs: 100 }, /probeTimeoutMs/],
    [{ roles: [''] }, /roles/],
    [{ suspicionPeriods: 0 }, /suspicionPeriods/],
    [{ minMembers: 0 }, /minMembers/],
    [{ splitBrain: {} }, /splitBrain/],
  ]
  for (const [options, message] of wrong) {
    t.throws(() => checkMembershipOptions(options as MembershipOptions), { message })
  }
  t.is(checkMembershipOptions({ probePeriodMs: 100 }).probeTimeoutMs, 50)
})

test('createSystem rejects membership without a transport', async (t) => {
  await t.throwsAsync(createSystem({ name: 'a', membership: true }), { code: 'INVALID_OPTION', message: /transport/ })
})

const info = { uid: 'u', name: 'n', address: 'a', roles: [], appVersion: '' }
const anyRecord: fc.Arbitrary<MemberRecord> = fc.record({
  info: fc.constant(info),
  state: fc.nat(4),
  upNumber: fc.nat(3),
  incarnation: fc.nat(3),
  opinion: fc.nat(2),
})

test('merge gives the same result for any order and repetition of records', async (t) => {
  await fc.assert(
    fc.property(
      fc.array(anyRecord, { minLength: 1, maxLength: 8 }),
      fc.array(fc.nat(), { maxLength: 12 }),
      (all, picks) => {
        const inOrder = all.reduce(merge)
        const shuffled = [...all].reverse()
        for (const pick of picks) shuffled.push(all[pick % all.length]!)
        const half = shuffled.length >> 1
        const parts = [shuffled.slice(0, half), shuffled.slice(half)].filter((part) => part.length > 0)
        return isSameRecord(inOrder, parts.map((part) => part.reduce(merge)).reduce(merge))
      },
    ),
  )
  t.pass()
})

test('merge never takes a member back to an earlier state', async (t) => {
  await fc.assert(fc.property(anyRecord, anyRecord, (ours, theirs) => merge(ours, theirs).state >= ours.state))
  t.pass()
})

test('merge lets a later incarnation replace an older opinion', (t) => {
  const gone: MemberRecord = { info, state: 1, upNumber: 1, incarnation: 4, opinion: 2 }

  t.false(memberOf(gone).reachable)
  t.true(memberOf(merge(gone, { ...gone, incarnation: 5, opinion: 0 })).reachable)
  t.false(memberOf(merge(gone, { ...gone, incarnation: 3, opinion: 0 })).reachable)
})

test('PartDigests differ in the part of a record that only one node has', async (t) => {
  await fc.assert(
    fc.property(fc.uniqueArray(fc.string(), { minLength: 1, maxLength: 200 }), fc.nat(), (uids, at) => {
      const a = new PartDigests()
      const b = new PartDigests()
      const alone = uids[at % uids.length]!
      for (const uid of uids) {
        a.toggle(uid, 5)
        if (uid !== alone) b.toggle(uid, 5)
      }
      const told = uids.filter(a.differing(b.text))
      return told.includes(alone)
    }),
  )
  t.pass()
})

test('PartDigests of equal lists do not differ, and all parts differ from an empty text', (t) => {
  const a = new PartDigests()
  const b = new PartDigests()
  for (const uid of ['x', 'y', 'z']) a.toggle(uid, 7)
  for (const uid of ['z', 'y', 'x', 'w']) b.toggle(uid, 7)
  b.toggle('w', 7)

  t.false(['w', 'x', 'y', 'z'].some(a.differing(b.text)))
  t.true(a.differing('')('x'))
  b.toggle('w', 8)
  t.true(a.differing(b.text)('w'))
  t.true(a.text.length <= 1024)
})

const record = {
  info: { uid: 'u', name: 'n', address: 'ws://a', roles: ['db'], appVersion: '2' },
  state: 1,
  upNumber: 3,
  incarnation: 4,
  opinion: 1,
}
const noRef = (): never => {
  throw new Error('no ref')
}

test('gossip is unchanged after encoding and decoding', (t) => {
  const gossip: Gossip = { kind: 'ping', from: 'v', number: 1, about: '', records: [toWire(record)] }
  const cbor = new Cbor()
  const arrived = cbor.decode(cbor.encode(gossip, 'gossip'), noRef)

  t.true(isGossip(arrived))
  t.deepEqual(fromWire((arrived as Gossip).records[0]), record)
})

test('isGossip and fromWire reject invalid values', async (t) => {
  const whole = toWire(record)
  await fc.assert(
    fc.property(fc.nat(8), fc.anything(), (at, wrong) => {
      const parsed = fromWire(whole.map((field, i) => (i === at ? wrong : field)))
      return parsed === null || fromWire(toWire(parsed)) !== null
    }),
  )
  await fc.assert(fc.property(fc.anything(), (wrong) => fromWire(wrong) === null))
  for (const wrong of [null, 1, {}, { kind: 'ping' }, { kind: 'x', from: 'a', number: 0, about: '', records: [] }]) {
    t.false(isGossip(wrong))
  }
  const many = Array.from({ length: PAGE_RECORDS + 1 }, () => whole)
  t.false(isGossip({ kind: 'page', from: 'a', number: 0, about: '', records: many }))
  t.is(fromWire(whole.with(3, Number.MAX_SAFE_INTEGER)), null)
})

// Votes

/** Longer than a failed probe, a suspicion and the wait for a stable view take by default. */
const DECISION_MS = 15_000

test('a cluster of three continues if one is lost while the others are restarted', (t) => {
  const loop = settled(3, { seed: 1 })
  loop.node('n0').crashed = true
  loop.run(500)
  const second = loop.restart('n1', 'n1 again', 1_000)
  loop.run(500)
  const third = loop.restart('n2', 'n2 again', 1_000)
  loop.run(DECISION_MS)

  t.deepEqual(
    [second, third].map(({ machine }) => machine.self.state),
    ['up', 'up'],
  )
  t.is(third.machine.member('n0')?.state, 'down')
})

test('a new run gets the vote only if the last one cannot have decided against this side (law 14)', (t) => {
  const states = [1_000, 6_000].map((downMs) => {
    const loop = settled(5, { seed: 2 })
    loop.node('n0').crashed = true
    // The others do not wait for a decision meanwhile.
    const again = loop.restart('n1', 'n1 again', downMs)
    loop.run(200)
    return again.machine.self.state
  })

  t.deepEqual(states, ['up', 'joining'])
})

test('a vacant vote counts against each side until all members have agreed to give it up', (t) => {
  const remains = [1_000, DECISION_MS].map((waitMs) => {
    const loop = settled(3, { seed: 3 })
    const [first, second, third] = loop.node('n0').machine.members.map(({ uid }) => loop.node(uid))
    third!.crashed = true
    for (const node of loop.living) loop.input(node, (machine) => machine.ended(third!.uid, loop.nowMs, true))
    loop.run(waitMs)
    second!.crashed = true
    loop.run(DECISION_MS)
    return !first!.machine.isOver
  })

  t.deepEqual(remains, [false, true])
})

test('a node at a new address gets the vacant vote of one that left', (t) => {
  const loop = settled(3, { seed: 4 })
  const order = loop.node('n0').machine.members.map(({ uid }) => uid)
  // Each is replaced by a node at another address.
  for (const uid of order) {
    loop.add(`${uid} replaced`, loop.living[0]!.uid)
    loop.run(1_000)
    loop.node(uid).crashed = true
    for (const node of loop.living) loop.input(node, (machine) => machine.ended(uid, loop.nowMs, true))
  }
  loop.living.at(-1)!.crashed = true
  loop.run(DECISION_MS)

  t.deepEqual(
    loop.living.map(({ machine }) => machine.isOver),
    [false, false],
  )
})
