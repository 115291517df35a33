import { EventQueue } from './event-queue.ts'
import type { Host } from './host.ts'
import { FIRST, LAST, type Process, Task } from './process.ts'
import { LivelockError, MachineStalledError, RunLimitError, SimulationRunningError } from './simulation-error.ts'
import { withinTime } from './time-limit.ts'
import type { Trace } from './trace.ts'
import { LIVELOCK } from './violation.ts'

/**
 * Maximum time between two turns of the host's event loop, in ms of real time. It needs them for progress, timeouts and
 * Ctrl-C. Each burst starts and joins a thread for its time limit, which takes a millisecond on a busy machine.
 */
const HOST_TURN_MS = 50
/** Maximum number of steps between two checks of the host's clock. */
const MAX_STEPS_PER_CHECK = 64
/** If the steps between two checks take longer than this, in ms, the clock is checked after each step. */
const HEAVY_MS = 1
/** Default limit of a turn, in ms of CPU time. A loop in the user's code cannot be counted, so only its time reveals it. */
const TURN_LIMIT_MS = 10_000
/** A turn can only be cut off by real time. It counts as endless if it has used this share of the limit as CPU time. */
const ENOUGH_CPU = 0.8
/** A turn that uses less than this share, at the same instant of two runs, is blocked by its own code. */
const BLOCKED_CPU = 0.02
/** Maximum number of turns at one instant. More count as a livelock. */
const MAX_TURNS_AT_ONCE = 1_000_000
/** Number of turns at one instant after which each is checked for a livelock. */
const CHECK_EACH_TURN_AFTER = 1_000

/** Time limits, in ms. */
export interface TimeLimits {
  /** Limit for the CPU time of a turn, which is then cut off. Default 10,000. */
  readonly turnLimitMs?: number
  /** Limit for the real time of the whole run, which is then abandoned. Default: none. */
  readonly runLimitMs?: number
}

/** Marks the options of a run that is repeated if the machine stalls. Other runs throw a `MachineStalledError` then. */
export const REPEAT: unique symbol = Symbol('repeat')

interface Repeat {
  /** The real time that a burst gets for each ms of its limit. */
  readonly slowdown: number
  /** The virtual time at which the previous run was cut off; null in the first run. */
  readonly stalledAtMs: number | null
  /** Called if the run ends with a livelock that a stall may have caused. */
  onStall(error: MachineStalledError): void
}

export interface Stalls {
  readonly [REPEAT]?: Repeat | undefined
}

/** Called for each uncaught error, with the process whose turn it was. */
export type OnFault = (error: unknown, what: string, process: Process | null) => void

/**
 * Runs the turns of all processes in the order of virtual time, on one stack. After each turn it runs all promise jobs,
 * then deferred tasks; only then may time advance. Nothing else influences the order.
 */
export class EventLoop {
  /** Virtual time in whole µs since the start of the run. */
  nowUs = 0
  /** The process that has the current turn. */
  current: Process | null = null
  readonly queue: EventQueue<Task> = new EventQueue()
  readonly #trace: Trace
  readonly #onFault: OnFault
  readonly #host: Host
  /** Tasks for the end of the current turn. Each is preceded by its process. */
  #deferred: (Process | (() => void))[] = []
  #deferredAt = 0
  #turnsAtOnce = 0
  /** The real time and the CPU time at the second check of an instant, in ms, and that instant. */
  #instantStart: { readonly realMs: number; readonly cpuMs: number } | null = null
  #instantUs = -1
  #stepsPerCheck = 1
  #isRunning = false
  /** Number of unsettled promises of {@link waitFor}. */
  #awaited = 0
  readonly #turnLimitMs: number
  readonly #repeat: Repeat | undefined
  readonly #runLimitMs: number
  /** Time at which the limit is reached, on the host's clock. */
  readonly #endMs: number

  /**
   * @param onFault called for each uncaught exception and unhandled rejection
   * @param host interface to the process that runs the simulation
   */
  constructor(trace: Trace, onFault: OnFault, host: Host, limits: TimeLimits & Stalls = {}) {
    this.#repeat = limits[REPEAT]
    this.#trace = trace
    this.#onFault = onFault
    this.#host = host
    const { turnLimitMs = TURN_LIMIT_MS, runLimitMs = Number.POSITIVE_INFINITY } = limits
    this.#turnLimitMs = turnLimitMs
    this.#runLimitMs = runLimitMs
    this.#endMs = host.nowMs() + runLimitMs
  }

