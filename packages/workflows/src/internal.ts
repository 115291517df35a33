// For the console: these types may change with any version.

export type { Progress } from './bulk.ts'
export type { JobDetails, JobInfo } from './queue/messages.ts'
export type { Schedule } from './schedule.ts'
export type * from './views.ts'
