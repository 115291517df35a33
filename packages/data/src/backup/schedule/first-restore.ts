import type { ActorSystem } from '@troupe/core'
import { BackupError } from '../../rows/errors.ts'
import { backup } from '../backup.ts'
import { type BackupHead, BackupReader, type BackupSummary } from '../format.ts'
import { restore } from '../restore.ts'
import type { Series } from './series.ts'

/** Shards that do not answer within this time may be locked by an interrupted restore. */
const SURVEY_MS = 3_000

interface Contents {
  readonly head: BackupHead
  readonly hasRows: boolean
}

/**
 * Restores the newest backup if this cluster is new: it has no rows, and has not made that backup. A cluster with rows does not
 * need the archive, so an outage of the archive does not keep its nodes from starting.
 *
 * @returns null if nothing was restored. Rejects like `restore`
 */
export async function restoreIfNew(system: ActorSystem, series: Series): Promise<BackupSummary | null> {
  const own = await contentsOf(backup(system, { timeoutMs: SURVEY_MS })).catch((error) => {
    if (error instanceof BackupError) return null
    throw error
  })
  if (own?.hasRows === true) return null
  const [newest] = await series.list()
  if (newest === undefined) return null
  const read = (): AsyncIterable<Uint8Array> => series.archive.read(newest.name)
  const { head } = await contentsOf(read())
  // The application has deleted all of its rows since that backup.
  if (head.keyspaces.some(({ id }) => own?.head.keyspaces.some((keyspace) => keyspace.id === id))) return null
  try {
    const summary = await restore(system, read)
    system.log.info(`this cluster was new, and has restored the backup ${newest.name}`)
    return summary
  } catch (error) {
    if (error instanceof BackupError && error.reason === 'has-data') return null
    throw error
  }
}

/** Reads a backup up to its first row. */
async function contentsOf(chunks: AsyncIterable<Uint8Array>): Promise<Contents> {
  const reader = new BackupReader(chunks)
  const head = await reader.head()
  for await (const { rows } of reader.pages()) if (rows.length > 0) return { head, hasRows: true }
  return { head, hasRows: false }
}
