import { actor, type Clock, protocol, type Random, relayed } from '@troupe/core'
import { store } from '@troupe/data'
import type { Checker, SimulatedClient, SimulatedCluster, SimulatedNode } from '@troupe/testkit'
import {
  type StepContext,
  type WorkflowContext,
  WorkflowError,
  type Workflows,
  workflow,
  workflows,
} from '@troupe/workflows'
import { agree, join } from '../checks/members.ts'
import { placementOf, withChangingLoad } from '../faults/cpu-load.ts'
import { faultyEngine } from '../faults/engine.ts'
import { rowFilesOf } from '../faults/row-files.ts'
import { Ledger, marksAudit, type Plan, type Receipt, RunRecord, type Seen, UNDOABLE } from './checkout-ledger.ts'

/**
 * Version 2 adds a step. Version 3 also renames one, by mistake, and version 2 accepts both names. Version 4 has bugs in its function,
 * and 6 has one inside a step. Version 8 rolls the added step back, but keeps the version number.
 */
export const VERSIONS: readonly string[] = ['1', '2', '3', '4', '6', '8']
const FIXED = '2'
const STEPS = [...UNDOABLE, 'quote a', 'quote b']
const POINTS = [...STEPS, ...UNDOABLE.map((name) => `undo ${name}`)]
/** The minimum time between two crashes inside steps, so that the cluster makes progress. */
const CRASH_GAP_MS = 3_000
/** A blocked run checks its code at least once a minute, and other runs may wait for its slot. */
const END_MS = 150_000
const ASK = { timeoutMs: 3_000 } as const
const BROKEN = 'broken law'

interface Checkout {
  run: (plan: Plan) => Seen
  decide: () => void
  hurry: () => void
}
const Checkout = protocol<Checkout>('checkout')
const Pack = protocol<{ run: (plan: Plan) => Receipt }>('pack')
const Desk = protocol<{ act: () => unknown }>('checkout-desk')

/** The parts of a seed that all nodes share. */
const sharedOf = (clock: Clock) => ({
  ledger: new Ledger(clock),
  terms: null as { hasEngine: boolean; shards: number; idleMs: number } | null,
  rules: null as { runConcurrency: number | null } | null,
  nextCrashMs: 0,
  joined: new Map<string, Workflows<Checkout>>(),
})

export async function startCheckouts(node: SimulatedNode): Promise<void> {
  const { random } = node
  const shared = node.outside(sharedOf)
  shared.terms ??= { hasEngine: random.below(3) === 0, shards: 1 + random.below(2), idleMs: 1 + random.below(1_000) }
  shared.rules ??= { runConcurrency: random.below(3) === 0 ? 6 : null }
  const { hasEngine, shards, idleMs } = shared.terms
  const { runConcurrency } = shared.rules
  const options = { idleMs, ...(hasEngine ? { shards } : placementOf(node, shards)) }
  const engine = hasEngine ? faultyEngine(node, 8_000, 2_000) : null
  const system = await join(
    node,
    { foundAfterMs: 100 },
    engine === null ? { runtime: withChangingLoad(node) } : { seeds: [], membership: engine.membership },
  )
  store(system, engine === null ? { disk: node.disk, ...rowFilesOf(node, system) } : { engine })
  const { checkout, pack } = program(node)
  const checkouts = workflows(system, checkout, {
    ...options,
    concurrency: 6,
    ...(runConcurrency && { runConcurrency }),
  })
  workflows(system, pack, options)
  shared.joined.set(node.name, checkouts)
  const desk = actor(Desk, (ctx) => ({
    act: () => {
      const reply = ctx.reply()
      act(checkouts, shared.ledger, random).then(reply.resolve, (error) => reply.reject(relayed(error)))
      return reply
    },
  }))
  system.register(Desk, system.spawn(desk))
}

