import { InvalidOptionError, type Random, SeededRandom } from '@troupe/core'
import {
  asDeclined,
  checkOptions,
  Forwarded,
  type Handler,
  handlerOf,
  type OutputOptions,
  OWN_OUTPUT,
  type Publisher,
  roleOf,
} from '@troupe/core/internal/kernel'
import { failureOf } from '../../consensus/raft/failure.ts'
import { type AlarmTime, type AnyAlarmOptions, slotOf } from '../../time/alarms.ts'
import { InvalidStateError } from '../errors.ts'
import type { Publication } from '../outputs/feeds.ts'
import { codec, copyOf } from '../state/copies.ts'
import { DICTIONARY, kindOf, OBJECT, tokensOf, valueOfTokens } from '../state/graph.ts'
import type { Tracker } from '../state/tracker.ts'
import { type Alarm, type Alarms, alarmOf, type Declaration, declarationOf, pendingOf } from './alarms.ts'
import type { AnyContext, Replicated } from './replicated.ts'
import { WITH_ID } from './request-ids.ts'
import { VERSION_CHECKS, type VersionOptions } from './versions.ts'

export type Message = readonly [name: string, payload: unknown]
export type Fields = Record<string, unknown>

/** The answer of a handler that has returned. */
export type Answer = { readonly result: unknown } | { readonly refusal: Error }

/** The surroundings of one call of a handler. */
export interface Turn {
  readonly wallMs: number
  /** Called at the first random number. */
  readonly seedOf: () => number
  /** Null while the log holds calls. */
  readonly alarms: Alarms | null
  /** Gets the published values; null in a query. */
  readonly published: Publication[] | null
  /** Copies the result faster than through the proxies of a tracked state. */
  readonly tracker?: Pick<Tracker, 'copyResult'>
  /** Whether the result is encoded before the state can change. */
  readonly isEncoded?: boolean
  /** Only in a write whose changes are logged. */
  readonly root?: { ended?: Set<string> }
}

const IN_SETUP: Turn = { wallMs: 0, seedOf: () => 0, alarms: null, published: null }
const RESERVED: readonly string[] = ['$status', WITH_ID]

const NEEDS_ALL = 'needs all replicas, so update and start their nodes first'
const SYNCHRONOUS = 'synchronous; do I/O in the actor that asks the group, and send the result in the payload'

/** The setup and the handlers of a replicated actor on one replica, with their context. */
export class Behaviour {
  readonly title: string
  options: VersionOptions<unknown> = {}
  /** Whether the setup calls `ctx.state`. */
  hasState = false
  /** Returns the group's version. */
  version: () => number = () => 1
  /** The alarms that the setup sets, by slot. */
  declarations: Map<string, Declaration> = new Map()
  /** The option `replay` of each output. */
  outputs: Map<string, number> = new Map()
  readonly #definition: Replicated<unknown>
  readonly #now: () => number
  /** The object that the setup has returned, for handlers that use `this`. */
  #self: object = {}
  #handlers: ReadonlyMap<string, Handler> = new Map()
  // These belong to the running handler.
  #phase: 'setup' | 'handler' | 'idle' = 'idle'
  #turn: Turn = IN_SETUP
  #random: Random | null = null
  #refusal: Error | null = null

  /** @param now the time from which the alarms of the setup count */
  constructor(definition: Replicated<unknown>, now: () => number) {
    this.#definition = definition
    this.#now = now
    this.title = `replicated "${definition.id}"`
  }

  get handlers(): ReadonlyMap<string, Handler> {
    return this.#handlers
  }

