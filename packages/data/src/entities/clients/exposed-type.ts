import { type ActorSystem, AskError, type Caller, InvalidOptionError, ReplyError } from '@troupe/core'
import { isReplied, markReplied, wrongId } from '@troupe/core/internal/kernel'
import { clientUid, type Facade, type FacadeRequest, type RequestedJob } from '@troupe/core/internal/network'
import { internalsOf } from '@troupe/core/internal/operations'
import { checkEntityKey } from '../../rows/limits.ts'
import { type EntityTypes, entityTypesOf } from '../api/types.ts'
import { scopedId } from '../format/callers.ts'
import { type ClientRequest, gateOf } from '../format/gate-protocol.ts'
import { AUTOMATIC_PREFIX } from '../format/request-ids.ts'
import { copyOf } from '../format/values.ts'
import type { Feeds, Position } from '../live/feeds.ts'

/** The start of a client's subscription. */
export interface View {
  readonly position: Position
  /** Makes the value for the client from an answer. Null if the client gets the answer itself. */
  readonly show: ((answer: unknown) => unknown) | null
}

type ExposedRequest = ClientRequest & Pick<FacadeRequest, 'fingerprint' | 'signal'>

/** @returns null unless `expose` has rules for the type */
export function exposedType(system: ActorSystem, name: string): ExposedType | null {
  const types = entityTypesOf(system)
  return types.access.rulesFor(gateOf(name).id) === null ? null : new ExposedType(types, name)
}

/** An entity type as clients use it, over WebSockets and over HTTP. It handles the messages that have passed the rules. */
export class ExposedType {
  /** The protocol id under which `expose` has the rules. */
  readonly id: string
  readonly #types: EntityTypes
  readonly #name: string

  constructor(types: EntityTypes, name: string) {
    this.id = gateOf(name).id
    this.#types = types
    this.#name = name
  }

  /** Null unless the entities belong to a workflow or a queue. A reload can replace it. */
  get facade(): Facade | null {
    return this.#types.access.rulesFor(this.id)?.facade ?? null
  }

  /** Null until this node has joined the type. */
  get feeds(): Feeds | null {
    return this.#types.joined.get(this.#name)?.feeds ?? null
  }

  isListed(message: string): boolean {
    return this.#types.access.rulesFor(this.id)?.messages.has(message) === true
  }

  /** Asks in the name of a caller. */
  ask(request: ExposedRequest, caller: Caller | null, timeoutMs?: number): Promise<unknown> {
    const { key, name, payload, id, fingerprint, signal } = request
    const { system } = this.#types
    const entity = this.#types.refTo<Record<string, (payload: unknown) => unknown>>(this.#name, key)
    if (this.facade === null)
      return entity
        .askRequested(name, copyOf(payload), { id, fingerprint: fingerprint ?? '', caller, timeoutMs })
        .catch(showNewerCode)
    const wrong = wrongId(id)
    if (wrong !== null) return Promise.reject(markReplied(wrong))
    timeoutMs ??= internalsOf(system).askTimeoutMs
    return this.facade.ask({ system, entity, name, payload, ...idOf(id, caller), fingerprint, timeoutMs, signal })
  }

  /** Adds jobs in the name of a caller. The type must be that of a queue. */
  addJobs(
    jobs: readonly RequestedJob[],
    caller: Caller,
    timeoutMs?: number,
  ): ReturnType<NonNullable<Facade['addJobs']>> {
    const { system } = this.#types
    const scoped = jobs.map((job) => ({ ...job, ...idOf(job.id, caller) }))
    return this.facade!.addJobs!(system, scoped, timeoutMs ?? internalsOf(system).askTimeoutMs)
  }

  /** The node must have joined the type. @throws {InvalidOptionError | NotSerializableError} */
  viewOf(followed: Omit<Position, 'id'>): View {
    const feeds = this.feeds!
    if (this.facade === null) return { position: feeds.positionOf(followed), show: null }
    const { key, name, payload, isStream } = followed
    const view = this.facade.viewOf(name, isStream)
    if (view === null) throw new InvalidOptionError('follow', 'name', 'a message that can be followed', name)
    const source = { system: this.#types.system, entity: this.#types.refTo(this.#name, key) }
    const position = feeds.positionOf({ ...followed, name: view.name, payload: isStream ? payload : undefined })
    return { position, show: (answer) => view.show(answer, source) }
  }
}

/** A client sees why its ask has timed out only if the entity waits for newer code. Other causes stay on the server. */
function showNewerCode(error: unknown): never {
  const cause = error instanceof AskError && error.reason === 'timeout' ? error.cause : null
  if (cause instanceof ReplyError && cause.causeCode === 'NEWER_FORMAT' && isReplied(cause)) markReplied(error as Error)
  throw error
}

/** Ids of signals and jobs have no room for the id of a caller, so they are digests. */
function idOf(id: string | undefined, caller: Caller | null): Pick<FacadeRequest, 'id' | 'isAutomatic'> {
  return id === undefined
    ? { id }
    : { id: clientUid(scopedId(id, caller)), isAutomatic: id.startsWith(AUTOMATIC_PREFIX) }
}

/** The runtime's own message names, which clients must not send to any actor. */
const RESERVED: ReadonlySet<unknown> = new Set(['unhandled', 'childFailed'])

/** Validates untrusted input. @returns null if the request can be forwarded */
export function problemOf({ key, name }: Pick<ClientRequest, 'key' | 'name'>): Error | null {
  try {
    checkEntityKey(key)
  } catch (error) {
    return error as Error
  }
  const isMessage = typeof name === 'string' && !name.startsWith('$') && !RESERVED.has(name)
  return isMessage
    ? null
    : new InvalidOptionError('entities', 'name', 'a message name that does not start with $', name)
}
