import type { Clock, Disk } from '@troupe/core'
import { Serial } from '@troupe/core/internal/kernel'
import type { RowFolder } from '../../rows/files/row-file.ts'
import type { SetAsideStatus } from '../../shards/status.ts'
import { RecordFile } from './record-file.ts'

/** Why a repair keeps files. */
export interface Reason {
  /** A sentence for operators. */
  readonly cause: string
  /** Whether the files have acknowledged writes that the cluster lacks. Only an operator deletes those. */
  readonly isLoss: boolean
}

/** The contents of `aside-N.note`. It is written before the other files of that prefix, and is deleted after them. */
export interface Note extends Reason {
  /** By the wall clock. */
  readonly atMs: number
  /** The start of the names of the files that have yet to be moved here; null when all have been. */
  readonly source: string | null
}

/** Files that a repair has set aside. They are called `aside-N.NAME`, and form a data folder of their own. */
export interface Aside {
  /** Such as `aside-1`. */
  readonly name: string
  readonly note: Note
  /** Has the files under their original names. */
  readonly disk: Disk
}

const FORMAT = 1
/** Without its note, an aside may be that of a loss. */
const UNKNOWN: Note = { cause: 'the note on files that were set aside is lost', isLoss: true, atMs: 0, source: null }

/** The files that the repairs of one folder have set aside, because they may be the only copy of some writes. */
export class Asides {
  /** The places of the row files that belong to this folder. */
  readonly rowFolders: Set<RowFolder> = new Set()
  readonly #disk: Disk
  readonly #clock: Clock
  readonly #serial = new Serial()
  readonly #notes = new Map<string, Note>()
  /** The asides that are getting files. That runs outside `#serial`, because it may wait for a log that is setting a file aside. */
  readonly #filling = new Set<Aside>()
  #isLoaded = false

  constructor(disk: Disk, clock: Clock) {
    this.#disk = disk
    this.#clock = clock
  }

