/** Laws about cost and reporting can be judged only with one known cause. A run ends with one such drill. */
import type { Ref } from '@troupe/core'
import type { BalancerOptions } from '@troupe/strategies/balancing'
import type { SimulatedNode } from '@troupe/testkit'
import { type Entrance, entranceOf } from './callers.ts'
import { KEYS } from './database.ts'
import { isWhole } from './group-list.ts'
import { FAILURES, read, type Service } from './service.ts'
import type { Site } from './site.ts'
import { BALANCING, NODES, pick } from './terms.ts'
import type { Scene } from './troubles.ts'

export function drill(scene: Scene, isGroupWhole: boolean): Promise<void> {
  const { cluster, site, random } = scene
  const drills = [unrelatedInvalidations, failingNode, refusals, repeatedEjections]
  if (site.terms.layout !== 'distributed') drills.push(failingRedis, failingRedis)
  if (isGroupWhole) drills.push(lostBackup, distantBackups)
  return pick(random, drills)(scene, cluster.nodes.get(pick(random, NODES))!)
}

async function unrelatedInvalidations({ cluster, site }: Scene, node: SimulatedNode): Promise<void> {
  const { database, fronts } = site
  const keys = ['unchanged:0']
  database.state = 'slow'
  const loading = read(node, site, keys)
  await cluster.sleep(150)
  database.state = 'up'
  await Promise.all([loading, fronts.get(node.name)!.ask('invalidate', ['another tag'])])
  await cluster.sleep(200)
  const before = database.loads
  await read(node, site, keys)
  // A small store may have evicted the value, and a short life may have ended.
  if (database.loads === before || site.terms.maxEntries < KEYS.length || site.terms.ttlMs < 10_000) return
  site.violate('unrelated-invalidation-discards', `${node.name} loaded a row again after another tag was invalidated`)
}

async function failingRedis({ cluster, site, random }: Scene, node: SimulatedNode): Promise<void> {
  const front = site.fronts.get(node.name)!
  const trouble = pick(random, ['refusing', 'gone'])
  const before = await front.ask('stats')
  site.warnings.length = 0
  site.redis.troubles.set(node.name, trouble)
  let delayed = 0
  for (let i = 0; i < 30; i++) {
    const beganMs = cluster.nowMs
    await read(node, site, [`unchanged:${i}`])
    if (cluster.nowMs - beganMs > 200) delayed++
    await cluster.sleep(50)
  }
  const lines = warningsOf(site, node.name, 'front')
  site.redis.troubles.clear()
  const failures = (await front.ask('stats')).storeFailures - before.storeFailures
  const what = `Redis was ${trouble} for 30 reads: ${failures} failures, ${lines} warnings, ${delayed} delayed reads`
  if (failures === 0 || lines === 0) site.violate('failing-store-is-silent', what)
  if (lines > 1) site.violate('failing-store-floods-log', what)
  if (delayed > 5) site.violate('failing-store-is-not-bypassed', what)
}

async function lostBackup(scene: Scene): Promise<void> {
  const { cluster, site, random } = scene
  const { list } = site
  const name = list.primary!
  const lost = pick(random, list.backups)
  cluster.world.crash(lost)
  const writing = failuresOf(scene, 60, 150, () => list.write(name, cluster.unique()))
  await cluster.sleep(4_000)
  if (isWhole(list.statusOn(name)))
    site.violate('lost-backup-is-silent', `${name} shows no problem 4 s after the crash of ${lost}`)
  const failed = await writing
  // The custom strategy needs every replica, so its writes wait for the spare.
  if (failed > 0 && site.terms.groupStrategy !== 'custom')
    site.violate('lost-backup-fails-writes', `${failed} of 60 writes failed after the crash of ${lost}`)
  await cluster.sleep(5_000)
  const status = list.statusOn(name)
  if (!isWhole(status) && !list.hasCorruptNodes)
    site.violate('lost-backup-is-not-replaced', `14 s after the crash of ${lost}: ${status.problem}`)
}

async function distantBackups(scene: Scene): Promise<void> {
  const { cluster, site } = scene
  const name = site.list.primary!
  for (const other of NODES.filter((each) => each !== name)) {
    cluster.world.shapeLink(name, other, { delayMs: 150 })
    cluster.world.shapeLink(other, name, { delayMs: 150 })
  }
  const failed = await failuresOf(scene, 600, 0.5, () => site.list.write(name, cluster.unique()))
  if (failed > 0) site.violate('distance-limits-throughput', `${failed} of 600 writes failed at a round trip of 300 ms`)
}

async function failingNode(scene: Scene, node: SimulatedNode): Promise<void> {
  const { site, random } = scene
  const entrance = await newEntrance(scene, node)
  const failure = pick(random, FAILURES)
  site.failing.set(pick(random, NODES), failure)
  const failed = await failuresOf(scene, 120, 50, (i) => entrance.ask('ping', i, { timeoutMs: 300 }))
  // By key, the node keeps its quarter of the requests (law 25), and only its report shows the ejection.
  const isByKey = site.terms.balancing === 'hash'
  const { ejections } = await entrance.ask('$report')
  if (isByKey ? ejections === 0 || failed > 55 : failed > 15)
    site.violate('failing-node-not-ejected', `one node fails with ${failure}, and ${failed} of 120 requests`)
}

async function refusals(scene: Scene, node: SimulatedNode): Promise<void> {
  const entrance = await newEntrance(scene, node)
  await failuresOf(scene, 60, 10, (i) => entrance.ask('overdraw', i))
  const { ejections } = await entrance.ask('$report')
  if (ejections > 0) scene.site.violate('refusal-ejects-node', `60 refusals caused ${ejections} ejections`)
}

/** The default times divided by 30, with a request for each node about every third sweep. */
async function repeatedEjections(scene: Scene, node: SimulatedNode): Promise<void> {
  const { cluster, site } = scene
  const eject = { baseMs: 1_000, sweepMs: 333, maxMs: 10_000 }
  const entrance = await newEntrance(scene, node, { strategy: BALANCING['round-robin'](), eject, slowStart: false })
  site.failing.set(node.name, 'ECONNREFUSED')
  let upAtMs = cluster.nowMs
  for (let i = 0; i < 160; i++) {
    await entrance.ask('ping', i).catch(() => {})
    await cluster.sleep(250)
    const { targets } = await entrance.ask('$report')
    if (!targets.some(({ standing }) => standing === 'ejected')) upAtMs = cluster.nowMs
    if (cluster.nowMs - upAtMs > 2.5 * eject.baseMs) return
  }
  site.violate('ejections-do-not-grow', 'a node failed for 40 times baseMs, and no ejection lasted 2.5 times baseMs')
}

/** The balancers of the callers may still have ejections from the faults. */
async function newEntrance(
  { cluster, site }: Scene,
  { system }: SimulatedNode,
  options: Partial<BalancerOptions<Service>> = {},
): Promise<Ref<Entrance>> {
  const entrance = system.spawn(entranceOf(site.terms, options))
  await cluster.sleep(100)
  return entrance
}

/** Sends requests at a constant rate, and returns how many failed. */
async function failuresOf(
  { cluster }: Scene,
  count: number,
  gapMs: number,
  send: (i: number) => Promise<unknown>,
): Promise<number> {
  const requests = Array.from({ length: count }, (_, i) => cluster.sleep(i * gapMs).then(() => send(i)))
  return (await Promise.allSettled(requests)).filter(({ status }) => status === 'rejected').length
}

function warningsOf(site: Site, name: string, actor: string): number {
  return site.warnings.filter(({ node, path }) => node === name && path.endsWith(actor)).length
}
