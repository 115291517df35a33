import { type ActorSystem, type Extension, extension } from '@troupe/core'

/** A replica is current while it gets each change within this time. */
const ROUND_MS = 5_000

/**
 * Decides whether a replica has the data of its source. A count of entries cannot tell, because they differ in size. So each round
 * notes the position of the source, and measures the time that the replica takes to reach it.
 *
 * @see Ongaro 2014, "Consensus: Bridging Theory and Practice", section 4.2.1
 */
export class CatchUp {
  /** Null while the replica lacks nothing. */
  #round: { readonly position: number; readonly sinceMs: number } | null = null
  #isCurrent: boolean

  /** @param isCurrent the verdict until the first round has ended */
  constructor(isCurrent: boolean) {
    this.#isCurrent = isCurrent
  }

  /** @param position of the source @param reached by the replica @returns whether the replica is current */
  observe(position: number, reached: number, nowMs: number): boolean {
    const round = this.#round
    if (reached >= position) {
      this.#round = null
      this.#isCurrent = true
    } else if (round === null || reached >= round.position) {
      if (round !== null && nowMs - round.sinceMs <= ROUND_MS) this.#isCurrent = true
      this.#round = { position, sinceMs: nowMs }
    } else if (nowMs - round.sinceMs > ROUND_MS) this.#isCurrent = false
    return this.#isCurrent
  }
}

interface Observed {
  readonly catchUp: CatchUp
  readonly atMs: number
}

/** By replica, the least recently observed first. */
const observed: Extension<Map<string, Observed>> = /* @__PURE__ */ extension('catch-ups', () => new Map())

/**
 * Whether a replica has been seen to catch up. Call it repeatedly with new positions.
 *
 * @param replica names the replica and its source, uniquely on this node
 */
export function hasReached(system: ActorSystem, replica: string, position: number, reached: number): boolean {
  const all = system.extension(observed)
  const nowMs = system.clock.now()
  // An older observation says nothing about the time since.
  for (const [name, { atMs }] of all) {
    if (nowMs - atMs <= ROUND_MS) break
    all.delete(name)
  }
  const catchUp = all.get(replica)?.catchUp ?? new CatchUp(false)
  all.delete(replica)
  all.set(replica, { catchUp, atMs: nowMs })
  return catchUp.observe(position, reached, nowMs)
}
