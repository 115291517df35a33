/*
 * The release of a cluster is the lowest one of all its data nodes, like the cluster version of CockroachDB. The store raises it
 * once, and from then on refuses older nodes. Only then may a node use the formats of the new release.
 *
 * An engine stores it once. The embedded store has no group above its keyspaces, so each shard map stores it.
 */
import { type ActorSystem, type Extension, extension } from '@troupe/core'
import type { ReleaseStatus } from './status.ts'
import { CURRENT, FORMATS, type Format, releaseName, rollbackFrom } from './versions.ts'

/** Neither number ever decreases, and `enabled <= required`. */
export interface StoredRelease {
  /** The store refuses the nodes of earlier releases. */
  readonly required: number
  /** No node of an earlier release can get at the data any more. */
  readonly enabled: number
}

/** The release as one keyspace or entity type of this node sees it. */
export interface ReleaseReport {
  /** Null until this node has read it. */
  readonly stored: StoredRelease | null
  /** The names of the nodes that are not known to accept `CURRENT`. Empty once it is required. */
  readonly waitingFor: readonly string[]
  /** Whether its folder is unread, and may name further nodes. */
  readonly isLoading?: boolean
}

/** Knows the release of this node's cluster, for both stores. */
export class ClusterRelease {
  /** The option `keepRelease`. */
  kept: number = CURRENT
  readonly #system: ActorSystem
  /** By keyspace. */
  readonly #reports = new Map<string, ReleaseReport>()
  /** The keyspaces that wait for a node, and those that load. Each host asks on each tick, so the answer must not visit all reports. */
  readonly #waiting = new Set<string>()
  readonly #loading = new Set<string>()
  #required: number | null = null

  constructor(system: ActorSystem) {
    this.#system = system
  }

  /**
   * Whether this node may store or send a format. The nodes learn that at different moments, so a replicated state machine must not
   * ask: the node that proposes the operation does.
   *
   * @param keyspace the keyspace or entity type that gets the format. Default: all that this node has joined
   */
  allows(format: Format, keyspace?: string): boolean {
    const reports = keyspace === undefined ? [...this.#reports.values()] : [this.#reports.get(keyspace)]
    return reports.length > 0 && reports.every((report) => (report?.stored?.enabled ?? 0) >= FORMATS[format])
  }

  /** The highest release that any keyspace requires; null until this node has read one. */
  get required(): number | null {
    return this.#required
  }

  /** The highest release to which this node agrees. `keepRelease` cannot stop a raise that has begun. */
  get accepted(): number {
    return Math.max(this.kept, this.#required ?? 0)
  }

  /** The names of the nodes for which any keyspace waits. */
  get waitingFor(): readonly string[] {
    return [...new Set([...this.#reports.values()].flatMap(({ waitingFor }) => waitingFor))].sort()
  }

  get isWaiting(): boolean {
    return this.#waiting.size > 0
  }

  get isLoading(): boolean {
    return this.#loading.size > 0
  }

  get status(): ReleaseStatus | null {
    if (this.#required === null) return null
    const rollbackTo = rollbackFrom(this.#required)
    const rollback = rollbackTo === null ? { canRollBack: false } : { canRollBack: true, rollbackTo }
    return { name: releaseName(this.#required), ...rollback, waitingFor: this.waitingFor }
  }

  /** Call it when the host of a keyspace has stopped. */
  forget(keyspace: string): void {
    this.#reports.delete(keyspace)
    this.#waiting.delete(keyspace)
    this.#loading.delete(keyspace)
  }

  /** Call it when this node joins a keyspace, and whenever the report may have changed. */
  report(keyspace: string, report: ReleaseReport): void {
    const isSame = this.#reports.get(keyspace)?.stored?.required === report.stored?.required
    this.#reports.set(keyspace, report)
    if (report.waitingFor.length > 0) this.#waiting.add(keyspace)
    else this.#waiting.delete(keyspace)
    if (report.isLoading === true) this.#loading.add(keyspace)
    else this.#loading.delete(keyspace)
    if (isSame) return
    const before = this.#required
    const all = [...this.#reports.values()].flatMap(({ stored }) => stored?.required ?? [])
    this.#required = all.length === 0 ? null : Math.max(...all)
    if (this.#required !== CURRENT || before === CURRENT) return
    const what = `the cluster has release ${releaseName(CURRENT)}, and refuses older nodes`
    if (this.kept < CURRENT)
      this.#system.log.warn(
        `"keepRelease" has no effect: ${what}; to roll back, restore a backup from before the update`,
      )
    else if (before !== null) this.#system.log.info(what)
  }
}

export const clusterRelease: Extension<ClusterRelease> = /* @__PURE__ */ extension(
  'cluster-release',
  (system) => new ClusterRelease(system),
)
