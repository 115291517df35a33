/** The small troubles of an ordinary year. They overlap with each other, and with the faults of the nemesis. */

import type { Random } from '@troupe/core'
import { type EngineFault, memoryEngine } from '@troupe/data'
import type { SimulatedCluster, World } from '@troupe/testkit'
import { JobError } from '@troupe/workflows'
import { rushOf } from '../../shared/checks/rush.ts'
import { swapAddresses } from '../../shared/faults/addresses.ts'
import { type Services, startNode } from './application.ts'
import { type Day, dayIn, type Work } from './day.ts'
import { KEYS } from './pages.ts'

/** The cluster forms without faults, and then has faults until the duration is over. */
export const CALM_MS = 4_000
export const DURATION_MS = 35_000
const MAX_TROUBLES = 8
const KINDS: readonly Work['kind'][] = ['queue', 'workflow', 'entity']
const ENGINE_FAULTS: readonly EngineFault[] = ['slow', 'slow', 'delay', 'outage', 'lost-answers']
const WORKERS: readonly string[] = ['w1', 'w2', 'w3', 'w4']
const BURST = 300
const PATIENT = { timeoutMs: 30_000 } as const

/** The context of a trouble. `services` are those of a running node. */
interface Scene {
  readonly world: World
  readonly day: Day
  readonly services: Services
  readonly random: Random
}

const TROUBLES: Readonly<Record<string, (scene: Scene) => void | Promise<void>>> = {
  blockedWork(scene) {
    submit(scene, false, 3_000 + scene.random.below(10_000))
    for (let i = 0; i < 3; i++) submit(scene, false)
  },

  blockedHandler({ day, services, random }) {
    const task = { name: day.nameFor('handler'), blocksMs: 3_000 + random.below(15_000) }
    ignore(services.counters.get(oneOf(random, KEYS)).ask('block', task, PATIENT))
  },

  poison(scene) {
    if ([...scene.day.work.values()].some(({ isPoison }) => isPoison)) return
    submit(scene, true)
    for (let i = 0; i < 4; i++) submit(scene, false)
  },

  arrivingQueuePoison({ world, day, random }) {
    for (let i = 0; i < 3; i++)
      world.at(world.nowMs + i * 8_000, () => {
        const services = [...world.nodes.keys()].flatMap((name) => day.services.get(name) ?? []).at(-1)
        if (services === undefined || day.healedMs !== null) return
        for (const isPoison of [false, true]) submit({ world, day, services, random }, isPoison, 0, 'queue')
      })
  },

  cancelledJob({ day, services: { node, tasks }, random }) {
    const task = { name: day.nameFor('queue'), blocksMs: 0 }
    const work: Work = { kind: 'queue', isPoison: false, isAcknowledged: false, last: null, completions: 0, crashes: 0 }
    day.work.set(task.name, work)
    const afterMs = random.below(500)
    const cancel = async (): Promise<void> => {
      const job = await tasks.add(task, { id: task.name })
      await new Promise<void>((resolve) => node.system.after(afterMs, resolve))
      const isCancelled = await tasks.cancel(job)
      const end = await tasks
        .result(job)
        .catch((error) => (error instanceof JobError ? error.reason : Promise.reject(error)))
      const isTrue = isCancelled ? end === 'cancelled' : end === 'failed' || (end === task.name && work.completions > 0)
      day.check(
        isTrue,
        'a job has its true result',
        `cancel has returned ${isCancelled} for ${task.name}, and result ${end}`,
      )
    }
    ignore(cancel())
  },

  burst({ day, services: { counters, notes }, random }) {
    for (let i = 0; i < BURST; i++) {
      const key = oneOf(random, KEYS)
      if (i % 6 === 0) ignore(day.increment(key, (name) => counters.get(key).ask('add', name, PATIENT)))
      else if (i % 6 === 1) ignore(notes.get(`note ${i}`))
      else ignore(counters.get(`idle ${i % 60}`).ask('names', i, PATIENT))
    }
  },

  /** Either one counter of the pages is hot, or many others keep the threads busy. */
  overload({ world, services: { node, counters }, random }) {
    const hot = random.below(2) === 0 ? oneOf(random, KEYS) : null
    return node
      .outside(rushOf)
      .run(world, node, hot === null, (ticket, options) =>
        counters.get(hot ?? `idle ${ticket.number % 60}`).ask('rush', ticket, options),
      )
  },

  /** Costly handlers fill more than two nodes for the rest of the day, so the counters split by load. */
  async surge({ world, day, random }) {
    while (world.nowMs < DURATION_MS) {
      const counters = [...world.nodes.keys()].flatMap((name) => day.services.get(name) ?? [])[0]?.counters
      const key = oneOf(random, KEYS)
      if (counters !== undefined) {
        ignore(day.increment(key, (name) => counters.get(key).ask('add', name, PATIENT)))
        for (const busy of [key, `idle ${random.below(60)}`]) ignore(counters.get(busy).ask('work', 400, PATIENT))
      }
      await world.sleep(300)
    }
  },

  largeWrites({ services: { notes }, random }) {
    for (let i = 0; i < 3; i++) ignore(notes.put(`album ${i}`, 'x'.repeat(100_000 + random.below(900_000)), PATIENT))
  },

  vanishingWorkers(scene) {
    const { world, day, random } = scene
    if (WORKERS.some((name) => day.services.has(name))) return
    for (const name of WORKERS) {
      if (!world.has(name)) world.add(name, (node) => startNode(node, true), true)
      void world.boot(name)
    }
    for (let i = 0; i < 4; i++) submit(scene, false)
    lasting(scene, 1_000 + random.below(6_000), () => {
      for (const name of WORKERS) {
        world.crash(name)
        day.services.delete(name)
      }
    })
  },

  slowDatabase(scene) {
    const { day, services, random } = scene
    if (day.storage === 'disks') return
    const affected = random.below(2) === 0 ? undefined : services.node.name
    const end = services.node.outside(memoryEngine).inject(oneOf(random, ENGINE_FAULTS), affected)
    lasting(scene, 1_000 + random.below(12_000), end)
  },

  offlinePage(scene) {
    const { world, day, random } = scene
    if (day.pages.size === 0) return
    const page = oneOf(random, [...day.pages.keys()])
    lasting(scene, 5_000 + random.below(25_000), cut(world, [page], ['n1', 'n2', 'n3']))
  },

  /** As after the loss of a broker: each node is alone, and is marked as down. */
  lostNetwork(scene) {
    const ends = [cut(scene.world, ['n1'], ['n2', 'n3']), cut(scene.world, ['n2'], ['n3'])]
    for (const end of ends) lasting(scene, 8_000 + scene.random.below(10_000), end)
  },

  swappedAddresses(scene) {
    lasting(scene, 3_000 + scene.random.below(20_000), swapAddresses(scene.world, scene.random))
  },

  async stopOfAll(scene) {
    const { world } = scene
    for (let i = 0; i < 4; i++) submit(scene, false)
    await world.sleep(scene.random.below(150))
    const names = [...world.nodes.keys()]
    await Promise.all(names.map((name) => world.stop(name)))
    for (const name of names) void world.boot(name)
  },
}

