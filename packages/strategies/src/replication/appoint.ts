import { type AnyRef, type AskError, checkOptions, InvalidOptionError, is, type Ref } from '@troupe/core'
import { nodeOf, withLag } from '@troupe/core/internal'
import { refusalOf } from '../relay.ts'
import { NotAppointedError } from './errors.ts'
import type { QueryableReplica, Replica, ReplicaInner, ReplicaStatus } from './replica-protocol.ts'
import { comparePositions, START } from './replication-log.ts'
import { type Group, isSameHistory } from './standing.ts'

export interface AppointOptions {
  /**
   * The number of replicas that must answer. Default 1. One of them has every acknowledged write if this is the number
   * of replicas minus the backups that must have a write: with `PrimaryBackup`, two of three.
   *
   * A replica without the group's data does not count while a missing replica may have that data.
   */
  readonly minimum?: number
  /**
   * The number of replicas, reachable or not. Set it if the list can be incomplete, like that of `findAll`, and to
   * shrink a group. Default: the length of the list, or the size that the replicas remember if that is greater.
   */
  readonly size?: number
  /** The longest time for an answer of a replica, in ms. Default 1,000, and more on a slow link. */
  readonly timeoutMs?: number
}

export interface Appointment<O, R, P = Replica<O, R>> {
  readonly primary: Ref<P>
  /** The other replicas that answered. They are the backups of the new primary. */
  readonly backups: readonly Ref<P>[]
}

/**
 * Appoints the most advanced replica as the primary of an epoch, with the others that answer as its backups. All of
 * them adopt the epoch first, and then reject messages of earlier primaries.
 *
 * @param epoch an integer greater than all earlier ones, for example the epoch of a lease
 * @throws {NotAppointedError} when too few replicas with the data answer. A replica that has already adopted this epoch
 *   or a greater one does not answer. The old primary keeps serving, unless a replica is lost during the call
 */
export function appoint<O, R, Q, A>(
  replicas: readonly Ref<QueryableReplica<O, R, Q, A>>[],
  epoch: number,
  options?: AppointOptions,
): Promise<Appointment<O, R, QueryableReplica<O, R, Q, A>>>
export function appoint<O, R>(
  replicas: readonly Ref<Replica<O, R>>[],
  epoch: number,
  options?: AppointOptions,
): Promise<Appointment<O, R>>
export async function appoint(
  replicas: readonly Vote['ref'][],
  epoch: number,
  options: AppointOptions = {},
): Promise<Appointment<never, unknown>> {
  checkOptions('appoint', options, { minimum: is.integer(1), size: is.integer(1), timeoutMs: is.number(1) })
  // No later epoch could follow it.
  if (!Number.isFinite(Number(epoch))) throw new InvalidOptionError('appoint', 'epoch', 'a finite number', epoch)
  const inTime = (ref: AnyRef) => ({ timeoutMs: options.timeoutMs ?? withLag(ref, 1_000) })
  const fence = (ref: Vote['ref']): Promise<ReplicaStatus> => ref.ask('$fence', epoch, inTime(ref))
  // A fence deposes the primary, so a trial without one comes first. A replica that has reached the epoch only refuses it.
  const trial = await poll(replicas, async (ref) => {
    const status = await ref.ask('$status', undefined, inTime(ref))
    return status.epoch < epoch ? status : fence(ref)
  })
  if (!isFirst(epoch, trial.votes, trial.absences)) elect(epoch, trial.votes, trial.absences, options)
  // A slow primary must step down too, but is not awaited twice.
  void Promise.allSettled(trial.absences.map(({ ref }) => fence(ref)))
  const answering = replicas.filter((ref) => trial.votes.some((vote) => vote.ref === ref))
  const { votes, absences } = await poll(answering, fence)
  absences.push(...trial.absences)
  if (votes.length < (options.minimum ?? 1) && isFirst(epoch, votes, absences)) {
    // Only this call knows that its epoch stays without a primary. Slow replicas are told too, but not awaited.
    const report = ({ ref }: Vote | Absence) => (ref as Ref<ReplicaInner>).ask('$vacant', epoch, inTime(ref))
    void Promise.allSettled(absences.map(report))
    await Promise.allSettled(votes.map(report))
  }
  const { winner, group } = elect(epoch, votes, absences, options)
  const primary = winner.ref
  const backups = votes.slice(1).map(({ ref }) => ref)
  // The primary sends the same probe. This one also makes a member of a backup that the primary never reaches.
  const probe = { epoch, previous: winner.position, entries: [], group }
  const joins = Promise.allSettled(backups.map((ref) => ref.ask('$append', probe, inTime(ref))))
  await primary.ask('$lead', { epoch, backups, group }, inTime(primary))
  await joins
  return { primary, backups }
}

interface Vote extends ReplicaStatus {
  readonly ref: Ref<Replica<never, unknown>>
}

interface Absence {
  readonly ref: Vote['ref']
  readonly error: AskError
}

