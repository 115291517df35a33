// A setup that does not return its handlers at once: it is async, or fails.
import { NoHandlersError, toError } from '../../host/errors.ts'
import { IN_A_SETUP } from '../supervision/judge.ts'
import { RUNNING } from '../supervision/states.ts'
import type { Cell } from './cell.ts'
import type { PendingHandler } from './cell-host.ts'
import * as lifecycle from './lifecycle.ts'
import { isHandlers } from './promise-of.ts'

export function setupFailed(cell: Cell, thrown: unknown): void {
  const error = toError(thrown)
  lifecycle.failed(cell, error, IN_A_SETUP)
  if (cell.isRestarting) cell.ownLife.setupError = error
}

/** Blocks the mailbox until an async setup ends. @throws {NoHandlersError} if the setup has returned no promise either */
export function awaitSetup(cell: Cell, returned: unknown): void {
  if (!(returned instanceof Promise)) throw new NoHandlersError(cell.path, returned)
  const setup = new PendingSetup(cell)
  cell.ownLife.setup = setup
  cell.ownWaiting.busy = true
  cell.useQueues()
  cell.host.pendingHandlers.add(setup)
  returned.then(
    (handlers) => setup.resolved(handlers),
    (reason) => setup.rejected(reason),
  )
}

/** An async setup. The actor is busy with it as with a pending handler, but interleaves no message. */
export class PendingSetup implements PendingHandler {
  readonly #cell: Cell
  readonly sinceMs: number
  watched = false

  constructor(cell: Cell) {
    this.#cell = cell
    this.sinceMs = cell.host.runtime.clock.now()
  }

  get path(): string {
    return this.#cell.path
  }

  get pending(): string | null {
    return this.#cell.life?.setup === this ? '(setup)' : null
  }

  get queued(): number {
    return this.#cell.queued
  }

  resolved(handlers: unknown): void {
    const cell = this.#cell
    if (!isHandlers(handlers)) return void this.rejected(new NoHandlersError(cell.path, handlers))
    if (this.#end()) cell.become(handlers)
    cell.schedule()
  }

  rejected(reason: unknown): void {
    if (this.#end()) setupFailed(this.#cell, reason)
    this.#cell.schedule()
  }

  /** @returns false if a stop or a restart has aborted the setup. Its outcome is then ignored, because an abort causes any error */
  #end(): boolean {
    const cell = this.#cell
    if (this.pending === null) {
      cell.host.report({ type: 'stale-result', path: cell.path })
      return false
    }
    cell.ownLife.setup = null
    cell.ownWaiting.busy = false
    if (cell.state !== RUNNING) lifecycle.turnEnded(cell)
    return cell.state === RUNNING
  }
}
