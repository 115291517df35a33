import { hash } from 'node:crypto'
import { existsSync } from 'node:fs'
import { readdir, readFile, rm } from 'node:fs/promises'
import { join } from 'node:path'
import type { Logger } from '@troupe/core'
import { BackupError } from '@troupe/core/internal/operations'
import { nodeDisk } from '@troupe/core/node-disk'
import { exportBackup, type Keyspace, type Recovery, readFolders } from '@troupe/data'
import type { RegisterEntry } from '@troupe/strategies/replication'
import { Limit } from '../model/limit.ts'
import type { Manifest } from '../model/manifest.ts'
import { COMPLETE, markCreated, type NameRow } from '../names/rows.ts'
import { type Cluster, SERVED_NAME_COPIES } from './cluster.ts'
import { startMemoryCluster } from './memory-cluster.ts'

/** An entry as it stands in its file: JSON, with the block ids in hex, and the SHA-256 of that in the next line. */
interface Saved {
  readonly key: string
  readonly entry: Omit<RegisterEntry, 'value'> & {
    readonly value: (Omit<Manifest, 'blocks'> & { blocks: string }) | null
  }
}

const AT_ONCE = 64
/** The length of the JSON of the rows in one batch. */
const BATCH_LENGTH = 128 * 1024
const PATIENT = { timeoutMs: 60_000 } as const

/** The old names of the storage nodes in one folder. */
export class OldNames {
  readonly #folder: string
  readonly #nodes: readonly string[]

  constructor(folder: string, nodes: readonly string[]) {
    this.#folder = folder
    this.#nodes = nodes
  }

  get exist(): boolean {
    return this.#existing('names', 'keyspace').length > 0
  }

  /**
   * Copies them into the stores of the stopped nodes. It can be repeated after a crash.
   *
   * @param beforeChange called once the names are known to be complete
   */
  async migrate(beforeChange: () => Promise<void>): Promise<void> {
    const recovery = await this.#readKeyspace()
    await beforeChange()
    // These files are a cache of the logs and snapshots, and the new stores use the same folder. The copy reads only `keyspace/`.
    await this.#delete('rows')
    const nodes = this.#nodes
    const cluster = await startMemoryCluster({
      folder: this.#folder,
      size: nodes.length,
      nodes,
      port: 0,
      nameCopies: SERVED_NAME_COPIES,
    })
    try {
      const { keyspace } = cluster.files
      if (recovery !== null) await copyRows(recovery, keyspace)
      if ((await keyspace.get(COMPLETE, PATIENT)) === undefined) await adoptFiles(this.#existing('names'), cluster)
    } finally {
      await cluster.stop()
    }
  }

  delete(): Promise<void> {
    return this.#delete('names', 'keyspace')
  }

  async #readKeyspace(): Promise<Recovery | null> {
    const folders = this.#existing('keyspace')
    if (folders.length === 0) return null
    const disks = Object.fromEntries(folders.map((folder) => [folder, nodeDisk(folder)]))
    const recovery = await readFolders(disks).catch((error: unknown) => {
      // An earlier release was stopped before it had created the keyspace, so the names of format 2 are current.
      const hasFiles = this.#existing('names').length === this.#nodes.length
      if (hasFiles && error instanceof BackupError && error.reason === 'mismatch') return null
      throw error
    })
    if (recovery === null) return null
    if (recovery.keyspaces.every(({ lost, behind }) => lost.length + behind.length === 0)) return recovery
    throw new Error(['too few nodes have an intact replica of the names', ...recovery.warnings].join('; '))
  }

  #existing(...parts: readonly string[]): readonly string[] {
    return this.#nodes.flatMap((node) => parts.map((part) => join(this.#folder, node, part))).filter(existsSync)
  }

  async #delete(...parts: readonly string[]): Promise<void> {
    for (const path of this.#existing(...parts)) await rm(path, { recursive: true })
  }
}

async function copyRows(recovery: Recovery, keyspace: Keyspace<NameRow>): Promise<void> {
  let complete: NameRow | null = null
  let batch: { readonly key: string; readonly value: NameRow }[] = []
  let length = 0
  for await (const line of exportBackup(recovery.backup())) {
    const { key, value, expiresAtMs } = JSON.parse(line, revive)
    // Such a row belongs to a request that was in progress.
    if (expiresAtMs !== undefined) continue
    if (key === COMPLETE) {
      complete = value
      continue
    }
    batch.push({ key, value })
    length += line.length
    if (length < BATCH_LENGTH) continue
    await keyspace.batch(batch, PATIENT)
    batch = []
    length = 0
  }
  if (batch.length > 0) await keyspace.batch(batch, PATIENT)
  // Last, because no block is collected without this row.
  if (complete !== null) await keyspace.put(COMPLETE, complete, PATIENT)
}

/** Decodes the values of an export that the rows of names can have. */
function revive(_key: string, value: unknown): unknown {
  const { $bytes, $number, $undefined } = Object(value)
  if ($bytes !== undefined) return Uint8Array.fromBase64($bytes)
  if ($number !== undefined) return Number($number)
  return $undefined === true ? undefined : value
}

/** Copies the names of format 2. */
async function adoptFiles(folders: readonly string[], { files, observer }: Cluster): Promise<void> {
  const holders = new Map<string, string[]>()
  for (const folder of folders)
    for (const file of await readdir(folder)) if (file.endsWith('.json')) holders.getOrInsert(file, []).push(folder)
  const adopt = async (file: string): Promise<void> => {
    const { key, entry } = await latest(file, holders.get(file)!, observer.log)
    if (entry.value === null) return
    const { blocks, ...manifest } = entry.value
    await files.adopt(key, { ...manifest, blocks: Uint8Array.fromHex(blocks) })
  }
  const limit = new Limit(AT_ONCE)
  await Promise.all([...holders.keys()].map((file) => limit.run(() => adopt(file))))
  await markCreated(observer, files.keyspace)
}

/** A majority has the latest write of each name, so a few corrupt files lose none. */
async function latest(file: string, folders: readonly string[], log: Logger): Promise<Saved> {
  const found: Saved[] = []
  for (const folder of folders) {
    const path = join(folder, file)
    const [json = '', sha256] = (await readFile(path, 'utf8')).split('\n')
    if (sha256 === hash('sha256', json)) found.push(JSON.parse(json))
    else log.warn(`${path} is corrupt; the name is taken from the other nodes`)
  }
  const [last] = found.sort((a, b) => b.entry.counter - a.entry.counter || (a.entry.writer < b.entry.writer ? 1 : -1))
  if (last !== undefined) return last
  const wayOut = 'bring back the folder of another node, or delete this file to continue without its name'
  throw new Error(`${file} is corrupt in ${folders.join(', ')}; ${wayOut}`)
}
