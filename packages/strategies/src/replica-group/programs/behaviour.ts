import { InvalidOptionError, type Random, SeededRandom } from '@troupe/core'
import { asDeclined, checkOptions, Forwarded, type Handler, handlerOf, roleOf } from '@troupe/core/internal'
import { InvalidStateError } from '../errors.ts'
import { DICTIONARY, kindOf, OBJECT, tokensOf, valueOfTokens } from '../state/graph.ts'
import { copyOf } from './program.ts'
import type { Replicated, ReplicatedContext } from './replicated.ts'
import { VERSION_CHECKS, type VersionOptions } from './versions.ts'

export type Message = readonly [name: string, payload: unknown]
export type Fields = Record<string, unknown>

/** The answer of a handler that has returned. */
export type Answer = { readonly result: unknown } | { readonly refusal: Error }

const SYNCHRONOUS = 'synchronous; do I/O in the actor that asks the group, and send the result in the payload'

/** The setup and the handlers of a replicated actor on one replica, with their context. */
export class Behaviour {
  readonly title: string
  options: VersionOptions<unknown> = {}
  /** Whether the setup calls `ctx.state`. */
  hasState = false
  /** Returns the group's version. */
  version: () => number = () => 1
  readonly #definition: Replicated<unknown>
  /** The object that the setup has returned, for handlers that use `this`. */
  #self: object = {}
  #handlers: ReadonlyMap<string, Handler> = new Map()
  // These belong to the running handler.
  #wallMs = 0
  #seedOf: () => number = () => 0
  #random: Random | null = null
  #refusal: Error | null = null

  constructor(definition: Replicated<unknown>) {
    this.#definition = definition
    this.title = `replicated "${definition.id}"`
  }

  get handlers(): ReadonlyMap<string, Handler> {
    return this.#handlers
  }

  /** Runs the setup. @param stateOf returns the state for the argument of `ctx.state` */
  setUp(stateOf: (initial: Fields) => object): void {
    let mayDeclare = true
    const state = <S extends object>(initial: S, options: VersionOptions<S> = {}): S => {
      if (!mayDeclare) throw new InvalidOptionError(this.title, 'ctx.state', 'called once, in the setup', initial)
      mayDeclare = false
      this.hasState = true
      checkOptions(`ctx.state of ${this.title}`, options, VERSION_CHECKS)
      this.options = options as VersionOptions<unknown>
      return stateOf(this.fieldsOf(initial, 'initial')) as S
    }
    // The defaults of new fields must be the same on all replicas, whenever each one loads.
    this.#begin(0, () => 0)
    this.#self = this.#definition.replicate(this.#contextWith(state))
    mayDeclare = false
    this.#handlers = handlersOf(this.#self, this.title)
  }

  /** Runs a handler, and copies its result. @param seedOf called at its first random number */
  call([name, payload]: Message, wallMs: number, seedOf: () => number): Answer {
    this.#begin(wallMs, seedOf)
    const result = this.#callHandler(name, payload)
    if (result instanceof Promise) {
      // The error below reports the mistake. An unhandled rejection would end the process.
      result.catch(() => {})
      throw new InvalidOptionError(this.title, name, SYNCHRONOUS, result)
    }
    return this.#refusal === null ? { result: copyOf(result) } : { refusal: this.#refusal }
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

  #begin(wallMs: number, seedOf: () => number): void {
    this.#wallMs = wallMs
    this.#seedOf = seedOf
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
    }
  }

  #contextWith(state: ReplicatedContext['state']): ReplicatedContext {
    const time = (): number => this.#wallMs
    const random = (): Random => {
      this.#random ??= new SeededRandom(this.#seedOf())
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

/** Lists the messages of an object, with those of its class. @throws {InvalidOptionError} */
function handlersOf(self: object, title: string): ReadonlyMap<string, Handler> {
  if (typeof self !== 'object' || self === null || self instanceof Promise)
    throw new InvalidOptionError(title, 'setup', 'a synchronous function that returns the handlers', self)
  const handlers = new Map<string, Handler>()
  for (let owner: object | null = self; owner !== null; owner = Object.getPrototypeOf(owner))
    for (const name of Object.getOwnPropertyNames(owner)) {
      const handler = handlerOf(self, name)
      if (handler === undefined) continue
      if (name.startsWith('$')) throw new InvalidOptionError(title, name, 'named without a leading "$"', name)
      if (handler.constructor.name === 'AsyncFunction' || roleOf(handler) === 'job')
        throw new InvalidOptionError(title, name, SYNCHRONOUS, handler)
      handlers.set(name, handler)
    }
  return handlers
}
