import { describe, InvalidOptionError } from '../../host/errors.ts'
import { is, requireOptions } from '../../host/options.ts'
import { idOf, type MessageName, type Payload, type Protocol } from '../../kernel/actor/protocol.ts'
import type { Caller } from '../../kernel/ask/caller.ts'

/** The part of a Standard Schema (standardschema.dev, version 1) that Troupe uses. zod, valibot and ArkType implement it. */
export interface Schema<T> {
  readonly '~standard': {
    readonly version: 1
    readonly validate: (value: unknown) => Validated<T> | Promise<Validated<T>>
  }
}

/** The result of a {@link Schema}. */
export type Validated<T> =
  | { readonly value: T; readonly issues?: undefined }
  | {
      readonly issues: readonly {
        readonly message: string
        readonly path?: readonly (PropertyKey | { readonly key: PropertyKey })[] | undefined
      }[]
    }

/** `z.void()` describes a message without a payload, but TypeScript does not assign `void` to `undefined`. */
// biome-ignore lint/suspicious/noConfusingVoidType: the output type of such a schema
type OrVoid<T> = undefined extends T ? T | void : T

/** The rules for clients. `Subject` is the message name, preceded by the key for entities. */
export interface ExposeOptions<P, Subject extends readonly unknown[] = [message: MessageName<P>]> {
  /**
   * The only messages that clients may send or follow: their names, or an object with a schema for each payload. The handler gets
   * the schema's output. `true` accepts any payload.
   */
  readonly messages:
    | readonly MessageName<P>[]
    | { readonly [K in MessageName<P>]?: true | Schema<OrVoid<Payload<P, K>[0]>> }
  /**
   * Decides on each message. Any result but `true` rejects it. Requires `admit`, with which entities must have it: `() => true`
   * shares all keys with all callers. Default for actors: all callers are allowed.
   */
  readonly allow?: (caller: Caller, ...subject: Subject) => boolean | Promise<boolean>
}

/** An entry of `expose`: the result of `exposed` or `entitiesOf`, or a protocol on a node without `admit`. */
export interface Exposure {
  readonly id: string
  /** The {@link ExposeOptions}, which `createSystem` checks. Without them, clients may send all messages. @internal */
  readonly rules?: object | undefined
  /** Whether the protocol leads to entities. @internal */
  readonly isKeyed?: boolean
  /** @internal */
  readonly facade?: Facade
}

/**
 * Stands between clients and the entities of a library, such as the runs of a workflow. The rules list its messages, and it
 * translates them. The package of entities calls it.
 */
export interface Facade {
  /** The function that has made it. */
  readonly definedBy: 'workflowsOf' | 'queueOf'
  /** Handles a message that has passed the rules. Only errors that are marked as replied are meant for the client. */
  ask(request: FacadeRequest): Promise<unknown>
  /** @returns null if the message cannot be followed, or streamed */
  viewOf(name: string, isStream: boolean): FacadeView | null
  /** Adds the jobs of an HTTP request to a queue, in their order. An invalid job adds none. An error has `isPartial` if others were added. */
  addJobs?(
    system: unknown,
    jobs: readonly RequestedJob[],
    timeoutMs: number,
  ): Promise<readonly { readonly id: string; readonly isNew: boolean }[]>
}

/** The options of a job that the rules of a queue can allow to HTTP clients. */
export const JOB_OPTIONS: readonly string[] = ['delayMs', 'at', 'priority', 'group']

/** A job that has passed the rules. */
export interface RequestedJob extends Pick<FacadeRequest, 'payload' | 'id' | 'fingerprint' | 'isAutomatic'> {
  /** The options of `add` that the rules allow. Their values are not checked yet. */
  readonly options: object
}

export interface FacadeRequest {
  /** The `ActorSystem`, and the `EntityRef` of the key. */
  readonly system: unknown
  readonly entity: unknown
  readonly name: string
  readonly payload: unknown
  /** The request id, which is unique to the caller. */
  readonly id: string | undefined
  /** A digest of an HTTP request. The same id with another fingerprint is refused. */
  readonly fingerprint?: string | undefined
  /** Whether the typed client has made up the id, for the attempts of one call. */
  readonly isAutomatic?: boolean
  readonly timeoutMs: number
  /** Aborts a wait. */
  readonly signal?: AbortSignal | undefined
}

