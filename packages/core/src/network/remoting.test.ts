import { anyText } from '@troupe/test-tools/any-character'
import { slowTest, times } from '@troupe/test-tools/slow-suite'
import test from 'ava'
import * as fc from 'fast-check'
import { Cbor, type RefParts } from '../codec/cbor.ts'
import { encodePayload } from '../codec/encoded.ts'
import { MalformedFrameError } from '../host/errors.ts'
import { manualRuntime } from '../host/manual.ts'
import { SeededRandom } from '../host/random.ts'
import { TimerQueue } from '../host/timer-queue.ts'
import type { AnyRef } from '../kernel/actor/ref.ts'
import type { LinkNumber } from './handshake/greeting.ts'
import { ClientLoad } from './inbound/credit.ts'
import { ClientMemory } from './peers/association.ts'
import { Heartbeat, SilenceWatch } from './peers/heartbeat.ts'
import { LinkHistory } from './peers/link.ts'
import { Quarantine } from './peers/runs.ts'
import { GivenRefs, PeerScope } from './peers/scope.ts'
import { RemoteWatches } from './peers/watches.ts'
import type { Remoting } from './remoting.ts'
import { commonFeatures, commonLimits, commonVersion, DIALECT, versionRange } from './wire/dialect.ts'
import { chosenKey, type Envelope, Kind, ReceivedNames, SentNames } from './wire/envelopes.ts'
import { decodeBatch } from './wire/read.ts'
import { CONTENT_AT, checksum, seal, sealPart, unseal } from './wire/seal.ts'
import { encodeBatch } from './wire/write.ts'

const cbor = new Cbor()

const refuse = (): never => {
  throw new MalformedFrameError('no ref expected')
}

/** Envelopes with decoded payloads. */
function plain(envelopes: readonly Envelope[]): unknown[] {
  return envelopes.map((envelope) =>
    envelope.map((field) =>
      typeof field === 'object' && field !== null && 'bytes' in field ? cbor.decodePart(field, refuse) : field,
    ),
  )
}

const number = fc.oneof(fc.integer(), fc.nat(30), fc.double({ noNaN: true, min: 0.5 }), fc.constant(2 ** 40))
const text = fc.oneof(anyText, fc.constantFrom('get', 'put'))
const payload = fc.oneof(fc.jsonValue(), fc.string({ maxLength: 300 })).map((value) => encodePayload(cbor, value, 'm'))
const to = fc.oneof(number, text)
const envelope: fc.Arbitrary<Envelope> = fc.oneof(
  fc.tuple(fc.constant(Kind.tell), to, text, payload),
  fc.tuple(fc.constant(Kind.tell), to, text, payload, payload),
  fc.tuple(fc.constant(Kind.ask), to, text, payload, number, number),
  fc.tuple(fc.constant(Kind.ask), to, text, payload, number, number, payload),
  fc.tuple(fc.constant(Kind.reply), number, payload),
  fc.tuple(fc.constant(Kind.failure), number, text, text, text, fc.option(text)),
  fc.tuple(fc.constant(Kind.failure), number, text, text, text, fc.option(text), number),
  fc.tuple(fc.constant(Kind.watch), to, number, number),
  fc.tuple(fc.constant(Kind.unwatch), number),
  fc.tuple(fc.constant(Kind.unwatch), number, number),
  fc.tuple(fc.constant(Kind.terminated), number, text),
  fc.tuple(fc.constant(Kind.terminated), number, text, number),
  fc.tuple(fc.constant(Kind.offer), to, text, payload),
  fc.tuple(fc.constant(Kind.chunk), number, number, number, payload),
  fc.tuple(fc.constant(Kind.join), number),
  fc.tuple(fc.constant(Kind.bye), number),
  fc.tuple(fc.constant(Kind.waits), text),
  fc.tuple(fc.constant(Kind.onlyReads), number),
  fc.tuple(fc.constant(Kind.room), number, number, number, number),
  fc.tuple(fc.constant(Kind.credit), fc.integer(), number, number),
  fc.constantFrom([Kind.ping] as const, [Kind.pong] as const, [Kind.bye] as const),
)

