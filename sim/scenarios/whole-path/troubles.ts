/** Troubles of the application and its servers, which happen amid the faults of the simulator. */
import type { Random } from '@troupe/core'
import type { SimulatedCluster } from '@troupe/testkit'
import { KEYS } from './database.ts'
import { OPERATIONS } from './group-list.ts'
import { FAILURES } from './service.ts'
import type { Site } from './site.ts'
import { DURATION_MS, NODES, pick, pickName } from './terms.ts'

export interface Scene {
  readonly cluster: SimulatedCluster
  readonly site: Site
  readonly random: Random
}

/** @param name the node that the trouble affects */
type Trouble = (scene: Scene, name: string) => Promise<void>

const COMMON = { stall, stalledLink, isolation, emptyBackups, badSource, stopWithRefusingSource, failingService }
const OF_REDIS = { badRedis, eviction, redisRestart }
/** These take seconds, so they begin early, and end under traffic. */
const LONG = ['update', 'isolatedReader']

/** Draws up to six troubles, and those of the replica group: up to three operations, an update and an isolated reader. They may overlap. */
export function planTroubles(cluster: SimulatedCluster, site: Site): void {
  const { world } = cluster
  const draws = world.random.stream('troubles')
  const table: Record<string, Trouble> = { ...COMMON, ...(site.terms.layout !== 'distributed' && OF_REDIS) }
  const troubles = Array.from({ length: draws.below(7) }, () => pickName(draws, table))
  if (site.terms.ownersChange) troubles.push('changeOfOwners', 'changeOfOwners')
  if (site.terms.layout === 'distributed' && draws.below(2) === 0) troubles.push('refusedRows')
  troubles.push(...Array.from({ length: draws.below(4) }, () => 'groupOperation'))
  if (site.terms.groupUpdate !== 'none') troubles.push('update')
  if (site.terms.backupReaders.length > 0 && draws.below(2) === 0) troubles.push('isolatedReader')
  Object.assign(table, { changeOfOwners, refusedRows, groupOperation, update, isolatedReader })
  const [reporter] = cluster.nodes.values()
  site.troubles = 0
  for (const [i, trouble] of cluster.shrinkable([...troubles.entries()])) {
    const random = draws.stream(`${i}`)
    const name = pick(random, NODES)
    world.at(500 + random.below(LONG.includes(trouble) ? 1_500 : DURATION_MS - 1_000), async () => {
      if (site.isHealing) return
      reporter!.note('trouble', { trouble, name })
      site.troubles!++
      await table[trouble]!({ cluster, site, random }, name)
      site.troubles!--
    })
  }
}

export async function rollingRestart({ world }: SimulatedCluster): Promise<void> {
  for (const name of world.nodes.keys()) {
    await world.stop(name)
    void world.boot(name)
    await world.sleep(500)
  }
}

function aWhile({ cluster, random }: Scene): Promise<void> {
  return cluster.sleep(pick(random, [100, 1_000, 1_000, 3_000, 6_000]))
}

async function stall(scene: Scene, name: string): Promise<void> {
  scene.cluster.world.pause(name)
  await aWhile(scene)
  scene.cluster.world.resume(name)
}

/** Frames from the other nodes arrive late. */
async function stalledLink(scene: Scene, name: string): Promise<void> {
  const { network } = scene.cluster
  const senders = NODES.filter((other) => other !== name && scene.random.below(3) > 0)
  for (const sender of senders) network.hold(sender, name)
  await aWhile(scene)
  for (const sender of senders) network.release(sender, name)
}

/** Cuts a node off from the other nodes, while callers still reach it. */
async function isolation(scene: Scene, name: string): Promise<void> {
  setLinks(scene, name, 'cut')
  await aWhile(scene)
  setLinks(scene, name, 'restore')
}

/** A node sends only queries to the group while it is cut off, because they would wait behind an unanswered write. */
async function isolatedReader(scene: Scene): Promise<void> {
  const { cluster, site, random } = scene
  const name = pick(random, site.terms.backupReaders)
  site.list.readOnlyNode = name
  await cluster.sleep(500)
  setLinks(scene, name, 'cut')
  await cluster.sleep(4_000)
  setLinks(scene, name, 'restore')
  site.list.readOnlyNode = null
}

