import { type ActorSystem, TroupeError } from '@troupe/core'
import { type DeleteRequest, type Keyspace, type PutRequest, RevisionConflictError } from '@troupe/data'
import { FileSystemError } from '../model/file-system-error.ts'
import type { Manifest } from '../model/manifest.ts'
import { clusterMs, deletionOf, writeEvenIfFull } from './deletions.ts'
import { isFolderName } from './file-name.ts'
import { whileMajority } from './majority.ts'
import { lastOf, type Path, Paths, split } from './paths.ts'
import {
  closedKey,
  DETACHED,
  endOf,
  type FileRow,
  type FolderRow,
  fileKey,
  folderKey,
  lengthOf,
  type NameRow,
  newFolder,
  newId,
  type Properties,
  ROOT,
} from './rows.ts'
import { CLOSED_MS, copyTree } from './trees.ts'
import { interrupted } from './upload.ts'

/** A file under its name. */
export interface Entry extends Manifest {
  /** As `docs/a.txt`. */
  readonly name: string
  /** Grows with each change of the file or its properties. */
  readonly revision: number
  readonly properties: Readonly<Record<string, string>>
}

/** A folder under its name. */
export interface Folder {
  /** With a slash at the end, as `docs/`; empty for the root. */
  readonly name: string
  readonly revision: number
  /** When it was made, or its properties were changed. */
  readonly modifiedMs: number
  readonly properties: Readonly<Record<string, string>>
}

export interface Listing {
  /** In the order of their names, before all files. */
  readonly folders: readonly Folder[]
  /** They lack the content of small files, so a read needs `stat`. */
  readonly files: readonly Entry[]
  /** The last name of this page, to go on after it; null if nothing follows. */
  readonly next: string | null
}

export interface ChangeOptions {
  /** Judges the present file, undefined for none, as one step with the change. False refuses it with PRECONDITION_FAILED. */
  readonly only?: ((now: Entry | undefined) => boolean) | undefined
  /**
   * Whether missing folders of the new name are made. Default true; false refuses the change with NO_PARENT, and `implied`
   * does so in a folder that was made by itself: who makes one such folder makes all of them.
   */
  readonly makeFolders?: boolean | 'implied' | undefined
  /** The time of the new file or folder. Default: now. */
  readonly modifiedMs?: number | undefined
}

export interface MoveOptions {
  /** Whether to replace what has the new name: anything, or by default only a file. A refusal is PRECONDITION_FAILED. */
  readonly overwrite?: boolean | 'file' | undefined
  readonly makeFolders?: boolean | undefined
  /** Whether a file never replaces a folder, nor a folder a file. WebDAV requires both. Default false. */
  readonly keepsOtherKind?: boolean | undefined
}

export interface ListOptions {
  /** Begins after this name of the folder. */
  readonly after?: string | undefined
  /** Number of folders and files. Default: all. */
  readonly limit?: number | undefined
}

type Change = PutRequest<NameRow> | DeleteRequest

/** How long an answer may take, in ms: a majority of the nodes waits for its disks, which may be busy for seconds. */
const TIMEOUT_MS = 8_000
/** Attempts of one change against others of the same names. */
const ATTEMPTS = 200
/** The row that each move of a folder changes, so that two of them cannot put each folder into the other. */
const MOVES = 'moves'

/**
 * The tree of names. Each folder has an id under which its entries lie, so a listing reads its own rows alone, and a folder is
 * moved or deleted by one change, whatever is in it.
 */
export class Names {
  readonly #system: ActorSystem
  readonly #rows: Keyspace<NameRow>
  readonly #paths = new Paths((key) => this.#get(key))

  constructor(system: ActorSystem, rows: Keyspace<NameRow>) {
    this.#system = system
    this.#rows = rows
  }

  /** @throws {FileSystemError} NOT_FOUND */
  async file(name: string): Promise<Entry> {
    const { value, revision } = await this.#source(name)
    return entryOf(name, value as FileRow, revision)
  }

  /** @param name with a slash at its end, or empty @throws {FileSystemError} NOT_FOUND */
  async folder(name: string): Promise<Folder> {
    const { value, revision } = await this.#source(name)
    return folderOf(name, value as FolderRow, revision)
  }