/** A frame with a valid checksum and any content. */
function sealed(content: readonly number[]): Uint8Array {
  const frame = Uint8Array.of(...new Uint8Array(CONTENT_AT), ...content)
  sealPart(new DataView(frame.buffer), 0, frame.length)
  return frame
}

/** The first frame of a connection. */
function encoded(envelopes: readonly Envelope[]): Uint8Array {
  return encodeBatch(envelopes, new SentNames())
}

function decoded(frame: Uint8Array): readonly Envelope[] {
  return decodeBatch(frame, new ReceivedNames())
}

test('the envelopes of a frame arrive equal and in order', async (t) => {
  await fc.assert(
    fc.property(fc.array(fc.array(envelope, { maxLength: 20 }), { maxLength: 4 }), (batches) => {
      const ours = new SentNames()
      const theirs = new ReceivedNames()
      for (const sent of batches) t.deepEqual(plain(decodeBatch(encodeBatch(sent, ours), theirs)), plain(sent))
    }),
    { numRuns: times(50, 300) },
  )
})

test('each frame acknowledges the last system message, also without envelopes', (t) => {
  for (const number of [0, 1, 23, 24, 300, 70_000, 2 ** 31, 2 ** 40]) {
    for (const carried of [[], [[Kind.ping] as const]]) {
      let said = -1
      decodeBatch(encodeBatch(carried, new SentNames(), number), new ReceivedNames(), (acknowledged) => {
        said = acknowledged
      })
      t.is(said, number)
    }
  }
})

test('any bytes with a valid checksum are decoded or rejected with MalformedFrameError', async (t) => {
  const damaged = fc
    .tuple(fc.array(envelope, { minLength: 1, maxLength: 4 }), fc.nat(), fc.nat(255), fc.nat(3))
    .map(([sent, place, byte, cut]) => {
      const frame = Array.from(encoded(sent).subarray(CONTENT_AT))
      frame[place % frame.length] = byte
      return frame.slice(0, frame.length - cut)
    })
  const runs = times(200, 1_000)
  let refused = 0
  await fc.assert(
    fc.property(fc.oneof(damaged, fc.array(fc.nat(255), { maxLength: 60 })), (content) => {
      try {
        for (const { length } of decoded(sealed(content))) t.true(length > 0)
      } catch (error) {
        refused++
        if (!(error instanceof MalformedFrameError)) throw error
      }
    }),
    { numRuns: runs },
  )
  t.true(refused > runs / 10, `${refused} of ${runs}`)
})

test('a small message to a known actor takes at most 12 bytes besides its payload, with its share of the frame', (t) => {
  const name = 'setQuantity'
  const messages = Array.from(
    { length: 100 },
    (_, i): Envelope => [Kind.tell, 4_711, name, encodePayload(cbor, { i }, name)],
  )
  const payloadBytes = messages.reduce((sum, [, , , encoded]) => {
    const { start, end } = encoded as { start: number; end: number }
    return sum + end - start
  }, 0)

  t.true(encoded(messages).length - payloadBytes <= 12 * messages.length)
})

test('an unknown name number and a wrong count are malformed', (t) => {
  const unknownName = sealed([0x82, 0, 0x81, 0x84, Kind.tell, 1, 0, 0x41, 1])
  const millions = sealed([0x82, 0, 0x9a, 0xff, 0xff, 0xff, 0xff])

  t.throws(() => decoded(unknownName), { instanceOf: MalformedFrameError, message: /unknown name index 0$/ })
  t.throws(() => decoded(millions), { instanceOf: MalformedFrameError })
})

test('a frame has at most 262,144 envelopes', (t) => {
  const pings = (count: number): Uint8Array =>
    sealed([0x82, 0, 0x9a, ...[24, 16, 8, 0].map((bits) => (count >> bits) & 0xff), 0x81, Kind.ping])

  t.throws(() => decoded(pings(262_145)), { instanceOf: MalformedFrameError, message: /262145 envelopes/ })
  t.throws(() => decoded(pings(262_144)), { instanceOf: MalformedFrameError, message: /expected an envelope/ })
})

