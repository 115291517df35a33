import type { Ref } from '../../kernel/actor/ref.ts'
import type { ActorSystem, Extension } from '../../system/actor-system.ts'
import { extension } from '../../system/extensions.ts'

/** Asks a member to support one run of a node in a matter, such as the creation of a keyspace, and no other while that one lives. */
export interface BootstrapVoteRequest {
  readonly topic: string
  /** The uid of that run; null to ask whether the member supports none. */
  readonly uid: string | null
}

export interface BootstrapVoter {
  /** @returns false if the member supports another run */
  pledge: (request: BootstrapVoteRequest) => boolean
}

/**
 * The bootstrap votes of a member, in memory. A majority of them elects one run, also among members whose program knows nothing of the
 * topic. So it suits only a decision that may be taken again when that run has ended.
 */
export class BootstrapVotes {
  /** Finds the service of a connected member. The membership sets it. */
  serviceOf: (uid: string) => Ref<BootstrapVoter> | null = () => null
  readonly #system: ActorSystem
  /** The supported run, by topic. */
  readonly #uids = new Map<string, string>()

  constructor(system: ActorSystem) {
    this.#system = system
  }

  /** Answers a request to this member. */
  grant({ topic, uid }: BootstrapVoteRequest): boolean {
    const supported = this.#uids.get(topic)
    const state = this.#system.members.find((member) => member.uid === supported)?.state ?? 'removed'
    if (supported !== uid && state !== 'down' && state !== 'removed') return false
    if (uid !== null) this.#uids.set(topic, uid)
    return true
  }
}

export const bootstrapVotes: Extension<BootstrapVotes> = /* @__PURE__ */ extension(
  'bootstrap-votes',
  (system) => new BootstrapVotes(system),
)
