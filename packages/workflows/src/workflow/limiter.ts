import type { EntityContext } from '@troupe/data'
import type { Deadline } from './deadline.ts'
import type { RunHost } from './host.ts'
import { ancestorsOf, type RunMessages, type RunState, type SlotRequest, type YieldedChild } from './messages.ts'
import type { Run } from './run.ts'
import { semaphoreOf } from './semaphore.ts'

/**
 * Holds a new or retried run back: first for its delay, then for a slot in its group, and then for one among all runs. A run keeps
 * the slot of its group until it ends. It may yield the other one while it is blocked.
 *
 * A child also works under the slot of its parent. It yields both, and gets them back from the top down, as at its start.
 */
export class RunLimiter {
  readonly #ctx: EntityContext<RunMessages>
  readonly #host: RunHost
  readonly #state: RunState
  readonly #deadline: Deadline

  constructor({ ctx, host, state, deadline }: Run) {
    this.#deadline = deadline
    this.#ctx = ctx
    this.#host = host
    this.#state = state
  }

  /** The run may continue once `waitsFor` is absent. @param dueMs the end of its delay */
  enter(dueMs: number | null): void {
    const state = this.#state
    if (dueMs !== null && dueMs > this.#ctx.clock.wall()) {
      Object.assign(state, { waitsFor: 'delay', waitingSinceMs: this.#ctx.clock.wall(), dueMs })
      return void this.#ctx.alarm('$delayEnded', { at: dueMs })
    }
    if (state.dueMs !== undefined) delete state.dueMs
    this.#endWait()
    this.#requestSlot()
    this.#deadline.start()
  }

  /** The request that the run waits for. */
  get request(): SlotRequest | null {
    const { waitsFor, slots, needsParent } = this.#state
    if (waitsFor !== 'slot' || needsParent) return null
    const semaphore = slots!.keys.at(-1)!
    return { semaphore, run: this.#ctx.key, ticket: this.#ticketFor(semaphore) }
  }

  /** A semaphore repeats this message, to find slots that nobody holds. @returns whether the run was waiting for it */
  granted({ semaphore, ticket }: SlotRequest): boolean {
    const { slots, endedMs } = this.#state
    if (endedMs !== null || slots === undefined || this.#ticketFor(semaphore) !== ticket) {
      this.#ctx.tell(this.#host.runs.get(semaphore), '$release', ticket)
      return false
    }
    if (this.request?.semaphore !== semaphore) return false
    this.#proceed()
    return true
  }

  /** @returns whether the run was waiting for the slot of its parent */
  parentReady(): boolean {
    if (!this.#state.needsParent || this.#state.waitsFor !== 'slot') return false
    delete this.#state.needsParent
    this.#proceed()
    return true
  }

  #proceed(): void {
    const { waitingSinceMs } = this.#state
    this.#requestSlot()
    if (this.#state.waitsFor === undefined) this.#deadline.resume(waitingSinceMs)
  }

  /** Frees the slot among all runs, so that blocked runs cannot stop the others. */
  yieldSlot(): void {
    const { slots, waitsFor, hasYielded, parent } = this.#state
    const { runs, isClusterUpdated } = this.#host
    const key = semaphoreOf(null)
    if (!isClusterUpdated || waitsFor !== undefined || hasYielded) return
    if (parent?.isLimited) {
      Object.assign(this.#state, { hasYielded: true, needsParent: true })
      this.#tellParent('blocked')
    }
    if (slots?.keys.at(-1) !== key) return
    this.#ctx.tell(runs.get(key), '$release', this.#ticketFor(key))
    slots.keys.pop()
    slots.yields = (slots.yields ?? 0) + 1
    this.#state.hasYielded = true
  }

  /** Joins the line again after `yieldSlot`. */
  reclaimSlot(): void {
    if (this.#state.waitsFor === undefined) this.#requestSlot()
  }

  /** Called when the run ends. It keeps `dueMs` for a retry. */
  leave(): void {
    const state = this.#state
    const { slots, waitsFor, status } = state
    const isWithdrawn = status === 'cancelled' && !this.#deadline.isOver && this.#host.isClusterUpdated
    for (const key of slots?.keys ?? []) {
      const semaphore = this.#host.runs.get(key)
      const ticket = this.#ticketFor(key)
      if (isWithdrawn) this.#ctx.tell(semaphore, '$withdraw', { ticket, ancestors: ancestorsOf(state) })
      else this.#ctx.tell(semaphore, '$release', ticket)
    }
    // A run of 0.2.0 has only the alarm.
    const delay = waitsFor === 'delay' ? this.#ctx.alarms().find(({ name }) => name === '$delayEnded') : undefined
    if (delay !== undefined) state.dueMs = delay.atMs
    if (slots !== undefined) delete state.slots
    this.#deadline.clear()
    this.#endWait()
  }

  #endWait(): void {
    const state = this.#state
    if (state.waitsFor === 'delay') this.#ctx.cancel('$delayEnded')
    if (state.waitsFor !== undefined) delete state.waitsFor
    if (state.waitingSinceMs !== undefined) delete state.waitingSinceMs
    if (state.hasYielded) delete state.hasYielded
    if (state.needsParent) delete state.needsParent
  }

  #requestSlot(): void {
    const state = this.#state
    if (state.needsParent) {
      this.#beginWait()
      return void this.#tellParent('ready')
    }
    const key = this.#semaphores().find((one) => state.slots?.keys.includes(one) !== true)
    if (key === undefined) return void this.#endWait()
    state.slots ??= { ticket: `${state.uid}.${state.round}`, keys: [] }
    state.slots.keys.push(key)
    this.#beginWait()
    this.#ctx.tell(this.#host.runs.get(key), '$acquire', this.request!)
  }

  #beginWait(): void {
    const state = this.#state
    if (state.waitsFor === undefined) state.waitingSinceMs = this.#ctx.clock.wall()
    state.waitsFor = 'slot'
  }

  #tellParent(phase: YieldedChild['phase']): void {
    const { ref, id } = this.#state.parent!
    this.#ctx.tell(ref, '$childYielded', { workflow: this.#host.settings.id, id, phase })
  }

  /** A repeated grant of a yielded slot must not pass for the next grant. */
  #ticketFor(semaphore: string): string {
    const { ticket, yields } = this.#state.slots!
    return yields !== undefined && semaphore === semaphoreOf(null) ? `${ticket}.${yields}` : ticket
  }

  #semaphores(): readonly string[] {
    const { group } = this.#state
    const { id, runConcurrency } = this.#host.settings
    // A descendant of a run of the same workflow would wait for the slot of that run.
    const isDescendant = ancestorsOf(this.#state).includes(id)
    const isLimited = runConcurrency !== Number.POSITIVE_INFINITY && !isDescendant
    return [...(group === undefined ? [] : [semaphoreOf(group)]), ...(isLimited ? [semaphoreOf(null)] : [])]
  }
}
