// [slow] [own thread] Its contract waits in real time, and starves beside other files.
import {
  AddressInUseError,
  type Cancellable,
  DialError,
  InvalidOptionError,
  type Runtime,
  SeededRandom,
  UnknownOptionError,
} from '@troupe/core'
import { manualRuntime, transportContract } from '@troupe/core/testing'
import { slowTest, times } from '@troupe/test-tools/slow-suite'
import test from 'ava'
import * as fc from 'fast-check'
import { bridgeOf, type Direction, isolationOf, majoritiesRingOf, partitionOf } from './partition.ts'
import { type LinkModel, simulatedNetwork } from './simulated.ts'
import { Drive, type Ends, numbered, numbersOf, Stage } from './testing/stage.ts'

/** Each transfer takes exactly 10 ms. */
const EXACT: LinkModel = { minLatencyMs: 10, meanLatencyMs: 10, detectMs: 0 }
const RANDOM_LATENCY: LinkModel = { minLatencyMs: 1, meanLatencyMs: 10, detectMs: 50 }

function upTo(count: number): number[] {
  return Array.from({ length: count }, (_, i) => i)
}

function sendAll({ near }: Ends, count: number, from = 0): void {
  for (const n of upTo(count)) near.link.send(numbered(from + n))
}

test('a frame takes its latency, and a dial a round trip and reconnectMs', async (t) => {
  const stage = new Stage({ model: EXACT })
  const { near, far } = await stage.link()
  const linked = stage.events.filter(({ kind }) => kind === 'linked')
  t.deepEqual(
    linked.map(({ from, atMs }) => [from, atMs]),
    [
      ['b', 10],
      ['a', 20],
    ],
  )

  near.link.send(numbered(1))
  await stage.time.advance(9)
  t.is(far.frames.length, 0)
  await stage.time.advance(1)
  t.deepEqual(numbersOf(far), [1])

  stage.network.setModel({ ...EXACT, reconnectMs: 500 })
  const startMs = stage.time.clock.now()
  const again = stage.dial('a', 'b')
  await stage.time.advance(5_000)
  await again
  t.true(stage.events.at(-1)!.atMs > startMs + 20)
})

test('bytesPerSecond delays each frame behind those before it', async (t) => {
  const stage = new Stage({ model: { ...EXACT, bytesPerSecond: 1_000 } })
  const { near, far } = await stage.link()

  for (const _ of upTo(3)) near.link.send(new Uint8Array(20))
  await stage.time.advance(29)
  t.is(far.frames.length, 0)
  await stage.time.advance(21)
  t.is(far.frames.length, 2)
  await stage.time.advance(20)
  t.is(far.frames.length, 3)
})

test('send returns false above capacityBytes, and drain is called a latency after half of it has arrived', async (t) => {
  const stage = new Stage({ model: { ...EXACT, capacityBytes: 100 } })
  const { near } = await stage.link()

  t.true(near.link.send(new Uint8Array(50)))
  await stage.time.advance(5)
  t.true(near.link.send(new Uint8Array(50)))
  t.false(near.link.send(new Uint8Array(1)))
  await stage.time.advance(10)
  t.deepEqual([near.link.bufferedBytes, near.drains], [0, 0])
  await stage.time.advance(10)
  t.is(near.drains, 1)
})

test('cut stops one direction without telling the nodes, and restore delivers all frames in order', async (t) => {
  const stage = new Stage({ model: EXACT })
  const ends = await stage.link()
  sendAll(ends, 5)
  stage.network.cut('a', 'b')
  sendAll(ends, 5, 5)
  ends.far.link.send(numbered(99))
  await stage.time.advance(60_000)
  t.deepEqual([numbersOf(ends.far), numbersOf(ends.near)], [[], [99]])
  t.deepEqual([ends.near.endings, ends.far.endings], [[], []])
  t.is(stage.network.inFlight, 10)

  stage.network.restore('a', 'b')
  await stage.time.advance(9)
  t.is(ends.far.frames.length, 0)
  await stage.time.advance(201)
  t.deepEqual(numbersOf(ends.far), upTo(10))
})

test('cut delays the news that a link has ended', async (t) => {
  const stage = new Stage({ model: EXACT })
  const { near, far } = await stage.link()
  stage.network.cut('a', 'b')
  near.link.close('normal', 'enough')
  await stage.time.advance(60_000)
  t.deepEqual([near.endings, far.endings], [['normal: enough'], []])

  stage.network.restore('a', 'b')
  await stage.time.advance(9)
  t.deepEqual(far.endings, [])
  await stage.time.advance(211)
  t.deepEqual(far.endings, ['normal: enough'])
})

test('drain is not called while the way back is cut', async (t) => {
  const stage = new Stage({ model: { ...EXACT, capacityBytes: 100 } })
  const { near } = await stage.link()
  stage.network.cut('b', 'a')
  t.false(near.link.send(new Uint8Array(101)))
  await stage.time.advance(60_000)
  t.is(near.drains, 0)

  stage.network.restore('b', 'a')
  await stage.time.advance(9)
  t.is(near.drains, 0)
  await stage.time.advance(211)
  t.is(near.drains, 1)
})

test('restore delivers frames after a random delay', async (t) => {
  const waits = new Set<number>()
  for (let seed = 1; seed <= 10; seed++) {
    const stage = new Stage({ model: EXACT }, seed)
    const ends = await stage.link()
    stage.network.cut('a', 'b')
    sendAll(ends, 1)
    await stage.time.advance(100)
    const startMs = stage.time.clock.now()
    stage.network.restore('a', 'b')
    await stage.time.advance(210)
    waits.add(stage.events.at(-1)!.atMs - startMs)
    t.is(ends.far.frames.length, 1)
  }
  t.is(waits.size, 10)
  t.true(Math.min(...waits) >= 10)
})

