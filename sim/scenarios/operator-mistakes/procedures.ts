import type { Disk, Random } from '@troupe/core'
import { type Recovery, readFolders } from '@troupe/data'
import { type SimulatedCluster, SimulatedDisk, type SimulatedNode } from '@troupe/testkit'
import { shuffled } from '../../../packages/testkit/src/nemesis/shuffle.ts'
import { countReplicasOf } from '../../shared/checks/true-status.ts'
import { startNode } from './application.ts'
import { Inspector } from './inspection.ts'
import { FAULTS_MS } from './site.ts'

/** Time for the users of a cluster that is about to change again, in ms. */
const USE_MS = 1_000
const STEP = { timeoutMs: 3_000 } as const
/** The machine on which the operator reads folders. */
const TERMINAL = 'terminal'
const SPARE = 'spare'

/** A cluster of one node grows to three and shrinks again. A larger one shrinks to one node and grows again. */
export async function resize(cluster: SimulatedCluster): Promise<void> {
  const operator = await Inspector.of(cluster)
  const all = operator.site.deployed
  await operator.untilHealthy()
  for (const names of [all.length === 1 ? [...all, ...spareMachines(cluster, 2)] : all.slice(0, 1), all]) {
    await (names.length > 1 ? grow(operator, names) : shrink(operator, names))
    await operator.untilHealthy()
    await cluster.sleep(USE_MS)
  }
}

/** Makes a backup under load, and a new cluster from it. */
export async function restore(cluster: SimulatedCluster): Promise<void> {
  const operator = await Inspector.of(cluster)
  const { site } = operator
  const all = site.deployed
  let backup = { chunks: [] as Uint8Array[], atMs: 0 }
  await operator.until('a backup is made', all.at(-1)!, async ({ store }) => {
    const made = { chunks: [] as Uint8Array[], atMs: cluster.nowMs }
    for await (const chunk of store.backup(STEP)) made.chunks.push(chunk)
    backup = made
  })
  site.ledger.rollBack(backup.atMs)
  await replaceCluster(operator, all, backup.chunks)
}

/** Kills all nodes under load, and makes a new cluster from some of their folders. It loses no more than the report says. */
export async function recover(cluster: SimulatedCluster): Promise<void> {
  const operator = await Inspector.of(cluster)
  const { site } = operator
  const all = site.deployed
  await operator.untilHealthy()
  await cluster.sleep(USE_MS)
  site.deployed = []
  for (const name of all) cluster.world.crash(name)
  const random = randomOf(cluster)
  const recovery = await readFolders(await mounted(cluster, shuffled(random, all).slice(random.below(all.length))))
  if (!isWhole(recovery, 'rows')) site.ledger.giveUp('rows')
  if (!isWhole(recovery, 'account')) site.ledger.giveUp('transfers')
  await replaceCluster(operator, all, recovery.backup())
}

/** Removes a running or a lost node, and gives its machine an empty disk. */
export async function remove(cluster: SimulatedCluster): Promise<void> {
  const operator = await Inspector.of(cluster)
  const { site } = operator
  const { world } = cluster
  const { length } = site.deployed
  const random = randomOf(cluster)
  const [removed, other] = shuffled(random, site.deployed)
  if (removed === undefined || other === undefined) return
  await operator.untilHealthy()
  if (length > 2 && random.below(2) === 0) {
    site.idle = [removed]
    world.crash(removed)
  }
  await operator.until('a node is removed', other, async ({ store }) => {
    const { isReady, nodes } = await store.status()
    if (!isReady) return 'it has no shard map'
    // An earlier attempt may have succeeded.
    if (nodes.some(({ lastName }) => lastName === removed)) await store.remove(removed, { ...STEP, force: length < 4 })
    return null
  })
  world.setFiles(removed, new Map())
  start(operator, [removed])
  await operator.untilHealthy()
}

/** Grows to six nodes in three zones, and loses one zone. The others serve meanwhile. Then the cluster shrinks again. */
export async function loseZone(cluster: SimulatedCluster): Promise<void> {
  const operator = await Inspector.of(cluster)
  const { site } = operator
  const { world } = cluster
  const all = site.deployed
  // More new nodes would be a majority, and could create a second cluster.
  if (all.length < 3) return
  await operator.untilHealthy()
  const spares = spareMachines(cluster, 6 - all.length)
  for (const name of spares) world.setFiles(name, new Map())
  site.configuration = { ...site.configuration, zones: 3 }
  await deploy(operator, [...all, ...spares])
  await operator.until('the replicas are in different zones', all[0]!, async ({ store }) => {
    const { zones, moving } = await store.status()
    const isSafe = zones.length === 3 && moving === 0 && zones.every(({ atRisk }) => atRisk === 0)
    return isSafe ? null : `${moving} replicas move, and the zones are ${JSON.stringify(zones)}`
  })

  const zone = `zone-${randomOf(cluster).below(3)}`
  const lost = site.deployed.filter((name) => site.zoneOf(name) === zone)
  site.idle = lost
  for (const name of lost) world.crash(name)
  for (const name of site.deployed.filter((name) => !lost.includes(name)))
    await operator.until(
      'the other zones serve',
      name,
      async (node) => void (await Promise.all([node.put(), node.transfer(), node.list()])),
    )
  start(operator, lost)
  await operator.untilHealthy()
  await shrink(operator, all)
  await operator.untilHealthy()
}

