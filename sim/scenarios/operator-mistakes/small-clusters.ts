/** Clusters of one and two nodes, on a platform that sees only readiness and the end of a process. */
import type { SimulatedCluster } from '@troupe/testkit'
import { Inspector } from './inspection.ts'
import { add, retire, untilReady } from './platform.ts'
import { afterFaults, randomOf, spareMachines, start } from './procedures.ts'

/** Two nodes that have been alone for less than this count as an incomplete cluster of three. */
const ESTABLISHED_MS = 10_000

/** Restarts each of two nodes, and replaces all machines, each new one first. It happens at most once in a run. */
export async function replaceSmallCluster(cluster: SimulatedCluster): Promise<void> {
  const operator = await Inspector.of(cluster)
  const { site } = operator
  const old = site.deployed
  if (old.length > 2 || site.fixedMinMembers !== null) return
  site.fixedMinMembers = site.minMembers
  // The successor of a node cannot take over from one that crashes meanwhile.
  await afterFaults(cluster)
  await operator.untilHealthy()
  if (old.length === 2) for (const name of old) await restartBeside(operator, name)
  await cluster.sleep(ESTABLISHED_MS)

  const spares = spareMachines(cluster, old.length)
  for (const [i, name] of old.entries()) {
    await add(operator, [spares[i]!])
    await retire(operator, name)
    await untilAllServe(operator, site.deployed)
  }
  await operator.untilHealthy()
}

/** The other node serves meanwhile. In half of the runs it stops too, and the two return in either order. */
async function restartBeside(operator: Inspector, name: string): Promise<void> {
  const { cluster, site } = operator
  const other = site.deployed.find((one) => one !== name)!
  const random = randomOf(cluster)
  site.idle = [name]
  await cluster.world.stop(name)
  await untilAllServe(operator, [other])
  if (random.below(2) === 0) {
    site.idle = [name, other]
    await cluster.world.stop(other)
    start(operator, random.below(2) === 0 ? [name, other] : [other, name])
  } else start(operator, [name])
  await untilReady(operator)
}

async function untilAllServe(operator: Inspector, names: readonly string[]): Promise<void> {
  for (const name of names)
    await operator.until(
      'a graceful stop leaves a quorum',
      name,
      async (node) => void (await Promise.all([node.put(), node.transfer(), node.list()])),
    )
}
