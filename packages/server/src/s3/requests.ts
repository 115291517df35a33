import { getFips, hash } from 'node:crypto'
import { fetchOverHttp1 } from '../http-client/http1.ts'
import { S3Error } from './answers.ts'
import { CredentialCache, type S3CredentialProvider, type S3Credentials } from './credentials.ts'
import { redirectOf } from './redirects.ts'
import { parseXml } from './xml.ts'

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
const MAX_REDIRECTS = 5
/** A smaller difference of the clocks does not explain a refusal. Amazon S3 allows 15 minutes. */
const SKEW_MS = 60_000

/** The inputs of a signature that a server can reject. */
interface Signing {
  readonly credentials: S3Credentials
  readonly region: string
  /** The server's clock minus that of this machine. */
  readonly offsetMs: number
}

/** Signs and sends requests to an S3 server. It follows redirects and corrects signatures; its caller repeats other failures. */
export class S3Requests {
  readonly #origin: string
  readonly #credentials: CredentialCache
  #region: string
  #offsetMs = 0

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
      return await Promise.race([this.#exchange(request, stalled.signal), timeout])
    } finally {
      clearTimeout(timer)
    }
  }

  async #exchange(request: S3Request, signal: AbortSignal): Promise<Response> {
    // A redirect holds for one request only.
    let url = urlOf(this.#origin, request)
    let redirects = 0
    const corrected = new Set<keyof Signing>()
    for (;;) {
      const signing = { credentials: await this.#credentials.get(), region: this.#region, offsetMs: this.#offsetMs }
      const response = await sendSigned(url, request, signing, signal)
      if (response.ok) return response
      const answer = await parseXml(await response.text())
      const error = new S3Error(response, answer)
      const target = redirectOf(url, response, answer)
      if (target !== null && redirects++ < MAX_REDIRECTS) {
        url = target
        this.#region = error.region ?? this.#region
        continue
      }
      const input = await this.#correct(signing, error)
      if (input === null || corrected.has(input)) throw error
      corrected.add(input)
    }
  }

  /** Corrects later signatures after a refusal. @returns the input that has changed */
  async #correct(used: Signing, { status, code, region, serverMs }: S3Error): Promise<keyof Signing | null> {
    if (status < 400 || status > 403) return null
    if (region !== null && region !== used.region) {
      this.#region = region
      return 'region'
    }
    // The server's time decides, because not every server says `RequestTimeTooSkewed`, and a refusal may have no body.
    const offsetMs = serverMs - Date.now()
    if (Math.abs(offsetMs - used.offsetMs) > (code === 'RequestTimeTooSkewed' ? 0 : SKEW_MS)) {
      this.#offsetMs = offsetMs
      return 'offsetMs'
    }
    if (!REJECTED_CREDENTIALS.test(code)) return null
    return (await this.#credentials.replace(used.credentials)) ? 'credentials' : null
  }
}

function urlOf(origin: string, { path, query = {} }: S3Request): URL {
  const search = Object.entries(query).map(([name, value]) => `${name}=${encode(value)}`)
  return new URL(`${origin}/${path.map(encode).join('/')}${search.length > 0 ? '?' : ''}${search.join('&')}`)
}

async function sendSigned(to: URL, request: S3Request, signing: Signing, signal: AbortSignal): Promise<Response> {
  const { AwsV4Signer } = await import('aws4fetch')
  const { method, body } = request
  const { accessKeyId, secretAccessKey, sessionToken } = signing.credentials
  const { url, headers } = await new AwsV4Signer({
    method,
    url: to.href,
    headers: { ...request.headers, ...(body && checksumOf(body)) },
    service: 's3',
    region: signing.region,
    datetime: new Date(Date.now() + signing.offsetMs).toISOString().replace(/[:-]|\.\d+/g, ''),
    accessKeyId,
    secretAccessKey,
    ...(sessionToken && { sessionToken }),
  }).sign()
  // `fetch` would send the session token and the body to any target of a redirect.
  return fetchOverHttp1(url.href, { method, headers, body: body ?? null, signal, redirect: 'manual' })
}

/** A bucket with Object Lock refuses a part without a checksum. MD5 is the one that all servers know, but FIPS mode lacks it. */
function checksumOf(body: Uint8Array): Record<string, string> {
  return getFips() ? {} : { 'content-md5': hash('md5', body, 'base64') }
}

/** Signature Version 4 leaves only the unreserved characters of RFC 3986 as they are. */
function encode(text: string): string {
  return encodeURIComponent(text).replace(/[!'()*]/g, (one) => `%${one.charCodeAt(0).toString(16).toUpperCase()}`)
}
