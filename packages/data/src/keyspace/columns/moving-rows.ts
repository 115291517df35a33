import type { Clock, Ref } from '@troupe/core'
import { KeyspaceLimitError, RevisionConflictError } from '../../rows/errors.ts'
import type { KeyspaceMessages, Versioned } from '../../rows/keyspace-messages.ts'
import { type Cell, cellKey, type Place, placeKey, type RowCell } from './cells.ts'
import { StoredValues, unlessConflict } from './stored-values.ts'

/** The timeout of background cleanup. */
const CLEANUP_MS = 5_000
/** A placeholder cell can be deleted after this time, because no request takes that long. */
const EXPECTING_MS = 3_600_000

/** A row that is about to be stored. */
export interface NewRow {
  /** The encoded row. Absent to delete the row. */
  readonly row?: Uint8Array
  readonly expiresAtMs?: number
}

export interface CurrentRow {
  readonly row: Uint8Array
  readonly revision: number
}

export interface BatchedChange extends NewRow {
  readonly key: string
  /** The hash of the new value of the column; null to delete the row. */
  readonly at: string | null
  readonly revision?: number | undefined
}

/** The directory entry and the cell of a row, both read while the entry did not change. */
interface RowView {
  readonly place: Versioned<Place>
  readonly cell: Versioned<Cell> | undefined
}

/**
 * Accesses rows that are partitioned by the hash of a column value. An instance serves one request.
 *
 * Each row is in a cell, and the directory has the location of its key. A change that keeps the location replaces the cell. Any
 * other change takes these steps, each conditional on the revisions that were read before:
 *
 * 1. The current cell is marked as leaving, and the new cell as expecting.
 * 2. The directory gets the new location, with the changed row as its `arrival`. This is the commit point.
 * 3. The new cell gets the row, the old cell is deleted, and then the arrival is deleted.
 *
 * So an unmarked cell always has the current row, and a reader that finds a mark consults the directory. After a crash, the next
 * change of the row completes the remaining steps.
 */
export class MovingRows {
  readonly #rows: Ref<KeyspaceMessages<unknown>>
  readonly #clock: Clock
  readonly #values: StoredValues

  constructor(rows: Ref<KeyspaceMessages<unknown>>, clock: Clock, timeoutMs: number) {
    this.#rows = rows
    this.#clock = clock
    this.#values = new StoredValues(rows, clock, timeoutMs)
  }

  // Requests

