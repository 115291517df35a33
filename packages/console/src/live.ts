import type { ActorSystem } from '@troupe/core'
import { nodeOf } from '@troupe/core/internal'
import { ConsoleAgent, type NodeAgent } from './agent.ts'
import type { NodeReport } from './report.ts'

/** How often viewers get a new snapshot, in ms. */
const PERIOD_MS = 1_000
/** How long a node may take for its report, in ms. */
const REPORT_MS = 2_000
/** How long this node waits for the status of its own keyspaces, in ms. */
const OWN_PARTS_MS = 4_000

/** The cluster, as its nodes describe themselves. */
export interface ClusterView {
  /** Version of this format. */
  readonly version: 1
  /** The node that serves the console. */
  readonly self: string
  /** The answering nodes, in the order of their names. */
  readonly nodes: readonly NodeReport[]
  /** The nodes with a console that did not answer in time. Absent in bd99a459. */
  readonly silent?: readonly { readonly uid: string; readonly name: string }[]
}

/** Asks all nodes with a console or `appearInConsole` for a report. */
export async function clusterView(system: ActorSystem, agent: NodeAgent): Promise<ClusterView> {
  const others = system.findAll(ConsoleAgent).filter((ref) => nodeOf(ref) !== system.uid)
  const reports = await Promise.allSettled([
    // Without a message: this node answers even when its actors are stopping.
    agent.report(OWN_PARTS_MS),
    ...others.map((ref) => ref.ask('report', undefined, { timeoutMs: REPORT_MS })),
  ])
  if (reports[0].status === 'rejected')
    system.log.warn('console: could not collect the status report of this node', reports[0].reason)
  const nodes = reports.flatMap((report) => (report.status === 'fulfilled' ? [report.value] : []))
  nodes.sort((a, b) => (a.name < b.name || (a.name === b.name && a.uid < b.uid) ? -1 : 1))
  const names = new Map([...system.peers, ...system.members].map(({ uid, name }) => [uid, name]))
  const silent = others
    .filter((_, i) => reports[i + 1]!.status === 'rejected')
    .map((ref) => ({ uid: nodeOf(ref), name: names.get(nodeOf(ref)) ?? nodeOf(ref) }))
  return { version: 1, self: system.uid, nodes, silent }
}

/** Sends snapshots of the cluster to viewers. Without a viewer it does nothing. */
export class Live {
  readonly #system: ActorSystem
  readonly #agent: NodeAgent
  readonly #viewers = new Set<(view: ClusterView) => void>()
  #isRunning = false
  /** The last snapshot, as long as there are viewers: a new one need not wait for the next. */
  #latest: ClusterView | null = null

  constructor(system: ActorSystem, agent: NodeAgent) {
    this.#system = system
    this.#agent = agent
  }

  /** @returns ends the subscription */
  subscribe(viewer: (view: ClusterView) => void): () => void {
    this.#viewers.add(viewer)
    if (!this.#isRunning) void this.#run()
    else if (this.#latest !== null) viewer(this.#latest)
    return () => this.#viewers.delete(viewer)
  }

  async #run(): Promise<void> {
    this.#isRunning = true
    while (this.#viewers.size > 0) {
      const view = await clusterView(this.#system, this.#agent)
      this.#latest = view
      for (const viewer of this.#viewers) viewer(view)
      await new Promise<void>((resolve) => this.#system.after(PERIOD_MS, resolve))
    }
    this.#latest = null
    this.#isRunning = false
  }
}