test('a lone message to a known actor takes 7 bytes besides its payload, and 9 for its frame', (t) => {
  const names = new SentNames()
  const message: Envelope = [Kind.tell, 4_711, 'setQuantity', encodePayload(cbor, 1, 'setQuantity')]
  encodeBatch([message], names)

  t.is(encodeBatch([message], names).length, 1 + 7 + 9)
})

test('names and paths that do not fit into the table of a connection are sent in full', async (t) => {
  const ours = new SentNames()
  const theirs = new ReceivedNames()
  const payload = encodePayload(cbor, null, 'm')
  const text = fc.oneof(
    fc.nat(400).map((n) => `name ${n}`),
    fc.nat(9).map((n) => 'ü'.repeat(28 + n)),
  )
  const sent = fc.array(fc.tuple(fc.constant(Kind.tell), fc.oneof(text, fc.nat()), text, fc.constant(payload)))
  await fc.assert(
    fc.property(sent, (batch) => {
      t.deepEqual(plain(decodeBatch(encodeBatch(batch, ours), theirs)), plain(batch))
    }),
    { numRuns: times(50, 300) },
  )
})

test('the table of names is limited, and a repeated name takes two numbers', (t) => {
  const names = new ReceivedNames()
  const define = (name: string): readonly Envelope[] => {
    const bytes = [...new TextEncoder().encode(name)]
    return decodeBatch(sealed([0x82, 0, 0x81, 0x84, Kind.tell, 1, 0x78, bytes.length, ...bytes, 0x41, 1]), names)
  }
  const numbered = (...number: number[]) => decodeBatch(sealed([0x82, 0, 0x81, 0x84, 0, 1, ...number, 0x41, 1]), names)
  define('twice')
  define('twice')
  define('long'.repeat(20))
  for (let i = 2; i < 1_000; i++) t.is(define(`name ${i}`)[0]![2], `name ${i}`)

  t.is(numbered(0)[0]![2], 'twice')
  t.is(numbered(1)[0]![2], 'twice')
  t.is(numbered(2)[0]![2], 'name 2')
  t.is(numbered(0x18, 255)[0]![2], 'name 255')
  t.throws(() => numbered(0x19, 1, 0), { instanceOf: MalformedFrameError, message: /unknown name index 256$/ })
})

test('name numbers are valid for one connection only', (t) => {
  const names = new SentNames()
  const message: Envelope = [Kind.tell, '/user/desk', 'note', encodePayload(cbor, 1, 'note')]
  encodeBatch([message], names)
  const second = encodeBatch([message], names)

  t.throws(() => decoded(second), { instanceOf: MalformedFrameError, message: /unknown name index 0$/ })
})

test('additional fields of a later version are ignored', (t) => {
  const frame = sealed([0x82, 0, 0x81, 0x83, Kind.ping, 0x82, 1, 0xf6, 0x61, 0x61])

  t.deepEqual(decoded(frame), [[Kind.ping]])
})

const FRAMES = times(300, 3_000)

test('encoding other frames, or failing to, does not change a waiting one', (t) => {
  const random = new SeededRandom(1)
  const kept: { readonly frame: Uint8Array; readonly copy: Uint8Array; readonly content: unknown }[] = []
  for (let i = 0; i < FRAMES; i++) {
    // Around the sizes at which the encoder takes another buffer, and beyond.
    const size = random.below(i % 50 === 0 ? 40_000 : 400)
    const content = [i, 'x'.repeat(size), new Uint8Array(size).fill(i)]
    const frame = seal(cbor, content, 'kept')
    kept.push({ frame, copy: new Uint8Array(frame), content })
    t.throws(() => seal(cbor, ['y'.repeat(size), () => {}], 'refused'))
    // A getter in a payload may encode another frame.
    t.throws(() =>
      seal(
        cbor,
        {
          before: 'a',
          get inner() {
            return seal(cbor, 'z'.repeat(size), 'inner') && (() => {})
          },
        },
        'nested',
      ),
    )
  }

  for (const { frame, copy, content } of kept) {
    if (Buffer.compare(frame, copy) !== 0) t.fail('overwritten')
    if (Buffer.compare(seal(cbor, content, 'again'), copy) !== 0) t.fail('not what it was made of')
  }
  t.is(kept.length, FRAMES)
})

