import { readdir } from 'node:fs/promises'
import { basename, join } from 'node:path'
import { type BlockId, COPIES, isBlockId } from '@troupe/files/internal'

/** The replicas of blocks at one moment. They are counted on the disks, so the demonstration does not rely on what the nodes report. */
export class Replicas {
  readonly #byNode: ReadonlyMap<string, readonly BlockId[]>
  readonly #counts = new Map<BlockId, number>()

  private constructor(byNode: ReadonlyMap<string, readonly BlockId[]>) {
    this.#byNode = byNode
    for (const id of [...byNode.values()].flat()) this.#counts.set(id, this.countOf(id) + 1)
  }

  /** @param folder the parent of the nodes' folders */
  static async count(folder: string, nodes: readonly string[]): Promise<Replicas> {
    const read = async (node: string): Promise<readonly [string, readonly BlockId[]]> => {
      const paths = await readdir(join(folder, node, 'blocks'), { recursive: true })
      return [node, paths.map((path) => basename(path)).filter(isBlockId)]
    }
    return new Replicas(new Map(await Promise.all(nodes.map(read))))
  }

  get blocks(): readonly BlockId[] {
    return [...this.#counts.keys()]
  }

  /** The blocks with fewer replicas than they should have. */
  get lacking(): readonly BlockId[] {
    return this.blocks.filter((id) => this.countOf(id) < COPIES)
  }

  /** The node with the most replicas. */
  get fullest(): string {
    return [...this.#byNode.keys()].reduce((a, b) => (this.on(b).length > this.on(a).length ? b : a))
  }

  on(node: string): readonly BlockId[] {
    return this.#byNode.get(node) ?? []
  }

  countOf(id: BlockId): number {
    return this.#counts.get(id) ?? 0
  }

  toString(): string {
    const copies = [...this.#byNode.values()].flat().length
    return `${this.#counts.size} blocks, ${copies} copies on ${this.#byNode.size} nodes, ${this.lacking.length} with fewer than ${COPIES}`
  }
}
