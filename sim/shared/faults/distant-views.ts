import type { Random } from '@troupe/core'
import type { GroupView, ViewStore } from '@troupe/strategies/consensus'
import type { SimulatedNode } from '@troupe/testkit'

/** Creates the store of a run, which has one group. */
const made = (): { view: GroupView | null } => ({ view: null })

/** The view store of an arbiter outside of the cluster. Requests and answers are delayed and sometimes lost. */
export class DistantViews implements ViewStore {
  readonly #node: SimulatedNode
  readonly #stored: { view: GroupView | null }
  readonly #random: Random

  constructor(node: SimulatedNode) {
    this.#node = node
    this.#stored = node.outside(made)
    this.#random = node.random.stream('views')
  }

  read(): Promise<GroupView | null> {
    return this.#request(() => this.#stored.view)
  }

  replace(view: GroupView): Promise<GroupView> {
    return this.#request(() => {
      const { view: present } = this.#stored
      if (view.version === (present?.version ?? 0) + 1) {
        this.#stored.view = view
        this.#node.note('view', view)
      }
      return this.#stored.view!
    })
  }

  async #request<T>(request: () => T): Promise<T> {
    const random = this.#random
    await this.#delay()
    if (random.below(20) === 0) throw new Error('the request was lost')
    const answer = request()
    await this.#delay()
    if (random.below(20) === 0) throw new Error('the answer was lost')
    return answer
  }

  #delay(): Promise<void> {
    // One request in 20 is so late that its sender may have given up.
    const ms = this.#random.below(this.#random.below(20) === 0 ? 1_000 : 20)
    return new Promise((resolve) => void this.#node.runtime.scheduler.after(ms, resolve))
  }
}