function program(node: SimulatedNode) {
  const shared = node.outside(sharedOf)
  const { ledger } = shared
  const version = Number(node.version)

  /** Calls the outside system, with the faults of the plan. */
  async function call<T>(run: RunRecord, point: string, { attempt }: StepContext, effect: () => T): Promise<T> {
    const { crash, flaky, fails } = run.plan
    await new Promise<void>((resolve) => node.system.after(node.random.below(40), resolve))
    if (crash.at === point && !run.hasCrashed && ledger.clock.now() >= shared.nextCrashMs) {
      run.hasCrashed = true
      shared.nextCrashMs = ledger.clock.now() + CRASH_GAP_MS
      if (crash.isAfterEffect) effect()
      node.exit(`a crash in ${point}`)
      return new Promise(() => {})
    }
    if (flaky === point && attempt === 1) throw new Error('flaky')
    const result = effect()
    if (fails === point && !run.isRetried) throw new Error('refused')
    return result
  }

  const undoOptions = (
    run: RunRecord,
    name: string,
    idOf: (step: StepContext & { result: Receipt | undefined }) => string,
  ) => ({
    backoff: { minMs: 100 },
    undo: (step: StepContext & { result: Receipt | undefined }) =>
      call(run, `undo ${name}`, step, () => ledger.undo(run, name, idOf(step))),
  })

  function step(ctx: Pick<WorkflowContext<never>, 'step'>, plan: Plan, name: string, seen: Seen): Promise<Receipt> {
    const run = ledger.runs.get(plan.key)!
    const known = { ...seen }
    const work = (attempt: StepContext): Promise<Receipt> => {
      ledger.saw(run, known)
      if (version === 6 && name === (plan.sleepMs % 2 === 0 ? 'ship' : 'pack')) {
        ledger.blocked.add(plan.key)
        JSON.parse('a bug')
      }
      return call(run, name, attempt, () => ledger.apply(run, name, attempt.id))
    }
    const stepName = name === 'charge' && version === 3 ? 'pay' : name
    if (name === 'charge') ledger.charged(plan.key, stepName, version % 2 === 1)
    return ctx.step(stepName, work, {
      retryIf: ({ message }) => message !== 'refused',
      ...(!name.startsWith('quote') && undoOptions(run, name, ({ id }) => id)),
      ...(name === 'charge' && version % 2 === 0 && { formerly: 'pay' }),
      ...(name === 'audit' && marksAudit(plan) && { added: true }),
    })
  }

  const checkout = workflow(
    Checkout,
    async (ctx, plan) => {
      if (plan.laps > 0) {
        await ctx.sleep('lap', plan.sleepMs / 4)
        return ctx.continueAsNew({ ...plan, laps: plan.laps - 1 })
      }
      if ((version === 4 && plan.sleepMs % 3 < 2) || (version === 8 && !marksAudit(plan))) ledger.blocked.add(plan.key)
      const seen: Record<string, Receipt> = {}
      if (version !== 1 && version !== 8) seen.audit = await step(ctx, plan, 'audit', seen)
      seen.reserve = await step(ctx, plan, 'reserve', seen)
      // So many parallel steps share a job.
      const quotes = [...(plan.sleepMs % 7 === 0 ? 'cdefghijkab' : 'ab')]
      seen.quote = await Promise.race(quotes.map((letter) => step(ctx, plan, `quote ${letter}`, seen)))
      ctx.publish('quoted')
      if (version === 4 && plan.sleepMs % 3 === 0) JSON.parse('a bug')
      const unpack = undoOptions(ledger.runs.get(plan.key)!, 'pack', ({ id, result }) => result?.id ?? id)
      ;[seen.charge, seen.pack] = await Promise.all([
        step(ctx, plan, 'charge', seen),
        ctx.child('pack', Pack, plan, unpack),
      ])
      await ctx.sleep('cool', plan.sleepMs)
      if (version === 4 && plan.sleepMs % 3 === 1) await new Promise<void>((resolve) => node.system.after(5, resolve))
      const waiting = { name: 'decide', timeoutMs: plan.waitMs }
      await (plan.sleepMs % 2 === 0 ? ctx.waitFor('decide', waiting) : ctx.waitFor(['decide', 'hurry'], waiting))
      seen.ship = await step(ctx, plan, 'ship', seen)
      return seen
    },
    { version: Math.min(version, 2) },
  )
  return { checkout, pack: workflow(Pack, (ctx, plan) => step(ctx, plan, 'pack', {})) }
}

