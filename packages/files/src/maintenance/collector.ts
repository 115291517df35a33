import { type Actor, actor, type Protocol, protocol } from '@troupe/core'
import { LivingStores } from '../blocks/living-stores.ts'
import { FileSystemError } from '../model/file-system-error.ts'
import { Collection, type CollectionOptions } from './collection.ts'

export interface CollectorOptions extends CollectionOptions {
  /** The storage node of this one. */
  readonly node: string
  readonly periodMs: number
}

export interface Collector {
  /** Frees the unknown blocks within a few minutes. Only the first node does it. */
  purge: () => void
  /** The last error, once all rounds have failed for five minutes. */
  failure: () => string | null
  $round: () => void
  $done: () => void
  $failed: (error: Error) => void
}

export const Collector: Protocol<Collector> = protocol<Collector>('file-system.collector')

/** A round takes at most one part in so many of the time, because it may read all names. */
const REST = 10
/** A round that has only waited for a timeout must not delay the next one for hours, in ms. */
const MAX_REST_MS = 600_000
/** Rounds fail for a shorter time whenever a node is lost or updated, in ms. */
const FAILING_MS = 300_000

/** Runs the rounds of the {@link Collection}. One node does so for all: the first by its name. */
export function collector(options: CollectorOptions): Actor<Collector> {
  return actor(Collector, (ctx) => {
    ctx.register(Collector)
    const collection = new Collection(options)
    let startMs = ctx.clock.now()
    let failing: { readonly sinceMs: number; readonly message: string } | null = null
    const next = (): void => {
      const restMs = Math.min(MAX_REST_MS, REST * (ctx.clock.now() - startMs))
      ctx.after(Math.max(options.periodMs, failing === null ? restMs : restMs / REST), '$round')
    }
    next()
    return {
      purge: () => collection.purge(),
      failure: () => (failing !== null && ctx.clock.now() - failing.sinceMs >= FAILING_MS ? failing.message : null),
      $round: () => {
        startMs = ctx.clock.now()
        const stores = LivingStores.of(options.system)
        if (stores.first === options.node) ctx.pipe(collection.run(stores), '$done', '$failed')
        else ctx.self.tell('$done')
      },
      $done: () => {
        failing = null
        next()
      },
      $failed: (error) => {
        const cause = error instanceof FileSystemError ? 'the block list of a large file is lost: ' : ''
        failing = { sinceMs: failing?.sinceMs ?? startMs, message: cause + error.message }
        ctx.log.debug('the collection of unused blocks was cut short', error)
        next()
      },
    }
  })
}
