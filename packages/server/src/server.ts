import { once } from 'node:events'
import type { Server } from 'node:net'
import { resolve } from 'node:path'
import { type ActorSystem, type CreateSystemOptions, InvalidOptionError } from '@troupe/core'
import { checkOptions, is } from '@troupe/core/internal/kernel'
import { internalsOf, mustBeAwaited } from '@troupe/core/internal/operations'
import type { Engine } from '@troupe/data'
import { type TlsOptions, webSocketTransport } from '@troupe/transport-ws'
import { DEFAULT_PATH, defaultOrigins, httpHandler } from './http/handler.ts'
import { mount } from './http/node-exchange.ts'
import { isOwnPath } from './http/routes.ts'
import { drainOnStop, drainPortOnStop } from './http-drain.ts'
import { launch } from './launch.ts'
import { isChild } from './processes/child.ts'
import type { S3CredentialProvider } from './s3/credentials.ts'
import { withLostSettings } from './setting-warnings.ts'
import { type Environment, listenError, Settings } from './settings.ts'
import { planStoredNode } from './stored-node.ts'
import { nodeTlsOf } from './tls-files.ts'

/** Options of {@link startServer}. Those of `createSystem` replace the values from the environment. */
export interface ServerOptions extends Partial<Omit<CreateSystemOptions, 'transport' | 'admit'>> {
  /**
   * The application's HTTP server. It must not be listening yet. With Express, pass `createServer(app)`. With Fastify, await
   * `app.ready()`, and pass `app.server`. Pass null if a framework such as Next.js listens on `PORT` itself, and mount
   * {@link httpHandler} in one of its routes.
   */
  readonly server: Server | null
  /** Names the caller of each page, or refuses it. */
  readonly admit: NonNullable<CreateSystemOptions['admit']>
  /** Stores the data in a database, such as `postgres(pool)`, instead of `DATA_FOLDER`. The nodes then need no `SEEDS`. */
  readonly engine?: Engine | undefined
  /** Whether the server has the routes of {@link httpHandler} below `/troupe`. Default true, and false with a `clientSecret`. */
  readonly http?: boolean | undefined
  /** A stop waits this long for the HTTP requests in progress. Default 15,000. */
  readonly drainTimeoutMs?: number | undefined
  /** Provides the credentials for a bucket in `BACKUP_TO`, such as those of a role. Default: the `AWS_` settings. */
  readonly backupCredentials?: S3CredentialProvider | undefined
  /** Encrypts the connections between nodes, as the option of `webSocketTransport` does. Default: the `TROUPE_TLS_` settings. */
  readonly tls?: TlsOptions | undefined
  /** Lets nodes join without `TROUPE_SECRET`, as the option of `webSocketTransport` does. Default false. */
  readonly insecure?: boolean | undefined
  /** The settings. Default: `process.env`. */
  readonly env?: Environment
}

/**
 * Starts a node with a store on disk and a console, and lets an HTTP server listen. Pages connect to that server at `/troupe`,
 * and HTTP clients use the routes below that path. Without `SEEDS` or an `engine` the node runs alone, and opens no port for other nodes.
 *
 * ```ts
 * const system = await startServer({ server: createServer(app), admit, expose })
 * const rooms = entities(system, room)
 * ```
 * The settings are `HOST`, `PORT`, `ORIGIN`, `NAME`, `DATA_FOLDER`, `ZONE`, `SEEDS`, `NODE_PORT`, `ADVERTISE`, `TROUPE_SECRET`, `TROUPE_TLS_CERT`,
 * `TROUPE_TLS_KEY`, `TROUPE_TLS_CA`, `TROUPE_TLS_NAME`,
 * `CONSOLE_HOST`, `CONSOLE_PORT`, `CONSOLE_TOKEN`, `ALLOW_ACTIONS`, `BACKUP_TO`, `BACKUP_CRON`, `BACKUP_KEEP`, `AWS_ACCESS_KEY_ID`,
 * `AWS_SECRET_ACCESS_KEY`, `AWS_SESSION_TOKEN`, `AWS_REGION`, `REHEARSAL`, `KEEP_RELEASE`, `ROW_MEMORY_MIB` and `NODE_ENV`.
 *
 * The node logs a warning if a page's origin is not in `ORIGIN`, or if a proxy drops the `Upgrade` header.
 *
 * @returns rejects with {@link InvalidOptionError} for an invalid setting, and with {@link AddressInUseError} or {@link ListenError}
 */
