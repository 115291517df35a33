import { type ActorSystem, DiskFullError, type Random } from '@troupe/core'
import { BTree } from '../rows/b-tree.ts'
import { FileRows } from '../rows/files/file-rows.ts'
import { DEFAULT_BUDGET_BYTES, MemoryBudget } from '../rows/files/memory-budget.ts'
import type { FileEntry, FileView, RowFile, RowFolder } from '../rows/files/row-file.ts'
import { compareKeys } from '../rows/row.ts'

type Entries = BTree<string, Uint8Array>

/** A row file as it lies on the drive. */
interface Contents {
  readonly replica: string
  entries: Entries
  /** Null unless the file is sealed. */
  note: Uint8Array | null
}

/** Few, so that a crash often interrupts a write. */
const STEP_CHANGES = 3

/** The row files of a simulated machine. They outlast its processes, and may suffer between them. */
export class SimulatedRows {
  /** While true, writes fail. */
  isFull = false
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
        const contents: Contents = { replica, entries: new BTree(undefined, compareKeys), note: null }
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
      const { entries, note } = others[random.below(others.length)]!
      return { replica, entries: entries.clone(), note }
    })
  }

  /** Changes one bit of one value in each file, without a trace in its seal. */
  rot(random: Random): void {
    for (const { entries } of this.files) {
      const all = entries.toArray()
      if (all.length === 0) continue
      const [key, bytes] = all[random.below(all.length)]!
      const rotten = bytes.slice()
      rotten[random.below(rotten.length)]! ^= 1 << random.below(8)
      entries.set(key, rotten)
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
  #isClosed = false

  constructor(drive: SimulatedRows, contents: Contents, pause: () => Promise<void>) {
    this.name = contents.replica
    this.#drive = drive
    this.#contents = contents
    this.#pause = pause
  }

  get #entries(): Entries {
    if (this.#isClosed) throw new Error(`${this.name} is used after it was closed`)
    return this.#contents.entries
  }

  get(key: string): Uint8Array | undefined {
    return this.#entries.get(key)
  }

  has(key: string): boolean {
    return this.#entries.has(key)
  }

  entries(start: string): Iterable<FileEntry> {
    return this.#entries.entries(start)
  }

  reversed(end: string): Iterable<FileEntry> {
    return this.#entries.entriesReversed(end, undefined, true)
  }

  keyAfter(start: string, count: number): string | undefined {
    return [...this.#entries.keys(start)][count]
  }

  view(): FileView {
    const entries = this.#entries.clone()
    return { entries: (start) => entries.entries(start), release: () => {} }
  }

  async unseal(): Promise<void> {
    await this.#pause()
    this.#contents.note = null
  }

  async write(changes: Iterable<readonly [string, Uint8Array | null]>): Promise<void> {
    if (this.#contents.note !== null) throw new Error(`${this.name} is changed while it is sealed`)
    let count = 0
    for (const [key, bytes] of changes) {
      if (this.#drive.isFull) throw new DiskFullError(this.name, 'change')
      if (bytes === null) this.#entries.delete(key)
      else this.#entries.set(key, bytes.slice())
      this.sizeBytes += 64 * 1024
      if (++count % STEP_CHANGES === 0) await this.#pause()
    }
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
