import { type ChildProcess, fork } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import {
  type Actor,
  type ActorSystem,
  actor,
  createSystem,
  DiskFailedError,
  type Handlers,
  InvalidOptionError,
  type LogSink,
  type Protocol,
  protocol,
  type Ref,
} from '@troupe/core'
import { manualRuntime } from '@troupe/core/testing'
import { bundlePrograms } from '@troupe/test-tools/bundle-programs'
import { slowTest } from '@troupe/test-tools/slow-suite'
import { SimulatedDisk } from '@troupe/testkit'
import { type MemoryNetwork, memoryNetwork } from '@troupe/transport-memory'
import { webSocketTransport } from '@troupe/transport-ws'
import test, { type ExecutionContext } from 'ava'
import { NoMajorityError } from '../replication/replica-set.ts'
import { List, listMachine } from '../testing/raft/list.ts'
import { within } from '../testing/within.ts'
import { PaxosAcceptor, PaxosRegister, paxosAcceptor, paxosRegister } from './index.ts'
import { accept, promise, UNTOUCHED } from './paxos/acceptor.ts'
import { sameData } from './paxos/paxos-register.ts'
import { type Accepted, NOTHING, Proposal, succeeded } from './paxos/proposal.ts'
import { ConflictLostError } from './paxos/proposer.ts'
import { raftClient } from './raft/client-actor.ts'
import { type RaftGroup, raftGroup } from './raft/group.ts'
import { type RaftMachine, type RaftOptions, raft } from './raft/raft.ts'
import { diskRaftStorage } from './raft/storage/disk.ts'
import { memoryRaftStorage } from './raft/storage/memory.ts'

// Paxos

test('every proposer reads what another one writes, changes or deletes', async (t) => {
  const { runtime, proposer } = await cluster(3)
  const a = proposer<number>('a')
  const b = proposer<number>('b')

  await within(runtime, a.write('k', 1))
  const changed = await within(
    runtime,
    b.change('k', (value = 0) => value + 1),
  )
  t.deepEqual(changed, { before: 1, after: 2 })
  t.is(await within(runtime, a.read('k')), 2)
  await within(runtime, a.delete('k'))

  t.is(await within(runtime, b.read('k')), undefined)
  t.is(await within(runtime, b.read('never')), undefined)
})

test('compareAndSet compares by content, and answers whether the values were equal', async (t) => {
  const { runtime, proposer } = await cluster(3)
  const register = proposer<unknown>('a')
  const set = (from: unknown, to: unknown) => within(runtime, register.compareAndSet('k', from, to))

  t.true(await set(undefined, { owner: 'a', since: [1, 2] }))
  t.false(await set(undefined, 'b'))
  t.false(await set({ owner: 'a', since: [1] }, 'b'))
  t.true(await set({ since: [1, 2], owner: 'a' }, undefined))
  t.is(await within(runtime, register.read('k')), undefined)
})

test('a change that was acknowledged survives the loss of any minority, and the next one needs no election', async (t) => {
  for (const lost of [0, 1, 2]) {
    const { runtime, system, acceptors, proposer } = await cluster(3)
    await within(runtime, proposer('a').write('k', 1))

    await within(runtime, system.stop(acceptors[lost]!))

    t.is(await within(runtime, proposer('b').read('k')), 1)
    t.true(await within(runtime, proposer('c').compareAndSet('k', 1, 2)))
  }
})

test('every operation fails with NO_MAJORITY and changes nothing while a majority is missing', async (t) => {
  const { runtime, system, acceptors, proposer } = await cluster(3)
  await within(runtime, system.stop(acceptors[0]!))
  await within(runtime, system.stop(acceptors[1]!))

  const error = await t.throwsAsync(within(runtime, proposer('a').write('k', 1)), { instanceOf: NoMajorityError })

  t.like(error, { code: 'NO_MAJORITY', outcome: 'not-sent', unavailable: 2, needed: 2 })
  await t.throwsAsync(within(runtime, proposer('a').read('k')), { instanceOf: NoMajorityError })
})