test('frames of a direction that is cut and held arrive when both have ended', async (t) => {
  for (const first of ['release', 'restore'] as const) {
    const stage = new Stage({ model: EXACT })
    const ends = await stage.link()
    stage.network.cut('a', 'b')
    stage.network.hold('a', 'b')
    sendAll(ends, 2)
    stage.network[first]('a', 'b')
    await stage.time.advance(1_000)
    t.is(ends.far.frames.length, 0)
    stage.network[first === 'release' ? 'restore' : 'release']('a', 'b')
    await stage.time.advance(220)
    t.deepEqual(numbersOf(ends.far), upTo(2))
  }
})

for (const [what, from, to] of [
  ['there', 'a', 'b'],
  ['back', 'b', 'a'],
] as const) {
  test(`a dial whose way ${what} is cut fails after dialTimeoutMs, unless that is restored before`, async (t) => {
    const stage = new Stage({ model: { ...EXACT, dialTimeoutMs: 3_000 } })
    await stage.link()
    stage.network.cut(from, to)
    const failed = t.throwsAsync(stage.dial('a', 'b'), { instanceOf: DialError, message: /no answer within 3000 ms/ })
    await stage.time.advance(2_999)
    const dials = stage.events.filter(({ kind }) => kind === 'dialled').length
    await stage.time.advance(1)
    await failed
    t.is(stage.events.filter(({ kind }) => kind === 'dialled').length, dials + 1)

    const later = stage.dial('a', 'b')
    await stage.time.advance(500)
    stage.network.restore(from, to)
    await stage.time.advance(1_500)
    t.is((await later).peer, 'sim://b')
  })
}

test('a dial to another network fails at once, and one without a listener after a round trip', async (t) => {
  const stage = new Stage({ model: EXACT })
  await stage.node('a')
  await t.throwsAsync(stage.dial('a', ''), { instanceOf: DialError, message: /not an address of this network/ })

  const nobody = t.throwsAsync(stage.dial('a', 'b'), {
    instanceOf: DialError,
    message: /no node listens at that address/,
  })
  await stage.time.advance(20)
  await nobody
})

test('the other side of an aborted dial is told', async (t) => {
  const stage = new Stage({ model: EXACT })
  await stage.link()
  const abort = new AbortController()
  const failed = t.throwsAsync(stage.dial('a', 'b', abort.signal), { instanceOf: DialError, message: /aborted/ })
  await stage.time.advance(15)
  abort.abort()
  await failed
  const far = stage.accepted('b')
  await stage.time.advance(20)

  t.deepEqual(far.endings, ['lost: the dial was aborted'])
})

test('closing a transport rejects its dials', async (t) => {
  const stage = new Stage({ model: EXACT })
  await stage.link()
  const failed = t.throwsAsync(stage.dial('a', 'b'), { instanceOf: DialError, message: /sim:\/\/a is closed/ })
  await stage.close('a')
  await failed
})

test('clog makes a direction much slower and keeps its order, until unclog', async (t) => {
  const stage = new Stage({ model: { ...EXACT, clogMs: 2_000 } })
  const ends = await stage.link()
  stage.network.clog('a', 'b')
  sendAll(ends, 20)
  await stage.time.advance(100)
  t.true(ends.far.frames.length < 20)
  await stage.time.advance(20_000)
  t.deepEqual(numbersOf(ends.far), upTo(20))

  stage.network.unclog('a', 'b')
  ends.near.link.send(numbered(20))
  await stage.time.advance(10)
  t.is(ends.far.frames.length, 21)
})

test('hold delays frames until release, which delivers them at once and in order', async (t) => {
  const stage = new Stage({ model: RANDOM_LATENCY })
  const ends = await stage.link()
  stage.network.hold('a', 'b')
  sendAll(ends, 50)
  await stage.time.advance(30_000)
  t.is(ends.far.frames.length, 0)

  stage.network.release('a', 'b')
  await stage.time.settle()
  t.deepEqual(numbersOf(ends.far), upTo(50))
})

test('reset loses all frames on their way, and the two sides learn of it at different times', async (t) => {
  const stage = new Stage({ model: RANDOM_LATENCY })
  const ends = await stage.link()
  sendAll(ends, 3)
  await stage.time.advance(100)
  const atMs = stage.time.clock.now()
  sendAll(ends, 5, 3)
  ends.far.link.send(numbered(1))
  stage.network.reset('b', 'a')
  t.true(ends.near.link.send(numbered(8)))
  await stage.time.advance(2_000)

  t.deepEqual([numbersOf(ends.far), numbersOf(ends.near)], [upTo(3), []])
  t.deepEqual([ends.near.endings, ends.far.endings], Array(2).fill(['lost: the connection was reset']))
  const told = stage.events.filter(({ kind }) => kind === 'unlinked').map((event) => event.atMs)
  t.true(told.length === 2 && told[0]! > atMs && told[1]! > told[0]!)
  t.deepEqual(stage.tally('a', 'b'), { sent: 9, received: 3, 'dropped: reset': 6 })
  t.false(ends.near.link.send(numbered(9)))
  t.deepEqual([ends.near.callsAfterEnd, ends.far.callsAfterEnd], [0, 0])
})

