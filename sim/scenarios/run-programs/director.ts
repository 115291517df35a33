import { protocol } from '@troupe/core'
import { memoryEngine, store } from '@troupe/data'
import type { SimulatedCluster, SimulatedNode, World } from '@troupe/testkit'
import {
  FinalError,
  type RunInfo,
  type Workflow,
  WorkflowError,
  type Workflows,
  workflow,
  workflows,
} from '@troupe/workflows'
import { openScripted } from './functions/comparison.ts'
import { Model, SLACK_MS } from './model.ts'
import { drawLimits, drawProgram, type Limits, type Line, printed } from './program.ts'

interface Order {
  run: (input: number) => void
  approve: () => void
}

/** The parts that outlive a process. */
interface Shared {
  terms?: { readonly idleMs: number; readonly limits: Limits }
  orders?: Workflows<Order>
  model?: Model
  steps: number
}

const sharedOf = (): Shared => ({ steps: 0 })
const PATIENT = { timeoutMs: 60_000 } as const
/** Longer than a slot rests after a cancel. */
const SETTLE_MS = 500

export async function startNode(node: SimulatedNode, hasEngine: boolean): Promise<void> {
  const { random } = node
  const shared = node.outside(sharedOf)
  shared.terms ??= {
    idleMs: random.below(2) === 0 ? 500 : 60_000,
    limits: drawLimits(random),
  }
  const { idleMs, limits } = shared.terms
  const engine = hasEngine ? node.outside(memoryEngine) : null
  const membership = engine?.membership ?? { minMembers: 1, foundAfterMs: 10 }
  const system = await node.createSystem({ membership })
  store(system, engine === null ? { disk: node.disk } : { engine })
  shared.orders = workflows(system, orderOf(shared), { ...limits, idleMs, shards: 1 })
  openScripted(node, system, idleMs)
}

/** A refusing service fails the run by two steps, and an outage blocks it. Otherwise it waits for its signal. */
function orderOf(shared: Shared): Workflow<Order> {
  const code: Workflow<Order>['code'] = async (ctx, input) => {
    const model = shared.model!
    const step = (name: string, work: () => unknown, options = {}): Promise<unknown> => {
      const attempt = (): void => {
        shared.steps++
        model.stepped(ctx.key, input)
        work()
      }
      return ctx.step(name, attempt, { attempts: 1, ...options })
    }
    const check = (): void => {
      if (model.service === 'refusing') throw new FinalError('refused')
    }
    const undo = (): void => {
      shared.steps++
      model.undone(ctx.key, input)
    }
    const checks = await Promise.allSettled([step('check card', check), step('check stock', check)])
    const errors = checks.flatMap((one) => (one.status === 'rejected' ? [one.reason] : []))
    if (errors.length > 0) {
      await step('report', () => model.ended(ctx.key, 'failed'))
      throw new AggregateError(errors)
    }
    await step('charge', () => {}, { undo })
    await step('send', () => {
      if (model.service !== 'down') return
      model.blocked(ctx.key)
      throw new Error('unavailable')
    })
    await ctx.waitFor('approve')
    await step('pay', () => model.ended(ctx.key, 'completed'))
  }
  return workflow(protocol<Order>('order'), code)
}

/** Runs each line of a program on the node and on the model, at times when no timer races with it. */
export class Director {
  readonly #cluster: SimulatedCluster
  readonly #world: World
  readonly #name: string
  readonly #shared: Shared
  readonly #model: Model

  constructor(cluster: SimulatedCluster) {
    const [node] = cluster.nodes.values()
    this.#cluster = cluster
    this.#world = cluster.world
    this.#name = node!.name
    this.#shared = node!.outside(sharedOf)
    this.#model = new Model(this.#shared.terms!.limits, () => cluster.nowMs)
    this.#shared.model = this.#model
  }

  get #orders(): Workflows<Order> {
    return this.#shared.orders!
  }

  async run(): Promise<void> {
    const world = this.#world
    const model = this.#model
    const text = [JSON.stringify(this.#shared.terms)]
    await this.#cluster.operation('status', {}, () => this.#orders.get('a').status(PATIENT))
    await this.#settle(0)
    for (const line of this.#cluster.shrinkable(drawProgram(world.random.stream('program')))) {
      if (model.complaint !== null || model.isTied) break
      if (line.op === 'each') await this.#settle((1_000 * model.runs.size) / line.perSecond)
      text.push(`${Math.round(world.nowMs)} ms: ${printed(line)}`)
      await this.#perform(line)
      await this.#settle(0)
      const listed: RunInfo[] = []
      for await (const run of this.#orders.list()) listed.push(run)
      model.compare(listed)
    }
    if (model.complaint === null) return
    const message = `${model.complaint.detail}, in this program:\n  ${text.join('\n  ')}`
    world.violations.push({ kind: 'safety', name: model.complaint.rule, message, atMs: world.nowMs })
  }

  /** Waits until no step runs, and no timer is due within `ms`. */
  async #settle(ms: number): Promise<void> {
    let steps: number
    do {
      steps = this.#shared.steps
      await this.#world.sleep(SETTLE_MS)
    } while (steps !== this.#shared.steps || !this.#model.isQuietFor(ms + SLACK_MS))
  }

  async #perform(line: Line): Promise<unknown> {
    const model = this.#model
    switch (line.op) {
      case 'wait':
        return this.#world.sleep(line.ms)
      case 'service':
        model.service = line.service
        return
      case 'stop':
      case 'crash':
        return this.#restart(line.op, line.raisesDeadline)
      case 'each': {
        const { action, perSecond } = line
        // The action counts for all runs from its start, so a cancel may begin none of them.
        for (const id of model.runs.keys()) model.apply(action, id)
        return this.#orders.each({}, (run) => run[action](), action === 'retry' ? {} : { perSecond })
      }
      default: {
        const { input, answer } = model.apply(line.op, line.id, 'plan' in line ? line.plan : {})
        const actual = await this.#request(line, input)
        return model.expect(actual === answer, `table: ${line.op} answers ${actual}`, line.id)
      }
    }
  }

  async #request(line: Extract<Line, { id: string }>, input: number): Promise<boolean> {
    if ('plan' in line) {
      const options = { ...line.plan, ...(line.op === 'replace' && { replace: true }) }
      // Each start has a new input, so a duplicate is refused.
      return this.#orders.start(line.id, input, options).catch((error) => {
        if (line.op === 'start' && error.message.includes('already used')) return false
        throw error
      })
    }
    const run = this.#orders.get(line.id)
    if (line.op !== 'signal') return run[line.op]()
    return run.signal('approve').then(() => true, asRefusal)
  }

  async #restart(op: 'stop' | 'crash', raisesDeadline: boolean): Promise<void> {
    const model = this.#model
    if (op === 'stop') await this.#world.stop(this.#name)
    else this.#world.crash(this.#name)
    model.restarting(raisesDeadline)
    await this.#world.boot(this.#name)
    await this.#orders.get('a').status(PATIENT)
    // A wait for its result makes a blocked run notice the new process now, instead of within a minute.
    for (const { id, state } of model.runs.values())
      if (state === 'blocked') await this.#orders.get(id).result({ timeoutMs: SLACK_MS }).catch(asRefusal)
    model.restarted()
  }
}

function asRefusal(error: unknown): false {
  if (error instanceof WorkflowError) return false
  throw error
}
