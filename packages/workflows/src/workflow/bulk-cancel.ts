import { toError } from '@troupe/core/internal/kernel'
import { warnLimited } from '@troupe/core/internal/operations'
import type { RunHost } from './host.ts'
import { REST_MS, semaphoreOf } from './semaphore.ts'

/** Longer than `RENEW_MS` and the wait between two stages of `each` together. */
const LEASE_MS = 20_000
const RENEW_MS = 5_000

/**
 * Keeps the slots of cancelled descendants resting until one `each` has ended. No order of the parents could replace that, because each
 * may have both running and waiting children. The semaphores get a lease, which ends if the `each` crashes or hangs.
 */
export class BulkCancel {
  readonly #host: RunHost
  readonly #perSecond: number
  #lease: { readonly id: string; renewedMs: number; saved: Promise<unknown> } | null = null

  constructor(host: RunHost, perSecond: number = Number.POSITIVE_INFINITY) {
    this.#host = host
    this.#perSecond = perSecond
  }

  /** Await it before each cancel. */
  async begin(): Promise<void> {
    this.#lease ??= { id: this.#host.newUid(), renewedMs: Number.NEGATIVE_INFINITY, saved: Promise.resolve() }
    this.renew()
    await this.#lease.saved
  }

  renew(): void {
    const lease = this.#lease
    const { clock } = this.#host.system
    if (lease === null || clock.now() - lease.renewedMs < RENEW_MS) return
    // The interval starts after the answer, so that cancels continue while a semaphore is unreachable.
    lease.renewedMs = Number.POSITIVE_INFINITY
    lease.saved = this.#send(lease.id, LEASE_MS + 1_000 / this.#perSecond).then(() => {
      lease.renewedMs = clock.now()
    })
  }

  /** The last cancels may still be on their way to the children. */
  async end(): Promise<void> {
    if (this.#lease === null) return
    await this.#lease.saved
    await this.#send(this.#lease.id, REST_MS)
  }

  async #send(id: string, forMs: number): Promise<void> {
    const { system, settings, limitedOthers } = this.#host
    const lease = { id, workflow: settings.id, forMs }
    const sendTo = async ({ runs }: RunHost): Promise<void> => {
      try {
        await runs.get(semaphoreOf(null)).ask('$bulkCancel', lease, { timeoutMs: RENEW_MS })
      } catch (error) {
        const text = `each of ${settings.id} cannot reach the slots of ${runs.name}, so its cancels may begin waiting children`
        warnLimited(system, text, toError(error), `bulk cancel ${runs.name}`)
      }
    }
    await Promise.all(limitedOthers.filter((host) => host.isClusterUpdated).map(sendTo))
  }
}