  /**
   * Runs the setup.
   *
   * @param stateOf returns the state for the argument of `ctx.state`
   * @param hasTime false if each replica fills in new fields by itself, as with a log of calls. The time is 0 then
   */
  setUp(stateOf: (initial: Fields) => object, hasTime: boolean): void {
    let mayDeclare = true
    const state = <S extends object>(initial: S, options: VersionOptions<S> = {}): S => {
      if (!mayDeclare) throw new InvalidOptionError(this.title, 'ctx.state', 'called once, in the setup', initial)
      mayDeclare = false
      this.hasState = true
      checkOptions(`ctx.state of ${this.title}`, options, VERSION_CHECKS)
      this.options = options as VersionOptions<unknown>
      return stateOf(this.fieldsOf(initial, 'initial')) as S
    }
    this.declarations = new Map()
    this.outputs = new Map()
    this.#begin('setup', hasTime ? { ...IN_SETUP, wallMs: this.#now() } : IN_SETUP)
    this.#self = this.#definition.replicate(this.#contextWith(state))
    this.#phase = 'idle'
    mayDeclare = false
    this.#handlers = handlersOf(this.#self, this.title, this.outputs)
    for (const { alarm } of this.declarations.values()) this.#checkHandlers(alarm)
  }

  /** Runs a handler, and copies its result. */
  call([name, payload]: Message, turn: Turn): Answer {
    this.#begin('handler', turn)
    const result = this.#callHandler(name, payload)
    if (result instanceof Promise) {
      // The error below reports the mistake. An unhandled rejection would end the process.
      result.catch(() => {})
      throw new InvalidOptionError(this.title, name, SYNCHRONOUS, result)
    }
    if (this.#refusal !== null) return { refusal: this.#refusal }
    return { result: turn.tracker === undefined ? copyOf(result) : turn.tracker.copyResult(result, turn.isEncoded) }
  }

  /** @throws {InvalidOptionError} */
  handlerOf(name: string): Handler {
    const handler = this.#handlers.get(name)
    if (handler !== undefined) return handler
    throw new InvalidOptionError(
      this.title,
      'message',
      'handled by the primary, so update all nodes before you send it',
      name,
    )
  }

  /** A node with other code may take a write for a query. @throws {InvalidOptionError} */
  checkQuery(name: string): void {
    if (roleOf(this.handlerOf(name)) !== 'query')
      throw new InvalidOptionError(this.title, name, 'a query on all nodes, or on none', name)
  }

  /** @throws {InvalidOptionError} */
  fieldsOf(state: unknown, option: string): Fields {
    const kind = kindOf(state)
    if (kind === OBJECT || kind === DICTIONARY) return state as Fields
    const expected = 'an object of plain data, such as { items: [] }'
    throw new InvalidOptionError(`ctx.state of ${this.title}`, option, expected, state)
  }

  #begin(phase: 'setup' | 'handler', turn: Turn): void {
    this.#phase = phase
    this.#turn = turn
    this.#random = null
    this.#refusal = null
  }

  #callHandler(name: string, payload: unknown): unknown {
    try {
      return this.handlerOf(name).call(this.#self, payload)
    } catch (cause) {
      if (!Error.isError(cause) || cause.name !== 'DataCloneError') throw cause
      throw new InvalidStateError(`${this.title}: structuredClone cannot copy the state; use ctx.copy(value)`, {
        cause,
      })
    } finally {
      this.#phase = 'idle'
    }
  }

  #setAlarm(name: string, time: (AlarmTime & AnyAlarmOptions) | null, payload: unknown): void {
    if (time === null) return void this.#alarms('ctx.alarm').cancel(name)
    const isSetup = this.#phase === 'setup'
    const alarm = alarmOf(name, time, payload, isSetup ? this.#now() : this.#turn.wallMs)
    if (isSetup) return void this.declarations.set(slotOf(alarm), declarationOf(alarm, time))
    this.#checkHandlers(alarm)
    this.#alarms('ctx.alarm').set(alarm)
  }

