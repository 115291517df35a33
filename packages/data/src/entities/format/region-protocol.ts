// The messages between the nodes of one entity type. They travel as tuples, which are compact, and are named on both ends.
import { type Caller, type Protocol, protocol, type Ref } from '@troupe/core'
import type { Span } from '../../rows/operations.ts'
import type { EntityCodec } from './codec.ts'
import { type PackedSource, packSource, type Source, unpackSource } from './durable-message.ts'
import type { Addressed, PackedPoll, PackedReport, PackedShown, PackedSizes } from './following.ts'
import type { RestoreStep } from './restore-protocol.ts'

export interface Region {
  /** Returns the outcome of the entity's turn, or rejects with {@link MovedError}. */
  $request: (request: PackedRequest) => unknown
  /** A long poll. Returns when the entity's answer to a message changes, or null after a while. */
  $follow: (poll: PackedPoll) => PackedShown | null
  /** Keeps a slice of a large payload for its request. Returns false if an earlier one is missing. */
  $stage: (slice: PayloadSlice) => boolean
  $claimed: (claim: Claim) => void
  /** Makes the receiver send its claims to the caller. */
  $claims: (asker: Ref<Region>) => void
  /** Returns those of the request numbers that this node may still retry. */
  $pending: (numbers: readonly number[]) => readonly number[]
  /** Returns the span around a position if its outbox has no message for the entity at that path, and otherwise null. */
  $delivered: (query: PackedOutboxQuery) => Span | null
  /** Whether the program of this node has what the entity of a key needs. Null if its setup has failed. */
  $canRun: (query: PackedProgramQuery) => boolean | null
  /** Makes this node claim a shard that is assigned to another node. */
  $borrow: (shard: number) => void
  /** Whether this node has claimed a shard, or is claiming it. */
  $runs: (shard: number) => boolean
  /** @returns false if this node does not run the entity */
  $acquit: (report: PackedSurvivalReport) => boolean
  /** A deadlock probe. It follows the asks of pending handlers, and has found a cycle when it returns to the first entity. */
  $probe: (probe: PackedProbe) => void
  $roster: (report: PackedReport) => PackedSizes
  /** Returns when the step is saved, or rejects with {@link MovedError}. */
  $restore: (step: RestoreStep) => void
  /**
   * Returns the spans of the claim once their indexes are filled, and false if this node lacks the claim or one of the indexes. Fails
   * while an entity cannot be indexed.
   */
  $indexed: (query: IndexedQuery) => readonly IndexedSpan[] | false
  /** Moves some of the work that lacks a handler, or keeps failing, to the dead letters. @returns the number moved */
  $discard: (filter: WaitingFilter) => number
  /** Returns when the action is saved: false if the dead letter is gone. Or rejects with {@link MovedError}. */
  $deadLetter: (action: LetterAction) => boolean
  /** Reports that a handler has thrown after its asks to an entity. Returns whether this node runs that entity, and has saved the result. */
  $threw: (report: ThrowReport) => boolean
}

export interface ThrowReport extends Addressed {
  readonly key: string
  /** The derived ids of the asks. */
  readonly ids: readonly string[]
}

export interface LetterAction extends Addressed {
  /** The entity that the row belongs to. */
  readonly key: string
  readonly row: string
  readonly action: 'retry' | 'remove'
}

/** Selects work that lacks a handler, or keeps failing. */
export interface WaitingFilter {
  /** The region's own type, or one that its entities have sent messages to, and that no node has joined. */
  readonly type: string
  /** Null for any. */
  readonly message: string | null
}

export interface IndexedQuery extends Addressed {
  /** The names of the indexes, each with whether it is sorted. */
  readonly indexes: readonly (readonly [name: string, isSorted: boolean])[]
}

export interface IndexedSpan extends Span {
  /** The digest of the owner's functions for those indexes. 0.5.0 sends none. */
  readonly source?: string
}

export function regionProtocol(type: string): Protocol<Region> {
  return protocol<Region>(`entities/${type}`)
}

/** A requirement of an entity that a node's program lacks: a handler, a state version, or another entity type. */
export type Need = { readonly handler: string } | { readonly stateVersion: number } | { readonly type: string }

// Claims

/** Announces that a node now runs the entities of a shard. */
export interface Claim {
  readonly shard: number
  /** The fencing token, which exceeds those of all earlier claims of the shard. */
  readonly fence: number
  readonly region: Ref<Region>
  /** Identifies the storage, because fencing tokens of different storages are not comparable. Absent if the storage publishes it. */
  readonly storage?: string
  /** Whether the shard is assigned to another node, whose program cannot run some of its entities. */
  readonly isBorrowed?: boolean
}

