/** A message from `ctx.tell` to an entity: in the sender's outbox, on the wire, and in the receiver's inbox. */
import type { Caller } from '@troupe/core'
import { DataCodec } from '@troupe/core/internal/network'
import { bytesOfChange } from '../../shards/shards.ts'
import { plainName } from './callers.ts'
import type { EntityCodec } from './codec.ts'
import { OUTBOX } from './row-keys.ts'
import { decodeValue } from './stored-values.ts'

/** A message as its receiver has it. */
export interface EncodedMessage {
  /** The result of `storedName`. */
  readonly name: string
  /** The encoded result of `packPayload`. */
  readonly payload: Uint8Array
  /** Set when it is stashed or becomes a dead letter, and so loses its source. See `Repeatable`. */
  identity?: string | null
}

export interface DurableMessage extends EncodedMessage {
  /** The type and the key of the receiver. */
  readonly type: string
  readonly key: string
  /** Not stored. */
  readonly trace: Uint8Array | undefined
}

/** The position of a message among all that an entity ever saves in its outbox. */
export interface Stamp {
  readonly fence: number
  readonly shard: number
  readonly number: number
}

/** The origin of a message. All messages of the span `from`..`to` to the same receiver arrive in the order of their stamps. */
export interface Source {
  readonly type: string
  /** Stamps restart with each new storage of the type, for example after a restart without a disk. */
  readonly storage: string
  readonly from: string
  readonly to: string | null
  /** The key of the sender. */
  readonly key: string
  readonly stamp: Stamp
  /** Whether an earlier claim saved the message, perhaps with another program. */
  readonly isInherited: boolean
  /** That of a dead letter that is sent again. */
  readonly identity?: string | null | undefined
}

export type PackedStamp = readonly [fence: number, shard: number, number: number]

export type PackedSource = readonly [
  type: string,
  storage: string,
  from: string,
  to: string | null,
  key: string,
  stamp: PackedStamp,
  isInherited: boolean,
  identity?: string,
]

type OutboxRow = readonly [
  version: 1,
  stamp: PackedStamp,
  type: string,
  key: string,
  name: string,
  payload: Uint8Array,
  identity?: string,
]

const dataCodec = /* @__PURE__ */ new DataCodec()

export function compareStamps(a: Stamp, b: Stamp): number {
  return a.fence - b.fence || a.shard - b.shard || a.number - b.number
}

export function packStamp({ fence, shard, number }: Stamp): PackedStamp {
  return [fence, shard, number]
}

export function unpackStamp([fence, shard, number]: PackedStamp): Stamp {
  return { fence, shard, number }
}

export function packSource({ type, storage, from, to, key, stamp, isInherited, identity }: Source): PackedSource {
  const packed = [type, storage, from, to, key, packStamp(stamp), isInherited] as const
  return identity ? [...packed, identity] : packed
}

export function unpackSource([type, storage, from, to, key, stamp, isInherited, identity]: PackedSource): Source {
  return { type, storage, from, to, key, stamp: unpackStamp(stamp), isInherited, identity }
}

export function encodeOutboxRow(stamp: Stamp, { type, key, name, payload, identity }: DurableMessage): Uint8Array {
  const fields = [1, packStamp(stamp), type, key, name, payload] as const
  const row: OutboxRow = identity ? [...fields, identity] : fields
  return dataCodec.encode(row).slice()
}

export function decodeOutboxRow(value: Uint8Array): { readonly stamp: Stamp; readonly message: DurableMessage } {
  const [_version, stamp, type, key, name, payload, identity] = dataCodec.decode(value) as OutboxRow
  return {
    stamp: unpackStamp(stamp),
    message: { type, key, name, payload, trace: undefined, ...(identity && { identity }) },
  }
}

/** The maximum size of a message in a write and in the outbox. */
export function bytesOfMessage(sender: string, { type, key, name, payload, identity }: DurableMessage): number {
  return bytesOfChange(
    OUTBOX + sender,
    52 + (identity?.length ?? 0) + type.length + 3 * (key.length + name.length) + payload.length,
  )
}

/** The value to encode for a message that may be sent in the name of a caller. */
export function packPayload(payload: unknown, caller: Caller | null): unknown {
  return caller === null ? payload : [caller, payload]
}

export function hasCaller({ name }: EncodedMessage): boolean {
  return plainName(name) !== name
}

export function decodePayload(
  message: EncodedMessage,
  codec: EntityCodec,
): { readonly caller: Caller | null; readonly payload: unknown } {
  const stored = decodeValue(codec, message.payload)
  if (!hasCaller(message)) return { caller: null, payload: stored }
  const [caller, payload] = stored as readonly [Caller, unknown]
  return { caller, payload }
}
