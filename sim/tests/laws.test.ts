// [slow]
import {
  AskError,
  actor,
  bounded,
  keepLeaseHolder,
  protocol,
  type Ref,
  type SystemEvent,
  type Terminated,
} from '@troupe/core'
import { FrameTooLargeError } from '@troupe/core/internal/kernel'
import { activePassive, type Fenced, fenced, Lease, lease } from '@troupe/strategies/failover'
import { Asynchronous, PrimaryBackup, Synchronous } from '@troupe/strategies/replication'
import { isGate, isSlow, slowTest, times } from '@troupe/test-tools/slow-suite'
import {
  type HistoryEvent,
  linearizable,
  registerModel,
  type Scenario,
  type SimulatedNode,
  simulate,
  World,
  type WorldOptions,
} from '@troupe/testkit'
import test from 'ava'
import { cbor, sealed } from '../../packages/core/src/testing/network/raw-peer.ts'
import { badDay } from '../scenarios/bad-day.ts'
import { keyspaceAsynchronous } from '../scenarios/keyspace-asynchronous.ts'
import { remoteAsks } from '../scenarios/remote-asks.ts'
import { join, MEMBERSHIP } from '../shared/checks/members.ts'
import { oneAtATime } from '../shared/checks/singleton-laws.ts'
import { DistantLease } from '../shared/faults/distant-lease.ts'
import { isCostly } from '../shared/scenario-test.ts'
import { candidates } from '../shared/workloads/candidates.ts'
import { keepsOlderRows } from '../shared/workloads/lossy-rows.ts'
import { paxosRegisters } from '../shared/workloads/paxos-registers.ts'
import { votingRegisters } from '../shared/workloads/registers.ts'
import { noneLost, oneSet, replicatedList } from '../shared/workloads/replicated-list.ts'
import { catalogue } from './mutants/catalogue.ts'
import { faultyLinks } from './mutants/faulty-parts.ts'
import { mutantsCommand } from './mutants/hunt.ts'
import { mutant } from './mutants/planting.ts'

slowTest(
  'a founder of a group with asynchronous copies does not replace a primary that has just been appointed',
  async (t) => {
    t.deepEqual((await simulate({ scenario: keyspaceAsynchronous, seed: 193 })).violations, [])
  },
)

slowTest('a node rebuilds a log that is corrupt again after its repair', async (t) => {
  t.deepEqual((await simulate({ scenario: badDay, seed: 15_100_911, turnLimitMs: 60_000 })).violations, [])
})

interface Monitor {
  watch: (ref: Ref<object>) => void
  gone: (notice: Terminated) => void
}

/** Starts three nodes with membership, and records the events and notices on the first. */
async function three(): Promise<{ world: World; events: SystemEvent[]; notices: string[] }> {
  const world = new World({ seed: 5, network: { minLatencyMs: 1, meanLatencyMs: 5 } })
  const events: SystemEvent[] = []
  const notices: string[] = []
  const Desk = protocol<object>('desk')
  for (const name of ['n1', 'n2', 'n3']) {
    world.add(name, async (node) => {
      const terms = { seeds: node.others, heartbeatMs: 250, disconnectGraceMs: 500 }
      const system = await node.createSystem({ ...terms, membership: { ...MEMBERSHIP, roles: [name] } })
      if (name === 'n3') system.register(Desk, system.spawn(actor(Desk, () => ({}))))
      if (name === 'n1') system.events.subscribe((event) => events.push(event))
    })
  }
  await world.start()
  const { system } = world.nodes.get('n1')!
  await world.until('members', () => system.members.filter(({ state }) => state === 'up').length === 3, 10_000)
  const watcher = system.spawn(
    actor(protocol<Monitor>('watcher'), (context) => ({
      watch: (ref) => context.watch(ref, 'gone'),
      gone: ({ reason }) => void notices.push(reason),
    })),
  )
  await world.during(watcher.ask('watch', await world.during(system.find(Desk))))
  return { world, events, notices }
}

