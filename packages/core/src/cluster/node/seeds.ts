import { Resolver } from 'node:dns/promises'
import { readFile } from 'node:fs/promises'
import process from 'node:process'
import { lostVariables } from '../../host/environment.ts'
import { InvalidOptionError } from '../../host/errors.ts'
import { realRuntime } from '../../host/host.ts'
import { checkOptions, is, type OptionCheck, requireOptions } from '../../host/options.ts'
import type { Cancellable } from '../../host/runtime.ts'
import type { Discovery } from '../discovery/discovery.ts'

// By a name server

interface NameServerOptions {
  /** `wss` if the nodes have certificates. Default `ws`. */
  readonly scheme?: 'ws' | 'wss'
  /** The path at which they listen. Default: none. */
  readonly path?: string
  /**
   * How long an answer may be cached on its way, in ms: the TTL of the records. Default 30,000, as in Kubernetes. A node waits
   * that much longer before it begins a cluster, unless `membership` has `minMembers` or `foundAfterMs`.
   */
  readonly cacheMs?: number
  /** Default: uses the name servers of the host. */
  readonly resolver?: DnsResolver
}

export interface DnsSeedsOptions extends NameServerOptions {
  /** A full name that has the addresses of all nodes. Search domains are not used. */
  readonly host: string
  /** The port at which all nodes listen. */
  readonly port: number
  /** 4 asks for records A only, 6 for AAAA only. Default: both. Set it if the nodes listen at one of their two addresses. */
  readonly family?: 4 | 6
}

/**
 * Finds a node at each address of a name (records A and AAAA). For a headless service of Kubernetes set
 * `publishNotReadyAddresses`. A name that does not exist means that there are no nodes yet. Each lookup asks two questions,
 * or one with `family`. If one of two fails, the answer of the other counts.
 *
 * @throws {UnknownOptionError | InvalidOptionError}
 */
export function dnsSeeds(options: DnsSeedsOptions): Discovery {
  requireOptions(
    'dnsSeeds',
    options,
    { host: is.string, port: is.integer(1, 65_535) },
    {
      ...nameServerChecks,
      family: (value) => (value === 4 || value === 6 ? null : '4 or 6'),
      resolver: is.objectWith('a DNS resolver', 'resolve4', 'resolve6'),
    },
  )
  const { host, port, family, cacheMs = CACHE_MS, resolver = hostResolver() } = options
  return {
    name: `dns ${host}`,
    cacheMs,
    async lookup(signal) {
      const questions: Promise<readonly string[]>[] = []
      if (family !== 6) questions.push(recordsOf(resolver.resolve4(host)))
      if (family !== 4) questions.push(recordsOf(resolver.resolve6(host)))
      cancelOn(signal, resolver, questions)
      return (await answersOf(questions)).map((address) => webSocketAddress(options, address, port))
    },
  }
}

export interface SrvSeedsOptions extends NameServerOptions {
  /** The full name of the service: `_troupe._tcp.nodes.default.svc.cluster.local`. */
  readonly service: string
}

/**
 * Finds the hosts and ports of a service (records SRV). For a named port of a headless service of Kubernetes set
 * `publishNotReadyAddresses`. A name that does not exist means that there are no nodes yet. Each lookup asks one question.
 *
 * @throws {UnknownOptionError | InvalidOptionError}
 */
export function srvSeeds(options: SrvSeedsOptions): Discovery {
  requireOptions(
    'srvSeeds',
    options,
    { service: is.string },
    { ...nameServerChecks, resolver: is.objectWith('a DNS resolver', 'resolveSrv') },
  )
  const { service, cacheMs = CACHE_MS, resolver = hostResolver() } = options
  return {
    name: `dns service ${service}`,
    cacheMs,
    async lookup(signal) {
      const question = recordsOf(resolver.resolveSrv(service))
      cancelOn(signal, resolver, [question])
      // The target "." says that the service is not available (RFC 2782).
      const targets = (await question).filter(({ name }) => name !== '' && name !== '.')
      return targets.map(({ name, port }) => webSocketAddress(options, name, port))
    },
  }
}

/** CoreDNS in Kubernetes caches for 30 s. */
const CACHE_MS = 30_000

