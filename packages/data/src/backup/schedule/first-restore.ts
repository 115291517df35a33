/** Decides whether a cluster is new, and then restores the newest backup into it. */
import type { ActorSystem } from '@troupe/core'
import { type JoinedKeyspace, localData } from '../../local/local-data.ts'
import { BackupError } from '../../rows/errors.ts'
import type { Holdings } from '../../rows/operations.ts'
import { groupName } from '../../shards/shard-map.ts'
import { sleep } from '../../time/sleep.ts'
import { contentsOfEngine, type StoreContents } from '../engine-backup.ts'
import type { BackupSummary } from '../format.ts'
import { BackupSource } from '../importing.ts'
import { restoreFrom } from '../restore.ts'
import type { Series } from './series.ts'

const ANSWER_MS = 3_000
/** The time for the program to join the keyspaces of the backup. */
const JOIN_MS = 30_000
/** Most programs have joined their keyspaces this long after their start. */
const USUAL_JOIN_MS = 5_000
const POLL_MS = 100

/** Asks the shards of all keyspaces that this node has joined. It does not need the archive. */
export async function contentsOf(system: ActorSystem): Promise<StoreContents> {
  const { engine, keyspaces } = system.extension(localData)
  if (engine !== null) return contentsOfEngine(engine, ANSWER_MS)
  const joined = [...keyspaces.values()]
  const shards = (await Promise.all(joined.map((keyspace) => holdingsOf(system, keyspace)))).flat()
  return {
    ids: joined.flatMap(({ map }) => map()?.id ?? []),
    hasRows: shards.some((holdings) => holdings !== null && holdings.rows > 0),
    isRestoring: shards.some((holdings) => holdings?.isRestoring === true),
    isComplete: shards.length > 0 && !shards.includes(null),
  }
}

/** @returns null for a shard that does not answer, or does not exist yet */
async function holdingsOf(system: ActorSystem, { options, map }: JoinedKeyspace): Promise<(Holdings | null)[]> {
  const known = map()
  if (known === null || known.shards.length === 0) return [null]
  const ask = async ({ number }: { readonly number: number }): Promise<Holdings | null> => {
    const client = system.spawn(options.replicate.client(groupName(options.name, known, number)))
    // The caller asks again.
    const holdings = await client.ask('read', { kind: 'holdings' }, { timeoutMs: ANSWER_MS }).catch(() => null)
    void system.stop(client)
    return holdings as Holdings | null
  }
  return Promise.all(known.shards.map(ask))
}

/** A cluster that was started with a wrong archive has written rows. Its backups are about to hide those with the real data. */
export async function warnIfForeign(system: ActorSystem, series: Series): Promise<void> {
  const [newest] = await series.list()
  if (newest === undefined) return
  const { keyspaces } = await series.headOf(newest)
  await sleep(system, USUAL_JOIN_MS)
  const { ids, hasRows } = await contentsOf(system)
  if (!hasRows || keyspaces.some(({ id }) => ids.includes(id))) return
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
  { ids, isRestoring }: StoreContents,
): Promise<BackupSummary | null> {
  const [newest] = await series.list()
  if (newest === undefined && isRestoring)
    throw new BackupError(
      'mismatch',
      'a restore into this cluster is incomplete, and no backup is left; provide one, or start with an empty store',
    )
  if (newest === undefined) {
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
  if (keyspaces.some(({ id }) => ids.includes(id))) return null
  const data = system.extension(localData)
  const joined = data.engine?.spaces ?? data.keyspaces
  const untilMs = system.clock.now() + JOIN_MS
  while (keyspaces.some(({ name }) => !joined.has(name)) && system.clock.now() < untilMs) await sleep(system, POLL_MS)
  try {
    system.log.warn(`this cluster is new, and restores the backup ${newest.name}`)
    const source = new BackupSource(newest.name, head, () => series.archive.read(newest.name))
    const summary = await restoreFrom(system, source)
    system.log.info(`the backup ${newest.name} is restored`)
    return summary
  } catch (error) {
    if (!(error instanceof BackupError) || error.reason !== 'has-data') return unreadable(error)
    system.log.warn(`the backup ${newest.name} is skipped: ${error.message}`)
    return null
  }
}
