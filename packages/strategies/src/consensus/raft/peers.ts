import type { Context, Logger } from '@troupe/core'
import type { ActorRef } from '@troupe/core/internal/kernel'
import { carriedMsOf, firstUidOf, hasRoomFor, lagOf, patiently, tellAhead } from '@troupe/core/internal/network'
import type { RaftMessage } from './core/message.ts'
import type { Links } from './core/raft-core.ts'
import { bytesOf, type Entry } from './core/raft-log.ts'
import { FoundersDifferError } from './errors.ts'
import type { Inner, Introduction, MemberRef } from './group.ts'
import type { SessionMachine } from './sessions.ts'
import { isIntroduction } from './well-formed.ts'

/** A position that a member's storage must have reached. Within one term, a member never loses an acknowledged entry. */
interface Proof {
  readonly term: number
  /** The last entry that it has acknowledged in that term, or has stored as its leader; 0 for none. */
  readonly lastIndex: number
}

/** A leader's heartbeat names the last entry in its storage. */
export type ProvingMessage = RaftMessage & { readonly stored?: number }

/** More would overflow the send queue, which then floods a narrow link, and delays all other messages on it. */
const MAX_UNSENT_BYTES = 2 * 1024 * 1024

const NO_PROOF: Proof = { term: 0, lastIndex: 0 }

/** The other members by their ids: those that are registered and have introduced themselves. */
export class Peers implements Links {
  readonly #ctx: Context<Inner>
  readonly #ownId: string
  readonly #met: (other: Introduction) => void
  /** Ids of refs, as a member has another ref after each start. */
  readonly #registered = new Set<string>()
  readonly #refs = new Map<string, MemberRef>()
  /** By member: all actors that it ever was. An actor keeps its storage when its node rejoins the cluster. */
  readonly #known = new Map<string, Set<string>>()
  /** Storages that were empty when their member was known already, by name; by the id of the member if they have none. */
  readonly #replacements = new Set<string>()
  /** By member. */
  readonly #proofs = new Map<string, Proof>()
  /** By member: the size of the appends that the core has made in this turn. The send queue does not know them yet. */
  readonly #unsentBytes = new Map<string, number>()

  /** @param met called when another member can be reached */
  constructor(ctx: Context<Inner>, ownId: string, met: (other: Introduction) => void) {
    this.#ctx = ctx
    this.#ownId = ownId
    this.#met = met
  }

  get(id: string): MemberRef | undefined {
    return this.#refs.get(id)
  }

