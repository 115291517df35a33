import { toError } from '../host/errors.ts'
import type { Clock } from '../host/runtime.ts'
import type { DeadLetterReason } from '../kernel/actor/dead-letter.ts'
import { lossWarning } from '../kernel/actor/dead-letter.ts'
import {
  consoleSink,
  type FieldLogger,
  fieldSink,
  guarded,
  type Logger,
  type LogSink,
  loggerFor,
} from '../kernel/actor/logger.ts'
import { decodedWithin } from '../kernel/actor/undecoded.ts'
import { describeUnawaited } from '../kernel/ask/answer.ts'
import type { Origin } from '../kernel/ask/origin.ts'
import type { CellEvent } from '../kernel/cell/cell-host.ts'
import { ActorLog, Mistakes } from './actor-log.ts'
import { SystemEvents } from './events.ts'
import type { PeerEvent, RemoteStats } from './peers.ts'
import type { StopTaskFailed } from './stop-phases.ts'

/** Longer message names, in characters, are not logged as unhandled: a stranger could fill the log and the memory with them. */
const LONGEST_UNHANDLED = 256

/** Writes what happens in a system to its log, its events and its counters. */
export class Reports {
  readonly events: SystemEvents
  readonly counters: Counters = new Counters()
  readonly #sink: LogSink
  readonly #mistakes = new Mistakes()
  readonly #actors: ActorLog

  constructor(system: string, clock: Clock, log: LogSink | FieldLogger | boolean = true) {
    this.#sink = guarded(sinkOf(system, clock, log))
    this.#actors = new ActorLog(clock, this.#sink)
    this.events = new SystemEvents((error) => this.threw('a system event listener failed', error))
  }

  logger(path: string): Logger {
    return loggerFor(this.#sink, path)
  }

  threw(line: string, error: unknown): void {
    this.#actors.threw(line, error)
  }

  backlog(path: string, queued: number): void {
    const line =
      `its mailbox has grown to ${queued} messages, because they arrive faster than the actor handles them; ` +
      'spread the work over several actors, or give it a bounded mailbox and send with offer'
    this.#actors.write('backlog', 'warn', path, line, String(queued))
  }

  /** @param cause says more to an asker than the reason does */
  undelivered(
    reason: DeadLetterReason,
    target: string,
    name: string,
    payload: unknown,
    origin: Origin | null,
    cause?: Error,
  ): void {
    // Before `undelivered`, which ends the wait.
    const awaited = origin !== null && origin.remainingMs() !== null
    if (origin !== null && !origin.undelivered(reason, cause)) return
    this.counters.deadLetter(reason)
    if (reason === 'unhandled' && !awaited) this.#logUnhandled(target, name)
    // A message of the library may wrap the payload of a request that it passes on.
    const value = decodedWithin(payload, name.startsWith('$') ? 2 : 0)
    this.events.emit({ type: 'dead-letter', reason, target, message: name, payload: value })
  }

  /** The library's own messages begin with `$`. Their senders repeat them, or expect their loss with a node. */
  dropped(reason: DeadLetterReason, target: string, name: string): void {
    if (reason === 'mailbox-full' || !name.startsWith('$'))
      this.#actors.write(reason, 'warn', '/', lossWarning(reason, target, name), '')
  }

  report(event: CellEvent): void {
    this.#log(event)
    this.counters.count(event)
    this.events.emit(event)
  }

  /** Logs each wrong name once: it is a mistake in the program, and a loop would fill the log. */
  #logUnhandled(target: string, name: string): void {
    if (name.length > LONGEST_UNHANDLED) return
    if (this.#mistakes.isNew('unhandled', `${name} ${target}`))
      this.#sink('warn', target, `has no handler for "${name}": the message is a dead letter`)
  }

  peerChanged(event: PeerEvent): void {
    if (event.type === 'system-backlog') {
      this.counters.systemBacklogs++
      const { peer, messages } = event
      const why = `${peer.name || peer.address} has not acknowledged ${messages} system messages and is marked as down; restart it`
      this.#sink('error', '/', why)
    }
    this.events.emit(event)
  }

  #log(event: CellEvent): void {
    if (event.type === 'late-reply') return
    if (event.type === 'ask-cycle') {
      const { type, paths, messages } = event
      const steps = paths.map((path, i) => `${path} asks "${messages[i]}" of`).join(' ')
      const line = `deadlock: ${steps} ${paths[0]}; replace one of these asks with a tell`
      return void this.#actors.write(type, 'warn', paths[0]!, line, line)
    }
    if (event.type === 'unawaited-ask') {
      const path = event.asker ?? '/'
      if (this.#mistakes.isNew('unawaited', `${event.message} ${event.target} ${path}`))
        this.#sink('warn', path, describeUnawaited(event), event.error)
      return
    }
    const { path, type } = event
    if (type === 'actor-failed') this.#actors.failed(event)
    else if (type === 'restart-limit')
      this.#actors.write(type, 'error', path, 'exceeded its restart limit and will stop', '')
    else if (type === 'actor-killed') this.#actors.write(type, 'warn', path, `was killed: ${event.why}`, event.why)
    else if (type === 'stuck-handler') {
      const { message, pendingMs, queued } = event
      const since = `has been pending for ${Math.round(pendingMs)} ms`
      this.#actors.write(
        type,
        'warn',
        path,
        `the handler for "${message}" ${since} (queued messages: ${queued})`,
        message,
      )
    }
  }

