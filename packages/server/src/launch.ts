import { type Console, type ConsoleOptions, serveConsole } from '@troupe/console'
import { type ActorSystem, type CreateSystemOptions, createSystem } from '@troupe/core'
import { reportJoin } from './processes/child.ts'

/** The steps of a start, in their order. */
export interface LaunchPlan {
  readonly system: CreateSystemOptions
  /** The node logs these first. */
  readonly warnings?: readonly string[]
  /** Declares the store, so that the console never reports a node as ready without it. */
  readonly prepare?: (system: ActorSystem) => unknown
  readonly console: ConsoleOptions
  /** Starts the application. */
  readonly start: (system: ActorSystem, console: Console) => unknown
  /** Returns the error to throw if the system or the console cannot start. */
  readonly explain: (error: Error, part: 'system' | 'console') => Error
}

/** Starts a node that stops gracefully on a signal, and has a console. Stops it if a step fails. */
export function launch(plan: LaunchPlan): Promise<ActorSystem> {
  const starting = start(plan)
  reportJoin(starting, Boolean(plan.system.membership))
  return starting
}

async function start(plan: LaunchPlan): Promise<ActorSystem> {
  const system = await createSystem({ stopOnSignals: true, ...plan.system }).catch((error) => {
    throw plan.explain(error, 'system')
  })
  for (const warning of plan.warnings ?? []) system.log.warn(warning)
  try {
    await plan.prepare?.(system)
    const served = await serveConsole(system, plan.console).catch((error) => {
      throw plan.explain(error, 'console')
    })
    await plan.start(system, served)
    return system
  } catch (error) {
    await system.stop()
    throw error
  }
}
