import type { Inbound } from './inbound.ts'

/** Whether a message has its turn now, later, or never. */
export type Admission = 'run' | 'wait' | 'skip'

/** An intrusive linked list, because most entities have at most one message at a time. */
class Queue {
  first: Inbound | null = null
  #last: Inbound | null = null

  push(message: Inbound): void {
    message.next = null
    if (this.#last === null) this.first = message
    else this.#last.next = message
    this.#last = message
  }

  unshift(message: Inbound): void {
    message.next = this.first
    this.first = message
    this.#last ??= message
  }

  shift(): Inbound | null {
    const message = this.first
    this.first = message?.next ?? null
    if (message !== null) message.next = null
    if (this.first === null) this.#last = null
    return message
  }

  /** Removes the messages for which `isGone` returns true. */
  remove(isGone: (message: Inbound) => boolean): void {
    let message = this.first
    this.first = null
    this.#last = null
    while (message !== null) {
      const { next } = message
      if (!isGone(message)) this.push(message)
      message = next
    }
  }
}

/** The FIFO queue of one entity. A message that cannot run yet blocks only the later messages of its sender. */
export class Mailbox {
  readonly #queue = new Queue()
  /** Messages that were already admitted, and run first. */
  #front: Queue | null = null
  /** By sender. */
  #blocked: Map<string, Queue> | null = null
  /** Whether a blocked message may be able to run. */
  #isResumed = false
  #stash: Inbound[] | null = null

  /** Whether `take` may return a message. */
  get hasWork(): boolean {
    return this.#queue.first !== null || this.#front !== null || this.#isResumed
  }

  get stashed(): number {
    return this.#stash?.length ?? 0
  }

  push(message: Inbound): void {
    this.#queue.push(message)
  }

  pushFront(message: Inbound): void {
    this.#front ??= new Queue()
    this.#front.unshift(message)
  }

  /** Puts a message back before all others of its sender, until `resume`. */
  block(message: Inbound): void {
    this.#blocked ??= new Map()
    const queue = this.#blocked.get(message.sender) ?? new Queue()
    this.#blocked.set(message.sender, queue)
    // That sender's unstashed messages go between this message and the others.
    const later: Inbound[] = []
    this.#front?.remove((other) => other.sender === message.sender && later.push(other) > 0)
    for (const other of [message, ...later].reverse()) queue.unshift(other)
  }

  /** Unblocks the most recently blocked message of its sender. */
  unblock(message: Inbound): void {
    const queue = this.#blocked?.get(message.sender)
    if (queue?.first === message) queue.shift()
    else queue?.remove((other) => other === message)
  }

  resume(): void {
    this.#isResumed = this.#blocked !== null
  }

  stash(message: Inbound): void {
    this.#stash ??= []
    this.#stash.push(message)
  }

  unstash(): void {
    for (const message of this.#stash?.reverse() ?? []) this.pushFront(message)
    this.#stash = null
  }

  /** Takes the next message that can run. */
  take(entity: { admit(message: Inbound): Admission }): Inbound | null {
    while (this.#front !== null) {
      const message = this.#front.shift()
      if (this.#front.first === null) this.#front = null
      if (message !== null && entity.admit(message) === 'run') return message
    }
    if (this.#isResumed && this.#blocked !== null)
      for (const [sender, queue] of this.#blocked) {
        for (let message = queue.first; message !== null; message = queue.first) {
          const admission = entity.admit(message)
          if (admission === 'wait') break
          queue.shift()
          if (admission === 'run') return message
        }
        if (queue.first === null) this.#blocked.delete(sender)
      }
    this.#isResumed = false
    if (this.#blocked?.size === 0) this.#blocked = null
    for (let message = this.#queue.shift(); message !== null; message = this.#queue.shift()) {
      const queue = this.#blocked?.get(message.sender)
      const admission = queue === undefined ? entity.admit(message) : queue.push(message)
      if (admission === 'run') return message
      if (admission === 'wait') this.block(message)
    }
    return null
  }

  /** Removes the messages for which `isGone` returns true, wherever they wait. */
  removeAll(isGone: (message: Inbound) => boolean): void {
    for (const queue of [this.#front, ...(this.#blocked?.values() ?? []), this.#queue]) queue?.remove(isGone)
    this.#stash &&= this.#stash.filter((message) => !isGone(message))
  }
}