test('a crashed member is down for its watchers, and is removed from the list', async (t) => {
  const { world, notices } = await three()
  const { system } = world.nodes.get('n1')!
  world.crash('n3')
  await world.advance(10_000)

  t.deepEqual(notices, ['node-down'])
  t.deepEqual(system.members.flatMap(({ roles }) => roles).sort(), ['n1', 'n2'])
})

test('a disconnection longer than the grace period alone makes no member down', async (t) => {
  const { world, events, notices } = await three()
  world.pause('n3')
  await world.advance(1_800)
  world.resume('n3')
  await world.advance(10_000)

  t.true(events.some(({ type }) => type === 'peer-lost'))
  t.false(events.some(({ type }) => type === 'peer-down' || type === 'member-down'))
  t.deepEqual(notices, [])
})

test('a member that stops normally is leaving, then down at once', async (t) => {
  const { world, events, notices } = await three()
  const { system } = world.nodes.get('n3')!
  system.onStop('before-stop', 'unfinished work', () => new Promise((resolve) => void system.after(500, resolve)))
  await world.during(system.stop())
  await world.advance(100)
  const types = events.filter((event) => 'member' in event && event.member.roles[0] === 'n3').map(({ type }) => type)

  t.deepEqual(types.slice(-2), ['member-leaving', 'member-down'])
  t.is(notices.length, 1)
})

test('a node outside the membership is no longer dialled some time after it has gone', async (t) => {
  const world = new World({ seed: 6, network: { minLatencyMs: 1, meanLatencyMs: 5 } })
  const events: SystemEvent[] = []
  world.add('n1', async (node) => {
    const terms = { seeds: [], heartbeatMs: 250, disconnectGraceMs: 500 }
    const system = await node.createSystem({ ...terms, membership: MEMBERSHIP })
    system.events.subscribe((event) => events.push(event))
  })
  world.add('n2', (node) => node.createSystem({ seeds: node.others }))
  await world.start()
  await world.advance(3_000)
  world.crash('n2')
  await world.advance(10_000)

  t.true(events.some(({ type }) => type === 'peer-up'))
  t.true(events.some(({ type }) => type === 'peer-down'))
})

const TENURE = 1_024

function note(at: number, f: string, value: unknown): HistoryEvent {
  return { process: 'notes', type: 'info', f, value, at }
}

/** A history of two clusters that join: `old` has met `young`, whose singleton starts; `young` meets `old` at 10 s. */
function meeting(...more: readonly HistoryEvent[]): readonly HistoryEvent[] {
  return [
    note(1_000, 'begins', { run: 'old', fence: TENURE }),
    note(2_000, 'member-joined', { run: 'old', member: 'young' }),
    note(9_999, 'begins', { run: 'young', fence: 2 * TENURE }),
    note(10_000, 'member-joined', { run: 'young', member: 'old' }),
    ...more,
  ]
}

test('a replaced host may restart until its successor has announced itself', (t) => {
  const restart = { run: 'old', fence: TENURE + 1 }

  t.is(oneAtATime.check(meeting(note(10_900, 'begins', restart))).verdict, 'ok')
  t.like(oneAtATime.check(meeting(note(11_100, 'begins', restart))), {
    verdict: 'illegal',
    message: `fence ${TENURE + 1} comes after ${2 * TENURE}`,
  })
})

test('a new tenure gets the votes of all members that its node has met', (t) => {
  const again = { run: 'old', fence: 3 * TENURE }

  t.like(oneAtATime.check(meeting(note(10_900, 'begins', again))), {
    verdict: 'illegal',
    message: 'it begins on old, while it runs on young, which is not down',
  })
})

