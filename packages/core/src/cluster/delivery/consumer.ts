import { toError } from '../../host/errors.ts'
import { defined, is, requireOptions } from '../../host/options.ts'
import { actor } from '../../kernel/actor/actor.ts'
import type { Actor, Context } from '../../kernel/actor/context.ts'
import { type MessageName, protocol } from '../../kernel/actor/protocol.ts'
import { ActorRef, type Ref, remoteIdOf } from '../../kernel/actor/ref.ts'
import type { Terminated } from '../../kernel/actor/watcher.ts'
import { AskError } from '../../kernel/ask/ask.ts'
import { alwaysResume } from '../../kernel/supervision/strategies.ts'
import { warnLimited } from '../../system/actor-log.ts'
import { ConsumerBuffer, type KnownProducer, KnownProducers } from './consumer-memory.ts'
import type { Consumer } from './producer.ts'
import { type ConsumerMessages, type Delivery, type Hello, isDelivery, isHello } from './protocol.ts'

export interface ConsumerOptions<P, K extends MessageName<P>> {
  /** The actor of this node that handles the messages. A message is confirmed when its handler has ended without an error. */
  readonly target: Ref<P>
  /** The name of the message that the target gets. */
  readonly message: K
  /** Maximum of messages of one producer that are on their way or wait here. Default 64. */
  readonly window?: number
  /**
   * Maximum size of the messages that wait here, of all producers, in bytes. One node gets at most half of it. Messages without
   * space are sent again later. Default 64 MiB.
   *
   * In addition, a producer with nothing buffered can always send one message of up to 3 KiB. Such messages take at most 30 MiB
   * in total. A consumer tracks up to 10,000 producers. Beyond that limit, it forgets one producer from the node with the most
   * producers.
   */
  readonly bufferBytes?: number
  /** How long the target may take for one message, in ms. Default 5,000. */
  readonly timeoutMs?: number
  /** How long after a failure the target gets the message again, in ms. Default 1,000. */
  readonly retryMs?: number
  /** How often the target gets one message at most. Then it counts as confirmed, and is logged. Default: no limit. */
  readonly maxAttempts?: number
}

/** The payload of a message of a protocol. */
type PayloadOf<P, K extends keyof P> = P[K] extends (payload: infer T) => unknown ? T : never

/** The options without the types of the target. */
interface AnyConsumerOptions extends Omit<ConsumerOptions<unknown, never>, 'message' | 'target'> {
  readonly target: Ref<Record<string, (value: unknown) => unknown>>
  readonly message: string
}

/** The options with all defaults. */
type Settings = Required<AnyConsumerOptions>

interface Inner extends ConsumerMessages<unknown> {
  $handled: (outcome: Outcome) => void
  $retry: (id: string) => void
  $ended: (notice: Terminated) => void
}

/** The result of the first message of a producer. */
interface Outcome {
  /** Id of the producer. */
  readonly id: string
  readonly error: Error | null
}

/** Maximum of producers that are remembered. */
const MAX_PRODUCERS = 10_000

/**
 * Gives the messages of producers to its target: those of one producer in order, one at a time. No message is repeated as long
 * as this actor does not restart. It stops with its target. See {@link deliveryGuarantee}.
 *
 * Register it for producers on other nodes: `system.register(Orders, system.spawn(consumer({ target, message })))`.
 *
 * @throws {UnknownOptionError | InvalidOptionError}
 */
export function consumer<P, K extends MessageName<P>>(options: ConsumerOptions<P, K>): Actor<Consumer<PayloadOf<P, K>>>
export function consumer(options: AnyConsumerOptions): Actor<Inner> {
  requireOptions(
    'consumer',
    options,
    { target: (value) => (value instanceof ActorRef ? null : 'a ref'), message: is.string },
    {
      window: is.integer(1, 65_536),
      bufferBytes: is.integer(0),
      timeoutMs: is.number(1),
      retryMs: is.number(0),
      maxAttempts: is.integer(1),
    },
  )
  const settings: Settings = {
    window: 64,
    bufferBytes: 64 * 1024 * 1024,
    timeoutMs: 5_000,
    retryMs: 1_000,
    maxAttempts: Number.POSITIVE_INFINITY,
    ...defined(options),
  }
  const setup = (context: Context<Inner>): Consuming => new Consuming(context, settings)
  return actor(protocol<Inner>('troupe.consumer'), setup, { supervise: alwaysResume })
}

class Consuming {
  readonly #context: Context<Inner>
  readonly #settings: Settings
  readonly #producers = new KnownProducers(MAX_PRODUCERS)
  readonly #buffer: ConsumerBuffer
  /** Messages that the target has not answered yet. */
  #pending = 0
  /** Size of the messages that timed out. They may still be in the mailbox of the target, until it answers a later one. */
  #overdueBytes = 0
  /** New sessions of producers whose last session still has a message with the target. */
  readonly #successors = new Map<string, Hello>()

  constructor(context: Context<Inner>, settings: Settings) {
    this.#context = context
    this.#settings = settings
    this.#buffer = new ConsumerBuffer(settings.bufferBytes)
    context.watch(settings.target, '$ended')
  }

  // Messages of producers

