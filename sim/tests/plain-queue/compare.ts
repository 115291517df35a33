/** Runs a program on a plain queue, and then on Troupe with the shortest timeouts that law 20 allows. */
import { actor, type Context, protocol, type Ref } from '@troupe/core'
import { entities, entity, memoryEngine, store } from '@troupe/data'
import { type SimulatedNode, World } from '@troupe/testkit'
import { type Call, type Program, type Stream, TYPES } from './programs.ts'

const MARGIN = 0.05
/** The plain queue has no storage. An ask to an entity has this many hops for its load and its commit. */
const STORAGE_HOPS = 4
const HOP_MS = 5
const LONG_MS = 600_000

type Work = Record<Call['name'], (call: Call) => void>
type Ask = (call: Call, timeoutMs: number) => Promise<unknown>

interface Result {
  readonly longestMs: number
  readonly failures: readonly string[]
}

/** @returns a line for each stream that the plain queue has served, and Troupe has not */
export async function compare(program: Program): Promise<readonly string[]> {
  const { streams, costMs, delayMs = 0, hasEntities } = program
  const plain = await run(program, startPlainQueue, () => LONG_MS)
  // A request and its answer may each meet one handler that they have just missed in the other run.
  const noiseMs = 2 * costMs + delayMs + (hasEntities ? storageMs(streams) : 0)
  const timeoutOf = (i: number): number =>
    Math.ceil(streams[i]!.isImpatient ? 0.7 * plain[i]!.longestMs : (plain[i]!.longestMs + noiseMs) / (1 - MARGIN))
  const results = await run(program, startTroupe, timeoutOf)
  return streams.flatMap(({ name, calls, isImpatient }, i) => {
    const { failures } = results[i]!
    if (isImpatient || failures.length === 0) return []
    const times = `a plain queue needs ${Math.ceil(plain[i]!.longestMs)} of ${timeoutOf(i)} ms`
    return `${name}: ${failures.length} of ${calls.length} asks failed (${[...new Set(failures)]}); ${times}`
  })
}

/** Each hop may wait for one handler that computes. */
function storageMs(streams: readonly Stream[]): number {
  const pathOf = (call: Call): readonly Call[] => [call, ...(call.asks ?? []).flatMap(([first]) => pathOf(first!))]
  const paths = streams.flatMap(({ calls }) => calls.map(pathOf))
  const longestMs = Math.max(...paths.flat().map(({ computeMs = 0 }) => computeMs))
  return STORAGE_HOPS * Math.max(...paths.map(({ length }) => length)) * (HOP_MS + longestMs)
}

async function run(
  program: Program,
  start: (world: World, program: Program) => Promise<Ask>,
  timeoutOf: (stream: number) => number,
): Promise<readonly Result[]> {
  const world = new World({ seed: 1, mode: 'fifo', trap: false, turnLimitMs: 60_000 })
  const ask = await start(world, program)
  const caller = callerIn(world, program)
  const results = program.streams.map((stream, i) => send(caller, stream, (call) => ask(call, timeoutOf(i))))
  return world.during(Promise.all(results), LONG_MS)
}

async function send(node: SimulatedNode, stream: Stream, ask: (call: Call) => Promise<unknown>): Promise<Result> {
  const { calls, startMs = 0, gapMs = 0, inFlight = calls.length } = stream
  const { clock } = node.runtime
  const firstMs = clock.now() + startMs
  const unsent = calls.entries()
  const failures: string[] = []
  let longestMs = 0
  const sender = async (): Promise<void> => {
    for (const [index, call] of unsent) {
      const dueMs = Math.max(clock.now(), firstMs + index * gapMs)
      await sleep(node, dueMs - clock.now())
      await ask(call).catch((error) => failures.push(error.reason))
      longestMs = Math.max(longestMs, clock.now() - dueMs)
    }
  }
  await Promise.all(Array.from({ length: inFlight }, sender))
  return { longestMs, failures }
}

/** It returns no promise for a call that only computes. */
function handle(node: SimulatedNode, call: Call, ask: (call: Call) => Promise<unknown>): void | Promise<void> {
  const { waitMs = 0, computeMs = 0, asks = [] } = call
  if (waitMs === 0 && asks.length === 0) return node.compute(computeMs)
  return (async () => {
    if (waitMs > 0) await sleep(node, waitMs)
    node.compute(computeMs)
    for (const concurrent of asks) await Promise.all(concurrent.map(ask))
  })()
}

