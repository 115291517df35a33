/** A type that comes and goes with the versions of the program. The platform sees only the readiness of the nodes. */
import type { SimulatedCluster } from '@troupe/testkit'
import { shuffled } from '../../../packages/testkit/src/nemesis/shuffle.ts'
import { Inspector } from './inspection.ts'
import { afterFaults, randomOf, spareMachines, start } from './procedures.ts'

/** The other procedures use the first spare machines. */
const CANARY_NUMBER = 9

/**
 * A canary adds a type, and is thrown away. A rolling update brings the type to some nodes or to all. Then a version without it runs on
 * new disks, and the type returns. Each acknowledged write must be there. At the end the operator deletes the type.
 */
export async function changeTypes(cluster: SimulatedCluster): Promise<void> {
  const operator = await Inspector.of(cluster)
  const { site } = operator
  const random = randomOf(cluster)
  const all = shuffled(random, site.deployed)
  if (all.length < 3) return
  await afterFaults(cluster)
  await operator.untilHealthy()
  if (random.below(3) > 0) await tryCanary(operator, random.below(2) === 0)

  for (const name of all.slice(random.below(all.length))) await update(operator, name, { opens: true, isNew: false })
  for (const name of all) await update(operator, name, { opens: false, isNew: true })
  await cluster.sleep(random.below(20_000))
  const returning = all.slice(random.below(all.length))
  for (const name of returning) await update(operator, name, { opens: true, isNew: random.below(2) === 0 })

  for (const name of returning) await update(operator, name, { opens: false, isNew: false })
  await operator.until('a type is deleted', all[0]!, async ({ store }) => void (await store.deleteType('note')))
  site.notes.forget()
  await operator.untilHealthy()
}

async function tryCanary(operator: Inspector, isKilled: boolean): Promise<void> {
  const { cluster, site } = operator
  const { world } = cluster
  const canary = spareMachines(cluster, CANARY_NUMBER).at(-1)!
  const { deployed, fixedMinMembers } = site
  site.fixedMinMembers = site.minMembers
  site.deployed = [...deployed, canary]
  site.notes.openers.add(canary)
  start(operator, [canary])
  await use(operator, canary)
  // Only a graceful stop protects a write that has a single replica so far.
  if (isKilled)
    await operator.until('the type of a canary is replicated', canary, async ({ store }) => {
      const { atRisk } = await store.status()
      return atRisk === 0 ? null : `${atRisk} shards are at risk`
    })
  else await world.stop(canary)
  world.crash(canary)
  world.setFiles(canary, new Map())
  site.deployed = deployed
  site.fixedMinMembers = fixedMinMembers
  start(operator, [canary])
  await operator.until('a canary is removed', deployed[0]!, async ({ store }) => {
    const { nodes } = await store.status()
    if (nodes.some(({ lastName }) => lastName === canary)) await store.remove(canary, { timeoutMs: 3_000 })
    return null
  })
  await operator.untilHealthy()
}

/** Restarts a node gracefully with another version, and waits until it is ready. @param isNew whether it gets an empty disk */
async function update(
  operator: Inspector,
  name: string,
  { opens, isNew }: { readonly opens: boolean; readonly isNew: boolean },
): Promise<void> {
  const { cluster, site } = operator
  site.idle = [name]
  await cluster.world.stop(name)
  if (isNew) cluster.world.setFiles(name, new Map())
  if (opens) site.notes.openers.add(name)
  else site.notes.openers.delete(name)
  start(operator, [name])
  await operator.until('a platform sees each node ready', name, async (node) => (await node.unreadiness())[0])
  if (opens) await use(operator, name)
}

function use(operator: Inspector, name: string): Promise<void> {
  const { notes, ledger } = operator.site
  return operator.until('a type that comes and goes serves', name, async () => {
    for (const key of await notes.lost(name)) ledger.violate('a type that comes and goes loses a write', name, key)
    await notes.write(name)
    return null
  })
}
