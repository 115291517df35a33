/*
 * Replaces one entity with its content from a backup, while it serves. Its rows are first staged under a new generation, which no
 * reader sees. One turn then replaces all the rest, and makes that generation the current one. After an interruption the entity is
 * unchanged, and a sweep deletes the staged rows.
 *
 * The deduplication records and the outbox are not replaced, so no request or message is handled twice.
 */

import type { Cancellable } from '@troupe/core'
import { slotOf } from '@troupe/strategies/internal'
import { sweepRows } from '../activation/clean-up.ts'
import { startCommit } from '../activation/commit.ts'
import { Inbound } from '../activation/inbound.ts'
import type { Handler } from '../api/handlers.ts'
import { unpackAlarm } from '../format/alarm.ts'
import { placed } from '../format/placed-keys.ts'
import { MovedError } from '../format/region-protocol.ts'
import type { EntityContent, RestoreStep } from '../format/restore-protocol.ts'
import { generationRows } from '../format/row-keys.ts'
import { Collections, RowChanges } from '../row/collections.ts'
import type { Runner } from '../runner/runner.ts'
import { Turn } from '../turn/turn.ts'

/** An attempt without a step for this long is given up. Its sender may be reading a large backup. */
const IDLE_MS = 30 * 60_000
/** A running handler is interrupted after this time. */
const HANDLER_MS = 5_000
const POLL_MS = 100

interface Staging {
  readonly attempt: string
  readonly generation: string
  timer: Cancellable | null
}

const stagings = /* @__PURE__ */ new WeakMap<Runner, Staging>()

/** Resolves when the step is saved, and never settles if the claim ends first. Rejects if the step has had no effect. */
export async function takeRestoreStep(runner: Runner, step: RestoreStep): Promise<void> {
  const { activation } = runner
  activation.mailbox.opened()
  try {
    await new Promise<void>((resolve) => activation.whenLoaded(resolve))
    if (step.kind === 'begin') await begin(runner, step.attempt)
    else if (step.kind === 'stage') stage(runner, step.attempt, step.rows)
    else await betweenTurns(runner, () => replace(runner, step.attempt, step.content))
    await new Promise<void>((resolve) => activation.gate.release(resolve))
  } finally {
    activation.mailbox.closed()
  }
}

async function begin(runner: Runner, attempt: string): Promise<void> {
  const { row, shard } = runner.activation
  row.collections ??= new Collections()
  while (!row.collections.startStaging()) await new Promise<void>((resolve) => shard.after(POLL_MS, resolve))
  stagings.get(runner)?.timer?.cancel()
  stagings.set(runner, { attempt, generation: shard.nextGeneration(), timer: null })
  stagingOf(runner, attempt)
}

/** Also extends the time of the attempt. @throws {MovedError} */
function stagingOf(runner: Runner, attempt: string): Staging {
  const { shard } = runner.activation
  const staging = stagings.get(runner)
  if (staging?.attempt !== attempt || shard.isOver)
    throw new MovedError('the entity has moved, or another restore of it has started')
  staging.timer?.cancel()
  staging.timer = shard.after(IDLE_MS, () => endStaging(runner))
  return staging
}

function endStaging(runner: Runner): void {
  stagings.get(runner)?.timer?.cancel()
  stagings.delete(runner)
  runner.activation.row.collections!.endStaging()
  void sweepRows(runner.activation)
}

function stage(runner: Runner, attempt: string, rows: readonly (readonly [string, Uint8Array])[]): void {
  const { activation } = runner
  const { generation } = stagingOf(runner, attempt)
  const refusal = activation.type.shards.growthRefusal?.() ?? null
  if (refusal !== null) throw refusal
  const turn = new Turn<Inbound>()
  turn.rows = new RowChanges(generation)
  turn.rows.isStaged = true
  for (const [suffix, value] of rows) {
    const key = placed(generationRows(activation.key, generation) + suffix, activation.key)
    turn.rows.changes.set(key, { key, value })
  }
  startCommit(activation, turn)
}

function replace(runner: Runner, attempt: string, content: EntityContent): void {
  const { activation } = runner
  const turn = turnOf(content, stagingOf(runner, attempt).generation)
  runner.stop()
  try {
    activation.shard.evicted.takeDefaults(activation.key)
    startCommit(activation, turn)
    activation.type.system.log.info(`${activation.path} is restored from a backup`)
  } finally {
    endStaging(runner)
    runner.wake()
  }
}

function turnOf(content: EntityContent, generation: string): Turn<Inbound> {
  const { events, lastEvent, lastNumbers } = content
  const turn = new Turn<Inbound>()
  turn.replacement = { eventsBefore: lastEvent - events.length }
  turn.isStateChanged = true
  turn.state = content.state?.slice() ?? null
  turn.stateVersion = content.stateVersion
  turn.declared = content.declared
  turn.deleted = content.deleted
  turn.terms = content.terms
  turn.events = events.length === 0 ? null : [...events]
  turn.keptEvents = events.length
  // A job that was running is due again.
  for (const alarm of content.alarms.map(unpackAlarm))
    turn.setAlarm(slotOf(alarm), { ...alarm, payload: alarm.payload.slice(), isRunning: false })
  if (lastNumbers === null) return turn
  turn.rows = new RowChanges(generation)
  for (const [collection, number] of lastNumbers) turn.rows.lastNumbers.set(collection, number)
  return turn
}

/** Calls `work` once the running handler has ended, and before the next one starts. It also works if the setup fails. */
async function betweenTurns(runner: Runner, work: () => void): Promise<void> {
  if (runner.life?.phase !== 'running') return work()
  const pause = new Pause(runner)
  const timer = runner.activation.shard.after(HANDLER_MS, pause.reached.resolve)
  runner.enqueue(pause, true)
  try {
    await pause.reached.promise
    work()
  } finally {
    timer.cancel()
    pause.ended.resolve()
  }
}

/** A message whose turn does nothing, and lasts until `ended` is resolved. */
class Pause extends Inbound {
  readonly reached: PromiseWithResolvers<void> = Promise.withResolvers()
  readonly ended: PromiseWithResolvers<void> = Promise.withResolvers()

  constructor({ activation }: Runner) {
    super(activation, '$restore', '$restore')
  }

  override get ownHandler(): Handler {
    return () => {
      this.reached.resolve()
      return this.ended.promise
    }
  }
}
