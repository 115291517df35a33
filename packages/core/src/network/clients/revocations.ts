import { InvalidOptionError } from '../../host/errors.ts'
import { actor } from '../../kernel/actor/actor.ts'
import { type Protocol, protocol } from '../../kernel/actor/protocol.ts'
import type { Ref } from '../../kernel/actor/ref.ts'
import type { Revoked } from '../../kernel/ask/caller.ts'
import type { LocalSystem } from '../../system/local-system.ts'
import { logRetry } from '../../system/retry.ts'
import { isId } from './admission.ts'

/** The actor of each node that admits callers. */
interface Sessions {
  /** Ages instead of times, because the clocks of two nodes are never compared. A later sign-in survives a late message. */
  revoke: (revocations: readonly (readonly [revoked: Revoked, ageMs: number])[]) => void
}
const Sessions: Protocol<Sessions> = protocol<Sessions>('troupe.sessions')

interface Revocation {
  readonly revoked: Revoked
  /** In ms of the clock. */
  readonly atMs: number
}

const RETRY_MS = 200
/** A node may admit clients before it has joined. So each new node gets the revocations of this time, at most so many. */
const KEPT_MS = 10 * 60_000
const MAX_KEPT = 10_000

/** Sends the revocations of one node to all nodes that admit callers, until each has confirmed them or is down. */
export class Revocations {
  readonly #system: LocalSystem
  /** The oldest first. */
  readonly #recent = new Set<Revocation>()
  /** Each ends the pause before a retry. */
  readonly #pauses = new Set<() => void>()
  /** The ids of the refs of the known nodes. Null before the first call of the listener. */
  #known: ReadonlySet<string> | null = null

  constructor(system: LocalSystem) {
    this.#system = system
    system.registry.subscribe(Sessions, (refs) => {
      const added = refs.filter(({ id }) => this.#known?.has(id) === false)
      this.#known = new Set(refs.map(({ id }) => id))
      this.#prune()
      if (this.#recent.size > 0) for (const ref of added) void this.#send(ref, [...this.#recent])
    })
  }

  /** Lets all nodes revoke the sessions of this one. @param end ends the sessions that were admitted until a time */
  accept(end: (revoked: Revoked, atMs: number) => void): void {
    const system = this.#system
    const sessions = actor(Sessions, () => ({
      revoke: (revocations) => {
        for (const [revoked, ageMs] of revocations) end(revoked, system.clock.now() - ageMs)
      },
    }))
    system.register(Sessions, system.spawnInternal(sessions, 'sessions'))
  }

  /** @throws {InvalidOptionError | SystemStoppedError} */
  async revoke(who: Revoked): Promise<void> {
    const system = this.#system
    const revocation = { revoked: checked(who), atMs: system.clock.now() }
    this.#recent.add(revocation)
    this.#prune()
    let confirmed: readonly boolean[]
    let isComplete: boolean
    do {
      // A node that is marked as down forgets the others, and repeats the revocation when it has rejoined.
      const uid = this.#isRejoining ? null : system.uid
      confirmed = await this.#sendToAll(revocation)
      isComplete = uid === system.uid && !this.#isRejoining
      while (!system.stopped && this.#isRejoining) await this.#pause()
    } while (!isComplete && !system.stopped)
    // A node that stops forgets the others, which have not confirmed anything by that.
    const stopped = system.whyStopped('revoke')
    if (stopped !== undefined && (!isComplete || confirmed.length === 0 || confirmed.includes(false))) throw stopped
  }

  get #isRejoining(): boolean {
    const { members, uid, firstUid } = this.#system
    const state = members.find((member) => member.uid === uid)?.state
    return state === 'down' || (state === 'joining' && uid !== firstUid)
  }

  async #sendToAll(revocation: Revocation): Promise<readonly boolean[]> {
    const system = this.#system
    // A member of a large table may not have read the registrations yet.
    while (!system.stopped && system.registry.table?.whenRead(Sessions.id, () => {}) === true) await this.#pause()
    return Promise.all(system.findAll(Sessions).map((ref) => this.#send(ref, [revocation])))
  }

  /** Called when the system has stopped. */
  close(): void {
    for (const resume of this.#pauses) resume()
  }

  #prune(): void {
    const sinceMs = this.#system.clock.now() - KEPT_MS
    for (const revocation of this.#recent) {
      if (revocation.atMs > sinceMs && this.#recent.size <= MAX_KEPT) return
      this.#recent.delete(revocation)
    }
  }

  /** @returns false if either node has stopped first */
  async #send(ref: Ref<Sessions>, revocations: readonly Revocation[]): Promise<boolean> {
    const system = this.#system
    // After an await, the ask does not end with the calling actor.
    await undefined
    while (!system.stopped && this.#known!.has(ref.id)) {
      const nowMs = system.clock.now()
      try {
        await ref.ask(
          'revoke',
          revocations.map(({ revoked, atMs }) => [revoked, nowMs - atMs] as const),
        )
        return true
      } catch (error) {
        logRetry(system, error, { what: `${ref.address} has not confirmed a revocation` })
      }
      if (!system.stopped) await this.#pause()
    }
    return false
  }

  #pause(): Promise<void> {
    return new Promise((resolve) => {
      const resume = (): void => {
        this.#pauses.delete(resume)
        resolve()
      }
      this.#pauses.add(resume)
      this.#system.after(RETRY_MS, resume)
    })
  }
}

/** A whole caller selects its session, if it has one. */
function checked(who: Revoked): Revoked {
  const { id, session }: { readonly id?: unknown; readonly session?: unknown } = Object(who)
  if (isId(session)) return { session }
  if (session === undefined && isId(id)) return { id }
  throw new InvalidOptionError('system.revoke', 'caller', '{ id } or { session }, with a non-empty string', typeof who)
}
