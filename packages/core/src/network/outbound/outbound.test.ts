import { slowTest, times } from '@troupe/test-tools/slow-suite'
import test from 'ava'
import * as fc from 'fast-check'
import { Cbor } from '../../codec/cbor.ts'
import type { Encoded } from '../../codec/encoded.ts'
import { encodePayload } from '../../codec/encoded.ts'
import { MalformedFrameError } from '../../host/errors.ts'
import { manualRuntime } from '../../host/manual.ts'
import { TimerQueue } from '../../host/timer-queue.ts'
import { UnawaitedAsks } from '../../kernel/ask/answer.ts'
import { PendingOffer } from '../../kernel/ask/offer.ts'
import { type Asked, PendingAsk } from '../../kernel/ask/pending-ask.ts'
import { GoneTarget, LocalRef } from '../../kernel/cell/local-ref.ts'
import { LocalSystem } from '../../system/local-system.ts'
import { checkSystemOptions } from '../../system-options.ts'
import { ClientLoad, CreditLedger } from '../inbound/credit.ts'
import { Traffic } from '../peers/peer.ts'
import { NODE_BUDGET_BYTES } from '../wire/budget.ts'
import { LARGE_PORTIONS } from '../wire/dialect.ts'
import { type Envelope, Kind, payloadOf, ReceivedNames, SentNames, type SystemEnvelope } from '../wire/envelopes.ts'
import { decodeBatch } from '../wire/read.ts'
import { encodeBatch } from '../wire/write.ts'
import { ChunkSender, Reassembly } from './chunks.ts'
import { Lanes, WINDOW_MESSAGES } from './lanes.ts'
import { Backlog, OutgoingAnswer, OutgoingMessage } from './messages.ts'
import { OpenFrame, OpenFrames } from './next-frame.ts'
import { Offers } from './offers.ts'
import { SendQueue } from './send-queue.ts'
import { MAX_BACKLOG, SystemLog } from './system-log.ts'

const cbor = new Cbor()
const system = new LocalSystem(checkSystemOptions({ name: 'a', log: false }))
const ref = new LocalRef<never>(new GoneTarget(system, 7, '/user/x'))
const MOST = 128 * 1024

/** A frame that encodes refs, too. */
function openBatch(): OpenFrame {
  const batch = new OpenFrame()
  batch.takenFor({ hasReleased: false }, cbor)
  return batch
}

function decoded(payload: Encoded): unknown {
  return cbor.decodePart(payload, () => ref)
}

/** Names 0 and 1 were sent before. */
function link(): SentNames {
  const names = new SentNames()
  names.wrote('put', 3)
  names.wrote('get', 3)
  return names
}

function target(path: string): Asked {
  return { toString: () => path } as Asked
}

function tell(
  to: number,
  name: string,
  payload: unknown,
): Extract<Envelope, readonly [typeof Kind.tell, ...unknown[]]> {
  return [Kind.tell, to, name, encodePayload(cbor, payload, name)]
}

const told = fc.record({
  to: fc.oneof(fc.nat(30), fc.nat(2 ** 31)),
  name: fc.constantFrom('put', 'get'),
  payload: fc.oneof(
    fc.jsonValue(),
    fc.jsonValue().map((value) => ({ value, replyTo: ref })),
    fc.integer({ min: 0, max: 3_000 }).map((length) => 'lorem ipsum é '.repeat(300).slice(0, length)),
  ),
})

test('a tell has the same bytes in the next frame as one from the queue', async (t) => {
  const batch = openBatch()
  await fc.assert(
    fc.property(fc.array(told, { minLength: 1, maxLength: 12 }), fc.nat(70_000), (messages, acknowledged) => {
      const names = link()
      const taken = messages.filter(({ to, name, payload }) => {
        const { sizeBytes } = batch.frame
        const bytes = batch.tell(to, target('/a'), names.numberOf(name), payload, MOST)
        if (bytes < 0) t.is(batch.frame.sizeBytes, sizeBytes)
        return bytes >= 0
      })
      if (taken.length === 0) return
      const envelopes = taken.map(({ to, name, payload }) => tell(to, name, payload))
      t.is(hex(batch.close(acknowledged)), hex(encodeBatch(envelopes, link(), acknowledged)))
    }),
    { numRuns: times(50, 200) },
  )
})

/** A pending ask. */
function asked(timeoutMs: number): PendingAsk {
  return new PendingAsk(target('/a'), 'get', timeoutMs)
}

