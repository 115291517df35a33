import {
  type ActorSystem,
  actor,
  alwaysResume,
  type Clock,
  type Context,
  type Extension,
  extension,
  type Protocol,
  protocol,
  type Ref,
} from '@troupe/core'
import { networkOf } from '@troupe/core/internal/network'
import { logRetry } from '@troupe/core/internal/operations'

/** Wall clocks that differ by less count as equal. */
const TOLERANCE_MS = 1_000
/** A smaller change of the wall clock against the monotonic clock does not count as a step. */
const STEP_MS = 100
const COMPARE_MS = 2_000
/** The number of nodes asked in one round, in rotation. */
const ASKED_NODES = 4
/** A node keeps the time of its last peers for this long, which outlasts their restart. */
const ALONE_MS = 60_000

interface WallClock {
  $wall: () => number
}

interface Inner extends WallClock {
  $clocks: (refs: readonly Ref<WallClock>[]) => void
  $compare: () => void
}

/** A wall clock minus this node's monotonic clock. Another node's offset is known only to within a round trip. */
interface Offset {
  readonly least: number
  readonly most: number
}

interface Answer extends Offset {
  /** The time at which the question was sent. */
  readonly sentMs: number
}

const clocks: Extension<ClusterClock> = /* @__PURE__ */ extension('cluster-clock', (system) => new ClusterClock(system))

export function clusterClockOf(system: ActorSystem): ClusterClock {
  return system.extension(clocks)
}

/**
 * The wall clock for expiry and alarms: this node's while it agrees with the others, and otherwise the median of all. The other
 * nodes' clocks are stored relative to the monotonic clock, so a step of the local wall clock never has an effect.
 *
 * After a jump of any clock, the earlier answers are outdated, because those nodes may have been corrected since. The time continues
 * unchanged until all nodes have answered again, or a majority has and agrees.
 *
 * If no majority agrees, as between two nodes, the clock that continues the last agreed time wins. Without such a clock, `wall` is
 * the earlier of the middle clocks and `latestWall` the later one, so that data expires late, never early.
 *
 * If a database lists the members, its clock takes the place of the other nodes, and needs no majority.
 *
 * A single node uses its own clock, and logs clock jumps.
 */
export class ClusterClock implements Clock {
  readonly #system: ActorSystem
  readonly #clock: Clock
  readonly #hasTable: boolean
  /** The offset of the database; null without a member table, and before its first answer. */
  #database: Offset | null = null
  #refs: readonly Ref<WallClock>[] = []
  #next = 0
  /** The time at which a peer was last known to run. */
  #accompaniedMs = 0
  /** The offsets of the other nodes, by ref id. */
  readonly #others = new Map<string, Answer>()
  /** The time at which a jump of any clock was last noticed. */
  #jumpedMs = Number.NEGATIVE_INFINITY
  /** Whether the time continues unchanged, because too many answers are from before that jump. */
  #isAwaiting = false
  /** The local offset from which the corrections were computed. */
  #own: number
  /** The local offset in the last round. */
  #ownBefore: number
  /** The last offset on which the nodes agreed; null until they have. */
  #agreed: number | null = null
  /** Corrections of the local wall clock, in ms. `#early <= #late`, and both are 0 while the clock is right. */
  #early = 0
  #late = 0
  #isCompared = false
  #joinedMs: number | null = null
  #wasWrong = false
  #problem: string | null = null

  constructor(system: ActorSystem) {
    this.#system = system
    this.#clock = system.clock
    this.#hasTable = networkOf(system).hasMemberTable
    this.#own = this.#clock.wall() - this.#clock.now()
    this.#ownBefore = this.#own
    const token: Protocol<Inner> = protocol<Inner>('troupe.cluster-clock')
    const comparer = actor(token, (ctx) => {
      if (!this.#hasTable) {
        ctx.register(token)
        ctx.subscribe<WallClock>(token, '$clocks')
      }
      ctx.every(COMPARE_MS, '$compare')
      return {
        $wall: () => this.#clock.wall(),
        $clocks: (refs) => this.#update(ctx, refs),
        $compare: () => this.#compare(ctx),
      }
    })
    system.spawn(comparer, { name: 'keyspace:clock', supervise: alwaysResume })
  }

