import { type Actor, actor, alwaysResume, InvalidOptionError, type Protocol, protocol } from '@troupe/core'
import { builtIn, is, requireOptions } from '@troupe/core/internal/kernel'
import { answerLater } from '../../relay.ts'
import { isReplicas } from '../../replication/replica-set.ts'
import { PaxosRegister, type PaxosRegisterOptions, paxosOptionChecks } from './paxos-register.ts'
import type { Changed } from './proposal.ts'

/**
 * The messages of a register whose changes depend on the present value. There is one register for each key; undefined
 * means no value.
 */
export interface AtomicRegister<V> {
  read: (key: string) => V | undefined
  write: (request: { readonly key: string; readonly value: V }) => void
  delete: (key: string) => void
  /** Replaces the value if it equals `from` by content. Returns whether it did. */
  compareAndSet: (request: { readonly key: string; readonly from?: V; readonly to?: V }) => boolean
  /** Makes one of the changes in the options of the actor. */
  change: (request: NamedChange) => Changed<V>
}

export interface NamedChange {
  readonly key: string
  readonly name: string
  readonly argument?: unknown
}

export const AtomicRegister: Protocol<AtomicRegister<unknown>> = protocol<AtomicRegister<unknown>>('atomic-register')

/** Functions of the present value, undefined for none, and of the argument. They must not modify the value. */
export type NamedChanges<V> = Readonly<Record<string, (value: V | undefined, argument: never) => V | undefined>>

export interface PaxosRegisterActorOptions<V> extends Omit<PaxosRegisterOptions, 'proposer' | 'runtime'> {
  /** Default: a new name at each start of the actor. */
  readonly proposer?: string
  /** The changes that callers can request by name. The functions stay here, and only data is sent. */
  readonly changes?: NamedChanges<V>
}

/**
 * An actor in front of a {@link PaxosRegister}, for callers without refs to the acceptors. All callers share one
 * proposer, which avoids conflicts between them. A failed operation is rejected with the error of the register.
 */
export function paxosRegister<V = unknown>(options: PaxosRegisterActorOptions<V>): Actor<AtomicRegister<V>>
export function paxosRegister(options: PaxosRegisterActorOptions<unknown>): Actor<AtomicRegister<unknown>> {
  const { runtime: _, ...optional } = paxosOptionChecks
  requireOptions('paxosRegister', options, { acceptors: isReplicas }, { ...optional, changes: is.object })
  const { changes = {}, proposer, ...rest } = options
  let starts = 0
  type Waking = AtomicRegister<unknown> & { $wake: (wake: () => void) => void }
  const token: Protocol<Waking> = { id: AtomicRegister.id }
  const definition = actor(
    token,
    (ctx) => {
      // After a restart the used ballots are unknown, so the name must be new.
      const name = `${proposer ?? ctx.self.id}#${++starts}`
      const after = (delayMs: number, wake: () => void) => ctx.after(delayMs, '$wake', wake)
      const runtime = { clock: ctx.clock, random: ctx.random, scheduler: { after } }
      const register = new PaxosRegister({ ...rest, proposer: name, runtime })
      return {
        read: (key) => answerLater(ctx, register.read(key)),
        write: ({ key, value }) => answerLater(ctx, register.write(key, value)),
        delete: (key) => answerLater(ctx, register.delete(key)),
        compareAndSet: ({ key, from, to }) => answerLater(ctx, register.compareAndSet(key, from, to)),
        change: ({ key, name, argument }) => {
          const change = Object.hasOwn(changes, name) ? changes[name] : undefined
          if (change === undefined)
            return ctx.replyError(
              new InvalidOptionError('change', 'name', `one of ${Object.keys(changes).join(', ')}`, name),
            )
          return answerLater(
            ctx,
            register.change(key, (value) => change(value, argument as never)),
          )
        },
        $wake: (wake) => wake(),
      }
    },
    { supervise: alwaysResume },
  )
  return builtIn(definition)
}