const part = (length: number) => ({ bytes: new Uint8Array(length).fill(1), start: 0, end: length })
const envelopes: readonly Envelope[] = [
  [Kind.tell, '/user/a', 'write', part(3)],
  [Kind.ask, 7, 'read', part(20), 4, 1_000],
  [Kind.failure, 4, 'timeout', 'late', 'AskError', null],
]

test('a frame with up to four damaged adjacent bytes is rejected', (t) => {
  const frame = encodeBatch(envelopes, new SentNames())
  let tried = 0
  for (let at = 0; at < frame.length; at++) {
    for (let bit = 0; bit < 32; bit++) {
      const damaged = new Uint8Array(frame)
      for (let i = 0; i < 4 && at + i < frame.length; i++) damaged[at + i]! ^= (0x9e3779b1 * (bit + 1)) >>> (8 * i)
      damaged[at]! ^= 1 << (bit & 7)
      if (Buffer.compare(damaged, frame) === 0) continue
      tried++
      t.throws(() => decodeBatch(damaged, new ReceivedNames()), { instanceOf: MalformedFrameError })
    }
    t.throws(() => decodeBatch(frame.subarray(0, at), new ReceivedNames()), { instanceOf: MalformedFrameError })
  }
  t.true(tried > 31 * frame.length)
})

slowTest('any bytes with a matching checksum are decoded or rejected, without another error', (t) => {
  const random = new SeededRandom(2)
  const frame = encodeBatch(envelopes, new SentNames())
  let taken = 0
  for (let i = 0; i < 20_000; i++) {
    const forged = new Uint8Array(frame)
    for (let n = 1 + random.below(4); n > 0; n--) forged[6 + random.below(forged.length - 6)] = random.below(256)
    const sum = checksum(forged)
    new DataView(forged.buffer).setUint32(2, sum)
    try {
      decodeBatch(forged, new ReceivedNames())
      taken++
    } catch (error) {
      if (!(error instanceof MalformedFrameError)) throw error
    }
  }
  t.true(taken > 0 && taken < 20_000, `${taken}`)
})

test('a frame has the same checksum at any offset of its buffer', (t) => {
  const random = new SeededRandom(3)
  for (let length = 7; length < 600; length++) {
    const bytes = Uint8Array.from({ length: length + 3 }, () => random.below(256))
    const sums = [0, 1, 2, 3].map((shift) => {
      const moved = new Uint8Array(length + 8)
      moved.set(bytes.subarray(0, length), shift)
      return checksum(moved.subarray(shift, shift + length))
    })
    const sealedByView = new Uint8Array(bytes.subarray(0, length))
    const view = new DataView(sealedByView.buffer)
    sealPart(view, 0, length)
    if (new Set([...sums, view.getUint32(2)]).size > 1) t.fail(`${length} bytes`)
  }
  t.pass()
})

test('the shortest frame has a content, and its checksum always takes four bytes', (t) => {
  t.is(unseal(cbor, seal(cbor, null, 'least'), refuse), null)
  for (let i = 0; i < 2_000; i++) t.is(unseal(cbor, seal(cbor, i, 'number'), refuse), i)
})

test('chosenKey turns large numbers into distinct texts, and keeps small integers', (t) => {
  for (const small of [0, 1, 2 ** 24 - 1]) t.is(chosenKey(small), small)
  const large = [2 ** 24, 2 ** 32, 2 ** 53, -1, 0.5, 1e300, Number.POSITIVE_INFINITY]

  t.true(large.every((number) => typeof chosenKey(number) === 'string'))
  t.is(new Set(large.map(chosenKey)).size, large.length)
})