/** Properties that a strategy does not promise: some run must violate each. Promised ones have scenarios. */
const claims: readonly (readonly [title: string, scenario: Scenario, found: string, from: number])[] = [
  [
    'asynchronous replication loses acknowledged writes in a failover',
    replicatedList('asynchronous', { strategy: new Asynchronous() }, [noneLost], ['partition']),
    'none-lost',
    0,
  ],
  [
    'asynchronous replication is not linearizable',
    replicatedList('asynchronous', { strategy: new Asynchronous() }, [oneSet], ['partition']),
    'one-set',
    45,
  ],
  [
    'primary-backup is not linearizable if backups answer queries',
    replicatedList('primary-backup', { strategy: new PrimaryBackup(), reads: 'any' }, [oneSet], ['partition']),
    'one-set',
    25,
  ],
  [
    'synchronous replication is not linearizable if backups answer queries',
    replicatedList('synchronous', { strategy: new Synchronous(), reads: 'any' }, [oneSet], ['partition']),
    'one-set',
    0,
  ],
  [
    'a register with regular reads is not linearizable',
    votingRegisters('regular-register', 'regular', [linearizable(registerModel())]),
    'linearizable register',
    993,
  ],
  [
    'Paxos is not linearizable if acceptors keep their state in memory only, and crash',
    paxosRegisters('forgetful-acceptors', { kinds: ['upgrade'], versions: ['next'], meanGapMs: 200 }, () => null, [
      linearizable(registerModel()),
    ]),
    'linearizable register',
    1,
  ],
  [
    'a keyspace with asynchronous copies loses acknowledged writes of a primary that fails',
    { ...keyspaceAsynchronous, checkers: [keepsOlderRows(false)] },
    'older rows',
    29,
  ],
  [
    'a lease alone does not prevent two active candidates if one is paused',
    candidates('one-at-a-time', ['pause'], { oneAtATime: true, inOrder: false }),
    'invariant',
    11,
  ],
  [
    'a resource without a fence accepts actions of an old epoch',
    candidates('unfenced', ['pause'], { oneAtATime: false, inOrder: true }, false),
    'invariant',
    12,
  ],
]

/** Seeds to try, from the first that shows the violation now. Changed code needs others. */
const MOST_SEEDS = 400

for (const [title, scenario, found, from] of claims) {
  // A run of a keyspace takes seconds.
  const declare = scenario.name === keyspaceAsynchronous.name ? slowTest : test
  declare(title, async (t) => {
    for (let seed = from; seed < from + MOST_SEEDS; seed++) {
      const [violation] = (await simulate({ scenario, seed })).violations
      if (violation === undefined) continue
      t.is(violation.name, found)
      if (seed > from + 3) t.log(`to save time, begin this claim at seed ${seed}`)
      return
    }
    t.fail(`none of ${MOST_SEEDS} seeds shows the violation`)
  })
}

/*
 * Situations that have broken other clusters, each over some seeds, so that latencies and the order of turns differ.
 */

const SITUATION_SEEDS = upTo(times(1, 10))
const GRACE_MS = 3_000

interface Desk {
  note: (n: number) => void
  echo: (n: number) => number
  /** Answers after `ms`. */
  late: (ms: number) => Promise<string>
}
const Desk = protocol<Desk>('desk')

interface Watcher {
  gone: (notice: Terminated) => void
  busy: (ms: number) => Promise<void>
  note: (n: number) => void
}
const Watcher = protocol<Watcher>('watcher')

/** Nodes with a desk each. Records the messages of each desk, and the events of each node. */
class Office {
  readonly world: World
  /** Messages to the desks of each node, over all its runs. */
  readonly noted = new Map<string, number[]>()
  readonly events = new Map<string, string[]>()

