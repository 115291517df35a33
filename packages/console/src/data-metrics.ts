import type { ActorSystem } from '@troupe/core'
import { within } from '@troupe/core/internal/operations'
import type { EntitiesView, KeyspaceView, OutboxView, ReplicaGroupStatus, RequestCounts } from '@troupe/data/internal'
import type { QueueTotals, QueueView, WorkflowsView } from '@troupe/workflows/internal'
import { findQueueOverview, findRunTrouble, type PartRow, partsOf, readPart } from './parts.ts'

/** How long a keyspace may take for its status, in ms. Prometheus gives up on a scrape after 10 s. */
const STATUS_MS = 5_000

type Labels = Readonly<Record<string, string | number>>

/** One line of a metric. Those of a histogram have names of their own. */
interface Sample {
  readonly labels: Labels
  readonly value: number
  readonly suffix?: string
}

/** A keyspace that does not answer has no status. */
type Part =
  | PartRow
  | { readonly kind: 'silent'; readonly name: string }
  | { readonly kind: 'jobs'; readonly name: string; readonly status: QueueTotals }
  | { readonly kind: 'runs'; readonly name: string; readonly blocked: number }

type Definition = readonly [
  name: string,
  type: 'gauge' | 'counter' | 'histogram',
  help: string,
  samples: (part: Part, labels: Labels) => readonly Sample[],
]

