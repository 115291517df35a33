import { unescape as percentDecoded } from 'node:querystring'
import { userCookie } from '@troupe/console/internal'
import { CALLED_WRONGLY, CommandError, type Terminal, UNREACHABLE } from './terminal.ts'

/** Options of commands that query a running node. */
export interface NodeOptions {
  readonly url?: string
  readonly token?: string
}

/** The location of a console, and the credentials for it. */
export interface ConsoleAddress {
  /** With the path prefix of a proxy, without a trailing slash, and without credentials. */
  readonly url: string
  /** The header `Authorization`. */
  readonly authorization: string | undefined
}

/** The end of the path in the address of a page that a console serves. */
const PAGE = /^(?:index\.html|statusz|metrics|livez|readyz)?$/

/**
 * Reads `--url` and `--token`, or their environment variables. The address may be copied from a browser: its page, query and
 * fragment are ignored, except for `?token=`.
 *
 * @throws {CommandError}
 */
export function consoleAddress(options: NodeOptions, env: Terminal['env']): ConsoleAddress {
  const given = (options.url ?? env.TROUPE_CONSOLE ?? '').trim().replace(/^["'<](.*)["'>]$/, '$1')
  if (given === '')
    throw new CommandError(
      'No console address was given. Pass --url or set TROUPE_CONSOLE. `startNode` serves a console on CONSOLE_PORT, and `serveConsole(system)` starts one.',
      UNREACHABLE,
    )
  const address = /^[a-z][\w+.-]*:\/\//i.test(given) ? given : `http://${given}`
  const url = URL.canParse(address) ? new URL(address) : null
  if (url === null || !/^https?:$/.test(url.protocol)) {
    // The query may contain the token, and the user information a password.
    const shown = given.split('?')[0]!.replace(/^(\w+:\/\/)?.*@/s, '$1')
    const problem = `The console address must look like http://127.0.0.1:9001, not ${shown}`
    if (!url?.protocol.startsWith('ws')) throw new CommandError(problem, CALLED_WRONGLY)
    throw new CommandError(
      `${problem}. A ws:// URL is the address for other nodes; pass the HTTP address instead.`,
      UNREACHABLE,
    )
  }
  const segments = url.pathname.split('/')
  while (segments.length > 0 && PAGE.test(segments.at(-1)!)) segments.pop()
  const token = tokenOf(options.token ?? url.searchParams.get('token') ?? env.TROUPE_TOKEN)
  const authorization = token === undefined ? basicOf(url) : `Bearer ${token}`
  return { url: `${url.origin}${segments.join('/')}`, authorization }
}

/** The user's own token goes only to this machine. As a cookie, it also works beside a `TROUPE_TOKEN` for another console. */
export function cookieFor(url: string): string | undefined {
  const { hostname, port } = new URL(url)
  return /^(localhost|127(\.\d+){3}|\[::1\])$/.test(hostname) ? userCookie(Number(port || 80)) : undefined
}

/**
 * Removes the line end and the byte-order mark of a token that was read from a file.
 *
 * @returns undefined for an empty token
 * @throws {CommandError} if no HTTP header can carry it
 */
function tokenOf(given: string | undefined): string | undefined {
  const token = given?.trim() || undefined
  if (token === undefined || /^[\t\x20-\x7e\x80-\xff]+$/.test(token)) return token
  throw new CommandError(
    'The token contains a line break, a control character or a character outside Latin-1. If the token comes from a file, save that file as UTF-8.',
    CALLED_WRONGLY,
  )
}

/** The credentials in an address, for a proxy in front of the console. */
function basicOf({ username, password }: URL): string | undefined {
  if (username === '') return undefined
  return `Basic ${Buffer.from(percentDecoded(`${username}:${password}`)).toString('base64')}`
}
