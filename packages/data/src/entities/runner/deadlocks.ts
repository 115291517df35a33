import type { ActorRef } from '@troupe/core/internal/kernel'
import { spawnedActor } from '@troupe/core/internal/operations'
import type { Activation } from '../activation/activation.ts'
import { entityAt, packProbe } from '../format/region-protocol.ts'
import { positionOf } from '../format/row-keys.ts'

/** A probe starts when a request has waited this long behind a handler that awaits an ask. */
const SUSPECT_MS = 100
/** Longer cycles are not detected. A probe follows every path up to this length, so it stops at an entity that awaits many asks. */
const MAX_CYCLE = 8
const MAX_CHASED_ASKS = 4

interface Suspect {
  readonly activation: Activation
  readonly actor: ActorRef<never> | null
}

/** Finds entities whose handlers wait for each other, by edge chasing (Chandy, Misra and Haas). */
export class Deadlocks {
  /** The entities for which a probe is about to start. */
  readonly #suspects = new Set<Suspect>()

  /** Called when a request arrives while a handler of the entity is pending. */
  suspect(entity: Suspect): void {
    const { actor, activation } = entity
    if (this.#suspects.has(entity) || actor === null || spawnedActor.awaitedBy(actor).length === 0) return
    this.#suspects.add(entity)
    activation.shard.after(SUSPECT_MS, () => {
      this.#suspects.delete(entity)
      if (activation.mailbox.hasWork) chase(entity, [], [])
    })
  }
}

/** Forwards a probe along the asks of an entity's pending handler. @param paths the entities that the probe has passed */
export function chase({ activation, actor }: Suspect, paths: readonly string[], messages: readonly string[]): void {
  const { path } = activation
  const { types, carrier } = activation.type
  const asks = actor === null ? [] : spawnedActor.awaitedBy(actor)
  const [first, second = path] = paths
  if (first === path) {
    if (asks.some(({ target }) => target === second)) carrier.foundCycle(paths, messages)
    return
  }
  if (paths.includes(path) || paths.length === MAX_CYCLE) return
  for (const { target, message } of paths.length === 0 ? asks : asks.slice(0, MAX_CHASED_ASKS)) {
    const { type = '', key = '' } = entityAt(target) ?? {}
    const claim = types.joined.get(type)?.router.claimAt(positionOf(key))
    claim?.region.tell('$probe', packProbe({ key, paths: [...paths, path], messages: [...messages, message] }))
  }
}
