import type { Random } from '@troupe/core'
import type { RaftMessage } from '../../consensus/raft/core/message.ts'
import type { RaftCoreOptions } from '../../consensus/raft/core/raft-core.ts'
import { RaftCore } from '../../consensus/raft/core/raft-core.ts'
import type { Persist, Ready, Stored } from '../../consensus/raft/core/ready.ts'
import { Disk } from './disk.ts'
import { fail, type Laws } from './laws.ts'

interface Write {
  readonly persist: Persist | null
  readonly promises: readonly RaftMessage[]
}

/** Planted bugs, which the laws of a walk have to find. */
export interface WalkFaults {
  /** Votes and acknowledgements leave before what they promise is written. Default false. */
  readonly promisesEarly?: boolean
}

/** The parts of a member. */
interface WalkingParts {
  readonly random: Random
  readonly laws: Laws
  readonly send: (message: RaftMessage) => void
  readonly faults: WalkFaults
}

/** A member that runs, crashes and starts again, and does what `ready` says: its writes take as long as the walk wants. */
export class WalkingMember {
  readonly #options: RaftCoreOptions
  readonly #random: Random
  readonly #laws: Laws
  readonly #send: (message: RaftMessage) => void
  readonly #promisesEarly: boolean
  readonly #disk: Disk
  /** How fast its clock runs, in thousandths. */
  readonly #pace: number
  core: RaftCore
  isUp = true
  #writes: Write[] = []
  #applied: number
  /** By tag: what must be in the answer. */
  readonly #reads = new Map<number, number>()
  #lastTag = 0
  /** Reads that were answered. */
  answered = 0

  constructor(options: RaftCoreOptions, stored: Stored, pace: number, parts: WalkingParts) {
    this.#options = options
    this.#random = parts.random
    this.#laws = parts.laws
    this.#send = parts.send
    this.#promisesEarly = parts.faults.promisesEarly ?? false
    this.#pace = pace
    this.#disk = new Disk(stored)
    this.#applied = stored.snapshot.index
    this.core = new RaftCore(options, stored, 0)
  }

  /** Its own time. */
  ownMs(trueMs: number): number {
    return (trueMs * this.#pace) / 1_000
  }

  /** Does something to the core, and then what that brings with it. */
  run(trueMs: number, action: (core: RaftCore, nowMs: number) => void): void {
    if (!this.isUp) return
    const nowMs = this.ownMs(trueMs)
    action(this.core, nowMs)
    this.#laws.check(this.core, [])
    for (let ready = this.core.ready(nowMs); ready !== null; ready = this.core.ready(nowMs)) this.#do(ready, nowMs)
  }

  read(trueMs: number): void {
    this.run(trueMs, (core, nowMs) => {
      this.#reads.set(++this.#lastTag, this.#laws.lastCommitted)
      core.read(this.#lastTag, nowMs)
    })
  }

  #do({ now, persist, afterPersist, committed, reads, lostReads }: Ready, nowMs: number): void {
    this.#laws.check(this.core, persist?.entries ?? [])
    for (const message of now) this.#send(message)
    const isEarly = ({ to }: RaftMessage): boolean => this.#promisesEarly && to !== this.core.id
    for (const message of afterPersist) if (isEarly(message)) this.#send(message)
    const promises = afterPersist.filter((message) => !isEarly(message))
    if (persist !== null || promises.length > 0) this.#writes.push({ persist, promises })
    if (!this.#options.pipelinesWrites) while (this.#writes.length > 0) this.#finishWrite(nowMs)
    for (const entry of committed) {
      if (entry.index !== ++this.#applied) fail(`${this.core.id} applied ${entry.index} after ${this.#applied - 1}`)
      const handOver = entry.change === null ? null : this.core.reconfigured(entry, nowMs)
      if (handOver !== null) this.#send(handOver)
    }
    this.core.applied(committed)
    for (const tag of lostReads) this.#reads.delete(tag)
    for (const { tag } of reads) this.#answer(tag)
  }

  /** Linearizability: whatever was committed when a read was asked is in the answer. */
  #answer(tag: number): void {
    const least = this.#reads.get(tag) ?? fail(`${this.core.id} answered read ${tag} twice`)
    this.#reads.delete(tag)
    this.answered++
    if (this.#applied < least)
      fail(`${this.core.id} read the state at ${this.#applied} in term ${this.core.term}, when ${least} was committed`)
  }

  /** The oldest write is on disk. */
  finishWrite(trueMs: number): void {
    if (this.isUp && this.#writes.length > 0) this.run(trueMs, (_, nowMs) => this.#finishWrite(nowMs))
  }

  #finishWrite(nowMs: number): void {
    const { persist, promises } = this.#writes.shift()!
    if (persist !== null) this.#disk.write(persist)
    for (const message of promises) {
      if (message.to === this.core.id) this.core.step(message, nowMs)
      else this.#send(message)
    }
    if (persist === null) return
    this.core.persisted(persist.token)
    if (persist.snapshot !== null) this.#applied = persist.snapshot.index
  }

  /** Saves its state, and forgets some of the entries before. */
  snapshot(): void {
    const { log, configuration } = this.core
    if (!this.isUp || log.isInstalling || log.applied < log.firstIndex) return
    const snapshot = { term: log.termAt(log.applied)!, index: log.applied, configuration }
    this.#disk.save(snapshot)
    this.core.saved(snapshot)
    this.core.compact(snapshot.index - this.#random.below(4))
  }

  crash(): void {
    this.isUp = false
    const lost = this.#writes.flatMap(({ persist }) => (persist === null ? [] : [persist]))
    this.#disk.crash(lost, this.#random)
    this.#writes = []
    this.#reads.clear()
  }

  start(trueMs: number): void {
    if (this.isUp) return
    this.isUp = true
    const { stored } = this.#disk
    this.#applied = stored.snapshot.index
    this.core = new RaftCore(this.#options, stored, this.ownMs(trueMs))
  }
}
