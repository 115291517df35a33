import {
  type Actor,
  actor,
  alwaysResume,
  type ChildFailed,
  type Context,
  type Handlers,
  type Protocol,
  type Ref,
  type Supervision,
} from '@troupe/core'
import type { ActorRef, Origin } from '@troupe/core/internal/kernel'
import { spawnedActor } from '@troupe/core/internal/operations'
import { isIn } from '../../rows/ownership.ts'
import { Quiescence } from '../../time/quiescence.ts'
import { arrive } from '../activation/arrival.ts'
import { followersOf, presenceOf } from '../activation/audience.ts'
import { Delivery } from '../activation/delivery.ts'
import { arriveCall, callOf } from '../activation/outbox-call.ts'
import { Request } from '../activation/request.ts'
import { freeIdsIfTakenBack } from '../activation/taken-back.ts'
import type { Entity } from '../api/entity.ts'
import { entityActor, supervisionOf } from '../context/entity-actor.ts'
import {
  type Addressed,
  packSizes,
  type ReceivedPoll,
  type RosterReport,
  unpackPoll,
  unpackReport,
} from '../format/following.ts'
import {
  type EntityRequest,
  entityAt,
  type IndexedQuery,
  type LetterAction,
  MovedError,
  NOT_STAGED,
  type OutboxQuery,
  type Region,
  regionProtocol,
  type SurvivalReport,
  type ThrowReport,
  unpackOutboxQuery,
  unpackProbe,
  unpackProgramQuery,
  unpackRequest,
  unpackSurvivalReport,
  type WaitingFilter,
} from '../format/region-protocol.ts'
import type { RestoreStep } from '../format/restore-protocol.ts'
import { copyOf } from '../format/values.ts'
import { digestOfSources, indexesNamed, isSorted } from '../row/indexes.ts'
import { chase } from '../runner/deadlocks.ts'
import type { Runner } from '../runner/runner.ts'
import type { Flushing, HostedType } from '../shard/hosted-type.ts'
import { canRun } from '../shard/lending.ts'
import { ReturnAddress } from '../shard/streams.ts'
import { Claims } from './claims.ts'
import { actOnLetter } from './dead-letters.ts'
import { discardIn } from './discarding.ts'
import { type MemoryLimits, Residents } from './residents.ts'
import { takeRestoreStep } from './restores.ts'
import type { ShardEntities } from './shard-entities.ts'
import { StagedPayloads } from './staged-payloads.ts'
import { UseOrder } from './use-order.ts'

export interface RegionOptions extends MemoryLimits {
  /** Whether this node runs entities. */
  readonly runsEntities: boolean
}

interface Inner extends Region, Flushing {
  $regions: (refs: readonly Ref<Region>[]) => void
  $sweep: () => void
}

interface Program {
  readonly definition: Actor<object, Runner>
  readonly supervise: Supervision
}

/** How long a follower waits for a change before it must poll again. */
const FOLLOWED_MS = 10_000

/** The actor of one entity type on one node. It passes the messages of routers to the entities, and is the parent of their actors. */
export class RegionNode {
  readonly type: HostedType
  readonly claims: Claims
  readonly residents: Residents
  readonly #runsEntities: boolean
  readonly #staged: StagedPayloads
  #program: Program
  #ctx: Context<Inner> | null = null
  #followsRegions = false

  constructor(type: HostedType, options: RegionOptions) {
    this.type = type
    this.#program = programOf(type.definition)
    this.#runsEntities = options.runsEntities
    this.#staged = new StagedPayloads(type.system)
    const order = new UseOrder()
    this.claims = new Claims(type, {
      order,
      spawn: (runner) => {
        const { definition, supervise } = this.#program
        return this.#ctx!.spawn(definition, { args: runner, supervise }) as unknown as ActorRef<never>
      },
      stop: (child) => this.#running?.stop(child),
      followRegions: () => this.#followRegions(),
    })
    this.residents = new Residents(type, this.claims.claimed, order, options)
  }

