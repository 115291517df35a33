import { type Context, oneForOne, type Supervision } from '@troupe/core'
import { NewerFormatError } from '@troupe/core/internal/kernel'
import { checkKey } from '../check-key.ts'
import { EntriesDamagedError } from './errors.ts'

/**
 * The storage of a replica. The replica acknowledges an entry after `save`, so `save` decides about durability. A
 * storage that loses acknowledged entries breaks the guarantee of the clients.
 */
export interface EntryStorage<E> {
  /** Returns the latest entry of each key. Called once at each start of the replica. */
  load(): Entries<E> | Promise<Entries<E>>
  /** Replaces the entry of a key atomically. Calls for one key do not overlap; calls for different keys do. */
  save(key: string, entry: E): void | Promise<void>
  /** Called when the replica stops or restarts, after all saves. After that `load` is called first. */
  close?(): void | Promise<void>
}

export type Entries<E> = Iterable<readonly [key: string, entry: E]>

/** The entries of a replica by key. Each becomes visible after it is saved. */
export class KeptEntries<E> {
  readonly #storage: EntryStorage<E>
  readonly #signal: AbortSignal
  readonly #entries = new Map<string, E>()
  /** The saves in progress by key. These promises never reject. */
  readonly #saving = new Map<string, Promise<unknown>>()
  readonly #loading: void | Promise<void>
  #loaded: boolean

  /** @param storage null for memory only */
  constructor(ctx: Pick<Context<unknown>, 'task' | 'onStop' | 'signal'>, storage: EntryStorage<E> | null) {
    this.#storage = storage ?? NOWHERE
    this.#signal = ctx.signal
    this.#loading = this.#load()
    this.#loaded = !(this.#loading instanceof Promise)
    // Without its entries it is not a replica. It fails, and its supervision decides.
    ctx.task(() => this.#loading)
    ctx.onStop(async () => {
      await Promise.all(this.#saving.values())
      await this.#storage.close?.()
    })
  }

  /** Reads after the storage has been loaded: an earlier answer would hide an acknowledged write. */
  look<T>(see: (entries: ReadonlyMap<string, E>) => T): T | Promise<T> {
    if (this.#loaded) return see(this.#entries)
    return Promise.resolve(this.#loading).then(() => {
      this.#loaded = true
      return see(this.#entries)
    })
  }

  /**
   * Changes the entry of a key, after all earlier changes of that key. Changes of other keys do not wait.
   *
   * @param decide returns the new entry for the present one, or null to keep that
   * @returns when it is saved. If `save` rejects, so does this; the entry is unchanged, and the next change may
   *   succeed.
   */
  async change(key: string, decide: (known: E | undefined) => E | null): Promise<void> {
    checkKey('replica', key)
    if (!this.#loaded) await this.#loading
    while (this.#saving.has(key)) await this.#saving.get(key)
    const entry = decide(this.#entries.get(key))
    if (entry === null) return
    // After the stop, another actor may have opened the storage.
    this.#signal.throwIfAborted()
    const save = (async () => this.#storage.save(key, entry))()
    this.#saving.set(
      key,
      save.catch(() => {}),
    )
    try {
      await save
      this.#entries.set(key, entry)
    } finally {
      this.#saving.delete(key)
    }
  }

  #load(): void | Promise<void> {
    const add = (loaded: Entries<E>): void => {
      for (const [key, entry] of loaded) this.#entries.set(key, entry)
    }
    const loading = this.#storage.load()
    return loading instanceof Promise ? loading.then(add) : add(loading)
  }
}

/**
 * For replicas with a storage: they restart until it can be read. One whose entries are damaged, or of a newer version, stops,
 * because only an operator can help.
 */
export const unlessEntriesAreWrong: Supervision = /* @__PURE__ */ oneForOne({
  maxRestarts: Number.POSITIVE_INFINITY,
  backoff: { maxMs: 1_000 },
  decide: (error) => (error instanceof EntriesDamagedError || error instanceof NewerFormatError ? 'stop' : 'restart'),
})

const NOWHERE: EntryStorage<never> = { load: () => [], save: () => {} }
