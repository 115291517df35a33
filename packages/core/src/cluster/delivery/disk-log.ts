import { Cbor } from '../../codec/cbor.ts'
import { checkFormat, type Disk, type DiskFile, type DiskLock, Serial } from '../../host/disk.ts'
import { InvalidOptionError, MalformedFrameError } from '../../host/errors.ts'
import { mixed, seal, unseal } from '../../network/wire/seal.ts'
import { type DeliveryLog, DeliveryLogDamagedError, type Logged } from './log.ts'

/**
 * A log of deliveries in a file, so that a producer goes on after a crash of its node. A message is sent when it is durable.
 * That takes one sync of the disk, which messages that come meanwhile share.
 *
 * Messages must be plain data. A message with a ref makes the producer fail, because no ref survives a restart.
 *
 * If the file is corrupt, you can restore an older copy of it, but newer unsent messages are then lost.
 *
 * @param disk `nodeDisk(folder)` of `@troupe/core/node-disk`, or that of a simulated node
 * @param name of the file. Each producer needs its own. Sometimes there is also a file `NAME.next`
 */
export function diskDeliveryLog<T>(disk: Disk, name: string): DeliveryLog<T> {
  return new FileLog<T>(disk, name)
}

/** Records that are written together. */
interface Batch {
  readonly records: LogRecord[]
  readonly done: Promise<void>
}

/** A larger file is rewritten when less than half of it is needed. */
const LARGE_BYTES = 1024 * 1024

class FileLog<T> implements DeliveryLog<T> {
  readonly #disk: Disk
  readonly #name: string
  readonly #codec = new Cbor()
  readonly #serial = new Serial()
  #file: DiskFile | null = null
  #lock: DiskLock | null = null
  /** Records that wait for the next write; null for none. */
  #batch: Batch | null = null
  /** The first error. After it nothing is written, because there would be a gap. */
  #failure: unknown = null
  /** How much of the file is durable. */
  #durableBytes = 0
  #session: string | null = null
  #last = 0
  /** The last message that was given to `append`. */
  #appended = 0
  /** The messages that are not confirmed. */
  #live: LogRecord[] = []

  constructor(disk: Disk, name: string) {
    this.#disk = disk
    this.#name = name
  }

