/*
 * A node announces its weight by registering a child whose name contains it. The weight thus travels with the registrations: followers
 * need no request that could be lost, and targets that are no nodes get no message that they do not know.
 */
import { type AnyRef, actor, type Context, type Protocol } from '@troupe/core'
import { nodeOf } from '@troupe/core/internal/kernel'

export const Weights: Protocol<Record<never, never>> = { id: 'troupe.weights' }

const PREFIX = 'weight-'

export function isWeight(value: unknown): string | null {
  return typeof value === 'number' && value > 0 && value <= Number.MAX_SAFE_INTEGER ? null : 'a number above 0'
}

export function announceWeight(ctx: Pick<Context<never>, 'spawn'>, weight: number): void {
  const announcement = actor(Weights, (own) => {
    own.register(Weights)
    return {}
  })
  ctx.spawn(announcement, { name: PREFIX + weight })
}

/** The weights that nodes have announced. */
export class AnnouncedWeights {
  /** By the system and path of the node. */
  readonly #weights = new Map<string, number>()

  /** @param announcements the actors registered under {@link Weights} */
  constructor(announcements: readonly AnyRef[]) {
    for (const ref of announcements) {
      const slash = ref.path.lastIndexOf('/')
      const weight = Number(ref.path.slice(slash + 1 + PREFIX.length))
      if (isWeight(weight) === null) this.#weights.set(nodeOf(ref) + ref.path.slice(0, slash), weight)
    }
  }

  of(ref: AnyRef): number | undefined {
    return this.#weights.get(nodeOf(ref) + ref.path)
  }
}
