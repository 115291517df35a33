import type { ActorSystem } from '@troupe/core'
import { LivingStores } from '../blocks/living-stores.ts'
import type { FileSystem } from '../file-system.ts'
import { Healer } from '../maintenance/healer.ts'
import { partsOf } from '../maintenance/inventory.ts'
import { type BlockId, COPIES } from '../model/block.ts'
import { unpackIds } from '../model/packed-ids.ts'
import type { Cluster } from '../nodes/cluster.ts'

/** The places of the blocks, as the living nodes report them. */
export interface CopyCount {
  readonly nodes: number
  readonly blocks: number
  readonly copies: number
  /** Blocks with fewer copies than they should have. */
  readonly under: ReadonlySet<BlockId>
  /** The requested blocks that no node has. */
  readonly missing: number
}

/** Looks at a cluster from within, through a node that is connected to all the others. */
export class ClusterView {
  readonly #system: ActorSystem
  readonly #files: FileSystem

  constructor({ observer, files }: Pick<Cluster, 'observer' | 'files'>) {
    this.#system = observer
    this.#files = files
  }

  get nodes(): readonly string[] {
    return LivingStores.of(this.#system).nodes
  }

  /** The blocks that a file consists of. */
  async blocksOf(name: string): Promise<BlockId[]> {
    const ids: BlockId[] = []
    for await (const id of this.#files.blocksOf(await this.#files.stat(name))) ids.push(id)
    return ids
  }

  /**
   * @param options `expected` are blocks that must be somewhere, whatever the nodes say that they have; `without`
   *   is a node that is dead, though not everybody knows it yet
   */
  async count(options: { expected?: ReadonlySet<BlockId>; without?: string } = {}): Promise<CopyCount> {
    const { expected = new Set<BlockId>(), without } = options
    const stores = LivingStores.of(this.#system)
    const nodes = stores.nodes.filter((node) => node !== without)
    const copiesOf = new Map<BlockId, number>([...expected].map((id) => [id, 0]))
    const parts = await partsOf(stores, nodes)
    const inventories = await Promise.all(
      nodes.flatMap((node) => parts.map((shelves) => stores.ref(node).ask('inventory', shelves))),
    )
    for (const id of inventories.flatMap(unpackIds)) copiesOf.set(id, (copiesOf.get(id) ?? 0) + 1)
    const counts = [...copiesOf.values()]
    return {
      nodes: nodes.length,
      blocks: counts.filter((count) => count > 0).length,
      copies: counts.reduce((sum, count) => sum + count, 0),
      under: new Set([...copiesOf].flatMap(([id, count]) => (count < COPIES ? [id] : []))),
      missing: counts.filter((count) => count === 0).length,
    }
  }

  /** Copies that the healers alive have made. */
  async healed(): Promise<number> {
    const reports = await Promise.all(this.#system.findAll(Healer).map((healer) => healer.ask('report')))
    return reports.reduce((sum, { healed }) => sum + healed, 0)
  }
}