test('commonVersion is the highest version that both sides speak', (t) => {
  const ours = { min: 2, max: 4 }

  t.is(commonVersion({ min: 1, max: 3 }, ours), 3)
  t.is(commonVersion({ min: 4, max: 9 }, ours), 4)
  t.is(commonVersion({ min: 0, max: 9 }, ours), 4)
  for (const none of [
    { min: 5, max: 9 },
    { min: 0, max: 1 },
    { min: 9, max: 3 },
  ])
    t.is(commonVersion(none, ours), null)
  t.deepEqual([versionRange(ours), versionRange({ min: 3, max: 3 })], ['2 to 4', '3'])
})

test('commonFeatures ignores unknown bits (law 17)', (t) => {
  t.is(commonFeatures({ features: 0b1011 }, 0b0110), 0b0010)
  t.is(commonFeatures({ features: 2 ** 40 + 1 }, 0b0011), 1)
  t.is(commonFeatures({}, 0b0110), 0)
})

test('commonLimits takes the lower limits, and those of the other side if one has none', (t) => {
  const ours = { messageBytes: 1_000, frameBytes: 5_000 }

  t.deepEqual(commonLimits({ messageBytes: 500, frameBytes: 9_000 }, ours), { messageBytes: 500, frameBytes: 5_000 })
  t.deepEqual(commonLimits({}, ours), ours)
})

const client = { uid: 'client', name: 'client', address: '', role: 'client' as const }

/** Makes refs as a node does in messages of a client. */
function scoped() {
  const resolved: RefParts[] = []
  const refTo = (parts: RefParts): AnyRef => {
    resolved.push(parts)
    return { id: `${parts.nodeUid}/${parts.uid}` } as AnyRef
  }
  const scope = new PeerScope({ node: { uid: 'node' }, refTo, local: () => null } as unknown as Remoting, client)
  const resolve = (parts: RefParts): RefParts => {
    scope.resolveRef(parts)
    return resolved.pop()!
  }
  return { scope, resolve }
}

test('a client keeps the refs that it was given, however many of its own it gets back', (t) => {
  const { scope, resolve } = scoped()
  const given = { address: 'memory://node', nodeUid: 'node', path: '/user/room', uid: 7 }
  scope.note!(given)
  for (let uid = 1; uid <= 70_000; uid++) scope.note!({ address: '', nodeUid: 'client', path: '/user/x', uid })

  t.deepEqual(resolve(given), given)
})

test('a ref of a client without a valid uid leads nowhere', (t) => {
  const { resolve } = scoped()
  const own = { address: 'memory://elsewhere', nodeUid: 'client', path: '/user/x', uid: 3 }
  t.deepEqual(resolve(own), { ...own, address: '' })

  for (const uid of [0, -1, 0.5, Number.NaN, Number.POSITIVE_INFINITY])
    t.like(resolve({ ...own, uid }), { nodeUid: 'node', uid: -1 })
})

test("at most 1,024 characters of a client's path are kept", (t) => {
  const { resolve } = scoped()
  const path = (length: number) =>
    resolve({ address: '', nodeUid: 'client', path: '/'.repeat(length), uid: 3 }).path.length

  t.is(path(1_024), 1_024)
  t.true(path(1_000_000) <= 1_024)
})

const ref = (uid: number) => ({ address: 'memory://a', nodeUid: 'a', path: `/user/${uid}`, uid })

test('the last 65,536 refs given to a client are remembered, and a repeated one counts as new', (t) => {
  const given = new GivenRefs('client')
  for (let uid = 1; uid <= 65_536; uid++) given.note(ref(uid))
  given.note(ref(1))
  t.deepEqual(given.get(ref(2)), ref(2))
  given.note(ref(65_537))

  t.is(given.get(ref(2)), null)
  for (const uid of [1, 3, 65_537]) t.deepEqual(given.get({ nodeUid: 'a', uid }), ref(uid))
  t.is(given.get({ nodeUid: 'b', uid: 1 }), null)
})

