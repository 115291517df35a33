import { inspect, isDeepStrictEqual } from 'node:util'
import { type ActorSystem, AskError } from '@troupe/core'
import { entities } from '@troupe/data'
import type { SimulatedCluster, SimulatedNode } from '@troupe/testkit'
import { WorkflowError, type Workflows, workflows } from '@troupe/workflows'
import { account, type Outside, type Scripted, scriptedOf } from './code.ts'
import { drawScript, type Line, richValue } from './script.ts'
import { Twin } from './twin.ts'

type Shared = Outside & { runs: Workflows<Scripted> }

const sharedOf = (): Shared => ({ shipped: new Set<string>() }) as Shared
const PATIENT = { timeoutMs: 60_000 } as const
/** Longer than all steps and sleeps of a function take. */
const SETTLE_MS = 5_000
/** A step that still runs at this many crashes is a suspect, and new steps wait while it proves itself: see docs/poison.md. */
const SUSPECT_CRASHES = 3
const PROOF_MS = 130_000
/** At this many, the step blocks its run until an operator retries it. */
const POISON_CRASHES = 5

export function openScripted(node: SimulatedNode, system: ActorSystem, idleMs: number): void {
  const shared = node.outside(sharedOf)
  shared.sleep = (ms) => new Promise((resolve) => system.after(ms, resolve))
  shared.accounts = entities(system, account, { idleMs, shards: 1 })
  shared.runs = workflows(system, scriptedOf(shared), { idleMs, shards: 1 })
}

/** Runs a generated function on the node and in a twin, and compares each answer and effect. */
export async function compareWithTwin(cluster: SimulatedCluster): Promise<void> {
  const { world } = cluster
  const [node] = cluster.nodes.values()
  const shared = node!.outside(sharedOf)
  const { statements, lines } = drawScript(world.random.stream('script'))
  shared.statements = statements
  const twin = new Twin(statements)
  const text = statements.map((statement) => JSON.stringify(statement))
  let crashes = 0
  const run = (): ReturnType<Shared['runs']['get']> => shared.runs.get('r')
  const start = (seed: number): Promise<boolean> =>
    shared.runs.start('r', { next: 0, seen: [richValue(seed, true)] }, PATIENT)

  function expect(what: string, actual: unknown, expected: unknown): void {
    if (isDeepStrictEqual(actual, expected)) return
    const [one, other] = [actual, expected].map((value) => inspect(value, { depth: 5 }))
    const message = `the run has ${one}, and its twin ${other}, in this program:\n  ${text.join('\n  ')}`
    world.violations.push({ kind: 'safety', name: `twin: ${what}`, message, atMs: world.nowMs })
  }

  async function restart(op: 'stop' | 'crash'): Promise<void> {
    if (op === 'stop') await world.stop(node!.name)
    else world.crash(node!.name)
    await world.boot(node!.name)
    await run().status(PATIENT)
    if (op === 'crash') crashes++
    if (crashes < SUSPECT_CRASHES || !statements.some((one) => one.op === 'hang')) return
    await world.sleep(PROOF_MS)
    const { status, error } = (await run().status(PATIENT))!
    if (crashes >= POISON_CRASHES && status === 'blocked' && /crash/.test(error?.message ?? '')) await run().retry()
  }

  async function perform(line: Line): Promise<void> {
    switch (line.op) {
      case 'signal': {
        const { signal, seed, id } = line
        const saved = run().signal(signal, richValue(seed, true), { id, ...PATIENT })
        expect('signal', await saved.then(() => 'saved', refusalOf), twin.signal(signal, seed, id))
        return line.crashes ? restart('crash') : undefined
      }
      case 'start':
        return expect('start', await start(line.seed).catch(refusalOf), line.seed === 0 ? false : 'reused')
      case 'cancel':
        return expect('cancel', await run().cancel(), twin.cancel())
      default:
        return restart(line.op)
    }
  }

  async function compare(): Promise<void> {
    await world.sleep(SETTLE_MS)
    const { status } = (await run().status(PATIENT))!
    expect('status', status, twin.status)
    expect('bookings', await shared.accounts.get('payer').ask('bookings', undefined, PATIENT), twin.bookings)
    if (status === 'completed') expect('result', await run().result(), twin.seen)
    // A failure interrupts the branches.
    if (status !== 'failed') expect('unawaited steps', shared.shipped, new Set(twin.shipped))
  }

  await start(0)
  await compare()
  for (const line of lines) {
    if (world.violations.length > 0) return
    text.push(`${Math.round(world.nowMs)} ms: ${JSON.stringify(line)}`)
    await perform(line)
    await compare()
  }
}

function refusalOf(error: unknown): string {
  if (error instanceof WorkflowError) return error.reason
  if (error instanceof AskError && error.message.includes('already used')) return 'reused'
  throw error
}
