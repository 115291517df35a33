import type { ActorSystem } from '@troupe/core'
import { logRetry, type StatusPart, statusParts, within } from '@troupe/core/internal/operations'
import type {
  BackupsView,
  DroppedView,
  EntitiesView,
  KeyspaceView,
  OutboxView,
  ReplicaGroupStatus,
} from '@troupe/data/internal'
import type { QueueOverview, QueueView, RunTrouble, WorkflowsView } from '@troupe/workflows/internal'
import type { Fault } from './health/fault.ts'
import { troubleOf } from './health/work-faults.ts'

/** The certificate of a node. The times are by the wall clock. */
export interface CertificateView {
  readonly fromMs: number
  readonly untilMs: number
  readonly nowMs: number
}

/** The view of each kind of part. */
interface Views {
  readonly keyspace: KeyspaceView
  readonly entities: EntitiesView
  readonly workflows: WorkflowsView
  readonly queue: QueueView
  readonly backups: BackupsView
  readonly dropped: DroppedView
  readonly outbox: OutboxView
  readonly replicas: ReplicaGroupStatus
  readonly certificate: CertificateView
  readonly faults: { readonly faults: readonly Fault[]; readonly removalRefusal: string | null }
}

/** A part of a kind that the console can show. */
export type KnownPart = { readonly [Kind in keyof Views]: StatusPart<Kind, Views[Kind]> }[keyof Views]

/** The status of a part at one moment. */
export type PartRow = {
  readonly [Kind in keyof Views]: {
    readonly kind: Kind
    readonly name: string
    readonly status: Views[Kind]
  }
}[keyof Views]

export function partsOf(system: ActorSystem): readonly KnownPart[] {
  // The registry is internal, so only the packages of these views add parts.
  return [...system.extension(statusParts)] as KnownPart[]
}

export async function readPart(part: KnownPart): Promise<PartRow> {
  // The compiler does not see that the kind and the status belong together.
  return { kind: part.kind, name: part.name, status: await part.read() } as PartRow
}

/** The blocked and failing runs of a workflow of this node, in the whole cluster. @returns null if a shard does not answer in time */
export async function findRunTrouble(
  system: ActorSystem,
  workflow: string,
  timeoutMs: number,
): Promise<RunTrouble | null> {
  const part = partsOf(system).find(({ kind, name }) => kind === 'workflows' && name === workflow)
  if (part?.inspect === undefined) return troubleOf(0)
  const trouble = part.inspect({ show: 'trouble' }, timeoutMs) as Promise<RunTrouble>
  // The faults of its keyspace name the cause.
  return within(system, timeoutMs, trouble, () => null).catch((error: unknown) => {
    logRetry(system, error, { what: `cannot count the blocked runs of workflow "${workflow}"`, isExpected: true })
    return null
  })
}

/** The jobs of a queue of this node, in the whole cluster. @returns null if a partition does not answer in time */
export async function findQueueOverview(
  system: ActorSystem,
  queue: string,
  timeoutMs: number,
): Promise<QueueOverview | null> {
  const part = partsOf(system).find(({ kind, name }) => kind === 'queue' && name === queue)
  if (part?.inspect === undefined) return null
  const overview = part.inspect({ show: 'overview' }, timeoutMs) as Promise<QueueOverview>
  return overview.catch((error: unknown) => {
    logRetry(system, error, { what: `cannot count the jobs of queue "${queue}"`, isExpected: true })
    return null
  })
}
