/** Starts the node of a web application with the settings of its environment. */

import { once } from 'node:events'
import { isIP, type Server } from 'node:net'
import { hostname } from 'node:os'
import { resolve } from 'node:path'
import { serveConsole } from '@troupe/console'
import {
  type ActorSystem,
  AddressInUseError,
  alwaysRestart,
  type CreateSystemOptions,
  checkOptions,
  createSystem,
  InvalidOptionError,
  is,
  ListenError,
} from '@troupe/core'
import { nodeDisk } from '@troupe/core/node-disk'
import { type Engine, store } from '@troupe/data'
import { webSocketTransport } from '@troupe/transport-ws'
import { drainOnStop } from './http-drain.ts'

const MIN_SECRET_BYTES = 16
const GENERATE = '"openssl rand -hex 32" generates one'

/** Options of {@link startServer}. Those of `createSystem` replace the values from the environment. */
export interface ServerOptions extends Partial<Omit<CreateSystemOptions, 'transport' | 'admit'>> {
  /**
   * The application's HTTP server. It must not be listening yet. With Express, pass `createServer(app)`. With Fastify, await
   * `app.ready()`, and pass `app.server`.
   */
  readonly server: Server
  /** Names the caller of each page, or refuses it. */
  readonly admit: NonNullable<CreateSystemOptions['admit']>
  /** Stores the data in a database, such as `postgres(pool)`, instead of `DATA_FOLDER`. The nodes then need no `SEEDS`. */
  readonly engine?: Engine | undefined
  /** A stop waits this long for the HTTP requests in progress. Default 15,000. */
  readonly drainTimeoutMs?: number | undefined
  /** The settings. Default: `process.env`. */
  readonly env?: Readonly<Record<string, string | undefined>>
}

/**
 * Starts a node with a store on disk and a console, and lets an HTTP server listen. Pages connect to that server at `/troupe`.
 * Without `SEEDS` or an `engine` the node runs alone, and opens no port for other nodes.
 *
 * ```ts
 * const system = await startServer({ server: createServer(app), admit, expose })
 * const rooms = entities(system, room)
 * ```
 * The settings are `HOST`, `PORT`, `ORIGIN`, `NAME`, `DATA_FOLDER`, `SEEDS`, `NODE_PORT`, `ADVERTISE`, `TROUPE_SECRET`,
 * `CONSOLE_PORT`, `CONSOLE_TOKEN` and `ALLOW_ACTIONS`. The node logs a warning if a page's origin is not in `ORIGIN`, or if a
 * proxy drops the `Upgrade` header.
 *
 * @returns rejects with {@link InvalidOptionError} for an invalid setting, and with {@link AddressInUseError} or {@link ListenError}
 */
export async function startServer({
  server,
  engine,
  env = process.env,
  drainTimeoutMs = 15_000,
  ...options
}: ServerOptions): Promise<ActorSystem> {
  if (server?.listening !== false) {
    const expected = 'an HTTP server that is not listening yet: createServer(app) with Express, app.server with Fastify'
    throw new InvalidOptionError('startServer', 'server', expected, server)
  }
  if (typeof options.admit !== 'function')
    throw new InvalidOptionError('startServer', 'admit', 'a function that authenticates each client', options.admit)
  if (engine !== undefined && engine?.membership === undefined)
    throw new InvalidOptionError('startServer', 'engine', 'an engine, such as postgres(pool)', typeof engine)
  checkOptions('startServer', { drainTimeoutMs }, { drainTimeoutMs: is.number(0, Number.POSITIVE_INFINITY) })
  const { host, port, origins, name, folder, seeds, nodes, secret, dashboard } = settingsOf(env)
  const isAlone = seeds.length === 0 && engine === undefined
  if (!isAlone && nodes.port === port) throw invalid('NODE_PORT', 'different from PORT', port)
  if (!isAlone && nodes.advertise === undefined && ['0.0.0.0', '::'].includes(host))
    throw invalid('ADVERTISE', `the address that other nodes dial, such as ws://10.0.0.1:${nodes.port}`, undefined)
  const transport = webSocketTransport({ clients: { server }, origins, ...(!isAlone && nodes) })
  if (transport.needsSecret && (options.secret ?? secret) === undefined)
    throw invalid('TROUPE_SECRET', `set, because other machines can reach NODE_PORT; ${GENERATE}`, undefined)
  const system = await createSystem({
    name,
    transport,
    ...(engine !== undefined && { membership: engine.membership }),
    // Only a majority of the seeds may bootstrap, so that there is only one cluster.
    ...(seeds.length > 0 && { seeds, membership: { minMembers: (seeds.length >> 1) + 1 } }),
    ...(secret !== undefined && { secret }),
    supervise: alwaysRestart,
    stopOnSignals: true,
    ...options,
  }).catch(notListening('NODE_PORT', host, nodes.port))
  try {
    store(system, engine === undefined ? { disk: nodeDisk(folder) } : { engine })
    const { url } = await serveConsole(system, dashboard).catch(
      notListening('CONSOLE_PORT', dashboard.host, dashboard.port),
    )
    drainOnStop(system, server, drainTimeoutMs)
    await once(server.listen(port, host), 'listening').catch(notListening('PORT', host, port))
    if (options.log !== false)
      console.log(`page: ${origins[0]}\ndata: ${engine?.name ?? resolve(folder)}\ndashboard: ${url}`)
    return system
  } catch (error) {
    await system.stop()
    throw error
  }
}