  /** The context of the actor; null before its start and once it is stopping. */
  get #running(): Context<Inner> | null {
    return this.type.isStopping ? null : this.#ctx
  }

  actorOf(key: string): ActorRef<never> | null {
    return this.residents.runnerOf(key)?.actor ?? null
  }

  /** Whether a handler or reply in flight waits for the entity with this path. */
  awaits(path: string): boolean {
    return this.claims.claimed.values().some(({ shard }) => shard.drain.handlers.awaits(path))
  }

  /** Replaces the code of the entities. They restart as after a move, so their requests, jobs and followers continue. */
  reload(definition: Entity<never>): void {
    this.type.definition = definition
    this.#program = programOf(definition)
    for (const { shard } of this.claims.claimed.values()) shard.drain.afterHandlers(() => shard.end())
  }

  actor(): Actor<Region> {
    const token: Protocol<Inner> = { id: regionProtocol(this.type.name).id }
    const setup = (ctx: Context<Inner>): Handlers<Inner> => {
      this.#start(ctx, token)
      return this.#handlers(ctx)
    }
    return actor(token, setup, { supervise: alwaysResume })
  }

  #start(ctx: Context<Inner>, token: Protocol<Inner>): void {
    const { claims, residents, type } = this
    const { system, router, shards } = type
    this.#ctx = ctx
    type.start(ctx.self, ctx.signal)
    ctx.register(token)
    router.lookUpClaims = shards.lookUpClaims
    if (router.lookUpClaims === undefined) this.#followRegions()
    const quiescence = new Quiescence(system, {
      start: () => (ctx.signal.aborted ? [] : [ctx.every(residents.sweepMs, '$sweep')]),
      isBusy: () => residents.hasWork,
      poll: () => ctx.self.tell('$sweep'),
    })
    ctx.onStop(() => quiescence.close())
    ctx.onStop(() => claims.endAll())
    // Other nodes cannot reach this one by the ref in a claim from before it rejoined, and they ignore a claim without a new fence.
    const unsubscribe = system.events.subscribe((event) => {
      if (event.type === 'member-joined' && event.member.uid === system.uid) claims.endAll()
    })
    ctx.onStop(unsubscribe)
    shards.start(claims)
  }

  #handlers(ctx: Context<Inner>): Handlers<Inner> {
    const { claims, residents, type } = this
    // These answers outlive the handler, and cost less without a deferred reply.
    const answered =
      <T>(handle: (request: T, origin: Origin) => void) =>
      (request: T): never => {
        const origin = spawnedActor.takeOrigin(ctx.self)
        if (origin !== null) handle(request, origin)
        return undefined as never
      }
    return {
      $request: answered((request, origin) => this.#request(unpackRequest(request), origin)),
      $follow: answered((poll, origin) => this.#follow(unpackPoll(poll), origin)),
      $roster: answered((report, origin) => this.#roster(unpackReport(report), origin)),
      $delivered: answered((query, origin) => this.#delivered(unpackOutboxQuery(query), origin)),
      $restore: answered((step, origin) => this.#restore(step, origin)),
      $indexed: answered((query, origin) => this.#indexed(query, origin)),
      $discard: answered((filter, origin) => this.#discard(filter, origin)),
      $deadLetter: answered((action, origin) => this.#actOnLetter(action, origin)),
      $threw: answered((report, origin) => this.#takeThrowReport(report, origin)),
      $stage: (slice) => this.#staged.add(slice),
      $claimed: (claim) => claims.applyClaim(claim),
      $claims: (asker) => claims.announce(asker),
      $borrow: (shard) => claims.borrow(shard),
      $runs: (shard) => claims.runs(shard),
      $pending: (numbers) => type.router.pendingOf(numbers),
      $canRun: (query) => {
        const { key, need } = unpackProgramQuery(query)
        return this.#runsEntities && canRun(type, key, need)
      },
      $acquit: answered((report, origin) => this.#takeSurvivalReport(unpackSurvivalReport(report), origin)),
      $probe: (probe) => {
        const { key, paths, messages } = unpackProbe(probe)
        const runner = residents.runnerOf(key)
        if (runner !== undefined) chase(runner, paths, messages)
      },
      $regions: (refs) => claims.setRegions(refs.filter(({ id }) => id !== ctx.self.id)),
      $flush: (shard) => claims.claimed.get(shard)?.shard.flush(),
      $sweep: () => residents.sweep(),
      // The supervision of an entity has stopped its actor.
      childFailed: ({ ref }: ChildFailed) => {
        const runner = residents.runnerOf(entityAt(ref.path)?.key ?? '')
        if (runner?.actor === ref) runner.retire('failed')
      },
    }
  }

  /** Keeps `router.regions` current from now on. If the storage publishes claims, only a node that runs entities needs the list. */
  #followRegions(): void {
    const ctx = this.#running
    if (this.#followsRegions || ctx === null) return
    this.#followsRegions = true
    ctx.subscribe<Region>(regionProtocol(this.type.name), '$regions')
  }

  // Requests

  /** The entities of the claim that a message is for; null if the sender must look up the owner again. */
  #entitiesFor({ shard: number, fence, key }: Addressed & { readonly key: string }): ShardEntities | null {
    const entities = this.claims.claimed.get(number)
    if (entities === undefined || entities.shard.fence !== fence) return null
    if (entities.shard.owns(key)) return entities
    // The shard may have received that key in a transfer, which would have ended the claim.
    entities.shard.confirm()
    return null
  }

  #request(request: EntityRequest, origin: Origin): void {
    const { client, number, isRepeated, key, name, trace, mode, stagedBytes } = request
    const entities = this.#entitiesFor(request)
    const stream = entities?.shard.streams.of(client)
    const held = isRepeated ? stream?.held.get(number) : undefined
    // It must not take its place in the stream, or later requests to its entity would overtake it.
    if (stagedBytes !== null && held === undefined && !this.#staged.has(client, number, stagedBytes))
      return void origin.fail(new MovedError(NOT_STAGED), 'refused')
    if (entities === null || stream?.accepts(request.stream, request.place) !== true) {
      const why = 'the entity has moved to another node, or an earlier message to it was lost'
      return void origin.fail(new MovedError(why), 'refused')
    }
    stream.settled = request.settled
    if (held !== undefined) {
      // An earlier attempt is still in the entity, and will answer this one.
      held.origin = origin
      return
    }
    const payload = stagedBytes === null ? request.payload : this.type.codec.decode(this.#staged.take(client, number))
    const address = new ReturnAddress(stream, number, origin)
    const activation = entities.activationOf(key)
    if (mode.kind === 'durable') {
      const { source } = mode
      const transfer = { source, address, trace, isRepeated: isRepeated || source.isInherited }
      activation.runner.enqueue(new Delivery(activation, { name, payload: payload as Uint8Array }, transfer))
      return
    }
    const call = this.type.shards.hasOutbox === true ? callOf(request) : null
    if (call !== null) return void arriveCall(activation, { ...request, payload }, call, address)
    const { backlog } = entities.shard
    // A repeated request may have had its turn.
    const mayReject = backlog.isFull && !isRepeated && mode.kind === 'ask'
    const refusal = mayReject ? backlog.refusal(origin.remainingMs() ?? Number.POSITIVE_INFINITY) : null
    // The router of this node keeps the payload for another attempt.
    const own = client === this.type.router.client ? copyOf(payload) : payload
    arrive(new Request(activation, request, own, address), refusal)
  }

  #follow(poll: ReceivedPoll, origin: Origin): void {
    const { key, name, cursor, caller } = poll
    const { clock, codec } = this.type
    const entities = this.#entitiesFor(poll)
    if (entities === null) return void origin.fail(new MovedError('the entity is on another node'), 'refused')
    const untilMs = clock.now() + Math.min(FOLLOWED_MS, (origin.remainingMs() ?? 0) / 2)
    try {
      const payload = codec.encode(poll.payload, String(name))
      const activation = entities.activationOf(key)
      activation.markUsed(clock.now())
      followersOf(activation).add({ name, payload, cursor, caller, untilMs, origin })
    } catch (error) {
      origin.fail(error as Error, 'refused')
    }
  }

  #roster(report: RosterReport, origin: Origin): void {
    const { key, changes } = report
    const entities = this.#entitiesFor(report)
    if (entities === null) origin.fail(new MovedError('the entity is on another node'), 'refused')
    else if (!entities.runners.has(key) && changes.every(({ isPresent }) => !isPresent))
      origin.settle(packSizes({ own: 0, all: 0 }))
    else origin.settle(packSizes(presenceOf(entities.activationOf(key)).apply(report)))
  }

  #restore(step: RestoreStep, origin: Origin): void {
    const entities = this.#entitiesFor(step)
    if (entities === null) return void origin.fail(new MovedError('the entity is on another node'), 'refused')
    const runner = entities.runnerOf(step.key)
    takeRestoreStep(runner, step)
      .then(() => (step.kind === 'replace' ? entities.indexes?.restored(runner.activation.row) : undefined))
      .then(
        () => origin.settle(undefined),
        (error) => origin.fail(error, 'refused'),
      )
  }

  #indexed({ shard, fence, indexes }: IndexedQuery, origin: Origin): void {
    const entities = this.claims.claimed.get(shard)
    const { index: own = {} } = this.type.definition
    const hasAll = indexes.every(([name, sorted]) => Object.hasOwn(own, name) && isSorted(own[name]!) === sorted)
    if (entities?.shard.fence !== fence || entities.indexes === null || !hasAll) return void origin.settle(false)
    const asked = indexesNamed(
      own,
      indexes.map(([name]) => name),
    )
    const source = digestOfSources(asked)
    entities.indexes.complete(asked).then(
      () => origin.settle(!entities.shard.isOver && entities.shard.spans.map((span) => ({ ...span, source }))),
      (error) => origin.fail(error, 'refused'),
    )
  }

  #discard(filter: WaitingFilter, origin: Origin): void {
    Promise.all(Array.from(this.claims.claimed.values(), (entities) => discardIn(entities, filter))).then(
      (counts) => origin.settle(counts.reduce((sum, count) => sum + count, 0)),
      (error) => origin.fail(error, 'refused'),
    )
  }

  #actOnLetter(action: LetterAction, origin: Origin): void {
    const entities = this.#entitiesFor(action)
    if (entities === null) return void origin.fail(new MovedError('the entity is on another node'), 'refused')
    actOnLetter(entities.activationOf(action.key), action).then(
      (isDone) => origin.settle(isDone),
      (error) => origin.fail(error, 'refused'),
    )
  }

  #takeThrowReport(report: ThrowReport, origin: Origin): void {
    const activation = this.#entitiesFor(report)?.activationOf(report.key)
    if (activation === undefined) origin.settle(false)
    else void freeIdsIfTakenBack(activation, report.ids).then(() => origin.settle(true))
  }

  #delivered({ shard: number, position, receiver }: OutboxQuery, origin: Origin): void {
    const shard = this.claims.claimed.get(number)?.shard
    const span = shard?.spans.find((one) => isIn(one, position))
    if (span === undefined || shard?.outbox.has(receiver) !== false) origin.settle(null)
    else shard.confirm(() => origin.settle(span))
  }

  #takeSurvivalReport(report: SurvivalReport, origin: Origin): void {
    const entities = [...this.claims.claimed.values()].find(({ shard }) => shard.owns(report.key))
    const activation = entities?.activationOf(report.key)
    if (activation === undefined) return void origin.settle(false)
    // After an isolated crash the next one may give the work up, so that report must outlive this process.
    const mustBeSaved = report.survivors.some(({ alone }) => alone > 0)
    if (!mustBeSaved) origin.settle(true)
    activation.whenLoaded(() => {
      activation.guard?.discountCrashes(report)
      if (mustBeSaved) activation.gate.release(() => origin.settle(true))
    })
  }
}

function programOf(entity: Entity<never>): Program {
  return { definition: entityActor(entity), supervise: supervisionOf(entity) }
}
