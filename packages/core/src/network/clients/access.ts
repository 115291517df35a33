import { describe, TroupeError } from '../../host/errors.ts'
import type { ActorRef } from '../../kernel/actor/ref.ts'
import { protocolOf } from '../../kernel/actor/threading.ts'
import type { Caller } from '../../kernel/ask/caller.ts'
import type { LocalTarget } from '../../kernel/cell/cell-host.ts'
import { promiseOf } from '../../kernel/cell/promise-of.ts'
import type { Rules, Schema, Validated } from './exposure.ts'

/** A server has rejected a client's message before any handler saw it. The client gets the code as `cause.causeCode`. */
export class AccessError extends TroupeError {
  static override readonly brand: symbol = Symbol.for('troupe.AccessError')
  override readonly name = 'AccessError'
  readonly code: 'ACCESS_DENIED' | 'INVALID_PAYLOAD' | 'RATE_LIMITED'
  override readonly retryable: boolean

  constructor(code: AccessError['code'], message: string, retryable: boolean = code === 'RATE_LIMITED') {
    super(message)
    this.code = code
    this.retryable = retryable
  }
}

/** A message as the rules see it. */
export interface Call {
  readonly name: string
  readonly payload: unknown
  /** The key of the entity that it is for. */
  readonly key?: string
  /** Makes the payload for the receiving actor from the checked one. Default: the same. */
  readonly pack?: (payload: unknown) => unknown
}

/** An actor that passes the messages of clients to entities. */
export interface Relay {
  /** The protocol id under which `expose` has the rules. */
  readonly id: string
  /** The protocol id of its entity, if it leads to only one. */
  readonly protocol?: string | undefined
  /** The name of its long poll. Long polls have a rate limit of their own, and `allow` decides again on their answers. */
  readonly poll?: string
  /** @returns an error for a malformed message */
  unpack(name: string, payload: unknown): Call | Error
}

/** The payload to deliver, or the reason not to. */
export type Verdict = { readonly payload: unknown; readonly error?: undefined } | { readonly error: Error }

/** Decides on a message. @throws the errors of `allow` and of the schema, also as a rejection */
export type Check = () => Verdict | Promise<Verdict>

const ALLOWED: Verdict = { payload: undefined }

/** A message has so many issues of its schema in its error, with at most so many characters each. */
const MAX_ISSUES = 3
const MAX_ISSUE_LENGTH = 200

/** The rules for all that `expose` does not list, on a node with `admit`. */
const CLOSED: Rules = { messages: new Map(), allow: undefined }

/** A producer gives its ref to its consumer, which may run in a client. The producer checks who confirms. */
const OF_PRODUCER: Rules = { messages: new Map([['$confirmed', null]]), allow: undefined }

/** Applies the rules of `expose` to the messages of clients. */
export class Access {
  /** Finds the relay that an actor is. The package of entities sets it. */
  relayOf: (target: Pick<LocalTarget, 'ref' | 'path'>) => Relay | null = () => null
  /** Called after `replace`. */
  readonly listeners: Set<() => void> = new Set()
  /** Whether the node has `admit`. */
  readonly hasCallers: boolean
  #rules: ReadonlyMap<string, Rules | null>
  readonly #protocolsOf: (ref: ActorRef<never>) => readonly string[]

  /** @param protocolsOf the ids under which an actor is registered */
  constructor(
    rules: ReadonlyMap<string, Rules | null>,
    hasCallers: boolean,
    protocolsOf: (ref: ActorRef<never>) => readonly string[],
  ) {
    this.#rules = rules
    this.hasCallers = hasCallers
    this.#protocolsOf = protocolsOf
  }

  /** Applies other rules from now on, for a shared system whose module has run again. */
  replace(rules: ReadonlyMap<string, Rules | null>): void {
    this.#rules = rules
    for (const listener of this.listeners) listener()
  }

  /** Whether `expose` lists a protocol, with or without rules. */
  has(id: string): boolean {
    return this.#rules.has(id)
  }

