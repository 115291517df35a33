import { LEASE_MS, nameOfLock, type Versions } from './versions.ts'

/** The marks of a key: see {@link SaveMarks}. They are locks, so that a Redis Cluster keeps them beside the key's version. */
export function namesOfSave(key: string): readonly [own: string, common: string] {
  return [nameOfLock(key, 'save'), nameOfLock(key, 'saves')]
}

/**
 * - `alone`: no other cache was saving the key. A later one deletes the key's version before it saves.
 * - `contended`: another cache may change the source after this one.
 * - `unreachable`: the server may lack the mark.
 */
export type Marked = 'alone' | 'contended' | 'unreachable'

/** The saves of one key by this cache. */
interface Saving {
  /** The value of its own mark. */
  readonly id: string
  calls: number
  /** The number of renewals that it has seen. */
  age: number
  /** Whether the own mark is known to be this cache's. That of a long save may expire. */
  ownsMark: boolean
}

/**
 * Tells all caches on a server which keys are being saved. They store no value of such a key: it may be the previous one, and a crash
 * of the saving process would leave nobody to delete it.
 *
 * The first cache that saves a key gets its *own* mark, and removes it afterwards. A concurrent or long save sets the *common* mark,
 * which only expires, because no cache knows whether another one still needs it.
 */
export class SaveMarks {
  readonly #versions: Versions
  readonly #saves = new Map<string, Saving>()
  #isRenewing = false

  constructor(versions: Versions) {
    this.#versions = versions
  }

  /** Call `check` next, and `end` later. */
  begin(key: string): Promise<unknown> {
    const fresh = (): Saving => ({ id: this.#versions.unique(), calls: 0, age: 0, ownsMark: false })
    const saving = this.#saves.getOrInsertComputed(key, fresh)
    saving.calls++
    this.#renewLater()
    return this.#versions.add(namesOfSave(key)[0], saving.id, LEASE_MS)
  }

  /** Makes sure that the key has a mark. The server must get this after the key's new version. */
  async check(key: string): Promise<Marked> {
    const saving = this.#saves.get(key)!
    const found = await this.#versions.get(namesOfSave(key))
    if (found === undefined) return 'unreachable'
    const [own, common] = found
    saving.ownsMark = own === saving.id
    if (saving.ownsMark) return common === null ? 'alone' : 'contended'
    return (await this.#markCommon(key, saving)) ? 'contended' : 'unreachable'
  }

  /** The call has ended. Its mark stays until `remove`, or until it expires. */
  end(key: string): void {
    this.#saves.get(key)!.calls--
  }

  /** Call it when the server has the outcome of a save, which invalidates the loads that began before. */
  async remove(key: string): Promise<void> {
    const saving = this.#saves.get(key)
    if (saving?.calls !== 0) return
    this.#saves.delete(key)
    if (saving.ownsMark) await this.#versions.delete(namesOfSave(key)[0])
  }

  #markCommon(key: string, saving: Saving): Promise<boolean> {
    saving.ownsMark = false
    return this.#versions.set(namesOfSave(key)[1], '1', LEASE_MS)
  }

  #renewLater(): void {
    if (this.#isRenewing) return
    this.#isRenewing = true
    this.#versions.inBackground(LEASE_MS / 3, () => {
      this.#isRenewing = false
      for (const [key, saving] of this.#saves) {
        // A mark outlasts the first renewal.
        if (saving.age++ === 0) continue
        if (saving.calls > 0) void this.#markCommon(key, saving)
        else this.#saves.delete(key)
      }
      if (this.#saves.size > 0) this.#renewLater()
    })
  }
}
