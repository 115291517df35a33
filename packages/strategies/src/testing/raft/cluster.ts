import type { RaftMessage } from '../../consensus/raft/core/message.ts'
import type { RaftCoreOptions } from '../../consensus/raft/core/raft-core.ts'
import { RaftCore } from '../../consensus/raft/core/raft-core.ts'
import { beginning, type Ready, type ReadyRead, type Stored } from '../../consensus/raft/core/ready.ts'

/** The shortest wait for a leader. */
export const ELECTION_MS = 100

/** Cores that a test drives by hand. What they write is on disk at once, and all that is sent arrives, unless it is cut off. */
export class Cluster {
  readonly #options: Partial<RaftCoreOptions>
  readonly #cores = new Map<string, RaftCore>()
  readonly cutOff = new Set<string>()
  readonly mail: RaftMessage[] = []
  /** In order of their answers. */
  readonly reads: ReadyRead[] = []
  nowMs = 0

  constructor(voters: readonly string[], options: Partial<RaftCoreOptions> = {}) {
    this.#options = options
    for (const id of voters) this.start(id, beginning(voters))
  }

  core(id: string): RaftCore {
    return this.#cores.get(id)!
  }

  /** Starts a member, or starts it anew. @param own options that differ from those of the others */
  start(id: string, stored: Stored, own: Partial<RaftCoreOptions> = {}): void {
    const options: RaftCoreOptions = {
      id,
      random: () => 0,
      electionMs: [ELECTION_MS, 2 * ELECTION_MS],
      heartbeatMs: 20,
      restAfterMs: Infinity,
      preVote: false,
      checkQuorum: true,
      reads: 'index',
      stepsDownWhenRemoved: true,
      commitDelayMs: 0,
      maxAppendBytes: 1_000,
      maxInflightMessages: 10,
      maxInflightBytes: 10_000,
      maxUncommittedBytes: 10_000,
      maxApplyingBytes: 10_000,
      pipelinesWrites: false,
      ...this.#options,
      ...own,
    }
    this.#cores.set(id, new RaftCore(options, stored, this.nowMs))
  }

  /** Does what `ready` says, until nothing moves. */
  settle(): void {
    for (let isIdle = false; !isIdle;) {
      isIdle = true
      for (const core of this.#cores.values()) {
        for (let ready = core.ready(this.nowMs); ready !== null; ready = core.ready(this.nowMs)) {
          isIdle = false
          this.#do(core, ready)
        }
      }
      for (const message of this.mail.splice(0)) this.deliver(message)
    }
  }

  deliver(message: RaftMessage): void {
    if (this.cutOff.has(message.from) || this.cutOff.has(message.to)) return
    this.core(message.to).step(message, this.nowMs)
    if (message.kind === 'install') this.core(message.from).snapshotEnded(message.to, true)
  }

  #do(core: RaftCore, { now, persist, afterPersist, committed, reads }: Ready): void {
    this.mail.push(...now, ...afterPersist.filter(({ to }) => to !== core.id))
    for (const entry of committed) if (entry.change !== null) core.reconfigured(entry, this.nowMs)
    for (const message of afterPersist) if (message.to === core.id) core.step(message, this.nowMs)
    if (persist !== null) core.persisted(persist.token)
    core.applied(committed)
    this.reads.push(...reads)
  }

  /** Time passes, with all timers on time. */
  pass(ms: number): void {
    for (const endMs = this.nowMs + ms; this.nowMs < endMs;) {
      this.nowMs++
      for (const core of this.#cores.values()) if (core.deadline <= this.nowMs) core.advance(this.nowMs)
      this.settle()
    }
  }

  /** Makes a member lead. */
  elect(id: string): RaftCore {
    this.core(id).campaign(this.nowMs)
    this.settle()
    return this.core(id)
  }
}
