import { type ActorSystem, type Disk, type Extension, extension } from '@troupe/core'
import { NewerFormatError } from '@troupe/core/internal/kernel'
import { diskRaftStorage } from '../consensus/raft/storage/disk.ts'
import { memoryRaftStorage } from '../consensus/raft/storage/memory.ts'
import type { RaftStorage } from '../consensus/raft/storage.ts'
import { diskEntries } from '../replication/disk-entries.ts'
import type { EntryStorage } from '../replication/kept-entries.ts'
import { groupDisk } from './group-disk.ts'
import { ReplayGuard } from './replay-guard.ts'
import type { View } from './view.ts'

/** A spare stores the view too. Otherwise spares that restart first would start an empty group. */
export interface GroupRecord {
  readonly view: View
  readonly replica: {
    readonly id: string
    readonly history: string
    /** It must never vote again. Only another replica can show that, and may be absent at the next start. */
    readonly hasDiverged: boolean
  } | null
  /** The id of a replica that this one has succeeded, while its files may still exist. */
  readonly former?: string
}

/** Format 2 is that of a state with a version above 1, and 3 that of a log with changes. */
const FORMAT = 3
const KEY = 'group'
/** Begins the id of a replica that a restore creates. Its files are written before the record names it. */
export const STAGED = 'staged-'

/** Names the files of a group in a message. `replicas-NAME*` would also match a group with a longer name. */
export function filesOf(group: string): string {
  return `the files replicas-${group} and replicas-${group}.*`
}

/** The erasures of this run, by group. They never reject. */
const erasures: Extension<Map<string, Promise<unknown>>> = /* @__PURE__ */ extension('group-erasures', () => new Map())

/** Erases the files of a group that this node has not joined, if they belong to one of these histories. */
export function eraseGroup(
  system: ActorSystem,
  disk: Disk,
  group: string,
  histories: readonly string[],
): Promise<void> {
  const erased = new ReplicaStorage(system, disk, group).erase(histories)
  system.extension(erasures).set(group, Promise.allSettled([erased]))
  return erased
}

/** The files of a group on one node: the record `replicas-NAME`, and the Raft files `replicas-NAME.ID.*`. Without a disk it stores nothing. */
export class ReplicaStorage {
  readonly #disk: Disk | null
  readonly #name: string
  readonly #record: EntryStorage<GroupRecord & { readonly format: number }> | null
  /** An erasure that has begun before the node joined the group. */
  readonly #erasure: Promise<unknown> | undefined

  constructor(system: ActorSystem, disk: Disk | null, group: string) {
    this.#name = `replicas-${group}`
    this.#disk = disk && groupDisk(system, disk, this.#name)
    this.#record = this.#disk && diskEntries(this.#disk, this.#name)
    this.#erasure = system.extension(erasures).get(group)
  }

  async load(): Promise<GroupRecord | null> {
    if (this.#erasure !== undefined) await this.#erasure
    const record = new Map(await this.#record?.load()).get(KEY)
    if (record === undefined) {
      const orphan = (await this.#list(this.#name)).find((file) => file.includes('.snapshot.'))
      if (orphan !== undefined) throw new Error(`the file ${this.#name} is missing or empty, although ${orphan} exists`)
      return null
    }
    const { format, view, replica, former } = record
    if (format > FORMAT) throw new NewerFormatError(this.#name, format, FORMAT)
    // A crash has interrupted a change of the history, or a restore.
    if (former !== undefined) await this.remove(former)
    for (const file of (await this.#list(this.#name)).filter((name) => name.startsWith(`${this.#name}.${STAGED}`)))
      if (!file.startsWith(`${this.#name}.${replica?.id}.`)) await this.#disk!.remove(file)
    // A replica without its log must not return under its id, because it would vote as if it had acknowledged nothing.
    // The only replica of a group has no vote to cast, and its snapshot is the best that is left.
    const files = replica === null ? [] : await this.#list(`${this.#name}.${replica.id}`)
    const mayReturn = files.some((file) => view.members.length === 1 || file.includes('.log.'))
    return { view, replica: mayReturn ? replica : null }
  }

  async save(record: GroupRecord): Promise<void> {
    const { state, logsChanges } = record.view
    const lowest = state === undefined ? 1 : 2
    await this.#record?.save(KEY, { ...record, format: logsChanges === true ? FORMAT : lowest })
  }

  open(id: string): RaftStorage {
    return this.#disk === null ? memoryRaftStorage() : diskRaftStorage(this.#disk, `${this.#name}.${id}`)
  }

  /** @returns null without a disk */
  replayGuard(ctx: ConstructorParameters<typeof ReplayGuard>[0]): ReplayGuard | null {
    return this.#disk && new ReplayGuard(ctx, this.#disk, `${this.#name}.replay`)
  }

  async remove(id: string): Promise<void> {
    const files = await this.#list(`${this.#name}.${id}`)
    for (const file of files) await this.#disk!.remove(file)
    // A crash would bring files back that the next record no longer names.
    if (files.length > 0) await this.#disk!.sync()
  }

  /** Removes the files that replicas without a log have left. */
  async removeAllBut(ids: readonly string[]): Promise<void> {
    const kept = [STAGED, ...ids.map((id) => `${id}.`)].map((start) => `${this.#name}.${start}`)
    for (const file of await this.#list(this.#name))
      if (file.includes('.snapshot.') && !kept.some((start) => file.startsWith(start))) await this.#disk!.remove(file)
  }

  /** The record goes last, so that the next start completes an interrupted erasure. */
  async erase(histories: readonly string[]): Promise<void> {
    const disk = this.#disk!
    await this.#erasure
    if (!(await disk.list()).includes(this.#name)) return
    try {
      const record = await this.load()
      if (record === null || !histories.includes(record.view.history)) return
    } finally {
      await this.close()
    }
    for (const file of await this.#list(this.#name)) await disk.remove(file)
    await disk.sync()
    await disk.remove(this.#name)
    await disk.sync()
  }

  async close(): Promise<void> {
    await this.#record?.close?.()
  }

  async #list(prefix: string): Promise<readonly string[]> {
    return ((await this.#disk?.list()) ?? []).filter((file) => file.startsWith(`${prefix}.`))
  }
}
