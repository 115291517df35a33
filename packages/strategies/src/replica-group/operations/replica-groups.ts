import { type ActorSystem, InvalidOptionError, type Ref } from '@troupe/core'
import { checkOptions, is } from '@troupe/core/internal/kernel'
import { BackupError, checkSystem, storeActions } from '@troupe/core/internal/operations'
import { groupStore } from '../listing.ts'
import { GROUP_NAME, type Settings } from '../options.ts'
import type { HostMessages } from '../roster.ts'
import { bytesOf, checked, type GroupBackupChunks, type GroupBackupSummary } from './backup-format.ts'
import { offerChunks } from './chunks.ts'
import { addGroup, findOperator, joinedGroups } from './directory.ts'
import type { Deadline, GroupOperator } from './group-operator.ts'

/** Options of the methods of {@link ReplicaGroups}. */
export interface GroupActionOptions {
  /** How long to wait for the group. The transfer of a backup does not count. Default 30 s, and 10 min for `remove` and `restore`. */
  readonly timeoutMs?: number
  /** Ends the waiting. A change that has begun continues. */
  readonly signal?: AbortSignal
}

const SHORT_MS = 30_000
const LONG_MS = 600_000
const OPTIONS = { timeoutMs: is.number(1), signal: is.object }

/**
 * Operates replica groups, as `store(system)` does for keyspaces and entities. `drain` and `remove` cover those that this node has joined.
 *
 * ```ts
 * await pipeline(replicaGroups(system).backup('board'), createWriteStream('board.backup'))
 * ```
 */
export function replicaGroups(system: ActorSystem): ReplicaGroups {
  checkSystem('replicaGroups', system)
  return new ReplicaGroups(system)
}

/** Lets `replicaGroups`, the store and the console operate a group through this node. */
export function offerGroup(system: ActorSystem, settings: Settings, host: Ref<HostMessages>): void {
  addGroup(system, settings, host)
  system.extension(groupStore).current?.joined(settings.name)
  system.extension(storeActions).groups ??= new ReplicaGroups(system)
}

/** All replica groups of a node. Each method rejects with {@link InvalidOptionError} for an unknown node or group. */
export class ReplicaGroups {
  readonly #system: ActorSystem

  constructor(system: ActorSystem) {
    this.#system = system
  }

