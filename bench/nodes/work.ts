import { type Actor, actor, protocol } from '@troupe/core'
import { type Engine, type Entity, entity } from '@troupe/data'
import { membershipOf } from '../../packages/data/src/engine/breakers.ts'

/** The figures of one cluster. Rates are per node and second while the cluster is idle. */
export interface Figures {
  readonly nodes: number
  /** Frames sent, on average and by the busiest node. */
  readonly messages: number
  readonly mostMessages: number
  readonly queries: number
  /** Rows in the answers to those queries. */
  readonly rows: number
  /** The open links of the idle node with most. */
  readonly links: number
  /** The number of nodes that run entities. */
  readonly hosts: number
  /** The time until entities have answered every node: after the start, after a tenth of the nodes was killed, and after as many joined. */
  readonly startMs: number
  readonly failoverMs: number
  readonly joinMs: number
  /** The connections of all nodes to a real database: while they are idle, and the maximum of the whole run. */
  readonly connections?: { readonly idle: number; readonly peak: number }
}

export interface Counter {
  add: () => number
  get: () => number
  where: () => string
}

export const KEYS: readonly string[] = Array.from({ length: 200 }, (_, i) => `${i}`)

/** @param node the name of the node that runs it */
export function counterOn(node: string): Entity<Counter> {
  return entity(protocol<Counter>('counter'), (ctx) => {
    const state = ctx.state({ n: 0 })
    return { add: () => ++state.n, get: () => state.n, where: () => node }
  })
}

export const desk: Actor<{ ping: () => void }> = actor(protocol<{ ping: () => void }>('desk'), () => ({ ping() {} }))

/** Counts the queries of engines, and the rows in their answers. */
export class Queries {
  queries = 0
  rows = 0

  reset(): void {
    this.queries = this.rows = 0
  }

  counted(engine: Engine): Engine {
    const count = (answer: unknown): unknown => {
      this.queries++
      for (const field of Object.values(answer ?? {})) if (Array.isArray(field)) this.rows += field.flat().length
      return answer
    }
    return {
      name: engine.name,
      leaseMs: engine.leaseMs,
      timeoutMs: engine.timeoutMs,
      connections: engine.connections,
      get membership() {
        return membershipOf(this)
      },
      connect: (system) =>
        new Proxy(engine.connect(system), {
          get:
            (database, name) =>
            (...values: readonly unknown[]) =>
              Reflect.get(database, name)?.apply(database, values)?.then(count),
        }),
    }
  }
}

/** The commands of a real node. */
export interface Commands {
  /** Adds to every key. @returns the number of increments */
  add(): Promise<number>
  get(): Promise<readonly number[]>
  where(): Promise<readonly string[]>
  /** The number of nodes in the status. */
  listed(): Promise<number>
  /** The counts since the last call, and the open links. */
  counts(): Promise<Readonly<Record<'frames' | 'queries' | 'rows' | 'links', number>>>
}

/** Longer than links stay open without a message. */
export const SETTLE_MS = 35_000
export const IDLE_MS = 10_000

export function sum(numbers: Iterable<number>): number {
  return [...numbers].reduce((a, b) => a + b, 0)
}
