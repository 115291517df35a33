import { type Protocol, protocol } from '@troupe/core'

export interface NodeOptions {
  readonly name: string
  /** Null for a node without a cluster, with all states in memory. */
  readonly port: number | null
  readonly seeds: readonly string[]
  /** Null for a node without entities. */
  readonly folder: string | null
  /** True passes `spread: true`. False passes nothing, which measures the default. */
  readonly spread: boolean
}

/** `actor`, `entity` and `leased` read one target. The others use 1,000 entities. */
export type Request = 'actor' | 'entity' | 'leased' | 'get' | 'add' | 'compute' | 'transfer'

/** The counters of a process since its start. */
export interface Counters {
  readonly cpuMs: number
  readonly syncs: number
  /** Transfers that have arrived at an entity of this process. */
  readonly deposits: number
}

/** The work that the bench asks of a process, and its measurements. */
export interface Works {
  /** Waits until `nodes` nodes have their replicas, and the entities run on at least `running` nodes. */
  begin(work: { readonly nodes: number; readonly running: number }): Promise<void>
  counters(): Promise<Counters>
  /** Sends the first message to `count` entities. */
  activate(work: {
    readonly count: number
    readonly message: 'get' | 'add'
  }): Promise<{ readonly ms: number; readonly cpuMs: number; readonly rssBytes: number; readonly bytesEach: number }>
  /** Sends requests for `forMs`, with `inFlight` at a time. @returns their number */
  ask(work: { readonly what: Request; readonly forMs: number; readonly inFlight: number }): Promise<number>
  /** Writes twice to each of `count` new keys, one request at a time. @returns the median times */
  firstWrites(work: { readonly count: number }): Promise<{ readonly firstMs: number; readonly laterMs: number }>
  /** Changes a state of 900 kB until its followers have seen it. @returns the CPU time of a change, in ms */
  followed(work: { readonly followers: number; readonly changes: number }): Promise<number>
  /** Adds types of entities up to that number, and uses each once. @returns the CPU time of an idle second after that, in ms */
  idle(work: { readonly types: number; readonly idleMs: number; readonly forMs: number }): Promise<number>
  /** Sends requests to the entities of one node. @returns its name */
  outage(): Promise<string>
  /** @returns how long each of those entities gave no answer, in ms */
  outageOver(): Promise<readonly number[]>
}

export interface Count {
  add: (n: number) => number
  /** Adds 1, after 1 ms of CPU time. */
  compute: () => number
  get: () => number
  where: () => string
  transfer: (to: string) => void
  deposit: (n: number) => void
}
export const Count: Protocol<Count> = protocol<Count>('count')
