import { type ActorSystem, AskError } from '@troupe/core'
import type { Keyspace } from '@troupe/data'
import type { ScrubReport } from '../blocks/block-store.ts'
import { Healer } from '../blocks/healer.ts'
import { partsOf } from '../blocks/healing-rounds.ts'
import { LivingStores } from '../blocks/living-stores.ts'
import { NAME_COPIES, type NameRow } from '../names/rows.ts'

/** The storage nodes and their data, as the cluster itself says. */
export interface FileSystemStatus {
  /** Whether all blocks and names have all their copies. */
  readonly isWhole: boolean
  readonly nodes: readonly StorageStatus[]
  /** Copies of the names that are missing, or on their way to another node. */
  readonly missingNames: number
}

export interface StorageStatus {
  readonly node: string
  /** Number of blocks. */
  readonly blocks: number
  /** Blocks that were found damaged since the start of the node, and replaced. */
  readonly damaged: number
  readonly isDraining: boolean
}

export async function statusOf(system: ActorSystem, names: Keyspace<NameRow>): Promise<FileSystemStatus> {
  const stores = LivingStores.of(system)
  // A node may have stopped a moment ago, and is still listed here.
  const [reports, healers, { isReady, missing, moving }] = await Promise.all([
    answersOf(stores.nodes.map((node) => stores.ref(node).ask('report'))),
    answersOf(system.findAll(Healer).map((healer) => healer.ask('report'))),
    names.status(),
  ])
  const nodes = reports
    .map(({ node, blocks, corrupted }) => ({ node, blocks, damaged: corrupted, isDraining: stores.isDraining(node) }))
    .sort((a, b) => Number(a.node.slice(1)) - Number(b.node.slice(1)))
  // A small cluster has as many copies as nodes.
  const usable = nodes.filter(({ isDraining }) => !isDraining).length
  const missingNames = Math.max(0, missing - Math.max(0, NAME_COPIES - usable)) + moving
  const allAnswer = nodes.length === stores.size && healers.length === stores.size
  const isWhole = allAnswer && isReady && missingNames === 0 && healers.every(({ isSettled }) => isSettled)
  return { isWhole, nodes, missingNames }
}

/** The answers of all nodes that give one: others are about to stop, or out of reach. */
async function answersOf<T>(asks: readonly Promise<T>[]): Promise<readonly T[]> {
  const answers = asks.map((answer) =>
    answer.catch((error: unknown) => {
      if (error instanceof AskError && error.outcome !== 'failed') return null
      throw error
    }),
  )
  return (await Promise.all(answers)).filter((answer) => answer !== null)
}

/** How long a node may take to read a part of its blocks, in ms. */
const SCRUB_MS = 3_600_000

/** Reads all copies of all blocks. Damaged ones are replaced by sound ones. */
export async function scrub(system: ActorSystem): Promise<ScrubReport> {
  const stores = LivingStores.of(system)
  const parts = await partsOf(stores)
  const reports = stores.nodes.map(async (node) => {
    const sum = { checked: 0, damaged: 0 }
    for (const shelves of parts) {
      const { checked, damaged } = await stores.ref(node).ask('scrub', shelves, { timeoutMs: SCRUB_MS })
      sum.checked += checked
      sum.damaged += damaged
    }
    return sum
  })
  const all = await Promise.all(reports)
  return {
    checked: all.reduce((sum, { checked }) => sum + checked, 0),
    damaged: all.reduce((sum, { damaged }) => sum + damaged, 0),
  }
}
