import { DataCodec, type ResolveRef } from '../codec/cbor.ts'
import { MalformedFrameError } from '../host/errors.ts'
import type { ClusterRefs } from '../kernel/actor/cluster-ref.ts'
import type { DeadLetter } from '../kernel/actor/dead-letter.ts'
import { wrongName } from '../kernel/actor/protocol.ts'
import type { AnyRef } from '../kernel/actor/ref.ts'
import { ActorTimer, TimerKey } from '../kernel/actor/timer.ts'
import type { UnawaitedAsks } from '../kernel/ask/answer.ts'
import { type AskOptions, wrongWaitOptions } from '../kernel/ask/ask.ts'
import { type Caller, callerOf } from '../kernel/ask/caller.ts'
import { Asker, NestedAsk, NO_TURN, turnOf } from '../kernel/ask/nested-ask.ts'
import type { Origin } from '../kernel/ask/origin.ts'
import { type Asked, PendingAsk } from '../kernel/ask/pending-ask.ts'
import type { Cell } from '../kernel/cell/cell.ts'
import { type LocalRef, SELF_ASK } from '../kernel/cell/local-ref.ts'
import { type Passivated, StandIn } from '../kernel/cell/stand-in.ts'
import { TracedEnvelope } from '../kernel/diagnostics/tracing.ts'
import type { ActorSystem } from './actor-system.ts'
import { internalsOf } from './internals.ts'
import type { LocalSystem } from './local-system.ts'

/**
 * For packages that carry the messages of users inside their own messages, as entities do. It gives those messages what others get
 * from the runtime: deadlines, traces, dead letters and reports.
 */
export class Carrier {
  readonly #system: LocalSystem
  readonly #refTo: ResolveRef = (parts) => this.#system.refTo(parts)
  /** Encodes what outlives all nodes: data, and cluster refs. */
  readonly storedCodec: DataCodec

  constructor(system: ActorSystem) {
    this.#system = internalsOf(system)
    this.storedCodec = new DataCodec((parts) => {
      const ref = this.clusterRefs.find(parts)
      if (ref !== null) return ref
      throw new MalformedFrameError(
        `the data contains a ref to ${parts.path}, but entities() was not called for that entity type on this node`,
      )
    })
  }

  get clusterRefs(): ClusterRefs {
    return this.#system.clusterRefs
  }

  get unawaited(): UnawaitedAsks {
    return this.#system.unawaited
  }

  /** Encodes a payload with any refs. @returns a part of a larger buffer @throws {NotSerializableError | FrameTooLargeError} */
  encode(value: unknown, message: string, maxBytes: number): Uint8Array {
    return this.#system.cbor.encode(value, message, maxBytes)
  }

  decode(bytes: Uint8Array): unknown {
    return this.#system.cbor.decode(bytes, this.#refTo)
  }