test('closing a broken link does not tell the other side', async (t) => {
  const stage = new Stage({ model: EXACT })
  const { near, far } = await stage.link()
  stage.network.reset('a', 'b')
  near.link.close('normal', 'enough')
  await stage.time.advance(100)

  t.deepEqual([near.endings, far.endings], [['normal: enough'], ['lost: the connection was reset']])
})

test('reset does not affect later links, nor those between other nodes', async (t) => {
  const stage = new Stage({ model: RANDOM_LATENCY })
  await stage.link()
  const bystander = await stage.link('a', 'c')
  stage.network.reset('a', 'b')
  const second = await stage.link()
  sendAll(second, 3)
  sendAll(bystander, 3)
  await stage.time.advance(2_000)

  t.deepEqual([numbersOf(second.far), numbersOf(bystander.far)], [upTo(3), upTo(3)])
  t.deepEqual([...second.far.endings, ...bystander.far.endings], [])
})

test('crash ends the links of a node for the others after a while, and tells nothing to its own side', async (t) => {
  const stage = new Stage({ model: RANDOM_LATENCY })
  const ends = await stage.link()
  const atMs = stage.time.clock.now()
  sendAll(ends, 5)
  stage.network.crash('b')
  ends.near.link.send(numbered(5))
  await stage.time.advance(1)
  t.deepEqual(ends.near.endings, [])
  await stage.time.advance(2_000)

  t.deepEqual(ends.near.endings, ['lost: sim://b died'])
  t.deepEqual([ends.far.frames, ends.far.endings], [[], []])
  t.deepEqual(stage.tally('a', 'b'), { sent: 6, 'dropped: crash': 6 })
  t.true(stage.events.at(-1)!.atMs > atMs + 1)
  t.false(ends.far.link.send(numbered(1)))
})

test('frames sent before a crash arrive, unless the news of the crash is faster', async (t) => {
  const counts = new Set<number>()
  for (let seed = 1; seed <= 40; seed++) {
    const stage = new Stage({ model: { ...RANDOM_LATENCY, detectMs: 0 } }, seed)
    const ends = await stage.link()
    sendAll(ends, 5)
    stage.network.crash('a')
    await stage.time.advance(1_000)
    const numbers = numbersOf(ends.far)
    t.deepEqual(numbers, upTo(numbers.length))
    t.deepEqual(ends.far.endings, ['lost: sim://a died'])
    const { received = 0, 'dropped: crash': dropped = 0 } = stage.tally('a', 'b')
    t.is(received + dropped, 5)
    counts.add(numbers.length)
  }
  t.true(counts.has(0) && counts.has(5) && counts.size > 2, [...counts].join())
})

test('a slow receiver gets the frames that were due before the news of a crash, and no later ones', async (t) => {
  const stage = new Stage({
    model: EXACT,
    faults: (from, _, n) => (from === 'a' && n === 2 ? { link: 'a>b', n, fault: 'delay', delayMs: 100 } : null),
  })
  const ends = await stage.link()
  stage.network.hold('a', 'b')
  sendAll(ends, 3)
  stage.network.crash('a')
  await stage.time.advance(1_000)
  stage.network.release('a', 'b')
  await stage.time.settle()

  t.deepEqual([numbersOf(ends.far), ends.far.endings], [[0], ['lost: sim://a died']])
})

test('a link that was closed before its node crashed ends as closed', async (t) => {
  const stage = new Stage({ model: { ...EXACT, detectMs: 50 } })
  const ends = await stage.link()
  sendAll(ends, 2)
  ends.near.link.close('normal', 'enough')
  stage.network.crash('a')
  await stage.time.advance(1_000)

  t.deepEqual([numbersOf(ends.far), ends.far.endings], [upTo(2), ['normal: enough']])
})

test('a cut delays the news of a crash, and loses the frames that waited for it', async (t) => {
  const stage = new Stage({ model: EXACT })
  const ends = await stage.link()
  sendAll(ends, 3)
  stage.network.cut('a', 'b')
  stage.network.crash('a')
  await stage.time.advance(60_000)
  t.deepEqual([ends.far.frames, ends.far.endings], [[], []])

  stage.network.heal()
  await stage.time.advance(220)
  t.deepEqual([ends.far.frames, ends.far.endings], [[], ['lost: sim://a died']])
})

test('a new transport can take the address of a crashed node, but not of a running one', async (t) => {
  const stage = new Stage({ model: EXACT })
  const ends = await stage.link()
  await t.throwsAsync(stage.node('b'), { instanceOf: AddressInUseError })
  stage.network.crash('b')
  stage.forget('b')
  const second = await stage.link()

  sendAll(second, 2)
  await stage.time.advance(100)
  t.deepEqual(numbersOf(second.far), upTo(2))
  t.deepEqual([second.near.endings, ends.near.endings], [[], ['lost: sim://b died']])
})

test('a crashed node dials no more, and its pending dials stay pending', async (t) => {
  const stage = new Stage({ model: EXACT })
  const { far } = await stage.link()
  let ended = false
  const end = (): void => {
    ended = true
  }
  stage.dial('a', 'b').then(end, end)
  stage.network.crash('a')
  await stage.time.advance(10_000)
  t.false(ended)
  t.is(stage.events.filter(({ kind }) => kind === 'linked').length, 2)
  t.deepEqual(far.endings, ['lost: sim://a died'])
  await t.throwsAsync(stage.dial('a', 'b'), { instanceOf: DialError, message: /sim:\/\/a is closed/ })
})

