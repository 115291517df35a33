import { type Actor, actor, type Cancellable, type Protocol, protocol, type Ref } from '@troupe/core'
import { BlockStore, Draining, nodeOf } from '../blocks/block-store.ts'
import type { LivingStores } from '../blocks/living-stores.ts'
import type { TaskHealth } from '../model/background.ts'
import { type HealingOptions, type HealingOutcome, HealingRounds } from './healing-rounds.ts'

/** Rebuilds lost replicas. One per node; all of them together do the work of each block once. */
export interface Healer {
  /** A node has lost replicas, or has begun or ended a drain or a refusal. */
  changed: () => void
  $stores: (all: readonly Ref<BlockStore>[]) => void
  /** Time to check whether something is missing. */
  check: () => void
  checked: (outcome: HealingOutcome) => void
  failed: (error: Error) => void
  report: () => HealerReport
}

export interface HealerReport {
  readonly node: string
  /** Copies made on other nodes since the start. */
  readonly healed: number
  /** Whether the last check has found nothing to do, and nothing has changed since. */
  readonly isSettled: boolean
  /** Copies removed here because three others had theirs. */
  readonly dropped: number
}

export const Healer: Protocol<Healer> = protocol<Healer>('file-system.healer')

export interface HealerOptions extends HealingOptions {
  readonly health: TaskHealth
  readonly stores: () => LivingStores
  /** How often to check without a cause, in ms: finds what a write left with a stand-in. */
  readonly periodMs: number
  /** How long a block with two replicas waits for the return of a node, in ms. */
  readonly absentMs: number
}

export function healer(options: HealerOptions): Actor<Healer> {
  return actor(Healer, (ctx) => {
    ctx.register(Healer)
    ctx.subscribe(BlockStore, '$stores')
    ctx.subscribe(Draining, 'changed')
    ctx.every(options.periodMs, 'check')
    const rounds = new HealingRounds(ctx, options)
    let isChecking = false
    let isSettled = false
    let next: { readonly atMs: number; readonly timer: Cancellable } | null = null
    let known: ReadonlySet<string> = new Set()
    /** A restart must not cost a copy of the whole node. The start of any node ends this wait. */
    let waitsUntilMs = Number.NEGATIVE_INFINITY

    const checkIn = (ms: number): void => {
      isSettled = false
      const atMs = ctx.clock.now() + ms
      if (next !== null && next.atMs <= atMs) return
      next?.timer.cancel()
      next = { atMs, timer: ctx.after(ms, 'check') }
    }
    return {
      changed: () => checkIn(options.settleMs),
      $stores: (all) => {
        if (all.some(({ id }) => !known.has(id))) waitsUntilMs = Number.NEGATIVE_INFINITY
        else if (all.length < known.size) waitsUntilMs = ctx.clock.now() + options.absentMs
        known = new Set(all.map(({ id }) => id))
        checkIn(options.settleMs)
      },
      check: () => {
        next?.timer.cancel()
        next = null
        if (isChecking) return checkIn(options.settleMs)
        isChecking = true
        ctx.pipe(rounds.run(options.stores(), Math.max(0, waitsUntilMs - ctx.clock.now())), 'checked', 'failed')
      },
      checked: ({ againMs, hasStranded, error }) => {
        if (error === null) options.health.succeeded()
        else options.health.failed(error)
        isChecking = false
        if (againMs !== null) checkIn(againMs)
        else isSettled = next === null && !hasStranded
      },
      failed: (error) => {
        // A node went away meanwhile, most often: the next round sees who is left.
        options.health.failed(error)
        isChecking = false
        checkIn(options.settleMs)
      },
      report: () => ({ node: nodeOf(options.store), isSettled, ...rounds.counts }),
    }
  })
}
