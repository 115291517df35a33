/*
 * A shape is the list of an object's keys. Each frequent shape gets a compiled reader, which compares the keys with constants and creates
 * the object in one step. That halves the time to decode nested objects: `npm run bench -- payloads --only=codec`.
 *
 * Only numbers are put into the source of a reader. It gets its keys as data, so no key is ever code.
 */
import { compile } from './compile.ts'
import { textAt } from './short-text.ts'
import { bytesOf } from './text.ts'

/** Reads the keys and values of an object, from its first key at `at`. @param depth of the object */
export type ShapeReader = (bytes: Uint8Array, at: number, end: number, depth: number) => unknown

/** The functions of the decoder that a reader calls. A reader may pass the end of the value, and the decoder then rejects it. */
export interface Decoding {
  valueAt(at: number, depth: number): unknown
  /** The offset after that value. */
  position(): number
  moveTo(at: number): void
  /** Reads the `count` remaining keys and values into `object`. */
  readRest(object: Record<string, unknown>, count: number, depth: number): unknown
}

/** Maximum of keys in a shape. */
export const MAX_SHAPE_KEYS = 64
/** Longest key of a shape, in characters. Its length in bytes fits into one byte. */
const MAX_KEY_LENGTH = 64
/** Maximum size of the shapes of one reader. The engine does not optimize a longer function. @see sizeOf */
const MAX_READER_SIZE = 2_500
/** Maximum size of all compiled shapes: about 250 with 10 keys each. Further ones are read without a reader. */
export const MAX_COMPILED_SIZE = 65_536
/** Maximum of shapes whose samples are counted; then all counts start again. */
const MAX_CANDIDATES = 512
/** A shape is compiled at this sample, after about 1,000 objects. Compiling costs as much as reading those. */
const SAMPLES_TO_COMPILE = 16
/** After so many samples of shapes that have no room, 8 million objects, all readers are dropped: they may be out of use. */
const MAX_REJECTED = 131_072
/** Number of readers, a power of two. */
const SLOTS = 4_096

type Shape = readonly string[]

/** The compiled readers. Shapes with the same slot share one, which branches at the key where they differ. */
export class Shapes {
  readonly #decoding: Decoding
  readonly #readers = new Array<ShapeReader | null>(SLOTS).fill(null)
  /** The shapes of each slot. */
  readonly #variants = new Map<number, readonly Shape[]>()
  readonly #samples = new Map<string, number>()
  #compiledSize = 0
  #rejected = 0
  /** Objects from the last sample to the next, and how many of them are left. */
  #interval = 1
  #untilSample = 1

  constructor(decoding: Decoding) {
    this.#decoding = decoding
  }

  get compiledSize(): number {
    return this.#compiledSize
  }

  /** @param at offset of the first key @param count number of keys, from 1 to {@link MAX_SHAPE_KEYS} */
  readerAt(bytes: Uint8Array, at: number, count: number): ShapeReader | null {
    return this.#readers[slotAt(bytes, at, count)]!
  }

