/** The program of the nodes: counters that pages follow, a keyspace, and the three kinds of background work. */
import { type ActorSystem, type Protocol, protocol } from '@troupe/core'
import {
  type Entities,
  entities,
  entitiesOf,
  entity,
  job,
  type Keyspace,
  keyspace,
  memoryEngine,
  query,
  store,
} from '@troupe/data'
import type { SimulatedNode } from '@troupe/testkit'
import { type Queue, queue, type Workflows, workflow, workflows } from '@troupe/workflows'
import { type Rushed, type RushState, rushOf } from '../../shared/checks/rush.ts'
import { resolving } from '../../shared/faults/addresses.ts'
import { placementOf, reportWork, withChangingLoad } from '../../shared/faults/cpu-load.ts'
import { rowFilesOf } from '../../shared/faults/row-files.ts'
import { type Day, dayOf, type Storage, type Work } from './day.ts'

export interface Counter extends Rushed {
  add: (name: string) => number
  count: () => number
  work: (busyMs: number) => void
  names: (after: number) => readonly { readonly key: number; readonly value: string }[]
  block: (task: Task) => void
  start: (task: Task) => void
  perform: (task: Task) => void
}
export const Counter: Protocol<Counter> = protocol<Counter>('counter')

export interface Task {
  readonly name: string
  /** The first attempt blocks its process for this time. */
  readonly blocksMs: number
}

interface Errand {
  run: (task: Task) => void
}

/** The handles of one process. They must keep working for as long as it runs. */
export interface Services {
  readonly node: SimulatedNode
  readonly counters: Entities<Counter>
  readonly notes: Keyspace<string>
  readonly tasks: Queue<Task>
  readonly errands: Workflows<Errand>
}

export const LEASE_MS = 30_000
export const ATTEMPTS = 3
/** Both sides give up a lost connection of a page after this time, which is shorter than the times offline. */
export const PAGE_GRACE_MS = 4_000
const WORK_MS = 100
const STORAGES: readonly Storage[] = ['disks', 'disks', 'disks', 'engine', 'engine', 'engine', 'engine with gossip']

/** Starts a node as `startServer` does, with the default timings. A worker holds no data. */
export async function startNode(node: SimulatedNode, isWorker = false): Promise<void> {
  const day = node.outside(dayOf)
  day.storage ??= STORAGES[node.random.below(STORAGES.length)]!
  const engine = day.storage === 'disks' ? null : node.outside(memoryEngine)
  const system = await node.createSystem({
    ...(day.storage === 'engine'
      ? { membership: engine!.membership }
      : { seeds: node.others, membership: { minMembers: 2 } }),
    runtime: withChangingLoad(node),
    transport: resolving(node),
    clientGraceMs: PAGE_GRACE_MS,
    expose: [entitiesOf(Counter, { messages: ['add', 'count', 'names'] })],
  })
  store(system, engine !== null ? { engine } : isWorker ? {} : { disk: node.disk, ...rowFilesOf(node, system) })
  const options = { runsEntities: !isWorker, ...(engine === null ? placementOf(node, 2) : { shards: 2 }) }
  const perform = (task: Task): Promise<void> => performOn(node, system, day, task)
  const errand = workflow(protocol<Errand>('errand'), (ctx, task) =>
    ctx.step('perform', () => perform(task), { attempts: ATTEMPTS }),
  )
  const services: Services = {
    node,
    counters: entities(system, counter(node, day, perform), options),
    notes: keyspace<string>(system, 'notes', { shards: 1, holdsCopies: !isWorker }),
    tasks: queue<Task>(system, 'tasks', { ...options, attempts: ATTEMPTS, keepMs: 3_600_000 }),
    errands: workflows(system, errand, options),
  }
  services.tasks.work((task) => perform(task).then(() => task.name), { concurrency: 3, leaseMs: LEASE_MS })
  day.services.set(node.name, services)
}

function counter(node: SimulatedNode, day: Day, perform: (task: Task) => Promise<void>) {
  return entity(
    Counter,
    (ctx) => {
      const state = ctx.state<{ count: number } & RushState>({ count: 0 })
      const names = ctx.rows<string, number>('names')
      return {
        add(name) {
          names.append(name)
          return ++state.count
        },
        count: query(() => state.count),
        names: query((after) => names.list({ start: after + 1, limit: 200 })),
        work: query((busyMs) => reportWork(node, busyMs)),
        block: (task) => blockOnce(node, day, task),
        rush: (ticket) => node.outside(rushOf).handle(node, state, ticket),
        start: (task) => ctx.job('perform', task, { attempts: ATTEMPTS }),
        perform: job(perform),
      }
    },
    node.random.stream('limit').below(2) === 0 ? { maxInFlight: 4 } : {},
  )
}

/** The handler of all background work. */
async function performOn(node: SimulatedNode, system: ActorSystem, day: Day, task: Task): Promise<void> {
  const work = day.work.get(task.name)!
  checkLease(day, task.name, work)
  work.last = { process: processOf(node), atMs: day.clock.now() }
  blockOnce(node, day, task)
  await new Promise<void>((resolve) => system.after(WORK_MS, resolve))
  // The end of the faults includes a fix for the poison.
  if (work.isPoison && day.healedMs === null) {
    work.crashes++
    node.exit(`${task.name} is poison`)
    await new Promise(() => {})
  }
  work.completions++
}

/** A queue job that was started is not started again while its process runs and its lease lasts. */
function checkLease(day: Day, name: string, { kind, last }: Work): void {
  if (kind !== 'queue' || last === null || day.world === null) return
  const isRunning = [...day.world.nodes.values()].some((node) => processOf(node) === last.process)
  const sinceMs = day.clock.now() - last.atMs
  day.check(
    !isRunning || sinceMs > LEASE_MS / 2,
    'a job within its lease is completed once',
    `${name} started again ${sinceMs} ms after its start on ${last.process}, which still runs`,
  )
}

/** As a long computation does: nothing else runs in this process meanwhile. */
function blockOnce(node: SimulatedNode, day: Day, { name, blocksMs }: Task): void {
  const { world } = day
  if (blocksMs === 0 || world === null || day.healedMs !== null || day.blocked.has(name)) return
  day.blocked.add(name)
  world.pause(node.name)
  world.at(world.nowMs + blocksMs, () => world.resume(node.name))
}

function processOf({ name, incarnation }: SimulatedNode): string {
  return `${name}/${incarnation}`
}
