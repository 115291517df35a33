import { type AnyRef, type Caller, inspect, NewerFormatError } from '@troupe/core'
import { type ActorRef, backoffMs, type Origin, spawnedActor } from '@troupe/core/internal'
import { Activation, type MessageRunner } from '../activation/activation.ts'
import { reject } from '../activation/commit.ts'
import type { Inbound } from '../activation/inbound.ts'
import { type Failure, failureOf } from '../format/outcome.ts'
import type { ClaimedShard } from '../shard/claimed-shard.ts'
import { lend } from '../shard/lending.ts'
import type { Addresses } from './addresses.ts'
import type { Deadlocks } from './deadlocks.ts'
import type { Life } from './life.ts'

/** The name of a ticket until it has a message. */
const TICKET = '$ticket'
const MIN_SET_UP_DELAY_MS = 100
const MAX_SET_UP_DELAY_MS = 2_000

/** What the runners of one shard share. */
export interface RunnerHost {
  readonly shard: ClaimedShard
  readonly addresses: Addresses
  readonly deadlocks: Deadlocks
  /** Spawns the actor of an entity as a child of the region. */
  spawn(runner: Runner): ActorRef<never>
  stop(actor: AnyRef): void
}

/** A series of setups that have failed. */
interface Broken {
  /** The failure for callers; null if they wait, because a newer program can read the state. */
  readonly failure: Failure | null
  readonly count: number
  phase: 'backing-off' | 'retrying'
}

/**
 * Runs the actor of one entity, and hands it one message at a time. The actor's own mailbox has only a ticket for the next message,
 * so that a restart or a stop of the actor loses none.
 *
 * Invariant: at most one ticket is queued, and only for the current actor.
 */
export class Runner implements MessageRunner {
  readonly activation: Activation
  /** Null until there is a message and the row is loaded. */
  actor: ActorRef<never> | null = null
  /** The current incarnation of the actor. Anything that an earlier one still does has no effect. */
  life: Life | null = null
  readonly #host: RunnerHost
  /** The ticket that is queued. */
  #ticket: Ticket | null = null
  /** The ticket that has started, until its handler is called. */
  #begun: Ticket | null = null
  /** Null unless the latest setup has thrown. */
  #broken: Broken | null = null

  constructor(host: RunnerHost, key: string) {
    this.#host = host
    this.activation = new Activation(host.shard, key, this)
  }