test('a change costs one round trip if its proposer made the last one, otherwise two; a read costs one', async (t) => {
  const { runtime, proposer, rounds } = await cluster(3)
  const a = proposer<number>('a')
  const b = proposer<number>('b')
  const costs = async (work: () => Promise<unknown>): Promise<string> => {
    rounds.length = 0
    await within(runtime, work())
    await runtime.advance(1)
    return rounds.filter((_, i) => i % 3 === 0).join(' ')
  }

  t.is(await costs(() => a.write('k', 1)), 'prepare accept')
  t.is(await costs(() => a.write('k', 2)), 'accept')
  t.is(await costs(() => b.read('k')), 'read')
  await runtime.advance(10)
  t.is(await costs(() => b.write('k', 3)), 'prepare accept')
  // Ten at once are one change and, after it, one of nine.
  t.is(await costs(() => Promise.all(Array.from({ length: 10 }, () => b.write('k', 4)))), 'accept accept')
})

test('a change that another proposer has completed is not made again, however often it is tried', async (t) => {
  const { runtime, proposer } = await cluster(5)
  const all = ['a', 'b', 'c', 'd'].map((name) => proposer<number>(name))

  const changes = Array.from({ length: 40 }, async (_, i) => {
    await new Promise<void>((resolve) => void runtime.scheduler.after(i, resolve))
    return all[i % 4]!.change('k', (value = 0) => value + 1)
  })
  const after = (await within(runtime, Promise.all(changes))).map((changed) => changed.after!)

  t.deepEqual(
    after.sort((one, other) => one - other),
    after.map((_, i) => i + 1),
  )
})

test('a proposer that loses every round for a key fails with CONFLICT_LOST', async (t) => {
  const { runtime, system } = await cluster(0)
  const refused = { counter: 1e15, writer: 'other' }
  const busy = actor(PaxosAcceptor, (ctx) => ({
    read: () => ({ replica: ctx.self.path, accepted: NOTHING }),
    prepare: () => ({ replica: ctx.self.path, accepted: NOTHING, refused }),
    accept: () => ({ replica: ctx.self.path, refused }),
  }))
  const acceptors = [1, 2, 3].map(() => system.spawn(busy))
  const register = new PaxosRegister({ acceptors, proposer: 'a', runtime, timeoutMs: 500 })

  const error = await t.throwsAsync(within(runtime, register.write('k', 1), 501), { instanceOf: ConflictLostError })
  t.like(error, { code: 'CONFLICT_LOST', outcome: 'not-sent', retryable: true })
})

test('an error that a change throws rejects that change only', async (t) => {
  const { runtime, proposer } = await cluster(3)
  const register = proposer<number>('a')
  const fail = (): number => {
    throw new RangeError('no')
  }
  const all = [register.write('k', 1), register.change('k', fail), register.change('k', (value = 0) => value + 1)]

  const [, failed, last] = await within(runtime, Promise.allSettled(all))

  t.like(failed, { status: 'rejected', reason: { message: 'no' } })
  t.like(last, { status: 'fulfilled', value: { before: 1, after: 2 } })
})

test('a register works over links between nodes when any one of three acceptors is lost', async (t) => {
  const runtime = manualRuntime()
  const network = memoryNetwork()
  const node = (name: string, seeds: readonly string[]) =>
    createSystem({
      name,
      runtime,
      seeds,
      log: false,
      messages: 'encoded',
      transport: network.transport(`memory://${name}`),
    })
  await agreeOverLinks(t, node, (work) => within(runtime, work))
})

slowTest('a register works over WebSockets [real time]', async (t) => {
  const { webSocketTransport } = await import('@troupe/transport-ws')
  const node = (name: string, seeds: readonly string[]) =>
    createSystem({ name, askTimeoutMs: 60_000, seeds, log: false, transport: webSocketTransport({ port: 0 }) })
  await agreeOverLinks(t, node, (work) => work)
})

test('the register actor makes changes by name, and any number of them at once', async (t) => {
  const { runtime, system, acceptors } = await cluster(3)
  const changes = { add: (value = 0, amount: number) => value + amount }
  const ref = system.spawn(paxosRegister<number>({ acceptors, changes }))

  const all = Array.from({ length: 100 }, () => ref.ask('change', { key: 'k', name: 'add', argument: 2 }))
  const answers = await within(runtime, Promise.all(all))

  for (const [i, { after }] of answers.entries()) t.is(after, 2 * (i + 1))
  t.true(await within(runtime, ref.ask('compareAndSet', { key: 'k', from: 200, to: 1 })))
  t.is(await within(runtime, ref.ask('read', 'k')), 1)
  const error = await t.throwsAsync(within(runtime, ref.ask('change', { key: 'k', name: 'toString' })))
  t.like(error, { reason: 'refused', cause: { causeCode: 'INVALID_OPTION' } })
})

