import type { EngineNode } from '../engine/node/engine-node.ts'
import type { DroppedType } from '../shards/views.ts'
import { type DeletionReport, DroppedTypes, notStored, stillOpen } from './dropped-types.ts'

/** The rows that one transaction deletes. */
const DELETED_ROWS = 2_000

/** The dropped types of a store with an engine. The database keeps their rows, and each backup has them. */
export class DroppedSpaces extends DroppedTypes {
  readonly #node: EngineNode
  /** The names of the spaces at the last search. */
  #stored: readonly string[] = []

  constructor(node: EngineNode) {
    super(node.lease.system)
    this.#node = node
  }

  get isReady(): boolean {
    return true
  }

  async list(): Promise<readonly DroppedType[]> {
    return this.#names.map((name) => ({ name, risk: null }))
  }

  get #names(): readonly string[] {
    return this.#stored.filter((name) => !this.#node.spaces.has(name))
  }

  protected async search(): Promise<void> {
    const { breakers } = this.#node.lease
    if (breakers.refusal !== null) return
    try {
      const spaces = await breakers.callUnguarded('spaces', (database) => database.spaces())
      this.#stored = spaces.map(({ name }) => name).sort()
    } catch (error) {
      this.searchFailed(error)
    }
    this.show(this.#names.length > 0)
    // Another node may delete them.
    if (this.#names.length > 0) this.searchAgain()
  }

  async delete(name: string): Promise<DeletionReport> {
    if (this.#node.spaces.has(name)) throw stillOpen(name, [this.system.name])
    const { breakers } = this.#node.lease
    const spaces = await breakers.callUnguarded('spaces', (database) => database.spaces())
    const space = spaces.find((one) => one.name === name)
    if (space === undefined) throw notStored(name)
    if (space.users.length > 0) throw stillOpen(name, space.users)
    while (!(await breakers.callUnguarded('erase', (database) => database.erase(space.id, DELETED_ROWS))));
    await this.search()
    return { missed: [] }
  }
}
