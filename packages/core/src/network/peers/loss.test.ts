import { AskError, actor, type DeadLetterReason, type LateReply, protocol, type Ref, stopOnFailure } from '@troupe/core'
import { isReplied } from '@troupe/core/internal/kernel'
import type { Dialect } from '@troupe/core/testing'
import { slowTest, times } from '@troupe/test-tools/slow-suite'
import { memoryNetwork } from '@troupe/transport-memory'
import test, { type ExecutionContext } from 'ava'
import * as fc from 'fast-check'
import { FrameTooLargeError } from '../../host/errors.ts'
import { cbor, Kind, type RawLink, type RawPeer, Tagged } from '../../testing/network/raw-peer.ts'
import { eventsOf, type Node, type Recorder, recorder, World, watcher } from '../../testing/network/world.ts'
import { ProtocolMismatchError } from '../transport/link-errors.ts'
import { DIALECT, Feature } from '../wire/dialect.ts'

const A = 'memory://a'
const B = 'memory://b'

/** Two nodes. `remote` is a ref of b to an actor of a. */
async function linked(
  seed = 1,
  options = {},
): Promise<{ world: World; a: Node; b: Node; remote: Ref<Recorder>; noted: number[] }> {
  const world = new World(seed)
  const [a, b] = await world.pair(options)
  const { ref, noted } = recorder(a)
  const remote = await world.lend(ref, a, b)
  return { world, a, b, remote, noted }
}

test('actors that are linked to those of a node that is down fail with LinkedActorError, node-down', async (t) => {
  const { world, a, b, remote } = await linked()
  interface Linked {
    ping: () => string
  }
  const local = b.system.spawn(
    actor(protocol<Linked>('linked'), (context) => {
      context.link(remote)
      return { ping: () => 'pong' }
    }),
    { name: 'linked', supervise: stopOnFailure },
  )
  await world.time.advance(5)

  world.network.cut(A, B)
  await world.time.advance(9_000)
  t.deepEqual(eventsOf(b, 'actor-failed'), [])
  await world.time.advance(1_001)

  t.like(eventsOf(b, 'actor-failed'), [
    {
      path: '/user/linked',
      error: { code: 'LINKED_ACTOR', linked: `${a.system.address}${remote.path}`, reason: 'node-down' },
    },
  ])
  const asked = await t.throwsAsync(local.ask('ping'), { instanceOf: AskError })
  t.is(asked.reason, 'stopped')
  await world.stop()
})

test('a lost connection is reported as ended, not as a failed attempt', async (t) => {
  const { world, a, b } = await linked()

  world.network.cut(A, B)
  await world.time.advance(100)

  for (const node of [a, b]) t.regex(eventsOf(node, 'peer-lost')[0]!.why, /^the connection closed: /)
  await world.stop()
})

for (const seed of [1, 2, 3]) {
  test(`watches survive a link lost for less than the grace period, and messages sent meanwhile arrive in order (seed ${seed}) (law 11)`, async (t) => {
    const { world, a, b, remote, noted } = await linked(seed, { supervise: stopOnFailure })
    const { reasons } = watcher(b, remote)
    await world.time.advance(5)

    world.network.cut(A, B)
    await world.time.advance(100)
    for (let i = 0; i < 50; i++) remote.tell('note', i)
    await world.time.advance(9_000)
    t.deepEqual(noted, [])
    world.network.restore(A, B)
    await world.until('link', () => b.system.peers.length === 1, 12_000)
    await world.time.advance(5)

    t.deepEqual(
      noted,
      Array.from({ length: 50 }, (_, i) => i),
    )
    t.deepEqual(reasons, [])
    t.is(eventsOf(b, 'peer-lost').length, 1)
    t.is(eventsOf(b, 'peer-down').length + eventsOf(a, 'peer-down').length, 0)
    remote.tell('crash')
    await world.time.advance(5)
    t.deepEqual(reasons, ['failed'])
    await world.stop()
  })

  test(`each watch brings node-down once if a link is lost for longer than 10 s (seed ${seed}) (law 11)`, async (t) => {
    const { world, a, b, remote } = await linked(seed)
    const watchers = [watcher(b, remote), watcher(b, remote), watcher(b, remote)]
    watchers[2]!.ref.tell('end')
    await world.time.advance(5)

    world.network.cut(A, B)
    const cutMs = world.time.clock.now()
    await world.time.advance(9_999)
    t.deepEqual(watchers[0]!.reasons, [])
    await world.time.advance(2)

    t.deepEqual(
      watchers.map(({ reasons }) => reasons),
      [['node-down'], ['node-down'], []],
    )
    t.like(eventsOf(b, 'peer-down'), [{ reason: 'node-down', peer: { uid: a.system.uid } }])
    t.like(eventsOf(a, 'peer-down'), [{ reason: 'node-down', peer: { uid: b.system.uid } }])
    t.true(world.time.clock.now() - cutMs < 10_010)

    world.network.restore(A, B)
    await world.connect(b, a)
    await world.time.advance(60_000)
    t.deepEqual(
      watchers.map(({ reasons }) => reasons.length),
      [1, 1, 0],
    )
    t.like([a.system.peers, b.system.peers], [[{ name: 'b' }], [{ name: 'a' }]])

    remote.tell('note', 1)
    const late = watcher(b, remote)
    const error = await t.throwsAsync(world.during(remote.ask('echo', 1)), { instanceOf: AskError })
    t.like(error, { outcome: 'not-sent', reason: 'node-down' })
    await world.time.advance(1)
    t.deepEqual(late.reasons, ['node-down'])
    t.deepEqual(reasonsOf(b), ['node-down'])
    await world.stop()
  })
}