/** Three nodes with an acceptor each, and a fourth with proposers. */
async function agreeOverLinks(
  t: ExecutionContext,
  node: (name: string, seeds: readonly string[]) => Promise<ActorSystem>,
  done: <T>(work: Promise<T>) => Promise<T>,
): Promise<void> {
  const nodes: ActorSystem[] = []
  for (const name of ['a', 'b', 'c']) nodes.push(await done(node(name, [])))
  const seeds = nodes.map(({ address }) => address)
  const here = await done(node('here', seeds))
  t.teardown(() => done(Promise.all([here, ...nodes].map((one) => one.stop()))))
  const acceptors = await Promise.all(
    nodes.map((one) => {
      const token: Protocol<PaxosAcceptor> = protocol<PaxosAcceptor>(`acceptor-${one.name}`)
      one.register(token, one.spawn(paxosAcceptor({ id: one.name, inMemory: true })))
      return done(here.find(token))
    }),
  )
  const [first, second] = [1, 2].map(() => here.spawn(paxosRegister<{ n: number }>({ acceptors })))

  await done(first!.ask('write', { key: 'k', value: { n: 1 } }))
  await done(nodes[1]!.stop())
  t.true(await done(second!.ask('compareAndSet', { key: 'k', from: { n: 1 }, to: { n: 2 } })))
  t.deepEqual(await done(first!.ask('read', 'k')), { n: 2 })
}

async function cluster(size: number) {
  const runtime = manualRuntime()
  const system = await createSystem({ name: 'test', runtime, log: false, messages: 'encoded' })
  /** The requests to each acceptor. */
  const rounds: string[] = []
  const acceptor = paxosAcceptor()
  const noted: Actor<PaxosAcceptor> = {
    ...acceptor,
    setup: (ctx) => {
      const handlers = acceptor.setup(ctx)
      const note =
        <P, R>(name: string, handle: (payload: P) => R) =>
        (payload: P): R => {
          rounds.push(name)
          return handle(payload)
        }
      return {
        read: note('read', handlers.read),
        prepare: note('prepare', handlers.prepare),
        accept: note('accept', handlers.accept),
      }
    },
  }
  const acceptors = Array.from({ length: size }, () => system.spawn(noted))
  const proposer = <V>(name: string): PaxosRegister<V> => new PaxosRegister<V>({ acceptors, proposer: name, runtime })
  return { runtime, system, acceptors, proposer, rounds }
}

const increment = (value: unknown): number => Number(value ?? 0) + 1

test('a change that is tried again is made once, as the value tells whether another proposer has completed it', (t) => {
  const ours = (): [Proposal, Accepted] => {
    const proposal = new Proposal('me', [increment])
    return [proposal, proposal.propose({ counter: 1, writer: 'me' }, NOTHING)!.accepted]
  }
  const tryAgain = (proposal: Proposal, latest: Accepted) => proposal.propose({ counter: 100, writer: 'me' }, latest)

  const [finished, first] = ours()
  t.like(tryAgain(finished, byOthers(8, first)), { accepted: { value: 9 }, outcomes: [{ changed: { after: 1 } }] })
  const [left] = ours()
  t.like(tryAgain(left, byOthers(8, NOTHING)), { accepted: { value: 9 }, outcomes: [{ changed: { after: 9 } }] })
  // More than a value has room for: nobody knows any more, and nothing is made twice.
  const [forgotten, last] = ours()
  t.is(tryAgain(forgotten, byOthers(9, last)), null)
})

test('an acceptor that gets a value from a reader first still makes the promise to its proposer', (t) => {
  const [ballot, next] = [1, 3].map((counter) => ({ counter, writer: 'a' }))
  const value = succeeded(NOTHING, ballot!, 'v')

  const told = accept(UNTOUCHED, value, ballot!)!
  const known = accept(told, value, next!)!

  t.deepEqual(known, { promised: next!, accepted: value })
  t.is(promise(known, { counter: 2, writer: 'b' }), null)
})

test('sameData compares by content and type', (t) => {
  const make = () => [
    { a: 1, b: undefined },
    new Map([['k', [1]]]),
    new Set([1]),
    Uint8Array.of(1),
    new Date(1),
    [1],
    NaN,
    new URL('https://host/a'),
    new URL('https://host/b'),
    new Error('a'),
    new Error('b'),
  ]
  for (const [i, one] of make().entries())
    for (const [j, other] of make().entries()) t.is(sameData(one, other), i === j, `${i} and ${j}`)
  t.true(sameData({ a: 1, b: 2 }, { b: 2, a: 1 }))
  t.false(sameData({ a: 1 }, { a: 1, b: 2 }))
  t.true(sameData({ at: new URL('https://host/a') }, { at: 'https://host/a' }))
})