/** Names the setting in an error of `listen`, and rethrows other errors. */
function notListening(setting: string, host: string, port: number) {
  return (error: NodeJS.ErrnoException): never => {
    const cause = (error.cause ?? error) as NodeJS.ErrnoException
    if (cause.syscall !== 'listen' && cause.syscall !== 'getaddrinfo') throw error
    const address = `${host}:${port}`
    if (cause.code === 'EADDRINUSE')
      throw new AddressInUseError(address, { cause, wayOut: `stop that process, or set ${setting} to a free port` })
    const wayOut = cause.code === 'EACCES' ? `${setting} to 1024 or above` : 'HOST to an address of this machine'
    throw new ListenError(address, `${cause.code}; set ${wayOut}`, { cause })
  }
}

/** A setting that is empty counts as absent, because Compose passes unset variables that way. */
function settingsOf(env: NonNullable<ServerOptions['env']>) {
  const read = (name: string): string | undefined => env[name]?.trim() || undefined
  const list = (name: string): string[] => read(name)?.match(/[^\s,]+/g) ?? []
  const portOf = (name: string, fallback: number, min = 1): number => {
    const text = read(name) ?? String(fallback)
    if (/^\d+$/.test(text) && Number(text) >= min && Number(text) <= 65_535) return Number(text)
    throw invalid(name, `a port from ${min} to 65535`, text)
  }
  const [host, port] = [read('HOST') ?? '127.0.0.1', portOf('PORT', 8080)]
  const [advertise, token, seeds] = [read('ADVERTISE'), read('CONSOLE_TOKEN'), [...new Set(list('SEEDS'))]]
  const secret = read('TROUPE_SECRET')?.split(',')
  if (isIP(host) === 0 && /[:/]/.test(host))
    throw invalid('HOST', 'an IP address or a host name, such as 0.0.0.0', host)
  for (const seed of seeds) checkNodeAddress('SEEDS', seed)
  if (advertise !== undefined) checkNodeAddress('ADVERTISE', advertise)
  if (secret?.some((one) => Buffer.byteLength(one) < MIN_SECRET_BYTES))
    throw invalid('TROUPE_SECRET', `at least ${MIN_SECRET_BYTES} bytes; ${GENERATE}`, 'a shorter secret')
  const origins = list('ORIGIN').length > 0 ? list('ORIGIN') : [`http://localhost:${port}`, `http://127.0.0.1:${port}`]
  return {
    host,
    port,
    origins: origins.map(originOf),
    name: read('NAME') ?? `${hostname()}-${port}`,
    folder: read('DATA_FOLDER') ?? `data/${port}`,
    seeds,
    nodes: { host, port: portOf('NODE_PORT', 7001), ...(advertise !== undefined && { advertise }) },
    secret,
    dashboard: {
      port: portOf('CONSOLE_PORT', 0, 0),
      host: token === undefined ? '127.0.0.1' : '0.0.0.0',
      ...(token !== undefined && { token }),
      allowActions: read('ALLOW_ACTIONS') === 'yes',
    },
  }
}

function originOf(address: string): string {
  if (/^https?:\/\//i.test(address) && URL.canParse(address)) return new URL(address).origin
  throw invalid('ORIGIN', 'an address such as https://chat.example.org', address)
}

function checkNodeAddress(setting: string, address: string): void {
  if (!/^wss?:\/\//.test(address) || !URL.canParse(address))
    throw invalid(setting, 'the host and NODE_PORT of a node, such as ws://10.0.0.1:7001', address)
}

function invalid(setting: string, expected: string, found: unknown): InvalidOptionError {
  return new InvalidOptionError('startServer', setting, expected, found)
}
