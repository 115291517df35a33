import { spawnedActor } from '@troupe/core/internal'
import { entityAt } from '../messages.ts'
import { positionOf } from '../storage/row-keys.ts'
import type { Activation } from './activation.ts'

/** Follows the asks of pending handlers from entity to entity. It has found a cycle when it returns to the first one. */
export type Probe = readonly [key: string, paths: readonly string[], messages: readonly string[]]

/** A probe begins when a request has waited so long behind a handler that asks. */
export const SUSPECT_MS = 100
/** Longer cycles are not found. A probe takes each way up to this length, so it ends at an entity that awaits many asks. */
const MAX_LENGTH = 8
const MAX_ASKS = 4

/** Passes a probe on along the asks of an entity's pending handler (edge chasing, by Chandy, Misra and Haas). */
export function chase(activation: Activation, paths: readonly string[], messages: readonly string[]): void {
  const { path, runner, shard } = activation
  const { types } = shard.region
  const asks = runner.actor === null ? [] : spawnedActor.awaitedBy(runner.actor)
  if (paths[0] === path) {
    if (asks.some(({ target }) => target === (paths[1] ?? path))) types.carrier.foundCycle(paths, messages)
    return
  }
  if (paths.includes(path) || paths.length === MAX_LENGTH) return
  for (const { target, message } of asks.slice(0, paths.length === 0 ? undefined : MAX_ASKS)) {
    const { type = '', key = '' } = entityAt(target) ?? {}
    const claim = types.joined.get(type)?.router.claimAt(positionOf(key))
    if (claim?.version !== undefined) claim.region.tell('$probe', [key, [...paths, path], [...messages, message]])
  }
}
