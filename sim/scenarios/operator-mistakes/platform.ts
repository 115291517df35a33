/** A platform that replaces machines. It sees only the readiness of a node and the end of its process, and it deletes each old folder. */
import type { SimulatedCluster } from '@troupe/testkit'
import { Inspector } from './inspection.ts'
import { afterFaults, randomOf, spareMachines, start } from './procedures.ts'

/** The default of Docker. The node is killed afterwards. */
const GRACE_MS = 10_000
/** With these rows and the links to a new machine, a copy outlasts `GRACE_MS`. */
const CARGO = { rows: 12, bytes: 150_000, bytesPerSecond: 150_000 } as const
/** Those links recover after this time, because each corrupt row file makes a copy start over. */
const NARROW_MS = 30_000

/** A program may connect to other services before it opens its types. */
const OPENS_AFTER_MS = [0, 0, 3_000, 8_000] as const

/** Replaces three nodes under new names, or adds two nodes and takes away two old ones in a row. It happens at most once in a run. */
export async function replaceMachines(cluster: SimulatedCluster): Promise<void> {
  const operator = await Inspector.of(cluster)
  const { site } = operator
  if (site.deployed.length < 3 || site.fixedMinMembers !== null) return
  const [n1, n2, n3] = site.deployed as [string, string, string]
  const [spare1, spare2, spare3] = spareMachines(cluster, 3) as [string, string, string]
  site.fixedMinMembers = site.minMembers
  await operator.untilHealthy()
  for (let i = 0; i < CARGO.rows; i++)
    await operator.until('a quorum serves', n1, async (node) => {
      await node.diary(`cargo-${i}`).ask('carry', CARGO.bytes)
      return null
    })

  const isScaleIn = randomOf(cluster).below(2) === 0
  if (isScaleIn) {
    await add(operator, [spare1, spare2])
    await retire(operator, n1)
  } else await replace(operator, n1, spare1)
  // A shard without a quorum delays no readiness. So a partition now would let the platform delete a second replica.
  await afterFaults(cluster)
  if (isScaleIn) await retire(operator, n2)
  else {
    await replace(operator, n2, spare2)
    await replace(operator, n3, spare3)
  }

  for (const name of site.deployed)
    await operator.until(
      'a platform costs no quorum',
      name,
      async (node) => void (await Promise.all([node.put(), node.transfer(), node.list(), node.statements()])),
    )
  await operator.untilHealthy()
}

/** Half of the replacements start the new node first. */
async function replace(operator: Inspector, old: string, next: string): Promise<void> {
  const isSurge = randomOf(operator.cluster).below(2) === 0
  if (isSurge) await add(operator, [next])
  await retire(operator, old)
  if (!isSurge) await add(operator, [next])
}

export async function add(operator: Inspector, names: readonly string[]): Promise<void> {
  const { cluster, site } = operator
  const { world } = cluster
  // The large ballast is 20 times as much.
  const bytesPerSecond = CARGO.bytesPerSecond * (site.configuration.ballast === 'logs' ? 20 : 1)
  for (const to of names) {
    world.setFiles(to, new Map())
    for (const from of site.deployed) {
      world.shapeLink(from, to, { bytesPerSecond })
      world.at(world.nowMs + NARROW_MS, () => world.shapeLink(from, to, {}))
    }
  }
  site.deployed = [...site.deployed, ...names]
  site.opensAfterMs = OPENS_AFTER_MS[randomOf(cluster).below(OPENS_AFTER_MS.length)]!
  start(operator, names)
  await untilReady(operator)
  site.opensAfterMs = 0
}

export async function retire(operator: Inspector, name: string): Promise<void> {
  const { cluster, site } = operator
  const { world } = cluster
  site.deployed = site.deployed.filter((other) => other !== name)
  await Promise.race([world.stop(name), cluster.sleep(GRACE_MS)])
  world.crash(name)
  world.setFiles(name, new Map())
  // The machine stays idle.
  start(operator, [name])
  await untilReady(operator)
}

export async function untilReady(operator: Inspector): Promise<void> {
  for (const name of operator.site.deployed)
    await operator.until('a platform sees each node ready', name, async (node) => (await node.unreadiness())[0])
}