/** Each of so many others adds one, after `latest`. */
function byOthers(count: number, latest: Accepted): Accepted {
  let accepted = latest
  for (let i = 0; i < count; i++)
    accepted = succeeded(accepted, { counter: 10 + i, writer: `other ${i}` }, increment(accepted.value))
  return accepted
}

test.serial('an acceptor refuses a message without a ballot, and keeps its promises [real time]', async (t) => {
  const system = await createSystem({ name: 'a', askTimeoutMs: 60_000, log: false })
  t.teardown(() => system.stop())
  const acceptor = system.spawn(paxosAcceptor({ id: 'a', inMemory: true }))
  const register = new PaxosRegister<number>({ acceptors: [acceptor], proposer: 'p' })
  await register.write('key', 1)

  for (const nonsense of [null, {}, { key: 'key', ballot: {}, accepted: { ballot: {} }, next: {} }] as never[]) {
    await t.throwsAsync(acceptor.ask('prepare', nonsense))
    await t.throwsAsync(acceptor.ask('accept', nonsense))
  }

  const old = { counter: 0, writer: '' }
  t.not((await acceptor.ask('prepare', { key: 'key', ballot: old })).refused, null)
  t.not((await acceptor.ask('accept', { key: 'key', accepted: { ...NOTHING, ballot: old }, next: old })).refused, null)
  t.is(await register.read('key'), 1)
})

// Raft

type ListRef = typeof List extends Protocol<infer P> ? Ref<P> : never

interface Group {
  readonly systems: readonly ActorSystem[]
  readonly refs: readonly ListRef[]
  /** Lets time pass until something is done. */
  readonly done: <T>(work: Promise<T>) => Promise<T>
  /** Has a member lead: only then it answers from its own state. */
  readonly lead: (ref: ListRef) => Promise<void>
}

async function group(t: ExecutionContext, size: number): Promise<Group> {
  const runtime = manualRuntime()
  const done = <T>(work: Promise<T>): Promise<T> => within(runtime, work)
  const network = memoryNetwork()
  const names = Array.from({ length: size }, (_, i) => `n${i + 1}`)
  const systems: ActorSystem[] = []
  for (const name of names) {
    const seeds = systems.map(({ address }) => address)
    const transport = network.transport(`memory://${name}`)
    systems.push(await done(createSystem({ name, runtime, transport, seeds, log: false })))
  }
  t.teardown(() => done(Promise.all(systems.map((system) => system.stop()))))
  const refs = systems.map((system, i) =>
    system.spawn(raft(List, listMachine, { id: names[i]!, members: names }), { name: 'raft' }),
  )
  const lead = async (ref: ListRef): Promise<void> => {
    for (
      let { id, role } = await done(ref.ask('status'));
      role !== 'leader';
      { role } = await done(ref.ask('status'))
    ) {
      await done(ref.ask('transfer', id))
      await runtime.advance(10)
    }
  }
  return { systems, refs, done, lead }
}

test('every member accepts operations and questions, and all agree on their order', async (t) => {
  const { refs, done, lead } = await group(t, 3)

  const places = await done(Promise.all(Array.from({ length: 30 }, (_, i) => refs[i % 3]!.ask('write', i))))

  t.deepEqual(
    [...places].sort((a, b) => a - b),
    Array.from({ length: 30 }, (_, i) => i + 1),
  )
  const list = await done(refs[0]!.ask('read', null))
  for (const ref of refs) {
    await lead(ref)
    t.deepEqual(await done(ref.ask('read', null)), list)
  }
  await t.throwsAsync(done(refs[0]!.ask('write', -1)), { message: /negative/ })
})

test('each operation of a client is applied once, whichever member leads', async (t) => {
  const { systems, refs, done } = await group(t, 3)
  const client = systems[1]!.spawn(raftClient(List))

  const writes = Array.from({ length: 40 }, (_, i) => client.ask('write', i))
  const { leader } = await done(refs[0]!.ask('status'))
  await done(refs[0]!.ask('transfer', leader === 'n1' ? 'n2' : 'n1'))
  await done(Promise.all(writes))

  const list = await done(client.ask('read', null))
  t.deepEqual(
    list.toSorted((a, b) => a - b),
    Array.from({ length: 40 }, (_, i) => i),
  )
  await t.throwsAsync(done(client.ask('write', -1)), { message: /negative/ })
})

