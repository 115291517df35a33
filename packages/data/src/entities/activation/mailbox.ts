/** Whether a message has its turn now, later, or never. */
export type Admission = 'run' | 'wait' | 'skip'

/** A message of any kind. */
export interface Queued<M> {
  /** Messages with the same sender keep their order. */
  readonly sender: string
  /** The next message in its queue. Only the mailbox sets it. */
  next: M | null
  admit(): Admission
}

/** An intrusive linked list, because most entities have at most one message at a time. */
class Queue<M extends Queued<M>> {
  first: M | null = null
  #last: M | null = null

  push(message: M): void {
    message.next = null
    if (this.#last === null) this.first = message
    else this.#last.next = message
    this.#last = message
  }

  unshift(message: M): void {
    message.next = this.first
    this.first = message
    this.#last ??= message
  }

  shift(): M | null {
    const message = this.first
    this.first = message?.next ?? null
    if (message !== null) message.next = null
    if (this.first === null) this.#last = null
    return message
  }

  /** Removes the messages for which `isGone` returns true. */
  remove(isGone: (message: M) => boolean): void {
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
export class Mailbox<M extends Queued<M>> {
  readonly #queue = new Queue<M>()
  /** Messages that were already admitted, and run first. */
  #front: Queue<M> | null = null
  /** By sender. */
  #blocked: Map<string, Queue<M>> | null = null
  /** Whether a blocked message may be able to run. */
  #isResumed = false
  #stash: M[] | null = null

  /** Whether `take` may return a message. */
  get hasWork(): boolean {
    return this.#queue.first !== null || this.#front !== null || this.#isResumed
  }

  get stashed(): number {
    return this.#stash?.length ?? 0
  }

  push(message: M): void {
    this.#queue.push(message)
  }

  pushFront(message: M): void {
    this.#front ??= new Queue<M>()
    this.#front.unshift(message)
  }

  /** Puts a message back before all others of its sender, until `resume`. */
  block(message: M): void {
    this.#blocked ??= new Map()
    const queue = this.#blocked.get(message.sender) ?? new Queue<M>()
    this.#blocked.set(message.sender, queue)
    // That sender's unstashed messages go between this message and the others.
    const later: M[] = []
    this.#front?.remove((other) => {
      if (other.sender === message.sender) later.push(other)
      return other.sender === message.sender
    })
    for (const other of [message, ...later].reverse()) queue.unshift(other)
  }

  /** Unblocks the most recently blocked message of its sender. */
  unblock(message: M): void {
    const queue = this.#blocked?.get(message.sender)
    if (queue?.first === message) queue.shift()
    else queue?.remove((other) => other === message)
  }

  resume(): void {
    this.#isResumed = this.#blocked !== null
  }

  stash(message: M): void {
    this.#stash ??= []
    this.#stash.push(message)
  }

  unstash(): void {
    for (const message of this.#stash?.reverse() ?? []) this.pushFront(message)
    this.#stash = null
  }

  /** Takes the next message that can run. */
  take(): M | null {
    while (this.#front !== null) {
      const message = this.#front.shift()
      if (this.#front.first === null) this.#front = null
      if (message !== null && message.admit() === 'run') return message
    }
    if (this.#isResumed && this.#blocked !== null)
      for (const [sender, queue] of this.#blocked) {
        for (let message = queue.first; message !== null; message = queue.first) {
          const admission = message.admit()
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
      if (queue !== undefined) {
        queue.push(message)
        continue
      }
      const admission = message.admit()
      if (admission === 'run') return message
      if (admission === 'wait') this.block(message)
    }
    return null
  }

  /** Removes the messages for which `isGone` returns true, wherever they wait. */
  removeAll(isGone: (message: M) => boolean): void {
    for (const queue of [this.#front, ...(this.#blocked?.values() ?? []), this.#queue]) queue?.remove(isGone)
    this.#stash &&= this.#stash.filter((message) => !isGone(message))
  }
}
