import { type AnyRef, type Clock, DataCodec, type Deferred, InvalidOptionError, type Ref } from '@troupe/core'
import type { CarriedTraces, KeyedActor } from '@troupe/core/internal'
import { KeyspaceLimitError } from '../../errors.ts'
import type { Change, StoredRow } from '../../rows/operations.ts'
import { rowOf } from '../messages.ts'
import { type Alarm, Alarms } from '../storage/alarms.ts'
import { EventLog } from '../storage/event-log.ts'
import type { Repetition } from '../turn/alarm-time.ts'
import type { ClaimedShard } from './claimed-shard.ts'
import { type Follower, Followers } from './followers.ts'

/** The messages that the actor of an entity gets from its node. */
export interface EntityActor {
  /** Has it handle a request of its activation. */
  $request: (ticket: number) => unknown
  /** The alarm of that name is due. */
  $alarm: (name: string) => unknown
}

/** The parts that all activations of a node share. */
export interface ActivationHost {
  readonly clock: Clock
  readonly traces: CarriedTraces
  /** The path in traces of the entity of a key. */
  pathOf(key: string): string
  start(activation: Activation): Ref<EntityActor>
  stop(ref: Ref<EntityActor>): void
}

/** A request that is not answered yet. */
export interface HeldRequest {
  readonly client: string
  readonly number: number
  readonly answered: number
  readonly name: string
  readonly payload: unknown
  /** When nobody waits any more, in ms of the system's clock. */
  readonly untilMs: number
  /** That of the last attempt. */
  reply: Deferred<unknown>
  /** Whether a handler has ended. The answer may still wait for a save. */
  isHandled: boolean
  /** Null for a request that may change the state. */
  readonly follower: Follower | null
  /** Contexts of traces, if there are any. */
  readonly trace?: Uint8Array | undefined
}

/** The answer of a request that has changed the state. It is saved with the state, in case that the request comes again. */
type Recorded = readonly [client: string, number: number, keptUntilMs: number, answer: Uint8Array | null]

/** A row. The state is null after `forget`. */
type Saved = readonly [
  version: 1,
  state: Uint8Array | null,
  answers: readonly Recorded[],
  alarms: readonly (readonly [name: string, atMs: number, payload: unknown, repetition?: Repetition])[],
  stateVersion: number,
  lastEvent: number,
  keptEvents: number,
]

/** The effects of a handler, to be saved together. */
export interface Effects {
  readonly state: object | null
  /** Null if they stay as they are. */
  readonly alarms: readonly Alarm[] | null
  readonly events: readonly Uint8Array[]
  /** The request that was handled; null for a message of the entity itself. */
  readonly request: HeldRequest | null
  readonly answer: unknown
  /** Whether it has sent messages: then the request must not be done again, even if the state stays as it is. */
  readonly hasSent: boolean
}

const VERSION = 1
const MAX_STATE_BYTES = 1024 * 1024
/** A repeated request whose answer is larger fails. */
const MAX_ANSWER_BYTES = 16 * 1024
const MAX_ANSWERS_BYTES = 512 * 1024
/** Longer than a request travels after its client has given up. */
const ANSWER_KEPT_MS = 60_000
const NO_ALARMS = new Alarms([])
const NONE: readonly never[] = []
/** Never changed. */
const NO_ANSWERS: Recorded[] = []
const NO_REQUESTS: ReadonlyMap<number, HeldRequest> = new Map()

/** The encoded state in a row; null if there is none. */
export function savedState(row: unknown): Uint8Array | null {
  return (row as Saved)[1]
}

const codec = new DataCodec()

/**
 * An entity on the node that runs it: its saved state, and the answers and messages that wait until what they rest on is saved. It
 * outlives restarts of the actor.
 */
