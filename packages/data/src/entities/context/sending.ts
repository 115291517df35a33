/** The messages that a turn sends. None leaves before the turns that it depends on are saved. */
import { type AskError, type Caller, InvalidOptionError, relayed } from '@troupe/core'
import { ActorRef, abortSignalOf, Forwarded, onlyReads, type PendingAsk, tellBy } from '@troupe/core/internal/kernel'
import { spawnedActor } from '@troupe/core/internal/operations'
import { commitOutcome } from '../activation/commit.ts'
import type { ContextAskOptions } from '../api/entity.ts'
import { EntityRef } from '../api/entity-ref.ts'
import { storedName } from '../format/callers.ts'
import { packPayload } from '../format/durable-message.ts'
import type { Outcome } from '../format/outcome.ts'
import { copyOf } from '../format/values.ts'
import { type EntityAskOptions, wrongOption } from '../live/live.ts'
import type { Carried } from '../routing/pending.ts'
import type { Call, Life } from '../runner/life.ts'
import { encodeAnswer, refusalOf } from '../runner/replies.ts'
import { encoded } from '../turn/limits.ts'

/** A ref of any protocol, including one that selects among other refs. */
export interface Target {
  readonly path?: string
  tell(name: string, payload?: unknown): unknown
  ask(name: string, payload?: unknown, options?: object): Promise<unknown>
}

/** `ctx.tell`, in the name of a caller if it forwards a client's message. */
export function tell(life: Life, ref: Target, name: string, payload: unknown, caller: Caller | null): void {
  const { activation, ctx } = life
  const { codec, carrier, system, name: type } = activation.type
  checkName('ctx.tell', name)
  if (typeof ref?.tell !== 'function') throw new InvalidOptionError('ctx.tell', 'ref', 'a ref', ref)
  const encode = (value = payload): Uint8Array =>
    encoded(activation.row, `the message "${name}"`, () => codec.encode(value, name))
  // Each restart runs the setup, so its durable messages to itself would multiply with each one that fails.
  const isOwn = isSelf(life, ref) && life.phase !== 'set-up'
  const to = ref instanceof EntityRef ? ref : isOwn ? { type, key: activation.key } : null
  if (to !== null) {
    const stored = encode(packPayload(payload, caller))
    const trace = carrier.traceOf(name, 'tell', ref as ActorRef<never>)
    const message = { type: to.type, key: to.key, name: storedName(name, caller), payload: stored, trace }
    life.turnFor('ctx.tell').send(message)
    return
  }
  const isRemote = ref instanceof ActorRef && ref.nodeUid !== system.uid
  const copy = isRemote ? codec.decode(encode()) : copyOf(payload)
  const deliver = (): void => {
    try {
      if (caller !== null && ref instanceof ActorRef) ref.deliver(name, copy, tellBy(caller, name))
      else ref.tell(name, copy)
    } catch (error) {
      ctx.log.error(`cannot send the message "${name}"`, error)
    }
  }
  const turn = life.turnFor('ctx.tell')
  turn.tells ??= []
  turn.tells.push(carrier.bound(deliver))
}

/** Whether a ref is `ctx.self`, or the current actor as others see it. */
export function isSelf(life: Life, ref: object): boolean {
  const { path, type } = life.activation
  return ref instanceof ActorRef && ref.nodeUid === type.system.uid && ref.path === path
}

/** `ctx.ask`. */
export function ask(
  life: Life,
  ref: Target,
  name: string,
  payload?: unknown,
  options?: ContextAskOptions,
): Promise<unknown> {
  const isIdempotent = options?.idempotent ?? onlyReads(ref, name)
  const isRepeatable = isIdempotent === true || (ref instanceof EntityRef && options?.id !== undefined)
  // The `load` of a cache may write, which only its user knows.
  const isDeclaredWrite = options?.idempotent === false && !(ref instanceof EntityRef)
  const onRead = isRepeatable || isDeclaredWrite ? undefined : life.onRead
  const start = (id: string | undefined): Promise<unknown> =>
    startAsk(life, ref, name, payload, optionsForTarget(options), { id, onRead })
  const answer = ref instanceof EntityRef && !isRepeatable ? ref.withDerivedId(name, start) : start(options?.id)
  if (!isRepeatable) life.countAsk(ref, name, answer, onRead)
  return answer
}