  /**
   * Gives a file its name, in place of the one that has it. Its properties stay.
   *
   * @param options `needs`: the row that protects its blocks, which is deleted with the same step
   */
  put(
    name: string,
    manifest: Manifest,
    options: ChangeOptions & { readonly needs?: Change | undefined } = {},
  ): Promise<Entry> {
    const { parent, part } = split(name)
    return this.#attempt(async (closed) => {
      const { path, file: now } = await this.#paths.walkToFile(name)
      const { id, changes } = opened(this.#system, path, parent, closed, options.makeFolders)
      const key = fileKey(id, part)
      judge(name, now && entryOf(name, now.value, now.revision), options.only)
      const properties = now?.value.properties
      const row: FileRow = { ...manifest, ...(properties && { properties }) }
      const put = { key, value: row, revision: now?.revision ?? 0 }
      const { needs } = options
      const isSame = now !== undefined && Buffer.compare(now.value.blocks, manifest.blocks) === 0
      const freed = isSame ? [] : deletionOf(this.#system, now?.value)
      const revision = await this.#batch([put, ...changes, ...freed, ...(needs ? [needs] : [])]).catch(
        (error: unknown) => {
          throw error instanceof RevisionConflictError && error.key === needs?.key ? interrupted() : error
        },
      )
      return entryOf(name, row, revision)
    })
  }

  /** @returns what was removed */
  async remove(name: string, { only }: ChangeOptions = {}): Promise<Entry> {
    const { parent, part } = split(name)
    const removed = await this.#attempt(async () => {
      const { path, file } = await this.#paths.walkToFile(name)
      const now = file && entryOf(name, file.value, file.revision)
      judge(name, now, only)
      if (now === undefined) throw notFound(name)
      await this.#batch([
        { key: fileKey(lastOf(path).id, part), revision: now.revision },
        ...deletionOf(this.#system, now),
      ])
      return now
    })
    await this.#closeEmpty(parent)
    return removed
  }

  /** @param isRecursive whether it may have entries @throws {FileSystemError} NOT_FOUND | BAD_REQUEST */
  async removeFolder(name: string, isRecursive: boolean): Promise<void> {
    await this.#attempt(async (closed) => {
      const path = await this.#paths.walk(name)
      const { id, key, revision } = lastOf(path)
      if (path.missing.length > 0) throw notFound(name)
      if (id === ROOT) throw badRequest('the root cannot be removed', 'Remove the folders in it.')
      if (isRecursive) await this.#batch([{ key, revision }, ...detachment(id, clusterMs(this.#system))])
      else if (!(await this.#removeIfEmpty(lastOf(path), closed.get(closedKey(id))))) throw notEmpty(name)
    })
    await this.#closeEmpty(split(name).parent)
  }

  /** Makes a folder that stays without files. @throws {FileSystemError} ALREADY_EXISTS, also for a file of that name */
  makeFolder(name: string, options: Omit<ChangeOptions, 'only'> = {}): Promise<Folder> {
    const { makeFolders = true, modifiedMs = this.#system.clock.wall() } = options
    const { parent, part } = split(name)
    return this.#attempt(async (closed) => {
      const { id, changes } = await this.#folderFor(parent, closed, makeFolders)
      const key = folderKey(id, part)
      const file = fileKey(id, part)
      if ((await this.#get(key)) !== undefined || (await this.#get(file)) !== undefined) throw alreadyExists(name)
      const row: FolderRow = { id: newId(this.#system), modifiedMs, isLasting: true }
      return folderOf(
        name,
        row,
        await this.#batch([{ key, value: row, revision: 0 }, { key: file, revision: 0 }, ...changes]),
      )
    })
  }

  /** Sets or, with null, removes properties of a file or a folder. */
  setProperties(
    name: string,
    change: Readonly<Record<string, string | null>>,
    modifiedMs?: number,
  ): Promise<Entry | Folder> {
    return this.#attempt(async () => {
      const { key, value, revision } = await this.#source(name)
      const next = {
        ...value,
        modifiedMs: modifiedMs ?? value.modifiedMs,
        properties: changed(value.properties, change),
      }
      const later = await this.#batch([{ key, value: next, revision }])
      return 'id' in next ? folderOf(name, next, later) : entryOf(name, next, later)
    })
  }

  /** Gives a file, or a folder with all that is in it, another name. */
  async move(from: string, to: string, options: MoveOptions = {}): Promise<void> {
    checkTarget(from, to)
    await this.#attempt(async (closed) => {
      // Two moves at once could put each folder into the other.
      const moves = isFolderName(from) ? await this.#get(MOVES) : undefined
      const source = await this.#source(from)
      const target = await this.#target(to, closed, options)
      const changes: Change[] = [{ key: source.key, revision: source.revision }, ...target.changes(source.value)]
      if (isFolderName(from))
        changes.push({ key: MOVES, value: { closedMs: this.#system.clock.wall() }, revision: moves?.revision ?? 0 })
      await this.#batch(changes)
    })
    await this.#closeEmpty(split(from).parent)
  }

  /** Gives the content of a file, or a copy of a folder with all that is in it, a second name. */
  async copy(from: string, to: string, options: MoveOptions = {}): Promise<void> {
    checkTarget(from, to)
    const source = isFolderName(from) ? await this.#source(from) : undefined
    const copied =
      source && 'id' in source.value ? await copyTree(this.#system, this.#rows, source.value.id) : undefined
    await this.#attempt(async (closed) => {
      const { value } = source ?? (await this.#source(from))
      const target = await this.#target(to, closed, options)
      const now = { ...value, ...(copied && { id: copied.id }), modifiedMs: this.#system.clock.wall() }
      const attached = copied === undefined ? [] : [{ key: DETACHED + copied.id, revision: copied.revision }]
      await this.#batch([...target.changes(now), ...attached])
    })
  }

  /** @param folder with a slash at its end, or empty @throws {FileSystemError} NOT_FOUND */
  async list(folder: string, { after, limit = Infinity }: ListOptions = {}): Promise<Listing> {
    const path = await this.#paths.walk(folder)
    if (path.missing.length > 0) throw notFound(folder)
    const { id } = lastOf(path)
    const last = after === undefined ? undefined : split(after).part
    const start = last === undefined ? `${id}/` : `${isFolderName(after!) ? folderKey(id, last) : fileKey(id, last)}\0`
    const folders: Folder[] = []
    const files: Entry[] = []
    let next: string | null = null
    const range = { start, end: endOf(id), limit: limit + 1, timeoutMs: TIMEOUT_MS }
    for await (const { key, value, revision } of this.#rows.list(range)) {
      if (folders.length + files.length === limit) return { folders, files, next }
      const part = key.slice(id.length + 2)
      next = 'id' in value ? `${folder}${part}/` : `${folder}${part}`
      if ('id' in value) folders.push(folderOf(next, value, revision))
      else files.push(entryOf(next, withoutContent(value as FileRow), revision))
    }
    return { folders, files, next: null }
  }

  // Steps

  /** Repeats a change as long as others change the same names meanwhile. @param work gets the closed folders met so far */
  async #attempt<T>(work: (closed: Map<string, number>) => Promise<T>): Promise<T> {
    const closed = new Map<string, number>()
    for (let attempt = 1; ; attempt++) {
      try {
        return await work(closed)
      } catch (error) {
        if (!(error instanceof RevisionConflictError) || attempt === ATTEMPTS) throw error
        // The folder is gone by now, or nobody has finished closing it: then this change opens it again.
        closed.set(error.key, error.revision)
      }
    }
  }

  #get<R extends NameRow>(key: string): Promise<{ readonly value: R; readonly revision: number } | undefined> {
    const found = this.#rows.get(key, { timeoutMs: TIMEOUT_MS })
    return whileMajority(this.#system, this.#rows, found) as Promise<{ value: R; revision: number } | undefined>
  }

  #batch(changes: readonly Change[]): Promise<number> {
    return whileMajority(this.#system, this.#rows, this.#rows.batch(changes, { timeoutMs: TIMEOUT_MS }))
  }

  /** The row of a file or a folder. @throws {FileSystemError} NOT_FOUND */
  async #source(name: string): Promise<PutRequest<FileRow | FolderRow> & { readonly revision: number }> {
    if (isFolderName(name)) {
      const path = await this.#paths.walk(name)
      if (path.missing.length > 0) throw notFound(name)
      const { key, revision, row } = lastOf(path)
      return { key, value: row, revision }
    }
    const { path, file } = await this.#paths.walkToFile(name)
    if (file === undefined) throw notFound(name)
    return { key: fileKey(lastOf(path).id, split(name).part), ...file }
  }

  /** The folder that gets an entry, and what a batch needs so that the folder is there. */
  async #folderFor(
    name: string,
    closed: ReadonlyMap<string, number>,
    makeFolders?: boolean | 'implied',
  ): Promise<Opened> {
    return opened(this.#system, await this.#paths.walk(name), name, closed, makeFolders)
  }

  /** The place of a moved or copied file or folder. It replaces one entry at most, and prefers that of its own kind. */
  async #target(
    name: string,
    closed: ReadonlyMap<string, number>,
    { overwrite = 'file', makeFolders, keepsOtherKind = false }: MoveOptions,
  ): Promise<{ changes(value: FileRow | FolderRow): readonly Change[] }> {
    const { parent, part } = split(name)
    const { id, changes } = await this.#folderFor(parent, closed, makeFolders)
    const [key, other] = isFolderName(name)
      ? [folderKey(id, part), fileKey(id, part)]
      : [fileKey(id, part), folderKey(id, part)]
    const now = await this.#get(key)
    const replacesOther = now === undefined && !keepsOtherKind
    const replaced = replacesOther ? await this.#get(other) : now
    if (!overwrite && replaced !== undefined) throw refused(name, true)
    if (overwrite === 'file' && replaced !== undefined && 'id' in replaced.value) throw folderInTheWay(name)
    return {
      changes: (value) => [
        { key, value, revision: now?.revision ?? 0 },
        ...(replacesOther ? [{ key: other, revision: replaced?.revision ?? 0 }] : []),
        ...(replaced && 'id' in replaced.value ? detachment(replaced.value.id, clusterMs(this.#system)) : []),
        ...(replaced && 'blocks' in replaced.value ? deletionOf(this.#system, replaced.value) : []),
        ...changes,
      ],
    }
  }

  /** Removes folders that are empty and were never made by themselves, up to the first other one. */
  async #closeEmpty(name: string): Promise<void> {
    try {
      if (name === '') return
      const { found, missing } = await this.#paths.walk(name)
      if (missing.length > 0) return
      for (const folder of found.toReversed()) if (folder.row.isLasting || !(await this.#removeIfEmpty(folder))) return
    } catch (error) {
      // Somebody uses the folder, or the names cannot be reached now: an empty folder does no harm.
      if (!(error instanceof TroupeError)) throw error
    }
  }

  /** @param markRevision that of a mark which an earlier attempt has left @returns false if the folder has an entry */
  async #removeIfEmpty({ id, key, revision }: Path['found'][number], markRevision = 0): Promise<boolean> {
    if (!(await this.#isEmpty(id))) return false
    // From now on nobody adds an entry without noticing.
    const mark = { key: closedKey(id), value: { closedMs: this.#system.clock.wall() }, ttlMs: CLOSED_MS }
    const closed = await writeEvenIfFull(this.#rows, [{ ...mark, revision: markRevision }])
    if (!(await this.#isEmpty(id))) {
      await this.#batch([{ key: mark.key, revision: closed }])
      return false
    }
    await this.#batch([
      { key, revision },
      { ...mark, revision: closed },
    ])
    return true
  }

  async #isEmpty(id: string): Promise<boolean> {
    for await (const _ of this.#rows.list({ start: `${id}/`, end: endOf(id), limit: 1, timeoutMs: TIMEOUT_MS }))
      return false
    return true
  }
}

interface Opened {
  readonly id: string
  readonly changes: readonly Change[]
}

/** The last folder of a path, and what a batch needs so that it is there. @throws {FileSystemError} NO_PARENT */
function opened(
  system: ActorSystem,
  path: Path,
  name: string,
  closed: ReadonlyMap<string, number>,
  makeFolders: boolean | 'implied' = true,
): Opened {
  const isRefused = makeFolders === 'implied' ? path.found.length > 1 && lastOf(path).row.isLasting : !makeFolders
  if (path.missing.length > 0 && isRefused) throw noParent(name)
  let { id } = lastOf(path)
  const key = closedKey(id)
  const changes: Change[] = id === ROOT ? [] : [{ key, revision: closed.get(key) ?? 0 }]
  for (const part of path.missing) {
    const row = newFolder(system)
    changes.push({ key: folderKey(id, part), value: row, revision: 0 })
    id = row.id
  }
  return { id, changes }
}

/** Takes no more entries from now on, and is deleted later with those that it has. */
function detachment(id: string, closedMs: number): readonly Change[] {
  return [
    { key: closedKey(id), value: { closedMs }, ttlMs: CLOSED_MS },
    { key: DETACHED + id, value: { detachedMs: 0, deletedMs: closedMs } },
  ]
}

function entryOf(name: string, { properties, ...manifest }: FileRow, revision: number): Entry {
  return { ...manifest, name, revision, properties: Object.fromEntries(properties ?? []) }
}

function withoutContent({ content, ...row }: FileRow): FileRow {
  return row
}

function folderOf(name: string, { modifiedMs, properties }: FolderRow, revision: number): Folder {
  return { name, modifiedMs, revision, properties: Object.fromEntries(properties ?? []) }
}

function changed(now: Properties = [], change: Readonly<Record<string, string | null>>): Properties {
  const next = new Map(now)
  for (const [name, text] of Object.entries(change)) {
    if (text === null) next.delete(name)
    else next.set(name, text)
  }
  const length = lengthOf([...next])
  if (length > MAX_PROPERTIES)
    throw badRequest(`properties of ${length} characters`, `Keep all of one name below ${MAX_PROPERTIES} characters.`)
  return [...next]
}

/** Characters of the names and texts of all properties of a file or folder. */
const MAX_PROPERTIES = 16_384

function judge(name: string, now: Entry | undefined, only: ChangeOptions['only']): void {
  if (only !== undefined && !only(now)) throw refused(name, now !== undefined)
}

function checkTarget(from: string, to: string): void {
  const isWithin = isFolderName(from) && to.startsWith(from)
  if (isFolderName(from) !== isFolderName(to))
    throw badRequest(
      'a file cannot become a folder, nor a folder a file',
      'Write a slash at the end of both names, or of none.',
    )
  if (from === to || isWithin || from.startsWith(isFolderName(to) ? to : `${to}/`))
    throw badRequest(`${shown(from)} cannot be put into ${shown(to)}`, 'Choose a name outside of it.')
}

function notFound(name: string): FileSystemError {
  const advice = 'Look at the listing of its folder. The path of a folder ends with a slash.'
  return new FileSystemError('NOT_FOUND', `there is no ${shown(name)}`, advice)
}

function refused(name: string, exists: boolean): FileSystemError {
  const advice = 'Look at what is there now, and decide again.'
  const state = exists ? 'exists, and the request may not change this version' : 'does not exist'
  return new FileSystemError('PRECONDITION_FAILED', `${shown(name)} ${state}`, advice)
}

function notEmpty(name: string): FileSystemError {
  const advice = 'To delete it with its contents, pass "recursive", or send Depth: infinity.'
  return badRequest(`the folder ${shown(name)} is not empty`, advice)
}

export function folderInTheWay(name: string): FileSystemError {
  const advice =
    'Name a path inside the folder. To replace it with all its contents, delete it first, pass recursive, or send Overwrite: T.'
  return new FileSystemError('PRECONDITION_FAILED', `the destination ${shown(name)} is a folder`, advice)
}

function alreadyExists(name: string): FileSystemError {
  return new FileSystemError(
    'ALREADY_EXISTS',
    `there is a ${shown(name)} already`,
    'Choose another name, or remove it first.',
  )
}

function noParent(name: string): FileSystemError {
  return new FileSystemError('NO_PARENT', `there is no folder ${shown(name)}`, 'Make the folder first.')
}

function badRequest(message: string, advice: string): FileSystemError {
  return new FileSystemError('BAD_REQUEST', message, advice)
}

function shown(name: string): string {
  return JSON.stringify(name)
}
