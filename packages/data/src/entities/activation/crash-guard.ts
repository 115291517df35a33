import type { Cancellable } from '@troupe/core'
import { slotOf } from '@troupe/strategies/internal'
import type { SuspectView } from '../../shards/views.ts'
import { type Crashes, crashed, FORGET_MS, holdMs, isLastChance, isSuspect } from '../crashes/poison.ts'
import { type Restart, restartScheduler } from '../crashes/restart-scheduler.ts'
import type { Alarm, CrashRecord } from '../format/alarm.ts'
import type { SurvivalReport, Survivor } from '../format/region-protocol.ts'
import type { Receipt } from '../turn/turn.ts'
import type { Activation } from './activation.ts'
import type { Disposition } from './mailbox.ts'

const NO_CRASHES: CrashRecord = { count: 0, alone: 0, blocks: 0, phase: 'idle', untilMs: 0, title: null }
/** The record of a message whose sender has lost its data is dropped after this time. */
const KEPT_MS = 24 * 3_600_000
/** A job is held back once its process was blocked more often, because it may be the cause. */
const FREE_BLOCKS = 2
/** A claim guards this many redelivered messages of an entity: a sender has no more in flight. */
const REDELIVERIES = 256
/** No slot of an alarm starts like this. */
const MESSAGE = '\0'

/** A message that the next process would run again after a crash. */
export interface Guarded {
  readonly receipt: Receipt
  readonly role: 'alarm' | 'job' | 'message'
  /** Names it in reports. */
  readonly title: string
  /** Whether an earlier claim may have run it, without a trace in the row. */
  readonly mayHaveRun: boolean
  /** @returns whether it has ended with a failure, because it has no attempts left */
  giveUpIfPoison(record: CrashRecord): boolean
}

/** Decides whether a message runs now. Most entities need no guard for that. */
export function admitGuarded(activation: Activation, message: Guarded): Disposition {
  return activation.guard !== null || message.mayHaveRun ? guardOf(activation).admit(message) : 'run'
}

export function guardOf(activation: Activation): CrashGuard {
  activation.guard ??= new CrashGuard(activation)
  return activation.guard
}

/** Identifies a message for the guard; null if no later process would run it again. */
export function crashKeyOf(receipt: Receipt | null): string | null {
  if (receipt?.kind === 'alarm') return slotOf(receipt.alarm)
  if (receipt?.kind !== 'delivery') return null
  if (receipt.call !== null) return MESSAGE + receipt.call.token
  if (receipt.source === null) return null
  const { type, stamp } = receipt.source
  return `${MESSAGE}${type}/${stamp.fence}.${stamp.shard}.${stamp.number}`
}

/** An alarm, job or message that has been due on this node. */
interface Watch {
  readonly title: string
  /** `judging`: the delay is over, and the next `admit` decides whether to give up. A survival report has had time to arrive by then. */
  phase: 'held' | 'judging' | 'saving' | 'started'
  timer: Cancellable | null
  restart: Restart | null
}

/**
 * Counts the crashes that interrupt the jobs, alarms and durable messages of one entity, and applies the policy of the `RestartScheduler`.
 *
 * A first attempt costs no write. The row shows that a job is running, and an alarm or a message gets a record only if an earlier claim
 * may have tried it. A load counts all that was running as crashed. If the process has survived, it then reports that for its jobs.
 */
export class CrashGuard {
  readonly #activation: Activation
  /** Both by the slot of an alarm, or by the key of a message. */
  readonly #records: Map<string, CrashRecord>
  readonly #watches = new Map<string, Watch>()
  /** The callbacks that wait until the end of an isolated run is saved. */
  readonly #unsaved = new Map<() => void, Survivor>()
  /** Null until the claim has ended. Then it resolves when the next owner has the survival report. */
  #reported: Promise<void> | null = null
  #redeliveries = 0

  constructor(activation: Activation) {
    const { row } = activation
    row.crashes ??= new Map()
    this.#activation = activation
    this.#records = row.crashes
  }

