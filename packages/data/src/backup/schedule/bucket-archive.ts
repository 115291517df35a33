import type { ActorSystem } from '@troupe/core'
import { retry } from '@troupe/core/internal/operations'
import { BackupError } from '../../rows/errors.ts'
import type { Archive } from './archive.ts'
import { type Bucket, bucketError, isFinal, isS3mini, type S3miniBucket, textOf, type UploadedPart } from './bucket.ts'
import { Download, type Watchdog } from './download.ts'

/** S3 accepts 10,000 parts of at least 5 MiB. Some servers need all parts except the last to have the same size. */
const PART_BYTES = 16 * 1024 * 1024
const MAX_PARTS = 10_000
/** S3 expects its clients to repeat a request that fails. A request is given up after this time without progress. */
const PATIENCE_MS = 120_000
/** A request that has failed for this long is reported. A deletion is then left to the next backup. */
const TROUBLE_MS = 5_000
/** A read is sent again after this time without a byte. The time doubles with each such attempt. */
const STALL_MS = 10_000
const BACKOFF = { delayMs: 200, maxDelayMs: 5_000 } as const

/** Keeps backups in a bucket, and repeats the requests that fail. */
export class BucketArchive implements Archive {
  readonly #system: ActorSystem
  readonly #bucket: Bucket
  /** The last failure of each request that is being repeated. */
  readonly #troubles = new Map<object, string>()

  constructor(system: ActorSystem, bucket: Bucket) {
    this.#system = system
    this.#bucket = bucket
  }

  get trouble(): string | null {
    return this.#troubles.values().next().value ?? null
  }

  list(prefix: string, retries = true): Promise<readonly string[]> {
    if (retries) return this.#send('list the bucket', (inTime) => inTime(this.#list(prefix)))
    return this.#send('list the bucket', () => this.#within(PATIENCE_MS, this.#list(prefix)), 0)
  }

