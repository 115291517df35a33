import type { Deferred } from '@troupe/core'
import { type Acknowledgements, settle } from './acknowledgements.ts'
import type { Entry, EntryId } from './core/raft-log.ts'
import { LeaderLostError } from './errors.ts'
import type { Command, Outcome } from './sessions.ts'

/** A write of a session, with the effect that a runner has made of it. */
export type RunCommand = Extract<Command, { readonly length: 5 }>

/** The asks that wait for an entry. */
interface Proposed {
  readonly term: number
  /** Names the request across its attempts; null if it is not repeated. */
  readonly request: string | null
  readonly replies: Deferred<unknown>[]
  /** The content of the entry, if a runner has made it. */
  readonly run: RunCommand | null
}

/** Begins the name of a request that opens a session. */
export const OPENING = 'open '
/** The latest sessions that are remembered by the name of their request. */
const MAX_OPENED = 64

/**
 * The entries that this member has proposed as the leader, until they are applied. A request that is repeated meanwhile waits for the
 * same entry: a slow commit is acknowledged late, and is in the log once.
 */
export class Proposals {
  readonly #id: string
  readonly #acknowledgements: Acknowledgements
  readonly #byIndex = new Map<number, Proposed>()
  readonly #byRequest = new Map<string, Proposed>()
  readonly #opened = new Map<string, Outcome>()

  /** @param id of the member */
  constructor(id: string, acknowledgements: Acknowledgements) {
    this.#id = id
    this.#acknowledgements = acknowledgements
  }

  add(
    { term, index }: EntryId,
    reply: Deferred<unknown>,
    request: string | null = null,
    run: RunCommand | null = null,
  ): void {
    // Another leader may have replaced an entry at this index.
    this.#take(index)
    const proposed = { term, request, replies: [reply], run }
    this.#byIndex.set(index, proposed)
    if (request !== null) this.#byRequest.set(request, proposed)
  }

  /** The asks that wait for the entry of a request. An entry of an earlier term does not count: it may have been replaced. */
  repliesOf(request: string, term: number): Deferred<unknown>[] | undefined {
    const proposed = this.#byRequest.get(request)
    return proposed?.term === term ? proposed.replies : undefined
  }

  /** The content of an entry that this member's runner has made; null for any other entry. */
  runOf({ term, index }: EntryId): RunCommand | null {
    const proposed = this.#byIndex.get(index)
    return proposed?.term === term ? proposed.run : null
  }

  /** The outcome of a recent request for a session. */
  openedBy(request: string): Outcome | undefined {
    return this.#opened.get(request)
  }

  applied(entry: Entry, outcome: Outcome): void {
    const proposed = this.#take(entry.index)
    if (proposed === undefined) return
    const { term, request, replies } = proposed
    // The entry of another leader has taken its place, so this one will never be applied.
    const valid =
      term === entry.term ? outcome : { error: new LeaderLostError(this.#id, 'the operation was committed') }
    if (request === null) return void settle(replies[0]!, valid)
    const opensSession = request.startsWith(OPENING)
    for (const reply of replies)
      this.#acknowledgements.give({ reply, outcome: valid, index: entry.index, opensSession })
    if (valid !== outcome || !opensSession) return
    if (this.#opened.set(request, outcome).size > MAX_OPENED) this.#opened.delete(this.#opened.keys().next().value!)
  }

  /** A snapshot does not tell whether it includes these entries: their asks time out, with an unknown outcome. */
  forgetUpTo(applied: number): void {
    for (const index of this.#byIndex.keys()) if (index <= applied) this.#take(index)
  }

  #take(index: number): Proposed | undefined {
    const proposed = this.#byIndex.get(index)
    if (proposed === undefined) return undefined
    this.#byIndex.delete(index)
    const { request } = proposed
    if (request !== null && this.#byRequest.get(request) === proposed) this.#byRequest.delete(request)
    return proposed
  }
}
