import { textWithin } from '../../codec/block.ts'
import type { Encoded } from '../../codec/encoded.ts'
import { cachedText, MAX_CACHED } from '../../codec/known-texts.ts'
import { skipItem } from '../../codec/well-formed.ts'
import { MalformedFrameError } from '../../host/errors.ts'
import { askOf, type Envelope, Kind, ReceivedNames, type To, tellOf } from './envelopes.ts'
import { CONTENT_AT, checkSeal } from './seal.ts'

/**
 * Maximum of envelopes in one frame. The shortest has two bytes, and takes many times that in memory. An honest frame
 * has at most three reports each for 65,536 actors, and a batch.
 */
const MAX_ENVELOPES = 262_144

let frame: Uint8Array = new Uint8Array(0)
let at = 0
/** Names of the connection of the present frame. */
let names = new ReceivedNames()

/**
 * Decodes the envelopes of a frame, but not their payloads.
 *
 * @param over names of the connection; they are invalid after a malformed frame
 * @param onAcknowledged called at the end, with the number of the last system message that the other side has
 *   received
 * @param isSure whether the wire damages nothing
 * @throws {MalformedFrameError} for bytes that `encodeBatch` does not make
 */
export function decodeBatch(
  bytes: Uint8Array,
  over: ReceivedNames,
  onAcknowledged: (number: number) => void = () => {},
  isSure = false,
): readonly Envelope[] {
  checkSeal(bytes, isSure)
  frame = bytes
  at = CONTENT_AT
  names = over
  if (readHead(4, 'expected a batch') !== 2) throw new MalformedFrameError('expected a batch')
  const acknowledged = readNumber()
  const count = readHead(4, 'expected a batch')
  if (count > MAX_ENVELOPES)
    throw new MalformedFrameError(`the batch is too large (${count} envelopes, limit ${MAX_ENVELOPES})`)
  const envelopes: Envelope[] = []
  // Each envelope takes at least a byte, so a wrong count is found early.
  for (let i = 0; i < count; i++) envelopes.push(readEnvelope())
  if (at !== frame.length) throw new MalformedFrameError(`the batch is followed by ${frame.length - at} trailing bytes`)
  onAcknowledged(acknowledged)
  return envelopes
}

/** Skips additional fields, which a later version may have added. */
function readEnvelope(): Envelope {
  const length = readHead(4, 'expected an envelope')
  const kind = length === 0 ? -1 : readHead(0, 'unknown envelope kind')
  const fields = FIELDS[kind]
  if (fields === undefined) throw new MalformedFrameError('unknown envelope kind')
  if (length <= fields)
    throw new MalformedFrameError(`an envelope of kind ${kind} needs ${fields} fields, but has ${length - 1}`)
  const isNumbered = length > fields + 1 && NUMBERED.has(kind)
  const envelope = readFields(kind, isNumbered)
  let read = fields + (isNumbered ? 2 : 1)
  if (read === length) return envelope
  const extended = withCauses(withContexts(envelope))
  if (extended !== envelope) read++
  for (; read < length; read++) skip()
  return extended
}

/** Reads the causes of a failure, if the next field has some. */
function withCauses(envelope: Envelope): Envelope {
  if (envelope[0] !== Kind.failure || majorHere() !== 3) return envelope
  const [kind, correlation, reason, message, name, code, flags = 0] = envelope
  return [kind, correlation, reason, message, name, code, flags, readText()]
}

/** Reads the contexts of traces, if the next field has some. */
function withContexts(envelope: Envelope): Envelope {
  const isMessage = envelope[0] === Kind.tell || envelope[0] === Kind.ask
  if (!isMessage || majorHere() !== 2) return envelope
  const [, to, name, payload] = envelope
  if (envelope[0] === Kind.tell) return tellOf(to, name, payload, readBytes())
  return askOf(to, name, payload, envelope[4], envelope[5], readBytes())
}

/** Number of fields behind the kind, by kind. */
const FIELDS: readonly number[] = [3, 5, 2, 5, 3, 1, 2, 0, 0, 0, 3, 4, 1, 3, 1, 0, 1, 3, 5, 5, 4, 1, 1, 0, 1]
/** Kinds with an optional number at the end. */
const NUMBERED: ReadonlySet<number> = new Set([
  Kind.failure,
  Kind.watch,
  Kind.unwatch,
  Kind.terminated,
  Kind.bye,
  Kind.finishing,
])

