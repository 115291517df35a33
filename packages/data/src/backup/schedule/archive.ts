import type { ActorSystem, Disk } from '@troupe/core'
import { BackupError } from '../../rows/errors.ts'
import { sleep } from '../../time/sleep.ts'

/** The methods of an `S3mini` client, from the package `s3mini`, that backups use. */
export interface Bucket {
  listObjects(delimiter: string, prefix: string): Promise<readonly { readonly Key: string }[] | null>
  getObjectResponse(key: string): Promise<{ readonly body: AsyncIterable<Uint8Array> | null } | null>
  getMultipartUploadId(key: string): Promise<string>
  uploadPart(key: string, uploadId: string, data: Uint8Array<ArrayBuffer>, partNumber: number): Promise<UploadedPart>
  completeMultipartUpload(key: string, uploadId: string, parts: UploadedPart[]): Promise<unknown>
  abortMultipartUpload(key: string, uploadId: string): Promise<unknown>
  deleteObject(key: string): Promise<unknown>
}

interface UploadedPart {
  partNumber: number
  etag: string
}

/** Keeps backups under names. */
export interface Archive {
  /** The names that start with a prefix, in any order. */
  list(prefix: string): Promise<readonly string[]>
  /** The name is listed only once all chunks are durable. */
  write(name: string, chunks: AsyncIterable<Uint8Array>): Promise<void>
  read(name: string): AsyncIterable<Uint8Array>
  remove(name: string): Promise<void>
}

export function isDisk(place: Disk | Bucket): place is Disk {
  return typeof (place as Partial<Disk> | null)?.rename === 'function'
}

export function isBucket(place: Disk | Bucket): place is Bucket {
  return typeof (place as Partial<Bucket> | null)?.uploadPart === 'function'
}

/** The suffix of a file that is being written, or that a crash has left. */
export const PARTIAL = '.partial'
const READ_BYTES = 1024 * 1024

export class DiskArchive implements Archive {
  readonly #disk: Disk

  constructor(disk: Disk) {
    this.#disk = disk
  }

  async list(prefix: string): Promise<readonly string[]> {
    return (await this.#disk.list()).filter((name) => name.startsWith(prefix))
  }

  async write(name: string, chunks: AsyncIterable<Uint8Array>): Promise<void> {
    const disk = this.#disk
    const file = await disk.open(name + PARTIAL)
    try {
      for await (const chunk of chunks) await file.append(chunk)
      await file.sync()
    } catch (error) {
      // A failure here would hide the cause. The retention deletes a file that remains.
      await Promise.allSettled([file.close().then(() => disk.remove(name + PARTIAL))])
      throw error
    }
    await file.close()
    await disk.rename(name + PARTIAL, name)
    await disk.sync()
  }

  async *read(name: string): AsyncGenerator<Uint8Array, void, undefined> {
    const file = await this.#disk.open(name, { create: false })
    try {
      for (let offset = 0; offset < file.sizeBytes; offset += READ_BYTES) yield await file.read(offset, READ_BYTES)
    } finally {
      await file.close()
    }
  }

  remove(name: string): Promise<void> {
    return this.#disk.remove(name)
  }
}

/** S3 accepts 10,000 parts of at least 5 MiB. Some servers need all parts except the last to have the same size. */
const PART_BYTES = 16 * 1024 * 1024
const MAX_PARTS = 10_000
/** S3 expects its clients to repeat a request that fails with a status such as 500 or 503. */
const RETRIES_MS = [1_000, 3_000, 10_000] as const

export class BucketArchive implements Archive {
  readonly #system: ActorSystem
  readonly #bucket: Bucket

  constructor(system: ActorSystem, bucket: Bucket) {
    this.#system = system
    this.#bucket = bucket
  }

  async list(prefix: string): Promise<readonly string[]> {
    const objects = await this.#bucket.listObjects('/', prefix)
    if (objects === null)
      throw new BackupError('mismatch', 'the bucket does not exist; create it, or correct its endpoint')
    return objects.map(({ Key }) => Key)
  }

  async write(name: string, chunks: AsyncIterable<Uint8Array>): Promise<void> {
    const bucket = this.#bucket
    const upload = await bucket.getMultipartUploadId(name)
    const parts: UploadedPart[] = []
    try {
      for await (const part of partsOf(chunks)) {
        if (parts.length === MAX_PARTS)
          throw new BackupError('mismatch', 'a backup in a bucket has at most 156 GiB; back up to a folder instead')
        parts.push(await this.#retried(() => bucket.uploadPart(name, upload, part, parts.length + 1)))
      }
      await bucket.completeMultipartUpload(name, upload, parts)
    } catch (error) {
      // A failure here would hide the cause.
      await Promise.allSettled([bucket.abortMultipartUpload(name, upload)])
      throw error
    }
  }

  /** A large backup has hundreds of parts, and one failure must not end it. */
  async #retried<T>(request: () => Promise<T>): Promise<T> {
    for (const delayMs of RETRIES_MS) {
      try {
        return await request()
      } catch (error) {
        this.#system.log.debug('retrying the upload of a part of a backup', error)
        await sleep(this.#system, delayMs)
      }
    }
    return request()
  }

  async *read(name: string): AsyncGenerator<Uint8Array, void, undefined> {
    const body = (await this.#bucket.getObjectResponse(name))?.body ?? null
    if (body === null)
      throw new BackupError('unavailable', `the bucket has no backup "${name}"; check its lifecycle rules`)
    yield* body
  }

  async remove(name: string): Promise<void> {
    await this.#bucket.deleteObject(name)
  }
}

async function* partsOf(chunks: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array<ArrayBuffer>, void, undefined> {
  // Each part is uploaded before the next one is filled.
  const part = new Uint8Array(PART_BYTES)
  let size = 0
  for await (const chunk of chunks)
    for (let offset = 0; offset < chunk.length; ) {
      const piece = chunk.subarray(offset, offset + PART_BYTES - size)
      part.set(piece, size)
      offset += piece.length
      size += piece.length
      if (size < PART_BYTES) continue
      yield part
      size = 0
    }
  if (size > 0) yield part.subarray(0, size)
}
