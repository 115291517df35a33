import { power } from '@troupe/core/internal/kernel'

/** Limits and waits of restarts. */
export interface RestartModelOptions {
  readonly maxRestarts: number
  readonly withinMs: number
  readonly minMs: number
  readonly maxMs: number
  readonly factor: number
}

/** Model of the restarts of one actor or one cohort, after docs/actors.md, without jitter. */
export class RestartModel {
  readonly #options: RestartModelOptions
  /** Times of the failures that led to restarts, and the ends of their waits. */
  readonly #restarts: { readonly failedMs: number; upMs: number }[] = []

  constructor(options: RestartModelOptions) {
    this.#options = options
  }

  /** Returns the expected decision on a failure now. */
  failed(nowMs: number): { readonly directive: 'restart' | 'stop'; readonly delayMs: number } {
    const { maxRestarts, withinMs, minMs, maxMs, factor } = this.#options
    const last = this.#restarts.at(-1)
    // Another member of the cohort fails during the wait, which ends it.
    if (last !== undefined) last.upMs = Math.min(last.upMs, nowMs)
    const recent = this.#restarts.filter(({ failedMs }, i) => {
      const waits = this.#restarts.slice(i).reduce((sum, restart) => sum + restart.upMs - restart.failedMs, 0)
      return nowMs - failedMs < withinMs || nowMs - failedMs - waits < withinMs / 2
    })
    if (recent.length >= maxRestarts) return { directive: 'stop', delayMs: 0 }
    const delayMs = Math.min(maxMs, minMs * power(factor, this.#streak(nowMs, (minMs + maxMs) / 2)))
    this.#restarts.push({ failedMs: nowMs, upMs: nowMs + delayMs })
    return { directive: 'restart', delayMs }
  }

  /** Records the end of the wait. */
  restarted(nowMs: number): void {
    this.#restarts.at(-1)!.upMs = nowMs
  }

  /** Number of restarts in a row after which the actor ran for at most `quietMs`. */
  #streak(nowMs: number, quietMs: number): number {
    const restarts = this.#restarts
    let streak = 0
    for (let i = restarts.length - 1; i >= 0; i--, streak++) {
      const nextMs = restarts[i + 1]?.failedMs ?? nowMs
      if (nextMs - restarts[i]!.upMs > quietMs) break
    }
    return streak
  }
}