  constructor(options: WorldOptions, ...names: readonly string[]) {
    this.world = new World({ ...options, network: { minLatencyMs: 1, meanLatencyMs: 10 } })
    for (const name of names) {
      this.noted.set(name, [])
      this.events.set(name, [])
      this.world.add(name, (node) => this.#start(node))
    }
  }

  static async open(options: WorldOptions, ...names: readonly string[]): Promise<Office> {
    const office = new Office(options, ...names)
    await office.world.start()
    await office.linked()
    return office
  }

  /** Waits until all nodes are connected to each other. */
  async linked(): Promise<void> {
    const { world } = this
    await world.until('connections', () =>
      [...world.nodes.values()].every(({ system, others }) => system.peers.length === others.length),
    )
    await world.advance(200)
  }

  node(name: string): SimulatedNode {
    return this.world.nodes.get(name)!
  }

  /** Returns the ref that the node `here` has for the desk of `owner`. */
  desk(here: string, owner: string): Ref<Desk> {
    const { uid } = this.node(owner).system
    return this.node(here)
      .system.findAll(Desk)
      .find(({ id }) => id.startsWith(`${uid}/`))!
  }

  /** Spawns an actor that watches another one, and records its notices and messages in order. */
  watcher(here: string, target: Ref<Desk>, capacity = 1_000): { readonly ref: Ref<Watcher>; readonly log: string[] } {
    const { system, runtime } = this.node(here)
    const log: string[] = []
    const ref = system.spawn(
      actor(Watcher, (context) => {
        context.watch(target, 'gone')
        return {
          gone: ({ reason }) => void log.push(reason),
          busy: (ms) => new Promise<void>((resolve) => void runtime.scheduler.after(ms, () => resolve())),
          note: (n) => void log.push(String(n)),
        }
      }),
      { mailbox: bounded({ capacity, overflow: 'reject' }) },
    )
    return { ref, log }
  }

  async #start(node: SimulatedNode): Promise<void> {
    const options = { seeds: node.others, disconnectGraceMs: GRACE_MS, heartbeatMs: 250, handshakeTimeoutMs: 700 }
    const system = await node.createSystem(options)
    const { name } = node
    system.events.subscribe(({ type, ...event }) => {
      if (type === 'peer-up' || type === 'peer-lost') this.events.get(name)!.push(type)
      if (type === 'peer-down') this.events.get(name)!.push(`${type} ${(event as { reason: string }).reason}`)
    })
    system.register(
      Desk,
      system.spawn(
        actor(Desk, () => ({
          note: (n) => void this.noted.get(name)!.push(n),
          echo: (n) => n,
          late: (ms) => new Promise((resolve) => void node.runtime.scheduler.after(ms, () => resolve('late'))),
        })),
      ),
    )
  }
}

function upTo(count: number): number[] {
  return Array.from({ length: count }, (_, n) => n)
}