/** The parts of a claim that a storage publishes beside its fencing token. */
type Description = Required<Pick<Claim, 'region' | 'isBorrowed'>>

export function encodeDescription({ region, isBorrowed }: Description, codec: EntityCodec): string {
  return codec.encode([region, isBorrowed], '$claimed').toBase64()
}

export function decodeDescription(description: string, codec: EntityCodec): Description {
  const [region, isBorrowed] = codec.decode(Uint8Array.fromBase64(description)) as readonly [Ref<Region>, boolean]
  return { region, isBorrowed }
}

// Requests

/** One attempt to send a message to an entity. */
export interface EntityRequest extends Addressed {
  /** The sending node. */
  readonly client: string
  /** A client's requests to a shard take consecutive places in a stream. After a gap the client starts a new stream. */
  readonly stream: number
  readonly place: number
  /** Identifies the request among the client's requests, also across retries. */
  readonly number: number
  /** The client retries no request to this key with a lower number. */
  readonly answered: number
  /** The client retries no request at all with a lower number. */
  readonly settled: number
  /** Whether it may have been handled before. */
  readonly isRepeated: boolean
  readonly key: string
  readonly name: string
  readonly payload: unknown
  /** The trace context, which most messages lack. */
  readonly trace: Uint8Array | undefined
  readonly mode: Mode
  readonly caller: Caller | null
  /** The length of the encoded payload, if that has arrived in slices instead; otherwise null. */
  readonly stagedBytes: number | null
}

/** A part of the encoded payload of a request. */
export interface PayloadSlice extends Pick<EntityRequest, 'client' | 'number'> {
  readonly offset: number
  readonly bytes: Uint8Array
}

/** The message of the {@link MovedError} for a request whose slices are gone. */
export const NOT_STAGED = 'the payload of the request is missing'

/** The origin of a message: `ref.ask`, `ref.tell`, or an outbox. */
export type Mode =
  | {
      readonly kind: 'ask'
      readonly id: string | null
      readonly fingerprint?: string | undefined
      /** Whether its sender needs to know if it has only read: see {@link packRead}. */
      readonly isTracked?: boolean
    }
  | { readonly kind: 'tell' }
  | { readonly kind: 'durable'; readonly source: Source }

const ASK: Mode = { kind: 'ask', id: null }
export const TELL: Mode = { kind: 'tell' }

export function askMode(id: string | null, fingerprint: string | undefined, isTracked: boolean): Mode {
  return id === null && fingerprint === undefined && !isTracked ? ASK : { kind: 'ask', id, fingerprint, isTracked }
}

export type PackedRequest = readonly [
  shard: number,
  fence: number,
  client: string,
  stream: number,
  place: number,
  number: number,
  answered: number,
  isRepeated: boolean,
  key: string,
  name: string,
  payload: unknown,
  trace: Uint8Array | undefined,
  settled: number,
  mode: PackedMode,
  caller: Caller | null,
  stagedBytes?: number | null,
  /** Present for an HTTP request: its digest, or empty if it has no id. */
  fingerprint?: string | undefined,
  isTracked?: true,
]

/** The id of an ask, 1 for a tell, or a source. */
type PackedMode = string | null | 1 | PackedSource

export function packRequest(request: EntityRequest): PackedRequest {
  const { mode } = request
  const packed: [...PackedRequest] = [
    request.shard,
    request.fence,
    request.client,
    request.stream,
    request.place,
    request.number,
    request.answered,
    request.isRepeated,
    request.key,
    request.name,
    request.payload,
    request.trace,
    request.settled,
    packMode(mode),
    request.caller,
    request.stagedBytes,
  ]
  if (mode.kind === 'ask' && mode.fingerprint !== undefined) packed.push(mode.fingerprint)
  else if (isTracked(mode)) packed.push(undefined, true)
  return packed
}

export function unpackRequest(packed: PackedRequest): EntityRequest {
  return {
    shard: packed[0],
    fence: packed[1],
    client: packed[2],
    stream: packed[3],
    place: packed[4],
    number: packed[5],
    answered: packed[6],
    isRepeated: packed[7],
    key: packed[8],
    name: packed[9],
    payload: packed[10],
    trace: packed[11],
    settled: packed[12],
    mode: unpackMode(packed[13], packed[16], packed[17] === true),
    caller: packed[14],
    stagedBytes: packed[15] ?? null,
  }
}

export function isTracked(mode: Mode): boolean {
  return mode.kind === 'ask' && mode.isTracked === true
}

