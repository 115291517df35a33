import { DiskFailedError, DiskFullError, InvalidOptionError } from '@troupe/core'
import { DataCodec } from '@troupe/core/internal/network'
import { SessionExpiredError } from './errors.ts'
import { errorOf, type Failure, failureOf } from './failure.ts'
import type { MachineFiles } from './machine-files.ts'
import type { RaftMachine } from './raft.ts'
import { ACTIVATION, RUNNER, type Runner } from './runner.ts'
import { adoptVersion, changeVersion, type StateVersions, VERSIONS, type VersionChange } from './state-version.ts'
import { type Part, type PartResult, type SavedUpload, Uploads } from './uploads.ts'

/** Applies an operation. */
export const PLAIN = 0
/** Opens a session. */
export const OPEN = 1
/** Applies an operation of a session, unless it was applied before. */
export const ONCE = 2

/** The data of a log entry. It is short, because each operation pays for it. */
export type Command =
  | readonly [kind: typeof PLAIN, operation: unknown]
  | readonly [kind: typeof OPEN]
  | readonly [kind: typeof ONCE, session: number, sequence: number, answered: number, operation: unknown]
  | UploadCommand
  | VersionChange

/** These are no arrays, unlike the other commands. */
export type UploadCommand =
  | { readonly session: number; readonly sequence: number; readonly answered: number; readonly part: Part }
  /** Drops the unfinished upload of a session. */
  | { readonly session: number; readonly part: null }

/** The result of an operation, or its error. */
export type Outcome = { readonly result: unknown } | { readonly error: unknown }

type Kept = { readonly result: unknown } | Failure

interface Session {
  answered: number
  readonly outcomes: Map<number, Kept>
}

/** The part of a snapshot beside the state of the machine. */
export interface Saved {
  readonly sessions: readonly (readonly [
    id: number,
    answered: number,
    outcomes: readonly (readonly [sequence: number, outcome: Kept])[],
  ])[]
  readonly founders: readonly string[]
  readonly isUsed: boolean
  /** Absent if there are none. */
  readonly uploads?: readonly SavedUpload[]
  /** The version of the machine's state. Absent for 1. */
  readonly stateVersion?: number
}

/** The key of a machine's `query` that does not copy. It is a symbol, because the machines of users may have any named member. */
export const PEEK: unique symbol = /* @__PURE__ */ Symbol('troupe.peek')

export interface AnyMachine extends RaftMachine<unknown, unknown, unknown, unknown> {
  readonly [VERSIONS]?: StateVersions
  readonly [RUNNER]?: Runner
  [PEEK]?(question: unknown): unknown
}

/** Maximum number of sessions. Then the one that was idle for longest is dropped. */
const MOST = 4_096

const codec = /* @__PURE__ */ new DataCodec()

/**
 * A state machine with the results of its clients, so that a repeated operation is not applied again.
 *
 * @see Ongaro 2014, 6.3
 */
export class SessionMachine {
  /** The last entry of a state that came from the machine's files; 0 for any other state. Entries up to it are skipped. */
  reopenedAt = 0
  /** Whether the machine has asked for a restart. */
  hasFailed = false
  readonly #make: () => AnyMachine
  #machine: AnyMachine
  /** In order of their last use, which is the same on all members because it follows from the log. */
  #sessions = new Map<number, Session>()
  #uploads = new Uploads()
  #founders: readonly string[]
  #isUsed = false
  /** The entry that is being applied, or was applied last, and the machine's checksum of it. */
  #index = 0
  #checksum: number | null = null
  #restart: (error: Error) => void = () => {}

  /** @param founders the first voters of the group, in order @throws {InvalidOptionError} */
  constructor(make: () => AnyMachine, founders: readonly string[] = []) {
    this.#make = make
    this.#machine = make()
    this.#founders = founders
    const { rows, restoreRows } = this.#machine
    if (rows !== undefined && restoreRows === undefined)
      throw new InvalidOptionError(
        'raft',
        'machine',
        'a state machine that implements restoreRows, because it implements rows',
        this.#machine,
      )
  }