/** Watches a link that receives `receivedBytes` in each period. */
async function watched(receivedBytes: number, ms: number, before = 0): Promise<string | null> {
  const runtime = manualRuntime()
  let why: string | null = null
  const pulse = {
    ping: () => {},
    beat: () => {
      pulse.receivedBytes += receivedBytes
    },
    dead: (because: string) => {
      why = because
    },
    sentBytes: 0,
    takenBytes: 0,
    receivedBytes: before,
  }
  new Heartbeat({ runtime, timers: new TimerQueue(runtime.clock, runtime.scheduler) }, 1_000, pulse)
  await runtime.advance(ms)
  return why
}

test('a link that slowly receives a large frame stays open', async (t) => {
  t.is(await watched(1_000, 100_000), null)
  t.is(await watched(0, 100_000), 'the peer was silent for 4000 ms')
  t.is(await watched(0, 100_000, 5_000), 'the peer was silent for 4000 ms')
})

/** A link whose other side answers pings until `deadMs`, and what it tells those who wait for silence. */
function answeredUntil(deadMs: number, stallMs = 0) {
  const runtime = manualRuntime()
  const now = (): number => runtime.clock.now() + (runtime.clock.now() > 900 ? stallMs : 0)
  const line = {
    pings: 0,
    lastHeardMs: 0,
    receivedBytes: 0,
    lagMs: 0,
    ping: () => {
      line.pings++
      if (now() >= deadMs) return
      line.lastHeardMs = now()
      line.receivedBytes += 20
    },
  }
  const timers = new TimerQueue(runtime.clock, runtime.scheduler)
  const node = { runtime: { ...runtime, clock: { ...runtime.clock, now } }, timers }
  return { runtime, line, watch: new SilenceWatch(node, line) }
}

test('a silent node is noticed after the time that its listener chooses, and once', async (t) => {
  const { runtime, line, watch } = answeredUntil(1_000)
  const told: string[] = []
  const say = (name: string) => () => void told.push(`${name} ${Math.ceil(runtime.clock.now() / 100)}`)
  for (let i = 0; i < 1_000; i++) watch.add(300, () => {})
  watch.add(300, say('early'))
  watch.add(700, say('late'))
  watch.add(300, say('nobody'))()
  await runtime.advance(900)
  t.deepEqual(told, [])
  t.true(line.pings <= 7, `${line.pings} pings`)

  await runtime.advance(5_000)

  t.deepEqual(told, ['early 12', 'late 16'])
  const { pings } = line
  await runtime.advance(5_000)
  t.is(line.pings, pings)
})

test('silence counts from the last frame, not from the next look at the link', async (t) => {
  const { runtime, line, watch } = answeredUntil(800)
  let silentMs = 0
  watch.add(300, () => {
    silentMs = runtime.clock.now() - line.lastHeardMs
  })
  await runtime.advance(2_000)
  t.is(silentMs, 300)
})

test('the end of a link is silence at once, and a stall of this node is none', async (t) => {
  const { runtime, watch } = answeredUntil(Infinity, 5_000)
  let isTold = false
  watch.add(300, () => {
    isTold = true
  })
  await runtime.advance(2_000)
  t.false(isTold)

  watch.end()

  t.true(isTold)
})

/** The link that one side keeps after these, in that order. */
function kept(numbers: readonly LinkNumber[]): LinkNumber {
  const history = new LinkHistory(0)
  for (const [i, number] of numbers.entries()) {
    if (!history.prefers(number)) history.begins({ ...DIALECT, features: 0, ...number }, i + 1)
  }
  const { epoch, dialler } = history.terms
  return { epoch, dialler }
}

