/*
 * The code that runs in a process of `startProcesses`. The parent and the child share one pipe. The child reports the steps of its
 * start there, and ends when the pipe closes.
 */

import type { ActorSystem } from '@troupe/core'

/** The value of `TROUPE_CHILD`, as JSON. */
export interface ChildSettings {
  /** The URL of the user's module. */
  readonly module: string
  /** The number of members that its node waits for. */
  readonly members: number
}

/** The global that `PRELOAD` defines. */
interface Child extends ChildSettings {
  readonly joins: Promise<void>[]
}

/** The characters that a child writes when its module has reached its end, and when its nodes have joined. */
export const LOADED = 'l'
export const JOINED = 'j'

/** It runs in a thread, so that it also ends a process whose event loop is blocked. */
const WATCHDOG = `
new (require('node:net').Socket)({ fd: 3 }).on('error', () => {}).resume().on('close', () => {
  process.kill(process.platform === 'win32' ? process.pid : -process.pid, 'SIGKILL')
})
`

/** Threads and processes that the module starts inherit the option `--import`, but not `TROUPE_CHILD`. */
const PROGRAM = `
import { writeSync } from 'node:fs'
import { Worker } from 'node:worker_threads'
const settings = process.env.TROUPE_CHILD
delete process.env.TROUPE_CHILD
if (settings !== undefined) {
  const child = { ...JSON.parse(settings), joins: [] }
  globalThis[Symbol.for('troupe.child')] = child
  new Worker(${JSON.stringify(WATCHDOG)}, { eval: true, execArgv: [], env: {} }).unref()
  // Node imports the module first, and reports its error. This import only waits for the same instance.
  const report = async () => {
    const hasLoaded = await import(child.module).then(() => true, () => false)
    if (!hasLoaded) return
    // The module may have called \`startNode\` without awaiting it.
    await new Promise(setImmediate)
    writeSync(3, '${LOADED}')
    await Promise.all(child.joins)
    writeSync(3, '${JOINED}')
  }
  setImmediate(report)
}
`

/** The URL for `--import`. It is not a file, so that it needs no path in a bundle of Troupe. */
export function preload(): string {
  return `data:text/javascript,${encodeURIComponent(PROGRAM)}`
}

/** Whether `startProcesses` has started this process. */
export function isChild(): boolean {
  return ownChild() !== undefined
}

/** Makes `startProcesses` wait until a node has started, and has joined if it is a member. Does nothing in other processes. */
export function reportJoin(starting: Promise<ActorSystem>, isMember: boolean): void {
  const child = ownChild()
  if (child === undefined) return
  // If the start fails, the module gets the error.
  const join = (system: ActorSystem): Promise<void> | undefined =>
    isMember ? untilUp(system, child.members) : undefined
  child.joins.push(starting.then(join, () => {}))
}

/** Unlike `system.ready`, it also requires that the node itself is up. */
function untilUp(system: ActorSystem, members: number): Promise<void> {
  return new Promise((resolve) => {
    const check = (): void => {
      const up = system.members.filter(({ state }) => state === 'up')
      if (up.length < members || up.every(({ uid }) => uid !== system.uid)) return
      unsubscribe()
      resolve()
    }
    const unsubscribe = system.events.subscribe(check)
    check()
  })
}

function ownChild(): Child | undefined {
  return Reflect.get(globalThis, Symbol.for('troupe.child')) as Child | undefined
}
