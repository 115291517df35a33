export type { KeyspaceNode, KeyspaceView, PartRow } from '@troupe/core/internal'
export { appearInConsole, type Console, type ConsoleOptions, serveConsole } from './console.ts'
export type { ClusterView } from './live.ts'
export { type Explanation, explain } from './manual.ts'
export type { CheckResult, ReadinessCheck } from './readiness.ts'
export type {
  ActorRow,
  EventRow,
  MemberView,
  NodeReport,
  Problem,
  ProcessFigures,
} from './report.ts'