function optionsForTarget(options: ContextAskOptions | undefined): EntityAskOptions | undefined {
  if (typeof options?.idempotent !== 'boolean') return options
  const { idempotent: _, ...others } = options
  return others
}

function startAsk(
  life: Life,
  ref: Target,
  name: string,
  payload: unknown,
  options: EntityAskOptions | undefined,
  carried: Carried,
): Promise<unknown> {
  const { ctx, activation } = life
  const wrong = ref instanceof EntityRef ? wrongOption(options) : null
  if (wrong !== null) return Promise.reject(wrong)
  const copy = copyOf(payload)
  const askOfActor = ctx.ask as unknown as (ref: object, name: string, ...rest: unknown[]) => Promise<unknown>
  if (!(ref instanceof ActorRef)) return released(life, () => askOfActor(ref, name, copy, options))
  // The ask starts now, with the deadline of this turn. It is sent when earlier turns are saved.
  const start = (pending: PendingAsk): void =>
    release(life, () => send(life, ref as ActorRef<never>, name, copy, pending, carried))
  const waiting = ref instanceof EntityRef ? ref.waitOptionsOf(options) : (options ?? {})
  return askOfActor({ ask: () => activation.type.carrier.ask(ref, name, waiting, start) }, name)
}

function send(
  life: Life,
  ref: ActorRef<never>,
  name: string,
  payload: unknown,
  pending: PendingAsk,
  carried?: Carried,
): void {
  const { shard, type, key } = life.activation
  if (pending.settled) return
  if (ref instanceof EntityRef) {
    const own = type.types.refTo(ref.type, ref.key)
    shard.outbox.after(key, ref.path, () => {
      if (!pending.settled) own.carry(name, payload, pending, carried)
    })
    return
  }
  pending.markSent()
  ref.deliver(name, payload, pending, carried?.onRead)
}

/** `ctx.forward`. */
export function forward(life: Life, to: Target, { name, payload }: Call): Forwarded {
  const { activation, message: inbound } = life
  if (typeof to?.ask !== 'function') throw new InvalidOptionError('ctx.forward', 'to', 'a ref', to)
  const caller = spawnedActor.callerOf(life.ctx.self)
  if (inbound === null || !inbound.isAwaited || life.decide('forwarded') === null) {
    tell(life, to, name, payload, caller)
    return Forwarded.instance
  }
  const copy = copyOf(payload)
  const { carrier } = activation.type
  const signal = abortSignalOf(life.origin)
  // The answer does not depend on the state, so it needs no turn of the actor, and outlives the actor.
  const pass = async (): Promise<Outcome> => {
    const options = { timeoutMs: inbound.remainingMs()!, ...(signal && { signal }) }
    const carry = (pending: PendingAsk): void => send(life, to as ActorRef<never>, name, copy, pending.actFor(caller))
    const answer = to instanceof ActorRef ? carrier.ask(to, name, options, carry, false) : to.ask(name, copy, options)
    life.countSent(answer, inbound)
    return encodeAnswer(activation, inbound, await answer)
  }
  const start = carrier.bound(() => {
    void pass()
      .catch((error: AskError) => refusalOf(inbound, relayed(error)))
      .then((outcome) => commitOutcome(inbound, outcome))
  })
  life.turnFor('ctx.forward').forward = { path: to.path, send: start }
  return Forwarded.instance
}

/** Runs work that depends on earlier turns, once they are saved. Rejects when the actor is stopping. */
export function released<T>(life: Life, work: () => Promise<T>): Promise<T> {
  return life.background.untilStop(() => new Promise((resolve) => release(life, () => resolve((async () => work())()))))
}

function release(life: Life, output: () => void): void {
  const { activation } = life
  activation.gate.release(activation.type.carrier.bound(output))
}

export function checkName(where: string, name: unknown): void {
  if (typeof name !== 'string') throw new InvalidOptionError(where, 'name', 'the name of a message', name)
}
