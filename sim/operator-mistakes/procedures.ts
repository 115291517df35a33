import type { SimulatedCluster } from '@troupe/testkit'
import { startNode } from './application.ts'
import { Inspector } from './inspection.ts'

/** Time for the users of a cluster that is about to change again, in ms. */
const USE_MS = 1_000

/** A cluster of one node grows to three and shrinks again. A larger one shrinks to one node and grows again. */
export async function resize(cluster: SimulatedCluster): Promise<void> {
  const operator = await Inspector.of(cluster)
  const all = operator.site.deployed
  await operator.untilHealthy()
  for (const names of [all.length === 1 ? [...all, ...spareMachines(cluster, 2)] : all.slice(0, 1), all]) {
    await (names.length > 1 ? grow(operator, names) : shrink(operator, names[0]!))
    await operator.untilHealthy()
    await cluster.sleep(USE_MS)
  }
}

/** Makes a backup under load, deletes all folders, and restores it into a cluster of the same size or of another one. */
export async function restore(cluster: SimulatedCluster): Promise<void> {
  const operator = await Inspector.of(cluster)
  const { site } = operator
  const all = site.deployed
  let backup = { chunks: [] as Uint8Array[], atMs: 0 }
  await operator.until('a backup is made', all.at(-1)!, async ({ store }) => {
    const made = { chunks: [] as Uint8Array[], atMs: cluster.nowMs }
    for await (const chunk of store.backup({ timeoutMs: 3_000 })) made.chunks.push(chunk)
    backup = made
  })
  site.isOpen = false
  const isSmaller = cluster.world.random.stream(`restore ${cluster.nowMs}`).below(3) === 0
  const names = isSmaller ? all.slice(0, 1) : all
  for (const name of all) cluster.world.setFiles(name, new Map())
  site.ledger.rollBack(backup.atMs)
  await deploy(operator, names)
  await operator.until('a backup is restored', names[0]!, async ({ store }) => {
    await store.restore(() => backup.chunks, { timeoutMs: 3_000 })
  })
  site.isOpen = true
  if (names.length < all.length) await grow(operator, all)
  await operator.untilHealthy()
}

/** The old node restarts too, because `minMembers` changes. The new ones may be faster. */
async function grow(operator: Inspector, names: readonly string[]): Promise<void> {
  const { world } = operator.cluster
  for (const name of names.slice(1)) world.setFiles(name, new Map())
  await deploy(operator, names)
}

async function shrink(operator: Inspector, last: string): Promise<void> {
  for (const name of operator.site.deployed.filter((name) => name !== last))
    await operator.until('a node is drained', last, async ({ store }) => {
      await store.drain(name)
      const { moving, nodes } = await store.status()
      const copies = nodes.find((node) => node.lastName === name)?.copies ?? 0
      return moving + copies > 0 ? `${name} has ${copies} replicas, and ${moving} move` : undefined
    })
  await operator.untilHealthy()
  await deploy(operator, [last])
}

/** Stops all nodes at the same moment, and starts these. */
async function deploy({ cluster, site }: Inspector, names: readonly string[]): Promise<void> {
  const all = [...new Set([...site.deployed, ...names])]
  site.deployed = []
  await Promise.all(all.map((name) => cluster.world.stop(name)))
  site.deployed = names
  site.applications.clear()
  for (const name of all) {
    cluster.world.crash(name)
    void cluster.world.boot(name)
  }
}

/** Machines outside of the scenario's nodes. The nemesis leaves them alone. */
function spareMachines({ world }: SimulatedCluster, count: number): string[] {
  const names = Array.from({ length: count }, (_, i) => `spare${i + 1}`)
  for (const name of names) if (!world.has(name)) world.add(name, startNode, true)
  return names
}
