import { natsTransport } from '@troupe/transport-nats'
import type { Runtime } from '../runtime.ts'
import { troupeOver } from './troupe.ts'

/** The column `troupe` through a nats-server, which the bench starts. */
export const runtime: Runtime = troupeOver(() => natsTransport({ servers: process.env.NATS_URL! }))
