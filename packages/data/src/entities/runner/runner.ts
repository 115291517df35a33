import { type AnyRef, type Caller, inspect } from '@troupe/core'
import {
  type ActorRef,
  type AskLoad,
  askIn,
  backoffMs,
  loadOf,
  markReplied,
  NewerFormatError,
  type Origin,
} from '@troupe/core/internal/kernel'
import { spawnedActor } from '@troupe/core/internal/operations'
import { assert } from '../../rows/errors.ts'
import { Activation, type MessageRunner } from '../activation/activation.ts'
import { answerNow, reject } from '../activation/commit.ts'
import type { Inbound } from '../activation/inbound.ts'
import { handlerOf, roleOf } from '../api/handlers.ts'
import { type Failure, failureOf } from '../format/outcome.ts'
import type { ClaimedShard } from '../shard/claimed-shard.ts'
import { lend } from '../shard/lending.ts'
import type { Addresses } from './addresses.ts'
import type { Deadlocks } from './deadlocks.ts'
import { Life } from './life.ts'

/** The name of a ticket until it has a message. */
const TICKET = '$ticket'
const MIN_SET_UP_DELAY_MS = 100
const MAX_SET_UP_DELAY_MS = 2_000
/** The setup of a newer state is repeated this often, unless a node joins or the state is replaced. */
const NEWER_RETRY_MS = 60_000
/** An ask that waits for newer code fails this long before its deadline, so that the reason reaches its caller. */
const EXPLAIN_MS = 250

/** The asks whose `EXPLAIN_MS` have a timer. */
const explained = /* @__PURE__ */ new WeakSet<Inbound>()

/** The resources that the runners of one shard share. */
export interface RunnerHost {
  readonly shard: ClaimedShard
  readonly addresses: Addresses
  readonly deadlocks: Deadlocks
  /** Spawns the actor of an entity as a child of the region. */
  spawn(runner: Runner): ActorRef<never>
  stop(actor: AnyRef): void
  /** See `MessageRunner`. */
  used(runner: Runner): void
  tidyLater(runner: Runner): void
}

/** The delay after a setup has thrown. */
class BackingOff {
  /** The failure for callers; null if they wait, because a newer program can read the state. */
  readonly failure: Failure | null

  constructor(failure: Failure | null) {
    this.failure = failure
  }
}

/**
 * - `dormant`: there is no actor. The next message spawns one, once the row is loaded.
 * - An actor: it is spawned and its setup has not started, or it is being stopped.
 * - A `Life`: the current incarnation of the actor, from the start of its setup.
 * - `BackingOff`: there is no actor, and none is spawned.
 */
type Phase = 'dormant' | ActorRef<never> | Life | BackingOff

/**
 * Runs the actor of one entity, and hands it one message at a time. The actor's own mailbox has only a ticket for the next message,
 * so that a restart or a stop of the actor loses none.
 *
 * Invariants:
 * - At most one ticket is queued, and only for the current actor.
 * - Only its timer ends a back-off.
 */
export class Runner implements MessageRunner {
  readonly activation: Activation
  /** Its neighbours in the `UseOrder`, which alone changes them. */
  older: Runner | null = null
  newer: Runner | null = null
  readonly #host: RunnerHost
  #phase: Phase = 'dormant'
  /** The number of consecutive setups that have thrown. */
  #failedSetUps = 0
  /** The error of the latest setup, if that has found a newer state. */
  #newerState: NewerFormatError | null = null
  /** The ticket in the actor's mailbox. */
  #ticket: Ticket | null = null
  /** Passes a ticket from `begin` to `handle`, because the runtime does not. */
  #begun: Ticket | null = null

  constructor(host: RunnerHost, key: string) {
    this.#host = host
    this.activation = new Activation(host.shard, key, this)
  }

  // The steps of a message, in their order: `enqueue`, `wake`, `begin`, `handle`