export function startServer(options: ServerOptions): Promise<ActorSystem> {
  const starting = start(options).catch((error) => {
    throw withLostSettings(error, options?.env ?? process.env)
  })
  return mustBeAwaited('startServer', starting)
}

async function start({
  server,
  engine,
  env = process.env,
  drainTimeoutMs = 15_000,
  http,
  tls: givenTls,
  // The nodes of `startProcesses` serve a test on loopback, whose parent may connect without a secret.
  insecure = isChild() && !env.HOST && !env.ADVERTISE,
  backupCredentials,
  ...options
}: ServerOptions): Promise<ActorSystem> {
  if (server !== null && server?.listening !== false) {
    const expected =
      'an HTTP server that is not listening yet: createServer(app) with Express, app.server with Fastify, null with Next.js'
    throw new InvalidOptionError('startServer', 'server', expected, server)
  }
  if (typeof options.admit !== 'function')
    throw new InvalidOptionError('startServer', 'admit', 'a function that authenticates each client', options.admit)
  checkOptions(
    'startServer',
    { drainTimeoutMs, http },
    { drainTimeoutMs: is.number(0, Number.POSITIVE_INFINITY), http: is.boolean },
  )

  const settings = new Settings('startServer', env)
  const host = settings.host()
  const port = settings.port('PORT', 8080)
  const origins = settings.origins(port)
  const seeds = settings.seeds('NODE_PORT')
  const endpoint = settings.nodeEndpoint('NODE_PORT')
  const isAlone = seeds.length === 0 && engine === undefined
  if (isAlone && options.seeds !== undefined) {
    const expected = 'set in place of the option "seeds", with which this node would keep a store of its own'
    throw settings.invalid('SEEDS', expected, undefined)
  }
  const tls = isAlone ? null : await nodeTlsOf(settings, givenTls)
  if (!isAlone) {
    if (endpoint.port === port) throw settings.invalid('NODE_PORT', 'different from PORT', port)
    settings.checkAdvertised(endpoint, tls !== null)
  }
  const transport = webSocketTransport({
    ...(server !== null && { clients: { server } }),
    origins,
    insecure,
    ...(!isAlone && endpoint),
    ...(tls && { tls: tls.options }),
  })

  return launch({
    ...planStoredNode(settings, {
      port,
      transport,
      tls,
      endpoint,
      portSetting: 'NODE_PORT',
      seeds,
      engine,
      backupCredentials,
      options,
    }),
    start: async (system, { link }) => {
      defaultOrigins.set(system, origins)
      if (engine !== undefined && seeds.length > 0 && options.membership === undefined)
        system.log.warn(
          'SEEDS makes this node use gossip instead of the member list of its engine; set it on all nodes or on none',
        )
      if (server === null) {
        drainPortOnStop(system, port, drainTimeoutMs)
      } else {
        // An HTTP client proves no secret, so the routes would bypass `clientSecret`.
        if (http ?? options.clientSecret === undefined)
          mount(server, (url) => isOwnPath(DEFAULT_PATH, url), httpHandler(system).node)
        drainOnStop(system, server, drainTimeoutMs)
        const listen = (): Promise<unknown> => once(server.listen(port, host), 'listening')
        await internalsOf(system)
          .taskContext.start(listen)
          .catch((error) => {
            throw listenError(error, 'PORT', { host, port })
          })
      }
      const data = engine?.name ?? resolve(settings.folder(port))
      if (options.log !== false) console.log(`page: ${origins[0]}\ndata: ${data}\ndashboard: ${link}`)
    },
  })
}
