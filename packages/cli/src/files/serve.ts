// `troupe files serve`: one node of a file system that spans hosts.
import { readFile } from 'node:fs/promises'
import { join } from 'node:path'
import type { ActorSystem } from '@troupe/core'
import type { Engine } from '@troupe/data'
import { postgres } from '@troupe/data/postgres'
import { COPIES, type GatewayOptions, joinFileSystem, startGateway } from '@troupe/files/internal'
import { startNode } from '@troupe/server'
import { listOf, Settings } from '@troupe/server/internal'
import type { Terminal } from '../terminal.ts'
import { collectLessOften } from './garbage-collection.ts'
import { DEFAULT_PORT, SETTINGS } from './settings.ts'

/** A stop gives running transfers as long as `startServer` gives its requests, in ms. */
const DRAIN_MS = 15_000
/** The limit of a keyspace. */
const MAX_NAME_COPIES = 9

/** `--no-gateway` and `--no-storage` turn these off. */
export interface Roles {
  readonly gateway: boolean
  readonly storage: boolean
}

/** Serves until a signal stops the node. @returns the exit status */
export async function serve(roles: Roles, terminal: Terminal): Promise<number> {
  collectLessOften()
  const { stopped } = await startFilesNode(roles, terminal)
  await stopped
  return Number(process.exitCode ?? 0)
}

export async function startFilesNode(
  roles: Roles,
  { env, out }: Pick<Terminal, 'env' | 'out'>,
): Promise<{ readonly stopped: Promise<void> }> {
  const settings = new Settings('files serve', env)
  const gateway = roles.gateway ? await gatewayOptions(settings) : null
  const database = settings.read('FILES_DATABASE_URL')
  const isAlone = !settings.has('SEEDS') && database === undefined
  const minCopies = settings.integer('FILES_MIN_COPIES', 1, COPIES) ?? (isAlone ? 1 : undefined)
  const nameCopies = settings.integer('FILES_NAME_COPIES', 1, MAX_NAME_COPIES)
  if (nameCopies !== undefined && database !== undefined)
    throw settings.invalid('FILES_NAME_COPIES', 'omitted with FILES_DATABASE_URL', nameCopies)
  const folder = roles.storage ? join(settings.folder(settings.nodeEndpoint('PORT').port), 'blocks') : undefined

  const engine = database === undefined ? undefined : await engineAt(database)
  const system = await startNode({ engine, env })
  for (const warning of settings.warningsOf('FILES_', Object.keys(SETTINGS))) system.log.warn(warning)
  const stopped = untilStopped(system)
  try {
    const files = await joinFileSystem(system, { folder, zone: settings.zone(), minCopies }, { nameCopies })
    if (folder !== undefined) out(`blocks: ${folder}`)
    if (gateway !== null) {
      const { url, close } = await startGateway(files, gateway).catch(explainListen)
      system.onStop('before-stop', 'gateway', () => close(DRAIN_MS), { timeoutMs: DRAIN_MS + 1_000 })
      out(`gateway: ${url}`)
    }
    return { stopped }
  } catch (error) {
    await system.stop()
    throw error
  }
}

function untilStopped(system: ActorSystem): Promise<void> {
  return new Promise((resolve) => {
    system.events.subscribe((event) => {
      if (event.type === 'system-stopped') resolve(system.stop())
    })
  })
}

async function gatewayOptions(settings: Settings): Promise<GatewayOptions> {
  const pem = (setting: string): Promise<string> =>
    readFile(settings.read(setting) ?? '', 'utf8').catch(({ code }: NodeJS.ErrnoException) => {
      // The value is not shown, because it may be the key itself.
      throw settings.invalid(setting, 'the path of a PEM file that this user can read', code)
    })
  // A variable that a script has failed to fill must not open the gateway.
  if (settings.isEmpty('FILES_PASSWORD')) throw settings.invalid('FILES_PASSWORD', 'a long random text, or unset', '')
  const hasTls = settings.has('FILES_TLS_CERT') || settings.has('FILES_TLS_KEY')
  return {
    host: settings.host('FILES_HOST'),
    port: settings.port('FILES_PORT', DEFAULT_PORT, 0),
    password: settings.read('FILES_PASSWORD'),
    allowedHosts: allowedHostsOf(settings),
    tls: hasTls ? { cert: await pem('FILES_TLS_CERT'), key: await pem('FILES_TLS_KEY') } : undefined,
  }
}

function allowedHostsOf(settings: Settings): readonly string[] {
  const names = listOf(settings.read('FILES_ALLOWED_HOSTS'))
  const wrong = names.find((name) => !/^[\w.-]+$/.test(name))
  if (wrong === undefined) return names
  throw settings.invalid('FILES_ALLOWED_HOSTS', 'host names without a scheme or port, such as files.test', wrong)
}

function explainListen(error: NodeJS.ErrnoException): never {
  if (error.syscall !== 'listen' && error.syscall !== 'getaddrinfo') throw error
  throw new Error(`${error.message}; change FILES_HOST or FILES_PORT, or pass --no-gateway`, { cause: error })
}

async function engineAt(connectionString: string): Promise<Engine> {
  const { default: pg } = await import('pg').catch((cause: unknown) => {
    throw new Error('FILES_DATABASE_URL needs the package pg; run "npm install pg"', { cause })
  })
  // The command may be installed anywhere.
  return postgres(new pg.Pool({ connectionString }), { project: 'troupe files' })
}
