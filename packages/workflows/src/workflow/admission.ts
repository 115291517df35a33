import type { EntityContext } from '@troupe/data'
import type { RunHost } from './host.ts'
import type { RunMessages, RunState, SlotRequest } from './messages.ts'
import type { Run } from './run.ts'
import { semaphoreOf } from './semaphore.ts'

/**
 * Holds a new or retried run back: first for its delay, then for a slot in its group, and then for one among all runs. The deadline
 * starts after the delay. A run keeps its slots until it ends, also while it is blocked.
 */
export class Admission {
  readonly #ctx: EntityContext<RunMessages>
  readonly #host: RunHost
  readonly #state: RunState

  constructor({ ctx, host, state }: Run) {
    this.#ctx = ctx
    this.#host = host
    this.#state = state
  }

  /** The run may continue once `waitsFor` is absent. @param dueMs the end of its delay */
  enter(dueMs: number | null): void {
    const state = this.#state
    if (dueMs !== null && dueMs > this.#ctx.clock.wall()) {
      state.waitsFor = 'delay'
      return void this.#ctx.alarm('$delayEnded', { at: dueMs })
    }
    if (state.waitsFor === 'delay') this.#ctx.cancel('$delayEnded')
    if (this.deadlineMs !== Number.POSITIVE_INFINITY) this.#ctx.alarm('$deadline', { afterMs: this.deadlineMs })
    this.#requestSlot()
  }

  get deadlineMs(): number {
    return this.#state.deadlineMs ?? this.#host.settings.deadlineMs
  }

  /** The request that the run waits for. */
  get request(): SlotRequest | null {
    const { waitsFor, slots } = this.#state
    return waitsFor === 'slot' ? { semaphore: slots!.keys.at(-1)!, run: this.#ctx.key, ticket: slots!.ticket } : null
  }

  /** A semaphore repeats this message, to find slots that nobody holds. @returns whether the run was waiting for it */
  granted({ semaphore, ticket }: SlotRequest): boolean {
    const { slots, endedMs } = this.#state
    if (endedMs !== null || slots?.ticket !== ticket) {
      this.#ctx.tell(this.#host.runs.get(semaphore), '$release', ticket)
      return false
    }
    if (this.request?.semaphore !== semaphore) return false
    this.#requestSlot()
    return true
  }

  /** Called when the run ends. */
  leave(): void {
    const state = this.#state
    const { slots, waitsFor } = state
    for (const key of slots?.keys ?? []) this.#ctx.tell(this.#host.runs.get(key), '$release', slots!.ticket)
    if (waitsFor === 'delay') this.#ctx.cancel('$delayEnded')
    if (this.deadlineMs !== Number.POSITIVE_INFINITY) this.#ctx.cancel('$deadline')
    if (slots !== undefined) delete state.slots
    if (waitsFor !== undefined) delete state.waitsFor
  }

  #requestSlot(): void {
    const state = this.#state
    const key = this.#semaphores().find((one) => state.slots?.keys.includes(one) !== true)
    if (key === undefined) {
      if (state.waitsFor !== undefined) delete state.waitsFor
      return
    }
    state.slots ??= { ticket: `${state.uid}.${state.round}`, keys: [] }
    state.slots.keys.push(key)
    state.waitsFor = 'slot'
    this.#ctx.tell(this.#host.runs.get(key), '$acquire', this.request!)
  }

  #semaphores(): readonly string[] {
    const { group, parent } = this.#state
    const { id, runConcurrency } = this.#host.settings
    // A descendant of a run of the same workflow would wait for the slot of that run.
    const isDescendant = parent !== null && (parent.ref.type === id || parent.ancestors?.includes(id) === true)
    const isLimited = runConcurrency !== Number.POSITIVE_INFINITY && !isDescendant
    return [...(group === undefined ? [] : [semaphoreOf(group)]), ...(isLimited ? [semaphoreOf(null)] : [])]
  }
}
