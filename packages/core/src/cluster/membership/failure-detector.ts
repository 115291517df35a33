import type { Random } from '../../host/random.ts'
import { bitLength } from './dissemination.ts'
import type { MembershipSettings } from './options.ts'

/** In a cluster up to this size, suspicions need no extra time to spread, and each member tells a suspect at once. */
export const SMALL_CLUSTER = 8

/** Maximum of {@link FailureDetector.healthScore}: then timeouts are nine times as long. */
const MAX_HEALTH_SCORE = 8

/** A probe of one member. */
interface Probe {
  readonly uid: string
  readonly number: number
  readonly beganMs: number
  /** When other members are asked to probe it, too. */
  readonly indirectMs: number
  /** When it has failed. A slow link puts that off. */
  endMs: number
  askedOthers: boolean
  /** There were other members to ask. */
  hadHelpers: boolean
  acked: boolean
}

/** A ping on behalf of another node. */
interface Relay {
  readonly to: string
  readonly number: number
  readonly endMs: number
}

/** A message to send, or a member that did not answer. */
export type ProbeStep =
  | { readonly type: 'ping' | 'probe'; readonly to: string; readonly number: number; readonly about: string }
  | { readonly type: 'missed'; readonly uid: string }

/**
 * Decides which members are suspected, and when a suspect is unreachable. It probes one member at a time: directly first,
 * then through others. A suspect has some time to contradict. A node that seems to be unwell itself gives others more time.
 *
 * @see Das, Gupta & Motivala 2002, "SWIM"; Dadgar, Phillips & Currey 2018, "Lifeguard"
 */
export class FailureDetector {
  readonly order: ProbeOrder
  readonly #settings: MembershipSettings
  #probe: Probe | null = null
  #lastNumber = 0
  /** When the next probe begins. */
  #startMs: number
  readonly #relays = new Map<number, Relay>()
  /** Until when each suspect may contradict. */
  readonly #suspects = new Map<string, number>()
  #healthScore = 0
  /** When the last message came, from any node. */
  #heardMs: number

  constructor(settings: MembershipSettings, random: Random, nowMs: number) {
    this.#settings = settings
    this.order = new ProbeOrder(random)
    this.#heardMs = nowMs
    // Random, so that nodes that start together do not probe together.
    this.#startMs = nowMs + random.below(Math.ceil(settings.probePeriodMs))
  }

  /** How unwell this node seems to be, 0 to 8: timeouts are that many times longer. "Local health multiplier" in Lifeguard. */
  get healthScore(): number {
    return this.#healthScore
  }

  get suspectCount(): number {
    return this.#suspects.size
  }

  /** When the next probe begins. */
  get periodStartMs(): number {
    return this.#startMs
  }

  get nextMs(): number {
    let next = this.#nextProbeMs
    for (const untilMs of this.#suspects.values()) next = Math.min(next, untilMs)
    return next
  }

  get #nextProbeMs(): number {
    const probe = this.#probe
    if (probe === null || probe.acked) return this.#startMs
    return probe.askedOthers ? probe.endMs : probe.indirectMs
  }

  // Suspects

  /** @param members how many there are: in a large cluster the suspicion and the answer take longer to spread */
  suspect(uid: string, members: number, nowMs: number): void {
    const { suspicionPeriods, probePeriodMs } = this.#settings
    const scale = Math.max(1, bitLength(members) - bitLength(SMALL_CLUSTER - 1) + 1)
    this.#suspects.set(uid, nowMs + suspicionPeriods * probePeriodMs * scale * (1 + this.#healthScore))
  }

  /** It has contradicted, is unreachable, or is down. */
  clear(uid: string): void {
    this.#suspects.delete(uid)
  }

