/**
 * Two laws of steps and jobs that only a cluster without other faults can show: a planned stop or move repeats none, and only the guilty
 * are given up. Some seeds check one of them after the scenario has settled, with whatever its faults have left behind.
 */
import { protocol, type Random } from '@troupe/core'
import { type Entities, entities, entity, job } from '@troupe/data'
import type { Scenario, SimulatedCluster, SimulatedNode } from '@troupe/testkit'
import { type Queue, queue, type Workflows, workflow, workflows } from '@troupe/workflows'
import { localData } from '../../../packages/data/src/local/local-data.ts'
import { healRowFiles } from '../faults/row-files.ts'
import { agree } from './members.ts'
import { storeScenario } from './true-status.ts'

const PLANNED = 'a planned stop or move repeats no step'
const GUILTY = 'only the guilty are given up'
/** Each law is checked in one of this many seeds. */
const ONE_IN = 5
const LIMIT_MS = 30 * 60_000
const POLL_MS = 500
/** Leaders stay away from a node that has recently been unhealthy. */
const CALM_MS = 8_000
const KINDS = ['step', 'job', 'queue job'] as const
const ASK = { timeoutMs: 5_000 } as const

/** Work that runs `rounds` times in a row. Each round is a step or a job, and takes `ms`. */
interface Chore {
  readonly name: string
  readonly ms: number
  readonly rounds: number
  readonly isPoison: boolean
}

interface Crew {
  start: (chore: Chore) => void
  work: (round: { readonly chore: Chore; readonly round: number }) => void
}

interface Errand {
  run: (chore: Chore) => void
}

interface Handles {
  readonly crews: Entities<Crew>
  readonly runs: Workflows<Errand>
  readonly jobs: Queue<Chore>
}

/** The parts of a seed that all nodes share. */
const sharedOf = () => ({
  hasBegun: false,
  handles: new Map<string, Handles>(),
  /** The nodes on which each round has started. */
  starts: new Map<string, string[]>(),
  finished: new Set<string>(),
})

type Shared = ReturnType<typeof sharedOf>

/** Like `storeScenario`, which still enforces the scenario's own time limits, and adds the laws. */
export const workScenario: typeof storeScenario = (options) => withAftermath(storeScenario(options))

function withAftermath(scenario: Scenario): Scenario {
  return {
    ...scenario,
    convergeMs: (scenario.convergeMs ?? 0) + 2 * LIMIT_MS,
    async start(node) {
      await scenario.start(node)
      if (node.outside(sharedOf).hasBegun) join(node)
    },
    async settle(cluster) {
      await scenario.settle?.(cluster)
      const random = cluster.world.random.stream('aftermath')
      const check = [checkPlannedMoves, checkArrivingPoison][random.below(ONE_IN)]
      if (check === undefined || cluster.world.violations.length > 0) return
      await new Aftermath(cluster, random).run(check)
    },
  }
}

async function checkPlannedMoves(aftermath: Aftermath): Promise<void> {
  const { cluster, random, shared } = aftermath
  const chores = Array.from({ length: 8 }, (_, i) => {
    const ms = 1_000 + random.below(3_000)
    return { name: `chore-${i}`, ms, rounds: Math.ceil(25_000 / ms), isPoison: false }
  })
  for (const [i, chore] of chores.entries()) await aftermath.submit(KINDS[i % 2]!, chore)
  const name = oneOf(random, [...cluster.nodes.keys()])
  // One of two replicas is no quorum, so the other node could not save its steps during a stop.
  if (cluster.nodes.size === 2) await aftermath.drain(name)
  else {
    await cluster.world.stop(name)
    await cluster.world.boot(name)
  }
  if (!(await aftermath.finish(PLANNED, chores))) return
  const repeated = [...shared.starts].find(([, nodes]) => nodes.length > 1)
  if (repeated !== undefined) aftermath.violate(PLANNED, `${repeated[0]} has started on ${repeated[1].join(', ')}`)
}

async function checkArrivingPoison(aftermath: Aftermath): Promise<void> {
  const { cluster, random } = aftermath
  const healthy = KINDS.map((kind) => ({ name: `healthy ${kind}`, ms: 20_000, rounds: 1, isPoison: false }))
  for (const [i, kind] of KINDS.entries()) await aftermath.submit(kind, healthy[i]!)
  for (let i = 0; i < 5; i++) {
    const poison = { name: `poison-${i}`, ms: random.below(300), rounds: 1, isPoison: true }
    await aftermath.submit(oneOf(random, KINDS), poison)
    await cluster.sleep(8_000 + random.below(10_000))
  }
  await aftermath.finish(GUILTY, healthy)
  // The fix for the poison, so that the run ends with all nodes up.
  aftermath.shared.hasBegun = false
}

class Aftermath {
  readonly cluster: SimulatedCluster
  readonly random: Random
  readonly shared: Shared
  readonly #untilMs: number