  enqueue(message: Inbound, isUrgent = false): void {
    const { mailbox } = this.activation
    if (isUrgent) mailbox.pushFront(message)
    else mailbox.push(message)
    this.#announce(message)
    if (this.#phase instanceof BackingOff) failWithSetUp(message, this.#phase)
    if (this.#newerState !== null) this.#explainAtDeadline(message)
    this.wake()
    if (this.life?.phase === 'running' && message.receipt?.kind === 'request') this.#host.deadlocks.suspect(this)
  }

  /** With `maxInFlight`, the ask of another actor may need a slot out of order. */
  #announce({ arrival, origin }: Inbound): void {
    if (arrival === undefined || origin === null || this.actor === null) return
    const heldLimits = loadOf(origin)?.heldLimits
    if (heldLimits != null) spawnedActor.expect(this.actor, heldLimits, arrival)
  }

  /** Sends a ticket to the actor if there is work. Control continues in `begin`, when the actor reaches that ticket. */
  wake(): void {
    if (this.#ticket !== null || !(this.activation.mailbox.hasWork || this.life?.needsSmallTurn === true)) return
    const actor = this.start()
    if (actor === null) return
    this.#ticket = new Ticket(this)
    actor.deliver(TICKET, undefined, this.#ticket)
  }

  /**
   * Takes the next message for a ticket. The runtime calls this through `Ticket.begin`.
   *
   * @returns whether the ticket gets a turn. Control then continues in `handle`, synchronously
   */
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
      if (this.#waitsForMove()) return false
      ticket.inbound = activation.mailbox.take()
      if (ticket.inbound === null) return false
      ticket.message = ticket.inbound.name
      if (ticket.isAbortable) ticket.dueMs = activation.type.clock.now() + ticket.inbound.remainingMs()!
    }
    this.#begun = ticket
    if (activation.mailbox.hasWork) this.wake()
    return true
  }

  #waitsForMove(): boolean {
    const { activation } = this
    const { handlers } = activation.shard.drain
    return handlers.isHolding && handlers.hold(this, activation.path, activation.mailbox.first)
  }

  /**
   * Passes the message to the incarnation: control continues in `Life.handle`. The runtime calls this through `Behaviour`, also for
   * the actor's own messages, which have no ticket.
   */
  handle(life: Life, name: string, payload: unknown): unknown {
    if (life !== this.life) return undefined
    this.tidyLater()
    const ticket = this.#begun
    this.#begun = null
    if (life.isOver) return this.renew()
    return ticket === null ? life.handleOwn(name, payload) : life.handle(ticket.inbound, ticket)
  }

  // Other reasons for a ticket

  resume(): void {
    this.activation.mailbox.resume()
    this.wake()
  }

  /** Called when the actor stopped before it handled a ticket. */
  lost(ticket: Ticket): void {
    if (ticket === this.#ticket) this.renew()
  }

  // The actor

  get actor(): ActorRef<never> | null {
    const phase = this.#phase
    if (phase instanceof Life) return phase.actor
    return phase === 'dormant' || phase instanceof BackingOff ? null : phase
  }

  /** The current incarnation of the actor. Anything that an earlier one still does has no effect. */
  get life(): Life | null {
    return this.#phase instanceof Life ? this.#phase : null
  }

  /** The actor, which is spawned if there is none. @returns null if it cannot start now */
  start(): ActorRef<never> | null {
    const { isLoaded, shard, type } = this.activation
    if (!isLoaded || shard.isOver || type.isStopping) return null
    if (this.#phase === 'dormant') {
      assert(this.#ticket === null, 'a ticket is queued only for the current actor')
      this.#phase = this.#host.spawn(this)
      for (let next = this.activation.mailbox.first; next?.arrival !== undefined; next = next.next) this.#announce(next)
    }
    return this.actor
  }

  /** The ref behind `ctx.self`, which outlives evictions. */
  get address(): AnyRef {
    return this.#host.addresses.of(this.activation.key)
  }

  isQuery(name: string): boolean {
    const handler = this.life && handlerOf(this.life.handlers, name)
    return handler != null && roleOf(handler) === 'query'
  }

  /** Whether the latest setup has thrown. */
  get isFailing(): boolean {
    return this.#failedSetUps > 0
  }

  /** Called when a setup starts. */
  starting(life: Life): void {
    this.#enter(life)
  }

  started(): void {
    this.#failedSetUps = 0
    this.#newerState = null
    this.wake()
  }

  /** Called when the setup has thrown. Its actor stops, and the next one starts after a delay. */
  failedToStart(error: unknown): void {
    const { shard, type, key, row, mailbox } = this.activation
    const isNewer = error instanceof NewerFormatError
    const backingOff = new BackingOff(isNewer ? null : failureOf(error))
    this.#failedSetUps++
    this.#newerState = isNewer ? error : null
    this.#enter(backingOff)
    this.#ticket = null
    mailbox.removeAll((message) => {
      failWithSetUp(message, backingOff)
      if (isNewer) this.#explainAtDeadline(message)
      return message.hasOutcome
    })
    const { stateVersion } = row
    const { regions } = type.router
    let futileUntilMs = 0
    if (isNewer)
      void lend(shard, key, { stateVersion }).then((isLent) => {
        if (isLent) return
        type.warn(error.message, 'newer state')
        futileUntilMs = type.clock.now() + NEWER_RETRY_MS
      })
    const isFutile = (): boolean =>
      type.clock.now() < futileUntilMs && type.router.regions === regions && row.stateVersion === stateVersion
    const endBackOff = (): void => {
      assert(this.#phase === backingOff, 'only its timer ends a back-off')
      if (isFutile() && this.activation.mailbox.isInUse) return void shard.after(MAX_SET_UP_DELAY_MS, endBackOff)
      this.#phase = 'dormant'
      this.wake()
    }
    shard.after(backoffMs(MIN_SET_UP_DELAY_MS, MAX_SET_UP_DELAY_MS, this.#failedSetUps - 1), endBackOff)
  }

  /** An ask waits for a node with newer code while it can. Its caller's own timeout would advise raising `timeoutMs`. */
  #explainAtDeadline(message: Inbound): void {
    const leftMs = message.remainingMs()
    if (leftMs === null || message.hasOutcome || explained.has(message)) return
    explained.add(message)
    this.activation.shard.after(Math.max(0, Math.floor(leftMs - Math.min(EXPLAIN_MS, leftMs / 5))), () => {
      if (this.#newerState === null || message.phase !== 'open') return
      const { message: why, code } = this.#newerState
      // The text is Troupe's own, so clients may see it.
      const cause = markReplied(Object.assign(new Error(`the entity waits for newer code: ${why}`), { code }))
      reject(message, { outcome: 'unknown', reason: 'timeout', cause }, answerNow)
    })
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
    if (this.life !== null) this.#enter(this.life.actor)
    // The end of the incarnation may have replaced the actor.
    const { actor } = this
    if (actor !== null) {
      this.#host.stop(actor)
      this.#phase = 'dormant'
    }
    this.#ticket = null
  }

  /** Enters a phase, and ends the current incarnation. The next one gets the stashed messages. */
  #enter(phase: Phase): void {
    const { life } = this
    this.#phase = phase
    this.tidyLater()
    life?.end()
    this.activation.mailbox.unstash()
  }

  // Eviction

  used(): void {
    this.#host.used(this)
  }

  tidyLater(): void {
    if (!this.activation.isEvicted) this.#host.tidyLater(this)
  }

  get needsTidying(): boolean {
    return this.activation.needsTidying || this.life?.needsTidying === true
  }

  /** Whether stopping the actor would interrupt nothing. */
  mayStop(): boolean {
    const { actor } = this
    if (actor === null) return this.#phase === 'dormant'
    return !spawnedActor.isOccupied(actor) && (this.life?.mayEnd() ?? true)
  }
}

/** Rejects a message with the error of the setup. Messages that nobody waits for stay queued. */
function failWithSetUp(message: Inbound, { failure }: BackingOff): void {
  if (failure === null || message.hasOutcome || !message.isAwaited) return
  const { receipt } = message
  // A request whose id is not looked up yet may have been handled before.
  if (receipt?.kind !== 'request' || receipt.id?.isLoaded !== false) reject(message, failure)
}

/**
 * A placeholder in the actor's mailbox for the entity's next message.
 * It gives the runtime that message's name, deadline and abort.
 * An abort does not interrupt a turn that has effects, because the turn's failure would undo them.
 */
class Ticket implements Origin, AskLoad {
  message: string = TICKET
  /** Whether it has started a small turn. */
  own = false
  /** Null until it has started, and for a small turn. */
  inbound: Inbound | null = null
  /** The deadline of an ask that may be aborted, in ms of the system's clock; otherwise null. */
  dueMs: number | null = null
  readonly #runner: Runner

  constructor(runner: Runner) {
    this.#runner = runner
  }

  begin(): boolean {
    return this.#runner.begin(this)
  }

  get load(): AskLoad {
    return this
  }

  get arrival(): number | undefined {
    return this.#runner.activation.mailbox.first?.arrival
  }

  get caller(): Caller | null {
    return this.inbound?.caller() ?? null
  }

  remainingMs(): number | null {
    const leftMs = this.inbound?.remainingMs() ?? null
    if (leftMs !== 0 || this.dueMs === null || !this.#hasEffects) return leftMs
    return Math.max(0, this.dueMs - this.#runner.activation.type.clock.now())
  }

  get isAbortable(): boolean {
    return this.inbound?.origin != null && askIn(this.inbound.origin).isAbortable === true
  }

  whenAborted(task: () => void): () => void {
    // A duplicate of the request may still wait.
    return askIn(this.inbound!.origin!).whenAborted!(() => {
      if (this.remainingMs() === 0) task()
    })
  }

  get #hasEffects(): boolean {
    const { life } = this.#runner
    return life?.message === this.inbound && (life.openTurn?.hasEffects === true || life.hasChanges())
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

/** The handlers of the actor. It has none for any message name, so the runtime calls `unhandled` for all. Add no other method. */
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
