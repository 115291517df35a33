/** The server processes, each with a replica on its own disk. A child process runs `serve`. */
import { type ChildProcess, fork } from 'node:child_process'
import { once } from 'node:events'
import { join } from 'node:path'
import { createSystem } from 'troupe'
import { nodeDisk } from 'troupe/node-disk'
import { replicaGroup } from 'troupe/strategies/replication'
import { webSocketTransport } from 'troupe/transport-ws'
import { locks } from './locks.ts'

export async function serve([name = '', folder = '', port, ...seeds]: readonly string[]): Promise<void> {
  process.on('disconnect', () => process.exit())
  const transport = webSocketTransport({ port: Number(port) })
  const system = await createSystem({ name, transport, seeds, log: false })
  replicaGroup(system, locks, { disk: nodeDisk(folder) })
  process.send!(system.address)
}

export class Servers {
  readonly addresses = new Map<string, string>()
  readonly #running = new Map<string, ChildProcess>()
  readonly #module: string
  readonly #folder: string

  /** @param module the URL of a program that calls `serve` with its arguments */
  constructor(module: string, folder: string) {
    this.#module = module
    this.#folder = folder
  }

  /** A new server takes a free port, and a restarted one its former port and files. */
  async start(name: string): Promise<void> {
    const own = this.addresses.get(name)
    const port = own === undefined ? '0' : new URL(own).port
    const seeds = [...this.addresses.values()].filter((address) => address !== own)
    const child = fork(new URL(this.#module), [name, join(this.#folder, name), port, ...seeds])
    this.#running.set(name, child)
    const [answer] = await Promise.race([once(child, 'message'), once(child, 'exit')])
    if (typeof answer !== 'string') throw new Error(`the server ${name} has failed to start`)
    this.addresses.set(name, answer)
  }

  async kill(name: string): Promise<void> {
    const child = this.#running.get(name)
    if (child?.kill('SIGKILL')) await once(child, 'exit')
  }
}
