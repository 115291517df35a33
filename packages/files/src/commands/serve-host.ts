// `troupe files serve`: one node of a file system that spans hosts.
import { readFile } from 'node:fs/promises'
import { join } from 'node:path'
import { parseArgs } from 'node:util'
import { type ActorSystem, InvalidOptionError } from '@troupe/core'
import type { Engine } from '@troupe/data'
import { postgres } from '@troupe/data/postgres'
import { startNode } from '@troupe/server'
import { type GatewayOptions, startGateway } from '../gateway/gateway.ts'
import { joinFileSystem } from '../join.ts'
import { DEFAULT_PORT } from './explain.ts'
import type { Output } from './progress.ts'

export const SERVE_USAGE: string = `usage: npx troupe files serve [--no-gateway] [--no-storage]

Starts one node of the file system. It reads the settings of every Troupe node, such as NAME, HOST, PORT, SEEDS,
DATA_FOLDER, ZONE, TROUPE_SECRET and TROUPE_TLS_CERT, and these:

  FILES_HOST, FILES_PORT          where the gateway listens; default 127.0.0.1 and ${DEFAULT_PORT}
  FILES_PASSWORD                  the password of the gateway, which it needs beyond loopback
  FILES_TLS_CERT, FILES_TLS_KEY   PEM files, for HTTPS
  FILES_MIN_COPIES                the storage nodes that a write needs; default 2, and 1 without SEEDS or a database
  FILES_DATABASE_URL              keeps the names and the member list in PostgreSQL

  --no-gateway   serve no HTTP
  --no-storage   store nothing
  --help
`

/** `FILES_GATEWAY` is for the other commands. */
const SETTINGS = /^FILES_(HOST|PORT|PASSWORD|TLS_CERT|TLS_KEY|MIN_COPIES|DATABASE_URL|GATEWAY)$/

/** Serves until a signal stops the node. @returns the exit status */
export async function serveHost(args: readonly string[], out: Output): Promise<number> {
  const flag = { type: 'boolean', default: false } as const
  const { values } = parseArgs({ args: [...args], options: { 'no-gateway': flag, 'no-storage': flag } })
  const gateway = values['no-gateway'] ? null : await gatewaySettings()
  const database = setting('FILES_DATABASE_URL')
  const minCopies = integer('FILES_MIN_COPIES', 1, 3) ?? ((setting('SEEDS') ?? database) === undefined ? 1 : undefined)
  const data = setting('DATA_FOLDER') ?? `data/${setting('PORT') ?? 7001}`
  const folder = values['no-storage'] ? undefined : join(data, 'blocks')

  const engine = database === undefined ? undefined : await engineAt(database)
  const system = await startNode({ engine, defaults: '0.3' })
  for (const name of Object.keys(process.env).filter((name) => name.startsWith('FILES_') && !SETTINGS.test(name)))
    system.log.warn(`${JSON.stringify(name)} is not a setting, and has no effect; --help lists the settings`)
  const stopped = untilStopped(system)
  try {
    const files = await joinFileSystem(system, { folder, zone: setting('ZONE'), minCopies })
    if (folder !== undefined) out.write(`blocks: ${folder}\n`)
    if (gateway !== null) {
      const { url, close } = await startGateway(files, gateway).catch(explainListen)
      system.onStop('before-stop', 'gateway', () => close())
      out.write(`gateway: ${url}\n`)
    }
  } catch (error) {
    await system.stop()
    throw error
  }
  await stopped
  return Number(process.exitCode ?? 0)
}

function untilStopped(system: ActorSystem): Promise<void> {
  return new Promise((resolve) => {
    system.events.subscribe((event) => {
      if (event.type === 'system-stopped') resolve(system.stop())
    })
  })
}

async function gatewaySettings(): Promise<GatewayOptions> {
  const hasTls = (setting('FILES_TLS_CERT') ?? setting('FILES_TLS_KEY')) !== undefined
  return {
    host: setting('FILES_HOST') ?? '127.0.0.1',
    port: integer('FILES_PORT', 0, 65_535) ?? DEFAULT_PORT,
    password: setting('FILES_PASSWORD'),
    tls: hasTls ? { cert: await pem('FILES_TLS_CERT'), key: await pem('FILES_TLS_KEY') } : undefined,
  }
}

function explainListen(error: NodeJS.ErrnoException): never {
  if (error.syscall !== 'listen' && error.syscall !== 'getaddrinfo') throw error
  throw new Error(`${error.message}; change FILES_HOST or FILES_PORT, or pass --no-gateway`, { cause: error })
}

async function engineAt(connectionString: string): Promise<Engine> {
  const { default: pg } = await import('pg').catch((cause: unknown) => {
    throw new Error('FILES_DATABASE_URL needs the package pg; run "npm install pg"', { cause })
  })
  return postgres(new pg.Pool({ connectionString }))
}

/** An empty setting counts as absent, as for `startNode`. */
function setting(name: string): string | undefined {
  return process.env[name]?.trim() || undefined
}

function integer(name: string, min: number, max: number): number | undefined {
  const text = setting(name)
  if (text === undefined) return undefined
  if (/^\d+$/.test(text) && Number(text) >= min && Number(text) <= max) return Number(text)
  throw new InvalidOptionError('files serve', name, `a whole number from ${min} to ${max}`, text)
}

function pem(name: string): Promise<string> {
  return readFile(setting(name) ?? '', 'utf8').catch(({ code }: NodeJS.ErrnoException) => {
    // The value is not shown, because it may be the key itself.
    throw new InvalidOptionError('files serve', name, 'the path of a PEM file that this user can read', code)
  })
}
