import type { Clock } from '@troupe/core'
import type { Entity, EntityContext, StateOptions } from '../api/entity.ts'
import { handlerOf } from '../api/handlers.ts'
import type { EntityTypes } from '../api/types.ts'
import { copyOf } from '../format/values.ts'

/** A requirement of an entity that a node's program lacks: a handler, a state version, or another entity type. */
export type Need = { readonly handler: string } | { readonly stateVersion: number } | { readonly type: string }

/** Whether the program of this node has what an entity needs. */
export function canRun(definition: Entity<never>, types: EntityTypes, key: string, need: Need): boolean {
  if ('type' in need) return types.joined.has(need.type)
  const dryRun = new DryRun(key, types.system.clock)
  try {
    const handlers = definition.setup(dryRun.context)
    return 'handler' in need
      ? handlerOf(handlers, need.handler) !== undefined
      : dryRun.stateVersion >= need.stateVersion
  } catch {
    return false
  } finally {
    const report = (error: unknown): void => types.system.log.error(`a cleanup of entity "${key}" failed`, error)
    for (const cleanUp of dryRun.cleanUps.reverse()) (async () => cleanUp())().catch(report)
  }
}

/** Accepts any call, and does nothing. */
const INERT: unknown = /* @__PURE__ */ new Proxy(() => {}, {
  apply: () => INERT,
  get: (_, name) => (name === Symbol.toPrimitive ? () => '' : typeof name === 'symbol' ? undefined : INERT),
})

/** A dry run of the setup, with a context that saves, sends and starts nothing. Only the setup reveals the entity's handlers. */
class DryRun {
  stateVersion = 0
  readonly cleanUps: (() => unknown)[] = []
  readonly context: EntityContext<never>

  constructor(key: string, clock: Clock) {
    const state = (initial: object, options?: StateOptions<object>): object => {
      this.stateVersion = options?.version ?? 1
      return copyOf(initial)
    }
    const known: Record<string | symbol, unknown> = {
      ...{ key, clock, fence: 0, caller: null, children: [], followers: [], alarms: () => [], state },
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
