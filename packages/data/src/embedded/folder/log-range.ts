import type { Disk } from '@troupe/core'
import { intactBytesOf, RaftStorageDamagedError, SyncedFile } from '@troupe/strategies/internal'
import { RecordFile } from './record-file.ts'

/** The numbers of the files that a log must have, 0 for none. It may also have earlier and later ones. */
export interface LogRange {
  readonly first: number
  readonly last: number
  /** A size that the file `last` has durably reached. */
  readonly lastBytes?: number
}

/** A file that a log lacks, in whole or in part. A log cannot notice that by itself, because a crash leaves a similar one. */
export interface LogDefect {
  readonly file: string
  /** The found and the expected size of a truncated file; null if the file is missing. */
  readonly sizes: string | null
}

export const NO_FILES: LogRange = { first: 0, last: 0 }

const FORMAT = 1

/** The file that lists the files of a `NodeLog`. */
export function rangeFile(disk: Disk, log: string): RecordFile<LogRange> {
  return new RecordFile(disk, `${log}.files`, FORMAT)
}

/** The number of one of the files of a log; NaN for any other name. */
export function numberIn(log: string, file: string): number {
  const prefix = `${log}.groups.`
  return file.startsWith(prefix) ? Number(file.slice(prefix.length)) : Number.NaN
}

/** The files that a log has. @param files all names on the disk */
export function rangeIn(log: string, files: readonly string[]): LogRange {
  const numbers = files.map((file) => numberIn(log, file)).filter(Number.isSafeInteger)
  numbers.sort((a, b) => a - b)
  return { first: numbers[0] ?? 0, last: numbers.at(-1) ?? 0 }
}

/**
 * Call it while the log is closed.
 *
 * @param files all names on the disk
 * @returns null if the log has all files of the range
 * @throws {RaftStorageDamagedError} if the last file is corrupt before its durable size
 */
export async function defectIn(
  disk: Disk,
  log: string,
  { first, last, lastBytes = 0 }: LogRange,
  files: readonly string[],
): Promise<LogDefect | null> {
  const found = rangeIn(log, files)
  const name = `${log}.groups.${last}`
  if (found.last < last) return { file: name, sizes: null }
  if (first > 0 && found.first > first) return { file: `${log}.groups.${first}`, sizes: null }
  if (lastBytes === 0 || !files.includes(name)) return null
  const file = await disk.open(name, { create: false })
  try {
    const { sizeBytes } = file
    if (sizeBytes < lastBytes) return { file: name, sizes: `${sizeBytes} bytes, expected at least ${lastBytes}` }
    // The log checks itself up to its synced size. That record may be missing or corrupt, and 0.2.0 does not update it.
    const synced = await new SyncedFile(disk, `${log}.groups`).read(files)
    if (synced.segment === last && synced.bytes >= lastBytes) return null
    const end = intactBytesOf(await file.read(0, sizeBytes))
    if (end < lastBytes) throw new RaftStorageDamagedError(name, `is corrupt at byte ${end}`, end)
    return null
  } finally {
    await file.close()
  }
}

/** The defect of a log that has a `rangeFile`. @param listed null if that file is missing */
export async function defectOfListed(
  disk: Disk,
  log: string,
  listed: LogRange | null,
  files: readonly string[],
): Promise<LogDefect | null> {
  if (listed !== null) return defectIn(disk, log, listed, files)
  return rangeIn(log, files).last === 0 ? null : { file: rangeFile(disk, log).name, sizes: null }
}
