import { TroupeError } from '@troupe/core'
import type { SimulatedCluster } from '@troupe/testkit'
import type { Application } from './application.ts'
import { imbalanceOf } from './bank.ts'
import { Site } from './site.ts'

const POLL_MS = 400
/** A process that crashes never answers. */
const ANSWER_MS = 5_000
/** Time for the cluster to reach a state, in ms. The faults of a run end earlier. */
const PATIENT_MS = 60_000

/** Returns its obstacle, if there is one. An error of Troupe is one too. */
type Step = (node: Application) => Promise<string | null | undefined>

/** The operator at a terminal, who waits for the cluster and checks its data. */
export class Inspector {
  readonly cluster: SimulatedCluster
  readonly site: Site

  constructor(cluster: SimulatedCluster, site: Site) {
    this.cluster = cluster
    this.site = site
  }

  static async of(cluster: SimulatedCluster): Promise<Inspector> {
    for (; ; await cluster.sleep(POLL_MS)) {
      const site = Site.in(cluster)
      if (site !== null) return new Inspector(cluster, site)
    }
  }

  /**
   * Repeats a step on a node until it finds no obstacle. If time is up, the run ends with a liveness violation.
   *
   * @param goal names that violation
   */
  async until(goal: string, name: string, step: Step): Promise<void> {
    const { cluster } = this
    for (const untilMs = cluster.nowMs + PATIENT_MS; ; await cluster.sleep(POLL_MS)) {
      const obstacle = await this.attempt(name, step)
      if (typeof obstacle !== 'string') return
      if (cluster.nowMs < untilMs) continue
      const message = `${name}: ${obstacle}`
      cluster.world.violations.push({ kind: 'liveness', name: goal, message, atMs: cluster.nowMs })
    }
  }

  /** Tries a step once. @returns its obstacle */
  async attempt(name: string, step: Step): Promise<string | null | undefined> {
    const { cluster } = this
    const node = this.site.applications.get(name)
    const silence = cluster.sleep(node === undefined ? 0 : ANSWER_MS).then(() => 'it does not answer')
    const obstacle = await Promise.race([node === undefined ? silence : step(node).catch(messageOf), silence])
    Site.in(cluster)
    return obstacle
  }

  /** Waits as the manual says before the next step: each node is ready, and no replica is missing or moving. */
  async untilHealthy(): Promise<void> {
    for (const name of this.site.deployed)
      await this.until('the cluster becomes healthy', name, async (node) => {
        const [reason] = await node.unreadiness()
        const { missing, moving, nodes } = await node.store.status()
        const problem = nodes.find(({ problem }) => problem !== null)?.problem
        return reason ?? problem ?? (missing + moving > 0 ? `${missing} replicas are missing, ${moving} move` : null)
      })
  }

  /** Each node serves and has all rows, each watcher knows them, and each transfer has arrived. */
  async audit(): Promise<void> {
    const { deployed, ledger } = this.site
    for (const name of deployed)
      await this.until(
        'each node serves',
        name,
        async (node) => void (await Promise.all([node.put(), node.transfer(), node.list()])),
      )
    for (const name of deployed)
      await this.until('a watcher sees each row', name, async ({ watched }) => {
        const unseen = ledger
          .acknowledged(null)
          .find(({ id, expiresMs }) => ledger.isEarly(expiresMs) && !watched.has(id))
        return unseen && `it lacks ${unseen.id}`
      })
    await this.until('each transfer arrives once', deployed[0]!, async (node) =>
      imbalanceOf(await node.statements(), ledger.doubtful),
    )
  }
}

function messageOf(error: unknown): string {
  if (error instanceof TroupeError) return error.message
  throw error
}
