import { type ActorSystem, DiskFullError, type Random } from '@troupe/core'
import { BTree } from '../rows/b-tree.ts'
import { CorruptFileError } from '../rows/corrupt-file.ts'
import { FileRows } from '../rows/files/file-rows.ts'
import { DEFAULT_BUDGET_BYTES, MemoryBudget } from '../rows/files/memory-budget.ts'
import type { Change, FileEntry, FileView, RowFile, RowFolder } from '../rows/files/row-file.ts'
import { compareKeys } from '../rows/row.ts'

type Entries = BTree<string, Uint8Array>

/** A row file as it lies on the drive. */
interface Contents {
  readonly replica: string
  entries: Entries
  /** Null unless the file is sealed. */
  note: Uint8Array | null
  /** The keys whose bytes on the drive are corrupt. */
  corrupt: ReadonlySet<string>
}

/** Few, so that a crash often interrupts a write. */
const STEP_CHANGES = 3

/** The row files of a simulated machine. They outlast its processes, and may suffer between them. */
export class SimulatedRows {
  /** While true, writes fail. */
  isFull = false
  /** While true, syncs fail, and the changes since the last sync are lost. */
  failsSyncs = false
  /** While true, a process that starts cannot load the engine. */
  lacksEngine = false
  /** How many files were reopened, and how many were not trusted. */
  readonly counts = { reopened: 0, doubted: 0 }
  /** Oldest first. */
  files: Contents[] = []

  /** The option `rows` for one process. */
  mount(system: ActorSystem): FileRows {
    const pause = (): Promise<void> => new Promise((resolve) => system.after(1, resolve))
    const problem = this.lacksEngine ? 'the simulated engine is missing' : null
    const folder: RowFolder = {
      problem: async () => problem,
      create: async (replica) => {
        await pause()
        const contents: Contents = {
          replica,
          entries: new BTree(undefined, compareKeys),
          note: null,
          corrupt: new Set(),
        }
        this.files.push(contents)
        return new SimulatedFile(this, contents, pause)
      },
      reopen: async (replica, accepts) => {
        await pause()
        const own = this.files.filter((file) => file.replica === replica)
        const found = own.findLast(({ note }) => problem === null && note !== null && accepts(note))
        this.files = this.files.filter((file) => file === found || !own.includes(file))
        if (own.length === 0) return null
        this.counts[found === undefined ? 'doubted' : 'reopened']++
        return found === undefined ? { doubt: 'no file fits its log' } : new SimulatedFile(this, found, pause)
      },
      remove: async (isRemoved) => {
        this.files = this.files.filter(({ replica }) => !isRemoved(replica))
      },
    }
    return new FileRows({ folder, budget: new MemoryBudget(DEFAULT_BUDGET_BYTES), log: system.log })
  }

  copy(): Contents[] {
    return this.files.map((file) => ({ ...file, entries: file.entries.clone() }))
  }

  /** Gives each file the sealed contents of another one, as if they were mixed up. */
  replaceBy(others: readonly Contents[], random: Random): void {
    if (others.length === 0) return
    this.files = this.files.map(({ replica }) => {
      const { entries, note, corrupt } = others[random.below(others.length)]!
      return { replica, entries: entries.clone(), note, corrupt }
    })
  }

  /** Corrupts one entry in each file, without a trace in its seal. Like a real file, it then fails each call that touches the entry. */
  rot(random: Random): void {
    for (const file of this.files) {
      const keys = file.entries.keysArray()
      if (keys.length > 0) file.corrupt = new Set([...file.corrupt, keys[random.below(keys.length)]!])
    }
  }
}

class SimulatedFile implements RowFile {
  readonly name: string
  /** Like a real file, it grows with each write. */
  sizeBytes = 0
  readonly #drive: SimulatedRows
  readonly #contents: Contents
  readonly #pause: () => Promise<void>
  /** The entries at the last sync. */
  #synced: Entries
  #isClosed = false

  constructor(drive: SimulatedRows, contents: Contents, pause: () => Promise<void>) {
    this.name = contents.replica
    this.#drive = drive
    this.#contents = contents
    this.#pause = pause
    this.#synced = contents.entries.clone()
  }

  get #entries(): Entries {
    if (this.#isClosed) throw new Error(`${this.name} is used after it was closed`)
    return this.#contents.entries
  }

  #check(key: string): string {
    if (this.#contents.corrupt.has(key)) throw new CorruptFileError('a page has a wrong checksum')
    return key
  }

  *#checked(entries: Iterable<FileEntry>): Generator<FileEntry> {
    for (const [key, bytes] of entries) yield [this.#check(key), bytes]
  }

  get(key: string): Uint8Array | undefined {
    return this.#entries.get(this.#check(key))
  }

  has(key: string): boolean {
    return this.#entries.has(this.#check(key))
  }

  entries(start: string): Iterable<FileEntry> {
    return this.#checked(this.#entries.entries(start))
  }

  reversed(end: string): Iterable<FileEntry> {
    return this.#checked(this.#entries.entriesReversed(end, undefined, true))
  }

  keyAfter(start: string, count: number): string | undefined {
    return [...this.entries(start)][count]?.[0]
  }

  verify(start: string): null {
    for (const key of this.#entries.keys(start)) this.#check(key)
    return null
  }

  view(): FileView {
    const entries = this.#entries.clone()
    return { entries: (start) => this.#checked(entries.entries(start)), release: () => {} }
  }

  async unseal(): Promise<void> {
    await this.#pause()
    this.#contents.note = null
  }

  async write(changes: Iterable<Change>): Promise<void> {
    if (this.#contents.note !== null) throw new Error(`${this.name} is changed while it is sealed`)
    let count = 0
    for (const [key, bytes] of changes) {
      if (this.#drive.isFull) throw new DiskFullError(this.name, 'change')
      this.#check(key)
      if (bytes === null) this.#entries.delete(key)
      else this.#entries.set(key, bytes.slice())
      this.sizeBytes += 64 * 1024
      if (++count % STEP_CHANGES === 0) await this.#pause()
    }
  }

  async sync(): Promise<void> {
    await this.#pause()
    if (this.#drive.failsSyncs) {
      this.#contents.entries = this.#synced.clone()
      throw new CorruptFileError('a sync has failed')
    }
    this.#synced = this.#entries.clone()
  }

  async seal(note: Uint8Array): Promise<void> {
    await this.#pause()
    this.#contents.note = note
  }

  async close(isRemoved: boolean): Promise<void> {
    this.#isClosed = true
    if (isRemoved) this.#drive.files = this.#drive.files.filter((file) => file !== this.#contents)
  }
}
