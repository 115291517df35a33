/** Named locks with leases and fencing tokens, as one replicated actor. */
import { protocol } from 'troupe'
import { query, replicated } from 'troupe/strategies/replication'

export interface Lease {
  readonly owner: string
  /** Rises with each new holder. A resource rejects tokens below the highest that it has seen. */
  readonly token: number
  /** By the clock of the primary, in ms since 1970. */
  readonly untilMs: number
}

export interface Locks {
  /** Returns null while another owner holds the lock. Its holder extends the lease, and keeps the token. */
  acquire: (request: { lock: string; owner: string; ttlMs: number }) => Lease | null
  /** Returns false if the lease has already ended. */
  release: (request: { lock: string; token: number }) => boolean
  holderOf: (lock: string) => Lease | null
}
export const Locks = protocol<Locks>('locks')

export const locks = replicated(Locks, (ctx) => {
  const state = ctx.state({ leases: new Map<string, Lease>(), lastToken: 0 })
  // A lease needs no timer: each request compares its end with the group's time.
  const holderOf = (lock: string): Lease | null => {
    const lease = state.leases.get(lock)
    return lease !== undefined && ctx.clock.wall() < lease.untilMs ? lease : null
  }
  return {
    acquire({ lock, owner, ttlMs }) {
      if (!Number.isFinite(ttlMs) || ttlMs <= 0)
        return ctx.replyError(new RangeError('ttlMs must be a positive number'))
      const held = holderOf(lock)
      if (held !== null && held.owner !== owner) return null
      const lease = { owner, token: held?.token ?? ++state.lastToken, untilMs: ctx.clock.wall() + ttlMs }
      state.leases.set(lock, lease)
      return lease
    },
    release: ({ lock, token }) => holderOf(lock)?.token === token && state.leases.delete(lock),
    holderOf: query(holderOf),
  }
})
