import { AskError, type Cancellable } from '@troupe/core'
import { logRetry } from '@troupe/core/internal/operations'
import type { EntitySpace } from '../../engine/node/entity-space.ts'
import type { Lease } from '../../engine/node/lease.ts'
import { OutboxMonitor } from '../../engine/node/outbox-monitor.ts'
import {
  type Call,
  type CallKind,
  laneOf,
  PAGE_BYTES,
  PAGE_CALLS,
  payloadOf,
  type WaitingCalls,
} from '../../engine/outbox.ts'
import { checkEntityKey } from '../../rows/limits.ts'
import type { Settlement } from '../../rows/operations.ts'
import { failureOfCall, isUnencoded } from '../activation/outbox-call.ts'
import { encodeCallId } from '../format/request-ids.ts'
import { OutboxBarrier } from '../routing/outbox-barrier.ts'
import type { HostedType } from '../shard/hosted-type.ts'

/** The deadline of an attempt, and the time after which the calls of a lane are read again. */
const ATTEMPT_MS = 60_000
/** How often a node checks whether it has become a relay. That takes no query. */
const STANDBY_MS = 250
/** A full queue gets no further calls for this long. Each refusal is a write. */
const FULL_MS = 1_000
/** A type gets no further calls while it has this many lanes or bytes in memory. */
const MAX_LANES = PAGE_CALLS
const MAX_BYTES = 4 * PAGE_BYTES

/** The reasons for which an ask is never sent. */
const PERMANENT: readonly string[] = ['unhandled', 'not-serializable']
const TITLES: Readonly<Record<CallKind, string>> = { message: 'an entity type', run: 'a workflow', job: 'a queue' }

interface Message {
  readonly key: string
  readonly name: string
  readonly payload: unknown
}

/** An entity type that this node has joined. */
interface Target {
  readonly type: HostedType
  readonly space: EntitySpace
  /** The busy lanes, and the size of their calls. */
  readonly lanes: Map<string, number>
  /** The lanes for which requests of this node wait. It delivers them ahead of any backlog, even if it is not the relay. */
  readonly awaited: Set<string>
  /** In ms of the system's clock. */
  pausedUntilMs: number
}

/** A lane whose calls have had their attempts. It stays busy until the outbox has their settlements. */
interface EndedLane {
  readonly target: Target
  readonly lane: string
  readonly settlements: readonly Settlement[]
}

const relays = /* @__PURE__ */ new WeakMap<Lease, Relay>()

/** The relay of a node; null if its engine has no outbox. */
export function relayOf(lease: Lease): Relay | null {
  const pollMs = lease.engine.outboxPollMs
  if (pollMs === undefined) return null
  if (!relays.has(lease)) relays.set(lease, new Relay(lease, pollMs))
  return relays.get(lease)!
}

/**
 * Delivers the calls in the outbox of an engine to their entities. Usually one node of a cluster does that. Safety does not depend on
 * it: an entity recognizes a call by its id, and every relay keeps the order.
 *
 * Invariants:
 * - A call is sent only after all earlier calls of its lane that this relay has read are handled, or have failed permanently.
 * - Rounds never overlap, and a round reads no call of a busy lane.
 */
export class Relay {
  readonly #lease: Lease
  readonly #pollMs: number
  readonly #monitor: OutboxMonitor
  readonly #targets: Target[] = []
  readonly #ended: EndedLane[] = []
  /** Starts the next round; null during a round. */
  #timer: Cancellable | null = null
  #isStopped = false

  constructor(lease: Lease, pollMs: number) {
    this.#lease = lease
    this.#pollMs = pollMs
    this.#monitor = new OutboxMonitor(lease)
    this.#schedule(0)
    lease.system.onStop('actors-stopped', 'relay of the outbox', () => {
      this.#isStopped = true
      this.#timer?.cancel()
    })
  }

  add(type: HostedType, space: EntitySpace): void {
    const target: Target = {
      type,
      space,
      lanes: new Map(),
      awaited: new Set(),
      pausedUntilMs: Number.NEGATIVE_INFINITY,
    }
    this.#targets.push(target)
    const { calls } = type.definition
    if (calls === undefined || type.isRehearsal) return
    type.router.barrier = new OutboxBarrier(type.system, {
      idOf: calls.idOf,
      ordered: calls.ordered ?? new Set(),
      lookUp: (ids) => this.#lookUp(target, ids),
    })
  }

  async #lookUp({ type, lanes, awaited }: Target, ids: readonly string[]): Promise<readonly WaitingCalls[]> {
    const { breakers } = this.#lease
    // Without its index, the look-up in a huge backlog may time out, which must not make the node unready.
    const waiting = await breakers.callUnguarded('waitingCalls', (database) => database.waitingCalls(type.name, ids))
    awaited.clear()
    for (const lane of waiting.flatMap((calls) => calls.lanes))
      if (!lanes.has(laneOf({ type: type.name, lane }))) awaited.add(lane)
    if (awaited.size > 0 && this.#timer !== null) this.#schedule(0)
    return waiting
  }

  #schedule(delayMs: number): void {
    this.#timer?.cancel()
    if (!this.#isStopped) this.#timer = this.#lease.system.after(delayMs, () => void this.#round())
  }

