export type { KeyspaceNode, KeyspaceView } from '@troupe/data/internal'
export type { JobInfo, Progress, QueueTotals, RunRow, RunView, Schedule } from '@troupe/workflows/internal'
export { type ClusterView, faultsOf } from './cluster-view.ts'
export { appearInConsole, type Console, type ConsoleOptions, reportFaults, serveConsole } from './console.ts'
export type { Fault, FaultKind, Severity } from './health/fault.ts'
export { type Explanation, explain } from './manual.ts'
export type { CertificateView, PartRow } from './parts.ts'
export type { CheckResult, ReadinessCheck } from './readiness.ts'
export type {
  ActorRow,
  EventRow,
  MemberView,
  NodeHealth,
  NodeReport,
  Problem,
  ProcessFigures,
} from './report.ts'
