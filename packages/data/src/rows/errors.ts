import { AskError, ReplyError, TroupeError } from '@troupe/core'
import type { Terms } from './partition.ts'

export { assert } from '@troupe/core/internal/kernel'
export { BackupError } from '@troupe/core/internal/operations'

/** The revision of a key differs from the required one. Nothing was changed. */
export class RevisionConflictError extends TroupeError {
  static override readonly brand: symbol = Symbol.for('troupe.RevisionConflictError')
  override readonly name = 'RevisionConflictError'
  readonly code = 'REVISION_CONFLICT'
  readonly key: string
  /** The current revision; 0 if the key does not exist. */
  readonly revision: number

  constructor(key: string, revision: number) {
    const state = revision === 0 ? 'does not exist' : `has revision ${revision}`
    super(`revision conflict: "${key}" ${state}; read it again, or use update(), which retries automatically`)
    this.key = key
    this.revision = revision
  }
}

/** A read of an entity's events would skip some that its option `keep` has deleted. */
export class EventsDeletedError extends TroupeError {
  static override readonly brand: symbol = Symbol.for('troupe.EventsDeletedError')
  override readonly name = 'EventsDeletedError'
  readonly code = 'EVENTS_DELETED'

  constructor(path: string, wanted: number, oldest: number) {
    const wayOut = 'call read() without a number to begin with the oldest event, and omit "keep" to keep all'
    super(`the events ${wanted} to ${oldest - 1} of ${path} are deleted; ${wayOut}`)
  }
}

/** A request exceeds a limit of the keyspace. Nothing was changed. */
export class KeyspaceLimitError extends TroupeError {
  static override readonly brand: symbol = Symbol.for('troupe.KeyspaceLimitError')
  override readonly name = 'KeyspaceLimitError'
  readonly code = 'KEYSPACE_LIMIT'
  /** `full`: a node has no memory or disk space for more data. */
  readonly reason: 'key' | 'value' | 'column' | 'batch' | 'shards' | 'full'

  constructor(reason: KeyspaceLimitError['reason'], what: string) {
    super(what)
    this.reason = reason
  }
}

/** Too few replicas are reachable to answer. A write may have been applied, or may still be. */
export class KeyspaceUnavailableError extends TroupeError {
  static override readonly brand: symbol = Symbol.for('troupe.KeyspaceUnavailableError')
  override readonly name = 'KeyspaceUnavailableError'
  readonly code = 'KEYSPACE_UNAVAILABLE'
  readonly outcome: 'not-sent' | 'unknown'

  constructor(outcome: KeyspaceUnavailableError['outcome'], what: string, cause?: unknown) {
    super(what, { cause })
    this.outcome = outcome
  }
}

/** Identifies a keyspace, or the entity type that it stores, in messages. */
export interface Named {
  readonly name: string
  /** The function that joined it. */
  readonly kind: 'keyspace' | 'entities'
}

/** Names a keyspace or an entity type in a message. */
export function titleOf({ name, kind }: Named): string {
  return `${kind === 'entities' ? 'entity type' : 'keyspace'} "${name}"`
}

export function notInitialized(keyspace: Named): KeyspaceUnavailableError {
  const why = `call ${keyspace.kind}(...) on a majority of the nodes`
  return new KeyspaceUnavailableError('not-sent', `${titleOf(keyspace)} is not initialized: ${why}`)
}

/** @param cause says where the data was */
export function describeLoss(keyspace: Named, cause: string): string {
  const advice = 'start those nodes with their folders, or see the fault type-lost in "troupe status"'
  return `no running node serves the data of ${titleOf(keyspace)}: ${cause}; ${advice}`
}

export function overloaded(shard: number): KeyspaceUnavailableError {
  const what = `shard ${shard} is overloaded and cannot commit this write within its timeout, so the write was not sent`
  return new KeyspaceUnavailableError('not-sent', `${what}; send fewer writes concurrently, or raise timeoutMs`)
}

/** Whether an engine has refused work without sending it to its database. */
export function isOverload(error: unknown): error is EngineError {
  return error instanceof EngineError && error.reason === 'overloaded'
}

export function clockNotChecked(): KeyspaceUnavailableError {
  const what = 'this node has not yet checked its clock against another node, which conditional writes and TTLs require'
  return new KeyspaceUnavailableError('not-sent', `${what}; try again after this node has joined the cluster`)
}

/** @param who a replica group that may have lost its quorum @param trouble a broken or slow link, which is the likelier cause */
export function noAnswer(who: string, cause?: unknown, trouble: string | null = null): KeyspaceUnavailableError {
  if (trouble !== null)
    return new KeyspaceUnavailableError('unknown', `${who} did not answer in time: ${trouble}`, cause)
  const what = `${who} did not answer in time and may have no quorum`
  return new KeyspaceUnavailableError(
    'unknown',
    `${what}; status() shows which nodes are missing or have a problem`,
    cause,
  )
}

export function isTimeout(error: unknown): boolean {
  return error instanceof AskError && error.reason === 'timeout'
}

/** The store of a node, in words. */
interface Place {
  readonly store: string
  readonly node?: string
}

/** The options or the version of this node do not fit the keyspace. The node runs no replicas of it. */
export class KeyspaceOptionsError extends TroupeError {
  static override readonly brand: symbol = Symbol.for('troupe.KeyspaceOptionsError')
  override readonly name = 'KeyspaceOptionsError'
  readonly code = 'KEYSPACE_OPTIONS'

