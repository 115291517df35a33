import { encodePayload, SharedPayload } from '../codec/encoded.ts'
import { InvalidOptionError } from '../host/errors.ts'
import { actor } from '../kernel/actor/actor.ts'
import type { Actor, Context } from '../kernel/actor/context.ts'
import { idOf, type NameAccepting, type Protocol, protocol } from '../kernel/actor/protocol.ts'
import { ActorRef, type AnyRef, type Ref } from '../kernel/actor/ref.ts'
import type { Terminated } from '../kernel/actor/watcher.ts'
import { alwaysRestart } from '../kernel/supervision/strategies.ts'
import { networkOf } from '../network/network-of.ts'
import type { ActorSystem, Extension } from '../system/actor-system.ts'
import { checkSystem } from '../system/awaited.ts'
import { extension } from '../system/extensions.ts'
import { internalsOf } from '../system/internals.ts'
import { reachableServices } from './reachable-services.ts'

/** A subject that publishers and subscribers share, with the type of its values. */
export interface Topic<T> {
  readonly id: string
  /** Exists for the type checker only. */
  readonly shape?: (value: T) => T
}

/**
 * Names a topic.
 *
 * @param id the same on every node
 * @throws {InvalidOptionError} for an empty id
 */
export function topic<T>(id: string): Topic<T> {
  if (typeof id !== 'string' || id === '') throw new InvalidOptionError('topic', 'id', 'a non-empty string', id)
  return { id }
}

/** Publishes to all nodes, and subscribes actors of one node. Made by {@link topics}. */
export interface Topics {
  /**
   * Sends `value` to all present subscribers on all reachable nodes. Each gets it at most once. Values of one node arrive in
   * the order in which it published them.
   *
   * The value is encoded once, and each node gets one copy. O(nodes with subscribers).
   *
   * @returns the number of nodes that it was sent to, including this one. Above 50 members of an engine, the first values of a node
   *   wait until it has read the subscribers, and count no other node
   * @throws {NotSerializableError | FrameTooLargeError} then no other node gets it
   */
  publish<T>(topic: Topic<T>, value: T): number
  /**
   * Sends published values to an actor, as message `name`, until it ends. To subscribe the same again has no effect. Other
   * nodes send values here after they have heard of the first subscriber.
   *
   * The actor may run in a browser tab, which has no topics of its own. Subscribe an actor of another node there, and not here:
   * it would get only what reaches this node, or everything twice.
   *
   * @returns ends the subscription
   */
  subscribe<T, P>(topic: Topic<T>, ref: Ref<P>, name: NameAccepting<P, T>): () => void
}

/**
 * Publish and subscribe in the whole cluster.
 *
 * ```ts
 * const Prices = topic<Price>('prices')
 * topics(system).subscribe(Prices, screen, 'show')
 * topics(system).publish(Prices, { tea: 3 })
 * ```
 * @throws {SystemStoppedError} when the first call comes while the system stops
 */
export function topics(system: ActorSystem): Topics {
  checkSystem('topics', system)
  return system.extension(TOPICS)
}

const TOPICS: Extension<Topics> = extension('topics', (system): Topics => new NodeTopics(system))

/** The maximum of values for one topic that wait for the list of its subscribers. */
const MAX_WAITING = 4_096

class NodeTopics implements Topics {
  readonly #system: ActorSystem
  readonly #subscriptions = new Subscriptions()
  readonly #broker: Ref<TopicBroker>
  /** Copies of the values that wait for the member table, by topic. */
  readonly #waiting = new Map<string, unknown[]>()

