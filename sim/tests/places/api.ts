// The names that releases.test.ts takes from each version.
export { actor, bounded, createSystem, protocol } from '@troupe/core'
export { createSystem as createPage } from '@troupe/core/client'
export { singleton } from '@troupe/core/cluster'
export { observe, output } from '@troupe/core/rx'
export { webSocketTransport } from '@troupe/transport-ws'
export { browserTransport } from '@troupe/transport-ws/browser'
