import { type ActorSystem, type Disk, type Extension, extension } from '@troupe/core'
import { diskFolders } from '@troupe/core/internal/kernel'
import { internalsOf } from '@troupe/core/internal/operations'
import { FileRows } from '../../rows/files/file-rows.ts'
import { LmdbFolder } from '../../rows/files/lmdb-folder.ts'
import { DEFAULT_BUDGET_BYTES, MemoryBudget } from '../../rows/files/memory-budget.ts'
import type { RowFolder } from '../../rows/files/row-file.ts'
import type { RowStore } from '../../rows/table.ts'
import { capacity } from '../capacity/capacity.ts'

/** Loading the engine takes 50 ms, which a start should not wait for. But an operator should learn early that it is missing. */
const PROBE_MS = 1_000

/** The check of the option `rows`. */
export function isRowsOption(value: unknown): string | null {
  return value === 'memory' || (typeof value === 'object' && value !== null) ? null : '"memory", or lmdbRows({ path })'
}

export const rowStores: Extension<RowStores> = /* @__PURE__ */ extension('rows', (system) => new RowStores(system))

/** Decides where the keyspaces of a node keep their rows. Those in files share one memory budget. */
export class RowStores {
  /** The option `memoryBytes`; set it before the first keyspace. */
  memoryBytes: number | undefined
  readonly #system: ActorSystem
  readonly #byFolder = new Map<string | RowFolder, FileRows>()
  #budget: MemoryBudget | null = null
  #hasWarned = false

  constructor(system: ActorSystem) {
    this.#system = system
  }

  /** @returns null to keep the rows in memory */
  of(option: RowStore | 'memory' | undefined, disk: Disk | null): RowStore | null {
    if (option === 'memory' || disk === null) return null
    if (option instanceof FileRows) return this.#filesIn(option.node.folder)
    const folder = diskFolders.get(disk)
    return option ?? (folder === undefined ? null : this.#filesIn(`${folder}/rows`))
  }

  #filesIn(place: string | RowFolder): FileRows {
    const known = this.#byFolder.get(place)
    if (known !== undefined) return known
    const folder = typeof place === 'string' ? new LmdbFolder(place) : place
    this.#budget ??= new MemoryBudget(this.memoryBytes ?? this.#defaultBytes())
    this.#system.extension(capacity).budget = this.#budget
    const rows = new FileRows({ folder, budget: this.#budget, log: this.#system.log })
    this.#byFolder.set(place, rows)
    this.#system.after(PROBE_MS, () => void folder.problem().then((problem) => problem !== null && this.#warn(problem)))
    return rows
  }

  #defaultBytes(): number {
    const { heap, resident } = internalsOf(this.#system).runtime.memory?.() ?? {}
    const limitBytes = Math.min(heap?.limitBytes ?? Infinity, resident?.limitBytes ?? Infinity)
    return Math.min(DEFAULT_BUDGET_BYTES, limitBytes / 8)
  }

  #warn(problem: string): void {
    if (this.#hasWarned) return
    this.#hasWarned = true
    this.#system.log.warn(
      `this node keeps all rows in memory, beside their durable copy on the disk, because it cannot load the package lmdb (${problem}); ` +
        `for more data than memory, install lmdb where the program can import it; to accept this, pass rows: 'memory' to store()`,
    )
  }
}
