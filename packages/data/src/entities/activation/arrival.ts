/* The first step of a request in its entity. A request that has been handled gets its first outcome, and any other one is queued. */

import { InvalidOptionError } from '@troupe/core'
import { markReplied } from '@troupe/core/internal'
import { KeyReusedError } from '@troupe/strategies/internal'
import { plainId, scopedId } from '../format/callers.ts'
import { type Failure, failureOf, notKept, type Outcome } from '../format/outcome.ts'
import { type Mode, REMEMBERED_MS } from '../format/region-protocol.ts'
import { AUTOMATIC_PREFIX, areDifferent, RequestId } from '../format/request-ids.ts'
import { answerNow, answerWhenSaved } from './commit.ts'
import type { Request } from './request.ts'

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
  else if (id !== null) arriveWithId(request, id)
  else request.enqueue()
}

/** The outcome for an id has a row of its own. The request keeps its place in the mailbox while that row loads. */
function arriveWithId(request: Request, id: string): void {
  const { key, shard, type, mailbox, runner } = request.activation
  const { id: given, fingerprint } = request.sent.mode as Extract<Mode, { kind: 'ask' }>
  const running = mailbox.ids.get(id)
  if (running !== undefined) {
    const refusal = reuseOf(id, { name: running.name, fingerprint: running.id!.fingerprint }, request.name, fingerprint)
    if (refusal !== null) return void answerNow(request, refusal)
    running.duplicates ??= []
    running.duplicates.push(request)
    return
  }
  const requestId = new RequestId(key, id, fingerprint, given!.startsWith(AUTOMATIC_PREFIX))
  type.hasSeenAutomaticId ||= requestId.isAutomatic
  mailbox.ids.set(id, request)
  request.id = requestId
  request.idKeptUntilMs = type.clock.now() + REMEMBERED_MS
  shard.load({
    row: requestId.row,
    loaded: (stored) => {
      const first = requestId.loaded(stored, type.clock.wall())
      if (first !== null && !request.hasOutcome)
        answerWhenSaved(request, reuseOf(id, first, request.name, fingerprint) ?? first.outcome ?? notKept())
      runner.resume()
    },
  })
  request.enqueue()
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
  id: string,
  first: { readonly name: string; readonly fingerprint: string | undefined },
  name: string,
  fingerprint: string | undefined,
): Failure | null {
  if (first.name === name) return areDifferent(first.fingerprint, fingerprint) ? failureOf(new KeyReusedError()) : null
  const expected = `unique, but this id was already used for a "${first.name}" request`
  return failureOf(markReplied(new InvalidOptionError('ask', 'id', expected, plainId(id))))
}
