import { lagOf, patiently } from '@troupe/core/internal/network'
import type { Claim } from '../format/region-protocol.ts'
import { isLargerThan } from '../format/values.ts'
import type { Pending, Stage } from './pending.ts'
import type { Router } from './router.ts'

/** A larger payload would hold up the other requests to its node for seconds on a narrow link. */
const LARGE_BYTES = 1024 * 1024
/** A larger payload may not fit in a message. It is sent with its request, whose error says so. */
const MAX_BYTES = 16 * 1024 * 1024 - 64 * 1024
/** Other requests wait for the slices in flight: two, and one more for each `SLICE_LAG_MS` of the link's lag. */
const SLICE_BYTES = 160 * 1024
const MAX_SLICES_IN_FLIGHT = 8
const SLICE_LAG_MS = 100
const ANSWER_MS = 5_000

/**
 * Sends the large payloads of a route in slices, one payload at a time, ahead of their requests. A request waits for its payload,
 * and so do later requests to the same entity. All others pass between the slices.
 */
export class Staging {
  readonly #router: Router
  readonly #resume: (pending: Pending) => void
  /** By key: the requests that wait, in order. The first one has a large payload. */
  readonly #waiting = new Map<string, Pending[]>()
  /** Resolves when the latest payload has been sent. */
  #done: Promise<void> = Promise.resolve()

  /** @param resume sends a request that has waited, or makes it wait again */
  constructor(router: Router, resume: (pending: Pending) => void) {
    this.#router = router
    this.#resume = resume
  }

  get isHolding(): boolean {
    return this.#waiting.size > 0
  }

  /** Called before each attempt. @returns whether the request must wait */
  holds(pending: Pending, claim: Claim): boolean {
    const { key, payload } = pending.message
    const waiting = this.isHolding ? this.#waiting.get(key) : undefined
    if (waiting !== undefined) {
      waiting.push(pending)
      return true
    }
    if (pending.stage?.claim !== claim) pending.stage = null
    if (claim.region === this.#router.self || !isLargerThan(payload, LARGE_BYTES)) return false
    pending.stage ??= this.#begin(pending, claim)
    if (!pending.stage.isSending) return false
    this.#waiting.set(key, [pending])
    return true
  }

  /** Called before the route resends all requests. Payloads that are on their way continue. */
  reset(): void {
    this.#waiting.clear()
  }

  #begin(pending: Pending, claim: Claim): Stage {
    const stage: Stage = { claim, isSending: true, length: null }
    this.#done = this.#done.then(async () => {
      try {
        stage.length = await this.#sendSlices(pending, stage)
      } catch (error) {
        // The request then carries the payload, and reports any error.
        this.#router.system.log.debug('cannot send a large payload in slices, so its request carries it', error)
      }
      stage.isSending = false
      this.#release(pending)
    })
    return stage
  }

  #release(pending: Pending): void {
    const { key } = pending.message
    const waiting = this.#waiting.get(key)
    if (waiting?.[0] !== pending) return
    this.#waiting.delete(key)
    for (const one of waiting) this.#resume(one)
  }

  /** @returns the length of the encoded payload; null unless the region has all of it */
  async #sendSlices(pending: Pending, stage: Stage): Promise<number | null> {
    const router = this.#router
    const { message, number } = pending
    const { region } = stage.claim
    const isWanted = (): boolean => pending.stage === stage && router.isPending(pending)
    if (!isWanted()) return null
    const encoded = router.codec.encode(message.payload, message.name)
    if (encoded.length > MAX_BYTES) return null
    const send = (offset: number): Promise<boolean> => {
      const slice = { client: router.client, number, offset, bytes: encoded.subarray(offset, offset + SLICE_BYTES) }
      const answer = patiently(region, ANSWER_MS, (options) => region.ask('$stage', slice, options))
      // The transfer ends with the first failure, and awaits no later slice.
      answer.catch(() => {})
      return answer
    }
    const answers: Promise<boolean>[] = []
    for (let offset = 0; offset < encoded.length || answers.length > 0;) {
      const window = Math.min(MAX_SLICES_IN_FLIGHT, 2 + Math.floor(lagOf(region) / SLICE_LAG_MS))
      for (; answers.length < window && offset < encoded.length; offset += SLICE_BYTES) answers.push(send(offset))
      if (!(await answers.shift()) || !isWanted()) return null
    }
    return encoded.length
  }
}
