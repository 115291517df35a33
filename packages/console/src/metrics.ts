import type { ActorSystem } from '@troupe/core'
import { internalsOf } from '@troupe/core/internal/operations'
import { Counter, collectDefaultMetrics, Gauge, Registry } from 'prom-client'
import { type Fault, SEVERITIES } from './health/fault.ts'

/** Mailboxes that are counted by kind of actor, the fullest first. */
const MAX_MAILBOXES = 1_000

/**
 * Metrics of a node for Prometheus. They are read from the system when Prometheus asks, and cost nothing in between.
 *
 * @param refusals the numbers of refused connections, by code
 */
export function metricsOf(system: ActorSystem, refusals: ReadonlyMap<string, number>): Registry {
  const registry = new Registry()
  const registers = [registry]
  collectDefaultMetrics({ register: registry })
  // Their names are those of counters, which they are not. `promtool check metrics` rejects them.
  for (const what of ['handles', 'requests', 'resources']) registry.removeSingleMetric(`nodejs_active_${what}_total`)

  const gauge = (name: string, help: string, read: () => number): void => {
    new Gauge({
      name,
      help,
      registers,
      collect() {
        this.set(read())
      },
    })
  }
  const counter = (name: string, help: string, read: () => number): void => {
    new Counter({
      name,
      help,
      registers,
      collect() {
        this.reset()
        this.inc(read())
      },
    })
  }

  gauge('troupe_actors', 'Running actors', () => system.stats().actors)
  counter('troupe_actors_started_total', 'Actors started', () => system.stats().actorsStarted)
  counter('troupe_messages_handled_total', 'Messages handled by all actors', () => system.stats().messagesHandled)
  counter('troupe_actor_failures_total', 'Handlers and setup functions that failed', () => system.stats().failures)
  counter('troupe_actor_restarts_total', 'Restarts of actors', () => system.stats().restarts)
  counter(
    'troupe_busy_seconds_total',
    'Time in which the event loop was working',
    () => (system.clock.busyMs?.() ?? 0) / 1_000,
  )
  gauge('troupe_peers', 'Connected nodes and clients', () => system.peers.length)
  counter('troupe_remote_messages_sent_total', 'Messages sent to other nodes', () => system.stats().remote?.sent ?? 0)
  counter(
    'troupe_remote_messages_received_total',
    'Messages received from other nodes',
    () => system.stats().remote?.received ?? 0,
  )
  gauge(
    'troupe_remote_queued_bytes',
    'Bytes of messages waiting for a connection or a slow receiver',
    () => system.stats().remote?.queuedBytes ?? 0,
  )
  new Counter({
    name: 'troupe_dead_letters_total',
    help: 'Messages that no actor handled',
    labelNames: ['reason'],
    registers,
    collect() {
      this.reset()
      // `increase()` misses the first dead letter of a series that did not exist before. These are the reasons of `ctx.tell`.
      const counts = { rejected: 0, unhandled: 0, ...system.stats().deadLetters }
      for (const [reason, count] of Object.entries(counts)) this.inc({ reason }, count)
    },
  })
  new Counter({
    name: 'troupe_refused_asks_total',
    help: 'Asks that were refused because their answers would have come too late, by protocol or entity type',
    labelNames: ['kind'],
    registers,
    collect() {
      this.reset()
      for (const { kind, total } of internalsOf(system).overload.refusals) this.inc({ kind }, total)
    },
  })
  new Counter({
    name: 'troupe_refused_connections_total',
    help: 'Handshakes of nodes and clients that were refused',
    labelNames: ['code'],
    registers,
    collect() {
      this.reset()
      for (const [code, count] of refusals) this.inc({ code }, count)
    },
  })
  new Gauge({
    name: 'troupe_mailbox_messages',
    help: `Messages in the ${MAX_MAILBOXES} fullest mailboxes, by kind of actor`,
    labelNames: ['kind'],
    registers,
    collect() {
      this.reset()
      const { actors } = system.inspect({ busiest: true, limit: MAX_MAILBOXES })
      for (const { kind, queued } of actors) this.inc({ kind }, queued)
    },
  })
  new Gauge({
    name: 'troupe_cluster_members',
    help: 'Members of the cluster as this node sees them',
    labelNames: ['state'],
    registers,
    collect() {
      this.reset()
      for (const { state, reachable } of system.members) this.inc({ state: reachable ? state : 'unreachable' })
    },
  })
  return registry
}

/** The verdict of health, in the text format of Prometheus. Causes are no labels, because their numbers change with each scrape. */
export async function faultMetrics(faults: readonly Fault[]): Promise<string> {
  const registry = new Registry()
  const registers = [registry]
  const counts = new Gauge({
    name: 'troupe_faults',
    help: 'Faults of the cluster',
    labelNames: ['severity'],
    registers,
  })
  const details = new Gauge({
    name: 'troupe_fault',
    help: 'Faults of the cluster, by kind and subject; "troupe status" gives their causes and remedies',
    labelNames: ['severity', 'kind', 'subject'],
    registers,
  })
  for (const severity of SEVERITIES) counts.set({ severity }, 0)
  for (const { severity, kind, subject } of faults) {
    counts.inc({ severity })
    details.inc({ severity, kind, subject })
  }
  return `\n${await registry.metrics()}`
}
