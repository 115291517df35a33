/** The final checks of the scenario `files`. They read the drives directly, and compare the status with them. */
import type { SimulatedCluster } from '@troupe/testkit'
import { type BlockId, COPIES } from '../../../packages/files/src/model/block.ts'
import { unpackIds } from '../../../packages/files/src/model/packed-ids.ts'
import { uploadKey } from '../../../packages/files/src/names/rows.ts'
import { verdictOn } from '../../shared/checks/true-status.ts'
import { pathOf, perform, pick, type Request, replicasOf, type Site, siteOf, TIMEOUT_MS } from './application.ts'
import { fillDisks, type Incident, narrowLinks, restoreOlderNames } from './incidents.ts'
import { blocksOf, idsOf, type Stored, type Version } from './model.ts'
import { COLLECT_MS, until } from './until.ts'

export async function auditFiles(cluster: SimulatedCluster): Promise<void> {
  const random = cluster.world.random.stream('audit')
  const { name } = pick(random, [...cluster.nodes.values()])
  const site = cluster.nodes.get(name)!.outside(siteOf)
  const drives = [...site.drives.values()]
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
  const lacking = stored.find(({ ids }) => ids.some((id) => replicasOf(site, id) < COPIES))
  if (lacking !== undefined) throw new Error(`the status is whole, but ${lacking.path} lacks a replica`)
  await until(cluster, 'each block has exactly three replicas', () =>
    needed.every((id) => replicasOf(site, id) === COPIES),
  )

  if (needed.length > 0) await loseBlock(cluster, site, name, stored, pick(random, needed))
  // A run has only one, because each wait for the collector nearly doubles it.
  const incident = pick(random, [deleteAll, purge, fillDisks, restoreOlderNames, narrowLinks])
  await incident(cluster, site, name, stored)
  await until(cluster, 'the status is whole at the end', async () => (await site.files.get(name)!.status()).isWhole)
}

const deleteAll: Incident = async (cluster, site, name, stored) => {
  const needed = stored.flatMap(({ ids }) => ids)
  for (const { path } of stored) await site.files.get(name)!.delete(path)
  const isFreed = async (): Promise<boolean> => {
    const uploading = await uploadingBlocks(site, name)
    return needed.every((id) => replicasOf(site, id) === 0 || uploading.includes(id))
  }
  await until(cluster, 'the blocks of deleted files are freed', isFreed, COLLECT_MS)
}

const purge: Incident = async (cluster, site, name, stored) => {
  const needed = stored.flatMap(({ ids }) => ids)
  const drives = [...site.drives.values()]
  await site.files.get(name)!.purge()
  const kept = [...needed, ...(await uploadingBlocks(site, name))]
  const isTidy = (): boolean => drives.every(({ ids }) => unpackIds(ids.packed()).every((id) => kept.includes(id)))
  await until(
    cluster,
    'only the blocks of files are left',
    () => isTidy() && needed.every((id) => replicasOf(site, id) > 0),
    COLLECT_MS,
  )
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