async function poll(
  replicas: readonly Vote['ref'][],
  ask: (ref: Vote['ref']) => Promise<ReplicaStatus>,
): Promise<{ readonly votes: Vote[]; readonly absences: Absence[] }> {
  const answers = await Promise.all(
    replicas.map((ref) =>
      ask(ref).then(
        (status): Vote => ({ ...status, ref }),
        (error): Absence => ({ ref, error }),
      ),
    ),
  )
  const votes = answers.filter((answer) => 'position' in answer).sort(mostAdvancedFirst)
  return { votes, absences: answers.filter((answer) => 'error' in answer) }
}

/** Checks that the first vote may win. @throws {NotAppointedError} */
function elect(
  epoch: number,
  votes: readonly Vote[],
  absences: readonly Absence[],
  options: AppointOptions,
): { readonly winner: Vote; readonly group: Group } {
  const { minimum = 1 } = options
  const stale = absences.find(isStale)
  const refusal = (count: number, ...reasons: string[]): NotAppointedError => {
    const why = [...reasons, ...absences.map(({ error }) => String(error))].join('; ')
    // With this cause, a singleton gets a higher token.
    return new NotAppointedError(epoch, count, minimum, why, stale && { cause: stale.error })
  }
  const [winner] = votes
  if (winner === undefined || votes.length < minimum) throw refusal(votes.length)
  if (options.size !== undefined && votes.length > options.size) {
    // Two parts of such a group could each reach the minimum.
    throw refusal(
      votes.length,
      `${votes.length} replicas answered, but size is ${options.size}; stop the others, or raise size and minimum`,
    )
  }
  const conflicting = votes.find((vote) => hasWrites(vote) && !isSameHistory(vote.standing, winner.standing))
  if (conflicting !== undefined) {
    const wayOut = 'restart the replicas whose writes you give up'
    throw refusal(votes.length, `${winner.ref} and ${conflicting.ref} have writes of unrelated histories; ${wayOut}`)
  }

  const silent = absences.filter((absence) => !hasStopped(absence, votes))
  const size =
    options.size ?? Math.max(votes.length + silent.length, ...votes.map(({ standing }) => standing?.size ?? 0))
  const isNoneMissing = silent.length === 0 && votes.length + absences.length >= size
  // No epoch lies in between, in which the missing replicas could have acknowledged writes on their own.
  const isSuccessor = stale === undefined && votes.some((vote) => hasLed(vote, epoch - 1))
  const uncounted = votes.filter((vote) => !countsFor(vote, winner))
  const count = votes.length - uncounted.length
  if (count < minimum && !isNoneMissing && !isSuccessor && !isFirst(epoch, votes, absences)) {
    throw refusal(
      count,
      `not counted, because they lack data that a missing replica may have: ${uncounted.map(({ ref }) => ref).join(', ')}`,
      `wait for all ${size} replicas, or give up the missing ones and their writes: leave them out, and pass size: ${votes.length}`,
    )
  }
  const origin = winner.standing?.origin ?? (hasWrites(winner) ? null : winner.ref.id)
  return { winner, group: { origin, size, floor: winner.standing?.floor ?? START } }
}

/** Whether no earlier epoch has had a primary, so that no replica can have data. */
function isFirst(epoch: number, votes: readonly Vote[], absences: readonly Absence[]): boolean {
  if (absences.some(isStale) || votes.some((vote) => vote.standing !== undefined || hasWrites(vote))) return false
  return epoch === 1 || votes.some(({ vacantUpTo }) => vacantUpTo === epoch - 1)
}

function isStale({ error }: Absence): boolean {
  return refusalOf(error) === 'STALE_EPOCH'
}

function mostAdvancedFirst(a: Vote, b: Vote): number {
  const order = comparePositions(b.position, a.position)
  if (order !== 0 || hasWrites(a)) return order
  // Before the first write, only the standing tells a member from a newcomer.
  return (b.standing?.epoch ?? 0) - (a.standing?.epoch ?? 0)
}

/** Whether the winner has every write that this replica may have acknowledged, also before a restart. */
function countsFor(vote: Vote, winner: Vote): boolean {
  const { standing } = vote
  // Replicas of 0.2.0 have writes without a standing.
  if (standing === undefined) return hasWrites(vote)
  return isSameHistory(standing, winner.standing) && comparePositions(winner.position, standing.floor) >= 0
}

function hasWrites({ position }: Vote): boolean {
  return position.sequence > 0
}

function hasLed({ standing }: Vote, epoch: number): boolean {
  return standing?.epoch === epoch && standing.hasLed
}

/** Whether a replica's data is certainly gone. A node that is down may only be partitioned, unless another has its address. */
function hasStopped({ ref, error }: Absence, votes: readonly Vote[]): boolean {
  if (['stale-ref', 'not-found', 'stopping', 'stopped'].includes(error.reason)) return true
  const isReplaced = votes.some((vote) => vote.ref.address === ref.address && nodeOf(vote.ref) !== nodeOf(ref))
  return error.reason === 'node-down' && isReplaced
}
