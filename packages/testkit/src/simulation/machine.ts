import { type Clock, DiskFailedError, DiskFullError, type LogSink, type Random, type Signals } from '@troupe/core'
import type { SimulatedNetwork } from '@troupe/transport-memory/simulated'
import type { Mistake } from '../nemesis/fault-options.ts'
import type { SimulatedDisk } from './disk/simulated-disk.ts'
import type { EventLoop } from './event-loop.ts'
import { Process, type Task } from './process.ts'
import { SimulatedNode } from './simulated-node.ts'
import { simulatedRuntime } from './simulated-runtime.ts'
import type { Trace, TraceKind } from './trace.ts'
import { VirtualClock } from './virtual-clock.ts'

/** The program of a node. Called at each start; after a crash nothing of its memory is left. */
export type Program = (node: SimulatedNode) => unknown

/** The parts of a world that its machines use. */
export interface MachineContext {
  readonly loop: EventLoop
  readonly trace: Trace
  readonly network: SimulatedNetwork
  readonly random: Random
  /** Whether the order of events at one instant is random. */
  readonly explores: boolean
  /** Delay before a process that has exited is started again, in ms; undefined: never. */
  readonly restartMs: number | undefined
  /** Returns the addresses of all other nodes of the cluster. */
  others(name: string): readonly string[]
  /** Runs a task after a delay, even if the machine has crashed by then. */
  later(delayMs: number, task: () => void): Task
  /** Adds a note of a node to the history. */
  recorded(node: string, f: string, value: unknown): void
  /** Returns an object that lives outside of all machines, and creates it at the first call. */
  outside<T extends object>(make: (clock: Clock) => T): T
  /** Reports that a program has failed to start. */
  faulted(error: unknown, what: string, process: Process): void
}

/** Maximum difference between the clocks of processes that start at the same time, in µs. */
const MAX_CLOCK_OFFSET_US = 1_000_000_000
/** The only signal that arrives. */
const TERMINATE = 'SIGTERM'

/** A machine of a world. It persists when the process on it crashes. */
export class Machine {
  readonly name: string
  readonly isClient: boolean
  readonly disk: SimulatedDisk
  /** The process that runs on it; null while it is down. */
  process: Process | null = null
  /** The node as its program sees it; null until the program has started. */
  node: SimulatedNode | null = null
  /** For the next processes. */
  mistake: Mistake | null = null
  readonly #context: MachineContext
  readonly #number: number
  readonly #program: Program
  #version = '1'
  #incarnation = 0
  #clockErrorMs = 0
  /** Resolves when the process has ended; null unless it is stopping. */
  #stopping: { readonly ended: Promise<void>; readonly end: () => void } | null = null
  #starting: Promise<SimulatedNode> | null = null
  /** The scheduled restart of a process that has exited. */
  #restart: Task | null = null
  /** The handlers of SIGTERM in its latest process. */
  #onTerminate = new Set<(name: string) => Promise<number>>()
  /** The stops of its systems that have no `stopOnSignals`. */
  #beforeTermination = new Set<() => Promise<unknown>>()

  /** @param number identifies the machine in the trace */
  constructor(
    context: MachineContext,
    number: number,
    name: string,
    program: Program,
    disk: SimulatedDisk,
    isClient: boolean,
  ) {
    this.#context = context
    this.#number = number
    this.name = name
    this.#program = program
    this.disk = disk
    this.isClient = isClient
  }

  get handlesTerminate(): boolean {
    return this.#onTerminate.size + this.#beforeTermination.size > 0
  }