function packMode(mode: Mode): PackedMode {
  if (mode.kind === 'ask') return mode.id
  return mode.kind === 'tell' ? 1 : packSource(mode.source)
}

function unpackMode(packed: PackedMode, fingerprint: string | undefined, isTracked: boolean): Mode {
  if (packed === 1) return TELL
  if (packed === null || typeof packed === 'string') return askMode(packed, fingerprint, isTracked)
  return { kind: 'durable', source: unpackSource(packed) }
}

type PackedRead = readonly [mark: string, number: number, answer: unknown]

/** The answer of a query that has changed nothing. It names its request, which no handler knows, and so differs from any other answer. */
export function packRead({ client, number }: EntityRequest, answer: unknown): PackedRead {
  return [`\0read ${client}`, number, answer]
}

/** @returns null for any other answer */
export function unpackRead(client: string, number: number, packed: unknown): { readonly answer: unknown } | null {
  return Array.isArray(packed) && packed[0] === `\0read ${client}` && packed[1] === number
    ? { answer: packed[2] }
    : null
}

/** A router stops retrying a message without a deadline when its shard has been unreachable for this long. */
export const REPEATED_MS: number = 10 * 60_000
/** How long a receiver remembers such a message. */
export const REMEMBERED_MS: number = 15 * 60_000

export const MOVED = 'EntityMoved'

/** The region does not run the entity, or has missed an earlier request. The request had no effect, or its effect is saved. */
export class MovedError extends Error {
  override readonly name: string = MOVED
}

// Survival reports

/** The report of an entity's previous owner that its process has survived what it was running. */
export interface SurvivalReport {
  readonly key: string
  readonly survivors: readonly Survivor[]
  /** Whether the process lost the shard because it was blocked. */
  readonly wasBlocked: boolean
}

/** A job or a message that was running when its shard moved, and whose process did not crash. */
export interface Survivor {
  readonly slot: string
  /** The number of crashes in a row during which it ran alone, before that attempt began. See `Crashes`. */
  readonly alone: number
}

type PackedSurvivalReport = readonly [
  key: string,
  survivors: readonly (readonly [slot: string, alone: number])[],
  wasBlocked: boolean,
]

export function packSurvivalReport({ key, survivors, wasBlocked }: SurvivalReport): PackedSurvivalReport {
  return [key, survivors.map(({ slot, alone }) => [slot, alone]), wasBlocked]
}

export function unpackSurvivalReport([key, survivors, wasBlocked]: PackedSurvivalReport): SurvivalReport {
  return { key, survivors: survivors.map(([slot, alone]) => ({ slot, alone })), wasBlocked }
}

// Queries

/** Asks whether the outbox of a shard has a message for an entity. */
export interface OutboxQuery {
  readonly shard: number
  /** Selects the span of the senders. */
  readonly position: string
  /** The path of the entity. */
  readonly receiver: string
}

type PackedOutboxQuery = readonly [shard: number, position: string, receiver: string]

export function packOutboxQuery({ shard, position, receiver }: OutboxQuery): PackedOutboxQuery {
  return [shard, position, receiver]
}

export function unpackOutboxQuery([shard, position, receiver]: PackedOutboxQuery): OutboxQuery {
  return { shard, position, receiver }
}

/** Asks whether the program of a node has what an entity needs. */
export interface ProgramQuery {
  readonly key: string
  readonly need: Need
}

type PackedProgramQuery = readonly [key: string, need: Need]

export function packProgramQuery({ key, need }: ProgramQuery): PackedProgramQuery {
  return [key, need]
}

export function unpackProgramQuery([key, need]: PackedProgramQuery): ProgramQuery {
  return { key, need }
}

/** Looks for a deadlock at the entity with a key. */
export interface Probe {
  readonly key: string
  /** The entities that it has passed, and the message that each of them awaits. */
  readonly paths: readonly string[]
  readonly messages: readonly string[]
}

type PackedProbe = readonly [key: string, paths: readonly string[], messages: readonly string[]]

export function packProbe({ key, paths, messages }: Probe): PackedProbe {
  return [key, paths, messages]
}

export function unpackProbe([key, paths, messages]: PackedProbe): Probe {
  return { key, paths, messages }
}

// Paths

/** The path of an entity in errors, logs and traces. */
export function pathOf(type: string, key: string): string {
  return `/entities/${type}/${key}`
}

/** @returns null if the path is not an entity's */
export function entityAt(path: string): { readonly type: string; readonly key: string } | null {
  const [, type, key] = /^\/entities\/([^/]+)\/(.*)$/s.exec(path) ?? []
  return type === undefined || key === undefined ? null : { type, key }
}
