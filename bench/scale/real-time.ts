import { setTimeout as sleep } from 'node:timers/promises'
import type { Time } from './meter.ts'

export const realTime: Time = {
  now: () => performance.now(),
  at(atMs, task) {
    const delayMs = atMs - performance.now()
    if (delayMs > 0) setTimeout(task, delayMs)
    else queueMicrotask(task)
  },
  advance: (ms) => sleep(ms),
}

const never = new Int32Array(new SharedArrayBuffer(4))

/** Blocks the thread without using a core, so a small machine can run many busy nodes. */
export function blockThread(ms: number): void {
  Atomics.wait(never, 0, 0, ms)
}
