import { protocol } from '@troupe/core'
import type { EntityContext } from '@troupe/data'
import type { Entry, History } from './history.ts'
import type { RunMessages, RunState, YieldedChild } from './messages.ts'

/** The children of one run that do not use its slot: those that are blocked, and those that are ready to continue. */
export class YieldedChildren {
  readonly #ctx: EntityContext<RunMessages>
  readonly #state: RunState

  constructor(ctx: EntityContext<RunMessages>, state: RunState) {
    this.#ctx = ctx
    this.#state = state
  }

  has(phase: YieldedChild['phase']): boolean {
    const { yieldedChildren } = this.#state
    return yieldedChildren !== undefined && Object.values(yieldedChildren).includes(phase)
  }

  isBlocked({ number }: Entry): boolean {
    return this.#state.yieldedChildren?.[number] === 'blocked'
  }

  /** A child that the run no longer awaits continues without its slot. @param entry its open entry */
  record({ workflow, id, phase }: YieldedChild, entry?: Entry): void {
    if (phase === 'ready' && (entry === undefined || entry.phase === 'stopping')) return void this.#resume(workflow, id)
    if (entry === undefined) return
    this.#state.yieldedChildren ??= {}
    this.#state.yieldedChildren[entry.number] = phase
  }

  /** Call it when the run has its slot. */
  resumeReady({ open }: History): void {
    for (const entry of open) {
      if (this.#state.yieldedChildren?.[entry.number] !== 'ready') continue
      this.delete(entry)
      this.#resume(entry.target!, entry.id!)
    }
  }

  delete({ number }: Entry): void {
    const { yieldedChildren } = this.#state
    if (yieldedChildren === undefined) return
    delete yieldedChildren[number]
    if (Object.keys(yieldedChildren).length === 0) delete this.#state.yieldedChildren
  }

  #resume(workflow: string, id: string): void {
    this.#ctx.tell(this.#ctx.entity(protocol<RunMessages>(workflow), id), '$parentReady')
  }
}
