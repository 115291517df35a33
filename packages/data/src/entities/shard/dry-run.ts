import type { Clock } from '@troupe/core'
import { isHandlers } from '@troupe/core/internal/kernel'
import type { EntityContext, StateOptions } from '../api/entity.ts'
import { copyOf } from '../format/values.ts'
import type { HostedType } from './hosted-type.ts'

/** The declarations of an entity's setup. */
export interface Declared {
  readonly handlers: object
  /** 0 without a state. */
  readonly stateVersion: number
  /** The fields of the initial state. */
  readonly fields: readonly string[]
  /** Computes the state that an entity would have after its migration. @returns null if that fails */
  readonly migrated: (saved: object, version: number) => object | null
}

/** Runs the setup without effects. @returns null if it fails */
export function declaredBy({ definition, system }: HostedType, key: string): Declared | null {
  const dryRun = new DryRun(key, system.clock)
  try {
    const handlers = definition.setup(dryRun.context)
    const { stateVersion, fields, migrated } = dryRun
    return isHandlers(handlers) ? { handlers, stateVersion, fields, migrated } : null
  } catch {
    return null
  } finally {
    const report = (error: unknown): void => system.log.error(`a cleanup of entity "${key}" failed`, error)
    for (const cleanUp of dryRun.cleanUps.reverse()) (async () => cleanUp())().catch(report)
  }
}

function tryMigration(
  initial: object,
  options: StateOptions<object> | undefined,
  saved: object,
  version: number,
): object | null {
  try {
    const result: unknown = options?.migrate === undefined ? saved : options.migrate(saved as never, version)
    if (result instanceof Promise) result.catch(() => {})
    else if (typeof result === 'object' && result !== null) return { ...initial, ...result }
  } catch {
    // The entity reports it when it starts.
  }
  return null
}

/** Accepts any call, and does nothing. */
const INERT: unknown = /* @__PURE__ */ new Proxy(() => {}, {
  apply: () => INERT,
  get: (_, name) => (name === Symbol.toPrimitive ? () => '' : typeof name === 'symbol' ? undefined : INERT),
})

/** A dry run of the setup, with a context that saves, sends and starts nothing. Only the setup reveals the entity's handlers. */
class DryRun {
  stateVersion = 0
  readonly fields: string[] = []
  migrated: Declared['migrated'] = () => null
  readonly cleanUps: (() => unknown)[] = []
  readonly context: EntityContext<never>

  constructor(key: string, clock: Clock) {
    const state = (initial: object, options?: StateOptions<object>): object => {
      this.stateVersion = options?.version ?? 1
      this.fields.push(...Object.keys(initial))
      this.migrated = (saved, version) => tryMigration(initial, options, saved, version)
      return copyOf(initial)
    }
    const known: Record<string | symbol, unknown> = {
      key,
      clock,
      fence: 0,
      caller: null,
      children: [],
      followers: [],
      alarms: () => [],
      state,
      events: (initial: object, _: unknown, options?: StateOptions<object>) => ({
        state: state(initial, options),
        add: INERT,
        read: INERT,
      }),
      onStop: (cleanUp: () => unknown) => this.cleanUps.push(cleanUp),
    }
    this.context = new Proxy(known, { get: (_, name) => known[name] ?? INERT }) as unknown as EntityContext<never>
  }
}
