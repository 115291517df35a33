/** Failures that last, and do not announce themselves. Each says what Troupe owes its users and its operator meanwhile. */
import type { Random } from '@troupe/core'
import type { SimulatedCluster } from '@troupe/testkit'
import { checkReadiness } from '../../../packages/console/src/readiness.ts'
import { describe, LAW, NOTICE_MS, verdictOn } from '../../shared/checks/true-status.ts'
import { swapAddresses } from '../../shared/faults/addresses.ts'
import { SITE } from '../../shared/faults/network.ts'
import { shuffled } from '../../shared/faults/sides.ts'
import type { Records } from './application.ts'

/** The cluster forms, and gets some data. */
export const CALM_MS = 10_000
/** Requests that start later than this after a link has broken must not fail. */
const DETOUR_MS = 5_000
/** A replica may lack the writes of this time, and count all the same. */
const LAG_MS = 6_000
const READY_MS = 60_000

/** The context of a trouble. `names` are the nodes, in a random order. */
export interface Scene {
  readonly cluster: SimulatedCluster
  readonly records: Records
  readonly random: Random
  readonly names: readonly [victim: string, other: string, witness: string]
}

export interface Trouble {
  /** The strategies that may lose acknowledged writes by it, as their guarantees say. */
  readonly loses?: (terms: NonNullable<Records['terms']>) => boolean
  /** Starts when the nodes do, instead of after the calm. */
  readonly isEarly?: boolean
  /** Causes the failure, and checks its laws. The end of the faults repairs the network and the disks. */
  run(scene: Scene): Promise<void>
}

export const TROUBLES: Readonly<Record<string, Trouble>> = {
  brokenLink: {
    // The backup cannot tell a broken link from a lost primary until the detour exists.
    loses: ({ strategy }) => strategy === 'asynchronous',
    async run(scene) {
      const { cluster, random, records } = scene
      const [one, other, witness] = scene.names
      const sinceMs = records.clock.now()
      cluster.network.cut(one, other)
      if (random.below(2) === 0) cluster.network.cut(other, one)
      await cluster.sleep(NOTICE_MS)
      // The nodes of an engine connect on demand, and miss no link that they do not need.
      if (records.terms!.storage !== 'engine') await expectNamed(scene, witness, [one, other])
      await cluster.sleep(12_000)
      expectService(scene, 'a node that is ready can serve', sinceMs + DETOUR_MS)
    },
  },

  narrowLink: {
    async run(scene) {
      const model = { ...SITE, bytesPerSecond: 125_000 * (1 + scene.random.below(10)), capacityBytes: 65_536 }
      setLinksOf(scene, scene.names[0], model)
      await expectOnlySlowness(scene)
    },
  },

  distance: {
    isEarly: true,
    async run(scene) {
      const { random, names, cluster } = scene
      const latencyMs = 100 + random.below(200)
      const model = { ...SITE, minLatencyMs: latencyMs, meanLatencyMs: latencyMs + 2 }
      for (const name of random.below(3) === 0 ? names : [names[0]]) setLinksOf(scene, name, model)
      await cluster.sleep(CALM_MS)
      await expectOnlySlowness(scene, scene.records.clock.now())
      for (const name of names) expectData(scene, name)
    },
  },

  swappedAddresses: {
    loses: ({ strategy }) => strategy === 'asynchronous',
    async run(scene) {
      const end = swapAddresses(scene.cluster, scene.random)
      await scene.cluster.sleep(20_000)
      end()
      expectNobodyDown(scene, 'the wrong process under a name says nothing about the right one')
    },
  },

  isolation: {
    loses: ({ strategy }) => strategy === 'asynchronous',
    async run(scene) {
      const [alone, ...others] = scene.names
      scene.cluster.network.partition([[alone], others])
      await scene.cluster.sleep(NOTICE_MS)
      await expectNamed(scene, others[0], [alone])
      await scene.cluster.sleep(NOTICE_MS)
    },
  },

  lostNode: {
    loses: ({ strategy, storage }) =>
      strategy === 'asynchronous' || (strategy === 'multiWriter' && storage === 'memory'),
    async run(scene) {
      const { cluster, records } = scene
      const [lost, witness] = scene.names
      cluster.world.crash(lost)
      await cluster.sleep(NOTICE_MS)
      // An engine has all data, and its other nodes have taken over by now.
      if (records.terms!.storage !== 'engine') await expectNamed(scene, witness, [lost])
      await cluster.world.boot(lost)
    },
  },

  stalledDisk: {
    loses: ({ strategy }) => strategy === 'asynchronous',
    async run(scene) {
      const [stalled, witness] = scene.names
      scene.cluster.world.setDisk(stalled, { isStalled: true })
      await scene.cluster.sleep(NOTICE_MS)
      if (scene.records.terms!.storage === 'disks') await expectNamed(scene, witness, [stalled])
    },
  },

  /** Each node returns over a narrow link, with its disk or with an empty one. The operator follows `/readyz`. */
  rollingUpdate: {
    async run(scene) {
      const { cluster, random, records } = scene
      for (const name of scene.names) {
        await cluster.world.stop(name)
        // Only its own disk has the latest writes of a replica of `multiWriter`.
        if (random.below(2) === 0 && records.terms!.strategy !== 'multiWriter') cluster.world.wipe(name)
        setLinksOf(scene, name, { ...SITE, bytesPerSecond: 250_000, capacityBytes: 65_536 })
        await cluster.world.boot(name)
        await untilReady(scene, name)
        expectData(scene, name)
        setLinksOf(scene, name, SITE)
      }
    },
  },
}

