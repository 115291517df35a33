import { checksum, DataCodec, type Disk, type DiskLock, NewerFormatError } from '@troupe/core'
import { CorruptFolderError } from '../../rows/errors.ts'
import type { ShardMap } from '../../shards/shard-map.ts'

/** The facts that a node needs at a restart, before it has reached any other node. */
export interface NodeRecord {
  /** The permanent id of the node. */
  readonly node: string
  /** Null until the node has one. */
  readonly map: ShardMap | null
  /** Absent in records of bd99a459. */
  readonly logs?: LogRange
  /** The ids of the replicas in this folder that have stopped with a `HistoryLostError`. 9d0ad4c3 ignores them. */
  readonly outdated?: readonly string[]
  /** Whether the other files of the keyspace belong to a former id of this node, and are being deleted. */
  readonly isDiscarding?: boolean
}

/** Numbers of log files, 0 for none. The file `last` or a later one must exist. `first` was the oldest at that time. */
export interface LogRange {
  readonly first: number
  readonly last: number
  /** A size that the file `last` has durably reached. */
  readonly lastBytes?: number
}

const FORMAT = 1
/** The checksum, which covers everything from byte 6 on, and the format. */
const HEAD_BYTES = 8

/** Stores the record of a node in one small file, which is replaced as a whole. */
export class NodeRecordFile {
  readonly #disk: Disk
  readonly #name: string
  readonly #codec = new DataCodec()
  #lock: DiskLock | null = null

  constructor(disk: Disk, name: string) {
    this.#disk = disk
    this.#name = name
  }

  /**
   * Locks the file until `close`, so that no second process can act as this node, and reads it.
   *
   * @throws {FileInUseError | NewerFormatError | CorruptFolderError}
   */
  async open(): Promise<NodeRecord | null> {
    this.#lock ??= (await this.#disk.lock?.(this.#name)) ?? null
    return this.read()
  }

  /** @returns null if this node has never run */
  async read(): Promise<NodeRecord | null> {
    const bytes = await this.#bytes()
    if (bytes === null) return null
    const head = new DataView(bytes.buffer, bytes.byteOffset, bytes.length)
    if (bytes.length < HEAD_BYTES || head.getUint32(0) !== checksum(bytes))
      throw new CorruptFolderError(`the file ${this.#name} is corrupt`)
    const format = head.getUint32(4)
    if (format > FORMAT) throw new NewerFormatError(this.#name, format, FORMAT)
    return this.#codec.decode(bytes.subarray(HEAD_BYTES)) as NodeRecord
  }

  /** Whether the file, which may be corrupt, contains the id of a keyspace. That is the random uid of the process that created it. */
  async mentions(id: string): Promise<boolean> {
    return new TextDecoder().decode((await this.#bytes()) ?? new Uint8Array(0)).includes(id)
  }

  async #bytes(): Promise<Uint8Array | null> {
    if (!(await this.#disk.list()).includes(this.#name)) return null
    const file = await this.#disk.open(this.#name, { create: false })
    try {
      return await file.read(0, file.sizeBytes)
    } finally {
      await file.close()
    }
  }

  async close(): Promise<void> {
    const lock = this.#lock
    this.#lock = null
    await lock?.release()
  }

  async write(record: NodeRecord): Promise<void> {
    const encoded = this.#codec.encode(record)
    const bytes = new Uint8Array(HEAD_BYTES + encoded.length)
    bytes.set(encoded, HEAD_BYTES)
    const head = new DataView(bytes.buffer)
    head.setUint32(4, FORMAT)
    head.setUint32(0, checksum(bytes))
    const next = `${this.#name}.next`
    const file = await this.#disk.open(next)
    try {
      await file.truncate(0)
      await file.append(bytes)
      await file.sync()
    } finally {
      await file.close()
    }
    await this.#disk.rename(next, this.#name)
    await this.#disk.sync()
  }
}