const nameServerChecks: Readonly<Record<Exclude<keyof NameServerOptions, 'resolver'>, OptionCheck>> = {
  scheme: is.oneOf('ws', 'wss'),
  path: (value) => (typeof value === 'string' && /^\/[^?#\s]*$/.test(value) ? null : 'a path that starts with /'),
  cacheMs: is.number(0),
}

function webSocketAddress({ scheme = 'ws', path = '' }: NameServerOptions, host: string, port: number): string {
  return `${scheme}://${host.includes(':') ? `[${host}]` : host}:${port}${path === '/' ? '' : path}`
}

/** The target of an SRV record. */
export interface SrvRecord {
  readonly name: string
  readonly port: number
}

/** Asks a name server, like a `Resolver` of `node:dns/promises`. It rejects with the same error codes. */
export interface DnsResolver {
  resolve4(host: string): Promise<readonly string[]>
  resolve6(host: string): Promise<readonly string[]>
  resolveSrv(name: string): Promise<readonly SrvRecord[]>
  /** Ends all open questions. */
  cancel?(): void
}

/** Uses the name servers of the host. Shorter tries would miss the answer of a server that takes 5 s. */
function hostResolver(): DnsResolver {
  return new Resolver({ timeout: 5_000, tries: 2 })
}

/** The name does not exist, or has no record of that type. */
const NO_RECORDS: ReadonlySet<unknown> = new Set(['ENOTFOUND', 'ENODATA'])

/** Answers with an empty list if there are no records. Rejects if the question failed. */
async function recordsOf<T>(question: Promise<readonly T[]>): Promise<readonly T[]> {
  try {
    return await question
  } catch (error) {
    if (NO_RECORDS.has((error as { readonly code?: unknown } | null)?.code)) return []
    throw error
  }
}

/** How long to wait for the other family after one has brought addresses, in ms. Many networks drop questions for AAAA. */
const OTHER_FAMILY_MS = 1_000

/** Joins the answers to several questions. Rejects if none brought an address and one failed. */
function answersOf(questions: readonly Promise<readonly string[]>[]): Promise<readonly string[]> {
  const { scheduler } = realRuntime()
  return new Promise((resolve, reject) => {
    const found: string[] = []
    let late: Cancellable | null = null
    const add = (addresses: readonly string[]): void => {
      found.push(...addresses)
      if (found.length > 0) late ??= scheduler.after(OTHER_FAMILY_MS, () => resolve(found))
    }
    void Promise.allSettled(questions.map((question) => question.then(add))).then((results) => {
      late?.cancel()
      const failed = results.find((result) => result.status === 'rejected')
      if (failed === undefined || found.length > 0) resolve(found)
      else reject(failed.reason)
    })
  })
}

/** Cancels what is still unanswered when the signal aborts. */
function cancelOn(signal: AbortSignal, resolver: DnsResolver, questions: readonly Promise<unknown>[]): void {
  const cancel = (): void => resolver.cancel?.()
  signal.addEventListener('abort', cancel)
  void Promise.allSettled(questions).then(() => signal.removeEventListener('abort', cancel))
}

// In a text

/**
 * Finds the addresses in a text file, which is read at each lookup. Separate them by commas or white space. A `#` begins a
 * comment. The file must be UTF-8. A missing file means that there are no nodes
 * yet. To change the file, write a new one and rename it, or a node may read half of it.
 *
 * @throws {InvalidOptionError}
 */
export function fileSeeds(path: string): Discovery {
  if (typeof path !== 'string' || path === '') throw new InvalidOptionError('fileSeeds', 'path', 'a path', path)
  return { name: `file ${path}`, lookup: (signal) => readAddresses(path, signal) }
}

async function readAddresses(path: string, signal: AbortSignal): Promise<readonly string[]> {
  let text: string
  try {
    text = new TextDecoder('utf-8', { fatal: true }).decode(await readFile(path, { signal }))
  } catch (cause) {
    const { code } = cause as NodeJS.ErrnoException
    if (code === 'ENOENT') return []
    if (code !== 'ERR_ENCODING_INVALID_ENCODED_DATA') throw cause
    throw new Error(`${path} is not UTF-8, but perhaps UTF-16; save it as UTF-8`, { cause })
  }
  if (text.includes('\0')) throw new Error(`${path} has a NUL character, as UTF-16 does; save it as UTF-8, without NUL`)
  return addressesIn(text)
}

export interface EnvSeedsOptions {
  /** The name of the variable. Default `TROUPE_SEEDS`. */
  readonly variable?: string
}

/**
 * Finds the addresses of all nodes, this one included, in an environment variable. Separate them by commas or white space. An
 * unset or empty variable means that there are no nodes yet.
 *
 * @throws {UnknownOptionError | InvalidOptionError}
 */
export function envSeeds(options: EnvSeedsOptions = {}): Discovery {
  checkOptions('envSeeds', options, { variable: is.string })
  const { variable = 'TROUPE_SEEDS' } = options
  return {
    name: `environment variable ${variable}`,
    async lookup() {
      const text = process.env[variable]
      const lost = text === undefined ? lostVariables(process.env, [variable]) : []
      if (lost.length > 0) throw new Error(`${variable} is not set: ${lost.join('. ')}`)
      return addressesIn(text ?? '')
    },
  }
}

function addressesIn(text: string): string[] {
  return text
    .split(/[\r\n]/)
    .flatMap((line) => line.replace(/#.*/, '').split(/[\s,"']+/))
    .filter((address) => address !== '')
}
