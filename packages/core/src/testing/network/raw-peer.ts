import { createHmac, hash } from 'node:crypto'
import type { CloseCode, Link, Transport } from '@troupe/core'
import type { ManualRuntime } from '@troupe/core/testing'
import { sealed, sealedBytes, unsealed } from '../raw-frames.ts'

export { cbor, sealed, sealedBytes, Tagged, uncbor, unsealed } from '../raw-frames.ts'

/**
 * The kinds of envelopes, by their numbers on the wire. They are repeated here, so that a changed number fails a test.
 */
export const Kind = {
  tell: 0,
  ask: 1,
  reply: 2,
  failure: 3,
  watch: 4,
  unwatch: 5,
  terminated: 6,
  ping: 7,
  pong: 8,
  bye: 9,
  offer: 10,
  chunk: 11,
  join: 12,
  credit: 13,
}

/** Number of fields of each system message, its kind and its number included. */
const NUMBERED_FIELDS: ReadonlyMap<unknown, number> = new Map([
  [Kind.watch, 5],
  [Kind.unwatch, 3],
  [Kind.terminated, 4],
])

/** The other end of a link, controlled by the test. It records all frames, and how the link ended. */
export class RawLink {
  readonly frames: unknown[] = []
  /** The frames as bytes. */
  readonly received: Uint8Array[] = []
  ended: { readonly code: CloseCode; readonly reason: string } | null = null
  /** Number of the last system message. */
  #number = 0
  readonly #link: Link
  readonly #answer: (frame: unknown, link: RawLink) => void

  constructor(link: Link, answer: (frame: unknown, link: RawLink) => void = () => {}) {
    this.#link = link
    this.#answer = answer
    link.open({
      frame: (bytes) => {
        const frame = unsealed(bytes)
        this.received.push(bytes)
        this.frames.push(frame)
        this.#answer(frame, this)
      },
      drain: () => {},
      close: (code, reason) => {
        this.ended = { code, reason }
      },
    })
  }

  /** All received envelopes in order, with names instead of their numbers. */
  get envelopes(): readonly (readonly unknown[])[] {
    return named(this.frames.filter(Array.isArray).flatMap((batch) => batch[1] as unknown[][]))
  }

  send(frame: unknown): void {
    this.#link.send(sealed(frame))
  }

  /** Sends a frame with a valid checksum and any content. */
  content(content: Uint8Array): void {
    this.#link.send(sealedBytes(content))
  }

  bytes(frame: Uint8Array): void {
    this.#link.send(frame)
  }

  /** Sends envelopes, and numbers the system messages among them. */
  batch(...envelopes: readonly (readonly unknown[])[]): void {
    const numbered = envelopes.map((envelope) =>
      envelope.length + 1 === NUMBERED_FIELDS.get(envelope[0]) ? [...envelope, ++this.#number] : envelope,
    )
    this.send([0, numbered])
  }

  close(): void {
    this.#link.close('normal', 'enough')
  }
}

/** Replaces the numbers of names and paths that were sent before over the link. */
function named(envelopes: readonly (readonly unknown[])[]): readonly (readonly unknown[])[] {
  const names: string[] = []
  const text = (field: unknown): unknown => {
    if (typeof field !== 'string') return typeof field === 'number' ? names[field] : field
    if (names.length < 256 && Buffer.byteLength(field) <= 64) names.push(field)
    return field
  }
  return envelopes.map((envelope) => {
    const [kind, to, name, ...rest] = envelope
    if (kind !== Kind.tell && kind !== Kind.ask && kind !== Kind.offer && kind !== Kind.watch) return envelope
    const target = typeof to === 'number' ? to : text(Array.isArray(to) ? to[0] : to)
    return [kind, target, kind === Kind.watch ? name : text(name), ...rest]
  })
}

/** Listens and dials like a node, and sends what the test wants. */
export class RawPeer {
  readonly address: string
  readonly links: RawLink[] = []
  /** Called for each frame of an accepted link. */
  onFrame: (frame: unknown, link: RawLink) => void = () => {}
  readonly #transport: Transport
  readonly #time: ManualRuntime

  private constructor(transport: Transport, address: string, time: ManualRuntime) {
    this.#transport = transport
    this.#time = time
    this.address = address
  }

  static async listen(transport: Transport, time: ManualRuntime): Promise<RawPeer> {
    let self: RawPeer | null = null
    const address = await transport.listen((link) => {
      self?.links.push(new RawLink(link, (frame, raw) => self?.onFrame(frame, raw)))
    }, time)
    self = new RawPeer(transport, address ?? '', time)
    return self
  }

  async dial(address: string): Promise<RawLink> {
    const dialled = this.#transport.dial(address, new AbortController().signal)
    await this.#time.settle()
    return new RawLink(await dialled)
  }

  /** Dials, and sends a hello that is accepted. */
  async join(address: string, hello: object = {}): Promise<RawLink> {
    const link = await this.dial(address)
    link.send(this.hello(hello))
    await this.#time.settle()
    return link
  }

  hello(other: object = {}): object {
    const { address } = this
    return {
      troupe: 'hello',
      min: 1,
      max: 1,
      cluster: 'default',
      name: 'raw',
      uid: 'raw-uid',
      address,
      epoch: 0,
      ...other,
    }
  }

  welcome(other: object = {}): object {
    return { troupe: 'welcome', version: 1, name: 'raw', uid: 'raw-uid', address: this.address, epoch: 1, ...other }
  }
}

/** The uid and the key of a client. */
export function clientOf(key: string): { readonly role: 'client'; readonly uid: string; readonly key: string } {
  const letters = 'useandom-26T198340PX75pxJACKVERYMINDBUSHWOLF_GQZbfghjklqvwyzrict'
  const digest = hash('sha256', key, 'buffer')
  return { role: 'client', uid: Array.from(digest.subarray(0, 21), (byte) => letters[byte % 64]).join(''), key }
}

/** A proof over all greetings, each part with its length before it. */
export function proofOf(secret: string, what: 'hello' | 'answer', said: readonly Uint8Array[]): Uint8Array {
  const code = createHmac('sha256', secret)
  for (const part of [Buffer.from(`troupe ${what}`), ...said]) {
    const length = Buffer.alloc(4)
    length.writeUInt32BE(part.length)
    code.update(length).update(part)
  }
  return Uint8Array.from(code.digest())
}

export function challenge(nonce: string, other: object = {}): object {
  return { troupe: 'challenge', min: 1, max: 1, nonce, ...other }
}

/** A hello with a proof of `secret`, for a link whose other side has answered the challenge `ours`. */
export function provenHello(secret: string, ours: object, link: RawLink, hello: object): object {
  const greeting = sealed(hello)
  const said = [sealed(ours), link.received[0]!, greeting]
  return { troupe: 'proven', greeting, proof: proofOf(secret, 'hello', said) }
}
