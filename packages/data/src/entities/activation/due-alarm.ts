import { backoffMs, toError } from '@troupe/core/internal/kernel'
import { DEFAULT_RETRY, type GivenUp, slotOf, timeAfter } from '@troupe/strategies/internal'
import { poisonError } from '../crashes/poison.ts'
import { type Alarm, type CrashRecord, isPlain } from '../format/alarm.ts'
import type { Failure } from '../format/outcome.ts'
import { decodeValue, encodeValue } from '../format/stored-values.ts'
import { errorTextOf } from '../shard/dead-letters.ts'
import type { Waiting } from '../shard/waiting-work.ts'
import { addsData } from '../turn/limits.ts'
import { nextOccurrence } from '../turn/schedule.ts'
import { type AlarmReceipt, type Result, Turn } from '../turn/turn.ts'
import type { Activation } from './activation.ts'
import { answerWhenSaved, startCommit } from './commit.ts'
import { admitGuarded, type Guarded } from './crash-guard.ts'
import type { FailureCause, Recovery } from './failures.ts'
import { Inbound } from './inbound.ts'
import { type Disposition, skip } from './mailbox.ts'

/** An alarm that is due, or a job that must start. */
export class DueAlarm extends Inbound implements AlarmReceipt, Guarded {
  readonly kind = 'alarm'
  readonly slot: string
  /** The alarm in that slot when the message was last admitted. */
  alarm: Alarm
  /** `refused`: a full store has discarded its turn. `waiting`: a timer checks for room again. */
  #room: 'assumed' | 'refused' | 'waiting' = 'assumed'

  constructor(activation: Activation, alarm: Alarm) {
    super(activation, alarm.name, `alarm/${slotOf(alarm)}`)
    this.slot = slotOf(alarm)
    this.alarm = alarm
  }

  override admit(): Disposition {
    const { row, type } = this.activation
    // The alarm may have been changed meanwhile.
    const alarm = row.alarms.find((one) => slotOf(one) === this.slot)
    if (alarm === undefined || !(alarm.isRunning || alarm.atMs <= type.clock.wall())) return skip(this, null)
    this.alarm = alarm
    return this.#waitsForRoom() ? 'wait' : admitGuarded(this.activation, this)
  }

  /** An alarm that adds data, and repeats or sets another alarm, could fill the store without end. Other alarms always run. */
  override growthRefusal(turn: Turn): Error | null {
    const { row, type } = this.activation
    const refusal = type.shards.growthRefusal?.() ?? null
    if (refusal === null || !addsData(row, turn)) return null
    const setsAlarm = [...(turn.alarms?.values() ?? [])].some((alarm) => alarm !== null)
    if (!setsAlarm && this.alarm.repetition === null) return null
    this.#room = 'refused'
    return refusal
  }

  /** The handler of a refused alarm is not called again until the store has room. */
  #waitsForRoom(): boolean {
    const { activation } = this
    if (this.#room !== 'refused') return this.#room === 'waiting'
    const isFull = activation.type.shards.growthRefusal?.() != null
    this.#room = isFull ? 'waiting' : 'assumed'
    if (!isFull) return false
    activation.shard.after(DEFAULT_RETRY.minMs, () => {
      this.#room = 'refused'
      activation.runner.resume()
    })
    return true
  }

  override payload(): unknown {
    return decodeValue(this.activation.type.codec, this.alarm.payload)
  }

  override get receipt(): AlarmReceipt {
    return this
  }

  override get identity(): string {
    return this.alarm.mark ?? `${this.slot}/${this.alarm.atMs}`
  }

  override get waitingId(): string {
    return this.slot
  }

  override get waiting(): Omit<Waiting, 'error'> {
    return { kind: this.role, name: this.name, sinceMs: this.alarm.atMs }
  }

  override get mayBeParked(): boolean {
    return true
  }

  /** A repeating alarm ends too, or each of its times would wait again. */
  override discard({ reason, cause }: Failure): void {
    const { activation, name, alarm } = this
    const { type, shard, key, path } = activation
    // Report before the save, so that a crash repeats the report instead of losing it.
    type.system.log.warn(`the ${this.title} of ${path} is a dead letter: ${cause.message}`)
    const why = reason === 'unhandled' ? reason : 'rejected'
    type.carrier.deadLetter({ reason: why, target: path, message: name, payload: this.payload() })
    const turn = new Turn<Inbound>()
    turn.setAlarm(this.slot, null)
    turn.change(shard.deadLetters.changeOf(key, { alarm }, 'discarded', cause))
    startCommit(activation, turn)
    answerWhenSaved(this, null)
  }