test('partition cuts the directions between groups, or only one of them, until heal', async (t) => {
  const stage = new Stage({ model: EXACT })
  const ab = await stage.link('a', 'b')
  const bc = await stage.link('b', 'c')
  const sendBoth = async (): Promise<number[]> => {
    for (const { near, far } of [ab, bc]) for (const end of [near, far]) end.link.send(numbered(1))
    await stage.time.advance(10)
    return [ab, bc].flatMap(({ near, far }) => [far.frames.splice(0).length, near.frames.splice(0).length])
  }
  stage.network.partition([['a', 'b'], ['c']])
  t.deepEqual(await sendBoth(), [1, 1, 0, 0])
  stage.network.heal()
  await stage.time.advance(220)
  t.deepEqual([bc.near.frames.splice(0).length, bc.far.frames.splice(0).length], [1, 1])

  stage.network.partition([['a'], ['b']], { oneWay: true })
  t.deepEqual(await sendBoth(), [0, 1, 1, 1])
})

test('heal also ends hold and clog', async (t) => {
  const stage = new Stage({ model: EXACT })
  const ends = await stage.link()
  stage.network.hold('a', 'b')
  stage.network.clog('b', 'a')
  stage.network.heal()
  sendAll(ends, 1)
  ends.far.link.send(numbered(1))
  await stage.time.advance(10)

  t.deepEqual([ends.far.frames.length, ends.near.frames.length], [1, 1])
})

test('datagrams are lost, duplicated and overtaken, and the counts add up', async (t) => {
  const model: LinkModel = {
    ...RANDOM_LATENCY,
    kind: 'datagram',
    lossPerMillion: 200_000,
    duplicatePerMillion: 100_000,
  }
  const stage = new Stage({ model })
  const ends = await stage.link()
  sendAll(ends, 1_000)
  await stage.time.advance(1_000)

  const counts = stage.tally('a', 'b')
  t.deepEqual(counts, { sent: 1_000, 'dropped: loss': 219, duplicated: 86, received: 867 })
  t.is(1_000 + counts.duplicated!, counts.received! + counts['dropped: loss']!)
  t.is(new Set(numbersOf(ends.far)).size, 1_000 - counts['dropped: loss']!)
  t.notDeepEqual(
    numbersOf(ends.far),
    numbersOf(ends.far).toSorted((a, b) => a - b),
  )
  t.is(ends.near.link.bufferedBytes, 0)
})

test('each copy of a datagram has bytes of its own', async (t) => {
  const stage = new Stage({ model: { ...EXACT, kind: 'datagram', duplicatePerMillion: 1_000_000 } })
  const { near, far } = await stage.link()
  const got: number[] = []
  far.onFrame = (bytes) => {
    got.push(bytes[3]!)
    bytes.fill(255)
  }
  near.link.send(numbered(7))
  await stage.time.advance(10)

  t.deepEqual(got, [7, 7])
})

test('cut loses datagrams, also those on their way', async (t) => {
  const stage = new Stage({ model: { ...EXACT, kind: 'datagram', capacityBytes: 10 } })
  const ends = await stage.link()
  sendAll(ends, 3)
  stage.network.cut('a', 'b')
  sendAll(ends, 2, 3)
  stage.network.restore('a', 'b')
  sendAll(ends, 1, 5)
  await stage.time.advance(10)

  t.deepEqual(numbersOf(ends.far), [5])
  t.deepEqual(stage.tally('a', 'b'), { sent: 6, 'dropped: cut': 5, received: 1 })
  t.deepEqual([ends.near.link.bufferedBytes, ends.near.drains], [0, 1])
})

test('corruption flips 1 to 3 bits of the copy, never of the sent frame', async (t) => {
  const stage = new Stage({ model: { ...EXACT, corruptPerMillion: 1_000_000 } })
  const { near, far } = await stage.link()
  const frame = new Uint8Array(16)
  for (const _ of upTo(500)) near.link.send(frame)
  near.link.send(new Uint8Array(0))
  await stage.time.advance(10)

  const flipped = far.frames.map((bytes) => bytes.reduce((sum, byte) => sum + countOnes(byte), 0))
  t.deepEqual([...new Set(flipped.slice(0, 500))].sort(), [1, 2, 3])
  t.is(far.frames[500]!.length, 0)
  t.true(frame.every((byte) => byte === 0))
  t.deepEqual(stage.tally('a', 'b'), { sent: 501, corrupted: 500, received: 501 })
})

test('connections break at a frame with the chance of the model', async (t) => {
  const stage = new Stage({ model: { ...EXACT, resetPerMillion: 10_000 } })
  const ends = await stage.link()
  for (let n = 0; ends.near.endings.length === 0; n++) {
    ends.near.link.send(numbered(n))
    await stage.time.advance(1)
  }
  await stage.time.advance(20)

  const { sent, received } = stage.tally('a', 'b')
  t.deepEqual(numbersOf(ends.far), upTo(received!))
  t.true(sent! > 20 && sent! < 1_000 && received! < sent!)
  t.deepEqual(ends.far.endings, ['lost: the connection was reset'])
})

