/*
 * A handler runs again after a failover, and that of a durable message or an alarm also after a failure. Its asks to entities must not
 * take effect again. So each gets an id, from the identity of the handled message and the ask's number among those with its target and
 * name. Every run derives the same ids.
 */
import { AskError } from '@troupe/core'
import { attached, isReplied } from '@troupe/core/internal/kernel'
import { derivedId } from '../format/request-ids.ts'

/** The numbers of asks, by the path of their target and their name. */
export type AskCounts = ReadonlyMap<string, number>

/** A message that a handler may get again. */
export interface Repeatable {
  /** The same for each copy of the message, and different for all other messages to its entity. Null if it is never repeated. */
  readonly identity: string | null
  /** Whether it may be repeated more than a few minutes later. */
  readonly isLasting: boolean
  /** The asks of its turns that have stashed it. */
  readonly stashedAsks: AskCounts | null
  readonly hasOutcome: boolean
  readonly activation: { readonly path: string }
}

export interface AskedEntity {
  readonly path: string
  /** See `freeIdsIfTakenBack`. It resolves also if the entity does not answer. */
  reportThrow(ids: readonly string[]): Promise<void>
}

/** One call of a handler, with all that it awaits or starts. It is attached to that work. */
export class HandlerRun {
  /** Null until its first ask. */
  counts: Map<string, number> | null = null
  readonly #message: Repeatable
  /** By path; null until its first ask. */
  #asked: Map<string, { readonly target: AskedEntity; readonly ids: Set<string> }> | null = null

  constructor(message: Repeatable) {
    this.#message = message
  }

  /** Called when the handler has thrown. Its next run must wait for the result, which is null if there is nothing to do. */
  threw(): Promise<unknown> | null {
    if (this.#asked === null || !this.#message.isLasting) return null
    const asked = [...this.#asked.values()].filter(({ ids }) => ids.size > 1)
    return asked.length === 0 ? null : Promise.all(asked.map(({ target, ids }) => target.reportThrow([...ids])))
  }

  /** Calls `send` with the id for an ask of the running code, which is undefined outside of a handler that may run again. */
  static ask<T>(target: AskedEntity, name: string, send: (id: string | undefined) => Promise<T>): Promise<T> {
    const run = attached()
    if (!(run instanceof HandlerRun) || run.#message.hasOutcome) return send(undefined)
    const { identity, isLasting, stashedAsks, activation } = run.#message
    if (identity === null) return send(undefined)
    run.counts ??= new Map(stashedAsks)
    const { counts } = run
    const ask = `${target.path}\0${name}`
    const number = (counts.get(ask) ?? 0) + 1
    counts.set(ask, number)
    const id = derivedId(`${activation.path}\0${identity}\0${name}`, number, isLasting)
    run.#asked ??= new Map()
    run.#asked.getOrInsertComputed(target.path, () => ({ target, ids: new Set() })).ids.add(id)
    return send(id).catch((error: unknown) => {
      // The handler may retry the ask. Its next run may succeed at the first attempt, which must then have the same id.
      if (hasLeftNoTrace(error) && counts.get(ask) === number) counts.set(ask, number - 1)
      throw error
    })
  }
}

function hasLeftNoTrace(error: unknown): boolean {
  if (!(error instanceof AskError)) return false
  return error.outcome === 'not-sent' || (error.outcome === 'failed' && !isReplied(error.cause as Error))
}
