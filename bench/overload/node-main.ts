/** One node of the bench `overload`: `node-main.js SHAPE [DATABASE_URL]`, under `startProcesses`. */
import { startNode } from '@troupe/server'
import { serveCommands } from '@troupe/test-tools/commands'
import { blockThread } from '../scale/real-time.ts'
import { type Figures, measure } from './measure.ts'
import { type Name, SHAPES, WORK_MS } from './shapes.ts'

export interface Commands {
  measure(windowMs: number): Promise<Figures>
}

/** These requests saturate a node, and wait for much less than their timeout. */
const IN_FLIGHT_PER_NODE = 25

const [name, databaseUrl] = process.argv.slice(2)
const { nodes, open } = SHAPES[name as Name]
const system = await startNode()
const request = open({ system, isFront: system.name === 'front', compute: () => blockThread(WORK_MS) }, databaseUrl)
await serveCommands<Commands>({ measure: (windowMs) => measure(request, IN_FLIGHT_PER_NODE * nodes, windowMs) })