  /** Called when the row is loaded. */
  countInterrupted(): void {
    const { row, type } = this.#activation
    const wallMs = type.clock.wall()
    const slots = new Set(row.alarms.map(slotOf))
    for (const alarm of row.alarms)
      if (alarm.isRunning && !this.#records.has(slotOf(alarm)))
        this.#records.set(slotOf(alarm), { ...NO_CRASHES, phase: 'shared' })
    for (const [key, record] of this.#records) {
      if (record.phase !== 'idle') {
        const next = { ...record, ...crashed(record, record.phase === 'alone'), phase: 'idle' as const }
        this.#records.set(key, { ...next, untilMs: Math.ceil(wallMs + delayOf(next)) })
      }
      const isStale = key.startsWith(MESSAGE) ? this.#records.get(key)!.untilMs + KEPT_MS < wallMs : !slots.has(key)
      if (isStale) this.#records.delete(key)
    }
  }

  /** Decides whether a due alarm or a durable message runs now. */
  admit(message: Guarded): Disposition {
    const { type } = this.#activation
    const key = crashKeyOf(message.receipt)
    if (key === null) return 'run'
    const watch = this.#watches.get(key)
    if (watch?.phase === 'judging') {
      if (message.giveUpIfPoison(this.#records.get(key)!)) return 'skip'
      this.#enter(key, watch)
    }
    if (watch !== undefined) return watch.phase === 'started' ? 'run' : 'wait'
    if (!this.#records.has(key)) {
      if (!message.mayHaveRun) return 'run'
      if (message.role === 'message' && ++this.#redeliveries > REDELIVERIES) return 'run'
      this.#records.set(key, { ...NO_CRASHES, untilMs: Math.ceil(type.clock.wall()) })
    }
    if (message.role === 'job' && !type.startsJobs) return 'wait'
    this.#hold(key, message.title, true)
    return 'wait'
  }

  #hold(key: string, title: string, warns: boolean): void {
    const { shard, type, path } = this.#activation
    const record = this.#records.get(key)!
    const watch: Watch = { title, phase: 'held', timer: null, restart: null }
    this.#watches.set(key, watch)
    const judge = (): void => {
      watch.phase = 'judging'
      this.#activation.runner.resume()
    }
    // The clock may have been set back.
    const delayMs = Math.ceil(Math.min(delayOf(record), record.untilMs - type.clock.wall()))
    watch.timer = shard.after(Math.max(0, delayMs), judge)
    if (delayMs <= 0 || !warns) return
    // A blocked process reports its survival only later, so the latest crashes may still turn out to be blocks.
    const cause = isSuspect(record)
      ? `its process crashed or was blocked in its last ${record.count} runs; fix or cancel it`
      : `its process was blocked ${record.blocks} times; move blocking code to a queue or a worker thread`
    type.warn(`${record.title ?? title} of ${path} is held back for ${delayMs} ms: ${cause}`, `held ${title}`)
  }

  #enter(key: string, watch: Watch): void {
    const record = this.#records.get(key)!
    if (record.count === 0) return void this.#start(key, watch, false)
    watch.phase = 'held'
    watch.restart = {
      crashes: record.count,
      isSuspect: isSuspect(record),
      isLastChance: isLastChance(record),
      start: (isAlone) => this.#start(key, watch, isAlone),
      share: (saved) => this.#share({ slot: key, alone: record.alone }, watch, saved),
    }
    this.#activation.type.system.extension(restartScheduler).enter(watch.restart)
  }

  #start(key: string, watch: Watch, isAlone: boolean): void {
    const activation = this.#activation
    watch.phase = 'saving'
    this.#save(key, { phase: isAlone ? 'alone' : 'shared' }, () => {
      if (this.#watches.get(key) !== watch) return
      watch.phase = 'started'
      watch.timer = activation.shard.after(FORGET_MS, () => {
        this.#leave(watch)
        this.#save(key, { ...NO_CRASHES, phase: 'shared' })
      })
      activation.runner.resume()
    })
  }

  #share(survivor: Survivor, watch: Watch, saved: () => void): void {
    if (this.#reported !== null) return void this.#reported.then(saved)
    const done = (): void => {
      this.#unsaved.delete(saved)
      saved()
    }
    this.#unsaved.set(saved, survivor)
    if (watch.restart === null) this.#activation.gate.release(done)
    else this.#save(survivor.slot, { phase: 'shared' }, done)
  }

