import type { Random } from '@troupe/core'
import { cbor, sealed, sealedBytes, Tagged } from '@troupe/core/testing/internal'

/**
 * One frame in 10,000 is full of small envelopes, up to `MAX_BYTES`. With more of them a run would do nothing else.
 */
const CROWD_ONE_IN = 10_000
const MAX_BYTES = 16 * 1024 * 1024
/** Nodes number their actors. Those of the runtime are among the first. */
const MAX_ACTORS = 32
const AT_ONCE = 8

/**
 * Generates frames that no honest node sends: wrong in their structure, their values or their bytes. Three of four are
 * well-formed, so that some links survive several frames.
 */
export class Frames {
  readonly #random: Random
  readonly #messages: readonly string[]

  /** @param messages names of messages that actors know: half of the well-formed envelopes have one of them */
  constructor(random: Random, messages: readonly string[] = []) {
    this.#random = random
    this.#messages = messages
  }

  next(): Uint8Array {
    const { below } = this
    if (below(CROWD_ONE_IN) === 0) return this.#crowd()
    if (below(4) > 0) {
      const acknowledged = below(16) === 0 ? below(4) : 0
      return sealed([acknowledged, Array.from({ length: 1 + below(4) }, () => this.#wellFormed()).flat()])
    }
    switch (below(8)) {
      case 0:
        return this.#bytes(below(64))
      case 1:
        return sealedBytes(this.#bytes(below(64)))
      case 2:
        return this.#damaged(sealed(this.#content()))
      case 3:
        return sealedBytes(this.#damaged(cbor(this.#content())))
      default:
        return sealed(this.#content())
    }
  }

  /** Returns a frame full of the smallest envelopes, as large as a frame may be, or smaller. */
  #crowd(): Uint8Array {
    const one = cbor(this.#pick<unknown>([7], [8], [2, 0, new Uint8Array(0)], [13, -1, 0, 0], [0, 1, 0, cbor(1)]))
    const count = Math.floor(MAX_BYTES / one.length) >> this.below(12)
    const batch = new Uint8Array(7 + count * one.length)
    batch.set([0x82, 0, 0x9a])
    new DataView(batch.buffer).setUint32(3, count)
    for (let i = 0; i < one.length; i++) for (let at = 7 + i; at < batch.length; at += one.length) batch[at] = one[i]!
    return sealedBytes(batch)
  }

  /** An integer from 0 to one below `bound`. */
  readonly below = (bound: number): number => this.#random.below(bound)

  #pick<T>(...choices: readonly T[]): T {
    return choices[this.below(choices.length)]!
  }

  #content(): unknown {
    switch (this.below(8)) {
      case 0:
        return this.#odd(0)
      case 1:
      case 2:
        return this.#greeting()
      default:
        return [this.below(9) === 0 ? this.#odd(0) : 0, this.#envelopes()]
    }
  }

  #envelopes(): unknown {
    if (this.below(20) === 0) return this.#odd(0)
    const envelope = (): unknown[] => (this.below(3) === 0 ? this.#flow() : this.#envelope())
    return Array.from({ length: this.below(5) }, () => this.#corrupted(envelope()))
  }

  /** Returns a well-formed envelope, or a well-formed message in pieces. */
  #wellFormed(): unknown[][] {
    if (this.#messages.length > 0 && this.below(2) === 0) return this.#known()
    return this.below(8) > 0 ? [this.#envelope()] : this.#pieces(this.below(4))
  }

  /** Returns a message that some actor knows, to several actors, as tells or asks. */
  #known(): unknown[][] {
    const { below } = this
    const first = below(MAX_ACTORS)
    const name = this.#pick(...this.#messages)
    const payload = cbor(this.#pick(this.#odd(0), this.#plain(), null))
    const isTell = below(2) === 0
    return Array.from({ length: AT_ONCE }, (_, i) => {
      const message = [(first + i) % MAX_ACTORS, name, payload]
      return isTell ? [0, ...message] : [1, ...message, below(50), below(1_000)]
    })
  }

  /**
   * Returns a large message from its first piece to its last, or credit. It is valid on a link with no other message
   * under way.
   */
  #pieces(stream: number): unknown[][] {
    const { below } = this
    const whole = cbor(this.#plain())
    const [, to, name, , ...rest] = this.#envelope()
    if (whole.length < 2) return [[13, -1, 0, 0]]
    const at = 1 + below(whole.length - 1)
    const message =
      typeof name === 'string' ? [10, to, name, whole.slice(at), ...rest] : [2, below(50), whole.slice(at)]
    return [[11, stream, whole.length, 0, whole.slice(0, at)], [12, stream], message]
  }

  /** Returns a piece or credit with invalid fields. */
  #flow(): unknown[] {
    const { below } = this
    const number = (): unknown =>
      below(4) === 0 ? this.#odd(0) : this.#pick(0, 1, 3, 4, -1, 7, 2 ** 24, 2 ** 24 + 1, 0.5, 2 ** 53)
    return this.#pick<() => unknown[]>(
      () => [11, number(), number(), number(), this.#bytes(below(9))],
      () => [11, below(4), 2 ** 24, below(3) * 8, this.#bytes(8)],
      () => [12, number()],
      () => [13, number(), number(), number()],
      () => [13, -1, 0, 0],
      () => [10, number(), 'echo', cbor(1)],
      () => [4, below(20), below(50), number()],
    )()
  }

  /** Returns a well-formed envelope to an actor that may exist. */
  #envelope(): unknown[] {
    const { below } = this
    const to = this.#pick<unknown>(below(20), below(20), '/system/receptionist', '/user/echo', '', [below(12)])
    const name = this.#pick<unknown>(
      ...['echo', 'hear', 'update', 'replace', 'peerChanged', 'constructor', '__proto__', 'unhandled'],
      ...[below(12), below(300), `name ${below(1_000)}`, 'x'.repeat(60 + below(9)), 'ü'.repeat(30 + below(4))],
    )
    const payload = below(16) === 0 ? this.#bytes(below(16)) : cbor(below(6) === 0 ? this.#odd(0) : this.#plain())
    const id = below(50)
    return this.#pick<() => unknown[]>(
      () => [0, to, name, payload],
      () => [10, to, name, payload],
      () => [1, to, name, payload, id, below(1_000)],
      () => [2, id, payload],
      () => [3, id, this.#pick('handler', 'undelivered:unhandled', 'x'), 'message', String(name), null],
      () => [4, to, id, below(20), ...this.#number()],
      () => [5, id, ...this.#number()],
      () => [6, id, this.#pick('stopped', 'failed', 'x'), ...this.#number()],
      () => [7],
      () => [8],
      () => [below(40) === 0 ? 9 : 7],
    )()
  }

  /** Returns the number of a system message, or none. Low numbers are sometimes the expected ones. */
  #number(): number[] {
    return this.below(3) === 0 ? [] : [1 + this.below(3)]
  }

  #greeting(): unknown {
    const identity = {
      name: 'x',
      uid: `x${this.below(5)}`,
      address: this.#pick('', 'memory://x'),
      epoch: this.below(3),
    }
    const greeting = this.#pick<Record<string, unknown>>(
      { troupe: 'hello', min: 1, max: 1, features: this.below(8), cluster: 'default', ...identity },
      { troupe: 'welcome', version: 1, ...identity },
      { troupe: 'challenge', min: 1, max: 1, nonce: 'x'.repeat(this.below(40)) },
      { troupe: 'proven', greeting: this.#bytes(this.below(64)), proof: this.#bytes(32) },
      { troupe: 'refusal', code: 'cluster', message: 'x', uid: 'x', min: 1, max: 1 },
    )
    const fields = Object.keys(greeting)
    for (let n = this.below(3); n > 0; n--) greeting[this.#pick(...fields)] = this.#odd(0)
    return greeting
  }

  /** Replaces or removes a field in one of three envelopes. */
  #corrupted(envelope: unknown[]): unknown[] {
    if (this.below(3) > 0) return envelope
    if (this.below(4) === 0) return envelope.slice(0, this.below(envelope.length + 1))
    envelope[this.below(envelope.length)] = this.#odd(0)
    return envelope
  }

  #plain(): unknown {
    return this.#pick<unknown>(null, this.below(1_000), 'x', [this.below(9), {}], { peer: 'x' }, true)
  }

  /** Returns a value that a careless decoder might mishandle. */
  #odd(depth: number): unknown {
    const { below } = this
    switch (below(depth > 3 ? 9 : 15)) {
      case 0:
        return null
      case 1:
        return this.#pick(Number.NaN, Number.POSITIVE_INFINITY, -0, -1, 2 ** 31, 2 ** 32, 2 ** 53, 1e308, 0.5)
      case 2:
        return below(1_000)
      case 3:
        return this.#pick('', '__proto__', 'constructor', 'toString', 'hello', '\u0000', '\ud800', 'x'.repeat(300))
      case 4:
        return undefined
      case 5:
        return this.#bytes(below(40))
      case 6:
        return below(2) === 0
      case 7:
        return new Tagged(this.#pick(0, 1, 2, 6, 27, 64, 87, 258, 259, 0x5470, 0x5471, 40_009), this.#leaf())
      case 8:
        return new Tagged(0x5470, [this.#pick('', 'memory://x'), this.#pick('x', ''), '/user/x', below(30)])
      case 9:
        return Array.from({ length: below(4) }, () => this.#odd(depth + 1))
      case 10:
        return Object.fromEntries([['__proto__', this.#odd(depth + 1)]])
      case 11:
        return { node: this.#odd(depth + 1), listings: [{ protocol: 'x', refs: [this.#odd(depth + 1)] }] }
      case 12:
      case 13:
        return this.#tagged(depth + 1)
      default:
        return { constructor: this.#odd(depth + 1), isPolluted: true }
    }
  }

  /** Returns a date, set, map, error, big integer or typed array whose content has the right type, and odd values. */
  #tagged(depth: number): Tagged {
    const items = (): unknown[] => Array.from({ length: this.below(4) }, () => this.#odd(depth))
    return this.#pick<() => Tagged>(
      () => new Tagged(1, this.#pick(0, -1, 1_700_000_000.123, 8.64e12, 1e308, Number.NaN)),
      () => new Tagged(258, items()),
      () => new Tagged(259, new Map(items().map((key) => [key, this.#odd(depth)]))),
      () => new Tagged(0x5471, items()),
      () => new Tagged(this.#pick(2, 3, 69, 79, 86), this.#bytes(this.below(17))),
    )()
  }

  #leaf(): unknown {
    return this.#pick<unknown>(1e20, 'x', this.#bytes(9), [], {}, ['Function', 'return process'], null)
  }

  #bytes(count: number): Uint8Array {
    return Uint8Array.from({ length: count }, () => this.below(256))
  }

  #damaged(bytes: Uint8Array): Uint8Array {
    if (bytes.length === 0) return bytes
    const at = this.below(bytes.length)
    switch (this.below(4)) {
      case 0:
        return bytes.slice(0, at)
      case 1:
        return Uint8Array.from([...bytes.subarray(0, at), ...this.#bytes(4), ...bytes.subarray(at)])
      case 2:
        // A CBOR head with a long or open length, in the middle of an item.
        return bytes.map((byte, i) =>
          i === at ? this.#pick(0x1b, 0x5b, 0x7b, 0x9b, 0xbb, 0xdb, 0xff, 0x5f, 0x9f) : byte,
        )
      default:
        return bytes.map((byte, i) => (i === at ? byte ^ (1 << this.below(8)) : byte))
    }
  }
}
