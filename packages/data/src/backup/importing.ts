/* The parts of a restore that are the same for the embedded store and for an engine. */
import type { ActorSystem } from '@troupe/core'
import { entityTypesOf } from '../entities/api/types.ts'
import { withStorageIds } from '../entities/format/row-format.ts'
import { byEntity, keyOf, SIDE_ROWS, stateRow } from '../entities/format/row-keys.ts'
import type { SavedPage } from '../local/backup-pages.ts'
import { BackupError, reasonOf } from '../rows/errors.ts'
import type { Partition } from '../rows/partition.ts'
import type { KeyedRow } from '../rows/row.ts'
import { clusterRelease } from '../shards/cluster-release.ts'
import { releaseName } from '../shards/versions.ts'
import { sleep } from '../time/sleep.ts'
import {
  type BackupChunks,
  type BackupHead,
  BackupReader,
  type CheckedBackup,
  checked,
  formatOf,
  type GroupChunk,
} from './format.ts'

/** The backup that a restore imports. */
export class BackupSource {
  readonly head: BackupHead
  /** Tells the imports of this backup from those of another one. */
  readonly name: string
  /** The names of the types that are not imported. */
  skipped: readonly string[] = []
  readonly #read: () => BackupChunks
  #checked: CheckedBackup | null = null

  /** The backup is verified while it is imported, so that it is read only once. */
  constructor(name: string, head: BackupHead, read: () => BackupChunks) {
    this.name = name
    this.head = head
    this.#read = read
  }

  /** Verifies a backup first, so that a corrupt one locks no shard. @throws {BackupError | NewerFormatError} */
  static async verified(read: () => BackupChunks): Promise<BackupSource> {
    const backup = await checked(read())
    const source = new BackupSource(backup.id, backup.head, read)
    source.#checked = backup
    return source
  }

  /** The types to import. */
  get keyspaces(): BackupHead['keyspaces'] {
    return this.head.keyspaces.filter(({ name }) => !this.skipped.includes(name))
  }

  /** Reads the backup, unless it was read to its end before. */
  async checked(): Promise<CheckedBackup> {
    this.#checked ??= await checked(this.#read())
    return this.#checked
  }

  /** @throws {BackupError} */
  async *groupChunks(): AsyncGenerator<GroupChunk, void, undefined> {
    const reader = await this.#open()
    try {
      yield* reader.groupChunks()
    } finally {
      await reader.close()
    }
  }

  /** @throws {BackupError} at the latest after the last page, if the backup is corrupt or has changed */
  async *pages(): AsyncGenerator<SavedPage, void, undefined> {
    const reader = await this.#open()
    for await (const page of reader.pages()) if (!this.skipped.includes(page.keyspace)) yield page
    this.#checked ??= reader.checked
    if (this.#checked.id !== reader.checked.id) throw changed()
  }

  async #open(): Promise<BackupReader> {
    const reader = new BackupReader(this.#read())
    if (JSON.stringify(await reader.head()) === JSON.stringify(this.head)) return reader
    await reader.close()
    throw changed()
  }
}

function changed(): BackupError {
  return new BackupError('corrupt', 'the backup has changed since it was checked')
}

/** The size of the rows that all shards import in one step. */
export const STEP_BYTES: number = 1024 * 1024

/** An upper bound of the encoded size of a row. */
export function bytesOfImport({ key, value }: KeyedRow): number {
  return 3 * key.length + value.length + 48
}

/** @throws {BackupError} unless this node has joined each keyspace of the backup, with a partition that has the same keys */
export function checkJoined(
  { keyspaces }: Pick<BackupHead, 'keyspaces'>,
  partitionOf: (name: string) => Partition | undefined,
): void {
  for (const { name, partition } of keyspaces) {
    const own = partitionOf(name)?.name
    const call = partition === byEntity.name ? 'entities()' : 'keyspace()'
    if (own === undefined)
      throw new BackupError(
        'mismatch',
        `the backup contains "${name}", which this node has not joined: call ${call} for it`,
      )
    if (own !== partition && ![own, partition].every((one) => one === 'hash' || one === 'range'))
      throw new BackupError(
        'mismatch',
        `"${name}" uses the partition "${partition}" in the backup, but "${own}" in this cluster; ` +
          `start the new cluster with "${partition}"`,
      )
  }
}

/**
 * Reads a backup, and yields its pages as the new cluster must store them.
 *
 * @param storageOf the id of a keyspace of the backup in the new cluster
 * @throws {BackupError}
 */
export async function* importedRows(
  system: ActorSystem,
  backup: BackupSource,
  storageOf: (name: string) => string,
): AsyncGenerator<SavedPage, void, undefined> {
  const saved = new Map(backup.keyspaces.map((keyspace) => [keyspace.name, keyspace]))
  // The marks of an inbox name the sender's storage. With the old name, handled messages would count as new.
  const renamed = (type: string, id: string): string => (saved.get(type)?.id === id ? storageOf(type) : id)
  const withNewIds = (row: KeyedRow): KeyedRow => {
    const isSide = row.key.startsWith(SIDE_ROWS)
    if (!isSide && row.key !== stateRow(keyOf(row.key))) return row
    return { ...row, value: withStorageIds(row.value, isSide, entityTypesOf(system).codec, renamed) }
  }
  for await (const { keyspace, rows } of backup.pages())
    yield { keyspace, rows: saved.get(keyspace)!.partition === byEntity.name ? rows.map(withNewIds) : rows }
}

/** Explains a failed restore. @param hasLocked whether it may have taken shards out of service */
export function failureOf(error: unknown, hasLocked: boolean): BackupError {
  if (error instanceof BackupError && !hasLocked) return error
  const cause = reasonOf(error)
  const why = cause instanceof Error ? cause.message : String(cause)
  const state = hasLocked
    ? 'is incomplete, and the cluster does not serve partial data'
    : 'failed without changing any data'
  const reason = cause instanceof BackupError ? cause.reason : 'unavailable'
  return new BackupError(reason, `the restore ${state}; run it again (${why})`, cause)
}

const RELEASE_POLL_MS = 200

/**
 * Waits until the cluster may store the rows of a backup. A new cluster may not have raised its release yet.
 *
 * @param keyspaces those that get rows @throws {BackupError}
 */
export async function awaitRelease(
  system: ActorSystem,
  head: BackupHead,
  keyspaces: readonly string[],
  timeoutMs: number,
): Promise<void> {
  if (formatOf(head) === 1) return
  const release = system.extension(clusterRelease)
  const untilMs = system.clock.now() + timeoutMs
  while (!keyspaces.every((name) => release.allows('backup-2', name))) {
    if (system.clock.now() >= untilMs) throw releaseError(head, release.waitingFor)
    await sleep(system, RELEASE_POLL_MS)
  }
}

function releaseError(head: BackupHead, waitingFor: readonly string[]): BackupError {
  const what = `nothing was restored: the backup needs a cluster of release ${releaseName(head.release!)}`
  if (waitingFor.length === 0) return new BackupError('unavailable', `${what}; check \`troupe status\`, and try again`)
  return new BackupError(
    'old-nodes',
    `${what}; start ${waitingFor.join(', ')} with that release, and without "keepRelease"`,
  )
}
