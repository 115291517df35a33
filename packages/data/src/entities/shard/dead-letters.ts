import { textsOf } from '@troupe/core/internal/kernel'
import type { Change } from '../../rows/operations.ts'
import type { DeadLettersView } from '../../shards/views.ts'
import { changeOfLetter, type DeadReason, type DeadWork, decodeLetter, nameOfWork } from '../format/dead-letter.ts'
import { FAILED_LETTERS, SIDE_ROWS } from '../format/row-keys.ts'
import type { ClaimedShard } from './claimed-shard.ts'
import { PAGE_ROWS, type Row } from './listings.ts'

const MAX_ERROR_LENGTH = 1_000
/** The numbers of rows for each millisecond. A claim starts in their first half, at a place that depends on its fencing token. */
const NUMBERS_PER_MS = 2_048
/** Changes within this time share one count. */
const RECOUNT_MS = 1_000

/** Makes the rows of a shard's dead letters, and counts those that no handler has refused, for the status. */
export class DeadLetters {
  /** The rows whose deletion is not saved yet. */
  readonly leaving: Set<string> = new Set()
  readonly #shard: ClaimedShard
  #lastNumber = 0
  #counted: (Omit<DeadLettersView, 'ageMs'> & { readonly atMs: number }) | null = null
  #isRecountDue = false

  /** @param rows the first page of the counted rows */
  constructor(shard: ClaimedShard, rows: readonly Row[]) {
    this.#shard = shard
    this.#count(rows)
  }

  /** The change that stores a dead letter beside an entity. Call `saved` after its write. */
  changeOf(key: string, work: DeadWork, reason: DeadReason, cause: Error): Change {
    const { type, fence } = this.#shard
    const atMs = Math.ceil(type.clock.wall())
    this.#lastNumber = Math.max(this.#lastNumber + 1, atMs * NUMBERS_PER_MS + (fence % (NUMBERS_PER_MS / 2)))
    return changeOfLetter(key, this.#lastNumber, { work, reason, error: errorTextOf(cause), atMs })
  }

  saved(changes: readonly Change[]): void {
    if (this.#isRecountDue || !changes.some(({ key }) => key.startsWith(FAILED_LETTERS))) return
    this.#isRecountDue = true
    this.#shard.after(RECOUNT_MS, () => void this.#recount())
  }

  get view(): DeadLettersView | null {
    if (this.#counted === null) return null
    const { atMs, ...counted } = this.#counted
    return { ...counted, ageMs: Math.max(0, Math.round(this.#shard.type.clock.wall() - atMs)) }
  }

  async #recount(): Promise<void> {
    const shard = this.#shard
    this.#isRecountDue = false
    const listing = { start: FAILED_LETTERS, end: SIDE_ROWS, reverse: false, limit: PAGE_ROWS }
    const list = () => shard.type.shards.list(shard.number, listing, shard.revision)
    const page = await shard.retry('count the dead letters of', list)
    if (page !== null) this.#count(page.rows)
  }

  #count(rows: readonly Row[]): void {
    const letters = rows.map(([, { value }]) => decodeLetter(value))
    const failed = letters.filter(({ reason }) => reason === 'failed')
    const [latest] = (failed.length > 0 ? failed : letters).sort((a, b) => b.atMs - a.atMs)
    if (latest === undefined) this.#counted = null
    else {
      const { work, error, atMs } = latest
      this.#counted = { count: rows.length, hasFailed: failed.length > 0, message: nameOfWork(work), error, atMs }
    }
  }
}

/** The text of an error, as rows and reports keep it. */
export function errorTextOf(error: unknown): string {
  return String(textsOf(error as Error).message).slice(0, MAX_ERROR_LENGTH)
}
