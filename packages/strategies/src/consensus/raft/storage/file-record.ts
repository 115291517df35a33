import type { DataCodec, Disk, DiskFile } from '@troupe/core'
import { checksum } from '@troupe/core/internal/network'
import { RaftStorageDamagedError } from '../errors.ts'

/**
 * A value and its data, written to a file as one. A checksum makes it valid as a whole or not at all, and only at its place.
 */
export interface FileRecord {
  readonly value: unknown
  readonly data: Uint8Array
  /** Where the next record begins. */
  readonly end: number
}

/** A mark, the checksum of what follows it, the length of the value, that of the data, and the place. */
export const HEAD_BYTES = 18
/** Rare in data, so that few places without a record need a checksum. */
const MARK = 0xb17a
/** The smallest unit that a drive writes as a whole. */
const SECTOR_BYTES = 512
/** More than a piece of a snapshot, and than the largest entry. */
const MAX_READ_BYTES = 8 * 1024 * 1024

/** @param at place of the record in the file */
export function recordOf(codec: DataCodec, at: number, value: unknown, parts: readonly Uint8Array[]): Uint8Array {
  const encoded = codec.encode(value)
  let dataBytes = 0
  for (const part of parts) dataBytes += part.length
  const bytes = new Uint8Array(HEAD_BYTES + encoded.length + dataBytes)
  bytes.set(encoded, HEAD_BYTES)
  let end = HEAD_BYTES + encoded.length
  for (const part of parts) {
    bytes.set(part, end)
    end += part.length
  }
  const view = new DataView(bytes.buffer)
  view.setUint16(0, MARK)
  view.setUint32(6, encoded.length)
  view.setUint32(10, dataBytes)
  view.setUint32(14, at)
  view.setUint32(2, checksum(bytes))
  return bytes
}

/** The length of a record by its head, which may be damaged. @returns null if none begins there */
export function lengthAt(view: DataView, at: number, place: number = at): number | null {
  if (at + HEAD_BYTES > view.byteLength || view.getUint16(at) !== MARK) return null
  if (view.getUint32(at + 14) !== place >>> 0) return null
  return HEAD_BYTES + view.getUint32(at + 6) + view.getUint32(at + 10)
}

/**
 * @param bytes all of a file, or a part of it
 * @param place where in the file `at` is
 * @returns null unless a valid record begins there; its data is a part of `bytes`
 */
export function recordAt(codec: DataCodec, bytes: Uint8Array, at: number, place: number = at): FileRecord | null {
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.length)
  const length = lengthAt(view, at, place)
  if (length === null || at + length > bytes.length) return null
  const end = at + length
  if (!hasValidChecksum(bytes.subarray(at, end))) return null
  const dataAt = at + HEAD_BYTES + view.getUint32(at + 6)
  return { value: codec.decode(bytes.subarray(at + HEAD_BYTES, dataAt)), data: bytes.subarray(dataAt, end), end }
}

export function hasValidChecksum(record: Uint8Array): boolean {
  return ((record[2]! << 24) | (record[3]! << 16) | (record[4]! << 8) | record[5]!) >>> 0 === checksum(record)
}

/** Reads the record at an offset of a file. Its `end` is an offset too. @throws {RaftStorageDamagedError} */
export async function readRecord(codec: DataCodec, file: DiskFile, name: string, at: number): Promise<FileRecord> {
  const head = await file.read(at, HEAD_BYTES)
  const length = lengthAt(new DataView(head.buffer, head.byteOffset, head.length), 0, at)
  // Do not read a large file because of a damaged length.
  const isPossible = length !== null && length <= MAX_READ_BYTES
  const record = isPossible ? recordAt(codec, await file.read(at, length), 0, at) : null
  if (record === null) throw new RaftStorageDamagedError(name, `is corrupt at byte ${at}`)
  return { ...record, end: at + record.end }
}

/**
 * Whether a valid record behind `end` proves that the file was on disk beyond `end`. A crash then cannot explain the damage there.
 * The value of each record is a list that begins with the number of durable bytes when it was written.
 */
export function isKnownDurable(codec: DataCodec, file: Uint8Array, end: number): boolean {
  for (const { value } of recordsIn(codec, file, end + 1))
    if ((value as readonly [durableBytes: number])[0] > end) return true
  return false
}

/** The valid records of a file from an offset on, including those after invalid parts. */
export function* recordsIn(
  codec: DataCodec,
  file: Uint8Array,
  from = 0,
): Generator<FileRecord & { readonly at: number }> {
  for (let at = file.indexOf(MARK >> 8, from); at !== -1;) {
    const record = recordAt(codec, file, at)
    if (record !== null) yield { ...record, at }
    at = file.indexOf(MARK >> 8, record?.end ?? at + 1)
  }
}

/** The length of the valid records at the start of a file. */
export function intactBytesOf(file: Uint8Array): number {
  const view = new DataView(file.buffer, file.byteOffset, file.length)
  for (let end = 0; ;) {
    const length = lengthAt(view, end)
    if (length === null || end + length > file.length || !hasValidChecksum(file.subarray(end, end + length))) return end
    end += length
  }
}

/** Whether an interrupted write explains the invalid record at an offset: the file ends in it, or one of its sectors is empty. */
export function looksTorn(file: Uint8Array, at: number): boolean {
  const end = at + (lengthAt(new DataView(file.buffer, file.byteOffset, file.length), at) ?? HEAD_BYTES)
  if (end > file.length) return true
  for (let sector = at - (at % SECTOR_BYTES); sector < end; sector += SECTOR_BYTES)
    if (file.subarray(Math.max(at, sector), sector + SECTOR_BYTES).every((byte) => byte === 0)) return true
  return false
}

export async function contentOf(disk: Disk, name: string): Promise<Uint8Array> {
  const file = await disk.open(name, { create: false })
  try {
    return await file.read(0, file.sizeBytes)
  } finally {
    await file.close()
  }
}

/** The numbers of the files called `NAME.1`, `NAME.2` and so on, in order. */
export function numbersOf(name: string, files: readonly string[]): number[] {
  return files
    .map((file) => Number(file.slice(name.length + 1)))
    .filter((number, i) => Number.isSafeInteger(number) && number > 0 && files[i] === `${name}.${number}`)
    .sort((a, b) => a - b)
}
