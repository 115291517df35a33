/*
 * A backup is the signature, its format in 4 bytes, and records: the head, the backups of replica groups, pages of rows, and the end marker.
 * A chunk of a group has the form of a page of the keyspace `group:NAME`. The head does not name that, so 0.5.0 skips it.
 *
 * | bytes of a record | |
 * | 0..3   | the checksum of all from byte 6 on |
 * | 4..5   | zero |
 * | 6..9   | the length of the content |
 * | 10..13 | the checksum of the record before, so that none can be missing or out of order |
 * | 14..   | the content, in CBOR |
 */

import { InvalidOptionError } from '@troupe/core'
import { NewerFormatError } from '@troupe/core/internal/kernel'
import { checksum, DataCodec } from '@troupe/core/internal/network'
import { pagesOf, type SavedPage, unpackPage } from '../local/backup-pages.ts'
import { BackupError } from '../rows/errors.ts'
import { groupLabel, groupNamed } from '../shards/group-marks.ts'
import { FORMATS, UNNAMED } from '../shards/versions.ts'

/** The bytes of a backup, in chunks of any size, such as a Node stream or an array. */
export type BackupChunks = AsyncIterable<Uint8Array> | Iterable<Uint8Array>

/** The contents of a backup that is complete and intact. */
export interface BackupSummary {
  /** The wall time of its creation; null if it was read from the folders of stopped nodes. */
  readonly atMs: number | null
  /** Keyspaces and entity types. An entity has additional rows for its events, alarms, messages and request ids. */
  readonly keyspaces: readonly { readonly name: string; readonly rows: number }[]
  /** The replica groups that have writes. Absent if there is none. */
  readonly groups?: readonly { readonly name: string; readonly bytes: number }[]
  /** The names of the groups that a restore has left out, because no node runs them. Absent if there is none. */
  readonly skippedGroups?: readonly string[]
}

/** The fields that only the head of a scheduled backup has. Release 0.2.0 neither writes nor reads them. */
export interface ScheduleNotes {
  /** The dates of the backups that were made before this one, although a wrong clock has dated them later. */
  readonly follows?: readonly number[]
  /** The stored types that no node could serve. Here and below, a replica group is `group:NAME`. */
  readonly lacks?: readonly string[]
  /** The types that an operator has deleted, whose last backup need not stay. */
  readonly deleted?: readonly string[]
}

export interface BackupHead extends ScheduleNotes {
  /** The release of its cluster. Absent up to 0.2.0. */
  readonly release?: number
  readonly atMs: number | null
  readonly keyspaces: readonly SavedKeyspace[]
  /** In the order of their chunks. Absent if there is none, and up to 0.5.0. */
  readonly groups?: readonly SavedGroup[]
}

export interface SavedGroup {
  readonly name: string
  /** The id of its history, and those of all earlier ones. */
  readonly ids: readonly string[]
  /** A group without writes has no chunks. */
  readonly hasWrites: boolean
}

export interface GroupChunk {
  readonly group: string
  readonly bytes: Uint8Array
}

export interface SavedKeyspace {
  readonly name: string
  /** The id of its shard map. */
  readonly id: string
  /** The name of its partition, which decides the form of the keys. */
  readonly partition: string
  /** An upper bound of the revisions and fencing tokens of its shards. */
  readonly revision: number
  /** Set if they follow the wall clock in µs, as those of an engine do. */
  readonly isTimed?: true
  /** The name of its replication. Absent for an engine, and up to 0.2.0. */
  readonly replicate?: string
  /** Set if the program did not open it, so that a restore does not wait for that. */
  readonly isDropped?: boolean
}

const SIGNATURE: Uint8Array = /* @__PURE__ */ new TextEncoder().encode('TROUPE BACKUP\r\n\0')
/** Format 2 has the same layout, but its rows may have formats that 0.2.0 cannot read. */
const FORMAT = 2
const RECORD_HEAD_BYTES = 14
/** More than a page plus the largest row. The limit bounds the memory that a corrupt length can allocate. */
const MAX_CONTENT_BYTES = 16 * 1024 * 1024
const END = 'end'

const codec = /* @__PURE__ */ new DataCodec()

export function formatOf({ release = UNNAMED }: BackupHead): number {
  return release >= FORMATS['backup-2'] ? 2 : 1
}