test('a client that finds no member logs it once', async (t) => {
  const runtime = manualRuntime()
  const lines: string[] = []
  const log: LogSink = (level, _path, message) => void lines.push(`${level} ${message}`)
  const system = await createSystem({ name: 'a', runtime, log })
  const client = system.spawn(raftClient(List))

  await t.throwsAsync(within(runtime, client.ask('write', 1)), { message: /no reply within 5000 ms/ })

  t.deepEqual(lines, [
    'warn raft/list is not responding, retrying: this node knows no member of the group; start the members, and connect this node to the nodes that run them',
  ])
})

const PROGRAM = fileURLToPath(new URL('../testing/raft/member-process.ts', import.meta.url))
const IDS = ['a', 'b', 'c']

slowTest(
  'three processes over WebSockets keep all acknowledged operations when the leader is killed [real time]',
  async (t) => {
    const programs = await bundlePrograms([PROGRAM])
    const folder = mkdtempSync(join(tmpdir(), 'troupe-raft-'))
    const running = new Map<string, { readonly process: ChildProcess; readonly address: string }>()
    t.teardown(() => {
      for (const { process } of running.values()) process.kill('SIGKILL')
      programs.remove()
      rmSync(folder, { recursive: true, force: true })
    })
    const start = async (id: string, port = 0): Promise<void> => {
      const seeds = Array.from(running.values(), ({ address }) => address)
      const process = fork(programs.path('member-process.ts'), [
        id,
        join(folder, id),
        IDS.join(),
        String(port),
        ...seeds,
      ])
      const [address] = await once(process, 'message')
      running.set(id, { process, address })
    }
    for (const id of IDS) await start(id)
    const seeds = Array.from(running.values(), ({ address }) => address)
    const system = await createSystem({
      name: 'client',
      askTimeoutMs: 60_000,
      transport: webSocketTransport(),
      seeds,
      log: false,
    })
    t.teardown(() => system.stop())
    const client = system.spawn(raftClient(List))
    const write = (from: number, to: number): Promise<unknown> =>
      Promise.all(Array.from({ length: to - from }, (_, i) => client.ask('write', from + i, { timeoutMs: 60_000 })))

    await write(0, 100)
    const { leader } = await (await system.find(List)).ask('status')
    const { process, address } = running.get(leader!)!
    const writes = write(100, 200)
    process.kill('SIGKILL')
    await writes
    running.delete(leader!)
    await start(leader!, Number(new URL(address).port))
    await write(200, 300)

    const list = await client.ask('read', null, { timeoutMs: 60_000 })
    t.deepEqual(
      [...list].sort((x, y) => x - y),
      Array.from({ length: 300 }, (_, i) => i),
    )
  },
)

type Things = RaftGroup<unknown, unknown, unknown, unknown>
const Things = raftGroup<unknown, unknown, unknown, unknown>('things')
const MEMBERS = ['a', 'b', 'c']

/** Keeps whatever it is given, a function too: then it has no snapshot. */
function things(): RaftMachine<unknown, unknown, unknown, unknown> {
  let all: unknown[] = []
  return {
    apply: (thing) => all.push(thing === 'a function' ? () => {} : thing),
    query: () => all.length,
    snapshot: () => [...all],
    restore: (snapshot) => {
      all = snapshot as unknown[]
    },
  }
}

async function nodes(
  t: ExecutionContext,
  names: readonly string[],
  network: MemoryNetwork = memoryNetwork(),
): Promise<ActorSystem[]> {
  const systems: ActorSystem[] = []
  for (const name of names) {
    const seeds = systems.map(({ address }) => address)
    const transport = network.transport(`memory://${name}`)
    // A busy machine takes its time.
    systems.push(await createSystem({ name, transport, seeds, askTimeoutMs: 60_000, log: false }))
  }
  t.teardown(() => Promise.all(systems.map((system) => system.stop())))
  return systems
}

function start(system: ActorSystem, options: Partial<RaftOptions> = {}): Ref<Things> {
  // A busy machine may stop a process for a while, which must not cost a member the lead.
  const electionMs = [1_000, 2_000] as const
  return system.spawn(
    raft(Things, things, { id: system.name, members: MEMBERS, electionMs, storage: memoryRaftStorage(), ...options }),
  )
}

