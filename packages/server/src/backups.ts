import { stat } from 'node:fs/promises'
import { type ActorSystem, InvalidOptionError } from '@troupe/core'
import { nodeDisk } from '@troupe/core/node-disk'
import { store } from '@troupe/data'
import { s3Bucket } from './s3/s3-bucket.ts'
import type { BackupSettings, Settings } from './settings.ts'

/**
 * Schedules the backups of a node. It does not wait for the restore, which needs the keyspaces that the program joins afterwards.
 * A new cluster that cannot restore must not serve, so its node then stops.
 *
 * @returns rejects with {@link InvalidOptionError}
 */
export async function startBackups(system: ActorSystem, settings: Settings, backups: BackupSettings): Promise<void> {
  const { cron, keep } = backups
  if (typeof backups.to === 'string') await checkFolder(settings, backups.to)
  const to = typeof backups.to === 'string' ? nodeDisk(backups.to) : s3Bucket(backups.to)
  const started = store(system).scheduleBackups({ to, cron, keep, restore: true })
  // An invalid option has already rejected it.
  await Promise.race([started, undefined]).catch((error) => {
    if (!(error instanceof InvalidOptionError)) throw error
    throw settings.invalid('BACKUP_CRON', 'a cron pattern, such as 0 3 * * *', cron)
  })
  started.catch((error) => {
    system.log.error(
      `this node stops, because it cannot restore the newest backup in BACKUP_TO: ${error.message}`,
      error,
    )
    process.exitCode = 1
    void system.stop()
  })
}

/** A share that is not mounted lacks the folder. A new one would hide the backups, and keep the next ones on this machine. */
async function checkFolder(settings: Settings, folder: string): Promise<void> {
  const found = await stat(folder).catch((error: NodeJS.ErrnoException) => error)
  if (!Error.isError(found) && found.isDirectory()) return
  const cause = Error.isError(found) ? found.code : 'ENOTDIR'
  throw settings.invalid('BACKUP_TO', `an existing folder (${cause}: mount its share, or create the folder)`, folder)
}
