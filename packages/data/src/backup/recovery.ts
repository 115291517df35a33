import { type Disk, InvalidOptionError } from '@troupe/core'
import { checkOptions, is, NewerFormatError } from '@troupe/core/internal/kernel'
import { keyspacesIn, MARKER } from '../embedded/folder/node-record.ts'
import { pagesOf } from '../local/backup-pages.ts'
import { BackupError } from '../rows/errors.ts'
import type { Holdings, Load, Span, StoredRow } from '../rows/operations.ts'
import { isIn } from '../rows/ownership.ts'
import type { Partition } from '../rows/partition.ts'
import { groupLabel } from '../shards/group-marks.ts'
import { isMoving, releaseOf, type Shard, type ShardMap } from '../shards/shard-map.ts'
import { type FolderSources, sourcesOf } from './folder-sources.ts'
import { type SavedKeyspace, writeBackup } from './format.ts'
import { partitionNamed, StoppedKeyspace, type StoppedShard } from './stopped-keyspace.ts'

/** The data in the folders of stopped nodes. */
export interface Recovery {
  readonly keyspaces: readonly RecoveredKeyspace[]
  /** Keyspaces that are lost entirely, replica groups, files that cannot be used, and assumptions about options that the folders do not have. */
  readonly warnings: readonly string[]
  /** Reads the folders again, and yields their data as a backup. */
  backup(): AsyncGenerator<Uint8Array, void, undefined>
}

export interface RecoveredKeyspace {
  readonly name: string
  readonly shards: number
  /** Shards without an intact snapshot in the folders. Some or all of their rows are lost. */
  readonly lost: readonly number[]
  /** Shards with a gap in their log, or with too few replicas in the folders for certainty. They may lack acknowledged writes. */
  readonly behind: readonly number[]
}

export interface RecoveryOptions {
  /** The custom partitions that the keyspaces use. */
  readonly partitions?: readonly Partition[]
  /**
   * Whether the replicas that repairs have set aside are used in place of the current ones, which have continued without their writes.
   * Default: only those of a known loss, if their folder is the only one.
   */
  readonly setAside?: boolean
  /** Whether a keyspace with an unknown partition or a newer format is left out with a warning. Default: it fails the call. */
  readonly skipUnreadable?: boolean
}

/** A span of which a shard has rows. */
interface Holding extends Span {
  readonly shard: number
  /** The latest transfer of the span that the shard knows. */
  readonly transfer: number
  readonly stage: typeof RECEIVING | typeof GIVING | typeof OWNING
}

/** The stages of a transfer, from the least to the most current rows. */
const RECEIVING = 0
const GIVING = 1
const OWNING = 2

interface Plan extends SavedKeyspace {
  readonly report: RecoveredKeyspace
  readonly map: ShardMap
  readonly placement: Partition
  /** Most current first. */
  readonly holdings: readonly Holding[]
}

/**
 * Reads the folders of stopped nodes, without changing them. Each shard comes from its most advanced replica, including writes that
 * the replica did not know to be committed. So the shards may be from different moments.
 *
 * ```ts
 * const recovery = await readFolders({ a: nodeDisk('data/a') })
 * await data.restore(() => recovery.backup())
 * ```
 * @param folders the disks, by the names to use in messages
 * @returns rejects with {@link FileInUseError} if a node is running, and with {@link BackupError} or {@link NewerFormatError}
 */
