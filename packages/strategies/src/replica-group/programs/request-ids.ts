// The outcomes of the asks with an `id`. They are part of the tracked state of a replicated actor.
import { asDeclined } from '@troupe/core/internal/kernel'
import { errorOf, type Failure, failureOf } from '../../consensus/raft/failure.ts'
import { ValueHash } from '../comparison/value-hash.ts'
import { KeyReusedError } from '../errors.ts'
import { codec } from '../state/copies.ts'
import type { Answer, Message } from './behaviour.ts'

/** Wraps a message with an id. A primary that logs calls lacks this handler, so it refuses the write instead of ignoring the id. */
export const WITH_ID = '$withId'

export type Identified = readonly [id: string, message: Message]

/** The ids of some hours. They expire together, which costs one change. */
export interface Generation {
  readonly sinceMs: number
  /** Each is a `Kept` in base64, because a string takes the least memory. */
  readonly outcomes: Map<string, string>
}

type Kept = readonly [fingerprint: number, result: unknown, failure?: Failure]

const HOUR_MS = 3_600_000
const KEPT_MS = 24 * HOUR_MS
const GENERATION_MS = 4 * HOUR_MS

/** Calls `handle`, unless a request with this id has an outcome. Call it within a write. */
export function answerOnce(
  root: { requests?: Generation[] },
  [id, message]: Identified,
  nowMs: number,
  handle: () => Answer,
): Answer {
  root.requests ??= []
  const generations = root.requests
  const fingerprint = new ValueHash(Number.POSITIVE_INFINITY).of(message)
  const first = generations.find(({ outcomes }) => outcomes.has(id))?.outcomes.get(id)
  if (first !== undefined) return repeated(codec.decode(Uint8Array.fromBase64(first)) as Kept, fingerprint)

  const answer = handle()
  const kept: Kept =
    'result' in answer ? [fingerprint, answer.result] : [fingerprint, undefined, failureOf(answer.refusal)]
  if ((generations.at(-1)?.sinceMs ?? Number.NEGATIVE_INFINITY) + GENERATION_MS <= nowMs)
    generations.push({ sinceMs: nowMs, outcomes: new Map() })
  generations.at(-1)!.outcomes.set(id, codec.encode(kept).toBase64())
  return answer
}

/** Call it within each write. */
export function expireIds(generations: Generation[], nowMs: number): void {
  while (generations.length > 0 && generations[0]!.sinceMs + GENERATION_MS + KEPT_MS <= nowMs) generations.shift()
}

function repeated([first, result, failure]: Kept, fingerprint: number): Answer {
  if (first !== fingerprint) return { refusal: asDeclined(new KeyReusedError('id')) }
  return failure === undefined ? { result } : { refusal: errorOf(failure) }
}
