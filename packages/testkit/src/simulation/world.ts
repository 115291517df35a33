import { type Clock, type Random, SeededRandom } from '@troupe/core'
import { delayedBy } from '@troupe/transport-memory/internal'
import { type SimulatedNetwork, simulatedNetwork } from '@troupe/transport-memory/simulated'
import type { HistoryEvent } from '../checkers/history.ts'
import type { Mistake } from '../nemesis/fault-options.ts'
import type { DiskModel } from './disk/disk-model.ts'
import { type Files, SimulatedDisk } from './disk/simulated-disk.ts'
import { EventLoop } from './event-loop.ts'
import { FallbackClock } from './fallback-clock.ts'
import { Findings } from './findings.ts'
import { Host } from './host.ts'
import { addressOf, Machine, type MachineContext, type Program } from './machine.ts'
import { type Load, type LoadReport, OpenLoop } from './open-loop.ts'
import { Process } from './process.ts'
import { seedOf } from './seed.ts'
import type { SimulatedNode } from './simulated-node.ts'
import { type AmbientCallError, NoNodeError, NotInTimeError } from './simulation-error.ts'
import type { RunServices } from './stand-ins.ts'
import { Trace } from './trace.ts'
import type { Violation } from './violation.ts'
import { VirtualClock } from './virtual-clock.ts'
import { checkWorldOptions, type LinkShape, type WorldOptions } from './world-options.ts'

/** Calls that end the Node process. */
const ENDS: ReadonlySet<string> = new Set(['process.exit()', 'process.abort()'])
/** The longest wait for the last requests of a load, in ms. */
const DRAIN_MS = 60_000
/** The default limit of a wait for a condition, in ms. */
const WITHIN_MS = 60_000

/**
 * A set of machines with a common network and virtual time, for tests that control a cluster step by step. A seed
 * determines the run. To run whole scenarios, use `simulate`.
 *
 * ```ts
 * const world = new World({ seed: 7 })
 * world.add('a', (node) => node.createSystem())
 * world.add('b', (node) => node.createSystem({ seeds: node.others }))
 * await world.start()
 * world.crash('a')
 * await world.advance(1_000)
 * ```
 */
export class World {
  readonly trace: Trace
  readonly network: SimulatedNetwork
  /** Random numbers of the run. Take a named stream of your own, so that your draws do not affect others. */
  readonly random: Random
  readonly violations: Violation[]
  /** History of client operations, in order. */
  readonly history: HistoryEvent[] = []
  readonly #options: WorldOptions
  readonly #findings = new Findings(() => this.nowMs)
  readonly #loop: EventLoop
  readonly #fallbackClock: FallbackClock
  readonly #machineContext: MachineContext
  readonly #machines = new Map<string, Machine>()
  readonly #retired = new Set<string>()
  /** Objects that live outside of all machines, by the function that created them. */
  readonly #outsideObjects = new Map<(clock: Clock) => object, object>()
  /**
   * Represents calls from outside of all machines. Their turns run in order, before those of machines at the same
   * instant.
   */
  readonly #outsideProcess: Process