test('listed faults apply to single frames, by their number in the whole run', async (t) => {
  const faults = new Map([
    [2, { link: 'a>b', n: 2, fault: 'delay', delayMs: 100 }],
    [4, { link: 'a>b', n: 4, fault: 'corrupt' }],
    [5, { link: 'a>b', n: 5, fault: 'duplicate' }],
    [7, { link: 'a>b', n: 7, fault: 'drop' }],
  ] as const)
  const stage = new Stage({
    model: EXACT,
    faults: (from, to, n) => (from === 'a' && to === 'b' ? (faults.get(n as 2) ?? null) : null),
  })
  const ends = await stage.link()
  sendAll(ends, 5)
  ends.far.link.send(numbered(1))
  await stage.time.advance(109)
  t.deepEqual([numbersOf(ends.far), numbersOf(ends.near)], [[0], [1]])
  await stage.time.advance(1)
  t.deepEqual(numbersOf(ends.far).slice(0, 3), [0, 1, 2])
  t.not(numbersOf(ends.far)[3], 3)
  t.is(ends.far.frames.length, 5)

  sendAll(ends, 3, 5)
  await stage.time.advance(20)
  t.deepEqual(ends.far.endings, ['lost: the connection was reset'])
  t.deepEqual(stage.tally('a', 'b'), {
    sent: 8,
    corrupted: 1,
    received: 5,
    'dropped: fault': 1,
    'dropped: reset': 2,
  })
})

test('listed faults lose and duplicate single datagrams, and leave the link open', async (t) => {
  const kinds = ['drop', 'duplicate', 'delay'] as const
  const stage = new Stage({
    model: { ...EXACT, kind: 'datagram' },
    faults: (from, _, n) => (from === 'a' && n <= 3 ? { link: 'a>b', n, fault: kinds[n - 1]! } : null),
  })
  const ends = await stage.link()
  sendAll(ends, 4)
  await stage.time.advance(10)
  t.deepEqual(numbersOf(ends.far), [1, 1, 3])
  await stage.time.advance(1_000)
  t.deepEqual(numbersOf(ends.far), [1, 1, 3, 2])
  t.deepEqual(stage.tally('a', 'b'), { sent: 4, 'dropped: fault': 1, duplicated: 1, received: 4 })
})

test('a model applies to one direction, to a node or to all, and the last that fits wins', async (t) => {
  const stage = new Stage({ model: EXACT })
  const slow = (minLatencyMs: number): LinkModel => ({ minLatencyMs, meanLatencyMs: minLatencyMs })
  stage.network.setModel(slow(20), 'a')
  stage.network.setModel(slow(30), undefined, 'c')
  stage.network.setModel(slow(40), 'b', 'a')
  const ab = await stage.link('a', 'b')
  const ac = await stage.link('a', 'c')
  for (const { near, far } of [ab, ac]) for (const end of [near, far]) end.link.send(numbered(1))
  const startMs = stage.time.clock.now()
  await stage.time.advance(100)
  const took = stage.events.filter(({ kind }) => kind === 'received')
  t.deepEqual(
    took.map(({ from, to, atMs }) => [from, to, atMs - startMs]),
    [
      ['c', 'a', 10],
      ['a', 'b', 20],
      ['a', 'c', 30],
      ['b', 'a', 40],
    ],
  )

  stage.network.setModel(slow(1))
  ac.near.link.send(numbered(2))
  await stage.time.advance(1)
  t.is(ac.far.frames.length, 2)
})

test('observe is called for each event in order', async (t) => {
  const stage = new Stage({ model: EXACT })
  const { near } = await stage.link()
  near.link.send(numbered(7))
  near.link.close('normal', 'enough')
  await stage.time.advance(10)

  t.deepEqual(
    stage.events.map(({ kind, from, to, link, n, sizeBytes, reason }) => [kind, from, to, link, n, sizeBytes, reason]),
    [
      ['linked', 'b', 'a', 1, 0, 0, ''],
      ['linked', 'a', 'b', 1, 0, 0, ''],
      ['dialled', 'a', 'b', 1, 0, 0, ''],
      ['sent', 'a', 'b', 1, 1, 4, ''],
      ['unlinked', 'a', 'b', 1, 0, 0, 'normal: enough'],
      ['received', 'a', 'b', 1, 1, 4, ''],
      ['unlinked', 'b', 'a', 1, 0, 0, 'normal: enough'],
    ],
  )
})

test('the clock of a network may differ from those of its nodes', async (t) => {
  const time = manualRuntime()
  // Time stands still for the nodes.
  const stopped = { ...time, clock: { ...time.clock, now: () => 0 } }
  const network = simulatedNetwork({ random: new SeededRandom(1), model: EXACT, clock: time.clock })
  const got: number[] = []
  const a = network.transport('a')
  const b = network.transport('b')
  await a.listen(() => {}, stopped)
  await b.listen((link) => link.open({ frame: ([n]) => got.push(n!), drain() {}, close() {} }), stopped)
  const dialled = a.dial('sim://b', new AbortController().signal)
  await time.advance(20)
  const link = await dialled
  link.send(Uint8Array.of(1))
  await time.advance(5)
  link.send(Uint8Array.of(2))
  await time.advance(5)
  t.deepEqual(got, [1])
  await time.advance(5)
  t.deepEqual(got, [1, 2])
})

test('simulatedNetwork rejects wrong options, models and names', (t) => {
  const random = new SeededRandom(1)
  const network = simulatedNetwork({ random })
  const misspelt = { random, modle: {} }
  const invalid = { instanceOf: InvalidOptionError }

  t.throws(() => simulatedNetwork(misspelt), { instanceOf: UnknownOptionError, message: /did you mean "model"/ })
  t.throws(() => simulatedNetwork({ random: 1 as never }), { ...invalid, message: /a random number generator/ })
  t.throws(() => simulatedNetwork({} as never), { ...invalid, message: /"random"/ })
  t.throws(() => network.transport('sim://a'), { ...invalid, message: /the name of a node/ })
  t.throws(() => network.cut('a', 'a>b'), invalid)
  t.throws(() => network.setModel({ lossPerMillion: 0.1 }), invalid)
  t.throws(() => network.setModel({ meanLatencyMs: 0.4 }), { ...invalid, message: /at least minLatencyMs \(0.5\)/ })
  t.throws(() => network.setModel({ longTail: { oneIn: 0, maxMs: 1 } }), invalid)
  t.throws(() => network.setModel({ longTail: { oneIn: 2 } as never }), { ...invalid, message: /"maxMs"/ })
  t.throws(() => network.setModel({ latencyMs: 2 } as LinkModel), { instanceOf: UnknownOptionError })
})

