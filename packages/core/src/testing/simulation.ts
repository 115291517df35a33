import { Cbor } from '../codec/cbor.ts'
import { giveUpShared } from '../codec/encoded.ts'
import { giveUpEncode } from '../codec/fast-encode.ts'
import { type Envelope as LocalEnvelope, nameOf } from '../kernel/ask/origin.ts'
import { decodeGreeting } from '../network/handshake/greeting.ts'
import { type Envelope, Kind, ReceivedNames } from '../network/wire/envelopes.ts'
import { decodeBatch } from '../network/wire/read.ts'
import { giveUpBatch } from '../network/wire/write.ts'
import type { ActorSystem } from '../system/actor-system.ts'
import { LocalSystem } from '../system/local-system.ts'

/**
 * Describes the frames of one side of a link for diagrams: `put, ask get #7, reply #6`. An ask and its answer have the same
 * number.
 */
export class FrameWords {
  readonly #names = new ReceivedNames()

  /** @param frame the next frame of this side @returns an empty text for an unknown or corrupted frame */
  next(frame: Uint8Array): string {
    try {
      return decodeBatch(frame, this.#names).map(envelopeWords).join(', ')
    } catch {
      return greetingWords(frame)
    }
  }
}

const cbor = new Cbor()

function greetingWords(frame: Uint8Array): string {
  try {
    return decodeGreeting(cbor, frame).troupe
  } catch {
    return ''
  }
}

function envelopeWords(envelope: Envelope): string {
  switch (envelope[0]) {
    case Kind.tell:
    case Kind.offer:
      return envelope[2]
    case Kind.ask:
      return `ask ${envelope[2]} #${envelope[4]}`
    case Kind.reply:
      return `reply #${envelope[1]}`
    case Kind.failure:
      return `failure #${envelope[1]} ${envelope[2]}`
    case Kind.terminated:
      return `terminated ${envelope[2]}`
    default:
      return NAMES.get(envelope[0]) ?? ''
  }
}

const NAMES: ReadonlyMap<number, string> = new Map(Object.entries(Kind).map(([name, kind]) => [kind, name]))

/** The present work of a system's actors. */
export interface WorkAtHand {
  /** Messages handled so far. */
  readonly handled: number
  /** The path and the message of the running actor: `/user/store with "put"`. Null between turns. */
  readonly turn: string | null
  /** The same for the handler whose promise is pending, if there is exactly one. */
  pending(): string | null
}

/** For simulations: says what a system does when a run does not end. */
export function workAtHand(system: ActorSystem): WorkAtHand {
  if (!(system instanceof LocalSystem)) return { handled: 0, turn: null, pending: () => null }
  const { handled, running, envelope } = system.dispatcher
  // A step of a lifecycle, such as a set-up, has no message. Neither has a handler that has stashed its message.
  const name = envelope == null ? '' : nameOf(envelope as LocalEnvelope)
  return { handled, turn: running === null ? null : turnOf(running.path, name), pending: () => pendingIn(system) }
}

function pendingIn(system: ActorSystem): string | null {
  const waiting = system.inspect({ limit: 1_000 }).actors.filter(({ handling }) => handling !== null)
  return waiting.length === 1 ? turnOf(waiting[0]!.path, waiting[0]!.handling!) : null
}

function turnOf(path: string, message: string): string {
  return message === '' ? path : `${path} with "${message}"`
}

/**
 * For simulations that cut off a turn, so that its `finally` blocks do not run. All nodes of a process share one encoder,
 * which would count as busy for ever.
 */
export function giveUpEncoding(): void {
  giveUpEncode()
  giveUpShared()
  giveUpBatch()
}
