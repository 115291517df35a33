import { RenewedMap } from '../../host/renewed.ts'
import type { AbandonReason } from '../../kernel/ask/origin.ts'
import type { AskTable, PendingAsk } from '../../kernel/ask/pending-ask.ts'

/** Maximum of remembered asks that were given up and may still get an answer. */
const MAX_GIVEN_UP = 1_000

/** Powers of two. An empty table with more than `KEPT_SLOTS` is replaced by a small one. */
const MIN_SLOTS = 4
const KEPT_SLOTS = 256

/** An ask to another node. */
export type OutgoingAsk = PendingAsk & {
  /** Called if that node says that the message only reads. */
  readonly onRead?: (() => void) | undefined
}

/** The pending asks to one peer, by the number that their answers will have. */
export class OpenAsks implements AskTable {
  /** An ask is at the low bits of its number. Numbers are consecutive, so this is a map that neither hashes nor allocates. */
  #slots = emptySlots(MIN_SLOTS)
  /** The asks that were still pending when a later one needed their slot. */
  readonly #displaced = new RenewedMap<number, OutgoingAsk>()
  #size = 0
  /** Sent asks that were given up. A late answer to one of them is reported. */
  readonly #givenUp = new Map<number, PendingAsk>()
  #last = 0

  get isEmpty(): boolean {
    return this.#size === 0
  }

  /** @returns its number, which was never used before */
  add(pending: PendingAsk): number {
    const correlation = ++this.#last
    pending.enter(this, correlation)
    if (2 * ++this.#size > this.#slots.length) this.#resize(2 * this.#slots.length)
    this.#place(pending)
    return correlation
  }

  /**
   * Finds the ask of an answer. Settling one that was given up reports the late answer.
   *
   * @returns null for an unknown number: the ask was answered, was given up too long ago, or never existed
   */
  take(correlation: number): PendingAsk | null {
    const pending = this.#find(correlation)
    if (pending !== null) return pending
    const late = this.#givenUp.get(correlation) ?? null
    this.#givenUp.delete(correlation)
    return late
  }

  onlyReads(correlation: number): void {
    this.#find(correlation)?.onRead?.()
  }

  /** The link is lost: sent asks get no answer. */
  abandonSent(reason: AbandonReason): void {
    this.#givenUp.clear()
    for (const pending of this.#all) if (pending.sent) pending.abandoned(reason)
  }

  /** The peer has stopped, and has received no ask with a higher number than `lastAsk`. */
  failUnreceived(lastAsk: number): void {
    for (const pending of this.#all) if (pending.sent && pending.correlation > lastAsk) pending.undelivered('node-down')
  }

  ended(pending: PendingAsk): void {
    const { correlation } = pending
    const at = correlation & (this.#slots.length - 1)
    if (this.#slots[at] === pending) this.#slots[at] = null
    else this.#displaced.delete(correlation)
    if (--this.#size === 0 && this.#slots.length > KEPT_SLOTS) this.#slots = emptySlots(MIN_SLOTS)
    if (!pending.givenUp || !pending.sent) return
    if (this.#givenUp.size >= MAX_GIVEN_UP) this.#givenUp.delete(this.#givenUp.keys().next().value!)
    this.#givenUp.set(correlation, pending)
  }

  #find(correlation: number): OutgoingAsk | null {
    const pending = this.#slots[correlation & (this.#slots.length - 1)]
    return pending?.correlation === correlation ? pending : (this.#displaced.get(correlation) ?? null)
  }

  /** The oldest first. */
  get #all(): readonly OutgoingAsk[] {
    const all = [...this.#displaced.values(), ...this.#slots.filter((pending) => pending !== null)]
    return all.sort((a, b) => a.correlation - b.correlation)
  }

  #place(pending: OutgoingAsk): void {
    const at = pending.correlation & (this.#slots.length - 1)
    const older = this.#slots[at]
    if (older != null) this.#displaced.set(older.correlation, older)
    this.#slots[at] = pending
  }

  #resize(length: number): void {
    const slots = this.#slots
    this.#slots = emptySlots(length)
    for (const pending of slots) if (pending !== null) this.#place(pending)
  }
}

function emptySlots(length: number): (OutgoingAsk | null)[] {
  return new Array<OutgoingAsk | null>(length).fill(null)
}
