import { checkOptions } from '@troupe/core/internal/kernel'
import { canonical } from './canonical.ts'
import type { Checker } from './checker.ts'
import type { Operation } from './history.ts'
import { HistoryError } from './history-error.ts'
import { type Broken, guarantees, judgeKeys, SESSION_GUARANTEES, type SessionGuarantee } from './session-guarantee.ts'

/** Options of {@link sessions}. */
export interface SessionOptions {
  /** The guarantees to check. Default: all four. */
  readonly guarantees?: readonly SessionGuarantee[]
}

/**
 * Checks session guarantees of a collection. `add` or `write` adds a value, which must be unique, and `read` returns
 * all values. Each process is a session; keys are checked separately.
 *
 * - monotonic reads: a value that a session has read is in all its later reads.
 * - read your writes: a value whose write was acknowledged to a session is in all its later reads.
 * - monotonic writes: a read with a write of a session also has the writes acknowledged to that session before.
 * - writes follow reads: a read with a write of a session also has all values that the session had read before that
 *   write.
 *
 * Time: per read, sessions times values. If a read returns one value with a version, use `versionedSessions`.
 *
 * @throws {UnknownOptionError | InvalidOptionError}
 */
export function sessions(options: SessionOptions = {}): Checker {
  checkOptions('sessions', options, { guarantees })
  const wanted = new Set(options.guarantees ?? SESSION_GUARANTEES)
  return {
    name: 'sessions',
    check: (history) => judgeKeys(history, (all) => new Collection(all).broken(wanted)),
  }
}

interface Session {
  readonly acknowledged: { readonly value: string; readonly operation: Operation }[]
  /** The values it has read, each with the first read that had it. */
  readonly seen: { readonly value: string; readonly operation: Operation }[]
  readonly seenValues: Set<string>
}

/** An operation of a session, with the state of the session before it. */
interface Step {
  readonly operation: Operation
  readonly session: Session
  /** Number of acknowledged writes of the session before it. */
  readonly writesBefore: number
  /** Number of values that the session had read before it. */
  readonly seenBefore: number
}

/**
 * The operations of one key, processed in the order of their calls, which within a session is the order of execution.
 */
class Collection {
  readonly #sessions = new Map<number | string, Session>()
  readonly #writes = new Map<string, Step>()
  readonly #reads: { readonly step: Step; readonly values: ReadonlySet<string> }[] = []

  constructor(all: readonly Operation[]) {
    for (const operation of all) if (operation.outcome !== 'refused') this.#follow(operation)
  }

  /** Finds the first violation of a wanted guarantee. */
  broken(wanted: ReadonlySet<SessionGuarantee>): Broken | null {
    for (const { step, values } of this.#reads) {
      const broken = this.#ofItsOwn(step, values, wanted) ?? this.#ofOthers(step.operation, values, wanted)
      if (broken !== null) return broken
    }
    return null
  }

  #follow(operation: Operation): void {
    const { process, f, outcome, input } = operation
    const session = this.#sessions.getOrInsertComputed(process, () => ({
      acknowledged: [],
      seen: [],
      seenValues: new Set(),
    }))
    const step = {
      operation,
      session,
      writesBefore: session.acknowledged.length,
      seenBefore: session.seen.length,
    }
    if (f === 'read') {
      if (outcome !== 'ok') return
      const values = valuesOf(operation)
      this.#reads.push({ step, values })
      for (const value of values) {
        if (session.seenValues.has(value)) continue
        session.seenValues.add(value)
        session.seen.push({ value, operation })
      }
      return
    }
    if (f !== 'add' && f !== 'write')
      throw new HistoryError(`the sessions checker supports add, write and read, not ${f}`)
    const value = canonical(input)
    if (this.#writes.has(value)) throw new HistoryError(`${value} is written twice; each write needs a unique value`)
    this.#writes.set(value, step)
    if (outcome === 'ok') session.acknowledged.push({ value, operation })
  }

  #ofItsOwn(
    { operation: read, session, writesBefore, seenBefore }: Step,
    values: ReadonlySet<string>,
    wanted: ReadonlySet<SessionGuarantee>,
  ): Broken | null {
    const missing = ({ value }: { readonly value: string }): boolean => !values.has(value)
    const unread = wanted.has('monotonic reads') && session.seen.slice(0, seenBefore).find(missing)
    if (unread) {
      const text = `process ${read.process} read ${unread.value}, but its later read did not return that value`
      return { guarantee: 'monotonic reads', text, shown: [...this.#writeOf(unread.value), unread.operation, read] }
    }
    const unseen = wanted.has('read your writes') && session.acknowledged.slice(0, writesBefore).find(missing)
    if (!unseen) return null
    const text = `process ${read.process} wrote ${unseen.value}, but its later read did not return that value`
    return { guarantee: 'read your writes', text, shown: [unseen.operation, read] }
  }

  #ofOthers(read: Operation, values: ReadonlySet<string>, wanted: ReadonlySet<SessionGuarantee>): Broken | null {
    const missing = ({ value }: { readonly value: string }): boolean => !values.has(value)
    for (const { operation, session, writesBefore, seenBefore } of this.#lastWrites(values)) {
      const which = `process ${read.process} read ${canonical(operation.input)} from process ${operation.process}`
      const earlier = wanted.has('monotonic writes') && session.acknowledged.slice(0, writesBefore).find(missing)
      if (earlier) {
        const text = `${which}, but not ${earlier.value}, which ${operation.process} had written before`
        return { guarantee: 'monotonic writes', text, shown: [earlier.operation, operation, read] }
      }
      const basis = wanted.has('writes follow reads') && session.seen.slice(0, seenBefore).find(missing)
      if (!basis) continue
      const text = `${which}, but not ${basis.value}, which ${operation.process} had read before it wrote`
      const shown = [...this.#writeOf(basis.value), basis.operation, operation, read]
      return { guarantee: 'writes follow reads', text, shown }
    }
    return null
  }

  /** Returns for each session its last write among the values. Its requirements include those of earlier writes. */
  #lastWrites(values: ReadonlySet<string>): Iterable<Step> {
    const last = new Map<Session, Step>()
    for (const value of values) {
      const write = this.#writes.get(value)
      if (write === undefined) continue
      const other = last.get(write.session)
      if (other === undefined || other.operation.calledAt < write.operation.calledAt) last.set(write.session, write)
    }
    return last.values()
  }

  #writeOf(value: string): Operation[] {
    const write = this.#writes.get(value)
    return write === undefined ? [] : [write.operation]
  }
}

function valuesOf({ output, process }: Operation): Set<string> {
  if (!Array.isArray(output) && !(output instanceof Set))
    throw new HistoryError(
      `a read must return the list of all written values, but process ${process} got ${canonical(output)}`,
    )
  return new Set([...output].map(canonical))
}
