/*
 * JavaScript does not tell who awaits a promise. So a rehearsal finds out: it invents the results of some calls, and watches the function.
 * This sees through helper functions, and through every combinator. Each answer costs a replay, so callers ask only when it matters.
 */
import { areEqual } from '../codec.ts'
import { placeholders } from './placeholder.ts'
import { type Call, isTimer, type Replay } from './replay.ts'

/** The calls that a rehearsal follows beyond the history, besides as many as the run has made. A loop may never end. */
const MAX_INVENTED = 100

type Settle = (call: Call) => void

const failing: Settle = (call) => call.reject(new Error('this replay only checks whether the workflow awaits the call'))
const succeeding: Settle = (call) => call.resolve(call.kind === 'sleep' ? undefined : placeholders()[0])
const withholding: Settle = () => {}

interface Supposed {
  readonly rehearsal: Replay
  /** The calls that the run has not made, or has made later. */
  readonly invented: readonly Call[]
  readonly isEndless: boolean
}

/** Whether the function would have got ahead of its history, had these calls ended immediately. So it has awaited them at some time. */
export async function wasAwaited(replay: Replay, calls: readonly Call[]): Promise<boolean> {
  // `Promise.any` ignores a failure, and `Promise.all` needs more than one result.
  for (const settle of [failing, succeeding]) {
    const supposed = await suppose(replay, calls, settle, 'first')
    if (getsAhead(replay, supposed)) return true
  }
  return false
}

/** Whether the function has got this far without the result of a call, and does not await it now. */
export async function isIgnored(replay: Replay, call: Call): Promise<boolean> {
  const { rehearsal, invented } = await suppose(replay, [call], withholding, 'last')
  const hasSameCalls = invented.length === 0 && rehearsal.calls.size === replay.calls.size - 1
  if (!hasSameCalls || !hasSameEnd(replay, rehearsal)) return false
  return replay.outcome !== null || !getsAhead(replay, await suppose(replay, [call], failing, 'last'))
}

/** Whether the function ends at the same place without the result of `cause`, and so without the call `effect`. */
export async function endsWithout(replay: Replay, cause: Call, effect: Call): Promise<boolean> {
  const { rehearsal } = await suppose(replay, [cause], withholding, 'last')
  return rehearsal.endedAfter === replay.endedAfter && !rehearsal.calls.has(effect.name)
}

/** Whether a step or a child would start after these calls. */
export async function leadsToWork(replay: Replay, calls: readonly Call[]): Promise<boolean> {
  const { invented } = await suppose(replay, calls, succeeding, 'last')
  return !invented.every(isTimer)
}

/** The errors that the code does not handle, if it gets all saved results. */
export async function unhandledErrors(replay: Replay): Promise<readonly unknown[]> {
  const { rehearsal } = await suppose(replay, [], withholding, 'last')
  return rehearsal.unhandled
}

/** @param when whether the calls end before or after all saved results */
async function suppose(
  replay: Replay,
  calls: readonly Call[],
  settle: Settle,
  when: 'first' | 'last',
): Promise<Supposed> {
  const names = new Set(calls.map(({ name }) => name))
  const maxInvented = replay.calls.size + MAX_INVENTED
  const invented: Call[] = []
  const held: Call[] = []
  const intercept = (call: Call): boolean => {
    if (names.delete(call.name)) {
      if (when === 'first') settle(call)
      else held.push(call)
      return true
    }
    const real = replay.calls.get(call.name)
    if (real !== undefined && real.after <= call.after) return false
    if (invented.push(call) <= maxInvented) settle(call)
    return true
  }
  const rehearsal = await replay.rehearseWith(intercept, () => held.forEach(settle))
  return { rehearsal, invented, isEndless: invented.length > maxInvented }
}

function getsAhead({ endedAfter }: Replay, { rehearsal, isEndless }: Supposed): boolean {
  if (endedAfter === null) return rehearsal.outcome !== null || isEndless
  return rehearsal.endedAfter !== null && rehearsal.endedAfter < endedAfter
}

function hasSameEnd({ outcome: real }: Replay, { outcome: other }: Replay): boolean {
  if (real === null || other === null) return real === other
  return 'next' in real && 'next' in other && areEqual(real.next, other.next)
}
