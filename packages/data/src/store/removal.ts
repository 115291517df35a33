import { type ActorSystem, type AskOptions, InvalidOptionError, TroupeError } from '@troupe/core'
import { nodeOf } from '@troupe/core/internal/kernel'
import { type GroupActions, storeActions } from '@troupe/core/internal/operations'
import { Witness } from '../embedded/folder/witness.ts'
import type { EngineNode } from '../engine/node/engine-node.ts'
import type { JoinedKeyspace } from '../local/local-data.ts'
import { KeyspaceUnavailableError, mapChanged, notInitialized } from '../rows/errors.ts'
import { type Group, groupsOf, isVoter, nodesOf } from '../shards/shard-map.ts'
import type { KeyspaceStatus } from '../shards/status.ts'
import { sleep } from '../time/sleep.ts'

export interface RemoveOptions extends AskOptions {
  /** Removes the node even if fewer nodes than `copies` remain, or if it has data that its program does not use. Default false. */
  readonly force?: boolean
  /** The timeout for all moves, which continue after it. Default 10 min. */
  readonly timeoutMs?: number
}

/** A node that is being removed from one keyspace. */
export interface Removal {
  readonly keyspace: JoinedKeyspace
  readonly status: KeyspaceStatus
  /** Its id in that keyspace. */
  readonly node: string
}

const POLL_MS = 100

/** Checks all keyspaces, then moves the replicas of a node to other nodes, and waits until it has none. @param name for errors */
export async function removeNode(
  system: ActorSystem,
  name: string,
  removals: readonly Removal[],
  { force = false, timeoutMs = 600_000, ...options }: RemoveOptions,
): Promise<void> {
  for (const removal of removals) check(name, removal, force)
  if (!force) await checkUnjoined(system, name, removals)
  const untilMs = system.clock.now() + timeoutMs
  const remove = async ({ keyspace: { host, map }, node, status }: Removal): Promise<void> => {
    await mapChanged(host.ask('drain', { node, isDraining: true }, options))
    for (let latest = map(); latest === null || nodesOf(latest).has(node); latest = map()) {
      options.signal?.throwIfAborted()
      if (system.clock.now() >= untilMs) {
        const what = `${name} still has replicas after ${timeoutMs} ms, and rebalancing continues`
        throw new KeyspaceUnavailableError(
          'unknown',
          `${what}; "moves" in status() shows what each move is waiting for`,
        )
      }
      await sleep(system, POLL_MS)
    }
    // A running node stays drained until it has stopped. An offline node is forgotten.
    const isAway = status.nodes.some(({ id, uid }) => id === node && uid === null)
    if (isAway) await mapChanged(host.ask('drain', { node, isDraining: false }, options))
  }
  await Promise.all(removals.map(remove))
}

/** A node that was replaced while it was offline, and that the status of a keyspace no longer lists. */
export interface DepartedNode {
  readonly keyspace: JoinedKeyspace
  readonly id: string
  readonly name: string
}

export function departedFrom(
  keyspaces: ReadonlyMap<string, JoinedKeyspace>,
  statuses: ReadonlyMap<string, KeyspaceStatus>,
): readonly DepartedNode[] {
  return [...keyspaces].flatMap(([key, keyspace]) => {
    const departed = (keyspace.map()?.departed ?? []).map(([id, name]) => ({ keyspace, id, name }))
    return departed.filter(({ id }) => statuses.get(key)?.nodes.every((node) => node.id !== id))
  })
}

/** Drains a node of a store with an engine, and waits until it runs no shard. @param name for errors */
export async function removeEngineNode(
  engine: EngineNode,
  name: string,
  node: string,
  { timeoutMs = 600_000, signal, force }: RemoveOptions,
): Promise<void> {
  if (force === true)
    throw new InvalidOptionError(
      'remove',
      'force',
      'omitted when the store uses an engine, because an engine keeps no replicas',
      force,
    )
  const { system, clock } = engine.lease
  const spaces = [...engine.spaces.values()]
  const holding = (): readonly KeyspaceStatus[] =>
    spaces
      .map((space) => space.status())
      .filter(({ nodes }) => nodes.some(({ id, copies }) => id === node && copies > 0))
  const hasSuccessor = ({ nodes }: KeyspaceStatus): boolean =>
    nodes.some(({ id, holdsCopies, isDraining }) => id !== node && holdsCopies && !isDraining)
  if (!holding().every(hasSuccessor)) {
    const expected = 'a node that is safe to remove, but no other node can run its entities; add a node first'
    throw new InvalidOptionError('remove', 'node', expected, name)
  }
  const untilMs = clock.now() + timeoutMs
  for (const space of spaces)
    if (space.status().nodes.some(({ id }) => id === node)) await engine.drain(space, node, true)
  while (holding().length > 0) {
    signal?.throwIfAborted()
    if (clock.now() >= untilMs)
      throw new KeyspaceUnavailableError(
        'unknown',
        `${name} is still running shards after ${timeoutMs} ms; see status()`,
      )
    await sleep(system, POLL_MS)
  }
}

