import { hostname } from 'node:os'
import type { ActorSystem, CreateSystemOptions } from '@troupe/core'
import { mustBeAwaited } from '@troupe/core/internal/operations'
import type { Engine } from '@troupe/data'
import { type TlsOptions, webSocketTransport } from '@troupe/transport-ws'
import { type LaunchPlan, launch } from './launch.ts'
import { isChild } from './processes/child.ts'
import type { S3CredentialProvider } from './s3/credentials.ts'
import { withLostSettings } from './setting-warnings.ts'
import { type Environment, listenError, Settings } from './settings.ts'
import { planStoredNode, type StoredNode } from './stored-node.ts'
import { nodeTlsOf } from './tls-files.ts'

/** Options of {@link startNode}. Those of `createSystem` replace the values from the environment. */
export interface NodeOptions extends Partial<Omit<CreateSystemOptions, 'transport'>> {
  /** Stores the data and the member list in a database, such as `postgres(pool)`. `DATA_FOLDER`, `ZONE` and `SEEDS` are then ignored. */
  readonly engine?: Engine | undefined
  /** Starts a node without a transport and without a store. It reads only `NAME`, `NODE_ENV` and the settings of the console. */
  readonly local?: boolean | undefined
  /** Provides the credentials for a bucket in `BACKUP_TO`, such as those of a role. Default: the `AWS_` settings. */
  readonly backupCredentials?: S3CredentialProvider | undefined
  /** Encrypts the connections between nodes, as the option of `webSocketTransport` does. Default: the `TROUPE_TLS_` settings. */
  readonly tls?: TlsOptions | undefined
  /** Lets nodes join without `TROUPE_SECRET`, as the option of `webSocketTransport` does. Default false. */
  readonly insecure?: boolean | undefined
  /** The settings. Default: `process.env`. */
  readonly env?: Environment
}

type Plan = Omit<LaunchPlan, 'start'>
type MemberOptions = Pick<StoredNode, 'engine' | 'backupCredentials' | 'options'> &
  Pick<NodeOptions, 'tls' | 'insecure'>

/**
 * Starts a node with a store on disk and a console, and without an HTTP server. Other nodes connect to `PORT`.
 * Without `SEEDS` or an `engine`, the node dials nobody, and runs alone.
 *
 * ```ts
 * const system = await startNode()
 * const accounts = entities(system, account)
 * ```
 * The settings are `HOST`, `PORT`, `NAME`, `DATA_FOLDER`, `ZONE`, `SEEDS`, `ADVERTISE`, `TROUPE_SECRET`, `TROUPE_TLS_CERT`,
 * `TROUPE_TLS_KEY`, `TROUPE_TLS_CA`, `TROUPE_TLS_NAME`, `CONSOLE_HOST`, `CONSOLE_PORT`,
 * `CONSOLE_TOKEN`, `ALLOW_ACTIONS`, `BACKUP_TO`, `BACKUP_CRON`, `BACKUP_KEEP`, `AWS_ACCESS_KEY_ID`, `AWS_SECRET_ACCESS_KEY`,
 * `AWS_SESSION_TOKEN`, `AWS_REGION`, `REHEARSAL`, `KEEP_RELEASE`, `ROW_MEMORY_MIB` and `NODE_ENV`.
 *
 * @returns rejects with {@link InvalidOptionError} for an invalid setting, and with {@link AddressInUseError} or {@link ListenError}
 */
export function startNode(options: NodeOptions = {}): Promise<ActorSystem> {
  const starting = start(options).catch((error) => {
    throw withLostSettings(error, options?.env ?? process.env)
  })
  return mustBeAwaited('startNode', starting)
}

async function start({
  engine,
  local = false,
  tls,
  insecure,
  backupCredentials,
  env = process.env,
  ...options
}: NodeOptions): Promise<ActorSystem> {
  const settings = new Settings('startNode', env)
  if (typeof local !== 'boolean') throw settings.invalid('local', 'true or false', local)
  if (local && engine !== undefined) throw settings.invalid('local', 'false for a node with an engine', local)
  const plan = local
    ? planLocalNode(settings, options)
    : await planMember(settings, { engine, backupCredentials, tls, insecure, options })
  return launch({
    ...plan,
    start: (_, { link }) => {
      if (options.log !== false) console.log(`dashboard: ${link}`)
    },
  })
}

async function planMember(
  settings: Settings,
  { tls: givenTls, insecure = false, ...node }: MemberOptions,
): Promise<Plan> {
  const { engine, options } = node
  // `startProcesses` gives each program a port for HTTP and one for the node, whichever function it calls.
  const portSetting = isChild() && settings.has('NODE_PORT') ? 'NODE_PORT' : 'PORT'
  const endpoint = settings.nodeEndpoint(portSetting)
  const tls = await nodeTlsOf(settings, givenTls)
  settings.checkAdvertised(endpoint, tls !== null)
  return planStoredNode(settings, {
    port: endpoint.port,
    transport: webSocketTransport({ ...endpoint, insecure, ...(tls && { tls: tls.options }) }),
    tls,
    endpoint,
    portSetting,
    seeds: engine === undefined ? seedsOf(settings, options) : [],
    ...node,
    // A node that runs alone is a member too, so that nodes which list it can join.
    options: { ...(engine === undefined && { membership: true }), ...options },
  })
}

/** The seeds whose majority bootstraps the cluster. */
function seedsOf(settings: Settings, options: Partial<CreateSystemOptions>): readonly string[] {
  return Array.isArray(options.seeds) ? options.seeds : settings.seeds('PORT')
}

function planLocalNode(settings: Settings, options: Partial<CreateSystemOptions>): Plan {
  // The program may call `store` itself, and would then run a rehearsal for real, or make no backups.
  const unused = settings.isRehearsal() ? 'REHEARSAL' : settings.has('BACKUP_TO') ? 'BACKUP_TO' : null
  if (unused !== null) throw settings.invalid('local', `false, because ${unused} needs the store of the node`, true)
  const console = settings.console()
  return {
    system: { name: settings.name(`${hostname()}-${process.pid}`), ...settings.development(), ...options },
    warnings: settings.warnings(),
    console,
    explain: (error) => listenError(error, 'CONSOLE_PORT', console),
  }
}
