import type { Target } from '../strategy.ts'

/** The state of a strategy for each target, by id. A target that is unavailable for a moment keeps its state. */
export class PerTarget<State> {
  readonly #make: () => State
  readonly #byId = new Map<string, State>()
  #list: readonly Target[] = []
  #states: State[] = []

  constructor(make: () => State) {
    this.#make = make
  }

  of({ id }: Target): State {
    return this.#byId.getOrInsertComputed(id, this.#make)
  }

  /**
   * Returns the states in the order of the targets. There are no lookups while the list object is the same: for 20
   * targets they would cost 300 ns for each pick.
   */
  all(targets: readonly Target[]): readonly State[] {
    if (targets === this.#list) return this.#states
    this.#list = targets
    this.#states = targets.map((target) => this.of(target))
    // Drop the states of removed targets.
    if (this.#byId.size > 2 * targets.length + 16) this.#forget()
    return this.#states
  }

  #forget(): void {
    const ids = new Set(this.#list.map(({ id }) => id))
    for (const id of this.#byId.keys()) if (!ids.has(id)) this.#byId.delete(id)
  }
}
