/*
 * Frees the blocks that no file needs.
 *
 * A replica is deleted only if all of this holds. The names record its deletion, so names that are older than the block, as after a
 * wrong restore, cannot free it. No file and no upload has referred to it at any moment of a later reading of all names. And it was not
 * written since the record, nor in the last two minutes, within which an upload has either entered its blocks in the names or failed.
 *
 * 1. Read the deletions that are due: those of files after two minutes, and those of unknown blocks after a week.
 * 2. Read all names, and spare each block that they refer to.
 * 3. Delete the other blocks on all nodes, and then the records.
 *
 * A sweep finds the unknown blocks, at the start and every six hours. It lists all replicas, and two minutes later records those of
 * which the names have no trace.
 */
import type { ActorSystem } from '@troupe/core'
import type { Keyspace } from '@troupe/data'
import { blocksOf } from '../blocks/block-list.ts'
import { BlockReader } from '../blocks/block-reader.ts'
import type { StoreReport } from '../blocks/block-store.ts'
import type { LivingStores } from '../blocks/living-stores.ts'
import { type BlockId, COPIES } from '../model/block.ts'
import { FileSystemError } from '../model/file-system-error.ts'
import type { BlockList } from '../model/manifest.ts'
import { PackedSet, packIds, unpackIds } from '../model/packed-ids.ts'
import { type Deletion, deletionsOf, recordDeletion, writeEvenIfFull } from '../names/deletions.ts'
import { createdMsOf, LAST_KEY, type NameRow } from '../names/rows.ts'
import { deleteDetached } from '../names/trees.ts'
import { partsOf, takeInventory } from './healing-rounds.ts'

export interface CollectionOptions {
  readonly system: ActorSystem
  readonly names: Keyspace<NameRow>
  readonly minCopies: number
  /** The time within which an upload protects its blocks, in ms. A block is deleted after twice that. */
  readonly unusedMs: number
  readonly settleMs: number
}

/** A recorded deletion, with all its blocks. */
interface Due extends Deletion {
  readonly ids: readonly BlockId[]
}

const UNKNOWN_MS = 7 * 86_400_000
const SWEEP_MS = 6 * 3_600_000
/** The most blocks that one round frees. */
const MAX_BLOCKS = 100_000
const BATCH_ROWS = 200
/** How long a node may take to delete the blocks of a round, in ms. */
const FREE_MS = 3_600_000
/** How long it may take to read all names, in ms. */
const READ_MS = 600_000

export class Collection {
  readonly #options: CollectionOptions
  readonly #reader: BlockReader
  #sweepAtMs = Number.NEGATIVE_INFINITY
  #sweep: { readonly ids: PackedSet; readonly listedMs: number; readonly isPurge: boolean } | null = null
  #wantsPurge = false

  constructor(options: CollectionOptions) {
    this.#options = options
    this.#reader = new BlockReader(options.system)
  }

  /** The next round begins a sweep that frees the unknown blocks without the week's wait. */
  purge(): void {
    this.#wantsPurge = true
  }

  async run(stores: LivingStores): Promise<void> {
    const { system, names } = this.#options
    await deleteDetached(system, names)
    // Names of an earlier version may still be missing. And under other names than their own, all blocks would look unknown.
    const reports = await stores.reports()
    const createdMs = await createdMsOf(names)
    if (createdMs === null || reports.some(({ namesCreatedMs }) => (namesCreatedMs ?? createdMs) !== createdMs)) return
    // A full disk takes no label, and needs this round most. The next one tries again.
    const unbound = reports.filter(({ namesCreatedMs }) => namesCreatedMs === null)
    await Promise.allSettled(unbound.map(({ node }) => stores.ref(node).ask('bind', createdMs)))
    await this.#stepSweep(stores)
    await this.#freeDue(stores, reports)
  }