test('two nodes without membership that lose each other say so in an event and in the log', async (t) => {
  const { world, a } = await linked()
  const lines = []
  const c = await world.node('c', { log: (_level, _path, message) => lines.push(message) })
  await world.connect(c, a)
  world.network.cut(A, c.system.address)
  await world.time.advance(11_000)
  const [{ advice }] = eventsOf(c, 'peer-down')
  t.regex(advice, /^node a was unreachable for 10000 ms.* one of the two rejoins/)
  t.deepEqual(lines, [advice])
  t.regex(eventsOf(a, 'peer-down')[0].advice, /^node c /)

  world.network.restore(A, c.system.address)
  await c.system.stop()
  t.like(await world.connect(await world.node('c'), a), { name: 'a' })
  await world.stop()
})

test('a node that counts as down is told so, and ends the other side too', async (t) => {
  const { world, a, b, remote } = await linked()
  const { reasons } = watcher(b, remote)
  await world.time.advance(5)
  const c = await world.node('c', { disconnectGraceMs: 100 })
  const ofC = recorder(c)
  await world.connect(b, c)
  const cAtB = await world.lend(ofC.ref, c, b)
  const ofCReasons = watcher(b, cAtB).reasons
  await world.time.advance(5)

  world.network.cut(B, 'memory://c')
  await world.time.advance(200)
  t.is(eventsOf(c, 'peer-down').length, 1)
  t.is(eventsOf(b, 'peer-down').length, 0)
  world.network.restore(B, 'memory://c')
  await world.until('refusal', () => eventsOf(b, 'peer-down').length === 1, 5_000)
  await world.time.advance(1)

  t.deepEqual(ofCReasons, ['node-down'])
  t.deepEqual(reasons, [])
  t.is(a.system.peers.length, 1)
  await world.stop()
})