/** @throws {InvalidOptionError | KeyspaceUnavailableError} unless the other nodes can take the replicas */
function check(name: string, { keyspace, status, node }: Removal, force: boolean): void {
  const map = keyspace.map()
  const { name: keyspaceName, replicate } = keyspace.options
  if (map === null) throw notInitialized(keyspace.options)
  if (!nodesOf(map).has(node)) return
  const present = status.nodes.filter(({ holdsCopies }) => holdsCopies)
  const isStuck = ({ number, copies }: Group): boolean => {
    const voters = copies.filter(isVoter)
    const left = voters.filter((copy) => present.some(({ id }) => id === copy.node)).length
    const needed = (number === 0 ? undefined : replicate.neededCopies) ?? Math.floor(voters.length / 2) + 1
    return left < Math.min(needed, voters.length)
  }
  if (groupsOf(map).some(isStuck)) {
    const what = `${name} cannot be removed, because shards of "${keyspaceName}" have no quorum`
    throw new KeyspaceUnavailableError('not-sent', `${what}; start the offline nodes, or use "troupe recover"`)
  }
  const left = present.filter(({ id, isDraining }) => id !== node && !isDraining).length
  if (left >= (force ? 1 : map.terms.copies)) return
  const advice = left === 0 ? 'add a node first' : 'add a node first, lower "copies", or set "force"'
  const expected =
    `a node that is safe to remove, but "${keyspaceName}" needs ${map.terms.copies} replicas of each row and ` +
    `only ${left} of its nodes would be left; ${advice}`
  throw new InvalidOptionError('remove', 'node', expected, name)
}

/** After a rollback a node may have the only replicas of a keyspace that no node has joined. @throws {InvalidOptionError} */
async function checkUnjoined(system: ActorSystem, name: string, [removal]: readonly Removal[]): Promise<void> {
  const uid = removal?.status.nodes.find(({ id }) => id === removal.node)?.uid
  const witness = system.findAll(Witness).find((ref) => nodeOf(ref) === uid)
  const unjoined = (await witness?.ask('unjoined')) ?? []
  if (unjoined.length === 0) return
  const what =
    `its folder contains replicas of ${unjoined.map((one) => `"${one}"`).join(', ')}, which its program has ` +
    'not joined'
  const advice = 'deploy a program that joins them, or set "force" to discard them'
  throw new InvalidOptionError('remove', 'node', `a node that is safe to remove, but ${what}; ${advice}`, name)
}

interface NodeAction {
  /** The name or id that the caller has passed. */
  readonly node: string
  /** Finds its name. @returns null if the store does not know the node */
  nameInStore(): Promise<string | null>
  inStore(): Promise<void>
  inGroups(groups: GroupActions, name: string): Promise<void>
  /** Lets the groups give up a lost node even if the store has no quorum either. */
  readonly areGroupsFirst?: boolean
  /** Whether the refusal of a group fails the call, because the caller would stop the node. Otherwise it is logged. */
  readonly needsGroups?: boolean
}

/**
 * Extends the store's drain or removal of a node to the replica groups of this node. The store's part takes effect even if a group
 * refuses.
 */
export async function withGroups(system: ActorSystem, action: NodeAction): Promise<void> {
  const { groups } = system.extension(storeActions)
  if (groups === null) return action.inStore()
  const nameInStore = await action.nameInStore()
  const name = nameInStore ?? action.node
  if (!(await groups.nodes()).includes(name)) return action.inStore()
  if (nameInStore === null) return action.inGroups(groups, name)

  const refusalOfGroups = async (): Promise<TroupeError | null> => {
    try {
      await action.inGroups(groups, name)
      return null
    } catch (error) {
      if (!(error instanceof TroupeError)) throw error
      system.log.warn(`the replica groups have not followed the store for ${name}: ${error.message}`)
      return error
    }
  }
  const first = action.areGroupsFirst === true ? await refusalOfGroups() : null
  await action.inStore()
  const refusal = action.areGroupsFirst === true ? first : await refusalOfGroups()
  if (refusal !== null && action.needsGroups === true) throw refusal
}