  /** Counts an object that was decoded without a compiled reader. */
  missed(object: object): void {
    if (--this.#untilSample > 0) return
    // The interval takes each value from 1 to 126 in turn, so that no order of objects hides a shape.
    this.#interval = (this.#interval * 3) % 127
    this.#untilSample = this.#interval
    const shape = Object.keys(object)
    if (!isCompilable(shape)) return
    if (this.#samples.size >= MAX_CANDIDATES) this.#samples.clear()
    const id = JSON.stringify(shape)
    const samples = (this.#samples.get(id) ?? 0) + 1
    this.#samples.set(id, samples)
    if (samples >= SAMPLES_TO_COMPILE) this.learn(shape)
  }

  /** Compiles a shape, if there is room for it. */
  learn(shape: Shape): void {
    if (!isCompilable(shape)) return
    const slot = slotAt(encodedKey(shape[0]!), 0, shape.length)
    const known = this.#variants.get(slot) ?? []
    // A known shape is missed if the host forbids code from strings, or if another encoder has written its keys in a longer form.
    if (known.some((other) => other.every((key, i) => key === shape[i]))) return
    const variants = [...known, shape]
    if (sizeOf(variants.flat()) > MAX_READER_SIZE || this.#compiledSize + sizeOf(shape) > MAX_COMPILED_SIZE) {
      if (++this.#rejected >= MAX_REJECTED) this.clear()
      return
    }
    this.#readers[slot] = readerOf(variants, this.#decoding)
    this.#variants.set(slot, variants)
    this.#compiledSize += sizeOf(shape)
  }

  clear(): void {
    this.#readers.fill(null)
    this.#variants.clear()
    this.#samples.clear()
    this.#compiledSize = 0
    this.#rejected = 0
  }
}

/** The low 6 bits hold the number of keys, so all shapes of a slot have the same number. The others depend on the first key. */
function slotAt(bytes: Uint8Array, at: number, count: number): number {
  return (((bytes[at]! * 5 + bytes[at + 1]!) << 6) | (count - 1)) & (SLOTS - 1)
}

function isCompilable(shape: Shape): boolean {
  if (shape.length === 0 || shape.length > MAX_SHAPE_KEYS) return false
  // An index does not keep its place among the keys, and assigning to `__proto__` would change the prototype.
  return shape.every((key) => key.length <= MAX_KEY_LENGTH && /^\D/.test(key) && key !== '__proto__')
}

/** A measure of the code for some keys: 1 for each byte, and 16 for each value. */
function sizeOf(keys: readonly string[]): number {
  return keys.reduce((size, key) => size + bytesOf(key).length + 16, 0)
}

function encodedKey(key: string): Uint8Array {
  const text = bytesOf(key)
  return Uint8Array.of(...(text.length < 24 ? [0x60 | text.length] : [0x78, text.length]), ...text)
}

/** @param variants different shapes with the same number of keys @returns null if the host forbids code from strings */
function readerOf(variants: readonly Shape[], decoding: Decoding): ShapeReader | null {
  const values = variants[0]!.map((_, i) => `v${i}`)

  /** The statements that read key `i` and all later ones. @param numbers of the variants that have the keys before it */
  const branches = (numbers: readonly number[], i: number): string => {
    if (i === values.length) return `moveTo(at); return new Shape${numbers[0]}(${values})`
    const tests = [...Map.groupBy(numbers, (n) => variants[n]![i]!)].map(([key, matching]) => {
      const bytes = encodedKey(key)
      return `if (${Array.from(bytes, (byte, offset) => `bytes[at + ${offset}] === ${byte}`).join(' && ')}) {
        at += ${bytes.length}
        ${valueInto(values[i]!)}
        ${branches(matching, i + 1)}
      }`
    })
    return `${tests.join('\n')}\nvariant = ${numbers[0]}; done = ${i}; break known`
  }

  /** Completes an object whose next key belongs to no variant. Starting again would take exponential time for nested ones. */
  const readOther = (variant: number, read: readonly unknown[], done: number, depth: number): unknown => {
    const object: Record<string, unknown> = {}
    for (let i = 0; i < done; i++) object[variants[variant]![i]!] = read[i]
    return decoding.readRest(object, values.length - done, depth)
  }

  const source = `${variants.map((_, n) => constructorOf(n, values)).join('\n')}
    return function readShape(bytes, at, end, depth) {
      let first, length, variant, done, ${values}
      known: { ${branches([...variants.keys()], 0)} }
      moveTo(at)
      return readOther(variant, [${values}], done, depth)
    }`
  return compile(source, { ...decoding, variants, textAt, readOther })
}

/** The source of a constructor of plain objects, for the variant with that number. */
function constructorOf(n: number, values: readonly string[]): string {
  return `const [${values.map((_, i) => `k${n}_${i}`)}] = variants[${n}]
    function Shape${n}(${values}) { ${values.map((value, i) => `this[k${n}_${i}] = ${value}`).join('; ')} }
    Shape${n}.prototype = Object.prototype`
}

/** The statements that read a value. Integers below 2^16, texts below 256 bytes and booleans need no call of the decoder. */
function valueInto(name: string): string {
  return `first = bytes[at++]
    if (first >= 0x60 && first <= 0x78) {
      length = first === 0x78 ? bytes[at++] : first - 0x60
      ${name} = at + length <= end ? textAt(bytes, at, length) : ''
      at += length | 0
    }
    else if (first < 24) ${name} = first
    else if (first === 24) ${name} = bytes[at++]
    else if (first === 25) ${name} = (bytes[at++] << 8) | bytes[at++]
    else if ((first | 1) === 0xf5) ${name} = first === 0xf5
    else { ${name} = valueAt(at - 1, depth + 1); at = position() }`
}