function readFields(kind: number, isNumbered: boolean): Envelope {
  switch (kind) {
    case Kind.tell:
      return [Kind.tell, readTo(), readName(), readBytes()]
    case Kind.ask:
      return [Kind.ask, readTo(), readName(), readBytes(), readNumber(), readNumber()]
    case Kind.reply:
      return [Kind.reply, readNumber(), readBytes()]
    case Kind.failure:
      return isNumbered
        ? [kind, readNumber(), readText(), readText(), readText(), readTextOrNull(), readNumber()]
        : [kind, readNumber(), readText(), readText(), readText(), readTextOrNull()]
    case Kind.watch:
      return isNumbered
        ? [kind, readTo(), readNumber(), readNumber(), readNumber()]
        : [kind, readTo(), readNumber(), readNumber()]
    case Kind.unwatch:
      return isNumbered ? [kind, readNumber(), readNumber()] : [kind, readNumber()]
    case Kind.terminated:
      return isNumbered ? [kind, readNumber(), readText(), readNumber()] : [kind, readNumber(), readText()]
    case Kind.ping:
      return [Kind.ping]
    case Kind.pong:
      return [Kind.pong]
    case Kind.bye:
    case Kind.finishing:
      return isNumbered ? [kind, readNumber()] : [kind]
    case Kind.offer:
      return [Kind.offer, readTo(), readName(), readBytes()]
    case Kind.chunk:
      return [Kind.chunk, readNumber(), readNumber(), readNumber(), readBytes()]
    case Kind.join:
    case Kind.idle:
    case Kind.receipt:
    case Kind.onlyReads:
    case Kind.abort:
      return [kind, readNumber()]
    case Kind.room:
      return [Kind.room, readNumber(), readNumber(), readNumber(), readNumber()]
    case Kind.waits:
      return [Kind.waits, readText()]
    case Kind.probe:
      return [Kind.probe]
    case Kind.ahead:
      return [Kind.ahead, readNumber(), readText(), readBytes()]
    case Kind.relay:
    case Kind.relayed:
      return [kind, readText(), readNumber(), readNumber(), readNumber(), readBytes()]
    default:
      return [Kind.credit, readNumber(), readNumber(), readNumber()]
  }
}

function majorHere(): number {
  return at < frame.length ? frame[at]! >> 5 : -1
}

function readTo(): To {
  const major = majorHere()
  if (major === 3) return readName()
  if (major !== 4) return readNumber()
  // The number of a path is in an array. A plain number is the uid of an actor.
  if (readHead(4, '') !== 1 || majorHere() !== 0) throw new MalformedFrameError('expected an address field')
  return readName()
}

/** Reads a text, or the number of one that was sent before. */
function readName(): string {
  if (majorHere() === 0) return names.get(readHead(0, 'a name'))
  const length = readHead(3, 'expected a string field')
  const name = textHere(length)
  names.read(name, length)
  return name
}

function readBytes(): Encoded {
  const length = readHead(2, 'expected a bytes field')
  const start = at
  advance(length)
  return { bytes: frame, start, end: at }
}

function readText(): string {
  return textHere(readHead(3, 'expected a string field'))
}

function textHere(length: number): string {
  const start = at
  advance(length)
  const known = length <= MAX_CACHED ? cachedText(frame, start, length) : null
  return known ?? textWithin(frame, start, at)
}

function readTextOrNull(): string | null {
  if (frame[at] !== 0xf6) return readText()
  at++
  return null
}

function readNumber(): number {
  const major = majorHere()
  if (major === 1) return -1 - readHead(1, '')
  if (major !== 7) return readHead(0, 'expected a number field')
  if (frame[at] !== 0xfb || at + 9 > frame.length) throw new MalformedFrameError('expected a number field')
  const value = new DataView(frame.buffer, frame.byteOffset + at + 1, 8).getFloat64(0)
  at += 9
  if (Number.isNaN(value)) throw new MalformedFrameError('expected a number field')
  return value
}

/** Reads the head of an item of the given major type. @returns its argument */
function readHead(major: number, otherwise: string): number {
  if (majorHere() !== major) throw new MalformedFrameError(otherwise)
  const info = frame[at++]! & 31
  if (info < 24) return info
  const length = 1 << (info - 24)
  if (info > 27 || at + length > frame.length) throw new MalformedFrameError('a field has an invalid length')
  let value = 0
  for (let i = 0; i < length; i++) value = value * 256 + frame[at + i]!
  at += length
  return value
}

function advance(length: number): void {
  if (at + length > frame.length) throw new MalformedFrameError(`a declared length of ${length} exceeds the frame size`)
  at += length
}

function skip(): void {
  // Two arrays are around it.
  at = skipItem(frame, at, 2)
}
