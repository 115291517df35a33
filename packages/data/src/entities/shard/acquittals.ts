import { sleep } from '../../time/sleep.ts'
import type { Jobs } from '../activation/jobs.ts'
import type { Acquittal, Survivor } from '../format/region-protocol.ts'
import { positionOf } from '../format/row-keys.ts'
import type { RegionNode } from '../region/region.ts'
import type { ClaimedShard } from './claimed-shard.ts'

const POLL_MS = 20
/** A node that stops waits this long for the last writes of its jobs. */
export const SAVE_MS = 2_000
/** The region's timer fires at least once a second, so a longer gap means that the process was blocked or paused. */
const BLOCKED_MS = 2_000
const ACQUIT_MS = 10 * 60_000
const ACQUIT_RETRY_MS = 500

/** The jobs of one entity type on this node. It ends them in a way that their next owner does not take for a crash. */
export class RunningJobs {
  /** The incarnations that have started a job. */
  readonly all: Set<Jobs> = new Set()
  /** Whether the node is stopping, and starts no more jobs. */
  isClosed = false
  readonly #region: RegionNode
  /** In ms of the system's clock: the latest sign that the event loop runs, and the end of the latest block. */
  #aliveMs = 0
  #blockedMs = Number.NEGATIVE_INFINITY
  #askedMs = 0

  constructor(region: RegionNode) {
    this.#region = region
  }

  /** Called regularly while an entity is in memory. */
  tick(): void {
    const nowMs = this.#region.clock.now()
    if (nowMs - this.#aliveMs > BLOCKED_MS) this.#blockedMs = nowMs
    this.#aliveMs = nowMs
  }

  /** Lets the running jobs finish, and leaves longer ones to the next owner. */
  async stop(timeoutMs: number): Promise<void> {
    this.isClosed = true
    await this.#until(timeoutMs, (jobs) => !jobs.isRunning)
    for (const jobs of this.all) jobs.interrupt(timeoutMs)
    await this.#until(SAVE_MS, (jobs) => jobs.isSaved)
  }

  async #until(timeoutMs: number, isDone: (jobs: Jobs) => boolean): Promise<void> {
    const { system } = this.#region.types
    const untilMs = system.clock.now() + timeoutMs
    while (![...this.all].every(isDone) && system.clock.now() < untilMs) await sleep(system, POLL_MS)
  }

  /**
   * Tells the next owner of an entity that this process has survived what it was running there.
   *
   * @param sinceMs the start of the earliest of these jobs
   */
  async acquit({ fence }: ClaimedShard, key: string, survivors: readonly Survivor[], sinceMs: number): Promise<void> {
    const region = this.#region
    const { router, types, clock } = region
    this.tick()
    const acquittal: Acquittal = [key, survivors, this.#blockedMs > sinceMs]
    const untilMs = clock.now() + ACQUIT_MS
    // After an await, asks are no longer attributed to the running actor.
    await undefined
    while (!region.isStopping && clock.now() < untilMs) {
      const claim = router.claimAt(positionOf(key))
      if (claim !== null && claim.fence !== fence) {
        const isDone = await claim.region.ask('$acquit', acquittal).catch((error) => {
          // An older version counts no crashes.
          if (error?.reason === 'unhandled') return true
          return region.retries(`report the interrupted jobs of "${key}"`, error)
        })
        if (isDone === true) return
      }
      await sleep(types.system, ACQUIT_RETRY_MS)
      this.#askForClaims()
    }
  }

  /** The entities of a shard share one request. */
  #askForClaims(): void {
    const { router, clock, isStopping } = this.#region
    if (isStopping || clock.now() - this.#askedMs < ACQUIT_RETRY_MS) return
    this.#askedMs = clock.now()
    router.askForClaims()
  }
}