/** The reference. It always starts the oldest call whose actor is free, and refuses nothing. */
async function startPlainQueue(world: World, program: Program): Promise<Ask> {
  const { latencyMs, maxInFlight = Number.POSITIVE_INFINITY } = program
  for (const name of ['server', 'caller']) world.add(name, () => {})
  await world.start()
  const server = world.nodes.get('server')!
  const queue: { readonly call: Call; readonly answer: () => void }[] = []
  const busy = { front: new Set<number>(), middle: new Set<number>(), back: new Set<number>() }
  const canStart = ({ type, key }: Call): boolean =>
    !busy[type].has(key) && (type !== 'front' || busy.front.size < maxInFlight)
  let isScheduled = false
  const startNext = async (): Promise<void> => {
    if (isScheduled) return
    isScheduled = true
    await sleep(server, 0)
    isScheduled = false
    const index = queue.findIndex(({ call }) => canStart(call))
    if (index < 0) return
    const { call, answer } = queue.splice(index, 1)[0]!
    busy[call.type].add(call.key)
    const handled = handle(server, call, ask)
    void startNext()
    await handled
    busy[call.type].delete(call.key)
    answer()
    void startNext()
  }
  const ask = (call: Call): Promise<void> =>
    new Promise((answer) => {
      queue.push({ call, answer })
      void startNext()
    })
  if (latencyMs === 0) return ask
  return async (call) => {
    await world.sleep(latencyMs)
    await ask(call)
    await sleep(server, 0)
    await world.sleep(latencyMs)
  }
}

async function startTroupe(world: World, program: Program): Promise<Ask> {
  const { hasEntities, latencyMs } = program
  const finders = new Map<SimulatedNode, (call: Call) => Ref<Work>>()
  if (latencyMs > 0) world.network.setModel({ minLatencyMs: latencyMs, meanLatencyMs: latencyMs })
  for (const name of latencyMs === 0 ? ['server'] : ['server', 'caller'])
    world.add(name, async (node) => {
      const engine = hasEntities ? node.outside(memoryEngine) : null
      const joining = engine === null ? { seeds: node.others } : { membership: engine.membership }
      await node.createSystem({ ...joining, messages: 'by-reference', askTimeoutMs: LONG_MS, log: false })
      if (engine !== null) store(node.system, { engine })
      finders.set(node, await (hasEntities ? joinEntities : joinActors)(node, program))
    })
  await world.start()
  const refOf = finders.get(callerIn(world, program))!
  const ask: Ask = (call, timeoutMs) => refOf(call).ask(call.name, call, { timeoutMs })
  // The shards are created at their first use.
  await world.during(Promise.all(TYPES.map((type) => ask({ type, key: 0, name: 'read' }, LONG_MS))))
  await world.advance(2_000)
  return ask
}

function joinEntities(node: SimulatedNode, program: Program): (call: Call) => Ref<Work> {
  const refOf = ({ type, key }: Call): Ref<Work> => all[TYPES.indexOf(type)]!.get(String(key))
  const all = TYPES.map((type) => {
    const definition = entity(protocol<Work>(type), (ctx) => handlersOf(node, ctx, refOf), optionsOf(program, type))
    return entities(node.system, definition, { runsEntities: node.name === 'server' })
  })
  return refOf
}

async function joinActors(node: SimulatedNode, program: Program): Promise<(call: Call) => Ref<Work>> {
  const { system } = node
  const Directory = protocol<{ list: () => Ref<Work>[][] }>('directory')
  const refOf = ({ type, key }: Call): Ref<Work> => all[TYPES.indexOf(type)]![key]!
  if (node.name === 'server') {
    const length = 4 + Math.max(...program.streams.flatMap(({ calls }) => calls.map(({ key }) => key)))
    const spawned = TYPES.map((type) => {
      const definition = actor(protocol<Work>(type), (ctx) => handlersOf(node, ctx, refOf), optionsOf(program, type))
      return Array.from({ length }, () => system.spawn(definition))
    })
    system.register(Directory, system.spawn(actor(Directory, () => ({ list: () => spawned }))))
  }
  const all = await (await system.find(Directory)).ask('list')
  return refOf
}

function handlersOf(node: SimulatedNode, ctx: Context<Work>, refOf: (call: Call) => Ref<Work>): Work {
  const work = (call: Call): unknown => handle(node, call, (next) => ctx.ask(refOf(next), next.name, next))
  return { read: work, write: work }
}

function optionsOf({ maxInFlight }: Program, type: Call['type']): { readonly maxInFlight?: number } {
  return maxInFlight === undefined || type !== 'front' ? {} : { maxInFlight }
}

function callerIn(world: World, { latencyMs }: Program): SimulatedNode {
  return world.nodes.get(latencyMs === 0 ? 'server' : 'caller')!
}

function sleep(node: SimulatedNode, ms: number): Promise<void> {
  return new Promise((resolve) => node.runtime.scheduler.after(ms, resolve))
}
