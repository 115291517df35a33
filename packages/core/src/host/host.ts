import { AcceptGate } from './accept-gate.ts'
import { idOf, nanoidFrom } from './ids.ts'
import { deferIsolated } from './isolation.ts'
import { hostMemory } from './memory.ts'
import { drawBelow, hash32, type Random, SeededRandom } from './random.ts'
import type { Cancellable, Runtime, Scheduler } from './runtime.ts'
import { hostSignals } from './signals.ts'

/** Taken once: tests replace the globals by fake timers, which hold up whatever waits for them. */
const { queueMicrotask, setImmediate } = globalThis
const realSetTimeout = /* @__PURE__ */ Reflect.get(globalThis, 'setTimeout')

interface HostProcess {
  readonly env?: Readonly<Record<string, string | undefined>>
  readonly versions?: Readonly<Record<string, string | undefined>>
  nextTick(task: () => void): void
  getBuiltinModule?(name: 'node:diagnostics_channel'): { subscribe(channel: string, listener: () => void): void }
  on?(event: 'exit', listener: () => void): void
  off?(event: 'exit', listener: () => void): void
}

/** Node empties the queue of promise reactions before it returns to that of `nextTick`. Other hosts only imitate that function. */
const nextTickOfNode = /* @__PURE__ */ (() => {
  const process = hostProcess()
  const { node, bun, deno } = process?.versions ?? {}
  if (node === undefined || bun !== undefined || deno !== undefined) return undefined
  const { nextTick } = process!
  return (task: () => void): void => nextTick(task)
})()

interface HostPerformance {
  now(): number
  /** Browsers do not measure it. Under the fake timers of Vitest and Jest it returns nothing. */
  eventLoopUtilization?(): { readonly active: number } | undefined
}

/** The host's clock, event loop, random numbers and signals. This is the default of a system. */
export function realRuntime(): Runtime {
  const random = new HostRandom()
  const signals = hostSignals()
  const memory = hostMemory()
  // Looked up once: the global is a getter, and costs as much as the clock itself.
  const performance: HostPerformance = globalThis.performance
  const utilization = performance.eventLoopUtilization?.bind(performance)
  return {
    clock: {
      now: () => performance.now(),
      wall: () => Date.now(),
      ...(utilization !== undefined && { busyMs: () => utilization()?.active ?? 0 }),
    },
    scheduler: new HostScheduler(),
    random,
    ids: nanoidFrom(random),
    hasThreads: true,
    ...(signals !== null && { signals }),
    ...(memory !== null && { memory }),
  }
}

const resolved = /* @__PURE__ */ Promise.resolve()

class HostScheduler implements Scheduler {
  readonly afterReactions = nextTickOfNode
  /** Browsers have no `setImmediate`. */
  readonly #turns = typeof setImmediate === 'function' ? null : new MessageTurns(new MessageChannel())
  /** A fake `setImmediate` of Vitest or Jest, installed before this module was loaded, has a `clock`. It would hold frames forever. */
  readonly afterCallbacks = this.#turns === null && !('clock' in setImmediate) ? atEndOfIteration : undefined
  readonly #gate = gateOfProcess()

  defer(task: () => void): void {
    // The reaction of a settled promise costs 52 ns, queueMicrotask 158.
    void resolved.then(task)
  }

  detach(task: () => void): void {
    deferIsolated(task)
  }

