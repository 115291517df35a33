import { type FaultOptions, MISTAKES } from '../nemesis/fault-options.ts'
import type { Coverage } from '../simulation/coverage.ts'
import type { Scenario } from '../simulation/scenario.ts'
import type { Outcome, Sweep } from './sweep.ts'

/** A reason why runs without a violation prove less than they seem to. */
export interface Caveat {
  readonly name: 'unanswered' | 'unrecorded' | 'unjudged' | 'undecided' | 'unlinked' | 'uncrashed'
  /** Nothing was tested, or fewer seeds passed than were asked for. The other caveats may be intended. */
  readonly isFatal: boolean
  /** Says what is missing and how to add it. */
  readonly message: string
}

/**
 * Properties of a scenario that decide how much its runs can show. Plain data, so that a worker process can send them.
 */
export interface Traits {
  readonly hasClients: boolean
  readonly hasCheckers: boolean
  /** It has another judge: an invariant, `converged` or `settle`. */
  readonly hasOthers: boolean
  /** It has at most one node, so no connections. */
  readonly isAlone: boolean
  /** Crashes are enabled, but with fewer than three nodes `maxDown` defaults to 0, so none happens. */
  readonly hasNoneToSpare: boolean
}

export function traitsOf(scenario: Scenario): Traits {
  const { clients = 0, checkers = [], invariant, converged, settle, nodes = 3, faults = {} } = scenario
  const most =
    typeof nodes === 'number' ? nodes : Array.isArray(nodes) ? nodes.length : (nodes as { readonly max: number }).max
  return {
    hasClients: clients > 0,
    hasCheckers: checkers.length > 0,
    hasOthers: [invariant, converged, settle].some((judge) => judge !== undefined),
    isAlone: most === 1,
    hasNoneToSpare: most < 3 && faults !== false && faults.maxDown === undefined && mayCrash(faults),
  }
}

const GOING_DOWN = ['crash', 'wipe', 'upgrade', 'stop', ...MISTAKES.filter((kind) => kind !== 'wrong-clock')]

function mayCrash({ kinds }: FaultOptions): boolean {
  return kinds === undefined || kinds.some((kind) => GOING_DOWN.includes(kind))
}

/** Maximum number of seeds that a message names. */
const MAX_NAMED = 5

/**
 * Caveats of runs that have shown no violation. Empty when each run has tested something.
 *
 * @param seeds of a `Sweep`
 */
export function caveatsOf(
  traits: Traits,
  coverage: Coverage,
  seeds: Pick<Sweep<Outcome>, 'passed' | 'unanswered' | 'lacking'> = { passed: 0, unanswered: [], lacking: 0 },
): Caveat[] {
  const { hasClients, hasCheckers, hasOthers, isAlone, hasNoneToSpare } = traits
  const { ok, fail, info, notes, error, undecided, isLinked } = coverage
  const { passed, unanswered, lacking } = seeds
  const caveats: Caveat[] = []
  if (ok === 0 && fail + info > 0) {
    const why = error === null ? 'they never completed' : `the first ended with: ${error}`
    caveats.push({
      name: 'unanswered',
      isFatal: true,
      message: `none of the ${fail + info} client operations was answered, so nothing was tested; ${why}`,
    })
  } else if (unanswered.length > 0) {
    const named = `${unanswered.slice(0, MAX_NAMED).join(', ')}${unanswered.length > MAX_NAMED ? ', ...' : ''}`
    const cause =
      passed === 0 && error !== null
        ? `the first error was: ${error}`
        : 'give the cluster time to form: raise durationMs, set faults.afterMs, or configure a faster network'
    const result =
      lacking > 0
        ? `so ${passed} of the ${passed + lacking} requested seeds passed`
        : 'which do not count as passed and are replaced by further seeds'
    caveats.push({
      name: 'unanswered',
      isFatal: lacking > 0,
      message: `no client got an answer in ${unanswered.length} of ${passed + unanswered.length} seeds (${named}), ${result}; ${cause}`,
    })
  }
  if (ok + fail + info + notes === 0 && (hasClients || hasCheckers)) {
    const message = hasClients
      ? 'the clients recorded no operation: check that "client" finds its target and calls client.operation(...)'
      : 'there is no history to check: set "clients" in the scenario, and a "client" that calls client.operation(...)'
    // Only checkers need a history.
    caveats.push({ name: 'unrecorded', isFatal: hasCheckers, message })
  }
  if (!hasCheckers && !hasOthers) {
    caveats.push({
      name: 'unjudged',
      isFatal: false,
      message: 'the scenario can only detect crashes: add checkers, an invariant, converged or settle',
    })
  }
  if (!isAlone && !isLinked) {
    caveats.push({
      name: 'unlinked',
      isFatal: false,
      message: 'no two nodes were ever connected: check that "start" calls createSystem({ seeds: node.others })',
    })
  }
  if (undecided !== null) {
    caveats.push({ name: 'undecided', isFatal: false, message: `a checker could not decide: ${undecided}` })
  }
  if (hasNoneToSpare) {
    caveats.push({
      name: 'uncrashed',
      isFatal: false,
      message:
        'no node ever crashes, because a cluster of fewer than three nodes would lose its majority: set faults: { ' +
        'maxDown: 1 }, or add nodes',
    })
  }
  return caveats
}
