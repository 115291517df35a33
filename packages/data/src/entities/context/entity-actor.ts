import { type Actor, alwaysRestart, type Context, type Supervision } from '@troupe/core'
import { isHandlers, NewerFormatError, NoHandlersError } from '@troupe/core/internal/kernel'
import type { Entity, EntityContext } from '../api/entity.ts'
import { type AnyProtocol, Life } from '../runner/life.ts'
import { behaviourOf, type Runner } from '../runner/runner.ts'
import { LifeContext } from './context.ts'

/** The actor that runs an entity. Logs, events and consoles show it under the path of the entity. */
export function entityActor({ id, setup, options }: Entity<never>): Actor<object, Runner> {
  const definition = {
    id,
    setup: (ctx: Context<object>, runner: Runner): object => {
      // The entity was evicted or moved before the actor could start.
      if (runner.actor !== ctx.self) return {}
      const life = new Life(ctx as unknown as Context<AnyProtocol>, runner)
      runner.starting(life)
      try {
        const context = new LifeContext(life)
        const handlers: unknown = setup(context as unknown as EntityContext<never>)
        if (!isHandlers(handlers)) throw new NoHandlersError(runner.activation.path, handlers)
        life.start(handlers, LifeContext.takeAlarms(context, handlers))
      } catch (error) {
        runner.failedToStart(error)
        // During a rolling update a newer format is not a failure.
        if (!(error instanceof NewerFormatError)) throw error
        ctx.stop()
        return {}
      }
      runner.started()
      return behaviourOf(life)
    },
    pathOf: (runner: Runner): string => runner.activation.path,
    isFollowed: true,
    ...(options !== undefined && { options }),
  }
  return definition
}

/**
 * Adapts the user's supervision to an entity:
 * - It restarts instead of resuming, because the failed handler may have changed part of the state.
 * - It stops instead of escalating, so that no other key is affected.
 * - It stops after a failed setup. The runner retries while messages wait.
 */
export function supervisionOf({ options }: Entity<never>): Supervision {
  const supervision = options?.supervise ?? alwaysRestart
  return {
    ...supervision,
    supervise() {
      const supervisor = supervision.supervise()
      const restarts = alwaysRestart.supervise()
      return {
        decide(failure) {
          if (failure.inSetup === true) return { directive: 'stop', delayMs: 0, limitReached: false }
          const decision = supervisor.decide(failure)
          if (decision.directive === 'escalate') return { ...decision, directive: 'stop' }
          return decision.directive === 'resume' ? restarts.decide(failure) : decision
        },
      }
    },
  }
}
