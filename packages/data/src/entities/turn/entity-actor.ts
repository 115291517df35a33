import {
  type Actor,
  type AnyRef,
  AskError,
  type AskOptions,
  type Context,
  checkOptions,
  type Deferred,
  type Forwarded,
  inspect,
  is,
  NewerFormatError,
  relayed,
} from '@troupe/core'
import { onAbort } from '@troupe/core/internal'
import type {
  AlarmTime,
  Entity,
  EntityContext,
  EntityEvents,
  EventOptions,
  NumberedEvent,
  StateOptions,
} from '../entity.ts'
import { type Activation, copyOf, type EntityActor, type HeldRequest } from '../region/activation.ts'
import { type Alarm, withAlarm } from '../storage/alarms.ts'
import { EventLog } from '../storage/event-log.ts'
import { dueTime, nextTime } from './alarm-time.ts'

type AnyProtocol = Record<string, (payload: unknown) => unknown>
type Handler = (payload: unknown) => unknown
type HandlerTable = Readonly<Record<string, Handler | undefined>>
/** Gives whoever waits an answer, once what it rests on is saved. */
type Respond = (send: (reply: Deferred<unknown>) => void) => void

/** The actor behind an activation: the handlers of the user, whose effects wait until the state is saved. */
export function entityActor({ id, setup, options }: Entity<never>): Actor<EntityActor, Activation> {
  return {
    id,
    setup: (ctx, activation) => {
      const life = new Life(ctx as unknown as Context<AnyProtocol>, activation)
      life.handlers = setup(new LifeContext(life) as unknown as EntityContext<never>) as HandlerTable
      return new Behaviour(life)
    },
    ...(options !== undefined && { options }),
  }
}

/** The methods that the runtime calls. Any other one would be a message. */
class Behaviour {
  readonly #life: Life

  constructor(life: Life) {
    this.#life = life
  }

  $request(ticket: number): unknown {
    return this.#life.request(ticket)
  }

  $alarm(name: string): unknown {
    return this.#life.alarm(name)
  }

  /** Timers, notices and messages to `ctx.self`. */
  unhandled(name: string, payload: unknown): unknown {
    return this.#life.message(name, payload)
  }

  childFailed(failed: unknown): unknown {
    const handler = this.#life.handlers.childFailed
    return handler === undefined ? undefined : this.#life.message('childFailed', failed)
  }

  [inspect](): unknown {
    const { activation, handlers, state } = this.#life
    const show = Reflect.get(handlers, inspect) as (() => unknown) | undefined
    return { key: activation.key, state: show === undefined ? state : show.call(handlers) }
  }
}

const INHERITED = Object.prototype as object as HandlerTable

/** One life of an entity between two starts of its actor. */
class Life {
  readonly ctx: Context<AnyProtocol>
  readonly activation: Activation
  handlers: HandlerTable = {}
  /** Null for an entity without. */
  state: object | null = null
  /** The request being handled; null for a message of its own. */
  held: HeldRequest | null = null
  /** For the message being handled; null if nobody waits. */
  respond: Respond | null = null
  /** Whether the result of the handler is no answer. */
  isTaken = false
  /** Whether the state is deleted after this handler. */
  isForgotten = false
  /** Whether the actor stops after this handler. */
  isEnding = false
  /** Messages that leave when the handler has ended. */
  tells: (() => void)[] = []
  /** All alarms as they are after this handler; null if it has changed none. */
  alarms: readonly Alarm[] | null = null
  /** Encoded events of this handler. */
  events: readonly Uint8Array[] = NONE
  /** The alarm being handled. */
  #ringing: string | null = null

  constructor(ctx: Context<AnyProtocol>, activation: Activation) {
    this.ctx = ctx
    this.activation = activation
    activation.life = this
    activation.isBusy = false
  }

  alarm(name: string): unknown {
    const { activation } = this
    const alarm = activation.alarms.get(name)
    // It may have been changed meanwhile.
    if (alarm === undefined || alarm.atMs > this.ctx.clock.wall()) return activation.rung(name)
    this.#ringing = name
    const nextMs = alarm.repetition === null ? null : nextTime(alarm.repetition, this.ctx.clock.wall())
    this.setAlarm(name, nextMs === null ? null : { ...alarm, atMs: nextMs })
    return this.message(name, alarm.payload)
  }

  setAlarm(name: string, alarm: Alarm | null): void {
    this.alarms = withAlarm(this.alarms ?? this.activation.alarms.all, name, alarm)
  }