  async #round(): Promise<void> {
    const { clock, system } = this.#lease
    const startMs = clock.now()
    this.#timer = null
    const served = this.#targets.filter(({ type, space }) => space.isRelay && !type.isRehearsal && !type.types.isHeld)
    let hasMore = false
    try {
      await this.#settle()
      for (const target of this.#targets) if (target.awaited.size > 0) await this.#readAwaited(target)
      hasMore = await this.#read(served.filter((target) => hasRoom(target, clock.now())))
    } catch (error) {
      logRetry(system, error, { what: 'cannot read or update the outbox', isExpected: true })
    }
    void this.#monitor.check()
    const periodMs = served.length === 0 ? STANDBY_MS : this.#pollMs
    const hasProgress = hasMore || this.#ended.some(({ settlements }) => settlements.length > 0)
    this.#schedule(hasProgress ? 0 : Math.max(0, startMs + periodMs - clock.now()))
  }

  /** Most calls are already settled by the write of their entity. After a failure, the others are read and sent again. */
  async #settle(): Promise<void> {
    const ended = this.#ended.splice(0)
    for (const { target, lane } of ended) target.lanes.delete(lane)
    const settlements = ended.flatMap(({ settlements }) => settlements)
    if (settlements.length === 0) return
    await this.#lease.breakers.call('settle', (database) => database.settle(settlements))
    for (const { target } of ended) target.type.router.barrier?.wake()
  }

  async #readAwaited(target: Target): Promise<void> {
    const { breakers, clock, hasLapsed } = this.#lease
    const { name: type, types } = target.type
    if (hasLapsed || types.isHeld || !hasRoom(target, clock.now())) return
    const lanes = [...target.awaited].filter((lane) => !target.lanes.has(laneOf({ type, lane })))
    target.awaited.clear()
    const untilMs = clock.now() + ATTEMPT_MS
    const calls = await breakers.callUnguarded('laneCalls', (database) => database.laneCalls(type, lanes))
    for (const [lane, queued] of Map.groupBy(calls, laneOf)) void this.#run(target, lane, queued, untilMs, true)
  }

  /** Starts the lanes of one page for each target. @returns whether there were any */
  async #read(targets: readonly Target[]): Promise<boolean> {
    if (targets.length === 0) return false
    const { breakers, clock } = this.#lease
    const types = targets.map(({ type }) => type.name)
    const busy = targets.flatMap(({ lanes }) => [...lanes.keys()])
    const untilMs = clock.now() + ATTEMPT_MS
    const calls = await breakers.call('calls', (database) => database.calls(types, busy))
    for (const [lane, queued] of Map.groupBy(calls, laneOf))
      void this.#run(targets[types.indexOf(queued[0]!.type)]!, lane, queued, untilMs)
    return calls.length > 0
  }

  /** @param untilMs after this time another relay may have delivered the calls so long ago that their ids have expired */
  async #run(target: Target, lane: string, calls: readonly Call[], untilMs: number, isAwaited = false): Promise<void> {
    const { clock } = this.#lease
    const bytes = calls.reduce((sum, { payload }) => sum + (payload?.length ?? 0), 0)
    target.lanes.set(lane, bytes)
    const settlements: Settlement[] = []
    for (const call of calls) {
      if (clock.now() > untilMs || !(isAwaited || target.space.isRelay)) break
      const settlement = await deliver(target.type, call)
      if (settlement !== null) settlements.push(settlement)
      if (settlement !== null && settlement.failure?.isTemporary !== true) continue
      target.pausedUntilMs = clock.now() + (settlement === null ? this.#pollMs : FULL_MS)
      break
    }
    this.#ended.push({ target, lane, settlements })
    if (settlements.length > 0 && this.#timer !== null) this.#schedule(0)
  }
}

function hasRoom({ lanes, pausedUntilMs }: Target, nowMs: number): boolean {
  let bytes = 0
  for (const laneBytes of lanes.values()) bytes += laneBytes
  return nowMs >= pausedUntilMs && lanes.size < MAX_LANES && bytes < MAX_BYTES
}

/** Makes one attempt. @returns null if the entity has not answered */
async function deliver(type: HostedType, call: Call): Promise<Settlement | null> {
  const { token } = call
  let message: Message
  try {
    message = messageOf(type, call)
  } catch (error) {
    return { token, failure: failureOfCall(type, error) }
  }
  try {
    const ref = type.types.refTo<Record<string, (payload: unknown) => unknown>>(type.name, message.key)
    await ref.ask(message.name, message.payload, { id: encodeCallId(call), timeoutMs: ATTEMPT_MS })
    return { token, failure: null }
  } catch (error) {
    if (error instanceof AskError && isUnencoded(error)) return { token, failure: null }
    if (error instanceof AskError && (error.outcome === 'failed' || PERMANENT.includes(error.reason)))
      return { token, failure: failureOfCall(type, error.cause ?? error) }
    return type.retries('deliver a call of the outbox', error)
  }
}

/** @throws if the call can never be delivered */
function messageOf({ name, definition, clock }: HostedType, call: Call): Message {
  const { calls } = definition
  const kind = calls?.kind ?? 'message'
  if (call.kind !== kind) throw new Error(`"${name}" is ${TITLES[kind]}, and not ${TITLES[call.kind]}`)
  checkEntityKey(call.key)
  const payload = payloadOf(call)
  return calls?.messageOf(call, payload, clock.wall()) ?? { key: call.key, name: call.message, payload }
}
