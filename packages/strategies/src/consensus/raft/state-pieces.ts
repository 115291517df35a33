import type { DataCodec } from '@troupe/core'
import { NewerFormatError } from '@troupe/core/internal/kernel'
import type { Saved, SessionMachine } from './sessions.ts'
import type { StateChunks } from './storage.ts'

// The state of a member, in the pieces of a snapshot, has one of two forms:
//
// - One value, cut into pieces, if the machine has no `rows`. It begins with a byte from 0xa0 to 0xbf.
// - A list of values, each behind its length in 4 bytes: a `Head`, then arrays of rows. It begins with a byte 0.

/** The first value of a list. */
interface Head extends Saved {
  readonly version: number
}

const VERSION = 1
const LENGTH_BYTES = 4
const PIECE_BYTES = 256 * 1024
/** Encoded or decoded without a pause, which takes a few milliseconds. */
const BATCH_BYTES = 128 * 1024
/** Rows of one value. One by one, rows take seven times as long to encode. */
const ROWS = 64
/** Byte strings up to this depth in a row count as its size, so that large rows are not encoded together. */
const ROW_DEPTH = 3

/** Lets other work of the node go first. */
export type Pause = () => Promise<unknown>

/** Passes the pieces of a state on. @param add called with the size of each */
export async function* measured(state: StateChunks, add: (bytes: number) => void): StatePieces {
  for await (const piece of state) {
    add(piece.length)
    yield piece
  }
}

/** The present state. Later operations do not change it. @throws {NotSerializableError} for one value without a CBOR form */
export function piecesOf(machine: SessionMachine, codec: DataCodec, pause: Pause): StateChunks {
  const rows = machine.rows()
  if (rows === null) return cut(codec.encode(machine.snapshot()).slice())
  const head: Head = { ...machine.saved(), version: VERSION }
  return listed(codec, codec.encode(head).slice(), rows, pause)
}

/** Values are collected in one buffer: V8 collects the whole heap, which has the state, after each 64 MiB of buffers that it has not freed yet. */
async function* listed(codec: DataCodec, head: Uint8Array, rows: Iterable<unknown>, pause: Pause): StatePieces {
  let batch: Uint8Array = new Uint8Array(0)
  let size = 0
  const add = (value: Uint8Array): void => {
    const end = size + LENGTH_BYTES + value.length
    // It grows by doubling, because most states are small.
    if (end > batch.length) batch = joined([batch.subarray(0, size), new Uint8Array(2 * end - size)])
    batch.set(lengthOf(value), size)
    batch.set(value, size + LENGTH_BYTES)
    size = end
  }
  add(head)
  let some: unknown[] = []
  let someBytes = 0
  for (const row of rows) {
    someBytes += bytesIn(row, ROW_DEPTH)
    if (some.push(row) < ROWS && someBytes < BATCH_BYTES) continue
    const value = codec.encode(some)
    some = []
    someBytes = 0
    if (size + LENGTH_BYTES + value.length < BATCH_BYTES) {
      add(value)
      continue
    }
    yield* cut(joined([batch.subarray(0, size), lengthOf(value), value]))
    size = 0
    await pause()
  }
  if (some.length > 0) add(codec.encode(some))
  yield* cut(batch.slice(0, size))
}

function bytesIn(value: unknown, depth: number): number {
  if (value instanceof Uint8Array) return value.length
  if (typeof value !== 'object' || value === null || depth === 0) return 0
  let bytes = 0
  for (const inner of Array.isArray(value) ? value : Object.values(value)) bytes += bytesIn(inner, depth - 1)
  return bytes
}

type StatePieces = AsyncGenerator<Uint8Array, void, undefined>

/**
 * Reads a state. The machine keeps its present one until the returned function is called.
 *
 * @returns rejects if a newer version of Troupe has written the state, or if it has rows and the machine takes none
 */
export async function readState(
  machine: SessionMachine,
  codec: DataCodec,
  state: StateChunks,
  pause: Pause,
): Promise<() => void> {
  const source = Symbol.asyncIterator in state ? state[Symbol.asyncIterator]() : state[Symbol.iterator]()
  const first = await source.next()
  const pieces = piecesFrom(first, source)
  if (first.done !== true && first.value[0] === 0) return readRows(machine, valuesIn(codec, pieces, pause))
  const all: Uint8Array[] = []
  for await (const piece of pieces) all.push(piece)
  const value = codec.decode(joined(all))
  return () => machine.restore(value)
}

