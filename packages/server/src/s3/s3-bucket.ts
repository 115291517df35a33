import { unescape as decodePercents } from 'node:querystring'
import { InvalidOptionError } from '@troupe/core'
import { is, requireOptions } from '@troupe/core/internal/kernel'
import { BackupError } from '@troupe/core/internal/operations'
import type { Bucket } from '@troupe/data'
import { documentOf, requireEmpty, requireObject, S3Error, UnexpectedAnswerError } from './answers.ts'
import { areCredentials, type S3CredentialProvider, type S3Credentials } from './credentials.ts'
import { S3Requests } from './requests.ts'
import { type Element, escapeXml, field } from './xml.ts'

export interface S3BucketOptions {
  /** `https://HOST/BUCKET` or `https://BUCKET.HOST`. The rest of the path names a folder in the bucket. */
  readonly url: string
  /** Default `auto`. If the server rejects it and names another region, that one is used. */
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
/** An address that has never sent a listing counts as wrong after this many other answers. A proxy may have sent the first ones. */
const MAX_DOUBTS = 5
const LISTING = 'ListBucketResult'

type Part = Awaited<ReturnType<Bucket['uploadPart']>>
type ObjectResponse = Awaited<ReturnType<Bucket['getObjectResponse']>>

class S3Bucket implements Bucket {
  readonly #url: URL
  readonly #requests: S3Requests
  /** The segments of the URL's path. */
  readonly #path: readonly string[]
  /** How many of them lead to the bucket; null until the first listing. The others name the folder. */
  #depth: number | null = null
  #doubts = 0

  constructor(url: URL, region: string, provider: S3CredentialProvider) {
    this.#url = url
    this.#requests = new S3Requests(url.origin, region, provider)
    this.#path = url.pathname
      .split('/')
      .filter(Boolean)
      .map((segment) => decodePercents(segment))
  }

  async listObjects(_: string, prefix: string): Promise<readonly { readonly Key: string }[]> {
    try {
      const keys = await (this.#depth === null ? this.#findAndList(prefix) : this.#list(this.#depth, prefix))
      return keys.map((Key) => ({ Key }))
    } catch (error) {
      const isMissing = error instanceof S3Error && error.code === 'NoSuchBucket'
      throw isMissing ? this.#mismatch('the bucket does not exist; create it', error) : error
    }
  }

  /**
   * A URL does not tell where its bucket ends: that may be in the host, in the first segment, or after the path of a gateway.
   * The bucket is the one that answers with a listing.
   */
  async #findAndList(prefix: string): Promise<readonly string[]> {
    const usualFirst = [1, 0, ...this.#path.map((_, i) => i + 2)].filter((depth) => depth <= this.#path.length)
    let refusal: S3Error | null = null
    let doubt: UnexpectedAnswerError | null = null
    for (const depth of usualFirst) {
      try {
        return await this.#list(depth, prefix)
      } catch (error) {
        // A later page has failed.
        if (this.#depth === depth) throw error
        if (error instanceof UnexpectedAnswerError && error.root !== LISTING) {
          if (error.root !== 'ListAllMyBucketsResult') doubt ??= error
          continue
        }
        if (!(error instanceof S3Error) || isTransient(error)) throw error
        if (error.status !== 404 || error.code === 'NoSuchBucket') refusal ??= error
      }
    }
    if (doubt !== null && this.#doubts++ < MAX_DOUBTS) throw doubt
    throw refusal ?? this.#mismatch("the answer is not a bucket's listing; name the bucket, as in https://HOST/BUCKET")
  }

  async #list(depth: number, prefix: string): Promise<readonly string[]> {
    const folder = this.#path
      .slice(depth)
      .map((segment) => `${segment}/`)
      .join('')
    const query = { 'list-type': '2', prefix: folder + prefix }
    const isWanted = (key: string): boolean => key.startsWith(query.prefix)
    const decoded = await this.#keys(depth, { ...query, 'encoding-type': 'url' }).catch((error) => {
      if (error instanceof S3Error && /^(InvalidArgument|NotImplemented)$/.test(error.code)) return null
      throw error
    })
    // A compatible server may reject the encoding, or apply it in another way than it says. That must not hide the backups.
    const keys = decoded?.every(isWanted) ? decoded : await this.#keys(depth, query)
    return keys.filter(isWanted).map((key) => key.slice(folder.length))
  }

