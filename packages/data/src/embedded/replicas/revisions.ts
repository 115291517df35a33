import type { Clock } from '@troupe/core'
import type { RowsMachine } from '../../rows/machine/machine.ts'

/** The revision that a replica had this long ago. Every later change has a higher revision. */
type Mark = readonly [ageMs: number, revision: number]

/** The past revisions of a replica, from which a watcher picks one that is older than its call. */
export interface Marks {
  /** The newest first, with growing gaps. */
  readonly applied: readonly Mark[]
  /** The revision that it loaded from its disk, dated to the start of its node; null for a new replica. */
  readonly loaded: Mark | null
}

/** The revisions of the marks that are older than an age; null where there is none. @param isOwn whether this node's replica sent them */
export function revisionsBefore(
  { applied, loaded }: Marks,
  ageMs: number,
  isOwn: boolean,
): { readonly applied: number | null; readonly loaded: number | null } {
  const isOlder = ([markMs]: Mark): boolean => markMs > ageMs
  const revisionOf = ([, revision]: Mark): number => revision
  return {
    applied: applied.filter(isOlder).map(revisionOf).at(0) ?? null,
    // The log of this node was written before this node started, and so before any call.
    loaded: loaded !== null && (isOwn || isOlder(loaded)) ? revisionOf(loaded) : null,
  }
}

interface Replica {
  /** Null until it has changed. */
  machine: RowsMachine | null
  /** The times of its changes, oldest first, and the revisions after them. */
  timesMs: number[]
  revisions: number[]
  loaded: number | null
  /** The time at which its shard was merged into another one; null while the replica runs. */
  mergedMs: number | null
}

/** At this number, every second mark of the older half is dropped. */
const MAX_MARKS = 256
/** The changes of a merged shard stay in memory for this time. */
const MERGED_KEPT_MS = 10 * 60_000

/** The revisions of the replicas of one keyspace on this node over time, by shard. */
export class Revisions {
  /** Whether the replica of a shard has all changes except the very latest. The host sets it. */
  isCurrent: (shard: number) => boolean = () => false
  readonly #clock: Clock
  readonly #startMs: number
  readonly #replicas = new Map<number, Replica>()

  constructor(clock: Clock) {
    this.#clock = clock
    this.#startMs = clock.now()
  }

  /** Called when a new replica starts. The revisions of an earlier replica may differ from its group's. */
  started(shard: number): void {
    this.#replicas.set(shard, { machine: null, timesMs: [], revisions: [], loaded: null, mergedMs: null })
  }

  changed(shard: number, machine: RowsMachine, revision: number): void {
    const replica = this.#replicas.get(shard)
    if (replica === undefined) return
    replica.machine = machine
    replica.revisions.push(revision)
    if (replica.timesMs.push(this.#clock.now()) <= MAX_MARKS) return
    const isKept = (_: number, i: number): boolean => i % 2 === 0 || i > MAX_MARKS / 2
    replica.timesMs = replica.timesMs.filter(isKept)
    replica.revisions = replica.revisions.filter(isKept)
  }

  /** Called when a replica has replayed the log on its disk. These changes were made before the node started. */
  loaded(shard: number, revision: number): void {
    const replica = this.#replicas.get(shard)
    if (replica === undefined) return
    const later = replica.revisions.findIndex((one) => one > revision)
    replica.loaded = revision
    for (const list of [replica.timesMs, replica.revisions]) list.splice(0, later === -1 ? Infinity : later)
  }

  ended(shard: number): void {
    const replica = this.#replicas.get(shard)
    if (replica?.machine?.ownsNothing === true) replica.mergedMs = this.#clock.now()
    else this.#replicas.delete(shard)
  }

  /** Call it periodically. */
  dropOld(): void {
    const oldMs = this.#clock.now() - MERGED_KEPT_MS
    for (const [shard, { mergedMs }] of this.#replicas)
      if (mergedMs !== null && mergedMs < oldMs) this.#replicas.delete(shard)
  }

  /** The revisions of the running replicas. */
  get latest(): readonly (readonly [shard: number, revision: number])[] {
    return [...this.#replicas].flatMap(([shard, { revisions, loaded, mergedMs }]) =>
      mergedMs === null ? [[shard, revisions.at(-1) ?? loaded ?? 0] as const] : [],
    )
  }

  /** The revisions of the replicas that are up to date. */
  get current(): ReadonlyMap<number, number> {
    return new Map(this.latest.filter(([shard]) => this.isCurrent(shard)))
  }

  /** @param ageMs newer marks are omitted @returns null without a replica */
  marks(shard: number, ageMs: number): Marks | null {
    const replica = this.#replicas.get(shard)
    if (replica === undefined) return null
    const { timesMs, revisions, loaded } = replica
    const nowMs = this.#clock.now()
    const newest = timesMs.findLastIndex((atMs) => nowMs - atMs >= ageMs)
    const places = new Set([0, 1, 2, 4, 8, 16, 32, 64, 128, MAX_MARKS].map((back) => Math.max(0, newest - back)))
    const applied = newest === -1 ? [] : [...places].map((i): Mark => [nowMs - timesMs[i]!, revisions[i]!])
    return { applied, loaded: loaded === null ? null : [nowMs - this.#startMs, loaded] }
  }

  /** The state of a shard that was merged into another one. It has no rows, but all of its last changes. */
  merged(shard: number): RowsMachine | null {
    const replica = this.#replicas.get(shard)
    return replica === undefined || replica.mergedMs === null ? null : replica.machine
  }

  /** The shard that gave up a span in a transfer, and its revision then; null if no local replica remembers it. */
  sourceOf(transfer: number): { readonly shard: number; readonly revision: number } | null {
    for (const [shard, { machine }] of this.#replicas) {
      const revision = machine?.history.givenAt(transfer)
      if (revision !== undefined) return { shard, revision }
    }
    return null
  }
}
