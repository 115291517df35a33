// The errors with which a run is blocked. Each names its way out.

import type { Failure } from './attempt.ts'
import { type RunError, runError, thrownError, WorkflowError } from './errors.ts'
import type { Entry } from './history.ts'
import type { RunState } from './messages.ts'
import { type Call, describe, type Fault, type Replay } from './replay.ts'

/** The code of the cause of a step that keeps crashing its process. */
const CRASHED = 'CRASHED'
/** The first words of two errors. Saved blocks of all releases have them, and no other sign of their kind. */
const LACKS_CALL = 'the history has'
const LACKS_VERSION = 'it needs version'

/** The call or the version for which a blocked run waits. Null for other runs, and for those that are undoing or dead. */
export function missingCodeOf({ block, error, rewinding, version }: RunState): string | null {
  if (block == null || block.isDead === true || error !== null || rewinding !== undefined) return null
  if (block.error.message.startsWith(LACKS_VERSION)) return `version ${version}`
  return block.error.message.startsWith(LACKS_CALL) ? block.error.step : null
}

/** For an error that has ended the function. */
export function functionError(error: RunError, fault: Fault): RunError {
  const kind = error.cause === null || error.cause.name === 'Error' ? '' : `${error.cause.name}: `
  const isOfCall = fault === 'undeclared' && error.step !== null
  const codeFix = error.reason === 'limit' ? 'fix the code and retry the run' : 'deploy a fix or roll back'
  const fix = isOfCall ? `retry the run from "${error.step}"` : codeFix
  const onPurpose = fault === 'undeclared' && !isOfCall ? '; to fail a run on purpose, throw a FinalError' : ''
  const { message } = runError('blocked', `${kind}${error.message}; ${fix}, or cancel the run to undo it${onPurpose}`)
  return { ...error, reason: 'blocked', message }
}

/** For a step that has used up its attempts. */
export function stepError({ error, isPoison }: Failure): RunError {
  const fix = isPoison ? 'deploy a fix and retry the run' : 'deploy a fix, retry the run'
  const { message } = runError('blocked', `${error.message}; ${fix}, or cancel it to undo it`)
  const cause = isPoison && error.cause !== null ? { ...error.cause, code: CRASHED } : error.cause
  return { ...error, reason: 'blocked', message, cause }
}

/** For a sleep or a wait that the function has left behind. */
export function unawaitedError({ name }: Call): RunError {
  const wayOut = 'await it, or pass its branch to Promise.race so that it is cancelled'
  const message = `the function has ended without awaiting "${name}", which leads to further steps; ${wayOut}`
  return runError('blocked', message, name)
}

/** For the failure of a call that the function has not awaited. */
export function unhandledError(thrown: unknown): RunError {
  const error = thrownError(thrown, 'the function has ended without handling an error: ')
  const wayOut = 'await or catch that call, retry the run from it, or cancel the run to undo it'
  return { ...error, reason: 'blocked', message: runError('blocked', `${error.message}; ${wayOut}`).message }
}

export function hasCrashed({ error }: Entry): boolean {
  return error?.cause?.code === CRASHED
}

export function versionError(needed: number, own: number): RunError {
  const wayOut = 'deploy that version, or retry the run with "downgrade"'
  return runError('blocked', `${LACKS_VERSION} ${needed} of the code, but its node has version ${own}; ${wayOut}`)
}

/** For an added call that must be undone after a rollback has removed it. */
export function lostUndoError({ name }: Entry): RunError {
  const wayOut = 'deploy code that does, or retry the run with "downgrade" to skip that undo'
  return runError('blocked', `the added call "${name}" must be undone, but the code does not reach it; ${wayOut}`, name)
}

/** For a history that a recovery from damaged files has left incomplete. */
export function lostHistoryError(): RunError {
  const wayOut = 'check the effects of its steps, and terminate the run'
  return runError('blocked', `a part of its history is lost, as after a recovery from damaged files; ${wayOut}`)
}

/** For an entry that the code no longer reaches. */
export function disagreement(entry: Entry, { outcome, fresh, thrown: original }: Replay): RunError {
  const thrown = outcome !== null && 'error' in outcome ? outcome.error : null
  const saved = `${LACKS_CALL} "${entry.name}" as ${describe(entry)}`
  if (thrown !== null && original !== undefined && !(original instanceof WorkflowError)) {
    const message = `${saved}, but the code throws before it (${original.name}: ${thrown.message}); deploy a fix or roll back`
    return { ...runError('blocked', message, entry.name), cause: thrown.cause }
  }
  const added = [...fresh].find(({ options }) => options.added !== true)
  const mark =
    thrown !== null || added === undefined
      ? ''
      : `if "${added.name}" was renamed, pass its old name as "formerly"; only if "${added.name}" is new, pass it { added: true }, which runs it; otherwise `
  const why = thrown?.message ?? 'the code no longer reaches it'
  const wayOut = `${mark}restore the call, guard the change with ctx.version, or retry a failed step`
  const message = `${saved}, but ${why}; ${wayOut}`
  return { ...runError('blocked', message, entry.name), cause: thrown?.cause ?? null }
}
