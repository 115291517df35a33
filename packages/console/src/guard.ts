import { hash, timingSafeEqual } from 'node:crypto'
import type { IncomingMessage } from 'node:http'
import { isIP } from 'node:net'
import { findUserToken } from './user-token.ts'

const COOKIE = 'troupe-console'

/** The access level of a request. `status` adds the status and the metrics to the probes, and `all` adds states and payloads. */
export type Access = 'probes' | 'status' | 'all'

/** Authenticates requests to a console. */
export class Guard {
  /** Whether the operator has set the token. Then the status needs it too, because a proxy or another interface may lead here. */
  readonly isConfigured: boolean
  readonly #token: Buffer
  readonly #cookie: string

  /** @param ownPort the port of a console whose token was made for it */
  constructor(token: string, ownPort: number | null) {
    this.isConfigured = ownPort === null
    this.#token = hashOf(token)
    this.#cookie = ownPort === null ? COOKIE : cookieNameOf(ownPort)
  }

  accessOf({ headers }: IncomingMessage): Access {
    const { authorization = '', cookie = '', host } = headers
    const bearer = /^Bearer +(\S.*)$/i.exec(authorization)?.[1]
    if ([bearer ?? '', ...this.#tokensIn(cookie)].some((token) => this.accepts(token))) return 'all'
    return !this.isConfigured && isKnownHost(host) ? 'status' : 'probes'
  }

  /** The reason why a request with this access is refused. */
  refusal(access: Access): string {
    if (this.isConfigured) return NO_TOKEN
    return access === 'status' ? NO_LINK : WRONG_HOST
  }

  accepts(token: string): boolean {
    return timingSafeEqual(hashOf(token), this.#token)
  }

  /**
   * The cookie that keeps the token. Without a `Path` it applies to the prefix below which a proxy serves the console. `Lax` lets a link
   * on another site open the dashboard; actions need a POST, which gets no cookie from there.
   */
  cookieOf(token: string): string {
    return `${this.#cookie}=${encodeURIComponent(token)}; HttpOnly; SameSite=Lax`
  }

  /** A browser sends several if there are consoles below several prefixes. */
  #tokensIn(cookies: string): readonly string[] {
    const own = cookies.split(/; */).filter((cookie) => cookie.startsWith(`${this.#cookie}=`))
    return own.map((cookie) => new URLSearchParams(cookie).get(this.#cookie) ?? '')
  }
}

/** The header `Cookie` for a console that this user has started on a port of this machine without a token. */
export function userCookie(port: number): string | undefined {
  const token = findUserToken(port)
  return token && `${cookieNameOf(port)}=${token}`
}

/** The ports of a host share their cookies. */
function cookieNameOf(port: number): string {
  return `${COOKIE}-${port}`
}

const NO_TOKEN = 'Send the token as "Authorization: Bearer TOKEN", or open /?token=TOKEN in a browser.'
const NO_LINK =
  'States and actions need a token. Open the link that the node has printed, or run `troupe` as the user of the node.'
const WRONG_HOST = 'Open the console by its IP address or as localhost. Any other host name needs the option "token".'

/** Prevents DNS rebinding: a web page could point its own host name at this machine, and would then have the same origin. */
export function isKnownHost(host = ''): boolean {
  const name = host.replace(/:\d+$/, '').replace(/^\[|\]$/g, '')
  return isIP(name) !== 0 || name === 'localhost' || name.endsWith('.localhost')
}

/** `timingSafeEqual` needs equal lengths. */
function hashOf(token: string): Buffer {
  return hash('sha256', token, 'buffer')
}
