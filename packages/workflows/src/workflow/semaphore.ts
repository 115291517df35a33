// The entity that limits the concurrent runs of one group, or of a whole workflow.

import type { Handlers } from '@troupe/core'
import { type EntityContext, finishing } from '@troupe/data'
import type { RunHost } from './host.ts'
import type { RunMessages, SlotRequest } from './messages.ts'

export const SEMAPHORE_PREFIX = '$troupe/slots/'
const MAX_GRANTS_PER_TURN = 100
/** While runs wait, the semaphore applies a changed limit at this interval, and checks some of its holders. */
const CHECK_MS = 60_000
const CHECKED_HOLDERS = 20

/** @param group null for all runs */
export function semaphoreOf(group: string | null): string {
  return SEMAPHORE_PREFIX + (group ?? '')
}

/** Grants slots in the order of the requests. Each request is a row, so a write does not grow with the line. */
export function semaphoreHandlers(ctx: EntityContext<RunMessages>, host: RunHost): Partial<Handlers<RunMessages>> {
  const state = ctx.state({ held: 0, waiting: 0, nextChecked: '' })
  const line = ctx.rows<SlotRequest, number>('line')
  /** Both are by ticket. */
  const places = ctx.rows<number, string>('places')
  const holders = ctx.rows<SlotRequest, string>('holders')
  const free = (): number =>
    host.settings[ctx.key === SEMAPHORE_PREFIX ? 'runConcurrency' : 'groupConcurrency'] - state.held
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

  async function serve(): Promise<void> {
    const limit = Math.min(free(), state.waiting, MAX_GRANTS_PER_TURN)
    for (const { key, value } of limit > 0 ? await line.list({ limit }) : []) {
      leaveLine(value.ticket, key)
      grant(value)
    }
    if (state.held + state.waiting === 0) return void ctx.forget()
    if (state.waiting === 0) return void ctx.cancel('$checkSlots')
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
      const place = await places.get(ticket)
      if (place !== undefined) leaveLine(ticket, place)
      else if ((await holders.get(ticket)) !== undefined) {
        holders.delete(ticket)
        state.held--
      }
      await serve()
    }),
    // A run does not release its slot if a restore replaces it.
    $checkSlots: finishing(async () => {
      const checked = await holders.list({ start: state.nextChecked, limit: CHECKED_HOLDERS + 1 })
      state.nextChecked = checked[CHECKED_HOLDERS]?.key ?? ''
      if (free() <= 0) for (const { value } of checked.slice(0, CHECKED_HOLDERS)) notify(value)
      await serve()
    }),
  }
}