test('both sides keep the same one of two simultaneous links, whichever they see first', (t) => {
  for (const epochs of [
    [1, 1],
    [1, 2],
    [3, 2],
  ] as const) {
    const a = { epoch: epochs[0], dialler: 'a' }
    const b = { epoch: epochs[1], dialler: 'b' }

    t.deepEqual(kept([a, b]), kept([b, a]))
    t.deepEqual(kept([a, b]), epochs[0] >= epochs[1] ? a : b)
  }
})

const route = { pushSystem: () => {}, pushNotice: () => {} }
const actor = { addWatcher: () => {}, removeWatcher: () => {} }

slowTest('a peer may have 262,144 watches, and loses its link with one more', (t) => {
  const watches = new RemoteWatches(route, () => actor as never)
  for (let id = 1; id <= 262_144; id++) watches.watchedBy(1, id, 0)

  t.throws(() => watches.watchedBy(1, 300_000, 0), { code: 'MALFORMED_FRAME', message: /262,144 watches/ })
  watches.watchedBy(1, 7, 0)
  watches.unwatchedBy(7)
  t.notThrows(() => watches.watchedBy(1, 300_000, 0))
})

class Client {
  readonly memory: ClientMemory
  readonly sharedBytes = 0
  isGone = false

  constructor(memory: ClientMemory) {
    this.memory = memory
  }

  overLimit(): void {
    this.isGone = true
    this.memory.keeps(this, 0)
  }
}

test('the client with most memory is closed when all clients use more than 256 MiB', (t) => {
  const memory = new ClientMemory(256 * MIB, { sharedBytes: 0 })
  const clients = Array.from({ length: 100 }, () => new Client(memory))
  const greedy = clients[40]!
  for (const client of clients) memory.keeps(client, 2 * MIB)
  memory.keeps(greedy, 58 * MIB)
  t.false(greedy.isGone)

  memory.keeps(clients[3]!, 3 * MIB)
  t.deepEqual(
    clients.filter(({ isGone }) => isGone),
    [greedy],
  )
  memory.keeps(clients[3]!, 60 * MIB)
  t.is(clients.filter(({ isGone }) => isGone).length, 1)
  memory.keeps(clients[4]!, 2 * MIB + 1)
  t.deepEqual(
    clients.filter(({ isGone }) => isGone),
    [clients[3]!, greedy],
  )
})

const MIB = 1024 * 1024

test('the last 10,000 runs of nodes that are down are remembered', (t) => {
  const quarantine = new Quarantine()

  for (let i = 0; i <= 10_000; i++) quarantine.add(`${i}`)

  t.false(quarantine.has('0'))
  t.true(quarantine.has('1') && quarantine.has('10000'))
})

test('runs of clients do not replace those of nodes', (t) => {
  const quarantine = new Quarantine()
  quarantine.add('node')
  for (let i = 0; i <= 10_000; i++) quarantine.add(`client ${i}`, true)

  t.true(quarantine.has('node'))
  t.false(quarantine.has('client 0'))
  t.true(quarantine.has('client 1'))
})

test('at most 64 MiB of all clients wait for one actor', (t) => {
  const inflow = new ClientLoad(256 * MIB)
  inflow.add(1, 64 * MIB - 1)
  t.false(inflow.isFull(1, 0))
  inflow.add(1, 1)

  t.true(inflow.isFull(1, 0))
  t.false(inflow.isFull(2, 64 * MIB))
  inflow.add(1, -1)
  t.false(inflow.isFull(1, 0))
})

test('once 256 MiB of clients wait for all actors, only clients with less than 64 KiB may add as much again', (t) => {
  const inflow = new ClientLoad(256 * MIB)
  for (let actor = 0; actor < 8; actor++) inflow.add(actor, 32 * MIB)
  t.true(inflow.isFull(9, 64 * 1024))
  t.false(inflow.isFull(9, 64 * 1024 - 1))

  for (let actor = 10; actor < 18; actor++) inflow.add(actor, 32 * MIB)
  t.true(inflow.isFull(9, 0))
  for (let actor = 0; actor < 18; actor++) inflow.add(actor, -32 * MIB)
  t.false(inflow.isFull(9, 64 * MIB))
})
