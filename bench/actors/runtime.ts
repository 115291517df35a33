import type { Size, WorkloadName } from './workloads.ts'

/** Runs the workload once. @returns the number of operations that its actors have counted */
export type Pass = () => number | Promise<number>

/** Starts the actors of a workload, which stay for all passes. */
export type Prepare = (size: Size) => Pass | Promise<Pass>

/** A column of the table: a way to run actors, with the workloads that it supports. */
export interface Runtime {
  readonly workloads: Partial<Record<WorkloadName, Prepare>>
  readonly idle?: Idle
}

/** Lets the harness wait until an actor reports the end of a pass. */
export class Gate {
  #open: (count: number) => void = () => {}

  /** @param start starts the actors' work */
  pass(start: () => void): Promise<number> {
    const { promise, resolve } = Promise.withResolvers<number>()
    this.#open = resolve
    start()
    return promise
  }

  /** @param count number of operations */
  open(count: number): void {
    this.#open(count)
  }
}

/** Starts idle actors in a runtime. */
export interface Idle {
  /** Creates the objects that handle messages, without actors. */
  handlers(count: number): unknown[]
  /** Starts actors with such objects. @returns an array of refs, which keeps them alive */
  actors(count: number): Promise<unknown[]>
  /** Starts `count` actors, waits until they are ready, and stops them in order. @returns the times for both, in ms */
  startAndStop?(count: number): Promise<readonly [startMs: number, stopMs: number]>
}
