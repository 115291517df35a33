/** One real node of the bench `scale`: `node-main.js SETUP [DATABASE_URL]`, under `startProcesses`. */
import { setTimeout as sleep } from 'node:timers/promises'
import { postgres } from '@troupe/data/postgres'
import { startNode } from '@troupe/server'
import { serveCommands } from '@troupe/test-tools/commands'
import pg from 'pg'
import { Meter, type Time } from './meter.ts'
import { type Figures, idealOf, openProgram, type Setup } from './work.ts'

export interface Commands {
  measure(): Promise<readonly Figures[]>
}

const [json, connectionString] = process.argv.slice(2)
const setup = JSON.parse(json!) as Setup
const engine = connectionString === undefined ? undefined : postgres(new pg.Pool({ connectionString }))
const system = await startNode({ engine })
const never = new Int32Array(new SharedArrayBuffer(4))
const request = openProgram(setup.kind, {
  system,
  isFront: system.name === 'front',
  // Blocks the thread without using a core, so a small machine can run many busy nodes.
  compute: () => void Atomics.wait(never, 0, 0, setup.handlerMs),
})
const time: Time = {
  now: () => performance.now(),
  at(atMs, task) {
    const delayMs = atMs - performance.now()
    if (delayMs > 0) setTimeout(task, delayMs)
    else queueMicrotask(task)
  },
  advance: (ms) => sleep(ms),
}
await serveCommands<Commands>({ measure: () => new Meter(time, request).overload(idealOf(setup)) })
