// For the console: these types may change with any version.

export type * from './views.ts'
