import { Cbor } from '../../codec/cbor.ts'
import { encodePayload } from '../../codec/encoded.ts'
import { NewerFormatError } from '../../host/disk.ts'
import { TroupeError, toError } from '../../host/errors.ts'
import { defined, is, requireOptions } from '../../host/options.ts'
import { actor, builtIn } from '../../kernel/actor/actor.ts'
import type { Actor, Context } from '../../kernel/actor/context.ts'
import type { DeadLetterReason } from '../../kernel/actor/dead-letter.ts'
import { type Deferred, type Forwarded, type Handlers, type Protocol, protocol } from '../../kernel/actor/protocol.ts'
import { ActorRef, type Ref, remoteIdOf } from '../../kernel/actor/ref.ts'
import { LocalRef } from '../../kernel/cell/local-ref.ts'
import { oneForOne } from '../../kernel/supervision/strategies.ts'
import { firstUidOf } from '../../system/peers.ts'
import { type DeliveryLog, DeliveryLogDamagedError, type Logged, memoryDeliveryLog } from './log.ts'
import { type Confirmed, type ConsumerMessages, type Delivery, isConfirmed, type ProducerMessages } from './protocol.ts'

/** Accepts messages, and delivers them to the target of a consumer. */
export interface Producer<T> {
  /**
   * Accepts a message. An ask is answered when the message is confirmed. After a timeout of the ask it may still be delivered.
   *
   * If `capacity` messages are not confirmed, it is rejected with `DELIVERY_BUFFER_FULL`. If it cannot be sent, it is rejected
   * with `NOT_SERIALIZABLE` or `FRAME_TOO_LARGE`. A told message becomes a dead letter then.
   *
   * @returns its number: 1, 2, and so on
   */
  send: (value: T) => Deferred<number> | Forwarded
}

export interface ProducerOptions<T> {
  /** Identifies it at consumers. No other producer may have it, and it must be the same after a restart. */
  readonly id: string
  /** A consumer, or the protocol that consumers are registered under. Of several it takes the first that is reachable. */
  readonly consumer: Ref<Consumer<T>> | Protocol<Consumer<T>>
  /** Maximum of messages that are not confirmed. Default 1,000. */
  readonly capacity?: number
  /** After this time without a confirmation it sends again, in ms. Default 1,000. */
  readonly resendMs?: number
  /** Keeps what it needs after a restart. Default: in memory, which survives a restart of this actor only. */
  readonly log?: DeliveryLog<T>
}

/** The options with all defaults. */
type Settings = Required<ProducerOptions<unknown>>

/** A consumer of messages of type `T`, as producers know it. */
export type Consumer<T> = ConsumerMessages<T>

interface Inner extends ProducerMessages {
  send: (value: unknown) => Deferred<number> | Forwarded
  $found: (refs: readonly Ref<Consumer<unknown>>[]) => void
  /** The consumers on reachable nodes. */
  $near: (refs: readonly Ref<Consumer<unknown>>[]) => void
  $tick: () => void
  $loaded: (logged: Logged<unknown>) => void
  $logged: (seq: number) => void
}

/**
 * Delivers messages to a consumer on any node, in order. It repeats them until they are confirmed, and the consumer ignores
 * repeated ones. The consumer limits the rate. See {@link deliveryGuarantee}.
 *
 * After a restart it goes on where its log ends. Spawn it once: two actors must not share a log.
 *
 * @throws {UnknownOptionError | InvalidOptionError}
 */
export function producer<T>(options: ProducerOptions<T>): Actor<Producer<T>>
export function producer(options: ProducerOptions<unknown>): Actor<Inner> {
  requireOptions(
    'producer',
    options,
    { id: is.string, consumer: isConsumer },
    {
      capacity: is.integer(1),
      resendMs: is.number(1),
      log: is.objectWith('a delivery log', 'load', 'begin', 'append', 'confirmed'),
    },
  )
  const settings: Settings = {
    // A thousand small messages take little memory, and are far more than a window.
    capacity: 1_000,
    resendMs: 1_000,
    log: memoryDeliveryLog<unknown>(),
    ...defined(options),
  }
  const { log } = settings
  const token = protocol<Inner>(`troupe.producer.${options.id}`)
  const setup = (context: Context<Inner>): Handlers<Inner> => {
    context.onStop(() => log.close?.())
    const logged = log.load()
    return logged instanceof Promise
      ? loading(context, logged, settings, (found) => new Producing(context, settings, found))
      : new Producing(context, settings, logged)
  }
  return builtIn(actor(token, setup, { stashCapacity: settings.capacity, supervise: unlessLogIsDamaged }))
}

function isConsumer(value: unknown): string | null {
  const isOne = value instanceof ActorRef || typeof (value as { id?: unknown } | null)?.id === 'string'
  return isOne ? null : 'a ref to a consumer, or the protocol that consumers are registered under'
}