function countOnes(byte: number): number {
  return byte.toString(2).replaceAll('0', '').length
}

const LONG_TAIL: LinkModel = { minLatencyMs: 1, meanLatencyMs: 10, longTail: { oneIn: 50, maxMs: 100 }, detectMs: 20 }

/** The latency of each frame from a to b, in whole microseconds. */
function latenciesUs(stage: Stage): number[] {
  const sent = stage.events.filter(({ kind, from }) => kind === 'sent' && from === 'a')
  const received = new Map(stage.events.filter(({ kind }) => kind === 'received').map(({ n, atMs }) => [n, atMs]))
  return sent.flatMap(({ n, atMs }) => (received.has(n) ? [Math.round((received.get(n)! - atMs) * 1_000)] : []))
}

/** Sends a frame every 3 ms, so that it may arrive before the next one. */
async function stream(stage: Stage, ends: Ends, frames: number): Promise<void> {
  for (let n = 0; n < frames; n++) {
    ends.near.link.send(numbered(n))
    await stage.time.advance(3)
  }
  await stage.time.advance(5_000)
}

slowTest(
  'latencies are exponential above the minimum, with a tail, and the same integers on each engine',
  async (t) => {
    const stage = new Stage({ model: { ...LONG_TAIL, kind: 'datagram' } })
    const { near } = await stage.link()
    for (let n = 0; n < 10_000; n++) near.link.send(numbered(n))
    await stage.time.advance(200)

    const us = latenciesUs(stage).sort((a, b) => a - b)
    const at = (share: number): number => us[Math.floor(share * us.length)]!
    t.deepEqual(
      { least: us[0], median: at(0.5), p90: at(0.9), p99: at(0.99), most: us.at(-1), sum: us.reduce((a, b) => a + b) },
      { least: 1_000, median: 7_536, p90: 23_546, p99: 62_128, most: 138_827, sum: 110_612_615 },
    )
    t.true(us[0]! >= 1_000)
    // The mean is 9 ms above 1, and one frame in 50 takes 50 ms more on average.
    const mean = us.reduce((a, b) => a + b) / us.length
    t.true(Math.abs(mean - 11_000) < 250, `${mean}`)
  },
)

test('a frame of an ordered link takes its own latency, or arrives with the one before it', async (t) => {
  const datagrams = new Stage({ model: { ...LONG_TAIL, kind: 'datagram' } })
  const ordered = new Stage({ model: LONG_TAIL })
  for (const stage of [datagrams, ordered]) await stream(stage, await stage.link(), 300)
  const alone = latenciesUs(datagrams)

  let lastUs = 0
  const expected = alone.map((us, n) => {
    lastUs = Math.max(lastUs, n * 3_000 + us)
    return lastUs - n * 3_000
  })
  t.deepEqual(latenciesUs(ordered), expected)
})

test('equal seeds give equal runs, and others differ', async (t) => {
  const run = async (seed: number): Promise<unknown> => {
    const stage = new Stage({ model: { ...LONG_TAIL, kind: 'datagram', lossPerMillion: 100_000 } }, seed)
    await stream(stage, await stage.link(), 100)
    return stage.events
  }

  t.deepEqual(await run(1), await run(1))
  t.notDeepEqual(await run(1), await run(2))
})

test('removing one fault from a run changes no other random draw', async (t) => {
  const all = { lossPerMillion: 200_000, duplicatePerMillion: 200_000, corruptPerMillion: 200_000 }
  const run = async (model: LinkModel, disturb: (stage: Stage) => void = () => {}) => {
    const stage = new Stage({ model: { ...LONG_TAIL, kind: 'datagram', ...model } })
    const ends = await stage.link()
    disturb(stage)
    await stream(stage, ends, 200)
    const those = (what: string): number[] =>
      stage.events.flatMap(({ kind, from, n }) => (kind === what && from === 'a' ? [n] : []))
    return {
      lost: those('dropped'),
      doubled: those('duplicated'),
      corrupted: those('corrupted'),
      arrivals: stage.events.flatMap(({ kind, n, atMs }) =>
        kind === 'received' ? [`${n} at ${Math.round(atMs * 1_000)}`] : [],
      ),
    }
  }
  const before = await run(all)
  const noLoss = await run({ ...all, lossPerMillion: 0 })
  const noCopies = await run({ ...all, duplicatePerMillion: 0 })
  const intact = await run({ ...all, corruptPerMillion: 0 })

  t.true(before.lost.length > 20 && before.doubled.length > 20 && before.corrupted.length > 20)
  const still = new Set(noLoss.arrivals)
  t.true(before.arrivals.every((arrival) => still.has(arrival)))
  t.deepEqual([noCopies.lost, noCopies.corrupted], [before.lost, before.corrupted])
  t.deepEqual(intact, { ...before, corrupted: [] })
  // Nor do links between other nodes, and what happens to them.
  const elsewhere = await run(all, ({ network }) => {
    network.cut('c', 'd')
    network.restore('c', 'd')
    network.setModel({ lossPerMillion: 1 }, 'c')
  })
  t.deepEqual(elsewhere, before)
})

