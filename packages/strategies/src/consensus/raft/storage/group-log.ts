import { bytesOf, type Entry } from '../core/raft-log.ts'
import { LogContent, type LogStep, type SmallSnapshot } from './log-step.ts'

/** Consecutive entries that lie in one file, up to those of the next run. */
export interface Run {
  readonly from: number
  readonly file: number
}

/** A step without entries. */
const STEP_BYTES = 100

/** The log of one group in memory, and which files have it. The entries are those of the member, so they take no space twice. */
export class GroupLog {
  readonly content: LogContent
  /** In the order of the entries. Copied ones are in later files than those that follow them. */
  readonly #runs: Run[]
  /** The file of the latest step, which has the term and the vote. */
  #hardFile: number
  /** The latest snapshot that lies in the log; null if a newer one has a file of its own. */
  saved: SmallSnapshot | null
  #savedFile: number

  constructor(
    content: LogContent = new LogContent(),
    runs: Run[] = [],
    hardFile: number = Infinity,
    saved: SmallSnapshot | null = null,
    savedFile: number = Infinity,
  ) {
    this.content = content
    this.#runs = runs
    this.#hardFile = hardFile
    this.saved = saved
    this.#savedFile = savedFile
  }

  /** About the size of what it needs on the disk. */
  get sizeBytes(): number {
    let bytes = this.content.sizeBytes
    for (const piece of this.saved?.state ?? []) bytes += piece.length
    return bytes
  }

  /** The number of the oldest file that it needs. */
  get oldestFile(): number {
    let oldest = this.saved === null ? this.#hardFile : Math.min(this.#hardFile, this.#savedFile)
    for (const { file } of this.#runs) oldest = Math.min(oldest, file)
    return oldest
  }

  /** About the size of what it needs from one file. */
  bytesIn(file: number): number {
    if (this.oldestFile > file) return 0
    const { base, entries, last } = this.content
    let bytes = STEP_BYTES
    if (this.#savedFile === file) for (const piece of this.saved?.state ?? []) bytes += piece.length
    for (const [i, run] of this.#runs.entries()) {
      if (run.file !== file) continue
      const end = (this.#runs[i + 1]?.from ?? last.index + 1) - base.index - 1
      bytes += bytesOf(entries.slice(Math.max(0, run.from - base.index - 1), end))
    }
    return bytes
  }

  /** A step was written to `file`. */
  written(step: LogStep, file: number): void {
    this.#hardFile = file
    if (step.saved !== undefined) {
      this.saved = step.saved
      this.#savedFile = file
    }
    if (step.kind === 'copy') return void this.#moved(step.entries, file)
    this.content.take(step)
    const runs = this.#runs
    if (step.kind === 'reset') runs.length = 0
    const [first] = step.entries
    if (first === undefined) return
    while (runs.length > 0 && runs.at(-1)!.from >= first.index) runs.pop()
    if (runs.at(-1)?.file !== file) runs.push({ from: first.index, file })
  }

  #moved(entries: readonly Entry[], file: number): void {
    if (entries.length === 0) return
    const from = entries[0]!.index
    const next = entries.at(-1)!.index + 1
    const i = this.#runs.findLastIndex((run) => run.from <= from)
    const end = this.#runs[i + 1]?.from ?? this.content.last.index + 1
    const rest = next < end ? [{ from: next, file: this.#runs[i]!.file }] : []
    this.#runs.splice(i, 1, { from, file }, ...rest)
  }

  /** The steps that it still needs from `file`, the oldest one, at most `maxBytes` of them; null if it needs none. */
  copyFrom(file: number, group: string, maxBytes: number): LogStep | null {
    if (this.oldestFile > file) return null
    const { hard, base, entries, last } = this.content
    const saved = this.saved !== null && this.#savedFile === file ? this.saved : undefined
    const i = this.#runs.findIndex((run) => run.file === file)
    if (i === -1) return { group, kind: 'copy', hard, previous: last, entries: [], saved }
    const at = Math.max(0, this.#runs[i]!.from - base.index - 1)
    const end = (this.#runs[i + 1]?.from ?? last.index + 1) - base.index - 1
    let next = at
    for (let bytes = 0; next < end && bytes < maxBytes; next++) bytes += entries[next]!.data.length
    const previous = this.content.before(base.index + 1 + at)
    return { group, kind: 'copy', hard, previous, entries: entries.slice(at, next), saved }
  }

  compact(index: number): void {
    this.content.compact(index)
    const { base, entries } = this.content
    const isGone = (next: Run | undefined): boolean =>
      next === undefined ? entries.length === 0 : next.from <= base.index + 1
    while (this.#runs.length > 0 && isGone(this.#runs[1])) this.#runs.shift()
  }
}
