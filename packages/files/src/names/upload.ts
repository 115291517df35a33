import type { ActorSystem, Cancellable } from '@troupe/core'
import { logRetry } from '@troupe/core/internal/operations'
import { type DeleteRequest, type Keyspace, RevisionConflictError } from '@troupe/data'
import type { BlockId } from '../model/block.ts'
import { FileSystemError } from '../model/file-system-error.ts'
import type { Manifest } from '../model/manifest.ts'
import { packIds, unpackIds } from '../model/packed-ids.ts'
import { recordDeletion } from './deletions.ts'
import { type NameRow, newId, uploadKey } from './rows.ts'

/** Nobody deletes a block that was stored less than so long ago, in ms. */
export const UNUSED_MS = 60_000
/** How often the blocks of an upload are protected anew, in ms. */
const PROTECT_MS = 10_000
/** The longest gap between two protections. A block is deleted only after twice as long. */
const SAFE_MS = UNUSED_MS
const TTL_MS = 600_000

/**
 * Protects the blocks of an upload until its file has a name: their ids stand in a row of the names. The file gets its name only if
 * that row is still there. So nothing is lost if this process stood still for so long that the row has expired.
 */
export class Upload {
  /** The blocks so far, in order. */
  readonly ids: BlockId[] = []
  readonly #system: ActorSystem
  readonly #names: Keyspace<NameRow>
  readonly #list: (ids: readonly BlockId[]) => Promise<Pick<Manifest, 'blocks' | 'isIndexed'>>
  /** The first block sets these three, so a small file costs nothing here. */
  #key = ''
  #timer: Cancellable | null = null
  #protectedMs = Number.POSITIVE_INFINITY
  #revision: number | null = null
  #writing: Promise<void> | null = null
  /** The error of the last failed protection, unless a later one was in time. */
  #failure: unknown
  /** The blocks that have listed its ids so far. */
  readonly #lists = new Set<BlockId>()

  /** @param list makes a list of blocks for a row */
  constructor(
    system: ActorSystem,
    names: Keyspace<NameRow>,
    list: (ids: readonly BlockId[]) => Promise<Pick<Manifest, 'blocks' | 'isIndexed'>>,
  ) {
    this.#names = names
    this.#list = list
    this.#system = system
  }

  #start(): void {
    this.#key = uploadKey(newId(this.#system))
    this.#protectedMs = this.#system.clock.wall()
    this.#timer = this.#protectLater()
  }

  #protectLater(): Cancellable {
    return this.#system.after(PROTECT_MS, () => {
      this.#timer = this.#protectLater()
      this.#writing ??= this.#protect().finally(() => {
        this.#writing = null
      })
    })
  }

  async #protect(): Promise<void> {
    const nowMs = this.#system.clock.wall()
    try {
      const row = { sizeBytes: 0, sha256: '', type: '', modifiedMs: nowMs, ...(await this.#list([...this.ids])) }
      if (row.isIndexed === true) for (const id of unpackIds(row.blocks)) this.#lists.add(id)
      const revision = this.#revision ?? 0
      this.#revision = await this.#names.put(this.#key, row, { revision, ttlMs: TTL_MS, timeoutMs: PROTECT_MS })
      // This row cannot bring back the blocks that were deleted during a gap.
      if (this.#hasLapsed) return
      this.#protectedMs = nowMs
      this.#failure = undefined
    } catch (error) {
      this.#failure = error
      logRetry(this.#system, error, { what: 'cannot protect the blocks of an upload', isExpected: true })
      // The timer tries again. An attempt that timed out may have been committed.
      if (error instanceof RevisionConflictError && error.revision > 0) this.#revision = error.revision
    }
  }

  get #hasLapsed(): boolean {
    return this.#system.clock.wall() - this.#protectedMs > SAFE_MS
  }

  /** Call it before the block is stored. @throws {FileSystemError} UNAVAILABLE if earlier blocks may be gone */
  add(id: BlockId): void {
    if (this.#hasLapsed) throw interrupted(this.#failure)
    if (this.ids.length === 0) this.#start()
    this.ids.push(id)
  }

  /** Returns the changes to make together with the name of the file. @throws {FileSystemError} UNAVAILABLE if blocks may be gone */
  async end(): Promise<DeleteRequest | undefined> {
    this.#timer?.cancel()
    await this.#writing
    if (this.#hasLapsed) throw interrupted(this.#failure)
    return this.#revision === null ? undefined : { key: this.#key, revision: this.#revision }
  }

  /** Records the blocks that no file may need. If that fails, they count as unknown later. */
  close(isStored: boolean): void {
    this.#timer?.cancel()
    if (this.ids.length === 0 || (isStored && this.#lists.size === 0)) return
    const record = async (): Promise<void> => {
      await this.#writing
      if (!isStored && this.#revision !== null) await this.#names.delete(this.#key)
      await recordDeletion(this.#system, this.#names, packIds([...this.#lists, ...(isStored ? [] : this.ids)]))
    }
    record().catch((error: unknown) => this.#system.log.debug('the blocks of an upload were not given up', error))
  }
}

/** Its blocks may have been deleted meanwhile. */
export function interrupted(cause?: unknown): FileSystemError {
  const options = cause === undefined ? {} : { cause }
  return new FileSystemError('UNAVAILABLE', 'the upload was interrupted for too long', 'Store the file again.', options)
}