  /**
   * Begins an ask as `ref.ask` does: in a handler it inherits the deadline, and ends with the actor.
   *
   * @param send carries the message to its target. It is not called for an ask that has ended already
   * @param isOwn false for an ask that belongs to no actor, wherever it is made
   */
  ask(
    target: AnyRef,
    name: string,
    options: AskOptions,
    send: (ask: PendingAsk) => void,
    isOwn = true,
  ): Promise<never> {
    const { askTimeoutMs, dispatcher, timers } = this.#system
    const asked = new CarriedTarget(this.#system, target)
    const wrong = typeof name === 'string' ? wrongWaitOptions('ask', options) : wrongName('ask', name)
    if (wrong !== null) return new PendingAsk(asked, String(name), 0).refused(wrong)
    const { timeoutMs = askTimeoutMs, signal } = options
    const { running, envelope } = dispatcher
    const ask =
      isOwn && running instanceof Asker
        ? new NestedAsk(asked, name, timeoutMs, running, turnOf(running, dispatcher))
        : new PendingAsk(asked, name, timeoutMs)
    const answer = ask.answer()
    if (ask instanceof NestedAsk ? ask.startLocally(timers, envelope) : timers.addLazy(ask, timeoutMs))
      dispatcher.checkClockSoon()
    if (signal !== undefined) ask.listen(signal)
    if (ask.settled) return answer
    if (!(ask instanceof NestedAsk) || ask.asker.path !== target.path) send(ask)
    // Only a pending handler waits for itself: one that has ended may have piped the answer.
    else
      timers.after(0, () => {
        if (ask.asker.pendingTurn === ask.turn) ask.giveUp('self-ask', SELF_ASK)
        else if (!ask.settled) send(ask)
      })
    return answer
  }

  standIn(path: string, actor: Passivated): StandIn {
    return new StandIn(this.#system, path, actor)
  }

  deadLetter({ reason, target, message, payload }: DeadLetter): void {
    this.#system.undelivered(reason, target, message, payload, null)
  }

  /** Reports the event `ask-cycle`. */
  foundCycle(paths: readonly string[], messages: readonly string[]): void {
    this.#system.waits?.found(paths, messages)
  }

  /** The trace context to send with a message; undefined without one. */
  traceOf(name: string, kind: 'tell' | 'ask', to: { readonly path: string }): Uint8Array | undefined {
    return this.#system.tracing?.leaving(name, kind, to) ?? undefined
  }

  /** Calls the handler of a message that has come with a trace context. @throws what the handler throws */
  callTraced(name: string, path: string, trace: Uint8Array, handler: () => unknown): unknown {
    const envelope = this.#system.tracing?.arrived(name, { path }, trace)
    return envelope instanceof TracedEnvelope ? envelope.call(handler) : handler()
  }

  /** A task that belongs to the current trace, whenever it runs. */
  bound(task: () => void): () => void {
    return this.#system.tracing?.bound(task) ?? task
  }
}

class CarriedTarget implements Asked {
  readonly #system: LocalSystem
  readonly #ref: AnyRef

  constructor(system: LocalSystem, ref: AnyRef) {
    this.#system = system
    this.#ref = ref
  }

  get path(): string {
    return this.#ref.path
  }

  get unawaited(): UnawaitedAsks {
    return this.#system.unawaited
  }

  toString(): string {
    return String(this.#ref)
  }

  nowMs(): number {
    return this.#system.timers.nowMs()
  }

  answeredLate(message: string, endedMs: number): void {
    this.#system.answeredLate(this.toString(), message, endedMs)
  }
}

/** The internal state of a local actor, for the package that has spawned it. */
export interface SpawnedActor {
  /** Takes over the answer to the current message, like `ctx.reply`. The caller has to end the ask, also when the actor stops. */
  takeOrigin(ref: AnyRef): Origin | null
  /** The caller of the message that `ctx.forward` would pass on. */
  callerOf(ref: AnyRef): Caller | null
  /** Whether the running code belongs to no handler of the actor, but to a task or a callback. */
  isStray(ref: AnyRef): boolean
  /** Whether it, or an actor below it, has messages, a pending handler or asks; also a one-time timer below it. */
  isOccupied(ref: AnyRef): boolean
  /** Whether a value is the result of `ctx.after` or `ctx.every`. */
  isTimer(value: unknown): boolean
  /** Whether it waits for answers. */
  isAsking(ref: AnyRef): boolean
  /** Its children, watches and timers; only periodic timers with `areLasting`. */
  resourcesOf(ref: AnyRef, areLasting?: boolean): readonly object[]
  /** Tells `maxInFlight` of an ask that waits for the actor outside of its mailbox. */
  expect(ref: AnyRef, heldLimits: readonly number[], arrival: number): void
  /** The asks that its pending handler has made, and that are not over. */
  awaitedBy(ref: AnyRef): readonly { readonly target: string; readonly message: string }[]
  /** Whether the actor has an open ask to a path, from any turn. */
  asks(ref: AnyRef, path: string): boolean
}

export const spawnedActor: SpawnedActor = {
  takeOrigin: (ref) => cellOf(ref).takeOrigin(),
  callerOf: (ref) => callerOf(cellOf(ref).current),
  isStray: (ref) => cellOf(ref).incarnation?.isStray === true,
  isOccupied: (ref) => isOccupied(cellOf(ref)),
  isTimer: (value) => value instanceof ActorTimer || value instanceof TimerKey,
  isAsking: (ref) => cellOf(ref).newestAsk !== null,
  expect: (ref, heldLimits, arrival) => cellOf(ref).waiting?.slots?.expect(heldLimits, arrival),
  resourcesOf(ref, areLasting = false) {
    const { incarnation, children } = cellOf(ref)
    const all = [...children, ...(incarnation?.senders ?? [])]
    return areLasting ? all.filter((one) => !isOneTime(one)) : all
  },
  awaitedBy(ref) {
    const { pendingTurn, newestAsk } = cellOf(ref)
    const asks: NestedAsk[] = []
    for (let ask = newestAsk; ask !== null && pendingTurn !== NO_TURN; ask = ask.older)
      if (ask.turn === pendingTurn) asks.push(ask)
    return asks
  },
  asks(ref, path) {
    for (let ask = cellOf(ref).newestAsk; ask !== null; ask = ask.older) if (ask.target === path) return true
    return false
  },
}

function isOccupied(cell: Cell): boolean {
  if (cell.queued + cell.stashed > 0 || cell.busy || cell.newestAsk !== null) return true
  return cell.children.some((child) => isOccupied(child) || child.incarnation?.senders.some(isOneTime))
}

function isOneTime(sender: object): boolean {
  return sender instanceof ActorTimer && !sender.isPeriodic
}

function cellOf(ref: AnyRef): Cell {
  return (ref as LocalRef<never>).target as Cell
}