  request(ticket: number): unknown {
    const { activation } = this
    this.held = activation.take(ticket)
    if (this.held === null) return undefined
    this.respond = (send) => activation.answer(ticket, send)
    const { name, payload } = this.held
    return activation.handle(this.held, () => this.#handle(name, payload))
  }

  message(name: string, payload: unknown): unknown {
    const { activation } = this
    const reply = this.ctx.remainingMs === null ? null : this.ctx.reply<unknown>()
    this.held = null
    this.respond = reply && ((send) => activation.release(() => send(reply)))
    return this.#handle(name, payload)
  }

  #handle(name: string, payload: unknown): unknown {
    this.isTaken = false
    this.activation.isBusy = true
    let result: unknown
    try {
      result = this.#call(name, payload)
      if (typeof (result as Partial<Promise<unknown>> | null | undefined)?.then !== 'function')
        return this.#ended(result)
    } catch (error) {
      this.#failed(error)
      throw error
    }
    return Promise.resolve(result)
      .then((value) => this.#ended(value))
      .catch((error) => {
        this.#failed(error)
        throw error
      })
  }

  #call(name: string, payload: unknown): unknown {
    const { handlers } = this
    const handler = handlers[name]
    const isMessage = name !== 'constructor' && name !== 'unhandled' && handler !== INHERITED[name]
    if (typeof handler === 'function' && isMessage) return handler.call(handlers, payload)
    const { unhandled } = handlers as { readonly unhandled?: (name: string, payload: unknown) => unknown }
    if (unhandled !== undefined) return unhandled.call(handlers, name, payload)
    const why = 'the entity has no handler of that name'
    return this.refuse(relayed(new AskError(this.activation.key, name, 'not-sent', 'unhandled', why)))
  }

  #ended(result: unknown): void {
    // The actor was restarted or has stopped, while the handler waited.
    if (this.activation.life !== this) return
    const { respond, isTaken, tells } = this
    const answer = isTaken ? undefined : copyOf(result)
    this.save(this.held, answer)
    this.#cleanUp()
    for (const tell of tells) this.activation.releaseTraced(tell)
    if (!isTaken) respond?.((reply) => reply.resolve(answer))
    if (this.isForgotten || this.isEnding) this.activation.renew()
  }

  save(request: HeldRequest | null, answer: unknown): void {
    const { isForgotten } = this
    // No spread: it takes longer than all the rest of a read.
    this.activation.change({
      state: isForgotten ? null : this.state,
      alarms: isForgotten ? NONE : this.alarms,
      events: isForgotten ? NONE : this.events,
      request,
      answer,
      hasSent: this.tells.length > 0,
    })
  }

  #failed(error: unknown): void {
    if (this.activation.life !== this) return
    this.#cleanUp()
    this.isForgotten = false
    if (!this.isTaken) this.refuse(error)
  }

  #cleanUp(): void {
    this.tells = []
    this.alarms = null
    this.events = NONE
    this.activation.isBusy = false
    if (this.#ringing !== null) this.activation.rung(this.#ringing)
    this.#ringing = null
  }

  /** Does something that rests on the state as it was before the present handler. Rejects when the actor is to end. */
  released<T>(work: () => Promise<T>): Promise<T> {
    const { signal } = this.ctx
    return new Promise((resolve, reject) => {
      const ignore = onAbort(signal, () => reject(signal.reason))
      this.activation.releaseTraced(() => {
        work().then(resolve, reject).finally(ignore)
      })
    })
  }

  /** Answers the present message with an error. */
  refuse(error: unknown): void {
    this.isTaken = true
    this.respond?.((reply) => reply.reject(error))
  }

  reply(): Deferred<unknown> {
    const { respond, held } = this
    this.isTaken = true
    const settle = (answer: unknown, send: (reply: Deferred<unknown>) => void): void => {
      if (this.activation.life !== this) return
      try {
        this.save(held, answer)
        respond?.(send)
      } catch (error) {
        respond?.((reply) => reply.reject(error))
      }
    }
    return {
      resolve: (value) => {
        const answer = copyOf(value)
        settle(answer, (reply) => reply.resolve(answer))
      },
      reject: (error) => settle(undefined, (reply) => reply.reject(error)),
    }
  }
}

const NONE: readonly never[] = []

/** Members of the context that are those of the actor. */
const OF_ACTOR = [
  ...([
    'self',
    'clock',
    'random',
    'log',
    'signal',
    'spawn',
    'children',
    'child',
    'onStop',
    'watch',
    'unwatch',
  ] as const),
  ...(['link', 'unlink', 'after', 'every', 'sleep', 'timer', 'unstash', 'task', 'pipe'] as const),
  ...(['register', 'find', 'subscribe'] as const),
]

/** The context of the user's set-up. Its methods can be taken apart, like those of an actor. */
class LifeContext {
  readonly #life: Life

