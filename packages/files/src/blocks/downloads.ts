import type { ActorSystem } from '@troupe/core'
import { MemoryStore } from '@troupe/strategies/caching'
import type { BlockId } from '../model/block.ts'
import type { Manifest } from '../model/manifest.ts'
import { markShared, recycle } from './block-buffers.ts'
import { blockBytesOf, blocksOf } from './block-list.ts'
import { BlockReader } from './block-reader.ts'

const CACHE_BYTES = 64 * 1024 * 1024
/** The blocks that one download reads ahead, and all downloads of a node together. */
const AHEAD = 3
const SHARED_AHEAD = 32
/** A client that takes longer for a block gains little from reading ahead, and leaves that memory to others, in ms. */
const SLOW_CLIENT_MS = 1_000

export interface DownloadOptions {
  /** Returns false once the client has left. Its waiting blocks are then not read. */
  readonly isWanted?: () => boolean
  /** By default, the client may keep and change its chunks. A borrowed one is read-only, and valid until the next is requested. */
  readonly borrows?: boolean
}

/** A block that a download needs next. */
interface Upcoming {
  readonly id: BlockId
  /** Its position in the file. */
  readonly offset: number
}

/** The downloads of one node. Each holds one block, and never waits for memory. They share a cache and the blocks that are read ahead. */
export class Downloads {
  readonly #system: ActorSystem
  readonly #reader: BlockReader
  /** A block never changes under its id, so none is ever stale. */
  readonly #cache = new MemoryStore<Uint8Array>({ maxSizeBytes: CACHE_BYTES, sizeOf: ({ length }) => length })
  readonly #ahead = new Map<Upcoming, Promise<Uint8Array>>()

  constructor(system: ActorSystem) {
    this.#system = system
    this.#reader = new BlockReader(system)
  }

  /** The bytes of a file from `start` to before `end`. @throws {FileSystemError} UNAVAILABLE */
  async *read(
    manifest: Manifest,
    start: number,
    end: number,
    options: DownloadOptions = {},
  ): AsyncGenerator<Uint8Array> {
    const { isWanted = () => true, borrows = false } = options
    let borrowed: Uint8Array | null = null
    const chunkOf = (block: Uint8Array, offset: number): Uint8Array => {
      const chunk = block.subarray(Math.max(0, start - offset), end - offset)
      if (borrows) {
        borrowed = block
        return chunk
      }
      const copy = new Uint8Array(chunk)
      recycle(block)
      return copy
    }
    if (start >= end) return
    if (manifest.content !== undefined) return yield chunkOf(manifest.content, 0)

    const blockBytes = blockBytesOf(manifest)
    const isLong = end - start > (1 + AHEAD) * blockBytes
    const upcoming: Upcoming[] = []
    let isOver = false
    let isSlow = false
    const load = (id: BlockId): Promise<Uint8Array> => this.#block(id, () => !isOver && isWanted(), isLong)
    // In a variable of the generator, the block would stay alive beside its copy.
    const next = async (): Promise<Uint8Array> => {
      const first = upcoming.shift()!
      const block = this.#ahead.get(first) ?? load(first.id)
      this.#ahead.delete(first)
      if (!isSlow) this.#readAhead(upcoming, load)
      return chunkOf(await block, first.offset)
    }
    const release = (): void => {
      for (const block of upcoming) this.#ahead.delete(block)
    }

    const ids = this.blocksOf(manifest, Math.floor(start / blockBytes), Math.ceil(end / blockBytes))
    let offset = start - (start % blockBytes)
    try {
      while (offset < end || upcoming.length > 0) {
        for (; offset < end && upcoming.length <= AHEAD; offset += blockBytes)
          upcoming.push({ id: (await ids.next()).value, offset })
        const chunk = await next()
        const yieldedMs = this.#system.clock.now()
        // The timer also covers a client that neither continues nor closes the iterator.
        const timer = upcoming.length > 0 ? this.#system.after(SLOW_CLIENT_MS, release) : null
        yield chunk
        timer?.cancel()
        if (borrowed !== null) recycle(borrowed)
        isSlow = this.#system.clock.now() - yieldedMs >= SLOW_CLIENT_MS
      }
    } finally {
      isOver = true
      release()
    }
  }

  /** Ids of some blocks of a file, by their place in it. */
  blocksOf(manifest: Manifest, first?: number, end?: number): AsyncGenerator<BlockId> {
    return blocksOf(manifest, (id) => this.#block(id, () => true, false), first, end)
  }

  #readAhead(upcoming: readonly Upcoming[], load: (id: BlockId) => Promise<Uint8Array>): void {
    for (const block of upcoming) {
      if (this.#ahead.has(block) || this.#ahead.size === SHARED_AHEAD) continue
      const bytes = load(block.id)
      // The download gets the failure when it reaches this block.
      bytes.catch(() => {})
      this.#ahead.set(block, bytes)
    }
  }

  async #block(id: BlockId, isWanted: () => boolean, isOfLongRead: boolean): Promise<Uint8Array> {
    const { clock, name } = this.#system
    const cached = this.#cache.get(id, clock.now())
    if (cached !== undefined) return cached
    const { bytes, node } = await this.#reader.find(id, isWanted)
    // The operating system caches local blocks. Here, those of a long read would only cause full garbage collections.
    if (isOfLongRead && node === name) return bytes
    markShared(bytes)
    this.#cache.set(id, bytes, Number.POSITIVE_INFINITY, clock.now())
    return bytes
  }
}
