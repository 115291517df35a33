import type { ActorSystem } from '@troupe/core'
import { networkOf } from '@troupe/core/internal/network'
import {
  type CheckResult,
  explainedReadinessOf,
  type ReadinessCheck,
  readinessOf,
} from '@troupe/core/internal/operations'
import type { KeyspaceView } from '@troupe/data/internal'
import { causesOf, lacksNodes } from './health/refused-certificates.ts'

export type { CheckResult, ReadinessCheck }

/** Checks whether this node can take requests, and names the refused certificates that keep it from that. */
export function checkReadiness(
  system: ActorSystem,
  checks: Readonly<Record<string, ReadinessCheck>>,
): Promise<readonly CheckResult[]> {
  // A refusal only explains a failed check: the bad certificate of one node must not take the others out of service.
  const refusal = causesOf('this node', networkOf(system).certificateRefusals).join('; ')
  if (refusal === '') return readinessOf(system, checks)
  return explainedReadinessOf(system, checks, (reason, kind, view) => {
    if (kind === 'member') return `${reason}; ${refusal}`
    const keyspace = kind === 'keyspace' ? (view as KeyspaceView) : null
    if (keyspace === null || !lacksNodes(keyspace)) return reason
    return keyspace.problem ? `${refusal}; ${keyspace.problem}` : refusal
  })
}