test('frames stay in order however the events of one instant are permuted', async (t) => {
  for (let seed = 1; seed <= 10; seed++) {
    const time = new ShuffledTime(new SeededRandom(seed))
    const network = simulatedNetwork({ random: new SeededRandom(seed), model: LONG_TAIL })
    const a = network.transport('a')
    const b = network.transport('b')
    const got: number[] = []
    await a.listen(() => {}, time)
    await b.listen((link) => {
      link.open({ frame: ([n]) => got.push(n!), drain() {}, close: (_, reason) => got.push(reason.length) })
    }, time)
    const dialled = a.dial('sim://b', new AbortController().signal)
    await time.run()
    const link = await dialled
    for (let n = 0; n < 200; n++) link.send(Uint8Array.of(n))
    link.close('normal', 'end')
    await time.run()

    t.deepEqual(got, [...Array(200).keys(), 3])
  }
})

/** Frames, time steps and faults, in any order. */
const step = fc.oneof(
  { weight: 6, arbitrary: fc.record({ send: fc.integer({ min: 1, max: 20 }), from: fc.constantFrom('near', 'far') }) },
  { weight: 4, arbitrary: fc.record({ advance: fc.integer({ min: 1, max: 60 }) }) },
  {
    weight: 3,
    arbitrary: fc.record({
      fault: fc.constantFrom('cut', 'restore', 'clog', 'unclog', 'hold', 'release', 'reset', 'partition', 'heal'),
      from: fc.constantFrom('near', 'far'),
    }),
  },
  {
    weight: 1,
    arbitrary: fc.record({ end: fc.constantFrom('close', 'crash', 'throw'), from: fc.constantFrom('near', 'far') }),
  },
)

test('an ordered link delivers a prefix of the sent frames, and all of them unless it broke', async (t) => {
  await fc.assert(
    fc.property(fc.array(step, { maxLength: 25 }), fc.nat(1_000), async (steps, seed) => {
      const stage = new Stage({ model: { ...LONG_TAIL, clogMs: 100 } }, seed)
      const ends = await stage.link()
      const sent = { near: 0, far: 0 }
      let isWhole = true
      for (const what of steps) {
        if ('advance' in what) await stage.time.advance(what.advance)
        else if ('send' in what) {
          for (let i = 0; i < what.send; i++) ends[what.from as 'near'].link.send(numbered(sent[what.from as 'near']++))
        } else if ('fault' in what) {
          apply(stage, what.fault, what.from === 'near')
          if (what.fault === 'reset') isWhole = false
        } else {
          isWhole = false
          end(stage, ends, what.end, what.from as 'near')
        }
        if (!addsUp(stage)) return false
      }
      stage.network.heal()
      await stage.time.advance(10_000)
      const atFar = numbersOf(ends.far)
      const atNear = numbersOf(ends.near)
      const inOrder = [atFar, atNear].every((numbers) => numbers.every((n, i) => n === i))
      const complete = !isWhole || (atFar.length === sent.near && atNear.length === sent.far)
      const once = [ends.near, ends.far].every(
        ({ endings, callsAfterEnd }) => endings.length <= 1 && callsAfterEnd === 0,
      )
      return inOrder && complete && once && addsUp(stage) && stage.network.inFlight === 0
    }),
    { numRuns: times(40, 150), seed: 7 },
  )
  t.pass()
})

test('a datagram link delivers each frame as often as it was sent and duplicated, less the lost ones', async (t) => {
  await fc.assert(
    fc.property(fc.array(step, { maxLength: 25 }), fc.nat(1_000), async (steps, seed) => {
      const model: LinkModel = { ...LONG_TAIL, kind: 'datagram', lossPerMillion: 100_000, duplicatePerMillion: 100_000 }
      const stage = new Stage({ model }, seed)
      const ends = await stage.link()
      let sent = 0
      for (const what of steps) {
        if ('advance' in what) await stage.time.advance(what.advance)
        else if ('send' in what) for (let i = 0; i < what.send; i++) ends.near.link.send(numbered(sent++))
        else if ('fault' in what) apply(stage, what.fault, what.from === 'near')
        if (!addsUp(stage)) return false
      }
      stage.network.heal()
      await stage.time.advance(20_000)
      const copies = new Array<number>(sent).fill(1)
      for (const { kind, from, bytes } of stage.events) {
        if (from !== 'a' || bytes === null) continue
        const n = new DataView(bytes.buffer).getUint32(0)
        copies[n]! += kind === 'duplicated' ? 1 : kind === 'dropped' ? -1 : 0
      }
      const got = new Array<number>(sent).fill(0)
      for (const n of numbersOf(ends.far)) got[n]!++
      return String(got) === String(copies) && ends.near.link.bufferedBytes === 0 && addsUp(stage)
    }),
    { numRuns: times(20, 60), seed: 8 },
  )
  t.pass()
})

function apply({ network }: Stage, fault: string, isThere: boolean): void {
  const [from, to] = isThere ? ['a', 'b'] : ['b', 'a']
  if (fault === 'heal') network.heal()
  else if (fault === 'partition') network.partition([[from!], [to!]])
  else network[fault as 'cut'](from!, to!)
}

function end(stage: Stage, ends: Ends, how: string, side: 'near' | 'far'): void {
  if (how === 'close') ends[side].link.close('normal', 'enough')
  else if (how === 'crash') stage.network.crash(side === 'near' ? 'a' : 'b')
  else {
    ends[side].onFrame = () => {
      throw new Error('handler bug')
    }
  }
}