  get #isBackingOff(): boolean {
    return this.#broken?.phase === 'backing-off'
  }

  // The steps of a message, in their order

  enqueue(message: Inbound, isUrgent = false): void {
    const { mailbox } = this.activation
    if (isUrgent) mailbox.pushFront(message)
    else mailbox.push(message)
    if (this.#isBackingOff) this.#failWithSetUp(message)
    this.wake()
    if (this.life?.phase === 'running' && message.receipt?.kind === 'request') this.#host.deadlocks.suspect(this)
  }

  resume(): void {
    this.activation.mailbox.resume()
    this.wake()
  }

  /** Queues a ticket if there is work, and starts the actor for it. */
  wake(): void {
    if (this.#ticket !== null || !(this.activation.mailbox.hasWork || this.life?.needsSmallTurn === true)) return
    const actor = this.start()
    if (actor === null) return
    this.#ticket = new Ticket(this)
    actor.deliver(TICKET, undefined, this.#ticket)
  }

  /** Takes the next message for a ticket that has reached the front of the actor's mailbox. @returns whether it gets a turn */
  begin(ticket: Ticket): boolean {
    const { activation, life } = this
    if (ticket !== this.#ticket || life === null) return false
    this.#ticket = null
    // The runtime treated a failure as an interruption, and did not restart the actor.
    if (life.isOver) {
      this.renew()
      return false
    }
    // Effects from outside of handlers are committed separately, because they do not belong to the next message.
    ticket.own = life.isSmallTurnDue(activation.mailbox.hasWork)
    if (!ticket.own) {
      ticket.inbound = activation.mailbox.take()
      if (ticket.inbound === null) return false
      ticket.message = ticket.inbound.name
    }
    this.#begun = ticket
    if (activation.mailbox.hasWork) this.wake()
    return true
  }

  /** The runtime calls this right after `begin`, and also for the actor's own messages, which have no ticket. */
  handle(life: Life, name: string, payload: unknown): unknown {
    if (life !== this.life) return undefined
    const ticket = this.#begun
    this.#begun = null
    if (life.isOver) return this.renew()
    return ticket === null ? life.handleOwn(name, payload) : life.handle(ticket.inbound, ticket)
  }

  /** Called when the actor stopped before it handled a ticket. */
  lost(ticket: Ticket): void {
    if (ticket === this.#ticket) this.renew()
  }

  // The actor

  /** The actor, which is spawned if there is none. @returns null if it cannot start now */
  start(): ActorRef<never> | null {
    const { isLoaded, shard, type } = this.activation
    if (!isLoaded || shard.isOver || type.isStopping || this.#isBackingOff) return null
    this.actor ??= this.#host.spawn(this)
    return this.actor
  }

  /** The ref behind `ctx.self`, which outlives evictions. */
  get address(): AnyRef {
    return this.#host.addresses.of(this.activation.key)
  }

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
    const { shard, type, key, row, mailbox } = this.activation
    const isNewer = error instanceof NewerFormatError
    const count = (this.#broken?.count ?? 0) + 1
    const broken: Broken = { failure: isNewer ? null : failureOf(error), count, phase: 'backing-off' }
    this.#broken = broken
    this.#endLife()
    this.actor = null
    this.#ticket = null
    mailbox.removeAll((message) => {
      this.#failWithSetUp(message)
      return message.hasOutcome
    })
    if (isNewer)
      void lend(shard, key, { stateVersion: row.stateVersion }).then((isLent) => {
        if (!isLent) type.warn(error.message, 'newer state')
      })
    shard.after(backoffMs(MIN_SET_UP_DELAY_MS, MAX_SET_UP_DELAY_MS, count - 1), () => {
      broken.phase = 'retrying'
      this.wake()
    })
  }

  /** Messages that nobody waits for stay queued. */
  #failWithSetUp(message: Inbound): void {
    const failure = this.#broken?.failure ?? null
    if (failure === null || message.hasOutcome || !message.isAwaited) return
    const { receipt } = message
    // A request whose id is not looked up yet may have been handled before.
    if (receipt?.kind !== 'request' || receipt.id?.isLoaded !== false) reject(message, failure)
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
    shard.evicted.takeDefaults(key)
    this.#host.addresses.end(key, reason)
    this.renew()
  }

  stop(): void {
    this.#endLife()
    if (this.actor !== null) this.#host.stop(this.actor)
    this.actor = null
    this.#ticket = null
  }

  #endLife(): void {
    const { life } = this
    this.life = null
    life?.end()
    this.activation.mailbox.unstash()
  }

  /** Whether stopping the actor would interrupt nothing. */
  mayStop(): boolean {
    if (this.#isBackingOff) return false
    if (this.actor === null) return true
    return !spawnedActor.isOccupied(this.actor) && (this.life?.mayEnd() ?? true)
  }
}

/** A placeholder in the actor's mailbox for the entity's next message. It gives the runtime that message's name and deadline. */
class Ticket implements Origin {
  message: string = TICKET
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
    return this.inbound?.caller() ?? null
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

export function behaviourOf(life: Life): object {
  return new Behaviour(life)
}

/** The methods that the runtime calls. Any other method would be treated as a message handler. */
class Behaviour {
  readonly #life: Life

  constructor(life: Life) {
    this.#life = life
  }

  unhandled(name: string, payload: unknown): unknown {
    return this.#life.runner.handle(this.#life, name, payload)
  }

  childFailed(failed: unknown): unknown {
    return this.#life.runner.handle(this.#life, 'childFailed', failed)
  }

  [inspect](): unknown {
    const { activation, handlers, state } = this.#life
    const show = Reflect.get(handlers, inspect) as (() => unknown) | undefined
    return { key: activation.key, state: show === undefined ? (state?.value ?? null) : show.call(handlers) }
  }
}
