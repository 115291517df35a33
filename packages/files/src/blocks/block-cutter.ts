import { type ActorSystem, type Cancellable, extension } from '@troupe/core'
import { BLOCK_BYTES } from '../model/block.ts'
import { FileSystemError } from '../model/file-system-error.ts'
import { Limit } from '../model/limit.ts'

/** The blocks that all uploads of a node may fill concurrently. Each takes one slot. */
export const SLOTS = 32
/** A block needs no slot up to this size, so small files never wait. */
const FREE_BYTES = 32 * 1024
/** While others wait for a slot, an upload must deliver so many bytes in each period to keep its own. */
const MIN_PROGRESS_BYTES = 64 * 1024
const PROGRESS_MS = 15_000

const slots = extension('files-upload-slots', () => new Limit(SLOTS))

/** Cuts one stream into blocks, within the memory that all uploads share. It is no generator, which would keep its last block alive. */
export class BlockCutter {
  readonly #system: ActorSystem
  readonly #slots: Limit
  readonly #store: (block: Uint8Array) => Promise<void>
  #parts: Uint8Array[] = []
  #filled = 0
  /** The next check of progress; null without a slot. */
  #check: Cancellable | null = null
  #onStall: (error: Error) => void = () => {}
  #hasStalled = false

  /** @param store takes a block, which keeps its slot until the call resolves */
  constructor(system: ActorSystem, store: (block: Uint8Array) => Promise<void>) {
    this.#system = system
    this.#slots = system.extension(slots)
    this.#store = store
  }

  /** @throws {FileSystemError} UNAVAILABLE if the stream stalls while others wait */
  async cut(stream: AsyncIterable<Uint8Array>): Promise<void> {
    try {
      await new Promise<void>((resolve, reject) => {
        this.#onStall = reject
        this.#read(stream).then(resolve, reject)
      })
      if (this.#filled > 0) await this.#flush()
    } finally {
      this.#release()
    }
  }

  async #read(stream: AsyncIterable<Uint8Array>): Promise<void> {
    for await (const chunk of stream) {
      if (this.#hasStalled) return
      for (let at = 0; at < chunk.length; ) {
        const part = chunk.subarray(at, at + BLOCK_BYTES - this.#filled)
        this.#parts.push(part)
        this.#filled += part.length
        at += part.length
        if (this.#check === null && this.#filled > FREE_BYTES) {
          await this.#slots.acquire()
          this.#checkLater()
        }
        if (this.#filled === BLOCK_BYTES) await this.#flush()
      }
    }
  }

  #checkLater(): void {
    const expected = this.#filled + MIN_PROGRESS_BYTES
    this.#check = this.#system.after(PROGRESS_MS, () => {
      if (this.#filled >= expected || !this.#slots.hasWaiting) return void this.#checkLater()
      // The slot is free before the next upload is checked, so no more of them fail than necessary.
      this.#hasStalled = true
      this.#release()
      this.#onStall(stalled())
    })
  }

  async #flush(): Promise<void> {
    this.#check?.cancel()
    const { buffer, byteOffset } = Buffer.concat(this.#parts, this.#filled)
    this.#parts = []
    await this.#store(new Uint8Array(buffer, byteOffset, this.#filled))
    this.#release()
  }

  #release(): void {
    this.#parts = []
    this.#filled = 0
    if (this.#check === null) return
    this.#check.cancel()
    this.#check = null
    this.#slots.release()
  }
}

function stalled(): FileSystemError {
  const advice = 'Nothing was stored. Store the file again, with fewer concurrent uploads.'
  return new FileSystemError('UNAVAILABLE', 'the upload has stalled while others waited for its memory', advice)
}
