import type { Outcome, Repro, ShrinkProgress, Violation } from '@troupe/testkit'
import type { Traits } from '@troupe/testkit/internal'

/** A task for a worker. It gets one at a time, except for `stop`. */
export type Task =
  | {
      readonly task: 'seed'
      readonly index: number
      readonly seed: number | string
      readonly mode: 'fifo' | 'explore'
      /** Replaces the default limit. */
      readonly turnLimitMs?: number
    }
  | {
      readonly task: 'shrink'
      readonly seed: number | string
      readonly mode: 'fifo' | 'explore'
      readonly violation: Violation
      readonly budgetMs: number
    }
  | { readonly task: 'replay'; readonly repro: Repro }
  /** Ends a shrink that is under way with the best so far. */
  | { readonly task: 'stop' }

/** A message of a worker. */
export type Report =
  | { readonly report: 'ready'; readonly traits: Traits }
  | { readonly report: 'seed'; readonly outcome: Outcome }
  | { readonly report: 'progress'; readonly progress: ShrinkProgress }
  /** The worker's event loop runs, and it has used this CPU time since its last check. */
  | { readonly report: 'working'; readonly cpuMs: number }
  | { readonly report: 'details'; readonly details: RunDetails }
  /** The task, or the start, has failed. */
  | { readonly report: 'failed'; readonly message: string }

/** A run with its timeline, diagram and history. */
export interface RunDetails extends Outcome {
  readonly repro: Repro
  readonly hash: string
  readonly timeline: string
  /** The pages that go beside `repro.json`. */
  readonly html: string
  readonly history: string
}

/** Whether a violation is that one seed gives different runs. */
export function isNondeterminism({ kind, name }: Violation): boolean {
  return kind === 'nondeterminism' && name === 'trace'
}
