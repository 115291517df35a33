import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { setTimeout as sleep } from 'node:timers/promises'
import { freePort } from '@troupe/test-tools/free-port'
import type { NodeOptions, Requests } from './node.ts'

type Answer = { readonly id: number; readonly value?: unknown; readonly error?: string }

const PATIENT_MS = 180_000

/** A machine, whose process has the same options at each start. */
export class Machine {
  readonly options: NodeOptions
  /** Its warnings and errors. */
  readonly log: string[] = []
  /** How its process has ended by itself; null if it never has. */
  death: string | null = null
  readonly #program: string
  readonly #waiting = new Map<number, (answer: Answer) => void>()
  #process: ChildProcess | null = null
  #lastId = 0
  #isServing = false

  constructor(program: string, options: NodeOptions) {
    this.#program = program
    this.options = options
  }

  /** @param folderOf the data folder of a node, by its name */
  static async all(program: string, count: number, folderOf: (name: string) => string): Promise<Machine[]> {
    const ports: number[] = []
    while (ports.length < count) ports.push(await freePort())
    const seeds = ports.map((port) => `ws://127.0.0.1:${port}`)
    return ports.map(
      (port, i) => new Machine(program, { name: `n${i + 1}`, folder: folderOf(`n${i + 1}`), port, seeds }),
    )
  }

  get isServing(): boolean {
    return this.#isServing
  }

  start(program: string = this.#program): void {
    const args = [program, JSON.stringify(this.options)]
    const child = spawn(process.execPath, args, { stdio: ['ignore', 'ignore', 'inherit', 'ipc'] })
    this.#process = child
    child.on('message', (message: Answer | { readonly log: string }) => {
      if ('log' in message) this.log.push(message.log)
      else if (message.id === 0) this.#isServing = this.#process === child
      else this.#waiting.get(message.id)?.(message)
    })
    child.once('exit', (status, signal) => {
      if (this.#process === child) this.death = String(signal ?? status)
      this.#isServing = false
      for (const [id, settle] of this.#waiting) settle({ id, error: 'the process has ended' })
    })
  }

  async kill(): Promise<void> {
    const child = this.#process
    this.#process = null
    this.#isServing = false
    if (child?.kill('SIGKILL')) await once(child, 'exit')
  }

  async ask<K extends keyof Requests>(
    kind: K,
    ...args: Parameters<Requests[K]>
  ): Promise<Awaited<ReturnType<Requests[K]>>> {
    if (!this.#isServing) throw new Error('the process is not running')
    const id = ++this.#lastId
    const { value, error } = await new Promise<Answer>((resolve) => {
      this.#waiting.set(id, resolve)
      // If the process has ended, its `exit` event ends the request.
      this.#process!.send({ id, kind, args }, () => {})
    })
    this.#waiting.delete(id)
    if (error !== undefined) throw new Error(error)
    return value as Awaited<ReturnType<Requests[K]>>
  }
}

/** @throws after three minutes, or when a process has ended by itself */
export async function until(
  machines: readonly Machine[],
  what: string,
  isSo: () => Promise<boolean> | boolean,
  pollMs = 250,
): Promise<void> {
  for (const untilMs = performance.now() + PATIENT_MS; !(await isSo()); await sleep(pollMs)) {
    const dead = machines.find(({ death }) => death !== null)
    if (dead !== undefined) throw new Error(`${dead.options.name} has ended by itself (${dead.death})`)
    if (performance.now() > untilMs) throw new Error(`waited in vain until ${what}`)
  }
}

/** @throws as `until` does, with the defects that the nodes have reported last */
export async function untilWhole(machines: readonly Machine[]): Promise<void> {
  let defects = new Set<string>()
  const isWhole = async (): Promise<boolean> => {
    const views = machines.map((machine) => machine.ask('defects').catch((error) => [String(error)]))
    defects = new Set((await Promise.all(views)).flat())
    return defects.size === 0
  }
  await until(machines, 'all replicas are in place, and no node has a problem', isWhole).catch((error: Error) => {
    throw new Error([error.message, ...defects].join('\n  '))
  })
}

/** The latest warnings of each node, for the report of a failure. */
export function logsOf(machines: readonly Machine[]): string {
  return machines.flatMap(({ options, log }) => log.slice(-10).map((line) => `${options.name}: ${line}\n`)).join('')
}
