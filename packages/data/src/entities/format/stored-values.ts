/*
 * The stored form of a state, a row, an event and the payload of an alarm.
 *
 * A value is stored as a tree of CBOR, which 0.5.0 and the views of PostgreSQL read. Patches add what a tree lacks: an object in two places,
 * `-0`, a hole, a missing prototype. Each replaces one token of the tree's graph (see `flatten`). The root carries them as an extra first
 * field, with the key of its real first field. Other readers let the later field win, and so get the tree:
 *
 *     map(n + 1), with a head of 5 bytes | first key | patches | first key | first value | ...
 *
 * The tree has a copy in the second place of an object. With a cycle that is impossible, so it has `{}` in each second place. Such
 * patches have a tag that 0.5.0 refuses, because it would save the incomplete tree.
 *
 * A root without fields, such as an array, has no room for patches, and is copied like a message. A state is never such a root.
 */

import { ActorRef, FrameTooLargeError, NotSerializableError } from '@troupe/core/internal/kernel'
import { skipItem } from '@troupe/core/internal/network'
import {
  DICTIONARY,
  type Flattening,
  flatten,
  isBeyondTree,
  isRepeat,
  kindOf,
  OBJECT,
  tokensOf,
  valueOfTokens,
} from '@troupe/strategies/internal'
import type { EntityCodec } from './codec.ts'
import { type Survey, survey } from './storable.ts'
import { areEqual } from './values.ts'

type Patch = readonly [index: number, token: unknown]

const LONG_MAP = 0xba
const LONG_HEAD_BYTES = 5
/** The head of tag 28, "shareable". */
const INCOMPLETE_TREE = [0xd8, 28]

interface Owner {
  readonly codec: EntityCodec
  /** The values of workflows and queues are trees that Troupe has made. */
  readonly wrapsValues: boolean
}

/** @returns may be a view into a larger buffer @throws {NotSerializableError | FrameTooLargeError} */
export function encodeValue({ codec, wrapsValues }: Owner, value: unknown, surveyed?: Survey): Uint8Array {
  if (wrapsValues || (surveyed ?? survey(value)).isTree || !hasFields(value)) return codec.viewStored(value)
  const patches = codec.encodeStored(patchesOf(value))
  try {
    return withPatches(codec.viewStored(value), patches)
  } catch (error) {
    if (!(error instanceof NotSerializableError || error instanceof FrameTooLargeError)) throw error
    // Any cause but a repeated object fails again.
    return withPatches(codec.viewStored(withoutRepeats(value)), joined(INCOMPLETE_TREE, patches))
  }
}

export function decodeValue(codec: EntityCodec, bytes: Uint8Array): unknown {
  const parts = partsOf(bytes)
  if (parts === null) return codec.decode(bytes)
  return patched(codec.decode(treeOf(bytes)), new Map(codec.decode(parts.patches) as Patch[]))
}

/** The encoded tree of a stored value, for readers that need no identity of objects. */
export function treeOf(bytes: Uint8Array): Uint8Array {
  const parts = partsOf(bytes)
  return parts === null ? bytes : joined(longHead(countOf(bytes) - 1), parts.fields)
}

export function hasPatches(bytes: Uint8Array): boolean {
  return partsOf(bytes) !== null
}

/** A deep copy with the same shared objects. @throws {NotSerializableError} */
export function copyOfValue<T>(value: T): T {
  const { isTree, objects } = survey(value)
  if (isTree && objects.length === 1 && kindOf(value) === OBJECT) return { ...value }
  const refs: object[] = []
  return valueOfTokens(tokensOf(value, keeping(refs)), refs) as T
}

function hasFields(value: unknown): value is object {
  const kind = kindOf(value)
  return (kind === OBJECT || kind === DICTIONARY) && Object.keys(value as object).length > 0
}

// Patches

/** Leaves the refs of a value as they are. @param externals gets them */
function keeping(externals: object[], replace?: (object: object) => object | undefined): Flattening {
  return {
    keepsHoles: true,
    externalOf(object) {
      const external = object instanceof ActorRef ? object : replace?.(object)
      return external === undefined ? undefined : externals.push(external) - 1
    },
  }
}

function patchesOf(value: object): Patch[] {
  const patches: Patch[] = []
  for (const [index, token] of tokensOf(value, keeping([])).entries())
    if (isBeyondTree(token)) patches.push([index, token])
  return patches
}

function withoutRepeats(value: object): unknown {
  const seen = new Set<object>()
  const externals: object[] = []
  const how = keeping(externals, (object) => (seen.has(object) ? {} : void seen.add(object)))
  return valueOfTokens(tokensOf(value, how), externals)
}

function patched(tree: unknown, patches: ReadonlyMap<number, unknown>): unknown {
  const tokens: unknown[] = []
  const externals: object[] = []
  // The copy in the second place of an object has no tokens in the graph.
  const how = keeping(externals, (object) => (isRepeat(patches.get(tokens.length)) ? object : undefined))
  flatten(tree, (token) => void tokens.push(patches.get(tokens.length) ?? token), how)
  return valueOfTokens(tokens, externals)
}

// Bytes

/** @param tree a map with at least one field */
function withPatches(tree: Uint8Array, patches: Uint8Array): Uint8Array {
  const fields = tree.subarray(1 + lengthBytesOf(tree))
  const firstKey = fields.subarray(0, skipItem(fields, 0, 0))
  return joined(longHead(countOf(tree) + 1), firstKey, patches, fields)
}

/** @returns null for a value without patches */
function partsOf(bytes: Uint8Array): { readonly patches: Uint8Array; readonly fields: Uint8Array } | null {
  if (bytes[0] !== LONG_MAP) return null
  const firstKey = bytes.subarray(LONG_HEAD_BYTES, skipItem(bytes, LONG_HEAD_BYTES, 0))
  const afterKey = LONG_HEAD_BYTES + firstKey.length
  const isTagged = INCOMPLETE_TREE.every((byte, i) => bytes[afterKey + i] === byte)
  const start = isTagged ? afterKey + INCOMPLETE_TREE.length : afterKey
  const end = skipItem(bytes, start, 0)
  if (!areEqual(firstKey, bytes.subarray(end, end + firstKey.length))) return null
  return { patches: bytes.subarray(start, end), fields: bytes.subarray(end) }
}

/** The size of the length that follows the first byte of a map. */
function lengthBytesOf(map: Uint8Array): number {
  const info = map[0]! & 31
  return info < 24 ? 0 : 1 << (info - 24)
}

function countOf(map: Uint8Array): number {
  const length = map.subarray(1, 1 + lengthBytesOf(map))
  return length.length === 0 ? map[0]! & 31 : length.reduce((count, byte) => 256 * count + byte, 0)
}

function longHead(count: number): readonly number[] {
  return [LONG_MAP, count >>> 24, (count >>> 16) & 255, (count >>> 8) & 255, count & 255]
}

function joined(...parts: readonly ArrayLike<number>[]): Uint8Array {
  const bytes = new Uint8Array(parts.reduce((sum, { length }) => sum + length, 0))
  let at = 0
  for (const part of parts) {
    bytes.set(part, at)
    at += part.length
  }
  return bytes
}
