export type { EachOptions, Progress } from './bulk.ts'
export { type QueueRules, queueOf } from './clients/queue-of.ts'
export { type WorkflowRules, workflowsOf } from './clients/workflows-of.ts'
export { JobError, JobQueueFullError } from './queue/errors.ts'
export type { DeadJob, JobDetails, JobFilter, JobInfo, JobName, JobStatus } from './queue/messages.ts'
export {
  type AddOptions,
  Queue,
  type QueueOptions,
  type QueueStatus,
  queue,
  type ScheduleOptions,
} from './queue/queue.ts'
export type { FullWorkContext, WorkContext } from './queue/work-context.ts'
export type { Worker, WorkOptions } from './queue/worker.ts'
export type { Schedule, ScheduleTimes } from './schedule.ts'
export { FinalError } from './thrown.ts'
export { type RunError, WorkflowError } from './workflow/errors.ts'
export type { HistoryEntry } from './workflow/history.ts'
export type { RunFilter } from './workflow/listing.ts'
export type { RunInfo, RunStatus } from './workflow/messages.ts'
export {
  type CallOptions,
  type StepContext,
  type StepOptions,
  type WaitOptions,
  type Workflow,
  type WorkflowContext,
  type WorkflowOptions,
  type WorkflowShape,
  workflow,
} from './workflow/workflow.ts'
export { type StartOptions, WorkflowRun, Workflows, type WorkflowsOptions, workflows } from './workflow/workflows.ts'
