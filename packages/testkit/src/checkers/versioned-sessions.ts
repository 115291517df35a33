import { checkOptions, is } from '@troupe/core/internal/kernel'
import { asWritten } from '../json.ts'
import type { Checker } from './checker.ts'
import type { Operation } from './history.ts'
import { HistoryError } from './history-error.ts'
import { type Broken, guarantees, judgeKeys, SESSION_GUARANTEES, type SessionGuarantee } from './session-guarantee.ts'

/** Options of {@link versionedSessions}. */
export interface VersionedSessionOptions {
  /** The guarantees to check. Default: all four. */
  readonly guarantees?: readonly SessionGuarantee[]
  /**
   * Returns the version of the value that was read or written, or null if the answer has none. Default: `version` of an
   * answer that is an object, otherwise null.
   */
  readonly version?: (output: unknown, operation: Operation) => number | bigint | null
}

/**
 * Checks session guarantees of a register whose values have versions. Each write creates a larger version than those it
 * follows, and no two writes the same. Any operation other than `read` counts as a write. Each process is a session;
 * keys are checked separately.
 *
 * - monotonic reads: a session reads no smaller version than it has read.
 * - read your writes: it reads no smaller version than it has written.
 * - monotonic writes: it writes larger versions than it has written.
 * - writes follow reads: it writes larger versions than it has read.
 *
 * Time: linear. Operations of unknown outcome are ignored.
 *
 * @throws {UnknownOptionError | InvalidOptionError}
 */
export function versionedSessions(options: VersionedSessionOptions = {}): Checker {
  checkOptions('versionedSessions', options, { guarantees, version: is.function })
  const wanted = new Set(options.guarantees ?? SESSION_GUARANTEES)
  const version = options.version ?? versionInAnswer
  return {
    name: 'versioned sessions',
    check: (history) => judgeKeys(history, (all) => firstBroken(all, wanted, version)),
  }
}

/** The largest versions that a session has read and written, with their operations. */
interface Seen {
  read: { readonly version: number | bigint; readonly operation: Operation } | null
  written: { readonly version: number | bigint; readonly operation: Operation } | null
}

function firstBroken(
  all: readonly Operation[],
  wanted: ReadonlySet<SessionGuarantee>,
  versionOf: NonNullable<VersionedSessionOptions['version']>,
): Broken | null {
  const sessions = new Map<number | string, Seen>()
  for (const operation of all) {
    if (operation.outcome !== 'ok') continue
    const given = versionOf(operation.output, operation)
    if (given === null) continue
    if (!isVersion(given) || Number.isNaN(given))
      throw new HistoryError(`a version must be a number or null, not ${String(given)}`)
    const version = asWritten(given)
    const seen = sessions.getOrInsertComputed(operation.process, () => ({ read: null, written: null }))
    const isRead = operation.f === 'read'
    const rules: readonly (readonly [SessionGuarantee, Seen['read'], string])[] = isRead
      ? [
          ['monotonic reads', seen.read, 'read'],
          ['read your writes', seen.written, 'written'],
        ]
      : [
          ['monotonic writes', seen.written, 'written'],
          ['writes follow reads', seen.read, 'read'],
        ]
    for (const [guarantee, before, did] of rules) {
      if (before === null || !wanted.has(guarantee)) continue
      if (isRead ? version >= before.version : version > before.version) continue
      const text = `process ${operation.process} has ${did} version ${before.version}, and later ${isRead ? 'read' : 'wrote'} version ${version}`
      return { guarantee, text, shown: [before.operation, operation] }
    }
    const best = isRead ? seen.read : seen.written
    if (best === null || version > best.version) seen[isRead ? 'read' : 'written'] = { version, operation }
  }
  return null
}

function versionInAnswer(output: unknown): number | bigint | null {
  if (typeof output !== 'object' || output === null || !('version' in output)) return null
  return isVersion(output.version) ? output.version : null
}

function isVersion(value: unknown): value is number | bigint {
  return typeof value === 'number' || typeof value === 'bigint'
}