  /** Suspects that did not contradict in time: they are unreachable. */
  expired(nowMs: number): string[] {
    const expired: string[] = []
    for (const [uid, untilMs] of this.#suspects) if (untilMs <= nowMs) expired.push(uid)
    return expired
  }

  // Probes

  /** @param isHelper whether a member may be asked to probe another one */
  pass(nowMs: number, isHelper: (uid: string) => boolean): ProbeStep[] {
    const steps: ProbeStep[] = []
    const probe = this.#probe
    if (probe !== null && !probe.acked) {
      if (!probe.askedOthers && nowMs >= probe.indirectMs) {
        probe.askedOthers = true
        const helpers = this.order.some(this.#settings.indirectProbes, (uid) => uid !== probe.uid && isHelper(uid))
        probe.hadHelpers = helpers.length > 0
        for (const to of helpers) steps.push({ type: 'probe', to, number: probe.number, about: probe.uid })
      }
      if (nowMs >= probe.endMs) this.#allowForLink(probe)
      if (nowMs >= probe.endMs) {
        this.#probe = null
        if (this.order.uids.includes(probe.uid)) {
          steps.push({ type: 'missed', uid: probe.uid })
          // The helpers are silent as well, so perhaps this node receives nothing.
          if (probe.hadHelpers && this.#heardMs < probe.beganMs) this.#changeHealth(1)
        }
      }
    }
    if (nowMs >= this.#startMs) steps.push(...this.#begin(nowMs))
    return steps
  }

  #allowForLink(probe: Probe): void {
    const { overdueMs, probePeriodMs } = this.#settings
    probe.endMs = Math.max(probe.endMs, overdueMs?.(probe.uid, probe.beganMs, probePeriodMs) ?? 0)
    this.#startMs = probe.endMs
  }

  #begin(nowMs: number): ProbeStep[] {
    for (const [number, { endMs }] of this.#relays) if (endMs <= nowMs) this.#relays.delete(number)
    const { probePeriodMs, probeTimeoutMs } = this.#settings
    const scale = 1 + this.#healthScore
    this.#startMs = nowMs + probePeriodMs * scale
    const uid = this.order.next()
    this.#probe = null
    if (uid === null) return []
    const number = ++this.#lastNumber
    const indirectMs = nowMs + probeTimeoutMs * scale
    const times = { beganMs: nowMs, indirectMs, endMs: this.#startMs }
    this.#probe = { uid, number, ...times, askedOthers: false, hadHelpers: false, acked: false }
    return [{ type: 'ping', to: uid, number, about: '' }]
  }

  /** A message has come, from any node. */
  heard(nowMs: number): void {
    this.#heardMs = nowMs
  }

  /** Uid of the member that the current probe is for, if it has that number. */
  probed(number: number): string | null {
    return this.#probe?.number === number ? this.#probe.uid : null
  }

  /** An ack has come. @returns where to forward it, if the ping was on behalf of another node */
  acked(number: number, nowMs: number): Relay | null {
    const probe = this.#probe
    if (probe !== null && probe.number === number) {
      if (!probe.acked) this.#changeHealth(-1)
      probe.acked = true
      return null
    }
    const relay = this.#relays.get(number) ?? null
    this.#relays.delete(number)
    return relay !== null && relay.endMs > nowMs ? relay : null
  }

  /** @returns the number of the ping on behalf of `to` */
  relay(to: string, number: number, nowMs: number): number {
    const own = ++this.#lastNumber
    this.#relays.set(own, { to, number, endMs: nowMs + this.#settings.probePeriodMs })
    return own
  }

  /** Another member suspects this node. */
  accused(): void {
    this.#changeHealth(1)
  }

  /** This node was stalled for `lateMs`. Answers that came meanwhile are still unread, so no member is missed yet. */
  stalled(lateMs: number, nowMs: number): void {
    const { probePeriodMs } = this.#settings
    this.#probe = null
    this.#startMs = nowMs + probePeriodMs
    this.#changeHealth(1)
    for (const [uid, untilMs] of this.#suspects) {
      this.#suspects.set(uid, Math.max(untilMs + lateMs, nowMs + probePeriodMs))
    }
  }

  #changeHealth(by: number): void {
    this.#healthScore = Math.min(MAX_HEALTH_SCORE, Math.max(0, this.#healthScore + by))
  }
}

/**
 * The order in which members are probed: each one once per round, and each round in another order. So each is probed
 * within two rounds, which random choices alone would not guarantee.
 *
 * @see Das, Gupta & Motivala 2002, "SWIM", §4.3
 */
export class ProbeOrder {
  readonly #random: Random
  readonly #uids: string[] = []
  #next = 0

  constructor(random: Random) {
    this.#random = random
  }

  /** Adds it at a random place: nodes that hear of it at the same time should not probe it at the same time. */
  add(uid: string): void {
    const at = this.#random.below(this.#uids.length + 1)
    this.#uids.splice(at, 0, uid)
    if (at < this.#next) this.#next++
  }

  delete(uid: string): void {
    const at = this.#uids.indexOf(uid)
    if (at === -1) return
    this.#uids.splice(at, 1)
    if (at < this.#next) this.#next--
  }

  get uids(): readonly string[] {
    return this.#uids
  }

  /** @returns null when there are no others */
  next(): string | null {
    if (this.#uids.length === 0) return null
    if (this.#next >= this.#uids.length) {
      this.#shuffle()
      this.#next = 0
    }
    return this.#uids[this.#next++]!
  }

  /** Up to `count` random members for which `isFit` is true. */
  some(count: number, isFit: (uid: string) => boolean = () => true): string[] {
    const fit = this.#uids.filter(isFit)
    // The first `count` steps of a shuffle are enough.
    for (let i = 0; i < Math.min(count, fit.length); i++) {
      const other = i + this.#random.below(fit.length - i)
      const uid = fit[i]!
      fit[i] = fit[other]!
      fit[other] = uid
    }
    return fit.slice(0, count)
  }

  /** The shuffle of Fisher and Yates. */
  #shuffle(): void {
    const uids = this.#uids
    for (let i = uids.length - 1; i > 0; i--) {
      const other = this.#random.below(i + 1)
      const uid = uids[i]!
      uids[i] = uids[other]!
      uids[other] = uid
    }
  }
}
