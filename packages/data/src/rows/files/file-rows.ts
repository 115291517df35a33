import { toError } from '@troupe/core/internal/kernel'
import type { RowStore } from '../table.ts'
import { type FileNode, FileTables } from './file-tables.ts'

/** Keeps the rows of a node's replicas in the files of a folder. */
export class FileRows implements RowStore {
  readonly node: FileNode
  /** The latest tables of each replica, and those before them. */
  readonly #tables = new Map<string, readonly FileTables[]>()

  constructor(node: FileNode) {
    this.node = node
  }

  tables(replica: string): FileTables {
    const earlier = this.#tables.get(replica) ?? []
    // The latest tables stay in use until the new ones have loaded a snapshot.
    const kept = earlier.slice(-1)
    const closed = earlier.slice(0, -1).map((tables) => tables.close(true))
    const closeEarlier = async (): Promise<void> =>
      void (await Promise.all([...closed, ...kept.map((tables) => tables.close(false))]))
    const tables = new FileTables(this.node, replica, closeEarlier)
    kept[0]?.handOverTo(tables)
    this.#tables.set(replica, [...kept, tables])
    return tables
  }

  drop(replica: string): void {
    const closed = (this.#tables.get(replica) ?? []).map((tables) => tables.close(true))
    this.#tables.delete(replica)
    void Promise.all(closed).then(() => this.remove((name) => name === replica))
  }

  /** Whether a replica of this node has used these files. */
  has(replica: string): boolean {
    return this.#tables.has(replica)
  }

  /** Deletes the files of replicas that are not running. A failure is logged, because it only costs space. */
  async remove(isRemoved: (replica: string) => boolean): Promise<void> {
    await this.node.folder.remove(isRemoved).catch((error: unknown) => {
      this.node.log.warn(`cannot delete the row files of a former replica: ${toError(error).message}`)
    })
  }
}
