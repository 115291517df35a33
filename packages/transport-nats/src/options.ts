import { InvalidOptionError } from '@troupe/core'
import { checkOptions, is, type OptionCheck, requireOptions } from '@troupe/core/internal/kernel'
import { isName, MAX_NAME_LENGTH } from './wire.ts'

export interface NatsTransportOptions {
  /**
   * The URL of a NATS server, or several in an array or separated by commas: `nats://host:4222`, or `tls://host:4222` to
   * require TLS. A URL may contain `user:password@` or `token@`. Without TLS, the servers that these announce are a fallback.
   */
  readonly servers: string | readonly string[]
  /** Other nodes reach this node at the address `nats:NAME`. Seeds need a name. Default: a random one. */
  readonly name?: string
  /** The prefix of all subjects. Nodes need permission to publish and subscribe to `PREFIX.>`. Default: `troupe`. */
  readonly prefix?: string
  readonly user?: string
  readonly password?: string
  readonly token?: string
  /** The result of `credsAuthenticator`, `nkeyAuthenticator` or another authenticator of `@nats-io/transport-node`. */
  readonly authenticator?: (nonce?: string) => unknown
  /** Requires TLS. Default: TLS for `tls://` URLs, and with servers that offer it. */
  readonly tls?: NatsTlsOptions
  /**
   * Whether the node may run without a `secret` on a server that is neither on loopback nor given credentials. Default
   * false.
   */
  readonly insecure?: boolean
  /**
   * Maximum number of bytes in flight to this node, shared by all its links. Keep it below half of the server's
   * `max_pending` (64 MiB), above which the server disconnects a slow node. Default: 16 MiB.
   */
  readonly windowBytes?: number
  /** Maximum time to connect to one server. Default: 5 s. */
  readonly connectTimeoutMs?: number
}

/** Certificates and keys, as PEM. */
export interface NatsTlsOptions {
  /** The issuer of the servers' certificates. Default: the issuers that Node trusts. */
  readonly ca?: string | Uint8Array
  /** This node's certificate, for servers with `verify`. */
  readonly cert?: string | Uint8Array
  readonly key?: string | Uint8Array
}

/** A NATS server, and the way to log in there. */
export interface Server {
  /** `host:port`. Safe to print, unlike the URL. */
  readonly address: string
  /** The name or IP address that the server's certificate must have. */
  readonly host: string
  readonly requiresTls: boolean
  readonly login: { readonly user?: string; readonly pass?: string; readonly token?: string }
}

/** The options of a transport, with their defaults. */
export interface Settings {
  readonly servers: readonly Server[]
  readonly name: string | undefined
  readonly prefix: string
  readonly authenticator: NatsTransportOptions['authenticator']
  readonly tls: NatsTlsOptions
  readonly needsSecret: boolean
  readonly isUnguarded: boolean
  readonly windowBytes: number
  readonly connectTimeoutMs: number
}

/** @throws {UnknownOptionError | InvalidOptionError} without quoting a password */
export function settingsOf(options: NatsTransportOptions): Settings {
  requireOptions(WHERE, options, { servers: is.anything }, checks)
  const { authenticator, tls = {} } = options
  checkOptions(`${WHERE}: tls`, tls, { ca: isPem, cert: isPem, key: isPem })
  if ((tls.cert === undefined) !== (tls.key === undefined))
    throw new InvalidOptionError(
      WHERE,
      'tls',
      'an object with both "cert" and "key", or neither',
      Object.keys(tls).join(', '),
    )
  for (const name of ['password', 'token'] as const) {
    const value: unknown = options[name]
    if (value !== undefined && (typeof value !== 'string' || value === ''))
      throw new InvalidOptionError(WHERE, name, 'a non-empty string', value === '' ? value : typeof value)
  }
  if (options.password !== undefined && options.user === undefined)
    throw new InvalidOptionError(WHERE, 'user', 'set together with "password"', undefined)
  const servers = urlsOf(options.servers).map((url) => serverOf(url, options))
  const isGuarded = options.insecure || authenticator !== undefined || tls.cert !== undefined
  const unguarded = isGuarded ? [] : servers.filter(({ login }) => Object.keys(login).length === 0)
  return {
    servers,
    name: options.name,
    prefix: options.prefix ?? 'troupe',
    authenticator,
    tls,
    needsSecret: unguarded.some(({ host }) => !isLoopback(host)),
    isUnguarded: unguarded.length > 0,
    windowBytes: options.windowBytes ?? 16 * 1024 * 1024,
    connectTimeoutMs: options.connectTimeoutMs ?? 5_000,
  }
}