  get #graceMs(): number {
    return 2 * this.#options.unusedMs
  }

  async #freeDue(stores: LivingStores, reports: readonly StoreReport[]): Promise<void> {
    const { system, minCopies, unusedMs, settleMs } = this.#options
    const startMs = system.clock.now()
    const due = await this.#readDue()
    if (due.length === 0) return
    const unused = new PackedSet()
    for (const { ids } of due) for (const id of ids) unused.add(id)
    // A corrupt replica is not listed, and must be freed too.
    if (reports.every(({ setAside }) => setAside === 0)) await this.#keepStored(unused, stores)
    if (unused.size > 0) await this.#spareNeeded(unused)

    const groups = due.map(({ ids, atMs }) => ({ ids: packIds(ids.filter((id) => unused.has(id))), atMs }))
    const free = async (): Promise<boolean> => {
      const sinceReadMs = this.#graceMs + system.clock.now() - startMs
      // The clocks of two nodes may differ by `unusedMs`.
      const idleMsOf = (atMs: number): number => Math.max(sinceReadMs, system.clock.wall() - atMs - unusedMs)
      const requests = groups.flatMap(({ ids, atMs }) => (ids.length === 0 ? [] : [{ ids, idleMs: idleMsOf(atMs) }]))
      const counts = stores.nodes.map((node) => stores.ref(node).ask('free', requests, { timeoutMs: FREE_MS }))
      return (await Promise.all(counts)).some((count) => count > 0)
    }
    // A healer may have copied a replica back meanwhile.
    while (await free()) await new Promise<void>((resolve) => system.after(settleMs, resolve))

    // The records wait for a node that certainly has replicas.
    if (stores.size < Math.min(COPIES, minCopies)) return
    await this.#forget(due)
  }

  async #readDue(): Promise<readonly Due[]> {
    const { system, names } = this.#options
    const due: Due[] = []
    let count = 0
    for (const kind of ['deleted', 'unknown'] as const) {
      const waitMs = kind === 'deleted' ? this.#graceMs : UNKNOWN_MS
      for await (const deletion of deletionsOf(names, kind, system.clock.wall() - waitMs)) {
        if (count >= MAX_BLOCKS) break
        const ids = await this.#idsOfDeleted(deletion.freed)
        count += ids.length
        due.push({ ...deletion, ids })
      }
    }
    return due
  }

  /** If the list of a large file is gone, a sweep finds what is left of its blocks. */
  async #idsOfDeleted(list: BlockList): Promise<readonly BlockId[]> {
    const ids = unpackIds(list.blocks)
    if (list.isIndexed !== true) return ids
    try {
      for await (const id of blocksOf(list, (id) => this.#reader.get(id))) ids.push(id)
    } catch (error) {
      if (!(error instanceof FileSystemError)) throw error
    }
    return ids
  }

  async #forget(deletions: readonly Deletion[]): Promise<void> {
    for (let at = 0; at < deletions.length; at += BATCH_ROWS) {
      const keys = deletions.slice(at, at + BATCH_ROWS).map(({ key }) => ({ key }))
      await writeEvenIfFull(this.#options.names, keys)
    }
  }

  async #stepSweep(stores: LivingStores): Promise<void> {
    const { clock } = this.#options.system
    if (this.#wantsPurge || (this.#sweep === null && clock.now() >= this.#sweepAtMs)) {
      const isPurge = this.#wantsPurge
      const ids = new PackedSet()
      for (const shelves of await partsOf(stores))
        for (const inventory of (await takeInventory(stores, shelves)).values()) for (const id of inventory) ids.add(id)
      this.#sweep = { ids, listedMs: clock.now(), isPurge }
      if (isPurge) this.#wantsPurge = false
    } else if (this.#sweep !== null && clock.now() >= this.#sweep.listedMs + this.#graceMs) {
      await this.#recordUnknown(this.#sweep.ids, this.#sweep.isPurge, stores)
      this.#sweep = null
      this.#sweepAtMs = clock.now() + SWEEP_MS
    }
  }

  async #recordUnknown(ids: PackedSet, isPurge: boolean, stores: LivingStores): Promise<void> {
    const { system, names } = this.#options
    await this.#spareNeeded(ids)
    const purged: Deletion[] = []
    for (const kind of ['deleted', 'unknown'] as const)
      for await (const deletion of deletionsOf(names, kind)) {
        if (isPurge && kind === 'unknown') purged.push(deletion)
        else for (const id of await this.#idsOfDeleted(deletion.freed)) ids.delete(id)
      }
    await this.#keepStored(ids, stores)
    if (isPurge) {
      await recordDeletion(system, names, ids.packed(), 'deleted', system.clock.wall() - this.#graceMs - 1)
      return this.#forget(purged)
    }
    if (ids.size === 0) return
    await recordDeletion(system, names, ids.packed(), 'unknown')
    system.log.warn(
      `${ids.size} blocks belong to no file, as after a crash during an upload, or a restore of older names. They are kept for a week; ` +
        'restore the latest names within that time, or free them with "troupe files purge"',
    )
  }

  /** Removes the ids of which no node has a replica. */
  async #keepStored(set: PackedSet, stores: LivingStores): Promise<void> {
    const all = unpackIds(set.packed())
    for (let at = 0; at < all.length; at += MAX_BLOCKS) {
      const ids = all.slice(at, at + MAX_BLOCKS)
      const answers = await Promise.all(stores.nodes.map((node) => stores.ref(node).ask('has', packIds(ids))))
      for (const [i, id] of ids.entries()) if (answers.every((has) => has[i] === 0)) set.delete(id)
    }
  }

  /**
   * Removes the blocks of all files that there were at any moment of the reading. A file may be moved from a folder that was not read
   * yet to one that was, so the changes count too.
   *
   * @throws {FileSystemError} if the block list of a large file is lost
   */
  async #spareNeeded(unused: PackedSet): Promise<void> {
    const { system, names } = this.#options
    const indexed: BlockList[] = []
    let isLost = false
    let latest = 0
    let check = (): void => {}
    const mark = (): Promise<number> =>
      writeEvenIfFull(names, [{ key: LAST_KEY, value: { closedMs: system.clock.wall() } }])
    const reached = (revision: number): Promise<void> =>
      new Promise((resolve, reject) => {
        const timer = system.after(READ_MS, () => reject(new Error('the names were not read in time')))
        check = () => {
          if (latest < revision) return
          timer.cancel()
          resolve()
        }
        check()
      })
    const onLost = (): void => {
      isLost = true
    }
    const first = await mark()
    const unwatch = names.watch({ initial: true, onLost }, ({ key, value, revision }) => {
      if (value !== undefined && 'blocks' in value) {
        for (const id of unpackIds(value.blocks)) unused.delete(id)
        if (value.isIndexed) indexed.push(value)
      }
      if (key !== LAST_KEY) return
      latest = revision
      check()
    })
    try {
      await reached(first)
      // All rows were listed. The changes that were made meanwhile come before this one.
      await reached(await mark())
      for (const list of indexed) for await (const id of blocksOf(list, (id) => this.#reader.get(id))) unused.delete(id)
      if (isLost) throw new Error('changes of names were missed')
    } finally {
      unwatch()
    }
  }
}
