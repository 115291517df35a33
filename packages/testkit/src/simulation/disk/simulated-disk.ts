import type { Disk, Random, Scheduler } from '@troupe/core'
import { checkFileName, is, requireOptions } from '@troupe/core/internal/kernel'
import type { DiskAtlas } from './disk-atlas.ts'
import type { DiskEvent } from './disk-event.ts'
import { DiskFaults } from './disk-faults.ts'
import { changedModel, DEFAULT_DISK_MODEL, type DiskModel } from './disk-model.ts'
import { MountedDisk } from './mounted-disk.ts'
import type { DiskState } from './mounted-file.ts'
import { pageOf } from './stored-file.ts'
import { StoredNames } from './stored-names.ts'

/** The contents of the files of a disk, by name. */
export type Files = ReadonlyMap<string, Uint8Array>

/** Options of {@link SimulatedDisk}. */
export interface SimulatedDiskOptions {
  /** Source of all random draws. Equal streams and equal calls give equal results. */
  readonly random: Random
  /** Changes to the default model. Default: a disk without faults, see {@link DEFAULT_DISK_MODEL}. */
  readonly model?: Partial<DiskModel>
  /** Name of its node in the atlas. Default `disk`. */
  readonly node?: string
  /** Limits silent damage. Default: no limit. */
  readonly atlas?: DiskAtlas
  /** Called for each event, when it begins. */
  readonly observe?: (event: DiskEvent) => void
}

/**
 * The disk of one node in a simulation. It survives crashes of the node, which mounts it at each start.
 *
 * ```ts
 * const disk = new SimulatedDisk({ random: random.stream('disk:n1') })
 * const runtime = { ...manual, disk: disk.mount(manual.scheduler) }
 * disk.crash() // unsynced pages are kept, dropped or torn
 * ```
 * An append costs O(bytes), and a sync or a crash O(changed pages). Only the files take memory.
 */
export class SimulatedDisk {
  readonly #state: DiskState
  readonly #node: string
  readonly #atlas: DiskAtlas | null
  readonly #random: Random
  #mounted: MountedDisk | null = null

  /** @throws {UnknownOptionError | InvalidOptionError} */
  constructor(options: SimulatedDiskOptions) {
    const required = { random: is.objectWith('a random number generator', 'below', 'stream') }
    requireOptions('SimulatedDisk', options, required, {
      model: is.object,
      node: is.string,
      atlas: is.objectWith('an atlas', 'claim', 'release'),
      observe: is.function,
    })
    const { random, model, node = 'disk', atlas = null, observe = () => {} } = options
    this.#node = node
    this.#atlas = atlas
    this.#random = random.stream('crash')
    const faults = new DiskFaults(node, random, changedModel('SimulatedDisk', DEFAULT_DISK_MODEL, model), atlas)
    this.#state = { names: new StoredNames(), faults, observe }
  }

  /** The current model. */
  get model(): DiskModel {
    return this.#state.faults.model
  }

  /**
   * Changes the given settings, from the next call on.
   *
   * @throws {UnknownOptionError | InvalidOptionError} and changes nothing
   */
  setModel(changes: Partial<DiskModel>): void {
    this.#state.faults.model = changedModel('SimulatedDisk.setModel', this.model, changes)
    this.#mounted?.resume()
  }

  /** Returns a copy of all files, including the data that is not synced. */
  files(): Files {
    const { names } = this.#state
    return new Map(names.list().map((name) => [name, names.get(name)!.read(0, names.get(name)!.sizeBytes)]))
  }

  /** Unmounts the disk, and replaces all its files durably. The atlas is not told. @throws {InvalidOptionError} for a wrong name */
  setFiles(files: Files): void {
    for (const name of files.keys()) checkFileName('setFiles', name)
    this.#unmount()
    const { names, faults } = this.#state
    for (const file of names.clear()) faults.gone(file)
    for (const [name, bytes] of files) {
      const file = names.create(name)
      file.append(bytes)
      file.sync()
    }
    names.sync()
  }

  /** Flips one random bit of a file, also while it is open, as a failing drive does. The atlas is not told. @returns false if it is missing or empty */
  rot(name: string): boolean {
    const file = this.#state.names.get(name)
    if (file === undefined || file.sizeBytes === 0) return false
    const random = this.#state.faults.stream('rot')
    file.corrupt(pageOf(random.below(file.sizeBytes)), random)
    return true
  }

  /** Deletes a file durably, as another process would. An open handle keeps working. The atlas is not told. @internal */
  unlink(name: string): void {
    this.#state.names.unlink(name)
  }

  /** Size of all files together, in bytes. */
  get usedBytes(): number {
    return this.#state.names.usedBytes
  }

  /**
   * Mounts the disk for a new incarnation of the node. The previous mount loses all effect, as if its files had been
   * closed. Nothing is lost without a crash.
   *
   * @param scheduler the scheduler of the incarnation, on which calls end
   */
  mount(scheduler: Scheduler): Disk {
    this.#mounted?.end()
    this.#mounted = new MountedDisk(this.#state, scheduler)
    return this.#mounted
  }

  /** Simulates a crash of the host. Pending calls never settle, and the model decides which unsynced data survives. */
  crash(): void {
    this.#unmount()
    const { names, faults, observe } = this.#state
    const { left, gone } = names.crash(this.#random)
    for (const file of left) {
      file.crash(this.#random, this.model.crash)
      faults.crashed(file)
      observe({ kind: 'crash', file: file.name, sizeBytes: file.sizeBytes, fault: null })
    }
    for (const file of gone) faults.gone(file)
    faults.namesCrashed()
    observe({ kind: 'crash', file: null, sizeBytes: this.usedBytes, fault: null })
  }

  /** Replaces the disk by an empty one, and reports the loss to the atlas. */
  wipe(): void {
    this.#unmount()
    const { names, faults, observe } = this.#state
    for (const file of names.clear()) faults.gone(file)
    this.#atlas?.lose(this.#node)
    observe({ kind: 'wipe', file: null, sizeBytes: 0, fault: null })
  }

  #unmount(): void {
    this.#mounted?.end()
    this.#mounted = null
  }
}
