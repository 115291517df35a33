/** The law "the status is true". It compares the verdict of health with what the requests and the replicas of the nodes show. */
import type { ActorSystem, Clock } from '@troupe/core'
import { scenario as plainScenario, type Scenario, type SimulatedCluster, type SimulatedNode } from '@troupe/testkit'
import { nodeAgent } from '../../../packages/console/src/agent.ts'
import { faultsOf } from '../../../packages/console/src/cluster-view.ts'
import type { Fault } from '../../../packages/console/src/health/fault.ts'
import { isHealthy } from '../../../packages/console/src/health/verdict.ts'
import { partsOf, readPart } from '../../../packages/console/src/parts.ts'
import { localData } from '../../../packages/data/src/local/local-data.ts'
import { lastRowFaultMs } from '../faults/row-files.ts'

export const LAW = 'the status is true'
/** The status must tell of a trouble that has lasted this long. */
export const NOTICE_MS = 15_000
/** The status is green this long after the last fault. */
const GREEN_MS = 60_000
/** The wait for a green status makes a short run half as long again, so the nine scenarios of keyspaces draw it like a fault. */
const KEYSPACE_GREEN_ONE_IN = 4
/** At least the default timeout of a request, so that each sample of a failing node has a new failure. */
const SAMPLE_MS = 5_000
/** A paused or crashed node never answers. */
const ANSWER_MS = 7_000

/** Defines a scenario whose nodes have a store, and adds the law to it. */
export const storeScenario: typeof plainScenario = (options) => withTrueStatus(plainScenario(options as Scenario))

/** @param settleLimitMs the time for `settle`. Default `convergeMs` */
export function withTrueStatus(scenario: Scenario, settleLimitMs?: number): Scenario {
  // The wait for a green status needs more time, which the scenario's own steps do not get.
  const { convergeMs = 30_000 } = scenario
  const settleMs = settleLimitMs ?? convergeMs
  const late = ({ world }: SimulatedCluster, name: string, limitMs: number): void =>
    void world.violations.push({ kind: 'liveness', name, message: `${limitMs} ms have passed`, atMs: world.nowMs })
  return {
    ...scenario,
    convergeMs: Math.max(convergeMs, settleMs) + 2 * GREEN_MS + 2 * ANSWER_MS,
    async start(node) {
      const starts = node.outside(startsOf)
      starts.lastMs = starts.clock.now()
      await scenario.start(node)
      systemOf(node)?.extension(nodeAgent)
    },
    invariant(cluster) {
      witnessOf(cluster).sampleIfDue()
      return scenario.invariant?.(cluster) ?? null
    },
    converged(cluster) {
      const witness = witnessOf(cluster)
      witness.healedMs ??= cluster.nowMs
      if (cluster.nowMs > witness.healedMs + convergeMs) late(cluster, 'not-converged', convergeMs)
      return scenario.converged?.(cluster) ?? true
    },
    async settle(cluster) {
      let timeout = cluster.sleep(settleMs).then(() => 'late')
      const settled = scenario.settle?.(cluster)
      while ((await Promise.race([settled, timeout])) === 'late') {
        // The limit counts from the last fault, and corrupt row files may still take the quorum of a shard.
        const leftMs = Math.max(...[...cluster.nodes.values()].map(lastRowFaultMs)) + settleMs - cluster.nowMs
        if (leftMs < 1) return late(cluster, 'not-settled', settleMs)
        timeout = cluster.sleep(leftMs).then(() => 'late')
      }
      const oneIn = scenario.name.startsWith('keyspace') ? KEYSPACE_GREEN_ONE_IN : 1
      if (cluster.world.random.stream('green').below(oneIn) === 0) await witnessOf(cluster).untilGreen()
    },
  }
}

/** Poison still ends processes when the faults of the nemesis have ended. Each such crash is a fault too, until the next start. */
const startsOf = (clock: Clock): { readonly clock: Clock; lastMs: number } => ({ clock, lastMs: 0 })

const sparesOf = (): Map<string, SimulatedNode> => new Map()

/** Makes the law count the replicas of a machine that is not among the scenario's nodes. */
export function countReplicasOf(spare: SimulatedNode): void {
  spare.outside(sparesOf).set(spare.name, spare)
}

