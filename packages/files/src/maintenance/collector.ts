import { type Actor, type ActorSystem, actor, type Protocol, protocol, type Ref } from '@troupe/core'
import { logRetry } from '@troupe/core/internal/operations'
import { BlockStore, nodeOf } from '../blocks/block-store.ts'
import { LivingStores } from '../blocks/living-stores.ts'
import type { TaskHealth } from '../model/background.ts'
import type { BlockId } from '../model/block.ts'
import { Limit } from '../model/limit.ts'
import { Collection, type CollectionOptions } from './collection.ts'

export interface CollectorOptions extends CollectionOptions {
  /** The storage node of this one. */
  readonly node: string
  readonly health: TaskHealth
  readonly periodMs: number
}

export interface Collector {
  /** Frees the unknown blocks within a few minutes. Only the first node does it. */
  purge: () => void
  /** See {@link Collection.deletedAmong}. */
  deletedAmong: (request: { readonly node: string; readonly ids: readonly BlockId[] }) => readonly BlockId[] | null
  $stores: (all: readonly Ref<BlockStore>[]) => void
  $catchUp: () => void
  $round: () => void
  $done: () => void
  $failed: (error: Error) => void
}

export const Collector: Protocol<Collector> = protocol<Collector>('file-system.collector')

/** The collector that works for all nodes; undefined while its node starts, and without storage nodes. */
export function activeCollector(system: ActorSystem): Ref<Collector> | undefined {
  const { first } = LivingStores.of(system)
  return system.findAll(Collector).findLast((ref) => nodeOf(ref) === first)
}

/** Runs the rounds of the {@link Collection}. One node does so for all: the first by its name. */
export function collector(options: CollectorOptions): Actor<Collector> {
  return actor(Collector, (ctx) => {
    ctx.register(Collector)
    const collection = new Collection(options)
    ctx.signal.addEventListener('abort', () => collection.close())
    ctx.subscribe(BlockStore, '$stores')
    ctx.after(options.periodMs, '$round')
    const turns = new Limit(1)
    let known: ReadonlySet<string> = new Set()
    const inTurn = (work: (stores: LivingStores) => Promise<void>): Promise<void> =>
      turns.run(async () => {
        const stores = LivingStores.of(options.system)
        if (stores.first === options.node && !ctx.signal.aborted) await work(stores)
        else collection.close()
      })
    return {
      purge: () => collection.purge(),
      deletedAmong: ({ node, ids }) => collection.deletedAmong(LivingStores.of(options.system), node, ids),
      $stores: (all) => {
        if (all.some(({ id }) => !known.has(id))) ctx.after(options.settleMs, '$catchUp')
        known = new Set(all.map(({ id }) => id))
      },
      $catchUp: () => {
        // The next round repeats this work.
        inTurn((stores) => collection.catchUp(stores)).catch((error) =>
          logRetry(ctx, error, { what: 'cannot pass on the deletions', isExpected: true }),
        )
      },
      $round: () => {
        const round = inTurn((stores) => collection.run(stores))
        ctx.pipe(round, '$done', '$failed')
      },
      $done: () => {
        options.health.succeeded()
        ctx.after(options.periodMs, '$round')
      },
      $failed: (error) => {
        options.health.failed(error)
        ctx.after(options.periodMs, '$round')
      },
    }
  })
}