export async function readFolders(
  folders: Readonly<Record<string, Disk>>,
  options: RecoveryOptions = {},
): Promise<Recovery> {
  checkOptions('readFolders', options, { partitions: is.anything, setAside: is.boolean, skipUnreadable: is.boolean })
  for (const [folder, disk] of Object.entries(folders))
    if (typeof disk?.list !== 'function') throw new InvalidOptionError('readFolders', folder, 'a disk', disk)
  const sources = await sourcesOf(folders, options.setAside)
  const names = new Set<string>()
  /** A folder in which a keyspace has had shards, by keyspace name. */
  const marked = new Map<string, string>()
  const warnings = [...sources.warnings]
  const groups = new Set<string>()
  for (const [folder, disk] of Object.entries(sources.disks)) {
    const files = await disk.list()
    const own = keyspacesIn(files)
    if (own.length === 0 && !sources.asides.has(folder)) warnings.push(`${folder} contains no keyspaces or entities`)
    for (const group of groupsIn(files)) groups.add(group)
    for (const name of own) names.add(name)
    for (const name of own) if (files.includes(MARKER + name)) marked.set(name, folder)
  }
  warnings.push(...Array.from(groups, warningOfGroup))
  const plans: Plan[] = []
  for (const name of [...names].sort()) {
    const keyspace = new StoppedKeyspace(name, sources)
    const skip = (error: Error): void => {
      if (options.skipUnreadable !== true) throw error
      warnings.push(`all rows of "${name}" are left out, so keep these folders: ${error.message}`)
    }
    try {
      await keyspace.open()
      const { map } = keyspace
      if (map !== null) {
        const placement = partitionNamed(map.terms.partition, options.partitions ?? [])
        if (placement === undefined) skip(unknownPartition(name, map))
        else plans.push(await planOf(name, keyspace, map, placement))
      } else if (!marked.has(name)) keyspace.warnings.add(`"${name}" is skipped: no folder contains its shard map`)
      else {
        const why = `${marked.get(name)} contains the marker file ${MARKER}${name}, but no folder contains the shard map`
        keyspace.warnings.add(`all rows of "${name}" are lost, unless you have more folders: ${why}`)
      }
      warnings.push(...keyspace.warnings)
    } catch (error) {
      if (!(error instanceof NewerFormatError)) throw error
      skip(error)
    } finally {
      await keyspace.close()
    }
  }
  if (plans.length === 0)
    throw new BackupError('mismatch', [...new Set(warnings), 'pass the data folders of the nodes'].join('; '))
  const keyspaces = plans.map(({ name, id, partition, revision }) => ({ name, id, partition, revision }))
  const release = Math.max(...plans.map(({ map }) => releaseOf(map).required))
  // The new cluster lists these groups, so that they do not start empty.
  const lacks = Array.from(groups, groupLabel)
  const head = { atMs: null, keyspaces, release, ...(lacks.length > 0 && { lacks }) }
  return {
    keyspaces: plans.map(({ report }) => report),
    // The keyspaces share a log, so each finds the same damage.
    warnings: [...new Set(warnings)],
    backup: () => writeBackup(head, pagesIn(sources, plans)),
  }
}

/** Each replica group on a disk has the file `replicas-NAME`. */
function groupsIn(files: readonly string[]): readonly string[] {
  return files.flatMap((file) => /^replicas-([\w-]+)$/.exec(file)?.[1] ?? [])
}

function warningOfGroup(group: string): string {
  const wayOut = '"Operate a replica group" in the manual has the steps'
  return `replica group "${group}" is left out, so keep these folders until you have saved it; ${wayOut}`
}

function unknownPartition(name: string, { terms }: ShardMap): BackupError {
  const what = `"${name}" uses the custom partition "${terms.partition}"`
  return new BackupError('mismatch', `${what}: pass it to readFolders() in "partitions"`)
}

