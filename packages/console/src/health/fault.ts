/** Something that an operator should know about a cluster. `troupe status`, the metrics and the dashboard show the same list. */
export interface Fault {
  /**
   * - `critical`: requests fail now, or acknowledged writes are lost.
   * - `warning`: the cluster serves, but has lost redundancy, or some of its work is stuck.
   * - `notice`: it may be intended, and the cluster counts as healthy.
   */
  readonly severity: Severity
  readonly kind: FaultKind
  /** The name of the node, keyspace, entity type, workflow, queue or backup schedule. */
  readonly subject: string
  /** The cause, as a sentence that names the subject. It may contain text of users. */
  readonly cause: string
  /** The next step for an operator. */
  readonly remedy: string
}

export type Severity = 'critical' | 'warning' | 'notice'

export type FaultKind =
  | 'node-unreachable'
  | 'node-not-ready'
  | 'node-problem'
  | 'link-broken'
  | 'certificate-expiry'
  | 'certificate-refused'
  | 'keyspace-not-ready'
  | 'no-quorum'
  | 'data-lost'
  | 'files-set-aside'
  | 'replicas-missing'
  | 'single-replica'
  | 'move-stuck'
  | 'overloaded'
  | 'requests-failing'
  | 'entities-failing'
  | 'handler-missing'
  | 'handler-failing'
  | 'suspect'
  | 'hot-key'
  | 'runs-blocked'
  | 'runs-failing'
  | 'no-worker'
  | 'dead-letters'
  | 'backups-failing'
  | 'type-dropped'
  | 'type-lost'
  | 'outbox-stuck'
  | 'mixed-rehearsal'
  | 'files-lost'
  | 'files-endangered'

/** The most severe first. */
export const SEVERITIES: readonly Severity[] = ['critical', 'warning', 'notice']

const INSTRUCTION =
  /; (?=(?:add|check|delete|deploy|fix|free|give|if|raise|restart|restore|retry|run|see|set|start|update|use)\b)/

/**
 * Separates the way out from a problem. Nodes report a problem as the line that they log, in which it follows a semicolon.
 *
 * @param otherwise the remedy of a problem that names none
 */
export function explained(problem: string, otherwise: string): Pick<Fault, 'cause' | 'remedy'> {
  const at = problem.search(INSTRUCTION)
  return at === -1
    ? { cause: problem, remedy: otherwise }
    : { cause: problem.slice(0, at), remedy: problem.slice(at + '; '.length) }
}

/** As `1 shard` or `2 shards`. */
export function counted(count: number, noun: string): string {
  return `${count} ${noun}${count === 1 ? '' : 's'}`
}
