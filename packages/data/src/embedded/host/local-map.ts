import type { Context } from '@troupe/core'
import { assert } from '../../rows/errors.ts'
import type { ShardMap } from '../../shards/shard-map.ts'
import type { Identity } from './identity/identity.ts'
import type { Inner } from './protocol.ts'

/**
 * The shard map on its way from the cluster to the disk, and then to the replicas.
 *
 * Invariants: a map is on the disk before the replicas apply it, because a replica whose data is deleted must not start again. Only
 * an admitted node saves maps, and one at a time.
 */
export class LocalMap {
  /** The map that the folder had at the start, until this node is admitted. */
  stored: ShardMap | null = null
  /** Whether the folder had no map at the start of this process. */
  wasEmpty = false
  readonly #ctx: Context<Inner>
  readonly #identity: Identity
  readonly #apply: (map: ShardMap) => void
  #latest: ShardMap | null = null
  #saved: ShardMap | null = null
  #isSaving = false

  /** @param apply makes the replicas follow a map */
  constructor(ctx: Context<Inner>, identity: Identity, apply: (map: ShardMap) => void) {
    this.#ctx = ctx
    this.#identity = identity
    this.#apply = apply
  }

  /** The newest map. Clients on this node apply it immediately. */
  get latest(): ShardMap | null {
    return this.#latest
  }

  /** The map that the local replicas have applied. */
  get saved(): ShardMap | null {
    return this.#saved
  }

  get hasShards(): boolean {
    return this.#latest !== null && this.#latest.shards.length > 0
  }

  /** Call `save` afterwards. */
  replace(map: ShardMap): void {
    this.#latest = map
  }

  forget(): void {
    this.#latest = null
    this.#saved = null
  }

  /** Starts saving the newest map if that is needed. `$saved` or `$notSaved` follows. */
  save(): void {
    const map = this.#latest
    const { section, standing } = this.#identity
    if (map === null || map === this.#saved || standing !== 'admitted' || this.#isSaving) return
    if (section === null) return void this.applySaved(map)
    this.#isSaving = true
    const written = section.save(map).then(() => map)
    this.#ctx.pipe(written, '$saved', '$notSaved')
  }

  /** Call it when a save has succeeded or failed. */
  endSave(): void {
    assert(this.#isSaving, 'each save of a map ends once')
    this.#isSaving = false
  }

  /** @param map is on the disk, if this node has one */
  applySaved(map: ShardMap): void {
    this.#saved = map
    this.#apply(map)
  }
}
