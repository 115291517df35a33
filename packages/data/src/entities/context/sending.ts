/** The messages that a turn sends. None leaves before the turns that it depends on are saved. */
import { type AskError, type Caller, InvalidOptionError, NotSerializableError, relayed } from '@troupe/core'
import { ActorRef, Forwarded, type PendingAsk, spawnedActor, tellBy } from '@troupe/core/internal'
import { EntityRef } from '../api/entity-ref.ts'
import { storedName } from '../format/callers.ts'
import type { Outcome } from '../format/outcome.ts'
import { copyOf } from '../format/values.ts'
import type { EntityAskOptions } from '../live/live.ts'
import type { Life } from '../runner/life.ts'
import { encodeAnswer, isAwaited, refusalOf } from '../runner/replies.ts'
import { encoded } from '../turn/limits.ts'

/** A ref of any protocol, including one that selects among other refs. */
export interface Target {
  tell(name: string, payload?: unknown): unknown
  ask(name: string, payload?: unknown, options?: object): Promise<unknown>
}

/** `ctx.tell`, in the name of a caller if it forwards a client's message. */
export function tell(life: Life, ref: Target, name: string, payload: unknown, caller: Caller | null): void {
  const { activation, ctx } = life
  const { types, type } = activation.shard.region
  checkName('ctx.tell', name)
  if (typeof ref?.tell !== 'function') throw new InvalidOptionError('ctx.tell', 'ref', 'a ref', ref)
  const encode = (value = payload): Uint8Array =>
    encoded(life.activation, `the message "${name}"`, () => types.encode(value, name))
  // Each restart runs the setup, so its durable messages to itself would multiply with each one that fails.
  const isOwn = isSelf(life, ref) && life.phase !== 'set-up' && hasEncoding(encode)
  const to = ref instanceof EntityRef ? ref : isOwn ? { type, key: activation.key } : null
  const stored =
    to === null ? null : storedPayload(life, name, () => encode(caller === null ? payload : [caller, payload]))
  if (to !== null && stored !== null) {
    const trace = types.carrier.traceOf(name, 'tell', ref as ActorRef<never>)
    const message = { type: to.type, key: to.key, name: storedName(name, caller), payload: stored, trace }
    const turn = life.turnFor('ctx.tell')
    turn.messages ??= []
    turn.messages.push(message)
    return
  }
  const isRemote = to === null && ref instanceof ActorRef && ref.nodeUid !== types.system.uid
  const copy = isRemote ? types.decode(encode()) : copyOf(payload)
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
  turn.tells.push(types.carrier.bound(deliver))
}

/** @returns null if the payload has no encoding, and this node is alone, so that it can pass the payload by reference */
function storedPayload({ activation }: Life, name: string, encode: () => Uint8Array): Uint8Array | null {
  const { region } = activation.shard
  try {
    return encode()
  } catch (error) {
    if (!(error instanceof NotSerializableError) || region.types.system.members.length > 1) throw error
    const consequence = 'is not saved, may overtake other messages, and would fail its turn in a cluster'
    region.warn(`"${name}" ${consequence}: ${error.message}`, `tell ${name}`)
    return null
  }
}

/** Whether a ref is `ctx.self`, or the current actor as others see it. */
export function isSelf(life: Life, ref: object): boolean {
  const { path, shard } = life.activation
  return ref instanceof ActorRef && ref.nodeUid === shard.region.types.system.uid && ref.path === path
}

/** `ctx.ask`. */
export function ask(
  life: Life,
  ref: Target,
  name: string,
  payload?: unknown,
  options?: EntityAskOptions,
): Promise<unknown> {
  const { ctx, activation } = life
  const copy = copyOf(payload)
  const askOfActor = ctx.ask as unknown as (ref: object, name: string, ...rest: unknown[]) => Promise<unknown>
  if (!(ref instanceof ActorRef)) return released(life, () => askOfActor(ref, name, copy, options))
  // The ask starts now, with the deadline of this turn. It is sent when earlier turns are saved.
  const start = (pending: PendingAsk): void =>
    release(life, () => send(life, ref as ActorRef<never>, name, copy, pending, options?.id))
  const waiting = ref instanceof EntityRef ? ref.waitOptionsOf(options) : (options ?? {})
  return askOfActor({ ask: () => activation.shard.region.types.carrier.ask(ref, name, waiting, start) }, name)
}

function send(
  life: Life,
  ref: ActorRef<never>,
  name: string,
  payload: unknown,
  pending: PendingAsk,
  id?: string,
): void {
  const { shard, key } = life.activation
  if (pending.settled) return
  if (ref instanceof EntityRef) {
    const own = shard.region.types.refTo(ref.type, ref.key)
    shard.outbox.after(key, ref.path, () => pending.settled || own.carry(name, payload, pending, id))
    return
  }
  pending.markSent()
  ref.deliver(name, payload, pending)
}

/** `ctx.forward`. */
export function forward(
  life: Life,
  to: Target,
  message: [] | [name: string | undefined, payload?: unknown],
): Forwarded {
  const { activation, message: inbound } = life
  const [name, payload] = message[0] === undefined ? life.currentMessage() : [message[0], message[1]]
  if (typeof to?.ask !== 'function') throw new InvalidOptionError('ctx.forward', 'to', 'a ref', to)
  const caller = spawnedActor.callerOf(life.ctx.self)
  if (inbound === null || !isAwaited(inbound) || life.decide('forwarded') === null) {
    tell(life, to, name, payload, caller)
    return Forwarded.instance
  }
  const copy = copyOf(payload)
  const { carrier } = activation.shard.region.types
  // The answer does not depend on the state, so it needs no turn of the actor, and outlives the actor.
  const pass = async (): Promise<Outcome> => {
    const options = { timeoutMs: inbound.remainingMs()! }
    const start = (pending: PendingAsk): void => send(life, to as ActorRef<never>, name, copy, pending.actFor(caller))
    const answer = to instanceof ActorRef ? carrier.ask(to, name, options, start, false) : to.ask(name, copy, options)
    return encodeAnswer(activation, inbound, await answer)
  }
  life.turnFor('ctx.forward').forward = carrier.bound(() => {
    void pass()
      .catch((error: AskError) => refusalOf(inbound, relayed(error)))
      .then((outcome) => activation.settle(inbound, outcome))
  })
  return Forwarded.instance
}

/** Runs work that depends on earlier turns, once they are saved. Rejects when the actor is stopping. */
export function released<T>(life: Life, work: () => Promise<T>): Promise<T> {
  return life.background.untilStop(() => new Promise((resolve) => release(life, () => resolve((async () => work())()))))
}

function release(life: Life, output: () => void): void {
  const { activation } = life
  activation.release(activation.shard.region.types.carrier.bound(output))
}

export function checkName(where: string, name: unknown): void {
  if (typeof name !== 'string') throw new InvalidOptionError(where, 'name', 'the name of a message', name)
}

function hasEncoding(encode: () => Uint8Array): boolean {
  try {
    encode()
    return true
  } catch {
    return false
  }
}
