import { type ChildProcess, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { connect } from 'node:net'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import { freePort } from '@troupe/test-tools/free-port'
import { noPostgres, PostgresServer } from '@troupe/test-tools/postgres-server'
import { killAll, spawnServer } from '../replication/processes.ts'

export const PEERS = ['dbos', 'restate', 'bullmq', 'graphile'] as const
export type PeerName = (typeof PEERS)[number]

/** The server of a peer, on loopback. */
export interface PeerServer {
  /** The arguments of `peer-main.ts`. */
  readonly args: readonly string[]
  stop(): Promise<void>
}

const PACKAGES: Readonly<Record<PeerName, Readonly<Record<string, string>>>> = {
  dbos: { '@dbos-inc/dbos-sdk': '5.3.0' },
  restate: { '@restatedev/restate-server': '1.7.12', '@restatedev/restate-sdk': '1.17.2' },
  bullmq: { bullmq: '6.7.6', ioredis: '6.1.0' },
  graphile: { 'graphile-worker': '0.17.3' },
}
/** Git ignores this folder. */
const FOLDER = fileURLToPath(new URL('../dist/workflow-peers', import.meta.url))
const START_MS = 60_000

/** Installs a peer if necessary, and starts its server. @returns the reason if it cannot run here */
export async function startPeer(name: PeerName, dataFolder: string): Promise<PeerServer | string> {
  const hasRedis = (): boolean => spawnSync('redis-server', ['--version']).status === 0
  const noRedis = name === 'bullmq' && !hasRedis() ? 'needs redis-server on the path' : null
  const missing = name === 'dbos' || name === 'graphile' ? noPostgres : noRedis
  const problem = missing ?? install(PACKAGES[name], FOLDER)
  if (problem !== null) return problem
  mkdirSync(dataFolder, { recursive: true })
  const [urls, stop] = await { dbos: postgres, restate, bullmq: redis, graphile: postgres }[name](dataFolder)
  return { args: [FOLDER, name, ...urls], stop }
}

/** @returns null if the packages are installed */
export function install(versions: Readonly<Record<string, string>>, folder: string): string | null {
  const wanted = Object.entries(versions).flatMap(([name, version]) => {
    const file = join(folder, 'node_modules', name, 'package.json')
    return existsSync(file) && JSON.parse(readFileSync(file, 'utf8')).version === version ? [] : `${name}@${version}`
  })
  if (wanted.length === 0) return null
  console.error(`installing ${wanted.join(' ')} in ${folder}`)
  mkdirSync(folder, { recursive: true })
  if (!existsSync(join(folder, 'package.json'))) writeFileSync(join(folder, 'package.json'), '{"private":true}')
  const flags = ['--prefix', folder, '--ignore-scripts', '--no-audit', '--no-fund', '--save-exact']
  const { status } = spawnSync('npm', ['install', ...flags, ...wanted], { stdio: ['ignore', 'ignore', 'inherit'] })
  return status === 0 ? null : 'could not be installed'
}

type Started = readonly [urls: readonly string[], stop: () => Promise<void>]

async function postgres(): Promise<Started> {
  const server = await PostgresServer.start()
  return [[server.url], () => server.stop()]
}

async function redis(dir: string): Promise<Started> {
  const port = await freePort()
  const options = { port, bind: '127.0.0.1', dir, appendonly: 'yes', appendfsync: 'always', save: '' }
  const flags = Object.entries(options).flatMap(([option, value]) => [`--${option}`, String(value)])
  return listening(spawnServer('redis-server', flags), port, [`redis://127.0.0.1:${port}`])
}

/** Restate syncs its log by default. */
async function restate(dir: string): Promise<Started> {
  const ingress = await freePort()
  const admin = await freePort()
  const fabric = await freePort()
  const program = `@restatedev/restate-server-${process.platform}-${process.arch}/bin/restate-server`
  const env = {
    ...process.env,
    DO_NOT_TRACK: '1',
    RESTATE_DISABLE_TELEMETRY: 'true',
    RESTATE_BASE_DIR: dir,
    RESTATE_LOG_FILTER: 'error',
    RESTATE_LISTEN_MODE: 'tcp',
    RESTATE_BIND_ADDRESS: `127.0.0.1:${fabric}`,
    RESTATE_ADVERTISED_ADDRESS: `http://127.0.0.1:${fabric}`,
    RESTATE_INGRESS__BIND_ADDRESS: `127.0.0.1:${ingress}`,
    RESTATE_ADMIN__BIND_ADDRESS: `127.0.0.1:${admin}`,
  }
  const server = spawnServer(join(FOLDER, 'node_modules', program), ['--no-logo'], { cwd: dir, env })
  return listening(server, admin, [`http://127.0.0.1:${ingress}`, `http://127.0.0.1:${admin}`])
}

/** Waits until a server accepts connections. @throws {Error} if it does not */
async function listening(server: ChildProcess, port: number, urls: readonly string[]): Promise<Started> {
  const stop = (): Promise<void> => killAll([server])
  for (const endMs = performance.now() + START_MS; ; await sleep(100)) {
    const socket = connect(port, '127.0.0.1')
    try {
      await once(socket, 'connect')
      return [urls, stop]
    } catch (cause) {
      if (server.exitCode === null && performance.now() < endMs) continue
      await stop()
      throw new Error(`${server.spawnfile} does not listen on port ${port}`, { cause })
    } finally {
      socket.destroy()
    }
  }
}
