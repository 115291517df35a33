import type { AskError } from '@troupe/core'
import type { World } from '@troupe/testkit'
import type { Request } from './program.ts'

/** The observations of one request. */
export interface Entry {
  readonly request: Request
  /** The instance of the service for each time that its handler has begun it. */
  readonly runs: number[]
  /** When the press has begun to print it. */
  printedMs: number | null
  abortedMs: number | null
  /** Null while the ask is pending. */
  end: { readonly value: unknown } | { readonly error: AskError } | null
}

/** The observations of one program in one place. It is outside of all machines. */
export class Journal {
  readonly world: World
  readonly entries: Map<string, Entry> = new Map()
  /** The number of handler calls for each tell that has returned true. */
  readonly tells: Map<number, number> = new Map()
  /** The number of tells that have returned false. */
  rejectedTells = 0
  deadTells = 0
  instances = 0
  cleanUps = 0
  hasStopped = false

  constructor(world: World) {
    this.world = world
  }

  entryOf({ mark }: Request): Entry {
    return this.entries.get(mark)!
  }
}
