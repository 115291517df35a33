import type { Ref } from '../../kernel/actor/ref.ts'
import type { ProducerMessages } from './protocol.ts'

/** A producer as its consumer sees it. */
export interface KnownProducer {
  producer: Ref<ProducerMessages>
  readonly id: string
  /** Uid of the node where it began this session. */
  readonly node: string
  readonly session: string
  /** Its session before this one. */
  readonly replaced: string | null
  /** The log says already that two producers have this id. */
  readonly isDoubled: boolean
  /** Number of the last message that is handled. */
  handled: number
  /** The messages after it, without a gap. The target has the first one if `busy`. */
  readonly queue: Buffered[]
  busy: boolean
  /** The target has failed at the first message, and gets it again later. */
  resting: boolean
  /** How often the target has failed at the first message. */
  attempts: number
  /** A gap was reported, and is not filled yet. */
  missing: boolean
  /** There was no space for the next message, and the producer does not know that it may send it again. */
  refused: boolean
}

export interface Buffered {
  readonly value: unknown
  readonly sizeBytes: number
  /** It does not count towards the limit. */
  readonly isFree: boolean
}

/** To find a producer that can be forgotten, so many are looked at. The next search goes on after them. */
const MAX_LOOKS = 8

/** The producers that a consumer remembers. */
export class KnownProducers {
  readonly #max: number
  readonly #byId = new Map<string, KnownProducer>()
  /** By node, those first that were heard longest ago. */
  readonly #byNode = new Map<string, Map<string, KnownProducer>>()

  constructor(max: number) {
    this.#max = max
  }

  get isFull(): boolean {
    return this.#byId.size >= this.#max
  }

  get(id: string): KnownProducer | undefined {
    return this.#byId.get(id)
  }

  /** Adds it, or marks it as heard last. */
  set(producer: KnownProducer): void {
    const { id, node } = producer
    this.delete(id)
    this.#byId.set(id, producer)
    const ofNode = this.#byNode.get(node)
    if (ofNode === undefined) this.#byNode.set(node, new Map([[id, producer]]))
    else ofNode.set(id, producer)
  }

  delete(id: string): void {
    const producer = this.#byId.get(id)
    if (producer === undefined) return
    this.#byId.delete(id)
    const ofNode = this.#byNode.get(producer.node)!
    ofNode.delete(id)
    if (ofNode.size === 0) this.#byNode.delete(producer.node)
  }

  /**
   * A producer that can be forgotten. It is one of the node that has most, so a node that invents producers loses its own.
   *
   * @returns undefined when the target is busy with all that were looked at
   */
  dispensable(): KnownProducer | undefined {
    let most = new Map<string, KnownProducer>()
    for (const ofNode of this.#byNode.values()) if (ofNode.size > most.size) most = ofNode
    for (const producer of [...take(most.values(), MAX_LOOKS)]) {
      if (!producer.busy) return producer
      this.set(producer)
    }
    return undefined
  }
}

function* take<T>(items: Iterable<T>, count: number): Iterable<T> {
  let left = count
  for (const item of items) {
    if (left-- === 0) return
    yield item
  }
}

/**
 * The first message of each producer is always accepted up to this size, so that producers that fill the buffer cannot keep
 * others out. With 10,000 producers that is 30 MiB.
 */
const FREE_BYTES = 3 * 1024

/** Accepts messages of all producers within one limit. */
export class ConsumerBuffer {
  readonly #maxBytes: number
  readonly #space: FairSpace
  /** Producers at whose first message the target has failed. */
  readonly #resting = new Set<KnownProducer>()

  constructor(maxBytes: number) {
    this.#maxBytes = maxBytes
    this.#space = new FairSpace(maxBytes)
  }

