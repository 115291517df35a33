import { unescape as decodePercents } from 'node:querystring'
import { InvalidOptionError, is, requireOptions } from '@troupe/core'
import { BackupError, type Bucket } from '@troupe/data'
import { areCredentials, type S3CredentialProvider, type S3Credentials } from './credentials.ts'
import { S3Error, type S3Request, S3Requests } from './requests.ts'
import { type Element, escapeXml, field } from './xml.ts'

export interface S3BucketOptions {
  /** `https://HOST/BUCKET` or `https://BUCKET.HOST`. The rest of the path names a folder in the bucket. */
  readonly url: string
  /** Amazon S3 needs it. Default `auto`. */
  readonly region?: string | undefined
  /** A provider is called again five minutes before its credentials expire, and if the server rejects them. */
  readonly credentials: S3Credentials | S3CredentialProvider
}

/**
 * A bucket of Amazon S3 or a compatible server, for `scheduleBackups`.
 *
 * ```ts
 * s3Bucket({ url: 'https://shop.s3.eu-west-1.amazonaws.com/backups', region: 'eu-west-1', credentials: fromNodeProviderChain() })
 * ```
 * @throws {InvalidOptionError}
 */
export function s3Bucket(options: S3BucketOptions): Bucket {
  const isUrl = (value: unknown): string | null =>
    isBucketUrl(value) ? null : 'an address such as https://HOST/BUCKET'
  requireOptions('s3Bucket', options, { url: isUrl, credentials: is.anything }, { region: is.string })
  const { url, region = 'auto', credentials } = options
  if (typeof credentials !== 'function' && !areCredentials(credentials))
    // The value may contain a secret.
    throw new InvalidOptionError('s3Bucket', 'credentials', CREDENTIALS, typeof credentials)
  return new S3Bucket(new URL(url), region, typeof credentials === 'function' ? credentials : () => credentials)
}

function isBucketUrl(value: unknown): boolean {
  return typeof value === 'string' && /^https?:\/\//.test(value) && URL.canParse(value)
}

const CREDENTIALS = '{ accessKeyId, secretAccessKey }, or a function that returns them'
/** Some servers send nothing until they have joined the parts of an upload. */
const COMPLETE_MS = 300_000

type Part = Awaited<ReturnType<Bucket['uploadPart']>>
type ObjectResponse = Awaited<ReturnType<Bucket['getObjectResponse']>>

class S3Bucket implements Bucket {
  readonly #url: URL
  readonly #requests: S3Requests
  /** The segments of the URL's path. */
  readonly #path: readonly string[]
  /** How many of them lead to the bucket; null until the first listing. The others name the folder. */
  #depth: number | null = null

  constructor(url: URL, region: string, provider: S3CredentialProvider) {
    this.#url = url
    this.#requests = new S3Requests(url.origin, region, provider)
    this.#path = url.pathname
      .split('/')
      .filter(Boolean)
      .map((segment) => decodePercents(segment))
  }

