import type { SimulatedCluster } from '@troupe/testkit'
import { loseAll } from './backups.ts'
import { Inspector } from './inspection.ts'
import { deploy, randomOf, start } from './procedures.ts'

const STEP = { timeoutMs: 3_000 } as const

/**
 * Adds a keyspace, and drops it in a rolling update. Then the nodes get new disks one by one, or all start from a scheduled
 * backup. When the keyspace returns to the program, it has its row.
 */
export async function dropType(cluster: SimulatedCluster): Promise<void> {
  const operator = await Inspector.of(cluster)
  const { site } = operator
  const { world } = cluster
  const all = site.deployed
  const first = all[0]!
  const key = `draft ${cluster.nowMs}`
  await operator.untilHealthy()
  site.hasDrafts = true
  await deploy(operator, all)
  await operator.until('a new type serves', first, async ({ drafts }) => void (await drafts!.put(key, 1, STEP)))
  await operator.untilHealthy()

  site.hasDrafts = false
  for (const name of all) {
    await world.stop(name)
    start(operator, [name])
    await operator.untilHealthy()
  }
  if (all.length >= 3 && randomOf(cluster).below(2) === 0) await replaceDisks(operator)
  else await loseAll(cluster)

  site.hasDrafts = true
  await deploy(operator, all)
  await operator.until('a dropped type returns', first, async ({ drafts }) => {
    if ((await drafts!.get(key, STEP)) === undefined) site.ledger.violate('a dropped type is lost', first, key)
  })
  await operator.untilHealthy()
}

async function replaceDisks(operator: Inspector): Promise<void> {
  for (const name of operator.site.deployed) {
    operator.cluster.world.setFiles(name, new Map())
    start(operator, [name])
    await operator.untilHealthy()
  }
}