async function planOf(name: string, keyspace: StoppedKeyspace, map: ShardMap, placement: Partition): Promise<Plan> {
  const { partition } = map.terms
  const holdings: Holding[] = []
  const sure = new Set<number>()
  const lost = new Set<number>()
  let revision = 0
  for await (const shard of keyspace.shards(map, placement)) {
    holdings.push(...holdingsOf(shard))
    revision = Math.max(revision, (shard.machine.query({ kind: 'load' }) as Load).revision)
    const known = map.shards.find(({ number }) => number === shard.number)
    if (known !== undefined && shard.isPartial) lost.add(shard.number)
    if (known !== undefined && hasAllWrites(map, known, shard.replicas)) sure.add(shard.number)
  }
  // A preferred replica keeps the spans that a later split has taken from its shard.
  const rankOf = ({ shard, stage }: Holding): number => Number(stage === OWNING && keyspace.preferred.has(shard))
  holdings.sort((a, b) => rankOf(b) - rankOf(a) || b.transfer - a.transfer || b.stage - a.stage)
  const behind = new Set<number>()
  // No span starts or ends between two of these positions.
  const bounds = [...map.ranges.map(({ from }) => from), ...holdings.flatMap(({ from, to }) => [from, to ?? ''])]
  for (const position of new Set(bounds)) {
    const { shard } = map.ranges.findLast(({ from }) => from <= position)!
    const holding = holdings.find((one) => isIn(one, position))
    if (holding === undefined || holding.stage === RECEIVING) lost.add(shard)
    else if (holding.shard !== shard || holding.stage === GIVING || !sure.has(shard)) behind.add(shard)
  }
  const sorted = (shards: Iterable<number>): number[] => [...shards].sort((a, b) => a - b)
  const report = {
    name,
    shards: new Set(map.ranges.map(({ shard }) => shard)).size,
    lost: sorted(lost),
    behind: sorted(behind).filter((shard) => !lost.has(shard)),
  }
  return { name, id: map.id, partition, revision, report, map, placement, holdings }
}

function holdingsOf({ number: shard, machine }: StoppedShard): readonly Holding[] {
  const { pieces, outgoing, incoming, isRestoring } = machine.query({ kind: 'holdings' }) as Holdings
  if (isRestoring) return []
  const stageOf = (transfer: number): Holding['stage'] =>
    outgoing.some((one) => one.transfer === transfer && one.state === 'copying') ? GIVING : OWNING
  const given = outgoing.filter(({ state }) => state === 'fenced')
  const received = incoming.filter(({ isCancelled }) => !isCancelled)
  return [
    ...pieces.flatMap(({ from, to, transfer, isOwned }): Holding[] =>
      isOwned ? [{ from, to, shard, transfer, stage: stageOf(transfer) }] : [],
    ),
    ...given.map(({ span, transfer }): Holding => ({ ...span, shard, transfer, stage: GIVING })),
    // Partial rows rank above none, and below the complete rows of an earlier moment.
    ...received.map(({ span }): Holding => ({ ...span, shard, transfer: -1, stage: RECEIVING })),
  ]
}

/** Whether at least one of these replicas has every acknowledged write of a shard. */
function hasAllWrites({ terms }: ShardMap, shard: Shard, replicas: readonly string[]): boolean {
  const { copies } = shard
  const found = copies.filter(({ id }) => replicas.includes(id)).length
  if (terms.replicate.startsWith('multi-writer/')) return copies.length === 1 && found === 1
  const hasQuorums = /^(consensus|voting)/.test(terms.replicate)
  return hasQuorums && !isMoving(shard) ? 2 * found >= copies.length : found === copies.length
}

async function* pagesIn(sources: FolderSources, plans: readonly Plan[]): AsyncGenerator<Uint8Array, void, undefined> {
  for (const plan of plans) {
    const keyspace = new StoppedKeyspace(plan.name, sources)
    const unread = new Set(plan.holdings.map(({ shard }) => shard))
    try {
      await keyspace.open()
      for await (const shard of keyspace.shards(plan.map, plan.placement)) {
        unread.delete(shard.number)
        yield* pagesOf(plan.name, currentRows(plan, shard))
      }
    } finally {
      await keyspace.close()
    }
    if (unread.size > 0)
      throw new BackupError('unavailable', `the files of "${plan.name}" have changed; read the folders again`)
  }
}

/** The rows of a shard that no other shard has taken over. */
function* currentRows({ holdings, placement }: Plan, shard: StoppedShard): Generator<readonly [string, StoredRow]> {
  for (const [key, row] of shard.machine.entries()) {
    const position = placement.positionOf(key)
    if (holdings.find((holding) => isIn(holding, position))?.shard === shard.number) yield [key, row]
  }
}
