import { type ActorSystem, type Protocol, protocol } from '@troupe/core'
import { type Entities, entities, entity } from '@troupe/data'
import { type SimulatedNode, World } from '@troupe/testkit'
import type { ExecutionContext } from 'ava'
import {
  FinalError,
  type RunFilter,
  type RunInfo,
  type WorkflowContext,
  WorkflowError,
  type WorkflowOptions,
  type WorkflowRun,
  type Workflows,
  type WorkflowsOptions,
  workflow,
  workflows,
} from '../index.ts'
import type { EntryRow, EntryRows } from '../workflow/history.ts'

export interface Flow {
  run: (input: unknown) => unknown
  go: (payload?: unknown) => void
}
export type Code = (ctx: WorkflowContext<Flow>, input: unknown) => Promise<unknown>

export const Flow: Protocol<Flow> = protocol<Flow>('flow')
export const Child: Protocol<Flow> = protocol<Flow>('child')
export const DAY = 86_400_000
export const ONCE = { attempts: 1 } as const

/** One node with a disk, on virtual time. */
export class Stage {
  readonly world: World = new World({ seed: 1, mode: 'fifo', turnLimitMs: 60_000 })
  readonly log: string[] = []
  system!: ActorSystem
  runs!: Workflows<Flow>
  children!: Workflows<Flow>
  id = 'r'
  #code!: Code
  #version = 1
  #startVersion = 1
  /** Replaces the program of the next boot. */
  #edit: ((rows: EntryRows, state: object) => unknown) | null = null
  options: WorkflowsOptions = {}

  static async start(
    code: Code,
    options: WorkflowsOptions & Omit<WorkflowOptions, 'version'> = {},
    child?: Code,
  ): Promise<Stage> {
    const stage = new Stage()
    const { attributes, ...others } = options
    stage.options = others
    stage.#code = code
    stage.world.add('a', async (node: SimulatedNode) => {
      const system = await node.createSystem({
        membership: { minMembers: 1, foundAfterMs: 10 },
        log: (level, _, line) => void (['warn', 'error'].includes(level) && stage.log.push(line)),
      })
      stage.system = system
      const own = { shards: 1, disk: node.disk, ...stage.options }
      const edit = stage.#edit
      if (edit !== null) {
        const editor = entity(protocol<{ edit: () => void }>(Flow.id), (ctx) => {
          const state = ctx.state({})
          return { edit: async () => void (await edit(ctx.rows<EntryRow, number>('history'), state)) }
        })
        return entities(system, editor, { shards: own.shards, disk: own.disk }).get(stage.id).ask('edit')
      }
      stage.runs = workflows(
        system,
        workflow(Flow, stage.#code, {
          version: stage.#version,
          startVersion: stage.#startVersion,
          attributes,
        }),
        own,
      )
      if (child !== undefined) stage.children = workflows(system, workflow(Child, child), own)
    })
    await stage.world.start()
    return stage
  }

  get run(): WorkflowRun<Flow> {
    return this.runs.get(this.id)
  }

  during<T>(work: Promise<T>): Promise<T> {
    return this.world.during(work, 120_000)
  }

  /** Starts the run, and lets it get as far as it can. */
  async begin(input?: unknown): Promise<this> {
    await this.during(this.runs.start(this.id, input))
    await this.world.advance(200)
    return this
  }

  status(id: string = this.id): Promise<RunInfo | null> {
    return this.during(this.runs.get(id).status())
  }

  /** The ids of a listing. */
  ids(filter: RunFilter): Promise<string[]> {
    const collect = async (): Promise<string[]> => {
      const ids: string[] = []
      for await (const { id } of this.runs.list(filter)) ids.push(id)
      return ids
    }
    return this.during(collect())
  }

  result(): Promise<unknown> {
    return this.during(this.run.result())
  }

  async error(t: ExecutionContext): Promise<WorkflowError> {
    return t.throwsAsync(this.result(), { instanceOf: WorkflowError })
  }

  async timeline(): Promise<string[]> {
    const entries = await this.during(this.run.history())
    return entries
      .slice(1)
      .filter(({ isRetried }) => !isRetried)
      .map(({ kind, name, status }) => `${kind} ${name} ${status}`)
  }

  /** Restarts the entity of the run. The entry 0 does not exist, so its turn fails. */
  async restart(t: ExecutionContext): Promise<void> {
    const entities = this.runs.entities as Entities<{ $due: (_: number) => void }>
    await t.throwsAsync(this.during(entities.get(this.id).ask('$due', 0)))
  }

  /** Changes the rows of the history or the state as another version of Troupe would, and then gives the run a turn. */
  async editHistory(edit: (rows: EntryRows, state: object) => unknown): Promise<void> {
    this.#edit = edit
    this.world.crash('a')
    await this.during(this.world.boot('a'))
    this.#edit = null
    await this.deploy()
    await this.during((this.runs.entities as Entities<{ $advance: () => void }>).get(this.id).ask('$advance'))
  }

  /** Crashes the node, and starts it with that code. */
  async deploy(code: Code = this.#code, version = 1, startVersion: number = version): Promise<void> {
    this.#startVersion = startVersion
    this.#code = code
    this.#version = version
    this.world.crash('a')
    await this.during(this.world.boot('a'))
    await this.during(this.run.status())
  }
}

export const begun = async (code: Code, child?: Code): Promise<Stage> => (await Stage.start(code, {}, child)).begin()
export const never = (): Promise<never> => new Promise(() => {})
/** Throws an error that blocks a run. */
export const fail = (message: string): never => {
  throw Object.assign(new Error(message), { code: 'MINE' })
}
/** Throws an error that fails a step or a run. */
export const reject = (message: string): never => {
  throw new FinalError(message)
}

/** Steps that record their calls. */
export function recorder(): {
  readonly calls: string[]
  readonly step: (ctx: WorkflowContext<Flow>, name: string, work?: () => unknown) => Promise<unknown>
} {
  const calls: string[] = []
  const step = (ctx: WorkflowContext<Flow>, name: string, work: () => unknown = () => name) =>
    ctx.step(name, () => calls.push(name) && work(), { ...ONCE, undo: () => calls.push(`undo ${name}`) })
  return { calls, step }
}