  static {
    for (const name of OF_ACTOR)
      Object.defineProperty(LifeContext.prototype, name, {
        get(this: LifeContext): unknown {
          return this.#life.ctx[name]
        },
      })
  }

  constructor(life: Life) {
    this.#life = life
  }

  get key(): string {
    return this.#life.activation.key
  }

  get fence(): number {
    return this.#life.activation.shard.fence
  }

  get remainingMs(): number | null {
    const { held, ctx } = this.#life
    return held === null ? ctx.remainingMs : Math.max(0, held.untilMs - ctx.clock.now())
  }

  get state() {
    return <S extends object>(initial: S, options: StateOptions<S> = {}): S => {
      checkOptions('ctx.state', options, { version: is.integer(1), migrate: is.function })
      const { version = 1, migrate } = options
      const life = this.#life
      const { activation } = life
      const saved = activation.copyState()
      if (saved !== null && activation.stateVersion > version)
        throw new NewerFormatError(`the state of "${activation.key}"`, activation.stateVersion, version)
      const isOld = saved !== null && activation.stateVersion < version
      const state = { ...initial, ...(isOld && migrate ? migrate(saved, activation.stateVersion) : saved) } as S
      life.state = state
      activation.begin(state, version)
      return state
    }
  }

  get events() {
    return <S extends object, E>(
      initial: S,
      apply: (state: S, event: E) => void,
      { keep = 1_000, ...options }: EventOptions<S> = {},
    ): EntityEvents<S, E> => {
      checkOptions('ctx.events', { keep }, { keep: is.integer(1, 10_000) })
      const life = this.#life
      const { activation } = life
      const state = this.state(initial, options)
      activation.log ??= new EventLog(0, keep)
      activation.log.kept = keep
      return {
        state,
        add: (event) => {
          const bytes = activation.shard.codec.encode(event).slice()
          apply(state, event)
          life.events = [...life.events, bytes]
        },
        read: (after = 0) =>
          life.released(async () => (await activation.shard.events(activation.key, after)) as NumberedEvent<E>[]),
      }
    }
  }

  get alarm() {
    return (name: string, time: AlarmTime | null, payload?: unknown): void => {
      const life = this.#life
      const due = time === null ? null : dueTime(time, life.ctx.clock)
      life.setAlarm(name, due && { name, payload: copyOf(payload), ...due })
    }
  }

  get forget() {
    return (): void => void (this.#life.isForgotten = true)
  }

  get tell() {
    return (ref: { tell(name: string, payload?: unknown): unknown }, name: string, payload?: unknown): void => {
      const copy = copyOf(payload)
      const { ctx, tells } = this.#life
      tells.push(() => {
        try {
          ref.tell(name, copy)
        } catch (error) {
          ctx.log.error(`"${name}" cannot be sent`, error)
        }
      })
    }
  }

  get ask() {
    return (ref: AnyRef, name: string, payload?: unknown, options?: AskOptions): Promise<unknown> => {
      const ask = this.#life.ctx.ask as unknown as (ref: AnyRef, name: string, ...rest: unknown[]) => Promise<unknown>
      return this.#life.released(() => ask(ref, name, payload, options))
    }
  }

  get become() {
    return (handlers: object): void => void (this.#life.handlers = handlers as HandlerTable)
  }

  get stop() {
    return (ref?: AnyRef): void => {
      const { ctx } = this.#life
      if (ref === undefined || ref.id === ctx.self.id) this.#life.isEnding = true
      else ctx.stop(ref)
    }
  }

  get stash() {
    return (): Forwarded => {
      this.#life.isTaken = true
      return this.#life.ctx.stash()
    }
  }

  get reply() {
    return (): Deferred<unknown> => this.#life.reply()
  }

  get replyError() {
    return (error: unknown): Forwarded => {
      this.#life.refuse(error)
      return this.#life.ctx.replyError(error)
    }
  }

  get forward() {
    return (to: AnyRef, name?: string, payload?: unknown): Forwarded => {
      const life = this.#life
      const { held, remainingMs } = { held: life.held, remainingMs: this.remainingMs }
      if (held === null) return (life.ctx.forward as (...rest: unknown[]) => Forwarded)(to, name, payload)
      const reply = life.reply()
      const target = to as unknown as { ask(name: string, ...rest: unknown[]): Promise<unknown> }
      const message = name === undefined ? [held.name, held.payload] : [name, payload]
      life.activation.releaseTraced(() => {
        target
          .ask(message[0] as string, message[1], remainingMs === null ? undefined : { timeoutMs: remainingMs })
          .then(reply.resolve, (error) => reply.reject(relayed(error)))
      })
      return life.ctx.replyError(null)
    }
  }
}
