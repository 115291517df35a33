import type { FieldLogger, LogSink } from '../actor/logger.ts'
import type { Admit } from '../remoting/clients/admission.ts'
import type { Rules } from '../remoting/clients/exposure.ts'
import type { ClientRate } from '../remoting/clients/rate-limit.ts'
import type { RequestSettings } from '../remoting/clients/requests.ts'
import type { Runtime } from '../runtime/runtime.ts'
import type { Supervision } from '../supervision/supervision.ts'
import type { DefaultsRelease } from './defaults.ts'
import type { HookSettings } from './message-hooks.ts'

/** The checked options of `createSystem` that a system needs, with or without a transport. */
export interface SystemSettings extends HookSettings, Omit<RequestSettings, 'admit'> {
  readonly name: string
  readonly defaults?: DefaultsRelease
  readonly role: 'node' | 'client'
  readonly runtime: Runtime
  readonly log?: LogSink | FieldLogger | boolean
  readonly supervise?: Supervision
  readonly diagnostics: boolean
  readonly askTimeoutMs: number
  readonly slowTurnMs: number
  readonly stuckHandlerMs: number
  readonly stopTimeoutMs: number
  readonly stopPhaseTimeoutMs: number
  readonly exitWhenDown: boolean
  readonly seeds: readonly string[]
  /** Null unless the seeds are looked up. */
  readonly discovery: object | null
  readonly exposeRules: ReadonlyMap<string, Rules | null>
  readonly admit?: Admit
  readonly clientRate: ClientRate | false
  readonly clientErrors?: 'replied' | 'all'
}
