import { type ActorSystem, type AnyRef, actor, alwaysResume, InvalidOptionError, type Ref } from '@troupe/core'
import { neverRefused } from '@troupe/core/internal/kernel'
import { networkOf } from '@troupe/core/internal/network'
import { checkSystem, internalsOf, joinOnce, statusParts } from '@troupe/core/internal/operations'
import { clusterClockOf } from '../time/cluster-clock.ts'
import { frontOf, type ReplicaGroup } from './front.ts'
import { Host } from './host.ts'
import { offerGroup } from './operations/replica-groups.ts'
import { GROUP_NAME, type ReplicaGroupOptions, type Settings, settingsOf } from './options.ts'
import { actorProgram } from './programs/actor-machine.ts'
import type { Program } from './programs/program.ts'
import { isReplicated, type Replicated, type ReplicatedStatus } from './programs/replicated.ts'
import { type GroupMachine, machineProgram, type UserMachine, type VersionedMachine } from './programs/state-machine.ts'
import { VERSION_CHECKS, type VersionOptions } from './programs/versions.ts'
import { type ReplicatedRef, refWithIds } from './replicated-ref.ts'
import { hostProtocol } from './roster.ts'
import type { Route } from './route.ts'
import { restartWarningOf } from './status.ts'

/**
 * Replicates an actor. Call it on every node. The group starts with a majority of its replicas, elects a primary, and replaces lost
 * replicas. Readiness and a graceful stop of the node wait until the state is safe.
 *
 * ```ts
 * const sales: Ref<Office> = replicaGroup(system, office, { strategy: new PrimaryBackup(), disk })
 * await sales.ask('sell', { seat: 'a1', guest: 'ada' })
 * ```
 * @param definition made by `replicated`. The id of its protocol names the group
 * @returns a ref that reaches the primary. While there is none, requests wait until their timeout
 * @throws {InvalidOptionError | UnknownOptionError}
 * @throws {NotSerializableError} when the initial state is not plain data
 * @throws {NameTakenError} when this node has called it with that name before
 */
export function replicaGroup<P>(
  system: ActorSystem,
  definition: Replicated<P>,
  options?: ReplicaGroupOptions,
): ReplicatedRef<P & ReplicatedStatus>
/** Replicates an actor under a name of its own, so that one definition can have several groups. */
export function replicaGroup<P>(
  system: ActorSystem,
  name: string,
  definition: Replicated<P>,
  options?: ReplicaGroupOptions,
): ReplicatedRef<P & ReplicatedStatus>
/** Replicates a state machine whose code may change under traffic. Its `migrate` and `downgrade` convert snapshots. */
export function replicaGroup<O, R, Q = void, A = never>(
  system: ActorSystem,
  name: string,
  machine: () => VersionedMachine<O, R, Q, A>,
  options: ReplicaGroupOptions & VersionOptions<unknown> & { readonly version: number },
): Ref<ReplicaGroup<O, R, Q, A>>
/**
 * Replicates a state machine.
 *
 * ```ts
 * const board = replicaGroup(system, 'board', leaderboard, { strategy: new PrimaryBackup(), disk })
 * await board.ask('write', { player: 'ada', points: 30 })
 * ```
 * @param name the same on all nodes: 1 to 32 letters, digits, `_` and `-`
 * @param machine makes a new, empty state machine. The same operations in the same order must lead to the same state
 * @returns a ref that reaches the primary. While there is none, requests wait until their timeout
 * @throws {InvalidOptionError | UnknownOptionError}
 * @throws {NotSerializableError} when the snapshot of a new machine is not plain data
 * @throws {NameTakenError} when this node has called it with that name before
 */
export function replicaGroup<O, R, Q = void, A = never>(
  system: ActorSystem,
  name: string,
  machine: () => GroupMachine<O, R, Q, A>,
  options?: ReplicaGroupOptions,
): Ref<ReplicaGroup<O, R, Q, A>>
export function replicaGroup(system: ActorSystem, ...rest: unknown[]): AnyRef {
  checkSystem('replicaGroup', system)
  const named = isReplicated(rest[0]) ? [nameOf(rest[0]), ...rest] : rest
  const [name, code, options = {}] = named as [string, Code, AnyOptions?]
  if (networkOf(system).isOutsider) {
    const expected =
      'a node that listens, so give its transport a port; for a client, register the ref of the group on a node, and expose it'
    throw new InvalidOptionError('replicaGroup', 'system', expected, system.name)
  }
  const settings = settingsOf(system, name, () => programOf(system, name, code, options), options)
  const warning = restartWarningOf(settings)
  if (warning !== null) system.log.warn(warning)
  const front = joinOnce(system, `replica group ${name}`, () => join(system, settings))
  return isReplicated(code) ? refWithIds(front) : front
}

type Code = Replicated<unknown> | (() => UserMachine)
type AnyOptions = ReplicaGroupOptions & VersionOptions<unknown>

function programOf(system: ActorSystem, name: string, code: Code, options: AnyOptions): Program {
  if (!isReplicated(code)) return machineProgram(code, name, options)
  const misplaced = Object.entries(options).find(([option, value]) => option in VERSION_CHECKS && value !== undefined)
  if (misplaced === undefined) return actorProgram(code, name, clusterClockOf(system), system.log)
  throw new InvalidOptionError(
    'replicaGroup',
    misplaced[0],
    'passed to ctx.state of the replicated actor',
    misplaced[1],
  )
}

function nameOf({ id }: Replicated<unknown>): string {
  if (GROUP_NAME.test(id)) return id
  const expected =
    'passed before the definition, because the id of its protocol is not 1 to 32 characters of A-Z, a-z, 0-9, _ and -'
  throw new InvalidOptionError('replicaGroup', 'name', expected, id)
}

function join(system: ActorSystem, settings: Settings): AnyRef {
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
  let route: Route = { history: null, conflict: null, fullDisks: null, primary: null, local: null, status }
  const onRoute = (next: Route): void => {
    const isSame = next.history === route.history && next.conflict === route.conflict && next.primary === route.primary
    if (!isSame) front.tell('$routed')
    route = next
  }
  const hosting = actor(hostProtocol(name), (ctx) => new Host(ctx, system, settings, onRoute).handlers)
  const host = system.spawn(neverRefused(hosting), { name: `replicas-${name}`, supervise: alwaysResume })
  const front = system.spawn(
    frontOf(settings, () => route),
    { name: `to-replicas-${name}`, supervise: alwaysResume },
  )

  offerGroup(system, settings, host)
  const internals = internalsOf(system)
  // A member that is marked as down then rejoins with its replica, instead of stopping.
  if (holdsCopies) networkOf(system).declareStore(true)
  const timeoutMs = Number.POSITIVE_INFINITY
  internals.stopPhases.addOwn('tells', `tells to replica group ${name}`, () =>
    front.ask('$flush', undefined, { timeoutMs }),
  )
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
