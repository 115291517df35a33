import type { ActorSystem } from '@troupe/core'
import { checkOptions, is, type OptionCheck, requireOptions, toError } from '@troupe/core/internal/kernel'
import { pause } from './waiting.ts'

/** The counts of an action on many runs or jobs. */
export interface Progress {
  /** The items on which the action has ended. */
  readonly done: number
  /** Those for which it did not return false. */
  readonly changed: number
  /** Those for which it threw, and the message of the first such error. */
  readonly failed: number
  readonly error: string | null
}

export interface EachOptions {
  /** The maximum rate of actions. Default 200. */
  readonly perSecond?: number | undefined
  /** Called after each action. */
  readonly onProgress?: ((progress: Progress) => void) | undefined
  /** Stops starting actions. The promise rejects with its reason when the running ones have ended. */
  readonly signal?: AbortSignal | undefined
}

/** An action on `size` items. */
export interface BulkAction {
  readonly size: number
  /** Whether it starts only when all earlier actions have ended, or after `MAX_STAGE_WAIT_MS`. */
  readonly awaitsEarlier?: boolean
  /** @returns the number of items that it has changed */
  run(): Promise<number>
}

export const EACH_OPTIONS: Readonly<Record<keyof EachOptions, OptionCheck>> = {
  perSecond: is.number(0.001, Number.POSITIVE_INFINITY),
  onProgress: is.function,
  signal: is.objectWith('an AbortSignal', 'addEventListener'),
}

const PER_SECOND = 200
/** The items whose actions run concurrently, and so share their writes. */
const MAX_RUNNING = 256
/** After a stall, the rate is exceeded for at most this much time. */
const CATCH_UP_MS = 50
/** An action may itself wait for one of a later stage, as for the result of a run that needs a slot. */
const MAX_STAGE_WAIT_MS = 10_000

/**
 * Calls an action for each item, at a limited rate. A failed action does not stop the others.
 *
 * @param stageOf an item waits until the actions on all items of lower stages have ended. The first stage is 0
 */
export async function each<T>(
  system: ActorSystem,
  items: AsyncIterable<T>,
  action: (item: T) => unknown,
  options: EachOptions = {},
  stageOf: (item: T) => number = () => 0,
): Promise<Progress> {
  requireOptions('each', { action }, { action: is.function })
  checkOptions('each', options, EACH_OPTIONS)
  const actionOn = (item: T): BulkAction => ({ size: 1, run: async () => Number((await action(item)) !== false) })
  async function* actions(): AsyncGenerator<BulkAction> {
    const stages: T[][] = []
    for await (const item of items) {
      options.signal?.throwIfAborted()
      const stage = stageOf(item)
      stages[stage] ??= []
      if (stage > 0) stages[stage].push(item)
      else yield actionOn(item)
    }
    for (const later of Object.values(stages))
      for (const [i, item] of later.entries()) yield { ...actionOn(item), awaitsEarlier: i === 0 }
  }
  return runActions(system, actions(), options)
}

/** Like `each`, for actions on several items. The rate and the progress count the items. */
export async function runActions(
  system: ActorSystem,
  actions: AsyncIterable<BulkAction>,
  options: EachOptions,
): Promise<Progress> {
  const { perSecond = PER_SECOND, onProgress, signal } = options
  const progress = { done: 0, changed: 0, failed: 0, error: null as string | null }
  const perform = async ({ size, run }: BulkAction): Promise<void> => {
    try {
      const changed = await run()
      progress.changed += changed
    } catch (error) {
      progress.failed += size
      progress.error ??= toError(error).message
    }
    progress.done += size
    try {
      onProgress?.({ ...progress })
    } catch (error) {
      system.log.error('onProgress of each threw an error', error)
    }
  }
  const running: Promise<void>[] = []
  let dueMs = system.clock.now()
  try {
    for await (const action of actions) {
      if (action.awaitsEarlier === true) await pause(system, MAX_STAGE_WAIT_MS, Promise.all(running))
      if (running.length * action.size >= MAX_RUNNING) await running.shift()
      const waitMs = dueMs - system.clock.now()
      if (waitMs >= 1) await pause(system, waitMs)
      signal?.throwIfAborted()
      dueMs = Math.max(dueMs, system.clock.now() - CATCH_UP_MS) + (1_000 * action.size) / perSecond
      running.push(perform(action))
    }
  } finally {
    await Promise.all(running)
  }
  return progress
}
