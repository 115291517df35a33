/*
 * A group in the list of its cluster. The store lists each history that has writes on a disk, and marks it when an operator deletes it.
 *
 * A listed group may still start an empty history, so that an operator can restore or delete it, and so that the replicas of a returning
 * node replace it. But that history takes no requests.
 */
import { type Extension, extension } from '@troupe/core'
import type { GroupBackupChunks } from './operations/backup-format.ts'
import { isErased, lineageOf, type Obstacle, type Report, type View } from './view.ts'

/** The ids of a group's histories. */
export interface GroupMarks {
  /** Without the deleted ones. */
  readonly listed: readonly string[]
  readonly deleted: readonly string[]
}

/** The store of a node, as its groups use it. The package `data` has it. */
export interface GroupStore {
  /** Whether the cluster may have to restore a backup first. */
  readonly isHeld: boolean
  /** Whether the cluster only tries a backup, and runs no alarm. */
  readonly isRehearsal: boolean
  /** Call it when the node joins a group. */
  joined(group: string): void
  /** @returns null until the list has been read */
  marksOf(group: string): GroupMarks | null
  /** The store saves the mark soon, and retries that. */
  mark(group: string, id: string, state: keyof GroupMarks): void
  /** Deletes a group that no node runs. @returns false if it was never listed */
  deleteDropped(group: string): Promise<boolean>
}

interface StoreOfGroups {
  /** Null on a node without a store. */
  current: GroupStore | null
  /** Takes the backup of a group out of that of a store. Any other backup passes unchanged. */
  extract: (group: string, backup: GroupBackupChunks) => GroupBackupChunks
}

export const groupStore: Extension<StoreOfGroups> = /* @__PURE__ */ extension(
  'group-store',
  (): StoreOfGroups => ({ current: null, extract: (_, backup) => backup }),
)

/** Brings the list up to date with a view. Any node may do so with any view, because a mark is never taken back. */
export function listView(store: GroupStore, group: string, view: View): void {
  if (view.hasWrites && isOnDisk(view)) store.mark(group, view.history, 'listed')
  for (const id of store.marksOf(group)?.listed ?? []) if (isErased(view, id)) store.mark(group, id, 'deleted')
}

/** The objection of one node's store to a view. */
export function obstacleOf(store: GroupStore, group: string, view: View): Obstacle | null {
  const marks = store.marksOf(group)
  if (lineageOf(view).some((id) => marks?.deleted.includes(id))) return 'deleted'
  if (view.hasWrites) return null
  if (store.isHeld) return 'held'
  if (marks === null) return isOnDisk(view) ? 'unread' : null
  const isLost = !marks.listed.includes(view.history) && marks.listed.some((id) => !isErased(view, id))
  return isLost ? 'lost' : null
}

/**
 * Finds a node that objects to the history of this one. So a node without a store waits too.
 *
 * @param reports those of all reachable nodes, beginning with its own
 */
export function objectorOf(reports: readonly Report[]): Report | undefined {
  const ofHistory = reports.filter(({ view }) => view?.history === reports[0]!.view?.history)
  const having = (obstacle: Obstacle): Report | undefined => ofHistory.find((one) => one.obstacle === obstacle)
  if (hasWrites(ofHistory)) return having('deleted')
  return having('deleted') ?? having('held') ?? having('lost') ?? having('unread')
}

export function hasWrites(reports: readonly Report[]): boolean {
  return reports.some((one) => one.hasWrites || one.view?.hasWrites === true)
}

export function isOnDisk({ members }: View): boolean {
  return members.some(({ isDurable }) => isDurable)
}

/** Says why requests wait, and the way out. */
export function objectionOf({ node, obstacle }: Report, group: string): string {
  const title = `replica group "${group}"`
  const deletion = `run "troupe delete-group ${group} --yes"`
  switch (obstacle) {
    case 'lost':
      return `${title} has had writes, but no running node has its state; start the nodes that had it with their folders, run "troupe restore --group ${group} BACKUP", or ${deletion} to start empty`
    case 'deleted':
      return `${title} was deleted while these replicas did not run; ${deletion} again to erase them`
    case 'held':
      return `${title} waits until the cluster has its data, or has restored a backup; see the logs of the nodes`
    default:
      return `${title} waits until ${node} has read the cluster's list of groups; check that node's disk or database, and that it has joined`
  }
}
