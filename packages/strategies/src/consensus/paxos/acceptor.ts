import { type Actor, actor, alwaysResume, InvalidOptionError, type Protocol, protocol } from '@troupe/core'
import { checkOptions, is } from '@troupe/core/internal/kernel'
import { needingStorage } from '../../durability.ts'
import { answerLater } from '../../relay.ts'
import { type EntryStorage, KeptEntries, unlessEntriesAreWrong } from '../../replication/kept-entries.ts'
import { compareStamps } from '../../replication/register-entry.ts'
import { type Accepted, type Ballot, NOTHING } from './proposal.ts'

/**
 * The messages of an acceptor, which votes on the value of each key. Each answer includes its id, so that it counts
 * only once for a majority.
 */
export interface PaxosAcceptor {
  /** Returns the last accepted value. This makes no promise. */
  read: (key: string) => AcceptorReading
  /** Returns when the promise is saved. */
  prepare: (request: Prepare) => AcceptorReading & AcceptorVerdict
  /** Returns when the value is saved, together with the promise for `next`. */
  accept: (request: Accept) => AcceptorVerdict
}

export interface Prepare {
  readonly key: string
  readonly ballot: Ballot
}

export interface Accept {
  readonly key: string
  readonly accepted: Accepted
  readonly next: Ballot
}

export interface AcceptorReading {
  readonly replica: string
  readonly accepted: Accepted
}

export interface AcceptorVerdict {
  readonly replica: string
  /** The higher ballot that it has promised, if it rejects the request for that reason. */
  readonly refused: Ballot | null
}

export const PaxosAcceptor: Protocol<PaxosAcceptor> = protocol<PaxosAcceptor>('paxos-acceptor')

/** The storage of the promises and the accepted values. */
export type AcceptorStorage = EntryStorage<AcceptorEntry>

export interface PaxosAcceptorOptions {
  /** The permanent id of this acceptor, across restarts and moves. Default: the address and path of the actor. */
  readonly id?: string
  /** `diskEntries(nodeDisk(folder), id)`. Without it or `inMemory`, `spawn` throws, except on virtual time. */
  readonly storage?: AcceptorStorage
  /** Keeps the entries in memory on purpose. After a restart, such an acceptor must not return, not even under a new id. Default false. */
  readonly inMemory?: boolean
}

/** Creates an acceptor. It keeps one entry for each key that was ever changed, including deleted ones. */
export function paxosAcceptor(options: PaxosAcceptorOptions = {}): Actor<PaxosAcceptor> {
  checkOptions('paxosAcceptor', options, { id: is.string, storage: is.object, inMemory: is.boolean })
  const definition = actor(
    PaxosAcceptor,
    (ctx) => {
      const replica = options.id ?? `${ctx.self.address}${ctx.self.path}`
      const kept = new KeptEntries(ctx, options.storage ?? null)
      /** Saves the entry that `decide` returns, and rejects the request if that is null. */
      const take = async (key: string, decide: (known: AcceptorEntry) => AcceptorEntry | null) => {
        let accepted = NOTHING
        let refused: Ballot | null = null
        await kept.change(key, (known = UNTOUCHED) => {
          const next = decide(known)
          accepted = known.accepted
          if (next === null) refused = known.promised
          return next
        })
        return { replica, refused, accepted }
      }
      const takeBallot = async ({ key, ballot }: Prepare): Promise<AcceptorReading & AcceptorVerdict> => {
        checkBallots(ballot)
        return take(key, (known) => promise(known, ballot))
      }
      const takeValue = async ({ key, accepted, next }: Accept): Promise<AcceptorVerdict> => {
        checkBallots(accepted.ballot, next)
        const { refused } = await take(key, (known) => accept(known, accepted, next))
        return { replica, refused }
      }
      return {
        read: (key) => kept.look((entries) => ({ replica, accepted: entries.get(key)?.accepted ?? NOTHING })),
        prepare: (request) => answerLater(ctx, takeBallot(request)),
        accept: (request) => answerLater(ctx, takeValue(request)),
      }
    },
    { supervise: options.storage === undefined ? alwaysResume : unlessEntriesAreWrong },
  )
  return needingStorage(definition, 'paxosAcceptor', options, 'diskEntries(nodeDisk(folder), id)')
}

/** Rejects malformed ballots. After a promise for one like NaN, any other ballot would be accepted. */
function checkBallots(...ballots: readonly Ballot[]): void {
  for (const ballot of ballots)
    if (!Number.isSafeInteger(ballot.counter) || typeof ballot.writer !== 'string')
      throw new InvalidOptionError('acceptor', 'ballot', 'a ballot with a number and a proposer', ballot)
}

/** The durable state of an acceptor for one key. */
export interface AcceptorEntry {
  /** It rejects all lower ballots. */
  readonly promised: Ballot
  readonly accepted: Accepted
}

export const UNTOUCHED: AcceptorEntry = { promised: NOTHING.ballot, accepted: NOTHING }

/**
 * Phase 1: promises to reject all ballots below this one.
 *
 * @returns null when a higher one is promised
 * @see Lamport 2001, "Paxos Made Simple", §2.2
 */
export function promise(known: AcceptorEntry, ballot: Ballot): AcceptorEntry | null {
  return compareStamps(ballot, known.promised) < 0 ? null : { promised: ballot, accepted: known.accepted }
}

/**
 * Phase 2: accepts a value unless a higher ballot is promised. It also makes the promise for `next`, so that its
 * proposer can skip phase 1.
 *
 * @returns null when the value is rejected
 * @see Rystsov 2018, "CASPaxos", §2.2.1, one-round trip optimization
 */
export function accept(known: AcceptorEntry, accepted: Accepted, next: Ballot): AcceptorEntry | null {
  // A reader may have sent the value already. Then only the promise is new.
  const isKnown = compareStamps(accepted.ballot, known.accepted.ballot) === 0
  if (!isKnown && compareStamps(accepted.ballot, known.promised) < 0) return null
  const promised = compareStamps(next, known.promised) < 0 ? known.promised : next
  return { promised, accepted }
}