test('asks sent before a link is lost are rejected at once as unknown, and their late answers are counted', async (t) => {
  const { world, a, b, remote } = await linked()
  const held = remote.ask('hold')
  await world.time.advance(5)
  const startMs = world.time.clock.now()

  world.network.cut(A, B)
  const error = await t.throwsAsync(world.during(held), { instanceOf: AskError })
  t.like(error, { outcome: 'unknown', reason: 'link-lost' })
  t.true(world.time.clock.now() - startMs <= 1)

  world.network.restore(A, B)
  await world.until('link', () => b.system.peers.length === 1)
  remote.tell('release')
  await world.time.advance(5)
  const late = eventsOf(a, 'late-reply') as LateReply[]
  t.deepEqual([late.length, late[0]?.message], [1, 'hold'])
  t.regex(late[0]!.target, /^\/user\//)
  t.true(late[0]!.lateMs > 0)
  t.is(await world.during(remote.ask('echo', 4)), 4)
  await world.stop()
})

test('a late answer is dropped, and reported with target, message and delay', async (t) => {
  const { world, b, remote } = await linked()
  await t.throwsAsync(world.during(remote.ask('hold', undefined, { timeoutMs: 50 })), {
    message: /no reply within 50 ms/,
  })
  remote.tell('release')
  await world.time.advance(5)

  const late = eventsOf(b, 'late-reply') as LateReply[]
  t.deepEqual([late.length, late[0]?.message, late[0]?.target], [1, 'hold', String(remote)])
  t.true(late[0]!.lateMs >= 0 && late[0]!.lateMs < 100)
  await world.stop()
})

test('asks made without a link are rejected as not-sent when an attempt to connect fails', async (t) => {
  const { world, remote } = await linked()
  world.network.cut(A, B)
  await world.time.advance(20)

  const error = await t.throwsAsync(world.during(remote.ask('echo', 1), 1_000), { instanceOf: AskError })

  t.like(error, { outcome: 'not-sent', reason: 'unreachable', retryable: true })
  await world.stop()
})

test('a restart ends all earlier runs at its address, also those known only from a third node (law 11)', async (t) => {
  const world = new World()
  const [b, c] = [await world.node('b'), await world.node('c')]
  const earlier = []
  for (let run = 0; run < 2; run++) {
    const a = await world.node('a')
    await world.connect(c, a)
    earlier.push(await world.lend(recorder(a).ref, a, c))
    world.kill(a)
    await world.time.advance(10)
  }
  await world.connect(b, c)
  const directory = await world.lend(c.system.spawn(actor('directory', () => ({ list: () => earlier }))), c, b)
  const watchers = (await world.during(directory.ask('list'))).map((ref) => watcher(b, ref))
  await world.time.advance(10)

  await world.connect(await world.node('a'), b)
  await world.time.advance(10)
  t.deepEqual(
    watchers.flatMap(({ reasons }) => reasons),
    ['node-restarted', 'node-restarted'],
  )
  await world.stop()
})

test('a late hello of an earlier run spares a successor that is known only from a third node (law 11)', async (t) => {
  const world = new World()
  const [a, b, c] = [await world.node('a'), await world.node('b'), await world.node('c')]
  await world.connect(c, a)
  await world.connect(c, b)
  const successor = await world.lend(recorder(a).ref, a, c)
  const directory = await world.lend(c.system.spawn(actor('directory', () => ({ get: () => successor }))), c, b)
  const earlier = await world.raw()
  const link = await earlier.dial(B)
  const heard = directory.ask('get').then((ref) => {
    link.send(earlier.hello({ address: A }))
    return watcher(b, ref)
  })

  const { reasons } = await world.during(heard)
  await world.time.advance(1_000)
  t.deepEqual(reasons, [])
  t.true(b.system.peers.some(({ uid }) => uid === a.system.uid))
  await world.stop()
})

test('a restart at the same address ends watches of the old run with node-restarted at once (law 11)', async (t) => {
  const { world, a, b, remote } = await linked()
  const { reasons } = watcher(b, remote)
  await world.time.advance(5)
  world.kill(a)
  remote.tell('note', 1)
  const second = await world.node('a')
  const startMs = world.time.clock.now()
  await world.until('notice', () => reasons.length > 0, 1_000)

  t.deepEqual(reasons, ['node-restarted'])
  t.true(world.time.clock.now() - startMs < 200)
  t.like(eventsOf(b, 'peer-down'), [{ reason: 'node-restarted', peer: { uid: a.system.uid } }])
  await world.until('new peer', () => b.system.peers[0]?.uid === second.system.uid, 1_000)
  remote.tell('note', 2)
  // The first message was lost with the link: that is a gap, and no dead letter.
  t.deepEqual(reasonsOf(b), ['node-down'])
  await world.time.advance(20_000)
  t.deepEqual(reasons, ['node-restarted'])
  await world.stop()
})

slowTest('a notice comes after all messages of the ended actor, however often the link is lost', async (t) => {
  for (let lostFrame = 0; lostFrame < 40; lostFrame++) {
    // Each round delivers one more frame before the cut. The last rounds cut nothing.
    const { world, a, b, remote } = await linked(lostFrame + 1)
    const { ref: watcherRef, noted } = recorder(b)
    const ordered = watcher(b, remote)
    const cutting = cutAfter(world, lostFrame)
    await world.time.advance(5)
    remote.tell('sayGoodbye', watcherRef)
    await world.time.advance(1_500)
    cutting.stop()
    await world.time.advance(60_000)

    if (cutting.cut && ordered.reasons.length === 0) {
      // The message `sayGoodbye` was lost with the link, so the actor lives and is watched.
      remote.tell('sayGoodbye', watcherRef)
      await world.time.advance(50)
    }
    t.is(ordered.reasons.length, 1, `frame ${lostFrame}: ${ordered.reasons}`)
    t.true(['stopped', 'not-found'].includes(ordered.reasons[0]!), `frame ${lostFrame}: ${ordered.reasons}`)
    t.true(isSubsequence(noted, [1, 2, 3]), `frame ${lostFrame}: ${noted}`)
    t.is(eventsOf(b, 'peer-down').length + eventsOf(a, 'peer-down').length, 0)
    await world.stop()
  }
})

test('messages between two actors arrive in order and once, wherever the link is cut (law 1)', async (t) => {
  await fc.assert(
    fc.property(
      fc.array(fc.record({ messages: fc.integer({ min: 0, max: 30 }), waitMs: fc.nat(40), cut: fc.boolean() }), {
        minLength: 1,
        maxLength: 12,
      }),
      fc.integer({ min: 1, max: 1_000_000 }),
      async (steps, seed) => {
        const { world, a, b, remote, noted } = await linked(seed)
        const { ref: atB, noted: notedAtB } = recorder(b)
        const back = await world.lend(atB, b, a)
        let sent = 0
        for (const { messages, waitMs, cut } of steps) {
          for (let i = 0; i < messages; i++) {
            remote.tell('note', sent)
            back.tell('note', sent++)
          }
          if (cut) {
            world.network.cut(A, B)
            await world.time.advance(waitMs)
            world.network.restore(A, B)
          } else await world.time.advance(waitMs)
        }
        await world.until('link', () => b.system.peers.length === 1 && a.system.peers.length === 1)
        remote.tell('note', sent)
        back.tell('note', sent)
        await world.time.advance(20)
        const fine = [noted, notedAtB].every((list) => isIncreasing(list) && list.at(-1) === sent)
        const whole = steps.some(({ cut }) => cut) || noted.length === sent + 1
        await world.stop()
        return fine && whole
      },
    ),
    { numRuns: times(15, 60), seed: 20 },
  )
  t.pass()
})

test('a watch brings exactly one notice, wherever the link is cut and whenever the actor ends (law 10)', async (t) => {
  await fc.assert(
    fc.property(
      fc.array(fc.nat(30), { minLength: 1, maxLength: 8 }),
      fc.nat(8),
      fc.integer({ min: 1, max: 1_000_000 }),
      async (waits, endsAt, seed) => {
        const { world, a, b, remote } = await linked(seed)
        const { reasons } = watcher(b, remote)
        const dropped = watcher(b, remote)
        const stop = (): void => void a.system.stop(remote)
        for (const [i, waitMs] of waits.entries()) {
          world.network.cut(A, B)
          if (i === endsAt) stop()
          if (i === 1) dropped.ref.tell('end')
          await world.time.advance(waitMs)
          world.network.restore(A, B)
          await world.time.advance(waitMs * 7)
        }
        stop()
        await world.time.advance(5_000)
        await world.stop()
        return reasons.length === 1 && dropped.reasons.length <= 1
      },
    ),
    { numRuns: times(15, 60), seed: 21 },
  )
  t.pass()
})

test('a silent peer is disconnected after 4 heartbeats of 1 s, and an idle one is not', async (t) => {
  const world = new World()
  const a = await world.node('a')
  const raw = await world.raw('raw')
  const link = await raw.join(a.system.address)
  const startMs = world.time.clock.now()
  await world.until('loss', () => eventsOf(a, 'peer-lost').length > 0, 6_000)

  t.regex(eventsOf(a, 'peer-lost')[0]!.why, /silent for 4000 ms/)
  t.is(world.time.clock.now() - startMs, 4_000)
  t.is(link.envelopes.filter(([kind]) => kind === Kind.ping).length, 3)

  const c = await world.node('c')
  const d = await world.node('d')
  await world.connect(c, d)
  await world.time.advance(60_000)
  t.is(eventsOf(c, 'peer-lost').length + eventsOf(d, 'peer-lost').length, 0)
  await world.stop()
})

test('a node whose clock jumps by 4 s or 60 s disconnects no peer (law 15)', async (t) => {
  for (const jumpMs of [4_000, 60_000]) {
    const world = new World()
    const now = world.time.clock.now
    let jumpedMs = 0
    const stalled = { ...world.time, clock: { ...world.time.clock, now: () => now() + jumpedMs } }
    const a = await world.node('a')
    const b = await world.node('b', { runtime: stalled })
    await world.connect(b, a)
    await world.time.advance(2_500)
    jumpedMs += jumpMs
    await world.time.advance(10_000)

    t.is(eventsOf(b, 'peer-lost').length, 0)
    t.is(b.system.peers.length, 1)
    await world.stop()
  }
})

test('time for which a node was stalled does not count as grace period (law 15)', async (t) => {
  const world = new World()
  const now = world.time.clock.now
  let jumpedMs = 0
  const stalled = { ...world.time, clock: { ...world.time.clock, now: () => now() + jumpedMs } }
  const a = await world.node('a')
  const b = await world.node('b', { runtime: stalled })
  await world.connect(b, a)
  world.network.cut(A, B)
  await world.time.advance(5_000)
  jumpedMs += 30_000
  await world.time.advance(1_500)
  t.is(eventsOf(b, 'peer-down').length, 0)
  await world.time.advance(8_000)
  t.is(eventsOf(b, 'peer-down').length, 1)
  await world.stop()
})

test('a link that ends as soon as it is open is not dialled in a tight loop', async (t) => {
  const world = new World()
  const a = await world.node('a', { disconnectGraceMs: 3_000 })
  const raw = await world.raw('raw')
  raw.onFrame = (_frame, link) => {
    link.send(raw.welcome({ epoch: raw.links.length }))
    link.close()
  }
  await world.during(a.system.connect(raw.address))
  await world.time.advance(2_000)

  t.true(raw.links.length < 30, `${raw.links.length} links`)
  await world.stop()
})

test('a dialler that did not get the welcome may connect again, though the other side has a link', async (t) => {
  const world = new World()
  const a = await world.node('a')
  const raw = await world.raw('raw')
  const first = await raw.join(a.system.address)
  const second = await raw.join(a.system.address, { epoch: 1 })
  const third = await raw.join(a.system.address, { epoch: 1 })

  t.like(third.frames[0] as object, { troupe: 'welcome', epoch: 3 })
  t.truthy(first.ended)
  t.truthy(second.ended)
  t.is(a.system.peers.length, 1)
  await world.stop()
})

test('a late welcome opens no link if a later one has come and gone (law 1)', async (t) => {
  const world = new World()
  const a = await world.node('a', { disconnectGraceMs: 60_000 })
  const raw = await world.raw('raw')
  void a.system.connect(raw.address, { timeoutMs: 900 }).catch(() => {})
  await world.time.settle()
  const late = raw.links[0]!
  const later = await raw.join(a.system.address, { uid: '!', epoch: 1 })
  later.close()
  await world.time.settle()
  late.send(raw.welcome({ uid: '!', epoch: 1 }))
  await world.time.settle()

  t.like(later.frames[0] as object, { troupe: 'welcome', epoch: 2 })
  t.truthy(late.ended)
  t.is(a.system.peers.length, 0)
  await world.stop()
})

test('messages to a node that was never connected are dead letters after the grace period, and it may still connect', async (t) => {
  const world = new World()
  const [a, b] = await world.pair()
  const ghost = await world.node('ghost')
  const { ref, noted } = recorder(ghost)
  await world.connect(ghost, a)
  const atA = await world.lend(ref, ghost, a)
  const relay = recorder(b)
  const toB = await world.lend(relay.ref, b, a)
  world.network.cut(B, 'memory://ghost')
  toB.tell('tellTo', { to: atA, number: 1 })
  await world.time.advance(10_500)

  t.deepEqual(reasonsOf(b), ['unreachable'])
  t.is(eventsOf(b, 'peer-down').length, 0)
  world.network.restore(B, 'memory://ghost')
  toB.tell('tellTo', { to: atA, number: 2 })
  await world.until('number', () => noted.length > 0, 2_000)
  t.deepEqual(noted, [2])
  await world.stop()
})

test('messages to a node without an address are dead letters after the grace period', async (t) => {
  const world = new World()
  const [a, b] = await world.pair()
  const raw = await world.raw('raw')
  const { ref } = recorder(a)
  await world.lend(ref, a, b)
  const link = await raw.join(a.system.address, { address: '' })
  const uid = Number(ref.id.split('/')[1])
  link.batch([Kind.tell, uid, 'tellTo', cbor({ to: new Tagged(0x5470, ['', 'nowhere', '/user/x', 1]), number: 1 })])
  await world.time.advance(10_500)

  t.deepEqual(reasonsOf(a), ['unreachable'])
  await world.stop()
})

slowTest('links that are lost again and again leave no timers and no watches', async (t) => {
  const world = new World(3, memoryNetwork())
  const [, b] = await world.pair()
  const timers = (): number => (b.system as unknown as { timers: { size: number } }).timers.size
  await world.time.advance(3_000)
  const before = timers()
  for (let i = 0; i < times(20, 100); i++) {
    world.network.cut(A, B)
    await world.time.advance(7)
    world.network.restore(A, B)
    await world.until('link', () => b.system.peers.length === 1)
  }
  await world.time.advance(3_000)

  t.is(timers(), before)
  await world.stop()
})

function reasonsOf(node: Node): DeadLetterReason[] {
  return eventsOf(node, 'dead-letter').map(({ reason }) => reason)
}

function isIncreasing(list: readonly number[]): boolean {
  return list.every((number, i) => i === 0 || number > list[i - 1]!)
}

function isSubsequence(list: readonly number[], of: readonly number[]): boolean {
  return isIncreasing(list) && list.every((number) => of.includes(number))
}

/** Cuts the link between a and b once after `count` more deliveries, and restores it 50 ms later. */
function cutAfter(world: World, count: number): { readonly cut: boolean; stop(): void } {
  const { scheduler } = world.time
  const original = scheduler.yield
  const state = {
    cut: false,
    stop() {
      scheduler.yield = original
    },
  }
  let left = count
  scheduler.yield = (task) =>
    original(() => {
      if (left-- === 0) {
        state.cut = true
        world.network.cut(A, B)
        scheduler.after(50, () => world.network.restore(A, B))
      }
      task()
    })
  return state
}

/** A node, and a peer made by hand that numbers its system messages. It may use the actor `uid` of the node. */
async function numbering(): Promise<{
  world: World
  a: Node
  raw: RawPeer
  link: RawLink
  ref: Ref<Recorder>
  uid: number
}> {
  const world = new World()
  const a = await world.node('a')
  const b = await world.node('b')
  await world.connect(b, a)
  const { ref } = recorder(a)
  await world.lend(ref, a, b)
  const raw = await world.raw('raw')
  const link = await raw.join(a.system.address)
  return { world, a, raw, link, ref, uid: Number(ref.id.split('/')[1]) }
}

/** The acknowledgements in frames without envelopes. */
function bareAcknowledgements(link: RawLink): unknown[] {
  return link.frames
    .filter((frame): frame is [number, unknown[]] => Array.isArray(frame) && (frame[1] as unknown[]).length === 0)
    .map(([number]) => number)
}

function acknowledgements(link: RawLink): unknown[] {
  return link.frames.filter(Array.isArray).map(([number]) => number)
}

function notices(link: RawLink): readonly (readonly unknown[])[] {
  return link.envelopes.filter(([kind]) => kind === Kind.terminated)
}

test('an empty frame acknowledges a system message after 50 ms on an idle link, once', async (t) => {
  const { world, link, uid } = await numbering()
  link.batch([Kind.watch, uid, 1, 0, 1])
  await world.time.advance(49)
  t.deepEqual(bareAcknowledgements(link), [])

  await world.time.advance(2)
  t.deepEqual(bareAcknowledgements(link), [1])
  await world.time.advance(400)
  t.deepEqual(bareAcknowledgements(link), [1])
  await world.stop()
})

test('the next frame acknowledges system messages, without a frame of its own', async (t) => {
  const { world, link, uid } = await numbering()
  link.batch([Kind.watch, uid, 1, 0, 1], [Kind.unwatch, 1, 2])
  await world.time.advance(1)
  link.batch([Kind.ask, uid, 'echo', cbor(1), 7, 1_000])
  await world.time.advance(100)

  t.is(acknowledgements(link).at(-1), 2)
  t.deepEqual(bareAcknowledgements(link), [])
  await world.stop()
})

test('a system message that is repeated over a new link is acknowledged again, and handled once', async (t) => {
  const { world, a, raw, link, ref, uid } = await numbering()
  link.batch([Kind.watch, uid, 1, 0, 1], [Kind.unwatch, 1, 2], [Kind.watch, uid, 2, 0, 3])
  await world.time.advance(1)
  link.close()
  await world.time.advance(1)
  const second = await raw.join(a.system.address, { epoch: 1 })
  second.batch([Kind.watch, uid, 1, 0, 1], [Kind.unwatch, 1, 2], [Kind.watch, uid, 2, 0, 3])
  await world.time.advance(60)
  t.deepEqual(bareAcknowledgements(second), [3])

  await world.during(a.system.stop(ref))
  await world.time.advance(5)
  t.deepEqual(notices(second), [[Kind.terminated, 2, 'stopped', 1]])
  await world.stop()
})

test('a notice is sent again first over each new link, with its number, until it is acknowledged', async (t) => {
  const { world, a, raw, link, ref, uid } = await numbering()
  link.batch([Kind.watch, uid, 1, 0, 1])
  await world.time.advance(1)
  await world.during(a.system.stop(ref))
  await world.time.advance(1)
  t.deepEqual(notices(link), [[Kind.terminated, 1, 'stopped', 1]])

  let last = link
  for (let epoch = 1; epoch <= 3; epoch++) {
    last.close()
    await world.time.settle()
    last = await raw.join(a.system.address, { epoch })
    await world.time.advance(5)
    t.deepEqual(last.envelopes[0], [Kind.terminated, 1, 'stopped', 1])
  }
  last.send([1, []])
  await world.time.advance(5)
  last.close()
  await world.time.settle()
  last = await raw.join(a.system.address, { epoch: 4 })
  await world.time.advance(500)
  t.deepEqual(notices(last), [])
  await world.stop()
})

for (const [what, batch] of [
  ['without a number', [0, [[Kind.watch, 1, 1, 0]]]],
  ['whose number leaves one out', [0, [[Kind.watch, 1, 1, 0, 2]]]],
  ['that acknowledges what was never sent', [1, [[Kind.ping]]]],
] as const) {
  test(`a frame ${what} closes its link (law 17)`, async (t) => {
    const { world, a, link } = await numbering()
    link.send(batch)
    await world.time.settle()

    t.is(link.ended?.code, 'protocol')
    t.like(eventsOf(a, 'link-broken'), [{ peer: 'memory://raw' }])
    await world.stop()
  })
}

/** Lets an actor of `a` watch `count` actors of a peer that accepts nothing. */
async function watchMany(t: ExecutionContext, count: number): Promise<{ world: World; a: Node; gone: unknown[] }> {
  const world = new World()
  const a = await world.node('a')
  const raw = await world.raw('raw')
  const link = await raw.join(a.system.address)
  interface Watching {
    watch: (refs: readonly Ref<Recorder>[]) => void
    gone: (notice: unknown) => void
  }
  const gone: unknown[] = []
  const definition = actor(protocol<Watching>('watching'), (context) => ({
    watch: (refs) => {
      for (const ref of refs) context.watch(ref, 'gone')
    },
    gone: (notice) => void gone.push(notice),
  }))
  const ref = a.system.spawn(definition)
  const b = await world.node('b')
  await world.connect(b, a)
  await world.lend(ref, a, b)
  link.close()
  await world.time.settle()
  const refs = Array.from({ length: count }, (_, n) => new Tagged(0x5470, ['', 'raw-uid', '/user/x', n + 1]))
  const messenger = await raw.join(a.system.address, { uid: 'messenger', address: '' })
  messenger.batch([Kind.tell, Number(ref.id.split('/')[1]), 'watch', cbor(refs)])
  await world.time.advance(5)
  t.is(a.system.peers.length, 2)
  return { world, a, gone }
}

slowTest('20,000 system messages wait for a lost peer; with one more it counts as down, and is reported', async (t) => {
  const patient = await watchMany(t, 20_000)
  t.deepEqual(eventsOf(patient.a, 'peer-down'), [])
  await patient.world.stop()

  const { world, a, gone } = await watchMany(t, 20_001)
  t.like(eventsOf(a, 'system-backlog'), [{ peer: { uid: 'raw-uid' }, messages: 20_001 }])
  t.like(eventsOf(a, 'peer-down'), [{ peer: { uid: 'raw-uid' }, reason: 'node-down' }])
  t.is(a.system.stats().systemBacklogs, 1)
  t.is(gone.length, 20_001)
  await world.stop()
})

slowTest('25,000 watches made in one turn are no backlog on an open link', async (t) => {
  const world = new World()
  const [a, b] = await world.pair({ supervise: stopOnFailure })
  const remotes: Ref<Recorder>[] = []
  for (let n = 0; n < 5; n++) remotes.push(await world.lend(recorder(a).ref, a, b))
  const watching = actor(protocol<{ go: () => void; gone: () => void }>('many'), (context) => ({
    go: () => {
      for (let n = 0; n < 25_000; n++) {
        context.watch(remotes[n % 5]!, 'gone')
        context.unwatch(remotes[n % 5]!)
      }
    },
    gone: () => {},
  }))
  b.system.spawn(watching).tell('go')
  await world.time.advance(200)

  t.deepEqual([eventsOf(b, 'peer-down'), eventsOf(b, 'peer-lost'), eventsOf(a, 'peer-lost')], [[], [], []])
  const { reasons } = watcher(b, remotes[0]!)
  await world.time.advance(5)
  remotes[0]!.tell('crash')
  await world.time.advance(5)
  t.deepEqual(reasons, ['failed'])
  await world.stop()
})

test('a node cannot register or unregister actors of another (law 18)', async (t) => {
  const { world, a, link, ref } = await numbering()
  const other = a.system.peers.find(({ name }) => name === 'b')!
  const listed = protocol<Recorder>('listed')
  const b = await world.node('c')
  await world.connect(b, a)
  const { ref: honest } = recorder(b)
  b.system.register(listed, honest)
  await world.during(a.system.find(listed))
  const forged = new Tagged(0x5470, ['memory://c', b.system.uid, '/user/forged', 99])
  const own = new Tagged(0x5470, ['memory://raw', 'raw-uid', '/user/own', 1])
  const listing = (...refs: readonly unknown[]): object => ({ protocol: 'listed', refs })
  const change = (added: readonly unknown[], removed: readonly string[]) => ({ protocol: 'listed', added, removed })
  for (const node of [b.system.uid, other.uid]) {
    link.batch(
      [Kind.tell, '/system/receptionist', 'replace', cbor({ node, version: 7, listings: [] })],
      [Kind.tell, '/system/receptionist', 'replace', cbor({ node, version: 8, listings: [listing(forged)] })],
      [Kind.tell, '/system/receptionist', 'update', cbor({ node, version: 9, ...change([], [honest.id]) })],
      [Kind.tell, '/system/receptionist', 'update', cbor({ node, version: 2, ...change([forged, own], []) })],
    )
  }
  await world.time.advance(5)
  const ids = (): string[] => a.system.findAll(listed).map(({ id }) => id)
  t.deepEqual(ids(), [honest.id])

  const said = { node: 'raw-uid', version: 0, ...change([forged, own], [honest.id]) }
  link.batch([Kind.tell, '/system/receptionist', 'update', cbor(said)])
  await world.time.advance(5)
  t.deepEqual(ids(), [honest.id, 'raw-uid/1'])
  t.truthy(ref)
  await world.stop()
})

const SECRET = 'a secret of sixteen bytes and more'

function dialectFor(min: number, max: number, features = 0): Dialect {
  return { ...DIALECT, versions: { min, max }, features }
}

for (const [before, after] of [
  [dialectFor(1, 1), dialectFor(1, 2, Feature.sequencing)],
  [dialectFor(1, 2, Feature.sequencing | (1 << 20)), dialectFor(2, 3, Feature.sequencing | (1 << 21))],
] as const) {
  const words = `${before.versions.min}-${before.versions.max} and ${after.versions.min}-${after.versions.max}`
  test(`nodes of protocol ${words} work together, and a watch survives a lost link and brings one notice (law 17)`, async (t) => {
    for (const [ofA, ofB] of [
      [before, after],
      [after, before],
    ]) {
      const world = new World()
      const a = await world.node('a', {}, ofA)
      const b = await world.node('b', {}, ofB)
      await world.connect(b, a)
      const remote = await world.lend(recorder(a).ref, a, b)
      const { reasons } = watcher(b, remote)
      await world.time.advance(5)
      for (let times = 0; times < 3; times++) {
        world.network.cut(A, B)
        await world.time.advance(300)
        world.network.restore(A, B)
        await world.until('link', () => b.system.peers.length === 1)
        await world.time.advance(20)
      }
      t.is(await world.during(remote.ask('echo', 3)), 3)
      t.deepEqual(reasons, [])

      world.network.cut(A, B)
      await world.during(a.system.stop().then(() => {}))
      await world.time.advance(11_000)
      t.is(reasons.length, 1)
      await world.stop()
    }
  })
}

for (const secret of [undefined, SECRET]) {
  const how = secret === undefined ? 'without a secret' : 'with one'
  test(`nodes of protocol 1 to 2 and 3 to 4 reject each other with both versions, ${how} (law 17)`, async (t) => {
    const world = new World()
    const options = secret === undefined ? {} : { secret }
    const a = await world.node('a', options, dialectFor(1, 2))
    const b = await world.node('b', options, dialectFor(3, 4))

    const error = await t.throwsAsync(world.connect(b, a), { instanceOf: ProtocolMismatchError })

    t.regex(error.message, /memory:\/\/a speaks protocol 1 to 2, this node speaks 3 to 4/)
    t.regex(eventsOf(b, 'link-refused')[0]!.message, /1 to 2.*3 to 4/)
    t.is(eventsOf(a, 'link-refused')[0]!.code, 'protocol')
    if (secret === undefined) t.regex(eventsOf(a, 'link-refused')[0]!.message, /1 to 2.*3 to 4/)
    await world.stop()
  })
}

test('a replied error has its mark only for a node that announces the feature, and stays retryable for any node', async (t) => {
  for (const hasFeature of [true, false]) {
    const world = new World()
    const a = await world.node('a')
    const b = await world.node('b', {}, { ...DIALECT, features: hasFeature ? Feature.repliedErrors : 0 })
    await world.connect(b, a)
    const busy = Object.assign(new Error('busy'), { retryable: true })
    const desk = a.system.spawn(actor(protocol('desk'), (ctx) => ({ get: () => ctx.replyError(busy) })))
    const asking = (await world.lend(desk, a, b)).ask('get').catch((error) => error)
    await world.time.advance(100)
    const { retryable, cause } = await asking
    t.deepEqual([retryable, isReplied(cause)], [true, hasFeature])
  }
})

test('a greeting has versions, features and limits, and a welcome the highest version and the common features', async (t) => {
  const world = new World()
  const a = await world.node('a', {}, dialectFor(1, 3, 0b1011))
  const raw = await world.raw('raw')
  const link = await raw.join(a.system.address, { max: 2, features: 0b0110 })
  t.like(link.frames[0] as object, { version: 2, features: 0b0010, messageBytes: DIALECT.messageBytes })

  const connecting = a.system.connect(raw.address).catch(() => {})
  await world.until('hello', () => raw.links[0]?.frames.length === 1)
  const { messageBytes, frameBytes } = DIALECT
  t.like(raw.links[0]!.frames[0] as object, { min: 1, max: 3, features: 0b1011, messageBytes, frameBytes })
  raw.links[0]!.send(raw.welcome({ version: 2, uid: 'other' }))
  await world.during(connecting)
  await world.stop()
})

test('a message that is larger than the peer accepts fails at once, as a tell, an ask and an answer', async (t) => {
  const world = new World()
  const a = await world.node('a', {}, { ...DIALECT, messageBytes: 300_000 })
  const b = await world.node('b')
  await world.connect(b, a)
  interface Store {
    put: (bytes: Uint8Array) => number
    make: (sizeBytes: number) => Uint8Array
  }
  const definition = actor(protocol<Store>('store'), () => ({
    put: ({ length }) => length,
    make: (sizeBytes) => new Uint8Array(sizeBytes),
  }))
  const atA = await world.lend(b.system.spawn(definition), b, a)
  const atB = await world.lend(a.system.spawn(definition), a, b)

  t.throws(() => atB.tell('put', new Uint8Array(300_000)), {
    instanceOf: FrameTooLargeError,
    message: /exceeds the limit of 300000/,
  })
  t.is(await world.during(atB.ask('put', new Uint8Array(299_000))), 299_000)
  const answered = await t.throwsAsync(world.during(atA.ask('make', 400_000)), { instanceOf: AskError })
  t.regex(answered.message, /exceeds the limit of 300000/)
  t.deepEqual(eventsOf(b, 'peer-lost'), [])
  await world.stop()
})

test('a greeting with a limit below 256 KiB is malformed', async (t) => {
  const world = new World()
  const a = await world.node('a')
  const raw = await world.raw('raw')
  for (const [limits, isTaken] of [
    [{ messageBytes: 256 * 1024, frameBytes: 2 ** 40 }, true],
    [{ messageBytes: 256 * 1024 - 1 }, false],
    [{ frameBytes: 0 }, false],
    [{ frameBytes: Number.NaN }, false],
  ] as const) {
    const link = await raw.join(a.system.address, { ...limits, uid: JSON.stringify(limits) })
    t.is(link.ended === null, isTaken)
  }
  await world.stop()
})
