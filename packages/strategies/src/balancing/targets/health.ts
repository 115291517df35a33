import type { OutlierEjection } from '../resilience/outlier-ejection.ts'
import { isAnswer, type Verdict } from '../verdict.ts'
import type { Member } from './member.ts'
import type { TargetSet } from './target-set.ts'

/** Bounds on the targets that may get a request. */
export interface AvailabilityBounds {
  /** Requests one target may have at once; may be infinite. */
  readonly maxInFlight: number
  /** Below this share of healthy targets, ejected ones get requests too. */
  readonly panicShare: number
  /** How long a target counts as new, in ms. */
  readonly newForMs: number
}

/**
 * Requests that a new target may have at once: as many as a `node` serves at once. Otherwise the first target of several that
 * start together would get the whole queue. If it was lost then, more requests would be in doubt than may be sent again.
 */
const MAX_FOR_NEW = 64

/** Whether a target is new and has as many requests as a new one may have. */
export function isNewAndFull({ openAsks, newUntilMs }: Member, nowMs: number): boolean {
  return openAsks >= MAX_FOR_NEW && nowMs < newUntilMs
}

/**
 * The targets that may get a request now: they can be reached, have capacity, and are healthy.
 *
 * When few targets are healthy, something they share is at fault, or the judgement is. The whole load would bring the last
 * ones down too. So every target that can be reached then gets its part.
 *
 * @see Envoy, "Panic threshold"
 */
export function availableOf(
  members: readonly Member[],
  nowMs: number,
  { maxInFlight, panicShare }: Omit<AvailabilityBounds, 'newForMs'>,
): Member[] {
  const staying = members.filter(({ draining, isFar }) => !draining && !isFar)
  const healthy = staying.filter(
    ({ circuit, capacity }) => circuit.state(nowMs) === 'closed' && !capacity.isAway(nowMs),
  )
  const panic = healthy.length < panicShare * staying.length
  return staying.filter((member) => hasCapacity(member, nowMs, maxInFlight) && (panic || member.circuit.admits(nowMs)))
}

export function hasCapacity(member: Member, nowMs: number, maxInFlight: number): boolean {
  return member.openAsks < Math.min(maxInFlight, member.capacity.size(nowMs)) && !isNewAndFull(member, nowMs)
}

/** When the result of {@link availableOf} changes by the passage of time; infinite when it does not. */
export function changesAtMs(members: readonly Member[], nowMs: number): number {
  let atMs = Number.POSITIVE_INFINITY
  for (const member of members) {
    atMs = Math.min(atMs, member.circuit.changesAtMs(nowMs), member.capacity.growsAtMs(nowMs))
    if (isNewAndFull(member, nowMs)) atMs = Math.min(atMs, member.newUntilMs)
  }
  return atMs
}

/**
 * A time-out counts against a target if the request had this long, in ms, or if the target has left requests waiting for
 * this long and answered none. Otherwise a few callers with short deadlines could have a healthy target ejected.
 */
const EVIDENCE_MS = 1_000

/** Whether the end of a request says something about the service of its target. */
function isEvidence(target: Member, targets: TargetSet, verdict: Verdict, hadMs: number, nowMs: number): boolean {
  if (verdict === 'silent' || verdict === 'unread')
    return Math.max(hadMs, target.silence.ms(nowMs)) >= EVIDENCE_MS && !sharesOverload(target, targets, hadMs, nowMs)
  // All requests that one restart or one broken connection takes with it count as one failure.
  if (verdict === 'lost') return !target.capacity.isAway(nowMs)
  return isAnswer(verdict) || verdict === 'failed'
}

/**
 * Whether a target and at least half of the other available ones have been overloaded during a request. Its ejection would add to their
 * load. A sick target looks overloaded too, because it answers just in time or just too late, but the others then have room.
 */
function sharesOverload(target: Member, targets: TargetSet, hadMs: number, nowMs: number): boolean {
  const isOverloaded = ({ overloadedAtMs }: Member): boolean => nowMs - overloadedAtMs < hadMs
  if (!isOverloaded(target)) return false
  const others = targets.available(nowMs).filter((other) => other !== target)
  return 2 * others.filter(isOverloaded).length >= others.length
}

/**
 * Takes targets out of service and back, by the outcome of their requests. One that cannot be reached is out for
 * `awayTimeoutMs`. One that answers badly is out for longer, and returns after a successful trial.
 */
export class Health {
  readonly #targets: TargetSet
  readonly #outliers: OutlierEjection | null
  readonly #awayTimeoutMs: number
  /** The ids of the targets whose latest ejection followed a timeout. */
  readonly #timedOut = new Set<string>()
  #version = -1