  constructor(system: ActorSystem) {
    this.#system = system
    this.#broker = system.spawn(topicBroker, {
      name: 'topics',
      args: this.#subscriptions,
      supervise: alwaysRestart,
    })
    if (networkOf(system).hasMemberTable) system.onStop('actors-stopped', 'topics', () => this.#dropWaiting())
  }

  publish<T>(topic: Topic<T>, value: T): number {
    const id = idOf('topics.publish', topic, 'topic')
    const hubs = this.#defer(id, value) ? [] : this.#hubsOf(id)
    const here = [...this.#subscriptions.of(id).values()]
    new SharedPayload(value).during(() => {
      // Other nodes first: a value that cannot be encoded then reaches no subscriber at all.
      for (const hub of hubs) hub.tell('deliver', value)
      for (const subscription of here) if (!this.#isHere(subscription.ref)) deliver(subscription, value)
      for (const subscription of here) if (this.#isHere(subscription.ref)) deliver(subscription, value)
    })
    return hubs.length + (here.length > 0 ? 1 : 0)
  }

  subscribe<T, P>(topic: Topic<T>, ref: Ref<P>, name: NameAccepting<P, T>): () => void {
    const id = idOf('topics.subscribe', topic, 'topic')
    if (!(ref instanceof ActorRef)) throw new InvalidOptionError('topics.subscribe', 'ref', 'a ref', ref)
    const subscription = { topic: id, ref, name }
    this.#subscriptions.add(subscription)
    this.#broker.tell('changed', subscription)
    let isOver = false
    return () => {
      // A second call would end a later subscription of the same actor.
      if (isOver) return
      isOver = true
      this.#subscriptions.delete(subscription)
      this.#broker.tell('changed', subscription)
    }
  }

  #hubsOf(topic: string): readonly Ref<TopicHub>[] {
    return reachableServices(this.#system, hubProtocol(topic)).filter((hub) => !this.#isHere(hub))
  }

  /** Keeps a value for the other nodes while their subscribers are unknown. @returns false if they are known */
  #defer(topic: string, value: unknown): boolean {
    const system = internalsOf(this.#system)
    const { table } = system.registry
    if (table === null) return false
    const values = this.#waiting.get(topic) ?? []
    const send = (): void => {
      this.#waiting.delete(topic)
      for (const hub of this.#hubsOf(topic)) for (const value of values) hub.tell('deliver', value)
    }
    if (!this.#waiting.has(topic) && !table.whenRead(hubProtocol(topic).id, send)) return false
    this.#waiting.set(topic, values)
    const { cbor } = system
    const { bytes, start, end } = encodePayload(cbor, value, 'deliver')
    const copy = new Uint8Array(bytes.subarray(start, end))
    if (values.length < MAX_WAITING) values.push(cbor.decode(copy, (parts) => system.refTo(parts)))
    else system.undelivered('outbound-full', `topic ${topic}`, 'deliver', value, null)
    return true
  }

  #dropWaiting(): void {
    for (const [topic, values] of this.#waiting)
      for (const value of values.splice(0))
        internalsOf(this.#system).undelivered('stopped', `topic ${topic}`, 'deliver', value, null)
  }

  #isHere(ref: AnyRef): boolean {
    return ref instanceof ActorRef && ref.nodeUid === this.#system.uid
  }
}

function deliver({ ref, name }: Subscription, value: unknown): void {
  if (ref instanceof ActorRef) ref.deliver(name, value, null)
}

interface Subscription {
  readonly topic: string
  readonly ref: AnyRef
  /** The message that the actor gets values as. */
  readonly name: string
}

const NONE: ReadonlyMap<string, Subscription> = new Map()

/** All subscriptions of one node. */
class Subscriptions {
  readonly #byTopic = new Map<string, Map<string, Subscription>>()
  /** By id of a ref: the names of its messages, by topic. Removes an actor without a search through all subscriptions. */
  readonly #namesOf = new Map<string, Map<string, Set<string>>>()

  of(topic: string): ReadonlyMap<string, Subscription> {
    return this.#byTopic.get(topic) ?? NONE
  }

  *[Symbol.iterator](): Iterator<Subscription> {
    for (const subscribers of this.#byTopic.values()) yield* subscribers.values()
  }

  has(ref: AnyRef): boolean {
    return this.#namesOf.has(ref.id)
  }

  add(subscription: Subscription): void {
    const { topic, ref, name } = subscription
    const { id } = ref
    this.#byTopic.getOrInsert(topic, new Map()).set(keyOf(id, name), subscription)
    this.#namesOf.getOrInsert(id, new Map()).getOrInsert(topic, new Set()).add(name)
  }

  delete({ topic, ref, name }: Subscription): void {
    const { id } = ref
    const topics = this.#namesOf.get(id)
    const names = topics?.get(topic)
    if (topics === undefined || names === undefined || !names.delete(name)) return
    this.#forget(topic, id, [name])
    if (names.size === 0) topics.delete(topic)
    if (topics.size === 0) this.#namesOf.delete(id)
  }

  /** An actor has ended. @returns its topics */
  end({ id }: AnyRef): Iterable<string> {
    const topics = this.#namesOf.get(id) ?? new Map<string, Set<string>>()
    this.#namesOf.delete(id)
    for (const [topic, names] of topics) this.#forget(topic, id, names)
    return topics.keys()
  }

  #forget(topic: string, id: string, names: Iterable<string>): void {
    const subscribers = this.#byTopic.get(topic)!
    for (const name of names) subscribers.delete(keyOf(id, name))
    if (subscribers.size === 0) this.#byTopic.delete(topic)
  }
}

function keyOf(id: string, name: string): string {
  return `${id} ${name}`
}

/** Keeps a hub for each topic with subscribers on its node, and ends the subscriptions of actors that have ended. */
interface TopicBroker {
  /** A subscription has begun or ended. */
  changed: (subscription: Subscription) => void
  ended: (notice: Terminated) => void
}

const TopicBroker: Protocol<TopicBroker> = protocol<TopicBroker>('troupe.topic-broker')

const topicBroker: Actor<TopicBroker, Subscriptions> = actor(
  TopicBroker,
  (context, subscriptions: Subscriptions) => new Brokering(context, subscriptions),
)

class Brokering {
  readonly #context: Context<TopicBroker>
  readonly #subscriptions: Subscriptions
  readonly #hubs = new Map<string, Ref<TopicHub>>()
  /** Ids of the refs that are watched. */
  readonly #watched = new Set<string>()

  constructor(context: Context<TopicBroker>, subscriptions: Subscriptions) {
    this.#context = context
    this.#subscriptions = subscriptions
    // After a restart the subscriptions are still there.
    for (const subscription of subscriptions) this.changed(subscription)
  }

  changed({ topic, ref }: Subscription): void {
    this.#updateHub(topic)
    const isSubscribed = this.#subscriptions.has(ref)
    if (isSubscribed === this.#watched.has(ref.id)) return
    if (isSubscribed) {
      this.#watched.add(ref.id)
      this.#context.watch(ref, 'ended')
    } else {
      this.#watched.delete(ref.id)
      this.#context.unwatch(ref)
    }
  }

  ended({ ref }: Terminated): void {
    this.#watched.delete(ref.id)
    for (const topic of this.#subscriptions.end(ref)) this.#updateHub(topic)
  }

  /** Starts a hub for the first subscriber, and stops it after the last one. */
  #updateHub(topic: string): void {
    const hub = this.#hubs.get(topic)
    const hasSubscribers = this.#subscriptions.of(topic).size > 0
    if (hasSubscribers && hub === undefined) {
      this.#hubs.set(topic, this.#context.spawn(topicHub(topic, this.#subscriptions), { supervise: alwaysRestart }))
    } else if (!hasSubscribers && hub !== undefined) {
      this.#hubs.delete(topic)
      this.#context.stop(hub)
    }
  }
}

/** Receives the values that other nodes publish under one topic. Nodes without a hub are sent none. */
interface TopicHub {
  deliver: (value: unknown) => void
}

/** The hubs of one topic are registered under this protocol. */
function hubProtocol(topic: string): Protocol<TopicHub> {
  return protocol<TopicHub>(`troupe.topic.${topic}`)
}

function topicHub(topic: string, subscriptions: Subscriptions): Actor<TopicHub> {
  const token = hubProtocol(topic)
  return actor(token, (context) => {
    context.register(token)
    const tryDeliver = (subscription: Subscription, value: unknown): void => {
      try {
        deliver(subscription, value)
      } catch (error) {
        // A browser tab may accept smaller messages than a node. The other subscribers still get the value.
        context.log.warn(`a value published to topic "${topic}" cannot be sent to ${subscription.ref}`, error)
      }
    }
    return {
      deliver: (value) =>
        new SharedPayload(value).during(() => {
          for (const subscription of subscriptions.of(topic).values()) tryDeliver(subscription, value)
        }),
    }
  })
}