for (const seed of SITUATION_SEEDS) {
  test(`a partition shorter than the grace period has no effect (seed ${seed}) (law 11)`, async (t) => {
    const office = await Office.open({ seed }, 'a', 'b', 'c', 'd')
    const { world } = office
    const watched = office.watcher('a', office.desk('a', 'c'))
    const there = office.desk('a', 'c')
    await world.advance(100)

    world.network.partition([
      ['a', 'b'],
      ['c', 'd'],
    ])
    await world.advance(1_500)
    for (const n of upTo(50)) there.tell('note', n)
    await world.advance(500)
    world.network.heal()
    await office.linked()

    t.deepEqual(office.noted.get('c'), upTo(50))
    t.deepEqual(watched.log, [])
    for (const events of office.events.values()) t.false(events.some((event) => event.startsWith('peer-down')))
  })

  test(`a partition longer than the grace period is one death for each pair, and then the nodes rejoin (seed ${seed}) (law 11)`, async (t) => {
    const office = await Office.open({ seed }, 'a', 'b', 'c', 'd')
    const { world } = office
    const watched = ['a', 'b'].map((here) => office.watcher(here, office.desk(here, 'c')))
    await world.advance(100)

    world.network.partition([
      ['a', 'b'],
      ['c', 'd'],
    ])
    await world.advance(10_000)

    t.deepEqual(
      watched.map(({ log }) => log),
      [['node-down'], ['node-down']],
    )
    for (const events of office.events.values()) {
      t.deepEqual(
        events.filter((event) => event.startsWith('peer-down')),
        ['peer-down node-down', 'peer-down node-down'],
      )
    }
    world.network.heal()
    await world.advance(10_000)
    await office.linked()
    t.is(await world.during(office.desk('a', 'c').ask('echo', 7)), 7)
    t.deepEqual(
      watched.map(({ log }) => log.length),
      [1, 1],
    )
  })

  test(`four nodes that dial each other at the same time keep one link for each pair (seed ${seed}) (law 1)`, async (t) => {
    const office = await Office.open({ seed }, 'a', 'b', 'c', 'd')
    await office.world.advance(5_000)

    for (const events of office.events.values()) t.deepEqual(events, ['peer-up', 'peer-up', 'peer-up'])
  })

  test(`an ask to another node is answered, fails at once as unknown if that crashes, and as not sent afterwards (seed ${seed}) (law 13)`, async (t) => {
    const office = await Office.open({ seed }, 'a', 'b')
    const { world } = office
    const there = office.desk('a', 'b')
    t.is(await world.during(there.ask('echo', 1)), 1)

    const open = there.ask('late', 5_000, { timeoutMs: 30_000 })
    await world.advance(200)
    world.crash('b')
    const lost = await t.throwsAsync(world.during(open, 2_000), { instanceOf: AskError })
    t.like(lost, { outcome: 'unknown', reason: 'link-lost' })
    await world.start()
    await office.linked()
    const dead = await t.throwsAsync(world.during(there.ask('echo', 2), 100), { instanceOf: AskError })

    t.like(dead, { outcome: 'not-sent', reason: 'node-down' })
    t.is(await world.during(office.desk('a', 'b').ask('echo', 3)), 3)
  })

  test(`an actor with a full mailbox is notified of the end of an actor on another node (seed ${seed}) (law 19)`, async (t) => {
    const office = await Office.open({ seed }, 'a', 'b')
    const { world } = office
    const { ref, log } = office.watcher('a', office.desk('a', 'b'), 2)
    await world.advance(100)
    ref.tell('busy', 8_000)
    await world.advance(1)
    const taken = upTo(5).map((n) => ref.tell('note', n))

    world.crash('b')
    await world.advance(7_000)
    t.deepEqual(taken, [true, true, false, false, false])
    t.deepEqual(log, [])
    await world.advance(2_000)

    t.deepEqual([...log].sort(), ['0', '1', 'node-down'])
  })

  test(`a repeated frame of an old connection is ignored after a reconnection (seed ${seed}) (law 1)`, async (t) => {
    const office = new Office({ seed }, 'a')
    const { world } = office
    const uid = 'replayer-of-frames'
    const links: { send(frame: Uint8Array): unknown }[] = []
    world.add('raw', async ({ transport, runtime }) => {
      await transport.listen(() => {}, runtime)
      for (const epoch of [0, 1]) {
        const link = await transport.dial('sim://a', new AbortController().signal)
        link.open({ frame: () => {}, drain: () => {}, close: () => {} })
        link.send(sealed({ troupe: 'hello', min: 1, max: 1, cluster: 'default', name: 'raw', uid, address: '', epoch }))
        links.push(link)
        if (epoch === 0) await new Promise<void>((resolve) => void runtime.scheduler.after(200, resolve))
      }
    })
    await world.during(world.boot('a'))
    const numberOfDesk = Number(office.node('a').system.findAll(Desk)[0]!.id.split('/')[1])
    const frame = (n: number): Uint8Array => sealed([0, [[0, numberOfDesk, 'note', cbor(n)]]])
    const raw = world.boot('raw')
    await world.until('a link', () => links.length === 1)
    links[0]!.send(frame(1))
    await world.during(raw)
    // Both connections carry frames when the new one replaces the old one.
    links[1]!.send(frame(2))
    links[0]!.send(frame(1))
    await world.advance(500)
    links[0]!.send(frame(1))
    await world.advance(500)

    t.deepEqual(office.noted.get('a')!.slice(0, 1), [1])
    t.is(office.noted.get('a')!.at(-1), 2)
  })
}

test('an owner that was paused past its lease cannot write after the new owner', async (t) => {
  let tried = 0
  for (const seed of upTo(times(2, 10))) {
    const { written, came, world } = await leased(seed)
    await world.advance(2_000)
    const owner = written.at(-1)!.owner

    world.pause(owner)
    await world.advance(3_000)
    world.resume(owner)
    await world.advance(3_000)

    const epochs = written.map(({ epoch }) => epoch)
    t.deepEqual(
      epochs,
      [...epochs].sort((a, b) => a - b),
    )
    t.deepEqual([...new Set(epochs)], [1, 2])
    if (came.lastIndexOf(1) > came.indexOf(2)) tried++
  }

  // In some runs the old owner writes after the pause, before it sees that its lease is over.
  t.true(tried > 0)
})