/** The code of the next error that an actor fails with. */
function failureOf(system: ActorSystem): Promise<string> {
  return new Promise((resolve) => {
    system.events.subscribe((event) => {
      if (event.type === 'actor-failed') resolve(String((event.error as { code?: string }).code))
    })
  })
}

async function lone(t: ExecutionContext, options: Partial<RaftOptions> = {}): Promise<Ref<Things>> {
  const [system] = await nodes(t, ['a'])
  const ref = start(system!, { members: ['a'], ...options })
  await ref.ask('write', 'first')
  return ref
}

test.serial('a member survives malformed messages [real time]', async (t) => {
  const ref = await lone(t)
  const letter = { from: 'x', to: 'a', term: 1 }
  const snapshot = { term: 9, index: 99, configuration: { voters: ['x'] } }
  const nonsense = [null, 5, {}, { ...letter, kind: 'king' }, { ...letter, kind: 'append', entries: [null] }]
  const lies = [
    { ...letter, kind: 'heartbeat', term: 1e300, commit: 0, round: 1 },
    { ...letter, kind: 'install', term: 9, snapshot },
    { ...letter, kind: 'heartbeat', to: 'b', term: 9, commit: 99, round: 1 },
  ]

  for (const value of [...nonsense, ...lies] as never[]) {
    ref.tell('$step', value)
    ref.tell('$follow', value)
    for (const name of ['$piece', '$write', 'change'] as const)
      await t.throwsAsync(ref.ask(name, value), { message: /do not match its type/ })
  }
  await t.throwsAsync(
    ref.ask('write', () => {}),
    { message: /is a function/ },
  )

  t.is(await ref.ask('write', 'second'), 2)
  t.is((await ref.ask('status')).term, 1)
})

test('a member begins an election although each of its timers is late', async (t) => {
  const runtime = manualRuntime()
  const { scheduler } = runtime
  const late = { ...scheduler, after: (delayMs: number, task: () => void) => scheduler.after(delayMs + 100, task) }
  const system = await createSystem({ name: 'a', runtime: { ...runtime, scheduler: late }, log: false })
  const ref = start(system, { members: ['a'], electionMs: [300, 600] })

  await runtime.advance(2_000)

  t.like(await within(runtime, ref.ask('status')), { role: 'leader' })
})

test.serial('an operation is refused when it would delay heartbeats for too long [real time]', async (t) => {
  const ref = await lone(t)

  const error = await t.throwsAsync(ref.ask('write', new Uint8Array(4 * 1024 * 1024)), { message: /4 MiB/ })

  t.false((error as { retryable?: boolean }).retryable)
  t.is(await ref.ask('write', new Uint8Array(1024 * 1024)), 2)
})

test.serial('a group goes on when its state cannot be encoded for a snapshot [real time]', async (t) => {
  const ref = await lone(t, { snapshotEvery: 2 })

  await ref.ask('write', 'a function')
  for (let i = 3; i < 10; i++) t.is(await ref.ask('write', i), i)
})

slowTest('a member that was away gets a snapshot of many pieces [real time] [release]', async (t) => {
  const systems = await nodes(t, MEMBERS)
  const first = start(systems[0]!, { snapshotEvery: 2 })
  start(systems[1]!, { snapshotEvery: 2 })
  for (let i = 0; i < 8; i++) await first!.ask('write', 'x'.repeat(200_000))

  const late = start(systems[2]!)
  await late.ask('write', 'last')
  // It leads only with all that there is.
  while ((await late.ask('status')).role !== 'leader') {
    await late.ask('transfer', 'c').catch(() => {})
  }

  t.is(await systems[2]!.spawn(raftClient(Things)).ask('read', null), 9)
})

slowTest(
  'all operations of a client are applied when there is a majority again, however many wait [real time] [release]',
  async (t) => {
    const systems = await nodes(t, MEMBERS)
    const storages = MEMBERS.map(() => memoryRaftStorage())
    const refs = systems.map((system, i) => start(system, { storage: storages[i]! }))
    const client = systems[0]!.spawn(raftClient(Things))
    await client.ask('write', 'first')
    await Promise.all([systems[1]!.stop(refs[1]!), systems[2]!.stop(refs[2]!)])
    while ((await refs[0]!.ask('status')).leader !== null) await refs[0]!.ask('$id')

    const writes = Array.from({ length: 11_000 }, (_, i) => client.ask('write', i, { timeoutMs: 600_000 }))
    // Refused at least once: there is no room for so many.
    await t.throwsAsync(refs[0]!.ask('read', null, { timeoutMs: 700 }))
    start(systems[1]!, { storage: storages[1]! })
    await Promise.all(writes)

    t.is(await client.ask('read', null), 11_001)
  },
)

