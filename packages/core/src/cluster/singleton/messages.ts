import type { Deferred } from '../../kernel/actor/protocol.ts'
import { ActorRef, type AnyRef, type Ref } from '../../kernel/actor/ref.ts'
import type { Terminated } from '../../kernel/actor/watcher.ts'
import { type Candidates, Election, isTenure } from './election.ts'
import type { Tenure } from './hand-over.ts'

/** The manager of a singleton on one node. It takes messages of the managers on other nodes, and of its own node. */
export interface SingletonManager {
  /** The sender wants to host the singleton. */
  claim: (claim: Claim) => void
  /** Answers a claim. */
  vote: (vote: Vote) => void
  /** The sender hosts the singleton. */
  hosting: (hosting: Hosting) => void
  /** The sender knows the host. Only members of a table send it, because repeating `hosting` would keep all their links open. */
  hosted: (held: Held) => void
  /** The singleton is about to move: send no more messages to it, and answer with `held`. */
  hold: (held: Held) => void
  held: (held: Held) => void
  /** The sender does not host it any more. */
  freed: (status: Status) => void
  /** The sender is about to stop. Answer with `flushed`, which shows that its earlier messages have arrived. */
  flush: (status: Status) => void
  flushed: (status: Status) => void

  // From this node only
  peers: (refs: readonly Ref<SingletonManager>[]) => void
  /** @param isDown whether a member is down that may have had a manager; otherwise something else about members has changed */
  changed: (isDown: boolean) => void
  /** A resource has refused the fencing token of the actor at that path. */
  refused: (path: string) => void
  tick: () => void
  /** A member has turned out to have no manager. */
  absent: () => void
  ended: (notice: Terminated) => void
  /** This node is about to stop. @returns answered when the singleton has moved, and buffered messages are on their way */
  leave: () => Deferred<void>
}

/** The knowledge of a manager. Each message carries it. */
export interface Status {
  readonly from: Ref<SingletonManager>
  /** The latest tenure that has begun. */
  readonly known: number
  /** Uids of nodes that never host the singleton again. */
  readonly gaveUp: readonly string[]
}

export interface Claim extends Status {
  readonly tenure: number
}

export interface Vote extends Status {
  readonly tenure: number
  readonly granted: boolean
  /** The tenure that a claim has to exceed; 0 if this one does. */
  readonly above: number
}

export interface Hosting extends Status {
  readonly tenure: number
  readonly service: AnyRef
}

export interface Held extends Status {
  readonly tenure: number
}

/** Maximum of `gaveUp` from another node, far above the size of a cluster. */
const MAX_GAVE_UP = 1024

/** The managers on other nodes, and what is known about the singleton together with them. */
export class Peers {
  /** By uid of their node. */
  readonly managers: Map<string, Ref<SingletonManager>> = new Map()
  readonly election: Election = new Election()
  readonly candidates: Candidates
  readonly #self: Ref<SingletonManager>

  constructor(self: Ref<SingletonManager>, candidates: Candidates) {
    this.#self = self
    this.candidates = candidates
  }

  /** The status of this node, for each message. */
  get status(): Status {
    return { from: this.#self, known: this.election.known, gaveUp: this.candidates.gaveUp }
  }

  /** Learns from the status of another node. @returns the uid of that node; null if the status is not valid */
  learn(status: Status): string | null {
    const uid = senderOf(status)
    if (uid === null) return null
    this.candidates.participants.met(uid)
    this.election.heard(status.known)
    this.candidates.heard(status.gaveUp)
    return uid
  }

  /** Says where the singleton runs. @param again also to nodes that were told, unless they have confirmed it */
  tellHosting(tenure: Tenure, again: boolean): void {
    if (tenure.ref === null || tenure.moveUntilMs !== null) return
    for (const [uid, manager] of this.managers) {
      if ((again ? tenure.confirmed : tenure.told).has(uid)) continue
      tenure.told.add(uid)
      manager.tell('hosting', { ...this.status, tenure: tenure.number, service: tenure.ref })
    }
  }

  /** Says that the singleton does not run here any more. */
  tellFreed(): void {
    for (const manager of this.managers.values()) manager.tell('freed', this.status)
  }
}

/** The uid of the sender; null for anything that is not a valid status. */
function senderOf(status: Status | null | undefined): string | null {
  if (typeof status !== 'object' || status === null) return null
  const { from, known, gaveUp } = status
  if (!(from instanceof ActorRef) || !isTenure(known) || !Array.isArray(gaveUp)) return null
  return gaveUp.length <= MAX_GAVE_UP ? from.nodeUid : null
}
