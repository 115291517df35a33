import { type Random, SeededRandom } from '@troupe/core'
import type { LinkModel } from '@troupe/transport-memory/simulated'
import { applyNemesis, namedLeader } from '../nemesis/apply.ts'
import { drawLinks } from '../nemesis/draw-links.ts'
import type { NemesisOperation } from '../nemesis/nemesis.ts'
import { Operator } from '../nemesis/operator.ts'
import { shuffled } from '../nemesis/shuffle.ts'
import { drawNemesis } from '../nemesis/swarm.ts'
import { Clients } from './clients.ts'
import { coverageOf } from './coverage.ts'
import { stackOf } from './crash-class.ts'
import { DiskAtlas } from './disk/disk-atlas.ts'
import { DEFAULT_DISK_MODEL } from './disk/disk-model.ts'
import type { Files } from './disk/simulated-disk.ts'
import { REPEAT, type Stalls } from './event-loop.ts'
import { Judge } from './judge.ts'
import { MessageFaults, withoutFaults } from './message-faults.ts'
import type { Run, SimulateOptions } from './run.ts'
import type { Scenario } from './scenario.ts'
import { seedOf } from './seed.ts'
import { SimulatedCluster } from './simulated-cluster.ts'
import type { Violation } from './violation.ts'
import { World } from './world.ts'

const DEFAULT_NODES = 3
const DEFAULT_DURATION_MS = 30_000
const DEFAULT_CONVERGE_MS = 30_000
/** Interval at which `converged` is called, in virtual ms. */
const CONVERGED_INTERVAL_MS = 100
/** Delay before a process that has exited is started again, in ms. */
const RESTART_MS = 1_000
/** All machines start within this time, in ms. */
const MAX_START_MS = 50
/** The cluster of a foreign folder has worked for this time, in ms. */
const FOREIGN_MS = 5_000

/** The folders of another cluster of each scenario, by the number of nodes. They are the same for all seeds. */
const foreignFolders = new WeakMap<Scenario, Map<number, ReadonlyMap<string, Files>>>()