test('asks and answers have the same bytes in the next frame as those from the queue, and asks count as sent with it', async (t) => {
  const batch = openBatch()
  const numbers = fc.oneof(fc.nat(300), fc.nat(2 ** 32 - 1))
  await fc.assert(
    fc.property(fc.array(fc.tuple(told, numbers, numbers), { minLength: 1, maxLength: 12 }), (entries) => {
      const asks: PendingAsk[] = []
      const envelopes = entries.flatMap(([{ to, name, payload }, correlation, leftMs]): Envelope[] => {
        const number = link().numberOf(name)
        const encoded = encodePayload(cbor, payload, name)
        const pending = asked(leftMs)
        const isAsked = batch.tell(to, target('/a'), number, payload, MOST, pending, correlation) >= 0
        if (isAsked) asks.push(pending)
        const isAnswered = batch.reply(correlation, payload, MOST, { target: '/a', message: name })
        return [
          ...(isAsked ? [[Kind.ask, to, name, encoded, correlation, leftMs] as const] : []),
          ...(isAnswered ? [[Kind.reply, correlation, encoded] as const] : []),
        ]
      })
      if (envelopes.length === 0) return
      t.false(asks.some(({ sent }) => sent))
      t.is(hex(batch.close(0)), hex(encodeBatch(envelopes, link(), 0)))
      t.true(asks.every(({ sent }) => sent))
    }),
    { numRuns: times(50, 200) },
  )
})

test('an ask that times out before its frame is sent has no time left there, and was never sent', (t) => {
  const batch = new OpenFrame()
  for (const leftMs of [1, 23, 24, 255, 256, 5_000, 65_536, 2 ** 31]) {
    const over = asked(leftMs)
    const open = asked(leftMs)
    batch.tell(1, target('/a'), 0, 'over', MOST, over, 7)
    batch.tell(1, target('/a'), 0, 'open', MOST, open, 8)
    over.settle('answered by somebody else')

    const left = decodeBatch(batch.close(0), link().mirrored()).map((envelope) => envelope[5])

    t.deepEqual(left, [0, leftMs])
    t.deepEqual([over.sent, open.sent], [false, true])
  }
})

test('asks and answers of a lost link come back with their askers', (t) => {
  const batch = openBatch()
  const pending = asked(5_000)
  const question = { target: '/user/b', message: 'get' }
  batch.tell(1, target('/a'), 0, ['told by', ref], MOST)
  batch.reply(3, 'answer', MOST, question)
  batch.tell(2, target('/b'), 1, 'asked', MOST, pending, 9)

  const [told, answer, ask] = batch.takeBack(link(), decoded)

  t.like(told, { payload: ['told by', ref], pending: null })
  t.like(answer, { question })
  t.like(ask, { payload: 'asked', to: 2, pending })
  t.is((ask as OutgoingMessage).target.toString(), '/b')
  t.false(pending.sent)
  t.true(batch.frame.isEmpty)
})

test('a frame uses the rest of its block, and the next block is larger', (t) => {
  const batch = new OpenFrame()
  const most = [0, 0, 0, 0].map(() => {
    let count = 0
    while (count < 64 && batch.tell(1, target('/a'), 0, 'x'.repeat(1_000), MOST) > 0) count++
    t.is(decodeBatch(batch.close(0), link().mirrored()).length, count)
    return count
  })
  t.true(most[0]! > 8 && most[0]! < 16 && most[1]! > most[0]! && most[3] === 64, String(most))
})

test('a payload that is not encodable, is too large, or sends another message is left to the queue without a trace', (t) => {
  const batch = new OpenFrame()
  const inner = new OpenFrame()
  const nosy = {
    get text() {
      return inner.tell(1, target('/b'), 0, 'inner', MOST) < 0 ? 'left to the queue' : 'sent first'
    },
  }
  for (const odd of [() => {}, nosy, 'x'.repeat(MOST + 1), { inside: 'x'.repeat(1_001) }]) {
    t.true(batch.tell(1, target('/a'), 0, odd, 1_000) < 0)
    t.true(batch.frame.isEmpty)
    t.true(batch.tell(1, target('/a'), 0, 1, 1_000) > 0)
    t.true(batch.tell(1, target('/a'), 0, odd, 1_000) < 0)
    t.is(decodeBatch(batch.close(0), link().mirrored()).length, 1)
  }
  t.true(inner.frame.isEmpty)
})

