/** Reports the calls that stay in the outbox: in the status, to consoles and in the log. */
import { logRetry, statusParts } from '@troupe/core/internal/operations'
import type { OutboxBacklog, OutboxView } from '../../shards/views.ts'
import { type Backlog, RELAYS } from '../engine.ts'
import { Queue, type Queued } from '../queue.ts'
import type { Lease } from './lease.ts'

const SURVEY_MS = 5_000
/** A waiting call is reported after this time, which outlasts a failover. */
const STUCK_MS = 30_000

interface Count extends Queued {
  resolve(backlog: readonly Backlog[]): void
}

const counts = new WeakMap<Lease, Queue<Count>>()

/** @returns null if the engine has no outbox, or does not answer */
export async function backlogOf(lease: Lease): Promise<readonly OutboxBacklog[] | null> {
  const { engine, breakers, peers, system } = lease
  if (engine.outboxPollMs === undefined || lease.hasLapsed || breakers.problem !== null) return null
  try {
    const backlog = await count(lease)
    const relays = [...peers.census.live.values()].filter(({ offers }) => offers.includes(RELAYS))
    return backlog.map(({ space, ...calls }) => {
      const hasRelay = space !== null && relays.some(({ offers }) => offers.includes(space))
      return { ...calls, hasRelay, problem: problemOf({ ...calls, hasRelay }) }
    })
  } catch (error) {
    logRetry(system, error, { what: 'cannot count the calls in the outbox', isExpected: true })
    return null
  }
}

/** A node runs one count at a time. The callers that arrive meanwhile share the next one. */
function count(lease: Lease): Promise<readonly Backlog[]> {
  const { breakers } = lease
  const answer = async (requests: readonly Count[]): Promise<readonly Count[]> => {
    // Counting a huge backlog may time out, which must not make the node unready.
    const backlog = await breakers.scheduler.scan('backlog', () => breakers.unguarded.backlog())
    for (const { resolve } of requests) resolve(backlog)
    return []
  }
  if (!counts.has(lease)) counts.set(lease, new Queue(lease, answer))
  return new Promise((resolve, reject) => counts.get(lease)!.add({ resolve, reject }))
}

/** Counts the calls regularly, if its node is the first of the cluster that has an outbox. */
export class OutboxMonitor {
  readonly #lease: Lease
  #backlog: readonly OutboxBacklog[] = []
  /** The problems that the latest survey has found, and that are therefore logged. */
  #problems: ReadonlySet<string> = new Set()
  #nextMs = Number.NEGATIVE_INFINITY

  constructor(lease: Lease) {
    this.#lease = lease
    const read = (): OutboxView => ({ backlog: this.#backlog })
    lease.system.extension(statusParts).add({ kind: 'outbox', name: 'outbox', read })
  }

  /** Starts a survey if one is due. */
  async check(): Promise<void> {
    const { clock, peers, system, hasLapsed } = this.#lease
    if (hasLapsed || clock.now() < this.#nextMs) return
    this.#nextMs = Number.POSITIVE_INFINITY
    const isFirst = [...peers.census.live.values()].every(
      ({ uid, offers }) => uid >= system.uid || !offers.includes(RELAYS),
    )
    this.#backlog = isFirst ? ((await backlogOf(this.#lease)) ?? this.#backlog) : []
    this.#nextMs = clock.now() + SURVEY_MS
    const problems = new Set(this.#backlog.flatMap(({ problem }) => problem ?? []))
    for (const problem of problems) if (!this.#problems.has(problem)) system.log.warn(problem)
    this.#problems = problems
  }
}

/** The text has no counts, so that a lasting problem is logged once. */
function problemOf({ type, failed, waitedMs, error, hasRelay }: Omit<OutboxBacklog, 'problem'>): string | null {
  const calls = `calls in the outbox to ${JSON.stringify(type)}`
  if (failed > 0)
    return `${calls} have failed: ${JSON.stringify(error)}; retry or delete them in the table troupe_outbox`
  if (waitedMs <= STUCK_MS) return null
  return hasRelay
    ? `${calls} have waited for over ${STUCK_MS / 1_000} s; see their errors in the table troupe_outbox, and the log`
    : `${calls} are waiting, because no node with the option "outbox" runs that type; check its name, or deploy it`
}