  /** Reads the notes once. */
  load(): Promise<void> {
    return this.#serial.run(async () => {
      if (this.#isLoaded) return
      for (const name of namesIn(await this.#disk.list())) this.#notes.set(name, await noteOf(this.#disk, name))
      this.#isLoaded = true
    })
  }

  /** Null if no files are set aside. */
  get status(): SetAsideStatus | null {
    if (this.#notes.size === 0) return null
    const notes = [...this.#notes.values()]
    const { cause, isLoss } = notes.find((note) => note.isLoss) ?? notes[0]!
    return { cause, isLoss }
  }

  /** The note of the aside that waits for the files of a source. */
  awaiting(source: string): Note | undefined {
    return [...this.#notes.values()].find((note) => note.source === source)
  }

  /**
   * Durably begins the aside of a source, or continues it. A loss shows in `status` even if its note cannot be written.
   *
   * @param fill adds files. It is repeated after a crash
   */
  async add(source: string, reason: Reason, fill?: (aside: Aside) => Promise<void>): Promise<void> {
    const aside = await this.#begin(source, reason)
    try {
      await fill?.(aside)
    } finally {
      this.#filling.delete(aside)
    }
  }

  #begin(source: string, reason: Reason): Promise<Aside> {
    return this.#serial.run(async () => {
      const name = this.#nameOf(source) ?? (await this.#unusedName())
      const earlier = this.#notes.get(name)
      const isKept = earlier !== undefined && (earlier.isLoss || !reason.isLoss)
      const note = isKept ? earlier : { ...reason, atMs: this.#clock.wall(), source }
      this.#notes.set(name, note)
      await noteFile(this.#disk, name).write(note)
      const aside = { name, note, disk: viewOf(this.#disk, name) }
      this.#filling.add(aside)
      return aside
    })
  }

  /** Moves files of the folder into an aside. That needs no room. */
  async move({ name }: Aside, files: readonly string[]): Promise<void> {
    for (const file of files) await this.#disk.rename(file, `${name}.${file}`)
    await this.#disk.sync()
  }

  /** @param isMeant selects replicas, which are called `KEYSPACE/REPLICA` */
  async moveRows({ name }: Aside, isMeant: (replica: string) => boolean): Promise<void> {
    for (const rows of this.rowFolders) await rows.setAside?.(name, isMeant)
  }

  /** Records that an aside has all files of its source. Later files with those names get another aside. */
  complete(source: string): Promise<void> {
    return this.#serial.run(async () => {
      const name = this.#nameOf(source)
      if (name === undefined) return
      const note = { ...this.#notes.get(name)!, source: null }
      await noteFile(this.#disk, name).write(note)
      this.#notes.set(name, note)
    })
  }

  /** Deletes asides permanently, unless they are getting files. @returns their names */
  remove(isMeant: (note: Note) => boolean): Promise<readonly string[]> {
    return this.#serial.run(async () => {
      const busy = Array.from(this.#filling, ({ name }) => name)
      const names = [...this.#notes].flatMap(([name, note]) => (isMeant(note) && !busy.includes(name) ? name : []))
      for (const name of names) {
        for (const rows of this.rowFolders) await rows.removeAside?.(name)
        const view = viewOf(this.#disk, name)
        const files = await view.list()
        for (const file of files.filter((one) => one !== 'note')) await view.remove(file)
        if (files.includes('note')) await view.remove('note')
        await view.sync()
        this.#notes.delete(name)
      }
      return names
    })
  }

  /** Writes the notes again that are corrupt or missing. @returns the names of their files */
  scrub(): Promise<readonly string[]> {
    return this.#serial.run(async () => {
      const rewritten: string[] = []
      for (const [name, note] of this.#notes) {
        const file = noteFile(this.#disk, name)
        if (await file.restore(note)) rewritten.push(file.name)
      }
      return rewritten
    })
  }

  #nameOf(source: string): string | undefined {
    return [...this.#notes].find(([, note]) => note.source === source)?.[0]
  }

  async #unusedName(): Promise<string> {
    const taken = new Set([...this.#notes.keys(), ...namesIn(await this.#disk.list())])
    let number = 1
    while (taken.has(`aside-${number}`)) number++
    return `aside-${number}`
  }
}

/** The asides in the folder of a stopped node, for reading. Each also has the files that were yet to be moved there. */
export async function asidesIn(disk: Disk): Promise<readonly Aside[]> {
  const files = await disk.list()
  const asides: Aside[] = []
  for (const name of namesIn(files)) {
    const note = await noteOf(disk, name)
    const own = await viewOf(disk, name).list()
    const isAwaited = (file: string): boolean => file.startsWith(`${note.source}.`) && !own.includes(file)
    const hasData = own.some((file) => !file.startsWith('note'))
    if (hasData) asides.push({ name, note, disk: viewOf(disk, name, files.filter(isAwaited)) })
  }
  return asides
}

function namesIn(files: readonly string[]): ReadonlySet<string> {
  // A crash during the first write of a note leaves only its temporary file.
  return new Set(files.flatMap((file) => /^(aside-\d+)\.(?!note\.next$)/.exec(file)?.[1] ?? []))
}

function noteFile(disk: Disk, name: string): RecordFile<Note> {
  return new RecordFile(disk, `${name}.note`, FORMAT)
}

async function noteOf(disk: Disk, name: string): Promise<Note> {
  return (await noteFile(disk, name).readIntact()) ?? UNKNOWN
}

/** @param unmoved files that still have their original names */
function viewOf(disk: Disk, name: string, unmoved: readonly string[] = []): Disk {
  const prefix = `${name}.`
  const realName = (file: string): string => (unmoved.includes(file) ? file : prefix + file)
  return {
    open: (file, options) => disk.open(realName(file), options),
    list: async () => {
      const moved = (await disk.list()).filter((file) => file.startsWith(prefix))
      return [...moved.map((file) => file.slice(prefix.length)), ...unmoved].sort()
    },
    rename: (from, to) => disk.rename(realName(from), realName(to)),
    remove: (file) => disk.remove(realName(file)),
    sync: () => disk.sync(),
  }
}
