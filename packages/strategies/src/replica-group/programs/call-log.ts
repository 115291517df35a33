// Format 1 of a replicated actor, which 0.5.0 has: the log holds calls, and each replica runs them. It must give the results of 0.5.0.
import { hash32 } from '@troupe/core'
import type { Publication } from '../outputs/feeds.ts'
import { copyOf } from '../state/copies.ts'
import { chunksOf } from '../state/graph.ts'
import { type Behaviour, type Fields, type Message, resultOf } from './behaviour.ts'
import type { CallSnapshot } from './program.ts'

/** A write in the log. */
export type Call = readonly [name: string, payload: unknown, wallMs: number]

export class CallLog {
  /** The time of the last write; 0 before the first. */
  wallMs = 0
  state: Fields = {}
  readonly #behaviour: Behaviour
  readonly #group: string
  #initialFields: readonly string[] = []
  /** Rises with each write, so that no two writes draw the same numbers. */
  #seed = 0
  /** The state of a new group in the chunks of format 2. */
  initial: readonly Uint8Array[] = chunksOf({})

  /** @param snapshot null for a new group */
  constructor(behaviour: Behaviour, group: string, snapshot: CallSnapshot | null) {
    this.#behaviour = behaviour
    this.#group = group
    const { state = {}, deleted = [], wallMs = 0, seed = 0 } = snapshot ?? {}
    this.state = state
    this.wallMs = wallMs
    this.#seed = seed
    behaviour.setUp((fields) => {
      if (snapshot === null) this.initial = chunksOf(fields)
      const defaults = copyOf(fields) as Fields
      this.#initialFields = Object.keys(defaults)
      for (const field of deleted) delete defaults[field]
      this.state = { ...defaults, ...state }
      return this.state
    }, snapshot === null)
  }

  apply([name, payload, wallMs]: Call, published: Publication[]): unknown {
    this.#seed = this.wallMs === 0 ? hash32(`${this.#group} ${wallMs}`) : (this.#seed + 1) >>> 0
    this.wallMs = Math.max(this.wallMs, wallMs, 1)
    const turn = { wallMs: this.wallMs, seedOf: () => this.#seed, alarms: null, published }
    return resultOf(this.#behaviour.call([name, payload], turn))
  }

  query(message: Message, wallMs: number, seedOf: () => number): unknown {
    this.#behaviour.checkQuery(message[0])
    return resultOf(this.#behaviour.call(message, { wallMs, seedOf, alarms: null, published: null }))
  }

  /** Raft encodes it before the next write, so it needs no copy. */
  snapshot(): CallSnapshot {
    const { state, wallMs } = this
    const deleted = this.#initialFields.filter((field) => !Object.hasOwn(state, field))
    return { state, deleted, wallMs, seed: this.#seed }
  }
}