const DEFINITIONS: readonly Definition[] = [
  [
    'keyspace_ready',
    'gauge',
    '1 if this node can take part in the keyspace, else 0',
    (part, labels) =>
      part.kind === 'keyspace' || part.kind === 'silent'
        ? [{ labels, value: Number(part.kind === 'keyspace' && part.status.isReady) }]
        : [],
  ],
  ofKeyspace('problem', '1 while this node has a problem, else 0', ({ problem }) =>
    Number(typeof problem === 'string'),
  ),
  ofKeyspace('missing_copies', 'Missing replicas', ({ missing }) => missing),
  ofKeyspace('moving_copies', 'Replicas that are rebalancing', ({ moving }) => moving),
  ofKeyspace('shards', 'Shards of the keyspace', ({ shards }) => shards.length),
  ofKeyspace('shards_at_risk', 'Shards that lose their quorum if one more node fails', ({ atRisk }) => atRisk),
  ofKeyspace('shards_without_majority', 'Shards without a quorum', ({ withoutMajority }) => withoutMajority),
  ofKeyspace(
    'shards_unreplicated',
    'Shards that are complete on at most one online node',
    ({ unreplicated }) => unreplicated,
  ),
  ofKeyspace('replica_lag', 'Replication lag on this node, in revisions', ({ lag }) => lag),
  ofKeyspace('disk_free_bytes', 'Free space on the disk of the keyspace', ({ disk }) => disk?.room?.freeBytes),
  ofKeyspace('disk_size_bytes', 'Size of the disk of the keyspace', ({ disk }) => disk?.room?.totalBytes),
  [
    'keyspace_sync_duration_seconds',
    'histogram',
    'Duration of disk syncs of the keyspace',
    (part, labels) => (part.kind === 'keyspace' && part.status.disk ? histogram(part.status.disk.syncs, labels) : []),
  ],
  [
    'keyspace_request_duration_seconds',
    'histogram',
    "Latency of this node's answered requests",
    ofRequests(({ durations }, labels) => histogram(durations, labels)),
  ],
  [
    'keyspace_request_failures_total',
    'counter',
    'Requests from this node that were not answered',
    ofRequests(({ failures }, labels) =>
      Object.entries(failures).map(([outcome, value]) => ({ labels: { ...labels, outcome }, value })),
    ),
  ],
  ofGroup('ready', '1 if this node is ready for the replica group, else 0', ({ whyNotReady }) =>
    Number(whyNotReady === null),
  ),
  ofGroup('problem', '1 while the replica group takes no writes, else 0', ({ problem }) => Number(problem !== null)),
  ofGroup('missing_copies', 'Missing replicas', (status) => Math.max(0, status.copies - countOf(status, 'current'))),
  ofGroup('moving_copies', 'Replicas that are catching up', (status) => countOf(status, 'catching-up')),
  ofGroup('at_risk', '1 if the replica group has no quorum after one more failure, else 0', (status) =>
    Number(2 * (countOf(status, 'current') - 1) <= status.copies),
  ),
  [
    'backup_age_seconds',
    'gauge',
    'Age of the newest scheduled backup',
    (part, labels) => (part.kind === 'backups' ? gauge(part.status.ageMs / 1_000, labels) : []),
  ],
  ofOutbox('calls', 'Calls in the outbox, by status', (backlog, labels) =>
    (['waiting', 'failed'] as const).flatMap((status) => gauge(backlog[status], { ...labels, status })),
  ),
  ofOutbox('oldest_call_seconds', 'Age of the oldest waiting call in the outbox', ({ waitedMs }, labels) =>
    gauge(waitedMs / 1_000, labels),
  ),
  ofEntities('active', 'Entities in the memory of this node', ({ active }) => active),
  ofEntities('failing', 'Entities of this node that cannot start', ({ failing }) => failing),
  ofEntities('overdue_alarms', 'Alarms that are overdue', ({ overdueAlarms }) => overdueAlarms),
  ofEntities('undelivered_messages', 'Undelivered messages between entities', ({ undelivered }) => undelivered),
  ofWorkflows('started', 'Runs that started on this node', ({ started }) => started),
  [
    'workflows_ended_total',
    'counter',
    'Runs that ended on this node',
    (part, labels) =>
      part.kind === 'workflows'
        ? (['completed', 'failed', 'cancelled'] as const).flatMap((status) =>
            gauge(part.status[status], { ...labels, status }),
          )
        : [],
  ],
  ofWorkflows(
    'blocked',
    'Times a run was found blocked; blocked runs are checked repeatedly',
    ({ blocked }) => blocked,
  ),
  [
    'workflows_blocked_runs',
    'gauge',
    'Blocked runs in the whole cluster',
    (part, labels) => (part.kind === 'runs' ? gauge(part.blocked, labels) : []),
  ],
  ofWorkflows('steps', 'Successful attempts of steps and undos', ({ steps }) => steps),
  ofWorkflows('failed_attempts', 'Failed attempts of steps and undos', ({ failedAttempts }) => failedAttempts),
  ofJobs('jobs', 'Jobs in the whole queue, by status', ({ counts }, labels) =>
    (['waiting', 'delayed', 'active', 'dead'] as const).flatMap((status) =>
      gauge(counts[status], { ...labels, status }),
    ),
  ),
  ofJobs('paused', '1 while the queue is paused, else 0', ({ isPaused, pausedUntilMs }, labels) =>
    gauge(Number(isPaused === true || pausedUntilMs !== undefined), labels),
  ),
  ofJobs('oldest_job_seconds', 'Time that the oldest waiting job has waited for a worker', ({ oldest }, labels) =>
    gauge((oldest?.waitedMs ?? 0) / 1_000, labels),
  ),
  ofQueue('workers', 'gauge', 'Workers on this node', ({ workers }, labels) => gauge(workers, labels)),
  ofQueue('attempts_total', 'counter', 'Attempts that ended on this node', ({ attempts }, labels) =>
    (['completed', 'failed'] as const).flatMap((outcome) => gauge(attempts[outcome], { ...labels, outcome })),
  ),
  ofQueue(
    'busy_seconds_total',
    'counter',
    'Total duration of the attempts that ended on this node',
    ({ attempts }, labels) => gauge(attempts.sumMs / 1_000, labels),
  ),
]

/**
 * The metrics of the status parts, in the text format of Prometheus. The histograms of prom-client take single observations only,
 * and these are counted already.
 */
export async function dataMetrics(system: ActorSystem): Promise<string> {
  const parts = await readParts(system)
  const metrics = DEFINITIONS.map(([short, type, help, samplesOf]) => {
    const name = `troupe_${short}`
    const samples = parts.flatMap((part) => samplesOf(part, { [labelOf(part)]: part.name }))
    const lines = samples.map(({ labels, value, suffix = '' }) => {
      const pairs = Object.entries(labels).map(([label, text]) => `${label}=${JSON.stringify(String(text))}`)
      return `${name}${suffix}{${pairs.join(',')}} ${value}\n`
    })
    return `\n# HELP ${name} ${help}\n# TYPE ${name} ${type}\n${lines.join('')}`
  })
  return metrics.join('')
}

function labelOf({ kind }: Part): string {
  if (kind === 'backups') return 'name'
  if (kind === 'replicas') return 'group'
  return kind === 'workflows' || kind === 'runs'
    ? 'workflow'
    : kind === 'queue' || kind === 'jobs'
      ? 'queue'
      : 'keyspace'
}