export class Activation {
  readonly key: string
  readonly shard: ClaimedShard
  readonly #host: ActivationHost
  /** Null until there is a request and the state is loaded. */
  #ref: Ref<EntityActor> | null = null
  isLoaded = false
  /** Whether the latest state is saved, or to be saved. */
  hasState = false
  /** Null for an entity that nobody follows. */
  #followers: Followers | null = null
  /** When the last request came, in ms of the system's clock. */
  usedMs: number
  /** The encoded state after the last handler that has ended; null without one. Perhaps it is not saved yet. */
  state: Uint8Array | null = null
  /** That of the program that made it. */
  stateVersion = 1
  /** The latest state that was to be saved. */
  #toSave: Uint8Array | null = null
  #revision = 0
  #answers: Recorded[] = NO_ANSWERS
  alarms: Alarms = NO_ALARMS
  /** Null for an entity without. */
  log: EventLog | null = null
  /** Names of alarms that the actor has not handled yet. */
  #ringing: readonly string[] = NONE
  /** The present life of the actor. What an earlier one still does has no effect. */
  life: object | null = null
  /** Whether a handler is running. */
  isBusy = false
  #lastTicket = 0
  /** By ticket. An idle activation has no map: there are many. */
  #held: Map<number, HeldRequest> | null = null
  /** They wait for changes that are to be saved next; null if there are none. */
  #next: (() => void)[] | null = null
  /** They wait for the changes that are being saved. */
  #saving: (() => void)[] | null = null
  #isQueued = false
  /** Whether the row that is being saved is deleted. */
  #isDeleting = false
  /** The first alarm that is being saved. */
  #savingAlarmMs: number | undefined

  constructor(host: ActivationHost, shard: ClaimedShard, key: string) {
    this.#host = host
    this.shard = shard
    this.key = key
    this.usedMs = host.clock.now()
    shard.load(this)
  }

  get row(): string {
    return rowOf(this.key)
  }

  // Requests