  /** @returns the node, when its program has started; pending for ever if the process ends before */
  boot(version?: string): Promise<SimulatedNode> {
    if (this.#stopping !== null) {
      const later = this.#stopping.ended.then(() => this.boot(version))
      // That start reports its own failure.
      later.catch(() => {})
      return later
    }
    if (this.process !== null && this.#starting !== null) return this.#starting
    this.#cancelRestart()
    this.#version = version ?? this.#version
    const { loop, random, explores, faulted } = this.#context
    const ownRandom = random.stream(`node:${this.name}:${++this.#incarnation}`)
    const offsetUs = explores ? ownRandom.stream('clock').below(MAX_CLOCK_OFFSET_US) : 0
    const ties = explores ? ownRandom.stream('ties') : null
    const process = new Process(this.name, this.#number, new VirtualClock(loop, offsetUs, this.#clockErrorMs), ties)
    this.process = process
    const node = this.#newNode(process, ownRandom)
    this.#note('started', this.#version)
    this.#starting = new Promise((resolve, reject) => {
      loop.at(process, loop.nowUs, () => this.#run(node, process, resolve, reject))
    })
    this.#starting.catch((error) => faulted(error, 'start', process))
    return this.#starting
  }

  crash(): void {
    this.#cancelRestart()
    if (this.process === null) return
    this.process.isAlive = false
    this.process.backlog.length = 0
    this.process = null
    this.node = null
    this.#context.network.crash(this.name)
    this.disk.crash()
    this.#note('crashed')
    this.#stopping?.end()
    this.#stopping = null
  }

  /** @returns resolves when the process has ended */
  stop(): Promise<void> {
    const { node } = this
    // A process that is still starting has no handler of the signal.
    return this.#endAfter(node?.work == null ? null : () => node.system.stop())
  }

  /** Sends SIGTERM, which kills a process without a handler. @returns resolves when the process has ended */
  terminate(): Promise<void> {
    const stops = this.#beforeTermination
    const runHandlers = async (): Promise<void> => {
      await Promise.all(Array.from(this.#onTerminate, (end) => end(TERMINATE)))
      await Promise.all(Array.from(stops, (stop) => stop()))
    }
    return this.#endAfter(this.handlesTerminate ? runHandlers : null)
  }

  setClockError(errorMs: number): void {
    this.process?.clock.step(errorMs - this.#clockErrorMs)
    this.#clockErrorMs = errorMs
  }

  wipe(): void {
    this.crash()
    this.disk.wipe()
    this.#note('wiped')
  }

  pause(): void {
    if (this.process === null || this.process.isPaused) return
    this.process.isPaused = true
    this.#note('paused')
  }

  resume(): void {
    if (this.process === null || !this.process.isPaused) return
    this.#context.loop.resume(this.process)
    this.#note('resumed')
  }

  /** Ends a process at its own request. The rest of its current turn still runs, but has no effect. */
  exit(process: Process, why: string): void {
    if (this.process !== process) return
    this.#note('log', `exit: ${why}`)
    const isWanted = this.#stopping !== null
    this.crash()
    const { restartMs, later } = this.#context
    if (restartMs !== undefined && !isWanted) this.#restart = later(restartMs, () => void this.boot())
  }

  /** @param stop runs in the process before it ends; null kills it */
  #endAfter(stop: (() => Promise<unknown>) | null): Promise<void> {
    const { process } = this
    if (this.#stopping !== null) return this.#stopping.ended
    if (process === null || stop === null) return Promise.resolve(this.crash())
    const { loop } = this.#context
    const { promise: ended, resolve: end } = Promise.withResolvers<void>()
    this.#stopping = { ended, end }
    this.#note('log', 'stops gracefully')
    loop.at(process, loop.nowUs, () => void stop().then(() => this.process === process && this.crash()))
    return ended
  }

  #run(
    node: SimulatedNode,
    process: Process,
    resolve: (node: SimulatedNode) => void,
    reject: (error: unknown) => void,
  ): void {
    const program = async (): Promise<unknown> => this.#program(node)
    program().then(
      () => {
        if (process.isAlive) this.node = node
        resolve(node)
      },
      (error) => {
        // After a disk failure a program cannot continue, and exits. That is not a bug.
        if (error instanceof DiskFailedError || error instanceof DiskFullError) node.exit(error.message)
        else if (process.isAlive) reject(error)
      },
    )
  }

  #cancelRestart(): void {
    this.#restart?.cancel()
    this.#restart = null
  }

  #newNode(process: Process, random: Random): SimulatedNode {
    const { loop, explores, network, others } = this.#context
    const bare = simulatedRuntime(loop, process, random, explores)
    const disk = this.disk.mount(bare.scheduler)
    const log: LogSink = (level, path, message, data) => {
      const more = Error.isError(data) ? `: ${data.message}` : ''
      this.#note('log', `${level} ${path} ${message}${more}`)
    }
    const onTerminate = new Set<(name: string) => Promise<number>>()
    this.#onTerminate = onTerminate
    const stops = new Set<() => Promise<unknown>>()
    this.#beforeTermination = stops
    const signals: Signals = {
      beforeTermination(stop) {
        stops.add(stop)
        return () => void stops.delete(stop)
      },
      onSignal(names, end) {
        // A new function, because the same one may be added twice.
        const handler = (name: string): Promise<number> => end(name)
        if (names.includes(TERMINATE)) onTerminate.add(handler)
        return () => void onTerminate.delete(handler)
      },
      exit: (end) => void end().then((status) => this.exit(process, `status ${status}`)),
    }
    const node = new SimulatedNode({
      name: this.name,
      runtime: { ...bare, disk, signals },
      transport: network.transport(this.name),
      address: addressOf(this.name),
      others: others(this.name),
      disk,
      random: random.stream('program'),
      version: this.#version,
      incarnation: this.#incarnation,
      mistake: this.mistake,
      record: (f, value) => this.#context.recorded(this.name, f, value),
      outside: (make) => this.#context.outside(make),
      exit: (why) => this.exit(process, why),
      compute: (ms) => loop.compute(process, Math.round(ms * 1000)),
      log,
    })
    process.clock.watch.work = () => node.work
    return node
  }

  #note(kind: TraceKind, text?: string): void {
    const { trace, loop } = this.#context
    trace.add({ atMs: loop.nowUs / 1000, node: this.name, kind, ...(text === undefined ? {} : { text }) })
  }
}

/** Returns the address of a machine. */
export function addressOf(name: string): string {
  return `sim://${name}`
}
