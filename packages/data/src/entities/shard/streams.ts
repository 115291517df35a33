import { type Origin, RenewedMap } from '@troupe/core/internal/kernel'
import { Channel } from '../format/channel.ts'
import type { EntityCodec } from '../format/codec.ts'
import { answerWith, type Outcome } from '../format/outcome.ts'

/** The requests of one client to one shard. */
export class Stream {
  readonly client: string
  /** The requests that have no outcome yet, by number. */
  readonly held: RenewedMap<number, ReturnAddress> = new RenewedMap()
  /** The client retries no request with a lower number. */
  settled = 0
  #number = -1
  #place = 0

  constructor(client: string) {
    this.client = client
  }

  /** Whether a request is the next in sequence. If not, an earlier one was lost, and the client resends them in order. */
  accepts(number: number, place: number): boolean {
    if (this.#number < number) {
      this.#number = number
      this.#place = 0
    }
    if (this.#number !== number || this.#place !== place) return false
    this.#place++
    return true
  }
}

/** The way back to the router of a request. The stream holds it until the request is answered. */
export class ReturnAddress {
  readonly stream: Stream
  readonly number: number
  /** The origin of the latest attempt; null once the request is answered, or its entity has moved. */
  origin: Origin | null

  constructor(stream: Stream, number: number, origin: Origin) {
    this.stream = stream
    this.number = number
    this.origin = origin
    stream.held.set(number, this)
  }

  /** Whether the answer has to be sent to another node. */
  get isRemote(): boolean {
    return this.origin !== null && Channel.of(this.origin) !== null
  }

  /** @param outcome null if the sender no longer waits */
  answer(outcome: Outcome | null, codec: EntityCodec): void {
    const origin = this.#close()
    if (origin !== null && outcome !== null) answerWith(outcome, origin, codec)
  }

  settle(value: unknown): void {
    this.#close()?.settle(value)
  }

  /** Makes the router resend the request to the next owner of the shard. */
  move(moved: Error): void {
    this.#close()?.fail(moved, 'refused')
  }

  #close(): Origin | null {
    const { origin } = this
    if (origin !== null) this.stream.held.delete(this.number)
    this.origin = null
    return origin
  }
}

/** The streams of one shard, by client. */
export class Streams {
  readonly #streams = new Map<string, Stream>()

  of(client: string): Stream {
    return this.#streams.getOrInsertComputed(client, newStream)
  }

  get holdsRequests(): boolean {
    for (const { held } of this.#streams.values()) if (held.size > 0) return true
    return false
  }

  /** The number below which a client retries no request. */
  readonly settledOf = (client: string): number => this.#streams.get(client)?.settled ?? 0

  /** Drops the idle streams of the clients that have left. */
  prune(hasLeft: (client: string) => boolean): void {
    for (const { client, held } of this.#streams.values())
      if (held.size === 0 && hasLeft(client)) this.#streams.delete(client)
  }

  moveAll(moved: Error): void {
    for (const { held } of this.#streams.values()) for (const address of held.values()) address.move(moved)
  }
}

function newStream(client: string): Stream {
  return new Stream(client)
}
