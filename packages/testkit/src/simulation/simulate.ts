import { is, requireOptions } from '@troupe/core/internal/kernel'
import { isMessageFault, isNemesisOperation } from '../nemesis/check-nemesis.ts'
import { REPEAT } from './event-loop.ts'
import type { Run, SimulateOptions } from './run.ts'
import { scenario as checkScenario } from './scenario.ts'
import { Simulation } from './simulation.ts'
import type { MachineStalledError } from './simulation-error.ts'
import { LIVELOCK } from './violation.ts'

/**
 * Runs a scenario once. First faults occur while clients work. Then all faults are healed, and the cluster must
 * converge and work again. Finally the checkers judge the history. The first violation ends the run.
 *
 * @throws {UnknownOptionError | InvalidOptionError}
 */
export async function simulate(options: SimulateOptions): Promise<Run> {
  const seed = (value: unknown): string | null =>
    typeof value === 'number' ? is.integer(0)(value) : is.string(value) && 'a number of at least 0, or a string'
  requireOptions(
    'simulate',
    options,
    { scenario: is.object, seed },
    {
      mode: is.oneOf('fifo', 'explore'),
      nemesis: listOf(isNemesisOperation, 'a list of { atMs, op, ... }'),
      messageFaults: listOf(isMessageFault, 'a list of { link, n, fault }'),
      durationMs: is.integer(1),
      nodes: is.integer(1),
      clients: is.integer(0),
      operations: is.integer(0),
      leftOut: listOf((value) => Number.isSafeInteger(value), 'a list of numbers'),
      record: is.boolean,
      trap: is.boolean,
      turnLimitMs: is.number(1),
      runLimitMs: is.number(0, Number.POSITIVE_INFINITY),
    },
  )
  const scenario = checkScenario(options.scenario)
  let previous: { readonly run: Run; readonly atMs: number } | null = null
  for (let slowdown = 1; ; slowdown *= SLOWDOWN_STEP) {
    const stalls: MachineStalledError[] = []
    const stalledAtMs: number | null = previous?.atMs ?? null
    const onStall = (error: MachineStalledError): void => void stalls.push(error)
    const run: Run = await new Simulation({ ...options, scenario, [REPEAT]: { slowdown, stalledAtMs, onStall } }).run()
    if (previous !== null && hasDiverged(run, previous.atMs)) return previous.run
    const [stall] = stalls
    if (stall === undefined) return run
    if (slowdown >= MAX_SLOWDOWN) throw stall
    previous = { run, atMs: stall.atMs }
  }
}

/** A turn that was cut off ran no `finally`. If that has left state in a module, the next run fails before it gets as far. */
function hasDiverged({ violations }: Run, cutOffAtMs: number): boolean {
  return violations.some(({ name, atMs }) => name !== LIVELOCK && atMs <= cutOffAtMs)
}

/** A run that a stall of the machine has cut off is repeated with more real time for each turn. */
const SLOWDOWN_STEP = 3
const MAX_SLOWDOWN = 27

function listOf(isOne: (value: unknown) => boolean, expected: string): (value: unknown) => string | null {
  return (value) => (Array.isArray(value) && value.every(isOne) ? null : expected)
}