test('messages in the next frame of a lost link come back, and go before all waiting ones', (t) => {
  const batch = new OpenFrame()
  const traffic = new Traffic()
  const queue = new SendQueue(traffic, () => NODE_BUDGET_BYTES, { yield() {} })
  queue.setPortions(LARGE_PORTIONS)
  const targets = [target('/user/a'), target('/user/b')]
  for (let i = 0; i < 6; i++) {
    const to = i % 3 === 2 ? 2 : 1
    const lane = queue.freeLane(to)!
    queue.countSent(lane, batch.tell(to, targets[to - 1]!, i % 2, { i }, MOST))
  }
  const late = tell(1, 'put', { i: 6 })
  t.true(queue.push(new OutgoingMessage(late, late[3].end - late[3].start, { i: 6 }, targets[0]!, null)))
  t.is(queue.freeLane(2), null)
  t.is(traffic.sent, 6)

  const messages = batch.takeBack(link(), decoded) as OutgoingMessage[]
  queue.requeue(messages)
  t.is(traffic.sent, 0)
  t.deepEqual(
    messages.map(({ to, name, payload, target: at }) => [to, name, payload, at.toString()]),
    [0, 1, 2, 3, 4, 5].map((i) => [
      ...(i % 3 === 2 ? [2] : [1]),
      i % 2 === 0 ? 'put' : 'get',
      { i },
      i % 3 === 2 ? '/user/b' : '/user/a',
    ]),
  )
  t.is(queue.backlog.messages, 7)
  t.is(queue.lanes.of(1).sent, 0)

  const next: Envelope[] = []
  queue.takeBatch(next)
  const arrived = decodeBatch(encodeBatch(next, new SentNames()), new ReceivedNames())
  const numbers = arrived.map((envelope) => cbor.decodePart((envelope as typeof late)[3], () => t.fail() as never))
  t.deepEqual(
    numbers,
    [0, 1, 2, 3, 4, 5, 6].map((i) => ({ i })),
  )
  t.is(queue.backlog.messages, 0)
  t.is(traffic.sent, 7)
})

test('the memory of frames is written again only after all of them have left, and never if parts are kept', (t) => {
  const batches = new OpenFrames()
  const one = { hasReleased: false }
  const other = { hasReleased: false }
  const sent = (way: { hasReleased: boolean }): Uint8Array => {
    const batch = batches.take(way, null)!
    batch.tell(1, target('/a'), 0, 'text', MOST)
    const frame = batch.close(0)
    batches.giveBack(batch)
    return frame
  }
  const first = sent(one)
  t.not(sent(one).byteOffset, first.byteOffset)
  one.hasReleased = true
  t.is(sent(one).byteOffset, first.byteOffset)

  // The frame of the other link has not left.
  one.hasReleased = false
  sent(other)
  one.hasReleased = true
  t.not(sent(one).byteOffset, first.byteOffset)
  t.not(sent(one).byteOffset, first.byteOffset)

  const batch = new OpenFrame()
  batch.takenFor(one, null)
  batch.tell(1, target('/a'), 0, 'kept', MOST)
  const [kept] = batch.takeBack(link(), decoded) as OutgoingMessage[]
  batch.takenFor(one, null)
  batch.tell(1, target('/a'), 0, 'over', MOST)
  batch.close(0)
  t.is(
    cbor.decodePart(kept!.envelope[3], () => t.fail() as never),
    'kept',
  )
})

test('a message is queued if its receiver has no credit, or others wait for it', (t) => {
  const queue = new SendQueue(new Traffic(), () => NODE_BUDGET_BYTES, { yield() {} })
  queue.setPortions(LARGE_PORTIONS)
  for (let i = 0; i < 4_096; i++) queue.countSent(queue.freeLane(1)!, 10)
  t.is(queue.freeLane(1), null)
  t.not(queue.freeLane(2), null)
  queue.lanes.credit(1, 512, 5_120)
  t.not(queue.freeLane(1), null)

  const large = tell(1, 'put', 'x'.repeat(200_000))
  queue.push(new OutgoingMessage(large, 200_003, '', target('/a'), null))
  queue.takeBatch([])
  t.is(queue.freeLane(1), null)
  t.not(queue.freeLane(2), null)
})

test('messages are queued while the maximum of frames is being written', (t) => {
  const batches = new OpenFrames()
  const way = { hasReleased: true }
  const open = Array.from({ length: 8 }, () => batches.take(way, null))
  t.true(open.every((batch) => batch !== null))
  t.is(batches.take(way, null), null)
  batches.giveBack(open[3]!)
  t.is(batches.take(way, null), open[3]!)
})

/** For comparisons: `deepEqual` treats each byte as a property. */
function hex(bytes: Uint8Array): string {
  return Buffer.from(bytes).toString('hex')
}