  constructor(cluster: SimulatedCluster, random: Random) {
    this.cluster = cluster
    this.random = random
    this.shared = [...cluster.nodes.values()][0]!.outside(sharedOf)
    this.#untilMs = cluster.nowMs + LIMIT_MS
  }

  async run(check: (aftermath: Aftermath) => Promise<void>): Promise<void> {
    const { cluster, shared } = this
    // A replica restarts after a fault of its file, and its shard then fails over.
    for (const node of cluster.nodes.values()) healRowFiles(node)
    await this.#until(() => agree(cluster))
    shared.hasBegun = true
    for (const node of cluster.nodes.values()) join(node)
    await cluster.sleep(CALM_MS)
    await check(this)
  }

  /** Repeats the request until it is acknowledged. Its node may crash, so the request may never settle. */
  async submit(kind: (typeof KINDS)[number], chore: Chore): Promise<void> {
    const send = ({ crews, runs, jobs }: Handles): Promise<unknown> => {
      if (kind === 'step') return runs.start(chore.name, chore, ASK)
      if (kind === 'job') return crews.get(chore.name).ask('start', chore, { id: 'start', ...ASK })
      return jobs.add(chore, { id: chore.name })
    }
    let isAcknowledged = false
    const acknowledged = (): void => {
      isAcknowledged = true
    }
    while (!isAcknowledged && this.cluster.nowMs < this.#untilMs) {
      const handles = this.#anyHandles
      const request = handles === undefined ? [] : [send(handles).then(acknowledged, () => this.cluster.sleep(POLL_MS))]
      await Promise.race([...request, this.cluster.sleep(ASK.timeoutMs)])
    }
  }

  async drain(name: string): Promise<void> {
    const { crews, runs } = this.#anyHandles!
    for (const type of [crews, runs.entities]) {
      const { nodes } = await type.status()
      await type.drain(nodes.find((node) => node.name === name)!.id)
    }
  }

  /** @returns whether all chores have run to their end */
  async finish(law: string, chores: readonly Chore[]): Promise<boolean> {
    const unfinished = (): Chore | undefined => chores.find(({ name }) => !this.shared.finished.has(name))
    await this.#until(() => unfinished() === undefined)
    const chore = unfinished()
    if (chore !== undefined) this.violate(law, `${chore.name} has not run to its end`)
    return chore === undefined
  }

  violate(name: string, message: string): void {
    const { world } = this.cluster
    world.violations.push({ kind: 'safety', name, message, atMs: world.nowMs })
  }

  get #anyHandles(): Handles | undefined {
    const running = [...this.cluster.nodes.values()].flatMap((node) => this.shared.handles.get(processOf(node)) ?? [])
    return running.length === 0 ? undefined : oneOf(this.random, running)
  }

  async #until(holds: () => boolean): Promise<void> {
    while (!holds() && this.cluster.nowMs < this.#untilMs) await this.cluster.sleep(POLL_MS)
  }
}

/** Adds the three kinds of work to a node. Each is given up as early as the policy allows. */
function join(node: SimulatedNode): void {
  const { system } = node
  const shared = node.outside(sharedOf)
  const perform = async ({ name, ms, rounds, isPoison }: Chore, round: number): Promise<void> => {
    const title = `round ${round} of ${name}`
    shared.starts.getOrInsert(title, []).push(processOf(node))
    await new Promise<void>((resolve) => system.after(ms, resolve))
    if (isPoison && shared.hasBegun) {
      node.exit(`${name} is poison`)
      await new Promise(() => {})
    }
    if (round === rounds) shared.finished.add(name)
  }
  const crew = entity(protocol<Crew>('crew'), (ctx) => ({
    start: (chore) => ctx.job('work', { chore, round: 1 }, { attempts: 1 }),
    work: job<Parameters<Crew['work']>>(async ({ chore, round }) => {
      await perform(chore, round)
      if (round < chore.rounds) return () => ctx.job('work', { chore, round: round + 1 }, { attempts: 1 })
      return undefined
    }),
  }))
  const errand = workflow(protocol<Errand>('chore'), async (ctx, chore) => {
    for (let round = 1; round <= chore.rounds; round++)
      await ctx.step(`round ${round}`, () => perform(chore, round), { attempts: 1 })
  })
  const options = { shards: 3, ...(system.extension(localData).engine === null && { spread: true }) }
  const jobs = queue<Chore>(system, 'chores', { shards: 1 })
  jobs.work((chore) => perform(chore, 1), { concurrency: 8, leaseMs: 5_000 })
  const runs = workflows(system, errand, { ...options, concurrency: 3 })
  shared.handles.set(processOf(node), { crews: entities(system, crew, options), runs, jobs })
}

function processOf({ name, incarnation }: SimulatedNode): string {
  return `${name}/${incarnation}`
}

function oneOf<T>(random: Random, values: readonly T[]): T {
  return values[random.below(values.length)]!
}
