import {
  type ActorSystem,
  actor,
  type Deferred,
  type Disk,
  type Protocol,
  protocol,
  type Ref,
  relayed,
} from '@troupe/core'
import { type Entities, entities, entity } from '@troupe/data'
import type { Checker, HistoryEvent, SimulatedClient, SimulatedCluster, SimulatedNode } from '@troupe/testkit'
import { agree, join } from '../checks/members.ts'
import { placementOf, withChangingLoad } from '../faults/cpu-load.ts'
import { rowFilesOf } from '../faults/row-files.ts'
import { KEYSPACE_CHECKERS } from './keyspace-desk.ts'
import { lastRead } from './last-read.ts'

/** A register, and a sum that shows a repeated operation. */
interface Cell {
  read: () => number | null
  write: (value: number) => void
  /** Also stores so much padding that the request and its turn travel in parts. */
  writeLarge: (row: { readonly value: number; readonly padding: Uint8Array }) => void
  cas: (change: { readonly from: number | null; readonly to: number }) => boolean
  forget: () => void
  add: (value: number) => void
  sum: () => number
  /** Writes the value later, by an alarm. */
  writeLater: (value: number) => void
}

const Cell: Protocol<Cell> = protocol<Cell>('cells')

const cell = entity(Cell, (ctx) => {
  const state = ctx.state({ value: null as number | null, sum: 0, padding: null as Uint8Array | null })
  return {
    read: () => state.value,
    write: async (value) => {
      // Other handlers of this entity must wait meanwhile.
      if (value % 3 === 0) await ctx.sleep(value % 20)
      state.value = value
      state.padding = null
    },
    writeLarge: ({ value, padding }) => {
      state.value = value
      state.padding = padding
    },
    cas: ({ from, to }) => {
      if (state.value !== from) return false
      state.value = to
      return true
    },
    forget: () => ctx.forget(),
    add: (value) => {
      state.sum += value
    },
    sum: () => state.sum,
    writeLater: (value) => ctx.alarm('write', { afterMs: 10 * (value % 500) }, value),
  }
})

/** Gives clients of the simulation access to the entities through each node. */
interface Desk {
  pass: (request: { readonly key: string; readonly name: keyof Cell; readonly payload?: unknown }) => unknown
  /** Moves all entities of some node to others. */
  drain: () => void
}

const Desk: Protocol<Desk> = protocol<Desk>('entity-desk')

const KEYS = ['x', 'y', 'z'] as const
/** Key of the sum, which is never forgotten. */
export const SUM = 'sum'
const TIMEOUT_MS = 2_000
const LARGE_BYTES = 2_200_000

/** Options that all nodes of a run share. */
const terms = (): { shards: number; idleMs: number } => ({ shards: 0, idleMs: 0 })

/** Starts a node that runs entities. @param disk null to keep their states in memory */
export async function startEntities(node: SimulatedNode, disk: Disk | null): Promise<void> {
  const common = node.outside(terms)
  if (common.shards === 0) {
    common.shards = 1 + node.random.below(3)
    common.idleMs = 50 + node.random.below(2_000)
  }
  const system = await join(node, {}, { runtime: withChangingLoad(node) })
  const cells = entities(system, cell, {
    idleMs: common.idleMs,
    ...placementOf(node, common.shards),
    ...(disk !== null && { disk, ...rowFilesOf(node, system) }),
  })
  system.register(Desk, system.spawn(desk(cells, node), { name: 'desk' }))
}

function desk(cells: Entities<Cell>, node: SimulatedNode) {
  return actor(Desk, (ctx) => {
    const answer = <T>(work: (ask: { readonly timeoutMs: number }) => Promise<T>): Deferred<T> => {
      const reply = ctx.reply<T>()
      work({ timeoutMs: ctx.remainingMs ?? TIMEOUT_MS }).then(reply.resolve, (error) => reply.reject(relayed(error)))
      return reply
    }
    return {
      pass: ({ key, name, payload }) => answer((ask) => cells.get(key).ask(name, payload as never, ask)),
      drain: () =>
        answer(async (ask) => {
          const { nodes } = await cells.status(ask)
          await cells.drain(nodes[node.random.below(nodes.length)]!.id, ask)
        }),
    }
  })
}

/** Drains a node, like an operator who wants to replace it. */
export async function drainOne({ system, random }: SimulatedClient): Promise<void> {
  const desks = system.findAll(Desk)
  if (desks.length === 0) return
  await desks[random.below(desks.length)]!.ask('drain', undefined, { timeoutMs: TIMEOUT_MS })
}

