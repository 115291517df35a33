import { InvalidOptionError } from '../host/errors.ts'
import type { ActorSystem } from './actor-system.ts'
import { LocalSystem } from './local-system.ts'

/** The members of a system that the other packages may use, beside its public ones. */
export type SystemInternals = Pick<
  LocalSystem,
  | 'actorAt'
  | 'askTimeoutMs'
  | 'census'
  | 'certificateRefusals'
  | 'credentials'
  | 'declareDown'
  | 'declareStore'
  | 'hasMemberTable'
  | 'lacksWaitReports'
  | 'clientKey'
  | 'hiddenErrors'
  | 'holdsData'
  | 'isOutsider'
  | 'isStopping'
  | 'lagMs'
  | 'linkTrouble'
  | 'messageBytes'
  | 'missesSeeds'
  | 'overload'
  | 'registry'
  | 'requests'
  | 'runInTurn'
  | 'runtime'
  | 'taskContext'
  | 'sampleLoad'
  | 'startedMs'
  | 'shutdown'
  | 'stopPhases'
  | 'stopTimeoutMs'
  | 'trace'
  | 'tracing'
>

export function internalsOf(system: ActorSystem): SystemInternals {
  return localOf(system)
}

/** The whole system, for core only. */
export function localOf(system: ActorSystem): LocalSystem {
  if (system instanceof LocalSystem) return system
  throw new InvalidOptionError(
    'troupe',
    'system',
    "a node's system, from createSystem of the same copy of 'troupe'",
    system,
  )
}
