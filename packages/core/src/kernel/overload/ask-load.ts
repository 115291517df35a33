import type { Cancellable } from '../../host/runtime.ts'
import type { EarlierQueue } from './admission.ts'

/** All that overload control knows about an ask: `Origin.load`. An origin may be its own load, which saves an object for each ask. */
export interface AskLoad {
  /** Whether admission control may refuse it. */
  readonly isRefusable?: boolean
  /** Its whole time, in ms. */
  readonly timeoutMs?: number
  /** The round trip to the node of its caller, in ms. */
  readonly roundTripMs?: number
  /** The queue of the `node` that has passed it on. */
  readonly earlierQueue?: EarlierQueue | null
  /**
   * The ids of the `InFlightLimit`s whose handlers wait for this ask, directly or through other asks. It is empty for the ask of another
   * local actor, and null if no actor is known to wait.
   */
  readonly heldLimits?: readonly number[] | null
  /** Only an ask of another node has it: a timer that `begin` and any answer cancel. */
  waitLimit?: Cancellable | null
  /** For a placeholder: the `InFlightLimit.nextArrival` of the message that it stands for. */
  readonly arrival?: number | undefined
}
