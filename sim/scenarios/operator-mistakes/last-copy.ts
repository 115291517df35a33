/** The procedures that harm the last good copy of acknowledged writes, or leave only one. */
import { readFolders } from '@troupe/data'
import type { SimulatedCluster } from '@troupe/testkit'
import { shuffled } from '../../../packages/testkit/src/nemesis/shuffle.ts'
import { damageLogEnd } from '../../shared/faults/log-end.ts'
import { lastRowFaultMs } from '../../shared/faults/row-files.ts'
import { Inspector } from './inspection.ts'
import { afterFaults, mounted, randomOf, replaceCluster, start } from './procedures.ts'

const WRITES = 3
/** A node has recorded what it has synced after this time. */
const RECORD_MS = 2_000
/** Time for nodes to form a cluster, and to serve if they see no obstacle. */
const SERVE_MS = 6_000
/** A node notices within this time that its files are gone. */
const NOTICE_MS = 60_000

/**
 * Stops all nodes or cuts their power, and damages the end of one log. If the cluster can spare a node, that one has missed the last
 * writes, and the intact node returns last.
 */
export async function damageLog(cluster: SimulatedCluster): Promise<void> {
  const operator = await Inspector.of(cluster)
  const { site } = operator
  const { world } = cluster
  const all = site.deployed
  const random = randomOf(cluster)
  const [victim, intact, lagging] = shuffled(random, all) as [string, string?, string?]
  const damage = shuffled(random, ['flipped', 'zeroed', 'cut'] as const)[0]!
  // No node can notice missing bytes of a write that nothing has followed, and a flipped bit takes a peer to settle.
  const mayBeSudden = damage === 'flipped' && lagging !== undefined
  if (!mayBeSudden) await afterFaults(cluster)
  await operator.untilHealthy()
  if (lagging !== undefined) await halt(operator, [lagging], 'crash')
  await write(operator, victim)
  const way = random.below(2) === 0 ? 'stop' : 'crash'
  site.isOpen = mayBeSudden || way === 'stop'
  if (!site.isOpen) await cluster.sleep(RECORD_MS)
  await halt(operator, all, way)
  const folders = all.map((name) => [name, world.files(name)] as const)
  damageLogEnd(world, victim, damage, random)

  site.isOpen = lagging !== undefined
  start(operator, all)
  if (lagging !== undefined) await halt(operator, [intact!], 'crash')
  await cluster.sleep(SERVE_MS)
  await operator.attempt(victim, async (node) => void (await Promise.all([node.list(), node.statements()])))
  // Fewer than three nodes cannot repair a log, so the operator puts the intact files back.
  if (lagging === undefined) for (const [name, files] of folders) world.setFiles(name, files)
  start(operator, lagging === undefined ? all : [intact!])
  site.isOpen = true
  await operator.untilHealthy()
  await operator.audit()
}

/** Deletes one file or the whole folder under each running node, as a deployment does that cleans up. A minute later the power fails. */
export async function deleteFiles(cluster: SimulatedCluster): Promise<void> {
  const operator = await Inspector.of(cluster)
  const { site } = operator
  const { world } = cluster
  const random = randomOf(cluster)
  await afterFaults(cluster)
  await operator.untilHealthy()
  const deletedMs = cluster.nowMs
  const folders = site.deployed.map((name) => [name, world.files(name)] as const)
  for (const [name, folder] of folders) {
    const files = shuffled(random, [...folder.keys()])
    for (const file of random.below(2) === 0 ? files : files.slice(0, 1)) world.unlink(name, file)
  }
  site.isOpen = random.below(2) === 0
  await cluster.sleep(NOTICE_MS)
  site.isOpen = true
  if (await hasLostRowsToo(operator)) {
    site.ledger.rollBack(deletedMs)
    for (const [name, folder] of folders) world.setFiles(name, folder)
  } else await write(operator, site.deployed[0]!)
  start(operator, site.deployed)
  await operator.untilHealthy()
  await operator.audit()
}

/** A replica whose row file fails before its snapshot is back has nothing left. It has to stop, and the status has to say so. */
async function hasLostRowsToo(operator: Inspector): Promise<boolean> {
  const first = operator.site.deployed[0]!
  if (lastRowFaultMs(operator.cluster.nodes.get(first)!) === 0) return false
  const problem = await operator.attempt(first, async ({ store }) => {
    const { nodes } = await store.status()
    return nodes.find((node) => node.problem !== null)?.problem
  })
  return typeof problem === 'string'
}

/**
 * Gives one of three nodes an old folder while another one lags, so that these two continue without acknowledged writes. The third
 * node has to report that, and a recovery from its folder has the writes.
 */
export async function loseWrites(cluster: SimulatedCluster): Promise<void> {
  const operator = await Inspector.of(cluster)
  const { site } = operator
  const { world } = cluster
  const all = site.deployed
  if (all.length !== 3) return
  const [old, intact, lagging] = shuffled(randomOf(cluster), all) as [string, string, string]
  await afterFaults(cluster)
  await operator.untilHealthy()
  site.isOpen = false
  const folder = world.files(old)
  await halt(operator, [lagging], 'crash')
  await write(operator, intact)
  await cluster.sleep(RECORD_MS)
  await halt(operator, all, 'stop')
  const lostMs = cluster.nowMs

  world.setFiles(old, folder)
  start(operator, [old, lagging])
  await write(operator, old)
  start(operator, [intact])
  await operator.until('a known loss is a fault', old, async (node) => {
    const kinds = (await node.faults()).map(({ kind }) => kind)
    return kinds.includes('data-lost') ? null : `it reports ${kinds.join(', ') || 'no fault'}`
  })
  await cluster.sleep(SERVE_MS)
  await halt(operator, all, 'stop')
  site.ledger.rollBack(lostMs)
  // Alarms and messages have continued in the shards that have lost nothing.
  site.ledger.giveUp('transfers')
  const recovery = await readFolders(await mounted(cluster, [intact]), { setAside: true })
  site.idle = []
  await replaceCluster(operator, all, recovery.backup())
  await operator.audit()
}

async function write(operator: Inspector, name: string): Promise<void> {
  for (let i = 0; i < WRITES; i++)
    await operator.until('a quorum serves', name, async (node) => void (await node.put()))
}

/** Ends the application on these machines, until `start`. */
async function halt({ cluster, site }: Inspector, names: readonly string[], way: 'stop' | 'crash'): Promise<void> {
  site.idle = names
  await Promise.all(names.map((name) => cluster.world[way](name)))
}