/** The verdict on a node; null if it gives none. */
export function verdictOn(cluster: SimulatedCluster, system: ActorSystem): Promise<readonly Fault[] | null> {
  // The dead letters of poison stay until an operator acts, and their warning must not stand in for that of a failing store.
  const faults = faultsOf(system).then((all) => all.filter(({ kind }) => kind !== 'dead-letters'))
  return Promise.race([faults.catch(() => null), cluster.sleep(ANSWER_MS).then(() => null)])
}

export function describe(faults: readonly Fault[]): string {
  return faults.length === 0 ? 'no fault' : faults.map(({ severity, cause }) => `${severity}: ${cause}`).join('; ')
}

/** The counts of one kind of request on one process. */
interface Requests {
  readonly answered: number
  readonly failed: number
  /** The time of the last sample with an answer, or without a new failure. */
  readonly wellMs: number
}

/** The highest revision of each shard at one time. */
interface Heights {
  readonly atMs: number
  readonly revisions: ReadonlyMap<string, number>
}

const witnesses = new WeakMap<SimulatedCluster, Witness>()

function witnessOf(cluster: SimulatedCluster): Witness {
  return witnesses.getOrInsertComputed(cluster, () => new Witness(cluster))
}

class Witness {
  healedMs: number | null = null
  readonly #cluster: SimulatedCluster
  /** By process, part and kind. */
  readonly #requests = new Map<string, Requests>()
  readonly #heights: Heights[] = []
  /** The time since which only one replica of a shard has had its older writes. */
  readonly #aloneSinceMs = new Map<string, number>()
  #sampledMs = 0

  constructor(cluster: SimulatedCluster) {
    this.#cluster = cluster
  }