for (const seed of SITUATION_SEEDS) {
  test(`two nodes that were paused together end once the others have decided against them (seed ${seed}) (law 14)`, async (t) => {
    const world = new World({ seed, network: { minLatencyMs: 1, meanLatencyMs: 5 } })
    const names = ['a', 'b', 'c', 'd', 'e']
    for (const name of names) world.add(name, (node) => join(node))
    await world.start()
    const upAt = (name: string): string[] => {
      const members = world.nodes.get(name)?.system.members ?? []
      return members.filter(({ state }) => state === 'up').map((member) => member.name)
    }
    await world.until('members', () => names.every((name) => upAt(name).length === 5))

    world.pause('a')
    world.pause('b')
    await world.advance(10_000)
    t.deepEqual(upAt('c').sort(), ['c', 'd', 'e'])
    world.resume('a')
    world.resume('b')
    await world.advance(1_500)

    t.deepEqual([...world.nodes.keys()], ['c', 'd', 'e'])
  })
}

for (const seed of SITUATION_SEEDS) {
  test(`a lease owner that was paused past its lease downs itself, even if it reaches no other node (seed ${seed}) (law 14)`, async (t) => {
    const world = new World({ seed, network: { minLatencyMs: 1, meanLatencyMs: 5 } })
    for (const name of ['a', 'b', 'c']) {
      world.add(name, (node) =>
        join(node, { splitBrain: keepLeaseHolder({ lease: new DistantLease(node), ttlMs: 1_500 }) }),
      )
    }
    await world.start()
    const upAt = (name: string): string[] => {
      const members = world.nodes.get(name)?.system.members ?? []
      return members.filter(({ state }) => state === 'up').map((member) => member.name)
    }
    await world.until('members', () => ['a', 'b', 'c'].every((name) => upAt(name).length === 3))
    const [owner, heir, lost] = upAt('a') as [string, string, string]

    world.crash(lost)
    await world.advance(10_000)
    t.deepEqual(upAt(owner), [owner, heir])

    world.pause(owner)
    await world.advance(10_000)
    t.deepEqual(upAt(heir), [heir])
    world.network.partition([[owner], [heir]])
    world.resume(owner)
    await world.advance(1_500)

    t.false(world.nodes.has(owner))
    t.deepEqual(upAt(heir), [heir])
  })
}

test('a message over the size limit is an error for its sender, and affects no other message (law 1)', async (t) => {
  const office = await Office.open({ seed: 1 }, 'a', 'b')
  const there = office.desk('a', 'b')
  const large = 'x'.repeat(17 * 1024 * 1024) as unknown as number

  there.tell('note', 0)
  t.throws(() => there.tell('note', large), { instanceOf: FrameTooLargeError })
  const asked = await t.throwsAsync(office.world.during(there.ask('echo', large)), { instanceOf: AskError })
  there.tell('note', 1)
  await office.world.advance(1_000)

  t.like(asked, { outcome: 'not-sent', reason: 'not-serializable' })
  t.deepEqual(office.noted.get('b'), [0, 1])
  t.deepEqual(office.events.get('a'), ['peer-up'])
})

interface Row {
  write: (by: string) => number
}
const Row = protocol<Row>('row')
/** Passes requests on to the fence. */
const Door = protocol<Fenced<Row>>('door')

/**
 * Starts a node with a fenced resource, a lease, and a door that records all requests. Two candidates on other nodes
 * write to the resource all the time.
 */
