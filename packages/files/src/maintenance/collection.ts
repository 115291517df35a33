/*
 * Frees the blocks that no file needs.
 *
 * A replica is deleted only if all of this holds. The names record its deletion, so names that are older than the block, as after a
 * wrong restore, cannot free it. No file and no upload refers to it at one later moment. No file has let go of it in the two minutes
 * before, so no copy of such a file is under way. And it was not written since the record, nor in those two minutes, within which an
 * upload has either entered its blocks in the names or failed.
 *
 * 1. Read the deletions that are due: those of files after two minutes, and those of unknown blocks after a week.
 * 2. Spare each block that has references, or a later deletion.
 * 3. Delete the other blocks on all nodes.
 * 4. Delete the records, unless a node is absent: it may return with the blocks.
 *
 * A sweep finds the unknown blocks, at the start and once a day. It lists the replicas without references, and two minutes later
 * records those of which the names still have no trace.
 */
import type { ActorSystem } from '@troupe/core'
import type { Keyspace } from '@troupe/data'
import { BlockReader } from '../blocks/block-reader.ts'
import type { StoreReport } from '../blocks/block-store.ts'
import type { LivingStores } from '../blocks/living-stores.ts'
import { paced } from '../model/background.ts'
import { type BlockId, COPIES } from '../model/block.ts'
import type { BlockList } from '../model/manifest.ts'
import { PackedSet, packIds, SHELVES, unpackIds } from '../model/packed-ids.ts'
import { type Deletion, deletionsOf, keyAt, recordDeletion, writeEvenIfFull } from '../names/deletions.ts'
import { createdMsOf, type NameRow } from '../names/rows.ts'
import { deleteDetached } from '../names/trees.ts'
import { blocksIn, locate, partsOf, takeInventory } from './inventory.ts'
import { References } from './references.ts'

export interface CollectionOptions {
  readonly system: ActorSystem
  readonly names: Keyspace<NameRow>
  readonly minCopies: number | undefined
  /** The time within which an upload protects its blocks, in ms. A block is deleted after twice that. */
  readonly unusedMs: number
  readonly settleMs: number
  /** Called when the records of unknown blocks have changed. */
  readonly onUnknown: () => void
}

/** A recorded deletion, with all its blocks. */
interface Due extends Deletion {
  readonly ids: readonly BlockId[]
}

const UNKNOWN_MS = 7 * 86_400_000
const SWEEP_MS = 86_400_000
/** A node that has left is expected back for this time, in ms. */
const ABSENT_MS = 86_400_000
/** The most blocks that one round frees. */
const MAX_BLOCKS = 100_000
const BATCH_ROWS = 200
/** How long a node may take to delete the blocks of a round, in ms. */
const FREE_MS = 30_000
const FREE_MS_PER_BLOCK = 30

export class Collection {
  readonly #options: CollectionOptions
  readonly #reader: BlockReader
  #sweepAtMs = Number.NEGATIVE_INFINITY
  #sweep: { readonly ids: PackedSet; readonly listedMs: number; readonly isPurge: boolean } | null = null
  #wantsPurge = false
  #references: References | null = null
  /** By node, when it has left; null while it is up. */
  readonly #leftMs = new Map<string, number | null>()
  /** While records wait for an absent node: the last one that these runs of the other nodes have carried out. */
  #done: { readonly runs: string; readonly key: string } | null = null

  constructor(options: CollectionOptions) {
    this.#options = options
    this.#reader = new BlockReader(options.system)
  }

  /** The next round begins a sweep that frees the unknown blocks without the week's wait. */
  purge(): void {
    this.#wantsPurge = true
  }

  /** Tells it the storage nodes that are up. */
  notice(nodes: readonly string[]): void {
    for (const [node, leftMs] of this.#leftMs) this.#leftMs.set(node, leftMs ?? this.#options.system.clock.now())
    for (const node of nodes) this.#leftMs.set(node, null)
  }

  /** Frees its memory. A later round reads the names again. */
  close(): void {
    this.#references?.close()
    this.#references = null
    this.#done = null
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
    await this.#index().load()
    await this.#stepSweep(stores)
    // A node of 0.3.0 cannot free blocks, and would copy them back. The records wait for its update.
    if (reports.every(({ hasJournal }) => hasJournal)) await this.#freeDue(stores, reports)
  }

  #index(): References {
    const { system, names } = this.#options
    if (this.#references?.isLost === true) this.close()
    this.#references ??= new References(system, names, (id) => this.#reader.get(id))
    return this.#references
  }

  get #graceMs(): number {
    return 2 * this.#options.unusedMs
  }

