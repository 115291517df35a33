/*
 * The transactional outbox of an engine. An application inserts calls in its own transactions, and a relay delivers those that have
 * committed. The write that saves the effects of a call also deletes the call, so no outage is long enough to repeat it.
 */
import { InvalidOptionError, type MessageName, type Payload, type Protocol } from '@troupe/core'
import { checkOptions, FrameTooLargeError, is, type OptionCheck, requireOptions } from '@troupe/core/internal/kernel'
import { DataCodec } from '@troupe/core/internal/network'
import { KeyspaceLimitError } from '../rows/errors.ts'
import { MAX_VALUE_BYTES } from '../rows/limits.ts'
import { keyFor } from './undo-ids.ts'

/** A message to an entity, the start of a run, or a new job. */
export type CallKind = 'message' | 'run' | 'job'

/** The options of `Queue.add`, except `backoff`, `debounceMs` and `maxWaitMs`. */
export interface OutboxJobOptions {
  /** The job is not added if its group already has one with this id. 1 to 128 characters. Default: a unique id. */
  readonly id?: string | undefined
  /** The jobs of a group start in the order in which they were added. 1 to 120 characters. */
  readonly group?: string | undefined
  /** An integer from -100 to 100. Lower numbers run first. Default 0. */
  readonly priority?: number | undefined
  /** The job starts no earlier than this long after the call. Default 0. */
  readonly delayMs?: number | undefined
  /** The earliest start, instead of `delayMs`: a date, or ms since 1970. */
  readonly at?: Date | number | undefined
  /** Replaces the `attempts` of the queue. */
  readonly attempts?: number | undefined
  /** Replaces the job with the same `id`, instead of counting as a duplicate. Default false. */
  readonly replace?: boolean | undefined
}

/** Inserts calls in one transaction. Each payload is encoded. */
export interface CallWriter {
  /** @returns the id of the job */
  addJob(queue: string, payload: Uint8Array, options: OutboxJobOptions): Promise<string>
  startRun(workflow: string, id: string, input: Uint8Array): Promise<void>
  tell(type: string, key: string, message: string, payload: Uint8Array): Promise<void>
}

/** A committed call. */
export interface Call {
  /** Unique, and unguessable. It changes when the call has failed, so that a retry is not mistaken for a duplicate. */
  readonly token: string
  readonly kind: CallKind
  /** The entity type, also of a workflow or a queue. */
  readonly type: string
  /** The key of the entity, or the id of the run or the job. */
  readonly key: string
  /** Empty unless the kind is `message`. */
  readonly message: string
  /** The calls of one lane are delivered in order, one at a time. A lane is an entity, a run, a group of jobs, or a job. */
  readonly lane: string
  /** Null unless the kind is `job`. */
  readonly job: CallJob | null
  /** CBOR from a program, JSON from SQL, or null for none. */
  readonly payload: Uint8Array | string | null
  /** By the database's clock. */
  readonly createdMs: number
}

export interface CallJob {
  /** Whether the caller has chosen the id. */
  readonly isNamed: boolean
  readonly group: string | null
  readonly priority: number
  readonly atMs: number | null
  readonly attempts: number | null
  readonly replaces: boolean
}

/** The waiting calls with one key. */
export interface WaitingCalls {
  readonly key: string
  /** Jobs of different groups may share an id. */
  readonly lanes: readonly string[]
  /** The lowest and the highest number. Calls are numbered in the order in which they were made. */
  readonly first: number
  readonly last: number
}

/** The default time between two reads of an idle outbox. */
export const POLL_MS = 40
/** The limits of one read, for each type. */
export const PAGE_CALLS = 256
export const PAGE_BYTES: number = 4 * 1024 * 1024
/** A call that has failed temporarily is read again after this time. */
export const RETRY_MS = 5_000

const codec = /* @__PURE__ */ new DataCodec()

/** PostgreSQL rejects NUL in a text, and `pg` would silently replace half of a surrogate pair. */
function isText(minLength: number, maxLength: number): OptionCheck {
  const expected = `a string of ${minLength} to ${maxLength} characters, without NUL and without lone surrogates`
  const fits = (text: string): boolean => text.length >= minLength && text.length <= maxLength
  return (value) => (typeof value === 'string' && fits(value) && !/\0|\p{Surrogate}/u.test(value) ? null : expected)
}

