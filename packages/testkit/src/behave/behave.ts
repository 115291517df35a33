import type { Actor, SpawnOptions } from '@troupe/core'
import { checkOptions, is } from '@troupe/core/internal/kernel'
import { manualRuntime } from '@troupe/core/testing'
import type { Alone, StandIn } from './alone.ts'
import { Stage } from './stage.ts'

/** Options of {@link behave}. The name of the actor defaults to `subject`. */
export interface BehaveOptions extends SpawnOptions {
  /** Seed of all random numbers: an integer of at least 0. Default 1. */
  readonly seed?: number
  /** The option `inheritContext` of the actor's system: handlers see the asynchronous context around this call. */
  readonly inheritContext?: boolean
}

/**
 * Arguments after the actor. The options must contain `args` if its set-up takes any, or `argsFrom` if they refer to
 * stand-ins.
 */
// biome-ignore lint/suspicious/noConfusingVoidType: a set-up without arguments has `void`
export type BehaveArgs<A> = [A] extends [void]
  ? [options?: BehaveOptions]
  : [options: BehaveOptions & ({ readonly args: A } | { readonly argsFrom: (standIn: StandIn) => A })]

/**
 * Runs an actor alone, on manual time, and returns the effects of each message as data.
 *
 * ```ts
 * const alone = await behave(door)
 * const { reply, effects } = await alone.handle('open', 'me')
 * // effects: [{ type: 'after', ms: 5000, name: 'close', payload: undefined, key: null }]
 * const { handled } = await alone.advance(5_000)
 * // handled: [{ name: 'close', payload: undefined }]
 * ```
 * The actor runs in a real system, with the usual restarts, stashes, watches and time limits. Only its children are
 * replaced by probes.
 *
 * @returns rejects with the error of its set-up; with {@link UnknownOptionError} or {@link InvalidOptionError}
 */
export async function behave<P, A = void>(actor: Actor<P, A>, ...options: BehaveArgs<A>): Promise<Alone<P>> {
  const {
    seed = 1,
    inheritContext = false,
    argsFrom,
    ...rest
  }: BehaveOptions & { argsFrom?: (standIn: StandIn) => A } = options[0] ?? {}
  checkOptions('behave', { seed, argsFrom }, { seed: is.integer(0), argsFrom: is.function })
  const stage = await Stage.around<P>(manualRuntime(seed), inheritContext)
  const args = argsFrom === undefined ? {} : { args: argsFrom((name, answer) => stage.standIn(name, answer)) }
  await stage.start(actor, { name: 'subject', ...rest, ...args })
  return stage
}