  /** @returns false when there is no space for the message */
  add(producer: KnownProducer, value: unknown): boolean {
    const { node, queue, attempts } = producer
    const sizeBytes = retainedBytes(value, this.#maxBytes)
    const isFirst = queue.length === 0
    const isFree = isFirst && sizeBytes <= FREE_BYTES
    if (!isFree) {
      // Messages that the target fails at are sent again anyway. They must not take the space of others.
      if (isFirst && attempts === 0) this.#dropResting(node, sizeBytes)
      if (!this.#space.has(node, sizeBytes)) return false
      this.#space.take(node, sizeBytes)
    }
    queue.push({ value, sizeBytes, isFree })
    return true
  }

  /** The first message is handled. */
  shift(producer: KnownProducer): void {
    this.#release(producer, producer.queue.shift()!)
  }

  /** The target gets the first message again later. */
  rest(producer: KnownProducer): void {
    producer.resting = true
    this.#resting.add(producer)
  }

  wake(producer: KnownProducer): void {
    producer.resting = false
    this.#resting.delete(producer)
  }

  /** Drops all messages of a producer. It sends them again, because they are not confirmed. */
  drop(producer: KnownProducer): void {
    for (const buffered of producer.queue) this.#release(producer, buffered)
    producer.queue.length = 0
    this.#resting.delete(producer)
  }

  #dropResting(node: string, sizeBytes: number): void {
    for (const other of this.#resting) {
      if (this.#space.has(node, sizeBytes)) return
      this.drop(other)
    }
  }

  #release({ node }: KnownProducer, { sizeBytes, isFree }: Buffered): void {
    if (!isFree) this.#space.take(node, -sizeBytes)
  }
}

/**
 * Memory that several owners share: each may take as much as it leaves free. So one greedy owner leaves half, two leave a
 * third, and so on. No memory has to be taken back. O(1).
 *
 * @see Choudhury & Hahne 1998, "Dynamic Queue Length Thresholds for Shared-Memory Packet Switches"
 */
export class FairSpace {
  readonly #taken = new Map<string, number>()
  readonly #sizeBytes: number
  #freeBytes: number

  constructor(sizeBytes: number) {
    this.#sizeBytes = sizeBytes
    this.#freeBytes = sizeBytes
  }

  has(owner: string, bytes: number): boolean {
    // A message that is larger than any share is accepted when there is no other.
    return this.#freeBytes === this.#sizeBytes || (this.#taken.get(owner) ?? 0) + bytes <= this.#freeBytes
  }

  /** @param bytes negative to give back */
  take(owner: string, bytes: number): void {
    const taken = (this.#taken.get(owner) ?? 0) + bytes
    this.#freeBytes -= bytes
    if (taken === 0) this.#taken.delete(owner)
    else this.#taken.set(owner, taken)
  }
}

/** Estimated bytes of any value, and of an object without its content. */
const VALUE_BYTES = 8
const OBJECT_BYTES = 32

/**
 * Estimates how many bytes a message keeps in memory. It visits the whole message: otherwise a stranger could hide data in the
 * rest.
 *
 * @param maxBytes stops counting above this
 */
export function retainedBytes(message: unknown, maxBytes: number): number {
  let sizeBytes = 0
  const left: object[] = []
  const add = (value: unknown): void => {
    sizeBytes += VALUE_BYTES
    if (typeof value === 'string') sizeBytes += 2 * value.length
    else if (typeof value === 'bigint') sizeBytes += value.toString(16).length
    else if (typeof value === 'object' && value !== null) left.push(value)
  }
  add(message)
  while (left.length > 0 && sizeBytes <= maxBytes) {
    const value = left.pop()!
    sizeBytes += OBJECT_BYTES
    if (value instanceof ArrayBuffer) sizeBytes += value.byteLength
    // A view keeps its whole buffer.
    else if (ArrayBuffer.isView(value)) sizeBytes += value.buffer.byteLength
    else if (Array.isArray(value) || value instanceof Set) for (const item of value) add(item)
    else {
      for (const [key, item] of value instanceof Map ? value : Object.entries(value)) {
        add(key)
        add(item)
      }
    }
  }
  return sizeBytes
}
