// For the command `troupe`: these may change with any version. This entry does not load `@troupe/data`.

export { launch } from './launch.ts'
export { listOf, Settings, secretOf } from './settings.ts'
