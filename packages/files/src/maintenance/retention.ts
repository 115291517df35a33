/*
 * Decides when the week of an unknown block is over. A record of such blocks may come from a backup, and the names cannot tell that they
 * were restored. So the collector numbers a mark in the names, each hour and at its start, and then gives that serial to the storage
 * nodes. Their labels outlast a restore, so names with a lower serial, or without a mark, are restored ones. A restart changes neither.
 *
 * - After a restore, the week of all records begins again.
 * - A week that ends while no collector runs for over a day is extended until a day after that pause. Nobody could correct a restore
 *   meanwhile, and the labels may have missed one.
 *
 * Names without a mark, as from a backup of 0.4.0, count as paused.
 */
import type { ActorSystem } from '@troupe/core'
import type { Keyspace } from '@troupe/data'
import type { StoreReport } from '../blocks/block-store.ts'
import type { LivingStores } from '../blocks/living-stores.ts'
import { clusterMs, writeEvenIfFull } from '../names/deletions.ts'
import { type NameRow, RETENTION, type RetentionRow } from '../names/rows.ts'

const MARK_PERIOD_MS = 3_600_000
const DAY_MS = 86_400_000
const WEEK_MS = 7 * DAY_MS

export class Retention {
  readonly #system: ActorSystem
  readonly #names: Keyspace<NameRow>
  /** Whether this collector has written a mark since it began to follow these names. */
  #hasMarked = false

  constructor(system: ActorSystem, names: Keyspace<NameRow>) {
    this.#system = system
    this.#names = names
  }

  /** The collector has stopped following the names. */
  close(): void {
    this.#hasMarked = false
  }

  /**
   * Renews the mark if that is due.
   *
   * @param reports from before this call, so that no label is newer than the mark that it reads
   * @returns the time of the cluster's clock before which records of unknown blocks have expired
   */
  async expiredBeforeMs(stores: LivingStores, reports: readonly StoreReport[]): Promise<number> {
    const stored = await this.#names.get(RETENTION)
    const last = stored?.value as RetentionRow | undefined
    const nowMs = clusterMs(this.#system)
    const labelled = Math.max(0, ...reports.map(({ markSerial }) => markSerial ?? 0))
    const serial = Math.max(labelled, last?.serial ?? 0) + 1

    let mark: RetentionRow
    if (last === undefined || last.serial < labelled) mark = { serial, markedMs: nowMs, restoredMs: nowMs }
    else if (this.#hasMarked && Math.abs(nowMs - last.markedMs) < MARK_PERIOD_MS) return expiryOf(last, nowMs)
    else mark = this.#renewed(last, serial, nowMs)

    await writeEvenIfFull(this.#names, [{ key: RETENTION, value: mark, revision: stored?.revision ?? 0 }])
    this.#hasMarked = true
    // One label is enough, so a full disk may miss it.
    await Promise.allSettled(reports.map(({ node }) => stores.ref(node).ask('marked', serial)))
    return expiryOf(mark, nowMs)
  }

  #renewed(last: RetentionRow, serial: number, nowMs: number): RetentionRow {
    const hasPaused = !this.#hasMarked && nowMs - last.markedMs > DAY_MS
    const pause = hasPaused ? { fromMs: last.markedMs, toMs: nowMs } : last.pause
    // No time may stay in the future after the correction of a clock that was ahead.
    return {
      serial,
      markedMs: nowMs,
      restoredMs: Math.min(last.restoredMs, nowMs),
      ...(pause !== undefined && {
        pause: { fromMs: Math.min(pause.fromMs, nowMs), toMs: Math.min(pause.toMs, nowMs) },
      }),
    }
  }
}

/** A later pause does not extend a week again, so a cluster that never runs for a whole day frees its blocks too. */
function expiryOf({ restoredMs, pause }: RetentionRow, nowMs: number): number {
  const countedMs = pause !== undefined && nowMs < pause.toMs + DAY_MS ? Math.min(pause.fromMs, nowMs) : nowMs
  return countedMs < restoredMs + WEEK_MS ? 0 : countedMs - WEEK_MS
}