  get #requests(): ReadonlyMap<number, HeldRequest> {
    return this.#held ?? NO_REQUESTS
  }

  #drop(ticket: number): void {
    this.#held?.delete(ticket)
    if (this.#held?.size === 0) this.#held = null
  }

  receive(request: HeldRequest, isRepeated: boolean): void {
    this.usedMs = this.#host.clock.now()
    if (isRepeated && (this.#isHeld(request) || this.#isRecorded(request))) return
    const ticket = ++this.#lastTicket
    this.#held ??= new Map()
    this.#held.set(ticket, request)
    if (this.isLoaded) this.#tell(ticket)
  }

  #tell(ticket: number): void {
    this.#ref ??= this.#host.start(this)
    this.#ref.tell('$request', ticket)
  }

  #isHeld({ client, number, reply }: HeldRequest): boolean {
    for (const held of this.#requests.values()) {
      if (held.client !== client || held.number !== number) continue
      held.reply = reply
      return true
    }
    return false
  }

  /** Answers a request that was done before. */
  #isRecorded({ client, number, reply }: HeldRequest): boolean {
    const recorded = this.#answers.find((answer) => answer[0] === client && answer[1] === number)
    if (recorded === undefined) return false
    const answer = recorded[3]
    this.release(() => {
      if (answer === null) reply.reject(new Error('this was done before, and its answer was too large to be kept'))
      else reply.resolve(codec.decode(answer))
    })
    return true
  }

  /** Calls the handler of a request in its traces. */
  handle({ name, trace }: HeldRequest, handler: () => unknown): unknown {
    const { traces } = this.#host
    return trace === undefined ? handler() : traces.call(name, this.#host.pathOf(this.key), trace, handler)
  }

  /** The same as `release`, for what a handler sends: it belongs to the present trace. */
  releaseTraced(output: () => void): void {
    this.release(this.#host.traces.bound(output))
  }

  /** The request of a ticket, unless nobody waits for it any more. */
  take(ticket: number): HeldRequest | null {
    const request = this.#requests.get(ticket)
    if (request === undefined) return null
    if (request.isHandled) return null
    if (request.untilMs > this.#host.clock.now()) return request
    this.#drop(ticket)
    return null
  }

  /** Answers a request when all changes up to now are saved. */
  answer(ticket: number, send: (reply: Deferred<unknown>) => void): void {
    const request = this.#requests.get(ticket)
    if (request === undefined) return
    request.isHandled = true
    this.release(() => {
      this.#drop(ticket)
      send(request.reply)
    })
  }

  /** The actor has stopped, or is to begin anew. The next request starts another one. */
  renew(): void {
    this.#stop()
    for (const [ticket, { isHandled }] of this.#requests) if (!isHandled) this.#tell(ticket)
  }

  /** Ends it on this node. Its requests are rejected: another activation does them. */
  end(reason: Error): void {
    for (const { reply } of this.#requests.values()) reply.reject(reason)
    this.#followers?.end(reason)
    this.#held = null
    this.#stop()
  }

  #stop(): void {
    if (this.#ref !== null) this.#host.stop(this.#ref)
    this.#ref = null
    this.life = null
    this.isBusy = false
    this.#ringing = NONE
  }

  /** Has the actor handle the alarms that are due. */
  ring(): void {
    if (!this.isLoaded) return
    const nowMs = this.#host.clock.wall()
    for (const { name, atMs } of this.alarms.all) {
      if (atMs > nowMs || this.#ringing.includes(name)) continue
      this.#ringing = [...this.#ringing, name]
      this.#ref ??= this.#host.start(this)
      this.#ref.tell('$alarm', name)
    }
  }

  rung(name: string): void {
    this.#ringing = this.#ringing.length === 1 ? NONE : this.#ringing.filter((other) => other !== name)
  }

  /** For consoles. */
  seenAt(nowMs: number): KeyedActor {
    const { key, shard, usedMs } = this
    const path = this.#ref?.path ?? null
    return { key, path, shard: shard.number, idleMs: Math.round(nowMs - usedMs), waiting: this.#requests.size }
  }

  isOf(ref: AnyRef): boolean {
    return this.#ref?.id === ref.id
  }

  /** Whether nothing of it is under way. */
  get isIdle(): boolean {
    if (!this.isLoaded || this.isBusy || this.#next !== null || this.#saving !== null) return false
    const nowMs = this.#host.clock.now()
    for (const [ticket, { untilMs }] of this.#requests) if (untilMs <= nowMs) this.#drop(ticket)
    return this.#requests.size === 0 && this.#ringing.length === 0 && this.#followers?.isEmpty !== false
  }

  // Followers

  follow(follower: Follower): void {
    this.usedMs = this.#host.clock.now()
    this.#followers ??= new Followers(this, this.shard.codec, this.shard.nextVersion())
    this.#followers.add(follower)
  }

  lookAtFollowers(nowMs: number): void {
    this.#followers?.look(nowMs)
  }

  // State

  /** @param row null if there is none */
  loaded(row: StoredRow | null): void {
    if (row !== null) {
      const [, state, answers, alarms, version, lastEvent, keptEvents] = this.shard.codec.decode(row.value) as Saved
      this.state = state?.slice() ?? null
      this.hasState = state !== null
      this.stateVersion = version
      if (lastEvent > 0) this.log = new EventLog(lastEvent, keptEvents)
      if (answers.length > 0) this.#answers = [...answers]
      if (alarms.length > 0)
        this.alarms = new Alarms(
          alarms.map(([name, atMs, payload, repetition = null]) => ({ name, atMs, payload, repetition })),
        )
      this.#revision = row.revision
    }
    this.isLoaded = true
    for (const [ticket, request] of this.#requests)
      if (this.#isRecorded(request)) this.#drop(ticket)
      else this.#tell(ticket)
    this.#followers?.loaded()
    this.ring()
  }

  /**
   * Takes over what a handler has done, and has it saved if anything has changed.
   *
   * @throws {KeyspaceLimitError | NotSerializableError}
   */
  change({ state, alarms, events, request, answer, hasSent }: Effects): void {
    const bytes = state === null ? null : this.shard.codec.encode(state)
    const isSameState = areEqual(bytes, this.state)
    if (alarms === null && events.length === 0 && !hasSent && isSameState) return
    if (request !== null && request.follower !== null)
      throw new InvalidOptionError('follow', 'name', 'a message that changes nothing', request.name)
    if (bytes !== null && bytes.length > MAX_STATE_BYTES)
      throw new KeyspaceLimitError(
        'value',
        `the state of "${this.key}" has ${bytes.length} bytes; at most 1 MiB is allowed`,
      )
    const hadState = this.hasState
    this.state = bytes?.slice() ?? null
    this.#toSave = this.state
    this.hasState = bytes !== null
    if (alarms !== null) {
      if (this.alarms === NO_ALARMS) this.alarms = new Alarms([])
      this.alarms.all = alarms
    }
    if (bytes === null) this.log?.clear()
    this.log?.add(events)
    if (request !== null) this.#record(request, answer)
    this.#next ??= []
    this.#queue()
    if (!isSameState || hadState !== this.hasState) this.#followers?.changed()
  }

  #record({ client, number, untilMs }: HeldRequest, answer: unknown): void {
    const { clock } = this.#host
    const keptUntilMs = clock.wall() + Math.max(0, untilMs - clock.now()) + ANSWER_KEPT_MS
    const bytes = encodedAnswer(answer)
    const kept = bytes === null || bytes.length > MAX_ANSWER_BYTES ? null : bytes
    // A deferred answer takes the place of none.
    const last = this.#answers.at(-1)
    if (last !== undefined && last[0] === client && last[1] === number) this.#answers.pop()
    if (this.#answers.length === 0) this.#answers = []
    this.#answers.push([client, number, keptUntilMs, kept])
  }

  /** Calls `output` when all changes up to now are saved, unless the entity runs elsewhere by then. */
  release(output: () => void): void {
    if (this.#next !== null) this.#next.push(output)
    else if (this.#saving === null) this.shard.confirm(output)
    // The changes may have been saved before the present request came, and another node may have changed the entity since.
    else this.#saving.push(() => this.shard.confirm(output))
  }

  #queue(): void {
    if (this.#isQueued || this.#saving !== null) return
    this.#isQueued = true
    this.shard.save(this)
  }

  /** The changes to be saved now. */
  changes(): readonly Change[] {
    this.#isQueued = false
    this.#saving = this.#next ?? []
    this.#next = null
    this.#answers = this.#keptAnswers()
    const alarms = this.alarms.all
    this.#savingAlarmMs = alarms[0]?.atMs
    this.#isDeleting = this.#toSave === null && this.#answers.length === 0 && alarms.length === 0
    const saved: Saved = [
      VERSION,
      this.#toSave,
      this.#answers,
      alarms.map(({ name, atMs, payload, repetition }) =>
        repetition === null ? [name, atMs, payload] : [name, atMs, payload, repetition],
      ),
      this.stateVersion,
      this.log?.last ?? 0,
      this.log?.kept ?? 0,
    ]
    const value = this.#isDeleting ? null : this.shard.codec.encode(saved).slice()
    // Only answers are left. They are deleted when nobody can ask for them any more.
    const isOver = this.#toSave === null && alarms.length === 0
    const expiry = isOver ? { expiresAtMs: Math.max(0, ...this.#answers.map((answer) => answer[2])) } : {}
    return [
      { key: this.row, value, revision: this.#revision, ...expiry },
      ...this.alarms.changes(this.key),
      ...(this.log?.changes(this.key) ?? []),
    ]
  }

  /** The latest answers that may be asked for again. */
  #keptAnswers(): Recorded[] {
    if (this.#answers.length === 0) return this.#answers
    const nowMs = this.#host.clock.wall()
    const answered = new Map<string, number>()
    for (const request of this.#requests.values())
      answered.set(request.client, Math.max(request.answered, answered.get(request.client) ?? 0))
    let bytes = 0
    const kept = this.#answers.findLastIndex(([client, , , answer]) => {
      bytes += client.length + 20 + (answer?.length ?? 0)
      return bytes > MAX_ANSWERS_BYTES
    })
    return this.#answers
      .slice(kept + 1)
      .filter(([client, number, untilMs]) => untilMs > nowMs && number >= (answered.get(client) ?? 0))
  }

  saved(revision: number): void {
    this.#revision = this.#isDeleting ? 0 : revision
    this.log?.saved()
    if (this.alarms !== NO_ALARMS) this.alarms.saved(this.#savingAlarmMs)
    if (this.#savingAlarmMs !== undefined) this.shard.alarms.set(this.#savingAlarmMs)
    const outputs = this.#saving ?? []
    this.#saving = null
    if (this.#next !== null) this.#queue()
    for (const output of outputs) output()
  }

  /** @param revision that of the row. Default: as before */
  saveAgain(revision: number = this.#revision): void {
    this.#revision = revision
    this.#next = [...(this.#saving ?? []), ...(this.#next ?? [])]
    this.#saving = null
    this.#queue()
  }

  /** The state at the start of an actor. It is saved when it changes. */
  begin(state: object, version: number): void {
    this.state = this.shard.codec.encode(state).slice()
    this.stateVersion = version
  }

  /** A copy of the state that the actor may change; null for a new entity. */
  copyState(): object | null {
    return this.state === null ? null : (this.shard.codec.decode(this.state) as object)
  }
}

/** A value that stays as it is while it waits, though the entity goes on. Values without an encoding are returned as they are. */
export function copyOf(value: unknown): unknown {
  if (typeof value !== 'object' || value === null) return value
  const bytes = encodedAnswer(value)
  return bytes === null ? value : codec.decode(bytes)
}

function encodedAnswer(answer: unknown): Uint8Array | null {
  try {
    return codec.encode(answer).slice()
  } catch {
    // A ref, say.
    return null
  }
}

function areEqual(a: Uint8Array | null, b: Uint8Array | null): boolean {
  if (a === null || b === null) return a === b
  if (a.length !== b.length) return false
  for (let i = 0; i < a.length; i++) if (a[i] !== b[i]) return false
  return true
}