  /** Whether clients have a caller, or any protocol has rules. */
  get isRestricted(): boolean {
    return this.hasCallers || [...this.#rules.values()].some((rules) => rules !== null)
  }

  /** The messages that `expose` lists for a protocol. @returns null if it is exposed without rules */
  listed(id: string): readonly string[] | null {
    const rules = this.#rules.get(id)
    return rules === null ? null : [...(rules?.messages.keys() ?? [])]
  }

  /**
   * Checks the name, then the caller, then the payload.
   *
   * @throws the errors of `allow` and of the schema, also as a rejection
   */
  check(caller: Caller | null, target: LocalTarget, relay: Relay | null, sent: Call): Verdict | Promise<Verdict> {
    // A node that dials a client does not call `admit`.
    if (caller === null && this.hasCallers) return denied('only clients that dial the server are admitted')
    const rules = this.#rulesOf(target, relay, sent.name)
    if (rules === null) return sent
    const call = relay?.unpack(sent.name, sent.payload) ?? sent
    return call instanceof Error ? { error: call } : applied(rules, caller, call, sent)
  }

  /** Like `check`, for a message that names its exposed protocol instead of an actor. A schema that throws gives its verdict a `cause`. */
  checkListed(caller: Caller, id: string, call: Call): Verdict | Promise<Verdict> {
    return applied(this.#rules.get(id) ?? CLOSED, caller, call, call, validatedOrFailed)
  }

  /** Repeats the call of `allow` for a message that has passed `checkListed`. */
  permits(caller: Caller, id: string, call: Call): Verdict | Promise<Verdict> {
    const rules = this.#rules.get(id) ?? CLOSED
    // A reload may have withdrawn the message, and its `allow` with it.
    if (!rules.messages.has(call.name)) return unlisted(rules, call.name)
    return permission(rules, caller, call)?.() ?? ALLOWED
  }

  /** @returns null unless `expose` has rules for the protocol */
  rulesFor(id: string): Rules | null {
    return this.#rules.get(id) ?? null
  }

  /** Repeats the call of `allow` for a message that has passed `check`. @returns null if its rules have no `allow` */
  recheck(caller: Caller | null, target: LocalTarget, relay: Relay, { name, payload }: Call): Check | null {
    const rules = this.#rulesOf(target, relay, name)
    return rules && permission(rules, caller, relay.unpack(name, payload) as Call)
  }

  /** An actor with several exposed protocols accepts the messages of each. @returns null if it accepts all, which needs a node without `admit` */
  #rulesOf(target: LocalTarget, relay: Relay | null, name: string): Rules | null {
    if (relay !== null && this.hasCallers) return this.#rules.get(relay.id) ?? CLOSED
    if (relay !== null && this.#rules.has(relay.id)) return this.#rules.get(relay.id) ?? null
    // An entity whose type has no `entitiesOf` is an actor like any other.
    const own = relay?.protocol ?? protocolOf(target.ref)
    const ids = [...this.#protocolsOf(target.ref), ...(own === null ? [] : [own])]
    const all = ids.flatMap((id) => this.#rules.get(id) ?? [])
    if (this.hasCallers && own?.startsWith('troupe.producer.')) all.push(OF_PRODUCER)
    return all.find(({ messages }) => messages.has(name)) ?? all[0] ?? (this.hasCallers ? CLOSED : null)
  }
}

/** @param sent the verdict for a message without a schema */
function applied(
  rules: Rules,
  caller: Caller | null,
  call: Call,
  sent: Call,
  validate = validated,
): Verdict | Promise<Verdict> {
  const schema = rules.messages.get(call.name)
  if (schema === undefined) return unlisted(rules, call.name)
  const verdict = permission(rules, caller, call)?.() ?? ALLOWED
  return after(verdict, (allowed) => (allowed !== ALLOWED ? allowed : schema === null ? sent : validate(schema, call)))
}

function permission({ allow }: Rules, caller: Caller | null, { name, key }: Call): Check | null {
  if (allow === undefined) return null
  const verdictOf = (isAllowed: unknown): Verdict =>
    isAllowed === true ? ALLOWED : denied(`this caller is not allowed to send "${name}" to this receiver`)
  // `createSystem` accepts `allow` only together with `admit`.
  return () => after(key === undefined ? allow(caller!, name) : allow(caller!, key, name), verdictOf)
}

function unlisted(rules: Rules, name: string): Verdict {
  const why = `${describe(name)} is not listed in ${rules.facade?.definedBy ?? '"messages"'} of the server's "expose"`
  const wayOut = 'no rule applies to this receiver; expose its protocol, or register it under an exposed one'
  return denied(rules === CLOSED ? `${why}: ${wayOut}` : why)
}

function denied(why: string): Verdict {
  return { error: new AccessError('ACCESS_DENIED', why) }
}

function validated(schema: Schema<unknown>, { name, payload, pack }: Call): Verdict | Promise<Verdict> {
  return after(schema['~standard'].validate(payload), (result: Validated<unknown>) => {
    if (!result.issues) return { payload: pack === undefined ? result.value : pack(result.value) }
    const issues = result.issues.slice(0, MAX_ISSUES).map(({ message, path = [] }) => {
      const keys = Array.from(path, (part) => String(typeof part === 'object' ? part.key : part))
      return `${['payload', ...keys].join('.')}: ${message}`.slice(0, MAX_ISSUE_LENGTH)
    })
    return { error: new AccessError('INVALID_PAYLOAD', `"${name}" has an invalid payload: ${issues.join('; ')}`) }
  })
}

/** A repeated request would make the schema throw again, so this error is not retryable, unlike that of `allow`. */
function validatedOrFailed(schema: Schema<unknown>, call: Call): Verdict | Promise<Verdict> {
  const failed = (cause: unknown): Verdict => {
    const error = new AccessError('INVALID_PAYLOAD', `the schema of "${call.name}" in the server's "expose" threw`)
    return { error: Object.assign(error, { cause }) }
  }
  try {
    const verdict = validated(schema, call)
    return verdict instanceof Promise ? verdict.catch(failed) : verdict
  } catch (cause) {
    return failed(cause)
  }
}

/** Like `then`, but synchronous for a value that is not a promise. */
function after<T>(value: T | Promise<T>, next: (value: T) => Verdict | Promise<Verdict>): Verdict | Promise<Verdict> {
  const promise = promiseOf(value) as Promise<T> | null
  return promise === null ? next(value as T) : promise.then(next)
}
