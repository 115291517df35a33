import type { AnyRef, Deferred, Ref } from '@troupe/core'
import type { AnyProtocol } from '../../relay.ts'
import type { Askable } from '../chooser.ts'
import { RecentErrors } from '../recent-errors.ts'
import { Capacity, Circuit, Silence } from './health.ts'
import { MissingHandlers } from './missing-handlers.ts'

/** A target with its weight. */
export interface WeightedTarget<P> {
  readonly ref: Ref<P>
  /** Default 1. */
  readonly weight?: number | undefined
  /** Its location, for strategies that prefer near targets. */
  readonly zone?: string | undefined
}

/** Why a target gets requests, or none. */
export type Standing = 'up' | 'full' | 'unreachable' | 'ejected' | 'on-trial' | 'draining'

/**
 * Names an actor so that its successor after a restart has the same name: the address of its node and its path. A node that
 * only dials has no address, so the id of its present run stands for it.
 */
export function placeOfRef({ address, path, id }: AnyRef): string {
  return `${address || id.slice(0, id.indexOf('/'))}${path}`
}

/** A target as its balancer or router sees it. */
export class Member implements Askable {
  readonly id: string
  place: string
  readonly ref: Ref<AnyProtocol>
  weight: number
  /** The weight from `targets` or `$add`, which overrides an announced one. */
  givenWeight: number | undefined
  zone: string | undefined
  openAsks = 0
  /** The duration of the latest ask, with any outcome. */
  lastTookMs = 0
  /** The time of its latest refusal because of an overload, or answer in the second half of a timeout. */
  overloadedAtMs: number = Number.NEGATIVE_INFINITY
  readonly recent: RecentErrors = new RecentErrors()
  readonly missing: MissingHandlers = new MissingHandlers()
  reports: boolean | null = null
  /** Whether it was found by the receptionist, which also removes it. */
  readonly followed: boolean
  readonly circuit: Circuit = new Circuit()
  readonly capacity: Capacity
  /** The receptionist reports that its node cannot be reached. */
  isFar = false
  /** It gets no new requests. */
  draining = false
  /** Answers to those who drain it, when it has finished what it has. */
  drained: Deferred<void>[] = []
  readonly silence: Silence = new Silence()
  /** Until this time it counts as new, and gets only a part of the queue; 0 afterwards. In monotonic ms. */
  newUntilMs = 0
  /** When it returned into service, with empty caches; minus infinity if it was never out. In monotonic ms. */
  backSinceMs: number = Number.NEGATIVE_INFINITY

  constructor(
    { id, place }: Pick<Member, 'id' | 'place'>,
    { ref, weight, zone }: WeightedTarget<AnyProtocol>,
    followed: boolean,
    fullTimeoutMs: number,
  ) {
    this.id = id
    this.place = place
    this.ref = ref
    this.weight = weight ?? 1
    this.givenWeight = weight
    this.zone = zone
    this.followed = followed
    this.capacity = new Capacity(fullTimeoutMs)
  }

  get inFlight(): number {
    return this.openAsks + this.penalty
  }

  get penalty(): number {
    return this.recent.penaltyBeside(this.openAsks)
  }

  standing(nowMs: number): Standing {
    if (this.draining) return 'draining'
    if (this.isFar || this.capacity.isAway(nowMs)) return 'unreachable'
    const state = this.circuit.state(nowMs)
    if (state !== 'closed') return state === 'open' ? 'ejected' : 'on-trial'
    return this.openAsks < this.capacity.size(nowMs) ? 'up' : 'full'
  }
}