  interceptorFailed(interceptor: string, step: string, thrown: unknown): void {
    const error = toError(thrown)
    this.threw(`${interceptor} threw an error in ${step}`, error)
    this.events.emit({ type: 'interceptor-failed', interceptor, step, error })
  }

  stopTaskFailed(event: StopTaskFailed): void {
    this.counters.givenUp++
    this.#sink('error', '/', `shutdown task "${event.task}" in phase ${event.phase} was abandoned`, event.error)
    this.events.emit(event)
  }
}

function sinkOf(system: string, clock: Clock, log: LogSink | FieldLogger | boolean): LogSink {
  if (log === false) return () => {}
  if (log === true) return consoleSink(system, () => clock.wall())
  return typeof log === 'function' ? log : fieldSink(system, log)
}

/** Counts of a system since its start. */
export interface SystemStats {
  /** Actors that live now, including those of the runtime itself. */
  readonly actors: number
  /** Actors started so far, including those of the runtime itself. */
  readonly actorsStarted: number
  /** Messages that all actors together have taken from their mailboxes. */
  readonly messagesHandled: number
  /** Handlers and set-ups that failed. */
  readonly failures: number
  readonly restarts: number
  /** Peers that count as down because too many system messages waited for them. */
  readonly systemBacklogs: number
  /** Dead letters by reason, without those that never occurred. */
  readonly deadLetters: Readonly<Partial<Record<DeadLetterReason, number>>>
  /** Messages between this node and others; null for a system without a transport. */
  readonly remote: RemoteStats | null
}

/** Counts rare events. Frequent ones are counted where they happen. */
class Counters {
  actorsStarted = 0
  actorsEnded = 0
  /** Actors killed, and steps of the stop that failed or took too long. */
  givenUp = 0
  systemBacklogs = 0
  #failures = 0
  #restarts = 0
  readonly #deadLetters = new Map<DeadLetterReason, number>()

  deadLetter(reason: DeadLetterReason): void {
    this.#deadLetters.set(reason, (this.#deadLetters.get(reason) ?? 0) + 1)
  }

  count(event: CellEvent): void {
    if (event.type === 'actor-failed') this.#failures++
    else if (event.type === 'actor-restarted') this.#restarts++
    else if (event.type === 'actor-killed') this.givenUp++
  }

  snapshot(messagesHandled: number, remote: RemoteStats | null): SystemStats {
    return {
      actors: this.actorsStarted - this.actorsEnded,
      actorsStarted: this.actorsStarted,
      messagesHandled,
      failures: this.#failures,
      restarts: this.#restarts,
      systemBacklogs: this.systemBacklogs,
      deadLetters: Object.fromEntries(this.#deadLetters),
      remote,
    }
  }
}
