import type { ReplicaGroupStatus } from '@troupe/data/internal'
import { explained, type Fault } from './fault.ts'
import type { Survey } from './survey.ts'

/** Each replica group by name, as its primary sees it. Without a primary, any node's view counts. */
export function replicaGroupsOf({ nodes }: Survey): ReadonlyMap<string, ReplicaGroupStatus> {
  const groups = new Map<string, ReplicaGroupStatus>()
  for (const node of nodes)
    for (const { kind, name, status } of node.parts)
      if (kind === 'replicas' && (status.primary === node.name || !groups.has(name))) groups.set(name, status)
  return groups
}

export function replicaGroupFaults(survey: Survey): readonly Fault[] {
  return [...replicaGroupsOf(survey)].flatMap(([subject, { problem, replicas, copies, isLost }]): Fault[] => {
    const kind = isLost === true ? 'type-lost' : 'no-quorum'
    if (problem !== null)
      return [{ severity: 'critical', kind, subject, ...explained(problem, 'see the logs of its nodes') }]
    const current = replicas.filter(({ state }) => state === 'current').length
    if (current >= copies) return []
    const cause = `replica group "${subject}" has ${current} of ${copies} current replicas`
    const isCopying = replicas.some(({ state }) => state === 'catching-up')
    const remedy = isCopying
      ? 'wait until the state is copied'
      : 'start another node that calls replicaGroup, or see the logs of the running ones'
    return [{ severity: 'warning', kind: 'replicas-missing', subject, cause, remedy }]
  })
}
