import { type ActorSystem, type Memory, protocol } from '@troupe/core'
import { statusParts } from '@troupe/core/internal/operations'
import { type Entities, entities, entity, type GivenUp, job, memoryEngine, store } from '@troupe/data'
import type { SuspectView } from '@troupe/data/internal'
import { type SimulatedNode, World } from '@troupe/testkit'
import { type Queue, type QueueOptions, queue, type Workflows, workflow, workflows } from '../index.ts'
import type { QueueView } from '../views.ts'

export type Kind = 'job' | 'step' | 'queue job' | 'alarm' | 'message'

/** A piece of work. It takes `ms`, and then ends its process if it is poison. */
export interface Task {
  readonly name: string
  readonly ms: number
  readonly isPoison?: boolean
  /** Whether nothing else runs in its process meanwhile. */
  readonly blocks?: boolean
  readonly attempts?: number
}

interface Desk {
  job: (task: Task) => void
  alarm: (task: Task) => void
  message: (task: Task) => void
  work: (task: Task) => void
  handle: (task: Task) => void
  gaveUp: (givenUp: GivenUp<Task>) => void
}

interface Flow {
  run: (task: Task) => string
}

const Desk = protocol<Desk>('desk')

export interface SiteNode {
  readonly system: ActorSystem
  readonly desks: Entities<Desk>
  readonly flows: Workflows<Flow>
  readonly tasks: Queue<Task>
}

export interface SiteOptions {
  readonly names?: readonly string[]
  readonly hasEngine?: boolean
  /** The nodes with a worker. Default: all. */
  readonly workers?: readonly string[]
  /** The nodes that run no entities. */
  readonly fronts?: readonly string[]
  readonly leaseMs?: number
  /** The limit on concurrent steps. */
  readonly concurrency?: number
  readonly queue?: (node: string) => QueueOptions
  /** Whether a node that has ended starts again. */
  readonly restarts?: boolean
  readonly memory?: () => Memory
  /** Called at each start of a node. */
  readonly isRehearsal?: () => boolean
}

/** Nodes on virtual time that run tasks as entity jobs, alarms, durable messages, workflow steps and queue jobs. */
export class Site {
  readonly world: World
  readonly nodes: Map<string, SiteNode> = new Map()
  readonly log: string[] = []
  readonly starts: { readonly name: string; readonly node: string; readonly atMs: number }[] = []
  readonly finished: string[] = []
  /** The nodes on which the signal of an entity job has aborted. */
  readonly aborts: string[] = []
  /** The errors of the entity jobs, alarms and steps that were given up, by name. */
  readonly givenUp: Map<string, string> = new Map()
  crashes = 0

  private constructor(restarts: boolean) {
    this.world = new World({ seed: 1, mode: 'fifo', turnLimitMs: 60_000, ...(restarts && { restartMs: 1_000 }) })
  }

  static async start(options: SiteOptions = {}): Promise<Site> {
    const { names = ['a'], restarts = false } = options
    const site = new Site(restarts)
    for (const name of names) site.world.add(name, (node) => site.#boot(node, options))
    await site.world.start()
    await site.world.advance(8_000)
    return site
  }

  #warned(line: string): void {
    this.log.push(line)
    // A step that is given up blocks its run, so the workflow's code never learns of it.
    const [, run, error] = /^run "(.*)" of flow is blocked: (.*)/s.exec(line) ?? []
    if (run !== undefined) this.givenUp.set(run, error!)
  }

