import { type Caller, InvalidOptionError, type TerminationReason } from '@troupe/core'
import { markReplied, type Origin } from '@troupe/core/internal/kernel'
import { identityOf } from '../format/callers.ts'
import { type Cursor, packShown } from '../format/following.ts'
import { fail, failureOf, type Outcome } from '../format/outcome.ts'
import { digestOf } from '../format/values.ts'
import type { Activation } from './activation.ts'
import { Inbound } from './inbound.ts'
import type { Disposition } from './mailbox.ts'

/** A caller cannot follow a message once its consecutive evaluations add up to this suspicion. */
const MAX_SUSPICION = 100

/** Waits until the answer to a message differs from the last one that it saw. */
export interface Follower {
  /** Null to wait until the entity has no state. The answer is a {@link TerminationReason}. */
  readonly name: string | null
  /** Encoded. */
  readonly payload: Uint8Array
  readonly caller: Caller | null
  /** Null on the first poll. */
  cursor: Cursor | null
  /** In ms of the system's clock. If nothing has changed by then, the answer is null, and the follower polls again. */
  readonly untilMs: number
  readonly origin: Origin
}

/**
 * One evaluation of a followed message, shared by all identical followers that arrive before its turn. If the handler reads
 * `ctx.caller`, it gets that of the first follower, and the other callers get evaluations of their own.
 */
export class Query extends Inbound {
  readonly id: string
  readonly followers: Follower[] = []
  /** The version of the entity when the turn started. */
  version = ''
  /** The generation of its rows at that time. */
  generation: string | null = null
  /** Whether the handler has read the caller. */
  isPersonal = false
  /** 0 if the turn had no effects, 1 if they may be those of a task, and {@link MAX_SUSPICION} if they are the handler's. */
  suspicion = 0
  readonly #owner: Followers

  constructor(activation: Activation, owner: Followers, id: string, name: string) {
    super(activation, name, id)
    this.isAwaited = true
    this.#owner = owner
    this.id = id
  }

  /** Whether all its followers have seen an answer before. */
  get isRepeated(): boolean {
    return this.followers.every(({ cursor }) => cursor !== null)
  }

  override admit(): Disposition {
    this.#owner.begin(this)
    return 'run'
  }

  override payload(): unknown {
    return this.activation.type.codec.decode(this.followers[0]!.payload)
  }

  override caller(): Caller | null {
    this.isPersonal = true
    return this.followers[0]!.caller
  }

  override remainingMs(): number {
    return this.followers.at(-1)!.origin.remainingMs() ?? 0
  }

  override get recreates(): boolean {
    return !this.isRepeated
  }

  /**
   * Called before a turn with effects is applied.
   *
   * @param isShared whether the effects may be those of a task
   * @param isQuery whether the handler is declared with `query`
   * @throws {InvalidOptionError} to fail that turn
   */
  checkEffects(isShared: boolean, isQuery: boolean): void {
    if (!isQuery) this.suspicion = isShared ? 1 : MAX_SUSPICION
    if (!isShared) throw notReadOnly(this.name)
  }

  override answer(outcome: Outcome | null): void {
    this.#owner.evaluated(this, outcome)
  }
}

/** The followers of an entity on the node that runs it. Each change of its state, rows or events re-evaluates them. */
export class Followers {
  readonly #entity: Activation
  /** Different for each activation of an entity. */
  readonly #prefix: string
  #changes = 0
  /** Followers that have seen the current version. */
  #waiting: Follower[] = []
  /** Evaluations whose turn has not started, by id. */
  readonly #queued = new Map<string, Query>()
  readonly #open = new Set<Query>()
  /**
   * By caller and message. A followed message that writes either restarts the entity and its jobs, or causes its own next
   * evaluation. No caller may repeat that without end.
   */
  readonly #suspicions = new Map<string, number>()

  constructor(entity: Activation) {
    this.#entity = entity
    this.#prefix = entity.shard.nextVersion()
  }

  get isEmpty(): boolean {
    return this.#waiting.length === 0
  }

  /** Whether an evaluation is queued for followers that have all seen an answer before. */
  get isRepeating(): boolean {
    return [...this.#queued.values()].some(({ isRepeated }) => isRepeated)
  }

  get #version(): string {
    return `${this.#prefix}.${this.#changes}`
  }