slowTest('a lost link reports each of 200,000 waiting answers', (t) => {
  const queue = new SendQueue(new Traffic(), () => NODE_BUDGET_BYTES, { yield() {} })
  const question = { target: '/user/x', message: 'get' }
  for (let i = 0; i < 200_000; i++) queue.pushAnswer([Kind.failure, i, 'handler', '', '', null], 0, question)

  t.is(queue.disconnected().questions.length, 200_000)
  t.is(queue.backlog.keptBytes, 0)
})

slowTest('waiting answers count by their size in memory: 700,000 empty ones are too many', (t) => {
  const queue = new SendQueue(new Traffic(), () => NODE_BUDGET_BYTES, { yield() {} })
  const question = { target: '/user/x', message: 'get' }
  const answer = [Kind.failure, 1, 'handler', '', '', null] as const
  for (let i = 0; i < 700_000; i++) queue.pushAnswer(answer, 0, question)

  t.true(queue.backlog.answersOverflow)
})

const MAX_WAITING = 65_536
const payload = { bytes: Uint8Array.of(0xf6), start: 0, end: 1 }

slowTest('messages go to 65,536 actors of a peer without credit; one more waits until it gives some', (t) => {
  const queue = new SendQueue(new Traffic(), () => NODE_BUDGET_BYTES, { yield() {} })
  queue.setPortions(LARGE_PORTIONS)
  const push = (to: number): boolean => {
    const isTaken = queue.push(new OutgoingMessage([Kind.tell, to, 'm', payload], 1, null, {} as never, null))
    const batch: Envelope[] = []
    queue.takeBatch(batch)
    return isTaken && batch.length === 1
  }
  for (let to = 1; to <= MAX_WAITING; to++) if (!push(to)) return t.fail(`${to} is turned down`)

  t.false(push(MAX_WAITING + 1))
  t.false(push(MAX_WAITING + 2))
  t.true(push(7))
  queue.lanes.credit(1, 1, 1)
  const batch: Envelope[] = []
  queue.takeBatch(batch)
  t.deepEqual(
    batch.map(([, to]) => to),
    [MAX_WAITING + 1],
  )
  t.is(queue.backlog.messages, 1)
})

test('the messages of a peer count by their size in memory, up to its budget and 32 MiB (law 19)', (t) => {
  const timers = { after: () => ({ cancel: () => {} }) }
  const stuck = { enqueue: () => true }
  // One payload is large on the wire. The other has 16,384 empty maps, which take a megabyte.
  for (const [payloadBytes, objects] of [
    [1024 * 1024, 0],
    [16 * 1024, 16 * 1024 - 256],
  ]) {
    const ledger = new CreditLedger({ dispatcher: {}, timers } as never, () => {})
    let to = 0
    while (!ledger.isFullFor(++to)) ledger.queued(ledger.received(to, payloadBytes), payloadBytes, objects, stuck, true)
    t.is(to, 290)
  }
})

test('messages to more than 65,536 actors without credit are malformed', (t) => {
  const timers = { after: () => ({ cancel: () => {} }) }
  const ledger = new CreditLedger({ dispatcher: {}, timers } as never, () => {})
  ledger.connected(false)
  for (let to = 1; to <= MAX_WAITING; to++) ledger.received(to, 1)

  t.throws(() => ledger.received(MAX_WAITING + 1, 1), { code: 'MALFORMED_FRAME', message: /65,536 actors/ })
})

test('a client that announces its stop may exceed its window for 30 s, however often it does so', (t) => {
  let nowMs = 0
  const ledger = new CreditLedger({ dispatcher: {}, timers: { nowMs: () => nowMs } } as never, () => {})
  ledger.countWith(new ClientLoad(2 ** 30))
  ledger.received(1, 2 ** 25)
  ledger.finishing()
  nowMs = 29_000
  t.notThrows(() => ledger.received(1, 1))

  nowMs = 30_000
  ledger.finishing()
  t.throws(() => ledger.received(1, 1), { code: 'MALFORMED_FRAME' })
})

test('credit for messages to thousands of actors is sent within a second', (t) => {
  let isDue = false
  const timers = { after: () => ({ cancel: () => {} }) }
  const ledger = new CreditLedger({ dispatcher: {}, timers } as never, () => {
    isDue = true
  })
  ledger.connected(false)
  const send = (to: number): void => ledger.queued(ledger.received(to, 1), 1, 0, null, false)
  for (let to = 1; to < MAX_WAITING / 8; to++) send(to)
  t.false(isDue)
  send(MAX_WAITING / 8)

  t.true(isDue)
  t.is(ledger.take().length, MAX_WAITING / 8 + 1)
})

