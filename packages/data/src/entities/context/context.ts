import {
  type AnyRef,
  type Clock,
  type Deferred,
  InvalidOptionError,
  type Protocol,
  type SubscribeOptions,
} from '@troupe/core'
import { asDeclined, checkOptions, Forwarded, is, markReplied, NoMessageError } from '@troupe/core/internal/kernel'
import { spawnedActor } from '@troupe/core/internal/operations'
import {
  ALARM_OPTIONS,
  type AlarmTime,
  type AnyAlarmOptions,
  type PendingAlarm,
  slotOf,
} from '@troupe/strategies/internal'
import { EventsDeletedError } from '../../rows/errors.ts'
import { checkEntityKey } from '../../rows/limits.ts'
import { audienceOf, presenceOf } from '../activation/audience.ts'
import type { FollowListener } from '../activation/presence.ts'
import type {
  ContextAskOptions,
  EntityEvents,
  EntityFollower,
  EntityRows,
  EventOptions,
  NumberedEvent,
  StateOptions,
} from '../api/entity.ts'
import { EntityRef } from '../api/entity-ref.ts'
import type { Alarm } from '../format/alarm.ts'
import { eventNumberOf, eventRow } from '../format/row-keys.ts'
import { decodeValue, encodeValue } from '../format/stored-values.ts'
import type { Declaration } from '../runner/declarations.ts'
import { EntityState } from '../runner/entity-state.ts'
import type { AnyProtocol, Life } from '../runner/life.ts'
import { refusalOf } from '../runner/replies.ts'
import { encoded } from '../turn/limits.ts'
import { withChanges } from '../turn/schedule.ts'
import { alarmOf, checkHandlers, pendingOf } from './alarms.ts'
import { rowsOf } from './rows.ts'
import { ask, checkName, forward, isSelf, released, type Target, tell } from './sending.ts'

/** The members of the context that are delegated to the actor. */
const OF_ACTOR = [
  'random',
  'log',
  'signal',
  'caller',
  'spawn',
  'children',
  'child',
  'watch',
  'unwatch',
  'link',
  'unlink',
  'after',
  'every',
  'timer',
  'find',
] as const

/** The maximum number of events that `read` returns. */
const READ_EVENTS = 1_000

/** The context of the user's setup, which adds effects to the current turn. Its methods can be destructured, like an actor's. */
export class LifeContext {
  readonly #life: Life
  /** The alarms of the setup, by slot. */
  #declared: Map<string, Declaration> | null = null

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