/** Starts a run, or acts on one of the latest. */
async function act(checkouts: Workflows<Checkout>, ledger: Ledger, random: Random): Promise<void> {
  const pick = <T>(all: readonly T[]): T => all[random.below(all.length)]!
  const one = ledger.runs.size === 0 ? 0 : random.below(12)
  if (one < 5) {
    const key = `order-${ledger.runs.size}`
    const fails = random.below(3) === 0 ? pick(UNDOABLE.slice(1)) : null
    const crash = { at: pick(POINTS), isAfterEffect: random.below(2) === 0 }
    const times = { sleepMs: random.below(2_000), waitMs: random.below(3_000) }
    const start = {
      ...(random.below(4) === 0 && { group: pick(['ada', 'bob']) }),
      ...(random.below(4) === 0 && { delayMs: random.below(2_000) }),
      ...(random.below(6) === 0 && { deadlineMs: 1 + random.below(5_000) }),
    }
    const plan = { key, fails, flaky: pick(POINTS), crash, laps: pick([0, 0, 1, 2]), start, ...times }
    ledger.runs.set(key, new RunRecord(plan, ledger.clock.now()))
  }
  const record = pick([...ledger.runs.values()].slice(one < 5 ? -1 : -5))
  const run = checkouts.get(record.plan.key)
  if (one < 6) record.starts.push(await checkouts.start(record.plan.key, record.plan, { ...record.plan.start, ...ASK }))
  else if (one < 9) {
    record.signal ??= 'sent'
    const name = record.plan.sleepMs % 4 === 1 ? 'hurry' : 'decide'
    await run.signal(name, undefined, { id: 'once', ...ASK }).then(() => (record.signal = 'saved'), unlessRefused)
  } else if (one < 11) {
    record.cancel ??= 'sent'
    if (await run.cancel(undefined, ASK)) record.cancel = 'saved'
  } else if (random.below(4) === 0) {
    record.isTerminated = true
    await run.terminate(undefined, ASK)
  } else {
    record.isRetried = true
    await run.retry({ from: pick([undefined, 'reserve']), ...ASK }).catch(unlessRefused)
  }
  ledger.observed(record, await run.status(ASK))
}

function unlessRefused(error: unknown): null {
  if (!(error instanceof WorkflowError)) throw error
  return null
}

export async function useCheckouts(client: SimulatedClient): Promise<void> {
  const desks = client.system.findAll(Desk)
  if (desks.length > 0) await client.operation('act', {}, () => desks[client.random.below(desks.length)]!.ask('act'))
}

/** Deploys the fixed code, waits until all runs have ended, and checks each. */
export async function auditCheckouts(cluster: SimulatedCluster): Promise<void> {
  const shared = [...cluster.nodes.values()][0]!.outside(sharedOf)
  const { ledger, joined } = shared
  shared.nextCrashMs = Number.POSITIVE_INFINITY
  const endMs = cluster.nowMs + END_MS
  for (const { name, version } of [...cluster.nodes.values()]) {
    if (version === FIXED) continue
    await cluster.world.stop(name)
    await cluster.world.boot(name, FIXED)
    while (!agree(cluster) && cluster.nowMs < endMs) await cluster.sleep(100)
  }
  const patient = { timeoutMs: END_MS }
  const checkouts = joined.get([...cluster.nodes.keys()][0]!)!
  for (const record of ledger.runs.values()) {
    const run = checkouts.get(record.plan.key)
    let info = await run.status(patient)
    for (; info?.endedMs === null && cluster.nowMs < endMs; info = await run.status(patient)) await cluster.sleep(500)
    const result = info?.status === 'completed' ? await run.result() : null
    const history = (await run.history(patient)).filter(({ isRetried }) => !isRetried)
    ledger.audit(record, info, history, result)
    let published = 0
    if (result !== null) for await (const _ of run.output()) published++
    if (result !== null) ledger.published(record, published)
  }
  ledger.overlaps(shared.rules!.runConcurrency ?? Number.POSITIVE_INFINITY)
  if (ledger.violation !== null) await cluster.operation(BROKEN, { value: ledger.violation }, () => Promise.resolve())
}

export const LAWS: Checker = {
  name: 'workflows',
  check: (history) => {
    const broken = history.find(({ f }) => f === BROKEN)
    return broken === undefined
      ? { verdict: 'ok' }
      : { verdict: 'illegal', message: String(broken.value), conflict: [broken] }
  },
}
