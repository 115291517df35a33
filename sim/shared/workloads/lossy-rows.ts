import {
  type Checker,
  type HistoryEvent,
  operations,
  type SimulatedClient,
  type SimulatedCluster,
} from '@troupe/testkit'
import type { Disturbance } from '../faults/one-at-a-time.ts'
import { Desk, deskOf, everywhere, TIMEOUT_MS } from './keyspace-desk.ts'

/** A listing of the desk has at most 100 rows. */
const MOST_ROWS = 100
/** An answer may lack the writes of this time, as the guarantee of `asynchronous` says. */
const STALE_MS = 5_000
/** Writes are at risk from this time before a disturbance, until a replaced primary has given up after it. */
const BEFORE_MS = 1_000
const AFTER_MS = 3_000

/** The value of each key that a client has begun to write. */
const written = (): number[] => []

/** Writes a new row, or lists all rows, on any node. */
export async function writeOrList(client: SimulatedClient): Promise<void> {
  const { random, system } = client
  const desks = system.findAll(Desk)
  if (desks.length === 0) return
  const desk = desks[random.below(desks.length)]!
  const ask = { timeoutMs: TIMEOUT_MS }
  const values = client.outside(written)
  if (random.below(3) > 0 || values.length === MOST_ROWS)
    return void (await client.operation('list', { read: true }, () => desk.ask('list', false, ask)))
  const value = client.unique()
  const key = `row/${value}`
  values.push(value)
  await client.operation('write', { key, value }, () => desk.ask('put', { key, value }, ask))
}

/** Whether all nodes list the same rows. */
export async function haveSameRows(cluster: SimulatedCluster): Promise<boolean> {
  const listings = new Set<string>()
  const areListed = await everywhere(cluster, (desk) => [
    desk.ask('list', false, { timeoutMs: 500 }).then((rows) => listings.add(JSON.stringify(rows)).size > 0),
  ])
  return areListed && listings.size === 1
}

/** Lists the rows on each node, when no answer may lack a write any more. */
export async function listRows(cluster: SimulatedCluster): Promise<void> {
  await cluster.sleep(STALE_MS + 1)
  for (const { system } of cluster.nodes.values())
    await cluster.operation('list', { read: true }, () => deskOf(system)!.ask('list', false, { timeoutMs: TIMEOUT_MS }))
}

/**
 * Checks that listings have only rows that were written, and every acknowledged row that is older than 5 s.
 *
 * @param mayLose whether rows that were written around a disturbance may be missing
 */
export function keepsOlderRows(mayLose: boolean): Checker {
  return {
    name: 'older rows',
    check(history) {
      const all = operations(history)
      const writes = new Map(all.filter(({ f }) => f === 'write').map((write) => [write.key, write]))
      const timeOf = (index: number): number => history[index]?.at ?? Infinity
      const disturbances = mayLose ? history.filter(({ f }) => f === 'disturbed') : []
      const safe = [...writes.values()].filter(
        ({ outcome, calledAt, returnedAt }) =>
          outcome === 'ok' && !disturbances.some((note) => endangers(note, timeOf(calledAt), timeOf(returnedAt))),
      )
      for (const { f, outcome, output, calledAt, returnedAt } of all) {
        if (f !== 'list' || outcome !== 'ok') continue
        const rows = new Map((output as { key: string; value: number }[]).map(({ key, value }) => [key, value]))
        const listing = [history[calledAt]!, history[returnedAt]!]
        const invented = [...rows].find(([key, value]) => writes.get(key)?.input !== value)
        if (invented !== undefined)
          return { verdict: 'illegal', message: `${invented[0]} was never written`, conflict: listing }
        const lost = safe.find(
          (write) => timeOf(write.returnedAt) + STALE_MS < timeOf(calledAt) && !rows.has(write.key),
        )
        if (lost === undefined) continue
        const conflict = [history[lost.calledAt]!, history[lost.returnedAt]!, ...listing]
        return { verdict: 'illegal', message: `${lost.key} is missing`, conflict }
      }
      return { verdict: 'ok' }
    },
  }
}

/** Whether a disturbance may lose a write that ran in this time. */
function endangers({ at = 0, value }: HistoryEvent, fromMs: number, toMs: number): boolean {
  return toMs > at - BEFORE_MS && fromMs < at + (value as Disturbance).lengthMs + AFTER_MS
}