  now(): number {
    return this.#clock.now()
  }

  /** The time by which to judge whether something has expired, or is due. */
  wall(): number {
    return this.#ownWall() + this.#early
  }

  /** The time from which to count a TTL or a delay. */
  latestWall(): number {
    return this.#ownWall() + this.#late
  }

  /** Describes the error of this node's clock; null if it agrees with the others. */
  get problem(): string | null {
    return this.#problem
  }

  /** False while a newly started node may have a wrong clock without knowing it. */
  get isCompared(): boolean {
    if (this.#isCompared || this.#hasTable) return this.#isCompared
    const { members, uid } = this.#system
    if (members.some((member) => member.uid === uid && member.state === 'joining')) return false
    this.#joinedMs ??= this.now()
    const isAlone = members.every((member) => member.uid === uid || member.state === 'removed')
    this.#isCompared = isAlone || this.now() - this.#joinedMs >= COMPARE_MS
    return this.#isCompared
  }

  /** Resolves when `isCompared` is true. */
  async compared(): Promise<void> {
    while (!this.isCompared) await new Promise<void>((resolve) => this.#system.after(STEP_MS / 5, resolve))
  }

  /** Compares this node's clock with a time that the database has reported, in answer to a query sent at `sentMs`. */
  follow(wallMs: number, sentMs: number): void {
    this.#database = { least: wallMs - this.now(), most: wallMs - sentMs }
    this.#correct(this.#clock.wall() - this.now())
    this.#isCompared = true
  }

  #ownWall(): number {
    const wallMs = this.#clock.wall()
    const own = wallMs - this.#clock.now()
    if (Math.abs(own - this.#own) > STEP_MS) this.#correct(own)
    return wallMs
  }

  #correct(own: number): void {
    const before = this.#own
    if (!isNear(own, before)) this.#jumpedMs = this.now()
    this.#own = own
    const others = [...this.#others.values()].map((offset) => this.#estimate(offset))
    const all = this.#database === null ? [own, ...others].sort((a, b) => a - b) : [nearest(this.#database, own)]
    const lower = all[(all.length - 1) >> 1]!
    const upper = all[all.length >> 1]!
    const correction = (offset: number): number => (isNear(offset, own) ? 0 : Math.round(offset - own))
    this.#isAwaiting = this.#awaitsAnswers(lower)
    if (this.#isAwaiting) {
      this.#early = correction(before + this.#early)
      this.#late = correction(before + this.#late)
      return
    }
    const isAgreed = 2 * all.filter((offset) => isNear(offset, lower)).length > all.length && isNear(lower, upper)
    if (isAgreed && all.length > 1) this.#agreed = lower
    const continued = isAgreed ? undefined : all.find((offset) => this.#agreed !== null && isNear(offset, this.#agreed))
    this.#early = correction(continued ?? lower)
    this.#late = correction(continued ?? upper)
  }

  /** Whether the median of all offsets depends on outdated answers, and newer ones may still come. */
  #awaitsAnswers(median: number): boolean {
    const current = [...this.#others.values()].filter(({ sentMs }) => sentMs >= this.#jumpedMs)
    if (current.length === this.#others.size || this.#isLongAlone) return false
    const offsets = [this.#own, ...current.map((answer) => this.#estimate(answer))]
    return 2 * offsets.filter((offset) => isNear(offset, median)).length <= 1 + this.#others.size
  }

  /** Whether a peer that has answered is still running. */
  get #isAccompanied(): boolean {
    return this.#refs.some(({ id }) => this.#others.has(id))
  }

  get #isLongAlone(): boolean {
    return !this.#isAccompanied && this.now() - this.#accompaniedMs >= ALONE_MS
  }

  /** A slow answer leaves a wide range. If the local clock is outside it, the last agreed time is the better guess. */
  #estimate(offset: Offset): number {
    const guess = nearest(offset, this.#own)
    return isNear(guess, this.#own) ? guess : nearest(offset, this.#agreed ?? this.#own)
  }

  #update(ctx: Context<Inner>, refs: readonly Ref<WallClock>[]): void {
    this.#refs = refs.filter(({ id }) => id !== ctx.self.id)
    // A node with a wrong clock keeps the time of its last peer until another peer has answered.
    if (this.#isAccompanied || (this.#early === 0 && this.#late === 0)) this.#dropEnded()
    this.#correct(this.#own)
    for (const ref of this.#refs) if (!this.#others.has(ref.id)) this.#ask(ctx, ref, this.now())
  }

  #dropEnded(): void {
    if (this.#isAccompanied) this.#accompaniedMs = this.now()
    else if (!this.#isLongAlone) return
    for (const id of this.#others.keys()) if (this.#refs.every((ref) => ref.id !== id)) this.#others.delete(id)
  }

  #compare(ctx: Context<Inner>): void {
    this.#correct(this.#clock.wall() - this.now())
    const stepMs = this.#own - this.#ownBefore
    this.#ownBefore = this.#own
    const hasJumped = Math.abs(stepMs) > TOLERANCE_MS
    if (this.#others.size === 0 && !this.#hasTable && hasJumped)
      ctx.log.warn(`the wall clock jumped by ${seconds(stepMs)}; on a single node this shifts TTLs and alarms`)
    const isWrong = this.#early !== 0 || this.#late !== 0
    if (!isWrong) this.#dropEnded()
    // The other clocks may have been adjusted at the same moment, so a first difference is checked against all of them.
    const problem = isWrong && this.#wasWrong && !hasJumped ? this.#described() : null
    if (problem !== null && this.#problem === null) ctx.log.warn(problem)
    this.#problem = problem
    this.#wasWrong = isWrong
    const { length } = this.#refs
    const count = isWrong || this.#isAwaiting ? length : Math.min(length, ASKED_NODES)
    // The answers of one round share their time, so that none outdates another.
    const sentMs = this.now()
    for (let i = 0; i < count; i++) this.#ask(ctx, this.#refs[this.#next++ % length]!, sentMs)
  }

  #described(): string {
    const behindMs = this.#early === 0 ? this.#late : this.#early
    const way = `${seconds(Math.abs(behindMs))} ${behindMs > 0 ? 'behind' : 'ahead of'}`
    const [reference, time] = this.#hasTable
      ? ['the database', 'its time']
      : ['the other nodes', "the other nodes' time"]
    const effect = this.#early === this.#late ? `TTLs and alarms use ${time}` : 'TTLs and alarms may fire late'
    return `the wall clock of this node is ${way} ${reference}; synchronize the clocks with NTP. ${effect}`
  }

  #ask(ctx: Context<Inner>, ref: Ref<WallClock>, sentMs: number): void {
    ctx.ask(ref, '$wall', undefined, { timeoutMs: COMPARE_MS }).then(
      (wallMs) => {
        if (!Number.isFinite(wallMs) || !this.#refs.some(({ id }) => id === ref.id)) return
        // A jump of the local clock must be noticed first, because it outdates this answer.
        this.#ownWall()
        const answer = { least: wallMs - this.now(), most: wallMs - sentMs, sentMs }
        const last = this.#others.get(ref.id)
        // An outdated first answer would make a new node continue with its own, unchecked time.
        if (last === undefined && sentMs < this.#jumpedMs) return this.#ask(ctx, ref, this.now())
        if (last !== undefined && areApart(last, answer)) this.#jumpedMs = Math.max(this.#jumpedMs, sentMs)
        this.#others.set(ref.id, answer)
        this.#dropEnded()
        this.#correct(this.#clock.wall() - this.now())
        this.#isCompared = true
      },
      (error) => logRetry(ctx, error, { what: `${ref.address} does not report its time`, isExpected: true }),
    )
  }
}

function nearest({ least, most }: Offset, to: number): number {
  return Math.min(most, Math.max(least, to))
}

function areApart(a: Offset, b: Offset): boolean {
  return Math.max(a.least - b.most, b.least - a.most) > TOLERANCE_MS
}

function isNear(a: number, b: number): boolean {
  return Math.abs(a - b) <= TOLERANCE_MS
}

function seconds(ms: number): string {
  return `${Math.round(ms / 1_000)} s`
}
