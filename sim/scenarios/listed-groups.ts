import { type Ref, TroupeError } from '@troupe/core'
import { keyspace, store } from '@troupe/data'
import { type ReplicaGroup, replicaGroup, replicaGroups } from '@troupe/strategies/replication'
import { type SimulatedCluster, type SimulatedNode, scenario } from '@troupe/testkit'
import { groupList } from '../../packages/data/src/groups/group-list.ts'
import { MemoryBucket } from '../../packages/data/src/testing/memory-bucket.ts'
import { SITE } from '../shared/faults/network.ts'

const NODES = ['n1', 'n2', 'n3']
const THINK_MS = 300
const POLL_MS = 400
/** A process that crashes never answers. */
const ANSWER_MS = 8_000

/** Lives outside of all nodes. */
class Site {
  readonly bucket = new MemoryBucket()
  readonly counters = new Map<string, Ref<ReplicaGroup<void, number, void, number>>>()
  /** The highest number that the counter must not give again. */
  floor = 0
  violation: string | null = null

  async next(node: string): Promise<void> {
    const { floor } = this
    const number = await this.counters.get(node)!.ask('write', undefined, { timeoutMs: 2_000 })
    if (number <= floor) this.violation ??= `${node} got ${number}, although ${floor} was acknowledged and kept`
    this.floor = Math.max(this.floor, number)
  }
}

const newSite = (): Site => new Site()

/**
 * A counter in a replica group beside a store with scheduled backups. All nodes lose the group's files, or their whole folders, under
 * load. The counter never gives a number again that a backup has (laws O9 and O10), and serves in the end.
 */
export const listedGroups = scenario({
  name: 'listed-groups',
  nodes: NODES,
  durationMs: 12_000,
  convergeMs: 180_000,
  network: SITE,
  faults: { kinds: ['crash', 'stop', 'partition', 'slow-disk', 'procedure'], afterMs: 3_000, meanGapMs: 1_000 },
  procedures: { 'lose-group': (cluster) => lose(cluster, 'group'), 'lose-all': (cluster) => lose(cluster, 'all') },
  async start(node) {
    const site = node.outside(newSite)
    const system = await node.createSystem({ seeds: node.others, membership: { minMembers: 2, foundAfterMs: 100 } })
    const data = store(system, { disk: node.disk })
    keyspace(system, 'rows', { shards: 1 })
    site.counters.set(node.name, replicaGroup(system, 'numbers', counter))
    void data.scheduleBackups({ to: site.bucket, cron: '*/2 * * * * *', keep: 2, restore: true })
    const write = (): void => {
      site.next(node.name).catch(ignoreFault)
      system.after(1 + node.random.below(2 * THINK_MS), write)
    }
    write()
  },
  invariant: ({ nodes }) => nodes.values().next().value?.outside(newSite).violation ?? null,
  async settle(cluster) {
    await lose(cluster, cluster.world.random.stream('loss').below(2) === 0 ? 'group' : 'all')
    for (const name of NODES) await until(cluster, name, (_, site) => site.next(name).then(() => true))
  },
})

async function lose(cluster: SimulatedCluster, what: 'group' | 'all'): Promise<void> {
  const { world } = cluster
  let site = await until(cluster, 'n1', (_, site) => site.next('n1').then(() => true))
  const { floor } = site
  // Of three further backups, the last one has begun after that write.
  const earlier = new Set(site.bucket.objects.keys())
  const later = new Set<string>()
  for (; later.size < 3; await cluster.sleep(POLL_MS))
    for (const name of site.bucket.objects.keys()) if (!earlier.has(name)) later.add(name)
  for (const name of NODES)
    site = await until(cluster, name, async ({ system }) => {
      const list = system.extension(groupList)
      await list.sync()
      return list.names.length > 0
    })

  for (const name of NODES) world.crash(name)
  site.floor = floor
  const backup = site.bucket.objects.get([...site.bucket.objects.keys()].sort().at(-1)!)!
  const stays = ([file]: readonly [string, unknown]): boolean => what === 'group' && !file.startsWith('replicas-')
  for (const name of NODES) world.setFiles(name, new Map([...world.files(name)].filter(stays)))
  for (const name of NODES) void world.boot(name)
  await until(cluster, 'n2', async ({ system }) => {
    const { isLost } = await site.counters.get('n2')!.ask('status')
    if (what === 'group' && isLost === true) await replicaGroups(system).restore('numbers', () => backup)
    await site.next('n2')
    return true
  })
}

/** Repeats a step on a node until it returns true. */
async function until(
  cluster: SimulatedCluster,
  name: string,
  step: (node: SimulatedNode, site: Site) => Promise<boolean>,
): Promise<Site> {
  for (; ; await cluster.sleep(POLL_MS)) {
    const node = cluster.nodes.get(name)
    if (node === undefined) continue
    const site = node.outside(newSite)
    if ((await Promise.race([step(node, site).catch(ignoreFault), cluster.sleep(ANSWER_MS)])) === true) return site
  }
}

function ignoreFault(error: unknown): void {
  if (!(error instanceof TroupeError)) throw error
}

function counter() {
  let count = 0
  return {
    apply: (): number => ++count,
    query: (): number => count,
    snapshot: (): number => count,
    restore: (saved: unknown): void => {
      count = saved as number
    },
  }
}
