import { type Cancellable, type Random, type Runtime, randomDispatch, type Scheduler } from '@troupe/core'
import { nanoidFrom } from '@troupe/core/testing/internal'
import type { EventLoop } from './event-loop.ts'
import type { Process } from './process.ts'

const NOTHING: Cancellable = { cancel() {} }
/** Maximum delay, which is longer than any run. Some timers are set to never fire. */
const NEVER_US = 2 ** 52

/**
 * Creates the runtime of a simulated process. After the process has crashed, none of its tasks run, and new ones are
 * ignored.
 *
 * @param random used by this process alone
 * @param explores whether actors get their turns in random order instead of first in, first out
 */
export function simulatedRuntime(loop: EventLoop, process: Process, random: Random, explores: boolean): Runtime {
  return {
    clock: process.clock,
    scheduler: new SimulatedScheduler(loop, process),
    random: random.stream('random'),
    ids: nanoidFrom(random.stream('ids')),
    isVirtual: true,
    ...(explores ? { dispatch: randomDispatch(random.stream('dispatch')) } : {}),
  }
}

class SimulatedScheduler implements Scheduler {
  readonly #loop: EventLoop
  readonly #process: Process

  constructor(loop: EventLoop, process: Process) {
    this.#loop = loop
    this.#process = process
  }

  defer(task: () => void): void {
    if (this.#process.isAlive) this.#loop.defer(this.#process, task)
  }

  yield(task: () => void): void {
    // As in Node, the input that has arrived during a computation goes first.
    if (this.#process.clock.cpu.isUsed) this.afterInput(task)
    else if (this.#process.isAlive) this.#loop.at(this.#process, this.#loop.nowUs, task)
  }

  afterInput(task: () => void): void {
    if (this.#process.isAlive) this.#loop.last(this.#process, task)
  }

  after(delayMs: number, task: () => void): Cancellable {
    if (!this.#process.isAlive) return NOTHING
    // Round up, so that no timer fires too early.
    const delayUs = Math.min(Math.ceil(delayMs * 1000), NEVER_US)
    return this.#loop.at(this.#process, this.#loop.turnNowUs + this.#process.clock.worldUs(delayUs), task)
  }
}