/** Restarts until the log can be read. A damaged log, or one of a newer version, needs an operator. */
const unlessLogIsDamaged = /* @__PURE__ */ oneForOne({
  maxRestarts: Number.POSITIVE_INFINITY,
  backoff: { maxMs: 1_000 },
  decide: (error) =>
    error instanceof DeliveryLogDamagedError || error instanceof NewerFormatError ? 'stop' : 'restart',
})

/** The handlers until the log is read: messages are stashed. */
function loading(
  context: Context<Inner>,
  log: Promise<Logged<unknown>>,
  settings: Settings,
  begin: (logged: Logged<unknown>) => Producing,
): Handlers<Inner> {
  let waiting = 0
  context.pipe(log, '$loaded')
  return {
    send: (value) => (waiting++ < settings.capacity ? context.stash() : refuseFull(context, value, settings)),
    $loaded: (logged) => {
      context.become(begin(logged))
      context.unstash()
    },
    $logged: () => {},
    $confirmed: () => {},
    $found: () => {},
    $near: () => {},
    $tick: () => {},
  }
}

/** Checks whether messages can be encoded. */
const codec = new Cbor()

class Producing {
  readonly #context: Context<Inner>
  readonly #settings: Settings
  #session: string
  /** The messages that are not confirmed. The first has the number `#confirmed + 1`. */
  readonly #values: unknown[]
  /** Asks that wait for the confirmation of a message. */
  readonly #waiting = new Map<number, Deferred<number>>()
  // Numbers of messages: #confirmed <= #sent <= #logged.
  #confirmed: number
  /** The last one that the log has for certain. */
  #logged: number
  /** The last one that was sent. */
  #sent: number
  /** The last one that the log had at the start. */
  readonly #loaded: number
  /** The last one that a consumer can have: read from the log, or sent since. 0 <= #loaded <= #known. */
  #known: number
  /** The last one that the consumer allows. */
  #upTo: number
  /** The unfinished writes of the log; null for none. */
  #writing: Promise<unknown> | null = null
  #consumer: Ref<Consumer<unknown>> | null = null
  /** The reachable consumers, where it can choose. */
  #near: readonly Ref<Consumer<unknown>>[] = []
  /** Whether a message was confirmed since the last tick. */
  #hasProgressed = false

  constructor(context: Context<Inner>, settings: Settings, { session, last, unconfirmed }: Logged<unknown>) {
    this.#context = context
    this.#settings = settings
    this.#session = session ?? context.self.id
    this.#values = [...unconfirmed]
    this.#confirmed = last - unconfirmed.length
    this.#logged = last
    this.#loaded = last
    this.#known = last
    if (session === null) this.#written(last, settings.log.begin(this.#session))
    this.#sent = this.#confirmed
    this.#upTo = this.#confirmed
    const { consumer, resendMs } = settings
    if (consumer instanceof ActorRef) this.#connect(consumer as Ref<Consumer<unknown>>)
    else {
      const followed = consumer as Protocol<Consumer<unknown>>
      // Before `$found`, so that the first choice is a reachable one.
      context.subscribe(followed, '$near', { reachable: true })
      context.subscribe(followed, '$found')
    }
    context.every(resendMs, '$tick')
  }

