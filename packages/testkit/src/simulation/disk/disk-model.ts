import { checkOptions, is, requireOptions } from '@troupe/core/internal/kernel'

/**
 * Latencies and faults of a simulated disk. All random draws are integers, so that they are the same on every engine.
 */
export interface DiskModel {
  /** Minimum latency of a call other than a sync, in ms with a precision of 1 µs. Default 0.02. */
  readonly minLatencyMs: number
  /** Mean latency of such a call; uniformly distributed. Default 0.1. */
  readonly meanLatencyMs: number
  /** Throughput in bytes per ms; the transfer time is added to the latency. Default 500,000. */
  readonly bytesPerMs: number
  /** Minimum latency of a sync, in ms. Default 0.5. */
  readonly minSyncMs: number
  /** Mean latency of a sync. Default 2. */
  readonly meanSyncMs: number
  /** Delays one sync in `oneIn` by up to `maxMs`. Default: none. */
  readonly delayedSync: { readonly oneIn: number; readonly maxMs: number } | null
  /** Whether no call ends. Waiting calls end when it is false again. Default false. */
  readonly isStalled: boolean
  /**
   * Syncs per million that fail. After a failed sync of a file, each changed page is durable or not, and later syncs
   * skip these pages. Default 0.
   */
  readonly failedSyncPerMillion: number
  /**
   * Syncs of files per million that falsely resolve, without making anything durable. The next honest one makes up for
   * it, unless a crash comes first. Default 0.
   */
  readonly lyingSyncPerMillion: number
  /**
   * Syncs of names per million that falsely resolve, without making any change of names durable. The next honest one
   * makes up for it, unless a crash comes first. Never happens with an atlas that counts by page, as whole files may be
   * lost. Default 0.
   */
  readonly lyingNameSyncPerMillion: number
  /** Reads per million that reject, and may succeed if repeated. Default 0. */
  readonly failedReadPerMillion: number
  /** Appends, truncations and changes of names per million that reject without effect. Default 0. */
  readonly failedWritePerMillion: number
  /** Reads per million that find one bit of one of their pages changed for good. Default 0. */
  readonly corruptedReadPerMillion: number
  /** Appends per million that write their first page over another page of the file. Default 0. */
  readonly misdirectedWritePerMillion: number
  /** Capacity for all files together. Default: unlimited. */
  readonly capacityBytes: number
  /** Weights of what a crash does to an unsynced page: integers, not all 0. Default 1 each. */
  readonly crash: CrashWeights
}

/** Fate of each unsynced page of 4 KiB after a crash. */
export interface CrashWeights {
  /** The page was written. */
  readonly kept: number
  /** The page returns to its last durable content. */
  readonly dropped: number
  /** Each sector of 512 bytes is kept or dropped independently. */
  readonly torn: number
}

/** A server disk without faults. A crash still affects unsynced data. */
export const DEFAULT_DISK_MODEL: DiskModel = {
  minLatencyMs: 0.02,
  meanLatencyMs: 0.1,
  bytesPerMs: 500_000,
  minSyncMs: 0.5,
  meanSyncMs: 2,
  delayedSync: null,
  isStalled: false,
  failedSyncPerMillion: 0,
  lyingSyncPerMillion: 0,
  lyingNameSyncPerMillion: 0,
  failedReadPerMillion: 0,
  failedWritePerMillion: 0,
  corruptedReadPerMillion: 0,
  misdirectedWritePerMillion: 0,
  capacityBytes: Number.MAX_SAFE_INTEGER,
  crash: { kept: 1, dropped: 1, torn: 1 },
}

/** Checks changes independently of the model they apply to. @throws {UnknownOptionError | InvalidOptionError} */
export function checkDiskChanges(where: string, changes: Partial<DiskModel> | undefined): void {
  checkOptions(where, changes, CHECKS)
}

/**
 * Returns `model` with the changes applied.
 *
 * @throws {UnknownOptionError | InvalidOptionError} also when a mean is below its minimum
 */
export function changedModel(where: string, model: DiskModel, changes: Partial<DiskModel> | undefined): DiskModel {
  checkDiskChanges(where, changes)
  const changed = { ...model }
  for (const [key, value] of Object.entries(changes ?? {}))
    if (value !== undefined) Object.assign(changed, { [key]: value })
  if (changed.delayedSync !== null) requireOptions(where, changed.delayedSync, { oneIn: is.integer(1), maxMs: ms })
  requireOptions(where, changed.crash, { kept: weight, dropped: weight, torn: weight })
  checkOptions(
    where,
    { meanLatencyMs: changed.meanLatencyMs, meanSyncMs: changed.meanSyncMs, crash: changed.crash },
    {
      meanLatencyMs: is.number(changed.minLatencyMs),
      meanSyncMs: is.number(changed.minSyncMs),
      crash: () => (sumOf(changed.crash) > 0 ? null : 'integers for kept, dropped and torn, not all 0'),
    },
  )
  return changed
}

function sumOf({ kept, dropped, torn }: CrashWeights): number {
  return kept + dropped + torn
}

const ms = is.number(0, 1_000_000)
const perMillion = is.integer(0, 1_000_000)
const weight = is.integer(0, 1_000_000)

const CHECKS = {
  minLatencyMs: ms,
  meanLatencyMs: ms,
  bytesPerMs: is.integer(1),
  minSyncMs: ms,
  meanSyncMs: ms,
  delayedSync: (value: unknown) => (value === null ? null : is.object(value)),
  isStalled: is.boolean,
  failedSyncPerMillion: perMillion,
  lyingSyncPerMillion: perMillion,
  lyingNameSyncPerMillion: perMillion,
  failedReadPerMillion: perMillion,
  failedWritePerMillion: perMillion,
  corruptedReadPerMillion: perMillion,
  misdirectedWritePerMillion: perMillion,
  capacityBytes: is.integer(0),
  crash: is.object,
}
