import { hash } from 'node:crypto'
import type { ActorSystem } from '@troupe/core'
import type { KeyChange, Keyspace } from '@troupe/data'
import { paced } from '../model/background.ts'
import type { BlockId } from '../model/block.ts'
import { PackedSet, unpackIds } from '../model/packed-ids.ts'
import { writeEvenIfFull } from '../names/deletions.ts'
import { LAST_KEY, type NameRow } from '../names/rows.ts'

/** How long the watch may lag behind the names, in ms. */
const LAG_MS = 30_000

/**
 * An index of the blocks that the names refer to. It reads all names once, and then follows their changes.
 *
 * Counts in the names themselves would cost each upload a row for each block.
 */
export class References {
  /** The index has missed changes or was closed, so it must be replaced. */
  isLost = false
  readonly #system: ActorSystem
  readonly #names: Keyspace<NameRow>
  readonly #read: (id: BlockId) => Promise<Uint8Array>
  readonly #unwatch: () => void
  /** From rows to their blocks. */
  readonly #ofRows = new Links()
  /** From the blocks that list those of a large file to the listed ones. */
  readonly #ofLists = new Links()
  readonly #lists = new Map<BlockId, 'unread' | 'read'>()
  /** Null once all names are read. The watch is responsible for the `changed` keys, whose listed rows may be older. */
  #listing: { start: string; readonly changed: Set<string> } | null = { start: '', changed: new Set() }
  /** The changes of the latest revision. They are applied together, so that a moved file is never absent. */
  #batch: KeyChange<NameRow>[] = []
  /** The revision of the last mark that the watch has delivered. */
  #marked = 0
  #onProgress = (): void => {}

  /** @param read gets a block */
  constructor(system: ActorSystem, names: Keyspace<NameRow>, read: (id: BlockId) => Promise<Uint8Array>) {
    this.#system = system
    this.#names = names
    this.#read = read
    const close = (): void => this.close()
    this.#unwatch = names.watch({ onLost: close, onError: close }, (change) => this.#follow(change))
  }

  close(): void {
    this.isLost = true
    this.#unwatch()
    this.#onProgress()
  }

  /** Reads the names that it has not read yet. */
  async load(): Promise<void> {
    const listing = this.#listing
    if (listing === null) return
    for await (const { key, value } of paced(this.#system, this.#names.list({ start: listing.start }))) {
      if (!listing.changed.has(key)) this.#set(key, value)
      listing.start = key
    }
    this.#listing = null
  }

  /** Returns those blocks to which no file and no upload refers, at one moment after the call. Calls must not overlap. */
  async unusedAmong(ids: readonly BlockId[]): Promise<BlockId[]> {
    if (ids.length === 0) return []
    await this.load()
    await this.#catchUp()
    // The loop also visits the lists that are added while it waits, and nothing waits after it.
    for (const [list, state] of this.#lists) {
      if (!this.#ofRows.leadTo(list)) {
        this.#ofLists.set(list, [])
        this.#lists.delete(list)
      } else if (state === 'unread') await this.#readList(list)
    }
    if (this.isLost) throw new Error('changes of names were missed')
    return ids.filter((id) => this.seemsUnused(id))
  }

  /** The answer may be outdated, so it justifies no deletion. */
  seemsUnused(id: BlockId): boolean {
    return !this.#ofRows.leadTo(id) && !this.#ofLists.leadTo(id)
  }

  async #readList(list: BlockId): Promise<void> {
    const bytes = await this.#read(list).catch((cause: Error) => {
      throw new Error(`the block list of a large file cannot be read: ${cause.message}`, { cause })
    })
    this.#ofLists.set(list, unpackIds(bytes))
    this.#lists.set(list, 'read')
  }

  /** Writes a mark, and waits until the watch delivers it. All names are in one shard, so all earlier changes come before it. */
  async #catchUp(): Promise<void> {
    this.#marked = 0
    const mark = { key: LAST_KEY, value: { closedMs: this.#system.clock.wall() } }
    const revision = await writeEvenIfFull(this.#names, [mark])
    await new Promise<void>((resolve, reject) => {
      const timer = this.#system.after(LAG_MS, () => reject(new Error('the changes of names do not arrive')))
      this.#onProgress = () => {
        if (this.#marked < revision && !this.isLost) return
        timer.cancel()
        resolve()
      }
      this.#onProgress()
    })
  }

  #follow(change: KeyChange<NameRow>): void {
    if (change.revision !== this.#batch[0]?.revision) {
      for (const { key, value } of this.#batch) this.#set(key, value)
      this.#batch = []
    }
    this.#batch.push(change)
    this.#listing?.changed.add(change.key)
    if (change.key !== LAST_KEY) return
    this.#marked = change.revision
    this.#onProgress()
  }

  #set(key: string, row: NameRow | undefined): void {
    const file = row !== undefined && 'blocks' in row ? row : null
    const ids = file === null ? [] : unpackIds(file.blocks)
    this.#ofRows.set(hash('sha256', Buffer.from(key, 'utf16le')), ids)
    if (file?.isIndexed === true) for (const id of ids) this.#lists.set(id, this.#lists.get(id) ?? 'unread')
  }
}

/** The digits of half a hash. Its 128 bits rule out a collision, and two halves fit in an entry of a `PackedSet`. */
const HALF = 32

/** Links from hashes to hashes. Each takes 64 bytes, outside the heap. */
class Links {
  readonly #forward = new PackedSet()
  readonly #backward = new PackedSet()

  /** Replaces all links of a source. */
  set(source: string, targets: readonly string[]): void {
    const from = source.slice(0, HALF)
    // In these orders, no link of the source is moved on its shelf.
    for (const link of [...this.#forward.startingWith(from)].reverse()) {
      this.#forward.delete(link)
      this.#backward.delete(link.slice(HALF) + from)
    }
    for (const target of targets.toSorted()) {
      const to = target.slice(0, HALF)
      this.#forward.add(from + to)
      this.#backward.add(to + from)
    }
  }

  leadTo(target: string): boolean {
    return this.#backward.startingWith(target.slice(0, HALF)).next().done !== true
  }
}
