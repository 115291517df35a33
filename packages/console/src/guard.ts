import { hash, timingSafeEqual } from 'node:crypto'
import type { IncomingMessage } from 'node:http'
import { isIP } from 'node:net'

const COOKIE = 'troupe-console'

/** Authenticates requests to a console. */
export class Guard {
  /** Null if the console needs no token. */
  readonly #token: Buffer | null

  constructor(token: string | undefined) {
    this.#token = token === undefined ? null : hashOf(token)
  }

  get asksForToken(): boolean {
    return this.#token !== null
  }

  /** Why a request is refused; null if it may pass. */
  refusal(request: IncomingMessage): string | null {
    if (this.#token === null) return isKnownHost(request.headers.host) ? null : WRONG_HOST
    const { authorization = '', cookie = '' } = request.headers
    const bearer = /^Bearer +(\S.*)$/i.exec(authorization)?.[1]
    return (bearer === undefined ? tokensIn(cookie) : [bearer]).some((token) => this.accepts(token)) ? null : NO_TOKEN
  }

  accepts(token: string): boolean {
    return this.#token !== null && timingSafeEqual(hashOf(token), this.#token)
  }
}

const NO_TOKEN = 'Send the token as "Authorization: Bearer TOKEN", or open /?token=TOKEN in a browser.'
const WRONG_HOST = 'Open the console by its IP address or as localhost. Any other host name needs the option "token".'

/** Prevents DNS rebinding: a web page could point its own host name at this machine, and would then have the same origin. */
export function isKnownHost(host = ''): boolean {
  const name = host.replace(/:\d+$/, '').replace(/^\[|\]$/g, '')
  return isIP(name) !== 0 || name === 'localhost' || name.endsWith('.localhost')
}

/**
 * The cookie that keeps the token. Without a `Path` it applies to the prefix below which a proxy serves the console. `Lax` lets a link
 * on another site open the dashboard; actions need a POST, which gets no cookie from there.
 */
export function cookieOf(token: string): string {
  return `${COOKIE}=${encodeURIComponent(token)}; HttpOnly; SameSite=Lax`
}

/** A browser sends several if there are consoles below several prefixes. */
function tokensIn(cookies: string): readonly string[] {
  const own = cookies.split(/; */).filter((cookie) => cookie.startsWith(`${COOKIE}=`))
  return own.map((cookie) => new URLSearchParams(cookie).get(COOKIE) ?? '')
}

/** `timingSafeEqual` needs equal lengths. */
function hashOf(token: string): Buffer {
  return hash('sha256', token, 'buffer')
}
