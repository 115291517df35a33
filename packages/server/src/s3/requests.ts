import { createHash, getFips } from 'node:crypto'
import { CredentialCache, type S3CredentialProvider, type S3Credentials } from './credentials.ts'
import { type Element, field, parseXml } from './xml.ts'

export interface S3Request {
  readonly method: 'GET' | 'PUT' | 'POST' | 'DELETE'
  /** The segments of the path. */
  readonly path: readonly string[]
  readonly query?: Readonly<Record<string, string>>
  readonly headers?: Readonly<Record<string, string>>
  readonly body?: Uint8Array<ArrayBuffer>
  /** The time until the headers of the response, without that for the body of the request. Default 20,000. */
  readonly timeoutMs?: number
}

/** The slowest upload that is not taken for a stalled one: 0.4 Mbit/s. A part then takes the 300 s that `fetch` waits at most. */
const BYTES_PER_MS = 50
const REJECTED_CREDENTIALS =
  /^(ExpiredToken|InvalidToken|TokenRefreshRequired|InvalidAccessKeyId|SignatureDoesNotMatch)$/

/** An error that the server has sent. */
export class S3Error extends Error {
  override readonly name = 'S3Error'
  readonly status: number
  /** Such as `NoSuchKey`; empty if the answer has none. */
  readonly code: string

  constructor({ status, statusText, headers }: Response, answer: Element | null) {
    const code = field(answer, 'Code') ?? ''
    const what = [`the server answers ${status} ${code || statusText}`, field(answer, 'Message')]
      .filter(Boolean)
      .join(': ')
    const region = field(answer, 'Region') ?? headers.get('x-amz-bucket-region')
    const place = field(answer, 'Endpoint') ?? headers.get('location')?.replace(/\?.*/, '')
    const isMisdirected = (status >= 300 && status < 400) || code === 'AuthorizationHeaderMalformed'
    const hints = isMisdirected ? [region && `set the region to ${region}`, place && `it redirects to ${place}`] : []
    super([what, ...hints].filter(Boolean).join('; '))
    this.status = status
    this.code = code
  }
}

/** Signs and sends requests to an S3 server. Its caller repeats those that fail. */
export class S3Requests {
  readonly #origin: string
  readonly #region: string
  readonly #credentials: CredentialCache

  constructor(origin: string, region: string, provider: S3CredentialProvider) {
    this.#origin = origin
    this.#region = region
    this.#credentials = new CredentialCache(provider)
  }

  /** @returns rejects with {@link S3Error} unless the status is 2xx */
  async send(request: S3Request): Promise<Response> {
    const limitMs = (request.timeoutMs ?? 20_000) + (request.body?.length ?? 0) / BYTES_PER_MS
    const stalled = new AbortController()
    let timer: NodeJS.Timeout | undefined
    // The signal does not reach the provider of the credentials.
    const timeout = new Promise<never>((_, reject) => {
      timer = setTimeout(() => {
        const error = new Error(
          `${this.#origin}, or the provider of the credentials, has not answered for ${Math.round(limitMs / 1_000)} s`,
        )
        reject(error)
        stalled.abort(error)
      }, limitMs).unref()
    })
    try {
      return await Promise.race([this.#authenticated(request, stalled.signal), timeout])
    } finally {
      clearTimeout(timer)
    }
  }

  /** @returns the root of the answer; null if that is not XML. Rejects also with an error that comes with the status 200 */
  async document(request: S3Request): Promise<Element | null> {
    const response = await this.send(request)
    const root = await parseXml(await response.text())
    if (root?.name === 'Error') throw new S3Error(response, root)
    return root
  }

  async #authenticated(request: S3Request, signal: AbortSignal): Promise<Response> {
    const credentials = await this.#credentials.get()
    try {
      return await this.#signed(request, credentials, signal)
    } catch (error) {
      const isRejected = error instanceof S3Error && REJECTED_CREDENTIALS.test(error.code)
      if (!isRejected || !(await this.#credentials.replace(credentials))) throw error
      return this.#signed(request, await this.#credentials.get(), signal)
    }
  }

  async #signed(request: S3Request, credentials: S3Credentials, signal: AbortSignal): Promise<Response> {
    const { AwsV4Signer } = await import('aws4fetch')
    const { method, path, query = {}, body } = request
    const { accessKeyId, secretAccessKey, sessionToken } = credentials
    const search = Object.entries(query).map(([name, value]) => `${name}=${encode(value)}`)
    const { url, headers } = await new AwsV4Signer({
      method,
      url: `${this.#origin}/${path.map(encode).join('/')}${search.length > 0 ? '?' : ''}${search.join('&')}`,
      headers: { ...request.headers, ...(body && checksumOf(body)) },
      service: 's3',
      region: this.#region,
      accessKeyId,
      secretAccessKey,
      ...(sessionToken && { sessionToken }),
    }).sign()
    // The signature does not hold for the target of a redirect.
    const response = await fetch(url, { method, headers, body: body ?? null, signal, redirect: 'manual' })
    if (response.ok) return response
    throw new S3Error(response, await parseXml(await response.text()))
  }
}

/** A bucket with Object Lock refuses a part without a checksum. MD5 is the one that all servers know, but FIPS mode lacks it. */
function checksumOf(body: Uint8Array): Record<string, string> {
  return getFips() ? {} : { 'content-md5': createHash('md5').update(body).digest('base64') }
}

/** Signature Version 4 leaves only the unreserved characters of RFC 3986 as they are. */
function encode(text: string): string {
  return encodeURIComponent(text).replace(/[!'()*]/g, (one) => `%${one.charCodeAt(0).toString(16).toUpperCase()}`)
}
