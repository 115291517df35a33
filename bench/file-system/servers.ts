/** The clusters of the bench `file-costs`. Each has three storage processes and a gateway on loopback, and SeaweedFS also a master. */
import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdir } from 'node:fs/promises'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { freePort } from '@troupe/test-tools/free-port'
import { releasedProgram } from '@troupe/test-tools/released-program'
import type { FileSystemStatus } from '../../packages/files/src/index.ts'
import { killAll } from '../replication/processes.ts'

export interface Server {
  readonly pids: readonly number[]
  /** For a PUT and a GET. */
  urlOf(name: string): string
  stop(): Promise<void>
}

const COPIES = 3
const START_MS = 120_000

/**
 * Starts three storage nodes with `troupe files serve`.
 *
 * @param command the path of the executable
 * @param layout whether a fourth node is the gateway, or one of the three hosts
 */
export async function startTroupe(
  command: string,
  folder: string,
  layout: 'gateway' | 'hosts' = 'gateway',
): Promise<Server> {
  const url = new URL(`http://127.0.0.1:${await freePort()}`)
  const ports = await Promise.all(Array.from({ length: layout === 'hosts' ? COPIES : COPIES + 1 }, freePort))
  const SEEDS = ports.map((port) => `ws://127.0.0.1:${port}`).join()
  const children = ports.map((port, i) => {
    const env = { NAME: `n${i}`, PORT: String(port), SEEDS, DATA_FOLDER: join(folder, `n${i}`), FILES_PORT: url.port }
    const flags = [...(i < ports.length - 1 ? ['--no-gateway'] : []), ...(i < COPIES ? [] : ['--no-storage'])]
    return spawn(process.execPath, [command, 'files', 'serve', ...flags], {
      env,
      stdio: ['ignore', 'ignore', 'inherit'],
    })
  })
  await untilReady(children, async () => {
    const { isWhole, nodes } = (await (await fetch(`${url}?cluster`)).json()) as FileSystemStatus
    return isWhole && nodes.length === COPIES
  })
  return { pids: children.map(({ pid }) => pid!), urlOf: (name) => `${url}${name}`, stop: () => killAll(children) }
}

/** Bundles the executable of the last release. @returns its path */
export function releasedCommand(folder: string): Promise<string> {
  return releasedProgram(join(folder, 'packages/cli/src/command.ts'), folder)
}

export async function startSeaweed(folder: string): Promise<Server> {
  const children: ChildProcess[] = []
  const start = async (role: string, ...flags: readonly string[]): Promise<readonly number[]> => {
    const ports = [await freePort(), await freePort()]
    const cwd = join(folder, String(children.length))
    await mkdir(cwd, { recursive: true })
    const address = ['-ip=127.0.0.1', `-port=${ports[0]}`, `-port.grpc=${ports[1]}`]
    children.push(spawn('weed', ['-logdir=.', role, ...address, ...flags], { cwd, stdio: 'ignore' }))
    // Without `weed`, this rejects, and the other clusters are stopped.
    await once(children.at(-1)!, 'spawn')
    return ports
  }
  const ports = await start(
    'master',
    '-mdir=.',
    '-peers=none',
    '-telemetry=false',
    `-defaultReplication=00${COPIES - 1}`,
  )
  const master = `-master=127.0.0.1:${ports.join('.')}`
  for (let i = 0; i < COPIES; i++) await start('volume', master, '-dir=.')
  const [port] = await start('filer', master, '-localSocket=filer.sock')
  const urlOf = (name: string): string => `http://127.0.0.1:${port}/${name}?fsync=true`
  await untilReady(children, async () => (await fetch(urlOf('ready'), { method: 'PUT', body: 'ready' })).ok)
  return { pids: children.map(({ pid }) => pid!), urlOf, stop: () => killAll(children) }
}

async function untilReady(children: readonly ChildProcess[], isReady: () => Promise<boolean>): Promise<void> {
  const deadlineMs = performance.now() + START_MS
  let cause: unknown
  const failed = (error: unknown): false => {
    cause = error
    return false
  }
  while (!(await isReady().catch(failed))) {
    const ended = children.find(({ exitCode }) => exitCode !== null)
    if (ended !== undefined || performance.now() > deadlineMs) {
      await killAll(children)
      throw new Error(`${(ended ?? children[0]!).spawnargs.join(' ')} has not started`, { cause })
    }
    await sleep(200)
  }
}