  /** Reads all pages of a listing. The first one proves the depth. */
  async #keys(depth: number, selection: Readonly<Record<string, string>>): Promise<readonly string[]> {
    const path = [...this.#path.slice(0, depth), '']
    const keys: string[] = []
    for (let token: string | undefined; ;) {
      const query = { ...selection, ...(token && { 'continuation-token': token }) }
      const response = await this.#requests.send({ method: 'GET', path, query })
      const page: Element = await documentOf(response, "a bucket's listing", ({ name }) => name === LISTING)
      this.#depth = depth
      keys.push(...keysOf(page))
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

  async getObjectRange(key: string, from: number, to: number | null): Promise<Required<ObjectResponse>> {
    const headers = { range: `bytes=${from}-${to === null ? '' : to - 1}` }
    const response = await this.#requests.send({ method: 'GET', path: this.#pathOf(key), headers })
    await requireObject(response)
    return response
  }

  async getMultipartUploadId(key: string): Promise<string> {
    const headers = { 'content-type': 'application/octet-stream' }
    const response = await this.#requests.send({
      method: 'POST',
      path: this.#pathOf(key),
      query: { uploads: '' },
      headers,
    })
    const answer = await documentOf(response, 'the start of an upload', (root) => Boolean(field(root, 'UploadId')))
    return field(answer, 'UploadId')!
  }

  async uploadPart(key: string, uploadId: string, body: Uint8Array<ArrayBuffer>, partNumber: number): Promise<Part> {
    const query = { partNumber: String(partNumber), uploadId }
    const response = await this.#requests.send({ method: 'PUT', path: this.#pathOf(key), query, body })
    await requireEmpty(response, 'the receipt of a part')
    const etag = response.headers.get('etag')
    if (!etag) throw new UnexpectedAnswerError('the receipt of a part, which has an ETag', response)
    return { partNumber, etag }
  }

  async completeMultipartUpload(key: string, uploadId: string, parts: Part[]): Promise<void> {
    const entries = parts.map(
      ({ partNumber, etag }) => `<Part><PartNumber>${partNumber}</PartNumber><ETag>${escapeXml(etag)}</ETag></Part>`,
    )
    const response = await this.#requests.send({
      method: 'POST',
      path: this.#pathOf(key),
      query: { uploadId },
      headers: { 'content-type': 'application/xml' },
      body: new TextEncoder().encode(`<CompleteMultipartUpload>${entries.join('')}</CompleteMultipartUpload>`),
      timeoutMs: COMPLETE_MS,
    })
    // Amazon's name ends with `Result`. The bare name would be an echo of the request.
    await documentOf(response, 'the completion of an upload', ({ name }) => /^CompleteMultipartUpload./i.test(name))
  }

  async abortMultipartUpload(key: string, uploadId: string): Promise<void> {
    await this.#delete(key, { uploadId })
  }

  async deleteObject(key: string): Promise<void> {
    await this.#delete(key, {}).catch((error) => {
      // Amazon S3 answers 204 for a key that an earlier attempt has deleted, and some other servers 404.
      if (!(error instanceof S3Error) || error.code !== 'NoSuchKey') throw error
    })
  }

  async #delete(key: string, query: Readonly<Record<string, string>>): Promise<void> {
    const response = await this.#requests.send({ method: 'DELETE', path: this.#pathOf(key), query })
    await requireEmpty(response, 'the confirmation of a deletion')
  }

  #pathOf(key: string): readonly string[] {
    return [...this.#path, ...key.split('/')]
  }

  #mismatch(what: string, cause?: unknown): BackupError {
    return new BackupError('mismatch', `${this.#url.origin}${this.#url.pathname}: ${what}`, cause)
  }
}

/** A server may ignore `encoding-type`, so only its answer tells whether the keys are encoded. S3 encodes a space as `+`. */
function keysOf(page: Element): readonly string[] {
  const keys = page.children.flatMap((entry) => (entry.name === 'Contents' ? (field(entry, 'Key') ?? []) : []))
  if (field(page, 'EncodingType')?.trim() !== 'url') return keys
  return keys.map((key) => decodePercents(key.replaceAll('+', ' ')))
}

/** Such an error does not tell whether a path is the bucket. */
function isTransient({ status, code }: S3Error): boolean {
  return (
    status < 300 ||
    (status >= 500 && status !== 501) ||
    status === 408 ||
    status === 429 ||
    /^(RequestTimeout|RequestTimeTooSkewed|SlowDown)$/.test(code)
  )
}