/** The query of the entity behind a followed message. */
export interface FacadeView {
  readonly name: string
  /** Makes the value for the client from the answer of the query, which it must not change. */
  show(answer: unknown, source: Pick<FacadeRequest, 'system' | 'entity'>): unknown
}

/**
 * Lists what clients may send to the actors of a protocol: `expose: [exposed(Lobby, { messages: ['rooms'] })]`. The rules hold
 * for actors that are registered under the protocol, or defined with it. With `admit`, an actor without rules accepts nothing.
 */
export function exposed<P>(protocol: Protocol<P>, rules: ExposeOptions<NoInfer<P>>): Exposure {
  return { id: idOf('exposed', protocol), rules: rules ?? {} }
}

/** Checked {@link ExposeOptions}. */
export interface Rules {
  /** Null in place of a schema accepts any payload. */
  readonly messages: ReadonlyMap<string, Schema<unknown> | null>
  readonly allow: ((caller: Caller, ...subject: readonly string[]) => unknown) | undefined
  readonly facade?: Facade | undefined
}

/**
 * @returns the rules by protocol id; null for a protocol without any
 * @throws {InvalidOptionError | UnknownOptionError}
 */
export function rulesOf(expose: readonly Exposure[], hasAdmit: boolean): ReadonlyMap<string, Rules | null> {
  const all = new Map<string, Rules | null>()
  for (const { id, rules, isKeyed = false, facade } of expose) {
    if (rules === undefined && hasAdmit) {
      const rule = isKeyed ? 'entitiesOf(Room, { messages: [...], allow })' : 'exposed(Lobby, { messages: [...] })'
      const expected = `restricted to listed messages if "admit" is set: ${rule}`
      throw new InvalidOptionError('createSystem', 'expose', expected, id)
    }
    if (all.has(id) && (rules !== undefined || all.get(id) !== null))
      throw new InvalidOptionError('createSystem', 'expose', 'a list with one entry for each protocol', id)
    const where = facade?.definedBy ?? (isKeyed ? 'entitiesOf' : 'exposed')
    all.set(id, rules === undefined ? null : { ...checked(where, rules, hasAdmit), facade })
    if (isKeyed && hasAdmit && all.get(id)!.allow === undefined) {
      const example = where === 'queueOf' ? '(caller) => caller.id === "billing"' : '(caller, key) => key === caller.id'
      const expected = `set for "${id}" if "admit" is set: ${example}, or () => true to share it with all callers`
      throw new InvalidOptionError(where, 'allow', expected, undefined)
    }
  }
  return all
}

function checked(where: string, options: object, hasAdmit: boolean): Rules {
  const allowCheck = (value: unknown): string | null =>
    is.function(value) ?? (hasAdmit ? null : 'used together with "admit" in the options of createSystem')
  requireOptions(where, options, { messages: messagesCheck }, { allow: allowCheck })
  const { messages, allow } = options as { readonly messages: object; readonly allow: Rules['allow'] }
  const schemas = entriesOf(messages).map(([name, schema]) => [name, schema === true ? null : schema])
  return { messages: new Map(schemas as [string, Schema<unknown> | null][]), allow }
}

function messagesCheck(messages: unknown): string | null {
  const expected = 'an array of message names, or an object with true or a Standard Schema for each message'
  if (typeof messages !== 'object' || messages === null || Symbol.iterator in messages !== Array.isArray(messages))
    return expected
  const wrong = entriesOf(messages).find(([name, schema]) => typeof name !== 'string' || !isSchemaOrTrue(schema))
  return wrong === undefined ? null : `${expected} (${describe(wrong[0])} is not valid)`
}

function entriesOf(messages: object): readonly (readonly [name: unknown, schema: unknown])[] {
  return Array.isArray(messages) ? messages.map((name) => [name, true]) : Object.entries(messages)
}

function isSchemaOrTrue(value: unknown): boolean {
  const standard = (value as Partial<Schema<unknown>> | null | undefined)?.['~standard']
  return value === true || (standard?.version === 1 && typeof standard.validate === 'function')
}