test('credit for 512 messages, 512 KiB or 64 actors gets a frame of its own', (t) => {
  for (const [actors, messages, sizeBytes] of [
    [1, 512, 1],
    [8, 64, 1],
    [64, 1, 1],
    [1, 1, 512 * 1024],
  ] as const) {
    let restOver: () => void = () => {}
    let asked = 0
    const timers = {
      after: (_: number, task: () => void) => {
        restOver = task
        return { cancel: () => {} }
      },
    }
    const ledger = new CreditLedger({ dispatcher: {}, timers } as never, () => void asked++)
    ledger.connected(false)
    ledger.take()
    for (let to = 1; to <= actors; to++) {
      t.false(ledger.isUrgent)
      for (let i = 0; i < messages; i++) ledger.queued(ledger.received(to, sizeBytes)!, sizeBytes, 0, null, false)
      restOver()
    }
    t.true(ledger.isUrgent)
    t.is(asked, 1)
    t.is(ledger.take().length, actors)
    t.false(ledger.isUrgent)
  }
})

test('credit with a positive and a negative number is malformed', (t) => {
  const lane = new Lanes().of(1)
  lane.countSent(10)
  lane.countSent(10)
  lane.disconnected()

  t.false(lane.credit(-1, 5))
  t.false(lane.credit(1, -5))
  t.true(lane.credit(-1, -5))
  lane.forgetEarlier()
  t.deepEqual([lane.sent, lane.sentBytes], [1, 5])
})

const unawaited = new UnawaitedAsks(
  () => ({ cancel() {} }),
  () => {},
)
const nowhere = { toString: () => '/user/x', unawaited }
const none = { bytes: Uint8Array.of(0xf6), start: 0, end: 1 }
const message = (to: number) => new OutgoingMessage([Kind.tell, to, 'm', none], 1, null, {} as never, null)

function stage() {
  const queue = new SendQueue(new Traffic(), () => NODE_BUDGET_BYTES, { yield() {} })
  queue.setPortions(LARGE_PORTIONS)
  const offers = new Offers(
    queue,
    { timers: { nowMs: () => 0 } },
    () => false,
    () => {},
  )
  const offer = (to: number): PendingOffer => {
    const pending = new PendingOffer(nowhere, 'm', 1_000)
    offers.add(message(to), pending)
    return pending
  }
  const send = (to: number): void => {
    queue.push(message(to))
    queue.takeBatch([])
  }
  return { queue, offers, offer, send }
}

test('an offer waits for the credit of its actor, and does not delay others', (t) => {
  const { queue, offers, offer, send } = stage()
  for (let i = 0; i < WINDOW_MESSAGES; i++) send(1)

  const waiting = offer(1)
  const other = offer(2)
  t.deepEqual([waiting.settled, other.settled], [false, true])
  queue.lanes.credit(1, 1, 1)
  offers.admit()

  t.true(waiting.settled)
})

test('messages to an actor are still counted after its last offer was given up', async (t) => {
  const { queue, offers, offer, send } = stage()
  for (let i = 0; i < WINDOW_MESSAGES; i++) send(1)
  const givenUp = offer(1)
  givenUp.reject('aborted')
  await t.throwsAsync(givenUp.queued, { code: 'OFFER_NOT_QUEUED' })
  queue.lanes.credit(1, WINDOW_MESSAGES, WINDOW_MESSAGES)
  send(1)

  offers.admit()

  t.notThrows(() => queue.lanes.credit(1, 1, 1))
})

const PIECE = 56 * 1024
const MIB = 1024 * 1024

function started(): { reassembly: Reassembly; stuck: string[]; time: ReturnType<typeof manualRuntime> } {
  const time = manualRuntime(1)
  const stuck: string[] = []
  const timers = new TimerQueue(time.clock, time.scheduler)
  return { reassembly: new Reassembly(timers, (why) => stuck.push(why)), stuck, time }
}