  /** The names of the nodes that have joined a group and are connected, have a replica, or are drained. */
  async nodes(): Promise<readonly string[]> {
    const all = await Promise.all([...this.#system.extension(joinedGroups).values()].map((group) => group.nodes()))
    return [...new Set(all.flat())].sort()
  }

  /**
   * Moves the replicas of a node to other nodes. A replica stays until a spare has replaced it. Resolves when the groups have recorded
   * the decision; their `status` shows the progress.
   *
   * @returns rejects with {@link GroupUnavailableError}
   */
  drain(node: string, options: GroupActionOptions = {}): Promise<void> {
    return this.#setDraining('drain', node, options)
  }

  /** Reverts `drain`. */
  undrain(node: string, options: GroupActionOptions = {}): Promise<void> {
    return this.#setDraining('undrain', node, options)
  }

  /**
   * Removes a running or lost node permanently, and resolves when it has no replica. Stop the node then. Nothing changes if fewer nodes
   * than `copies` would be left, or if a group has no quorum.
   *
   * @param options `force` removes it in both cases. A group without a quorum then gives up the writes that only lost nodes have, and
   *   recovers when the last of those nodes is removed. If it also needs new nodes for that, the call rejects, but the node stays given up
   * @returns rejects with {@link GroupUnavailableError}
   */
  async remove(node: string, options: GroupActionOptions & { readonly force?: boolean } = {}): Promise<void> {
    checkOptions('remove', options, { ...OPTIONS, force: is.boolean })
    const force = options.force === true
    const deadline = this.#deadline(options, LONG_MS)
    const groups = await this.#groupsWith('remove', node)
    await Promise.all(groups.map((group) => group.checkRemoval(node, force, deadline)))
    await Promise.all(groups.map((group) => group.remove(node, force, deadline)))
  }

  /**
   * Yields the bytes of a backup that has every write acknowledged before its first chunk was requested. Writes continue meanwhile.
   * It fails if the node that holds the state stops, or if no chunk is read for 10 minutes.
   *
   * @throws {BackupError} also after the first chunks, which then lack the end marker
   */
  async *backup(group: string, options: GroupActionOptions = {}): AsyncGenerator<Uint8Array, void, undefined> {
    checkOptions('backup', options, OPTIONS)
    const operator = (await this.#find(group)) ?? this.#unknown('backup', group)
    yield* operator.backup(this.#deadline(options, SHORT_MS))
  }

  /**
   * Verifies a whole backup, and makes it the state of a group without writes. The group serves during the upload. Requests then wait
   * until the replicas have copied the state.
   *
   * @param read opens the backup of the group, or on a node with a store that of the cluster. It is called twice
   * @param options `force` also replaces a state with writes, which are then lost
   * @returns rejects with {@link BackupError}, {@link NewerFormatError} or {@link GroupUnavailableError}
   */
  async restore(
    group: string,
    read: () => GroupBackupChunks,
    options: GroupActionOptions & { readonly force?: boolean } = {},
  ): Promise<GroupBackupSummary> {
    checkOptions('restore', options, { ...OPTIONS, force: is.boolean })
    if (typeof read !== 'function')
      throw new InvalidOptionError(
        'restore',
        'read',
        'a function that opens the backup, because it is read twice',
        read,
      )
    const operator = (await this.#find(group)) ?? this.#unknown('restore', group)
    const open = (): GroupBackupChunks => this.#system.extension(groupStore).extract(group, read())
    const { summary, hasWrites } = await checked(open())
    if (summary.group !== group)
      throw new BackupError(
        'mismatch',
        `this is a backup of replica group "${summary.group}"; restore it into that group`,
      )
    const source = offerChunks(this.#system, bytesOf(open()))
    try {
      const order = { backup: { source, hasWrites }, force: options.force === true }
      await operator.replace(order, this.#deadline(options, LONG_MS))
    } finally {
      source.tell('close')
    }
    return summary
  }

  /**
   * Permanently deletes the state of a group, with its files. The group starts again empty. One that no node runs leaves the cluster's list.
   *
   * @returns the offline nodes that still have a replica, which they delete when they return. Rejects with {@link GroupUnavailableError}
   */
  async delete(group: string, options: GroupActionOptions = {}): Promise<{ readonly missed: readonly string[] }> {
    checkOptions('delete', options, OPTIONS)
    const operator = await this.#find(group)
    if (operator !== null)
      return { missed: await operator.replace({ backup: null, force: true }, this.#deadline(options, SHORT_MS)) }
    const wasListed = await this.#system.extension(groupStore).current?.deleteDropped(group)
    return wasListed === true ? { missed: [] } : this.#unknown('delete', group)
  }

  async #setDraining(call: 'drain' | 'undrain', node: string, options: GroupActionOptions): Promise<void> {
    checkOptions(call, options, OPTIONS)
    const deadline = this.#deadline(options, SHORT_MS)
    const groups = await this.#groupsWith(call, node)
    await Promise.all(groups.map((group) => group.drain(node, call === 'drain' ? 'drained' : null, deadline)))
  }

  async #find(name: string): Promise<GroupOperator | null> {
    return typeof name === 'string' && GROUP_NAME.test(name) ? findOperator(this.#system, name) : null
  }

  #unknown(call: string, name: string): never {
    const joined = [...this.#system.extension(joinedGroups).keys()].join(', ') || 'none'
    const expected = `the name of a replica group that a running node has joined; this node has joined: ${joined}`
    throw new InvalidOptionError(call, 'group', expected, name)
  }

  async #groupsWith(call: string, node: string): Promise<readonly GroupOperator[]> {
    const found: GroupOperator[] = []
    for (const group of this.#system.extension(joinedGroups).values())
      if ((await group.nodes()).includes(node)) found.push(group)
    if (found.length > 0) return found
    const expected = `the name of a node that is online or still has replicas: ${(await this.nodes()).join(', ')}`
    throw new InvalidOptionError(call, 'node', expected, node)
  }

  #deadline({ timeoutMs, signal }: GroupActionOptions, defaultMs: number): Deadline {
    return { untilMs: this.#system.clock.now() + (timeoutMs ?? defaultMs), signal }
  }
}
