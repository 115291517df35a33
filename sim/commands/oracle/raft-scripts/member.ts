import type { Configuration } from '../../../../packages/strategies/src/consensus/raft/core/configuration.ts'
import type { RaftCoreOptions } from '../../../../packages/strategies/src/consensus/raft/core/raft-core.ts'
import { RaftCore } from '../../../../packages/strategies/src/consensus/raft/core/raft-core.ts'
import type { Entry } from '../../../../packages/strategies/src/consensus/raft/core/raft-log.ts'
import type { HardState, Ready } from '../../../../packages/strategies/src/consensus/raft/core/ready.ts'
import { entryText, hardStateText, ROLES, snapshotText } from './format.ts'
import { type Mail, mailOf } from './mail.ts'
import { StorageWork } from './storage-work.ts'

export type MemberOptions = Pick<
  RaftCoreOptions,
  'preVote' | 'checkQuorum' | 'reads' | 'stepsDownWhenRemoved' | 'maxInflightMessages' | 'maxApplyingBytes'
> & { readonly pipelinesWrites: boolean }

/** Election timeout of the scripts, in ticks. */
export const ELECTION_TICKS = 3

/** A member and its host, which carries out each `Ready` and prints it. */
export class Member {
  readonly core: RaftCore
  readonly work: StorageWork | null
  /** Entries on its disk. The first one follows `#baseIndex`. */
  readonly entries: Entry[] = []
  #baseIndex: number
  #hard: HardState
  #nowTicks = 0
  /** Ticks that are added to the current election timeout. */
  #extraTicks = 0

  constructor(id: string, options: MemberOptions, configuration: Configuration, index: number) {
    const snapshot = { term: index === 0 ? 0 : 1, index, configuration }
    this.#hard = { term: 0, vote: null, commit: index }
    this.#baseIndex = index
    this.work = options.pipelinesWrites ? new StorageWork(this) : null
    const raft: RaftCoreOptions = {
      ...options,
      id,
      // Called when a new election timeout begins.
      random: () => (this.#extraTicks = 0),
      electionMs: [ELECTION_TICKS, 2 * ELECTION_TICKS],
      heartbeatMs: 1,
      restAfterMs: Infinity,
      commitDelayMs: 0,
      maxAppendBytes: Infinity,
      maxInflightBytes: Infinity,
      maxUncommittedBytes: Infinity,
    }
    // Started an election timeout ago: a new member may not vote yet, because it may have promised not to before a
    // crash.
    this.core = new RaftCore(raft, { hard: this.#hard, snapshot, entries: [] }, -ELECTION_TICKS)
    this.waitFor(2 * ELECTION_TICKS)
  }

  get nowMs(): number {
    return this.#nowTicks
  }

  tick(): void {
    this.#nowTicks++
    const isWaiting = this.core.role !== 'leader' && this.#nowTicks < this.core.deadline + this.#extraTicks
    if (!isWaiting) this.core.advance(this.#nowTicks)
  }

  /** Sets the current election timeout. */
  waitFor(ticks: number): void {
    this.#extraTicks = ticks - ELECTION_TICKS
  }

  /** Processes the next `Ready`. @returns its text and its messages, or null if there is none */
  process(): { readonly text: string; readonly mail: readonly Mail[] } | null {
    const ready = this.core.ready(this.nowMs)
    if (ready === null) return null
    const work = this.work?.take(ready) ?? []
    const sent = this.work === null ? [...ready.now, ...ready.afterPersist] : ready.now
    const mail = sent.filter(({ to }) => to !== this.core.id).map(mailOf)
    const text = this.#readyText(ready, [...mail.map((one) => one.text), ...work])
    if (this.work === null) this.#carryOut(ready)
    return { text, mail }
  }

  /** Writes and applies synchronously. */
  #carryOut({ persist, afterPersist, committed }: Ready): void {
    if (persist !== null) this.write(persist.entries, persist.snapshot?.index ?? null)
    this.apply(committed)
    for (const message of afterPersist) if (message.to === this.core.id) this.core.step(message, this.nowMs)
    if (persist !== null) this.core.persisted(persist.token)
    this.core.applied(committed)
  }

  write(entries: readonly Entry[], snapshotIndex: number | null): void {
    if (snapshotIndex !== null) {
      this.#baseIndex = snapshotIndex
      this.entries.length = 0
    }
    if (entries.length > 0) this.entries.length = entries[0]!.index - this.#baseIndex - 1
    this.entries.push(...entries)
  }

  apply(entries: readonly Entry[]): void {
    for (const entry of entries) {
      if (entry.change !== null) this.core.reconfigured(entry, this.nowMs)
      this.core.saved({ term: entry.term, index: entry.index, configuration: this.core.configuration })
    }
  }

  compact(index: number): void {
    this.entries.splice(0, index - this.#baseIndex)
    this.#baseIndex = index
    this.core.compact(index)
  }

  /** `1/3 EntryNormal "data"`, a line for each entry on disk. */
  logText(): string {
    const first = this.#baseIndex + 1
    const last = this.#baseIndex + this.entries.length
    if (this.entries.length === 0) return `log is empty: first index=${first}, last index=${last}`
    return this.entries.map(entryText).join('\n')
  }

  #readyText({ persist, role, committed }: Ready, messages: readonly string[]): string {
    const hard = persist?.hard ?? null
    const isVoteNew = hard !== null && (hard.term !== this.#hard.term || hard.vote !== this.#hard.vote)
    if (hard !== null) this.#hard = hard
    // In etcd the host has stored a snapshot before, so the scripts count no sync for it.
    const sync = persist?.snapshot == null ? persist?.sync === true : isVoteNew || persist.entries.length > 0
    const list = (title: string, lines: readonly string[]): string[] => (lines.length > 0 ? [title, ...lines] : [])
    return [
      `Ready MustSync=${sync}:`,
      ...(role === null ? [] : [`Lead:${role.leader ?? 0} State:${ROLES[role.role]}`]),
      ...(hard === null ? [] : [hardStateText(hard)]),
      ...list('Entries:', persist?.entries.map(entryText) ?? []),
      ...(persist?.snapshot == null ? [] : [`Snapshot ${snapshotText(persist.snapshot)}`]),
      ...list('CommittedEntries:', committed.map(entryText)),
      ...list('Messages:', messages),
    ].join('\n')
  }
}
