import { type Random, SeededRandom } from '@troupe/core'
import type { MemberChange } from '../../consensus/raft/core/configuration.ts'
import type { RaftMessage } from '../../consensus/raft/core/message.ts'
import type { RaftCoreOptions } from '../../consensus/raft/core/raft-core.ts'
import { beginning } from '../../consensus/raft/core/ready.ts'
import { fail, Laws } from './laws.ts'
import { type WalkFaults, WalkingMember } from './walking-member.ts'

const IDS = ['1', '2', '3', '4', '5']
const ELECTION_MS = 100

/** A group whose messages, writes, crashes and pauses come in an order that a seed draws. */
export class Walk {
  readonly #random: Random
  readonly #laws = new Laws()
  readonly #members: WalkingMember[]
  #network: RaftMessage[] = []
  /** Messages that take so long that there may have been elections since. */
  readonly #stragglers: RaftMessage[] = []
  /** Members on one side of a partition. */
  #apart: ReadonlySet<string> = new Set()
  #nowMs = 0
  /** Whether members rest, for which there are times without requests. */
  readonly #rests: boolean
  /** Steps in which a follower rested. */
  rested = 0
  /** How slow messages and writes are: an election takes from a part of the time between heartbeats to longer than any wait. */
  readonly #stepMs: number
  /** Some walks change the voters, or the leader, all the time, so that such changes overlap. */
  readonly #unrest: 'voters' | 'leaders' | null

