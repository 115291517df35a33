import type { ActorSystem } from '@troupe/core'
import { keeper } from '../dropped/node.ts'
import { partitionNamed } from '../dropped/strategies.ts'
import { catalog } from '../embedded/folder/catalog.ts'
import { localData } from '../local/local-data.ts'
import { BackupError } from '../rows/errors.ts'
import { contentsOfStore } from './contents.ts'
import type { BackupHead } from './format.ts'

/** The number of shards of a dropped type on disks. They split as it grows. */
const SHARDS = 4

/**
 * Prepares the store for the types of a backup that no program opens.
 *
 * @returns the names of those that only their program can store
 * @throws {BackupError} if the restore would be refused, and leave these types behind
 */
export async function makeRoomForDropped(system: ActorSystem, head: BackupHead): Promise<readonly string[]> {
  const { engine, keyspaces, defaults } = system.extension(localData)
  const dropped = head.keyspaces.filter(({ name }) => !(engine?.spaces ?? keyspaces).has(name))
  if (dropped.length === 0) return []
  const names = head.keyspaces.map(({ name }) => name)
  const { hasRows, isRestoring } = await contentsOfStore(system, names)
  if (hasRows && !isRestoring)
    throw new BackupError('has-data', 'nothing was restored: the cluster already has data; restore into a new cluster')
  if (engine !== null)
    return dropped.filter(({ partition }) => partitionNamed(partition) === null).map(({ name }) => name)
  const node = system.extension(keeper)
  const unkept: string[] = []
  for (const { name, partition, replicate = 'consensus' } of dropped) {
    if (node.runsElsewhere(name)) continue
    const terms = { partition, replicate, copies: defaults?.copies ?? 3 }
    const type = { name, terms, shards: SHARDS }
    if (node.keep(type)) system.extension(catalog).plan(type)
    else unkept.push(name)
  }
  return unkept
}
