import { type ActorSystem, extension } from '@troupe/core'
import { onAbort } from '@troupe/core/internal/kernel'
import { internalsOf } from '@troupe/core/internal/operations'
import type { Entities } from '@troupe/data'
import { clusterRelease, type Permit } from '@troupe/data/internal'
import { each } from '../bulk.ts'
import type { WorkflowsView } from '../views.ts'
import type { RunMessages } from './messages.ts'
import type { Program } from './replay.ts'

/** The delay before a blocked run checks its code again doubles between these bounds. */
const MIN_RECHECK_MS = 1_000
const MAX_RECHECK_MS = 60_000
/** The minimum time between two such checks on a node. On an otherwise idle node, a check costs about 10 ms of CPU time. */
const RECHECK_GAP_MS = 1_000

/** A node's workflows by protocol id, and the number of runs that have started on it. */
const local = /* @__PURE__ */ extension('workflows', () => ({ hosts: new Map<string, RunHost>(), starts: 0 }))

export interface HostSettings extends Pick<Program, 'version' | 'code'> {
  /** The id of the protocol. */
  readonly id: string
  readonly startVersion: number
  readonly attributes: Readonly<Record<string, (input: never) => unknown>>
  readonly keepMs: number
  /** Whether a failed run stays, because the program has not chosen a `keepMs`. */
  readonly keepsFailed: boolean
  readonly concurrency: number
  readonly runConcurrency: number
  readonly groupConcurrency: number
  readonly deadlineMs: number
}

/** The parts that all runs of one workflow share on a node. */
export class RunHost {
  readonly system: ActorSystem
  /** Only a reload replaces them. */
  settings: HostSettings
  /** Changes whenever the code may have changed: with each process, and with each reload. */
  codeId: string
  /** The time of that change, in ms since 1970. */
  codeSinceMs: number
  /** The times at which members have come up since this node's start, by `uid`. `LostWaits` keeps them. */
  readonly joinedMs: Map<string, number> = new Map()
  /** Set once the entities exist, which is before any run starts. */
  runs!: Entities<RunMessages>
  readonly counts: { -readonly [K in keyof WorkflowsView]: number } = {
    started: 0,
    completed: 0,
    failed: 0,
    cancelled: 0,
    blocked: 0,
    steps: 0,
    failedAttempts: 0,
  }
  #freeSlots: number
  /** The attempts that wait for a slot, the oldest first. */
  readonly #waiting = new Set<() => void>()
  /** The time of the latest check that was scheduled, by the monotonic clock. */
  #lastRecheckMs = 0
  /** `again`: the pass over the blocked runs must be repeated when it ends. */
  #pass: 'idle' | 'running' | 'again' = 'idle'

  constructor(system: ActorSystem, settings: HostSettings) {
    this.system = system
    this.settings = settings
    this.codeId = system.uid
    this.codeSinceMs = system.clock.wall()
    this.#freeSlots = settings.concurrency
    system.extension(local).hosts.set(settings.id, this)
  }

  /** Whether no node of 0.2.0 can get a run or a semaphore of this workflow. */
  get isClusterUpdated(): boolean {
    return this.system.extension(clusterRelease).allows('run-slots', this.runs.name)
  }

  reload(changes: Partial<HostSettings>): void {
    this.settings = { ...this.settings, ...changes }
    this.codeId = this.newUid()
    this.codeSinceMs = this.system.clock.wall()
  }

  /** Unique among all runs of the cluster. */
  newUid(): string {
    return this.system.uid + (this.system.extension(local).starts++).toString(36)
  }

  hasWorkflow(id: string): boolean {
    return this.system.extension(local).hosts.has(id)
  }

  /** The other workflows of this node that have a `runConcurrency`. One whose options were refused has no `runs`. */
  get limitedOthers(): readonly RunHost[] {
    const others = [...this.system.extension(local).hosts.values()].filter((host) => host !== this)
    return others.filter(({ runs, settings }) => runs !== undefined && Number.isFinite(settings.runConcurrency))
  }

