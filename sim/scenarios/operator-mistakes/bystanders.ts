/** Members without data, which outnumber the nodes of the store. */
import type { CreateSystemOptions } from '@troupe/core'
import { keyspace, store } from '@troupe/data'
import type { SimulatedCluster, SimulatedNode } from '@troupe/testkit'
import { systemOptionsOf } from './application.ts'
import { Inspector } from './inspection.ts'
import { afterFaults, deploy, randomOf } from './procedures.ts'
import { Site } from './site.ts'

const STEP = { timeoutMs: 3_000 } as const

/** All nodes restart with a further keyspace, beside workers and members without a store. Then those vanish together. */
export async function addBystanders(cluster: SimulatedCluster): Promise<void> {
  const operator = await Inspector.of(cluster)
  const { site } = operator
  const { world } = cluster
  const all = site.deployed
  await afterFaults(cluster)
  await operator.untilHealthy()
  const names = Array.from({ length: all.length + 1 + randomOf(cluster).below(3) }, (_, i) => `bystander${i + 1}`)
  for (const name of names) {
    if (!world.has(name)) world.add(name, startBystander, true)
    void world.boot(name)
  }

  site.hasDrafts = true
  await deploy(operator, all)
  for (const name of all)
    await operator.until(
      'bystanders delay no type',
      name,
      async ({ drafts }) => void (await drafts!.put(name, 1, STEP)),
    )
  await operator.untilHealthy()

  for (const name of names) world.crash(name)
  await operator.untilHealthy()
}

async function startBystander(node: SimulatedNode): Promise<void> {
  const options: Partial<CreateSystemOptions> = {
    ...systemOptionsOf(node, Site.of(node)),
    exitWhenDown: false,
  }
  const system = await node.createSystem(options)
  const kind = node.random.below(3)
  if (kind === 1) store(system, {})
  if (kind === 2) keyspace(system, 'drafts', { shards: 1, holdsCopies: false })
}