  #save(key: string, changes: Partial<CrashRecord>, saved: () => void = () => {}): void {
    this.#records.set(key, { ...(this.#records.get(key) ?? NO_CRASHES), ...changes })
    this.#activation.gate.saveAgain()
    this.#activation.gate.release(saved)
  }

  /** Null unless the `RestartScheduler` has started that job. */
  restartOf(slot: string): Restart | null {
    return this.#watches.get(slot)?.restart ?? null
  }

  /** Saves the name of a running job for reports. @returns null if no crash has interrupted it */
  namer(slot: string): ((title: string) => Promise<Crashes>) | null {
    const record = this.#records.get(slot)
    if (record === undefined || record.count + record.blocks === 0) return null
    return (title) =>
      new Promise((resolve) => {
        const current = this.#records.get(slot)
        if (current === undefined || current.title === title) resolve(current ?? NO_CRASHES)
        else this.#save(slot, { title }, () => resolve(current))
      })
  }

  /** Takes back the one crash that a load has counted for each survivor. Real crashes may have followed before its report arrives. */
  discountCrashes({ survivors, wasBlocked }: SurvivalReport): void {
    for (const { slot: key, alone } of survivors) {
      const record = this.#records.get(key)
      if (record === undefined || record.count === 0) continue
      const blocks = record.blocks + (wasBlocked ? 1 : 0)
      this.#save(key, { count: record.count - 1, alone: Math.min(alone, record.alone), blocks })
      const watch = this.#watches.get(key)
      if (watch?.phase !== 'held') continue
      this.#unwatch(key)
      this.#hold(key, watch.title, false)
    }
  }

  /** Saves that a job is not running, because its node stops. @param hasRun whether it has run without a crash */
  suspend(slot: string, hasRun: boolean): void {
    this.#unwatch(slot)
    if (hasRun || this.#records.get(slot)?.phase !== 'idle') this.#save(slot, hasRun ? NO_CRASHES : { phase: 'idle' })
  }

  /** Drops the records of the alarms that a turn has ended or replaced. */
  alarmsChanged(before: readonly Alarm[], after: readonly Alarm[]): void {
    if (this.#records.size === 0) return
    const current = new Map(after.map((alarm) => [slotOf(alarm), alarm]))
    for (const old of before) {
      const alarm = current.get(slotOf(old))
      const isSame = alarm?.payload === old.payload && alarm.atMs === old.atMs && alarm.failures === old.failures
      if (!isSame) this.#drop(slotOf(old))
    }
  }

  /** Called when a handler has ended without a crash, or a message needs none. */
  survived(key: string | null): void {
    if (key !== null && this.#drop(key)) this.#activation.gate.saveAgain()
  }

  #drop(key: string): boolean {
    if (!this.#records.delete(key)) return false
    this.#unwatch(key)
    this.#activation.runner.resume()
    return true
  }

  #unwatch(key: string): void {
    const watch = this.#watches.get(key)
    if (watch === undefined) return
    watch.timer?.cancel()
    this.#leave(watch)
    this.#watches.delete(key)
  }

  #leave(watch: Watch): void {
    const { restart } = watch
    watch.restart = null
    if (restart !== null) this.#activation.type.system.extension(restartScheduler).leave(restart)
  }

  /** The work that may be saved as running. */
  *survivors(): Generator<Survivor> {
    yield* this.#unsaved.values()
    for (const key of this.#watches.keys()) {
      const { alone, phase } = this.#records.get(key)!
      if (phase !== 'idle') yield { slot: key, alone }
    }
  }

  /** Called when the claim has ended. @param reported resolves when the next owner has the report of the survivors */
  end(reported: Promise<void>): void {
    this.#reported = reported
    for (const saved of this.#unsaved.keys()) void reported.then(saved)
    for (const watch of this.#watches.values()) {
      if (watch.restart !== null) this.#activation.type.system.extension(restartScheduler).abandon(watch.restart)
      watch.timer?.cancel()
    }
    this.#watches.clear()
  }

  *suspects(): Generator<SuspectView> {
    for (const [key, watch] of this.#watches) {
      const record = this.#records.get(key)!
      if (!isSuspect(record)) continue
      const { count, title, phase } = record
      yield { name: `${title ?? watch.title} of ${this.#activation.path}`, crashes: count, isRunning: phase !== 'idle' }
    }
  }
}

function delayOf({ count, blocks }: CrashRecord): number {
  return holdMs(count + Math.max(0, blocks - FREE_BLOCKS))
}
