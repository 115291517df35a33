import { type ActorSystem, type Clock, type Disk, type DiskFile, type Extension, extension } from '@troupe/core'
import { diskFolders } from '@troupe/core/internal/kernel'
import { logRetry } from '@troupe/core/internal/operations'
import type { DiskView, Durations, RequestCounts } from './views.ts'

const BOUNDS_MS: readonly number[] = [0.25, 0.5, 1, 2.5, 5, 10, 25, 50, 100, 250, 500, 1_000, 2_500, 5_000, 10_000]

/** Counts durations in buckets. */
export class Histogram {
  readonly #counts: number[] = [0, ...BOUNDS_MS.map(() => 0)]
  #sumMs = 0

  add(ms: number): void {
    let bucket = 0
    while (bucket < BOUNDS_MS.length && ms > BOUNDS_MS[bucket]!) bucket++
    this.#counts[bucket]!++
    this.#sumMs += ms
  }

  get view(): Durations {
    return { boundsMs: BOUNDS_MS, counts: [...this.#counts], sumMs: this.#sumMs }
  }
}

/** Failures belong to one outage if they are at most this far apart. It ends this long after its last failure. */
const OUTAGE_GAP_MS = 10_000

interface Outage {
  /** The start of its first request. */
  readonly sinceMs: number
  lastMs: number
  count: number
  cause: string | null
}

/** Counts the requests of one kind, and notices when they keep failing. */
export class RequestMeter {
  readonly #durations = new Histogram()
  readonly #clock: Clock
  readonly #failures: Record<'not-sent' | 'unknown', number> = { 'not-sent': 0, unknown: 0 }
  #outage: Outage | null = null
  #answeredMs = Number.NEGATIVE_INFINITY

  constructor(clock: Clock) {
    this.#clock = clock
  }

  /** @param sinceMs the start of the request */
  answered(sinceMs: number, nowMs: number): void {
    this.#durations.add(nowMs - sinceMs)
    this.#answeredMs = nowMs
  }

  /** Counts a request that its caller has withdrawn. */
  aborted(outcome: 'not-sent' | 'unknown'): void {
    this.#failures[outcome]++
  }

  /** @param sinceMs the start of the request @param cause null if it is unknown */
  failed(outcome: 'not-sent' | 'unknown', sinceMs: number, cause: string | null): void {
    this.#failures[outcome]++
    const lastMs = this.#clock.now()
    if (this.#outage === null || sinceMs - this.#outage.lastMs > OUTAGE_GAP_MS)
      this.#outage = { sinceMs, lastMs, count: 0, cause }
    this.#outage.lastMs = lastMs
    this.#outage.count++
    this.#outage.cause = cause
  }

  get view(): RequestCounts {
    const counts = { durations: this.#durations.view, failures: { ...this.#failures } }
    const outage = this.#outage
    if (outage === null || this.#clock.now() - outage.lastMs > OUTAGE_GAP_MS) return counts
    const { sinceMs, lastMs, count, cause } = outage
    const allForMs = Math.max(0, lastMs - Math.max(sinceMs, this.#answeredMs))
    return { ...counts, failing: { forMs: lastMs - sinceMs, allForMs, count, cause } }
  }
}

/** Disk latency is counted in timer ticks, so that a process pause is not blamed on the disk. */
const TICK_MS = 100
const SLOW_MS = 1_000
/** The default timeout of a request. */
const STALLED_MS = 5_000
/** A disk counts as slow for this time after a slow call. */
const RECOVERY_MS = 10_000
const LOG_EVERY_MS = 60_000
const ROOM_EVERY_MS = 50

const meters: Extension<Map<Disk | string, DiskMeter>> = /* @__PURE__ */ extension('disk-meters', () => new Map())

/** The meter of a disk, which all keyspaces on it share. Two calls of `nodeDisk` with one folder count as one disk. */
export function diskMeterOf(system: ActorSystem, disk: Disk): DiskMeter {
  const all = system.extension(meters)
  const place = diskFolders.get(disk) ?? disk
  return all.getOrInsertComputed(place, () => new DiskMeter(system, disk))
}

/** Times the writes to a disk. */
export class DiskMeter {
  readonly #system: ActorSystem
  readonly #real: Disk
  readonly #syncs = new Histogram()
  /** The calls in progress, oldest first, each with the tick at which it started. */
  readonly #calls = new Set<{ readonly tick: number }>()
  #ticks = 0
  #isTicking = false
  #slow = { atMs: Number.NEGATIVE_INFINITY, tookMs: 0 }
  #loggedMs = Number.NEGATIVE_INFINITY
  #room: DiskView['room'] = null
  /** Infinity while the free space is being measured. */
  #roomAtMs = Number.NEGATIVE_INFINITY

  constructor(system: ActorSystem, real: Disk) {
    this.#system = system
    this.#real = real
  }

  /** @param real the disk of this meter, or a view of it @returns the same disk, with timed writes */
  timed(real: Disk): Disk {
    return {
      open: async (name, options) => this.#timedFile(await this.#timed(real.open(name, options))),
      list: () => this.#timed(real.list()),
      rename: (from, to) => this.#timed(real.rename(from, to)),
      remove: (name) => this.#timed(real.remove(name)),
      sync: () => this.#timed(real.sync(), this.#system.clock.now()),
      ...(real.lock !== undefined && { lock: (name, handOver) => real.lock!(name, handOver) }),
    }
  }

  /** Whether a recent call has taken more than 1 s. */
  get isSlow(): boolean {
    return this.#system.clock.now() - this.#slow.atMs < RECOVERY_MS
  }

  /** Whether a call has been in progress for 5 s. */
  get isStalled(): boolean {
    return this.#waitedMs >= STALLED_MS
  }

  get problem(): string | null {
    if (!this.isSlow) return null
    const seconds = (this.#slow.tookMs / 1_000).toFixed(this.isStalled ? 0 : 1)
    return this.isStalled
      ? `this node's disk is not responding: a write has been pending for ${seconds} s; ` +
          'check the disk, and do not stop other nodes in the meantime'
      : `this node's disk is slow: a write took at least ${seconds} s; check the disk and its load`
  }

  /** The free space at the last measurement; null before the first. Reading it starts the next one, if that is due. */
  get room(): DiskView['room'] {
    if (this.#isRoomOld) void this.#measureRoom()
    return this.#room
  }

  get #isRoomOld(): boolean {
    return this.#real.room !== undefined && this.#system.clock.now() - this.#roomAtMs >= ROOM_EVERY_MS
  }

  /** A hung disk must not block the status, so the free space is that of the last measurement. */
  async view(): Promise<DiskView> {
    if (this.#isRoomOld)
      await new Promise<void>((resolve) => {
        this.#system.after(TICK_MS, resolve)
        void this.#measureRoom().then(resolve)
      })
    return { syncs: this.#syncs.view, room: this.#room }
  }

  get #waitedMs(): number {
    const [oldest] = this.#calls
    return oldest === undefined ? 0 : (this.#ticks - oldest.tick) * TICK_MS
  }

  #timedFile(file: DiskFile): DiskFile {
    const { clock } = this.#system
    // A disk may sync as part of the append before, so the time of that sync starts with the append.
    let syncSinceMs: number | undefined
    return {
      get sizeBytes() {
        return file.sizeBytes
      },
      append: (bytes, isBeforeSync) => {
        syncSinceMs = isBeforeSync === true ? clock.now() : undefined
        return this.#timed(file.append(bytes, isBeforeSync))
      },
      read: (offset, length) => file.read(offset, length),
      truncate: (sizeBytes) => this.#timed(file.truncate(sizeBytes)),
      sync: () => {
        const sinceMs = syncSinceMs ?? clock.now()
        syncSinceMs = undefined
        return this.#timed(file.sync(), sinceMs)
      },
      prepareSpace: () => file.prepareSpace?.(),
      close: () => file.close(),
    }
  }

  /** @param syncSinceMs the start of the call, if it is a sync */
  #timed<T>(result: Promise<T>, syncSinceMs?: number): Promise<T> {
    const { clock } = this.#system
    const call = { tick: this.#ticks }
    const end = (): void => {
      this.#calls.delete(call)
      if (syncSinceMs !== undefined) this.#syncs.add(clock.now() - syncSinceMs)
    }
    this.#calls.add(call)
    if (!this.#isTicking) this.#tickLater()
    // The caller handles a failure.
    result.then(end, end)
    return result
  }

  #tickLater(): void {
    this.#isTicking = true
    this.#system.after(TICK_MS, () => {
      this.#ticks++
      this.#isTicking = false
      if (this.#calls.size === 0) return
      this.#tickLater()
      if (this.#waitedMs > SLOW_MS) this.#report()
    })
  }

  #report(): void {
    const nowMs = this.#system.clock.now()
    const isNew = !this.isSlow && nowMs - this.#loggedMs >= LOG_EVERY_MS
    this.#slow = { atMs: nowMs, tookMs: this.#waitedMs }
    if (!isNew) return
    this.#loggedMs = nowMs
    this.#system.log.warn(this.problem!)
  }

  async #measureRoom(): Promise<void> {
    const { clock } = this.#system
    this.#roomAtMs = Number.POSITIVE_INFINITY
    try {
      this.#room = await this.#real.room!()
    } catch (error) {
      logRetry(this.#system, error, { what: 'cannot read the free disk space', isExpected: true })
    }
    this.#roomAtMs = clock.now()
  }
}
