import { execFile, spawn, spawnSync } from 'node:child_process'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { promisify } from 'node:util'
import { freePort } from './free-port.ts'

export const hasRedis: boolean = spawnSync('redis-server', ['--version']).status === 0

export interface RedisServer {
  readonly host: string
  readonly port: number
  /** Runs a command with `redis-cli`. */
  call(...words: (string | number)[]): Promise<string>
  stop(): void
}

const HOST = '127.0.0.1'
const SLOTS = 16_384

/** Starts a server without persistence. */
export async function startRedis(...options: string[]): Promise<RedisServer> {
  const port = await freePort()
  const folder = mkdtempSync(join(tmpdir(), 'troupe-redis-'))
  const child = spawn('redis-server', ['--bind', HOST, '--port', `${port}`, '--save', '', '--dir', folder, ...options])
  await new Promise<void>((resolve, reject) => {
    let log = ''
    child.on('error', reject).on('exit', () => reject(new Error(`redis-server has ended: ${log}`)))
    child.stdout.on('data', (text) => {
      log += text
      if (/ready to accept/i.test(log)) resolve()
    })
  })
  return {
    host: HOST,
    port,
    async call(...words) {
      const { stdout } = await promisify(execFile)('redis-cli', ['-e', '-h', HOST, '-p', port, ...words].map(String))
      return stdout.trim()
    },
    stop() {
      child.kill('SIGKILL')
      rmSync(folder, { recursive: true, force: true })
    },
  }
}

/** Starts a Redis Cluster of three masters. It needs Redis 7. */
export async function startRedisCluster(): Promise<RedisServer[]> {
  const masters: RedisServer[] = []
  try {
    for (let i = 0; i < 3; i++) {
      const busPort = await freePort()
      const master = await startRedis('--cluster-enabled', 'yes', '--cluster-port', `${busPort}`)
      masters.push(master)
      await master.call('CLUSTER', 'SET-CONFIG-EPOCH', i + 1)
      await master.call('CLUSTER', 'ADDSLOTSRANGE', Math.floor((i * SLOTS) / 3), Math.floor(((i + 1) * SLOTS) / 3) - 1)
      for (const other of masters.slice(0, i)) await other.call('CLUSTER', 'MEET', HOST, master.port, busPort)
    }
    for (const master of masters)
      while (!(await master.call('CLUSTER', 'INFO')).includes('cluster_state:ok')) await sleep(300)
    return masters
  } catch (error) {
    for (const master of masters) master.stop()
    throw error
  }
}

/** Adds a replica of one master, which takes over about 2 s after that has crashed. */
export async function addRedisReplica(masters: readonly RedisServer[], master: RedisServer): Promise<RedisServer> {
  const busPort = await freePort()
  const replica = await startRedis('--cluster-enabled', 'yes', '--cluster-port', `${busPort}`)
  for (const each of [...masters, replica])
    await each.call('CONFIG', 'SET', 'cluster-node-timeout', 1_500, 'repl-diskless-sync-delay', 0)
  await master.call('CLUSTER', 'MEET', HOST, replica.port, busPort)
  const masterId = await master.call('CLUSTER', 'MYID')
  while (!(await replica.call('CLUSTER', 'NODES')).includes(masterId)) await sleep(100)
  await replica.call('CLUSTER', 'REPLICATE', masterId)
  while (!(await replica.call('INFO', 'replication')).includes('master_link_status:up')) await sleep(100)
  for (const each of masters) while ((await each.call('CLUSTER', 'REPLICAS', masterId)) === '') await sleep(100)
  return replica
}