  lagMs(id: string): number {
    return lagOf(this.#refs.get(id))
  }

  hasRoom(id: string, entries: readonly Entry[]): boolean {
    const bytes = bytesOf(entries)
    const unsentBytes = this.#unsentBytes.get(id) ?? 0
    if (unsentBytes >= MAX_UNSENT_BYTES || !hasRoomFor(this.#refs.get(id), bytes)) return false
    this.#unsentBytes.set(id, unsentBytes + bytes)
    return true
  }

  /** When the link to a member last made progress with large messages. */
  carriedMs(id: string): number {
    return carriedMsOf(this.#refs.get(id))
  }

  /**
   * Only appends wait for the large messages before them. Raft tolerates any order, but an append out of order would be rejected.
   *
   * @returns false when the member cannot be reached now
   */
  send(message: ProvingMessage): boolean {
    if (message.kind === 'append') this.#unsentBytes.delete(message.to)
    const ref = this.#refs.get(message.to)
    if (ref === undefined) return false
    return (message.kind !== 'append' && tellAhead(ref, '$step', message)) || ref.tell('$step', message)
  }

  /** A member stores a term before it leads in that term, and before it acknowledges entries of it. */
  heard(message: ProvingMessage): void {
    const { kind, from, term, stored = 0 } = message
    const lastIndex = kind === 'append-reply' && message.hint === null ? message.index : stored
    if (kind !== 'append' && lastIndex === 0) return
    const proof: Proof = { term, lastIndex }
    if (isBefore(this.#proofs.get(from) ?? NO_PROOF, proof)) this.#proofs.set(from, proof)
  }

  /** @param refs all that are registered now */
  update(refs: readonly MemberRef[]): void {
    const present = new Set(refs.map((ref) => ref.id))
    for (const key of this.#registered) if (!present.has(key)) this.#registered.delete(key)
    for (const [id, ref] of this.#refs) {
      if (present.has(ref.id)) continue
      this.#refs.delete(id)
      // A second member with the same id may still be registered by mistake: all are asked again.
      this.#registered.clear()
    }
    for (const ref of refs) {
      if (ref.id === this.#ctx.self.id || this.#registered.has(ref.id)) continue
      this.#registered.add(ref.id)
      this.meet(ref)
    }
  }

  /** Asks a registered member for its introduction. */
  meet(ref: MemberRef): void {
    if (!this.#registered.has(ref.id)) return
    // Messages that arrive after the question may be newer than the answer.
    const proofs = new Map(this.#proofs)
    patiently(ref, ASK_MS, (options) => this.#ctx.ask(ref, '$id', undefined, options)).then(
      (other) => {
        if (!this.#registered.has(ref.id) || !isIntroduction(other)) return
        const { id } = other
        if (id === this.#ownId)
          return this.#ctx.log.error(
            `${ref} has the same member id as this member ("${id}"): stop one of them, or the group may lose data`,
          )
        if (this.#hasForgotten(ref, other) || this.#isRewound(ref, other, proofs.get(id) ?? NO_PROOF)) return
        this.#refs.set(id, ref)
        this.#met(other)
      },
      () => {
        if (!this.#ctx.signal.aborted) this.#ctx.after(ASK_MS, '$meet', ref)
      },
    )
  }

  /**
   * Whether a member has lost its promises: its storage was empty, although it is not new. Its vote could elect a leader that
   * lacks acknowledged entries, so all members ignore it. They go on with the storage that it had before: perhaps nothing was
   * lost, and somebody has started a second member under its id.
   */
  #hasForgotten(ref: MemberRef, { id, isNew, storage }: Introduction): boolean {
    const { nodeUid, uid } = ref as ActorRef<never>
    const actor = `${firstUidOf(nodeUid)}/${uid}`
    const known = this.#known.get(id) ?? new Set([actor])
    this.#known.set(id, known)
    if (isNew && !known.has(actor)) this.#replacements.add(storage ?? id)
    known.add(actor)
    if (!this.#replacements.has(storage ?? id)) return false
    this.#ctx.log.error(
      this.#refs.has(id)
        ? `${ref} has empty storage, and duplicates the id of member "${id}": stop the duplicate`
        : `"${id}" lost its storage and rejoined under its old id: remove it, and add it under a new id`,
    )
    ref.tell('$forgotten', storage)
    return true
  }

  /** Whether a member has an older copy of its storage, which is as dangerous as an empty one. */
  #isRewound(ref: MemberRef, other: Introduction, proof: Proof): boolean {
    const { id, term = Infinity, lastIndex = Infinity, storage } = other
    if (!isBefore({ term, lastIndex }, proof)) return false
    const gap =
      term < proof.term
        ? `term ${term}, expected at least ${proof.term}`
        : `entry ${lastIndex}, expected at least ${proof.lastIndex}`
    this.#ctx.log.error(
      `"${id}" has restarted with an older copy of its storage (${gap}): remove it, and add it under a new id`,
    )
    ref.tell('$forgotten', storage)
    return true
  }
}

function isBefore(a: Proof, b: Proof): boolean {
  return a.term < b.term || (a.term === b.term && a.lastIndex < b.lastIndex)
}

/** Far longer than an answer takes on a fast link, and shorter than an election. */
const ASK_MS = 250

/**
 * Compares the first voters of a member's group with those of another member. Members with different ones form two groups, and
 * each would acknowledge operations that the other never gets.
 *
 * @throws {FoundersDifferError} when this member has the wrong ones and has applied nothing yet; otherwise logs the error
 */
export function checkFounders(
  id: string,
  { founders, isUsed }: SessionMachine,
  other: Introduction,
  log: Logger,
): void {
  // A member that was not added yet belongs to no group.
  if (founders.length === 0 || other.founders.length === 0 || founders.join() === other.founders.join()) return
  const error = new FoundersDifferError(id, founders, other.id, other.founders)
  if (other.founders.includes(id) && !isUsed) throw error
  log.error(error.message)
}