  get founders(): readonly string[] {
    return this.#founders
  }

  get sizeBytes(): number | undefined {
    const bytes = this.#machine.sizeBytes?.()
    return bytes === undefined ? undefined : bytes + this.#uploads.sizeBytes
  }

  get uploads(): Uploads {
    return this.#uploads
  }

  get files(): MachineFiles | undefined {
    return this.#machine.files
  }

  get userMachine(): AnyMachine {
    return this.#machine
  }

  get runner(): Runner | undefined {
    return this.#machine[RUNNER]
  }

  get version(): number {
    return this.#machine[VERSIONS]?.current ?? 1
  }

  /** Whether any operation was ever applied. */
  get isUsed(): boolean {
    return this.#isUsed
  }

  /** @param restart called when the files of this machine, or of a later one, have failed */
  onFailure(restart: (error: Error) => void): void {
    this.#restart = (error) => {
      this.hasFailed = true
      restart(error)
    }
    this.#machine.onFailure?.(this.#restart)
  }

  /** The checksum of the entry that was applied last; null if the machine has not seen that entry, or makes no checksums. */
  checksumAt(index: number): number | null {
    return index === this.#index ? this.#checksum : null
  }

  /** @param index the index of the entry, which becomes the number of the session that it opens */
  apply(command: Command, index: number): Outcome {
    this.#index = index
    this.#checksum = null
    if ('part' in command) return this.#upload(command)
    if ('to' in command) {
      if (command.to === ACTIVATION) this.runner?.activate(command.effect)
      else changeVersion(this.#machine[VERSIONS], command, (effect) => this.#machine.apply(effect))
      return { result: null }
    }
    if (command[0] === PLAIN) return this.#do(() => this.#operate(command[1]))
    if (command[0] === OPEN) return this.#open(index)
    const [, id, sequence, answered, operation] = command
    const operate = (): unknown => this.#operate(operation)
    const isOrphan = this.runner?.isActive === true && this.hasSettled(id, sequence, index)
    return isOrphan ? this.#do(operate) : this.#once(id, sequence, answered, operate)
  }

  #operate(operation: unknown): unknown {
    // An operation that throws is compared too.
    if (this.#machine.checksum !== undefined) this.#checksum = 0
    const result = this.#machine.apply(operation)
    this.#checksum = this.#machine.checksum?.(result) ?? null
    return result
  }

  #upload(command: UploadCommand): Outcome {
    if (command.part === null) {
      this.#uploads.drop(command.session)
      return { result: null }
    }
    const { session, sequence, answered, part } = command
    return this.#once(session, sequence, answered, (): PartResult => {
      const whole = this.#uploads.add(session, part)
      return whole === null ? null : { result: this.#operate(codec.decode(whole)) }
    })
  }

  #once(id: number, sequence: number, answered: number, apply: () => unknown): Outcome {
    const session = this.#sessions.get(id)
    // The client already has the result of this operation. This is a late copy.
    if (session === undefined || sequence <= session.answered) return { error: new SessionExpiredError(id) }
    this.#sessions.delete(id)
    this.#sessions.set(id, session)
    const before = this.outcomeOf(id, sequence)
    if (before !== undefined) return before
    const outcome = this.#do(apply)
    session.outcomes.set(sequence, 'result' in outcome ? outcome : failureOf(outcome.error))
    forgetUpTo(session, answered)
    return outcome
  }

  /** The outcome of an operation that was applied, until its client has confirmed it. */
  outcomeOf(session: number, sequence: number): Outcome | undefined {
    const kept = this.#sessions.get(session)?.outcomes.get(sequence)
    return kept === undefined || 'result' in kept ? kept : { error: errorOf(kept) }
  }

  /** Whether an operation was applied, or never will be. @param applied the last applied entry */
  hasSettled(id: number, sequence: number, applied: number): boolean {
    const session = this.#sessions.get(id)
    return session === undefined ? id <= applied : sequence <= session.answered || session.outcomes.has(sequence)
  }

  #do(apply: () => unknown): Outcome {
    this.#isUsed = true
    try {
      return { result: apply() }
    } catch (error) {
      // Only this member has failed. It starts again, and applies the operation then.
      if (error instanceof DiskFullError || error instanceof DiskFailedError) throw error
      return { error }
    }
  }

  #open(index: number): Outcome {
    if (this.#sessions.size >= MOST) {
      const idlest = this.#sessions.keys().next().value!
      this.#sessions.delete(idlest)
      this.#uploads.drop(idlest)
    }
    this.#sessions.set(index, { answered: 0, outcomes: new Map() })
    return { result: index }
  }

  /** @param isEncoded whether the answer is encoded before the state can change, so that it may share objects with the state */
  query(question: unknown, isEncoded = false): unknown {
    const machine = this.#machine
    return isEncoded && machine[PEEK] !== undefined ? machine[PEEK](question) : machine.query(question)
  }

  /** All but the state of the machine. */
  saved(): Saved {
    const sessions = [...this.#sessions].map(([id, { answered, outcomes }]) => [id, answered, [...outcomes]] as const)
    const { version } = this
    const saved = {
      sessions,
      founders: this.#founders,
      isUsed: this.#isUsed,
      ...(version > 1 && { stateVersion: version }),
    }
    return this.#uploads.isEmpty ? saved : { ...saved, uploads: this.#uploads.saved }
  }

  snapshot(): unknown {
    return { state: this.#machine.snapshot(), ...this.saved() }
  }

  restore(snapshot: unknown): void {
    const { state, ...saved } = snapshot as Saved & { readonly state: unknown }
    this.#restoreSaved(saved)
    this.#machine.restore(state)
  }

  /** The machine has got the state at an entry from its files. */
  reopened(saved: Saved, index: number): void {
    this.#restoreSaved(saved)
    this.reopenedAt = index
  }

  #restoreSaved({ sessions, founders, isUsed, uploads, stateVersion = 1 }: Saved): void {
    adoptVersion(this.#machine[VERSIONS], stateVersion)
    this.#uploads = new Uploads(uploads)
    this.#founders = founders
    this.#isUsed = isUsed
    this.#sessions = new Map(
      sessions.map(([id, answered, outcomes]) => [id, { answered, outcomes: new Map(outcomes) }]),
    )
  }

  /** The state of the machine as it is now, row by row; null if the machine gives one value. */
  rows(): Iterable<unknown> | null {
    return this.#machine.rows?.() ?? null
  }

  /** Makes a new machine with these rows. @returns rejects if machines of this group take no rows */
  async withRows(saved: Saved, rows: AsyncIterable<unknown>): Promise<SessionMachine> {
    const next = new SessionMachine(this.#make)
    next.#restoreSaved(saved)
    if (next.#machine.restoreRows === undefined)
      throw new InvalidOptionError(
        'raft',
        'machine',
        'a state machine that implements restoreRows, because the snapshot consists of rows',
        next.#machine,
      )
    await next.#machine.restoreRows(rows)
    return next
  }

  /** Takes over the machine and the sessions of another one. */
  become(next: SessionMachine): void {
    void this.files?.close(true)
    this.reopenedAt = 0
    this.#machine = next.#machine
    this.#machine.onFailure?.(this.#restart)
    this.#sessions = next.#sessions
    this.#uploads = next.#uploads
    this.#founders = next.#founders
    this.#isUsed = next.#isUsed
  }
}

/** Drops the outcomes that the client has. The cost does not grow with the number of operations in flight. */
function forgetUpTo(session: Session, answered: number): void {
  const { outcomes } = session
  if (answered - session.answered <= outcomes.size) {
    for (let old = session.answered + 1; old <= answered; old++) outcomes.delete(old)
  } else {
    for (const old of outcomes.keys()) if (old <= answered) outcomes.delete(old)
  }
  session.answered = Math.max(session.answered, answered)
}
