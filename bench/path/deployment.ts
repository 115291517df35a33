import type { ChildProcess } from 'node:child_process'
import { once } from 'node:events'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { freePort } from '@troupe/test-tools/free-port'
import type { Bundle } from '../bundle.ts'
import { answerOf, start } from '../replication/processes.ts'
import type { Calls, Counts } from './counts.ts'
import type { Command, Load, Program } from './process-main.ts'

/** Moleculer is installed apart from the peers of `workflows`, because npm refuses it beside their version of ioredis. */
export const FOLDER: string = fileURLToPath(new URL('../dist/path-peers', import.meta.url))

/** Until then, the optimizing compiler takes a quarter of the CPU time. */
const WARM_UP = { requests: 20_000, cpuUs: 10e6 }

export interface Sample {
  readonly count: number
  /** The CPU time of all processes, per request. */
  readonly cpuUs: number
  readonly perSecond: number
}

/** The processes of one contestant. The last one sends the requests. The CPU time of the role `load` does not count. */
export class Deployment {
  readonly #processes = new Map<string, ChildProcess>()

  async start({ dir }: Bundle, program: Program, roles: readonly string[]): Promise<void> {
    const ports: Record<string, number> = {}
    for (const role of roles) ports[role] = await freePort()
    for (const role of roles)
      this.#processes.set(role, await start(join(dir, 'process-main.js'), program, role, JSON.stringify(ports), FOLDER))
  }

  async fill(load: Load): Promise<void> {
    await ask(this.#caller, { fill: load })
  }

  /** Runs a load up to either limit of {@link WARM_UP}. */
  async warmUp(load: Load): Promise<void> {
    let { requests, cpuUs } = WARM_UP
    while (requests > 0 && cpuUs > 0) {
      const sample = await this.measure(load, 250)
      requests -= sample.count
      cpuUs -= sample.count * sample.cpuUs
    }
  }

  async measure(load: Load, forMs: number): Promise<Sample> {
    const beforeUs = await this.#cpuUs()
    const { count, perSecond } = await ask<{ count: number; perSecond: number }>(this.#caller, { run: load, forMs })
    return { count, cpuUs: ((await this.#cpuUs()) - beforeUs) / count, perSecond }
  }

  /** Runs a load, and divides the counts of each role by the requests. @returns figures such as `messages in nodes` */
  async count(what: 'counts' | 'calls', load: Load, forMs: number): Promise<Record<string, number>> {
    const before = await this.#counted(what)
    const { count } = await ask<{ count: number }>(this.#caller, { run: load, forMs })
    const after = await this.#counted(what)
    // The counts of calls start again each time.
    const grown = (name: string): number => after.get(name)! - (what === 'calls' ? 0 : before.get(name)!)
    return Object.fromEntries(after.keys().map((name) => [name, grown(name) / count]))
  }

  /** Lets the processes exit by themselves, so that a profiler can write its results. */
  async stop(): Promise<void> {
    const running = [...this.#processes.values()].filter(({ connected }) => connected)
    for (const child of running) child.disconnect()
    await Promise.all(running.map((child) => once(child, 'exit')))
  }

  get #caller(): ChildProcess {
    return [...this.#processes.values()].at(-1)!
  }

  async #counted(what: 'counts' | 'calls'): Promise<Map<string, number>> {
    const sums = new Map<string, number>()
    for (const [role, child] of this.#processes) {
      const part = role === 'caller' ? 'caller' : role.startsWith('node') ? 'nodes' : 'replicas'
      for (const [figure, count] of Object.entries(await ask<Counts | Calls>(child, what)))
        for (const name of [figure, `${figure} in ${part}`]) sums.set(name, (sums.get(name) ?? 0) + count)
    }
    return sums
  }

  async #cpuUs(): Promise<number> {
    let sum = 0
    for (const [role, child] of this.#processes) if (role !== 'load') sum += await ask<number>(child, 'cpu')
    return sum
  }
}

function ask<T>(child: ChildProcess, command: Command): Promise<T> {
  child.send(command)
  return answerOf(child)
}