async function readParts(system: ActorSystem): Promise<readonly Part[]> {
  const parts = partsOf(system).map((part) => {
    const silent = (): Part[] => (part.kind === 'keyspace' ? [{ kind: 'silent', name: part.name }] : [])
    return within(system, STATUS_MS, readPart(part), silent).catch(silent)
  })
  const jobs = partsOf(system).map(async ({ kind, name }): Promise<Part[]> => {
    // The metrics of its entity type show why a queue does not answer.
    const status = kind === 'queue' ? await findQueueOverview(system, name, STATUS_MS) : null
    return status === null ? [] : [{ kind: 'jobs', name, status }]
  })
  const runs = partsOf(system).map(async ({ kind, name }): Promise<Part[]> => {
    const trouble = kind === 'workflows' ? await findRunTrouble(system, name, STATUS_MS) : null
    return trouble === null ? [] : [{ kind: 'runs', name, blocked: trouble.blocked.count }]
  })
  return (await Promise.all([...parts, ...jobs, ...runs])).flat()
}

function ofKeyspace(name: string, help: string, read: (status: KeyspaceView) => number | undefined): Definition {
  return [
    `keyspace_${name}`,
    'gauge',
    help,
    (part, labels) => (part.kind === 'keyspace' ? gauge(read(part.status), labels) : []),
  ]
}

function ofGroup(name: string, help: string, read: (status: ReplicaGroupStatus) => number): Definition {
  return [
    `group_${name}`,
    'gauge',
    help,
    (part, labels) => (part.kind === 'replicas' ? gauge(read(part.status), labels) : []),
  ]
}

function countOf({ replicas }: ReplicaGroupStatus, state: ReplicaGroupStatus['replicas'][number]['state']): number {
  return replicas.filter((replica) => replica.state === state).length
}

function ofEntities(name: string, help: string, read: (status: EntitiesView) => number | undefined): Definition {
  return [
    `entities_${name}`,
    'gauge',
    help,
    (part, labels) => (part.kind === 'entities' ? gauge(read(part.status), labels) : []),
  ]
}

function ofOutbox(
  name: string,
  help: string,
  read: (backlog: OutboxView['backlog'][number], labels: Labels) => readonly Sample[],
): Definition {
  return [
    `outbox_${name}`,
    'gauge',
    help,
    (part) => (part.kind === 'outbox' ? part.status.backlog.flatMap((one) => read(one, { type: one.type })) : []),
  ]
}

function ofWorkflows(name: string, help: string, read: (status: WorkflowsView) => number): Definition {
  return [
    `workflows_${name}_total`,
    'counter',
    help,
    (part, labels) => (part.kind === 'workflows' ? gauge(read(part.status), labels) : []),
  ]
}

function ofJobs(
  name: string,
  help: string,
  read: (status: QueueTotals, labels: Labels) => readonly Sample[],
): Definition {
  return [`queue_${name}`, 'gauge', help, (part, labels) => (part.kind === 'jobs' ? read(part.status, labels) : [])]
}

function ofQueue(
  name: string,
  type: Definition[1],
  help: string,
  read: (status: QueueView, labels: Labels) => readonly Sample[],
): Definition {
  return [`queue_${name}`, type, help, (part, labels) => (part.kind === 'queue' ? read(part.status, labels) : [])]
}

function ofRequests(samplesOf: (counts: RequestCounts, labels: Labels) => readonly Sample[]): Definition[3] {
  return (part, labels) =>
    Object.entries<RequestCounts>(
      part.kind === 'keyspace' || part.kind === 'entities' ? (part.status.requests ?? {}) : {},
    ).flatMap(([kind, counts]) => samplesOf(counts, { ...labels, kind }))
}

function gauge(value: number | undefined, labels: Labels): readonly Sample[] {
  return value === undefined ? [] : [{ labels, value }]
}

function histogram({ boundsMs, counts, sumMs }: RequestCounts['durations'], labels: Labels): readonly Sample[] {
  let total = 0
  const buckets = counts.map((count, i): Sample => {
    total += count
    return {
      labels: { le: i < boundsMs.length ? boundsMs[i]! / 1_000 : '+Inf', ...labels },
      value: total,
      suffix: '_bucket',
    }
  })
  return [...buckets, { labels, value: sumMs / 1_000, suffix: '_sum' }, { labels, value: total, suffix: '_count' }]
}
