/** Incidents of a whole site. One may follow the faults of a run, on the files and leftovers that those have caused. */
import { buffer } from 'node:stream/consumers'
import type { Clock } from '@troupe/core'
import { memoryEngine, store } from '@troupe/data'
import type { SimulatedCluster } from '@troupe/testkit'
import { BLOCK_BYTES } from '../../../packages/files/src/model/block.ts'
import { FileSystemError } from '../../../packages/files/src/model/file-system-error.ts'
import { verdictOn } from '../../shared/checks/true-status.ts'
import type { Site } from './application.ts'
import { blocksOf, type Stored, type Version, versionOf } from './model.ts'
import { COLLECT_MS, until } from './until.ts'

/** @param name the node that serves the requests */
export type Incident = (cluster: SimulatedCluster, site: Site, name: string, stored: readonly Stored[]) => Promise<void>

type Written = Pick<Stored, 'path' | 'version'>

/** The space that each disk has left when the uploads begin. */
const FREE_BYTES = 8 * BLOCK_BYTES
const REFUSAL = 'uploads of files are refused'
const MAX_UPLOADS = 100
/** 10 Mbit/s. */
const SLOW_BYTES_PER_SECOND = 1_250_000
const SLOW_FILES = 8

/** Uploads fill all disks. Their refusal is a fault, reads and deletes work, and the deletes make room. */
export const fillDisks: Incident = async (cluster, site, name, stored) => {
  const files = site.files.get(name)!
  const isReported = async (text: string): Promise<boolean> => {
    const faults = (await verdictOn(cluster, site.nodes.get(name)!.system)) ?? []
    return faults.some(({ cause }) => cause.includes(text))
  }
  for (const drive of site.drives.values()) drive.leaveFree(FREE_BYTES)
  await cluster.sleep(1_000)
  const written: Written[] = []
  await until(cluster, 'uploads are refused, and the verdict says so', async () => {
    try {
      while (written.length < MAX_UPLOADS) written.push(await write(site, name, `large -${written.length}`))
    } catch (error) {
      if (!(error instanceof FileSystemError) || error.code !== 'DISK_FULL') throw error
    }
    return isReported(REFUSAL)
  })
  for (const [node, drive] of site.drives)
    if ((await drive.room()).freeBytes === 0) throw new Error(`blocks have taken the reserve of ${node}`)
  await verify(site, name, [...stored, ...written])
  for (const { path } of written) await files.delete(path)
  await until(cluster, 'deletes end the refusal', async () => !(await isReported(REFUSAL)), COLLECT_MS)
  await until(cluster, 'a write works again', async () => Boolean(await write(site, name, 'block -1')), COLLECT_MS)
  for (const drive of site.drives.values()) drive.leaveFree(null)
  await until(cluster, 'all nodes notice their larger disks', async () => !(await isReported('disk space')))
}

/** An operator restores an older backup of the names, and minutes later the newest one. No file is lost. */
export const restoreOlderNames: Incident = async (cluster, site, name, stored) => {
  const backUp = (): Promise<Buffer> => buffer(store(site.nodes.get(name)!.system).backup())
  const all = [...stored, await write(site, name, 'block -1')]
  const older = await backUp()
  all.push(await write(site, name, 'block -2'), await write(site, name, 'shared -3'))
  const newest = await backUp()

  await restore(cluster, site, name, older)
  await cluster.sleep(COLLECT_MS)
  await until(
    cluster,
    'the later blocks are reported',
    async () => ((await site.files.get(name)!.status()).unknownBlocks ?? 0) >= 2,
  )
  await restore(cluster, site, name, newest)
  await until(cluster, 'the restored files are whole', async () => (await site.files.get(name)!.status()).isWhole)
  await verify(site, name, all)
}

/** All links become slow. Concurrent uploads succeed, and so do their downloads on all nodes. */
export const narrowLinks: Incident = async ({ world }, site, name) => {
  const nodes = [...site.nodes.keys()]
  const shape = (link: { readonly bytesPerSecond?: number }): void => {
    for (const from of nodes) for (const to of nodes) if (from !== to) world.shapeLink(from, to, link)
  }
  shape({ bytesPerSecond: SLOW_BYTES_PER_SECOND })
  const written = await Promise.all(Array.from({ length: SLOW_FILES }, (_, i) => write(site, name, `large -${i}`)))
  await Promise.all(nodes.map((node) => verify(site, node, written)))
  shape({})
}

/** As the manual says: all nodes start with their blocks, but without names. */
async function restore(cluster: SimulatedCluster, site: Site, name: string, backup: Buffer): Promise<void> {
  const nodes = [...site.nodes.keys()]
  for (const node of nodes) cluster.world.wipe(node)
  site.createEngine = (clock: Clock) => memoryEngine(clock)
  await Promise.all(nodes.map((node) => cluster.world.boot(node)))
  await store(site.nodes.get(name)!.system).restore(() => [backup])
}

/** The numbers of the versions are negative, unlike those of the clients. */
async function write(site: Site, name: string, label: string): Promise<Written> {
  const file = { path: `incident/${label}`, version: label as Version }
  await site.files.get(name)!.write(file.path, Buffer.concat(blocksOf(file.version)))
  return file
}

async function verify(site: Site, name: string, files: readonly Written[]): Promise<void> {
  const reads = files.map(async ({ path, version }) => {
    const found = versionOf(await buffer(site.files.get(name)!.read(path)))
    if (found !== version) throw new Error(`${path} has ${found} in place of ${version}`)
  })
  await Promise.all(reads)
}
