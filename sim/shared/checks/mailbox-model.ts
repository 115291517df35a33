import type { Overflow } from '@troupe/core'

/** A message in the model of a mailbox. */
export interface Item {
  readonly id: number
  /** With priorities, the lowest comes first. */
  readonly urgency: number
}

/** Expected outcome of a message. */
type Outcome = 'queued' | 'waits' | 'rejected' | 'dropped'

export interface MailboxModelOptions {
  readonly capacity: number
  readonly overflow: Overflow
  readonly hasPriorities: boolean
}

/**
 * Model of a mailbox, after docs/actors.md. It is told about each message that is sent, and each handler that begins.
 */
export class MailboxModel {
  readonly #options: MailboxModelOptions
  #waiting: Item[] = []
  #offers: Item[] = []

  constructor(options: MailboxModelOptions) {
    this.#options = options
  }

  get isEmpty(): boolean {
    return this.#waiting.length === 0 && this.#offers.length === 0
  }

  /** @returns the outcome, and the dropped message: this one, an older one, or none */
  send(item: Item): { readonly outcome: Outcome; readonly dropped: Item | null } {
    if (!this.#isFull) {
      this.#waiting.push(item)
      return { outcome: 'queued', dropped: null }
    }
    if (this.#options.overflow === 'reject') return { outcome: 'rejected', dropped: null }
    if (this.#options.overflow === 'drop-newest') return { outcome: 'dropped', dropped: item }
    this.#waiting.push(item)
    return { outcome: 'queued', dropped: this.#waiting.shift()! }
  }

  offer(item: Item): Outcome {
    const isFull = this.#isFull
    if (isFull) this.#offers.push(item)
    else this.#waiting.push(item)
    return isFull ? 'waits' : 'queued'
  }

  /** @returns false if it is queued already */
  withdraw(id: number): boolean {
    const before = this.#offers.length
    this.#offers = this.#offers.filter((item) => item.id !== id)
    return this.#offers.length < before
  }

  /** Records that a handler begins. @returns the message that is due; undefined if none waits */
  begin(id: number): number | undefined {
    const due = this.#next()?.id
    this.#waiting = this.#waiting.filter((item) => item.id !== id)
    // Waiting offers get the free place before any new message.
    while (!this.#isFull && this.#offers.length > 0) this.#waiting.push(this.#offers.shift()!)
    return due
  }

  get #isFull(): boolean {
    return this.#waiting.length >= this.#options.capacity
  }

  #next(): Item | undefined {
    if (!this.#options.hasPriorities) return this.#waiting[0]
    const least = Math.min(...this.#waiting.map(({ urgency }) => urgency))
    return this.#waiting.find(({ urgency }) => urgency === least)
  }
}
