import type { SimulatedCluster } from '@troupe/testkit'
import { agree } from '../shared/checks/members.ts'
import { storeScenario } from '../shared/checks/true-status.ts'
import { SITE } from '../shared/faults/network.ts'
import { PATIENT, type Records, recordsOf, startNode } from './quiet-failures/application.ts'
import { CALM_MS, namesOf, TROUBLES, type Trouble, violate } from './quiet-failures/troubles.ts'

const DURATION_MS = CALM_MS + 31_000
/** Replicas that accept writes independently converge within this time after the faults. */
const MERGE_MS = 30_000

interface Plan {
  readonly records: Records
  readonly trouble: Trouble
  isOver: boolean
}

const plans = new WeakMap<SimulatedCluster, Plan>()

/**
 * A keyspace of any strategy and entities, on disks, in memory or in an engine: one lasting failure, such as a broken or narrow link,
 * distance, swapped addresses, a stalled disk, or a rolling update with empty disks. Ready nodes serve, replicas count only with their
 * data, the status names the cause, and nothing acknowledged is lost.
 */
export const quietFailures = storeScenario({
  name: 'quiet-failures',
  durationMs: DURATION_MS,
  convergeMs: 180_000,
  faults: false,
  network: SITE,
  start: startNode,
  invariant(cluster) {
    if (!plans.has(cluster) && cluster.nodes.size === 3) plans.set(cluster, plan(cluster))
    return null
  },
  converged: (cluster) => plans.get(cluster)!.isOver && agree(cluster),
  settle: audit,
})

function plan(cluster: SimulatedCluster): Plan {
  const random = cluster.world.random.stream('troubles')
  const [node] = cluster.nodes.values()
  const records = node!.outside(recordsOf)
  const [name, trouble] = Object.entries(TROUBLES)[random.below(Object.keys(TROUBLES).length)]!
  const scene = { cluster, records, random, names: namesOf(cluster, random) }
  const planned = { records, trouble, isOver: false }
  node!.note('trouble', { name, nodes: scene.names, ...records.terms })
  cluster.world.at(trouble.isEarly ? cluster.nowMs : CALM_MS, async () => {
    await trouble.run(scene)
    planned.isOver = true
  })
  return planned
}

async function audit(cluster: SimulatedCluster): Promise<void> {
  const { records, trouble } = plans.get(cluster)!
  const law = 'nothing acknowledged is lost'
  records.isOpen = false
  const { increments } = records
  const keys = trouble.loses?.(records.terms!) ? [] : [...records.written.keys()]
  const untilMs = cluster.nowMs + MERGE_MS
  for (const [name, { rows, counter }] of records.services) {
    const count = await counter.ask('count', undefined, PATIENT)
    if (count < increments) violate({ cluster, records }, law, `${name} counts ${count} of ${increments} increments`)
    for (let lacking = keys; lacking.length > 0; await cluster.sleep(lacking.length > 0 ? 1_000 : 0)) {
      const found = await Promise.all(lacking.map((key) => rows.get(key, PATIENT)))
      lacking = lacking.filter((_, i) => found[i] === undefined)
      if (lacking.length > 0 && cluster.nowMs > untilMs)
        return violate({ cluster, records }, law, `${name} lacks ${lacking.length} of ${keys.length} rows`)
    }
  }
}