  // The limit on concurrent steps

  /** Takes a slot for an attempt, if one is free. */
  takeSlot(): boolean {
    if (this.#freeSlots === 0) return false
    this.#freeSlots--
    return true
  }

  /**
   * Waits without the job's permit, so that a stop or a move neither waits for the attempt nor lets it start.
   *
   * @returns true with a slot and the permit; false if one of the signals has aborted
   */
  async waitForSlot(permit: Permit, signals: readonly AbortSignal[]): Promise<boolean> {
    permit.release()
    while (this.takeSlot() || (await this.#nextSlot(signals))) {
      if (permit.acquire()) return true
      // Another shard may be able to use the slot.
      this.freeSlot()
      if (!(await this.#unlessAborted(signals, (retry) => permit.whenOpen(retry)))) break
    }
    return false
  }

  #nextSlot(signals: readonly AbortSignal[]): Promise<boolean> {
    return this.#unlessAborted(signals, (grant) => this.#waiting.add(grant))
  }

  /** @returns true when `subscribe` calls back; false if one of the signals aborts first */
  #unlessAborted(signals: readonly AbortSignal[], subscribe: (grant: () => void) => void): Promise<boolean> {
    return new Promise((resolve) => {
      const listeners: ((() => void) | null)[] = []
      const end = (isGranted: boolean): void => {
        this.#waiting.delete(grant)
        for (const remove of listeners) remove?.()
        resolve(isGranted)
      }
      const grant = (): void => end(true)
      subscribe(grant)
      for (const signal of signals) listeners.push(onAbort(signal, () => end(false)))
    })
  }

  freeSlot(): void {
    const [grant] = this.#waiting
    if (grant === undefined) this.#freeSlots++
    else grant()
  }

  /**
   * Starts a step. If the steps of this workflow keep the thread busy, they take turns with other work, and wait without their permits.
   *
   * @param permit null for an attempt that is aborted, and needs none
   * @returns null if the step has not got its permit back, and has not started
   */
  inTurn<T>(permit: Permit | null, start: () => Promise<T>): Promise<T | null> {
    return new Promise((resolve, reject) => {
      const task = (): Promise<void> | undefined =>
        permit?.acquire() === false ? void resolve(null) : start().then(resolve, reject)
      if (!internalsOf(this.system).runInTurn(`steps of ${this.settings.id}`, task)) permit?.release()
    })
  }

  // Blocked runs

  /** The delay before a blocked run checks its code again. Many blocked runs take turns, so their cost does not grow. */
  recheckDelayMs(blockedForMs: number): number {
    const nowMs = this.system.clock.now()
    this.#lastRecheckMs = Math.max(this.#lastRecheckMs, nowMs) + RECHECK_GAP_MS
    return Math.max(Math.min(MAX_RECHECK_MS, blockedForMs), MIN_RECHECK_MS, this.#lastRecheckMs - nowMs)
  }

  /** Called when a run continues that another process had blocked. The code may be fixed, so all blocked runs check it now. */
  recheckBlocked(): void {
    const isIdle = this.#pass === 'idle'
    this.#pass = isIdle ? 'running' : 'again'
    // A timer, so that the requests do not count as asks of the running entity.
    if (isIdle) this.system.after(0, () => void this.#passOverBlocked())
  }

  async #passOverBlocked(): Promise<void> {
    const { system, runs } = this
    const blocked = runs.list({ where: { status: 'blocked' } })
    await each(system, blocked, ({ key }) => runs.get(key).ask('$advance')).catch((error) =>
      system.log.debug(`cannot list the blocked runs of ${runs.name}, so each checks its code later`, error),
    )
    const isRepeated = this.#pass === 'again' && !system.stopped
    this.#pass = 'idle'
    if (isRepeated) this.recheckBlocked()
  }
}