  /** @param reason the answer to a watcher if the entity has no state */
  add(follower: Follower, reason: TerminationReason = 'not-found'): void {
    const entity = this.#entity
    const { name, payload, cursor } = follower
    if (!entity.isLoaded || cursor?.version === this.#version || (name === null && entity.row.exists))
      this.#waiting.push(follower)
    else if (name === null) entity.gate.release(() => this.#showEnd(follower, reason))
    // A change is published before further messages are handled. A new follower queues after its node's earlier messages.
    else this.#evaluate(follower, `${digestOf(payload)} ${name}`, name, cursor !== null)
  }

  #showEnd({ origin }: Follower, reason: TerminationReason): void {
    const cursor: Cursor = { version: this.#version, digest: null, generation: null, isPersonal: false }
    origin.settle(packShown({ cursor, answer: reason }))
  }

  #evaluate(follower: Follower, id: string, name: string, isUrgent: boolean): void {
    if (this.#suspicions.size > 0 && (this.#suspicions.get(suspectOf(follower)) ?? 0) >= MAX_SUSPICION) {
      fail(follower.origin, failureOf(notReadOnly(name)))
      return
    }
    const queued = this.#queued.get(id)
    const query = queued ?? new Query(this.#entity, this, id, name)
    query.followers.push(follower)
    if (queued !== undefined) return
    this.#queued.set(id, query)
    this.#open.add(query)
    this.#entity.runner.enqueue(query, isUrgent)
  }

  /** Called when the entity is loaded, or has changed. */
  changed(reason: TerminationReason): void {
    this.#changes++
    for (const follower of this.#waiting.splice(0)) this.add(follower, reason)
  }

  /** Called when the turn of an evaluation starts. */
  begin(query: Query): void {
    if (this.#queued.get(query.id) === query) this.#queued.delete(query.id)
    const { row, type } = this.#entity
    const generation = row.collections?.generation ?? null
    query.version = this.#version
    // Generations start again in a new storage, as after a restart without a disk.
    query.generation = generation === null ? null : `${type.storage}/${generation}`
  }

  evaluated(query: Query, outcome: Outcome | null): void {
    if (!this.#open.delete(query)) return
    if (this.#queued.get(query.id) === query) this.#queued.delete(query.id)
    if (query.suspicion > 0 || this.#suspicions.size > 0) this.#suspect(query)
    const { codec } = this.#entity.type
    const { version, generation, isPersonal } = query
    const digest = outcome instanceof Uint8Array ? digestOf(outcome) : null
    const identity = isPersonal ? identityOf(query.followers[0]!.caller, codec) : null
    for (const follower of query.followers) {
      const own = identity === null ? null : identityOf(follower.caller, codec)
      if (own === identity) this.#show(follower, { version, digest, generation, isPersonal }, outcome)
      else this.#evaluate(follower, JSON.stringify([digestOf(follower.payload), query.name, own]), query.name, true)
    }
  }

  /** Answers a poll, unless its follower has already seen that answer. */
  #show(follower: Follower, cursor: Cursor, outcome: Outcome | null): void {
    const { origin, cursor: seen } = follower
    const isSameAnswer = cursor.digest !== null && cursor.digest === seen?.digest
    const isSameContext = cursor.generation === seen?.generation && cursor.isPersonal === seen.isPersonal
    follower.cursor = cursor
    if (isSameAnswer && isSameContext) this.add(follower)
    else if (outcome === null) origin.settle(null)
    else if (outcome instanceof Uint8Array)
      origin.settle(packShown({ cursor, answer: this.#entity.type.codec.decode(outcome) }))
    else fail(origin, outcome)
  }

  #suspect({ followers, suspicion }: Query): void {
    for (const suspect of new Set(followers.filter(({ caller }) => caller !== null).map(suspectOf))) {
      const before = this.#suspicions.get(suspect) ?? 0
      if (suspicion > 0) this.#suspicions.set(suspect, before + suspicion)
      else if (before < MAX_SUSPICION) this.#suspicions.delete(suspect)
    }
  }

  /** Answers long polls that have expired: their followers may have gone. */
  expire(nowMs: number): void {
    for (const follower of this.#waiting.splice(0))
      if (follower.untilMs > nowMs) this.#waiting.push(follower)
      else follower.origin.settle(null)
  }

  end(moved: Error): void {
    const evaluated = [...this.#open].flatMap(({ followers }) => followers)
    this.#open.clear()
    for (const { origin } of [...this.#waiting.splice(0), ...evaluated]) origin.fail(moved, 'refused')
  }
}

function notReadOnly(name: string): Error {
  return markReplied(new InvalidOptionError('follow', 'name', 'a read-only message', name))
}

function suspectOf({ caller, name }: Follower): string {
  return JSON.stringify([caller?.id, name])
}