/** No generator: that would take three promises for each row, and a tenth of the time of a start. */
function rowsIn(values: AsyncGenerator<unknown>): AsyncIterableIterator<unknown> {
  let rows: readonly unknown[] = []
  let at = 0
  const iterator: AsyncIterableIterator<unknown> = {
    async next() {
      while (at === rows.length) {
        const next = await values.next()
        if (next.done === true) return next
        rows = next.value as readonly unknown[]
        at = 0
      }
      return { done: false, value: rows[at++] }
    },
    return: () => values.return(undefined),
    [Symbol.asyncIterator]: () => iterator,
  }
  return iterator
}

/** The first piece, which has been read already, and the others. */
async function* piecesFrom(
  first: IteratorResult<Uint8Array>,
  source: AsyncIterator<Uint8Array> | Iterator<Uint8Array>,
): StatePieces {
  try {
    for (let next = first; next.done !== true; next = await source.next()) yield next.value
  } finally {
    await source.return?.()
  }
}

async function readRows(machine: SessionMachine, values: AsyncGenerator<unknown>): Promise<() => void> {
  const { version, ...saved } = (await values.next()).value as Head
  if (version > VERSION) throw new NewerFormatError('the state in a Raft snapshot', version, VERSION)
  const next = await machine.withRows(saved, rowsIn(values))
  return () => machine.become(next)
}

async function* valuesIn(
  codec: DataCodec,
  pieces: StatePieces,
  pause: Pause,
): AsyncGenerator<unknown, void, undefined> {
  /** The parts of the value that is not complete yet. */
  let parts: Uint8Array[] = []
  let size = 0
  let neededBytes = LENGTH_BYTES
  for await (const piece of pieces) {
    parts.push(piece)
    size += piece.length
    if (size < neededBytes) continue
    const bytes = joined(parts)
    let at = 0
    let end = endOfValue(bytes, 0)
    for (; end <= bytes.length; at = end, end = endOfValue(bytes, at))
      // A copy, so that a value of a few bytes does not keep the whole piece in memory.
      yield codec.decode(bytes.slice(at + LENGTH_BYTES, end))
    parts = [bytes.subarray(at)]
    size = bytes.length - at
    neededBytes = end - at
    await pause()
  }
  if (size > 0) throw new Error('the snapshot ends in the middle of a row')
}

/** The batches of values that are complete in consecutive pieces of a list. A batch ends with a short piece. */
export function wholeBatchesIn(pieces: readonly Uint8Array[]): readonly Uint8Array[] {
  const batches: Uint8Array[] = []
  let from = 0
  for (const [i, { length }] of pieces.entries()) {
    if (length === PIECE_BYTES) continue
    const batch = joined(pieces.slice(from, i + 1))
    from = i + 1
    let at = 0
    while (at < batch.length && endOfValue(batch, at) > at + LENGTH_BYTES) at = endOfValue(batch, at)
    if (at === batch.length) batches.push(batch)
  }
  return batches
}

/** The end of the value at `at`, or that of its length if this is not complete. */
function endOfValue(bytes: Uint8Array, at: number): number {
  if (at + LENGTH_BYTES > bytes.length) return at + LENGTH_BYTES
  return at + LENGTH_BYTES + new DataView(bytes.buffer, bytes.byteOffset + at).getUint32(0)
}

function lengthOf({ length }: Uint8Array): Uint8Array {
  return new Uint8Array([length >>> 24, length >>> 16, length >>> 8, length])
}

function* cut(bytes: Uint8Array): Generator<Uint8Array, void, undefined> {
  for (let at = 0; at < bytes.length; at += PIECE_BYTES) yield bytes.subarray(at, at + PIECE_BYTES)
}

export function joined(parts: readonly Uint8Array[]): Uint8Array {
  const all = new Uint8Array(parts.reduce((sum, { length }) => sum + length, 0))
  let at = 0
  for (const part of parts) {
    all.set(part, at)
    at += part.length
  }
  return all
}
