import { monitorEventLoopDelay } from 'node:perf_hooks'
import {
  type Actor,
  type ActorInfo,
  type ActorSnapshot,
  type ActorSystem,
  actor,
  alwaysResume,
  type Extension,
  extension,
  type Inspection,
  type InspectOptions,
  type Protocol,
  protocol,
} from '@troupe/core'
import { textsOf } from '@troupe/core/internal/kernel'
import { networkOf } from '@troupe/core/internal/network'
import { internalsOf, type KeyedActor, within } from '@troupe/core/internal/operations'
import type { QueueOverview, RunTrouble } from '@troupe/workflows/internal'
import { type EntityQuery, ownEntities } from './entities.ts'
import { VERSION } from './files.ts'
import { History } from './history.ts'
import { labelled, labelledAt } from './labels.ts'
import { type ActorLoad, LoadMeter } from './load-meter.ts'
import { findQueueOverview, findRunTrouble, type KnownPart, type PartRow, partsOf, readPart } from './parts.ts'
import { Recorder, type Recording } from './recorder.ts'
import type { ActorRow, NodeHealth, NodeReport, ProcessFigures } from './report.ts'

/** The messages of consoles to a node. */
export interface ConsoleAgent {
  report: (scope: 'health' | undefined) => Promise<NodeHealth | NodeReport>
  /** See `findRunTrouble`. */
  runTrouble: (workflow: string) => Promise<RunTrouble | null>
  /** See `findQueueOverview`. */
  queueOverview: (queue: string) => Promise<QueueOverview | null>
  actors: (options: InspectOptions) => Inspection
  actor: (path: string) => ActorSnapshot | null
  entities: (query: EntityQuery) => Promise<readonly KeyedActor[]>
  /** Reads what this node has recorded of a request. The first call begins to record it. */
  follow: (request: RequestId) => Recording
  unfollow: (request: string) => void
}

export interface RequestId {
  readonly request: string
  /** The actor of this node whose next message is the request; null if it is on another node. */
  readonly awaited: string | null
}

export const ConsoleAgent: Protocol<ConsoleAgent> = protocol<ConsoleAgent>('troupe/console')

/** Measuring stops when no console has asked for so long, in ms. */
const IDLE_MS = 5_000
/** How long a keyspace may take for its status, in ms: less than other nodes wait for the report. */
const PART_MS = 1_500
/** Actors of each kind in a report: the busiest, the fullest, the most often restarted. */
const ROWS = 20
const EVENTS = 50
/** Kinds of actors that a program does not start itself. */
const OF_RUNTIME = /^(?:troupe[./]|raft(?:-client$|\/)|keyspace|entities\/)/
/** Their load is of interest from this share of a CPU on. */
const MUCH = 0.05
const RUNTIME = process.versions.bun === undefined ? `Node ${process.versions.node}` : `Bun ${process.versions.bun}`

/** The agent of this node. It is started at the first use. */
export const nodeAgent: Extension<NodeAgent> = extension('console-agent', (system) => new NodeAgent(system))

/** Describes one node to consoles. */
export class NodeAgent {
  readonly history: History
  readonly recorder: Recorder
  readonly #system: ActorSystem
  #measurement: Measurement | null = null