  async #freeDue(stores: LivingStores, reports: readonly StoreReport[]): Promise<void> {
    const { system, names, onUnknown } = this.#options
    const startMs = system.clock.now()
    const wallMs = system.clock.wall()
    const runs = reports.map(({ run }) => run).join()
    const isComplete = this.#isComplete(stores)
    if (isComplete || this.#done?.runs !== runs) this.#done = null
    const deleted = await this.#read(deletionsOf(names, 'deleted', wallMs - this.#graceMs, this.#done?.key), stores)
    const unknown = await this.#read(deletionsOf(names, 'unknown', wallMs - UNKNOWN_MS), stores)
    const due = [...deleted, ...unknown]
    if (due.length === 0) return

    const unused = new Set(await this.#index().unusedAmong(due.flatMap(({ ids }) => ids)))
    const recent = deletionsOf(
      names,
      'deleted',
      system.clock.wall() + this.#graceMs,
      keyAt('deleted', wallMs - this.#graceMs),
    )
    for await (const { freed } of recent) for (const id of await this.#idsOfDeleted(freed, stores)) unused.delete(id)

    await this.#free(stores, due, unused, startMs)

    await this.#forget(due.filter(({ atMs }) => isComplete || atMs < wallMs - UNKNOWN_MS))
    if (deleted.length > 0) this.#done = { runs, key: deleted.at(-1)!.key }
    if (unknown.length > 0) onUnknown()
  }

  /** Whether these are all nodes that may have replicas. */
  #isComplete(stores: LivingStores): boolean {
    const { system, minCopies = COPIES } = this.#options
    for (const [node, leftMs] of this.#leftMs)
      if (leftMs !== null && system.clock.now() - leftMs > ABSENT_MS) this.#leftMs.delete(node)
    return stores.size >= minCopies && [...this.#leftMs.keys()].every((node) => stores.nodes.includes(node))
  }

  /** @param readMs a time before the references were checked */
  async #free(stores: LivingStores, due: readonly Due[], unused: ReadonlySet<BlockId>, readMs: number): Promise<void> {
    const { system, unusedMs, settleMs } = this.#options
    const groups = due.map(({ ids, atMs }) => ({ ids: packIds(ids.filter((id) => unused.has(id))), atMs }))
    const timeoutMs = FREE_MS + FREE_MS_PER_BLOCK * unused.size
    const free = async (): Promise<boolean> => {
      const sinceReadMs = this.#graceMs + system.clock.now() - readMs
      // The clocks of two nodes may differ by `unusedMs`.
      const idleMsOf = (atMs: number): number => Math.max(sinceReadMs, system.clock.wall() - atMs - unusedMs)
      const requests = groups.flatMap(({ ids, atMs }) => (ids.length === 0 ? [] : [{ ids, idleMs: idleMsOf(atMs) }]))
      const counts = stores.nodes.map((node) => stores.ref(node).ask('free', requests, { timeoutMs }))
      return (await Promise.all(counts)).some((count) => count > 0)
    }
    // A healer may have copied a replica back meanwhile.
    while (await free()) await new Promise<void>((resolve) => system.after(settleMs, resolve))
  }

  /** The first deletions, as many as one round frees. */
  async #read(deletions: AsyncIterable<Deletion>, stores: LivingStores): Promise<readonly Due[]> {
    const due: Due[] = []
    let count = 0
    for await (const deletion of deletions) {
      const ids = await this.#idsOfDeleted(deletion.freed, stores)
      due.push({ ...deletion, ids })
      count += ids.length
      if (count >= MAX_BLOCKS) break
    }
    return due
  }

  /** The lists of a large file come last, so that an interrupted round can be repeated. If one is gone, a sweep finds its blocks. */
  async #idsOfDeleted({ blocks, isIndexed }: BlockList, stores: LivingStores): Promise<readonly BlockId[]> {
    const ids = unpackIds(blocks)
    if (isIndexed !== true) return ids
    const listed: BlockId[][] = []
    for (const list of blocksIn(await locate(stores, ids))) listed.push(unpackIds(await this.#reader.get(list)))
    return [...listed.flat(), ...ids]
  }

  async #forget(deletions: readonly Deletion[]): Promise<void> {
    for (let at = 0; at < deletions.length; at += BATCH_ROWS) {
      const keys = deletions.slice(at, at + BATCH_ROWS).map(({ key }) => ({ key }))
      await writeEvenIfFull(this.#options.names, keys)
    }
  }

  async #stepSweep(stores: LivingStores): Promise<void> {
    const { system, onUnknown } = this.#options
    const { clock } = system
    if (this.#wantsPurge || (this.#sweep === null && clock.now() >= this.#sweepAtMs)) {
      const isPurge = this.#wantsPurge
      const ids = new PackedSet()
      for await (const shelves of paced(system, await partsOf(stores), 1))
        for (const id of await this.#index().unusedAmong(blocksIn(await takeInventory(stores, shelves)))) ids.add(id)
      this.#sweep = { ids, listedMs: clock.now(), isPurge }
      if (isPurge) this.#wantsPurge = false
    } else if (this.#sweep !== null && clock.now() >= this.#sweep.listedMs + this.#graceMs) {
      await this.#recordUnknown(this.#sweep.ids, this.#sweep.isPurge, stores)
      onUnknown()
      // A purge, and a node whose clock is behind, record deletions before that key.
      this.#done = null
      this.#sweep = null
      this.#sweepAtMs = clock.now() + SWEEP_MS
    }
  }

  async #recordUnknown(listed: PackedSet, isPurge: boolean, stores: LivingStores): Promise<void> {
    const { system, names } = this.#options
    const ids = new PackedSet()
    for await (const { part, of } of paced(system, await partsOf(stores), 1)) {
      const some = unpackIds(listed.packed((part * SHELVES) / of, ((part + 1) * SHELVES) / of))
      for (const id of blocksIn(await locate(stores, await this.#index().unusedAmong(some)))) ids.add(id)
    }
    const purged: Deletion[] = []
    for (const kind of ['deleted', 'unknown'] as const)
      for await (const deletion of deletionsOf(names, kind)) {
        if (isPurge && kind === 'unknown') purged.push(deletion)
        else for (const id of await this.#idsOfDeleted(deletion.freed, stores)) ids.delete(id)
      }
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
}
