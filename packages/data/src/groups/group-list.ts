import { type ActorSystem, type Cancellable, type Extension, extension } from '@troupe/core'
import { Serial } from '@troupe/core/internal/kernel'
import { internalsOf, logRetry, type StatusPart, statusParts, storeActions } from '@troupe/core/internal/operations'
import {
  eraseGroup,
  type GroupMarks,
  type GroupStore,
  groupStore,
  joinedGroups,
  operatorOf,
} from '@troupe/strategies/internal'
import { replicaGroups } from '@troupe/strategies/replication'
import { JOINING_MS } from '../embedded/folder/witness.ts'
import { localData } from '../local/local-data.ts'
import { type GroupMark, groupLabel } from '../shards/group-marks.ts'
import type { DroppedType, DroppedView } from '../shards/views.ts'
import { type MarkStorage, markStorageOf } from './mark-storage.ts'

const RETRY_MS = 1_000
/** A node learns of the marks that others have put into the database within this time. */
const POLL_MS = 10_000
const NO_MARKS: GroupMarks = { listed: [], deleted: [] }

/** The cluster's list of replica groups, as one node with a store knows it. See listing.ts of the package `strategies`. */
export class GroupList implements GroupStore {
  readonly #system: ActorSystem
  readonly #storage: MarkStorage
  readonly #serial = new Serial()
  /** By group. */
  readonly #marks = new Map<string, GroupMarks>()
  #unsaved: readonly GroupMark[] = []
  /** The groups that this node has joined since it last read the list. */
  readonly #unread: Set<string>
  readonly #part: StatusPart<'dropped', DroppedView>
  #timer: { readonly atMs: number; readonly task: Cancellable } | null = null

  constructor(system: ActorSystem) {
    this.#system = system
    this.#storage = markStorageOf(system, (mark) => this.#learn(mark))
    this.#unread = new Set(system.extension(joinedGroups).keys())
    this.#part = { kind: 'dropped', name: 'replica groups', read: () => ({ isReady: true, types: this.dropped }) }
    system.extension(groupStore).current = this
    system.extension(storeActions).groups ??= replicaGroups(system)
    if (this.#unread.size > 0) this.#syncAfter(0)
    else if (!this.#storage.reports) this.#syncAfter(JOINING_MS)
  }

  get isHeld(): boolean {
    return this.#system.extension(localData).holds.size > 0
  }

  get isRehearsal(): boolean {
    return this.#system.extension(localData).defaults?.rehearsal === true
  }

  /** The names of the groups that have had writes, and were not deleted since. */
  get names(): readonly string[] {
    return [...this.#marks].flatMap(([name, { listed }]) => (listed.length > 0 ? name : []))
  }

  /** The names of the other groups that were ever listed. */
  get deleted(): readonly string[] {
    return [...this.#marks].flatMap(([name, { listed }]) => (listed.length > 0 ? [] : name))
  }

  get ids(): readonly string[] {
    return [...this.#marks.values()].flatMap(({ listed, deleted }) => [...listed, ...deleted])
  }

  /** The listed groups that no node runs. */
  get dropped(): readonly DroppedType[] {
    const names = this.names.filter((name) => operatorOf(this.#system, name) === null)
    return names.map((name) => ({ name: groupLabel(name), risk: 'only its program can run its replicas' }))
  }

  joined(group: string): void {
    this.#unread.add(group)
    this.#syncAfter(0)
  }

  marksOf(group: string): GroupMarks | null {
    return this.#unread.has(group) ? null : (this.#marks.get(group) ?? NO_MARKS)
  }

  mark(group: string, id: string, state: GroupMark['state']): void {
    if (!this.#learn({ group, id, state })) return
    this.#unsaved = [...this.#unsaved, { group, id, state }]
    this.#syncAfter(0)
  }

  async deleteDropped(group: string): Promise<boolean> {
    await this.sync()
    for (const id of this.#marks.get(group)?.listed ?? []) this.mark(group, id, 'deleted')
    await this.sync()
    return this.#marks.has(group)
  }

  /** Saves the marks of this node, and reads those of the others. */
  sync(): Promise<void> {
    return this.#serial.run(async () => {
      const saving = this.#unsaved
      const reading = [...this.#unread]
      for (const mark of await this.#storage.exchange(saving)) this.#learn(mark)
      this.#unsaved = this.#unsaved.slice(saving.length)
      for (const group of reading) this.#unread.delete(group)
      this.#updateStatus()
      if (!this.#storage.reports && this.#marks.size > 0) this.#syncAfter(POLL_MS)
    })
  }

  /** Like `sync`, unless the storage reports each change anyway. */
  async refresh(): Promise<void> {
    if (!this.#storage.reports) await this.sync()
  }

  #syncAfter(delayMs: number): void {
    const system = this.#system
    const atMs = system.clock.now() + delayMs
    if (system.stopped || (this.#timer !== null && this.#timer.atMs <= atMs)) return
    this.#timer?.task.cancel()
    const task = system.after(delayMs, () => {
      this.#timer = null
      this.sync().catch((error: unknown) => {
        if (internalsOf(system).isStopping) return
        // The store reports an outage of its disk or database.
        logRetry(system, error, {
          what: 'cannot use the list of replica groups',
          isExpected: true,
          maxDelayMs: POLL_MS,
        })
        this.#syncAfter(this.#unread.size + this.#unsaved.length > 0 ? RETRY_MS : POLL_MS)
      })
    })
    this.#timer = { atMs, task }
  }

  /** @returns whether the mark is new */
  #learn({ group, id, state }: GroupMark): boolean {
    const { listed, deleted } = this.#marks.get(group) ?? NO_MARKS
    if (deleted.includes(id) || (state === 'listed' && listed.includes(id))) return false
    if (state === 'listed') this.#marks.set(group, { listed: [...listed, id], deleted })
    else this.#marks.set(group, { listed: listed.filter((other) => other !== id), deleted: [...deleted, id] })
    if (this.#system.extension(joinedGroups).has(group)) return true
    if (state === 'deleted') this.#erase(group, id)
    this.#updateStatus()
    return true
  }

  /** A group that this node runs erases its files by itself. */
  #erase(group: string, id: string): void {
    const system = this.#system
    const disk = system.extension(localData).defaults?.disk
    if (disk === undefined || internalsOf(system).isStopping) return
    eraseGroup(system, disk, group, [id]).catch((error: unknown) =>
      system.log.warn(`cannot erase the deleted replica group "${group}"; the next start tries again`, error),
    )
  }

  /** A node that has joined all groups has no such part in its status. */
  #updateStatus(): void {
    const joined = this.#system.extension(joinedGroups)
    const parts = this.#system.extension(statusParts)
    if (this.names.every((name) => joined.has(name))) parts.delete(this.#part)
    else parts.add(this.#part)
  }
}

export const groupList: Extension<GroupList> = /* @__PURE__ */ extension(
  'group-list',
  (system) => new GroupList(system),
)

/** It is empty on a node without a store, and does not create a list there. */
export function droppedGroupsOf(system: ActorSystem): readonly DroppedType[] {
  return system.extension(groupStore).current === null ? [] : system.extension(groupList).dropped
}
