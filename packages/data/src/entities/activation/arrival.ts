/* The first step of a request in its entity. A request that has been handled gets its first outcome, and any other one is queued. */

import { InvalidOptionError } from '@troupe/core'
import { markReplied } from '@troupe/core/internal/kernel'
import { DataCodec } from '@troupe/core/internal/network'
import { KeyReusedError, ValueHash } from '@troupe/strategies/internal'
import { plainId, scopedId } from '../format/callers.ts'
import { type Failure, failureOf, notKept, type Outcome } from '../format/outcome.ts'
import { type Mode, REMEMBERED_MS } from '../format/region-protocol.ts'
import { areDifferent, isDerived, RequestId } from '../format/request-ids.ts'
import { isFailure, Turn } from '../turn/turn.ts'
import type { Activation } from './activation.ts'
import { answerNow, answerWhenSaved, startCommit } from './commit.ts'
import type { Inbound } from './inbound.ts'
import type { Request } from './request.ts'

const refsAsData = /* @__PURE__ */ new DataCodec((ref) => ref)

/** @param refusal the failure of admission control in the shard */
export function arrive(request: Request, refusal: Failure | null): void {
  const { activation } = request
  const { isRepeated, mode, caller } = request.sent
  const id = mode.kind === 'ask' && mode.id !== null ? scopedId(mode.id, caller) : null
  const { loading } = activation
  // These requests must be checked against the row first. The mailbox keeps all others in order.
  if (loading !== null && (isRepeated || id !== null || refusal !== null || loading.hasTasks))
    return void loading.afterLoad(() => arrive(request, refusal))
  // An earlier attempt may have been committed here, or by a node that died before it answered.
  const first = isRepeated ? activation.row.requests?.outcomeOf(request.sender, request.number) : undefined
  if (first !== undefined) answerWhenSaved(request, first ?? notKept())
  else if (refusal !== null) request.refuse(refusal)
  // A query has no stored outcome to look up.
  else if (id !== null && !(isDerived(id) && activation.runner.isQuery(request.name))) arriveWithId(request, id)
  else request.enqueue()
}

/** The outcome for an id has a row of its own. The request keeps its place in the mailbox while that row loads. */
function arriveWithId(request: Request, id: string): void {
  const { key, shard, type, mailbox, runner } = request.activation
  const { fingerprint } = request.sent.mode as Extract<Mode, { kind: 'ask' }>
  const requestId = new RequestId(key, id, fingerprint, digestOfPayload(request))
  const running = mailbox.ids.get(id)
  if (running !== undefined) {
    const refusal = reuseOf({ ...running.id!, name: running.name }, request.name, requestId)
    if (refusal !== null) return void answerNow(request, refusal)
    running.duplicates ??= []
    running.duplicates.push(request)
    return
  }
  type.hasSeenAutomaticId ||= requestId.isAutomatic
  mailbox.ids.set(id, request)
  request.id = requestId
  if (!requestId.isDerived) request.idKeptUntilMs = type.clock.now() + REMEMBERED_MS
  shard.load({
    row: requestId.row,
    loaded: (stored) => {
      const first = requestId.loaded(stored, type.clock.wall())
      if (first !== null && !request.hasOutcome) {
        // An entry of 0.5.0 has no digest, and may have a passing failure.
        if (requestId.isDerived && first.digest !== undefined) renew(request.activation, requestId)
        answerWhenSaved(request, reuseOf(first, request.name, requestId) ?? repeated(first.outcome))
      }
      runner.resume()
    },
  })
  request.enqueue()
}

/** A stored `unknown` is final. With a reason such as `stopped`, a client would resend its request until the timeout. */
function repeated(outcome: Outcome | null): Outcome {
  if (outcome === null) return notKept()
  const isUnknown = isFailure(outcome) && outcome.outcome === 'unknown'
  return isUnknown ? { ...outcome, reason: notKept().reason } : outcome
}

/** A handler that keeps failing may repeat its ask for days. */
function renew(activation: Activation, id: RequestId): void {
  const turn = new Turn<Inbound>()
  turn.change(id.renewal(activation.type.clock.latestWall()))
  startCommit(activation, turn)
}

/** The hash is that of the payload as another node would get it, because the retry may come from there. */
function digestOfPayload(request: Request): number | undefined {
  const { type } = request.activation
  // Workflows and queues compare the user's part of a payload themselves.
  if (!type.runsUsersHandlers) return undefined
  try {
    const sent = refsAsData.decode(type.codec.view(request.payload(), request.name))
    return new ValueHash(Number.POSITIVE_INFINITY).of(sent)
  } catch {
    // A lone node also takes payloads that have no encoding.
    return undefined
  }
}

/** Frees the id of a request that is answered, and gives its duplicates the same outcome. */
export function answerDuplicates(request: Request, id: string, outcome: Outcome | null): void {
  request.activation.mailbox.ids.delete(id)
  // Without an outcome, the duplicates have arrived after the earlier callers had given up.
  for (const duplicate of request.duplicates?.splice(0) ?? [])
    if (outcome === null) arriveWithId(duplicate, id)
    else answerNow(duplicate, outcome)
}

/** @returns null if a request repeats the first one with its id */
function reuseOf(
  first: Pick<RequestId, 'fingerprint' | 'digest'> & { readonly name: string },
  name: string,
  { id, fingerprint, digest }: RequestId,
): Failure | null {
  if (first.name !== name) {
    const expected = `unique, but this id was already used for a "${first.name}" request`
    return failureOf(markReplied(new InvalidOptionError('ask', 'id', expected, plainId(id))))
  }
  if (!areDifferent(first.fingerprint, fingerprint) && !areDifferent(first.digest, digest)) return null
  return failureOf(new KeyReusedError(isDerived(id) ? 'ask' : fingerprint ? 'Idempotency-Key' : 'id'))
}