  constructor(system: ActorSystem) {
    this.#system = system
    this.history = new History(
      () => system.clock.wall(),
      (path) => labelledAt(system, path),
    )
    this.recorder = new Recorder(system)
    system.events.subscribe((event) => this.history.add(event))
    system.onStop('connections-closed', 'console agent', () => this.#endMeasurement())
    // Consoles may ask for anything, and must not end it.
    system.register(
      ConsoleAgent,
      system.spawn(agentActor(system, this), { name: 'troupe-console', supervise: alwaysResume }),
    )
  }

  /** Whether the system is about to stop. */
  get isStopping(): boolean {
    return internalsOf(this.#system).stopPhases.passed !== null
  }

  /** @param partMs how long each keyspace may take for its status */
  async health(partMs: number): Promise<NodeHealth> {
    const system = this.#system
    const known = partsOf(system)
    const parts = await Promise.all(known.map((part) => this.#read(part, partMs)))
    const nodes = system.peers.filter(({ role }) => role !== 'client')
    const onDemand = networkOf(system).hasMemberTable
      ? system.members.filter(({ uid, state, reachable }) => uid !== system.uid && state !== 'down' && reachable)
      : []
    return {
      uid: system.uid,
      name: system.name,
      address: system.address,
      isStopping: this.isStopping,
      uptimeMs: system.clock.now() - internalsOf(system).startedMs,
      members: system.members.map(({ uid, name, state, reachable }) => ({ uid, name, state, isReachable: reachable })),
      peers: [...new Set([...nodes, ...onDemand].map(({ uid }) => uid))],
      detours: nodes.flatMap(({ uid, via }) => (via === undefined ? [] : { uid, via })),
      certificateRefusals: networkOf(system).certificateRefusals,
      overloads: internalsOf(system).overload.refusals.filter(({ lasting }) => lasting !== null),
      parts: parts.flat(),
      silentParts: known.filter((_, i) => parts[i]!.length === 0).map(({ kind, name }) => `${kind} ${name}`),
    }
  }

  /** @param partMs see `health` */
  async report(partMs: number): Promise<NodeReport> {
    const system = this.#system
    const health = await this.health(partMs)
    const stats = system.stats()
    this.#measurement ??= new Measurement(system, () => this.#endMeasurement())
    const { loads, tookMs, messages, process } = this.#measurement.take(stats.messagesHandled)
    return {
      ...health,
      atMs: system.clock.wall(),
      version: VERSION,
      runtime: RUNTIME,
      process,
      messagesPerSecond: (1_000 * messages) / tookMs,
      stats,
      clients: system.peers.filter(({ role }) => role === 'client').length,
      actors: this.#rows(loads, tookMs),
      events: this.history.latest(EVENTS),
      problems: this.history.problems,
    }
  }

  /** A part that fails or hangs is left out of the report, and becomes a problem. */
  async #read(part: KnownPart, timeoutMs: number): Promise<readonly PartRow[]> {
    const missing = (why: string): readonly PartRow[] => {
      this.history.addProblem({
        type: 'no-status',
        code: '',
        subject: `${part.kind} ${part.name}`,
        text: `no status: ${why}`,
      })
      return []
    }
    const read = readPart(part).then((row) => [row])
    return within(this.#system, timeoutMs, read, () => missing('no answer in time')).catch((error: unknown) =>
      this.isStopping ? [] : missing(textsOf(error).message),
    )
  }

  actors(options: InspectOptions): Inspection {
    return this.#system.inspect(options)
  }

  actor(path: string): ActorSnapshot | null {
    const ref = internalsOf(this.#system).actorAt(path)
    return ref === null ? null : this.#system.snapshot(ref)
  }

  entities(query: EntityQuery): Promise<readonly KeyedActor[]> {
    return ownEntities(this.#system, query)
  }

  #rows(loads: readonly ActorLoad[], tookMs: number): ActorRow[] {
    const shares = new Map(loads.map(({ actor, busyMs }) => [actor.path, Math.min(1, busyMs / tookMs)]))
    const restarted = this.history.mostRestarted(ROWS).flatMap((path) => this.#info(path))
    const fullest = this.#system.inspect({ busiest: true, limit: ROWS }).actors
    const found = [...loads.slice(0, ROWS).map(({ actor }) => actor), ...fullest, ...restarted]
    return Array.from(new Map(found.map((info) => [info.path, info])).values(), (info) => {
      const load = shares.get(info.path) ?? 0
      return {
        ...info,
        ...labelled(info),
        title: info.path,
        load,
        isBackground: load < MUCH && OF_RUNTIME.test(info.kind),
      }
    })
  }

  #info(path: string): readonly ActorInfo[] {
    return this.#system.inspect({ below: path, depth: 0 }).actors
  }

  #endMeasurement(): void {
    this.#measurement?.stop()
    this.#measurement = null
  }
}

/** Measures a node from one report to the next, as long as consoles ask for them. */
class Measurement {
  readonly #system: ActorSystem
  readonly #onIdle: () => void
  readonly #load: LoadMeter
  readonly #delay = monitorEventLoopDelay({ resolution: 20 })
  #idle: { cancel(): void }
  #sinceMs: number
  #cpu = process.cpuUsage()
  #messages: number

  constructor(system: ActorSystem, onIdle: () => void) {
    this.#system = system
    this.#onIdle = onIdle
    this.#load = new LoadMeter(system)
    this.#delay.enable()
    this.#idle = system.after(IDLE_MS, onIdle)
    this.#sinceMs = system.clock.now()
    this.#messages = system.stats().messagesHandled
  }

  /** Measures the time since the last call. @param messages handled since the start of the system */
  take(messages: number): {
    readonly loads: readonly ActorLoad[]
    readonly tookMs: number
    readonly messages: number
    readonly process: ProcessFigures
  } {
    const nowMs = this.#system.clock.now()
    const tookMs = Math.max(1, nowMs - this.#sinceMs)
    const cpu = process.cpuUsage(this.#cpu)
    const percentile = this.#delay.percentile(99) / 1e6
    const result = {
      loads: this.#load.take(),
      tookMs,
      messages: messages - this.#messages,
      process: {
        cpu: (cpu.user + cpu.system) / 1_000 / tookMs,
        memoryBytes: process.memoryUsage.rss(),
        delayMs: Number.isFinite(percentile) ? Math.max(0, percentile - 20) : 0,
      },
    }
    this.#delay.reset()
    this.#idle.cancel()
    this.#idle = this.#system.after(IDLE_MS, this.#onIdle)
    this.#sinceMs = nowMs
    this.#cpu = process.cpuUsage()
    this.#messages = messages
    return result
  }

  stop(): void {
    this.#idle.cancel()
    this.#delay.disable()
    this.#load.stop()
  }
}

function agentActor(system: ActorSystem, agent: NodeAgent): Actor<ConsoleAgent> {
  return actor(
    ConsoleAgent,
    () => ({
      report: (scope) => (scope === 'health' ? agent.health(PART_MS) : agent.report(PART_MS)),
      runTrouble: (workflow) => findRunTrouble(system, workflow, PART_MS),
      queueOverview: (queue) => findQueueOverview(system, queue, PART_MS),
      actors: (options) => agent.actors(options),
      actor: (path) => agent.actor(path),
      entities: (query) => agent.entities(query),
      follow: ({ request, awaited }) => agent.recorder.read(request, awaited),
      unfollow: (request) => agent.recorder.end(request),
    }),
    // A report that waits for a keyspace must not delay other queries.
    { interleave: ['report', 'runTrouble', 'queueOverview', 'actors', 'actor', 'entities', 'follow', 'unfollow'] },
  )
}
