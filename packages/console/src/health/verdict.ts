import { withDroppedTypes } from './dropped-faults.ts'
import { type Fault, SEVERITIES } from './fault.ts'
import { nodeFaults } from './node-faults.ts'
import { withRefusedCertificates } from './refused-certificates.ts'
import { replicaGroupFaults } from './replica-groups.ts'
import { storeFaults } from './store-faults.ts'
import type { Survey } from './survey.ts'
import { type QueueOverviews, type TroubledRuns, workFaults } from './work-faults.ts'

/** Judges the health of a cluster. Nothing else does: every output shows this list. @returns the most severe fault first */
export function verdictOf(survey: Survey, blocked: TroubledRuns, queues: QueueOverviews = new Map()): readonly Fault[] {
  const faults = [
    ...nodeFaults(survey),
    ...withDroppedTypes(survey, storeFaults(survey)),
    ...replicaGroupFaults(survey),
    ...workFaults(survey, blocked, queues),
    ...survey.nodes
      .flatMap(({ parts }) => parts)
      .flatMap(({ kind, status }) => (kind === 'faults' ? status.faults : [])),
  ]
  return withRefusedCertificates(survey, faults).toSorted(
    (a, b) => SEVERITIES.indexOf(a.severity) - SEVERITIES.indexOf(b.severity),
  )
}

export function isHealthy(faults: readonly Fault[]): boolean {
  return faults.every(({ severity }) => severity === 'notice')
}