  /** @param own the options of this node @param first the options of the keyspace */
  constructor(keyspace: string, own: Terms | Place, first: Terms | Place, kind?: Named['kind'])
  constructor(message: string)
  constructor(text: string, own?: Terms | Place, first?: Terms | Place, kind: Named['kind'] = 'keyspace') {
    super(own === undefined || first === undefined ? text : describeMismatch({ name: text, kind }, own, first))
  }
}

function describeMismatch(named: Named, own: Terms | Place, first: Terms | Place): string {
  const said = (terms: Terms | Place): string =>
    'store' in terms
      ? `${terms.store}${terms.node === undefined ? '' : ` on node "${terms.node}"`}`
      : `partition "${terms.partition}", replicate "${terms.replicate}" and ${terms.copies} replicas`
  const advice =
    'store' in own
      ? 'restart this node with the same store. To change the store, restore a backup into a new cluster'
      : 'start all nodes with the same options'
  return `this node is configured with ${said(own)}, but ${titleOf(named)} uses ${said(first)}; ${advice}`
}

/** This node's folder lacks files of a keyspace, or belongs to another cluster. The node runs no replicas, and deletes nothing. */
export class KeyspaceFolderError extends TroupeError {
  static override readonly brand: symbol = Symbol.for('troupe.KeyspaceFolderError')
  override readonly name = 'KeyspaceFolderError'
  readonly code = 'KEYSPACE_FOLDER'
  readonly reason: 'incomplete' | 'foreign'

  constructor(reason: KeyspaceFolderError['reason'], what: string, cause?: unknown) {
    super(`${what}; ${ADVICE[reason]}`, { cause })
    this.reason = reason
  }
}

/** A file of the folder is there, but corrupt or truncated. The other nodes may be able to replace the folder. */
export class CorruptFolderError extends KeyspaceFolderError {
  static override readonly brand: symbol = Symbol.for('troupe.CorruptFolderError')
  /** The message without its advice. */
  readonly what: string

  constructor(what: string, cause?: unknown) {
    super('incomplete', what, cause)
    this.what = what
  }
}

const ADVICE = {
  incomplete:
    'restore the files and restart this node. If the files are lost, start the node under the same name with an empty ' +
    'folder, or remove it with "troupe remove". If no other replicas exist, use "troupe restore" or "troupe recover". ' +
    'A folder that was copied while its node ran can look like this: start with an empty one, and load the copy with ' +
    '"troupe recover FOLDER --url CONSOLE"',
  foreign:
    'some nodes were started with the wrong data folders, or with empty ones. ' +
    'Inspect a folder with "troupe export", then restart the affected nodes with their own folders, or with ' +
    'empty ones. If the other nodes have lost their data, keep this folder for "troupe recover"',
} as const

/** Rejects with the keyspace's own error instead of the `AskError` that wraps it. */
export async function unwrapped<T>(answer: Promise<T>): Promise<T> {
  try {
    return await answer
  } catch (error) {
    throw reasonOf(error)
  }
}

/** Waits for a change of the shard map. Rejects with the keyspace's own error, also after a timeout. */
export async function mapChanged(answer: Promise<void>): Promise<void> {
  try {
    await unwrapped(answer)
  } catch (error) {
    throw isTimeout(error) ? noAnswer('the shard map', error) : error
  }
}

/** The error with which a handler has answered an ask; undefined if the ask has failed for another reason. */
export function answerOf(error: unknown): unknown {
  return error instanceof AskError && error.cause instanceof ReplyError ? error.cause.cause : undefined
}

/** Unwraps the keyspace's error from an `AskError`. Returns any other error unchanged. */
export function reasonOf(error: unknown): unknown {
  const answer = answerOf(error)
  return answer instanceof TroupeError ? answer : error
}

/** Too few replicas voted for a write. Nothing was changed. */
export class WriteRejectedError extends TroupeError {
  static override readonly brand: symbol = Symbol.for('troupe.WriteRejectedError')
  override readonly name = 'WriteRejectedError'
  readonly code = 'WRITE_REJECTED'
  readonly key: string

  constructor(key: string) {
    super(`the replicas rejected the write to "${key}"; check that the value passes their validators`)
    this.key = key
  }
}

/** A query to the database of an engine has failed. Troupe retries it, and the node is not ready meanwhile. */
export class EngineError extends TroupeError {
  static override readonly brand: symbol = Symbol.for('troupe.EngineError')
  override readonly name = 'EngineError'
  readonly code = 'ENGINE_FAILED'
  readonly reason:
    | 'unreachable'
    | 'credentials'
    | 'privilege'
    | 'read-only'
    | 'full'
    | 'pool'
    | 'timeout'
    | 'schema'
    | 'query'
    | 'restoring'
    | 'overloaded'

  constructor(reason: EngineError['reason'], what: string, cause?: unknown) {
    super(what, { cause })
    this.reason = reason
  }
}

/** A stream cannot continue. Its consumer gets the code as `cause.causeCode` of an `AskError`. */
export class StreamError extends TroupeError {
  static override readonly brand: symbol = Symbol.for('troupe.StreamError')
  override readonly name = 'StreamError'
  readonly code: 'INVALID_STREAM' | 'STREAM_RESET'

  constructor(code: StreamError['code'], message: string) {
    super(message)
    this.code = code
  }
}
