import { logRetry } from '@troupe/core/internal/operations'
import type { Lease } from './lease.ts'

/** The pauses before each check. The database may notice the end of a process a moment later than this node. */
const CHECKS_MS = [10, 100, 400] as const

/**
 * Ends the lease of a node early if this node cannot reach it, and the database has seen its connections end. Then its shards move
 * without the wait for the lease. A mistake only moves shards, because fences protect the data. Membership and singletons still wait.
 *
 * @param expired called after this node has ended a lease
 */
export function watchLostNodes(lease: Lease, expired: () => void): void {
  const { system, peers, breakers } = lease
  const isSuspect = (uid: string): boolean =>
    lease.phase === 'running' &&
    (peers.census.live.get(uid)?.offers.length ?? 0) > 0 &&
    system.peers.every((peer) => peer.uid !== uid)
  const check = async (uid: string): Promise<void> => {
    if (!isSuspect(uid)) return
    if (await breakers.callUnguarded('expireIfDisconnected', (database) => database.expireIfDisconnected!(uid)))
      expired()
  }
  system.events.subscribe((event) => {
    if (event.type !== 'peer-lost' && event.type !== 'member-unreachable') return
    const { uid } = event.type === 'peer-lost' ? event.peer : event.member
    if (!isSuspect(uid) || breakers.refusal !== null || breakers.unguarded.expireIfDisconnected === undefined) return
    const checkAfter = ([delayMs, ...later]: readonly number[]): void => {
      if (delayMs === undefined) return
      system.after(delayMs, () => {
        check(uid)
          .then(() => checkAfter(later))
          .catch((error) =>
            logRetry(system, error, { what: 'cannot check the connections of a lost node', isExpected: true }),
          )
      })
    }
    checkAfter(CHECKS_MS)
  })
}