/** Runs one operation of a client, on any node. */
export async function useEntities(client: SimulatedClient): Promise<void> {
  const { random, system } = client
  const desks = system.findAll(Desk)
  if (desks.length === 0) return
  const desk = desks[random.below(desks.length)]!
  const key = KEYS[random.below(KEYS.length)]!
  const pass = <T>(key: string, name: keyof Cell, payload?: unknown): Promise<T> =>
    desk.ask('pass', { key, name, payload }, { timeoutMs: TIMEOUT_MS }) as Promise<T>
  const read = (): Promise<number | null | undefined> =>
    client.operation('read', { key, read: true }, () => pass<number | null>(key, 'read'))
  const value = client.unique()
  const one = random.below(17)
  if (random.below(600) === 0) {
    const padding = new Uint8Array(LARGE_BYTES)
    await client.operation('write', { key, value }, () => pass<void>(key, 'writeLarge', { value, padding }))
  } else if (one < 5) await read()
  else if (one < 8) await client.operation('write', { key, value }, () => pass<void>(key, 'write', value))
  else if (one === 8) await client.operation('write', { key, value: null }, () => pass<void>(key, 'forget'))
  else if (one < 11) {
    const from = await read()
    if (from === undefined) return
    await client.operation('cas', { key, value: [from, value] }, () => pass<boolean>(key, 'cas', { from, to: value }))
  } else if (one < 14) await client.operation('add', { key: SUM }, () => pass<void>(SUM, 'add', 1))
  else if (one === 14)
    await client.operation(LATER, { key: `later/${value}`, value }, () =>
      pass<void>(`later/${value}`, 'writeLater', value),
    )
  else await client.operation('read', { key: SUM, read: true }, () => pass<number>(SUM, 'sum'))
}

/** Whether all are members, and each node reaches each entity. */
export async function reachEntities(cluster: SimulatedCluster): Promise<boolean> {
  if (!agree(cluster)) return false
  const desks = [...cluster.nodes.values()].flatMap(({ system }) => deskOf(system) ?? [])
  if (desks.length < cluster.nodes.size) return false
  const asks = desks.flatMap((desk) =>
    KEYS.map((key) => desk.ask('pass', { key, name: 'read' }, { timeoutMs: 500 }).then(() => true)),
  )
  const all = Promise.all(asks).then(
    () => true,
    () => false,
  )
  // Asks from a node that crashes never settle.
  return Promise.race([all, cluster.sleep(1_000).then(() => false)])
}

function deskOf(system: ActorSystem): Ref<Desk> | undefined {
  return system.findAll(Desk).find(({ id }) => id.startsWith(system.uid))
}

/** Reads all entities through each node, after all faults. */
export async function readEntities(cluster: SimulatedCluster): Promise<void> {
  for (const { system } of cluster.nodes.values()) {
    const read = (key: string, name: keyof Cell): Promise<number | null> =>
      deskOf(system)!.ask('pass', { key, name }, { timeoutMs: TIMEOUT_MS }) as Promise<number | null>
    for (const key of KEYS) await lastRead(cluster, key, () => read(key, 'read'))
    await lastRead(cluster, SUM, () => read(SUM, 'sum'))
  }
  const desk = deskOf([...cluster.nodes.values()][0]!.system)!
  for (const { type, f, key } of [...cluster.history]) {
    if (type !== 'ok' || f !== LATER) continue
    const request = { key: key!, name: 'read' } as const
    const isWritten = async (): Promise<boolean> =>
      (await desk.ask('pass', request, { timeoutMs: TIMEOUT_MS }).catch(() => null)) === Number(key!.slice(6))
    for (let tries = 0; !(await isWritten()); tries++) {
      if (tries === 20) return void (await cluster.operation(LOST, { key: key! }, () => Promise.resolve()))
      await cluster.sleep(1_000)
    }
  }
}

const LATER = 'write later'
const LOST = 'lost alarm'

export const ENTITY_CHECKERS: readonly Checker[] = [
  {
    name: 'entities',
    check: (history) => {
      const isJudged = ({ f }: HistoryEvent): boolean => f !== LATER && f !== LOST
      const judged = history.filter(isJudged)
      return (
        KEYSPACE_CHECKERS.map((checker) => checker.check(judged)).find(({ verdict }) => verdict !== 'ok') ?? {
          verdict: 'ok',
        }
      )
    },
  },
  {
    name: 'alarms',
    check: (history) => {
      const lost = history.find(({ f }) => f === LOST)
      if (lost === undefined) return { verdict: 'ok' }
      return { verdict: 'illegal', message: `the alarm of "${lost.key}" has not come`, conflict: [lost] }
    },
  },
]
