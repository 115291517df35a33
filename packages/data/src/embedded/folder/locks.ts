import type { Disk, DiskLock } from '@troupe/core'
import { Serial } from '@troupe/core/internal/kernel'

/** Begins the use of the files that a lock guards. @returns a function that ends it */
type Use = () => () => Promise<void>

interface Lock {
  readonly holders: Set<object>
  readonly serial: Serial
  /** Undefined without holders, and on a disk without locks. */
  taken?: DiskLock | undefined
  endUse?: (() => Promise<void>) | undefined
}

/** The locks of one system in a data folder. Their holders share them, because each lock keeps a file open. */
export class Locks {
  readonly #disk: Disk
  readonly #locks = new Map<string, Lock>()
  /** A renewal cannot queue behind the last holder of a lock, whose final writes may wait for that renewal. */
  readonly #renewals = new Serial()

  constructor(disk: Disk) {
    this.#disk = disk
  }

  holdersOf(name: string): ReadonlySet<object> {
    return this.#locks.get(name)?.holders ?? new Set()
  }

  /** @param use runs for the first holder @returns false if the holder had the lock already @throws {FileInUseError} */
  hold(name: string, holder: object, use?: Use): Promise<boolean> {
    const lock = this.#locks.getOrInsertComputed(name, () => ({ holders: new Set(), serial: new Serial() }))
    return lock.serial.run(async () => {
      if (lock.holders.has(holder)) return false
      if (lock.holders.size === 0) {
        lock.taken = await this.#disk.lock?.(name)
        lock.endUse = use?.()
      }
      lock.holders.add(holder)
      return true
    })
  }

  /** Takes the locks again whose folder was deleted or replaced. @throws {FileInUseError} if another process was first */
  renew(): Promise<void> {
    return this.#renewals.run(async () => {
      for (const [name, lock] of this.#locks) {
        const { taken } = lock
        if (taken === undefined || (await taken.isInPlace?.()) !== false || lock.taken !== taken) continue
        const renewed = await this.#disk.lock?.(name)
        const isStillHeld = lock.taken === taken
        if (isStillHeld) lock.taken = renewed
        await (isStillHeld ? taken : renewed)?.release()
      }
    })
  }

  /** @param isMeant selects locks by name. Default: all */
  async release(holder: object, isMeant: (name: string) => boolean = () => true): Promise<void> {
    const held = [...this.#locks].filter(([name, { holders }]) => holders.has(holder) && isMeant(name))
    await Promise.all(held.map(([, lock]) => lock.serial.run(() => leave(lock, holder))))
  }
}

async function leave(lock: Lock, holder: object): Promise<void> {
  if (!lock.holders.delete(holder) || lock.holders.size > 0) return
  const { taken, endUse } = lock
  lock.taken = undefined
  try {
    await endUse?.()
  } finally {
    await taken?.release()
  }
}
