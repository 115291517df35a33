import type { Run, SimulateOptions } from '../simulation/run.ts'
import { simulate } from '../simulation/simulate.ts'
import { CHECKPOINT_EVENTS, type TraceEvent } from '../simulation/trace.ts'
import type { Violation } from '../simulation/violation.ts'

/**
 * Runs a seed again and compares the hashes. Costs one run; if they differ, up to six more, with all events recorded.
 *
 * @param run the result of `simulate(options)`
 * @returns null if both runs are the same; otherwise a violation that names the first event that differs
 */
export async function checkDeterminism(
  run: Run,
  options: SimulateOptions,
  runAgain: typeof simulate = simulate,
): Promise<Violation | null> {
  const again = await runAgain(options)
  if (again.hash === run.hash) return null
  for (let attempt = 0; attempt < RECORDED_ATTEMPTS; attempt++) {
    const first = await runAgain({ ...options, record: true })
    const second = await runAgain({ ...options, record: true })
    if (first.hash !== second.hash) return violation(first, second)
  }
  return violation(run, again)
}

/** A difference that occurs only now and then may be absent from the recorded runs. */
const RECORDED_ATTEMPTS = 3

function violation(first: Run, second: Run): Violation {
  const checkpoint = firstDifference(first.checkpoints, second.checkpoints)
  const from = checkpoint * CHECKPOINT_EVENTS
  const where = `events ${from} to ${from + CHECKPOINT_EVENTS} differ (hash ${first.hash} and ${second.hash})`
  const at = first.trace.findIndex((event, i) => line(event) !== line(second.trace[i]))
  const one = first.trace[at]
  const other = second.trace[at]
  const difference =
    one !== undefined
      ? `the first run recorded ${line(one)} where the second recorded ${line(other)}; ` +
        'check for state that survives between runs, such as module-level variables'
      : second.trace.length > first.trace.length
        ? `the first run ended where the second recorded ${line(second.trace[first.trace.length])}`
        : 'the recorded events are the same: check for state that survives between runs (such as module-level ' +
          'variables), and compare message bytes and actor turns'
  const event = one ?? other
  return {
    kind: 'nondeterminism',
    name: 'trace',
    message: `two runs of the same seed differ; ${where}; ${difference}`,
    atMs: event?.atMs ?? Math.min(first.simulatedMs, second.simulatedMs),
    ...(event === undefined || event.node === '' ? {} : { node: event.node }),
  }
}

function line(event: TraceEvent | undefined): string {
  if (event === undefined) return 'nothing'
  const { atMs, node, kind, peer, n, sizeBytes, text, process } = event
  const details = [
    peer === undefined ? '' : ` ${peer}`,
    n === undefined ? '' : ` frame ${n}`,
    sizeBytes === undefined ? '' : ` of ${sizeBytes} bytes`,
    process === undefined ? '' : ` ${process}`,
    text === undefined ? '' : ` ${text}`,
  ]
  return `"${atMs} ms ${node} ${kind}${details.join('')}"`
}

/**
 * Returns the first index at which two lists of checkpoints differ; if one is a prefix of the other, its length.
 * Bisects, as each checkpoint depends on all events before it.
 */
export function firstDifference(first: readonly string[], second: readonly string[]): number {
  let low = 0
  let high = Math.min(first.length, second.length)
  while (low < high) {
    const middle = (low + high) >> 1
    if (first[middle] === second[middle]) low = middle + 1
    else high = middle
  }
  return low
}