test('the buffers of a payload grow with what has arrived, and add up to a third more than its size', (t) => {
  for (const totalBytes of [200_000, MIB / 4 + 2_000, MIB + 2_000, 3_000_000, 16 * MIB]) {
    const { reassembly } = started()
    const arrivedAtSize = new Map()
    for (let at = 0; at + 1_000 < totalBytes; at += 1_000) {
      reassembly.whole(piece(0, totalBytes, at, 1_000))
      if (!arrivedAtSize.has(reassembly.heldBytes)) arrivedAtSize.set(reassembly.heldBytes, at + 1_000)
    }
    for (const [size, arrived] of arrivedAtSize) t.true(size <= Math.max(MIB / 4, 4 * arrived))
    t.true([...arrivedAtSize.keys()].reduce((sum, size) => sum + size) <= 1.34 * totalBytes, `${totalBytes} bytes`)
  }
})

function piece(stream: number, total: number, offset: number, length: number): Envelope {
  return [Kind.chunk, stream, total, offset, { bytes: new Uint8Array(length), start: 0, end: length }]
}

function answer(number: number, length: number): OutgoingAnswer {
  // With other bytes around it, as payloads have.
  const bytes = Uint8Array.from({ length: length + 5 }, (_, i) => (i * 7 + number) % 251)
  const question = { target: '/user/x', message: 'get' }
  return new OutgoingAnswer([Kind.reply, number, { bytes, start: 3, end: 3 + length }], length, question)
}

function bytesOf(envelope: Envelope): string {
  const { bytes, start, end } = payloadOf(envelope)!
  return Buffer.from(bytes.subarray(start, end)).toString('latin1')
}

slowTest('four large messages at a time are sent in pieces, in turns, and arrive equal', async (t) => {
  const sizes = fc.array(fc.integer({ min: PIECE + 1, max: 9 * PIECE }), { minLength: 1, maxLength: 7 })
  await fc.assert(
    fc.property(sizes, (lengths) => {
      const { reassembly } = started()
      const chunks = new ChunkSender(new Lanes(), new Backlog(new Traffic()))
      const sent = lengths.map((length, i) => answer(i, length))
      const whole: Envelope[] = []
      const open = new Set<unknown>()
      for (const item of sent) chunks.add(item)
      for (let frame: Envelope[] = []; !chunks.isIdle; frame = []) {
        const done = chunks.take(frame, PIECE, (item) => open.add(item))
        t.true(open.size <= 4)
        if (done !== null) open.delete(done)
        for (const envelope of frame) {
          const arrived = reassembly.whole(envelope)
          if (arrived !== null) whole.push(arrived)
        }
        reassembly.frameEnds()
      }
      whole.sort((a, b) => Number(a[1]) - Number(b[1]))
      t.deepEqual(
        whole.map(bytesOf),
        sent.map(({ envelope }) => bytesOf(envelope)),
      )
    }),
    { numRuns: times(6, 40) },
  )
})

test('each large message sends one piece before the next piece of another', (t) => {
  const chunks = new ChunkSender(new Lanes(), new Backlog(new Traffic()))
  for (const number of [0, 1, 2]) chunks.add(answer(number, 3 * PIECE))
  const streams: unknown[] = []
  for (let frame: Envelope[] = []; !chunks.isIdle; frame = []) {
    chunks.take(frame, PIECE, () => {})
    streams.push(frame[0]![1])
  }

  t.deepEqual(
    streams.map((stream) => streams.indexOf(stream)),
    [0, 1, 2, 0, 1, 2, 0, 1, 2],
  )
})

const toldTo1: Envelope = [Kind.tell, 1, 'put', { bytes: new Uint8Array(10), start: 0, end: 10 }]
const join: Envelope = [Kind.join, 0]

const hostile: readonly (readonly [what: string, words: RegExp, ...envelopes: Envelope[]])[] = [
  ['out of order', /a chunk at offset 200 instead of 100/, piece(0, MIB, 0, 100), piece(0, MIB, 200, 100)],
  ['that overlap', /a chunk at offset 50 instead of 100/, piece(0, MIB, 0, 100), piece(0, MIB, 50, 100)],
  ['that come again', /a chunk at offset 0 instead of 100/, piece(0, MIB, 0, 100), piece(0, MIB, 0, 100)],
  ['that begin in the middle', /a chunk at offset 100 instead of 0/, piece(0, MIB, 100, 100)],
  ['of a message that changes its length', /changed from 1048576 to 7 bytes/, piece(0, MIB, 0, 1), piece(0, 7, 1, 1)],
  ['of more than was said', /a chunk of 101 bytes at offset 0 does not fit a message of 100/, piece(0, 100, 0, 101)],
  ['without bytes', /a chunk of 0 bytes at offset 0/, piece(0, 100, 0, 0)],
  ['of a message above 16 MiB', /16777217 bytes, but .* 1 to 16777216/, piece(0, 16 * MIB + 1, 0, 1)],
  ['of a message of -1 bytes', /a message declares -1 bytes/, piece(0, -1, 0, 1)],
  ['of a fifth message', /stream 4, but streams are numbered 0 to 3/, piece(4, MIB, 0, 1)],
  ['of message 0.5', /a chunk for stream 0.5/, piece(0.5, MIB, 0, 1)],
  ['that end too early', /declared 1048576 bytes, but 110 arrived/, piece(0, MIB, 0, 100), join, toldTo1],
  ['whose last one is too long', /declared 105 bytes, but 110 arrived/, piece(0, 105, 0, 100), join, toldTo1],
  ['of which only the end comes', /message 0, but none of its earlier chunks/, join, toldTo1],
  ['that end in no message', /last chunk of a message has no payload/, piece(0, 110, 0, 100), join, [Kind.ping]],
]