  /** @param outliers null: bad answers eject no target */
  constructor(targets: TargetSet, outliers: OutlierEjection | null, awayTimeoutMs: number) {
    this.#targets = targets
    this.#outliers = outliers
    this.#awayTimeoutMs = awayTimeoutMs
  }

  /** A target gets a request. @returns whether the request is its trial */
  begin(target: Member, nowMs: number): boolean {
    if (target.openAsks === 0) target.silence.resume(nowMs)
    const isTrial = target.circuit.begin(nowMs)
    if (isTrial) this.#targets.refresh()
    return isTrial
  }

  /**
   * A request of a target has ended.
   *
   * @param isTrial as `begin` has returned it
   * @param hadMs the time from sending it to its deadline
   * @param key the key that has tied the request to this target, if any
   */
  ended(target: Member, verdict: Verdict, isTrial: boolean, hadMs: number, nowMs: number, key?: string): void {
    if (isEvidence(target, this.#targets, verdict, hadMs, nowMs)) this.#judge(target, verdict, nowMs, key)
    if (verdict === 'full') target.capacity.refused(target.openAsks, nowMs)
    if (verdict === 'overloaded' || (verdict === 'answered' && target.lastTookMs > hadMs / 2))
      target.overloadedAtMs = nowMs
    if (verdict === 'overloaded' && !isTrial) this.#recallTimedOut(nowMs)
    if (verdict === 'draining') target.draining = true
    // A draining target keeps its keys, and may be a router that serves them again.
    if (verdict === 'away' || verdict === 'lost' || verdict === 'draining')
      target.capacity.away(this.#awayTimeoutMs, nowMs)
    if (isAnswer(verdict) || verdict === 'failed' || verdict === 'unhandled') {
      target.capacity.reached(nowMs)
      target.silence.end(nowMs)
    }
    if (target.openAsks === 0) target.silence.pause(nowMs)
    if (isTrial) {
      const hasPassed = isAnswer(verdict) && this.#outliers?.isFailing(target.id) !== true
      if (target.circuit.tried(hasPassed)) target.backSinceMs = nowMs
    }
    if (isTrial || !isAnswer(verdict)) this.#targets.refresh()
  }

  #judge({ id: judged }: Member, verdict: Verdict, nowMs: number, key: string | undefined): void {
    const outliers = this.#outliers
    if (outliers === null) return
    if (this.#version !== this.#targets.version) outliers.members(this.#targets.all.map((each) => each.id))
    this.#version = this.#targets.version
    const ejections =
      verdict === 'rejected'
        ? outliers.rejected(judged, key, nowMs)
        : outliers.ended(judged, verdict !== 'answered', nowMs)
    for (const { id, untilMs } of ejections) {
      if (id === judged && (verdict === 'silent' || verdict === 'unread')) this.#timedOut.add(id)
      else this.#timedOut.delete(id)
      this.#targets.get(id)?.circuit.open(untilMs)
      this.#targets.refresh()
    }
  }

  /** The remaining targets cannot carry the load. A target that has timed out may only have stalled, so its trial begins early. */
  #recallTimedOut(nowMs: number): void {
    for (const id of this.#timedOut) {
      const circuit = this.#targets.get(id)?.circuit
      if (circuit?.state(nowMs) !== 'open') continue
      circuit.open(nowMs)
      this.#outliers?.endEjection(id, nowMs)
    }
    this.#timedOut.clear()
  }
}

/** How long a target has had requests since its last answer. The time between requests does not count. */
export class Silence {
  #earlierMs = 0
  #sinceMs = Number.POSITIVE_INFINITY

  /** The target gets a request, and had none. */
  resume(nowMs: number): void {
    this.#sinceMs = nowMs
  }

  /** The target has no request any more. */
  pause(nowMs: number): void {
    this.#earlierMs = this.ms(nowMs)
    this.#sinceMs = Number.POSITIVE_INFINITY
  }

  /** The target has answered. */
  end(nowMs: number): void {
    this.#earlierMs = 0
    this.#sinceMs = nowMs
  }

  ms(nowMs: number): number {
    return this.#earlierMs + Math.max(0, nowMs - this.#sinceMs)
  }
}

/**
 * Closed: requests flow. Open: none until a known time. Half-open: that time has passed, and one request at a time tries
 * whether the target is healthy again.
 */
type CircuitState = 'closed' | 'open' | 'half-open'

/**
 * Keeps requests from a target that answers badly, and lets it back by a trial.
 *
 * @see Nygard 2007, "Release It!", circuit breaker
 */
export class Circuit {
  #closed = true
  #onTrial = false
  #openUntilMs = 0

  state(nowMs: number): CircuitState {
    return this.#closed ? 'closed' : nowMs < this.#openUntilMs ? 'open' : 'half-open'
  }

  /** Whether the target may get a request now: any number when closed, one at a time when half-open. */
  admits(nowMs: number): boolean {
    return this.#closed || (!this.#onTrial && nowMs >= this.#openUntilMs)
  }

  /** When {@link admits} changes by the passage of time; infinite when it does not. */
  changesAtMs(nowMs: number): number {
    return !this.#closed && nowMs < this.#openUntilMs ? this.#openUntilMs : Number.POSITIVE_INFINITY
  }

  open(untilMs: number): void {
    this.#closed = false
    this.#onTrial = false
    this.#openUntilMs = untilMs
  }

  /** The target gets a request. @returns whether the request is the trial, to be ended by {@link tried} */
  begin(nowMs: number): boolean {
    if (this.#closed || !this.admits(nowMs)) return false
    this.#onTrial = true
    return true
  }

  /** The trial has ended. @returns whether that closes the circuit; if not, the next request is a trial too */
  tried(well: boolean): boolean {
    // It was opened again meanwhile, by the trial itself or by a request sent before it.
    if (!this.#onTrial) return false
    this.#onTrial = false
    this.#closed = well
    return well
  }
}

/**
 * How many requests a target has capacity for, learnt from its refusals.
 *
 * - A target that refuses a request as full has capacity for those it has from this balancer. After a while that grows by one,
 *   then by 3, 7, 15, until it refuses again. So a long queue finds new capacity by single requests.
 * - It stops growing while the target is silent: refusals may be on their way.
 * - A target that could not be reached has no capacity for a while, and then for one request until it answers. More would wait
 *   for the connection.
 */
export class Capacity {
  readonly #fullStepMs: number
  /** Time after which {@link size} grows; longer while it is unknown whether the target can be reached. */
  #stepMs: number
  #least = Number.POSITIVE_INFINITY
  #sinceMs = 0
  /** When the target answered or refused last. */
  #heardMs = 0
  #awayUntilMs = 0

  /** @param stepMs time after a refusal until one more request is tried */
  constructor(stepMs: number) {
    this.#fullStepMs = stepMs
    this.#stepMs = stepMs
  }

  /** @param inFlight requests that the target has from this balancer, without the refused one */
  refused(inFlight: number, nowMs: number): void {
    this.#least = inFlight
    this.#sinceMs = nowMs
    this.#heardMs = nowMs
    this.#stepMs = this.#fullStepMs
  }

  /** The target could not be reached: it gets nothing for `forMs`, and then one request. */
  away(forMs: number, nowMs: number): void {
    this.#least = 0
    this.#sinceMs = nowMs
    this.#heardMs = nowMs
    this.#stepMs = forMs
    this.#awayUntilMs = nowMs + forMs
  }

  /** The target has answered, so it can be reached: its capacity grows fast from now on. */
  reached(nowMs: number): void {
    if (this.isBounded && this.#stepMs !== this.#fullStepMs) this.refused(this.size(nowMs), nowMs)
    this.#heardMs = nowMs
  }

  isAway(nowMs: number): boolean {
    return nowMs < this.#awayUntilMs
  }

  /** Whether the target refused or failed lately: {@link size} is finite then, and changes with time. */
  get isBounded(): boolean {
    return this.#least !== Number.POSITIVE_INFINITY
  }

  /** Requests that the target may have from this balancer; infinite when it has refused none for long. */
  size(nowMs: number): number {
    if (!this.isBounded) return this.#least
    if (this.isAway(nowMs)) return 0
    const steps = this.#steps(nowMs)
    if (steps > FORGOTTEN) this.#least = Number.POSITIVE_INFINITY
    return this.#least + 2 ** steps - 1
  }

  /** When {@link size} grows by the passage of time; infinite when it is infinite, or an answer has to come first. */
  growsAtMs(nowMs: number): number {
    if (this.size(nowMs) === Number.POSITIVE_INFINITY) return Number.POSITIVE_INFINITY
    if (this.isAway(nowMs)) return this.#awayUntilMs
    const atMs = this.#sinceMs + (this.#steps(nowMs) + 1) * this.#stepMs
    return this.#steps(atMs) > this.#steps(nowMs) ? atMs : Number.POSITIVE_INFINITY
  }

  #steps(nowMs: number): number {
    const untilMs = Math.min(nowMs, this.#heardMs + UNHEARD * this.#stepMs)
    // Times have fractions: the instant that growsAtMs returns must not count as the step before.
    return Math.floor((untilMs - this.#sinceMs) / this.#stepMs + 1e-6)
  }
}

/** Steps by which capacity grows while the target is silent: 63 more requests, about what a node serves at once. */
const UNHEARD = 6

/** Steps after which there is capacity for a million more. */
const FORGOTTEN = 20
