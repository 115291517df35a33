import { hostname } from 'node:os'
import type { ActorSystem, CreateSystemOptions } from '@troupe/core'
import type { Engine } from '@troupe/data'
import { webSocketTransport } from '@troupe/transport-ws'
import { type LaunchPlan, launch } from './launch.ts'
import type { S3CredentialProvider } from './s3/credentials.ts'
import { type Environment, listenError, Settings } from './settings.ts'
import { planStoredNode, type StoredNode } from './stored-node.ts'

/** Options of {@link startNode}. Those of `createSystem` replace the values from the environment. */
export interface NodeOptions extends Partial<Omit<CreateSystemOptions, 'transport'>> {
  /** Stores the data and the member list in a database, such as `postgres(pool)`. `DATA_FOLDER`, `ZONE` and `SEEDS` are then ignored. */
  readonly engine?: Engine | undefined
  /** Starts a node without a transport and without a store. It reads only `NAME`, `NODE_ENV` and the settings of the console. */
  readonly local?: boolean | undefined
  /** Provides the credentials for a bucket in `BACKUP_TO`, such as those of a role. Default: the `AWS_` settings. */
  readonly backupCredentials?: S3CredentialProvider | undefined
  /** The settings. Default: `process.env`. */
  readonly env?: Environment
}

type Plan = Omit<LaunchPlan, 'start'>

const DEFAULT_SEEDS = ['ws://127.0.0.1:7001']

/**
 * Starts a node with a store on disk and a console, and without an HTTP server. Other nodes connect to `PORT`.
 *
 * ```ts
 * const system = await startNode()
 * const accounts = entities(system, account)
 * ```
 * The settings are `HOST`, `PORT`, `NAME`, `DATA_FOLDER`, `ZONE`, `SEEDS`, `ADVERTISE`, `TROUPE_SECRET`, `CONSOLE_PORT`,
 * `CONSOLE_TOKEN`, `ALLOW_ACTIONS`, `BACKUP_TO`, `BACKUP_CRON`, `BACKUP_KEEP`, `AWS_ACCESS_KEY_ID`, `AWS_SECRET_ACCESS_KEY`,
 * `AWS_SESSION_TOKEN`, `AWS_REGION`, `REHEARSAL`, `ROW_MEMORY_MIB` and `NODE_ENV`.
 *
 * @returns rejects with {@link InvalidOptionError} for an invalid setting, and with {@link AddressInUseError} or {@link ListenError}
 */
export async function startNode({
  engine,
  local = false,
  backupCredentials,
  env = process.env,
  ...options
}: NodeOptions = {}): Promise<ActorSystem> {
  const settings = new Settings('startNode', env)
  if (typeof local !== 'boolean') throw settings.invalid('local', 'true or false', local)
  if (local && engine !== undefined) throw settings.invalid('local', 'false for a node with an engine', local)
  const plan = local ? planLocalNode(settings, options) : planMember(settings, { engine, backupCredentials, options })
  return launch({
    ...plan,
    start: (_, url) => {
      if (options.log !== false) console.log(`dashboard: ${url}`)
    },
  })
}

function planMember(settings: Settings, node: Pick<StoredNode, 'engine' | 'backupCredentials' | 'options'>): Plan {
  const { engine, options } = node
  const endpoint = settings.nodeEndpoint('PORT')
  settings.checkAdvertised(endpoint)
  return planStoredNode(settings, {
    port: endpoint.port,
    transport: webSocketTransport(endpoint),
    endpoint,
    portSetting: 'PORT',
    seeds: engine === undefined ? seedsOf(settings, options) : [],
    ...node,
  })
}

/** The seeds whose majority bootstraps the cluster. */
function seedsOf(settings: Settings, options: Partial<CreateSystemOptions>): readonly string[] {
  if (Array.isArray(options.seeds)) return options.seeds
  const seeds = settings.seeds('PORT')
  return seeds.length > 0 ? seeds : DEFAULT_SEEDS
}

function planLocalNode(settings: Settings, options: Partial<CreateSystemOptions>): Plan {
  const console = settings.console()
  return {
    system: { name: settings.name(`${hostname()}-${process.pid}`), ...options, ...settings.development() },
    console,
    explain: (error) => listenError(error, 'CONSOLE_PORT', console),
  }
}