test.serial('a member that has lost its storage stops, and its error names the way out [real time]', async (t) => {
  const systems = await nodes(t, MEMBERS)
  const refs = systems.map((system) => start(system))
  await refs[0]!.ask('write', 'first')
  const { leader } = await refs[0]!.ask('status')
  const at = MEMBERS.findIndex((id) => id !== leader)
  while ((await refs[at]!.ask('status')).applied < 3) await refs[at]!.ask('read', null)
  const failed = failureOf(systems[at]!)

  await systems[at]!.stop(refs[at]!)
  start(systems[at]!)

  t.is(await failed, 'RAFT_HISTORY_LOST')
})

test.serial('a member is found again when another one with the same id has ended [real time]', async (t) => {
  const systems = await nodes(t, ['a', 'b', 'x'])
  const members = ['a', 'b']
  const refs = [start(systems[0]!, { members }), start(systems[1]!, { members })]
  await refs[0]!.ask('write', 'first')

  const double = systems[2]!.spawn(
    actor(Things, (ctx) => {
      ctx.register(Things)
      return { $id: () => ({ id: 'b', founders: members, isNew: false }) } as unknown as Handlers<Things>
    }),
  )
  while (systems[0]!.findAll(Things).length < 3) await refs[0]!.ask('$id')
  // Behind the questions of the member on this node.
  await refs[0]!.ask('$id')
  await Promise.all(systems[0]!.findAll(Things).map((ref) => ref.ask('$id')))
  await systems[2]!.stop(double)
  while (systems[0]!.findAll(Things).length > 2) await refs[0]!.ask('$id')

  t.is(await refs[0]!.ask('write', 'second'), 2)
})

test.serial(
  'a member is trusted after a second one was started under its id with an empty storage [real time]',
  async (t) => {
    const systems = await nodes(t, ['a', 'b', 'c', 'x'])
    const storage = memoryRaftStorage()
    const refs = [start(systems[0]!), start(systems[1]!), start(systems[2]!, { storage })]
    await refs[2]!.ask('write', 'first')

    let rejections = 0
    const isRejected = new Promise<void>((resolve) => {
      const double = actor(Things, (ctx) => {
        ctx.register(Things)
        return {
          $id: () => ({ id: 'c', founders: MEMBERS, isNew: true, storage: 'another' }),
          $forgotten: () => void (++rejections === 2 && resolve()),
        } as unknown as Handlers<Things>
      })
      systems[3]!.spawn(double)
    })
    await isRejected
    await systems[3]!.stop()
    await systems[2]!.stop(refs[2]!)

    const again = start(systems[2]!, { storage })

    t.is(await again.ask('write', 'second', { timeoutMs: 10_000 }), 2)
  },
)

test.serial(
  'a member that has lost its storage cannot elect a leader that lacks acknowledged entries [real time]',
  async (t) => {
    const network = memoryNetwork()
    const systems = await nodes(t, MEMBERS, network)
    const refs = systems.map((system) => start(system))
    await refs[0]!.ask('write', 'first')
    // The leader that hands over rejects the reads that it still has.
    const read = (ref: (typeof refs)[number]): Promise<unknown> => ref.ask('read', null).catch(() => {})
    while ((await refs[0]!.ask('status')).leader !== 'a') {
      await refs[0]!.ask('transfer', 'a')
      await read(refs[0]!)
    }
    while ((await refs[2]!.ask('status')).applied < 3) await read(refs[2]!)
    // The third one hears nothing of the second operation.
    for (const at of [0, 1]) network.cut(systems[at]!.address, systems[2]!.address)
    await refs[0]!.ask('write', 'second')
    await Promise.all([systems[0]!.stop(refs[0]!), systems[1]!.stop(refs[1]!)])
    network.restore(systems[1]!.address, systems[2]!.address)

    const failed = failureOf(systems[1]!)

    start(systems[1]!)

    t.is(await failed, 'RAFT_HISTORY_LOST')
    t.not((await refs[2]!.ask('status')).role, 'leader')
  },
)

