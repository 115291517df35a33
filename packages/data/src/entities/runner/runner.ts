import { type Caller, NewerFormatError } from '@troupe/core'
import { type ActorRef, type Origin, spawnedActor } from '@troupe/core/internal'
import type { Activation } from '../activation/activation.ts'
import { Delivery, DueAlarm, type Inbound, JobTurn, Request } from '../activation/inbound.ts'
import { Mailbox } from '../activation/mailbox.ts'
import { commitFailure } from '../context/alarms.ts'
import { type Failure, failureOf } from '../format/outcome.ts'
import { entityAt } from '../format/region-protocol.ts'
import { isPlain } from '../format/row-format.ts'
import { positionOf } from '../format/row-keys.ts'
import { attemptsAfter } from '../turn/limits.ts'
import { mayEvict } from './background.ts'
import type { Life } from './life.ts'

/** The number of attempts for a durable message that no node has a handler for. They take about a minute. */
const MAX_UNHANDLED = 13
const MIN_DELAY_MS = 100
const MAX_DELAY_MS = 10_000
const ALARM_DELAY_MS = 1_000
const MAX_SET_UP_DELAY_MS = 2_000
/** The time for another node to claim the shard. */
const LENT_MS = 1_000
/** A probe starts when a request has waited this long behind a handler that awaits an ask. */
const SUSPECT_MS = 100
/** Longer cycles are not detected. A probe follows every path up to this length, so it stops at an entity that awaits many asks. */
const MAX_CYCLE = 8
const MAX_CHASED_ASKS = 4

/** A setup that has failed. */
interface Broken {
  /** The failure for callers; null if they wait, because a newer program can read the state. */
  readonly failure: Failure | null
  readonly delayMs: number
  isWaiting: boolean
}

/**
 * Runs the actor of one entity, and hands it one message at a time. The actor's own mailbox has only a ticket for the next message,
 * so that a restart or a stop of the actor loses none.
 */
export class Runner {
  readonly activation: Activation
  readonly mailbox: Mailbox = new Mailbox()
  /** Null until there is a message and the row is loaded. */
  actor: ActorRef<never> | null = null
  /** The current incarnation of the actor. Anything that an earlier one still does has no effect. */
  life: Life | null = null
  /** The ticket that has started, until its handler is called. */
  begun: Ticket | null = null
  /** The ticket that is queued. */
  #ticket: Ticket | null = null
  #broken: Broken | null = null
  #isSuspect = false

  constructor(activation: Activation) {
    this.activation = activation
  }

