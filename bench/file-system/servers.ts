/** The clusters of the bench `file-costs`. Each has three storage processes, a gateway and a coordinator, all on loopback. */
import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdir, rename } from 'node:fs/promises'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { freePort } from '@troupe/test-tools/free-port'
import { releasedProgram } from '@troupe/test-tools/released-program'
import { killAll } from '../replication/processes.ts'

export interface Server {
  readonly pids: readonly number[]
  /** For a PUT and a GET. */
  urlOf(name: string): string
  stop(): Promise<void>
}

/** The programs of `npm run serve`, from the sources of their package. */
export const PROGRAMS: readonly string[] = ['main.ts', 'nodes/storage-process.ts', 'nodes/gateway-process.ts']

const COPIES = 3
const START_MS = 120_000

/** Bundles the programs of version 0.2.0. @returns the path of the main one */
export async function releasedServe(folder: string): Promise<string> {
  await mkdir(folder)
  for (const program of PROGRAMS) {
    const bundle = await releasedProgram(join(folder, 'packages/demo/src', program), folder, '438be059')
    await rename(bundle, join(folder, program.replace('nodes/', '').replace('.ts', '.mjs')))
  }
  return join(folder, 'main.mjs')
}

export async function startTroupe(main: string, folder: string): Promise<Server> {
  const port = await freePort()
  const args = [main, 'serve', `--data=${folder}`, `--port=${port}`, `--nodes=${COPIES}`]
  const child = spawn(process.execPath, args, { stdio: ['ignore', 'pipe', 'inherit'] })
  const exited = once(child, 'exit')
  let printed = ''
  child.stdout.on('data', (bytes: Buffer) => (printed += bytes.toString()))
  await untilReady([child], async () => printed.includes('with curl'))
  return {
    pids: [child.pid!, ...Array.from(printed.matchAll(/process (\d+)/g), ([, pid]) => Number(pid))],
    urlOf: (name) => `http://127.0.0.1:${port}/${name}`,
    async stop() {
      child.kill()
      await exited
    },
  }
}

export async function startSeaweed(folder: string): Promise<Server> {
  const children: ChildProcess[] = []
  const start = async (role: string, ...flags: readonly string[]): Promise<readonly number[]> => {
    const ports = [await freePort(), await freePort()]
    const cwd = join(folder, String(children.length))
    await mkdir(cwd, { recursive: true })
    const address = ['-ip=127.0.0.1', `-port=${ports[0]}`, `-port.grpc=${ports[1]}`]
    children.push(spawn('weed', ['-logdir=.', role, ...address, ...flags], { cwd, stdio: 'ignore' }))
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