function setLinks({ cluster }: Scene, name: string, action: 'cut' | 'restore'): void {
  for (const other of NODES.filter((each) => each !== name)) {
    cluster.network[action](name, other)
    cluster.network[action](other, name)
  }
}

/** The backups restart without their data, and then the primary stalls. */
async function emptyBackups(scene: Scene): Promise<void> {
  const { world } = scene.cluster
  const { primary, backups } = scene.site.list
  if (primary === null) return
  for (const name of backups) {
    world.crash(name)
    void world.boot(name)
    await world.sleep(scene.random.below(500))
  }
  await stall(scene, primary)
}

async function groupOperation({ cluster, site, random }: Scene, name: string): Promise<void> {
  const operator = cluster.nodes.get(pick(random, NODES))
  // It never ends if its node crashes.
  if (operator !== undefined) void site.list.operate(operator, pick(random, OPERATIONS), name)
}

/** Deploys the second release, and may roll it back: on all nodes if it has `downgrade`, and otherwise on one by mistake. */
async function update(scene: Scene, name: string): Promise<void> {
  await deploy(scene, '2', NODES)
  if (scene.random.below(2) === 0) return
  await scene.cluster.sleep(1_000)
  await deploy(scene, '1', scene.site.terms.groupUpdate === 'reversible' ? NODES : [name])
}

/** Stops or kills each node in turn, and waits up to 3 s for the readiness of its replica. */
async function deploy({ cluster, site, random }: Scene, version: string, names: readonly string[]): Promise<void> {
  const { world } = cluster
  for (const name of names) {
    if (random.below(2) === 0) world.crash(name)
    else await world.stop(name)
    void world.boot(name, version)
    const untilMs = cluster.nowMs + 3_000
    do await cluster.sleep(100)
    while (!site.list.isReady(name) && cluster.nowMs < untilMs)
  }
}

async function badSource(scene: Scene): Promise<void> {
  scene.site.database.state = pick(scene.random, ['slow', 'refusing', 'dropping'])
  await aWhile(scene)
  scene.site.database.state = 'up'
}

/** Lasts long enough that other troubles move the keys of these rows. */
async function refusedRows({ cluster, site, random }: Scene): Promise<void> {
  site.database.refused = KEYS.filter(() => random.below(2) === 0)
  await cluster.sleep(4_000)
  site.database.refused = []
}

async function stopWithRefusingSource(scene: Scene, name: string): Promise<void> {
  const { world } = scene.cluster
  scene.site.database.state = 'refusing'
  const restarted = world.stop(name).then(() => void world.boot(name))
  await aWhile(scene)
  scene.site.database.state = 'up'
  await restarted
}

async function failingService(scene: Scene, name: string): Promise<void> {
  scene.site.failing.set(name, pick(scene.random, FAILURES))
  await aWhile(scene)
  scene.site.failing.delete(name)
}

/** An owner leaves, and may restart and join again. Each change reaches the nodes one after another. */
async function changeOfOwners(scene: Scene, name: string): Promise<void> {
  const { cluster, site, random } = scene
  const configure = async (isOwner: boolean): Promise<void> => {
    for (const node of NODES) {
      const others = site.owners.get(node)!.filter((owner) => owner !== name)
      site.owners.set(node, isOwner ? [...others, name].sort() : others)
      // A constant delay keeps overlapping changes in the same order on all nodes.
      await cluster.sleep(100)
    }
  }
  await configure(false)
  if (random.below(2) === 0) await cluster.world.stop(name)
  await aWhile(scene)
  void cluster.world.boot(name)
  if (random.below(3) > 0) await configure(true)
}

/** Affects the connection of one node, or all of them. */
async function badRedis(scene: Scene, name: string): Promise<void> {
  const { troubles } = scene.site.redis
  const trouble = pick(scene.random, ['slow', 'refusing', 'gone'])
  const names = pick<readonly string[]>(scene.random, [[name], NODES])
  for (const each of names) troubles.set(each, trouble)
  await aWhile(scene)
  for (const each of names) troubles.delete(each)
}

async function eviction({ cluster, site, random }: Scene): Promise<void> {
  for (let i = 0; i < 10; i++) {
    site.redis.evict(random)
    await cluster.sleep(200)
  }
}

async function redisRestart(scene: Scene): Promise<void> {
  const { redis } = scene.site
  for (const name of NODES) redis.troubles.set(name, 'gone')
  await aWhile(scene)
  redis.restart()
  redis.troubles.clear()
}