  receive(message: Inbound, isUrgent: boolean): void {
    if (isUrgent) this.mailbox.pushFront(message)
    else this.mailbox.push(message)
    if (this.#broken?.isWaiting === true) this.#failAsk(message)
    this.wake()
    if (this.life?.isRunning === true && message instanceof Request) this.#suspectCycle()
  }

  /** Called when blocked messages may be able to run. */
  resume(): void {
    this.mailbox.resume()
    this.wake()
  }

  /** Queues a ticket if there is work, and starts the actor for it. */
  wake(): void {
    if (this.#ticket !== null || !(this.mailbox.hasWork || this.life?.needsSmallTurn === true)) return
    const actor = this.start()
    if (actor === null) return
    this.#ticket = new Ticket(this)
    actor.deliver('$request', undefined, this.#ticket)
  }

  /** The actor, which is spawned if there is none. @returns null if it cannot start now */
  start(): ActorRef<never> | null {
    const { row, shard } = this.activation
    if (row === null || shard.isOver || shard.region.isStopping || this.#broken?.isWaiting === true) return null
    this.actor ??= shard.region.spawn(this)
    return this.actor
  }

  /** Called when a ticket reaches the handler. @returns whether it gets a turn */
  begin(ticket: Ticket): boolean {
    if (ticket !== this.#ticket || this.life === null) return false
    this.#ticket = null
    // The runtime treated a failure as an interruption, and did not restart the actor.
    if (this.life.phase === 'over') {
      this.renew()
      return false
    }
    // Effects from outside of handlers are committed separately, because they do not belong to the next message.
    ticket.own = this.life.isSmallTurnDue(this.mailbox.hasWork)
    if (!ticket.own) {
      ticket.inbound = this.mailbox.take(this.activation)
      if (ticket.inbound === null) return false
      ticket.message = ticket.inbound.name
    }
    this.begun = ticket
    if (this.mailbox.hasWork) this.wake()
    return true
  }

  /** Called when the actor stopped before it handled a ticket. */
  lost(ticket: Ticket): void {
    if (ticket === this.#ticket) this.renew()
  }

  // Actor lifecycle

  /** Whether the latest setup has thrown. */
  get isFailing(): boolean {
    return this.#broken !== null
  }

  /** Called when a setup starts. */
  starting(life: Life): void {
    this.#endLife()
    this.life = life
  }

  started(): void {
    this.#broken = null
    this.wake()
  }

  /** Called when the setup has thrown. Its actor stops, and the next one starts after a delay. */
  failedToStart(error: unknown): void {
    const { shard, key, row } = this.activation
    const isNewer = error instanceof NewerFormatError
    const delayMs = Math.min(MAX_SET_UP_DELAY_MS, 2 * (this.#broken?.delayMs ?? MIN_DELAY_MS / 2))
    const broken: Broken = { failure: isNewer ? null : failureOf(error), delayMs, isWaiting: true }
    this.#broken = broken
    this.#endLife()
    this.actor = null
    this.#ticket = null
    this.mailbox.removeAll((message) => this.#failAsk(message))
    if (isNewer)
      void shard.region.lend(shard, key, { stateVersion: row!.stateVersion }).then((isLent) => {
        if (!isLent) shard.region.warn(error.message, 'newer state')
      })
    shard.after(delayMs, () => {
      broken.isWaiting = false
      this.wake()
    })
  }

  /** Fails an ask with the error of the setup. Messages without a waiting caller stay queued. @returns whether it was failed */
  #failAsk(message: Inbound): boolean {
    const failure = this.#broken?.failure ?? null
    if (message.isDone) return true
    if (failure === null || message.remainingMs() === null) return false
    // It may have been handled before.
    if (message instanceof Request && message.id?.isLoaded === false) return false
    this.activation.fail(message, failure)
    return true
  }

  /** Replaces the actor. The next message starts another one. */
  renew(): void {
    this.stop()
    this.wake()
  }

  /** Stops the actor permanently, and with it `ctx.self`. The next message to the entity starts a new actor. */
  retire(reason: 'stopped' | 'failed'): void {
    const { shard, key } = this.activation
    if (this.life !== null) this.life.background.self ??= this.life.ctx.self
    shard.evictionCache.end(key, reason)
    this.renew()
  }

  stop(): void {
    this.#endLife()
    if (this.actor !== null) this.activation.shard.region.stop(this.actor)
    this.actor = null
    this.#ticket = null
  }

  #endLife(): void {
    const { life } = this
    this.life = null
    life?.end()
    this.mailbox.unstash()
  }

  // Failures

  /** Called when the turn of a message has failed. @param isAttempt whether it counts against the `attempts` of an alarm or a job */
  failed(message: Inbound, failure: Failure, isAttempt = true): void {
    message.failures++
    if (message instanceof JobTurn && isAttempt) commitFailure(this.activation, message.alarm, failure.cause)
    if (message instanceof DueAlarm) {
      const alarm = message.alarm!
      const isSaved = isAttempt && !isPlain(alarm) && commitFailure(this.activation, alarm, failure.cause)
      if (isSaved) this.activation.respond(message, null)
      else this.#retry(message, ALARM_DELAY_MS)
    } else if (!(message instanceof Delivery)) this.activation.fail(message, failure)
    else if (message.failures < attemptsAfter(failure.cause)) this.#retry(message)
    else this.activation.settle(message, failure)
  }

  /** Called for a message without a handler. @param isKnown whether the setup had one, which `ctx.become` has replaced */
  unhandled(message: Inbound, isKnown: boolean, why = 'the entity has no handler with that name'): void {
    const { activation } = this
    const { shard, key, path } = activation
    const failure: Failure = {
      outcome: 'not-sent',
      reason: 'unhandled',
      cause: new Error(why),
    }
    const giveUp = (): void => {
      message.failures++
      const isDurable = message instanceof DueAlarm || message instanceof Delivery
      if (!isDurable) activation.fail(message, failure)
      else if (message instanceof Delivery && (isKnown || this.#isMistake(message))) activation.settle(message, failure)
      else {
        const what = `the ${message instanceof DueAlarm ? 'alarm' : 'message'} "${message.name}" of ${path}`
        shard.region.warn(
          `${what} is waiting because no node has a handler for it; deploy a program with that handler`,
          message.name,
        )
        this.#retry(message)
      }
    }
    if (isKnown || !shard.region.hasPeers) {
      giveUp()
      return
    }
    message.isHeld = true
    this.mailbox.block(message)
    void shard.region.lend(shard, key, { handler: message.name }).then((isLent) => {
      if (shard.isOver || message.isDone) return
      this.mailbox.unblock(message)
      message.isHeld = false
      if (isLent) this.#retry(message, LENT_MS)
      else giveUp()
      this.resume()
    })
  }

  /** Whether a message has long had no handler although the sending program still runs. Otherwise its handler may be redeployed. */
  #isMistake({ failures, source, address }: Delivery): boolean {
    if (failures < MAX_UNHANDLED || source === null || address === null) return false
    const [, , , , , , isInherited] = source
    return !isInherited && this.activation.shard.region.router.regionOf(address.stream.client) !== undefined
  }

  /** Retries a message later. The later messages of its sender wait. */
  #retry(message: Inbound, delayMs = Math.min(MAX_DELAY_MS, MIN_DELAY_MS * 2 ** (message.failures - 1))): void {
    this.activation.knownGuard?.survived(message)
    message.isHeld = true
    this.mailbox.block(message)
    this.activation.shard.after(delayMs, () => {
      message.isHeld = false
      this.resume()
    })
  }

  // Cycles

  #suspectCycle(): void {
    if (this.#isSuspect || this.actor === null || spawnedActor.awaitedBy(this.actor).length === 0) return
    this.#isSuspect = true
    this.activation.shard.after(SUSPECT_MS, () => {
      this.#isSuspect = false
      if (this.mailbox.hasWork) this.chase([], [])
    })
  }

  /** Forwards a probe along the asks of an entity's pending handler (edge chasing, by Chandy, Misra and Haas). */
  chase(paths: readonly string[], messages: readonly string[]): void {
    const { path, shard } = this.activation
    const { types } = shard.region
    const asks = this.actor === null ? [] : spawnedActor.awaitedBy(this.actor)
    if (paths[0] === path) {
      if (asks.some(({ target }) => target === (paths[1] ?? path))) types.carrier.foundCycle(paths, messages)
      return
    }
    if (paths.includes(path) || paths.length === MAX_CYCLE) return
    for (const { target, message } of asks.slice(0, paths.length === 0 ? undefined : MAX_CHASED_ASKS)) {
      const { type = '', key = '' } = entityAt(target) ?? {}
      const claim = types.joined.get(type)?.router.claimAt(positionOf(key))
      if (claim?.version !== undefined) claim.region.tell('$probe', [key, [...paths, path], [...messages, message]])
    }
  }

  // Memory

  /** Drops expired asks, and saves the changes of tasks. */
  tidy(hasMessages: boolean): void {
    if (hasMessages) this.dropExpired()
    this.life?.tidy()
  }

  dropExpired(): void {
    this.mailbox.removeAll((message) => {
      if (message.isDone || message.remainingMs() !== 0) return message.isDone
      this.activation.respond(message, null)
      return true
    })
  }

  /** Whether stopping the actor would interrupt nothing. */
  mayStop(): boolean {
    if (this.#broken?.isWaiting === true) return false
    return this.actor === null || (!spawnedActor.isOccupied(this.actor) && (this.life === null || mayEvict(this.life)))
  }
}

/** A placeholder in the actor's mailbox for the entity's next message. It gives the runtime that message's name and deadline. */
export class Ticket implements Origin {
  message = '$request'
  /** Whether it has started a small turn. */
  own = false
  /** Null until it has started, and for a small turn. */
  inbound: Inbound | null = null
  readonly #runner: Runner

  constructor(runner: Runner) {
    this.#runner = runner
  }

  begin(): boolean {
    return this.#runner.begin(this)
  }

  get caller(): Caller | null {
    return this.inbound?.caller(this.#runner.activation.shard.region.types) ?? null
  }

  remainingMs(): number | null {
    return this.inbound?.remainingMs() ?? null
  }

  // The outcome is released through the output gate instead.
  settle(): void {}
  fail(): void {}
  abandoned(): void {}

  undelivered(): boolean {
    this.#runner.lost(this)
    return false
  }
}
