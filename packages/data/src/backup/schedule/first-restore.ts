/** Decides whether a cluster is new, and then restores the newest backup into it. */

import type { ActorSystem } from '@troupe/core'
import { localData } from '../../local/local-data.ts'
import { BackupError } from '../../rows/errors.ts'
import { sleep } from '../../time/sleep.ts'
import { type ClusterContents, contentsOf } from '../contents.ts'
import { makeRoomForDropped } from '../dropped-restore.ts'
import { type BackupSummary, idsOf, type SavedKeyspace } from '../format.ts'
import { GroupRestore } from '../group-restore.ts'
import { BackupSource } from '../importing.ts'
import { restoreFrom } from '../restore.ts'
import type { Series } from './series.ts'

/** The time for the program to join the keyspaces of the backup. The others count as dropped. */
const JOIN_MS = 30_000
/** Most programs have joined their keyspaces this long after their start. */
const USUAL_JOIN_MS = 5_000
const POLL_MS = 100

/** A cluster that was started with a wrong archive has written rows. Its backups are about to hide those with the real data. */
export async function warnIfForeign(system: ActorSystem, series: Series): Promise<void> {
  const [newest] = await series.list()
  if (newest === undefined) return
  const head = await series.headOf(newest)
  await sleep(system, USUAL_JOIN_MS)
  const { ids, hasRows } = await contentsOf(system)
  if (!hasRows || idsOf(head).some((id) => ids.includes(id))) return
  system.log.warn(
    `another cluster has made the newest backup, ${newest.name}. That is expected if this cluster was restored from it. ` +
      'If it should have been, move all later backups away, and start the cluster with an empty store',
  )
}

/**
 * Restores the newest backup into a cluster without rows of its own, unless this cluster has made that backup.
 *
 * @returns null if nothing was restored. Rejects like `restore`
 */
export async function restoreNewest(
  system: ActorSystem,
  series: Series,
  { ids, isRestoring, hasGroupWrites }: ClusterContents,
): Promise<BackupSummary | null> {
  const [newest] = await series.ordered()
  const rejected = series.rejected.findLast(({ atMs }) => atMs > (newest?.atMs ?? 0))
  if (rejected !== undefined) {
    const what = `${rejected.name} has failed its verification`
    const wayOut = 'delete its file ".rejected" to try it anyway, or move it away to start empty'
    if (newest === undefined) throw new BackupError('corrupt', `${what}, and no other backup is left; ${wayOut}`)
    system.log.warn(`${what}, and is not restored`)
  }
  if (newest === undefined && isRestoring)
    throw new BackupError(
      'mismatch',
      'a restore into this cluster is incomplete, and no backup is left; provide one, or start with an empty store',
    )
  if (newest === undefined) {
    if (hasGroupWrites) return null
    system.log.warn(
      'this cluster has no data and finds no backup, so it starts empty; if that is wrong, stop it before it writes, and check the folder or bucket of its backups',
    )
    return null
  }
  const unreadable = (error: unknown): never => {
    if (!(error instanceof BackupError) || error.reason !== 'corrupt') throw error
    throw new BackupError(
      'corrupt',
      `${newest.name}: ${error.message}; move it away to restore the one before it`,
      error,
    )
  }
  const head = await series.headOf(newest).catch(unreadable)
  const { keyspaces } = head
  // The application has deleted all of its rows since that backup.
  if (idsOf(head).some((id) => ids.includes(id))) return null
  const data = system.extension(localData)
  const joined = data.engine?.spaces ?? data.keyspaces
  const untilMs = system.clock.now() + JOIN_MS
  const isAwaited = ({ name, isDropped }: SavedKeyspace): boolean => isDropped !== true && !joined.has(name)
  while (keyspaces.some(isAwaited) && system.clock.now() < untilMs) await sleep(system, POLL_MS)
  try {
    system.log.warn(`this cluster is new, and restores the backup ${newest.name}`)
    const source = new BackupSource(newest.name, head, () => series.archive.read(newest.name))
    const groups = await GroupRestore.planned(system, source)
    source.skipped = await makeRoomForDropped(system, head)
    for (const name of source.skipped)
      system.log.warn(
        `"${name}" is not restored, because only its program can store it; ${newest.name} stays as its last copy`,
      )
    for (const name of head.lacks ?? [])
      system.log.warn(`"${name}" is not restored, because ${newest.name} lacks it; an earlier backup may have it`)
    const summary = await restoreFrom(system, source, groups)
    void groups.restoreSkipped()
    series.verified = newest.name
    system.log.info(`the backup ${newest.name} is restored`)
    return summary
  } catch (error) {
    if (!(error instanceof BackupError) || error.reason !== 'has-data') return unreadable(error)
    system.log.warn(`the backup ${newest.name} is skipped: ${error.message}`)
    return null
  }
}
