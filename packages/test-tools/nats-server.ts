import { type ChildProcess, spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { setTimeout as sleep } from 'node:timers/promises'
import { freePort } from './free-port.ts'

/** Debian installs the server in a folder that is not on the path of ordinary users. */
const PROGRAM = ['nats-server', '/usr/sbin/nats-server'].find((name) => spawnSync(name, ['--version']).status === 0)

export const hasNatsServer: boolean = PROGRAM !== undefined

/** A real nats-server on loopback, for tests and benches. */
export class NatsServer {
  readonly port: number
  readonly url: string
  /** The lines that the server has logged. */
  readonly log: string[] = []
  #process: ChildProcess | null = null
  #folder = ''

  private constructor(port: number) {
    this.port = port
    this.url = `nats://127.0.0.1:${port}`
  }

  /** @see {@link NatsServer.restart} for the arguments */
  static async start(config = '', files: Readonly<Record<string, string>> = {}): Promise<NatsServer> {
    const server = new NatsServer(await freePort())
    await server.restart(config, files)
    return server
  }

  /**
   * Kills the server if it runs, and starts it on the same port.
   *
   * @param config lines of its configuration file
   * @param files the contents of files that `config` names
   */
  async restart(config = '', files: Readonly<Record<string, string>> = {}): Promise<void> {
    await this.kill()
    const cwd = mkdtempSync(join(tmpdir(), 'troupe-nats-'))
    for (const [name, text] of Object.entries({ ...files, 'nats.conf': `listen: 127.0.0.1:${this.port}\n${config}\n` }))
      writeFileSync(join(cwd, name), text)
    const child = spawn(PROGRAM ?? 'nats-server', ['-c', join(cwd, 'nats.conf')], {
      cwd,
      stdio: ['ignore', 'ignore', 'pipe'],
    })
    this.#process = child
    this.#folder = cwd
    await new Promise<void>((resolve, reject) => {
      createInterface(child.stderr).on('line', (line) => {
        this.log.push(line)
        if (line.includes('Server is ready')) resolve()
      })
      child.once('error', reject)
      child.once('close', () => reject(new Error(`nats-server has ended:\n${this.log.join('\n')}`)))
    }).finally(() => rmSync(cwd, { recursive: true, force: true }))
  }

  /** Replaces the configuration of the running server, which keeps its connections. */
  async reload(config: string): Promise<void> {
    const reloads = (): number => this.log.filter((line) => line.includes('Reloaded server configuration')).length
    const before = reloads()
    mkdirSync(this.#folder)
    writeFileSync(join(this.#folder, 'nats.conf'), `listen: 127.0.0.1:${this.port}\n${config}\n`)
    this.#process?.kill('SIGHUP')
    while (reloads() === before) await sleep(10)
    rmSync(this.#folder, { recursive: true, force: true })
  }

  /** Stops the process with its connections open, like a machine that has lost its network. */
  freeze(): void {
    this.#process?.kill('SIGSTOP')
  }

  async kill(): Promise<void> {
    const child = this.#process
    this.#process = null
    if (child?.kill('SIGKILL')) await once(child, 'exit')
  }
}
