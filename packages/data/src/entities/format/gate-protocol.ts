/** The messages between a client and the gateway of its server. */
import type { Protocol, Ref } from '@troupe/core'
import { type Cursor, type PackedShown, type Seen, unpackCursor } from './following.ts'

/** The messages by which clients reach entities through a node. */
export interface EntityGate {
  request: (request: PackedClientRequest) => unknown
  /** A request with an id. */
  requestOnce: (request: PackedClientRequest) => unknown
  /** Pushes values to the inbox, and answers when the client must ask again. */
  follow: (request: PackedFollow) => null
}

/** The actor of a client that receives the values of one subscription. */
export interface ClientInbox {
  push: (shown: PackedShown) => void
  /** Answers when the consumer has taken all earlier values. */
  drain: () => void
}

/** A message of a client to an entity. */
export interface ClientRequest {
  readonly key: string
  readonly name: string
  readonly payload: unknown
  readonly id?: string | undefined
}

/** Only `requestOnce` has an id. */
export type PackedClientRequest = readonly [key: string, name: string, payload: unknown, id?: string]

export type PackedFollow = readonly [
  key: string,
  name: string,
  payload: unknown,
  seen: Seen | null,
  inbox: Ref<ClientInbox>,
  number: number,
  isStream: boolean,
]

/** A subscription that a client asks for. */
export interface Follow {
  readonly key: string
  readonly name: string
  readonly payload: unknown
  readonly cursor: Cursor | null
  readonly inbox: Ref<ClientInbox>
  /** Identifies the subscription among those of the client. */
  readonly number: number
  readonly isStream: boolean
}

export function gateOf(type: string): Protocol<EntityGate> {
  return { id: `entities/${type}/gate` }
}

export function packClientRequest(key: string, name: string, payload: unknown, id?: string): PackedClientRequest {
  return id === undefined ? [key, name, payload] : [key, name, payload, id]
}

/** Also reads the start of a `follow`. A client is not trusted, so any field may be missing or malformed. */
export function unpackClientRequest(packed: unknown): ClientRequest {
  const [key, name, payload, id] = Array.isArray(packed) ? packed : []
  return { key, name, payload, id }
}

/** Replaces the payload of a request or a `follow`, and keeps the rest. */
export function withPayload(packed: PackedClientRequest | PackedFollow, payload: unknown): readonly unknown[] {
  const [key, name, _payload, ...rest] = packed
  return [key, name, payload, ...rest]
}

/** @param seen the cursor as the server has sent it */
export function packFollow(follow: Omit<Follow, 'cursor'>, seen: Seen | null): PackedFollow {
  const { key, name, payload, inbox, number, isStream } = follow
  return [key, name, payload, seen, inbox, number, isStream]
}

/** A client is not trusted, so a malformed cursor counts as none. */
export function unpackFollow([key, name, payload, seen, inbox, number, isStream]: PackedFollow): Follow {
  const isPart = (part: unknown): boolean => part === null || (typeof part === 'string' && part.length <= 256)
  const isValid = Array.isArray(seen) && seen.length <= 4 && seen.every(isPart)
  return {
    key,
    name,
    payload,
    cursor: isValid ? unpackCursor(seen!) : null,
    inbox,
    number,
    isStream: isStream === true,
  }
}
