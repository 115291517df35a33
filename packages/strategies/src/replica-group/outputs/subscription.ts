import { type Context, forClients } from '@troupe/core'
import { type OutputPublisher, type OutputRequest, publisherOf } from '@troupe/core/internal/kernel'
import { logRetry } from '@troupe/core/internal/operations'
import { errorOf } from '../../consensus/raft/failure.ts'
import type { Route } from '../route.ts'
import { codec } from '../state/copies.ts'
import type { Cursor, FeedBatch } from './feeds.ts'
import { POLL_MS, type Poll } from './polls.ts'

export interface SubscriptionMessages {
  /** The subscription of an output may end its hold on requests. With `isOverdue`, it must. */
  $release: (release: { readonly output: string; readonly isOverdue: boolean }) => void
}

/** The primary's place in an output. */
interface Position {
  readonly history: string
  readonly cursor: Cursor
}

/** Requests wait at most this long for a subscription. It reports a gap if they continue without it. */
const HOLD_MS = 2_000
const RETRY_MS = 50
/** Allows for a batch on a slow link. */
const TIMEOUT_MS = POLL_MS + 30_000

/** One output in the actor behind a group's ref. While it has observers, it polls the primary and publishes the values again. */
export class Subscription {
  readonly #ctx: Context<SubscriptionMessages>
  readonly #output: string
  readonly #replay: number
  readonly #routeNow: () => Route
  #publisher: OutputPublisher
  #hasEnded = false
  /** Null without observers. Each run has its own object, by which an earlier one notices its end. */
  #run: { position: Position | null; mayHaveMissed: boolean } | null = null
  #poll: AbortController | null = null
  #isHolding = false

  constructor(ctx: Context<SubscriptionMessages>, output: string, replay: number, routeNow: () => Route) {
    this.#ctx = ctx
    this.#output = output
    this.#replay = replay
    this.#routeNow = routeNow
    this.#publisher = this.#newPublisher()
    // The stop of this actor would complete their subscriptions, although the output continues.
    ctx.onStop(() => this.#publisher.dismissRemote(stopErrorOf(output)))
  }

  handle(request: OutputRequest<unknown>): unknown {
    // The values for a replay are outdated.
    if (this.#run === null) this.#publisher.lose(null)
    return this.#publisher.handler(request)
  }

  /** Whether the current request has to wait. An observer gets the values of all later requests, so its position must be known first. */
  holdsRequest(): boolean {
    if (!this.#isHolding) return false
    const timer = this.#ctx.timer(`hold ${this.#output}`)
    if (!timer.active) timer.after(HOLD_MS, '$release', { output: this.#output, isOverdue: true })
    return true
  }

  /** Only a message ends the hold, so that no request overtakes the stashed ones. */
  release(isOverdue: boolean): void {
    if (this.#run?.position === null) {
      if (!isOverdue) return
      this.#run.mayHaveMissed = true
    }
    this.#isHolding = false
    this.#ctx.timer(`hold ${this.#output}`).cancel()
  }

  #releaseSoon(): void {
    if (this.#isHolding) this.#ctx.self.tell('$release', { output: this.#output, isOverdue: false })
  }

  /** The primary or the history has changed. A restore may have opened an output again. */
  rerouted(): void {
    this.#poll?.abort()
    if (this.#hasEnded) this.#publisher = this.#newPublisher()
    this.#hasEnded = false
  }

  #newPublisher(): OutputPublisher {
    return publisherOf(this.#ctx, this.#output, this.#replay, (count) => {
      if (count === 0) this.#stop()
      else if (this.#run === null) this.#start()
    })
  }

  #start(): void {
    const ctx = this.#ctx
    const run = { position: null as Position | null, mayHaveMissed: false }
    const startedMs = ctx.clock.now()
    this.#run = run
    this.#isHolding = true
    ctx.task(async () => {
      while (this.#run === run && !ctx.signal.aborted) {
        const { history } = this.#routeNow()
        const cursor = run.position?.history === history ? run.position.cursor : null
        // The values of another history follow a gap, and need no replay.
        const start =
          run.position === null ? { replay: this.#replay, ageMs: ctx.clock.now() - startedMs } : { replay: 0, ageMs: 0 }
        const batch = await this.#next(cursor ?? start)
        if (this.#run !== run) return
        if (batch === null) await ctx.sleep(RETRY_MS)
        else {
          this.#releaseSoon()
          if (cursor === null && (run.position !== null || run.mayHaveMissed)) this.#publisher.lose(null)
          run.position = { history: history!, cursor: batch.cursor }
          this.#publish(batch)
        }
      }
    })
  }

  #stop(): void {
    this.#run = null
    this.#poll?.abort()
    this.#releaseSoon()
  }

  /** @returns null if no primary has answered */
  async #next(from: Poll['from']): Promise<FeedBatch | null> {
    const { history, primary } = this.#routeNow()
    if (history === null || primary === null) return null
    this.#poll = new AbortController()
    const { signal } = this.#poll
    try {
      const poll = { history, output: this.#output, from }
      return await primary.ask('$poll', poll, { timeoutMs: TIMEOUT_MS, signal })
    } catch (error) {
      if (!signal.aborted) logRetry(this.#ctx, error, { what: `cannot read the output "${this.#output}"` })
      return null
    }
  }

  #publish({ lost, values, end }: FeedBatch): void {
    const publisher = this.#publisher
    if (lost !== 0) publisher.lose(lost)
    for (const value of values) publisher.next(codec.decode(value))
    if (end === null) return
    if (end === 'complete') publisher.complete()
    else publisher.error(errorOf(end))
    this.#hasEnded = true
    this.#stop()
  }
}

function stopErrorOf(output: string): Error {
  const message = `the node that has passed on the output "${output}" stops; subscribe through another one`
  return forClients(Object.assign(new Error(message), { name: 'ValuesLostError', code: 'VALUES_LOST' }))
}
