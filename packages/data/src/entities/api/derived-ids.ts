/*
 * A handler runs again after a failover, and that of a durable message or an alarm also after a failure. Its asks to entities must not
 * take effect again. So each gets an id, from the identity of the handled message and the ask's number among those with its target and
 * name. Every run derives the same ids.
 */
import { attached } from '@troupe/core/hooks/internal'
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

/** One call of a handler, with all that it awaits or starts. It is attached to that work. */
export class HandlerRun {
  /** Null until its first ask. */
  counts: Map<string, number> | null = null
  readonly #message: Repeatable

  constructor(message: Repeatable) {
    this.#message = message
  }

  /** The id for an ask of the running code; undefined outside of a handler that may run again. */
  static nextId(target: string, name: string): string | undefined {
    const run = attached()
    if (!(run instanceof HandlerRun) || run.#message.hasOutcome) return undefined
    const { identity, isLasting, stashedAsks, activation } = run.#message
    if (identity === null) return undefined
    run.counts ??= new Map(stashedAsks)
    const ask = `${target}\0${name}`
    const number = (run.counts.get(ask) ?? 0) + 1
    run.counts.set(ask, number)
    return derivedId(`${activation.path}\0${identity}\0${name}`, number, isLasting)
  }
}
