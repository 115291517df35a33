import { ActorRef, type Ref } from '../../kernel/actor/ref.ts'

/** The guarantee of a producer with its consumer. The scenario `delivery` of the simulator tests it. */
export const deliveryGuarantee: {
  readonly acknowledged: string
  readonly repeatsWhen: string
  readonly losesWhen: string
} = {
  acknowledged: "The consumer's target has handled it, after all that the producer was given before it.",
  repeatsWhen:
    'The target failed or timed out, or the consumer restarted or was replaced: unconfirmed messages are then handled again.',
  losesWhen:
    "The producer's log is lost while it contains unconfirmed messages, or the target failed maxAttempts times.",
}

/** Messages of a producer to its consumer. */
export interface ConsumerMessages<T> {
  $hello: (hello: Hello) => void
  $deliver: (delivery: Delivery<T>) => void
}

/** Messages of a consumer to a producer. */
export interface ProducerMessages {
  $confirmed: (confirmed: Confirmed) => void
}

/** A producer introduces itself: at first, and whenever it makes no progress. */
export interface Hello {
  readonly producer: Ref<ProducerMessages>
  readonly id: string
  readonly session: string
  /** Number of the first message that is not confirmed. */
  readonly from: number
}

export interface Delivery<T> {
  readonly id: string
  readonly session: string
  readonly seq: number
  readonly value: T
}

export interface Confirmed {
  /** The id by which other nodes know the consumer. */
  readonly consumer: string
  readonly session: string
  /** Number of the last message that is handled. */
  readonly seq: number
  /** Number of the last message that may be sent. */
  readonly upTo: number
  /** Number of the first message to send again; 0 when none is missing. */
  readonly missing: number
}

export function isHello(value: unknown): value is Hello {
  const { producer, id, session, from } = Object(value) as Partial<Hello>
  return producer instanceof ActorRef && isText(id) && isText(session) && isCount(from) && from > 0
}

export function isDelivery(value: unknown): value is Delivery<unknown> {
  const { id, session, seq } = Object(value) as Partial<Delivery<unknown>>
  return isText(id) && isText(session) && isCount(seq)
}

export function isConfirmed(value: unknown): value is Confirmed {
  const { consumer, session, seq, upTo, missing } = Object(value) as Partial<Confirmed>
  return isText(consumer) && isText(session) && isCount(seq) && isCount(upTo) && isCount(missing)
}

function isText(value: unknown): value is string {
  return typeof value === 'string' && value.length <= 1024
}

function isCount(value: unknown): value is number {
  return Number.isSafeInteger(value) && (value as number) >= 0
}
