import type { Versioned } from '@troupe/data'
import { isFolderName } from './file-name.ts'
import { type FileRow, type FolderRow, fileKey, folderKey, type NameRow, ROOT } from './rows.ts'

/** A folder that was found on the way to a name. */
export interface Found {
  readonly id: string
  /** Names its row in the keyspace. */
  readonly key: string
  readonly revision: number
  readonly row: FolderRow
}

export interface Path {
  /** From the root on. */
  readonly found: readonly Found[]
  /** Folders that do not exist yet. */
  readonly missing: readonly string[]
}

/** Reads a row of the names. */
export type Get = <R extends NameRow>(key: string) => Promise<Versioned<R> | undefined>

/** Finds folders and files by their names. */
export class Paths {
  readonly #get: Get
  readonly #ids = new FolderIds()

  constructor(get: Get) {
    this.#get = get
  }

  /** @param name of a folder: empty, or with a slash at its end */
  async walk(name: string): Promise<Path> {
    const parts = name.split('/').slice(0, -1)
    const found: Found[] = [await this.#rootRow(parts.length === 0)]
    while (found.length <= parts.length) {
      const missing = parts.slice(found.length - 1)
      const keys = this.#ids.keys(lastOf({ found }).id, missing)
      for (const [i, row] of (await Promise.all(keys.map((key) => this.#get<FolderRow>(key)))).entries()) {
        const key = folderKey(lastOf({ found }).id, missing[i]!)
        // Another folder has the name before it by now.
        if (key !== keys[i]) break
        if (row === undefined) return { found, missing: missing.slice(i) }
        this.#ids.add(key, row.value.id)
        found.push({ id: row.value.id, key, revision: row.revision, row: row.value })
      }
    }
    return { found, missing: [] }
  }

  /** A file, with the way to it: in one request if its folder is where it was last. */
  async walkToFile(name: string): Promise<{ readonly path: Path; readonly file: Versioned<FileRow> | undefined }> {
    const { parent, part } = split(name)
    const guess = this.#ids.find(parent)
    const guessed = guess === undefined ? undefined : this.#get<FileRow>(fileKey(guess, part))
    // The walk fails for the same reason.
    guessed?.catch(() => {})
    const path = await this.walk(parent)
    if (path.missing.length > 0) return { path, file: undefined }
    const { id } = lastOf(path)
    return { path, file: await (guessed !== undefined && id === guess ? guessed : this.#get(fileKey(id, part))) }
  }

  /** The root has a row only if it has properties. */
  async #rootRow(isWanted: boolean): Promise<Found> {
    const row = isWanted ? await this.#get<FolderRow>(ROOT) : undefined
    return { id: ROOT, key: ROOT, revision: row?.revision ?? 0, row: row?.value ?? EMPTY_ROOT }
  }
}

const EMPTY_ROOT: FolderRow = { id: ROOT, modifiedMs: 0, isLasting: true }

export function lastOf({ found }: Pick<Path, 'found'>): Found {
  return found.at(-1)!
}

/** `a/b/c` and `a/b/c/` are `c` in `a/b/`. */
export function split(name: string): { readonly parent: string; readonly part: string } {
  const end = isFolderName(name) ? name.length - 1 : name.length
  const slash = name.lastIndexOf('/', end - 1)
  return { parent: name.slice(0, slash + 1), part: name.slice(slash + 1, end) }
}

/** Folders that are remembered. */
const MAX_FOLDERS = 10_000

/**
 * The ids that folders had when they were met last. So the rows on the way to a name can be read at once. These rows say whether
 * the ids still hold.
 */
class FolderIds {
  /** By the key of the folder's row. */
  readonly #byKey = new Map<string, string>()

  add(key: string, id: string): void {
    if (this.#byKey.get(key) === id) return
    this.#byKey.set(key, id)
    if (this.#byKey.size > MAX_FOLDERS) this.#byKey.delete(this.#byKey.keys().next().value!)
  }

  /** The keys of folders, each in the one before, as far as they are known: always that of the first one. */
  keys(parent: string, parts: readonly string[]): readonly string[] {
    const keys: string[] = []
    let id: string | undefined = parent
    for (const part of parts) {
      if (id === undefined) break
      keys.push(folderKey(id, part))
      id = this.#byKey.get(keys.at(-1)!)
    }
    return keys
  }

  /** @param name with a slash at its end, or empty @returns undefined if it is not known */
  find(name: string): string | undefined {
    const parts = name.split('/').slice(0, -1)
    const keys = this.keys(ROOT, parts)
    if (keys.length < parts.length) return undefined
    return parts.length === 0 ? ROOT : this.#byKey.get(keys.at(-1)!)
  }
}
