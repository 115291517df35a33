// Names as versions up to format 2 have kept them: each storage node has a file for each name, called by its hash.
import { createHash } from 'node:crypto'
import { readdir, readFile, rm } from 'node:fs/promises'
import { join } from 'node:path'
import type { Logger } from '@troupe/core'
import type { RegisterEntry } from '@troupe/strategies/replication'
import type { FileSystem } from '../file-system.ts'
import { Limit } from '../model/limit.ts'
import type { Manifest } from '../model/manifest.ts'
import type { ClusterNode } from '../nodes/cluster-node.ts'
import { COMPLETE } from './rows.ts'

/** An entry as it stands in its file: JSON, with the block ids in hex, and the SHA-256 of that in the next line. */
interface Saved {
  readonly key: string
  readonly entry: Omit<RegisterEntry, 'value'> & {
    readonly value: (Omit<Manifest, 'blocks'> & { blocks: string }) | null
  }
}

const AT_ONCE = 64

/**
 * Takes over the names that are in the folders of the storage nodes, and deletes these. Nobody may use the file system meanwhile.
 * One that was cut short begins again.
 *
 * @param folders of all storage nodes
 */
export async function takeOverNames(
  folders: readonly string[],
  { names, system: { log } }: ClusterNode,
  fileSystem: FileSystem,
): Promise<void> {
  const old = folders.map((folder) => join(folder, 'names'))
  const files = new Map<string, string[]>()
  for (const folder of old) {
    for (const file of await readdir(folder).catch(() => []))
      if (file.endsWith('.json')) files.set(file, [...(files.get(file) ?? []), folder])
  }
  if ((await names.get(COMPLETE)) === undefined) {
    if (files.size > 0) log.info(`taking over ${files.size} names of an earlier version`)
    const limit = new Limit(AT_ONCE)
    const takeOver = async (file: string, folders: readonly string[]): Promise<void> => {
      const { key, entry } = await latest(file, folders, log)
      if (entry.value === null) return
      const { blocks, ...manifest } = entry.value
      await fileSystem.adopt(key, { ...manifest, blocks: new Uint8Array(Buffer.from(blocks, 'hex')) })
    }
    await Promise.all([...files].map(([file, folders]) => limit.run(() => takeOver(file, folders))))
    await names.put(COMPLETE, { closedMs: Date.now() })
  }
  for (const folder of old) await rm(folder, { recursive: true, force: true })
}

/** A majority has the latest write of each name, so a few damaged files lose none. */
async function latest(file: string, folders: readonly string[], log: Logger): Promise<Saved> {
  const found: Saved[] = []
  for (const folder of folders) {
    const path = join(folder, file)
    const [json = '', hash] = (await readFile(path, 'utf8')).split('\n')
    if (hash === createHash('sha256').update(json).digest('hex')) found.push(JSON.parse(json))
    else log.warn(`${path} is damaged; the name is taken from the other nodes`)
  }
  const [last] = found.sort((a, b) => b.entry.counter - a.entry.counter || (a.entry.writer < b.entry.writer ? 1 : -1))
  if (last !== undefined) return last
  const wayOut = 'bring back the folder of another node, or delete this file to go on without its name'
  throw new Error(`${file} is damaged in ${folders.join(', ')}; ${wayOut}`)
}