/** Each sent or duplicated frame was received or dropped, or is on its way. */
function addsUp({ events, network }: Stage): boolean {
  let open = 0
  for (const { kind } of events) {
    if (kind === 'sent' || kind === 'duplicated') open++
    else if (kind === 'received' || kind === 'dropped') open--
  }
  return open === network.inFlight
}

/** Manual time that runs the events of one instant in any order. */
class ShuffledTime implements Runtime {
  readonly random: SeededRandom
  readonly ids = manualRuntime().ids
  readonly clock = { now: () => this.#nowMs, wall: () => 0 }
  readonly scheduler = {
    defer: (task: () => void) => void this.#add(0, task),
    yield: (task: () => void) => void this.#add(0, task),
    after: (delayMs: number, task: () => void) => this.#add(delayMs, task),
  }
  #nowMs = 0
  #events: { atMs: number; task: () => void }[] = []

  constructor(random: SeededRandom) {
    this.random = random
  }

  async run(): Promise<void> {
    while (this.#events.length > 0) {
      const atMs = Math.min(...this.#events.map((event) => event.atMs))
      const due = this.#events.filter((event) => event.atMs === atMs)
      const next = due[this.random.below(due.length)]!
      this.#remove(next)
      this.#nowMs = atMs
      next.task()
      await Promise.resolve()
    }
  }

  #add(delayMs: number, task: () => void): Cancellable {
    const event = { atMs: Math.round((this.#nowMs + delayMs) * 1_000) / 1_000, task }
    this.#events.push(event)
    return { cancel: () => this.#remove(event) }
  }

  #remove(event: object): void {
    this.#events = this.#events.filter((other) => other !== event)
  }
}

transportContract(test, 'simulated', () => {
  const network = simulatedNetwork({
    random: new SeededRandom(1),
    model: { minLatencyMs: 0.2, meanLatencyMs: 1, longTail: { oneIn: 10, maxMs: 5 }, reconnectMs: 2, detectMs: 2 },
  })
  const drive = new Drive(manualRuntime())
  const transport = (name: string) => drive.transport(network.transport(name))
  return {
    server: transport('server'),
    client: transport('client'),
    nobody: 'sim://nobody',
    rival: (address) => transport(address.slice('sim://'.length)),
  }
})

const nodes = (size: number): string[] => Array.from({ length: size }, (_, i) => `n${i + 1}`)

/** The nodes that a node receives from, itself included, with these directions cut. */
function sendersTo(to: string, names: readonly string[], cuts: readonly Direction[]): string[] {
  return names.filter((from) => !cuts.some(([a, b]) => a === from && b === to))
}

test('partitionOf cuts all directions between groups, and none within them', (t) => {
  const cuts = partitionOf([['n1', 'n2'], ['n3'], ['n4', 'n5']])

  t.is(cuts.length, 2 * (2 * 1 + 2 * 2 + 1 * 2))
  t.deepEqual(sendersTo('n1', nodes(6), cuts), ['n1', 'n2', 'n6'])
  t.deepEqual(sendersTo('n3', nodes(6), cuts), ['n3', 'n6'])
  t.deepEqual(sendersTo('n6', nodes(6), cuts), nodes(6))
})

test('partitionOf with oneWay cuts only the directions to later groups', (t) => {
  t.deepEqual(partitionOf([['n1'], ['n2', 'n3']], { oneWay: true }), [
    ['n1', 'n2'],
    ['n1', 'n3'],
  ])
})

test('partitionOf rejects a name in two groups', (t) => {
  t.throws(() => partitionOf([['n1', 'n2'], ['n2']]), { instanceOf: InvalidOptionError, message: /"n2"/ })
})

test('isolationOf cuts one node off, with oneWay only its own messages', (t) => {
  const both = isolationOf('n2', nodes(3))
  const oneWay = isolationOf('n2', nodes(3), { oneWay: true })

  t.deepEqual(sendersTo('n2', nodes(3), both), ['n2'])
  t.deepEqual(sendersTo('n1', nodes(3), both), ['n1', 'n3'])
  t.deepEqual(sendersTo('n2', nodes(3), oneWay), nodes(3))
  t.deepEqual(sendersTo('n1', nodes(3), oneWay), ['n1', 'n3'])
})

test('bridgeOf connects two halves through the middle node only', (t) => {
  const cuts = bridgeOf(nodes(5))

  t.deepEqual(sendersTo('n1', nodes(5), cuts), ['n1', 'n2', 'n3'])
  t.deepEqual(sendersTo('n5', nodes(5), cuts), ['n3', 'n4', 'n5'])
  t.deepEqual(sendersTo('n3', nodes(5), cuts), nodes(5))
})

test('majoritiesRingOf lets each node hear a majority with itself, and no two the same one', (t) => {
  for (let size = 3; size <= 9; size++) {
    const names = nodes(size)
    const cuts = majoritiesRingOf(names)
    const heard = names.map((name) => sendersTo(name, names, cuts))

    t.true(heard.every((some, i) => some.length === (size >> 1) + 1 && some.includes(names[i]!)))
    t.is(new Set(heard.map(String)).size, size)
  }
  // With an odd majority either both directions are cut or none.
  const cuts = majoritiesRingOf(nodes(5)).map(String)
  t.true(majoritiesRingOf(nodes(5)).every(([from, to]) => cuts.includes(String([to, from]))))
})
