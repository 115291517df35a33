import { isDeepStrictEqual } from 'node:util'
import { type Clock, protocol } from '@troupe/core'
import { type Entities, entities, entity, type MemoryEngine, memoryEngine, type Store, store } from '@troupe/data'
import type { SimulatedClient, SimulatedCluster, SimulatedNode } from '@troupe/testkit'
import { type Queue, queue, type Workflows, workflow, workflows } from '@troupe/workflows'
import { agree, join } from '../shared/checks/members.ts'
import { storeScenario } from '../shared/checks/true-status.ts'
import { faultyEngine, withIdleLinks } from '../shared/faults/engine.ts'
import { SITE } from '../shared/faults/network.ts'

interface Customer {
  ordered: (order: number) => void
  orders: () => readonly number[]
}

interface Shipping {
  run: (order: number) => number
}

interface Shop {
  readonly data: Store
  readonly customers: Entities<Customer>
  readonly shippings: Workflows<Shipping>
  readonly mails: Queue<number>
}

const Customer = protocol<Customer>('customer')
const Shipping = protocol<Shipping>('shipping')
const DRAIN_MS = 120_000

const database = (clock: Clock): MemoryEngine => memoryEngine(clock, { outbox: true })

interface Ledger {
  /** The committed orders of each client. */
  readonly orders: Map<string, number[]>
  /** The orders whose jobs have run. */
  readonly mailed: Set<number>
  /** The program of each node. */
  readonly shops: Map<string, Shop>
  /** The committed orders that no node has looked up yet. */
  readonly fresh: { readonly id: number; readonly job: { id: string; group: string | undefined } }[]
  /** The committed runs and jobs that a node has not found. */
  readonly missed: string[]
}

const ledgerOf = (): Ledger => ({
  fresh: [],
  missed: [],
  orders: new Map(),
  mailed: new Set(),
  shops: new Map(),
})

async function start(node: SimulatedNode): Promise<void> {
  const ledger = node.outside(ledgerOf)
  const engine = faultyEngine(node, 6_000, 2_000, database)
  const system = await join(node, {}, { seeds: [], membership: withIdleLinks(engine.membership) })
  const data = store(system, { engine })
  const customer = entity(Customer, (ctx) => {
    const state = ctx.state({ orders: [] as number[] })
    return {
      ordered(order) {
        if (node.random.below(20) === 0) throw new Error('no luck')
        state.orders.push(order)
      },
      orders: () => state.orders,
    }
  })
  const storage = { shards: 2, idleMs: 50 + node.random.below(2_000) }
  const customers = entities(system, customer, storage)
  const shipping = workflow(Shipping, async (_, order) => order)
  const shippings = workflows(system, shipping, storage)
  const mails = queue<number>(system, 'mails', { ...storage, maxStalls: 100, maxPartitionJobs: 4 })
  mails.work((order) => void ledger.mailed.add(order), { leaseMs: 1_500 })
  ledger.shops.set(node.name, { data, customers, shippings, mails })
  const expectFound = (what: string, read: Promise<unknown>): void =>
    void read.then(
      (found) => found === null && ledger.missed.push(what),
      // A fault may fail the request, but must not falsify its answer.
      () => {},
    )
  const lookUp = (): void => {
    for (const { id, job } of ledger.fresh.splice(0)) {
      expectFound(`run ${id}`, shippings.get(String(id)).status())
      // A job that has run is gone.
      expectFound(
        `job ${id}`,
        mails.get(job).then((found) => ledger.mailed.has(id) || found),
      )
    }
    system.after(1 + node.random.below(100), lookUp)
  }
  lookUp()
}

/** Runs one transaction. Those of different clients overlap, and commit in any order. */
async function order(client: SimulatedClient): Promise<void> {
  const { random, system, name } = client
  const { orders, fresh } = client.outside(ledgerOf)
  const id = client.unique()
  const rollback = new Error('rollback')
  const transaction = client.outside(database).transaction(async (outbox) => {
    const group = random.below(2) === 0 ? name : undefined
    const job = { id: await outbox.add('mails', id, { group }), group }
    await outbox.start(Shipping, String(id), id)
    await outbox.tell(Customer, name, 'ordered', id)
    await new Promise<void>((resolve) => system.after(random.below(200), resolve))
    if (random.below(3) === 0) throw rollback
    orders.getOrInsert(name, []).push(id)
    return job
  })
  const job = await transaction.catch((error) => {
    if (error !== rollback) throw error
  })
  // A look-up delivers its calls, so the other orders are left to the relay.
  if (job !== undefined && random.below(2) === 0) fresh.push({ id, job })
}

/** @returns null while calls or jobs are on their way */
async function effectsOf(
  { data, customers, shippings, mails }: Shop,
  clients: readonly string[],
): Promise<object | null> {
  if ((await data.status()).outbox?.length !== 0) return null
  const { waiting, delayed, active, completed } = (await mails.status()).counts
  if (waiting + delayed + active > 0) return null
  const runs: number[] = []
  for await (const { id } of shippings.list()) runs.push(Number(id))
  const messages = await Promise.all(clients.map((name) => customers.get(name).ask('orders')))
  return { jobs: completed, runs: sorted(runs), messages }
}

function sorted(orders: Iterable<number>): readonly number[] {
  return [...orders].sort((a, b) => a - b)
}

async function audit(cluster: SimulatedCluster): Promise<void> {
  const { world } = cluster
  const [node] = cluster.nodes.values()
  const { orders, mailed, shops, missed } = node!.outside(ledgerOf)
  let last = 'calls or jobs are still waiting'
  await cluster.sleep(1_000)
  for (const endMs = cluster.nowMs + DRAIN_MS; cluster.nowMs < endMs; await cluster.sleep(500)) {
    // A node may still be marked as down, and then its requests never end.
    const read = effectsOf(shops.get(node!.name)!, [...orders.keys()]).catch((error: Error) => {
      last = error.message
    })
    const effects = await Promise.race([read, cluster.sleep(10_000)])
    if (effects == null) continue
    const all = sorted([...orders.values()].flat())
    const actual = { ...effects, mailed: sorted(mailed) }
    const expected = { jobs: all.length, runs: all, messages: [...orders.values()], mailed: all }
    const message = `expected ${JSON.stringify(expected)}, got ${JSON.stringify(actual)}`
    if (!isDeepStrictEqual(actual, expected))
      world.violations.push({ kind: 'safety', name: 'once if committed', message, atMs: world.nowMs })
    if (missed.length > 0)
      world.violations.push({ kind: 'safety', name: 'found if committed', message: missed.join(), atMs: world.nowMs })
    return
  }
  world.violations.push({ kind: 'liveness', name: 'the outbox drains', message: last, atMs: world.nowMs })
}

/**
 * Transactions add jobs, start runs and send messages through the outbox of the engine in memory, while nodes and the database fail.
 * Each committed call takes effect once and in order, and no other call does. Every node finds a committed run or job.
 */
export const outbox = storeScenario({
  name: 'outbox',
  nodes: { min: 1, max: 3 },
  clients: 3,
  durationMs: 8_000,
  convergeMs: 60_000,
  thinkMs: 300,
  faults: { kinds: ['crash', 'stop', 'pause', 'partition', 'clog', 'reset', 'slow'], meanGapMs: 1_000, afterMs: 1_500 },
  network: SITE,
  start,
  client: order,
  converged: agree,
  settle: audit,
})
