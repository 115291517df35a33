/*
 * Frees the blocks that no file needs.
 *
 * A replica is deleted only if all of this holds. The names record its deletion, so names that are older than the block, as after a
 * wrong restore, cannot free it. No file and no upload refers to it at one later moment. No file has let go of it in the two minutes
 * before, so no copy of such a file is under way. And it was not written since the deletion, nor in those two minutes, within which an
 * upload has either entered its blocks in the names or failed. A deletion from the time in which the collector has followed these names
 * cannot come from a backup. Only such a deletion also frees the writes of the next minute, which covers late puts and clock skew.
 *
 * 1. Read the deletions that are due: those of files after two minutes, and those of unknown blocks after a week.
 * 2. Spare each block that has references, or a later deletion.
 * 3. Delete the other blocks on all nodes. A node that starts, returns or has failed gets the earlier deletions too.
 * 4. After a day, delete the records, and the blocks that list those of large files.
 *
 * A sweep finds the unknown blocks, at the start and once a day. It lists the replicas without references, and two minutes later
 * records those of which the names still have no trace. Such a record may come from a backup too, so `Retention` decides when
 * its week is over.
 */
import type { ActorSystem } from '@troupe/core'
import type { Keyspace } from '@troupe/data'
import { BlockReader } from '../blocks/block-reader.ts'
import type { StoreReport } from '../blocks/block-store.ts'
import type { LivingStores } from '../blocks/living-stores.ts'
import { paced } from '../model/background.ts'
import type { BlockId } from '../model/block.ts'
import type { BlockList } from '../model/manifest.ts'
import { PackedSet, packIds, SHELVES, unpackIds } from '../model/packed-ids.ts'
import {
  clusterMs,
  type Deletion,
  deletionOf,
  deletionsOf,
  keyAt,
  recordDeletion,
  writeEvenIfFull,
} from '../names/deletions.ts'
import { createdMsOf, type NameRow } from '../names/rows.ts'
import { deleteDetached } from '../names/trees.ts'
import { blocksIn, locate, partsOf, takeInventory } from './inventory.ts'
import { References } from './references.ts'
import { Retention } from './retention.ts'

export interface CollectionOptions {
  readonly system: ActorSystem
  readonly names: Keyspace<NameRow>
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

interface Round {
  readonly stores: LivingStores
  /** By node, why it cannot delete blocks. The round continues without it. */
  readonly failures: Map<string, Error>
}

/** Comes before the keys of all deletions of files. */
const START = 'deleted:'
const SWEEP_MS = 86_400_000
/** A record is kept for this time, for the nodes that are absent. In ms. */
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
  readonly #retention: Retention
  #sweepAtMs = Number.NEGATIVE_INFINITY
  #sweep: { readonly ids: PackedSet; readonly listedMs: number; readonly isPurge: boolean } | null = null
  #wantsPurge = false
  #references: References | null = null
  /** No backup was restored since this time of the cluster's clock. */
  #followedSinceMs: number
  /** By the id of a store, the key of the last deletion that it has carried out. */
  #cursors = new Map<string, string>()
  /** The blocks that a node has failed to delete; null after a round without a failure. */
  #leftovers: PackedSet | null = null

  constructor(options: CollectionOptions) {
    this.#options = options
    this.#reader = new BlockReader(options.system)
    this.#retention = new Retention(options.system, options.names)
    this.#followedSinceMs = clusterMs(options.system)
  }

  /** The next round begins a sweep that frees the unknown blocks without the week's wait. */
  purge(): void {
    this.#wantsPurge = true
  }

