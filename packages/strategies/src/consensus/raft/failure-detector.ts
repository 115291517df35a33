import type { Context } from '@troupe/core'
import { whenSilent } from '@troupe/core/internal/network'
import type { RaftCore } from './core/raft-core.ts'
import type { Inner, MemberRef } from './group.ts'
import type { Member, MemberParts } from './member.ts'
import type { Peers } from './peers.ts'

/**
 * Tells the core of lost connections with other members. A quiescent member gets no heartbeats, and has no other sign of a loss. A busy
 * one learns of it sooner than by missing heartbeats.
 */
export class FailureDetector {
  readonly #ctx: Context<Inner>
  readonly #member: Member
  readonly #core: RaftCore
  readonly #peers: Peers
  readonly #electionMs: MemberParts['electionMs']
  readonly #hasArbiter: boolean
  readonly #connections: ConnectionWatch
  /** True from a lost connection with the leader until the next message of a leader. Nothing is watched meanwhile. */
  #isLeaderLost = false

  constructor(ctx: Context<Inner>, member: Member, peers: Peers, { core, electionMs, arbiter }: MemberParts) {
    this.#ctx = ctx
    this.#member = member
    this.#core = core
    this.#peers = peers
    this.#electionMs = electionMs
    this.#hasArbiter = arbiter !== null
    this.#connections = new ConnectionWatch((ref) => void ctx.self.tell('$lost', ref))
    ctx.onStop(() => void this.#connections.watch([], 0))
  }

  /** Call it when the core has handled a message of another member. */
  heard(from: string): void {
    if (from === this.#core.leader) this.#isLeaderLost = false
  }

  /** Chooses the connections to watch. Call it after each turn, and when peers were added or removed. */
  watchOthers(): void {
    const { isQuiescent, leadership } = this.#core
    const [least, most] = this.#electionMs
    // A quiescent leader watches its followers only to report a lost one.
    if (leadership !== null) {
      const others = isQuiescent ? [...leadership.progress.keys()].flatMap((id) => this.#peers.get(id) ?? []) : []
      if (this.#connections.watch(others, 2 * most) && isQuiescent) this.lost()
      return
    }
    const leader = this.#isLeaderLost || this.#hasArbiter ? undefined : this.#member.otherLeader
    const isMissing = this.#connections.watch(leader === undefined ? [] : [leader], least)
    if (isQuiescent && (isMissing || leader === undefined)) this.lost()
  }

  /** A watched connection is lost. A follower watches its leader, and a quiescent leader watches its followers. */
  lost(other?: MemberRef): void {
    const leader = this.#member.otherLeader
    // The notice is about an earlier leader.
    if (other !== undefined && leader !== undefined && other.id !== leader.id) return
    const nowMs = this.#ctx.clock.now()
    // A watch reports only one loss, so the next turn must create a new one.
    this.#connections.watch([], 0)
    this.#isLeaderLost = this.#core.leadership === null
    if (this.#isLeaderLost) this.#core.leaderLost(nowMs)
    else this.#core.unquiesce(nowMs)
    this.#member.wake()
  }
}

/** Calls back when a watched member is silent, or its connection is lost. */
class ConnectionWatch {
  readonly #lost: (ref: MemberRef) => void
  /** Ends the wait for the silence of each. */
  readonly #watched = new Map<MemberRef, () => void>()

  /** @param lost called once for each that is silent for too long, or whose connection is lost */
  constructor(lost: (ref: MemberRef) => void) {
    this.#lost = lost
  }

  /** Watches these members and no others. @returns whether one is missing that it has watched before */
  watch(refs: readonly MemberRef[], silentMs: number): boolean {
    let isMissing = false
    for (const [ref, end] of this.#watched) {
      if (refs.includes(ref)) continue
      end()
      this.#watched.delete(ref)
      isMissing = true
    }
    for (const ref of refs)
      if (!this.#watched.has(ref))
        this.#watched.set(
          ref,
          whenSilent(ref, silentMs, () => this.#lost(ref)),
        )
    return isMissing
  }
}
