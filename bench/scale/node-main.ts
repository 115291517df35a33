/** One real node of the bench `scale`: `node-main.js SETUP [DATABASE_URL]`, under `startProcesses`. */
import { postgres } from '@troupe/data/postgres'
import { startNode } from '@troupe/server'
import { serveCommands } from '@troupe/test-tools/commands'
import pg from 'pg'
import { Meter } from './meter.ts'
import { blockThread, realTime } from './real-time.ts'
import { type Figures, idealOf, openProgram, type Setup } from './work.ts'

export interface Commands {
  real(): Promise<readonly Figures[]>
  'real-rush'(): Promise<readonly Figures[]>
}

const [json, connectionString] = process.argv.slice(2)
const setup = JSON.parse(json!) as Setup
const engine = connectionString === undefined ? undefined : postgres(new pg.Pool({ connectionString }))
const system = await startNode({ engine })
const request = openProgram(setup.kind, {
  system,
  isFront: system.name === 'front',
  compute: () => blockThread(setup.handlerMs),
})
await serveCommands<Commands>({
  real: () => new Meter(realTime, request).overload(idealOf(setup)),
  'real-rush': () => new Meter(realTime, request).rush(idealOf(setup)),
})