/** The host of `host:port`, without the brackets of an IPv6 address. */
export function hostOf(address: string): string {
  return address.replace(/:\d+$/, '').replace(/^\[(.*)\]$/, '$1')
}

const WHERE = 'natsTransport'
const DEFAULT_PORT = 4222

const checks: Readonly<Record<Exclude<keyof NatsTransportOptions, 'servers'>, OptionCheck>> = {
  name: (value) => (isName(value) ? null : `a string of 1 to ${MAX_NAME_LENGTH} characters that does not start with /`),
  prefix: (value) =>
    typeof value === 'string' && value.length <= MAX_NAME_LENGTH && /^[\w-]+(\.[\w-]+)*$/.test(value)
      ? null
      : `a subject of at most ${MAX_NAME_LENGTH} letters, digits, _ and -, with dots between its parts`,
  user: is.string,
  password: is.anything,
  token: is.anything,
  authenticator: is.function,
  tls: is.object,
  insecure: is.boolean,
  windowBytes: is.integer(64 * 1024),
  connectTimeoutMs: is.integer(1, 2 ** 31 - 1),
}

function isPem(value: unknown): string | null {
  return ArrayBuffer.isView(value) || (typeof value === 'string' && value.includes('-----BEGIN'))
    ? null
    : 'the contents of a PEM file, not its path'
}

function urlsOf(servers: unknown): readonly string[] {
  const list: unknown = typeof servers === 'string' ? servers.split(',') : servers
  if (Array.isArray(list) && list.length > 0 && list.every((url) => typeof url === 'string')) return list
  throw new InvalidOptionError(WHERE, 'servers', 'a URL such as nats://host:4222, or an array of them', servers)
}

/** The client ignores the scheme and the credentials of a URL, so they become options here. */
function serverOf(given: string, options: NatsTransportOptions): Server {
  const text = given.trim()
  try {
    const url = new URL(text.includes('://') ? text : `nats://${text}`)
    const isPlain = url.hostname !== '' && /^\/?$/.test(url.pathname + url.search + url.hash)
    if (isPlain && (url.protocol === 'nats:' || url.protocol === 'tls:')) {
      const address = `${url.hostname}:${url.port || DEFAULT_PORT}`
      const requiresTls = url.protocol === 'tls:' || options.tls !== undefined
      return { address, host: hostOf(address), requiresTls, login: loginOf(url, options) }
    }
  } catch {
    // The error of the URL parser would quote the password.
  }
  const expected = 'URLs such as nats://host:4222 or tls://user:password@host:4222, with percent-encoded passwords'
  // A comma in a password splits the URL, and the first part then has no @.
  const shown = text.replace(/^(\w+:\/\/)?.*@/s, '$1***@').replace(/:(?!\/\/|\d+$)[^@]*$/, ':***')
  throw new InvalidOptionError(WHERE, 'servers', expected, shown)
}

function loginOf(url: URL, { user, password, token }: NatsTransportOptions): Server['login'] {
  if (user !== undefined) return { user, pass: password ?? '' }
  if (token !== undefined) return { token }
  if (url.username === '') return {}
  const first = decodeURIComponent(url.username)
  return url.password === '' ? { token: first } : { user: first, pass: decodeURIComponent(url.password) }
}

function isLoopback(host: string): boolean {
  return host === 'localhost' || host === '::1' || /^127(\.\d{1,3}){3}$/.test(host)
}
