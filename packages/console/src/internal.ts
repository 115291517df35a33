// For the other packages of Troupe: these may change with any version.

export type { DeadLetterListing, WaitingView } from '@troupe/data/internal'
export type { RunRow, RunView, WaitingRuns } from '@troupe/workflows/internal'
export type { ClusterView } from './cluster-view.ts'
export { isKnownHost, userCookie } from './guard.ts'
export { counted } from './health/fault.ts'
export { replicaGroupsOf } from './health/replica-groups.ts'
export { backlogOf, isRehearsing, keyspacesOf, nodesOf, type SurveyedNode, waitingOf } from './health/survey.ts'
export { isHealthy, verdictOf } from './health/verdict.ts'
export { isOfWork, troubleOf } from './health/work-faults.ts'
export { explain } from './manual.ts'
export type { CertificateView } from './parts.ts'
export type { ActorRow, EventRow, NodeReport } from './report.ts'
