import type { ActorSystem } from '@troupe/core'
import { internalsOf } from '@troupe/core/internal/operations'
import type { Settings } from './options.ts'
import { differingNode } from './status.ts'
import { isOutdated } from './updates/version-control.ts'
import { isUsable, primaryOf, type Report, type View } from './view.ts'

/** A stop waits this long for a replacement. The manual gives a stop 75 s. */
const REPLACEMENT_MS = 55_000
/** A stop waits this long for an election, and for the removal of its replica. */
const ELECTION_MS = 3_000
/** The stop of the only current replica in memory waits this long for a copy that is under way. */
const LAST_COPY_MS = 600_000

/** Delays the graceful stop of a node until the group no longer needs its replica. The primary moves that: see placement.ts. */
export class Departure {
  readonly #system: ActorSystem
  readonly #settings: Settings
  /** Lets the stop continue; null once it was called. */
  #release: (() => void) | null

  constructor(system: ActorSystem, settings: Settings, release: () => void) {
    this.#system = system
    this.#settings = settings
    this.#release = release
  }

  get #waitedMs(): number {
    return this.#system.clock.now() - internalsOf(this.#system).stopPhases.startedMs
  }

  get stop(): Report['stop'] {
    return this.#waitedMs < REPLACEMENT_MS ? 'waiting' : 'overdue'
  }

  /** @param aliveMs when the group last had a primary, or was about to recover */
  tick(reports: readonly Report[], aliveMs: number): void {
    if (this.#release === null) return
    const own = reports[0]!
    if (own.view !== null && this.#isNeeded(own.view, reports)) {
      const hasPrimary = this.#system.clock.now() - aliveMs < ELECTION_MS
      if (hasPrimary && this.#waitedMs < limitMsOf(own)) return
      const fate = own.isDurable ? 'keep its disk' : 'writes that only this node has are lost'
      this.#system.log.warn(
        `stopping before replica group "${this.#settings.name}" has replaced this node's replica; ${fate}`,
      )
    }
    this.#release()
    this.#release = null
  }

  #isNeeded(view: View, reports: readonly Report[]): boolean {
    const own = reports[0]!
    const { id, isDurable, replica } = own
    if (!view.members.some((member) => member.id === id)) return false
    if (differingNode(reports, this.#settings) !== undefined || isOutdated(view, own.codeVersion)) return false
    const voters = view.members.filter(({ isVoter }) => isVoter).map((voter) => voter.id)
    const ofHistory = reports.filter((one) => one.view === null || one.view.history === view.history)
    const staying = ofHistory.filter(({ stop }) => stop === 'none')
    // A replica in memory cannot return, so the primary must remove it. The last one ends with the cluster.
    if (!isDurable) return staying.length > 0 || voters.length > 1
    if (!voters.includes(id)) return false
    // Any majority may start first, so the backups of an asynchronous group fetch all acknowledged writes.
    const awaited = replica.phase === 'primary' ? ofHistory.filter((one) => voters.includes(one.id)) : [own]
    const isFetching = awaited.some((one) => one.replica.phase === 'catching-up')
    if (view.terms.acks === 0 && isFetching && primaryOf(view, reports) !== undefined) return true
    if (staying.length === 0) return false
    // The quorum is too large until the primary has removed the voter that was replaced.
    if (voters.length > view.terms.copies) return true
    const isBehind = (one: Report): boolean => one.replica.phase === 'catching-up' || !voters.includes(one.id)
    return replica.phase === 'primary' || staying.some((one) => isUsable(one, view) && isBehind(one))
  }
}

function limitMsOf({ replica, isDurable, view }: Report): number {
  const isCopied = view!.members.some(({ state }) => state === 'catching-up')
  return replica.phase === 'primary' && !isDurable && isCopied ? LAST_COPY_MS : REPLACEMENT_MS + ELECTION_MS
}
