/** A durable message, an alarm or a job that has ended without being handled. It has a row of its own, from which it can be sent again. */
import { DataCodec } from '@troupe/core/internal/network'
import type { Change } from '../../rows/operations.ts'
import { type Alarm, type PackedAlarm, packAlarm, unpackAlarm } from './alarm.ts'
import { plainName } from './callers.ts'
import type { DurableMessage } from './durable-message.ts'
import { deadLetterRow } from './row-keys.ts'

/**
 * - `refused`: its handler has called `ctx.replyError`.
 * - `discarded`: an operator has given it up.
 * - `failed`: it has used up its `attempts`, has crashed its process too often, or cannot have a handler.
 */
export type DeadReason = 'refused' | 'discarded' | 'failed'

export type DeadWork = { readonly message: DurableMessage } | { readonly alarm: Alarm }

export interface DeadLetter {
  readonly work: DeadWork
  readonly reason: DeadReason
  readonly error: string
  /** By the wall clock. */
  readonly atMs: number
}

type PackedWork =
  | readonly [kind: 'message', type: string, key: string, name: string, payload: Uint8Array, identity: string | null]
  | readonly [kind: 'alarm', alarm: PackedAlarm]

type PackedLetter = readonly [version: 1, work: PackedWork, reason: DeadReason, error: string, atMs: number]

/** A program may refuse messages in its normal course, so those must not fill the disk. */
const REFUSED_KEPT_MS = 14 * 24 * 3_600_000

const codec = /* @__PURE__ */ new DataCodec()

/** @param key the entity whose shard stores it @param number orders the dead letters of that entity */
export function changeOfLetter(key: string, number: number, { work, reason, error, atMs }: DeadLetter): Change {
  const packed: PackedLetter = [1, packWork(work), reason, error, atMs]
  const change = { key: deadLetterRow(key, number, reason === 'refused'), value: codec.encode(packed).slice() }
  return reason === 'refused' ? { ...change, expiresAtMs: atMs + REFUSED_KEPT_MS } : change
}

export function decodeLetter(value: Uint8Array): DeadLetter {
  const [_version, work, reason, error, atMs] = codec.decode(value) as PackedLetter
  return { work: unpackWork(work), reason, error, atMs }
}

export function nameOfWork(work: DeadWork): string {
  return 'alarm' in work ? work.alarm.name : plainName(work.message.name)
}

function packWork(work: DeadWork): PackedWork {
  if ('alarm' in work) return ['alarm', packAlarm(work.alarm)]
  const { type, key, name, payload, identity = null } = work.message
  return ['message', type, key, name, payload, identity]
}

function unpackWork(packed: PackedWork): DeadWork {
  if (packed[0] === 'alarm') return { alarm: unpackAlarm(packed[1]) }
  const [_kind, type, key, name, payload, identity] = packed
  return { message: { type, key, name, payload, identity, trace: undefined } }
}
