import type { Offers } from './offers.ts'

/** An actor that takes no message for this time, in ms, may be waiting for an offer of its own. */
export const BLOCKED_MS = 250
/** Maximum of uids in a report of waits. */
export const MAX_WAITS = 64
/** A peer's report of waits is valid for this time, in ms. The peer repeats it at each poll. */
const REPORT_MS = 500
/** A result is reused for this time, in ms, because thousands of peers may poll. */
const CACHE_MS = 10

interface Edge {
  readonly offers: Offers
  /** The uids that the peer waits for. */
  beyond: readonly string[]
  reportedMs: number
}

/**
 * The peers that the offers of this node wait for, directly or through other nodes. Each node passes its set to the nodes that
 * wait for it, as in path-pushing deadlock detection. The vertices are nodes, because an offer does not know the actor that made it.
 */
export class WaitGraph {
  /** By uid of the peer. */
  readonly #edges = new Map<string, Edge>()
  readonly #awaited = new Set<string>()
  #computedMs = Number.NEGATIVE_INFINITY

  add(uid: string, offers: Offers): void {
    this.#edges.set(uid, { offers, beyond: [], reportedMs: 0 })
  }

  delete(uid: string): void {
    this.#edges.delete(uid)
  }

  reported(uid: string, beyond: readonly string[], nowMs: number): void {
    const edge = this.#edges.get(uid)
    if (edge === undefined) return
    edge.beyond = beyond
    edge.reportedMs = nowMs
  }

  awaited(nowMs: number): ReadonlySet<string> {
    if (nowMs - this.#computedMs < CACHE_MS) return this.#awaited
    this.#computedMs = nowMs
    this.#awaited.clear()
    for (const [uid, { offers, beyond, reportedMs }] of this.#edges) {
      if (!offers.isBlocked(nowMs - BLOCKED_MS)) continue
      this.#awaited.add(uid)
      if (nowMs - reportedMs <= REPORT_MS) for (const other of beyond) this.#awaited.add(other)
    }
    return this.#awaited
  }
}