  constructor(seed: number, options: Partial<RaftCoreOptions>, faults: WalkFaults = {}) {
    this.#random = new SeededRandom(seed)
    this.#stepMs = 0.5 / 2 ** this.#random.below(5)
    this.#unrest = (['voters', 'leaders', null, null] as const)[this.#random.stream('unrest').below(4)]!
    this.#rests = this.#random.stream('rests').below(2) === 0
    const voters = IDS.slice(0, 3 + this.#random.below(3))
    this.#members = IDS.map((id) => {
      const random = this.#random.stream(id)
      const raft: RaftCoreOptions = {
        id,
        random: (bound) => random.below(bound),
        electionMs: [ELECTION_MS, 2 * ELECTION_MS],
        heartbeatMs: 20,
        restAfterMs: this.#rests ? 0 : Infinity,
        preVote: this.#random.below(2) === 0,
        checkQuorum: true,
        reads: 'index',
        stepsDownWhenRemoved: true,
        commitDelayMs: random.stream('commits').below(2) * 5,
        maxAppendBytes: 8,
        maxInflightMessages: 3,
        maxInflightBytes: 1_000,
        maxUncommittedBytes: 1_000,
        maxApplyingBytes: 16,
        pipelinesWrites: this.#random.below(4) > 0,
        syncsChanges: random.stream('changes').below(2) === 0,
        ...options,
      }
      // Clocks run up to a tenth apart.
      const pace = 1_000 + this.#random.below(101)
      const stored = beginning(voters.includes(id) ? voters : [])
      const send = (message: RaftMessage): void => void this.#network.push(message)
      return new WalkingMember(raft, stored, pace, { random, laws: this.#laws, send, faults })
    })
  }

  /** Entries that were committed, and reads that were answered: a walk without them proves nothing. */
  get done(): { readonly committed: number; readonly answered: number } {
    const answered = this.#members.reduce((sum, member) => sum + member.answered, 0)
    return { committed: this.#laws.lastCommitted, answered }
  }

  /** @throws {Error} when a law is broken */
  steps(count: number): void {
    for (let i = 0; i < count; i++) {
      this.#nowMs += this.#random.below(3) * this.#stepMs
      this.#tick()
      this.#step(this.#random.below(1_000))
    }
  }

  #tick(): void {
    for (const member of this.#members) {
      const isDue = member.isUp && member.core.deadline <= member.ownMs(this.#nowMs)
      // A busy process hears its timer late.
      if (isDue && this.#random.below(4) > 0) member.run(this.#nowMs, (core, nowMs) => core.advance(nowMs))
      this.#noticeLoss(member)
    }
  }

  /** A member that rests notices that its leader is lost, some time after the connection. */
  #noticeLoss(member: WalkingMember): void {
    const { isQuiescent, leader, role, id } = member.core
    if (!member.isUp || !isQuiescent || role === 'leader') return
    this.rested++
    const isCut = this.#apart.has(id) !== this.#apart.has(leader!)
    if (!isCut && this.#member(leader!).isUp) return
    if (this.#random.below(20) === 0) member.run(this.#nowMs, (core, nowMs) => core.leaderLost(nowMs))
  }

  #step(drawn: number): void {
    const member = this.#any()
    if (this.#rests && this.#nowMs % 400 < 200 && drawn >= 800 && drawn < 950) return
    if (drawn < 600) this.#deliver(this.#random.below(this.#network.length + 1))
    else if (drawn < 800) member.finishWrite(this.#nowMs)
    else if (drawn < 840 && this.#unrest === 'voters') this.#changeOne()
    else if (drawn < 810 && this.#unrest === 'leaders') this.#usurp()
    else if (drawn < 820 && this.#unrest === 'leaders') this.#transferTo(member)
    else if (drawn < 880)
      this.#leading().run(this.#nowMs, (core) => void core.propose(new Uint8Array(this.#random.below(8))))
    else if (drawn < 950) this.#leading().read(this.#nowMs)
    else if (drawn < 960) member.snapshot()
    else if (drawn < 970) member.start(this.#nowMs)
    else if (drawn < 974) member.crash()
    else if (drawn < 984) this.#change()
    else if (drawn < 987) this.#transferTo(member)
    else if (drawn < 989) this.#apart = new Set(IDS.filter(() => this.#random.below(2) === 0))
    else if (drawn < 992) this.#apart = new Set()
    else if (drawn < 994) member.run(this.#nowMs, (core, nowMs) => core.campaign(nowMs))
    else if (drawn < 995) member.run(this.#nowMs, (core) => core.forgetLeader())
    else if (drawn < 997) this.#usurp()
    else if (drawn < 999) this.#network.push(...this.#stragglers.splice(0, this.#random.below(4)))
    // Nobody gets a turn for a while.
    else this.#nowMs += this.#random.below(2 * ELECTION_MS)
  }

  /** The leader is cut off, and when some others have started anew, one of them tries to lead at once. */
  #usurp(): void {
    const leader = this.#leading()
    const others = this.#members.filter((member) => member !== leader)
    this.#apart = new Set([leader.core.id])
    for (const member of others) {
      if (this.#random.below(4) === 0) continue
      member.crash()
      member.start(this.#nowMs)
    }
    others[this.#random.below(others.length)]!.run(this.#nowMs, (core, nowMs) => core.campaign(nowMs))
  }

  #transferTo({ core: { id } }: WalkingMember): void {
    this.#leading().run(this.#nowMs, (core, nowMs) => void core.transfer(id, nowMs))
  }

  #any(): WalkingMember {
    return this.#members[this.#random.below(this.#members.length)]!
  }

  /** A random member in the role of a leader, if there is one. */
  #leading(): WalkingMember {
    const leading = this.#members.filter(({ isUp, core }) => isUp && core.role === 'leader')
    return leading[this.#random.below(leading.length || 1)] ?? this.#any()
  }

  #change(): void {
    const steps = Array.from({ length: this.#random.below(3) }, (): MemberChange => {
      const to = (['voter', 'voter', 'learner', 'removed'] as const)[this.#random.below(4)]!
      return { to, id: IDS[this.#random.below(IDS.length)]! }
    })
    const transition = (['auto', 'joint', 'manual'] as const)[this.#random.below(3)]!
    this.#leading().run(this.#nowMs, (core) => void core.proposeChange({ steps, transition }))
  }

  #changeOne(): void {
    const id = IDS[this.#random.below(IDS.length)]!
    const to = this.#random.below(2) === 0 ? 'voter' : 'removed'
    this.#leading().run(this.#nowMs, (core) => void core.proposeChange({ steps: [{ id, to }], transition: 'auto' }))
  }

  /** Messages overtake each other, come twice, or get lost. Behind a split, half of them wait for its end. */
  #deliver(at: number): void {
    const message = this.#network[at]
    if (message === undefined) return
    if (this.#random.below(50) === 0) return void this.#stragglers.push(...this.#network.splice(at, 1))
    const fate = this.#random.below(100)
    const isCut = this.#apart.has(message.from) !== this.#apart.has(message.to)
    if (isCut && fate < 50) return
    if (fate >= 5) this.#network.splice(at, 1)
    this.#arrive(message, fate < 90 && !isCut)
  }

  #arrive(message: RaftMessage, isWhole: boolean): void {
    const { kind, from, to } = message
    // The leader is left behind as it hands over.
    if (kind === 'timeout-now' && isWhole && this.#random.below(2) === 0) this.#apart = new Set([from])
    if (isWhole) this.#member(to).run(this.#nowMs, (core, nowMs) => core.step(message, nowMs))
    if (kind === 'install') this.#member(from).run(this.#nowMs, (core) => core.snapshotEnded(to, isWhole))
    else if (!isWhole && this.#random.below(4) === 0)
      this.#member(from).run(this.#nowMs, (core) => core.unreachable(to))
  }

  #member(id: string): WalkingMember {
    return this.#members[Number(id) - 1]!
  }

  /** Nothing fails any more. @throws {Error} when the group does not take up its work */
  settle(): void {
    this.#apart = new Set()
    this.#network.push(...this.#stragglers.splice(0))
    for (const member of this.#members) member.start(this.#nowMs)
    const before = this.#laws.lastCommitted
    for (let i = 0; i < 20 * ELECTION_MS; i++) {
      this.#nowMs++
      for (const member of this.#members) {
        member.run(this.#nowMs, (core, nowMs) => core.advance(nowMs))
        this.#noticeLoss(member)
        for (let write = 0; write < 20; write++) member.finishWrite(this.#nowMs)
      }
      for (const message of this.#network.splice(0)) this.#arrive(message, true)
      if (i % 10 === 0) this.#leading().run(this.#nowMs, (core) => void core.propose(new Uint8Array(1)))
      if (this.#laws.lastCommitted > before + 20) return
    }
    fail(`no progress: ${this.#members.map(({ core }) => `${core.id} ${core.role} ${core.term}`).join(', ')}`)
  }
}