  /**
   * A URL does not tell where its bucket ends: that may be in the host, in the first segment, or after the path of a gateway.
   * The bucket is the one that answers with a listing.
   */
  async listObjects(_: string, prefix: string): Promise<readonly { readonly Key: string }[]> {
    const usualFirst = [1, 0, ...this.#path.map((_, i) => i + 2)].filter((depth) => depth <= this.#path.length)
    const depths = this.#depth === null ? usualFirst : [this.#depth]
    let refusal: S3Error | null = null
    for (const depth of depths) {
      try {
        const keys = await this.#list(depth, prefix)
        if (keys === null) continue
        this.#depth = depth
        return keys.map((Key) => ({ Key }))
      } catch (error) {
        if (!(error instanceof S3Error) || isTransient(error)) throw error
        if (error.status !== 404 || error.code === 'NoSuchBucket') refusal ??= error
      }
    }
    if (refusal?.code === 'NoSuchBucket') throw this.#mismatch('the bucket does not exist; create it', refusal)
    if (refusal !== null) throw refusal
    // A proxy may answer in the place of a bucket that was found before, so this is worth another attempt.
    if (this.#depth !== null) throw new Error("the answer is not a bucket's listing")
    throw this.#mismatch("the answer is not a bucket's listing; name the bucket, as in https://HOST/BUCKET")
  }

  /** @returns null if the first answer is not a listing */
  async #list(depth: number, prefix: string): Promise<string[] | null> {
    const folder = this.#path
      .slice(depth)
      .map((segment) => `${segment}/`)
      .join('')
    const path = [...this.#path.slice(0, depth), '']
    const keys: string[] = []
    for (let token: string | undefined; ; ) {
      const query = { 'list-type': '2', prefix: folder + prefix, ...(token && { 'continuation-token': token }) }
      const page: Element | null = await this.#requests.document({ method: 'GET', path, query })
      if (page?.name !== 'ListBucketResult' && token === undefined) return null
      if (page?.name !== 'ListBucketResult') throw new Error("a later page of the bucket's listing is not a listing")
      for (const entry of page.children) {
        const key = entry.name === 'Contents' ? field(entry, 'Key') : undefined
        if (key?.startsWith(folder + prefix)) keys.push(key.slice(folder.length))
      }
      if (field(page, 'IsTruncated')?.trim() !== 'true') return keys
      const next = field(page, 'NextContinuationToken')
      // The newest backups come last.
      if (!next || next === token)
        throw this.#mismatch('the listing is incomplete; use a server that has ListObjectsV2')
      token = next
    }
  }

  getObjectResponse(key: string): Promise<ObjectResponse> {
    return this.getObjectRange(key, 0, null)
  }

  getObjectRange(key: string, from: number, to: number | null): Promise<Required<ObjectResponse>> {
    const headers = { range: `bytes=${from}-${to === null ? '' : to - 1}` }
    return this.#requests.send({ method: 'GET', path: this.#pathOf(key), headers })
  }

  async getMultipartUploadId(key: string): Promise<string> {
    const headers = { 'content-type': 'application/octet-stream' }
    const answer = await this.#requests.document({
      method: 'POST',
      path: this.#pathOf(key),
      query: { uploads: '' },
      headers,
    })
    const id = field(answer, 'UploadId')
    if (!id) throw new Error('the answer to the start of an upload has no UploadId')
    return id
  }

  async uploadPart(key: string, uploadId: string, body: Uint8Array<ArrayBuffer>, partNumber: number): Promise<Part> {
    const query = { partNumber: String(partNumber), uploadId }
    const headers = await this.#headersOf({ method: 'PUT', path: this.#pathOf(key), query, body })
    return { partNumber, etag: headers.get('etag') ?? '' }
  }

  async completeMultipartUpload(key: string, uploadId: string, parts: Part[]): Promise<void> {
    const entries = parts.map(
      ({ partNumber, etag }) => `<Part><PartNumber>${partNumber}</PartNumber><ETag>${escapeXml(etag)}</ETag></Part>`,
    )
    const answer = await this.#requests.document({
      method: 'POST',
      path: this.#pathOf(key),
      query: { uploadId },
      headers: { 'content-type': 'application/xml' },
      body: new TextEncoder().encode(`<CompleteMultipartUpload>${entries.join('')}</CompleteMultipartUpload>`),
      timeoutMs: COMPLETE_MS,
    })
    if (answer === null) throw new Error('the answer to the completion of an upload is incomplete')
  }

  async abortMultipartUpload(key: string, uploadId: string): Promise<void> {
    await this.#headersOf({ method: 'DELETE', path: this.#pathOf(key), query: { uploadId } })
  }

  async deleteObject(key: string): Promise<void> {
    await this.#headersOf({ method: 'DELETE', path: this.#pathOf(key) }).catch((error) => {
      // Amazon S3 answers 204 for a key that an earlier attempt has deleted, and some other servers 404.
      if (!(error instanceof S3Error) || error.code !== 'NoSuchKey') throw error
    })
  }

  async #headersOf(request: S3Request): Promise<Headers> {
    const response = await this.#requests.send(request)
    await response.body?.cancel()
    return response.headers
  }

  #pathOf(key: string): readonly string[] {
    return [...this.#path, ...key.split('/')]
  }

  #mismatch(what: string, cause?: unknown): BackupError {
    return new BackupError('mismatch', `${this.#url.origin}${this.#url.pathname}: ${what}`, cause)
  }
}

/** Such an error does not tell whether a path is the bucket. */
function isTransient({ status, code }: S3Error): boolean {
  return (
    status < 300 ||
    (status >= 500 && status !== 501) ||
    status === 408 ||
    status === 429 ||
    /^(RequestTimeout|SlowDown)$/.test(code)
  )
}