  load(): Promise<Logged<T>> {
    return this.#serial.run(async () => {
      await this.#release()
      this.#lock = (await this.#disk.lock?.(this.#name)) ?? null
      try {
        return await this.#read()
      } catch (error) {
        this.#failure = error
        await this.#release()
        throw error
      }
    })
  }

  async #read(): Promise<Logged<T>> {
    this.#file = await this.#disk.open(this.#name)
    const found = readRecords(this.#codec, await this.#file.read(0, this.#file.sizeBytes))
    for (const { entry } of [...found.records, ...found.behind]) checkFormat(this.#name, entry[3], FORMAT)
    if (found.damagedAt !== null) throw new DeliveryLogDamagedError(this.#name, found.damagedAt, unconfirmedOf(found))
    this.#session = null
    this.#last = 0
    this.#live = []
    for (const record of found.records) this.#apply(record)
    // Removes a torn write. Also, after a failed sync the file may be readable and still not durable.
    await this.#rewrite()
    this.#failure = null
    this.#appended = this.#last
    const unconfirmed = this.#live.map(({ entry }) => entry[2] as T)
    return { session: this.#session, last: this.#last, unconfirmed }
  }

  begin(session: string): Promise<void> {
    return this.#write(['begun', this.#appended, session, FORMAT])
  }

  append(seq: number, value: T): Promise<void> {
    let refs = 0
    this.#codec.encodePartNoting(value, 'send', () => void refs++)
    if (refs > 0)
      throw new InvalidOptionError('diskDeliveryLog', 'value', 'free of refs, which do not survive a restart', value)
    this.#appended = seq
    return this.#write(['sent', seq, value])
  }

  confirmed(seq: number): Promise<void> {
    return this.#write(['confirmed', seq])
  }

  close(): Promise<void> {
    return this.#serial.run(() => this.#release())
  }

  async #release(): Promise<void> {
    await this.#closeFile()
    const lock = this.#lock
    this.#lock = null
    await lock?.release()
  }

  async #closeFile(): Promise<void> {
    const file = this.#file
    this.#file = null
    await file?.close()
  }

  #write(entry: Entry): Promise<void> {
    const record = recordOf(this.#codec, entry)
    this.#batch ??= this.#nextBatch()
    this.#batch.records.push(record)
    return this.#batch.done
  }

  /** Collects records until the batch before it is written. */
  #nextBatch(): Batch {
    const records: LogRecord[] = []
    const done = this.#serial.run(async () => {
      this.#batch = null
      if (this.#failure !== null) throw this.#failure
      try {
        await this.#append(records)
        await this.#file!.sync()
        this.#durableBytes = this.#file!.sizeBytes
        for (const record of records) this.#apply(record)
        if (this.#file!.sizeBytes > Math.max(LARGE_BYTES, 2 * bytesIn(this.#live))) await this.#rewrite()
        else void this.#serial.run(this.#noteDurable)
      } catch (error) {
        this.#failure = error
        throw error
      }
    })
    return { records, done }
  }

  #append(records: readonly LogRecord[]): Promise<void> {
    return this.#file!.append(batchOf(records, this.#file!.sizeBytes, this.#durableBytes))
  }

  /** Notes that the last write is durable, unless the next one will. The note itself is not synced, and may be lost. */
  readonly #noteDurable = async (): Promise<void> => {
    if (this.#batch === null && this.#file !== null) await this.#append([]).catch(() => {})
  }

  #apply(record: LogRecord): void {
    const [kind, seq, value] = record.entry
    if (kind === 'confirmed') this.#live.splice(0, this.#live.length - (this.#last - seq))
    else this.#last = seq
    if (kind === 'sent') this.#live.push(record)
    if (kind === 'begun') this.#session = value
  }

  /** Writes what is needed into a new file, and replaces the old one in one step. */
  async #rewrite(): Promise<void> {
    const begun =
      this.#session === null
        ? []
        : [recordOf(this.#codec, ['begun', this.#last - this.#live.length, this.#session, FORMAT])]
    const next = await this.#disk.open(`${this.#name}.next`)
    try {
      await next.truncate(0)
      await next.append(batchOf([...begun, ...this.#live], 0, 0))
      await next.sync()
      this.#durableBytes = next.sizeBytes
    } catch (error) {
      await next.close()
      // On a full disk it would take the last space.
      await this.#disk.remove(`${this.#name}.next`).catch(() => {})
      throw error
    }
    await next.close()
    await this.#closeFile()
    await this.#disk.rename(`${this.#name}.next`, this.#name)
    await this.#disk.sync()
    this.#file = await this.#disk.open(this.#name)
  }
}

/** The readable messages of a damaged log that are not known to be confirmed. */
function unconfirmedOf({ records, behind }: Found): unknown[] {
  const left = new Map<number, unknown>()
  for (const { entry } of [...records, ...behind]) {
    const [kind, seq, value] = entry
    if (kind === 'sent') left.set(seq, value)
    if (kind === 'confirmed')
      for (const each of left.keys())
        if (each <= seq) left.delete(each)
        else break
  }
  return [...left.values()]
}

// The format of the file: batches, each with a head and its records

const FORMAT = 1

/**
 * `begun`: the session, and the last message before it. It is the first record, and that of a later format has its
 * number at the same place. Files of preview 1 have none. `confirmed`: all messages up to `seq` are.
 */
type Entry =
  | readonly ['begun', seq: number, session: string, format?: number]
  | readonly ['sent', seq: number, value: unknown, none?: undefined]
  | readonly ['confirmed', seq: number, none?: undefined, none?: undefined]

interface LogRecord {
  readonly entry: Entry
  readonly bytes: Uint8Array
}

/** The content of a file. */
interface Found {
  /** Records before the first incomplete batch. */
  readonly records: readonly LogRecord[]
  /** Where durable content is damaged; null if only content that was never durable is missing. */
  readonly damagedAt: number | null
  /** The readable records after `records`. */
  readonly behind: readonly LogRecord[]
}

/** A record: the length of the rest, then the entry with a checksum. */
function recordOf(codec: Cbor, entry: Entry): LogRecord {
  const frame = seal(codec, entry, 'send')
  const bytes = new Uint8Array(4 + frame.length)
  new DataView(bytes.buffer).setUint32(0, frame.length)
  bytes.set(frame, 4)
  return { entry, bytes }
}

/**
 * A batch: a head, then the records.
 *
 * @param at its place in the file
 * @param durableBytes how much of the file is durable
 */
function batchOf(records: readonly LogRecord[], at: number, durableBytes: number): Uint8Array {
  const sizeBytes = bytesIn(records)
  const all = new Uint8Array(HEAD_BYTES + sizeBytes)
  writeHead(all, at, { durableBytes, sizeBytes })
  let end = HEAD_BYTES
  for (const { bytes } of records) {
    all.set(bytes, end)
    end += bytes.length
  }
  return all
}

function bytesIn(records: readonly LogRecord[]): number {
  return records.reduce((sum, { bytes }) => sum + bytes.length, 0)
}

/**
 * Reads a file after a crash. Damage before the `durableBytes` of any head is a fault of the disk, and may have destroyed
 * accepted messages. All other damage is the last write, which the crash has torn: any of its pages may be missing.
 */
function readRecords(codec: Cbor, file: Uint8Array): Found {
  const view = new DataView(file.buffer, file.byteOffset, file.length)
  const records: LogRecord[] = []
  const behind: LogRecord[] = []
  let brokenAt: number | null = null
  // A file gets its name when its first write is durable.
  let durableBytes = 1
  for (let at = 0; at < file.length;) {
    const head = headAt(view, at)
    const end = head === null ? nextHead(view, at + 1) : at + HEAD_BYTES + head.sizeBytes
    const found = head === null ? [] : recordsBetween(codec, file, at + HEAD_BYTES, end)
    const isWhole = head !== null && bytesIn(found) === head.sizeBytes
    if (!isWhole) brokenAt ??= at
    for (const record of found) (brokenAt === null ? records : behind).push(record)
    durableBytes = Math.max(durableBytes, head?.durableBytes ?? 0)
    at = end
  }
  return { records, damagedAt: brokenAt !== null && brokenAt < durableBytes ? brokenAt : null, behind }
}

/** The undamaged records. */
function recordsBetween(codec: Cbor, file: Uint8Array, from: number, end: number): LogRecord[] {
  const records: LogRecord[] = []
  const view = new DataView(file.buffer, file.byteOffset, file.length)
  for (let at = from; at + 4 <= Math.min(end, file.length);) {
    const bytes = file.slice(at, at + 4 + view.getUint32(at))
    at += 4 + view.getUint32(at)
    try {
      records.push({ entry: unseal(codec, bytes.subarray(4), noRef) as Entry, bytes })
    } catch {
      // Goes on with the next record: the length may be undamaged.
    }
  }
  return records
}

function noRef(): never {
  throw new MalformedFrameError('a ref is not allowed here')
}

/** The head of a batch. A batch is written when the one before it is durable. */
interface Head {
  /** How much of the file was durable when this batch was written. */
  readonly durableBytes: number
  /** Size of its records. */
  readonly sizeBytes: number
}

const HEAD_BYTES = 16
/** Marks a possible head. The checksum decides. */
const MARK = 0xf1d3a96b

/** @param at its place in the file. The checksum covers it, so a copy of a head inside a message does not count as one */
function writeHead(bytes: Uint8Array, at: number, { durableBytes, sizeBytes }: Head): void {
  const view = new DataView(bytes.buffer, bytes.byteOffset)
  view.setUint32(0, MARK)
  view.setUint32(4, durableBytes)
  view.setUint32(8, sizeBytes)
  view.setUint32(12, checkOf(at, durableBytes, sizeBytes))
}

/** @returns null if there is no head at `at` */
function headAt(file: DataView, at: number): Head | null {
  if (at + HEAD_BYTES > file.byteLength || file.getUint32(at) !== MARK) return null
  const durableBytes = file.getUint32(at + 4)
  const sizeBytes = file.getUint32(at + 8)
  return file.getUint32(at + 12) === checkOf(at, durableBytes, sizeBytes) ? { durableBytes, sizeBytes } : null
}

/** @returns the end of the file if there is no further head */
function nextHead(file: DataView, from: number): number {
  let at = from
  while (at < file.byteLength && headAt(file, at) === null) at++
  return at
}

function checkOf(at: number, durableBytes: number, sizeBytes: number): number {
  return mixed(mixed(mixed(MARK, at), durableBytes), sizeBytes) >>> 0
}