async function leased(seed: number): Promise<{
  world: World
  written: { readonly owner: string; readonly epoch: number }[]
  /** Epochs of all requests that reached the fence. */
  came: number[]
}> {
  const written: { owner: string; epoch: number }[] = []
  const came: number[] = []
  const world = new World({ seed, network: { minLatencyMs: 1, meanLatencyMs: 5 } })
  world.add('store', async (node) => {
    const system = await node.createSystem()
    const resource = actor(Row, () => ({
      write: (by) => {
        const [owner, epoch] = by.split(' ') as [string, string]
        return written.push({ owner, epoch: Number(epoch) })
      },
    }))
    system.register(Lease, system.spawn(lease()))
    const fence = system.spawn(fenced(resource))
    const door = actor(Door, (context) => ({
      write: (request) => {
        came.push(request.epoch)
        return context.forward(fence, 'write', request) as never
      },
    }))
    system.register(Door, system.spawn(door))
  })
  for (const name of ['p', 'q']) {
    world.add(name, async (node) => {
      const system = await node.createSystem({ seeds: ['sim://store'] })
      const row = await system.find(Door)
      interface Writer {
        write: () => void
      }
      const service = (epoch: number) =>
        actor(protocol<Writer>('writer'), (context) => {
          context.every(50, 'write')
          return {
            write: () => {
              row.tell('write', { epoch, payload: `${name} ${epoch}` })
            },
          }
        })
      system.spawn(activePassive({ lease: await system.find(Lease), owner: name, service, ttlMs: 1_000 }))
    })
  }
  await world.start()
  return { world, written, came }
}

/** Planted bugs that are found in a few ms. The slow suite hunts all of them. */
const QUICK = ['handlers-overlap', 'timers-late', 'frames-come-twice', 'first-answer-is-kept', 'backups-not-waited-for']
/** The first seed that shows each rare bug now. `npm run sim -- mutants` prints the number of seeds, which is one more. */
const FIRST_SEEDS = {
  'clock-hides-stalls': 9,
  'incomplete-folder-is-emptied': 118,
  'old-fence': 27,
  'step-before-the-save': 6,
  'outbox-delivers-twice': 32,
  'indexes-are-not-saved': 90,
  'sorted-indexes-are-not-saved': 85,
  'stream-outlives-forget': 12,
  'followers-stay': 4,
  'clocks-are-not-compared': 59,
  'lease-ends-early': 9,
}

test('scenarios find the bugs planted for them', async (t) => {
  const lines: string[] = []
  const print = (text: string): void => void lines.push(text)

  const hunted = catalogue.filter(({ scenario }) => !isGate || !isCostly(scenario)).map(({ name }) => name)
  for (const name of isSlow ? hunted : QUICK) {
    const args = [name, '--from', `${FIRST_SEEDS[name] ?? 0}`]
    t.is(await mutantsCommand(args, { out: print, err: print, isTerminal: false }), 0, lines.join('\n'))
  }
  for (const line of lines.filter((one) => / after (\d\d+|[5-9]) seeds/.test(one))) t.log(`raise FIRST_SEEDS: ${line}`)
})

test('correct replacement parts change no run', async (t) => {
  const { planted } = mutant(
    'none',
    remoteAsks,
    faultyLinks(() => ({})),
  )

  const sound = await simulate({ scenario: remoteAsks, seed: 1 })
  const equipped = await simulate({ scenario: planted, seed: 1 })

  t.deepEqual(equipped.violations, [])
  t.is(equipped.hash, sound.hash)
})

test('mutants rejects an unknown name', async (t) => {
  const nowhere = { out: () => {}, err: () => {}, isTerminal: false }

  await t.throwsAsync(mutantsCommand(['--only', 'no-such-bug'], nowhere), { message: /known: .*timers-late/ })
})

test('nodes that have given up each other reconnect, and none logs that it has to restart', async (t) => {
  const world = new World({ seed: 1 })
  const lines: string[] = []
  for (const name of ['a', 'b'])
    world.add(name, (node) =>
      node.createSystem({
        seeds: node.others,
        disconnectGraceMs: 1_000,
        log: (_level, _path, line) => void lines.push(`${name}: ${line}`),
      }),
    )
  await world.start()
  await world.advance(1_000)
  world.network.partition([['a'], ['b']])
  await world.advance(30_000)
  world.network.heal()
  await world.advance(30_000)

  for (const { system } of world.nodes.values()) t.is(system.peers.length, 1)
  t.regex(lines.join('\n'), /is rejoining/)
  t.notRegex(lines.join('\n'), /restart/)
})