/** The ids by which a backup is known to be from a cluster. Groups may outlive a database, so they count only without keyspaces. */
export function idsOf({ keyspaces, groups = [] }: BackupHead): readonly string[] {
  return keyspaces.length > 0 ? keyspaces.map(({ id }) => id) : groups.flatMap(({ ids }) => ids)
}

export function pagesOfChunk({ group, bytes }: GroupChunk): Iterable<Uint8Array> {
  return pagesOf(groupLabel(group), [['', { value: bytes, revision: 0 }]])
}

/** Yields the backup of one group from that of a store. Any other bytes pass unchanged. @throws {BackupError | NewerFormatError} */
export async function* groupIn(name: string, backup: BackupChunks): AsyncGenerator<Uint8Array, void, undefined> {
  const reader = new BackupReader(backup)
  try {
    if (!(await reader.isOfStore())) return yield* reader.rest()
    const { groups = [] } = await reader.head()
    if (!groups.some((group) => group.name === name && group.hasWrites))
      throw new BackupError('mismatch', `this backup has no writes of replica group "${name}"; use an earlier backup`)
    for await (const { group, bytes } of reader.groupChunks()) if (group === name) yield bytes
  } finally {
    await reader.close()
  }
}

/** The end marker follows only if `pages`, which `pagesOf` has encoded, ends without an error. */
export async function* writeBackup(
  head: BackupHead,
  pages: AsyncIterable<Uint8Array>,
): AsyncGenerator<Uint8Array, void, undefined> {
  let previous = 0
  const record = (content: Uint8Array): Uint8Array => {
    const bytes = new Uint8Array(RECORD_HEAD_BYTES + content.length)
    const view = viewOf(bytes)
    view.setUint32(6, content.length)
    view.setUint32(10, previous)
    bytes.set(content, RECORD_HEAD_BYTES)
    previous = checksum(bytes)
    view.setUint32(0, previous)
    return bytes
  }
  yield Uint8Array.of(...SIGNATURE, 0, 0, 0, formatOf(head))
  yield record(codec.encode(head))
  for await (const page of pages) yield record(page)
  yield record(codec.encode(END))
}

/** Reads a backup once. Each record is checked before it is returned. */
export class BackupReader {
  readonly #source: AsyncGenerator<Uint8Array>
  /** The unread part of the last chunk. */
  #rest: Uint8Array = new Uint8Array(0)
  #offset = 0
  #checksum = 0
  #head: BackupHead | null = null
  /** The number of rows that were read, by keyspace. */
  #rows = new Map<string, number>()
  /** The number of bytes that were read, by replica group. */
  readonly #groupBytes = new Map<string, number>()