for (const [what, message, ...envelopes] of hostile) {
  test(`pieces ${what} are malformed, with the reason`, (t) => {
    const { reassembly } = started()

    t.throws(
      () => {
        for (const envelope of envelopes) reassembly.whole(envelope)
      },
      { instanceOf: MalformedFrameError, message },
    )
  })
}

test('a frame without the message that it announces is malformed', (t) => {
  const { reassembly } = started()
  reassembly.whole(piece(0, 110, 0, 100))
  reassembly.whole(join)

  t.throws(() => reassembly.frameEnds(), { instanceOf: MalformedFrameError })
})

test('a message without a new piece for 30 s is given up', async (t) => {
  const { reassembly, stuck, time } = started()
  reassembly.whole(piece(0, MIB, 0, 100))
  await time.advance(20_000)
  reassembly.whole(piece(0, MIB, 100, 100))
  await time.advance(29_999)
  t.deepEqual(stuck, [])

  await time.advance(2)
  t.deepEqual(stuck, ['an incomplete message received no data for 30000 ms'])
})

test('four messages of 16 MiB use memory only for what has arrived', (t) => {
  const { reassembly } = started()
  const before = process.memoryUsage().arrayBuffers
  for (const stream of [0, 1, 2, 3]) reassembly.whole(piece(stream, 16 * MIB, 0, 1))

  t.true(process.memoryUsage().arrayBuffers - before < 2 * MIB)
})

const SIZE_BYTES = 3 * PIECE

function chunked() {
  const lanes = new Lanes()
  const backlog = new Backlog(new Traffic())
  const chunks = new ChunkSender(lanes, backlog)
  const add = (to: number): OutgoingMessage => {
    const payload = { bytes: new Uint8Array(SIZE_BYTES), start: 0, end: SIZE_BYTES }
    const message = new OutgoingMessage([Kind.tell, to, 'm', payload], SIZE_BYTES, null, {} as never, null)
    message.lane = lanes.of(to)
    chunks.add(message)
    return message
  }
  const takePiece = (): void => void chunks.take([], PIECE, () => {})
  return { lanes, backlog, chunks, add, takePiece }
}

test('messages to the same actor wait for the last piece, and the large one is in memory until then', (t) => {
  const { lanes, backlog, chunks, add, takePiece } = chunked()
  add(1)

  for (let piece = 1; piece < 3; piece++) {
    takePiece()
    t.true(lanes.of(1).isHeld)
    t.false(lanes.of(2).isHeld)
    t.true(backlog.keptBytes > SIZE_BYTES)
  }
  takePiece()

  t.false(lanes.of(1).isHeld)
  t.is(backlog.keptBytes, 0)
  t.true(chunks.isIdle)
})

test('a lost link drops incomplete messages, and no waiting ones', (t) => {
  const { lanes, backlog, chunks, add, takePiece } = chunked()
  const begun = add(1)
  const waiting = add(2)
  takePiece()

  t.deepEqual(chunks.abort(), [begun])
  t.deepEqual([lanes.of(1).isHeld, lanes.of(2).isHeld], [false, true])
  t.is(backlog.keptBytes, 0)
  t.deepEqual(
    chunks.drop(() => true),
    [waiting],
  )
  t.false(lanes.of(2).isHeld)
})

/** The content of a frame. */
interface Frame {
  readonly batch: readonly Envelope[]
  readonly acknowledged: number
}

/** One side, with its frames to the other one and the messages that it has received. */
class Side {
  readonly log = new SystemLog()
  readonly waiting: SystemEnvelope[] = []
  way: Frame[] = []
  readonly got: number[] = []
  sent = 0

  toldTo1(): void {
    this.waiting.push([Kind.unwatch, ++this.sent])
  }

