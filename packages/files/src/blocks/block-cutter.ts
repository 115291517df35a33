import { type ActorSystem, extension } from '@troupe/core'
import { BLOCK_BYTES } from '../model/block.ts'
import { Limit } from '../model/limit.ts'
import { MAX_INLINE_BYTES } from '../model/manifest.ts'

/** The streams of a node that may fill blocks of the full size concurrently. */
export const FULL_SIZE_UPLOADS = 32
/** The size of the blocks of further streams. */
export const SMALL_BLOCK_BYTES: number = BLOCK_BYTES / 4

const EMPTY = new Uint8Array()
const fullSize = extension('files-full-size-uploads', () => new Set<BlockCutter>())
const turns = extension('files-upload-turns', () => new Limit(FULL_SIZE_UPLOADS * BLOCK_BYTES))

/**
 * Cuts one stream into blocks, and holds one at a time. A stream never waits for memory, because a slow client would then delay others. If
 * many uploads are running, it cuts smaller blocks instead. It is no generator, which would keep its last block alive.
 */
export class BlockCutter {
  /** The size of all blocks but the last. It is final once the stream has outgrown a small block. */
  blockBytes: number = SMALL_BLOCK_BYTES
  readonly #fullSize: Set<BlockCutter>
  readonly #turns: Limit
  readonly #store: (block: Uint8Array) => Promise<void>
  #buffer: Uint8Array = EMPTY
  #filled = 0
  #isFirst = true

  /** @param store takes a block; the stream is not read until it resolves */
  constructor(system: ActorSystem, store: (block: Uint8Array) => Promise<void>) {
    this.#fullSize = system.extension(fullSize)
    this.#turns = system.extension(turns)
    this.#store = store
  }

  /** Copies each chunk before it reads the next, so the stream may reuse its buffer. */
  async cut(stream: AsyncIterable<Uint8Array>): Promise<void> {
    try {
      for await (const chunk of stream) {
        if (this.#isFirst && this.#filled + chunk.length >= this.blockBytes) this.#chooseSize()
        for (let at = 0; at < chunk.length;) {
          const part = chunk.subarray(at, at + this.blockBytes - this.#filled)
          this.#append(part)
          at += part.length
          if (this.#filled === this.blockBytes) await this.#flush()
        }
      }
      if (this.#filled > 0) await this.#flush()
    } finally {
      this.#fullSize.delete(this)
    }
  }

  /** Cuts content that cannot stall into blocks of the full size. It waits for its turn, but only behind other such content. */
  cutInTurn(content: AsyncIterable<Uint8Array>, sizeBytes: number): Promise<void> {
    this.blockBytes = BLOCK_BYTES
    if (sizeBytes <= MAX_INLINE_BYTES) return this.cut(content)
    return this.#turns.run(() => this.cut(content), Math.min(sizeBytes, BLOCK_BYTES))
  }

  #chooseSize(): void {
    if (this.blockBytes === BLOCK_BYTES || this.#fullSize.size === FULL_SIZE_UPLOADS) return
    this.#fullSize.add(this)
    this.blockBytes = BLOCK_BYTES
  }

  #append(part: Uint8Array): void {
    const filled = this.#filled + part.length
    // The first chunk is often the whole file.
    if (filled > this.#buffer.length) this.#resize(this.#isFirst && this.#filled === 0 ? filled : this.blockBytes)
    this.#buffer.set(part, this.#filled)
    this.#filled = filled
  }

  #resize(sizeBytes: number): void {
    const buffer = new Uint8Array(Buffer.allocUnsafeSlow(sizeBytes).buffer)
    buffer.set(this.#buffer.subarray(0, this.#filled))
    this.#buffer = buffer
  }

  #flush(): Promise<void> {
    if (this.#filled < this.#buffer.length) this.#resize(this.#filled)
    const block = this.#buffer
    this.#buffer = EMPTY
    this.#filled = 0
    this.#isFirst = false
    return this.#store(block)
  }
}