  constructor(chunks: BackupChunks) {
    this.#source = (async function* () {
      yield* chunks instanceof Uint8Array ? [chunks] : chunks
    })()
  }

  /** Call it once all pages are read. */
  get checked(): CheckedBackup {
    const head = this.#head!
    const keyspaces = [...this.#rows].map(([name, rows]) => ({ name, rows }))
    const groups = [...this.#groupBytes].map(([name, bytes]) => ({ name, bytes }))
    const summary = { atMs: head.atMs, keyspaces, ...(groups.length > 0 && { groups }) }
    return { id: `${this.#offset}.${this.#checksum}`, head, summary }
  }

  /** Checks the signature, and leaves it unread. Call it first. */
  async isOfStore(): Promise<boolean> {
    const start = await this.#read(SIGNATURE.length)
    const unread = new Uint8Array(start.length + this.#rest.length)
    unread.set(start)
    unread.set(this.#rest, start.length)
    this.#rest = unread
    this.#offset = 0
    return SIGNATURE.every((byte, i) => byte === start[i])
  }

  /** The unread bytes, unchecked. */
  async *rest(): AsyncGenerator<Uint8Array, void, undefined> {
    yield this.#rest
    yield* this.#source
  }

  /** Call it after `head`, instead of `pages`. It reads no further than the groups. @throws {BackupError} */
  async *groupChunks(): AsyncGenerator<GroupChunk, void, undefined> {
    for (let content = await this.#record(); content !== END; content = await this.#record()) {
      const chunk = chunkIn(unpackPage(content))
      if (chunk === null) return
      yield chunk
    }
  }

  /** @throws {BackupError | NewerFormatError} */
  async head(): Promise<BackupHead> {
    try {
      const signature = await this.#read(SIGNATURE.length)
      if (signature.some((byte, i) => byte !== SIGNATURE[i]))
        throw new BackupError(
          'corrupt',
          'this is not a Troupe backup of a store; create one with `troupe backup`, or pass --group NAME for that of a replica group',
        )
      const format = viewOf(await this.#readAll(4)).getUint32(0)
      if (format > FORMAT) throw new NewerFormatError('the backup', format, FORMAT)
      const head = (await this.#record()) as BackupHead
      if (format !== formatOf(head)) throw corruptAt(SIGNATURE.length)
      this.#head = head
      this.#rows = new Map(head.keyspaces.map(({ name }) => [name, 0]))
      return head
    } catch (error) {
      await this.close()
      throw error
    }
  }

  /** Call it after `head`. It closes the source. @throws {BackupError} */
  async *pages(): AsyncGenerator<SavedPage, void, undefined> {
    try {
      for (let content = await this.#record(); content !== END; content = await this.#record()) {
        const page = unpackPage(content)
        const chunk = chunkIn(page)
        if (chunk !== null)
          this.#groupBytes.set(chunk.group, (this.#groupBytes.get(chunk.group) ?? 0) + chunk.bytes.length)
        const rows = this.#rows.get(page.keyspace)
        // Nodes of preview 3 also wrote the rows of omitted keyspaces.
        if (rows === undefined) continue
        this.#rows.set(page.keyspace, rows + page.rows.length)
        yield page
      }
      const end = this.#offset
      if ((await this.#read(1)).length > 0) throw corruptAt(end)
    } finally {
      await this.close()
    }
  }

  async close(): Promise<void> {
    await this.#source.return(undefined)
  }

  async #record(): Promise<unknown> {
    const start = this.#offset
    const head = await this.#readAll(RECORD_HEAD_BYTES)
    const view = viewOf(head)
    const length = view.getUint32(6)
    if (view.getUint16(4) !== 0 || length > MAX_CONTENT_BYTES || view.getUint32(10) !== this.#checksum)
      throw corruptAt(start)
    const bytes = new Uint8Array(RECORD_HEAD_BYTES + length)
    bytes.set(head)
    bytes.set(await this.#readAll(length), RECORD_HEAD_BYTES)
    this.#checksum = checksum(bytes)
    if (view.getUint32(0) !== this.#checksum) throw corruptAt(start)
    return codec.decode(bytes.subarray(RECORD_HEAD_BYTES))
  }

  async #readAll(length: number): Promise<Uint8Array> {
    const bytes = await this.#read(length)
    if (bytes.length === length) return bytes
    throw new BackupError(
      'corrupt',
      `the backup is incomplete: it ends after ${this.#offset} bytes, without an end marker; use another copy`,
    )
  }

  /** @returns fewer bytes at the end */
  async #read(length: number): Promise<Uint8Array> {
    const bytes = new Uint8Array(length)
    let size = 0
    while (size < length) {
      if (this.#rest.length === 0) {
        const { done, value } = await this.#source.next()
        if (done === true) break
        if (!ArrayBuffer.isView(value))
          throw new InvalidOptionError('backup', 'chunks', 'bytes: read the file without an encoding', typeof value)
        this.#rest = value
      }
      const part = this.#rest.subarray(0, length - size)
      bytes.set(part, size)
      size += part.length
      this.#rest = this.#rest.subarray(part.length)
    }
    this.#offset += size
    return bytes.subarray(0, size)
  }
}

/** A backup that was read to its end. */
export interface CheckedBackup {
  readonly id: string
  readonly head: BackupHead
  readonly summary: BackupSummary
}

/** @throws {BackupError | NewerFormatError} */
export async function checked(chunks: BackupChunks): Promise<CheckedBackup> {
  const reader = new BackupReader(chunks)
  await reader.head()
  for await (const _ of reader.pages());
  return reader.checked
}

/**
 * Reads a whole backup, and verifies its checksums and its end marker.
 *
 * @returns rejects with {@link BackupError} or {@link NewerFormatError}
 */
export async function checkBackup(chunks: BackupChunks): Promise<BackupSummary> {
  return (await checked(chunks)).summary
}

function chunkIn({ keyspace, rows }: SavedPage): GroupChunk | null {
  const group = groupNamed(keyspace)
  return group === null ? null : { group, bytes: rows[0]!.value }
}

function corruptAt(offset: number): BackupError {
  return new BackupError('corrupt', `the backup is corrupt from byte ${offset} onward; use another copy`)
}

function viewOf({ buffer, byteOffset, length }: Uint8Array): DataView {
  return new DataView(buffer, byteOffset, length)
}
