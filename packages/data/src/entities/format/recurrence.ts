/*
 * A recurring alarm gets its next time from the clock, so a clock that is ahead puts it far into the future. Its row in the alarm
 * index therefore has the time at which it was set, which gives such an alarm away later. Release 0.2.0 ignores that value.
 */
import type { Alarm } from './alarm.ts'
import type { EntityCodec } from './codec.ts'
import { treeOf } from './stored-values.ts'

/** The payload of an alarm that its handler sets again for each multiple of an interval. */
export interface Interval {
  readonly $everyMs: number
}

/** A smaller error of the clock only delays an alarm. To move it back would repeat times that have just fired. */
export const MAX_AHEAD_MS: number = 5 * 60_000
/** Only a short payload with this character can be an `Interval`, so others are not decoded. */
const DOLLAR = 0x24
const INTERVAL_BYTES = 32

/** @returns null unless the payload is an `Interval` */
export function intervalOf({ payload }: Alarm, codec: EntityCodec): number | null {
  if (payload.length > INTERVAL_BYTES || !payload.includes(DOLLAR)) return null
  return (codec.decode(treeOf(payload)) as Partial<Interval> | null | undefined)?.$everyMs ?? null
}

export function isRecurring(alarm: Alarm, codec: EntityCodec): boolean {
  return alarm.repetition !== null || intervalOf(alarm, codec) !== null
}

/** The value of an index row. */
export function stampOf(wallMs: number): Uint8Array {
  const stamp = new Uint8Array(8)
  new DataView(stamp.buffer).setFloat64(0, wallMs)
  return stamp
}

/** @param stamp empty for an entity without recurring alarms */
export function wasSetAhead(stamp: Uint8Array, wallMs: number): boolean {
  return stamp.length > 0 && new DataView(stamp.buffer, stamp.byteOffset).getFloat64(0) > wallMs + MAX_AHEAD_MS
}