  /** The alarms of a setup that has returned. It is static, so that users do not see it. @throws {InvalidOptionError} */
  static takeAlarms(context: LifeContext, handlers: object): readonly Declaration[] {
    const declarations = [...(context.#declared?.values() ?? [])]
    context.#declared = null
    for (const { alarm } of declarations) checkHandlers(context.#life.activation.type, alarm, handlers)
    return declarations
  }

  /** This ref outlives evictions, but not the claim. */
  get self(): AnyRef {
    const { activation, runner, ctx, background } = this.#life
    background.self ??= activation.shard.isOver ? ctx.self : runner.address
    return background.self
  }

  get key(): string {
    return this.#life.activation.key
  }

  get fence(): number {
    return this.#life.activation.shard.fence
  }

  get clock(): Clock {
    const { clock } = this.#life.activation.type
    return { now: () => clock.now(), wall: () => clock.wall() }
  }

  get remainingMs(): number | null {
    const { message, actor } = this.#life
    return message === null || spawnedActor.isStray(actor) ? null : message.remainingMs()
  }

  // State

  get state() {
    return <S extends object>(initial: S, options: StateOptions<S> = {}): S => {
      const life = this.#life
      if (life.state === null) life.state = new EntityState(life.activation, initial, options)
      else life.state.extend(life.activation, initial, options, life.phase === 'set-up')
      return life.state.value as S
    }
  }

  get events() {
    return <S extends object, E>(
      initial: S,
      apply: (state: S, event: E) => void,
      { keep = Number.POSITIVE_INFINITY, ...options }: EventOptions<S> = {},
    ): EntityEvents<S, E> => {
      if (keep !== Number.POSITIVE_INFINITY) checkOptions('ctx.events', { keep }, { keep: is.integer(1) })
      const life = this.#life
      const { type, row } = life.activation
      const state = this.state(initial, options)
      return {
        state,
        add: (event) => {
          const bytes = encoded(row, 'an event', () => encodeValue(type, event).slice())
          const turn = life.turnFor('an event')
          apply(state, event)
          turn.events ??= []
          turn.events.push(bytes)
          turn.keptEvents = keep
        },
        read: (after) => this.#read(after, keep) as Promise<NumberedEvent<E>[]>,
      }
    }
  }

  /** The events of earlier turns, read when those are saved. @param after undefined to begin with the oldest one that is kept */
  #read(after: number | undefined, keep: number): Promise<NumberedEvent<unknown>[]> {
    const { key, row, shard, type } = this.#life.activation
    const last = row.log?.last ?? 0
    const oldest = (): number => Math.max(row.log?.first ?? 1, last - keep + 1)
    const start = after === undefined ? oldest() : Math.max(1, Math.floor(after) + 1)
    if (!(start <= last)) return Promise.resolve([])
    if (start < oldest()) return Promise.reject(eventsDeleted(row.path, start, oldest()))
    return released(this.#life, async () => {
      const events: NumberedEvent<unknown>[] = []
      const end = eventRow(key, Math.min(last + 1, start + READ_EVENTS))
      // A later turn may delete events while a task reads them. The page then ends at the gap.
      for await (const [stored, { value }] of shard.listings.rows(eventRow(key, start), end)) {
        const number = eventNumberOf(stored)
        if (number !== start + events.length) break
        events.push({ number, event: decodeValue(type.codec, value) })
      }
      if (events.length === 0 && start < oldest()) throw eventsDeleted(row.path, start, oldest())
      return events
    })
  }

  get rows() {
    return (name: string): EntityRows<unknown> => rowsOf(this.#life, name)
  }

  // Alarms and jobs

  get alarm() {
    return (name: string, time: (AlarmTime & AnyAlarmOptions) | null, payload?: unknown): void => {
      checkName('ctx.alarm', name)
      if (time === null) this.cancel(name)
      else this.#schedule(alarmOf('ctx.alarm', this.#life.activation, name, time, payload), time)
    }
  }

  get job() {
    return (name: string, payload?: unknown, options?: AnyAlarmOptions): void => {
      checkName('ctx.job', name)
      checkOptions('ctx.job', options, ALARM_OPTIONS)
      const time = Object.assign({ afterMs: 0 }, options)
      this.#schedule(alarmOf('ctx.job', this.#life.activation, name, time, payload), time)
    }
  }

  #schedule(alarm: Alarm, time: AlarmTime): void {
    const life = this.#life
    if (life.phase === 'set-up') {
      this.#declared ??= new Map()
      this.#declared.delete(slotOf(alarm))
      this.#declared.set(slotOf(alarm), { alarm, time })
      return
    }
    checkHandlers(life.activation.type, alarm, life.handlers)
    life.turnFor('ctx.alarm').setAlarm(slotOf(alarm), alarm)
  }

  get cancel() {
    return (name: string, id: string | null = null): boolean => {
      const life = this.#life
      checkName('ctx.cancel', name)
      if (id !== null) checkOptions('ctx.cancel', { id }, ALARM_OPTIONS)
      const slot = slotOf({ name, id })
      const isDeclared = this.#declared?.delete(slot) === true
      const turn = life.turnFor('ctx.alarm')
      const changed = turn.alarms?.get(slot)
      if (changed === null) return isDeclared
      if (changed === undefined && !life.activation.row.alarms.some((one) => slotOf(one) === slot)) return isDeclared
      turn.setAlarm(slot, null)
      return true
    }
  }

  get alarms() {
    return (): PendingAlarm<AnyProtocol>[] => {
      const { activation, openTurn } = this.#life
      audienceOf(activation).seesAlarms = true
      const alarms = withChanges(activation.row.alarms, openTurn?.alarms ?? null)
      return alarms.map((alarm) => pendingOf(alarm, activation.type.codec))
    }
  }

  get forget() {
    return (): void => {
      this.#life.turnFor('ctx.forget').isForgotten = true
    }
  }

  // Followers

  get followers(): readonly EntityFollower[] {
    return presenceOf(this.#life.activation).read()
  }

  get onFollow() {
    return (listener: FollowListener): void => {
      const { activation, phase } = this.#life
      if (typeof listener !== 'function')
        throw new InvalidOptionError('ctx.onFollow', 'listener', 'a function', listener)
      if (phase !== 'set-up')
        throw new InvalidOptionError('ctx.onFollow', 'listener', 'passed in the setup function', listener)
      presenceOf(activation).listen(listener)
    }
  }

  get notifyFollowers() {
    return (): void => {
      audienceOf(this.#life.activation).seesVariables = true
      this.#life.turnFor('ctx.notifyFollowers').notifiesFollowers = true
    }
  }

  // Messages

  get entity() {
    return (protocol: { readonly id: string }, key: string): AnyRef => {
      const { type } = this.#life.activation
      const { types, definition } = type
      const name = protocol?.id === definition.id ? type.name : types.nameOf(protocol?.id)
      if (name === null)
        throw new InvalidOptionError(
          'ctx.entity',
          'protocol',
          'an entity type that this node has joined with entities(...)',
          protocol?.id,
        )
      checkEntityKey(key)
      return new EntityRef(types, name, key, this.#life)
    }
  }

  get tell() {
    return (ref: Target, name: string, payload?: unknown): void => tell(this.#life, ref, name, payload, null)
  }

  get ask() {
    return (ref: Target, name: string, payload?: unknown, options?: ContextAskOptions): Promise<unknown> =>
      ask(this.#life, ref, name, payload, options)
  }

  get forward() {
    return (to: Target, name?: string, payload?: unknown): Forwarded => {
      const life = this.#answering('ctx.forward')
      return forward(life, to, name === undefined ? life.currentMessage() : { name, payload })
    }
  }

  get reply() {
    return (): Deferred<unknown> => this.#answering('ctx.reply').replies.defer()
  }

  get replyError() {
    return (error: unknown): Forwarded => {
      const life = this.#answering('ctx.replyError')
      if (life.message !== null) life.decide(refusalOf(life.message, asDeclined(error)))
      return Forwarded.instance
    }
  }

  /** A task, a job or a callback must not answer the request of the running handler. @throws {NoMessageError} */
  #answering(action: string): Life {
    const life = this.#life
    if (life.phase === 'running' && spawnedActor.isStray(life.actor))
      throw new NoMessageError(
        life.activation.path,
        action,
        'call it in the handler, not in a task, a job or a callback',
      )
    return life
  }

  // The actor

  get onStop() {
    return (run: () => unknown): void => this.#life.ctx.onStop(() => cleanUp(this.#life, run))
  }

  get register() {
    return (protocol: Protocol<AnyProtocol>): void => {
      const life = this.#life
      life.ctx.register(protocol)
      if (life.phase !== 'set-up') life.background.isRegistered = true
    }
  }

  get subscribe() {
    return (protocol: Protocol<AnyProtocol>, name: string, options?: SubscribeOptions): void => {
      const life = this.#life
      life.ctx.subscribe(protocol, name, options)
      if (life.phase !== 'set-up') life.background.isRegistered = true
    }
  }

  get become() {
    return (handlers: object): void => {
      if (typeof handlers !== 'object' || handlers === null)
        throw new InvalidOptionError('ctx.become', 'handlers', 'an object of handlers', handlers)
      this.#life.become(handlers)
    }
  }

  get stop() {
    return (ref?: AnyRef, options?: { readonly drain?: boolean }): void => {
      const { ctx } = this.#life
      if (ref === undefined || isSelf(this.#life, ref)) this.#life.turnFor('ctx.stop').isStopping = true
      else ctx.stop(ref, options)
    }
  }

  get stash() {
    return (): Forwarded => {
      this.#answering('ctx.stash').stash()
      return Forwarded.instance
    }
  }

  get unstash() {
    return (): void => {
      const { ctx, runner, activation } = this.#life
      ctx.unstash()
      activation.mailbox.unstash()
      runner.wake()
    }
  }

  get sleep() {
    return (delayMs: number): Promise<void> => this.#life.background.track(this.#life.ctx.sleep(delayMs))
  }

  get task() {
    return (work: (signal: AbortSignal) => unknown): void =>
      this.#life.ctx.task((signal) => this.#life.background.track((async () => work(signal))(), true))
  }

  get pipe() {
    return (work: Promise<unknown>, name: string, onError?: string): void => {
      const life = this.#life
      life.ctx.pipe(typeof work?.then === 'function' ? life.background.track(work) : work, name, onError)
      life.background.pipes++
    }
  }
}

/** The text is Troupe's own, so clients may see it. */
function eventsDeleted(path: string, wanted: number, oldest: number): Error {
  return markReplied(new EventsDeletedError(path, wanted, oldest))
}

/** Runs a `ctx.onStop` callback, which comes after the last turn. */
async function cleanUp(life: Life, run: () => unknown): Promise<void> {
  const wasChanged = life.hasChanges()
  await run()
  const { path, type } = life.activation
  if (!wasChanged && life.hasChanges())
    type.warn(`changes to the state of ${path} in ctx.onStop are not saved; change the state in a handler`, 'onStop')
}