test.serial(
  'a member with other founders than the rest stops before it forms a group of its own [real time]',
  async (t) => {
    const systems = await nodes(t, ['a', 'b', 'c'])
    const ended = new Promise((resolve) =>
      systems[2]!.events.subscribe((event) => event.type === 'actor-failed' && resolve(event.error)),
    )
    const members = ['a', 'b', 'c']
    const refs = [start(systems[0]!, { members }), start(systems[1]!, { members })]
    start(systems[2]!, { members: ['c'] })

    t.like(await ended, { code: 'RAFT_FOUNDERS_DIFFER' })
    t.is(await refs[0]!.ask('write', 'first'), 1)
  },
)

test('raft rejects options that would make a group unsafe or useless', (t) => {
  const wrong: Partial<RaftOptions>[] = [
    { members: ['a', 'a', 'b'] },
    { members: ['b', 'c'] },
    { members: ['a', 5 as never] },
    { heartbeatMs: 300 },
    { electionMs: [Number.NaN, 5] },
  ]
  for (const options of wrong)
    t.throws(() => raft(Things, things, { id: 'a', ...options }), { instanceOf: InvalidOptionError })
})

slowTest(
  'a client whose session has expired gets one error, and continues with a new session [real time]',
  async (t) => {
    const [system] = await nodes(t, ['a'])
    const ref = start(system!, { members: ['a'] })
    const client = system!.spawn(raftClient(Things))
    await client.ask('write', 'first')
    await Promise.all(Array.from({ length: 4_096 }, (_, i) => ref.ask('$open', `client ${i}`)))

    await t.throwsAsync(client.ask('write', 'second'), { message: /session .* has expired/ })
    t.is(await client.ask('write', 'third'), 2)
  },
)

test('a member without room for a snapshot goes on, and one without room for its log returns when there is some', async (t) => {
  const runtime = manualRuntime()
  const disk = new SimulatedDisk({ random: runtime.random.stream('disk') })
  const logged: string[] = []
  const log: LogSink = (level, _path, message) => void (level !== 'info' && logged.push(message.slice(0, 23)))
  const system = await createSystem({ name: 'a', runtime, log })
  const storage = diskRaftStorage(disk.mount(runtime.scheduler), 'a')
  const large = (): RaftMachine<number, number, null, readonly number[]> => {
    const machine = listMachine()
    const snapshot = (): unknown => ({ list: machine.snapshot(), more: 'x'.repeat(100_000) })
    return { ...machine, snapshot, restore: (state) => machine.restore((state as { list: unknown }).list) }
  }
  system.spawn(raft(List, large, { id: 'a', members: ['a'], storage, snapshotEvery: 20 }))
  const client = system.spawn(raftClient(List))
  const write = (number: number): Promise<number> => client.ask('write', number, { timeoutMs: 30_000 })
  await within(runtime, write(1))

  disk.setModel({ capacityBytes: disk.usedBytes + 50_000 })
  for (let i = 2; i <= 30; i++) t.is(await within(runtime, write(i)), i)
  t.deepEqual(logged, ['cannot store a snapshot'])

  disk.setModel({ capacityBytes: disk.usedBytes })
  const waiting = write(31)
  await runtime.advance(5_000)
  t.true(logged.length > 1)
  disk.setModel({ capacityBytes: 1_000_000 })
  t.is(await within(runtime, waiting), 31)
  await within(runtime, system.stop())
})

test('a member that may not open its files returns by itself when it may', async (t) => {
  const runtime = manualRuntime()
  const disk = new SimulatedDisk({ random: runtime.random.stream('disk') }).mount(runtime.scheduler)
  const system = await createSystem({ name: 'a', runtime, log: false })
  const start = (): Ref<unknown> =>
    system.spawn(raft(List, listMachine, { id: 'a', members: ['a'], storage: diskRaftStorage(disk, 'a') }))
  const client = system.spawn(raftClient(List))
  const first = start()
  await within(runtime, client.ask('write', 1))
  await within(runtime, system.stop(first))

  // Permissions of real files do not hold for root.
  const { open } = disk
  let refusals = 0
  disk.open = (name) => {
    refusals++
    return Promise.reject(new DiskFailedError(name, 'open', 'EACCES: permission denied'))
  }
  start()
  await runtime.advance(60_000)
  disk.open = open

  t.true(refusals > 10)
  t.is(await within(runtime, client.ask('write', 2)), 2)
  await within(runtime, system.stop())
})
