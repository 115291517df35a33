/** The contract of a bucket's client, and the meaning of its failures. */
import { toError } from '@troupe/core/internal/kernel'
import { BackupError } from '../../rows/errors.ts'

/**
 * A client of a bucket: `s3Bucket(options)` of `troupe/server`, an `S3mini` of the package `s3mini`, or your own. If the server
 * refuses a request, the error should have its HTTP `status` and its S3 `code`. An error without a status is retried.
 */
export interface Bucket {
  /** @returns null if the bucket does not exist */
  listObjects(delimiter: string, prefix: string): Promise<readonly { readonly Key: string }[] | null>
  getObjectResponse(key: string): Promise<ObjectResponse | null>
  /**
   * Reads from an offset up to another one, or to the end. Without it, a download that resumes reads its start again. The status
   * and the headers tell a range from the whole object.
   */
  getObjectRange?(key: string, from: number, to: number | null): Promise<Required<ObjectResponse> | null>
  getMultipartUploadId(key: string): Promise<string>
  uploadPart(key: string, uploadId: string, data: Uint8Array<ArrayBuffer>, partNumber: number): Promise<UploadedPart>
  completeMultipartUpload(key: string, uploadId: string, parts: UploadedPart[]): Promise<unknown>
  abortMultipartUpload(key: string, uploadId: string): Promise<unknown>
  deleteObject(key: string): Promise<unknown>
}

/** The parts of a `Response` of `fetch` that a download uses. */
export interface ObjectResponse {
  readonly body: AsyncIterable<Uint8Array> | null
  readonly status?: number
  readonly headers?: { get(name: string): string | null }
}

export interface UploadedPart {
  partNumber: number
  etag: string
}

/** An `S3mini` can also send a GET with a range or a query. */
export interface S3miniBucket extends Bucket {
  getObjectRaw(key: string, isWhole: boolean, from: number, to?: number, query?: object): Promise<RawResponse>
}

interface RawResponse extends ObjectResponse {
  text(): Promise<string>
}

export function isBucket(place: unknown): place is Bucket {
  return typeof (place as Partial<Bucket> | null)?.uploadPart === 'function'
}

export function isS3mini(bucket: Bucket): bucket is S3miniBucket {
  return typeof (bucket as Partial<S3miniBucket>).getObjectRaw === 'function'
}

/** S3 sends these with a status below 500, although another attempt may succeed. */
const TRANSIENT_CODES =
  /^(RequestTimeout|RequestTimeTooSkewed|SlowDown|InternalError|OperationAborted|IncompleteBody|BadDigest)$/
const TRANSIENT_STATUSES: readonly number[] = [307, 408, 429]

/** Whether another attempt would fail in the same way. */
export function isFinal(error: unknown): boolean {
  if (error instanceof BackupError || isCold(error)) return true
  const status = statusOf(error)
  if (status === null || TRANSIENT_CODES.test(codeOf(error))) return false
  return status === 501 || (status >= 300 && status < 500 && !TRANSIENT_STATUSES.includes(status))
}

export function statusOf(error: unknown): number | null {
  const status = (error as { status?: unknown } | null)?.status
  return typeof status === 'number' ? status : null
}

/** @param what the request, such as `list the bucket` */
export function bucketError(what: string, error: unknown): BackupError {
  if (error instanceof BackupError) return error
  if (!isCold(error)) return new BackupError('bucket', `cannot ${what}: ${textOf(error)}`, error)
  const wayOut = 'make it readable with `aws s3api restore-object`, which takes hours, and try again'
  return new BackupError('cold', `cannot ${what}: it is in cold storage (InvalidObjectState); ${wayOut}`, error)
}

/** The errors of `fetch` have their reason in their cause. */
export function textOf(error: unknown): string {
  const { message, cause } = toError(error)
  const reason = cause instanceof Error ? cause.message || codeOf(cause) : ''
  return message.includes(reason) ? message : `${message} (${reason})`
}

function isCold(error: unknown): boolean {
  return codeOf(error) === 'InvalidObjectState' || toError(error).message.includes('InvalidObjectState')
}

function codeOf(error: unknown): string {
  return String((error as { code?: unknown } | null)?.code ?? '')
}