  /** @param known the directory entry, if the caller has just read it */
  async get(key: string, known?: Versioned<Place>): Promise<CurrentRow | undefined> {
    for (let place = known; ; place = undefined) {
      place ??= await this.#placeOf(key)
      if (place === undefined) return undefined
      const cell = await this.#cellOf(place.value.at, key)
      if (isSettled(cell)) return rowOf(cell)
      if (!(await this.#isCurrent(key, place))) continue
      const row = this.#currentRow({ place, cell })
      if (row === undefined) this.#clear(key, { place, cell })
      return row
    }
  }

  /** @returns the new revision @throws {RevisionConflictError} */
  async put(key: string, at: string, next: NewRow, expected?: number): Promise<number> {
    for (;;) {
      const cell = await this.#cellOf(at, key)
      // An arrival needs its cell until the directory has dropped the arrival, so the cell must not expire earlier.
      if (isSettled(cell) && (next.expiresAtMs === undefined || !(await this.#isArriving(key)))) {
        checkRevision(key, rowOf(cell), expected)
        const conditions = { revision: cell.revision, expiresAtMs: next.expiresAtMs }
        const revision = await this.#values.swap(cellKey(at, key), next, conditions)
        if (revision !== null) return revision
        continue
      }
      const view = await this.#read(key)
      checkRevision(key, view && this.#currentRow(view), expected)
      const revision = await this.#change(key, view, at, next, cell)
      if (revision !== null) return revision
    }
  }

  /** @returns whether the row existed @throws {RevisionConflictError} */
  async delete(key: string, expected?: number): Promise<boolean> {
    for (;;) {
      const view = await this.#read(key)
      const row = view && this.#currentRow(view)
      checkRevision(key, row, expected)
      if (view === undefined) return false
      const { place, cell } = view
      if (row === undefined) {
        this.#clear(key, view)
        return false
      }
      if (isSettled(cell) && place.value.arrival === undefined) {
        const isDone = await this.#values.remove(cellKey(place.value.at, key), { revision: cell.revision })
        if (isDone === null) continue
        this.#forget(key, place, cell)
        return true
      }
      if ((await this.#change(key, view, place.value.at, {})) !== null) return true
    }
  }

  /**
   * Changes several rows atomically. The rows must exist and keep their locations.
   *
   * @returns the new revision @throws {RevisionConflictError | KeyspaceLimitError}
   */
  async batch(changes: readonly BatchedChange[]): Promise<number> {
    for (;;) {
      const views = await Promise.all(changes.map(({ key }) => this.#read(key)))
      const settled = views.map((view, i) => this.#settledCell(changes[i]!, view))
      const moving = settled.indexOf(null)
      if (moving !== -1) {
        // Write the row back into its cell.
        const view = views[moving]!
        await this.#change(changes[moving]!.key, view, view.place.value.at, view.cell!.value as RowCell)
        continue
      }
      const requests = changes.map(({ key, at, row, expiresAtMs }, i) => {
        const common = { key: cellKey(views[i]!.place.value.at, key), revision: settled[i]!.revision }
        if (at === null) return common
        const ttlMs = expiresAtMs === undefined ? {} : { ttlMs: Math.max(0, expiresAtMs - this.#clock.wall()) }
        return { ...common, value: { row, ...(expiresAtMs !== undefined && { expiresAtMs }) }, ...ttlMs }
      })
      const revision = await unlessConflict(this.#values.batch(requests))
      if (revision === null) continue
      for (const [i, { key, at }] of changes.entries()) if (at === null) this.#forget(key, views[i]!.place, settled[i]!)
      return revision
    }
  }

  /** @returns null if the row is being moved */
  #settledCell({ key, at, revision }: BatchedChange, view: RowView | undefined): Versioned<RowCell> | null {
    const row = view && this.#currentRow(view)
    checkRevision(key, row, revision)
    if (view === undefined || row === undefined || (at !== null && at !== view.place.value.at))
      throw new KeyspaceLimitError(
        'batch',
        `a batch cannot insert "${key}" or change its partition column in a keyspace with ByColumn; use put()`,
      )
    return isSettled(view.cell) && view.place.value.arrival === undefined ? view.cell : null
  }

  // Moves

  /**
   * @param cell the current cell at the new location, if the location changes
   * @returns the new revision; null if the row has changed since it was read, or was being moved
   */
  async #change(
    key: string,
    view: RowView | undefined,
    at: string,
    next: NewRow,
    cell?: Versioned<Cell>,
  ): Promise<number | null> {
    if (view?.place.value.arrival !== undefined) {
      await this.settle(key, view.place)
      return null
    }
    const { row, expiresAtMs } = next
    const old = view?.place.value.at
    const [left, entered] = await Promise.all([
      view && this.#leave(key, view),
      at === old ? 0 : this.#expect(at, key, cell),
    ])
    if (left === null || entered === null) return null
    const place: Place = {
      at,
      arrival: {
        ...(row !== undefined && { row }),
        ...(expiresAtMs !== undefined && { expiresAtMs }),
        ...(old !== undefined && old !== at && { from: { at: old, revision: left! } }),
      },
    }
    const conditions = { revision: view?.place.revision ?? 0, above: Math.max(left ?? 0, entered) }
    const revision = await this.#values.swap(placeKey(key), place, conditions)
    if (revision !== null) this.#later((rows) => rows.settle(key, { value: place, revision }))
    return revision
  }

  /** Marks the cell of a row that may leave. @returns the cell's revision; null after a concurrent change */
  async #leave(key: string, { place, cell }: RowView): Promise<number | null> {
    const at = cellKey(place.value.at, key)
    if (!isRow(cell)) return this.#values.swap(at, { sinceMs: this.#clock.wall() }, { revision: cell?.revision ?? 0 })
    if (cell.value.isLeaving) return cell.revision
    const marked: RowCell = { ...cell.value, revision: rowOf(cell).revision, isLeaving: true }
    return this.#values.swap(at, marked, { revision: cell.revision })
  }

  /** Marks the cell where a row may arrive. @returns the cell's revision; null if it has a row, or after a concurrent change */
  async #expect(at: string, key: string, cell: Versioned<Cell> | undefined): Promise<number | null> {
    if (isRow(cell)) return null
    return this.#values.swap(cellKey(at, key), { sinceMs: this.#clock.wall() }, { revision: cell?.revision ?? 0 })
  }

  /** Writes an arrived row into its cell. */
  async settle(key: string, place: Versioned<Place>): Promise<void> {
    const { at, arrival = {} } = place.value
    const { row, expiresAtMs, from } = arrival
    for (;;) {
      const cell = await this.#cellOf(at, key)
      // Another request has completed the move, and the row may have been deleted since.
      if (cell === undefined || isSettled(cell)) break
      if (!(await this.#isCurrent(key, place))) return
      const isOver = row === undefined || this.#isExpired(arrival)
      const settled = { row, revision: place.revision, ...(expiresAtMs !== undefined && { expiresAtMs }) }
      const conditions = { revision: cell.revision, above: place.revision }
      const isDone = isOver
        ? await this.#values.remove(cellKey(at, key), conditions)
        : await this.#values.swap(cellKey(at, key), settled, { ...conditions, expiresAtMs })
      if (isDone !== null) break
    }
    if (from !== undefined) await this.#values.remove(cellKey(from.at, key), { revision: from.revision })
    if (row === undefined) await this.#values.remove(placeKey(key), { revision: place.revision })
    else await this.#values.swap(placeKey(key), { at }, { revision: place.revision })
  }

  /** Deletes the directory entry of a row whose cell was just deleted. Later revisions of the key must be higher. */
  #forget(key: string, { revision }: Versioned<Place>, cell: Versioned<Cell>): void {
    this.#later((rows) => rows.#values.remove(placeKey(key), { revision, above: cell.revision }))
  }

  /** Deletes the directory entry of an expired row. */
  #clear(key: string, view: RowView): void {
    this.#later((rows) => rows.#change(key, view, view.place.value.at, {}))
  }

  /** Deletes an abandoned placeholder cell. */
  clean(key: string, at: string, { value, revision }: Versioned<Cell>): void {
    if ('row' in value || this.#clock.wall() - value.sinceMs < EXPECTING_MS) return
    this.#later(async (rows) => {
      const place = await rows.#placeOf(key)
      if (place?.value.at !== at) await rows.#values.remove(cellKey(at, key), { revision })
    })
  }

  /** Runs cleanup in the background. If it fails, the next change of the row completes it. */
  #later(work: (rows: MovingRows) => Promise<unknown>): void {
    work(new MovingRows(this.#rows, this.#clock, CLEANUP_MS)).catch(() => {})
  }

  // Reads

  async #read(key: string): Promise<RowView | undefined> {
    for (;;) {
      const place = await this.#placeOf(key)
      if (place === undefined) return undefined
      const cell = await this.#cellOf(place.value.at, key)
      if (await this.#isCurrent(key, place)) return { place, cell }
    }
  }

  #currentRow({ place, cell }: RowView): CurrentRow | undefined {
    if (cell === undefined) return undefined
    if (isSettled(cell)) return rowOf(cell)
    const { arrival } = place.value
    if (arrival === undefined) return isRow(cell) && !this.#isExpired(cell.value) ? rowOf(cell) : undefined
    if (arrival.row === undefined || this.#isExpired(arrival)) return undefined
    return { row: arrival.row, revision: place.revision }
  }

  #isExpired({ expiresAtMs }: NewRow): boolean {
    return expiresAtMs !== undefined && expiresAtMs <= this.#clock.wall()
  }

  #placeOf(key: string): Promise<Versioned<Place> | undefined> {
    return this.#values.get(placeKey(key))
  }

  #cellOf(at: string, key: string): Promise<Versioned<Cell> | undefined> {
    return this.#values.get(cellKey(at, key))
  }

  async #isCurrent(key: string, { revision }: Versioned<Place>): Promise<boolean> {
    return (await this.#placeOf(key))?.revision === revision
  }

  async #isArriving(key: string): Promise<boolean> {
    return (await this.#placeOf(key))?.value.arrival !== undefined
  }
}

function isRow(cell: Versioned<Cell> | undefined): cell is Versioned<RowCell> {
  return cell !== undefined && 'row' in cell.value
}

/** Whether the cell certainly has the current row. */
export function isSettled(cell: Versioned<Cell> | undefined): cell is Versioned<RowCell> {
  return isRow(cell) && cell.value.isLeaving !== true
}

export function rowOf({ value, revision }: Versioned<RowCell>): CurrentRow {
  return { row: value.row, revision: value.revision ?? revision }
}

/** @throws {RevisionConflictError} */
function checkRevision(key: string, row: CurrentRow | undefined, expected: number | undefined): void {
  const current = row?.revision ?? 0
  if (expected !== undefined && current !== expected) throw new RevisionConflictError(key, current)
}
