/** The final checks of the scenario `files`. They read the drives directly, and compare the status with them. */
import type { SimulatedCluster } from '@troupe/testkit'
import { type BlockId, COPIES } from '../../packages/files/src/model/block.ts'
import { FileSystemError } from '../../packages/files/src/model/file-system-error.ts'
import { unpackIds } from '../../packages/files/src/model/packed-ids.ts'
import { uploadKey } from '../../packages/files/src/names/rows.ts'
import { verdictOn } from '../checks/true-status.ts'
import { pathOf, perform, pick, type Request, type Site, siteOf, TIMEOUT_MS } from './application.ts'
import { blocksOf, idsOf, type Version } from './model.ts'

/** The healers avoid a drive for a minute after it was full. */
const REPAIR_MS = 90_000
const COLLECT_MS = 200_000
/** The wait for the collector nearly doubles a run. */
const COLLECT_ONE_IN = 4

interface Stored {
  readonly path: string
  readonly version: Version
  readonly ids: readonly BlockId[]
}

export async function auditFiles(cluster: SimulatedCluster): Promise<void> {
  const random = cluster.world.random.stream('audit')
  const { name } = pick(random, [...cluster.nodes.values()])
  const site = cluster.nodes.get(name)!.outside(siteOf)
  const drives = [...site.drives.values()]
  const replicasOf = (id: BlockId): number => drives.filter((drive) => drive.isIntact(id)).length
  await cluster.sleep(TIMEOUT_MS)
  const files = site.files.get(name)!
  const stored = await readAll(cluster, site, name)
  const needed = stored.flatMap(({ ids }) => ids)

  await until(cluster, 'the background scrub notices each missing replica', () =>
    drives.every(({ ids, harmed }) => needed.every((id) => !ids.has(id) || harmed.get(id) !== 'missing')),
  )
  // The background scrub takes a week to find a corrupt one.
  await until(cluster, 'a scrub finds no lost file', async () => (await files.scrub()).lost.count === 0)
  await until(cluster, 'the status is whole', async () => (await files.status()).isWhole)
  const lacking = stored.find(({ ids }) => ids.some((id) => replicasOf(id) < COPIES))
  if (lacking !== undefined) throw new Error(`the status is whole, but ${lacking.path} lacks a replica`)
  await until(cluster, 'each block has exactly three replicas', () => needed.every((id) => replicasOf(id) === COPIES))

  if (needed.length > 0) await loseBlock(cluster, site, name, stored, pick(random, needed))
  if (random.below(COLLECT_ONE_IN) > 0) return
  if (random.below(2) === 0) {
    for (const { path } of stored) await files.delete(path)
    const isFreed = async (): Promise<boolean> => {
      const uploading = await uploadingBlocks(site, name)
      return needed.every((id) => replicasOf(id) === 0 || uploading.includes(id))
    }
    return until(cluster, 'the blocks of deleted files are freed', isFreed, COLLECT_MS)
  }
  await files.purge()
  const kept = [...needed, ...(await uploadingBlocks(site, name))]
  const isTidy = (): boolean => drives.every(({ ids }) => unpackIds(ids.packed()).every((id) => kept.includes(id)))
  await until(cluster, 'only the blocks of files are left', () => isTidy() && needed.every(replicasOf), COLLECT_MS)
}

/** The row of an upload whose node has crashed protects its blocks for ten minutes. */
async function uploadingBlocks({ names }: Site, name: string): Promise<readonly BlockId[]> {
  const ids: BlockId[] = []
  for await (const { value } of names.get(name)!.list({ prefix: uploadKey('') }))
    if ('blocks' in value) ids.push(...unpackIds(value.blocks))
  return ids
}

/** The checker of the history judges these reads. */
async function readAll(cluster: SimulatedCluster, site: Site, name: string): Promise<readonly Stored[]> {
  const stored: Stored[] = []
  const read = async (request: Request): Promise<void> => {
    const { key, side } = request
    const path = pathOf(key, side)
    await until(cluster, `${path} can be read`, async () => {
      const answer = await cluster.operation('read', { key, value: request, read: true }, () =>
        perform(site.nodes.get(name)!, request),
      )
      if (answer) stored.push({ path, version: answer as Version, ids: idsOf(answer as Version) })
      return answer !== undefined
    })
  }
  const keys = [...new Set(cluster.history.flatMap(({ key }) => key ?? []))]
  await Promise.all(keys.flatMap((key) => [0, 1].map((side) => read({ f: 'read', key, side }))))
  return stored
}

/** Corrupts all replicas of a block. Exactly its files must count as lost, until one of them is stored again. */
async function loseBlock(
  cluster: SimulatedCluster,
  site: Site,
  name: string,
  stored: readonly Stored[],
  id: BlockId,
): Promise<void> {
  const files = site.files.get(name)!
  const victims = stored.filter(({ ids }) => ids.includes(id))
  const paths = victims.map(({ path }) => path).sort()
  for (const drive of site.drives.values()) drive.harmed.set(id, 'corrupt')
  await until(cluster, `a scrub and the verdict report the loss of ${paths}`, async () => {
    const { lost } = await files.scrub()
    const faults = (await verdictOn(cluster, site.nodes.get(name)!.system)) ?? []
    const isNamed = faults.some(
      ({ kind, cause }) => kind === 'files-lost' && paths.some((path) => cause.includes(path)),
    )
    return isNamed && lost.paths.toSorted().join() === paths.join()
  })
  const { path, version } = victims[0]!
  await files.write(path, Buffer.concat(blocksOf(version)))
  await until(cluster, 'the status is whole again', async () => (await files.status()).isWhole)
}

async function until(
  cluster: SimulatedCluster,
  law: string,
  holds: () => boolean | Promise<boolean>,
  withinMs = REPAIR_MS,
): Promise<void> {
  let failure = ''
  for (const endMs = cluster.nowMs + withinMs; cluster.nowMs < endMs; await cluster.sleep(2_000)) {
    try {
      if (await holds()) return
    } catch (error) {
      if (!(error instanceof FileSystemError)) throw error
      failure = `: ${error.message}`
    }
  }
  throw new Error(`after ${withinMs} ms it is not true that ${law}${failure}`)
}
