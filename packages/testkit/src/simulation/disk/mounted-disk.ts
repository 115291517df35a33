import {
  type Disk,
  DiskFailedError,
  type DiskFile,
  type DiskLock,
  FileInUseError,
  FileNotFoundError,
  type OpenOptions,
  type Scheduler,
} from '@troupe/core'
import { checkFileName, checkOptions, is } from '@troupe/core/internal/kernel'
import { type Call, CallQueue, failedCall, type RunCall } from './call-queue.ts'
import type { DiskEvent } from './disk-event.ts'
import { type DiskState, MountedFile } from './mounted-file.ts'
import type { StoredFile } from './stored-file.ts'

/** The disk as seen by one incarnation of a node. After its end, calls never settle. */
export class MountedDisk implements Disk {
  readonly #state: DiskState
  readonly #scheduler: Scheduler
  readonly #names = new CallQueue()
  readonly #open = new Set<StoredFile>()
  /**
   * Locked names, each with a function that asks its holder to hand over the lock. Each incarnation has its own, as
   * locks end with the process.
   */
  readonly #locks = new Map<string, (() => Promise<void>) | undefined>()
  /** The ends of the calls that wait for a stalled disk. */
  readonly #stalled: (() => void)[] = []
  #live = true

  constructor(state: DiskState, scheduler: Scheduler) {
    this.#state = state
    this.#scheduler = scheduler
  }

  /** Ends this incarnation. Its calls have no effect any more. */
  end(): void {
    this.#live = false
  }

  /** Ends the calls that have waited, unless the disk is still stalled. */
  resume(): void {
    for (const end of this.#stalled.splice(0)) this.#scheduler.after(0, end)
  }

  open(name: string, options?: OpenOptions): Promise<DiskFile> {
    return this.#call('open', name, () => {
      checkFileName('open', name)
      checkOptions('disk.open', options, { create: is.boolean })
      const { names } = this.#state
      const found = names.get(name)
      if (found === undefined && options?.create === false) throw new FileNotFoundError(name, 'open')
      if (found !== undefined && this.#open.has(found)) throw new FileInUseError(name, 'open')
      const file = found ?? names.create(name)
      this.#open.add(file)
      return new MountedFile(file, this.#state, this.#run, () => this.#open.delete(file))
    })
  }

  list(): Promise<string[]> {
    return this.#call('list', null, () => this.#state.names.list())
  }

  rename(from: string, to: string): Promise<void> {
    return this.#call('rename', to, () => {
      checkFileName('rename', from)
      checkFileName('rename', to)
      const { names } = this.#state
      const replaced = names.get(to)
      if (names.get(from) === undefined) throw new FileNotFoundError(from, 'rename')
      if (from === to) return
      if (replaced !== undefined && this.#open.has(replaced)) throw new FileInUseError(to, 'replace')
      names.rename(from, to)
    })
  }

  remove(name: string): Promise<void> {
    return this.#call('remove', name, () => {
      checkFileName('remove', name)
      const file = this.#state.names.get(name)
      if (file === undefined) throw new FileNotFoundError(name, 'remove')
      if (this.#open.has(file)) throw new FileInUseError(name, 'remove')
      this.#state.names.remove(name)
    })
  }

  sync(): Promise<void> {
    const { names, faults, observe } = this.#state
    return this.#run(this.#names, () => {
      const fails = faults.failsSync()
      const lies = !fails && faults.liesAtNameSync(names.changed)
      const { ms, delayed } = faults.syncLatencyMs()
      const fault = fails ? 'failed' : lies ? 'lied' : delayed ? 'delayed' : null
      observe({ kind: 'sync-names', file: null, sizeBytes: 0, fault })
      const end = (): void => {
        if (fails) throw new DiskFailedError(null, 'sync', 'simulated disk failure')
        if (lies) return
        for (const file of names.sync()) faults.gone(file)
        faults.namesSynced()
      }
      return { latencyMs: ms, end }
    })
  }

  /** Takes no virtual time and draws no random numbers. */
  async lock(name: string, handOver?: () => Promise<void>): Promise<DiskLock> {
    if (!this.#live) return new Promise(() => {})
    checkFileName('lock', name)
    await this.#locks.get(name)?.()
    if (this.#locks.has(name)) throw new FileInUseError(name, 'lock', 'another storage of this node')
    this.#locks.set(name, handOver)
    let isReleased = false
    return {
      release: async () => {
        if (!isReleased) this.#locks.delete(name)
        isReleased = true
      },
    }
  }

  /** Runs a call on names, which takes effect at once. All but `list` can fail. */
  #call<T>(kind: DiskEvent['kind'], file: string | null, work: () => T): Promise<T> {
    const { faults, observe } = this.#state
    return this.#run(this.#names, () => {
      const fails = kind !== 'list' && faults.failsWrite()
      const latencyMs = faults.latencyMs(0)
      observe({ kind, file, sizeBytes: 0, fault: fails ? 'failed' : null })
      if (fails) return failedCall(latencyMs, new DiskFailedError(file, kind, 'simulated disk failure'))
      const result = work()
      return { latencyMs, end: () => result }
    })
  }

  readonly #run: RunCall = <T>(queue: CallQueue, begin: () => Call<T>): Promise<T> =>
    new Promise((resolve, reject) => {
      const settle = (call: Call<T>, done: () => void): void => {
        const end = (): void => {
          if (!this.#live) return
          if (this.#state.faults.model.isStalled) return void this.#stalled.push(end)
          done()
          try {
            resolve(call.end())
          } catch (error) {
            reject(error)
          }
        }
        this.#scheduler.after(call.latencyMs, end)
      }
      queue.add((done) => {
        if (!this.#live) return
        let call: Call<T>
        try {
          call = begin()
        } catch (error) {
          // Errors of the call itself, such as a missing file, take no time.
          call = failedCall(0, error)
        }
        settle(call, done)
      })
    })
}