  get isRunning(): boolean {
    return this.#isRunning
  }

  /** The time that the current turn has reached with its work, in µs. Its timers and frames count from there. */
  get turnNowUs(): number {
    return this.current === null ? this.nowUs : this.current.clock.cpu.nowUs
  }

  /** Spends CPU time of `process`. It has the turn from here on, even if a promise of another process has called it. */
  compute(process: Process, us: number): void {
    if (this.#isRunning) this.current = process
    process.clock.cpu.spend(us)
  }

  /** Schedules a turn of `process` at `atUs`, or now if that time has passed. */
  at(process: Process, atUs: number, run: () => void): Task {
    if (this.#host.isBetweenBursts) this.#intruded(process)
    const task = new Task(process, this.queue, run)
    if (process.isAlive) this.queue.add(task, Math.max(atUs, this.nowUs), process.nextTie())
    return task
  }

  /** Schedules a turn of `process` at the current instant, after all others of that instant. */
  last(process: Process, run: () => void): void {
    if (this.#host.isBetweenBursts) this.#intruded(process)
    if (process.isAlive) this.queue.add(new Task(process, this.queue, run, LAST), this.nowUs, LAST)
  }

  /** Runs `run` at the end of the current turn, at the same instant. */
  defer(process: Process, run: () => void): void {
    if (this.#host.isBetweenBursts) this.#intruded(process)
    this.#deferred.push(process, run)
  }

  /** Runs no further turn until `work` of the host has settled, so its real duration has no effect on the run. */
  waitFor(work: Promise<unknown>): void {
    const settled = (): void => void this.#awaited--
    this.#awaited++
    work.then(settled, settled)
  }

  /** Ends a pause. Overdue tasks run now, in order. */
  resume(process: Process): void {
    process.isPaused = false
    for (const task of process.backlog) this.queue.add(task, this.nowUs, task.lateTie)
    process.backlog.length = 0
  }

  /**
   * Advances time to `untilUs`, or until `isOver` returns true, which is called before each turn.
   *
   * @throws {SimulationRunningError} when it is already running; {@link RunLimitError}
   */
  async run(untilUs: number, isOver: () => boolean): Promise<void> {
    if (this.#isRunning) throw new SimulationRunningError()
    this.#isRunning = true
    this.#instantStart = null
    this.#trace.mark()
    try {
      await this.#host.hold(
        (error, what) => this.#onFault(error, what, this.current),
        () => this.#tryBurst(untilUs, isOver),
      )
    } finally {
      this.#isRunning = false
      this.current = null
    }
  }

  /** Runs a burst, and cuts it off if it does not end. */
  #tryBurst(untilUs: number, isOver: () => boolean): boolean {
    if (this.#host.nowMs() > this.#endMs) throw new RunLimitError(this.#runLimitMs)
    try {
      const startCpuMs = this.#host.cpuMs()
      const waitMs = (this.#repeat?.slowdown ?? 1) * this.#turnLimitMs
      const interrupted = (): Error => this.#cutOff(waitMs, this.#host.cpuMs() - startCpuMs)
      return withinTime(waitMs, interrupted, () => this.#burst(untilUs, isOver))
    } catch (error) {
      if (!(error instanceof LivelockError)) throw error
      // Undo the hash of this instant, as the progress until the cut depends on the speed of the machine.
      this.#trace.rewind()
      this.#onFault(error, LIVELOCK, this.current)
      return isOver()
    }
  }

  /**
   * Runs turns until the host needs one. Begins and ends without pending promise jobs.
   *
   * @returns whether the run is over
   */
  #burst(untilUs: number, isOver: () => boolean): boolean {
    const host = this.#host
    let checkedMs = host.nowMs()
    const endMs = checkedMs + Math.min(HOST_TURN_MS, this.#turnLimitMs / 10)
    for (let steps = 1; ; steps++) {
      if (this.#awaited > 0) return false
      if (this.#deferredAt < this.#deferred.length) this.#runDeferred()
      else if (isOver()) return true
      else if (this.queue.nextTime > untilUs) {
        this.nowUs = Math.max(this.nowUs, untilUs)
        return true
      } else this.#runNext()
      if (!host.drainJobs()) return false
      if (steps < this.#stepsPerCheck) continue
      const nowMs = host.nowMs()
      this.#stepsPerCheck = nowMs - checkedMs > HEAVY_MS ? 1 : Math.min(2 * this.#stepsPerCheck, MAX_STEPS_PER_CHECK)
      this.#countTime(nowMs)
      if (nowMs > endMs) return false
      checkedMs = nowMs
      steps = 0
    }
  }

  /**
   * Reports a callback of the host that has entered a process between two bursts. Calls from outside of all machines
   * are allowed.
   */
  #intruded(process: Process): void {
    if (process.isOutside) return
    this.current = process
    this.#host.intruded()
  }

  #runNext(): void {
    const atUs = this.queue.nextTime
    const task = this.queue.take()!
    const { process } = task
    if (atUs > this.nowUs) {
      this.nowUs = atUs
      this.#turnsAtOnce = 0
      this.#trace.mark()
    } else this.#countTurn(process)
    if (!process.isAlive) return
    if (process.isPaused) {
      process.backlog.push(task)
      return
    }
    // A link schedules its next frame from the end of the work so far. A turn that follows all input must not pass that frame.
    if (process.clock.cpu.isBusy || (task.lateTie === LAST && process.clock.cpu.freeAtUs > atUs)) {
      this.queue.add(task, process.clock.cpu.freeAtUs, task.lateTie)
      return
    }
    if (process.turnUs > 0) {
      if (process.busyUntilUs > atUs) {
        this.queue.add(task, process.busyUntilUs, FIRST)
        return
      }
      process.busyUntilUs = atUs + process.turnUs
    }
    this.#trace.turn(atUs, process.number)
    this.#call(process, task)
  }

  /** Limits the CPU time of one instant. Many long turns would otherwise take minutes without advancing virtual time. */
  #countTime(realMs: number): void {
    if (this.nowUs !== this.#instantUs) {
      this.#instantUs = this.nowUs
      this.#instantStart = null
      return
    }
    this.#instantStart ??= { realMs, cpuMs: this.#host.cpuMs() }
    // The CPU time may include that of other threads.
    if (realMs - this.#instantStart.realMs <= this.#turnLimitMs) return
    if (this.#host.cpuMs() - this.#instantStart.cpuMs <= this.#turnLimitMs) return
    this.#instantStart = null
    throw this.#tooLong('the turns at one virtual instant')
  }

  /** Blames the program or the machine for a burst that was cut off. */
  #cutOff(waitedMs: number, cpuMs: number): Error {
    const share = cpuMs / this.#turnLimitMs
    if (share >= ENOUGH_CPU) return this.#tooLong('a turn')
    const atMs = this.nowUs / 1_000
    const stall = new MachineStalledError(waitedMs, cpuMs, atMs)
    if (this.#repeat === undefined) return stall
    const isBlocked = share <= BLOCKED_CPU && atMs === this.#repeat.stalledAtMs
    if (!isBlocked) this.#repeat.onStall(stall)
    const last = this.current?.clock.watch.last ?? null
    return new LivelockError(`a turn did not finish within ${waitedMs} ms of real time`, last, this.#turnLimitMs)
  }

  #tooLong(what: string): LivelockError {
    const limitMs = this.#turnLimitMs
    const last = this.current?.clock.watch.last ?? null
    return new LivelockError(`${what} did not finish within ${limitMs} ms of CPU time`, last, limitMs)
  }

  #countTurn(process: Process): void {
    if (++this.#turnsAtOnce <= MAX_TURNS_AT_ONCE) return
    this.#turnsAtOnce = 0
    this.current = process
    const what = `${MAX_TURNS_AT_ONCE.toLocaleString('en')} turns ran at one instant`
    throw new LivelockError(what, process.clock.watch.last)
  }

  #runDeferred(): void {
    const process = this.#deferred[this.#deferredAt++] as Process
    const run = this.#deferred[this.#deferredAt++] as () => void
    if (this.#deferredAt === this.#deferred.length) {
      this.#deferred.length = 0
      this.#deferredAt = 0
    }
    this.#countTurn(process)
    if (!process.isAlive) return
    if (process.isPaused) process.backlog.push(new Task(process, this.queue, run))
    else this.#call(process, { run })
  }

  #call(process: Process, task: { run(): void }): void {
    this.current = process
    process.clock.watch.begin(this.#turnsAtOnce > CHECK_EACH_TURN_AFTER)
    try {
      task.run()
    } catch (error) {
      // Its deferred tasks may not end either, so end the burst.
      if (error instanceof LivelockError) throw error
      this.#onFault(error, 'uncaught-exception', process)
    }
    process.clock.watch.beginJobs()
  }
}
