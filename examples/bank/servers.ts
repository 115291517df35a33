import { type ChildProcess, fork } from 'node:child_process'
import { on, once } from 'node:events'
import { mkdtempSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { type ActorSystem, createSystem } from '@troupe/core'
import { natsTransport } from '@troupe/transport-nats'
import { webSocketTransport } from '@troupe/transport-ws'
import type { ServerOptions } from './server.ts'

/** The processes of a cluster. A restart keeps the port and the folder. */
export class Servers {
  readonly folder: string = mkdtempSync(join(tmpdir(), 'troupe-bank-'))
  readonly addresses: Map<string, string> = new Map()
  /** The addresses of their consoles. */
  readonly consoles: Map<string, string> = new Map()
  readonly #program: URL | string
  readonly #env: NodeJS.ProcessEnv
  readonly #processes = new Map<string, ChildProcess>()

  /** @param program calls `serve` with the options in its first argument */
  constructor(program: URL | string, env: NodeJS.ProcessEnv = process.env) {
    this.#env = env
    this.#program = program
  }

  /** Resolves when all replicas have caught up. */
  async start(names: readonly string[]): Promise<void> {
    const ready: Promise<unknown>[] = []
    for (const name of names) {
      const port = Number(/:(\d+)$/.exec(this.addresses.get(name) ?? '')?.[1] ?? 0)
      const options: ServerOptions = {
        name,
        port,
        seeds: [...this.addresses.values()],
        folder: join(this.folder, name),
      }
      const child = fork(this.#program, [JSON.stringify(options)], { env: this.#env })
      this.#processes.set(name, child)
      child.once('exit', () => {
        if (!child.killed) throw new Error(`server ${name} has ended by itself`)
      })
      const messages = on(child, 'message')
      const [{ address, url }] = (await messages.next()).value
      this.addresses.set(name, address)
      this.consoles.set(name, url)
      ready.push(messages.next())
    }
    await Promise.all(ready)
  }

  /** Starts a client of the servers in this process. */
  client(): Promise<ActorSystem> {
    const servers = this.#env.BANK_NATS_URL
    const transport = servers === undefined ? webSocketTransport() : natsTransport({ servers })
    return createSystem({ name: 'client', role: 'client', transport, seeds: [...this.addresses.values()], log: false })
  }

  /** @param signal `SIGTERM` for a graceful stop */
  async kill(names: readonly string[], signal: NodeJS.Signals = 'SIGKILL'): Promise<void> {
    const children = names.map((name) => this.#processes.get(name)!)
    for (const child of children) child.kill(signal)
    await Promise.all(children.map((child) => once(child, 'exit')))
  }
}
