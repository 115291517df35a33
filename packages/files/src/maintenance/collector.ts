import { type Actor, actor, type Protocol, protocol, type Ref } from '@troupe/core'
import { BlockStore, nodeOf } from '../blocks/block-store.ts'
import { LivingStores } from '../blocks/living-stores.ts'
import type { TaskHealth } from '../model/background.ts'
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
  $stores: (all: readonly Ref<BlockStore>[]) => void
  $round: () => void
  $done: () => void
  $failed: (error: Error) => void
}

export const Collector: Protocol<Collector> = protocol<Collector>('file-system.collector')

/** Runs the rounds of the {@link Collection}. One node does so for all: the first by its name. */
export function collector(options: CollectorOptions): Actor<Collector> {
  return actor(Collector, (ctx) => {
    ctx.register(Collector)
    const collection = new Collection(options)
    ctx.signal.addEventListener('abort', () => collection.close())
    ctx.subscribe(BlockStore, '$stores')
    ctx.after(options.periodMs, '$round')
    return {
      purge: () => collection.purge(),
      $stores: (all) => collection.notice(all.map(nodeOf)),
      $round: () => {
        const stores = LivingStores.of(options.system)
        if (stores.first === options.node) return void ctx.pipe(collection.run(stores), '$done', '$failed')
        collection.close()
        ctx.self.tell('$done')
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
