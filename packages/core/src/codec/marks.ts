/*
 * The forms of the classes that 0.5.0 converts: it reads a `Buffer` as a `Uint8Array`, and a value of `Temporal` as its text. It closes
 * the link for an unknown tag, and so do its replicas for stored bytes. So each class is written as what 0.5.0 makes of it, with a mark
 * that CBOR tells decoders to accept: a head that is longer than needed (RFC 8949, 4.1). No release writes such a head for another
 * value. Therefore all nodes can read all bytes, also in a rolling update and after a rollback, and the views of PostgreSQL need no change.
 *
 * | class                  | item                                   | mark                                     |
 * | ---------------------- | -------------------------------------- | ---------------------------------------- |
 * | `Buffer`               | bytes with tag 64 (RFC 8746, 2.1)      | the tag, which a `Uint8Array` lacks      |
 * | `ArrayBuffer`          | the same                               | the tag in 2 bytes                       |
 * | `DataView`             | the same                               | the tag in 4 bytes                       |
 * | `Float16Array`         | an array of floats of 32 bits          | the length in 8 bytes                    |
 * | a type of `Temporal`   | its text (RFC 9557)                    | a length below 256 in 4 bytes            |
 * | an unbalanced duration | its fields, which its text would alter | the number of the fields in 8 bytes      |
 *
 * A page without one of these classes gets the item, as 0.5.0 does.
 */
import { bytesOf } from './text.ts'

export const BYTES_TAG = 64

/** The first bytes of the marked items. */
const BUFFER = 0xd8
const ARRAY_BUFFER = 0xd9
const DATA_VIEW = 0xda
const FLOAT16_ARRAY = 0x9b
const TEMPORAL = 0x7a
const DURATION = 0xbb
const FLOAT32 = 0xfa

interface TemporalType {
  from(value: unknown, options?: object): object
}

/** The classes that a page may lack. A bundler would add a polyfill for the name `Buffer`. */
const host = globalThis as object as {
  readonly Buffer?: {
    isBuffer(value: unknown): boolean
    from(buffer: ArrayBufferLike, byteOffset: number, length: number): Uint8Array
  }
  readonly Temporal?: Readonly<Record<string, TemporalType>>
  readonly Float16Array?: { from(items: unknown): object }
}
const { Buffer: Bytes } = host

/** An item whose beginning is already encoded. */
export class Marked {
  readonly start: ArrayLike<number>
  /** They complete the item. */
  readonly items: readonly unknown[]

  constructor(start: ArrayLike<number>, items: readonly unknown[] = []) {
    this.start = start
    this.items = items
  }
}

export function isBuffer(bytes: Uint8Array): boolean {
  return Bytes?.isBuffer(bytes) === true
}

export function markedArrayBuffer(buffer: ArrayBuffer): Marked {
  return new Marked([ARRAY_BUFFER, 0, BYTES_TAG], [new Uint8Array(buffer)])
}

export function markedDataView(bytes: Uint8Array): Marked {
  return new Marked([DATA_VIEW, 0, 0, 0, BYTES_TAG], [bytes])
}

export function markedFloats(floats: Float16Array): Marked {
  const view = new DataView(new ArrayBuffer(9 + 5 * floats.length))
  view.setUint8(0, FLOAT16_ARRAY)
  view.setUint32(5, floats.length)
  floats.forEach((float, i) => {
    view.setUint8(9 + 5 * i, FLOAT32)
    view.setFloat32(10 + 5 * i, float)
  })
  return new Marked(new Uint8Array(view.buffer))
}

/** The name of its type, such as `PlainDate`, also for the value of a polyfill; undefined for any other object. */
export function temporalTypeOf(value: object): string | undefined {
  const tag: unknown = (value as Uint8Array)[Symbol.toStringTag]
  return typeof tag === 'string' ? /^Temporal\.((?!Now)\w+)$/.exec(tag)?.[1] : undefined
}

const SUBSECONDS = ['milliseconds', 'microseconds', 'nanoseconds']
const UNITS = ['years', 'months', 'weeks', 'days', 'hours', 'minutes', 'seconds', ...SUBSECONDS]

/** @returns undefined unless the value belongs to `Temporal` */
export function markedTemporal(value: object): Marked | undefined {
  const type = temporalTypeOf(value)
  if (type === undefined) return undefined
  const fields = value as Readonly<Record<string, number>>
  if (type === 'Duration' && SUBSECONDS.some((unit) => Math.abs(fields[unit]!) >= 1000)) {
    const items = UNITS.flatMap((unit) => [unit, fields[unit]])
    return new Marked([DURATION, 0, 0, 0, 0, 0, 0, 0, UNITS.length], items)
  }
  const text = String(value)
  // A month of another calendar has the text of a date. Parsers ignore an unknown annotation (RFC 9557, 3.3).
  const bytes = bytesOf(typeIn(text) === type ? text : `${text}[type=${type}]`)
  return new Marked([TEMPORAL, 0, 0, 0, bytes.length, ...bytes])
}

/** The first match decides. */
const TEXTS: readonly (readonly [type: string, pattern: RegExp])[] = [
  ['Duration', /^-?P/],
  ['ZonedDateTime', /\[[^=]*]/],
  ['Instant', /Z/],
  ['PlainDateTime', /T/],
  ['PlainTime', /:/],
  ['PlainMonthDay', /^\d\d-/],
  ['PlainYearMonth', /^.\d+-\d\d$/],
]

function typeIn(text: string): string {
  const annotated = /\[type=(Plain\w+)]$/.exec(text)?.[1]
  return annotated ?? TEXTS.find(([, pattern]) => pattern.test(text))?.[0] ?? 'PlainDate'
}

/** @param first the first byte of an item @param argument its length, or its tag */
export function isMarked(first: number, argument: number): boolean {
  if (first === TEMPORAL) return argument < 256
  return first === FLOAT16_ARRAY || first === DURATION || (first >> 5 === 6 && argument === BYTES_TAG)
}

/**
 * Makes the value of a marked item.
 *
 * @param item as 0.5.0 decodes it
 * @throws {Error} for an item without a meaning
 */
export function valueOfMarked(first: number, item: unknown): unknown {
  if (first === FLOAT16_ARRAY) return host.Float16Array?.from(item) ?? item
  if (first === DURATION) return host.Temporal?.Duration?.from(item) ?? item
  if (first === TEMPORAL) return temporalOf(item as string)
  const bytes = item as Uint8Array
  if (first === BUFFER) return Bytes?.from(bytes.buffer, bytes.byteOffset, bytes.length) ?? bytes
  const { buffer } = new Uint8Array(bytes)
  return first === ARRAY_BUFFER ? buffer : new DataView(buffer)
}

function temporalOf(text: string): unknown {
  // Another encoder may write any text with a long head.
  if (!/^(-?PT?\d|[+-]?\d+[:-]\d\d(\W|$))/.test(text)) return text
  const type = host.Temporal?.[typeIn(text)]
  try {
    return type?.from(text) ?? text
  } catch {
    // The rules of a time zone have changed since the value was written. It keeps its instant.
    return type!.from(text, { offset: 'use' })
  }
}