  /** Returns those blocks of a node that are deleted; null if it has not been sent the recorded deletions yet. */
  deletedAmong(stores: LivingStores, node: string, ids: readonly BlockId[]): readonly BlockId[] | null {
    if (!stores.nodes.includes(node) || !this.#cursors.has(stores.ref(node).id)) return null
    return ids.filter((id) => this.#leftovers?.has(id) && this.#references?.seemsUnused(id))
  }

  /** Forgets all that it knows of the names, because a later round may find restored ones. */
  close(): void {
    this.#cancelPurge()
    this.#sweep = null
    this.#references?.close()
    this.#references = null
    this.#followedSinceMs = clusterMs(this.#options.system)
    this.#retention.close()
    this.#cursors.clear()
    this.#leftovers = null
  }

  async run(stores: LivingStores): Promise<void> {
    const round: Round = { stores, failures: new Map() }
    try {
      await this.#runRound(round)
    } catch (error) {
      // The names may be lost. Without an index, no watch would tell.
      if (this.#references === null) this.close()
      else this.#cancelPurge()
      throw error
    }
    const [failure] = round.failures.values()
    if (failure !== undefined) throw failure
    this.#leftovers = null
  }

  /** Only carries out the due deletions, for a node that has appeared. Other nodes may still be unknown, so it must not sweep. */
  async catchUp(stores: LivingStores): Promise<void> {
    const reports = await stores.reports()
    if (this.#references?.isLost === true) this.close()
    if (areStoredUnder(await createdMsOf(this.#options.names), reports))
      await this.#freeDue({ stores, failures: new Map() })
  }

  async #runRound(round: Round): Promise<void> {
    const { system, names } = this.#options
    const { stores } = round
    await deleteDetached(system, names)
    const reports = await stores.reports()
    const createdMs = await createdMsOf(names)
    if (!areStoredUnder(createdMs, reports)) return this.close()
    if (this.#references?.isLost === true) this.close()
    // A full disk takes no label, and needs this round most. The next one tries again.
    const unbound = reports.filter(({ namesCreatedMs }) => namesCreatedMs === null)
    await Promise.allSettled(unbound.map(({ node }) => stores.ref(node).ask('bind', createdMs)))
    await this.#index().load()
    await this.#freeDue(round)
    await this.#freeExpired(round, reports)
    await this.#stepSweep(stores)
  }

  #cancelPurge(): void {
    if (!this.#wantsPurge && this.#sweep?.isPurge !== true) return
    this.#wantsPurge = false
    this.#sweep = null
    this.#options.system.log.warn(
      'the purge is cancelled, because the names or the storage nodes have changed or failed; check "troupe files status", and repeat it',
    )
  }

  #index(): References {
    const { system, names } = this.#options
    this.#references ??= new References(system, names, (id) => this.#reader.get(id))
    return this.#references
  }

  get #graceMs(): number {
    return 2 * this.#options.unusedMs
  }

  /** Nodes at different records advance separately, so one that is behind holds up no other. */
  async #freeDue(round: Round): Promise<void> {
    const { system, names, unusedMs } = this.#options
    const { stores, failures } = round
    const dueMs = clusterMs(system) - this.#graceMs
    const cursors = new Map<string, string>()
    for (const cursor of new Set(stores.nodes.map((node) => this.#cursorOf(stores, node)))) {
      const due = await this.#read(deletionsOf(names, 'deleted', dueMs, cursor), stores)
      await this.#carryOut(due.map(withoutLists), round)
      // A late put is too young to be freed when its record becomes due, so the next rounds repeat that record.
      const last = due.findLast(({ atMs }) => atMs < dueMs - unusedMs)?.key ?? cursor
      for (const node of stores.nodes)
        if (this.#cursorOf(stores, node) === cursor)
          cursors.set(stores.ref(node).id, failures.has(node) ? cursor : last)
    }
    this.#cursors = cursors
  }

  #cursorOf(stores: LivingStores, node: string): string {
    return this.#cursors.get(stores.ref(node).id) ?? START
  }

  async #freeExpired(round: Round, reports: readonly StoreReport[]): Promise<void> {
    const { system, names, onUnknown } = this.#options
    const wallMs = clusterMs(system)
    const deleted = await this.#read(deletionsOf(names, 'deleted', wallMs - ABSENT_MS), round.stores)
    const expiredMs = await this.#retention.expiredBeforeMs(round.stores, reports)
    const unknown = await this.#read(deletionsOf(names, 'unknown', expiredMs), round.stores)
    await this.#carryOut([...deleted, ...unknown], round)
    await this.#forget(deleted)
    // A node that is restarting gets them as deletions. Otherwise its replicas would wait for another week.
    for (const { key, atMs, freed } of unknown) {
      const records = deletionOf(system, freed).map((put) => ({ ...put, value: { ...put.value, deletedMs: atMs } }))
      await writeEvenIfFull(names, [...records, { key }])
    }
    if (unknown.length > 0) onUnknown()
  }

  async #carryOut(due: readonly Due[], round: Round): Promise<void> {
    if (due.length === 0) return
    const { system, names } = this.#options
    const { stores } = round
    const startMs = system.clock.now()
    const wallMs = clusterMs(system)
    const unused = new Set(await this.#index().unusedAmong(due.flatMap(({ ids }) => ids)))
    const recent = deletionsOf(
      names,
      'deleted',
      clusterMs(system) + this.#graceMs,
      keyAt('deleted', wallMs - this.#graceMs),
    )
    for await (const { freed } of recent) for (const id of await this.#idsOfDeleted(freed, stores)) unused.delete(id)

    await this.#free(round, due, unused, startMs)
  }

  /** @param readMs a time before the references were checked */
  async #free(
    { stores, failures }: Round,
    due: readonly Due[],
    unused: ReadonlySet<BlockId>,
    readMs: number,
  ): Promise<void> {
    const { system, unusedMs, settleMs } = this.#options
    const groups = due.map(({ ids, atMs, deletedMs }) => ({
      ids: packIds(ids.filter((id) => unused.has(id))),
      atMs: deletedMs ?? atMs,
    }))
    const timeoutMs = FREE_MS + FREE_MS_PER_BLOCK * unused.size
    const idleMsOf = (atMs: number): number => {
      const toleranceMs = atMs >= this.#followedSinceMs ? unusedMs : 0
      return Math.max(this.#graceMs + system.clock.now() - readMs, clusterMs(system) - atMs - toleranceMs)
    }
    const freeOn = async (node: string): Promise<number> => {
      const requests = groups.flatMap(({ ids, atMs }) => (ids.length === 0 ? [] : [{ ids, idleMs: idleMsOf(atMs) }]))
      try {
        if (!failures.has(node)) return await stores.ref(node).ask('free', requests, { timeoutMs })
      } catch (cause) {
        failures.set(node, new Error(`${node} cannot delete blocks: ${(cause as Error).message}`, { cause }))
      }
      this.#leftovers ??= new PackedSet()
      for (const id of unused) this.#leftovers.add(id)
      return 0
    }
    const free = async (): Promise<boolean> => (await Promise.all(stores.nodes.map(freeOn))).some((count) => count > 0)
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
      // A purge, and a node whose clock is behind, record deletions before the cursors.
      for (const id of this.#cursors.keys()) this.#cursors.set(id, START)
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
    const [cursor = START] = stores.nodes.map((node) => this.#cursorOf(stores, node)).sort()
    // The due records after the cursor are still repeated, but may never free a block that was written after them.
    const done = isPurge ? keyAt('deleted', clusterMs(system) - this.#graceMs) : cursor
    const purged: Deletion[] = []
    for (const kind of ['deleted', 'unknown'] as const)
      for await (const deletion of deletionsOf(names, kind)) {
        if (isPurge && kind === 'unknown') purged.push(deletion)
        // A block that has outlasted its deletion is unknown.
        else if (kind === 'deleted' && deletion.key <= done) for (const id of listsOf(deletion)) ids.delete(id)
        else for (const id of await this.#idsOfDeleted(deletion.freed, stores)) ids.delete(id)
      }
    if (isPurge) {
      await recordDeletion(system, names, ids.packed(), 'deleted', clusterMs(system) - this.#graceMs - 1)
      system.log.warn(`a purge frees ${ids.size} blocks that belong to no file`)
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

/** Without a creation time, names of an earlier version may be missing. Under other names, all blocks would seem unknown. */
export function areStoredUnder(createdMs: number | null, reports: readonly StoreReport[]): createdMs is number {
  return createdMs !== null && reports.every(({ namesCreatedMs }) => (namesCreatedMs ?? createdMs) === createdMs)
}

/** The blocks that list those of a large file. Its record is useless without them. */
function listsOf({ freed }: Deletion): readonly BlockId[] {
  return freed.isIndexed === true ? unpackIds(freed.blocks) : []
}

function withoutLists(due: Due): Due {
  return { ...due, ids: due.ids.slice(0, due.ids.length - listsOf(due).length) }
}
