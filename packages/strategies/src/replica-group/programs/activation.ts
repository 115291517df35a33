/*
 * The step from format 1 of a replicated actor to format 2.
 *
 * Changes need equal states, and calls may have left different ones: by random ids, by other defaults, or because a snapshot has split an
 * object that was in two places. So the entry has the primary's state. If that is too large, it has the small fields, and each replica
 * makes of the others what a snapshot of format 1 would.
 */

import { copyOf } from '../state/copies.ts'
import { chunksOf, tokensOf, valueOfChunks, valueOfTokens } from '../state/graph.ts'
import type { Fields } from './behaviour.ts'
import type { Root } from './change-log.ts'
import type { CallSnapshot } from './program.ts'

export interface Activation {
  /** An object with all fields of the state, or some. */
  readonly chunks: readonly Uint8Array[]
  readonly isWhole: boolean
  readonly deleted: readonly string[]
}

/** The entry holds at most this many fields of a state that is too large. Each field gets an equal share of it. */
const MAX_FIELDS = 64

export function activationOf({ state, initial, deleted }: CallSnapshot, maxBytes: number): Activation {
  const whole = initial ?? chunksOf(state, { convert })
  if (sizeOf(whole) <= maxBytes / 2) return { chunks: whole, isWhole: true, deleted }
  const fields = Object.entries(initial === undefined ? state : {}).slice(0, MAX_FIELDS)
  const small = fields.filter(([, value]) => sizeOf(chunksOf(value, { convert })) <= maxBytes / 2 / MAX_FIELDS)
  return { chunks: chunksOf(Object.fromEntries(small), { convert }), isWhole: false, deleted }
}

/** @param own the state of this replica */
export function rootOf({ chunks, isWhole, deleted }: Activation, own: CallSnapshot): Root {
  const sent = valueOfChunks(chunks) as Fields
  return { state: isWhole ? sent : { ...restored(own), ...sent }, declared: new Set(deleted) }
}

function restored({ state, initial }: CallSnapshot): Fields {
  if (initial !== undefined) return valueOfChunks(initial) as Fields
  try {
    return valueOfTokens(tokensOf(copyOf(state), { convert })) as Fields
  } catch {
    // No snapshot could save this state, so none has split it.
    return valueOfTokens(tokensOf(state, { convert })) as Fields
  }
}

function sizeOf(chunks: readonly Uint8Array[]): number {
  return chunks.reduce((sum, { length }) => sum + length, 0)
}

/** An instance of a class keeps what a restart of 0.5.0 kept. A function made each snapshot fail, which was logged. */
function convert(value: unknown): unknown {
  if (typeof value !== 'object') return undefined
  try {
    return copyOf(value)
  } catch {
    return { ...value }
  }
}
