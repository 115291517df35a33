import { is, requireOptions } from '../../host/options.ts'
import { Fifo } from './fifo.ts'
import type { Mailbox, MailboxStrategy, MessageHead } from './mailbox.ts'

/** Options of {@link priority}. */
export interface PriorityOptions {
  /**
   * Returns the priority of a message: any number, the lowest first. Called once per message, when it is sent. A message for
   * which it throws, or returns no number, comes last.
   */
  readonly of: (name: string, payload: unknown) => number
}

/**
 * An unbounded mailbox. The message with the lowest number comes first, and those of one priority come in the order they were
 * sent. Messages of different priorities lose their order, even between one sender and one receiver. Under constant load those
 * with high numbers wait until it ends.
 *
 * The actor's own timers and piped results have priorities too. A watch notice comes after all messages queued before it, so
 * that no message of the watched actor follows it. So does `stop` with `drain`.
 *
 * A few priorities cost little more than none. If each message has a priority of its own, such as a time, each costs O(log n)
 * and about 300 bytes.
 *
 * ```ts
 * system.spawn(job, { mailbox: priority({ of: (name) => (name === 'cancel' ? 0 : 1) }) })
 * ```
 * @throws {UnknownOptionError | InvalidOptionError}
 */
export function priority(options: PriorityOptions): MailboxStrategy {
  requireOptions('priority', options, { of: is.function })
  const { of } = options
  return { name: 'priority', create: () => new PriorityMailbox(of) }
}

/** The lowest priority. */
const LAST = Number.POSITIVE_INFINITY

class PriorityMailbox implements Mailbox {
  readonly #of: (name: string, payload: unknown) => number
  /** One queue per priority of waiting messages. */
  readonly #queues = new Map<number, Fifo>()
  /** A binary heap of these priorities, the lowest number first. */
  readonly #heap: number[] = []
  #size = 0
  /** The queue of the message taken last. */
  #lane: Fifo = new Fifo()
  /** An empty queue to reuse for the next priority: a short mailbox would make one for each message. */
  #spare: Fifo | null = null

  constructor(of: (name: string, payload: unknown) => number) {
    this.#of = of
  }

  get size(): number {
    return this.#size
  }

  get full(): boolean {
    return false
  }

  get head(): unknown {
    return this.#lane.head
  }

  get payload(): unknown {
    return this.#lane.payload
  }

  push(head: MessageHead, payload: unknown): 'queued' {
    const priority = this.#priorityOf(head, payload)
    let queue = this.#queues.get(priority)
    if (queue === undefined) {
      queue = this.#spare ?? new Fifo()
      this.#spare = null
      this.#queues.set(priority, queue)
      siftUp(this.#heap, priority)
    }
    queue.push(head, payload)
    this.#size++
    return 'queued'
  }

  take(): boolean {
    if (this.#size === 0) return false
    const first = this.#heap[0]!
    const queue = this.#queues.get(first)!
    if (queue !== this.#lane) this.#lane.forget()
    queue.take()
    this.#lane = queue
    this.#size--
    if (queue.size === 0) {
      // Now, while it is the first of the heap.
      this.#queues.delete(first)
      removeFirst(this.#heap)
      this.#spare = queue
    }
    return true
  }

  forget(): void {
    this.#lane.forget()
  }

  #priorityOf(head: MessageHead, payload: unknown): number {
    try {
      if (typeof head === 'string') return asPriority(this.#of(head, payload))
      return head.last === true ? LAST : asPriority(this.#of(head.message, payload))
    } catch {
      // The sender did nothing wrong, and the actor's own messages must always be queued.
      return LAST
    }
  }
}

function asPriority(value: unknown): number {
  return typeof value === 'number' && !Number.isNaN(value) ? value : LAST
}

function siftUp(heap: number[], value: number): void {
  let at = heap.length
  heap.push(value)
  while (at > 0) {
    const above = (at - 1) >> 1
    if (heap[above]! <= value) break
    heap[at] = heap[above]!
    at = above
  }
  heap[at] = value
}

function removeFirst(heap: number[]): void {
  const value = heap.pop()!
  if (heap.length === 0) return
  let at = 0
  for (;;) {
    let below = 2 * at + 1
    if (below >= heap.length) break
    if (below + 1 < heap.length && heap[below + 1]! < heap[below]!) below++
    if (heap[below]! >= value) break
    heap[at] = heap[below]!
    at = below
  }
  heap[at] = value
}