  async #boot(node: SimulatedNode, options: SiteOptions): Promise<void> {
    const { names = ['a'], hasEngine = false, workers = names, fronts = [], leaseMs = 10_000, concurrency } = options
    const engine = hasEngine ? node.outside(memoryEngine) : null
    const system = await node.createSystem({
      ...(engine === null
        ? { seeds: node.others, membership: { minMembers: (names.length >> 1) + 1, foundAfterMs: 100 } }
        : { membership: engine.membership }),
      ...(options.memory !== undefined && { runtime: { ...node.runtime, memory: options.memory } }),
      log: (level, _, line) => void (['warn', 'error'].includes(level) && this.#warned(line)),
    })
    const runsEntities = !fronts.includes(node.name)
    const place = engine !== null ? { engine } : runsEntities ? { disk: node.disk } : {}
    store(system, { ...place, rehearsal: options.isRehearsal?.() ?? false })
    const perform = async ({ name, ms, isPoison, blocks }: Task): Promise<void> => {
      this.starts.push({ name, node: node.name, atMs: this.world.nowMs })
      if (blocks === true) {
        this.world.pause(node.name)
        this.world.at(this.world.nowMs + ms, () => this.world.resume(node.name))
      }
      await new Promise<void>((resolve) => system.after(ms, resolve))
      if (isPoison !== true) return void this.finished.push(name)
      this.crashes++
      node.exit('out of memory')
      await new Promise(() => {})
    }
    const retries = ({ attempts }: Task) => (attempts === undefined ? {} : { attempts, onGiveUp: 'gaveUp' as const })
    const desk = entity(Desk, (ctx) => ({
      job: (task) => ctx.job('work', task, retries(task)),
      alarm: (task) => ctx.alarm('handle', { afterMs: 10, ...retries(task) }, task),
      message: (task) => ctx.tell(ctx.entity(Desk, `${ctx.key}'s inbox`), 'handle', task),
      work: job((task, { signal }) => {
        signal.addEventListener('abort', () => this.aborts.push(node.name))
        return perform(task)
      }),
      handle: perform,
      gaveUp: ({ payload, error }) => void this.givenUp.set(payload.name, error),
    }))
    const flow = workflow(protocol<Flow>('flow'), async (ctx, task) => {
      const attempts = task.attempts ?? Number.POSITIVE_INFINITY
      await ctx.step('perform', () => perform(task), { attempts })
      return task.name
    })
    const storage = { shards: 1, runsEntities }
    const tasks = queue<Task>(system, 'tasks', { ...storage, ...options.queue?.(node.name) })
    if (workers.includes(node.name)) tasks.work(perform, { concurrency: 100, leaseMs })
    const desks = entities(system, desk, storage)
    const flows = workflows(system, flow, { ...storage, ...(concurrency !== undefined && { concurrency }) })
    this.nodes.set(node.name, { system, desks, flows, tasks })
  }

  /** A node that is running. */
  get node(): SiteNode {
    return this.nodes.get([...this.world.nodes.keys()][0]!)!
  }

  async add(kind: Kind, ...tasks: readonly Task[]): Promise<void> {
    await this.during(Promise.all(tasks.map((task) => this.#send(kind, task))))
  }

  /** Repeats the request until it is acknowledged, because its node may crash. */
  async addSurely(kind: Kind, task: Task): Promise<void> {
    let isAdded = false
    while (!isAdded) {
      if (this.world.nodes.size > 0)
        this.#send(kind, task).then(
          () => (isAdded = true),
          () => {},
        )
      await this.until(() => isAdded, 1_000)
    }
  }

  #send(kind: Kind, task: Task): Promise<unknown> {
    const { desks, flows, tasks } = this.node
    if (kind === 'step') return flows.start(task.name, task)
    return kind === 'queue job' ? tasks.add(task, { id: task.name }) : desks.get(task.name).ask(kind, task)
  }

  during<T>(work: Promise<T>): Promise<T> {
    return this.world.during(work, 300_000)
  }

  /** Lets time pass until `isDone`, or for `limitMs`. */
  async until(isDone: () => boolean, limitMs: number): Promise<void> {
    await this.world.run(this.world.nowMs + limitMs, isDone)
  }

  startsOf(name: string): Site['starts'] {
    return this.starts.filter((start) => start.name === name)
  }

  /** The suspects that the running nodes report to consoles. */
  async suspects(): Promise<readonly SuspectView[]> {
    const parts = [...this.world.nodes.keys()].flatMap((name) => [
      ...this.nodes.get(name)!.system.extension(statusParts),
    ])
    const reads = parts.filter(({ kind }) => kind === 'entities' || kind === 'queue').map((part) => part.read())
    const views = (await this.during(Promise.all(reads))) as readonly Pick<QueueView, 'suspects'>[]
    return views.flatMap(({ suspects = [] }) => suspects)
  }
}
