// Programs import `startServer` from `@troupe/cli/server` too.
export { type ServerOptions, startServer } from '@troupe/server'