  /** @param most maximum of waiting messages to send */
  flush(most: number): void {
    while (this.log.resends > 0) this.#send(this.log.takeResends())
    this.#send(this.waiting.splice(0, most))
  }

  #send(batch: Envelope[]): void {
    this.log.send(batch)
    this.way.push({ batch, acknowledged: this.log.takeAcknowledgement() })
  }

  /** Handles the next frame of the other side. */
  take({ way }: Side): void {
    const frame = way.shift()
    if (frame === undefined) return
    this.log.acknowledged(frame.acknowledged)
    for (const [, id, number] of frame.batch as readonly [number, number, number][]) {
      if (this.log.received(number)) this.got.push(id)
    }
  }

  lose(): void {
    this.way = []
    this.log.linkLost()
  }
}

type Step = 'toldTo1' | 'flush' | 'take' | 'lose'
const step = fc.tuple(
  fc.oneof(
    { weight: 3, arbitrary: fc.constant<Step>('toldTo1') },
    { weight: 3, arbitrary: fc.constant<Step>('flush') },
    { weight: 4, arbitrary: fc.constant<Step>('take') },
    { weight: 1, arbitrary: fc.constant<Step>('lose') },
  ),
  fc.boolean(),
  fc.nat(4),
)

test('each system message arrives once and in order however often the link is lost, and none is kept', async (t) => {
  await fc.assert(
    fc.property(fc.array(step, { maxLength: 120 }), (steps) => {
      const sides = [new Side(), new Side()] as const
      for (const [what, isFirst, count] of steps) {
        const [here, there] = isFirst ? sides : [sides[1], sides[0]]
        if (what === 'toldTo1') here.toldTo1()
        else if (what === 'flush') here.flush(count)
        else if (what === 'take') here.take(there)
        else for (const side of sides) side.lose()
      }
      // A link that stays open until both sides have sent everything.
      for (let round = 0; round < 3; round++) {
        for (const side of sides) side.flush(Number.POSITIVE_INFINITY)
        for (const [here, there] of [sides, [sides[1], sides[0]]] as const) {
          while (there.way.length > 0) here.take(there)
        }
      }
      for (const [here, there] of [sides, [sides[1], sides[0]]] as const) {
        t.deepEqual(
          there.got,
          Array.from({ length: here.sent }, (_, i) => i + 1),
        )
        t.is(here.log.kept, 0)
      }
    }),
    { numRuns: 500 },
  )
})

test('a system message without a number or out of order, and an acknowledgement of an unknown one, are malformed', (t) => {
  const log = new SystemLog()
  log.send([[Kind.unwatch, 1]])

  for (const wrong of [() => log.received(undefined), () => log.received(2), () => log.acknowledged(2)])
    t.throws(wrong, { instanceOf: MalformedFrameError })
  t.true(log.received(1))
  t.false(log.received(1))
  log.acknowledged(1)
  t.is(log.kept, 0)
})

test('every 64th system message is acknowledged at once', (t) => {
  const log = new SystemLog()
  for (let n = 1; n < 64; n++) log.received(n)
  t.deepEqual([log.isDue, log.isUrgent], [true, false])
  log.received(64)
  t.true(log.isUrgent)

  t.is(log.takeAcknowledgement(), 64)
  t.deepEqual([log.isDue, log.isUrgent], [false, false])
})

test('a peer that had nothing to acknowledge is not behind with the first 25,000 messages', (t) => {
  const log = new SystemLog()
  for (let i = 0; i < 100; i++) log.beat()
  log.send(Array.from({ length: 25_000 }, () => [Kind.unwatch, 1]))
  t.false(log.beat())

  log.acknowledged(25_000)
  for (let i = 0; i < 100; i++) log.beat()
  log.send(Array.from({ length: 25_000 }, () => [Kind.unwatch, 1]))
  t.false(log.beat())
})

test('a peer that acknowledges nothing for 5 heartbeats with more than 20,000 messages sent is behind', (t) => {
  const log = new SystemLog()
  const send = (count: number): void => log.send(Array.from({ length: count }, () => [Kind.unwatch, 1]))
  const beats = (count: number): boolean[] => Array.from({ length: count }, () => log.beat())
  send(MAX_BACKLOG)
  t.false(beats(9).includes(true))

  send(2)
  log.acknowledged(1)
  t.deepEqual(beats(4), [false, false, false, false])
  log.acknowledged(2)
  t.false(beats(9).includes(true))
  send(1)
  t.true(log.beat())
})