  yield(task: () => void): void {
    if (this.#turns === null) setImmediate(() => this.#gate.pass(task))
    else this.#turns.add(task)
  }

  after(delayMs: number, task: () => void, background = false): Cancellable {
    return startTimer(delayMs, detachedFromTimer(task), background)
  }

  afterRealTime(delayMs: number, task: () => void): void {
    if (setTimeout !== realSetTimeout) realSetTimeout(detachedFromTimer(task), delayMs)
  }
}

/**
 * A timer of Node runs in the context of the request that has started it. Node passes the timer as `this`, and fake timers do not.
 * Their tasks run immediately, because the test expects that.
 */
function detachedFromTimer(task: () => void): () => void {
  return function (this: { readonly hasRef?: unknown } | null | undefined): void {
    if (this?.hasRef === undefined) task()
    else deferIsolated(task)
  }
}

let sharedGate: AcceptGate | null = null

/** The channel reports the connections of all servers, including the program's own. */
function gateOfProcess(): AcceptGate {
  if (sharedGate !== null) return sharedGate
  const gate = new AcceptGate({ now: () => performance.now(), immediate: (task) => setImmediate(task) })
  const channels = nextTickOfNode && hostProcess()?.getBuiltinModule?.('node:diagnostics_channel')
  channels?.subscribe('net.server.socket', () => gate.accepted())
  sharedGate = gate
  return gate
}

/** The tasks of all systems, which share one listener of the process. */
const endOfIteration: (() => void)[] = []

/** `process.exit` also ends an iteration. */
function atEndOfIteration(task: () => void): void {
  if (endOfIteration.push(task) > 1) return
  setImmediate(endIteration)
  hostProcess()?.on?.('exit', endIteration)
}

function endIteration(): void {
  hostProcess()?.off?.('exit', endIteration)
  for (const task of endOfIteration.splice(0)) task()
}

function hostProcess(): HostProcess | undefined {
  return (globalThis as { readonly process?: HostProcess }).process
}

class HostRandom implements Random {
  readonly #words = new Uint32Array(256)
  #used = 256

  next(): number {
    if (this.#used === this.#words.length) {
      crypto.getRandomValues(this.#words)
      this.#used = 0
    }
    return this.#words[this.#used++]!
  }

  below(bound: number): number {
    return drawBelow(bound, this)
  }

  stream(name: string): Random {
    return new SeededRandom(hash32(name, this.next()))
  }
}

/** The same for pages: fewer bytes to load, and slower calls. */
export function pageRuntime(): Runtime {
  const random: Random = {
    next: () => crypto.getRandomValues(new Uint32Array(1))[0]!,
    below: (bound) => drawBelow(bound, random),
    // The host's random numbers cannot be repeated, so one stream is as good as another.
    stream: () => random,
  }
  const turns = typeof setImmediate === 'function' ? null : new MessageTurns(new MessageChannel())
  return {
    clock: { now: () => performance.now(), wall: () => Date.now() },
    random,
    ids: { next: () => idOf(crypto.getRandomValues(new Uint8Array(21))) },
    scheduler: {
      defer: (task) => queueMicrotask(task),
      yield: (task) => void (turns === null ? setImmediate(task) : turns.add(task)),
      after: startTimer,
    },
  }
}

/** The longest delay of a host's timer, in ms. A longer one fires at once. */
const MAX_DELAY_MS = 2 ** 31 - 1

/**
 * Calls `task` after any delay. A long one takes several timers of the host, one after another. Infinity is never.
 *
 * @param background whether the process may end before, if it has nothing else to do
 */
function startTimer(delayMs: number, task: () => void, background = false): Cancellable {
  if (delayMs > MAX_DELAY_MS) {
    const rest = (): void => {
      timer = startTimer(delayMs - MAX_DELAY_MS, task, background)
    }
    let timer = startTimer(MAX_DELAY_MS, rest, background)
    return { cancel: () => timer.cancel() }
  }
  const timer = setTimeout(task, delayMs)
  // In browsers timers are numbers, and there is no process that could end.
  if (background && typeof timer === 'object') timer.unref()
  return { cancel: () => clearTimeout(timer) }
}

/** The part of a `MessageChannel` that is used. */
interface TurnChannel {
  readonly port1: { addEventListener(type: 'message', listener: () => void): void; start(): void }
  readonly port2: { postMessage(message: unknown): void }
}

/**
 * Replaces `setImmediate` in browsers: each task runs in a macrotask of its own, in order. Browsers delay timers in hidden
 * tabs, and nested ones by 4 ms, but not messages of a channel.
 */
export class MessageTurns {
  readonly #tasks: (() => void)[] = []
  readonly #channel: TurnChannel

  constructor(channel: TurnChannel) {
    this.#channel = channel
    // A short array, so `shift` is cheap: each system has one task at a time.
    channel.port1.addEventListener('message', () => this.#tasks.shift()?.())
    channel.port1.start()
  }

  add(task: () => void): void {
    this.#tasks.push(task)
    this.#channel.port2.postMessage(null)
  }
}
