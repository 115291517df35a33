import {
  type Actor,
  type ActorSystem,
  actor,
  alwaysResume,
  type Forwarded,
  InvalidOptionError,
  protocol,
  type Ref,
} from '@troupe/core'
import { checkSystem, internalsOf, joinOnce, neverRefused, statusParts } from '@troupe/core/internal'
import { type RaftClient, raftClient } from '../consensus/raft/client.ts'
import { GroupConflictError } from './errors.ts'
import { Host, hostProtocol, type Route } from './host.ts'
import { type AnyMachine, type GroupMachine, type ReplicaGroupOptions, type Settings, settingsOf } from './options.ts'
import type { ReplicaGroupStatus } from './status.ts'
import { protocolOf } from './view.ts'

/** The messages of a replica group. `O` is an operation, `R` its result, `Q` a query and `A` its answer. All are plain data. */
export interface ReplicaGroup<O, R, Q, A> {
  /** Applies an operation once, also through a failover. After a timeout it may have been applied, or may be later. */
  write: (operation: O) => R
  /** Answers from the primary's state, which has every acknowledged write that the strategy has not lost. */
  query: (query: Q) => A
  status: () => ReplicaGroupStatus
}

type AnyReplicaGroup = ReplicaGroup<unknown, unknown, unknown, unknown>
type Front = AnyReplicaGroup & { $routed: () => void }

/**
 * Replicates a state machine. Call it on every node. The group starts with a majority of its replicas, elects a primary, and replaces
 * lost replicas. Readiness and a graceful stop of the node wait until the state is safe.
 *
 * ```ts
 * const board = replicaGroup(system, 'board', leaderboard, { strategy: new PrimaryBackup() })
 * await board.ask('write', { player: 'ada', points: 30 })
 * ```
 * @param name the same on all nodes: 1 to 32 letters, digits, `_` and `-`
 * @param machine makes a new, empty state machine. The same operations in the same order must lead to the same state
 * @returns a ref that reaches the primary. While there is none, requests wait until their timeout
 * @throws {InvalidOptionError | UnknownOptionError}
 * @throws {NameTakenError} when this node has called it with that name before
 */
export function replicaGroup<O, R, Q = void, A = never>(
  system: ActorSystem,
  name: string,
  machine: () => GroupMachine<O, R, Q, A>,
  options?: ReplicaGroupOptions,
): Ref<ReplicaGroup<O, R, Q, A>>
export function replicaGroup(
  system: ActorSystem,
  name: string,
  machine: () => AnyMachine,
  options: ReplicaGroupOptions = {},
): Ref<AnyReplicaGroup> {
  checkSystem('replicaGroup', system)
  const settings = settingsOf(name, machine, options)
  if (internalsOf(system).isOutsider) {
    const expected = 'a node that listens; for a client, register the ref of the group on a node, and expose it'
    throw new InvalidOptionError('replicaGroup', 'system', expected, system.name)
  }
  return joinOnce(system, `replica group ${name}`, () => join(system, settings))
}

function join(system: ActorSystem, settings: Settings): Ref<AnyReplicaGroup> {
  const { name, terms, holdsCopies } = settings
  const problem = `replica group "${name}" is starting`
  const status = {
    strategy: terms.strategy,
    copies: terms.copies,
    primary: null,
    replicas: [],
    problem,
    whyNotReady: problem,
  }
  let route: Route = { history: null, conflict: null, status }
  const onRoute = (next: Route): void => {
    if (next.history !== route.history || next.conflict !== route.conflict) front.tell('$routed')
    route = next
  }
  const hosting = actor(hostProtocol(name), (ctx) => new Host(ctx, system, settings, onRoute).handlers)
  const host = system.spawn(neverRefused(hosting), { name: `replicas-${name}`, supervise: alwaysResume })
  const front = system.spawn(
    frontOf(name, () => route),
    { name: `to-replicas-${name}`, supervise: alwaysResume },
  )

  const internals = internalsOf(system)
  // A member that is marked as down then rejoins with its replica, instead of stopping.
  if (holdsCopies) internals.declareStore(true)
  const timeoutMs = Number.POSITIVE_INFINITY
  internals.stopPhases.addOwn(
    'shards',
    `replica group ${name}`,
    () => host.ask('$leave', undefined, { timeoutMs }),
    timeoutMs,
  )
  system
    .extension(statusParts)
    .add({ kind: 'replicas', name, read: () => route.status, whyNotReady: () => route.status.whyNotReady })
  return front
}

/** Passes requests to the client of the current history, and holds them while there is none. */
function frontOf(name: string, routeNow: () => Route): Actor<Front> {
  return actor(
    protocol<Front>('replica-group'),
    (ctx) => {
      let client: {
        readonly history: string
        readonly ref: Ref<RaftClient<unknown, unknown, unknown, unknown>>
      } | null = null
      /** Changes with `$routed`, so that no request overtakes the stashed ones. */
      let route = routeNow()
      const pass = (message: 'write' | 'read', payload: unknown): Forwarded => {
        const { history, conflict } = route
        if (conflict !== null) return ctx.replyError(new GroupConflictError(conflict))
        if (history === null) return ctx.stash()
        if (client?.history !== history) {
          if (client !== null) ctx.stop(client.ref)
          client = { history, ref: ctx.spawn(raftClient(protocolOf(name, history))) }
        }
        return ctx.forward(client.ref, message, payload)
      }
      return {
        write: (operation) => pass('write', operation),
        query: (query) => pass('read', query),
        status: () => routeNow().status,
        $routed: () => {
          route = routeNow()
          ctx.unstash()
        },
      }
    },
    { stashCapacity: 100_000 },
  )
}
