import {
  type Actor,
  actor,
  alwaysResume,
  type Forwarded,
  InvalidOptionError,
  is,
  type Protocol,
  requireOptions,
} from '@troupe/core'
import { withReads } from '@troupe/core/hooks/internal'
import { defined } from '@troupe/core/internal'
import { orRefuse } from '../relay.ts'
import { Copy } from './copy.ts'
import { NotPrimaryError } from './errors.ts'
import { Primary } from './primary.ts'
import {
  type Appended,
  type QueryableReplica,
  Replica,
  type ReplicaInner,
  type ReplicaStatus,
} from './replica-protocol.ts'
import { ReplicationLog } from './replication-log.ts'
import type { StateMachine } from './state-machine.ts'
import { checkStrategy, type ReplicationStrategy } from './strategy.ts'

export interface ReplicaOptions {
  /** How long a write may wait for its backups, in ms. Then it fails with NOT_REPLICATED. Default 2,000. */
  readonly timeoutMs?: number
  /** The delay before a backup is tried again after a failure, in ms. Default 200. */
  readonly retryMs?: number
  /**
   * The number of operations that are kept for a lost backup. If it returns further behind, it gets a snapshot.
   * Default 1,000.
   */
  readonly logLimit?: number
}

/** No healthy backup pauses for 2 s. A retry every 200 ms costs nothing. 1,000 entries cover a short disconnection. */
const DEFAULTS = { timeoutMs: 2_000, retryMs: 200, logLimit: 1_000 } as const

/**
 * Creates a replica of a state machine. It starts as a backup, and `appoint` makes one of several replicas the primary
 * of an epoch. The primary orders the writes, sends them to its backups, and applies those that enough of them have,
 * according to its strategy. Everything is in memory: a replica that stops loses its copy.
 *
 * The application decides who is primary, by a lease or an operator that gives out epochs. A primary steps down when
 * it finds a newer epoch. Its unacknowledged writes then fail with an unknown outcome. It is superseded by
 * `replicaGroup`, which fails over by itself.
 *
 * @param stateMachine makes a new, empty one; the same operations in the same order must lead to the same state. Its
 *   optional method `query` answers the message `query`, and must not change the state
 * @throws {InvalidOptionError | UnknownOptionError}
 */
export function replica<O, R, Q, A>(
  strategy: ReplicationStrategy,
  stateMachine: () => StateMachine<O, R> & { query(query: Q): A },
  options?: ReplicaOptions,
): Actor<QueryableReplica<O, R, Q, A>>
export function replica<O, R>(
  strategy: ReplicationStrategy,
  stateMachine: () => StateMachine<O, R>,
  options?: ReplicaOptions,
): Actor<Replica<O, R>>
export function replica(
  strategy: ReplicationStrategy,
  stateMachine: () => StateMachine<unknown, unknown> & { query?(query: unknown): unknown },
  options: ReplicaOptions = {},
): Actor<Replica<unknown, unknown>> {
  checkStrategy('replica', strategy)
  const optional = { timeoutMs: is.number(1), retryMs: is.number(1), logLimit: is.integer(1) }
  requireOptions('replica', options, {}, optional)
  const settings = { ...DEFAULTS, ...defined(options) }
  const token: Protocol<ReplicaInner> = { id: Replica.id }
  const definition = actor(
    token,
    (ctx) => {
      const machine = stateMachine()
      const copy = new Copy(ctx.self.path, machine, new ReplicationLog(settings.logLimit))
      let primary: Primary | null = null
      let vacantUpTo = 0
      const stepDown = (epoch: number): void => {
        copy.adopt(epoch)
        primary?.stepDown()
        // Drop unacknowledged entries. The next primary decides which of them remain.
        if (primary !== null) copy.forgetUnapplied()
        primary = null
      }
      const follow = (epoch: number, take: () => Appended): Appended | Forwarded => {
        if (epoch < copy.epoch || (primary !== null && epoch === copy.epoch)) return ctx.replyError(copy.stale(epoch))
        if (epoch > copy.epoch) stepDown(epoch)
        return take()
      }
      /** A message to itself may be from an earlier epoch, which had other backups. */
      const primaryOf = (epoch: number): Primary | null => (epoch === copy.epoch ? primary : null)
      const status = (): ReplicaStatus => ({
        role: primary === null ? 'backup' : 'primary',
        epoch: copy.epoch,
        position: copy.position,
        applied: copy.applied,
        ...(copy.standing && { standing: copy.standing }),
        ...(vacantUpTo > 0 && { vacantUpTo }),
        ...(primary && { backups: primary.followers.map((follower) => follower.status) }),
      })
      return {
        write: (operation) =>
          orRefuse(ctx, 'write', () => primary?.write(operation)) ??
          ctx.replyError(new NotPrimaryError(ctx.self.path, copy.epoch)),
        read: () => machine.snapshot(),
        query: (query) =>
          orRefuse(ctx, 'query', () => {
            if (typeof machine.query === 'function') return machine.query(query)
            throw new InvalidOptionError('replica', 'query', 'a method of the state machine', machine.query)
          }),
        $fence: (epoch) => {
          if (epoch <= copy.epoch) return ctx.replyError(copy.stale(epoch))
          stepDown(epoch)
          return status()
        },
        $vacant: (epoch) => {
          vacantUpTo = Math.max(vacantUpTo, epoch)
        },
        $lead: (view) => {
          const { epoch, backups } = view
          if (epoch !== copy.epoch || primary !== null) return void ctx.replyError(copy.stale(epoch))
          copy.lead(view)
          primary = new Primary(ctx, strategy, copy, backups, settings)
        },
        $append: (request) => follow(request.epoch, () => copy.append(request)),
        $install: (request) => follow(request.epoch, () => copy.install(request)),
        $part: (part) => follow(part.epoch, () => copy.receive(part)),
        $status: status,
        $answered: (answer) => {
          const { epoch, result } = answer
          if (primaryOf(epoch) !== null && 'kind' in result && result.kind === 'stale') stepDown(epoch)
          else primaryOf(epoch)?.answered(answer)
        },
        $tick: ({ epoch, index }) => primaryOf(epoch)?.followers[index]?.tick(),
        $ended: ({ epoch, index }) => primaryOf(epoch)?.followers[index]?.ended(),
        $flush: (epoch) => primaryOf(epoch)?.flush(),
        $encode: (epoch) => primaryOf(epoch)?.encodeMore(),
        $overdue: (sequence) => primary?.overdue(sequence),
      }
    },
    { supervise: alwaysResume },
  )
  return withReads(definition, ['read', 'query'])
}