export function namesOf(cluster: SimulatedCluster, random: Random): Scene['names'] {
  return shuffled(random, [...cluster.nodes.keys()]) as [string, string, string]
}

function setLinksOf({ cluster, names }: Scene, name: string, model: typeof SITE): void {
  for (const other of names.filter((one) => one !== name)) {
    cluster.network.setModel(model, name, other)
    cluster.network.setModel(model, other, name)
  }
}

async function untilReady(scene: Scene, name: string): Promise<void> {
  const { cluster, records } = scene
  for (const untilMs = cluster.nowMs + READY_MS; ; await cluster.sleep(200)) {
    const failed = (await checkReadiness(records.services.get(name)!.system, {})).find(({ isReady }) => !isReady)
    if (failed === undefined) return
    if (cluster.nowMs > untilMs) return violate(scene, 'a node becomes ready', `${name}: ${failed.reason}`)
  }
}

async function expectOnlySlowness(scene: Scene, sinceMs: number = scene.records.clock.now()): Promise<void> {
  const law = 'a slow link makes Troupe slow, and nothing else'
  await scene.cluster.sleep(25_000)
  expectService(scene, law, sinceMs)
  expectNobodyDown(scene, law)
}

function expectService(scene: Scene, law: string, sinceMs: number): void {
  const failure = scene.records.failures.find((one) => one.sinceMs >= sinceMs)
  if (failure !== undefined) violate(scene, law, `a request on ${failure.node} has failed: ${failure.error}`)
}

function expectNobodyDown(scene: Scene, law: string): void {
  for (const name of scene.records.downed) violate(scene, law, `${name} was marked as down`)
}

function expectData(scene: Scene, name: string): void {
  const { terms, written, services, clock } = scene.records
  if (terms!.storage === 'engine') return
  const { holds } = services.get(name)!
  const lacking = [...written].filter(([key, atMs]) => clock.now() - atMs > LAG_MS && !holds(key))
  if (lacking.length > 0)
    violate(scene, 'a replica counts once it has the data', `${name} lacks ${lacking.length} of ${written.size} rows`)
}

/** One fault of the verdict on a node must name all these nodes. */
async function expectNamed(scene: Scene, witness: string, culprits: readonly string[]): Promise<void> {
  const faults = (await verdictOn(scene.cluster, scene.records.services.get(witness)!.system)) ?? []
  if (faults.some(({ severity, cause }) => severity !== 'notice' && culprits.every((name) => cause.includes(name))))
    return
  violate(scene, LAW, `${witness} does not name ${culprits.join(' and ')}, but reports ${describe(faults)}`)
}

export function violate({ cluster, records }: Pick<Scene, 'cluster' | 'records'>, name: string, what: string): void {
  const { strategy, storage } = records.terms!
  const message = `${what} (${storage === 'engine' ? storage : `${strategy}, ${storage}`})`
  cluster.world.violations.push({ kind: 'safety', name, message, atMs: cluster.nowMs })
}