  $hello(hello: Hello): void {
    if (!isHello(hello)) return
    const { producer, id, session } = hello
    const known = this.#producers.get(id)
    if (known?.session === session) {
      known.producer = producer
      known.missing = false
      this.#producers.set(known)
      // After a refusal one message is enough to see whether there is space again.
      return void this.#confirm(known, 0, known.refused ? known.queue.length + 1 : this.#settings.window)
    }
    // The message of the last session takes space until the target has answered it.
    if (known?.busy) return void this.#successors.set(id, hello)
    // The producer says hello again as long as it has messages.
    if (known === undefined && this.#producers.isFull && !this.#forgetOne()) return
    if (known !== undefined) this.#buffer.drop(known)
    const next = this.#begin(hello, known)
    this.#producers.set(next)
    this.#confirm(next)
  }

  $deliver(delivery: Delivery<unknown>): void {
    if (!isDelivery(delivery)) return
    const { id, session, seq, value } = delivery
    const producer = this.#producers.get(id)
    // An unknown producer says hello when it gets no answer.
    if (producer === undefined || producer.session !== session) return
    const next = producer.handled + producer.queue.length + 1
    if (seq < next) return
    if (seq > next || producer.queue.length >= this.#settings.window) {
      if (!producer.missing) this.#confirm(producer, next)
      producer.missing = true
      return
    }
    const isAccepted = this.#buffer.add(producer, value)
    producer.missing = !isAccepted
    producer.refused = !isAccepted
    // The producer sends nothing more until there is space.
    if (!isAccepted) return void this.#confirm(producer, next, producer.queue.length)
    this.#next(producer)
  }

  // Results of the target

  $handled({ id, error }: Outcome): void {
    const producer = this.#producers.get(id)
    if (producer === undefined) return
    producer.busy = false
    const successor = this.#successors.get(id)
    if (successor !== undefined) {
      this.#successors.delete(id)
      return void this.$hello(successor)
    }
    const number = producer.handled + 1
    if (error !== null && ++producer.attempts < this.#settings.maxAttempts) {
      if (producer.attempts === 1) {
        const what = `message ${number} of producer "${id}"`
        const again = `and will be retried every ${this.#settings.retryMs} ms: ${error.message}`
        warnLimited(this.#context, `${what} was not handled, ${again}`, undefined, 'unhandled')
      }
      return void this.#rest(producer)
    }
    if (error !== null) this.#context.log.error(`giving up on message ${number} of producer "${id}"`, error)
    producer.attempts = 0
    producer.handled++
    this.#buffer.shift(producer)
    // Confirms twice per window: that is often enough while messages wait here.
    if (producer.queue.length === 0 || producer.handled % Math.ceil(this.#settings.window / 2) === 0)
      this.#askForMore(producer)
    this.#next(producer)
  }

  $retry(id: string): void {
    const producer = this.#producers.get(id)
    if (producer === undefined) return
    this.#buffer.wake(producer)
    this.#next(producer)
  }

  $ended({ reason }: Terminated): void {
    // Producers take another consumer as soon as this one is not registered any more.
    this.#context.log.warn(`the consumer is stopping because its target has terminated (${reason})`)
    this.#context.stop()
  }

  /** Begins a session. After the loss of its log a producer has a new one, and counts from 1 again. */
  #begin(hello: Hello, before: KnownProducer | undefined): KnownProducer {
    const { producer, id, session } = hello
    // A session that replaces its successor belongs to a second producer with the same id.
    const isBack = before !== undefined && before.replaced === session
    if (isBack && !before.isDoubled) {
      this.#context.log.error(`two producers have the id "${id}": give each producer a unique id`)
    }
    return {
      producer,
      id,
      node: (producer as ActorRef<unknown>).nodeUid,
      session,
      replaced: before?.session ?? null,
      isDoubled: isBack || before?.isDoubled === true,
      handled: hello.from - 1,
      queue: [],
      busy: false,
      resting: false,
      attempts: 0,
      missing: false,
      refused: false,
    }
  }

  /** @returns false when no producer can be forgotten now */
  #forgetOne(): boolean {
    const producer = this.#producers.dispensable()
    if (producer === undefined) return false
    // Confirms what is handled, or it would be handled again.
    if (producer.queue.length > 0) this.#confirm(producer)
    this.#buffer.drop(producer)
    this.#producers.delete(producer.id)
    return true
  }

  /** Gives the target the first message of a producer. */
  #next(producer: KnownProducer): void {
    if (producer.busy || producer.resting || producer.queue.length === 0) return
    if (this.#pending > 0 && this.#overdueBytes > this.#settings.bufferBytes) return void this.#rest(producer)
    producer.busy = true
    this.#pending++
    const { id } = producer
    const { value, sizeBytes } = producer.queue[0]!
    const done = (error: Error | null): void => {
      this.#pending--
      const isOverdue = error instanceof AskError && error.reason === 'timeout'
      this.#overdueBytes = isOverdue ? this.#overdueBytes + sizeBytes : 0
      this.#context.self.tell('$handled', { id, error })
    }
    const { target, message, timeoutMs } = this.#settings
    target.ask(message, value, { timeoutMs }).then(
      () => done(null),
      (error) => done(toError(error)),
    )
  }

  #rest(producer: KnownProducer): void {
    this.#buffer.rest(producer)
    this.#context.after(this.#settings.retryMs, '$retry', producer.id)
  }

  #askForMore(producer: KnownProducer): void {
    const missing = producer.refused ? producer.handled + producer.queue.length + 1 : 0
    producer.refused = false
    this.#confirm(producer, missing)
  }

  /**
   * Confirms the handled messages.
   *
   * @param missing number of the first message to send again; 0 for none
   * @param more how many messages the producer may send after the handled ones
   */
  #confirm({ producer, session, handled }: KnownProducer, missing = 0, more = this.#settings.window): void {
    producer.tell('$confirmed', {
      consumer: remoteIdOf(this.#context.self),
      session,
      seq: handled,
      upTo: handled + more,
      missing,
    })
  }
}
