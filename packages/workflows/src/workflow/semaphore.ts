// The entity that limits the concurrent runs of one group, or of a whole workflow.

import type { Handlers } from '@troupe/core'
import { type EntityContext, finishing, query } from '@troupe/data'
import type { RunHost } from './host.ts'
import type { RunMessages, SlotRequest } from './messages.ts'

export const SEMAPHORE_PREFIX = '$troupe/slots/'
const MAX_GRANTS_PER_TURN = 100
/** While runs wait, the semaphore applies a changed limit at this interval, and checks some of its holders. */
const CHECK_MS = 60_000
const CHECKED_HOLDERS = 20
const SHOWN_HOLDERS = 10
/**
 * Cancels come in bursts, as from a loop or from a parent. The slots that they free rest until no cancel has arrived for this long, or
 * each would begin a run that is about to be cancelled.
 */
export const REST_MS = 250
const MAX_REST_MS = 60_000

interface SemaphoreState {
  held: number
  waiting: number
  nextChecked: string
  /** `ancestors` has the workflows above the runs that have freed these slots. */
  resting?: { slots: number; untilMs: number; readonly sinceMs: number; ancestors: readonly string[] }
  bulkCancels?: readonly { readonly id: string; readonly workflow: string; readonly untilMs: number }[]
}

/** @param group null for all runs */
export function semaphoreOf(group: string | null): string {
  return SEMAPHORE_PREFIX + (group ?? '')
}

/** Grants slots in the order of the requests. Each request is a row, so a write does not grow with the line. */
export function semaphoreHandlers(ctx: EntityContext<RunMessages>, host: RunHost): Partial<Handlers<RunMessages>> {
  const state = ctx.state<SemaphoreState>({ held: 0, waiting: 0, nextChecked: '' })
  const line = ctx.rows<SlotRequest, number>('line')
  /** Both are by ticket. */
  const places = ctx.rows<number, string>('places')
  const holders = ctx.rows<SlotRequest, string>('holders')
  const free = (): number =>
    host.settings[ctx.key === SEMAPHORE_PREFIX ? 'runConcurrency' : 'groupConcurrency'] -
    state.held -
    (state.resting?.slots ?? 0)
  const notify = (request: SlotRequest): void => ctx.tell(host.runs.get(request.run), '$granted', request)

  function grant(request: SlotRequest): void {
    holders.put(request.ticket, request)
    state.held++
    notify(request)
  }

  function leaveLine(ticket: string, place: number): void {
    line.delete(place)
    places.delete(ticket)
    state.waiting--
  }

  /** @returns whether the ticket had a slot */
  async function remove(ticket: string): Promise<boolean> {
    const place = await places.get(ticket)
    if (place !== undefined) leaveLine(ticket, place)
    if (place !== undefined || (await holders.get(ticket)) === undefined) return false
    holders.delete(ticket)
    state.held--
    return true
  }

  function bulkCancels(): NonNullable<SemaphoreState['bulkCancels']> {
    return state.bulkCancels?.filter(({ untilMs }) => untilMs > ctx.clock.wall()) ?? []
  }

  function restEndMs(): number {
    const { untilMs, ancestors } = state.resting!
    const causes = bulkCancels().filter(({ workflow }) => ancestors.includes(workflow))
    return Math.max(untilMs, ...causes.map((cause) => cause.untilMs))
  }

  function forgetUnlessCancelling(): void {
    const [first] = bulkCancels()
    if (first === undefined) ctx.forget()
    else ctx.alarm('$checkSlots', { at: first.untilMs })
  }

  async function serve(): Promise<void> {
    if (state.resting !== undefined && (state.waiting === 0 || restEndMs() <= ctx.clock.wall())) delete state.resting
    const limit = Math.min(free(), state.waiting, MAX_GRANTS_PER_TURN)
    for (const { key, value } of limit > 0 ? await line.list({ limit }) : []) {
      leaveLine(value.ticket, key)
      grant(value)
    }
    if (state.held + state.waiting === 0) return void forgetUnlessCancelling()
    if (state.waiting === 0) return void ctx.cancel('$checkSlots')
    if (state.resting !== undefined && free() <= 0) return void ctx.alarm('$checkSlots', { at: restEndMs() })
    const isSet = ctx.alarms().some(({ atMs }) => atMs > ctx.clock.wall())
    if (free() > 0 || !isSet) ctx.alarm('$checkSlots', { afterMs: free() > 0 ? 0 : CHECK_MS })
  }

  return {
    async $acquire(request) {
      const { ticket } = request
      if ((await holders.get(ticket)) !== undefined || (await places.get(ticket)) !== undefined) return
      if (state.waiting === 0 && free() > 0) return void grant(request)
      places.put(ticket, line.append(request))
      state.waiting++
      await serve()
    },
    $release: finishing(async (ticket) => {
      await remove(ticket)
      await serve()
    }),
    $withdraw: finishing(async ({ ticket, ancestors }) => {
      const nowMs = ctx.clock.wall()
      if (await remove(ticket)) {
        state.resting ??= { slots: 0, sinceMs: nowMs, untilMs: nowMs, ancestors }
        state.resting.slots++
        state.resting.ancestors = [...new Set([...state.resting.ancestors, ...ancestors])]
      }
      if (state.resting !== undefined)
        state.resting.untilMs = Math.min(nowMs + REST_MS, state.resting.sinceMs + MAX_REST_MS)
      await serve()
    }),
    $bulkCancel: finishing(async ({ id, workflow, forMs }) => {
      const untilMs = ctx.clock.wall() + forMs
      state.bulkCancels = [...bulkCancels().filter((other) => other.id !== id), { id, workflow, untilMs }]
      await serve()
    }),
    $holders: query(async () => {
      const shown = await holders.list({ limit: SHOWN_HOLDERS })
      return { held: state.held, waiting: state.waiting, ids: shown.map(({ value }) => value.run) }
    }),
    // A run does not release its slot if a restore replaces it.
    $checkSlots: finishing(async () => {
      const checked = await holders.list({ start: state.nextChecked, limit: CHECKED_HOLDERS + 1 })
      state.nextChecked = checked[CHECKED_HOLDERS]?.key ?? ''
      if (free() <= 0 && state.resting === undefined)
        for (const { value } of checked.slice(0, CHECKED_HOLDERS)) notify(value)
      await serve()
    }),
  }
}