/** One run of a scenario, from its seed to its end. */
export class Simulation {
  readonly #options: SimulateOptions
  readonly #scenario: Scenario
  readonly #messageFaults: MessageFaults
  readonly #random: Random
  readonly #network: LinkModel
  readonly #operator: Operator
  readonly #world: World
  readonly #cluster: SimulatedCluster
  readonly #nodes: readonly string[]
  readonly #clients: Clients
  readonly #judge: Judge
  readonly #durationMs: number
  /** Nemesis operations applied so far. */
  readonly #nemesis: NemesisOperation[] = []
  /** Whether two nodes of the cluster were ever connected. */
  #isLinked = false
  constructor(options: SimulateOptions & Stalls) {
    this.#options = options
    const { scenario } = options
    this.#scenario = scenario
    this.#durationMs = options.durationMs ?? scenario.durationMs ?? DEFAULT_DURATION_MS
    const { seed, mode = 'explore', record = false, trap = true, turnLimitMs, runLimitMs } = options
    this.#messageFaults = new MessageFaults(options.messageFaults ?? null)
    const { of: messageFaults, observe } = this.#messageFaults
    this.#random = new SeededRandom(seedOf(seed))
    this.#nodes = nodeNames(this.#random, scenario, options.nodes)
    this.#network = this.#messageFaults.without(scenario.network ?? drawnLinks(this.#random, scenario))
    const atlas = new DiskAtlas({ nodes: this.#nodes })
    this.#world = new World({
      seed,
      mode,
      record,
      trap,
      network: this.#network,
      messageFaults,
      observe: (event) => {
        observe(event)
        if (event.kind === 'linked' && !this.#isLinked) this.#isLinked = this.#areNodes(event.from, event.to)
      },
      atlas,
      restartMs: RESTART_MS,
      ...(turnLimitMs === undefined ? {} : { turnLimitMs }),
      ...(runLimitMs === undefined ? {} : { runLimitMs }),
      ...(REPEAT in options && { [REPEAT]: options[REPEAT] }),
    })
    for (const name of this.#nodes) this.#world.add(name, (node) => scenario.start(node))
    const violate = (violation: Omit<Violation, 'atMs'>): void => this.#violate(violation)
    const { operations = Number.POSITIVE_INFINITY, leftOut = [] } = options
    const clients = numbered('c', options.clients ?? scenario.clients ?? 0)
    this.#clients = new Clients(this.#world, scenario, clients, { operations, leftOut: new Set(leftOut) }, violate)
    const final = this.#clients.recorder('final')
    this.#cluster = new SimulatedCluster(this.#world, final, this.#clients)
    this.#judge = new Judge(scenario, this.#cluster, violate)
    this.#operator = new Operator(this.#world, this.#nodes, atlas, (name) => this.#procedure(name))
  }

  async run(): Promise<Run> {
    const { violations } = this.#world
    await this.#runWithFaults()
    this.#clients.close()
    if (violations.length === 0) await this.#runHealed()
    this.#judge.checkHistory()
    return this.#result()
  }

  #areNodes(...names: readonly string[]): boolean {
    return names.every((name) => this.#nodes.includes(name))
  }

  /** Runs the phase with faults. Clients work, and only safety is checked. */
  async #runWithFaults(): Promise<void> {
    const world = this.#world
    const nemesis = this.#drawnNemesis()
    if (nemesis.some((each) => each.op === 'mistake' && each.kind === 'foreign-folder'))
      this.#operator.foreign = await this.#foreignFolders()
    const starts = this.#random.stream('starts')
    for (const name of [...this.#nodes, ...this.#clients.names]) {
      world.at(starts.below(MAX_START_MS), () => void world.boot(name))
    }
    for (const operation of nemesis) world.at(operation.atMs, () => this.#apply(operation))
    this.#judge.watchInvariant()
    await world.run(this.#durationMs)
  }

  /** Runs the scenario with another seed and without faults. */
  async #foreignFolders(): Promise<ReadonlyMap<string, Files>> {
    const scenario = this.#scenario
    const nodes = this.#nodes.length
    const bySize = foreignFolders.getOrInsertComputed(scenario, () => new Map())
    if (!bySize.has(nodes)) {
      const other = new Simulation({ scenario, nodes, seed: 'another cluster', durationMs: FOREIGN_MS, nemesis: [] })
      await other.#runWithFaults()
      bySize.set(nodes, new Map(this.#nodes.map((name) => [name, other.#world.files(name)])))
    }
    return bySize.get(nodes)!
  }

  #procedure(name: string): Promise<void> | undefined {
    const { procedures = {} } = this.#scenario
    if (!Object.hasOwn(procedures, name)) return undefined
    return (async () => procedures[name]!(this.#cluster))().catch((error) =>
      this.#violate({ kind: 'crash', name: `procedure ${name}`, message: stackOf(error) }),
    )
  }

  #drawnNemesis(): readonly NemesisOperation[] {
    if (this.#options.nemesis !== undefined) return this.#options.nemesis
    const { faults = {}, leader, procedures = {} } = this.#scenario
    if (faults === false) return []
    const targets = {
      nodes: this.#nodes,
      clients: this.#clients.names,
      durationMs: this.#durationMs,
      hasLeader: leader !== undefined,
      procedures: Object.keys(procedures),
    }
    return drawNemesis(this.#random.stream('nemesis'), targets, faults)
  }

  #apply(drawn: NemesisOperation): void {
    const leader = (): string | null => this.#scenario.leader?.(this.#cluster) ?? null
    const operation = namedLeader(drawn, this.#nodes, leader)
    if (operation === null || drawn.atMs > this.#durationMs) return
    if (!this.#operator.permits(operation)) return
    this.#operator.observe(operation)
    this.#nemesis.push(operation)
    const { atMs: _, ...action } = operation
    this.#world.trace.add({ atMs: this.#world.nowMs, node: '', kind: 'nemesis', text: JSON.stringify(action) })
    applyNemesis(this.#world, operation, this.#operator)
    this.#judge.checkInvariant()
  }

  /** Heals all faults. Then the cluster must converge and work. */
  async #runHealed(): Promise<void> {
    const { convergeMs = DEFAULT_CONVERGE_MS, converged, settle } = this.#scenario
    const healed = this.#healedNodes()
    this.#world.at(this.#world.nowMs, () => this.#heal(healed))
    // `converged` is only called when all nodes are up. With no nodes, a condition on each node would hold too early.
    const missing = (): string => {
      if (this.#operator.procedure !== null) return `the procedure ${this.#operator.procedure} did not finish`
      const down = healed.filter((name) => !this.#world.nodes.has(name))
      return down.length === 0 ? 'converged did not return true' : `start did not finish on ${down.join(' and ')}`
    }
    const hasConverged = async (): Promise<boolean> =>
      this.#operator.procedure === null &&
      this.#world.nodes.size === healed.length &&
      (converged === undefined || (await converged(this.#cluster)))
    await this.#within(convergeMs, 'not-converged', missing, async () => {
      while (!(await hasConverged())) await this.#world.sleep(CONVERGED_INTERVAL_MS)
    })
    if (this.#world.violations.length > 0 || settle === undefined) return
    await this.#within(
      convergeMs,
      'not-settled',
      () => 'settle did not finish',
      () => settle(this.#cluster),
    )
  }

  #heal(healed: readonly string[]): void {
    const world = this.#world
    world.trace.add({ atMs: world.nowMs, node: '', kind: 'nemesis', text: 'heal all' })
    this.#operator.undo()
    world.network.heal()
    world.network.setModel(withoutFaults(this.#network))
    for (const name of this.#nodes) if (!healed.includes(name)) world.crash(name)
    for (const name of [...healed, ...this.#clients.names]) {
      world.resume(name)
      world.slow(name, 0)
      world.setClock(name, { driftPpm: 0 })
      world.setDisk(name, DEFAULT_DISK_MODEL)
      void world.boot(name)
    }
  }

  /** Returns the nodes that start again at the end, in the order of the cluster. */
  #healedNodes(): readonly string[] {
    if (this.#scenario.heals !== 'majority') return this.#nodes
    const majority = (this.#nodes.length >> 1) + 1
    const core = new Set(shuffled(this.#random.stream('core'), this.#nodes).slice(0, majority))
    return this.#nodes.filter((name) => core.has(name))
  }

  async #within(ms: number, name: string, what: () => string, work: () => Promise<void>): Promise<void> {
    const world = this.#world
    let isDone = false
    let failure: string | null = null
    world.at(world.nowMs, () => {
      work().then(
        () => {
          isDone = true
        },
        (error) => {
          failure = `${name === 'not-settled' ? 'settle' : 'converged'} failed: ${stackOf(error)}`
        },
      )
    })
    await world.run(world.nowMs + ms, () => isDone || failure !== null)
    if (isDone || world.violations.length > 0) return
    const why = failure as string | null
    const late = `${what()} within ${ms} ms after all faults were healed; if it only needs more time, raise convergeMs`
    this.#violate({ kind: 'liveness', name, message: why ?? late })
  }

  #violate(violation: Omit<Violation, 'atMs'>): void {
    this.#world.violations.push({ ...violation, atMs: this.#world.nowMs })
  }

  #result(): Run {
    const { trace, violations, history, nowMs } = this.#world
    return {
      scenario: this.#scenario.name,
      seed: String(this.#options.seed),
      violations,
      history,
      hash: trace.hash,
      checkpoints: trace.checkpoints,
      events: trace.count,
      simulatedMs: nowMs,
      nemesis: this.#nemesis,
      messageFaults: this.#messageFaults.list,
      nodes: this.#nodes,
      trace: trace.events,
      coverage: coverageOf(history, {
        unanswered: Number(this.#clients.isUnanswered),
        error: this.#clients.rejection,
        undecided: this.#judge.undecided,
        isLinked: this.#isLinked,
      }),
      draws: {
        nodes: this.#nodes.length,
        clients: this.#clients.names.length,
        durationMs: this.#durationMs,
        operations: this.#clients.count,
      },
    }
  }
}

/** Returns the names of the nodes of a run, from the scenario or the seed, but at most `limit`. */
function nodeNames(random: Random, { nodes = DEFAULT_NODES }: Scenario, limit?: number): readonly string[] {
  if (Array.isArray(nodes)) return nodes.slice(0, limit)
  if (limit !== undefined) return numbered('n', limit)
  if (typeof nodes === 'number') return numbered('n', nodes)
  const { min, max } = nodes as { readonly min: number; readonly max: number }
  return numbered('n', min + random.stream('size').below(max - min + 1))
}

/** Draws the link model of a run whose scenario has none. */
function drawnLinks(random: Random, { faults = {} }: Scenario): LinkModel {
  if (faults === false) return {}
  return drawLinks(random.stream('links'), faults.kinds?.includes('reset') ?? true)
}

/** Returns names such as `c1`, `c2`, `c3`. */
function numbered(prefix: string, count: number): string[] {
  return Array.from({ length: count }, (_, i) => `${prefix}${i + 1}`)
}
