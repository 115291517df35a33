import { DiskFailedError, type DiskFile, DiskFullError, FileClosedError } from '@troupe/core'
import { checkExtent } from '@troupe/core/internal/kernel'
import { type Call, CallQueue, failedCall, type RunCall } from './call-queue.ts'
import type { DiskEvent, DiskFault } from './disk-event.ts'
import type { DiskFaults } from './disk-faults.ts'
import { pageOf, type StoredFile } from './stored-file.ts'
import type { StoredNames } from './stored-names.ts'

/** The persistent state of a disk, shared by all incarnations of its node. */
export interface DiskState {
  readonly names: StoredNames
  readonly faults: DiskFaults
  readonly observe: (event: DiskEvent) => void
}

/** An open file of one incarnation of a node. */
export class MountedFile implements DiskFile {
  readonly #file: StoredFile
  readonly #state: DiskState
  readonly #run: RunCall
  readonly #onClose: () => void
  readonly #calls = new CallQueue()
  #closed: Promise<void> | null = null
  #syncFailed = false
  #preparesSpace = false

  constructor(file: StoredFile, state: DiskState, run: RunCall, onClose: () => void) {
    this.#file = file
    this.#state = state
    this.#run = run
    this.#onClose = onClose
  }

  get sizeBytes(): number {
    return this.#file.sizeBytes
  }

  append(bytes: Uint8Array): Promise<void> {
    return this.#call('append to', () => {
      const { name } = this.#file
      const { names, faults } = this.#state
      const latencyMs = faults.latencyMs(bytes.byteLength)
      const { capacityBytes } = faults.model
      // Compute the used space only if there is a limit.
      if (capacityBytes < Number.MAX_SAFE_INTEGER && capacityBytes < names.usedBytes + bytes.byteLength) {
        this.#observe('append', 0, 'full')
        return failedCall(latencyMs, new DiskFullError(name, 'append to'))
      }
      if (faults.failsWrite()) return this.#fail('append', 'append to', latencyMs)
      const before = this.sizeBytes
      const to = bytes.byteLength === 0 ? null : faults.misdirectsWrite(this.#file)
      this.#file.append(bytes)
      if (this.#preparesSpace) this.#file.prepareSpace()
      if (to !== null) this.#file.misdirect(pageOf(before), to, before)
      this.#state.observe({
        kind: 'append',
        file: name,
        sizeBytes: bytes.byteLength,
        bytes,
        fault: to === null ? null : 'misdirected',
      })
      return { latencyMs, end: nothing }
    })
  }

  prepareSpace(): void {
    this.#preparesSpace = true
  }

  read(offset: number, length: number): Promise<Uint8Array> {
    return this.#call('read', () => {
      checkExtent('read', 'offset', offset)
      checkExtent('read', 'length', length)
      const { faults } = this.#state
      const there = Math.max(0, Math.min(length, this.sizeBytes - offset))
      const latencyMs = faults.latencyMs(there)
      if (faults.failsRead()) return this.#fail('read', 'read', latencyMs)
      const page = faults.corruptsRead(this.#file, offset, length)
      if (page !== null) this.#file.corrupt(page, faults.stream('corrupted bit'))
      this.#observe('read', there, page === null ? null : 'corrupted')
      const bytes = this.#file.read(offset, length)
      return { latencyMs, end: () => bytes }
    })
  }

  truncate(sizeBytes: number): Promise<void> {
    return this.#call('truncate', () => {
      checkExtent('truncate', 'sizeBytes', sizeBytes, this.sizeBytes)
      const { faults } = this.#state
      const latencyMs = faults.latencyMs(0)
      if (faults.failsWrite()) return this.#fail('truncate', 'truncate', latencyMs)
      this.#file.truncate(sizeBytes)
      this.#observe('truncate', sizeBytes, null)
      return { latencyMs, end: nothing }
    })
  }

  sync(): Promise<void> {
    return this.#call('sync', () => {
      const { faults } = this.#state
      const { ms, delayed } = faults.syncLatencyMs()
      const fails = faults.failsSync()
      const lies = !fails && faults.liesAtSync(this.#file)
      this.#observe('sync', this.sizeBytes, fails ? 'failed' : lies ? 'lied' : delayed ? 'delayed' : null)
      const end = (): void => {
        if (fails) {
          this.#file.failSync()
          this.#syncFailed = true
          throw new DiskFailedError(this.#file.name, 'sync', 'simulated disk failure')
        }
        if (lies) return
        this.#file.sync()
        faults.synced(this.#file)
      }
      return { latencyMs: ms, end }
    })
  }

  close(): Promise<void> {
    this.#closed ??= this.#run(this.#calls, () => {
      this.#observe('close', 0, null)
      return { latencyMs: this.#state.faults.latencyMs(0), end: this.#onClose }
    })
    return this.#closed
  }

  #call<T>(action: string, begin: () => Call<T>): Promise<T> {
    if (this.#closed !== null) return Promise.reject(new FileClosedError(this.#file.name, action))
    return this.#run(this.#calls, () => {
      if (this.#syncFailed && action !== 'read')
        throw new DiskFailedError(this.#file.name, action, 'an earlier sync failed')
      return begin()
    })
  }

  #fail(kind: DiskEvent['kind'], action: string, latencyMs: number): Call<never> {
    this.#observe(kind, 0, 'failed')
    return failedCall(latencyMs, new DiskFailedError(this.#file.name, action, 'simulated disk failure'))
  }

  #observe(kind: DiskEvent['kind'], sizeBytes: number, fault: DiskFault | null): void {
    this.#state.observe({ kind, file: this.#file.name, sizeBytes, fault })
  }
}

function nothing(): void {}
