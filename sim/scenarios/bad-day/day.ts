import type { Clock } from '@troupe/core'
import type { SimulatedCluster, World } from '@troupe/testkit'
import type { Services } from './application.ts'
import type { Page } from './pages.ts'

export type Storage = 'disks' | 'engine' | 'engine with gossip'

/** A request to one counter. Its name is unique, and is the row that it appends. */
export interface Increment {
  readonly key: string
  isAcknowledged: boolean
}

/** A queue job, a workflow run or an entity job. */
export interface Work {
  readonly kind: 'queue' | 'workflow' | 'entity'
  readonly isPoison: boolean
  isAcknowledged: boolean
  /** The latest start of its handler. */
  last: { readonly process: string; readonly atMs: number } | null
  completions: number
  crashes: number
}

/** All that a run remembers outside of its machines. */
export class Day {
  readonly clock: Clock
  storage: Storage | null = null
  /** Set once the troubles are planned. Handlers need it to block their process. */
  world: World | null = null
  /** When the last fault ended; null while faults occur. */
  healedMs: number | null = null
  /** The handles of the latest process of each machine. */
  readonly services: Map<string, Services> = new Map()
  readonly pages: Map<string, Page> = new Map()
  readonly increments: Map<string, Increment> = new Map()
  readonly work: Map<string, Work> = new Map()
  /** The names of the tasks that have blocked a process. */
  readonly blocked: Set<string> = new Set()
  /** The broken laws, each with its first example. */
  readonly complaints: Map<string, string> = new Map()
  /** Ends each trouble that still lasts. */
  readonly troubles: Set<() => void> = new Set()
  #lastNumber = 0

  constructor(clock: Clock) {
    this.clock = clock
  }

  nameFor(what: string): string {
    return `${what}-${++this.#lastNumber}`
  }

  check(holds: boolean, law: string, complaint: string): void {
    if (!holds && !this.complaints.has(law)) this.complaints.set(law, complaint)
  }

  /** Runs one increment, which may fail. */
  async increment(key: string, ask: (name: string) => Promise<unknown>): Promise<void> {
    const name = this.nameFor('increment')
    const increment = { key, isAcknowledged: false }
    this.increments.set(name, increment)
    await ask(name)
    increment.isAcknowledged = true
  }
}

export const dayOf = (clock: Clock): Day => new Day(clock)

/** Undefined while no node runs. */
export function dayIn({ nodes }: SimulatedCluster): Day | undefined {
  return nodes.values().next().value?.outside(dayOf)
}