/** Draws the troubles of a run, at the first call in which a node runs. The nemesis would leave them out of half of the runs. */
export function planTroubles(cluster: SimulatedCluster): void {
  const { world } = cluster
  const day = dayIn(cluster)
  if (day === undefined || day.world !== null) return
  day.world = world
  const random = world.random.stream('troubles')
  const planned = Array.from({ length: 2 + random.below(MAX_TROUBLES - 1) }, () => ({
    name: oneOf(random, Object.keys(TROUBLES)),
    atMs: CALM_MS + random.below(DURATION_MS - CALM_MS - 1_000),
  }))
  for (const { name, atMs } of cluster.shrinkable(planned))
    world.at(atMs, () => begin(name, world, day, random.stream(`${name} at ${atMs}`)))
}

function begin(name: string, world: World, day: Day, random: Random): void {
  if (world.nodes.size === 0) return
  const node = oneOf(random, [...world.nodes.values()])
  node.note('trouble', name)
  void TROUBLES[name]!({ world, day, services: day.services.get(node.name)!, random })
}

/** Submits background work of any kind. */
function submit({ day, services, random }: Scene, isPoison: boolean, blocksMs = 0, only?: Work['kind']): void {
  const kind = only ?? oneOf(random, KINDS)
  const task = { name: day.nameFor(kind), blocksMs }
  const work: Work = { kind, isPoison, isAcknowledged: false, last: null, completions: 0, crashes: 0 }
  day.work.set(task.name, work)
  const send = async (): Promise<void> => {
    if (kind === 'queue') await services.tasks.add(task, { id: task.name })
    else if (kind === 'workflow') await services.errands.start(task.name, task)
    else await services.counters.get(task.name).ask('start', task, PATIENT)
    work.isAcknowledged = true
  }
  ignore(send())
}

/** Ends a trouble after a time, or when all faults are healed. */
function lasting({ world, day }: Scene, ms: number, end: () => void): void {
  day.troubles.add(end)
  world.at(world.nowMs + ms, () => {
    if (day.troubles.delete(end)) end()
  })
}

/** @returns repairs the links */
function cut({ network }: World, these: readonly string[], those: readonly string[]): () => void {
  const pairs = these.flatMap((one) => those.flatMap((other) => [[one, other] as const, [other, one] as const]))
  for (const [one, other] of pairs) network.cut(one, other)
  return () => {
    for (const [one, other] of pairs) network.restore(one, other)
  }
}

/** A request may fail during a trouble. The ledger notes only those that were acknowledged. */
function ignore(request: Promise<unknown>): void {
  request.catch(() => {})
}

function oneOf<T>(random: Random, values: readonly T[]): T {
  return values[random.below(values.length)]!
}