  #checkHandlers({ name, retry }: Alarm): void {
    if (retry?.timeoutMs !== undefined)
      throw new InvalidOptionError(
        'ctx.alarm',
        'timeoutMs',
        'omitted, because handlers are synchronous',
        retry.timeoutMs,
      )
    for (const message of [name, retry?.onGiveUp ?? name]) {
      const handler = this.#handlers.get(message)
      if (handler === undefined || roleOf(handler) === 'query')
        throw new InvalidOptionError('ctx.alarm', 'name', `a handler of ${this.title} that is no query`, message)
    }
  }

  #alarms(call: string): Alarms {
    if (this.#phase !== 'handler') throw new InvalidStateError(`${this.title}: call ${call} in a handler`)
    if (this.#turn.alarms !== null) return this.#turn.alarms
    throw new InvalidStateError(`${this.title}: ${call} ${NEEDS_ALL}`)
  }

  #output(name: string, { replay = 0, onObservers }: OutputOptions): Publisher<unknown> {
    const title = `output "${name}" of ${this.title}`
    if (this.#phase !== 'setup') throw new InvalidStateError(`${title} must be made in the setup`)
    const uncounted = 'unused, because no replica knows the observers of other nodes'
    if (onObservers !== undefined) throw new InvalidOptionError(title, 'onObservers', uncounted, onObservers)
    this.outputs.set(name, replay)
    const publish = (value: Publication[1]): void => {
      const published = this.#phase === 'handler' ? this.#turn.published : null
      if (published === null) throw new InvalidStateError(`${title} can publish only in a handler that is no query`)
      const { root } = this.#turn
      if (value instanceof Uint8Array && root?.ended?.has(name) === true)
        throw new InvalidStateError(
          `${title} has ended permanently; to use it again, publish a last value instead of ending it`,
        )
      if (!(value instanceof Uint8Array)) {
        if (root === undefined) throw new InvalidStateError(`the end of ${title} ${NEEDS_ALL}`)
        root.ended = new Set(root.ended).add(name)
      }
      published.push([name, value])
    }
    return {
      handler: () => {},
      get observers(): number {
        throw new InvalidOptionError(title, 'observers', uncounted, undefined)
      },
      next: (value) => publish(codec.encode(value).slice()),
      error: (error) => publish(failureOf(error)),
      complete: () => publish('complete'),
    }
  }

  #contextWith(state: AnyContext['state']): AnyContext {
    const time = (): number => this.#turn.wallMs
    const random = (): Random => {
      this.#random ??= new SeededRandom(this.#turn.seedOf())
      return this.#random
    }
    const version = (): number => this.version()
    return {
      state,
      get version() {
        return version()
      },
      clock: { now: time, wall: time },
      random: {
        next: () => random().next(),
        below: (bound) => random().below(bound),
        stream: (name) => random().stream(name),
      },
      copy: <T>(value: T): T => valueOfTokens(tokensOf(value)) as T,
      alarm: (name: string, when: (AlarmTime & AnyAlarmOptions) | null, payload?: unknown) =>
        this.#setAlarm(name, when, payload),
      cancel: (name, id = null) => this.#alarms('ctx.cancel').cancel(slotOf({ name, id })),
      alarms: () => this.#alarms('ctx.alarms').list().map(pendingOf),
      [OWN_OUTPUT]: (name, options) => this.#output(name, options),
      replyError: (error) => {
        this.#refusal ??= asDeclined(error)
        return Forwarded.instance
      },
    }
  }
}

/** @throws the refusal */
export function resultOf(answer: Answer): unknown {
  if ('refusal' in answer) throw answer.refusal
  return answer.result
}

/** Lists the messages of an object, with those of its class, but without its outputs. @throws {InvalidOptionError} */
function handlersOf(self: object, title: string, outputs: ReadonlyMap<string, unknown>): ReadonlyMap<string, Handler> {
  if (typeof self !== 'object' || self === null || self instanceof Promise)
    throw new InvalidOptionError(title, 'setup', 'a synchronous function that returns the handlers', self)
  const handlers = new Map<string, Handler>()
  for (let owner: object | null = self; owner !== null; owner = Object.getPrototypeOf(owner))
    for (const name of Object.getOwnPropertyNames(owner)) {
      const handler = handlerOf(self, name)
      if (handler === undefined || outputs.has(name)) continue
      if (RESERVED.includes(name)) throw new InvalidOptionError(title, name, 'renamed, because the group uses it', name)
      if (handler.constructor.name === 'AsyncFunction' || roleOf(handler) === 'job')
        throw new InvalidOptionError(title, name, SYNCHRONOUS, handler)
      handlers.set(name, handler)
    }
  return handlers
}
