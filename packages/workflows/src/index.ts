export { type DeadJob, type JobName, JobQueueFullError } from './queue/messages.ts'
export {
  type AddOptions,
  Queue,
  type QueueOptions,
  type QueueStatus,
  queue,
  type ScheduleOptions,
} from './queue/queue.ts'
export type { WorkContext, Worker, WorkOptions } from './queue/worker.ts'
export { type RunError, WorkflowError } from './workflow/errors.ts'
export type { HistoryEntry } from './workflow/history.ts'
export type { RunInfo, RunStatus } from './workflow/messages.ts'
export {
  type StepContext,
  type StepOptions,
  type Workflow,
  type WorkflowContext,
  type WorkflowShape,
  workflow,
} from './workflow/workflow.ts'
export { WorkflowRun, Workflows, type WorkflowsOptions, workflows } from './workflow/workflows.ts'
