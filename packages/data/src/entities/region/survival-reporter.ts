import { sleep } from '../../time/sleep.ts'
import { packSurvivalReport, type SurvivalReport } from '../format/region-protocol.ts'
import { positionOf } from '../format/row-keys.ts'
import type { HostedType } from '../shard/hosted-type.ts'

const GIVE_UP_MS = 10 * 60_000
const RETRY_MS = 500

/** Tells the next owners of entities that this process has survived their jobs, so that a move does not count as a crash. */
export class SurvivalReporter {
  readonly #type: HostedType
  #askedMs = 0

  constructor(type: HostedType) {
    this.#type = type
  }

  /** @param fence the token of the claim that has ended */
  async send(report: SurvivalReport, fence: number): Promise<void> {
    const type = this.#type
    const { router, clock } = type
    const untilMs = clock.now() + GIVE_UP_MS
    // After an await, asks are no longer attributed to the running actor.
    await undefined
    while (!type.isStopping && clock.now() < untilMs) {
      const claim = router.claimAt(positionOf(report.key))
      if (claim !== null && claim.fence !== fence) {
        const isDone = await claim.region
          .ask('$acquit', packSurvivalReport(report))
          .catch((error) => type.retries(`report the interrupted jobs of "${report.key}"`, error))
        if (isDone === true) return
      }
      await sleep(type.system, RETRY_MS)
      this.#askForClaims()
    }
  }

  /** The entities of a shard share one request. */
  #askForClaims(): void {
    const { router, clock, isStopping } = this.#type
    if (isStopping || clock.now() - this.#askedMs < RETRY_MS) return
    this.#askedMs = clock.now()
    router.askForClaims()
  }
}