  /** The failures of an alarm without options are not saved. */
  override recover(failure: Failure, cause: FailureCause): Recovery {
    if (cause === 'no-handler' || cause === 'unusable-handler') return 'await-handler'
    const isSaved =
      cause === 'threw' && !isPlain(this.alarm) && commitFailure(this.activation, this.alarm, failure.cause)
    return isSaved ? 'drop' : { retryMs: DEFAULT_RETRY.minMs }
  }

  override applied(result: Result): void {
    this.endWaiting()
    warnOfRejection(this.activation, this.name, result)
  }

  override decided(): void {
    this.activation.alarms.fired(this.slot)
  }

  // Crashes

  get role(): 'job' | 'alarm' {
    return this.alarm.isRunning ? 'job' : 'alarm'
  }

  get title(): string {
    const { name, id } = this.alarm
    return `${this.role} "${name}"${id === null ? '' : ` with id "${id}"`}`
  }

  get mayHaveRun(): boolean {
    return this.failures === 0 && !this.alarm.isRunning && this.alarm.atMs <= this.activation.shard.claimedAtMs
  }

  giveUpIfPoison(record: CrashRecord): boolean {
    const { alarm } = this
    const { attempts } = alarm.retry ?? DEFAULT_RETRY
    const error = poisonError(record, attempts - alarm.failures)
    if (error === null || !commitFailure(this.activation, { ...alarm, failures: attempts - 1 }, error)) return false
    answerWhenSaved(this, null)
    return true
  }
}

/** Nobody waits for the outcome of an alarm or a job. */
export function warnOfRejection({ type, path }: Activation, name: string, result: Result): void {
  if (typeof result === 'string' || result instanceof Uint8Array) return
  const why = `it called ctx.replyError instead of throwing: ${result.cause.message}`
  type.warn(`handler "${name}" of ${path} will not be retried, because ${why}`, `rejected ${name}`)
}

/** Saves the failure of a turn that was discarded. @returns false if that exceeds a limit; the attempt then does not count */
export function commitFailure(activation: Activation, alarm: Alarm, error: Error): boolean {
  try {
    const turn = new Turn<Inbound>()
    addFailure(turn, activation, alarm, error)
    startCommit(activation, turn)
    return true
  } catch (cause) {
    const line = `cannot record that handler "${alarm.name}" of ${activation.path} failed: ${toError(cause).message}`
    activation.type.warn(line, 'unsaved failure')
    return false
  }
}

/** Adds the failure of an attempt to a turn: the time of the next attempt, or else the message that reports the end. */
export function addFailure(turn: Turn, { type, shard, key, path }: Activation, alarm: Alarm, error: Error): void {
  const { codec, clock } = type
  const { name, id } = alarm
  const { attempts, minMs, maxMs, onGiveUp } = alarm.retry ?? DEFAULT_RETRY
  const failures = alarm.failures + 1
  const text = errorTextOf(error)
  const subject = `handler "${name}" of ${path}${id === null ? '' : ` for id "${id}"`}`
  if (failures < attempts) {
    const delayMs = backoffMs(minMs, maxMs, failures - 1)
    turn.setAlarm(slotOf(alarm), { ...alarm, atMs: timeAfter(clock.latestWall(), delayMs), failures, isRunning: false })
    type.warn(`${subject} failed (attempt ${failures}); retrying in ${delayMs} ms: ${text}`, `attempt ${name}`, error)
    return
  }
  turn.setAlarm(slotOf(alarm), nextOccurrence(alarm, clock.wall()))
  const payload = decodeValue(codec, alarm.payload)
  const line = `${subject} failed (attempt ${failures}); giving up: ${text}`
  if (onGiveUp === null) {
    // Report before the save, so that a crash repeats the report instead of losing it.
    type.system.log.warn(line, error)
    type.carrier.deadLetter({ reason: 'rejected', target: path, message: name, payload })
    turn.change(shard.deadLetters.changeOf(key, { alarm: { ...alarm, repetition: null } }, 'failed', error))
    return
  }
  type.warn(line, `given up ${name}`, error)
  const givenUp: GivenUp = { name, id, payload, error: text }
  turn.send({ type: type.name, key, name: onGiveUp, payload: encodeValue(type, givenUp).slice(), trace: undefined })
}
