/** Validates the alarms and jobs that an entity sets. */

import { InvalidOptionError } from '@troupe/core'
import { internalsOf } from '@troupe/core/internal/operations'
import {
  type AlarmTime,
  type AnyAlarmOptions,
  DEFAULT_RETRY,
  dueTime,
  type PendingAlarm,
  retryOf,
} from '@troupe/strategies/internal'
import type { Activation } from '../activation/activation.ts'
import { exposureOf } from '../api/exposure.ts'
import { handlerOf, roleOf } from '../api/handlers.ts'
import type { Alarm } from '../format/alarm.ts'
import type { EntityCodec } from '../format/codec.ts'
import { decodeValue, encodeValue } from '../format/stored-values.ts'
import type { AnyProtocol } from '../runner/life.ts'
import type { HostedType } from '../shard/hosted-type.ts'
import { encoded } from '../turn/limits.ts'

/** Validates the arguments of `ctx.alarm` or `ctx.job`. @throws {InvalidOptionError | UnknownOptionError | NotSerializableError} */
export function alarmOf(
  call: 'ctx.alarm' | 'ctx.job',
  { type, row, shard }: Activation,
  name: string,
  time: AlarmTime & AnyAlarmOptions,
  value: unknown,
): Alarm {
  const { atMs, repetition } = dueTime(time, type.clock)
  const { tracing } = internalsOf(type.system)
  // A job that starts itself again would never end its trace.
  const trace = call === 'ctx.job' ? tracing?.save(undefined, `${type.name} ${name}`) : undefined
  return {
    name,
    atMs,
    payload: encoded(row, `the alarm "${name}"`, () => encodeValue(type, value).slice()),
    repetition,
    id: time.id ?? null,
    retry: retryOf(call, time),
    failures: 0,
    isRunning: call === 'ctx.job',
    mark: call === 'ctx.alarm' && type.runsUsersHandlers ? shard.nextVersion() : undefined,
    ...(trace !== undefined && { trace }),
  }
}

/** Checks that the handlers of an alarm suit its options, and that clients cannot call them. @throws {InvalidOptionError} */
export function checkHandlers(type: HostedType, alarm: Alarm, handlers: object): void {
  const handler = handlerOf(handlers, alarm.name)
  const call = alarm.isRunning ? 'ctx.job' : 'ctx.alarm'
  const { onGiveUp, timeoutMs } = alarm.retry ?? DEFAULT_RETRY
  const isJob = handler !== undefined && roleOf(handler) === 'job'
  if (timeoutMs !== undefined && handler !== undefined && !isJob)
    throw new InvalidOptionError(call, 'timeoutMs', 'omitted unless the handler is declared with job(...)', timeoutMs)
  const giveUp = onGiveUp === null ? undefined : handlerOf(handlers, onGiveUp)
  if (giveUp !== undefined && roleOf(giveUp) === 'job')
    throw new InvalidOptionError(
      call,
      'onGiveUp',
      'the name of a handler that is not a job (the handler may start one)',
      onGiveUp,
    )
  for (const name of onGiveUp === null ? [alarm.name] : [alarm.name, onGiveUp]) {
    const exposure = exposureOf(type.system, type.name, name)
    if (exposure === 'listed')
      throw new InvalidOptionError(call, 'name', 'a message that "expose" does not list for clients', name)
    if (exposure === null || (isJob && name === alarm.name)) continue
    const wayOut = 'start its name with $, or list the allowed messages in entitiesOf'
    throw new InvalidOptionError(call, 'name', `a handler that clients cannot call (${wayOut})`, name)
  }
}

export function pendingOf(alarm: Alarm, codec: EntityCodec): PendingAlarm<AnyProtocol> {
  const { name, id, payload, atMs, repetition, failures, isRunning } = alarm
  return {
    name,
    id,
    payload: decodeValue(codec, payload),
    atMs,
    cron: repetition?.pattern ?? null,
    failures,
    isRunning,
  }
}