  async #list(prefix: string): Promise<readonly string[]> {
    const bucket = this.#bucket
    let objects = await bucket.listObjects('/', prefix)
    if (objects?.length === 0 && isS3mini(bucket) && !(await isEmpty(bucket, prefix)))
      objects = await bucket.listObjects('/', prefix)
    if (objects === null)
      throw new BackupError('mismatch', 'the bucket does not exist; create it, or correct its endpoint')
    return objects.map(({ Key }) => Key)
  }

  /** Only the client can tell a slow upload from one that has stalled, so these requests have no watchdog. */
  async write(name: string, chunks: AsyncIterable<Uint8Array>): Promise<void> {
    const bucket = this.#bucket
    const what = `upload ${name}`
    const upload = await this.#send(what, () => bucket.getMultipartUploadId(name))
    const parts: UploadedPart[] = []
    try {
      for await (const part of partsOf(chunks)) {
        if (parts.length === MAX_PARTS)
          throw new BackupError('mismatch', 'a backup in a bucket has at most 156 GiB; back up to a folder instead')
        parts.push(await this.#send(what, () => this.#uploadPart(name, upload, part, parts.length + 1)))
      }
      await this.#send(what, () => this.#complete(name, upload, parts))
    } catch (error) {
      // A failure here would hide the cause.
      await Promise.allSettled([bucket.abortMultipartUpload(name, upload)])
      throw error
    }
  }

  async #uploadPart(
    name: string,
    upload: string,
    data: Uint8Array<ArrayBuffer>,
    number: number,
  ): Promise<UploadedPart> {
    const part = await this.#bucket.uploadPart(name, upload, data, number)
    if (this.#isUnconfirmed(part)) throw new Error('the answer to the upload of a part has no ETag')
    return part
  }

  /** `S3mini` takes any answer with the status 200 for a success. */
  #isUnconfirmed(result: unknown): boolean {
    return isS3mini(this.#bucket) && !(result as { readonly etag?: string } | undefined)?.etag
  }

  async #complete(name: string, upload: string, parts: UploadedPart[]): Promise<void> {
    try {
      const result = await this.#bucket.completeMultipartUpload(name, upload, parts)
      if (this.#isUnconfirmed(result) && !(await this.#list(name)).includes(name))
        throw new Error('the bucket has not completed the upload')
    } catch (error) {
      // The server no longer knows an upload that an attempt with a lost response has completed.
      if (!isFinal(error) || !(await this.#list(name)).includes(name)) throw error
    }
  }

  async *read(name: string): AsyncGenerator<Uint8Array, void, undefined> {
    const download = new Download(this.#bucket, name)
    try {
      for (;;) {
        const chunk = await this.#send(`download ${name}`, (inTime) => download.next(inTime))
        if (chunk === null) return
        yield chunk
      }
    } finally {
      download.close()
    }
  }

  async remove(name: string): Promise<void> {
    await this.#send(`delete ${name}`, (inTime) => inTime(this.#bucket.deleteObject(name)), TROUBLE_MS)
  }

  /** Repeats a request until it succeeds, is refused, or has failed for `patienceMs`. @throws {BackupError} */
  async #send<T>(what: string, request: (inTime: Watchdog) => Promise<T>, patienceMs = PATIENCE_MS): Promise<T> {
    const system = this.#system
    let stallMs = STALL_MS
    const inTime: Watchdog = (promise) =>
      this.#within(stallMs, promise, () => {
        stallMs *= 2
      })
    const startedMs = system.clock.now()
    /** The time of the first failure. A slow attempt before it does not count against the patience. */
    let failedMs: number | null = null
    const attempt = async (): Promise<T> => {
      try {
        return await request(inTime)
      } catch (error) {
        const nowMs = system.clock.now()
        failedMs ??= nowMs
        if (isFinal(error) || nowMs - failedMs >= patienceMs) throw bucketError(what, error)
        if (nowMs - startedMs >= TROUBLE_MS) this.#troubles.set(attempt, `cannot ${what}: ${textOf(error)}`)
        throw error
      }
    }
    const isExpected = (): boolean => !this.#troubles.has(attempt)
    try {
      return await retry(system, attempt, { what: `cannot ${what}`, ...BACKOFF, isFinal, isExpected })
    } finally {
      this.#troubles.delete(attempt)
    }
  }

  #within<T>(limitMs: number, promise: Promise<T>, onStall?: () => void): Promise<T> {
    return new Promise((resolve, reject) => {
      const timer = this.#system.after(limitMs, () => {
        onStall?.()
        reject(new Error(`the bucket has sent nothing for ${limitMs / 1_000} s`))
      })
      Promise.resolve(promise)
        .then(resolve, reject)
        .finally(() => timer.cancel())
    })
  }
}

/** `S3mini` takes any answer with the status 200 for a listing without objects. @throws {BackupError} if it is no listing */
async function isEmpty(bucket: S3miniBucket, prefix: string): Promise<boolean> {
  const response = await bucket
    .getObjectRaw('/', true, 0, undefined, { 'list-type': 2, 'max-keys': 1, prefix })
    .catch((error) => {
      // The request of a subclass may differ, as in its prefix, and be the only one that a policy allows.
      if (isFinal(error)) return null
      throw error
    })
  const text = await response?.text()
  if (text === undefined) return true
  if (/<\/ListBucketResult>|<ListBucketResult[^>]*\/>/i.test(text)) return !/<Contents>/i.test(text)
  if (/<ListBucketResult/i.test(text)) throw new Error("the bucket's listing is cut off")
  throw new BackupError(
    'mismatch',
    "the answer is not a bucket's listing; put the name of the bucket into the endpoint",
  )
}

async function* partsOf(chunks: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array<ArrayBuffer>, void, undefined> {
  // Each part is uploaded before the next one is filled.
  const part = new Uint8Array(PART_BYTES)
  let size = 0
  for await (const chunk of chunks)
    for (let offset = 0; offset < chunk.length;) {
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