  /** @throws {UnknownOptionError | InvalidOptionError} */
  constructor(options: WorldOptions = {}) {
    checkWorldOptions(options)
    const { seed = 1, mode = 'explore', record = false, trap = true, restartMs } = options
    this.#options = options
    this.violations = this.#findings.violations
    this.random = new SeededRandom(seedOf(seed))
    this.trace = new Trace(record)
    const faulted = (error: unknown, what: string, process: Process | null): void =>
      this.#findings.faulted(error, what, process)
    const onAmbientCall = (error: AmbientCallError): void => this.#onAmbientCall(error)
    const host = new Host(trap ? { onAmbientCall, services: this.#newServices() } : null)
    this.#loop = new EventLoop(this.trace, faulted, host, options)
    this.#fallbackClock = new FallbackClock(this.#loop)
    this.#outsideProcess = new Process('world', 0, new VirtualClock(this.#loop, 0), null)
    this.network = this.#newNetwork()
    this.#machineContext = {
      loop: this.#loop,
      trace: this.trace,
      network: this.network,
      random: this.random,
      explores: mode === 'explore',
      restartMs,
      others: (name) => this.#others(name),
      recorded: (node, f, value) => {
        const event: HistoryEvent = { process: `${node}:notes`, type: 'info', f, value, at: this.nowMs }
        this.history.push(event)
        this.trace.operation(this.nowUs, node, event)
      },
      outside: (make) => this.#outsideObject(make),
      later: (delayMs, task) => this.#loop.at(this.#outsideProcess, this.#loop.nowUs + Math.ceil(delayMs * 1000), task),
      faulted,
    }
  }

  /** Virtual time since the start of the run, in ms. */
  get nowMs(): number {
    return this.#loop.nowUs / 1000
  }

  /** Virtual time since the start of the run, in whole µs. */
  get nowUs(): number {
    return this.#loop.nowUs
  }

  /** Nodes whose programs have started, without clients. */
  get nodes(): ReadonlyMap<string, SimulatedNode> {
    const up = new Map<string, SimulatedNode>()
    for (const { name, node, isClient } of this.#machines.values()) if (node !== null && !isClient) up.set(name, node)
    return up
  }

  /**
   * Adds a machine, which is down until it is started.
   *
   * @param isClient whether it is a client, which is not among the `others` of nodes
   */
  add(name: string, program: Program, isClient = false): void {
    if (this.#machines.has(name)) throw new NoNodeError(`a machine named ${name} already exists`)
    const number = this.#machines.size + 1
    const disk = this.#newDisk(name, isClient)
    this.#machines.set(name, new Machine(this.#machineContext, number, name, program, disk, isClient))
  }

  /** Whether a machine of that name exists, up or down. */
  has(name: string): boolean {
    return this.#machines.has(name)
  }

  /**
   * Starts all machines that are down, and advances time until their programs have started. @throws {ViolationError}
   */
  async start(): Promise<void> {
    const down = [...this.#machines.values()].filter(({ process }) => process === null)
    await this.during(Promise.all(down.map((machine) => machine.boot())))
  }

  /**
   * Starts a machine at the current instant. Has no effect if it is up.
   *
   * @param version version from now on. Default: unchanged
   * @returns the node, when its program has started; pending for ever if the process ends before. Rejects with the
   *   error of the program, except for {@link DiskFailedError} and {@link DiskFullError}, which end the process like
   *   `exit`
   */
  boot(name: string, version?: string): Promise<SimulatedNode> {
    return this.#finishing(`${name} did not start`, this.#machine(name).boot(version))
  }

  /** Crashes a machine without warning. Has no effect if it is down. */
  crash(name: string): void {
    this.#machine(name).crash()
  }

  /**
   * Stops the system of a machine gracefully. Resolves when its process has ended; a `boot` meanwhile waits for that. If the
   * test awaits this or `boot` without advancing time, time advances as in `during`.
   */
  stop(name: string): Promise<void> {
    return this.#finishing(`${name} did not stop`, this.#machine(name).stop())
  }

  /** Ends all processes at the end of `using`. It crashes them, because a graceful stop may never end under the faults that remain. */
  [Symbol.dispose](): void {
    for (const machine of this.#machines.values()) machine.crash()
  }

  /** Sends SIGTERM to a machine, which kills a process without a handler. Resolves when the process has ended. @internal */
  terminate(name: string): Promise<void> {
    return this.#machine(name).terminate()
  }

  /** Whether the process of a machine has a handler of SIGTERM. @internal */
  handlesTerminate(name: string): boolean {
    return this.#machine(name).handlesTerminate
  }

  /** Wipes a machine, and leaves it out of the `others` of later starts. @internal */
  retire(name: string): void {
    this.wipe(name)
    this.#retired.add(name)
  }

  /** Returns a copy of the files of a machine, up or down. */
  files(name: string): Files {
    return this.#machine(name).disk.files()
  }

  /** Flips one random bit of a file of a machine, up or down. @returns false if the file is missing or empty */
  rot(name: string, file: string): boolean {
    return this.#machine(name).disk.rot(file)
  }

  /** Deletes a file of a machine, up or down. An open handle keeps working. @internal */
  unlink(name: string, file: string): void {
    this.#machine(name).disk.unlink(file)
  }

  /** Crashes a machine, and replaces all its files. @throws {InvalidOptionError} for a wrong name of a file */
  setFiles(name: string, files: Files): void {
    this.crash(name)
    this.#machine(name).disk.setFiles(files)
  }

  /** Sets `node.mistake` for the next starts of a machine. @internal */
  setMistake(name: string, mistake: Mistake | null): void {
    this.#machine(name).mistake = mistake
  }

  /** Makes the wall clock of a machine wrong by `errorMs`, also after restarts. 0 corrects it. @internal */
  setClockError(name: string, errorMs: number): void {
    this.#machine(name).setClockError(errorMs)
  }

  /** Crashes a machine, and replaces its disk by an empty one. */
  wipe(name: string): void {
    this.#machine(name).wipe()
  }

  /** Pauses a machine. Its tasks wait until `resume`, and then run late, in order. */
  pause(name: string): void {
    this.#machine(name).pause()
  }

  /** Ends a pause. Has no effect if the machine is not paused. */
  resume(name: string): void {
    this.#machine(name).resume()
  }

  /** Moves the wall clock of a machine by `stepMs`. From now on both of its clocks run faster by `driftPpm`. */
  setClock(
    name: string,
    change: { readonly stepMs?: number | undefined; readonly driftPpm?: number | undefined },
  ): void {
    const clock = this.#machine(name).process?.clock
    if (change.stepMs !== undefined) clock?.step(change.stepMs)
    if (change.driftPpm !== undefined) clock?.drift(change.driftPpm)
  }

  /** Changes the given settings of the disk of a machine, up or down. */
  setDisk(name: string, changes: Partial<DiskModel>): void {
    this.#machine(name).disk.setModel(changes)
  }

  /** Slows down one direction of a link, compared with the option `network`. An empty shape restores it. */
  shapeLink(from: string, to: string, { bytesPerSecond, delayMs = 0 }: LinkShape): void {
    const model = delayedBy(this.#options.network ?? {}, delayMs)
    this.network.setModel(bytesPerSecond === undefined ? model : { ...model, bytesPerSecond }, from, to)
  }

  /** Sets the duration of each turn on a machine, until its next start. 0 is the default. */
  slow(name: string, turnMs: number): void {
    const { process } = this.#machine(name)
    if (process !== null) process.turnUs = Math.ceil(turnMs * 1000)
  }

  /** Runs `task` outside of all machines at a time of the run, or now if that has passed. */
  at(atMs: number, task: () => void): void {
    this.#loop.at(this.#outsideProcess, Math.ceil(atMs * 1000), task)
  }

  /** Resolves when `ms` of virtual time have passed. For code outside of all machines, while time advances. */
  sleep(ms: number): Promise<void> {
    return new Promise((resolve) => this.at(this.nowMs + ms, resolve))
  }

  /** Advances time to `untilMs`, or until `isOver` returns true or a violation is found. */
  async run(untilMs: number, isOver: () => boolean = () => false): Promise<void> {
    const advancing = this.#fallbackClock.yieldToTest()
    if (advancing !== null) await advancing
    await this.#run(untilMs, isOver)
  }

  async #run(untilMs: number, isOver: () => boolean): Promise<void> {
    const { violations } = this
    const before = violations.length
    await this.#loop.run(Math.ceil(untilMs * 1000), () => violations.length > before || isOver())
  }

  /** Advances time by `ms`. @throws {ViolationError} */
  async advance(ms: number): Promise<void> {
    await this.#findings.check(() => this.run(this.nowMs + ms))
  }

  /**
   * Advances time until `work` has settled, and returns its result.
   *
   * @throws {NotInTimeError} when that takes longer than `withinMs`, default 60,000; {@link ViolationError}; the error
   *   of `work`
   */
  async during<T>(work: Promise<T>, withinMs: number = WITHIN_MS): Promise<T> {
    let settled = false
    const settle = (): void => {
      settled = true
    }
    work.then(settle, settle)
    await this.until('the work did not finish', () => settled, withinMs)
    return work
  }

  /**
   * Advances time until a condition holds.
   *
   * @param what describes the failure for the error: `no leader`
   * @throws {NotInTimeError} when that takes longer than `withinMs`, default 60,000; {@link ViolationError}
   */
  async until(what: string, holds: () => boolean, withinMs: number = WITHIN_MS): Promise<void> {
    let isOver = false
    await this.#findings.check(() =>
      this.run(this.nowMs + withinMs, () => {
        isOver = holds()
        return isOver
      }),
    )
    if (!isOver && !holds()) throw new NotInTimeError(what, withinMs)
  }

  /**
   * Sends requests at a fixed rate, like users who do not wait for one another. Advances time until all have an outcome, but at
   * most a minute beyond the load's end.
   *
   * @throws {UnknownOptionError | InvalidOptionError | ViolationError}
   */
  async offer(load: Load): Promise<LoadReport> {
    const loop = new OpenLoop(load, { now: () => this.#loop.turnNowUs / 1000, at: (atMs, task) => this.at(atMs, task) })
    await this.#findings.check(() => this.run(loop.endMs, () => loop.isCutShort))
    await this.#findings.check(() => this.run(loop.endMs + DRAIN_MS, () => loop.pending === 0))
    return loop.report()
  }

  #finishing<T>(what: string, step: Promise<T>): Promise<T> {
    return this.#fallbackClock.finishing(step, async (isOver) => {
      await this.#findings.check(() => this.#run(this.nowMs + WITHIN_MS, isOver))
      if (!isOver()) throw new NotInTimeError(what, WITHIN_MS)
    })
  }

  #machine(name: string): Machine {
    const machine = this.#machines.get(name)
    if (machine === undefined) {
      throw new NoNodeError(`there is no machine ${name}; the machines are ${[...this.#machines.keys()].join(', ')}`)
    }
    return machine
  }

  #newNetwork(): SimulatedNetwork {
    const { network, messageFaults, observe } = this.#options
    return simulatedNetwork({
      random: this.random.stream('net'),
      clock: { now: () => this.#loop.turnNowUs / 1000, wall: () => this.nowMs },
      observe: (event) => {
        this.trace.network(this.#loop.nowUs, event)
        observe?.(event)
      },
      ...(network === undefined ? {} : { model: network }),
      ...(messageFaults === undefined ? {} : { faults: messageFaults }),
    })
  }

  #newServices(): RunServices {
    const caller = (): Process => this.#loop.current ?? this.#outsideProcess
    return {
      random: this.random.stream('crypto'),
      clock: { now: () => caller().clock.now(), wall: () => caller().clock.wall() },
      after: (delayMs, task) => {
        const process = caller()
        this.#loop.at(process, this.#loop.turnNowUs + process.clock.worldUs(Math.ceil(delayMs * 1000)), task)
      },
      waitFor: (work) => this.#loop.waitFor(work),
    }
  }

  #newDisk(name: string, isClient: boolean): SimulatedDisk {
    const { disk: model, atlas } = this.#options
    return new SimulatedDisk({
      node: name,
      random: this.random.stream(`disk:${name}`),
      observe: (event) => this.trace.disk(this.#loop.nowUs, name, event),
      ...(model === undefined ? {} : { model }),
      ...(atlas === undefined || isClient ? {} : { atlas }),
    })
  }

  #others(name: string): readonly string[] {
    const others = [...this.#machines.values()].filter((other) => other.name !== name && !other.isClient)
    return others.filter((other) => !this.#retired.has(other.name)).map((other) => addressOf(other.name))
  }

  #outsideObject<T extends object>(make: (clock: Clock) => T): T {
    const existing = this.#outsideObjects.get(make)
    if (existing !== undefined) return existing as T
    const made = make({ now: () => this.nowMs, wall: () => this.#outsideProcess.clock.wall() })
    this.#outsideObjects.set(make, made)
    return made
  }

  #onAmbientCall(error: AmbientCallError): void {
    const { current } = this.#loop
    // Ending the process is allowed. It ends the simulated process that made the call.
    if (ENDS.has(error.call) && current !== null && !current.isOutside) {
      this.#machine(current.name).exit(current, `${error.call} at ${error.site}`)
      return
    }
    this.#findings.ambient(error, current)
  }
}
