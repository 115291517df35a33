import type { Admission } from '@troupe/core/internal/kernel'
import { assert } from '../../rows/errors.ts'
import type { Outcome } from '../format/outcome.ts'
import { answerWhenSaved } from './commit.ts'
import type { Inbound } from './inbound.ts'
import type { Request } from './request.ts'

/** Whether a message has its turn now, later, or never. */
export type Disposition = 'run' | 'wait' | 'skip'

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

  *[Symbol.iterator](): Generator<Inbound> {
    for (let message = this.first; message !== null; message = message.next) yield message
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

/**
 * The messages of one entity that are not answered yet. They get their turns in the order of their arrival, but a message that cannot
 * run yet blocks only the later messages of its sender.
 */
export class Mailbox {
  readonly #queue = new Queue()
  /** Messages that were already admitted, and run first. */
  #front: Queue | null = null
  /** By sender. */
  #blocked: Map<string, Queue> | null = null
  /** Whether a blocked message may be able to run. */
  #isResumed = false
  #stash: Inbound[] | null = null
  #ids: Map<string, Request> | null = null
  #open = 0
  /** The number of messages that wait only for the turns before theirs. */
  queued = 0
  /** The number of turns so far. */
  turns = 0
  /** Null until an ask has waited in a backlog. */
  admission: Admission | null = null

  /** The number of messages that are not answered, and of clean-ups in progress. */
  get open(): number {
    return this.#open
  }

  get isInUse(): boolean {
    return this.#open > 0
  }

  /** Keeps the entity in memory until `closed` is called. */
  opened(): void {
    this.#open++
  }

  closed(): void {
    assert(this.#open > 0, 'only an open message is closed')
    this.#open--
  }

  /** The requests that are not answered, by their id. */
  get ids(): Map<string, Request> {
    this.#ids ??= new Map()
    return this.#ids
  }

  /** Whether `take` may return a message. */
  get hasWork(): boolean {
    return this.#queue.first !== null || this.#front !== null || this.#isResumed
  }

  get first(): Inbound | null {
    return this.#front?.first ?? this.#queue.first
  }

  /** The messages of each sender whose first one cannot run yet. */
  get blocked(): readonly (readonly Inbound[])[] {
    const queues = Array.from(this.#blocked?.values() ?? [], (queue) => [...queue])
    return queues.filter((queue) => queue.length > 0)
  }

  get stashed(): number {
    return this.#stash?.length ?? 0
  }

  push(message: Inbound): void {
    this.#queue.push(message)
    message.isQueued = true
    message.turnsBefore = this.turns
    this.queued++
  }

  /** Called when a message leaves the queue, or needs no turn any more. */
  discount(message: Inbound): void {
    if (message.isQueued) this.queued--
    message.isQueued = false
  }

  pushFront(message: Inbound): void {
    this.#front ??= new Queue()
    this.#front.unshift(message)
  }

  /** Puts a message back before all others of its sender, until `resume`. */
  block(message: Inbound): void {
    this.#blocked ??= new Map()
    const queue = this.#blocked.getOrInsertComputed(message.sender, () => new Queue())
    // That sender's unstashed messages go between this message and the others.
    const later: Inbound[] = []
    this.#front?.remove((other) => {
      if (other.sender === message.sender) later.push(other)
      return other.sender === message.sender
    })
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
  take(): Inbound | null {
    const message = this.#next()
    if (message !== null) this.turns++
    return message
  }

  #next(): Inbound | null {
    while (this.#front !== null) {
      const message = this.#front.shift()
      if (this.#front.first === null) this.#front = null
      if (message !== null && dispositionOf(message) === 'run') return message
    }
    if (this.#isResumed && this.#blocked !== null)
      for (const [sender, queue] of this.#blocked) {
        for (let message = queue.first; message !== null; message = queue.first) {
          const disposition = dispositionOf(message)
          if (disposition === 'wait') break
          queue.shift()
          if (disposition === 'run') return message
        }
        if (queue.first === null) this.#blocked.delete(sender)
      }
    this.#isResumed = false
    if (this.#blocked?.size === 0) this.#blocked = null
    for (let message = this.#queue.first; message?.isLoading === false; message = this.#queue.first) {
      this.#queue.shift()
      this.discount(message)
      const queue = this.#blocked?.get(message.sender)
      if (queue !== undefined) {
        queue.push(message)
        continue
      }
      const disposition = dispositionOf(message)
      if (disposition === 'run') return message
      if (disposition === 'wait') this.block(message)
    }
    return null
  }

  dropExpired(): void {
    // A stashed ask has had its turn.
    const stashed = this.#stash && new Set(this.#stash)
    this.removeAll((message) => {
      if (!message.hasOutcome && message.remainingMs() === 0) {
        if (!stashed?.has(message)) countExpired(message)
        answerWhenSaved(message, null)
      }
      return message.hasOutcome
    })
  }

  /** Removes the messages for which `isGone` returns true, wherever they wait. */
  removeAll(isGone: (message: Inbound) => boolean): void {
    for (const queue of [this.#front, ...(this.#blocked?.values() ?? []), this.#queue]) queue?.remove(isGone)
    this.#stash &&= this.#stash.filter((message) => !isGone(message))
  }
}

function dispositionOf(message: Inbound): Disposition {
  if (message.hasOutcome) return 'skip'
  if (message.phase === 'held') return 'wait'
  if (message.remainingMs() !== 0) return message.admit()
  countExpired(message)
  return skip(message, null)
}

/** An ask that has expired behind one hanging handler, or while its entity loads, is no sign of an overload. */
function countExpired({ activation: { type, mailbox, key }, turnsBefore }: Inbound): void {
  if (mailbox.turns > turnsBefore + 1 || type.overload.waitingOf(type.definition) > 0) type.countMiss('expired', key)
}

/** Answers a message that needs no turn. */
export function skip(message: Inbound, outcome: Outcome | null): 'skip' {
  answerWhenSaved(message, outcome)
  return 'skip'
}