function isName(maxLength: number): OptionCheck {
  const expected = `named with 1 to ${maxLength} characters of A-Z, a-z, 0-9, _ and -`
  return (name) => (typeof name === 'string' && /^[\w-]+$/.test(name) && name.length <= maxLength ? null : expected)
}

/** The end of the year 9999. */
const MAX_TIME_MS = 253_402_300_799_999
/** A hundred years. */
const MAX_DELAY_MS = 36_525 * 86_400_000

function checkJob(options: OutboxJobOptions): void {
  checkOptions('add', options, {
    id: isText(1, 128),
    group: isText(1, 120),
    priority: is.integer(-100, 100),
    delayMs: is.number(0, MAX_DELAY_MS),
    at: (at) => is.number(0, MAX_TIME_MS)(at instanceof Date ? at.getTime() : at) && 'a valid date, or ms since 1970',
    attempts: is.integer(1, 2 ** 31 - 1),
    replace: is.boolean,
  })
  if (options.at !== undefined && options.delayMs !== undefined)
    throw new InvalidOptionError('add', 'at', 'left out with "delayMs"', options.at)
  if (options.replace === true && options.id === undefined)
    throw new InvalidOptionError('add', 'id', 'set, because "replace" is', undefined)
}

/**
 * Adds jobs, starts runs and sends messages inside a transaction of the application. Each call takes effect once if the transaction
 * commits, and never otherwise. Payloads are plain data of at most 15 MiB.
 *
 * The methods reject with `InvalidOptionError`, `NotSerializableError` or `KeyspaceLimitError` before they send anything, and
 * otherwise with the error of the database client.
 */
export class Outbox {
  readonly #writer: CallWriter

  /** @internal */
  constructor(writer: CallWriter) {
    this.#writer = writer
  }

  /** Adds a job to the queue with that name. @returns the id of the job */
  async add<T>(queue: string, payload: T, options: OutboxJobOptions = {}): Promise<string> {
    requireOptions('add', { queue }, { queue: isName(26) })
    checkJob(options)
    const id = options.replace === true ? options.id : keyFor(options.id)
    return this.#writer.addJob(queue, encoded(payload), { ...options, id })
  }

  /** Starts a run, unless one with that id exists. @param workflow its protocol, or `protocol<P>(name)` if it has its own `name` */
  async start<P extends { run: (input: never) => unknown }>(
    workflow: Protocol<P>,
    id: string,
    ...input: Payload<P, 'run'>
  ): Promise<void> {
    requireOptions('start', { workflow: workflow?.id, id }, { workflow: isName(32), id: isText(0, 512) })
    refuseOptions('start', input[1])
    await this.#writer.startRun(workflow.id, id, encoded(input[0]))
  }

  /** Sends a message to an entity. @param type its protocol, or `protocol<P>(name)` if the type has its own `name` */
  async tell<P, K extends MessageName<P>>(
    type: Protocol<P>,
    key: string,
    message: K,
    ...payload: Payload<P, K>
  ): Promise<void> {
    const checks = { type: isName(32), key: isText(0, 512), message: isText(1, 256) }
    requireOptions('tell', { type: type?.id, key, message }, checks)
    refuseOptions('tell', payload[1])
    await this.#writer.tell(type.id, key, message, encoded(payload[0]))
  }
}

/** A value such as 0 or null asks for nothing, and passes. */
function refuseOptions(where: string, options: unknown): void {
  const [name, value] = Object.entries(options ?? {}).find(([, given]) => given) ?? []
  if (name !== undefined)
    throw new InvalidOptionError(where, name, 'left out here; set it in a handler or a worker on a node', value)
}

function encoded(payload: unknown): Uint8Array {
  try {
    return codec.encode(payload, MAX_VALUE_BYTES).slice()
  } catch (error) {
    if (!(error instanceof FrameTooLargeError)) throw error
    const limit = 'at most 15 MiB is allowed, so store the data elsewhere and pass its key'
    throw new KeyspaceLimitError('value', `a payload has at least ${error.sizeBytes} bytes; ${limit}`)
  }
}

/** @throws if the payload is malformed, or could not be sent to another node */
export function payloadOf({ payload }: Call): unknown {
  if (payload === null) return undefined
  if (typeof payload !== 'string') return codec.decode(payload.slice())
  const value: unknown = JSON.parse(payload)
  encoded(value)
  return value
}

/** Names the lane of a call among those of all types. */
export function laneOf({ type, lane }: Pick<Call, 'type' | 'lane'>): string {
  return `${type}/${lane}`
}
