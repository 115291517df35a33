import type { ActorSystem } from '@troupe/core'
import { type ClusterView, clusterView, countOwnWork } from './cluster-view.ts'

/** How often viewers get a new snapshot, in ms. */
const PERIOD_MS = 1_000
/** A count of the blocked runs reads every shard, so only each fifth snapshot starts one. */
const SNAPSHOTS_PER_COUNT = 5

/** Sends snapshots of the cluster to viewers. Without a viewer it does nothing. */
export class Live {
  readonly #system: ActorSystem
  readonly #viewers = new Set<(view: ClusterView) => void>()
  #isRunning = false
  /** The last snapshot, as long as there are viewers: a new one need not wait for the next. */
  #latest: ClusterView | null = null

  constructor(system: ActorSystem) {
    this.#system = system
  }

  /** @returns ends the subscription */
  subscribe(viewer: (view: ClusterView) => void): () => void {
    this.#viewers.add(viewer)
    if (!this.#isRunning) void this.#run()
    else if (this.#latest !== null) viewer(this.#latest)
    return () => this.#viewers.delete(viewer)
  }

  async #run(): Promise<void> {
    this.#isRunning = true
    let work = countOwnWork(this.#system)
    for (let snapshots = 1; this.#viewers.size > 0; snapshots++) {
      // A snapshot does not wait for a later count.
      if (snapshots % SNAPSHOTS_PER_COUNT === 0)
        void countOwnWork(this.#system).then((counts) => {
          work = Promise.resolve(counts)
        })
      const view = await clusterView(this.#system, work)
      this.#latest = view
      for (const viewer of this.#viewers) viewer(view)
      await new Promise<void>((resolve) => this.#system.after(PERIOD_MS, resolve))
    }
    this.#latest = null
    this.#isRunning = false
  }
}
