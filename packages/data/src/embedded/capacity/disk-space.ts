import { type ActorSystem, extension } from '@troupe/core'
import type { DiskMeter } from '../../shards/meters.ts'
import { measureMsFor, type Shortage } from './capacity.ts'

/** The free space that the replicas of one keyspace need in order to delete their data, and to start again. */
export interface DiskNeed {
  /** For each replica: a new snapshot beside the old one, and as much as its rows for the log and the row files. */
  readonly replicaBytes: readonly number[]
  /** A start copies the last file of the log, which the keyspaces share. */
  readonly logBytes: number
}

const MIB = 1024 * 1024
/** Replicas take turns with their snapshots, so all but the largest one share this much. */
const SHARED_BYTES = 256 * MIB
/** The warning starts at this multiple of the reserve. */
const LOW = 2
/** A shortage lasts until this multiple of its threshold is free, so that the refusals do not flap. */
const HYSTERESIS = 1.1

const spaces = /* @__PURE__ */ extension('disk-spaces', () => new Map<DiskMeter, DiskSpace>())

/** The space on a disk, which all keyspaces on it share. */
export function diskSpaceOf(system: ActorSystem, meter: DiskMeter): DiskSpace {
  const all = system.extension(spaces)
  return all.getOrInsertComputed(meter, () => new DiskSpace(system, meter))
}

/**
 * The free space that the keyspaces of a node need for deletes, snapshots and their next start. Leave it free if you write files
 * of your own. It changes with the data.
 *
 * @param totalBytes the size of the file system that you write to, so that data on a disk of another size does not count
 */
export function diskReserveBytes(system: ActorSystem, totalBytes?: number): number {
  return [...system.extension(spaces).values()]
    .filter((space) => totalBytes === undefined || space.mayHaveSize(totalBytes))
    .reduce((sum, { reserveBytes }) => sum + reserveBytes, 0)
}

/**
 * Compares the free space of a disk with a reserve. The reserve grows with the data, and has no minimum: a small store must keep
 * working beside large files of its program, because that program may have to write rows in order to delete those files.
 */
export class DiskSpace {
  readonly #system: ActorSystem
  readonly #meter: DiskMeter
  readonly #needs: (() => DiskNeed)[] = []
  #room: DiskMeter['room'] = null
  #shortage: Shortage | null = null
  #reserve = { bytes: 0, atMs: Number.NEGATIVE_INFINITY }

  constructor(system: ActorSystem, meter: DiskMeter) {
    this.#system = system
    this.#meter = meter
  }

  add(need: () => DiskNeed): void {
    this.#needs.push(need)
  }

  /** Whether the last measurement has found a shortage. */
  get wasShort(): boolean {
    return this.#shortage !== null
  }

  /** Null while the disk has enough room. */
  get shortage(): Shortage | null {
    const { room } = this.#meter
    // A file system without a size reports no blocks.
    if (room === null || room === this.#room || room.totalBytes === 0) return this.#shortage
    this.#room = room
    const last = this.#shortage
    const next = this.#shortageAt(room.freeBytes)
    this.#shortage = next
    if (next?.isFull === last?.isFull) return next
    const { log } = this.#system
    if (next === null) log.info('this node has enough disk space again')
    else if (next.isFull) log.error(`this node ${next.text}`)
    else log.warn(`this node ${next.text}`)
    return next
  }

  /** Whether this may be the file system of that size. The size of a pooled one, such as ZFS, varies a little. */
  mayHaveSize(totalBytes: number): boolean {
    const { room } = this.#meter
    return room === null || Math.abs(room.totalBytes - totalBytes) <= totalBytes / 100
  }

  get reserveBytes(): number {
    const atMs = this.#system.clock.now()
    if (atMs - this.#reserve.atMs >= measureMsFor(this.#needs.length))
      this.#reserve = { bytes: reserveOf(this.#needs.map((need) => need())), atMs }
    return this.#reserve.bytes
  }

  #shortageAt(freeBytes: number): Shortage | null {
    const last = this.#shortage
    const reserveBytes = this.reserveBytes
    if (freeBytes >= LOW * reserveBytes * (last === null ? 1 : HYSTERESIS)) return null
    const isFull = freeBytes < reserveBytes * (last?.isFull === true ? HYSTERESIS : 1)
    const state = isFull ? 'is out of disk space for data' : 'is low on disk space'
    const measured = `${mib(freeBytes)} MiB are free, and deletes and snapshots need ${mib(reserveBytes)} MiB`
    return { isFull, text: `${state}: ${measured}; delete data or other files, enlarge the disk, or add nodes` }
  }
}

function reserveOf(needs: readonly DiskNeed[]): number {
  const replicas = needs.flatMap(({ replicaBytes }) => replicaBytes)
  const allBytes = replicas.reduce((sum, bytes) => sum + bytes, 0)
  const largestBytes = replicas.reduce((max, bytes) => Math.max(max, bytes), 0)
  return Math.min(allBytes, largestBytes + SHARED_BYTES) + Math.max(0, ...needs.map(({ logBytes }) => logBytes))
}

function mib(bytes: number): string {
  return (bytes / MIB).toFixed(bytes < 10 * MIB ? 1 : 0)
}
