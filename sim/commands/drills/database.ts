import type { SimulatedNode } from '@troupe/testkit'
import { sleep } from './program.ts'

export const CONNECTIONS = 2
const SLOWDOWN = 30

/** Runs one query on the rows. */
export type Pool = <T>(query: (rows: Map<string, number>) => T) => Promise<T>

/** The application's own database, which outlives all nodes. */
export class Database {
  readonly rows: Map<string, number> = new Map()
  /** The queries that the pools of three nodes can run. */
  readonly perSecond: number
  #queryMs: number

  constructor(queryMs: number) {
    this.#queryMs = queryMs
    this.perSecond = (3 * CONNECTIONS * 1_000) / queryMs
  }

  /** @returns ends the slow time */
  slowDown(): () => void {
    this.#queryMs *= SLOWDOWN
    return () => {
      this.#queryMs /= SLOWDOWN
    }
  }

  /** As in a `pg.Pool`, queries wait for a connection in order, without a limit, and cannot be aborted. */
  poolOf(node: SimulatedNode): Pool {
    const idleAfter = Array.from({ length: CONNECTIONS }, () => Promise.resolve())
    let queries = 0
    return async (query) => {
      const connection = queries++ % CONNECTIONS
      idleAfter[connection] = idleAfter[connection]!.then(() => sleep(node, this.#queryMs))
      await idleAfter[connection]
      return query(this.rows)
    }
  }
}