  sampleIfDue(): void {
    const { nowMs } = this.#cluster
    if (nowMs - this.#sampledMs < SAMPLE_MS) return
    this.#sampledMs = nowMs
    const systems = this.#systems
    for (const system of systems) void this.#checkRequests(system)
    this.#heights.push({ atMs: nowMs, revisions: highestOf(revisionsOf(systems)) })
    void this.#checkReplicas()
  }

  async untilGreen(): Promise<void> {
    const cluster = this.#cluster
    if (synchronizeClocks(cluster)) this.healedMs = cluster.nowMs
    for (const name of [...cluster.nodes.keys()])
      for (; ; await cluster.sleep(1_000)) {
        const node = cluster.nodes.get(name)
        const system = node === undefined ? null : systemOf(node)
        const faults = system === null ? [] : await verdictOn(cluster, system)
        if (faults !== null && isHealthy(faults)) break
        const laterFaultsMs = node ? [lastRowFaultMs(node), node.outside(startsOf).lastMs] : []
        if (cluster.nowMs < Math.max(this.healedMs!, ...laterFaultsMs) + GREEN_MS) continue
        return this.#violate(`a minute after the last fault, ${name} reports ${faults ? describe(faults) : 'nothing'}`)
      }
  }

  get #systems(): readonly ActorSystem[] {
    return [...this.#cluster.nodes.values()].flatMap((node) => systemOf(node) ?? [])
  }

  get #holders(): readonly ActorSystem[] {
    const [any] = this.#cluster.nodes.values()
    const spares = [...(any?.outside(sparesOf).values() ?? [])].flatMap((node) => systemOf(node) ?? [])
    return [...this.#systems, ...spares]
  }

  async #checkRequests(system: ActorSystem): Promise<void> {
    const failing = await this.#failingOn(system)
    if (failing.length === 0) return
    const faults = await verdictOn(this.#cluster, system)
    if (faults === null || !isHealthy(faults)) return
    // The requests may have recovered while the verdict was made.
    const now = await requestsOn(system)
    const lasting = failing.find((name) => now.get(name)?.answered === this.#requests.get(name)!.answered)
    if (lasting !== undefined) this.#violate(`${lasting} has failed for 15 s, and it reports ${describe(faults)}`)
  }

  /** Takes a sample. @returns the kinds of requests that have only failed for 15 s */
  async #failingOn(system: ActorSystem): Promise<readonly string[]> {
    const sinceMs = this.#cluster.nowMs
    const counts = await requestsOn(system)
    // A paused process answers late, with the counts of another time.
    const isLate = this.#cluster.nowMs - sinceMs > SAMPLE_MS / 2
    const failing: string[] = []
    for (const [name, { answered, failed }] of counts) {
      const last = this.#requests.get(name)
      const isFailing = !isLate && last !== undefined && answered === last.answered && failed > last.failed
      const wellMs = isFailing ? last.wellMs : sinceMs
      this.#requests.set(name, { answered, failed, wellMs })
      if (sinceMs - wellMs >= NOTICE_MS) failing.push(name)
    }
    return failing
  }

  async #checkReplicas(): Promise<void> {
    const shard = this.#exposedShard()
    if (shard === undefined) return
    const hosts = this.#systems.filter((system) => revisionsOf([system]).has(shard))
    const verdicts = await Promise.all(hosts.map((system) => verdictOn(this.#cluster, system)))
    const silent = hosts.find((_, i) => verdicts[i]?.length === 0)
    if (silent !== undefined && this.#exposedShard() === shard)
      this.#violate(`for 15 s, only one node has had all writes of ${shard}, and ${silent.name} reports no fault`)
  }

  /** A shard of which only one running node has the writes that are 15 s old. The status gets one sample to notice a crash. */
  #exposedShard(): string | undefined {
    const { nowMs } = this.#cluster
    const old = this.#heights.findLast(({ atMs }) => nowMs - atMs >= NOTICE_MS - SAMPLE_MS)
    const all = revisionsOf(this.#holders)
    for (const [shard, revisions] of all) {
      const needed = Math.min(old?.revisions.get(shard) ?? 0, Math.max(...revisions))
      const isAlone = needed > 0 && revisions.filter((revision) => revision >= needed).length < 2
      if (!isAlone) this.#aloneSinceMs.delete(shard)
      else this.#aloneSinceMs.getOrInsert(shard, nowMs)
    }
    return [...this.#aloneSinceMs].find(([shard, sinceMs]) => all.has(shard) && nowMs - sinceMs >= SAMPLE_MS)?.[0]
  }

  #violate(message: string): void {
    const { world } = this.#cluster
    world.violations.push({ kind: 'safety', name: LAW, message, atMs: world.nowMs })
  }
}

const trueClockOf = (clock: Clock): Clock => clock

/** A wall clock that has jumped stays wrong when the other faults end. @returns whether one was */
function synchronizeClocks({ nodes, world }: SimulatedCluster): boolean {
  const steps = Array.from(nodes.values(), (node) => {
    const stepMs = Math.round(node.outside(trueClockOf).wall() - node.runtime.clock.wall())
    return { name: node.name, stepMs }
  }).filter(({ stepMs }) => Math.abs(stepMs) > 500)
  for (const { name, stepMs } of steps) world.setClock(name, { stepMs })
  return steps.length > 0
}

/** Null on a machine that stays idle, and once the system has stopped. */
function systemOf(node: SimulatedNode): ActorSystem | null {
  return node.work === null || node.system.stopped ? null : node.system
}

async function requestsOn(system: ActorSystem): Promise<ReadonlyMap<string, Omit<Requests, 'wellMs'>>> {
  const parts = partsOf(system).filter(({ kind }) => kind === 'keyspace' || kind === 'entities')
  const counts = new Map<string, Omit<Requests, 'wellMs'>>()
  for (const part of await Promise.all(parts.map((one) => readPart(one).catch(() => null)))) {
    if (part?.kind !== 'keyspace' && part?.kind !== 'entities') continue
    for (const [kind, { durations, failures }] of Object.entries(part.status.requests ?? {}))
      counts.set(`each ${kind} of ${part.kind} ${part.name} on ${system.name} (${system.uid})`, {
        answered: durations.counts.reduce((sum, count) => sum + count),
        failed: failures.unknown + failures['not-sent'],
      })
  }
  return counts
}

/** The revisions of the replicas of each shard. Replicas that count their revisions independently are left out. */
function revisionsOf(systems: readonly ActorSystem[]): ReadonlyMap<string, readonly number[]> {
  const all = new Map<string, number[]>()
  for (const system of systems)
    for (const [name, { options, map }] of system.extension(localData).keyspaces)
      for (const [number, revision] of options.replicate.revisionOf === undefined ? options.revisions.latest : []) {
        const shard = `shard ${number} of ${name} (${map()?.id})`
        if (map()?.shards.some((one) => one.number === number)) all.getOrInsert(shard, []).push(revision)
      }
  return all
}

function highestOf(revisions: ReadonlyMap<string, readonly number[]>): ReadonlyMap<string, number> {
  return new Map(Array.from(revisions, ([shard, all]) => [shard, Math.max(...all)]))
}
