import { hostname } from 'node:os'
import type { CreateSystemOptions } from '@troupe/core'
import { HAS_STATED_SEEDS } from '@troupe/core/internal/network'
import { nodeDisk } from '@troupe/core/node-disk'
import { type Engine, store } from '@troupe/data'
import type { WebSocketTransport } from '@troupe/transport-ws'
import { startBackups } from './backups.ts'
import { checkFormerFolders, checkNamedFolders } from './former-folders.ts'
import type { LaunchPlan } from './launch.ts'
import type { S3CredentialProvider } from './s3/credentials.ts'
import { type Endpoint, listenError, type Settings } from './settings.ts'
import { followTlsFiles, type NodeTls } from './tls-files.ts'

/** The values in which the nodes of `startServer` and `startNode` differ. */
export interface StoredNode {
  /** The value of `PORT`, which is part of the default name and folder. */
  readonly port: number
  readonly transport: WebSocketTransport
  readonly tls: NodeTls | null
  /** The endpoint for other nodes, and the setting of its port. */
  readonly endpoint: Endpoint
  readonly portSetting: string
  readonly seeds: readonly string[]
  readonly engine: Engine | undefined
  readonly backupCredentials: S3CredentialProvider | undefined
  /** These replace the values from the settings. */
  readonly options: Partial<CreateSystemOptions>
}

/** Plans the start of a node with a store, which is on disk or in an engine. */
export function planStoredNode(settings: Settings, node: StoredNode): Omit<LaunchPlan, 'start'> {
  const { port, transport, tls, endpoint, portSetting, seeds, engine, options } = node
  if (engine !== undefined && engine?.membership === undefined)
    throw settings.invalid('engine', 'an engine, such as postgres(pool)', typeof engine)
  if (engine === undefined) {
    settings.checkMeant('DATA_FOLDER', `. If this node has kept its data in ${settings.folder(port)}, name that folder`)
    if (options.seeds === undefined) settings.checkMeant('SEEDS')
  }
  const secret = settings.secret()
  const needsSecret = transport.needsSecret || (transport.isUnguarded && options.admit !== undefined)
  if (needsSecret && (options.secret ?? secret) === undefined) throw settings.missingSecret(portSetting)
  const console = settings.console()
  const rehearsal = settings.isRehearsal()
  const keepRelease = settings.keptRelease()
  const backups = settings.backups(node.backupCredentials)
  return {
    system: {
      name: settings.name(`${hostname()}-${port}`),
      transport,
      ...(engine !== undefined && { membership: engine.membership }),
      ...(seeds.length > 0 && { seeds, membership: true }),
      ...{ [HAS_STATED_SEEDS]: true },
      ...(secret !== undefined && { secret }),
      ...settings.development(),
      ...options,
    },
    warnings: [...settings.warnings(), ...membershipWarnings(node)],
    prepare: async (system) => {
      if (engine === undefined && !settings.has('DATA_FOLDER')) {
        await checkNamedFolders(settings, settings.folder(port))
        await checkFormerFolders(system, settings, settings.folder(port), seeds)
      }
      const place =
        engine === undefined
          ? { disk: nodeDisk(settings.folder(port)), zone: settings.zone(), ...settings.rowMemory() }
          : { engine }
      store(system, { ...place, rehearsal, keepRelease })
      if (backups !== null) await startBackups(system, settings, backups)
      if (tls !== null) followTlsFiles(system, settings, tls, transport)
      const plain = tls === null ? undefined : seeds.find((seed) => seed.startsWith('ws://'))
      if (plain !== undefined)
        system.log.warn(`this node has TLS, but dials the seed ${plain} without it; write wss://`)
      const unused = settings.unusedBackupSetting()
      if (unused !== undefined) system.log.warn(`${unused} is set, but this node makes no backups; also set BACKUP_TO`)
    },
    console,
    explain: (error, part) =>
      part === 'system' ? listenError(error, portSetting, endpoint) : listenError(error, 'CONSOLE_PORT', console),
  }
}

/** The option `membership` replaces the whole planned one. A merge would change the rules that running members compare. */
function membershipWarnings({ engine, seeds, options }: StoredNode): readonly string[] {
  const { membership } = options
  if (!('membership' in options) || membership === false) return []
  const given = typeof membership === 'object' ? { ...membership } : {}
  if ('table' in given) return []
  const replaces = 'the option "membership" replaces'
  if (engine !== undefined && seeds.length === 0 && options.seeds === undefined)
    return [
      `${replaces} the member list of the engine, so this node finds no others; begin it with { ...engine.membership }`,
    ]
  if (seeds.length === 0 || membership !== undefined) return []
  return [`${replaces} the member list of SEEDS, so this node is no member; omit that option`]
}
