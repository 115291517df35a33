/** Protects against cross-site request forgery, and lets the pages of listed origins read responses (CORS). */
import type { Exchange, ResponseHeaders } from './exchange.ts'

/** @returns the origin of the page behind a request, unless that page is trusted or there is none */
export function foreignOrigin(headers: Exchange['headers'], listed: ReadonlySet<string>): string | null {
  const { origin, referer, 'sec-fetch-site': site } = headers
  // Browsers send this header only over HTTPS and to localhost, so a page that has rebound its name in DNS lacks it.
  if (site === 'same-origin' || site === 'none') return null
  if (origin !== undefined) return listed.has(origin) ? null : origin
  if (referer === undefined) return site ?? null
  // An image or a link has no `Origin`.
  const page = URL.canParse(referer) ? new URL(referer).origin : 'null'
  return listed.has(page) ? null : page
}

/** The headers of each response to a listed origin. */
export function corsHeaders(origin: string): ResponseHeaders {
  return {
    'access-control-allow-origin': origin,
    'access-control-allow-credentials': 'true',
    'access-control-expose-headers': 'retry-after',
  }
}

/** The further headers of the answer to a preflight request. `admit` may read any header. */
export function preflightHeaders(headers: Exchange['headers']): ResponseHeaders {
  return {
    'access-control-allow-methods': 'GET, POST',
    'access-control-allow-headers': headers['access-control-request-headers'] ?? '',
    'access-control-max-age': '600',
  }
}
