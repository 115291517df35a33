import type { Mailbox, MessageHead } from './mailbox.ts'

/** Slots per message: its name or origin, and the payload. No object is made for a message. */
const STRIDE = 2
/** Slots of the first chunk and of the largest ones. One more slot leads to the next chunk. */
const FIRST_SLOTS = 8
const LAST_SLOTS = 16_384
/** An empty queue releases a chunk that is larger than this. */
const KEPT_SLOTS = 4_096
/** At most so many of the largest chunks are kept for reuse by any queue, 4 MiB: allocating them is slow. */
const SPARE_CHUNKS = 32

type Chunk = unknown[]

const spare: Chunk[] = []

/**
 * An unbounded first-in first-out queue of messages, in chunks that double up to 128 KiB. Nothing is copied when it grows, so
 * a push costs the same at any length. An unused queue has no memory of its own.
 */
export class Fifo {
  /** The place of the next message to take, and of the next one to push. */
  #first: Chunk = NONE
  #from = 0
  #last: Chunk = NONE
  #to = 0
  /** Messages in the chunks. */
  protected count = 0
  /** The message taken last. */
  head: unknown = undefined
  payload: unknown = undefined

  /** Messages queued. */
  get size(): number {
    return this.count
  }

  push(head: unknown, payload: unknown): void {
    if (this.#to >= this.#last.length - 1) this.#grow()
    const chunk = this.#last
    const at = this.#to
    chunk[at] = head
    chunk[at + 1] = payload
    this.#to = at + STRIDE
    this.count++
  }

  /** Moves the first message into `head` and `payload`. @returns false when there is none */
  take(): boolean {
    if (this.count === 0) return false
    if (this.#from >= this.#first.length - 1) this.#advance()
    const chunk = this.#first
    const at = this.#from
    this.head = chunk[at]
    this.payload = chunk[at + 1]
    // Frees the memory of handled messages.
    chunk[at] = undefined
    chunk[at + 1] = undefined
    this.#from = at + STRIDE
    if (--this.count === 0) this.#emptied()
    return true
  }

  /** Whether the head of any queued message passes a test. */
  some(test: (head: unknown) => boolean): boolean {
    let chunk = this.#first
    for (let at = this.#from, left = this.count; left > 0; at += STRIDE, left--) {
      if (at >= chunk.length - 1) {
        chunk = chunk[chunk.length - 1] as Chunk
        at = 0
      }
      if (test(chunk[at])) return true
    }
    return false
  }

  /** Frees the memory of the message taken last. */
  forget(): void {
    this.head = undefined
    this.payload = undefined
  }

  #grow(): void {
    const before = this.#last.length
    const slots = before <= 1 ? FIRST_SLOTS : Math.min(LAST_SLOTS, (before - 1) * 2)
    const chunk = (slots === LAST_SLOTS ? spare.pop() : undefined) ?? new Array<unknown>(slots + 1).fill(undefined)
    if (before <= 1) this.#first = chunk
    else this.#last[before - 1] = chunk
    this.#last = chunk
    this.#to = 0
  }

  #advance(): void {
    const done = this.#first
    this.#first = done[done.length - 1] as Chunk
    this.#from = 0
    recycle(done)
  }

  #emptied(): void {
    this.#from = 0
    this.#to = 0
    if (this.#last.length - 1 <= KEPT_SLOTS) {
      this.#first = this.#last
      return
    }
    recycle(this.#last)
    this.#first = NONE
    this.#last = NONE
  }
}

const NONE: Chunk = [undefined]

function recycle(chunk: Chunk): void {
  if (chunk.length !== LAST_SLOTS + 1 || spare.length >= SPARE_CHUNKS) return
  chunk[LAST_SLOTS] = undefined
  spare.push(chunk)
}

/** The default mailbox: unbounded, first in, first out. */
export class UnboundedMailbox extends Fifo implements Mailbox {
  get full(): boolean {
    return false
  }

  override push(head: MessageHead, payload: unknown): 'queued' {
    super.push(head, payload)
    return 'queued'
  }
}