/** Deletes the folders of all nodes, and restores a backup into a cluster of the same size or of another one. */
export async function replaceCluster(
  operator: Inspector,
  all: readonly string[],
  chunks: Iterable<Uint8Array> | AsyncIterable<Uint8Array>,
): Promise<void> {
  const { cluster, site } = operator
  const backup: Uint8Array[] = []
  for await (const chunk of chunks) backup.push(chunk)
  site.isOpen = false
  const names = randomOf(cluster).below(3) === 0 ? all.slice(0, 1) : all
  for (const name of all) cluster.world.setFiles(name, new Map())
  await deploy(operator, names)
  let attempts = 0
  await operator.until('a backup is restored', names[0]!, async ({ store }) => {
    const isRepeated = attempts++ > 0
    await store
      .restore(() => backup, STEP)
      .catch((error) => {
        // An attempt without an answer may have succeeded. The reads judge that.
        if (!isRepeated || error.reason !== 'has-data') throw error
      })
  })
  site.isOpen = true
  if (names.length < all.length) await grow(operator, all)
  await operator.untilHealthy()
}

function isWhole({ keyspaces }: Recovery, keyspace: string): boolean {
  return keyspaces.some(({ name, lost, behind }) => name === keyspace && lost.length + behind.length === 0)
}

/** Copies of the folders of these machines, on one that the nemesis leaves alone. */
export async function mounted(cluster: SimulatedCluster, names: readonly string[]): Promise<Record<string, Disk>> {
  const { world } = cluster
  const folders = names.map((name) => [name, world.files(name)] as const)
  if (!world.has(TERMINAL)) world.add(TERMINAL, () => {}, true)
  const { runtime } = await world.boot(TERMINAL)
  const disks: Record<string, Disk> = {}
  for (const [name, files] of folders) {
    const disk = new SimulatedDisk({ random: randomOf(cluster) })
    disk.setFiles(files)
    disks[name] = disk.mount(runtime.scheduler)
  }
  return disks
}

/** Waits until the nemesis has ended, where one more crash or a stalled disk would be more than any store survives. */
export function afterFaults(cluster: SimulatedCluster): Promise<void> {
  return cluster.sleep(Math.max(0, FAULTS_MS + 1 - cluster.nowMs))
}

export function randomOf({ world, nowMs }: SimulatedCluster): Random {
  return world.random.stream(`procedure ${nowMs}`)
}

/**
 * The old node restarts too, because `minMembers` changes. The new ones may be faster. Those of the scenario may also be partitioned
 * from it, and cannot know of its data then. So, as the manual says, too few of them start at first to form a cluster without it.
 */
async function grow(operator: Inspector, names: readonly string[]): Promise<void> {
  const { cluster, site } = operator
  for (const name of names.slice(1)) cluster.world.setFiles(name, new Map())
  const late = names.slice((names.length >> 1) + 1).filter((name) => !name.startsWith(SPARE))
  site.idle = late
  await deploy(operator, names)
  if (late.length === 0) return
  for (const name of names.filter((name) => !late.includes(name)))
    await operator.until('a new node gets its replicas', name, async (node) => {
      const [reason] = await node.unreadiness()
      return reason ?? ((await node.store.status()).isReady ? null : 'it has no shard map')
    })
  start(operator, late)
}

async function shrink(operator: Inspector, remaining: readonly string[]): Promise<void> {
  const others = operator.site.deployed.filter((name) => !remaining.includes(name))
  for (const name of others) await drain(operator, remaining[0]!, [name])
  await operator.untilHealthy()
  // A node that has been away for `replaceAfterMs` meanwhile is no longer drained.
  await drain(operator, remaining[0]!, others)
  await deploy(operator, remaining)
}

/** Waits until these nodes have no replicas. @param asked the node that gets the commands */
function drain(operator: Inspector, asked: string, names: readonly string[]): Promise<void> {
  return operator.until('nodes are drained', asked, async ({ store }) => {
    for (const name of names) await store.drain(name)
    const { moving, nodes } = await store.status()
    const copies = nodes.reduce((sum, node) => sum + (names.includes(node.lastName ?? '') ? node.copies : 0), 0)
    return moving + copies > 0 ? `${names.join(', ')} have ${copies} replicas, and ${moving} move` : undefined
  })
}

/** Stops all nodes at the same moment, and starts these. */
export async function deploy({ cluster, site }: Inspector, names: readonly string[]): Promise<void> {
  const all = [...new Set([...site.deployed, ...names])]
  site.deployed = []
  await Promise.all(all.map((name) => cluster.world.stop(name)))
  site.deployed = names
  site.applications.clear()
  for (const name of all) reboot(cluster, name)
}

/** Starts the application on idle machines. */
export function start({ cluster, site }: Inspector, names: readonly string[]): void {
  site.idle = []
  for (const name of names) {
    site.applications.delete(name)
    reboot(cluster, name)
  }
}

function reboot({ world }: SimulatedCluster, name: string): void {
  world.crash(name)
  void world.boot(name)
}

/** Machines outside of the scenario's nodes. The nemesis leaves them alone. */
export function spareMachines({ world }: SimulatedCluster, count: number): string[] {
  const names = Array.from({ length: count }, (_, i) => `${SPARE}${i + 1}`)
  const startSpare = (node: SimulatedNode): Promise<void> => {
    countReplicasOf(node)
    return startNode(node)
  }
  for (const name of names) if (!world.has(name)) world.add(name, startSpare, true)
  return names
}
