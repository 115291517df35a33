import type { Runner } from '../runner/runner.ts'

/** The entities of one type in memory, the least recently used first. The list is linked through them, so a use allocates nothing. */
export class UseOrder {
  size = 0
  #oldest: Runner | null = null
  #newest: Runner | null = null

  add(runner: Runner): void {
    runner.older = this.#newest
    if (this.#newest === null) this.#oldest = runner
    else this.#newest.newer = runner
    this.#newest = runner
    this.size++
  }

  /** Has no effect on an entity that is not in the list. */
  delete(runner: Runner): void {
    const { older, newer } = runner
    if (older === null && runner !== this.#oldest) return
    if (older === null) this.#oldest = newer
    else older.newer = newer
    if (newer === null) this.#newest = older
    else newer.older = older
    runner.older = null
    runner.newer = null
    this.size--
  }

  /** Moves an entity to the end, unless it has left the list. */
  used(runner: Runner): void {
    if (runner.newer === null) return
    this.delete(runner)
    this.add(runner)
  }

  /** The caller may delete the entity that it is visiting. */
  *[Symbol.iterator](): Generator<Runner> {
    for (let runner = this.#oldest; runner !== null;) {
      const { newer } = runner
      yield runner
      runner = newer
    }
  }
}