  send(value: unknown): Deferred<number> | Forwarded {
    if (this.#values.length >= this.#settings.capacity) return refuseFull(this.#context, value, this.#settings)
    const seq = this.#confirmed + this.#values.length + 1
    try {
      // Checked before it is logged: a message that cannot be sent would block all later ones.
      codec.passedThrough(() => encodePayload(codec, this.#delivery(seq, value), 'send'))
    } catch (error) {
      return refuse(this.#context, 'not-serializable', value, toError(error))
    }
    this.#written(seq, this.#settings.log.append(seq, value))
    this.#values.push(value)
    const reply = this.#context.reply<number>()
    this.#waiting.set(seq, reply)
    this.#flow()
    return reply
  }

  // Messages of the consumer

  $confirmed(message: Confirmed): void {
    if (!isConfirmed(message) || message.session !== this.#session || !this.#isConsumer(message.consumer)) return
    const { seq, upTo, missing } = message
    if (seq > this.#known) return void this.#beginAnew(seq)
    this.#confirm(Math.min(seq, this.#sent))
    this.#upTo = Math.max(this.#confirmed, upTo)
    // The consumer has dropped all messages after the gap.
    if (missing > this.#confirmed && missing <= this.#sent) this.#sent = missing - 1
    this.#flow()
  }

  /** A client that has returned to its server does not know the uid that it has there. */
  #isConsumer(id: string): boolean {
    if (this.#consumer === null) return false
    const { nodeUid, uid } = this.#consumer as ActorRef<never>
    return id === remoteIdOf(this.#consumer) || id === `${firstUidOf(nodeUid)}/${uid}`
  }

  /**
   * The consumer has handled messages that the log lacks: its file was cut short, or replaced by an older copy. New messages have
   * their numbers, and would be taken for repeated ones. So they get another session.
   */
  #beginAnew(handled: number): void {
    const { log, self } = this.#context
    log.error(
      `the log of producer "${this.#settings.id}" ends at message ${this.#loaded}, but the consumer has ` +
        `handled ${handled}: the log was truncated or replaced by an older copy, so messages accepted since then ` +
        'may be lost',
    )
    this.#confirm(this.#loaded)
    this.#session = `${self.id}.${handled}`
    this.#written(this.#confirmed + this.#values.length, this.#settings.log.begin(this.#session))
    this.#hello()
  }

  // Choice of the consumer

  $found(refs: readonly Ref<Consumer<unknown>>[]): void {
    const current = this.#consumer
    if (current !== null && refs.some(({ id }) => id === current.id)) return
    const next = this.#near.find(({ id }) => refs.some((ref) => ref.id === id)) ?? refs[0]
    if (next !== undefined) this.#connect(next)
    else this.#consumer = null
  }

  $near(refs: readonly Ref<Consumer<unknown>>[]): void {
    this.#near = refs
  }

  $tick(): void {
    const isStuck = !this.#hasProgressed && this.#values.length > 0
    this.#hasProgressed = false
    const [other] = this.#near
    // Not as soon as a connection is lost, because most come back. Another consumer would handle the same messages again.
    if (other !== undefined && !this.#near.some(({ id }) => id === this.#consumer?.id)) return void this.#connect(other)
    // A message was lost, or the consumer has restarted. It answers with what it misses.
    if (isStuck) this.#hello()
  }

  #connect(consumer: Ref<Consumer<unknown>>): void {
    this.#consumer = consumer
    this.#sent = this.#confirmed
    this.#upTo = this.#confirmed
    this.#hello()
  }

  #hello(): void {
    const { self } = this.#context
    const { id } = this.#settings
    this.#sent = this.#confirmed
    this.#consumer?.tell('$hello', { producer: self, id, session: this.#session, from: this.#confirmed + 1 })
    this.#flow()
  }

  // The log

  /** `done` is the write of the message `seq`. It counts as logged when all writes before it are done, too. */
  #written(seq: number, done: void | Promise<void>): void {
    if (this.#writing === null && !(done instanceof Promise)) {
      this.#logged = seq
      return
    }
    const writing = Promise.all([this.#writing, done])
    this.#writing = writing
    this.#context.pipe(
      writing.then(() => {
        if (this.#writing === writing) this.#writing = null
        return seq
      }),
      '$logged',
    )
  }

  $logged(seq: number): void {
    this.#logged = seq
    this.#flow()
  }

  /** Only {@link loading} gets this message. */
  $loaded(): void {}

  #confirm(seq: number): void {
    if (seq <= this.#confirmed) return
    this.#hasProgressed = true
    const noted = this.#settings.log.confirmed(seq)
    if (noted instanceof Promise) this.#context.task(() => noted)
    this.#values.splice(0, seq - this.#confirmed)
    for (let each = this.#confirmed + 1; each <= seq; each++) {
      this.#waiting.get(each)?.resolve(each)
      this.#waiting.delete(each)
    }
    this.#confirmed = seq
  }

  /** Sends the messages that are logged, and that the consumer allows. */
  #flow(): void {
    const last = Math.min(this.#upTo, this.#logged)
    while (this.#consumer !== null && this.#sent < last) {
      const seq = this.#sent + 1
      const value = this.#values[seq - this.#confirmed - 1]
      try {
        this.#consumer.tell('$deliver', this.#delivery(seq, value))
      } catch (error) {
        // The node of this consumer may accept smaller messages only. The next tick tries again, perhaps elsewhere.
        this.#context.log.error(`message ${seq} of producer "${this.#settings.id}" cannot be sent`, toError(error))
        return
      }
      this.#sent = seq
      this.#known = Math.max(this.#known, seq)
    }
  }

  #delivery(seq: number, value: unknown): Delivery<unknown> {
    return { id: this.#settings.id, session: this.#session, seq, value }
  }
}

function refuseFull(context: Context<Inner>, value: unknown, { id, capacity }: Settings): Forwarded {
  return refuse(context, 'mailbox-full', value, new DeliveryBufferFullError(id, capacity))
}

function refuse(context: Context<Inner>, reason: DeadLetterReason, value: unknown, error: Error): Forwarded {
  const { self, remainingMs } = context
  // The sender of a told message gets no error, so it is reported as a dead letter.
  if (remainingMs === null && self instanceof LocalRef)
    self.target.host.undelivered(reason, self.path, 'send', value, null)
  return context.replyError(error)
}

/** The producer has `capacity` messages that are not confirmed. This one was not accepted. */
export class DeliveryBufferFullError extends TroupeError {
  static override readonly brand: symbol = Symbol.for('troupe.DeliveryBufferFullError')
  override readonly name = 'DeliveryBufferFullError'
  readonly code = 'DELIVERY_BUFFER_FULL'
  override readonly retryable = true

  constructor(id: string, capacity: number) {
    super(
      `producer "${id}" has reached its limit of ${capacity} unconfirmed messages; wait for confirmations, then try again`,
    )
  }
}
