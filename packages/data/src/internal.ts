// For the console: these types may change with any version.

export type * from './shards/views.ts'
