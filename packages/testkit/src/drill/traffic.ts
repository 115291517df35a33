import { toError } from '@troupe/core/internal/kernel'
import { causeOf } from '../simulation/open-loop.ts'
import type { DrillOptions } from './drill-options.ts'
import { type Instance, platformError } from './instance.ts'
import type { Platform } from './platform.ts'

/** The load balancer waits this long for an answer, as nginx does. */
const TIMEOUT_MS = 60_000
/** The longest wait for anything else. Kubernetes gives up on a rollout after this time. */
export const PROGRESS_DEADLINE_MS = 600_000

export interface Request {
  readonly index: number
  /** The node that has received it; null if none was ready. */
  readonly node: string | null
  readonly sentMs: number
  /** `Infinity` while it is pending. */
  endedMs: number
  /** The reason for which it has failed, or null. */
  failure: string | null
  /** The message of that error. */
  error?: string
}

/** The users of a cluster, and their load balancer. It sends each request to the next ready node, and repeats none. */
export class Traffic<App> {
  /** By their index. */
  readonly requests: Request[] = []
  readonly batch: Request[] = []
  lastError: unknown
  readonly #platform: Platform<App>
  readonly #options: DrillOptions<App>
  #pending = 0

  constructor(platform: Platform<App>, options: DrillOptions<App>) {
    this.#platform = platform
    this.#options = options
  }

  /** Lets time pass under a load. The backlog of one call meets the load of the next. */
  async run(forMs: number, perSecond: number = this.#options.perSecond): Promise<void> {
    await this.#platform.world.offer({ perSecond, forMs, request: () => this.#sendNext() })
  }

  /** Runs the usual load until a condition holds, which is checked once a second. @returns false after `withinMs` */
  async until(holds: () => boolean, withinMs: number = PROGRESS_DEADLINE_MS): Promise<boolean> {
    const { world } = this.#platform
    const { perSecond } = this.#options
    let calls = 0
    const until = (): boolean => calls++ % Math.ceil(perSecond) === 0 && holds()
    await world.offer({ perSecond, forMs: withinMs, until, request: () => this.#sendNext() })
    return holds()
  }

  /** Runs the usual load until `work` has ended. It must not reject. */
  async during(work: Promise<unknown>): Promise<void> {
    let isOver = false
    void work.then(() => (isOver = true))
    while (!isOver) await this.until(() => isOver)
  }

  /** Resolves when the batch has ended. A sender gives up after a request that has no outcome in time, or finds no node. */
  async sendBatch(batch: NonNullable<DrillOptions<App>['batch']>): Promise<void> {
    const sender = async (): Promise<void> => {
      while (this.batch.length < batch.size) {
        const { failure } = await this.#send(this.batch, this.#platform.ready[0], batch, PROGRESS_DEADLINE_MS)
        if (failure === 'no-answer' || failure === 'no-ready-node') return
      }
    }
    await Promise.all(Array.from({ length: Math.min(batch.inFlight, batch.size) }, sender))
  }

  /** Lets time pass without load, until each request has an outcome. */
  drain(): Promise<void> {
    return this.#platform.world.until('the requests did not end', () => this.#pending === 0, PROGRESS_DEADLINE_MS)
  }

  /** Resolves before the answer, because `offer` would otherwise pause the load at its end until all requests are answered. */
  async #sendNext(): Promise<void> {
    const { ready } = this.#platform
    void this.#send(this.requests, ready[this.requests.length % ready.length], this.#options, TIMEOUT_MS)
  }

  async #send(
    log: Request[],
    instance: Instance<App> | undefined,
    source: Pick<DrillOptions<App>, 'request'>,
    timeoutMs: number,
  ): Promise<Request> {
    const { world } = this.#platform
    const node = instance?.node.name ?? null
    const request: Request = {
      index: log.length,
      node,
      sentMs: world.nowMs,
      endedMs: Number.POSITIVE_INFINITY,
      failure: null,
    }
    log.push(request)
    this.#pending++
    try {
      if (instance === undefined) throw platformError('no-ready-node', this.#platform.whyNotReady())
      await instance.call((app) => source.request(app, request.index), timeoutMs)
    } catch (error) {
      request.failure = causeOf(error)
      request.error = toError(error).message
      this.lastError = error
    }
    request.endedMs = world.nowMs
    this.#pending--
    return request
  }
}
