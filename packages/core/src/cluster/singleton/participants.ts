import type { Ref } from '../../kernel/actor/ref.ts'
import { AskError } from '../../kernel/ask/ask.ts'
import { RECEPTIONIST_PATH, type ReceptionistSync } from '../../network/receptionist-sync.ts'
import type { LocalSystem } from '../../system/local-system.ts'
import type { Member } from '../../system/members.ts'

/**
 * - `asked`: the answer of its receptionist is pending
 * - `absent`: it had no manager when it answered
 * - `present`: it has a manager, or runs a release that cannot say so
 */
type Standing = 'asked' | 'absent' | 'present'

/**
 * Finds out which members have not called `singleton` for one name. They neither host it nor vote.
 *
 * A member may safely call it later, because a manager asks only after it has registered itself. So of two managers, the later one never finds
 * the earlier one absent, and needs its vote. The claim for that vote makes the later one present. The replicated registrations could
 * not replace the question, because two members that call at the same time would both find the other one missing.
 */
export class Participants {
  readonly #system: LocalSystem
  readonly #protocol: string
  readonly #onAbsent: () => void
  /** By uid. A member without an entry may have a manager. */
  readonly #standings = new Map<string, Standing>()

  /** @param protocol the id under which managers register */
  constructor(system: LocalSystem, protocol: string, onAbsent: () => void) {
    this.#system = system
    this.#protocol = protocol
    this.#onAbsent = onAbsent
  }

  isAbsent(uid: string): boolean {
    return this.#standings.get(uid) === 'absent'
  }

  /** The manager of that member is registered, or has sent a message. */
  met(uid: string): void {
    this.#standings.set(uid, 'present')
  }

  /** Asks a member whether it has a manager, unless that is known. After a failure, the next call asks again. */
  ask({ uid, address }: Member): void {
    if (uid === this.#system.uid || this.#standings.has(uid)) return
    this.#standings.set(uid, 'asked')
    const receptionist = this.#system.refTo({ address, nodeUid: uid, path: RECEPTIONIST_PATH, uid: 0 })
    void (receptionist as Ref<ReceptionistSync>).ask('hasLocal', this.#protocol).then(
      (hasManager) => this.#answered(uid, hasManager === false ? 'absent' : 'present'),
      (error) => this.#answered(uid, error instanceof AskError && error.reason === 'unhandled' ? 'present' : null),
    )
  }

  #answered(uid: string, standing: Standing | null): void {
    if (this.#standings.get(uid) !== 'asked') return
    if (standing === null) this.#standings.delete(uid)
    else this.#standings.set(uid, standing)
    if (standing === 'absent') this.#onAbsent()
  }

  /** Forgets the members that are down. */
  prune(): void {
    const uids = new Set(this.#system.members.filter(({ state }) => state !== 'down').map(({ uid }) => uid))
    for (const uid of this.#standings.keys()) if (!uids.has(uid)) this.#standings.delete(uid)
  }
}
